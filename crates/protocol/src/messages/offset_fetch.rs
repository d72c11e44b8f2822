//! OffsetFetch (9). The crate lacks version 10, which has topic ids (KIP-848).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Requests the committed offsets of groups.
    pub struct OffsetFetchRequest, versions 1..=10, flexible 6.. {
        group_id: String [1..=7],
        /// Null for all topics.
        topics: Option<Vec<OffsetFetchRequestTopic>> [1..=7, nullable 2..=7],
        groups: Vec<OffsetFetchRequestGroup> [8..],
        /// True to refuse offsets that an open transaction may change (KIP-447).
        require_stable: bool [7..],
    }

    /// Topic of the request up to version 7.
    pub struct OffsetFetchRequestTopic {
        name: String,
        partition_indexes: Vec<i32>,
    }

    /// Group of the request since version 8.
    pub struct OffsetFetchRequestGroup {
        group_id: String,
        /// Member of the consumer protocol of KIP-848.
        member_id: Option<String> [9.., ignorable] = None,
        member_epoch: i32 [9.., ignorable] = -1,
        /// Null for all topics.
        topics: Option<Vec<OffsetFetchRequestTopics>>,
    }

    /// Topic of the request since version 8.
    pub struct OffsetFetchRequestTopics {
        name: String [8..=9, ignorable],
        topic_id: Uuid [10.., ignorable],
        partition_indexes: Vec<i32>,
    }

    pub struct OffsetFetchResponse, versions 1..=10, flexible 6.. {
        throttle_time_ms: i32 [3.., ignorable],
        topics: Vec<OffsetFetchResponseTopic> [1..=7],
        error_code: i16 [2..=7, ignorable],
        groups: Vec<OffsetFetchResponseGroup> [8..],
    }

    /// Topic of the response up to version 7.
    pub struct OffsetFetchResponseTopic {
        name: String,
        partitions: Vec<OffsetFetchResponsePartition>,
    }

    /// Partition of the response up to version 7.
    pub struct OffsetFetchResponsePartition {
        partition_index: i32,
        committed_offset: i64,
        /// Leader epoch that was committed with the offset, or -1.
        committed_leader_epoch: i32 [5.., ignorable] = -1,
        /// Metadata of the client.
        metadata: Option<String>,
        error_code: i16,
    }

    /// Group of the response since version 8.
    pub struct OffsetFetchResponseGroup {
        group_id: String,
        topics: Vec<OffsetFetchResponseTopics>,
        error_code: i16,
    }

    /// Topic of the response since version 8.
    pub struct OffsetFetchResponseTopics {
        name: String [8..=9, ignorable],
        topic_id: Uuid [10.., ignorable],
        partitions: Vec<OffsetFetchResponsePartitions>,
    }

    /// Partition of the response since version 8.
    pub struct OffsetFetchResponsePartitions {
        partition_index: i32,
        committed_offset: i64,
        /// Leader epoch that was committed with the offset, or -1.
        committed_leader_epoch: i32 = -1,
        /// Metadata of the client.
        metadata: Option<String>,
        error_code: i16,
    }
}
