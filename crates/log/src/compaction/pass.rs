//! One cleaning of one log, in short steps, so that the caller can throttle and cancel it.
//!
//! The first steps read the dirty part of the log and collect the last offset of each key. The others go
//! through the log from its start and rewrite extents that lose records. They commit their changes from time
//! to time: new extents, and the updates of segments and of the time index, in one atomic write. The last
//! commit stores how far the log is clean. After a crash between two commits the log is intact and partly
//! cleaned, and is cleaned again.
//!
//! A cleaning has the log's [lease](crate::owner) throughout. It works on the log as it was at the beginning, wherever
//! the log start has moved since.

use std::collections::HashSet;
use std::hash::RandomState;
use std::sync::Arc;

use bytes::Bytes;

use super::CleaningConditions;
use super::filter::index_keys;
use super::offset_map::{OffsetMap, OffsetMapLimit};
use super::output::OutputBounds;
use super::range::LogDirtiness;
use super::rewrite::{LogRewrite, RewriteCommit, damaged};
use super::transactions::CleanedTransactions;
use crate::cleaner::CleaningStats;
use crate::owner::MaintenanceKind;
use crate::partition::Partition;
use crate::partition::lease::{MaintenanceLease, WriteReceiver};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, ProducerId};
use klamm_protocol::batch::BatchView;
use klamm_storage::WriteBatch;

/// Limits of a cleaning.
#[derive(Clone, Copy, Debug)]
pub(super) struct CleaningSettings {
    pub(super) map: OffsetMapLimit,
    pub(super) output: OutputBounds,
    /// Approximate number of bytes that a step reads.
    pub(super) step_bytes: usize,
}

/// Result of a step.
pub(super) struct CleaningStep {
    /// Number of bytes that were read and written.
    pub(super) bytes: u64,
    /// Write that must complete before the next step.
    pub(super) committed: Option<WriteReceiver>,
    pub(super) state: CleaningProgress,
}

/// Progress of a cleaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CleaningProgress {
    Running,
    /// The log is clean up to the end of the range.
    Finished,
    /// See [`CleaningPass::is_obsolete`].
    Obsolete,
}

/// Part of the log whose keys a cleaning collects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CleaningScope {
    Dirty,
    /// Also the clean part, whose tombstones may have expired.
    Whole,
}

/// One cleaning of one log.
pub(super) struct CleaningPass {
    lease: Arc<MaintenanceLease>,
    settings: CleaningSettings,
    pub(super) range: LogDirtiness,
    /// Local start at the beginning.
    start: Offset,
    phase: CleaningPhase,
    pub(super) stats: CleaningStats,
}

/// Next work of a [`CleaningPass`], in this order.
enum CleaningPhase {
    Start,
    /// The writes that were queued at the start are stored.
    Settled,
    /// Collects keys, from the extent after `last_read` on.
    Index {
        last_read: Option<Offset>,
        map: OffsetMap,
        transactions: Box<CleanedTransactions>,
    },
    /// Looks for the markers of these producers' open transactions, from an offset on.
    Markers {
        map: OffsetMap,
        open: HashSet<ProducerId>,
        next: Offset,
    },
    Rewrite(Box<LogRewrite>),
    Over,
}

impl CleaningPass {
    /// Takes the log's lease for a cleaning; `None` if it is not available.
    pub(super) fn begin(
        partition: &Arc<Partition>,
        scope: CleaningScope,
        settings: CleaningSettings,
    ) -> Option<Self> {
        let conditions = CleaningConditions::of(&partition.shared);
        let mut inner = partition.inner.lock();
        let mut range = partition.assess(&inner, conditions, LogDirtiness::of);
        let start = inner.local_start;
        if scope == CleaningScope::Whole {
            range.first_dirty = start;
        }

        let lease = Arc::new(partition.take_lease(&mut inner, MaintenanceKind::Cleaning)?);
        let phase = if range.first_dirty < range.first_uncleanable {
            CleaningPhase::Start
        } else {
            CleaningPhase::Over
        };
        Some(Self { lease, settings, range, start, phase, stats: CleaningStats::default() })
    }

