//! Transactions of a partition (Kafka's `ProducerStateManager`, `TransactionIndex`). The start of the first
//! open transaction bounds what `read_committed` consumers see. They also get a list of aborted transactions,
//! whose records they skip.
//!
//! Open transactions are part of the stored state of their producers. Aborted ones are an index in the store,
//! with one small value each that is written together with the marker.

use std::collections::BTreeMap;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use klamm_base::error::{ErrorCode, StorageError};
use klamm_base::types::{Offset, PartitionId, ProducerEpoch, ProducerId, TimestampMs};
use klamm_protocol::batch::{
    BatchBuilder, BatchView, CONTROL_ABORT, CONTROL_COMMIT, TRANSACTIONAL, control_key,
};
use klamm_storage::{KeyPrefix, Store, StoreKey, WriteBatch};

/// Version of a marker's value.
const MARKER_VERSION: i16 = 0;
/// Version of an index entry.
const INDEX_VERSION: u8 = 1;

/// Marker that ends a producer's transaction (`EndTransactionMarker`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TransactionMarker {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// Leader epoch of the coordinator's partition, which fences older coordinators.
    pub coordinator_epoch: i32,
    /// True for a committed transaction, false for an aborted one.
    pub is_commit: bool,
    /// Level of `transaction.version` with which the transaction was ended; -1 for a marker read from a log,
    /// which does not contain it.
    pub transaction_version: i16,
}

impl TransactionMarker {
    /// Decodes the marker of a control batch; `None` for another control record.
    pub fn of(batch: &BatchView) -> Option<Self> {
        let record = batch.records().ok()?.next()?.ok()?;
        let is_commit = match record.key {
            Some(key) if *key == control_key(CONTROL_COMMIT) => true,
            Some(key) if *key == control_key(CONTROL_ABORT) => false,
            Some(_) | None => return None,
        };

        let mut value = record.value?;
        let _version = value.try_get_i16().ok()?;
        let coordinator_epoch = value.try_get_i32().ok()?;
        Some(Self {
            producer_id: batch.producer_id(),
            producer_epoch: batch.producer_epoch(),
            coordinator_epoch,
            is_commit,
            transaction_version: -1,
        })
    }

    /// Checks the marker against the producer's epoch and the coordinator epoch of its last marker.
    ///
    /// # Errors
    /// `INVALID_PRODUCER_EPOCH` for a late marker, `TRANSACTION_COORDINATOR_FENCED` for one of an older
    /// coordinator.
    pub fn check(
        &self,
        epoch: ProducerEpoch,
        coordinator_epoch: i32,
        in_transaction: bool,
    ) -> Result<(), ErrorCode> {
        // Since version 2 every transaction ends with a new epoch, so that a marker with the same epoch is
        // late.
        let bumps_epoch = self.transaction_version >= 2;
        let is_old = if bumps_epoch { self.producer_epoch <= epoch } else { self.producer_epoch < epoch };

        // A repeated marker after a restart of the coordinator is harmless (KAFKA-19999), and so is one of a
        // producer whose epochs are exhausted.
        let is_repeated =
            bumps_epoch && self.producer_epoch == epoch && (!in_transaction || epoch == ProducerEpoch::MAX);

        if is_old && !is_repeated {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if coordinator_epoch > self.coordinator_epoch {
            return Err(ErrorCode::TransactionCoordinatorFenced);
        }
        Ok(())
    }

    /// Encodes the marker as a control batch.
    pub(crate) fn batch(&self, timestamp: TimestampMs, attributes: i16) -> Bytes {
        let key = control_key(if self.is_commit { CONTROL_COMMIT } else { CONTROL_ABORT });
        let mut value = BytesMut::with_capacity(6);
        value.put_i16(MARKER_VERSION);
        value.put_i32(self.coordinator_epoch);
        BatchBuilder::new()
            .control()
            .attributes(TRANSACTIONAL | attributes)
            .producer(self.producer_id, self.producer_epoch, -1)
            .record(timestamp, Some(&key), Some(&value))
            .build()
    }
}

/// Aborted transaction, whose records consumers skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    pub producer_id: ProducerId,
    /// Offset of its first record.
    pub first_offset: Offset,
    /// Offset of its marker.
    pub last_offset: Offset,
    /// Last stable offset after the transaction ended. Later aborted transactions begin at or above it.
    pub last_stable: Offset,
}

impl AbortedTransaction {
    /// Encodes the value of [`StoreKey::AbortedTransaction`]: version u8, producer id i64, first offset i64, last
    /// stable offset i64.
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(25);
        out.put_u8(INDEX_VERSION);
        out.put_i64(self.producer_id);
        out.put_i64(self.first_offset);
        out.put_i64(self.last_stable);
        out.freeze()
    }

    pub(crate) fn decode(last_offset: Offset, mut value: &[u8]) -> Option<Self> {
        if value.len() != 25 || value.get_u8() != INDEX_VERSION {
            return None;
        }
        Some(Self {
            producer_id: value.get_i64(),
            first_offset: value.get_i64(),
            last_offset,
            last_stable: value.get_i64(),
        })
    }
}

