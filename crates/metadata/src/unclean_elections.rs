//! Recent unclean elections, in an internal key of the cluster's configuration. Every release and Apache Kafka can
//! replay it, and snapshots keep it. A counter would not do: such an election often happens while the controller
//! starts, before its metrics are first scraped.
//!
//! An election is unclean if its leader has to recover. A partition with one replica has no choice of a leader, and is
//! left out.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use uuid::Uuid;

use crate::image::{ConfigResource, MetadataImage, ResourceType};
use klamm_base::types::TimestampMs;
use klamm_config::dynamic::UNCLEAN_ELECTIONS;
use klamm_records::metadata_record::{ConfigRecord, Record};

/// Time for which an election is reported.
pub const REPORTED_FOR_MS: i64 = 24 * 3_600_000;
/// Limit of stored elections, which keeps the value within the 32,767 bytes of a record's string.
const STORED_MAX: usize = 500;

/// The last unclean election of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncleanElection {
    pub topic: Arc<str>,
    topic_id: Uuid,
    partition: i32,
    /// Time on the controller's wall clock.
    pub at_ms: TimestampMs,
}

impl UncleanElection {
    fn encode(&self) -> String {
        format!("{}:{}:{}", self.topic_id.simple(), self.partition, self.at_ms)
    }

    /// Returns `None` if the topic was deleted. Ignores further fields, which a later release may add.
    fn decode(image: &MetadataImage, text: &str) -> Option<Self> {
        let mut fields = text.split(':');
        let topic = image.topics.by_id(fields.next()?.parse().ok()?)?;
        let partition = fields.next()?.parse().ok()?;
        let at_ms = fields.next()?.parse().ok()?;
        Some(Self { topic: Arc::clone(&topic.name), topic_id: topic.id, partition, at_ms })
    }
}

impl fmt::Display for UncleanElection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Returns the elections of the last day, the newest first.
pub fn recent(image: &MetadataImage, now_ms: TimestampMs) -> Vec<UncleanElection> {
    let stored = image.config(&ConfigResource::cluster()).and_then(|values| values.get(UNCLEAN_ELECTIONS));
    let Some(stored) = stored else { return Vec::new() };

    // The controller's clock may be ahead of this one.
    let mut elections: Vec<_> =
        stored.split(',').filter_map(|text| UncleanElection::decode(image, text)).collect();
    elections.retain(|election| election.at_ms.abs_diff(now_ms) < REPORTED_FOR_MS.unsigned_abs());
    elections
}

/// Returns the record that stores the unclean elections of a decision, if it has any. `image` is the one before it.
pub(crate) fn record(image: &MetadataImage, decision: &[Record], now_ms: TimestampMs) -> Option<Record> {
    let mut elections = held_in(image, decision, now_ms);
    if elections.is_empty() {
        return None;
    }
    elections.extend(recent(image, now_ms));

    // Keeps the newest election of each partition.
    let mut listed = BTreeSet::new();
    elections.retain(|election| listed.insert((election.topic_id, election.partition)));
    let entries: Vec<String> = elections.iter().take(STORED_MAX).map(UncleanElection::encode).collect();

    let record = ConfigRecord {
        resource_type: ResourceType::Broker.id(),
        resource_name: String::new(),
        name: UNCLEAN_ELECTIONS.to_owned(),
        value: Some(entries.join(",")),
        ..ConfigRecord::default()
    };
    Some(record.into())
}

/// Returns the unclean elections that the records of a decision hold.
fn held_in(image: &MetadataImage, decision: &[Record], at_ms: TimestampMs) -> Vec<UncleanElection> {
    let mut elections = Vec::new();
    // A partition can be marked as recovering by one record, and get its leader by a later one.
    let mut marked = BTreeSet::new();
    for record in decision {
        let Record::PartitionChange(change) = record else { continue };
        let Some(topic) = image.topics.by_id(change.topic_id) else { continue };
        let Some(before) = topic.partition(change.partition_id) else { continue };

        let key = (topic.id, change.partition_id);
        let is_recovering = match change.leader_recovery_state {
            0 => false,
            1 => {
                marked.insert(key);
                true
            }
            _ => before.recovering || marked.contains(&key),
        };
        if is_recovering && change.leader >= 0 && before.replicas.len() > 1 {
            elections.push(UncleanElection {
                topic: Arc::clone(&topic.name),
                topic_id: topic.id,
                partition: change.partition_id,
                at_ms,
            });
        }
    }
    elections
}

/// Warns of the elections that a published image adds. The first image of a process adds all recent ones.
pub(crate) fn log_new(old: &MetadataImage, new: &MetadataImage, now_ms: TimestampMs) {
    let earlier = recent(old, now_ms);
    let mut elections = recent(new, now_ms);
    elections.retain(|election| !earlier.contains(election));

    for decision in elections.chunk_by(|election, next| election.at_ms == next.at_ms) {
        let partitions = decision.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let seconds_ago = (now_ms - decision[0].at_ms).max(0) / 1_000;
        tracing::warn!(partitions, seconds_ago, "unclean leader election, acknowledged records may be lost");
    }
}
