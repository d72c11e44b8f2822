//! Actions that depend on time: elections, fetches and retries.

use super::super::election::ReplicaKey;
use super::QuorumCore;
use super::message::{AddVoterRequest, BeginRequest, EndRequest, Request, VoteRequest};
use super::role::Role;
use klamm_base::types::NodeId;

/// Limit of role changes within one step. Two are needed, to candidate and to leader; the limit prevents an endless
/// loop.
const TRANSITIONS_MAX: usize = 8;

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
            let wake_at_ms = match &self.role {
                Role::Unattached(role) => {
                    let election_at_ms = role.election_at_ms;
                    self.poll_unattached(election_at_ms)
                }
                Role::Prospective(role) => {
                    let (election_at_ms, missing) = (role.election_at_ms, role.tally.missing());
                    let is_lost = role.tally.is_lost();
                    self.poll_prospective(election_at_ms, is_lost, &missing)
                }
                Role::Candidate(role) => {
                    let (election_at_ms, missing) = (role.election_at_ms, role.tally.missing());
                    let is_lost = role.tally.is_lost();
                    self.poll_candidate(election_at_ms, is_lost, &missing)
                }
                Role::Follower(_) => self.poll_follower(),
                Role::Leader(_) => self.poll_leader(),
                Role::Resigned(role) => {
                    let election_at_ms = role.election_at_ms;
                    self.poll_resigned(election_at_ms)
                }
            };
            if let Some(wake_at_ms) = wake_at_ms {
                self.wake_at_ms = (wake_at_ms < i64::MAX).then_some(wake_at_ms);
                return;
            }
        }
        // Continues a little later if the roles keep changing.
        self.wake_at_ms = Some(self.now_ms + self.config.timing.retry_backoff_ms);
    }

    fn poll_unattached(&mut self, election_at_ms: Option<i64>) -> Option<i64> {
        let may_stand = self.is_voter() && !self.is_catching_up() && !self.is_damaged() && !self.stopping;
        match election_at_ms.filter(|_| may_stand) {
            Some(at_ms) if at_ms <= self.now_ms => {
                self.become_prospective();
                None
            }
            at_ms => {
                let next_ms = self.ask_for_epochs().unwrap_or_else(|| self.fetch_from_bootstrap());
                Some(next_ms.min(at_ms.unwrap_or(i64::MAX)))
            }
        }
    }

    fn poll_prospective(
        &mut self,
        election_at_ms: i64,
        is_lost: bool,
        missing: &[ReplicaKey],
    ) -> Option<i64> {
        if self.is_damaged() {
            self.give_up_election();
            return None;
        }
        if (election_at_ms <= self.now_ms && !self.stopping) || !self.is_voter() {
            // An empty fixed voter has waited for objections.
            if self.is_voter() && matches!(&self.role, Role::Prospective(role) if role.tally.is_won()) {
                self.become_candidate();
            }
            self.give_up_election();
            return None;
        }
        let retry_at_ms = if is_lost { i64::MAX } else { self.send_votes(missing, true) };
        Some(retry_at_ms.min(election_at_ms))
    }

    fn poll_candidate(&mut self, election_at_ms: i64, is_lost: bool, missing: &[ReplicaKey]) -> Option<i64> {
        if self.is_damaged() {
            self.become_unattached(self.epoch, None);
            return None;
        }
        if election_at_ms <= self.now_ms && !self.stopping {
            self.become_prospective();
            return None;
        }
        let retry_at_ms = if is_lost { i64::MAX } else { self.send_votes(missing, false) };
        Some(retry_at_ms.min(if self.stopping { i64::MAX } else { election_at_ms }))
    }

    fn send_votes(&mut self, voters: &[ReplicaKey], pre_vote: bool) -> i64 {
        let request = |core: &Self, voter| {
            Request::Vote(VoteRequest {
                epoch: core.epoch,
                candidate: core.config.local.key,
                voter: Some(voter),
                last_epoch: core.log.last_epoch(),
                end_offset: core.log.end,
                pre_vote,
            })
        };
        self.send_to_voters(voters, request)
    }

    /// Sends a request to each of these voters that has none in flight; returns when to poll again.
    fn send_to_voters(
        &mut self,
        voters: &[ReplicaKey],
        request: impl Fn(&Self, ReplicaKey) -> Request,
    ) -> i64 {
        let mut next_ms = i64::MAX;
        for voter in voters {
            let endpoints = self.membership.voters().endpoints(voter.id);
            let Some(to) = self.destination(voter.id, endpoints) else { continue };
            let request = request(self, *voter);
            let sent = self.send(to, request);
            next_ms = next_ms.min(sent.err().unwrap_or(self.now_ms + self.config.timing.request_timeout_ms));
        }
        next_ms
    }

    fn poll_follower(&mut self) -> Option<i64> {
        if self.stopping {
            return Some(i64::MAX);
        }
        if self.is_catching_up() || self.is_damaged() {
            return Some(self.fetch_next());
        }
        if self.is_voter() { self.poll_voting_follower() } else { Some(self.poll_observer()) }
    }

    fn poll_voting_follower(&mut self) -> Option<i64> {
        let Role::Follower(role) = &self.role else { return None };
        let (fetch_until_ms, is_due) = (role.fetch_until_ms, role.update_voter_at_ms <= self.now_ms);
        if fetch_until_ms <= self.now_ms {
            self.become_prospective();
            return None;
        }
        let has_updated = role.has_updated_leader;
        let outdated = if self.membership.can_change() {
            self.membership.voters().is_outdated(&self.config.local)
        } else {
            !has_updated
        };
        let next_ms = if is_due && outdated {
            let request = Request::UpdateVoter(self.epoch, self.config.local.clone());
            self.send_to_leader(request)
        } else {
            if is_due {
                self.postpone_voter_update();
            }
            self.fetch_next()
        };
        Some(next_ms.min(fetch_until_ms))
    }

    fn poll_observer(&mut self) -> i64 {
        let Role::Follower(role) = &self.role else { return self.now_ms };
        let update_at_ms = role.update_voter_at_ms;
        if !self.wants_to_vote() {
            return self.fetch_next();
        }
        if update_at_ms > self.now_ms {
            return self.fetch_next().min(update_at_ms);
        }
        let local = self.config.local.clone();
        let older = self.membership.voters().0.get(&local.key.id).map(|voter| voter.key);
        let request = match older {
            // The voter with this id has another directory: this node before its disk was replaced or wiped.
            Some(older) => Request::RemoveVoter(older),
            None => Request::AddVoter(AddVoterRequest { voter: local, ack_when_committed: false }),
        };
        self.send_to_leader(request)
    }

    /// Sends a request other than a fetch to the leader; returns when to poll again.
    fn send_to_leader(&mut self, request: Request) -> i64 {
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
        if let Role::Follower(role) = &mut self.role {
            role.update_voter_at_ms = next_ms;
        }
    }

    fn poll_leader(&mut self) -> Option<i64> {
        self.expire_changes();
        let is_alone = self.is_only_voter();
        let Role::Leader(leader) = &self.role else { return None };
        let has_lost_majority = leader.voters.len() > 1 && leader.check_quorum_at_ms <= self.now_ms;
        if leader.resigning || has_lost_majority || self.is_damaged() || (self.stopping && !is_alone) {
            self.resign();
            return None;
        }
        if leader.begin_at_ms <= self.now_ms {
            self.send_begins();
        }
        let Role::Leader(leader) = &self.role else { return None };
        let checked = (leader.voters.len() > 1).then_some(leader.check_quorum_at_ms);
        let begun = (leader.voters.len() > 1).then_some(leader.begin_at_ms);
        let changes = [
            leader.adding.as_ref().map(|one| one.until_ms),
            leader.removing.as_ref().map(|one| one.until_ms),
        ];
        Some(changes.into_iter().chain([checked, begun]).flatten().min().unwrap_or(i64::MAX))
    }

    /// Announces the leader to voters that have not fetched lately.
    fn send_begins(&mut self) {
        let half_ms = self.config.timing.fetch_timeout_ms / 2;
        let (now_ms, local) = (self.now_ms, self.config.local.key.id);
        let Role::Leader(leader) = &mut self.role else { return };
        leader.begin_at_ms = now_ms + half_ms;
        let silent = |fetched: Option<i64>| fetched.is_none_or(|at_ms| now_ms - at_ms >= half_ms);
        let others = leader.voters.values().filter(|replica| replica.key.id != local);
        let voters: Vec<_> = others.filter(|one| silent(one.last_fetch_ms)).map(|one| one.key).collect();
        self.send_to_voters(&voters, |core, voter| {
            Request::Begin(BeginRequest {
                epoch: core.epoch,
                leader: local,
                endpoints: core.config.local.endpoints.clone(),
                voter: Some(voter),
            })
        });
    }

    fn poll_resigned(&mut self, election_at_ms: i64) -> Option<i64> {
        if election_at_ms <= self.now_ms
            && !self.stopping
            && let Some(epoch) = self.epoch.checked_add(1)
        {
            // Starts a new epoch, so that no node follows this one in the old epoch.
            self.become_unattached(epoch, None);
            return None;
        }
        let Role::Resigned(role) = &self.role else { return None };
        let preferred = role.preferred.clone();
        let unacknowledged: Vec<NodeId> = role.unacknowledged.iter().copied().collect();
        let others = self.other_voters();
        let voters: Vec<_> = others.into_iter().filter(|key| unacknowledged.contains(&key.id)).collect();
        let retry_at_ms = self.send_to_voters(&voters, |core, _| {
            Request::End(EndRequest {
                epoch: core.epoch,
                leader: core.config.local.key.id,
                endpoints: core.config.local.endpoints.clone(),
                preferred: preferred.clone(),
            })
        });
        Some(retry_at_ms.min(if self.stopping { i64::MAX } else { election_at_ms }))
    }
}
