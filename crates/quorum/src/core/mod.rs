//! State machine of a quorum node (Kafka's `KafkaRaftClient` and `QuorumState`).
//!
//! [`QuorumCore::step`] takes an event and returns actions in the order in which they have to be executed: a vote or
//! an epoch is durable before any message that depends on it is sent. It has no clock, no storage and no network,
//! and its randomness comes from a seed, so the same events give the same actions.
//!
//! - [`message`]: events, actions, requests and responses; `role`: roles of a node and their state;
//! - `election`: votes and transitions between roles; `leader`: state of the replicas, and fetches;
//! - `follower`: replication from the leader; [`membership`]: changes of the voters (KIP-853);
//! - `poll`: timeouts and retries; `connections`: requests in flight; [`history`]: metadata of the log;
//! - [`catch_up`]: start of a node that has lost fsynced writes; [`disk_faults`]: failed writes and damage.

#[cfg(any(test, feature = "test-util"))]
pub mod canonical;
pub mod catch_up;
mod connections;
pub mod disk_faults;
mod election;
mod follower;
pub mod history;
mod leader;
pub mod membership;
pub mod message;
mod poll;
mod role;
#[cfg(test)]
pub(crate) mod tests;

use catch_up::VoterCatchUp;
use connections::RequestTracker;
use disk_faults::QuorumDamage;
use history::{RaftLogView, VoterHistory};
use message::{
    QuorumLeadership, RaftAction, RaftEvent, RaftRequest, RaftRequestToken, RaftResponse, RaftResponseHeader,
    RoleName, SnapshotContents, SnapshotId,
};
use role::{RaftFollowerRole, RaftRole, ResignedRole, UnattachedRole, VoteTally};

use super::control::ControlRecord;
use super::election::{ElectionState, ReplicaKey};
use super::voters::{Voter, VoterEndpoint, Voters};
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId, Offset};

/// Timeouts and limits (`controller.quorum.*`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RaftTiming {
    /// Shortest time that a voter without a leader waits before an election; the longest is twice as much.
    pub election_timeout_ms: i64,
    /// Time without a response after which a follower starts an election. A leader resigns after one and a half
    /// times as long without fetches of a majority.
    pub fetch_timeout_ms: i64,
    /// Longest time that a preferred successor of a resigned leader waits before an election.
    pub election_backoff_max_ms: i64,
    /// Timeout of a request to another node.
    pub request_timeout_ms: i64,
    /// Pause after a failed request before the node is asked again.
    pub retry_backoff_ms: i64,
    /// Time that a leader may hold back the response to a fetch without new records.
    pub fetch_wait_max_ms: i64,
    /// Size limit of a fetch.
    pub fetch_bytes_max: usize,
    /// Size limit of a chunk of a snapshot.
    pub fetch_snapshot_bytes_max: usize,
}

impl Default for RaftTiming {
    fn default() -> Self {
        Self {
            election_timeout_ms: 1_000,
            fetch_timeout_ms: 2_000,
            election_backoff_max_ms: 1_000,
            request_timeout_ms: 2_000,
            retry_backoff_ms: 20,
            fetch_wait_max_ms: 500,
            fetch_bytes_max: 8 << 20,
            fetch_snapshot_bytes_max: 1 << 20,
        }
    }
}

/// Voters as long as the log names none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum InitialVoters {
    /// Voters of a new cluster, which writes them to the log (`kafka-storage format --standalone`,
    /// `--initial-controllers`).
    Formatted(Voters),
    /// Voters of `controller.quorum.voters`, which cannot change until `kraft.version` is raised.
    Fixed(Voters),
    /// Voters are unknown; the bootstrap servers lead to the leader.
    Unknown,
}

/// Configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RaftConfig {
    /// This node as a voter.
    pub local: Voter,
    /// True if the node can be a voter, which means that it is a controller.
    pub can_vote: bool,
    /// True if the node makes itself a voter (`controller.quorum.auto.join.enable`, KIP-1186).
    pub auto_join: bool,
    /// Listener name of the quorum.
    pub listener: String,
    /// Addresses at which the leader may be found (`controller.quorum.bootstrap.servers`).
    pub bootstrap: Vec<(String, u16)>,
    /// Voters of a new cluster.
    pub initial_voters: InitialVoters,
    /// True if a majority of empty fixed voters may found a cluster. Otherwise all must take part: a silent one may have the data.
    pub founds_by_majority: bool,
    /// Timeouts and limits.
    pub timing: RaftTiming,
    /// Seed of the random timeouts.
    pub seed: u64,
}

/// State on disk from which a node starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DurableState {
    /// Last election state, if there is one.
    pub election: ElectionState,
    /// Metadata of the log.
    pub log: RaftLogView,
    /// Newest snapshot with its quorum state, if there is one.
    pub snapshot: Option<(SnapshotId, SnapshotContents)>,
    /// Control records of the log behind that snapshot.
    pub control: Vec<(Offset, ControlRecord)>,
    /// True if the store has lost fsynced writes, so that all of this may be an earlier state.
    pub lost_writes: bool,
}

impl DurableState {
    /// Newest voter set in the log or the snapshot.
    pub fn voters(&self) -> Option<&Voters> {
        for (_, record) in self.control.iter().rev() {
            if let ControlRecord::Voters(voters) = record {
                return Some(voters);
            }
        }
        let (_, contents) = self.snapshot.as_ref()?;
        contents.voters.as_ref()
    }
}

/// State machine of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumCore {
    config: RaftConfig,
    now_ms: i64,
    random: SeededRandom,
    log: RaftLogView,
    /// End of the records that are on disk, up to which replicas of a leader can fetch.
    readable_end: Offset,
    membership: VoterHistory,
    /// Never decreases: see [`Self::enter_epoch`].
    epoch: LeaderEpoch,
    role: RaftRole,
    /// Never decreases: see [`Self::commit`].
    high_watermark: Option<Offset>,
    /// See [`Self::startup_offset`].
    startup_offset: Option<Offset>,
    connections: RequestTracker,
    waiting_fetches: Vec<WaitingFetch>,
    /// True while a snapshot replaces the log on disk. Nothing is fetched meanwhile: the old log end is no longer
    /// valid, and the new one is not yet.
    is_installing_snapshot: bool,
    /// Set until a node that has lost writes has caught up.
    catch_up: Option<VoterCatchUp>,
    damage: QuorumDamage,
    /// True once this process has been a voter with a current log.
    pub(crate) was_voter: bool,
    stopping: bool,
    /// Leadership in the last [`RaftAction::Role`].
    reported_leadership: Option<QuorumLeadership>,
    wake_at_ms: Option<i64>,
    /// Actions of the current step.
    actions: Vec<RaftAction>,
}

/// Fetch that waits for new records.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct WaitingFetch {
    token: RaftRequestToken,
    request: message::FetchRequest,
    until_ms: i64,
}

/// Random numbers from a seed (splitmix64).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct SeededRandom(u64);

impl SeededRandom {
    /// Number from 0 to below `bound`; 0 if `bound` is not positive.
    fn below(&mut self, bound: i64) -> i64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;

        match u64::try_from(bound) {
            Ok(bound @ 1..) => (mixed % bound).cast_signed(),
            Ok(0) | Err(_) => 0,
        }
    }
}

