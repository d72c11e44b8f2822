//! Role of this node for a partition: leader, follower, member of the quorum, or none. Also the leader's
//! handling of follower fetches.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::leadership::{
    Brokers, FollowerFetch, IsrAccepted, IsrOutcome, IsrProposal, LeaderAssignment, LeaderContext, Leadership,
};
use super::manager::LogManager;
use super::partition::{Inner, Partition, compare_epochs, put_epochs};
use super::state::PartitionState;
use super::types::{Acks, AppendError};
use super::watch::Watch;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{LeaderEpoch, NodeId, Offset};
use klamm_storage::{Durability, Key, Ops};

/// Assignment as a follower, from the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FollowerAssignment {
    /// Current leader; `None` if the partition has none.
    pub leader: Option<NodeId>,
    /// Epoch of that leader.
    pub leader_epoch: LeaderEpoch,
    /// Version of the partition's registration.
    pub partition_epoch: i32,
}

/// Fetch request of a follower for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaFetch {
    pub replica: NodeId,
    /// Broker epoch of the follower, or [`ANY_BROKER_EPOCH`](super::ANY_BROKER_EPOCH) if the request has
    /// none.
    pub broker_epoch: i64,
    /// Log end offset of the follower.
    pub offset: Offset,
    /// Log start offset of the follower, or -1 if the request has none.
    pub log_start: Offset,
    /// Leader epoch that the follower knows, or -1 if the request has none.
    pub current_leader_epoch: LeaderEpoch,
    /// Epoch of the follower's last record, or -1 if the request has none or its log is empty.
    pub last_fetched_epoch: LeaderEpoch,
}

/// State of a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Follower {
    leader: Option<NodeId>,
    partition_epoch: i32,
    /// High watermark of the leader's last response.
    pub high_watermark: Offset,
    /// Last fetch of each replica while this node is elected but has not recovered; empty otherwise.
    refused: BTreeMap<NodeId, Option<ReplicaFetch>>,
}

/// Role of this node for a partition.
#[derive(Clone, Debug)]
pub enum Role {
    Leader(Leadership),
    Follower(Follower),
    /// The quorum determines the high watermark.
    Quorum {
        high_watermark: Offset,
    },
    /// No role was assigned yet.
    Offline,
}

impl Role {
    /// Returns the role before the first assignment. A log that is committed up to its end may belong to a
    /// standalone node.
    pub(crate) fn of_stored(state: &PartitionState) -> Self {
        if state.high_watermark == state.log_end { Self::Leader(Leadership::alone()) } else { Self::Offline }
    }

    /// True when everything stored is committed.
    pub fn is_alone(&self) -> bool {
        matches!(self, Self::Leader(leadership) if !leadership.has_followers())
    }

    pub fn leadership(&self) -> Option<&Leadership> {
        match self {
            Self::Leader(leadership) => Some(leadership),
            Self::Follower(_) | Self::Quorum { .. } | Self::Offline => None,
        }
    }

    /// Fetches of the replicas, if this node awaits its recovery.
    fn refused(&self) -> Option<&BTreeMap<NodeId, Option<ReplicaFetch>>> {
        match self {
            Self::Follower(follower) => Some(&follower.refused).filter(|refused| !refused.is_empty()),
            Self::Leader(_) | Self::Quorum { .. } | Self::Offline => None,
        }
    }

    fn partition_epoch(&self) -> i32 {
        match self {
            Self::Leader(leadership) => leadership.partition_epoch(),
            Self::Follower(follower) => follower.partition_epoch,
            Self::Quorum { .. } | Self::Offline => -1,
        }
    }

    /// Checks that this node may append records and assign offsets to them.
    pub(crate) fn check_append(
        &self,
        acks: Acks,
        min_insync_replicas: i32,
        partition: &str,
    ) -> Result<(), AppendError> {
        match self {
            Self::Leader(leadership) => {
                if acks == Acks::InSync && leadership.is_under_min_isr(min_insync_replicas) {
                    let message = format!(
                        "The size of the current ISR {:?} is insufficient to satisfy the min.isr requirement of {} \
                         for partition {partition}",
                        leadership.isr(),
                        leadership.min_isr(min_insync_replicas)
                    );
                    return Err(AppendError::with(ErrorCode::NotEnoughReplicas, message));
                }
                Ok(())
            }
            Self::Quorum { .. } => Ok(()),
            Self::Follower(_) | Self::Offline => {
                let message = format!("This node is not the leader of partition {partition}");
                Err(AppendError::with(ErrorCode::NotLeaderOrFollower, message))
            }
        }
    }

