//! Fetch (1): reads record batches, and waits for new ones if there are not enough (long poll).
//!
//! - The response is sent when there are `min_bytes`, after `max_wait_ms`, or at once if a partition has an error.
//!   As in Kafka, a partition that has more than its limit counts with that limit, though only whole batches are sent.
//! - The first partition with records returns at least one batch whatever the limits are, so that a client always
//!   makes progress (KIP-74). Only whole batches are returned. The first one may begin before the requested offset.
//! - Sessions are in [`fetch_session`](crate::node::fetch_session) (KIP-227). Version 13 has topic ids.
//! - Version 16 has the leader of partitions that moved (KIP-951).
//! - The kind of client determines what it can read ([`replica`]). Followers get all records, and report their
//!   position. If their log diverges, `diverging_epoch` tells them where to truncate. They have no sessions, as
//!   each of their fetches counts for all of their partitions. Consumers can also read from followers, up to the
//!   high watermark that these know, and are sent to a replica in their rack if `replica.selector.class` is set
//!   (KIP-392).
//! - Records in memory are read by the connection's task, and large batches in the page cache are not read at all
//!   ([`ResponseChunk::File`]). Reads that may need the disk run on other threads, a few at a time. A waiting fetch
//!   only reads partitions again that have changed. The size of all responses together is limited
//!   ([`fetch_bounds`](crate::node::fetch_bounds)), so one may be smaller than the client allows. Its partitions then share
//!   it ([`read_plan`]), and the first two that have records get a batch even if that exceeds it ([`reads`]).
//! - Records in tiered storage are downloaded in the background. A fetch that has nothing else waits for them, for at
//!   least `remote.fetch.max.wait.ms`. Followers get OFFSET_MOVED_TO_TIERED_STORAGE instead.

mod activity;
mod encode;
mod quorum;
mod read_plan;
mod reads;
mod replica;

use std::sync::Arc;
use std::time::Instant;

use futures_util::future::OptionFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

pub(in crate::api) use self::quorum::is_quorum_fetch;
use self::read_plan::FetchReadPlan;
use self::reads::{FetchReads, PartitionBudget};
use self::replica::FetchClient;

use crate::api::chunk::ResponseChunk;
use crate::api::context::{Disconnect, RequestContext};
use crate::api::metered::RequestCost;
use crate::api::nodes::{self, AdvertisedBroker};
use crate::api::response::EncodedResponse;
use crate::api::throttle;
use crate::node::fetch_session::{
    FetchContext, FetchPartitionKey, FetchPartitionRequest, FetchPartitionState, FetchSessionOwner,
    FetchSessionRequest, FetchTarget, FetchTopicKey, NO_SESSION, NoRecordsReason, PartitionResolver,
    ResolvedPartition,
};
use crate::node::resolve::{self, CurrentLeader, TopicRef};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::metrics::TopicMetrics;
use klamm_base::types::{Offset, ProducerId};
use klamm_log::{FilePart, LogOffsets, LogRead, Partition, ReadUpTo};
use klamm_metadata::MetadataImage;
use klamm_protocol::batch::BatchView;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::FetchRequest;
use klamm_protocol::tags::OFFSETS_ONLY;
use klamm_security::acl::Operation;

/// First version with topic ids.
const TOPIC_IDS_FROM: i16 = 13;
/// First version whose clients know KAFKA_STORAGE_ERROR.
const STORAGE_ERROR_FROM: i16 = 6;
/// First version with an error for the whole response.
const SESSIONS_FROM: i16 = 7;
/// First version with the current leader.
const CURRENT_LEADER_FROM: i16 = 16;

/// Number of partitions that a fetch reads from disk at the same time. More were hardly faster, and cost CPU.
const CONCURRENT_READS_MAX: usize = 2;

/// Approximate size of a response without partitions, and of a partition without records, for quotas.
const RESPONSE_BYTES: usize = 20;
const PARTITION_BYTES: usize = 70;

/// Response before encoding.
#[derive(Debug, Default)]
struct UnencodedFetchResponse {
    error_code: i16,
    session_id: i32,
    topics: Vec<TopicReadResult>,
    nodes: Vec<AdvertisedBroker>,
}

#[derive(Debug)]
struct TopicReadResult {
    topic: FetchTopicKey,
    partitions: Vec<PartitionReadResult>,
}