impl QuorumCore {
    /// Starts from the state on disk. The only voter becomes leader immediately, in a new epoch, as its own vote is the
    /// majority.
    pub fn start(config: RaftConfig, durable_state: DurableState, now_ms: i64) -> (Self, Vec<RaftAction>) {
        let DurableState { election, log, snapshot, control, lost_writes } = durable_state;

        let mut membership = match &config.initial_voters {
            InitialVoters::Formatted(voters) => VoterHistory::formatted(voters.clone()),
            InitialVoters::Fixed(voters) => VoterHistory::fixed(voters.clone()),
            InitialVoters::Unknown => VoterHistory::default(),
        };
        if let Some((id, contents)) = snapshot {
            membership.reset(id.end_offset, contents);
        }
        membership.append(&control);

        let connections =
            RequestTracker::new(config.timing.request_timeout_ms, config.timing.retry_backoff_ms);
        let mut core = Self {
            random: SeededRandom(config.seed),
            config,
            now_ms,
            readable_end: log.end,
            log,
            membership,
            epoch: election.epoch,
            role: RaftRole::Unattached(UnattachedRole { leader: None, voted: None, election_at_ms: None }),
            high_watermark: None,
            startup_offset: None,
            connections,
            waiting_fetches: Vec::new(),
            is_installing_snapshot: false,
            catch_up: None,
            damage: QuorumDamage::default(),
            was_voter: false,
            stopping: false,
            reported_leadership: None,
            wake_at_ms: None,
            actions: Vec::new(),
        };

        if lost_writes && core.config.can_vote && !core.is_only_voter() {
            core.catch_up = Some(VoterCatchUp::default());
        }
        core.restore_role(&election);

        if core.is_only_voter() {
            if lost_writes {
                core.skip_forgotten_epochs();
            }
            // Everything in the log of the only voter is committed.
            core.commit(core.log.end);
            core.become_prospective();
        } else {
            core.persist();
            core.advance_election();
        }

        core.poll();
        let actions = core.take_actions();
        (core, actions)
    }

    /// Restores the role that follows from the election state.
    fn restore_role(&mut self, election: &ElectionState) {
        let local = self.config.local.key;
        let election_at_ms = self.is_voter().then(|| self.election_deadline());
        let is_own_candidate = election.voted.is_some_and(|voted| voted.accepts(local));

        self.role = if election.epoch < self.log.last_epoch() {
            // The election state is older than the log, so it was lost.
            self.enter_epoch(self.log.last_epoch());
            RaftRole::Unattached(UnattachedRole { leader: None, voted: None, election_at_ms })
        } else if election.leader == Some(local.id) {
            // A leader does not continue its epoch after a restart.
            let unacknowledged = self.other_voters().into_iter().map(|key| key.id).collect();
            RaftRole::Resigned(ResignedRole {
                unacknowledged,
                preferred: Vec::new(),
                election_at_ms: self.election_deadline(),
            })
        } else if is_own_candidate && self.is_voter() && !self.is_catching_up() {
            RaftRole::Candidate(role::CandidateRole {
                tally: VoteTally::with_own_vote(self.membership.voters(), local.id),
                election_at_ms: self.election_deadline(),
            })
        } else if let Some(leader) = election.leader
            && !self.membership.voters().endpoints(leader).is_empty()
        {
            let endpoints = self.membership.voters().endpoints(leader).to_vec();
            RaftRole::Follower(self.new_follower(leader, endpoints, election.voted))
        } else {
            RaftRole::Unattached(UnattachedRole {
                leader: election.leader,
                voted: election.voted,
                election_at_ms,
            })
        };
    }

    fn new_follower(
        &self,
        leader: NodeId,
        endpoints: Vec<VoterEndpoint>,
        voted: Option<ReplicaKey>,
    ) -> RaftFollowerRole {
        RaftFollowerRole {
            leader,
            endpoints,
            voted,
            fetch_until_ms: self.now_ms + self.config.timing.fetch_timeout_ms,
            update_voter_at_ms: self.now_ms + self.config.timing.fetch_timeout_ms,
            has_fetched: false,
            has_updated_leader: false,
            snapshot: None,
        }
    }

    /// Allows this node to make itself a voter from now on.
    pub fn allow_join(&mut self) {
        self.config.auto_join = true;
        if !self.is_voter()
            && let RaftRole::Follower(role) = &mut self.role
        {
            role.update_voter_at_ms = self.now_ms;
        }
    }

    /// True if this node asks to be added to the voters whenever it is not one.
    fn wants_to_be_voter(&self) -> bool {
        self.membership.can_change() && self.config.can_vote && self.config.auto_join && !self.is_replaced()
    }

    /// True if another directory has taken the place of this process among the voters.
    pub(crate) fn is_replaced(&self) -> bool {
        self.was_voter
            && !self.is_voter()
            && self.membership.voters().0.contains_key(&self.config.local.key.id)
    }