    /// Checks that records below the high watermark are on at least `min.insync.replicas` replicas.
    pub(crate) fn check_committed(&self, min_insync_replicas: i32) -> Result<(), ErrorCode> {
        match self {
            Self::Leader(leadership) if !leadership.has_enough_replicas(min_insync_replicas) => {
                Err(ErrorCode::NotEnoughReplicasAfterAppend)
            }
            Self::Leader(_) | Self::Quorum { .. } => Ok(()),
            Self::Follower(_) | Self::Offline => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}

fn not_leader() -> ApiError {
    ErrorCode::NotLeaderOrFollower.into()
}

/// Partitions that this node leads and that have a follower which can join the ISR.
#[derive(Default)]
pub struct IsrCandidates {
    partitions: Mutex<Vec<Arc<Partition>>>,
    asked: Notify,
}

/// Number of ISR changes of all partitions that this node led.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IsrChanges {
    /// Changes that added replicas.
    pub expands: u64,
    /// Changes that removed replicas.
    pub shrinks: u64,
    /// Changes that the controller refused.
    pub failures: u64,
}

impl LogManager {
    pub fn isr_changes(&self) -> IsrChanges {
        *self.shared().isr_changes.lock()
    }

    /// Sets the registered brokers, which determine the replicas that can join an ISR.
    pub fn set_brokers(&self, brokers: Brokers) {
        self.shared().brokers.store(Arc::new(brokers));
    }

    /// Waits until followers can join an ISR, and returns their partitions. Call [`Partition::isr_proposal`]
    /// for each. Only one task may wait.
    pub async fn isr_candidates(&self) -> Vec<Arc<Partition>> {
        let isr_candidates = &self.shared().isr_candidates;
        loop {
            let asked = std::mem::take(&mut *isr_candidates.partitions.lock());
            if !asked.is_empty() {
                return asked;
            }
            isr_candidates.asked.notified().await;
        }
    }
}

impl Partition {
    /// Makes this node the leader, or updates its assignment. Returns false, and changes nothing, if a later
    /// assignment is known.
    pub fn lead(&self, leading: LeaderAssignment) -> bool {
        let now_ms = self.shared.clock.pace().steady_ms();
        let mut inner = self.inner.lock();
        if inner.is_deleted || leading.partition_epoch < inner.role.partition_epoch() {
            return false;
        }
        let (epoch, log_end) = (leading.leader_epoch, inner.log_end);
        let previous = match std::mem::replace(&mut inner.role, Role::Offline) {
            // A leadership without metadata has no state of followers to keep.
            Role::Leader(leadership) if leadership.partition_epoch() >= 0 => Some(leadership),
            Role::Leader(_) | Role::Follower(_) | Role::Quorum { .. } | Role::Offline => None,
        };
        inner.role = Role::Leader(Leadership::begin(previous, leading, log_end, now_ms));
        inner.producers.clear_all_early();
        self.lead_with_gaps(&mut inner);
        self.begin_epoch(&mut inner, epoch);
        self.advance_high_watermark(&mut inner);
        // A replica that a deletion waits for may be offline now.
        self.complete_deletions(&mut inner);
        inner.wake();
        true
    }

    /// Makes this node a follower. Returns true if the leader epoch is new, so that fetching must restart.
    pub fn follow(&self, following: FollowerAssignment) -> bool {
        let FollowerAssignment { leader, leader_epoch, partition_epoch } = following;
        let mut inner = self.inner.lock();
        if inner.is_deleted || partition_epoch < inner.role.partition_epoch() {
            return false;
        }
        let is_new = leader_epoch > inner.leader_epoch || !matches!(inner.role, Role::Follower(_));
        // A running write still needs the leader's value, which a fetch session does not repeat.
        let high_watermark = match &inner.role {
            Role::Follower(known) if !is_new => known.high_watermark,
            Role::Follower(_) | Role::Leader(_) | Role::Quorum { .. } | Role::Offline => inner.high_watermark,
        };
        inner.role =
            Role::Follower(Follower { leader, partition_epoch, high_watermark, refused: BTreeMap::new() });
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
        let known = inner.role.refused().filter(|_| leader_epoch == inner.leader_epoch);
        let last = |id: &NodeId| known.and_then(|known| *known.get(id)?);
        let refused = replicas.iter().map(|id| (*id, last(id))).collect();
        let high_watermark = inner.high_watermark;
        inner.role = Role::Follower(Follower { leader: None, partition_epoch, high_watermark, refused });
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
        inner.role.refused().into_iter().flat_map(BTreeMap::values).flatten().copied().collect()
    }

    /// Removes the role of this node, for a partition that it has no part in or a broker that stops.
    pub fn offline(&self) {
        let mut inner = self.inner.lock();
        inner.role = Role::Offline;
        self.resign(&mut inner);
    }

    /// Leaves the high watermark to the quorum, which sets it by [`Self::set_high_watermark`].
    pub fn follow_quorum(&self) {
        let mut inner = self.inner.lock();
        let high_watermark = inner.high_watermark;
        inner.role = Role::Quorum { high_watermark };
    }

