//! RocksDB database that can be closed and reopened while the store stays in use.
//!
//! RocksDB stops all writes after most disk errors, and stays stopped when the cause is gone. A reopened database is
//! consistent, so reopening is how the store recovers from all of them.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};

use super::batch::RocksBatch;
use super::extents::{ExtentCache, ExtentIterator, LARGE_EXTENT_BYTES, LargeExtent};
use super::rocks::RocksDatabase;
use super::{Durability, KeyPrefix, MemoryFileSystem, StoreKey, StoreUsage, directory, legacy};
use klamm_base::error::StorageError;
use klamm_base::error::explain::unusable;
use klamm_base::meta_properties::MetaProperties;
use klamm_base::types::{Offset, PartitionId};

/// How long open readers may delay closing the database before new ones are refused.
const READER_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval for polling open readers.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a new reader waits for the database to be reopened.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct ReopenableDatabase {
    directory: PathBuf,
    /// Properties of the directory, until it is known to have the current format.
    to_upgrade: Mutex<Option<MetaProperties>>,
    memory: Option<MemoryFileSystem>,
    /// A temporary store need not survive a power loss.
    pub(crate) durability_max: Durability,
    /// Memory budget of a broker, in memtables; `None` for a tool and for a store in memory.
    pub(crate) memtables_max: Option<u32>,
    state: Mutex<DatabaseState>,
    /// Lock on the files of an on-disk store. Dropped after the database.
    _lock: Option<File>,
    changed: Condvar,
    cache: Arc<ExtentCache>,
    /// False after compactions found corrupt data.
    compacts: AtomicBool,
    /// Number of the last commit when the database was closed.
    written: AtomicU64,
    /// Usage when the database was closed.
    closed: Mutex<StoreUsage>,
    /// Set by tests to make writes fail.
    #[cfg(any(test, feature = "test-util"))]
    refuses: AtomicBool,
    /// Number of fsynced writes.
    #[cfg(any(test, feature = "test-util"))]
    syncs: AtomicU64,
}

enum DatabaseState {
    Open(Arc<RocksDatabase>),
    /// Closed, and about to be opened.
    Opening,
    /// Cannot be opened, or waits for readers before it is closed.
    Refused(StorageError),
}

impl ReopenableDatabase {
    pub fn open(
        directory: &Path,
        properties: &MetaProperties,
        memory: Option<MemoryFileSystem>,
        durability_max: Durability,
        memtables_max: Option<u32>,
    ) -> Result<Self, StorageError> {
        let lock = if memory.is_none() { Some(directory::lock(directory)?) } else { None };
        if memory.is_none() {
            legacy::recover(directory, properties)?;
        }

        let rocks = RocksDatabase::open_buffered(directory, true, memory.as_ref(), memtables_max)?;
        Ok(Self {
            _lock: lock,
            directory: directory.to_owned(),
            to_upgrade: Mutex::new(Some(properties.clone())),
            memory,
            durability_max,
            memtables_max,
            state: Mutex::new(DatabaseState::Open(Arc::new(rocks))),
            changed: Condvar::new(),
            cache: Arc::default(),
            compacts: AtomicBool::new(true),
            written: AtomicU64::new(0),
            closed: Mutex::default(),
            #[cfg(any(test, feature = "test-util"))]
            refuses: AtomicBool::new(false),
            #[cfg(any(test, feature = "test-util"))]
            syncs: AtomicU64::new(0),
        })
    }

    /// In-memory file system, if the store is not on disk.
    pub fn memory(&self) -> Option<&MemoryFileSystem> {
        self.memory.as_ref()
    }

    pub(crate) fn extent_cache(&self) -> &ExtentCache {
        &self.cache
    }

    /// Opens a reader. Waits while the database is being reopened.
    pub fn reader(&self) -> Result<StoreReader, StorageError> {
        let deadline = Instant::now() + REOPEN_TIMEOUT;
        let mut state = self.state.lock();
        loop {
            match &*state {
                DatabaseState::Open(rocks) => {
                    return Ok(StoreReader { rocks: Arc::clone(rocks), cache: Arc::clone(&self.cache) });
                }
                DatabaseState::Refused(error) => return Err(error.clone()),
                DatabaseState::Opening => {
                    if self.changed.wait_until(&mut state, deadline).timed_out() {
                        return Err(reopening_error());
                    }
                }
            }
        }
    }

    /// Returns the database if it is open.
    pub(crate) fn rocks(&self) -> Result<Arc<RocksDatabase>, StorageError> {
        match &*self.state.lock() {
            DatabaseState::Open(rocks) => Ok(Arc::clone(rocks)),
            DatabaseState::Opening => Err(reopening_error()),
            DatabaseState::Refused(error) => Err(error.clone()),
        }
    }

