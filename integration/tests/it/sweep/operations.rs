//! Injects a fault at each file operation of a phase.
//!
//! A first run lists the operations. A point is the n-th call of one kind on one kind of file, which depends little on
//! the order in which threads run. Each point runs on its own copy of the prepared data directory.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use integration::faults::{Errno, Fault, Faults};
use tempfile::TempDir;

use super::node::{Node, files};
use super::points::{Point, Sweep, poll, wait_for};

const CHANGES: &str = "create,write,sync,range,allocate,truncate,close,rename,link,unlink,mkdir";
/// A kill at one of these leaves the same files as a kill at the next change, and they need no space.
const READS: &str = "open,read,stat,list";
/// Time without a file operation after which the background work of a phase counts as done.
const QUIET: Duration = Duration::from_millis(700);
const SIGKILL: i32 = 9;
/// Exit codes of a start that fails, and of a store that cannot recover.
const EXIT_CODES: [i32; 2] = [1, 3];
const NOT_REACHED: &str = "not reached";

/// True for a call that changes a file or makes it durable.
pub fn is_change(call: &str) -> bool {
    CHANGES.split(',').any(|change| change == call)
}

/// Part of the life of a store.
pub struct Phase {
    pub name: &'static str,
    /// True if the start is a part of the phase.
    pub includes_start: bool,
    /// Causes the phase. Requests may fail.
    pub act: fn(&mut Run),
    /// Calls, with a part of their paths, without which the phase has not taken place.
    pub expects: &'static [(&'static str, &'static str)],
    /// Selects the operations by call, pattern of the path, and number of earlier ones of that kind.
    pub covers: fn(&str, &str, u32) -> bool,
    /// See [`Sweep`].
    pub sample: usize,
    pub per_core: usize,
}

/// A node during a phase.
pub struct Run {
    pub node: Node,
    pub faults: Faults,
    is_traced: bool,
}

impl Run {
    pub fn is_hit(&self) -> bool {
        !self.is_traced && !self.faults.hits().is_empty()
    }

    /// Waits for a state of the data directory, unless the fault has occurred.
    pub fn wait_for(&self, what: &str, is_reached: impl Fn(&Path) -> bool) {
        wait_for(what, || self.is_hit() || is_reached(&self.node.data));
    }

    /// Waits for the fault, or until the files do not change any more.
    fn settle(&self) {
        let mut last = (None, Instant::now());
        wait_for("the end of the file operations", || {
            let state = Some((self.faults.hits().len(), files(&self.node.data)));
            if state != last.0 {
                last = (state, Instant::now());
            }
            self.is_hit() || last.1.elapsed() > QUIET
        });
    }

    /// Checks the node after a fault: it recovers automatically or exits, and has lost nothing, also after a restart.
    fn check(&mut self, is_killed: bool, has_started: bool) -> &'static str {
        let mut outcome = "restarted";
        if has_started && !(is_killed && self.is_hit()) {
            let node = &mut self.node;
            let ended = poll(|| {
                if let Some(status) = node.ended() {
                    return Ok(Some(status));
                }
                let (model, client) = node.parts();
                let found = model.compare(client);
                assert!(found.lost.is_empty(), "lost before a restart: {:?}", found.lost);
                found.complete()?;
                model.write_everything(client).map(|()| None)
            });
            match ended {
                None => outcome = "went on",
                Some(status) => {
                    let is_orderly =
                        status.code().is_some_and(|code| code == 0 || EXIT_CODES.contains(&code));
                    assert!(
                        is_orderly || is_killed && status.signal() == Some(SIGKILL),
                        "klamm ends with {status}"
                    );
                }
            }
        }
        self.node.kill();
        self.node.start();
        self.node.expect_everything();
        let (model, client) = self.node.parts();
        poll(|| model.write_everything(client));
        self.node.check_loss_report();
        if self.is_traced || self.is_hit() { outcome } else { NOT_REACHED }
    }
}

/// Fault at one operation.
struct Injection {
    call: String,
    /// Pattern of the path within the data directory.
    file: String,
    skip: u32,
    error: Option<Errno>,
}

/// Pattern for the files of a path's kind: numbers and the random suffix of a temporary file may differ.
fn kind_of(path: &str) -> String {
    const PROPERTIES: &str = "/meta.properties";
    if let Some(suffix) = path.strip_prefix(PROPERTIES) {
        return format!("{PROPERTIES}{}", "?".repeat(suffix.len()));
    }
    path.chars().map(|letter| if letter.is_ascii_digit() || letter == ' ' { '?' } else { letter }).collect()
}

