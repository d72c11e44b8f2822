//! Truncation of a log: removes the end of a follower's log that diverges from the leader's, or restarts a
//! log at an offset (Kafka's `UnifiedLog.truncateTo`, `truncateFullyAndStartAt`).
//!
//! One atomic write restores all derived state too: extents, the time index, segments, leader epochs,
//! producers and transactions. What the stored state does not tell is read from the log: the last remaining
//! batches of the producers whose records are removed.

use std::sync::Arc;

use super::Partition;
use super::inner::PartitionInner;
use super::lease::MaintenanceLease;
use super::remote_log::RemoteStart;
use super::truncation_plan::TruncationPlan;
use crate::epochs::{LeaderEpochCache, put_epochs};
use crate::gaps::CompactionGaps;
use crate::owner::MaintenanceKind;
use crate::removal::{RemovalPermit, RemovalReason};
use crate::state::{Segment, delete_records};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, Offset, TimestampMs};
use klamm_storage::{Durability, StoreKey, WriteBatch};

/// State in which a truncation leaves the log.
#[derive(Clone, Copy)]
pub(crate) enum TruncationTarget<'a> {
    /// Without the records from this offset on.
    End(Offset),
    /// Empty, at this offset.
    Empty(Offset, RemovalReason),
    /// Empty, after the records in tiered storage.
    AfterRemote(&'a RemoteStart),
}

/// Truncation in progress.
pub(crate) struct LogTruncation<'a> {
    lease: MaintenanceLease,
    target: TruncationTarget<'a>,
    phase: TruncationPhase,
}

/// Progress of a [`LogTruncation`], in this order.
enum TruncationPhase {
    Start,
    /// The writes that were queued at the start are stored.
    Settled,
    /// The changes are known. Only a truncation to an offset needs this phase.
    Planned(Box<TruncationPlan>),
    /// The changes are made, and the log ends here.
    Applied(Offset),
}

/// Result of a step.
pub(crate) enum TruncationStep {
    /// This must succeed before the next step. It blocks.
    Waits(Box<dyn FnOnce() -> Result<(), StorageError>>),
    /// The next step can follow at once.
    GoesOn,
    /// The log ends here.
    Finished(Offset),
}

impl LogTruncation<'_> {
    /// Runs the next phase. The lock is released between the steps.
    pub fn step(&mut self) -> Result<TruncationStep, StorageError> {
        let log = self.lease.partition();
        let Some(mut inner) = self.lease.lock() else {
            // Only a deletion and the reload after a failed write revoke the lease.
            if log.is_deleted() {
                return Ok(TruncationStep::Finished(log.offsets().log_end));
            }
            return Err(StorageError::Write("a write failed during the truncation".to_owned()));
        };

        let mut ops = match std::mem::replace(&mut self.phase, TruncationPhase::Settled) {
            TruncationPhase::Start => return Ok(start_write(log, WriteBatch::new())),
            TruncationPhase::Settled => match self.target {
                TruncationTarget::End(offset) => {
                    drop(inner);
                    self.phase = TruncationPhase::Planned(Box::new(log.plan_truncation(offset)?));
                    return Ok(TruncationStep::GoesOn);
                }
                TruncationTarget::Empty(offset, reason) => log.restart(&mut inner, offset, reason),
                TruncationTarget::AfterRemote(start) => {
                    let mut ops = log.restart(&mut inner, start.log_end, RemovalReason::Tiered);
                    log.adopt_remote(start, &mut inner, &mut ops);
                    ops
                }
            },
            TruncationPhase::Planned(plan) => {
                let permit = log.permit(plan.end..inner.log_end, RemovalReason::Diverged);
                log.apply_truncation(&mut inner, *plan, &permit)
            }
            TruncationPhase::Applied(end) => return Ok(TruncationStep::Finished(end)),
        };

        log.complete_truncation(&mut inner, &mut ops);
        self.phase = TruncationPhase::Applied(inner.log_end);
        Ok(start_write(log, ops))
    }
}

