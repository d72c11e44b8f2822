//! The writer: takes queued commits, joins them, and writes them as one batch.
//!
//! The commits that are written together are a round. One round is written at a time, in the order of the queue.
//! The writer thread does it, except for a small round that a [`GroupCommit`](super::GroupCommit) writes on its
//! own thread: waking the writer thread and being woken by it costs several times as much as writing a small batch.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::Notify;

use super::batch::RocksBatch;
use super::database::ReopenableDatabase;
use super::key::StoreKey;
use super::memtable_size::MemtableLimits;
use super::status::StoreStatus;
use super::throttle::{MemtableUsage, WriteThrottle, memtables_in};
use super::write_batch::{ExtentOp, WriteOp};
use super::{Durability, WriteBatch, closed_error};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, PartitionId, TimestampMs};

/// Target size of a round with large extents. A larger round has larger extents, each of which costs a few system
/// calls, but it uses more memory.
const ROUND_BYTES_TARGET: usize = 2 << 20;
/// Average extent size that a round should reach, because each extent costs a few microseconds, whatever its
/// size.
const EXTENT_BYTES_TARGET: usize = 64 << 10;
/// Size limit of a round. It applies when many partitions have little data each, and to fsynced rounds, as an fsync
/// costs the same for any size. Small enough to keep the queue moving.
const ROUND_BYTES_MAX: usize = 8 << 20;
/// A group commit leaves more than this to the writer thread, which can write while further requests arrive.
const GROUP_BYTES_MAX: usize = 32 << 10;
/// After this much, a group commit leaves a round to the writer thread, which checks the flushes. Far less than a
/// memtable, so that no caller's thread runs into a write stall.
const BYTES_BETWEEN_FLUSH_CHECKS_MAX: usize = 256 << 10;
/// Size limit of a joined extent. An extent is read as a whole, so this bounds the cost of reading one small
/// batch.
const EXTENT_BYTES_MAX: usize = 1 << 20;
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Encoded size of an empty batch, and the overhead of an extent: its key and its entries in both indexes.
const BATCH_OVERHEAD_BYTES: usize = 64;
const EXTENT_OVERHEAD_BYTES: usize = 112;

/// Callback that receives the result of a commit.
pub(crate) type CommitCallback = Box<dyn FnOnce(Result<(), StorageError>) + Send>;

struct QueuedCommit {
    ops: WriteBatch,
    durability: Durability,
    /// A thread blocks until this is written, so no group commit may hold it back.
    is_blocking: bool,
    completion: CommitCallback,
}

#[derive(Default)]
struct CommitQueue {
    commits: VecDeque<QueuedCommit>,
    /// Size of the queued commits and of the round that is being written.
    bytes: usize,
    /// Size of the records that are admitted, but not queued yet.
    reserved_bytes: usize,
    throttle: WriteThrottle,
    /// Number of group commits that hold back the queue.
    open_groups: usize,
    /// Number of pauses, during which no round starts.
    pauses: usize,
    /// True once no group commit may write on its caller's thread, as the node is part of a cluster.
    writes_only_on_writer_thread: bool,
    /// Number of completed rounds.
    rounds: u64,
    /// Start of the round that is being written.
    writing_since: Option<Instant>,
    /// Size of the rounds since the writer thread last checked the flushes.
    bytes_since_flush_check: usize,
    /// False if that check found that writes will not stall soon.
    may_stall: bool,
    stopping: bool,
    failure: Option<StorageError>,
    /// True when a panic caused the failure. The store does not recover from that.
    is_broken: bool,
}

impl CommitQueue {
    /// True if a group commit may write the queued commits on its caller's thread, which must not block for long.
    fn is_quick_to_write(&self) -> bool {
        !self.writes_only_on_writer_thread
            && self.pauses == 0
            && !self.may_stall
            && self.bytes_since_flush_check <= BYTES_BETWEEN_FLUSH_CHECKS_MAX
            && self.bytes <= GROUP_BYTES_MAX
            && self.commits.iter().all(|commit| commit.durability == Durability::Process)
    }

    /// True if a queued commit is not held back by a group commit.
    fn has_due_commit(&self) -> bool {
        self.commits.iter().any(|commit| self.open_groups == 0 || commit.is_blocking)
    }
}