    /// True until the voter set that a joining node has asked for is committed.
    pub(crate) fn is_joining(&self) -> bool {
        let committed = self.high_watermark().and_then(|end| self.membership.contents_before(end).voters);
        let is_pending = committed.is_some_and(|voters| !voters.contains(self.config.local.key));
        self.wants_to_be_voter() && (!self.is_voter() || is_pending)
    }

    pub(crate) fn is_voter_change_uncommitted(&self) -> bool {
        self.membership.voters_offset().is_some_and(|offset| offset >= self.high_watermark().unwrap_or(0))
    }

    /// Processes an event, and returns the actions to execute, in this order. Time must not go back.
    pub fn step(&mut self, now_ms: i64, event: RaftEvent) -> Vec<RaftAction> {
        self.now_ms = self.now_ms.max(now_ms);
        let high_watermark_before = self.high_watermark;

        match event {
            RaftEvent::Tick => {}
            RaftEvent::Request(token, request) => self.handle_request(token, request),
            RaftEvent::Response(correlation, response) => {
                if let Some(node) = self.connections.node_of(correlation) {
                    let can_retry_now = self.handle_response(node, response);
                    self.connections.end(node, correlation, can_retry_now, self.now_ms);
                }
            }
            RaftEvent::Append(token, epoch, values) => self.append_values(token, epoch, values),
            RaftEvent::Flushed(epoch, end) => self.flushed(epoch, end),
            RaftEvent::SnapshotSaved(id) => self.snapshot_saved(id),
            RaftEvent::SnapshotInstalled(id, contents) => self.snapshot_installed(id, contents),
            RaftEvent::Resign(epoch) => {
                if epoch == self.epoch && !self.is_only_voter() {
                    self.resign();
                }
            }
            RaftEvent::Shutdown => self.stopping = true,
        }
        self.poll();

        debug_assert!(self.high_watermark >= high_watermark_before, "the high watermark went back");
        self.take_actions()
    }

    /// Time at which the next [`RaftEvent::Tick`] is needed, if nothing else happens.
    pub fn deadline(&self) -> Option<i64> {
        let fetches = self.waiting_fetches.iter().map(|fetch| fetch.until_ms).min();
        self.wake_at_ms.into_iter().chain(fetches).min()
    }

    /// Processes a request. Fetches and changes of the voters may get their response in a later step.
    fn handle_request(&mut self, token: RaftRequestToken, request: RaftRequest) {
        let response = match request {
            RaftRequest::Vote(request) => self.handle_vote_request(&request),
            RaftRequest::Begin(request) => RaftResponse::Begin(self.handle_begin_request(request)),
            RaftRequest::End(request) => RaftResponse::End(self.handle_end_request(request)),
            RaftRequest::Fetch(request) => return self.handle_fetch_request(token, request),
            RaftRequest::FetchSnapshot(request) => self.handle_fetch_snapshot_request(&request),
            RaftRequest::AddVoter(request) => return self.handle_add_voter_request(token, request),
            RaftRequest::RemoveVoter(key) => return self.handle_remove_voter_request(token, key),
            RaftRequest::UpdateVoter(epoch, voter) => {
                RaftResponse::UpdateVoter(self.handle_update_voter_request(epoch, voter))
            }
            RaftRequest::UpgradeKraftVersion(request) => {
                RaftResponse::UpgradeKraftVersion(self.handle_upgrade_request(&request))
            }
            RaftRequest::Describe => RaftResponse::Described(self.describe()),
            RaftRequest::KraftVersions => {
                RaftResponse::KraftVersions(Ok(Some(self.config.local.kraft_versions)))
            }
        };
        self.reply(token, response);
    }

