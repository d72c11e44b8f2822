//! Loads the state of a partition from the view stored beside its log, and from the part of the log after the view.
//!
//! The view is written together with each append, so a broker that has always led the partition reads nothing from the
//! log. Followers have only the log, and so has a broker that takes over from another one or from Apache Kafka. They
//! replay the part of the log that the view does not cover and write it into the view. If the log was truncated below
//! the end of the view, the view is dropped and the whole log is replayed.

use std::ops::Range;
use std::sync::Arc;

use tracing::{debug, warn};

use super::journal::{CoordinatorLogRecord, CoordinatorRecordError, PartitionJournal, PersistentCore};
use super::{CoordinatorCore, LoadedCore};
use klamm_base::error::{ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_log::{Partition, PartitionWatch, ReadUpTo, TransactionMarker, WriteBatch};
use klamm_protocol::batch::BatchView;
use klamm_storage::Durability;

/// Loads the state. Blocks.
///
/// # Errors
/// If the store or the log cannot be read, or if another broker leads the partition by now.
pub fn load<C: PersistentCore>(journal: &PartitionJournal<C>) -> Result<LoadedCore<C>, StorageError> {
    let partition = &journal.partition;
    // Waits for writes that this broker queued when it led the partition before.
    journal.store.commit_blocking(WriteBatch::new(), Durability::Process)?;
    *journal.log_tracker.lock() = C::LogTracker::default();

    let offsets = partition.offsets();
    let mut core = C::empty(&journal.context);
    let mut view = WriteBatch::new();
    let mut start = offsets.log_start;
    if let Some(prefix) = C::view(partition.index()) {
        if let Some(end) = partition.view_end()? {
            for entry in journal.store.reader()?.scan(&prefix) {
                let (key, value) = entry?;
                core.load_entry(&key, value)?;
            }
            start = end.max(start);
        } else {
            // Removes entries of a deleted topic with this name, or of a truncated log.
            view.delete_prefix(&prefix);
        }
    }

    replay(journal, &mut core, view, start..offsets.log_end)?;
    core.loaded(partition);
    Ok(with_commit(core, partition, journal.leader_epoch, offsets.log_end))
}

/// Pairs the state with a future that waits until the log up to `log_end` is committed.
fn with_commit<C: CoordinatorCore>(
    core: C,
    partition: &Arc<Partition>,
    leader_epoch: LeaderEpoch,
    log_end: Offset,
) -> LoadedCore<C> {
    if partition.offsets().high_watermark >= log_end {
        return LoadedCore { core, committed: None };
    }

    let partition = Arc::clone(partition);
    let wait = async move { wait_until_committed(&partition, leader_epoch, log_end).await };
    LoadedCore { core, committed: Some(Box::pin(wait)) }
}

/// Replays a range of the log into the state and the view, some batches at a time.
fn replay<C: PersistentCore>(
    journal: &PartitionJournal<C>,
    core: &mut C,
    mut view: WriteBatch,
    range: Range<Offset>,
) -> Result<(), StorageError> {
    let partition = &journal.partition;
    let leader_epoch = journal.leader_epoch;
    let has_view = C::view(partition.index()).is_some();

    let mut next_offset = range.start;
    let mut batch_count = 0;
    while next_offset < range.end {
        let LogChunk { batches, end } = read_chunk(journal, next_offset, range.end)?;
        debug_assert!(end > next_offset, "the replay makes no progress");
        for batch in &batches {
            replay_batch(journal, core, batch, &mut view)?;
        }

        if has_view {
            partition.save_view(std::mem::take(&mut view), end, leader_epoch)?;
        }
        next_offset = end;
        batch_count += batches.len();
    }

    if !view.is_empty() {
        partition.save_view(view, range.end, leader_epoch)?;
    }

    if batch_count > 0 {
        debug!(
            partition = partition.name(),
            from = range.start,
            to = range.end,
            batches = batch_count,
            "coordinator log replayed"
        );
    }
    Ok(())
}

struct LogChunk {
    batches: Vec<BatchView>,
    /// Offset at which the next chunk starts.
    end: Offset,
}

/// Reads the next batches from an offset on.
fn read_chunk<C: PersistentCore>(
    journal: &PartitionJournal<C>,
    from: Offset,
    log_end: Offset,
) -> Result<LogChunk, StorageError> {
    let partition = &journal.partition;
    if partition.leader_epoch() != journal.leader_epoch || !partition.is_leader() {
        return Err(StorageError::Read(format!("{} is led by another broker", partition.name())));
    }

    let read = partition
        .read(from, C::read_bytes(&journal.context), true, ReadUpTo::LogEnd)
        .map_err(|error| StorageError::Read(format!("{}: {error}", partition.name())))?;

    let mut batches = Vec::new();
    let mut end = from;
    for batch in read.batches.iter().flat_map(BatchView::all) {
        let batch = batch.map_err(|error| damaged(partition, end, &error))?;
        let batch_end = batch.last_offset() + 1;
        if batch_end > end {
            batches.push(batch);
            end = batch_end;
        }
    }

    // Compaction may have removed the last batches.
    Ok(LogChunk { batches, end: if end == from { log_end } else { end } })
}

fn replay_batch<C: PersistentCore>(
    journal: &PartitionJournal<C>,
    core: &mut C,
    batch: &BatchView,
    view: &mut WriteBatch,
) -> Result<(), StorageError> {
    let log = &journal.partition;
    let partition = log.index();
    let base_offset = batch.base_offset();
    if batch.is_control() {
        let Some(marker) = TransactionMarker::of(batch) else { return Ok(()) };
        return core.load_marker(marker, partition, view).map_err(|error| damaged(log, base_offset, &error));
    }

    let producer = batch.is_transactional().then(|| (batch.producer_id(), batch.producer_epoch()));
    for record in batch.records().map_err(|error| damaged(log, base_offset, &error))? {
        let record = record.map_err(|error| damaged(log, base_offset, &error))?;
        let offset = record.offset;
        let Some(key) = record.key else { continue };

        let stored = CoordinatorLogRecord { key, value: record.value, partition, offset, producer };
        let is_known_type = core
            .load_record(stored, &mut journal.log_tracker.lock(), view)
            .map_err(|error: CoordinatorRecordError| damaged(log, offset, &error))?;
        if !is_known_type {
            warn!(partition = log.name(), offset, "unknown record type, skipped");
        }
    }
    Ok(())
}

fn damaged(partition: &Partition, offset: Offset, problem: &dyn std::fmt::Display) -> StorageError {
    StorageError::Damaged(format!("{} at offset {offset}: {problem}", partition.name()))
}

/// Waits until everything below `end` is committed.
///
/// # Errors
/// `NOT_COORDINATOR` if this broker no longer leads the partition in this epoch.
pub async fn wait_until_committed(
    partition: &Partition,
    leader_epoch: LeaderEpoch,
    end: Offset,
) -> Result<(), ErrorCode> {
    if let Some(result) = commit_result(partition, leader_epoch, end) {
        return result;
    }

    let watch = Arc::<PartitionWatch>::default();
    partition.watch(&watch, 0);
    loop {
        watch.take();
        if let Some(result) = commit_result(partition, leader_epoch, end) {
            partition.unwatch(&watch);
            return result;
        }
        watch.changed(1).await;
    }
}

/// Returns the result of [`wait_until_committed`]; `None` while it has to wait.
fn commit_result(
    partition: &Partition,
    leader_epoch: LeaderEpoch,
    end: Offset,
) -> Option<Result<(), ErrorCode>> {
    // The high watermark is read first: if the epoch changed, it belongs to another log.
    let high_watermark = partition.offsets().high_watermark;
    if partition.leader_epoch() != leader_epoch || !partition.is_leader() || partition.is_deleted() {
        return Some(Err(ErrorCode::NotCoordinator));
    }
    (high_watermark >= end).then_some(Ok(()))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use uuid::Uuid;

    use super::*;
    use klamm_base::clock::Clock;
    use klamm_config::TopicConfig;
    use klamm_config::meta_properties::StoreOptions;
    use klamm_log::{LogManager, LogSettings};
    use klamm_storage::Store;

    /// Clients of a group look up their coordinator after this error. They give up after that of a producer.
    #[tokio::test]
    async fn a_coordinator_that_lost_its_partition_says_so() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path(), &StoreOptions { node_id: 1, cluster_id: None }).unwrap();
        let logs = LogManager::open(store, Clock::system(), LogSettings::default()).unwrap();
        let partition =
            logs.create("__consumer_offsets", Uuid::from_u128(1), 0, Arc::new(TopicConfig::default()));
        let partition = partition.unwrap();
        let epoch = partition.leader_epoch();
        assert_eq!(wait_until_committed(&partition, epoch, 0).await, Ok(()));
        assert_eq!(wait_until_committed(&partition, epoch - 1, 0).await, Err(ErrorCode::NotCoordinator));
    }
}
