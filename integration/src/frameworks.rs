//! Frameworks on top of a broker. Each folder `frameworks/<name>` has the programs `setup` and `run`.
//!
//! A scenario starts a node ([`node`]), runs programs against it ([`Framework::start`]), injects faults into both, and
//! checks the result. `KLAMM_TEST_CLUSTER=kafka` runs it against Apache Kafka, to check the scenario itself.
//! `KLAMM_FRAMEWORKS=long` runs long scenarios ([`setting`]), as `make frameworks` does.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::cluster::{Cluster, Kind, Layout};
use crate::process::until;

/// Time limit for a program to exit after SIGTERM.
const PATIENCE: Duration = Duration::from_secs(90);
/// Lines of a program's output that are shown when a test fails.
const LAST_LINES: usize = 60;

/// Returns `short` in `make test-all` and `long` in `make frameworks`.
#[must_use]
pub fn setting<T>(short: T, long: T) -> T {
    if std::env::var("KLAMM_FRAMEWORKS").is_ok_and(|value| value == "long") { long } else { short }
}

/// Starts a cluster of one node with this configuration. Its node id is 1.
#[must_use]
pub fn node(config: &[(&str, &str)]) -> Cluster {
    let layout = Layout::one(Kind::under_test());
    Cluster::start(config.iter().fold(layout, |layout, (key, value)| layout.with(key, value)))
}

/// A folder under `integration/frameworks`.
#[derive(Debug)]
pub struct Framework {
    folder: PathBuf,
    scratch: TempDir,
}

impl Framework {
    /// Runs the `setup` of the folder with this name.
    ///
    /// # Panics
    /// If `setup` fails.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("frameworks").join(name);
        let done = Command::new(folder.join("setup"))
            // `make setup-test` leaves out the large downloads. A test that runs needs them.
            .env("KLAMM_FRAMEWORKS", "long")
            .stdin(Stdio::null())
            .output();
        let done = done.unwrap_or_else(|error| panic!("frameworks/{name}/setup: {error}"));
        assert!(
            done.status.success(),
            "frameworks/{name}/setup failed:\n{}",
            String::from_utf8_lossy(&done.stderr)
        );
        Self { folder, scratch: TempDir::new().expect("a temporary directory") }
    }

    /// Working directory of the programs, removed with this value.
    #[must_use]
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Writes a file into [`Self::scratch`] and returns its path.
    ///
    /// # Panics
    /// If the file cannot be written.
    #[must_use]
    pub fn file(&self, name: &str, content: &str) -> String {
        let path = self.scratch.path().join(name);
        fs::write(&path, content).expect("a file of its own can be written");
        path.display().to_string()
    }

    /// Starts `run` with the arguments in `line`, separated by spaces. `name` identifies the program in messages.
    #[must_use]
    pub fn start(&self, name: &str, line: &str) -> Program {
        self.start_with(name, line, &[])
    }

    /// Starts `run` with more environment variables.
    #[must_use]
    pub fn start_with(&self, name: &str, line: &str, variables: &[(&str, &str)]) -> Program {
        let mut program = Program {
            name: name.to_owned(),
            program: self.folder.join("run"),
            arguments: line.split_whitespace().map(str::to_owned).collect(),
            variables: variables
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
            directory: self.scratch.path().to_owned(),
            output: self.scratch.path().join(format!("{name}.log")),
            child: None,
        };
        program.launch();
        program
    }

    /// Runs a program until it exits and returns its output.
    ///
    /// # Panics
    /// If it fails, or does not exit in time.
    #[must_use]
    pub fn complete(&self, name: &str, line: &str, patience: Duration) -> String {
        let mut program = self.start(name, line);
        let status = program.wait(patience);
        assert!(status.success(), "{name} ended with {status}");
        program.output()
    }
}

/// Running program. Dropping it kills the process, and prints the end of its output if the test has failed.
#[derive(Debug)]
pub struct Program {
    name: String,
    program: PathBuf,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    directory: PathBuf,
    output: PathBuf,
    child: Option<Child>,
}

impl Program {
    /// Starts the program again with the same arguments after it has exited.
    ///
    /// # Panics
    /// If it is still running, or cannot be started.
    pub fn launch(&mut self) {
        assert!(self.child.is_none(), "{} is already running", self.name);
        let log =
            File::options().create(true).append(true).open(&self.output).expect("a file for the output");
        let errors = log.try_clone().expect("a second handle");
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments)
            .envs(self.variables.iter().map(|(key, value)| (key, value)))
            .current_dir(&self.directory)
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors);
        self.child = Some(command.spawn().unwrap_or_else(|error| panic!("{}: {error}", self.name)));
    }

    /// Output so far, over all restarts.
    #[must_use]
    pub fn output(&self) -> String {
        fs::read(&self.output).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    /// Number of output lines that contain this text.
    #[must_use]
    pub fn count(&self, text: &str) -> usize {
        self.output().lines().filter(|line| line.contains(text)).count()
    }

    /// Waits until `count` output lines contain this text. Returns the last of them.
    ///
    /// # Panics
    /// If that takes longer than `patience`, or the program exits before.
    pub fn await_lines(&mut self, text: &str, count: usize, patience: Duration) -> String {
        let end = Instant::now() + patience;
        loop {
            // The exit is checked first, so that all output before it is read.
            let ended = self.ended();
            let output = self.output();
            let mut lines = output.lines().filter(|line| line.contains(text));
            if let Some(line) = lines.nth(count.saturating_sub(1)) {
                return line.to_owned();
            }
            assert!(ended.is_none(), "{} ended with {ended:?} before it wrote «{text}»", self.name);
            assert!(Instant::now() < end, "waited {patience:?} for {} to write «{text}»", self.name);
            thread::sleep(Duration::from_millis(50));
        }
    }

    /// Exit status, if the program has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut().and_then(|child| child.try_wait().ok().flatten())
    }

    /// Restarts the program if it has exited by itself.
    ///
    /// # Panics
    /// As [`Self::launch`] does.
    pub fn relaunch(&mut self) {
        if self.ended().is_some() {
            self.child = None;
        }
        self.launch();
    }

    /// Waits until the program exits by itself.
    ///
    /// # Panics
    /// If it does not exit in time.
    pub fn wait(&mut self, patience: Duration) -> ExitStatus {
        let child = self.child.as_mut().unwrap_or_else(|| panic!("{} is not running", self.name));
        let status = until(&format!("{} to end", self.name), patience, || child.try_wait().ok().flatten());
        self.child = None;
        status
    }

    /// Sends a signal, such as `STOP`.
    ///
    /// # Panics
    /// If the program is not running.
    pub fn signal(&self, name: &str) {
        let Some(child) = &self.child else { panic!("{} is not running", self.name) };
        crate::signal(name, child.id());
    }

    /// Sends SIGTERM and waits for the exit.
    ///
    /// # Panics
    /// If the program does not exit in time.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal("TERM");
        self.wait(PATIENCE)
    }

    /// Kills the program with SIGKILL.
    pub fn kill9(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both fail only if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill9();
        if thread::panicking() {
            let output = self.output();
            let lines: Vec<&str> = output.lines().collect();
            let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
            eprintln!("--- end of the output of {} ---\n{}", self.name, last.join("\n"));
        }
    }
}
