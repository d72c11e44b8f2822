//! State of a partition's leader: the progress of its followers, the ISR, and the high watermark (Kafka's
//! `Partition`, `Replica` and `PartitionState`; KIP-497, KIP-903).
//!
//! The *ISR* is what the controller has committed. The *maximal ISR* also has the replicas that the leader
//! has asked the controller to add, and still has those that it asked to remove. The high watermark waits for
//! all of the maximal ISR, so that it is right whether or not the controller accepts the change. At most one
//! change is pending.
//!
//! This module does no I/O and reads no clock. The partition calls it under its lock.

use std::collections::HashMap;

use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId, Offset};

/// Broker epoch that matches every broker, for requests without one.
pub const ANY_BROKER_EPOCH: i64 = -1;

/// Time before all others.
const NEVER_MS: i64 = i64::MIN;
const UNKNOWN_OFFSET: Offset = -1;

/// State of a registered broker, as far as it matters for the ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerStatus {
    /// Broker epoch: the epoch of its registration.
    pub epoch: i64,
    pub is_fenced: bool,
    /// True during a controlled shutdown.
    pub is_shutting_down: bool,
}

/// Registered brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegisteredBrokers(pub HashMap<NodeId, BrokerStatus>);

impl RegisteredBrokers {
    /// True for a registered broker that is not fenced.
    pub fn is_alive(&self, id: NodeId) -> bool {
        self.0.get(&id).is_some_and(|broker| !broker.is_fenced)
    }

    /// Returns the broker epoch of a live broker.
    fn alive_epoch(&self, id: NodeId) -> Option<i64> {
        self.0.get(&id).filter(|broker| !broker.is_fenced).map(|broker| broker.epoch)
    }

    /// Checks whether a follower that fetched with this broker epoch may join the ISR.
    fn may_join(&self, id: NodeId, fetched_with: Option<i64>) -> bool {
        let Some(broker) = self.0.get(&id) else { return false };
        let Some(epoch) = fetched_with else { return false };
        !broker.is_fenced && !broker.is_shutting_down && (epoch == ANY_BROKER_EPOCH || epoch == broker.epoch)
    }
}

/// Context of a leader's decisions.
#[derive(Clone, Copy, Debug)]
pub struct LeaderContext<'a> {
    /// Time on the monotonic clock.
    pub now_ms: i64,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max_ms: i64,
    /// `min.insync.replicas` of the topic.
    pub min_insync_replicas: i32,
    /// Registered brokers.
    pub brokers: &'a RegisteredBrokers,
}

/// Assignment as a leader, from the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderAssignment {
    /// Id of this node.
    pub node_id: NodeId,
    /// Epoch of the leadership.
    pub leader_epoch: LeaderEpoch,
    /// Version of the partition's registration.
    pub partition_epoch: i32,
    /// All replicas, including this node.
    pub replicas: Vec<NodeId>,
    /// In-sync replicas.
    pub isr: Vec<NodeId>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<NodeId>,
    /// Offline replicas: their broker reported that it cannot write them. Nobody waits for them, and they do
    /// not join the ISR.
    pub offline: Vec<NodeId>,
}

/// Fetch of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    pub replica: NodeId,
    /// Broker epoch of the follower, or [`ANY_BROKER_EPOCH`] if the request has none.
    pub broker_epoch: i64,
    /// Log end offset of the follower.
    pub offset: Offset,
    /// Log start offset of the follower, or -1 if the request has none.
    pub log_start: Offset,
    /// Log end offset of the leader at the time of the read.
    pub leader_end: Offset,
}

/// Member of a proposed ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsrMember {
    pub id: NodeId,
    /// Broker epoch of its last fetch, or [`ANY_BROKER_EPOCH`] if that is unknown.
    pub broker_epoch: i64,
}

/// ISR change for the controller (AlterPartition). The leader recovery state is always `RECOVERED`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    /// Epoch of the leadership.
    pub leader_epoch: LeaderEpoch,
    /// Version of the partition's registration that the change is based on.
    pub partition_epoch: i32,
    /// New ISR, including this node. The caller sets this node's broker epoch.
    pub isr: Vec<IsrMember>,
    /// True if replicas are added, false if some are removed.
    pub is_expansion: bool,
}

