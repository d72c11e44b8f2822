//! Task that ends the [recoveries](super::recovery) of this broker by requests to the controller.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData};
use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::fetcher::ReplicationContext;
use super::isr::alter_partition_request;
use super::recovery::{
    ABSENT_WAIT_MS, LeaderRecoveries, LogEnd, RecoveryOutcome, RecoveryStep, ReplicaLogs, partition_of,
};
use klamm_base::clock::MonotonicMs;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TopicIdPartition};
use klamm_client::ControllerChannel;
use klamm_log::Partition;
use klamm_metadata::OwnEpoch;
use klamm_metadata::image::MetadataImage;
use klamm_protocol::messages::*;

/// Interval of checks while a partition is recovering.
const CHECK_MS: i64 = 100;
/// Pause after a request that failed.
const RETRY_MS: i64 = 500;
/// Time after which the awaited replicas are logged, and the interval in which that is repeated.
const WARN_AFTER_MS: i64 = 3_000;
const WARN_EVERY_MS: i64 = 30_000;

/// Recoveries of this broker, with the image that they refer to.
pub(crate) struct RecoveryTask {
    state: Mutex<RecoveryTaskState>,
    changed: Notify,
}

struct RecoveryTaskState {
    recoveries: LeaderRecoveries,
    image: MetadataImage,
}

/// Recovery whose request is due.
struct DecidedRecovery {
    log: Arc<Partition>,
    own: LogEnd,
    outcome: RecoveryOutcome,
    /// True without other replicas. The warning about the unclean shutdown covers such partitions.
    is_alone: bool,
}

/// Result of one check of all recoveries.
#[derive(Default)]
struct RecoveryRound {
    endings: BTreeMap<TopicIdPartition, DecidedRecovery>,
    /// Number of partitions that wait, and the replicas that they wait for.
    waiting: usize,
    awaited: BTreeSet<NodeId>,
}

impl RecoveryTask {
    pub fn new(node_id: NodeId) -> Self {
        let state =
            RecoveryTaskState { recoveries: LeaderRecoveries::new(node_id), image: MetadataImage::empty() };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }

    /// Applies an image, after the logs have got their roles.
    pub fn update(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>, now_ms: MonotonicMs) {
        let mut state = self.state.lock();
        state.recoveries.update(image, topics, now_ms);
        state.image = image.clone();
        self.changed.notify_one();
    }

    /// Runs for ever; dropping the future stops it.
    pub async fn run(&self, environment: &ReplicationContext, channel: &ControllerChannel) {
        let clock = &environment.clock;
        let mut warn_at_ms = None;
        loop {
            let now_ms = clock.monotonic_ms();
            let RecoveryRound { endings, waiting, awaited } = self.check(environment, now_ms);

            if waiting == 0 {
                warn_at_ms = None;
            } else if now_ms >= *warn_at_ms.get_or_insert(now_ms + WARN_AFTER_MS) {
                warn_at_ms = Some(now_ms + WARN_EVERY_MS);
                let advice = format!(
                    "start these brokers, or repair their disks; the wait ends {} s after the election, or with \
                     klamm leader-election --election-type unclean",
                    ABSENT_WAIT_MS / 1_000
                );
                tracing::warn!(partitions = waiting, brokers = ?awaited, advice, "waiting for replicas that may have a longer log");
            }

            if waiting == 0 && endings.is_empty() {
                self.changed.notified().await;
            } else {
                let mut pause_ms = CHECK_MS;
                if !endings.is_empty() && !self.send(environment, channel, endings).await {
                    pause_ms = RETRY_MS;
                }
                clock.sleep_for(pause_ms).await;
            }
        }
    }

