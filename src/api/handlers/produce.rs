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
//! - A batch may first wait for schema validation. Its connection starts no other request meanwhile.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::api::activity::refusals::{self, Subject};
use crate::api::context::{Context, Disconnect};
use crate::api::nodes;
use crate::api::registry_append::RegistryAppend;
use crate::api::response::{Encoded, Running};
use crate::api::schemas::{self, validation};
use crate::api::text;
use crate::api::transactional::{Deferred, FirstTry, Supports, producer_of, verify_deferred};
use crate::faults::OWN_CLIENT_ID;
use crate::node::BrokerHandles;
use crate::node::resolve::{self, CurrentLeader, TopicRef};
use klamm_base::clock::{Clock, DATED_CLIENT_ID};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::is_internal_topic;
use klamm_config::schemas::SchemaValidation;
use klamm_log::{Acks, AppendError, Appended, Origin, Partition, PendingAppend};
use klamm_metadata::{Image, TopicImage};
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::{Body as _, ProduceRequest, ProduceResponse};
use klamm_security::acl::Operation;

/// Client id of admin clients. Only these may write to internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";

/// Value of acks for all in-sync replicas.
const ACKS_ALL: i16 = -1;

/// First version with topic ids.
const TOPIC_IDS_FROM: i16 = 13;
/// First version with the current leader.
const CURRENT_LEADER_FROM: i16 = 10;
/// First version that allows zstd.
const ZSTD_FROM: i16 = 7;

/// First versions with tags, with TRANSACTION_ABORTABLE, and with implicitly added partitions (KIP-890).
const FLEXIBLE_FROM: i16 = 9;
const ABORTABLE_FROM: i16 = 11;
const EPOCH_BUMP_FROM: i16 = 12;

/// Requests below this size can stay in memory as a whole.
const LARGE_REQUEST_BYTES: usize = 64 << 10;

const ATTRIBUTES_AT: usize = 21;
const COUNT_AT: usize = 57;
const HEADER_BYTES: usize = 61;
const COMPRESSION_MASK: u8 = 0x07;
const ZSTD: u8 = 4;

/// Starts the appends. The returned future waits for them and builds the response.
pub(in crate::api) fn begin(
    context: Context,
    request: ProduceRequest,
    header: RequestHeader,
) -> Result<Running, Disconnect> {
    if let Some(command) = RegistryAppend::of(&request) {
        return Ok(Box::pin(
            async move { answer(&context, &header, command.serve(&context).await).map(Some) },
        ));
    }
    let appends = append(&context, request, &header);
    Ok(Box::pin(finish(context, appends, header)))
}

/// Request after its first stage.
struct Appends {
    acks: i16,
    timeout_ms: i64,
    transactional_id: Option<Arc<str>>,
    topics: Vec<TopicAppends<FirstStage>>,
    /// Each with the position of its topic and partition in `topics`, where it counts as refused until it is validated.
    unvalidated: Vec<((usize, usize), Unvalidated)>,
}

/// Batch that waits for schema validation.
struct Unvalidated {
    partition: Arc<Partition>,
    records: Bytes,
    acks: Acks,
    validation: Arc<SchemaValidation>,
    _order: Arc<()>,
}

struct TopicAppends<A> {
    name: TopicName,
    id: Uuid,
    partitions: Vec<(i32, A)>,
}

/// State of a partition's batch after the first stage.
enum FirstStage {
    Done(Append),
    /// Waits for the transaction coordinator.
    Waits(Deferred),
}

impl From<Append> for FirstStage {
    fn from(append: Append) -> Self {
        Self::Done(append)
    }
}

enum Append {
    Pending(PendingAppend),
    Refused(Refused),
}

struct Refused {
    error: AppendError,
    leader: Option<CurrentLeader>,
}

impl From<AppendError> for Append {
    fn from(error: AppendError) -> Self {
        Self::Refused(Refused { error, leader: None })
    }
}

impl From<Result<PendingAppend, AppendError>> for Append {
    fn from(appended: Result<PendingAppend, AppendError>) -> Self {
        match appended {
            Ok(pending) => Self::Pending(pending),
            Err(error) => error.into(),
        }
    }
}

