//! Repairs the [damage](klamm_log::LogDamage) of this broker's logs from other replicas, with ordinary Fetch requests.
//!
//! A corrupt range is patched immediately if any running replica has its records. Otherwise, and if the log is stale, the
//! replica [leaves the ISR](should_leave_isr), and copies the leader's log. The logs take turns, a few fetches at a
//! time.
//!
//! The source of a repair may run Apache Kafka. A copy obeys the replication throttles, and starts over if the node
//! restarts or the leader changes. While a replica waits for its repair, it does not follow the leader's log start, but
//! its own retention still applies.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::directories::DirectoryReporter;
use super::fetcher::{ReplicationContext, THROTTLE_MS, connect};
use super::follower::PartitionFetchResult;
use super::leader::{self, LeaderPartitionData, ReplicaFetchLimits};
use super::manager::address;
use super::recovery::partition_of;
use super::session::{SessionFetch, SessionPartition};
use klamm_base::clock::{Backoff, MonotonicMs};
use klamm_base::error::{ApiError, ErrorCode, StorageError, name};
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, LeaderEpoch, NodeId, Offset, TopicIdPartition};
use klamm_client::{ClientError, Peer};
use klamm_log::{LeaderResponse, LogDamage, LogManager, LogPatch, LogReplacement, Partition, WriteBatch};
use klamm_metadata::image::{MetadataImage, PartitionImage};
use klamm_storage::RecordOrigin;

/// Pause after an attempt that failed; it doubles with each further one, up to the maximum.
const RETRY_MS: i64 = 100;
const RETRY_MAX_MS: i64 = 10_000;
/// A failure is logged once the pause is this long.
const WARN_FROM_MS: i64 = 1_600;
/// Number of copies that grow at the same time. Throttled ones count separately, so that no other waits for them.
const COPIES_MAX: usize = 2;
const FETCHES_PER_ATTEMPT: usize = 8;
/// Pause before a replica checks again whether its copy may begin.
const COPY_WAIT_MS: i64 = 1_000;
/// Reads from any replica, and reports no position (`FetchRequest.DEBUGGING_REPLICA_ID`).
const ANY_REPLICA_READER: NodeId = -2;

/// Why a repair makes no progress.
#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
    #[error(transparent)]
    Network(#[from] ClientError),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("this broker is not registered")]
    NotRegistered,
    #[error("broker {0} has no address")]
    NoAddress(NodeId),
    #[error("broker {0} has refused the fetch")]
    FetchRefused(NodeId),
    #[error("no other replica can supply the offsets {offsets}")]
    NoSource { offsets: String },
    #[error("the leader does not compare its log: {0:?}")]
    NoComparison(PartitionFetchResult),
    #[error("the log or its leader has changed")]
    LogChanged,
    #[error("broker {leader} cannot serve offset {offset}: {}", name(*code))]
    OffsetUnavailable { leader: NodeId, offset: Offset, code: ErrorCode },
    #[error("the leader has removed tombstones during the copy")]
    TombstonesRemoved,
    #[error("the fetched records cannot be appended: {}", name(*code))]
    AppendRefused { code: ErrorCode },
}

/// True if a damaged replica should be out of the ISR: another one can lead and, unless this one is stale, is not known to
/// be damaged too. Otherwise replicas that cannot help each other would stop the writes to their partition.
pub(crate) fn should_leave_isr(
    node_id: NodeId,
    image: &MetadataImage,
    partition: &PartitionImage,
    damage: &LogDamage,
    is_damaged: impl Fn(NodeId) -> bool,
) -> bool {
    if damage.is_empty() || partition.serving_leader() < 0 {
        return false;
    }
    partition
        .isr
        .iter()
        .any(|&id| id != node_id && image.can_lead(partition, id) && (damage.is_stale || !is_damaged(id)))
}

fn key_of(log: &Partition) -> TopicIdPartition {
    TopicIdPartition { topic_id: log.topic_id(), partition: log.index() }
}

/// Task that repairs the logs of this broker.
#[derive(Default)]
pub(crate) struct RepairTask {
    /// The last image with the registration of this process.
    image: Mutex<MetadataImage>,
    changed: Notify,
}

