//! OffsetFetch (9): returns the committed offsets of groups.
//!
//! - Up to version 7 there is one group, since version 8 several with their own errors (KIP-709).
//! - No list of topics means all committed offsets (since version 2).
//! - Without a committed offset the result is -1 and no error; a missing group has no committed offsets.
//! - Version 1 has no error for the whole response: each partition has it.
//! - Since version 10 topics have ids. In all versions, offsets of a deleted topic with the same name are omitted.
//! - With `require_stable` (since version 7) an offset that an open transaction may change is
//!   UNSTABLE_OFFSET_COMMIT.
//! - A broker that another one has just named as the coordinator may not know that yet. It waits for its metadata,
//!   because librdkafka does not repeat this request after NOT_COORDINATOR and never starts to fetch.

use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::api::context::{Disconnect, RequestContext};
use crate::api::text;
use crate::node::BrokerHandles;
use crate::node::activity::OpenClient as _;
use crate::node::cluster::auto_create;
use crate::node::lag;
use klamm_activity::positions::ReaderId;
use klamm_base::error::ErrorCode;
use klamm_base::types::CONSUMER_OFFSETS_TOPIC;
use klamm_coordinator::Decision;
use klamm_coordinator::group::offsets::{FetchOffsets, FetchedTopic, OffsetFetchTopic};
use klamm_metadata::MetadataImage;
use klamm_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use klamm_security::acl::{Operation, ResourceType};

/// First version with an error for the whole group, and with null for all topics.
const GROUP_ERROR_FROM: i16 = 2;
/// First version with several groups.
const GROUPS_FROM: i16 = 8;
/// First version with topic ids.
const TOPIC_IDS_FROM: i16 = 10;

pub(in crate::api) fn has_one_group(_: &RequestContext, _: &OffsetFetchRequest, version: i16) -> bool {
    version < GROUPS_FROM
}

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: OffsetFetchRequest,
    version: i16,
) -> Result<OffsetFetchResponse, Disconnect> {
    // The codec accepts null in every version.
    if version < GROUP_ERROR_FROM && request.topics.is_none() {
        return Err(Disconnect::Malformed(format!("OffsetFetch version {version} has null for its topics")));
    }

    let image = context.broker.metadata.image();
    if version < GROUPS_FROM {
        return Ok(one_group(context, request, version).await);
    }

    let groups = request
        .groups
        .into_iter()
        .map(|group| fetch_group(context, &image, group, request.require_stable, version));
    Ok(OffsetFetchResponse::default().with_groups(join_all(groups).await))
}

/// Serves one of the groups in a request of version 8 or later.
async fn fetch_group(
    context: &RequestContext,
    image: &MetadataImage,
    group: OffsetFetchRequestGroup,
    require_stable: bool,
    version: i16,
) -> OffsetFetchResponseGroup {
    let (requested_topics, refused_topics) = resolve(context, image, group.topics, version);
    // If the request has a member id, the member and its epoch are checked.
    let is_member = group.member_id.is_some() || group.member_epoch >= 0;
    let member =
        is_member.then(|| (group.member_id.as_deref().unwrap_or_default().into(), group.member_epoch));
    let result = fetch(context, &group.group_id, member, requested_topics, require_stable).await;

    let mut response = OffsetFetchResponseGroup::default().with_group_id(group.group_id);
    match result {
        Ok(fetched) => {
            response.topics = refused_topics;
            response
                .topics
                .extend(fetched.into_iter().filter_map(|topic| topic_with_id(image, topic, version)));
        }
        Err(code) => response.error_code = code.code(),
    }
    response
}

/// Gets the offsets from the group coordinator. Without `topics`, those of all topics that the client may see.
async fn fetch(
    context: &RequestContext,
    group_id: &str,
    member: Option<(Arc<str>, i32)>,
    topics: Option<Vec<OffsetFetchTopic>>,
    require_stable: bool,
) -> Result<Vec<FetchedTopic>, ErrorCode> {
    context.check_group(Operation::Describe, group_id)?;
    let fetch = FetchOffsets { group_id: text::shared(group_id), member, topics, require_stable };
    let is_for_all_topics = fetch.topics.is_none();

    let groups = &context.broker.groups;
    if !groups.is_coordinator(group_id) {
        wait_for_election(&context.broker).await;
    }

    let membership = context.connection.membership().filter(|membership| *membership.group_id == *group_id);
    let member_id = membership.as_ref().map(|membership| Arc::clone(&membership.member_id));
    let image = context.broker.metadata.image();
    let (mut fetched, rebalance_timeout_ms) = groups
        .ask(group_id, move |core, _| {
            let timeout_ms =
                member_id.and_then(|member_id| core.rebalance_timeout_ms(&fetch.group_id, &member_id));
            let id_of = |name: &str| image.topics.get(name).map(|topic| topic.id);
            Decision::answer(core.fetch_current_offsets(fetch, &id_of).map(|topics| (topics, timeout_ms)))
        })
        .await
        .map_err(client_error)?;

    if is_for_all_topics {
        fetched.retain(|topic| context.may_see(Operation::Describe, ResourceType::Topic, &topic.topic));
    } else if let Some(membership) = membership
        && let Some(timeout_ms) = rebalance_timeout_ms
    {
        // Only a present member has a timeout.
        let reader = ReaderId::of(context.client_id(), &context.client_host());
        lag::note_offset_fetch(&context.broker, &membership, reader, timeout_ms, &fetched);
    }
    Ok(fetched)
}

