//! Corrupt ranges and stale logs: they are remembered, and no step of a repair loses a readable record.

use std::fs;

use super::*;
use crate::{FollowerAssignment, LeaderResponse, LogPatch, LogReplacement, RemovalReason};

/// Values of these sizes are stored in a blob file, and in an SST file.
const LARGE: usize = 2_000;
const SMALL: usize = 300;

fn value(offset: i64, bytes: usize) -> Vec<u8> {
    format!("<{offset}>").into_bytes().into_iter().cycle().take(bytes).collect()
}

/// Batches of two records each, by their base offsets.
fn batches(offsets: &[i64], epoch: i32, bytes: usize) -> Bytes {
    let batch = |offset: &i64| {
        let builder = BatchBuilder::new().base_offset(*offset).leader_epoch(epoch);
        builder
            .record(NOW_MS, Some(b"a"), Some(&value(*offset, bytes)))
            .record(NOW_MS, Some(b"b"), None)
            .build()
    };
    offsets.iter().map(batch).collect::<Vec<_>>().concat().into()
}

fn follower(world: &World) -> Arc<Partition> {
    let log = world.partition();
    log.follow(FollowerAssignment { leader: Some(2), leader_epoch: 1, partition_epoch: 1 });
    log
}

async fn fetch(log: &Arc<Partition>, offsets: &[i64], bytes: usize) {
    for offset in offsets {
        let batches = batches(&[*offset], 1, bytes);
        let response = LeaderResponse { batches, leader_epoch: 1, high_watermark: offset + 2, log_start: 0 };
        log.append_as_follower(&response, WriteBatch::new()).unwrap().unwrap().await.unwrap();
    }
}

/// Returns a log with a flipped bit in some of its batches.
async fn damaged(offsets: &[i64], flipped: &[i64], bytes: usize) -> World {
    let mut world = World::new();
    fetch(&follower(&world), offsets, bytes).await;
    world.logs().store().close().unwrap();
    world.logs = None;
    for file in fs::read_dir(world.directory.path().join("store")).unwrap() {
        let path = file.unwrap().path();
        let mut contents = fs::read(&path).unwrap();
        for value in flipped.iter().map(|offset| value(*offset, 50)) {
            if let Some(at) = contents.windows(50).position(|window| window == value) {
                contents[at] ^= 1;
            }
        }
        fs::write(path, contents).unwrap();
    }
    world.open();
    world
}

fn holes(log: &Partition) -> String {
    log.damage().offsets().to_string()
}

fn records(log: &Partition, from: i64) -> Bytes {
    log.read(from, usize::MAX, true, ReadUpTo::LogEnd).unwrap().batches.concat().into()
}

async fn apply(world: &World, patch: LogPatch) -> bool {
    let logs = Arc::clone(world.logs());
    tokio::task::spawn_blocking(move || patch.apply(&logs).unwrap()).await.unwrap()
}

#[tokio::test]
async fn a_failed_read_leaves_a_hole_that_lasts_until_its_records_are_deleted() {
    let mut world = damaged(&[0, 2, 4, 6, 8], &[2, 4], LARGE).await;
    assert!(world.partition().read(5, 1, true, ReadUpTo::LogEnd).is_err());
    world.logs().examine_suspects().await;
    world.reopen();
    let log = world.logs().damaged_logs().pop().unwrap();
    log.review_corrupt_ranges().unwrap();
    assert_eq!(holes(&log), "2 to 5");
    assert_eq!(records(&log, 6), batches(&[6, 8], 1, LARGE));
    assert!(world.logs().removals().counts().is_empty());
    log.delete_before(6).unwrap();
    log.review_corrupt_ranges().unwrap();
    assert!(log.damage().is_empty());
}

#[tokio::test]
async fn damage_that_the_verification_of_a_backup_finds_is_left_to_its_log() {
    let world = damaged(&[0, 2, 4], &[2], LARGE).await;
    assert!(world.logs().store().verify_from(&[], u64::MAX).is_err());
    world.logs().examine_suspects().await;
    assert_eq!(holes(&world.partition()), "2 to 3");
}

#[tokio::test]
async fn a_patch_takes_only_the_same_batches_and_is_written_only_as_a_whole() {
    let mut world = damaged(&[0, 2, 4, 6], &[2, 4], LARGE).await;
    let log = world.partition();
    log.verify(0, |_| true).unwrap();
    let mut corrupt = batches(&[2], 1, LARGE).to_vec();
    corrupt[100] ^= 1;
    let mut patch = LogPatch::begin(&log, 2..6).unwrap();
    for other in [batches(&[2], 2, LARGE), batches(&[4], 1, LARGE), corrupt.into()] {
        assert!(!patch.add(&other));
    }
    assert!(patch.add(&batches(&[2], 1, LARGE)) && !apply(&world, patch).await);
    let mut patch = LogPatch::begin(&log, 2..6).unwrap();
    assert!(patch.add(&batches(&[0, 2], 1, LARGE)) && patch.add(&batches(&[4, 6], 1, LARGE)));
    assert!(apply(&world, patch).await);
    assert_eq!(world.logs().removals().counts(), [(("local", RemovalReason::Repaired), 1)].into());
    drop(log);
    world.reopen();
    world.partition().review_corrupt_ranges().unwrap();
    assert!(world.partition().damage().is_empty());
    assert_eq!(records(&world.partition(), 0), batches(&[0, 2, 4, 6], 1, LARGE));
}