impl Phase {
    /// Runs the phase on a copy of a node, with a fault or else traced. Returns the outcome, and the calls that were hit.
    fn run(
        &self,
        prepared: &Node,
        scratch: &Path,
        injection: Option<&Injection>,
    ) -> (&'static str, Vec<String>) {
        // The injector matches the paths of descriptors, which have no symbolic links.
        let scratch = scratch.canonicalize().expect("the directory exists");
        let mut run =
            Run { node: prepared.copy_to(&scratch), faults: Faults::new(), is_traced: injection.is_none() };
        let data = run.node.data.display().to_string();
        let arm = |faults: &mut Faults| match injection {
            Some(Injection { call, file, skip, error }) => {
                let paths = format!("{data}{file}");
                faults.inject(&Fault {
                    calls: call,
                    paths: &paths,
                    error: *error,
                    skip: *skip,
                    times: Some(1),
                });
            }
            None => faults.trace(&format!("{CHANGES},{READS}"), &format!("{data}*")),
        };
        let is_killed = injection.is_some_and(|injection| injection.error.is_none());
        if self.includes_start {
            arm(&mut run.faults);
        }
        let started = run.node.try_start(run.faults.environment());
        match &started {
            Ok(()) => {
                if !self.includes_start {
                    run.node.expect_everything();
                    arm(&mut run.faults);
                }
                (self.act)(&mut run);
                run.settle();
            }
            Err(exit) => {
                let is_orderly = exit.code.map_or(is_killed, |code| EXIT_CODES.contains(&code));
                assert!(run.is_hit() && is_orderly, "the start ends with {exit:?}");
            }
        }
        let hits = run.faults.hits().iter().map(|hit| hit.replacen(&data, "", 1)).collect();
        (run.check(is_killed, started.is_ok()), hits)
    }

    /// Counts the operations of an undisturbed run, by call and kind of file.
    fn trace(&self, prepared: &Node) -> BTreeMap<(String, String), u32> {
        let scratch = TempDir::new().expect("a temporary directory");
        let mut counts = BTreeMap::new();
        for hit in self.run(prepared, scratch.path(), None).1 {
            let (call, path) = hit.split_once(' ').expect("a call and a path");
            *counts.entry((call.to_owned(), kind_of(path))).or_insert(0) += 1;
        }
        for (call, part) in self.expects {
            let is_there = counts.keys().any(|found| found.0 == *call && found.1.contains(part));
            assert!(is_there, "{} has no {call} of {part}: {counts:?}", self.name);
        }
        counts
    }

    fn points(&self, prepared: &Node) -> Vec<Point<Injection>> {
        let mut points = Vec::new();
        for ((call, file), count) in self.trace(prepared) {
            let mut faults = vec![(call.as_str(), Some(Errno::Io), "EIO")];
            if is_change(&call) {
                faults
                    .extend([(call.as_str(), None, "kill"), (call.as_str(), Some(Errno::NoSpace), "ENOSPC")]);
            }
            if call == "write" {
                faults.extend([("tear", None, "kill"), ("tear", Some(Errno::NoSpace), "ENOSPC")]);
            }
            for skip in (0..count).filter(|skip| (self.covers)(&call, &file, *skip)) {
                points.extend(faults.iter().map(|&(call, error, shown)| {
                    let name = format!("{shown} at {call} {} of data{file}", skip + 1);
                    let is_regression = self.name == "flush" && REGRESSIONS.contains(&name.as_str());
                    let fault = Injection { call: call.to_owned(), file: file.clone(), skip, error };
                    Point { name, fault, is_regression }
                }));
            }
        }
        points
    }

    /// Sweeps the phase, starting each time from this stopped node.
    pub fn sweep(&self, prepared: &Node) {
        let (sample, per_core) = (self.sample, self.per_core);
        let sweep = Sweep { name: self.name.to_owned(), points: self.points(prepared), sample, per_core };
        let outcomes = sweep.run(|injection, scratch| {
            // The number of operations varies a little with the timing of threads.
            let (outcome, _) = self.run(prepared, scratch, Some(injection));
            if outcome != NOT_REACHED {
                return outcome;
            }
            let again = scratch.join("again");
            std::fs::create_dir(&again).expect("a directory");
            self.run(prepared, &again, Some(injection)).0
        });
        let missed = outcomes.get(NOT_REACHED).copied().unwrap_or(0);
        assert!(missed * 2 <= outcomes.values().sum(), "{}: most faults did not occur", self.name);
    }
}

/// Points of a flush at which format 2 lost its store or synced records.
const REGRESSIONS: [&str; 3] = [
    "kill at write 2 of data/store/MANIFEST-??????",
    "EIO at write 2 of data/store/MANIFEST-??????",
    "ENOSPC at sync 1 of data/store/??????.blob",
];
