//! IncrementalAlterConfigs (44): sets or deletes single keys of topics, brokers, groups and client metrics
//! subscriptions, or changes the items of lists (KIP-339).
//!
//! Each resource is changed independently, and completely or not at all. A broker without a name means all brokers.
//! Log levels (KIP-412) are changed on the broker that receives the request, until it stops; all other changes go
//! to the active controller. A broker first tries the keystores and truststores that a change of its keys names.
//!
//! A tagged field turns the request into a node's [declaration] of its users and ACLs.

use std::collections::HashMap;

use bytes::Bytes;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;

use crate::api::context::{Context, Disconnect};
use crate::api::outcome::{code_and_message, in_order};
use crate::api::schemas::topic::{CLEANUP_POLICY, check_policy};
use crate::api::tls_configs::{self, is_of_one_broker};
use crate::api::{declaration, forward};
use crate::node::BrokerHandles;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::BrokerConfig;
use klamm_config::dynamic::{self, ConfigOp, is_dynamic_tls, is_state, read_ops};
use klamm_metadata::command::ConfigChange;
use klamm_metadata::{ConfigResource, Metadata, ResourceType};
use klamm_protocol::messages::{Body as _, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use klamm_protocol::tags::DECLARATION;
use klamm_security::acl::Operation;

pub(in crate::api) const KEY: i16 = 44;
pub(in crate::api) const CORDONED: &str = "cordoned.log.dirs";

const SET: i8 = 0;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub(in crate::api) async fn handle(
    context: &Context,
    mut request: IncrementalAlterConfigsRequest,
    version: i16,
) -> Result<IncrementalAlterConfigsResponse, Disconnect> {
    if let Some(field) = request.unknown_tagged_fields.get(&DECLARATION.into()) {
        return Ok(Box::pin(declaration::serve(context, &request, field)).await);
    }

    let broker = &context.broker;
    let mut refused = Vec::new();
    request.resources.retain(|resource| {
        let (kind, name) = (resource.resource_type, &resource.resource_name);
        let allowed = context.check_config(Operation::AlterConfigs, kind, name);
        let checked = allowed.map_err(ApiError::from).and_then(|()| {
            // These keys lead to the removal of users and ACLs, or silence an alert.
            if resource.configs.iter().any(|config| is_state(&config.name)) {
                context.check_cluster(Operation::Alter)?;
            }
            cordoned_paths(resource).map_or(Ok(()), |paths| check_cordoned_paths(context, name, paths))?;
            check_policy(context, (kind, name), || stays_compact(resource))
        });
        refused.extend(checked.is_err().then(|| answer(resource.clone(), &checked)));
        checked.is_ok()
    });
    for (index, error) in check_tls(context, &request.resources).await.into_iter().rev() {
        refused.push(answer(request.resources.remove(index), &Err(error)));
    }
    let order: Vec<bool> = request.resources.iter().map(is_logger).collect();
    let (loggers, others) = std::mem::take(&mut request.resources).into_iter().partition(is_logger);
    let validate_only = request.validate_only;
    let mut levels = alter_levels(broker, loggers, validate_only).into_iter();
    request.resources = others;

    let mut response = if request.resources.is_empty() {
        IncrementalAlterConfigsResponse::default()
    } else if let Some(response) = forward::call(context, &request, version).await? {
        response
    } else {
        alter(&broker.metadata, request).await
    };

    let mut others = std::mem::take(&mut response.responses).into_iter();
    let next = |logger| if logger { levels.next() } else { others.next() };
    Ok(response.with_responses(order.into_iter().filter_map(next).chain(refused).collect()))
}

fn stays_compact(resource: &AlterConfigsResource) -> bool {
    let mut changes = resource.configs.iter().filter(|config| config.name.as_str() == CLEANUP_POLICY);
    changes.all(|config| {
        let change = (config.config_operation, config.value.as_deref().map(str::trim));
        matches!(change, (SET | APPEND, Some("compact")) | (SUBTRACT, Some("delete")))
    })
}

/// True if a request that would be forwarded contains changes for this broker itself.
pub(in crate::api) fn is_for_this_broker(version: i16, body: &Bytes) -> bool {
    // An invalid request is forwarded, and rejected by the controller.
    let is_local =
        |one: &AlterConfigsResource| is_logger(one) || changes_tls(one) || cordoned_paths(one).is_some();
    IncrementalAlterConfigsRequest::decode(&mut body.clone(), version)
        .is_ok_and(|request| request.resources.iter().any(is_local))
}

/// Returns the paths that a change adds to `cordoned.log.dirs` of one broker.
fn cordoned_paths(resource: &AlterConfigsResource) -> Option<&str> {
    let mut adding = resource.configs.iter().filter(|config| matches!(config.config_operation, SET | APPEND));
    let value = adding.find(|config| config.name.as_str() == CORDONED)?.value.as_deref()?;
    let is_of_broker = is_of_one_broker(resource.resource_type, &resource.resource_name);
    (is_of_broker && BrokerConfig::cordons_by_path(value)).then_some(value)
}

/// Checks paths in `cordoned.log.dirs`, which only their broker knows.
///
/// # Errors
/// INVALID_REQUEST for another directory, and for another broker.
pub(in crate::api) fn check_cordoned_paths(
    context: &Context,
    broker_id: &str,
    paths: &str,
) -> Result<(), ApiError> {
    let own = context.broker.node_id;
    let checked = if broker_id.parse() == Ok(own) {
        context.broker.metadata.broker_config().check_cordon(paths).map_err(|error| error.0)
    } else if context.forwarded {
        Ok(())
    } else {
        Err(format!("Unexpected broker id, expected {own}, but received {broker_id}"))
    };
    checked.map_err(|why| ApiError::with(ErrorCode::InvalidRequest, why))
}

fn changes_tls(resource: &AlterConfigsResource) -> bool {
    is_of_one_broker(resource.resource_type, &resource.resource_name)
        && resource.configs.iter().any(|config| is_dynamic_tls(&config.name))
}

/// Returns the positions of the resources whose TLS keys are refused, with the reasons.
async fn check_tls(context: &Context, resources: &[AlterConfigsResource]) -> Vec<(usize, ApiError)> {
    let mut read: Vec<_> = resources.iter().map(|one| Ok(changes_tls(one))).collect();
    refuse_duplicates(&mut read, resources.iter().map(|one| (one.resource_type, one.resource_name.as_str())));
    let mut refused = Vec::new();
    for (index, resource) in resources.iter().enumerate().filter(|(index, _)| read[*index] == Ok(true)) {
        let named = resource.configs.iter().map(|config| config.name.to_string());
        let change = |own: &dynamic::ConfigResource, config: &BrokerConfig| {
            dynamic::incremental(own, &config.layers.broker, &operations(resource)?, config)
        };
        let checked =
            tls_configs::check_change(context, &resource.resource_name, named.collect(), change).await;
        refused.extend(checked.err().map(|error| (index, error)));
    }
    refused
}

fn is_logger(resource: &AlterConfigsResource) -> bool {
    resource.resource_type == ResourceType::BrokerLogger.id()
}

/// Changes log levels of this broker.
fn alter_levels(
    broker: &BrokerHandles,
    loggers: Vec<AlterConfigsResource>,
    validate_only: bool,
) -> Vec<AlterConfigsResourceResponse> {
    let invalid = |why: String| Err(ApiError::with(ErrorCode::InvalidRequest, why));
    let mut read: Vec<_> = loggers.iter().map(operations).collect();
    refuse_duplicates(&mut read, loggers.iter().map(|one| (one.resource_type, one.resource_name.as_str())));
    let own = broker.node_id;
    let alter = |(resource, read): (AlterConfigsResource, Result<Vec<_>, ApiError>)| {
        let name = resource.resource_name.as_str();
        let result = read.and_then(|changes| match name.parse::<i32>() {
            Ok(id) if id == own => broker.levels.alter(&changes, validate_only),
            Ok(id) => invalid(format!("Unexpected node id. Expected {own}, but received {id}")),
            Err(_) => invalid(format!("Node id must be an integer, but it is: {name}")),
        });
        answer(resource, &result)
    };
    loggers.into_iter().zip(read).map(alter).collect()
}

fn answer(resource: AlterConfigsResource, result: &Result<(), ApiError>) -> AlterConfigsResourceResponse {
    let (code, message) = code_and_message(result);
    AlterConfigsResourceResponse::default()
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name)
        .with_error_code(code)
        .with_error_message(message)
}