impl From<ErrorCode> for Append {
    fn from(code: ErrorCode) -> Self {
        Self::from(AppendError { code, message: None, record_errors: Vec::new(), log_start_offset: -1 })
    }
}

fn append(context: &Context, request: ProduceRequest, header: &RequestHeader) -> Appends {
    let image = context.broker.metadata.image();
    let refusal = refusal_of_all(context, &request);
    let acks = if request.acks == ACKS_ALL { Acks::InSync } else { Acks::Leader };
    let mut topics = Vec::with_capacity(request.topic_data.len());
    let mut unvalidated = Vec::new();
    for topic in request.topic_data {
        let named = if header.api_version >= TOPIC_IDS_FROM {
            TopicRef::Id(topic.topic_id)
        } else {
            TopicRef::Name(&topic.name)
        };
        let found = context.topic(&image, named, Operation::Write);
        // Copies the name: the request's frame can be modified in place only when nothing refers to it.
        let name = TopicName(StrBytes::from_string(topic.name.to_string()));
        let id = topic.topic_id;
        drop(topic.name);
        let partitions = topic.partition_data.into_iter().enumerate().map(|(position, partition)| {
            let appended = match (found, refusal) {
                (_, Some(Refusal::Transactional(code))) => Append::from(code).into(),
                (Err(code), _) => Append::from(code).into(),
                (Ok(_), Some(Refusal::Acks(code))) => Append::from(code).into(),
                (Ok(found), None) => {
                    let appended =
                        append_one(context, found, partition.index, partition.records, (acks, header));
                    appended.unwrap_or_else(|batch| {
                        unvalidated.push(((topics.len(), position), batch));
                        Append::from(ErrorCode::UnknownServerError).into()
                    })
                }
            };
            (partition.index, appended)
        });
        let partitions = partitions.collect();
        topics.push(TopicAppends { name, id, partitions });
    }
    let transactional_id = request.transactional_id.as_ref().map(|id| text::shared(id));
    Appends {
        acks: request.acks,
        timeout_ms: request.timeout_ms.into(),
        transactional_id,
        topics,
        unvalidated,
    }
}

/// Error that applies to all partitions of a request.
#[derive(Clone, Copy)]
enum Refusal {
    /// Has precedence over all other errors.
    Transactional(ErrorCode),
    /// Has lower precedence than topic errors.
    Acks(ErrorCode),
}

fn refusal_of_all(context: &Context, request: &ProduceRequest) -> Option<Refusal> {
    let batches = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let records = batches.filter_map(|partition| partition.records.as_ref());
    let mut producers = records.filter_map(|records| producer_of(records)).map(|(producer, _)| producer);
    if let Some(first) = producers.next() {
        let id = request.transactional_id.as_deref();
        if id.is_none_or(|id| context.check_transactional_id(Operation::Write, id).is_err()) {
            return Some(Refusal::Transactional(ErrorCode::TransactionalIdAuthorizationFailed));
        }
        if producers.any(|producer| producer != first) {
            return Some(Refusal::Transactional(ErrorCode::InvalidProducerIdMapping));
        }
    }
    (!matches!(request.acks, -1..=1)).then_some(Refusal::Acks(ErrorCode::InvalidRequiredAcks))
}

/// Copies small batches of a large request, as a stored slice keeps the whole request in memory.
fn compact(records: Bytes, request_bytes: usize) -> Bytes {
    if request_bytes > LARGE_REQUEST_BYTES && records.len() < request_bytes / 4 {
        Bytes::copy_from_slice(&records)
    } else {
        records
    }
}