/// Open and recently ended transactions of a partition.
#[derive(Clone, Debug, Default)]
pub struct PartitionTransactions {
    /// Producers of open transactions, by first offset.
    ongoing: BTreeMap<Offset, ProducerId>,
    /// Markers of ended transactions at or above the high watermark, by first offset.
    unreplicated: BTreeMap<Offset, Offset>,
    /// Upper bound of the markers of aborted transactions.
    pub(crate) aborted_below: Offset,
    /// See [`Partition::committed_end`](crate::Partition::committed_end).
    pub(crate) committed_end: Offset,
}

impl PartitionTransactions {
    pub fn begin(&mut self, first_offset: Offset, producer_id: ProducerId) {
        self.ongoing.insert(first_offset, producer_id);
    }

    /// Removes all open transactions. Call [`Self::begin`] afterwards for those that stay open.
    pub(crate) fn clear_ongoing(&mut self) {
        self.ongoing.clear();
    }

    /// Ends a transaction. Returns the last stable offset for the time when the marker is stored.
    pub fn end(&mut self, first_offset: Offset, marker: Offset) -> Offset {
        self.ongoing.remove(&first_offset);
        self.unreplicated.insert(first_offset, marker);
        self.ongoing.first_key_value().map_or(marker + 1, |(first_offset, _)| *first_offset)
    }

    /// Adds a stored transaction that has ended. Call [`Self::on_high_watermark`] afterwards.
    pub(crate) fn load_ended(&mut self, first_offset: Offset, marker: Offset) {
        self.unreplicated.insert(first_offset, marker);
    }

    /// True if an ended transaction starts here whose marker is not below the high watermark.
    pub(crate) fn is_unreplicated(&self, first_offset: Offset) -> bool {
        self.unreplicated.contains_key(&first_offset)
    }

    /// Returns the first offset and the marker of the ended transaction that starts here, if that marker is not below
    /// the high watermark.
    pub fn ended(&self, first_offset: Offset) -> Option<(Offset, Offset)> {
        self.unreplicated.get(&first_offset).map(|marker| (first_offset, *marker))
    }

    /// Removes ended transactions whose markers are below the high watermark.
    pub(crate) fn on_high_watermark(&mut self, high_watermark: Offset) {
        if !self.unreplicated.is_empty() {
            self.unreplicated.retain(|_, marker| *marker >= high_watermark);
        }
    }

    /// Returns the start of the first transaction that is open or whose marker is not committed.
    pub(crate) fn first_unstable(&self) -> Option<Offset> {
        let ongoing = self.ongoing.first_key_value().map(|(first_offset, _)| *first_offset);
        let unreplicated = self.unreplicated.first_key_value().map(|(first_offset, _)| *first_offset);
        ongoing.into_iter().chain(unreplicated).min()
    }

    /// Notes a record that no abort can hide any more.
    pub(crate) fn note_committed(&mut self, offset: Offset) {
        self.committed_end = self.committed_end.max(offset + 1);
    }

    /// Adds an entry to the index of aborted transactions.
    pub(crate) fn add_aborted(
        &mut self,
        aborted: &AbortedTransaction,
        partition: PartitionId,
        ops: &mut WriteBatch,
    ) {
        self.aborted_below = aborted.last_offset + 1;
        ops.put(
            &StoreKey::AbortedTransaction { partition, last_offset: aborted.last_offset },
            aborted.encode(),
        );
    }

    /// Removes index entries whose markers are below the log start.
    pub(crate) fn trim_aborted(&self, partition: PartitionId, log_start: Offset, ops: &mut WriteBatch) {
        if self.aborted_below > 0 {
            let entry = |last_offset| StoreKey::AbortedTransaction { partition, last_offset };
            ops.delete_range(&entry(0), &entry(log_start));
        }
    }

    /// Removes transactions at or above the new log end. Call [`Self::begin`] afterwards for those that are
    /// open again.
    pub fn truncate(&mut self, end: Offset, partition: PartitionId, ops: &mut WriteBatch) {
        self.ongoing.clear();
        self.unreplicated.retain(|_, marker| *marker < end);
        self.committed_end = self.committed_end.min(end);
        if self.aborted_below > end {
            let entry = |last_offset| StoreKey::AbortedTransaction { partition, last_offset };
            ops.delete_range(&entry(end), &entry(Offset::MAX));
            self.aborted_below = end;
        }
    }

    /// Marks that the index has entries, for a log that ends here.
    pub(crate) fn load_aborted(&mut self, log_end: Offset) {
        self.aborted_below = log_end;
    }
}

/// Returns the partitions that have an index, with one read for each.
pub(crate) fn partitions_with_aborted(store: &Store) -> Result<Vec<PartitionId>, StorageError> {
    let reader = store.reader()?;
    let mut found = Vec::new();
    let mut from = StoreKey::AbortedTransaction { partition: PartitionId(0), last_offset: 0 };

    loop {
        let first = reader.scan_from(&from, &KeyPrefix::AbortedTransactions).next().transpose()?;
        let Some((StoreKey::AbortedTransaction { partition, .. }, _)) = first else { break };
        found.push(partition);
        let Some(next) = partition.0.checked_add(1) else { break };
        from = StoreKey::AbortedTransaction { partition: PartitionId(next), last_offset: 0 };
    }
    Ok(found)
}
