//! Log of one partition: its state and appends.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use uuid::Uuid;

use super::checkpoint::Checkpoints;
use super::compaction::gaps::Gaps;
use super::epochs::{EpochChanges, Epochs};
use super::leadership::{Brokers, LeaderContext};
use super::owner::{Owner, Work};
use super::pause::Gate;
use super::pending::PendingAppend;
use super::preserve::Preservation;
use super::producers::{Producers, Verdict};
use super::removal::Removals;
use super::repair::{Condition, Flawed};
use super::role::{IsrCandidates, IsrChanges, Role};
use super::settings::LogConfig;
use super::state::{PartitionState, Segment};
use super::tail::{Tail, Tails};
use super::tier::{REMOTE_METADATA_TOPIC, RemoteLog};
use super::types::{Acks, ActiveProducer, AppendError, Appended, Offsets, Origin};
use super::validate::{ValidBatch, into_mut, validate};
use super::verification::Verification;
use super::waiters::Waiters;
use super::watch::{Change, Watch, Watchers};
use crate::Source;
use klamm_base::clock::StoryClock;
use klamm_base::error::{ErrorCode, StorageError};
use klamm_base::process::end::contain;
use klamm_base::types::{
    CLUSTER_METADATA_TOPIC_ID, LeaderEpoch, Offset, PartitionId, ProducerId, TimestampMs,
};
use klamm_config::TopicConfig;
use klamm_config::schemas::SchemaValidation;
use klamm_protocol::batch::{BatchView, LEADER_EPOCH_AT};
use klamm_storage::{Durability, Key, Ops, Purpose, Store};

/// State shared by all partitions of a broker.
pub struct Shared {
    pub store: Store,
    pub clock: StoryClock,
    pub(crate) tails: Arc<Tails>,
    /// Time of the next sync on the monotonic clock, `i64::MAX` when none is needed.
    pub(crate) sync_at_ms: AtomicI64,
    /// Notifies the sync task that the time was moved forward.
    pub(crate) sync_sooner: Notify,
    /// Registered brokers.
    pub brokers: ArcSwap<Brokers>,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max_ms: i64,
    /// Partitions with a follower that can join the ISR.
    pub isr_candidates: IsrCandidates,
    pub isr_changes: Mutex<IsrChanges>,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) removals: Removals,
    pub(crate) flawed: Flawed,
    pub(crate) preservation: Preservation,
    pub(crate) gate: Arc<Gate>,
    /// Set if this broker has tiered storage.
    pub(crate) remote: OnceLock<Weak<dyn RemoteLog>>,
}

impl Shared {
    /// Requests a sync of everything that is queued, within this time.
    fn sync_within(&self, flush_ms: i64) {
        let at_ms = self.clock.pace().steady_ms().saturating_add(flush_ms);
        if at_ms < self.sync_at_ms.load(Ordering::Relaxed)
            && at_ms < self.sync_at_ms.fetch_min(at_ms, Ordering::Relaxed)
        {
            self.sync_sooner.notify_one();
        }
    }
}

/// Log of one partition.
pub struct Partition {
    topic: Arc<str>,
    topic_id: Uuid,
    index: i32,
    /// A [`PartitionId`]. A [replacement](crate::Replacement) changes it, under the lock.
    pub(crate) id: AtomicU32,
    /// `topic-index`, for messages.
    name: String,
    pub shared: Arc<Shared>,
    /// Newest batches, including those that are not stored yet.
    pub(crate) tail: Tail,
    config: ArcSwap<(Arc<TopicConfig>, LogConfig)>,
    pub inner: Mutex<Inner>,
}

