//! OffsetCommit (8): stores committed offsets of a consumer group.
//!
//! - Topics are identified by name up to version 9, and by id since version 10; the response uses the same.
//! - `retention_time_ms` of versions 2 to 4 is supported.
//! - For a missing group, a member gets ILLEGAL_GENERATION, and GROUP_ID_NOT_FOUND since version 9.
//! - Unknown partitions are rejected here; the group coordinator gets the others.

use std::collections::HashMap;
use std::sync::Arc;

use uuid::Uuid;

use crate::api::context::{Context, Disconnect};
use crate::api::text;
use crate::node::resolve::TopicRef;
use klamm_base::error::ErrorCode;
use klamm_coordinator::group::offsets::{CommitOffsets, CommittedPartition, CommittedTopic, TopicOutcome};
use klamm_metadata::{Image, TopicImage};
use klamm_protocol::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
};
use klamm_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};
use klamm_security::acl::Operation;

/// First version with topic ids.
const TOPIC_IDS_FROM: i16 = 10;
/// First version with an error for a missing group.
const GROUP_NOT_FOUND_FROM: i16 = 9;

pub(in crate::api) async fn handle(
    context: &Context,
    request: OffsetCommitRequest,
    version: i16,
) -> Result<OffsetCommitResponse, Disconnect> {
    let image = context.broker.metadata.image();
    let allowed = context.check_group(Operation::Read, &request.group_id);
    let asked = AskedTopics::check(context, &image, request.topics, version >= TOPIC_IDS_FROM, allowed);
    let topics = asked.existing();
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
        let (groups, group_id) = (&context.broker.groups, commit.group_id.clone());
        let committed = groups.ask(&group_id, |core, now_ms| core.commit_offsets(now_ms, commit)).await;
        committed.map_err(|code| context.to_member(code))
    };
    Ok(OffsetCommitResponse { topics: asked.answer(committed), ..OffsetCommitResponse::default() })
}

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

/// Topics of a request that commits offsets, each with its image or the error that the client gets.
pub(in crate::api) struct AskedTopics(Vec<(OffsetCommitRequestTopic, Result<Arc<TopicImage>, ErrorCode>)>);

impl AskedTopics {
    /// Checks each topic. `allowed` is the error of all, if the client may not commit at all.
    pub(in crate::api) fn check(
        context: &Context,
        image: &Image,
        topics: Vec<OffsetCommitRequestTopic>,
        by_id: bool,
        allowed: Result<(), ErrorCode>,
    ) -> Self {
        let check = |topic: &OffsetCommitRequestTopic| {
            allowed?;
            let wanted = if by_id { TopicRef::Id(topic.topic_id) } else { TopicRef::Name(&topic.name) };
            context.topic(image, wanted, Operation::Read).map(Arc::clone)
        };
        let checked = topics.into_iter().map(|topic| {
            let found = check(&topic);
            (topic, found)
        });
        Self(checked.collect())
    }

    /// Offsets of existing partitions, for the coordinator.
    pub(in crate::api) fn existing(&self) -> Vec<CommittedTopic> {
        let existing = |(topic, found): &(OffsetCommitRequestTopic, Result<Arc<TopicImage>, ErrorCode>)| {
            let found = found.as_ref().ok()?;
            let partitions: Vec<_> =
                topic.partitions.iter().filter_map(|asked| committed(found, asked)).collect();
            (!partitions.is_empty()).then(|| CommittedTopic {
                topic: found.name.clone(),
                topic_id: found.id,
                partitions,
            })
        };
        self.0.iter().filter_map(existing).collect()
    }

    /// Answers each partition with what the coordinator decided.
    pub(in crate::api) fn answer(
        self,
        committed: Result<Vec<TopicOutcome>, ErrorCode>,
    ) -> Vec<OffsetCommitResponseTopic> {
        let outcomes = Outcomes::of(committed);
        self.0.into_iter().map(|(topic, found)| answer(topic, found, &outcomes)).collect()
    }
}

fn committed(topic: &TopicImage, asked: &OffsetCommitRequestPartition) -> Option<CommittedPartition> {
    topic.partition(asked.partition_index).map(|_| CommittedPartition {
        partition: asked.partition_index,
        offset: asked.committed_offset,
        leader_epoch: asked.committed_leader_epoch,
        metadata: asked.committed_metadata.clone(),
    })
}

/// Error of each partition, or one for all.
enum Outcomes {
    Each(HashMap<(Uuid, i32), Option<ErrorCode>>),
    All(ErrorCode),
}

impl Outcomes {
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

fn answer(
    topic: OffsetCommitRequestTopic,
    found: Result<Arc<TopicImage>, ErrorCode>,
    outcomes: &Outcomes,
) -> OffsetCommitResponseTopic {
    let error = |index: i32| match &found {
        Ok(found) if found.partition(index).is_none() => Some(ErrorCode::UnknownTopicOrPartition),
        Ok(found) => outcomes.get(found.id, index),
        Err(code) => Some(*code),
    };
    let partition = |asked: OffsetCommitRequestPartition| OffsetCommitResponsePartition {
        partition_index: asked.partition_index,
        error_code: text::wire_error(error(asked.partition_index)),
        ..OffsetCommitResponsePartition::default()
    };
    OffsetCommitResponseTopic {
        partitions: topic.partitions.into_iter().map(partition).collect(),
        name: topic.name,
        topic_id: topic.topic_id,
        ..OffsetCommitResponseTopic::default()
    }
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