/// Result of reading one partition.
#[derive(Debug)]
struct PartitionReadResult {
    index: i32,
    error_code: i16,
    high_watermark: Offset,
    last_stable_offset: Offset,
    log_start_offset: Offset,
    /// Producer id and first offset of each aborted transaction.
    aborted: Option<Vec<(ProducerId, Offset)>>,
    records: Vec<ResponseChunk>,
    /// True if there is nothing more to read.
    is_at_end: bool,
    leader: Option<CurrentLeader>,
    no_records: Option<NoRecordsReason>,
    /// Log end offset at the time of the read.
    stored_end: Offset,
    /// Limit that kept further records out, if that matters for `min_bytes`.
    cut_at: Option<usize>,
    /// Tagged field for a follower that fetches the compacted part of the log.
    compacted: Option<bytes::Bytes>,
    /// True if the records are one batch beyond the limits, which does not count against other partitions.
    is_oversized: bool,
}

/// Batches that are sent straight from their files.
struct FileBatches {
    parts: Vec<FilePart>,
    /// Offset after the last batch.
    next_offset: Offset,
}

impl PartitionReadResult {
    fn error(index: i32, code: ErrorCode) -> Self {
        Self {
            index,
            error_code: code.code(),
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            aborted: None,
            records: Vec::new(),
            is_at_end: false,
            leader: None,
            no_records: None,
            stored_end: -1,
            cut_at: None,
            compacted: None,
            is_oversized: false,
        }
    }

    /// Placeholder for a partition that is read after later ones.
    fn unread() -> Self {
        Self { error_code: 0, ..Self::error(-1, ErrorCode::UnknownServerError) }
    }

    /// Creates a response without records.
    fn no_records(index: i32, no_records: NoRecordsReason, partition: &Partition) -> Self {
        let LogOffsets { log_start, high_watermark, last_stable, .. } = partition.offsets();
        Self {
            error_code: 0,
            high_watermark,
            last_stable_offset: last_stable,
            log_start_offset: log_start,
            no_records: Some(no_records),
            ..Self::error(index, ErrorCode::UnknownServerError)
        }
    }

    /// Creates the result of a successful read.
    fn from_read(
        target: &FetchTarget,
        limits: &FetchParams,
        budget: PartitionBudget,
        read: LogRead,
        file_batches: Option<FileBatches>,
    ) -> Self {
        let fetch_offset = target.requested.fetch_offset;
        let readable_end = match limits.upto {
            ReadUpTo::LastStable => read.offsets.last_stable,
            ReadUpTo::HighWatermark => read.offsets.high_watermark,
            ReadUpTo::LogEnd => read.stored_end,
        };
        let offset_after_files = file_batches.as_ref().map(|batches| batches.next_offset);
        let file_parts = file_batches.map(|batches| batches.parts).unwrap_or_default();
        let bytes = read.len() + file_parts.iter().map(FilePart::len).sum::<usize>();
        // Lazy, because finding the last batch in memory walks through the batches.
        let next_offset = || offset_after_files.or_else(|| offset_after(&read));

        let mut cut_at = None;
        if bytes < limits.min_bytes {
            let has_more = if bytes == 0 {
                !budget.has_any_first_batch() && fetch_offset < readable_end
            } else {
                next_offset().is_some_and(|next| next < readable_end)
            };
            cut_at = has_more.then_some(budget.bytes);
        }

        // After the read, so that it covers every tombstone that the records lack.
        let mut compacted = None;
        if bytes > 0
            && limits.reader.is_follower()
            && let Ok(log) = &target.partition
        {
            compacted = log.compacted(fetch_offset, next_offset).map(|compacted| compacted.encode());
        }

        Self {
            index: target.key.partition,
            error_code: 0,
            high_watermark: read.offsets.high_watermark,
            last_stable_offset: read.offsets.last_stable,
            log_start_offset: read.offsets.log_start,
            aborted: read.aborted,
            is_at_end: read.batches.is_empty() && fetch_offset >= readable_end,
            records: read
                .batches
                .into_iter()
                .map(ResponseChunk::Memory)
                .chain(file_parts.into_iter().map(ResponseChunk::File))
                .collect(),
            leader: None,
            no_records: None,
            stored_end: read.stored_end,
            cut_at,
            compacted,
            is_oversized: false,
        }
    }

    /// True if the response must not wait.
    fn is_urgent(&self) -> bool {
        self.error_code != 0
            || self.no_records.is_some_and(|no_records| no_records != NoRecordsReason::Withheld)
    }

    fn records_bytes(&self) -> usize {
        self.records.iter().map(ResponseChunk::len).sum()
    }

