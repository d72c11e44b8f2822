//! Reads through the blob index.

#[cfg(target_os = "linux")]
use std::os::unix::fs::FileExt as _;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::location::INDEXED_BYTES_MIN;
use klamm_base::testing;

#[cfg(target_os = "linux")]
const ONE: PartitionId = PartitionId(1);

/// Record batch of five offsets, as far as the store looks into it.
pub(super) fn batch(base_offset: Offset, bytes: usize, filler: u8) -> Bytes {
    let length = u32::try_from(bytes - 12).unwrap();
    let mut batch =
        [&base_offset.to_be_bytes()[..], &length.to_be_bytes(), &[0; 11], &4_u32.to_be_bytes()].concat();
    batch.resize(bytes, filler);
    batch.into()
}

pub(super) fn append(store: &Store, partition: PartitionId, offset: Offset, bytes: usize, filler: u8) {
    let mut ops = WriteBatch::new();
    ops.extent(partition, offset, batch(offset, bytes, filler), None);
    store.commit_blocking(ops, Durability::Process).unwrap();
}

/// Loads the extent that holds an offset, and returns what sendfile would send.
pub(super) fn sent(store: &Store, partition: PartitionId, offset: Offset) -> Option<Bytes> {
    store.load_extents(&[(partition, offset, 1)]).into_iter().for_each(|load| load());
    store.extent_in_file(partition, offset).map(|part| part.read(part.len()).unwrap())
}

fn play(directory: &Path) {
    let random = &mut StdRng::seed_from_u64(testing::seed());
    let mut store = open_idle(directory);
    let mut model: [Vec<Bytes>; 3] = Default::default();
    let (mut found, mut is_indexed) = (0, true);
    for _ in 0..500 * testing::times() {
        let partition = PartitionId(random.random_range(0..3));
        let log = &mut model[partition.0 as usize];
        let key = |at: usize| StoreKey::Extent { partition, base_offset: 5 * i64::try_from(at).unwrap() };
        let at = random.random_range(0..=log.len());
        // Few sizes, so that other records of the same size often take the place of removed ones.
        let (bytes, filler) =
            ([100, 2_000, 9_000, 9_000, 70_000][random.random_range(0..5)], random.random());
        let mut ops = WriteBatch::new();
        match random.random_range(0..40) {
            0..2 => {
                ops.delete_range(&key(at), &key(log.len()));
                log.truncate(at);
            }
            2 => {
                ops.delete_prefix(&KeyPrefix::ExtentsOf { partition });
                log.clear();
            }
            3..6 if at < log.len() => {
                log[at] = batch(5 * i64::try_from(at).unwrap(), bytes, filler);
                ops.put(&key(at), log[at].clone());
            }
            _ => {
                let offset = 5 * i64::try_from(log.len()).unwrap();
                log.push(batch(offset, bytes, filler));
                ops.extent(partition, offset, batch(offset, bytes, filler), None);
            }
        }
        is_indexed &= ops.is_empty();
        store.commit_blocking(ops, Durability::Process).unwrap();
        match random.random_range(0..60) {
            0..8 => {
                store.flush_and_index();
                is_indexed = true;
            }
            8 => {
                store.reclaim().unwrap();
                is_indexed = false;
            }
            step @ 9..11 => {
                if step == 9 {
                    store.close().unwrap();
                }
                drop(store);
                store = open_idle(directory);
            }
            _ => {}
        }
        for _ in 0..5 {
            let partition = PartitionId(random.random_range(0..3));
            let log = &model[partition.0 as usize];
            let offset = random.random_range(0..=5 * log.len());
            let expected = log.get(offset / 5).filter(|extent| extent.len() >= INDEXED_BYTES_MIN);
            let offset = i64::try_from(offset).unwrap();
            let in_file = sent(&store, partition, offset);
            let read = store.reader().unwrap().recent_extent(partition, offset);
            for (extent, is_possible) in [(in_file, FilePart::CAN_PEEK), (read, true)] {
                found += usize::from(extent.is_some());
                let is_right =
                    extent.as_ref() == expected || extent.is_none() && !(is_indexed && is_possible);
                assert!(is_right, "{partition:?} at {offset}");
            }
        }
    }
    assert!(found > 500, "{found}");
}

#[test]
fn the_index_serves_exactly_the_current_extents() {
    play(tempfile::tempdir().unwrap().path());
}

/// tmpfs does not support `RWF_NOWAIT`.
#[cfg(target_os = "linux")]
#[test]
fn the_index_works_on_tmpfs() {
    play(tempfile::tempdir_in("/dev/shm").unwrap().path());
}

