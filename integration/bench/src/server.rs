//! Runs klamm and Apache Kafka in their own directories. They are stopped and removed together with the benchmark.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rand::RngExt as _;

use integration::signal;

use crate::load::Broker;
use crate::process::{self, Usage};
use crate::secured::{SecuredListener, login_properties};
use crate::topic;

/// Time limit for a start. Apache Kafka takes minutes with 10,000 partitions on a small machine.
const START_PATIENCE: Duration = Duration::from_secs(600);
/// Time limit for a stop, after which the broker is killed.
const STOP_PATIENCE: Duration = Duration::from_secs(120);
/// Time limit for formatting, which starts two JVMs.
const FORMAT_PATIENCE: Duration = Duration::from_secs(60);
/// Range of ports to try, below the kernel's range of client ports.
const PORTS: std::ops::Range<u16> = 20_000..32_000;
/// JVM options of `kafka-run-class.sh` and `kafka-server-start.sh`.
pub(crate) const KAFKA_JVM: &str = "-Xmx1G -Xms1G -server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 \
    -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -Djava.awt.headless=true";

/// Broker implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Release build of this clone.
    Klamm,
    /// Apache Kafka from Maven Central.
    Kafka,
    /// The test broker of franz-go, with its logs on disk.
    Kfake,
}

impl Kind {
    /// All, in the order of arrays with one element per implementation.
    pub const ALL: [Self; 3] = [Self::Klamm, Self::Kafka, Self::Kfake];

    /// Name for reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Klamm => "klamm",
            Self::Kafka => "Apache Kafka",
            Self::Kfake => "kfake",
        }
    }

    /// Name in a run in which a baseline may take the place of Apache Kafka.
    pub(crate) fn name_in_run(self, has_baseline: bool) -> &'static str {
        if self == Self::Kafka && has_baseline { "baseline" } else { self.name() }
    }
}

/// Directories to remove when the run ends or is interrupted.
#[derive(Clone, Debug, Default)]
pub struct Registry(Arc<Mutex<Vec<PathBuf>>>);

impl Registry {
    fn directories(&self) -> MutexGuard<'_, Vec<PathBuf>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a directory.
    pub fn directory(&self, path: &Path) {
        self.directories().push(path.to_owned());
    }

    /// Kills all processes that this one has started, and removes all directories.
    pub fn clean(&self) {
        process::children().into_iter().for_each(|pid| _ = signal("KILL", pid));
        for directory in self.directories().drain(..) {
            let _ = fs::remove_dir_all(directory);
        }
    }
}

/// Paths for starting brokers.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Path of klamm's release binary.
    pub klamm: PathBuf,
    /// Dynamically linked binary for workloads that inject faults; `None` if `klamm` is one.
    pub dynamic: Option<PathBuf>,
    /// Another binary of klamm, which takes the place of Apache Kafka.
    pub baseline: Option<PathBuf>,
    /// The folder `integration/peer`.
    pub peer: PathBuf,
    /// Parent of the data directories, on the disk to be measured.
    pub scratch: PathBuf,
    /// Directories to remove when the run ends or is interrupted.
    pub registry: Registry,
}

impl Setup {
    /// The setup for a benchmark of one binary of klamm. Creates the scratch directory.
    ///
    /// # Errors
    /// If there is no such binary, or the directory cannot be created.
    pub fn of_klamm(klamm: &Path, root: &Path, scratch: &Path, registry: &Registry) -> io::Result<Self> {
        fs::create_dir_all(scratch)?;
        let missing = |error: io::Error| {
            io::Error::new(error.kind(), format!("no binary {}: {error}", klamm.display()))
        };
        Ok(Self {
            klamm: klamm.canonicalize().map_err(missing)?,
            dynamic: None,
            baseline: None,
            peer: root.join("integration/peer"),
            scratch: scratch.canonicalize()?,
            registry: registry.clone(),
        })
    }

