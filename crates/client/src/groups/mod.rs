//! Groups as the tools list and describe them.

pub mod share;

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::consumer_group_describe_response::{self, Assignment};
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
use kafka_protocol::messages::streams_group_describe_response;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerProtocolAssignment, DeleteGroupsRequest, DescribeGroupsRequest,
    GroupId, LeaveGroupRequest, ListGroupsRequest, OffsetDeleteRequest,
};
use kafka_protocol::protocol::Decodable as _;

use super::cluster::{Cluster, Coordinator};
use super::failure::{Failure, check, only};
use super::text;
use crate::{Address, ClientError};
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use klamm_protocol::messages::StreamsGroupDescribeRequest;

/// A group of consumers, of either protocol.
#[derive(Clone, Debug)]
pub struct ConsumerGroupInfo {
    pub id: String,
    pub coordinator: (NodeId, Option<Address>),
    pub state: String,
    pub assignor: String,
    pub members: Vec<GroupMemberInfo>,
    /// Group epoch and epoch of the target assignment; classic groups have none.
    pub epochs: Option<(i32, i32)>,
}

#[derive(Clone, Debug, Default)]
pub struct GroupMemberInfo {
    pub id: String,
    pub instance_id: String,
    pub client_id: String,
    pub host: String,
    pub assignment: Vec<TopicPartition>,
    pub target: Vec<TopicPartition>,
    pub epoch: Option<i32>,
    /// False for a member of the classic protocol in a group of the new one.
    pub is_upgraded: Option<bool>,
}

/// A committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedPosition {
    pub offset: Offset,
    pub leader_epoch: Option<LeaderEpoch>,
}

/// Lists the groups of all coordinators, sorted by id.
pub async fn list(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<Vec<ListedGroup>, Failure> {
    let mut groups = BTreeMap::new();
    for node in cluster.node_ids() {
        groups.extend(
            list_at(cluster, node, states, types)
                .await?
                .into_iter()
                .map(|group| (group.group_id.to_string(), group)),
        );
    }
    Ok(groups.into_values().collect())
}

/// Lists the groups of one coordinator.
pub async fn list_at(
    cluster: &Cluster,
    node: NodeId,
    states: &[String],
    types: &[String],
) -> Result<Vec<ListedGroup>, Failure> {
    fn boxed<'a>(
        cluster: &'a Cluster,
        node: NodeId,
        states: &'a [String],
        types: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<ListedGroup>, Failure>> {
        Box::pin(async move {
            let request = ListGroupsRequest::default()
                .with_states_filter(states.iter().map(|state| text(state)).collect())
                .with_types_filter(types.iter().map(|kind| text(kind)).collect());
            cluster
                .retry(|| async {
                    let response = cluster.ask_node(node, request.clone()).await?;
                    check(response.error_code, None).map(|()| response.groups)
                })
                .await
        })
    }
    boxed(cluster, node, states, types).await
}

/// Lists the groups that `kafka-consumer-groups.sh` works on.
pub async fn list_consumer_groups(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<Vec<ListedGroup>, Failure> {
    let default = ["classic".to_owned(), "consumer".to_owned()];
    let types = if types.is_empty() { &default } else { types };
    let mut groups = list(cluster, states, types).await?;
    groups.retain(|group| matches!(group.protocol_type.as_str(), "consumer" | ""));
    Ok(groups)
}

/// Describes a group of consumers, of either protocol.
pub async fn describe(cluster: &Cluster, id: &str) -> Result<ConsumerGroupInfo, Failure> {
    fn boxed<'a>(cluster: &'a Cluster, id: &'a str) -> BoxFuture<'a, Result<ConsumerGroupInfo, Failure>> {
        Box::pin(async move {
            let Some(group) = of_type(describe_consumer(cluster, id).await)? else {
                return describe_classic(cluster, id).await;
            };

            let members = group.members.into_iter().map(|member| GroupMemberInfo {
                id: member.member_id.to_string(),
                instance_id: member.instance_id.map(|id| id.to_string()).unwrap_or_default(),
                client_id: member.client_id.to_string(),
                host: member.client_host.to_string(),
                assignment: partitions(&member.assignment),
                target: partitions(&member.target_assignment),
                epoch: Some(member.member_epoch),
                is_upgraded: (member.member_type >= 0).then_some(member.member_type == 1),
            });

            Ok(ConsumerGroupInfo {
                id: id.to_owned(),
                coordinator: coordinator(cluster, id).await?,
                state: group.group_state.to_string(),
                assignor: group.assignor_name.to_string(),
                members: members.collect(),
                epochs: Some((group.group_epoch, group.assignment_epoch)),
            })
        })
    }
    boxed(cluster, id).await
}

/// Turns the error of a request for one type of group into `None` if the group is missing or has another type.
pub fn of_type<T>(described: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match described {
        Err(
            Failure::Client(ClientError::Unsupported { .. })
            | Failure::Refused { code: ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion, .. },
        ) => Ok(None),
        described => described.map(Some),
    }
}

/// Describes a group of the consumer protocol (KIP-848).
pub async fn describe_consumer(
    cluster: &Cluster,
    id: &str,
) -> Result<consumer_group_describe_response::DescribedGroup, Failure> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(id))]);
    cluster
        .ask_coordinator(Coordinator::Group, id, request, |response| {
            let group = only(response.groups, id)?;
            check(group.error_code, group.error_message.as_deref()).map(|()| group)
        })
        .await
}

