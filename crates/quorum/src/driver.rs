//! Executes the actions of the [core](super::core) in order, against the store, the log, the snapshots and the other
//! nodes.

use std::collections::{HashMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use tracing::{debug, error, info};

use klamm_base::clock::MonotonicMs;
use klamm_base::info_if;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::core::catch_up::epoch_request;
use super::core::disk_faults::DiskReport;
use super::core::message::{
    FetchedSnapshot, NewRaftRecords, QuorumLeadership, RaftAction, RaftDestination, RaftEvent,
    RaftFetchProgress, RaftFetchResult, RaftRequest, RaftRequestToken, RaftResponse, RaftResponseHeader,
    RoleName, SnapshotId,
};
use super::core::{QuorumCore, RaftConfig};
use super::disk::{CommittedPrefix, QuorumDisk};
use super::feed::LedEpoch;
use super::handle::{ExecutorWork, QuorumContext, QuorumResponse};
use super::meters::QuorumMeters;
use super::voters::Voters;
use super::wire;
use klamm_base::error::explain::is_unreadable;
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, NodeId, Offset};
use klamm_client::security::PeerSecurity;
use klamm_client::{Address, Peer, PeerOptions};
use klamm_log::{AppendedBatch, PendingAppend, ReadUpTo};
use klamm_storage::{Durability, StoreKey, WriteBatch};

/// Interval of checks whether the disk can be written again. The store retries by real time, whatever `Clock` is in
/// use.
const RETRY: Duration = Duration::from_millis(20);
/// Interval of requests for the current leader while this node cannot follow, and their timeout.
const FIND_LEADER_MS: i64 = 500;
/// Limit of open connections, of which each node needs two. All are closed when it is reached.
const PEERS_MAX: usize = 64;
/// Longest pause before a connection is tried again. It is short, as the core already waits between requests.
const RECONNECT_BACKOFF_MAX_MS: i64 = 100;

/// Task that executes the actions of the core.
pub(crate) struct RaftExecutor {
    shared: Arc<QuorumContext>,
    disk: QuorumDisk,
    config: RaftConfig,
    cluster_id: Arc<str>,
    security: Arc<PeerSecurity>,
    peers: HashMap<PeerKey, Arc<Peer>>,
    /// Writes that go into the next commit of the store.
    pending_writes: WriteBatch,
    /// Appends of this leader that are not stored yet, with their epochs.
    appends: VecDeque<(LeaderEpoch, PendingAppend)>,
    /// Generation of the core whose actions are executed.
    generation: u64,
    /// Epoch and leader in the last log line about them.
    logged: Option<(LeaderEpoch, Option<NodeId>)>,
    /// Requests to other nodes. They end with the executor, so that a stopped node sends nothing.
    requests: JoinSet<()>,
}

/// Identifies a connection. Each node has one for fetches, which may block, and one for other requests.
#[derive(PartialEq, Eq, Hash)]
struct PeerKey {
    address: Address,
    is_for_fetches: bool,
}

/// Input of the executor.
enum ExecutorInput {
    Work(ExecutorWork),
    /// An append of this epoch is stored.
    Flushed(LeaderEpoch, AppendedBatch),
    WriteFailed(ApiError),
    /// The deadline of the core has come.
    Deadline,
}

impl RaftExecutor {
    pub fn new(
        shared: Arc<QuorumContext>,
        disk: QuorumDisk,
        config: RaftConfig,
        cluster_id: Arc<str>,
        security: Arc<PeerSecurity>,
    ) -> Self {
        let generation = shared.generation();
        Self {
            shared,
            disk,
            config,
            cluster_id,
            security,
            peers: HashMap::new(),
            pending_writes: WriteBatch::new(),
            appends: VecDeque::new(),
            generation,
            logged: None,
            requests: JoinSet::new(),
        }
    }

