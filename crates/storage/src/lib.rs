//! The store: RocksDB with a single writer. This crate owns a data directory, its keys and its free space. No other
//! crate uses RocksDB directly. Start reading at [`Store::commit`], then `writer`.
//!
//! An *extent* is a run of adjacent record batches of one partition that is stored as one value.
//!
//! - [`key`] defines every persisted key, `options` the options of RocksDB and the reasons for them.
//!   `directory` checks that a data directory belongs to this broker.
//! - [`WriteBatch`] is an atomic list of changes. [`Store::commit`] queues it and returns at once. The writer takes a
//!   round of queued commits, joins adjacent extents ([`WriteBatch::extent`]), keeps only the last value of a key, and
//!   writes everything as one atomic batch. This is group commit, and it adds no latency to an idle store. The writer
//!   fsyncs when a commit of the round asks for [`Durability::Disk`]. A round holds what fits into the CPU cache, or
//!   more when many partitions have little data each. An fsynced round takes everything that is queued, within a bound,
//!   so that many producers share the cost of one fsync.
//! - A [`GroupCommit`] holds commits back in the queue until all requests that arrived together are handled.
//!   One of them then writes the round without waking a thread.
//! - After a failed write the store refuses writes until all in-memory state has been reloaded. That state may be ahead
//!   of the store, and a later successful write would leave a gap. Reads continue. When the disk works again,
//!   `recovery` reopens the `database` in place, or exits the process if that does not help. `disk_space` watches the
//!   free space, so that writes are refused before one fails.
//! - `extents` reads record batches back and caches them. The writer invalidates a partition's cache whenever
//!   its extents change other than by an append.
//! - Every write goes through RocksDB's WAL, and `commits` detects when startup finds less than was acknowledged. A
//!   flush moves record batches to blob files. The `indexer` records where they are, so that the `blob_index` can serve
//!   them as a [`FilePart`] for sendfile. `reclaim` frees the space of deleted records. `legacy` recovers crashed
//!   directories of earlier formats. See `docs/internals/storage.md`.
//! - Backpressure: `commit` never blocks, because its callers hold locks or run on the threads of the async runtime.
//!   Records await [`Store::admit_records`] first, and other writes do not. The write throttle in `throttle` keeps the
//!   queue short.

mod admission;
mod append_checksum;
mod batch;
mod blob_file;
mod blob_index;
mod checkpoint;
mod commits;
mod damage;
mod database;
mod directory;
mod disk_space;
mod extents;
mod file_check;
mod file_marks;
mod file_part;
mod flusher;
mod group_commit;
mod hang;
mod indexer;
mod internal_key;
pub(crate) mod key;
mod legacy;
mod location;
mod log_check;
mod memory;
mod memtable_size;
mod opening;
mod options;
mod pause;
mod quarantine;
mod reclaim;
mod reclaim_plan;
mod recovery;
mod rocks;
mod snapshot;
mod status;
#[cfg(test)]
mod tests;
mod threads;
mod throttle;
mod write_batch;
mod writer;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use admission::AdmissionQueue;
pub use admission::{AdmissionPermit, RecordOrigin};
pub use checkpoint::CHECKPOINTS_DIRECTORY;
use database::ReopenableDatabase;
pub use database::StoreReader;
use disk_space::DiskSpace;
pub use disk_space::WritePurpose;
pub use extents::ExtentIterator;
pub use extents::LargeExtent;
pub use file_check::FileCheck;
pub use file_part::FilePart;
use flusher::MemtableFlusher;
pub use group_commit::GroupCommit;
pub use key::{KeyPrefix, StoreKey};
use klamm_base::error::StorageError;
use klamm_base::error::explain;
pub use klamm_base::meta_properties::MetaProperties;
use klamm_base::meta_properties::StoreOptions;
use klamm_base::types::{Offset, PartitionId};
pub use memory::MemoryFileSystem;
pub use pause::WritePause;
use reclaim::SpaceReclaimer;
pub use recovery::RecoveryHandler;
use recovery::{STALL_MS, StoreRecoverer};
pub use snapshot::StoreSnapshot;
pub use status::StoreHealth;
use status::StoreStatus;
use threads::BackgroundThreads;
pub use write_batch::WriteBatch;
use writer::StoreWriter;

