//! Metrics of consumer groups: states, committed offsets, and lag.

use tokio::time::timeout;

use super::count;
use crate::node::BrokerHandles;
use crate::node::lag::{self, COORDINATOR_TIMEOUT, Committed, Lag, Survey};
use klamm_base::metrics::{Sheet, table};
use klamm_base::types::TopicIdPartition;
use klamm_coordinator::group::counts::GroupCounts;
use klamm_coordinator::group::offsets::{FetchedPartition, FetchedTopic};
use klamm_metadata::Image;

/// Responses of the coordinators on this broker.
pub(super) struct Groups {
    survey: Survey,
    /// `None` if a partition is loading or stalled, as the totals would be too low.
    counts: Option<GroupCounts>,
}

/// Asks the coordinators.
pub(super) async fn ask(broker: &BrokerHandles) -> Groups {
    let (survey, counts) =
        tokio::join!(lag::survey(broker), timeout(COORDINATOR_TIMEOUT, broker.groups.counts()));
    Groups { counts: counts.ok().filter(|_| survey.lists_all_groups()), survey }
}

impl Groups {
    /// Reports the groups by state, and of each group its members, committed offsets and lag.
    pub(super) fn put_on(&self, sheet: &Sheet, broker: &BrokerHandles, image: &Image) {
        self.put_counts(sheet);
        for group in &self.survey.listed {
            sheet.put(&table::GROUP_MEMBERS, &[&group.group_id], count(group.members));
        }
        for Committed { group_id, topics, .. } in &self.survey.committed {
            for topic in topics {
                let Some(known) = image.topics.get(&topic.topic) else { continue };
                let behind = |committed: &FetchedPartition| {
                    let of = TopicIdPartition { topic_id: known.id, partition: committed.partition };
                    lag::of(broker, group_id, of)
                };
                put_topic(sheet, group_id, topic, behind);
            }
        }
    }

    fn put_counts(&self, sheet: &Sheet) {
        let Some(GroupCounts { classic, consumer, share, streams, offsets }) = &self.counts else { return };
        // Each state has a metric of its own, and a label of the metric of Kafka 4.4.
        for (metric, state, number) in [
            (&table::NUM_GROUPS_STABLE, "Stable", classic.stable),
            (&table::NUM_GROUPS_EMPTY, "Empty", classic.empty),
            (&table::NUM_GROUPS_DEAD, "Dead", classic.dead),
            (&table::NUM_GROUPS_PREPARING_REBALANCE, "PreparingRebalance", classic.preparing_rebalance),
            (&table::NUM_GROUPS_COMPLETING_REBALANCE, "CompletingRebalance", classic.completing_rebalance),
        ] {
            sheet.put(metric, &[], count(number));
            sheet.put(&table::CLASSIC_GROUP_COUNT, &[state], count(number));
        }
        for (metric, number) in [
            (&table::NUM_GROUPS, self.survey.listed.len()),
            (&table::NUM_OFFSETS, *offsets),
            (&table::OFFSET_COUNT, *offsets),
        ] {
            sheet.put(metric, &[], count(number));
        }
        for (protocol, number) in [
            ("classic", classic.total()),
            ("consumer", consumer.total()),
            ("share", share.total()),
            ("streams", streams.total()),
        ] {
            sheet.put(&table::GROUP_COUNT, &[protocol], count(number));
        }
        for (state, number) in [
            ("empty", consumer.empty),
            ("assigning", consumer.assigning),
            ("reconciling", consumer.reconciling),
            ("stable", consumer.stable),
            ("dead", 0),
        ] {
            sheet.put(&table::CONSUMER_GROUP_COUNT, &[state], count(number));
        }
        for (state, number) in [("empty", share.empty), ("stable", share.stable), ("dead", 0)] {
            sheet.put(&table::SHARE_GROUP_COUNT, &[state], count(number));
        }
        for (state, number) in [
            ("empty", streams.empty),
            ("not_ready", streams.not_ready),
            ("assigning", streams.assigning),
            ("reconciling", streams.reconciling),
            ("stable", streams.stable),
            ("dead", 0),
        ] {
            sheet.put(&table::STREAMS_GROUP_COUNT, &[state], count(number));
        }
    }
}

/// Reports the committed offsets of a group in a topic. Sums are reported only if all their parts are known.
fn put_topic(
    sheet: &Sheet,
    group_id: &str,
    topic: &FetchedTopic,
    behind: impl Fn(&FetchedPartition) -> Option<Lag>,
) {
    let (mut offsets, mut lags) = (0, Some(0));
    for committed in &topic.partitions {
        let number = committed.partition.to_string();
        let labels = [group_id, &topic.topic, &number];
        let behind = behind(committed);
        sheet.put(&table::GROUP_CURRENT_OFFSET, &labels, committed.offset);
        if let Some(Lag { records, ms }) = &behind {
            sheet.put(&table::GROUP_LAG, &labels, *records);
            if let Some(ms) = ms {
                sheet.put(&table::GROUP_LAG_MS, &labels, *ms);
            }
        }
        offsets += committed.offset;
        lags = lags.zip(behind).map(|(all, behind)| all + behind.records);
    }
    sheet.put(&table::GROUP_CURRENT_OFFSET_SUM, &[group_id, &topic.topic], offsets);
    if let Some(lags) = lags {
        sheet.put(&table::GROUP_LAG_SUM, &[group_id, &topic.topic], lags);
    }
}
