//! Deletions during a throttled cleaning.

use super::*;
use klamm_base::testing::PATIENCE;

/// Returns a log of 24 records in eight extents, and a cleaning of it that takes a day for each step.
async fn slow_cleaning(world: &World) -> (Arc<Partition>, Pass) {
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
    let mut state = PassState::GoesOn;
    while state == PassState::GoesOn {
        state = pass.step().unwrap().state;
        let start = partition.offsets().log_start + 1;
        assert_eq!(partition.delete_records(start).await.unwrap(), start);
    }
    assert_eq!(state, PassState::Finished);
}

#[tokio::test]
async fn a_full_disk_does_not_wait_for_a_throttled_cleaning() {
    let world = World::new();
    let (partition, pass) = slow_cleaning(&world).await;
    let logs = Arc::clone(world.logs());
    let cleaning = tokio::spawn(async move { logs.clean(pass).await });
    let now_ms = world.clock.steady_ms();
    let ended = async {
        while world.logs().cleaner.throttle.lock().pass(0, 1.0, now_ms) == now_ms {
            tokio::task::yield_now().await;
        }
        partition.delete_records(21).await.unwrap();
        assert_eq!(extents(&world, &partition).len(), 8, "the cleaning has the turn");
        world.logs().store().set_free_bytes(0);
        world.logs().store().look_at_space();
        world.clock.advance(THROTTLED_CHECK_MS);
        cleaning.await.unwrap();
    };
    tokio::time::timeout(PATIENCE, ended).await.unwrap();
    partition.flush().unwrap();
    assert_eq!(extents(&world, &partition).len(), 1);
}
