//! A group in one partition, on virtual time.

mod deletions;
mod skips;

use super::*;

const GROUP: &str = "billing";

/// What an offset of the log holds.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Slot {
    Record,
    /// Record in an open transaction.
    Open,
    /// Marker, aborted record, or gap after compaction.
    Nothing,
}

/// A coordinator with its table, and the facts that it observes.
struct World {
    table: PositionTable,
    seconds: i64,
    partition: TopicIdPartition,
    log_start: Offset,
    slots: Vec<Slot>,
    /// False for a leader that cannot tell which of the deleted offsets were committed records.
    has_committed_end: bool,
    has_leader: bool,
    has_time_to_search: bool,
    commit: Option<PositionCommit>,
    owner: Option<AssignedMember>,
    /// Number of members that have come and gone between two updates.
    brief_runs: i32,
    is_connected: bool,
    /// How the member "a" has ceased to be a member.
    exit: MemberExit,
    /// Another partition of the group, which is never searched.
    other: Option<Observation>,
    /// Another group of the coordinator.
    other_group: Option<GroupObservation>,
    /// Offsets of first fetches, by their time in seconds.
    fetches: BTreeMap<i64, Offset>,
    searches: usize,
    /// Set for a share group.
    share_epochs: Option<ShareEpochs>,
    acknowledgements: AcknowledgementTimes,
    first_unfinished: Option<(i32, Offset)>,
}

fn reader() -> ReaderId {
    ReaderId::of("app", "10.0.0.1")
}

fn member(id: &str) -> Option<AssignedMember> {
    Some(AssignedMember {
        member_id: id.into(),
        start_rule: StartRule::FirstFetchOf(reader()),
        is_inherited: false,
        poll_timeout_ms: 300_000,
        has_departed: false,
    })
}

impl World {
    fn with_records(count: usize) -> Self {
        Self {
            table: PositionTable::default(),
            seconds: 0,
            partition: TopicIdPartition { topic_id: Default::default(), partition: 0 },
            log_start: 0,
            slots: vec![Slot::Record; count],
            has_committed_end: true,
            has_leader: true,
            has_time_to_search: true,
            commit: None,
            owner: member("a"),
            brief_runs: 0,
            is_connected: false,
            exit: MemberExit::Expired,
            other: None,
            other_group: None,
            fetches: BTreeMap::new(),
            searches: 0,
            share_epochs: None,
            acknowledgements: AcknowledgementTimes::default(),
            first_unfinished: None,
        }
    }

    fn now(&self) -> Now {
        Now { monotonic_ms: MonotonicMs::new(self.seconds * 1_000), wall_ms: self.seconds * 1_000 }
    }

    fn end(&self) -> Offset {
        Offset::try_from(self.slots.len()).expect("a short log")
    }

    fn range(&self) -> Option<LogRange> {
        self.has_leader.then(|| LogRange { start: self.log_start, end: self.end() })
    }

    fn committed_end(&self) -> Option<Offset> {
        let count = self.slots.iter().rposition(|slot| *slot == Slot::Record).map_or(0, |index| index + 1);
        self.has_committed_end.then(|| Offset::try_from(count).expect("a short log"))
    }

    fn commit(&mut self, offset: Offset) {
        self.commit = Some(PositionCommit { offset, done_after: 0 });
    }

    /// A consumer joins, reads the topic and leaves, all between two updates.
    fn run_briefly(&mut self, topic: &str) {
        self.brief_runs += 1;
        let mut partitions = Vec::from_iter((topic == "orders").then_some(self.partition));
        partitions
            .extend(self.other.iter().filter(|other| *other.topic == *topic).map(|other| other.partition));

        let member = member(&self.brief_runs.to_string()).expect("a member");
        let starts = partitions.into_iter().map(|partition| MemberStart {
            partition,
            topic: topic.into(),
            member: member.clone(),
        });
        self.table.note_starts(&GROUP.into(), starts.collect());
    }

    /// The member "a" asks to leave, as it does after its poll timeout or when it unsubscribes.
    fn leave_but_stay_connected(&mut self) {
        self.owner = None;
        self.is_connected = true;
        self.exit = MemberExit::Left;
        self.after(5);
    }

