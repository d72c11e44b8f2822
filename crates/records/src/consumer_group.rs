//! Records of consumer groups (KIP-848) in `__consumer_offsets`.

use bytes::Bytes;
use uuid::Uuid;

use super::epoch_group::{RecordTypes, SharedJson};
use klamm_protocol::json::{self, Decoder};
use klamm_protocol::schema::schema;

/// `ConsumerGroupMetadata`, `ConsumerGroupMemberMetadata`, `ConsumerGroupTargetAssignmentMetadata`,
/// `ConsumerGroupTargetAssignmentMember` and `ConsumerGroupCurrentMemberAssignment`.
pub const TYPES: RecordTypes = RecordTypes { epoch: 3, member: 5, target_epoch: 6, target: 7, current: 8 };

/// `ConsumerGroupPartitionMetadata`, written by brokers before 4.1.
pub const PARTITION_METADATA: i16 = 4;
/// `ConsumerGroupRegularExpression`: topics that match an expression.
pub const EXPRESSION: i16 = 16;

schema! {
    pub struct ConsumerGroupMetadataValue, versions 0..=0, flexible 0.. {
        epoch: i32,
        metadata_hash: i64 [tag 0],
    }
    pub struct ConsumerGroupMemberMetadataValue, versions 0..=0, flexible 0.. {
        instance_id: Option<String>,
        rack_id: Option<String>,
        client_id: String,
        client_host: String,
        subscribed_topic_names: Vec<String>,
        subscribed_topic_regex: Option<String>,
        rebalance_timeout_ms: i32 = -1,
        server_assignor: Option<String>,
        classic_member_metadata: Option<ClassicMemberMetadata> [tag 0],
    }
    pub struct ClassicMemberMetadata {
        session_timeout_ms: i32,
        supported_protocols: Vec<ClassicProtocol>,
    }
    pub struct ClassicProtocol {
        name: String,
        metadata: Bytes,
    }
    pub struct ConsumerGroupCurrentMemberAssignmentValue, versions 0..=0, flexible 0.. {
        member_epoch: i32,
        previous_member_epoch: i32,
        state: i8,
        assigned_partitions: Vec<CurrentTopic>,
        partitions_pending_revocation: Vec<CurrentTopic>,
    }
    pub struct CurrentTopic {
        topic_id: Uuid,
        partitions: Vec<i32>,
        assignment_epochs: Option<Vec<i32>> [tag 0],
    }
    pub struct ConsumerGroupRegularExpressionValue, versions 0..=0, flexible 0.. {
        topics: Vec<String>,
        version: i64,
        timestamp: i64,
    }
}

/// The JSON decoders of the key and the value of a record type.
pub fn json_decoders(kind: i16) -> Option<(Decoder, Decoder)> {
    Some(match kind {
        EXPRESSION => (SharedJson::EXPRESSION, json::value::<ConsumerGroupRegularExpressionValue>),
        _ if kind == TYPES.epoch => (SharedJson::GROUP, json::value::<ConsumerGroupMetadataValue>),
        _ if kind == TYPES.member => (SharedJson::MEMBER, json::value::<ConsumerGroupMemberMetadataValue>),
        _ if kind == TYPES.target_epoch => (SharedJson::GROUP, SharedJson::TARGET_EPOCH),
        _ if kind == TYPES.target => (SharedJson::MEMBER, SharedJson::TARGET),
        _ if kind == TYPES.current => {
            (SharedJson::MEMBER, json::value::<ConsumerGroupCurrentMemberAssignmentValue>)
        }
        _ => return None,
    })
}