/// Mutable state of a partition.
pub struct Inner {
    pub log_start: Offset,
    /// First offset that is read from the store. The records before it are in tiered storage.
    pub(crate) local_start: Offset,
    /// Local start at the last [trimming](super::trim).
    pub(crate) trimmed_to: Offset,
    /// Offset after the last record that was copied to tiered storage, if that is known.
    pub(crate) copied_end: Option<Offset>,
    /// Offset of the next record. Batches below it may still be queued for the store.
    pub log_end: Offset,
    /// End of the stored log.
    pub stored_end: Offset,
    /// End of the log for consumers. With one replica it follows the stored end, with several the slowest
    /// in-sync replica. A follower gets it from its leader.
    pub high_watermark: Offset,
    /// True when the next checkpoint includes this partition.
    pub(crate) is_checkpoint_due: bool,
    pub role: Role,
    /// Number of times that this node stopped leading. An append from an earlier leadership fails when it
    /// waits.
    pub(crate) leaderships_ended: u32,
    /// Number of truncations. Writes that were queued before a truncation do not advance the stored end.
    pub truncations: u32,
    pub(crate) owner: Owner,
    pub(crate) condition: Condition,
    /// Start and end of the records that were last preserved, and the number of truncations then.
    pub(crate) preserved: Option<(Offset, Offset, u32)>,
    /// See [`Partition::set_fully_replicated`].
    pub(crate) is_fully_replicated: bool,
    /// Size of the stored records at and above the high watermark.
    pub(crate) uncommitted_bytes: u64,
    /// Bytes received from leaders since the start.
    pub replicated_bytes: u64,
    /// Callers that wait for the high watermark.
    pub commits: Waiters,
    /// Callers that wait for the low watermark.
    pub deletions: Waiters,
    pub leader_epoch: LeaderEpoch,
    pub largest_timestamp: TimestampMs,
    pub epochs: Epochs,
    pub producers: Producers,
    /// Segments before the active one, including deleted ones that are not trimmed yet.
    pub closed: VecDeque<Segment>,
    pub active: Segment,
    /// Number of records since the last append that requested a sync.
    unsynced: i64,
    /// End of the compacted part; `None` if the log was never compacted.
    pub(crate) cleaned_to: Option<Offset>,
    pub(crate) gaps: Gaps,
    pub is_deleted: bool,
    pub(crate) watchers: Watchers,
    /// Watches that also follow the log end.
    pub(crate) end_watchers: Watchers,
}

/// Partition as it is in the store.
pub struct StoredPartition {
    pub topic: Arc<str>,
    pub topic_id: Uuid,
    pub index: i32,
    pub id: PartitionId,
    pub state: PartitionState,
    pub epochs: Epochs,
    pub producers: Producers,
    pub closed: VecDeque<Segment>,
    pub(crate) cleaned_to: Option<Offset>,
    pub(crate) gaps: Gaps,
}

impl From<StoredPartition> for Inner {
    fn from(stored: StoredPartition) -> Self {
        let StoredPartition { state, epochs, mut producers, closed, cleaned_to, gaps, .. } = stored;
        producers.transactions.on_high_watermark(state.high_watermark);
        Self {
            log_start: state.log_start,
            local_start: state.local_start,
            // It is not stored. This is a lower bound, and trimming can be repeated.
            trimmed_to: closed.front().unwrap_or(&state.active).base_offset.min(state.local_start),
            copied_end: None,
            log_end: state.log_end,
            stored_end: state.log_end,
            high_watermark: state.high_watermark,
            is_checkpoint_due: false,
            role: Role::of_stored(&state),
            leaderships_ended: 0,
            truncations: 0,
            owner: Owner::default(),
            condition: Condition::default(),
            preserved: None,
            is_fully_replicated: true,
            uncommitted_bytes: 0,
            replicated_bytes: 0,
            commits: Waiters::default(),
            deletions: Waiters::default(),
            leader_epoch: state.leader_epoch,
            largest_timestamp: state.largest_timestamp,
            epochs,
            producers,
            closed,
            active: state.active,
            unsynced: 0,
            cleaned_to,
            gaps,
            is_deleted: false,
            watchers: Watchers::default(),
            end_watchers: Watchers::default(),
        }
    }
}

fn producer_id(batch: &Bytes) -> Option<ProducerId> {
    BatchView::first(batch).ok().map(|batch| batch.producer_id())
}

