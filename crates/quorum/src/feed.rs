//! Delivers committed records and changes of leadership to the listener of the log, in order. Reads the log in its own
//! task, so that a slow listener does not delay the quorum.

use std::sync::Arc;

use tokio::sync::mpsc;
use tracing::error;

use super::disk::{QuorumDisk, READ_BYTES, damaged};
use super::driver::blocking;
use super::handle::{CommittedRecords, LogRecord, QuorumContext, QuorumEvent};
use klamm_base::error::StorageError;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_log::{LogRead, ReadUpTo};
use klamm_protocol::batch::BatchView;

/// Pause after a failed read.
const RETRY_MS: i64 = 100;

/// State of the quorum from which the events for the listener follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitProgress {
    /// High watermark.
    pub committed: Offset,
    /// Set while this node leads.
    pub leading: Option<LedEpoch>,
    /// True once the quorum has stopped.
    pub closed: bool,
}

/// Epoch that this node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LedEpoch {
    pub epoch: LeaderEpoch,
    /// Offset of its first record.
    pub start_offset: Offset,
}

/// Runs until the quorum stops or the listener is dropped.
pub async fn run(
    shared: Arc<QuorumContext>,
    disk: QuorumDisk,
    log_start: Offset,
    events: mpsc::Sender<QuorumEvent>,
) {
    let mut changes = shared.progress.subscribe();
    let has_no_snapshot = disk.files.list().is_ok_and(|ids| ids.is_empty());
    // A negative offset delivers the newest snapshot first.
    let delivered = if has_no_snapshot && log_start <= 0 { 0 } else { -1 };
    let mut feed = QuorumFeed { disk, events, delivered, announced: None };

    loop {
        let progress = changes.borrow_and_update().clone();
        if let Some(epoch) = feed.announced
            && progress.leading.is_none_or(|leading| leading.epoch != epoch)
        {
            feed.announced = None;
            if feed.events.send(QuorumEvent::Resigned { epoch }).await.is_err() {
                return;
            }
        }

        let caught_up = feed.catch_up(progress.committed).await;
        let has_failed = caught_up.is_err();
        shared.read_failures.send_if_modified(|failures| {
            let is_modified = failures.in_feed != has_failed;
            failures.in_feed = has_failed;
            is_modified
        });

        match caught_up {
            Ok(true) => {}
            Ok(false) => return,
            Err(problem) => {
                error!(%problem, "cannot read metadata log");
                feed.disk.clock.sleep_for(RETRY_MS).await;
                if !progress.closed {
                    continue;
                }
            }
        }

        if let Some(LedEpoch { epoch, start_offset }) = progress.leading
            && feed.announced.is_none()
            && may_append(&shared, feed.delivered, start_offset)
        {
            feed.announced = Some(epoch);
            let next_offset = shared.with_core(|core| core.log().end).unwrap_or(feed.delivered);
            if feed.events.send(QuorumEvent::Leading { epoch, next_offset }).await.is_err() {
                return;
            }
        }

        // The sender lives as long as the quorum.
        if progress.closed || changes.changed().await.is_err() {
            return;
        }
    }
}

/// As in Kafka, a leader appends once the first record of its epoch is committed. An empty voter relies on that to tell a new
/// cluster from an established one. The only voter saves that fsync at its first start.
fn may_append(shared: &QuorumContext, delivered: Offset, epoch_start: Offset) -> bool {
    delivered > epoch_start
        || (delivered == epoch_start && shared.with_core(|core| core.is_only_voter()) == Some(true))
}

struct QuorumFeed {
    disk: QuorumDisk,
    events: mpsc::Sender<QuorumEvent>,
    /// Offset up to which records were delivered.
    delivered: Offset,
    /// Epoch for which the listener was told that this node leads.
    announced: Option<LeaderEpoch>,
}