fn append_one(
    context: &Context,
    topic: &Arc<TopicImage>,
    index: i32,
    records: Option<Bytes>,
    (acks, header): (Acks, &RequestHeader),
) -> Result<FirstStage, Unvalidated> {
    // The partition is looked up before the records are checked, as in Kafka.
    if topic.partition(index).is_none() {
        return Ok(Append::from(ErrorCode::UnknownTopicOrPartition).into());
    }
    let Some(records) = records.filter(|records| !records.is_empty()) else {
        let error =
            AppendError::with(ErrorCode::InvalidRecord, "a produce request must contain a record batch");
        return Ok(Append::from(error).into());
    };
    if header.api_version < ZSTD_FROM
        && records.len() >= HEADER_BYTES
        && records[ATTRIBUTES_AT + 1] & COMPRESSION_MASK == ZSTD
    {
        return Ok(Append::from(ErrorCode::UnsupportedCompressionType).into());
    }
    if is_internal_topic(&topic.name) && header.client_id.as_deref() != Some(ADMIN_CLIENT_ID) {
        return Ok(Append::from(ErrorCode::InvalidTopicException).into());
    }
    let partition = match resolve::partition(&context.broker, topic, index) {
        Ok(partition) => partition,
        Err(code) => {
            return Ok(FirstStage::Done(Append::Refused(Refused {
                error: AppendError { code, message: None, record_errors: Vec::new(), log_start_offset: -1 },
                leader: resolve::current_leader(topic, index),
            })));
        }
    };
    let records = compact(records, context.request_bytes);
    let has_cluster_time = matches!(header.client_id.as_deref(), Some(OWN_CLIENT_ID | DATED_CLIENT_ID));
    let records = if has_cluster_time { records } else { partition.dated(records) };
    if context.broker.schemas.owns(&topic.name)
        && let Err(error) = schemas::topic::check_keys(&records)
    {
        return Ok(reject(context, &partition, &records, error));
    }
    if let Some(validation) = partition.schema_validation()
        && (context.connection.is_validating()
            || !validation::passes_now(&context.broker, &topic.name, &validation, &records))
    {
        let _order = Arc::clone(&context.connection.validating);
        return Err(Unvalidated { partition, records, acks, validation, _order });
    }
    Ok(append_checked(context, &partition, records, acks, header.api_version))
}

async fn append_validated(context: &Context, batch: Unvalidated, version: i16) -> FirstStage {
    let Unvalidated { partition, records, acks, validation, _order } = batch;
    match validation::check(&context.broker, partition.topic(), &validation, &records).await {
        Ok(()) => append_checked(context, &partition, records, acks, version),
        Err(error) => reject(context, &partition, &records, error),
    }
}

fn reject(context: &Context, partition: &Partition, records: &Bytes, error: AppendError) -> FirstStage {
    partition.note_rejected(records);
    count_append(&context.broker, partition.topic(), None);
    Append::from(error).into()
}

fn append_checked(
    context: &Context,
    partition: &Arc<Partition>,
    records: Bytes,
    acks: Acks,
    version: i16,
) -> FirstStage {
    let (bytes, count) = (records.len(), record_count(&records));
    let begun = match producer_of(&records).filter(|(producer, _)| producer.id >= 0) {
        None => {
            let terms = (Origin::Client, acks);
            partition.append_with(records, terms, Default::default(), None).map(FirstTry::Appended)
        }
        Some(producer) => Deferred::begin(partition, records, producer, acks, supports(version)),
    };
    let appended = match begun {
        Ok(FirstTry::Waits(deferred)) => return FirstStage::Waits(deferred),
        Ok(FirstTry::Appended(pending)) => Ok(pending),
        Err(error) => Err(error),
    };
    count_append(&context.broker, partition.topic(), appended.is_ok().then_some((bytes, count)));
    Append::from(appended).into()
}

fn supports(version: i16) -> Supports {
    Supports::of(version, ABORTABLE_FROM, EPOCH_BUMP_FROM)
}

