//! All partitions of this broker.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use uuid::Uuid;

use super::checkpoint::Checkpoints;
use super::compaction::Cleaner;
use super::compaction::gaps::Gaps;
use super::deletion::Deletion;
use super::epochs::Epochs;
use super::partition::{Partition, Shared, StoredPartition};
use super::preserve::Preservation;
use super::producers::Producers;
use super::removal::{Reason, Removals, Removed};
use super::repair::Flawed;
use super::role::IsrCandidates;
use super::state::{PartitionState, Segment, decode_name, encode_name};
use super::strays::{Stray, split_name};
use super::tail::Tails;
use super::transactions::partitions_with_aborted;
use klamm_base::clock::{MonotonicClock as _, MonotonicMs, StoryClock};
use klamm_base::error::StorageError;
use klamm_base::types::{LeaderEpoch, Offset, PartitionId, TimestampMs};
use klamm_config::TopicConfig;
use klamm_storage::{Durability, GroupCommit, Key, KeyPrefix, Ops, Recovery, Store};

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
    shared: Arc<Shared>,
    pub cleaner: Cleaner,
    topics: RwLock<HashMap<Uuid, Topic>>,
    /// Next unused partition id. Locked while partitions are created or deleted.
    pub(crate) next_id: Mutex<u32>,
    pub(crate) strays: Mutex<BTreeMap<(Uuid, i32), Stray>>,
    /// Deleted partitions that are still in the store, because a write failed.
    pub(crate) failed_deletions: Mutex<Vec<Deletion>>,
    producer_id_expiration_ms: AtomicI64,
    /// See [`Self::rewind`].
    is_rewound: AtomicBool,
    /// See [`Self::note_start_query`].
    start_queries: Mutex<BTreeMap<(String, String), bool>>,
    /// See [`Self::add_stale_position`].
    stale_positions: Mutex<HashMap<(String, PartitionId), usize>>,
}

struct Topic {
    config: Arc<TopicConfig>,
    partitions: BTreeMap<i32, Arc<Partition>>,
}

/// Maximum number of pairs of client id and topic that [`LogManager::note_start_query`] keeps.
const START_QUERIES_MAX: usize = 10_000;

/// Smallest forward jump of the clock that delays retention.
const CLOCK_JUMP_MS: i64 = 60_000;

