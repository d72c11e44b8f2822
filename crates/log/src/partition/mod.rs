//! Log of one partition: a [`Partition`], its [state](inner) under one lock, and a module for each of its operations.
//!
//! | operation | modules |
//! |---|---|
//! | append as the leader | [`append`], then [`pending`]; [`conditional`], [`transactions`], [`dating`] |
//! | replication | [`assignment`], [`leader`], [`follow`], [`high_watermark`], [`gaps`] |
//! | read | [`read`], [`in_place`], [`offset_lookup`] |
//! | deletion of old records | [`retention`], then [`trim`]; [`tier`], [`remote_log`] |
//! | truncation | [`preserve`], then [`truncate`] and [`truncation_plan`], under a [`lease`] |
//! | others | [`view`] for coordinators, [`damage`] for the repair |

mod append;
mod assignment;
mod conditional;
pub(crate) mod context;
mod damage;
mod dating;
pub(crate) mod follow;
mod gaps;
mod high_watermark;
mod in_place;
mod inner;
mod leader;
pub(crate) mod lease;
pub(crate) mod offset_lookup;
pub(crate) mod pending;
pub(crate) mod preserve;
pub(crate) mod read;
pub(crate) mod remote_log;
mod retention;
pub(crate) mod tier;
pub(crate) mod transactions;
pub(crate) mod trim;
pub(crate) mod truncate;
mod truncation_plan;
mod view;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use uuid::Uuid;

use super::epochs::compare_epochs;
use super::leadership::{LeaderContext, RegisteredBrokers};
use super::owner::MaintenanceKind;
use super::removal::{RemovalPermit, RemovalReason, RemovalTarget};
use super::settings::LogConfig;
use super::tail::PartitionTail;
use super::types::{ActiveProducer, AppendError, LogOffsets};
use super::watch::PartitionWatch;
pub(crate) use context::LogContext;
pub(crate) use inner::{PartitionInner, StoredPartition};
use klamm_base::clock::VirtualClock;
use klamm_base::error::{ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, Offset, PartitionId, TimestampMs};
use klamm_config::TopicConfig;
use klamm_config::schemas::SchemaValidation;
use klamm_storage::{Durability, StoreKey, WriteBatch, WritePurpose};

/// Log of one partition.
pub struct Partition {
    topic: Arc<str>,
    topic_id: Uuid,
    index: i32,
    /// A [`PartitionId`]. A [replacement](crate::LogReplacement) changes it, under the lock.
    pub(crate) id: AtomicU32,
    /// `topic-index`, for messages.
    name: String,
    pub shared: Arc<LogContext>,
    /// Newest batches, including those that are not stored yet.
    pub(crate) tail: PartitionTail,
    config: ArcSwap<PartitionConfig>,
    pub inner: Mutex<PartitionInner>,
}

/// Configuration of a partition's topic, and the form of it that the log uses.
pub(crate) struct PartitionConfig {
    topic: Arc<TopicConfig>,
    pub log: LogConfig,
}

impl PartitionConfig {
    fn new(topic: &Arc<TopicConfig>) -> Self {
        Self { topic: Arc::clone(topic), log: LogConfig::from(&**topic) }
    }
}

impl Partition {
    pub fn new(stored: StoredPartition, shared: Arc<LogContext>, config: &Arc<TopicConfig>) -> Self {
        let topic = Arc::clone(&stored.topic);
        Self {
            name: format!("{topic}-{}", stored.index),
            topic,
            topic_id: stored.topic_id,
            index: stored.index,
            id: AtomicU32::new(stored.id.0),
            tail: PartitionTail::new(&shared.tails),
            shared,
            config: ArcSwap::from_pointee(PartitionConfig::new(config)),
            inner: Mutex::new(PartitionInner::from(stored)),
        }
    }

    /// Replaces the state after a failed write by what is in the store.
    pub fn restore(&self, stored: StoredPartition) {
        let mut inner = self.inner.lock();
        if inner.is_deleted {
            return;
        }

        let stored_high_watermark = stored.state.high_watermark;
        let mut restored = PartitionInner::from(stored);
        restored.carry_over(&mut inner);
        self.tail.truncate(restored.log_end);
        restored.wake();
        *inner = restored;

        if inner.high_watermark > stored_high_watermark {
            self.request_checkpoint(&mut inner);
        }
        self.advance_high_watermark(&mut inner);
    }

