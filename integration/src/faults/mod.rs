//! Injects disk errors into a running klamm. A small library, compiled with `cc` and loaded by `LD_PRELOAD`, wraps the
//! file functions of the C library and makes selected calls fail.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use tempfile::TempDir;

/// Size of the control file, which the library maps into memory.
const CONTROL_BYTES: usize = 4096;

/// Error numbers of Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Errno {
    Io = 5,
    NoMemory = 12,
    Access = 13,
    TooManyFilesInSystem = 23,
    TooManyFiles = 24,
    NoSpace = 28,
    ReadOnly = 30,
    Quota = 122,
}

/// Selects the calls that fail, and their error.
#[derive(Clone, Copy, Debug)]
pub struct Fault<'a> {
    /// Separated by commas: `open`, `create`, `write`, `read`, `sync`, `range` (`sync_file_range`), `allocate`, `truncate`,
    /// `rename`, `link`, `unlink`, `mkdir`, `close` (of a written file), `stat`, `list` (of a directory), and `tear`: a write
    /// that stores half of its bytes before it fails.
    pub calls: &'a str,
    /// Pattern for the path, in which `*` matches any text, also `/`. A rename or link is matched by the new path.
    pub paths: &'a str,
    /// Error of the call; `None` kills the process at this call.
    pub error: Option<Errno>,
    /// Number of matching calls that succeed first.
    pub skip: u32,
    /// Number of calls that fail; `None` for all until [`Faults::clear`].
    pub times: Option<u32>,
}

/// Lasting condition of a process, which [`Faults::set`] changes. Zero turns it off.
#[derive(Clone, Copy, Debug)]
pub enum Condition {
    /// Rate of writes to blob files, in bytes per second.
    FlushRate,
    /// Seconds that are added to the wall clock.
    ClockOffset,
    /// Seed of short random delays of single threads.
    Delays,
    /// Holds the next flush at its first write to a blob file, so that later ones overtake it. Works once per process.
    HeldFlush,
}

/// Disk errors of one process.
#[derive(Debug)]
pub struct Faults {
    directory: TempDir,
    control: File,
    count: u32,
}

/// The library, compiled once per process.
static LIBRARY: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let directory = TempDir::new().expect("a temporary directory");
    let (source, library) = (directory.path().join("disk.c"), directory.path().join("disk.so"));
    fs::write(&source, include_str!("disk.c")).expect("a file");
    // Wrappers receive null pointers that the headers rule out.
    let options = ["-shared", "-fPIC", "-O1", "-fno-delete-null-pointer-checks", "-o"];
    let compiled = Command::new("cc").args(options).arg(&library).arg(&source).arg("-ldl").output();
    let compiled = compiled.expect("the fault injector needs a C compiler, `cc`");
    let errors = String::from_utf8_lossy(&compiled.stderr);
    assert!(compiled.status.success(), "cannot compile the fault injector, which needs Linux:\n{errors}");
    fs::read(library).expect("the compiled library")
});

/// True for a dynamically linked binary. A static one ignores `LD_PRELOAD`, so it would pass every check without a
/// fault, and a script may start a static one.
///
/// # Panics
/// Without `readelf`.
#[must_use]
pub fn is_injectable(program: &Path) -> bool {
    let headers = Command::new("readelf").arg("--program-headers").arg(program).output();
    let headers = headers.expect("the fault injector needs `readelf`, from binutils");
    String::from_utf8_lossy(&headers.stdout).contains("INTERP")
}

/// Checks that the faults in the environment of `command`, if any, reach `program`.
///
/// # Panics
/// If they do not.
pub fn assert_injectable(command: &Command, program: &Path) {
    assert!(
        !command.get_envs().any(|(name, _)| name == "LD_PRELOAD") || is_injectable(program),
        "cannot inject faults into {}, which is not a dynamically linked binary: use the binary of `make build`",
        program.display()
    );
}

impl Default for Faults {
    fn default() -> Self {
        Self::new()
    }
}

impl Faults {
    /// Creates an injector without a fault.
    ///
    /// # Panics
    /// If the library cannot be compiled, or a file cannot be written.
    #[must_use]
    pub fn new() -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        fs::write(directory.path().join("disk.so"), &*LIBRARY).expect("a file");
        let mut control = File::create_new(directory.path().join("control")).expect("a file");
        control.write_all(&[0; CONTROL_BYTES]).expect("a file can be written");
        fs::write(directory.path().join("conditions"), [0; CONTROL_BYTES]).expect("a file");
        Self { directory, control, count: 0 }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Environment variables for the process.
    #[must_use]
    pub fn environment(&self) -> Vec<(String, String)> {
        let text = |name| self.path(name).to_string_lossy().into_owned();
        let files = [
            ("LD_PRELOAD", "disk.so"),
            ("DISK_FAULTS", "control"),
            ("CONDITIONS", "conditions"),
            ("BOOT_ID", "boot"),
        ];
        files
            .into_iter()
            .filter(|(_, file)| self.path(file).exists())
            .map(|(name, file)| (name.to_owned(), text(file)))
            .collect()
    }

