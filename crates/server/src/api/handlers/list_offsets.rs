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

use crate::api::context::{Context, Disconnect};
use crate::node::resolve::{self, TopicRef};
use klamm_base::clock::{MonotonicClock as _, MonotonicMs};
use klamm_base::error::ErrorCode;
use klamm_log::{FoundOffset, Isolation, OffsetQuery, Partition};
use klamm_metadata::Image;
use klamm_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use klamm_security::acl::Operation;

/// Special timestamps with the first version that supports them.
const SPECIAL: [(i64, i16); 6] = [(-1, 0), (-2, 0), (-3, 7), (-4, 8), (-5, 9), (-6, 11)];
/// Replica ids of consumers, and of tools that can read from any replica.
const CONSUMER: i32 = -1;
const DEBUGGER: i32 = -2;
/// First version with OFFSET_NOT_AVAILABLE.
const NOT_AVAILABLE_FROM: i16 = 5;
/// First version with the leader epoch of an offset.
const LEADER_EPOCH_FROM: i16 = 4;

pub(in crate::api) async fn handle(
    context: &Context,
    request: ListOffsetsRequest,
    version: i16,
) -> Result<ListOffsetsResponse, Disconnect> {
    let image = context.broker.metadata.image();
    // Only consumers are limited to committed records (`ListOffsetsRequest.CONSUMER_REPLICA_ID`).
    let isolation = (request.replica_id == CONSUMER).then_some(match request.isolation_level {
        1 => Isolation::ReadCommitted,
        _ => Isolation::ReadUncommitted,
    });
    let access = Access { isolation, any_replica: request.replica_id == DEBUGGER };
    let mut named = HashMap::<_, usize>::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            *named.entry((&*topic.name, partition.partition_index)).or_default() += 1;
        }
    }
    let mut answered = HashSet::new();
    let (mut response, mut remote) = (ListOffsetsResponse::default(), Vec::new());
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let key = (&*topic.name, partition.partition_index);
            if !answered.insert(key) {
                continue;
            }
            let search = if named.get(&key).is_some_and(|times| *times > 1) {
                context.check_topic(Operation::Describe, &topic.name).and(Err(ErrorCode::InvalidRequest))
            } else {
                check(context, &image, &topic.name, partition, access, version)
            };
            let found = match search {
                Ok(search) if search.needs_tiered_storage() => {
                    remote.push((response.topics.len(), partitions.len(), search));
                    Ok(None)
                }
                Ok(search) => search.run().await,
                Err(code) => Err(code),
            };
            partitions.push(answer(partition.partition_index, found, version));
        }
        if !partitions.is_empty() {
            let topic = ListOffsetsTopicResponse::default().with_name(topic.name.clone());
            response.topics.push(topic.with_partitions(partitions));
        }
    }
    if !remote.is_empty() {
        let default_ms =
            context.broker.metadata.broker_config().number("remote.list.offsets.request.timeout.ms");
        let timeout_ms = Some(request.timeout_ms.into()).filter(|ms| *ms > 0).or(default_ms);
        let deadline_ms = context.broker.clock.monotonic_ms() + timeout_ms.unwrap_or(0);
        let results =
            join_all(remote.iter().map(|(_, _, search)| search.run_until(context, deadline_ms))).await;
        for ((topic, partition, _), found) in remote.into_iter().zip(results) {
            let result = &mut response.topics[topic].partitions[partition];
            *result = answer(result.partition_index, found, version);
        }
    }
    Ok(response)
}

/// Access of the client to the log.
#[derive(Clone, Copy)]
struct Access {
    /// Isolation level of a consumer; `None` for others, who see the whole log.
    isolation: Option<Isolation>,
    any_replica: bool,
}

