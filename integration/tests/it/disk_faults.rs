//! Injects each kind of disk error into each kind of file operation of the store. klamm reports the error, recovers without
//! a restart once it has passed, and keeps all acknowledged records; or it exits, so that a supervisor restarts it.
//!
//! `KLAMM_FAULTS=N` repeats the table N times, and kills klamm N times as often during recovery.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use integration::chance::variable;
use integration::cluster::client::Routes;
use integration::faults::{Errno, Fault, Faults, assert_injectable};
use integration::http;
use integration::journal::Journal;
use integration::load::Shape;
use integration::report;
use integration::wire::Connection;
use integration::{Klamm, binary, until};
use tempfile::TempDir;

const TOPIC: &str = "faults";
const PATIENCE: Duration = Duration::from_secs(120);
/// Calls that create or change a file.
const CHANGES: &str = "create,write,sync,allocate,truncate,rename,link,unlink,mkdir";

/// Calls and files that fail, and whether one call fails or all until the fault is removed.
struct Case {
    calls: &'static str,
    files: &'static str,
    error: Errno,
    lasts: bool,
}

const fn once(calls: &'static str, files: &'static str, error: Errno) -> Case {
    Case { calls, files, error, lasts: false }
}

const fn lasting(calls: &'static str, files: &'static str, error: Errno) -> Case {
    Case { lasts: true, ..once(calls, files, error) }
}

/// Write-ahead log, table files written by flushes, and MANIFEST.
const CASES: [Case; 18] = [
    once("write", "*.log", Errno::Io),
    once("sync", "*.log", Errno::Io),
    lasting("write", "*.log", Errno::NoSpace),
    lasting("write,sync", "*.log", Errno::Quota),
    once("create,open", "*.log", Errno::TooManyFiles),
    once("unlink", "*.log", Errno::Io),
    once("create", "*.blob", Errno::TooManyFilesInSystem),
    once("write", "*.blob", Errno::Io),
    lasting("write", "*.blob", Errno::NoSpace),
    once("sync", "*.blob", Errno::Io),
    once("create", "*.sst", Errno::TooManyFiles),
    once("write", "*.sst", Errno::NoMemory),
    once("sync", "*.sst", Errno::Io),
    once("write", "*/MANIFEST-*", Errno::NoSpace),
    once("sync", "*/MANIFEST-*", Errno::Io),
    once("read,open", "*.sst", Errno::Io),
    lasting("create,open", "*/store/*", Errno::TooManyFiles),
    lasting("create,write,sync,allocate,truncate,rename,unlink", "*/data/*", Errno::ReadOnly),
];

struct World {
    faults: Faults,
    broker: Klamm,
    connection: Connection,
    journal: Journal,
    topics: u32,
    _scratch: TempDir,
}

impl World {
    fn start() -> Self {
        let faults = Faults::new();
        let scratch = TempDir::new().expect("a temporary directory");
        let data = scratch.path().join("data");
        // Every batch is synced, so that some refused batches are stored nevertheless.
        let topic = format!("{TOPIC}:1:flush.messages=1");
        let broker =
            Klamm::spawn_with(&data, &["--topic", &topic], faults.environment()).expect("klamm serves");
        let connection = Connection::open(broker.bootstrap()).expect("the broker serves");
        // Large values, so that memtables are flushed soon.
        let shape = Shape { topic: TOPIC.into(), partitions: 1, batch_records: 4, value_bytes: 230_000 };
        Self { faults, broker, connection, journal: Journal::new(shape), topics: 0, _scratch: scratch }
    }

    fn inject(&mut self, case: &Case) {
        let times = (!case.lasts).then_some(1);
        let fault = Fault { calls: case.calls, paths: case.files, error: Some(case.error), skip: 0, times };
        self.faults.inject(&fault);
    }

    /// Produces records, and creates a topic now and then, as metadata are always synced.
    fn work_until(&mut self, what: &str, mut is_reached: impl FnMut(&Self) -> bool) {
        let mut count = 0;
        until(what, PATIENCE, || {
            self.journal.produce(&mut self.connection);
            count += 1;
            if count % 4 == 0 {
                self.create_topic();
            }
            is_reached(self).then_some(())
        });
    }

    /// Creates a topic. Returns whether that succeeded.
    fn create_topic(&mut self) -> bool {
        self.topics += 1;
        Routes::new(vec![self.broker.bootstrap().to_owned()]).try_create_topic(&format!("t{}", self.topics))
            == Some(0)
    }

    fn readiness(&self) -> http::Answer {
        http::call("GET", &format!("{}/readyz", self.broker.admin_url()), None).expect("an answer")
    }

    /// Checks that records and metadata can be written, that `/readyz` says so, and that no record is lost.
    fn check(&mut self) -> usize {
        until("writing again", PATIENCE, || self.journal.produce(&mut self.connection).then_some(()));
        until("a topic", PATIENCE, || self.create_topic().then_some(()));
        until("readiness", PATIENCE, || (self.readiness().status == 200).then_some(()));
        self.journal.check(&mut self.connection)
    }

    fn restart(&mut self) {
        self.broker.restart();
        self.connection = Connection::open(self.broker.bootstrap()).expect("the broker serves");
    }
}