/// Successful response of the controller to a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrAccepted {
    /// Leader epoch that the controller knows.
    pub leader_epoch: LeaderEpoch,
    /// Version of the registration after the change.
    pub partition_epoch: i32,
    /// Committed ISR.
    pub isr: Vec<NodeId>,
}

/// Effect of the controller's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsrOutcome {
    /// The ISR was changed as proposed.
    Changed,
    /// The change was refused, or its fate is unknown. The metadata will tell.
    Refused,
    /// The same proposal must be sent again.
    Retry,
    /// The response belongs to an outdated proposal.
    Stale,
}

/// Progress of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FollowerProgress {
    id: NodeId,
    log_start: Offset,
    log_end: Offset,
    /// Log end offset of the leader at the last fetch.
    last_fetch_leader_end: Offset,
    last_fetch_ms: i64,
    /// Last time when the follower had all records of the leader.
    caught_up_ms: i64,
    broker_epoch: Option<i64>,
    /// True if the last fetch allows the follower to join the ISR and it was not proposed since.
    wants_isr: bool,
}

impl FollowerProgress {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            log_start: UNKNOWN_OFFSET,
            log_end: UNKNOWN_OFFSET,
            last_fetch_leader_end: UNKNOWN_OFFSET,
            last_fetch_ms: NEVER_MS,
            caught_up_ms: NEVER_MS,
            broker_epoch: None,
            wants_isr: false,
        }
    }

    /// True if the follower has all records, or had them within `replica.lag.time.max.ms`.
    fn is_caught_up(&self, leader_end: Offset, context: &LeaderContext<'_>) -> bool {
        self.log_end == leader_end
            || context.now_ms.saturating_sub(self.caught_up_ms) <= context.lag_time_max_ms
    }

    fn record_fetch(&mut self, fetch: &FollowerFetch, now_ms: i64) {
        // A follower that has now what the leader had at the previous fetch was in sync then. While records
        // keep arriving, it never reaches the leader's current end.
        if fetch.offset >= fetch.leader_end {
            self.caught_up_ms = self.caught_up_ms.max(now_ms);
        } else if fetch.offset >= self.last_fetch_leader_end {
            self.caught_up_ms = self.caught_up_ms.max(self.last_fetch_ms);
        }

        self.log_start = fetch.log_start;
        self.log_end = fetch.offset;
        self.last_fetch_leader_end = self.last_fetch_leader_end.max(fetch.leader_end);
        self.last_fetch_ms = now_ms;
        self.broker_epoch = Some(fetch.broker_epoch);
    }
}

/// ISR change to which the controller has not responded.
#[derive(Clone, Debug, PartialEq, Eq)]
struct UnconfirmedIsrChange {
    proposal: IsrProposal,
    /// Replicas to add, which already hold back the high watermark.
    joining: Vec<NodeId>,
}

/// State of a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionLeadership {
    node_id: NodeId,
    leader_epoch: LeaderEpoch,
    partition_epoch: i32,
    /// Log end offset when this epoch began.
    epoch_start: Offset,
    followers: Vec<FollowerProgress>,
    isr: Vec<NodeId>,
    offline: Vec<NodeId>,
    pending: Option<UnconfirmedIsrChange>,
    /// Number of replicas, without those that a reassignment adds.
    replication_factor: usize,
}

impl PartitionLeadership {
    /// Returns the state of a standalone leader without metadata.
    pub fn alone() -> Self {
        let node_id = -1;
        Self {
            node_id,
            leader_epoch: 0,
            partition_epoch: -1,
            epoch_start: 0,
            followers: Vec::new(),
            isr: vec![node_id],
            offline: Vec::new(),
            pending: None,
            replication_factor: 1,
        }
    }

