//! The queue of one partition: fills batches, sends them to the leader and keeps their order.

use std::collections::VecDeque;
use std::future::pending;
use std::mem;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, StreamExt as _};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{sleep, sleep_until};

use super::transactional::PRODUCE_VERSIONS;
use super::{
    Delivery, Identity, ProducerConfig, ProducerRecord, ProducerTopic, SentRecord, describe, identity,
};
use crate::cluster::{Cluster, leader_of};
use crate::failure::Failure;
use crate::metrics::Sensor;
use crate::partition::{produce_request, produced};
use crate::{ClientError, Peer, versions_request};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, TimestampMs};
use klamm_protocol::batch::{BatchBuilder, BatchView, RecordView, TRANSACTIONAL, add_sequence};
use klamm_protocol::compression::Compression;
use klamm_protocol::messages::Body as _;

/// Messages taken from the queue at once.
const MESSAGES_AT_ONCE: usize = 1_000;

/// A record with its share of the producer's buffer.
pub(super) struct QueuedRecord {
    pub(super) record: ProducerRecord,
    pub(super) bytes: usize,
    pub(super) memory: OwnedSemaphorePermit,
}

/// Message of the producer to a partition.
pub(super) enum LaneMessage {
    Records {
        records: Vec<QueuedRecord>,
        /// Start of the delivery timeout.
        at: Instant,
    },
    /// Sends what is there and reports when all responses have arrived.
    Flush(oneshot::Sender<()>),
}

/// A batch that is being filled, or waits for its response.
struct LaneBatch {
    builder: BatchBuilder,
    records: Vec<SentRecord>,
    memory: Option<OwnedSemaphorePermit>,
    began: Instant,
    /// Number of its first record, once it was sent.
    sequence: Option<i32>,
    attempts: u32,
    /// True after a retriable failure: the leader may have this batch, and later ones.
    may_be_stored: bool,
    /// See [`Delivery::invalid_index`].
    invalid_index: Option<usize>,
}

impl LaneBatch {
    /// True if this failure proves that the broker has not stored the batch.
    fn is_rejected_by(&self, failure: &Failure) -> bool {
        // A broker may run into an unexpected error after the append.
        let is_definite = failure.code().is_some_and(|code| code != ErrorCode::UnknownServerError);
        is_definite && !failure.is_retriable() && !self.may_be_stored
    }

    /// Moves the later half of the records, with their sequence numbers, into a new batch. One record cannot be split.
    fn split_off(&mut self, config: &ProducerConfig) -> Option<Self> {
        let middle = self.records.len() / 2;
        if middle == 0 {
            return None;
        }
        let whole = BatchView::first(&self.builder.clone().compression(Compression::None).build()).ok()?;
        let records = whole.records().ok()?.collect::<Result<Vec<_>, _>>().ok()?;
        let (first, second) = records.split_at_checked(middle)?;
        self.builder = first.iter().fold(empty_builder(config), append);
        self.attempts = 0;
        Some(Self {
            builder: second.iter().fold(empty_builder(config), append),
            records: self.records.split_off(middle),
            memory: self.memory.take(),
            began: self.began,
            sequence: self.sequence.map(|sequence| add_sequence(sequence, self.builder.record_count())),
            attempts: 0,
            may_be_stored: self.may_be_stored,
            invalid_index: None,
        })
    }
}

fn empty_builder(config: &ProducerConfig) -> BatchBuilder {
    BatchBuilder::new().compression(config.compression).compression_level(config.compression_level)
}

fn append(builder: BatchBuilder, record: &RecordView) -> BatchBuilder {
    let owned: Vec<_> =
        record.headers().map(|(name, value)| (String::from_utf8_lossy(&name).into_owned(), value)).collect();
    let headers: Vec<_> = owned.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
    builder.record_with_headers(record.timestamp, record.key.as_deref(), record.value.as_deref(), &headers)
}

type CompletedBatch = (LaneBatch, Result<Offset, Failure>);

