//! Common parts of ShareFetch and ShareAcknowledge: checks of the member, and acknowledgements.

use futures_util::future::join_all;
use uuid::Uuid;

use super::context::RequestContext;
use super::nodes::{self, AdvertisedBroker};
use super::share_groups::check_enabled;
use crate::node::lag;
use crate::node::resolve::{self, CurrentLeader, TopicRef};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_metadata::MetadataImage;
use klamm_security::acl::Operation;
use klamm_share_partition::in_flight::Acknowledgement;
use klamm_share_partition::sessions::{ShareMember, TopicIdPartition};

/// Length of a UUID as text.
const MEMBER_ID_CHARS_MAX: usize = 36;
/// First version in which record locks can be renewed (KIP-1222).
const RENEW_FROM: i16 = 2;
const RENEW: i8 = 4;

/// Returns the member that sent the request.
///
/// # Errors
/// `UNSUPPORTED_VERSION` if share groups are disabled, `INVALID_REQUEST` for an invalid group or member id.
pub(super) fn member(
    context: &RequestContext,
    group_id: Option<&str>,
    member_id: Option<&str>,
) -> Result<ShareMember, ErrorCode> {
    if let Err(disabled) = check_enabled(context) {
        context.broker.shares.clear();
        return Err(disabled.code);
    }

    let group_id = group_id.ok_or_else(|| context.reject_before_authorization(ErrorCode::InvalidRequest))?;
    context.check_group(Operation::Read, group_id)?;

    let member_id = member_id
        .filter(|id| !id.is_empty() && id.chars().count() <= MEMBER_ID_CHARS_MAX)
        .ok_or_else(|| context.reject_before_authorization(ErrorCode::InvalidRequest))?;
    Ok(ShareMember { group_id: group_id.into(), member_id: member_id.into() })
}

/// Acknowledgements of a request for one partition.
pub(super) struct PartitionAcknowledgements {
    pub(super) partition: TopicIdPartition,
    pub(super) batches: Vec<Acknowledgement>,
}

/// Applies all acknowledgements, and waits until they are stored.
pub(super) async fn acknowledge(
    context: &RequestContext,
    member: &ShareMember,
    acknowledgements: Vec<PartitionAcknowledgements>,
    version: i16,
    is_renew: bool,
) -> Vec<(TopicIdPartition, Result<(), ApiError>)> {
    let image = context.broker.metadata.image();
    let mut results = Vec::with_capacity(acknowledgements.len());
    let mut pending = Vec::new();
    let mut empty = Vec::new();
    let mut has_valid_batches = false;
    for acknowledged in acknowledgements {
        let partition = acknowledged.partition;
        if let Err(code) = check(context, &image, &acknowledged, version, is_renew) {
            results.push((partition, Err(code.into())));
            continue;
        }
        if acknowledged.batches.is_empty() {
            empty.push((partition, Ok(())));
            continue;
        }

        has_valid_batches = true;
        let batches = acknowledged.batches;
        let (topic_id, index) = partition;
        count_acknowledgement(context, &image, topic_id, false);
        match context.broker.shares.acknowledge(member, partition, &batches) {
            Ok(writing) => {
                let id = klamm_base::types::TopicIdPartition { topic_id, partition: index };
                lag::note_acknowledgements(&context.broker, &member.group_id, id, &batches);
                pending.push(async move { (partition, writing.written().await) });
            }
            Err(error) => results.push((partition, Err(error))),
        }
    }

    // Kafka responds for partitions without acknowledgements only if another one has valid ones.
    if has_valid_batches {
        results.append(&mut empty);
    }

    results.extend(join_all(pending).await);
    for ((topic_id, _), outcome) in &results {
        if outcome.is_err() {
            count_acknowledgement(context, &image, *topic_id, true);
        }
    }
    results
}

fn count_acknowledgement(context: &RequestContext, image: &MetadataImage, topic_id: Uuid, failed: bool) {
    let Some(topic) = image.topics.by_id(topic_id) else { return };
    let metrics = &context.broker.metrics;
    for counts in [&*metrics.topic(&topic.name), metrics.all_topics()] {
        let counter = if failed {
            &counts.failed_share_acknowledgement_requests
        } else {
            &counts.share_acknowledgement_requests
        };
        counter.increment(1);
    }
}

/// Checks the acknowledgements of one partition, in the order that gives Kafka's error.
fn check(
    context: &RequestContext,
    image: &MetadataImage,
    acknowledged: &PartitionAcknowledgements,
    version: i16,
    is_renew: bool,
) -> Result<(), ErrorCode> {
    let (topic_id, partition) = acknowledged.partition;
    let topic = resolve::topic(image, TopicRef::Id(topic_id))
        .map_err(|code| context.reject_before_authorization(code))?;
    check_batches(&acknowledged.batches, version, is_renew)?;
    context.check_topic(Operation::Read, &topic.name)?;

    match resolve::partition(&context.broker, topic, partition) {
        // Without acknowledgements there is nothing that only the leader can do.
        Err(ErrorCode::NotLeaderOrFollower) if acknowledged.batches.is_empty() => Ok(()),
        result => result.map(drop),
    }
}

/// Checks that the ranges are in order, and that each has one valid type for all its records, or one for each.
fn check_batches(batches: &[Acknowledgement], version: i16, is_renew: bool) -> Result<(), ErrorCode> {
    let kind_max = if version >= RENEW_FROM { RENEW } else { RENEW - 1 };
    let mut previous_last_offset = -1;
    for batch in batches {
        let types = &batch.types;
        let is_in_order = previous_last_offset <= batch.first && batch.first <= batch.last;
        let offset_delta = batch.last.checked_sub(batch.first).and_then(|delta| usize::try_from(delta).ok());
        let has_enough_types = types.len() == 1 || offset_delta.is_some_and(|delta| delta + 1 == types.len());
        let has_valid_types =
            types.iter().all(|kind| (0..=kind_max).contains(kind) && (*kind != RENEW || is_renew));
        if !(is_in_order && has_enough_types && has_valid_types) {
            return Err(ErrorCode::InvalidRequest);
        }
        previous_last_offset = batch.last;
    }
    Ok(())
}

/// Returns the leader of a partition of another broker for the response, and adds its endpoint.
pub(super) fn leader(
    context: &RequestContext,
    image: &MetadataImage,
    (topic_id, partition): TopicIdPartition,
    code: i16,
    nodes: &mut Vec<AdvertisedBroker>,
) -> Option<CurrentLeader> {
    if code != ErrorCode::NotLeaderOrFollower.code() && code != ErrorCode::FencedLeaderEpoch.code() {
        return None;
    }
    let leader = resolve::current_leader(image.topics.by_id(topic_id)?, partition)?;

    if !nodes.iter().any(|node| node.id == leader.id) {
        nodes.extend(nodes::alive_node(context, image, leader.id));
    }
    Some(leader)
}

/// Lock duration for the response.
pub(super) fn lock_timeout_ms(context: &RequestContext, member: &ShareMember) -> i32 {
    let limits = context.broker.shares.settings(&member.group_id).limits;
    i32::try_from(limits.lock_duration_ms).unwrap_or(i32::MAX)
}
