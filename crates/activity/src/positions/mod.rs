//! The table of positions, from which every view takes a group's lag and whether it is stuck.
//!
//! A group's coordinator has a row for each partition that the group is assigned or has committed. It updates the rows in
//! three steps, and does the IO between them:
//!
//! 1. [`PositionTable::observe`] takes the commits, the assignment and the ranges of the logs, also for the rows of
//!    [`PositionTable::add_remembered`].
//! 2. [`PositionTable::take_first_fetches`] tells where the members began in the partitions without a usable commit.
//! 3. [`PositionTable::take_search`] tells which record is next, so that markers, aborted records and gaps before it do
//!    not count.

mod acknowledgements;
mod attendance;
mod backlog;
mod growth;
mod handover;
mod losses;
mod origin;
mod position;
mod starts;
#[cfg(test)]
mod tests;
mod view;
mod wait;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::{NextRecord, RecordPlace};
pub use acknowledgements::{AcknowledgementTimes, ShareActivity, ShareEpochs, ShareLeaderReport};
pub use attendance::{DetachedMembers, MemberExit};
pub use handover::FailedConsumer;
use handover::Handovers;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{Offset, TimestampMs, TopicIdPartition};
pub use losses::LossSeries;
pub use origin::{AssignedMember, FirstFetch, ReaderId, StartRule};
use position::{GroupFacts, TrackedPosition};
pub use starts::MemberStart;
use starts::MemberStarts;
pub use view::{GroupLag, PartitionLag, TopicLag};

/// Wait after which a group is a problem of the cluster: twice the default of `max.poll.interval.ms`.
pub const STUCK_PROBLEM_MS: i64 = 600_000;
/// Wait after which the console suspects a partition: twice the commit interval of Kafka Streams.
pub const STUCK_SUSPICION_MS: i64 = 60_000;
/// Time for which the rows of a group are shown after their last update.
pub const ROWS_AGE_MAX_MS: i64 = 300_000;

/// Number of groups up to which the table keeps abandoned rows for as long as a crash loop may pause.
const LONG_RETENTION_GROUPS_MAX: usize = 1_000;

/// Prefix of the group that a console consumer makes up, in Apache Kafka and in klamm. A number follows.
const CONSOLE_GROUP_PREFIX: &str = "console-consumer-";

/// Readings of the clock that dates the records.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    pub monotonic_ms: MonotonicMs,
    pub wall_ms: TimestampMs,
}

/// Log start offset and high watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRange {
    pub start: Offset,
    pub end: Offset,
}

impl LogRange {
    /// Number of the log's offsets from this one on. A commit can lie outside of the log.
    pub fn offsets_from(self, offset: Offset) -> i64 {
        self.end.saturating_sub(offset.max(self.start)).max(0)
    }
}

/// Committed offset, or the start offset of a share group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionCommit {
    pub offset: Offset,
    /// Number of later offsets with which a share group is done.
    pub done_after: i64,
}

impl PositionCommit {
    /// Offset whose distance to the end is the lag.
    pub fn position(self) -> Offset {
        self.offset.saturating_add(self.done_after)
    }
}

/// Current facts about a group in a partition.
#[derive(Clone, Debug)]
pub struct Observation {
    pub partition: TopicIdPartition,
    pub topic: Arc<str>,
    pub commit: Option<PositionCommit>,
    /// `None` if the partition is not assigned.
    pub owner: Option<AssignedMember>,
    /// `None` if the leader has not responded.
    pub log: Option<LogRange>,
    /// The offset after the last record that the leader knows to be committed, which may have been deleted since. The
    /// leader is asked only if the group stands before the log.
    pub committed_end: Option<Offset>,
}

impl Observation {
    /// A partition without a commit, before its leader is asked.
    fn uncommitted(partition: TopicIdPartition, topic: Arc<str>, owner: Option<AssignedMember>) -> Self {
        Self { partition, topic, commit: None, owner, log: None, committed_end: None }
    }

    /// The offset of the commit, or the lowest one at which a group without a commit can stand.
    pub fn lowest_position(&self) -> Offset {
        self.commit.map_or(0, PositionCommit::position)
    }
}

/// Current facts about a group.
#[derive(Clone, Debug)]
pub struct GroupObservation {
    pub group_id: Arc<str>,
    /// True if the coordinator has deleted it, as it does with an empty group that has no offsets.
    pub is_deleted: bool,
    pub member_ids: Vec<Arc<str>>,
    pub detached_members: DetachedMembers,
    pub partitions: Vec<Observation>,
    /// Only for a share group. A partition is absent if its leader has not responded.
    pub share_activity: BTreeMap<TopicIdPartition, ShareActivity>,
}