    /// Environment variables with which klamm keeps its writes in the WAL, however old they are. It must be ended with
    /// SIGKILL, as a shutdown waits for the stalled thread.
    #[must_use]
    pub fn without_timed_flushes(&self) -> Vec<(&'static str, String)> {
        let library = self.path("disk.so").display().to_string();
        vec![("LD_PRELOAD", library), ("STALLED_THREAD", "klamm-flusher".to_owned())]
    }

    /// Environment variables with which klamm flushes this many bytes of records per second.
    #[must_use]
    pub fn with_flush_rate(&self, bytes_s: i64) -> Vec<(&'static str, String)> {
        self.set(Condition::FlushRate, bytes_s);
        [("LD_PRELOAD", "disk.so"), ("CONDITIONS", "conditions")]
            .map(|(name, file)| (name, self.path(file).display().to_string()))
            .into()
    }

    /// # Panics
    /// If the file of conditions cannot be written.
    pub fn set(&self, condition: Condition, value: i64) {
        let file = File::options().write(true).open(self.path("conditions"));
        file.and_then(|file| file.write_all_at(&value.to_ne_bytes(), condition as u64 * 8))
            .expect("cannot set a condition");
    }

    /// Gives the next process a new boot id.
    ///
    /// # Panics
    /// If it cannot be written.
    pub fn reboot(&self) {
        fs::read("/proc/sys/kernel/random/uuid")
            .and_then(|id| fs::write(self.path("boot"), id))
            .expect("a boot id");
    }

    /// Injects this fault in place of the previous one.
    ///
    /// # Panics
    /// If the control file cannot be written.
    pub fn inject(&mut self, fault: &Fault<'_>) {
        let Fault { calls, paths, error, skip, times } = *fault;
        let error = error.map_or(0, |error| error as i32);
        let times = times.map_or(-1, i64::from);
        self.write_control(&format!("{calls} {error} {skip} {times} {paths}"));
    }

    /// Lists these calls in [`Self::hits`] without making them fail, in place of the previous fault.
    pub fn trace(&mut self, calls: &str, paths: &str) {
        self.write_control(&format!("{calls} -1 0 -1 {paths}"));
    }

    /// Blocks these calls until the next fault or [`Self::clear`], in place of the previous fault.
    pub fn hang(&mut self, calls: &str, paths: &str) {
        self.write_control(&format!("{calls} -3 0 -1 {paths}"));
    }

    /// Removes the fault.
    pub fn clear(&mut self) {
        self.write_control("none 0 0 0 none");
    }

    fn write_control(&mut self, text: &str) {
        self.count += 1;
        let count = self.count;
        let mut line = format!("{count} {text} {count}\n").into_bytes();
        line.resize(CONTROL_BYTES, 0);
        // The list of failed calls starts anew with each fault.
        let _ = fs::remove_file(self.path("control.hits"));
        self.control.write_all_at(&line, 0).expect("cannot write the control file");
    }

    /// Calls that have failed since the last fault was injected, as `CALL PATH`.
    #[must_use]
    pub fn hits(&self) -> Vec<String> {
        let text = fs::read_to_string(self.path("control.hits")).unwrap_or_default();
        text.lines().map(ToOwned::to_owned).collect()
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    #[test]
    fn faults_need_a_dynamically_linked_binary() {
        let directory = TempDir::new().expect("a temporary directory");
        let (source, program) = (directory.path().join("static.c"), directory.path().join("static"));
        fs::write(&source, "void _start(void) {}").expect("a file");
        let compiled =
            Command::new("cc").args(["-static", "-nostdlib", "-o"]).args([&program, &source]).status();
        assert!(compiled.expect("a C compiler").success());
        let is_accepted = |program: &Path, environment: &[(String, String)]| {
            catch_unwind(|| assert_injectable(Command::new(program).envs(environment.to_vec()), program))
                .is_ok()
        };
        let faults = Faults::new().environment();
        assert!(!is_accepted(&program, &faults));
        assert!(!is_accepted(&source, &faults), "a text file, as a wrapper script is");
        assert!(is_accepted(&program, &[]));
        assert!(is_accepted(&std::env::current_exe().expect("this program"), &faults));
    }
}
