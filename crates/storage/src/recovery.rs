//! Recovery after a failed write.
//!
//! A failed write stops all writes, because the in-memory state is ahead of the store. RocksDB stays stopped after a
//! single error of a flush, an fsync or a new file, even when the disk works again. So a thread probes the disk
//! directly. Once it can create, allocate and fsync a file, the [database](super::database) is reopened in place, the
//! owners of in-memory state [reload it](RecoveryHandler), and writes are accepted again.
//!
//! Acknowledged writes are in the WAL, at least in the page cache, and RocksDB flushes them to new files when it opens.
//! If a failing disk has lost some of them, the [open](super::opening) records that and the process exits.
//!
//! The process also exits when the store does not recover within [`TIMEOUT`]. A full disk, and a lack of file
//! descriptors or memory, do not count, because they are transient.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::batch::RocksBatch;
use super::database::ReopenableDatabase;
use super::key::StoreKey;
use super::status::StoreStatus;
use super::writer::StoreWriter;
use super::{Durability, options};
use klamm_base::error::StorageError;
use klamm_base::error::explain::{background_error, errno, errno_in};
use klamm_base::meta_properties::store_path;
use klamm_base::platform::{self, Errno};

/// Interval between recovery attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Interval of the checks for failed flushes and compactions.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which the process exits, unless the cause is transient.
const TIMEOUT: Duration = if cfg!(test) { Duration::from_secs(5) } else { Duration::from_secs(60) };
/// Interval of the warnings while the store does not recover.
const WARNING_INTERVAL: Duration = Duration::from_secs(5);
/// Write duration after which the disk is considered unresponsive. Requests that wait for the write time out by then.
pub(crate) const STALL_MS: u64 = 30_000;
/// Number of times that an error has to occur at the same location to count as corruption.
const REPEATS: u32 = 3;
/// Space that opening the database needs in addition to the size of the WAL.
const SPACE_BYTES: u64 = 4 << 20;
/// Number of file descriptors that opening the database needs.
const FILES: usize = 32;

/// Owner of in-memory state that mirrors the store.
pub trait RecoveryHandler: Send + Sync {
    /// Reloads the state from the store after a failed write. The in-memory state may be ahead of the store. No writes
    /// happen during the call.
    ///
    /// # Errors
    /// When the store cannot be read. The call is then retried.
    fn recover(&self) -> Result<(), StorageError>;
}

#[derive(Default)]
pub(crate) struct RepeatedError {
    cause: String,
    /// Number of occurrences in a row.
    count: u32,
}

/// Recovers the store after a failed write.
pub(crate) struct StoreRecoverer {
    pub directory: PathBuf,
    pub(crate) database: Arc<ReopenableDatabase>,
    pub writer: Arc<StoreWriter>,
    pub status: Arc<StoreStatus>,
    /// Callback that reloads the in-memory state.
    pub recovery: Mutex<Option<Weak<dyn RecoveryHandler>>>,
    /// Start of the current outage, excluding time during which the cause was transient.
    pub(crate) failing_since: Mutex<Option<Instant>>,
    /// Last error of a flush or compaction.
    pub(crate) last_background_error: Mutex<RepeatedError>,
    pub(crate) stall_ms: AtomicU64,
    pub(crate) is_stalled: AtomicBool,
}

impl StoreRecoverer {
    /// Checks the store, and recovers it after a failure, until it is closed.
    pub fn run(&self) {
        let mut warned_at: Option<Instant> = None;
        while self.status.sleep(if self.status.has_failed() { RETRY_INTERVAL } else { CHECK_INTERVAL }) {
            self.check_stall();
            if !self.status.has_failed() {
                self.check_background_errors();
                continue;
            }
            if self.status.is_broken() {
                continue;
            }

            match self.try_to_recover() {
                Ok(()) => {
                    *self.failing_since.lock() = None;
                    warned_at = None;
                    tracing::info!("store recovered");
                }
                Err(error) if warned_at.is_none_or(|warned_at| warned_at.elapsed() >= WARNING_INTERVAL) => {
                    tracing::warn!(%error, "store not recovered yet, retrying");
                    warned_at = Some(Instant::now());
                }
                Err(_) => {}
            }
        }
    }

    /// Exits the process after [`TIMEOUT`]. Called from another thread, because a RocksDB call may hang.
    pub(crate) fn check_timeout(&self) {
        let is_overdue =
            self.failing_since.lock().is_some_and(|failing_since| failing_since.elapsed() > TIMEOUT);
        if is_overdue && self.status.has_failed() && !self.status.is_broken() {
            self.give_up(StorageError::Write(format!(
                "it did not recover within {} s of a failed write",
                TIMEOUT.as_secs()
            )));
        }
    }

    fn give_up(&self, error: StorageError) {
        tracing::error!(%error, "store cannot recover, the process must restart");
        self.status.set_broken(error);
    }

