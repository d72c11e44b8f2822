//! Groups whose position moves past records that they have not processed.

use super::*;

impl World {
    /// A consumer with `auto.offset.reset=latest` joins, and is about to fetch.
    fn start_at_the_end(&mut self, member_id: &str) {
        self.owner = member(member_id);
        self.fetches.insert(self.seconds + 1, self.end());
    }

    /// Such a consumer fails on the first record that it gets. Returns whether that is a problem in each update.
    fn fail_on_the_next_record(&mut self, up_seconds: i64, down_seconds: i64) -> Vec<bool> {
        let mut is_problem = Vec::new();
        self.start_at_the_end(&self.seconds.to_string());
        for _ in 0..up_seconds / 5 {
            self.row_after(5);
            is_problem.push(self.is_problem());
        }

        self.owner = None;
        self.slots.push(Slot::Record);
        for _ in 0..down_seconds / 5 {
            self.row_after(5);
            is_problem.push(self.is_problem());
        }
        is_problem
    }

    fn of_share_group(records: usize) -> Self {
        let mut world = Self::with_records(records);
        world.share_epochs = Some(ShareEpochs::default());
        world.start_share_consumer(0);
        world.commit(0);
        world.after(0);
        world
    }

    fn start_share_consumer(&mut self, number: i64) {
        let owner = member(&number.to_string());
        self.owner = owner.map(|owner| AssignedMember { start_rule: StartRule::LogStart, ..owner });
    }

    fn acknowledge(&mut self) {
        self.acknowledgements.note(&GROUP.into(), self.partition, self.now().monotonic_ms);
    }

    /// The share consumer crashes on the next record until that reaches the delivery limit.
    fn crash_on_the_next_record(&mut self) {
        for _ in 0..5 {
            self.after(10);
            self.start_share_consumer(self.seconds);
        }
        self.commit(self.commit.expect("a position").offset + 1);
        self.after(10);
    }

    fn assert_never_stuck_for(&mut self, minutes: i64) {
        for _ in 0..minutes {
            assert!(!self.after(60).is_stuck(STUCK_SUSPICION_MS), "at {} s", self.seconds);
        }
    }
}

#[test]
fn a_crash_loop_that_skips_to_the_end_at_each_start_is_stuck() {
    for (up_seconds, down_seconds) in [(5, 0), (5, 5), (10, 300), (300, 0), (300, 20), (3_600, 5)] {
        for commits_elsewhere in [false, true] {
            let mut world = World::with_records(10);
            let due_seconds = 600 + 5 * (up_seconds + down_seconds);
            while world.seconds < 2 * due_seconds {
                if commits_elsewhere {
                    world.set_other(member(&world.seconds.to_string()), world.end(), world.end());
                }
                let is_due = world.seconds > due_seconds;
                let is_problem = world.fail_on_the_next_record(up_seconds, down_seconds);
                assert!(
                    !is_due || !is_problem.contains(&false),
                    "{up_seconds} {down_seconds} {}",
                    world.seconds
                );
            }

            world.start_at_the_end("repaired");
            assert_eq!(world.after(5).lag, Some(0), "what it has skipped is no lag");
            world.slots.push(Slot::Record);
            world.commit(world.end());
            assert_eq!(world.after(5).waited_ms, None);
        }
    }
}

#[test]
fn a_consumer_whose_commit_is_deleted_is_stuck_only_if_each_start_skips_new_records() {
    for (new_slot, is_problem) in [(Some(Slot::Record), true), (Some(Slot::Nothing), false), (None, false)] {
        let mut world = World::with_records(10);
        world.commit(2);
        world.log_start = 5;
        for life in 0..20 {
            world.start_at_the_end(&life.to_string());
            world.after(5);
            world.after(5);

            world.owner = None;
            world.slots.extend(new_slot);
            world.after(60);
            world.after(60);
            assert!(life < 7 || world.is_problem() == is_problem, "{is_problem} {life}");
        }
    }
}

#[test]
fn a_skip_after_a_deletion_is_one_loss() {
    let mut world = World::with_records(0);
    world.commit(0);
    for outage in 1..=4 {
        world.owner = None;
        world.slots.extend([Slot::Record; 10]);
        world.after(3_600);
        world.log_start = world.end() - 5;
        world.after(3_600);

        world.start_at_the_end(&outage.to_string());
        world.after(5);
        world.after(5);
        assert_eq!(world.is_problem(), outage == 4, "{outage}");
    }
}

#[test]
fn skips_no_longer_count_once_they_have_ended() {
    for (crashes, is_problem) in [(5, false), (100, true)] {
        let mut world = World::with_records(10);
        for _ in 0..crashes {
            world.fail_on_the_next_record(5, 5);
        }

        world.start_at_the_end("repaired");
        world.after(5);
        world.after(300);
        assert_eq!(world.is_problem(), is_problem);
        world.after(100);
        world.assert_never_stuck_for(20);
    }
}