/// Appends the batches that waited for the transaction coordinator, in their order.
async fn append_deferred(
    context: &Context,
    transactional_id: Option<Arc<str>>,
    topics: Vec<TopicAppends<FirstStage>>,
    version: i16,
) -> Vec<TopicAppends<Append>> {
    let mut refused = HashMap::new();
    if let Some(transactional_id) = transactional_id {
        let all = topics.iter().flat_map(|topic| &topic.partitions);
        let waits = all.filter_map(|(_, begun)| match begun {
            FirstStage::Waits(deferred) => Some(deferred),
            FirstStage::Done(_) => None,
        });
        let waiting: Vec<_> = waits.collect();
        refused = verify_deferred(&context.broker, transactional_id, &waiting, supports(version)).await;
    }
    let mut append = |begun| match begun {
        FirstStage::Done(append) => append,
        FirstStage::Waits(deferred) => {
            let refused = refused.remove(&deferred.partition());
            append_one_deferred(context, deferred, refused)
        }
    };
    let topics = topics.into_iter().map(|TopicAppends { name, id, partitions }| {
        let partitions = partitions.into_iter().map(|(index, begun)| (index, append(begun)));
        TopicAppends { name, id, partitions: partitions.collect() }
    });
    topics.collect()
}

fn append_one_deferred(context: &Context, deferred: Deferred, refused: Option<AppendError>) -> Append {
    let (topic, records) = (deferred.partition().topic, deferred.records());
    let (bytes, count) = (records.len(), record_count(records));
    let appended = refused.map_or_else(|| deferred.append(), Err);
    count_append(&context.broker, &topic, appended.is_ok().then_some((bytes, count)));
    appended.into()
}

/// Reads the number of records from the header of a batch.
pub(in crate::api) fn record_count(batch: &[u8]) -> u64 {
    let count = batch.get(COUNT_AT..HEADER_BYTES).and_then(|bytes| bytes.try_into().ok());
    u64::from(count.map_or(0, u32::from_be_bytes))
}

/// Counts an attempt to append, and the bytes and records if it succeeded.
pub(in crate::api) fn count_append(broker: &BrokerHandles, topic: &str, taken: Option<(usize, u64)>) {
    if let Some((bytes, records)) = taken {
        broker.activity.count_produced(records, bytes);
    }
    let metrics = &broker.metrics;
    for counts in [&*metrics.topic(topic), metrics.all_topics()] {
        counts.produce_requests.increment(1);
        match taken {
            Some((bytes, records)) => {
                counts.bytes_in.increment(bytes as u64);
                counts.messages_in.increment(records);
            }
            None => counts.failed_produce_requests.increment(1),
        }
    }
}

async fn finish(
    context: Context,
    appends: Appends,
    header: RequestHeader,
) -> Result<Option<Encoded>, Disconnect> {
    let Appends { acks, timeout_ms, transactional_id, mut topics, unvalidated } = appends;
    let clock = context.broker.clock.clone();
    let deadline_ms = clock.steady_ms().saturating_add(timeout_ms);
    for ((topic, position), batch) in unvalidated {
        topics[topic].partitions[position].1 =
            Box::pin(append_validated(&context, batch, header.api_version)).await;
    }
    let topics = append_deferred(&context, transactional_id.clone(), topics, header.api_version).await;
    let mut response = ProduceResponse::default();
    let mut failed = None;
    for topic in topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (index, append) in topic.partitions {
            let answer = match append {
                Append::Pending(pending) if acks == ACKS_ALL => {
                    stored(index, in_sync(pending, &clock, deadline_ms).await)
                }
                Append::Pending(pending) => stored(index, pending.await),
                Append::Refused(refused) => {
                    let image = context.broker.metadata.image();
                    add_leader_endpoint(&mut response, &context, &image, &refused, header.api_version);
                    refusal(index, refused, header.api_version)
                }
            };
            if answer.error_code != 0 {
                failed = Some(answer.error_code);
            }
            partitions.push(answer);
        }
        let answer = TopicProduceResponse::default().with_partition_responses(partitions);
        response.responses.push(if header.api_version >= TOPIC_IDS_FROM {
            answer.with_topic_id(topic.id)
        } else {
            answer.with_name(topic.name)
        });
    }
    if failed.is_some() {
        let subject = Subject {
            transactional_id: transactional_id.as_deref().map(str::to_owned),
            ..Subject::default()
        };
        refusals::note::<ProduceRequest>(&context, &subject, &response);
    }
    match (acks, failed) {
        (0, None) => Ok(None),
        (0, Some(code)) => Err(Disconnect::FailedUnanswered(format!("Produce, error code {code}"))),
        _ => answer(&context, &header, response).map(Some),
    }
}

