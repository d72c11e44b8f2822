//! Maintains the [gaps](crate::gaps) of a compacted log across fetches, elections and truncations.

use super::Partition;
use super::inner::PartitionInner;
use crate::gaps::{CompactionGaps, CompactionInfo};
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_storage::{Durability, WriteBatch};

impl Partition {
    /// Offset up to which the log has been compacted.
    pub fn cleaned_to(&self) -> Option<Offset> {
        self.inner.lock().cleaned_to
    }

    /// Describes a read from an offset on, if that is in the compacted part. `end` finds the offset after the batches.
    pub fn compacted(&self, offset: Offset, end: impl FnOnce() -> Option<Offset>) -> Option<CompactionInfo> {
        let gaps = self.inner.lock().known_gaps();
        if offset >= gaps.replaced_to {
            return None;
        }

        let read = offset..end().unwrap_or(Offset::MAX);
        let inner = self.inner.lock();
        let epochs = inner.epochs.entries().iter().filter(|(_, start)| read.contains(start));
        Some(CompactionInfo { gaps, epochs: epochs.copied().collect() })
    }

    /// True if the leader has removed tombstones that this log has not fetched, after it sent some of its records.
    pub fn misses_tombstones(&self, leader: &CompactionInfo) -> bool {
        if leader.gaps.purged_to == 0 {
            return false;
        }
        let inner = self.inner.lock();
        inner.log_start < inner.log_end && inner.log_end.max(inner.gaps.purged_to) < leader.gaps.purged_to
    }

    /// Changes the gaps in a write of its own.
    fn store_gaps(&self, gaps: CompactionGaps, inner: &mut PartitionInner) {
        if gaps != inner.gaps && !inner.is_deleted {
            let mut ops = WriteBatch::new();
            self.put_gaps(gaps, inner, &mut ops);
            // If this write fails, so do the appends after it.
            drop(self.shared.store.commit(ops, Durability::Process));
        }
    }

    /// Changes the gaps, and adds that to a write.
    pub(crate) fn put_gaps(&self, gaps: CompactionGaps, inner: &mut PartitionInner, ops: &mut WriteBatch) {
        if gaps != inner.gaps {
            inner.gaps = gaps;
            ops.note_gaps(self.id(), Some(gaps.encode()));
        }
    }

    /// Adopts the epoch of a new leader as its follower.
    pub(crate) fn follow_epoch(&self, inner: &mut PartitionInner, leader_epoch: LeaderEpoch) {
        if leader_epoch > inner.leader_epoch {
            // Each replica compacts on its own, so what one leader has removed beyond this log says nothing about the next.
            self.store_gaps(
                CompactionGaps { purged_to: inner.gaps.purged_to.min(inner.log_end), ..inner.gaps },
                inner,
            );
            inner.positions.advance_leader_epoch(leader_epoch);
        }
    }

    /// Limits the gaps of an elected log to its own records. Logs an error if it lacks those that replace removed ones.
    pub(crate) fn limit_gaps_on_election(&self, inner: &mut PartitionInner) {
        if inner.log_end < inner.gaps.replaced_to {
            let effect = "it lacks the keys that were written again later; to serve their older values, move the leadership to a replica that has them";
            tracing::error!(partition = self.name(), effect, "elected with part of a compacted log");
        }
        self.store_gaps(inner.gaps.below(inner.log_end), inner);
    }

    /// Marks the log as stale if it lacks records below an offset in favour of records that it loses from there on.
    pub(crate) fn mark_stale_if_diverging(&self, inner: &mut PartitionInner, offset: Offset) {
        if inner.log_start < offset && offset < inner.known_gaps().replaced_to {
            let effect = "it is copied again before it rejoins the ISR";
            tracing::warn!(partition = self.name(), offset, effect, "replica diverges in its compacted part");
            self.change_stale(inner, true);
        }
    }
}

impl PartitionInner {
    /// Returns the gaps, extended to all that the cleaner has passed.
    fn known_gaps(&self) -> CompactionGaps {
        // Earlier releases stored only the cleaner's checkpoint.
        self.gaps.cleaned(0, self.cleaned_to.unwrap_or(0).max(self.gaps.purged_to))
    }
}
