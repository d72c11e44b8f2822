//! Detects that another process is the active controller under this node's id. This node then fetches no metadata, from
//! which it would otherwise learn that it was replaced.

use std::sync::Arc;

use super::{discovery, retirement, vote};
use crate::node::{BrokerHandles, StartError};
use klamm_base::types::LeaderEpoch;
use klamm_client::Address;
use klamm_quorum::{QuorumLeadership, ReplicaKey, RoleName, other_voters};

const POLL_MS: i64 = 1_000;

/// For a starting node: returns once that process has kept the id for the timeout of a registration. Retires the directory
/// if it was replaced.
pub async fn displaced(handles: &BrokerHandles) -> StartError {
    let config = handles.metadata.broker_config();
    let address = wait_for_other_leader(handles).await;
    tracing::warn!(%address, "the active controller has this node.id: waiting for it to stop");
    handles.clock.sleep_for(config.initial_broker_registration_timeout_ms.into()).await;

    let address = wait_for_other_leader(handles).await;
    let roles = config.roles();
    if roles.controller && (!roles.broker || retirement::has_records(handles)) {
        retirement::retire_for(handles, &[], Some(address.to_string())).await.into()
    } else {
        StartError::Join(vote::id_in_use(handles.node_id, "controller"))
    }
}

/// For a running node: retires its directory once another one leads with the vote that this one had.
pub(super) async fn retire_when_replaced(handles: Arc<BrokerHandles>) {
    let key = ReplicaKey { id: handles.node_id, directory_id: handles.metadata.directory_id() };
    loop {
        let address = wait_for_other_leader(&handles).await;
        if handles.metadata.quorum().stored_voters().is_some_and(|voters| voters.contains(key)) {
            retirement::retire_for(&handles, &[], Some(address.to_string())).await;
            return;
        }
    }
}

/// Waits for a response of that process. The leader's id alone is no proof: this node may have led before it lost its disk.
async fn wait_for_other_leader(handles: &BrokerHandles) -> Address {
    let is_elsewhere = |leadership: &QuorumLeadership| {
        leadership.leader == Some(handles.node_id)
            && !matches!(leadership.role, RoleName::Leader | RoleName::Resigned)
    };

    let mut leadership = handles.metadata.quorum().leadership();
    loop {
        let epoch = leadership.wait_for(is_elsewhere).await.ok().map(|leadership| leadership.epoch);
        handles.clock.sleep_for(POLL_MS).await;

        // In a later epoch, the response could be this node's own.
        if let Some((address, reported_epoch)) = find_other_leader(handles).await
            && epoch == Some(reported_epoch)
        {
            return address;
        }
    }
}

/// Returns the address and the epoch of this cluster's active controller, if it has this node's id.
async fn find_other_leader(handles: &BrokerHandles) -> Option<(Address, LeaderEpoch)> {
    let config = handles.metadata.broker_config();
    let id = handles.node_id;

    let mut servers = Vec::new();
    if let Some(voters) = handles.metadata.quorum().stored_voters() {
        servers.extend(other_voters::of(&voters, id, "").into_iter().map(|voter| voter.address));
    }
    servers.extend(config.quorum_bootstrap_servers());
    servers.extend(config.quorum_voters().iter().map(|voter| (voter.host.clone(), voter.port)));

    // Any node tells the address of the controller with this id, but only that one can confirm that it leads.
    let (_, cluster) = discovery::ask_once(&servers, &config, &handles.clock).await?;
    let (_, server) = cluster.controllers.into_iter().find(|(controller, _)| *controller == id)?;
    let (address, cluster) = discovery::ask_once(&[server], &config, &handles.clock).await?;
    if cluster.id != *handles.cluster_id {
        return None;
    }
    Some((address, cluster.epoch_led_by(id)?))
}
