//! Tracks whether a leader serves this node and which voters respond, so that an administrator learns why a quorum
//! has no majority.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use super::core::QuorumCore;
use super::core::membership::VoterProblem;
use super::core::message::{RaftRequestError, RaftResponse, RoleName};
use super::handle::QuorumContext;
use klamm_base::clock::MonotonicMs;
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;

/// Time without a response after which a voter counts as unreachable.
const UNREACHABLE_AFTER_MS: i64 = 3_000;
/// Time without a leader after which a warning is logged, and the interval in which it is repeated.
const WARN_AFTER_MS: i64 = 3_000;
const WARN_EVERY_MS: i64 = 60_000;
/// Time after which a problem of the voter set is logged. A restart takes less.
const PROBLEM_AFTER_MS: i64 = 60_000;
const CHECK_EVERY_MS: i64 = 500;

/// Times of the last responses, on the monotonic clock.
#[derive(Debug)]
pub(crate) struct QuorumContact {
    /// Last time this node led, or a leader served it.
    last_leader_ms: MonotonicMs,
    last_response_ms: HashMap<NodeId, MonotonicMs>,
    /// Failed requests to each node since the start; selects the address to try next.
    failures: HashMap<NodeId, usize>,
    /// Nodes whose address has responded for another cluster.
    foreign_nodes: HashSet<NodeId>,
    /// Nodes with which TLS or the login has failed since their last response.
    denied: HashSet<NodeId>,
}

impl QuorumContact {
    pub fn new(now_ms: MonotonicMs) -> Self {
        Self {
            last_leader_ms: now_ms,
            last_response_ms: HashMap::new(),
            failures: HashMap::new(),
            foreign_nodes: HashSet::new(),
            denied: HashSet::new(),
        }
    }

    /// Index of the address at which to try a voter next: each failure moves on to the next one.
    pub(crate) fn address_index(&self, node: NodeId, address_count: usize) -> usize {
        self.failures.get(&node).and_then(|failures| failures.checked_rem(address_count)).unwrap_or(0)
    }

    /// Records whether the node belongs to another cluster. Returns true for the first of a series of such responses.
    pub fn record_cluster_check(
        &mut self,
        node: NodeId,
        response: &Result<RaftResponse, RaftRequestError>,
    ) -> bool {
        if is_of_other_cluster(response) {
            return self.foreign_nodes.insert(node);
        }
        if response.is_ok() {
            self.foreign_nodes.remove(&node);
        }
        false
    }

    /// Records a failed authentication. Returns true for the first of a series.
    pub fn record_denial(&mut self, node: NodeId) -> bool {
        self.denied.insert(node)
    }

    /// Records the result of a request.
    pub fn record(
        &mut self,
        node: NodeId,
        response: &Result<RaftResponse, RaftRequestError>,
        now_ms: MonotonicMs,
    ) {
        let is_served_by_leader = match response {
            Ok(RaftResponse::Fetch(header, _) | RaftResponse::FetchSnapshot(header, _)) => {
                header.error.is_none()
            }
            Ok(_) | Err(_) => false,
        };
        if is_served_by_leader {
            self.last_leader_ms = now_ms;
        }

        let is_reached = match response {
            // Another node has this address.
            Ok(RaftResponse::Vote(header, _) | RaftResponse::Begin(header)) => {
                header.error != Some(ErrorCode::InvalidVoterKey)
            }
            Ok(_) => true,
            Err(_) => false,
        };
        if is_reached && !is_of_other_cluster(response) {
            self.last_response_ms.insert(node, now_ms);
            self.denied.remove(&node);
        } else {
            *self.failures.entry(node).or_default() += 1;
        }
    }
}

fn is_of_other_cluster(response: &Result<RaftResponse, RaftRequestError>) -> bool {
    let Ok(RaftResponse::Fetch(header, _) | RaftResponse::Vote(header, _) | RaftResponse::Begin(header)) =
        response
    else {
        return false;
    };
    header.error == Some(ErrorCode::InconsistentClusterId)
}

/// State of a node without a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderlessStatus {
    /// Time since a leader was last known.
    pub for_ms: i64,
    /// Voters that do not respond, with their addresses.
    pub unreachable: Vec<(NodeId, String)>,
}

/// A clause without a full stop.
impl fmt::Display for LeaderlessStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no controller has been active for {} s", self.for_ms / 1_000)?;
        let voters: Vec<String> =
            self.unreachable.iter().map(|(id, address)| format!("{id} at {address}")).collect();
        if voters.is_empty() { Ok(()) } else { write!(f, "; unreachable voters: {}", voters.join(", ")) }
    }
}

impl QuorumContext {
    /// Returns how long this node has had no leader; `None` if it has one, or leads.
    pub fn leaderless(&self, now_ms: MonotonicMs) -> Option<LeaderlessStatus> {
        let mut contact = self.contact.lock();
        if self.leadership.borrow().role == RoleName::Leader {
            contact.last_leader_ms = now_ms;
        }
        let for_ms = now_ms - contact.last_leader_ms;
        if for_ms < WARN_AFTER_MS {
            return None;
        }

        let voters = self.with_core(|core| {
            let mut voters = core.membership().voters().clone();
            voters.0.remove(&core.local().id);
            voters
        });
        let mut unreachable = Vec::new();
        for (id, voter) in voters.unwrap_or_default().0 {
            if contact.last_response_ms.get(&id).is_some_and(|at_ms| now_ms - *at_ms < UNREACHABLE_AFTER_MS) {
                continue;
            }
            let address = match voter.endpoints.first() {
                Some(endpoint) => format!("{}:{}", endpoint.host, endpoint.port),
                None => String::new(),
            };
            unreachable.push((id, address));
        }
        Some(LeaderlessStatus { for_ms, unreachable })
    }
}

