//! Replaces a follower's log by a copy of the leader's.
//!
//! The copy is a log under a new id that no name refers to, so it shares no key with a damaged SST block, and derives
//! its producers and indexes like any follower. One write points the name to it and deletes the former log.

use std::mem::{swap, take};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Flaws;
use super::survey::Survey;
use crate::deletion::delete_log;
use crate::manager::LogManager;
use crate::partition::{Inner, Partition, StoredPartition};
use crate::preserve::check_space;
use crate::removal::{Reason, Removed};
use crate::role::{FollowerAssignment, Role};
use crate::state::{PartitionState, Segment, encode_name};
use klamm_base::error::StorageError;
use klamm_base::types::{LeaderEpoch, Offset, PartitionId};
use klamm_storage::{Durability, Key, Ops, Purpose};

/// Copy of a leader's log in progress. Dropping it deletes the copy.
pub struct Replacement {
    log: Arc<Partition>,
    copy: Arc<Partition>,
    /// The copy is valid only as long as this stays the same.
    basis: (LeaderEpoch, Offset, u32),
    /// The leader lacks the log's records from here on.
    common_end: Offset,
}

fn basis(inner: &Inner) -> (LeaderEpoch, Offset, u32) {
    (inner.leader_epoch, inner.log_end, inner.truncations)
}

fn check_room(log: &Partition, bytes: u64) -> Result<(), StorageError> {
    let store = &log.shared.store;
    store.refusal(Purpose::Records).map_or(Ok(()), Err)?;
    check_space(store.directory(), bytes).map_err(|error| {
        StorageError::Write(format!(
            "a second copy of the log needs {} MiB beside a reserve of up to 256 MiB: {error}",
            bytes.div_ceil(1 << 20)
        ))
    })
}

impl Replacement {
    /// Deletes the copies of earlier processes, and checks that one of this log fits. Blocks.
    pub fn make_room(logs: &LogManager, log: &Partition) -> Result<(), StorageError> {
        logs.retry_deletions();
        check_room(log, log.size_bytes())
    }

    /// Creates an empty copy at the leader's log start. The leader has the log's records up to `common_end`. Blocks.
    pub fn begin(
        logs: &LogManager,
        log: &Arc<Partition>,
        start: Offset,
        common_end: Offset,
    ) -> Result<Self, StorageError> {
        Self::make_room(logs, log)?;
        let mut next_id = logs.next_id.lock();
        let (id, mut ops) = (PartitionId(*next_id), Ops::new());
        *next_id =
            id.0.checked_add(1)
                .ok_or_else(|| StorageError::Write("partition ids are exhausted".to_owned()))?;
        ops.put(&Key::NextPartitionId, next_id.to_be_bytes().to_vec());
        ops.note_flaws(id, Some(Flaws::default().encode()));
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
        let basis = basis(&log.inner.lock());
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

    fn is_valid_for(&self, inner: &Inner) -> bool {
        basis(inner) == self.basis
            && matches!(inner.role, Role::Follower(_))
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
        Survey::of(copy)?.extent_at((copy.stored_end() - 1).max(0))?;
        if copy.stored_end() < high_watermark.max(*common_end) {
            self.follow_log_start();
            return check_room(log, log.size_bytes().saturating_sub(copy.size_bytes())).map(|()| false);
        }
        log.preserve_from(*common_end)?;
        // Nothing else writes the name meanwhile.
        let _creating = logs.next_id.lock();
        let (mut inner, mut ops) = (log.inner.lock(), Ops::new());
        if !self.is_valid_for(&inner) {
            return Err(StorageError::Write("the log has changed during its repair".to_owned()));
        }
        let (former, id) = (log.id(), copy.id());
        let permit = logs.removals().permit(
            log.name(),
            Removed::Log(inner.log_start..inner.log_end),
            Reason::Repaired,
        );
        delete_log(&mut ops, former, &permit);
        inner.adopt(&mut copy.inner.lock(), *common_end);
        copy.mark_deleted();
        inner.condition.replaced = Some(Box::new((former, take(&mut inner.condition.flaws), *common_end)));
        log.id.store(id.0, Ordering::Release);
        log.tail.clear();
        ops.put(
            &Key::Partition { topic_id: log.topic_id(), partition: log.index() },
            encode_name(id, log.topic()),
        );
        ops.put(&Key::PartitionState { partition: id }, inner.state().encode());
        ops.note_flaws(id, None);
        let stored = logs.store().start_blocking_commit(ops, Durability::Disk);
        drop(inner);
        stored().map(|()| true)
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        let copy = &self.copy;
        if !copy.is_deleted() {
            copy.mark_deleted();
            let (offsets, mut ops) = (copy.offsets(), Ops::new());
            let (name, removed) = (
                format!("an incomplete copy of {}", copy.name()),
                Removed::Log(offsets.log_start..offsets.log_end),
            );
            delete_log(&mut ops, copy.id(), &copy.shared.removals.permit(&name, removed, Reason::Unused));
            // If this write fails, the next start finds the note of the copy.
            drop(copy.shared.store.commit(ops, Durability::Process));
        }
    }
}

impl Inner {
    /// Takes over what a copy knows about its records. For readers and the cleaner, this is a truncation.
    fn adopt(&mut self, copy: &mut Self, common_end: Offset) {
        (self.log_start, self.local_start, self.trimmed_to) =
            (copy.log_start, copy.local_start, copy.trimmed_to);
        (self.log_end, self.stored_end, self.copied_end) = (copy.log_end, copy.stored_end, copy.copied_end);
        (self.active, self.largest_timestamp) = (copy.active, copy.largest_timestamp);
        (self.cleaned_to, self.gaps, self.uncommitted_bytes) = (None, copy.gaps, 0);
        swap(&mut self.epochs, &mut copy.epochs);
        swap(&mut self.closed, &mut copy.closed);
        self.producers.verifications.clear_guards();
        copy.producers.verifications = take(&mut self.producers.verifications);
        swap(&mut self.producers, &mut copy.producers);
        self.reset_high_watermark(self.high_watermark.min(common_end).max(copy.high_watermark));
        self.producers.transactions.on_high_watermark(self.high_watermark);
        self.replicated_bytes += copy.replicated_bytes;
        self.owner = self.owner.vacated();
        self.truncations += 1;
        self.wake();
    }

    fn reset_high_watermark(&mut self, offset: Offset) {
        self.high_watermark = offset;
        if let Role::Follower(follower) = &mut self.role {
            follower.high_watermark = offset;
        }
    }
}

impl Partition {
    /// After a failed write, tells whether the stored log with this name is this one. Undoes a replacement that the
    /// store lacks.
    pub(crate) fn claim_stored(&self, id: PartitionId) -> bool {
        let mut inner = self.inner.lock();
        if let Some(former) = inner.condition.replaced.take_if(|former| former.0 == id) {
            (inner.condition.flaws, inner.condition.is_withdrawn) = (former.1, true);
            // That of the copy may cover diverged records.
            let high_watermark = inner.high_watermark.min(former.2);
            inner.reset_high_watermark(high_watermark);
            self.id.store(id.0, Ordering::Release);
            self.tail.clear();
            self.list_as_flawed();
        }
        self.id() == id
    }
}
