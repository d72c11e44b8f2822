//! Handle by which the rest of the node uses the quorum.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, mpsc, oneshot, watch};

use super::contact::{self, LeaderlessStatus, QuorumContact};
use super::core::disk_faults::DiskReport;
use super::core::message::{
    QuorumLeadership, QuorumState, RaftAction, RaftEvent, RaftRequest, RaftRequestToken, RaftResponse,
    RoleName, SnapshotId,
};
use super::core::{QuorumCore, RaftConfig};
use super::disk::{BATCH_BYTES_MAX, QuorumDisk};
use super::driver::{self, RaftExecutor};
use super::feed::{self, CommitProgress};
use super::files::{SnapshotFiles, SnapshotReader};
use super::lineage::{LineageCheck, are_forked};
use super::meters::{QuorumMeters, QuorumRates};
use super::voters::Voters;
use super::watchdog;
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TimestampMs};
use klamm_client::Traffic;
use klamm_client::security::PeerSecurity;
use klamm_log::Partition;
use klamm_storage::Store;

/// Limit of events that wait for the listener of the log. At the limit, delivery of events pauses, and the quorum
/// does not.
const EVENTS: usize = 64;
/// Upper bound of the bytes of a record in a batch beside its value.
const RECORD_OVERHEAD_BYTES: usize = 32;
/// Time that a leader which shuts down waits for the election of the next one.
const STOP_WITHIN_MS: i64 = 2_000;
/// Token of every append. No other request gets it.
const APPEND_TOKEN: RaftRequestToken = 0;

/// Parameters of a quorum node.
pub struct QuorumOptions {
    /// Store that holds the election state.
    pub store: Store,
    /// Metadata log; it has to sync every append.
    pub log: Arc<Partition>,
    /// Source of time.
    pub clock: Clock,
    /// Cluster id, which every request to another node contains.
    pub cluster_id: Arc<str>,
    /// Configuration of the node.
    pub config: RaftConfig,
    /// Security of connections to controllers.
    pub security: Arc<PeerSecurity>,
}

/// Record of the metadata log, other than a control record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRecord {
    /// Offset of the record.
    pub offset: Offset,
    /// Leader epoch in which it was written.
    pub epoch: LeaderEpoch,
    /// Value of the record.
    pub value: Bytes,
}

/// Committed records. `end_offset`, `epoch` and `timestamp_ms` also cover the control records between them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommittedRecords {
    /// Records in the order of the log.
    pub records: Vec<LogRecord>,
    /// Offset after the last batch that was read. A snapshot may end here.
    pub end_offset: Offset,
    /// Leader epoch of that batch.
    pub epoch: LeaderEpoch,
    /// Highest timestamp of that batch.
    pub timestamp_ms: TimestampMs,
    /// Size of the batches that were read.
    pub bytes: usize,
}

/// Change of the log or of its leadership.
#[derive(Debug)]
pub enum QuorumEvent {
    /// Records were committed.
    Committed(CommittedRecords),
    /// A snapshot replaces everything that was delivered before.
    Snapshot(SnapshotReader),
    /// This node leads, and all records of earlier epochs are committed and delivered. Its next append gets
    /// `next_offset`.
    Leading {
        /// Leader epoch of this node.
        epoch: LeaderEpoch,
        /// Offset of the next append.
        next_offset: Offset,
    },
    /// This node no longer leads.
    Resigned {
        /// Epoch in which it led.
        epoch: LeaderEpoch,
    },
}

/// State of the quorum as this node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumStatus {
    /// Role of this node.
    pub role: RoleName,
    /// Leader, if known.
    pub leader: Option<NodeId>,
    /// Newest known epoch.
    pub epoch: LeaderEpoch,
    /// Candidate that this node voted for in that epoch.
    pub voted: Option<NodeId>,
    /// High watermark, if known.
    pub high_watermark: Option<Offset>,
    /// Log end offset.
    pub log_end: Offset,
    /// Leader epoch of the last record.
    pub log_end_epoch: LeaderEpoch,
    /// Number of voters.
    pub voters: usize,
    /// Number of observers that fetch from this node, if it leads.
    pub observers: Option<usize>,
    /// True if the newest voter set in the log is not committed yet.
    pub is_voter_change_uncommitted: bool,
}

