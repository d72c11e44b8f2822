//! Fault injection for tests: rules that match requests, and a journal of recent requests.
//!
//! A rule specifies which requests it matches, how often, at which stage, and the fault to inject:
//!
//! ```text
//! Produce topic=orders after cut
//! OffsetCommit group=billing times=3 error=COORDINATOR_LOAD_IN_PROGRESS
//! ```
//! [`rule`] parses and matches rules, and [`rules`] picks the one to apply. Both are deterministic. [`FaultInjector`]
//! owns the clock and lets callers wait. `api::faults` applies the decisions, and `lab` is the interface for tests.

pub mod errors;
pub mod journal;
mod json;
pub mod rule;
pub mod rules;
mod scope;

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use journal::RequestJournal;
use rule::{ClusterEvent, FaultAction, FaultRequest, FaultRule, FaultTarget};
use rules::{FaultDecision, FaultRules, RuleHits};

/// Client id of the lab's own requests, which bypass the rules and the journal.
pub const OWN_CLIENT_ID: &str = "klamm-lab";

/// True for inter-node client ids, as in Apache Kafka: `broker-1-fetcher-0`, `raft-client`.
pub(crate) fn is_of_node(client: &str) -> bool {
    let number = client.strip_prefix("broker-").and_then(|rest| rest.split_once('-'));
    client == "raft-client" || number.is_some_and(|(id, _)| id.parse::<u32>().is_ok())
}

/// Cluster on which a test can trigger events.
pub trait ClusterEventRunner: Send + Sync {
    /// Runs the event to completion.
    fn run(&self, event: ClusterEvent) -> BoxFuture<'_, Result<(), String>>;
}

/// Cluster that owns its [`FaultInjector`], which therefore reach it through a weak reference.
pub trait EventTarget: Send + Sync {
    /// Runs the event to completion.
    fn trigger(self: Arc<Self>, event: ClusterEvent) -> BoxFuture<'static, Result<(), String>>;
}

impl<T: EventTarget> ClusterEventRunner for Weak<T> {
    fn run(&self, event: ClusterEvent) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self.upgrade().ok_or("the cluster is gone")?.trigger(event).await })
    }
}

/// Fault injection state, shared by all brokers of a cluster.
pub struct FaultInjector {
    began: Instant,
    rules: Mutex<FaultRules>,
    /// Changes with every rule, hit and release.
    changed: watch::Sender<u64>,
    journal: Mutex<RequestJournal>,
    events: Mutex<Option<Arc<dyn ClusterEventRunner>>>,
    gate: watch::Sender<RequestGate>,
    fetches: Mutex<WaitingFetches>,
    /// Requests of [`SESSION_APIS`] that have passed the gate.
    renewals: TaskTracker,
}

/// Fetches that arrived since the last rule about fetches was added.
#[derive(Default)]
struct WaitingFetches {
    interrupt: CancellationToken,
    running: TaskTracker,
}

/// Gate that all client requests pass through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestGate {
    Open,
    /// Requests wait until the gate opens.
    Closed,
    /// Connections are closed, even with a request in flight.
    Cut,
}

impl std::fmt::Debug for FaultInjector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("faults")
    }
}