    pub fn topic(&self) -> &Arc<str> {
        &self.topic
    }

    pub fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    /// Returns the number of the partition within its topic.
    pub fn index(&self) -> i32 {
        self.index
    }

    /// Returns the id under which the partition is stored.
    pub fn id(&self) -> PartitionId {
        PartitionId(self.id.load(Ordering::Acquire))
    }

    /// Returns the clock that gives records their timestamps.
    pub fn clock(&self) -> &VirtualClock {
        &self.shared.clock
    }

    /// Returns the name as Kafka prints it: topic, dash, number.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn config(&self) -> Arc<TopicConfig> {
        Arc::clone(&self.config.load().topic)
    }

    pub fn set_config(&self, config: &Arc<TopicConfig>) {
        let previous = self.config.swap(Arc::new(PartitionConfig::new(config)));
        if previous.topic.remote_storage_enable && !config.remote_storage_enable {
            self.on_tiering_disabled();
        }
    }

    /// The checks that the caller must apply to the records of clients before it appends them.
    pub fn schema_validation(&self) -> Option<Arc<SchemaValidation>> {
        self.config.load().log.schema_validation.clone()
    }

    pub(crate) fn log_config(&self) -> LogConfig {
        self.config.load().log.clone()
    }

    /// Borrows the configuration for a short time, without a copy.
    pub(crate) fn current_config(&self) -> arc_swap::Guard<Arc<PartitionConfig>> {
        self.config.load()
    }

    /// Adds the offsets, the leader epoch and the active segment to a write.
    pub(crate) fn put_state(&self, inner: &PartitionInner, ops: &mut WriteBatch) {
        ops.put(&StoreKey::PartitionState { partition: self.id() }, inner.state().encode());
    }

    /// Fails if the partition is deleted or being truncated, or if the store refuses writes of this purpose.
    pub(crate) fn check_writable(
        &self,
        inner: &PartitionInner,
        purpose: WritePurpose,
    ) -> Result<(), AppendError> {
        if inner.is_deleted {
            let message = format!("Partition {} was deleted", self.name);
            return Err(AppendError::with(ErrorCode::UnknownTopicOrPartition, message));
        }
        if inner.lease_holder.work() == Some(MaintenanceKind::Truncation) {
            let message = format!("Partition {} is being truncated", self.name);
            return Err(AppendError::with(ErrorCode::NotLeaderOrFollower, message));
        }
        match self.shared.store.refusal(purpose) {
            Some(refusal) => Err(refusal.into()),
            None => Ok(()),
        }
    }

    /// Returns the context for decisions of the leader.
    pub(crate) fn leader_context<'a>(&self, brokers: &'a RegisteredBrokers) -> LeaderContext<'a> {
        LeaderContext {
            now_ms: self.shared.clock.real_clock().monotonic_ms().get(),
            lag_time_max_ms: self.shared.lag_time_max_ms,
            min_insync_replicas: self.config.load().log.min_insync_replicas,
            brokers,
        }
    }

    /// Returns the bytes received from leaders since the start.
    pub fn replicated_bytes(&self) -> u64 {
        self.inner.lock().replicated_bytes
    }

    /// Returns the end of the stored log, up to which replicas can read.
    pub fn stored_end(&self) -> Offset {
        self.inner.lock().stored_end
    }

    pub fn offsets(&self) -> LogOffsets {
        self.inner.lock().offsets()
    }

    /// Compares a client's leader epoch with the current one. -1 is not compared.
    ///
    /// # Errors
    /// `FENCED_LEADER_EPOCH` for an older epoch, `UNKNOWN_LEADER_EPOCH` for a newer one. `NOT_LEADER_OR_FOLLOWER`
    /// while this node is elected but has not recovered: clients must not see the end of a shortened log.
    pub fn check_leader_epoch(&self, current_leader_epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        compare_epochs(current_leader_epoch, self.leader_epoch())?;
        if self.awaits_recovery() { Err(ErrorCode::NotLeaderOrFollower) } else { Ok(()) }
    }

    /// Returns the current leader epoch.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.inner.lock().leader_epoch
    }

    /// Returns the largest epoch up to `leader_epoch` and its end offset, or (-1, -1) if there is none.
    pub fn epoch_end(&self, leader_epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        let inner = self.inner.lock();
        inner.epochs.end_of(leader_epoch, inner.log_end)
    }

    /// Returns the point at which a reader's log diverges from this one: the last common epoch and its end
    /// offset here. `last_fetched` is the epoch of the reader's last record, and -1 is not compared. `offset`
    /// is its next offset.
    ///
    /// # Errors
    /// `OFFSET_OUT_OF_RANGE` for an epoch that this log has not reached, and for an offset below its start.
    pub fn diverging(
        &self,
        last_fetched: LeaderEpoch,
        offset: Offset,
    ) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
        if last_fetched < 0 {
            return Ok(None);
        }
        let inner = self.inner.lock();
        inner.epochs.diverging(last_fetched, offset, &(inner.log_start..=inner.log_end))
    }

    /// Returns the number of producers with state.
    pub fn producer_count(&self) -> usize {
        self.inner.lock().producers.count()
    }

    /// Returns the producers with state, ordered by id.
    pub fn producers(&self) -> Vec<ActiveProducer> {
        self.inner.lock().producers.describe()
    }

    /// Returns the size of the log in bytes, counted in whole segments as Kafka does.
    pub fn size_bytes(&self) -> u64 {
        self.inner.lock().size_bytes()
    }

    pub fn is_deleted(&self) -> bool {
        self.inner.lock().is_deleted
    }

    /// Marks the partition as deleted and wakes all callers that wait for it.
    pub(crate) fn mark_deleted(&self) {
        let mut inner = self.inner.lock();
        inner.is_deleted = true;
        inner.lease_holder = inner.lease_holder.vacated();

        inner.commits.fail(ErrorCode::NotLeaderOrFollower);
        inner.deletions.fail(ErrorCode::NotLeaderOrFollower);
        inner.wake();
        drop(inner);

        self.tail.clear();
    }

    /// Reports every change of the high watermark, the log start and the leader epoch, and the deletion of
    /// the partition, to `watch` under this number. Ends when the watch is dropped or with [`Self::unwatch`].
    pub fn watch(&self, watch: &Arc<PartitionWatch>, number: u32) {
        self.inner.lock().watchers.add(Arc::downgrade(watch), number);
    }

    /// Ends [`Self::watch`].
    pub fn unwatch(&self, watch: &Arc<PartitionWatch>) {
        self.inner.lock().watchers.remove(watch);
    }

    /// Largest timestamp that was appended; negative if there is none.
    pub fn largest_timestamp(&self) -> TimestampMs {
        self.inner.lock().largest_timestamp
    }

    /// False if the log is deleted, is being truncated, or has to be reloaded after a failed write.
    pub(crate) fn accepts_changes(&self, inner: &PartitionInner) -> bool {
        !inner.is_deleted
            && inner.lease_holder.work() != Some(MaintenanceKind::Truncation)
            && self.shared.store.failure().is_none()
    }

    /// Takes the permit to destroy local records.
    pub(crate) fn permit(&self, offsets: Range<Offset>, reason: RemovalReason) -> RemovalPermit {
        self.shared.removals.permit(self.name(), RemovalTarget::Records(offsets), reason)
    }

    /// Returns the latest leader epoch that has started in this log; `None` in an empty log.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.inner.lock().epochs.latest()
    }

    /// Reports changes of the log end too, for replicas. See [`Partition::watch`].
    pub fn watch_end(&self, watch: &Arc<PartitionWatch>, number: u32) {
        self.inner.lock().end_watchers.add(Arc::downgrade(watch), number);
    }

    /// Waits for queued writes, because joined extents are unknown before.
    pub(crate) fn flush(&self) -> Result<(), StorageError> {
        self.shared.store.commit_blocking(WriteBatch::new(), Durability::Process)
    }
}
