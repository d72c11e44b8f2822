//! Guards `_schemas` on a node that serves the registry. Elsewhere it is an ordinary topic, which an external registry
//! may own.

use bytes::Bytes;

use super::validation::{check_each_record, readable_records};
use crate::api::context::RequestContext;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_log::AppendError;
use klamm_metadata::ResourceType;
use klamm_registry::{TOPIC, check_key};

pub(in crate::api) const CLEANUP_POLICY: &str = "cleanup.policy";

/// Rejects a configuration change that lets retention delete schemas. `stays_compact` is false if `cleanup.policy` may
/// be anything but `compact` afterwards.
pub(in crate::api) fn check_policy(
    context: &RequestContext,
    kind: i8,
    name: &str,
    stays_compact: impl FnOnce() -> bool,
) -> Result<(), ApiError> {
    if kind != ResourceType::Topic.id() || !context.broker.schemas.owns(name) || stays_compact() {
        return Ok(());
    }
    let text = format!(
        "{TOPIC} holds the schema registry's data and needs {CLEANUP_POLICY}=compact: retention would delete schemas."
    );
    Err(ApiError::with(ErrorCode::InvalidConfig, text))
}

/// Rejects more partitions.
pub(in crate::api) fn check_growth(context: &RequestContext, name: &str) -> Result<(), ApiError> {
    if !context.broker.schemas.owns(name) {
        return Ok(());
    }
    let text = format!("{TOPIC} holds the schema registry's data in order and must keep its one partition.");
    Err(ApiError::with(ErrorCode::InvalidPartitions, text))
}

/// Rejects the deletion of a `_schemas` that a registry can use: the ids in stored records would be given to other schemas.
pub(in crate::api) fn check_deletion(context: &RequestContext, name: &str) -> Result<(), ApiError> {
    if !context.broker.schemas.owns(name) {
        return Ok(());
    }
    let is_usable =
        context.broker.metadata.image().topics.get(name).is_some_and(|topic| topic.partition_count() == 1);
    if !is_usable {
        return Ok(());
    }

    let text = format!(
        "{TOPIC} holds the schema registry's data. Delete subjects through its API, or restart without --schema-registry."
    );
    Err(ApiError::with(ErrorCode::TopicDeletionDisabled, text))
}

/// Rejects keys that no registry can read. Confluent's would stop at such a record after a hand-back.
pub(in crate::api) fn check_keys(batch: &Bytes) -> Result<(), AppendError> {
    let Some(records) = readable_records(batch)? else { return Ok(()) };
    check_each_record(batch, &records, |record| {
        check_key(record.key)
            .map_err(|error| format!("{TOPIC} accepts only records of a schema registry: {error}."))
    })
}
