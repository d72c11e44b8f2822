//! Logs the partitions that stay without a leader, the brokers that they wait for, and what ends the wait.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_base::clock::{Clock, MonotonicClock as _, MonotonicMs};
use klamm_base::error::explain::unclean_election;
use klamm_config::listener::host_port;
use klamm_metadata::image::NO_LEADER;
use klamm_metadata::recover::ShortList;
use klamm_metadata::{Image, Metadata};

const REPEAT_MS: i64 = 300_000;

/// Logs a partition if two checks in a row find it, a broker session apart, so that restarts stay quiet. Never returns.
pub(crate) async fn run(metadata: Arc<Metadata>, clock: Clock) {
    let interval_ms = i64::from(metadata.broker_config().broker_session_timeout_ms).max(1_000);
    let (mut before, mut logged) = (BTreeSet::new(), (Vec::new(), MonotonicMs::new(0)));
    loop {
        clock.sleep_for(interval_ms).await;
        let (image, now_ms) = (metadata.image(), clock.monotonic_ms());
        let (mut found, mut brokers) = (BTreeSet::new(), BTreeSet::new());
        for topic in image.topics.iter() {
            for (number, partition) in
                topic.partitions().filter(|(_, partition)| partition.serving_leader() == NO_LEADER)
            {
                found.insert(format!("{}-{number}", topic.name));
                brokers.extend(
                    partition.replicas.iter().copied().filter(|id| {
                        image.active_broker(*id).is_none() || !image.may_have_log(partition, *id)
                    }),
                );
            }
        }
        let lasting: Vec<String> = found.intersection(&before).cloned().collect();
        if !lasting.is_empty() && (lasting != logged.0 || now_ms >= logged.1) {
            let advice = format!(
                "Start these brokers with their original data. {}",
                unclean_election(&any_address(&image))
            );
            klamm_base::error!(partitions = %ShortList(&lasting), ?brokers, advice, "partitions have no leader");
            logged = (lasting, now_ms + REPEAT_MS);
        }
        before = found;
        if before.is_empty() {
            metadata.wait_for(image.offset + 1).await;
        }
    }
}

fn any_address(image: &Image) -> String {
    let endpoint = image
        .brokers
        .values()
        .filter(|broker| broker.is_active())
        .find_map(|broker| broker.endpoints.first());
    let reachable = endpoint.filter(|endpoint| !endpoint.host.is_empty());
    reachable.map_or_else(|| "HOST:PORT".to_owned(), |endpoint| host_port(&endpoint.host, endpoint.port))
}
