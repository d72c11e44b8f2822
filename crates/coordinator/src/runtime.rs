//! Runtime of one partition of a coordinator topic (Kafka's `CoordinatorRuntime`): the task that owns the core.
//!
//! - Requests that are queued together are decided one after the other and appended together.
//! - Appends are pipelined. A request is answered when every earlier append is committed (stored here and on all
//!   replicas in the ISR), so no client sees state that a crash or a new leader could take back. A request that waits
//!   too long gets an error; the state stays, because the log may have its records.
//! - Timers run on the injected clock and are decided like requests.
//! - A decision is dropped if its records would be refused now, because the disk is full or too few replicas are in
//!   sync: requests are answered with the error, timers are retried later.
//! - After a failed append the state is ahead of the log. It is dropped and loaded again, and all waiting requests are
//!   answered with an error that makes clients look up the coordinator again. (Kafka's runtime reverts to a snapshot
//!   instead.)

use std::any::Any;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use tracing::{error, warn};

use klamm_base::info_if;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::timers::TimerQueue;
use super::{
    CoordinatorCore, CoordinatorJournal, Decision, LoadedCore, PendingCommit, RecentTimes, RequestId,
    ResponseToken, TimerChange, TimerKind,
};
use klamm_base::clock::{Clock, MonotonicMs, VirtualClock, VirtualClockReading};
use klamm_base::error::ErrorCode;
use klamm_base::types::TimestampMs;

/// Maximum number of queued requests. Further requests wait in their connections.
const QUEUED_REQUESTS_MAX: usize = 1024;
/// Maximum number of requests per append: enough to write a burst at once, few enough to respond soon.
const BATCH_REQUESTS_MAX: usize = 256;
/// Maximum number of appends in flight; more would only wait in the store's queue.
const APPENDS_IN_FLIGHT_MAX: usize = 16;
/// Delay between a failed load and the next attempt.
const RELOAD_DELAY_MS: i64 = 1_000;
/// Time that requests wait for the state to load before they get an error. Most states load faster.
const LOAD_WAIT_MS: i64 = 500;
/// Delay after which a timer is retried whose records were refused, or that lacks a trusted time.
const REFUSED_TIMER_DELAY_MS: i64 = 1_000;
/// Delay after which a refused update is repeated.
const UPDATE_DELAY_MS: i64 = 250;

/// Request, from the queue to its response.
pub trait CoordinatorRequest<C: CoordinatorCore>: Send {
    /// Runs the closure. Returns true if the request is answered, false if it waits for its response.
    fn decide(&mut self, core: &C, now_ms: TimestampMs, id: RequestId) -> (Decision<C>, bool);
    /// Stores the response of a request that was waiting.
    fn resume(&mut self, response: Box<dyn Any + Send>);
    /// Sends the response, or the error for which the decision does not count. Does nothing if the caller is gone.
    fn finish(self: Box<Self>, result: Result<(), ErrorCode>);
}

struct QueuedRequest<F, T, E> {
    decide: Option<F>,
    response: Option<Result<T, E>>,
    caller: oneshot::Sender<Result<T, E>>,
}

impl<C, F, T, E> CoordinatorRequest<C> for QueuedRequest<F, T, E>
where
    C: CoordinatorCore,
    F: FnOnce(&C, TimestampMs, ResponseToken<Result<T, E>>) -> Decision<C, Option<Result<T, E>>> + Send,
    T: Send + 'static,
    E: From<ErrorCode> + Send + 'static,
{
    fn decide(&mut self, core: &C, now_ms: TimestampMs, id: RequestId) -> (Decision<C>, bool) {
        let Some(decide) = self.decide.take() else { return (Decision::default(), false) };
        let (decision, response) = decide(core, now_ms, ResponseToken::new(id)).split();
        self.response = response;
        (decision, self.response.is_some())
    }

    fn resume(&mut self, response: Box<dyn Any + Send>) {
        self.response = response.downcast().ok().map(|response| *response);
    }

    fn finish(self: Box<Self>, result: Result<(), ErrorCode>) {
        let response = match result {
            Ok(()) => self.response.unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into())),
            Err(code) => Err(code.into()),
        };
        let _ = self.caller.send(response);
    }
}

