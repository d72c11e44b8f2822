//! Detects that another process is the active controller under this node's id. This node then fetches no metadata, from
//! which it would otherwise learn that it was replaced.

use super::{discovery, retirement, vote};
use crate::node::{BrokerHandles, StartError};
use klamm_base::clock::MonotonicClock as _;
use klamm_client::Address;
use klamm_quorum::{Leadership, RoleName, other_voters};

const POLL_MS: i64 = 1_000;

/// Returns once that process has kept the id for the timeout of a registration. Retires the directory if it was replaced.
pub async fn displaced(handles: &BrokerHandles) -> StartError {
    let (config, clock) = (handles.metadata.broker_config(), &handles.clock);
    let is_elsewhere = |now: &Leadership| {
        now.leader == Some(handles.node_id) && !matches!(now.role, RoleName::Leader | RoleName::Resigned)
    };
    let (mut leadership, mut deadline_ms) = (handles.metadata.quorum().leadership(), None);
    let address = loop {
        // The quorum outlives this task, and a closed channel would only make it poll.
        let _ = leadership.wait_for(is_elsewhere).await;
        let epoch = leadership.borrow().epoch;
        clock.sleep_for(POLL_MS).await;
        // A node that has lost its disk may have led that epoch itself, so only an answer is proof.
        let Some(address) = find(handles).await else { continue };
        if leadership.borrow().epoch != epoch {
            continue;
        }
        let deadline_ms = *deadline_ms.get_or_insert_with(|| {
            klamm_base::warn!(%address, "the active controller has this node.id: waiting for it to stop");
            clock.monotonic_ms() + i64::from(config.initial_broker_registration_timeout_ms)
        });
        if clock.monotonic_ms() >= deadline_ms {
            break address;
        }
    };
    let roles = config.roles();
    if roles.controller && (!roles.broker || retirement::has_records(handles)) {
        retirement::retire_for(handles, &[], Some(address.to_string())).await.into()
    } else {
        StartError::Join(vote::id_in_use(handles.node_id, "controller"))
    }
}

/// Returns the address at which this cluster's active controller answers, if it has this node's id.
async fn find(handles: &BrokerHandles) -> Option<Address> {
    let (config, id) = (handles.metadata.broker_config(), handles.node_id);
    let stored = handles.metadata.quorum().stored_voters();
    let stored = stored.iter().flat_map(|voters| other_voters::of(voters, id, "")).map(|voter| voter.address);
    let mut servers: Vec<_> = stored.chain(config.quorum_bootstrap_servers()).collect();
    servers.extend(config.quorum_voters().iter().map(|voter| (voter.host.clone(), voter.port)));
    let (_, cluster) = discovery::ask_once(&servers, &config, &handles.clock).await?;
    let (_, address) = cluster.controllers.into_iter().find(|(controller, _)| *controller == id)?;
    let (address, cluster) = discovery::ask_once(&[address], &config, &handles.clock).await?;
    (cluster.id == *handles.cluster_id && cluster.is_led_by(id)).then_some(address)
}