    /// Size that counts for the broker's limit.
    fn limited_bytes(&self) -> usize {
        if self.is_oversized { 0 } else { self.records_bytes() }
    }

    /// Size with which the partition counts for `min_bytes` (`DelayedFetch.tryComplete`).
    fn available_bytes(&self) -> usize {
        self.records_bytes().max(self.cut_at.unwrap_or(0))
    }

    /// True if the partition has records to read, but the next batch did not fit.
    fn next_batch_exceeds_limit(&self) -> bool {
        self.records.is_empty() && !self.is_at_end && self.error_code == 0 && self.no_records.is_none()
    }

    /// True if the records are in tiered storage, and have not arrived yet.
    fn awaits_download(&self, target: &FetchTarget) -> bool {
        self.next_batch_exceeds_limit()
            && target.partition.as_ref().is_ok_and(|log| log.is_remote(target.requested.fetch_offset))
    }

    /// What the fetch session needs to know to decide whether a response includes the partition.
    fn state(&self) -> FetchPartitionState {
        FetchPartitionState {
            high_watermark: self.high_watermark,
            log_start: self.log_start_offset,
            has_records: !self.records.is_empty(),
            has_error: self.is_urgent(),
            is_at_end: self.is_at_end,
        }
    }
}

/// Offset after the last batch that was read into memory.
fn offset_after(read: &LogRead) -> Option<Offset> {
    let last_batch = BatchView::all(read.batches.last()?).last()?.ok()?;
    Some(last_batch.last_offset() + 1)
}

pub(in crate::api) fn is_of_follower(_: &RequestContext, request: &FetchRequest, version: i16) -> bool {
    FetchClient::of(request, version).is_follower()
}

/// Handles the request. The response tells the connection whether the client is a consumer or a follower.
pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: FetchRequest,
    header: &RequestHeader,
) -> Result<EncodedResponse, Disconnect> {
    let fetcher = FetchClient::of(&request, header.api_version).fetcher();
    Ok(respond(context, request, header).await?.with_fetch_client(fetcher))
}

/// Reads, waits if necessary, and encodes the response.
async fn respond(
    context: &RequestContext,
    request: FetchRequest,
    header: &RequestHeader,
) -> Result<EncodedResponse, Disconnect> {
    let version = header.api_version;
    if is_quorum_fetch(context, &request, version) {
        exempt_from_quotas(context);
        return quorum::handle(context, request, header).await;
    }

    let mut limits = FetchParams::of(context, &request, version);
    // Records that were read are kept while the request waits for more.
    limits.min_bytes = limits.min_bytes.min(limits.broker_limit(context));
    if limits.reader.is_follower() {
        exempt_from_quotas(context);
    } else if let Some(bytes_max) = throttle::fetch_bytes_max(context) {
        limits.bytes_max = limits.bytes_max.min(bytes_max);
        limits.min_bytes = limits.min_bytes.min(bytes_max);
    }

    let rack = request.rack_id.clone();
    let wants_only_offsets = request.unknown_tagged_fields.contains_key(&OFFSETS_ONLY.into());
    let session_request = session_request(context, request, version, &limits);
    let mut fetch = match begin_fetch(context, session_request, &limits, &rack) {
        Ok(fetch) => fetch,
        Err(code) => {
            context.trace_error(code);
            let error_code = context.reject_before_authorization(code).code();
            let response = UnencodedFetchResponse {
                error_code,
                session_id: NO_SESSION,
                ..UnencodedFetchResponse::default()
            };
            return encode::response(header, &response);
        }
    };
    if wants_only_offsets && limits.reader.is_follower() {
        withhold_local_records(&mut fetch);
    }

    let reads = read_or_wait(context, &mut fetch, limits).await?;
    if is_throttled(context, &reads, limits.reader) {
        if let Some(trace) = &context.trace {
            trace.throttled();
        }
        return encode::response(header, &throttled_response(context, &fetch));
    }

    let unsent_bytes = reads.hold(&context.broker.fetch_bounds, limits.reader);
    count_fetch(context, &fetch, &reads, limits.reader);
    if !limits.reader.is_follower() {
        activity::note(context, &fetch, &reads);
    }
    if let Some(trace) = &context.trace {
        activity::trace(trace, &fetch, &reads, limits.reader.is_follower());
    }

    let response = build_response(context, &fetch, reads, version);
    Ok(encode::response(header, &response)?.with_unsent_bytes(unsent_bytes))
}

fn exempt_from_quotas(context: &RequestContext) {
    if let Some(metered) = &context.metered {
        metered.exempt();
    }
}

