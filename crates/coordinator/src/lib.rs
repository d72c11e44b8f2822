//! Coordinators of groups, transactions and share group state. This crate owns their state, and the records of their
//! internal topics. Start reading at [`Coordinator::ask`], then `runtime`, `journal` and [`group::classic::join`].
//!
//! A coordinator keeps its state in an internal topic. Each partition of the topic that this broker leads has a *core*,
//! a deterministic state machine, and a *runtime* around it (Kafka's `CoordinatorRuntime`), a task with a queue:
//! ```text
//! ask → queue → decide on &core → replay on &mut core → append records and view in one atomic write → respond
//! ```
//! - A [`CoordinatorCore`] is synchronous and does no IO: time is an argument, and its decisions are returned as a
//!   [`Decision`].
//! - A request is a closure over the core. A new request needs a method of the core and an API that calls
//!   [`Coordinator::ask`].
//! - Events are records and changes that are not persisted. One function replays both, so the live state and a reloaded
//!   one differ only in what was never persisted.
//! - The *view* is the last value of every record key. It is stored beside the log, so that loading need not replay that.
//!
//! Parts:
//! - `runtime`: queue, decisions, appends, responses and timers of one partition;
//! - `journal`: writes the events of a core to the partition and its view; `load` reads them back;
//! - [`group`], [`transaction`], [`share_state`]: the cores.

pub mod group;
mod journal;
mod load;
mod recent_times;
mod runtime;
pub mod share_state;
#[cfg(test)]
pub(crate) mod tests;
mod timers;
pub mod transaction;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, Weak};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::group::timeline::TimelineStep;
pub use self::journal::{
    CommittedAppend, CoordinatorLogRecord, CoordinatorRecordError, JournalWriteError, JournalWriter,
    LoadGeneration, PersistentCore,
};
use self::journal::{ID_BYTES_MAX, PartitionJournal};
pub use self::recent_times::RecentTimes;
use self::runtime::{CoordinatorRuntime, RuntimeOptions};
use klamm_base::clock::Clock;
use klamm_base::error::{ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, TimestampMs, coordinator_partition};
use klamm_log::{LogManager, Partition};

type RequestId = u64;

/// Handle of a request that is answered later, with a `T`, by another request or a timer.
pub struct ResponseToken<T> {
    request: RequestId,
    response: PhantomData<fn() -> T>,
}

impl<T> ResponseToken<T> {
    fn new(request: RequestId) -> Self {
        Self { request, response: PhantomData }
    }
}

impl<T> Clone for ResponseToken<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for ResponseToken<T> {}

impl<T> PartialEq for ResponseToken<T> {
    fn eq(&self, other: &Self) -> bool {
        self.request == other.request
    }
}

impl<T> Eq for ResponseToken<T> {}

impl<T> Debug for ResponseToken<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({})", self.request)
    }
}

/// Meaning of a timer when the clock jumps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerKind {
    /// Waits for a client, which cannot act meanwhile.
    Client,
    /// Ends something at its deadline.
    Deadline,
    /// Periodic check, which finds at any later time what it would have found now.
    Round,
    /// Such a check that deletes what is old. It waits while the node's clock is not to be trusted.
    Expiry,
}

/// Deterministic state machine: no clock, no randomness, no storage, no tasks.
pub trait CoordinatorCore: Sized + Send + 'static {
    /// State change: persisted (a record) or not.
    type Event: Send + 'static;
    /// Key of a timer. Arming it again moves its deadline.
    type Timer: Clone + Ord + Debug + Send + 'static;

    /// Decides what follows from the state that was just loaded, such as session timers of all members.
    fn start(&self, now_ms: TimestampMs) -> Decision<Self>;
    /// Says what a timer means when the clock jumps.
    fn kind(_timer: &Self::Timer) -> TimerKind {
        TimerKind::Round
    }
    /// Decides what follows from an expired timer.
    fn expire(&self, now_ms: TimestampMs, timer: &Self::Timer) -> Decision<Self>;
    /// Changes the state. No other function does.
    fn replay(&mut self, event: &Self::Event);
}