    /// Returns the log that is cleaned.
    pub(super) fn partition(&self) -> &Arc<Partition> {
        self.lease.partition()
    }

    /// True if the lease was revoked or the log is no longer compacted. Deletions end a cleaning only if they have passed
    /// its whole range, which bounds the space that awaits trimming, or if a full disk needs that space.
    pub(super) fn is_obsolete(&self) -> bool {
        let Some(local_start) = self.lease.lock().map(|inner| inner.local_start) else { return true };
        let partition = self.partition();

        let delays_trimming = local_start > self.start;
        if delays_trimming {
            let is_range_deleted = local_start >= self.range.first_uncleanable;
            if is_range_deleted || partition.shared.is_disk_full() {
                return true;
            }
        }
        !partition.log_config().compacts
    }

    /// Does a small part of the work.
    ///
    /// # Errors
    /// When the log cannot be read or has invalid batches.
    pub(super) fn step(&mut self) -> Result<CleaningStep, StorageError> {
        let phase = std::mem::replace(&mut self.phase, CleaningPhase::Over);
        if self.is_obsolete() {
            return Ok(CleaningStep { bytes: 0, committed: None, state: CleaningProgress::Obsolete });
        }

        match phase {
            CleaningPhase::Start => self.delete_stale_view(),
            CleaningPhase::Settled => self.start_index(),
            CleaningPhase::Index { last_read, map, transactions } => self.index(last_read, map, transactions),
            CleaningPhase::Markers { map, open, next } => self.find_markers(map, open, next),
            CleaningPhase::Rewrite(rewrite) => self.rewrite(rewrite),
            CleaningPhase::Over => {
                Ok(CleaningStep { bytes: 0, committed: None, state: CleaningProgress::Finished })
            }
        }
    }

    /// Deletes a coordinator's view that the cleaning would invalidate, and waits for all queued writes.
    fn delete_stale_view(&mut self) -> Result<CleaningStep, StorageError> {
        self.partition().delete_view_unless_leader()?;
        self.phase = CleaningPhase::Settled;
        let committed = self.lease.lock().map(|mut inner| self.lease.commit(&mut inner, WriteBatch::new()));
        Ok(CleaningStep { bytes: 0, committed, state: CleaningProgress::Running })
    }

    fn start_index(&mut self) -> Result<CleaningStep, StorageError> {
        let LogDirtiness { first_dirty, first_uncleanable, .. } = self.range;
        let map = OffsetMap::new(self.settings.map, [RandomState::new(), RandomState::new()]);
        let aborted = self.partition().aborted_transactions(first_dirty, first_uncleanable)?;
        self.index(None, map, Box::new(CleanedTransactions::new(aborted)))
    }

    /// Adds the keys of the next extents to the map, until the range ends or the map is full.
    fn index(
        &mut self,
        mut last_read: Option<Offset>,
        mut map: OffsetMap,
        mut transactions: Box<CleanedTransactions>,
    ) -> Result<CleaningStep, StorageError> {
        let LogDirtiness { first_dirty, first_uncleanable: end, .. } = self.range;
        let reader = self.partition().shared.store.reader()?;
        let mut extents = match last_read {
            None => reader.extents(self.partition().id(), first_dirty),
            Some(last) => reader.extents_after(self.partition().id(), last),
        };

        let mut bytes = 0;
        let mut is_over = false;
        while !is_over && bytes < self.settings.step_bytes {
            let extent = extents.next_extent()?.filter(|(base_offset, _)| *base_offset < end);
            let Some((base_offset, extent)) = extent else {
                map.update_latest_offset(end - 1);
                is_over = true;
                break;
            };
            last_read = Some(base_offset);
            bytes += extent.len();

            for batch in BatchView::all(&Bytes::copy_from_slice(extent)) {
                let batch = batch.map_err(damaged)?;
                let is_dirty = batch.last_offset() >= first_dirty && batch.base_offset() < end;
                if !is_dirty {
                    continue;
                }

                let all_keys_fit =
                    index_keys(&batch, first_dirty, &mut map, &mut transactions).map_err(damaged)?;
                if !all_keys_fit {
                    is_over = true;
                    break;
                }
            }
        }
        drop(extents);

        self.stats.indexed_bytes += bytes as u64;
        self.phase = if is_over {
            self.stats.utilization = map.utilization();
            self.after_index(map.latest_offset() + 1, map, transactions.open_producers())?
        } else {
            CleaningPhase::Index { last_read, map, transactions }
        };
        Ok(CleaningStep { bytes: bytes as u64, committed: None, state: CleaningProgress::Running })
    }

