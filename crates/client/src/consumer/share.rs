//! Member of a share group (KIP-932): acquires records of one topic and acknowledges them.
//!
//! Each leader has a share session with one request in flight. All sessions are closed and opened again when the
//! assignment or a leader changes; closing releases the records that were not acknowledged.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use kafka_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use kafka_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic, ShareFetchRequest};
use kafka_protocol::messages::share_fetch_response::{AcquiredRecords, ShareFetchResponse};
use kafka_protocol::messages::{GroupId, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicName};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::fetcher::{LEADERLESS_INTERVAL, PartitionToFetch, RETRY_BACKOFF, by_leader};
use super::{ConsumedRecord, ConsumerConfig, ConsumerPosition, check_topic, wait_until};
use crate::Peer;
use crate::client_config::{Properties, number, value};
use crate::cluster::{Cluster, Coordinator};
use crate::failure::{Failure, check};
use crate::partition::{self, check_crc, invalid};
use crate::text;
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, TopicPartition, kafka_id, random_kafka_id};
use klamm_config::key::ConfigError;

/// Epoch that opens a session or joins the group, and the one that ends either.
const FIRST_EPOCH: i32 = 0;
const FINAL_EPOCH: i32 = -1;
/// Time for closing the sessions, and again for leaving the group.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Keys of consumers that Kafka's share consumer rejects, as they are settings of the group or do not apply.
const REJECTED_KEYS: [&str; 9] = [
    "auto.offset.reset",
    "enable.auto.commit",
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "isolation.level",
    "partition.assignment.strategy",
    "session.timeout.ms",
];

/// Outcome of a delivery (`AcknowledgeType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledge {
    /// An acquired offset without a record.
    Gap = 0,
    Accept = 1,
    Release = 2,
    Reject = 3,
}

/// Settings of a share consumer.
#[derive(Clone, Debug)]
pub struct ShareConfig {
    consumer: ConsumerConfig,
    records_max: i32,
    /// True if brokers may not exceed `records_max` to complete a batch.
    is_limit_strict: bool,
}

impl ShareConfig {
    pub fn new(properties: &Properties) -> Result<Self, Failure> {
        if let Some(key) = REJECTED_KEYS.iter().find(|key| properties.contains_key(**key)) {
            let fix =
                "remove it; kafka-configs.sh --entity-type groups sets share.auto.offset.reset and the like";
            return Err(ConfigError(format!("{key} cannot be set when using a share group: {fix}")).into());
        }
        let is_limit_strict =
            match value(properties, "share.acquire.mode").map(str::to_ascii_lowercase).as_deref() {
                None | Some("batch_optimized") => false,
                Some("record_limit") => true,
                Some(other) => {
                    return Err(ConfigError(format!(
                        "share.acquire.mode={other}: expected batch_optimized or record_limit"
                    ))
                    .into());
                }
            };
        let records_max = number(properties, "max.poll.records")?.unwrap_or(500);
        if records_max < 1 {
            return Err(ConfigError(format!("max.poll.records={records_max}: expected 1 or more")).into());
        }
        Ok(Self { consumer: ConsumerConfig::new(properties)?, records_max, is_limit_strict })
    }
}

/// The identity and the settings that all requests of a member share.
struct ShareMemberClient {
    cluster: Arc<Cluster>,
    config: ShareConfig,
    group: String,
    id: String,
    topic: String,
}

struct ShareFetchSession {
    peer: Arc<Peer>,
    epoch: i32,
    partitions: Vec<PartitionToFetch>,
}

/// The records of one response, which are locked until they are acknowledged.
pub struct AcquiredDelivery {
    pub records: Vec<ConsumedRecord>,
    ranges: Vec<(PartitionToFetch, Vec<AcquiredRecords>)>,
    session: ShareFetchSession,
}

pub struct ShareConsumer {
    member: Arc<ShareMemberClient>,
    heartbeats: JoinHandle<()>,
    /// The assigned partitions, or the error that ended the heartbeats.
    assignment: watch::Receiver<Result<Vec<i32>, Failure>>,
    /// Leaders with a session.
    peers: Vec<Arc<Peer>>,
    fetches: FuturesUnordered<BoxFuture<'static, (ShareFetchSession, Result<ShareFetchResponse, Failure>)>>,
    /// Time at which the sessions are opened again.
    reopen_at: Option<Instant>,
}

