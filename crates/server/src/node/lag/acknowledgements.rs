//! Asks the leaders when share groups have last acknowledged records, and which ones are left.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::now;
use super::queries::query_leaders;
use crate::node::BrokerHandles;
use crate::node::share_offsets::ShareStateSummaries;
use klamm_activity::positions::{GroupObservation, ShareActivity, ShareEpochs, ShareLeaderReport};
use klamm_activity::{QUERY_GROUPS_MAX, Query};
use klamm_base::types::{NodeId, TopicIdPartition};
use klamm_metadata::MetadataImage;
use klamm_share_partition::in_flight::Acknowledgement;

/// A share group, by its index among the observed groups, and those of its partitions that one node leads.
struct LedPartitions {
    group_index: usize,
    group_id: Arc<str>,
    partitions: Vec<(TopicIdPartition, ShareEpochs)>,
}

/// Notes the acknowledgements that a member of a share group has made in a partition.
pub(crate) fn note_acknowledgements(
    broker: &BrokerHandles,
    group_id: &Arc<str>,
    partition: TopicIdPartition,
    acknowledgements: &[Acknowledgement],
) {
    if acknowledgements.iter().any(Acknowledgement::accepts_or_rejects) {
        broker.activity.lags.acknowledgements.lock().note(group_id, partition, now(broker).monotonic_ms);
    }
}

/// What this node knows of each of these share groups.
pub(super) fn acknowledgements_here(
    broker: &BrokerHandles,
    group_ids: &[String],
) -> Vec<Vec<ShareLeaderReport>> {
    let now_ms = now(broker).monotonic_ms;
    let mut by_group = BTreeMap::new();
    for group_id in group_ids {
        by_group.insert(
            group_id.as_str(),
            broker.activity.lags.acknowledgements.lock().reports(group_id, now_ms),
        );
    }

    for (key, first_unfinished) in broker.shares.first_unfinished(|group_id| by_group.contains_key(group_id))
    {
        let Some(reports) = by_group.get_mut(&*key.group_id) else { continue };
        let partition = TopicIdPartition { topic_id: key.topic_id, partition: key.partition };
        let report = reports.entry(partition).or_insert_with(|| ShareLeaderReport::empty(partition));
        report.first_unfinished = Some(first_unfinished);
    }

    let mut lists = Vec::new();
    for group_id in group_ids {
        let reports = by_group.remove(group_id.as_str()).unwrap_or_default();
        lists.push(reports.into_values().collect());
    }
    lists
}

/// Fills in what the leaders report in time. The positions of the groups must have been read before, so that the reports
/// include every acknowledgement that has moved them.
pub(super) async fn add(
    broker: &BrokerHandles,
    image: &MetadataImage,
    share_groups: &mut [GroupObservation],
    states: &BTreeMap<Arc<str>, ShareStateSummaries>,
) {
    let by_leader = partitions_by_leader(image, share_groups, states);

    for (chunk, report) in query_leaders(broker, image, &by_leader, QUERY_GROUPS_MAX, query_for).await {
        for (led, reports) in chunk.iter().zip(report.acknowledgements) {
            add_activity(&mut share_groups[led.group_index], led, reports);
        }
    }
}

fn add_activity(group: &mut GroupObservation, led: &LedPartitions, reports: Vec<ShareLeaderReport>) {
    let mut reported = BTreeMap::new();
    for report in reports {
        reported.insert((report.topic_id, report.partition), report);
    }

    for (partition, epochs) in &led.partitions {
        let key = (partition.topic_id.as_u64_pair(), partition.partition);
        let report = reported.remove(&key).unwrap_or_default();
        group.share_activity.insert(*partition, ShareActivity { epochs: *epochs, report });
    }
}

fn partitions_by_leader(
    image: &MetadataImage,
    groups: &[GroupObservation],
    states: &BTreeMap<Arc<str>, ShareStateSummaries>,
) -> BTreeMap<NodeId, Vec<LedPartitions>> {
    let mut by_leader = BTreeMap::<NodeId, Vec<LedPartitions>>::new();
    for (group_index, group) in groups.iter().enumerate() {
        let mut of_group = BTreeMap::<NodeId, Vec<_>>::new();
        for ((topic_id, index), state) in states.get(&group.group_id).into_iter().flatten() {
            let Some(partition) = image.topics.by_id(*topic_id).and_then(|topic| topic.partition(*index))
            else {
                continue;
            };
            let id = TopicIdPartition { topic_id: *topic_id, partition: *index };
            let epochs = ShareEpochs { state: state.state_epoch, leader: partition.leader_epoch };
            of_group.entry(partition.leader).or_default().push((id, epochs));
        }

        for (leader, partitions) in of_group {
            let group_id = Arc::clone(&group.group_id);
            by_leader.entry(leader).or_default().push(LedPartitions { group_index, group_id, partitions });
        }
    }
    by_leader
}

fn query_for(groups: &[LedPartitions]) -> Query {
    let share_groups = groups.iter().map(|group| group.group_id.to_string()).collect();
    Query { share_groups, ..Query::default() }
}
