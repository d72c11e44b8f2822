//! Finds the next record from the positions of groups, in this node's logs or by asking the leader, within a budget.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use uuid::Uuid;

use super::now;
use super::queries::query_peer;
use crate::node::BrokerHandles;
use klamm_activity::positions::{RecordSearch, SearchResult};
use klamm_activity::{NextRecord, Place, QUERY_PLACES_MAX, Query, RecordPlace};
use klamm_base::types::{NodeId, Offset, TimestampMs, TopicIdPartition};
use klamm_log::{LogManager, Partition, ReadUpTo, record_at_least};
use klamm_metadata::MetadataImage;
use klamm_protocol::batch::BatchView;

/// Time after which a search begins no more reads.
const READ_TIME: Duration = Duration::from_millis(100);
/// Time after which the disk counts as hung.
const DISK_TIMEOUT: Duration = Duration::from_millis(300);
/// Number of places in tiered storage that one search reads, as each costs a download.
const REMOTE_PLACES_MAX: usize = 4;

/// Runs the searches that are due for these groups, as far as the budget lasts.
pub(super) async fn find_next_records(broker: &BrokerHandles, image: &MetadataImage, group_ids: &[Arc<str>]) {
    let due = broker.activity.lags.table.lock().searches(group_ids, now(broker));
    let mut by_node = BTreeMap::<NodeId, Vec<RecordSearch>>::new();
    for search in due {
        if let Some(node) = source(broker, image, search.partition, search.from) {
            by_node.entry(node).or_default().push(search);
        }
    }

    let mut requests = Vec::new();
    for (node, searches) in &by_node {
        requests.push(search_on(broker, image, *node, searches.iter().map(place_of).collect()));
    }
    let responses = join_all(requests).await;

    let now = now(broker);
    let mut table = broker.activity.lags.table.lock();
    for (searches, results) in by_node.values().zip(responses) {
        for (search, result) in searches.iter().zip(results) {
            table.take_search(search, result, now);
        }
    }
}

fn place_of(search: &RecordSearch) -> Place {
    (search.partition.topic_id.as_u64_pair(), search.partition.partition, search.from)
}

/// The node to search on: this one if it has the offset in an in-sync replica, and otherwise the leader.
fn source(
    broker: &BrokerHandles,
    image: &MetadataImage,
    of: TopicIdPartition,
    offset: Offset,
) -> Option<NodeId> {
    let partition = image.topics.by_id(of.topic_id)?.partition(of.partition)?;
    let has_offset = |log: Arc<Partition>| {
        let offsets = log.offsets();
        (offsets.log_start..offsets.high_watermark).contains(&offset) && !log.is_remote(offset)
    };
    let is_here = partition.isr.contains(&broker.node_id)
        && broker.logs.get(of.topic_id, of.partition).is_some_and(has_offset);
    Some(if is_here { broker.node_id } else { partition.leader })
}

/// Returns the results for the first of the places.
async fn search_on(
    broker: &BrokerHandles,
    image: &MetadataImage,
    node: NodeId,
    mut places: Vec<Place>,
) -> Vec<SearchResult> {
    let count = places.len();
    let found: Vec<SearchResult> = if node == broker.node_id {
        search_here(broker, places).await
    } else {
        places.truncate(QUERY_PLACES_MAX);
        let query = Query { places, ..Query::default() };
        let report = query_peer(broker, image, node, &query).await.unwrap_or_default();
        let mut record_places = report.record_places.into_iter();
        let records = report.next_records.into_iter();
        records.map(|record| SearchResult { record, place: record_places.next().flatten() }).collect()
    };
    // A node that hangs or lacks the query gives no place a turn, so earlier ages must not stand in.
    if found.is_empty() { vec![NextRecord::Deferred.into(); count] } else { found }
}

/// Searches this node's logs, and returns the results for the first of the places.
pub(crate) async fn search_here(broker: &BrokerHandles, places: Vec<Place>) -> Vec<SearchResult> {
    let logs = Arc::clone(&broker.logs);
    let search = async {
        let guard = Arc::clone(&broker.activity.lags.reading).lock_owned().await;
        let task = spawn_blocking(move || {
            let _guard = guard;
            search_logs(&logs, places)
        });
        task.await.unwrap_or_default()
    };
    timeout(DISK_TIMEOUT, search).await.unwrap_or_default()
}

/// Blocks for about [`READ_TIME`] at most.
fn search_logs(logs: &LogManager, places: Vec<Place>) -> Vec<SearchResult> {
    let deadline = Instant::now() + READ_TIME;
    let mut results = Vec::new();
    let mut remote_places = 0;

    for ((high, low), partition, offset) in places {
        let result = match logs.get(Uuid::from_u64_pair(high, low), partition) {
            Some(log) => search_log(&log, offset, &mut remote_places, deadline),
            None => NextRecord::Deferred.into(),
        };
        results.push(result);

        if Instant::now() >= deadline {
            break;
        }
    }
    results
}

/// `remote_places` counts the searches in tiered storage, of which a query gets only a few.
fn search_log(log: &Partition, offset: Offset, remote_places: &mut usize, deadline: Instant) -> SearchResult {
    let offset = offset.max(log.offsets().log_start);
    if log.is_remote(offset) {
        *remote_places += 1;
        if *remote_places > REMOTE_PLACES_MAX {
            return NextRecord::Deferred.into();
        }
    }

    next_record(log, offset, deadline).unwrap_or(NextRecord::Unknown.into())
}

/// Reads one batch after the other; `None` if that fails.
fn next_record(log: &Partition, mut offset: Offset, deadline: Instant) -> Option<SearchResult> {
    let offsets = log.offsets();
    while offset < offsets.high_watermark {
        let (upto, end) = if offset < offsets.last_stable {
            (ReadUpTo::LastStable, offsets.last_stable)
        } else {
            (ReadUpTo::HighWatermark, offsets.high_watermark)
        };
        let read = log.read(offset, 1, true, upto).ok()?;

        offset = match read.batches.first() {
            None if log.is_remote(offset) => return Some(NextRecord::Downloading.into()),
            // Compaction has removed the rest.
            None => end,
            Some(bytes) => {
                let batch = BatchView::first(bytes).ok()?;
                let is_aborted = batch.is_transactional()
                    && read.aborted.iter().flatten().any(|(producer, _)| *producer == batch.producer_id());

                if !batch.is_control()
                    && !is_aborted
                    && let Some(record) = record_at_least(&batch, offset, TimestampMs::MIN).ok()?
                {
                    let is_unstable = record.offset >= offsets.last_stable;
                    let place = Some(RecordPlace { offset: record.offset, is_unstable });
                    let record = match record.timestamp {
                        0.. => NextRecord::Dated(record.timestamp),
                        _ => NextRecord::Unknown,
                    };
                    return Some(SearchResult { record, place });
                }
                batch.last_offset() + 1
            }
        };

        if Instant::now() >= deadline {
            break;
        }
    }
    Some(NextRecord::NoneBefore(offset).into())
}