pub(super) struct PartitionLane {
    cluster: Arc<Cluster>,
    config: ProducerConfig,
    topic: ProducerTopic,
    partition: i32,
    identity: Identity,
    /// True after a gap in the sequence numbers: the broker takes the next batches from a new producer id only.
    is_identity_lost: bool,
    /// True once a batch with a sequence number was given up. Batches that have none yet then get a new producer id.
    may_have_gap: bool,
    next_sequence: i32,
    /// False while a batch has to be the only one in flight. A leader without a batch of this producer id may accept any
    /// sequence number, so that a second batch could overtake a first one that fails. And a leader remembers only five
    /// batches, so that it would no longer recognise a retry after further ones.
    may_pipeline: bool,
    /// Size of the smallest batch that was split because the broker found it too large.
    refused_bytes: usize,
    leader: Option<Arc<Peer>>,
    deliveries: mpsc::UnboundedSender<Delivery>,
    open: Option<LaneBatch>,
    /// Full batches that were not sent yet, or have to be sent again.
    ready: VecDeque<LaneBatch>,
    in_flight: FuturesOrdered<BoxFuture<'static, CompletedBatch>>,
    /// Batches that failed and are sent again when all requests in flight have completed.
    failed: Vec<LaneBatch>,
    flushes: Vec<oneshot::Sender<()>>,
}

impl PartitionLane {
    pub(super) fn new(
        cluster: &Arc<Cluster>,
        config: &ProducerConfig,
        topic: &ProducerTopic,
        partition: i32,
        identity: Identity,
        deliveries: mpsc::UnboundedSender<Delivery>,
    ) -> Self {
        Self {
            cluster: Arc::clone(cluster),
            config: config.clone(),
            topic: topic.clone(),
            partition,
            identity,
            is_identity_lost: false,
            may_have_gap: false,
            next_sequence: config.shared.as_ref().map_or(0, |shared| shared.first_sequence(partition)),
            may_pipeline: false,
            refused_bytes: usize::MAX,
            leader: None,
            deliveries,
            open: None,
            ready: VecDeque::new(),
            in_flight: FuturesOrdered::new(),
            failed: Vec::new(),
            flushes: Vec::new(),
        }
    }

    /// Works until the producer is dropped and all is sent.
    pub(super) async fn run(mut self, mut messages: mpsc::UnboundedReceiver<LaneMessage>) {
        let mut received = Vec::with_capacity(MESSAGES_AT_ONCE);
        let mut is_closed = false;
        loop {
            self.send_ready().await;

            let is_idle = self.ready.is_empty() && self.in_flight.is_empty() && self.failed.is_empty();
            if is_idle && self.open.is_none() {
                for flushed in self.flushes.drain(..) {
                    // Nobody may wait any more.
                    let _ = flushed.send(());
                }
                if is_closed {
                    return;
                }
            }
            if !is_idle && self.in_flight.is_empty() {
                continue;
            }

            let linger_ends =
                self.open.as_ref().and_then(|batch| batch.began.checked_add(self.config.linger));
            tokio::select! {
                Some(completed) = self.in_flight.next(), if !self.in_flight.is_empty() => self.settle(completed),
                count = messages.recv_many(&mut received, MESSAGES_AT_ONCE), if !is_closed => {
                    is_closed = count == 0;
                    for message in received.drain(..) {
                        self.accept(message);
                    }
                    if is_closed {
                        self.seal();
                    }
                }
                () = wait_until(linger_ends) => self.seal(),
            }
        }
    }

    fn accept(&mut self, message: LaneMessage) {
        match message {
            LaneMessage::Records { records, at } => {
                let now_ms = Clock::system().now_ms();
                for queued in records {
                    self.add(queued, at, now_ms);
                }
            }
            LaneMessage::Flush(flushed) => {
                self.seal();
                self.flushes.push(flushed);
            }
        }
    }

    fn add(
        &mut self,
        QueuedRecord { record, bytes, memory }: QueuedRecord,
        at: Instant,
        now_ms: TimestampMs,
    ) {
        let limit = self.config.batch_bytes;
        if self.open.as_ref().is_some_and(|batch| batch.builder.size_bytes() + bytes > limit) {
            self.seal();
        }
        let batch = self.open.get_or_insert_with(|| LaneBatch {
            builder: empty_builder(&self.config),
            records: Vec::new(),
            memory: None,
            began: at,
            sequence: None,
            attempts: 0,
            may_be_stored: false,
            invalid_index: None,
        });

        let ProducerRecord { key, value, headers, timestamp, tag, partition: _ } = record;
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        let timestamp = timestamp.unwrap_or(now_ms);
        let builder = mem::take(&mut batch.builder);
        batch.builder = builder.record_with_headers(timestamp, key.as_deref(), value.as_deref(), &headers);
        batch.records.push(SentRecord { key, value, tag, at });

        match &mut batch.memory {
            Some(held) => held.merge(memory),
            None => batch.memory = Some(memory),
        }
        if batch.builder.size_bytes() >= limit {
            self.seal();
        }
    }

    fn seal(&mut self) {
        self.ready.extend(self.open.take());
    }

