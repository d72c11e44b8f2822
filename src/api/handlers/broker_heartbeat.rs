//! BrokerHeartbeat (63): keeps a broker registered, and requests that it is unfenced, fenced or stopped (KIP-631).
//!
//! If the connection of a broker is closed and its addresses refuse new ones, its process has ended. It is then
//! fenced at once instead of after its session timeout.
//!
//! Since version 1 it has failed directories (KIP-858), since version 2 cordoned ones (KIP-1066).

use std::sync::Arc;

use crate::api::context::{BrokerHandles, Connection, Context, Disconnect};
use klamm_base::error::wire_code;
use klamm_base::types::NodeId;
use klamm_client::{ActiveController, Address, PeerOptions, is_refused};
use klamm_metadata::command::Heartbeat;
use klamm_metadata::controller::brokers;
use klamm_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &Context,
    request: BrokerHeartbeatRequest,
    _version: i16,
) -> Result<BrokerHeartbeatResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::ClusterAction) {
        return Ok(BrokerHeartbeatResponse { error_code: code.code(), ..Default::default() });
    }
    let (id, epoch) = (request.broker_id, request.broker_epoch);
    let heartbeat = Heartbeat {
        broker_id: request.broker_id,
        broker_epoch: request.broker_epoch,
        metadata_offset: request.current_metadata_offset,
        want_fence: request.want_fence,
        want_shut_down: request.want_shut_down,
        offline_log_dirs: request.offline_log_dirs,
        cordoned_log_dirs: request.cordoned_log_dirs,
    };
    let decided =
        context.broker.metadata.decide(move |context| brokers::heartbeat(context, &heartbeat)).await;
    let result = decided.and_then(|reply| reply);
    let response = BrokerHeartbeatResponse { error_code: wire_code(&result), ..Default::default() };
    if result.is_ok() {
        context.connection.set_heartbeat_broker(id, epoch);
    }
    Ok(match result {
        Ok(reply) => BrokerHeartbeatResponse {
            is_caught_up: reply.is_caught_up,
            is_fenced: reply.is_fenced,
            should_shut_down: reply.should_shut_down,
            ..response
        },
        Err(_) => response,
    })
}

/// Checks the broker whose heartbeats used this closed connection.
pub(crate) async fn closed(broker: &BrokerHandles, connection: &Connection) {
    let Some((id, epoch)) = connection.heartbeat_broker() else { return };
    let decided = broker.metadata.decide(move |context| brokers::disconnected(context, id, epoch)).await;
    if decided.is_ok_and(|may_lead| may_lead) {
        fence_if_gone(broker, id, epoch).await;
    }
}

/// Checks all unfenced brokers whenever this node becomes the active controller: the previous controller, for
/// example, may have ended. Returns when the metadata stops.
pub(crate) async fn run_broker_checks(broker: Arc<BrokerHandles>) {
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
    klamm_base::info!(broker = id, "broker process has ended, fencing broker");
    // An error means that this node is no longer the active controller.
    let _ = broker.metadata.decide(move |context| brokers::listener_closed(context, id, epoch)).await;
}
