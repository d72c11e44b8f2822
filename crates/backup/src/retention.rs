//! Holds the restored records that are already beyond their retention.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::founding::set_for_cluster;
use crate::repair::{Logs, PartitionKey, Repairs};
use klamm_base::types::{NodeId, Offset, TimestampMs};
use klamm_config::dynamic::{RELEASE_RETENTION, RETENTION_HOLD};
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_metadata::recover::{ShortList, broker_config};
use klamm_metadata::{ConfigResource, Image};
use klamm_storage::Key;

/// A longer list does not fit into a metadata record, and becomes `*`.
const LIST_BYTES_MAX: usize = 32_000;

/// First segment of a partition.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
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

/// Of the logs that begin in tiered storage, by their names.
pub(crate) type FirstSegments = BTreeMap<String, Oldest>;

/// Returns the logs in which a group has yet to read cleaned records. The cleaner has set the expiry of their tombstones,
/// and that time has kept running in the backup.
fn with_unread_tombstones(image: &Image, logs: &Logs, repairs: &Repairs) -> Result<BTreeSet<PartitionKey>> {
    let mut found = BTreeSet::new();
    for ((_, topic, number), offset) in &repairs.committed {
        let Some(log) = image.topics.get(topic).and_then(|topic| logs.get(&(topic.id, *number))) else {
            continue;
        };
        let stored = log.shared.store.get(&Key::CleanerCheckpoint { partition: log.id() })?;
        if stored.and_then(|value| Some(Offset::from_be_bytes(*value.first_chunk()?))) > Some(*offset) {
            found.insert((log.topic_id(), *number));
        }
    }
    Ok(found)
}

/// Reports the hold of these partitions, if there are any.
pub(crate) fn warn(output: &mut (dyn Write + Send), expired: &[String]) -> io::Result<()> {
    if expired.is_empty() {
        return Ok(());
    }
    writeln!(
        output,
        "Warning: {} partition(s) have or may have records beyond their retention: {}. Retention is on \
         hold for their topics, which therefore grow. After the start, raise retention.ms or retention.bytes where you \
         need the old records, and let the consumers of compacted topics catch up. Then release the hold with `{RELEASE_RETENTION}`.",
        expired.len(),
        ShortList(expired)
    )
}

/// Holds the topics in which a node with this configuration would delete records at `now_ms`, and names the partitions.
pub(crate) fn hold_expired(
    image: &mut Image,
    (node, config): (NodeId, &BrokerConfig),
    (logs, repairs): (&Logs, &Repairs),
    remote: &FirstSegments,
    now_ms: TimestampMs,
) -> Result<Vec<String>> {
    let local = |key| {
        let state = logs.get(&key)?.tier_state();
        // The age of records in tiered storage is unknown here.
        if state.local_start > state.offsets.log_start {
            return Some(Oldest { timestamp_ms: TimestampMs::MIN, later_bytes: None });
        }
        let mut segments = state.segments.iter().filter(|one| one.bytes > 0 && one.end > state.local_start);
        let timestamp_ms = segments.next()?.largest_timestamp;
        Some(Oldest { timestamp_ms, later_bytes: Some(segments.map(|one| one.bytes).sum()) })
    };
    let unread = with_unread_tombstones(image, logs, repairs)?;
    let none = BTreeMap::new();
    let stored = |resource: ConfigResource| image.config(&resource).map_or(&none, |values| &**values);
    let broker = broker_config(image, config, node);
    let (mut names, mut held) = (Vec::new(), BTreeSet::from_iter(broker.held_topics()));
    for topic in image.topics.iter() {
        let config = TopicConfig::resolve(stored(ConfigResource::topic(&*topic.name)), &broker);
        for (number, _) in topic.partitions() {
            let name = format!("{}-{number}", topic.name);
            let first = remote.get(&name).copied().or_else(|| local((topic.id, number)));
            let drops_tombstones = config.compacts() && unread.contains(&(topic.id, number));
            if first.is_some_and(|first| drops_tombstones || first.is_expired(&config, now_ms)) {
                names.push(name);
                held.insert(&topic.name);
            }
        }
    }
    let list = klamm_command::join(held, ",");
    if !names.is_empty() {
        set_for_cluster(image, RETENTION_HOLD, Some(if list.len() > LIST_BYTES_MAX { "*" } else { &list }))?;
    }
    Ok(names)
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
