//! Fetches from one leader, over one connection, into the logs that follow it (`ReplicaFetcherThread`).
//!
//! One round: collect the fetch positions → send one Fetch → queue all records for the store, under the lock that
//! also adds and removes partitions → wait until they are stored → next round. A fetch offset tells the leader which
//! records this broker has, so it never exceeds what is stored.
//!
//! On a full disk the rounds continue without records, so that the logs follow the leader's log start and high watermark,
//! which frees space. These fetches do not let a replica join the ISR.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicI16, AtomicI64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use super::errors::{FollowerErrorTracker, LASTING_MS};
use super::follower::{
    FetchFrom, FollowerLog, LeaderRequest, LogChange, PartitionFetchResult, PartitionFollower,
};
use super::leader::{
    self, FetchIdentity, LeaderFetchResponse, LeaderOffsetsRequest, LeaderPartitionData, ReplicaFetchLimits,
    RequestingBroker,
};
use super::replica_throttle::{ReplicationQuota, is_listed};
use super::session::{FetchSession, SessionPartition};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::{ApiError, ErrorCode, name};
use klamm_base::types::{LeaderEpoch, NodeId, Offset, PartitionId, TopicIdPartition};
use klamm_client::security::PeerSecurity;
use klamm_client::{Address, Peer, PeerOptions};
use klamm_config::BrokerConfig;
use klamm_log::{LeaderResponse, LogManager, Partition, PendingAppend, RemoteStart, WriteBatch};
use klamm_metadata::OwnEpoch;
use klamm_storage::{Durability, RecordOrigin, StoreHealth, WritePurpose};

/// Interval in which changed log start offsets are reported to the leader, and in which a full follower asks for
/// the leader's.
const REFRESH_MS: i64 = 500;

/// Interval in which a partition that is throttled, or excluded from the ISR, is checked again.
pub(crate) const THROTTLE_MS: i64 = 100;

/// Size of the records that are admitted to the store at once, unless one partition has more.
const ADMISSION_BYTES: usize = 1 << 20;

/// A larger response with records of coordinators belongs to a replica that catches up, and waits like any other.
const URGENT_BYTES_MAX: usize = 256 << 10;

/// Number of partitions that a warning names.
const NAMED_PARTITIONS_MAX: usize = 10;

/// Returns how much of a disk's reserve the replicas of a topic may use. The topics of coordinators and tiered storage
/// wait neither behind other records nor for their disk space, and an upload frees space only once it is recorded.
pub(crate) fn purpose_of(topic: &str) -> WritePurpose {
    if topic == klamm_log::REMOTE_METADATA_TOPIC {
        WritePurpose::Metadata
    } else if klamm_base::types::is_internal_topic(topic) {
        WritePurpose::State
    } else {
        WritePurpose::Records
    }
}

/// State that all fetchers of a broker share.
pub struct ReplicationContext {
    pub node_id: NodeId,
    pub clock: Clock,
    pub logs: Arc<LogManager>,
    pub config: Arc<BrokerConfig>,
    pub security: Arc<PeerSecurity>,
    /// Limit of what this broker fetches for throttled replicas.
    pub fetched: ReplicationQuota,
    /// `None` while the published image lacks the registration of this process, which then sends nothing.
    pub own_epoch: Mutex<Option<OwnEpoch>>,
    /// Broker epoch of this node's id in the published image; -1 unless it is unfenced.
    pub unfenced_epoch: AtomicI64,
    /// Level of `metadata.version` in the published image.
    pub metadata_version: AtomicI16,
    pub stopping: CancellationToken,
    /// Tasks that have to end before the logs are closed.
    pub tasks: TaskTracker,
}

impl ReplicationContext {
    pub(crate) fn own_epoch(&self) -> Option<OwnEpoch> {
        *self.own_epoch.lock()
    }

