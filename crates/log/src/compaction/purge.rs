//! Tells when compaction keeps a replica from becoming equal to its leader by fetching.
//!
//! Each log stores the offset below which expired tombstones and markers were removed from it. A leader sends that offset
//! to a follower that fetches below it.

use crate::partition::{Inner, Partition};
use klamm_base::types::Offset;
use klamm_storage::{Durability, Ops};

impl Partition {
    /// Offset below which the log may lack expired tombstones and markers.
    #[doc(hidden)]
    pub fn purged_to(&self) -> Offset {
        self.inner.lock().purged_to
    }

    /// True if the leader has removed tombstones that this log has not fetched, after it sent some of its records.
    #[doc(hidden)]
    pub fn misses_tombstones(&self, leader_purged_to: Offset) -> bool {
        let inner = self.inner.lock();
        inner.log_start < inner.log_end && inner.log_end.max(inner.purged_to) < leader_purged_to
    }

    /// Stores the leader's offset, before the records that came with it are appended.
    #[doc(hidden)]
    pub fn follow_purge(&self, leader_purged_to: Offset) {
        let (mut inner, mut ops) = (self.inner.lock(), Ops::new());
        if leader_purged_to > inner.purged_to && self.accepts_changes(&inner) {
            self.note_purge(&mut inner, leader_purged_to, &mut ops);
            // If this write fails, so do the appends after it.
            drop(self.shared.store.commit(ops, Durability::Process));
        }
    }

    pub(super) fn note_purge(&self, inner: &mut Inner, end: Offset, ops: &mut Ops) {
        if end > inner.purged_to {
            inner.purged_to = end;
            ops.note_purge(self.id(), Some(end));
        }
    }

    /// True if the cleaner may have removed records below an offset in favour of records from there on.
    pub(crate) fn is_compacted_across(&self, offset: Offset) -> bool {
        let (compacts, inner) = (self.log_config().compacts, self.inner.lock());
        // A cleaning removes records before it moves the checkpoint.
        let cleanable_to = compacts.then(|| inner.high_watermark.min(inner.active.base_offset));
        inner.log_start < offset && Some(offset) < inner.cleaned_to.max(cleanable_to)
    }
}