impl ShareConsumer {
    pub fn subscribe(cluster: Arc<Cluster>, config: ShareConfig, group: String, topic: String) -> Self {
        let id = kafka_id(random_kafka_id(&mut rand::rng()));
        let member = Arc::new(ShareMemberClient { cluster, config, group, id, topic });
        let (assigned, assignment) = watch::channel(Ok(Vec::new()));
        let heartbeats = tokio::spawn(Arc::clone(&member).take_part(assigned));
        Self {
            member,
            heartbeats,
            assignment,
            peers: Vec::new(),
            fetches: FuturesUnordered::new(),
            reopen_at: None,
        }
    }

    /// Waits for records. After a cancellation only [`Self::close`] may be called.
    pub async fn poll(&mut self) -> Result<AcquiredDelivery, Failure> {
        loop {
            let polled = tokio::select! {
                Ok(()) = self.assignment.changed() => self.reopen().await.map(|()| None),
                () = wait_until(self.reopen_at) => self.reopen().await.map(|()| None),
                Some((session, response)) = self.fetches.next() => {
                    response.and_then(|response| self.member.acquire(session, response)).map(Some)
                }
            };
            match polled {
                Ok(Some(acquired)) if acquired.ranges.is_empty() => self.fetch(acquired.session),
                Ok(Some(acquired)) => return Ok(acquired),
                Ok(None) => {}
                Err(failure) if failure.is_retriable() => {
                    self.reopen_at = Some(Instant::now() + RETRY_BACKOFF)
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    async fn reopen(&mut self) -> Result<(), Failure> {
        self.reopen_at = None;
        self.close_sessions().await;
        let assigned = self.assignment.borrow_and_update().clone()?;
        let topic: Arc<str> = self.member.topic.as_str().into();
        let position =
            |partition| ConsumerPosition::new(TopicPartition { topic: Arc::clone(&topic), partition }, 0);
        let positions: Vec<_> = assigned.into_iter().map(position).collect();
        let leaders = by_leader(&self.member.cluster, &positions).await?;
        if leaders.values().map(Vec::len).sum::<usize>() < positions.len() {
            self.reopen_at = Some(Instant::now() + LEADERLESS_INTERVAL);
        }
        for (leader, partitions) in leaders {
            let peer = self.member.cluster.elected_peer(leader)?;
            self.peers.push(Arc::clone(&peer));
            self.fetch(ShareFetchSession { peer, epoch: FIRST_EPOCH, partitions });
        }
        Ok(())
    }

    fn fetch(&self, mut session: ShareFetchSession) {
        let member = Arc::clone(&self.member);
        self.fetches.push(Box::pin(async move {
            let response = member.cluster.call(&session.peer, member.fetch_request(&session)).await;
            session.advance();
            (session, response)
        }));
    }

    /// Acknowledges the first records with these outcomes and releases the others. As in Kafka's consumer, a failure is
    /// only reported: the records are delivered again.
    pub async fn acknowledge(&mut self, acquired: AcquiredDelivery, outcomes: &[Acknowledge]) {
        let AcquiredDelivery { records, ranges, mut session } = acquired;
        let outcomes = outcomes.iter().copied().chain(std::iter::repeat(Acknowledge::Release));
        let mut partitions = Vec::new();
        for ((position, _), ranges) in &ranges {
            let outcomes_by_offset = records
                .iter()
                .zip(outcomes.clone())
                .filter(|(consumed, _)| Arc::ptr_eq(&consumed.position, position))
                .map(|(consumed, outcome)| (consumed.record.offset, outcome));
            partitions.push(
                AcknowledgePartition::default()
                    .with_partition_index(position.partition.partition)
                    .with_acknowledgement_batches(batches(ranges, outcomes_by_offset)),
            );
        }
        let topic_id = ranges.first().map(|((_, id), _)| *id).unwrap_or_default();
        let topic = AcknowledgeTopic::default().with_topic_id(topic_id).with_partitions(partitions);

        match self.member.acknowledge(&session.peer, session.epoch, vec![topic]).await {
            Ok(()) => {
                session.advance();
                self.fetch(session);
            }
            Err(failure) => {
                // A closed standard error has no reader.
                let _ = writeln!(
                    io::stderr(),
                    "Acknowledgement failed, so records may be delivered again: {failure}"
                );
                self.reopen_at = Some(Instant::now());
            }
        }
    }

    async fn close_sessions(&mut self) {
        self.fetches.clear();
        let closed = self.peers.iter().map(|peer| self.member.acknowledge(peer, FINAL_EPOCH, Vec::new()));
        // If this fails, the locks of the records expire.
        let _ = timeout(CLOSE_TIMEOUT, join_all(closed)).await;
        self.peers.clear();
    }

    /// Releases the records that were not acknowledged, and leaves the group.
    pub async fn close(mut self) {
        self.close_sessions().await;
        self.heartbeats.abort();
        // If this fails, the coordinator removes the member after the session timeout.
        let _ = timeout(CLOSE_TIMEOUT, self.member.heartbeat(&self.member.cluster, FINAL_EPOCH)).await;
    }
}

impl ShareFetchSession {
    fn advance(&mut self) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }
}

impl ShareMemberClient {
    /// Sends heartbeats and publishes the assignment, until an error that retries do not fix.
    async fn take_part(self: Arc<Self>, assigned: watch::Sender<Result<Vec<i32>, Failure>>) {
        let cluster = self.cluster.with_own_connections();
        let mut epoch = FIRST_EPOCH;

        let failure = loop {
            match self.heartbeat(&cluster, epoch).await {
                Ok(response) => {
                    epoch = response.member_epoch;
                    if let Some(assignment) = response.assignment {
                        let topics = assignment.topic_partitions.into_iter();
                        drop(assigned.send_replace(Ok(topics.flat_map(|topic| topic.partitions).collect())));
                    }
                    sleep(Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into())).await;
                }
                Err(failure) => {
                    if matches!(
                        failure.code(),
                        Some(ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId)
                    ) {
                        epoch = FIRST_EPOCH;
                    } else if !failure.is_retriable() {
                        break failure;
                    }
                    sleep(RETRY_BACKOFF).await;
                }
            }
        };

        drop(assigned.send_replace(Err(failure)));
    }

    async fn heartbeat(&self, cluster: &Cluster, epoch: i32) -> Result<ShareGroupHeartbeatResponse, Failure> {
        if epoch == FIRST_EPOCH {
            let metadata =
                cluster.metadata(Some(vec![self.topic.clone()]), self.config.consumer.creates_topics).await?;
            metadata.topics.iter().try_for_each(|topic| check_topic(&self.topic, topic.error_code))?;
        }
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.group)))
            .with_member_id(text(&self.id))
            .with_member_epoch(epoch)
            .with_rack_id(None)
            .with_subscribed_topic_names((epoch == FIRST_EPOCH).then(|| vec![TopicName(text(&self.topic))]));
        let coordinator =
            cluster.elected_peer(cluster.find_coordinator(Coordinator::Group, &self.group).await?)?;
        let response = cluster.call(&coordinator, request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }

    fn fetch_request(&self, session: &ShareFetchSession) -> ShareFetchRequest {
        let ShareConfig { consumer, records_max, is_limit_strict } = &self.config;
        let partitions = session.partitions.iter().map(|(position, _)| {
            FetchPartition::default().with_partition_index(position.partition.partition)
        });
        let topic_id = session.partitions.first().map(|(_, id)| *id).unwrap_or_default();
        ShareFetchRequest::default()
            .with_group_id(Some(GroupId(text(&self.group))))
            .with_member_id(Some(text(&self.id)))
            .with_share_session_epoch(session.epoch)
            .with_max_wait_ms(consumer.fetch_wait_max_ms)
            .with_min_bytes(consumer.fetch_bytes_min)
            .with_max_bytes(consumer.fetch_bytes_max)
            .with_max_records(*records_max)
            .with_batch_size(*records_max)
            .with_share_acquire_mode(i8::from(*is_limit_strict))
            .with_topics(vec![
                FetchTopic::default().with_topic_id(topic_id).with_partitions(partitions.collect()),
            ])
    }

    /// Takes the acquired records out of a response, whose batches may hold others too.
    fn acquire(
        &self,
        session: ShareFetchSession,
        response: ShareFetchResponse,
    ) -> Result<AcquiredDelivery, Failure> {
        check(response.error_code, response.error_message.as_deref())?;

        let mut records = Vec::new();
        let mut ranges = Vec::new();
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            check(data.error_code, data.error_message.as_deref())?;
            let requested = session
                .partitions
                .iter()
                .find(|(position, _)| position.partition.partition == data.partition_index);
            let Some(requested) = requested else { continue };
            if data.acquired_records.is_empty() {
                continue;
            }

            for batch in partition::batches(data.records.unwrap_or_default())? {
                if self.config.consumer.checks_crcs {
                    check_crc(&requested.0.partition, &batch)?;
                }
                if batch.is_control() {
                    continue;
                }

                for record in batch.records().map_err(|error| invalid(&error))? {
                    let record = record.map_err(|error| invalid(&error))?;
                    let mut acquired = data.acquired_records.iter();
                    if let Some(range) = acquired
                        .find(|range| (range.first_offset..=range.last_offset).contains(&record.offset))
                    {
                        records.push(ConsumedRecord {
                            position: Arc::clone(&requested.0),
                            record,
                            is_append_time: batch.is_log_append_time(),
                            deliveries: Some(range.delivery_count),
                        });
                    }
                }
            }
            ranges.push((requested.clone(), data.acquired_records));
        }
        Ok(AcquiredDelivery { records, ranges, session })
    }

    async fn acknowledge(
        &self,
        peer: &Peer,
        epoch: i32,
        topics: Vec<AcknowledgeTopic>,
    ) -> Result<(), Failure> {
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(GroupId(text(&self.group))))
            .with_member_id(Some(text(&self.id)))
            .with_share_session_epoch(epoch)
            .with_topics(topics);
        let response = self.cluster.call(peer, request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| check(partition.error_code, partition.error_message.as_deref()))
    }
}

