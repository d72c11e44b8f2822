//! One row of the table: a group in a partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::acknowledgements::{ShareActivity, ShareEpochs};
use super::attendance::{Attendance, DetachedMembers};
use super::backlog::Backlog;
use super::handover::{FailedConsumer, Handover};
use super::losses::Losses;
use super::origin::{FirstFetch, PositionOrigin, ReaderId, StartRule};
use super::wait::Wait;
use super::{LogRange, Now, Observation, PartitionLag, PositionCommit, SearchResult, UpdateNumber};
use crate::NextRecord;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{Offset, TimestampMs, TopicIdPartition};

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

/// What an update knows of the whole group.
#[derive(Clone, Copy)]
pub(super) struct GroupFacts<'a> {
    pub(super) update: UpdateNumber,
    /// Time of the group's update before this one.
    pub(super) previous_ms: MonotonicMs,
    pub(super) detached_members: &'a DetachedMembers,
    pub(super) share_activity: &'a BTreeMap<TopicIdPartition, ShareActivity>,
}

#[derive(Debug, Default)]
pub(super) struct TrackedPosition {
    pub(super) topic: Arc<str>,
    /// The last update that had this row, and its time.
    pub(super) update: UpdateNumber,
    observed_ms: MonotonicMs,
    /// Time of the last update in which the row was shown.
    shown_ms: MonotonicMs,
    commit: Option<PositionCommit>,
    /// Stands in for a commit that is missing, or is before the log.
    origin: PositionOrigin,
    pub(super) attendance: Attendance,
    losses: Losses,
    /// Start of the offsets before `next` that the group has skipped, until it is known whether they have a record.
    unsearched_skip: Option<Offset>,
    /// End of the last skip. A consumer whose commit is before the log skips the offsets before it at each start.
    skipped_until: Offset,
    /// Those of the last update, if it is a share group and the leader has responded.
    share_epochs: Option<ShareEpochs>,
    /// A share group has nothing to read before this offset, according to the partition's leader.
    first_unfinished: Option<Offset>,
    backlog: Backlog,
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
    wait: Wait,
    /// Time of the last update in which the group had moved, or had lost records to a deletion.
    idle_since_ms: MonotonicMs,
}

impl TrackedPosition {
    pub(super) fn new(topic: Arc<str>) -> Self {
        Self { topic, ..Self::default() }
    }

    /// If the group has committed more records, returns a time after which they were written.
    pub(super) fn observe(
        &mut self,
        observation: &Observation,
        group: GroupFacts<'_>,
        now: Now,
    ) -> Option<MonotonicMs> {
        self.count_wait(observation, group, now);
        self.update = group.update;
        self.observed_ms = now.monotonic_ms;

        let offset_before = self.offset();
        let commit_before = self.commit;
        self.take_commit(observation, group.previous_ms, now);
        let activity = group.share_activity.get(&observation.partition);
        let written_after_ms = if self.commit == commit_before && self.offset() < offset_before {
            // The member that had skipped from a deleted commit is gone. That is no reset, so its failures still count.
            self.forget_ages();
            self.forget_searches();
            None
        } else {
            self.judge_move(offset_before, activity, now.monotonic_ms - group.previous_ms)
        };

        self.take_deletion(observation, now);
        self.take_share_activity(activity);

        self.take_log(observation.log, now);
        self.settle(now);
        if self.is_shown() {
            self.shown_ms = now.monotonic_ms;
        }
        written_after_ms
    }

    /// The start of the log at the last update.
    pub(super) fn log_start(&self) -> Option<Offset> {
        self.log.map(|log| log.start)
    }

    /// If the log's start has just passed the group, that ends its idle time, and may have cost it a record.
    fn take_deletion(&mut self, observation: &Observation, now: Now) {
        let Some((log, before)) = observation.log.zip(self.log) else { return };
        if log.start <= before.start.max(self.next) || self.offset().is_none() {
            return;
        }
        self.idle_since_ms = now.monotonic_ms;

        // Only the leader knows of a record that was committed and deleted between two searches.
        let leader_knows_record = observation.committed_end.is_some_and(|end| end > self.next);
        if self.has_stable_record() || leader_knows_record {
            self.wait.note_deletion(self.attendance.is_attended(), now.monotonic_ms);
        }
    }

    /// Tells progress from a skip. `interval_ms` is the time since the last update. Returns the same as [`Self::observe`].
    fn judge_move(
        &mut self,
        offset_before: Option<Offset>,
        activity: Option<&ShareActivity>,
        interval_ms: i64,
    ) -> Option<MonotonicMs> {
        let has_advanced = self.commit.is_some() && self.offset() > offset_before;
        if has_advanced
            && let Some(activity) = activity
            && Some(activity.epochs) == self.share_epochs
            && !activity.has_finished_within(interval_ms)
        {
            self.note_skip();
            return None;
        }

        let new_position = self.offset().filter(|_| has_advanced);
        let written_after_ms = new_position.map(|position| self.backlog.written_after_ms(position, self.log));
        self.note_move_from(offset_before);
        written_after_ms
    }