    /// A record arrives, and 15 minutes pass.
    fn let_a_new_record_wait(&mut self) {
        self.slots.push(Slot::Record);
        for _ in 0..15 {
            self.after(60);
        }
    }

    /// Another node becomes the coordinator, with what this one has told it.
    fn move_coordinator(&mut self) {
        let consumers = self.table.failed_consumers(self.now());
        self.table = PositionTable::default();
        self.table.accept_handover(consumers, self.now());
        self.is_connected = false;
    }

    fn set_other(&mut self, owner: Option<AssignedMember>, committed: Offset, end: Offset) {
        self.other = Some(Observation {
            partition: TopicIdPartition { partition: 1, ..self.partition },
            topic: "orders".into(),
            commit: Some(PositionCommit { offset: committed, done_after: 0 }),
            owner,
            log: Some(LogRange { start: 0, end }),
            committed_end: Some(end),
        });
    }

    fn observation(&self) -> GroupObservation {
        let observation = Observation {
            partition: self.partition,
            topic: "orders".into(),
            commit: self.commit,
            owner: self.owner.clone(),
            log: self.range(),
            committed_end: None,
        };
        let has_row = self.commit.is_some() || self.owner.is_some();
        let partitions = Vec::from_iter(has_row.then_some(observation).into_iter().chain(self.other.clone()));
        GroupObservation {
            group_id: GROUP.into(),
            is_deleted: !has_row && self.other.is_none(),
            member_ids: self.owner.iter().map(|owner| Arc::clone(&owner.member_id)).collect(),
            detached_members: DetachedMembers::from_iter(
                (self.is_connected && self.owner.is_none()).then(|| ("a".into(), self.exit)),
            ),
            partitions,
            share_activity: BTreeMap::from_iter(
                self.share_activity().map(|activity| (self.partition, activity)),
            ),
        }
    }

    fn share_activity(&self) -> Option<ShareActivity> {
        let mut reports = self.acknowledgements.reports(GROUP, self.now().monotonic_ms);
        let mut report = reports.remove(&self.partition).unwrap_or_default();
        report.first_unfinished = self.first_unfinished;
        Some(ShareActivity { epochs: self.share_epochs?, report })
    }

    /// Each record is dated at the second of its offset.
    fn search(&self, from: Offset) -> SearchResult {
        for (offset, slot) in (0..).zip(&self.slots) {
            if offset >= from && *slot != Slot::Nothing {
                let place = Some(RecordPlace { offset, is_unstable: *slot == Slot::Open });
                return SearchResult { record: NextRecord::Dated(offset * 1_000), place };
            }
        }
        NextRecord::NoneBefore(self.end()).into()
    }

    /// Lets time pass, updates the table, and returns the row if it is shown.
    fn row_after(&mut self, seconds: i64) -> Option<PartitionLag> {
        self.seconds += seconds;
        let now = self.now();
        let group_ids = [GROUP.into()];

        let update = self.table.begin_update();
        let mut observation = self.observation();
        self.table.add_remembered(&mut observation, now);
        for row in observation.partitions.iter_mut().filter(|row| row.partition == self.partition) {
            row.log = self.range();
            if self.table.needs_committed_end(GROUP, row) {
                row.committed_end = self.committed_end();
            }
        }
        self.table.observe(update, observation, now);
        if let Some(other_group) = &self.other_group {
            self.table.observe(update, other_group.clone(), now);
        }

        for inquiry in self.table.origin_inquiries(&group_ids) {
            let fetches = self.fetches.iter().map(|(seconds, offset)| FirstFetch {
                reader: reader(),
                topic_id: (0, 0),
                partition: 0,
                offset: *offset,
                age_ms: (self.seconds - seconds) * 1_000,
            });
            self.table.take_first_fetches(&inquiry, &Vec::from_iter(fetches), now);
        }
        if self.has_time_to_search {
            for search in self.table.searches(&group_ids, now) {
                if search.partition != self.partition {
                    continue;
                }
                self.searches += 1;
                self.table.take_search(&search, self.search(search.from), now);
            }
        }
        self.table.end_survey(update, |_| false, now);

        self.table.group(GROUP, now)?.topics.first()?.partitions.first().copied()
    }