/// Covers the acquired ranges with runs of equal outcomes, given in the order of their offsets.
fn batches(
    ranges: &[AcquiredRecords],
    outcomes: impl Iterator<Item = (Offset, Acknowledge)>,
) -> Vec<AcknowledgementBatch> {
    let mut batches: Vec<AcknowledgementBatch> = Vec::new();
    let mut add = |first_offset: Offset, last_offset: Offset, outcome: Acknowledge| {
        let acknowledge_types = vec![outcome as i8];
        match batches.last_mut() {
            _ if first_offset > last_offset => {}
            Some(last)
                if last.last_offset + 1 == first_offset && last.acknowledge_types == acknowledge_types =>
            {
                last.last_offset = last_offset;
            }
            _ => batches.push(
                AcknowledgementBatch::default()
                    .with_first_offset(first_offset)
                    .with_last_offset(last_offset)
                    .with_acknowledge_types(acknowledge_types),
            ),
        }
    };

    let mut outcomes = outcomes.peekable();
    let mut ranges: Vec<_> = ranges.iter().collect();
    ranges.sort_by_key(|range| range.first_offset);
    for range in ranges {
        let mut next = range.first_offset;
        while let Some((offset, outcome)) = outcomes.next_if(|(offset, _)| *offset <= range.last_offset) {
            add(next, offset - 1, Acknowledge::Gap);
            add(offset, offset, outcome);
            next = offset + 1;
        }
        add(next, range.last_offset, Acknowledge::Gap);
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::Acknowledge::{Accept, Release};
    use super::*;

    #[test]
    fn acknowledgements_cover_exactly_the_acquired_offsets() {
        let ranges = [(0, 5), (8, 8)].map(|(first_offset, last_offset)| {
            AcquiredRecords::default().with_first_offset(first_offset).with_last_offset(last_offset)
        });
        let found = batches(&ranges, [(1, Accept), (2, Accept), (3, Release), (8, Release)].into_iter());
        let runs: Vec<_> =
            found.iter().map(|run| (run.first_offset, run.last_offset, run.acknowledge_types[0])).collect();
        assert_eq!(runs, [(0, 0, 0), (1, 2, 1), (3, 3, 2), (4, 5, 0), (8, 8, 2)]);
    }
}