    pub(crate) fn requester(&self, broker_epoch: OwnEpoch) -> RequestingBroker {
        RequestingBroker {
            node_id: self.node_id,
            broker_epoch,
            metadata_version: self.metadata_version.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn limits(&self) -> ReplicaFetchLimits {
        ReplicaFetchLimits {
            wait_max_ms: self.config.replica_fetch_wait_max_ms,
            min_bytes: self.config.replica_fetch_min_bytes,
            response_max_bytes: self.config.replica_fetch_response_max_bytes,
            timeout_ms: self.config.replica_socket_timeout_ms.into(),
        }
    }

    /// True if the fetch rate of a log is limited.
    pub(crate) fn is_throttled(&self, log: &Partition) -> bool {
        self.fetched.is_limited()
            && is_listed(&log.config().follower_replication_throttled_replicas, log.index(), self.node_id)
    }

    fn backoff_ms(&self) -> i64 {
        self.config.replica_fetch_backoff_ms.into()
    }
}

/// Partition that is fetched.
struct FollowedPartition {
    log: Arc<Partition>,
    /// Id of the log as the follower knows it. A repair may change it.
    id: PartitionId,
    follower: PartitionFollower,
    errors: FollowerErrorTracker,
    /// Set while a task loads the state of the log from tiered storage.
    tiered_load: Option<AbortOnDropHandle<()>>,
}

#[derive(Default)]
struct FollowedPartitions {
    by_key: HashMap<TopicIdPartition, FollowedPartition>,
    /// Partitions that were added or removed since the last round.
    to_check: Vec<TopicIdPartition>,
    /// True if a partition was added whose last records may not be stored yet.
    has_unflushed: bool,
}

impl FollowedPartitions {
    /// Returns a partition if it is still followed in this leader epoch, and no repair has replaced its log.
    fn current(
        &mut self,
        key: TopicIdPartition,
        leader_epoch: LeaderEpoch,
    ) -> Option<&mut FollowedPartition> {
        let followed = self.by_key.get_mut(&key)?;
        let is_current = followed.follower.leader_epoch() == leader_epoch && followed.log.id() == followed.id;
        is_current.then_some(followed)
    }
}

/// Fetches from one leader.
pub(crate) struct ReplicaFetcher {
    /// Registration for which it fetches, and with which it ends.
    own_epoch: OwnEpoch,
    leader: NodeId,
    /// [Purpose](purpose_of) of all topics that it fetches.
    purpose: WritePurpose,
    environment: Arc<ReplicationContext>,
    peer: Mutex<Arc<Peer>>,
    partitions: Mutex<FollowedPartitions>,
    changed: Notify,
    stopping: CancellationToken,
}

/// Adapter from a partition to the log interface of [`PartitionFollower`].
struct PartitionLog<'a>(&'a Partition);

impl FollowerLog for PartitionLog<'_> {
    fn log_start(&self) -> Offset {
        self.0.offsets().log_start
    }

    fn log_end(&self) -> Offset {
        self.0.offsets().log_end
    }

    fn high_watermark(&self) -> Offset {
        self.0.offsets().high_watermark
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.0.latest_epoch()
    }

    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        Some(self.0.epoch_end(epoch)).filter(|(_, end)| *end >= 0)
    }
}

impl ReplicaFetcher {
    /// Starts a fetcher without partitions. Has to be called on a tokio runtime.
    pub fn start(
        environment: &Arc<ReplicationContext>,
        own_epoch: OwnEpoch,
        leader: NodeId,
        address: Address,
        purpose: WritePurpose,
    ) -> Arc<Self> {
        let fetcher = Arc::new(Self {
            own_epoch,
            leader,
            purpose,
            peer: Mutex::new(connect(environment, address)),
            environment: Arc::clone(environment),
            partitions: Mutex::default(),
            changed: Notify::new(),
            stopping: environment.stopping.child_token(),
        });
        environment.tasks.spawn(Arc::clone(&fetcher).run());
        fetcher
    }

    /// Stops the fetcher. Records that were fetched are in the logs.
    pub fn stop(&self) {
        self.stopping.cancel();
    }

    /// Updates the address of the leader.
    pub(crate) fn set_address(&self, address: Address) {
        let mut peer = self.peer.lock();
        if *peer.address() != address {
            *peer = connect(&self.environment, address);
        }
    }

    /// Starts to replicate a partition from the leader of this epoch. May block on the disk.
    pub fn add(&self, key: TopicIdPartition, log: Arc<Partition>, leader_epoch: LeaderEpoch) {
        let id = log.id();
        let (mut follower, initial_change) = PartitionFollower::start(leader_epoch, &PartitionLog(&log));
        let mut errors = FollowerErrorTracker::default();
        if let LogChange::Truncate(to) = initial_change {
            match log.truncate_to(to) {
                Ok(_) => follower.log_changed(&PartitionLog(&log)),
                Err(error) => {
                    tracing::error!(partition = log.name(), %error, "cannot truncate log");
                    errors.record(self.environment.clock.monotonic_ms(), error);
                    follower.fail();
                }
            }
        }

        let mut partitions = self.partitions.lock();
        partitions.by_key.insert(key, FollowedPartition { log, id, follower, errors, tiered_load: None });
        partitions.to_check.push(key);
        partitions.has_unflushed = true;
        drop(partitions);
        self.changed.notify_one();
    }

