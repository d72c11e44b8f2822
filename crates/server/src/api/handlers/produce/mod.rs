//! Produce (0): appends record batches to partitions.
//!
//! - Pipelined: batches are validated and get offsets in the order of the requests. Responses follow when they are
//!   stored.
//! - acks=0: no response; an error closes the connection. acks=1: the response is sent once the leader has the
//!   records. acks=-1: once all in-sync replicas have them. There have to be at least `min.insync.replicas`, and
//!   `timeout_ms` limits the wait.
//! - Versions 0 to 2 are advertised but not supported, because librdkafka expects no compression from brokers
//!   without them (KAFKA-18659). Since version 10 NOT_LEADER_OR_FOLLOWER has the current leader (KIP-951). Version
//!   13 has topic ids.
//! - The first batch of a transaction in a partition waits for the transaction coordinator. Since version 12 this
//!   adds the partition to the transaction; before, it has to be added already (KIP-890).
//! - A batch may first wait for schema validation. During either wait, its connection reads no other request.

mod batch;
mod response;

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::produce_response::TopicProduceResponse;

use crate::api::activity::refusals::{self, RequestSubject};
use crate::api::context::{Disconnect, RequestContext};
use crate::api::registry_append::RegistryAppend;
use crate::api::response::ResponseFuture;
use crate::api::text;
use crate::node::BrokerHandles;
use crate::node::resolve::TopicRef;
use batch::{BatchOutcome, BatchRejection, ProduceContext};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_log::{AppendedBatch, PendingAppend};
use klamm_protocol::batch::BatchView;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::{ProduceRequest, ProduceResponse};
use klamm_security::acl::Operation;

/// Value of acks for all in-sync replicas.
const ACKS_ALL: i16 = -1;

/// First version with topic ids.
const TOPIC_IDS_FROM: i16 = 13;

/// Takes each batch as far as it gets without waiting. The returned future does the rest, and builds the response.
pub(in crate::api) fn begin(
    context: RequestContext,
    request: ProduceRequest,
    header: RequestHeader,
) -> Result<ResponseFuture, Disconnect> {
    if let Some(command) = RegistryAppend::of(&request) {
        return Ok(Box::pin(async move {
            response::encode(&context, &header, command.serve(&context).await).map(Some)
        }));
    }

    let acks = request.acks;
    let version = header.api_version;
    let deadline_ms = context.broker.clock.monotonic_ms() + i64::from(request.timeout_ms);
    let transactional_id = request.transactional_id.as_ref().map(|id| text::shared(id));
    let (mut response, outcomes) = admit_all(&ProduceContext::new(&context, acks, version), request);

    // While this is held, the connection reads no further request, whose batches could overtake the waiting ones.
    let is_waiting = outcomes.iter().any(|(_, outcome)| outcome.is_waiting());
    let queuing = is_waiting.then(|| Arc::clone(&context.connection.queuing));

    Ok(Box::pin(async move {
        let appends =
            ProduceContext::new(&context, acks, version).queue_all(outcomes, transactional_id.as_ref()).await;
        drop(queuing);

        let mut last_error = None;
        for (slot, append) in appends {
            let result = match append {
                Ok(pending) if acks == ACKS_ALL => wait_for_isr(pending, &context.broker.clock, deadline_ms)
                    .await
                    .map_err(BatchRejection::from),
                Ok(pending) => pending.stored().await.map_err(BatchRejection::from),
                Err(rejection) => Err(rejection),
            };
            if let Some(code) = response::add(&mut response, &context, slot, result, version) {
                last_error = Some(code);
            }
        }

        if last_error.is_some() {
            let subject = RequestSubject {
                transactional_id: transactional_id.as_deref().map(str::to_owned),
                ..RequestSubject::default()
            };
            refusals::note::<ProduceRequest>(&context, &subject, &response);
        }

        if acks == 0 {
            return match last_error {
                None => Ok(None),
                Some(code) => Err(Disconnect::FailedUnanswered(format!("Produce, error code {code}"))),
            };
        }
        response::encode(&context, &header, response).map(Some)
    }))
}

/// Where the result of a batch belongs in the response.
#[derive(Clone, Copy)]
struct ResponseSlot {
    /// Position among the topics of the response.
    topic_position: usize,
    partition: i32,
}

