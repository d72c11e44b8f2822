//! DescribeShareGroupOffsets (90): describes the start offsets of share groups (KIP-932).
//!
//! - A partition whose state is missing or cannot be read has offset -1 and no error, as in OffsetFetch.
//! - Since version 1 it has the lag (KIP-1226), for which the leader is asked for its end offset.

use std::collections::BTreeSet;
use std::sync::Arc;

use uuid::Uuid;

use crate::api::context::{Context, Disconnect};
use crate::api::share_groups::check_enabled;
use crate::node::BrokerHandles;
use crate::node::end_offsets::{self, EndOffsets};
use crate::node::share_offsets::{Summaries, initialized, position, summaries};
use klamm_base::error::{ApiError, ErrorCode, sentence};
use klamm_base::types::TopicPartition;
use klamm_coordinator::share_state::types::{StateSummary, UNINITIALIZED_START_OFFSET};
use klamm_protocol::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequestGroup as AskedGroup, DescribeShareGroupOffsetsResponseGroup as Group,
    DescribeShareGroupOffsetsResponsePartition as Described, DescribeShareGroupOffsetsResponseTopic as Topic,
};
use klamm_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use klamm_security::acl::{Operation, ResourceType};

pub(in crate::api) async fn handle(
    context: &Context,
    request: DescribeShareGroupOffsetsRequest,
    _version: i16,
) -> Result<DescribeShareGroupOffsetsResponse, Disconnect> {
    let mut groups = Vec::with_capacity(request.groups.len());
    for asked in request.groups {
        let group = Group { group_id: asked.group_id.clone(), ..Group::default() };
        groups.push(match check_enabled(context) {
            // Kafka has no message for a missing group here.
            Err(error) => Group { error_code: error.code.code(), ..group },
            Ok(()) => match describe(context, asked).await {
                Ok(topics) => Group { topics, ..group },
                Err(error) => {
                    let (error_code, error_message) =
                        (error.code.code(), Some(sentence(error.code).to_owned()));
                    Group { error_code, error_message, ..group }
                }
            },
        });
    }
    Ok(DescribeShareGroupOffsetsResponse { groups, ..DescribeShareGroupOffsetsResponse::default() })
}

async fn describe(context: &Context, asked: AskedGroup) -> Result<Vec<Topic>, ApiError> {
    let broker = &*context.broker;
    context.check_group(Operation::Describe, &asked.group_id)?;
    let group_id: Arc<str> = asked.group_id.into();
    let image = broker.metadata.image();
    let mut unknown = Vec::new();
    let mut partitions = Vec::<(Uuid, Arc<str>, BTreeSet<i32>)>::new();
    if let Some(topics) = asked.topics {
        for topic in topics {
            if let Err(code) = context.check_topic(Operation::Describe, &topic.topic_name) {
                let hidden = |index| Described { error_code: code.code(), ..not_known(index) };
                unknown.push(Topic {
                    topic_name: topic.topic_name,
                    partitions: topic.partitions.into_iter().map(hidden).collect(),
                    ..Topic::default()
                });
                continue;
            }
            match image.topics.get(&topic.topic_name) {
                Some(known) => {
                    partitions.push((
                        known.id,
                        Arc::clone(&known.name),
                        topic.partitions.into_iter().collect(),
                    ));
                }
                None => unknown.push(Topic {
                    topic_name: topic.topic_name,
                    partitions: topic.partitions.into_iter().map(not_known).collect(),
                    ..Topic::default()
                }),
            }
        }
    } else {
        for (id, initialized) in initialized(broker, &group_id).await? {
            if let Some(topic) = image.topics.by_id(id)
                && context.may_see(Operation::Describe, ResourceType::Topic, &topic.name)
            {
                partitions.push((id, Arc::clone(&topic.name), initialized));
            }
        }
    }
    let all =
        partitions.iter().flat_map(|(id, _, indexes)| indexes.iter().map(|index| (*id, *index))).collect();
    let summaries = summaries(broker, &group_id, all).await;
    let ends = ends_of(broker, &partitions, &summaries).await;
    let known = partitions.into_iter().map(|(topic_id, name, indexes)| {
        let described = indexes.into_iter().map(|index| {
            let of = TopicPartition { topic: Arc::clone(&name), partition: index };
            described(index, summaries.get(&(topic_id, index)), ends.get(&of))
        });
        let partitions = described.collect();
        Topic { topic_name: name.to_string(), topic_id, partitions, ..Topic::default() }
    });
    Ok(known.chain(unknown).collect())
}

async fn ends_of(
    broker: &BrokerHandles,
    partitions: &[(Uuid, Arc<str>, BTreeSet<i32>)],
    summaries: &Summaries,
) -> EndOffsets {
    let mut requested = Vec::new();
    for (id, name, indexes) in partitions {
        let known =
            indexes.iter().filter(|index| summaries.get(&(*id, **index)).and_then(position).is_some());
        requested.extend(known.map(|index| TopicPartition { topic: Arc::clone(name), partition: *index }));
    }
    let timeout_ms = broker.metadata.broker_config().request_timeout_ms.into();
    end_offsets::end_offsets(broker, requested, timeout_ms).await
}

fn not_known(partition_index: i32) -> Described {
    Described { partition_index, start_offset: UNINITIALIZED_START_OFFSET, ..Described::default() }
}

fn described(
    partition_index: i32,
    summary: Option<&StateSummary>,
    end: Option<&Result<i64, ErrorCode>>,
) -> Described {
    let Some(summary) = summary else { return not_known(partition_index) };
    let StateSummary { start_offset, leader_epoch, .. } = *summary;
    let described = Described { partition_index, start_offset, leader_epoch, ..Described::default() };
    match end {
        None => described,
        Some(Ok(end)) => {
            Described { lag: position(summary).map_or(described.lag, |position| end - position), ..described }
        }
        Some(Err(code)) => Described {
            partition_index,
            error_code: code.code(),
            error_message: Some(sentence(*code).to_owned()),
            ..Described::default()
        },
    }
}