    /// Returns the phase after the keys are collected: the search for the markers of `open` transactions if there are
    /// any, otherwise the rewrite. `next` is the end of what was read.
    fn after_index(
        &self,
        next: Offset,
        map: OffsetMap,
        open: HashSet<ProducerId>,
    ) -> Result<CleaningPhase, StorageError> {
        if !open.is_empty() {
            return Ok(CleaningPhase::Markers { map, open, next });
        }
        let range = self.start..self.range.first_uncleanable;
        Ok(CleaningPhase::Rewrite(Box::new(LogRewrite::new(
            self.partition(),
            map,
            next,
            range,
            self.settings.output,
        )?)))
    }

    /// Reads on until the `open` transactions have ended, as the removals rely on the log up to their markers.
    fn find_markers(
        &mut self,
        map: OffsetMap,
        mut open: HashSet<ProducerId>,
        mut next: Offset,
    ) -> Result<CleaningStep, StorageError> {
        let end = self.partition().offsets().high_watermark;
        let reader = self.partition().shared.store.reader()?;
        let mut extents = reader.extents(self.partition().id(), next);

        let mut bytes = 0;
        while !open.is_empty() && bytes < self.settings.step_bytes {
            let Some((_, extent)) = extents.next_extent()?.filter(|(base_offset, _)| *base_offset < end)
            else {
                open.clear();
                break;
            };

            for batch in BatchView::all(&Bytes::copy_from_slice(extent)) {
                let batch = batch.map_err(damaged)?;
                if !open.is_empty() && (next..end).contains(&batch.last_offset()) {
                    next = batch.last_offset() + 1;
                    bytes += batch.len();
                    if batch.is_control() {
                        open.remove(&batch.producer_id());
                    }
                }
            }
        }
        drop(extents);

        self.phase = self.after_index(next, map, open)?;
        Ok(CleaningStep { bytes: bytes as u64, committed: None, state: CleaningProgress::Running })
    }

    /// Filters the next extents, and queues the changes once there are enough.
    fn rewrite(&mut self, mut rewrite: Box<LogRewrite>) -> Result<CleaningStep, StorageError> {
        let bytes = rewrite.read(self.lease.partition(), self.settings.step_bytes, &mut self.stats)?;
        let mut step = CleaningStep { bytes, committed: None, state: CleaningProgress::Running };

        if rewrite.wants_commit() {
            match rewrite.commit(&self.lease, &mut self.stats)? {
                RewriteCommit::Obsolete => step.state = CleaningProgress::Obsolete,
                RewriteCommit::Nothing => {}
                RewriteCommit::Queued { bytes, stored } => {
                    step.bytes += bytes;
                    step.committed = Some(stored);
                }
            }
        }

        if step.state == CleaningProgress::Running {
            if rewrite.is_over() {
                step.state = CleaningProgress::Finished;
            } else {
                self.phase = CleaningPhase::Rewrite(rewrite);
            }
        }
        Ok(step)
    }
}
