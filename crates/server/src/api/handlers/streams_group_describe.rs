//! StreamsGroupDescribe (89): describes streams groups with their topology and members (KIP-1071).

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::streams_group_describe_response::TopologyDescription;
use kafka_protocol::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Member, Subtopology, Topology,
};
use kafka_protocol::messages::streams_group_describe_response::{
    Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo,
};
use kafka_protocol::protocol::Decodable as _;

use super::streams_group_heartbeat::check_enabled;
use crate::api::context::{Disconnect, RequestContext};
use crate::api::{outcome, text};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_coordinator::Decision;
use klamm_coordinator::group::core::GroupCore;
use klamm_coordinator::group::streams::configured::InternalTopic;
use klamm_coordinator::group::streams::describe::{
    StreamsGroupDescription, StreamsMemberDescription, SubtopologyDescription,
};
use klamm_coordinator::group::streams::streams_record::StreamsEndpoint;
use klamm_coordinator::group::streams::tasks::{self, ChangelogOffsets, TasksByRole};
use klamm_protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use klamm_security::acl::{Operation, ResourceType};

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: StreamsGroupDescribeRequest,
    version: i16,
) -> Result<StreamsGroupDescribeResponse, Disconnect> {
    let enabled = &check_enabled(context);
    let groups = request.group_ids.into_iter().map(|group_id| async move {
        let described = match enabled {
            Ok(()) => describe(context, &group_id).await,
            Err(error) => Err(error.clone()),
        };

        let wants_operations = request.include_authorized_operations && described.is_ok();
        let authorized_operations =
            context.authorized_operations_if(wants_operations, ResourceType::Group, &group_id);
        let assignor_name = described.is_ok().then(|| ASSIGNOR.into());
        let wants_topology = version >= DESCRIPTIONS_FROM && request.include_topology_description;
        let (topology_description_status, topology_description) = match &described {
            Ok(description) if wants_topology => topology_description(description),
            Ok(_) | Err(_) => (NOT_REQUESTED, None),
        };

        group(described)
            .with_group_id(group_id)
            .with_authorized_operations(authorized_operations)
            .with_topology_description_status(topology_description_status)
            .with_topology_description(topology_description)
            .with_assignor_name(assignor_name)
    });
    Ok(StreamsGroupDescribeResponse::default().with_groups(join_all(groups).await))
}

/// Only assignor of streams groups.
const ASSIGNOR: &str = "sticky";
/// First version with descriptions of topologies.
const DESCRIPTIONS_FROM: i16 = 1;
/// States of a description of a topology.
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;
const AVAILABLE: i8 = 3;

fn topology_description(group: &StreamsGroupDescription) -> (i8, Option<TopologyDescription>) {
    // It is stored as the request had it, and the response has the same layout.
    let decode = |stored: &Bytes| TopologyDescription::decode(&mut stored.clone(), DESCRIPTIONS_FROM).ok();
    match group.topology_description.as_ref().and_then(decode) {
        Some(description) => (AVAILABLE, Some(description)),
        None => (NOT_STORED, None),
    }
}

async fn describe(context: &RequestContext, group_id: &str) -> Result<StreamsGroupDescription, ApiError> {
    context.check_group(Operation::Describe, group_id)?;
    if group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }

    let id = group_id.to_owned();
    let describe = move |core: &GroupCore, _| Decision::answer(core.describe_streams(&id));
    let described: StreamsGroupDescription = context.broker.groups.ask(group_id, describe).await?;

    let topics = described.subtopologies.iter().flat_map(|subtopology| {
        let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.changelog_topics);
        let others =
            subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics).map(|name| &**name);
        others.chain(internal.map(|topic| &*topic.name))
    });
    context.check_group_topics(topics)?;
    Ok(described)
}

fn group(described: Result<StreamsGroupDescription, ApiError>) -> DescribedGroup {
    let (error_code, error_message) = outcome::code_and_message(&described);
    let group = DescribedGroup::default().with_error_code(error_code).with_error_message(error_message);
    match described {
        Ok(description) => with_description(group, description),
        Err(_) => group,
    }
}