    /// Stops the replication of a partition. After the return, no fetched record is appended to its log.
    pub fn remove(&self, key: TopicIdPartition) {
        let mut partitions = self.partitions.lock();
        partitions.by_key.remove(&key);
        partitions.to_check.push(key);
        drop(partitions);
        self.changed.notify_one();
    }

    /// True if there are no partitions.
    pub fn is_empty(&self) -> bool {
        self.partitions.lock().by_key.is_empty()
    }

    /// Calls `visit` for every partition with its lag, and whether it has stopped or has a lasting error.
    pub(crate) fn for_each_partition(&self, mut visit: impl FnMut(&Partition, Option<i64>, bool)) {
        let now_ms = self.environment.clock.monotonic_ms();
        for FollowedPartition { log, follower, errors, .. } in self.partitions.lock().by_key.values() {
            visit(log, follower.lag(), follower.is_failed() || errors.is_lasting(now_ms));
        }
    }

    async fn run(self: Arc<Self>) {
        let mut state = FetcherState::default();
        let stopping = self.stopping.clone();
        while stopping.run_until_cancelled(self.round(&mut state)).await.is_some() {}
    }

    /// Sends at most one request to the leader and processes its response, or waits until that is possible.
    async fn round(self: &Arc<Self>, state: &mut FetcherState) {
        let environment = &self.environment;
        let mut health = environment.logs.store().health();
        if !health.borrow().accepts_metadata() {
            state.session.failed();
            tracing::info!(leader = self.leader, "fetching paused until the store can write");
            self.record_error_for_all("the store cannot write");
            // The sender lives as long as the logs.
            let _ = health.wait_for(StoreHealth::accepts_metadata).await;
            return;
        }

        let now_ms = environment.clock.monotonic_ms();
        let prepared = self.prepare(state, now_ms);
        if prepared.has_unflushed {
            // Records have to be stored before a fetch offset confirms them.
            let stored = environment.logs.store().commit(WriteBatch::new(), Durability::Process).await;
            if let Err(error) = stored {
                tracing::debug!(%error, "cannot flush store before the fetch");
                self.partitions.lock().has_unflushed = true;
                self.record_error_for_all(&error.to_string());
                environment.clock.sleep_until(now_ms + environment.backoff_ms()).await;
                return;
            }

            // Some records may have been lost with the failure, so all fetch offsets are computed again.
            state.refresh_ms = MonotonicMs::MIN;
            return;
        }
        if !prepared.offsets_requests.is_empty() {
            self.request_offsets(state, &prepared.offsets_requests).await;
            return;
        }

        if state.session.is_empty() {
            let next_ms = state.delayed.first().map_or(MonotonicMs::MAX, |(at_ms, _)| *at_ms);
            tokio::select! {
                () = self.changed.notified() => {}
                () = environment.clock.sleep_until(next_ms) => {}
            }
            return;
        }

        let has_space = |health: &StoreHealth| health.for_purpose(self.purpose).accepts_records();
        let is_full = !has_space(&health.borrow());
        if is_full && !state.is_full {
            tracing::info!(leader = self.leader, "fetching no records until the disk has space");
        }
        state.is_full = is_full;

        self.fetch(state).await;
        if is_full {
            tokio::select! {
                _ = health.wait_for(has_space) => {}
                () = environment.clock.sleep_for(REFRESH_MS) => {}
            }
        }
    }

    /// Sends the fetch of the session, and processes its response.
    async fn fetch(self: &Arc<Self>, state: &mut FetcherState) {
        let environment = &self.environment;
        let peer = Arc::clone(&self.peer.lock());
        let requester = environment.requester(self.own_epoch);
        let limits = environment.limits();

        let result = if state.is_full {
            // A session would not repeat the offsets of a response that the full disk has refused.
            state.session.failed();
            let is_unfenced = environment.unfenced_epoch.load(Ordering::Relaxed) == self.own_epoch.get();
            let identity = FetchIdentity::without_records(requester.metadata_version, is_unfenced);
            let fetch = state.session.fetch();
            leader::fetch_without_records(identity, &peer, requester, &fetch, limits.timeout_ms).await
        } else {
            let fetch = state.session.fetch();
            leader::fetch(&peer, requester, &fetch, limits).await
        };

        let response = match result {
            Ok(response) => response,
            Err(error) => {
                tracing::warn!(leader = self.leader, %error, "fetch failed");
                state.session.failed();
                self.back_off_all(state, &error.to_string());
                return;
            }
        };

        match state.session.answered(response.error_code, response.session_id) {
            Ok(()) => self.process_response(state, response).await,
            // The next fetch starts a new session.
            Err(ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch) => {}
            Err(code) => {
                tracing::warn!(leader = self.leader, %code, "fetch refused by the leader");
                self.back_off_all(state, name(code));
            }
        }
    }

