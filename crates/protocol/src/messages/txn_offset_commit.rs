//! TxnOffsetCommit (28). The crate lacks version 6, which has topic ids (KIP-1319).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Commits offsets of a group as part of a transaction.
    pub struct TxnOffsetCommitRequest, versions 0..=6, flexible 3.. {
        transactional_id: String,
        group_id: String,
        producer_id: i64,
        producer_epoch: i16,
        /// Generation of a classic group, member epoch of another group, or -1 for a client without a membership.
        generation_id_or_member_epoch: i32 [3..] = -1,
        /// Empty for a client without a membership.
        member_id: String [3..],
        /// Id of a static member.
        group_instance_id: Option<String> [3..] = None,
        topics: Vec<TxnOffsetCommitRequestTopic>,
    }

    pub struct TxnOffsetCommitRequestTopic {
        name: String [0..=5, ignorable],
        topic_id: Uuid [6.., ignorable],
        partitions: Vec<TxnOffsetCommitRequestPartition>,
    }

    pub struct TxnOffsetCommitRequestPartition {
        partition_index: i32,
        committed_offset: i64,
        /// Leader epoch of the last consumed record, or -1.
        committed_leader_epoch: i32 [2.., ignorable] = -1,
        /// Metadata of the client.
        committed_metadata: Option<String>,
    }

    pub struct TxnOffsetCommitResponse, versions 0..=6, flexible 3.. {
        throttle_time_ms: i32,
        topics: Vec<TxnOffsetCommitResponseTopic>,
    }

    pub struct TxnOffsetCommitResponseTopic {
        name: String [0..=5, ignorable],
        topic_id: Uuid [6.., ignorable],
        partitions: Vec<TxnOffsetCommitResponsePartition>,
    }

    pub struct TxnOffsetCommitResponsePartition {
        partition_index: i32,
        error_code: i16,
    }
}