impl Partition {
    pub fn new(stored: StoredPartition, shared: Arc<Shared>, config: &Arc<TopicConfig>) -> Self {
        let StoredPartition { topic, topic_id, index, id, .. } = &stored;
        let (topic, topic_id, index, id) = (Arc::clone(topic), *topic_id, *index, *id);
        let inner = Inner::from(stored);
        Self {
            name: format!("{topic}-{index}"),
            topic,
            topic_id,
            index,
            id: AtomicU32::new(id.0),
            tail: Tail::new(&shared.tails),
            shared,
            config: ArcSwap::from_pointee((Arc::clone(config), LogConfig::from(&**config))),
            inner: Mutex::new(inner),
        }
    }

    /// Replaces the state after a failed write by what is in the store.
    pub fn restore(&self, stored: StoredPartition) {
        let mut inner = self.inner.lock();
        if inner.is_deleted {
            return;
        }
        let stored_high_watermark = stored.state.high_watermark;
        let mut restored = Inner::from(stored);
        // It came from the metadata, and the next append stores it.
        restored.leader_epoch = restored.leader_epoch.max(inner.leader_epoch);
        restored.watchers = std::mem::take(&mut inner.watchers);
        restored.end_watchers = std::mem::take(&mut inner.end_watchers);
        restored.commits = std::mem::take(&mut inner.commits);
        restored.deletions = std::mem::take(&mut inner.deletions);
        restored.role = std::mem::replace(&mut inner.role, Role::Offline);
        restored.high_watermark = inner.high_watermark.min(restored.log_end).max(restored.local_start);
        restored.owner = inner.owner.vacated();
        restored.condition = std::mem::take(&mut inner.condition);
        restored.condition.is_unsaved = true;
        restored.replicated_bytes = inner.replicated_bytes;
        restored.is_fully_replicated = inner.is_fully_replicated;
        (restored.leaderships_ended, restored.truncations) = (inner.leaderships_ended, inner.truncations + 1);
        // Kept for the callers that wait for the coordinator, and so that no number is used twice.
        restored.producers.verifications = std::mem::take(&mut inner.producers.verifications);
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

    /// Clock that dates the records.
    pub fn clock(&self) -> &StoryClock {
        &self.shared.clock
    }

    /// Returns the name as Kafka prints it: topic, dash, number.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn config(&self) -> Arc<TopicConfig> {
        Arc::clone(&self.config.load().0)
    }

    pub fn set_config(&self, config: &Arc<TopicConfig>) {
        let before = self.config.swap(Arc::new((Arc::clone(config), LogConfig::from(&**config))));
        if before.0.remote_storage_enable && !config.remote_storage_enable {
            self.on_tiering_disabled();
        }
    }

    /// The checks that the caller must apply to the records of clients before it appends them.
    pub fn schema_validation(&self) -> Option<Arc<SchemaValidation>> {
        self.config.load().1.schema_validation.clone()
    }

    pub(crate) fn log_config(&self) -> LogConfig {
        self.config.load().1.clone()
    }

    /// Borrows the configuration for a short time, without a copy.
    pub(crate) fn config_now(&self) -> arc_swap::Guard<Arc<(Arc<TopicConfig>, LogConfig)>> {
        self.config.load()
    }

    /// Validates a record batch, assigns offsets to it, and queues it for the store together with `extra` in
    /// one atomic write. Appends are stored in the order of these calls. A duplicate is not appended again,
    /// nor is `extra` written, and gets the same answer as the original.
    ///
    /// # Errors
    /// When the batch is refused. Then nothing was queued, including `extra`.
    pub fn append(
        self: &Arc<Self>,
        batch: Bytes,
        origin: Origin,
        extra: Ops,
    ) -> Result<PendingAppend, AppendError> {
        self.append_with(batch, (origin, Acks::Leader), extra, None)
    }