/// Handle of a runtime. The runtime ends when it is stopped or when its last handle is dropped.
pub(crate) struct CoordinatorRuntime<C: CoordinatorCore> {
    queue: mpsc::Sender<Box<dyn CoordinatorRequest<C>>>,
    stopped: CancellationToken,
}

impl<C: CoordinatorCore> Clone for CoordinatorRuntime<C> {
    fn clone(&self) -> Self {
        Self { queue: self.queue.clone(), stopped: self.stopped.clone() }
    }
}

/// Options of the runtime of one partition.
#[derive(Clone, Debug)]
pub(crate) struct RuntimeOptions {
    /// Partition name for log messages.
    pub name: String,
    /// Timeout for committing the records of a request.
    pub write_timeout_ms: i64,
    /// Statistics to which load times are added.
    pub load_times: Arc<RecentTimes>,
    /// True if all that the loaded state waits for is over, such as the sessions of its members.
    pub(crate) ends_loaded_timers: bool,
}

impl<C: CoordinatorCore> CoordinatorRuntime<C> {
    /// Spawns the task, which loads the state first.
    pub fn spawn(
        options: RuntimeOptions,
        journal: Arc<dyn CoordinatorJournal<C>>,
        clock: VirtualClock,
    ) -> Self {
        let (queue, requests) = mpsc::channel(QUEUED_REQUESTS_MAX);
        let stopped = CancellationToken::new();
        tokio::spawn(RuntimeTask { options, journal, clock, requests, stopped: stopped.clone() }.run());
        Self { queue, stopped }
    }

    /// Stops the runtime: it waits for appends in flight and responds to waiting requests with `NOT_COORDINATOR`.
    pub fn stop(&self) {
        self.stopped.cancel();
    }

    /// Returns true if the runtime has ended.
    pub fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Enqueues a request without waiting, so that it is decided before any later one. The returned future resolves to
    /// the response.
    ///
    /// `COORDINATOR_NOT_AVAILABLE` if the queue is full, `NOT_COORDINATOR` if the runtime has ended.
    pub fn post<F, T, E>(
        &self,
        decide: F,
    ) -> Result<impl Future<Output = Result<T, E>> + Send + use<C, F, T, E>, ErrorCode>
    where
        F: FnOnce(&C, TimestampMs) -> Decision<C, Result<T, E>> + Send + 'static,
        T: Send + 'static,
        E: From<ErrorCode> + Send + 'static,
    {
        let (request, response) =
            new_request(|core: &C, now_ms, _: ResponseToken<Result<T, E>>| decide(core, now_ms).map(Some));
        self.queue.try_send(request).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ErrorCode::CoordinatorNotAvailable,
            mpsc::error::TrySendError::Closed(_) => ErrorCode::NotCoordinator,
        })?;
        Ok(async move { response.await.unwrap_or_else(|_| Err(ErrorCode::NotCoordinator.into())) })
    }

    /// Runs a closure on the core. Waits for space in the queue and for the response.
    ///
    /// # Errors
    /// `COORDINATOR_LOAD_IN_PROGRESS` while the state cannot be loaded, `NOT_COORDINATOR` if the runtime ends, and the
    /// journal's error for a failed append.
    pub async fn ask<T, E>(
        &self,
        decide: impl FnOnce(&C, TimestampMs, ResponseToken<Result<T, E>>) -> Decision<C, Option<Result<T, E>>>
        + Send
        + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<ErrorCode> + Send + 'static,
    {
        let (request, response) = new_request(decide);
        self.queue.send(request).await.map_err(|_| ErrorCode::NotCoordinator)?;
        response.await.unwrap_or_else(|_| Err(ErrorCode::NotCoordinator.into()))
    }

    /// Runs an idempotent closure that no client would repeat. Retries while the state loads or commits stall.
    ///
    /// # Errors
    /// The other errors of [`Self::ask`].
    pub async fn update(
        &self,
        clock: &Clock,
        decide: impl Fn(&C, TimestampMs) -> Decision<C> + Clone + Send + 'static,
    ) -> Result<(), ErrorCode> {
        let retriable = [Err(ErrorCode::CoordinatorLoadInProgress), Err(ErrorCode::CoordinatorNotAvailable)];
        loop {
            let decide = decide.clone();
            let result: Result<(), ErrorCode> =
                self.ask(move |core, now_ms, _| decide(core, now_ms).with_answer(Some(Ok(())))).await;
            if !retriable.contains(&result) {
                return result;
            }
            clock.sleep_for(UPDATE_DELAY_MS).await;
        }
    }
}