fn with_description(group: DescribedGroup, description: StreamsGroupDescription) -> DescribedGroup {
    let topology = Topology::default()
        .with_epoch(description.topology_epoch)
        .with_subtopologies(Some(description.subtopologies.iter().map(subtopology).collect()));
    group
        .with_group_state(text::wire(description.state))
        .with_group_epoch(description.epoch)
        .with_assignment_epoch(description.target_epoch)
        .with_topology(Some(topology))
        .with_members(description.members.into_iter().map(member).collect())
}

fn topic_list(names: &[Arc<str>]) -> Vec<TopicName> {
    names.iter().map(|name| text::wire_topic(name)).collect()
}

fn wire_tasks(tasks: &tasks::TaskIds) -> Vec<TaskIds> {
    let of_subtopologies = tasks.iter().map(|(id, partitions)| {
        TaskIds::default()
            .with_subtopology_id(text::wire(id))
            .with_partitions(partitions.iter().copied().collect())
    });
    of_subtopologies.collect()
}

fn wire_endpoint(endpoint: &StreamsEndpoint) -> Endpoint {
    Endpoint::default().with_host(text::wire(&endpoint.host)).with_port(endpoint.port)
}

fn pairs<'a>(pairs: impl Iterator<Item = (&'a Arc<str>, &'a Arc<str>)>) -> Vec<KeyValue> {
    pairs
        .map(|(key, value)| KeyValue::default().with_key(text::wire(key)).with_value(text::wire(value)))
        .collect()
}

fn internal_topic(topic: &InternalTopic) -> TopicInfo {
    TopicInfo::default()
        .with_name(text::wire_topic(&topic.name))
        .with_partitions(topic.partitions)
        .with_replication_factor(topic.replication_factor)
        .with_topic_configs(pairs(topic.configs.iter()))
}

fn subtopology(description: &SubtopologyDescription) -> Subtopology {
    Subtopology::default()
        .with_subtopology_id(text::wire(&description.id))
        .with_source_topics(topic_list(&description.source_topics))
        .with_repartition_sink_topics(topic_list(&description.repartition_sink_topics))
        .with_state_changelog_topics(description.changelog_topics.iter().map(internal_topic).collect())
        .with_repartition_source_topics(
            description.repartition_source_topics.iter().map(internal_topic).collect(),
        )
}

fn assignment(tasks: &TasksByRole) -> Assignment {
    Assignment::default()
        .with_active_tasks(wire_tasks(&tasks.active))
        .with_standby_tasks(wire_tasks(&tasks.standby))
        .with_warmup_tasks(wire_tasks(&tasks.warmup))
}

fn task_offsets(offsets: &ChangelogOffsets) -> Vec<TaskOffset> {
    offsets
        .iter()
        .map(|((id, partition), offset)| {
            TaskOffset::default()
                .with_subtopology_id(text::wire(id))
                .with_partition(*partition)
                .with_offset(*offset)
        })
        .collect()
}

fn member(member: StreamsMemberDescription) -> Member {
    let metadata = &member.metadata;
    Member::default()
        .with_member_id(text::wire(&member.member_id))
        .with_member_epoch(member.member_epoch)
        .with_instance_id(text::wire_optional(metadata.instance_id.as_ref()))
        .with_rack_id(text::wire_optional(metadata.rack_id.as_ref()))
        .with_client_id(text::wire(&metadata.client_id))
        .with_client_host(text::wire(&metadata.client_host))
        .with_topology_epoch(metadata.topology_epoch)
        .with_process_id(text::wire(&metadata.process_id))
        .with_user_endpoint(metadata.user_endpoint.as_ref().map(wire_endpoint))
        .with_client_tags(pairs(metadata.client_tags.iter()))
        .with_task_offsets(task_offsets(&member.offsets.restored))
        .with_task_end_offsets(task_offsets(&member.offsets.end))
        .with_assignment(assignment(&member.assignment))
        .with_target_assignment(assignment(&member.target))
}
