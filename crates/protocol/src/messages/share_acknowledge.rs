//! ShareAcknowledge (79). The crate lacks version 2, which can renew acquisition locks (KIP-1222).

use uuid::Uuid;

use super::share_fetch::{ShareAcknowledgementBatch, ShareLeaderIdAndEpoch, ShareNodeEndpoint};
use crate::schema::schema;

schema! {
    /// Acknowledges the acquired records of a share group's member.
    pub struct ShareAcknowledgeRequest, versions 1..=2, flexible 1.. {
        group_id: Option<String> = None,
        member_id: Option<String>,
        /// Epoch of the share session; -1 closes it.
        share_session_epoch: i32,
        /// True if some acknowledgements renew the acquisition lock.
        is_renew_ack: bool [2..],
        topics: Vec<ShareAcknowledgeTopic>,
    }

    pub struct ShareAcknowledgeTopic {
        topic_id: Uuid,
        partitions: Vec<ShareAcknowledgePartition>,
    }

    pub struct ShareAcknowledgePartition {
        partition_index: i32,
        acknowledgement_batches: Vec<ShareAcknowledgementBatch>,
    }

    pub struct ShareAcknowledgeResponse, versions 1..=2, flexible 1.. {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> = None,
        acquisition_lock_timeout_ms: i32 [2.., ignorable],
        responses: Vec<ShareAcknowledgeTopicResponse>,
        /// Endpoints of the new leaders of moved partitions.
        node_endpoints: Vec<ShareNodeEndpoint>,
    }

    pub struct ShareAcknowledgeTopicResponse {
        topic_id: Uuid,
        partitions: Vec<ShareAcknowledgePartitionData>,
    }

    pub struct ShareAcknowledgePartitionData {
        partition_index: i32,
        error_code: i16,
        error_message: Option<String> = None,
        /// Set if the leader has changed.
        current_leader: ShareLeaderIdAndEpoch,
    }
}