/// Response to a request, with the record batches of a fetch.
#[derive(Debug)]
pub struct QuorumResponse {
    /// Response of the core.
    pub response: RaftResponse,
    /// Record batches of a fetch.
    pub records: Vec<Bytes>,
}

/// Work item of the executor; items are processed in order.
pub(crate) enum ExecutorWork {
    /// Action of the core of this generation.
    Execute(u64, RaftAction),
    /// The core has an earlier deadline than before.
    Wake,
    /// Finish the items before this one, then stop.
    Stop,
}

/// Core and the callers that wait for its responses.
pub(crate) struct CoreSlot {
    /// `None` while the disk cannot be written, and after the stop.
    pub core: Option<QuorumCore>,
    /// Number of the core; each new one starts from the state on disk.
    pub(crate) generation: u64,
    next_token: RaftRequestToken,
    waiting: HashMap<RaftRequestToken, oneshot::Sender<QuorumResponse>>,
}

/// Readers of the metadata log whose latest attempt has failed. Each repeats its read until it succeeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadFailures {
    pub(crate) in_feed: bool,
    pub(crate) in_recovery: bool,
}

impl ReadFailures {
    pub fn any(&self) -> bool {
        self.in_feed || self.in_recovery
    }
}

/// State that the handle shares with the tasks of the quorum.
pub struct QuorumContext {
    state: Mutex<CoreSlot>,
    pub clock: Clock,
    /// Unbounded, as its senders are requests that were admitted and responses to the core's own requests.
    work: mpsc::UnboundedSender<ExecutorWork>,
    pub leadership: watch::Sender<QuorumLeadership>,
    pub progress: watch::Sender<CommitProgress>,
    startup_offset: watch::Sender<Option<Offset>>,
    damage_end: watch::Sender<Option<Offset>>,
    pub(crate) read_failures: watch::Sender<ReadFailures>,
    pub(crate) meters: Mutex<QuorumMeters>,
    pub(crate) contact: Mutex<QuorumContact>,
    pub(crate) lineage: LineageCheck,
    /// True once [`QuorumHandle::join`] was called.
    pub(crate) may_join: AtomicBool,
    /// Traffic over the connections to other nodes.
    pub traffic: Arc<Traffic>,
}

impl QuorumContext {
    /// Passes an event to the core and queues its actions.
    pub fn step(&self, event: RaftEvent) {
        self.step_with(&mut self.state.lock(), event);
    }

    /// Like [`Self::step`], but drops the event if the core was replaced since.
    pub(crate) fn step_in(&self, generation: u64, event: RaftEvent) {
        let mut state = self.state.lock();
        if state.generation == generation {
            self.step_with(&mut state, event);
        }
    }

    /// Passes a finding about the disk to the core and queues its actions.
    pub(crate) fn report_disk(&self, report: DiskReport) {
        self.advance(&mut self.state.lock(), |core, now_ms| core.report_disk(now_ms, report));
    }

    fn step_with(&self, state: &mut CoreSlot, event: RaftEvent) {
        self.advance(state, |core, now_ms| core.step(now_ms, event));
    }

    /// Runs a step of the core, if there is one, publishes what it has changed, and queues its actions.
    fn advance(&self, state: &mut CoreSlot, step: impl FnOnce(&mut QuorumCore, i64) -> Vec<RaftAction>) {
        let Some(core) = &mut state.core else { return };
        let actions = step(core, self.clock.monotonic_ms().get());

        let damage_end = core.damage_end();
        self.damage_end.send_if_modified(|published| {
            let is_modified = *published != damage_end;
            *published = damage_end;
            is_modified
        });
        if core.startup_offset().is_some() && self.startup_offset.borrow().is_none() {
            self.startup_offset.send_replace(core.startup_offset());
        }
        self.queue(state.generation, actions);
    }

