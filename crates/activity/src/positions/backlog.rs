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
    /// Samples beyond the group's next record, oldest first. Unlike the horizon, they still date it after a deletion.
    samples_ahead: Vec<LogEndSample>,
}

impl Backlog {
    /// The records that the group has yet to read were written after this time.
    pub(super) fn written_after_ms(&self) -> MonotonicMs {
        self.done_until_ms.unwrap_or(MonotonicMs::MIN)
    }

    /// The group's next record was written before this time. `None` if there is none.
    pub(super) fn next_written_before_ms(&self) -> Option<MonotonicMs> {
        self.samples_ahead.first().map(|sample| sample.at_ms)
    }

    /// `next` is the offset before which the group has nothing to read.
    pub(super) fn observe(&mut self, next: Offset, end: Offset, now_ms: MonotonicMs) {
        self.samples_ahead.retain(|sample| sample.offset > next);
        if next >= end {
            self.horizon = None;
            self.done_until_ms = Some(now_ms);
            return;
        }

        if let Some(passed) = self.horizon.take_if(|horizon| next >= horizon.offset) {
            self.done_until_ms = Some(passed.at_ms);
        }

        let sample = LogEndSample { offset: end, at_ms: now_ms };
        self.horizon.get_or_insert(sample);
        if self.is_due(sample) {
            self.samples_ahead.push(sample);
        }
    }

    /// The gaps between the samples grow with the age of the backlog, so that their number is logarithmic in it.
    fn is_due(&self, sample: LogEndSample) -> bool {
        let Some((first, last)) = self.samples_ahead.first().zip(self.samples_ahead.last()) else {
            return true;
        };
        sample.offset > last.offset && sample.at_ms - last.at_ms > last.at_ms - first.at_ms
    }
}