    fn after(&mut self, seconds: i64) -> PartitionLag {
        self.row_after(seconds).expect("a row")
    }

    fn is_problem(&self) -> bool {
        !self.table.stuck_groups(STUCK_PROBLEM_MS, self.now()).is_empty()
    }
}

#[test]
fn the_lag_counts_from_the_next_record_that_can_be_read() {
    let mut world = World::with_records(100);
    world.commit(5);
    assert_eq!(world.after(0).lag, Some(95));

    world.log_start = 40;
    assert_eq!(world.after(5).lag, Some(60), "records were deleted");

    world.slots[40..90].fill(Slot::Nothing);
    assert_eq!(world.after(300).lag, Some(10), "records were compacted");

    world.commit(100);
    world.slots.extend([Slot::Nothing; 3]);
    let row = world.after(5);
    assert_eq!((row.lag, row.age_ms, row.waited_ms), (Some(0), Some(0), None), "only markers follow");

    world.slots.truncate(101);
    world.after(5);
    world.slots.push(Slot::Record);
    assert_eq!(world.after(5).lag, Some(1), "the log was truncated and has grown again");

    world.commit(Offset::MAX);
    assert_eq!(world.after(5).lag, None, "the member has reset its position");
    world.owner = None;
    assert_eq!(world.after(5).lag, Some(0));
}

#[test]
fn a_consumer_that_hangs_stays_stuck_after_it_has_left_the_group() {
    for commit in [None, Some(PositionCommit { offset: 3, done_after: 0 })] {
        // A consumer that stops may be seen between leaving and closing its connection.
        for (member_seconds, connected_seconds, hangs) in
            [(300, 600, true), (10, 700, true), (10, 60, true), (300, 5, false), (900, 0, false)]
        {
            let mut world = World::with_records(10);
            world.commit = commit;
            world.fetches.insert(0, 3);
            world.after(0);
            world.after(member_seconds);

            world.owner = None;
            for seconds in (0..700).step_by(5) {
                world.is_connected = seconds < connected_seconds;
                world.row_after(5);
            }
            assert_eq!(world.is_problem(), hangs, "{commit:?} {member_seconds} {connected_seconds}");
            assert_eq!(world.table.remembered_groups(world.now()).len(), usize::from(commit.is_none()));

            world.is_connected = false;
            world.commit(4);
            world.after(5);
            assert_eq!(world.after(5).waited_ms, None);
        }
    }
}

#[test]
fn a_consumer_that_hangs_and_never_returns_becomes_absent() {
    let mut world = World::with_records(10);
    world.commit(3);
    world.after(0);
    world.after(300);

    world.owner = None;
    world.is_connected = true;
    world.after(5);
    world.after(10);

    world.is_connected = false;
    world.after(attendance::FAILED_CONSUMER_EXPECTED_MS / 1_000);
    assert!(world.is_problem());

    let row = world.after(5);
    assert_eq!((row.lag, row.waited_ms), (Some(7), None));
}

#[test]
fn a_consumer_that_progresses_is_never_stuck() {
    for backlog in [0, 10_000] {
        for burst_period in [1, 7, 500] {
            for commit_period in [1, 6, 11] {
                let mut world = World::with_records(backlog);
                world.fetches.insert(0, 0);
                for step in 1..1_200 {
                    if step % burst_period == 0 {
                        world.slots.extend([Slot::Record, Slot::Record, Slot::Nothing]);
                    }
                    let from = world.commit.map_or(0, |commit| commit.offset);
                    if let Some(place) = world.search(from).place.filter(|_| step % commit_period == 0) {
                        world.commit(place.offset + 1);
                    }
                    let row = world.after(5);
                    assert!(!row.is_stuck(STUCK_SUSPICION_MS), "{backlog} {burst_period} {commit_period}");
                }
            }
        }
    }
}

