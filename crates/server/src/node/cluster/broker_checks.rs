//! Fast failover when the process of a broker has exited.
//!
//! If the connection of a broker is closed and its addresses refuse new ones, its process has exited. It is then
//! fenced at once instead of after its session timeout.

use std::sync::Arc;

use crate::node::BrokerHandles;
use klamm_base::types::NodeId;
use klamm_client::{ActiveController, Address, PeerOptions, is_refused};
use klamm_metadata::controller::brokers;

/// Checks the broker whose heartbeats used a connection that has closed.
pub(crate) async fn closed(broker: &BrokerHandles, id: NodeId, epoch: i64) {
    let decided = broker.metadata.decide(move |context| brokers::disconnected(context, id, epoch)).await;
    if decided.is_ok_and(|may_lead| may_lead) {
        fence_if_gone(broker, id, epoch).await;
    }
}

/// Checks all unfenced brokers whenever this node becomes the active controller: the previous controller, for
/// example, may have exited. Returns when the metadata stops.
pub(crate) async fn run(broker: Arc<BrokerHandles>) {
    let mut active = broker.metadata.active_controller();
    loop {
        let begins = active.wait_for(|active| *active == ActiveController::Local).await.is_ok();
        if !begins {
            return;
        }
        let image = broker.metadata.image();
        let others = image.brokers.values().filter(|one| !one.fenced && one.id != broker.node_id);
        let looks = others.map(|one| fence_if_gone(&broker, one.id, one.epoch));
        futures_util::future::join_all(looks).await;
        if active.wait_for(|active| *active != ActiveController::Local).await.is_err() {
            return;
        }
    }
}

async fn fence_if_gone(broker: &BrokerHandles, id: NodeId, epoch: i64) {
    let image = broker.metadata.image();
    let Some(registered) = image.brokers.get(&id) else { return };
    let addresses = registered
        .endpoints
        .iter()
        .map(|endpoint| Address { host: endpoint.host.clone(), port: endpoint.port });
    let options = PeerOptions::new(&broker.node_id.to_string(), broker.clock.clone());
    for address in addresses {
        if !is_refused(&address, &options).await {
            return;
        }
    }
    klamm_base::info!(broker = id, "broker process has exited, fencing broker");
    // An error means that this node is no longer the active controller.
    let _ = broker.metadata.decide(move |context| brokers::listener_closed(context, id, epoch)).await;
}