impl GroupObservation {
    pub fn deleted(group_id: Arc<str>) -> Self {
        Self {
            group_id,
            is_deleted: true,
            member_ids: Vec::new(),
            detached_members: DetachedMembers::new(),
            partitions: Vec::new(),
            share_activity: BTreeMap::new(),
        }
    }

    /// Such a group does not commit, so nothing tells how far it has read.
    fn is_of_console_consumer(&self) -> bool {
        self.group_id.strip_prefix(CONSOLE_GROUP_PREFIX).is_some_and(|number| number.parse::<u32>().is_ok())
    }
}

/// Row whose position depends on where its member began to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OriginInquiry {
    pub group_id: Arc<str>,
    pub partition: TopicIdPartition,
    pub reader: ReaderId,
    /// Times at which the members with this identity got the partition, in all groups of the table.
    assigned_ms: Vec<MonotonicMs>,
}

/// Row whose next record has to be looked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordSearch {
    pub group_id: Arc<str>,
    pub partition: TopicIdPartition,
    pub from: Offset,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchResult {
    pub record: NextRecord,
    /// `None` if no record was found, or the node is too old to tell.
    pub place: Option<RecordPlace>,
}

impl From<NextRecord> for SearchResult {
    fn from(record: NextRecord) -> Self {
        Self { record, place: None }
    }
}

/// Updates can overlap. They are numbered as they begin, so that older facts never replace newer ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UpdateNumber(u64);

#[derive(Debug)]
struct GroupRows {
    update: UpdateNumber,
    observed_ms: MonotonicMs,
    is_deleted: bool,
    members: usize,
    positions: BTreeMap<TopicIdPartition, TrackedPosition>,
}

/// A time after which the records were written that each member has just committed. `None` stands for members that are gone.
type ProgressByMember = BTreeMap<Option<Arc<str>>, MonotonicMs>;

impl GroupRows {
    /// Tells each row what its member has achieved in other partitions.
    fn excuse_waits(
        &mut self,
        observations: &[Observation],
        progress: &ProgressByMember,
        previous_ms: MonotonicMs,
    ) {
        for observation in observations {
            if let Some(written_after_ms) = progress.get(&member_of(observation))
                && let Some(position) = self.positions.get_mut(&observation.partition)
            {
                position.excuse(*written_after_ms);
                position.attendance.note_progress(previous_ms);
            }
        }
    }
}

fn member_of(observation: &Observation) -> Option<Arc<str>> {
    observation.owner.as_ref().map(|owner| Arc::clone(&owner.member_id))
}

#[derive(Debug, Default)]
pub struct PositionTable {
    groups: BTreeMap<Arc<str>, GroupRows>,
    starts: MemberStarts,
    handovers: Handovers,
    last_update: UpdateNumber,
    /// Time of the last update of all groups, or else the clock's origin, which is the start of the process.
    surveyed_ms: MonotonicMs,
}

impl PositionTable {
    pub fn begin_update(&mut self) -> UpdateNumber {
        self.last_update.0 += 1;
        self.last_update
    }

    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    pub fn has_group(&self, group_id: &str) -> bool {
        self.groups.contains_key(group_id)
    }

    /// Notes the partitions that a member has begun to read.
    pub fn note_starts(&mut self, group_id: &Arc<str>, starts: Vec<MemberStart>) {
        for start in starts {
            self.starts.add(group_id, start, self.last_update);
        }
    }

    /// The partitions that a node has to know of if it becomes their group's coordinator.
    pub fn failed_consumers(&self, now: Now) -> Vec<FailedConsumer> {
        let mut consumers = Vec::new();
        for (group_id, rows) in &self.groups {
            for (partition, position) in &rows.positions {
                consumers.extend(position.failed_consumer(group_id, *partition, now));
            }
        }
        consumers
    }

    /// Keeps the [failed consumers](Self::failed_consumers) of another coordinator.
    pub fn accept_handover(&mut self, consumers: Vec<FailedConsumer>, now: Now) {
        self.handovers.add(consumers, now);
    }

    /// The groups with [remembered](Self::add_remembered) rows. They have to be observed even if their coordinator has
    /// deleted them.
    pub fn remembered_groups(&self, now: Now) -> BTreeSet<Arc<str>> {
        let mut group_ids = BTreeSet::new();
        group_ids.extend(self.starts.group_ids().cloned());
        group_ids.extend(self.handovers.group_ids().cloned());
        for (group_id, rows) in &self.groups {
            if rows.positions.values().any(|position| position.is_remembered(self.retention_ms(), now)) {
                group_ids.insert(Arc::clone(group_id));
            }
        }
        group_ids
    }

