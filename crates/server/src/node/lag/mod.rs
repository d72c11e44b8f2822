//! Lag of the groups that this node coordinates, in records and in time.
//!
//! A survey asks the coordinators on this broker and the partition leaders once, and leaves out those that do not respond
//! in time. The lag in time is the age of the next record, which is read once for each committed offset. If a survey
//! cannot read all within its budget, the positions take turns.

mod position;
mod search;
mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::BrokerHandles;
use super::end_offsets::end_offsets;
use klamm_base::clock::{MonotonicClock as _, MonotonicMs};
use klamm_base::types::{NodeId, Offset, TopicIdPartition, TopicPartition};
use klamm_coordinator::group::offsets::FetchedTopic;
pub(crate) use position::{Lag, STUCK_MS, records_behind};
use position::{Now, Position};
pub(crate) use search::search_here;
pub(crate) use survey::{Committed, Survey};

/// Time that the coordinators on this broker get to respond. They answer after earlier writes, and so may wait for
/// disks and other brokers.
pub(crate) const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(500);
/// Time that other brokers get to respond.
pub(crate) const LEADER_TIMEOUT_MS: i64 = 500;

type Key = (Arc<str>, TopicIdPartition);

/// What one survey keeps for the next.
#[derive(Default)]
pub(super) struct GroupLags {
    positions: Mutex<BTreeMap<Key, Position>>,
    surveyed_ms: Mutex<Option<MonotonicMs>>,
    /// Held by the thread that reads records, so that a hung disk blocks only one.
    reading: Arc<tokio::sync::Mutex<()>>,
}

fn now(broker: &BrokerHandles) -> Now {
    Now { monotonic_ms: broker.clock.monotonic_ms(), wall_ms: broker.logs.clock().now_ms() }
}

/// Measures the lag of the groups whose coordinators respond in time.
pub(crate) async fn survey(broker: &BrokerHandles) -> Survey {
    let survey = observe(broker).await;
    read_records(broker, |_, _| true).await;
    survey
}

/// Measures only what [`stuck`] needs, unless a survey began within this time.
pub(crate) async fn look_for_stuck(broker: &BrokerHandles, interval_ms: i64) {
    let surveyed_ms = *broker.activity.lags.surveyed_ms.lock();
    if surveyed_ms.is_none_or(|at_ms| broker.clock.monotonic_ms() - at_ms >= interval_ms) {
        observe(broker).await;
        read_records(broker, Position::has_waited_long).await;
    }
}

/// Lag as of the last survey.
pub(crate) fn of(broker: &BrokerHandles, group_id: &Arc<str>, partition: TopicIdPartition) -> Option<Lag> {
    broker.activity.lags.positions.lock().get(&(Arc::clone(group_id), partition))?.lag(now(broker))
}

/// Committed offsets at which groups were stuck in the last survey, ordered by group.
pub(super) fn stuck(broker: &BrokerHandles) -> Vec<(Key, Offset)> {
    let (now, positions) = (now(broker), broker.activity.lags.positions.lock());
    let stuck = positions.iter().filter(|(_, position)| position.is_stuck(now));
    stuck.map(|(key, position)| (key.clone(), position.committed)).collect()
}

/// Updates the committed offsets and the end offsets of all positions.
async fn observe(broker: &BrokerHandles) -> Survey {
    let (lags, image) = (&broker.activity.lags, broker.metadata.image());
    *lags.surveyed_ms.lock() = Some(broker.clock.monotonic_ms());
    let survey = Survey::of(&broker.groups, &image, Instant::now() + COORDINATOR_TIMEOUT).await;
    let named =
        |topic: &FetchedTopic, partition| TopicPartition { topic: Arc::clone(&topic.topic), partition };
    let mut read = BTreeSet::new();
    for topic in survey.committed.iter().flat_map(|group| &group.topics) {
        read.extend(topic.partitions.iter().map(|one| named(topic, one.partition)));
    }
    let ends = end_offsets(broker, read.into_iter().collect(), LEADER_TIMEOUT_MS).await;

    let (now, mut positions) = (now(broker), lags.positions.lock());
    let mut before = std::mem::take(&mut *positions);
    for group in &survey.committed {
        for topic in &group.topics {
            let Some(known) = image.topics.get(&topic.topic) else { continue };
            let is_subscribed = group.subscriptions.contains(&topic.topic);
            for one in &topic.partitions {
                let of = TopicIdPartition { topic_id: known.id, partition: one.partition };
                let key = (Arc::clone(&group.group_id), of);
                let mut position = before.remove(&key).unwrap_or_default();
                let end = ends.get(&named(topic, one.partition)).and_then(|end| end.ok());
                position.observe(one.offset, end, is_subscribed, now);
                positions.insert(key, position);
            }
        }
    }
    positions.extend(before.into_iter().filter(|((group_id, _), _)| survey.misses(&broker.groups, group_id)));
    survey
}

/// Reads the next records of the wanted positions, beginning with those whose last turn is longest ago.
async fn read_records(broker: &BrokerHandles, is_wanted: fn(&Position, Now) -> bool) {
    let (positions, image, now) = (&broker.activity.lags.positions, &broker.metadata.image(), now(broker));
    let mut due = Vec::new();
    for (key, position) in &*positions.lock() {
        if position.needs_search(now) && is_wanted(position, now) {
            due.push((position.searched_ms, key.clone(), position.next));
        }
    }
    due.sort_by_key(|(searched_ms, ..)| *searched_ms);
    let mut by_node = BTreeMap::<NodeId, Vec<(Key, Offset)>>::new();
    for (_, key, offset) in due {
        if let Some(node) = search::source(broker, image, key.1, offset) {
            by_node.entry(node).or_default().push((key, offset));
        }
    }
    let mut searches = Vec::new();
    for (node, wanted) in &by_node {
        let places =
            wanted.iter().map(|((_, of), offset)| (of.topic_id.as_u64_pair(), of.partition, *offset));
        searches.push(search::search_on(broker, image, *node, places.collect()));
    }
    let results = join_all(searches).await;
    let mut positions = positions.lock();
    for ((key, offset), found) in
        by_node.values().zip(results).flat_map(|(wanted, found)| wanted.iter().zip(found))
    {
        // Another survey may have seen a newer commit meanwhile.
        if let Some(position) = positions.get_mut(key).filter(|position| position.next == *offset) {
            position.searched(found, now);
        }
    }
}
