//! Faults of the disk after which a broker cannot apply metadata. They show before the metadata is outdated, which on an
//! idle cluster it would never be. A disk that is only below its reserve still takes metadata.

use std::convert::Infallible;

use tokio::sync::watch;

use crate::node::BrokerHandles;
use klamm_quorum::ReadFailures;
use klamm_storage::{Durability, StoreHealth, WriteBatch};

/// Time that a write may take, or reads may fail, in units of `controller.quorum.fetch.timeout.ms`. It is twice that of an
/// active controller, whose successor is elected by then.
const WRITE_TIMEOUTS: i64 = 10;
const RETRY_MS: i64 = 500;

pub(super) fn write_timeout_ms(broker: &BrokerHandles) -> i64 {
    WRITE_TIMEOUTS * i64::from(broker.metadata.broker_config().controller_quorum_fetch_timeout_ms)
}

/// Publishes the present fault. Runs until it is dropped.
pub(super) async fn watch(broker: &BrokerHandles, fault: watch::Sender<Option<&'static str>>) -> Infallible {
    loop {
        fault.send_replace(Some(until_fault(broker).await));
        until_recovered(broker).await;
        fault.send_replace(None);
    }
}

/// Waits for a fault, and describes it.
async fn until_fault(broker: &BrokerHandles) -> &'static str {
    let store = broker.logs.store();
    let timeout_ms = write_timeout_ms(broker);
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
        broker.clock.sleep_for(RETRY_MS).await;
    }
}
