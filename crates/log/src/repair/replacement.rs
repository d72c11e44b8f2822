//! Replaces a follower's log by a copy of the leader's.
//!
//! The copy is a log under a new id that no name refers to, so it shares no key with a damaged SST block, and derives
//! its producers and indexes like any follower. One write points the name to it and deletes the former log.

use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use indicatif::HumanBytes;

use super::log_changed;
use super::survey::DamageScan;
use crate::damage::{LogDamage, ReplacedLog};
use crate::manager::{LogManager, allocate_id};
use crate::partition::preserve::check_space;
use crate::partition::{Partition, PartitionInner, StoredPartition};
use crate::removal::{RemovalReason, RemovalTarget};
use crate::role::{FollowerAssignment, ReplicaRole};
use crate::state::{PartitionState, Segment, delete_log, encode_name};
use klamm_base::error::StorageError;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_storage::{Durability, StoreKey, WriteBatch, WritePurpose};

/// Copy of a leader's log in progress. Dropping it deletes the copy.
pub struct LogReplacement {
    log: Arc<Partition>,
    copy: Arc<Partition>,
    /// The copy is valid only as long as this stays the same.
    basis: LogBasis,
    /// The leader lacks the log's records from here on.
    common_end: Offset,
}

/// What identifies the content and the leader of the log that is replaced.
#[derive(PartialEq, Eq)]
struct LogBasis {
    leader_epoch: LeaderEpoch,
    log_end: Offset,
    truncations: u32,
}

impl LogBasis {
    fn of(inner: &PartitionInner) -> Self {
        Self { leader_epoch: inner.leader_epoch, log_end: inner.log_end, truncations: inner.truncations }
    }
}

/// Checks that the store accepts records, and that this many more bytes of a copy fit on its disk.
fn check_free_space(log: &Partition, bytes: u64) -> Result<(), StorageError> {
    let store = &log.shared.store;
    if let Some(refusal) = store.refusal(WritePurpose::Records) {
        return Err(refusal);
    }

    check_space(store.directory(), bytes).map_err(|error| {
        StorageError::Write(format!(
            "a second copy of the log needs {} beside a reserve of up to 256 MiB: {error}",
            HumanBytes(bytes)
        ))
    })
}

impl LogReplacement {
    /// Deletes the copies of earlier processes, and checks that one of this log fits. Blocks.
    pub fn ensure_free_space(logs: &LogManager, log: &Partition) -> Result<(), StorageError> {
        // Copies that remain count in the check.
        let _ = logs.retry_deletions();
        check_free_space(log, log.size_bytes())
    }

    /// Creates an empty copy at the leader's log start. The leader has the log's records up to `common_end`. Blocks.
    pub fn begin(
        logs: &LogManager,
        log: &Arc<Partition>,
        start: Offset,
        common_end: Offset,
    ) -> Result<Self, StorageError> {
        Self::ensure_free_space(logs, log)?;

        // The note without a log lets the next start delete the copy.
        let mut next_id = logs.next_id.lock();
        let id = allocate_id(&mut next_id)?;
        let mut ops = WriteBatch::new();
        ops.put(&StoreKey::NextPartitionId, next_id.to_be_bytes().to_vec());
        ops.note_damage(id, Some(LogDamage::default().encode()));
        logs.store().commit_blocking(ops, Durability::Process)?;

        let now_ms = logs.clock().now_ms();
        let state = PartitionState {
            log_start: start,
            local_start: start,
            log_end: start,
            high_watermark: start,
            active: Segment::new(start, now_ms),
            ..PartitionState::new(now_ms)
        };
        let stored = StoredPartition::empty(Arc::clone(log.topic()), log.topic_id(), log.index(), id, state);
        let copy = Arc::new(Partition::new(stored, Arc::clone(&log.shared), &log.config()));
        copy.follow(FollowerAssignment::default());

        let basis = LogBasis::of(&log.inner.lock());
        Ok(Self { log: Arc::clone(log), copy, basis, common_end: common_end.max(start) })
    }

    /// The log to which the leader's batches are appended.
    pub fn copy(&self) -> &Arc<Partition> {
        &self.copy
    }

    /// Deletes from the log what the leader has deleted since the copy began, as DeleteRecords waits for this replica.
    fn follow_log_start(&self) {
        let start = self.copy.offsets().log_start.min(self.common_end).min(self.log.offsets().high_watermark);
        // After a failure, the records go with the rest of the log.
        let _ = self.log.delete_before(start);
    }

    /// False if the log or its leader has changed, or a write has failed.
    pub fn is_valid(&self) -> bool {
        self.is_valid_for(&self.log.inner.lock())
    }

    fn is_valid_for(&self, inner: &PartitionInner) -> bool {
        LogBasis::of(inner) == self.basis
            && matches!(inner.role, ReplicaRole::Follower(_))
            && self.log.accepts_changes(inner)
    }

    /// Replaces the log if the copy has reached the leader's high watermark, and all that the log has in common with the
    /// leader. Returns false if it has not. Blocks.
    ///
    /// # Errors
    /// When the copy cannot be completed, and has to be dropped.
    pub fn complete(&self, logs: &LogManager, high_watermark: Offset) -> Result<bool, StorageError> {
        let Self { log, copy, common_end, .. } = self;
        // Its keys may be next to a damaged SST block.
        DamageScan::of(copy)?.extent_at((copy.stored_end() - 1).max(0))?;
        if copy.stored_end() < high_watermark.max(*common_end) {
            self.follow_log_start();
            check_free_space(log, log.size_bytes().saturating_sub(copy.size_bytes()))?;
            return Ok(false);
        }
        log.preserve_from(*common_end)?;

        // Nothing else writes the name meanwhile.
        let _creating = logs.next_id.lock();
        let mut inner = log.inner.lock();
        if !self.is_valid_for(&inner) {
            return Err(log_changed());
        }

        let former_id = log.id();
        let copy_id = copy.id();
        let removed = RemovalTarget::Log(inner.log_start..inner.log_end);
        let permit = logs.removals().permit(log.name(), removed, RemovalReason::Repaired);
        let mut ops = WriteBatch::new();
        delete_log(&mut ops, former_id, &permit);

        inner.adopt(&mut copy.inner.lock(), *common_end);
        copy.mark_deleted();
        let damage = take(&mut inner.repair.damage);
        inner.repair.replaced =
            Some(Box::new(ReplacedLog { id: former_id, damage, common_end: *common_end }));
        log.id.store(copy_id.0, Ordering::Release);
        log.tail.clear();

        let name_key = StoreKey::Partition { topic_id: log.topic_id(), partition: log.index() };
        ops.put(&name_key, encode_name(copy_id, log.topic()));
        log.put_state(&inner, &mut ops);
        ops.note_damage(copy_id, None);
        let wait_until_stored = logs.store().start_blocking_commit(ops, Durability::Disk);
        drop(inner);

        wait_until_stored()?;
        Ok(true)
    }
}

impl Drop for LogReplacement {
    fn drop(&mut self) {
        let copy = &self.copy;
        // A completed replacement has marked the copy as deleted.
        if copy.is_deleted() {
            return;
        }
        copy.mark_deleted();

        let offsets = copy.offsets();
        let name = format!("an incomplete copy of {}", copy.name());
        let removed = RemovalTarget::Log(offsets.log_start..offsets.log_end);
        let permit = copy.shared.removals.permit(&name, removed, RemovalReason::Unused);

        let mut ops = WriteBatch::new();
        delete_log(&mut ops, copy.id(), &permit);
        // If this write fails, the next start finds the note of the copy.
        drop(copy.shared.store.commit(ops, Durability::Process));
    }
}
