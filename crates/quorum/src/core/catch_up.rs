//! Start of a node whose store has lost fsynced writes, or a fixed voter whose whole store is new.
//!
//! Such a node may have forgotten epochs, votes, and records that were committed with its acknowledgement. It makes
//! up for that in two steps, and neither stands for election nor votes meanwhile:
//!
//! 1. It asks other voters for their epoch, until every majority that it can have been part of includes one that has
//!    responded. Until then it fetches without its id, so that a deposed leader cannot commit with its help.
//! 2. It fetches to the end of the log of a leader in that epoch or a later one. That log has every committed record,
//!    and a node that knows the leader of an epoch does not vote in it.
//!
//! The only voter has nobody to ask. One of two voters votes for the other, which was part of every majority.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::super::election::ReplicaKey;
use super::super::lineage::RECOVERY_EPOCHS;
use super::QuorumCore;
use super::message::{FetchRequest, RaftRequest, RaftResponseHeader, VoteRequest};
use super::role::{RaftRole, UnattachedRole};
use klamm_base::types::{NodeId, Offset};

/// Sender of a fetch that a leader serves, but does not count.
pub(crate) const ANONYMOUS: ReplicaKey = ReplicaKey { id: -1, directory_id: Uuid::nil() };

/// Far more elections than fit into the seconds that a WAL covers.
pub(crate) const FORGOTTEN_EPOCHS: i32 = 1_000;

/// Progress of a node that has lost writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct VoterCatchUp {
    /// Nodes that have told their epoch since the start.
    responded: BTreeSet<NodeId>,
    /// True if the last requests asked for epochs, so that a fetch of records comes next.
    has_asked: bool,
}

/// Fetch of the oldest epoch, to which any node responds with its own epoch and leader, and nothing else.
pub fn epoch_request() -> RaftRequest {
    RaftRequest::Fetch(FetchRequest {
        epoch: 0,
        replica: ANONYMOUS,
        offset: 0,
        last_epoch: 0,
        high_watermark: Offset::MAX,
        bytes_max: 0,
        wait_max_ms: 0,
    })
}

impl QuorumCore {
    /// Keeps the only voter from leading an epoch twice, which would hide from observers that their logs diverge.
    pub(super) fn skip_forgotten_epochs(&mut self) {
        self.enter_epoch(self.epoch.saturating_add(FORGOTTEN_EPOCHS));
        self.role = RaftRole::Unattached(UnattachedRole { leader: None, voted: None, election_at_ms: None });
    }

    /// Starts to catch up if a vote request shows that this empty disk replaces another one.
    ///
    /// A fixed voter has no directory id, so only a candidate's log can tell it that its empty disk may be a replacement. A log
    /// with more than one record per epoch has had a commit, so a majority of the voters can do without this one. The epochs of a
    /// restored cluster count from its first.
    pub(super) fn notice_new_disk(&mut self, request: &VoteRequest) {
        if self.is_empty_fixed_voter()
            && request.end_offset > (request.last_epoch % RECOVERY_EPOCHS).into()
            && !self.is_catching_up()
        {
            self.catch_up = Some(VoterCatchUp::default());
            self.become_unattached(self.epoch, self.leader());
        }
    }

    /// True for a voter of `controller.quorum.voters` with an empty log. Such a voter founds a cluster only if all others agree, as one
    /// may have the data. With `founds_by_majority`, it suffices that none objects within an election timeout.
    pub(super) fn is_empty_fixed_voter(&self) -> bool {
        self.log.end == 0 && self.is_voter() && !self.membership.can_change()
    }

    /// True until a node that has lost writes has caught up with a leader.
    pub fn is_catching_up(&self) -> bool {
        self.catch_up.is_some()
    }

    /// Voters that have not told their epoch, as long as more of them have to.
    pub fn awaited_voters(&self) -> Vec<NodeId> {
        let Some(catch_up) = &self.catch_up else { return Vec::new() };
        let mut silent: Vec<NodeId> = self.other_voters().into_iter().map(|key| key.id).collect();
        silent.retain(|id| !catch_up.responded.contains(id));

        // A majority of this node and the silent ones may know of an epoch that no other node has told.
        let voter_count = self.membership.voters().0.len();
        let responded_count = self.other_voters().len() - silent.len();
        if voter_count - responded_count > voter_count / 2 { silent } else { Vec::new() }
    }

    /// Key under which this node fetches.
    pub(super) fn fetching_key(&self) -> ReplicaKey {
        if self.awaited_voters().is_empty() { self.config.local.key } else { ANONYMOUS }
    }

    /// True if the candidate and this node are the only voters, so that the candidate has every committed record.
    pub(super) fn is_only_other_voter(&self, candidate: ReplicaKey) -> bool {
        self.is_voter() && matches!(self.other_voters().as_slice(), [other] if other.accepts(candidate))
    }

    /// Asks the awaited voters for their epoch, in turn with the fetches of records. Returns when to poll again if
    /// no fetch can be sent now.
    pub(super) fn ask_for_epochs(&mut self) -> Option<i64> {
        let awaited = self.awaited_voters();
        if awaited.is_empty() || self.connections.earliest_timeout(self.now_ms).is_some() {
            return None;
        }

        let catch_up = self.catch_up.as_mut()?;
        catch_up.has_asked = !catch_up.has_asked;
        if !catch_up.has_asked {
            return None;
        }

        for id in awaited {
            if let Some(to) = self.destination(id, self.membership.voters().endpoints(id)) {
                // A voter that is backing off is asked in the next turn.
                let _ = self.send(to, epoch_request());
            }
        }
        self.connections.earliest_timeout(self.now_ms)
    }

    /// Records the response to any fetch. The caller adopts its epoch.
    pub(super) fn record_epoch_response(&mut self, node: NodeId, header: &RaftResponseHeader) {
        if header.epoch >= 0
            && let Some(catch_up) = &mut self.catch_up
        {
            catch_up.responded.insert(node);
        }
    }

    /// Records that the log of this node ends where that of its leader does.
    pub(super) fn reached_leader(&mut self) {
        if self.awaited_voters().is_empty() {
            self.catch_up = None;
        }
    }
}
