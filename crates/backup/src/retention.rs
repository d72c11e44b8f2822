//! Finds the restored records that are already older than their retention.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::repair::{Logs, PartitionKey};
use klamm_base::types::{NodeId, TimestampMs};
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_metadata::recover::ShortList;
use klamm_metadata::{ConfigResource, Image};

/// Option that postpones retention by a day after each start.
const POSTPONE_RETENTION: &str = "--override log.initial.task.delay.ms=86400000";

/// Warns of these partitions, if there are any. Returns what to append to the start command.
pub(crate) fn warn(output: &mut (dyn Write + Send), expired: &[String]) -> io::Result<String> {
    if expired.is_empty() {
        return Ok(String::new());
    }
    writeln!(
        output,
        "Warning: {} partition(s) have, or in tiered storage may have, records older than their retention: {}. The node deletes them 30 s after \
         its start, or a day after it with {POSTPONE_RETENTION}. To keep them, raise retention.ms with klamm configs \
         --alter in that time. Then restart without the option.",
        expired.len(),
        ShortList(expired)
    )?;
    Ok(format!(" {POSTPONE_RETENTION}"))
}

/// Names the partitions in which a node without a configuration file deletes records by age at `now_ms`.
pub(crate) fn expired(image: &Image, node: NodeId, logs: &Logs, now_ms: TimestampMs) -> Vec<String> {
    let oldest_ms = |key| {
        let state = logs.get(&key)?.tier_state();
        // The age of records in tiered storage is unknown here.
        if state.local_start > state.offsets.log_start {
            return Some(TimestampMs::MIN);
        }
        let oldest = state.segments.iter().find(|one| one.bytes > 0 && one.end > state.local_start);
        oldest.map(|one| one.largest_timestamp)
    };
    expired_by(image, node, oldest_ms, now_ms)
}

/// Like [`expired`], by the largest timestamp of each partition's first segment.
pub(crate) fn expired_by(
    image: &Image,
    node: NodeId,
    oldest_ms: impl Fn(PartitionKey) -> Option<TimestampMs>,
    now_ms: TimestampMs,
) -> Vec<String> {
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
        for (number, _) in topic.partitions() {
            if oldest_ms((topic.id, number)).is_some_and(|ms| now_ms.saturating_sub(ms) > config.retention_ms)
            {
                names.push(format!("{}-{number}", topic.name));
            }
        }
    }
    names
}