async fn coordinator(cluster: &Cluster, id: &str) -> Result<(NodeId, Option<Address>), Failure> {
    let node = cluster.find_coordinator(Coordinator::Group, id).await?;
    Ok((node, cluster.address(node)))
}

fn partitions(assignment: &Assignment) -> Vec<TopicPartition> {
    let topics = assignment.topic_partitions.iter().flat_map(|topic| {
        let name = topic.topic_name.as_str().into();
        let partition =
            move |id: &i32| TopicPartition { topic: std::sync::Arc::clone(&name), partition: *id };
        topic.partitions.iter().map(partition)
    });
    topics.collect()
}

/// Describes a classic group of any protocol type, such as that of Kafka Connect.
pub async fn describe_any_classic(cluster: &Cluster, id: &str) -> Result<DescribedGroup, Failure> {
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(text(id))]);
    let described = cluster.ask_coordinator(Coordinator::Group, id, request, |response| {
        let group = only(response.groups, id)?;
        check(group.error_code, group.error_message.as_deref())?;
        Ok(group)
    });
    described.await
}

pub async fn describe_streams(
    cluster: &Cluster,
    id: &str,
) -> Result<streams_group_describe_response::DescribedGroup, Failure> {
    let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(id))]);
    cluster
        .ask_coordinator(Coordinator::Group, id, request, |response| {
            let group = only(response.groups, id)?;
            check(group.error_code, group.error_message.as_deref()).map(|()| group)
        })
        .await
}

/// Deletes a group of any type.
pub async fn delete(cluster: &Cluster, id: &str) -> Result<(), Failure> {
    fn boxed<'a>(cluster: &'a Cluster, id: &'a str) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text(id))]);
            cluster
                .ask_coordinator(Coordinator::Group, id, request, |response| {
                    let result = only(response.results, id)?;
                    check(result.error_code, result.error_message.as_deref())
                })
                .await
        })
    }
    boxed(cluster, id).await
}