impl LogManager {
    /// Reads the state of every partition: a few small values each, whatever their size. Topics have the
    /// default configuration until [`Self::set_config`] is called.
    ///
    /// # Errors
    /// When the store cannot be read or holds invalid values.
    pub fn open(
        store: Store,
        clock: impl Into<StoryClock>,
        settings: LogSettings,
    ) -> Result<Arc<Self>, StorageError> {
        let next_id = read_next_id(&store)?;
        let shared = Arc::new(Shared {
            store: store.clone(),
            clock: clock.into(),
            tails: Arc::new(Tails::new(settings.tail_bytes)),
            sync_at_ms: AtomicI64::new(i64::MAX),
            sync_sooner: Notify::new(),
            brokers: ArcSwap::default(),
            lag_time_max_ms: settings.replica_lag_time_max_ms,
            isr_candidates: IsrCandidates::default(),
            isr_changes: Mutex::default(),
            checkpoints: Checkpoints::default(),
            remote: OnceLock::new(),
            removals: Removals::default(),
            flawed: Flawed::default(),
            preservation: Preservation::default(),
            gate: Arc::default(),
        });
        let config = Arc::new(TopicConfig::default());
        let mut topics: HashMap<Uuid, Topic> = HashMap::new();
        let mut strays = BTreeMap::new();
        for (stored, stray_since_ms) in read_partitions(&store)? {
            let (topic_id, index) = (stored.topic_id, stored.index);
            let partition = Arc::new(Partition::new(stored, Arc::clone(&shared), &config));
            if let Some(since_ms) = stray_since_ms {
                partition.offline();
                strays.insert((topic_id, index), Stray { log: partition, since_ms });
                continue;
            }
            let new_topic = || Topic { config: Arc::clone(&config), partitions: BTreeMap::new() };
            topics.entry(topic_id).or_insert_with(new_topic).partitions.insert(index, partition);
        }
        let manager = Arc::new(Self {
            shared,
            cleaner: Cleaner::default(),
            topics: RwLock::new(topics),
            next_id: Mutex::new(next_id),
            strays: Mutex::new(strays),
            failed_deletions: Mutex::default(),
            producer_id_expiration_ms: AtomicI64::new(settings.producer_id_expiration_ms),
            is_rewound: AtomicBool::new(false),
            start_queries: Mutex::default(),
            stale_positions: Mutex::default(),
        });
        manager.load_flaws()?;
        let recovery: Weak<dyn Recovery> = Arc::downgrade(&(Arc::clone(&manager) as Arc<dyn Recovery>));
        store.on_recovery(recovery);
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
        let mut ops = Ops::new();
        let mut id = *next_id;
        let mut all = Vec::with_capacity(partitions.len());
        let mut created = Vec::new();
        for index in partitions {
            if let Some(existing) = self.get(topic_id, *index) {
                all.push(existing);
                continue;
            }
            if let Some(stray) = self.stored_log(topic_id, *index) {
                klamm_base::info!(partition = stray.name(), "stray log is assigned again");
                ops.put(&Key::Partition { topic_id, partition: *index }, encode_name(stray.id(), topic));
                // Retention must not see it with the default configuration.
                stray.set_config(&config);
                created.push(Arc::clone(&stray));
                all.push(stray);
                continue;
            }
            let partition = PartitionId(id);
            id = id
                .checked_add(1)
                .ok_or_else(|| StorageError::Write("partition ids are exhausted".to_owned()))?;
            let state = PartitionState::new(now_ms);
            ops.put(&Key::Partition { topic_id, partition: *index }, encode_name(partition, topic));
            ops.put(&Key::PartitionState { partition }, state.encode());
            let stored = StoredPartition::empty(Arc::clone(&name), topic_id, *index, partition, state);
            let new = Arc::new(Partition::new(stored, Arc::clone(&self.shared), &config));
            created.push(Arc::clone(&new));
            all.push(new);
        }
        if !created.is_empty() {
            ops.put(&Key::NextPartitionId, id.to_be_bytes().to_vec());
            self.shared.store.commit_blocking(ops, Durability::Process)?;
            *next_id = id;
            for log in &created {
                self.strays.lock().remove(&(topic_id, log.index()));
            }
        }
        let mut topics = self.topics.write();
        let new_topic = || Topic { config: Arc::clone(&config), partitions: BTreeMap::new() };
        let entry = topics.entry(topic_id).or_insert_with(new_topic);
        entry.partitions.extend(created.into_iter().map(|partition| (partition.index(), partition)));
        drop(topics);
        self.set_config(topic_id, config);
        Ok(all)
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
    pub(crate) fn take(&self, topic_id: Uuid, partitions: &[i32]) -> Vec<Arc<Partition>> {
        let mut topics = self.topics.write();
        let Some(topic) = topics.get_mut(&topic_id) else { return Vec::new() };
        let taken = partitions.iter().filter_map(|number| topic.partitions.remove(number)).collect();
        if topic.partitions.is_empty() {
            topics.remove(&topic_id);
        }
        taken
    }

    /// Sets the configuration of a topic's partitions.
    pub fn set_config(&self, topic_id: Uuid, config: Arc<TopicConfig>) {
        if let Some(topic) = self.topics.write().get_mut(&topic_id) {
            topic.partitions.values().for_each(|partition| partition.set_config(&config));
            topic.config = config;
        }
    }

    /// Returns all partitions.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        let topics = self.topics.read();
        topics.values().flat_map(|topic| topic.partitions.values().cloned()).collect()
    }

    pub fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// Returns the gate that every deletion passes.
    pub fn removals(&self) -> &Removals {
        &self.shared.removals
    }

