//! Recent steps of each group's rebalances with their causes, for operators. They are not persisted and decide nothing.
//!
//! A [`TimelineStep`] is part of a decision, so one that is dropped leaves no trace. Only a client's own reason can
//! name topics.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::any_group::AnyGroup;
use super::core::GroupCore;
use klamm_base::text::{clipped_to_bytes, counted};
use klamm_base::types::TimestampMs;

/// Number of steps that are kept of one group.
const GROUP_STEPS_MAX: usize = 200;
/// Number of steps that are kept in all. The group that has been quiet for the longest time loses its own first.
const STEPS_MAX: usize = 2_000;
/// Length after which a member id or a cause is truncated. A group with a longer id has no timeline.
const TEXT_BYTES_MAX: usize = 255;

pub(super) const JOINED: &str = "Member joined";
pub(super) const REJOINED: &str = "Member rejoined";
pub(super) const LEFT: &str = "Member left";
pub(super) const EXPELLED: &str = "Member expelled";
pub(super) const SUBSCRIPTION_CHANGED: &str = "Subscription changed";
pub(super) const TOPICS_CHANGED: &str = "Topics changed";
pub(super) const REBALANCE_STARTED: &str = "Rebalance started";
pub(super) const GENERATION_STARTED: &str = "New generation";
pub(super) const ASSIGNED: &str = "New assignment";
pub(super) const EMPTY: &str = "Group is empty";

pub(super) const STATIC_LEFT: &str = "a static member keeps its assignment until its session expires";
pub(super) const STATIC_RETURNED: &str = "it replaces the static member with the same group.instance.id";
pub(super) const CLOSED: &str = "it was closed, unsubscribed, or did not poll within max.poll.interval.ms";
pub(super) const OTHER_PARTITIONS: &str =
    "a subscribed topic was created or deleted, or its partitions changed";

/// Step of a rebalance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineStep {
    group_id: Arc<str>,
    pub member_id: Option<String>,
    pub event: &'static str,
    /// Clause without a full stop; may be empty.
    pub cause: String,
}

impl TimelineStep {
    pub(super) fn new(
        group_id: &Arc<str>,
        member_id: Option<&str>,
        event: &'static str,
        cause: &str,
    ) -> Self {
        Self {
            group_id: Arc::clone(group_id),
            member_id: member_id.map(|id| clipped_to_bytes(id, TEXT_BYTES_MAX)),
            event,
            cause: clipped_to_bytes(cause, TEXT_BYTES_MAX),
        }
    }
}

fn duration(ms: i32) -> String {
    if ms % 1_000 == 0 { format!("{} s", ms / 1_000) } else { format!("{ms} ms") }
}

pub(super) fn session_timeout(timeout_ms: i32) -> String {
    format!("no heartbeat within the session timeout of {}", duration(timeout_ms))
}

/// Cause for a member that did not do this in time.
pub(super) fn rebalance_timeout(action: &str, timeout_ms: i32) -> String {
    format!(
        "it did not {action} within the rebalance timeout of {} (max.poll.interval.ms)",
        duration(timeout_ms)
    )
}

/// Cause for a member that leaves with this reason (KIP-800).
pub(super) fn leave_reason(reason: Option<&str>, poll_interval_ms: i32) -> String {
    match reason {
        Some(reason) if is_poll_timeout(reason) => {
            format!("it did not poll within max.poll.interval.ms ({})", duration(poll_interval_ms))
        }
        reason => clipped_to_bytes(reason.unwrap_or_default(), TEXT_BYTES_MAX),
    }
}

/// True for the words with which the Java consumer leaves because its application is too slow.
pub(super) fn is_poll_timeout(reason: &str) -> bool {
    reason.contains("poll timeout has expired")
}

/// Describes an assignment, given the number of partitions or tasks of each member.
pub(super) fn assignment(counter_name: &str, number: i32, unit: &str, sizes: &[usize]) -> String {
    let total = counted(sizes.iter().sum::<usize>(), unit);
    let members = counted(sizes.len(), "member");
    match sizes.iter().filter(|size| **size == 0).count() {
        0 => format!("{counter_name} {number}: {total} for {members}"),
        idle => format!("{counter_name} {number}: {total} for {members}, {idle} of them idle"),
    }
}