    /// Appends a batch of a client or coordinator. With a `verification` it may begin a transaction.
    ///
    /// # Errors
    /// Those of [`Self::append`]; `NOT_ENOUGH_REPLICAS` when `acks` is all and fewer than
    /// `min.insync.replicas` are in sync, and when the transaction may have ended since the verification.
    pub fn append_with(
        self: &Arc<Self>,
        batch: Bytes,
        (origin, acks): (Origin, Acks),
        extra: Ops,
        verification: Option<&Verification>,
    ) -> Result<PendingAppend, AppendError> {
        self.append_from(batch, Source { origin, acks, is_own_node: false }, extra, verification)
    }

    /// Like [`Self::append_with`], with its errors.
    pub fn append_from(
        self: &Arc<Self>,
        batch: Bytes,
        source: Source,
        extra: Ops,
        verification: Option<&Verification>,
    ) -> Result<PendingAppend, AppendError> {
        let (origin, guard) = (source.origin, verification.and_then(Verification::guard));
        let with_start =
            |error: AppendError| AppendError { log_start_offset: self.inner.lock().log_start, ..error };
        let config = self.config.load();
        let now_ms = self.shared.clock.now_ms();
        let unreadable = || AppendError::with(ErrorCode::CorruptMessage, "The records are invalid");
        let producer = producer_id(&batch);
        let valid = contain(|| validate(batch, origin, &config.1, &self.name, now_ms));
        let valid = valid.ok_or_else(unreadable).flatten();
        let valid = valid.inspect_err(|_| self.expect_resend(producer)).map_err(with_start)?;
        let is_restored = config.1.is_restoring && !origin.is_trusted();
        let check = |inner: &mut Inner, batch: &BatchView| {
            if is_restored {
                return super::restoring::check_position(batch, inner);
            }
            inner.producers.check(batch, origin, guard, &self.name)
        };
        let appended = self.enqueue_from(valid, source, extra, &config.1, now_ms, check).map_err(with_start);
        self.shared.tails.trim();
        appended
    }

    /// Notes that the caller has rejected a batch. Its producer may resend it with the batches after it, which must not
    /// be stored first.
    pub fn note_rejected(&self, batch: &Bytes) {
        self.expect_resend(producer_id(batch));
    }

    fn expect_resend(&self, producer: Option<ProducerId>) {
        if let Some(producer) = producer {
            self.inner.lock().producers.clear_early(producer);
        }
    }

    /// Assigns offsets to a batch and queues it if `check` accepts it.
    pub fn enqueue(
        self: &Arc<Self>,
        valid: ValidBatch,
        (origin, acks): (Origin, Acks),
        extra: Ops,
        config: &LogConfig,
        now_ms: TimestampMs,
        check: impl FnOnce(&mut Inner, &BatchView) -> Result<Verdict, AppendError>,
    ) -> Result<PendingAppend, AppendError> {
        self.enqueue_from(valid, Source { origin, acks, is_own_node: false }, extra, config, now_ms, check)
    }

