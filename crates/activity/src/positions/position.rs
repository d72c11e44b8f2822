//! One row of the table: a group in a partition.

use std::sync::Arc;

use super::origin::{FirstFetch, Origin, ReaderId};
use super::{Commit, LogRange, Now, Observation, PartitionLag, STUCK_PROBLEM_MS, SearchResult, UpdateNumber};
use crate::NextRecord;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{Offset, TimestampMs};

/// Time for which the range of a log is used after its leader reported it.
const RANGE_AGE_MAX_MS: i64 = 30_000;
/// Time after which the next record is read again, as compaction may have removed it.
const REREAD_MS: i64 = 300_000;

/// The next record, which a search has found.
#[derive(Clone, Copy, Debug)]
struct KnownRecord {
    timestamp: Option<TimestampMs>,
    /// True if it is not below the last stable offset, so that it may yet be aborted.
    is_unstable: bool,
    found_ms: MonotonicMs,
}

#[derive(Debug, Default)]
pub(super) struct Position {
    pub(super) topic: Arc<str>,
    /// The last update in which the partition was assigned or had a commit, and its time.
    update: UpdateNumber,
    observed_ms: MonotonicMs,
    commit: Option<Commit>,
    /// Stands in for the commit.
    origin: Origin,
    is_assigned: bool,
    log: Option<LogRange>,
    log_reported_ms: MonotonicMs,
    is_log_current: bool,
    /// The group has nothing to read before this offset.
    next: Offset,
    record: Option<KnownRecord>,
    /// Last measured age, which stands in after progress until it is this row's turn.
    last_age_ms: Option<i64>,
    /// The update in which it was last its turn.
    pub(super) search_turn: UpdateNumber,
    /// Sum of the intervals since the last progress in which a member had a record to read. Time without a member does
    /// not count, so a consumer that starts is not blamed for it, and one that keeps restarting is not excused.
    waited_ms: i64,
}

impl Position {
    pub(super) fn new(topic: Arc<str>) -> Self {
        Self { topic, ..Self::default() }
    }

    /// `previous_ms` is the time of the group's update before this one.
    pub(super) fn observe(
        &mut self,
        observation: &Observation,
        update: UpdateNumber,
        previous_ms: MonotonicMs,
        now: Now,
    ) {
        if self.waited_ms().is_some() && observation.owner.is_some() && observation.log.is_some() {
            self.waited_ms += now.monotonic_ms - self.observed_ms;
        }
        self.update = update;
        self.observed_ms = now.monotonic_ms;
        self.is_assigned = observation.owner.is_some();

        let offset_before = self.offset();
        self.commit = observation.commit;
        if self.commit.is_some() {
            self.origin = Origin::default();
        } else if let Some(owner) = &observation.owner {
            self.origin.observe(owner, observation.log, previous_ms, now);
        }
        self.note_move_from(offset_before);

        self.take_log(observation.log, now);
        self.settle(now);
    }

    /// Returns false if the row is to be dropped after this update. A row that the update lacks keeps its wait for a while,
    /// as a consumer that crashes before its first commit takes the assignment with it.
    pub(super) fn outlives(&mut self, update: UpdateNumber, now: Now) -> bool {
        if self.update == update {
            return true;
        }
        self.is_assigned = false;
        self.commit.is_none() && self.waited_ms > 0 && now.monotonic_ms - self.observed_ms < STUCK_PROBLEM_MS
    }

    pub(super) fn is_shown(&self) -> bool {
        self.is_assigned || self.commit.is_some()
    }

    /// Where the group stands, which may be outside of the log.
    fn offset(&self) -> Option<Offset> {
        self.commit.map(Commit::position).or(self.origin.offset)
    }

    fn note_move_from(&mut self, offset_before: Option<Offset>) {
        if self.offset() == offset_before {
            return;
        }
        if self.offset() < offset_before {
            self.last_age_ms = None;
        }
        self.waited_ms = 0;
        self.forget_searches();
    }

    fn forget_searches(&mut self) {
        self.next = self.offset().unwrap_or(0);
        self.record = None;
    }