    /// Updates the session to the present fetch positions.
    fn prepare(&self, state: &mut FetcherState, now_ms: MonotonicMs) -> PreparedRound {
        let mut partitions = self.partitions.lock();
        state.to_check.append(&mut partitions.to_check);
        while let Some(&(at_ms, key)) = state.delayed.first()
            && at_ms <= now_ms
        {
            state.delayed.remove(&(at_ms, key));
            state.to_check.push(key);
        }
        if now_ms >= state.refresh_ms {
            state.refresh_ms = now_ms + REFRESH_MS;
            state.to_check.extend(partitions.by_key.keys());
        }

        let environment = &self.environment;
        let mut offsets_requests = Vec::new();
        let mut stalled = BTreeMap::<String, Vec<String>>::new();
        for key in std::mem::take(&mut state.to_check) {
            let Some(FollowedPartition { log, id, follower, errors, .. }) = partitions.by_key.get_mut(&key)
            else {
                state.session.remove(&key);
                continue;
            };
            if log.is_excluded_from_isr() {
                state.session.remove(&key);
                // The same time for all checks in an interval, so that they do not multiply.
                state.delayed.insert((now_ms + (THROTTLE_MS - now_ms.get().rem_euclid(THROTTLE_MS)), key));
                errors.clear();
                continue;
            }

            // A repair has replaced the log.
            let current_id = log.id();
            if *id != current_id {
                *id = current_id;
                follower.log_changed(&PartitionLog(log));
            }
            if let Some(error) = errors.take_report(now_ms) {
                stalled.entry(error.to_owned()).or_default().push(log.name().to_owned());
            }

            follower.reconcile(&PartitionLog(log));
            match follower.next_request(now_ms.get()) {
                Some(LeaderRequest::Fetch(_))
                    if !follower.is_in_sync()
                        && environment.is_throttled(log)
                        && environment.fetched.is_exceeded(now_ms.get()) =>
                {
                    state.session.remove(&key);
                    state.delayed.insert((now_ms + THROTTLE_MS, key));
                    // Without fetches, an earlier error would seem to last.
                    errors.clear();
                }
                Some(LeaderRequest::Fetch(from)) => {
                    state.session.set(key, self.session_partition(log, from));
                }
                Some(LeaderRequest::LeaderOffsets(leader_epoch)) => {
                    state.session.remove(&key);
                    offsets_requests.push(LeaderOffsetsRequest {
                        key,
                        topic: Arc::clone(log.topic()),
                        leader_epoch,
                    });
                }
                None => {
                    state.session.remove(&key);
                    let next_ms = follower.not_before_ms().map(MonotonicMs::new).or(errors.report_at_ms());
                    state.delayed.extend(next_ms.map(|at_ms| (at_ms, key)));
                }
            }
        }

        self.warn_about_stalled(stalled);

        // A partition may be due for several reasons, and a leader refuses one that ListOffsets names twice.
        offsets_requests.sort_unstable_by_key(|request| request.key);
        offsets_requests.dedup_by_key(|request| request.key);
        PreparedRound { has_unflushed: std::mem::take(&mut partitions.has_unflushed), offsets_requests }
    }

    fn session_partition(&self, log: &Partition, from: FetchFrom) -> SessionPartition {
        SessionPartition {
            fetch_offset: from.offset,
            log_start_offset: log.offsets().log_start,
            current_leader_epoch: from.current_leader_epoch,
            last_fetched_epoch: from.last_fetched_epoch,
            partition_max_bytes: self.environment.config.replica_fetch_max_bytes,
        }
    }

    /// Logs lasting errors, each with its partitions.
    fn warn_about_stalled(&self, stalled: BTreeMap<String, Vec<String>>) {
        for (error, mut names) in stalled {
            let count = names.len();
            names.sort_unstable();
            names.truncate(NAMED_PARTITIONS_MAX);

            let partitions = names.join(",");
            let seconds = LASTING_MS / 1_000;
            tracing::warn!(
                leader = self.leader,
                count,
                partitions,
                error,
                "replication has failed for more than {seconds} s"
            );
        }
    }