/// Returns a response with the topics but no partitions, and the outcome of each partition so far.
fn admit_all(
    produce: &ProduceContext<'_>,
    request: ProduceRequest,
) -> (ProduceResponse, Vec<(ResponseSlot, BatchOutcome)>) {
    let context = produce.context;
    let image = context.broker.metadata.image();
    let uses_topic_ids = produce.version >= TOPIC_IDS_FROM;

    // These errors apply to every partition of the request.
    let transaction_check = check_transaction(context, &request);
    let acks_check = match request.acks {
        -1..=1 => Ok(()),
        _ => Err(ErrorCode::InvalidRequiredAcks),
    };

    let mut response = ProduceResponse::default();
    let mut outcomes = Vec::new();
    let mut follows_schema = false;
    for (topic_position, topic) in request.topic_data.into_iter().enumerate() {
        let topic_ref =
            if uses_topic_ids { TopicRef::Id(topic.topic_id) } else { TopicRef::Name(&topic.name) };
        let authorized_topic = context.authorized_topic(&image, topic_ref, Operation::Write);
        // The errors have Kafka's precedence, except that it reports an unknown partition before invalid acks.
        let writable_topic =
            transaction_check.and(authorized_topic).and_then(|topic| acks_check.map(|()| topic));

        // Copies the name: the request's frame can be modified in place only when nothing refers to it.
        response.responses.push(
            TopicProduceResponse::default()
                .with_topic_id(topic.topic_id)
                .with_name(TopicName(text::wire(&topic.name))),
        );
        drop(topic.name);

        outcomes.reserve(topic.partition_data.len());
        for data in topic.partition_data {
            let admitted = match writable_topic {
                Ok(topic) => produce.admit(topic, data.index, data.records, follows_schema),
                Err(code) => Err(code.into()),
            };
            let outcome = admitted.unwrap_or_else(BatchOutcome::Rejected);
            follows_schema |= matches!(outcome, BatchOutcome::AwaitsSchema(..));
            outcomes.push((ResponseSlot { topic_position, partition: data.index }, outcome));
        }
    }
    (response, outcomes)
}

/// Transactional batches need one producer, and the permission for its id.
fn check_transaction(context: &RequestContext, request: &ProduceRequest) -> Result<(), ErrorCode> {
    let mut producers = request
        .topic_data
        .iter()
        .flat_map(|topic| &topic.partition_data)
        .filter_map(|data| batch::producer_of(data.records.as_ref()?))
        .map(|(producer, _)| producer);
    let Some(first) = producers.next() else { return Ok(()) };

    let Some(transactional_id) = request.transactional_id.as_deref() else {
        return Err(ErrorCode::TransactionalIdAuthorizationFailed);
    };
    if context.check_transactional_id(Operation::Write, transactional_id).is_err() {
        return Err(ErrorCode::TransactionalIdAuthorizationFailed);
    }

    if producers.all(|producer| producer == first) {
        Ok(())
    } else {
        Err(ErrorCode::InvalidProducerIdMapping)
    }
}

/// Size of a batch, for the metrics.
#[derive(Clone, Copy)]
pub(in crate::api) struct BatchSize {
    bytes: usize,
    records: u64,
}

impl BatchSize {
    pub(in crate::api) fn of(batch: &Bytes) -> Self {
        Self { bytes: batch.len(), records: record_count(batch) }
    }
}

/// Reads the number of records from the header of a batch.
pub(in crate::api) fn record_count(batch: &Bytes) -> u64 {
    BatchView::header(batch).map_or(0, |header| header.record_count().cast_unsigned().into())
}

/// Counts an attempt to append. `appended` is `None` if it failed.
pub(in crate::api) fn count_append(broker: &BrokerHandles, topic: &str, appended: Option<BatchSize>) {
    if let Some(size) = appended {
        broker.activity.count_produced(size.records, size.bytes);
    }

    let metrics = &broker.metrics;
    for counts in [&*metrics.topic(topic), metrics.all_topics()] {
        counts.produce_requests.increment(1);
        match appended {
            Some(size) => {
                counts.bytes_in.increment(size.bytes as u64);
                counts.messages_in.increment(size.records);
            }
            None => counts.failed_produce_requests.increment(1),
        }
    }
}

/// Waits for all in-sync replicas until the request times out.
pub(in crate::api) async fn wait_for_isr(
    pending: PendingAppend,
    clock: &Clock,
    deadline_ms: MonotonicMs,
) -> Result<AppendedBatch, ApiError> {
    let mut committed = pin!(pending.committed());
    tokio::select! {
        biased;
        committed = &mut committed => committed,
        () = clock.sleep_until(deadline_ms) => Err(ErrorCode::RequestTimedOut.into()),
    }
}