    pub fn write(&self, batch: RocksBatch, durability: Durability) -> Result<(), StorageError> {
        let durability = durability.min(self.durability_max);
        #[cfg(any(test, feature = "test-util"))]
        {
            self.check_refusal()?;
            self.syncs.fetch_add(u64::from(durability == Durability::Disk), Ordering::Relaxed);
        }
        self.upgrade()?;
        self.rocks()?.write(batch, durability)
    }

    /// Marks the directory with the current format. Must precede the first write.
    pub fn upgrade(&self) -> Result<(), StorageError> {
        let mut to_upgrade = self.to_upgrade.lock();
        if let Some(properties) = &*to_upgrade {
            directory::upgrade(&self.directory, properties)
                .map_err(|error| unusable(&self.directory, &error))?;
            *to_upgrade = None;
        }
        Ok(())
    }

    /// Invalidates a partition's cached extents after a change other than an append.
    pub(crate) fn invalidate(&self, partition: PartitionId) {
        if let Ok(rocks) = self.rocks()
            && let Some(index) = rocks.index()
        {
            index.forget(partition, Offset::MIN);
        }
        self.cache.invalidate(partition);
    }

    /// Disk space that a flush or the next open needs for data that is only in the WAL.
    pub fn unflushed_bytes(&self) -> u64 {
        match self.rocks() {
            Ok(rocks) => rocks.unflushed_bytes(),
            Err(_) => self.closed.lock().unflushed_bytes,
        }
    }

    /// Returns the sizes of the database, and its write stalls since process startup.
    pub fn usage(&self) -> StoreUsage {
        let open = self.rocks().map(|rocks| rocks.usage());
        let closed = *self.closed.lock();
        match open {
            Ok(open) => StoreUsage { write_stall: closed.write_stall + open.write_stall, ..open },
            Err(_) => closed,
        }
    }

    /// True if compactions are enabled.
    pub fn compacts(&self) -> bool {
        self.compacts.load(Ordering::Relaxed)
    }

    /// Disables compactions, starting with the next [`Self::reopen`].
    pub(crate) fn disable_compactions(&self) {
        self.compacts.store(false, Ordering::Relaxed);
    }

    /// Closes the database when its readers are done, and opens it again. Returns true if no write was lost.
    /// When it cannot be opened, reads fail until a later call succeeds.
    pub fn reopen(&self) -> Result<bool, StorageError> {
        self.close();
        let opened = RocksDatabase::open_buffered(
            &self.directory,
            self.compacts(),
            self.memory.as_ref(),
            self.memtables_max,
        );

        // Cached extents may be newer than the reopened database.
        self.cache.clear();

        let mut state = self.state.lock();
        let result = match opened {
            Ok(rocks) => {
                let has_all_writes = rocks.written() >= self.written.load(Ordering::Relaxed);
                *state = DatabaseState::Open(Arc::new(rocks));
                Ok(has_all_writes)
            }
            Err(error) => {
                *state = DatabaseState::Refused(error.clone());
                Err(error)
            }
        };

        drop(state);
        self.changed.notify_all();
        result
    }

    /// Closes the database when its readers are done. Does nothing if it is closed already.
    pub fn close(&self) {
        let Some(rocks) = self.take() else { return };
        self.written.fetch_max(rocks.written(), Ordering::Relaxed);

        let usage = rocks.usage();
        let mut closed = self.closed.lock();
        *closed = StoreUsage {
            write_stall: closed.write_stall + usage.write_stall,
            is_write_stalled: false,
            ..usage
        };
    }