    /// Starts an epoch or updates the assignment. `previous` is the state if this node led before. The log
    /// ends at `log_end`.
    pub fn begin(previous: Option<Self>, assignment: LeaderAssignment, log_end: Offset, now_ms: i64) -> Self {
        let LeaderAssignment { node_id, leader_epoch, partition_epoch, replicas, isr, adding, offline } =
            assignment;
        let previous = match previous {
            // The metadata is published again for a change of another partition. A pending proposal stays
            // valid.
            Some(previous)
                if previous.leader_epoch == leader_epoch && previous.partition_epoch == partition_epoch =>
            {
                return previous;
            }
            // Other leaders may have led in between, and a follower may have truncated records that it had.
            Some(previous) if leader_epoch > previous.leader_epoch.saturating_add(1) => None,
            other => other,
        };

        let mut followers = Vec::new();
        for id in replicas.iter().copied().filter(|id| *id != node_id) {
            let progress = previous.as_ref().and_then(|previous| previous.follower(id));
            followers.push(progress.copied().unwrap_or_else(|| FollowerProgress::new(id)));
        }

        // In a new epoch, the members of the ISR count as caught up now, and the others as never.
        let is_new_epoch = previous.as_ref().is_none_or(|previous| previous.leader_epoch < leader_epoch);
        if is_new_epoch {
            for follower in &mut followers {
                let since_ms = if isr.contains(&follower.id) { now_ms } else { NEVER_MS };
                follower.caught_up_ms = since_ms;
                follower.wants_isr = false;
                if previous.is_some() {
                    follower.last_fetch_leader_end = log_end;
                    follower.last_fetch_ms = since_ms;
                }
            }
        }

        let epoch_start = match &previous {
            Some(previous) if !is_new_epoch => previous.epoch_start,
            Some(_) | None => log_end,
        };
        let replication_factor = replicas.iter().filter(|id| !adding.contains(id)).count();
        Self {
            node_id,
            leader_epoch,
            partition_epoch,
            epoch_start,
            followers,
            isr,
            offline,
            pending: None,
            replication_factor,
        }
    }

    /// Returns the id of this node.
    pub fn node_id(&self) -> NodeId {
        self.node_id
    }

    /// Returns the epoch of the leadership.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Returns the version of the partition's registration.
    pub fn partition_epoch(&self) -> i32 {
        self.partition_epoch
    }

    /// Returns the log end offset at the start of this epoch.
    pub fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// Returns the ISR that the controller has committed.
    pub fn isr(&self) -> &[NodeId] {
        &self.isr
    }

    /// True if the partition has other replicas.
    pub fn has_followers(&self) -> bool {
        !self.followers.is_empty()
    }

    /// True if the node is another replica of the partition.
    pub fn has_follower(&self, id: NodeId) -> bool {
        self.follower(id).is_some()
    }

    fn follower(&self, id: NodeId) -> Option<&FollowerProgress> {
        self.followers.iter().find(|follower| follower.id == id)
    }

    /// Returns the log start and end offsets of a follower, if they are known.
    pub fn follower_range(&self, id: NodeId) -> Option<(Offset, Offset)> {
        let follower = self.follower(id)?;
        (follower.log_end >= 0).then_some((follower.log_start.max(0), follower.log_end))
    }

    /// Returns the last time, on the monotonic clock, when a follower had all records.
    pub fn caught_up_ms(&self, id: NodeId) -> Option<i64> {
        let follower = self.follower(id)?;
        (follower.caught_up_ms > NEVER_MS).then_some(follower.caught_up_ms)
    }

    /// Returns the number of in-sync replicas, without those that the controller was asked to remove.
    pub fn in_sync(&self) -> usize {
        match &self.pending {
            Some(pending) if !pending.proposal.is_expansion => pending.proposal.isr.len(),
            Some(_) | None => self.isr.len(),
        }
    }

    /// True if fewer replicas are in sync than exist.
    pub fn is_under_replicated(&self) -> bool {
        self.in_sync() < self.replication_factor
    }

    /// Returns the number of in-sync replicas that `acks=all` needs: `min.insync.replicas`, but at most the
    /// number of replicas.
    pub fn min_isr(&self, min_insync_replicas: i32) -> usize {
        usize::try_from(min_insync_replicas).unwrap_or(1).min(self.followers.len() + 1)
    }

    /// True if writes with `acks=all` are refused.
    pub fn is_under_min_isr(&self, min_insync_replicas: i32) -> bool {
        self.isr.len() < self.min_isr(min_insync_replicas)
    }

