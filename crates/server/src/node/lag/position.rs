//! What is known of one group in one partition. Decides when its next record has to be read, without IO.

use klamm_activity::NextRecord;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{Offset, TimestampMs};

/// Time for which an end offset is used after its leader reported it.
const END_AGE_MAX_MS: i64 = 30_000;
/// Time after which a record is read again, as it may have been deleted or aborted.
const REREAD_MS: i64 = 300_000;
/// Time without progress after which a group is stuck: twice the default of `max.poll.interval.ms`.
pub(crate) const STUCK_MS: i64 = 600_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Now {
    pub(super) monotonic_ms: MonotonicMs,
    /// On the clock that dates the records.
    pub(super) wall_ms: TimestampMs,
}

/// Lag of a group in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lag {
    pub(crate) records: Offset,
    /// Age of the next record to read.
    pub(crate) ms: Option<i64>,
}

/// Lag in records. An offset can be committed beyond the end.
pub(crate) fn records_behind(end: Offset, committed: Offset) -> Offset {
    (end - committed).max(0)
}

#[derive(Debug, Default)]
pub(super) struct Position {
    pub(super) committed: Offset,
    /// There is nothing to read from the committed offset up to this one.
    pub(super) next: Offset,
    end: Option<(Offset, MonotonicMs)>,
    /// Timestamp of the next record.
    timestamp: Option<TimestampMs>,
    /// Time until which that record is not read again.
    settled_until_ms: Option<MonotonicMs>,
    /// Last measured age, which stands in after progress until it is this position's turn.
    last_age_ms: Option<i64>,
    /// Time of its last turn.
    pub(super) searched_ms: Option<MonotonicMs>,
    /// Time since which members have left the committed offset behind the end.
    waiting_since_ms: Option<MonotonicMs>,
}

impl Position {
    /// Takes the current offsets. The end is `None` if the leader has not told it.
    pub(super) fn observe(&mut self, committed: Offset, end: Option<Offset>, is_subscribed: bool, now: Now) {
        let is_truncated = end.zip(self.end).is_some_and(|(end, (before, _))| end < before);
        if committed != self.committed || is_truncated {
            self.last_age_ms = self.last_age_ms.filter(|_| committed > self.committed);
            (self.committed, self.next) = (committed, committed);
            (self.timestamp, self.settled_until_ms, self.waiting_since_ms) = (None, None, None);
        }
        self.end = end.map(|end| (end, now.monotonic_ms)).or(self.end);
        let waits = is_subscribed && self.is_behind(now);
        self.waiting_since_ms = waits.then(|| self.waiting_since_ms.unwrap_or(now.monotonic_ms));
        self.keep_age(now);
    }

    fn end(&self, now: Now) -> Option<Offset> {
        self.end.filter(|(_, at_ms)| now.monotonic_ms - *at_ms <= END_AGE_MAX_MS).map(|(end, _)| end)
    }

    fn is_behind(&self, now: Now) -> bool {
        self.end(now).is_some_and(|end| self.next < end)
    }

    fn keep_age(&mut self, now: Now) {
        self.last_age_ms = self.lag(now).and_then(|lag| lag.ms).filter(|_| self.is_behind(now));
    }

    pub(super) fn needs_search(&self, now: Now) -> bool {
        self.is_behind(now) && self.settled_until_ms.is_none_or(|until_ms| now.monotonic_ms >= until_ms)
    }

    /// Takes the result of a search from [`Self::next`].
    pub(super) fn searched(&mut self, found: NextRecord, now: Now) {
        let settled = Some(now.monotonic_ms + REREAD_MS);
        match found {
            // It keeps its turn, so that the download is used before it expires.
            NextRecord::Downloading => return,
            NextRecord::Dated(timestamp) => {
                (self.timestamp, self.settled_until_ms) = (Some(timestamp), settled)
            }
            NextRecord::NoneBefore(offset) => (self.next, self.timestamp) = (offset, None),
            NextRecord::Unknown => (self.last_age_ms, self.settled_until_ms) = (None, settled),
            NextRecord::Deferred => self.last_age_ms = None,
        }
        self.searched_ms = Some(now.monotonic_ms);
        self.keep_age(now);
    }

