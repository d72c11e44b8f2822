//! AlterConfigs (33): replaces the complete configuration of a resource. Keys that are not in the request are reset
//! to their defaults. Only older tools use it, newer ones use IncrementalAlterConfigs (KIP-339).

use std::collections::BTreeSet;

use bytes::Bytes;
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;

use super::incremental_alter_configs::{CORDONED, alterable, check_cordoned_paths, refuse_duplicates};
use crate::api::context::{Context, Disconnect};
use crate::api::forward;
use crate::api::outcome::{code_and_message, in_order};
use crate::api::schemas::topic::{CLEANUP_POLICY, check_policy};
use crate::api::tls_configs::{self, is_of_one_broker};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::{BrokerConfig, dynamic};
use klamm_metadata::Metadata;
use klamm_metadata::command::ConfigReplacement;
use klamm_metadata::image::ConfigValues;
use klamm_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse, Body as _};
use klamm_security::acl::Operation;

pub(in crate::api) const KEY: i16 = 33;

pub(in crate::api) async fn handle(
    context: &Context,
    mut request: AlterConfigsRequest,
    version: i16,
) -> Result<AlterConfigsResponse, Disconnect> {
    let mut refused = Vec::new();
    request.resources.retain(|resource| {
        let (kind, name) = (resource.resource_type, &resource.resource_name);
        let allowed = context.check_config(Operation::AlterConfigs, kind, name);
        let cordon = resource.configs.iter().find(|config| config.name.as_str() == CORDONED);
        let paths = cordon.and_then(|config| config.value.as_deref());
        let paths =
            paths.filter(|value| is_of_one_broker(kind, name) && BrokerConfig::cordons_by_path(value));
        let checked = allowed
            .map_err(ApiError::from)
            .and_then(|()| paths.map_or(Ok(()), |paths| check_cordoned_paths(context, name, paths)))
            .and_then(|()| check_policy(context, (kind, name), || stays_compact(resource)));
        refused.extend(checked.is_err().then(|| answer(resource.clone(), &checked)));
        checked.is_ok()
    });
    for (index, error) in check_tls(context, &request.resources).await.into_iter().rev() {
        refused.push(answer(request.resources.remove(index), &Err(error)));
    }

    let mut response = if request.resources.is_empty() {
        AlterConfigsResponse::default()
    } else if let Some(response) = forward::call(context, &request, version).await? {
        response
    } else {
        alter(&context.broker.metadata, request).await
    };
    response.responses.extend(refused);
    Ok(response)
}

fn stays_compact(resource: &AlterConfigsResource) -> bool {
    let policy = resource.configs.iter().find(|config| config.name.as_str() == CLEANUP_POLICY);
    policy.and_then(|config| config.value.as_deref()).map(str::trim) == Some("compact")
}

/// True if a request that would be forwarded may change TLS keys or cordon a path, which the broker itself has to check.
pub(in crate::api) fn is_for_this_broker(version: i16, body: &Bytes) -> bool {
    // An invalid request is forwarded, and rejected by the controller.
    AlterConfigsRequest::decode(&mut body.clone(), version).is_ok_and(|request| {
        request.resources.iter().any(|one| is_of_one_broker(one.resource_type, &one.resource_name))
    })
}

/// Returns the positions of the resources whose TLS keys are refused, with the reasons.
async fn check_tls(context: &Context, resources: &[AlterConfigsResource]) -> Vec<(usize, ApiError)> {
    let mut read: Vec<_> =
        resources.iter().map(|one| Ok(is_of_one_broker(one.resource_type, &one.resource_name))).collect();
    refuse_duplicates(&mut read, resources.iter().map(|one| (one.resource_type, one.resource_name.as_str())));
    let mut refused = Vec::new();
    for (index, resource) in resources.iter().enumerate().filter(|(index, _)| read[*index] == Ok(true)) {
        let Ok(ConfigReplacement { resource: target, values }) = replacement(resource) else { continue };
        // Stored keys that the request omits are deleted.
        let image = context.broker.metadata.image();
        let named = values
            .keys()
            .chain(image.config(&target).into_iter().flat_map(|stored| stored.keys()))
            .cloned()
            .collect();
        let change = |own: &dynamic::ConfigResource, config: &BrokerConfig| {
            dynamic::validate(own, &values, config).map(|()| values.clone())
        };
        let checked = tls_configs::check_change(context, &resource.resource_name, named, change).await;
        refused.extend(checked.err().map(|error| (index, error)));
    }
    refused
}

fn answer(resource: AlterConfigsResource, result: &Result<(), ApiError>) -> AlterConfigsResourceResponse {
    let (code, message) = code_and_message(result);
    AlterConfigsResourceResponse::default()
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name)
        .with_error_code(code)
        .with_error_message(message)
}

pub(in crate::api) async fn alter(metadata: &Metadata, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let mut read: Vec<_> = request.resources.iter().map(replacement).collect();
    refuse_duplicates(
        &mut read,
        request.resources.iter().map(|one| (one.resource_type, one.resource_name.as_str())),
    );
    let replacements: Vec<_> = read.iter().filter_map(|one| one.as_ref().ok().cloned()).collect();
    let results = metadata.alter_configs(replacements, request.validate_only).await;
    let results = request.resources.into_iter().zip(in_order(read, results));
    let responses = results.map(|(resource, result)| answer(resource, &result)).collect();
    AlterConfigsResponse::default().with_responses(responses)
}

fn replacement(resource: &AlterConfigsResource) -> Result<ConfigReplacement, ApiError> {
    let invalid = |why: String| Err(ApiError::with(ErrorCode::InvalidRequest, why));
    let mut names = BTreeSet::new();
    if !resource.configs.iter().all(|config| names.insert(config.name.as_str())) {
        return invalid("Error due to duplicate config keys".to_owned());
    }
    let nulls: Vec<&str> = resource
        .configs
        .iter()
        .filter(|config| config.value.is_none())
        .map(|config| config.name.as_str())
        .collect();
    if !nulls.is_empty() {
        return invalid(format!("Null value not supported for : {}", nulls.join(", ")));
    }
    let value = |config: &kafka_protocol::messages::alter_configs_request::AlterableConfig| {
        Some((config.name.to_string(), config.value.as_ref()?.to_string()))
    };
    let values: ConfigValues = resource.configs.iter().filter_map(value).collect();
    Ok(ConfigReplacement { resource: alterable(resource.resource_type, &resource.resource_name)?, values })
}