    /// The implementation that takes a broker's turns, and the setup for starting it.
    #[must_use]
    pub fn resolve(&self, kind: Kind) -> (Kind, Self) {
        match &self.baseline {
            Some(baseline) if kind == Kind::Kafka => {
                (Kind::Klamm, Self { klamm: baseline.clone(), ..self.clone() })
            }
            _ => (kind, self.clone()),
        }
    }

    /// Builds kfake, unless it is in the cache, and returns its path.
    fn kfake(&self) -> io::Result<PathBuf> {
        let built = Command::new(self.peer.join("../bench/kfake/setup")).stdin(Stdio::null()).output()?;
        if !built.status.success() {
            let said = String::from_utf8_lossy(&built.stderr);
            return Err(io::Error::other(format!("cannot build kfake: {}", said.trim())));
        }
        Ok(String::from_utf8_lossy(&built.stdout).trim().into())
    }
}

/// Broker with its own port and directory. Dropping it kills the process and removes the directory.
#[derive(Debug)]
pub struct Server {
    /// Implementation.
    pub kind: Kind,
    setup: Setup,
    directory: PathBuf,
    data: PathBuf,
    /// Properties of the broker, as `key=value`.
    properties: Vec<String>,
    port: u16,
    secured: Option<SecuredListener>,
    has_login_listener: bool,
    is_ephemeral: bool,
    child: Option<Child>,
    spawned: Instant,
}

/// Waits until a process exits, and kills it after the time limit.
///
/// # Errors
/// If the time limit was reached.
pub fn finished(child: &mut Child, patience: Duration) -> io::Result<ExitStatus> {
    let end = Instant::now() + patience;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if Instant::now() > end {
            child.kill()?;
            child.wait()?;
            return Err(io::Error::other(format!("a process took longer than {patience:?}")));
        }
        thread::sleep(Duration::from_millis(10));
    }
}

/// Finds three consecutive free ports and returns the first.
fn ports() -> io::Result<u16> {
    for _ in 0..200 {
        let port = rand::rng().random_range(PORTS);
        let free = |port| TcpListener::bind(("127.0.0.1", port)).is_ok();
        if (port..port + 3).all(free) {
            return Ok(port);
        }
    }
    Err(io::Error::other("no free ports"))
}

impl Server {
    /// Prepares a broker without starting it. Formats the directory for Apache Kafka; klamm does not need that.
    ///
    /// # Errors
    /// If the directory cannot be created or formatted.
    pub fn new(kind: Kind, setup: &Setup) -> io::Result<Self> {
        let (kind, setup) = setup.resolve(kind);
        let number: u32 = rand::rng().random();
        let directory = setup.scratch.join(format!("{kind:?}-{number:08x}").to_lowercase());
        fs::create_dir_all(&directory)?;
        setup.registry.directory(&directory);
        let server = Self {
            kind,
            setup: setup.clone(),
            data: directory.join("data"),
            properties: Vec::new(),
            directory,
            port: ports()?,
            secured: None,
            has_login_listener: false,
            is_ephemeral: false,
            child: None,
            spawned: Instant::now(),
        };
        if kind == Kind::Kafka {
            let mut format = Command::new(setup.peer.join("start"));
            format.arg("--format").arg(server.data()).arg(server.port.to_string());
            let mut child =
                format.stdin(Stdio::null()).stdout(Stdio::null()).stderr(server.log()?).spawn()?;
            if !finished(&mut child, FORMAT_PATIENCE)?.success() {
                return Err(io::Error::other(format!(
                    "cannot format the directory of Apache Kafka: {}",
                    server.log_tail()
                )));
            }
        }
        Ok(server)
    }

