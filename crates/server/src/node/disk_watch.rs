//! Withdraws a broker from its cluster while its disk hangs, its store has failed or its metadata log is unreadable.
//!
//! Such a broker cannot apply metadata, so it never learns that others lead its partitions and coordinate its
//! groups. Its clients would stay with it for as long as it responds. A disk that is only below its reserve still
//! takes metadata, and its broker stays to serve the deletions that free space.

use std::convert::Infallible;
use std::sync::Arc;

use kafka_protocol::messages::MetadataRequest;

use super::BrokerHandles;
use klamm_base::types::NodeId;
use klamm_metadata::MetadataImage;
use klamm_quorum::ReadFailures;
use klamm_replication::registration::BrokerLifecycle;
use klamm_storage::{Durability, StoreHealth, WriteBatch};

/// Time that a write may take, or reads may fail, in units of `controller.quorum.fetch.timeout.ms`. It is twice that of an active controller,
/// whose successor is elected by then.
const WRITE_TIMEOUTS: i64 = 10;
/// Timeout of a request to another broker, and the pause between two rounds of them.
const PEER_REQUEST_MS: i64 = 500;

/// Progress of the withdrawal of a broker that cannot apply metadata, with the cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BrokerWithdrawal {
    /// The disk works, or no other broker can take over.
    #[default]
    None,
    /// The broker asks to be fenced.
    Requested(&'static str),
    /// Another broker has confirmed the fencing. The listeners close all connections.
    Confirmed(&'static str),
}

impl BrokerWithdrawal {
    pub(crate) fn cause(self) -> Option<&'static str> {
        match self {
            Self::None => None,
            Self::Requested(cause) | Self::Confirmed(cause) => Some(cause),
        }
    }

    pub(crate) fn is_confirmed(self) -> bool {
        matches!(self, Self::Confirmed(_))
    }
}

/// Maintains [`BrokerHandles::withdrawal`]. Runs for ever; dropping the future stops it.
pub async fn run(broker: Arc<BrokerHandles>, lifecycle: Arc<BrokerLifecycle>) {
    let is_cluster = |image: &MetadataImage| image.brokers.len() > 1 || image.controllers.len() > 1;
    broker.metadata.wait_until(&broker.clock, i64::MAX, is_cluster).await;
    broker.logs.store().write_only_on_own_thread();

    loop {
        let cause = until_outage(&broker).await;
        tokio::select! {
            () = until_recovered(&broker) => {}
            never = withdraw(&broker, &lifecycle, cause) => match never {},
        }

        if set_withdrawal(&broker, &lifecycle, BrokerWithdrawal::None) != BrokerWithdrawal::None {
            tracing::info!("the disk works again, accepting connections");
        }
    }
}

/// Waits until the broker cannot apply metadata, and returns the cause.
async fn until_outage(broker: &BrokerHandles) -> &'static str {
    let store = broker.logs.store();
    let fetch_timeout_ms = broker.metadata.broker_config().controller_quorum_fetch_timeout_ms;
    let timeout_ms = WRITE_TIMEOUTS * i64::from(fetch_timeout_ms);
    let mut health = store.health();

    tokio::select! {
        () = store.until_hung(&broker.clock, timeout_ms) => "the disk is not responding",
        _ = health.wait_for(StoreHealth::has_failed) => "the store has failed",
        () = until_unreadable(broker, timeout_ms) => "the metadata log is unreadable",
    }
}

/// Waits until reads of the metadata log have failed for this long. One may fail just because a snapshot has replaced
/// its records.
async fn until_unreadable(broker: &BrokerHandles, timeout_ms: i64) {
    let mut failures = broker.metadata.quorum().read_failures();

    loop {
        // The sender lives as long as the quorum.
        let _ = failures.wait_for(ReadFailures::any).await;
        tokio::select! {
            _ = failures.wait_for(|failures| !failures.any()) => {}
            () = broker.clock.sleep_for(timeout_ms) => return,
        }
    }
}

/// Waits until writes and reads succeed. A hang may end in a failure, which then continues the same outage.
async fn until_recovered(broker: &BrokerHandles) {
    let store = broker.logs.store();
    let mut health = store.health();

    loop {
        // The sender lives as long as the store.
        let _ = health.wait_for(|health| !health.has_failed()).await;
        // An empty write waits for all earlier ones.
        let is_written = store.commit(WriteBatch::new(), Durability::Process).await.is_ok();
        if is_written && !broker.metadata.quorum().read_failures().borrow().any() {
            return;
        }
        broker.clock.sleep_for(PEER_REQUEST_MS).await;
    }
}

/// Asks to be fenced as soon as others can take over, then closes the listeners. Runs until it is dropped.
async fn withdraw(broker: &BrokerHandles, lifecycle: &BrokerLifecycle, cause: &'static str) -> Infallible {
    while !is_replaceable(broker).await {
        broker.clock.sleep_for(PEER_REQUEST_MS).await;
    }
    set_withdrawal(broker, lifecycle, BrokerWithdrawal::Requested(cause));
    tracing::error!("{cause}, leaving all partitions and clients to other nodes");

    // If the other disks are unwritable too, nobody learns of the fencing, and this broker keeps its clients.
    while !has_active_peer(broker, |active| !active.contains(&broker.node_id)).await {
        broker.clock.sleep_for(PEER_REQUEST_MS).await;
    }
    set_withdrawal(broker, lifecycle, BrokerWithdrawal::Confirmed(cause));

    std::future::pending().await
}

/// Tells the heartbeats and the listeners. Returns the previous state.
fn set_withdrawal(
    broker: &BrokerHandles,
    lifecycle: &BrokerLifecycle,
    withdrawal: BrokerWithdrawal,
) -> BrokerWithdrawal {
    lifecycle.set_can_write(withdrawal == BrokerWithdrawal::None);
    broker.withdrawal.send_replace(withdrawal)
}

/// Without another broker, or a quorum that can elect it, this one is still the best place to read from.
async fn is_replaceable(broker: &BrokerHandles) -> bool {
    let metadata = &broker.metadata;
    if metadata.quorum().needs_this_voter() {
        return false;
    }

    let has_other =
        metadata.image().brokers.values().any(|other| other.id != broker.node_id && other.is_active());
    // This node's metadata does not show a broker that has returned during the outage.
    has_other || has_active_peer(broker, |_| true).await
}

/// Asks the other brokers which ones are unfenced. True if one names itself, in a list for which `accepts` is true.
async fn has_active_peer(broker: &BrokerHandles, accepts: impl Fn(&[NodeId]) -> bool) -> bool {
    let image = broker.metadata.image();
    let others: Vec<NodeId> = image.brokers.keys().copied().filter(|id| *id != broker.node_id).collect();

    for id in others {
        let Some(peer) = broker.offset_peers.to(&image, id) else { continue };
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        let Ok(reply) = peer.call(request, 4..=12, PEER_REQUEST_MS).await else { continue };

        let active: Vec<NodeId> = reply.response.brokers.iter().map(|listed| listed.node_id.0).collect();
        if active.contains(&id) && accepts(&active) {
            return true;
        }
    }
    false
}
