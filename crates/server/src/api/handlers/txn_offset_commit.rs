//! TxnOffsetCommit (28): commits offsets of a group as part of a producer's transaction.
//!
//! - The offsets are visible once the transaction is committed. Until then, OffsetFetch with `require_stable` does
//!   not return the old ones either.
//! - Since version 5 the first commit adds the group's offsets to the transaction (KIP-890); before,
//!   AddOffsetsToTxn is required.
//! - Since version 3 member id, generation and instance id are checked if they are set.
//! - Topics are identified by name up to version 5, and by id since version 6 (KIP-1319); the response uses the same.

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_commit_response::OffsetCommitResponseTopic;
use kafka_protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

use super::offset_commit::CheckedCommitTopics;
use crate::api::context::{Disconnect, RequestContext};
use crate::api::text;
use crate::api::transactional::{self, TransactionSupport};
use klamm_base::error::ErrorCode;
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, TopicPartition};
use klamm_coordinator::group::core::GroupCore;
use klamm_coordinator::group::offsets::{CommitOffsets, CommittedTopic, TopicOutcome};
use klamm_coordinator::group::transactions::{CommitTransactionalOffsets, TransactionalCommit};
use klamm_coordinator::transaction::core::ProducerIdAndEpoch;
use klamm_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use klamm_security::acl::Operation;

/// First versions with TRANSACTION_ABORTABLE, and with implicitly added offsets.
const ABORTABLE_FROM: i16 = 4;
const EPOCH_BUMP_FROM: i16 = 5;
/// First version whose clients retry while the coordinator is loading; older ones fail (KAFKA-7296).
const LOADING_FROM: i16 = 2;
/// First version with topic ids, GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
const TOPIC_IDS_FROM: i16 = 6;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    mut request: TxnOffsetCommitRequest,
    version: i16,
) -> Result<TxnOffsetCommitResponse, Disconnect> {
    let image = context.broker.metadata.image();
    let allowed = context
        .check_transactional_id(Operation::Write, &request.transactional_id)
        .and_then(|()| context.check_group(Operation::Read, &request.group_id));
    let topics = std::mem::take(&mut request.topics).into_iter().map(to_offset_commit_topic).collect();
    let checked = CheckedCommitTopics::check(context, &image, topics, version >= TOPIC_IDS_FROM, allowed);

    let topics = checked.existing();
    let committed = if topics.is_empty() {
        Ok(Vec::new())
    } else {
        match commit(context, &request, topics, version).await {
            Err(ErrorCode::CoordinatorLoadInProgress) if version < LOADING_FROM => {
                Err(ErrorCode::CoordinatorNotAvailable)
            }
            result => result,
        }
    };

    let topics = checked.into_response(committed).into_iter().map(from_offset_commit_topic).collect();
    Ok(TxnOffsetCommitResponse::default().with_topics(topics))
}

async fn commit(
    context: &RequestContext,
    request: &TxnOffsetCommitRequest,
    topics: Vec<CommittedTopic>,
    version: i16,
) -> Result<Vec<TopicOutcome>, ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }

    let supports = TransactionSupport::of(version, ABORTABLE_FROM, EPOCH_BUMP_FROM);
    let producer = ProducerIdAndEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
    let mut commit = CommitTransactionalOffsets {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        supports_epoch_bump: supports.epoch_bump(),
        reports_epochs: version >= TOPIC_IDS_FROM,
        guard: None,
        offsets: CommitOffsets {
            group_id: text::shared(&request.group_id),
            generation_id: request.generation_id_or_member_epoch,
            member_id: text::shared(&request.member_id),
            group_instance_id: request.group_instance_id.as_deref().map(text::shared),
            retention_time_ms: None,
            unknown_group: ErrorCode::GroupIdNotFound,
            topics,
        },
    };

    // The second pass has a guard, so it ends with an outcome or an error.
    loop {
        let attempt = commit.clone();
        let decide = |core: &GroupCore, now_ms| core.commit_transactional_offsets(now_ms, attempt);
        let result = context.broker.groups.ask(&request.group_id, decide).await;
        match result.map_err(|code| context.error_for_member(code))? {
            TransactionalCommit::Done(outcomes) => return Ok(outcomes),
            TransactionalCommit::AskCoordinator(guard) => {
                verify(context, request, producer, supports).await?;
                commit.guard = Some(guard);
            }
        }
    }
}

/// Asks the transaction coordinator whether the producer may write the group's offsets.
async fn verify(
    context: &RequestContext,
    request: &TxnOffsetCommitRequest,
    producer: ProducerIdAndEpoch,
    supports: TransactionSupport,
) -> Result<(), ErrorCode> {
    let broker = &context.broker;
    let partition = broker.groups.partition_for(&request.group_id);
    let partitions = vec![TopicPartition { topic: CONSUMER_OFFSETS_TOPIC.into(), partition }];
    let transactional_id = text::shared(&request.transactional_id);

    let refused = transactional::verify(broker, transactional_id, producer, partitions, supports).await;
    match refused.first() {
        None => Ok(()),
        // Not all clients retry after this code (`CoordinatorOperationExceptionHelper`).
        Some((_, ErrorCode::NetworkException)) => Err(ErrorCode::CoordinatorLoadInProgress),
        Some((_, code)) => Err(*code),
    }
}

/// Converts a topic to the form of OffsetCommit, whose checks this API shares.
fn to_offset_commit_topic(topic: TxnOffsetCommitRequestTopic) -> OffsetCommitRequestTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition_index)
            .with_committed_offset(partition.committed_offset)
            .with_committed_leader_epoch(partition.committed_leader_epoch)
            .with_committed_metadata(partition.committed_metadata)
    });
    OffsetCommitRequestTopic::default()
        .with_name(topic.name)
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}

fn from_offset_commit_topic(topic: OffsetCommitResponseTopic) -> TxnOffsetCommitResponseTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        TxnOffsetCommitResponsePartition::default()
            .with_partition_index(partition.partition_index)
            .with_error_code(partition.error_code)
    });
    TxnOffsetCommitResponseTopic::default()
        .with_name(topic.name)
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}
