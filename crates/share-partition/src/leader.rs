//! Runtime of one share partition: loads and stores its state, expires acquisition locks, and wakes waiting fetches.
//!
//! Only one write is in progress at a time. Changes decided meanwhile are combined in the next one, so simultaneous
//! acknowledgements of many members cost one write. An acknowledgement gets its response when it is written.
//! The same task compares the state with the stored one, so that no write overlaps with the comparison.

use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio_util::sync::CancellationToken;

use super::in_flight::{
    Acknowledgement, AcquireRequest, Acquired, DeadLetters, FetchedBatch, InFlightLimits,
    SharePartitionState, Write,
};
use super::persister::Persister;
use klamm_base::clock::VirtualClock;
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::metrics::{InFlightCounts, ShareMetrics, SharePartitionCounts};
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_coordinator::share_state::types::{
    PersistedShareState, SharePartition, StateBatch, UNINITIALIZED_START_OFFSET,
};
use klamm_log::{OffsetQuery, Partition, ReadIsolation, ReadUpTo};

/// Store of share partition states: the share coordinator, or memory in tests.
pub trait StateStore: Send + Sync + 'static {
    /// Reads the state of a share partition for a leader in this epoch.
    fn read(
        &self,
        key: SharePartition,
        leader_epoch: LeaderEpoch,
    ) -> BoxFuture<'_, Result<PersistedShareState, ApiError>>;

    /// Updates the state of a share partition.
    fn write(
        &self,
        key: SharePartition,
        epochs: (i32, LeaderEpoch),
        start_offset: Offset,
        delivery_complete_count: i32,
        batches: Vec<StateBatch>,
    ) -> BoxFuture<'_, Result<(), ApiError>>;
}

impl StateStore for Persister {
    fn read(
        &self,
        key: SharePartition,
        leader_epoch: LeaderEpoch,
    ) -> BoxFuture<'_, Result<PersistedShareState, ApiError>> {
        Box::pin(self.read(key, leader_epoch))
    }

    fn write(
        &self,
        key: SharePartition,
        (state_epoch, leader_epoch): (i32, LeaderEpoch),
        start_offset: Offset,
        delivery_complete_count: i32,
        batches: Vec<StateBatch>,
    ) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(self.write(key, state_epoch, leader_epoch, start_offset, delivery_complete_count, batches))
    }
}

/// Start offset for a partition that the group has not read (`share.auto.offset.reset`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    Latest,
    Earliest,
    /// First record that is not older than this duration in milliseconds.
    ByDuration(i64),
}

/// Configuration of a share group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareGroupSettings {
    pub limits: InFlightLimits,
    pub isolation: ReadIsolation,
    pub reset: OffsetReset,
}

impl Default for ShareGroupSettings {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        let limits = InFlightLimits {
            lock_duration_ms: 30_000,
            delivery_count_max: 5,
            in_flight_max: 2_000,
            renew_enabled: true,
            has_dead_letters: false,
        };
        Self { limits, isolation: ReadIsolation::ReadUncommitted, reset: OffsetReset::Latest }
    }
}

impl ShareGroupSettings {
    pub(crate) fn read_up_to(&self) -> ReadUpTo {
        match self.isolation {
            ReadIsolation::ReadUncommitted => ReadUpTo::HighWatermark,
            ReadIsolation::ReadCommitted => ReadUpTo::LastStable,
        }
    }
}

/// Source of group configurations.
pub trait ShareGroupConfigs: Send + Sync + 'static {
    /// Returns the current configuration of a group.
    fn of(&self, group_id: &str) -> ShareGroupSettings;
}

/// Dead-letter queues of share groups.
pub trait DeadLetterQueues: Send + Sync + 'static {
    /// Writes records of a partition to the queue of a group. Failures are logged, as the records are archived anyway.
    fn write<'a>(
        &'a self,
        group_id: &'a Arc<str>,
        source: &'a Arc<Partition>,
        letters: &'a DeadLetters,
    ) -> BoxFuture<'a, ()>;
}

/// Dependencies that all share partitions have in common.
pub struct ShareLeaderContext {
    pub state_store: Arc<dyn StateStore>,
    pub configs: Arc<dyn ShareGroupConfigs>,
    pub dead_letters: Arc<dyn DeadLetterQueues>,
    pub clock: Clock,
    pub metrics: Arc<ShareMetrics>,
    pub stopping: CancellationToken,
}

