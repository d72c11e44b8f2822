//! How old the records are that a group is working on in a partition.
//!
//! A member reads one partition after the other, but it gets to a waiting record before it processes much newer ones
//! elsewhere. So progress in other partitions excuses a wait only for as long as it is on records that may be as old.
//! Timestamps cannot tell that, as producers choose them.

use klamm_base::clock::MonotonicMs;
use klamm_base::types::Offset;

/// The end of the log at some time.
#[derive(Clone, Copy, Debug)]
struct LogEndSample {
    offset: Offset,
    at_ms: MonotonicMs,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The sample that the group has to pass next.
    horizon: Option<LogEndSample>,
    /// The group has read all that was written before this time.
    done_until_ms: Option<MonotonicMs>,
}

impl Backlog {
    /// The records that the group has yet to read were written after this time.
    pub(super) fn written_after_ms(&self) -> MonotonicMs {
        self.done_until_ms.unwrap_or(MonotonicMs::MIN)
    }

    /// `next` is the offset before which the group has nothing to read.
    pub(super) fn observe(&mut self, next: Offset, end: Offset, now_ms: MonotonicMs) {
        if next >= end {
            self.horizon = None;
            self.done_until_ms = Some(now_ms);
            return;
        }

        if let Some(passed) = self.horizon.take_if(|horizon| next >= horizon.offset) {
            self.done_until_ms = Some(passed.at_ms);
        }
        self.horizon.get_or_insert(LogEndSample { offset: end, at_ms: now_ms });
    }
}
