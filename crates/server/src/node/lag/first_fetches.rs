//! Asks the leaders where members began to read the partitions in which their groups have no commit.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::now;
use super::queries::query_leaders;
use super::ranges::leader_of;
use crate::node::BrokerHandles;
use klamm_activity::positions::{FirstFetch, ReaderId};
use klamm_activity::{FIRST_FETCHES_MAX, QUERY_READERS_MAX, Query};
use klamm_base::types::NodeId;
use klamm_metadata::MetadataImage;

pub(super) async fn find_origins(broker: &BrokerHandles, image: &MetadataImage, group_ids: &[Arc<str>]) {
    let inquiries = broker.activity.lags.table.lock().origin_inquiries(group_ids);
    let mut led_readers = BTreeSet::new();
    for inquiry in &inquiries {
        if let Some(leader) = leader_of(image, inquiry.partition) {
            led_readers.insert((leader, inquiry.reader));
        }
    }

    let mut by_leader = BTreeMap::<NodeId, Vec<ReaderId>>::new();
    for (leader, reader) in led_readers {
        by_leader.entry(leader).or_default().push(reader);
    }

    let responses = query_leaders(broker, image, &by_leader, QUERY_READERS_MAX, query_for).await;
    let mut fetches = HashMap::<_, Vec<FirstFetch>>::new();
    for fetch in responses.into_iter().flat_map(|(_, report)| report.first_fetches) {
        fetches.entry((fetch.reader, fetch.topic_id, fetch.partition)).or_default().push(fetch);
    }

    let now = now(broker);
    let mut table = broker.activity.lags.table.lock();
    for inquiry in &inquiries {
        let key = (inquiry.reader, inquiry.partition.topic_id.as_u64_pair(), inquiry.partition.partition);
        table.take_first_fetches(inquiry, fetches.get(&key).map_or(&[], Vec::as_slice), now);
    }
}

fn query_for(readers: &[ReaderId]) -> Query {
    Query { readers: readers.to_vec(), ..Query::default() }
}

/// The first fetches that this node has seen of these readers.
pub(super) fn first_fetches_here(broker: &BrokerHandles, readers: &BTreeSet<ReaderId>) -> Vec<FirstFetch> {
    let now_ms = now(broker).monotonic_ms;
    let mut fetches = Vec::new();
    for connection in broker.activity.connections() {
        if let Some(of_connection) = &*connection.first_fetches().lock() {
            of_connection.report(readers, now_ms, &mut fetches);
        }
        if fetches.len() >= FIRST_FETCHES_MAX {
            return fetches;
        }
    }
    fetches.extend(broker.activity.closed_fetches.lock().report(readers, now_ms));
    fetches
}