#[cfg(target_os = "linux")]
#[test]
fn after_a_crash_extents_are_verified_before_they_are_sent() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_idle(directory.path());
    append(&store, ONE, 0, 10_000, 7);
    append(&store, ONE, 5, 10_000, 8);
    drop(store);
    let store = open_idle(directory.path());
    store.flush_and_index();
    assert!(store.extent_in_file(ONE, 4).is_none(), "it is not verified yet");
    assert_eq!(sent(&store, ONE, 4), Some(batch(0, 10_000, 7)));
    let (name, _) = files(directory.path()).into_iter().find(|(name, _)| name.ends_with(".blob")).unwrap();
    fs::File::options()
        .write(true)
        .open(directory.path().join(name))
        .unwrap()
        .write_all_at(b"x", 15_000)
        .unwrap();
    assert_eq!(sent(&store, ONE, 5), None);
    let reader = store.reader().unwrap();
    assert_eq!(reader.recent_extent(ONE, 5), None);
    assert!(matches!(reader.extents(ONE, 5).next_extent(), Err(StorageError::Damaged(_))));
}

#[cfg(target_os = "linux")]
#[test]
fn a_file_that_was_flushed_long_ago_is_verified_before_it_is_sent() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_idle(directory.path());
    append(&store, ONE, 0, 10_000, 7);
    store.flush_and_index();
    let (name, _) = files(directory.path()).into_iter().find(|(name, _)| name.ends_with(".blob")).unwrap();
    let file = fs::File::options().write(true).open(directory.path().join(name)).unwrap();
    file.write_all_at(b"x", 5_000).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_mins(2)).unwrap();
    assert_eq!(sent(&store, ONE, 0), None);
}

#[cfg(target_os = "linux")]
#[test]
fn responses_hold_no_more_files_than_the_budget() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_idle(directory.path());
    let rocks = store.shared.database.rocks().unwrap();
    let budget = i64::try_from(options::index_descriptors()).unwrap();
    for file in 0..=budget {
        append(&store, ONE, 5 * file, 9_000, 1);
        rocks.flush().unwrap();
    }
    store.flush_and_index();
    let hold = |file| sent(&store, ONE, 5 * file).and_then(|_| store.extent_in_file(ONE, 5 * file));
    let mut held: Vec<_> = (0..budget).map(|file| hold(file).unwrap()).collect();
    assert!(hold(budget).is_none());
    assert_eq!(extents(&store, ONE, 5 * budget).len(), 1, "RocksDB still reads it");
    held.pop();
    assert!(hold(budget).is_some());
}

#[test]
fn only_sequential_reads_read_ahead_and_nothing_is_sent_unverified() {
    let (directory, partition) = (tempfile::tempdir().unwrap(), PartitionId(1));
    let store = open_idle(directory.path());
    (0..12).for_each(|number| append(&store, partition, 5 * number, 10_000, 7));
    store.flush_and_index();
    drop(store);
    let store = open_idle(directory.path());
    let rocks = store.shared.database.rocks().unwrap();
    let index = rocks.index().unwrap();
    for (offset, expected) in [(0, &[][..]), (45, &[]), (10, &[20, 25]), (20, &[30, 35])] {
        index.load(&rocks, &[(partition, offset, 20_000)]);
        assert_eq!(index.requested(), expected, "after a read at {offset}");
        assert!(expected.iter().all(|offset| store.extent_in_file(partition, *offset).is_none()));
    }
}

#[test]
fn a_wal_that_does_not_fit_into_memory_is_not_read() {
    let directory = tempfile::tempdir().unwrap();
    append(&open_idle(directory.path()), PartitionId(1), 0, 100_000, 7);
    let check = |limit| crate::opening::check_memory(directory.path(), Some(limit));
    assert!(check(90_000).unwrap_err().to_string().contains("may use 90000 bytes"));
    check(200_000).unwrap();
}

/// Like [`batch`], with the magic number and the CRC of format v2.
fn batch_with_crc(base_offset: Offset, bytes: usize) -> Vec<u8> {
    let mut batch = batch(base_offset, bytes, 7).to_vec();
    batch[16] = 2;
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch
}

#[test]
fn an_appended_extent_is_indexed_only_if_the_file_has_the_bytes_that_its_crcs_describe() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_idle(directory.path());
    let intact = [batch_with_crc(0, 16_000), batch_with_crc(5, 200), batch_with_crc(10, 300_000)];
    let mut changed = intact.clone();
    changed[2][100_000] ^= 1;

    let mut ops = WriteBatch::new();
    for (partition, batches) in [(PartitionId(1), &intact), (PartitionId(2), &changed)] {
        for (offset, batch) in (0..).step_by(5).zip(batches) {
            ops.extent(partition, offset, batch.clone().into(), None);
        }
    }
    store.commit_blocking(ops, Durability::Process).unwrap();
    store.flush_and_index();

    let reader = store.reader().unwrap();
    assert_eq!(reader.recent_extent(PartitionId(1), 5), Some(intact.concat().into()));
    assert_eq!(reader.recent_extent(PartitionId(2), 5), None);
    assert_eq!(reader.extents(PartitionId(2), 5).next_extent().unwrap(), Some((0, &changed.concat()[..])));
}