    /// Determines the next step of every recovery.
    fn check(&self, environment: &ReplicationContext, now_ms: MonotonicMs) -> RecoveryRound {
        let mut round = RecoveryRound::default();
        let RecoveryTaskState { recoveries, image } = &*self.state.lock();
        for key in recoveries.partitions() {
            let Some(log) = environment.logs.get(key.topic_id, key.partition) else { continue };
            let own = LogEnd { epoch: log.latest_epoch().unwrap_or(-1), offset: log.offsets().log_end };
            let fetches = log.refused_fetches();
            let allows_unclean_election = log.config().unclean_leader_election_enable;

            match recoveries.step(
                image,
                key,
                ReplicaLogs { own, fetches: &fetches, allows_unclean_election },
                now_ms,
            ) {
                Some(RecoveryStep::Wait(awaited)) => {
                    round.waiting += 1;
                    round.awaited.extend(awaited);
                }
                Some(RecoveryStep::End(outcome)) => {
                    let is_alone =
                        partition_of(image, key).is_some_and(|partition| partition.replicas.len() == 1);
                    round.endings.insert(key, DecidedRecovery { log, own, outcome, is_alone });
                }
                None => {}
            }
        }
        round
    }

    /// Sends the requests; returns true if all were accepted.
    async fn send(
        &self,
        environment: &ReplicationContext,
        channel: &ControllerChannel,
        mut endings: BTreeMap<TopicIdPartition, DecidedRecovery>,
    ) -> bool {
        let Some(own_epoch) = environment.own_epoch() else { return false };
        let timeout_ms = environment.config.controller_socket_timeout_ms.into();

        let request = build_request(environment, own_epoch, &endings);
        let response = match channel.call(request, 3..=3, timeout_ms).await {
            Ok(response) => response,
            Err(error) => {
                tracing::warn!(%error, "AlterPartition request failed");
                return false;
            }
        };
        if let Some(code) = ErrorCode::try_from_code(response.error_code) {
            tracing::warn!(%code, "AlterPartition request refused");
            return false;
        }

        for topic in response.topics {
            for partition in topic.partitions {
                let key = TopicIdPartition { topic_id: topic.topic_id, partition: partition.partition_index };
                let Some(ending) = endings.get(&key) else { continue };
                let error = ErrorCode::try_from_code(partition.error_code);
                let is_accepted = self.state.lock().recoveries.on_response(&ending.outcome.change, error);
                if is_accepted {
                    ending.report(environment.node_id);
                    endings.remove(&key);
                } else if let Some(code) = error {
                    let leader = ending.outcome.leader;
                    tracing::info!(partition = ending.log.name(), leader, %code, "end of recovery refused");
                }
            }
        }
        endings.is_empty()
    }
}

impl DecidedRecovery {
    /// Logs the result, and what it may have cost.
    fn report(&self, node_id: NodeId) {
        // Most partitions of the internal topics are empty.
        if self.is_alone || (self.outcome.end.offset == 0 && self.outcome.passed_over.is_empty()) {
            return;
        }

        let RecoveryOutcome { leader, end, passed_over, .. } = &self.outcome;
        let partition = self.log.name();
        let log_end = end.offset;
        if !passed_over.is_empty() {
            tracing::error!(partition, leader, log_end, brokers = ?passed_over, "recovered without replicas that may have a longer log; records beyond log_end are lost");
        } else if *leader == node_id {
            tracing::warn!(
                partition,
                log_end,
                "no replica has a longer log; any records beyond log_end are lost"
            );
        } else {
            let own_end = self.own.offset;
            tracing::warn!(
                partition,
                leader,
                log_end,
                own_end,
                "handed partition over to the replica with the longest log"
            );
        }
    }
}

fn build_request(
    environment: &ReplicationContext,
    own_epoch: OwnEpoch,
    endings: &BTreeMap<TopicIdPartition, DecidedRecovery>,
) -> AlterPartitionRequest {
    let partitions = endings.iter().map(|(key, ending)| {
        let change = &ending.outcome.change;
        let new_isr = change
            .isr
            .iter()
            .map(|(id, epoch)| BrokerState::default().with_broker_id((*id).into()).with_broker_epoch(*epoch));
        let partition = PartitionData::default()
            .with_partition_index(key.partition)
            .with_leader_epoch(change.leader_epoch)
            .with_partition_epoch(change.partition_epoch)
            .with_new_isr_with_epochs(new_isr.collect());
        (key.topic_id, partition)
    });
    alter_partition_request(environment.node_id, own_epoch, partitions)
}
