//! How long a group has left a partition's records unprocessed, and what excuses that.

use super::losses::{LossSeries, Losses};
use klamm_base::clock::MonotonicMs;

/// The waits of a row since its last progress.
#[derive(Debug, Default)]
pub(super) struct Waits {
    current: Wait,
    interrupted: InterruptedWaits,
}

/// Lasts for as long as the group has something to read. If the waiting record is deleted, the next one takes its place.
#[derive(Debug, Default)]
struct Wait {
    /// Sum of the intervals in which the partition was attended and had a record to read.
    duration_ms: i64,
    /// Time since which a record has been readable.
    since_ms: Option<MonotonicMs>,
    /// The same time for the current member.
    readable_since_ms: Option<MonotonicMs>,
    successor: Option<Successor>,
    has_deletion: bool,
}

/// The record that has replaced the first one of a wait. It may be much newer, so newer records elsewhere excuse its share
/// of the wait. Later replacements get no such allowance, or steady retention would hide a hang.
#[derive(Clone, Copy, Debug)]
struct Successor {
    since_ms: MonotonicMs,
    inherited_ms: i64,
}

/// Waits that have ended because a deletion left nothing to read. Each may be too short to be reported.
#[derive(Debug, Default)]
struct InterruptedWaits {
    losses: Losses,
    /// Start of the current member's first one.
    since_ms: Option<MonotonicMs>,
}

impl Waits {
    pub(super) fn duration_ms(&self) -> i64 {
        self.current.duration_ms
    }

    /// `Some` if deletions keep interrupting the wait. A new member is not blamed before one of its own waits is
    /// interrupted: it may have been repaired, and have had nothing to commit.
    pub(super) fn interruptions(&self, now_ms: MonotonicMs) -> Option<LossSeries> {
        self.interrupted.since_ms.and(self.interrupted.losses.series(now_ms))
    }

    pub(super) fn add(&mut self, interval_ms: i64) {
        self.current.duration_ms = self.current.duration_ms.saturating_add(interval_ms);
    }

    /// Continues what an earlier coordinator has seen.
    pub(super) fn inherit(&mut self, duration_ms: i64) {
        self.current.duration_ms = self.current.duration_ms.max(duration_ms);
    }

    pub(super) fn inherit_interruptions(&mut self, series: LossSeries, now_ms: MonotonicMs) {
        self.interrupted =
            InterruptedWaits { losses: Losses::inherited(series, now_ms), since_ms: Some(now_ms) };
    }

    pub(super) fn observe_record(&mut self, now_ms: MonotonicMs) {
        self.current.since_ms.get_or_insert(now_ms);
        self.current.readable_since_ms.get_or_insert(now_ms);
    }

    /// No record can be read at the moment. The wait continues when one can.
    pub(super) fn suspend(&mut self) {
        self.current.since_ms = None;
        self.current.readable_since_ms = None;
    }

    /// The group has nothing left to read, although it has made no progress.
    pub(super) fn end(&mut self, is_attended: bool, now_ms: MonotonicMs) {
        let wait = std::mem::take(&mut self.current);
        if !wait.has_deletion || !is_attended {
            return;
        }

        self.interrupted.since_ms.get_or_insert(wait.readable_since_ms.unwrap_or(now_ms));
        self.interrupted.losses.note(now_ms);
    }

    /// A new member may begin with any partition, and has not missed what is already deleted.
    pub(super) fn note_new_member(&mut self) {
        self.current.readable_since_ms = None;
        self.current.has_deletion = false;
        self.interrupted.since_ms = None;
    }

    /// Offsets that the group had yet to read were deleted.
    pub(super) fn note_deletion(&mut self, now_ms: MonotonicMs) {
        self.current.has_deletion = true;
        self.pass_to_next_record(now_ms);
    }

    pub(super) fn pass_to_next_record(&mut self, now_ms: MonotonicMs) {
        let inherited_ms = self.current.duration_ms;
        self.current.successor.get_or_insert(Successor { since_ms: now_ms, inherited_ms });
    }

    /// The member has committed records, perhaps in another partition, that were written after this time.
    pub(super) fn excuse(&mut self, written_after_ms: MonotonicMs) {
        let wait = &mut self.current;
        if Some(written_after_ms) <= wait.readable_since_ms {
            wait.duration_ms = 0;
        }
        if let Some(successor) = &mut wait.successor
            && written_after_ms <= successor.since_ms
        {
            successor.inherited_ms = successor.inherited_ms.min(wait.duration_ms);
            wait.duration_ms = successor.inherited_ms;
        }

        if Some(written_after_ms) <= self.interrupted.since_ms {
            self.interrupted.losses = Losses::default();
        }
    }

    /// True if a record waits, and none did before this time.
    pub(super) fn has_begun_since(&self, at_ms: MonotonicMs) -> bool {
        Some(at_ms) <= self.current.since_ms
    }
}
