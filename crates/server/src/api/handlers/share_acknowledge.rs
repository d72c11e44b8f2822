//! ShareAcknowledge (79): acknowledges records that a member of a share group has acquired (KIP-932).
//!
//! - The response is sent once the share coordinator has stored the state.
//! - Epoch -1 closes the member's share session, which releases its remaining records.
//! - Since version 2 record locks can be renewed (KIP-1222).

use kafka_protocol::messages::share_acknowledge_request::AcknowledgementBatch;
use kafka_protocol::messages::share_acknowledge_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};

use crate::api::context::{Disconnect, RequestContext};
use crate::api::nodes::AdvertisedBroker;
use crate::api::share::{self, PartitionAcknowledgements};
use crate::api::text;
use crate::node::resolve::CurrentLeader;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use klamm_share_partition::in_flight::Acknowledgement;
use klamm_share_partition::sessions::{FINAL_EPOCH, ShareMember, TopicIdPartition};

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: ShareAcknowledgeRequest,
    version: i16,
) -> Result<ShareAcknowledgeResponse, Disconnect> {
    let member = match advance_session(context, &request) {
        Ok(member) => member,
        Err(code) => {
            return Ok(ShareAcknowledgeResponse::default().with_error_code(code.code()));
        }
    };

    let acknowledgements = request.topics.into_iter().flat_map(|topic| {
        let topic_id = topic.topic_id;
        topic.partitions.into_iter().map(move |partition| PartitionAcknowledgements {
            partition: (topic_id, partition.partition_index),
            batches: partition.acknowledgement_batches.into_iter().map(acknowledgement).collect(),
        })
    });
    let results =
        share::acknowledge(context, &member, acknowledgements.collect(), version, request.is_renew_ack).await;

    if request.share_session_epoch == FINAL_EPOCH {
        // Another request may have closed the session in the meantime.
        let _ = context.broker.shares.release_session(&member);
    }
    Ok(response(context, &member, results))
}

/// Checks the member, and applies the request's epoch to its share session.
fn advance_session(
    context: &RequestContext,
    request: &ShareAcknowledgeRequest,
) -> Result<ShareMember, ErrorCode> {
    let member = share::member(
        context,
        request.group_id.as_ref().map(|id| id.as_str()),
        request.member_id.as_deref(),
    )?;
    let owner = context.connection.principal().as_str();
    context.broker.shares.sessions().acknowledge(owner, &member, request.share_session_epoch)?;
    Ok(member)
}

fn response(
    context: &RequestContext,
    member: &ShareMember,
    results: Vec<(TopicIdPartition, Result<(), ApiError>)>,
) -> ShareAcknowledgeResponse {
    let image = context.broker.metadata.image();
    let mut response = ShareAcknowledgeResponse::default()
        .with_acquisition_lock_timeout_ms(share::lock_timeout_ms(context, member));

    let mut nodes = Vec::new();
    for ((topic_id, partition_index), outcome) in results {
        let error = outcome.err();
        let error_code = error.as_ref().map_or(0, |error| error.code.code());
        let leader = share::leader(context, &image, (topic_id, partition_index), error_code, &mut nodes);
        let partition = PartitionData::default()
            .with_partition_index(partition_index)
            .with_error_code(error_code)
            .with_error_message(error.and_then(|error| error.message).map(Into::into))
            .with_current_leader(leader.map(current_leader).unwrap_or_default());

        match response.responses.iter_mut().find(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => response.responses.push(
                ShareAcknowledgeTopicResponse::default()
                    .with_topic_id(topic_id)
                    .with_partitions(vec![partition]),
            ),
        }
    }
    response.with_node_endpoints(nodes.into_iter().map(node_endpoint).collect())
}

fn acknowledgement(batch: AcknowledgementBatch) -> Acknowledgement {
    Acknowledgement { first: batch.first_offset, last: batch.last_offset, types: batch.acknowledge_types }
}

fn current_leader(leader: CurrentLeader) -> LeaderIdAndEpoch {
    LeaderIdAndEpoch::default().with_leader_id(leader.id).with_leader_epoch(leader.epoch)
}

fn node_endpoint(node: AdvertisedBroker) -> NodeEndpoint {
    NodeEndpoint::default()
        .with_node_id(node.id.into())
        .with_host(node.host.into())
        .with_port(node.port.into())
        .with_rack(text::wire_optional(node.rack.as_ref()))
}
