//! Asks the leader which voters run. The metadata says only which brokers run, and doctor reaches no dedicated controller.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::vote;
use crate::node::BrokerHandles;
use klamm_activity::problems::{ClassifiedProblem, ProblemKind};
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;
use klamm_client::admin::members::QuorumMembers;
use klamm_client::admin::nodes::{described_quorum, quorum_request};
use klamm_metadata::{MetadataHandle, MetadataImage};

const INTERVAL_MS: i64 = 2_000;

/// Reason why the members of the quorum are unknown.
pub(super) enum MembersUnknown {
    /// This node's principal lacks DESCRIBE on the cluster.
    Denied,
    NoResponse,
}

/// Asks the leader for the members. `timeout_ms` applies to the response, and to the last fetch of a running node.
pub(super) async fn ask_members(
    handles: &BrokerHandles,
    timeout_ms: i64,
) -> Result<QuorumMembers, MembersUnknown> {
    let response = handles
        .controller
        .call(quorum_request(), 1..=2, timeout_ms)
        .await
        .map_err(|_| MembersUnknown::NoResponse)?;
    if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        return Err(MembersUnknown::Denied);
    }
    let (quorum, _) = described_quorum(response).map_err(|_| MembersUnknown::NoResponse)?;
    Ok(QuorumMembers::of(&quorum, timeout_ms))
}

/// What the leader has last said.
#[derive(Default)]
pub(crate) struct WatchedVoters {
    pub(super) members: QuorumMembers,
    /// Voters that two responses in a row have missed, as a new leader has not heard from every voter yet.
    down: BTreeSet<NodeId>,
}

impl WatchedVoters {
    fn update(&mut self, members: QuorumMembers) {
        let missed_before = &self.members.voters - &self.members.running;
        let missed_now = &members.voters - &members.running;
        self.down = &missed_before & &missed_now;
        self.members = members;
    }

    /// Leaves out brokers, which are reported as fenced or report their problems themselves.
    pub(crate) fn findings(&self, is_broker: impl Fn(NodeId) -> bool) -> Vec<ClassifiedProblem> {
        self.down.iter().copied().filter(|id| !is_broker(*id)).map(|id| self.finding(id)).collect()
    }

    fn finding(&self, id: NodeId) -> ClassifiedProblem {
        let (state, fix) = if self.members.observers.contains(&id) {
            (
                "runs on another data directory than its vote belongs to",
                "Mount its volume. If that is lost, restart it with controller.quorum.auto.join.enable=true.",
            )
        } else {
            (
                "has stopped or cannot reach the active one",
                "Start it, or read its log. If it is gone for good, replace it.",
            )
        };
        let cause = format!("Controller {id} {state}, so the quorum survives fewer failures.");
        ProblemKind::VoterDown.found(cause, fix).titled(format!("Controller {id} does not vote"))
    }
}

/// Keeps [`WatchedVoters`] up to date, for as long as the metadata alone does not tell which voters run.
pub(super) async fn run(handles: Arc<BrokerHandles>) {
    let metadata = &handles.metadata;
    let clock = &handles.clock;
    let watched = &handles.activity.voters;

    loop {
        if !needs_leader(metadata, &metadata.image()) {
            *watched.lock() = WatchedVoters::default();
            metadata.wait_until(clock, i64::MAX, |image| needs_leader(metadata, image)).await;
        }

        let timeout_ms = metadata.broker_config().broker_session_timeout_ms.into();
        match ask_members(&handles, timeout_ms).await {
            Ok(members) => watched.lock().update(members),
            Err(MembersUnknown::NoResponse) => watched.lock().down.clear(),
            // More attempts would keep the alert about denied requests firing.
            Err(MembersUnknown::Denied) => {
                *watched.lock() = WatchedVoters::default();
                return tracing::warn!(
                    "cannot report controllers that are down: this node needs DESCRIBE on the cluster"
                );
            }
        }

        clock.sleep_for(INTERVAL_MS).await;
    }
}

/// True unless this node knows all voters, and the others are brokers.
fn needs_leader(metadata: &MetadataHandle, image: &MetadataImage) -> bool {
    if metadata.quorum().is_only_voter() {
        return false;
    }

    let voters: BTreeSet<_> = match metadata.quorum().stored_voters() {
        Some(voters) => voters.ids(),
        None => metadata.broker_config().quorum_voters().iter().map(|voter| voter.id).collect(),
    };
    voters.is_empty()
        || vote::is_unlisted(metadata)
        || voters.iter().any(|id| *id != metadata.node_id() && !image.brokers.contains_key(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dedicated_controller_is_down_from_the_second_answer_that_misses_it() {
        let mut watched = WatchedVoters::default();
        let mut fixes = |running: &[NodeId], observers: &[NodeId]| {
            let [running, observers] = [running, observers].map(|ids| ids.iter().copied().collect());
            watched.update(QuorumMembers { voters: [1, 2, 3].into(), running, observers, is_static: false });
            watched.findings(|id| id == 2).into_iter().map(|found| found.problem.fix).collect::<Vec<_>>()
        };
        assert!(fixes(&[1], &[]).is_empty());
        assert!(matches!(&fixes(&[1], &[])[..], [fix] if fix.starts_with("Start it")));
        assert!(matches!(&fixes(&[1], &[3])[..], [fix] if fix.starts_with("Mount")));
        assert!(fixes(&[1, 3], &[]).is_empty());
    }
}