#[test]
fn a_consumer_that_fails_on_a_record_is_stuck_with_or_without_a_commit() {
    for commit in [None, Some(PositionCommit { offset: 3, done_after: 0 })] {
        let mut world = World::with_records(10);
        world.commit = commit;
        world.fetches.insert(0, 3);
        for step in 0..=120 {
            // Neither new records nor deleted ones are progress.
            world.slots.push(Slot::Record);
            world.log_start = step / 2;
            let row = world.after(if step == 0 { 0 } else { 5 });
            assert_eq!(row.waited_ms, Some(step * 5_000));
            assert_eq!(row.is_stuck(STUCK_SUSPICION_MS), step >= 12);
            assert_eq!(world.is_problem(), step == 120);
        }

        world.commit(61);
        assert_eq!(world.after(5).waited_ms, Some(0));
    }
}

#[test]
fn a_wait_survives_restarts_of_the_consumer_but_does_not_grow_without_it() {
    for commit in [None, Some(PositionCommit { offset: 0, done_after: 0 })] {
        let mut world = World::with_records(10);
        world.commit = commit;
        for life in 0..3 {
            world.owner = member(&life.to_string());
            world.fetches.insert(world.seconds + 200, 0);
            assert_eq!(world.after(200).waited_ms, Some(life * 200_000));
            world.after(200);
            assert_eq!(world.is_problem(), life == 2);

            world.owner = None;
            let row = world.row_after(5);
            assert_eq!(row.map(|row| row.waited_ms), commit.map(|_| None));
        }
    }
}

#[test]
fn an_open_transaction_is_lag_but_no_wait() {
    for (outcome, lag, waited_ms) in [(Slot::Record, 2, Some(0)), (Slot::Nothing, 0, None)] {
        let mut world = World::with_records(1);
        world.commit(1);
        world.slots.extend([Slot::Nothing, Slot::Open]);
        world.after(0);
        let row = world.after(900);
        assert_eq!((row.lag, row.is_blocked, row.waited_ms), (Some(1), true, None));

        world.slots[2] = outcome;
        world.slots.push(Slot::Nothing);
        let row = world.after(5);
        assert_eq!((row.lag, row.is_blocked, row.waited_ms), (Some(lag), false, waited_ms));
    }
}

#[test]
fn offsets_that_were_not_searched_are_no_wait() {
    let mut world = World::with_records(1);
    world.commit(1);
    world.slots.push(Slot::Nothing);
    world.has_time_to_search = false;
    world.after(0);
    assert_eq!(world.after(900).lag, Some(1));

    world.slots.push(Slot::Record);
    world.has_time_to_search = true;
    assert_eq!(world.after(5).waited_ms, Some(0));
}

#[test]
fn a_partition_without_a_leader_keeps_its_lag_for_a_while_and_pauses_its_wait() {
    let mut world = World::with_records(10);
    world.commit(5);
    world.after(0);
    world.after(20);

    world.has_leader = false;
    let row = world.after(30);
    assert_eq!((row.lag, row.end, row.waited_ms), (Some(5), None, None));
    assert_eq!(world.after(900).lag, None);

    world.has_leader = true;
    assert_eq!(world.after(5).waited_ms, Some(20_000));
}

#[test]
fn without_a_commit_the_lag_counts_from_the_first_fetch_of_the_member() {
    // The table was last updated at second 100, and sees the assignment at second 105.
    for (fetches, lag, why) in [
        (vec![], None, "it has not fetched"),
        (vec![(102, 0)], Some(50), "it began at the start"),
        (vec![(102, 20)], Some(30), "it began at the end of that time"),
        (vec![(10, 20), (102, 0)], Some(50), "another consumer began earlier"),
        (vec![(102, 0), (200, 50)], Some(50), "another consumer began later"),
        (vec![(102, 20), (103, 0)], None, "another consumer began at the same time"),
        (vec![(102, 0), (103, 0)], Some(50), "both began at the same offset"),
        (vec![(10, 0), (115, 20)], Some(30), "it began a little later"),
        (vec![(200, 20)], None, "it may have paused the partition until another consumer began"),
        (vec![(10, 20)], None, "the fetch may be another consumer's"),
    ] {
        let mut world = World::with_records(50);
        world.owner = None;
        world.row_after(100);

        world.owner = member("a");
        for _ in 0..100 {
            world.fetches.extend(fetches.iter().copied().filter(|(at, _)| *at <= world.seconds + 5));
            world.after(5);
        }
        assert_eq!(world.after(0).lag, lag, "{why}");
        assert_eq!(world.table.origin_inquiries(&[GROUP.into()]), [], "{why}");

        world.slots.push(Slot::Record);
        assert_eq!(world.after(5).lag, lag.map(|lag| lag + 1), "{why}");
    }
}

