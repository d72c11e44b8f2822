//! Records of share groups (KIP-932) in `__consumer_offsets`.

use uuid::Uuid;

use super::epoch_group::{RecordTypes, SharedJson, TopicPartitions};
use klamm_protocol::json::{self, Decoder};
use klamm_protocol::schema::schema;

/// `ShareGroupMetadata`, `ShareGroupMemberMetadata`, `ShareGroupTargetAssignmentMetadata`,
/// `ShareGroupTargetAssignmentMember` and `ShareGroupCurrentMemberAssignment`.
pub const TYPES: RecordTypes =
    RecordTypes { epoch: 11, member: 10, target_epoch: 12, target: 13, current: 14 };

/// `ShareGroupStatePartitionMetadata`: partitions whose state is kept by the share coordinator.
pub const STATE_PARTITIONS: i16 = 15;

schema! {
    pub struct ShareGroupMemberMetadataValue, versions 0..=0, flexible 0.. {
        rack_id: Option<String>,
        client_id: String,
        client_host: String,
        subscribed_topic_names: Vec<String>,
    }
    pub struct ShareGroupMetadataValue, versions 0..=0, flexible 0.. {
        epoch: i32,
        metadata_hash: i64,
    }
    pub struct ShareGroupCurrentMemberAssignmentValue, versions 0..=0, flexible 0.. {
        member_epoch: i32,
        previous_member_epoch: i32,
        state: i8,
        assigned_partitions: Vec<TopicPartitions>,
    }
    pub struct ShareGroupStatePartitionMetadataValue, versions 0..=0, flexible 0.. {
        initializing_topics: Vec<TopicPartitionsInfo>,
        initialized_topics: Vec<TopicPartitionsInfo>,
        deleting_topics: Vec<TopicInfo>,
    }
    pub struct TopicPartitionsInfo {
        topic_id: Uuid,
        topic_name: String,
        partitions: Vec<i32>,
    }
    pub struct TopicInfo {
        topic_id: Uuid,
        topic_name: String,
    }
}

/// The JSON decoders of the key and the value of a record type.
pub fn json_decoders(kind: i16) -> Option<(Decoder, Decoder)> {
    Some(match kind {
        STATE_PARTITIONS => (SharedJson::GROUP, json::value::<ShareGroupStatePartitionMetadataValue>),
        _ if kind == TYPES.epoch => (SharedJson::GROUP, json::value::<ShareGroupMetadataValue>),
        _ if kind == TYPES.member => (SharedJson::MEMBER, json::value::<ShareGroupMemberMetadataValue>),
        _ if kind == TYPES.target_epoch => (SharedJson::GROUP, SharedJson::TARGET_EPOCH),
        _ if kind == TYPES.target => (SharedJson::MEMBER, SharedJson::TARGET),
        _ if kind == TYPES.current => {
            (SharedJson::MEMBER, json::value::<ShareGroupCurrentMemberAssignmentValue>)
        }
        _ => return None,
    })
}
