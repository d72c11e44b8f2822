//! Whether a consumer is meant to be reading a partition.
//!
//! It is while a member has the partition. A consumer that was stopped is not missed, but one that failed is expected
//! back for a while. Both kinds of failure show in the members that have had the partition:
//!
//! - A consumer that keeps restarting is a new member each time.
//! - A consumer that hangs drops out of its group, but stays connected. One that stops closes its connections. One that
//!   unsubscribes stays connected too, and most clients send no reason, so only the time of its departure tells them apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::STUCK_PROBLEM_MS;
use super::origin::{AssignedMember, ReaderId, StartRule};
use klamm_base::clock::MonotonicMs;

/// Number of starts without progress from which it is a loop.
const LOOP_STARTS: u32 = 4;
/// Time by which a pause may exceed the longest one so far. The backoff of Kubernetes grows to five minutes.
pub(super) const PAUSE_GROWTH_MAX_MS: i64 = 360_000;
/// Longest pause within a loop, which is that of a daily job.
pub(super) const PAUSE_MAX_MS: i64 = 25 * 3_600_000;
/// Time that a consumer has to close its connection after it has left the group.
const CLOSE_MS: i64 = 10_000;
/// Time for which a consumer that has failed is at least expected back. An idle timeout closes the connection of one that
/// hangs, and a supervisor gives up on one that crashes.
pub(super) const FAILED_CONSUMER_EXPECTED_MS: i64 = 3_600_000;
/// Time by which a background thread may commit after the last poll: the default of `auto.commit.interval.ms`.
const AUTO_COMMIT_DELAY_MS: i64 = 5_000;

/// How a former member has ceased to be one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberExit {
    /// It has asked to leave, because it has exceeded its poll timeout or has unsubscribed.
    Left,
    /// It has stopped sending heartbeats.
    Expired,
}

/// The former members of a group that are still connected, by their ids.
pub type DetachedMembers = BTreeMap<Arc<str>, MemberExit>;

/// The time for which one member has had the partition.
#[derive(Debug)]
struct Tenure {
    member_id: Arc<str>,
    start_rule: StartRule,
    poll_timeout_ms: i64,
    since_ms: MonotonicMs,
    /// The member has joined, or made progress in any partition, after this time.
    active_after_ms: MonotonicMs,
    end: Option<TenureEnd>,
}

#[derive(Clone, Copy, Debug)]
struct TenureEnd {
    /// Time of the update that saw it.
    seen_ms: MonotonicMs,
    /// Time for which the partition had had no new records.
    idle_ms: i64,
}

impl Tenure {
    /// False if the member has left too soon after its last progress, or too long after its last record. With auto-commit,
    /// a consumer can hang on a record that it has committed.
    fn may_be_poll_timeout(&self, end: TenureEnd) -> bool {
        let quiet_ms = end.seen_ms - self.active_after_ms;
        let is_too_soon = quiet_ms < self.poll_timeout_ms / 2 - AUTO_COMMIT_DELAY_MS;
        let is_too_late = quiet_ms.min(end.idle_ms) > STUCK_PROBLEM_MS.max(2 * self.poll_timeout_ms);
        !is_too_soon && !is_too_late
    }
}

#[derive(Debug, Default)]
pub(super) struct Attendance {
    /// That of the present member, or else of the last one.
    tenure: Option<Tenure>,
    is_assigned: bool,
    /// Set while a consumer that has failed is expected back.
    expected_until_ms: Option<MonotonicMs>,
    /// Number of new members since the last progress, and the time of the last one.
    starts: u32,
    started_ms: MonotonicMs,
    longest_pause_ms: i64,
}

impl Attendance {
    pub(super) fn is_assigned(&self) -> bool {
        self.is_assigned
    }

    pub(super) fn has_failed_consumer(&self) -> bool {
        self.expected_until_ms.is_some()
    }

    pub(super) fn expected_until_ms(&self) -> Option<MonotonicMs> {
        self.expected_until_ms
    }

    /// The longest time between two starts, if the consumer is in a crash loop.
    pub(super) fn loop_pause_ms(&self) -> Option<i64> {
        (self.starts >= LOOP_STARTS).then_some(self.longest_pause_ms)
    }

    pub(super) fn is_attended(&self) -> bool {
        self.is_assigned || self.has_failed_consumer()
    }

