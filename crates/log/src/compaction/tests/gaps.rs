//! Replicas that compaction keeps from catching up by fetching.

use super::*;
use crate::{FollowerAssignment, Gaps, LeaderResponse};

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
    assert_eq!(partition.gaps().purged_to, 0, "{}", shown(&partition, 0));
    world.clock.advance(DAY_MS);
    roll_and_clean(&world, &partition).await;
    assert!(shown(&partition, 0).starts_with("1:b 3:c"));
    drop(partition);
    world.reopen();
    assert_eq!(world.partition_with(compacted).gaps().purged_to, 3);
}

#[tokio::test]
async fn a_replica_misses_only_tombstones_that_expired_after_its_first_fetch() {
    for (known, last_harmless) in [(0, 2), (5, 5)] {
        let mut world = World::new();
        let partition = world.partition_with(compacted);
        assert!(!partition.misses_tombstones(9));
        partition.follow_gaps(Gaps { purged_to: known, replaced_to: known });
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
        follow(&partition, 1);
        partition.truncate_to(end).unwrap();
        let has_lost_key = extents(&world, &partition).is_empty();
        assert!(has_lost_key || end > 1);
        drop(partition);
        world.reopen();
        assert_eq!(world.partition_with(compacted).flaws().is_stale, has_lost_key, "{end}");
    }
}

fn follow(partition: &Partition, leader_epoch: i32) {
    partition.follow(FollowerAssignment { leader: Some(2), leader_epoch, partition_epoch: leader_epoch });
}

/// Returns a restarted replica that has fetched one record in epoch 1, from a leader with the high watermark 9.
async fn follower(world: &mut World, offset: Offset, replaced_to: Offset) -> Arc<Partition> {
    let partition = world.partition_with(compacted);
    follow(&partition, 1);
    partition.follow_gaps(Gaps { purged_to: replaced_to.min(5), replaced_to });
    let batch = BatchBuilder::new().base_offset(offset).leader_epoch(0);
    let batches = batch.record(NOW_MS, Some(b"a"), Some(b"1")).build();
    let response = LeaderResponse { batches, leader_epoch: 1, high_watermark: 9, log_start: 0 };
    partition.append_as_follower(&response, Ops::new()).unwrap().unwrap().await.unwrap();
    drop(partition);
    world.reopen();
    world.partition_with(compacted)
}

#[tokio::test]
async fn a_compacted_part_has_to_come_from_one_leader() {
    for (offset, replaced_to, is_stale) in
        [(0, 0, false), (0, 7, true), (5, 7, true), (6, 7, false), (8, 7, false)]
    {
        let mut world = World::new();
        let partition = follower(&mut world, offset, replaced_to).await;
        follow(&partition, 1);
        assert!(!partition.flaws().is_stale);
        follow(&partition, 2);
        assert_eq!(partition.flaws().is_stale, is_stale, "{offset} {replaced_to}");
    }
}

#[tokio::test]
async fn a_fetched_gap_needs_the_records_that_caused_it() {
    for (end, is_stale) in [(0, false), (3, true)] {
        let mut world = World::new();
        let partition = follower(&mut world, 8, 7).await;
        follow(&partition, 2);
        partition.truncate_to(end).unwrap();
        assert_eq!((partition.flaws().is_stale, partition.gaps().purged_to), (is_stale, end));
    }
}
