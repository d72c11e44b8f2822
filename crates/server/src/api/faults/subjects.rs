//! Targets of the requests that rules can delay, cut or count, but not answer with an error.

use bytes::Bytes;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeTransactionsRequest, OffsetDeleteRequest,
    ShareGroupDescribeRequest,
};
use uuid::Uuid;

use super::entities::{Names, group, transaction};
use crate::api::context::Disconnect;
use crate::api::request::decode;
use crate::faults::rule::Target;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest, StreamsGroupDescribeRequest};
use klamm_share_partition::sessions::{ShareMember, ShareSessions};

/// Targets of a request; none for other APIs.
pub(super) fn targets(
    header: &RequestHeader,
    body: Bytes,
    names: &Names<'_>,
    sessions: &ShareSessions,
) -> Result<Vec<Target>, Disconnect> {
    Ok(match header.api_key {
        42 => decode::<DeleteGroupsRequest>(header, body)?.groups_names.iter().map(|id| group(id)).collect(),
        47 => {
            let request: OffsetDeleteRequest = decode(header, body)?;
            let partitions = request.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|partition| (Some(topic.name.to_string()), partition.partition_index))
            });
            of_group(&request.group_id, partitions)
        }
        65 => {
            let request: DescribeTransactionsRequest = decode(header, body)?;
            request.transactional_ids.iter().map(|id| transaction(id)).collect()
        }
        69 => decode::<ConsumerGroupDescribeRequest>(header, body)?
            .group_ids
            .iter()
            .map(|id| group(id))
            .collect(),
        77 => {
            decode::<ShareGroupDescribeRequest>(header, body)?.group_ids.iter().map(|id| group(id)).collect()
        }
        78 => share_fetch(&decode(header, body)?, names, sessions),
        79 => {
            let request: ShareAcknowledgeRequest = decode(header, body)?;
            let partitions = request.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|partition| (names.of("", topic.topic_id), partition.partition_index))
            });
            of_group(request.group_id.as_deref().unwrap_or_default(), partitions)
        }
        89 => decode::<StreamsGroupDescribeRequest>(header, body)?
            .group_ids
            .iter()
            .map(|id| group(id))
            .collect(),
        _ => Vec::new(),
    })
}

/// A share fetch names only changes, so the other partitions come from its session.
fn share_fetch(request: &ShareFetchRequest, names: &Names<'_>, sessions: &ShareSessions) -> Vec<Target> {
    let member = ShareMember {
        group_id: request.group_id.as_deref().unwrap_or_default().into(),
        member_id: request.member_id.as_deref().unwrap_or_default().into(),
    };
    let mut partitions: Vec<(Uuid, i32)> =
        if request.share_session_epoch > 0 { sessions.partitions(&member) } else { Vec::new() };
    partitions.retain(|(id, index)| {
        !request
            .forgotten_topics_data
            .iter()
            .any(|topic| topic.topic_id == *id && topic.partitions.contains(index))
    });
    for topic in &request.topics {
        partitions
            .extend(topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index)));
    }
    partitions.sort_unstable();
    partitions.dedup();
    of_group(&member.group_id, partitions.into_iter().map(|(id, index)| (names.of("", id), index)))
}

/// A target for each partition, or one for the group if there is none.
fn of_group(id: &str, partitions: impl Iterator<Item = (Option<String>, i32)>) -> Vec<Target> {
    let targets: Vec<_> =
        partitions.map(|(topic, index)| Target { topic, partition: Some(index), ..group(id) }).collect();
    if targets.is_empty() { vec![group(id)] } else { targets }
}
