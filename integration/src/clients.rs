//! Client libraries. Each folder `clients/<name>` has the programs `setup` and `run`, and some have `load`, a producer
//! that runs until its standard input is closed.

use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::process::until;

/// Scenarios. Each client runs those that it supports.
pub const SCENARIOS: [&str; 14] = [
    "produce-consume",
    "idempotent",
    "group-rebalance",
    "consumer-protocol",
    "share-groups",
    "transactions",
    "commit-resume",
    "handover",
    "offsets-by-time",
    "admin",
    "large-message",
    "unknown-topic",
    "broker-restart",
    "cluster-reset",
];

/// Time limit for a scenario. Most take a few seconds, but other tests run at the same time.
const PATIENCE: Duration = Duration::from_secs(300);
/// Time limit for `setup`, which downloads and compiles the client on first use.
const SETUP_PATIENCE: Duration = Duration::from_secs(1200);

/// Client library under `integration/clients`.
#[derive(Debug)]
pub struct Client {
    name: String,
    folder: PathBuf,
    environment: Vec<(&'static str, String)>,
}

impl Client {
    /// Names of all clients.
    ///
    /// # Panics
    /// If their folders cannot be read.
    #[must_use]
    pub fn names() -> Vec<String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients");
        let entries = folder.read_dir().expect("the folder of the clients").flatten();
        let clients = entries.filter(|entry| entry.path().join("run").exists());
        let mut names: Vec<_> = clients.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.sort();
        names
    }

    /// The client in the folder with this name.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(name);
        Self { name: name.to_owned(), folder, environment: Vec::new() }
    }

    /// Connects by TLS and logs in with SCRAM. `user` is `NAME:PASSWORD`, `authority` the certificate to trust.
    #[must_use]
    pub fn secured(mut self, user: &str, authority: &Path) -> Self {
        self.environment =
            vec![("KLAMM_TEST_USER", user.to_owned()), ("KLAMM_TEST_CA", authority.display().to_string())];
        self
    }

    /// Sets an environment variable for the client's programs.
    #[must_use]
    pub fn with_variable(mut self, name: &'static str, value: &str) -> Self {
        self.environment.push((name, value.to_owned()));
        self
    }

    /// Installs the client.
    ///
    /// # Errors
    /// If `setup` fails, with its output.
    pub fn set_up(&self) -> Result<(), String> {
        let (code, output) = self.call("setup", &[], None, SETUP_PATIENCE)?;
        match code {
            Some(0) => Ok(()),
            _ => Err(format!("{}/setup failed:\n{output}", self.folder.display())),
        }
    }

    /// Names of the scenarios that the client supports.
    ///
    /// # Errors
    /// If `run --list` fails.
    pub fn scenarios(&self) -> Result<Vec<String>, String> {
        let (code, output) = self.call("run", &["--list"], None, PATIENCE)?;
        if code != Some(0) {
            return Err(format!("{}/run --list failed:\n{output}", self.folder.display()));
        }
        Ok(output.lines().map(str::to_owned).collect())
    }

    /// Runs one scenario. `restart` is a shell command that restarts the broker, or does something else to it.
    ///
    /// # Errors
    /// If the scenario fails or the client does not have it, with the output.
    pub fn run(&self, scenario: &str, bootstrap: &str, restart: Option<&str>) -> Result<(), String> {
        match self.call("run", &[scenario, bootstrap], restart, PATIENCE)? {
            (Some(0), _) => Ok(()),
            (code, output) => Err(format!("{} {scenario} ended with {code:?}:\n{output}", self.name)),
        }
    }

    /// Runs the workloads with the settings of tuning guides, and returns their output.
    ///
    /// # Errors
    /// If one fails, with the output.
    pub fn tuned(&self, bootstrap: &str) -> Result<String, String> {
        match self.call("tuned", &[bootstrap], None, PATIENCE)? {
            (Some(0), output) => Ok(output),
            (code, output) => Err(format!("{} ended with {code:?}:\n{output}", self.name)),
        }
    }

    /// Starts an idempotent producer that writes to every partition of a topic. Its records carry `number`.
    ///
    /// # Panics
    /// If it cannot be started.
    #[must_use]
    pub fn load(&self, bootstrap: &str, topic: &str, partitions: i32, number: u16) -> RunningProducer {
        let log = tempfile::tempfile().expect("a temporary file");
        let mut command = Command::new(self.folder.join("load"));
        command.args([bootstrap, topic, &partitions.to_string(), &number.to_string()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(log.try_clone().expect("a second handle"));
        let child = command.spawn().unwrap_or_else(|error| panic!("{}/load: {error}", self.folder.display()));
        RunningProducer { number, child, log }
    }

    /// Runs a program of the folder. Returns its exit code and its output.
    fn call(
        &self,
        program: &str,
        arguments: &[&str],
        restart: Option<&str>,
        patience: Duration,
    ) -> Result<(Option<i32>, String), String> {
        let mut output = tempfile::tempfile().map_err(|e| format!("no temporary file: {e}"))?;
        let share =
            |file: &File| file.try_clone().map(Stdio::from).map_err(|e| format!("no second handle: {e}"));
        let mut command = Command::new(self.folder.join(program));
        command.args(arguments).stdin(Stdio::null()).stdout(share(&output)?).stderr(share(&output)?);
        command.envs(self.environment.iter().cloned());
        if let Some(restart) = restart {
            command.env("KLAMM_RESTART_CMD", restart);
        }
        let mut child = command.spawn().map_err(|e| format!("{}/{program}: {e}", self.folder.display()))?;
        let status = until(&format!("{}/{program} {}", self.name, arguments.join(" ")), patience, || {
            child.try_wait().ok().flatten()
        });
        let mut text = String::new();
        output
            .rewind()
            .and_then(|()| output.read_to_string(&mut text))
            .map_err(|e| format!("its output is not text: {e}"))?;
        Ok((status.code(), text))
    }
}

/// Producer in a process of its own. Dropping it kills the process.
#[derive(Debug)]
pub struct RunningProducer {
    /// Number that its records carry.
    pub number: u16,
    child: Child,
    log: File,
}

impl RunningProducer {
    /// # Panics
    /// If the producer has ended by itself.
    pub fn assert_running(&mut self) {
        if let Ok(Some(status)) = self.child.try_wait() {
            panic!("producer {} ended with {status}", self.number);
        }
    }

    /// Stops the producer and waits until all its records are acknowledged. Returns their number by partition.
    ///
    /// # Panics
    /// If a record was not acknowledged.
    #[must_use]
    pub fn finish(mut self) -> Vec<i32> {
        drop(self.child.stdin.take());
        let what = format!("producer {} to have everything stored", self.number);
        let status = until(&what, PATIENCE, || self.child.try_wait().ok().flatten());
        let mut text = String::new();
        if let Some(mut output) = self.child.stdout.take() {
            let _ = output.read_to_string(&mut text);
        }
        let counts: Option<Vec<i32>> =
            text.lines().map(|line| line.split_once(' ')?.1.parse().ok()).collect();
        let counts = counts.filter(|counts| status.success() && !counts.is_empty());
        counts.unwrap_or_else(|| panic!("producer {} ended with {status}: {text}", self.number))
    }
}

impl Drop for RunningProducer {
    fn drop(&mut self) {
        // Both fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let mut text = String::new();
            let _ = self.log.rewind().and_then(|()| self.log.read_to_string(&mut text));
            let lines: Vec<&str> = text.lines().collect();
            let last = lines[lines.len().saturating_sub(60)..].join("\n");
            eprintln!("--- end of the output of producer {} ---\n{last}", self.number);
        }
    }
}