/// Gives a follower only the offsets of its partitions. A position in tiered storage is still read: that tells the
/// follower to continue after the tiered records, which frees its own.
fn withhold_local_records(fetch: &mut FetchContext) {
    for target in &mut fetch.targets {
        let offset = target.requested.fetch_offset;
        let is_remote = target.partition.as_ref().is_ok_and(|log| log.is_remote(offset));
        if !is_remote {
            target.no_records.get_or_insert(NoRecordsReason::Withheld);
        }
    }
}

/// Applies the request to its fetch session, and authorizes and looks up the partitions to read.
fn begin_fetch(
    context: &RequestContext,
    request: FetchSessionRequest,
    limits: &FetchParams,
    rack: &str,
) -> Result<FetchContext, ErrorCode> {
    let image = context.broker.metadata.image();
    let resolver = PartitionResolver {
        image_offset: image.offset,
        resolve: &|key: &FetchPartitionKey| resolve_partition(context, &image, limits.reader, key),
    };
    let mut fetch = context.broker.fetch_sessions.begin(request, &resolver, context.broker.clock.now_ms())?;

    replica::prepare(context, &image, &mut fetch, limits.reader, rack);
    if context.broker.logs.is_rewound() {
        refuse_stale_positions(context, &mut fetch);
    }
    if !limits.reader.is_follower() {
        activity::note_first_fetches(context, &fetch);
    }
    Ok(fetch)
}

/// Finds the log of a partition, if the client may read it.
fn resolve_partition(
    context: &RequestContext,
    image: &MetadataImage,
    reader: FetchClient,
    key: &FetchPartitionKey,
) -> ResolvedPartition {
    let topic = if reader.is_follower() {
        // A follower needs a permission on the cluster instead, but is still refused with the error of the topic.
        if context.check_cluster(Operation::ClusterAction).is_err() {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        resolve::topic(image, topic_ref(&key.topic))?
    } else {
        context.authorized_topic(image, topic_ref(&key.topic), Operation::Read)?
    };
    reader.resolve(&context.broker, topic, key.partition)
}

/// Tells consumers that send no leader epoch of a reset of the lab, once for each partition. Others learn of it from the epoch.
fn refuse_stale_positions(context: &RequestContext, fetch: &mut FetchContext) {
    let logs = &context.broker.logs;
    let client_id = context.client_id();
    for target in fetch.targets.iter_mut().filter(|target| target.requested.current_leader_epoch < 0) {
        let Ok(log) = &target.partition else { continue };
        if logs.take_stale_position(client_id, log) {
            target.partition = Err(ErrorCode::NotLeaderOrFollower);
        }
    }
}

/// Parameters of the request that apply to all partitions.
#[derive(Clone, Copy)]
struct FetchParams {
    min_bytes: usize,
    bytes_max: usize,
    wait_ms_max: i64,
    upto: ReadUpTo,
    reader: FetchClient,
    /// Limit for each partition, unless its next batch is larger.
    partition_share: usize,
}

impl FetchParams {
    fn of(context: &RequestContext, request: &FetchRequest, version: i16) -> Self {
        let reader = FetchClient::of(request, version);
        let bytes_max = request.max_bytes.min(context.broker.metadata.broker_config().fetch_max_bytes);
        Self {
            min_bytes: usize::try_from(request.min_bytes.min(bytes_max)).unwrap_or(0),
            bytes_max: usize::try_from(bytes_max).unwrap_or(0),
            wait_ms_max: request.max_wait_ms.into(),
            upto: reader.upto(),
            reader,
            partition_share: usize::MAX,
        }
    }

    /// The broker's current limit for the response.
    fn broker_limit(&self, context: &RequestContext) -> usize {
        context.broker.fetch_bounds.response_bytes_max(self.reader.fetcher())
    }

    /// Number of new bytes after which reading again is worthwhile.
    fn missing_bytes(&self, bytes: usize) -> u64 {
        match self.upto {
            // Transaction markers are small, but make many records readable.
            ReadUpTo::LastStable => 1,
            ReadUpTo::HighWatermark | ReadUpTo::LogEnd => self.min_bytes.saturating_sub(bytes) as u64,
        }
    }
}

/// Converts the request to the form that fetch sessions take.
fn session_request(
    context: &RequestContext,
    request: FetchRequest,
    version: i16,
    limits: &FetchParams,
) -> FetchSessionRequest {
    let uses_topic_ids = version >= TOPIC_IDS_FROM;
    let topic_key = |name: &str, id| {
        if uses_topic_ids { FetchTopicKey::Id(id) } else { FetchTopicKey::Name(name.into()) }
    };

    let mut requested = Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
    for topic in request.topics {
        let key = topic_key(&topic.topic, topic.topic_id);
        requested.extend(topic.partitions.into_iter().map(|partition| {
            let partition_request = FetchPartitionRequest {
                fetch_offset: partition.fetch_offset,
                bytes_max: partition.partition_max_bytes,
                current_leader_epoch: partition.current_leader_epoch,
                last_fetched_epoch: partition.last_fetched_epoch,
                log_start: partition.log_start_offset,
            };
            (FetchPartitionKey { topic: key.clone(), partition: partition.partition }, partition_request)
        }));
    }

    let mut forgotten = Vec::new();
    for topic in request.forgotten_topics_data {
        let key = topic_key(&topic.topic, topic.topic_id);
        let partitions = topic.partitions.into_iter();
        forgotten.extend(partitions.map(|partition| FetchPartitionKey { topic: key.clone(), partition }));
    }

    // Before version 7 there were no sessions.
    let upto = limits.upto;
    let has_session = version >= SESSIONS_FROM && upto != ReadUpTo::LogEnd;
    let (session_id, epoch) =
        if has_session { (request.session_id, request.session_epoch) } else { (NO_SESSION, -1) };

    let owner = FetchSessionOwner {
        principal: context.connection.principal().clone(),
        host: context.connection.host(),
    };
    FetchSessionRequest { owner, session_id, epoch, uses_topic_ids, requested, forgotten, upto }
}

fn topic_ref(topic: &FetchTopicKey) -> TopicRef<'_> {
    match topic {
        FetchTopicKey::Name(name) => TopicRef::Name(name),
        FetchTopicKey::Id(id) => TopicRef::Id(*id),
    }
}

