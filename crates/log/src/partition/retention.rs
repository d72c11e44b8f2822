//! Deletion of old records: by time, by size, and on request (DeleteRecords).
//!
//! Kafka deletes whole segment files. klamm has none, but tracks segments by the same rules (`segment.bytes`,
//! `segment.ms`), so that the same records are deleted at the same time. Retention removes whole segments,
//! oldest first, and the active one only by time. Records below the log start are deleted at once, even
//! within a segment. The log size includes segments that are deleted in part.
//!
//! Unlike Kafka, retention does not wait until a whole segment is committed, but deletes it up to the high watermark.
//! On full disks, the rest cannot be replicated before that space is free.
//!
//! Only the leader deletes by time, and its followers adopt its log start. A later leader's log start is adopted too, so one
//! follower's mistake would otherwise reach all replicas.
//!
//! A deletion only moves the log start, below which nothing is read. [`trim`](super::trim) removes the records.

use std::sync::Arc;

use super::Partition;
use super::inner::PartitionInner;
use crate::epochs::put_epochs;
use crate::removal::{RemovalPermit, RemovalReason};
use crate::state::Segment;
use crate::types::Acks;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{Offset, TimestampMs};
use klamm_storage::{CommitFuture, Durability, StoreKey, WriteBatch, WritePurpose};

/// `DeleteRecordsRequest.HIGH_WATERMARK`.
const HIGH_WATERMARK: Offset = -1;

impl Partition {
    /// Moves the log start to `before` (-1 for the high watermark) and deletes everything below. Returns the
    /// log start once that is stored.
    ///
    /// # Errors
    /// `OFFSET_OUT_OF_RANGE` above the high watermark; `POLICY_VIOLATION` if the topic is compacted but not
    /// deleted.
    pub async fn delete_records(self: &Arc<Self>, before: Offset) -> Result<Offset, ApiError> {
        let (log_start, committed) = self.start_delete_records(before)?;
        committed.await?;
        Ok(log_start)
    }

    /// Moves the log start in memory. Returns it, and the write that stores it.
    fn start_delete_records(&self, before: Offset) -> Result<(Offset, CommitFuture), ApiError> {
        let config = self.log_config();
        if !config.deletes && config.compacts {
            let message = format!(
                "Records of partition {} cannot be deleted due to the configured policy",
                self.name()
            );
            return Err(ApiError::with(ErrorCode::PolicyViolation, message));
        }

        let mut inner = self.inner.lock();
        self.check_writable(&inner, WritePurpose::Metadata).map_err(ApiError::from)?;
        inner.role.check_append(Acks::Leader, 1, self.name()).map_err(ApiError::from)?;

        let before = if before == HIGH_WATERMARK { inner.high_watermark } else { before };
        if before < 0 || before > inner.high_watermark {
            let message = format!(
                "Cannot increment the log start offset to {before} of partition {} since it is \
                 larger than the high watermark {}",
                self.name(),
                inner.high_watermark
            );
            return Err(ApiError::with(ErrorCode::OffsetOutOfRange, message));
        }

        if before <= inner.log_start {
            // The deletion that has moved the log start may still be queued.
            return Ok((inner.log_start, self.shared.store.commit(WriteBatch::new(), Durability::Process)));
        }
        Ok((before, self.move_log_start(&mut inner, before, RemovalReason::DeleteRecords)))
    }

    /// Applies the topic's retention settings. Without a time, only the limit by size applies.
    pub(crate) fn apply_retention(&self, expiry_ms: Option<TimestampMs>) {
        self.catch_up_trimming(&mut self.inner.lock());

        let config = self.log_config();
        // Tiered storage applies the retention of its topics, to both tiers.
        if !config.deletes || self.is_held() || (config.is_tiered && self.shared.remote.get().is_some()) {
            return;
        }

        let mut inner = self.inner.lock();
        if !self.accepts_changes(&inner) {
            return;
        }

        let expired_by_size = size_breach_end(&inner, config.retention_bytes);
        let mut expired_by_time = expiry_ms
            .map_or(0, |now_ms| time_breach_end(&inner, config.retention_ms, now_ms, expired_by_size));
        if inner.role.leadership().is_none() {
            // This still closes an active segment whose records the leader has deleted.
            expired_by_time = expired_by_time.min(inner.log_start);
        }
        let before = expired_by_size.max(expired_by_time).min(inner.high_watermark);
        if before <= inner.log_start && before <= inner.active.base_offset {
            return;
        }

        if before > inner.active.base_offset {
            // The active segment has expired too, and a new one starts.
            self.close_active_segment(&mut inner, self.shared.clock.now_ms());
        }
        drop(self.move_log_start(&mut inner, before, RemovalReason::Retention));
    }

