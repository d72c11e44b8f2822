//! ReadShareGroupStateSummary (87): returns the state of share partitions without the state of records (KIP-932).
//! Group coordinators use it to describe a group's offsets.
//!
//! - Since version 1 it has the number of completed records (KIP-1226).

use kafka_protocol::messages::read_share_group_state_summary_request::PartitionData;
use kafka_protocol::messages::read_share_group_state_summary_response::{
    PartitionResult, ReadStateSummaryResult,
};

use crate::api::context::{Disconnect, RequestContext};
use crate::api::share_state::{for_each_partition, if_allowed, outcome};
use klamm_base::error::ApiError;
use klamm_protocol::messages::{ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: ReadShareGroupStateSummaryRequest,
    _version: i16,
) -> Result<ReadShareGroupStateSummaryResponse, Disconnect> {
    let topics = request.topics.into_iter().map(|topic| (topic.topic_id, topic.partitions)).collect();
    let index_of = |data: &PartitionData| data.partition;
    let shares = &context.broker.share_state;
    let allowed = &context.check_cluster(Operation::ClusterAction).map_err(ApiError::from);

    let results = for_each_partition(&request.group_id, topics, index_of, |share_partition, _| async move {
        let read = if_allowed(allowed, shares.read_summary(&share_partition)).await;
        let (error_code, error_message) = outcome(&read);
        let partition = share_partition.partition;
        let result = PartitionResult::default()
            .with_partition(partition)
            .with_error_code(error_code)
            .with_error_message(error_message.map(Into::into));
        match read {
            Ok(summary) => result
                .with_state_epoch(summary.state_epoch)
                .with_leader_epoch(summary.leader_epoch)
                .with_start_offset(summary.start_offset)
                .with_delivery_complete_count(summary.delivery_complete_count),
            Err(_) => result,
        }
    })
    .await;

    let results = results.into_iter().map(|(topic_id, partitions)| {
        ReadStateSummaryResult::default().with_topic_id(topic_id).with_partitions(partitions)
    });
    Ok(ReadShareGroupStateSummaryResponse::default().with_results(results.collect()))
}
