//! How long a group has left a partition's records unprocessed, and what excuses that.

use super::STUCK_PROBLEM_MS;
use klamm_base::clock::MonotonicMs;

/// The wait of a row since its last progress.
#[derive(Debug, Default)]
pub(super) struct Wait {
    /// Sum of the intervals in which the partition was attended and had a record to read.
    duration_ms: i64,
    /// `None` if no record waits.
    record: Option<WaitingRecord>,
}

#[derive(Clone, Copy, Debug)]
struct WaitingRecord {
    /// Time since which any member could have fetched it.
    since_ms: MonotonicMs,
    /// The same time for the current member.
    readable_since_ms: MonotonicMs,
    /// True if the partition has been attended while it waited.
    had_consumer: bool,
}

impl WaitingRecord {
    fn new(now_ms: MonotonicMs) -> Self {
        Self { since_ms: now_ms, readable_since_ms: now_ms, had_consumer: false }
    }
}

impl Wait {
    pub(super) fn duration_ms(&self) -> i64 {
        self.duration_ms
    }

    pub(super) fn had_consumer(&self) -> bool {
        self.record.is_some_and(|record| record.had_consumer)
    }

    pub(super) fn add(&mut self, interval_ms: i64) {
        self.duration_ms = self.duration_ms.saturating_add(interval_ms);
    }

    /// Continues what an earlier coordinator has seen.
    pub(super) fn inherit(&mut self, duration_ms: i64) {
        self.duration_ms = self.duration_ms.max(duration_ms);
    }

    pub(super) fn observe_record(&mut self, is_attended: bool, now_ms: MonotonicMs) {
        let record = self.record.get_or_insert(WaitingRecord::new(now_ms));
        record.had_consumer |= is_attended;
    }

    /// No record can be read at the moment. The wait continues when one can.
    pub(super) fn suspend(&mut self) {
        self.record = None;
    }

    /// A new member may begin with any partition.
    pub(super) fn note_new_member(&mut self, now_ms: MonotonicMs) {
        if let Some(record) = &mut self.record {
            record.readable_since_ms = now_ms;
        }
    }

    /// The waiting record was skipped or deleted. The next one continues the wait, but may have only just been written.
    ///
    /// So each loss lets progress in another partition excuse the wait again. If that keeps happening, the
    /// [losses](super::losses) show that the group is stuck. A loss never ends a wait that is already reported.
    pub(super) fn pass_to_next_record(&mut self, now_ms: MonotonicMs) {
        let Some(record) = &mut self.record else { return };
        if self.duration_ms < STUCK_PROBLEM_MS {
            *record = WaitingRecord::new(now_ms);
        } else {
            record.had_consumer = false;
        }
    }

    /// The member has committed records, perhaps in another partition, that were written after this time.
    pub(super) fn excuse(&mut self, written_after_ms: MonotonicMs) {
        if self.record.is_some_and(|record| written_after_ms <= record.readable_since_ms) {
            self.duration_ms = 0;
        }
    }

    /// True if a record waits, and did not yet do so before this time.
    pub(super) fn has_begun_since(&self, at_ms: MonotonicMs) -> bool {
        self.record.is_some_and(|record| at_ms <= record.since_ms)
    }
}
