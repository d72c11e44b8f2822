//! Sends a [`GrantPlan`] as Kafka's ordinary requests, to a controller that takes no declaration: one of an earlier
//! release, or of Apache Kafka.

use std::collections::BTreeMap;

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest};

use super::{hashing, wait_until};
use crate::node::BrokerHandles;
use crate::node::cluster::discovery::authorizer_probe;
use crate::node::cluster::own_requests::{alter_configs, outcome};
use crate::node::wire_text::text;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::ConfigResource;
use klamm_metadata::MetadataImage;
use klamm_metadata::granted::{GrantKeyChanges, GrantPlan, HASHES, ITERATIONS, stored_value};
use klamm_security::acl::Acl;
use klamm_security::sasl::scram::Hash;

const NO_AUTHORIZER: &str = "the active controller enforces no ACLs, and does not store them for this node: upgrade the \
                             controllers first, and if the nodes have different principals, list them in super.users";

/// Waits until this node's metadata has the changes.
pub(super) async fn send(
    handles: &BrokerHandles,
    plan: &GrantPlan,
    users: &[(String, String)],
    timeout_ms: i64,
) -> Result<(), ApiError> {
    let controller = &handles.controller;
    // Otherwise a failed start would leave users that no ACL restricts.
    if !plan.new_acls.is_empty() || !plan.removed_acls.is_empty() {
        match outcome(controller.call(authorizer_probe(), 2..=3, timeout_ms).await) {
            Err(error) if error.code == ErrorCode::SecurityDisabled => {
                return Err(ApiError::with(error.code, NO_AUTHORIZER));
            }
            result => result?,
        }
    }

    let mut keys = plan.keys_before.clone();
    keys.extend(plan.new_claims(&handles.metadata.image()));
    store_keys(handles, &keys, timeout_ms).await?;
    let before = handles.metadata.image();

    if !plan.removed_acls.is_empty() {
        let filters = plan.removed_acls.values().map(filter).collect();
        outcome(
            controller.call(DeleteAclsRequest::default().with_filters(filters), 2..=3, timeout_ms).await,
        )?;
    }
    // A request may change a user once.
    for hash in HASHES {
        let request = credentials_request(plan, hash, users).await?;
        if !request.deletions.is_empty() || !request.upsertions.is_empty() {
            outcome(controller.call(request, 0..=0, timeout_ms).await)?;
        }
    }
    if !plan.new_acls.is_empty() {
        let request =
            CreateAclsRequest::default().with_creations(plan.new_acls.iter().map(creation).collect());
        outcome(controller.call(request, 2..=3, timeout_ms).await)?;
    }
    wait_until(handles, timeout_ms, |image| is_applied(plan, &before, image)).await?;

    // A key that has changed meanwhile is newer than the plan. Commit c58673b7 records ended credentials itself.
    let after = handles.metadata.image();
    let mut keys = plan.keys_after.clone();
    keys.retain(|key, _| stored_value(&before, key) == stored_value(&after, key));
    keys.extend(plan.new_claims(&after));
    store_keys(handles, &keys, timeout_ms).await
}

/// True once the image has the plan's ACLs and credentials, or those of a node that starts at the same time.
fn is_applied(plan: &GrantPlan, before: &MetadataImage, image: &MetadataImage) -> bool {
    let acls = image.security.acls();
    let has_credentials = plan.credentials.iter().all(|update| {
        let stored = image.security.credential(update.hash.code(), &update.user);
        stored.and_then(|stored| stored.to_scram()) == update.new
            || stored != before.security.credential(update.hash.code(), &update.user)
    });
    has_credentials
        && plan.new_acls.iter().all(|acl| acls.contains(acl))
        && !plan.removed_acls.values().any(|acl| acls.contains(acl))
}

async fn store_keys(
    handles: &BrokerHandles,
    keys: &GrantKeyChanges,
    timeout_ms: i64,
) -> Result<(), ApiError> {
    let changes: Vec<_> = keys
        .iter()
        .map(|(key, value)| (key.clone(), value.clone().map_or(ConfigOp::Delete, ConfigOp::Set)))
        .collect();
    let before = handles.metadata.image();
    alter_configs(handles, ConfigResource::cluster(), &changes, timeout_ms).await?;

    // A node that starts at the same time may overwrite a key.
    wait_until(handles, timeout_ms, |image| {
        keys.iter().all(|(key, value)| {
            let stored = stored_value(image, key);
            stored == value.as_deref() || stored != stored_value(&before, key)
        })
    })
    .await
}

async fn credentials_request(
    plan: &GrantPlan,
    hash: Hash,
    users: &[(String, String)],
) -> Result<AlterUserScramCredentialsRequest, ApiError> {
    let passwords: BTreeMap<&String, &String> =
        users.iter().map(|(user, password)| (user, password)).collect();
    let mut request = AlterUserScramCredentialsRequest::default();
    for update in plan.credentials.iter().filter(|update| update.hash == hash) {
        let name = text(&update.user);
        let Some((new, password)) = update.new.as_ref().zip(passwords.get(&update.user)) else {
            debug_assert!(update.new.is_none(), "a new credential has no password");
            request
                .deletions
                .push(ScramCredentialDeletion::default().with_name(name).with_mechanism(hash.code()));
            continue;
        };

        let password = String::clone(password);
        let salt = new.salt.clone();
        let salted_password = hashing(move || hash.salt(&password, &salt, ITERATIONS)).await?;
        request.upsertions.push(
            ScramCredentialUpsertion::default()
                .with_name(name)
                .with_mechanism(hash.code())
                .with_iterations(ITERATIONS.get().cast_signed())
                .with_salt(new.salt.clone().into())
                .with_salted_password(salted_password.into()),
        );
    }
    Ok(request)
}

fn creation(acl: &Acl) -> AclCreation {
    AclCreation::default()
        .with_resource_type(acl.resource_type.code())
        .with_resource_name(text(&acl.resource))
        .with_resource_pattern_type(acl.pattern_type.code())
        .with_principal(text(&acl.principal))
        .with_host(text(&acl.host))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}

fn filter(acl: &Acl) -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(acl.resource_type.code())
        .with_resource_name_filter(Some(text(&acl.resource)))
        .with_pattern_type_filter(acl.pattern_type.code())
        .with_principal_filter(Some(text(&acl.principal)))
        .with_host_filter(Some(text(&acl.host)))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}