impl QuorumFeed {
    /// Delivers everything up to the high watermark; returns false if the listener was dropped.
    async fn catch_up(&mut self, committed: Offset) -> Result<bool, StorageError> {
        // The valid snapshot is known only once the high watermark is.
        while self.delivered < committed && committed > 0 {
            let event = if self.delivered < self.disk.log.offsets().log_start {
                self.snapshot_event(committed)?
            } else {
                self.records_event(committed).await?
            };
            if let Some(event) = event
                && self.events.send(event).await.is_err()
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Newest committed snapshot; the log continues from its end.
    fn snapshot_event(&mut self, committed: Offset) -> Result<Option<QuorumEvent>, StorageError> {
        let newest = self.disk.files.list()?.into_iter().rfind(|id| id.end_offset <= committed);
        let Some(id) = newest else {
            let log_start = self.disk.log.offsets().log_start;
            if log_start > 0 {
                let text = format!("no snapshot covers the metadata log before offset {log_start}");
                return Err(StorageError::Damaged(text));
            }
            self.delivered = 0;
            return Ok(None);
        };

        // Opened first: after a failure, the next attempt must not continue behind the snapshot.
        let snapshot = self.disk.files.open(id)?;
        self.delivered = id.end_offset;
        Ok(Some(QuorumEvent::Snapshot(snapshot)))
    }

    /// Reads the next batches below the high watermark.
    async fn records_event(&mut self, committed: Offset) -> Result<Option<QuorumEvent>, StorageError> {
        let LogRead { batches, .. } = self.read().await?;
        let mut event = CommittedRecords { end_offset: self.delivered, ..CommittedRecords::default() };
        'all: for bytes in &batches {
            for batch in BatchView::all(bytes) {
                let batch = batch.map_err(|problem| StorageError::Damaged(problem.to_string()))?;
                if batch.last_offset() >= committed {
                    break 'all;
                }
                add_batch(&mut event, &batch, self.delivered)?;
            }
        }

        if event.end_offset <= self.delivered {
            let text = format!("the metadata log has no records at offset {}", self.delivered);
            return Err(StorageError::Damaged(text));
        }

        self.delivered = event.end_offset;
        Ok(Some(QuorumEvent::Committed(event)))
    }

    async fn read(&self) -> Result<LogRead, StorageError> {
        let log = Arc::clone(&self.disk.log);
        let from = self.delivered;
        let failed = |problem: klamm_base::error::ApiError| StorageError::Read(problem.to_string());
        if let Some(read) = log.read_memory(from, READ_BYTES, true, ReadUpTo::LogEnd).map_err(failed)? {
            return Ok(read);
        }
        blocking(move || log.read(from, READ_BYTES, true, ReadUpTo::LogEnd).map_err(failed)).await
    }
}

/// Adds the records of a batch from an offset on to the event.
fn add_batch(event: &mut CommittedRecords, batch: &BatchView, from: Offset) -> Result<(), StorageError> {
    if !batch.is_control() {
        for record in batch.records().map_err(|problem| damaged(batch, &problem))? {
            let record = record.map_err(|problem| damaged(batch, &problem))?;
            let value = record.value.ok_or_else(|| damaged(batch, &"a record has no value"))?;
            if record.offset >= from {
                event.records.push(LogRecord { offset: record.offset, epoch: batch.leader_epoch(), value });
            }
        }
    }

    event.end_offset = batch.last_offset() + 1;
    event.epoch = batch.leader_epoch();
    event.timestamp_ms = batch.max_timestamp();
    event.bytes += batch.len();
    Ok(())
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;
    use crate::message::SnapshotContents;
    use crate::{SnapshotFiles, SnapshotId};
    use klamm_base::clock::Clock;
    use klamm_base::types::{CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID};
    use klamm_config::meta_properties::StoreOptions;
    use klamm_log::{LogManager, LogSettings};
    use klamm_storage::Store;

    #[tokio::test]
    async fn a_snapshot_that_cannot_be_opened_is_not_skipped() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path(), &StoreOptions { node_id: 1, cluster_id: None }).unwrap();
        let (clock, files) = (Clock::virtual_at(0), SnapshotFiles::of(directory.path()));
        let logs = LogManager::open(store.clone(), clock.clone(), LogSettings::default()).unwrap();
        let log = logs.create(CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, 0, Arc::default()).unwrap();
        let id = SnapshotId { end_offset: 5, epoch: 1 };
        files.write(id, &SnapshotContents { voters: None, kraft_version: 0 }, 0, std::iter::empty()).unwrap();
        let (events, mut received) = mpsc::channel(1);
        let mut feed = QuorumFeed {
            disk: QuorumDisk { store, log, files, clock },
            events,
            delivered: -1,
            announced: None,
        };

        let path = directory.path().join("__cluster_metadata-0/00000000000000000005-0000000001.checkpoint");
        let aside = directory.path().join("aside");
        std::fs::rename(&path, &aside).unwrap();
        std::os::unix::fs::symlink("missing", &path).unwrap();
        assert!(feed.catch_up(5).await.is_err());
        std::fs::rename(&aside, &path).unwrap();
        assert!(feed.catch_up(5).await.unwrap());
        assert!(matches!(received.try_recv(), Ok(QuorumEvent::Snapshot(snapshot)) if snapshot.id() == id));
    }
}