/// Deletes committed offsets. Returns the result for each partition.
pub async fn delete_offsets(
    cluster: &Cluster,
    group: &str,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Result<(), Failure>>, Failure> {
    let mut requested = Vec::new();
    for key in partitions {
        requested
            .push((&*key.topic, OffsetDeleteRequestPartition::default().with_partition_index(key.partition)));
    }
    let topics = crate::admin::by_topic(requested)
        .map(|(name, partitions)| {
            OffsetDeleteRequestTopic::default().with_name(name).with_partitions(partitions)
        })
        .collect();
    let request = OffsetDeleteRequest::default().with_group_id(GroupId(text(group))).with_topics(topics);

    let deletion = cluster.ask_coordinator(Coordinator::Group, group, request, |response| {
        check(response.error_code, None)?;
        Ok(response.topics)
    });

    let mut results = BTreeMap::new();
    for topic in deletion.await? {
        for partition in &topic.partitions {
            let key =
                TopicPartition { topic: topic.name.as_str().into(), partition: partition.partition_index };
            results.insert(key, check(partition.error_code, None));
        }
    }
    Ok(results)
}

async fn describe_classic(cluster: &Cluster, id: &str) -> Result<ConsumerGroupInfo, Failure> {
    let group = describe_any_classic(cluster, id).await?;
    if !matches!(group.protocol_type.as_str(), "consumer" | "") {
        let text = format!("{id} is a group of {}, not of consumers", group.protocol_type.as_str());
        return Err(Failure::Failed(text));
    }
    let member = |member: DescribedGroupMember| GroupMemberInfo {
        id: member.member_id.to_string(),
        instance_id: member.group_instance_id.map(|id| id.to_string()).unwrap_or_default(),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        assignment: classic_assignment(member.member_assignment),
        ..GroupMemberInfo::default()
    };
    Ok(ConsumerGroupInfo {
        id: id.to_owned(),
        coordinator: coordinator(cluster, id).await?,
        state: group.group_state.to_string(),
        assignor: group.protocol_data.to_string(),
        members: group.members.into_iter().map(member).collect(),
        epochs: None,
    })
}

/// Reads the assignment of a member of the classic protocol (`ConsumerProtocol.deserializeAssignment`). What cannot be
/// read belongs to another kind of client and is no assignment of partitions.
pub(crate) fn classic_assignment(mut bytes: Bytes) -> Vec<TopicPartition> {
    let version = bytes.first_chunk().map(|version| i16::from_be_bytes(*version));
    let Some(version) = version else { return Vec::new() };
    let _ = bytes.split_to(2);
    let Ok(assignment) = ConsumerProtocolAssignment::decode(&mut bytes, version.clamp(0, 3)) else {
        return Vec::new();
    };
    let topics = assignment.assigned_partitions.into_iter().flat_map(|topic| {
        let name = topic.topic.as_str().into();
        let partition = move |id| TopicPartition { topic: std::sync::Arc::clone(&name), partition: id };
        topic.partitions.into_iter().map(partition)
    });
    topics.collect()
}

/// The offsets that a group has committed.
pub async fn committed(
    cluster: &Cluster,
    group: &str,
) -> Result<BTreeMap<TopicPartition, CommittedPosition>, Failure> {
    let offsets = committed_with_metadata(cluster, group).await?;
    Ok(offsets.into_iter().map(|(partition, (committed, _))| (partition, committed)).collect())
}

/// The offsets that a group has committed, each with its metadata.
pub async fn committed_with_metadata(
    cluster: &Cluster,
    group: &str,
) -> Result<BTreeMap<TopicPartition, (CommittedPosition, String)>, Failure> {
    cluster
        .retry(|| async {
            let node = cluster.find_coordinator(Coordinator::Group, group).await?;
            only(committed_at(cluster, node, vec![group.to_owned()]).await?, group)?.1
        })
        .await
}

/// A value per partition for each of several groups, or the group's error.
pub type ByGroup<T> = Vec<(String, Result<BTreeMap<TopicPartition, T>, Failure>)>;

/// Asks one coordinator once for the offsets of its groups.
pub async fn committed_at(
    cluster: &Cluster,
    node: NodeId,
    ids: Vec<String>,
) -> Result<ByGroup<(CommittedPosition, String)>, Failure> {
    fn boxed(
        cluster: &Cluster,
        node: NodeId,
        ids: Vec<String>,
    ) -> BoxFuture<'_, Result<ByGroup<(CommittedPosition, String)>, Failure>> {
        Box::pin(async move {
            let group = |id: String| {
                OffsetFetchRequestGroup::default().with_group_id(GroupId(id.into())).with_topics(None)
            };
            let request = OffsetFetchRequest::default().with_groups(ids.into_iter().map(group).collect());
            // Version 10 has topic ids in place of names.
            let response = cluster.call_in(&*cluster.elected_peer(node)?, request, 8..=9).await?;

            let groups = response.groups.into_iter().map(|group| {
                let mut result = check(group.error_code, None);
                let mut offsets = BTreeMap::new();
                for topic in group.topics {
                    for fetched in topic.partitions {
                        result = result.and(check(fetched.error_code, None));
                        let leader_epoch = Some(fetched.committed_leader_epoch).filter(|epoch| *epoch >= 0);
                        let committed = CommittedPosition { offset: fetched.committed_offset, leader_epoch };
                        let partition = TopicPartition {
                            topic: topic.name.as_str().into(),
                            partition: fetched.partition_index,
                        };
                        if committed.offset >= 0 {
                            offsets.insert(
                                partition,
                                (committed, fetched.metadata.unwrap_or_default().to_string()),
                            );
                        }
                    }
                }
                (group.group_id.to_string(), result.map(|()| offsets))
            });
            Ok(groups.collect())
        })
    }
    boxed(cluster, node, ids).await
}

