//! Requests to the share coordinators of other brokers. Requests of the same kind are combined per group.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::{
    delete_share_group_state_request as delete, initialize_share_group_state_request as initialize,
    read_share_group_state_request as read, read_share_group_state_response,
    read_share_group_state_summary_request as summary, read_share_group_state_summary_response,
    write_share_group_state_request as write,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::StateQuery;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_client::{ClientError, Peer};
use klamm_coordinator::share_state::core::{ShareStateRequest, ShareStateResponse};
use klamm_coordinator::share_state::types::{PersistedShareState, StateBatch, StateSummary, StateUpdate};
use klamm_protocol::messages::{
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, Request, WriteShareGroupStateRequest,
};

/// Number of request kinds.
pub(super) const KINDS: usize = 5;

/// Returns the kind of a request, as an index.
pub(super) fn kind(request: &ShareStateRequest) -> usize {
    match request {
        ShareStateRequest::Initialize { .. } => 0,
        ShareStateRequest::Read { .. } => 1,
        ShareStateRequest::Write(_) => 2,
        ShareStateRequest::Delete => 3,
        ShareStateRequest::ReadSummary { .. } => 4,
    }
}

/// Responses by topic id and partition.
type Responses = HashMap<(Uuid, i32), Result<ShareStateResponse, ApiError>>;

/// Sends requests of one kind to a broker and responds to their callers.
pub(super) async fn send_all(peer: Option<Arc<Peer>>, queries: Vec<StateQuery>, timeout_ms: i64) {
    let Some(peer) = peer else {
        return fail_all(queries, ErrorCode::CoordinatorNotAvailable);
    };
    let mut by_group = BTreeMap::<Arc<str>, Vec<StateQuery>>::new();
    for query in queries {
        by_group.entry(Arc::clone(&query.key.group_id)).or_default().push(query);
    }
    let calls = by_group.into_iter().map(|(group_id, queries)| {
        let peer = &peer;
        async move {
            match call(peer, &group_id, &queries, timeout_ms).await {
                Ok(replies) => respond(queries, replies),
                Err(error) => {
                    tracing::debug!(%error, group = %group_id, "share coordinator request failed");
                    fail_all(queries, error_code(&error));
                }
            }
        }
    });
    join_all(calls).await;
}

fn error_code(error: &ClientError) -> ErrorCode {
    match error {
        ClientError::TimedOut(_) => ErrorCode::RequestTimedOut,
        ClientError::Unreachable { .. } | ClientError::Disconnected { .. } => ErrorCode::NetworkException,
        ClientError::Unsupported { .. } => ErrorCode::UnsupportedVersion,
        ClientError::Malformed(_) | ClientError::Unencodable(_) => ErrorCode::UnknownServerError,
    }
}

fn respond(queries: Vec<StateQuery>, mut replies: Responses) {
    for query in queries {
        let reply = replies.remove(&(query.key.topic_id, query.key.partition));
        // The caller may be gone.
        let _ =
            query.response_sender.send(reply.unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into())));
    }
}

fn fail_all(queries: Vec<StateQuery>, code: ErrorCode) {
    for query in queries {
        // The caller may be gone.
        let _ = query.response_sender.send(Err(code.into()));
    }
}

