//! Asks the leaders whether the deleted offsets that groups had yet to read had any committed record.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::queries::query_leaders;
use super::ranges::leader_of;
use crate::node::BrokerHandles;
use klamm_activity::positions::{GroupObservation, Observation};
use klamm_activity::{QUERY_PLACES_MAX, QueriedPartition, Query};
use klamm_base::types::{NodeId, Offset, TopicIdPartition};
use klamm_metadata::MetadataImage;

/// Fills in what the leaders report in time. The ranges must have been read before, so that the reports cover every
/// deleted offset.
pub(super) async fn add(broker: &BrokerHandles, image: &MetadataImage, groups: &mut [GroupObservation]) {
    let mut rows = rows_with_deletions(broker, groups);

    let partitions: BTreeSet<TopicIdPartition> = rows.iter().map(|row| row.partition).collect();
    let mut by_leader = BTreeMap::<NodeId, Vec<TopicIdPartition>>::new();
    for partition in partitions {
        if let Some(leader) = leader_of(image, partition) {
            by_leader.entry(leader).or_default().push(partition);
        }
    }

    let mut reported = BTreeMap::new();
    for (chunk, report) in query_leaders(broker, image, &by_leader, QUERY_PLACES_MAX, query_for).await {
        reported.extend(chunk.iter().zip(report.committed_ends));
    }
    for row in &mut rows {
        row.committed_end = reported.get(&row.partition).copied().flatten();
    }
}

/// The rows whose log has lost offsets from their position on since the last update.
fn rows_with_deletions<'groups>(
    broker: &BrokerHandles,
    groups: &'groups mut [GroupObservation],
) -> Vec<&'groups mut Observation> {
    let mut rows = Vec::new();
    for group in groups {
        let table = broker.activity.lags.table.lock();
        for row in &mut group.partitions {
            if table.needs_committed_end(&group.group_id, row) {
                rows.push(row);
            }
        }
    }
    rows
}

fn query_for(partitions: &[TopicIdPartition]) -> Query {
    let partitions = partitions.iter().map(|of| (of.topic_id.as_u64_pair(), of.partition)).collect();
    Query { partitions, ..Query::default() }
}

/// Responds to [`Query::partitions`].
pub(super) fn committed_ends_here(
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
