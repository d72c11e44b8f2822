//! Free disk space: refuses writes before the disk is full.
//!
//! A thread checks the free space of the file system, minus what accepted writes will still need. Below a reserve the
//! store refuses produced records, and below half of it also coordinator writes. Metadata, deletions and reclamation
//! may use the rest, because they free space. A refused write got no offset and changed nothing. A write can still
//! fail, for example when another process takes the last byte: see [`recovery`](super::recovery).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::database::ReopenableDatabase;
use super::reclaim_plan::{ReclaimSpace, level_0_bytes};
use super::status::StoreStatus;
use super::writer::StoreWriter;
use klamm_base::error::StorageError;
use klamm_base::platform;

/// The reserve is 1/20 of the file system, and at most 256 MiB. On a disk it is at least what rewriting one blob file
/// needs, up to a quarter of the file system.
const RESERVE_DIVISOR: u64 = 20;
const RESERVE_BYTES_MIN: u64 = 64 << 20;
const RESERVE_BYTES_MAX: u64 = 256 << 20;
/// Writes resume an eighth of the reserve above their limit, because each transition moves leaderships in a cluster.
const HYSTERESIS_DIVISOR: u64 = 8;
/// Space that reclamation leaves to metadata.
const METADATA_BYTES: u64 = 2 << 20;
/// A write needs its size once in the WAL, and again when it is flushed.
const COPIES: u64 = 2;
/// The backlog of flushes grows only to this fraction of the free space, so that its WAL never causes a shortage.
const BACKLOG_DIVISOR: u64 = 16;
/// Free space is checked less often above this multiple of the reserve.
const PLENTY_FACTOR: u64 = 8;
const RELAXED_INTERVAL: Duration = Duration::from_secs(1);
const TIGHT_INTERVAL: Duration = Duration::from_millis(100);
/// Free space before the first check. No write is refused.
const UNKNOWN: u64 = u64::MAX;

/// Purpose of a write, which decides when it is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WritePurpose {
    /// Produced records, which are refused first.
    Records,
    /// State of coordinators, and compaction.
    State,
    /// Metadata and deletions, refused only after a failed write.
    Metadata,
}

impl WritePurpose {
    /// Lowest level at which it is refused.
    fn refusal_level(self) -> u8 {
        match self {
            Self::Records => LOW,
            Self::State => VERY_LOW,
            Self::Metadata => FAILED,
        }
    }
}

// Levels of shortage, in ascending order.
const OPEN: u8 = 0;
const LOW: u8 = 1;
const VERY_LOW: u8 = 2;
const FAILED: u8 = 3;

/// Bytes that are free for new writes, and the part of them that is reserved.
struct SpaceReading {
    free: u64,
    reserve: u64,
}

/// Free space of a data directory, shared by the checking thread and the writers.
pub(crate) struct DiskSpace {
    level: AtomicU8,
    /// Free space, minus what queued and unflushed writes will need.
    free: AtomicU64,
    reserve: AtomicU64,
    /// Bytes that may be committed before the next check. Heavy load could otherwise fill a small disk between checks.
    budget: AtomicI64,
    /// Space that the current reclamation round is using temporarily.
    borrowed: AtomicU64,
    checking: Mutex<()>,
    directory: PathBuf,
    status: Arc<StoreStatus>,
    database: Arc<ReopenableDatabase>,
    writer: Arc<StoreWriter>,
    /// Set by tests to replace the free space.
    #[cfg(any(test, feature = "test-util"))]
    free_override: AtomicU64,
}

impl DiskSpace {
    pub fn new(
        directory: &Path,
        status: Arc<StoreStatus>,
        database: Arc<ReopenableDatabase>,
        writer: Arc<StoreWriter>,
    ) -> Self {
        let disk_space = Self {
            level: AtomicU8::new(OPEN),
            free: AtomicU64::new(UNKNOWN),
            reserve: AtomicU64::new(0),
            budget: AtomicI64::new(i64::MAX),
            borrowed: AtomicU64::new(0),
            checking: Mutex::default(),
            directory: directory.to_owned(),
            status,
            database,
            writer,
            #[cfg(any(test, feature = "test-util"))]
            free_override: AtomicU64::new(UNKNOWN),
        };
        disk_space.check();
        disk_space
    }

    /// Charges a commit of this size to the budget.
    pub fn charge(&self, bytes: usize) {
        self.budget.fetch_sub(i64::try_from(bytes).unwrap_or(0), Ordering::Relaxed);
    }

    /// Returns why a write for this purpose is refused, if it is.
    pub fn refusal(&self, purpose: WritePurpose) -> Option<StorageError> {
        if self.budget.load(Ordering::Relaxed) < 0 {
            self.check();
        }

        if let Some(failure) = self.writer.failure() {
            return Some(failure);
        }
        if self.level.load(Ordering::Acquire) >= purpose.refusal_level() {
            return Some(StorageError::Write(self.shortage()));
        }
        None
    }

    /// Space for reclamation at the last check.
    pub fn reclaim_space(&self) -> ReclaimSpace {
        let bytes = self.free.load(Ordering::Relaxed).saturating_sub(METADATA_BYTES);
        let is_low = self.level.load(Ordering::Acquire) > OPEN;
        ReclaimSpace { bytes, reserve: self.reserve.load(Ordering::Relaxed), is_low }
    }