    /// Processes a response: appends records, and truncates logs that diverge.
    async fn process_response(self: &Arc<Self>, state: &mut FetcherState, response: LeaderFetchResponse) {
        let store = self.environment.logs.store();
        let unadmitted_bytes_max = if self.purpose == WritePurpose::Records { 0 } else { URGENT_BYTES_MAX };

        let mut appends = Vec::new();
        let mut truncations = Vec::new();
        let mut remaining = response.partitions.into_iter();
        while !remaining.as_slice().is_empty() {
            let AdmissionChunk { partitions, bytes } = AdmissionChunk::first_of(remaining.as_slice());
            let _admitted = if bytes > unadmitted_bytes_max {
                Some(store.admit_records(RecordOrigin::Broker, bytes).await)
            } else {
                None
            };

            let group = (bytes > 0).then(|| store.group_commit());
            self.queue_changes(state, remaining.by_ref().take(partitions), &mut appends, &mut truncations);
            // Waking the writer thread would cost more than a small write.
            if let Some(mut group) = group.filter(|group| !group.is_large()) {
                std::future::poll_fn(|task| group.poll_write(task)).await;
            }
        }

        if !truncations.is_empty() {
            self.truncate(truncations).await;
        }

        for QueuedAppend { key, leader_epoch, pending } in appends {
            if let Err(error) = pending.await {
                tracing::warn!(leader = self.leader, %error, "cannot store fetched records");
                self.restart_after_store_error(key, leader_epoch, &error.to_string());
                state.to_check.push(key);
            } else if let Some(followed) = self.partitions.lock().by_key.get_mut(&key) {
                followed.errors.clear();
            }
        }
    }

    /// Queues the records of partitions for the store, and notes the logs that have to be truncated.
    fn queue_changes(
        self: &Arc<Self>,
        state: &mut FetcherState,
        responses: impl Iterator<Item = LeaderPartitionData>,
        appends: &mut Vec<QueuedAppend>,
        truncations: &mut Vec<PendingTruncation>,
    ) {
        let now_ms = self.environment.clock.monotonic_ms();
        let backoff_ms = self.environment.backoff_ms();

        let mut partitions = self.partitions.lock();
        for response in responses {
            let key = response.key;
            let Some(position) = state.session.get(&key).map(fetch_position) else { continue };
            let Some(followed) = partitions.by_key.get_mut(&key) else { continue };
            state.to_check.push(key);

            // A repair has taken over the log, or replaced it, since the fetch was sent.
            if followed.log.is_excluded_from_isr() || followed.log.id() != followed.id {
                continue;
            }

            if let PartitionFetchResult::Error(code) = response.fetched {
                tracing::debug!(partition = followed.log.name(), leader = self.leader, %code, "partition fetch failed");
                if code == ErrorCode::OffsetMovedToTieredStorage {
                    self.skip_tiered(key, followed, now_ms);
                } else {
                    followed.errors.record(now_ms, name(code));
                }
            }

            let log = PartitionLog(&followed.log);
            match followed.follower.fetched(position, response.fetched, &log, now_ms.get(), backoff_ms) {
                LogChange::Nothing => {}
                LogChange::Append => {
                    if self.environment.is_throttled(&followed.log) {
                        self.environment.fetched.record(response.records.len() as u64, now_ms.get());
                    }
                    appends.extend(followed.append(response, position, state.is_full, now_ms, backoff_ms));
                }
                change @ (LogChange::Truncate(_) | LogChange::ResetTo(_)) => {
                    truncations.push(PendingTruncation {
                        key,
                        leader_epoch: position.current_leader_epoch,
                        change,
                    });
                }
            }
        }
    }

    /// Continues a log after the records that its leader has moved to tiered storage (`TierStateMachine`). The other
    /// partitions do not wait for that.
    fn skip_tiered(
        self: &Arc<Self>,
        key: TopicIdPartition,
        followed: &mut FollowedPartition,
        now_ms: MonotonicMs,
    ) {
        if followed.tiered_load.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }
        let Ok(remote) = followed.log.remote() else {
            let code = name(ErrorCode::OffsetMovedToTieredStorage);
            let error = format!("{code}: start this broker with the leader's tiered storage (--remote)");
            followed.errors.record(now_ms, error);
            return;
        };