    /// Takes the database out of the state when nobody else holds it; `None` if it is closed already.
    fn take(&self) -> Option<RocksDatabase> {
        // Cancel running compactions and unblock their callers. Readers can continue while this blocks.
        self.rocks().ok()?.cancel_work();

        let began = Instant::now();
        let mut held = None;
        loop {
            let mut state = self.state.lock();
            let rocks = match held.take() {
                Some(rocks) => rocks,
                None => match std::mem::replace(&mut *state, DatabaseState::Opening) {
                    DatabaseState::Open(rocks) => rocks,
                    DatabaseState::Opening | DatabaseState::Refused(_) => return None,
                },
            };

            match Arc::try_unwrap(rocks) {
                Ok(rocks) => {
                    *state = DatabaseState::Opening;
                    return Some(rocks);
                }
                // Refuse new readers immediately: their caller may hold another reader and would deadlock.
                Err(rocks) if began.elapsed() > READER_TIMEOUT => {
                    *state = DatabaseState::Refused(reopening_error());
                    held = Some(rocks);
                }
                Err(rocks) => *state = DatabaseState::Open(rocks),
            }

            drop(state);
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    #[cfg(any(test, feature = "test-util"))]
    pub fn syncs(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    #[cfg(any(test, feature = "test-util"))]
    pub(crate) fn check_refusal(&self) -> Result<(), StorageError> {
        if self.refuses.load(Ordering::Relaxed) {
            return Err(StorageError::Write("No space left on device".to_owned()));
        }
        Ok(())
    }

    #[cfg(any(test, feature = "test-util"))]
    pub fn fail_writes(&self, fail: bool) {
        self.refuses.store(fail, Ordering::Relaxed);
    }
}

fn reopening_error() -> StorageError {
    StorageError::Write("it is being reopened after a failed write".to_owned())
}

/// Reader of the database. The database stays open while a reader exists.
pub struct StoreReader {
    rocks: Arc<RocksDatabase>,
    cache: Arc<ExtentCache>,
}

impl StoreReader {
    /// Reads the value of a key.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn get(&self, key: &StoreKey) -> Result<Option<Bytes>, StorageError> {
        self.rocks.get(&key.encode()).map_err(|error| self.record_damage(error))
    }

    /// Flags the state of logs and coordinators as damaged if this error means corruption. Returns the error.
    fn record_damage(&self, error: StorageError) -> StorageError {
        self.rocks.has_damaged_state.fetch_or(matches!(error, StorageError::Damaged(_)), Ordering::Relaxed);
        error
    }

    /// Iterates over a snapshot of the keys with this prefix, in order. Use [`Self::extents`] for
    /// [`StoreKey::Extent`], whose values are large.
    pub fn scan(&self, prefix: &KeyPrefix) -> impl Iterator<Item = Result<(StoreKey, Bytes), StorageError>> {
        self.scan_range(prefix.encode(), prefix.end())
    }

    /// Iterates over a snapshot of the keys with this prefix, starting at `from`.
    pub fn scan_from(
        &self,
        from: &StoreKey,
        prefix: &KeyPrefix,
    ) -> impl Iterator<Item = Result<(StoreKey, Bytes), StorageError>> {
        self.scan_range(from.encode(), prefix.end())
    }

    fn scan_range(
        &self,
        from: Vec<u8>,
        end: Vec<u8>,
    ) -> impl Iterator<Item = Result<(StoreKey, Bytes), StorageError>> {
        self.rocks.scan(from, end).map(|item| {
            let (key, value) = item.map_err(|error| self.record_damage(error))?;
            let key = StoreKey::decode(&key)
                .ok_or_else(|| StorageError::Damaged(format!("unknown key {key:02x?}")))?;
            Ok((key, value))
        })
    }

    /// Reads and caches the extent that holds `offset` straight from its blob file, if it is large and flushed. It may
    /// end before `offset`: the caller checks that.
    pub fn recent_extent(&self, partition: PartitionId, offset: Offset) -> Option<Bytes> {
        self.recent_extent_within(partition, offset, usize::MAX)
    }

    /// Like [`Self::recent_extent`], but does not read a [`LargeExtent`] of more than `bytes_max`.
    pub fn recent_extent_within(
        &self,
        partition: PartitionId,
        offset: Offset,
        bytes_max: usize,
    ) -> Option<Bytes> {
        let generation = self.cache.generation();
        let bytes_max = bytes_max.max(LARGE_EXTENT_BYTES);
        let (base_offset, batches) =
            self.rocks.index()?.read_within(&self.rocks, partition, offset, bytes_max)?;
        Some(self.cache.keep_or_share(partition, base_offset, batches, generation))
    }

    /// Returns the first large extent that holds or follows `offset`, unless more than `within_bytes` precede it.
    /// [`Self::extents`] loads each extent that it reaches, so a reader with a limit asks this first.
    pub fn next_large_extent(
        &self,
        partition: PartitionId,
        offset: Offset,
        within_bytes: usize,
    ) -> Option<LargeExtent> {
        LargeExtent::next(&self.rocks, partition, offset, within_bytes)
    }

    /// Iterates over a snapshot of a partition's extents, starting at the one that holds `offset`.
    pub fn extents(&self, partition: PartitionId, offset: Offset) -> ExtentIterator<'_> {
        ExtentIterator::new(&self.rocks, &self.cache, partition, offset)
    }

    /// Iterates over a snapshot of a partition's extents whose base offset is above `offset`.
    pub fn extents_after(&self, partition: PartitionId, offset: Offset) -> ExtentIterator<'_> {
        ExtentIterator::after(&self.rocks, &self.cache, partition, offset)
    }
}