    /// The stored position of a share group stays behind markers that a client does not acknowledge, and behind aborted
    /// records. The leader knows that they are nothing to read.
    fn take_share_activity(&mut self, activity: Option<&ShareActivity>) {
        let epochs_before = self.share_epochs;
        self.share_epochs = activity.map(|activity| activity.epochs);
        if self.was_reset_since(epochs_before.map(|epochs| epochs.state)) {
            self.start_afresh();
        }

        let Some(offset) = activity.and_then(ShareActivity::first_unfinished) else { return };
        self.first_unfinished = Some(offset);
        if offset > self.next {
            self.next = offset;
            self.record = None;
        }
    }

    /// True if an operator has reset the share group, perhaps to where it was.
    fn was_reset_since(&self, state_epoch: Option<i32>) -> bool {
        self.share_epochs.zip(state_epoch).is_some_and(|(epochs, before)| epochs.state != before)
    }

    /// Updates the attendance, and adds the time since the last update to the wait if a consumer was there for it.
    fn count_wait(&mut self, observation: &Observation, group: GroupFacts<'_>, now: Now) {
        let has_waited = self.has_waiting_record() && observation.log.is_some();
        let interval_ms = if has_waited { now.monotonic_ms - self.observed_ms } else { 0 };
        let was_assigned = self.attendance.is_assigned();

        let owner = observation.owner.as_ref();
        let idle_ms = self.idle_ms(observation);
        let has_new_member =
            self.attendance.observe_owner(owner, idle_ms, group.previous_ms, now.monotonic_ms);
        if has_new_member {
            self.wait.note_new_member();
        }
        self.attendance.observe_detached_members(group.detached_members, now.monotonic_ms);

        let is_present = owner.is_some_and(|owner| !owner.has_departed);
        if (was_assigned && is_present) || self.attendance.has_failed_consumer() {
            self.wait.add(interval_ms);
        }
    }

    /// Time for which the group has at least had nothing to read or commit.
    fn idle_ms(&self, observation: &Observation) -> i64 {
        let is_idle =
            self.commit == observation.commit && observation.log.is_some_and(|log| log.end <= self.next);
        if is_idle { self.observed_ms - self.idle_since_ms } else { 0 }
    }

    fn take_commit(&mut self, observation: &Observation, previous_ms: MonotonicMs, now: Now) {
        let is_new = self.commit != observation.commit;
        self.commit = observation.commit;
        let Some(commit) = self.commit else {
            if let Some(owner) = &observation.owner {
                self.origin.observe(owner, observation.log, previous_ms, now);
            }
            return;
        };

        // A consumer whose commit is before the log chooses where it resumes, as it does without a commit.
        let is_deleted = observation.log.or(self.log).is_some_and(|log| commit.offset < log.start);
        let chooser = observation
            .owner
            .as_ref()
            .filter(|owner| is_deleted && matches!(owner.start_rule, StartRule::FirstFetchOf(_)));
        if is_new || chooser.is_none() {
            self.origin = PositionOrigin::default();
        }
        if let Some(owner) = chooser {
            self.origin.observe(owner, None, previous_ms, now);
        }
    }

    /// The row's member has committed records, perhaps in another partition, that were written after this time.
    pub(super) fn excuse(&mut self, written_after_ms: MonotonicMs) {
        self.wait.excuse(written_after_ms, self.next);
        if self.wait.has_lost_only_since(written_after_ms) {
            self.losses = Losses::default();
        }

        // A periodic job that works through a backlog is no crash loop.
        if self.wait.has_begun_since(written_after_ms) {
            self.attendance.forget_failures();
        }
    }

    pub(super) fn failed_consumer(
        &self,
        group_id: &str,
        partition: TopicIdPartition,
        now: Now,
    ) -> Option<FailedConsumer> {
        let losses = self.losses.series(now.monotonic_ms);
        let losing_until_ms = losses.map(|_| self.losses.expected_until_ms());
        let expected_until_ms = self.attendance.expected_until_ms().max(losing_until_ms)?;
        Some(FailedConsumer {
            offset: self.offset()?,
            is_committed: self.commit.is_some(),
            loop_pause_ms: self.attendance.loop_pause_ms(),
            losses,
            share_state_epoch: self.share_epochs.map(|epochs| epochs.state),
            group: group_id.to_owned(),
            topic: self.topic.to_string(),
            topic_id: partition.topic_id.as_u64_pair(),
            partition: partition.partition,
            waited_ms: self.wait.duration_ms(),
            expected_for_ms: expected_until_ms - now.monotonic_ms,
        })
    }