    /// Sets the high watermark of the quorum. It takes effect as far as the log is stored.
    pub fn set_high_watermark(&self, offset: Offset) {
        let mut inner = self.inner.lock();
        if let Role::Quorum { high_watermark } = &mut inner.role {
            *high_watermark = offset.max(*high_watermark);
            self.advance_high_watermark(&mut inner);
        }
    }

    /// Fails all callers that wait for this node as the leader.
    fn resign(&self, inner: &mut Inner) {
        inner.leaderships_ended += 1;
        inner.commits.fail(ErrorCode::NotLeaderOrFollower);
        inner.deletions.fail(ErrorCode::NotLeaderOrFollower);
        inner.wake();
    }

    /// Starts a leader epoch at the end of the log, unless it is the latest already.
    fn begin_epoch(&self, inner: &mut Inner, epoch: LeaderEpoch) {
        if epoch < inner.leader_epoch || inner.epochs.latest() == Some(epoch) {
            return;
        }
        inner.leader_epoch = epoch;
        let log_end = inner.log_end;
        let changes = inner.epochs.assign(epoch, log_end);
        let mut ops = Ops::new();
        put_epochs(&mut ops, self.id(), changes);
        ops.put(&Key::PartitionState { partition: self.id() }, inner.state().encode());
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

    /// Checks whether an append with `acks=all` would be accepted now.
    ///
    /// # Errors
    /// `NOT_ENOUGH_REPLICAS` when fewer than `min.insync.replicas` are in sync, `NOT_LEADER_OR_FOLLOWER` when
    /// this node is not the leader.
    pub fn may_append_in_sync(&self) -> Result<(), AppendError> {
        let min_insync_replicas = self.log_config().min_insync_replicas;
        self.inner.lock().role.check_append(Acks::InSync, min_insync_replicas, self.name())
    }

    /// True when this node is the leader.
    pub fn is_leader(&self) -> bool {
        matches!(self.inner.lock().role, Role::Leader(_))
    }

    /// Returns the leader if this node is a follower.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.inner.lock().role {
            Role::Follower(follower) => follower.leader,
            Role::Leader(_) | Role::Quorum { .. } | Role::Offline => None,
        }
    }

    /// True when a new leader does not know yet whether records of earlier epochs are committed. The high
    /// watermark may then be lower than what consumers have seen.
    pub fn is_high_watermark_uncertain(&self) -> bool {
        let inner = self.inner.lock();
        inner.role.leadership().is_some_and(|leadership| leadership.epoch_start() > inner.high_watermark)
    }

