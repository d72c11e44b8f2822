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
use klamm_log::{Isolation, OffsetQuery};
use klamm_metadata::Image;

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
    for of in partitions {
        let leader = image.topics.get(&of.topic).and_then(|topic| topic.partition(of.partition));
        match leader.map(|partition| partition.leader) {
            None => {
                ends.insert(of, Err(ErrorCode::UnknownTopicOrPartition));
            }
            Some(leader) if leader == broker.node_id => {
                let end = own_end(broker, &image, &of);
                ends.insert(of, end);
            }
            Some(leader) => by_leader.entry(leader).or_default().push(of),
        }
    }
    let asked = by_leader.into_iter().map(|(leader, partitions)| {
        let peer = broker.offset_peers.to(&image, leader);
        ask_leader(peer, leader, partitions, LATEST, timeout_ms)
    });
    ends.extend(join_all(asked).await.into_iter().flatten());
    ends
}

fn own_end(broker: &BrokerHandles, image: &Image, of: &TopicPartition) -> Result<Offset, ErrorCode> {
    let partition = resolve::named_partition(broker, image, &of.topic, of.partition)?;
    let query = OffsetQuery::Latest(Isolation::ReadUncommitted);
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
    let failed = |code: ErrorCode| partitions.iter().map(|of| (of.clone(), Err(code))).collect();
    let Some(peer) = peer else { return failed(ErrorCode::LeaderNotAvailable) };
    let request =
        offsets_request(partitions.iter().map(|of| (&*of.topic, offset_at(of.partition, timestamp))));
    let answered = match peer.call(request, VERSIONS, timeout_ms).await {
        Ok(answered) => answered.response,
        Err(error) => {
            klamm_base::debug!(broker = leader, %error, "cannot get end offsets");
            return failed(ErrorCode::NetworkException);
        }
    };
    let mut ends: EndOffsets = failed(ErrorCode::UnknownServerError);
    for (of, found) in listed_offsets(answered) {
        let end = found.map(|found| found.offset).map_err(|failure| ApiError::from(failure).code);
        ends.entry(of).and_modify(|known| *known = end);
    }
    ends
}