#[test]
fn temporary_errors_need_no_restart_and_lose_no_record() {
    let mut world = World::start();
    for case in (0..variable("KLAMM_FAULTS").unwrap_or(1)).flat_map(|_| &CASES) {
        let Case { calls, files, error, lasts } = case;
        let shown = format!("{error:?} at {calls} of {files}");
        world.inject(case);
        world.work_until(&shown, |world| !world.faults.hits().is_empty());
        if *lasts {
            world.work_until(&format!("/readyz to tell of {shown}"), |world| world.readiness().status == 503);
            let told = world.readiness().body;
            assert!(told.contains("cannot write to the store"), "{shown}: {told}");
            let routing = format!("{}/readyz?exclude=disk-space", world.broker.admin_url());
            until("the same for routing", PATIENCE, || {
                http::call("GET", &routing, None).ok().filter(|one| one.status == 503)
            });
        }
        world.faults.clear();
        world.check();
    }
    world.broker.kill9();
    world.restart();
    let records = world.check();
    assert!(world.broker.terminate().success());
    let (taken, refused) = world.journal.counts();
    report(&format!("disk_faults: {taken} batches taken, {refused} refused, {records} records there"));
}

/// After an error the store is reopened within the process. The process is killed at each file operation of that.
#[test]
fn a_kill_during_recovery_loses_no_record() {
    const KILLS: u64 = 10;
    let mut world = World::start();
    for kill in 0..KILLS * variable("KLAMM_FAULTS").unwrap_or(1) {
        world.inject(&once("sync", "*.log", Errno::Io));
        until("an error", PATIENCE, || {
            world.create_topic();
            (!world.faults.hits().is_empty()).then_some(())
        });
        let skip = u32::try_from(kill * 3).expect("a small number");
        world.faults.inject(&Fault { calls: CHANGES, paths: "*/store/*", error: None, skip, times: Some(1) });
        until("the kill", PATIENCE, || {
            // Fails if the process was killed.
            let _ = world.create_topic();
            (!world.faults.hits().is_empty()).then_some(())
        });
        world.broker.kill9();
        world.faults.clear();
        world.restart();
        world.check();
    }
}

fn new_directory(scratch: &TempDir, number: u32) -> PathBuf {
    scratch.path().join(number.to_string())
}

fn opens(directory: &Path, when: &str) {
    if let Err(exit) = Klamm::spawn_in(directory, &[]) {
        panic!("killed {when}, it does not open: {exit:?}");
    }
}

/// Formats a directory. Returns whether that succeeded.
fn format(directory: &Path, environment: Vec<(String, String)>) -> bool {
    let mut command = Command::new(binary());
    command.arg("--data-dir").arg(directory).args(["format", "--standalone", "--ignore-formatted"]);
    assert_injectable(command.envs(environment), &binary());
    command.stdout(Stdio::null()).status().expect("the klamm binary can be started").success()
}

/// `klamm format` is killed at each call that creates or changes a file.
#[test]
fn formatting_can_be_killed_and_repeated() {
    let mut faults = Faults::new();
    let scratch = TempDir::new().expect("a temporary directory");
    let mut kills = 0;
    loop {
        let directory = new_directory(&scratch, kills);
        let paths = format!("{}*", directory.display());
        faults.inject(&Fault { calls: CHANGES, paths: &paths, error: None, skip: kills, times: Some(1) });
        if format(&directory, faults.environment()) {
            break;
        }
        let at = faults.hits().join(", ");
        assert!(format(&directory, Vec::new()), "killed at {at}, it cannot be formatted");
        opens(&directory, &at);
        kills += 1;
    }
    assert!(kills > 3, "{kills} calls format no directory");
}

/// The first start is killed at each call that creates or changes a file.
#[test]
fn a_killed_first_start_leaves_a_directory_that_opens() {
    let mut faults = Faults::new();
    let scratch = TempDir::new().expect("a temporary directory");
    let mut kills = 0;
    loop {
        let directory = new_directory(&scratch, kills);
        let paths = format!("{}*", directory.display());
        faults.inject(&Fault { calls: CHANGES, paths: &paths, error: None, skip: kills, times: Some(1) });
        match Klamm::spawn_with(&directory, &[], faults.environment()) {
            // It serves before it reaches this call.
            Ok(_) => break,
            Err(exit) => assert_eq!(exit.code, None, "{exit:?}"),
        }
        opens(&directory, &faults.hits().join(", "));
        kills += 1;
    }
    assert!(kills > 20, "{kills} calls make no store");
    report(&format!("disk_faults: killed at {kills} calls of a first start"));
}

/// An error at startup is reported with its solution.
#[test]
fn an_unusable_directory_is_reported_with_a_solution() {
    let mut faults = Faults::new();
    let scratch = TempDir::new().expect("a temporary directory");
    let cases = [
        ("open,create", "*/LOCK", Errno::Access, "security policies"),
        ("create", "*/meta.properties*", Errno::ReadOnly, "mount the file system read-write"),
        ("write", "*/MANIFEST-*", Errno::NoSpace, "free space"),
        ("create", "*/MANIFEST-*", Errno::TooManyFiles, "ulimit -n"),
    ];
    for (number, (calls, paths, error, fix)) in (0..).zip(cases) {
        faults.inject(&Fault { calls, paths, error: Some(error), skip: 0, times: None });
        let directory = new_directory(&scratch, number);
        let exit =
            Klamm::spawn_with(&directory, &[], faults.environment()).expect_err("klamm must not start");
        assert_eq!(exit.code, Some(1), "{exit:?}");
        let told = exit.stderr.lines().last().unwrap_or_default().to_owned();
        assert!(told.contains("cannot be used") && told.contains(fix), "{error:?}: {told}");
        opens(&directory, "by an error");
    }
}

/// A disk error that does not pass ends the process.
#[test]
fn a_permanent_disk_error_ends_the_process() {
    let mut world = World::start();
    world.journal.produce(&mut world.connection);
    world.inject(&lasting("sync", "*.log", Errno::Io));
    until("an error", PATIENCE, || (!world.create_topic()).then_some(()));
    assert_eq!(world.readiness().status, 503);
    let status = world.broker.wait();
    assert_eq!(status.code(), Some(3), "{status:?}");
    world.faults.clear();
    world.restart();
    world.check();
}
