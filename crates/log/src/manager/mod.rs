//! All partitions of this broker: their creation and deletion, and the background tasks that serve them.

mod checkpoint;
mod damage;
mod deletion;
mod load;
mod preserve;
pub(crate) mod retention;
mod rewind;
pub(crate) mod strays;
mod trim;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use uuid::Uuid;

use super::cleaner::LogCleaner;
use super::damage::DamagedLogs;
use super::leadership::RegisteredBrokers;
use super::partition::context::{CheckpointQueue, IsrCandidates, PreservationState};
use super::partition::remote_log::RemoteLog;
use super::partition::{LogContext, Partition, StoredPartition};
use super::pause::AcknowledgementPause;
use super::removal::RemovalGate;
use super::role::IsrChanges;
use super::state::{PartitionState, encode_name};
use super::tail::TailCache;
use deletion::LogDeletion;
use klamm_base::clock::{MonotonicMs, VirtualClock};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, PartitionId, TimestampMs};
use klamm_config::TopicConfig;
use klamm_storage::{Durability, GroupCommit, RecoveryHandler, Store, StoreKey, WriteBatch};
use load::{NamedPartition, read_next_id, read_partitions};
use strays::StrayLog;

/// Settings for all logs of a broker.
#[derive(Clone, Debug)]
pub struct LogSettings {
    /// `producer.id.expiration.ms`: time that the state of an inactive producer is kept.
    pub producer_id_expiration_ms: i64,
    /// Memory for the newest batches of all partitions.
    pub tail_bytes: usize,
    /// `replica.lag.time.max.ms`: time that a follower may lag and stay in the ISR.
    pub replica_lag_time_max_ms: i64,
}

/// Holds some tenths of a second at full speed, so that consumers that keep up read from memory.
const TAIL_BYTES: usize = 24 << 20;
/// Consumers that keep up have read a record long before it is this old.
const CACHE_INTERVAL_MS: i64 = 15_000;

impl Default for LogSettings {
    fn default() -> Self {
        Self {
            producer_id_expiration_ms: 86_400_000,
            tail_bytes: TAIL_BYTES,
            replica_lag_time_max_ms: 30_000,
        }
    }
}

/// All partitions of this broker.
pub struct LogManager {
    shared: Arc<LogContext>,
    pub cleaner: LogCleaner,
    topics: RwLock<HashMap<Uuid, TopicLogs>>,
    /// Next unused partition id. Locked while partitions are created or deleted.
    pub(crate) next_id: Mutex<u32>,
    pub(crate) strays: Mutex<BTreeMap<(Uuid, i32), StrayLog>>,
    /// Deleted partitions that are still in the store, because a write failed.
    pub(crate) failed_deletions: Mutex<Vec<LogDeletion>>,
    producer_id_expiration_ms: AtomicI64,
    /// See [`Self::rewind`].
    is_rewound: AtomicBool,
    /// See [`Self::note_start_query`].
    start_queries: Mutex<BTreeMap<(String, String), bool>>,
    /// See [`Self::add_stale_position`].
    stale_positions: Mutex<HashMap<(String, PartitionId), usize>>,
}

/// Partitions of one topic on this broker.
struct TopicLogs {
    config: Arc<TopicConfig>,
    partitions: BTreeMap<i32, Arc<Partition>>,
}

impl TopicLogs {
    fn new(config: &Arc<TopicConfig>) -> Self {
        Self { config: Arc::clone(config), partitions: BTreeMap::new() }
    }
}