/// Share partition whose topic partition this broker leads.
pub(crate) struct SharePartitionLeader {
    pub key: SharePartition,
    pub log: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    shared: Arc<ShareLeaderContext>,
    inner: Mutex<ShareLeaderState>,
    /// Notified when a lock expires earlier than the timer knows.
    timer_changed: Notify,
    pub counts: SharePartitionCounts,
}

/// What the share coordinator has stored, if only this leader wrote to it.
struct StoredState {
    /// State epoch that was loaded.
    epoch: i32,
    /// Possible start offsets. There are several after a write whose outcome is unknown.
    start_offsets: RangeInclusive<Offset>,
}

struct ShareLeaderState {
    phase: SharePartitionPhase,
    /// True while a fetch reads and acquires records. Only one fetch does at a time.
    is_fetching: bool,
    /// End of the last fetch on the monotonic clock.
    fetched_at_ms: Option<MonotonicMs>,
    /// Fetches that wait for records of this share partition.
    waiting: Vec<Weak<Notify>>,
    /// Fetches that wait for the end of another fetch.
    refused: Vec<Weak<Notify>>,
    /// Changes for the next write, with the requests that wait for it.
    queue: Vec<(Write, Option<Written>)>,
    /// True while the task runs that writes and revalidates.
    is_writing: bool,
    stored: StoredState,
    validity: StateValidity,
    /// True if all sessions of the group ended since the last revalidation.
    is_abandoned: bool,
    /// Number of writes to the dead-letter queue in flight.
    dead_letter_writes: usize,
    /// Next wake-up of the timer, if it is running.
    timer_at_ms: Option<MonotonicMs>,
}

type Written = oneshot::Sender<Result<(), ApiError>>;

/// Relation of the state to the stored one, which an administrator may reset or delete.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StateValidity {
    Current,
    /// The stored state has to be read. Fetches wait.
    Unverified,
    /// The stored state is being read. Fetches wait.
    Reading,
    /// The share partition is closed, and fetches have to load it again.
    Outdated,
}

enum SharePartitionPhase {
    Loading,
    Active(SharePartitionState),
    /// The state could not be loaded, or another broker leads the partition.
    Closed(ApiError),
}

/// Result of an attempt to start a fetch.
pub(crate) enum FetchLockResult<'a> {
    /// The fetch may read from this offset.
    Locked(FetchLock<'a>, Offset),
    /// Another fetch is running, or there is nothing to fetch.
    NotNow,
    Closed(ApiError),
}

/// Exclusive right to read and acquire records of a share partition. Released when dropped.
pub(crate) struct FetchLock<'a> {
    key: &'a Arc<SharePartitionLeader>,
    began_ms: MonotonicMs,
    /// Time since the last release.
    idle_ms: i64,
}

impl Drop for FetchLock<'_> {
    fn drop(&mut self) {
        let now_ms = self.key.shared.clock.monotonic_ms();
        let refused = {
            let mut inner = self.key.inner.lock();
            inner.is_fetching = false;
            inner.fetched_at_ms = Some(now_ms);
            std::mem::take(&mut inner.refused)
        };
        self.key.counts.fetch_lock(now_ms - self.began_ms, self.idle_ms);
        wake(&refused);
    }
}

fn wake(waiting: &[Weak<Notify>]) {
    waiting.iter().filter_map(Weak::upgrade).for_each(|waiting| waiting.notify_one());
}

impl SharePartitionLeader {
    /// Creates the share partition and starts loading its state.
    pub fn load(key: SharePartition, log: Arc<Partition>, shared: &Arc<ShareLeaderContext>) -> Arc<Self> {
        let inner = ShareLeaderState {
            phase: SharePartitionPhase::Loading,
            is_fetching: false,
            fetched_at_ms: None,
            waiting: Vec::new(),
            refused: Vec::new(),
            queue: Vec::new(),
            is_writing: false,
            stored: StoredState {
                epoch: -1,
                start_offsets: UNINITIALIZED_START_OFFSET..=UNINITIALIZED_START_OFFSET,
            },
            validity: StateValidity::Current,
            is_abandoned: false,
            dead_letter_writes: 0,
            timer_at_ms: None,
        };

        let leader = Arc::new(Self {
            key,
            leader_epoch: log.leader_epoch(),
            log,
            shared: Arc::clone(shared),
            inner: Mutex::new(inner),
            timer_changed: Notify::new(),
            counts: SharePartitionCounts::default(),
        });

        let loading = Arc::clone(&leader);
        let stopping = shared.stopping.clone();
        tokio::spawn(async move { stopping.run_until_cancelled(loading.read_state()).await });
        leader
    }