/// Decision of a [`CoordinatorCore`] (Kafka's `CoordinatorResult`): events to append, and the response to the request.
pub struct Decision<C: CoordinatorCore, A = ()> {
    pub answer: A,
    pub events: Vec<C::Event>,
    pub timers: Vec<TimerChange<C::Timer>>,
    /// Responses to requests that were waiting.
    replies: Vec<(RequestId, Box<dyn Any + Send>)>,
    /// Steps for the timelines of groups.
    notes: Vec<TimelineStep>,
}

impl<C: CoordinatorCore> Default for Decision<C> {
    fn default() -> Self {
        Self::answer(())
    }
}

impl<C: CoordinatorCore> Decision<C> {
    /// Responds to a waiting request without changing the state.
    pub fn replied<T: Send + 'static>(token: ResponseToken<T>, answer: T) -> Self {
        let mut decision = Self::default();
        decision.reply(token, answer);
        decision
    }

    /// Appends the events, timers and replies of another decision.
    pub fn extend(&mut self, other: Self) {
        self.events.extend(other.events);
        self.timers.extend(other.timers);
        self.replies.extend(other.replies);
        self.notes.extend(other.notes);
    }
}

impl<C: CoordinatorCore, A> Decision<C, A> {
    /// Responds without changing the state.
    pub fn answer(answer: A) -> Self {
        Self { answer, events: Vec::new(), timers: Vec::new(), replies: Vec::new(), notes: Vec::new() }
    }

    /// Replaces the response.
    pub fn with_answer<B>(self, answer: B) -> Decision<C, B> {
        self.map(|_| answer)
    }

    fn map<B>(self, change: impl FnOnce(A) -> B) -> Decision<C, B> {
        let Self { answer, events, timers, replies, notes } = self;
        Decision { answer: change(answer), events, timers, replies, notes }
    }

    /// Separates the response from the changes.
    fn split(self) -> (Decision<C>, A) {
        let Self { answer, events, timers, replies, notes } = self;
        (Decision { answer: (), events, timers, replies, notes }, answer)
    }

    /// Responds to a waiting request.
    pub fn reply<T: Send + 'static>(&mut self, token: ResponseToken<T>, answer: T) {
        self.replies.push((token.request, Box::new(answer)));
    }
}

impl<C: CoordinatorCore, T, E> Decision<C, Result<T, E>> {
    /// Turns an error into a response that changes nothing.
    pub fn or_error(decided: Result<Decision<C, T>, E>) -> Self {
        match decided {
            Ok(decision) => decision.map(Ok),
            Err(error) => Self::answer(Err(error)),
        }
    }
}

/// Change of a timer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimerChange<T> {
    Arm { timer: T, deadline_ms: TimestampMs },
    Cancel { timer: T },
}

/// State loaded from the log.
struct LoadedCore<C> {
    core: C,
    /// Resolves when the whole log is committed; `None` if it is already. No request is answered before that.
    committed: Option<PendingCommit>,
}

/// Resolves when an append is committed, at the durability that the partition's replication gives.
type PendingCommit = Pin<Box<dyn Future<Output = Result<(), ErrorCode>> + Send>>;

/// Destination of a runtime's events and source of its state.
trait CoordinatorJournal<C: CoordinatorCore>: Send + Sync + 'static {
    /// Reads the state. Blocks.
    fn load(&self) -> Result<LoadedCore<C>, StorageError>;
    /// Enqueues the persistent `events` and their view as one atomic write, in call order. Returns `None` if there was
    /// nothing to persist.
    fn append(&self, now_ms: TimestampMs, events: &[C::Event]) -> Result<Option<PendingCommit>, ErrorCode>;
    /// Checks if these events would be accepted now. Called before a decision changes the state, so that a full disk
    /// does not force a reload for each request.
    fn check(&self, _events: &[C::Event]) -> Result<(), ErrorCode> {
        Ok(())
    }
    /// Takes a note of a decision that was applied.
    fn note(&self, _now_ms: TimestampMs, _note: TimelineStep) {}
    /// Called when the runtime has ended. Effects of its events that are still pending are dropped.
    fn close(&self) {}
}

