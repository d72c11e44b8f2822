//! Deletions during a throttled cleaning.

use super::*;
use klamm_base::testing::{PATIENCE, settle};

/// Returns a log of 24 records in eight extents, and a cleaning of it that takes a day for each step.
async fn slow_cleaning(world: &World) -> (Arc<Partition>, CleaningPass) {
    let partition = world.partition_with(|config| {
        compacted(config);
        config.cleanup_policy.push("delete".into());
    });
    for round in 0..8 {
        put(&partition, NOW_MS + round, "a b c").await;
    }
    let settings =
        CleanerSettings { io_buffer_bytes: 1, io_bytes_per_second_max: 0.001, ..Default::default() };
    world.logs().set_cleaner_settings(settings.clone());
    (partition, world.logs().dirtiest_log(&settings).unwrap())
}

#[tokio::test]
async fn a_deletion_after_every_step_does_not_cancel_the_cleaning() {
    let world = World::new();
    let (partition, mut pass) = slow_cleaning(&world).await;
    let mut state = CleaningProgress::Running;
    while state == CleaningProgress::Running {
        state = pass.step().unwrap().state;
        let start = (partition.offsets().log_start + 1).min(pass.range.first_uncleanable - 1);
        assert_eq!(partition.delete_records(start).await.unwrap(), start);
    }
    assert_eq!(state, CleaningProgress::Finished);
}

#[tokio::test]
async fn a_full_disk_does_not_wait_for_a_throttled_cleaning() {
    let world = World::new();
    let (partition, pass) = slow_cleaning(&world).await;
    let logs = Arc::clone(world.logs());
    let cleaning = tokio::spawn(async move { logs.clean(pass).await });
    let now_ms = world.clock.monotonic_ms();
    let ended = async {
        while world.logs().cleaner.throttle.lock().record_io(0, 1.0, now_ms) == now_ms {
            tokio::task::yield_now().await;
        }
        partition.delete_records(9).await.unwrap();
        assert_eq!(extents(&world, &partition).len(), 8, "the cleaning has the turn");
        world.logs().store().set_free_bytes(0);
        world.logs().store().look_at_space();
        world.clock.advance(THROTTLED_CHECK_MS);
        cleaning.await.unwrap();
    };
    tokio::time::timeout(PATIENCE, ended).await.unwrap();
    partition.flush().unwrap();
    assert_eq!(extents(&world, &partition).len(), 5);
}

#[tokio::test]
async fn a_cleaning_of_only_deleted_records_ends() {
    let world = World::new();
    let (partition, mut pass) = slow_cleaning(&world).await;
    partition.delete_records(pass.range.first_uncleanable).await.unwrap();
    assert_eq!(pass.step().unwrap().state, CleaningProgress::Obsolete);
}

#[tokio::test]
async fn a_deleted_segment_does_not_pass_its_timestamp_on() {
    let world = World::new();
    let partition = world.partition_with(|config| config.cleanup_policy.push("compact".into()));
    for (time, key) in [(NOW_MS + 1_000, "a"), (NOW_MS, "b")] {
        put(&partition, time, key).await;
        partition.roll(NOW_MS);
    }
    let pass = world.logs().dirtiest_log(&CleanerSettings::default()).unwrap();
    partition.delete_records(1).await.unwrap();
    world.logs().clean(pass).await;
    partition.apply_retention(Some(NOW_MS + 7 * DAY_MS + 1));
    assert_eq!(partition.offsets().log_start, 2);
}

#[tokio::test]
async fn trimming_does_not_wait_for_a_retention_check_after_a_failed_write() {
    let world = World::new();
    let (partition, pass) = slow_cleaning(&world).await;
    partition.delete_records(9).await.unwrap();
    let store = world.logs().store();
    store.fail_writes(true);
    partition.delete_records(10).await.unwrap_err();
    drop(pass);
    let retention = tokio::spawn(Arc::clone(world.logs()).run_retention(DAY_MS, DAY_MS));
    settle().await;
    store.fail_writes(false);
    let trimmed = async {
        store.health().wait_for(|health| !health.has_failed()).await.unwrap();
        while extents(&world, &partition).len() != 5 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, trimmed).await.unwrap();
    retention.abort();
}
