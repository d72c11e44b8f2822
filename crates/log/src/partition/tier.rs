//! Part of a log in tiered storage. The records from the log start to the local start offset exist only there, while
//! the leader epochs still cover the whole log.
//!
//! The log decides nothing about the tiers. A [`RemoteLog`] reads its [`TierState`], and tells it what to delete.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use super::Partition;
use super::inner::PartitionInner;
use super::remote_log::{RemoteLog, RemoteStart};
use super::truncate::TruncationTarget;
use crate::epochs::put_epochs;
use crate::removal::RemovalReason;
use crate::state::Segment;
use crate::types::{FoundOffset, LogOffsets, LogRead, OffsetQuery, ReadUpTo};
use crate::watch::PartitionWatch;
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, Offset, TimestampMs};
use klamm_storage::{Durability, WriteBatch};

/// Interval at which a read asks again for records whose download has not started.
const RETRY_MS: i64 = 500;
/// Time by which a producer's clock may be ahead for its timestamps to count as the time of the write.
const SKEW_MS: i64 = 5_000;

/// Segment of the local log. Its first records may be deleted, and still count for its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalSegment {
    pub start: Offset,
    /// Offset after its last record.
    pub end: Offset,
    pub bytes: u64,
    /// Timestamp that retention uses.
    pub largest_timestamp: TimestampMs,
    /// Broker's time of the last write.
    pub modified_ms: TimestampMs,
}

/// Snapshot of a log for decisions about its tiers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TierState {
    pub offsets: LogOffsets,
    pub local_start: Offset,
    /// Start offsets of the leader epochs.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The last one is the active segment.
    pub segments: Vec<LocalSegment>,
    /// Broker's time when the active segment began.
    pub rolled_ms: TimestampMs,
    /// Changes with every truncation, after which the rest of this snapshot is invalid.
    pub generation: u32,
}

impl Partition {
    /// Returns the first offset on this broker's disk.
    pub fn local_start(&self) -> Offset {
        self.inner.lock().local_start
    }

    /// True if the record at this offset exists only in tiered storage.
    pub fn is_remote(&self, offset: Offset) -> bool {
        let inner = self.inner.lock();
        (inner.log_start..inner.local_start).contains(&offset)
    }

    /// Returns the start offsets of the leader epochs.
    pub fn epochs(&self) -> Vec<(LeaderEpoch, Offset)> {
        self.inner.lock().epochs.entries().to_vec()
    }

    /// Returns a snapshot of the log for decisions about its tiers.
    pub fn tier_state(&self) -> TierState {
        let inner = self.inner.lock();
        let to_local_segment = |(segment, end): (&Segment, Offset)| LocalSegment {
            start: segment.base_offset,
            end,
            bytes: segment.size_bytes,
            largest_timestamp: segment.largest_timestamp(),
            modified_ms: segment.modified_ms,
        };
        TierState {
            offsets: inner.offsets(),
            local_start: inner.local_start,
            epochs: inner.epochs.entries().to_vec(),
            segments: inner.segments().map(to_local_segment).collect(),
            rolled_ms: inner.active.created_ms,
            generation: inner.truncations,
        }
    }

    /// Returns when this broker wrote the oldest record that is not known to be in tiered storage; `None` without one.
    ///
    /// The log has no such time for a record. The first timestamp of its segment stands for it, if the segment was open at that
    /// time, and otherwise the segment's creation.
    pub fn uncopied_since_ms(&self) -> Option<TimestampMs> {
        let inner = self.inner.lock();
        let start = inner.copied_end.unwrap_or(0).max(inner.local_start);
        let (segment, _) = inner.segments().find(|(segment, end)| *end > start && segment.size_bytes > 0)?;

        let Segment { first_timestamp, created_ms, modified_ms, .. } = *segment;
        let is_plausible = (created_ms..=modified_ms + SKEW_MS).contains(&first_timestamp);
        Some(if is_plausible { first_timestamp.min(modified_ms) } else { created_ms })
    }

    /// Returns the present [`TierState::generation`].
    pub fn generation(&self) -> u32 {
        self.inner.lock().truncations
    }

    /// True if the log is unchanged below its end since the snapshot with this [`TierState::generation`].
    pub fn is_generation(&self, generation: u32) -> bool {
        self.can_change(&self.inner.lock(), generation)
    }

    fn can_change(&self, inner: &PartitionInner, generation: u32) -> bool {
        inner.truncations == generation && self.accepts_changes(inner)
    }

    /// Deletes the local records below an offset up to which tiered storage has them. Does nothing after a truncation. May
    /// block on the disk.
    pub fn delete_local_before(&self, before: Offset, generation: u32) {
        let mut inner = self.inner.lock();
        if !self.can_change(&inner, generation)
            || before <= inner.local_start
            || before > inner.high_watermark
        {
            return;
        }

        let mut ops = WriteBatch::new();
        let permit = self.permit(inner.local_start..before, RemovalReason::Tiered);
        self.move_local_start(&mut inner, before, &mut ops, &permit);
        self.put_state(&inner, &mut ops);
        drop(self.shared.store.commit(ops, Durability::Process));
    }

    /// Moves the log start of both tiers. Does nothing after a truncation. May block on the disk.
    pub fn expire_before(&self, before: Offset, generation: u32) {
        self.expire(before, generation, RemovalReason::Retention);
    }

