//! Recovery of a leader that may lack committed records (the leader recovery state of KIP-704).
//!
//! If no replica is known to be complete, the controller elects the last leader, or any replica in an unclean
//! election, and marks the partition as recovering. Such a leader serves nobody yet. The fetches that it refuses tell
//! it where the logs of the other replicas end. If one of them is longer than its own, it hands the partition over to
//! that replica; otherwise it reports that it has recovered. Apache Kafka leads at once, and the others truncate.
//!
//! A log that has fetched only part of a compacted one counts by its end too. It may lack keys that a shorter log has, but that
//! log keeps them as a follower, whereas passing over the longer one would truncate committed records.
//!
//! A state machine without clock, network and disk.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use klamm_base::clock::MonotonicMs;
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TopicIdPartition};
use klamm_log::{ANY_BROKER_EPOCH, ReplicaFetch};
use klamm_metadata::command::IsrChange;
use klamm_metadata::image::{Image, NO_LEADER, PartitionImage};

/// Time after its election in which a last leader waits for replicas that are down. After a power loss, machines
/// boot at different speeds.
pub const ABSENT_WAIT_MS: i64 = 300_000;
/// Time after its election in which a leader waits for the fetches of active brokers.
pub const ACTIVE_WAIT_MS: i64 = 10_000;

/// End of a log. Of two logs, the one with the later epoch is the longer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// Last leader epoch in the log; -1 if there is none.
    pub epoch: LeaderEpoch,
    /// Log end offset.
    pub offset: Offset,
}

/// Logs of a partition, as far as its leader knows them.
#[derive(Clone, Copy, Debug)]
pub struct Logs<'a> {
    /// End of the leader's log.
    pub own: LogEnd,
    /// Last fetch of each replica in this leader epoch.
    pub fetches: &'a [ReplicaFetch],
    /// `unclean.leader.election.enable`, with which nobody waits for replicas that are down.
    pub unclean: bool,
}

/// Next step of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// These replicas may have a longer log.
    Wait(Vec<NodeId>),
    /// The request that ends the recovery is due.
    End(Outcome),
}

/// Result of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Replica that leads from now on.
    pub leader: NodeId,
    /// End of its log.
    pub end: LogEnd,
    /// Replicas that may have a longer log, and will truncate it.
    pub passed_over: Vec<NodeId>,
    /// Request to the controller.
    pub change: IsrChange,
}

#[derive(Clone, Copy, Debug)]
struct Recovery {
    leader_epoch: LeaderEpoch,
    elected_ms: MonotonicMs,
    /// True if a replica is gone and all others were there, so that the election needed no consent.
    is_of_survivors: bool,
    /// True once the controller has accepted a request.
    is_over: bool,
    /// False if the controller does not support handovers.
    can_hand_over: bool,
}

/// Recoveries of one broker process.
#[derive(Clone, Debug)]
pub struct Recoveries {
    node_id: NodeId,
    /// True after the first image with the registration of this process.
    is_registered: bool,
    /// Partitions that have waited for this broker since then, with their ELR and its broker epochs. For any other, an
    /// administrator chose availability.
    led_last: BTreeMap<TopicIdPartition, Vec<(NodeId, i64)>>,
    open: BTreeMap<TopicIdPartition, Recovery>,
}

impl Recoveries {
    /// Starts without recoveries.
    pub fn new(node_id: NodeId) -> Self {
        Self { node_id, is_registered: false, led_last: BTreeMap::new(), open: BTreeMap::new() }
    }

    /// Applies the changed topics of an image that contains the registration of this process; all topics at first.
    pub fn update(&mut self, image: &Image, topics: &BTreeSet<Uuid>, now_ms: MonotonicMs) {
        let node_id = self.node_id;
        let is_first = !std::mem::replace(&mut self.is_registered, true);
        self.open.retain(|key, recovery| {
            partition_of(image, *key).is_some_and(|partition| {
                // The same leader in the next epoch was confirmed by an administrator's unclean election.
                if partition.leader == node_id && partition.leader_epoch - 1 == recovery.leader_epoch {
                    *recovery = Recovery {
                        leader_epoch: partition.leader_epoch,
                        elected_ms: now_ms,
                        is_of_survivors: false,
                        ..*recovery
                    };
                    self.led_last.remove(key);
                }
                partition.is_recovering_leader(node_id) && partition.leader_epoch == recovery.leader_epoch
            })
        });
        for topic in topics.iter().filter_map(|id| image.topics.by_id(*id)) {
            for (number, partition) in topic.partitions() {
                let key = TopicIdPartition { topic_id: topic.id, partition: number };
                let is_unled = [NO_LEADER, node_id].contains(&partition.leader);
                if is_first
                    && is_unled
                    && (partition.recovering || partition.last_known_elr.first() == Some(&node_id))
                {
                    let registered = |id: &NodeId| Some((*id, image.brokers.get(id)?.epoch));
                    // A member of the ELR is elected without an administrator.
                    let elr = partition.elr.iter().filter(|_| !partition.elr.contains(&node_id));
                    self.led_last.insert(key, elr.filter_map(registered).collect());
                } else if partition.leader != NO_LEADER && !partition.is_recovering_leader(node_id) {
                    self.led_last.remove(&key);
                }
                if partition.is_recovering_leader(node_id) {
                    let (survivors, gone): (Vec<NodeId>, Vec<NodeId>) =
                        partition.replicas.iter().partition(|id| image.may_have_log(partition, **id));
                    self.open.entry(key).or_insert(Recovery {
                        leader_epoch: partition.leader_epoch,
                        elected_ms: now_ms,
                        is_of_survivors: !gone.is_empty()
                            && survivors.iter().all(|id| image.can_lead(partition, *id)),
                        is_over: false,
                        can_hand_over: true,
                    });
                }
            }
        }
    }