    /// Returns the latest leader epoch that has started in this log; `None` in an empty log.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.inner.lock().epochs.latest()
    }

    /// Calls `read` with the leader's state; `None` when this node is not the leader.
    pub fn leading<R>(&self, read: impl FnOnce(&Leadership, &LeaderContext<'_>) -> R) -> Option<R> {
        let inner = self.inner.lock();
        let brokers = self.shared.brokers.load();
        inner.role.leadership().map(|leadership| read(leadership, &self.terms(&brokers)))
    }

    /// Handles the fetch of a follower. It may advance the high watermark and the low watermark, and make the
    /// follower a candidate for the ISR. If the follower's log diverges from this one, changes nothing and
    /// returns the last common epoch with its end offset here.
    /// # Errors
    /// Those of [`Self::check_leader_epoch`]; `NOT_LEADER_OR_FOLLOWER` when this node is not the leader or
    /// the follower's broker has registered again; `UNKNOWN_LEADER_EPOCH` for a broker that is not a replica
    /// in this node's metadata; `OFFSET_OUT_OF_RANGE` for an offset that this log does not have.
    pub fn replica_fetch(
        self: &Arc<Self>,
        fetch: &ReplicaFetch,
    ) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
        let mut inner = self.inner.lock();
        compare_epochs(fetch.current_leader_epoch, inner.leader_epoch)?;
        if let Role::Follower(follower) = &mut inner.role
            && let Some(last) = follower.refused.get_mut(&fetch.replica)
        {
            *last = Some(*fetch);
        }
        let brokers = self.shared.brokers.load();
        let Inner { high_watermark, log_start, log_end, stored_end, .. } = *inner;
        let offset = fetch.offset;
        let diverging = inner.epochs.diverging(fetch.last_fetched_epoch, offset, &(log_start..=log_end));
        let Role::Leader(leadership) = &mut inner.role else { return Err(ErrorCode::NotLeaderOrFollower) };
        if !leadership.has_follower(fetch.replica) {
            // Without an epoch it is unknown which of the two is out of date.
            let is_old = fetch.current_leader_epoch < 0;
            return Err(if is_old { ErrorCode::NotLeaderOrFollower } else { ErrorCode::UnknownLeaderEpoch });
        }
        if let Some(diverging) = diverging? {
            return Ok(Some(diverging));
        }
        if offset < log_start || offset > log_end {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let &ReplicaFetch { replica, broker_epoch, log_start: replica_start, .. } = fetch;
        let noted =
            FollowerFetch { replica, broker_epoch, offset, log_start: replica_start, leader_end: stored_end };
        if leadership.is_unverifiable(&noted, log_start) {
            return Ok(None);
        }
        let wants_isr = leadership.fetched(&noted, high_watermark, &self.terms(&brokers))?;
        self.advance_high_watermark(&mut inner);
        self.complete_deletions(&mut inner);
        drop(inner);
        if wants_isr {
            self.shared.isr_candidates.partitions.lock().push(Arc::clone(self));
            self.shared.isr_candidates.asked.notify_one();
        }
        Ok(None)
    }

    /// Returns the ISR change that the controller should make, if any. No other is proposed until
    /// [`Self::on_isr_response`].
    pub fn isr_proposal(&self) -> Option<IsrProposal> {
        let mut inner = self.inner.lock();
        if !inner.role.leadership().is_some_and(Leadership::has_followers) {
            return None;
        }
        // A replica that holds back the high watermark may have lagged for too long.
        self.advance_high_watermark(&mut inner);
        let (high_watermark, stored_end) = (inner.high_watermark, inner.stored_end);
        let brokers = self.shared.brokers.load();
        let Role::Leader(leadership) = &mut inner.role else { return None };
        leadership.proposal(high_watermark, stored_end, &self.terms(&brokers))
    }

    /// Handles the controller's response to a proposal.
    pub fn on_isr_response(
        &self,
        proposal: &IsrProposal,
        answer: Result<IsrAccepted, ErrorCode>,
    ) -> IsrOutcome {
        let mut inner = self.inner.lock();
        let Role::Leader(leadership) = &mut inner.role else { return IsrOutcome::Stale };
        let is_accepted = answer.is_ok();
        let outcome = leadership.on_isr_response(proposal, answer);
        let mut changes = self.shared.isr_changes.lock();
        match outcome {
            IsrOutcome::Refused | IsrOutcome::Retry => changes.failures += 1,
            IsrOutcome::Stale if !is_accepted => {}
            // The metadata may bring an accepted change before the response does.
            IsrOutcome::Changed | IsrOutcome::Stale if proposal.is_expansion => changes.expands += 1,
            IsrOutcome::Changed | IsrOutcome::Stale => changes.shrinks += 1,
        }
        drop(changes);
        // The high watermark may depend on fewer replicas now.
        self.advance_high_watermark(&mut inner);
        outcome
    }

    /// Waits until the high watermark reaches an offset that was appended in this leadership.
    pub(crate) async fn wait_for_high_watermark(
        &self,
        offset: Offset,
        leaderships_ended: u32,
    ) -> Result<(), ApiError> {
        let receiver = {
            let mut inner = self.inner.lock();
            if inner.leaderships_ended != leaderships_ended || inner.is_deleted {
                return Err(not_leader());
            }
            let min_insync_replicas = self.config_now().1.min_insync_replicas;
            if inner.high_watermark >= offset {
                return inner.role.check_committed(min_insync_replicas).map_err(ApiError::from);
            }
            inner.commits.add(offset)
        };
        receiver.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)).map_err(ApiError::from)
    }

    /// Waits until the logs of all live replicas start at or above this offset.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` when this node is not the leader or stops leading.
    pub async fn wait_for_low_watermark(&self, offset: Offset) -> Result<(), ErrorCode> {
        let receiver = {
            let mut inner = self.inner.lock();
            if self.low_watermark_of(&inner)? >= offset {
                return Ok(());
            }
            inner.deletions.add(offset)
        };
        receiver.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
    }

    /// Returns the smallest log start of all live replicas.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` when this node is not the leader.
    pub fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        self.low_watermark_of(&self.inner.lock())
    }

    fn complete_deletions(&self, inner: &mut Inner) {
        if !inner.deletions.is_empty()
            && let Ok(low_watermark) = self.low_watermark_of(inner)
        {
            inner.deletions.complete_up_to(low_watermark, Ok(()));
        }
    }

    fn low_watermark_of(&self, inner: &Inner) -> Result<Offset, ErrorCode> {
        let leadership = inner.role.leadership().ok_or(ErrorCode::NotLeaderOrFollower)?;
        Ok(leadership.low_watermark(inner.log_start, &self.shared.brokers.load()))
    }

    /// Reports changes of the log end too, for replicas. See [`Partition::watch`].
    pub fn watch_end(&self, watch: &Arc<Watch>, number: u32) {
        self.inner.lock().end_watchers.add(Arc::downgrade(watch), number);
    }
}