/// Wraps a closure as a request, and returns it with the receiver of its response.
fn new_request<C, T, E>(
    decide: impl FnOnce(&C, TimestampMs, ResponseToken<Result<T, E>>) -> Decision<C, Option<Result<T, E>>>
    + Send
    + 'static,
) -> (Box<dyn CoordinatorRequest<C>>, oneshot::Receiver<Result<T, E>>)
where
    C: CoordinatorCore,
    T: Send + 'static,
    E: From<ErrorCode> + Send + 'static,
{
    let (caller, response) = oneshot::channel();
    (Box::new(QueuedRequest { decide: Some(decide), response: None, caller }), response)
}

fn finish_all<C: CoordinatorCore>(
    requests: impl IntoIterator<Item = Box<dyn CoordinatorRequest<C>>>,
    result: Result<(), ErrorCode>,
) {
    for request in requests {
        request.finish(result);
    }
}

/// Task of a runtime: loads the state and serves requests, and starts again after a failed append.
struct RuntimeTask<C: CoordinatorCore> {
    options: RuntimeOptions,
    journal: Arc<dyn CoordinatorJournal<C>>,
    clock: VirtualClock,
    requests: mpsc::Receiver<Box<dyn CoordinatorRequest<C>>>,
    stopped: CancellationToken,
}

/// Reason for which the serve loop ended.
enum ServeStopReason {
    /// All handles are dropped, or the runtime was stopped.
    Closed,
    /// The state is ahead of the log.
    AppendFailed,
    /// The records that follow from the loaded state cannot be written.
    StartFailed,
}

impl<C: CoordinatorCore> RuntimeTask<C> {
    async fn run(mut self) {
        self.load_and_serve().await;
        self.journal.close();
    }

    async fn load_and_serve(&mut self) {
        while let Some(loaded) = self.load().await {
            let mut running = RunningCore::new(
                loaded,
                self.journal.clone(),
                self.clock.clone(),
                self.options.write_timeout_ms,
            );
            match self.serve(&mut running).await {
                ServeStopReason::Closed => return running.close(ErrorCode::NotCoordinator).await,
                ServeStopReason::AppendFailed => {
                    warn!(partition = self.options.name, "append failed, reloading state");
                    running.close(ErrorCode::NotCoordinator).await;
                }
                ServeStopReason::StartFailed => {
                    running.close(ErrorCode::NotCoordinator).await;
                    if self.refuse_for(RELOAD_DELAY_MS).await.is_none() {
                        return;
                    }
                }
            }
        }
    }

    /// Loads the state. Returns `None` if the runtime was stopped or all handles are dropped.
    async fn load(&mut self) -> Option<LoadedCore<C>> {
        let name = self.options.name.clone();
        loop {
            let journal = self.journal.clone();
            let mut loading = tokio::task::spawn_blocking(move || journal.load());
            let clock = self.clock.real_clock().clone();
            let began_ms = clock.monotonic_ms();
            let timeout = clock.sleep_until(began_ms + LOAD_WAIT_MS);
            let loaded = tokio::select! {
                biased;
                () = self.stopped.cancelled() => return None,
                loaded = &mut loading => loaded,
                () = timeout => self.refuse_until(&mut loading).await?,
            };

            match loaded {
                Ok(Ok(loaded)) => {
                    let now_ms = clock.monotonic_ms();
                    self.options.load_times.add(now_ms.get(), now_ms - began_ms);
                    info_if!(
                        now_ms - began_ms >= LOAD_WAIT_MS,
                        partition = name,
                        took_ms = now_ms - began_ms,
                        "coordinator state loaded"
                    );
                    return Some(loaded);
                }
                Ok(Err(error)) => error!(partition = name, %error, "cannot load coordinator state"),
                Err(error) => error!(partition = name, %error, "cannot load coordinator state"),
            }

            self.refuse_for(RELOAD_DELAY_MS).await?;
        }
    }

