//! Tells the replicas of `__consumer_offsets` which consumers have failed, as one of them may be the next coordinator.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use super::now;
use super::queries::query_peer;
use crate::node::BrokerHandles;
use klamm_activity::positions::FailedConsumer;
use klamm_activity::{QUERY_BYTES_MAX, Query};
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, NodeId};
use klamm_metadata::MetadataImage;

/// Time after which the same number of failed consumers is sent again, for the sake of nodes that have restarted.
const REPEAT_MS: i64 = 10_000;
/// Size of the consumers in one query, which leaves space for the query's other fields.
const CHUNK_BYTES_MAX: usize = QUERY_BYTES_MAX - 1_024;

#[derive(Default)]
pub(super) struct LastHandover {
    count: usize,
    sent_ms: MonotonicMs,
}

pub(super) async fn send_if_due(broker: &BrokerHandles, image: &MetadataImage) {
    let now = now(broker);
    let consumers = broker.activity.lags.table.lock().failed_consumers(now);
    {
        let mut last = broker.activity.lags.last_handover.lock();
        if consumers.len() == last.count && now.monotonic_ms - last.sent_ms < REPEAT_MS {
            return;
        }
        *last = LastHandover { count: consumers.len(), sent_ms: now.monotonic_ms };
    }

    send_to_replicas(broker, image, consumers).await;
}

pub(super) async fn send_to_replicas(
    broker: &BrokerHandles,
    image: &MetadataImage,
    consumers: Vec<FailedConsumer>,
) {
    let Some(offsets_topic) = image.topics.get(CONSUMER_OFFSETS_TOPIC) else { return };
    let mut by_replica = BTreeMap::<NodeId, Vec<FailedConsumer>>::new();
    for consumer in consumers {
        let Some(partition) = offsets_topic.partition(broker.groups.partition_for(&consumer.group)) else {
            continue;
        };
        for replica in partition.replicas.iter().filter(|replica| **replica != broker.node_id) {
            by_replica.entry(*replica).or_default().push(consumer.clone());
        }
    }

    join_all(by_replica.into_iter().map(|(replica, consumers)| send(broker, image, replica, consumers)))
        .await;
}

async fn send(
    broker: &BrokerHandles,
    image: &MetadataImage,
    replica: NodeId,
    consumers: Vec<FailedConsumer>,
) {
    for failed_consumers in split_into_chunks(consumers) {
        let query = Query { failed_consumers, ..Query::default() };
        if query_peer(broker, image, replica, &query).await.is_none() {
            return;
        }
    }
}

/// Leaves out a consumer whose group id alone would exceed a query.
fn split_into_chunks(consumers: Vec<FailedConsumer>) -> Vec<Vec<FailedConsumer>> {
    let mut chunks = Vec::<Vec<FailedConsumer>>::new();
    let mut free_bytes = 0;
    for consumer in consumers {
        let Ok(json) = serde_json::to_vec(&consumer) else { continue };
        let bytes = json.len() + ",".len();
        if bytes > CHUNK_BYTES_MAX {
            continue;
        }

        match chunks.last_mut() {
            Some(chunk) if bytes <= free_bytes => chunk.push(consumer),
            _ => {
                chunks.push(vec![consumer]);
                free_bytes = CHUNK_BYTES_MAX;
            }
        }
        free_bytes -= bytes;
    }
    chunks
}

/// Keeps the failed consumers that another coordinator has sent.
pub(crate) fn accept_handover(broker: &BrokerHandles, consumers: Vec<FailedConsumer>) {
    broker.activity.lags.table.lock().accept_handover(consumers, now(broker));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_chunk_fits_into_a_query() {
        let consumer = |group: String| FailedConsumer { group, ..FailedConsumer::default() };
        let mut consumers = Vec::from_iter((0..3_000).map(|number| consumer(format!("billing-{number}"))));
        consumers.insert(7, consumer("\u{1}".repeat(20_000)));

        let chunks = split_into_chunks(consumers);
        assert_eq!(chunks.iter().map(Vec::len).sum::<usize>(), 3_000);
        for failed_consumers in chunks {
            let json = serde_json::to_vec(&Query { failed_consumers, ..Query::default() }).expect("JSON");
            assert!(json.len() <= QUERY_BYTES_MAX);
        }
    }
}