    fn enqueue_from(
        self: &Arc<Self>,
        valid: ValidBatch,
        Source { origin, acks, is_own_node }: Source,
        extra: Ops,
        config: &LogConfig,
        now_ms: TimestampMs,
        check: impl FnOnce(&mut Inner, &BatchView) -> Result<Verdict, AppendError>,
    ) -> Result<PendingAppend, AppendError> {
        let ValidBatch { batch, log_append_time } = valid;
        let bytes = batch.len() as u64;
        let mut inner = self.inner.lock();
        // Coordinators answer when all in-sync replicas have the batch.
        let acks = if matches!(origin, Origin::Coordinator { .. }) { Acks::InSync } else { acks };
        let writable = self.check_writable(&inner, self.purpose(origin, is_own_node));
        let open = || inner.role.check_append(acks, config.min_insync_replicas, &self.name);
        if let Err(error) = writable.and_then(|()| open()) {
            inner.producers.clear_early(batch.producer_id());
            return Err(error);
        }
        if let Origin::Coordinator { leader_epoch } = origin
            && leader_epoch != inner.leader_epoch
        {
            let message = format!("The leader epoch of partition {} is not {leader_epoch}", self.name);
            return Err(AppendError::with(ErrorCode::NotLeaderOrFollower, message));
        }
        if bytes > config.segment_bytes && !origin.is_trusted() && !config.is_restoring {
            let message = format!(
                "Message batch size is {bytes} bytes in append to partition {}, which exceeds the \
                 maximum configured segment size of {}.",
                self.name, config.segment_bytes
            );
            return Err(AppendError::with(ErrorCode::RecordListTooLarge, message));
        }
        let before = match check(&mut inner, &batch)? {
            Verdict::Append => None,
            Verdict::Duplicate(known) => Some((known.base_offset(), known.last_offset, known.timestamp)),
            Verdict::Older(offset) => Some((-1, offset - 1, -1)),
        };
        if let Some((base_offset, last_offset, log_append_time_ms)) = before {
            let log_start_offset = inner.log_start;
            let appended = Appended { base_offset, last_offset, log_append_time_ms, log_start_offset };
            // Queues an empty write: when that completes, the original is stored too.
            return Ok(self.commit(&mut inner, Ops::new(), Durability::Process, appended, 0));
        }
        let base_offset = inner.log_end;
        let last_offset = base_offset + i64::from(batch.last_offset_delta());
        let mut ops = extra;
        if let Origin::Coordinator { .. } = origin {
            put_view_end(&mut ops, self.id(), last_offset + 1);
        }
        let leader_epoch = inner.leader_epoch;
        let largest_timestamp =
            self.update_state(&mut inner, &batch, base_offset, leader_epoch, config, now_ms, &mut ops);
        ops.put(&Key::PartitionState { partition: self.id() }, inner.state().encode());
        let batch = with_position(batch, base_offset, leader_epoch);
        self.tail.push(base_offset, last_offset, batch.clone());
        ops.extent(self.id(), base_offset, batch, largest_timestamp);
        let appended = Appended {
            base_offset,
            last_offset,
            log_append_time_ms: log_append_time.unwrap_or(-1),
            log_start_offset: inner.log_start,
        };
        Ok(self.commit_records(&mut inner, ops, config, appended, bytes))
    }

    /// Updates the state for a batch at the end of the log. Returns its timestamp if that is the largest of
    /// the log, for the time index.
    #[expect(clippy::too_many_arguments, reason = "the parts of one append, on its hot path")]
    pub(crate) fn update_state(
        &self,
        inner: &mut Inner,
        batch: &BatchView,
        base_offset: Offset,
        leader_epoch: LeaderEpoch,
        config: &LogConfig,
        now_ms: TimestampMs,
        ops: &mut Ops,
    ) -> Option<TimestampMs> {
        let bytes = batch.len() as u64;
        let max_timestamp = batch.max_timestamp();
        let last_offset = base_offset + i64::from(batch.last_offset_delta());
        inner.roll_if_full(self.id(), bytes, max_timestamp, now_ms, config, ops);
        inner.active.add(base_offset, bytes, max_timestamp, now_ms);
        let changes = inner.epochs.assign(leader_epoch, base_offset);
        put_epochs(ops, self.id(), changes);
        inner.producers.update(batch, base_offset, self.id(), ops);
        inner.unsynced += last_offset + 1 - inner.log_end;
        inner.log_end = last_offset + 1;
        let largest_timestamp = (max_timestamp > inner.largest_timestamp).then_some(max_timestamp);
        inner.largest_timestamp = largest_timestamp.unwrap_or(inner.largest_timestamp);
        largest_timestamp
    }

    /// Queues records, with a sync if `flush.messages` or `flush.ms` requires it.
    pub(crate) fn commit_records(
        self: &Arc<Self>,
        inner: &mut Inner,
        ops: Ops,
        config: &LogConfig,
        appended: Appended,
        bytes: u64,
    ) -> PendingAppend {
        let durability = if inner.unsynced >= config.flush_messages || config.flush_ms <= 0 {
            inner.unsynced = 0;
            Durability::Disk
        } else {
            Durability::Process
        };
        let pending = self.commit(inner, ops, durability, appended, bytes);
        if durability == Durability::Process && config.flush_ms < i64::MAX {
            // After the commit, because a sync that is requested earlier may run before it.
            self.shared.sync_within(config.flush_ms);
        }
        pending
    }

