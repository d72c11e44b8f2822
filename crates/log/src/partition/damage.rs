//! Records the [damage](crate::damage) of a log, and switches its state to that of a repaired copy.

use std::mem::{swap, take};
use std::sync::atomic::Ordering;

use super::Partition;
use super::inner::PartitionInner;
use crate::damage::LogDamage;
use crate::role::ReplicaRole;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, Offset, PartitionId};
use klamm_storage::{Durability, WriteBatch};

impl Partition {
    /// Returns what is wrong with the log.
    pub fn damage(&self) -> LogDamage {
        self.inner.lock().repair.damage.clone()
    }

    /// Waits until the log has a corrupt range.
    pub async fn until_damaged(&self) {
        loop {
            let found = self.shared.damaged_logs.corruption_found.notified();
            if !self.damage().corrupt_ranges.is_empty() {
                return;
            }
            found.await;
        }
    }

    /// True if the replica is to stay out of the ISR, and fetch nothing, until it is repaired.
    pub fn is_excluded_from_isr(&self) -> bool {
        self.inner.lock().repair.is_excluded_from_isr
    }

    /// Sets whether the replica stays out of the ISR. Returns true if that is a change.
    pub fn set_excluded_from_isr(&self, is_excluded: bool) -> bool {
        let mut inner = self.inner.lock();
        let was_excluded = std::mem::replace(&mut inner.repair.is_excluded_from_isr, is_excluded);
        was_excluded != is_excluded
    }

    /// Sets whether the log is stale, and queues the write of that. A stale log accepts no records of a leader.
    pub fn set_stale(&self, is_stale: bool) {
        self.change_stale(&mut self.inner.lock(), is_stale);
    }

    /// Like [`Self::set_stale`], for a caller that holds the lock. A stale replica also leaves the ISR.
    pub(crate) fn change_stale(&self, inner: &mut PartitionInner, is_stale: bool) {
        inner.repair.damage.is_stale = is_stale;
        inner.repair.is_excluded_from_isr |= is_stale;
        self.save_damage(inner);
    }

    /// Queues a durable write of the log's damage, and notifies the repair task.
    pub(crate) fn save_damage(&self, inner: &mut PartitionInner) {
        if inner.is_deleted {
            return;
        }

        let damage = &inner.repair.damage;
        let note = if damage.is_empty() { None } else { Some(damage.encode()) };
        let mut ops = WriteBatch::new();
        ops.note_damage(self.id(), note);
        // If this write fails, `restore` asks for another.
        drop(self.shared.store.commit(ops, Durability::Disk));

        inner.repair.is_unsaved = false;
        self.list_as_damaged();
    }

    /// Adds the log to those that the repair task looks at, and wakes that.
    pub(crate) fn list_as_damaged(&self) {
        self.shared.damaged_logs.logs.lock().insert((self.topic_id(), self.index()));
        self.shared.damaged_logs.changed.notify_one();
        self.shared.damaged_logs.corruption_found.notify_waiters();
    }

    /// Logs the corrupt ranges of this log.
    pub(crate) fn report_corrupt_ranges(&self, damage: &LogDamage, cause: &str) {
        let partition = self.name();
        let offsets = damage.offsets().to_string();
        let effect = if self.topic_id() == CLUSTER_METADATA_TOPIC_ID {
            "a snapshot replaces them once they are applied, and this node leaves the quorum's leadership to others until then"
        } else {
            "they are repaired if another replica has them, and nothing is deleted otherwise"
        };
        tracing::error!(partition, offsets, cause, effect, "records are damaged");
    }

    /// After a failed write, tells whether the stored log with this name is this one. Undoes a replacement that the
    /// store lacks.
    pub(crate) fn claim_stored(&self, id: PartitionId) -> bool {
        let mut inner = self.inner.lock();
        if let Some(former) = inner.repair.replaced.take_if(|former| former.id == id) {
            inner.repair.damage = former.damage;
            inner.repair.is_excluded_from_isr = true;
            inner.positions.undo_replacement(former.common_end);
            inner.forget_leader_high_watermark();

            self.id.store(id.0, Ordering::Release);
            self.tail.clear();
            self.list_as_damaged();
        }
        self.id() == id
    }
}

impl PartitionInner {
    /// Takes over what a copy knows about its records. For readers and the cleaner, this is a truncation.
    pub(crate) fn adopt(&mut self, copy: &mut Self, common_end: Offset) {
        self.positions.replace_with_copy(copy.positions.current(), common_end);
        self.forget_leader_high_watermark();
        self.trimmed_to = copy.trimmed_to;
        self.copied_end = copy.copied_end;
        self.uncommitted_bytes = 0;
        self.replicated_bytes += copy.replicated_bytes;

        swap(&mut self.closed, &mut copy.closed);
        self.active = copy.active;
        self.largest_timestamp = copy.largest_timestamp;
        swap(&mut self.epochs, &mut copy.epochs);
        self.cleaned_to = None;
        self.gaps = copy.gaps;

        // The callers that wait for a coordinator stay with this log.
        self.producers.verifications.clear_guards();
        copy.producers.verifications = take(&mut self.producers.verifications);
        swap(&mut self.producers, &mut copy.producers);
        let high_watermark = self.high_watermark;
        self.producers.transactions.on_high_watermark(high_watermark);

        self.lease_holder = self.lease_holder.vacated();
        self.truncations += 1;
        self.wake();
    }

    /// Keeps a follower's high watermark where it is until the leader's next response.
    pub(super) fn forget_leader_high_watermark(&mut self) {
        let high_watermark = self.high_watermark;
        if let ReplicaRole::Follower(follower) = &mut self.role {
            follower.high_watermark = high_watermark;
        }
    }
}
