//! OffsetCommit (8): stores committed offsets of a consumer group.
//!
//! - Topics are identified by name up to version 9, and by id since version 10; the response uses the same.
//! - `retention_time_ms` of versions 2 to 4 is supported.
//! - For a missing group, a member gets ILLEGAL_GENERATION, and GROUP_ID_NOT_FOUND since version 9.
//! - Unknown partitions are rejected here; the group coordinator gets the others.

use std::collections::HashMap;
use std::sync::Arc;

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use uuid::Uuid;

use crate::api::context::{Disconnect, RequestContext};
use crate::api::text;
use crate::node::resolve::TopicRef;
use klamm_base::error::ErrorCode;
use klamm_coordinator::group::offsets::{CommitOffsets, CommittedPartition, CommittedTopic, TopicOutcome};
use klamm_metadata::{MetadataImage, TopicImage};
use klamm_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};
use klamm_security::acl::Operation;

/// First version with topic ids.
const TOPIC_IDS_FROM: i16 = 10;
/// First version with an error for a missing group.
const GROUP_NOT_FOUND_FROM: i16 = 9;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: OffsetCommitRequest,
    version: i16,
) -> Result<OffsetCommitResponse, Disconnect> {
    let image = context.broker.metadata.image();
    let allowed = context.check_group(Operation::Read, &request.group_id);
    let checked =
        CheckedCommitTopics::check(context, &image, request.topics, version >= TOPIC_IDS_FROM, allowed);

    let topics = checked.existing();
    let committed = if topics.is_empty() {
        Ok(Vec::new())
    } else {
        let commit = CommitOffsets {
            group_id: text::shared(&request.group_id),
            generation_id: request.generation_id_or_member_epoch,
            member_id: text::shared(&request.member_id),
            group_instance_id: request.group_instance_id.as_deref().map(text::shared),
            retention_time_ms: Some(request.retention_time_ms).filter(|retention_ms| *retention_ms != -1),
            unknown_group: unknown_group(version, context.broker.logs.is_rewound()),
            topics,
        };
        let group_id = commit.group_id.clone();
        let committed =
            context.broker.groups.ask(&group_id, |core, now_ms| core.commit_offsets(now_ms, commit)).await;
        committed.map_err(|code| context.error_for_member(code))
    };

    Ok(OffsetCommitResponse::default().with_topics(checked.into_response(committed)))
}

/// Error for a member of a group that does not exist.
fn unknown_group(version: i16, is_rewound: bool) -> ErrorCode {
    if version >= GROUP_NOT_FOUND_FROM {
        // Also after a reset of the lab: the coordinator infers from this code that the request has member epochs.
        ErrorCode::GroupIdNotFound
    } else if is_rewound {
        // Told ILLEGAL_GENERATION, librdkafka would commit its position from before the reset without a generation.
        ErrorCode::UnknownMemberId
    } else {
        ErrorCode::IllegalGeneration
    }
}

/// Topics of a request that commits offsets.
pub(in crate::api) struct CheckedCommitTopics {
    topics: Vec<CheckedCommitTopic>,
}

struct CheckedCommitTopic {
    request: OffsetCommitRequestTopic,
    /// The topic's metadata, or the error that all its partitions get.
    image: Result<Arc<TopicImage>, ErrorCode>,
}

impl CheckedCommitTopics {
    /// Checks each topic. `allowed` is the error of all, if the client may not commit at all.
    pub(in crate::api) fn check(
        context: &RequestContext,
        image: &MetadataImage,
        topics: Vec<OffsetCommitRequestTopic>,
        by_id: bool,
        allowed: Result<(), ErrorCode>,
    ) -> Self {
        let topics = topics.into_iter().map(|request| {
            let topic_ref =
                if by_id { TopicRef::Id(request.topic_id) } else { TopicRef::Name(&request.name) };
            let image = allowed
                .and_then(|()| context.authorized_topic(image, topic_ref, Operation::Read))
                .map(Arc::clone);
            CheckedCommitTopic { request, image }
        });
        Self { topics: topics.collect() }
    }

    /// Offsets of existing partitions, for the coordinator.
    pub(in crate::api) fn existing(&self) -> Vec<CommittedTopic> {
        let mut existing = Vec::new();
        for topic in &self.topics {
            let Ok(image) = &topic.image else { continue };
            let partitions: Vec<_> = topic
                .request
                .partitions
                .iter()
                .filter(|partition| image.partition(partition.partition_index).is_some())
                .map(committed_partition)
                .collect();
            if !partitions.is_empty() {
                existing.push(CommittedTopic { topic: image.name.clone(), topic_id: image.id, partitions });
            }
        }
        existing
    }

    /// Gives each partition its own error, or else the coordinator's result.
    pub(in crate::api) fn into_response(
        self,
        committed: Result<Vec<TopicOutcome>, ErrorCode>,
    ) -> Vec<OffsetCommitResponseTopic> {
        let outcomes = CommitErrors::of(committed);
        self.topics.into_iter().map(|topic| topic_response(topic, &outcomes)).collect()
    }
}

fn committed_partition(partition: &OffsetCommitRequestPartition) -> CommittedPartition {
    CommittedPartition {
        partition: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: partition.committed_leader_epoch,
        metadata: partition.committed_metadata.as_deref().map(str::to_owned),
    }
}

/// Error of each partition, or one for all.
enum CommitErrors {
    Each(HashMap<(Uuid, i32), Option<ErrorCode>>),
    All(ErrorCode),
}

impl CommitErrors {
    fn of(committed: Result<Vec<TopicOutcome>, ErrorCode>) -> Self {
        let topics = match committed {
            Ok(topics) => topics,
            Err(code) => return Self::All(code),
        };
        let mut each = HashMap::new();
        for topic in topics {
            each.extend(topic.partitions.into_iter().map(|(index, error)| ((topic.topic_id, index), error)));
        }
        Self::Each(each)
    }

    fn get(&self, topic_id: Uuid, index: i32) -> Option<ErrorCode> {
        match self {
            Self::Each(each) => each.get(&(topic_id, index)).copied().flatten(),
            Self::All(code) => Some(*code),
        }
    }
}

fn topic_response(topic: CheckedCommitTopic, outcomes: &CommitErrors) -> OffsetCommitResponseTopic {
    let CheckedCommitTopic { request, image } = topic;
    let partitions = request.partitions.into_iter().map(|partition| {
        let partition_index = partition.partition_index;
        let error = match &image {
            Ok(image) if image.partition(partition_index).is_none() => {
                Some(ErrorCode::UnknownTopicOrPartition)
            }
            Ok(image) => outcomes.get(image.id, partition_index),
            Err(code) => Some(*code),
        };
        OffsetCommitResponsePartition::default()
            .with_partition_index(partition_index)
            .with_error_code(text::wire_error(error))
    });

    OffsetCommitResponseTopic::default()
        .with_partitions(partitions.collect())
        .with_name(request.name)
        .with_topic_id(request.topic_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_of_a_missing_group_depends_on_the_version() {
        for version in 2..=10 {
            assert_eq!(unknown_group(version, false).code(), if version >= 9 { 69 } else { 22 });
            assert_eq!(unknown_group(version, true).code(), if version >= 9 { 69 } else { 25 });
        }
    }
}