    /// The member's identity in fetches, and the time of the update that first saw its assignment.
    pub(super) fn reader(&self) -> Option<(ReaderId, MonotonicMs)> {
        let tenure = self.tenure.as_ref().filter(|_| self.is_assigned)?;
        match tenure.start_rule {
            StartRule::FirstFetchOf(reader) => Some((reader, tenure.since_ms)),
            StartRule::LogStart | StartRule::LogEnd => None,
        }
    }

    /// Returns true if a new member has begun to read, and not as part of a crash loop. `previous_ms` is the time of the
    /// update before this one.
    pub(super) fn observe_owner(
        &mut self,
        owner: Option<&AssignedMember>,
        idle_ms: i64,
        previous_ms: MonotonicMs,
        now_ms: MonotonicMs,
    ) -> bool {
        self.expected_until_ms.take_if(|until_ms| *until_ms < now_ms);
        self.is_assigned = owner.is_some();

        // In the consumer protocol, a member keeps its id when it joins again.
        let present_member_id =
            self.tenure.as_ref().filter(|tenure| tenure.end.is_none()).map(|tenure| &tenure.member_id);
        let new_member = owner.filter(|owner| Some(&owner.member_id) != present_member_id);
        if let Some(member) = new_member {
            self.expected_until_ms = None;
            self.tenure = Some(Tenure {
                member_id: Arc::clone(&member.member_id),
                start_rule: member.start_rule,
                poll_timeout_ms: member.poll_timeout_ms,
                since_ms: now_ms,
                active_after_ms: if member.is_inherited { MonotonicMs::MIN } else { previous_ms },
                end: None,
            });
            self.count_start(now_ms);
        }

        if let Some(tenure) = &mut self.tenure
            && owner.is_none_or(|owner| owner.has_departed)
        {
            tenure.end.get_or_insert(TenureEnd { seen_ms: now_ms, idle_ms });
        }
        new_member.is_some() && self.starts < LOOP_STARTS
    }

    fn count_start(&mut self, now_ms: MonotonicMs) {
        let pause_ms = now_ms - self.started_ms;
        if self.starts == 0 || pause_ms > PAUSE_MAX_MS {
            self.starts = 0;
            self.longest_pause_ms = 0;
        } else {
            self.longest_pause_ms = self.longest_pause_ms.max(pause_ms);
        }
        self.starts = self.starts.saturating_add(1);
        self.started_ms = now_ms;

        if self.starts >= LOOP_STARTS {
            let next_pause_max_ms = self.longest_pause_ms + PAUSE_GROWTH_MAX_MS;
            self.expect_until(now_ms + next_pause_max_ms.max(FAILED_CONSUMER_EXPECTED_MS));
        }
    }

    /// The member, or one that has just left, has made progress since the update at this time.
    pub(super) fn note_progress(&mut self, previous_ms: MonotonicMs) {
        if let Some(tenure) = &mut self.tenure
            && tenure.end.is_none_or(|end| end.seen_ms > previous_ms)
        {
            tenure.active_after_ms = previous_ms;
        }
    }

    /// Expects the last member back if it seems to hang.
    pub(super) fn observe_detached_members(&mut self, members: &DetachedMembers, now_ms: MonotonicMs) {
        let Some(tenure) = &self.tenure else { return };
        let Some(end) = tenure.end else { return };

        let may_hang = match members.get(&tenure.member_id) {
            Some(MemberExit::Left) => tenure.may_be_poll_timeout(end),
            Some(MemberExit::Expired) => true,
            None => false,
        };
        if may_hang && now_ms - end.seen_ms >= CLOSE_MS {
            self.expect_until(now_ms + FAILED_CONSUMER_EXPECTED_MS);
        }
    }

    /// Continues what an earlier coordinator has seen.
    pub(super) fn inherit(
        &mut self,
        expected_until_ms: MonotonicMs,
        loop_pause_ms: Option<i64>,
        now_ms: MonotonicMs,
    ) {
        self.expect_until(expected_until_ms);
        if let Some(pause_ms) = loop_pause_ms {
            self.starts = LOOP_STARTS;
            self.started_ms = now_ms;
            self.longest_pause_ms = pause_ms.clamp(0, PAUSE_MAX_MS);
        }
    }

    fn expect_until(&mut self, until_ms: MonotonicMs) {
        self.expected_until_ms = self.expected_until_ms.max(Some(until_ms));
    }

    /// The group has nothing to read, so its starts are no failures. It may still hang on a record that it has committed.
    pub(super) fn forget_starts(&mut self) {
        self.starts = 0;
    }

    /// The group has made progress.
    pub(super) fn forget_failures(&mut self) {
        self.expected_until_ms = None;
        self.starts = 0;
    }
}
