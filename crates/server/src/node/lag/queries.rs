//! Sends activity queries to the nodes of the cluster.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use super::{acknowledgements, committed_ends, first_fetches};
use crate::node::BrokerHandles;
use klamm_activity::{Query, Report};
use klamm_base::types::NodeId;
use klamm_client::admin::nodes::{activity_request, reported};
use klamm_metadata::MetadataImage;

/// Time after which another node counts as hung.
const PEER_TIMEOUT_MS: i64 = 400;

/// Asks each leader about its items, `chunk_len` in a query. Leaves out the chunks that get no response.
pub(super) async fn query_leaders<'items, Item>(
    broker: &BrokerHandles,
    image: &MetadataImage,
    by_leader: &'items BTreeMap<NodeId, Vec<Item>>,
    chunk_len: usize,
    query_for: fn(&[Item]) -> Query,
) -> Vec<(&'items [Item], Report)> {
    let mut requests = Vec::new();
    for (leader, items) in by_leader {
        for chunk in items.chunks(chunk_len) {
            requests.push(async move {
                let report = query_leader(broker, image, *leader, &query_for(chunk)).await?;
                Some((chunk, report))
            });
        }
    }

    join_all(requests).await.into_iter().flatten().collect()
}

async fn query_leader(
    broker: &BrokerHandles,
    image: &MetadataImage,
    leader: NodeId,
    query: &Query,
) -> Option<Report> {
    if leader != broker.node_id {
        return query_peer(broker, image, leader, query).await;
    }

    let mut report = Report::default();
    report_as_leader(broker, query, &mut report);
    Some(report)
}

/// `None` if the broker does not respond in time, or runs Apache Kafka.
pub(super) async fn query_peer(
    broker: &BrokerHandles,
    image: &MetadataImage,
    node: NodeId,
    query: &Query,
) -> Option<Report> {
    let peer = broker.offset_peers.to(image, node)?;
    let answered = peer.call(activity_request(query), 0..=2, PEER_TIMEOUT_MS).await.ok()?;
    reported(&answered.response).ok()?
}

/// Responds to the parts of a query for which [`Query::is_for_leader`] is true.
pub(crate) fn report_as_leader(broker: &BrokerHandles, query: &Query, report: &mut Report) {
    if !query.partitions.is_empty() {
        report.committed_ends = committed_ends::committed_ends_here(broker, &query.partitions);
    }
    if !query.readers.is_empty() {
        let readers = query.readers.iter().copied().collect();
        report.first_fetches = first_fetches::first_fetches_here(broker, &readers);
    }
    if !query.share_groups.is_empty() {
        report.acknowledgements = acknowledgements::acknowledgements_here(broker, &query.share_groups);
    }
}
