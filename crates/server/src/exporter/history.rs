//! History of a partition's log end offset, from which the age of a group's next record is estimated.

use klamm_base::clock::MonotonicMs;
use klamm_base::types::Offset;

/// Maximum number of entries. When there are more, every other one is dropped.
const ENDS_MAX: usize = 32;

/// Log end offset, with the times when it was first and last seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Seen {
    end: Offset,
    first_ms: MonotonicMs,
    last_ms: MonotonicMs,
}

/// Log end offsets of one partition, oldest first.
#[derive(Debug, Default)]
pub(super) struct History(Vec<Seen>);

impl History {
    /// Adds the current log end offset.
    pub(super) fn add(&mut self, now_ms: MonotonicMs, end: Offset) {
        match self.0.last_mut() {
            Some(last) if last.end == end => {
                last.last_ms = now_ms;
                return;
            }
            // The log was truncated: the offsets behind the end are written again.
            Some(last) if last.end > end => self.0.clear(),
            Some(_) | None => {}
        }
        if self.0.len() == ENDS_MAX {
            let mut place = 0;
            self.0.retain(|_| {
                place += 1;
                place % 2 == 1 || place == ENDS_MAX
            });
        }
        self.0.push(Seen { end, first_ms: now_ms, last_ms: now_ms });
    }

    /// Returns the latest offset, if it was seen at this time or later.
    pub(super) fn end_since(&self, since_ms: MonotonicMs) -> Option<Offset> {
        self.0.last().filter(|seen| seen.last_ms >= since_ms).map(|seen| seen.end)
    }

    /// Estimates when the record at `offset` was appended, by interpolation between two entries. `None` if it is
    /// older than the history, or not written yet.
    pub(super) fn appended_ms(&self, offset: Offset) -> Option<MonotonicMs> {
        let after = self.0.partition_point(|seen| seen.end <= offset);
        let (before, after) = (self.0.get(after.checked_sub(1)?)?, self.0.get(after)?);
        let [passed, records, all] =
            [after.first_ms - before.last_ms, offset + 1 - before.end, after.end - before.end]
                .map(i128::from);
        Some(before.last_ms + i64::try_from(passed * records / all).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_age_of_a_record_follows_from_the_end_offset_behind_it() {
        let mut history = History::default();
        for (now_ms, end) in [(1_000, 10), (2_000, 10), (3_000, 20), (4_000, 60), (9_000, 60)] {
            history.add(MonotonicMs::new(now_ms), end);
        }
        let found =
            [9, 10, 14, 19, 39, 59, 60].map(|offset| history.appended_ms(offset).map(MonotonicMs::get));
        assert_eq!(found, [None, Some(2_100), Some(2_500), Some(3_000), Some(3_500), Some(4_000), None]);
        assert_eq!(
            (history.end_since(MonotonicMs::new(9_000)), history.end_since(MonotonicMs::new(9_001))),
            (Some(60), None)
        );
        history.add(MonotonicMs::new(10_000), 15);
        assert_eq!(
            (history.appended_ms(12), history.end_since(MonotonicMs::new(0))),
            (None, Some(15)),
            "the log was truncated"
        );
    }

    #[test]
    fn a_long_history_is_thinned_out() {
        let mut history = History::default();
        for now in 0..10_000 {
            history.add(MonotonicMs::new(now * 1_000), now * 100);
        }
        assert!(history.0.len() <= ENDS_MAX);
        assert_eq!(history.end_since(MonotonicMs::new(9_999_000)), Some(999_900));
        // Records appended at a constant rate are found exactly, however thin the history is.
        for offset in [999_899, 900_099, 500_099] {
            assert_eq!(
                history.appended_ms(offset).map(MonotonicMs::get),
                Some((offset + 1) * 10),
                "{offset}"
            );
        }
    }
}
