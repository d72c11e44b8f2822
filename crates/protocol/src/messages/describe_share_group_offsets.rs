//! DescribeShareGroupOffsets (90). The crate lacks version 1, which has the lag (KIP-1226).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Requests the offsets of share groups.
    pub struct DescribeShareGroupOffsetsRequest, versions 0..=1, flexible 0.. {
        groups: Vec<DescribeShareGroupOffsetsRequestGroup>,
    }

    pub struct DescribeShareGroupOffsetsRequestGroup {
        group_id: String,
        /// Null for all topics that the group has read.
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>>,
    }

    pub struct DescribeShareGroupOffsetsRequestTopic {
        topic_name: String,
        partitions: Vec<i32>,
    }

    pub struct DescribeShareGroupOffsetsResponse, versions 0..=1, flexible 0.. {
        throttle_time_ms: i32,
        groups: Vec<DescribeShareGroupOffsetsResponseGroup>,
    }

    pub struct DescribeShareGroupOffsetsResponseGroup {
        group_id: String,
        topics: Vec<DescribeShareGroupOffsetsResponseTopic>,
        error_code: i16,
        error_message: Option<String> = None,
    }

    pub struct DescribeShareGroupOffsetsResponseTopic {
        topic_name: String,
        topic_id: Uuid,
        partitions: Vec<DescribeShareGroupOffsetsResponsePartition>,
    }

    pub struct DescribeShareGroupOffsetsResponsePartition {
        partition_index: i32,
        /// Share-partition start offset, or -1 if it is unknown.
        start_offset: i64,
        /// Epoch of the leader that reported the offset.
        leader_epoch: i32,
        /// Number of records that are not processed yet, or -1 if it is unknown.
        lag: i64 [1.., ignorable] = -1,
        error_code: i16,
        error_message: Option<String> = None,
    }
}