/// Reads a partition; `None` if that needs the disk and `may_block` is false.
fn read_partition(
    target: &FetchTarget,
    limits: &FetchParams,
    budget: PartitionBudget,
    may_block: bool,
) -> Option<PartitionReadResult> {
    let requested = &target.requested;
    let index = target.key.partition;
    let partition = match &target.partition {
        Ok(partition) => partition,
        Err(code) => return Some(PartitionReadResult::error(index, *code)),
    };

    if let Err(code) = partition.check_leader_epoch(requested.current_leader_epoch) {
        let code = if partition.is_deleted() { ErrorCode::UnknownTopicOrPartition } else { code };
        return Some(PartitionReadResult::error(index, code));
    }
    if let Some(no_records) = target.no_records {
        return Some(PartitionReadResult::no_records(index, no_records, partition));
    }

    // For followers, the logs were already compared when the fetch was recorded.
    if !limits.reader.is_follower() {
        match partition.diverging(requested.last_fetched_epoch, requested.fetch_offset) {
            Ok(None) => {}
            Ok(Some((epoch, end))) => {
                let no_records = NoRecordsReason::Diverging(epoch, end);
                return Some(PartitionReadResult::no_records(index, no_records, partition));
            }
            Err(code) => return Some(PartitionReadResult::error(index, code)),
        }
    }

    match read_records(target, partition, limits, budget, may_block) {
        Ok(result) => result,
        Err(error) => Some(read_error(target, partition, limits, &error)),
    }
}

/// Reads the records that need no lease; `None` if that needs the disk and `may_block` is false.
fn read_records(
    target: &FetchTarget,
    partition: &Partition,
    limits: &FetchParams,
    budget: PartitionBudget,
    may_block: bool,
) -> Result<Option<PartitionReadResult>, ApiError> {
    let offset = target.requested.fetch_offset;
    let read = if may_block {
        Some(partition.read_within(offset, budget.without_lease(), limits.upto)?)
    } else {
        partition.read_memory_within(offset, budget.without_lease(), limits.upto)?
    };
    let result = read.map(|read| PartitionReadResult::from_read(target, limits, budget, read, None));
    if may_block || result.as_ref().is_some_and(|result| !budget.needs_lease_for(result)) {
        return Ok(result);
    }

    // Batches in files take no memory, whatever their size.
    let Some((read, parts, next_offset)) =
        partition.find_in_place_within(offset, budget.with_lease(), limits.upto)?
    else {
        return Ok(result);
    };
    let file_batches = FileBatches { parts, next_offset };
    Ok(Some(PartitionReadResult::from_read(target, limits, budget, read, Some(file_batches))))
}