/// Waits until this broker has the offsets topic, and coordinates the partitions that its metadata assigns to it.
async fn wait_for_election(broker: &BrokerHandles) {
    if broker.metadata.image().topics.get(CONSUMER_OFFSETS_TOPIC).is_none() {
        // If another broker has created the topic, this waits for its metadata.
        auto_create::create(broker, vec![CONSUMER_OFFSETS_TOPIC]).await;
    }
    broker.metadata.wait_for_listeners().await;
}

/// Java's consumers before 3.9 fail on COORDINATOR_NOT_AVAILABLE in this response (`handleOffsetFetchException`).
fn client_error(code: ErrorCode) -> ErrorCode {
    if code == ErrorCode::CoordinatorNotAvailable { ErrorCode::NotCoordinator } else { code }
}

/// Serves a request up to version 7.
async fn one_group(
    context: &RequestContext,
    mut request: OffsetFetchRequest,
    version: i16,
) -> OffsetFetchResponse {
    let mut hidden = Vec::new();
    if let Some(topics) = &mut request.topics {
        hidden.extend(
            topics.extract_if(.., |topic| context.check_topic(Operation::Describe, &topic.name).is_err()),
        );
    }

    let topics = request.topics.as_ref().map(|topics| topics.iter().map(topic_to_fetch).collect());
    let result = fetch(context, &request.group_id, None, topics, request.require_stable).await;

    let mut response = OffsetFetchResponse::default();
    match result {
        Ok(fetched) => {
            let denied =
                hidden.into_iter().map(|topic| failed_topic(topic, ErrorCode::TopicAuthorizationFailed));
            response.topics = fetched.into_iter().map(topic_with_name).chain(denied).collect();
        }
        Err(code) if version >= GROUP_ERROR_FROM => response.error_code = code.code(),
        Err(code) => {
            let all_topics = request.topics.unwrap_or_default().into_iter().chain(hidden);
            response.topics = all_topics.map(|topic| failed_topic(topic, code)).collect();
        }
    }
    response
}

fn topic_to_fetch(topic: &OffsetFetchRequestTopic) -> OffsetFetchTopic {
    OffsetFetchTopic {
        topic: text::shared(&topic.name),
        topic_id: Uuid::nil(),
        partitions: topic.partition_indexes.clone(),
    }
}

fn stability_error(is_unstable: bool) -> i16 {
    if is_unstable { ErrorCode::UnstableOffsetCommit.code() } else { 0 }
}

fn topic_with_name(topic: FetchedTopic) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(partition.partition)
            .with_committed_offset(partition.offset)
            .with_committed_leader_epoch(partition.leader_epoch)
            .with_metadata(Some(text::wire(&partition.metadata)))
            .with_error_code(stability_error(partition.is_unstable))
    });
    OffsetFetchResponseTopic::default()
        .with_name(text::wire_topic(&topic.topic))
        .with_partitions(partitions.collect())
}

fn failed_topic(topic: OffsetFetchRequestTopic, code: ErrorCode) -> OffsetFetchResponseTopic {
    let partitions = topic.partition_indexes.into_iter().map(|partition_index| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(partition_index)
            .with_committed_offset(-1)
            .with_metadata(Some(StrBytes::new()))
            .with_error_code(code.code())
    });
    OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
}

/// Returns the topics to request from the group coordinator, and the results of those that are unknown or denied.
fn resolve(
    context: &RequestContext,
    image: &MetadataImage,
    topics: Option<Vec<OffsetFetchRequestTopics>>,
    version: i16,
) -> (Option<Vec<OffsetFetchTopic>>, Vec<OffsetFetchResponseTopics>) {
    let Some(topics) = topics else { return (None, Vec::new()) };

    let mut requested = Vec::with_capacity(topics.len());
    let mut refused = Vec::new();
    for topic in topics {
        let name = if version < TOPIC_IDS_FROM {
            text::shared(&topic.name)
        } else if let Some(stored) = image.topics.by_id(topic.topic_id) {
            stored.name.clone()
        } else {
            refused.push(refused_topic(&topic, ErrorCode::UnknownTopicId));
            continue;
        };
        if let Err(code) = context.check_topic(Operation::Describe, &name) {
            refused.push(refused_topic(&topic, code));
            continue;
        }
        requested.push(OffsetFetchTopic {
            topic: name,
            topic_id: topic.topic_id,
            partitions: topic.partition_indexes,
        });
    }
    (Some(requested), refused)
}

fn refused_topic(topic: &OffsetFetchRequestTopics, code: ErrorCode) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|index| {
        OffsetFetchResponsePartitions::default()
            .with_partition_index(*index)
            .with_committed_offset(-1)
            .with_metadata(Some(StrBytes::new()))
            .with_error_code(code.code())
    });
    OffsetFetchResponseTopics::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}

/// Returns the result of a topic. A deleted topic is omitted in versions that identify topics by id.
fn topic_with_id(
    image: &MetadataImage,
    topic: FetchedTopic,
    version: i16,
) -> Option<OffsetFetchResponseTopics> {
    let mut topic_id = topic.topic_id;
    if version >= TOPIC_IDS_FROM && topic_id.is_nil() {
        topic_id = image.topics.get(&topic.topic)?.id;
    }

    let partitions = topic.partitions.into_iter().map(|partition| {
        OffsetFetchResponsePartitions::default()
            .with_partition_index(partition.partition)
            .with_committed_offset(partition.offset)
            .with_committed_leader_epoch(partition.leader_epoch)
            .with_metadata(Some(text::wire(&partition.metadata)))
            .with_error_code(stability_error(partition.is_unstable))
    });
    Some(
        OffsetFetchResponseTopics::default()
            .with_name(text::wire_topic(&topic.topic))
            .with_topic_id(topic_id)
            .with_partitions(partitions.collect()),
    )
}
