//! Declares the users of `--user` and the ACLs of `--allow` to the active controller, which decides as [`granted`]
//! describes.
//!
//! It removes only what the history attributes to options. Other users and ACLs may come from `kafka-configs` and
//! `kafka-acls`, so they stay, and the start names them.

mod fallback;
mod ledger;
mod notices;
pub(crate) mod requests;

use std::sync::Arc;

use super::level::{Safeguard, refuse_lowering};
use crate::node::BrokerHandles;
use crate::node::cluster::own_requests;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::ConfigError;
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::controller::acls::NewAcl;
use klamm_metadata::granted::claims::GrantClaims;
use klamm_metadata::granted::seed::SeedPlan;
use klamm_metadata::granted::{self, GrantDeclaration, GrantLedger, GrantNotice, GrantPlan};
use klamm_metadata::{ConfigResource, MetadataImage};
use klamm_security::acl::AclParts;

/// Users with their passwords, and ACLs.
#[derive(Clone, Default)]
pub struct DeclaredGrants {
    pub users: Vec<(String, String)>,
    pub acls: Vec<AclParts>,
}

/// Stores the grants through the active controller, and waits until this node's metadata has them. Only then can stored
/// users log in.
pub async fn store(handles: &BrokerHandles, grants: DeclaredGrants) -> Result<(), ConfigError> {
    let had_claims = GrantClaims::of(&handles.metadata.image()).has_node(handles.node_id);
    let ledger = ledger::read(&handles.data_dir)?;
    let failed =
        |error| ConfigError(format!("cannot store the users and ACLs of --user and --allow: {error}"));
    if removes_all_users(handles, &grants, &ledger).await.map_err(failed)? {
        refuse_lowering(&[Safeguard::Logins].into(), &handles.metadata.broker_config())?;
    }
    let notices = declare(handles, &grants, &ledger).await.map_err(failed)?;
    ledger::remove(&handles.data_dir);

    for notice in &notices {
        notices::log(notice);
    }
    let image = handles.metadata.image();
    let has_users = !grants.users.is_empty();
    let has_acls = !grants.acls.is_empty() || had_claims;
    if has_users {
        notices::warn_of_other_users(&grants, &image);
    }
    if handles.access.is_some() && has_acls {
        notices::warn_of_other_acls(&grants, &image);
    }

    handles.logins.granted.get_or_init(|| Arc::new(grants.users.into_iter().collect()));
    Ok(())
}

/// True if the options name no user any more, as when an environment file is missing, and earlier ones would be removed.
async fn removes_all_users(
    handles: &BrokerHandles,
    grants: &DeclaredGrants,
    ledger: &GrantLedger,
) -> Result<bool, ApiError> {
    let image = handles.metadata.image();
    if !grants.users.is_empty() || image.metadata_version().is_none() {
        return Ok(false);
    }
    let declaration = declaration(handles, &image, grants, ledger).await?;
    let plan = GrantPlan::new(&image, &declaration, &mut rand::rng())?;
    Ok(plan.credentials.iter().any(|credential| credential.new.is_none()))
}

/// Adds the users and ACLs that the node's seed has stored to the history.
pub async fn record_seed(handles: &BrokerHandles, plan: SeedPlan) {
    notices::warn_of_revoked(&plan);

    let timeout_ms = i64::from(handles.metadata.broker_config().initial_broker_registration_timeout_ms);
    let changes: Vec<_> = plan.entries.into_iter().map(|(key, value)| (key, ConfigOp::Set(value))).collect();
    // The seed itself needs fewer permissions, and its ACLs may have locked this node out.
    if let Err(error) =
        own_requests::alter_configs(handles, ConfigResource::cluster(), &changes, timeout_ms).await
    {
        tracing::warn!(
            %error,
            "cannot record the users and ACLs of --seed, so the next start brings back those that you remove: this node needs \
             ALTER and ALTER_CONFIGS on the cluster"
        );
    }
}

/// Has the controller apply the grants, again if the metadata changes meanwhile. Returns what is to be logged.
async fn declare(
    handles: &BrokerHandles,
    grants: &DeclaredGrants,
    ledger: &GrantLedger,
) -> Result<Vec<GrantNotice>, ApiError> {
    let timeout_ms = i64::from(handles.metadata.broker_config().initial_broker_registration_timeout_ms);
    let deadline_ms = handles.clock.monotonic_ms() + timeout_ms;

    // A new cluster has a leader before it has a metadata.version, and no plan for users is valid without one.
    if !grants.users.is_empty() {
        wait_until(handles, timeout_ms, |image| image.metadata_version().is_some()).await?;
    }

    loop {
        let image = handles.metadata.image();
        let declaration = declaration(handles, &image, grants, ledger).await?;

        // Most starts change nothing, and send nothing.
        let plan = GrantPlan::new(&image, &declaration, &mut rand::rng())?;
        if plan.is_empty() {
            return Ok(plan.notices);
        }

        let Some(receipt) = requests::declare(handles, &declaration, timeout_ms).await? else {
            Box::pin(fallback::send(handles, &plan, &grants.users, timeout_ms)).await?;
            return Ok(plan.notices);
        };
        wait_until(handles, timeout_ms, |image| image.offset >= receipt.offset).await?;
        if let Some(notices) = receipt.notices {
            return Ok(notices);
        }
        if handles.clock.monotonic_ms() >= deadline_ms {
            return Err(ApiError::with(ErrorCode::RequestTimedOut, "the users' passwords keep changing"));
        }
    }
}

async fn declaration(
    handles: &BrokerHandles,
    image: &Arc<MetadataImage>,
    grants: &DeclaredGrants,
    ledger: &GrantLedger,
) -> Result<GrantDeclaration, ApiError> {
    let node = handles.node_id;
    let image = Arc::clone(image);
    let users = grants.users.clone();
    let users = hashing(move || granted::hash_passwords(&image, node, &users, &mut rand::rng())).await?;

    Ok(GrantDeclaration {
        node,
        directory: handles.metadata.directory_id().as_u128(),
        users,
        acls: grants.acls.iter().cloned().map(NewAcl::from).collect(),
        // With this key, removing the last ACL of a resource would open it to everybody. A node without an authorizer
        // has no say in ACLs.
        removes_acls: handles.access.is_some() && !handles.metadata.broker_config().allows_everyone(),
        ledger: ledger.clone(),
    })
}

/// Runs work that hashes passwords outside the runtime's threads.
async fn hashing<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| ApiError::with(ErrorCode::UnknownServerError, error.to_string()))
}

async fn wait_until(
    handles: &BrokerHandles,
    timeout_ms: i64,
    condition: impl Fn(&MetadataImage) -> bool,
) -> Result<(), ApiError> {
    if handles.metadata.wait_until(&handles.clock, timeout_ms, condition).await {
        return Ok(());
    }
    Err(ApiError::with(ErrorCode::RequestTimedOut, "they did not appear in this node's metadata"))
}
