//! Finds out whether the user has a permission, and changes nothing.

use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, MetadataRequest, TopicName};

use super::configs::ConfigResourceKind;
use crate::cluster::Cluster;
use crate::failure::{Failure, only};
use crate::text;
use klamm_base::error::ErrorCode;
pub use klamm_security::acl::Operation;

/// Returns those of the operations that are not allowed on a topic, which need not exist.
pub async fn missing_on_topic(
    cluster: &Cluster,
    topic: &str,
    needed: &[Operation],
) -> Result<Vec<Operation>, Failure> {
    let requested = MetadataRequestTopic::default().with_name(Some(TopicName(text(topic))));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![requested]))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(true);
    let allowed = only(cluster.ask(request).await?.topics, "the topic")?.topic_authorized_operations;
    Ok(needed.iter().copied().filter(|operation| allowed & (1 << operation.code()) == 0).collect())
}

/// True if the user may set a group's offsets. Any broker checks that before it refuses a partition that cannot exist.
pub async fn may_commit(cluster: &Cluster, group: &str, topic: &str) -> Result<bool, Failure> {
    let partition = OffsetCommitRequestPartition::default().with_partition_index(-1);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text(topic)))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default().with_group_id(GroupId(text(group))).with_topics(vec![topic]);

    // Version 10 has topic ids in place of names.
    let response = cluster.ask_in(request, 2..=9).await?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(partitions.all(|partition| partition.error_code != ErrorCode::GroupAuthorizationFailed.code()))
}

/// True if the user may change the cluster's settings. Unlike [`Cluster::allows`], it needs no permission to describe it.
pub async fn may_configure_cluster(cluster: &Cluster) -> Result<bool, Failure> {
    let resource = AlterConfigsResource::default().with_resource_type(ConfigResourceKind::Broker as i8);
    let request =
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(true);
    let result = only(cluster.ask_controller(request).await?.responses, "the cluster")?;
    Ok(result.error_code != ErrorCode::ClusterAuthorizationFailed.code())
}
