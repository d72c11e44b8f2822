//! Tells when compaction keeps a replica from becoming equal to its leader by fetching.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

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
}

impl Gaps {
    fn encode(self) -> Bytes {
        [self.purged_to, self.replaced_to].map(Offset::to_be_bytes).concat().into()
    }

    pub fn decode(mut note: &[u8]) -> Option<Self> {
        Some(Self { purged_to: note.try_get_i64().ok()?, replaced_to: note.try_get_i64().ok()? })
    }

    pub fn cleaned(self, purged_to: Offset, replaced_to: Offset) -> Self {
        Self { purged_to: self.purged_to.max(purged_to), replaced_to: self.replaced_to.max(replaced_to) }
    }

    /// Forgets the offsets that other records may get.
    pub fn below(self, end: Offset) -> Self {
        Self { purged_to: self.purged_to.min(end), replaced_to: self.replaced_to.min(end) }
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
        let mut field = BytesMut::from(self.gaps.encode());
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
        Some(Compacted { gaps, epochs: epochs.copied().collect() })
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
            let effect = "it lacks the keys that were written again later; to serve their older values, move the leadership to a replica that has them";
            klamm_base::error!(partition = self.name(), effect, "elected with part of a compacted log");
        }
        self.store_gaps(inner.gaps.below(inner.log_end), inner);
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
        }
    }
}
