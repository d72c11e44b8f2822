//! Stores the users of `--user` and the ACLs of `--allow`.

use std::num::NonZeroU32;

use super::StartError;
use crate::api::BrokerHandles;
use crate::config::ConfigError;
use crate::metadata::command::{CredentialChange, NewCredential};
use crate::metadata::controller::acls::{self, NewAcl};
use crate::metadata::controller::credentials;
use crate::security::acl::AclParts;
use crate::security::sasl::scram::{Hash, ITERATIONS_MIN};

/// Number of iterations of credentials that klamm makes.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(ITERATIONS_MIN).unwrap();

/// Creates credentials and ACLs that are missing. A user whose password is the same keeps the credentials.
pub(super) async fn seed(
    handles: &BrokerHandles,
    users: Vec<(String, String)>,
    acls: Vec<AclParts>,
) -> Result<(), StartError> {
    let mut changes = Vec::new();
    for (user, password) in users {
        let image = handles.metadata.image();
        for hash in [Hash::Sha256, Hash::Sha512] {
            let known = image.security.credential(hash.code(), &user).and_then(|known| known.to_scram());
            if known.is_some_and(|known| known.is_of(hash, &password)) {
                continue;
            }
            let salt = uuid::Uuid::new_v4().into_bytes();
            changes.push(CredentialChange {
                user: user.clone(),
                mechanism: hash.code(),
                new: Some(NewCredential {
                    iterations: ITERATIONS.get().try_into().unwrap_or(i32::MAX),
                    salt: salt.to_vec().into(),
                    salted_password: hash.salt(&password, &salt, ITERATIONS).into(),
                }),
            });
        }
    }
    // A request may change a user once.
    for change in changes {
        let user = change.user.clone();
        let results = handles.metadata.ask(move |context| credentials::alter(context, &[change])).await;
        let result = results.and_then(|mut results| results.pop().map_or(Ok(()), |(_, result)| result));
        result.map_err(|error| ConfigError(format!("cannot create user {user}: {error}")))?;
    }
    if !acls.is_empty() {
        let new: Vec<NewAcl> = acls.into_iter().map(NewAcl::from).collect();
        let results = handles.metadata.ask(move |context| acls::create(context, &new)).await;
        let refused = results.map(|results| results.into_iter().find_map(Result::err));
        if let Err(error) | Ok(Some(error)) = refused {
            return Err(ConfigError(format!("cannot create ACL: {error}")).into());
        }
    }
    Ok(())
}