impl LogManager {
    /// Reads the state of every partition: a few small values each, whatever their size. Topics have the
    /// default configuration until [`Self::set_config`] is called.
    ///
    /// # Errors
    /// When the store cannot be read or holds invalid values.
    pub fn open(
        store: Store,
        clock: impl Into<VirtualClock>,
        settings: LogSettings,
    ) -> Result<Arc<Self>, StorageError> {
        let next_id = read_next_id(&store)?;
        let shared = Arc::new(LogContext {
            store: store.clone(),
            clock: clock.into(),
            tails: Arc::new(TailCache::new(settings.tail_bytes)),
            sync_at_ms: AtomicI64::new(i64::MAX),
            sync_sooner: Notify::new(),
            brokers: ArcSwap::default(),
            lag_time_max_ms: settings.replica_lag_time_max_ms,
            isr_candidates: IsrCandidates::default(),
            isr_changes: Mutex::default(),
            checkpoints: CheckpointQueue::default(),
            remote: OnceLock::new(),
            removals: RemovalGate::default(),
            damaged_logs: DamagedLogs::default(),
            preservation: PreservationState::default(),
            ack_gate: Arc::default(),
        });

        let config = Arc::new(TopicConfig::default());
        let mut topics: HashMap<Uuid, TopicLogs> = HashMap::new();
        let mut strays = BTreeMap::new();
        for NamedPartition { stored, stray_since_ms } in read_partitions(&store)? {
            let topic_id = stored.topic_id;
            let index = stored.index;
            let partition = Arc::new(Partition::new(stored, Arc::clone(&shared), &config));
            if let Some(since_ms) = stray_since_ms {
                partition.offline();
                strays.insert((topic_id, index), StrayLog { log: partition, since_ms });
                continue;
            }
            topics
                .entry(topic_id)
                .or_insert_with(|| TopicLogs::new(&config))
                .partitions
                .insert(index, partition);
        }

        let manager = Arc::new(Self {
            shared,
            cleaner: LogCleaner::default(),
            topics: RwLock::new(topics),
            next_id: Mutex::new(next_id),
            strays: Mutex::new(strays),
            failed_deletions: Mutex::default(),
            producer_id_expiration_ms: AtomicI64::new(settings.producer_id_expiration_ms),
            is_rewound: AtomicBool::new(false),
            start_queries: Mutex::default(),
            stale_positions: Mutex::default(),
        });

        manager.load_damage()?;
        let recovery: Weak<dyn RecoveryHandler> =
            Arc::downgrade(&(Arc::clone(&manager) as Arc<dyn RecoveryHandler>));
        store.on_recovery(recovery);
        // Removes nothing, but counts the copies for the metric.
        manager.expire_copies(TimestampMs::MIN);
        Ok(manager)
    }

    /// Returns a partition if this broker has it.
    pub fn get(&self, topic_id: Uuid, partition: i32) -> Option<Arc<Partition>> {
        self.topics.read().get(&topic_id)?.partitions.get(&partition).cloned()
    }

    /// Creates a partition durably, or returns the existing one.
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn create(
        &self,
        topic: &str,
        topic_id: Uuid,
        partition: i32,
        config: Arc<TopicConfig>,
    ) -> Result<Arc<Partition>, StorageError> {
        let mut created = self.create_many(topic, topic_id, &[partition], config)?;
        created.pop().ok_or_else(|| StorageError::Write("no partition was created".to_owned()))
    }

    /// Creates several partitions of a topic durably in one write. Existing ones are kept, and strays return.
    /// All partitions of the topic get this configuration. Blocks for a small write.
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn create_many(
        &self,
        topic: &str,
        topic_id: Uuid,
        partitions: &[i32],
        config: Arc<TopicConfig>,
    ) -> Result<Vec<Arc<Partition>>, StorageError> {
        let mut next_id = self.next_id.lock();
        let now_ms = self.shared.clock.now_ms();
        let name: Arc<str> = Arc::from(topic);

        let mut ops = WriteBatch::new();
        let mut unused_id = *next_id;
        let mut requested = Vec::with_capacity(partitions.len());
        let mut created = Vec::new();
        for &index in partitions {
            if let Some(existing) = self.get(topic_id, index) {
                requested.push(existing);
                continue;
            }

            let name_key = StoreKey::Partition { topic_id, partition: index };
            let log = if let Some(stray) = self.stored_log(topic_id, index) {
                tracing::info!(partition = stray.name(), "stray log is assigned again");
                ops.put(&name_key, encode_name(stray.id(), topic));
                // Retention must not see it with the default configuration.
                stray.set_config(&config);
                stray
            } else {
                let id = allocate_id(&mut unused_id)?;
                let state = PartitionState::new(now_ms);
                ops.put(&name_key, encode_name(id, topic));
                ops.put(&StoreKey::PartitionState { partition: id }, state.encode());
                let stored = StoredPartition::empty(Arc::clone(&name), topic_id, index, id, state);
                Arc::new(Partition::new(stored, Arc::clone(&self.shared), &config))
            };
            created.push(Arc::clone(&log));
            requested.push(log);
        }

        if !created.is_empty() {
            ops.put(&StoreKey::NextPartitionId, unused_id.to_be_bytes().to_vec());
            self.shared.store.commit_blocking(ops, Durability::Process)?;
            *next_id = unused_id;
            for log in &created {
                self.strays.lock().remove(&(topic_id, log.index()));
            }
        }

        let mut topics = self.topics.write();
        let entry = topics.entry(topic_id).or_insert_with(|| TopicLogs::new(&config));
        entry.partitions.extend(created.into_iter().map(|partition| (partition.index(), partition)));
        drop(topics);

        self.set_config(topic_id, config);
        Ok(requested)
    }

    /// Returns the numbers of a topic's partitions on this broker.
    pub fn partitions_of(&self, topic_id: Uuid) -> Vec<i32> {
        self.topics
            .read()
            .get(&topic_id)
            .map(|topic| topic.partitions.keys().copied().collect())
            .unwrap_or_default()
    }