    /// Sends batches up to the limit of requests in flight. Failed ones go first, when nothing else is in flight.
    async fn send_ready(&mut self) {
        let is_recovering = !self.failed.is_empty() || self.is_identity_lost;
        if (is_recovering || self.leader.is_none()) && !self.in_flight.is_empty() {
            return;
        }

        if is_recovering {
            for batch in mem::take(&mut self.failed).into_iter().rev() {
                self.ready.push_front(batch);
            }
            if self.ready.is_empty() {
                return;
            }
            sleep(self.config.retry_backoff).await;
            self.leader = None;
        }

        if self.is_identity_lost {
            let waited = self.ready.front().map(|batch| batch.began.elapsed()).unwrap_or_default();
            match identity(&self.cluster, self.config.delivery_timeout.saturating_sub(waited)).await {
                Ok(identity) => self.identity = identity,
                Err(failure) => {
                    for batch in mem::take(&mut self.ready) {
                        self.settle((batch, Err(failure.clone())));
                    }
                    return;
                }
            }
            self.restart_sequences();
        }

        while self.can_send_more()
            && let Some(next) = self.ready.front()
        {
            if self.may_have_gap && next.sequence.is_none() {
                // Batches in flight may be stored, and need the old producer id for their retries.
                self.is_identity_lost = self.in_flight.is_empty();
                return;
            }

            let leader = self.find_leader(next.attempts > 0).await;
            let Some(mut batch) = self.ready.pop_front() else { return };
            let leader = match leader {
                Ok(leader) => leader,
                Err(failure) => {
                    self.settle((batch, Err(failure)));
                    return;
                }
            };

            while batch.sequence.is_none()
                && batch.builder.size_bytes() >= self.refused_bytes
                && let Some(second) = batch.split_off(&self.config)
            {
                self.ready.push_front(second);
            }

            batch.attempts += 1;
            self.may_pipeline &= !batch.may_be_stored;
            // A retry must not move the next number: later batches may have been stored already.
            let sequence = *batch.sequence.get_or_insert_with(|| {
                let next = add_sequence(self.next_sequence, batch.builder.record_count());
                mem::replace(&mut self.next_sequence, next)
            });
            self.in_flight.push_back(self.request(leader, batch, sequence));
        }
    }

    fn is_idempotent(&self) -> bool {
        self.identity.0 >= 0
    }

    fn owns_identity(&self) -> bool {
        self.is_idempotent() && self.config.shared.is_none() && self.config.transaction.is_none()
    }

    fn can_send_more(&self) -> bool {
        let max = if self.is_idempotent() && !self.may_pipeline { 1 } else { self.config.in_flight_max };
        self.in_flight.len() < max
    }

    fn restart_sequences(&mut self) {
        self.is_identity_lost = false;
        self.may_have_gap = false;
        self.next_sequence = 0;
        self.may_pipeline = false;
        self.ready.iter_mut().for_each(|batch| batch.sequence = None);
    }

    async fn find_leader(&mut self, is_retry: bool) -> Result<Arc<Peer>, Failure> {
        if let Some(leader) = &self.leader {
            return Ok(Arc::clone(leader));
        }
        let found = describe(&self.cluster, &self.topic.name, &self.config).await?;
        let leader = leader_of(&found, self.partition);
        // The topic was deleted and created again. As in Kafka, the sequence numbers continue: before Produce v13,
        // requests name the topic, so the new one may have batches already.
        if mem::replace(&mut self.topic.id, found.topic_id) != found.topic_id {
            self.may_pipeline = false;
            self.ready.iter_mut().for_each(|batch| batch.attempts = 0);
            *self.topic.recreated.lock() = Some(found);
        }
        let leader = self.cluster.elected_peer(leader?)?;
        if is_retry {
            // Like Kafka's producer, this spends no retry on a leader that hangs and is about to be replaced.
            self.cluster.call_in(&leader, versions_request(), 0..=0).await?;
        }
        self.leader = Some(Arc::clone(&leader));
        Ok(leader)
    }

    fn request(
        &self,
        leader: Arc<Peer>,
        mut batch: LaneBatch,
        sequence: i32,
    ) -> BoxFuture<'static, CompletedBatch> {
        let (id, epoch) = self.identity;
        let sequence = if id >= 0 { sequence } else { -1 };
        let mut builder = batch.builder.clone().producer(id, epoch, sequence);
        let mut versions = ProduceRequest::VERSIONS;
        if self.config.transaction.is_some() {
            builder = builder.attributes(TRANSACTIONAL);
            versions = PRODUCE_VERSIONS;
        }
        let records = builder.build();