    /// Like [`Self::refuse_until`], for a fixed time.
    async fn refuse_for(&mut self, delay_ms: i64) -> Option<()> {
        let clock = self.clock.real_clock().clone();
        let delay = std::pin::pin!(clock.sleep_for(delay_ms));
        self.refuse_until(delay).await
    }

    /// Responds to requests with `COORDINATOR_LOAD_IN_PROGRESS` until the future resolves. Returns `None` if the runtime
    /// was stopped or all handles are dropped.
    async fn refuse_until<T>(&mut self, mut future: impl Future<Output = T> + Unpin) -> Option<T> {
        loop {
            tokio::select! {
                biased;
                output = &mut future => return Some(output),
                () = self.stopped.cancelled() => return None,
                request = self.requests.recv() => request?.finish(Err(ErrorCode::CoordinatorLoadInProgress)),
            }
        }
    }

    /// Decides requests and timers, and responds as their appends are committed.
    async fn serve(&mut self, running: &mut RunningCore<C>) -> ServeStopReason {
        let now = self.clock.read();
        running.start(now, self.options.ends_loaded_timers);
        // The state is kept until its first records can be written, which saves a load for each attempt.
        while self.journal.check(&running.events).is_err() {
            if self.refuse_for(REFUSED_TIMER_DELAY_MS).await.is_none() {
                return ServeStopReason::Closed;
            }
        }
        if running.append_events(now).is_err() {
            return ServeStopReason::StartFailed;
        }

        let mut batch = Vec::new();
        loop {
            // Timers follow the virtual clock, which tests can set forward. Write timeouts follow the real one.
            let real_clock = self.clock.real_clock();
            let real_now_ms = real_clock.monotonic_ms();
            let can_append = running.in_flight.len() < APPENDS_IN_FLIGHT_MAX;
            // While commits are stalled, requests get an error at once.
            let is_stalled = !can_append && running.in_flight[0].deadline_ms <= real_now_ms;
            let timeout_ms = running.next_write_timeout(can_append, real_now_ms);
            let (timer_ms, periodic_ms) = running
                .timers
                .next_deadlines(|timer| matches!(C::kind(timer), TimerKind::Round | TimerKind::Expiry));
            let has_timer = can_append && timer_ms.min(periodic_ms) < MonotonicMs::MAX;

            tokio::select! {
                biased;
                () = self.stopped.cancelled() => return ServeStopReason::Closed,
                result = oldest_append(&mut running.in_flight) => {
                    if let Err(code) = result {
                        running.fail_oldest_append(code);
                        return ServeStopReason::AppendFailed;
                    }
                    running.complete_oldest_append();
                    continue;
                }
                count = self.requests.recv_many(&mut batch, BATCH_REQUESTS_MAX), if can_append || is_stalled => {
                    if count == 0 {
                        return ServeStopReason::Closed;
                    }
                }
                () = self.clock.sleep_until_next(timer_ms, periodic_ms), if has_timer => {}
                () = real_clock.sleep_until(timeout_ms.unwrap_or(MonotonicMs::MAX)), if timeout_ms.is_some() => {}
            }

            let now = self.clock.read();
            running.time_out(real_clock.monotonic_ms());
            if !can_append {
                finish_all(batch.drain(..), Err(ErrorCode::CoordinatorNotAvailable));
                continue;
            }

            running.decide(now, &mut batch);
            if running.append_events(now).is_err() {
                return ServeStopReason::AppendFailed;
            }
        }
    }
}

/// Cores get the wall clock, which dates their records; timers run on the monotonic clock.
fn change_timer<C: CoordinatorCore>(
    timers: &mut TimerQueue<C::Timer>,
    now: VirtualClockReading,
    change: TimerChange<C::Timer>,
) {
    match change {
        TimerChange::Arm { timer, deadline_ms } => {
            let left_ms = deadline_ms.saturating_sub(now.wall_ms);
            let start_ms = now.skips_until_ms.filter(|_| C::kind(&timer) == TimerKind::Client);
            timers.arm(timer, start_ms.unwrap_or(now.monotonic_ms) + left_ms);
        }
        TimerChange::Cancel { timer } => timers.cancel(&timer),
    }
}

