//! Behavior with a full disk, and after space was freed.

use std::time::Instant;

use futures_util::FutureExt as _;

use super::replica::{follower_fetch, lead, led};
use super::*;
use crate::{FollowerAssignment, LeaderAssignment, LeaderResponse, LogOffsets};
use klamm_base::error::ErrorCode;
use klamm_base::testing::PATIENCE;
use klamm_protocol::batch::TRANSACTIONAL;
use klamm_storage::{KeyPrefix, WritePurpose};

/// Waits for the effect of the store's background threads.
pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let end = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < end, "no {what} in time");
        tokio::task::yield_now().await;
        std::thread::yield_now();
    }
}

#[tokio::test]
async fn records_are_refused_before_the_disk_is_full_and_deletions_are_not() {
    let world = World::new();
    let partition = world.partition();
    for _ in 0..3 {
        append(&partition, batch(1)).await;
    }
    let store = world.logs().store().clone();
    let refused = |purpose| store.refusal(purpose).is_some();
    store.set_free_bytes(200 << 20);
    until("refusal of records", || refused(WritePurpose::Records)).await;
    let error = partition.append(batch(1), AppendOrigin::Client, WriteBatch::new()).unwrap_err();
    assert_eq!(error.code, ErrorCode::KafkaStorageError);
    assert!(error.message.unwrap().contains("209715200 bytes are left"));
    assert!(!refused(WritePurpose::State) && !refused(WritePurpose::Metadata));
    partition.append(batch(1), AppendOrigin::Internal, WriteBatch::new()).unwrap().await.unwrap();
    store.set_free_bytes(0);
    until("refusal of everything but deletions", || refused(WritePurpose::State)).await;
    assert!(partition.append(batch(1), AppendOrigin::Internal, WriteBatch::new()).is_err());
    assert_eq!(partition.delete_records(2).await.unwrap(), 2);
    assert_eq!(read_all(&partition, 2).len(), 2);
    store.set_free_bytes(u64::MAX >> 1);
    until("room", || !refused(WritePurpose::Records)).await;
    assert_eq!(append(&partition, batch(1)).await.base_offset, 4);
}

async fn fill_disk(world: &World) {
    let store = world.logs().store();
    store.set_free_bytes(0);
    until("a full disk", || store.refusal(WritePurpose::State).is_some()).await;
}

#[tokio::test]
async fn retention_deletes_the_committed_part_of_a_segment_and_keeps_the_rest() {
    let by_time = TopicConfig { retention_ms: 1_000, ..TopicConfig::default() };
    let by_size = TopicConfig { retention_ms: -1, retention_bytes: 0, ..TopicConfig::default() };
    for config in [by_time, by_size] {
        let mut world = World::new();
        let partition = led(&world, 1, &[1], 1);
        append(&partition, batch(2)).await;
        let open = BatchBuilder::new().attributes(TRANSACTIONAL).producer(7, 0, 0).record(NOW_MS, None, None);
        partition.append(open.build(), AppendOrigin::Internal, WriteBatch::new()).unwrap().await.unwrap();

        // Below `min.insync.replicas`, the next records stay uncommitted.
        partition.set_config(&Arc::new(TopicConfig { min_insync_replicas: 2, ..config }));
        append(&partition, batch(2)).await;
        fill_disk(&world).await;

        for _ in 0..2 {
            partition.apply_retention(Some(NOW_MS + 1_001));
            let expected = LogOffsets { log_start: 3, last_stable: 3, high_watermark: 3, log_end: 5 };
            assert_eq!(partition.offsets(), expected);
            let tail = partition.read(3, usize::MAX, true, ReadUpTo::LogEnd).unwrap();
            assert_eq!(tail.len(), batch(2).len());
        }

        lead(&partition, 2, &[1, 2]);
        assert_eq!(partition.replica_fetch(&follower_fetch(2, 5, 2)), Ok(None));
        partition.apply_retention(Some(NOW_MS + 1_001));
        partition.flush().unwrap();
        drop(partition);
        world.reopen();
        assert_eq!(world.partition().offsets().log_start, 5, "the rest follows once it is committed");
    }
}

#[tokio::test]
async fn a_full_follower_takes_the_offsets_of_its_leader_but_no_records() {
    let world = World::new();
    let partition = world.partition();
    partition.follow(FollowerAssignment { leader: Some(2), leader_epoch: 1, partition_epoch: 1 });
    let record_at =
        |offset| BatchBuilder::new().base_offset(offset).leader_epoch(1).record(NOW_MS, None, None);
    for offset in 0..3 {
        let batches = record_at(offset).build();
        let response = LeaderResponse { batches, leader_epoch: 1, high_watermark: 0, log_start: 0 };
        partition.append_as_follower(&response, WriteBatch::new()).unwrap().unwrap().await.unwrap();
    }
    fill_disk(&world).await;

    let response = LeaderResponse { batches: Bytes::new(), leader_epoch: 1, high_watermark: 2, log_start: 1 };
    assert!(partition.append_as_follower(&response, WriteBatch::new()).unwrap().is_none());
    assert_eq!(
        partition.offsets(),
        LogOffsets { log_start: 1, last_stable: 2, high_watermark: 2, log_end: 3 }
    );

    let response = LeaderResponse { batches: record_at(3).build(), ..response };
    let refused = partition.append_as_follower(&response, WriteBatch::new()).err().map(|error| error.code);
    assert_eq!(refused, Some(ErrorCode::KafkaStorageError));
}