    /// Stops all writes after a failed flush or compaction. Otherwise the next write would fail, or would
    /// wait for RocksDB's own recovery, which waits for that write.
    pub(crate) fn check_background_errors(&self) {
        let Ok(rocks) = self.database.rocks() else { return };
        if let Some(damage) = rocks.damage() {
            self.status.set_damage(&damage);
        }
        if rocks.has_damaged_state.load(Ordering::Relaxed) {
            self.status.set_damaged_state();
        }
        if !rocks.suspects.lock().is_empty() {
            self.status.suspected.notify_one();
        }

        if rocks.background_errors() == 0 {
            // A write of the indexer or of reclamation does not go through the writer.
            if let Some(error) = rocks.failure() {
                self.writer.fail(error);
            }
            return;
        }

        let log = store_path(&self.directory).join("LOG");
        let cause = background_error(&log).unwrap_or_else(|| format!("see {}", log.display()));
        if self.is_damage(&cause) {
            self.stop_compactions(&cause);
        }
        self.writer.fail(StorageError::Write(format!("a flush or a compaction failed: {cause}")));
        rocks.cancel_work();
    }

    fn stop_compactions(&self, damage: &str) {
        self.database.disable_compactions();
        self.status.set_damage(damage);
    }

    /// True for an error that reopening the database cannot fix: corrupt data or an unreadable part of a file. New
    /// files get new names, so a repeated error message must refer to an existing file.
    fn is_damage(&self, cause: &str) -> bool {
        let mut last = self.last_background_error.lock();
        if last.cause != cause {
            *last = RepeatedError { cause: cause.to_owned(), count: 0 };
        }
        last.count += 1;

        let is_repeated = last.count >= REPEATS && !errno_in(cause).is_some_and(is_transient);
        cause.starts_with("Corruption") || is_repeated
    }

    /// Refuses records while a write hangs, because producers would only time out, and when SST files pile up.
    fn check_stall(&self) {
        let limit = Duration::from_millis(self.stall_ms.load(Ordering::Relaxed));
        let reason = match self.writer.busy_for() {
            Some(busy_for) if busy_for > limit => Some(format!(
                "the disk is not responding, a write has been running for {} s",
                busy_for.as_secs()
            )),
            _ => self.piled_up_tables(),
        };

        self.is_stalled.store(reason.is_some(), Ordering::Relaxed);
        if self.status.set_stalled(reason.clone()) {
            match reason {
                Some(reason) => tracing::error!(reason, "refusing records"),
                None => tracing::info!("disk is responding again, accepting records"),
            }
        }
    }

    /// Returns the reason for refusing records if too many SST files await a compaction. Without compactions, each flush
    /// adds one that every read has to open, and reads must not run out of descriptors.
    fn piled_up_tables(&self) -> Option<String> {
        if self.database.compacts() {
            return None;
        }

        let tables = self.database.rocks().ok()?.level_0_tables();
        if tables <= options::index_descriptors() {
            return None;
        }
        Some(format!("a corrupt SST file prevents the compaction of {tables} others: replace the disk"))
    }

    /// True while records are refused for one of these reasons.
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Relaxed)
    }

    fn try_to_recover(&self) -> Result<(), StorageError> {
        #[cfg(any(test, feature = "test-util"))]
        self.database.check_refusal()?;

        // In a busy store, a write meets the error of a compaction before the periodic check does.
        if let Some(StorageError::Write(cause)) = self.writer.failure()
            && cause.starts_with("Corruption")
        {
            self.stop_compactions(&cause);
        }

        self.check_disk()?;
        self.reopen_database()?;

        let mut probe = RocksBatch::default();
        probe.delete(StoreKey::WriteProbe.encode());
        self.database.write(probe, Durability::Disk)?;

        // Complete the writes from before the failure first.
        self.writer.wait_for_round();
        let recovery = self.recovery.lock().as_ref().and_then(Weak::upgrade);
        if let Some(recovery) = recovery {
            recovery.recover()?;
        }
        self.writer.resume();
        Ok(())
    }

    /// Tests whether the disk accepts writes. The time until [`TIMEOUT`] runs unless the error is transient.
    fn check_disk(&self) -> Result<(), StorageError> {
        let needed = self.database.unflushed_bytes() + SPACE_BYTES;
        let result = try_disk(&self.directory, needed);

        if result.as_ref().is_err_and(|error| errno(error).is_some_and(is_transient)) {
            *self.failing_since.lock() = None;
        } else {
            self.failing_since.lock().get_or_insert_with(Instant::now);
        }

        result.map_err(|error| {
            StorageError::Write(format!("the disk fails a test write of {needed} bytes: {error}"))
        })
    }

    /// Reopens the database. Gives up for good if it is corrupt or has lost writes.
    fn reopen_database(&self) -> Result<(), StorageError> {
        let error = match self.database.reopen() {
            Ok(true) => return Ok(()),
            Ok(false) => StorageError::Damaged("the disk lost acknowledged writes".to_owned()),
            Err(error) => error,
        };
        if matches!(error, StorageError::Damaged(_)) {
            self.give_up(error.clone());
        }
        Err(error)
    }
}

/// True for a transient error, which can clear without repairing the disk.
fn is_transient(error: Errno) -> bool {
    [Errno::NOSPC, Errno::DQUOT, Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS].contains(&error)
}

/// Probes the operations that opening the database needs: opens files, allocates space, writes and fsyncs. Leaves no
/// file behind.
fn try_disk(directory: &Path, bytes: u64) -> io::Result<()> {
    let mut file = tempfile::tempfile_in(directory)?;
    let files: io::Result<Vec<File>> = (0..FILES).map(|_| file.try_clone()).collect();
    drop(files?);
    platform::allocate(&file, bytes)?;
    file.write_all(&[0; 4096])?;
    file.sync_all()
}