    /// Queues actions of the core. The caller holds the lock of the state, so the order is that of the steps.
    fn queue(&self, generation: u64, actions: Vec<RaftAction>) {
        if actions.is_empty() {
            // The send fails only after the executor has stopped.
            let _ = self.work.send(ExecutorWork::Wake);
        }
        for action in actions {
            let _ = self.work.send(ExecutorWork::Execute(generation, action));
        }
    }

    /// Time at which the core wants the next [`RaftEvent::Tick`].
    pub fn deadline(&self) -> Option<MonotonicMs> {
        self.state.lock().core.as_ref().and_then(QuorumCore::deadline).map(MonotonicMs::new)
    }

    /// Replaces the core. Queued actions of the old one are dropped, and requests that wait for it fail.
    pub fn replace_core(&self, core: Option<(QuorumCore, Vec<RaftAction>)>) {
        let mut state = self.state.lock();
        state.generation += 1;
        state.waiting.clear();
        state.core = None;
        if let Some((core, actions)) = core {
            state.core = Some(core);
            self.queue(state.generation, actions);
        }
    }

    pub(crate) fn generation(&self) -> u64 {
        self.state.lock().generation
    }

    /// Passes a response to the caller that waits for it.
    pub fn respond(&self, token: RaftRequestToken, response: QuorumResponse) {
        if let Some(sender) = self.state.lock().waiting.remove(&token) {
            // The caller may have given up.
            let _ = sender.send(response);
        }
    }

    /// Runs a closure on the core, if there is one.
    pub(crate) fn with_core<T>(&self, run: impl FnOnce(&mut QuorumCore) -> T) -> Option<T> {
        self.state.lock().core.as_mut().map(run)
    }
}

/// Node of the quorum.
pub struct QuorumHandle {
    shared: Arc<QuorumContext>,
    files: SnapshotFiles,
    cluster_id: Arc<str>,
    listener: String,
    stopped: Mutex<Option<oneshot::Receiver<()>>>,
    /// Set once [`QuorumHandle::hand_over_leadership`] has finished.
    handed_over: OnceCell<()>,
}

impl QuorumHandle {
    /// Reads the log and joins the quorum. Committed records are delivered as events. The only voter becomes leader
    /// immediately. Has to be called on a tokio runtime.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read or the log is damaged.
    pub async fn open(
        options: QuorumOptions,
    ) -> Result<(Arc<Self>, mpsc::Receiver<QuorumEvent>), StorageError> {
        let QuorumOptions { store, log, clock, cluster_id, config, security } = options;
        let files = SnapshotFiles::of(store.directory());
        let disk = QuorumDisk { store, log, files: files.clone(), clock: clock.clone() };
        let disk_to_read = disk.clone();
        let durable_state = driver::blocking(move || disk_to_read.recover_state()).await?;
        disk.log.follow_quorum();

        let log_start = durable_state.log.start;
        let listener = config.listener.clone();
        let (core, actions) = QuorumCore::start(config.clone(), durable_state, clock.monotonic_ms().get());

        let (work, queue) = mpsc::unbounded_channel();
        let state = CoreSlot { core: None, generation: 0, next_token: 1, waiting: HashMap::new() };
        let shared = Arc::new(QuorumContext {
            state: Mutex::new(state),
            contact: Mutex::new(QuorumContact::new(clock.monotonic_ms())),
            lineage: LineageCheck::default(),
            may_join: AtomicBool::new(false),
            clock,
            work,
            leadership: watch::Sender::new(QuorumLeadership::unknown()),
            progress: watch::Sender::new(CommitProgress::default()),
            startup_offset: watch::Sender::new(None),
            damage_end: watch::Sender::new(None),
            read_failures: watch::Sender::default(),
            meters: Mutex::default(),
            traffic: Arc::default(),
        });
        shared.replace_core(Some((core, actions)));

        let (events, receiver) = mpsc::channel(EVENTS);
        tokio::spawn(contact::run(Arc::clone(&shared)));
        tokio::spawn(feed::run(Arc::clone(&shared), disk.clone(), log_start, events));

        let (ended, stopped) = oneshot::channel();
        let watched = Arc::clone(&shared);
        let watched_disk = disk.clone();
        let timeout_ms = config.timing.fetch_timeout_ms;
        let executor =
            RaftExecutor::new(Arc::clone(&shared), disk, config, Arc::clone(&cluster_id), security);
        tokio::spawn(async move {
            tokio::select! {
                () = executor.run(queue) => {}
                never = watchdog::run(&watched, watched_disk, timeout_ms) => match never {},
            }
            // The receiver may be gone.
            let _ = ended.send(());
        });

        let quorum = Self {
            shared,
            files,
            cluster_id,
            listener,
            stopped: Mutex::new(Some(stopped)),
            handed_over: OnceCell::new(),
        };
        Ok((Arc::new(quorum), receiver))
    }