    /// True if the maximal ISR is large enough for `min.insync.replicas`.
    pub fn has_enough_replicas(&self, min_insync_replicas: i32) -> bool {
        let joining = self.pending.as_ref().map_or(0, |pending| pending.joining.len());
        self.isr.len() + joining >= self.min_isr(min_insync_replicas)
    }

    /// Returns the maximal ISR, for the simulation to compare it with the controller's ISR.
    #[cfg(any(test, feature = "test-util"))]
    pub fn maximal_isr(&self) -> Vec<NodeId> {
        let joining = self.pending.iter().flat_map(|pending| &pending.joining);
        self.isr.iter().chain(joining).copied().collect()
    }

    fn is_in_maximal_isr(&self, id: NodeId) -> bool {
        self.isr.contains(&id) || self.pending.as_ref().is_some_and(|pending| pending.joining.contains(&id))
    }

    /// Returns the offset that all of the maximal ISR have reached, in a log that ends at `leader_end`;
    /// `None` if too few replicas are in sync. The caller never moves the high watermark back.
    pub fn high_watermark(&self, leader_end: Offset, context: &LeaderContext<'_>) -> Option<Offset> {
        if self.is_under_min_isr(context.min_insync_replicas) {
            return None;
        }

        let mut high_watermark = leader_end;
        for follower in &self.followers {
            if follower.log_end < high_watermark
                && self.holds_back_high_watermark(follower, leader_end, context)
            {
                high_watermark = follower.log_end;
            }
        }
        Some(high_watermark)
    }

    /// True for the maximal ISR, and for a replica that is about to join. Otherwise that could never catch up with a
    /// leader that is alone in the ISR.
    fn holds_back_high_watermark(
        &self,
        follower: &FollowerProgress,
        leader_end: Offset,
        context: &LeaderContext<'_>,
    ) -> bool {
        self.is_in_maximal_isr(follower.id)
            || (follower.is_caught_up(leader_end, context) && self.is_eligible(follower, context))
    }

    /// True if a fetch must not count: the follower is not in the ISR, and has only records that this leader has
    /// deleted and cannot compare. It drops them when it sees the log start.
    pub fn is_unverifiable(&self, fetch: &FollowerFetch, log_start: Offset) -> bool {
        fetch.offset == log_start
            && (0..log_start).contains(&fetch.log_start)
            && !self.is_in_maximal_isr(fetch.replica)
    }

    /// Records the fetch of a follower. Returns true if it can join the ISR, so that the caller should call
    /// [`Self::proposal`].
    ///
    /// # Errors
    /// `UNKNOWN_LEADER_EPOCH` for a broker that is not a replica in this node's metadata;
    /// `NOT_LEADER_OR_FOLLOWER` for a broker that has registered again since.
    pub fn fetched(
        &mut self,
        fetch: &FollowerFetch,
        high_watermark: Offset,
        context: &LeaderContext<'_>,
    ) -> Result<bool, ErrorCode> {
        let Some(index) = self.followers.iter().position(|follower| follower.id == fetch.replica) else {
            return Err(ErrorCode::UnknownLeaderEpoch);
        };

        let is_stale =
            context.brokers.alive_epoch(fetch.replica).is_some_and(|epoch| epoch > fetch.broker_epoch);
        if fetch.broker_epoch != ANY_BROKER_EPOCH && is_stale {
            return Err(ErrorCode::NotLeaderOrFollower);
        }

        self.followers[index].record_fetch(fetch, context.now_ms);
        let wants_isr =
            self.pending.is_none() && self.may_join(&self.followers[index], high_watermark, context);
        self.followers[index].wants_isr |= wants_isr;
        Ok(wants_isr)
    }

    /// True if a follower outside the ISR has all committed records and all of earlier epochs, and is eligible.
    fn may_join(
        &self,
        follower: &FollowerProgress,
        high_watermark: Offset,
        context: &LeaderContext<'_>,
    ) -> bool {
        !self.isr.contains(&follower.id)
            && follower.log_end >= high_watermark
            && follower.log_end >= self.epoch_start
            && self.is_eligible(follower, context)
    }