    /// Directory in which the broker stores its records.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.data.clone()
    }

    /// Makes klamm store its records in another directory, which is not removed. Call it before the start.
    #[must_use]
    pub fn with_data(mut self, data: PathBuf) -> Self {
        self.data = data;
        self
    }

    /// Starts klamm with `--ephemeral`. Other brokers have no such mode.
    #[must_use]
    pub fn ephemeral(mut self) -> Self {
        self.is_ephemeral = true;
        self
    }

    /// Sets properties of klamm or Apache Kafka, given as `key=value`. Call it before the start.
    #[must_use]
    pub fn with_properties(mut self, properties: &[&str]) -> Self {
        self.properties.extend(properties.iter().map(|property| (*property).to_owned()));
        self
    }

    /// Adds a listener with TLS and a login, before the start.
    ///
    /// # Errors
    /// If its certificate cannot be made.
    pub fn with_secured_listener(mut self) -> io::Result<Self> {
        self.secured = Some(SecuredListener::create(&self.directory, self.port + 2)?);
        Ok(self)
    }

    /// Listener with TLS and a login.
    #[must_use]
    pub fn secured(&self) -> Option<&SecuredListener> {
        self.secured.as_ref()
    }

    /// Adds a listener with a login and without TLS in place of the secured one, before the start.
    #[must_use]
    pub fn with_login_listener(mut self) -> Self {
        self.has_login_listener = true;
        self
    }

    /// Address of that listener.
    #[must_use]
    pub fn login_address(&self) -> String {
        format!("127.0.0.1:{}", self.port + 2)
    }

    /// Properties for a listener beside `others`, if there is one.
    fn listener_properties(&self, others: &str) -> Option<Vec<String>> {
        if self.has_login_listener {
            return Some(login_properties(self.kind, &self.login_address(), others));
        }
        self.secured.as_ref().map(|secured| secured.properties(others))
    }

    /// Setup of the benchmark.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Data directory of the broker.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    fn log(&self) -> io::Result<File> {
        File::options().create(true).append(true).open(self.directory.join("log"))
    }

    fn log_tail(&self) -> String {
        let log = fs::read_to_string(self.directory.join("log")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(8)..].join(" | ")
    }

    /// Address of the broker.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The running broker, for a load.
    ///
    /// # Errors
    /// If the broker is not running.
    pub fn broker(&self) -> io::Result<Broker> {
        let child = self.child.as_ref().ok_or_else(|| io::Error::other("the broker was not started"))?;
        if !process::runs(child.id()) {
            return Err(io::Error::other(format!(
                "{} exited unexpectedly: {}",
                self.kind.name(),
                self.log_tail()
            )));
        }
        Ok(Broker::new(self.bootstrap(), vec![child.id()]))
    }

    /// Time since the process was started.
    #[must_use]
    pub fn since_spawn(&self) -> Duration {
        self.spawned.elapsed()
    }

    /// Starts the process and waits for its first Metadata response. Returns how long that took.
    ///
    /// # Errors
    /// If it exits, or does not respond in time.
    pub fn start(&mut self) -> io::Result<Duration> {
        let mut command = match self.kind {
            Kind::Klamm => {
                let mut command = Command::new(&self.setup.klamm);
                let admin = format!("127.0.0.1:{}", self.port + 1);
                command.args(["--admin-listen", &admin]);
                if self.is_ephemeral {
                    command.arg("--ephemeral").env("TMPDIR", &self.directory);
                } else {
                    command.arg("--data-dir").arg(self.data());
                }
                command.args(self.properties.iter().flat_map(|property| ["--override", property.as_str()]));
                match self.listener_properties(&format!("PLAINTEXT://{}", self.bootstrap())) {
                    None => command.args(["--listen", &self.bootstrap()]),
                    Some(properties) => {
                        command.args(properties.iter().flat_map(|property| ["--override", property.as_str()]))
                    }
                };
                command
            }
            Kind::Kafka => {
                let mut command = Command::new(self.setup.peer.join("start"));
                command.arg(self.data()).arg(self.port.to_string()).env("KAFKA_HEAP_OPTS", KAFKA_JVM);
                let others =
                    format!("PLAINTEXT://{},CONTROLLER://127.0.0.1:{}", self.bootstrap(), self.port + 1);
                command.args(self.listener_properties(&others).unwrap_or_default()).args(&self.properties);
                command
            }
            Kind::Kfake => {
                let mut command = Command::new(self.setup.kfake()?);
                command.arg(self.port.to_string()).arg(self.data());
                command
            }
        };
        command.stdin(Stdio::null()).stdout(self.log()?).stderr(self.log()?);
        self.spawned = Instant::now();
        self.child = Some(command.spawn()?);
        loop {
            if topic::metadata(&self.bootstrap()).is_ok() {
                return Ok(self.since_spawn());
            }
            self.broker()?;
            if self.since_spawn() > START_PATIENCE {
                return Err(io::Error::other(format!("no answer to Metadata: {}", self.log_tail())));
            }
            // Often at first, for precision, and then rarely, to leave the CPU to a JVM.
            thread::sleep(
                (self.since_spawn() / 50).clamp(Duration::from_micros(200), Duration::from_millis(2)),
            );
        }
    }

    /// Stops the broker with SIGTERM, or kills it after the time limit. Returns the resources used since its start.
    ///
    /// # Errors
    /// If the broker was not running, or had to be killed.
    pub fn stop(&mut self) -> io::Result<Usage> {
        let pid = self.broker()?.pid();
        signal("TERM", pid);
        let end = Instant::now() + STOP_PATIENCE;
        while process::runs(pid) {
            if Instant::now() > end {
                self.kill();
                return Err(io::Error::other(format!("{} did not stop in time", self.kind.name())));
            }
            thread::sleep(Duration::from_millis(5));
        }
        // The kernel reports the resources of a zombie until it is waited for.
        let usage = process::usage(pid);
        self.kill();
        usage
    }

    /// Kills the broker with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// Flushes all dirty pages, so that one broker does not pay for the writes of the other.