        let leader_epoch = followed.follower.leader_epoch();
        let log_end = followed.log.offsets().log_end;
        let loading = remote.follower_start(Arc::clone(&followed.log), self.leader, leader_epoch);
        let fetcher = Arc::clone(self);
        let task = self.environment.tasks.spawn(async move {
            let Some(start) = fetcher.stopping.run_until_cancelled(loading).await else { return };
            let restart = tokio::task::spawn_blocking(move || {
                fetcher.restart_after_remote(key, leader_epoch, log_end, start)
            });
            if let Err(error) = restart.await {
                tracing::error!(%error, "truncation failed");
            }
        });
        followed.tiered_load = Some(AbortOnDropHandle::new(task));
    }

    /// Applies the state from tiered storage, unless the leader epoch or the log end offset has changed while it was loaded.
    fn restart_after_remote(
        &self,
        key: TopicIdPartition,
        leader_epoch: LeaderEpoch,
        log_end: Offset,
        start: Result<RemoteStart, ApiError>,
    ) {
        let now_ms = self.environment.clock.monotonic_ms();
        let mut partitions = self.partitions.lock();
        let Some(FollowedPartition { log, follower, errors, .. }) = partitions.by_key.get_mut(&key) else {
            return;
        };
        if follower.leader_epoch() != leader_epoch || log.offsets().log_end != log_end || follower.is_failed()
        {
            return;
        }

        if let Err(error) = start.and_then(|start| Ok(log.restart_after_remote(&start)?)) {
            errors.record(now_ms, error);
            return;
        }

        follower.log_changed(&PartitionLog(log));
        follower.back_off(now_ms.get(), 0);
        partitions.to_check.push(key);
        self.changed.notify_one();
    }

    /// Truncates logs on a thread that may block.
    async fn truncate(self: &Arc<Self>, truncations: Vec<PendingTruncation>) {
        let fetcher = Arc::clone(self);
        let task = tokio::task::spawn_blocking(move || {
            for truncation in truncations {
                fetcher.truncate_log(truncation);
            }
        });
        if let Err(error) = task.await {
            tracing::error!(%error, "truncation failed");
        }
    }

    /// Truncates or resets a log, unless its leader has changed or a repair has replaced it since the response.
    fn truncate_log(&self, truncation: PendingTruncation) {
        let PendingTruncation { key, leader_epoch, change } = truncation;
        let (LogChange::Truncate(offset) | LogChange::ResetTo(offset)) = change else { return };

        // Preserving the records is slow, so it is done outside the lock, which role changes wait for.
        let log = match self.partitions.lock().current(key, leader_epoch) {
            Some(followed) => Arc::clone(&followed.log),
            None => return,
        };
        let preserved = log.preserve_from(offset);
        drop(log);

        // The truncation is done under the lock, so that the leader does not change meanwhile.
        let mut partitions = self.partitions.lock();
        let Some(followed) = partitions.current(key, leader_epoch) else { return };
        let result = match preserved {
            Err(error) => Err(error),
            Ok(()) if change == LogChange::Truncate(offset) => followed.log.truncate_to(offset).map(drop),
            Ok(()) => followed.log.restart_log_at(offset),
        };
        followed.follower.log_changed(&PartitionLog(&followed.log));

        if let Err(error) = result {
            tracing::error!(partition = followed.log.name(), %error, "cannot truncate log");
            let now_ms = self.environment.clock.monotonic_ms();
            followed.errors.record(now_ms, error);
            followed.follower.back_off(now_ms.get(), self.environment.backoff_ms());
        }
    }

    /// Requests the leader's log start and log end for partitions whose fetch offset is out of range, and fits their logs
    /// to that range.
    async fn request_offsets(self: &Arc<Self>, state: &mut FetcherState, requests: &[LeaderOffsetsRequest]) {
        let environment = &self.environment;
        let peer = Arc::clone(&self.peer.lock());
        let requester = environment.requester(self.own_epoch);

        let responses =
            match leader::offsets(&peer, requester, requests, environment.limits().timeout_ms).await {
                Ok(responses) => responses,
                Err(error) => {
                    tracing::warn!(leader = self.leader, %error, "ListOffsets request failed");
                    state.session.failed();
                    self.back_off_all(state, &error.to_string());
                    return;
                }
            };

        let now_ms = environment.clock.monotonic_ms();
        let backoff_ms = environment.backoff_ms();
        let mut truncations = Vec::new();
        {
            let mut partitions = self.partitions.lock();
            for &LeaderOffsetsRequest { key, leader_epoch, .. } in requests {
                state.to_check.push(key);
                let Some(FollowedPartition { log, follower, errors, .. }) = partitions.by_key.get_mut(&key)
                else {
                    continue;
                };

                let offsets = responses.get(&key).copied().unwrap_or(Err(ErrorCode::UnknownServerError));
                tracing::info!(partition = log.name(), answer = ?offsets, "fetch offset out of range");
                if let Err(code) = offsets {
                    errors.record(now_ms, name(code));
                }

                let change = follower.leader_offsets(
                    leader_epoch,
                    offsets,
                    &PartitionLog(log),
                    now_ms.get(),
                    backoff_ms,
                );
                if matches!(change, LogChange::Truncate(_) | LogChange::ResetTo(_)) {
                    truncations.push(PendingTruncation { key, leader_epoch, change });
                }
            }
        }

        if !truncations.is_empty() {
            self.truncate(truncations).await;
        }
    }

    /// Restarts the replication of a log whose records could not be stored.
    fn restart_after_store_error(&self, key: TopicIdPartition, leader_epoch: LeaderEpoch, error: &str) {
        let now_ms = self.environment.clock.monotonic_ms();
        let mut partitions = self.partitions.lock();
        if let Some(FollowedPartition { log, follower, errors, .. }) = partitions.by_key.get_mut(&key)
            && follower.leader_epoch() == leader_epoch
        {
            follower.log_changed(&PartitionLog(log));
            follower.back_off(now_ms.get(), self.environment.backoff_ms());
            errors.record(now_ms, error);
            // The log end offset is unknown until the store works again.
            partitions.has_unflushed = true;
        }
    }

    fn record_error_for_all(&self, error: &str) {
        let now_ms = self.environment.clock.monotonic_ms();
        for followed in self.partitions.lock().by_key.values_mut() {
            followed.errors.record(now_ms, error);
        }
    }

    /// Delays all partitions that were due, after a request has failed as a whole.
    fn back_off_all(&self, state: &mut FetcherState, error: &str) {
        let now_ms = self.environment.clock.monotonic_ms();
        let mut partitions = self.partitions.lock();
        for (key, followed) in &mut partitions.by_key {
            if followed.follower.next_request(now_ms.get()).is_some() {
                followed.follower.back_off(now_ms.get(), self.environment.backoff_ms());
                followed.errors.record(now_ms, error);
                state.to_check.push(*key);
            }
        }
    }
}