    async fn read_state(self: Arc<Self>) {
        let began_ms = self.shared.clock.monotonic_ms();
        let read = self.shared.state_store.read(self.key.clone(), self.leader_epoch).await;

        let mut stored = Vec::new();
        let loaded = match read.map_err(|error| fetch_error(&error)) {
            Ok(state) => {
                let offset = self.initial_offset(&state).await;
                let loaded = offset.and_then(|offset| SharePartitionState::load(&state, offset));
                self.inner.lock().stored = StoredState {
                    epoch: state.state_epoch,
                    start_offsets: state.start_offset..=state.start_offset,
                };
                stored = state.batches;
                loaded
            }
            Err(error) => Err(error),
        };
        self.shared.metrics.loaded(self.shared.clock.monotonic_ms() - began_ms);

        let limits = self.shared.configs.of(&self.key.group_id).limits;
        let (waiting, letters) = {
            let mut inner = self.inner.lock();
            if matches!(inner.phase, SharePartitionPhase::Loading) {
                inner.phase = match loaded {
                    Ok(state) => SharePartitionPhase::Active(state),
                    Err(error) => {
                        let group = &*self.key.group_id;
                        let partition = self.log.name();
                        tracing::warn!(group, partition, %error, "cannot load share partition");
                        SharePartitionPhase::Closed(error)
                    }
                };
            }

            let letters = match &mut inner.phase {
                SharePartitionPhase::Active(state) => take_dead_letters(state, &stored, &limits),
                SharePartitionPhase::Loading | SharePartitionPhase::Closed(_) => Vec::new(),
            };
            if inner.validity == StateValidity::Unverified {
                self.start_writing(&mut inner);
            }
            // They continue to wait if there are no records for them.
            (inner.waiting.clone(), letters)
        };

        self.send_dead_letters(letters);
        wake(&waiting);
    }

    /// Returns the start offset, which depends on the group's configuration if the state has none.
    async fn initial_offset(&self, state: &PersistedShareState) -> Result<Offset, ApiError> {
        if state.start_offset != UNINITIALIZED_START_OFFSET {
            return Ok(state.start_offset);
        }

        // A new leader's high watermark may be below that of its predecessor.
        let reset = self.shared.configs.of(&self.key.group_id).reset;
        if reset != OffsetReset::Earliest && self.log.is_high_watermark_uncertain() {
            return Err(ErrorCode::OffsetNotAvailable.into());
        }

        let end = OffsetQuery::Latest(ReadIsolation::ReadUncommitted);
        let query = match reset {
            OffsetReset::Latest => end,
            OffsetReset::Earliest => OffsetQuery::Earliest,
            OffsetReset::ByDuration(ms) => {
                OffsetQuery::Timestamp(self.log.clock().now_ms().saturating_sub(ms))
            }
        };
        let found = match self.log.offset_in_any_tier(query).await? {
            Some(found) => Some(found),
            // No record is recent enough.
            None => self.log.offset_for(end)?,
        };
        Ok(found.map_or(0, |found| found.offset))
    }

    /// Returns true if this broker still leads the partition in the same epoch. In a later epoch another leader may
    /// have changed the state in between.
    pub(crate) fn is_led(&self) -> bool {
        self.log.is_leader() && self.log.leader_epoch() == self.leader_epoch && !self.log.is_deleted()
    }

    /// Returns true if the share partition can no longer be used.
    pub fn is_closed(&self) -> bool {
        matches!(self.inner.lock().phase, SharePartitionPhase::Closed(_))
    }

    /// Returns true if the share partition was closed because its stored state may have changed.
    pub(crate) fn is_outdated(&self) -> bool {
        self.inner.lock().validity == StateValidity::Outdated
    }