#[tokio::test]
async fn a_deletion_waits_for_replicas_with_a_full_disk() {
    let world = World::new();
    let partition = led(&world, 1, &[1], 1);
    append(&partition, batch(5)).await;
    assert_eq!(partition.delete_records(4).await.unwrap(), 4);
    let mut waiting = std::pin::pin!(partition.wait_for_low_watermark(4));
    assert_eq!(waiting.as_mut().now_or_never(), None);

    partition.lead(LeaderAssignment {
        node_id: 1,
        leader_epoch: 1,
        partition_epoch: 2,
        replicas: vec![1, 2, 3],
        isr: vec![1],
        adding: Vec::new(),
        offline: vec![2, 3],
    });
    assert_eq!(
        waiting.now_or_never(),
        None,
        "such a replica can be elected, and would serve the records again"
    );
}

/// Writes fail and recover while producers are sending. Acknowledged records exist exactly once and in order,
/// and others do not block the producers.
#[tokio::test]
async fn after_a_failed_write_the_log_continues_at_its_stored_end() {
    let mut world = World::new();
    let partition = world.partition();
    let other = world.logs().create("u", Uuid::from_u128(5), 0, Arc::default()).unwrap();
    let store = world.logs().store().clone();
    let mut acknowledged = Vec::new();
    let mut sequence = 0;
    for round in 0..12 {
        let fails = round % 3 == 1;
        store.fail_writes(fails);
        if !fails {
            until("writing", || store.failure().is_none()).await;
        }
        let mut sent = Vec::new();
        for _ in 0..5 {
            let value = format!("{round} {sequence}");
            let batch = BatchBuilder::new()
                .producer(9, 0, sequence)
                .record(NOW_MS + i64::from(round), None, Some(value.as_bytes()))
                .build();
            if let Ok(pending) = partition.append(batch, AppendOrigin::Client, WriteBatch::new()) {
                sequence += 1;
                sent.push((value, pending));
            }
        }
        for (value, pending) in sent {
            match pending.await {
                Ok(appended) => acknowledged.push((appended.base_offset, value)),
                // The producer resends from here on.
                Err(_) => sequence -= 1,
            }
        }
        if fails {
            assert!(other.append(batch(1), AppendOrigin::Client, WriteBatch::new()).is_err());
            assert!(world.logs().create("v", Uuid::from_u128(6), 0, Arc::default()).is_err());
        }
        assert_eq!(partition.offsets().high_watermark, i64::try_from(acknowledged.len()).unwrap());
    }
    assert_eq!(acknowledged.len(), 8 * 5);
    assert_eq!(append(&other, batch(1)).await.base_offset, 0);
    drop((partition, other, store));
    world.reopen();
    let partition = world.partition();
    let mut found = Vec::new();
    for batch in read_all(&partition, 0) {
        for record in batch.records().unwrap() {
            let record = record.unwrap();
            found.push((record.offset, String::from_utf8(record.value.unwrap().to_vec()).unwrap()));
        }
    }
    assert_eq!(found, acknowledged);
}

#[tokio::test]
async fn a_failed_topic_deletion_is_retried() {
    let world = World::new();
    drop(world.partition());
    let logs = Arc::clone(world.logs());
    logs.store().fail_writes(true);
    assert!(logs.delete_topic(TOPIC_ID).is_err());
    assert!(logs.get(TOPIC_ID, 0).is_none());
    logs.store().fail_writes(false);
    let retention = tokio::spawn(Arc::clone(&logs).run_retention(0, 1_000));
    let count = |prefix: &KeyPrefix| logs.store().reader().unwrap().scan(prefix).count();
    let end = Instant::now() + PATIENCE;
    while count(&KeyPrefix::Partitions) > 0 || count(&KeyPrefix::PartitionStates) > 0 {
        assert!(Instant::now() < end, "the topic is still stored");
        world.clock.advance(1_000);
        tokio::task::yield_now().await;
    }
    retention.abort();
}

/// A follower of node 2 with three committed records.
async fn follower(world: &World, config: TopicConfig) -> Arc<Partition> {
    let partition = world.partition();
    partition.set_config(&Arc::new(config));
    partition.follow(FollowerAssignment { leader: Some(2), leader_epoch: 1, partition_epoch: 1 });
    for offset in 0..3 {
        let batches =
            BatchBuilder::new().base_offset(offset).leader_epoch(1).record(NOW_MS, None, None).build();
        let response = LeaderResponse { batches, leader_epoch: 1, high_watermark: 3, log_start: 0 };
        partition.append_as_follower(&response, WriteBatch::new()).unwrap().unwrap().await.unwrap();
    }
    partition
}

#[tokio::test]
async fn a_follower_deletes_by_time_only_what_its_leader_has_deleted() {
    let world = World::new();
    let partition = follower(&world, TopicConfig { retention_ms: 1_000, ..TopicConfig::default() }).await;
    for log_start in [0, 2] {
        let response =
            LeaderResponse { batches: Bytes::new(), leader_epoch: 1, high_watermark: 3, log_start };
        partition.append_as_follower(&response, WriteBatch::new()).unwrap();
        partition.apply_retention(Some(NOW_MS + 1_000_000));
        assert_eq!(partition.offsets().log_start, log_start);
    }
}

#[tokio::test]
async fn a_wrong_clock_expires_nothing_until_the_disk_is_full() {
    let world = World::new();
    let partition = world.partition_with(|config| config.retention_ms = 1_000);
    append(&partition, batch(2)).await;
    let clock = world.logs().clock();
    let epoch_ms = clock.real_clock().epoch_ms() + 86_400_000;
    clock.set_comparison(klamm_base::clock::ClockComparison::Majority { epoch_ms, is_shared: true });

    partition.apply_retention(world.logs().expiry_ms());
    assert_eq!(partition.offsets().log_start, 0);
    fill_disk(&world).await;
    partition.apply_retention(world.logs().expiry_ms());
    assert_eq!(partition.offsets().log_start, 2, "by the time of the other nodes");
}
