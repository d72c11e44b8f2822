//! Withdraws a broker from its cluster while its disk hangs.
//!
//! Such a broker cannot store the metadata log, so it never learns that others lead its partitions and coordinate its
//! groups. Its clients would stay with it for as long as it answers them.

use std::convert::Infallible;
use std::sync::Arc;

use kafka_protocol::messages::MetadataRequest;

use super::BrokerHandles;
use klamm_base::clock::MonotonicClock as _;
use klamm_metadata::Image;
use klamm_storage::{Durability, Ops};

/// Time that a write may take, in units of `controller.quorum.fetch.timeout.ms`. It is twice that of an active controller,
/// whose successor is elected by then.
const WRITE_TIMEOUTS: i64 = 10;
/// Timeout of a request to another broker, and the pause between two rounds of them.
const ASK_MS: i64 = 500;

/// Maintains [`BrokerHandles::is_hung`] and [`BrokerHandles::is_withdrawn`]. Runs for ever; dropping the future stops it.
pub async fn run(broker: Arc<BrokerHandles>) {
    let (store, clock) = (broker.logs.store(), &broker.clock);
    let is_cluster = |image: &Image| image.brokers.len() > 1 || image.controllers.len() > 1;
    broker.metadata.wait_until(clock, i64::MAX, is_cluster).await;
    store.write_only_on_own_thread();
    let waited_ms =
        WRITE_TIMEOUTS * i64::from(broker.metadata.broker_config().controller_quorum_fetch_timeout_ms);
    loop {
        store.until_hung(clock, waited_ms).await;
        if is_replaceable(&broker) {
            broker.is_hung.send_replace(true);
            klamm_base::error!(
                waited_ms,
                "the disk is not responding, leaving all partitions and clients to other nodes"
            );
            // An empty write waits for all earlier ones. If they fail, the store's health keeps the broker fenced.
            tokio::select! {
                _ = store.commit(Ops::new(), Durability::Process) => {}
                never = withdraw_once_fenced(&broker) => match never {},
            }
            broker.is_withdrawn.send_replace(false);
            broker.is_hung.send_replace(false);
            klamm_base::info!("the disk is responding again, accepting connections");
        }
    }
}

/// This node's own metadata is stale. If the other disks hang too, nobody takes over, and it keeps serving reads.
async fn withdraw_once_fenced(broker: &BrokerHandles) -> Infallible {
    loop {
        let image = broker.metadata.image();
        let others = image.brokers.keys().filter(|id| **id != broker.node_id);
        let peers: Vec<_> = others.filter_map(|id| broker.offset_peers.to(&image, *id)).collect();
        for peer in peers {
            let request = MetadataRequest::default().with_topics(Some(Vec::new()));
            if let Ok(answered) = peer.call(request, 4..=12, ASK_MS).await
                && answered.response.brokers.iter().all(|one| one.node_id.0 != broker.node_id)
            {
                broker.is_withdrawn.send_replace(true);
                return std::future::pending().await;
            }
        }
        broker.clock.sleep_for(ASK_MS).await;
    }
}

/// Without another broker, or a quorum that can elect it, this one is still the best place to read from.
fn is_replaceable(broker: &BrokerHandles) -> bool {
    let metadata = &broker.metadata;
    let quorum_needs_it = metadata.broker_config().roles().controller
        && metadata.quorum().status().is_some_and(|status| status.voters < 3);
    !quorum_needs_it
        && metadata.image().brokers.values().any(|other| other.id != broker.node_id && other.is_active())
}
