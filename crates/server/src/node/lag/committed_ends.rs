//! Asks the leaders whether the deleted offsets that groups had yet to read had any committed record.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use uuid::Uuid;

use super::ranges::leader_of;
use super::search::query_peer;
use crate::node::BrokerHandles;
use klamm_activity::positions::{GroupObservation, Observation};
use klamm_activity::{QUERY_PLACES_MAX, QueriedPartition, Query};
use klamm_base::types::{NodeId, Offset, TopicIdPartition};
use klamm_metadata::MetadataImage;

/// Fills in what the leaders report in time. The ranges must have been read before, so that the reports cover every
/// deleted offset.
pub(super) async fn add(broker: &BrokerHandles, image: &MetadataImage, groups: &mut [GroupObservation]) {
    let is_before_log = |row: &Observation| row.log.is_some_and(|log| row.lowest_position() < log.start);
    let mut rows: Vec<&mut Observation> =
        groups.iter_mut().flat_map(|group| &mut group.partitions).filter(|row| is_before_log(row)).collect();

    let partitions: BTreeSet<TopicIdPartition> = rows.iter().map(|row| row.partition).collect();
    let mut by_leader = BTreeMap::<NodeId, Vec<TopicIdPartition>>::new();
    for partition in partitions {
        if let Some(leader) = leader_of(image, partition) {
            by_leader.entry(leader).or_default().push(partition);
        }
    }

    let mut requests = Vec::new();
    for (leader, partitions) in &by_leader {
        for chunk in partitions.chunks(QUERY_PLACES_MAX) {
            requests.push(async move { (chunk, committed_ends_on(broker, image, *leader, chunk).await) });
        }
    }

    let mut reported = BTreeMap::new();
    for (chunk, offsets) in join_all(requests).await {
        reported.extend(chunk.iter().zip(offsets));
    }
    for row in &mut rows {
        row.committed_end = reported.get(&row.partition).copied().flatten();
    }
}

/// Returns one entry for each partition, or none if the node does not tell.
async fn committed_ends_on(
    broker: &BrokerHandles,
    image: &MetadataImage,
    node: NodeId,
    partitions: &[TopicIdPartition],
) -> Vec<Option<Offset>> {
    let partitions: Vec<QueriedPartition> =
        partitions.iter().map(|of| (of.topic_id.as_u64_pair(), of.partition)).collect();
    if node == broker.node_id {
        return committed_ends_here(broker, &partitions);
    }

    let query = Query { partitions, ..Query::default() };
    query_peer(broker, image, node, &query).await.map(|report| report.committed_ends).unwrap_or_default()
}

/// Responds to [`Query::partitions`].
pub(crate) fn committed_ends_here(
    broker: &BrokerHandles,
    partitions: &[QueriedPartition],
) -> Vec<Option<Offset>> {
    let mut offsets = Vec::new();
    for ((high, low), partition) in partitions {
        let log = broker.logs.get(Uuid::from_u64_pair(*high, *low), *partition);
        offsets.push(log.map(|log| log.committed_end()));
    }
    offsets
}