    /// Takes partitions out of service, and returns those that were in it.
    pub(crate) fn take_out_of_service(&self, topic_id: Uuid, partitions: &[i32]) -> Vec<Arc<Partition>> {
        let mut topics = self.topics.write();
        let Some(topic) = topics.get_mut(&topic_id) else { return Vec::new() };

        let mut taken = Vec::new();
        for index in partitions {
            taken.extend(topic.partitions.remove(index));
        }

        if topic.partitions.is_empty() {
            topics.remove(&topic_id);
        }
        taken
    }

    /// Sets the configuration of a topic's partitions.
    pub fn set_config(&self, topic_id: Uuid, config: Arc<TopicConfig>) {
        if let Some(topic) = self.topics.write().get_mut(&topic_id) {
            for partition in topic.partitions.values() {
                partition.set_config(&config);
            }
            topic.config = config;
        }
    }

    /// Returns all partitions.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        let topics = self.topics.read();
        topics.values().flat_map(|topic| topic.partitions.values().cloned()).collect()
    }

    pub fn shared(&self) -> &Arc<LogContext> {
        &self.shared
    }

    /// Returns the gate that every deletion passes.
    pub fn removals(&self) -> &RemovalGate {
        &self.shared.removals
    }

    /// Returns the clock that gives records their timestamps.
    pub fn clock(&self) -> &VirtualClock {
        &self.shared.clock
    }

    /// Returns the store of the logs.
    pub fn store(&self) -> &Store {
        &self.shared.store
    }

    /// Waits until the store accepts more data. Await this before [`Partition::append`], which does not wait.
    /// See back-pressure in [`klamm_storage`].
    pub async fn admit(&self) {
        self.shared.store.admit().await;
    }

    /// Returns a function that loads large batches into the page cache, so that [`Partition::read_in_place`] finds
    /// them: those of several partitions, each from an offset on and up to a size. `None` if there is nothing to do.
    pub fn load(&self, ranges: &[(PartitionId, Offset, usize)]) -> Option<impl FnOnce() + Send + use<>> {
        self.shared.store.load_extents(ranges)
    }

    /// Frees the caches of records after a load has ended. Never returns; drop the future to stop it.
    pub async fn run_cache_expiry(self: Arc<Self>) {
        let clock = self.shared.clock.real_clock().clone();
        loop {
            clock.sleep_for(CACHE_INTERVAL_MS).await;
            self.shared.tails.expire();
            self.shared.store.expire_cache();
        }
    }

    /// Holds back appends, so that those of several requests are written together.
    pub fn group_commit(&self) -> GroupCommit {
        self.shared.store.group_commit()
    }

    /// Syncs the store when the `flush.ms` of a topic requires it. One sync serves all partitions. Never
    /// returns; drop the future to stop it.
    pub async fn run_syncs(self: Arc<Self>) {
        let clock = self.shared.clock.real_clock().clone();
        loop {
            let at_ms = MonotonicMs::new(self.shared.sync_at_ms.load(Ordering::Relaxed));
            if clock.monotonic_ms() >= at_ms {
                // Reset before the sync, because later appends need another one.
                self.shared.sync_at_ms.store(i64::MAX, Ordering::Relaxed);
                // Every writer learns of a failed write.
                let _ = self.shared.store.commit(WriteBatch::new(), Durability::Disk).await;
                continue;
            }

            tokio::select! {
                () = clock.sleep_until(at_ms) => {}
                () = self.shared.sync_sooner.notified() => {}
            }
        }
    }

    /// Keeps [`stored`](crate::PendingAppend::stored) and [`committed`](crate::PendingAppend::committed) from returning.
    pub fn pause_acknowledgements(&self) -> AcknowledgementPause {
        self.shared().ack_gate.pause()
    }

    pub fn isr_changes(&self) -> IsrChanges {
        *self.shared().isr_changes.lock()
    }

    /// Sets the registered brokers, which determine the replicas that can join an ISR.
    pub fn set_brokers(&self, brokers: RegisteredBrokers) {
        self.shared().brokers.store(Arc::new(brokers));
    }

    /// Waits until followers can join an ISR, and returns their partitions. Call [`Partition::isr_proposal`]
    /// for each. Only one task may wait.
    pub async fn isr_candidates(&self) -> Vec<Arc<Partition>> {
        self.shared().isr_candidates.take().await
    }

    /// Hands the retention of tiered topics, and reads of their remote records, to `remote`.
    pub fn set_remote(&self, remote: Weak<dyn RemoteLog>) {
        self.shared().remote.get_or_init(|| remote);
    }
}

/// Returns the next unused partition id, and advances `next_id`.
pub(crate) fn allocate_id(next_id: &mut u32) -> Result<PartitionId, StorageError> {
    let id = PartitionId(*next_id);
    *next_id = next_id
        .checked_add(1)
        .ok_or_else(|| StorageError::Write("partition ids are exhausted".to_owned()))?;
    Ok(id)
}
