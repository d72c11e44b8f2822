//! Types shared by all modules: ids, offsets and names of Kafka's topics.

pub mod address;
pub mod datetime;

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use uuid::Uuid;

/// Position of a record in a partition's log, starting at 0.
pub type Offset = i64;
/// Number of a partition's leadership. Every new leader increments it.
pub type LeaderEpoch = i32;
/// Id of an idempotent or transactional producer.
pub type ProducerId = i64;
/// Version of a producer id. A higher one fences the lower ones.
pub type ProducerEpoch = i16;
/// Id of a broker or a controller (`node.id`).
pub type NodeId = i32;
/// Milliseconds since the Unix epoch.
pub type TimestampMs = i64;

/// Topic of committed offsets and group metadata.
pub const CONSUMER_OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Topic of the transactions' state.
pub const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";
/// Topic of the share groups' state.
pub const SHARE_GROUP_STATE_TOPIC: &str = "__share_group_state";
/// Topic of the cluster's metadata, which has partition 0 only.
pub const CLUSTER_METADATA_TOPIC: &str = "__cluster_metadata";
/// Name of the directory with the CA and the node secret. In a container it is inside the data directory, which is
/// the volume.
pub const SECRETS_DIRECTORY: &str = "klamm-tls";
/// Topic id that Kafka reserves for the metadata log (`Uuid.METADATA_TOPIC_ID`).
pub const CLUSTER_METADATA_TOPIC_ID: Uuid = Uuid::from_u128(1);

/// True for topics that clients see as internal (`Topic.isInternal`).
pub fn is_internal_topic(name: &str) -> bool {
    matches!(name, CONSUMER_OFFSETS_TOPIC | TRANSACTION_STATE_TOPIC | SHARE_GROUP_STATE_TOPIC)
}

/// Returns the reason why a topic name is invalid (`Topic.validate`); `None` if it is valid.
#[must_use]
pub fn invalid_topic_name(name: &str) -> Option<String> {
    const LENGTH_MAX: usize = 249;
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if name.is_empty() {
        Some("topic name is empty".to_owned())
    } else if name == "." || name == ".." {
        Some("topic name cannot be '.' or '..'".to_owned())
    } else if name.len() > LENGTH_MAX {
        Some(format!("topic name has {} characters, expected at most {LENGTH_MAX}", name.len()))
    } else if !name.chars().all(legal) {
        Some(format!("topic name '{name}' may only contain letters, digits, '.', '_' and '-'"))
    } else {
        None
    }
}

/// Partition, identified by its topic's name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    pub topic: Arc<str>,
    pub partition: i32,
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Partition, identified by its topic's id. A topic that is deleted and created again has a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicIdPartition {
    pub topic_id: Uuid,
    pub partition: i32,
}

/// Id under which the store keeps a partition's log. It is never reused, so that leftovers of a deleted topic
/// cannot be mistaken for records of a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PartitionId(pub u32);

/// Returns the partition of a coordinator's topic that is responsible for a group or transactional id. It is
/// Java's `String.hashCode` (over UTF-16), made positive as `Utils.abs` does, modulo the number of
/// partitions.
pub fn coordinator_partition(id: &str, partitions: i32) -> i32 {
    let hash =
        id.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions
}

/// Formats a UUID as Kafka does: 22 characters of URL-safe base64.
pub fn kafka_id(id: Uuid) -> String {
    URL_SAFE_NO_PAD.encode(id.as_bytes())
}

/// Parses a UUID in Kafka's format; `None` if it is invalid.
pub fn parse_kafka_id(text: &str) -> Option<Uuid> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
    Uuid::from_slice(&bytes).ok()
}

/// Creates a random UUID that Kafka accepts. It is never a reserved one, and its text never starts with a
/// dash, which command-line tools would take for an option (`Uuid.randomUuid`).
pub fn random_kafka_id(random: &mut impl rand::RngExt) -> Uuid {
    loop {
        let id = uuid::Builder::from_random_bytes(random.random()).into_uuid();
        if id.as_u128() > 100 && !kafka_id(id).starts_with('-') {
            return id;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_kafkas_format() {
        assert_eq!(kafka_id(CLUSTER_METADATA_TOPIC_ID), "AAAAAAAAAAAAAAAAAAAAAQ");
        let id = random_kafka_id(&mut rand::rng());
        assert_eq!(parse_kafka_id(&kafka_id(id)), Some(id));
        assert_eq!(parse_kafka_id("no id"), None);
    }
}