    /// Accounts for a rewrite, which may use the reserve without causing records to be refused.
    pub fn borrow(&self, bytes: usize) {
        self.borrowed.fetch_add(bytes as u64 * COPIES, Ordering::Relaxed);
    }

    /// Ends a round of reclamation.
    pub(crate) fn reset_borrowed_and_check(&self) {
        self.borrowed.store(0, Ordering::Relaxed);
        self.check();
    }

    /// Current free bytes of the file system. An in-memory store always has space for a compaction.
    pub(crate) fn free_bytes(&self) -> u64 {
        if self.database.memory().is_some() {
            return UNKNOWN;
        }
        platform::volume(&self.directory).map_or(UNKNOWN, |volume| volume.free_bytes)
    }

    /// Describes the lack of space, for error messages.
    fn shortage(&self) -> String {
        let free = self.free.load(Ordering::Relaxed);
        let reserve = self.reserve.load(Ordering::Relaxed);
        format!("the disk is full, {free} bytes are left and {reserve} are reserved")
    }

    #[cfg(any(test, feature = "test-util"))]
    pub fn set_free_bytes(&self, bytes: u64) {
        self.free_override.store(bytes, Ordering::Relaxed);
        self.status.wake();
    }

    /// Measures the free space, and decides which writes are refused until the next check.
    pub fn check(&self) {
        let _checking = self.checking.lock();
        let Some(SpaceReading { free, reserve }) = self.measure() else {
            self.budget.store(i64::MAX, Ordering::Relaxed);
            return;
        };
        self.free.store(free, Ordering::Relaxed);
        self.writer.limit_backlog(free / BACKLOG_DIVISOR);

        // A quarter of the reserve remains for the compaction that ends the round.
        let is_open = self.level.load(Ordering::Acquire) == OPEN;
        let credited = free.saturating_add(self.borrowed.load(Ordering::Relaxed).min(reserve / 4 * 3));
        // Only space that is really free ends a shortage.
        let free = if is_open { credited } else { credited.min(free.max(reserve)) };
        self.reserve.store(reserve, Ordering::Relaxed);

        let margin = |level: u8| {
            if self.level.load(Ordering::Acquire) > level { reserve / HYSTERESIS_DIVISOR } else { 0 }
        };
        let (level, next_threshold) = if free >= reserve + margin(OPEN) {
            (OPEN, Some(reserve))
        } else if free >= reserve / 2 + margin(LOW) {
            (LOW, Some(reserve / 2))
        } else {
            (VERY_LOW, None)
        };
        let budget = next_threshold.and_then(|threshold| i64::try_from((free - threshold) / COPIES).ok());
        self.budget.store(budget.unwrap_or(i64::MAX), Ordering::Relaxed);

        let previous_level = self.level.swap(level, Ordering::AcqRel);
        self.status.set_full((level > OPEN).then(|| self.shortage()), level > LOW);
        if previous_level == OPEN && level > OPEN {
            tracing::error!(free, reserve, "disk nearly full, rejecting writes");
        } else if previous_level > OPEN && level == OPEN {
            tracing::info!(free, "disk has space again, accepting records");
        }
    }

    /// Returns `None` if the free space cannot be determined.
    fn measure(&self) -> Option<SpaceReading> {
        let reserve_for = |size: u64| (size / RESERVE_DIVISOR).min(RESERVE_BYTES_MAX);
        if let Some(memory) = self.database.memory() {
            let free = memory.free_bytes(self.database.rocks().ok()?.bytes());
            return Some(SpaceReading { free, reserve: reserve_for(memory.bytes_max()) });
        }

        // Read this before the free space, so that a concurrent write is counted twice rather than missed.
        let pending = self.writer.queued_bytes() as u64 * COPIES + self.database.unflushed_bytes();
        let volume = platform::volume(&self.directory).ok()?;
        let reserve = reserve_for(volume.total_bytes).max(RESERVE_BYTES_MIN.min(volume.total_bytes / 4));

        #[cfg(any(test, feature = "test-util"))]
        match self.free_override.load(Ordering::Relaxed) {
            UNKNOWN => {}
            free => return Some(SpaceReading { free, reserve }),
        }

        let mut free = volume.free_bytes.saturating_sub(pending);
        if free / PLENTY_FACTOR <= reserve {
            // The next compaction needs the size of level 0.
            let tables = self.database.rocks().and_then(|rocks| rocks.tables()).unwrap_or_default();
            free = free.saturating_sub(level_0_bytes(&tables));
        }
        Some(SpaceReading { free, reserve })
    }

    /// Waits until the next check; returns false when the store closes.
    pub fn sleep_until_next_check(&self) -> bool {
        let reserve = self.reserve.load(Ordering::Relaxed);
        let has_plenty = self.free.load(Ordering::Relaxed) / PLENTY_FACTOR > reserve;
        self.status.sleep(if has_plenty { RELAXED_INTERVAL } else { TIGHT_INTERVAL })
    }
}