    fn expire(&self, before: Offset, generation: u32, reason: RemovalReason) {
        let mut inner = self.inner.lock();
        if self.can_change(&inner, generation) && before > inner.log_start && before <= inner.high_watermark {
            drop(self.move_log_start(&mut inner, before, reason));
        }
    }

    /// Gives up the records that exist only in tiered storage. May block on the disk.
    pub fn drop_remote_records(&self) {
        let generation = self.generation();
        let local_start = self.local_start();
        self.set_copied_end(None, generation);
        self.expire(local_start, generation, RemovalReason::TieringDisabled);
    }

    /// Moves the log start at once, as the topic may be tiered again before the next round. This drops no later records:
    /// a replica gives up local ones only with current metadata.
    pub(crate) fn on_tiering_disabled(&self) {
        if self.remote().is_ok_and(|remote| remote.is_running()) {
            self.drop_remote_records();
        }
    }

    /// Closes the active segment if it starts at this offset and has records.
    pub fn roll_segment(&self, start: Offset, generation: u32) {
        let now_ms = self.shared.clock.now_ms();
        let mut inner = self.inner.lock();
        if self.can_change(&inner, generation) && inner.active.base_offset == start && inner.log_end > start {
            self.close_active_segment(&mut inner, now_ms);
        }
    }

    /// Notes that tiered storage has the records below this offset; `None` once it has none.
    pub fn set_copied_end(&self, end: Option<Offset>, generation: u32) {
        let mut inner = self.inner.lock();
        if !self.can_change(&inner, generation) {
            return;
        }

        inner.copied_end = match end {
            Some(_) => end.max(inner.copied_end),
            None => None,
        };
    }

    /// Removes all local records, and continues after those in tiered storage. Blocks like [`Self::truncate_to`].
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn restart_after_remote(self: &Arc<Self>, start: &RemoteStart) -> Result<(), StorageError> {
        self.truncate(TruncationTarget::AfterRemote(start)).map(drop)
    }

    /// Gives a restarted log the state of its records in tiered storage.
    pub(crate) fn adopt_remote(&self, start: &RemoteStart, inner: &mut PartitionInner, ops: &mut WriteBatch) {
        inner.positions.include_remote_records(start.log_start.clamp(0, start.log_end));

        for (epoch, offset) in start.epochs.iter().filter(|(_, offset)| *offset < start.log_end) {
            put_epochs(ops, self.id(), inner.epochs.assign(*epoch, *offset));
        }
        let log_start = inner.log_start;
        put_epochs(ops, self.id(), inner.epochs.truncate_front(log_start));
        inner.positions.observe_leader_epoch(inner.epochs.latest().unwrap_or(0));

        let producers: HashMap<_, _> =
            start.producers.iter().map(|entry| (entry.producer_id, *entry)).collect();
        inner.producers.adopt(&producers, self.id(), ops);
    }

    /// Wakes the fetches that wait for this partition.
    pub fn notify_readers(&self) {
        self.inner.lock().wake();
    }

    /// Returns the tiered storage of this broker.
    ///
    /// # Errors
    /// `KAFKA_STORAGE_ERROR` if it has none.
    pub fn remote(&self) -> Result<Arc<dyn RemoteLog>, ApiError> {
        self.shared.remote.get().and_then(Weak::upgrade).ok_or_else(|| {
            let message = format!(
                "Partition {} has records in tiered storage, which this broker is not configured for: set --remote",
                self.name()
            );
            ApiError::with(ErrorCode::KafkaStorageError, message)
        })
    }

    /// Like [`Self::read`] up to the high watermark, but waits for records in tiered storage.
    ///
    /// # Errors
    /// Those of [`Self::read`].
    pub async fn read_any_tier(
        self: &Arc<Self>,
        offset: Offset,
        max_bytes: usize,
    ) -> Result<LogRead, ApiError> {
        let watch = Arc::new(PartitionWatch::default());
        self.watch(&watch, 0);

        loop {
            let log = Arc::clone(self);
            let reading = move || log.read(offset, max_bytes, true, ReadUpTo::HighWatermark);
            let read = tokio::task::spawn_blocking(reading).await.or(Err(ErrorCode::KafkaStorageError))??;
            if !read.is_empty() || !self.is_remote(offset) {
                return Ok(read);
            }

            // No download has started, and none will notify, if the memory for them is in use.
            let clock = self.shared.clock.real_clock();
            tokio::select! {
                () = watch.changed(u64::MAX) => {}
                () = clock.sleep_for(RETRY_MS) => {}
            }
            watch.take();
        }
    }

    /// Like [`Self::offset_for`], but a search by timestamp includes tiered storage.
    ///
    /// # Errors
    /// When the store or tiered storage cannot be read.
    pub async fn offset_in_any_tier(
        self: &Arc<Self>,
        query: OffsetQuery,
    ) -> Result<Option<FoundOffset>, ApiError> {
        let OffsetQuery::Timestamp(target) = query else { return self.offset_for(query) };

        loop {
            let local_start = self.local_start();
            if self.is_remote(local_start - 1)
                && let Some(found) = self.remote()?.search(Arc::clone(self), target, local_start).await?
            {
                return Ok(Some(found));
            }

            let found = self.offset_for(query)?;
            // Records that left the disk meanwhile were in neither search.
            if !self.is_remote(local_start) {
                return Ok(found);
            }
        }
    }
}