    /// Runs until it is told to stop.
    pub async fn run(mut self, mut queue: mpsc::UnboundedReceiver<ExecutorWork>) {
        loop {
            let result = match self.next_input(&mut queue).await {
                ExecutorInput::Work(ExecutorWork::Execute(generation, action))
                    if generation == self.generation =>
                {
                    self.execute(action).await
                }
                ExecutorInput::Work(ExecutorWork::Execute(..) | ExecutorWork::Wake) => Ok(()),
                ExecutorInput::Work(ExecutorWork::Stop) => break,
                ExecutorInput::Flushed(epoch, appended) => {
                    self.shared.step(RaftEvent::Flushed(epoch, appended.last_offset + 1));
                    Ok(())
                }
                ExecutorInput::WriteFailed(problem) => Err(problem),
                ExecutorInput::Deadline => {
                    self.shared.step(RaftEvent::Tick);
                    Ok(())
                }
            };

            if let Err(problem) = result {
                let is_restarted = self.restart_core(&problem, &mut queue).await;
                if !is_restarted {
                    break;
                }
            }
        }
        self.shut_down().await;
    }

    /// Waits for the next input. Pending writes are made durable before anything is awaited.
    async fn next_input(&mut self, queue: &mut mpsc::UnboundedReceiver<ExecutorWork>) -> ExecutorInput {
        // The core is asked first: if the queue is empty afterwards, all actions up to that state are executed.
        let has_caught_up = self.disk.store.has_lost_synced_writes()
            && self.shared.with_core(|core| !core.is_catching_up()) == Some(true);
        if let Ok(work) = queue.try_recv() {
            return ExecutorInput::Work(work);
        }

        if let Err(problem) = self.write_pending().await {
            return ExecutorInput::WriteFailed(problem);
        }
        if has_caught_up && let Err(problem) = self.end_catch_up().await {
            return ExecutorInput::WriteFailed(problem.into());
        }

        let clock = self.disk.clock.clone();
        let deadline = self.shared.deadline();
        tokio::select! {
            biased;
            (epoch, result) = next_stored_append(&mut self.appends) => match result {
                Ok(appended) => ExecutorInput::Flushed(epoch, appended),
                Err(problem) => ExecutorInput::WriteFailed(problem),
            },
            work = queue.recv() => ExecutorInput::Work(work.unwrap_or(ExecutorWork::Stop)),
            () = clock.sleep_until(deadline.unwrap_or(MonotonicMs::MAX)), if deadline.is_some() => ExecutorInput::Deadline,
        }
    }

    async fn execute(&mut self, action: RaftAction) -> Result<(), ApiError> {
        // These three take pending writes along. Everything else relies on them.
        if !matches!(action, RaftAction::Persist(_) | RaftAction::Append { .. } | RaftAction::Replicate(_)) {
            self.write_pending().await?;
        }

        match action {
            RaftAction::Persist(state) => self.pending_writes.put(&StoreKey::QuorumState, state.to_json()),
            RaftAction::Append { epoch, base_offset, records } => {
                self.append(epoch, base_offset, &records)?
            }
            RaftAction::Replicate(batches) => {
                let count = batches.iter().map(|batch| batch.last_offset - batch.base_offset + 1).sum();
                self.measure(|meters, now_ms| meters.fetched(now_ms, count));
                let pending = std::mem::take(&mut self.pending_writes);
                self.disk.replicate(&batches, pending).await?;
            }
            RaftAction::Truncate(end) => {
                info!(end, "truncated metadata log to match the leader");
                let disk = self.disk.clone();
                blocking(move || disk.truncate(end)).await?;
            }
            RaftAction::DeleteBefore(start) => {
                let disk = self.disk.clone();
                blocking(move || disk.delete_before(start)).await?;
            }
            RaftAction::Send { correlation, to, request } => self.send(correlation, &to, request),
            RaftAction::Reply(token, response) => self.reply(token, response).await,
            RaftAction::Committed(offset) => {
                self.disk.log.set_high_watermark(offset);
                // After a crash, the check of the leader's lineage covers only what is stored as committed.
                if self.shared.with_core(|core| core.is_only_voter()) == Some(false) {
                    self.disk.log.checkpoint();
                }
                self.measure(|meters, now_ms| meters.committed(now_ms, offset));
                self.shared.progress.send_modify(|progress| progress.committed = offset);
            }
            RaftAction::Role(leadership) => self.publish_leadership(leadership),
            RaftAction::WriteSnapshot { id, position, bytes } => {
                let files = self.disk.files.clone();
                blocking(move || files.write_bytes(id, position, &bytes)).await?;
            }
            RaftAction::InstallSnapshot(id) => {
                let disk = self.disk.clone();
                let contents = blocking(move || disk.install(id)).await?;
                let is_valid = contents.is_some();
                info!(end_offset = id.end_offset, epoch = id.epoch, is_valid, "fetched metadata snapshot");
                self.shared.step(RaftEvent::SnapshotInstalled(id, contents));
            }
        }
        Ok(())
    }