    /// Notes that the group has no sessions on this broker any more. As in Kafka, its next member starts from the stored
    /// state, which may lead to another initial offset.
    pub(crate) fn abandon(&self) {
        self.inner.lock().is_abandoned = true;
    }

    /// Holds back fetches until the state is compared with the stored one.
    pub fn revalidate(self: &Arc<Self>) {
        let mut inner = self.inner.lock();
        match inner.phase {
            SharePartitionPhase::Closed(_) => {}
            SharePartitionPhase::Loading => inner.validity = StateValidity::Unverified,
            SharePartitionPhase::Active(_) => {
                inner.validity = StateValidity::Unverified;
                self.start_writing(&mut inner);
            }
        }
    }

    /// Closes the share partition unless the stored state is the one that this leader loaded and wrote.
    async fn compare_with_stored(&self) {
        let must_reload = {
            let mut inner = self.inner.lock();
            inner.validity = StateValidity::Reading;
            // After a load, dead letters that are in flight would be written twice.
            std::mem::take(&mut inner.is_abandoned) && inner.dead_letter_writes == 0
        };
        let read = if must_reload {
            None
        } else {
            self.shared.state_store.read(self.key.clone(), self.leader_epoch).await.ok()
        };

        let mut inner = self.inner.lock();
        let StoredState { epoch, start_offsets } = &inner.stored;
        // A group that was deleted and created again can have the same epoch, but has no start offset.
        if !read.is_some_and(|read| read.state_epoch == *epoch && start_offsets.contains(&read.start_offset))
        {
            inner.validity = StateValidity::Outdated;
            inner.phase = SharePartitionPhase::Closed(ErrorCode::NotLeaderOrFollower.into());
            drop(inner);
            return self.fence(ErrorCode::NotLeaderOrFollower.into());
        }

        if inner.validity == StateValidity::Reading {
            inner.validity = StateValidity::Current;
        }
        let waiting = inner.waiting.clone();
        drop(inner);
        wake(&waiting);
    }

    /// Returns true if no records are held, read or written.
    pub(crate) fn is_idle(&self) -> bool {
        let inner = self.inner.lock();
        let is_active = matches!(inner.phase, SharePartitionPhase::Active(_));
        is_active && !inner.is_fetching && !inner.is_writing && inner.timer_at_ms.is_none()
    }

    /// Closes the share partition and wakes its waiting fetches.
    pub fn fence(&self, error: ApiError) {
        let waiting = {
            let mut inner = self.inner.lock();
            if !matches!(inner.phase, SharePartitionPhase::Closed(_)) {
                inner.phase = SharePartitionPhase::Closed(error);
            }
            inner.timer_at_ms = None;
            std::mem::take(&mut inner.waiting)
        };
        self.timer_changed.notify_one();
        wake(&waiting);
    }

    /// Notifies a fetch about changes of the share partition that are not in the log.
    pub fn watch(&self, waiting: &Arc<Notify>) {
        let mut inner = self.inner.lock();
        if inner.waiting.len() == inner.waiting.capacity() {
            inner.waiting.retain(|other| other.strong_count() > 0);
        }
        inner.waiting.push(Arc::downgrade(waiting));
    }

