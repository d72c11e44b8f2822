//! Finds the next record at committed offsets, in this node's logs or by asking the leader, within a budget.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;
use tokio::time::timeout;
use uuid::Uuid;

use crate::node::BrokerHandles;
use klamm_activity::{NextRecord, Place, QUERY_PLACES_MAX, Query};
use klamm_base::types::{NodeId, Offset, TimestampMs, TopicIdPartition};
use klamm_client::admin::nodes::{activity_request, reported};
use klamm_log::{Partition, ReadUpTo, record_at_least};
use klamm_metadata::Image;
use klamm_protocol::batch::BatchView;

/// Time after which a search begins no more reads.
const READ_TIME: Duration = Duration::from_millis(100);
/// Times after which the disk, and another node, count as hung.
const DISK_TIMEOUT: Duration = Duration::from_millis(300);
const PEER_TIMEOUT_MS: i64 = 400;
/// Number of places in tiered storage that one search reads, as each costs a download.
const REMOTE_PLACES_MAX: usize = 4;

/// The node to search on: this one if it has the offset in an in-sync replica, and otherwise the leader.
pub(super) fn source(
    broker: &BrokerHandles,
    image: &Image,
    of: TopicIdPartition,
    offset: Offset,
) -> Option<NodeId> {
    let partition = image.topics.by_id(of.topic_id)?.partition(of.partition)?;
    let has_offset = |log: Arc<Partition>| {
        let offsets = log.offsets();
        offset < offsets.high_watermark && !log.is_remote(offset.max(offsets.log_start))
    };
    let is_here = partition.isr.contains(&broker.node_id)
        && broker.logs.get(of.topic_id, of.partition).is_some_and(has_offset);
    Some(if is_here { broker.node_id } else { partition.leader })
}

/// Returns the results for the first of the places.
pub(super) async fn search_on(
    broker: &BrokerHandles,
    image: &Image,
    node: NodeId,
    mut places: Vec<Place>,
) -> Vec<NextRecord> {
    let count = places.len();
    let found = if node == broker.node_id {
        search_here(broker, places).await
    } else if let Some(peer) = broker.offset_peers.to(image, node) {
        places.truncate(QUERY_PLACES_MAX);
        let request = activity_request(&Query { places, ..Query::default() });
        let answered = peer.call(request, 0..=2, PEER_TIMEOUT_MS).await.ok();
        let report = answered.and_then(|answered| reported(&answered.response).ok().flatten());
        report.map(|report| report.next_records).unwrap_or_default()
    } else {
        Vec::new()
    };
    // A node that hangs or lacks the query gives no place a turn, so earlier ages must not stand in.
    if found.is_empty() { vec![NextRecord::Deferred; count] } else { found }
}

/// Searches this node's logs, and returns the results for the first of the places.
pub(crate) async fn search_here(broker: &BrokerHandles, places: Vec<Place>) -> Vec<NextRecord> {
    let logs = Arc::clone(&broker.logs);
    let search = async {
        let turn = Arc::clone(&broker.activity.lags.reading).lock_owned().await;
        let read = move || {
            let (_turn, deadline) = (turn, Instant::now() + READ_TIME);
            let (mut found, mut remote_places) = (Vec::new(), 0);
            for ((high, low), partition, offset) in places {
                let log = logs.get(Uuid::from_u64_pair(high, low), partition);
                found.push(log.map_or(NextRecord::Deferred, |log| {
                    let offset = offset.max(log.offsets().log_start);
                    if log.is_remote(offset) {
                        remote_places += 1;
                        if remote_places > REMOTE_PLACES_MAX {
                            return NextRecord::Deferred;
                        }
                    }
                    next_record(&log, offset, deadline).unwrap_or(NextRecord::Unknown)
                }));
                if Instant::now() >= deadline {
                    break;
                }
            }
            found
        };
        spawn_blocking(read).await.unwrap_or_default()
    };
    timeout(DISK_TIMEOUT, search).await.unwrap_or_default()
}

/// Reads one batch after the other; `None` if that fails, or the record has no timestamp.
fn next_record(log: &Partition, mut offset: Offset, deadline: Instant) -> Option<NextRecord> {
    let offsets = log.offsets();
    while offset < offsets.high_watermark {
        let (upto, end) = if offset < offsets.last_stable {
            (ReadUpTo::LastStable, offsets.last_stable)
        } else {
            (ReadUpTo::HighWatermark, offsets.high_watermark)
        };
        let read = log.read(offset, 1, true, upto).ok()?;
        offset = match read.batches.first() {
            None if log.is_remote(offset) => return Some(NextRecord::Downloading),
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
                    return (record.timestamp >= 0).then_some(NextRecord::Dated(record.timestamp));
                }
                batch.last_offset() + 1
            }
        };
        if Instant::now() >= deadline {
            break;
        }
    }
    Some(NextRecord::NoneBefore(offset))
}