    /// Queues a batch of this leader. Fails if the log does not end where the core expects.
    fn append(
        &mut self,
        epoch: LeaderEpoch,
        base_offset: Offset,
        records: &NewRaftRecords,
    ) -> Result<(), ApiError> {
        let append = self.disk.append(epoch, records, std::mem::take(&mut self.pending_writes))?;
        let AppendedBatch { base_offset: actual, last_offset, .. } = append.expected();
        if actual != base_offset {
            let text = format!("the metadata log ends at offset {actual} instead of {base_offset}");
            return Err(ApiError::with(ErrorCode::UnknownServerError, text));
        }

        self.measure(|meters, now_ms| meters.appended(now_ms, base_offset, last_offset + 1));
        self.appends.push_back((epoch, append));
        Ok(())
    }

    fn measure(&self, measure: impl FnOnce(&mut QuorumMeters, MonotonicMs)) {
        measure(&mut self.shared.meters.lock(), self.disk.clock.monotonic_ms());
    }

    /// Writes what no append took along.
    async fn write_pending(&mut self) -> Result<(), ApiError> {
        if !self.pending_writes.is_empty() {
            let pending = std::mem::take(&mut self.pending_writes);
            self.disk.store.commit(pending, Durability::Disk).await?;
        }
        Ok(())
    }

    /// Stores that the loss of fsynced writes no longer keeps this node out of elections.
    async fn end_catch_up(&mut self) -> Result<(), StorageError> {
        self.disk.store.clear_lost_synced_writes().await?;
        if self.shared.with_core(|core| core.is_only_voter()) == Some(true) {
            error!(
                "fsynced writes were lost, and no other voter has a copy; the latest metadata changes may be gone"
            );
        } else if self.config.can_vote {
            info!("caught up with the metadata log after the loss of fsynced writes");
        }
        Ok(())
    }

    fn publish_leadership(&mut self, leadership: QuorumLeadership) {
        let QuorumLeadership { epoch, leader, role, epoch_start, .. } = &leadership;
        // Without a majority, a voter goes through its roles every few seconds.
        let epoch_and_leader = (*epoch, *leader);
        if leader.is_some() && self.logged != Some(epoch_and_leader) {
            self.logged = Some(epoch_and_leader);
            let is_only_voter =
                *role == RoleName::Leader && self.shared.with_core(|core| core.is_only_voter()) == Some(true);
            info_if!(!is_only_voter, epoch, leader, role = role.as_str(), "quorum has a leader");
        } else {
            debug!(epoch, leader, role = role.as_str(), "quorum role changed");
        }

        let leading =
            (*role == RoleName::Leader).then_some(LedEpoch { epoch: *epoch, start_offset: *epoch_start });
        self.measure(|meters, now_ms| {
            meters.leader_changed(now_ms, leader.is_some(), leading.is_some());
        });
        self.shared.progress.send_modify(|progress| progress.leading = leading);
        self.shared.leadership.send_replace(leadership);
    }

