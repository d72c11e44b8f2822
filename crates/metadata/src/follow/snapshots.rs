//! Writes snapshots of the published image: on schedule, and to replace a damaged log.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::{error, info};

use super::RETRY_MS;
use crate::handle::MetadataContext;
use crate::image::MetadataImage;
use crate::snapshot::{self, SnapshotSchedule};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::types::{Offset, TimestampMs};
use klamm_quorum::{QuorumHandle, SnapshotId};

/// Image at which a snapshot can end: that of whole batches, without an open transaction.
#[derive(Clone)]
pub(super) struct SnapshotBoundary {
    pub image: Arc<MetadataImage>,
    /// Timestamp of the last batch.
    pub timestamp_ms: TimestampMs,
}

/// Writer of one snapshot at a time.
pub(crate) struct MetadataSnapshotWriter {
    pub(super) schedule: SnapshotSchedule,
    /// The newest boundary among the images whose publication has begun.
    pub(super) boundary: Option<SnapshotBoundary>,
    quorum: Arc<QuorumHandle>,
    shared: Arc<MetadataContext>,
    clock: Clock,
    damage_end: watch::Receiver<Option<Offset>>,
    writing: Option<JoinHandle<()>>,
    /// Time of the next attempt, if the last snapshot has left damage, as on a full disk.
    retry_at_ms: Option<MonotonicMs>,
}

impl MetadataSnapshotWriter {
    pub fn new(
        due: SnapshotSchedule,
        quorum: Arc<QuorumHandle>,
        shared: Arc<MetadataContext>,
        clock: Clock,
    ) -> Self {
        let damage_end = quorum.damage_end();
        Self {
            schedule: due,
            boundary: None,
            quorum,
            shared,
            clock,
            damage_end,
            writing: None,
            retry_at_ms: None,
        }
    }

    /// Waits for a reason to call [`Self::write_if_needed`] other than a publication. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if let Some(writing) = &mut self.writing {
            // A panic has been logged.
            let _ = writing.await;
            self.writing = None;
            let is_still_damaged = self.damage_end.borrow().is_some();
            self.retry_at_ms = is_still_damaged.then(|| self.clock.monotonic_ms() + RETRY_MS);
        } else if let Some(at_ms) = self.retry_at_ms {
            self.clock.sleep_until(at_ms).await;
            self.retry_at_ms = None;
        } else {
            // The sender lives as long as the quorum.
            let _ = self.damage_end.changed().await;
        }
    }

    /// Starts a snapshot if one is due, or would replace damage. No publication may be in progress.
    pub(super) fn write_if_needed(&mut self, loaded_offset: Offset) {
        if self.writing.is_some() || self.retry_at_ms.is_some() {
            return;
        }
        let Some(boundary) = &self.boundary else { return };

        let now_ms = self.clock.monotonic_ms();
        let is_due = boundary.image.offset == loaded_offset && self.schedule.is_due(now_ms);
        let replaces_damage = self.damage_end.borrow().is_some_and(|end| end <= boundary.image.offset + 1);
        if !is_due && !replaces_damage {
            return;
        }

        self.schedule.taken(now_ms);
        let quorum = Arc::clone(&self.quorum);
        let shared = Arc::clone(&self.shared);
        self.writing = Some(tokio::spawn(write(boundary.clone(), quorum, shared, self.clock.clone())));
    }
}

async fn write(
    boundary: SnapshotBoundary,
    quorum: Arc<QuorumHandle>,
    shared: Arc<MetadataContext>,
    clock: Clock,
) {
    let SnapshotBoundary { image, timestamp_ms } = boundary;
    let values = match snapshot::values(&image) {
        Ok(values) => values,
        Err(error) => return error!(%error, "cannot encode metadata snapshot"),
    };
    let id = SnapshotId { end_offset: image.offset + 1, epoch: image.epoch };
    let bytes: usize = values.iter().map(bytes::Bytes::len).sum();

    if let Err(error) = quorum.save_snapshot(id, timestamp_ms, values.into_iter()).await {
        return error!(%error, "cannot write metadata snapshot");
    }
    info!(end_offset = id.end_offset, epoch = id.epoch, bytes, "metadata snapshot written");
    shared.counters.snapshot_bytes.store(i64::try_from(bytes).unwrap_or(i64::MAX), Relaxed);
    shared.counters.snapshot_at_ms.store(clock.now_ms(), Relaxed);
}
