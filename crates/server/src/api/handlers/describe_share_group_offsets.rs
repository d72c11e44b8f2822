//! DescribeShareGroupOffsets (90): describes the start offsets of share groups (KIP-932).
//!
//! - A partition whose state is missing or cannot be read has offset -1 and no error, as in OffsetFetch.
//! - Since version 1 it has the lag (KIP-1226), for which the leader is asked for its end offset.

use std::collections::BTreeSet;
use std::sync::Arc;

use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as RequestGroup;
use kafka_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as ResponseGroup,
    DescribeShareGroupOffsetsResponsePartition as ResponsePartition,
    DescribeShareGroupOffsetsResponseTopic as ResponseTopic,
};
use uuid::Uuid;

use crate::api::context::{Disconnect, RequestContext};
use crate::api::share_groups::check_enabled;
use crate::api::text;
use crate::node::BrokerHandles;
use crate::node::end_offsets::{self, EndOffsets};
use crate::node::share_offsets::{ShareStateSummaries, initialized, start_plus_completed, summaries};
use klamm_base::error::{ApiError, ErrorCode, sentence};
use klamm_base::types::TopicPartition;
use klamm_coordinator::share_state::types::{StateSummary, UNINITIALIZED_START_OFFSET};
use klamm_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use klamm_security::acl::{Operation, ResourceType};

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
    _version: i16,
) -> Result<DescribeShareGroupOffsetsResponse, Disconnect> {
    let mut groups = Vec::with_capacity(request.groups.len());
    for requested in request.groups {
        let group = ResponseGroup::default().with_group_id(requested.group_id.clone());
        groups.push(match check_enabled(context) {
            // Kafka has no message for a missing group here.
            Err(error) => group.with_error_code(error.code.code()),
            Ok(()) => match describe(context, requested).await {
                Ok(topics) => group.with_topics(topics),
                Err(error) => group
                    .with_error_code(error.code.code())
                    .with_error_message(Some(text::wire(sentence(error.code)))),
            },
        });
    }
    Ok(DescribeShareGroupOffsetsResponse::default().with_groups(groups))
}

/// Topic that exists and that the client may see, with the partitions to describe.
struct VisibleTopic {
    id: Uuid,
    name: Arc<str>,
    partitions: BTreeSet<i32>,
}

async fn describe(context: &RequestContext, requested: RequestGroup) -> Result<Vec<ResponseTopic>, ApiError> {
    let broker = &*context.broker;
    context.check_group(Operation::Describe, &requested.group_id)?;
    let group_id: Arc<str> = text::shared(&requested.group_id);
    let image = broker.metadata.image();

    let mut visible_topics = Vec::new();
    let mut other_topics = Vec::new();

    if let Some(topics) = requested.topics {
        for topic in topics {
            if let Err(code) = context.check_topic(Operation::Describe, &topic.topic_name) {
                other_topics.push(topic_without_offsets(topic.topic_name, topic.partitions, code.code()));
            } else if let Some(stored) = image.topics.get(&topic.topic_name) {
                let partitions = topic.partitions.into_iter().collect();
                visible_topics.push(VisibleTopic {
                    id: stored.id,
                    name: Arc::clone(&stored.name),
                    partitions,
                });
            } else {
                other_topics.push(topic_without_offsets(topic.topic_name, topic.partitions, 0));
            }
        }
    } else {
        // Without a list, the request is for all partitions that the group has a state of.
        for (id, partitions) in initialized(broker, &group_id).await? {
            if let Some(topic) = image.topics.by_id(id)
                && context.may_see(Operation::Describe, ResourceType::Topic, &topic.name)
            {
                visible_topics.push(VisibleTopic { id, name: Arc::clone(&topic.name), partitions });
            }
        }
    }

    let keys = visible_topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|index| (topic.id, *index)))
        .collect();
    let summaries = summaries(broker, &group_id, keys).await;
    let end_offsets = fetch_end_offsets(broker, &visible_topics, &summaries).await;

    let mut topics = Vec::new();
    for topic in visible_topics {
        let partitions = topic.partitions.iter().map(|&index| {
            let key = TopicPartition { topic: Arc::clone(&topic.name), partition: index };
            describe_partition(index, summaries.get(&(topic.id, index)), end_offsets.get(&key))
        });
        topics.push(
            ResponseTopic::default()
                .with_topic_name(text::wire_topic(&topic.name))
                .with_topic_id(topic.id)
                .with_partitions(partitions.collect()),
        );
    }
    topics.extend(other_topics);
    Ok(topics)
}

/// Gets the end offsets of the partitions whose lag can be computed.
async fn fetch_end_offsets(
    broker: &BrokerHandles,
    topics: &[VisibleTopic],
    summaries: &ShareStateSummaries,
) -> EndOffsets {
    let mut requested = Vec::new();
    for topic in topics {
        for &partition in &topic.partitions {
            if summaries.get(&(topic.id, partition)).and_then(start_plus_completed).is_some() {
                requested.push(TopicPartition { topic: Arc::clone(&topic.name), partition });
            }
        }
    }

    let timeout_ms = broker.metadata.broker_config().request_timeout_ms.into();
    end_offsets::end_offsets(broker, requested, timeout_ms).await
}

fn topic_without_offsets(topic_name: TopicName, partitions: Vec<i32>, error_code: i16) -> ResponseTopic {
    let partitions =
        partitions.into_iter().map(|index| partition_without_offset(index).with_error_code(error_code));
    ResponseTopic::default().with_topic_name(topic_name).with_partitions(partitions.collect())
}

fn partition_without_offset(partition_index: i32) -> ResponsePartition {
    ResponsePartition::default()
        .with_partition_index(partition_index)
        .with_start_offset(UNINITIALIZED_START_OFFSET)
}

fn describe_partition(
    partition_index: i32,
    summary: Option<&StateSummary>,
    end: Option<&Result<i64, ErrorCode>>,
) -> ResponsePartition {
    let Some(summary) = summary else { return partition_without_offset(partition_index) };
    let StateSummary { start_offset, leader_epoch, .. } = *summary;
    let described = ResponsePartition::default()
        .with_partition_index(partition_index)
        .with_start_offset(start_offset)
        .with_leader_epoch(leader_epoch);
    match end {
        None => described,
        Some(Ok(end)) => {
            described.with_lag(start_plus_completed(summary).map_or(-1, |position| end - position))
        }
        Some(Err(code)) => ResponsePartition::default()
            .with_partition_index(partition_index)
            .with_error_code(code.code())
            .with_error_message(Some(text::wire(sentence(*code)))),
    }
}