#[test]
fn one_fetch_does_not_tell_where_the_members_of_two_groups_began() {
    for (fetches, lag) in [(vec![(102, 50)], None), (vec![(102, 50), (103, 50)], Some(0))] {
        let mut world = World::with_records(50);
        world.owner = None;
        world.row_after(100);

        world.owner = member("a");
        world.other_group = Some(GroupObservation { group_id: "audit".into(), ..world.observation() });
        world.fetches.extend(fetches);
        for _ in 0..5 {
            assert_eq!(world.after(5).lag, lag);
        }
    }
}

#[test]
fn the_first_fetch_that_is_known_of_an_inherited_member_may_follow_a_prefetch() {
    for (offset, lag) in [(0, Some(50)), (50, None)] {
        let mut world = World::with_records(50);
        world.owner = member("a").map(|owner| AssignedMember { is_inherited: true, ..owner });
        world.fetches.insert(0, offset);
        let row = world.after(1);
        assert_eq!((row.lag, row.age_ms.is_some()), (lag, lag.is_some()));

        world.slots.push(Slot::Record);
        world.after(5);
        assert!(world.after(60).is_stuck(STUCK_SUSPICION_MS), "a record waits wherever it began");

        world.commit(10);
        assert_eq!(world.after(5).lag, Some(41));
    }
}

#[test]
fn a_record_does_not_wait_while_its_member_works_through_a_backlog() {
    for commit_period in [1, 6] {
        for (owner, step_size, growth, backlog, is_excused) in [
            ("a", 1, 0, 1_000, true),
            ("a", 1, 2, 1_000, true),
            ("b", 1, 0, 1_000, false),
            // The member keeps up with a trickle, or with a flood.
            ("a", 1, 1, 1, false),
            ("a", 1_000, 1_000, 1_000, false),
        ] {
            let mut world = World::with_records(10);
            world.commit(0);
            for step in 0..200 {
                let committed = (step - step % commit_period) * step_size;
                world.set_other(member(owner), committed, backlog + step * growth - growth);
                let row = world.after(5);
                assert!(!is_excused || !row.is_stuck(STUCK_SUSPICION_MS), "{commit_period} {step}");
            }
            assert_eq!(world.is_problem(), !is_excused, "{commit_period} {owner} {step_size} {growth}");
        }
    }
}

#[test]
fn a_lasting_backlog_excuses_a_wait_only_until_the_member_reads_much_newer_records() {
    let mut world = World::with_records(10);
    world.commit(0);
    for step in 0..400 {
        // The member is always 100 steps behind in the other partition.
        world.set_other(member("a"), step, step + 100);
        let row = world.after(5);
        assert_eq!(row.waited_ms == Some(0), step <= 200, "{step}");
    }
    assert!(world.is_problem());
}

#[test]
fn a_member_that_starts_again_may_read_newer_records_first() {
    let mut world = World::with_records(10);
    world.commit(0);
    world.after(0);

    world.owner = None;
    for end in [0, 0, 1_000] {
        world.set_other(None, 0, end);
        world.after(100);
    }

    world.owner = member("a");
    for step in 0..200 {
        world.set_other(member("a"), step, 1_000);
        assert_eq!(world.after(5).waited_ms, Some(0));
    }
}

#[test]
fn a_periodic_job_is_not_blamed_for_a_topic_that_it_no_longer_reads() {
    let mut world = World::with_records(10);
    world.owner = None;
    world.commit(0);
    for run in 0..30 {
        world.run_briefly("refunds");
        assert_eq!(world.after(60).waited_ms, None, "{run}");
    }
}

#[test]
fn commits_in_another_topic_do_not_excuse_a_crash_loop() {
    let mut world = World::with_records(10);
    world.commit(0);
    world.after(0);

    world.owner = None;
    for life in 0..80 {
        world.run_briefly("orders");
        world.set_other(None, life, life);
        world.other = world.other.take().map(|other| Observation { topic: "refunds".into(), ..other });
        world.after(10);
    }
    assert!(world.is_problem());
}

