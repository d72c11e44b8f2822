//! StreamsGroupHeartbeat (88): lets a member join a streams group, keeps it alive, and returns its tasks
//! (KIP-1071).
//!
//! - The topology is part of the join. Missing internal topics are created here.
//! - As in Kafka 4.4, there are no regular expressions for source topics, and nobody gets warmup tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, KeyValue, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use kafka_protocol::messages::streams_group_heartbeat_response::{
    self as response, EndpointToPartitions, Status as WireStatus, TopicPartition,
};

use crate::api::context::{Disconnect, RequestContext};
use crate::api::creation;
use crate::api::{outcome, text};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::is_internal_topic;
use klamm_coordinator::group::streams::configured::InternalTopic;
use klamm_coordinator::group::streams::configured::{StreamsStatus, StreamsStatusCode};
use klamm_coordinator::group::streams::endpoints::{EndpointPartitions, PartitionsByTopicName};
use klamm_coordinator::group::streams::heartbeat::{StreamsHeartbeat, StreamsHeartbeatResult};
use klamm_coordinator::group::streams::streams_record;
use klamm_coordinator::group::streams::tasks::{self, ChangelogOffsets, TasksByRole};
use klamm_coordinator::group::streams::topology;
use klamm_metadata::controller::topics::check_name;
use klamm_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use klamm_security::acl::Operation;

const JOIN_EPOCH: i32 = 0;
const LEAVE_STATIC_EPOCH: i32 = -2;
/// First version whose members can describe their topology.
const DESCRIPTIONS_FROM: i16 = 1;

/// Feature that has to be finalized.
const STREAMS_VERSION: &str = "streams.version";
/// Name of the protocol in `group.coordinator.rebalance.protocols`.
const STREAMS_PROTOCOL: &str = "streams";

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
    version: i16,
) -> Result<StreamsGroupHeartbeatResponse, Disconnect> {
    let result = send_to_coordinator(context, request, version).await;

    let (error_code, error_message) = outcome::code_and_message(&result);
    let response = StreamsGroupHeartbeatResponse::default()
        .with_error_code(error_code)
        .with_error_message(error_message);
    let Ok(mut reply) = result else { return Ok(response) };

    create_missing_topics(context, &mut reply);
    Ok(with_reply(response, reply))
}

async fn send_to_coordinator(
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
    version: i16,
) -> Result<StreamsHeartbeatResult, ApiError> {
    check(context, &request)?;

    let heartbeat = heartbeat(context, request, version)?;
    let group_id = heartbeat.group_id.clone();
    context.connection.note_membership(&group_id, &heartbeat.member_id);
    if heartbeat.member_epoch < JOIN_EPOCH {
        context.connection.note_leave(&group_id);
    }

    let groups = &context.broker.groups;
    let result = groups.ask(&group_id, move |core, now_ms| core.streams_heartbeat(now_ms, &heartbeat)).await;
    result.map_err(|error| ApiError { code: context.error_for_member(error.code), ..error })
}

/// Starts creating the internal topics that the group lacks. Denials and earlier failures go into the statuses.
fn create_missing_topics(context: &RequestContext, reply: &mut StreamsHeartbeatResult) {
    let missing = std::mem::take(&mut reply.missing_topics);
    let denied = denied_creations(context, &missing);
    if !denied.is_empty() {
        let detail = format!("Unauthorized to CREATE on topics {}.", denied.join(", "));
        match reply.statuses.iter_mut().find(|status| status.code == StreamsStatusCode::MissingInternalTopics)
        {
            Some(status) => status.detail += &format!("; {detail}"),
            None => {
                reply.statuses.push(StreamsStatus { code: StreamsStatusCode::MissingInternalTopics, detail })
            }
        }
    } else if !missing.is_empty() {
        let lifetime_ms = i64::from(reply.heartbeat_interval_ms) * 2;
        let failed = creation::start_creating_internal(context, missing, lifetime_ms);
        add_failures(&mut reply.statuses, &failed);
    }
}

/// Names of the topics that the client may not create.
fn denied_creations<'a>(context: &RequestContext, topics: &'a [InternalTopic]) -> Vec<&'a str> {
    if topics.is_empty() || context.holds_on_cluster(Operation::Create) {
        return Vec::new();
    }
    let (_, denied) = context.split_topics(Operation::Create, topics.iter().map(|topic| &*topic.name));
    denied
}

