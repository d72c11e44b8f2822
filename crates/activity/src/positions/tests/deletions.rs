//! Groups whose records are deleted before they have committed them.

use super::*;

/// Time between two updates.
const STEP_SECONDS: i64 = 30;
const PROBLEM_STEPS: i64 = STUCK_PROBLEM_MS / 1_000 / STEP_SECONDS;

/// How records come and go in a partition. All times are in steps.
#[derive(Clone, Copy, Debug)]
struct Turnover {
    record_period: i64,
    retention: i64,
    deletion_period: i64,
}

impl Turnover {
    fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for record_period in [1, 3, 15, 60] {
            for retention in [0, 1, 2, 10, 19, 20, 21, 29, 50] {
                for deletion_period in [1, 10, 25] {
                    all.push(Self { record_period, retention, deletion_period });
                }
            }
        }
        all
    }

    fn log_at(self, step: i64) -> LogRange {
        let end_at = |step: i64| (step.div_euclid(self.record_period) + 1).max(0);
        let last_deletion = step - step % self.deletion_period;
        LogRange { start: end_at(last_deletion - self.retention), end: end_at(step) }
    }

    /// True if the log is emptied after it has had records for 20 minutes. The report of such a wait ends with it.
    fn ends_long_waits(self) -> bool {
        let mut waited_steps = 0;
        for step in 0..1_000 {
            let log = self.log_at(step);
            if log.start < log.end {
                waited_steps += 1;
            } else if waited_steps >= 2 * PROBLEM_STEPS {
                return true;
            } else {
                waited_steps = 0;
            }
        }
        false
    }

    /// Number of steps within which a wait lasts ten minutes, or the log is emptied four times over ten minutes.
    fn report_steps(self) -> i64 {
        let emptyings: Vec<i64> = (1..1_000)
            .filter(|step| {
                let log = self.log_at(*step);
                log.start == log.end && log.start > self.log_at(step - 1).start
            })
            .collect();
        let Some(first) = emptyings.first() else { return PROBLEM_STEPS };

        let last = emptyings[3..].iter().find(|step| **step >= first + PROBLEM_STEPS);
        *last.expect("a series")
    }
}

impl World {
    fn set_log(&mut self, log: LogRange) {
        self.slots.resize(usize::try_from(log.end).expect("an offset"), Slot::Record);
        self.log_start = log.start;
    }

    /// The member "a" also reads the other partition.
    fn set_other_log(&mut self, committed: Offset, log: LogRange) {
        self.set_other(member("a"), committed, log.end);
        self.other = self.other.take().map(|other| Observation { log: Some(log), ..other });
    }
}

#[test]
fn no_retention_hides_a_consumer_that_hangs() {
    // By how many records the member is behind in another partition, and how many that one keeps.
    let others = [None, Some((0, 0)), Some((1, 1_000)), Some((5, 2)), Some((30, 0)), Some((30, 1_000))];
    for turnover in Turnover::all() {
        for other in others {
            for commit in [None, Some(PositionCommit { offset: 0, done_after: 0 })] {
                let mut world = World::with_records(0);
                world.commit = commit;
                world.fetches.insert(0, 0);

                // A backlog elsewhere excuses a wait for up to twice its age, and again after the first deletion.
                let first_deletion_step =
                    turnover.retention + turnover.deletion_period + turnover.record_period;
                let excused_steps = match other {
                    None => 0,
                    Some((0, _)) => turnover.record_period + 2,
                    Some((lag, _)) => first_deletion_step + 2 * lag,
                };
                let due_step = excused_steps + turnover.report_steps() + turnover.deletion_period;
                let must_last = !turnover.ends_long_waits();

                let mut is_reported = false;
                for step in 0..due_step + 300 {
                    world.set_log(turnover.log_at(step));
                    if let Some((lag, kept)) = other {
                        let end = step + lag;
                        world.set_other_log(step, LogRange { start: (end - kept).max(0), end });
                    }
                    world.after(STEP_SECONDS);

                    let case = (turnover, other, commit, step);
                    assert!(step < due_step || !must_last || world.is_problem(), "{case:?}");
                    assert!(step >= PROBLEM_STEPS || !world.is_problem(), "{case:?}");
                    is_reported |= step >= due_step && world.is_problem();
                }
                assert!(is_reported, "{turnover:?} {other:?} {commit:?}");
            }
        }
    }
}