    /// Continues the wait that an earlier coordinator has seen, unless the group has moved since.
    pub(super) fn inherit(&mut self, handover: &Handover, now: Now) {
        let consumer = &handover.consumer;

        // A commit that is gone was deleted on purpose. Without any commit, only a first fetch can have moved the group.
        if self.commit.is_none() && !consumer.is_committed && !self.origin.is_confirmed() {
            self.origin.offset = Some(consumer.offset);
            self.forget_searches();
        }
        if self.offset() != Some(consumer.offset) || self.was_reset_since(consumer.share_state_epoch) {
            return;
        }

        self.attendance.inherit(handover.expected_until_ms(), consumer.loop_pause_ms, now.monotonic_ms);
        self.wait.inherit(consumer.waited_ms);
        if let Some(series) = consumer.losses {
            self.losses = Losses::inherited(series, now.monotonic_ms);
        }
        self.settle(now);
    }

    /// True if the row is kept although it is neither assigned nor committed. A consumer that fails before its first
    /// commit takes the assignment with it.
    pub(super) fn is_remembered(&self, retention_ms: i64, now: Now) -> bool {
        let is_recent = now.monotonic_ms - self.shown_ms < retention_ms;
        // A record may have arrived since the last update, and made the member fail.
        let may_fail =
            self.is_behind() || self.attendance.is_assigned() || self.losses.is_open(now.monotonic_ms);
        self.commit.is_none() && may_fail && (is_recent || self.attendance.has_failed_consumer())
    }

    pub(super) fn is_shown(&self) -> bool {
        self.attendance.is_attended()
            || self.commit.is_some()
            || self.losses.series(self.observed_ms).is_some()
    }

    /// Where the group stands, which may be outside of the log.
    fn offset(&self) -> Option<Offset> {
        let Some(commit) = self.commit else { return self.origin.offset };
        // Resuming at the start of the log is no move.
        let skipped_to = self.origin.offset.filter(|offset| self.log.is_some_and(|log| *offset > log.start));
        Some(commit.position()).max(skipped_to)
    }

    /// False if the group may stand before [`Self::offset`], and have more to read than it seems.
    fn is_exact(&self) -> bool {
        self.log.is_some_and(|log| self.origin.is_exact(log))
    }

    fn note_move_from(&mut self, offset_before: Option<Offset>) {
        if self.offset() == offset_before {
            return;
        }
        if self.offset() < offset_before {
            self.forget_ages();
        }
        self.start_afresh();
    }

    /// The group has moved back to older records.
    fn forget_ages(&mut self) {
        self.last_age_ms = None;
        self.backlog = Backlog::default();
    }

    /// Forgets the wait and the failures at the previous position.
    fn start_afresh(&mut self) {
        self.wait = Wait::default();
        self.idle_since_ms = self.observed_ms;
        self.attendance.forget_failures();
        self.losses = Losses::default();
        self.unsearched_skip = None;
        self.skipped_until = 0;
        self.forget_searches();
    }

    /// A move past unprocessed offsets is no progress, so the wait continues with the next record. It is a loss unless the
    /// offsets are all markers and aborted records, which a search may have to tell.
    fn note_skip(&mut self) {
        self.wait.note_skip();

        let skips_record = self.has_stable_record() && self.offset() > Some(self.next);
        if skips_record {
            self.wait.pass_to_next_record(self.observed_ms);
        }

        if self.attendance.is_attended() {
            if skips_record && self.next >= self.skipped_until {
                self.losses.note(self.observed_ms);
            } else {
                self.unsearched_skip.get_or_insert(self.next.max(self.skipped_until));
            }
        }
        self.forget_searches();
        self.skipped_until = self.skipped_until.max(self.next);
    }

    fn forget_searches(&mut self) {
        self.next = self.offset().unwrap_or(0);
        self.first_unfinished = None;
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
            self.skipped_until = self.skipped_until.min(log.end);
            self.wait.note_truncation();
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
            self.backlog.note_deletion();
        }
        self.unsearched_skip =
            self.unsearched_skip.map(|start| start.max(log.start)).filter(|start| *start < self.next);

        if self.is_behind() {
            self.last_age_ms = self.age_ms(now);
            if self.attendance.is_attended() {
                self.wait.observe_log_end(log.end, now.monotonic_ms);
            }
        } else {
            self.last_age_ms = None;
            self.attendance.forget_starts();
            if self.wait.end(now.monotonic_ms) {
                self.losses.note(now.monotonic_ms);
            }
        }