    /// A producer's clock may be ahead.
    fn age_ms(&self, now: Now) -> Option<i64> {
        self.timestamp.map(|timestamp| now.wall_ms.saturating_sub(timestamp).max(0))
    }

    pub(super) fn lag(&self, now: Now) -> Option<Lag> {
        let records = records_behind(self.end(now)?, self.committed);
        let ms = if self.is_behind(now) { self.age_ms(now).or(self.last_age_ms) } else { Some(0) };
        Some(Lag { records, ms })
    }

    pub(super) fn has_waited_long(&self, now: Now) -> bool {
        self.is_behind(now)
            && self.waiting_since_ms.is_some_and(|since_ms| now.monotonic_ms - since_ms >= STUCK_MS)
    }

    /// The age alone does not tell, as a group may replay old records. Nor does the wait, which may be for a marker.
    pub(super) fn is_stuck(&self, now: Now) -> bool {
        self.has_waited_long(now) && self.age_ms(now).is_some_and(|age_ms| age_ms >= STUCK_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Now {
        Now { monotonic_ms: MonotonicMs::new(seconds * 1_000), wall_ms: seconds * 1_000 }
    }

    /// Returns the age, and whether the record has to be read.
    fn observe(position: &mut Position, committed: Offset, end: Offset, seconds: i64) -> (Option<i64>, bool) {
        position.observe(committed, Some(end), true, at(seconds));
        (position.lag(at(seconds)).and_then(|lag| lag.ms), position.needs_search(at(seconds)))
    }

    #[test]
    fn a_record_is_read_once_for_each_committed_offset() {
        let position = &mut Position::default();
        assert_eq!(observe(position, 5, 9, 10), (None, true));
        position.searched(NextRecord::Dated(4_000), at(10));
        assert_eq!(observe(position, 5, 90, 20), (Some(16_000), false));
        assert_eq!(observe(position, 6, 90, 30), (Some(16_000), true), "the last age stands in");
        position.searched(NextRecord::Dated(50_000), at(30));
        assert_eq!(observe(position, 6, 90, 40), (Some(0), false), "it is dated in the future");
        assert!(observe(position, 6, 80, 41).1, "the log was truncated");
        position.searched(NextRecord::Unknown, at(41));
        assert_eq!(observe(position, 6, 80, 42), (None, false));
        assert_eq!(observe(position, 6, 80, 341), (None, true));
        position.searched(NextRecord::NoneBefore(80), at(341));
        assert_eq!(observe(position, 6, 80, 999), (Some(0), false), "only markers follow");
        assert!(observe(position, 6, 81, 1_000).1);
        assert_eq!(position.lag(at(1_031)), None, "the end offset is too old");
    }

    #[test]
    fn no_age_stands_in_after_a_rewind_or_after_catching_up() {
        let position = &mut Position::default();
        assert_eq!(observe(position, 9, 9, 10), (Some(0), false));
        assert_eq!(observe(position, 9, 20, 20), (None, true));
        position.searched(NextRecord::Dated(19_000), at(20));
        assert_eq!(observe(position, 0, 20, 30), (None, true));
    }

    #[test]
    fn a_group_is_stuck_if_its_members_leave_a_record_for_ten_minutes() {
        let is_stuck = |committed, is_subscribed, found, seconds| {
            let mut position = Position::default();
            position.observe(5, Some(9), is_subscribed, at(1_000));
            position.observe(committed, Some(9), true, at(seconds));
            position.searched(found, at(seconds));
            position.is_stuck(at(seconds))
        };
        let old = NextRecord::Dated(0);
        assert!(is_stuck(5, true, old, 1_600));
        assert!(!is_stuck(5, true, old, 1_599));
        assert!(!is_stuck(6, true, old, 1_600), "it replays old records");
        assert!(!is_stuck(5, false, old, 1_600), "its members have just started");
        assert!(!is_stuck(5, true, NextRecord::NoneBefore(9), 1_600));
        assert!(!is_stuck(5, true, NextRecord::Dated(1_590_000), 1_600), "a new record follows a marker");
    }
}