    /// Partitions that are recovering.
    pub fn partitions(&self) -> Vec<TopicIdPartition> {
        self.open.keys().copied().collect()
    }

    /// Returns the next step for a partition in the last image; `None` if there is nothing left to do.
    pub fn step(
        &self,
        image: &Image,
        key: TopicIdPartition,
        logs: Logs<'_>,
        now_ms: MonotonicMs,
    ) -> Option<Step> {
        let (recovery, partition) = (self.open.get(&key)?, partition_of(image, key)?);
        if recovery.is_over {
            return None;
        }
        // A broker that has restarted since its fetch may have lost records.
        let end_of = |id: NodeId| {
            let epochs = [ANY_BROKER_EPOCH, image.brokers.get(&id)?.epoch];
            let is_current =
                |fetch: &&ReplicaFetch| fetch.replica == id && epochs.contains(&fetch.broker_epoch);
            let fetch = logs.fetches.iter().find(is_current)?;
            Some(LogEnd { epoch: fetch.last_fetched_epoch, offset: fetch.offset })
        };
        let is_other = |id: &NodeId| *id != self.node_id && image.brokers.contains_key(id);
        let others = || partition.replicas.iter().copied().filter(is_other);
        let (mut leader, mut end) = (self.node_id, logs.own);
        for id in others().filter(|id| recovery.can_hand_over && image.can_lead(partition, *id)) {
            if let Some(longer) = end_of(id).filter(|other| *other > end) {
                (leader, end) = (id, longer);
            }
        }
        let passed_over: Vec<NodeId> =
            others().filter(|id| end_of(*id).is_none_or(|other| other > end)).collect();
        // The controller elects the last leader only after every ELR member has registered again as unclean.
        let is_unchanged =
            |(id, epoch): &(NodeId, i64)| image.brokers.get(id).is_some_and(|broker| broker.epoch == *epoch);
        let waits_for_absent = !logs.unclean
            && (recovery.is_of_survivors
                || self.led_last.get(&key).is_some_and(|elr| !elr.iter().any(is_unchanged)))
            && now_ms - recovery.elected_ms < ABSENT_WAIT_MS;
        let waits_for_active = now_ms - recovery.elected_ms < ACTIVE_WAIT_MS;
        let is_awaited = |id: &NodeId| {
            (waits_for_absent && image.may_have_log(partition, *id))
                || (waits_for_active && image.can_lead(partition, *id))
        };
        let awaited: Vec<NodeId> = passed_over.iter().copied().filter(is_awaited).collect();
        if recovery.can_hand_over && !awaited.is_empty() {
            return Some(Step::Wait(awaited));
        }
        let change = IsrChange {
            topic_id: key.topic_id,
            partition: key.partition,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: vec![(leader, image.brokers.get(&leader)?.epoch)],
            recovering: false,
        };
        Some(Step::End(Outcome { leader, end, passed_over, change }))
    }

    /// Processes the controller's response to a request; returns true if it was accepted.
    pub fn answered(&mut self, change: &IsrChange, error: Option<ErrorCode>) -> bool {
        let is_accepted = error.is_none_or(|code| code == ErrorCode::NewLeaderElected);
        let key = TopicIdPartition { topic_id: change.topic_id, partition: change.partition };
        if let Some(recovery) =
            self.open.get_mut(&key).filter(|open| open.leader_epoch == change.leader_epoch)
        {
            recovery.is_over |= is_accepted;
            recovery.can_hand_over &= error != Some(ErrorCode::InvalidRequest);
        }
        is_accepted
    }
}

pub fn partition_of(image: &Image, key: TopicIdPartition) -> Option<&PartitionImage> {
    image.topics.by_id(key.topic_id)?.partition(key.partition)
}
