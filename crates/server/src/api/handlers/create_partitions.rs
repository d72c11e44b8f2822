//! CreatePartitions (37): adds partitions to topics, each topic independently.
//!
//! Duplicate topics are rejected. The new partitions accept records as soon as the response is sent.

use std::collections::HashMap;

use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;

use crate::api::context::{Context, Disconnect};
use crate::api::outcome::{code_and_message, text};
use crate::api::schemas::topic::check_growth;
use crate::api::{forward, throttle};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_metadata::Metadata;
use klamm_metadata::command::{NewPartitions, PartitionQuota};
use klamm_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use klamm_security::acl::Operation;

/// First version whose clients know THROTTLING_QUOTA_EXCEEDED (KIP-599).
const STRICT_SINCE: i16 = 3;

pub(in crate::api) async fn handle(
    context: &Context,
    mut request: CreatePartitionsRequest,
    version: i16,
) -> Result<CreatePartitionsResponse, Disconnect> {
    let mut refused = Vec::new();
    request.topics.retain(|topic| {
        let allowed = context.check_topic(Operation::Alter, &topic.name);
        let allowed = allowed.map_err(ApiError::from).and_then(|()| check_growth(context, &topic.name));
        refused.extend(allowed.is_err().then(|| answer(&topic.name, &allowed)));
        allowed.is_ok()
    });

    let mut response = if let Some(response) = forward::call(context, &request, version).await? {
        response
    } else {
        let quota = throttle::partition_quota(context, version >= STRICT_SINCE);
        create(&context.broker.metadata, request, quota).await
    };
    response.results.extend(refused);
    Ok(response)
}

pub(in crate::api) async fn create(
    metadata: &Metadata,
    request: CreatePartitionsRequest,
    quota: PartitionQuota,
) -> CreatePartitionsResponse {
    let mut times: HashMap<String, usize> = HashMap::new();
    for topic in &request.topics {
        *times.entry(topic.name.to_string()).or_default() += 1;
    }
    let (mut requested, mut results) = (Vec::new(), Vec::new());
    for topic in request.topics {
        let name = topic.name.to_string();
        let Some(count) = times.get_mut(&name).filter(|count| **count > 0) else { continue };
        if *count > 1 {
            // Duplicates have only one result.
            *count = 0;
            let why = ApiError::with(ErrorCode::InvalidRequest, "Duplicate topic name.");
            results.push(answer(&name, &Err(why)));
            continue;
        }
        let ids = |ids: Vec<kafka_protocol::messages::BrokerId>| ids.into_iter().map(|id| id.0).collect();
        let assignments = topic.assignments.map(|assignments| {
            assignments.into_iter().map(|assignment| ids(assignment.broker_ids)).collect()
        });
        requested.push(NewPartitions { topic: name, count: topic.count, assignments });
    }
    let created = metadata.create_partitions(requested.clone(), request.validate_only, quota).await;
    results.extend(requested.iter().zip(&created).map(|(topic, result)| answer(&topic.topic, result)));
    CreatePartitionsResponse::default().with_results(results)
}

fn answer(name: &str, result: &Result<(), ApiError>) -> CreatePartitionsTopicResult {
    let (code, message) = code_and_message(result);
    CreatePartitionsTopicResult::default()
        .with_name(text(name).into())
        .with_error_code(code)
        .with_error_message(message)
}