/// Repair of one log.
#[derive(Default)]
struct RepairJob {
    /// Partition epoch and damage at the last attempt. A change of either ends the pause.
    last_partition_epoch: Option<i32>,
    last_damage: LogDamage,
    due_ms: Option<MonotonicMs>,
    /// `None` unless the last attempt failed.
    backoff: Option<Backoff>,
    /// The last error that was logged.
    warning: String,
    /// Other replicas, each with an offset that it could not read.
    damaged: BTreeMap<NodeId, Offset>,
    is_unpatchable: bool,
    lacks_disk_space: bool,
    is_throttled: bool,
    /// Copy of the leader's log, while it is being made.
    replacement: Option<Arc<LogReplacement>>,
}

impl RepairJob {
    fn is_copying(&self) -> bool {
        self.replacement.is_some() && self.backoff.is_none()
    }

    /// Schedules the next attempt: after the delay that the last one returned, or with a backoff if it failed.
    fn schedule(&mut self, log: &Partition, result: Result<i64, RepairError>, now_ms: MonotonicMs) {
        match result {
            Ok(delay_ms) => {
                self.backoff = None;
                self.due_ms = Some(now_ms + delay_ms);
            }
            Err(error) => {
                let backoff = self.backoff.get_or_insert_with(|| Backoff::from_ms(RETRY_MS, RETRY_MAX_MS));
                let pause_ms = backoff.next_pause_ms();
                self.due_ms = Some(now_ms + pause_ms);

                let error = error.to_string();
                if pause_ms >= WARN_FROM_MS && error != self.warning {
                    tracing::warn!(partition = log.name(), error, "cannot repair the replica yet");
                    self.warning = error;
                }
            }
        }
    }
}

/// Number of copies that are growing.
#[derive(Default)]
struct CopyCounts {
    unthrottled: usize,
    throttled: usize,
}

impl CopyCounts {
    /// Returns the count to which this job belongs.
    fn of(&mut self, job: &RepairJob) -> &mut usize {
        if job.is_throttled { &mut self.throttled } else { &mut self.unthrottled }
    }
}

impl RepairTask {
    /// Applies an image, after the logs have got their roles and before they fetch.
    pub fn update(&self, node_id: NodeId, image: &MetadataImage, topics: &BTreeSet<Uuid>, logs: &LogManager) {
        let mut current = self.image.lock();
        *current = image.clone();

        for log in logs.damaged_logs() {
            // These changes cannot wait for the task, which may be waiting for a dead broker.
            if topics.contains(&log.topic_id())
                && let Some(partition) = partition_of(image, key_of(&log))
            {
                let leader = partition.serving_leader();
                if leader < 0 {
                    // A recovering leader needs this replica's fetch.
                    log.set_excluded_from_isr(false);
                } else if leader != node_id && log.damage().is_stale {
                    // A fetch would bring it into the ISR.
                    log.set_excluded_from_isr(true);
                }
            }
            self.changed.notify_one();
        }
    }

    /// Runs for ever; dropping the future stops it.
    pub async fn run(
        &self,
        environment: &ReplicationContext,
        directories: &DirectoryReporter,
        listener: &str,
    ) {
        let clock = &environment.clock;
        let mut jobs = BTreeMap::<TopicIdPartition, RepairJob>::new();
        let mut peers = BTreeMap::new();
        loop {
            let mut copies = CopyCounts::default();
            for job in jobs.values() {
                *copies.of(job) += usize::from(job.is_copying());
            }

            let mut damaged_logs = environment.logs.damaged_logs();
            // The quorum repairs its own log.
            damaged_logs.retain(|log| log.topic_id() != CLUSTER_METADATA_TOPIC_ID);

            let mut previous_jobs = std::mem::take(&mut jobs);
            for log in &damaged_logs {
                let key = key_of(log);
                let image = self.image.lock().clone();
                let mut job = previous_jobs.remove(&key).unwrap_or_default();

                let partition_epoch = partition_of(&image, key).map(|partition| partition.partition_epoch);
                let damage = log.damage();
                let has_changed = job.last_partition_epoch != partition_epoch || job.last_damage != damage;
                if has_changed || job.due_ms <= Some(clock.monotonic_ms()) {
                    job.last_partition_epoch = partition_epoch;
                    job.last_damage = damage;

                    // The job's own copy does not count against it.
                    *copies.of(&job) -= usize::from(job.is_copying());
                    job.is_throttled = environment.is_throttled(log);
                    let may_copy = *copies.of(&job) < COPIES_MAX;

                    let mut attempt = RepairAttempt {
                        environment,
                        listener,
                        peers: &mut peers,
                        image: &image,
                        log,
                        job: &mut job,
                    };
                    let result = attempt.run(self, directories, may_copy).await;
                    job.schedule(log, result, clock.monotonic_ms());
                    *copies.of(&job) += usize::from(job.is_copying());
                }
                jobs.insert(key, job);
            }
            // The remaining jobs belong to logs that were repaired or deleted.
            drop(previous_jobs);

            let due_ms = jobs.values().filter_map(|job| job.due_ms).min();
            if due_ms.is_none() {
                peers.clear();
            }
            tokio::select! {
                () = self.changed.notified() => {}
                () = environment.logs.damage_changed() => {}
                () = clock.sleep_until(due_ms.unwrap_or(MonotonicMs::MAX)), if due_ms.is_some() => {}
            }
        }
    }
}