/// State that the writer thread shares with the threads that commit.
struct WriterContext {
    queue: Mutex<CommitQueue>,
    database: Arc<ReopenableDatabase>,
    status: Arc<StoreStatus>,
    buffers: Mutex<RoundBuffers>,
    /// True while `queue.failure` is set; readable without the lock.
    has_failed: AtomicBool,
    /// Wakes the writer thread.
    work: Condvar,
    /// Notified when a round of commits was refused after a failure.
    drained: Condvar,
    /// Notified when the queue may have space for more records.
    queue_space: Notify,
}

/// Buffers of a round, reused for the next one.
#[derive(Default)]
struct RoundBuffers {
    round: WriteRound,
    completions: Vec<CommitCallback>,
}

/// Handle of the writer thread. Dropping it writes everything that is queued and stops the thread.
pub(crate) struct StoreWriter {
    shared: Arc<WriterContext>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl StoreWriter {
    pub fn start(database: Arc<ReopenableDatabase>, status: Arc<StoreStatus>) -> Result<Self, StorageError> {
        let shared = Arc::new(WriterContext {
            queue: Mutex::default(),
            database,
            status,
            buffers: Mutex::default(),
            has_failed: AtomicBool::new(false),
            work: Condvar::new(),
            drained: Condvar::new(),
            queue_space: Notify::new(),
        });

        let for_thread = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("klamm-writer".to_owned())
            .spawn(move || run(&for_thread))
            .map_err(|error| StorageError::Write(format!("cannot start the writer thread: {error}")))?;
        Ok(Self { shared, thread: Mutex::new(Some(thread)) })
    }

    /// Queues a commit. `is_blocking` means that a thread blocks until it is written.
    pub fn push(
        &self,
        ops: WriteBatch,
        durability: Durability,
        is_blocking: bool,
        completion: CommitCallback,
    ) {
        let mut queue = self.shared.queue.lock();
        if queue.stopping {
            // Drop the callback without calling it, because callers hold locks that it may take.
            return;
        }

        queue.bytes += ops.bytes;
        queue.commits.push_back(QueuedCommit { ops, durability, is_blocking, completion });
        let is_held_back = queue.open_groups > 0 && !is_blocking;
        drop(queue);

        if !is_held_back {
            self.shared.work.notify_one();
        }
    }

    /// Holds back queued commits until [`Self::end_group`].
    pub(crate) fn begin_group(&self) {
        self.shared.queue.lock().open_groups += 1;
    }

    /// Size of the queued commits.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.shared.queue.lock().bytes
    }

    /// True when more is queued than a group commit writes itself.
    pub fn is_large(&self) -> bool {
        self.queued_bytes() > GROUP_BYTES_MAX
    }

    /// Writes what is queued, or wakes the writer thread for it. Writes on this thread only if `may_write` is
    /// set, the queue is small, nobody else writes, and no write stall is near.
    pub(crate) fn end_group(&self, may_write: bool) {
        let mut queue = self.shared.queue.lock();
        debug_assert!(queue.open_groups > 0, "a group commit ends that has not begun");
        queue.open_groups -= 1;
        if queue.commits.is_empty() || queue.writing_since.is_some() {
            // The current writer checks the queue when it is done.
            return;
        }

        if !may_write || !queue.is_quick_to_write() {
            drop(queue);
            self.shared.work.notify_one();
            return;
        }

        let queue = write_round(&self.shared, queue);
        let has_more = queue.has_due_commit() || queue.stopping;
        drop(queue);
        if has_more {
            self.shared.work.notify_one();
        }
    }

    /// Waits for the current round, and starts no other until [`Self::end_pause`].
    pub(crate) fn begin_pause(&self) {
        self.shared.queue.lock().pauses += 1;
        self.wait_for_round();
    }

    pub(crate) fn end_pause(&self) {
        self.shared.queue.lock().pauses -= 1;
        self.shared.work.notify_one();
    }

    #[cfg(any(test, feature = "test-util"))]
    pub(crate) fn queued_commits(&self) -> usize {
        self.shared.queue.lock().commits.len()
    }

    /// Empties the queue of a paused writer, and returns the completions without calling them.
    #[cfg(any(test, feature = "test-util"))]
    pub(crate) fn drain_paused(&self, should_write: bool) -> Vec<CommitCallback> {
        let mut queue = self.shared.queue.lock();
        let mut completions = Vec::new();
        for commit in &mut queue.commits {
            if !should_write {
                commit.ops.list.clear();
            }
            let placeholder: CommitCallback = Box::new(|result| result.expect("the store works"));
            completions.push(std::mem::replace(&mut commit.completion, placeholder));
        }

        while !queue.commits.is_empty() {
            queue = write_round(&self.shared, queue);
        }
        completions
    }

