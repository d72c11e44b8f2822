//! Tells when compaction keeps a replica from becoming equal to its leader by fetching.

use bytes::{Buf as _, Bytes};

use crate::partition::{Inner, Partition};
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_protocol::batch::BatchView;
use klamm_storage::{Durability, Ops};

/// Stored facts about what compaction has removed from a log, on this node or before the log was fetched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Gaps {
    /// Expired tombstones and markers were removed below this offset. A leader sends it to followers that fetch below it.
    pub purged_to: Offset,
    /// Records were removed in favour of later ones below this offset.
    pub replaced_to: Offset,
    /// Leader epoch in which those later records were committed already.
    epoch: LeaderEpoch,
}

impl Gaps {
    fn encode(self) -> Bytes {
        [&self.purged_to.to_be_bytes()[..], &self.replaced_to.to_be_bytes(), &self.epoch.to_be_bytes()]
            .concat()
            .into()
    }

    pub fn decode(mut note: &[u8]) -> Option<Self> {
        let (purged_to, replaced_to) = (note.try_get_i64().ok()?, note.try_get_i64().ok()?);
        Some(Self { purged_to, replaced_to, epoch: note.try_get_i32().ok()? })
    }

    pub fn cleaned(self, purged_to: Offset, replaced_to: Offset) -> Self {
        Self {
            purged_to: self.purged_to.max(purged_to),
            replaced_to: self.replaced_to.max(replaced_to),
            ..self
        }
    }

    /// Forgets the offsets that other records may get.
    pub fn below(self, end: Offset) -> Self {
        Self { purged_to: self.purged_to.min(end), replaced_to: self.replaced_to.min(end), ..self }
    }

    /// Accounts for a fetched batch, with its leader's epoch and high watermark. Returns `None` if the batch shows that
    /// an unclean election has lost the later records.
    pub fn fetched(
        self,
        log_end: Offset,
        batch: &BatchView,
        (epoch, committed): (LeaderEpoch, Offset),
    ) -> Option<Self> {
        if batch.base_offset() < self.replaced_to && batch.leader_epoch() > self.epoch {
            return None;
        }
        let has_gap = batch.base_offset() > log_end || batch.record_count() <= batch.last_offset_delta();
        let awaits_earlier_leader = log_end < self.replaced_to && epoch != self.epoch;
        Some(if has_gap && !awaits_earlier_leader {
            Self { epoch, ..self.cleaned(0, committed) }
        } else {
            self
        })
    }
}

impl Partition {
    /// Offset below which the log may lack expired tombstones and markers.
    #[doc(hidden)]
    pub fn purged_to(&self) -> Offset {
        self.inner.lock().gaps.purged_to
    }

    /// True if the leader has removed tombstones that this log has not fetched, after it sent some of its records.
    #[doc(hidden)]
    pub fn misses_tombstones(&self, leader_purged_to: Offset) -> bool {
        let inner = self.inner.lock();
        inner.log_start < inner.log_end && inner.log_end.max(inner.gaps.purged_to) < leader_purged_to
    }

    /// Stores the leader's offset, before the records that came with it are appended.
    #[doc(hidden)]
    pub fn follow_purge(&self, leader_purged_to: Offset) {
        let mut inner = self.inner.lock();
        self.store_gaps(inner.gaps.cleaned(leader_purged_to, 0), &mut inner);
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

    /// Marks the log as stale if it lacks records below an offset in favour of records that it loses from there on.
    pub(crate) fn diverge_at(&self, inner: &mut Inner, offset: Offset) {
        // Earlier releases stored only the cleaner's checkpoint.
        if inner.log_start < offset && offset < inner.gaps.replaced_to.max(inner.cleaned_to.unwrap_or(0)) {
            let effect = "it is copied again before it rejoins the ISR";
            klamm_base::warn!(
                partition = self.name(),
                offset,
                effect,
                "replica diverges in its compacted part"
            );
            self.change_stale(inner, true);
        }
    }
}
