//! SCRAM credentials of users.

use std::io::Write as _;
use std::num::NonZeroU32;

use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;

use super::changes::Changes;
use super::usage;
use crate::Output;
use crate::options::join;
use klamm_base::error::ErrorCode;
use klamm_base::process::streams;
use klamm_client::admin::access::{alter_credentials, credentials, upsertion};
use klamm_client::admin::users::Users;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::text;
use klamm_command::warn;
use klamm_security::sasl::Mechanism;
use klamm_security::sasl::scram::{Hash, ITERATIONS_MIN};

/// Hash function of a mechanism.
fn hash(mechanism: &str) -> Result<Hash, Failure> {
    match Mechanism::from_name(mechanism) {
        Some(Mechanism::Scram(hash)) => Ok(hash),
        Some(Mechanism::Plain | Mechanism::OAuthBearer | Mechanism::Gssapi) | None => {
            usage(format!("unknown mechanism {mechanism}: expected SCRAM-SHA-256 or SCRAM-SHA-512"))
        }
    }
}

/// Reads `iterations=8192,password=secret`, where the iterations may be left out.
fn parse(credential: &str) -> Option<(NonZeroU32, &str)> {
    let (iterations, password) = match credential.strip_prefix("iterations=") {
        Some(rest) => rest.split_once(',')?,
        None => ("-1", credential),
    };
    let iterations = if iterations == "-1" { ITERATIONS_MIN } else { iterations.parse().ok()? };
    let iterations = NonZeroU32::new(iterations).filter(|iterations| iterations.get() >= ITERATIONS_MIN)?;
    Some((iterations, password.strip_prefix("password=").filter(|password| !password.is_empty())?))
}

pub(super) async fn alter(cluster: &Cluster, user: &str, changes: &Changes) -> Result<(), Failure> {
    if user.is_empty() {
        return usage("SCRAM credentials belong to one user: name it with --entity-name");
    }

    let mut upsertions = Vec::new();
    for (name, credential) in &changes.set {
        let hash = hash(name)?;
        let Some((iterations, password)) = parse(credential) else {
            return usage(format!(
                "expected {name}=[iterations=N,password=…], with {ITERATIONS_MIN} iterations or more and a password that is not empty"
            ));
        };
        if password.contains(",iterations=") {
            writeln!(
                streams::stderr(),
                "Warning: as in Kafka, all text after password= is the password. To set iterations, put them first."
            )?;
        }
        upsertions.push(upsertion(user, hash, iterations, password));
    }

    let mut deletions = Vec::new();
    for name in &changes.removed {
        let mechanism = hash(name)?.code();
        deletions.push(ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(mechanism));
    }

    let before = Users::of(cluster).await;
    let warnings = alter_credentials(cluster, upsertions, deletions).await?;
    for warning in &warnings {
        warn(&format!("{warning}."));
    }
    // The controller warns only of users that a node's options name.
    if warnings.is_empty() && !changes.set.is_empty() {
        report_effect(&before, user, changes);
    }
    Ok(())
}

/// Reports if a new password has not replaced all old ones: the same command creates a user, or adds a mechanism.
fn report_effect(before: &Users, user: &str, changes: &Changes) {
    let names = || changes.set.keys().chain(&changes.removed);
    let is_changed = |code: &i8| names().any(|name| hash(name).is_ok_and(|hash| hash.code() == *code));
    match (before.mechanisms(user), before.meant_by(user)) {
        (Some([]), Some(meant)) => warn(&format!(
            "created the new user {user:?}, and the password of {meant:?} is unchanged. If that is a mistake, remove the new \
             user with --delete-config."
        )),
        (Some(mechanisms), _) => {
            for other in
                mechanisms.iter().filter(|code| !is_changed(code)).filter_map(|code| Hash::from_code(*code))
            {
                warn(&format!(
                    "the user's password for {} is unchanged, and still works. Unless you have already replaced it, replace \
                     or delete it.",
                    Mechanism::Scram(other).name()
                ));
            }
        }
        (None, _) => {}
    }
}

pub(super) async fn describe(
    cluster: &Cluster,
    user: Option<&str>,
    output: Output<'_>,
) -> Result<(), Failure> {
    for result in credentials(cluster, user).await? {
        let user = result.user.as_str();
        match check(result.error_code, result.error_message.as_deref()) {
            Err(failure) if failure.code() == Some(ErrorCode::ResourceNotFound) => {}
            Err(failure) => writeln!(
                output,
                "Error retrieving SCRAM credential configs for user-principal '{user}': {failure}"
            )?,
            Ok(()) => {
                let credentials = result.credential_infos.iter().map(|credential| {
                    let name = if credential.mechanism == Hash::Sha256.code() { "256" } else { "512" };
                    format!("SCRAM-SHA-{name}=iterations={}", credential.iterations)
                });
                let credentials = join(credentials, ", ");
                writeln!(output, "SCRAM credential configs for user-principal '{user}' are {credentials}")?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    #[test]
    fn credentials_have_iterations_and_a_password() {
        let read = |text| parse(text).map(|(iterations, password)| (iterations.get(), password));
        assert_eq!(read("password=a,b=c"), Some((4096, "a,b=c")));
        assert_eq!(read("iterations=8192,password=pw"), Some((8192, "pw")));
        assert_eq!(read("iterations=-1,password=pw"), Some((4096, "pw")));
        assert_eq!(read("iterations=10,password=pw"), None);
        assert_eq!(read("pw"), None);
        assert_eq!(read("password="), None);
    }

    /// RFC 7677 has this password, salt and number of iterations.
    #[test]
    fn passwords_are_salted() {
        let iterations = NonZeroU32::new(4096).unwrap();
        let salt =
            [0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e, 0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa, 0x81];
        let salted = Hash::Sha256.salt("pencil", &salt, iterations);
        assert_eq!(salted.len(), 32);
        assert_eq!(salted[..4], [0xc4, 0xa4, 0x95, 0x10]);
    }
}
