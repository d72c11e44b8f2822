//! Strays, and copies of truncated records.

use std::fs;
use std::path::{Path, PathBuf};

use super::*;
use crate::{FollowerAssignment, LeaderResponse, RemovalReason};

const KEEP_MS: i64 = 1_000;

fn files(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    fs::read_dir(path).into_iter().flatten().flat_map(|entry| files(&entry.unwrap().path())).collect()
}

/// Returns a follower's log with three batches of one record, two of them committed, and the batches.
async fn follower(world: &World) -> (Arc<Partition>, Vec<Bytes>) {
    let log = world.partition();
    log.follow(FollowerAssignment { leader: Some(2), leader_epoch: 1, partition_epoch: 1 });
    let batch = |offset| {
        BatchBuilder::new().base_offset(offset).leader_epoch(1).record(NOW_MS, None, Some(b"v")).build()
    };
    let batches: Vec<Bytes> = (0..3).map(batch).collect();
    let response =
        LeaderResponse { batches: batches.concat().into(), leader_epoch: 1, high_watermark: 2, log_start: 0 };
    log.append_as_follower(&response, WriteBatch::new()).unwrap().unwrap().await.unwrap();
    (log, batches)
}

#[tokio::test]
async fn a_stray_keeps_its_records_across_restarts_and_returns_when_it_is_assigned() {
    let mut world = World::new();
    append(&world.partition_with(|config| config.retention_ms = 1), batch_at(0, 3)).await;
    world.logs().set_aside(TOPIC_ID, &[0]).unwrap();
    for _ in 0..2 {
        world.logs().set_preserve_ms(KEEP_MS);
        world.logs().apply_retention_at(NOW_MS + KEEP_MS - 1);
        klamm_storage::RecoveryHandler::recover(&**world.logs()).unwrap();
        world.logs().retry_deletions().unwrap();
        assert!(world.logs().all().is_empty() && world.logs().removals().counts().is_empty());
        world.reopen();
    }
    assert_eq!(read_all(&world.partition(), 0)[0].record_count(), 3);
    assert!(world.logs().strays().is_empty());
    world.reopen();
    assert_eq!(world.logs().get(TOPIC_ID, 0).unwrap().name(), "t-0");
}

#[tokio::test]
async fn a_stray_is_deleted_when_its_time_is_over_or_its_topic_is_deleted() {
    for reason in [RemovalReason::StrayExpired, RemovalReason::TopicDeleted] {
        let mut world = World::new();
        append(&world.partition(), batch(3)).await;
        world.logs().set_aside(TOPIC_ID, &[0]).unwrap();
        world.reopen();
        world.logs().set_preserve_ms(KEEP_MS);
        if reason == RemovalReason::TopicDeleted {
            world.logs().delete_topic(TOPIC_ID).unwrap();
        }
        world.logs().apply_retention_at(NOW_MS + KEEP_MS);
        assert_eq!(world.logs().removals().counts(), [(("local", reason), 1)].into());
        world.reopen();
        assert_eq!(world.partition().offsets().log_end, 0);
    }
}

#[tokio::test]
async fn truncated_records_are_preserved_and_committed_ones_are_counted() {
    for (to, is_reset) in (0..3_u8).flat_map(|to| [(to, false), (to, true)]) {
        let mut world = World::new();
        let (log, batches) = follower(&world).await;
        log.preserve_from(to.into()).unwrap();
        if is_reset { log.restart_log_at(to.into()) } else { log.truncate_to(to.into()).map(drop) }.unwrap();
        drop(log);
        world.reopen();
        world.logs().set_preserve_ms(KEEP_MS);
        world.logs().apply_retention_at(NOW_MS + KEEP_MS - 1);
        let [copy] = files(&world.directory.path().join("truncated")).try_into().unwrap();
        assert!(copy.ends_with(format!("t-0/0000000000000000000{to}.log")), "{copy:?}");
        assert_eq!(fs::read(&copy).unwrap(), batches[to.into()..].concat());
        assert_eq!(world.logs().committed_truncations(), usize::from(to < 2));
        world.logs().apply_retention_at(NOW_MS + KEEP_MS);
        assert!(!copy.exists() && world.logs().committed_truncations() == 0);
    }
}

#[tokio::test]
async fn committed_records_that_cannot_be_preserved_stay_until_the_operator_gives_them_up() {
    let world = World::new();
    let (log, _) = follower(&world).await;
    fs::write(world.directory.path().join("truncated"), "not a folder").unwrap();
    assert_eq!(log.truncate_to(2).unwrap(), 2);
    assert!(log.truncate_to(0).unwrap_err().to_string().contains("klamm.log.preserve.ms=0"));
    assert!(log.restart_log_at(1).is_err());
    assert_eq!(read_all(&log, 0).len(), 2);
    world.logs().set_preserve_ms(0);
    assert_eq!(log.truncate_to(0).unwrap(), 0);
}
