//! Tells when compaction keeps a replica from becoming equal to its leader by fetching.

use bytes::{Buf as _, Bytes};

use crate::partition::{Inner, Partition};
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_storage::{Durability, Ops};

/// Stored facts about what compaction has removed from a log, on this node or before the log was fetched. A leader
/// sends them to followers that fetch its compacted part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// Expired tombstones and markers were removed below this offset.
    pub purged_to: Offset,
    /// Records were removed in favour of later ones below this offset.
    pub replaced_to: Offset,
}

impl Gaps {
    pub fn encode(self) -> Bytes {
        [self.purged_to, self.replaced_to].map(Offset::to_be_bytes).concat().into()
    }

    pub fn decode(mut note: &[u8]) -> Option<Self> {
        Some(Self { purged_to: note.try_get_i64().ok()?, replaced_to: note.try_get_i64().ok()? })
    }

    pub(crate) fn cleaned(self, purged_to: Offset, replaced_to: Offset) -> Self {
        Self { purged_to: self.purged_to.max(purged_to), replaced_to: self.replaced_to.max(replaced_to) }
    }

    /// Forgets the offsets that other records may get.
    pub(crate) fn below(self, end: Offset) -> Self {
        Self { purged_to: self.purged_to.min(end), replaced_to: self.replaced_to.min(end) }
    }
}

impl Inner {
    fn known_gaps(&self) -> Gaps {
        // Earlier releases stored only the cleaner's checkpoint.
        self.gaps.cleaned(0, self.cleaned_to.unwrap_or(0).max(self.gaps.purged_to))
    }
}

impl Partition {
    #[doc(hidden)]
    pub fn gaps(&self) -> Gaps {
        self.inner.lock().known_gaps()
    }

    /// True if the leader has removed tombstones that this log has not fetched, after it sent some of its records.
    #[doc(hidden)]
    pub fn misses_tombstones(&self, leader_purged_to: Offset) -> bool {
        let inner = self.inner.lock();
        inner.log_start < inner.log_end && inner.log_end.max(inner.gaps.purged_to) < leader_purged_to
    }

    /// Stores the leader's gaps, before the records that came with them are appended.
    #[doc(hidden)]
    pub fn follow_gaps(&self, leader: Gaps) {
        let mut inner = self.inner.lock();
        self.store_gaps(inner.gaps.cleaned(leader.purged_to, leader.replaced_to), &mut inner);
    }

    pub(crate) fn store_gaps(&self, gaps: Gaps, inner: &mut Inner) {
        if gaps != inner.gaps && !inner.is_deleted {
            let mut ops = Ops::new();
            self.put_gaps(gaps, inner, &mut ops);
            // If this write fails, so do the appends after it.
            drop(self.shared.store.commit(ops, Durability::Process));
        }
    }

    pub(crate) fn put_gaps(&self, gaps: Gaps, inner: &mut Inner, ops: &mut Ops) {
        if std::mem::replace(&mut inner.gaps, gaps) != gaps {
            ops.note_gaps(self.id(), Some(gaps.encode()));
        }
    }

    /// Each replica compacts on its own, so a log has to fetch all of a compacted part in one leader epoch.
    pub(crate) fn follow_epoch(&self, inner: &mut Inner, leader_epoch: LeaderEpoch) {
        if leader_epoch > inner.leader_epoch {
            self.diverge_at(inner, inner.log_end);
            self.store_gaps(inner.gaps.below(inner.log_end), inner);
            inner.leader_epoch = leader_epoch;
        }
    }

    /// Marks the log as stale if it lacks records below an offset in favour of records from there on, which may be lost.
    pub(crate) fn diverge_at(&self, inner: &mut Inner, offset: Offset) {
        if inner.log_start < offset && offset < inner.known_gaps().replaced_to {
            let effect = "it is copied again before it rejoins the ISR";
            klamm_base::warn!(
                partition = self.name(),
                offset,
                effect,
                "replica may differ from the new leader in its compacted part"
            );
            self.change_stale(inner, true);
        }
    }
}