    /// Reserves queue space for records, unless the write throttle holds them back. Always succeeds after a failure,
    /// so that the records get the error.
    pub fn reserve(&self, bytes: usize) -> bool {
        let mut queue = self.shared.queue.lock();
        let queued = queue.bytes + queue.reserved_bytes + queue.bytes_since_flush_check;
        let is_admitted = queue.failure.is_some() || queue.throttle.admits(queued, bytes);
        if is_admitted {
            queue.reserved_bytes += bytes;
        }
        is_admitted
    }

    /// Returns the space that [`Self::reserve`] took.
    pub fn release(&self, bytes: usize) {
        let mut queue = self.shared.queue.lock();
        debug_assert!(bytes <= queue.reserved_bytes, "more queue space is released than was reserved");
        queue.reserved_bytes -= bytes;
        drop(queue);

        self.shared.queue_space.notify_one();
    }

    /// Waits until [`Self::reserve`] is worth another try. Only one task may wait.
    pub async fn wait_for_queue_space(&self) {
        self.shared.queue_space.notified().await;
    }

    pub fn failure(&self) -> Option<StorageError> {
        if !self.shared.has_failed.load(Ordering::Acquire) {
            return None;
        }
        self.shared.queue.lock().failure.clone()
    }

    /// Refuses all writes with this error until [`Self::resume`].
    pub fn fail(&self, error: StorageError) {
        fail(&self.shared, error);
    }

    /// Waits until the completion callbacks of the current round have run.
    pub(crate) fn wait_for_round(&self) {
        drop(self.shared.buffers.lock());
    }

    /// Accepts writes again after a failure. Commits that are queued now still fail, because they rely on
    /// state from before the failure.
    pub fn resume(&self) {
        let mut queue = self.shared.queue.lock();
        while !queue.commits.is_empty() && !queue.stopping {
            self.shared.drained.wait(&mut queue);
        }

        if !queue.stopping && !queue.is_broken {
            queue.failure = None;
            self.shared.has_failed.store(false, Ordering::Release);
            self.shared.status.set_recovered();
        }
    }

    /// Leaves all later rounds to the writer thread.
    pub(crate) fn write_only_on_writer_thread(&self) {
        self.shared.queue.lock().writes_only_on_writer_thread = true;
    }

    /// Limits the backlog of flushes to this size, or to the memory budget if that is smaller.
    pub(crate) fn limit_backlog(&self, bytes: u64) {
        let budget = self.shared.database.memtables_max.unwrap_or(0);
        self.shared.queue.lock().throttle.set_budget(budget.min(memtables_in(bytes)));
    }

    pub(crate) fn memtable_limits(&self) -> MemtableLimits {
        self.shared.queue.lock().throttle.memtable_limits()
    }

    /// Number of the round that commits are waiting for; `None` if none waits.
    pub(crate) fn awaited_round(&self) -> Option<u64> {
        let queue = self.shared.queue.lock();
        (queue.writing_since.is_some() || !queue.commits.is_empty()).then_some(queue.rounds)
    }

    /// True while a flush holds records back.
    pub(crate) fn is_behind(&self) -> bool {
        self.shared.queue.lock().throttle.behind_since().is_some()
    }

    /// Returns how long the current round, or a flush that holds records back, has been running.
    pub(crate) fn busy_for(&self) -> Option<Duration> {
        let queue = self.shared.queue.lock();
        let oldest_start = queue.writing_since.into_iter().chain(queue.throttle.behind_since()).min()?;
        Some(oldest_start.elapsed())
    }

    /// True while a round is written and its completions are called.
    #[cfg(test)]
    pub fn is_writing(&self) -> bool {
        self.shared.queue.lock().writing_since.is_some()
    }

    /// Refuses later commits, and blocks until the earlier ones are written.
    pub fn stop(&self) {
        self.shared.queue.lock().stopping = true;
        self.shared.work.notify_one();

        let Some(thread) = self.thread.lock().take() else { return };
        // A completion may drop the last handle, and the thread cannot join itself.
        if thread.thread().id() != std::thread::current().id() && thread.join().is_err() {
            tracing::error!("writer thread panicked");
        }
    }
}

