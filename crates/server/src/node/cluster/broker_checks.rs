//! Fast failover when the process of a broker has exited.
//!
//! If the connection of a broker is closed and its addresses refuse new ones, its process has exited. It is then
//! fenced at once instead of after its session timeout.

use std::sync::Arc;

use crate::node::BrokerHandles;
use klamm_base::types::NodeId;
use klamm_client::{ActiveController, Address, PeerOptions, is_refused};
use klamm_metadata::controller::brokers;

/// Time until the second probe of a broker. A process that exits closes its sockets one by one, and may close its listeners last.
const EXIT_MS: i64 = 250;

/// Checks the broker whose heartbeats used a connection that has closed.
pub(crate) async fn on_heartbeat_connection_closed(broker: &BrokerHandles, id: NodeId, epoch: i64) {
    let may_lead = broker.metadata.decide(move |context| brokers::disconnected(context, id, epoch)).await;
    if matches!(may_lead, Ok(true)) {
        fence_if_gone(broker, id, epoch).await;
    }
}

/// Checks all unfenced brokers whenever this node becomes the active controller: the previous controller, for
/// example, may have exited. Returns when the metadata stops.
pub(crate) async fn run(broker: Arc<BrokerHandles>) {
    let mut active = broker.metadata.active_controller();
    loop {
        if active.wait_for(|active| *active == ActiveController::Local).await.is_err() {
            return;
        }

        let image = broker.metadata.image();
        let others = image.brokers.values().filter(|other| !other.fenced && other.id != broker.node_id);
        let checks = others.map(|other| fence_if_gone(&broker, other.id, other.epoch));
        futures_util::future::join_all(checks).await;

        if active.wait_for(|active| *active != ActiveController::Local).await.is_err() {
            return;
        }
    }
}

/// Fences a broker if all of its listeners refuse connections.
async fn fence_if_gone(broker: &BrokerHandles, id: NodeId, epoch: i64) {
    let image = broker.metadata.image();
    let Some(registered) = image.brokers.get(&id) else { return };
    let addresses: Vec<_> = registered
        .endpoints
        .iter()
        .map(|endpoint| Address { host: endpoint.host.clone(), port: endpoint.port })
        .collect();

    let options = PeerOptions::new(&broker.node_id.to_string(), broker.clock.clone());
    let probe = has_exited(&addresses, &options);
    if broker.stopping.run_until_cancelled(probe).await != Some(true) {
        return;
    }

    tracing::info!(broker = id, "broker process has exited, fencing broker");
    // An error means that this node is no longer the active controller.
    let _ = broker.metadata.decide(move |context| brokers::listener_closed(context, id, epoch)).await;
}

/// True if all addresses refuse connections, at once or after [`EXIT_MS`].
async fn has_exited(addresses: &[Address], options: &PeerOptions) -> bool {
    let again_ms = options.clock.monotonic_ms() + EXIT_MS;
    if all_refuse(addresses, options).await {
        return true;
    }
    options.clock.sleep_until(again_ms).await;
    all_refuse(addresses, options).await
}

async fn all_refuse(addresses: &[Address], options: &PeerOptions) -> bool {
    for address in addresses {
        if !is_refused(address, options).await {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use klamm_base::clock::Clock;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_listener_may_close_after_the_first_probe() -> std::io::Result<()> {
        for closes in [true, false] {
            let (listener, clock) = (TcpListener::bind("127.0.0.1:0").await?, Clock::virtual_at(0));
            let addresses = [Address { host: "127.0.0.1".into(), port: listener.local_addr()?.port() }];
            let options = PeerOptions::new("1", clock.clone());
            let process = async {
                let probed = listener.accept().await;
                let kept = (!closes).then_some(listener);
                clock.advance(EXIT_MS);
                (probed, kept)
            };
            let (has_exited, _) = tokio::join!(has_exited(&addresses, &options), process);
            assert_eq!(has_exited, closes);
        }
        Ok(())
    }
}