/// Timelines of all groups of a coordinator.
#[derive(Debug, Default)]
pub struct GroupTimelines {
    groups: BTreeMap<Arc<str>, GroupTimeline>,
    /// Number of steps that are kept now.
    steps: usize,
    /// Number of steps that were ever added.
    added: u64,
}

#[derive(Debug, Default)]
struct GroupTimeline {
    steps: VecDeque<(TimestampMs, TimelineStep)>,
    /// Value of [`GroupTimelines::added`] at the last step.
    last: u64,
}

impl GroupTimelines {
    pub(super) fn add(&mut self, now_ms: TimestampMs, note: TimelineStep) {
        if note.group_id.len() > TEXT_BYTES_MAX {
            return;
        }

        self.added += 1;
        let timeline = self.groups.entry(Arc::clone(&note.group_id)).or_default();
        if timeline.steps.len() == GROUP_STEPS_MAX {
            timeline.steps.pop_front();
            self.steps -= 1;
        }
        timeline.steps.push_back((now_ms, note));
        timeline.last = self.added;
        self.steps += 1;

        if self.steps > STEPS_MAX {
            self.evict_quietest_group();
        }
    }

    fn evict_quietest_group(&mut self) {
        let Some((group_id, timeline)) = self.groups.iter().min_by_key(|(_, timeline)| timeline.last) else {
            return;
        };
        let group_id = Arc::clone(group_id);
        self.steps -= timeline.steps.len();
        self.groups.remove(&group_id);
    }

    /// Steps of a group with their times, the oldest first.
    pub(super) fn of(&self, group_id: &str) -> Vec<(TimestampMs, TimelineStep)> {
        self.groups.get(group_id).map(|timeline| timeline.steps.iter().cloned().collect()).unwrap_or_default()
    }
}

impl GroupCore {
    /// Topics that the members of a group subscribe to by name, whether or not they exist.
    pub fn subscriptions(&self, group_id: &str) -> BTreeSet<Arc<str>> {
        match self.groups.get(group_id).filter(|group| !group.is_empty()) {
            None => BTreeSet::new(),
            Some(AnyGroup::Classic(group)) => group.subscribed_topics.iter().flatten().cloned().collect(),
            Some(AnyGroup::Consumer(group)) => {
                group.members.values().flat_map(|member| member.metadata.topics.iter()).cloned().collect()
            }
            Some(AnyGroup::Share(group)) => group.subscribed_topics().cloned().collect(),
            Some(AnyGroup::Streams(group)) => {
                let subtopologies =
                    group.topology.iter().flat_map(|topology| topology.subtopologies.values());
                subtopologies.flat_map(|subtopology| &subtopology.source_topics).cloned().collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(group_id: &str) -> TimelineStep {
        TimelineStep::new(&group_id.into(), Some(&"é".repeat(1_000)), JOINED, "")
    }

    #[test]
    fn a_busy_group_keeps_its_latest_steps_and_displaces_no_other() {
        let mut timelines = GroupTimelines::default();
        timelines.add(0, note("quiet"));
        (1..=10_000).for_each(|now_ms| timelines.add(now_ms, note("busy")));
        let busy = timelines.of("busy");
        assert_eq!((busy.len(), busy[0].0, timelines.of("quiet").len()), (GROUP_STEPS_MAX, 9_801, 1));
        assert_eq!(busy[0].1.member_id.as_ref().map(String::len), Some(254 + '…'.len_utf8()));
    }

    #[test]
    fn the_quietest_groups_are_forgotten() {
        let mut timelines = GroupTimelines::default();
        (0..2_100).for_each(|number| timelines.add(0, note(&number.to_string())));
        timelines.add(0, note(&"g".repeat(256)));
        assert_eq!((timelines.steps, timelines.groups.len()), (STEPS_MAX, STEPS_MAX));
        assert!(timelines.of("99").is_empty() && timelines.of("100").len() == 1);
    }

    #[test]
    fn causes_have_the_numbers() {
        assert_eq!(
            assignment("epoch", 4, "partition", &[1, 0, 0]),
            "epoch 4: 1 partition for 3 members, 2 of them idle"
        );
        let polled = leave_reason(Some("consumer poll timeout has expired."), 1_500);
        assert_eq!(polled, "it did not poll within max.poll.interval.ms (1500 ms)");
    }
}