#[test]
fn a_member_that_reads_another_topic_does_not_hide_a_consumer_that_fails() {
    for (hangs, restarts) in [(true, false), (false, true), (false, false)] {
        let mut world = World::with_records(10);
        world.commit(3);
        world.is_connected = hangs;
        world.set_other(member("b"), 5, 5);
        world.after(0);

        world.owner = None;
        for step in 1..=200 {
            if restarts && step % 4 == 0 {
                world.run_briefly("orders");
            } else if step % 4 == 1 {
                world.run_briefly("refunds");
            }
            world.after(5);
        }
        assert_eq!(world.is_problem(), hangs || restarts, "{hangs} {restarts}");
    }
}

#[test]
fn older_records_excuse_a_wait_once() {
    let mut world = World::with_records(10);
    world.commit(0);
    world.set_other(member("a"), 0, 5);
    world.after(0);

    world.set_other(member("a"), 5, 5);
    assert_eq!(world.after(50).waited_ms, Some(0));

    world.set_other(member("a"), 5, 9);
    world.after(5);
    world.set_other(member("a"), 9, 9);
    assert_eq!(world.after(5).waited_ms, Some(10_000));
}

#[test]
fn a_consumer_that_keeps_restarting_is_stuck_even_if_no_update_sees_it() {
    for period in [5, 300, 900, 86_400] {
        for (has_commit, progresses) in [(true, false), (false, false), (true, true)] {
            let mut world = World::with_records(1_000);
            world.owner = None;
            for life in 0..6.max(1_000 / period) {
                world.run_briefly("orders");
                world.fetches.insert(world.seconds, 0);
                if has_commit {
                    world.commit(if progresses { life } else { 0 });
                }

                for _ in 0..period / 5 {
                    let waited_ms = world.row_after(5).and_then(|row| row.waited_ms);
                    assert!(!progresses || waited_ms <= Some(0));
                }
            }
            assert_eq!(world.is_problem(), !progresses, "{period} {has_commit}");

            let row = world.row_after(4_000);
            assert_eq!(row.and_then(|row| row.waited_ms), None, "it has stopped");
        }
    }
}

#[test]
fn a_row_without_a_commit_is_forgotten_a_day_after_its_consumer_has_stopped() {
    let mut world = World::with_records(10);
    world.fetches.insert(0, 0);
    world.after(0);

    world.owner = None;
    for (hours, remembered_count) in [(24, 1), (2, 0)] {
        world.row_after(hours * 3_600);
        assert_eq!(world.table.remembered_groups(world.now()).len(), remembered_count);
    }
}

#[test]
fn a_periodic_job_may_work_through_one_partition_after_the_other() {
    let mut world = World::with_records(10);
    world.owner = None;
    world.commit(0);
    for run in 0..20 {
        world.run_briefly("orders");
        world.set_other(None, run, 1_000);
        for _ in 0..60 {
            assert!(world.after(60).waited_ms <= Some(0), "{run}");
        }
    }
}

#[test]
fn a_present_member_may_ask_for_the_offsets_of_a_partition_that_it_does_not_read() {
    let mut world = World::with_records(10);
    world.commit(10);
    let partition = TopicIdPartition { partition: 1, ..world.partition };
    let start = MemberStart { partition, topic: "orders".into(), member: member("a").expect("a member") };
    world.table.note_starts(&GROUP.into(), vec![start]);

    world.after(5);
    assert_eq!(world.table.group(GROUP, world.now()).expect("a group").topics[0].partitions.len(), 1);
}

