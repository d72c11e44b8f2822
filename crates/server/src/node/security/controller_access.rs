//! Learns how the active controller authorizes requests. Doctor reaches no dedicated controller, and a broker has to know
//! the controller's super users before it refuses to forward their requests.
//!
//! The settings are static, so one response holds until the next election.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::node::BrokerHandles;
use crate::node::cluster::discovery::authorizer_probe;
use klamm_activity::problems::{ClassifiedProblem, ProblemKind};
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;
use klamm_protocol::messages::DescribeAclsResponse;
use klamm_protocol::tags::AUTHORIZER;
use klamm_security::authorizer::Authorizer;
use klamm_security::principal::Principal;

const TIMEOUT_MS: i64 = 10_000;
const RETRY_MS: i64 = 2_000;

/// Mode of a node's authorizer. A response has it in a tagged field, as JSON.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AuthorizerMode {
    Absent,
    DryRun,
    Enforcing { super_users: String },
}

impl AuthorizerMode {
    /// Returns `None` if the response does not tell, like those of Apache Kafka and earlier releases with an authorizer.
    fn of(response: &DescribeAclsResponse) -> Option<Self> {
        if response.error_code == ErrorCode::SecurityDisabled.code() {
            return Some(Self::Absent);
        }
        serde_json::from_slice(response.unknown_tagged_fields.get(&AUTHORIZER.into())?).ok()
    }
}

/// How the last active controller authorizes requests.
#[derive(Debug)]
pub(crate) struct ControllerAccess {
    pub(crate) id: NodeId,
    mode: AuthorizerMode,
}

impl ControllerAccess {
    /// True if the controller enforces ACLs, and has the principal in `super.users`.
    pub(crate) fn is_super_user(&self, principal: &Principal) -> bool {
        let AuthorizerMode::Enforcing { super_users } = &self.mode else { return false };
        Authorizer::new(super_users, false).is_ok_and(|authorizer| authorizer.is_super_user(principal))
    }

    /// Reports a controller that enforces no ACLs.
    pub(crate) fn finding(&self) -> Option<ClassifiedProblem> {
        let id = self.id;
        let finding = match self.mode {
            AuthorizerMode::Absent => ProblemKind::AclsUnenforced.found(
                format!("Controller {id} has no authorizer, so it allows every request on its own listener."),
                "Restart each dedicated controller with the cluster's `--allow` options, or its `authorizer.class.name`.",
            ),
            AuthorizerMode::DryRun => ProblemKind::AclDryRun.found(
                format!("Controller {id} is in a dry run, so it allows every request on its own listener."),
                "When the ACLs are complete, restart each dedicated controller without `klamm.acl.dry.run`.",
            ),
            AuthorizerMode::Enforcing { .. } => return None,
        };
        Some(finding.titled(format!("Controller {id} enforces no ACLs")))
    }
}

/// Asks each new active controller, if this node has an authorizer.
pub(crate) async fn run(handles: Arc<BrokerHandles>) {
    let Some(access) = &handles.access else { return };
    let mut leadership = handles.metadata.quorum().leadership();
    // The address to which requests go follows the leadership a moment later.
    let mut address = handles.metadata.active_controller();

    loop {
        address.mark_unchanged();
        let leader = leadership.borrow_and_update().leader;

        if leader == Some(handles.node_id) {
            *access.controller.lock() = None;
        } else if let Some(id) = leader {
            let probe = authorizer_probe().with_unknown_tagged_field(AUTHORIZER.into(), Bytes::new());
            let Ok(response) = handles.controller.call(probe, 2..=3, TIMEOUT_MS).await else {
                handles.clock.sleep_for(RETRY_MS).await;
                continue;
            };
            *access.controller.lock() =
                AuthorizerMode::of(&response).map(|mode| ControllerAccess { id, mode });
        }

        let changed = tokio::select! {
            changed = leadership.changed() => changed,
            changed = address.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}
