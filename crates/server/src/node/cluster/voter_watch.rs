//! Asks the leader which voters run. The metadata says only which brokers run, and doctor reaches no dedicated controller.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::vote;
use crate::node::BrokerHandles;
use klamm_activity::problems::{Finding, Kind};
use klamm_base::clock::MonotonicClock as _;
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;
use klamm_client::admin::members::Members;
use klamm_client::admin::nodes::{described_quorum, quorum_request};
use klamm_metadata::{Image, Metadata};

const INTERVAL_MS: i64 = 2_000;

pub(super) enum Unknown {
    /// This node's principal lacks DESCRIBE on the cluster.
    Denied,
    NoAnswer,
}

/// `timeout_ms` applies to the answer, and to the last fetch of a running node.
pub(super) async fn ask(handles: &BrokerHandles, timeout_ms: i64) -> Result<Members, Unknown> {
    let response =
        handles.controller.call(quorum_request(), 1..=2, timeout_ms).await.map_err(|_| Unknown::NoAnswer)?;
    if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        return Err(Unknown::Denied);
    }
    let (quorum, _) = described_quorum(response).map_err(|_| Unknown::NoAnswer)?;
    Ok(Members::of(&quorum, timeout_ms))
}

/// What the leader has last said.
#[derive(Default)]
pub(crate) struct Watched {
    pub(super) members: Members,
    /// Voters that two answers in a row have missed, as a new leader has not heard from every voter yet.
    down: BTreeSet<NodeId>,
}

impl Watched {
    fn update(&mut self, members: Members) {
        let [before, now] = [&self.members, &members].map(|one| &one.voters - &one.running);
        self.down = &before & &now;
        self.members = members;
    }

    /// Leaves out brokers, which are reported as fenced or report their problems themselves.
    pub(crate) fn findings(&self, is_broker: impl Fn(NodeId) -> bool) -> Vec<Finding> {
        let finding = |id| {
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
            Kind::VoterDown.found(cause, fix).titled(format!("Controller {id} does not vote"))
        };
        self.down.iter().copied().filter(|id| !is_broker(*id)).map(finding).collect()
    }
}

pub(super) async fn run(handles: Arc<BrokerHandles>) {
    let (metadata, clock, watched) = (&handles.metadata, &handles.clock, &handles.activity.voters);
    loop {
        if !needs_leader(metadata, &metadata.image()) {
            *watched.lock() = Watched::default();
            metadata.wait_until(clock, i64::MAX, |image| needs_leader(metadata, image)).await;
        }
        let timeout_ms = metadata.broker_config().broker_session_timeout_ms.into();
        match ask(&handles, timeout_ms).await {
            Ok(members) => watched.lock().update(members),
            Err(Unknown::NoAnswer) => watched.lock().down.clear(),
            // More attempts would keep the alert about denied requests firing.
            Err(Unknown::Denied) => {
                *watched.lock() = Watched::default();
                return klamm_base::warn!(
                    "cannot report controllers that are down: this node needs DESCRIBE on the cluster"
                );
            }
        }
        clock.sleep_for(INTERVAL_MS).await;
    }
}

/// True unless this node knows all voters, and the others are brokers.
fn needs_leader(metadata: &Metadata, image: &Image) -> bool {
    let configured = || metadata.broker_config().quorum_voters().iter().map(|voter| voter.id).collect();
    let voters: BTreeSet<_> =
        metadata.quorum().stored_voters().map_or_else(configured, |voters| voters.ids());
    !metadata.quorum().is_only_voter()
        && (voters.is_empty()
            || vote::is_unlisted(metadata)
            || voters.iter().any(|id| *id != metadata.node_id() && !image.brokers.contains_key(id)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dedicated_controller_is_down_from_the_second_answer_that_misses_it() {
        let mut watched = Watched::default();
        let mut fixes = |running: &[NodeId], observers: &[NodeId]| {
            let [running, observers] = [running, observers].map(|ids| ids.iter().copied().collect());
            watched.update(Members { voters: [1, 2, 3].into(), running, observers, is_static: false });
            watched.findings(|id| id == 2).into_iter().map(|found| found.problem.fix).collect::<Vec<_>>()
        };
        assert!(fixes(&[1], &[]).is_empty());
        assert!(matches!(&fixes(&[1], &[])[..], [fix] if fix.starts_with("Start it")));
        assert!(matches!(&fixes(&[1], &[3])[..], [fix] if fix.starts_with("Mount")));
        assert!(fixes(&[1, 3], &[]).is_empty());
    }
}