/// Present problems of the voter set.
#[derive(Debug, Default)]
struct VoterProblems(BTreeMap<VoterProblem, TrackedVoterProblem>);

#[derive(Debug)]
struct TrackedVoterProblem {
    /// Time of the first detection.
    since_ms: MonotonicMs,
    is_logged: bool,
}

impl VoterProblems {
    /// Takes the present problems; returns those to log, each once as long as it lasts.
    fn update(&mut self, present: &[VoterProblem], now_ms: MonotonicMs) -> Vec<VoterProblem> {
        self.0.retain(|problem, _| present.contains(problem));

        let mut lasting = Vec::new();
        for problem in present {
            let tracked =
                self.0.entry(*problem).or_insert(TrackedVoterProblem { since_ms: now_ms, is_logged: false });
            if now_ms - tracked.since_ms >= PROBLEM_AFTER_MS && !tracked.is_logged {
                tracked.is_logged = true;
                lasting.push(*problem);
            }
        }
        lasting
    }
}

fn log_problem(problem: VoterProblem) {
    match problem {
        VoterProblem::Absent(voter) => {
            let advice = "it counts toward the majority: restart it, or remove it from the voters";
            tracing::warn!(voter, advice, "voter is not fetching metadata");
        }
        VoterProblem::NotVoter => {
            let advice = "add it to the voters: kafka-metadata-quorum.sh add-controller";
            tracing::warn!(advice, "controller is not a voter");
        }
        VoterProblem::OtherDirectory => {
            let advice =
                "its disk was replaced: remove the voter with its former directory id, then add it again";
            tracing::warn!(advice, "controller is not a voter");
        }
    }
}

/// Logs what a node that has lost fsynced writes waits for.
fn log_catching_up(core: &QuorumCore) {
    let voters = core.awaited_voters();
    let waits_for = match core.leader() {
        _ if !voters.is_empty() => format!("a response from the voters {voters:?}"),
        Some(leader) if leader != core.local().id => format!("the metadata log of leader {leader}"),
        Some(_) | None => "the other voters to elect a leader".to_owned(),
    };
    let advice = "start the other voters; if no majority of intact voters is left, run `klamm recover` on an intact node";
    tracing::warn!(
        waits_for,
        advice,
        "the disk is new or fsynced writes were lost, not participating in elections until caught up"
    );
}

/// Logs the unreachable voters while this node has no leader, what it waits for after a loss of writes, and lasting
/// problems of the voter set. Ends with the quorum.
pub async fn run(shared: Arc<QuorumContext>) {
    let mut progress = shared.progress.subscribe();
    let clock = shared.clock.clone();
    let mut warned_ms = None;
    let mut problems = VoterProblems::default();
    let mut catch_up_logged_ms: Option<MonotonicMs> = None;
    let mut logged_awaited = Vec::new();
    loop {
        let now_ms = clock.monotonic_ms();
        shared.with_core(|core| {
            let awaited = core.awaited_voters();
            let is_due = catch_up_logged_ms.is_none_or(|at_ms| now_ms - at_ms >= WARN_EVERY_MS);
            if core.is_catching_up() && (is_due || awaited != logged_awaited) {
                log_catching_up(core);
                catch_up_logged_ms = Some(now_ms);
                logged_awaited = awaited;
            }
        });

        match shared.leaderless(now_ms) {
            Some(leaderless) => {
                if warned_ms.is_none_or(|warned_ms| now_ms - warned_ms >= WARN_EVERY_MS) {
                    tracing::warn!(reason = %leaderless, "quorum has no leader");
                    warned_ms = Some(now_ms);
                }
            }
            None => warned_ms = None,
        }

        let present = shared.with_core(|core| core.voter_problems()).unwrap_or_default();
        for problem in problems.update(&present, now_ms) {
            log_problem(problem);
        }

        tokio::select! {
            _ = progress.wait_for(|progress| progress.closed) => return,
            () = clock.sleep_until(now_ms + CHECK_EVERY_MS) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_problem_is_logged_once() {
        let mut problems = VoterProblems::default();
        let absent = [VoterProblem::Absent(3)];
        assert_eq!(problems.update(&absent, MonotonicMs::new(0)), []);
        assert_eq!(problems.update(&[], MonotonicMs::new(30_000)), [], "it was a restart");
        assert_eq!(problems.update(&absent, MonotonicMs::new(31_000)), []);
        assert_eq!(problems.update(&absent, MonotonicMs::new(90_999)), []);
        assert_eq!(problems.update(&absent, MonotonicMs::new(91_000)), absent);
        assert_eq!(problems.update(&absent, MonotonicMs::new(200_000)), []);
    }
}