/// Upper bound of the bytes that are queued for the writer before [`Store::admit`] waits.
pub const QUEUE_BYTES: usize = 64 << 20;

/// Folder of a data directory with copies of truncated records.
pub const TRUNCATED_DIRECTORY: &str = "truncated";

const RECLAIM_THREAD: &str = "klamm-reclaim";

/// Kind of failure that a completed write survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Durability {
    /// A process crash or exit.
    Process,
    /// A power loss.
    Disk,
}

/// Space and write stalls of a store, for metrics.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoreUsage {
    /// Size of the SST files and of the live part of the blob files.
    pub live_bytes: u64,
    /// Size of the deleted records in blob files, as far as their keys are compacted.
    pub garbage_bytes: u64,
    /// Size of the memtables.
    pub unflushed_bytes: u64,
    /// Live bytes that were rewritten to reclaim space.
    pub rewritten_bytes: u64,
    /// Time that writes have waited for flushes and compactions.
    pub write_stall: Duration,
    pub is_write_stalled: bool,
}

/// Store of one data directory. Clones share it, and the last one closes it.
#[derive(Clone)]
pub struct Store {
    shared: Arc<StoreInner>,
}

/// Components of a [`Store`], which its clones share.
pub struct StoreInner {
    directory: PathBuf,
    properties: MetaProperties,
    /// Dropped first, so that the threads end before the parts that they use.
    threads: BackgroundThreads,
    recoverer: Arc<StoreRecoverer>,
    reclaimer: Arc<SpaceReclaimer>,
    disk_space: Arc<DiskSpace>,
    admission: AdmissionQueue,
    writer: Arc<StoreWriter>,
    database: Arc<ReopenableDatabase>,
    status: Arc<StoreStatus>,
    has_lost_synced_writes: AtomicBool,
}

impl Store {
    /// Reads the identity of a data directory; `None` for a new one.
    ///
    /// # Errors
    /// When the files cannot be read or are invalid.
    pub fn owner(directory: &Path) -> Result<Option<MetaProperties>, StorageError> {
        klamm_base::meta_properties::owner(directory)
    }

    /// Formats an empty or missing directory before it is opened for the first time.
    ///
    /// # Errors
    /// When the directory is in use or cannot be written. Nothing was changed then.
    pub fn format(directory: &Path, properties: &MetaProperties) -> Result<(), StorageError> {
        directory::format(directory, properties)
    }

    /// Opens the store in a directory, and creates it in an empty or missing one.
    ///
    /// # Errors
    /// When the directory belongs to another broker, is corrupt or cannot be used. Nothing was changed then.
    pub fn open(directory: &Path, options: &StoreOptions) -> Result<Self, StorageError> {
        Self::open_in(directory, options, None)
    }

    /// Like [`Self::open`], but keeps the data in `memory` if given. The directory then holds only `meta.properties`.
    ///
    /// # Errors
    /// See [`Self::open`].
    pub fn open_in(
        directory: &Path,
        options: &StoreOptions,
        memory: Option<MemoryFileSystem>,
    ) -> Result<Self, StorageError> {
        let store = Self::open_without_threads(directory, options, memory)?;
        store.start_threads()?;
        Ok(store)
    }

    /// Like [`Self::open_in`], for a directory that no later process opens. Its commits are not fsynced.
    ///
    /// # Errors
    /// See [`Self::open`].
    pub fn open_temporary(
        directory: &Path,
        options: &StoreOptions,
        memory: Option<MemoryFileSystem>,
    ) -> Result<Self, StorageError> {
        Self::open_buffered(directory, options, memory, Durability::Process, options::WAL_BYTES)
    }

