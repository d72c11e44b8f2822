//! A developer's first start: the variables of the shell, the permissions of the data directory, and the log.

use std::fs::{self, Permissions};
use std::io::Read as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use integration::{Klamm, binary};
use tempfile::TempDir;

/// The user `nobody`, who runs klamm if the test runs as root.
const NOBODY: u32 = 65534;

fn tool(broker: &Klamm, line: &str) {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).args(["--bootstrap-server", broker.bootstrap()]);
    let output = command.output().expect("klamm runs");
    assert!(output.status.success(), "{line}: {output:?}");
}

#[test]
fn the_log_has_only_what_the_developer_has_done() {
    let scratch = TempDir::new().expect("a temporary directory");
    let variables =
        [("KAFKA_COMPRESSION_TYPE", "gzip"), ("KAFKA_REQUEST_TIMEOUT_MS", "30s"), ("RUST_LOG", "")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let mut broker = Klamm::spawn_with(scratch.path(), &[], variables).expect("klamm starts");

    tool(&broker, "topics --create --topic orders");
    tool(&broker, "configs --alter --topic orders --add-config retention.ms=5000");
    tool(&broker, "producer-perf-test --topic orders --num-records 1 --record-size 1 --throughput -1");
    tool(&broker, "consume --topic orders --from-beginning --max-messages 1");
    broker.terminate();

    let log = broker.stderr();
    assert!(log.contains("KAFKA_REQUEST_TIMEOUT_MS has no effect: Invalid value 30s"), "{log}");

    // A slow machine may report the time that it took to load a coordinator.
    let lines: Vec<&str> =
        log.lines().filter(|line| line.contains(" INFO ") && !line.contains("took_ms")).collect();
    let expected = [
        "these variables configure the broker: KAFKA_COMPRESSION_TYPE",
        "topic created topic=orders",
        "retention.ms=5000",
        "stopping",
        "stopped",
    ];
    assert_eq!(lines.len(), expected.len(), "{log}");
    assert!(lines.iter().zip(expected).all(|(line, text)| line.contains(text)), "{log}");
}

/// A machine on which an ordinary user runs klamm.
struct Machine {
    scratch: TempDir,
    program: PathBuf,
    user: u32,
    is_root: bool,
}

impl Machine {
    fn new() -> Self {
        let scratch = TempDir::new_in("/tmp").expect("a temporary directory");
        set_mode(scratch.path(), 0o755);
        let own_user = fs::metadata(scratch.path()).expect("a directory").uid();

        // Another user may not reach the build directory.
        let program = scratch.path().join("klamm");
        fs::copy(binary(), &program).expect("a copy of klamm");
        Self { scratch, program, user: if own_user == 0 { NOBODY } else { own_user }, is_root: own_user == 0 }
    }

    /// Starts and stops klamm. Returns the command that its refusal advises.
    fn advice(&self, data_dir: &Path) -> Option<String> {
        let mut command = Command::new(&self.program);
        command.args([
            "--listen=127.0.0.1:0",
            "--admin-listen=127.0.0.1:0",
            "--end-with-stdin",
            "--data-dir",
        ]);
        command.arg(data_dir).current_dir(self.scratch.path()).env_clear().uid(self.user);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("klamm can be started");

        // Standard input stays open until klamm prints or exits, as its end would preempt a refusal.
        let mut ready_line = Vec::new();
        child.stdout.as_mut().expect("a pipe").take(1).read_to_end(&mut ready_line).expect("the output");
        let output = child.wait_with_output().expect("klamm runs");
        if !ready_line.is_empty() {
            return None;
        }

        let message = String::from_utf8_lossy(&output.stderr);
        let advice = message.lines().last().and_then(|line| line.split('`').nth(1));
        Some(advice.unwrap_or_else(|| panic!("no command in {message}")).to_owned())
    }

    /// Runs the advised command, which must begin like this, and must be all that klamm needs.
    fn follow_advice(&self, data_dir: &Path, beginning: &str) {
        let advice = self.advice(data_dir).expect("a refusal");
        assert!(advice.starts_with(beginning), "{advice}");

        let line = if self.is_root { advice.trim_start_matches("sudo ") } else { &advice };
        assert!(Command::new("sh").args(["-c", line]).status().expect("a shell").success(), "{line}");
        assert_eq!(self.advice(data_dir), None);
    }

    fn give_to_root(&self, path: &Path) {
        if self.is_root {
            chown(path, Some(0), None).expect("a new owner");
        } else {
            assert!(Command::new("sudo").args(["chown", "0"]).arg(path).status().expect("sudo").success());
        }
    }
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("a new mode");
}

#[test]
fn the_advised_command_repairs_the_permissions_of_only_the_data_directory() {
    let machine = Machine::new();
    let parent = machine.scratch.path().join("lib");
    let data_dir = parent.join("jo's $data");
    fs::create_dir(&parent).expect("a directory");
    set_mode(&parent, 0o555);
    let before = fs::metadata(&parent).expect("the parent");

    machine.follow_advice(&data_dir, "sudo install -d");

    set_mode(&data_dir.join("store"), 0o500);
    machine.follow_advice(&data_dir, "chmod -R");

    machine.give_to_root(&data_dir.join("store"));
    machine.follow_advice(&data_dir, "sudo chown -R");

    machine.give_to_root(&data_dir);
    machine.follow_advice(&data_dir, "sudo chown -R");

    let after = fs::metadata(&parent).expect("the parent");
    assert!(after.uid() == before.uid() && after.mode() == before.mode());
    set_mode(&parent, 0o755);
}