    /// The groups that their coordinator has deleted, although their consumers have failed and are expected back.
    pub fn deleted_groups_with_failures(&self) -> Vec<Arc<str>> {
        let mut group_ids = Vec::new();
        for (group_id, rows) in &self.groups {
            if rows.is_deleted && rows.positions.values().any(|position| position.waited_ms().is_some()) {
                group_ids.push(Arc::clone(group_id));
            }
        }
        group_ids
    }

    /// Drops what is known of a group that an operator has deleted. Returns the retractions of its handovers.
    pub fn forget(&mut self, group_id: &str, now: Now) -> Vec<FailedConsumer> {
        self.starts.remove(group_id);

        let mut retractions = self.handovers.remove(group_id);
        for (partition, position) in self.groups.remove(group_id).into_iter().flat_map(|rows| rows.positions)
        {
            retractions.extend(position.failed_consumer(group_id, partition, now));
        }

        for retraction in &mut retractions {
            retraction.expected_for_ms = -1;
        }
        retractions
    }

    /// Time for which a row without a commit outlives its member. Tests that make up group ids leave many such rows.
    fn retention_ms(&self) -> i64 {
        if self.groups.len() <= LONG_RETENTION_GROUPS_MAX {
            attendance::PAUSE_MAX_MS
        } else {
            STUCK_PROBLEM_MS
        }
    }

    /// Adds the partitions that the group has given up without a commit, so that their wait can continue.
    pub fn add_remembered(&self, group: &mut GroupObservation, now: Now) {
        self.starts.add_departed_members(group);

        let mut remembered = BTreeMap::new();
        if let Some(rows) = self.groups.get(&group.group_id) {
            for (partition, position) in &rows.positions {
                if position.is_remembered(self.retention_ms(), now) {
                    remembered.insert(*partition, &*position.topic);
                }
            }
        }
        for (partition, handover) in self.handovers.of_group(&group.group_id) {
            remembered.insert(*partition, &handover.consumer.topic);
        }
        if remembered.is_empty() {
            return;
        }

        for observation in &group.partitions {
            remembered.remove(&observation.partition);
        }

        for (partition, topic) in remembered {
            group.partitions.push(Observation::uncommitted(partition, topic.into(), None));
        }
    }

    /// True if [`Self::observe`] may use [`Observation::committed_end`]: the row is before its log, whose start is new.
    pub fn needs_committed_end(&self, group_id: &str, row: &Observation) -> bool {
        let Some(log) = row.log.filter(|log| row.lowest_position() < log.start) else { return false };

        let position = self.groups.get(group_id).and_then(|rows| rows.positions.get(&row.partition));
        position.and_then(TrackedPosition::log_start).is_none_or(|known_start| known_start < log.start)
    }

    /// Replaces the rows of a group. Those that remain keep their history.
    pub fn observe(&mut self, update: UpdateNumber, mut group: GroupObservation, now: Now) {
        if group.is_of_console_consumer() {
            group.partitions.retain(|row| row.commit.is_some());
        }

        let rows = self.groups.entry(Arc::clone(&group.group_id)).or_insert_with(|| GroupRows {
            update,
            observed_ms: self.surveyed_ms,
            is_deleted: false,
            members: 0,
            positions: BTreeMap::new(),
        });
        if update < rows.update {
            return;
        }

        let facts = GroupFacts {
            update,
            previous_ms: rows.observed_ms,
            detached_members: &group.detached_members,
            share_activity: &group.share_activity,
        };
        self.starts.remove(&group.group_id);

        let mut progress = ProgressByMember::new();
        for observation in &group.partitions {
            let position = rows
                .positions
                .entry(observation.partition)
                .or_insert_with(|| TrackedPosition::new(Arc::clone(&observation.topic)));

            if let Some(written_after_ms) = position.observe(observation, facts, now) {
                let earliest_ms = progress.entry(member_of(observation)).or_insert(written_after_ms);
                *earliest_ms = written_after_ms.min(*earliest_ms);
            }

            // A row without a commit would be forgotten again if the end of its log were unknown.
            if observation.log.is_some()
                && let Some(handover) = self.handovers.take(&group.group_id, observation.partition)
            {
                position.inherit(&handover, now);
            }
        }
        rows.excuse_waits(&group.partitions, &progress, facts.previous_ms);
        rows.positions.retain(|_, position| position.update == update);

        rows.update = update;
        rows.observed_ms = now.monotonic_ms;
        rows.is_deleted = group.is_deleted;
        rows.members = group.member_ids.len();
    }

