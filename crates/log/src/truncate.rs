//! Truncation of a log: removes the end of a follower's log that diverges from the leader's, or restarts a
//! log at an offset (Kafka's `UnifiedLog.truncateTo`, `truncateFullyAndStartAt`).
//!
//! One atomic write restores all derived state too: extents, the time index, segments, leader epochs,
//! producers and transactions. What the stored state does not tell is read from the log: the last remaining
//! batches of the producers whose records are removed.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;

use super::compaction::gaps::Gaps;
use super::epochs::Epochs;
use super::owner::{Turn, Work};
use super::partition::{Inner, Partition, put_epochs};
use super::producers::Rebuilding;
use super::removal::{Permit, Reason};
use super::state::{Segment, delete_records};
use super::tier::RemoteStart;
use super::trim::ends_below;
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, Offset, ProducerId, TimestampMs};
use klamm_protocol::batch::BatchView;
use klamm_storage::{Durability, Key, KeyPrefix, Ops};

/// State in which a truncation leaves the log.
#[derive(Clone, Copy)]
pub(crate) enum Target<'a> {
    /// Without the records from this offset on.
    End(Offset),
    /// Empty, at this offset.
    Empty(Offset, Reason),
    /// Empty, after the records in tiered storage.
    AfterRemote(&'a RemoteStart),
}

/// Truncation in progress.
pub(crate) struct Truncation<'a> {
    turn: Turn,
    target: Target<'a>,
    phase: Phase,
}

enum Phase {
    Start,
    /// The writes that were queued at the start are stored.
    Settled,
    Planned(Box<Plan>),
    /// The log ends here.
    Applied(Offset),
}

/// Result of a step.
pub(crate) enum Progress {
    /// This must succeed before the next step. It blocks.
    Waits(Box<dyn FnOnce() -> Result<(), StorageError>>),
    GoesOn,
    /// The log ends here.
    Finished(Offset),
}

impl Truncation<'_> {
    pub fn step(&mut self) -> Result<Progress, StorageError> {
        let log = self.turn.partition();
        let write =
            |ops| Progress::Waits(Box::new(log.shared.store.start_blocking_commit(ops, Durability::Process)));
        let Some(mut inner) = self.turn.lock() else {
            let reloaded = || StorageError::Write("a write failed during the truncation".to_owned());
            return log.is_deleted().then(|| Progress::Finished(log.offsets().log_end)).ok_or_else(reloaded);
        };
        let mut ops = match (std::mem::replace(&mut self.phase, Phase::Settled), self.target) {
            (Phase::Start, _) => return Ok(write(Ops::new())),
            (Phase::Settled, Target::End(offset)) => {
                drop(inner);
                self.phase = Phase::Planned(Box::new(log.plan(offset)?));
                return Ok(Progress::GoesOn);
            }
            (Phase::Settled, Target::Empty(offset, reason)) => log.restart(&mut inner, offset, reason),
            (Phase::Settled, Target::AfterRemote(start)) => {
                let mut ops = log.restart(&mut inner, start.log_end, Reason::Tiered);
                log.adopt_remote(start, &mut inner, &mut ops);
                ops
            }
            (Phase::Planned(plan), _) => {
                let permit = log.permit(plan.end..inner.log_end, Reason::Diverged);
                log.apply(&mut inner, *plan, &permit)
            }
            (Phase::Applied(end), _) => return Ok(Progress::Finished(end)),
        };
        log.complete_truncation(&mut inner, &mut ops);
        self.phase = Phase::Applied(inner.log_end);
        Ok(write(ops))
    }
}

/// Changes of a truncation.
struct Plan {
    /// New end of the log, at the start of a batch.
    end: Offset,
    ops: Ops,
    /// Largest timestamp of the remaining records.
    largest_timestamp: TimestampMs,
    active: Segment,
    producers: Rebuilding,
}

/// Remaining part of the extent in which the log will end.
struct RemainingExtent {
    base_offset: Offset,
    bytes: Bytes,
}

impl Partition {
    /// Removes everything from `offset` on. A batch that starts below it is removed as a whole. A log that
    /// starts above it restarts there, empty. Returns the new log end offset once that is stored. Refuses
    /// appends meanwhile, and blocks for queued writes, reads and its own write, so do not call it on the
    /// runtime's threads.
    /// # Errors
    /// When the store cannot be read or written. The log is unchanged then.
    pub fn truncate_to(self: &Arc<Self>, offset: Offset) -> Result<Offset, StorageError> {
        self.truncate(Target::End(offset))
    }

