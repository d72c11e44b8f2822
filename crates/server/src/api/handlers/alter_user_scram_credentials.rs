//! AlterUserScramCredentials (51): sets and removes SCRAM credentials of users (KIP-554). They are stored in the
//! metadata for nodes that authenticate clients.

use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;

use crate::api::context::{Disconnect, RequestContext};
use crate::api::outcome::{code_and_message, text};
use klamm_base::error::ApiError;
use klamm_metadata::command::{CredentialChange, NewCredential};
use klamm_metadata::controller::{ControllerDecision, credentials};
use klamm_metadata::granted::claims::GrantClaims;
use klamm_metadata::granted::{UserHistory, misses_password};
use klamm_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use klamm_records::metadata_record::Record;
use klamm_security::acl::Operation;
use klamm_security::sasl::Mechanism;
use klamm_security::sasl::scram::Hash;

/// A refusal would break scripts that change the mechanisms one by one.
const OTHER_PASSWORD: &str = "the password of the other SCRAM mechanism still works: if it should not, replace or delete that credential";
const OTHER_REMOVED: &str = "the other SCRAM mechanism no longer works for this user: if clients use it, set the same password for it too";

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: AlterUserScramCredentialsRequest,
    _version: i16,
) -> Result<AlterUserScramCredentialsResponse, Disconnect> {
    let deletions = request.deletions.into_iter().map(|deletion| CredentialChange {
        user: deletion.name.to_string(),
        mechanism: deletion.mechanism,
        new: None,
    });
    let upsertions = request.upsertions.into_iter().map(|upsertion| CredentialChange {
        user: upsertion.name.to_string(),
        mechanism: upsertion.mechanism,
        new: Some(NewCredential {
            iterations: upsertion.iterations,
            salt: upsertion.salt,
            salted_password: upsertion.salted_password,
        }),
    });
    let changes: Vec<_> = deletions.chain(upsertions).collect();

    let users: Vec<_> = changes.iter().map(|change| change.user.clone()).collect();
    let decided = match context.check_cluster(Operation::Alter) {
        Ok(()) => alter(context, changes).await,
        Err(code) => Err(code.into()),
    };
    let results =
        decided.unwrap_or_else(|error| users.into_iter().map(|user| (user, Err(error.clone()))).collect());

    let results = results.into_iter().map(|(user, result)| {
        let (code, message) = code_and_message(&result);
        let message = result.ok().flatten().map(text).or(message);
        AlterUserScramCredentialsResult::default()
            .with_user(text(user))
            .with_error_code(code)
            .with_error_message(message)
    });
    Ok(AlterUserScramCredentialsResponse::default().with_results(results.collect()))
}

/// What the controller has done with a request.
struct AppliedChanges {
    /// Result for each user.
    results: Vec<(String, Result<(), ApiError>)>,
    records: Vec<Record>,
    changes: Vec<CredentialChange>,
    /// Users whose other SCRAM mechanism still has the old password.
    with_old_password: Vec<String>,
}

/// Commits the changes, and logs what they did to each user. A success can have a warning.
async fn alter(
    context: &RequestContext,
    changes: Vec<CredentialChange>,
) -> Result<Vec<(String, Result<Option<&'static str>, ApiError>)>, ApiError> {
    let passwords = context.broker.logins.granted.get().cloned().unwrap_or_default();
    let decided = context.broker.metadata.ask(move |context| {
        let ControllerDecision { records, reply: results } =
            credentials::alter(context, &changes, &passwords);
        let claims = GrantClaims::of(context.image);
        let mut with_old_password = Vec::new();
        for change in &changes {
            if misses_password(context.image, &UserHistory::of(context.image, &claims, &change.user), change)
                && results.iter().any(|(user, result)| *user == change.user && result.is_ok())
            {
                with_old_password.push(change.user.clone());
            }
        }
        ControllerDecision {
            reply: AppliedChanges { results, records: records.clone(), changes, with_old_password },
            records,
        }
    });
    let AppliedChanges { results, records, changes, mut with_old_password } = decided.await?;

    let mut locked_out = Vec::new();
    for record in &records {
        if let Record::UserScramCredential(set) = record {
            tracing::info!(user = ?set.name, mechanism = mechanism_name(set.mechanism), "stored SCRAM credential");
        } else if let Record::RemoveUserScramCredential(removed) = record {
            let user = &removed.name;
            let mechanism = mechanism_name(removed.mechanism);
            with_old_password.retain(|other| other != user);

            if changes.iter().any(|change| change.user == *user && change.mechanism == removed.mechanism) {
                tracing::info!(?user, mechanism, "removed SCRAM credential");
            } else {
                if changes.iter().any(|change| change.user == *user && change.new.is_some()) {
                    locked_out.push(user);
                }
                tracing::warn!(
                    ?user,
                    mechanism,
                    "also removed the other SCRAM credential, as a user of --user or --users-file has one password"
                );
            }
        }
    }

    for user in &with_old_password {
        tracing::warn!(?user, "{OTHER_PASSWORD}");
    }

    let results = results.into_iter().map(|(user, result)| {
        let warning = if with_old_password.contains(&user) {
            Some(OTHER_PASSWORD)
        } else if locked_out.contains(&&user) {
            Some(OTHER_REMOVED)
        } else {
            None
        };
        (user, result.map(|()| warning))
    });
    Ok(results.collect())
}

fn mechanism_name(code: i8) -> Option<&'static str> {
    Hash::from_code(code).map(|hash| Mechanism::Scram(hash).name())
}
