//! How long a group has left a partition's records unprocessed, and what excuses that.

use super::STUCK_PROBLEM_MS;
use super::growth::LogGrowth;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::Offset;

/// Duration from which a wait has been reported for long enough to raise an alert.
const NOTICED_MS: i64 = 2 * STUCK_PROBLEM_MS;

/// Lasts for as long as the group has something to read. If the waiting record is deleted, the next one takes its place.
#[derive(Debug, Default)]
pub(super) struct Wait {
    /// Sum of the intervals in which the partition was attended and had a record to read.
    duration_ms: i64,
    /// Time since which a record has been readable.
    since_ms: Option<MonotonicMs>,
    /// The same time for the current member.
    readable_since_ms: Option<MonotonicMs>,
    /// Dates the successors. It has the ends of the log until the first record was replaced.
    growth: LogGrowth,
    successor: Option<Successor>,
    /// True if records were deleted since the last skip.
    has_deletion: bool,
    had_consumer: bool,
    /// Start of the first earlier wait that was a loss.
    lost_since_ms: Option<MonotonicMs>,
}

/// The record that waits in the place of the first one. It may be much newer, so newer records elsewhere excuse its share
/// of the wait.
#[derive(Clone, Copy, Debug)]
struct Successor {
    /// When the first record was replaced.
    since_ms: MonotonicMs,
    inherited_ms: i64,
}

impl Wait {
    pub(super) fn duration_ms(&self) -> i64 {
        self.duration_ms
    }

    pub(super) fn add(&mut self, interval_ms: i64) {
        self.duration_ms = self.duration_ms.saturating_add(interval_ms);
    }

    /// Continues what an earlier coordinator has seen.
    pub(super) fn inherit(&mut self, duration_ms: i64) {
        self.duration_ms = self.duration_ms.max(duration_ms);
    }

    /// The samples end when the first record is replaced, or steady retention would hide a hang.
    pub(super) fn observe_log_end(&mut self, end: Offset, now_ms: MonotonicMs) {
        if self.successor.is_none() {
            self.growth.observe(end, now_ms);
        }
    }

    /// Offsets may now be written a second time.
    pub(super) fn note_truncation(&mut self) {
        self.growth = LogGrowth::default();
    }

    pub(super) fn observe_record(&mut self, is_attended: bool, now_ms: MonotonicMs) {
        self.since_ms.get_or_insert(now_ms);
        self.readable_since_ms.get_or_insert(now_ms);
        self.had_consumer |= is_attended;
    }

    /// No record can be read at the moment. The wait continues when one can.
    pub(super) fn suspend(&mut self) {
        self.since_ms = None;
        self.readable_since_ms = None;
    }

    /// The group has nothing left to read, although it has made no progress. Returns true if that is a
    /// [loss](super::losses): a deletion has ended the wait of a consumer before anyone could notice it.
    pub(super) fn end(&mut self, now_ms: MonotonicMs) -> bool {
        let is_loss = self.has_deletion && self.had_consumer && self.duration_ms < NOTICED_MS;
        if is_loss {
            self.lost_since_ms.get_or_insert(self.readable_since_ms.unwrap_or(now_ms));
        }

        *self = Self { lost_since_ms: self.lost_since_ms, ..Self::default() };
        is_loss
    }

    /// A new member may begin with any partition.
    pub(super) fn note_new_member(&mut self) {
        self.readable_since_ms = None;
    }

    /// A record that the group had yet to read was deleted.
    pub(super) fn note_deletion(&mut self, is_attended: bool, now_ms: MonotonicMs) {
        self.has_deletion = true;
        self.had_consumer |= is_attended;
        self.pass_to_next_record(now_ms);
    }

    /// A skip is a loss of its own, so the wait that it ends must not count as another.
    pub(super) fn note_skip(&mut self) {
        self.has_deletion = false;
    }

    pub(super) fn pass_to_next_record(&mut self, now_ms: MonotonicMs) {
        self.successor.get_or_insert(Successor { since_ms: now_ms, inherited_ms: self.duration_ms });
    }

    /// The member has committed records, perhaps in another partition, that were written after this time. The record
    /// that waits is at `next`.
    pub(super) fn excuse(&mut self, written_after_ms: MonotonicMs, next: Offset) {
        if Some(written_after_ms) <= self.readable_since_ms {
            self.duration_ms = 0;
        }

        // Once the successors alone have waited too long, the next one must not end the report by being newer.
        if let Some(successor) = &mut self.successor
            && written_after_ms <= self.growth.written_by_ms(next).unwrap_or(successor.since_ms)
            && self.duration_ms - successor.inherited_ms < STUCK_PROBLEM_MS
        {
            successor.inherited_ms = successor.inherited_ms.min(self.duration_ms);
            self.duration_ms = successor.inherited_ms;
        }
    }

    /// True if a record waits, and none did before this time.
    pub(super) fn has_begun_since(&self, at_ms: MonotonicMs) -> bool {
        Some(at_ms) <= self.since_ms
    }

    /// True if earlier waits were losses, and none of them began before this time.
    pub(super) fn has_lost_only_since(&self, at_ms: MonotonicMs) -> bool {
        Some(at_ms) <= self.lost_since_ms
    }
}
