//! Observes a broker from outside: the bytes that it writes, and the disk space that it holds.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use crate::process::{Written, written};
use crate::server::Server;

/// A store is quiet after this time without writes. Longer than the age at which it flushes a memtable.
pub(super) const QUIET: Duration = Duration::from_secs(12);
/// Writes that do not end a quiet period, such as log lines and wake-ups of threads.
const QUIET_BYTES_MAX: u64 = 256 << 10;
/// Time limit until a store is quiet.
const QUIET_PATIENCE: Duration = Duration::from_secs(600);
/// Interval between two observations.
pub(super) const POLL: Duration = Duration::from_millis(100);

/// Detects the end of a broker's writes.
struct Activity {
    /// Time and counters at the start of the quiet period.
    since: (Instant, Written),
}

impl Activity {
    fn is_quiet(&mut self, now: Instant, written: Written) -> bool {
        if written.since(self.since.1).larger() > QUIET_BYTES_MAX {
            self.since = (now, written);
        }
        now - self.since.0 >= QUIET
    }
}

/// Course of the disk use after a deletion.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Space {
    /// Disk use at the last observation.
    pub(super) bytes: u64,
    /// Highest disk use.
    pub(super) peak_bytes: u64,
    /// Time from which the disk use stayed within the bound; `None` while it is above.
    pub(super) within_after: Option<Duration>,
}

impl Space {
    fn observe(&mut self, elapsed: Duration, bytes: u64, bound: u64) {
        self.bytes = bytes;
        self.peak_bytes = self.peak_bytes.max(bytes);
        self.within_after = (bytes <= bound).then(|| self.within_after.unwrap_or(elapsed));
    }
}

/// A running broker under observation.
pub(crate) struct Watch {
    pid: u32,
    data: PathBuf,
}

impl Watch {
    pub(crate) fn new(server: &Server) -> io::Result<Self> {
        Ok(Self { pid: server.broker()?.pid(), data: server.data() })
    }

    /// Bytes written since the start of the broker.
    pub(super) fn written(&self) -> io::Result<Written> {
        written(self.pid)
    }

    /// Allocated bytes of the data directory, including deleted files that the broker still has open.
    pub(crate) fn disk_bytes(&self) -> u64 {
        allocated(&self.data) + allocated_by_deleted(self.pid, &self.data)
    }

    /// Waits until the store is quiet. Returns the bytes written since the start of the broker.
    pub(super) fn until_quiet(&self) -> io::Result<Written> {
        self.until(|is_quiet| is_quiet)
    }

    /// Observes the disk use after a deletion at `start`, until the store is quiet and within `bound`, or until `limit`
    /// has passed above it.
    pub(super) fn until_reclaimed(&self, start: Instant, bound: u64, limit: Duration) -> io::Result<Space> {
        let mut space = Space::default();
        self.until(|is_quiet| {
            space.observe(start.elapsed(), self.disk_bytes(), bound);
            if space.within_after.is_some() { is_quiet } else { start.elapsed() > limit }
        })?;
        Ok(space)
    }

    fn until(&self, mut is_done: impl FnMut(bool) -> bool) -> io::Result<Written> {
        let start = Instant::now();
        let mut activity = Activity { since: (start, self.written()?) };
        while start.elapsed() < QUIET_PATIENCE {
            let written = self.written()?;
            if is_done(activity.is_quiet(Instant::now(), written)) {
                return Ok(written);
            }
            thread::sleep(POLL);
        }
        Err(io::Error::other(format!("the broker still writes after {QUIET_PATIENCE:?}")))
    }
}

/// Allocated bytes of a file or a directory tree. Files that disappear meanwhile count as 0.
pub(crate) fn allocated(path: &Path) -> u64 {
    let Ok(metadata) = fs::symlink_metadata(path) else { return 0 };
    let entries = metadata.is_dir().then(|| fs::read_dir(path).ok()).flatten().into_iter().flatten();
    metadata.blocks() * 512 + entries.flatten().map(|entry| allocated(&entry.path())).sum::<u64>()
}

/// Allocated bytes of the files that were deleted from a directory tree, and that a process still has open.
fn allocated_by_deleted(pid: u32, directory: &Path) -> u64 {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let mut files: Vec<_> = descriptors
        .map(|descriptor| descriptor.path())
        .filter(|link| fs::read_link(link).is_ok_and(|target| target.starts_with(directory)))
        .filter_map(|link| fs::metadata(link).ok())
        .filter(|file| file.nlink() == 0)
        .map(|file| (file.ino(), file.blocks() * 512))
        .collect();
    files.sort_unstable();
    files.dedup_by_key(|(inode, _)| *inode);
    files.iter().map(|(_, bytes)| bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::unnamed_file;

    #[test]
    fn large_writes_restart_the_quiet_period() {
        let start = Instant::now();
        let mut activity = Activity { since: (start, Written::default()) };
        let mut is_quiet = |seconds, wchar| {
            activity.is_quiet(start + Duration::from_secs(seconds), Written { wchar, ..Written::default() })
        };
        assert!(!is_quiet(10, 1 << 20));
        assert!(!is_quiet(21, 1 << 20));
        assert!(is_quiet(22, (1 << 20) + 4_096));
    }

    #[test]
    fn disk_use_must_stay_within_the_bound() {
        let mut space = Space::default();
        for (seconds, bytes) in [(0, 200), (1, 90), (2, 250), (3, 100), (4, 50)] {
            space.observe(Duration::from_secs(seconds), bytes, 100);
        }
        assert_eq!((space.bytes, space.peak_bytes), (50, 250));
        assert_eq!(space.within_after, Some(Duration::from_secs(3)));
    }

    #[test]
    fn a_deleted_file_counts_once_while_it_is_open() {
        let directory = std::env::temp_dir().join(format!("bench-{}", uuid::Uuid::new_v4().simple()));
        fs::create_dir(&directory).expect("a directory");
        let watch = Watch { pid: std::process::id(), data: directory.canonicalize().expect("its path") };
        let file = unnamed_file(&directory, 1 << 20).expect("a file");
        let files = (file.try_clone().expect("a second descriptor"), file);
        let while_open = watch.disk_bytes();
        drop(files);
        let after = watch.disk_bytes();
        fs::remove_dir(&directory).expect("an empty directory");
        assert!((1 << 20..2 << 20).contains(&while_open) && after < 1 << 20, "{while_open}, {after}");
    }
}
