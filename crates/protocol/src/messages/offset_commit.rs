//! OffsetCommit (8). The crate lacks version 10, which has topic ids (KIP-848).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Commits offsets of a group.
    pub struct OffsetCommitRequest, versions 2..=10, flexible 8.. {
        group_id: String,
        /// Generation of a classic group, member epoch of another group, or -1 for a group without members.
        generation_id_or_member_epoch: i32 = -1,
        /// Empty for a group without members.
        member_id: String,
        /// Id of a static member (KIP-345).
        group_instance_id: Option<String> [7..] = None,
        /// Retention time of the offsets, or -1 for the broker's.
        retention_time_ms: i64 [2..=4, ignorable] = -1,
        topics: Vec<OffsetCommitRequestTopic>,
    }

    pub struct OffsetCommitRequestTopic {
        name: String [2..=9, ignorable],
        topic_id: Uuid [10.., ignorable],
        partitions: Vec<OffsetCommitRequestPartition>,
    }

    pub struct OffsetCommitRequestPartition {
        partition_index: i32,
        committed_offset: i64,
        /// Leader epoch of the last consumed record, or -1.
        committed_leader_epoch: i32 [6.., ignorable] = -1,
        /// Metadata of the client.
        committed_metadata: Option<String>,
    }

    pub struct OffsetCommitResponse, versions 2..=10, flexible 8.. {
        throttle_time_ms: i32 [3.., ignorable],
        topics: Vec<OffsetCommitResponseTopic>,
    }

    pub struct OffsetCommitResponseTopic {
        name: String [2..=9, ignorable],
        topic_id: Uuid [10.., ignorable],
        partitions: Vec<OffsetCommitResponsePartition>,
    }

    pub struct OffsetCommitResponsePartition {
        partition_index: i32,
        error_code: i16,
    }
}
