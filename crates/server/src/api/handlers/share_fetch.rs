//! ShareFetch (78): returns records to a member of a share group, which locks them until it acknowledges them or
//! the lock times out. Also acknowledges earlier records (KIP-932).
//!
//! - Acknowledgements are stored before the fetch begins.
//! - The partitions are those of the member's [share session](klamm_share_partition::sessions). The session ends
//!   with its connection, which releases the member's records.
//! - Version 2 has acquire modes (KIP-1206), and requests that renew record locks without a fetch (KIP-1222).

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::share_fetch_request::AcknowledgementBatch;
use kafka_protocol::messages::share_fetch_response::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
};

use crate::api::activity::refusals::{self, RequestSubject};
use crate::api::activity::trace::RequestTrace;
use crate::api::context::{Disconnect, RequestContext};
use crate::api::nodes::AdvertisedBroker;
use crate::api::response::EncodedResponse;
use crate::api::share::{self, PartitionAcknowledgements};
use crate::api::targets::RequestPart;
use crate::api::text;
use crate::api::throttle;
use crate::node::resolve::{self, CurrentLeader, TopicRef};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::metrics::FetchSender;
use klamm_log::{BatchLease, Partition};
use klamm_metadata::MetadataImage;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use klamm_security::acl::Operation;
use klamm_share_partition::fetch::{ShareFetch, ShareFetched, ShareTarget};
use klamm_share_partition::in_flight::{Acknowledgement, AcquireMode};
use klamm_share_partition::sessions::{
    FINAL_EPOCH, SessionPartitionResult, ShareContext, ShareMember, StartedFetch, TopicIdPartition,
};

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: ShareFetchRequest,
    header: &RequestHeader,
) -> Result<EncodedResponse, Disconnect> {
    let subject = RequestSubject {
        group: request.group_id.as_ref().map(|id| id.to_string()),
        ..RequestSubject::default()
    };
    let mut leases = Vec::new();
    let mut response = match fetch(context, request, header.api_version, &mut leases).await {
        Ok(response) => response,
        Err(error) => ShareFetchResponse::default().with_error_code(error.code.code()),
    };
    response.responses.retain(|topic| !topic.partitions.is_empty());

    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let bytes = partitions.map(record_bytes).sum();
    context.broker.activity.count_consumed(bytes);
    refusals::note::<ShareFetchRequest>(context, &subject, &response);
    if let Some(trace) = &context.trace {
        trace_records(trace, subject.group.as_deref().unwrap_or_default(), &response);
    }

    let encoded = match leases.first() {
        Some(lease) => EncodedResponse::response_around(header, response, &lease.batch)?,
        None => EncodedResponse::response(header, &response)?,
    };
    Ok(encoded.with_unsent_bytes(context.broker.fetch_bounds.hold(FetchSender::Consumer, bytes, leases)))
}

fn record_bytes(partition: &PartitionData) -> usize {
    partition.records.as_ref().map_or(0, Bytes::len)
}

fn trace_records(trace: &RequestTrace, group: &str, response: &ShareFetchResponse) {
    for topic in &response.responses {
        let place = RequestPart { topic_id: topic.topic_id, ..RequestPart::group(group) };
        for partition in topic.partitions.iter().filter(|partition| record_bytes(partition) > 0) {
            trace.add_records(RequestPart { partition: Some(partition.partition_index), ..place });
        }
    }
}

/// Applies the acknowledgements, then acquires records. Adds the lease of a large batch in the response to `leases`.
async fn fetch(
    context: &RequestContext,
    mut request: ShareFetchRequest,
    version: i16,
    leases: &mut Vec<Arc<BatchLease>>,
) -> Result<ShareFetchResponse, ApiError> {
    let member = share::member(
        context,
        request.group_id.as_ref().map(|id| id.as_str()),
        request.member_id.as_deref(),
    )?;
    if request.is_renew_ack {
        check_renewal(&request)?;
    }

    let shares = &context.broker.shares;
    let started = match begin_session(context, &member, &request) {
        Ok(started) => started,
        Err(code) => {
            if code == ErrorCode::ShareSessionLimitReached {
                delay_response(context, request.max_wait_ms).await;
            }
            return Err(code.into());
        }
    };

    let acknowledged = if has_acknowledgements(&request) {
        let is_renew = request.is_renew_ack;
        share::acknowledge(context, &member, take_acknowledged(&mut request), version, is_renew).await
    } else {
        Vec::new()
    };

    let fetched = if request.is_renew_ack {
        Vec::new()
    } else {
        let fetch = fetch_parameters(context, &member, &request, &started)?;
        shares.fetch(fetch).await
    };
    leases.extend(fetched.iter().filter_map(|partition| partition.lease.clone()));

    let mut response = response(context, &member, &started.context, fetched)?;
    response.acquisition_lock_timeout_ms = share::lock_timeout_ms(context, &member);
    for (partition, outcome) in acknowledged {
        let data = partition_entry(&mut response, partition);
        if let Err(error) = outcome {
            data.acknowledge_error_code = error.code.code();
            data.acknowledge_error_message = error.message.map(Into::into);
        }
    }

    if request.share_session_epoch == FINAL_EPOCH {
        // Another request may have closed the session in the meantime.
        let _ = shares.release_session(&member);
    }
    Ok(response)
}