#[test]
fn a_consumer_that_hangs_is_stuck_after_it_has_left_the_group_even_if_its_log_is_often_empty() {
    let turnover = Turnover { record_period: 15, retention: 10, deletion_period: 1 };
    let mut world = World::with_records(0);
    world.commit(0);
    world.is_connected = true;
    for step in 0..200 {
        if step == 8 {
            world.owner = None;
        }
        if step == 100 {
            world.move_coordinator();
        }
        world.set_log(turnover.log_at(step));
        world.after(STEP_SECONDS);

        // That is when the fourth record is deleted.
        assert_eq!(world.is_problem(), step >= 55, "{step}");
    }

    world.commit(world.end());
    assert_eq!(world.after(STEP_SECONDS).waited_ms, None);
}

#[test]
fn a_wait_that_was_reported_leaves_no_report_behind_when_its_log_is_emptied() {
    let turnover = Turnover { record_period: 720, retention: 120, deletion_period: 10 };
    for crashes in [false, true] {
        let mut world = World::with_records(0);
        world.commit(0);
        for step in 0..5_000 {
            let log = turnover.log_at(step);
            let has_records = log.start < log.end;
            world.owner = member("a").filter(|_| !crashes || !has_records);
            if world.owner.is_none() {
                world.run_briefly("orders");
            }
            world.set_log(log);
            world.after(STEP_SECONDS);

            assert!(has_records || !world.is_problem(), "{crashes} {step}");
            assert!(step % 720 != 100 || world.is_problem(), "{crashes} {step}");
        }
    }
}

#[test]
fn a_hang_after_a_quiet_period_is_a_failure_although_its_record_is_deleted() {
    let mut world = World::with_records(0);
    world.commit(0);
    world.after(0);
    world.after(1_800);

    world.slots.push(Slot::Record);
    world.after(5);
    world.log_start = 1;
    world.after(120);
    world.after(175);

    world.leave_but_stay_connected();

    world.let_a_new_record_wait();
    assert!(world.is_problem());
}

#[test]
fn a_consumer_that_is_restarted_after_each_hang_is_stuck() {
    let turnover = Turnover { record_period: 30, retention: 6, deletion_period: 1 };
    let mut world = World::with_records(0);
    world.commit(0);
    for step in 0..400 {
        world.owner = member(&((step + 20) / 30).to_string());
        world.set_log(turnover.log_at(step));
        world.after(STEP_SECONDS);

        // That is when the fourth record is deleted.
        assert_eq!(world.is_problem(), step >= 96, "{step}");
    }
}

#[test]
fn a_consumer_that_crashes_on_each_record_until_it_is_deleted_is_stuck() {
    let turnover = Turnover { record_period: 30, retention: 10, deletion_period: 1 };
    for restart_steps in 1..10 {
        let mut world = World::with_records(0);
        world.commit(0);
        for step in 0..400 {
            let log = turnover.log_at(step);
            let is_restart = step % 30 > 0 && step % 30 % restart_steps == 0;
            if log.start < log.end {
                world.owner = None;
                if is_restart {
                    world.run_briefly("orders");
                }
            } else if is_restart && world.owner.is_none() {
                world.owner = member(&format!("idle-{step}"));
            }

            world.set_log(log);
            world.after(STEP_SECONDS);
            assert!(step < 100 || world.is_problem(), "{restart_steps} {step}");
        }
    }
}

#[test]
fn a_purge_of_its_poison_record_ends_a_crash_loop() {
    let mut world = World::with_records(1);
    world.owner = None;
    world.commit(0);
    for run in 0..12 {
        world.log_start = Offset::from(run >= 5);
        world.run_briefly("orders");
        world.after(5);
        world.after(3_600);
    }

    world.run_briefly("orders");
    world.after(5);
    world.slots.push(Slot::Record);
    for _ in 0..60 {
        assert_eq!(world.after(60).waited_ms, None);
    }
}