    /// Processes a response; returns true if the node can get another request without a backoff.
    fn handle_response(
        &mut self,
        node: NodeId,
        response: Result<RaftResponse, message::RaftRequestError>,
    ) -> bool {
        match response {
            Ok(RaftResponse::Vote(header, granted)) => self.handle_vote_response(node, &header, granted),
            Ok(RaftResponse::Begin(header)) => self.handle_header(&header).unwrap_or(header.error.is_none()),
            Ok(RaftResponse::End(header)) => self.handle_end_response(node, &header),
            Ok(RaftResponse::Fetch(header, fetched)) => {
                self.record_epoch_response(node, &header);
                self.handle_fetch_response(&header, fetched)
            }
            Ok(RaftResponse::FetchSnapshot(header, fetched)) => {
                self.handle_fetch_snapshot_response(&header, fetched)
            }
            Ok(RaftResponse::AddVoter(outcome)) => {
                self.handle_own_change_response(&outcome, ErrorCode::DuplicateVoter)
            }
            Ok(RaftResponse::RemoveVoter(outcome)) => {
                self.handle_own_change_response(&outcome, ErrorCode::VoterNotFound)
            }
            Ok(RaftResponse::UpdateVoter(header)) => self.handle_update_voter_response(&header),
            Ok(RaftResponse::KraftVersions(versions)) => self.handle_kraft_versions_response(node, versions),
            Err(failure) => self.handle_request_failure(node, failure),
            Ok(
                RaftResponse::UpgradeKraftVersion(_) | RaftResponse::Appended(_) | RaftResponse::Described(_),
            ) => false,
        }
    }

    /// Returns the actions of this step. A change of the role comes last.
    fn take_actions(&mut self) -> Vec<RaftAction> {
        let leadership = self.leadership();
        if self.reported_leadership.as_ref() != Some(&leadership) {
            self.reported_leadership = Some(leadership.clone());
            self.actions.push(RaftAction::Role(leadership));
        }
        std::mem::take(&mut self.actions)
    }

    fn reply(&mut self, token: RaftRequestToken, response: RaftResponse) {
        self.actions.push(RaftAction::Reply(token, response));
    }

    fn header(&self, error: Option<ErrorCode>) -> RaftResponseHeader {
        RaftResponseHeader {
            error,
            epoch: self.epoch,
            leader: self.leader(),
            endpoints: self.leader_endpoints().to_vec(),
        }
    }

    /// Sets the epoch. Every change goes through here, as a node that returned to an older epoch could vote in it twice.
    fn enter_epoch(&mut self, epoch: LeaderEpoch) {
        debug_assert!(epoch >= self.epoch, "the epoch went back from {} to {epoch}", self.epoch);
        self.epoch = epoch;
    }

    /// Advances the high watermark, which never goes back; returns whether it moved.
    fn commit(&mut self, offset: Offset) -> bool {
        if self.high_watermark.is_some_and(|high_watermark| offset <= high_watermark) {
            return false;
        }
        debug_assert!(
            offset <= self.log.end,
            "the high watermark {offset} is beyond the log end {}",
            self.log.end
        );

        self.high_watermark = Some(offset);
        self.actions.push(RaftAction::Committed(offset));
        true
    }

    /// Returns a random time between one and two election timeouts from now.
    fn election_deadline(&mut self) -> i64 {
        let timeout_ms = self.config.timing.election_timeout_ms;
        self.now_ms + timeout_ms + self.random.below(timeout_ms)
    }
}

/// Queries.
impl QuorumCore {
    /// Key of this node.
    pub fn local(&self) -> ReplicaKey {
        self.config.local.key
    }

    /// Newest known epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// High watermark, if known.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    /// First high watermark of a leader that this node's log has reached. It covers all that the node knew to be
    /// committed before its start: a leader has a high watermark only once a record of its own epoch is committed, and
    /// a node follows no leader of an older epoch than it has stored.
    ///
    /// [`Self::high_watermark`] can be lower, as that of a follower is limited to its own log.
    pub(crate) fn startup_offset(&self) -> Option<Offset> {
        self.startup_offset
    }

    /// Metadata of the log.
    pub fn log(&self) -> &RaftLogView {
        &self.log
    }

    /// Voters and `kraft.version` by offset.
    pub fn membership(&self) -> &VoterHistory {
        &self.membership
    }

    /// True if this node is a voter.
    pub fn is_voter(&self) -> bool {
        self.config.can_vote && self.membership.voters().contains(self.config.local.key)
    }

    /// True if this node is the only voter.
    pub fn is_only_voter(&self) -> bool {
        self.config.can_vote && self.membership.voters().is_only(self.config.local.key)
    }