/// Removes members by their id and their instance id, which may be empty. One that has left already is no error.
pub async fn remove_members(cluster: &Cluster, group: &str, members: &[(&str, &str)]) -> Result<(), Failure> {
    let members = members.iter().map(|(id, instance)| {
        let instance = Some(text(instance)).filter(|id| !id.is_empty());
        MemberIdentity::default().with_member_id(text(id)).with_group_instance_id(instance)
    });
    let request =
        LeaveGroupRequest::default().with_group_id(text(group).into()).with_members(members.collect());
    let removed = cluster.ask_coordinator(Coordinator::Group, group, request, |response| {
        check(response.error_code, None)?;
        let codes = response.members.iter().map(|member| member.error_code);
        codes.filter(|code| *code != ErrorCode::UnknownMemberId.code()).try_for_each(|code| check(code, None))
    });
    removed.await
}

/// Member that commits offsets.
#[derive(Clone, Debug)]
pub struct Committer {
    pub member_id: String,
    /// Generation or member epoch, -1 without a member.
    pub generation: i32,
    pub instance_id: Option<String>,
}

impl Committer {
    /// Commits for a group that has no members.
    pub fn without_member() -> Self {
        Self { member_id: String::new(), generation: -1, instance_id: None }
    }
}

/// Commits offsets of a group.
pub async fn commit(
    cluster: &Cluster,
    group: &str,
    committer: &Committer,
    offsets: &BTreeMap<TopicPartition, CommittedPosition>,
) -> Result<(), Failure> {
    let offsets =
        offsets.iter().map(|(partition, committed)| (partition.clone(), (*committed, String::new())));
    let offsets = offsets.collect();
    commit_with_metadata(cluster, group, committer, &offsets).await
}

/// Commits offsets of a group, each with its metadata.
pub async fn commit_with_metadata(
    cluster: &Cluster,
    group: &str,
    committer: &Committer,
    offsets: &BTreeMap<TopicPartition, (CommittedPosition, String)>,
) -> Result<(), Failure> {
    fn boxed<'a>(
        cluster: &'a Cluster,
        group: &'a str,
        committer: &'a Committer,
        offsets: &'a BTreeMap<TopicPartition, (CommittedPosition, String)>,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
            for (partition, (committed, metadata)) in offsets {
                if topics.last().is_none_or(|topic| topic.name.as_str() != &*partition.topic) {
                    topics.push(
                        OffsetCommitRequestTopic::default().with_name(TopicName(text(&partition.topic))),
                    );
                }
                if let Some(topic) = topics.last_mut() {
                    topic.partitions.push(
                        OffsetCommitRequestPartition::default()
                            .with_partition_index(partition.partition)
                            .with_committed_offset(committed.offset)
                            .with_committed_leader_epoch(committed.leader_epoch.unwrap_or(-1))
                            .with_committed_metadata(Some(metadata.clone().into())),
                    );
                }
            }

            let request = OffsetCommitRequest::default()
                .with_group_id(GroupId(text(group)))
                .with_generation_id_or_member_epoch(committer.generation)
                .with_member_id(committer.member_id.clone().into())
                .with_group_instance_id(committer.instance_id.clone().map(Into::into))
                .with_topics(topics);

            cluster
                .retry(|| async {
                    let node = cluster.find_coordinator(Coordinator::Group, group).await?;
                    // Version 10 has topic ids in place of names.
                    let response =
                        cluster.call_in(&*cluster.elected_peer(node)?, request.clone(), 2..=9).await?;
                    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                    partitions.try_for_each(|partition| check(partition.error_code, None))
                })
                .await
        })
    }
    boxed(cluster, group, committer, offsets).await
}
