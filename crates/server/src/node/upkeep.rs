//! Periodic cleanup that belongs to no single component.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::TaskTracker;

use super::BrokerHandles;
use klamm_base::metrics::UPKEEP_INTERVAL;
use klamm_config::BrokerConfig;
use klamm_metadata::controller::tokens;

/// Bounds the memory of metrics: drops recorded times that nobody scrapes, expired client metrics, and the counters
/// of topics and share partitions that are no longer on this broker.
pub fn run_metrics_upkeep(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let metrics = Arc::clone(&handles.metrics);
    let stopping = handles.stopping.clone();
    let shares = Arc::clone(&handles.shares);
    let telemetry = Arc::clone(&handles.telemetry);
    let clock = handles.clock.clone();
    let metadata = Arc::clone(&handles.metadata);
    let node_id = handles.node_id;

    tasks.spawn(async move {
        let mut interval = tokio::time::interval(UPKEEP_INTERVAL);
        while stopping.run_until_cancelled(interval.tick()).await.is_some() {
            metrics.run_upkeep();
            let image = metadata.image();
            metrics
                .keep_topics(|name| image.topics.get(name).is_some_and(|topic| topic.has_replica(node_id)));
            shares.remove_unused();
            telemetry.expire(clock.monotonic_ms());
        }
    });
}

/// Removes expired delegation tokens while this node is the active controller.
pub fn run_token_expiry(handles: &BrokerHandles, config: &BrokerConfig, tasks: &TaskTracker) {
    // The start has failed before if the configuration is invalid.
    let Ok(security) = config.security() else { return };
    let interval = Duration::from_millis(security.delegation_token_expiry_check_interval_ms.unsigned_abs());

    let metadata = Arc::clone(&handles.metadata);
    let clock = handles.clock.clone();
    let log_clock = handles.logs.clock().clone();
    let stopping = handles.stopping.clone();
    tasks.spawn(async move {
        while stopping.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
            if metadata.is_active()
                && metadata.image().security.tokens().next().is_some()
                && let Some(expiry_ms) = log_clock.expiry_ms()
            {
                // Tokens do not follow the clock of the lab.
                let now_ms = expiry_ms.min(clock.now_ms());
                // Another controller continues if this one is no longer active.
                let _ = metadata.ask(move |context| tokens::sweep(context, now_ms)).await;
            }
        }
    });
}
