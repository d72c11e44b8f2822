//! Finds the restored records that are already beyond their retention.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::repair::{Logs, PartitionKey};
use klamm_base::types::{NodeId, TimestampMs};
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_metadata::recover::ShortList;
use klamm_metadata::{ConfigResource, Image};

/// Option that postpones retention by a day after each start.
const POSTPONE_RETENTION: &str = "--override log.initial.task.delay.ms=86400000";

/// First segment of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Oldest {
    /// Its largest timestamp.
    pub timestamp_ms: TimestampMs,
    /// Size of the other segments; `None` if they are no newer than the configuration, whose limit they have met.
    pub later_bytes: Option<u64>,
}

impl Oldest {
    fn is_expired(self, config: &TopicConfig, now_ms: TimestampMs) -> bool {
        let sizes = self.later_bytes.zip(u64::try_from(config.retention_bytes).ok());
        let is_old =
            config.retention_ms >= 0 && now_ms.saturating_sub(self.timestamp_ms) > config.retention_ms;
        config.deletes() && (is_old || sizes.is_some_and(|(bytes, limit)| bytes >= limit))
    }
}

/// Warns of these partitions, if there are any. Returns what to append to the start command.
pub(crate) fn warn(output: &mut (dyn Write + Send), expired: &[String]) -> io::Result<String> {
    if expired.is_empty() {
        return Ok(String::new());
    }
    writeln!(
        output,
        "Warning: {} partition(s) have, or in tiered storage may have, records beyond their retention: {}. The node deletes them 30 s after \
         its start, or a day after it with {POSTPONE_RETENTION}. To keep them, raise retention.ms or retention.bytes with klamm configs \
         --alter in that time. Then restart without the option.",
        expired.len(),
        ShortList(expired)
    )?;
    Ok(format!(" {POSTPONE_RETENTION}"))
}

/// Names the partitions in which a node without a configuration file deletes records at `now_ms`. `remote` returns the first
/// segment of a log that comes from tiered storage.
pub(crate) fn expired(
    image: &Image,
    node: NodeId,
    logs: &Logs,
    remote: impl Fn(PartitionKey) -> Option<Oldest>,
    now_ms: TimestampMs,
) -> Vec<String> {
    let oldest_ms = |key| {
        let state = logs.get(&key)?.tier_state();
        // The age of records in tiered storage is unknown here.
        if state.local_start > state.offsets.log_start {
            return Some(TimestampMs::MIN);
        }
        let oldest = state.segments.iter().find(|one| one.bytes > 0 && one.end > state.local_start);
        oldest.map(|one| one.largest_timestamp)
    };
    let oldest = |key| {
        remote(key).or_else(|| oldest_ms(key).map(|timestamp_ms| Oldest { timestamp_ms, later_bytes: None }))
    };
    let none = BTreeMap::new();
    let stored = |resource: ConfigResource| image.config(&resource).map_or(&none, |values| &**values);
    let (broker, _) = BrokerConfig::default()
        .with_stored(stored(ConfigResource::cluster()), stored(ConfigResource::broker(node)));
    let mut names = Vec::new();
    for topic in image.topics.iter() {
        let config = TopicConfig::resolve(stored(ConfigResource::topic(&*topic.name)), &broker);
        for (number, _) in topic.partitions() {
            if oldest((topic.id, number)).is_some_and(|first| first.is_expired(&config, now_ms)) {
                names.push(format!("{}-{number}", topic.name));
            }
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_expires_by_age_or_by_size() {
        let is_expired = |retention_ms, retention_bytes| {
            let config = TopicConfig { retention_ms, retention_bytes, ..TopicConfig::default() };
            Oldest { timestamp_ms: 100, later_bytes: Some(50) }.is_expired(&config, 110)
        };
        assert!(is_expired(9, -1) && is_expired(-1, 50));
        assert!(!is_expired(10, 51) && !is_expired(-1, -1));
    }
}