impl Drop for StoreWriter {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Runs when the writer thread ends for any reason, so that nobody waits for it.
struct StopOnExit<'a>(&'a WriterContext);

impl Drop for StopOnExit<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.queue.lock();
        queue.stopping = true;
        queue.failure.get_or_insert_with(closed_error);
        self.0.has_failed.store(true, Ordering::Release);

        // Drop the callbacks without calling them, as for later commits.
        let dropped = std::mem::take(&mut queue.commits);
        queue.bytes = 0;
        drop(queue);
        drop(dropped);

        self.0.queue_space.notify_one();
        self.0.drained.notify_all();
    }
}

/// Main loop of the writer thread: writes rounds, and checks the flushes in between.
fn run(shared: &WriterContext) {
    let _stop_on_exit = StopOnExit(shared);
    let mut warned_at: Option<Instant> = None;
    let mut queue = shared.queue.lock();
    loop {
        let may_write = queue.writing_since.is_none() && (queue.pauses == 0 || queue.stopping);
        let should_check_flushes = if may_write && !queue.commits.is_empty() {
            queue = write_round(shared, queue);
            queue.may_stall || queue.bytes_since_flush_check > GROUP_BYTES_MAX || queue.throttle.is_flushing()
        } else if may_write && queue.stopping {
            debug_assert!(
                queue.is_broken || queue.bytes == 0,
                "the writer stops before all commits are written"
            );
            return;
        } else if let Some(next_check) = queue.throttle.next_check(Instant::now()) {
            shared.work.wait_until(&mut queue, next_check).timed_out()
        } else {
            shared.work.wait(&mut queue);
            false
        };

        if should_check_flushes {
            check_flushes(shared, &mut queue);
        }
        shared.queue_space.notify_one();

        let is_overloaded = queue.throttle.is_slow() && queue.throttle.behind_since().is_some();
        if is_overloaded && warned_at.is_none_or(|warned_at| warned_at.elapsed() >= WARNING_INTERVAL) {
            tracing::warn!("the disk does not keep up, producers and replication are slowed down");
            warned_at = Some(Instant::now());
        }
    }
}

/// Tells the write throttle how full the memtables are. Unlocks the queue while it asks RocksDB.
fn check_flushes(shared: &WriterContext, queue: &mut MutexGuard<'_, CommitQueue>) {
    let bytes = queue.bytes_since_flush_check;
    let has_failed = queue.failure.is_some();
    let memtable_limit = queue.throttle.limit(queue.writes_only_on_writer_thread);

    // No group commit may write on its own thread until the result is known.
    queue.may_stall = true;
    let (memtables, is_stalled) = MutexGuard::unlocked(queue, || {
        let rocks = if has_failed { None } else { shared.database.rocks().ok() };
        let Some(rocks) = rocks else { return (MemtableUsage::default(), false) };

        // Without compactions, small SST files would pile up.
        if shared.database.compacts() {
            rocks.flush_range_deletions();
        }
        (rocks.limit_memtables(memtable_limit), rocks.is_write_stalled())
    });

    queue.bytes_since_flush_check -= bytes;
    queue.throttle.observe(bytes, memtables, Instant::now());
    queue.may_stall = is_stalled
        || memtables.is_behind()
        || queue.throttle.needs_sync(BYTES_BETWEEN_FLUSH_CHECKS_MAX + GROUP_BYTES_MAX);
}

/// Marks the store as broken when writing a round panics: part of the changes is lost, and nothing may follow
/// them.
struct BreakOnPanic<'a>(&'a WriterContext);

impl Drop for BreakOnPanic<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }

        let failure = StorageError::Write("the writer panicked".to_owned());
        let mut queue = self.0.queue.lock();
        queue.writing_since = None;
        queue.is_broken = true;
        queue.failure.get_or_insert_with(|| failure.clone());
        self.0.has_failed.store(true, Ordering::Release);
        self.0.status.set_broken(failure);
        drop(queue);

        self.0.work.notify_one();
    }
}

