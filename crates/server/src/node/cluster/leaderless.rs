//! Logs the partitions that stay without a leader, the brokers that they wait for, and what ends the wait.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::explain::unclean_election;
use klamm_base::types::NodeId;
use klamm_config::listener::host_port;
use klamm_metadata::image::NO_LEADER;
use klamm_metadata::recover::ShortList;
use klamm_metadata::{MetadataHandle, MetadataImage};

const REPEAT_MS: i64 = 300_000;

/// Logs a partition if two checks in a row find it, a broker session apart, so that restarts stay quiet. Never returns.
pub(crate) async fn run(metadata: Arc<MetadataHandle>, clock: Clock) {
    let interval_ms = i64::from(metadata.broker_config().broker_session_timeout_ms).max(1_000);
    let mut previous = BTreeSet::new();
    let mut logged = Vec::new();
    let mut repeat_at_ms = MonotonicMs::new(0);

    loop {
        clock.sleep_for(interval_ms).await;
        let image = metadata.image();
        let now_ms = clock.monotonic_ms();
        let LeaderlessPartitions { partitions, brokers } = LeaderlessPartitions::find(&image);

        let lasting: Vec<String> = partitions.intersection(&previous).cloned().collect();
        if !lasting.is_empty() && (lasting != logged || now_ms >= repeat_at_ms) {
            let advice = format!(
                "Start these brokers with their original data. {}",
                unclean_election(&any_address(&image))
            );
            tracing::error!(partitions = %ShortList(&lasting), ?brokers, advice, "partitions have no leader");
            logged = lasting;
            repeat_at_ms = now_ms + REPEAT_MS;
        }

        previous = partitions;
        if previous.is_empty() {
            metadata.wait_for(image.offset + 1).await;
        }
    }
}

#[derive(Default)]
struct LeaderlessPartitions {
    partitions: BTreeSet<String>,
    /// Their replicas that are down or have lost their logs.
    brokers: BTreeSet<NodeId>,
}

impl LeaderlessPartitions {
    fn find(image: &MetadataImage) -> Self {
        let mut found = Self::default();
        for topic in image.topics.iter() {
            for (index, partition) in topic.partitions() {
                if partition.serving_leader() != NO_LEADER {
                    continue;
                }

                found.partitions.insert(format!("{}-{index}", topic.name));
                for &id in partition.replicas.iter() {
                    if image.active_broker(id).is_none() || !image.may_have_log(partition, id) {
                        found.brokers.insert(id);
                    }
                }
            }
        }
        found
    }
}

/// Address of a running broker, for a command in the advice.
fn any_address(image: &MetadataImage) -> String {
    let endpoint = image
        .brokers
        .values()
        .filter(|broker| broker.is_active())
        .find_map(|broker| broker.endpoints.first());
    match endpoint {
        Some(endpoint) if !endpoint.host.is_empty() => host_port(&endpoint.host, endpoint.port),
        _ => "HOST:PORT".to_owned(),
    }
}