    /// Sends a request in a task of its own, which passes the response to the core.
    fn send(&mut self, correlation: u64, to: &RaftDestination, request: RaftRequest) {
        let (host, port) = self.address(to, &request);
        let peer = self.peer(&host, port, matches!(request, RaftRequest::Fetch(_)));
        let sender = self.request_sender(self.config.timing.request_timeout_ms);
        let node = to.id;
        let generation = self.generation;
        let shared = Arc::clone(&self.shared);
        let log = Arc::clone(&self.disk.log);
        let committed = log.offsets().high_watermark;

        self.reap_requests();
        self.requests.spawn(async move {
            let response = if let RaftRequest::Fetch(fetch) = request {
                Box::pin(shared.lineage.fetch(&sender, &peer, fetch, log, committed)).await
            } else {
                sender.send(&peer, request).await
            };

            let is_newly_foreign = shared.contact.lock().record_cluster_check(node, &response);
            if is_newly_foreign {
                log_foreign_controller(&peer, &sender);
            }
            if let Some(reason) = sender.denial.get() {
                let is_newly_denied = shared.contact.lock().record_denial(node);
                if is_newly_denied {
                    error!(reason, "cannot authenticate with controller");
                }
            }
            shared.contact.lock().record(node, &response, shared.clock.monotonic_ms());

            shared.step_in(generation, RaftEvent::Response(correlation, response));
        });
    }

    /// Frees the tasks of requests that have ended.
    fn reap_requests(&mut self) {
        while self.requests.try_join_next().is_some() {}
    }

    /// Returns the address for a request. If a voter cannot be reached at its address in the log, the bootstrap
    /// servers are tried: all addresses may have changed while no majority could record that. Another node at such
    /// an address refuses the request, as it names the voter.
    fn address(&self, to: &RaftDestination, request: &RaftRequest) -> (String, u16) {
        let servers = &self.config.bootstrap;
        let index = if matches!(request, RaftRequest::Vote(_) | RaftRequest::Begin(_)) {
            self.shared.contact.lock().address_index(to.id, servers.len() + 1)
        } else {
            0
        };

        // Index 0 is the address in the log.
        match index {
            0 => (to.host.clone(), to.port),
            index => servers[index - 1].clone(),
        }
    }

    fn peer(&mut self, host: &str, port: u16, is_for_fetches: bool) -> Arc<Peer> {
        let address = Address { host: host.into(), port };
        if self.peers.len() >= PEERS_MAX {
            self.peers.clear();
        }

        let peer =
            self.peers.entry(PeerKey { address: address.clone(), is_for_fetches }).or_insert_with(|| {
                let mut options =
                    PeerOptions::new("raft-client", self.disk.clock.clone()).with_security(&self.security);
                options.reconnect_backoff_ms = self.config.timing.retry_backoff_ms;
                options.reconnect_backoff_max_ms = RECONNECT_BACKOFF_MAX_MS;
                options.traffic = Some(Arc::clone(&self.shared.traffic));
                Peer::new(address, options)
            });
        Arc::clone(peer)
    }

    fn request_sender(&self, timeout_ms: i64) -> wire::RaftRequestSender {
        wire::RaftRequestSender {
            cluster_id: Arc::clone(&self.cluster_id),
            listener: self.config.listener.clone(),
            timeout_ms,
            denial: std::sync::OnceLock::new(),
        }
    }

    /// Reads the records or the chunk of a snapshot that a response refers to, and passes it to the caller that waits for it.
    async fn reply(&mut self, token: RaftRequestToken, mut response: RaftResponse) {
        let mut records = Vec::new();
        if let RaftResponse::Fetch(header, fetched) = &mut response
            && header.error.is_none()
        {
            match self.read_records(fetched).await {
                Ok(batches) => records = batches,
                Err(code) => header.error = Some(code),
            }
        }

        if let RaftResponse::FetchSnapshot(header, chunk) = &mut response
            && header.error.is_none()
        {
            if chunk.position == 0 {
                self.verify_snapshot(chunk.id);
            }
            header.error = self.read_chunk(chunk).await.err();
        }

        self.shared.respond(token, QuorumResponse { response, records });
    }

    async fn read_records(&self, fetched: &RaftFetchResult) -> Result<Vec<bytes::Bytes>, ErrorCode> {
        let RaftFetchProgress::Read { from, to, bytes_max } = fetched.progress else { return Ok(Vec::new()) };
        if from >= to {
            return Ok(Vec::new());
        }

        let log = Arc::clone(&self.disk.log);
        let in_memory =
            log.read_memory(from, bytes_max, true, ReadUpTo::LogEnd).map_err(|problem| problem.code)?;
        if let Some(read) = in_memory {
            return Ok(read.batches);
        }

        match tokio::task::spawn_blocking(move || log.read(from, bytes_max, true, ReadUpTo::LogEnd)).await {
            Ok(Ok(read)) => Ok(read.batches),
            Ok(Err(problem)) => Err(problem.code),
            Err(_) => Err(ErrorCode::UnknownServerError),
        }
    }

