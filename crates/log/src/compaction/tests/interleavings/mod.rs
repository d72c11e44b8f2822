//! Interrupts every operation on a log at each of its step boundaries with every other operation, at every offset.
//!
//! The test takes the writer's steps too: writing a round, and reporting each of its commits. Everything runs on one
//! thread, so a failure prints a schedule that repeats it exactly.

mod ledger;
mod operations;
mod rig;

use std::collections::HashSet;
use std::mem::discriminant;

use operations::Operation;
use rig::{Replica, Rig, Running};

// `ab` is a batch with two keys, and `B` a tombstone. `1:ab` belongs to a transaction of producer 1, which `1+` commits
// and `1-` aborts. `|` ends an extent, and `/` a segment too. `@1` restarts the log at that offset, `<1` deletes below
// it, and `~` cleans it.
const TRANSACTIONS: &str = "1:a | 1- | 1:ab / 1+ B / 2:a";
const NEW_REPLICA: &str = "@1 1:ab b | 1- / B | 2:c / a";
const CLEANED: &str = "cab | 1:a / 1- B / <1 ~ a / 2:c";

/// Operations in the order in which they start, each with the number of steps that it takes before the next starts.
/// They then finish in the same order.
type Schedule = Vec<(Operation, usize)>;

const ALL_STEPS: usize = usize::MAX;

struct Enumeration {
    log: &'static str,
    rig: Rig,
    operations: Vec<Operation>,
    schedules: usize,
    /// Final states whose future has been checked.
    outcomes: HashSet<u64>,
}

impl Enumeration {
    fn new(log: &'static str, replica: Replica) -> Self {
        let mut rig = Rig::new(replica);
        rig.start(log);
        let operations = Operation::all(&rig);
        Self { log, rig, operations, schedules: 0, outcomes: HashSet::new() }
    }

    /// Returns true if the last operation had steps left when it was interrupted.
    fn play(&mut self, schedule: &[(Operation, usize)]) -> bool {
        self.schedules += 1;
        let _report = Report(schedule);
        self.rig.start(self.log);
        let rig = &self.rig;
        let mut running: Vec<Running<'_>> = Vec::new();
        let mut has_more = false;
        for &(operation, steps) in schedule {
            running.retain(|other| !operation.kills(other.operation));
            let mut started = rig.begin(operation);
            has_more = started.advance(steps);
            running.push(started);
        }
        for mut interrupted in running {
            if interrupted.advance(0) {
                rig.check();
                interrupted.advance(ALL_STEPS);
            }
        }
        rig.settle();
        rig.check();
        if self.outcomes.insert(rig.fingerprint()) {
            rig.check_future();
        }
        has_more
    }

    /// Extends a schedule by an operation that is interrupted at each of its boundaries, and after its end.
    fn interruptions(&mut self, schedule: &[(Operation, usize)], operation: Operation) -> Vec<Schedule> {
        let mut all = Vec::new();
        loop {
            let extended = [schedule, &[(operation, all.len() + 1)]].concat();
            let has_more = self.play(&extended);
            all.push(extended);
            if !has_more {
                return all;
            }
        }
    }

    /// The second operation runs to its end before the first one continues.
    fn pairs(mut self) {
        let operations = self.operations.clone();
        for &first in &operations {
            for schedule in self.interruptions(&[], first) {
                for &second in operations.iter().filter(|second| second.changes_log()) {
                    self.play(&[schedule[0], (second, ALL_STEPS)]);
                }
            }
        }
        eprintln!("{} schedules, {} outcomes", self.schedules, self.outcomes.len());
    }

    /// Interrupts the second operation at every boundary too. A third one follows if all three are of different kinds.
    fn triples(mut self) {
        let operations = self.operations.clone();
        for &first in &operations {
            for schedule in self.interruptions(&[], first) {
                for &second in &operations {
                    for schedule in self.interruptions(&schedule, second) {
                        for &third in operations.iter().filter(|third| third.changes_log()) {
                            if HashSet::from([first, second, third].map(|one| discriminant(&one))).len() == 3
                            {
                                self.play(&[schedule[0], schedule[1], (third, ALL_STEPS)]);
                            }
                        }
                    }
                }
            }
        }
        eprintln!("{} schedules, {} outcomes", self.schedules, self.outcomes.len());
    }
}

/// Prints the schedule of a failure.
struct Report<'a>(&'a [(Operation, usize)]);

impl Drop for Report<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("schedule: {:?}", self.0);
        }
    }
}

macro_rules! enumerate {
    ($($name:ident: $log:ident, $replica:ident;)*) => {$(
        mod $name {
            use super::*;

            #[test]
            fn pairs() {
                Enumeration::new($log, Replica::$replica).pairs();
            }

            #[test]
            #[ignore = "long tier"]
            fn triples() {
                Enumeration::new($log, Replica::$replica).triples();
            }
        }
    )*};
}

enumerate! {
    leader_with_transactions: TRANSACTIONS, Leader;
    follower_with_transactions: TRANSACTIONS, Follower;
    leader_that_began_inside_a_batch: NEW_REPLICA, Leader;
    follower_that_began_inside_a_batch: NEW_REPLICA, Follower;
    cleaned_leader: CLEANED, Leader;
    cleaned_follower: CLEANED, Follower;
}
