//! Gets the start and end offsets of the partitions that groups read from their leaders.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use futures_util::future::join_all;

use super::LEADER_TIMEOUT_MS;
use crate::node::BrokerHandles;
use crate::node::end_offsets::ask_leader;
use klamm_activity::positions::{GroupObservation, LogRange, Observation};
use klamm_base::types::{NodeId, Offset, TopicIdPartition, TopicPartition};
use klamm_client::offsets::{EARLIEST, LATEST};
use klamm_metadata::MetadataImage;

/// Partition that another broker leads.
struct RemotePartition {
    name: TopicPartition,
    /// Lowest position of a group in it.
    lowest: Offset,
}

type RemotePartitions = BTreeMap<TopicIdPartition, RemotePartition>;

pub(super) fn leader_of(image: &MetadataImage, of: TopicIdPartition) -> Option<NodeId> {
    Some(image.topics.by_id(of.topic_id)?.partition(of.partition)?.leader)
}

/// Fills in the ranges that the leaders report in time.
pub(super) async fn add(broker: &BrokerHandles, image: &MetadataImage, groups: &mut [GroupObservation]) {
    let mut by_leader = BTreeMap::<NodeId, RemotePartitions>::new();
    for group in groups.iter_mut() {
        for row in &mut group.partitions {
            match leader_of(image, row.partition) {
                Some(leader) if leader == broker.node_id => row.log = own_range(broker, row.partition),
                Some(leader) => add_remote(by_leader.entry(leader).or_default(), row),
                None => {}
            }
        }
    }
    if by_leader.is_empty() {
        return;
    }

    let mut requests = Vec::new();
    for (leader, partitions) in by_leader {
        requests.push(remote_ranges(broker, image, leader, partitions));
    }
    let ranges: HashMap<TopicIdPartition, LogRange> =
        join_all(requests).await.into_iter().flatten().collect();
    for group in groups {
        for row in &mut group.partitions {
            row.log = row.log.or_else(|| ranges.get(&row.partition).copied());
        }
    }
}

fn own_range(broker: &BrokerHandles, of: TopicIdPartition) -> Option<LogRange> {
    let offsets = broker.logs.get(of.topic_id, of.partition)?.offsets();
    Some(LogRange { start: offsets.log_start, end: offsets.high_watermark })
}

fn add_remote(partitions: &mut RemotePartitions, observation: &Observation) {
    let position = observation.lowest_position();
    let partition = partitions.entry(observation.partition).or_insert_with(|| {
        let topic = Arc::clone(&observation.topic);
        let name = TopicPartition { topic, partition: observation.partition.partition };
        RemotePartition { name, lowest: position }
    });
    partition.lowest = partition.lowest.min(position);
}

/// Asks for a start offset only if a group is behind. Otherwise it cannot matter, and is taken as 0.
async fn remote_ranges(
    broker: &BrokerHandles,
    image: &MetadataImage,
    leader: NodeId,
    partitions: RemotePartitions,
) -> Vec<(TopicIdPartition, LogRange)> {
    let peer = broker.offset_peers.to(image, leader);
    let names = partitions.values().map(|partition| partition.name.clone()).collect();
    let ends = ask_leader(peer.clone(), leader, names, LATEST, LEADER_TIMEOUT_MS).await;

    let mut ranges = Vec::new();
    let mut behind = BTreeMap::new();
    for (id, partition) in partitions {
        match ends.get(&partition.name) {
            Some(Ok(end)) if partition.lowest >= *end => ranges.push((id, LogRange { start: 0, end: *end })),
            Some(Ok(_)) => {
                behind.insert(partition.name, id);
            }
            Some(Err(_)) | None => {}
        }
    }
    if behind.is_empty() {
        return ranges;
    }

    let names = behind.keys().cloned().collect();
    let starts = ask_leader(peer, leader, names, EARLIEST, LEADER_TIMEOUT_MS).await;
    for (name, id) in behind {
        if let (Some(Ok(start)), Some(Ok(end))) = (starts.get(&name), ends.get(&name)) {
            ranges.push((id, LogRange { start: *start, end: *end }));
        }
    }
    ranges
}