    /// Tries to start a fetch.
    pub(crate) fn try_lock_fetch<'a>(
        self: &'a Arc<Self>,
        waiting: &Arc<Notify>,
        limits: &InFlightLimits,
    ) -> FetchLockResult<'a> {
        if !self.is_led() {
            let code = if self.log.is_deleted() {
                ErrorCode::UnknownTopicOrPartition
            } else {
                ErrorCode::NotLeaderOrFollower
            };
            self.fence(code.into());
        }

        let mut inner = self.inner.lock();
        if inner.is_fetching {
            inner.refused.push(Arc::downgrade(waiting));
            return FetchLockResult::NotNow;
        }

        let validity = inner.validity;
        let offset = match &mut inner.phase {
            SharePartitionPhase::Loading => return FetchLockResult::NotNow,
            SharePartitionPhase::Closed(_) if validity == StateValidity::Outdated => {
                // The next attempt replaces this share partition.
                waiting.notify_one();
                return FetchLockResult::NotNow;
            }
            SharePartitionPhase::Closed(error) => return FetchLockResult::Closed(error.clone()),
            SharePartitionPhase::Active(state) => {
                if validity != StateValidity::Current || !state.can_acquire(limits) {
                    return FetchLockResult::NotNow;
                }
                state.next_fetch_offset()
            }
        };

        inner.is_fetching = true;
        let began_ms = self.shared.clock.monotonic_ms();
        let idle_ms = inner.fetched_at_ms.map_or(0, |ended_ms| began_ms - ended_ms);
        drop(inner);
        FetchLockResult::Locked(FetchLock { key: self, began_ms, idle_ms }, offset)
    }

    /// Changes the state if it is loaded.
    fn change<T>(&self, change: impl FnOnce(&mut SharePartitionState) -> T) -> Option<T> {
        match &mut self.inner.lock().phase {
            SharePartitionPhase::Active(state) => Some(change(state)),
            SharePartitionPhase::Loading | SharePartitionPhase::Closed(_) => None,
        }
    }

    /// Acquires records that were read.
    pub fn acquire(
        self: &Arc<Self>,
        request: &AcquireRequest<'_>,
        batches: &[FetchedBatch],
        aborted: Option<&[(i64, Offset)]>,
        limits: &InFlightLimits,
    ) -> Acquired {
        let now_ms = self.log.clock().monotonic_ms();
        let acquired = self.change(|state| state.acquire(now_ms.get(), request, batches, aborted, limits));
        let acquired = acquired.unwrap_or_default();
        if !acquired.ranges.is_empty() {
            self.set_timer(now_ms + limits.lock_duration_ms);
        }
        acquired
    }

    /// Handles a new log start offset. Returns true if it is higher than the start offset.
    pub(crate) fn log_start_moved(&self) -> bool {
        let log_start = self.log.offsets().log_start;
        self.change(|state| {
            let is_news = log_start > state.start_offset();
            state.log_start_moved(log_start);
            is_news
        })
        .unwrap_or(false)
    }

    /// Acknowledges records. The returned channel resolves when the acknowledgement is written.
    pub fn acknowledge(
        self: &Arc<Self>,
        member: &str,
        acknowledgements: &[Acknowledgement],
        limits: &InFlightLimits,
    ) -> Result<Option<oneshot::Receiver<Result<(), ApiError>>>, ApiError> {
        let now_ms = self.log.clock().monotonic_ms();
        let mut inner = self.inner.lock();
        let write = match &mut inner.phase {
            SharePartitionPhase::Active(state) => {
                state.acknowledge(now_ms.get(), member, acknowledgements, limits)?
            }
            SharePartitionPhase::Loading => return Err(ErrorCode::UnknownTopicOrPartition.into()),
            SharePartitionPhase::Closed(error) => return Err(error.clone()),
        };
        let written = write.map(|write| {
            let (sender, receiver) = oneshot::channel();
            self.enqueue(&mut inner, write, Some(sender));
            receiver
        });
        drop(inner);
        if acknowledgements.iter().any(Acknowledgement::renews) {
            // A renewed lock uses the current duration, and may expire earlier than before.
            self.set_timer(now_ms + limits.lock_duration_ms);
        }
        Ok(written)
    }

    /// Releases the records of a member that left.
    pub fn release(self: &Arc<Self>, member: &str, limits: &InFlightLimits) {
        let now_ms = self.log.clock().monotonic_ms();
        let mut inner = self.inner.lock();
        if let SharePartitionPhase::Active(state) = &mut inner.phase
            && let Some(write) = state.release(now_ms.get(), member, limits)
        {
            self.enqueue(&mut inner, write, None);
        }
    }

    fn enqueue(self: &Arc<Self>, inner: &mut ShareLeaderState, write: Write, written: Option<Written>) {
        inner.queue.push((write, written));
        self.start_writing(inner);
    }

    fn start_writing(self: &Arc<Self>, inner: &mut ShareLeaderState) {
        if !std::mem::replace(&mut inner.is_writing, true) {
            let leader = Arc::clone(self);
            let stopping = self.shared.stopping.clone();
            tokio::spawn(async move {
                if stopping.run_until_cancelled(Arc::clone(&leader).write_queue()).await.is_none() {
                    // Nothing writes the queue any more. Its acknowledgements must not wait for their connections to close.
                    leader.fence(ErrorCode::NotLeaderOrFollower.into());
                    leader.inner.lock().queue.clear();
                }
            });
        }
    }

    /// Writes queued changes and revalidates the state, until there is nothing to do.
    async fn write_queue(self: Arc<Self>) {
        loop {
            let next = {
                let mut inner = self.inner.lock();
                let queue = std::mem::take(&mut inner.queue);
                let SharePartitionPhase::Active(state) = &inner.phase else { return };
                if !queue.is_empty() {
                    Some((queue, state.start_offset(), state.delivery_complete_count(), state.state_epoch()))
                } else if inner.validity == StateValidity::Unverified {
                    None
                } else {
                    inner.is_writing = false;
                    return;
                }
            };

            let Some((queue, start_offset, delivery_complete_count, state_epoch)) = next else {
                self.compare_with_stored().await;
                continue;
            };

            let batches = queue.iter().flat_map(|(write, _)| write.batches.iter().copied()).collect();
            let epochs = (state_epoch, self.leader_epoch);
            let write = self.shared.state_store.write(
                self.key.clone(),
                epochs,
                start_offset,
                delivery_complete_count,
                batches,
            );
            let written = write.await.map_err(|error| member_error(&error));

            {
                // A write that failed may have been stored all the same.
                let start_offsets = &mut self.inner.lock().stored.start_offsets;
                let lowest = if written.is_ok() { start_offset } else { *start_offsets.start() };
                *start_offsets = lowest..=start_offset;
            }
            self.written(queue, &written);
        }
    }

    fn written(self: &Arc<Self>, queue: Vec<(Write, Option<Written>)>, written: &Result<(), ApiError>) {
        let now_ms = self.log.clock().monotonic_ms();
        let limits = self.shared.configs.of(&self.key.group_id).limits;
        let (timeout_ms, waiting, letters) = {
            let mut inner = self.inner.lock();
            let SharePartitionPhase::Active(state) = &mut inner.phase else { return };

            let mut letters = Vec::new();
            for (write, _) in &queue {
                state.completed(now_ms.get(), write.id, written.is_ok());
                letters.extend(take_dead_letters(state, &write.batches, &limits));
            }
            // Reverted changes leave records locked, so their expiration needs the timer.
            let timeout_ms =
                if written.is_ok() { None } else { state.next_timeout_ms().map(MonotonicMs::new) };
            (timeout_ms, inner.waiting.iter().map(Weak::clone).collect::<Vec<_>>(), letters)
        };

        self.send_dead_letters(letters);
        if let Err(error) = written {
            let group = &*self.key.group_id;
            let partition = self.log.name();
            tracing::warn!(group, partition, %error, "cannot write share partition state");
            if ends_leadership(error.code) {
                self.fence(error.clone());
            }
        }

        if let Some(timeout_ms) = timeout_ms {
            self.set_timer(timeout_ms);
        }
        for sender in queue.into_iter().filter_map(|(_, sender)| sender) {
            // The client may be gone.
            let _ = sender.send(written.clone());
        }
        wake(&waiting);
    }

    /// Writes records to the dead-letter queue, then archives them.
    fn send_dead_letters(self: &Arc<Self>, letters: Vec<DeadLetters>) {
        for range in letters {
            self.inner.lock().dead_letter_writes += 1;

            let leader = Arc::clone(self);
            let stopping = self.shared.stopping.clone();
            let sending = async move {
                leader.shared.dead_letters.write(&leader.key.group_id, &leader.log, &range).await;

                let mut inner = leader.inner.lock();
                inner.dead_letter_writes -= 1;
                // If the partition has moved, its new leader finds the records in the stored state.
                if let SharePartitionPhase::Active(state) = &mut inner.phase {
                    let write = state.archive_dead_letters(&range);
                    leader.enqueue(&mut inner, write, None);
                }
            };
            tokio::spawn(async move { stopping.run_until_cancelled(sending).await });
        }
    }

    /// Makes sure that the timer runs at this time or earlier.
    fn set_timer(self: &Arc<Self>, at_ms: MonotonicMs) {
        let mut inner = self.inner.lock();
        match inner.timer_at_ms {
            Some(timer_at_ms) if timer_at_ms <= at_ms => {}
            Some(_) => {
                inner.timer_at_ms = Some(at_ms);
                self.timer_changed.notify_one();
            }
            None => {
                inner.timer_at_ms = Some(at_ms);
                let shared = Arc::clone(&self.shared);
                let timer = run_timer(Arc::downgrade(self), self.log.clock().worker());
                tokio::spawn(async move { shared.stopping.run_until_cancelled(timer).await });
            }
        }
    }

    /// Releases records whose lock expired. Returns the next expiration, if any.
    fn time_out(self: &Arc<Self>) -> Option<MonotonicMs> {
        let limits = self.shared.configs.of(&self.key.group_id).limits;
        let now_ms = self.log.clock().monotonic_ms();
        let mut inner = self.inner.lock();
        let SharePartitionPhase::Active(state) = &mut inner.phase else {
            inner.timer_at_ms = None;
            return None;
        };
        let timed_out = state.time_out(now_ms.get(), &limits);
        let next_ms = state.next_timeout_ms().map(MonotonicMs::new);
        inner.timer_at_ms = next_ms;
        self.counts.timed_out(timed_out.records);
        let write = timed_out.write;
        let waiting = if write.is_some() { inner.waiting.clone() } else { Vec::new() };
        if let Some(write) = write {
            self.enqueue(&mut inner, write, None);
        }
        drop(inner);
        wake(&waiting);
        next_ms
    }

    /// Returns the state epoch and [`SharePartitionState::first_unfinished_offset`], if the state is loaded and led here.
    pub(crate) fn first_unfinished(&self) -> Option<(i32, Offset)> {
        if !self.is_led() {
            return None;
        }
        self.change(|state| (state.state_epoch(), state.first_unfinished_offset()))
    }

    /// Returns the counts of records in flight.
    pub fn in_flight(&self) -> InFlightCounts {
        let count = |state: &mut SharePartitionState| {
            let (all_batches, all_records) = state.begun();
            InFlightCounts {
                records: state.in_flight_records(),
                batches: state.in_flight_batches(),
                all_batches,
                all_records,
            }
        };
        self.change(count).unwrap_or_default()
    }
}

