//! Authorizer of a node, and its denials. Each is logged in the format of Kafka's audit log, and kept with the ACL that
//! would have allowed the action.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use super::controller_access::ControllerAccess;
use klamm_security::acl::ResourceType;
use klamm_security::authorizer::{Authorizer, DecisionReason};
use klamm_security::denials::{Circumstances, Denial, Denials, DeniedAction};
use klamm_security::principal::Principal;

/// Authorizer of a broker, with its denials.
#[derive(Debug)]
pub struct NodeAuthorizer {
    pub(super) authorizer: Authorizer,
    /// Logs and counts denials, but lets the requests through.
    is_dry_run: bool,
    denials: Mutex<Denials>,
    denied: AtomicI64,
    /// How the active controller authorizes, if that is another node and has reported it.
    pub(crate) controller: Mutex<Option<ControllerAccess>>,
}

impl NodeAuthorizer {
    /// Creates the authorizer. With a dry run, denied requests are logged and served.
    pub(crate) fn new(authorizer: Authorizer, is_dry_run: bool) -> Self {
        Self {
            authorizer,
            is_dry_run,
            denials: Mutex::default(),
            denied: AtomicI64::new(0),
            controller: Mutex::default(),
        }
    }

    /// Denials since the start, the latest first.
    pub fn denials(&self) -> Vec<(DeniedAction, Denial)> {
        self.denials.lock().list()
    }

    /// Number of denials since the start.
    pub fn denied(&self) -> i64 {
        self.denied.load(Ordering::Relaxed)
    }

    /// True if denied requests are served.
    pub(crate) fn is_dry_run(&self) -> bool {
        self.is_dry_run
    }

    /// True if the principal is in `super.users`.
    pub fn is_super_user(&self, principal: &Principal) -> bool {
        self.authorizer.is_super_user(principal)
    }

    /// Counts a denial, and logs it within the rate limit.
    pub(super) fn count(
        &self,
        action: &DeniedAction,
        rule: &DecisionReason,
        circumstances: Circumstances<'_>,
    ) {
        self.denied.fetch_add(1, Ordering::Relaxed);

        let mut denials = self.denials.lock();
        let Some(count) = denials.add(action, rule, circumstances) else { return };
        let unlogged = denials.take_unlogged(&action.principal);
        drop(denials);

        let unlogged = (unlogged > 0).then_some(unlogged);
        let by = match rule {
            DecisionReason::Acl(acl) => format!("MatchingAcl(acl={acl})"),
            DecisionReason::SuperUser | DecisionReason::DefaultAllow | DecisionReason::DefaultDeny => {
                "DefaultDeny".to_owned()
            }
        };
        let DeniedAction { principal, operation, resource_type, resource } = action;
        let Circumstances { host, client_id, api, .. } = circumstances;
        let kind = kafka_name(*resource_type);

        // Kafka's own words, which security tools know.
        tracing::info!(
            client_id,
            count,
            unlogged,
            dry_run = self.is_dry_run.then_some(true),
            "Principal = {principal} is Denied operation = {operation} from host = {host} on resource = {kind}:LITERAL:{resource} for request = {api} with resourceRefCount = 1 based on rule {by}",
        );
    }
}

/// Name of a type in Kafka's audit log (`SecurityUtils.resourceTypeName`).
fn kafka_name(kind: ResourceType) -> &'static str {
    match kind {
        ResourceType::Topic => "Topic",
        ResourceType::Group => "Group",
        ResourceType::Cluster => "Cluster",
        ResourceType::TransactionalId => "TransactionalId",
        ResourceType::DelegationToken => "DelegationToken",
        ResourceType::User => "User",
    }
}
