//! Writes the markers that end a transaction to its partitions (`TransactionMarkerChannelManager`).

use futures_util::future::{BoxFuture, try_join_all};

use super::core::EndedTransaction;
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::TopicPartition;
use klamm_log::TransactionMarker;

/// Resolves when a marker is stored.
pub type WrittenMarker = BoxFuture<'static, Result<(), ErrorCode>>;

/// Destination of transaction markers.
pub trait MarkerSink: Send + Sync + 'static {
    /// Starts writing a marker to a partition. When this returns, the marker is queued before all later writes.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION` if the partition does not exist, and other errors of the partition or of the group
    /// coordinator that owns it.
    fn begin(
        &self,
        partition: &TopicPartition,
        marker: &TransactionMarker,
    ) -> Result<WrittenMarker, ErrorCode>;
}

/// Delay before a marker is sent again after an error.
const RETRY_MS: i64 = 100;

/// The coordinator that ended the transaction was replaced, by another broker or by a reloaded state. It stops writing
/// markers.
pub(super) struct CoordinatorReplaced;

/// Writes the markers of a transaction, with retries until all of them are stored or their partitions deleted. `begin`
/// starts one marker, and returns `None` if the coordinator was replaced.
pub(super) async fn write(
    ended: &EndedTransaction,
    coordinator_epoch: i32,
    clock: &Clock,
    begin: impl Fn(&TopicPartition, &TransactionMarker) -> Option<Result<WrittenMarker, ErrorCode>>,
) -> Result<(), CoordinatorReplaced> {
    let marker = TransactionMarker {
        producer_id: ended.producer.id,
        producer_epoch: ended.producer.epoch,
        coordinator_epoch,
        is_commit: ended.is_commit,
        transaction_version: ended.transaction_version,
    };

    // Partitions are independent: a slow one does not delay the others.
    let written =
        ended.partitions.iter().map(|partition| write_one(ended, partition, &marker, clock, &begin));
    try_join_all(written).await.map(|_| ())
}

/// Writes the marker of one partition, with retries.
async fn write_one(
    ended: &EndedTransaction,
    partition: &TopicPartition,
    marker: &TransactionMarker,
    clock: &Clock,
    begin: &impl Fn(&TopicPartition, &TransactionMarker) -> Option<Result<WrittenMarker, ErrorCode>>,
) -> Result<(), CoordinatorReplaced> {
    loop {
        let written = match begin(partition, marker) {
            Some(Ok(writing)) => writing.await,
            Some(Err(code)) => Err(code),
            None => return Err(CoordinatorReplaced),
        };

        let id = &ended.transactional_id;
        match written {
            // A deleted topic needs no marker.
            Ok(()) | Err(ErrorCode::UnknownTopicOrPartition) => return Ok(()),
            Err(code @ (ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced)) => {
                tracing::error!(transactional_id = %id, %partition, %code, "cannot end transaction");
                return Err(CoordinatorReplaced);
            }
            Err(code) => {
                tracing::info!(transactional_id = %id, %partition, %code, "retrying transaction marker");
            }
        }
        clock.sleep_for(RETRY_MS).await;
    }
}
