//! Runs a klamm process for a test.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// Time limit for a broker to start or to stop. Generous, as debug builds run beside other tests.
const PATIENCE: Duration = Duration::from_secs(120);

/// Sends a signal, such as `TERM`. After `STOP`, waits until the process has stopped. Returns false if there is no such
/// process.
///
/// # Panics
/// If the process does not stop in time.
#[expect(clippy::must_use_candidate, reason = "a process that has exited needs no signal")]
pub fn signal(name: &str, pid: u32) -> bool {
    // The shell's built-in `kill`, as small systems have no such program.
    let sent = Command::new("sh").arg("-c").arg(format!("kill -{name} {pid}")).stderr(Stdio::null()).status();
    let is_sent = sent.is_ok_and(|status| status.success());
    if is_sent && name == "STOP" {
        // One thread receives the signal and stops the others. They serve requests until it is scheduled.
        until("a process to stop after SIGSTOP", PATIENCE, || (!is_active(pid)).then_some(()));
    }
    is_sent
}

/// True unless the process is stopped or has exited.
fn is_active(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, state)| !state.starts_with(['T', 'Z']))
}

/// Path of the klamm binary under test: `KLAMM_BIN`, or the nearest one in the directories above the test executable.
///
/// # Panics
/// If there is no such file.
#[must_use]
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("KLAMM_BIN") {
        return path.into();
    }

    let executable = std::env::current_exe().expect("the path of the test executable");
    let found = executable.ancestors().map(|directory| directory.join("klamm")).find(|path| path.is_file());
    found.unwrap_or_else(|| {
        panic!("no klamm binary above {}: run `cargo build` first, or set KLAMM_BIN", executable.display())
    })
}

/// Calls `ask` until it returns a value.
///
/// # Panics
/// If that takes longer than `patience`. The message names `what`.
pub fn until<T>(what: &str, patience: Duration, mut ask: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + patience;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < end, "waited {patience:?} for {what}");
        thread::sleep(Duration::from_millis(5));
    }
}

/// Exit of a klamm that did not start to serve.
#[derive(Debug)]
pub struct Exit {
    /// Exit code; `None` if it was killed by a signal.
    pub code: Option<i32>,
    /// Standard error.
    pub stderr: String,
}

/// Running klamm with its own ports and data directory. Dropping it kills the process.
#[derive(Debug)]
pub struct Klamm {
    child: Child,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    bootstrap: String,
    admin_url: String,
    registry_url: Option<String>,
    data_dir: PathBuf,
    stderr: PathBuf,
    _scratch: TempDir,
}

impl Klamm {
    /// Starts klamm in an empty data directory, with more command-line arguments.
    ///
    /// # Panics
    /// If it does not start to serve.
    #[must_use]
    pub fn spawn(arguments: &[&str]) -> Self {
        let scratch = TempDir::new().expect("a temporary directory");
        let data_dir = scratch.path().join("data");
        Self::start(scratch, data_dir, &free_address(), arguments, Vec::new()).unwrap_or_else(|exit| {
            panic!("klamm ended with {:?} instead of serving:\n{}", exit.code, exit.stderr)
        })
    }

    /// Starts klamm in this data directory.
    ///
    /// # Errors
    /// If klamm exits before it serves.
    pub fn spawn_in(data_dir: &Path, arguments: &[&str]) -> Result<Self, Exit> {
        Self::spawn_with(data_dir, arguments, Vec::new())
    }

    /// Starts klamm in this data directory, with more environment variables.
    ///
    /// # Errors
    /// If klamm exits before it serves.
    pub fn spawn_with(
        data_dir: &Path,
        arguments: &[&str],
        environment: Vec<(String, String)>,
    ) -> Result<Self, Exit> {
        let scratch = TempDir::new().expect("a temporary directory");
        Self::start(scratch, data_dir.to_owned(), &free_address(), arguments, environment)
    }

    /// Starts klamm in this data directory, and at this address.
    ///
    /// # Errors
    /// If klamm exits before it serves.
    pub fn spawn_at(data_dir: &Path, listen: &str, arguments: &[&str]) -> Result<Self, Exit> {
        let scratch = TempDir::new().expect("a temporary directory");
        Self::start(scratch, data_dir.to_owned(), listen, arguments, Vec::new())
    }

    fn start(
        scratch: TempDir,
        data_dir: PathBuf,
        listen: &str,
        arguments: &[&str],
        environment: Vec<(String, String)>,
    ) -> Result<Self, Exit> {
        let stderr = scratch.path().join("stderr");
        let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
        let mut command = command(&data_dir, listen, &free_address(), &arguments, &stderr);
        crate::faults::assert_injectable(command.envs(environment.iter().cloned()), &binary());
        let (child, ready) = launch(&mut command, &stderr)?;
        Ok(Self {
            child,
            arguments,
            environment,
            bootstrap: ready.bootstrap,
            admin_url: ready.admin_url,
            registry_url: ready.registry_url,
            data_dir,
            stderr,
            _scratch: scratch,
        })
    }

    /// Address for Kafka clients: `127.0.0.1:PORT`, unchanged by a restart.
    #[must_use]
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// URL of the admin server: `http://127.0.0.1:PORT`, unchanged by a restart.
    #[must_use]
    pub fn admin_url(&self) -> &str {
        &self.admin_url
    }

    /// URL of the schema registry at the first start.
    ///
    /// # Panics
    /// If klamm was started without it.
    #[must_use]
    pub fn registry_url(&self) -> &str {
        self.registry_url.as_deref().expect("the ready line names the schema registry")
    }

    /// Data directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Standard error so far, over all restarts.
    #[must_use]
    pub fn stderr(&self) -> String {
        fs::read_to_string(&self.stderr).unwrap_or_default()
    }