#[test]
fn a_consumer_that_leaves_has_hung_only_if_its_poll_timeout_can_have_expired() {
    // The poll timeout, the time from the last commit to the departure, whether a record waits then, and the result.
    let cases = [
        (300, 0, true, false),
        (300, 60, true, false),
        (300, 295, true, true),
        (300, 295, false, true),
        (300, 3_600, true, true),
        (300, 3_600, false, false),
        (900, 895, false, true),
        (6, 0, true, true),
    ];
    for case @ (timeout_seconds, quiet_seconds, has_backlog, has_hung) in cases {
        let mut world = World::with_records(if has_backlog { 20 } else { 10 });
        world.owner =
            member("a").map(|owner| AssignedMember { poll_timeout_ms: timeout_seconds * 1_000, ..owner });
        world.commit(9);
        world.after(0);
        world.after(400);

        world.commit(10);
        for _ in 0..quiet_seconds / 5 {
            world.after(5);
        }
        world.leave_but_stay_connected();

        world.let_a_new_record_wait();
        assert_eq!(world.is_problem(), has_hung, "{case:?}");
    }
}

#[test]
fn a_consumer_that_hangs_on_a_committed_record_is_stuck_once_another_one_waits() {
    for closes_first in [false, true] {
        let mut world = World::with_records(10);
        world.commit(10);
        world.set_other(member("a"), 5, 6);
        world.after(0);
        world.after(900);

        // The record is in the other partition, and this one has long been quiet.
        world.set_other(member("a"), 6, 6);
        world.after(5);
        world.after(295);
        world.set_other(None, 6, 6);
        world.leave_but_stay_connected();
        world.after(15);

        world.is_connected = !closes_first;
        world.after(60);
        world.let_a_new_record_wait();
        assert!(world.is_problem(), "{closes_first}");
    }
}

#[test]
fn a_crash_loop_is_stuck_after_its_supervisor_has_given_up() {
    let mut world = World::with_records(10);
    world.owner = None;
    world.commit(0);
    world.after(0);

    for _ in 0..5 {
        world.run_briefly("orders");
        world.after(10);
    }
    world.after(600);
    assert!(world.is_problem());
}

#[test]
fn three_runs_without_a_commit_are_no_crash_loop() {
    let mut world = World::with_records(10);
    world.commit(3);
    world.owner = None;
    world.after(0);

    for run in 1..=4 {
        for owner in [member(&run.to_string()), None] {
            world.owner = owner;
            world.after(20);
        }
        world.after(60);
        assert_eq!(world.after(20).waited_ms.is_some(), run == 4);
    }
}

#[test]
fn a_handover_does_not_revive_a_deleted_group() {
    let mut world = World::with_records(10);
    world.commit(3);
    world.after(0);
    world.owner = None;
    world.is_connected = true;
    world.after(700);
    world.after(700);
    assert!(world.is_problem());

    world.move_coordinator();
    world.commit = None;
    assert_eq!(world.row_after(5), None);
}

#[test]
fn a_consumer_that_hangs_stays_stuck_when_its_coordinator_moves() {
    for commit in [None, Some(PositionCommit { offset: 3, done_after: 0 })] {
        for has_recovered in [false, true] {
            let mut world = World::with_records(10);
            world.commit = commit;
            world.fetches.insert(0, 3);
            world.after(0);
            world.after(700);

            world.owner = None;
            world.is_connected = true;
            world.row_after(5);
            world.after(10);

            for _ in 0..3 {
                world.move_coordinator();
                if has_recovered {
                    world.commit(4);
                }
                world.has_leader = false;
                world.row_after(5);
                world.has_leader = true;
                world.after(5);
                assert_eq!(world.is_problem(), !has_recovered, "{commit:?}");
            }

            world.row_after(attendance::FAILED_CONSUMER_EXPECTED_MS / 1_000);
            assert!(!world.is_problem());
        }
    }
}

#[test]
fn a_connected_former_member_is_not_blamed_for_its_successor() {
    let mut world = World::with_records(10);
    world.commit(3);
    world.after(0);
    world.owner = member("b");
    world.after(5);
    world.after(300);

    world.owner = None;
    world.is_connected = true;
    for _ in 0..15 {
        assert_eq!(world.after(60).waited_ms, None);
    }
}

#[test]
fn a_crash_loop_stays_stuck_when_its_coordinator_moves() {
    let mut world = World::with_records(10);
    world.owner = None;
    world.commit(0);
    world.after(0);

    for life in 0..20 {
        if life == 10 {
            world.move_coordinator();
            world.after(5);
        }
        world.run_briefly("orders");
        for _ in 0..5 {
            world.after(60);
            assert!(life < 7 || world.is_problem(), "{life}");
        }
    }
}