    /// Opens the store of a broker, whose memtables may take `buffer_bytes` under load unless it is in `memory`.
    ///
    /// # Errors
    /// See [`Self::open`].
    pub fn open_buffered(
        directory: &Path,
        options: &StoreOptions,
        memory: Option<MemoryFileSystem>,
        durability_max: Durability,
        buffer_bytes: u64,
    ) -> Result<Self, StorageError> {
        let memtables_max = memory.is_none().then(|| throttle::memtables_in(buffer_bytes));
        let store = Self::open_with(directory, options, memory, durability_max, memtables_max)?;
        store.start_threads()?;
        Ok(store)
    }

    /// Opens the store for a tool. It does not flush, index, reclaim or recover automatically, and a directory of an
    /// earlier format that was shut down gracefully keeps that format until something is written.
    pub fn open_without_threads(
        directory: &Path,
        options: &StoreOptions,
        memory: Option<MemoryFileSystem>,
    ) -> Result<Self, StorageError> {
        Self::open_with(directory, options, memory, Durability::Disk, None)
    }

    fn open_with(
        directory: &Path,
        options: &StoreOptions,
        memory: Option<MemoryFileSystem>,
        durability_max: Durability,
        memtables_max: Option<u32>,
    ) -> Result<Self, StorageError> {
        let properties = directory::claim(directory, options)?;
        let database = Arc::new(ReopenableDatabase::open(
            directory,
            &properties,
            memory,
            durability_max,
            memtables_max,
        )?);
        let has_lost_synced_writes = database.rocks()?.get(internal_key::LOST_SYNCED_WRITES)?.is_some();

        let status = Arc::<StoreStatus>::default();
        let writer = Arc::new(StoreWriter::start(Arc::clone(&database), Arc::clone(&status))?);
        let disk_space = Arc::new(DiskSpace::new(
            directory,
            Arc::clone(&status),
            Arc::clone(&database),
            Arc::clone(&writer),
        ));
        let reclaimer = Arc::new(SpaceReclaimer::new(
            Arc::clone(&database),
            Arc::clone(&disk_space),
            Arc::clone(&status),
        ));
        let recoverer = Arc::new(StoreRecoverer {
            directory: directory.to_owned(),
            database: Arc::clone(&database),
            writer: Arc::clone(&writer),
            status: Arc::clone(&status),
            recovery: Mutex::default(),
            failing_since: Mutex::default(),
            last_background_error: Mutex::default(),
            stall_ms: AtomicU64::new(STALL_MS),
            is_stalled: AtomicBool::new(false),
        });

        let shared = StoreInner {
            directory: directory.to_owned(),
            properties,
            threads: BackgroundThreads::new(Arc::clone(&status)),
            recoverer,
            reclaimer,
            admission: AdmissionQueue::default(),
            disk_space,
            writer,
            database,
            status,
            has_lost_synced_writes: AtomicBool::new(has_lost_synced_writes),
        };
        let store = Self { shared: Arc::new(shared) };
        store.check_or_store_properties()?;
        Ok(store)
    }

    fn start_threads(&self) -> Result<(), StorageError> {
        let StoreInner { threads, recoverer, reclaimer, disk_space, database, status, .. } = &*self.shared;
        database.upgrade()?;

        let disk_space = Arc::clone(disk_space);
        let watchdog = Arc::clone(recoverer);
        threads.start("klamm-space", move || {
            while disk_space.sleep_until_next_check() {
                disk_space.check();
                watchdog.check_timeout();
            }
        })?;

        let recoverer = Arc::clone(recoverer);
        threads.start("klamm-recovery", move || recoverer.run())?;

        let reclaimer = Arc::clone(reclaimer);
        threads.start(RECLAIM_THREAD, move || reclaimer.run())?;

        if database.memory().is_some() {
            return Ok(());
        }

        let flusher =
            MemtableFlusher::new(Arc::clone(database), Arc::clone(&self.shared.writer), Arc::clone(status));
        threads.start("klamm-flusher", move || flusher.run())?;

        let database = Arc::clone(database);
        let status = Arc::clone(status);
        threads.start("klamm-indexer", move || indexer::run(&database, &status))
    }