/// Waits for the oldest append in flight, forever if there is none.
async fn oldest_append<C: CoordinatorCore>(
    in_flight: &mut VecDeque<InFlightAppend<C>>,
) -> Result<(), ErrorCode> {
    match in_flight.front_mut() {
        Some(first) => first.pending.as_mut().await,
        None => std::future::pending().await,
    }
}

/// Append in flight, with the requests that are answered when it is committed.
struct InFlightAppend<C: CoordinatorCore> {
    pending: PendingCommit,
    /// Deadline of these requests on the monotonic clock.
    deadline_ms: MonotonicMs,
    requests: Vec<Box<dyn CoordinatorRequest<C>>>,
}

/// Loaded core with its timers, waiting requests and appends in flight.
struct RunningCore<C: CoordinatorCore> {
    core: C,
    journal: Arc<dyn CoordinatorJournal<C>>,
    clock: VirtualClock,
    timers: TimerQueue<C::Timer>,
    /// Length of the clock's jumps by which the timers of clients were postponed.
    skipped_ms: i64,
    /// Requests that are answered later by another request or a timer.
    waiting: HashMap<RequestId, Box<dyn CoordinatorRequest<C>>>,
    last_id: RequestId,
    in_flight: VecDeque<InFlightAppend<C>>,
    /// Error of the oldest failed append. Later appends were decided on a state that is not in the log.
    failed: Option<ErrorCode>,
    write_timeout_ms: i64,
    /// Events that are replayed on the core, but not appended yet.
    events: Vec<C::Event>,
    /// Requests that have their response, which is sent once those events are committed.
    decided: Vec<Box<dyn CoordinatorRequest<C>>>,
}

impl<C: CoordinatorCore> RunningCore<C> {
    fn new(
        loaded: LoadedCore<C>,
        journal: Arc<dyn CoordinatorJournal<C>>,
        clock: VirtualClock,
        write_timeout_ms: i64,
    ) -> Self {
        let deadline_ms = clock.real_clock().monotonic_ms() + write_timeout_ms;
        let mut in_flight = VecDeque::new();
        if let Some(pending) = loaded.committed {
            in_flight.push_back(InFlightAppend { pending, deadline_ms, requests: Vec::new() });
        }

        Self {
            core: loaded.core,
            journal,
            clock,
            timers: TimerQueue::default(),
            skipped_ms: 0,
            waiting: HashMap::new(),
            last_id: 0,
            in_flight,
            failed: None,
            write_timeout_ms,
            events: Vec::new(),
            decided: Vec::new(),
        }
    }

    /// Applies what follows from the loaded state. With `ends_timers`, its timers are due at once.
    fn start(&mut self, now: VirtualClockReading, ends_timers: bool) {
        self.skipped_ms = now.skipped_ms;
        let mut decision = self.core.start(now.wall_ms);
        if ends_timers {
            for change in &mut decision.timers {
                if let TimerChange::Arm { deadline_ms, .. } = change {
                    *deadline_ms = now.wall_ms;
                }
            }
        }
        self.replay(now, decision);
    }

    /// Handles expired timers first, then the requests in their order.
    fn decide(&mut self, now: VirtualClockReading, batch: &mut Vec<Box<dyn CoordinatorRequest<C>>>) {
        // No client can send a heartbeat during a jump, so each keeps the time that it had left.
        let jumped_ms = now.skipped_ms - self.skipped_ms;
        self.skipped_ms = now.skipped_ms;
        if jumped_ms > 0 {
            self.timers.postpone(jumped_ms, |timer| C::kind(timer) == TimerKind::Client);
        }

        while let Some(timer) = self.timers.pop_due(now.monotonic_ms) {
            let is_expiry = C::kind(&timer) == TimerKind::Expiry;
            let wall_ms = if is_expiry { self.clock.expiry_ms() } else { Some(now.wall_ms) };
            let Some(wall_ms) = wall_ms else {
                self.timers.arm(timer, now.monotonic_ms + REFUSED_TIMER_DELAY_MS);
                continue;
            };

            let now = VirtualClockReading { wall_ms, ..now };
            let decision = self.core.expire(now.wall_ms, &timer);
            if self.journal.check(&decision.events).is_err() {
                self.timers.arm(timer, now.monotonic_ms + REFUSED_TIMER_DELAY_MS);
                continue;
            }
            self.replay(now, decision);
        }

        for mut request in batch.drain(..) {
            self.last_id += 1;
            let id = self.last_id;
            let (decision, is_answered) = request.decide(&self.core, now.wall_ms, id);
            if let Err(code) = self.journal.check(&decision.events) {
                request.finish(Err(code));
            } else if is_answered {
                self.replay(now, decision);
                self.decided.push(request);
            } else {
                // The decision may already contain the response.
                self.waiting.insert(id, request);
                self.replay(now, decision);
            }
        }
    }

