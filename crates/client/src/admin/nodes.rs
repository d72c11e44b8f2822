//! The quorum, the registrations of nodes, their log directories and their activity.

use futures_util::future::BoxFuture;
use kafka_protocol::messages::describe_log_dirs_request::{DescribableLogDirTopic, DescribeLogDirsRequest};
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::{Node, PartitionData as Quorum};
use kafka_protocol::messages::{
    BrokerId, DescribeClusterRequest, DescribeClusterResponse, DescribeQuorumRequest, DescribeQuorumResponse,
    RemoveRaftVoterRequest, TopicName, UnregisterBrokerRequest,
};

use crate::cluster::Cluster;
use crate::failure::{Failure, check, only, unless};
use crate::text;
use klamm_activity::{Query, Report, TAG};
use klamm_base::error::ErrorCode;
use klamm_base::types::{CLUSTER_METADATA_TOPIC, NodeId};
use klamm_protocol::messages::UnregisterControllerRequest;

/// Key that makes a running controller add itself to the voters.
pub const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";

/// Asks a broker for its report; `None` if it runs Apache Kafka or an older klamm.
pub async fn activity(cluster: &Cluster, node: NodeId, query: &Query) -> Result<Option<Report>, Failure> {
    reported(&cluster.ask_node(node, activity_request(query)).await?)
}

/// Request for a broker's report.
pub fn activity_request(query: &Query) -> DescribeClusterRequest {
    let json = serde_json::to_vec(query).unwrap_or_default();
    DescribeClusterRequest::default().with_unknown_tagged_field(TAG.into(), json.into())
}

/// The report in a response; `None` if it is from Apache Kafka or an older klamm.
pub fn reported(response: &DescribeClusterResponse) -> Result<Option<Report>, Failure> {
    check(response.error_code, response.error_message.as_deref())?;
    let report = response.unknown_tagged_fields.get(&TAG.into()).map(|field| serde_json::from_slice(field));
    report.transpose().map_err(|error| Failure::Failed(format!("invalid report: {error}")))
}

/// Request for the state of the metadata log.
pub fn quorum_request() -> DescribeQuorumRequest {
    let topic = TopicData::default()
        .with_topic_name(TopicName(text(CLUSTER_METADATA_TOPIC)))
        .with_partitions(vec![PartitionData::default().with_partition_index(0)]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}

/// The state of the quorum in a response, with the endpoints of its nodes.
pub fn described_quorum(response: DescribeQuorumResponse) -> Result<(Quorum, Vec<Node>), Failure> {
    check(response.error_code, response.error_message.as_deref())?;
    let log = only(response.topics.into_iter().flat_map(|topic| topic.partitions), "the metadata log")?;
    check(log.error_code, log.error_message.as_deref()).map(|()| (log, response.nodes))
}

/// Describes the quorum, and waits for an election.
pub async fn quorum(cluster: &Cluster) -> Result<(Quorum, Vec<Node>), Failure> {
    fn boxed(cluster: &Cluster) -> BoxFuture<'_, Result<(Quorum, Vec<Node>), Failure>> {
        Box::pin(async move {
            cluster
                .retry(|| async { described_quorum(cluster.ask_controller(quorum_request()).await?) })
                .await
        })
    }
    boxed(cluster).await
}

/// Repeats a request through a failover of the controller, or the loss of the node that was asked.
pub async fn retry_through_failover<T, F>(cluster: &Cluster, attempt: impl Fn() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let as_failover = |failure: Failure| {
        if failure.code() == Some(ErrorCode::RequestTimedOut) {
            Failure::Refused { code: ErrorCode::NotController, message: failure.to_string() }
        } else {
            failure
        }
    };
    cluster.retry(|| async { attempt().await.map_err(as_failover) }).await
}

pub fn has_voter(quorum: &Quorum, id: NodeId, directory: uuid::Uuid) -> bool {
    quorum
        .current_voters
        .iter()
        .any(|voter| (voter.replica_id.0, voter.replica_directory_id) == (id, directory))
}

/// Removes a voter, and returns once that is committed.
pub async fn remove_voter(cluster: &Cluster, id: NodeId, directory: uuid::Uuid) -> Result<(), Failure> {
    let is_voter = || async {
        let (state, _) = retry_through_failover(cluster, || quorum(cluster)).await?;
        Ok::<_, Failure>(has_voter(&state, id, directory))
    };
    let remove = || async {
        let request = RemoveRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(id)
            .with_voter_directory_id(directory);
        let response = cluster.ask_controller(request).await?;
        check(response.error_code, response.error_message.as_deref())
    };

    // The removal itself needs only ALTER.
    let was_voter = unless(ErrorCode::ClusterAuthorizationFailed, is_voter().await)? == Some(true);
    match retry_through_failover(cluster, remove).await {
        // An attempt whose response was lost has succeeded. Only this error proves the commit: the description of the
        // quorum includes uncommitted changes. The only voter gets the same error.
        Err(failure)
            if failure.code() == Some(ErrorCode::VoterNotFound) && was_voter && !is_voter().await? =>
        {
            Ok(())
        }
        Err(failure) if failure.is_temporary() => Err(Failure::Failed(format!(
            "The removal of voter {id} is unconfirmed, and may still take effect. Start the voters that are down, and then check \
             with klamm metadata-quorum describe --status. The last retry failed with: {failure}"
        ))),
        removed => removed,
    }
}

pub async fn unregister_broker(cluster: &Cluster, id: NodeId) -> Result<(), Failure> {
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
    let response = cluster.ask_controller(request).await?;
    check(response.error_code, response.error_message.as_deref())
}

pub async fn unregister_controller(cluster: &Cluster, id: NodeId) -> Result<(), Failure> {
    let request = UnregisterControllerRequest::default().with_controller_id(id);
    let response = cluster.ask_controller(request).await?;
    check(response.error_code, response.error_message.as_deref())
}

/// The log directories of a broker, with these partitions or with all.
pub async fn log_dirs(
    cluster: &Cluster,
    broker: NodeId,
    topics: Option<Vec<DescribableLogDirTopic>>,
) -> Result<Vec<DescribeLogDirsResult>, Failure> {
    fn boxed(
        cluster: &Cluster,
        broker: NodeId,
        topics: Option<Vec<DescribableLogDirTopic>>,
    ) -> BoxFuture<'_, Result<Vec<DescribeLogDirsResult>, Failure>> {
        Box::pin(async move {
            let request = DescribeLogDirsRequest::default().with_topics(topics);
            let response = cluster.ask_node(broker, request).await?;
            check(response.error_code, None)?;
            Ok(response.results)
        })
    }
    boxed(cluster, broker, topics).await
}