fn answer(
    context: &Context,
    header: &RequestHeader,
    mut response: ProduceResponse,
) -> Result<Encoded, Disconnect> {
    let encoded = Encoded::response(header, &response)?;
    if context.metered.is_none() && context.broker.faults.is_none() {
        return Ok(encoded);
    }
    // The node endpoints are in the tags after the throttle time.
    let size = |response: &ProduceResponse| {
        let size = response.size(header.api_version);
        size.map_err(|error| Disconnect::Unencodable(error.to_string()))
    };
    let with_endpoints = size(&response)?;
    response.node_endpoints.clear();
    let behind = with_endpoints - size(&response)? + usize::from(header.api_version >= FLEXIBLE_FROM);
    Ok(encoded.with_bytes_after_throttle(behind))
}

/// Waits for all in-sync replicas until the request times out.
pub(in crate::api) async fn in_sync(
    pending: PendingAppend,
    clock: &Clock,
    deadline_ms: i64,
) -> Result<Appended, ApiError> {
    let mut committed = pin!(pending.committed());
    tokio::select! {
        biased;
        committed = &mut committed => committed,
        () = clock.sleep_until(deadline_ms) => Err(ErrorCode::RequestTimedOut.into()),
    }
}

fn stored(index: i32, result: Result<Appended, ApiError>) -> PartitionProduceResponse {
    match result {
        // The batch is a duplicate whose offset is no longer known.
        Ok(appended) if appended.base_offset < 0 => {
            stored(index, Err(ErrorCode::DuplicateSequenceNumber.into()))
        }
        Ok(appended) => PartitionProduceResponse::default()
            .with_index(index)
            .with_base_offset(appended.base_offset)
            .with_log_append_time_ms(appended.log_append_time_ms)
            .with_log_start_offset(appended.log_start_offset),
        Err(ApiError { code, message }) => PartitionProduceResponse::default()
            .with_index(index)
            .with_error_code(code.code())
            .with_base_offset(-1)
            .with_log_append_time_ms(-1)
            .with_log_start_offset(-1)
            .with_error_message(message.map(StrBytes::from_string)),
    }
}

fn refusal(index: i32, refused: Refused, version: i16) -> PartitionProduceResponse {
    let Refused { error, leader } = refused;
    let record_errors = error.record_errors.into_iter().map(|(batch_index, reason)| {
        BatchIndexAndErrorMessage::default()
            .with_batch_index(batch_index)
            .with_batch_index_error_message(Some(StrBytes::from_string(reason)))
    });
    let answer = PartitionProduceResponse::default()
        .with_index(index)
        .with_error_code(error.code.code())
        .with_base_offset(-1)
        .with_log_append_time_ms(-1)
        .with_log_start_offset(error.log_start_offset)
        .with_record_errors(record_errors.collect())
        .with_error_message(error.message.map(StrBytes::from_string));
    match leader {
        Some(leader) if version >= CURRENT_LEADER_FROM && error.code == ErrorCode::NotLeaderOrFollower => {
            let tag =
                LeaderIdAndEpoch::default().with_leader_id(leader.id.into()).with_leader_epoch(leader.epoch);
            answer.with_current_leader(tag)
        }
        _ => answer,
    }
}

/// Adds the endpoint of the current leader that an error names.
fn add_leader_endpoint(
    response: &mut ProduceResponse,
    context: &Context,
    image: &Image,
    refused: &Refused,
    version: i16,
) {
    if version < CURRENT_LEADER_FROM || refused.error.code != ErrorCode::NotLeaderOrFollower {
        return;
    }
    let Some(leader) = refused.leader else { return };
    let known = response.node_endpoints.iter().any(|node| node.node_id == leader.id);
    if let Some(node) = nodes::alive_node(context, image, leader.id).filter(|_| !known) {
        response.node_endpoints.push(
            NodeEndpoint::default()
                .with_node_id(node.id.into())
                .with_host(StrBytes::from_string(node.host))
                .with_port(node.port.into())
                .with_rack(node.rack.map(|rack| StrBytes::from_string(rack.to_string()))),
        );
    }
}