    /// Applies a decision to the core, the timers and the waiting requests. Its events are appended later.
    fn replay(&mut self, now: VirtualClockReading, decision: Decision<C>) {
        for event in decision.events {
            self.core.replay(&event);
            self.events.push(event);
        }
        for note in decision.notes {
            self.journal.note(now.wall_ms, note);
        }
        for change in decision.timers {
            change_timer::<C>(&mut self.timers, now, change);
        }
        for (id, response) in decision.replies {
            if let Some(mut request) = self.waiting.remove(&id) {
                request.resume(response);
                self.decided.push(request);
            }
        }
    }

    /// Appends the events of the latest decisions. Their requests get a response when everything so far is committed.
    fn append_events(&mut self, now: VirtualClockReading) -> Result<(), ErrorCode> {
        debug_assert!(self.failed.is_none(), "a state that is ahead of its log makes decisions");
        debug_assert!(self.in_flight.len() < APPENDS_IN_FLIGHT_MAX, "too many appends are in flight");

        let events = std::mem::take(&mut self.events);
        let requests = std::mem::take(&mut self.decided);
        match self.journal.append(now.wall_ms, &events) {
            Ok(Some(pending)) => {
                let deadline_ms = self.clock.real_clock().monotonic_ms() + self.write_timeout_ms;
                debug_assert!(
                    self.in_flight.back().is_none_or(|last| last.deadline_ms <= deadline_ms),
                    "appends in flight are not in the order of their deadlines"
                );
                self.in_flight.push_back(InFlightAppend { pending, deadline_ms, requests });
            }
            // Nothing was written, but the responses may reveal the state of earlier appends.
            Ok(None) => match self.in_flight.back_mut() {
                Some(last) => last.requests.extend(requests),
                None => finish_all(requests, Ok(())),
            },
            Err(code) => {
                finish_all(requests, Err(code));
                return Err(code);
            }
        }
        Ok(())
    }

    /// Returns the next time at which requests time out waiting for an append, or at which commits count as stalled.
    fn next_write_timeout(&self, can_append: bool, now_ms: MonotonicMs) -> Option<MonotonicMs> {
        if !can_append
            && let Some(oldest) = self.in_flight.front()
            && oldest.deadline_ms > now_ms
        {
            return Some(oldest.deadline_ms);
        }
        let awaited = self.in_flight.iter().find(|append| !append.requests.is_empty())?;
        Some(awaited.deadline_ms)
    }

    /// Fails requests that waited too long. Their records may still be committed later.
    fn time_out(&mut self, now_ms: MonotonicMs) {
        for append in self.in_flight.iter_mut().take_while(|append| append.deadline_ms <= now_ms) {
            finish_all(append.requests.drain(..), Err(ErrorCode::CoordinatorNotAvailable));
        }
    }

    fn complete_oldest_append(&mut self) {
        if let Some(oldest) = self.in_flight.pop_front() {
            finish_all(oldest.requests, Ok(()));
        }
    }

    fn fail_oldest_append(&mut self, code: ErrorCode) {
        self.failed = Some(code);
        if let Some(oldest) = self.in_flight.pop_front() {
            finish_all(oldest.requests, Err(code));
        }
    }

    /// Waits for the appends in flight until their deadlines, and responds to all requests.
    async fn close(mut self, code: ErrorCode) {
        while let Some(first) = self.in_flight.pop_front() {
            let result = tokio::select! {
                biased;
                result = first.pending => result,
                () = self.clock.real_clock().sleep_until(first.deadline_ms) => Err(ErrorCode::CoordinatorNotAvailable),
            };
            // After one failure, the later appends fail too.
            self.failed = self.failed.or(result.err());
            finish_all(first.requests, self.failed.map_or(Ok(()), Err));
        }
        finish_all(self.waiting.into_values(), Err(code));
    }
}
