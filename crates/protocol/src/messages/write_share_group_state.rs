//! WriteShareGroupState (85). The crate lacks version 1, which has the delivery complete count (KIP-1226).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Updates the state of share partitions.
    pub struct WriteShareGroupStateRequest, versions 0..=1, flexible 0.. {
        group_id: String,
        topics: Vec<WriteStateData>,
    }

    pub struct WriteStateData {
        topic_id: Uuid,
        partitions: Vec<WriteStatePartition>,
    }

    pub struct WriteStatePartition {
        partition: i32,
        state_epoch: i32,
        leader_epoch: i32,
        /// Share-partition start offset, or -1 if it is unchanged.
        start_offset: i64,
        /// Number of processed records above the start offset.
        delivery_complete_count: i32 [1.., ignorable] = -1,
        /// Changed batches.
        state_batches: Vec<WriteStateBatch>,
    }

    /// Consecutive records with the same state.
    pub struct WriteStateBatch {
        first_offset: i64,
        last_offset: i64,
        /// 0 available, 2 acknowledged, 4 archived.
        delivery_state: i8,
        /// Number of deliveries.
        delivery_count: i16,
    }

    pub struct WriteShareGroupStateResponse, versions 0..=1, flexible 0.. {
        results: Vec<WriteStateResult>,
    }

    pub struct WriteStateResult {
        topic_id: Uuid,
        partitions: Vec<WriteStatePartitionResult>,
    }

    pub struct WriteStatePartitionResult {
        partition: i32,
        error_code: i16,
        error_message: Option<String> = None,
    }
}