    /// Ends an update of all groups. Those that it has not observed are dropped, unless they may still exist.
    pub fn end_survey(&mut self, update: UpdateNumber, may_exist: impl Fn(&str) -> bool, now: Now) {
        self.groups.retain(|group_id, rows| rows.update >= update || may_exist(group_id));
        self.starts.drop_unobserved(update, may_exist);
        self.handovers.drop_expired(now);
        self.surveyed_ms = now.monotonic_ms;
    }

    pub fn origin_inquiries(&self, group_ids: &[Arc<str>]) -> Vec<OriginInquiry> {
        let mut inquiries = Vec::new();
        for (group_id, rows) in group_ids.iter().filter_map(|id| self.groups.get_key_value(id)) {
            for (partition, position) in &rows.positions {
                if let Some(reader) = position.wanted_reader() {
                    inquiries.push(OriginInquiry {
                        group_id: Arc::clone(group_id),
                        partition: *partition,
                        reader,
                        assigned_ms: Vec::new(),
                    });
                }
            }
        }

        if !inquiries.is_empty() {
            self.add_assignment_times(&mut inquiries);
        }
        inquiries
    }

    fn add_assignment_times(&self, inquiries: &mut [OriginInquiry]) {
        let mut times = BTreeMap::new();
        for inquiry in &*inquiries {
            times.insert((inquiry.partition, inquiry.reader), Vec::new());
        }

        for (partition, position) in self.groups.values().flat_map(|rows| &rows.positions) {
            if let Some((reader, assigned_ms)) = position.attendance.reader()
                && let Some(times_ms) = times.get_mut(&(*partition, reader))
            {
                times_ms.push(assigned_ms);
            }
        }

        for inquiry in inquiries {
            inquiry.assigned_ms.clone_from(&times[&(inquiry.partition, inquiry.reader)]);
        }
    }

    /// Takes the first fetches of the inquiry's reader in its partition.
    pub fn take_first_fetches(&mut self, inquiry: &OriginInquiry, fetches: &[FirstFetch], now: Now) {
        if let Some(position) = self.position(&inquiry.group_id, inquiry.partition)
            && position.wanted_reader() == Some(inquiry.reader)
        {
            position.take_first_fetches(fetches, &inquiry.assigned_ms, now);
        }
    }

    /// Searches that are due, beginning with the rows whose last turn is longest ago.
    pub fn searches(&self, group_ids: &[Arc<str>], now: Now) -> Vec<RecordSearch> {
        let mut due = Vec::new();
        for (group_id, rows) in group_ids.iter().filter_map(|id| self.groups.get_key_value(id)) {
            for (partition, position) in &rows.positions {
                if let Some(from) = position.search_offset(now) {
                    let search = RecordSearch { group_id: Arc::clone(group_id), partition: *partition, from };
                    due.push((position.search_turn, search));
                }
            }
        }
        due.sort_by_key(|(turn, _)| *turn);
        due.into_iter().map(|(_, search)| search).collect()
    }

    pub fn take_search(&mut self, search: &RecordSearch, result: SearchResult, now: Now) {
        let turn = self.last_update;
        // Another update may have seen a newer commit meanwhile.
        if let Some(position) = self.position(&search.group_id, search.partition)
            && position.search_offset(now) == Some(search.from)
        {
            position.take_search(result, turn, now);
        }
    }

    fn position(&mut self, group_id: &str, partition: TopicIdPartition) -> Option<&mut TrackedPosition> {
        self.groups.get_mut(group_id)?.positions.get_mut(&partition)
    }

    /// `None` if the group has not been observed lately.
    pub fn group(&self, group_id: &str, now: Now) -> Option<GroupLag> {
        let rows = self.groups.get(group_id)?;
        if now.monotonic_ms - rows.observed_ms > ROWS_AGE_MAX_MS {
            return None;
        }

        let mut topics = Vec::<TopicLag>::new();
        for (partition, position) in rows.positions.iter().filter(|(_, position)| position.is_shown()) {
            let lag = position.view(partition.partition, now);
            match topics.last_mut() {
                Some(last) if *last.topic == *position.topic => last.partitions.push(lag),
                _ => topics.push(TopicLag { topic: position.topic.to_string(), partitions: vec![lag] }),
            }
        }
        topics.sort_by(|one, other| one.topic.cmp(&other.topic));
        Some(GroupLag { group: group_id.to_owned(), members: rows.members, topics })
    }

    /// The groups in which a record has waited for this time, ordered by id.
    pub fn stuck_groups(&self, threshold_ms: i64, now: Now) -> Vec<GroupLag> {
        let mut stuck = Vec::new();
        for (group_id, rows) in &self.groups {
            if rows.positions.values().any(|position| position.waited_ms() >= Some(threshold_ms)) {
                stuck.extend(self.group(group_id, now));
            }
        }
        stuck
    }
}