/// Checks that the streams protocol is enabled.
pub(in crate::api) fn check_enabled(context: &RequestContext) -> Result<(), ApiError> {
    let config = context.broker.metadata.broker_config();
    let configured = config.group_coordinator_rebalance_protocols.iter().any(|name| name == STREAMS_PROTOCOL);
    if configured && context.feature(STREAMS_VERSION) >= 1 {
        Ok(())
    } else {
        Err(context.reject_before_authorization(ErrorCode::UnsupportedVersion).into())
    }
}

fn require(holds: bool, message: &str) -> Result<(), ApiError> {
    if holds { Ok(()) } else { Err(ApiError::with(ErrorCode::InvalidRequest, message)) }
}

/// Checks the permissions and the fields, in Kafka's order.
fn check(context: &RequestContext, request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    check_enabled(context)?;
    context.check_group(Operation::Read, &request.group_id)?;

    if let Some(topology) = &request.topology {
        check_topic_names(topology)?;
    }
    context.check_subscription(request.topology.iter().flat_map(topic_names))?;

    check_supported(request)?;
    check_fields(request)
}

/// Names of all topics in a topology.
fn topic_names(topology: &Topology) -> impl Iterator<Item = &str> {
    topology.subtopologies.iter().flat_map(|subtopology| {
        let names = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
        let internal =
            subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
        names.chain(internal.map(|topic| &topic.name)).map(|name| name.as_str())
    })
}

/// Checks that topic names are valid, and that no topic is internal to Kafka.
fn check_topic_names(topology: &Topology) -> Result<(), ApiError> {
    let refuse = |message| Err(ApiError::with(ErrorCode::StreamsInvalidTopology, message));
    if let Some(name) = topic_names(topology).find(|name| is_internal_topic(name)) {
        return refuse(format!("A topology cannot use the internal topic {name}."));
    }
    if let Some(name) = topic_names(topology).find(|name| check_name(name).is_err()) {
        return refuse(format!("A topic cannot be named {name}."));
    }
    Ok(())
}

/// Rejects fields of KIP-1071 that Kafka 4.4 does not support either.
fn check_supported(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    let mut subtopologies = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let by_name = subtopologies.all(|subtopology| subtopology.source_topic_regex.is_empty());
    require(by_name, "Regular expressions for source topics are not supported yet.")
}

fn check_fields(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    require(!request.member_id.trim().is_empty(), "MemberId can't be empty.")?;
    require(!request.group_id.trim().is_empty(), "GroupId can't be empty.")?;
    let has_instance = request.instance_id.as_ref().is_none_or(|id| !id.trim().is_empty());
    require(has_instance, "InstanceId can't be empty.")?;
    let has_rack = request.rack_id.as_ref().is_none_or(|rack| !rack.trim().is_empty());
    require(has_rack, "RackId can't be empty.")?;

    let owned = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    if request.member_epoch == JOIN_EPOCH {
        let has_timeout = request.rebalance_timeout_ms != -1;
        require(has_timeout, "RebalanceTimeoutMs must be provided in first request.")?;
        for (tasks, name) in owned.into_iter().zip(["ActiveTasks", "StandbyTasks", "WarmupTasks"]) {
            let is_empty = tasks.as_ref().is_some_and(Vec::is_empty);
            require(is_empty, &format!("{name} must be empty when (re-)joining."))?;
        }
        let Some(topology) = &request.topology else {
            return Err(ApiError::with(
                ErrorCode::InvalidRequest,
                "Topology must be non-null when (re-)joining.",
            ));
        };
        require(topology.epoch >= 0, "The epoch of a topology can't be negative.")?;
        check_changelogs(topology)?;
    } else {
        let has_instance = request.instance_id.is_some() || request.member_epoch != LEAVE_STATIC_EPOCH;
        require(has_instance, "InstanceId can't be null.")?;
        require(request.member_epoch >= LEAVE_STATIC_EPOCH, "MemberEpoch must be at least -2.")?;
        require(request.topology.is_none(), "Topology can only be provided when (re-)joining.")?;
    }

    let has_any = owned.iter().any(|tasks| tasks.is_some());
    let has_all = owned.iter().all(|tasks| tasks.is_some());
    require(has_all || !has_any, "If one task-type is non-null, all must be non-null.")
}