    /// Subscribes to the leader and the role of this node. The present value counts as a change: a node that had a
    /// leader when it stopped may know it before anybody subscribes.
    pub fn leadership(&self) -> watch::Receiver<QuorumLeadership> {
        let mut leadership = self.shared.leadership.subscribe();
        leadership.mark_changed();
        leadership
    }

    /// Subscribes to the offset up to which the listener has to read before its state is current: the first high
    /// watermark of a leader that this node has reached. It is set once.
    pub fn startup_offset(&self) -> watch::Receiver<Option<Offset>> {
        self.shared.startup_offset.subscribe()
    }

    /// Subscribes to the offset that a snapshot has to reach to replace the damage in the log or the newest snapshot;
    /// `None` without damage. This node does not lead until the listener has saved one, unless it is the only voter.
    pub fn damage_end(&self) -> watch::Receiver<Option<Offset>> {
        self.shared.damage_end.subscribe()
    }

    /// Subscribes to the failed reads that keep this node from applying metadata.
    pub fn read_failures(&self) -> watch::Receiver<ReadFailures> {
        self.shared.read_failures.subscribe()
    }

    /// Returns the id of the cluster.
    pub fn cluster_id(&self) -> &Arc<str> {
        &self.cluster_id
    }

    /// Returns the name of the listener that quorum nodes use.
    pub fn listener(&self) -> &str {
        &self.listener
    }

    /// Appends one batch of records as the leader of this epoch. An event reports when they are committed.
    ///
    /// # Errors
    /// `NOT_CONTROLLER` if this node does not lead in this epoch, `RECORD_LIST_TOO_LARGE` if the batch would be too
    /// large.
    pub fn append(&self, epoch: LeaderEpoch, values: Vec<Bytes>) -> Result<Range<Offset>, ApiError> {
        let bytes: usize = values.iter().map(|value| value.len() + RECORD_OVERHEAD_BYTES).sum();
        if bytes > BATCH_BYTES_MAX {
            let text = format!("the metadata records of this request exceed {BATCH_BYTES_MAX} bytes");
            return Err(ApiError::with(ErrorCode::RecordListTooLarge, text));
        }

        let mut state = self.shared.state.lock();
        let Some(core) = &mut state.core else { return Err(ErrorCode::NotController.into()) };
        let mut actions =
            core.step(self.shared.clock.monotonic_ms().get(), RaftEvent::Append(APPEND_TOKEN, epoch, values));

        // The core responds in the same step, so the response is taken here instead of being queued.
        let position = actions.iter().position(|action| matches!(action, RaftAction::Reply(APPEND_TOKEN, _)));
        let reply = position.map(|position| actions.remove(position));
        self.shared.queue(state.generation, actions);

        if let Some(RaftAction::Reply(_, RaftResponse::Appended(Ok(offsets)))) = reply {
            Ok(offsets)
        } else {
            Err(ErrorCode::NotController.into())
        }
    }