/// Creates the result of a failed read.
fn read_error(
    target: &FetchTarget,
    partition: &Partition,
    limits: &FetchParams,
    error: &ApiError,
) -> PartitionReadResult {
    let index = target.key.partition;
    let LogOffsets { log_start: log_start_offset, high_watermark, log_end, .. } = partition.offsets();
    if error.code == ErrorCode::OffsetMovedToTieredStorage {
        // A follower of Apache Kafka takes its log start from this response.
        return PartitionReadResult {
            high_watermark,
            log_start_offset,
            ..PartitionReadResult::error(index, error.code)
        };
    }

    let is_behind = !partition.is_leader() && target.requested.fetch_offset > log_end;
    PartitionReadResult::error(index, limits.reader.read_error_code(error.code, is_behind))
}

/// Reads the targets at these positions, and replaces their earlier results.
async fn read_targets(
    context: &RequestContext,
    fetch: &mut FetchContext,
    mut reads: FetchReads,
    positions: impl IntoIterator<Item = usize>,
    limits: &FetchParams,
) -> Result<FetchReads, Disconnect> {
    reads.pending.extend(positions);
    loop {
        reads = read_without_lease(context, fetch, reads, limits).await?;
        let Some(withheld) = reads.withheld.take() else { return Ok(reads) };
        // Boxed, because most fetches never get here.
        Box::pin(reads.read_withheld(&context.broker.fetch_bounds, &fetch.targets, limits, withheld)).await;
    }
}

/// Reads the pending targets, up to one whose batch needs a lease. Tries the cheapest way first.
async fn read_without_lease(
    context: &RequestContext,
    fetch: &mut FetchContext,
    mut reads: FetchReads,
    limits: &FetchParams,
) -> Result<FetchReads, Disconnect> {
    reads.read_pending(&fetch.targets, limits, limits.broker_limit(context), false);
    if !reads.needs_disk() {
        return Ok(reads);
    }

    let _disk_permit = context.broker.fetch_bounds.store_read().await;
    if let Some(load) = reads.page_cache_loader(&context.broker.logs, &fetch.targets, limits) {
        read_blocking(context.metered.clone(), load).await?;
        reads.read_pending(&fetch.targets, limits, limits.broker_limit(context), false);
    }
    if reads.needs_disk() {
        read_concurrently(context, &fetch.targets, &mut reads, limits).await?;
        reads.read_pending(&fetch.targets, limits, limits.broker_limit(context), false);
    }
    if !reads.needs_disk() {
        return Ok(reads);
    }

    // The rest is read one by one on another thread, which has to own the targets meanwhile.
    let limits = *limits;
    let allowance = limits.broker_limit(context);
    let targets = std::mem::take(&mut fetch.targets);
    let (reads, targets) = read_blocking(context.metered.clone(), move || {
        reads.read_pending(&targets, &limits, allowance, true);
        (reads, targets)
    })
    .await?;
    fetch.targets = targets;
    Ok(reads)
}

/// Reads the next targets concurrently, as far as the response has space for all that they may return. A disk is
/// faster when it has several requests.
async fn read_concurrently(
    context: &RequestContext,
    targets: &[FetchTarget],
    reads: &mut FetchReads,
    limits: &FetchParams,
) -> Result<(), Disconnect> {
    let broker_limit = limits.broker_limit(context);
    let positions =
        reads.fitting_positions(targets, limits.partition_share, broker_limit.min(limits.bytes_max));
    if positions.len() < 2 {
        return Ok(());
    }

    let is_response_empty = reads.bytes == 0;
    let mut tasks = Vec::with_capacity(positions.len());
    for (index, position) in positions.iter().enumerate() {
        let Some(target) = targets.get(*position).cloned() else { continue };
        let limits = *limits;
        let first_batch_bytes = if is_response_empty && index == 0 { usize::MAX } else { 0 };
        let bytes = target.requested.requested_bytes().min(limits.partition_share);
        let budget = PartitionBudget::new(bytes, first_batch_bytes, broker_limit, limits.reader);
        tasks.push(read_blocking(context.metered.clone(), move || {
            read_partition(&target, &limits, budget, true)
        }));
    }
    let results: Vec<_> = stream::iter(tasks).buffered(CONCURRENT_READS_MAX).try_collect().await?;

    let is_first_result_empty =
        results.first().and_then(Option::as_ref).is_none_or(|first| first.records_bytes() == 0);
    if is_response_empty && is_first_result_empty {
        // The next partition with records may exceed its limit. Which one that is depends on those before.
        return Ok(());
    }

    for (position, result) in positions.into_iter().zip(results.into_iter().flatten()) {
        let target = &targets[position];
        if result.next_batch_exceeds_limit() && limits.partition_share < target.requested.requested_bytes() {
            // Its batch exceeds the share, and takes space from the partitions after it.
            break;
        }
        reads.set_result(position, target, result, broker_limit);
        reads.pending.pop_front();
    }
    Ok(())
}

