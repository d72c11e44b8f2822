//! Start of a node from its disk.

use super::mutants::Mutant;
use super::nodes::{LISTENER, Node, Settings, directory};
use klamm_base::types::NodeId;
use klamm_quorum::Voters;
use klamm_quorum::core::history::RaftLogView;
use klamm_quorum::core::message::RaftAction;
use klamm_quorum::core::{DurableState, InitialVoters, QuorumCore, RaftConfig};

/// Creates the core of a node; returns it with its first actions.
pub(super) fn core(
    node: &Node,
    bootstrap: &Voters,
    settings: &Settings,
    others: Vec<(String, u16)>,
    now_ms: i64,
    seed: u64,
) -> (QuorumCore, Vec<RaftAction>) {
    let kept = node.disk.live();
    let initial_voters = if settings.fixed {
        let address = |id: &NodeId| (*id, format!("n{id}"), 1);
        InitialVoters::Fixed(Voters::fixed(LISTENER, bootstrap.0.keys().map(address)))
    } else if node.directory_id == directory(node.id, 0) && bootstrap.contains(node.key()) {
        InitialVoters::Formatted(bootstrap.clone())
    } else {
        InitialVoters::Unknown
    };
    let config = RaftConfig {
        local: node.voter(),
        can_vote: true,
        auto_join: false,
        listener: LISTENER.to_owned(),
        bootstrap: others,
        initial_voters,
        founds_by_majority: false,
        timing: settings.timing.clone(),
        seed,
    };
    let log = RaftLogView {
        start: kept.log.start(),
        end: kept.log.end(),
        epochs: kept.log.epochs(),
        snapshots: kept.snapshots.iter().map(|snapshot| snapshot.id).collect(),
    };
    let newest = kept.first_snapshot().map(|snapshot| (snapshot.id, snapshot.contents.clone()));
    let lost_writes = node.lost_writes && settings.mutant != Some(Mutant::DamagedVoterVotes);
    let durable_state = DurableState {
        election: kept.election.clone(),
        log,
        snapshot: newest,
        control: kept.control(),
        lost_writes,
    };
    QuorumCore::start(config, durable_state, now_ms)
}
