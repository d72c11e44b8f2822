//! DescribeUserScramCredentials (50): lists users with SCRAM credentials, and their mechanisms (KIP-554). Every
//! broker responds from its own metadata.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};

use crate::api::context::{Context, Disconnect};
use crate::api::outcome::{code_and_message, text};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_metadata::image::SecurityImage;
use klamm_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &Context,
    request: DescribeUserScramCredentialsRequest,
    _version: i16,
) -> Result<DescribeUserScramCredentialsResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::Describe) {
        let (code, message) = code_and_message::<()>(&Err(code.into()));
        return Ok(DescribeUserScramCredentialsResponse::default()
            .with_error_code(code)
            .with_error_message(message));
    }
    Ok(describe(&context.broker.metadata.image().security, &request))
}

fn describe(
    kept: &SecurityImage,
    request: &DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    // Number of occurrences of each user in the request.
    let mut asked = BTreeMap::<&str, usize>::new();
    for user in request.users.iter().flatten() {
        *asked.entry(&user.name).or_default() += 1;
    }
    if asked.is_empty() {
        let all: BTreeSet<_> = kept.credentials().map(|(_, user, _)| user).collect();
        asked = all.into_iter().map(|user| (user, 1)).collect();
    }
    let results = asked.into_iter().map(|(user, times)| {
        let result = DescribeUserScramCredentialsResult::default().with_user(text(user));
        match credentials_of(kept, user, times) {
            Ok(infos) => result.with_credential_infos(infos),
            Err(error) => {
                result.with_error_code(error.code.code()).with_error_message(error.message.map(text))
            }
        }
    });
    DescribeUserScramCredentialsResponse::default().with_results(results.collect())
}

fn credentials_of(kept: &SecurityImage, user: &str, times: usize) -> Result<Vec<CredentialInfo>, ApiError> {
    if times > 1 {
        let why =
            format!("Cannot describe SCRAM credentials for the same user twice in a single request: {user}");
        return Err(ApiError::with(ErrorCode::DuplicateResource, why));
    }
    let infos: Vec<_> = kept
        .credentials_of(user)
        .map(|(mechanism, iterations)| {
            CredentialInfo::default().with_mechanism(mechanism).with_iterations(iterations)
        })
        .collect();
    if infos.is_empty() {
        let why = format!("Attempt to describe a user credential that does not exist: {user}");
        return Err(ApiError::with(ErrorCode::ResourceNotFound, why));
    }
    Ok(infos)
}