pub(in crate::api) async fn alter(
    metadata: &Metadata,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mut read: Vec<_> = request.resources.iter().map(change).collect();
    refuse_duplicates(
        &mut read,
        request.resources.iter().map(|one| (one.resource_type, one.resource_name.as_str())),
    );
    let changes: Vec<_> = read.iter().filter_map(|one| one.as_ref().ok().cloned()).collect();
    let results = metadata.incremental_alter_configs(changes, request.validate_only).await;
    let results = request.resources.into_iter().zip(in_order(read, results));
    let responses = results.map(|(resource, result)| answer(resource, &result)).collect();
    IncrementalAlterConfigsResponse::default().with_responses(responses)
}

fn operations(resource: &AlterConfigsResource) -> Result<Vec<(String, ConfigOp)>, ApiError> {
    read_ops(resource.configs.iter().map(|config| {
        (config.name.to_string(), config.config_operation, config.value.as_ref().map(ToString::to_string))
    }))
}

fn change(resource: &AlterConfigsResource) -> Result<ConfigChange, ApiError> {
    let changes = operations(resource)?;
    Ok(ConfigChange { resource: alterable(resource.resource_type, &resource.resource_name)?, changes })
}

/// Reads the resource to change.
///
/// # Errors
/// INVALID_REQUEST if resources of this type cannot be changed.
pub(in crate::api) fn alterable(kind: i8, name: &str) -> Result<ConfigResource, ApiError> {
    match ResourceType::from_id(kind) {
        Some(kind) if kind != ResourceType::BrokerLogger => Ok(ConfigResource::new(kind, name)),
        Some(_) | None => {
            Err(ApiError::with(ErrorCode::InvalidRequest, format!("Unknown resource type {kind}")))
        }
    }
}

/// Rejects all occurrences of duplicate resources.
pub(in crate::api) fn refuse_duplicates<'a, T>(
    read: &mut [Result<T, ApiError>],
    resources: impl Iterator<Item = (i8, &'a str)> + Clone,
) {
    let mut times: HashMap<(i8, &str), usize> = HashMap::new();
    for resource in resources.clone() {
        *times.entry(resource).or_default() += 1;
    }
    for (one, resource) in read.iter_mut().zip(resources) {
        if times.get(&resource).is_some_and(|count| *count > 1) {
            let why = "Each resource must appear at most once.";
            *one = Err(ApiError::with(ErrorCode::InvalidRequest, why));
        }
    }
}
