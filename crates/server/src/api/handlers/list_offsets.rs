//! ListOffsets (2): finds the offset for a timestamp, or for a special timestamp.
//!
//! - -1 is the end that the client can see, -2 the start, -3 the record with the largest timestamp (version 7), -4
//!   the start on local disk (8), -5 the end in remote storage (9), -6 the next offset to upload there (11). A
//!   special timestamp in an older version is UNSUPPORTED_VERSION.
//! - If no offset is found, there is no error: offset and timestamp are -1.
//! - After a leader change the end is unknown until the followers have fetched: OFFSET_NOT_AVAILABLE, or
//!   LEADER_NOT_AVAILABLE before version 5. Brokers see all records up to the log end offset.
//! - A duplicate partition has one result, with INVALID_REQUEST.
//! - Searches by timestamp in tiered storage run at the same time, and end with REQUEST_TIMED_OUT (KIP-1075).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};

use crate::api::context::{Disconnect, RequestContext};
use crate::node::resolve::{self, TopicRef};
use klamm_base::clock::MonotonicMs;
use klamm_base::error::ErrorCode;
use klamm_log::{FoundOffset, OffsetQuery, Partition, ReadIsolation};
use klamm_metadata::MetadataImage;
use klamm_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use klamm_security::acl::Operation;

/// Replica ids of consumers, and of tools that can read from any replica.
const CONSUMER: i32 = -1;
const DEBUGGER: i32 = -2;
/// First version with OFFSET_NOT_AVAILABLE.
const NOT_AVAILABLE_FROM: i16 = 5;
/// First version with the leader epoch of an offset.
const LEADER_EPOCH_FROM: i16 = 4;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: ListOffsetsRequest,
    version: i16,
) -> Result<ListOffsetsResponse, Disconnect> {
    let image = context.broker.metadata.image();
    // Only consumers are limited to committed records (`ListOffsetsRequest.CONSUMER_REPLICA_ID`).
    let isolation = (request.replica_id == CONSUMER).then_some(match request.isolation_level {
        1 => ReadIsolation::ReadCommitted,
        _ => ReadIsolation::ReadUncommitted,
    });
    let access = LogAccess { isolation, any_replica: request.replica_id == DEBUGGER };

    let mut occurrences = HashMap::<_, usize>::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            *occurrences.entry((&*topic.name, partition.partition_index)).or_default() += 1;
        }
    }

    let mut seen = HashSet::new();
    let mut response = ListOffsetsResponse::default();
    let mut remote_searches = Vec::new();
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let key = (&*topic.name, partition.partition_index);
            if !seen.insert(key) {
                continue;
            }
            let search = if occurrences.get(&key).is_some_and(|count| *count > 1) {
                context.check_topic(Operation::Describe, &topic.name).and(Err(ErrorCode::InvalidRequest))
            } else {
                prepare_search(context, &image, &topic.name, partition, access, version)
            };

            let found = match search {
                Ok(search) if search.needs_tiered_storage() => {
                    // The result is filled in below.
                    remote_searches.push(RemoteSearch {
                        topic_position: response.topics.len(),
                        partition_position: partitions.len(),
                        search,
                    });
                    Ok(None)
                }
                Ok(search) => search.run().await,
                Err(code) => Err(code),
            };
            partitions.push(partition_response(partition.partition_index, found, version));
        }
        if !partitions.is_empty() {
            let topic = ListOffsetsTopicResponse::default().with_name(topic.name.clone());
            response.topics.push(topic.with_partitions(partitions));
        }
    }

    if !remote_searches.is_empty() {
        run_remote_searches(context, &remote_searches, request.timeout_ms, &mut response, version).await;
    }
    Ok(response)
}

/// Search in tiered storage, and where its result belongs in the response.
struct RemoteSearch {
    topic_position: usize,
    partition_position: usize,
    search: OffsetSearch,
}

/// Runs the searches concurrently, and puts their results into the response.
async fn run_remote_searches(
    context: &RequestContext,
    searches: &[RemoteSearch],
    requested_timeout_ms: i32,
    response: &mut ListOffsetsResponse,
    version: i16,
) {
    let default_ms = context.broker.metadata.broker_config().remote_list_offsets_request_timeout_ms;
    let timeout_ms = if requested_timeout_ms > 0 { requested_timeout_ms.into() } else { default_ms };
    let deadline_ms = context.broker.clock.monotonic_ms() + timeout_ms;

    let results = join_all(searches.iter().map(|remote| remote.search.run_until(context, deadline_ms))).await;
    for (remote, found) in searches.iter().zip(results) {
        let partition = &mut response.topics[remote.topic_position].partitions[remote.partition_position];
        *partition = partition_response(partition.partition_index, found, version);
    }
}

/// Access of the client to the log.
#[derive(Clone, Copy)]
struct LogAccess {
    /// Isolation level of a consumer; `None` for others, who see the whole log.
    isolation: Option<ReadIsolation>,
    any_replica: bool,
}