/// Coordinator topic as the metadata describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoordinatorTopic {
    pub id: Uuid,
    pub partition_count: i32,
    /// Partitions led by this broker, with their leader epochs.
    pub led_partitions: Vec<(i32, LeaderEpoch)>,
}

/// Configuration common to all coordinators.
#[derive(Clone, Copy, Debug)]
pub struct CoordinatorOptions {
    /// Number of partitions with which the topic is created.
    pub partitions: i32,
    /// Timeout for committing the records of a request.
    pub write_timeout_ms: i64,
}

/// Coordinator with one runtime for each partition of its topic that this broker leads. A partition without records
/// gets its runtime with the first request.
pub struct Coordinator<C: PersistentCore> {
    context: Arc<C::Context>,
    logs: Arc<LogManager>,
    clock: Clock,
    options: CoordinatorOptions,
    load_times: Arc<RecentTimes>,
    state: Mutex<CoordinatorPartitions<C>>,
    /// Cancelled when the broker stops.
    stopped: CancellationToken,
    this: Weak<Self>,
}

struct CoordinatorPartitions<C: CoordinatorCore> {
    topic_id: Uuid,
    /// Number of partitions over which ids are hashed: the topic's partition count when it was first seen. Partitions
    /// that are added later count from the next start, as in Kafka; otherwise groups would move away from their state.
    partition_count: i32,
    partitions: BTreeMap<i32, LeadingPartition<C>>,
    stopped: bool,
}

/// Partition of the coordinator topic that this broker leads.
struct LeadingPartition<C: CoordinatorCore> {
    log: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    runtime: Option<CoordinatorRuntime<C>>,
}

impl<C: CoordinatorCore> LeadingPartition<C> {
    fn stop(self) {
        if let Some(runtime) = self.runtime {
            runtime.stop();
        }
    }
}

impl<C: CoordinatorCore> CoordinatorPartitions<C> {
    fn resign(&mut self) {
        for leading in std::mem::take(&mut self.partitions).into_values() {
            leading.stop();
        }
    }
}

impl<C: PersistentCore> Coordinator<C> {
    /// Creates a coordinator that leads no partition yet. All cores are created with the same `context`.
    pub fn new(
        clock: Clock,
        logs: Arc<LogManager>,
        options: CoordinatorOptions,
        context: C::Context,
    ) -> Arc<Self> {
        let state = CoordinatorPartitions {
            topic_id: Uuid::nil(),
            partition_count: 0,
            partitions: BTreeMap::new(),
            stopped: false,
        };
        Arc::new_cyclic(|this| Self {
            context: Arc::new(context),
            logs,
            clock,
            options,
            load_times: Arc::default(),
            state: Mutex::new(state),
            stopped: CancellationToken::new(),
            this: this.clone(),
        })
    }