/// State that the task keeps between rounds.
#[derive(Default)]
struct FetcherState {
    session: FetchSession,
    /// Partitions to check before the next fetch.
    to_check: Vec<TopicIdPartition>,
    /// Partitions that back off, by the end of their wait.
    delayed: BTreeSet<(MonotonicMs, TopicIdPartition)>,
    /// Next time at which all partitions are checked.
    refresh_ms: MonotonicMs,
    /// True while the fetches take no records, as the disk has no space for them.
    is_full: bool,
}

/// Work that has to be done before the next fetch.
struct PreparedRound {
    /// True if the store has to be flushed.
    has_unflushed: bool,
    offsets_requests: Vec<LeaderOffsetsRequest>,
}

/// Truncation or reset of a log that a response in this leader epoch requires.
struct PendingTruncation {
    key: TopicIdPartition,
    leader_epoch: LeaderEpoch,
    change: LogChange,
}

/// Append that is not stored yet.
struct QueuedAppend {
    key: TopicIdPartition,
    leader_epoch: LeaderEpoch,
    pending: PendingAppend,
}

impl FollowedPartition {
    /// Queues fetched records for the store.
    fn append(
        &mut self,
        response: LeaderPartitionData,
        position: FetchFrom,
        is_full: bool,
        now_ms: MonotonicMs,
        backoff_ms: i64,
    ) -> Option<QueuedAppend> {
        let LeaderPartitionData { key, records, high_watermark, log_start, compacted, .. } = response;
        if self.log.misses_tombstones(&compacted) {
            let effect = "it is copied again before it rejoins the ISR";
            tracing::warn!(partition = self.log.name(), effect, "replica has missed tombstones");
            self.log.set_stale(true);
            self.follower.back_off(now_ms.get(), backoff_ms);
            return None;
        }

        let leader_epoch = position.current_leader_epoch;
        let has_records = !records.is_empty();
        let fetched = LeaderResponse { batches: records, leader_epoch, high_watermark, log_start };
        let pending = match self.log.append_fetched(&fetched, &compacted, WriteBatch::new()) {
            Ok(pending) => pending,
            Err(error) => {
                let message = error.message.as_deref().unwrap_or_default();
                tracing::warn!(partition = self.log.name(), code = %error.code, message, "cannot append fetched records");
                self.follower.log_changed(&PartitionLog(&self.log));
                self.follower.back_off(now_ms.get(), backoff_ms);
                self.errors.record(now_ms, format!("{}: {message}", name(error.code)));
                return None;
            }
        };

        self.follower.appended(self.log.offsets().log_end, self.log.latest_epoch(), high_watermark);
        if has_records && pending.is_none() {
            // The records have an epoch that the metadata here does not contain yet.
            self.follower.back_off(now_ms.get(), backoff_ms);
            self.errors.record(now_ms, "the records have an unknown leader epoch");
        } else if is_full {
            self.errors.record(now_ms, "the disk is full");
        } else if pending.is_none() {
            self.errors.clear();
        }
        pending.map(|pending| QueuedAppend { key, leader_epoch, pending })
    }
}

