//! WriteTxnMarkers (27). The crate lacks version 2, which has the transaction version (KIP-1228).

use crate::schema::schema;

schema! {
    /// Writes the markers that end transactions.
    pub struct WriteTxnMarkersRequest, versions 1..=2, flexible 1.. {
        markers: Vec<WritableTxnMarker>,
    }

    pub struct WritableTxnMarker {
        producer_id: i64,
        producer_epoch: i16,
        transaction_result: bool,
        /// Partitions of the transaction.
        topics: Vec<WritableTxnMarkerTopic>,
        /// Leader epoch of the coordinator's partition.
        coordinator_epoch: i32,
        /// Level of `transaction.version` with which the transaction was ended.
        transaction_version: i8 [2.., ignorable],
    }

    pub struct WritableTxnMarkerTopic {
        name: String,
        partition_indexes: Vec<i32>,
    }

    pub struct WriteTxnMarkersResponse, versions 1..=2, flexible 1.. {
        markers: Vec<WritableTxnMarkerResult>,
    }

    pub struct WritableTxnMarkerResult {
        producer_id: i64,
        topics: Vec<WritableTxnMarkerTopicResult>,
    }

    pub struct WritableTxnMarkerTopicResult {
        name: String,
        partitions: Vec<WritableTxnMarkerPartitionResult>,
    }

    pub struct WritableTxnMarkerPartitionResult {
        partition_index: i32,
        error_code: i16,
    }
}