    /// Passes a request to the core and waits for the response.
    ///
    /// # Errors
    /// `NOT_CONTROLLER` if the node is stopping or its disk cannot be written.
    pub async fn ask(&self, request: RaftRequest) -> Result<QuorumResponse, ApiError> {
        let (sender, response) = oneshot::channel();
        {
            let mut state = self.shared.state.lock();
            if state.core.is_none() {
                return Err(ErrorCode::NotController.into());
            }
            state.next_token += 1;
            let token = state.next_token;
            state.waiting.insert(token, sender);
            self.shared.step_with(&mut state, RaftEvent::Request(token, request));
        }
        response.await.map_err(|_| ErrorCode::NotController.into())
    }

    /// True if `klamm recover` has separated this node from the sender of a request.
    pub fn is_forked_from(&self, request: &RaftRequest) -> bool {
        let epoch = match request {
            RaftRequest::Vote(request) => request.epoch,
            RaftRequest::Begin(request) => request.epoch,
            RaftRequest::End(request) => request.epoch,
            RaftRequest::Fetch(request) => request.epoch,
            RaftRequest::FetchSnapshot(request) => request.epoch,
            RaftRequest::UpdateVoter(epoch, _) => *epoch,
            RaftRequest::AddVoter(_)
            | RaftRequest::RemoveVoter(_)
            | RaftRequest::KraftVersions
            | RaftRequest::UpgradeKraftVersion(_)
            | RaftRequest::Describe => return false,
        };
        self.shared.with_core(|core| are_forked(core.epoch(), epoch)) == Some(true)
    }

    /// Describes the quorum, with times of the wall clock; `None` if this node does not lead.
    pub fn describe(&self) -> Option<QuorumState> {
        let clock = &self.shared.clock;
        let ahead_ms = clock.now_ms() - clock.monotonic_ms().get();
        self.shared.step(RaftEvent::Tick);
        let mut state = self.shared.with_core(QuorumCore::describe)??;
        for replica in state.voters.iter_mut().chain(&mut state.observers) {
            replica.last_fetch_ms = replica.last_fetch_ms.map(|at_ms| at_ms + ahead_ms);
            replica.last_caught_up_ms = replica.last_caught_up_ms.map(|at_ms| at_ms + ahead_ms);
        }
        Some(state)
    }

    /// Returns the state of the quorum for metrics.
    pub fn status(&self) -> Option<QuorumStatus> {
        self.shared.with_core(|core| QuorumStatus {
            role: core.role_name(),
            leader: core.leader(),
            epoch: core.epoch(),
            voted: core.voted().map(|key| key.id),
            high_watermark: core.high_watermark(),
            log_end: core.log().end,
            log_end_epoch: core.log().last_epoch(),
            voters: core.membership().voters().0.len(),
            observers: core.observers(),
            is_voter_change_uncommitted: core.is_voter_change_uncommitted(),
        })
    }

    /// Allows this node to make itself a voter from now on (KIP-1186). A voter with its id and another directory is
    /// removed first.
    pub fn join(&self) {
        self.shared.may_join.store(true, Ordering::Relaxed);
        self.shared.with_core(QuorumCore::allow_join);
        self.shared.step(RaftEvent::Tick);
    }

    /// True while this node tries to become a voter.
    pub fn is_joining(&self) -> bool {
        self.shared.with_core(|core| core.is_joining()).unwrap_or(false)
    }

    /// True while this node stays out of elections, as its disk is new or has lost writes.
    pub fn is_catching_up(&self) -> bool {
        self.shared.with_core(|core| core.is_catching_up()).unwrap_or(false)
    }

    /// True if another directory has taken the place of this process among the voters.
    pub fn is_replaced(&self) -> bool {
        self.shared.with_core(|core| core.is_replaced()).unwrap_or(false)
    }

    /// Returns the voters in the log; `None` for a static quorum, and while the disk cannot be written.
    pub fn stored_voters(&self) -> Option<Voters> {
        self.shared
            .with_core(|core| core.membership().can_change().then(|| core.membership().voters().clone()))?
    }

    /// Returns the voters, stored or static; `None` while the disk cannot be written.
    pub fn voters(&self) -> Option<Voters> {
        self.shared.with_core(|core| core.membership().voters().clone())
    }

    /// Returns how long this node has had no leader, with the unreachable voters; `None` if it has one, or leads.
    pub fn leaderless(&self) -> Option<LeaderlessStatus> {
        self.shared.leaderless(self.shared.clock.monotonic_ms())
    }

