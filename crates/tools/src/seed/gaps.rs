//! Tells removed records from transaction markers and aborted records. To a consumer, all are skipped offsets.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, TopicName};
use tokio::time::{Instant, sleep};

use super::read::Extent;
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::text;
use klamm_protocol::batch::BatchView;

const FETCH_BYTES: i32 = 1 << 20;

/// False if the log has each offset from `from` to the extent's last stable one. It then also had them when they were read,
/// unless the leader has changed: each replica compacts on its own.
pub(super) async fn has_gap(cluster: &Cluster, extent: &Extent, mut from: Offset) -> Result<bool, Failure> {
    let Some(leader_epoch) = extent.leader_epoch else { return Ok(true) };
    while from < extent.stable {
        let batches = match cluster.retry(|| fetch(cluster, extent, leader_epoch, from)).await {
            Err(failure) if failure.code() == Some(ErrorCode::OffsetOutOfRange) => return Ok(true),
            fetched => fetched?,
        };
        let Some(next) = contiguous_end(&batches, from..extent.stable) else { return Ok(true) };
        from = next;
    }
    Ok(false)
}

/// Batches from this offset on. They are empty after this leader epoch, or if a quota holds them back for
/// `default.api.timeout.ms`.
async fn fetch(
    cluster: &Cluster,
    extent: &Extent,
    leader_epoch: LeaderEpoch,
    from: Offset,
) -> Result<Bytes, Failure> {
    let partition = FetchPartition::default()
        .with_partition(extent.partition.partition)
        .with_current_leader_epoch(leader_epoch)
        .with_fetch_offset(from)
        .with_partition_max_bytes(FETCH_BYTES);
    let topic = FetchTopic::default()
        .with_topic(TopicName(text(&extent.partition.topic)))
        .with_topic_id(extent.topic_id)
        .with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_bytes(FETCH_BYTES)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    let leader = cluster.leader(&extent.partition).await?;
    let deadline = Instant::now() + cluster.config().api_timeout;
    loop {
        let response = cluster.ask_node(leader, request.clone()).await?;
        check(response.error_code, None)?;
        let throttle = Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
        let data =
            response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        if data.error_code == ErrorCode::FencedLeaderEpoch.code() {
            return Ok(Bytes::new());
        }
        check(data.error_code, None)?;
        let batches = data.records.unwrap_or_default();
        if !batches.is_empty() || throttle.is_zero() || Instant::now() + throttle > deadline {
            return Ok(batches);
        }
        sleep(throttle).await;
    }
}

/// Offset after the batches that begin before the end of `offsets`; `None` if one is missing or incomplete.
fn contiguous_end(batches: &Bytes, offsets: Range<Offset>) -> Option<Offset> {
    let mut next = offsets.start;
    // The last batch of a response may be cut off.
    for batch in BatchView::all(batches).map_while(Result::ok) {
        if next >= offsets.end {
            break;
        }
        // Compaction keeps the first and last offset of a batch.
        if batch.base_offset() > next || batch.record_count() <= batch.last_offset_delta() {
            return None;
        }
        next = batch.last_offset().saturating_add(1);
    }
    (next > offsets.start).then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_protocol::batch::{BatchBuilder, CONTROL_ABORT, TRANSACTIONAL, control_key};

    #[test]
    fn only_removed_records_are_gaps() {
        let at = |offset| BatchBuilder::new().base_offset(offset).producer(7, 0, 0).attributes(TRANSACTIONAL);
        let pair = |offset| at(offset).record(0, None, None).record(0, None, None).build();
        let marker = at(2).control().record(0, Some(&control_key(CONTROL_ABORT)), Some(&[0; 6])).build();
        let end = |batches: &[Bytes], offsets| contiguous_end(&batches.concat().into(), offsets);

        let whole = [pair(0), marker.clone(), pair(3), pair(5).slice(..20)];
        assert_eq!(end(&whole, 0..9), Some(5));
        assert_eq!(end(&whole, 1..9), Some(5));
        assert_eq!(end(&[pair(0), pair(3)], 0..5), None);
        assert_eq!(end(&[pair(0), pair(3)], 0..2), Some(2));
        assert_eq!(end(&[pair(3)], 2..5), None);
        assert_eq!(end(&[], 0..5), None);

        // One record, in a batch whose last offset delta says that it had two.
        let mut compacted = at(0).record(0, None, None).build().to_vec();
        compacted[23..27].copy_from_slice(&1_i32.to_be_bytes());
        assert_eq!(end(&[compacted.into(), marker], 0..3), None);
    }
}