    /// True if this node leads, and the other voters are enough to elect a successor.
    pub(crate) fn is_replaceable_leader(&self) -> bool {
        matches!(self.role, RaftRole::Leader(_))
            && self.other_voters().len() > self.membership.voters().0.len() / 2
    }

    /// Name of the present role.
    pub fn role_name(&self) -> RoleName {
        match &self.role {
            RaftRole::Leader(_) => RoleName::Leader,
            RaftRole::Candidate(_) => RoleName::Candidate,
            RaftRole::Prospective(_) => RoleName::Prospective,
            RaftRole::Resigned(_) => RoleName::Resigned,
            RaftRole::Follower(_) if self.is_voter() => RoleName::Follower,
            RaftRole::Follower(_) => RoleName::Observer,
            RaftRole::Unattached(_) => RoleName::Unattached,
        }
    }

    /// Leader of the epoch, if known.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            RaftRole::Leader(_) | RaftRole::Resigned(_) => Some(self.config.local.key.id),
            RaftRole::Follower(role) => Some(role.leader),
            RaftRole::Prospective(role) => role.leader,
            RaftRole::Unattached(role) => role.leader,
            RaftRole::Candidate(_) => None,
        }
    }

    /// Number of observers that fetch from this node, if it leads.
    pub fn observers(&self) -> Option<usize> {
        match &self.role {
            RaftRole::Leader(role) => Some(role.observers.len()),
            RaftRole::Candidate(_)
            | RaftRole::Prospective(_)
            | RaftRole::Resigned(_)
            | RaftRole::Follower(_)
            | RaftRole::Unattached(_) => None,
        }
    }

    /// Candidate that this node voted for in the epoch.
    pub fn voted(&self) -> Option<ReplicaKey> {
        match &self.role {
            RaftRole::Leader(_) | RaftRole::Resigned(_) => None,
            RaftRole::Follower(role) => role.voted,
            RaftRole::Prospective(role) => role.voted,
            RaftRole::Unattached(role) => role.voted,
            RaftRole::Candidate(_) => Some(self.config.local.key),
        }
    }

    /// True if this node can stop without delay for the others: it does not lead, and every voter knows if it
    /// resigned.
    pub fn can_stop(&self) -> bool {
        match &self.role {
            RaftRole::Leader(_) => self.is_only_voter(),
            RaftRole::Resigned(role) => role.unacknowledged.is_empty() || !self.is_voter(),
            RaftRole::Candidate(_)
            | RaftRole::Prospective(_)
            | RaftRole::Follower(_)
            | RaftRole::Unattached(_) => true,
        }
    }

    /// Describes the quorum, if this node leads.
    pub fn describe(&mut self) -> Option<message::QuorumState> {
        self.describe_as_leader()
    }

    fn leader_endpoints(&self) -> &[VoterEndpoint] {
        match &self.role {
            RaftRole::Leader(_) | RaftRole::Resigned(_) => &self.config.local.endpoints,
            RaftRole::Follower(role) => &role.endpoints,
            RaftRole::Prospective(role) => &role.endpoints,
            RaftRole::Unattached(_) | RaftRole::Candidate(_) => &[],
        }
    }

    fn leadership(&self) -> QuorumLeadership {
        let epoch_start = match &self.role {
            RaftRole::Leader(leader) => leader.epoch_start,
            RaftRole::Unattached(_)
            | RaftRole::Prospective(_)
            | RaftRole::Candidate(_)
            | RaftRole::Follower(_)
            | RaftRole::Resigned(_) => -1,
        };

        let leader = self.leader();
        let advertised = self.leader_endpoints();
        let endpoints = match leader {
            Some(id) => self.membership.voters().endpoints_or(id, advertised),
            None => advertised,
        };

        QuorumLeadership {
            epoch: self.epoch,
            leader,
            endpoints: endpoints.to_vec(),
            role: self.role_name(),
            epoch_start,
        }
    }

    fn other_voters(&self) -> Vec<ReplicaKey> {
        let local = self.config.local.key.id;
        self.membership.voters().keys().filter(|key| key.id != local).collect()
    }
}
