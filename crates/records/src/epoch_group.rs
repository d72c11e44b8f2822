//! Records that consumer, share and streams groups have in common.

use bytes::Bytes;
use uuid::Uuid;

use klamm_protocol::json::{self, Decoder};
use klamm_protocol::schema::schema;

schema! {
    pub struct GroupKey, versions 0..=0, flexible 9.. {
        group_id: String,
    }
    /// Key of a member or another item of a group.
    pub struct ItemKey, versions 0..=0, flexible 9.. {
        group_id: String,
        item: String,
    }
    pub struct TargetEpochValue, versions 0..=0, flexible 0.. {
        assignment_epoch: i32,
        assignment_timestamp: i64 [tag 0, ignorable],
    }
    pub struct TargetPartitionsValue, versions 0..=0, flexible 0.. {
        topic_partitions: Vec<TopicPartitions>,
    }
    pub struct TopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }
}

/// Numbers of the record types that all groups have.
#[derive(Clone, Copy, Debug)]
pub struct RecordTypes {
    /// Group epoch.
    pub epoch: i16,
    /// Metadata and subscription of a member.
    pub member: i16,
    /// Epoch of the target assignment.
    pub target_epoch: i16,
    /// Target assignment of a member.
    pub target: i16,
    /// Current assignment of a member.
    pub current: i16,
}

/// JSON decoders of the keys and values that all types of groups share.
pub(crate) struct SharedJson;

impl SharedJson {
    pub(crate) const GROUP: Decoder = json::key::<GroupKey>;
    pub(crate) const MEMBER: Decoder = |key, kind| Self::item(key, kind, "memberId");
    pub(crate) const EXPRESSION: Decoder = |key, kind| Self::item(key, kind, "regularExpression");
    pub(crate) const TARGET_EPOCH: Decoder = json::value::<TargetEpochValue>;
    pub(crate) const TARGET: Decoder = json::value::<TargetPartitionsValue>;

    fn item(key: Bytes, kind: i16, name: &str) -> Result<String, klamm_protocol::wire::DecodeError> {
        Ok(json::key::<ItemKey>(key, kind)?.replacen(",\"item\":", &format!(",\"{name}\":"), 1))
    }
}