/// Queues a write, for which the caller waits before the next step.
fn start_write(log: &Partition, ops: WriteBatch) -> TruncationStep {
    TruncationStep::Waits(Box::new(log.shared.store.start_blocking_commit(ops, Durability::Process)))
}

impl Partition {
    /// Removes everything from `offset` on. A batch that starts below it is removed as a whole. A log that
    /// starts above it restarts there, empty. Returns the new log end offset once that is stored. Refuses
    /// appends meanwhile, and blocks for queued writes, reads and its own write, so do not call it on the
    /// runtime's threads.
    ///
    /// # Errors
    /// When the store cannot be read or written. The log is unchanged then.
    pub fn truncate_to(self: &Arc<Self>, offset: Offset) -> Result<Offset, StorageError> {
        self.truncate(TruncationTarget::End(offset))
    }

    /// Runs all steps of a truncation, and returns the new log end offset.
    pub(crate) fn truncate(self: &Arc<Self>, target: TruncationTarget<'_>) -> Result<Offset, StorageError> {
        let removed_from = match target {
            TruncationTarget::End(offset) | TruncationTarget::Empty(offset, _) => offset,
            TruncationTarget::AfterRemote(start) => start.log_end,
        };
        self.preserve_from(removed_from)?;

        let Some(mut truncation) = self.begin_truncation(target)? else { return Ok(self.offsets().log_end) };
        if let TruncationTarget::End(offset) = truncation.target {
            self.mark_stale_if_diverging(&mut self.inner.lock(), offset);
        }

        loop {
            match truncation.step()? {
                TruncationStep::Waits(wait_until_stored) => wait_until_stored()?,
                TruncationStep::GoesOn => {}
                TruncationStep::Finished(end) => return Ok(end),
            }
        }
    }

