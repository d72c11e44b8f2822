//! Changes of the metadata that a node makes for itself, through the active controller, wherever it is. Each may be repeated.

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, IncrementalAlterConfigsRequest, TopicName,
};

use super::forwarding;
use crate::node::BrokerHandles;
use crate::node::wire_text::text;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::NodeId;
use klamm_client::{ClientError, ControllerErrorCode};
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::ConfigResource;
use klamm_metadata::command::{ConfigChange, Reassignment};
use klamm_metadata::controller::reassignments;

pub(crate) fn no_response(error: ClientError) -> ApiError {
    ApiError::with(ErrorCode::RequestTimedOut, error.to_string())
}

/// Turns a missing response, or its error code, into an error.
pub(crate) fn outcome(response: Result<impl ControllerErrorCode, ClientError>) -> Result<(), ApiError> {
    check(response.map_err(no_response)?.error_code())
}

fn check(code: i16) -> Result<(), ApiError> {
    ErrorCode::try_from_code(code).map_or(Ok(()), |code| Err(code.into()))
}

/// Sets and deletes keys of a resource, also internal ones.
pub(crate) async fn alter_configs(
    handles: &BrokerHandles,
    resource: ConfigResource,
    changes: &[(String, ConfigOp)],
    timeout_ms: i64,
) -> Result<(), ApiError> {
    const KEYS_MAX: usize = 1_000;

    for changes in changes.chunks(KEYS_MAX) {
        if handles.metadata.is_active() {
            let change = ConfigChange { resource: resource.clone(), changes: changes.to_vec() };
            let validate_only = false;
            for result in handles.metadata.incremental_alter_configs(vec![change], validate_only).await {
                result?;
            }
            continue;
        }

        let resource = AlterConfigsResource::default()
            .with_resource_type(resource.kind.id())
            .with_resource_name(text(&*resource.name))
            .with_configs(changes.iter().map(|(name, op)| alterable_config(name, op)).collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        outcome(handles.controller.call(request, 0..=1, timeout_ms).await)?;
    }
    Ok(())
}

fn alterable_config(name: &str, op: &ConfigOp) -> AlterableConfig {
    const DELETE: i8 = 1;

    let config = AlterableConfig::default().with_name(text(name));
    if let ConfigOp::Set(value) = op {
        config.with_value(Some(text(value)))
    } else {
        config.with_config_operation(DELETE)
    }
}

/// Gives partitions of a topic new replicas.
pub(super) async fn reassign(
    handles: &BrokerHandles,
    topic: &str,
    replicas: Vec<(i32, Vec<NodeId>)>,
) -> Result<(), ApiError> {
    if handles.metadata.is_active() {
        let reassignment =
            |(partition, ids)| Reassignment { topic: topic.to_owned(), partition, replicas: Some(ids) };
        let moves: Vec<_> = replicas.into_iter().map(reassignment).collect();
        let allow_change = true;
        let results =
            handles.metadata.ask(move |context| reassignments::alter(context, &moves, allow_change)).await?;
        return results.into_iter().collect();
    }

    let partitions = replicas.into_iter().map(|(partition, ids)| {
        let ids = ids.into_iter().map(BrokerId).collect();
        ReassignablePartition::default().with_partition_index(partition).with_replicas(Some(ids))
    });
    let topic =
        ReassignableTopic::default().with_name(TopicName(text(topic))).with_partitions(partitions.collect());
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    let response = forwarding::call_as_broker(handles, request, 0).await?;
    check(response.error_code)?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.try_for_each(|partition| check(partition.error_code))
}