#[test]
fn no_retention_makes_a_consumer_stuck_that_commits_or_was_stopped() {
    for turnover in Turnover::all() {
        // The steps between two commits, and the step in which the consumer hangs, and that in which it is stopped.
        for (commit_period, hang_step, stop_step) in
            [(1, 400, 400), (19, 400, 400), (1, 50, 50), (1, 50, 100)]
        {
            let mut world = World::with_records(0);
            world.commit(0);
            for step in 0..400 {
                if step % commit_period == 0 && step < hang_step {
                    world.commit(world.end());
                }
                if step == stop_step {
                    world.owner = None;
                }
                world.set_log(turnover.log_at(step));
                world.after(STEP_SECONDS);

                let overdue_step = stop_step
                    + turnover.retention
                    + 2 * (turnover.record_period + turnover.deletion_period)
                    + 12;
                let may_be_stuck = hang_step < stop_step && (hang_step..=overdue_step).contains(&step);
                assert!(may_be_stuck || !world.is_problem(), "{turnover:?} {commit_period} {step}");
            }
        }
    }
}

#[test]
fn a_deletion_is_a_loss_if_a_search_or_the_leader_knows_of_a_committed_record() {
    let batches: [&[Slot]; 3] =
        [&[Slot::Record], &[Slot::Nothing], &[Slot::Nothing, Slot::Record, Slot::Nothing]];
    for batch in batches {
        // What an update sees of the batch before its deletion.
        for seen in [&batch[..0], &[Slot::Open], batch] {
            for has_committed_end in [false, true] {
                let mut world = World::with_records(2);
                world.has_committed_end = has_committed_end;
                world.commit(2);

                let known = if has_committed_end { batch } else { seen };
                let is_loss = known.contains(&Slot::Record);
                let case = (batch, seen, has_committed_end);
                for _ in 0..PROBLEM_STEPS {
                    let start = world.slots.len();
                    world.slots.extend(seen);
                    let before_deletion = world.after(STEP_SECONDS);
                    assert!(is_loss || before_deletion.waited_ms.is_none(), "{case:?}");

                    world.slots.truncate(start);
                    world.slots.extend(batch);
                    world.log_start = world.end();
                    let after_deletion = world.after(STEP_SECONDS);
                    assert!(is_loss || after_deletion.waited_ms.is_none(), "{case:?}");
                }

                assert_eq!(world.is_problem(), is_loss, "{case:?}");
            }
        }
    }
}

#[test]
fn the_leader_is_asked_once_for_each_deletion_beyond_the_commit() {
    let mut world = World::with_records(10);
    world.commit(2);
    for (log_start, is_asked) in [(0, false), (2, false), (3, true), (3, false), (10, true), (10, false)] {
        world.log_start = log_start;
        let row = &world.observation().partitions[0];
        assert_eq!(world.table.needs_committed_end(GROUP, row), is_asked, "{log_start}");

        world.after(STEP_SECONDS);
    }
}

#[test]
fn prefetched_records_excuse_a_wait_although_they_are_deleted() {
    for purge_step in 0..40 {
        for purged in [1, 10, 59, 60] {
            for commit_period in [1, 8] {
                let mut world = World::with_records(1);
                world.commit(0);
                for step in 0..=60 {
                    let start = if step < purge_step { 0 } else { purged };
                    world.set_other_log(step - step % commit_period, LogRange { start, end: 60 });

                    let waited_ms = step % commit_period * STEP_SECONDS * 1_000;
                    let case = (purge_step, purged, commit_period, step);
                    assert_eq!(world.after(STEP_SECONDS).waited_ms, Some(waited_ms), "{case:?}");
                }
            }
        }
    }
}

#[test]
fn a_commit_in_a_log_that_was_emptied_excuses_no_older_wait() {
    let mut world = World::with_records(10);
    world.commit(0);
    for (committed, end) in [(3, 5), (3, 5), (3, 5), (3, 5), (6, 6)] {
        world.set_other_log(committed, LogRange { start: 5, end });
        world.after(200);
    }
    assert!(world.is_problem());
}

#[test]
fn each_successor_of_a_deleted_record_may_wait_for_a_backlog_of_its_own_age() {
    // The member processes one record of the other partition in each step. That gets 20 records at the start and in step
    // 10, and 100 in step 21, when this partition gets its last record. From step 40 on, nothing excuses the old ones.
    for (old_records, deletion_steps) in [(1, 21..58), (2, 21..50)] {
        for deletion_step in deletion_steps {
            let mut world = World::with_records(1);
            world.commit(0);
            for step in 0..140 {
                let (end, other_end) = match step {
                    ..1 => (1, 20),
                    1..10 => (old_records, 20),
                    10..21 => (old_records, 40),
                    21.. => (old_records + 1, 140),
                };
                world.set_other(member("a"), step, other_end);

                let deleted = Offset::from(step >= deletion_step) + Offset::from(step >= deletion_step + 5);
                world.set_log(LogRange { start: deleted.min(old_records), end });

                world.after(STEP_SECONDS);
                assert!(!world.is_problem(), "{old_records} {deletion_step} {step}");
            }
        }
    }
}

