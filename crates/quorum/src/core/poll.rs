//! Actions that depend on time: elections, fetches and retries.
//!
//! Functions that return a time say when to poll again. `i64::MAX` means that only an event can make more work due.

use super::super::election::ReplicaKey;
use super::QuorumCore;
use super::message::{AddVoterRequest, BeginEpochRequest, EndEpochRequest, RaftRequest, VoteRequest};
use super::role::{RaftRole, VoteTally};

/// Limit of role changes within one step. Two are needed, to candidate and to leader; the limit prevents an endless
/// loop.
const TRANSITIONS_MAX: usize = 8;

/// Result of polling a role.
enum RolePoll {
    /// Nothing more is due before this time.
    WakeAt(i64),
    /// The role may have changed, and has to be polled again.
    Again,
}

impl QuorumCore {
    /// Does what is due in the present role, and computes the next deadline.
    pub(super) fn poll(&mut self) {
        self.expire_fetches();
        self.was_voter |= self.startup_offset.is_some() && self.is_voter();
        if self.is_catching_up() && self.is_only_voter() {
            // The fetched records have removed all other voters.
            self.catch_up = None;
        }

        for _ in 0..TRANSITIONS_MAX {
            let result = match &self.role {
                RaftRole::Unattached(role) => self.poll_unattached(role.election_at_ms),
                RaftRole::Prospective(role) => {
                    self.poll_prospective(role.election_at_ms, &voters_to_ask(&role.tally))
                }
                RaftRole::Candidate(role) => {
                    self.poll_candidate(role.election_at_ms, &voters_to_ask(&role.tally))
                }
                RaftRole::Follower(_) => self.poll_follower(),
                RaftRole::Leader(_) => self.poll_leader(),
                RaftRole::Resigned(role) => self.poll_resigned(role.election_at_ms),
            };
            if let RolePoll::WakeAt(wake_at_ms) = result {
                self.wake_at_ms = (wake_at_ms < i64::MAX).then_some(wake_at_ms);
                return;
            }
        }

        // Continues a little later if the roles keep changing.
        self.wake_at_ms = Some(self.now_ms + self.config.timing.retry_backoff_ms);
    }

    /// Starts pre-votes after the election timeout, and looks for a leader until then.
    fn poll_unattached(&mut self, election_at_ms: Option<i64>) -> RolePoll {
        let may_stand = self.is_voter() && !self.is_catching_up() && !self.is_damaged() && !self.stopping;
        let election_at_ms = if may_stand { election_at_ms } else { None };
        if election_at_ms.is_some_and(|at_ms| at_ms <= self.now_ms) {
            self.become_prospective();
            return RolePoll::Again;
        }

        let next_ms = match self.ask_for_epochs() {
            Some(next_ms) => next_ms,
            None => self.fetch_from_bootstrap(),
        };
        RolePoll::WakeAt(next_ms.min(election_at_ms.unwrap_or(i64::MAX)))
    }

    /// Sends pre-votes until the election times out.
    fn poll_prospective(&mut self, election_at_ms: i64, voters_to_ask: &[ReplicaKey]) -> RolePoll {
        if self.is_damaged() || !self.is_voter() {
            self.give_up_election();
            return RolePoll::Again;
        }

        if election_at_ms <= self.now_ms && !self.stopping {
            // An empty fixed voter has waited for objections.
            if self.config.founds_by_majority
                && matches!(&self.role, RaftRole::Prospective(role) if role.tally.is_won())
            {
                self.become_candidate();
            }
            // This does nothing once the node is a candidate.
            self.give_up_election();
            return RolePoll::Again;
        }

        let retry_at_ms = self.send_votes(voters_to_ask, true);
        RolePoll::WakeAt(retry_at_ms.min(election_at_ms))
    }