    fn purpose(&self, origin: Origin, is_own_node: bool) -> Purpose {
        match origin {
            Origin::Internal if self.topic_id == CLUSTER_METADATA_TOPIC_ID => Purpose::Metadata,
            // Tiered storage has to write there to free a full disk. Other clients must not use up the reserve.
            Origin::Client
                if self.shared.remote.get().is_some() && **self.topic() == *REMOTE_METADATA_TOPIC =>
            {
                if is_own_node {
                    Purpose::Metadata
                } else {
                    Purpose::State
                }
            }
            Origin::Client => Purpose::Records,
            Origin::Internal | Origin::Coordinator { .. } => Purpose::State,
        }
    }

    pub(crate) fn check_writable(&self, inner: &Inner, purpose: Purpose) -> Result<(), AppendError> {
        if inner.is_deleted {
            let message = format!("Partition {} was deleted", self.name);
            return Err(AppendError::with(ErrorCode::UnknownTopicOrPartition, message));
        }
        if inner.owner.work() == Some(Work::Truncation) {
            let message = format!("Partition {} is being truncated", self.name);
            return Err(AppendError::with(ErrorCode::NotLeaderOrFollower, message));
        }
        match self.shared.store.refusal(purpose) {
            Some(refusal) => Err(refusal.into()),
            None => Ok(()),
        }
    }

    /// Queues a write. The caller holds the lock, so that writes are in the order of their offsets.
    fn commit(
        self: &Arc<Self>,
        inner: &mut Inner,
        ops: Ops,
        durability: Durability,
        appended: Appended,
        bytes: u64,
    ) -> PendingAppend {
        let (sender, receiver) = oneshot::channel();
        let partition = Arc::clone(self);
        let (end, truncations, leaderships_ended) =
            (inner.log_end, inner.truncations, inner.leaderships_ended);
        let required = appended.last_offset + 1;
        self.shared.store.commit_then(ops, durability, move |result| {
            let committed = result.map(|()| partition.stored(end, bytes, truncations) >= required);
            // Dropped first, so that the task that is notified can drop the last handle.
            drop(partition);
            // The receiver is gone when nobody waits for the result.
            let _ = sender.send(committed);
        });
        PendingAppend { receiver, appended, leaderships_ended, partition: Arc::clone(self) }
    }

    /// Records that everything below `end` is stored, `bytes` more than before. The writer calls this in
    /// order. Returns the high watermark.
    pub fn stored(&self, end: Offset, bytes: u64, truncations: u32) -> Offset {
        let mut inner = self.inner.lock();
        // A write from before a truncation says nothing about the present log.
        if truncations == inner.truncations {
            inner.stored_end = inner.stored_end.max(end);
            inner.uncommitted_bytes += bytes;
            inner.end_watchers.notify(Change::Grown(bytes));
            self.advance_high_watermark(&mut inner);
        }
        inner.high_watermark
    }