    /// Sets the partitions that this broker leads. A runtime continues while the leader epoch of its partition stays
    /// the same; otherwise its waiting requests are answered with `NOT_COORDINATOR`.
    pub fn lead(&self, topic: &CoordinatorTopic) {
        let mut state = self.state.lock();
        if state.topic_id != topic.id {
            state.resign();
            state.partition_count = 0;
        }
        state.topic_id = topic.id;
        if state.partition_count == 0 {
            state.partition_count = topic.partition_count;
        }

        let mut previously_led = std::mem::take(&mut state.partitions);
        for (index, leader_epoch) in topic.led_partitions.iter().copied() {
            match previously_led.remove(&index) {
                Some(leading) if leading.leader_epoch == leader_epoch && !leading.log.is_deleted() => {
                    state.partitions.insert(index, leading);
                    continue;
                }
                // Waiting requests would keep the runtime alive, although nothing can respond to them any more.
                Some(leading) => leading.stop(),
                None => {}
            }

            let Some(log) = self.logs.get(topic.id, index) else { continue };
            if !log.is_leader() || state.stopped {
                continue;
            }

            let has_records = log.offsets().log_end > 0;
            let mut leading = LeadingPartition { log, leader_epoch, runtime: None };
            if has_records {
                self.ensure_runtime(&mut leading);
            }
            state.partitions.insert(index, leading);
        }

        for leading in previously_led.into_values() {
            leading.stop();
        }
        debug_assert!(
            !state.stopped || state.partitions.is_empty(),
            "a stopped coordinator leads a partition"
        );
    }

    /// Stops all runtimes because the topic was deleted.
    pub fn resign(&self) {
        let mut state = self.state.lock();
        state.resign();
        state.partition_count = 0;
    }

    /// Stops all runtimes permanently because the broker stops. Waiting requests are answered with `NOT_COORDINATOR`.
    pub fn stop(&self) {
        self.stopped.cancel();
        let mut state = self.state.lock();
        state.resign();
        state.stopped = true;
    }

    /// Number of partitions of the topic that this broker leads.
    pub fn partition_count(&self) -> usize {
        self.state.lock().partitions.len()
    }

    /// Returns the partition of the topic whose leader coordinates this id.
    pub fn partition_for(&self, id: &str) -> i32 {
        let count = match self.state.lock().partition_count {
            count @ 1.. => count,
            _ => self.options.partitions,
        };
        coordinator_partition(id, count)
    }

    /// True if this broker leads the partition of this id.
    pub fn is_coordinator(&self, id: &str) -> bool {
        let partition = self.partition_for(id);
        self.state.lock().partitions.contains_key(&partition)
    }

    /// Partitions that this broker leads and that have state.
    pub fn partitions_with_state(&self) -> Vec<i32> {
        let state = self.state.lock();
        state
            .partitions
            .iter()
            .filter(|(_, leading)| leading.runtime.is_some())
            .map(|(index, _)| *index)
            .collect()
    }

    /// Load times of partitions.
    pub fn load_times(&self) -> &RecentTimes {
        &self.load_times
    }