pub fn sync() {
    rustix::fs::sync();
}

/// Size up to which a bulk load finds its memory at hand.
pub const SETTLED_BYTES: u64 = 1 << 30;

/// Prepares the machine for a load: flushes all dirty pages, and takes the `bytes` of memory that it writes to. Some virtual
/// machines return free memory to their host after a while, and using it again costs more CPU than the load itself. The
/// pages of a file that was removed just before are still there.
///
/// # Errors
/// If the disk is full.
pub fn settle(scratch: &Path, bytes: u64) -> io::Result<()> {
    sync();
    unnamed_file(scratch, bytes).map(drop)
}

/// Creates a file of this size and removes its name, so that nothing is left behind however the process ends.
///
/// # Errors
/// If it cannot be written.
pub fn unnamed_file(directory: &Path, bytes: u64) -> io::Result<File> {
    let path = directory.join(format!("unnamed-{}", uuid::Uuid::new_v4().simple()));
    let mut file = File::options().read(true).write(true).create_new(true).open(&path)?;
    fs::remove_file(&path)?;
    let piece = vec![7; 1 << 20];
    (0..bytes).step_by(piece.len()).try_for_each(|_| file.write_all(&piece))?;
    Ok(file)
}

/// Drops the files of a directory from the page cache, so that they are read from disk. Returns the method used.
pub fn drop_page_cache(directory: &Path) -> &'static str {
    sync();
    forget(directory);
    if fs::write("/proc/sys/vm/drop_caches", "1").is_ok() { "drop_caches" } else { "posix_fadvise" }
}

/// Drops the clean pages of the files of a directory from the page cache.
#[cfg(not(target_os = "linux"))]
pub(crate) fn forget(_: &Path) {
    panic!("benchmarks of cold reads need Linux, which can drop files from the page cache");
}

/// Drops the clean pages of the files of a directory from the page cache.
#[cfg(target_os = "linux")]
pub(crate) fn forget(path: &Path) {
    let Ok(entries) = fs::read_dir(path) else { return };
    for path in entries.flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            forget(&path);
        } else if let Ok(file) = File::open(&path) {
            let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
        }
    }
}