/// Writes one round of queued commits and calls their completions. Unlocks the queue meanwhile.
fn write_round<'a>(
    shared: &'a WriterContext,
    mut queue: MutexGuard<'a, CommitQueue>,
) -> MutexGuard<'a, CommitQueue> {
    debug_assert!(!queue.commits.is_empty(), "a round starts without a commit");
    debug_assert!(!queue.is_broken || queue.failure.is_some(), "a broken store accepts writes");
    debug_assert_eq!(
        shared.has_failed.load(Ordering::Acquire),
        queue.failure.is_some(),
        "readers of the failure flag disagree with the queue"
    );

    let _panic_guard = BreakOnPanic(shared);
    let began = Instant::now();
    queue.writing_since = Some(began);

    let mut buffers = shared.buffers.lock();
    let RoundBuffers { round, completions } = &mut *buffers;
    let RoundSummary { durability, bytes } = fill_round(&mut queue, round, completions);
    let failure = queue.failure.clone();
    drop(queue);

    let result = match failure {
        Some(failure) => {
            round.clear();
            shared.drained.notify_all();
            Err(failure)
        }
        // Reports the first error, not its consequences.
        None => shared.database.write(round.take_batch(), durability).map_err(|error| fail(shared, error)),
    };

    debug_assert!(round.is_empty(), "changes of this round would be written with the next one");

    // Invalidate even after a failed write, because any part of it may be stored.
    for partition in round.rewritten.drain(..) {
        shared.database.invalidate(partition);
    }
    for completion in completions.drain(..) {
        completion(result.clone());
    }
    drop(buffers);

    let mut queue = shared.queue.lock();
    queue.throttle.record_write(bytes, began.elapsed(), durability == Durability::Disk);
    debug_assert!(bytes <= queue.bytes, "the round is larger than what was queued");
    queue.bytes -= bytes;
    queue.bytes_since_flush_check += bytes;
    queue.rounds += 1;
    queue.writing_since = None;

    queue
}

/// Refuses all writes from now on. Returns the first error.
fn fail(shared: &WriterContext, error: StorageError) -> StorageError {
    let mut queue = shared.queue.lock();
    if let Some(failure) = &queue.failure {
        return failure.clone();
    }

    tracing::error!(%error, "write failed, all writes are refused until the store recovers");
    queue.failure = Some(error.clone());
    shared.has_failed.store(true, Ordering::Release);
    shared.status.failed(error.clone());
    error
}

struct RoundSummary {
    /// Strongest durability that the round needs.
    durability: Durability,
    bytes: usize,
}

/// Moves commits from the front of the queue into a round, until that is large enough. Takes at least one.
fn fill_round(
    queue: &mut CommitQueue,
    round: &mut WriteRound,
    completions: &mut Vec<CommitCallback>,
) -> RoundSummary {
    let mut durability = Durability::Process;
    let mut bytes = 0;
    while let Some(commit) = queue.commits.front() {
        let bytes_with_next = bytes + commit.ops.bytes;
        let is_large_enough = durability == Durability::Process
            && bytes_with_next > ROUND_BYTES_TARGET
            && bytes >= round.extent_count() * EXTENT_BYTES_TARGET;
        if bytes > 0 && (is_large_enough || bytes_with_next > ROUND_BYTES_MAX) {
            break;
        }

        let Some(commit) = queue.commits.pop_front() else { break };
        bytes += commit.ops.bytes;
        durability = durability.max(commit.durability);
        round.rewritten.extend(commit.ops.rewritten);
        for op in commit.ops.list {
            round.add(op);
        }
        completions.push(commit.completion);
    }

    if queue.throttle.needs_sync(bytes) {
        durability = Durability::Disk;
    }
    RoundSummary { durability, bytes }
}

/// Changes of one round, joined as they are added.
#[derive(Default)]
struct WriteRound {
    /// Changes in order; `None` where a later value of the same key replaced one.
    changes: Vec<Option<WriteOp>>,
    /// Index of the last change of each key.
    last_change_by_key: HashMap<Vec<u8>, usize>,
    /// Last extent of each partition, which can still grow.
    growing: HashMap<PartitionId, JoinedExtent>,
    extents: Vec<JoinedExtent>,
    /// Partitions whose extents change other than by an append.
    rewritten: Vec<PartitionId>,
    scratch: Vec<u8>,
}

/// Adjacent appends to one partition, which are stored as one value.
struct JoinedExtent {
    partition: PartitionId,
    base_offset: Offset,
    parts: Vec<Bytes>,
    bytes: usize,
    new_max_timestamp: Option<TimestampMs>,
    /// Number of changes that come before this extent.
    changes_before: usize,
}

impl WriteRound {
    fn clear(&mut self) {
        self.changes.clear();
        self.last_change_by_key.clear();
        self.growing.clear();
        self.extents.clear();
    }

    fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.last_change_by_key.is_empty() && self.extent_count() == 0
    }

    fn extent_count(&self) -> usize {
        self.growing.len() + self.extents.len()
    }

    fn add(&mut self, op: WriteOp) {
        match &op {
            WriteOp::Put { key, .. } | WriteOp::Delete { key } => {
                let index = self.changes.len();
                if let Some(earlier) = self.last_change_by_key.insert(key.clone(), index) {
                    self.changes[earlier] = None;
                }
                self.changes.push(Some(op));
            }
            WriteOp::DeleteRange { .. } => {
                // Earlier extents must be written before the deletion, or they would survive it.
                self.close_growing_extents();
                self.changes.push(Some(op));
            }
            WriteOp::Extent(_) => {
                if let WriteOp::Extent(extent) = op {
                    self.add_extent(extent);
                }
            }
        }
    }

    fn close_growing_extents(&mut self) {
        self.extents.extend(self.growing.drain().map(|(_, extent)| extent));
    }

    /// Joins an append to the last extent of its partition, or starts a new extent if that is full.
    fn add_extent(&mut self, op: ExtentOp) {
        let ExtentOp { partition, base_offset, batches, new_max_timestamp } = op;
        let bytes = batches.len();
        match self.growing.get_mut(&partition) {
            Some(extent) if extent.bytes + bytes <= EXTENT_BYTES_MAX => {
                extent.bytes += bytes;
                extent.parts.push(batches);
                extent.new_max_timestamp = new_max_timestamp.or(extent.new_max_timestamp);
            }
            _ => {
                let extent = JoinedExtent {
                    partition,
                    base_offset,
                    parts: vec![batches],
                    bytes,
                    new_max_timestamp,
                    changes_before: self.changes.len(),
                };
                if let Some(full_extent) = self.growing.insert(partition, extent) {
                    self.extents.push(full_extent);
                }
            }
        }
    }

    /// Builds the batch to write, and leaves the round empty.
    fn take_batch(&mut self) -> RocksBatch {
        self.close_growing_extents();
        self.last_change_by_key.clear();

        // Allocated at its final size, because growing means copying.
        let change_bytes: usize = self.changes.iter().flatten().map(WriteOp::bytes).sum();
        let extent_bytes: usize =
            self.extents.iter().map(|extent| extent.bytes + EXTENT_OVERHEAD_BYTES).sum();
        let mut batch = RocksBatch::with_capacity(BATCH_OVERHEAD_BYTES + change_bytes + extent_bytes);

        // A range deletion must come after earlier extents of its partition and before later ones.
        self.extents.sort_by_key(|extent| (extent.changes_before, extent.partition, extent.base_offset));
        let mut extents = self.extents.drain(..).peekable();
        for (index, change) in self.changes.drain(..).enumerate() {
            while let Some(extent) = extents.next_if(|extent| extent.changes_before <= index) {
                put_extent(&mut batch, extent, &mut self.scratch);
            }
            match change {
                Some(WriteOp::Put { key, value }) => batch.put(&key, &value),
                Some(WriteOp::Delete { key }) => batch.delete(&key),
                Some(WriteOp::DeleteRange { from, to }) => batch.delete_range(&from, &to),
                Some(WriteOp::Extent(_)) | None => {}
            }
        }
        for extent in extents {
            put_extent(&mut batch, extent, &mut self.scratch);
        }

        batch
    }
}

/// Adds an extent and its time index entry to the batch.
fn put_extent(batch: &mut RocksBatch, extent: JoinedExtent, scratch: &mut Vec<u8>) {
    let JoinedExtent { partition, base_offset, parts, bytes, new_max_timestamp, .. } = extent;
    debug_assert!(parts.len() == 1 || bytes <= EXTENT_BYTES_MAX, "appends are joined beyond the size limit");

    let key = StoreKey::Extent { partition, base_offset }.encode();
    match parts.as_slice() {
        [part] => batch.append_extent(&key, part),
        parts => {
            scratch.clear();
            for part in parts {
                scratch.extend_from_slice(part);
            }
            batch.append_extent(&key, scratch);
        }
    }

    if let Some(timestamp) = new_max_timestamp {
        let key = StoreKey::TimeIndex { partition, timestamp }.encode();
        batch.put(&key, base_offset.to_be_bytes());
    }
}