    /// Runs `decide` on the core that owns this id, and returns its response when its records are committed.
    ///
    /// # Errors
    /// `NOT_COORDINATOR` if another broker coordinates the id, `COORDINATOR_LOAD_IN_PROGRESS`,
    /// `COORDINATOR_NOT_AVAILABLE` if the records are not committed in time, and the errors of the decision.
    pub async fn ask<T, E>(
        &self,
        id: &str,
        decide: impl FnOnce(&C, TimestampMs) -> Decision<C, Result<T, E>> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<ErrorCode> + Send + 'static,
    {
        C::check_id(id)?;
        self.ask_partition(self.partition_for(id), decide).await
    }

    /// Like [`Self::ask`], for a request that may have to wait: `decide` keeps the token, and a later decision responds to
    /// it.
    ///
    /// # Errors
    /// The same as [`Self::ask`].
    pub async fn ask_and_wait<T, E>(
        &self,
        id: &str,
        decide: impl FnOnce(&C, TimestampMs, ResponseToken<Result<T, E>>) -> Decision<C> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<ErrorCode> + Send + 'static,
    {
        C::check_id(id)?;
        let runtime = self.runtime(self.partition_for(id))?;
        runtime.ask(|core, now_ms, token| decide(core, now_ms, token).with_answer(None)).await
    }

    /// Returns the runtime of a partition if this broker still leads it in this epoch.
    fn runtime_in_epoch(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
    ) -> Result<CoordinatorRuntime<C>, ErrorCode> {
        let state = self.state.lock();
        let leading = state.partitions.get(&partition).filter(|leading| leading.leader_epoch == leader_epoch);
        leading.and_then(|leading| leading.runtime.clone()).ok_or(ErrorCode::NotCoordinator)
    }

    /// Runs `decide` on the core of a partition.
    async fn ask_partition<T, E>(
        &self,
        partition: i32,
        decide: impl FnOnce(&C, TimestampMs) -> Decision<C, Result<T, E>> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<ErrorCode> + Send + 'static,
    {
        let runtime = self.runtime(partition)?;
        runtime.ask(|core, now_ms, _| decide(core, now_ms).map(Some)).await
    }

    /// Runs `decide` on the core of every partition that has state. Partitions that moved to another broker meanwhile
    /// are left out.
    async fn ask_all<T: Send + 'static>(
        &self,
        decide: impl Fn(&C, TimestampMs) -> Decision<C, T> + Clone + Send + 'static,
    ) -> Vec<Result<T, ErrorCode>> {
        let runtimes = self.runtimes();
        let responses = join_all(runtimes.iter().map(|runtime| {
            let decide = decide.clone();
            runtime.ask(move |core, now_ms, _| decide(core, now_ms).map(|response| Some(Ok(response))))
        }));
        responses
            .await
            .into_iter()
            .filter(|response| !matches!(response, Err(ErrorCode::NotCoordinator)))
            .collect()
    }

    /// Passes a metadata change to the core of every partition that has state, and waits for those that load.
    async fn update_all(&self, decide: impl Fn(&C, TimestampMs) -> Decision<C> + Clone + Send + 'static) {
        let runtimes = self.runtimes();
        let updates: Vec<_> =
            runtimes.iter().map(|runtime| runtime.update(&self.clock, decide.clone())).collect();
        for code in join_all(updates).await.into_iter().filter_map(Result::err) {
            if code != ErrorCode::NotCoordinator {
                tracing::warn!(%code, "cannot apply a metadata change to a coordinator");
            }
        }
    }

    /// True if the partition of this id has other replicas, one of which may have taken it over.
    fn has_followers(&self, id: &str) -> bool {
        let partition = self.partition_for(id);
        let log = self.state.lock().partitions.get(&partition).map(|leading| Arc::clone(&leading.log));
        // A log that does not lead any more has been taken over.
        let Some(log) = log else { return true };
        log.leading(|leadership, _| leadership.has_followers()).unwrap_or(true)
    }

    fn runtimes(&self) -> Vec<CoordinatorRuntime<C>> {
        self.state.lock().partitions.values().filter_map(|leading| leading.runtime.clone()).collect()
    }

    fn runtime(&self, partition: i32) -> Result<CoordinatorRuntime<C>, ErrorCode> {
        let mut state = self.state.lock();
        let leading = state.partitions.get_mut(&partition).ok_or(ErrorCode::NotCoordinator)?;
        Ok(self.ensure_runtime(leading))
    }

    /// Returns the runtime of a partition, and starts one if there is none or it has ended.
    fn ensure_runtime(&self, leading: &mut LeadingPartition<C>) -> CoordinatorRuntime<C> {
        if let Some(runtime) = &leading.runtime
            && !runtime.is_closed()
        {
            return runtime.clone();
        }

        let log = Arc::clone(&leading.log);
        let options = RuntimeOptions {
            name: log.name().to_owned(),
            write_timeout_ms: self.options.write_timeout_ms,
            load_times: Arc::clone(&self.load_times),
            ends_loaded_timers: self.logs.is_rewound(),
        };
        let context = Arc::clone(&self.context);
        let store = self.logs.store().clone();
        let journal = PartitionJournal::new(log, leading.leader_epoch, store, context, self.this.clone());

        let runtime = CoordinatorRuntime::spawn(options, Arc::new(journal), self.logs.clock().clone());
        leading.runtime = Some(runtime.clone());
        runtime
    }
}