#[test]
fn a_consumer_whose_commit_is_before_the_log_stands_where_it_has_reset_to() {
    for (offset, lag, waited_ms) in [(40, 60, Some(60_000)), (100, 0, None)] {
        let mut world = World::with_records(100);
        world.commit(10);
        world.log_start = 40;
        assert_eq!(world.after(0).lag, Some(60));

        world.fetches.insert(1, offset);
        world.after(5);
        let row = world.after(55);
        assert_eq!((row.lag, row.waited_ms), (Some(lag), waited_ms));

        world.owner = None;
        assert_eq!(world.after(5).lag, Some(60), "the next consumer chooses again");
    }
}

#[test]
fn the_group_of_a_console_consumer_has_no_position_without_a_commit() {
    for (group_id, commit, has_row) in [
        ("console-consumer-123", None, false),
        ("console-consumer-123", Some(PositionCommit { offset: 1, done_after: 0 }), true),
        ("console-consumer-billing", None, true),
    ] {
        let mut world = World::with_records(10);
        world.commit = commit;
        let now = world.now();
        let observation = GroupObservation { group_id: group_id.into(), ..world.observation() };
        let update = world.table.begin_update();
        world.table.observe(update, observation, now);
        assert_eq!(world.table.group(group_id, now).expect("the group").topics.len(), usize::from(has_row));
    }
}

#[test]
fn a_share_group_lags_by_what_it_has_not_finished() {
    let mut world = World::with_records(9);
    world.slots.push(Slot::Nothing);
    for (start_rule, lag) in [(StartRule::LogStart, 10), (StartRule::LogEnd, 0)] {
        world.owner = member("a").map(|owner| AssignedMember { start_rule, ..owner });
        assert_eq!(world.after(5).lag, Some(lag));
    }
    for (done_after, lag) in [(0, 5), (4, 1), (5, 0)] {
        world.commit = Some(PositionCommit { offset: 5, done_after });
        assert_eq!(world.after(5).lag, Some(lag));
    }
}

#[test]
fn a_record_is_read_once_for_each_commit_and_its_age_stands_in_until_then() {
    let mut world = World::with_records(100);
    world.commit(5);
    assert_eq!(world.after(10).age_ms, Some(5_000));
    assert_eq!((world.after(10).age_ms, world.searches), (Some(15_000), 1));

    world.has_time_to_search = false;
    world.commit(90);
    assert_eq!(world.after(10).age_ms, Some(15_000));
    world.commit(0);
    assert_eq!(world.after(10).age_ms, None, "the offset was reset");

    world.has_time_to_search = true;
    world.commit(90);
    assert_eq!(world.after(10).age_ms, Some(0), "it is dated in the future");
}

#[test]
fn a_recreated_topic_has_no_history() {
    let mut world = World::with_records(10);
    world.commit(0);
    world.after(0);
    world.after(900);
    assert!(world.is_problem());

    world.partition.topic_id = "00000000-0000-0000-0000-000000000001".parse().expect("an id");
    assert_eq!(world.after(5).waited_ms, Some(0));
    assert!(!world.is_problem());
}

#[test]
fn a_slow_update_replaces_no_newer_facts_and_drops_only_groups_that_are_gone() {
    let mut world = World::with_records(10);
    let now = world.now();
    world.commit(1);
    let slow_update = world.table.begin_update();
    let old_facts = world.observation();
    world.commit(2);
    world.after(0);

    world.table.observe(slow_update, old_facts, now);
    world.table.end_survey(slow_update, |_| false, now);
    assert_eq!(world.table.group(GROUP, now).expect("the group").topics[0].lag(), Some(8));

    for may_exist in [true, false] {
        let update = world.table.begin_update();
        world.table.end_survey(update, |_| may_exist, now);
        assert_eq!(world.table.group(GROUP, now).is_some(), may_exist);
    }
}

#[test]
fn a_member_and_its_connection_are_the_same_reader() {
    assert_eq!(reader(), ReaderId::of("app", "/10.0.0.1"));
    assert_ne!(reader(), ReaderId::of("app", "10.0.0.2"));
}