    fn take_log(&mut self, log: Option<LogRange>, now: Now) {
        self.is_log_current = log.is_some();
        let Some(log) = log else {
            self.log = self.log.filter(|_| now.monotonic_ms - self.log_reported_ms <= RANGE_AGE_MAX_MS);
            return;
        };

        let is_truncated = self.log.is_some_and(|before| log.end < before.end);
        if is_truncated {
            self.forget_searches();
        }
        self.log = Some(log);
        self.log_reported_ms = now.monotonic_ms;
    }

    /// Restores the invariants after a change.
    fn settle(&mut self, now: Now) {
        let Some(log) = self.log else { return };
        if self.next < log.start {
            self.next = log.start;
            self.record = None;
        }

        if self.is_behind() {
            self.last_age_ms = self.age_ms(now);
        } else {
            self.last_age_ms = None;
            self.waited_ms = 0;
        }
    }

    fn is_behind(&self) -> bool {
        self.offset().is_some() && self.log.is_some_and(|log| self.next < log.end)
    }

    pub(super) fn wanted_reader(&self) -> Option<ReaderId> {
        self.origin.wanted_reader().filter(|_| self.is_assigned && self.is_log_current)
    }

    pub(super) fn take_first_fetches(&mut self, fetches: &[FirstFetch], now: Now) {
        let offset_before = self.offset();
        self.origin.take_first_fetches(fetches, now);
        self.note_move_from(offset_before);
        self.settle(now);
    }

    /// The offset from which the next record has to be looked for, if it has to.
    pub(super) fn search_offset(&self, now: Now) -> Option<Offset> {
        let is_known = self
            .record
            .is_some_and(|record| !record.is_unstable && now.monotonic_ms - record.found_ms < REREAD_MS);
        (self.is_shown() && self.is_log_current && self.is_behind() && !is_known).then_some(self.next)
    }

    pub(super) fn take_search(&mut self, result: SearchResult, turn: UpdateNumber, now: Now) {
        let is_unstable = result.place.is_some_and(|place| place.is_unstable);
        let found = KnownRecord { timestamp: None, is_unstable, found_ms: now.monotonic_ms };
        match result.record {
            // It keeps its turn, so that the download is used before it expires.
            NextRecord::Downloading => return,
            NextRecord::Dated(timestamp) => {
                self.record = Some(KnownRecord { timestamp: Some(timestamp), ..found });
            }
            NextRecord::Unknown => {
                self.record = Some(found);
                self.last_age_ms = None;
            }
            NextRecord::NoneBefore(offset) => {
                self.record = None;
                self.next = self.next.max(offset);
            }
            NextRecord::Deferred => self.last_age_ms = None,
        }

        if let Some(place) = result.place {
            self.next = self.next.max(place.offset);
        }
        self.search_turn = turn;
        self.settle(now);
    }

    /// Only a record that was seen counts as waiting: the offsets up to the end may all be markers. Nor does one in an
    /// open transaction, as the consumer may be `read_committed`.
    pub(super) fn waited_ms(&self) -> Option<i64> {
        let has_record = self.is_behind() && self.record.is_some_and(|record| !record.is_unstable);
        (self.is_assigned && self.is_log_current && has_record).then_some(self.waited_ms)
    }

    fn age_ms(&self, now: Now) -> Option<i64> {
        let timestamp = self.record.and_then(|record| record.timestamp);
        // A producer's clock may be ahead.
        timestamp.map(|timestamp| now.wall_ms.saturating_sub(timestamp).max(0)).or(self.last_age_ms)
    }

    fn lag(&self) -> Option<i64> {
        let offset = self.offset()?;
        // The offsets with which a share group is done need not be contiguous, so a search cannot shorten its lag.
        let has_holes = self.commit.is_some_and(|commit| commit.done_after > 0);
        Some(self.log?.offsets_from(if has_holes { offset } else { self.next }))
    }

    pub(super) fn view(&self, partition: i32, now: Now) -> PartitionLag {
        let lag = self.lag();
        PartitionLag {
            partition,
            committed: self.commit.map(|commit| commit.offset),
            next: self.next,
            end: self.log.filter(|_| self.is_log_current).map(|log| log.end),
            lag,
            age_ms: if self.is_behind() { self.age_ms(now) } else { lag.map(|_| 0) },
            waited_ms: self.waited_ms(),
            is_blocked: self.is_behind() && self.record.is_some_and(|record| record.is_unstable),
        }
    }
}
