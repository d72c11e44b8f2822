//! Log in memory with a digest at each offset.

use std::collections::VecDeque;

use super::random::mix;
use klamm_base::types::{LeaderEpoch, Offset};

/// Content of a record.
pub(crate) trait Content: Clone {
    /// Number that identifies the content.
    fn digest(&self) -> u64;
}

impl Content for u64 {
    fn digest(&self) -> u64 {
        *self
    }
}

/// Record of the log.
#[derive(Clone, Debug)]
pub(crate) struct Entry<R> {
    /// Leader epoch of the record.
    pub(crate) epoch: LeaderEpoch,
    pub(crate) content: R,
    /// Digest of this record and all before it: logs with the same digest are equal up to here.
    chain: u64,
}

/// Log. Of the records before its start, only the digest is known.
#[derive(Clone, Debug)]
pub(crate) struct Log<R> {
    start: Offset,
    start_epoch: LeaderEpoch,
    start_chain: u64,
    entries: VecDeque<Entry<R>>,
}

impl<R> Default for Log<R> {
    fn default() -> Self {
        Self { start: 0, start_epoch: 0, start_chain: 0, entries: VecDeque::new() }
    }
}

impl<R: Content> Log<R> {
    pub(crate) fn start(&self) -> Offset {
        self.start
    }

    pub(crate) fn end(&self) -> Offset {
        self.start + length(self.entries.len())
    }

    /// Epoch of the last record, also if it was deleted.
    pub(crate) fn last_epoch(&self) -> LeaderEpoch {
        self.entries.back().map_or(self.start_epoch, |entry| entry.epoch)
    }

    pub(crate) fn get(&self, offset: Offset) -> Option<&Entry<R>> {
        self.entries.get(self.index(offset)?)
    }

    /// Records from one offset up to another.
    pub(crate) fn range(&self, from: Offset, to: Offset) -> impl Iterator<Item = (Offset, &Entry<R>)> {
        let (from, to) = (from.clamp(self.start, self.end()), to.clamp(self.start, self.end()));
        let (first, last) = (self.index(from).unwrap_or(0), self.index(to).unwrap_or(0));
        (from..to).zip(self.entries.range(first..last.max(first)))
    }

    pub(crate) fn append(&mut self, epoch: LeaderEpoch, content: R) {
        let before = self.entries.back().map_or(self.start_chain, |entry| entry.chain);
        let chain = mix(mix(before ^ content.digest()).wrapping_add(u64::from(epoch.unsigned_abs())));
        self.entries.push_back(Entry { epoch, content, chain });
    }

    pub(crate) fn truncate(&mut self, end: Offset) {
        self.entries.truncate(self.index(end).unwrap_or(0));
    }

    /// Deletes the records before an offset.
    pub(crate) fn delete_before(&mut self, start: Offset) {
        while self.start < start
            && let Some(entry) = self.entries.pop_front()
        {
            self.start += 1;
            (self.start_epoch, self.start_chain) = (entry.epoch, entry.chain);
        }
    }

    /// Removes all records, and starts the log at the end of a snapshot.
    pub(crate) fn begin_at(&mut self, start: Offset, epoch: LeaderEpoch, chain: u64) {
        *self = Self { start, start_epoch: epoch, start_chain: chain, entries: VecDeque::new() };
    }

    /// Digest of all records before an offset, if it is known.
    pub(crate) fn chain(&self, end: Offset) -> Option<u64> {
        if end == self.start {
            return Some(self.start_chain);
        }
        Some(self.get(end - 1)?.chain)
    }

    /// Epoch of the record before an offset.
    pub(crate) fn epoch_before(&self, end: Offset) -> Option<LeaderEpoch> {
        if end == self.start {
            return Some(self.start_epoch);
        }
        Some(self.get(end - 1)?.epoch)
    }

    /// Epochs with their start offsets.
    pub(crate) fn epochs(&self) -> Vec<(LeaderEpoch, Offset)> {
        let mut epochs: Vec<(LeaderEpoch, Offset)> = Vec::new();
        for (offset, entry) in (self.start..).zip(&self.entries) {
            if epochs.last().is_none_or(|(epoch, _)| *epoch != entry.epoch) {
                epochs.push((entry.epoch, offset));
            }
        }
        epochs
    }

    fn index(&self, offset: Offset) -> Option<usize> {
        usize::try_from(offset - self.start).ok()
    }
}

fn length(entries: usize) -> i64 {
    i64::try_from(entries).unwrap_or(i64::MAX)
}