    /// Kills the process with SIGKILL.
    pub fn kill9(&mut self) {
        // Both fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends SIGTERM and waits for the exit.
    ///
    /// # Panics
    /// If it does not exit in time.
    pub fn terminate(&mut self) -> ExitStatus {
        assert!(signal("TERM", self.pid()), "cannot send SIGTERM");
        until("klamm to stop after SIGTERM", PATIENCE, || self.child.try_wait().ok().flatten())
    }

    /// Starts klamm again after [`Self::kill9`] or [`Self::terminate`], with the same ports and data.
    ///
    /// # Panics
    /// If it does not start to serve.
    pub fn restart(&mut self) {
        match launch(&mut self.command(), &self.stderr) {
            Ok((child, _)) => self.child = child,
            Err(exit) => panic!("klamm ended with {:?} at its restart:\n{}", exit.code, exit.stderr),
        }
    }

    /// Exit status of the process, if it has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Waits until klamm exits by itself.
    ///
    /// # Panics
    /// If it does not exit in time.
    pub fn wait(&mut self) -> ExitStatus {
        until("klamm to end by itself", PATIENCE, || self.child.try_wait().ok().flatten())
    }

    fn command(&self) -> Command {
        let admin = self.admin_url.trim_start_matches("http://");
        let mut command = command(&self.data_dir, &self.bootstrap, admin, &self.arguments, &self.stderr);
        command.envs(self.environment.iter().cloned());
        command
    }
}

impl Klamm {
    /// Starts klamm as [`Self::restart`] does, and kills it after this time, even if it is still starting.
    ///
    /// # Panics
    /// If it cannot be started, or exits by itself.
    pub fn start_and_kill(&mut self, after: Duration) {
        self.child = self.command().stdout(Stdio::null()).spawn().expect("cannot start klamm");
        thread::sleep(after);
        let ended = self.child.try_wait().expect("the state of a child");
        assert!(ended.is_none(), "klamm ended by itself with {ended:?}:\n{}", self.stderr());
        self.kill9();
    }
}

impl Drop for Klamm {
    fn drop(&mut self) {
        self.kill9();
        if thread::panicking() {
            eprintln!("--- what klamm wrote to standard error ---\n{}", self.stderr());
        }
    }
}

/// Broker under test: a new klamm, or the broker at `KLAMM_TEST_BOOTSTRAP`, such as an Apache Kafka to check the test
/// itself.
#[derive(Debug)]
pub struct Target {
    /// Address for clients.
    pub bootstrap: String,
    _own: Option<Klamm>,
}

impl Target {
    /// Starts klamm unless `KLAMM_TEST_BOOTSTRAP` is set.
    #[must_use]
    pub fn start() -> Self {
        if let Ok(bootstrap) = std::env::var("KLAMM_TEST_BOOTSTRAP") {
            return Self { bootstrap, _own: None };
        }
        let klamm = Klamm::spawn(&[]);
        Self { bootstrap: klamm.bootstrap().to_owned(), _own: Some(klamm) }
    }
}

/// Addresses in klamm's ready line.
struct Ready {
    bootstrap: String,
    admin_url: String,
    registry_url: Option<String>,
}

impl Ready {
    /// Parses `klamm ready: kafka=HOST:PORT admin=URL [schema-registry=URL] data=DIR in N ms`.
    fn parse(line: &str) -> Option<Self> {
        let mut words = line.strip_prefix("klamm ready: ")?.split(' ');
        let bootstrap = words.next()?.strip_prefix("kafka=")?.to_owned();
        let admin_url = words.next()?.strip_prefix("admin=")?.to_owned();
        let registry_url = words.next()?.strip_prefix("schema-registry=").map(str::to_owned);
        Some(Self { bootstrap, admin_url, registry_url })
    }
}

/// Not port 0: another test could get that port while this broker is down for a restart.
fn free_address() -> String {
    format!("127.0.0.1:{}", crate::ports::free_port())
}

fn command(data_dir: &Path, listen: &str, admin: &str, arguments: &[String], stderr: &Path) -> Command {
    let log = File::options().create(true).append(true).open(stderr).expect("a file for standard error");
    let mut command = Command::new(binary());
    command
        .args(["--listen", listen, "--admin-listen", admin, "--data-dir"])
        .arg(data_dir)
        .args(arguments)
        .stdin(Stdio::null())
        .stderr(log);
    command
}

fn launch(command: &mut Command, stderr: &Path) -> Result<(Child, Ready), Exit> {
    let mut child = command.stdout(Stdio::piped()).spawn().expect("cannot start klamm");
    let lines = BufReader::new(child.stdout.take().expect("standard output is a pipe")).lines();
    let (send, receive) = mpsc::channel();
    // The pipe is read until it is closed, so that klamm never blocks on it.
    thread::spawn(move || lines.map_while(Result::ok).for_each(|line| drop(send.send(line))));
    match receive.recv_timeout(PATIENCE) {
        Ok(line) => {
            let ready = Ready::parse(&line)
                .unwrap_or_else(|| panic!("klamm's first line is not its ready line: {line}"));
            Ok((child, ready))
        }
        Err(mpsc::RecvTimeoutError::Timeout) => {
            let _ = child.kill();
            panic!(
                "klamm did not serve within {PATIENCE:?}:\n{}",
                fs::read_to_string(stderr).unwrap_or_default()
            )
        }
        Err(mpsc::RecvTimeoutError::Disconnected) => {
            let status = child.wait().expect("the exit code of a child");
            Err(Exit { code: status.code(), stderr: fs::read_to_string(stderr).unwrap_or_default() })
        }
    }
}
