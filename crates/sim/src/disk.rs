//! Disk that loses unsynced writes in a crash.

use super::random::Random;

/// Content of a disk.
pub(crate) trait Durable: Clone {
    /// Write that survives a crash completely or not at all, like a write batch of the store.
    type Write: Clone;

    fn apply(&mut self, write: &Self::Write);
}

/// Disk. Reads see all writes; after a crash the synced ones are left, and some of the first unsynced ones.
#[derive(Clone, Debug)]
pub(crate) struct Disk<S: Durable> {
    live: S,
    synced: S,
    unsynced: Vec<S::Write>,
}

impl<S: Durable> Disk<S> {
    pub(crate) fn new(content: S) -> Self {
        Self { live: content.clone(), synced: content, unsynced: Vec::new() }
    }

    /// Content with all writes.
    pub(crate) fn live(&self) -> &S {
        &self.live
    }

    /// Content that survives a crash.
    pub(crate) fn synced(&self) -> &S {
        &self.synced
    }

    pub(crate) fn write(&mut self, write: S::Write) {
        self.live.apply(&write);
        self.unsynced.push(write);
    }

    pub(crate) fn sync(&mut self) {
        for write in self.unsynced.drain(..) {
            self.synced.apply(&write);
        }
    }

    /// Simulates a power loss. The store's journal keeps the order of writes, so a prefix of the unsynced ones
    /// survives.
    pub(crate) fn crash(&mut self, random: &mut Random) {
        if self.unsynced.is_empty() {
            return;
        }
        let kept = if random.chance(500_000) { 0 } else { random.index(self.unsynced.len() + 1) };
        self.lose(kept);
    }

    /// Simulates a power loss that `kept` unsynced writes survive.
    pub(crate) fn lose(&mut self, kept: usize) {
        for write in self.unsynced.drain(..).take(kept) {
            self.synced.apply(&write);
        }
        self.live = self.synced.clone();
    }

    /// Number of unsynced writes.
    pub(crate) fn unsynced(&self) -> usize {
        self.unsynced.len()
    }
}