#[test]
fn a_record_that_arrives_with_a_backlog_adds_nothing_to_the_wait_of_a_deleted_one() {
    for idle_steps in 1..PROBLEM_STEPS - 2 {
        let mut world = World::with_records(1);
        world.commit(0);
        world.set_other(member("a"), 0, 0);
        for _ in 0..=idle_steps {
            world.after(STEP_SECONDS);
        }

        world.set_log(LogRange { start: 1, end: 2 });
        for step in 0..100 {
            world.set_other(member("a"), step, 1_000);
            let row = world.after(STEP_SECONDS);
            assert_eq!(row.waited_ms, Some((idle_steps + 1) * STEP_SECONDS * 1_000), "{idle_steps} {step}");
        }
    }
}

#[test]
fn no_retention_ends_the_excuse_of_an_older_backlog() {
    for turnover in Turnover::all() {
        let mut world = World::with_records(0);
        world.commit(0);
        for step in 0..300 {
            world.set_log(turnover.log_at(step));
            world.set_other(member("a"), step, 1_000);
            let row = world.after(STEP_SECONDS);
            assert!(row.waited_ms <= Some(0), "{turnover:?} {step}");
        }
    }
}

#[test]
fn deletions_do_not_delay_the_report_of_a_member_that_keeps_up_elsewhere() {
    for deletion_period in 1..30 {
        let mut world = World::with_records(1_000);
        world.commit(0);
        for step in 0..100 {
            world.log_start = step / deletion_period;
            world.set_other(member("a"), step, step);
            world.after(STEP_SECONDS);
            assert!(step < PROBLEM_STEPS + 2 || world.is_problem(), "{deletion_period} {step}");
        }
    }
}

#[test]
fn the_deletion_of_records_that_are_much_older_than_a_backlog_does_not_change_the_report() {
    // The member is steadily behind in the other partition. From `first_step` on, this one gets a record in each step.
    let reports = |lag: i64, first_step: i64, retention: i64, deletion_period: i64| {
        let turnover = Turnover { record_period: 1, retention, deletion_period };
        let mut world = World::with_records(0);
        world.commit(0);

        let mut reports = Vec::new();
        for step in 0..first_step + 4 * lag + 2 * PROBLEM_STEPS {
            if step >= first_step {
                world.set_log(turnover.log_at(step - first_step));
            }
            world.set_other(member("a"), step, step + lag);
            world.after(STEP_SECONDS);
            reports.push(world.is_problem());
        }
        reports
    };

    for lag in [2, 10, 30] {
        for first_step in lag..2 * lag {
            let expected = reports(lag, first_step, 1_000, 1);
            assert_eq!(expected.last(), Some(&true));

            // A backlog excuses records of up to twice its age, and a successor can seem a few steps newer than it is.
            for retention in 2 * lag + 8..2 * lag + PROBLEM_STEPS {
                for deletion_period in [1, 10] {
                    let is_same = reports(lag, first_step, retention, deletion_period) == expected;
                    assert!(is_same, "{lag} {first_step} {retention} {deletion_period}");
                }
            }
        }
    }
}

#[test]
fn each_commit_of_a_backlog_excuses_the_successor_although_the_whole_wait_is_a_problem_by_then() {
    const COMMIT_PERIOD: i64 = 5;

    let mut world = World::with_records(1);
    world.commit(0);
    world.set_other(member("a"), 0, 0);
    for _ in 0..PROBLEM_STEPS - 2 {
        world.after(STEP_SECONDS);
    }

    world.set_log(LogRange { start: 1, end: 2 });
    for step in 0..100 {
        world.set_other(member("a"), step / COMMIT_PERIOD, 1_000);
        world.after(STEP_SECONDS);
        assert!(step % COMMIT_PERIOD != 0 || !world.is_problem(), "{step}");
    }
}