        let metrics = self.config.metrics.clone();
        metrics.record(Sensor::Bytes, records.len());
        metrics.record(Sensor::Records, batch.records.len());
        metrics.record_time(Sensor::QueueTimeMs, batch.began.elapsed());

        let request = produce_request(
            (&self.topic.name, self.topic.id),
            self.partition,
            Some(records),
            self.config.request_timeout_ms,
        )
        .with_acks(self.config.acks)
        .with_transactional_id(self.config.transaction.as_ref().map(|transaction| transaction.id.clone()));

        let cluster = Arc::clone(&self.cluster);
        Box::pin(async move {
            let start = Instant::now();
            let response = cluster.call_in(&leader, request, versions).await;
            metrics.record_time(Sensor::LatencyMs, start.elapsed());

            batch.invalid_index = response.as_ref().ok().and_then(first_invalid_index);
            (batch, response.and_then(produced))
        })
    }

    /// Reports the outcome of a batch, or keeps it to be sent again.
    fn settle(&mut self, (mut batch, result): CompletedBatch) {
        let result = match result {
            Err(failure) if failure.code() == Some(ErrorCode::DuplicateSequenceNumber) => Ok(-1),
            result => result,
        };
        // The response to an earlier batch says nothing about a retry that is still in flight.
        self.may_pipeline |= result.is_ok() && self.in_flight.is_empty();
        let Err(failure) = &result else { return self.deliver(batch, result) };

        let bytes = batch.builder.size_bytes();
        if failure.code() == Some(ErrorCode::MessageTooLarge)
            && let Some(second) = batch.split_off(&self.config)
        {
            self.config.metrics.record(Sensor::Splits, 1);
            self.refused_bytes = self.refused_bytes.min(bytes);
            self.failed.extend([batch, second]);
            return;
        }

        let owns_identity = self.owns_identity();
        // Batches behind a failed one come too early.
        let is_behind = self.is_idempotent() && (!self.failed.is_empty() || self.is_identity_lost);
        // A transaction cannot change its producer id, so any other gap ends it.
        let is_out_of_sequence = (owns_identity || is_behind && self.config.transaction.is_some())
            && matches!(
                failure.code(),
                Some(ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId)
            );
        // As in Kafka's producer, a batch that never left waits for a leader without using up its retries.
        let is_unsent = matches!(failure, Failure::Client(ClientError::Unreachable { .. }));
        if is_unsent || is_behind || is_out_of_sequence {
            batch.attempts = batch.attempts.saturating_sub(1);
        }

        // A new producer id would store twice what the leader has already. So it needs proof that the leader has none
        // of the waiting batches: the first of them is out of sequence, or was rejected and never stored.
        let is_rejected = batch.is_rejected_by(failure);
        self.is_identity_lost |= owns_identity && !is_behind && (is_out_of_sequence || is_rejected);
        if !is_out_of_sequence && !failure.is_retriable() {
            return self.deliver(batch, result);
        }

        self.leader = None;
        let timeout = self.config.delivery_timeout;
        if batch.began.elapsed() < timeout && batch.attempts <= self.config.retries {
            self.config.metrics.record(Sensor::RetriedRecords, batch.records.len());
            batch.may_be_stored = true;
            self.failed.push(batch);
            return;
        }

        self.deliver(batch, result.clone());
        // Otherwise each expired batch would wait for a timeout of its own.
        let expired = self.ready.iter().take_while(|batch| batch.began.elapsed() >= timeout).count();
        for batch in self.ready.drain(..expired).collect::<Vec<_>>() {
            self.deliver(batch, result.clone());
        }
    }

    fn deliver(&mut self, batch: LaneBatch, result: Result<Offset, Failure>) {
        let is_rejected = result.as_ref().is_err_and(|failure| batch.is_rejected_by(failure));
        let LaneBatch { records, memory, sequence, invalid_index, .. } = batch;
        if result.is_err() {
            self.may_have_gap |= sequence.is_some() && self.owns_identity();
            self.config.metrics.record(Sensor::FailedRecords, records.len());
        }

        let delivery = Delivery { partition: self.partition, records, result, is_rejected, invalid_index };
        // The tool may not be interested.
        let _ = self.deliveries.send(delivery);
        // Freed last, so that a sender that waits for it learns of a loss first.
        drop(memory);
    }
}

/// Index of the first record that the response rejects. A request has one batch.
fn first_invalid_index(response: &ProduceResponse) -> Option<usize> {
    let partition = response.responses.first()?.partition_responses.first()?;
    usize::try_from(partition.record_errors.first()?.batch_index).ok()
}

async fn wait_until(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant.into()).await,
        None => pending().await,
    }
}
