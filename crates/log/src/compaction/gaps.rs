//! Tells when compaction keeps a replica from becoming equal to its leader by fetching.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::LeaderResponse;
use crate::partition::{Inner, Partition};
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_storage::{Durability, Ops};

/// Stored facts about what compaction has removed from a log, on this node or before the log was fetched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Gaps {
    /// Expired tombstones and markers were removed below this offset.
    pub purged_to: Offset,
    /// Records were removed in favour of later ones below this offset.
    pub replaced_to: Offset,
    /// While the log ends below `replaced_to`: its end when it last had a value for every key.
    pub complete_to: Offset,
    /// The leader epoch at that time.
    pub complete_in: LeaderEpoch,
}

impl Gaps {
    fn encode(self) -> Bytes {
        [self.purged_to, self.replaced_to, self.complete_to, self.complete_in.into()]
            .map(Offset::to_be_bytes)
            .concat()
            .into()
    }

    pub fn decode(mut note: &[u8]) -> Option<Self> {
        let mut next = || note.try_get_i64().ok();
        Some(Self {
            purged_to: next()?,
            replaced_to: next()?,
            complete_to: next().unwrap_or(0),
            complete_in: next().unwrap_or(0).try_into().ok()?,
        })
    }

    pub fn cleaned(self, purged_to: Offset, replaced_to: Offset) -> Self {
        Self {
            purged_to: self.purged_to.max(purged_to),
            replaced_to: self.replaced_to.max(replaced_to),
            ..self
        }
    }

    /// Adds the gaps of a leader whose records are appended at `end`.
    pub fn fetched(self, leader: Self, end: Offset, leader_epoch: LeaderEpoch) -> Self {
        let both = self.cleaned(leader.purged_to, leader.replaced_to);
        if (self.replaced_to..leader.replaced_to).contains(&end) {
            Self { complete_to: end, complete_in: leader_epoch, ..both }
        } else {
            both
        }
    }

    /// Forgets the offsets that other records may get.
    pub fn below(self, end: Offset) -> Self {
        Self {
            purged_to: self.purged_to.min(end),
            replaced_to: self.replaced_to.min(end),
            complete_to: self.complete_to.min(end),
            ..self
        }
    }
}

/// What a leader sends with batches from the compacted part of its log, because they no longer show it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Compacted {
    pub(crate) gaps: Gaps,
    /// Leader epochs that start among these offsets. Without their true starts, the follower as a later leader would
    /// not find where another replica diverges.
    pub(crate) epochs: Vec<(LeaderEpoch, Offset)>,
}

impl Compacted {
    pub fn encode(&self) -> Bytes {
        let mut field = BytesMut::new();
        field.put_i64(self.gaps.purged_to);
        field.put_i64(self.gaps.replaced_to);
        for (epoch, start) in &self.epochs {
            field.put_i32(*epoch);
            field.put_i64(*start);
        }
        field.freeze()
    }

    pub fn decode(field: &[u8]) -> Option<Self> {
        let (gaps, epochs) = field.split_at_checked(2 * size_of::<Offset>())?;
        let entry = |mut entry: &[u8]| Some((entry.try_get_i32().ok()?, entry.try_get_i64().ok()?));
        let epochs = epochs.chunks(size_of::<LeaderEpoch>() + size_of::<Offset>()).map(entry);
        Some(Self { gaps: Gaps::decode(gaps)?, epochs: epochs.collect::<Option<_>>()? })
    }
}

impl Inner {
    fn known_gaps(&self) -> Gaps {
        // Earlier releases stored only the cleaner's checkpoint.
        self.gaps.cleaned(0, self.cleaned_to.unwrap_or(0).max(self.gaps.purged_to))
    }
}

impl Partition {
    /// Describes a read from an offset on, if that is in the compacted part. `end` finds the offset after the batches.
    #[doc(hidden)]
    pub fn compacted(&self, offset: Offset, end: impl FnOnce() -> Option<Offset>) -> Option<Compacted> {
        let gaps = Some(self.inner.lock().known_gaps()).filter(|gaps| offset < gaps.replaced_to)?;
        let (read, inner) = (offset..end().unwrap_or(Offset::MAX), self.inner.lock());
        let epochs = inner.epochs.entries().iter().filter(|(_, start)| read.contains(start));
        Some(Compacted {
            gaps: Gaps::default().cleaned(gaps.purged_to, gaps.replaced_to),
            epochs: epochs.copied().collect(),
        })
    }

    /// If this log has fetched only some of its leader's compacted records, returns the end that it had before. From
    /// there on, it lacks the keys that are written again beyond its end.
    #[doc(hidden)]
    pub fn partial_from(&self) -> Option<Offset> {
        let inner = self.inner.lock();
        (inner.log_end < inner.gaps.replaced_to).then(|| inner.gaps.complete_to.max(inner.log_start))
    }

    /// True if the leader has removed tombstones that this log has not fetched, after it sent some of its records.
    #[doc(hidden)]
    pub fn misses_tombstones(&self, leader: &Compacted) -> bool {
        if leader.gaps.purged_to == 0 {
            return false;
        }
        let inner = self.inner.lock();
        inner.log_start < inner.log_end && inner.log_end.max(inner.gaps.purged_to) < leader.gaps.purged_to
    }

    fn store_gaps(&self, gaps: Gaps, inner: &mut Inner) {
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

    /// Each replica compacts on its own, so what one leader has removed beyond this log says nothing about the next.
    pub(crate) fn follow_epoch(&self, inner: &mut Inner, leader_epoch: LeaderEpoch) {
        if leader_epoch > inner.leader_epoch {
            self.store_gaps(Gaps { purged_to: inner.gaps.purged_to.min(inner.log_end), ..inner.gaps }, inner);
            inner.leader_epoch = leader_epoch;
        }
    }

    /// Forgets the records that an elected log has not fetched.
    pub(crate) fn lead_with_gaps(&self, inner: &mut Inner) {
        if inner.log_end < inner.gaps.replaced_to {
            let effect =
                "it lacks the keys that were written again later; other replicas may have older values";
            klamm_base::error!(partition = self.name(), effect, "elected with part of a compacted log");
        }
        self.store_gaps(inner.gaps.below(inner.log_end), inner);
    }

    /// Marks a partial log as stale if a later leader may lack the records that would complete it: if its log ends before
    /// them, or has a later epoch there. `starts` has the epochs and offsets in its response.
    pub(crate) fn check_completable(
        &self,
        inner: &mut Inner,
        from: &LeaderResponse,
        mut starts: impl Iterator<Item = (LeaderEpoch, Offset)>,
    ) {
        let Gaps { replaced_to, complete_in, .. } = inner.gaps;
        if inner.log_end < replaced_to
            && from.leader_epoch > complete_in
            && (from.high_watermark < replaced_to
                || starts.any(|(epoch, start)| epoch > complete_in && start < replaced_to))
        {
            self.diverge_at(inner, inner.log_end);
        }
    }

    /// Marks the log as stale if it lacks records below an offset in favour of records that it loses from there on.
    pub(crate) fn diverge_at(&self, inner: &mut Inner, offset: Offset) {
        if inner.log_start < offset && offset < inner.known_gaps().replaced_to {
            let effect = "it is copied again before it rejoins the ISR";
            klamm_base::warn!(
                partition = self.name(),
                offset,
                effect,
                "replica diverges in its compacted part"
            );
            self.change_stale(inner, true);
            if inner.log_end >= inner.gaps.replaced_to || offset < inner.gaps.complete_to {
                self.store_gaps(Gaps { complete_to: 0, ..inner.known_gaps() }, inner);
            }
        }
    }
}
