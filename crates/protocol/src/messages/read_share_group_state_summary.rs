//! ReadShareGroupStateSummary (87). The crate lacks version 1, which has the delivery complete count
//! (KIP-1226).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Requests a summary of the state of share partitions.
    pub struct ReadShareGroupStateSummaryRequest, versions 0..=1, flexible 0.. {
        group_id: String,
        topics: Vec<ReadStateSummaryData>,
    }

    pub struct ReadStateSummaryData {
        topic_id: Uuid,
        partitions: Vec<ReadStateSummaryPartition>,
    }

    pub struct ReadStateSummaryPartition {
        partition: i32,
        leader_epoch: i32,
    }

    pub struct ReadShareGroupStateSummaryResponse, versions 0..=1, flexible 0.. {
        results: Vec<ReadStateSummaryResult>,
    }

    pub struct ReadStateSummaryResult {
        topic_id: Uuid,
        partitions: Vec<ReadStateSummaryPartitionResult>,
    }

    pub struct ReadStateSummaryPartitionResult {
        partition: i32,
        error_code: i16,
        error_message: Option<String> = None,
        state_epoch: i32,
        /// Epoch of the last leader that read or wrote the state.
        leader_epoch: i32,
        /// Share-partition start offset.
        start_offset: i64,
        /// Number of processed records above the start offset.
        delivery_complete_count: i32 [1.., ignorable] = -1,
    }
}
