//! Replicas that compaction keeps from catching up by fetching.

use super::*;
use crate::{FollowerAssignment, LeaderResponse};

async fn roll_and_clean(world: &World, partition: &Arc<Partition>) {
    for _ in 0..8 {
        put(partition, NOW_MS, "filler").await;
    }
    world.logs().clean_now().await;
}

#[tokio::test]
async fn a_log_remembers_the_last_tombstone_that_expired() {
    let mut world = World::new();
    let partition = world.partition_with(compacted);
    for keys in ["a b", "a!", "c"] {
        put(&partition, NOW_MS, keys).await;
    }
    roll_and_clean(&world, &partition).await;
    assert_eq!(partition.purged_to(), 0, "{}", shown(&partition, 0));
    world.clock.advance(DAY_MS);
    roll_and_clean(&world, &partition).await;
    assert!(shown(&partition, 0).starts_with("1:b 3:c"));
    drop(partition);
    world.reopen();
    assert_eq!(world.partition_with(compacted).purged_to(), 3);
}

#[tokio::test]
async fn a_replica_misses_only_tombstones_that_expired_after_its_first_fetch() {
    for (known, last_harmless) in [(0, 2), (5, 5)] {
        let mut world = World::new();
        let partition = world.partition_with(compacted);
        assert!(!partition.misses_tombstones(9));
        partition.follow_purge(known);
        put(&partition, NOW_MS, "a b").await;
        drop(partition);
        world.reopen();
        let partition = world.partition_with(compacted);
        for offset in 0..9 {
            assert_eq!(partition.misses_tombstones(offset), offset > last_harmless, "{known} {offset}");
        }
    }
}

#[tokio::test]
async fn a_truncation_makes_a_log_stale_if_it_leaves_a_key_without_its_value() {
    for end in 1..=8 {
        let mut world = World::new();
        let partition = world.partition_with(compacted);
        roll_and_clean(&world, &partition).await;
        partition.follow(FollowerAssignment { leader: Some(2), leader_epoch: 1, partition_epoch: 1 });
        partition.truncate_to(end).unwrap();
        let has_lost_key = extents(&world, &partition).is_empty();
        assert!(has_lost_key || end > 1);
        drop(partition);
        world.reopen();
        assert_eq!(world.partition_with(compacted).flaws().is_stale, has_lost_key, "{end}");
    }
}

/// Returns a follower that has fetched one record from a leader with the high watermark 9, and has restarted.
async fn follower(world: &mut World, offset: Offset) -> Arc<Partition> {
    let following = FollowerAssignment { leader: Some(2), leader_epoch: 1, partition_epoch: 1 };
    let partition = world.partition_with(compacted);
    partition.follow(following.clone());
    partition.follow_purge(7);
    assert!(fetch(&partition, offset, 1).await);
    drop(partition);
    world.reopen();
    let partition = world.partition_with(compacted);
    partition.follow(following);
    partition
}

async fn fetch(partition: &Arc<Partition>, offset: Offset, leader_epoch: i32) -> bool {
    let batch = BatchBuilder::new().base_offset(offset).leader_epoch(leader_epoch);
    let batches = batch.record(NOW_MS, Some(b"a"), Some(b"1")).build();
    let response = LeaderResponse { batches, leader_epoch, high_watermark: 9, log_start: 0 };
    let Ok(pending) = partition.append_as_follower(&response, Ops::new()) else { return false };
    pending.unwrap().await.is_ok()
}

#[tokio::test]
async fn a_fetched_gap_needs_the_records_that_were_committed_then() {
    for (first, next, epoch, is_stale) in
        [(0, 1, 2, false), (4, 5, 1, false), (4, 8, 2, true), (4, 9, 2, false)]
    {
        let mut world = World::new();
        let partition = follower(&mut world, first).await;
        assert_eq!(fetch(&partition, next, epoch).await, !is_stale);
        assert_eq!(partition.flaws().is_stale, is_stale, "{first} {next} {epoch}");
    }
    for (end, is_stale) in [(0, false), (3, true)] {
        let mut world = World::new();
        let partition = follower(&mut world, 4).await;
        partition.truncate_to(end).unwrap();
        assert_eq!((partition.flaws().is_stale, partition.purged_to()), (is_stale, end));
    }
}