    /// Advances the high watermark if possible. Returns true if it moved.
    pub(crate) fn advance_high_watermark(&self, inner: &mut Inner) -> bool {
        let reached = match &inner.role {
            Role::Leader(leadership) if leadership.has_followers() => {
                let brokers = self.shared.brokers.load();
                leadership.high_watermark(inner.stored_end, &self.terms(&brokers))
            }
            Role::Leader(_) => Some(inner.stored_end),
            Role::Follower(following) => Some(following.high_watermark.min(inner.stored_end)),
            Role::Quorum { high_watermark } => Some((*high_watermark).min(inner.stored_end)),
            Role::Offline => None,
        };
        let Some(high_watermark) = reached.filter(|reached| *reached > inner.high_watermark) else {
            return false;
        };
        let bytes = inner.uncommitted_bytes;
        // Estimates the size of the remaining records, which need not be exact.
        let (left, all) = (inner.stored_end - high_watermark, inner.stored_end - inner.high_watermark);
        inner.uncommitted_bytes = match (u64::try_from(left), u64::try_from(all)) {
            (Ok(left @ 1..), Ok(all @ 1..)) => (bytes / all).saturating_mul(left).min(bytes),
            _ => 0,
        };
        inner.high_watermark = high_watermark;
        self.request_checkpoint(inner);
        inner.producers.transactions.on_high_watermark(high_watermark);
        // The estimate is 0 after a restart or a truncation, which would wake nobody.
        inner.watchers.notify(Change::Grown(bytes.max(1)));
        if !inner.commits.is_empty() {
            let result = inner.role.check_committed(self.config.load().1.min_insync_replicas);
            inner.commits.complete_up_to(high_watermark, result);
        }
        true
    }

    /// Returns the context for decisions of the leader.
    pub(crate) fn terms<'a>(&self, brokers: &'a Brokers) -> LeaderContext<'a> {
        LeaderContext {
            now_ms: self.shared.clock.pace().steady_ms(),
            lag_time_max_ms: self.shared.lag_time_max_ms,
            min_insync_replicas: self.config.load().1.min_insync_replicas,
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

    pub fn offsets(&self) -> Offsets {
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

    /// Returns the offset up to which the coordinator's materialized view covers the log; `None` if there is
    /// no valid view.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn view_end(&self) -> Result<Option<Offset>, StorageError> {
        Ok(self.stored_view_end()?.filter(|end| *end <= self.inner.lock().log_end))
    }

    pub(crate) fn stored_view_end(&self) -> Result<Option<Offset>, StorageError> {
        let value = self.shared.store.get(&Key::CoordinatorView { partition: self.id() })?;
        Ok(value.and_then(|value| Some(Offset::from_be_bytes((*value).try_into().ok()?))))
    }

    /// Deletes the coordinator's view unless this node leads, so that the next leader rebuilds it. The
    /// cleaner may remove tombstones that the view has not seen.
    ///
    /// # Errors
    /// When the store cannot be read or written.
    pub(crate) fn delete_view_unless_leader(&self) -> Result<(), StorageError> {
        if self.stored_view_end()?.is_some() {
            let inner = self.inner.lock();
            if inner.role.leadership().is_none() {
                let mut ops = Ops::new();
                ops.delete(&Key::CoordinatorView { partition: self.id() });
                drop(self.shared.store.commit(ops, Durability::Process));
            }
        }
        Ok(())
    }

    /// Stores changes of a coordinator's view, which then covers the log up to `end`. Blocks.
    ///
    /// # Errors
    /// When the store cannot be written, or this node no longer leads in `leader_epoch`.
    pub fn save_view(
        &self,
        mut view: Ops,
        end: Offset,
        leader_epoch: LeaderEpoch,
    ) -> Result<(), StorageError> {
        put_view_end(&mut view, self.id(), end);
        let wait = {
            // A follower may have to truncate records that the view contains.
            let inner = self.inner.lock();
            if inner.leader_epoch != leader_epoch || inner.role.leadership().is_none() {
                return Err(StorageError::Write(format!("another broker leads {}", self.name)));
            }
            self.shared.store.start_blocking_commit(view, Durability::Process)
        };
        wait()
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
        inner.owner = inner.owner.vacated();
        inner.commits.fail(ErrorCode::NotLeaderOrFollower);
        inner.deletions.fail(ErrorCode::NotLeaderOrFollower);
        inner.wake();
        drop(inner);
        self.tail.clear();
    }

    /// Reports every change of the high watermark, the log start and the leader epoch, and the deletion of
    /// the partition, to `watch` under this number. Ends when the watch is dropped or with [`Self::unwatch`].
    pub fn watch(&self, watch: &Arc<Watch>, number: u32) {
        self.inner.lock().watchers.add(Arc::downgrade(watch), number);
    }

    /// Ends [`Self::watch`].
    pub fn unwatch(&self, watch: &Arc<Watch>) {
        self.inner.lock().watchers.remove(watch);
    }
}

