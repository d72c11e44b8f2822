//! WriteTxnMarkers (27): writes the markers that end transactions. Sent by other brokers, and by admin clients that
//! abort a hanging transaction.
//!
//! - Version 2 has the `transaction.version` with which a transaction was ended (KIP-1228).
//! - In `__consumer_offsets` the group coordinator writes the marker, which makes the transaction's offsets
//!   visible.

use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};

use crate::api::context::{Disconnect, RequestContext};
use crate::api::text;
use klamm_base::error::ErrorCode;
use klamm_base::types::TopicPartition;
use klamm_log::TransactionMarker;
use klamm_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: WriteTxnMarkersRequest,
    _version: i16,
) -> Result<WriteTxnMarkersResponse, Disconnect> {
    let markers = request.markers.into_iter().map(|marker| write(context, marker));
    Ok(WriteTxnMarkersResponse::default().with_markers(join_all(markers).await))
}

/// Writes one marker to all its partitions concurrently.
async fn write(context: &RequestContext, request: WritableTxnMarker) -> WritableTxnMarkerResult {
    // Administrators abort hanging transactions by this request, too.
    let may_alter = context.holds_on_cluster(Operation::Alter);
    let allowed = if may_alter { Ok(()) } else { context.check_cluster(Operation::ClusterAction) };

    let marker = TransactionMarker {
        producer_id: request.producer_id.0,
        producer_epoch: request.producer_epoch,
        coordinator_epoch: request.coordinator_epoch,
        is_commit: request.transaction_result,
        transaction_version: request.transaction_version.into(),
    };

    let topics = request.topics.into_iter().map(async |topic| {
        let name = text::shared(&topic.name);
        let partitions = topic.partition_indexes.into_iter().map(|index| {
            let partition = TopicPartition { topic: Arc::clone(&name), partition: index };
            let started = allowed.and_then(|()| context.broker.markers.begin(&partition, &marker));
            async move {
                let written = match started {
                    Ok(writing) => writing.await,
                    Err(code) => Err(code),
                };
                WritableTxnMarkerPartitionResult::default()
                    .with_partition_index(index)
                    .with_error_code(text::wire_error(written.err().map(coordinator_error)))
            }
        });
        WritableTxnMarkerTopicResult::default()
            .with_partitions(join_all(partitions).await)
            .with_name(topic.name)
    });

    WritableTxnMarkerResult::default()
        .with_producer_id(request.producer_id)
        .with_topics(join_all(topics).await)
}

/// Replaces codes of a group coordinator, which a transaction coordinator does not expect.
#[expect(clippy::wildcard_enum_match_arm, reason = "all other codes are unchanged")]
fn coordinator_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::NotCoordinator => ErrorCode::NotLeaderOrFollower,
        other => other,
    }
}
