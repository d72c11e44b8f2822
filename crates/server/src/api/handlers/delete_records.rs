//! DeleteRecords (21): advances the start of a partition's log, and returns the new log start offset.
//!
//! - The response is sent once all live replicas have the new start offset, or has REQUEST_TIMED_OUT with the
//!   lowest one.
//! - Offset -1 means the high watermark; an offset above it is OFFSET_OUT_OF_RANGE.
//! - Internal topics, and topics with compaction but without deletion, are rejected.

use std::sync::Arc;

use kafka_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};

use crate::api::context::{Disconnect, RequestContext};
use crate::node::resolve;
use klamm_base::clock::MonotonicMs;
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, is_internal_topic};
use klamm_log::Partition;
use klamm_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use klamm_security::acl::Operation;

/// Offset that stands for the high watermark (`DeleteRecordsRequest.HIGH_WATERMARK`).
const HIGH_WATERMARK: Offset = -1;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: DeleteRecordsRequest,
    _version: i16,
) -> Result<DeleteRecordsResponse, Disconnect> {
    let clock = &context.broker.clock;
    let deadline_ms = clock.monotonic_ms() + i64::from(request.timeout_ms);

    // Starts all deletions before waiting for the first one.
    let mut started_topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in topic.partitions {
            let index = partition.partition_index;
            partitions.push((index, delete(context, &topic.name, index, partition.offset).await));
        }
        started_topics.push((topic.name, partitions));
    }

    let mut response = DeleteRecordsResponse::default();
    for (name, deletions) in started_topics {
        let mut partitions = Vec::with_capacity(deletions.len());
        for (index, deletion) in deletions {
            let result = match deletion {
                Ok(deletion) => wait_for_followers(context, &deletion, deadline_ms).await,
                Err(code) => failure(code),
            };
            partitions.push(result.with_partition_index(index));
        }
        response.topics.push(DeleteRecordsTopicResult::default().with_name(name).with_partitions(partitions));
    }
    Ok(response)
}

/// A deletion that the leader has done.
struct LocalDeletion {
    partition: Arc<Partition>,
    log_start: Offset,
}

fn failure(code: ErrorCode) -> DeleteRecordsPartitionResult {
    DeleteRecordsPartitionResult::default().with_low_watermark(-1).with_error_code(code.code())
}

/// Waits until the live followers have moved their log starts too. After a timeout, the result has the lowest one.
async fn wait_for_followers(
    context: &RequestContext,
    deletion: &LocalDeletion,
    deadline_ms: MonotonicMs,
) -> DeleteRecordsPartitionResult {
    let reached = tokio::select! {
        biased;
        reached = deletion.partition.wait_for_low_watermark(deletion.log_start) => reached,
        () = context.broker.clock.sleep_until(deadline_ms) => Err(ErrorCode::RequestTimedOut),
    };

    match deletion.partition.low_watermark() {
        Ok(low_watermark) => DeleteRecordsPartitionResult::default()
            .with_low_watermark(low_watermark)
            .with_error_code(reached.err().map_or(0, |code| code.code())),
        Err(code) => failure(code),
    }
}

/// Checks the request, and deletes the records on the leader.
async fn delete(
    context: &RequestContext,
    topic: &str,
    index: i32,
    before: Offset,
) -> Result<LocalDeletion, ErrorCode> {
    context.check_topic(Operation::Delete, topic)?;

    let image = context.broker.metadata.image();
    let partition = resolve::named_partition(&context.broker, &image, topic, index)?;
    drop(image);

    if is_internal_topic(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }

    if partition.config().compacts() && !partition.config().deletes() {
        return Err(ErrorCode::PolicyViolation);
    }
    if before < HIGH_WATERMARK {
        return Err(ErrorCode::OffsetOutOfRange);
    }

    let log_start = partition.delete_records(before).await.map_err(|error| error.code)?;
    Ok(LocalDeletion { partition, log_start })
}