/// Checks that a request that renews record locks fetches nothing (KIP-1222).
fn check_renewal(request: &ShareFetchRequest) -> Result<(), ErrorCode> {
    let limits = [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms];
    if limits == [0; 4] { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
}

/// Opens or updates the member's share session.
fn begin_session(
    context: &RequestContext,
    member: &ShareMember,
    request: &ShareFetchRequest,
) -> Result<StartedFetch, ErrorCode> {
    let mut requested: Vec<TopicIdPartition> = Vec::new();
    for topic in &request.topics {
        requested
            .extend(topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index)));
    }
    let mut forgotten: Vec<TopicIdPartition> = Vec::new();
    for topic in &request.forgotten_topics_data {
        forgotten.extend(topic.partitions.iter().map(|index| (topic.topic_id, *index)));
    }

    let sessions = context.broker.shares.sessions();
    let epoch = request.share_session_epoch;
    let owner = context.connection.principal().as_str();
    let added = sessions.missing(member, epoch, &requested);
    let started =
        sessions.begin(owner, member, epoch, &requested, &forgotten, has_acknowledgements(request))?;

    context.broker.shares.revalidate(&member.group_id, &added);
    if let Some(ticket) = &started.ticket {
        context.connection.set_share_session(ticket.clone());
    }
    Ok(started)
}

fn has_acknowledgements(request: &ShareFetchRequest) -> bool {
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| !partition.acknowledgement_batches.is_empty())
}

fn take_acknowledged(request: &mut ShareFetchRequest) -> Vec<PartitionAcknowledgements> {
    let partitions = request.topics.iter_mut().flat_map(|topic| {
        let topic_id = topic.topic_id;
        topic.partitions.iter_mut().map(move |partition| PartitionAcknowledgements {
            partition: (topic_id, partition.partition_index),
            batches: partition.acknowledgement_batches.drain(..).map(acknowledgement).collect(),
        })
    });
    partitions.collect()
}

/// Delays the response when the limit of sessions is reached, so that the client does not retry at once.
async fn delay_response(context: &RequestContext, wait_ms: i32) {
    let clock = &context.broker.clock;
    let deadline_ms = clock.monotonic_ms() + i64::from(wait_ms);
    tokio::select! {
        () = clock.sleep_until(deadline_ms) => {}
        () = context.broker.stopping.cancelled() => {}
    }
}

/// Converts the request to a fetch of the session's partitions, within the broker's limits.
fn fetch_parameters(
    context: &RequestContext,
    member: &ShareMember,
    request: &ShareFetchRequest,
    started: &StartedFetch,
) -> Result<ShareFetch, ApiError> {
    let mode = match request.share_acquire_mode {
        0 => AcquireMode::BatchOptimized,
        1 => AcquireMode::RecordLimit,
        mode => {
            let message = format!("Unknown share acquire mode id: {mode}");
            return Err(ApiError::with(ErrorCode::UnknownServerError, message));
        }
    };

    let image = context.broker.metadata.image();
    let broker_limit = context.broker.fetch_bounds.response_bytes_max(FetchSender::Consumer);
    let requested_bytes = request.max_bytes.min(context.broker.metadata.broker_config().fetch_max_bytes);
    let bytes_max = usize::try_from(requested_bytes)
        .unwrap_or(0)
        .min(broker_limit)
        .min(throttle::fetch_bytes_max(context).unwrap_or(usize::MAX));

    // The session moves partitions that had records to the end, so that all get their turn.
    let targets = started
        .partitions
        .iter()
        .map(|&id| ShareTarget { id, log: resolve_and_count(context, &image, id) })
        .collect();

    Ok(ShareFetch {
        member: member.clone(),
        mode,
        batch_size: request.batch_size,
        records_max: request.max_records,
        bytes_max,
        free_bytes: broker_limit,
        large_batches: Arc::clone(&context.broker.fetch_bounds.large_batches),
        bytes_min: usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
        wait_ms_max: request.max_wait_ms.into(),
        interrupt: context.interrupt.clone(),
        targets,
    })
}

