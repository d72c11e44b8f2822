//! ShareFetch (78). The crate lacks version 2, which has acquire modes (KIP-1206) and can renew acquisition
//! locks (KIP-1222).

use bytes::Bytes;
use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Fetches records for a share group's member, and acknowledges earlier ones.
    pub struct ShareFetchRequest, versions 1..=2, flexible 1.. {
        group_id: Option<String> = None,
        member_id: Option<String>,
        /// Epoch of the share session; 0 opens one, and -1 closes it.
        share_session_epoch: i32,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32 = i32::MAX,
        max_records: i32,
        /// Approximate number of records per acquired batch.
        batch_size: i32,
        /// 0 acquires whole batches, 1 at most `max_records`.
        share_acquire_mode: i8 [2.., ignorable],
        /// True if some acknowledgements renew the acquisition lock.
        is_renew_ack: bool [2..],
        /// Partitions to add to the session, and acknowledgements.
        topics: Vec<ShareFetchTopic>,
        forgotten_topics_data: Vec<ShareForgottenTopic>,
    }

    pub struct ShareFetchTopic {
        topic_id: Uuid,
        partitions: Vec<ShareFetchPartition>,
    }

    pub struct ShareFetchPartition {
        partition_index: i32,
        acknowledgement_batches: Vec<ShareAcknowledgementBatch>,
    }

    /// Acknowledgement of consecutive records.
    pub struct ShareAcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        /// One type for all records, or one for each: 0 gap, 1 accept, 2 release, 3 reject, 4 renew.
        acknowledge_types: Vec<i8>,
    }

    /// Topic with partitions to remove from the session.
    pub struct ShareForgottenTopic {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }

    pub struct ShareFetchResponse, versions 1..=2, flexible 1.. {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> = None,
        acquisition_lock_timeout_ms: i32,
        responses: Vec<ShareFetchableTopicResponse>,
        /// Endpoints of the new leaders of moved partitions.
        node_endpoints: Vec<ShareNodeEndpoint>,
    }

    pub struct ShareFetchableTopicResponse {
        topic_id: Uuid,
        partitions: Vec<ShareFetchPartitionData>,
    }

    pub struct ShareFetchPartitionData {
        partition_index: i32,
        error_code: i16,
        error_message: Option<String> = None,
        acknowledge_error_code: i16,
        acknowledge_error_message: Option<String> = None,
        /// Set if the leader has changed.
        current_leader: ShareLeaderIdAndEpoch,
        records: Bytes,
        /// Records that the member has acquired.
        acquired_records: Vec<ShareAcquiredRecords>,
    }

    pub struct ShareLeaderIdAndEpoch {
        leader_id: i32,
        leader_epoch: i32,
    }

    /// Range of acquired records.
    pub struct ShareAcquiredRecords {
        first_offset: i64,
        last_offset: i64,
        /// Number of deliveries.
        delivery_count: i16,
    }

    /// Endpoint of a broker.
    pub struct ShareNodeEndpoint {
        node_id: i32,
        host: String,
        port: i32,
        rack: Option<String> = None,
    }
}