#[tokio::test]
async fn a_compacted_log_is_patched_only_if_it_lacks_no_later_record() {
    for (last, is_patched) in [(4, true), (6, false)] {
        let world = damaged(&[0, 2, last], &[0], LARGE).await;
        let log = world.partition();
        log.inner.lock().cleaned_to = Some(0);
        let mut patch = LogPatch::begin(&log, 0..2).unwrap();
        patch.add(&batches(&[0], 1, LARGE));
        assert_eq!(apply(&world, patch).await, is_patched);
    }
}

#[tokio::test]
async fn a_replacement_heals_a_damaged_sst_block() {
    let offsets: Vec<i64> = (0..200).step_by(2).collect();
    let world = damaged(&offsets, &[100], SMALL).await;
    let log = follower(&world);
    log.verify(0, |_| true).unwrap();
    let [hole] = log.damage().corrupt_ranges.try_into().unwrap();
    assert!(hole.contains(&100) && hole.end - hole.start < 40, "a block has 4 KB: {hole:?}");
    let replacement = LogReplacement::begin(world.logs(), &log, 0, 200).unwrap();
    fetch(replacement.copy(), &offsets, SMALL).await;
    assert!(replacement.complete(world.logs(), 200).unwrap() && log.damage().is_empty());
    assert_eq!(records(&log, 0), batches(&offsets, 1, SMALL));
}

#[tokio::test]
async fn a_replacement_preserves_the_readable_records_that_the_leader_lacks() {
    let world = damaged(&[0, 2, 4, 6], &[4], LARGE).await;
    let log = follower(&world);
    log.verify(0, |_| true).unwrap();
    let replacement = LogReplacement::begin(world.logs(), &log, 0, 2).unwrap();
    fetch(replacement.copy(), &[0], LARGE).await;
    assert!(replacement.complete(world.logs(), 2).unwrap());
    let folder = fs::read_dir(world.directory.path().join("truncated")).unwrap().next().unwrap().unwrap();
    let kept = fs::read(folder.path().join("t-0/00000000000000000002.log")).unwrap();
    assert_eq!(kept, batches(&[2, 6], 1, LARGE));
}

#[tokio::test]
async fn records_that_the_leader_deletes_during_a_copy_leave_the_log_too() {
    let world = World::new();
    let log = follower(&world);
    fetch(&log, &[0, 2, 4], SMALL).await;
    let replacement = LogReplacement::begin(world.logs(), &log, 0, 4).unwrap();
    fetch(replacement.copy(), &[0, 2, 4, 6], SMALL).await;
    // The leader never had the log's records from 4 on.
    for (start, expected) in [(2, 2), (6, 4)] {
        replacement.copy().delete_before(start).unwrap();
        assert!(!replacement.complete(world.logs(), 10).unwrap());
        assert_eq!(log.offsets().log_start, expected);
    }
}

#[tokio::test]
async fn a_log_stays_as_it_is_until_its_replacement_is_complete_and_stored() {
    for end in ["crash", "dropped", "new leader", "failed write", "complete"] {
        let mut world = World::new();
        let (log, logs) = (follower(&world), world.logs());
        fetch(&log, &[0, 2], SMALL).await;
        log.set_stale(true);
        assert!(log.append_as_follower(&LeaderResponse::default(), WriteBatch::new()).is_err());
        let replacement = LogReplacement::begin(logs, &log, 0, 4).unwrap();
        let mut unused = replacement.copy().id();
        assert!(!replacement.complete(logs, 0).unwrap(), "the leader's high watermark may lag");
        fetch(replacement.copy(), &[2, 4], SMALL).await;
        assert!(!replacement.complete(logs, 8).unwrap());
        match end {
            "crash" => logs.store().close().unwrap(),
            "new leader" => {
                log.follow(FollowerAssignment { leader: None, leader_epoch: 2, partition_epoch: 2 });
                assert!(replacement.complete(logs, 6).is_err());
            }
            "failed write" => {
                logs.store().fail_writes(true);
                assert!(replacement.complete(logs, 6).is_err());
                logs.store().fail_writes(false);
                logs.store().health().wait_for(|health| !health.has_failed()).await.unwrap();
                logs.retry_deletions().unwrap();
                assert!(log.damage().is_stale && records(&log, 0) == batches(&[0, 2], 1, SMALL));
            }
            "complete" => {
                unused = log.id();
                assert!(replacement.complete(logs, 6).unwrap());
            }
            _ => {}
        }
        drop((replacement, log));
        world.reopen();
        world.logs().retry_deletions().unwrap();
        let (log, is_replaced) = (world.partition(), end == "complete");
        assert_eq!(log.damage().is_stale, !is_replaced, "{end}");
        assert_eq!(records(&log, 0), batches(if is_replaced { &[2, 4] } else { &[0, 2] }, 1, SMALL), "{end}");
        let reader = world.logs().store().reader().unwrap();
        assert!(reader.extents(unused, 0).next_extent().unwrap().is_none(), "{end}");
    }
}