    /// Starts a new segment without an append.
    pub(crate) fn close_active_segment(&self, inner: &mut PartitionInner, now_ms: TimestampMs) {
        let mut ops = WriteBatch::new();
        inner.roll(self.id(), now_ms, &mut ops);
        self.put_state(inner, &mut ops);
        drop(self.shared.store.commit(ops, Durability::Process));
    }

    /// Removes the state of inactive producers.
    pub(crate) fn expire_producers(&self, now_ms: TimestampMs, expiration_ms: i64) {
        let mut inner = self.inner.lock();
        if !self.accepts_changes(&inner) {
            return;
        }

        let expired = inner.producers.expire(now_ms, expiration_ms);
        if expired.is_empty() {
            return;
        }

        let mut ops = WriteBatch::new();
        for producer_id in expired {
            ops.delete(&StoreKey::Producer { partition: self.id(), producer_id });
        }
        drop(self.shared.store.commit(ops, Durability::Process));
    }

    /// Deletes everything below an offset between the log start and the high watermark. The caller holds the lock.
    pub(crate) fn move_log_start(
        &self,
        inner: &mut PartitionInner,
        before: Offset,
        reason: RemovalReason,
    ) -> CommitFuture {
        let permit = self.permit(inner.log_start..before, reason);
        let mut ops = WriteBatch::new();

        if before >= inner.local_start {
            self.move_local_start(inner, before, &mut ops, &permit);
        }
        inner.positions.advance_log_start(before);
        put_epochs(&mut ops, self.id(), inner.epochs.truncate_front(before));
        self.put_state(inner, &mut ops);

        inner.wake();
        self.shared.store.commit(ops, Durability::Process)
    }

    /// Deletes the local records below a committed offset, but keeps their leader epochs.
    pub(crate) fn move_local_start(
        &self,
        inner: &mut PartitionInner,
        before: Offset,
        ops: &mut WriteBatch,
        _: &RemovalPermit,
    ) {
        inner.positions.advance_local_start(before);
        self.trim(inner, ops);
    }

    /// True if retention must delete nothing.
    pub fn is_held(&self) -> bool {
        if self.log_config().is_restoring {
            return true;
        }

        let held = self.shared.preservation.held_topics.lock();
        held.contains(&**self.topic()) || held.contains("*")
    }
}

/// Returns the end of the oldest segments beyond `retention.bytes`. The active segment
/// stays (`deleteRetentionSizeBreachedSegments`).
fn size_breach_end(inner: &PartitionInner, retention_bytes: i64) -> Offset {
    let Ok(retention_bytes) = u64::try_from(retention_bytes) else { return 0 };
    let Some(mut excess) = inner.size_bytes().checked_sub(retention_bytes) else { return 0 };

    let mut before = 0;
    for (segment, end) in inner.segments() {
        if segment.size_bytes > excess || is_empty_active_segment(inner, segment) {
            break;
        }
        excess -= segment.size_bytes;
        before = end;
    }
    before
}

/// Returns the end of the oldest segments whose records are all older than `retention.ms`
/// (`deleteRetentionMsBreachedSegments`). Everything below `from` has expired anyway.
fn time_breach_end(inner: &PartitionInner, retention_ms: i64, now_ms: TimestampMs, from: Offset) -> Offset {
    if retention_ms < 0 {
        return 0;
    }

    let mut before = 0;
    for (segment, end) in inner.segments().filter(|(_, end)| *end > from) {
        let age_ms = now_ms.saturating_sub(segment.largest_timestamp());
        if age_ms <= retention_ms || is_empty_active_segment(inner, segment) {
            break;
        }
        before = end;
    }
    before
}

/// True for an active segment without records, which needs no deletion. Earlier segments may be empty too, by
/// compaction.
fn is_empty_active_segment(inner: &PartitionInner, segment: &Segment) -> bool {
    segment.size_bytes == 0 && segment.base_offset == inner.active.base_offset
}