/// Part of a response that is admitted to the store at once.
struct AdmissionChunk {
    /// Number of partitions.
    partitions: usize,
    /// Size of their records.
    bytes: usize,
}

impl AdmissionChunk {
    /// Takes partitions from the front while they fit into [`ADMISSION_BYTES`], but at least one with records.
    fn first_of(partitions: &[LeaderPartitionData]) -> Self {
        let mut chunk = Self { partitions: 0, bytes: 0 };
        for partition in partitions {
            if chunk.bytes > 0 && chunk.bytes + partition.records.len() > ADMISSION_BYTES {
                break;
            }
            chunk.partitions += 1;
            chunk.bytes += partition.records.len();
        }
        chunk
    }
}

fn fetch_position(partition: &SessionPartition) -> FetchFrom {
    FetchFrom {
        offset: partition.fetch_offset,
        last_fetched_epoch: partition.last_fetched_epoch,
        current_leader_epoch: partition.current_leader_epoch,
    }
}

pub(crate) fn connect(environment: &ReplicationContext, address: Address) -> Arc<Peer> {
    let config = &environment.config;
    let client_id = format!("broker-{}-fetcher", environment.node_id);
    let options = PeerOptions::new(&client_id, environment.clock.clone()).fixed_versions();
    let options = options.with_security(&environment.security);
    let receive_buffer_bytes = usize::try_from(config.replica_socket_receive_buffer_bytes).ok();
    let connect_timeout_ms = config.socket_connection_setup_timeout_ms;
    Peer::new(address, PeerOptions { receive_buffer_bytes, connect_timeout_ms, ..options })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::replica_throttle::QuotaWindows;
    use klamm_config::meta_properties::StoreOptions;

    #[tokio::test]
    async fn a_partition_that_is_due_twice_is_asked_for_once() {
        let (directory, clock) = (tempfile::tempdir().unwrap(), Clock::virtual_at(0));
        let store =
            klamm_storage::Store::open(directory.path(), &StoreOptions { node_id: 1, cluster_id: None })
                .unwrap();
        let logs = LogManager::open(store, clock.clone(), Default::default()).unwrap();
        let key = TopicIdPartition { topic_id: uuid::Uuid::from_u128(1_000), partition: 0 };
        let log = logs.create("t", key.topic_id, 0, Arc::default()).unwrap();
        let environment = Arc::new(ReplicationContext {
            security: Arc::default(),
            fetched: ReplicationQuota::new(QuotaWindows { count: 1, length_ms: 1_000 }),
            node_id: 1,
            clock,
            logs,
            config: Arc::default(),
            own_epoch: Mutex::default(),
            unfenced_epoch: (-1).into(),
            metadata_version: 0.into(),
            stopping: CancellationToken::new(),
            tasks: TaskTracker::new(),
        });
        // Its task never runs, as this test does not yield.
        let fetcher = ReplicaFetcher::start(
            &environment,
            OwnEpoch::granted(1),
            2,
            Address { host: "localhost".into(), port: 0 },
            WritePurpose::Records,
        );
        fetcher.add(key, Arc::clone(&log), 0);
        {
            let mut partitions = fetcher.partitions.lock();
            let follower = &mut partitions.by_key.get_mut(&key).unwrap().follower;
            let Some(LeaderRequest::Fetch(from)) = follower.next_request(0) else { panic!("no fetch") };
            follower.fetched(
                from,
                PartitionFetchResult::Error(ErrorCode::OffsetOutOfRange),
                &PartitionLog(&log),
                0,
                0,
            );
        }
        let mut state = FetcherState { to_check: vec![key, key], ..FetcherState::default() };
        assert_eq!(fetcher.prepare(&mut state, MonotonicMs::new(0)).offsets_requests.len(), 1);
    }
}