fn check_changelogs(topology: &Topology) -> Result<(), ApiError> {
    let mut changelogs =
        topology.subtopologies.iter().flat_map(|subtopology| &subtopology.state_changelog_topics);
    match changelogs.find(|topic| topic.partitions != 0) {
        None => Ok(()),
        Some(TopicInfo { name, partitions, .. }) => {
            let name = name.as_str();
            let text = format!(
                "The changelog topic {name} must not have a number of partitions, which the broker decides, but it has {partitions}."
            );
            Err(ApiError::with(ErrorCode::StreamsInvalidTopology, text))
        }
    }
}

fn topic_list(names: &[TopicName]) -> Vec<Arc<str>> {
    names.iter().map(|name| text::shared(name)).collect()
}

fn pairs(pairs: Vec<KeyValue>) -> impl Iterator<Item = (Arc<str>, Arc<str>)> {
    pairs.into_iter().map(|pair| (text::shared(&pair.key), text::shared(&pair.value)))
}

/// Reads the offsets of tasks, each of which may occur only once.
fn offsets(sent: Option<Vec<TaskOffset>>) -> Result<Option<ChangelogOffsets>, ApiError> {
    let Some(sent) = sent else { return Ok(None) };
    let mut offsets = ChangelogOffsets::new();
    for TaskOffset { subtopology_id, partition, offset, .. } in sent {
        let task = (text::shared(&subtopology_id), partition);
        if offsets.contains_key(&task) {
            let text = format!(
                "Task offsets contain a duplicate entry for subtopology {} and partition {partition}.",
                task.0
            );
            return Err(ApiError::with(ErrorCode::InvalidRequest, text));
        }
        offsets.insert(task, offset);
    }
    Ok(Some(offsets))
}

fn heartbeat(
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
    version: i16,
) -> Result<StreamsHeartbeat, ApiError> {
    let owned = if let Some(active) = request.active_tasks
        && let Some(standby) = request.standby_tasks
        && let Some(warmup) = request.warmup_tasks
    {
        Some(TasksByRole { active: task_ids(active), standby: task_ids(standby), warmup: task_ids(warmup) })
    } else {
        None
    };
    let user_endpoint = request.user_endpoint.map(|endpoint| streams_record::StreamsEndpoint {
        host: text::shared(&endpoint.host),
        port: endpoint.port,
    });

    Ok(StreamsHeartbeat {
        group_id: text::shared(&request.group_id),
        member_id: text::shared(&request.member_id),
        member_epoch: request.member_epoch,
        endpoint_epoch: request.endpoint_information_epoch,
        instance_id: text::shared_optional(request.instance_id.as_ref()),
        rack_id: text::shared_optional(request.rack_id.as_ref()),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        topology: request.topology.map(topology_of),
        owned,
        process_id: text::shared_optional(request.process_id.as_ref()),
        user_endpoint,
        client_tags: request.client_tags.map(|tags| pairs(tags).collect()),
        restored_offsets: offsets(request.task_offsets)?,
        end_offsets: offsets(request.task_end_offsets)?,
        describes_topology: version >= DESCRIPTIONS_FROM,
        shutdown_application: request.shutdown_application,
        client_id: context.client_id().into(),
        client_host: context.client_host().into(),
    })
}

fn task_ids(tasks: Vec<TaskIds>) -> tasks::TaskIds {
    let mut by_subtopology = tasks::TaskIds::new();
    for TaskIds { subtopology_id, partitions, .. } in tasks {
        by_subtopology.entry(text::shared(&subtopology_id)).or_default().extend(partitions);
    }
    by_subtopology
}

fn topology_of(topology: Topology) -> topology::Topology {
    let subtopologies = topology.subtopologies.into_iter().map(subtopology_with_id).collect();
    topology::Topology { epoch: topology.epoch, subtopologies }
}

