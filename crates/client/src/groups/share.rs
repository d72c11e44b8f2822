//! Share groups and their offsets.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use kafka_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use kafka_protocol::messages::share_group_describe_response::DescribedGroup;
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, GroupId, ShareGroupDescribeRequest,
    TopicName,
};

use super::CommittedPosition;
use crate::admin::by_topic;
use crate::cluster::{Cluster, Coordinator};
use crate::failure::{Failure, check, only};
use crate::text;
use klamm_base::types::TopicPartition;

pub async fn describe(cluster: &Cluster, id: &str) -> Result<DescribedGroup, Failure> {
    fn boxed<'a>(cluster: &'a Cluster, id: &'a str) -> BoxFuture<'a, Result<DescribedGroup, Failure>> {
        Box::pin(async move {
            let request = ShareGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(id))]);
            cluster
                .ask_coordinator(Coordinator::Group, id, request, |response| {
                    let group = only(response.groups, id)?;
                    check(group.error_code, group.error_message.as_deref())?;
                    Ok(group)
                })
                .await
        })
    }
    boxed(cluster, id).await
}

/// Position of a share group in a partition; unknown numbers are -1.
pub struct ShareOffset {
    pub start: i64,
    pub leader_epoch: i32,
    pub lag: i64,
}

pub async fn offsets(cluster: &Cluster, id: &str) -> Result<BTreeMap<TopicPartition, ShareOffset>, Failure> {
    cluster
        .retry(|| async {
            let node = cluster.find_coordinator(Coordinator::Group, id).await?;
            crate::failure::only(offsets_at(cluster, node, vec![id.to_owned()]).await?, id)?.1
        })
        .await
}

/// Asks one coordinator once for the offsets of its groups.
pub async fn offsets_at(
    cluster: &Cluster,
    node: klamm_base::types::NodeId,
    ids: Vec<String>,
) -> Result<super::ByGroup<ShareOffset>, Failure> {
    let group = |id: String| {
        DescribeShareGroupOffsetsRequestGroup::default().with_group_id(GroupId(id.into())).with_topics(None)
    };
    let groups = ids.into_iter().map(group).collect();
    let request = DescribeShareGroupOffsetsRequest::default().with_groups(groups);
    let response = cluster.call(&*cluster.elected_peer(node)?, request).await?;

    let groups = response.groups.into_iter().map(|group| {
        let mut result = check(group.error_code, group.error_message.as_deref());
        let mut offsets = BTreeMap::new();
        for topic in group.topics {
            for partition in topic.partitions {
                result = result.and(check(partition.error_code, partition.error_message.as_deref()));
                let id = TopicPartition {
                    topic: topic.topic_name.as_str().into(),
                    partition: partition.partition_index,
                };
                let offset = ShareOffset {
                    start: partition.start_offset,
                    leader_epoch: partition.leader_epoch,
                    lag: partition.lag,
                };
                offsets.insert(id, offset);
            }
        }
        (group.group_id.to_string(), result.map(|()| offsets))
    });
    Ok(groups.collect())
}

/// Deletes the offsets of a group without members in these topics. Returns the result for each topic.
pub async fn delete_offsets(
    cluster: &Cluster,
    group: &str,
    topics: &[String],
) -> Result<Vec<DeleteShareGroupOffsetsResponseTopic>, Failure> {
    let topics = topics
        .iter()
        .map(|topic| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(TopicName(text(topic))))
        .collect();
    let request =
        DeleteShareGroupOffsetsRequest::default().with_group_id(GroupId(text(group))).with_topics(topics);

    cluster
        .ask_coordinator(Coordinator::Group, group, request, |response| {
            check(response.error_code, response.error_message.as_deref())?;
            Ok(response.responses)
        })
        .await
}

/// Sets start offsets of a group without members.
pub async fn alter_offsets(
    cluster: &Cluster,
    group: &str,
    plan: &BTreeMap<TopicPartition, CommittedPosition>,
) -> Result<(), Failure> {
    fn boxed<'a>(
        cluster: &'a Cluster,
        group: &'a str,
        plan: &'a BTreeMap<TopicPartition, CommittedPosition>,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let partitions = plan.iter().map(|(id, new)| {
                let partition = AlterShareGroupOffsetsRequestPartition::default()
                    .with_partition_index(id.partition)
                    .with_start_offset(new.offset);
                (&*id.topic, partition)
            });
            let topics = by_topic(partitions)
                .map(|(name, partitions)| {
                    AlterShareGroupOffsetsRequestTopic::default()
                        .with_topic_name(name)
                        .with_partitions(partitions)
                })
                .collect();
            let request = AlterShareGroupOffsetsRequest::default()
                .with_group_id(GroupId(text(group)))
                .with_topics(topics);

            cluster
                .ask_coordinator(Coordinator::Group, group, request, |response| {
                    check(response.error_code, response.error_message.as_deref())?;
                    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
                    partitions.try_for_each(|partition| {
                        check(partition.error_code, partition.error_message.as_deref())
                    })
                })
                .await
        })
    }
    boxed(cluster, group, plan).await
}
