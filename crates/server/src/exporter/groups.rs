//! Metrics of consumer groups: states, committed offsets, and lag.
//!
//! The coordinators on this broker and the partition leaders are each asked once per scrape. Those that do not
//! respond in time are left out. The log end offset of a partition may be a few seconds old, but not older.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::history::History;
use crate::node::BrokerHandles;
use crate::node::end_offsets::end_offsets;
use klamm_base::clock::{MonotonicClock as _, MonotonicMs};
use klamm_base::metrics::{Sheet, table};
use klamm_base::types::{Offset, TopicIdPartition, TopicPartition};
use klamm_coordinator::Decision;
use klamm_coordinator::group::any_group::{GroupFilter, ListedGroup};
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::group::core::GroupCore;
use klamm_coordinator::group::counts::GroupCounts;
use klamm_coordinator::group::offsets::{FetchOffsets, FetchedPartition, FetchedTopic};
use klamm_metadata::Image;

/// Time that the coordinators on this broker get to respond. They answer after earlier writes, and so may wait for
/// disks and other brokers.
const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(500);
/// Time that other brokers get to respond.
pub(super) const LEADER_TIMEOUT_MS: i64 = 500;
/// Time for which a log end offset is used after its leader reported it.
const END_OFFSET_AGE_MAX_MS: i64 = 30_000;
/// Number of groups whose offsets are requested at once.
const CONCURRENT_GROUPS: usize = 64;

/// Recent log end offsets of the partitions that groups read. Partitions without a reader are removed.
#[derive(Default)]
pub(super) struct EndOffsets(Mutex<HashMap<TopicIdPartition, History>>);

/// Responses of the coordinators on this broker.
pub(super) struct Groups {
    listed: Vec<ListedGroup>,
    counts: GroupCounts,
    committed: Vec<(Arc<str>, Vec<FetchedTopic>)>,
}

/// Asks the coordinators; `None` if one did not respond or is still loading.
pub(super) async fn ask(broker: &BrokerHandles, known: &EndOffsets) -> Option<Groups> {
    let groups = &broker.groups;
    let end = Instant::now() + COORDINATOR_TIMEOUT;
    let all = async { tokio::join!(groups.list(GroupFilter::default()), groups.counts()) };
    let (listed, counts) = timeout_at(end, all).await.ok()?;
    let listed = listed.ok()?;
    let committed = committed(groups, broker.metadata.image(), &listed, end).await;
    known.update(broker, &committed).await;
    Some(Groups { listed, counts, committed })
}

/// Committed offsets of the groups whose coordinators responded in time, without those of former topics with the same name.
pub(super) async fn committed(
    groups: &Arc<GroupCoordinator>,
    image: Arc<Image>,
    listed: &[ListedGroup],
    end: Instant,
) -> Vec<(Arc<str>, Vec<FetchedTopic>)> {
    let ids: Vec<Arc<str>> = listed.iter().map(|group| Arc::clone(&group.group_id)).collect();
    let asked = stream::iter(ids).map(|group_id| {
        let (groups, image) = (Arc::clone(groups), Arc::clone(&image));
        async move {
            let everything = FetchOffsets { group_id: Arc::clone(&group_id), ..FetchOffsets::default() };
            let fetch = move |core: &GroupCore, _| {
                let id_of = |name: &str| image.topics.get(name).map(|topic| topic.id);
                Decision::answer(core.fetch_current_offsets(everything, &id_of))
            };
            let fetched = groups.ask(&group_id, fetch).await;
            (group_id, fetched.unwrap_or_default())
        }
    });
    asked.buffer_unordered(CONCURRENT_GROUPS).take_until(sleep_until(end)).collect().await
}

impl EndOffsets {
    /// Requests the log end offsets from the leaders of the partitions that are read.
    async fn update(&self, broker: &BrokerHandles, committed: &[(Arc<str>, Vec<FetchedTopic>)]) {
        let image = broker.metadata.image();
        let mut read = BTreeSet::new();
        for topic in committed.iter().flat_map(|(_, topics)| topics) {
            for of in &topic.partitions {
                read.insert(TopicPartition { topic: Arc::clone(&topic.topic), partition: of.partition });
            }
        }
        let read = read.into_iter().filter(|of| id_of(&image, &of.topic, of.partition).is_some()).collect();
        let responses = end_offsets(broker, read, LEADER_TIMEOUT_MS).await;
        let now_ms = broker.clock.monotonic_ms();
        let mut known = self.0.lock();
        let mut before = std::mem::take(&mut *known);
        for (of, end) in responses {
            let Some(id) = id_of(&image, &of.topic, of.partition) else { continue };
            let mut history = before.remove(&id).unwrap_or_default();
            if let Ok(end) = end {
                history.add(now_ms, end);
            }
            known.insert(id, history);
        }
    }
}

fn id_of(image: &Image, topic: &str, partition: i32) -> Option<TopicIdPartition> {
    let topic = image.topics.get(topic)?;
    topic.partition(partition).map(|_| TopicIdPartition { topic_id: topic.id, partition })
}

impl Groups {
    /// Reports the groups by state, and of each group its members, committed offsets and lag.
    pub(super) fn put_on(&self, sheet: &Sheet, image: &Image, ends: &EndOffsets, now_ms: MonotonicMs) {
        self.put_counts(sheet);
        for group in &self.listed {
            sheet.put(&table::GROUP_MEMBERS, &[&group.group_id], count(group.members));
        }
        let ends = ends.0.lock();
        for (group_id, topics) in &self.committed {
            for topic in topics {
                let Some(known) = image.topics.get(&topic.topic) else { continue };
                let behind = |committed: &FetchedPartition| {
                    let of = TopicIdPartition { topic_id: known.id, partition: committed.partition };
                    Lag::new(ends.get(&of)?, committed.offset, now_ms)
                };
                put_topic(sheet, group_id, topic, behind);
            }
        }
    }

    fn put_counts(&self, sheet: &Sheet) {
        let GroupCounts { classic, consumer, share, streams, offsets } = &self.counts;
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
            (&table::NUM_GROUPS, self.listed.len()),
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

/// Lag in records. An offset can be committed beyond the end.
pub(super) fn records_behind(end: Offset, committed: Offset) -> Offset {
    (end - committed).max(0)
}

/// Lag of a group in a partition.
struct Lag {
    records: Offset,
    /// Age of the next record to read; `None` if it is older than the known history.
    ms: Option<i64>,
}

impl Lag {
    fn new(history: &History, committed: Offset, now_ms: MonotonicMs) -> Option<Self> {
        let records = records_behind(history.end_since(now_ms + -END_OFFSET_AGE_MAX_MS)?, committed);
        let ms =
            if records == 0 { Some(0) } else { history.appended_ms(committed).map(|at_ms| now_ms - at_ms) };
        Some(Self { records, ms })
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

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
