//! Users and ACLs of a seed.

use std::num::NonZeroU32;

use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::describe_acls_response::DescribeAclsResource;
use kafka_protocol::messages::{CreateAclsRequest, DescribeAclsRequest};

use super::document::Contents;
use crate::configs::scram;
use klamm_base::error::ErrorCode;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::text;
use klamm_security::acl::AclParts;
use klamm_security::sasl::scram::{Hash, ITERATIONS_MIN};

/// Code of `ANY` in ACL filters.
const ANY: i8 = 1;
/// Users or ACLs in one request. A controller refuses to write more than 10,000 metadata records at once.
const PER_REQUEST: usize = 1_000;

/// All ACLs of a cluster; `None` if it has no authorizer.
pub(crate) async fn acls(cluster: &Cluster) -> Result<Option<Vec<DescribeAclsResource>>, Failure> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = cluster.ask(request).await?;
    match check(response.error_code, response.error_message.as_deref()) {
        Err(failure) if failure.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
        result => result.map(|()| Some(response.resources)),
    }
}

/// Checks that the cluster has an authorizer for the ACLs, and returns the credentials of the new users. Writes nothing.
pub(super) async fn plan(
    cluster: &Cluster,
    contents: &Contents<'_>,
) -> Result<Vec<ScramCredentialUpsertion>, Failure> {
    let of_acls = |failure: Failure| Failure::Failed(format!("acls: {failure}"));
    if !contents.acls.is_empty() && acls(cluster).await.map_err(of_acls)?.is_none() {
        let text = "acls: the cluster has no authorizer: remove them, or start the broker with --allow or authorizer.class.name";
        return Err(Failure::Failed(text.to_owned()));
    }
    if contents.users.is_empty() {
        return Ok(Vec::new());
    }
    let known =
        scram::users(cluster).await.map_err(|failure| Failure::Failed(format!("users: {failure}")))?;
    let iterations = NonZeroU32::new(ITERATIONS_MIN).unwrap_or(NonZeroU32::MIN);
    let new = contents.users.iter().filter(|(user, _)| !known.contains(**user));
    Ok(new.map(|(user, password)| scram::upsertion(user, Hash::Sha512, iterations, password)).collect())
}

pub(super) async fn write(
    cluster: &Cluster,
    users: &[ScramCredentialUpsertion],
    acls: &[AclParts],
) -> Result<(), Failure> {
    for users in users.chunks(PER_REQUEST) {
        scram::store(cluster, users.to_vec(), Vec::new()).await?;
    }
    for acls in acls.chunks(PER_REQUEST) {
        let request = CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect());
        for result in cluster.ask_controller(request).await?.results {
            check(result.error_code, result.error_message.as_deref())?;
        }
    }
    Ok(())
}

fn creation(acl: &AclParts) -> AclCreation {
    AclCreation::default()
        .with_resource_type(acl.resource_type.code())
        .with_resource_name(text(&acl.resource))
        .with_resource_pattern_type(acl.pattern_type.code())
        .with_principal(text(&acl.principal))
        .with_host(text(&acl.host))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}
