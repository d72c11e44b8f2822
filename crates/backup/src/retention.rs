//! Finds the restored records that are already older than their retention.

use std::collections::BTreeMap;

use crate::repair::Logs;
use klamm_base::types::{NodeId, TimestampMs};
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_metadata::{ConfigResource, Image};

/// Names the partitions in which a node without a configuration file deletes records by age at `now_ms`.
pub(crate) fn expired(image: &Image, node: NodeId, logs: &Logs, now_ms: TimestampMs) -> Vec<String> {
    let none = BTreeMap::new();
    let stored = |resource: ConfigResource| image.config(&resource).map_or(&none, |values| &**values);
    let (broker, _) = BrokerConfig::default()
        .with_stored(stored(ConfigResource::cluster()), stored(ConfigResource::broker(node)));
    let mut names = Vec::new();
    for topic in image.topics.iter() {
        let config = TopicConfig::resolve(stored(ConfigResource::topic(&*topic.name)), &broker);
        if !config.deletes() || config.retention_ms < 0 {
            continue;
        }
        for log in topic.partitions().filter_map(|(number, _)| logs.get(&(topic.id, number))) {
            let state = log.tier_state();
            let oldest = state.segments.iter().find(|one| one.bytes > 0 && one.end > state.local_start);
            if oldest.is_some_and(|one| now_ms.saturating_sub(one.largest_timestamp) > config.retention_ms) {
                names.push(log.name().to_owned());
            }
        }
    }
    names
}