async fn call(
    peer: &Peer,
    group_id: &str,
    queries: &[StateQuery],
    timeout_ms: i64,
) -> Result<Responses, ClientError> {
    match queries.first().map(|query| &query.request) {
        None => Ok(Responses::new()),
        Some(ShareStateRequest::Initialize { .. }) => {
            let response = send(peer, initialize_request(group_id, queries), timeout_ms).await?;
            let results = response.results.into_iter().map(|topic| (topic.topic_id, topic.partitions));
            Ok(replies(results, |result| {
                let failed = failure(result.error_code, result.error_message.as_deref());
                (result.partition, failed.map_or(Ok(ShareStateResponse::Done), Err))
            }))
        }
        Some(ShareStateRequest::Read { .. }) => {
            let response = send(peer, read_request(group_id, queries), timeout_ms).await?;
            let results = response.results.into_iter().map(|topic| (topic.topic_id, topic.partitions));
            Ok(replies(results, |result| (result.partition, state(result))))
        }
        Some(ShareStateRequest::Write(_)) => {
            let response = send(peer, write_request(group_id, queries), timeout_ms).await?;
            let results = response.results.into_iter().map(|topic| (topic.topic_id, topic.partitions));
            Ok(replies(results, |result| {
                let failed = failure(result.error_code, result.error_message.as_deref());
                (result.partition, failed.map_or(Ok(ShareStateResponse::Done), Err))
            }))
        }
        Some(ShareStateRequest::Delete) => {
            let response = send(peer, delete_request(group_id, queries), timeout_ms).await?;
            let results = response.results.into_iter().map(|topic| (topic.topic_id, topic.partitions));
            Ok(replies(results, |result| {
                let failed = failure(result.error_code, result.error_message.as_deref());
                (result.partition, failed.map_or(Ok(ShareStateResponse::Done), Err))
            }))
        }
        Some(ShareStateRequest::ReadSummary { .. }) => {
            let response = send(peer, summary_request(group_id, queries), timeout_ms).await?;
            let results = response.results.into_iter().map(|topic| (topic.topic_id, topic.partitions));
            Ok(replies(results, |result| (result.partition, summary_response(&result))))
        }
    }
}

/// Sends a request with any version.
async fn send<R: Request + Send + 'static>(
    peer: &Peer,
    request: R,
    timeout_ms: i64,
) -> Result<R::Response, ClientError> {
    Ok(peer.call(request, R::VERSIONS, timeout_ms).await?.response)
}

fn replies<P>(
    topics: impl Iterator<Item = (Uuid, Vec<P>)>,
    reply: impl Fn(P) -> (i32, Result<ShareStateResponse, ApiError>),
) -> Responses {
    let mut replies = Responses::new();
    for (topic_id, partitions) in topics {
        for partition in partitions {
            let (index, reply) = reply(partition);
            replies.insert((topic_id, index), reply);
        }
    }
    replies
}

fn failure(code: i16, message: Option<&str>) -> Option<ApiError> {
    let code = ErrorCode::try_from_code(code)?;
    Some(ApiError { code, message: message.map(str::to_owned) })
}

fn state(result: read_share_group_state_response::PartitionResult) -> Result<ShareStateResponse, ApiError> {
    if let Some(error) = failure(result.error_code, result.error_message.as_deref()) {
        return Err(error);
    }
    let batches = result.state_batches.iter().map(|batch| StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    });
    Ok(ShareStateResponse::State(PersistedShareState {
        state_epoch: result.state_epoch,
        start_offset: result.start_offset,
        batches: batches.collect(),
    }))
}

fn summary_response(
    result: &read_share_group_state_summary_response::PartitionResult,
) -> Result<ShareStateResponse, ApiError> {
    if let Some(error) = failure(result.error_code, result.error_message.as_deref()) {
        return Err(error);
    }
    Ok(ShareStateResponse::Summary(StateSummary {
        state_epoch: result.state_epoch,
        leader_epoch: result.leader_epoch,
        start_offset: result.start_offset,
        delivery_complete_count: result.delivery_complete_count,
    }))
}

/// Groups requests by topic.
fn by_topic<P>(
    queries: &[StateQuery],
    partition: impl Fn(i32, &ShareStateRequest) -> Option<P>,
) -> BTreeMap<Uuid, Vec<P>> {
    let mut topics = BTreeMap::<Uuid, Vec<P>>::new();
    for query in queries {
        let entry = partition(query.key.partition, &query.request);
        topics.entry(query.key.topic_id).or_default().extend(entry);
    }
    topics
}

fn wire_group(group_id: &str) -> StrBytes {
    StrBytes::from_string(group_id.to_owned())
}

