//! End offsets of partitions on any broker (`NetworkPartitionMetadataClient`).

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;

use super::{BrokerHandles, resolve};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{NodeId, Offset, TimestampMs, TopicPartition};
use klamm_client::Peer;
use klamm_client::offsets::LATEST;
use klamm_client::partition::{listed_offsets, offset_at, offsets_request};
use klamm_log::{OffsetQuery, ReadIsolation};
use klamm_metadata::MetadataImage;

/// Versions between brokers. Since version 5 all error codes are allowed.
const VERSIONS: std::ops::RangeInclusive<i16> = 5..=11;

/// End offset of each partition, as consumers see it.
pub(crate) type EndOffsets = BTreeMap<TopicPartition, Result<Offset, ErrorCode>>;

/// Finds the end offsets of these partitions, on this broker or by one request to each other leader with this
/// timeout.
pub(crate) async fn end_offsets(
    broker: &BrokerHandles,
    partitions: Vec<TopicPartition>,
    timeout_ms: i64,
) -> EndOffsets {
    let image = broker.metadata.image();
    let mut by_leader = BTreeMap::<NodeId, Vec<TopicPartition>>::new();
    let mut ends = EndOffsets::new();
    for partition in partitions {
        let assignment =
            image.topics.get(&partition.topic).and_then(|topic| topic.partition(partition.partition));
        let Some(assignment) = assignment else {
            ends.insert(partition, Err(ErrorCode::UnknownTopicOrPartition));
            continue;
        };

        if assignment.leader == broker.node_id {
            let end = local_end_offset(broker, &image, &partition);
            ends.insert(partition, end);
        } else {
            by_leader.entry(assignment.leader).or_default().push(partition);
        }
    }

    let requests = by_leader.into_iter().map(|(leader, partitions)| {
        let peer = broker.offset_peers.to(&image, leader);
        ask_leader(peer, leader, partitions, LATEST, timeout_ms)
    });
    ends.extend(join_all(requests).await.into_iter().flatten());
    ends
}

fn local_end_offset(
    broker: &BrokerHandles,
    image: &MetadataImage,
    name: &TopicPartition,
) -> Result<Offset, ErrorCode> {
    let partition = resolve::named_partition(broker, image, &name.topic, name.partition)?;
    let query = OffsetQuery::Latest(ReadIsolation::ReadUncommitted);
    let found = partition.offset_for(query).map_err(|error| error.code)?;
    found.map(|found| found.offset).ok_or(ErrorCode::OffsetNotAvailable)
}

/// Asks another broker for the offsets at a timestamp, which may stand for the start or the end.
pub(super) async fn ask_leader(
    peer: Option<Arc<Peer>>,
    leader: NodeId,
    partitions: Vec<TopicPartition>,
    timestamp: TimestampMs,
    timeout_ms: i64,
) -> EndOffsets {
    let all_failed =
        |code: ErrorCode| partitions.iter().map(|partition| (partition.clone(), Err(code))).collect();
    let Some(peer) = peer else { return all_failed(ErrorCode::LeaderNotAvailable) };

    let request =
        offsets_request(partitions.iter().map(|name| (&*name.topic, offset_at(name.partition, timestamp))));
    let response = match peer.call(request, VERSIONS, timeout_ms).await {
        Ok(reply) => reply.response,
        Err(error) => {
            tracing::debug!(broker = leader, %error, "cannot get end offsets");
            return all_failed(ErrorCode::NetworkException);
        }
    };

    // A partition that the response leaves out keeps this error.
    let mut ends: EndOffsets = all_failed(ErrorCode::UnknownServerError);
    for (partition, listed) in listed_offsets(response) {
        if let Some(end) = ends.get_mut(&partition) {
            *end = listed.map(|listed| listed.offset).map_err(|failure| ApiError::from(failure).code);
        }
    }
    ends
}