fn take_dead_letters(
    state: &mut SharePartitionState,
    stored: &[StateBatch],
    limits: &InFlightLimits,
) -> Vec<DeadLetters> {
    stored.iter().flat_map(|batch| state.take_dead_letters(batch, limits.delivery_count_max)).collect()
}

/// Expires acquisition locks until there are none.
async fn run_timer(leader: Weak<SharePartitionLeader>, clock: VirtualClock) {
    while let Some(this) = leader.upgrade() {
        let Some(at_ms) = this.inner.lock().timer_at_ms else { return };
        tokio::select! {
            () = clock.sleep_until(at_ms) => {
                if this.time_out().is_none() {
                    return;
                }
            }
            () = this.timer_changed.notified() => {}
        }
    }
}

/// Translates an error of the share coordinator for members (Kafka's `fetchPersisterError`).
fn member_error(error: &ApiError) -> ApiError {
    let moves = [
        ErrorCode::NotCoordinator,
        ErrorCode::CoordinatorNotAvailable,
        ErrorCode::CoordinatorLoadInProgress,
        ErrorCode::NetworkException,
        ErrorCode::RequestTimedOut,
    ];
    let fences = [ErrorCode::FencedLeaderEpoch, ErrorCode::FencedStateEpoch];
    let code = if moves.contains(&error.code) {
        ErrorCode::CoordinatorNotAvailable
    } else if fences.contains(&error.code) {
        ErrorCode::NotLeaderOrFollower
    } else if ends_leadership(error.code) {
        error.code
    } else {
        ErrorCode::UnknownServerError
    };
    ApiError { code, message: error.message.clone() }
}

/// Like [`member_error`], for a fetch. The Java consumer retries an acknowledgement after `COORDINATOR_NOT_AVAILABLE`,
/// but throws an `IllegalStateException` if a fetch gets it.
fn fetch_error(error: &ApiError) -> ApiError {
    let mut error = member_error(error);
    if error.code == ErrorCode::CoordinatorNotAvailable {
        error.code = ErrorCode::NotLeaderOrFollower;
    }
    error
}

/// Returns true if another broker has the state now.
fn ends_leadership(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotLeaderOrFollower | ErrorCode::GroupIdNotFound | ErrorCode::UnknownTopicOrPartition
    )
}