    /// Requests votes until the election times out.
    fn poll_candidate(&mut self, election_at_ms: i64, voters_to_ask: &[ReplicaKey]) -> RolePoll {
        if self.is_damaged() {
            self.become_unattached(self.epoch, None);
            return RolePoll::Again;
        }
        if election_at_ms <= self.now_ms && !self.stopping {
            self.become_prospective();
            return RolePoll::Again;
        }

        let retry_at_ms = self.send_votes(voters_to_ask, false);
        RolePoll::WakeAt(if self.stopping { retry_at_ms } else { retry_at_ms.min(election_at_ms) })
    }

    fn send_votes(&mut self, voters: &[ReplicaKey], pre_vote: bool) -> i64 {
        self.send_to_voters(voters, |core, voter| {
            RaftRequest::Vote(VoteRequest {
                epoch: core.epoch,
                candidate: core.config.local.key,
                voter: Some(voter),
                last_epoch: core.log.last_epoch(),
                end_offset: core.log.end,
                pre_vote,
            })
        })
    }

    /// Sends a request to each of these voters that has none in flight; returns when to poll again.
    fn send_to_voters(
        &mut self,
        voters: &[ReplicaKey],
        build_request: impl Fn(&Self, ReplicaKey) -> RaftRequest,
    ) -> i64 {
        let mut next_ms = i64::MAX;
        for voter in voters {
            let endpoints = self.membership.voters().endpoints(voter.id);
            let Some(destination) = self.destination(voter.id, endpoints) else { continue };
            let request = build_request(self, *voter);
            next_ms = next_ms.min(self.send_if_ready(destination, request));
        }
        next_ms
    }

    fn poll_follower(&mut self) -> RolePoll {
        if self.stopping {
            return RolePoll::WakeAt(i64::MAX);
        }
        if self.is_catching_up() || self.is_damaged() {
            return RolePoll::WakeAt(self.fetch_next());
        }
        if self.is_voter() { self.poll_voting_follower() } else { RolePoll::WakeAt(self.poll_observer()) }
    }

    /// Starts pre-votes after the fetch timeout. Until then it fetches, or tells the leader this voter's current data.
    fn poll_voting_follower(&mut self) -> RolePoll {
        let RaftRole::Follower(role) = &self.role else { return RolePoll::Again };
        let fetch_until_ms = role.fetch_until_ms;
        if fetch_until_ms <= self.now_ms {
            self.become_prospective();
            return RolePoll::Again;
        }

        let is_update_due = role.update_voter_at_ms <= self.now_ms;
        let is_outdated = if self.membership.can_change() {
            self.membership.voters().is_outdated(&self.config.local)
        } else {
            !role.has_updated_leader
        };

        let next_ms = if is_update_due && is_outdated {
            let request = RaftRequest::UpdateVoter(self.epoch, self.config.local.clone());
            self.send_to_leader(request)
        } else {
            if is_update_due {
                self.postpone_voter_update();
            }
            self.fetch_next()
        };
        RolePoll::WakeAt(next_ms.min(fetch_until_ms))
    }

    /// Fetches, and now and then asks to become a voter if this node wants to; returns when to poll again.
    fn poll_observer(&mut self) -> i64 {
        let RaftRole::Follower(role) = &self.role else { return self.now_ms };
        let update_at_ms = role.update_voter_at_ms;
        if !self.wants_to_be_voter() {
            return self.fetch_next();
        }
        if update_at_ms > self.now_ms {
            return self.fetch_next().min(update_at_ms);
        }

        let local = &self.config.local;
        let request = match self.membership.voters().0.get(&local.key.id) {
            // The voter with this id has another directory: this node before its disk was replaced or wiped.
            Some(former) => RaftRequest::RemoveVoter(former.key),
            None => {
                RaftRequest::AddVoter(AddVoterRequest { voter: local.clone(), ack_when_committed: false })
            }
        };
        self.send_to_leader(request)
    }

    /// Sends a request other than a fetch to the leader; returns when to poll again.
    fn send_to_leader(&mut self, request: RaftRequest) -> i64 {
        let Some(leader) = self.leader_destination() else { return self.fetch_from_bootstrap() };
        match self.send(leader, request) {
            Ok(()) => {
                self.postpone_voter_update();
                self.now_ms + self.config.timing.request_timeout_ms
            }
            Err(next_ms) => next_ms,
        }
    }