    /// Returns why this node refuses to follow the leader, if it does.
    pub fn conflict(&self) -> Option<String> {
        let conflict = self.shared.lineage.conflict()?;
        let leads = self.shared.leadership.borrow().role == RoleName::Leader;
        if leads { None } else { Some(conflict) }
    }

    /// Returns rates and latencies of the quorum for metrics.
    pub fn rates(&self) -> QuorumRates {
        self.shared.meters.lock().rates(self.shared.clock.monotonic_ms())
    }

    /// Returns the traffic to other quorum nodes since the start, for metrics.
    pub fn traffic(&self) -> &Traffic {
        &self.shared.traffic
    }

    /// True if this node is the only voter.
    pub fn is_only_voter(&self) -> bool {
        self.shared.with_core(|core| core.is_only_voter()).unwrap_or(false)
    }

    /// True if this node is one of at most two voters, so that the others have no majority.
    pub fn needs_this_voter(&self) -> bool {
        self.shared
            .with_core(|core| core.is_voter() && core.membership().voters().0.len() < 3)
            .unwrap_or(false)
    }

    /// Returns the level of `kraft.version`.
    pub fn kraft_version(&self) -> i16 {
        self.shared.with_core(|core| core.membership().level()).unwrap_or(0)
    }

    /// Writes a snapshot of all records before `id.end_offset`, at which an event [`CommittedRecords`] ended. The log
    /// that the previous snapshot covers is deleted, and all before this one if it is damaged.
    ///
    /// # Errors
    /// Returns an error if the snapshot cannot be written, or if the voters are unknown, as the node is stopping or
    /// its disk failed.
    pub async fn save_snapshot(
        &self,
        id: SnapshotId,
        last_timestamp_ms: TimestampMs,
        records: impl Iterator<Item = Bytes> + Send + 'static,
    ) -> Result<(), StorageError> {
        // A snapshot without voters would leave this node without any after a restart.
        let Some(contents) = self.shared.with_core(|core| core.membership().contents_before(id.end_offset))
        else {
            return Err(StorageError::Write("the quorum is not running".to_owned()));
        };

        let files = self.files.clone();
        driver::blocking(move || files.write(id, &contents, last_timestamp_ms, records)).await?;
        self.shared.step(RaftEvent::SnapshotSaved(id));
        Ok(())
    }

    /// Resigns as leader of this epoch, so that another voter is elected.
    pub fn resign(&self, epoch: LeaderEpoch) {
        self.shared.step(RaftEvent::Resign(epoch));
    }

    /// Resigns if this node leads, and waits until another voter is elected. This node never leads again. Its
    /// listeners have to stay open meanwhile, as the other voters need its response.
    pub async fn hand_over_leadership(&self) {
        self.handed_over.get_or_init(|| self.resign_and_wait()).await;
    }

    async fn resign_and_wait(&self) {
        self.shared.step(RaftEvent::Shutdown);

        let mut leadership = self.shared.leadership.subscribe();
        let clock = &self.shared.clock;
        let until_ms = clock.monotonic_ms() + STOP_WITHIN_MS;
        while self.shared.with_core(|core| core.can_stop()) == Some(false) && clock.monotonic_ms() < until_ms
        {
            let check_again_ms = clock.monotonic_ms() + 10;
            tokio::select! {
                _ = leadership.changed() => {}
                () = clock.sleep_until(check_again_ms) => {}
            }
        }
    }

    /// Makes the shutdown wait for no other leader, as all voters stop.
    pub fn skip_hand_over(&self) {
        let _ = self.handed_over.set(());
    }

    /// Stops the quorum. A leader hands over first, and all appends are written.
    pub async fn shutdown(&self) {
        let Some(stopped) = self.stopped.lock().take() else { return };
        self.hand_over_leadership().await;
        let _ = self.shared.work.send(ExecutorWork::Stop);
        // The channel is also closed if the executor has failed.
        let _ = stopped.await;
    }
}