fn subtopology_with_id(sent: Subtopology) -> (Arc<str>, topology::Subtopology) {
    let subtopology = topology::Subtopology {
        source_topics: topic_list(&sent.source_topics),
        source_topic_regex: sent.source_topic_regex.iter().map(|regex| text::shared(regex)).collect(),
        changelog_topics: sent.state_changelog_topics.into_iter().map(topic_info).collect(),
        repartition_sink_topics: topic_list(&sent.repartition_sink_topics),
        repartition_source_topics: sent.repartition_source_topics.into_iter().map(topic_info).collect(),
        copartition_groups: sent.copartition_groups.into_iter().map(copartition_group).collect(),
    };
    (text::shared(&sent.subtopology_id), subtopology)
}

fn topic_info(topic: TopicInfo) -> topology::InternalTopicSpec {
    topology::InternalTopicSpec {
        name: text::shared(&topic.name),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: pairs(topic.topic_configs).collect(),
    }
}

fn copartition_group(group: CopartitionGroup) -> topology::CopartitionGroup {
    topology::CopartitionGroup {
        source_topics: group.source_topics,
        source_topic_regex: group.source_topic_regex,
        repartition_source_topics: group.repartition_source_topics,
    }
}

/// Adds to the status of missing topics why some could not be created.
fn add_failures(statuses: &mut [StreamsStatus], failed: &BTreeMap<Arc<str>, String>) {
    const NAMED_MAX: usize = 3;
    if failed.is_empty() {
        return;
    }
    let Some(status) =
        statuses.iter_mut().find(|status| status.code == StreamsStatusCode::MissingInternalTopics)
    else {
        return;
    };

    let named: Vec<String> =
        failed.iter().take(NAMED_MAX).map(|(name, error)| format!("{name} ({error})")).collect();
    let more = match failed.len().saturating_sub(NAMED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    status.detail += &format!("; Creation failed: {}{more}.", named.join(", "));
}

/// Converts tasks to the wire format.
fn wire_tasks(tasks: &tasks::TaskIds) -> Vec<response::TaskIds> {
    tasks
        .iter()
        .map(|(id, partitions)| {
            response::TaskIds::default()
                .with_subtopology_id(text::wire(id))
                .with_partitions(partitions.iter().copied().collect())
        })
        .collect()
}

/// Converts an endpoint to the wire format.
fn wire_endpoint(endpoint: &streams_record::StreamsEndpoint) -> response::Endpoint {
    response::Endpoint::default().with_host(text::wire(&endpoint.host)).with_port(endpoint.port)
}

fn wire_partitions(partitions: PartitionsByTopicName) -> Vec<TopicPartition> {
    partitions
        .into_iter()
        .map(|(topic, partitions)| {
            TopicPartition::default().with_topic(text::wire_topic(&topic)).with_partitions(partitions)
        })
        .collect()
}

fn wire_status(status: StreamsStatus) -> WireStatus {
    WireStatus::default().with_status_code(status.code.id()).with_status_detail(status.detail.into())
}

fn wire_endpoint_partitions(partitions: EndpointPartitions) -> EndpointToPartitions {
    EndpointToPartitions::default()
        .with_user_endpoint(wire_endpoint(&partitions.endpoint))
        .with_active_partitions(wire_partitions(partitions.active))
        .with_standby_partitions(wire_partitions(partitions.standby))
}

fn with_reply(
    response: StreamsGroupHeartbeatResponse,
    reply: StreamsHeartbeatResult,
) -> StreamsGroupHeartbeatResponse {
    let tasks = reply.tasks.as_ref();
    response
        .with_member_id(text::wire(&reply.member_id))
        .with_member_epoch(reply.member_epoch)
        .with_heartbeat_interval_ms(reply.heartbeat_interval_ms)
        .with_task_offset_interval_ms(reply.task_offset_interval_ms)
        .with_acceptable_recovery_lag(reply.acceptable_recovery_lag)
        .with_topology_description_required(reply.wants_description)
        .with_status(Some(reply.statuses.into_iter().map(wire_status).collect()))
        .with_active_tasks(tasks.map(|tasks| wire_tasks(&tasks.active)))
        .with_standby_tasks(tasks.map(|tasks| wire_tasks(&tasks.standby)))
        .with_warmup_tasks(tasks.map(|tasks| wire_tasks(&tasks.warmup)))
        .with_endpoint_information_epoch(reply.endpoint_epoch)
        .with_partitions_by_user_endpoint(
            reply.endpoints.map(|endpoints| endpoints.into_iter().map(wire_endpoint_partitions).collect()),
        )
}
