//! DeleteShareGroupOffsets (92): deletes the state of topics in a share group without members (KIP-932).

use std::sync::Arc;

use kafka_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use uuid::Uuid;

use crate::api::context::{Context, Disconnect};
use crate::api::share_groups::{self, check_enabled};
use crate::api::{outcome, text};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_coordinator::group::core::GroupCore;
use klamm_coordinator::group::share::state::DeletedShareOffsets;
use klamm_protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
use klamm_security::acl::Operation;

/// Topic with the result for its offsets.
type Outcome = (Arc<str>, Uuid, Result<(), ApiError>);

pub(in crate::api) async fn handle(
    context: &Context,
    request: DeleteShareGroupOffsetsRequest,
    _version: i16,
) -> Result<DeleteShareGroupOffsetsResponse, Disconnect> {
    let deleted = match check_enabled(context) {
        Ok(()) => delete(context, request).await,
        Err(error) => Err(error),
    };
    let (error_code, error_message) = outcome::code_and_full_message(&deleted);
    let response = DeleteShareGroupOffsetsResponse::default()
        .with_error_code(error_code)
        .with_error_message(error_message);
    Ok(response.with_responses(deleted.unwrap_or_default().into_iter().map(topic).collect()))
}

async fn delete(
    context: &Context,
    request: DeleteShareGroupOffsetsRequest,
) -> Result<Vec<Outcome>, ApiError> {
    let (broker, group_id) = (&context.broker, text::shared(&request.group_id));
    context.check_group(Operation::Delete, &group_id)?;
    if group_id.trim().is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    let names = request.topics.iter().map(|topic| topic.topic_name.as_str());
    let (topics, hidden) = context.split_topics(Operation::Read, names);
    let topics: Vec<_> = topics.into_iter().map(text::shared).collect();
    let refused_topics = hidden.into_iter().map(|topic| {
        (text::shared(topic), Uuid::nil(), Err(ApiError::from(ErrorCode::TopicAuthorizationFailed)))
    });
    let refused_topics: Vec<Outcome> = refused_topics.collect();
    let id = Arc::clone(&group_id);
    let delete = move |core: &GroupCore, now_ms| core.delete_share_offsets(now_ms, &id, &topics);
    let DeletedShareOffsets { states, refused } = broker.groups.ask(&group_id, delete).await?;
    let mut outcomes: Vec<Outcome> = refused
        .into_iter()
        .map(|(topic, error)| (topic, Uuid::nil(), Err(error)))
        .chain(refused_topics)
        .collect();
    let mut failed = share_groups::delete(broker, &group_id, &states).await;
    let image = broker.metadata.image();
    let mut topic_ids = Vec::new();
    for topic_id in states.keys() {
        let name = image.topics.by_id(*topic_id).map(|topic| Arc::clone(&topic.name)).unwrap_or_default();
        let error = failed.extract_if(.., |(failed, _), _| failed == topic_id).map(|(_, error)| error).next();
        if error.is_none() {
            topic_ids.push(*topic_id);
        }
        // The default message of the code is used.
        outcomes.push((name, *topic_id, error.map_or(Ok(()), |error| Err(error.code.into()))));
    }
    if !topic_ids.is_empty() {
        let id = Arc::clone(&group_id);
        let decide = move |core: &GroupCore, now_ms| {
            core.share_offsets_deleted(now_ms, &id, &topic_ids).with_answer(Ok::<_, ApiError>(()))
        };
        broker.groups.ask(&group_id, decide).await?;
    }
    Ok(outcomes)
}

fn topic((topic, topic_id, result): Outcome) -> DeleteShareGroupOffsetsResponseTopic {
    let (error_code, error_message) = outcome::code_and_full_message(&result);
    DeleteShareGroupOffsetsResponseTopic::default()
        .with_topic_name(text::wire(&topic).into())
        .with_topic_id(topic_id)
        .with_error_code(error_code)
        .with_error_message(error_message)
}