    /// True if the follower's replica is online, and the state of its broker lets it join an ISR.
    fn is_eligible(&self, follower: &FollowerProgress, context: &LeaderContext<'_>) -> bool {
        !self.offline.contains(&follower.id) && context.brokers.may_join(follower.id, follower.broker_epoch)
    }

    /// Returns the ISR change that the controller should make, if any. Candidates are added first; otherwise
    /// replicas that have lagged for too long are removed.
    pub fn proposal(
        &mut self,
        high_watermark: Offset,
        leader_end: Offset,
        context: &LeaderContext<'_>,
    ) -> Option<IsrProposal> {
        if self.pending.is_some() {
            return None;
        }

        let joining = self.take_joining(high_watermark, context);
        let is_expansion = !joining.is_empty();
        let mut members = self.isr.clone();
        if is_expansion {
            members.extend(&joining);
        } else {
            members.retain(|id| *id == self.node_id || self.is_follower_caught_up(*id, leader_end, context));
            if members.len() == self.isr.len() {
                return None;
            }
        }

        let isr =
            members.into_iter().map(|id| IsrMember { id, broker_epoch: self.broker_epoch(id) }).collect();
        let Self { leader_epoch, partition_epoch, .. } = *self;
        let proposal = IsrProposal { leader_epoch, partition_epoch, isr, is_expansion };
        self.pending = Some(UnconfirmedIsrChange { proposal: proposal.clone(), joining });
        Some(proposal)
    }

    /// Returns the followers that have qualified for the ISR at a fetch and still do. They need another fetch to qualify again.
    fn take_joining(&mut self, high_watermark: Offset, context: &LeaderContext<'_>) -> Vec<NodeId> {
        let joining = self
            .followers
            .iter()
            .filter(|follower| follower.wants_isr && self.may_join(follower, high_watermark, context))
            .map(|follower| follower.id)
            .collect();

        for follower in &mut self.followers {
            follower.wants_isr = false;
        }
        joining
    }

    fn is_follower_caught_up(&self, id: NodeId, leader_end: Offset, context: &LeaderContext<'_>) -> bool {
        self.follower(id).is_some_and(|follower| follower.is_caught_up(leader_end, context))
    }

    /// Returns the broker epoch of a follower's last fetch.
    fn broker_epoch(&self, id: NodeId) -> i64 {
        self.follower(id).and_then(|follower| follower.broker_epoch).unwrap_or(ANY_BROKER_EPOCH)
    }

    /// Handles the controller's response to a proposal.
    pub fn on_isr_response(
        &mut self,
        proposal: &IsrProposal,
        response: Result<IsrAccepted, ErrorCode>,
    ) -> IsrOutcome {
        if self.pending.as_ref().is_none_or(|pending| pending.proposal != *proposal) {
            return IsrOutcome::Stale;
        }

        match response {
            Ok(IsrAccepted { leader_epoch, partition_epoch, isr }) => {
                if leader_epoch != self.leader_epoch || partition_epoch < self.partition_epoch {
                    return IsrOutcome::Refused;
                }

                self.partition_epoch = partition_epoch;
                self.isr = isr;
                self.pending = None;
                IsrOutcome::Changed
            }
            // The controller did not make this change, and no other is pending, so the ISR is unchanged.
            Err(ErrorCode::OperationNotAttempted | ErrorCode::IneligibleReplica) => {
                self.pending = None;
                IsrOutcome::Refused
            }
            // The fate of the change is unknown, or this node is out of date. Until the metadata tells, the
            // maximal ISR counts.
            Err(
                ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::InvalidUpdateVersion
                | ErrorCode::InvalidRequest
                | ErrorCode::NewLeaderElected,
            ) => IsrOutcome::Refused,
            Err(_) => IsrOutcome::Retry,
        }
    }

    /// Returns the smallest log start of all live replicas. One with a full disk counts too, as it can be elected.
    pub fn low_watermark(&self, log_start: Offset, brokers: &RegisteredBrokers) -> Offset {
        let alive = self.followers.iter().filter(|follower| brokers.is_alive(follower.id));
        alive.map(|follower| follower.log_start).fold(log_start, Offset::min)
    }
}

#[cfg(test)]
mod tests;
