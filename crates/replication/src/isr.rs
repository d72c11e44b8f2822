//! Sends ISR changes to the controller (`AlterPartitionManager`): one request at a time, with all changes that are
//! pending by then.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use uuid::Uuid;

use super::fetcher::ReplicationContext;
use klamm_base::clock::{Backoff, MonotonicMs};
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TopicIdPartition};
use klamm_client::ControllerChannel;
use klamm_log::{IsrAccepted, IsrOutcome, IsrProposal, Partition};
use klamm_metadata::OwnEpoch;
use klamm_protocol::messages::*;

/// Pause before a request that failed as a whole is repeated; it doubles with each further failure, up to the maximum.
const RETRY_MS: i64 = 50;
const RETRY_MAX_MS: i64 = 1_000;

/// ISR change of one partition.
struct PendingIsrChange {
    log: Arc<Partition>,
    proposal: IsrProposal,
}

/// Runs for ever; dropping the future stops it.
pub async fn run(environment: Arc<ReplicationContext>, channel: Arc<ControllerChannel>) {
    let clock = &environment.clock;
    // Half of the allowed lag, so that a follower that stopped fetching leaves the ISR soon after it.
    let sweep_interval_ms = (environment.config.replica_lag_time_max_ms / 2).max(1);
    let mut sweep_ms = clock.monotonic_ms() + sweep_interval_ms;
    let mut pending: BTreeMap<TopicIdPartition, PendingIsrChange> = BTreeMap::new();
    let mut retry_ms = MonotonicMs::MAX;
    let mut backoff = Backoff::from_ms(RETRY_MS, RETRY_MAX_MS);

    loop {
        let candidates = tokio::select! {
            joins = environment.logs.isr_candidates() => joins,
            () = clock.sleep_until(sweep_ms) => {
                sweep_ms = clock.monotonic_ms() + sweep_interval_ms;
                environment.logs.all()
            }
            () = clock.sleep_until(retry_ms) => Vec::new(),
        };
        collect_proposals(&mut pending, candidates);

        retry_ms = MonotonicMs::MAX;
        while !pending.is_empty() {
            let must_retry = send(&environment, &channel, &mut pending).await;
            if must_retry {
                retry_ms = clock.monotonic_ms() + backoff.next_pause_ms();
                break;
            }
            backoff.reset();
        }
    }
}

/// Adds the ISR changes that these partitions propose.
fn collect_proposals(
    pending: &mut BTreeMap<TopicIdPartition, PendingIsrChange>,
    candidates: Vec<Arc<Partition>>,
) {
    for log in candidates {
        if let Some(proposal) = log.isr_proposal() {
            let key = TopicIdPartition { topic_id: log.topic_id(), partition: log.index() };
            pending.insert(key, PendingIsrChange { log, proposal });
        }
    }
}

/// Sends all pending changes; returns true if some of them have to be sent again.
async fn send(
    environment: &ReplicationContext,
    channel: &ControllerChannel,
    pending: &mut BTreeMap<TopicIdPartition, PendingIsrChange>,
) -> bool {
    let Some(own_epoch) = environment.own_epoch() else { return true };
    let request = build_request(environment, own_epoch, pending);
    let timeout_ms = environment.config.controller_socket_timeout_ms.into();

    let response = match channel.call(request, 3..=3, timeout_ms).await {
        Ok(response) => response,
        Err(error) => {
            tracing::warn!(%error, "AlterPartition request failed");
            return true;
        }
    };
    if let Some(code) = ErrorCode::try_from_code(response.error_code) {
        tracing::warn!(%code, "AlterPartition request refused");
        return true;
    }

    let mut changed = Vec::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let key = TopicIdPartition { topic_id: topic.topic_id, partition: partition.partition_index };
            let Some(PendingIsrChange { log, proposal }) = pending.remove(&key) else { continue };

            let result = match ErrorCode::try_from_code(partition.error_code) {
                None => {
                    let isr: Vec<NodeId> = partition.isr.iter().map(|id| id.0).collect();
                    tracing::info!(partition = log.name(), ?isr, "ISR changed");
                    Ok(IsrAccepted {
                        leader_epoch: partition.leader_epoch,
                        partition_epoch: partition.partition_epoch,
                        isr,
                    })
                }
                Some(code) => {
                    tracing::info!(partition = log.name(), %code, "ISR change refused");
                    Err(code)
                }
            };

            match log.on_isr_response(&proposal, result) {
                IsrOutcome::Retry => {
                    pending.insert(key, PendingIsrChange { log, proposal });
                }
                // The ISR may have to change again already.
                IsrOutcome::Changed => changed.push(log),
                IsrOutcome::Refused | IsrOutcome::Stale => {}
            }
        }
    }

    let must_retry = !pending.is_empty();
    collect_proposals(pending, changed);
    must_retry
}

fn build_request(
    environment: &ReplicationContext,
    own_epoch: OwnEpoch,
    pending: &BTreeMap<TopicIdPartition, PendingIsrChange>,
) -> AlterPartitionRequest {
    let partitions = pending.iter().map(|(key, PendingIsrChange { proposal, .. })| {
        let new_isr = proposal.isr.iter().map(|member| {
            let broker_epoch =
                if member.id == environment.node_id { own_epoch.get() } else { member.broker_epoch };
            BrokerState::default().with_broker_id(member.id.into()).with_broker_epoch(broker_epoch)
        });
        let partition = PartitionData::default()
            .with_partition_index(key.partition)
            .with_leader_epoch(proposal.leader_epoch)
            .with_partition_epoch(proposal.partition_epoch)
            .with_new_isr_with_epochs(new_isr.collect());
        (key.topic_id, partition)
    });
    alter_partition_request(environment.node_id, own_epoch, partitions)
}

/// Builds a request from partitions that are ordered by their topic ids.
pub(crate) fn alter_partition_request(
    node_id: NodeId,
    own_epoch: OwnEpoch,
    partitions: impl Iterator<Item = (Uuid, PartitionData)>,
) -> AlterPartitionRequest {
    let mut request =
        AlterPartitionRequest::default().with_broker_id(node_id.into()).with_broker_epoch(own_epoch.get());
    for (topic_id, partition) in partitions {
        match request.topics.last_mut() {
            Some(topic) if topic.topic_id == topic_id => topic.partitions.push(partition),
            _ => request
                .topics
                .push(TopicData::default().with_topic_id(topic_id).with_partitions(vec![partition])),
        }
    }
    request
}