    /// Checks a snapshot in the background. A node that fetches a corrupt one discards it, and only asks again.
    fn verify_snapshot(&mut self, id: SnapshotId) {
        let files = self.disk.files.clone();
        let shared = Arc::clone(&self.shared);
        self.reap_requests();
        self.requests.spawn(async move {
            let cause = match blocking(move || files.open(id)?.contents()).await {
                Ok(None) => "it is incomplete".to_owned(),
                Err(problem) if matches!(problem, StorageError::Damaged(_)) || is_unreadable(&problem) => {
                    problem.to_string()
                }
                Ok(Some(_)) | Err(_) => return,
            };
            let effect = "a new one replaces it";
            error!(end_offset = id.end_offset, cause, effect, "metadata snapshot is damaged");
            shared.report_disk(DiskReport::DamagedSnapshot(id));
        });
    }

    /// Fills in the content of a chunk, and the size of its snapshot.
    async fn read_chunk(&self, chunk: &mut FetchedSnapshot) -> Result<(), ErrorCode> {
        let FetchedSnapshot { id, position, bytes_max, .. } = *chunk;
        let files = self.disk.files.clone();
        let read = blocking(move || files.read_chunk(id, position, bytes_max)).await;
        let found = read.map_err(|_| ErrorCode::KafkaStorageError)?;
        let (size, bytes) = found.ok_or(ErrorCode::SnapshotNotFound)?;
        if position >= size {
            return Err(ErrorCode::PositionOutOfRange);
        }

        chunk.size = size;
        chunk.bytes = bytes;
        Ok(())
    }

    /// Restarts the core from the state on disk after a failed write, as the core is ahead of the disk then. Waits
    /// until the disk can be written; returns false if told to stop first. Meanwhile this node looks for the leader,
    /// so that its broker can reach the controller.
    async fn restart_core(
        &mut self,
        problem: &ApiError,
        queue: &mut mpsc::UnboundedReceiver<ExecutorWork>,
    ) -> bool {
        error!(%problem, "cannot write metadata log");

        let voters = self.shared.with_core(|core| core.membership().voters().clone()).unwrap_or_default();
        let was_voter = self.shared.with_core(|core| core.was_voter) == Some(true);
        let committed = self.shared.progress.borrow().committed;
        let prefix = self
            .shared
            .with_core(|core| CommittedPrefix {
                end: committed,
                log: core.log().clone(),
                membership: core.membership().clone(),
            })
            .unwrap_or_default();

        self.resign();
        self.shared.replace_core(None);
        self.appends.clear();
        self.pending_writes = WriteBatch::new();
        let last_leadership = self.shared.leadership.borrow().clone();
        let leader = last_leadership.leader.filter(|leader| *leader != self.config.local.key.id);
        self.publish_leadership(QuorumLeadership { leader, role: RoleName::Unattached, ..last_leadership });

        let mut find_leader_at_ms = self.disk.clock.monotonic_ms() + FIND_LEADER_MS;
        loop {
            tokio::time::sleep(RETRY).await;
            if self.disk.clock.monotonic_ms() >= find_leader_at_ms {
                self.find_leader(&voters).await;
                find_leader_at_ms = self.disk.clock.monotonic_ms() + FIND_LEADER_MS;
            }

            while let Ok(work) = queue.try_recv() {
                if matches!(work, ExecutorWork::Stop) {
                    return false;
                }
            }

            if self.disk.store.failure().is_some() {
                continue;
            }
            let disk = self.disk.clone();
            let prefix = prefix.clone();
            let recovered = blocking(move || disk.recover_state_after(&prefix)).await;
            self.shared.read_failures.send_modify(|failures| failures.in_recovery = recovered.is_err());

            match recovered {
                Ok(durable_state) => {
                    self.config.seed = self.config.seed.wrapping_add(1);
                    self.config.auto_join |= self.shared.may_join.load(Ordering::Relaxed);
                    let now_ms = self.disk.clock.monotonic_ms().get();
                    let (mut core, actions) = QuorumCore::start(self.config.clone(), durable_state, now_ms);
                    core.was_voter |= was_voter;
                    self.shared.replace_core(Some((core, actions)));
                    self.generation = self.shared.generation();
                    return true;
                }
                Err(problem) => error!(%problem, "cannot read metadata log"),
            }
        }
    }