/// Finds the log of a partition if the client may read it, and counts the request for its topic.
fn resolve_and_count(
    context: &RequestContext,
    image: &MetadataImage,
    (topic_id, partition): TopicIdPartition,
) -> Result<Arc<Partition>, ErrorCode> {
    let topic = context.authorized_topic(image, TopicRef::Id(topic_id), Operation::Read)?;
    let counts = context.broker.metrics.topic(&topic.name);
    counts.share_fetch_requests.increment(1);
    context.broker.metrics.all_topics().share_fetch_requests.increment(1);
    resolve::partition(&context.broker, topic, partition)
}

/// Builds the response from the partitions that the session has to include.
fn response(
    context: &RequestContext,
    member: &ShareMember,
    session: &ShareContext,
    fetched: Vec<ShareFetched>,
) -> Result<ShareFetchResponse, ApiError> {
    let states: Vec<_> = fetched
        .iter()
        .map(|partition| SessionPartitionResult {
            partition: partition.id,
            has_records: !partition.records.is_empty(),
            has_error: partition.error.is_some(),
        })
        .collect();
    let must_include = context.broker.shares.sessions().finish(member, session, &states)?;

    let image = context.broker.metadata.image();
    let mut response = ShareFetchResponse::default();
    let mut nodes = Vec::new();
    for (partition, must_include) in fetched.into_iter().zip(must_include) {
        if !must_include {
            continue;
        }
        count_fetched(context, &image, &partition);
        let error_code = partition.error.as_ref().map_or(0, |error| error.code.code());
        let leader = share::leader(context, &image, partition.id, error_code, &mut nodes);

        let data = partition_entry(&mut response, partition.id);
        data.error_code = error_code;
        data.current_leader = leader.map(current_leader).unwrap_or_default();
        data.records = Some(concatenate(partition.records));
        data.acquired_records = partition
            .acquired
            .iter()
            .map(|range| {
                AcquiredRecords::default()
                    .with_first_offset(range.first)
                    .with_last_offset(range.last)
                    .with_delivery_count(range.delivery_count)
            })
            .collect();
    }
    Ok(response.with_node_endpoints(nodes.into_iter().map(node_endpoint).collect()))
}

fn count_fetched(context: &RequestContext, image: &MetadataImage, partition: &ShareFetched) {
    let Some(topic) = image.topics.by_id(partition.id.0) else { return };
    let bytes = partition.records.iter().map(Bytes::len).sum::<usize>() as u64;
    let metrics = &context.broker.metrics;
    for counts in [&*metrics.topic(&topic.name), metrics.all_topics()] {
        counts.bytes_out.increment(bytes);
        counts.failed_share_fetch_requests.increment(u64::from(partition.error.is_some()));
    }
}

/// Joins the batches into one buffer.
fn concatenate(mut pieces: Vec<Bytes>) -> Bytes {
    if pieces.len() == 1 {
        return pieces.remove(0);
    }
    let mut buffer = BytesMut::with_capacity(pieces.iter().map(Bytes::len).sum());
    for piece in &pieces {
        buffer.extend_from_slice(piece);
    }
    buffer.freeze()
}

/// Returns the entry of a partition in the response, and adds it if it is missing.
fn partition_entry(
    response: &mut ShareFetchResponse,
    (topic_id, index): TopicIdPartition,
) -> &mut PartitionData {
    let topics = &mut response.responses;
    let position = topics.iter().position(|topic| topic.topic_id == topic_id).unwrap_or(topics.len());
    if position == topics.len() {
        topics.push(ShareFetchableTopicResponse::default().with_topic_id(topic_id));
    }

    let partitions = &mut topics[position].partitions;
    let position = partitions
        .iter()
        .position(|partition| partition.partition_index == index)
        .unwrap_or(partitions.len());
    if position == partitions.len() {
        partitions.push(PartitionData::default().with_partition_index(index));
    }
    &mut partitions[position]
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