/// Identity under which a repair fetches.
#[derive(Clone, Copy)]
enum RepairFetch {
    /// Reads from any replica, which notes no position.
    Reader,
    /// Reads from the leader as its follower.
    Follower { leader_epoch: LeaderEpoch, last_fetched_epoch: LeaderEpoch },
}

/// Result of comparing a log with the leader's.
struct LogComparison {
    leader_start: Offset,
    /// Offset up to which the leader has this log's records.
    common_end: Offset,
}

/// One attempt of a job to make progress.
struct RepairAttempt<'a> {
    environment: &'a ReplicationContext,
    listener: &'a str,
    peers: &'a mut BTreeMap<NodeId, Arc<Peer>>,
    image: &'a MetadataImage,
    log: &'a Arc<Partition>,
    job: &'a mut RepairJob,
}

impl RepairAttempt<'_> {
    /// Patches what it can, and otherwise continues the copy of the leader's log. Returns the time until the next attempt.
    async fn run(
        &mut self,
        repairs: &RepairTask,
        directories: &DirectoryReporter,
        may_copy: bool,
    ) -> Result<i64, RepairError> {
        let log = self.log;
        let node_id = self.environment.node_id;
        let partition = partition_of(self.image, key_of(log));

        let patched = if self.job.is_copying() { Ok(()) } else { self.patch_all(partition).await };

        let may_need_space = self.job.replacement.is_none()
            && !log.damage().corrupt_ranges.is_empty()
            && partition.is_some_and(|partition| partition.replicas.len() > 1);
        let space_check = if may_need_space {
            self.blocking(|logs, log| LogReplacement::ensure_free_space(logs, log)).await
        } else {
            Ok(())
        };
        self.job.lacks_disk_space = space_check.is_err();
        self.update_isr_membership(repairs, directories);

        // Only a follower that is excluded from the ISR copies.
        let Some(partition) =
            partition.filter(|partition| log.is_excluded_from_isr() && partition.leader != node_id)
        else {
            self.job.replacement = None;
            space_check?;
            patched?;
            return Ok(RETRY_MAX_MS);
        };

        self.job.replacement.take_if(|replacement| !replacement.is_valid());
        // The leader keeps its tombstones only for a replica that is out of sync.
        if self.job.replacement.is_none() && (!may_copy || partition.isr.contains(&node_id)) {
            return Ok(COPY_WAIT_MS);
        }

        let result = self.continue_copy(partition).await;
        self.update_isr_membership(repairs, directories);
        result
    }

    /// Takes a damaged replica out of the ISR if another one can lead, and lets a repaired replica return. Uses the newest image.
    fn update_isr_membership(&self, repairs: &RepairTask, directories: &DirectoryReporter) {
        let log = self.log;
        let node_id = self.environment.node_id;
        let image = repairs.image.lock();

        let Some(partition) = partition_of(&image, key_of(log)) else {
            if log.set_excluded_from_isr(!log.damage().is_empty()) {
                directories.recheck(log.topic_id());
            }
            return;
        };

        // The image may be older than the log's role.
        let is_leader = partition.serving_leader() == node_id
            && partition.leader_epoch >= log.leader_epoch()
            && image.can_lead(partition, node_id);
        if is_leader && log.damage().is_stale {
            log.set_stale(false);
        }

        // Without disk space for a copy, the replica could never rejoin. That must not stop the producers.
        let min_isr = usize::try_from(log.config().min_insync_replicas).unwrap_or(1);
        let others_in_sync = partition.isr.iter().filter(|id| **id != node_id).count();
        let must_stay_in_isr = self.job.lacks_disk_space && others_in_sync < min_isr;

        let is_excluded = should_leave_isr(node_id, &image, partition, &log.damage(), |id| {
            must_stay_in_isr || self.job.damaged.contains_key(&id)
        });
        let has_changed = log.set_excluded_from_isr(is_excluded);
        if has_changed || (is_excluded && partition.isr.contains(&node_id)) {
            directories.recheck(log.topic_id());
        }
    }

    /// Runs work on the log in a thread that may block.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&LogManager, &Arc<Partition>) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, RepairError> {
        let logs = Arc::clone(&self.environment.logs);
        let log = Arc::clone(self.log);
        let result = self.environment.tasks.spawn_blocking(move || work(&logs, &log)).await?;
        Ok(result?)
    }

    /// Returns the connection to a broker, which is replaced if the broker has another address now.
    fn peer(&mut self, broker: NodeId) -> Result<Arc<Peer>, RepairError> {
        let address = address(self.image, broker, self.listener).ok_or(RepairError::NoAddress(broker))?;
        let peer = match self.peers.remove(&broker) {
            Some(peer) if *peer.address() == address => peer,
            Some(_) | None => connect(self.environment, address),
        };
        self.peers.insert(broker, Arc::clone(&peer));
        Ok(peer)
    }

    /// Fetches once from the replica `source`, and notes whether it is damaged at this offset too.
    async fn fetch(
        &mut self,
        source: NodeId,
        offset: Offset,
        identity: RepairFetch,
    ) -> Result<LeaderPartitionData, RepairError> {
        let environment = self.environment;
        let key = key_of(self.log);
        let peer = self.peer(source)?;

        let own_epoch = environment.own_epoch().ok_or(RepairError::NotRegistered)?;
        let mut requester = environment.requester(own_epoch);
        let mut position = SessionPartition {
            fetch_offset: offset,
            log_start_offset: self.reported_log_start(offset),
            current_leader_epoch: -1,
            last_fetched_epoch: -1,
            partition_max_bytes: environment.config.replica_fetch_max_bytes,
        };
        match identity {
            RepairFetch::Reader => requester.node_id = ANY_REPLICA_READER,
            RepairFetch::Follower { leader_epoch, last_fetched_epoch } => {
                position.current_leader_epoch = leader_epoch;
                position.last_fetched_epoch = last_fetched_epoch;
            }
        }

        let fetch =
            SessionFetch { session_epoch: -1, send: [(key, position)].into(), ..SessionFetch::default() };
        let limits = ReplicaFetchLimits { wait_max_ms: 0, min_bytes: 1, ..environment.limits() };
        let partitions = leader::fetch(&peer, requester, &fetch, limits).await?.partitions;
        let response = partitions
            .into_iter()
            .find(|partition| partition.key == key)
            .ok_or(RepairError::FetchRefused(source))?;

        match response.fetched {
            PartitionFetchResult::Error(ErrorCode::KafkaStorageError) => {
                self.job.damaged.insert(source, offset);
            }
            // The source can read this offset, or no longer has it.
            PartitionFetchResult::Error(
                ErrorCode::OffsetOutOfRange | ErrorCode::OffsetMovedToTieredStorage,
            )
            | PartitionFetchResult::Records { .. }
            | PartitionFetchResult::Diverging { .. } => {
                if self.job.damaged.get(&source) == Some(&offset) {
                    self.job.damaged.remove(&source);
                }
            }
            PartitionFetchResult::Error(_) => {}
        }
        Ok(response)
    }

    /// Returns the log start offset for a fetch, for which DeleteRecords waits. That is the copy's start, unless the copy is
    /// empty: it must not pass for a log that is in sync.
    fn reported_log_start(&self, fetch_offset: Offset) -> Offset {
        if let Some(replacement) = &self.job.replacement {
            let copy_start = replacement.copy().offsets().log_start;
            if copy_start < fetch_offset {
                return copy_start;
            }
        }
        self.log.offsets().log_start
    }

    /// Fills the corrupt ranges with records from the other running replicas. Fails if any range remains.
    async fn patch_all(&mut self, partition: Option<&PartitionImage>) -> Result<(), RepairError> {
        self.blocking(|_, log| log.review_corrupt_ranges()).await?;
        let corrupt_ranges = self.log.damage().corrupt_ranges;
        if corrupt_ranges.is_empty() {
            return Ok(());
        }

        let mut sources: Vec<NodeId> =
            partition.iter().flat_map(|partition| &partition.replicas).copied().collect();
        sources.retain(|id| *id != self.environment.node_id && self.image.active_broker(*id).is_some());

        // The replicas that were damaged may have been repaired, which a fetch finds out.
        for (id, offset) in self.job.damaged.clone() {
            if !sources.contains(&id) {
                continue;
            }
            if self.fetch(id, offset, RepairFetch::Reader).await.is_err() {
                sources.retain(|other| *other != id);
            }
        }

        for range in corrupt_ranges {
            self.patch(range, &mut sources).await?;
        }

        self.blocking(|_, log| log.review_corrupt_ranges()).await?;
        let damage = self.log.damage();
        if damage.is_empty() {
            tracing::info!(partition = self.log.name(), "replica repaired");
        }
        if !damage.corrupt_ranges.is_empty() {
            return Err(RepairError::NoSource { offsets: damage.offsets().to_string() });
        }
        Ok(())
    }

    /// Fills a corrupt range if that is possible. Removes the sources that do not respond.
    async fn patch(&mut self, range: Range<Offset>, sources: &mut Vec<NodeId>) -> Result<(), RepairError> {
        let Some(mut patch) = LogPatch::begin(self.log, range) else { return Ok(()) };
        if self.job.is_unpatchable {
            return Ok(());
        }

        while let Some(offset) = patch.next_offset() {
            for id in sources.clone() {
                let Ok(response) = self.fetch(id, offset, RepairFetch::Reader).await else {
                    sources.retain(|other| *other != id);
                    continue;
                };
                if patch.add(&response.records) {
                    break;
                }
            }

            // No source has the next record.
            if patch.next_offset() == Some(offset) {
                return Ok(());
            }
            patch = self.blocking(move |_, _| patch.add_own().map(|()| patch)).await?;
        }

        let is_applied = self.blocking(|logs, _| patch.apply(logs)).await?;
        self.job.is_unpatchable = !is_applied;
        Ok(())
    }

    /// Asks the leader for its log start, and up to where it has this log's records. A fetch beyond the end of every
    /// log diverges, and so does not count for the ISR.
    async fn compare_with_leader(
        &mut self,
        partition: &PartitionImage,
    ) -> Result<LogComparison, RepairError> {
        let mut last_fetched_epoch = self.log.latest_epoch().unwrap_or(0);
        loop {
            let identity = RepairFetch::Follower { leader_epoch: partition.leader_epoch, last_fetched_epoch };
            let response = self.fetch(partition.leader, Offset::MAX, identity).await?;
            let PartitionFetchResult::Diverging { epoch, end_offset, log_start: leader_start @ 0.. } =
                response.fetched
            else {
                return Err(RepairError::NoComparison(response.fetched));
            };

            // If this log lacks the leader's epoch, the comparison continues with an older one.
            let (own_epoch, own_end) = self.log.epoch_end(epoch);
            let has_only_older_epoch = (0..epoch.min(last_fetched_epoch)).contains(&own_epoch);
            if !has_only_older_epoch {
                return Ok(LogComparison { leader_start, common_end: own_end.min(end_offset) });
            }
            last_fetched_epoch = own_epoch;
        }
    }

    /// Creates an empty copy of the log. Returns `None` if the leader has deleted the damaged records, so that none is needed.
    async fn begin_copy(
        &mut self,
        partition: &PartitionImage,
    ) -> Result<Option<Arc<LogReplacement>>, RepairError> {
        let log_end_before = self.log.offsets().log_end;
        let LogComparison { leader_start, common_end } = self.compare_with_leader(partition).await?;

        let replacement = self.blocking(move |logs, log| {
            if leader_start < common_end && log.delete_before(leader_start).is_ok() {
                log.review_corrupt_ranges()?;
            }
            if log.damage().is_empty() {
                return Ok(None);
            }
            LogReplacement::begin(logs, log, leader_start, common_end).map(Some)
        });
        let Some(replacement) = replacement.await? else { return Ok(None) };

        if self.log.leader_epoch() != partition.leader_epoch || self.log.offsets().log_end != log_end_before {
            return Err(RepairError::LogChanged);
        }
        tracing::info!(partition = self.log.name(), leader = partition.leader, "copying the leader's log");
        Ok(Some(Arc::new(replacement)))
    }

    /// Continues the copy of the leader's log with a few fetches. Returns the time until the next attempt.
    async fn continue_copy(&mut self, partition: &PartitionImage) -> Result<i64, RepairError> {
        if self.job.replacement.is_none() {
            self.job.replacement = self.begin_copy(partition).await?;
        }

        let environment = self.environment;
        let leader = partition.leader;
        let identity = RepairFetch::Follower { leader_epoch: partition.leader_epoch, last_fetched_epoch: -1 };
        for _ in 0..FETCHES_PER_ATTEMPT {
            let Some(replacement) = &self.job.replacement else { break };
            let offset = replacement.copy().offsets().log_end;

            let is_throttled = environment.is_throttled(self.log);
            if is_throttled && environment.fetched.is_exceeded(environment.clock.monotonic_ms().get()) {
                return Ok(THROTTLE_MS);
            }
            let response = self.fetch(leader, offset, identity).await?;
            if is_throttled {
                environment
                    .fetched
                    .record(response.records.len() as u64, environment.clock.monotonic_ms().get());
            }

            if let PartitionFetchResult::Error(code) = response.fetched
                && code != ErrorCode::OffsetMovedToTieredStorage
            {
                if code == ErrorCode::OffsetOutOfRange {
                    self.job.replacement = None;
                }
                return Err(RepairError::OffsetUnavailable { leader, offset, code });
            }

            // An error from here on drops the copy.
            let Some(replacement) = self.job.replacement.take() else { break };
            let is_complete = self.append_to_copy(Arc::clone(&replacement), partition, response).await?;
            if is_complete {
                tracing::info!(partition = self.log.name(), "replica repaired");
                break;
            }

            let has_grown = replacement.copy().offsets().log_end != offset;
            self.job.replacement = Some(replacement);
            if !has_grown {
                return Ok(THROTTLE_MS);
            }
        }
        Ok(0)
    }

    /// Adds a response to the copy. Returns true if the copy has replaced the log.
    async fn append_to_copy(
        &self,
        replacement: Arc<LogReplacement>,
        partition: &PartitionImage,
        response: LeaderPartitionData,
    ) -> Result<bool, RepairError> {
        let copy = Arc::clone(replacement.copy());
        let leader_epoch = partition.leader_epoch;
        let LeaderPartitionData { fetched, records: batches, high_watermark, log_start, compacted, .. } =
            response;
        if copy.misses_tombstones(&compacted) {
            return Err(RepairError::TombstonesRemoved);
        }

        if fetched == PartitionFetchResult::Error(ErrorCode::OffsetMovedToTieredStorage) {
            let remote = copy.remote()?;
            let start = remote.follower_start(Arc::clone(self.log), partition.leader, leader_epoch).await?;
            self.blocking(move |_, _| copy.restart_after_remote(&start)).await?;
            return Ok(false);
        }

        let admitted = self.environment.logs.store().admit_records(RecordOrigin::Broker, batches.len()).await;
        let appended = copy.append_fetched(
            &LeaderResponse { batches, leader_epoch, high_watermark, log_start },
            &compacted,
            WriteBatch::new(),
        );
        drop(admitted);
        if let Some(pending) = appended.map_err(|error| RepairError::AppendRefused { code: error.code })? {
            pending.await?;
        }

        self.blocking(move |logs, _| replacement.complete(logs, high_watermark)).await
    }
}