    fn postpone_voter_update(&mut self) {
        let next_ms = self.now_ms + self.config.timing.fetch_timeout_ms;
        if let RaftRole::Follower(role) = &mut self.role {
            role.update_voter_at_ms = next_ms;
        }
    }

    /// Resigns if this node can no longer lead, and otherwise announces itself to silent voters.
    fn poll_leader(&mut self) -> RolePoll {
        self.expire_changes();

        let RaftRole::Leader(leader) = &self.role else { return RolePoll::Again };
        let has_other_voters = leader.voters.len() > 1;
        let has_lost_majority = has_other_voters && leader.check_quorum_at_ms <= self.now_ms;
        let must_hand_over = self.stopping && !self.is_only_voter();
        if leader.resigning || has_lost_majority || self.is_damaged() || must_hand_over {
            self.resign();
            return RolePoll::Again;
        }

        if leader.begin_at_ms <= self.now_ms {
            self.send_begins();
        }

        let RaftRole::Leader(leader) = &self.role else { return RolePoll::Again };
        let deadlines = [
            leader.adding.as_ref().map(|adding| adding.until_ms),
            leader.removing.as_ref().map(|removing| removing.until_ms),
            has_other_voters.then_some(leader.check_quorum_at_ms),
            has_other_voters.then_some(leader.begin_at_ms),
        ];
        RolePoll::WakeAt(deadlines.into_iter().flatten().min().unwrap_or(i64::MAX))
    }

    /// Announces the leader to voters that have not fetched lately.
    fn send_begins(&mut self) {
        let interval_ms = self.config.timing.fetch_timeout_ms / 2;
        let now_ms = self.now_ms;
        let local = self.config.local.key.id;
        let RaftRole::Leader(leader) = &mut self.role else { return };
        leader.begin_at_ms = now_ms + interval_ms;

        let silent_voters: Vec<_> = leader
            .voters
            .values()
            .filter(|replica| replica.key.id != local)
            .filter(|replica| replica.last_fetch_ms.is_none_or(|at_ms| now_ms - at_ms >= interval_ms))
            .map(|replica| replica.key)
            .collect();
        self.send_to_voters(&silent_voters, |core, voter| {
            RaftRequest::Begin(BeginEpochRequest {
                epoch: core.epoch,
                leader: local,
                endpoints: core.config.local.endpoints.clone(),
                voter: Some(voter),
            })
        });
    }

    /// Repeats the resignation to voters that have not acknowledged it, until the election timeout.
    fn poll_resigned(&mut self, election_at_ms: i64) -> RolePoll {
        if election_at_ms <= self.now_ms
            && !self.stopping
            && let Some(epoch) = self.epoch.checked_add(1)
        {
            // Starts a new epoch, so that no node follows this one in the old epoch.
            self.become_unattached(epoch, None);
            return RolePoll::Again;
        }

        let RaftRole::Resigned(role) = &self.role else { return RolePoll::Again };
        let preferred = role.preferred.clone();
        let mut voters = self.other_voters();
        voters.retain(|key| role.unacknowledged.contains(&key.id));

        let retry_at_ms = self.send_to_voters(&voters, |core, _| {
            RaftRequest::End(EndEpochRequest {
                epoch: core.epoch,
                leader: core.config.local.key.id,
                endpoints: core.config.local.endpoints.clone(),
                preferred: preferred.clone(),
            })
        });
        RolePoll::WakeAt(if self.stopping { retry_at_ms } else { retry_at_ms.min(election_at_ms) })
    }
}

/// Returns the voters whose votes are missing, unless the election is lost already.
fn voters_to_ask(tally: &VoteTally) -> Vec<ReplicaKey> {
    if tally.is_lost() { Vec::new() } else { tally.missing() }
}