/// Compares a leader epoch with the current one. -1 is not compared.
pub(crate) fn compare_epochs(theirs: LeaderEpoch, ours: LeaderEpoch) -> Result<(), ErrorCode> {
    match theirs {
        ..0 => Ok(()),
        epoch if epoch < ours => Err(ErrorCode::FencedLeaderEpoch),
        epoch if epoch > ours => Err(ErrorCode::UnknownLeaderEpoch),
        _ => Ok(()),
    }
}

/// Sets base offset and leader epoch, which the checksum does not cover.
fn with_position(batch: BatchView, base_offset: Offset, leader_epoch: LeaderEpoch) -> Bytes {
    if batch.base_offset() == base_offset && batch.leader_epoch() == leader_epoch {
        return batch.into_bytes();
    }
    let mut bytes = into_mut(batch.into_bytes());
    bytes[..8].copy_from_slice(&base_offset.to_be_bytes());
    bytes[LEADER_EPOCH_AT..LEADER_EPOCH_AT + 4].copy_from_slice(&leader_epoch.to_be_bytes());
    bytes.freeze()
}

/// Records that a coordinator's view covers the log up to `end`, in the write that makes it so.
fn put_view_end(ops: &mut Ops, partition: PartitionId, end: Offset) {
    ops.put(&Key::CoordinatorView { partition }, end.to_be_bytes().to_vec());
}

pub(crate) fn put_epochs(ops: &mut Ops, partition: PartitionId, changes: EpochChanges) {
    for epoch in changes.deleted {
        ops.delete(&Key::LeaderEpoch { partition, epoch });
    }
    if let Some((epoch, start)) = changes.put {
        ops.put(&Key::LeaderEpoch { partition, epoch }, start.to_be_bytes().to_vec());
    }
}

impl Inner {
    pub fn offsets(&self) -> Offsets {
        let first_unstable = self.producers.transactions.first_unstable();
        let last_stable = first_unstable.map_or(self.high_watermark, |offset| offset.max(self.log_start));
        Offsets {
            log_start: self.log_start,
            high_watermark: self.high_watermark,
            last_stable: last_stable.min(self.high_watermark),
            log_end: self.log_end,
        }
    }

    /// Returns the state as it is when everything queued is stored.
    pub fn state(&self) -> PartitionState {
        PartitionState {
            log_start: self.log_start,
            local_start: self.local_start,
            log_end: self.log_end,
            high_watermark: if self.role.is_alone() { self.log_end } else { self.high_watermark },
            leader_epoch: self.leader_epoch,
            largest_timestamp: self.largest_timestamp,
            active: self.active,
        }
    }

    pub fn size_bytes(&self) -> u64 {
        self.segments().map(|(segment, _)| segment.size_bytes).sum()
    }

    fn roll_if_full(
        &mut self,
        partition: PartitionId,
        bytes: u64,
        max_timestamp: TimestampMs,
        now_ms: TimestampMs,
        config: &LogConfig,
        ops: &mut Ops,
    ) {
        let segment_bytes = config.segment_bytes;
        let segment_ms = config.roll_ms(partition, self.active.base_offset);
        if self.active.is_full_for(bytes, max_timestamp, now_ms, segment_bytes, segment_ms) {
            self.roll(partition, now_ms, ops);
        }
    }

    pub(crate) fn roll(&mut self, partition: PartitionId, now_ms: TimestampMs, ops: &mut Ops) {
        let full = std::mem::replace(&mut self.active, Segment::new(self.log_end, now_ms));
        ops.put(&Key::Segment { partition, base_offset: full.base_offset }, full.encode());
        self.closed.push_back(full);
    }

    /// Notifies the watches of a change other than the high watermark.
    pub(crate) fn wake(&mut self) {
        self.watchers.notify(Change::State);
        self.end_watchers.notify(Change::State);
    }
}
