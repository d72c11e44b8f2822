//! How old the records are that a group is working on in a partition.
//!
//! A member reads one partition after the other, but it gets to a waiting record before it processes much newer ones
//! elsewhere. So progress in other partitions excuses a wait only for as long as it is on records that may be as old.

use super::LogRange;
use super::growth::LogEndSample;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::Offset;

/// Dates the records that follow an offset, as that moves through the log.
#[derive(Clone, Copy, Debug, Default)]
struct DatedCursor {
    /// The sample that the offset has to pass next.
    horizon: Option<LogEndSample>,
    /// The offset is beyond all that was written before this time.
    done_until_ms: Option<MonotonicMs>,
}

impl DatedCursor {
    fn move_to(&mut self, offset: Offset, end: Offset, now_ms: MonotonicMs) {
        if offset >= end {
            self.horizon = None;
            self.done_until_ms = Some(now_ms);
            return;
        }

        if let Some(passed) = self.horizon.take_if(|horizon| offset >= horizon.offset) {
            self.done_until_ms = Some(passed.at_ms);
        }
        self.horizon.get_or_insert(LogEndSample { offset: end, at_ms: now_ms });
    }
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// At the next record that the group can fetch.
    in_log: DatedCursor,
    /// At the group's position, while that is among deleted records. Its member may have fetched them in time.
    deleted: Option<DatedCursor>,
}

impl Backlog {
    /// A time after which the records were written that a move to this position commits.
    pub(super) fn written_after_ms(&self, position: Offset, log: Option<LogRange>) -> MonotonicMs {
        let deleted = self.deleted.filter(|_| log.is_none_or(|log| position <= log.start));
        deleted.unwrap_or(self.in_log).done_until_ms.unwrap_or(MonotonicMs::MIN)
    }

    /// The start of the log has passed offsets that the group had yet to process.
    pub(super) fn note_deletion(&mut self) {
        self.deleted.get_or_insert(self.in_log);
    }

    /// `next` is the offset before which the group has nothing to fetch.
    pub(super) fn observe(&mut self, position: Offset, next: Offset, log: LogRange, now_ms: MonotonicMs) {
        self.in_log.move_to(next, log.end, now_ms);

        self.deleted.take_if(|_| position >= log.start);
        if let Some(deleted) = &mut self.deleted {
            deleted.move_to(position, log.end, now_ms);
        }
    }
}
