//! WriteShareGroupState (85): updates the state of share partitions for their leaders (KIP-932).
//!
//! - Since version 1 it has the number of completed records (KIP-1226).

use kafka_protocol::messages::write_share_group_state_request::{
    PartitionData, StateBatch as WriteStateBatch,
};
use kafka_protocol::messages::write_share_group_state_response::{PartitionResult, WriteStateResult};

use crate::api::context::{Disconnect, RequestContext};
use crate::api::share_state::{for_each_partition, if_allowed, outcome};
use klamm_base::error::ApiError;
use klamm_coordinator::share_state::types::{StateBatch, StateUpdate};
use klamm_protocol::messages::{WriteShareGroupStateRequest, WriteShareGroupStateResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: WriteShareGroupStateRequest,
    _version: i16,
) -> Result<WriteShareGroupStateResponse, Disconnect> {
    let topics = request.topics.into_iter().map(|topic| (topic.topic_id, topic.partitions)).collect();
    let index_of = |data: &PartitionData| data.partition;
    let shares = &context.broker.share_state;
    let allowed = &context.check_cluster(Operation::ClusterAction).map_err(ApiError::from);

    let results =
        for_each_partition(&request.group_id, topics, index_of, |share_partition, data| async move {
            let partition = share_partition.partition;
            let result = if_allowed(allowed, shares.write(&share_partition, state_update(data))).await;
            let (error_code, error_message) = outcome(&result);
            PartitionResult::default()
                .with_partition(partition)
                .with_error_code(error_code)
                .with_error_message(error_message.map(Into::into))
        })
        .await;

    let results = results.into_iter().map(|(topic_id, partitions)| {
        WriteStateResult::default().with_topic_id(topic_id).with_partitions(partitions)
    });
    Ok(WriteShareGroupStateResponse::default().with_results(results.collect()))
}

fn state_update(data: PartitionData) -> StateUpdate {
    StateUpdate {
        state_epoch: data.state_epoch,
        leader_epoch: data.leader_epoch,
        start_offset: data.start_offset,
        delivery_complete_count: data.delivery_complete_count,
        batches: data.state_batches.iter().map(batch).collect(),
    }
}

fn batch(batch: &WriteStateBatch) -> StateBatch {
    StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    }
}