fn initialize_request(group_id: &str, queries: &[StateQuery]) -> InitializeShareGroupStateRequest {
    let topics = by_topic(queries, |partition, request| match request {
        ShareStateRequest::Initialize { state_epoch, start_offset } => Some(
            initialize::PartitionData::default()
                .with_partition(partition)
                .with_state_epoch(*state_epoch)
                .with_start_offset(*start_offset),
        ),
        ShareStateRequest::Read { .. }
        | ShareStateRequest::Write(_)
        | ShareStateRequest::Delete
        | ShareStateRequest::ReadSummary { .. } => None,
    });
    let topics = topics.into_iter().map(|(topic_id, partitions)| {
        initialize::InitializeStateData::default().with_topic_id(topic_id).with_partitions(partitions)
    });
    InitializeShareGroupStateRequest::default()
        .with_group_id(wire_group(group_id))
        .with_topics(topics.collect())
}

fn read_request(group_id: &str, queries: &[StateQuery]) -> ReadShareGroupStateRequest {
    let topics = by_topic(queries, |partition, request| match request {
        ShareStateRequest::Read { leader_epoch } => {
            Some(read::PartitionData::default().with_partition(partition).with_leader_epoch(*leader_epoch))
        }
        ShareStateRequest::Initialize { .. }
        | ShareStateRequest::Write(_)
        | ShareStateRequest::Delete
        | ShareStateRequest::ReadSummary { .. } => None,
    });
    let topics = topics.into_iter().map(|(topic_id, partitions)| {
        read::ReadStateData::default().with_topic_id(topic_id).with_partitions(partitions)
    });
    ReadShareGroupStateRequest::default().with_group_id(wire_group(group_id)).with_topics(topics.collect())
}

fn write_request(group_id: &str, queries: &[StateQuery]) -> WriteShareGroupStateRequest {
    let topics = by_topic(queries, |partition, request| match request {
        ShareStateRequest::Write(update) => Some(written(partition, update)),
        ShareStateRequest::Initialize { .. }
        | ShareStateRequest::Read { .. }
        | ShareStateRequest::Delete
        | ShareStateRequest::ReadSummary { .. } => None,
    });
    let topics = topics.into_iter().map(|(topic_id, partitions)| {
        write::WriteStateData::default().with_topic_id(topic_id).with_partitions(partitions)
    });
    WriteShareGroupStateRequest::default().with_group_id(wire_group(group_id)).with_topics(topics.collect())
}

fn written(partition: i32, update: &StateUpdate) -> write::PartitionData {
    let batches = update.batches.iter().map(|batch| {
        write::StateBatch::default()
            .with_first_offset(batch.first_offset)
            .with_last_offset(batch.last_offset)
            .with_delivery_state(batch.delivery_state)
            .with_delivery_count(batch.delivery_count)
    });
    write::PartitionData::default()
        .with_partition(partition)
        .with_state_epoch(update.state_epoch)
        .with_leader_epoch(update.leader_epoch)
        .with_start_offset(update.start_offset)
        .with_delivery_complete_count(update.delivery_complete_count)
        .with_state_batches(batches.collect())
}

fn delete_request(group_id: &str, queries: &[StateQuery]) -> DeleteShareGroupStateRequest {
    let topics =
        by_topic(queries, |partition, _| Some(delete::PartitionData::default().with_partition(partition)));
    let topics = topics.into_iter().map(|(topic_id, partitions)| {
        delete::DeleteStateData::default().with_topic_id(topic_id).with_partitions(partitions)
    });
    DeleteShareGroupStateRequest::default().with_group_id(wire_group(group_id)).with_topics(topics.collect())
}

fn summary_request(group_id: &str, queries: &[StateQuery]) -> ReadShareGroupStateSummaryRequest {
    let topics = by_topic(queries, |partition, request| match request {
        ShareStateRequest::ReadSummary { leader_epoch } => {
            Some(summary::PartitionData::default().with_partition(partition).with_leader_epoch(*leader_epoch))
        }
        ShareStateRequest::Initialize { .. }
        | ShareStateRequest::Read { .. }
        | ShareStateRequest::Write(_)
        | ShareStateRequest::Delete => None,
    });
    let topics = topics.into_iter().map(|(topic_id, partitions)| {
        summary::ReadStateSummaryData::default().with_topic_id(topic_id).with_partitions(partitions)
    });
    ReadShareGroupStateSummaryRequest::default()
        .with_group_id(wire_group(group_id))
        .with_topics(topics.collect())
}