fn check(
    context: &Context,
    image: &Image,
    topic: &str,
    requested: &ListOffsetsPartition,
    access: Access,
    version: i16,
) -> Result<Search, ErrorCode> {
    let isolation = access.isolation;
    context.check_topic(Operation::Describe, topic)?;
    let query = query(requested.timestamp, isolation, version)?;
    let topic = resolve::topic(image, TopicRef::Name(topic))?;
    let resolve = if access.any_replica { resolve::replica } else { resolve::partition };
    let partition = resolve(&context.broker, topic, requested.partition_index)?;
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
    let lags = isolation.is_some() && partition.is_high_watermark_uncertain();
    if lags && matches!(query, OffsetQuery::Latest(_)) {
        return Err(not_available);
    }
    Ok(Search { partition, query, isolation, not_available: lags.then_some(not_available) })
}

/// Query that has passed the checks.
struct Search {
    partition: Arc<Partition>,
    query: OffsetQuery,
    isolation: Option<Isolation>,
    /// Error if nothing is found while the high watermark is uncertain.
    not_available: Option<ErrorCode>,
}

impl Search {
    fn needs_tiered_storage(&self) -> bool {
        matches!(self.query, OffsetQuery::Timestamp(_))
            && self.partition.is_remote(self.partition.local_start() - 1)
    }

    async fn run(&self) -> Result<Option<FoundOffset>, ErrorCode> {
        let found = self.partition.offset_in_any_tier(self.query).await.map_err(|error| error.code)?;
        match self.query {
            OffsetQuery::Timestamp(_)
            | OffsetQuery::MaxTimestamp
            | OffsetQuery::LatestTiered
            | OffsetQuery::EarliestPendingUpload => {
                match found.filter(|found| found.offset < end(&self.partition, self.isolation)) {
                    None => self.not_available.map_or(Ok(None), Err),
                    found => Ok(found),
                }
            }
            OffsetQuery::Latest(_)
            | OffsetQuery::LogEnd
            | OffsetQuery::Earliest
            | OffsetQuery::EarliestLocal => Ok(found),
        }
    }

    async fn run_until(
        &self,
        context: &Context,
        deadline_ms: MonotonicMs,
    ) -> Result<Option<FoundOffset>, ErrorCode> {
        tokio::select! {
            found = self.run() => found,
            () = context.broker.clock.sleep_to(deadline_ms) => Err(ErrorCode::RequestTimedOut),
            () = context.broker.stopping.cancelled() => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}

fn query(timestamp: i64, isolation: Option<Isolation>, version: i16) -> Result<OffsetQuery, ErrorCode> {
    if timestamp >= 0 {
        return Ok(OffsetQuery::Timestamp(timestamp));
    }
    let known = SPECIAL.iter().any(|(special, since)| *special == timestamp && *since <= version);
    match timestamp {
        _ if !known => Err(ErrorCode::UnsupportedVersion),
        -1 => Ok(isolation.map_or(OffsetQuery::LogEnd, OffsetQuery::Latest)),
        -2 => Ok(OffsetQuery::Earliest),
        -3 => Ok(OffsetQuery::MaxTimestamp),
        -4 => Ok(OffsetQuery::EarliestLocal),
        -5 => Ok(OffsetQuery::LatestTiered),
        _ => Ok(OffsetQuery::EarliestPendingUpload),
    }
}

/// End offset that the client can see.
fn end(partition: &Partition, isolation: Option<Isolation>) -> i64 {
    let offsets = partition.offsets();
    match isolation {
        Some(Isolation::ReadCommitted) => offsets.last_stable,
        Some(Isolation::ReadUncommitted) => offsets.high_watermark,
        None => offsets.log_end,
    }
}

fn answer(
    index: i32,
    found: Result<Option<FoundOffset>, ErrorCode>,
    version: i16,
) -> ListOffsetsPartitionResponse {
    let answer = ListOffsetsPartitionResponse::default()
        .with_partition_index(index)
        .with_offset(-1)
        .with_timestamp(-1);
    match found {
        Err(code) => answer.with_error_code(code.code()),
        Ok(None) => answer,
        Ok(Some(found)) => {
            let answer = answer.with_offset(found.offset).with_timestamp(found.timestamp);
            if version >= LEADER_EPOCH_FROM { answer.with_leader_epoch(found.leader_epoch) } else { answer }
        }
    }
}