        // If the waiting record is deleted or skipped, the wait continues while a search looks for the next one.
        let awaits_search = self.is_log_current && self.is_behind() && self.record.is_none();
        if self.has_waiting_record() {
            self.wait.observe_record(self.attendance.is_attended(), now.monotonic_ms);
        } else if !awaits_search {
            self.wait.suspend();
        }

        if self.is_log_current
            && let Some(position) = self.offset()
        {
            self.backlog.observe(position, self.next, log, now.monotonic_ms);
        }
    }

    fn is_behind(&self) -> bool {
        self.offset().is_some() && self.log.is_some_and(|log| self.next < log.end)
    }

    pub(super) fn wanted_reader(&self) -> Option<ReaderId> {
        self.origin.wanted_reader().filter(|_| self.attendance.is_assigned() && self.is_log_current)
    }

    pub(super) fn take_first_fetches(
        &mut self,
        fetches: &[FirstFetch],
        assigned_ms: &[MonotonicMs],
        now: Now,
    ) {
        let offset_before = self.offset();
        self.origin.take_first_fetches(fetches, assigned_ms, now);
        if offset_before.is_some() && self.offset() > offset_before {
            self.note_skip();
        } else {
            self.note_move_from(offset_before);
        }
        self.settle(now);
    }

    /// The offset from which the next record has to be looked for, if it has to.
    pub(super) fn search_offset(&self, now: Now) -> Option<Offset> {
        if self.is_log_current && self.unsearched_skip.is_some() {
            return self.unsearched_skip;
        }

        let is_known = self
            .record
            .is_some_and(|record| !record.is_unstable && now.monotonic_ms - record.found_ms < REREAD_MS);
        (self.is_shown() && self.is_log_current && self.is_behind() && !is_known).then_some(self.next)
    }

    pub(super) fn take_search(&mut self, result: SearchResult, turn: UpdateNumber, now: Now) {
        let is_unstable = result.place.is_some_and(|place| place.is_unstable);
        let has_record = matches!(result.record, NextRecord::Dated(_) | NextRecord::Unknown);
        let is_complete = has_record || matches!(result.record, NextRecord::NoneBefore(_));
        let is_of_skip = is_complete && self.unsearched_skip.take().is_some();
        if is_of_skip && has_record && result.place.is_none_or(|place| place.offset < self.next) {
            if result.place.is_some() && !is_unstable {
                self.losses.note(self.observed_ms);
            }
            return;
        }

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
    fn has_waiting_record(&self) -> bool {
        self.is_log_current && self.is_behind() && self.has_stable_record()
    }

    fn has_stable_record(&self) -> bool {
        self.record.is_some_and(|record| !record.is_unstable)
    }

    /// Time for which a record has waited without progress, or for which the group has lost all of its records.
    pub(super) fn waited_ms(&self) -> Option<i64> {
        let waited_ms =
            (self.attendance.is_attended() && self.has_waiting_record()).then_some(self.wait.duration_ms());
        let losing_ms = self.losses.series(self.observed_ms).map(|series| series.duration_ms);
        waited_ms.max(losing_ms)
    }

    fn age_ms(&self, now: Now) -> Option<i64> {
        let timestamp = self.record.and_then(|record| record.timestamp);
        // A producer's clock may be ahead.
        timestamp.map(|timestamp| now.wall_ms.saturating_sub(timestamp).max(0)).or(self.last_age_ms)
    }

    fn lag(&self) -> Option<i64> {
        let offset = self.offset().filter(|_| self.is_exact())?;
        // A member whose commit is beyond the log has reset to an offset that is not known.
        if self.attendance.is_assigned()
            && self.is_log_current
            && self.commit.is_some()
            && offset > self.log?.end
        {
            return None;
        }

        // The offsets with which a share group is done need not be contiguous, so a search cannot shorten its lag.
        let has_holes = self.commit.is_some_and(|commit| commit.done_after > 0);
        let from = if has_holes { offset.max(self.first_unfinished.unwrap_or(0)) } else { self.next };
        Some(self.log?.offsets_from(from))
    }

    pub(super) fn view(&self, partition: i32, now: Now) -> PartitionLag {
        let lag = self.lag();
        PartitionLag {
            partition,
            committed: self.commit.map(|commit| commit.offset),
            next: self.next,
            end: self.log.filter(|_| self.is_log_current).map(|log| log.end),
            lag,
            age_ms: if self.is_behind() { lag.and(self.age_ms(now)) } else { lag.map(|_| 0) },
            waited_ms: self.waited_ms(),
            is_blocked: self.is_behind() && self.record.is_some_and(|record| record.is_unstable),
        }
    }
}