    /// Clock that dates the records.
    pub fn clock(&self) -> &StoryClock {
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
    pub fn load(&self, wanted: &[(PartitionId, Offset, usize)]) -> Option<impl FnOnce() + Send + use<>> {
        self.shared.store.load_extents(wanted)
    }

    /// Frees the caches of records after a load has ended. Never returns; drop the future to stop it.
    pub async fn run_cache_expiry(self: Arc<Self>) {
        let clock = self.shared.clock.pace().clone();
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

    /// Applies retention every `interval_ms`, first after `initial_delay_ms`. Never returns; drop the future to stop it.
    pub async fn run_retention(self: Arc<Self>, initial_delay_ms: i64, interval_ms: i64) {
        tokio::join!(self.run_retention_checks(initial_delay_ms, interval_ms), self.run_trimming());
    }

    async fn run_retention_checks(self: &Arc<Self>, initial_delay_ms: i64, interval_ms: i64) {
        let clock = self.shared.clock.clone();
        let mut watch = RetentionClock::new(&clock);
        clock.sleep_until_round(clock.steady_ms().saturating_add(initial_delay_ms)).await;
        loop {
            // Blocking, because it may read keys from the disk.
            let (logs, now_ms) = (Arc::clone(self), watch.now_ms(&clock));
            let round = tokio::task::spawn_blocking(move || {
                logs.apply_retention_at(now_ms);
                logs.retry_deletions();
            });
            if let Err(error) = round.await {
                klamm_base::error!(%error, "retention task panicked");
            }
            clock.sleep_until_round(clock.steady_ms().saturating_add(interval_ms)).await;
        }
    }

    /// Sets `producer.id.expiration.ms`.
    pub fn set_producer_id_expiration(&self, expiration_ms: i64) {
        self.producer_id_expiration_ms.store(expiration_ms, Ordering::Relaxed);
    }

    /// Removes the state of inactive producers every `interval_ms`. Never returns; drop the future to stop
    /// it.
    pub async fn run_producer_id_expiration(self: Arc<Self>, interval_ms: i64) {
        let clock = self.shared.clock.clone();
        let mut watch = RetentionClock::new(&clock);
        loop {
            clock.sleep_until_round(clock.steady_ms().saturating_add(interval_ms)).await;
            self.expire_producers(watch.now_ms(&clock));
        }
    }

    fn expire_producers(&self, now_ms: TimestampMs) {
        let expiration_ms = self.producer_id_expiration_ms.load(Ordering::Relaxed);
        self.all().iter().for_each(|partition| partition.expire_producers(now_ms, expiration_ms));
    }

    /// Takes the stored state for an earlier one of a cluster whose clients have gone on since. Producers without an open transaction are
    /// forgotten, as the next number of an unknown one may be any. Members of groups are removed when their coordinator loads them.
    pub fn rewind(&self) {
        self.is_rewound.store(true, Ordering::Relaxed);
        self.all().iter().for_each(|partition| partition.expire_producers(TimestampMs::MAX, 0));
    }

    pub fn is_rewound(&self) -> bool {
        self.is_rewound.load(Ordering::Relaxed)
    }

    /// Notes that a client asked for the earliest or the latest offset of a topic. Nothing else tells the lab the
    /// `auto.offset.reset` of a consumer.
    pub fn note_start_query(&self, client_id: &str, topic: &str, is_earliest: bool) {
        let (mut queries, key) = (self.start_queries.lock(), (client_id.to_owned(), topic.to_owned()));
        if queries.len() < START_QUERIES_MAX || queries.contains_key(&key) {
            *queries.entry(key).or_default() |= is_earliest;
        }
    }

    /// Takes the notes by client id and topic: true if one of the queries was for the earliest offset.
    pub fn take_start_queries(&self) -> BTreeMap<(String, String), bool> {
        std::mem::take(&mut self.start_queries.lock())
    }

    /// Notes that a consumer with this client id has a position in the partition from before [`Self::rewind`].
    pub fn add_stale_position(&self, client_id: &str, partition: &Partition) {
        *self.stale_positions.lock().entry((client_id.to_owned(), partition.id())).or_default() += 1;
    }

    /// Removes one such note. Returns false if there is none.
    pub fn take_stale_position(&self, client_id: &str, partition: &Partition) -> bool {
        let mut positions = self.stale_positions.lock();
        let count = positions.get_mut(&(client_id.to_owned(), partition.id()));
        count.filter(|count| **count > 0).map(|count| *count -= 1).is_some()
    }

    /// Syncs the store when the `flush.ms` of a topic requires it. One sync serves all partitions. Never
    /// returns; drop the future to stop it.
    pub async fn run_syncs(self: Arc<Self>) {
        let clock = self.shared.clock.pace().clone();
        loop {
            let at_ms = MonotonicMs::new(self.shared.sync_at_ms.load(Ordering::Relaxed));
            if clock.monotonic_ms() >= at_ms {
                // Reset before the sync, because later appends need another one.
                self.shared.sync_at_ms.store(i64::MAX, Ordering::Relaxed);
                // Every writer learns of a failed write.
                let _ = self.shared.store.commit(Ops::new(), Durability::Disk).await;
                continue;
            }
            tokio::select! {
                () = clock.sleep_to(at_ms) => {}
                () = self.shared.sync_sooner.notified() => {}
            }
        }
    }

    /// Applies retention and expires producers once, for tests.
    #[cfg(test)]
    pub(crate) fn apply_retention(&self) {
        self.apply_retention_at(self.shared.clock.now_ms());
        self.expire_producers(self.shared.clock.now_ms());
    }

    /// Applies retention to all partitions at this time.
    pub fn apply_retention_at(&self, now_ms: TimestampMs) {
        self.all().iter().for_each(|partition| partition.apply_retention(now_ms));
        let until_ms = now_ms.saturating_sub(self.shared.preservation.keep_ms.load(Ordering::Relaxed));
        self.expire_strays(until_ms);
        self.expire_copies(until_ms);
    }
}

/// Clock of retention, protected against a clock that is set forward by mistake, which must not delete all
/// records. A forward jump takes effect one interval later, unless the clock was corrected by then.
pub struct RetentionClock {
    wall_ms: TimestampMs,
    steady_ms: MonotonicMs,
}

impl RetentionClock {
    pub fn new(clock: &StoryClock) -> Self {
        Self { wall_ms: clock.now_ms(), steady_ms: clock.monotonic_ms() }
    }

    /// Returns the time for one round of retention.
    pub fn now_ms(&mut self, clock: &StoryClock) -> TimestampMs {
        let now = Self::new(clock);
        let before = std::mem::replace(self, now);
        let jump_ms = (self.wall_ms - before.wall_ms) - (self.steady_ms - before.steady_ms);
        if jump_ms < CLOCK_JUMP_MS {
            return self.wall_ms;
        }
        klamm_base::warn!(jump_ms, "clock jumped forward, retention ignores the jump for one interval");
        self.wall_ms - jump_ms
    }
}

impl Recovery for LogManager {
    fn recover(&self) -> Result<(), StorageError> {
        // Prevents the creation of partitions meanwhile.
        let mut next_id = self.next_id.lock();
        // A failed write may have been stored all the same. So used ids are not used again, and partitions
        // whose creation failed are deleted.
        *next_id = read_next_id(&self.shared.store)?.max(*next_id);
        let pending: HashSet<_> = self.failed_deletions.lock().iter().map(|deletion| deletion.id).collect();
        for (stored, _) in read_partitions(&self.shared.store)? {
            let StoredPartition { topic_id, index, id, state, .. } = stored;
            match self.stored_log(topic_id, index) {
                Some(partition) if partition.claim_stored(id) => partition.restore(stored),
                Some(_) | None if pending.contains(&id) => {}
                Some(_) | None => {
                    let (name, reason) = (format!("{}-{index}", stored.topic), Reason::Unused);
                    let permit =
                        self.removals().permit(&name, Removed::Log(state.log_start..state.log_end), reason);
                    self.failed_deletions.lock().push(Deletion { topic_id, index, id, reason, permit });
                }
            }
        }
        Ok(())
    }
}

impl StoredPartition {
    pub(crate) fn empty(
        topic: Arc<str>,
        topic_id: Uuid,
        index: i32,
        id: PartitionId,
        state: PartitionState,
    ) -> Self {
        let (epochs, producers, closed) = Default::default();
        Self {
            topic,
            topic_id,
            index,
            id,
            state,
            epochs,
            producers,
            closed,
            cleaned_to: None,
            gaps: Gaps::default(),
        }
    }
}

fn read_next_id(store: &Store) -> Result<u32, StorageError> {
    let Some(value) = store.get(&Key::NextPartitionId)? else { return Ok(0) };
    let bytes = <[u8; 4]>::try_from(&value[..]).map_err(|_| damaged("next partition id"))?;
    Ok(u32::from_be_bytes(bytes))
}

/// Reads all partitions from the store, strays with the time at which they were set aside.
fn read_partitions(store: &Store) -> Result<Vec<(StoredPartition, Option<TimestampMs>)>, StorageError> {
    let mut loaded = Loaded::read(store)?;
    let mut names: HashMap<Uuid, Arc<str>> = HashMap::new();
    let reader = store.reader()?;
    let partitions = reader.scan(&KeyPrefix::Partitions).map(|entry| {
        let (key, value) = entry?;
        let Key::Partition { topic_id, partition: index } = key else {
            return Err(damaged("name of a partition"));
        };
        let (id, name) = decode_name(&value).ok_or_else(|| damaged("name of a partition"))?;
        let (name, stray_since_ms) = split_name(name);
        let topic = Arc::clone(names.entry(topic_id).or_insert_with(|| Arc::from(name)));
        Ok((loaded.take(topic, topic_id, index, id)?, stray_since_ms))
    });
    partitions.collect()
}

fn damaged(what: &str) -> StorageError {
    StorageError::Damaged(format!("invalid value: {what}"))
}

/// Values read from the store, by partition.
#[derive(Default)]
struct Loaded {
    states: HashMap<PartitionId, PartitionState>,
    segments: HashMap<PartitionId, VecDeque<Segment>>,
    epochs: HashMap<PartitionId, Vec<(LeaderEpoch, Offset)>>,
    producers: HashMap<PartitionId, Producers>,
    cleaned_to: HashMap<PartitionId, Offset>,
    gaps: HashMap<PartitionId, Gaps>,
}

impl Loaded {
    fn read(store: &Store) -> Result<Self, StorageError> {
        let mut loaded = Self::default();
        let reader = store.reader()?;
        let prefixes = [
            KeyPrefix::PartitionStates,
            KeyPrefix::Segments,
            KeyPrefix::LeaderEpochs,
            KeyPrefix::Producers,
            KeyPrefix::CleanerCheckpoints,
        ];
        for prefix in prefixes {
            for entry in reader.scan(&prefix) {
                let (key, value) = entry?;
                loaded.add(&key, &value).ok_or_else(|| damaged(&format!("{key:?}")))?;
            }
        }
        for (partition, note) in store.noted_gaps()? {
            loaded.gaps.insert(
                partition,
                Gaps::decode(&note).ok_or_else(|| damaged("the gaps of a compacted log"))?,
            );
        }
        for partition in partitions_with_aborted(store)? {
            let log_end = loaded.states.get(&partition).map_or(0, |state| state.log_end);
            loaded.producers.entry(partition).or_default().transactions.load_aborted(log_end);
        }
        Ok(loaded)
    }

    fn add(&mut self, key: &Key, value: &[u8]) -> Option<()> {
        match key {
            Key::PartitionState { partition } => {
                self.states.insert(*partition, PartitionState::decode(value)?);
            }
            Key::Segment { partition, .. } => {
                self.segments.entry(*partition).or_default().push_back(Segment::decode(value)?);
            }
            Key::LeaderEpoch { partition, epoch } => {
                let start = Offset::from_be_bytes(value.try_into().ok()?);
                self.epochs.entry(*partition).or_default().push((*epoch, start));
            }
            Key::Producer { partition, producer_id } => {
                self.producers.entry(*partition).or_default().load(*producer_id, value)?;
            }
            Key::CleanerCheckpoint { partition } => {
                self.cleaned_to.insert(*partition, Offset::from_be_bytes(value.try_into().ok()?));
            }
            Key::Extent { .. }
            | Key::TimeIndex { .. }
            | Key::MetaProperties
            | Key::QuorumState
            | Key::NextPartitionId
            | Key::WriteProbe
            | Key::BootId
            | Key::GroupRecord { .. }
            | Key::Partition { .. }
            | Key::AbortedTransaction { .. }
            | Key::CoordinatorView { .. }
            | Key::Group { .. }
            | Key::GroupOffset { .. }
            | Key::PendingOffset { .. }
            | Key::TransactionalId { .. } => return None,
        }
        Some(())
    }

    fn take(
        &mut self,
        topic: Arc<str>,
        topic_id: Uuid,
        index: i32,
        id: PartitionId,
    ) -> Result<StoredPartition, StorageError> {
        let state = self.states.remove(&id);
        let state = state.ok_or_else(|| damaged(&format!("missing state of {topic}-{index}")))?;
        Ok(StoredPartition {
            topic,
            topic_id,
            index,
            id,
            state,
            epochs: Epochs::load(self.epochs.remove(&id).unwrap_or_default()),
            producers: self.producers.remove(&id).unwrap_or_default(),
            closed: self.segments.remove(&id).unwrap_or_default(),
            cleaned_to: self.cleaned_to.remove(&id),
            gaps: self.gaps.remove(&id).unwrap_or_default(),
        })
    }
}
