//! Operations of a partition for [transactions](crate::transactions): their [verification](crate::verification), their
//! markers, and the search for aborted ones.

use std::sync::Arc;

use bytes::Bytes;

use super::Partition;
use super::pending::PendingAppend;
use crate::producers::SequenceCheck;
use crate::transactions::{AbortedTransaction, TransactionMarker};
use crate::types::{Acks, AppendError, AppendOrigin};
use crate::validate::ValidBatch;
use crate::verification::{GuardNumber, TransactionalBatch};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, ProducerId};
use klamm_protocol::batch::{BatchView, LOG_APPEND_TIME, batch_length};
use klamm_storage::{KeyPrefix, StoreKey, WriteBatch};

/// Pending verification of a transaction. Drop it after the append.
pub struct TransactionVerification {
    partition: Arc<Partition>,
    producer_id: ProducerId,
    guard: Option<GuardNumber>,
}

impl TransactionVerification {
    /// True if the coordinator must be asked. Otherwise it is enough to wait for earlier batches.
    pub fn asks_coordinator(&self) -> bool {
        self.guard.is_some()
    }

    pub fn guard(&self) -> Option<GuardNumber> {
        self.guard
    }
}

impl Drop for TransactionVerification {
    fn drop(&mut self) {
        self.partition.inner.lock().producers.verifications.leave(self.producer_id);
    }
}

impl Partition {
    /// Appends the marker that ends a producer's transaction, together with `extra` in the same atomic write.
    ///
    /// # Errors
    /// `INVALID_PRODUCER_EPOCH` for a late marker, `TRANSACTION_COORDINATOR_FENCED` for one of an older
    /// coordinator, `NOT_ENOUGH_REPLICAS` when fewer than `min.insync.replicas` are in sync.
    pub fn append_marker(
        self: &Arc<Self>,
        marker: &TransactionMarker,
        origin: AppendOrigin,
        extra: WriteBatch,
    ) -> Result<PendingAppend, AppendError> {
        let now_ms = self.shared.clock.now_ms();
        let config = self.log_config();
        let log_append_time = config.log_append_time.then_some(now_ms);
        let attributes = if config.log_append_time { LOG_APPEND_TIME } else { 0 };
        let batch = BatchView::trusted(marker.batch(now_ms, attributes));

        let acks = match origin {
            // The coordinator waits for the replication of all its writes itself.
            AppendOrigin::Coordinator { .. } => Acks::Leader,
            AppendOrigin::Client | AppendOrigin::Internal => Acks::InSync,
        };
        self.enqueue(
            ValidBatch { batch, log_append_time },
            (origin, acks),
            extra,
            &config,
            now_ms,
            |inner, _| {
                inner.producers.check_marker(marker, self.name())?;
                Ok(SequenceCheck::Append)
            },
        )
    }

    /// The offset after the last record that is neither aborted nor in an open transaction, even if it was deleted since.
    /// It covers only the batches that were appended since the log was loaded.
    pub fn committed_end(&self) -> Offset {
        self.inner.lock().producers.transactions.committed_end
    }

    /// Returns the aborted transactions with a marker at or above `from` and a first record below `to`, in
    /// the order of their markers.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn aborted_transactions(
        &self,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<AbortedTransaction>, StorageError> {
        let mut found = Vec::new();
        if from >= to || from >= self.inner.lock().producers.transactions.aborted_below {
            return Ok(found);
        }

        let partition = self.id();
        let start = StoreKey::AbortedTransaction { partition, last_offset: from.max(0) };
        let prefix = KeyPrefix::AbortedTransactionsOf { partition };
        for entry in self.shared.store.reader()?.scan_from(&start, &prefix) {
            let (key, value) = entry?;
            let StoreKey::AbortedTransaction { last_offset, .. } = key else { break };
            let Some(aborted) = AbortedTransaction::decode(last_offset, &value) else {
                return Err(StorageError::Damaged("truncated entry of the transaction index".to_owned()));
            };

            if aborted.first_offset < to {
                found.push(aborted);
            }
            // All later ones begin at or above its last stable offset.
            if aborted.last_stable >= to {
                break;
            }
        }
        Ok(found)
    }

    /// Returns the aborted transactions for a `read_committed` consumer that gets these batches.
    pub(crate) fn aborted_within(
        &self,
        from: Offset,
        batches: &[Bytes],
    ) -> Result<Vec<(ProducerId, Offset)>, StorageError> {
        let end = batches.last().and_then(|piece| end_offset(piece));
        self.aborted_between(from, end.unwrap_or(from))
    }

    /// Returns the aborted transactions for a `read_committed` consumer that gets the records up to this offset.
    pub(crate) fn aborted_between(
        &self,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<(ProducerId, Offset)>, StorageError> {
        let aborted = self.aborted_transactions(from, to)?;
        Ok(aborted.into_iter().map(|aborted| (aborted.producer_id, aborted.first_offset)).collect())
    }

    /// Starts the verification of a transactional batch; `None` if it needs none. Pass the result to
    /// [`Partition::append_with`].
    ///
    /// # Errors
    /// `INVALID_PRODUCER_EPOCH` for a fenced producer.
    pub fn start_verification(
        self: &Arc<Self>,
        batch: TransactionalBatch,
    ) -> Result<Option<TransactionVerification>, AppendError> {
        let TransactionalBatch { producer_id, producer_epoch, .. } = batch;
        let now_ms = self.shared.clock.now_ms();

        let mut inner = self.inner.lock();
        let producers = &mut inner.producers;
        producers.check_epoch(producer_id, producer_epoch, self.name())?;

        let guard = if producers.has_ongoing_transaction(producer_id, producer_epoch) {
            if !producers.verifications.has_waiting(producer_id) {
                return Ok(None);
            }
            None
        } else {
            Some(producers.verifications.start(batch, now_ms))
        };

        producers.verifications.enter(producer_id);
        Ok(Some(TransactionVerification { partition: Arc::clone(self), producer_id, guard }))
    }
}

/// Returns the offset after the last of these batches.
fn end_offset(batches: &[u8]) -> Option<Offset> {
    let mut rest = batches;
    let mut end = None;
    while let Ok(Some(length)) = batch_length(rest) {
        let base_offset = i64::from_be_bytes(rest.get(..8)?.try_into().ok()?);
        let last_offset_delta = i32::from_be_bytes(rest.get(23..27)?.try_into().ok()?);
        end = Some(base_offset.saturating_add(i64::from(last_offset_delta)).saturating_add(1));
        rest = rest.get(length..)?;
    }
    end
}
