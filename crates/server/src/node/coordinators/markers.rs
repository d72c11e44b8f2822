//! Delivery of transaction markers to partitions of this broker, or to the brokers that lead them
//! (`TransactionMarkerChannelManager`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use tokio::sync::oneshot;

use crate::node::cluster::peers::BrokerPeers;
use crate::node::wire_text::text;
use klamm_base::error::ErrorCode;
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, NodeId, ProducerId, TopicPartition};
use klamm_client::Outbox;
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::transaction::markers::{MarkerSink, WrittenMarker};
use klamm_log::{AppendOrigin, LogManager, TransactionMarker, WriteBatch};
use klamm_metadata::{MetadataHandle, MetadataImage};
use klamm_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

/// Versions between brokers.
const VERSIONS: std::ops::RangeInclusive<i16> = 1..=2;

/// Receiver of markers for the partitions of this broker.
pub(crate) struct LocalMarkerSink {
    pub(crate) metadata: Arc<MetadataHandle>,
    pub(crate) logs: Arc<LogManager>,
    pub(crate) groups: Arc<GroupCoordinator>,
}

/// Returns the leader of the partition; -1 if it has none.
fn leader(image: &MetadataImage, partition: &TopicPartition) -> Result<NodeId, ErrorCode> {
    let topic = image.topics.get(&partition.topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let assignment = topic.partition(partition.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok(assignment.leader)
}

impl MarkerSink for LocalMarkerSink {
    fn begin(
        &self,
        partition: &TopicPartition,
        marker: &TransactionMarker,
    ) -> Result<WrittenMarker, ErrorCode> {
        let image = self.metadata.image();
        if leader(&image, partition)? != self.metadata.node_id() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if &*partition.topic == CONSUMER_OFFSETS_TOPIC {
            return Ok(Box::pin(self.groups.end_transaction(partition.partition, *marker)?));
        }

        let topic_id = image.topics.get(&partition.topic).map(|topic| topic.id).unwrap_or_default();
        let log = self.logs.get(topic_id, partition.partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let pending = log
            .append_marker(marker, AppendOrigin::Internal, WriteBatch::new())
            .map_err(|error| error.code)?;
        Ok(Box::pin(async move { pending.committed().await.map(drop).map_err(|error| error.code) }))
    }
}

/// Marker for a partition of another broker.
struct RemoteMarker {
    partition: TopicPartition,
    marker: TransactionMarker,
    written: oneshot::Sender<Result<(), ErrorCode>>,
}

/// Receiver of markers for all partitions of the cluster.
pub(crate) struct ClusterMarkerSink {
    local: Arc<LocalMarkerSink>,
    /// A request must not contain two transactions of the same producer, as its response only identifies the
    /// producer.
    remote: Arc<Outbox<RemoteMarker, (TopicPartition, ProducerId)>>,
}

impl ClusterMarkerSink {
    pub(crate) fn new(own: Arc<LocalMarkerSink>, peers: BrokerPeers, request_timeout_ms: i64) -> Self {
        let peers = Arc::new(peers);
        let metadata = Arc::clone(&own.metadata);

        let key = |remote: &RemoteMarker| (remote.partition.clone(), remote.marker.producer_id);
        let remote = Outbox::new(key, move |id, remotes| {
            let peers = Arc::clone(&peers);
            let metadata = Arc::clone(&metadata);
            Box::pin(async move { send(&peers, &metadata, id, remotes, request_timeout_ms).await })
        });
        Self { local: own, remote }
    }
}

impl MarkerSink for ClusterMarkerSink {
    fn begin(
        &self,
        partition: &TopicPartition,
        marker: &TransactionMarker,
    ) -> Result<WrittenMarker, ErrorCode> {
        let metadata = Arc::clone(&self.local.metadata);
        let image = metadata.image();
        let leader_id = leader(&image, partition)?;
        if leader_id == metadata.node_id() {
            return self.local.begin(partition, marker);
        }
        if image.brokers.get(&leader_id).is_none_or(|broker| broker.fenced) {
            return Err(ErrorCode::LeaderNotAvailable);
        }

        let (written, result) = oneshot::channel();
        self.remote.push(leader_id, RemoteMarker { partition: partition.clone(), marker: *marker, written });

        let partition = partition.clone();
        Ok(Box::pin(async move {
            let leader_changed = metadata.wait_for_image(|image| leader(image, &partition) != Ok(leader_id));
            tokio::select! {
                biased;
                result = result => result.unwrap_or(Err(ErrorCode::NetworkException)),
                // A hanging broker is given up once another one is the leader.
                () = leader_changed => Err(ErrorCode::NotLeaderOrFollower),
            }
        }))
    }
}

/// Sends markers to the broker `id` in one request, and reports the result of each.
async fn send(
    peers: &BrokerPeers,
    metadata: &MetadataHandle,
    id: NodeId,
    mut remotes: Vec<RemoteMarker>,
    timeout_ms: i64,
) {
    // A marker that its coordinator has given up could arrive during the producer's next transaction.
    remotes.retain(|remote| !remote.written.is_closed());
    if remotes.is_empty() {
        return;
    }

    let Some(peer) = peers.to(&metadata.image(), id) else {
        return report_results(remotes, |_| Err(ErrorCode::LeaderNotAvailable));
    };

    match peer.call(markers_request(&remotes), VERSIONS, timeout_ms).await {
        Ok(reply) => {
            let results = marker_results(reply.response);
            report_results(remotes, |remote| {
                let key = (remote.marker.producer_id, remote.partition.clone());
                results.get(&key).copied().unwrap_or(Err(ErrorCode::UnknownServerError))
            });
        }
        Err(error) => {
            tracing::warn!(broker = id, markers = remotes.len(), %error, "cannot send transaction markers, retrying");
            report_results(remotes, |_| Err(ErrorCode::NetworkException));
        }
    }
}

fn report_results(remotes: Vec<RemoteMarker>, result: impl Fn(&RemoteMarker) -> Result<(), ErrorCode>) {
    for remote in remotes {
        let result = result(&remote);
        // The coordinator may have stopped waiting for the marker.
        let _ = remote.written.send(result);
    }
}

/// Groups the partitions by marker.
fn markers_request(remotes: &[RemoteMarker]) -> WriteTxnMarkersRequest {
    let mut markers = HashMap::<TransactionMarker, BTreeMap<&Arc<str>, Vec<i32>>>::new();
    for remote in remotes {
        let topics = markers.entry(remote.marker).or_default();
        topics.entry(&remote.partition.topic).or_default().push(remote.partition.partition);
    }

    let markers = markers.into_iter().map(|(marker, topics)| {
        let topics = topics.into_iter().map(|(name, partition_indexes)| {
            WritableTxnMarkerTopic::default()
                .with_name(text(&**name).into())
                .with_partition_indexes(partition_indexes)
        });
        WritableTxnMarker::default()
            .with_producer_id(marker.producer_id.into())
            .with_producer_epoch(marker.producer_epoch)
            .with_transaction_result(marker.is_commit)
            .with_topics(topics.collect())
            .with_coordinator_epoch(marker.coordinator_epoch)
            // Levels are small numbers.
            .with_transaction_version(i8::try_from(marker.transaction_version).unwrap_or_default())
    });
    WriteTxnMarkersRequest::default().with_markers(markers.collect())
}

fn marker_results(
    response: WriteTxnMarkersResponse,
) -> HashMap<(ProducerId, TopicPartition), Result<(), ErrorCode>> {
    let mut results = HashMap::new();
    for marker in response.markers {
        for topic in marker.topics {
            let name: Arc<str> = topic.name.as_str().into();
            for partition in topic.partitions {
                let index = partition.partition_index;
                let key =
                    (marker.producer_id.0, TopicPartition { topic: Arc::clone(&name), partition: index });
                results.insert(key, marker_result(partition.error_code));
            }
        }
    }
    results
}

fn marker_result(error_code: i16) -> Result<(), ErrorCode> {
    match ErrorCode::try_from_code(error_code) {
        None => Ok(()),
        // The other broker may lag behind. Only the coordinator's own metadata shows that a topic was deleted.
        Some(ErrorCode::UnknownTopicOrPartition) => Err(ErrorCode::NotLeaderOrFollower),
        Some(code) => Err(code),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_is_sent_again_if_its_leader_does_not_know_the_partition_yet() {
        assert_eq!(
            marker_result(ErrorCode::UnknownTopicOrPartition.code()),
            Err(ErrorCode::NotLeaderOrFollower)
        );
        assert_eq!(
            marker_result(ErrorCode::InvalidProducerEpoch.code()),
            Err(ErrorCode::InvalidProducerEpoch)
        );
        assert_eq!(marker_result(0), Ok(()));
    }
}
