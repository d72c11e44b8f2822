//! Flaws of a log, and their repair.
//!
//! A log can have *holes*, which are offsets that cannot be read, and it can be *stale*: compaction has removed
//! tombstones or values that it needs. Both are stored. A flawed log serves what it can read.
//!
//! - `survey` finds holes, after a failed read and for the background `scrub`.
//! - A [`Patch`] fills a hole with the same batches from other replicas.
//! - A [`Replacement`] is a copy of the leader's log that is built beside a follower's, and then takes its place.
//!
//! Both remove records only in the atomic write that puts the fetched ones in their place. So a crash, or a source that
//! dies or turns out to be damaged, leaves the log as it was.

mod patch;
mod replacement;
mod scrub;
mod survey;

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::deletion::Deletion;
use super::manager::LogManager;
use super::partition::{Inner, Partition};
use super::removal::{Reason, Removed};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, PartitionId};
use klamm_storage::{Durability, Ops};
pub use patch::Patch;
pub use replacement::Replacement;

/// Number of holes that a message names.
const NAMED_HOLES_MAX: usize = 5;

/// What is wrong with a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flaws {
    /// Unreadable offsets, in order.
    pub holes: Vec<Range<Offset>>,
    pub is_stale: bool,
}

impl Flaws {
    pub fn is_empty(&self) -> bool {
        self.holes.is_empty() && !self.is_stale
    }

    /// Names the unreadable offsets.
    pub fn offsets(&self) -> impl fmt::Display + use<> {
        let name = |hole: &Range<Offset>| format!("{} to {}", hole.start, hole.end - 1);
        let mut names: Vec<_> = self.holes.iter().take(NAMED_HOLES_MAX).map(name).collect();
        let last = self.holes.last().filter(|_| self.holes.len() > NAMED_HOLES_MAX);
        names.extend(last.map(|last| format!("more up to {}", last.end - 1)));
        names.join(" and ")
    }

    pub(crate) fn hole_at(&self, offset: Offset) -> Option<Range<Offset>> {
        self.holes.iter().find(|hole| hole.contains(&offset)).cloned()
    }

    fn add(&mut self, mut new: Range<Offset>) {
        let Range { start, end } = new;
        for other in self.holes.extract_if(.., |other| other.start <= end && start <= other.end) {
            new = new.start.min(other.start)..new.end.max(other.end);
        }
        self.holes.insert(self.holes.partition_point(|other| other.start < start), new);
    }

    /// Stale u8, then start i64 and end i64 of each hole.
    fn encode(&self) -> Bytes {
        let mut out = vec![u8::from(self.is_stale)];
        self.holes.iter().flat_map(|hole| [hole.start, hole.end]).for_each(|offset| out.put_i64(offset));
        out.into()
    }

    fn decode(mut note: &[u8]) -> Self {
        let is_stale = note.try_get_u8().is_ok_and(|stale| stale != 0);
        let holes = std::iter::from_fn(|| Some(note.try_get_i64().ok()?..note.try_get_i64().ok()?));
        Self { holes: holes.collect(), is_stale }
    }
}

/// Flaws of a log, and the state of their repair.
#[derive(Default)]
pub(crate) struct Condition {
    pub flaws: Flaws,
    /// True if a failed write may have lost the note of the flaws.
    pub is_unsaved: bool,
    is_withdrawn: bool,
    /// Id, flaws and point of divergence of the log before its last replacement, in case that write fails.
    replaced: Option<Box<(PartitionId, Flaws, Offset)>>,
}

/// The logs of a broker that may have flaws, so that nobody has to search all logs.
#[derive(Default)]
pub(crate) struct Flawed {
    logs: Mutex<BTreeSet<(Uuid, i32)>>,
    changed: Notify,
    hole_found: Notify,
}

impl Partition {
    #[doc(hidden)]
    pub fn flaws(&self) -> Flaws {
        self.inner.lock().condition.flaws.clone()
    }