    /// Runs all steps of a truncation, and returns the new log end offset.
    pub(crate) fn truncate(self: &Arc<Self>, target: Target<'_>) -> Result<Offset, StorageError> {
        self.preserve_from(match target {
            Target::End(offset) | Target::Empty(offset, _) => offset,
            Target::AfterRemote(start) => start.log_end,
        })?;
        let Some(mut truncation) = self.begin_truncation(target)? else { return Ok(self.offsets().log_end) };
        if let Target::End(offset) = truncation.target {
            self.diverge_at(&mut self.inner.lock(), offset);
        }
        loop {
            match truncation.step()? {
                Progress::Waits(stored) => stored()?,
                Progress::GoesOn => {}
                Progress::Finished(end) => return Ok(end),
            }
        }
    }

    /// Takes the turn for a truncation; `None` if there are no records to remove.
    pub(crate) fn begin_truncation<'a>(
        self: &Arc<Self>,
        target: Target<'a>,
    ) -> Result<Option<Truncation<'a>>, StorageError> {
        let mut inner = self.inner.lock();
        let target = match target {
            _ if inner.is_deleted => return Ok(None),
            Target::End(offset) if offset >= inner.log_end => {
                self.remove_empty_epochs(&mut inner);
                return Ok(None);
            }
            // The state of the producers at an offset in tiered storage is unknown, so the log starts over.
            Target::End(offset) if offset < inner.local_start => {
                Target::Empty(offset.min(inner.log_start), Reason::Diverged)
            }
            Target::End(_) | Target::Empty(..) | Target::AfterRemote(_) => target,
        };
        let turn = self.take_turn(&mut inner, Work::Truncation).ok_or_else(|| {
            let busy = || StorageError::Write("the log is already being truncated".to_owned());
            self.shared.store.failure().unwrap_or_else(busy)
        })?;
        Ok(Some(Truncation { turn, target, phase: Phase::Start }))
    }

    /// Removes leader epochs that started here without records. The current leader may not know them, and
    /// reports a divergence as long as they exist.
    fn remove_empty_epochs(&self, inner: &mut Inner) {
        let log_end = inner.log_end;
        let changes = inner.epochs.truncate_end(log_end);
        if !changes.deleted.is_empty() {
            let mut ops = Ops::new();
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
        self.truncate(Target::Empty(offset, self.reason_of_new_start())).map(drop)
    }

    fn reason_of_new_start(&self) -> Reason {
        if self.topic_id() == CLUSTER_METADATA_TOPIC_ID { Reason::Snapshot } else { Reason::LeaderLogStart }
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

    /// Waits for queued writes, because joined extents are unknown before.
    pub(crate) fn flush(&self) -> Result<(), StorageError> {
        self.shared.store.commit_blocking(Ops::new(), Durability::Process)
    }

    fn plan(&self, to: Offset) -> Result<Plan, StorageError> {
        let mut ops = Ops::new();
        let (mut end, mut removed, mut affected) = (to, Vec::new(), HashSet::new());
        let (mut kept, mut cut_at) = (None, None);
        let reader = self.shared.store.reader()?;
        let mut extents = reader.extents(self.id(), to);
        while let Some((extent_base, extent)) = extents.next_extent()? {
            let extent = Bytes::copy_from_slice(extent);
            let mut kept_bytes = 0;
            for batch in BatchView::all(&extent) {
                let batch = batch.map_err(|error| StorageError::Damaged(error.to_string()))?;
                if batch.last_offset() < to {
                    kept_bytes += batch.len();
                    continue;
                }
                end = end.min(batch.base_offset());
                removed.push((batch.base_offset(), batch.len() as u64));
                if batch.producer_id() >= 0 {
                    affected.insert(batch.producer_id());
                }
            }
            if kept_bytes == extent.len() {
                continue;
            }
            cut_at.get_or_insert(extent_base);
            if kept_bytes > 0 {
                kept = Some(RemainingExtent { base_offset: extent_base, bytes: extent.slice(..kept_bytes) });
            }
        }
        let cut_at = cut_at.unwrap_or(to);
        let live = kept.as_ref().filter(|kept| !ends_below(&kept.bytes, self.local_start()));
        self.cut_extents(cut_at, live, &mut ops);
        let last_entry = self.cut_time_index(cut_at, &mut ops)?;
        let kept_max = kept.as_ref().and_then(|kept| newest(&kept.bytes, Offset::MIN));
        let mut largest_timestamp = last_entry.map_or(TimestampMs::MIN, |(timestamp, _)| timestamp);
        if let (Some(kept), Some((timestamp, _))) = (&kept, kept_max)
            && timestamp > largest_timestamp
        {
            let key = Key::TimeIndex { partition: self.id(), timestamp };
            ops.put(&key, kept.base_offset.to_be_bytes().to_vec());
            largest_timestamp = timestamp;
        }
        let active = self.segment_after(end, &removed, kept.as_ref(), last_entry)?;
        let producers = self.rebuild(end, affected)?;
        Ok(Plan { end, ops, largest_timestamp, active, producers })
    }

    fn cut_extents(&self, cut_at: Offset, kept: Option<&RemainingExtent>, ops: &mut Ops) {
        let partition = self.id();
        let key = |base_offset| Key::Extent { partition, base_offset };
        let first_gone = match kept {
            Some(kept) => {
                // A copy, so that the write does not keep the removed part in memory.
                ops.put(&key(kept.base_offset), Bytes::copy_from_slice(&kept.bytes));
                kept.base_offset + 1
            }
            None => cut_at,
        };
        ops.delete_range(&key(first_gone), &key(Offset::MAX));
    }

    /// Removes the entries of the time index from this extent on. Returns the last remaining entry.
    fn cut_time_index(
        &self,
        cut_at: Offset,
        ops: &mut Ops,
    ) -> Result<Option<(TimestampMs, Offset)>, StorageError> {
        let partition = self.id();
        let mut last = None;
        for entry in self.shared.store.reader()?.scan(&KeyPrefix::TimeIndexOf { partition }) {
            let (Key::TimeIndex { timestamp, .. }, value) = entry? else { break };
            let offset = <[u8; 8]>::try_from(&value[..]).map(Offset::from_be_bytes);
            let offset =
                offset.map_err(|_| StorageError::Damaged("truncated entry of the time index".to_owned()))?;
            if offset >= cut_at {
                let key = |timestamp| Key::TimeIndex { partition, timestamp };
                ops.delete_range(&key(timestamp), &key(TimestampMs::MAX));
                ops.delete(&key(TimestampMs::MAX));
                break;
            }
            last = Some((timestamp, offset));
        }
        Ok(last)
    }

    /// Returns the active segment of a log that ends at `end`.
    fn segment_after(
        &self,
        end: Offset,
        removed: &[(Offset, u64)],
        kept: Option<&RemainingExtent>,
        last_entry: Option<(TimestampMs, Offset)>,
    ) -> Result<Segment, StorageError> {
        let (mut segment, next_base) = {
            let inner = self.inner.lock();
            let mut segments = inner.closed.iter().chain(std::iter::once(&inner.active)).rev();
            let mut next_base = Offset::MAX;
            let found = segments.find(|segment| {
                let is_it = segment.base_offset <= end;
                if !is_it {
                    next_base = segment.base_offset;
                }
                is_it
            });
            (found.copied().unwrap_or_else(|| Segment::new(end, inner.active.created_ms)), next_base)
        };
        let gone = removed.iter().filter(|(offset, _)| (segment.base_offset..next_base).contains(offset));
        segment.size_bytes = segment.size_bytes.saturating_sub(gone.map(|(_, bytes)| bytes).sum());
        if segment.size_bytes == 0 || segment.base_offset == end {
            return Ok(Segment {
                modified_ms: segment.modified_ms,
                ..Segment::new(segment.base_offset, segment.created_ms)
            });
        }
        if segment.max_timestamp_offset >= end {
            let newest = self.newest_between(segment.base_offset, end, kept, last_entry)?;
            (segment.max_timestamp, segment.max_timestamp_offset) = newest.unwrap_or((-1, -1));
        }
        Ok(segment)
    }

    /// Returns the largest timestamp from `base` up to `end`, and the base offset of the first batch that has
    /// it.
    fn newest_between(
        &self,
        base: Offset,
        end: Offset,
        kept: Option<&RemainingExtent>,
        last_entry: Option<(TimestampMs, Offset)>,
    ) -> Result<Option<(TimestampMs, Offset)>, StorageError> {
        let in_kept = kept.and_then(|kept| newest(&kept.bytes, base));
        // The time index knows the extent with the largest timestamp before that one, which saves reading the
        // others.
        if let Some((timestamp, extent)) = last_entry.filter(|(_, extent)| *extent >= base) {
            let reader = self.shared.store.reader()?;
            let mut extents = reader.extents(self.id(), extent);
            let found = match extents.next_extent()? {
                Some((_, bytes)) => newest(bytes, base),
                None => None,
            };
            if found.is_some_and(|(found, _)| found == timestamp) {
                return Ok(later(found, in_kept));
            }
        }
        let mut largest = None;
        let reader = self.shared.store.reader()?;
        let mut extents = reader.extents(self.id(), base);
        let kept_base = kept.map_or(end, |kept| kept.base_offset);
        while let Some((offset, bytes)) = extents.next_extent()? {
            if offset >= kept_base {
                break;
            }
            largest = later(largest, newest(bytes, base));
        }
        Ok(later(largest, in_kept))
    }

    /// Reads backwards to restore the state of the producers whose batches are removed.
    fn rebuild(&self, end: Offset, affected: HashSet<ProducerId>) -> Result<Rebuilding, StorageError> {
        let local_start = self.local_start();
        let mut rebuilding = self.inner.lock().producers.rebuilding(end, affected);
        let mut before = end;
        while before > local_start && !rebuilding.is_done() {
            let reader = self.shared.store.reader()?;
            let mut extents = reader.extents(self.id(), before - 1);
            let Some((base, extent)) = extents.next_extent()? else { break };
            if base >= before {
                break;
            }
            let extent = Bytes::copy_from_slice(extent);
            let batches: Result<Vec<_>, _> = BatchView::all(&extent).collect();
            let batches = batches.map_err(|error| StorageError::Damaged(error.to_string()))?;
            for batch in batches.iter().rev().filter(|batch| batch.last_offset() < end) {
                rebuilding.process(batch);
            }
            before = base;
        }
        Ok(rebuilding)
    }

    /// Applies the changes in memory, and returns those for the store.
    fn apply(&self, inner: &mut Inner, plan: Plan, _: &Permit) -> Ops {
        let Plan { end, mut ops, largest_timestamp, active, producers } = plan;
        let partition = self.id();
        while inner.closed.back().is_some_and(|segment| segment.base_offset >= active.base_offset) {
            if let Some(segment) = inner.closed.pop_back() {
                ops.delete(&Key::Segment { partition, base_offset: segment.base_offset });
            }
        }
        inner.active = active;
        inner.largest_timestamp = largest_timestamp;
        let changes = inner.epochs.truncate_end(end);
        put_epochs(&mut ops, partition, changes);
        inner.producers.truncate(producers, end, partition, &mut ops);
        if inner.cleaned_to.is_some_and(|cleaned_to| cleaned_to > end) {
            inner.cleaned_to = Some(end);
            ops.put(&Key::CleanerCheckpoint { partition }, end.to_be_bytes().to_vec());
        }
        self.put_gaps(inner.gaps.below(end), inner, &mut ops);
        (inner.log_end, inner.stored_end) = (end, end);
        // The log may have started within a removed batch.
        (inner.log_start, inner.local_start) = (inner.log_start.min(end), inner.local_start.min(end));
        inner.trimmed_to = inner.trimmed_to.min(end);
        inner.copied_end = inner.copied_end.filter(|copied_end| *copied_end <= end);
        inner.high_watermark = inner.high_watermark.min(end);
        self.tail.truncate(end);
        ops
    }

    /// Empties the log in memory, and returns the changes for the store.
    fn restart(&self, inner: &mut Inner, offset: Offset, reason: Reason) -> Ops {
        let partition = self.id();
        let now_ms = self.shared.clock.now_ms();
        let mut ops = Ops::new();
        delete_records(&mut ops, partition, &self.permit(inner.local_start..inner.log_end, reason));
        inner.epochs = Epochs::default();
        inner.producers.clear();
        inner.closed.clear();
        inner.active = Segment::new(offset, now_ms);
        (inner.cleaned_to, inner.gaps, inner.largest_timestamp) = (None, Gaps::default(), TimestampMs::MIN);
        (inner.log_start, inner.log_end, inner.stored_end) = (offset, offset, offset);
        (inner.local_start, inner.copied_end, inner.high_watermark) = (offset, None, offset);
        inner.trimmed_to = offset;
        self.tail.clear();
        klamm_base::info!(partition = self.name(), offset, "log restarted");
        ops
    }

    /// It cannot fail, because the state in memory has changed already.
    fn complete_truncation(&self, inner: &mut Inner, ops: &mut Ops) {
        inner.truncations += 1;
        inner.uncommitted_bytes = 0;
        if !self.stored_view_end().is_ok_and(|covered| covered <= Some(inner.log_end)) {
            // The coordinator's view may contain removed records. The next leader rebuilds it.
            ops.delete(&Key::CoordinatorView { partition: self.id() });
        }
        ops.put(&Key::PartitionState { partition: self.id() }, inner.state().encode());
        inner.wake();
    }
}

/// Returns the largest timestamp in an extent, of batches with records from `from` on, and the first batch that has it.
fn newest(extent: &[u8], from: Offset) -> Option<(TimestampMs, Offset)> {
    let bytes = Bytes::copy_from_slice(extent);
    let batches = BatchView::all(&bytes).map_while(Result::ok).filter(|batch| batch.last_offset() >= from);
    batches.fold(None, |newest, batch| later(newest, Some((batch.max_timestamp(), batch.base_offset()))))
}

/// Returns the later of two timestamps, and the first of equal ones.
fn later(
    one: Option<(TimestampMs, Offset)>,
    other: Option<(TimestampMs, Offset)>,
) -> Option<(TimestampMs, Offset)> {
    match (one, other) {
        (Some(one), Some(other)) => Some(if other.0 > one.0 { other } else { one }),
        (one, other) => one.or(other),
    }
}
