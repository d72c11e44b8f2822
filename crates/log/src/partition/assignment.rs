//! Changes of this node's [role](crate::role) for a partition.

use std::collections::BTreeMap;

use super::Partition;
use super::inner::PartitionInner;
use crate::epochs::put_epochs;
use crate::leadership::{LeaderAssignment, PartitionLeadership};
use crate::role::{FollowerAssignment, FollowerRole, ReplicaFetch, ReplicaRole};
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId};
use klamm_storage::{Durability, WriteBatch};

impl Partition {
    /// Makes this node the leader, or updates its assignment. Returns false, and changes nothing, if a later
    /// assignment is known.
    pub fn lead(&self, assignment: LeaderAssignment) -> bool {
        let now_ms = self.shared.clock.real_clock().monotonic_ms().get();
        let mut inner = self.inner.lock();
        if inner.is_deleted || assignment.partition_epoch < inner.role.partition_epoch() {
            return false;
        }

        let epoch = assignment.leader_epoch;
        let log_end = inner.log_end;
        let previous = match std::mem::replace(&mut inner.role, ReplicaRole::Offline) {
            // A leadership without metadata has no state of followers to keep.
            ReplicaRole::Leader(leadership) if leadership.partition_epoch() >= 0 => Some(leadership),
            ReplicaRole::Leader(_)
            | ReplicaRole::Follower(_)
            | ReplicaRole::Quorum { .. }
            | ReplicaRole::Offline => None,
        };
        inner.role = ReplicaRole::Leader(PartitionLeadership::begin(previous, assignment, log_end, now_ms));

        inner.producers.clear_all_out_of_order();
        self.limit_gaps_on_election(&mut inner);
        self.begin_epoch(&mut inner, epoch);

        self.advance_high_watermark(&mut inner);
        // A replica that a deletion waits for may be gone now.
        self.complete_deletions(&mut inner);
        inner.wake();
        true
    }

    /// Makes this node a follower. Returns true if the leader epoch is new, so that fetching must restart.
    pub fn follow(&self, assignment: FollowerAssignment) -> bool {
        let FollowerAssignment { leader, leader_epoch, partition_epoch } = assignment;
        let mut inner = self.inner.lock();
        if inner.is_deleted || partition_epoch < inner.role.partition_epoch() {
            return false;
        }

        let is_new = leader_epoch > inner.leader_epoch || !matches!(inner.role, ReplicaRole::Follower(_));
        // A running write still needs the leader's value, which a fetch session does not repeat.
        let high_watermark = match &inner.role {
            ReplicaRole::Follower(follower) if !is_new => follower.high_watermark,
            ReplicaRole::Follower(_)
            | ReplicaRole::Leader(_)
            | ReplicaRole::Quorum { .. }
            | ReplicaRole::Offline => inner.high_watermark,
        };
        inner.role = ReplicaRole::Follower(FollowerRole {
            leader,
            partition_epoch,
            high_watermark,
            refused: BTreeMap::new(),
        });

        self.follow_epoch(&mut inner, leader_epoch);
        self.resign(&mut inner);
        is_new
    }

    /// Makes this node an elected leader that serves nobody yet, as its log may lack records. It starts no epoch in
    /// the log, and keeps the fetches of these replicas for [`Self::refused_fetches`].
    pub fn await_recovery(&self, leader_epoch: LeaderEpoch, partition_epoch: i32, replicas: &[NodeId]) {
        let mut inner = self.inner.lock();
        if inner.is_deleted || partition_epoch < inner.role.partition_epoch() {
            return;
        }

        let is_same_epoch = leader_epoch == inner.leader_epoch;
        let earlier_fetches = if is_same_epoch { inner.role.refused() } else { None };
        let mut refused = BTreeMap::new();
        for replica in replicas {
            let last_fetch = earlier_fetches.and_then(|fetches| fetches.get(replica));
            refused.insert(*replica, last_fetch.copied().flatten());
        }

        let high_watermark = inner.high_watermark;
        inner.role =
            ReplicaRole::Follower(FollowerRole { leader: None, partition_epoch, high_watermark, refused });
        self.follow_epoch(&mut inner, leader_epoch);
        self.resign(&mut inner);
    }

    /// True between [`Self::await_recovery`] and the next role.
    pub fn awaits_recovery(&self) -> bool {
        self.inner.lock().role.refused().is_some()
    }

    /// Returns the last fetch of each replica since [`Self::await_recovery`]. It tells where that replica's log ends.
    pub fn refused_fetches(&self) -> Vec<ReplicaFetch> {
        let inner = self.inner.lock();
        let Some(fetches) = inner.role.refused() else { return Vec::new() };
        fetches.values().flatten().copied().collect()
    }

    /// Removes the role of this node, for a partition that it has no part in or a broker that stops.
    pub fn offline(&self) {
        let mut inner = self.inner.lock();
        inner.role = ReplicaRole::Offline;
        self.resign(&mut inner);
    }

    /// Leaves the high watermark to the quorum, which sets it by [`Self::set_high_watermark`].
    pub fn follow_quorum(&self) {
        let mut inner = self.inner.lock();
        let high_watermark = inner.high_watermark;
        inner.role = ReplicaRole::Quorum { high_watermark };
    }

    /// Fails all callers that wait for this node as the leader.
    fn resign(&self, inner: &mut PartitionInner) {
        inner.leaderships_ended += 1;
        inner.commits.fail(ErrorCode::NotLeaderOrFollower);
        inner.deletions.fail(ErrorCode::NotLeaderOrFollower);
        inner.wake();
    }

    /// Starts a leader epoch at the end of the log, unless it is the latest already.
    fn begin_epoch(&self, inner: &mut PartitionInner, epoch: LeaderEpoch) {
        if epoch < inner.leader_epoch || inner.epochs.latest() == Some(epoch) {
            return;
        }

        inner.positions.advance_leader_epoch(epoch);
        let log_end = inner.log_end;
        let changes = inner.epochs.assign(epoch, log_end);

        let mut ops = WriteBatch::new();
        put_epochs(&mut ops, self.id(), changes);
        self.put_state(inner, &mut ops);
        // If this write is lost, all records of the epoch are lost too.
        drop(self.shared.store.commit(ops, Durability::Process));
    }

    /// Starts a leader epoch of the quorum at the end of the log. Ignores older epochs.
    pub fn set_leader_epoch(&self, epoch: LeaderEpoch) {
        let mut inner = self.inner.lock();
        if !inner.is_deleted {
            self.begin_epoch(&mut inner, epoch);
            inner.wake();
        }
    }

    /// True when this node is the leader.
    pub fn is_leader(&self) -> bool {
        matches!(self.inner.lock().role, ReplicaRole::Leader(_))
    }

    /// Returns the leader if this node is a follower.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.inner.lock().role {
            ReplicaRole::Follower(follower) => follower.leader,
            ReplicaRole::Leader(_) | ReplicaRole::Quorum { .. } | ReplicaRole::Offline => None,
        }
    }
}