    /// Resigns if this node leads, as it cannot store any more records.
    fn resign(&mut self) {
        let now_ms = self.disk.clock.monotonic_ms().get();
        let actions = self.shared.with_core(|core| core.report_disk(now_ms, DiskReport::Unwritable));
        for action in actions.unwrap_or_default() {
            if let RaftAction::Send { correlation, to, request: request @ RaftRequest::End(_) } = action {
                self.send(correlation, &to, request);
            }
        }
    }

    /// Asks the other voters for the leader. The response to a fetch with an old epoch names only the present leader.
    async fn find_leader(&mut self, voters: &Voters) {
        let local = self.config.local.key.id;
        for voter in voters.0.values().filter(|voter| voter.key.id != local) {
            let named = voter.endpoints.iter().find(|endpoint| endpoint.listener == self.config.listener);
            let Some(endpoint) = named.or(voter.endpoints.first()) else { continue };
            let peer = self.peer(&endpoint.host, endpoint.port, false);
            let sender = self.request_sender(FIND_LEADER_MS);

            if let Ok(RaftResponse::Fetch(header, _)) = sender.send(&peer, epoch_request()).await
                && let RaftResponseHeader { epoch, leader: Some(leader), endpoints, .. } = header
                && leader != local
                && !endpoints.is_empty()
            {
                let endpoints = voters.endpoints_or(leader, &endpoints).to_vec();
                let found = QuorumLeadership {
                    epoch,
                    leader: Some(leader),
                    endpoints,
                    role: RoleName::Unattached,
                    epoch_start: -1,
                };
                let is_news = *self.shared.leadership.borrow() != found;
                if is_news {
                    self.publish_leadership(found);
                }
                return;
            }
        }
    }

    /// Completes pending writes, and fails all requests that wait.
    async fn shut_down(mut self) {
        // An error can be ignored: whatever has to be durable was awaited before.
        let _ = self.write_pending().await;

        while !self.appends.is_empty() {
            let (epoch, Ok(appended)) = next_stored_append(&mut self.appends).await else { break };
            let now_ms = self.disk.clock.monotonic_ms().get();
            let flushed = RaftEvent::Flushed(epoch, appended.last_offset + 1);
            for action in self.shared.with_core(|core| core.step(now_ms, flushed)).unwrap_or_default() {
                if let RaftAction::Committed(offset) = action {
                    self.disk.log.set_high_watermark(offset);
                    self.shared.progress.send_modify(|progress| progress.committed = offset);
                }
            }
        }

        self.shared.replace_core(None);
        self.shared.progress.send_modify(|progress| progress.closed = true);
    }
}

/// Waits until the first of the appends is stored; never returns if there is none.
async fn next_stored_append(
    appends: &mut VecDeque<(LeaderEpoch, PendingAppend)>,
) -> (LeaderEpoch, Result<AppendedBatch, ApiError>) {
    let stored = std::future::poll_fn(|context| match appends.front_mut() {
        Some((epoch, pending)) => Pin::new(pending).poll(context).map(|appended| (*epoch, appended)),
        None => Poll::Pending,
    })
    .await;
    appends.pop_front();
    stored
}

/// Runs blocking disk work on the thread pool for it.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<T, StorageError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.unwrap_or_else(|problem| Err(StorageError::Write(format!("the task failed: {problem}"))))
}

fn log_foreign_controller(peer: &Peer, sender: &wire::RaftRequestSender) {
    let advice = "check its data directory, and this node's --join or controller.quorum.*, and whether `klamm recover` or `klamm restore` has separated them. After a restore, start the restored node first, and then the others with empty directories";
    error!(address = %peer.address(), own_cluster = %sender.cluster_id, advice, "controller belongs to another cluster");
}