    /// Compares `meta.properties` with the copy in the store, or writes that copy if there is none.
    fn check_or_store_properties(&self) -> Result<(), StorageError> {
        let properties = &self.shared.properties;
        match self.get(&StoreKey::MetaProperties)? {
            Some(stored) if properties.is_text(&stored) => Ok(()),
            Some(_) => Err(StorageError::Mismatch {
                directory: self.shared.directory.clone(),
                problem: "has a modified meta.properties file: undo the change".to_owned(),
            }),
            None => {
                let directory = self.directory();
                if self.shared.database.durability_max == Durability::Disk {
                    directory::sync_new_directory(directory)
                        .map_err(|error| explain::unusable(directory, &error))?;
                }

                let mut ops = WriteBatch::new();
                ops.put(&StoreKey::MetaProperties, properties.render());
                self.commit_blocking(ops, Durability::Disk)
            }
        }
    }

    /// Identity of the data directory.
    pub fn properties(&self) -> &MetaProperties {
        &self.shared.properties
    }

    pub fn directory(&self) -> &Path {
        &self.shared.directory
    }

    /// Reads the value of a key.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn get(&self, key: &StoreKey) -> Result<Option<Bytes>, StorageError> {
        self.reader()?.get(key)
    }

    /// Opens a reader. The database cannot be closed or reopened while a reader exists, so drop it soon.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn reader(&self) -> Result<StoreReader, StorageError> {
        self.shared.database.reader()
    }

    /// Returns the last cached extent that starts at or before `offset`. It may end before `offset`: the
    /// caller checks that.
    pub fn cached_extent(&self, partition: PartitionId, offset: Offset) -> Option<Bytes> {
        self.shared.database.extent_cache().at(partition, offset)
    }

    /// Frees the cached extents if none was added since the previous call.
    pub fn expire_cache(&self) {
        self.shared.database.extent_cache().expire();
    }

    /// Returns the part of a blob file with the extent that holds `offset`, if that is large, flushed and in the page
    /// cache. It may end before `offset`: the caller checks that. Does not block.
    pub fn extent_in_file(&self, partition: PartitionId, offset: Offset) -> Option<FilePart> {
        self.locate_extent(partition, offset).map(|(_, part)| part)
    }

    /// Like [`Self::extent_in_file`], and also returns the extent's offsets.
    pub fn locate_extent(&self, partition: PartitionId, offset: Offset) -> Option<(Range<Offset>, FilePart)> {
        let rocks = self.shared.database.rocks().ok()?;
        rocks.index()?.locate(&rocks, partition, offset)
    }

    /// Returns a function that loads large, flushed extents into the page cache for [`Self::extent_in_file`], given a
    /// start offset and size limit per partition. The function blocks on the disk. `None` if there is nothing to load.
    pub fn load_extents(
        &self,
        ranges: &[(PartitionId, Offset, usize)],
    ) -> Option<impl FnOnce() + Send + use<>> {
        let rocks = self.shared.database.rocks().ok()?;
        if !rocks.index()?.needs_load(&rocks, ranges) {
            return None;
        }

        let ranges = ranges.to_vec();
        Some(move || {
            if let Some(index) = rocks.index() {
                index.load(&rocks, &ranges);
            }
        })
    }

    /// Queues changes after all earlier ones.
    pub fn commit(&self, ops: WriteBatch, durability: Durability) -> CommitFuture {
        let (sender, receiver) = oneshot::channel();
        self.commit_then(ops, durability, move |result| {
            // The receiver is gone when nobody waits for the result.
            let _ = sender.send(result);
        });
        CommitFuture { receiver }
    }

    /// Queues changes, and calls `then` with the result. The writer calls the callbacks in commit order, so they must
    /// be quick. A closed store drops the callback without calling it.
    pub fn commit_then(
        &self,
        ops: WriteBatch,
        durability: Durability,
        then: impl FnOnce(Result<(), StorageError>) + Send + 'static,
    ) {
        self.shared.disk_space.charge(ops.bytes);
        self.shared.writer.push(ops, durability, false, Box::new(then));
    }

    /// Queues changes and blocks until they are stored. Only for rare changes, and never while holding a lock that a
    /// completion callback takes.
    ///
    /// # Errors
    /// When they cannot be written.
    pub fn commit_blocking(&self, ops: WriteBatch, durability: Durability) -> Result<(), StorageError> {
        self.start_blocking_commit(ops, durability)()
    }

    /// Queues changes, and returns a function that blocks until they are stored. They do not wait for an open
    /// [`GroupCommit`], whose owner may need a lock that the caller holds.
    pub fn start_blocking_commit(
        &self,
        ops: WriteBatch,
        durability: Durability,
    ) -> impl FnOnce() -> Result<(), StorageError> + Send + use<> {
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        // The receiver is gone when nobody waits for the result.
        let completion = Box::new(move |result| drop(sender.send(result)));
        self.shared.disk_space.charge(ops.bytes);
        self.shared.writer.push(ops, durability, true, completion);
        move || receiver.recv().unwrap_or_else(|_| Err(closed_error()))
    }

    /// Holds back later commits until the group is written or dropped, or a thread blocks on one.
    pub fn group_commit(&self) -> GroupCommit {
        GroupCommit::begin(&self.shared)
    }

    /// Blocks until the write in progress is done. No other starts until the result is dropped.
    pub fn pause_writes(&self) -> WritePause {
        WritePause::begin(&self.shared)
    }

    /// Returns why writes for this purpose are refused now: the disk is nearly full, or a write has failed. Call this
    /// before changing anything in memory.
    pub fn refusal(&self, purpose: WritePurpose) -> Option<StorageError> {
        if let Some(refusal) = self.shared.disk_space.refusal(purpose) {
            return Some(refusal);
        }
        if purpose == WritePurpose::Records && self.shared.recoverer.is_stalled() {
            return self.shared.status.stalled().map(StorageError::Write);
        }
        None
    }

    /// Registers the callback that reloads state from the store after a failed write.
    pub fn on_recovery(&self, recovery: Weak<dyn RecoveryHandler>) {
        *self.shared.recoverer.recovery.lock() = Some(recovery);
    }

    /// Returns the error that stopped all writes, if there is one.
    pub fn failure(&self) -> Option<StorageError> {
        self.shared.writer.failure()
    }

    /// Subscribes to the health of the store.
    pub fn health(&self) -> watch::Receiver<StoreHealth> {
        self.shared.status.health()
    }

    /// Resolves when this process can no longer write the store. The caller then exits with an error, so that
    /// a supervisor restarts the broker. Never resolves when the store is closed first.
    pub fn broken(&self) -> impl Future<Output = StorageError> + Send + use<> {
        self.shared.status.broken()
    }

    /// Frees the space of deleted extents now, as the store does automatically a moment after a deletion. Blocks.
    ///
    /// # Errors
    /// When the store cannot be read or written. Deleted data stays deleted.
    pub fn reclaim(&self) -> Result<(), StorageError> {
        self.shared.reclaimer.pass(&*self.shared.database.rocks()?, SystemTime::now())
    }

    /// Returns the space that the store uses, and its write stalls.
    pub fn usage(&self) -> StoreUsage {
        let StoreInner { database, reclaimer, writer, admission, .. } = &*self.shared;
        let usage = database.usage();
        let write_stall = usage.write_stall + admission.stalled();
        let is_write_stalled = usage.is_write_stalled || (admission.has_waiters() && writer.is_behind());
        StoreUsage { rewritten_bytes: reclaimer.rewritten_bytes(), write_stall, is_write_stalled, ..usage }
    }

    /// True if startup found that fsynced writes were missing, until [`Self::clear_lost_synced_writes`].
    pub fn has_lost_synced_writes(&self) -> bool {
        self.shared.has_lost_synced_writes.load(Ordering::Relaxed)
    }

    /// Records that the node has caught up after a loss of fsynced writes.
    pub fn clear_lost_synced_writes(&self) -> CommitFuture {
        self.shared.has_lost_synced_writes.store(false, Ordering::Relaxed);
        let mut ops = WriteBatch::new();
        ops.list.push(write_batch::WriteOp::Delete { key: internal_key::LOST_SYNCED_WRITES.to_vec() });
        self.commit(ops, Durability::Disk)
    }

    /// Checks the free space. The result applies to every write after this call.
    pub fn look_at_space(&self) {
        self.shared.disk_space.check();
        self.shared.status.wake();
    }

    /// Writes everything that is queued and flushes the memtables, so that the next startup has nothing to replay.
    /// Later commits fail. Blocks.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn close(&self) -> Result<(), StorageError> {
        self.shared.status.stop();
        self.shared.threads.join(|name| name != RECLAIM_THREAD);
        self.shared.writer.stop();

        let finished = self.shared.database.rocks().and_then(|rocks| {
            let finished = rocks.finish();
            // This cancels a long compaction. It must follow the flush, which it would also cancel.
            rocks.cancel_work();
            finished
        });

        self.shared.threads.stop();
        finished
    }

    /// Records a loss of fsynced writes, as startup does.
    #[cfg(any(test, feature = "test-util"))]
    pub fn set_lost_synced_writes(&self) {
        self.shared.database.rocks().and_then(|rocks| rocks.mark_unclean(true)).expect("the store works");
        self.shared.has_lost_synced_writes.store(true, Ordering::Relaxed);
    }

    /// Flushes, and indexes all blob files.
    #[cfg(any(test, feature = "test-util"))]
    pub fn flush_and_index(&self) {
        let rocks = self.shared.database.rocks().expect("the store works");
        rocks.flush().expect("the disk works");
        let mut indexer = indexer::BlobIndexer::default();
        while indexer.index_new_files(&rocks, || false).expect("the disk works") {}
    }

    /// Makes every later write fail with a full disk, or succeed again.
    #[cfg(any(test, feature = "test-util"))]
    pub fn fail_writes(&self, fail: bool) {
        self.shared.database.fail_writes(fail);
    }

    /// Changes the duration after which a write counts as stalled.
    #[cfg(test)]
    fn set_stall_ms(&self, stall_ms: u64) {
        self.shared.recoverer.stall_ms.store(stall_ms, Ordering::Relaxed);
    }

    /// Number of fsynced writes.
    #[cfg(any(test, feature = "test-util"))]
    pub fn syncs(&self) -> u64 {
        self.shared.database.syncs()
    }

    /// Overrides the number of free bytes on the disk.
    #[cfg(any(test, feature = "test-util"))]
    pub fn set_free_bytes(&self, bytes: u64) {
        self.shared.disk_space.set_free_bytes(bytes);
    }
}

fn closed_error() -> StorageError {
    StorageError::Write("it is closed".to_owned())
}

/// Pending result of a commit. The write happens whether or not this is awaited.
#[derive(Debug)]
pub struct CommitFuture {
    receiver: oneshot::Receiver<Result<(), StorageError>>,
}

impl Future for CommitFuture {
    type Output = Result<(), StorageError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let received = ready!(Pin::new(&mut self.receiver).poll(context));
        Poll::Ready(received.unwrap_or_else(|_| Err(closed_error())))
    }
}