/// Runs a read that may have to wait for the disk on another thread.
async fn read_blocking<T: Send + 'static>(
    metered: Option<Arc<RequestCost>>,
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Disconnect> {
    let blocking = tokio::task::spawn_blocking(move || {
        let Some(metered) = metered else { return read() };
        let started = Instant::now();
        let result = read();
        metered.add_processing_time(started.elapsed());
        result
    });
    blocking.await.map_err(|error| Disconnect::FailedUnanswered(format!("cannot read from store: {error}")))
}

/// Reads all targets, then waits for changes until there are enough records or the wait ends.
async fn read_or_wait(
    context: &RequestContext,
    fetch: &mut FetchContext,
    limits: FetchParams,
) -> Result<FetchReads, Disconnect> {
    let all_positions = 0..fetch.targets.len();
    let broker_limit = limits.broker_limit(context);
    let FetchReadPlan { share, order } = if broker_limit < limits.bytes_max {
        FetchReadPlan::divide(&fetch.targets, limits.upto, broker_limit, fetch.is_incremental())
    } else {
        FetchReadPlan::undivided(all_positions.len())
    };
    let limits = &mut FetchParams { partition_share: share, ..limits };
    let mut reads = read_targets(context, fetch, FetchReads::default(), order, limits).await?;

    let is_downloading = reads.bytes == 0
        && fetch.targets.iter().zip(&reads.results).any(|(target, result)| result.awaits_download(target));
    if is_downloading {
        let wait_ms = context.broker.metadata.broker_config().remote_fetch_max_wait_ms;
        limits.min_bytes = 1;
        limits.wait_ms_max = limits.wait_ms_max.max(wait_ms.into());
    }
    if limits.wait_ms_max <= 0 || reads.is_enough(limits) || fetch.is_empty() {
        return Ok(reads);
    }

    let clock = &context.broker.clock;
    let mut deadline = std::pin::pin!(clock.sleep_for(limits.wait_ms_max));
    let (watch, is_new) = fetch.watch(limits.upto);
    if is_new {
        // Changes before the watch started are checked here; later ones are reported by it.
        let changed: Vec<usize> =
            all_positions.filter(|position| has_changed(fetch, &reads, *position, limits.upto)).collect();
        reads = read_targets(context, fetch, reads, changed, limits).await?;
    }

    let mut is_wait_over = false;
    while !reads.is_enough(limits) && !is_wait_over {
        tokio::select! {
            () = watch.changed(limits.missing_bytes(reads.available_bytes)) => {}
            () = &mut deadline => is_wait_over = true,
            () = context.broker.stopping.cancelled() => is_wait_over = true,
            Some(()) = OptionFuture::from(context.interrupt.as_ref().map(|token| token.cancelled())) => is_wait_over = true,
        }
        let changed = fetch.changed();
        reads = read_targets(context, fetch, reads, changed, limits).await?;
    }
    Ok(reads)
}

/// True if a partition has changed since it was read.
fn has_changed(fetch: &FetchContext, reads: &FetchReads, position: usize, upto: ReadUpTo) -> bool {
    let Some(target) = fetch.targets.get(position) else { return true };
    let Some(result) = reads.results.get(position) else { return true };
    let Ok(partition) = &target.partition else { return false };

    let offsets = partition.offsets();
    offsets.log_start != result.log_start_offset
        || offsets.high_watermark != result.high_watermark
        || offsets.last_stable != result.last_stable_offset
        || partition.check_leader_epoch(target.requested.current_leader_epoch).is_err()
        || partition.is_deleted()
        || result.awaits_download(target)
        || (upto == ReadUpTo::LogEnd && partition.stored_end() != result.stored_end)
}

/// True if a consumer is throttled, and so gets no records.
fn is_throttled(context: &RequestContext, reads: &FetchReads, reader: FetchClient) -> bool {
    if context.metered.is_none() || reader.is_follower() {
        return false;
    }

    let partitions =
        reads.results.iter().filter(|result| !result.records.is_empty() || result.is_urgent()).count();
    throttle::is_fetch_throttled(context, RESPONSE_BYTES + partitions * PARTITION_BYTES + reads.bytes)
}