impl FaultInjector {
    /// Creates an empty rule set. `seed` seeds the sampling for rules with a `share`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            began: Instant::now(),
            rules: Mutex::new(FaultRules::new(seed)),
            changed: watch::Sender::new(0),
            journal: Mutex::default(),
            events: Mutex::default(),
            gate: watch::Sender::new(RequestGate::Open),
            fetches: Mutex::default(),
            renewals: TaskTracker::new(),
        }
    }

    /// Sets the gate for all client requests.
    pub fn set_gate(&self, gate: RequestGate) {
        self.gate.send_replace(gate);
    }

    /// Waits while the gate is closed. Returns false if the connection must be closed.
    pub async fn enter(&self) -> bool {
        let mut gate = self.gate.subscribe();
        // The sender lives in `self`.
        gate.wait_for(|gate| *gate != RequestGate::Closed).await.is_ok_and(|gate| *gate == RequestGate::Open)
    }

    /// Like [`Self::enter`]. A request that renews a session also gets a guard, to hold while it is served.
    pub(crate) async fn enter_as(&self, api: &str) -> Result<Option<TaskTrackerToken>, RequestGate> {
        while self.enter().await {
            let guard = SESSION_APIS.contains(&api).then(|| self.renewals.token());
            // If the gate has closed meanwhile, `drain_renewals` may have missed the guard.
            if *self.gate.borrow() == RequestGate::Open {
                return Ok(guard);
            }
        }
        Err(RequestGate::Cut)
    }

    /// With the gate closed, waits for the requests in flight that renew a session.
    pub async fn drain_renewals(&self) {
        self.renewals.close();
        // A commit may be waiting for a stopped replica.
        let _ = tokio::time::timeout(INTERRUPT_TIMEOUT, self.renewals.wait()).await;
    }

    /// Sets the handler that runs events.
    pub fn set_events(&self, events: Option<Arc<dyn ClusterEventRunner>>) {
        *self.events.lock() = events;
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Calls `change` with the rules and the current time, then wakes everybody who waits for a change.
    fn change<T>(&self, change: impl FnOnce(&mut FaultRules, u64) -> T) -> T {
        let result = change(&mut self.rules.lock(), self.now_ms());
        self.changed.send_modify(|version| *version += 1);
        result
    }

    /// Adds a rule and returns its id.
    pub fn add(&self, rule: FaultRule) -> u64 {
        self.change(|rules, now_ms| rules.add(rule, now_ms))
    }

    /// Adds a rule, and completes the fetches that are waiting for records: they have passed the rules already, and
    /// would deliver the next record in spite of it.
    pub async fn add_and_interrupt(&self, rule: FaultRule) -> u64 {
        let is_about_fetches = WAITING_APIS.iter().any(|api| rule.is_about(api));
        let id = self.add(rule);
        if is_about_fetches {
            let WaitingFetches { interrupt, running } = std::mem::take(&mut *self.fetches.lock());
            interrupt.cancel();
            running.close();
            // A share fetch may be acknowledging records on a stopped coordinator.
            let _ = tokio::time::timeout(INTERRUPT_TIMEOUT, running.wait()).await;
        }
        id
    }

    /// Returns a warning if no request can reach the rule. That is no error, as a test may remove the earlier rule.
    pub fn warning(&self, id: u64) -> Option<String> {
        let earlier = self.rules.lock().shadow_of(id)?;
        Some(format!(
            "rule {id} has no effect, because rule {earlier} always takes its requests first: remove rule {earlier}, \
             or add it last"
        ))
    }

    /// Registers a request that may wait for records. Returns what ends its wait, and a guard for as long as it runs.
    pub(crate) fn begin_fetch(&self, api: &str) -> Option<(CancellationToken, TaskTrackerToken)> {
        if !WAITING_APIS.contains(&api) {
            return None;
        }
        let fetches = self.fetches.lock();
        Some((fetches.interrupt.clone(), fetches.running.token()))
    }

    /// Removes one rule, or all, and releases the requests it holds. Returns false if there is no such rule.
    pub fn remove(&self, id: Option<u64>) -> bool {
        self.change(|rules, _| rules.remove(id))
    }

    /// Releases the requests held under this name and stops holding new ones. Returns false if no rule has the name.
    pub fn release(&self, name: &str) -> bool {
        self.change(|rules, _| rules.release(name))
    }

    /// Lists all rules with their hit counts.
    pub fn list(&self) -> Vec<RuleHits> {
        self.rules.lock().list()
    }

    /// True if a rule for this API needs the request's topics.
    pub fn names_topics_of(&self, api: &str) -> bool {
        self.rules.lock().names_topics_of(api)
    }

    /// Returns the fault to inject into a request, if any.
    pub fn decide(&self, call: &FaultRequest<'_>, targets: &[FaultTarget]) -> Option<FaultDecision> {
        self.decide_among(|_| true, call, targets)
    }

    /// Like [`Self::decide`], but only considers rules whose action satisfies `is_considered`.
    pub(crate) fn decide_among(
        &self,
        is_considered: fn(&FaultAction) -> bool,
        call: &FaultRequest<'_>,
        targets: &[FaultTarget],
    ) -> Option<FaultDecision> {
        // Fast path: usually there are no rules.
        if !self.has_rules() {
            return None;
        }
        self.change(|rules, now_ms| rules.decide_among(is_considered, call, targets, now_ms))
    }

    /// True if a rule may still corrupt records.
    pub(crate) fn corrupts(&self) -> bool {
        self.rules.lock().corrupts(self.now_ms())
    }

    pub(crate) fn has_rules(&self) -> bool {
        !self.rules.lock().is_empty()
    }

    /// Waits for the events of a rule's first `hits` hits to finish. Returns the last failure, if any.
    pub async fn failure(&self, id: u64, hits: u64) -> Option<String> {
        self.wait_while(|rules| rules.awaits_events(id, hits)).await;
        self.list().into_iter().find(|rule| rule.id == id)?.failure
    }

    /// Waits until a rule has at least this number of hits, and returns their number; `None` if the rule is removed.
    pub async fn hits(&self, id: u64, hits: u64) -> Option<u64> {
        self.until(|rules| match rules.list().iter().find(|rule| rule.id == id) {
            None => Some(None),
            Some(rule) => (rule.hits >= hits).then_some(Some(rule.hits)),
        })
        .await
    }

    /// Waits for as long as the rules satisfy `condition`.
    async fn wait_while(&self, condition: impl Fn(&FaultRules) -> bool) {
        self.until(|rules| (!condition(rules)).then_some(())).await;
    }

    /// Calls `done` after each change of the rules, until it returns a value.
    async fn until<T>(&self, mut done: impl FnMut(&FaultRules) -> Option<T>) -> T {
        let mut changes = self.changed.subscribe();
        loop {
            if let Some(value) = done(&self.rules.lock()) {
                return value;
            }
            if changes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Runs the part of an action that precedes the response: a wait or an event.
    pub async fn pause(&self, decision: &FaultDecision) {
        match &decision.action {
            FaultAction::Delay(time) => tokio::time::sleep(*time).await,
            FaultAction::Hold(name) => self.wait_while(|rules| rules.holds(decision.id, name)).await,
            FaultAction::Hang => {
                // Hang until the rule is removed, but with a timeout: the client may be long gone.
                let removed = self.wait_while(|rules| rules.has(decision.id));
                let _ = tokio::time::timeout(HANG_MAX, removed).await;
            }
            FaultAction::Event(event) => {
                let events = self.events.lock().clone();
                let result = match events {
                    Some(events) => events.run(event.clone()).await,
                    None => Err("the cluster does not support events".to_owned()),
                };
                if let Err(reason) = result {
                    tracing::warn!(rule = decision.id, %reason, "rule event failed");
                    self.change(|rules, _| rules.failed(decision.id, reason));
                }
                self.change(|rules, _| rules.end_event(decision.id));
            }
            FaultAction::Error(_)
            | FaultAction::Cut
            | FaultAction::Throttle(_)
            | FaultAction::Corrupt
            | FaultAction::Observe => {}
        }
    }

    /// Calls `access` with the journal locked.
    pub fn journal<T>(&self, access: impl FnOnce(&mut RequestJournal) -> T) -> T {
        access(&mut self.journal.lock())
    }
}

/// APIs that wait for records.
const WAITING_APIS: [&str; 2] = ["Fetch", "ShareFetch"];
/// Requests that renew the session of a group's member, and wait for no other client.
const SESSION_APIS: [&str; 5] =
    ["Heartbeat", "ConsumerGroupHeartbeat", "ShareGroupHeartbeat", "StreamsGroupHeartbeat", "OffsetCommit"];
const INTERRUPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time that `hang` withholds a response.
const HANG_MAX: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_jump_waits_for_heartbeats_that_have_passed_the_gate() {
        let faults = FaultInjector::new(0);
        let [heartbeat, fetch] = [faults.enter_as("Heartbeat").await, faults.enter_as("Fetch").await];
        assert!(matches!((&heartbeat, fetch), (Ok(Some(_)), Ok(None))));
        faults.set_gate(RequestGate::Closed);
        assert!(faults.enter_as("Heartbeat").now_or_never().is_none());
        assert!(faults.drain_renewals().now_or_never().is_none());
        drop(heartbeat);
        assert!(faults.drain_renewals().now_or_never().is_some());
    }
}
