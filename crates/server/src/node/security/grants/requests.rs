//! Changes of credentials, ACLs and claims on the active controller, wherever it is. Each may be repeated.

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;

use crate::node::BrokerHandles;
use crate::node::cluster::discovery::authorizer_probe;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_client::{ClientError, ControllerAnswer};
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::ConfigResource;
use klamm_metadata::command::{ConfigChange, CredentialChange};
use klamm_metadata::controller::acls::{self, NewAcl};
use klamm_metadata::controller::credentials;
use klamm_security::acl::{Acl, AclFilter, AclParts, Patterns};

fn outcome(answer: Result<impl ControllerAnswer, ClientError>) -> Result<(), ApiError> {
    let answer = answer.map_err(|error| ApiError::with(ErrorCode::RequestTimedOut, error.to_string()))?;
    ErrorCode::try_from_code(answer.error_code()).map_or(Ok(()), |code| Err(code.into()))
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub async fn alter_credentials(
    handles: &BrokerHandles,
    changes: Vec<CredentialChange>,
    timeout_ms: i64,
) -> Result<(), ApiError> {
    if changes.is_empty() {
        return Ok(());
    }
    if handles.metadata.is_active() {
        let passwords = handles.logins.granted.get().cloned().unwrap_or_default();
        let results =
            handles.metadata.ask(move |context| credentials::alter(context, &changes, &passwords)).await?;
        let mut errors = results.into_iter().filter_map(|(_, result)| result.err());
        return errors.find(|error| error.code != ErrorCode::ResourceNotFound).map_or(Ok(()), Err);
    }
    let mut request = AlterUserScramCredentialsRequest::default();
    for CredentialChange { user, mechanism, new } in changes {
        match new {
            None => request
                .deletions
                .push(ScramCredentialDeletion::default().with_name(text(&user)).with_mechanism(mechanism)),
            Some(new) => request.upsertions.push(
                ScramCredentialUpsertion::default()
                    .with_name(text(&user))
                    .with_mechanism(mechanism)
                    .with_iterations(new.iterations)
                    .with_salt(new.salt)
                    .with_salted_password(new.salted_password),
            ),
        }
    }
    outcome(handles.controller.call(request, 0..=0, timeout_ms).await)
}

/// Fails if another node is the active controller, and has no authorizer.
pub(super) async fn check_authorizer(handles: &BrokerHandles, timeout_ms: i64) -> Result<(), ApiError> {
    if handles.metadata.is_active() {
        return Ok(());
    }
    outcome(handles.controller.call(authorizer_probe(), 2..=3, timeout_ms).await)
}

pub async fn create_acls(handles: &BrokerHandles, new: &[AclParts], timeout_ms: i64) -> Result<(), ApiError> {
    if new.is_empty() {
        return Ok(());
    }
    let new: Vec<NewAcl> = new.iter().cloned().map(NewAcl::from).collect();
    if handles.metadata.is_active() {
        return handles.metadata.ask(move |context| acls::create(context, &new)).await?.into_iter().collect();
    }
    let creation = |acl: &NewAcl| {
        AclCreation::default()
            .with_resource_type(acl.resource_type)
            .with_resource_name(text(&acl.resource))
            .with_resource_pattern_type(acl.pattern_type)
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation)
            .with_permission_type(acl.permission)
    };
    let request = CreateAclsRequest::default().with_creations(new.iter().map(creation).collect());
    outcome(handles.controller.call(request, 2..=3, timeout_ms).await)
}

pub async fn delete_acls(handles: &BrokerHandles, stale: &[Acl], timeout_ms: i64) -> Result<(), ApiError> {
    if stale.is_empty() {
        return Ok(());
    }
    if handles.metadata.is_active() {
        let filter = |acl: &Acl| AclFilter {
            resource_type: Some(acl.resource_type),
            patterns: Patterns::Named(acl.resource.clone(), Some(acl.pattern_type)),
            principal: Some(acl.principal.clone()),
            host: Some(acl.host.clone()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        };
        let filters: Vec<_> = stale.iter().map(filter).map(Some).collect();
        let results = handles.metadata.ask(move |context| acls::delete(context, filters)).await?;
        return results.into_iter().try_for_each(|result| result.map(drop));
    }
    let filter = |acl: &Acl| {
        DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource_type.code())
            .with_resource_name_filter(Some(text(&acl.resource)))
            .with_pattern_type_filter(acl.pattern_type.code())
            .with_principal_filter(Some(text(&acl.principal)))
            .with_host_filter(Some(text(&acl.host)))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    };
    let request = DeleteAclsRequest::default().with_filters(stale.iter().map(filter).collect());
    outcome(handles.controller.call(request, 2..=3, timeout_ms).await)
}

/// Sets and deletes internal keys of the cluster's configuration.
pub(crate) async fn alter_state(
    handles: &BrokerHandles,
    changes: &[(String, ConfigOp)],
    timeout_ms: i64,
) -> Result<(), ApiError> {
    const KEYS_MAX: usize = 1_000;
    const DELETE: i8 = 1;
    for changes in changes.chunks(KEYS_MAX) {
        let resource = ConfigResource::cluster();
        if handles.metadata.is_active() {
            let change = ConfigChange { resource, changes: changes.to_vec() };
            handles
                .metadata
                .incremental_alter_configs(vec![change], false)
                .await
                .into_iter()
                .collect::<Result<(), _>>()?;
            continue;
        }
        let config = |(name, op): &(String, ConfigOp)| {
            let config = AlterableConfig::default().with_name(text(name));
            if let ConfigOp::Set(value) = op {
                config.with_value(Some(text(value)))
            } else {
                config.with_config_operation(DELETE)
            }
        };
        let resource = AlterConfigsResource::default()
            .with_resource_type(resource.kind.id())
            .with_configs(changes.iter().map(config).collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        outcome(handles.controller.call(request, 0..=1, timeout_ms).await)?;
    }
    Ok(())
}