    /// Waits until the log has a hole.
    #[doc(hidden)]
    pub async fn until_damaged(&self) {
        loop {
            let found = self.shared.flawed.hole_found.notified();
            if !self.flaws().holes.is_empty() {
                return;
            }
            found.await;
        }
    }

    /// True if the replica is to stay out of the ISR, and fetch nothing, until it is repaired.
    #[doc(hidden)]
    pub fn is_withdrawn(&self) -> bool {
        self.inner.lock().condition.is_withdrawn
    }

    /// Returns true if that is a change.
    #[doc(hidden)]
    pub fn set_withdrawn(&self, is_withdrawn: bool) -> bool {
        std::mem::replace(&mut self.inner.lock().condition.is_withdrawn, is_withdrawn) != is_withdrawn
    }

    /// Sets whether the log is stale, and queues the write of that. A stale log accepts no records of a leader.
    #[doc(hidden)]
    pub fn set_stale(&self, is_stale: bool) {
        self.change_stale(&mut self.inner.lock(), is_stale);
    }

    pub(crate) fn change_stale(&self, inner: &mut Inner, is_stale: bool) {
        inner.condition.flaws.is_stale = is_stale;
        inner.condition.is_withdrawn |= is_stale;
        self.save_flaws(inner);
    }

    fn save_flaws(&self, inner: &mut Inner) {
        if inner.is_deleted {
            return;
        }
        let (flaws, mut ops) = (&inner.condition.flaws, Ops::new());
        ops.note_flaws(self.id(), (!flaws.is_empty()).then(|| flaws.encode()));
        // If this write fails, `restore` asks for another.
        drop(self.shared.store.commit(ops, Durability::Disk));
        inner.condition.is_unsaved = false;
        self.list_as_flawed();
    }

    fn list_as_flawed(&self) {
        self.shared.flawed.logs.lock().insert((self.topic_id(), self.index()));
        self.shared.flawed.changed.notify_one();
        self.shared.flawed.hole_found.notify_waiters();
    }
}

impl LogManager {
    /// Returns the logs that have flaws or are still withdrawn, without strays.
    #[doc(hidden)]
    pub fn flawed(&self) -> Vec<Arc<Partition>> {
        let listed = &self.shared().flawed.logs;
        let keys = listed.lock().clone();
        let is_flawed = |log: &Arc<Partition>| {
            let inner = log.inner.lock();
            let is_flawed = !inner.condition.flaws.is_empty() || inner.condition.is_withdrawn;
            if !is_flawed {
                listed.lock().remove(&(log.topic_id(), log.index()));
            }
            is_flawed
        };
        keys.into_iter().filter_map(|(topic_id, index)| self.get(topic_id, index)).filter(is_flawed).collect()
    }

    /// Waits until flaws have changed. Only one task may wait.
    #[doc(hidden)]
    pub async fn flaws_changed(&self) {
        self.shared().flawed.changed.notified().await;
    }

    /// Reads the flaws at startup. A note without a log belongs to a replacement that was not completed.
    pub(crate) fn load_flaws(&self) -> Result<(), StorageError> {
        let mut notes: HashMap<_, _> = self.store().noted_flaws()?.into_iter().collect();
        if notes.is_empty() {
            return Ok(());
        }
        for log in self.all().into_iter().chain(self.strays()) {
            let Some(flaws) = notes.remove(&log.id()).map(|note| Flaws::decode(&note)) else { continue };
            if !flaws.holes.is_empty() {
                log.report_holes(&flaws, "found before this start");
            }
            log.inner.lock().condition = Condition { flaws, is_withdrawn: true, ..Condition::default() };
            log.list_as_flawed();
        }
        for id in notes.into_keys() {
            let reason = Reason::Unused;
            let permit = self.removals().permit("an incomplete copy", Removed::Log(0..0), reason);
            self.failed_deletions.lock().push(Deletion {
                topic_id: Uuid::nil(),
                index: 0,
                id,
                reason,
                permit,
            });
        }
        Ok(())
    }
}