#[test]
fn restarts_lose_nothing_while_no_readable_record_arrives() {
    for aborted_count in [0, 2] {
        let mut world = World::with_records(10);
        for life in 0..100 {
            world.slots.extend(vec![Slot::Nothing; aborted_count]);
            world.start_at_the_end(&life.to_string());
            assert_eq!(world.after(30).waited_ms, None);
        }
    }
}

#[test]
fn a_skipping_crash_loop_stays_stuck_when_its_coordinator_moves() {
    for down_seconds in [0, 10] {
        let mut world = World::with_records(10);
        for _ in 0..20 {
            world.fail_on_the_next_record(60, down_seconds);
        }

        world.move_coordinator();
        for _ in 0..20 {
            assert!(!world.fail_on_the_next_record(60, down_seconds).contains(&false), "{down_seconds}");
        }
    }
}

#[test]
fn a_share_consumer_that_crashes_on_every_record_is_stuck_until_an_operator_resets_the_group() {
    for has_backlog in [false, true] {
        let mut world = World::of_share_group(if has_backlog { 100 } else { 0 });
        for _ in 0..15 {
            world.slots.push(Slot::Record);
            world.crash_on_the_next_record();
        }
        assert!(world.is_problem(), "{has_backlog}");

        world.commit(world.end());
        world.share_epochs = Some(ShareEpochs { state: 1, leader: 0 });
        world.assert_never_stuck_for(20);
    }
}

#[test]
fn a_single_poison_record_does_not_make_a_share_group_stuck() {
    let mut world = World::of_share_group(1);
    world.crash_on_the_next_record();
    world.assert_never_stuck_for(480);

    world.start_share_consumer(-1);
    world.assert_never_stuck_for(60);
}

#[test]
fn a_share_consumer_without_lag_is_stuck_only_if_it_loses_all_records() {
    for (slot, acknowledges, is_problem) in
        [(Slot::Record, false, true), (Slot::Record, true, false), (Slot::Nothing, false, false)]
    {
        let mut world = World::of_share_group(0);
        for _ in 0..15 {
            world.slots.push(slot);
            if acknowledges {
                world.acknowledge();
            }
            world.commit(world.end());
            assert_eq!(world.after(60).lag, Some(0));
        }
        assert_eq!(world.is_problem(), is_problem, "{acknowledges}");
    }
}

#[test]
fn a_new_leader_does_not_know_what_a_share_group_has_acknowledged() {
    let mut world = World::of_share_group(100);
    for leader in 1..30 {
        world.commit(leader.into());
        world.share_epochs = Some(ShareEpochs { state: 0, leader });
        world.assert_never_stuck_for(1);
    }
}

#[test]
fn retention_does_not_make_a_share_group_without_consumers_stuck() {
    let mut world = World::of_share_group(100);
    world.owner = None;
    for log_start in 1..30 {
        world.log_start = log_start;
        world.commit(log_start);
        world.assert_never_stuck_for(1);
    }
}

#[test]
fn a_consumer_that_loses_bursts_of_records_is_stuck_from_the_second_burst_on() {
    for burst_size in [2, 3, 5, 20] {
        let mut world = World::with_records(10);
        for burst in 0..4 {
            for _ in 0..burst_size {
                world.fail_on_the_next_record(15, 0);
            }
            let is_problem = world.fail_on_the_next_record(900, 0);
            assert!(is_problem.iter().all(|is_problem| *is_problem == (burst > 0)), "{burst_size} {burst}");
        }
    }
}

#[test]
fn a_share_group_does_not_wait_for_markers_that_it_has_not_acknowledged() {
    let mut world = World::of_share_group(0);
    world.slots.extend([Slot::Nothing, Slot::Record, Slot::Nothing, Slot::Record, Slot::Nothing]);
    world.commit = Some(PositionCommit { offset: 0, done_after: 2 });
    world.first_unfinished = Some((0, 5));
    assert_eq!(world.after(5).lag, Some(0));
    world.assert_never_stuck_for(20);

    world.commit(0);
    world.share_epochs = Some(ShareEpochs { state: 1, leader: 0 });
    assert_eq!(world.after(5).lag, Some(4), "the leader still has the state from before a reset");
}

#[test]
fn aborted_records_are_no_losses() {
    let mut world = World::of_share_group(0);
    for offset in 0..30 {
        world.slots.push(Slot::Open);
        world.assert_never_stuck_for(1);
        world.slots[offset] = Slot::Nothing;
        world.commit(world.end());
    }
}

#[test]
fn an_expired_group_is_reported_until_an_operator_deletes_it() {
    let mut world = World::with_records(10);
    for _ in 0..6 {
        world.fail_on_the_next_record(5, 300);
    }
    assert!(world.is_problem());
    assert_eq!(world.table.deleted_groups_with_failures(), [GROUP.into()]);

    let mut replica = PositionTable::default();
    replica.accept_handover(world.table.failed_consumers(world.now()), world.now());
    replica.accept_handover(world.table.forget(GROUP, world.now()), world.now());
    assert_eq!(world.row_after(5), None);

    world.table = replica;
    assert_eq!(world.row_after(5), None, "the next coordinator");
}
