//! Failed consumers of groups that other nodes coordinate.
//!
//! A consumer that has dropped out of its group never contacts a new coordinator. So each coordinator tells the nodes that
//! can succeed it. A copy that is out of date does no harm: it applies only to a group that has not committed since.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{LossSeries, Now};
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{Offset, TopicIdPartition};

/// Number of partitions for which a node keeps the failed consumers of other coordinators.
const HANDOVERS_MAX: usize = 20_000;

/// A partition whose consumer has failed and is expected back. Nodes exchange it, so fields may be added but not changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedConsumer {
    pub group: String,
    pub topic: String,
    /// The two halves of the topic's id.
    pub topic_id: (u64, u64),
    pub partition: i32,
    /// Where the group stands.
    pub offset: Offset,
    pub is_committed: bool,
    pub waited_ms: i64,
    /// Time for which the consumer is still expected. A negative one retracts an earlier handover.
    pub expected_for_ms: i64,
    /// The longest time between two starts, if it is in a crash loop.
    pub loop_pause_ms: Option<i64>,
    /// Set if it keeps losing records.
    pub losses: Option<LossSeries>,
    pub share_state_epoch: Option<i32>,
}

#[derive(Debug)]
pub(super) struct Handover {
    pub(super) consumer: FailedConsumer,
    received_ms: MonotonicMs,
}

impl Handover {
    pub(super) fn expected_until_ms(&self) -> MonotonicMs {
        self.received_ms + self.consumer.expected_for_ms
    }
}

#[derive(Debug, Default)]
pub(super) struct Handovers {
    groups: BTreeMap<Arc<str>, BTreeMap<TopicIdPartition, Handover>>,
}

impl Handovers {
    pub(super) fn add(&mut self, consumers: Vec<FailedConsumer>, now: Now) {
        self.drop_expired(now);
        let mut count: usize = self.groups.values().map(BTreeMap::len).sum();

        for consumer in consumers {
            let (high, low) = consumer.topic_id;
            let partition =
                TopicIdPartition { topic_id: Uuid::from_u64_pair(high, low), partition: consumer.partition };
            let is_new = self.groups.get(&*consumer.group).is_none_or(|kept| !kept.contains_key(&partition));
            if is_new && count >= HANDOVERS_MAX {
                continue;
            }

            let of_group = self.groups.entry(consumer.group.as_str().into()).or_default();
            of_group.insert(partition, Handover { consumer, received_ms: now.monotonic_ms });
            count += usize::from(is_new);
        }
        self.drop_expired(now);
    }

    pub(super) fn group_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.keys()
    }

    pub(super) fn of_group(&self, group_id: &str) -> impl Iterator<Item = (&TopicIdPartition, &Handover)> {
        self.groups.get(group_id).into_iter().flatten()
    }

    pub(super) fn take(&mut self, group_id: &str, partition: TopicIdPartition) -> Option<Handover> {
        self.groups.get_mut(group_id)?.remove(&partition)
    }

    pub(super) fn remove(&mut self, group_id: &str) -> Vec<FailedConsumer> {
        let partitions = self.groups.remove(group_id).unwrap_or_default();
        partitions.into_values().map(|handover| handover.consumer).collect()
    }

    pub(super) fn drop_expired(&mut self, now: Now) {
        self.groups.retain(|_, partitions| {
            partitions.retain(|_, handover| handover.expected_until_ms() >= now.monotonic_ms);
            !partitions.is_empty()
        });
    }
}