/// Authorizes the query for one partition, and checks that this broker can serve it.
fn prepare_search(
    context: &RequestContext,
    image: &MetadataImage,
    topic: &str,
    requested: &ListOffsetsPartition,
    access: LogAccess,
    version: i16,
) -> Result<OffsetSearch, ErrorCode> {
    let isolation = access.isolation;
    context.check_topic(Operation::Describe, topic)?;
    let query = parse_query(requested.timestamp, isolation, version)?;
    let topic = resolve::topic(image, TopicRef::Name(topic))?;
    let partition = if access.any_replica {
        resolve::replica(&context.broker, topic, requested.partition_index)?
    } else {
        resolve::partition(&context.broker, topic, requested.partition_index)?
    };
    partition.check_leader_epoch(requested.current_leader_epoch)?;

    if context.broker.faults.is_some() && matches!(query, OffsetQuery::Earliest | OffsetQuery::Latest(_)) {
        let is_earliest = matches!(query, OffsetQuery::Earliest);
        context.broker.logs.note_start_query(context.client_id(), partition.topic(), is_earliest);
    }

    let not_available = if version >= NOT_AVAILABLE_FROM {
        ErrorCode::OffsetNotAvailable
    } else {
        ErrorCode::LeaderNotAvailable
    };
    let is_end_uncertain = isolation.is_some() && partition.is_high_watermark_uncertain();
    if is_end_uncertain && matches!(query, OffsetQuery::Latest(_)) {
        return Err(not_available);
    }
    Ok(OffsetSearch { partition, query, isolation, not_available: is_end_uncertain.then_some(not_available) })
}

/// Query that has passed the checks.
struct OffsetSearch {
    partition: Arc<Partition>,
    query: OffsetQuery,
    isolation: Option<ReadIsolation>,
    /// Error if nothing is found while the high watermark is uncertain.
    not_available: Option<ErrorCode>,
}

impl OffsetSearch {
    fn needs_tiered_storage(&self) -> bool {
        matches!(self.query, OffsetQuery::Timestamp(_))
            && self.partition.is_remote(self.partition.local_start() - 1)
    }

    /// Finds the offset. A record that the client cannot see yet counts as not found.
    async fn run(&self) -> Result<Option<FoundOffset>, ErrorCode> {
        let found = self.partition.offset_in_any_tier(self.query).await.map_err(|error| error.code)?;
        match self.query {
            OffsetQuery::Timestamp(_)
            | OffsetQuery::MaxTimestamp
            | OffsetQuery::LatestTiered
            | OffsetQuery::EarliestPendingUpload => {
                if found
                    .as_ref()
                    .is_some_and(|found| found.offset < visible_end(&self.partition, self.isolation))
                {
                    return Ok(found);
                }
                self.not_available.map_or(Ok(None), Err)
            }
            OffsetQuery::Latest(_)
            | OffsetQuery::LogEnd
            | OffsetQuery::Earliest
            | OffsetQuery::EarliestLocal => Ok(found),
        }
    }

    async fn run_until(
        &self,
        context: &RequestContext,
        deadline_ms: MonotonicMs,
    ) -> Result<Option<FoundOffset>, ErrorCode> {
        tokio::select! {
            found = self.run() => found,
            () = context.broker.clock.sleep_until(deadline_ms) => Err(ErrorCode::RequestTimedOut),
            () = context.broker.stopping.cancelled() => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}

/// Interprets a timestamp. Each special one exists since a version of the API.
fn parse_query(
    timestamp: i64,
    isolation: Option<ReadIsolation>,
    version: i16,
) -> Result<OffsetQuery, ErrorCode> {
    match timestamp {
        0.. => Ok(OffsetQuery::Timestamp(timestamp)),
        -1 => Ok(isolation.map_or(OffsetQuery::LogEnd, OffsetQuery::Latest)),
        -2 => Ok(OffsetQuery::Earliest),
        -3 if version >= 7 => Ok(OffsetQuery::MaxTimestamp),
        -4 if version >= 8 => Ok(OffsetQuery::EarliestLocal),
        -5 if version >= 9 => Ok(OffsetQuery::LatestTiered),
        -6 if version >= 11 => Ok(OffsetQuery::EarliestPendingUpload),
        _ => Err(ErrorCode::UnsupportedVersion),
    }
}

/// End offset that the client can see.
fn visible_end(partition: &Partition, isolation: Option<ReadIsolation>) -> i64 {
    let offsets = partition.offsets();
    match isolation {
        Some(ReadIsolation::ReadCommitted) => offsets.last_stable,
        Some(ReadIsolation::ReadUncommitted) => offsets.high_watermark,
        None => offsets.log_end,
    }
}

fn partition_response(
    index: i32,
    found: Result<Option<FoundOffset>, ErrorCode>,
    version: i16,
) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default()
        .with_partition_index(index)
        .with_offset(-1)
        .with_timestamp(-1);
    match found {
        Err(code) => response.with_error_code(code.code()),
        Ok(None) => response,
        Ok(Some(found)) => {
            let response = response.with_offset(found.offset).with_timestamp(found.timestamp);
            if version >= LEADER_EPOCH_FROM {
                response.with_leader_epoch(found.leader_epoch)
            } else {
                response
            }
        }
    }
}
