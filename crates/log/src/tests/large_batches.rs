//! Batches that are too large for the caches and for a response.

use super::*;
use crate::{LargeBatches, LargeRead, LeasedRead, ReadBudget};

/// Above the limit of the store's cache.
const LARGE_BYTES: usize = 3 << 20;
const UPTO: ReadUpTo = ReadUpTo::HighWatermark;

/// Returns a partition with one record of each size, none of which is in the tail.
async fn filled(world: &World, sizes: &[usize]) -> Arc<Partition> {
    let partition = world.partition_with(|config| config.max_message_bytes = 8 << 20);
    for bytes in sizes {
        append(&partition, BatchBuilder::new().record(NOW_MS, None, Some(&vec![b'r'; *bytes])).build()).await;
    }
    partition.tail.clear();
    partition
}

async fn read(batches: &Arc<LargeBatches>, partition: &Arc<Partition>, offset: i64) -> Option<LeasedRead> {
    let budget = ReadBudget::new(1_000, true);
    let wanted = LargeRead { offset, budget, upto: UPTO, free_bytes: 1_000, leased_bytes: 0 };
    batches.read(partition, wanted).await.unwrap()
}

#[tokio::test]
async fn all_readers_share_one_buffer_before_and_after_the_flush() {
    let world = World::new();
    let partition = filled(&world, &[LARGE_BYTES]).await;
    for _ in 0..2 {
        let first = partition.read(0, 1, true, UPTO).unwrap();
        let second = partition.read(0, 1, true, ReadUpTo::LogEnd).unwrap();
        assert_eq!(first.batches[0].as_ptr(), second.batches[0].as_ptr());

        drop((first, second));
        assert!(partition.read_memory(0, 1, true, UPTO).unwrap().is_none(), "the buffer is freed");
        world.logs().store().flush_and_index();
    }
}

#[tokio::test]
async fn a_read_takes_large_batches_as_far_as_they_fit() {
    let world = World::new();
    let partition = filled(&world, &[10, LARGE_BYTES, 10_000, LARGE_BYTES]).await;
    for _ in 0..2 {
        for (offset, bytes_max, first_batch_bytes, expected) in [
            (0, LARGE_BYTES, usize::MAX, &[0][..]),
            (0, 2 * LARGE_BYTES, 0, &[0, 1, 2]),
            (0, usize::MAX, 0, &[0, 1, 2, 3]),
            (1, 1, LARGE_BYTES, &[]),
            (1, 1, 2 * LARGE_BYTES, &[1]),
        ] {
            let budget = ReadBudget::with_first_batch(bytes_max, first_batch_bytes);
            let read = partition.read_within(offset, budget, UPTO).unwrap();
            let batches = read.batches.iter().flat_map(BatchView::all);
            let offsets: Vec<i64> = batches.map(|batch| batch.unwrap().base_offset()).collect();
            assert_eq!(offsets, expected, "{offset} {budget:?}");
        }

        let reader = world.logs().store().reader().unwrap();
        let next_large =
            |offset, bytes| Some(reader.next_large_extent(partition.id(), offset, bytes)?.base_offset);
        assert_eq!([next_large(0, 0), next_large(1, 0)], [Some(1), Some(1)]);
        assert_eq!([next_large(2, 20_000), next_large(2, 5_000), next_large(4, 0)], [Some(3), None, None]);
        drop(reader);
        world.logs().store().flush_and_index();
    }
}

#[tokio::test]
async fn only_readers_of_other_large_batches_wait_for_memory() {
    let world = World::new();
    let partition = filled(&world, &[LARGE_BYTES, LARGE_BYTES, 10]).await;
    partition.read(2, 1, true, UPTO).unwrap();
    let batches = LargeBatches::new(LARGE_BYTES);
    tokio::time::pause();

    let readers = futures_util::future::join_all((0..5).map(|_| read(&batches, &partition, 0))).await;
    let leases: Vec<_> = readers.into_iter().map(|leased| leased.unwrap().lease.unwrap()).collect();
    assert!(leases.iter().all(|lease| Arc::ptr_eq(lease, &leases[0])));

    assert!(read(&batches, &partition, 1).await.is_none());
    assert!(read(&batches, &partition, 2).await.unwrap().lease.is_none());
    assert!(partition.read(1, 1, true, ReadUpTo::LogEnd).unwrap().len() > LARGE_BYTES, "a follower");

    let (next, ()) = tokio::join!(biased; read(&batches, &partition, 1), async { drop(leases) });
    assert!(next.unwrap().read.len() > LARGE_BYTES);
}

#[tokio::test]
async fn a_response_with_a_lease_does_not_queue_behind_a_reader_that_waits_for_it() {
    let world = World::new();
    let partition = filled(&world, &[LARGE_BYTES; 3]).await;
    let batches = LargeBatches::new(LARGE_BYTES);
    tokio::time::pause();
    let first = read(&batches, &partition, 0).await.unwrap();

    let response = async {
        let budget = ReadBudget::new(1_000, true);
        let leased_bytes = first.read.len();
        let wanted = LargeRead { offset: 1, budget, upto: UPTO, free_bytes: 1_000, leased_bytes };
        assert!(batches.read(&partition, wanted).await.unwrap().is_some());
        drop(first);
    };
    let (other, ()) = tokio::join!(biased; read(&batches, &partition, 2), response);
    assert!(other.is_some(), "the other reader has timed out");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_large_batch_of_an_earlier_process_is_verified_for_sendfile() {
    let mut world = World::new();
    drop(filled(&world, &[LARGE_BYTES]).await);
    world.logs().store().flush_and_index();
    world.reopen();
    let partition = world.logs().get(TOPIC_ID, 0).unwrap();
    let in_place = || partition.read_in_place(0, 1, true, ReadUpTo::LogEnd).unwrap();
    assert!(in_place().is_none());

    world.logs().load(&[(partition.id(), 0, 1)]).unwrap()();
    assert!(in_place().unwrap().1[0].len() > LARGE_BYTES);
}