/// Response to a throttled client, which has to request the records again.
fn throttled_response(context: &RequestContext, fetch: &FetchContext) -> UnencodedFetchResponse {
    let (session_id, error) = context.broker.fetch_sessions.throttled(fetch);
    let error_code = error.map_or(0, |code| code.code());
    UnencodedFetchResponse { error_code, session_id, ..UnencodedFetchResponse::default() }
}

/// Counts the requests and the bytes of each topic. Partitions of a session that were not read, because they had
/// not changed, do not count.
fn count_fetch(context: &RequestContext, fetch: &FetchContext, reads: &FetchReads, reader: FetchClient) {
    let metrics = &context.broker.metrics;
    let image = context.broker.metadata.image();

    // The partitions of a topic are usually adjacent, so its metrics are looked up once.
    let mut last_topic: Option<(&FetchTopicKey, Arc<TopicMetrics>)> = None;
    for (target, result) in fetch.targets.iter().zip(&reads.results) {
        let key = &target.key.topic;
        let topic_metrics = match &last_topic {
            Some((last_key, topic_metrics)) if *last_key == key => topic_metrics,
            _ => {
                let Ok(topic) = resolve::topic(&image, topic_ref(key)) else { continue };
                let (_, topic_metrics) = last_topic.insert((key, metrics.topic(&topic.name)));
                &*topic_metrics
            }
        };

        let bytes = result.records_bytes() as u64;
        if reader.is_follower()
            && let Ok(partition) = &target.partition
        {
            context.broker.replicas.record_sent(partition, bytes);
        }

        for counts in [&**topic_metrics, metrics.all_topics()] {
            counts.fetch_requests.increment(1);
            let bytes_out =
                if reader.is_follower() { &counts.replication_bytes_out } else { &counts.bytes_out };
            bytes_out.increment(bytes);
            if result.error_code != 0 {
                counts.failed_fetch_requests.increment(1);
            }
        }
    }
}

/// Builds the response: the partitions that the session has to include, grouped by topic.
fn build_response(
    context: &RequestContext,
    fetch: &FetchContext,
    reads: FetchReads,
    version: i16,
) -> UnencodedFetchResponse {
    let states: Vec<_> = reads.results.iter().map(PartitionReadResult::state).collect();
    let (session_id, must_include) =
        match context.broker.fetch_sessions.finish(fetch, &states, context.broker.clock.now_ms()) {
            Ok(finished) => finished,
            Err((session_id, code)) => {
                return UnencodedFetchResponse {
                    error_code: code.code(),
                    session_id,
                    ..UnencodedFetchResponse::default()
                };
            }
        };

    let image = context.broker.metadata.image();
    let mut response = UnencodedFetchResponse { session_id, ..UnencodedFetchResponse::default() };
    for ((target, mut partition), must_include) in fetch.targets.iter().zip(reads.results).zip(must_include) {
        if !must_include {
            continue;
        }
        let key = &target.key;
        if partition.error_code != 0 {
            downgrade_error_or_add_leader(context, &image, key, &mut partition, &mut response.nodes, version);
        }

        match response.topics.last_mut().filter(|last| last.topic == key.topic) {
            Some(last) => last.partitions.push(partition),
            None => {
                response
                    .topics
                    .push(TopicReadResult { topic: key.topic.clone(), partitions: vec![partition] });
            }
        }
    }
    response
}

/// Replaces error codes that older clients do not know, and adds the leader for newer ones.
fn downgrade_error_or_add_leader(
    context: &RequestContext,
    image: &MetadataImage,
    key: &FetchPartitionKey,
    partition: &mut PartitionReadResult,
    nodes: &mut Vec<AdvertisedBroker>,
    version: i16,
) {
    if version < STORAGE_ERROR_FROM && partition.error_code == ErrorCode::KafkaStorageError.code() {
        partition.error_code = ErrorCode::NotLeaderOrFollower.code();
    }

    let leader_errors = [ErrorCode::NotLeaderOrFollower.code(), ErrorCode::FencedLeaderEpoch.code()];
    if version < CURRENT_LEADER_FROM || !leader_errors.contains(&partition.error_code) {
        return;
    }

    let topic = resolve::topic(image, topic_ref(&key.topic)).ok();
    let Some(leader) = topic.and_then(|topic| resolve::current_leader(topic, key.partition)) else { return };
    partition.leader = Some(leader);
    if !nodes.iter().any(|node| node.id == leader.id) {
        nodes.extend(nodes::alive_node(context, image, leader.id));
    }
}