    /// Takes the lease for a truncation; `None` if there are no records to remove.
    pub(crate) fn begin_truncation<'a>(
        self: &Arc<Self>,
        target: TruncationTarget<'a>,
    ) -> Result<Option<LogTruncation<'a>>, StorageError> {
        let mut inner = self.inner.lock();
        if inner.is_deleted {
            return Ok(None);
        }

        let target = match target {
            TruncationTarget::End(offset) if offset >= inner.log_end => {
                self.remove_empty_epochs(&mut inner);
                return Ok(None);
            }
            // The state of the producers at an offset in tiered storage is unknown, so the log starts over.
            TruncationTarget::End(offset) if offset < inner.local_start => {
                TruncationTarget::Empty(offset.min(inner.log_start), RemovalReason::Diverged)
            }
            TruncationTarget::End(_) | TruncationTarget::Empty(..) | TruncationTarget::AfterRemote(_) => {
                target
            }
        };

        let Some(lease) = self.take_lease(&mut inner, MaintenanceKind::Truncation) else {
            return Err(match self.shared.store.failure() {
                Some(failure) => failure,
                None => StorageError::Write("the log is already being truncated".to_owned()),
            });
        };
        Ok(Some(LogTruncation { lease, target, phase: TruncationPhase::Start }))
    }

    /// Removes leader epochs that started here without records. The current leader may not know them, and
    /// reports a divergence as long as they exist.
    fn remove_empty_epochs(&self, inner: &mut PartitionInner) {
        let log_end = inner.log_end;
        let changes = inner.epochs.truncate_end(log_end);
        if !changes.deleted.is_empty() {
            let mut ops = WriteBatch::new();
            put_epochs(&mut ops, self.id(), changes);
            // If this write is lost, the leader reports the divergence again.
            drop(self.shared.store.commit(ops, Durability::Process));
        }
    }

    /// Removes all records and restarts the log at an offset. Blocks like [`Self::truncate_to`].
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn restart_log_at(self: &Arc<Self>, offset: Offset) -> Result<(), StorageError> {
        self.truncate(TruncationTarget::Empty(offset, self.reason_of_new_start())).map(drop)
    }

    /// Returns why a caller outside the log moves its start: only the metadata log has snapshots.
    pub(super) fn reason_of_new_start(&self) -> RemovalReason {
        if self.topic_id() == CLUSTER_METADATA_TOPIC_ID {
            RemovalReason::Snapshot
        } else {
            RemovalReason::LeaderLogStart
        }
    }

    /// Removes records below a committed offset, for example because a snapshot contains them. Returns the
    /// log start.
    ///
    /// # Errors
    /// `OFFSET_OUT_OF_RANGE` if the offset is above the high watermark.
    pub fn delete_before(&self, before: Offset) -> Result<Offset, ApiError> {
        let mut inner = self.inner.lock();
        if before > inner.high_watermark {
            return Err(ErrorCode::OffsetOutOfRange.into());
        }
        if before > inner.log_start && self.accepts_changes(&inner) {
            drop(self.move_log_start(&mut inner, before, self.reason_of_new_start()));
        }
        Ok(inner.log_start)
    }

    /// Applies the changes in memory, and returns those for the store.
    fn apply_truncation(
        &self,
        inner: &mut PartitionInner,
        plan: TruncationPlan,
        _: &RemovalPermit,
    ) -> WriteBatch {
        let TruncationPlan { end, mut ops, largest_timestamp, active, producers } = plan;
        let partition = self.id();

        while let Some(segment) =
            inner.closed.pop_back_if(|segment| segment.base_offset >= active.base_offset)
        {
            ops.delete(&StoreKey::Segment { partition, base_offset: segment.base_offset });
        }
        inner.active = active;
        inner.largest_timestamp = largest_timestamp;

        put_epochs(&mut ops, partition, inner.epochs.truncate_end(end));
        inner.producers.truncate(producers, end, partition, &mut ops);

        if inner.cleaned_to.is_some_and(|cleaned_to| cleaned_to > end) {
            inner.cleaned_to = Some(end);
            ops.put(&StoreKey::CleanerCheckpoint { partition }, end.to_be_bytes().to_vec());
        }
        self.put_gaps(inner.gaps.below(end), inner, &mut ops);

        inner.positions.truncate_to(end);
        inner.trimmed_to = inner.trimmed_to.min(end);
        inner.copied_end = inner.copied_end.filter(|copied_end| *copied_end <= end);
        self.tail.truncate(end);
        ops
    }

    /// Empties the log in memory, and returns the changes for the store.
    fn restart(&self, inner: &mut PartitionInner, offset: Offset, reason: RemovalReason) -> WriteBatch {
        let partition = self.id();
        let now_ms = self.shared.clock.now_ms();
        let mut ops = WriteBatch::new();
        let permit = self.permit(inner.local_start..inner.log_end, reason);
        delete_records(&mut ops, partition, &permit);

        inner.positions.restart_at(offset);
        inner.trimmed_to = offset;
        inner.copied_end = None;

        inner.epochs = LeaderEpochCache::default();
        inner.producers.clear();
        inner.closed.clear();
        inner.active = Segment::new(offset, now_ms);
        inner.largest_timestamp = TimestampMs::MIN;
        inner.cleaned_to = None;
        inner.gaps = CompactionGaps::default();
        self.tail.clear();

        tracing::info!(partition = self.name(), offset, "log restarted");
        ops
    }

    /// Does what every kind of truncation needs. It cannot fail, because the state in memory has changed already.
    fn complete_truncation(&self, inner: &mut PartitionInner, ops: &mut WriteBatch) {
        inner.truncations += 1;
        inner.uncommitted_bytes = 0;

        let is_view_valid = match self.stored_view_end() {
            Ok(view_end) => view_end.is_none_or(|view_end| view_end <= inner.log_end),
            Err(_) => false,
        };
        if !is_view_valid {
            // The coordinator's view may contain removed records. The next leader rebuilds it.
            ops.delete(&StoreKey::CoordinatorView { partition: self.id() });
        }

        self.put_state(inner, ops);
        inner.wake();
    }
}
