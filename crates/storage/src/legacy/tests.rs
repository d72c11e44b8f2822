//! Recovery of directories that are written here with format 2's options. The integration tests have real ones.
#![expect(clippy::unwrap_used, reason = "tests")]

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rocksdb::Options;

use super::log_file::LogFileReader;
use super::*;
use crate::Store;
use klamm_base::meta_properties::StoreOptions;
use klamm_base::testing;
use klamm_base::types::PartitionId;

const EXTENTS: u8 = 6;

fn key(number: u8) -> StoreKey {
    StoreKey::Extent { partition: PartitionId(1), base_offset: number.into() }
}

/// Every value ends like a finished blob file.
fn value(number: u8) -> Vec<u8> {
    [vec![number; 9_000], encoding::blob_footer(1)].concat()
}

/// Creates a format 2 directory as left by a killed process. The first two extents are flushed.
fn killed() -> tempfile::TempDir {
    let (running, killed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let properties = directory::claim(killed.path(), &StoreOptions::default()).unwrap();
    let properties = properties.render().replace("klamm.format=3", "klamm.format=2");
    fs::write(killed.path().join("meta.properties"), &properties).unwrap();
    let options = "create_if_missing=true;track_and_verify_wals=true;recycle_log_file_num=4;enable_blob_files=true;\
        min_blob_size=4096;enable_blob_direct_write=true;allow_concurrent_memtable_write=false;compression=kNoCompression";
    let db = DB::open(&Options::default().get_options_from_string(options).unwrap(), running.path()).unwrap();
    db.put(StoreKey::MetaProperties.encode(), properties).unwrap();
    db.put(StoreKey::BootId.encode(), boot_id()).unwrap();
    for number in 0..EXTENTS {
        db.put(key(number).encode(), value(number)).unwrap();
        if number == 1 {
            db.flush().unwrap();
        }
    }
    fs::create_dir(store_path(killed.path())).unwrap();
    for file in entries(running.path()).unwrap() {
        fs::copy(&file, store_path(killed.path()).join(file.file_name().unwrap())).unwrap();
    }
    killed
}

/// Opens a directory, and returns the number of extents and whether it has lost fsynced writes.
fn recovered(directory: &Path) -> (u8, bool) {
    let store = Store::open(directory, &StoreOptions::default()).unwrap();
    store.reclaim().unwrap();
    let found: Vec<_> = (0..EXTENTS).filter_map(|number| store.get(&key(number)).unwrap()).collect();
    assert!((0..).zip(&found).all(|(number, found)| *found == value(number)));
    assert_eq!(store.get(&StoreKey::BootId).unwrap(), None, "it counts as an unclean shutdown");
    (u8::try_from(found.len()).unwrap(), store.has_lost_synced_writes())
}

fn last(directory: &Path, extension: &str) -> PathBuf {
    numbered(&store_path(directory), extension).unwrap().pop_last().unwrap().1
}

fn flip(file: &Path, from_end: usize) -> Vec<u8> {
    let mut bytes = fs::read(file).unwrap();
    let at = bytes.len() - from_end;
    bytes[at] ^= 1;
    fs::write(file, &bytes).unwrap();
    bytes
}

#[test]
fn unflushed_values_are_recovered_once() {
    let directory = killed();
    for _ in 0..2 {
        assert_eq!(recovered(directory.path()), (EXTENTS, false));
    }
    assert_eq!(entries(&quarantine::path(directory.path())).unwrap().len(), 1);
}

#[test]
fn corruption_is_reported_and_its_file_is_kept() {
    for (extension, from_end) in [("blob", 15_000), ("log", 60)] {
        let directory = killed();
        let file = last(directory.path(), extension);
        let bytes = flip(&file, from_end);
        assert_eq!(recovered(directory.path()), (EXTENTS - 2, true), "{extension}");
        let kept = quarantine::path(directory.path()).join("upgrade-1").join(file.file_name().unwrap());
        assert!(fs::read(kept).unwrap() == bytes);
    }
}

/// The last step is undone, as by a kill before it.
#[test]
fn a_repeated_recovery_writes_nothing_twice() {
    let directory = killed();
    recovered(directory.path());
    let quarantine = quarantine::path(directory.path());
    fs::rename(quarantine.join("upgrade-1"), quarantine.join(PENDING)).unwrap();
    let rocks = RocksDatabase::open(directory.path(), false, None).unwrap();
    let written = [0, 1].map(|_| {
        let before = rocks.written();
        replay(directory.path(), &quarantine.join(PENDING), &rocks).unwrap();
        rocks.written() - before
    });
    assert_eq!(written, [u64::from(EXTENTS) - 2, 0]);
}

#[test]
fn a_recovery_without_room_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let refused = check_space(directory.path(), 1 << 60).unwrap_err().to_string();
    assert!(refused.contains("needs 1.00 EiB"), "{refused}");
}

#[test]
fn a_tool_that_only_reads_keeps_the_format() {
    let directory = tempfile::tempdir().unwrap();
    let properties = directory::claim(directory.path(), &StoreOptions::default()).unwrap();
    let properties = properties.render().replace("klamm.format=3", "klamm.format=2");
    fs::write(directory.path().join("meta.properties"), &properties).unwrap();
    let db = DB::open(&options::on_disk(true).unwrap(), store_path(directory.path())).unwrap();
    db.put(StoreKey::MetaProperties.encode(), properties).and_then(|()| db.flush()).unwrap();
    drop(db);
    let store = Store::open_without_threads(directory.path(), &StoreOptions::default(), None).unwrap();
    assert!(!directory::has_current_format(directory.path()).unwrap());
    store.commit_blocking(crate::WriteBatch::new(), Durability::Process).unwrap();
    assert!(directory::has_current_format(directory.path()).unwrap());
}

#[test]
fn a_torn_tail_is_not_corruption() {
    let directory = killed();
    let wal = File::options().write(true).open(last(directory.path(), "log")).unwrap();
    wal.set_len(wal.metadata().unwrap().len() - 5).unwrap();
    assert_eq!(recovered(directory.path()), (EXTENTS - 1, false));
}

/// Format 2's recovery was killed after each of its steps.
#[test]
fn an_interrupted_recovery_of_format_2_is_completed() {
    for steps in 1..=5 {
        let directory = killed();
        let store = store_path(directory.path());
        let (wal, blob) = (last(directory.path(), "log"), last(directory.path(), "blob"));
        let (number, end) = (number_of(&blob, "blob").unwrap(), fs::metadata(&blob).unwrap().len());
        fs::copy(&wal, wal.with_extension("incomplete")).unwrap();
        if steps > 1 {
            fs::write(store.join(ADOPTING), format!("{number} 4 {} {end}\n", end - 30)).unwrap();
        }
        if steps > 2 {
            fs::rename(wal.with_extension("incomplete"), wal.with_extension("adopted")).unwrap();
            fs::remove_file(&wal).unwrap();
        }
        if steps > 3 {
            fs::rename(wal.with_extension("adopted"), &wal).unwrap();
        }
        if steps > 4 {
            // RocksDB replays the references into an SST file, and deletes the file if it ends like a finished one.
            let bytes = fs::read(&blob).unwrap();
            drop(DB::open(&options::on_disk(true).unwrap(), &store).unwrap());
            fs::write(&blob, bytes).unwrap();
        }
        assert_eq!(recovered(directory.path()), (EXTENTS, false), "after step {steps}");
    }
}

#[test]
fn mutated_edits_and_batches_are_decoded_or_refused() {
    let random = &mut StdRng::seed_from_u64(testing::seed());
    let directory = killed();
    let store = store_path(directory.path());
    let current = fs::read_to_string(store.join(manifest::CURRENT)).unwrap();
    let wal = last(directory.path(), "log");
    let is_edit: fn(&[u8]) -> bool = |record| manifest::ManifestEdit::decode(record).is_some();
    let is_batch: fn(&[u8]) -> bool = |record| wal::changes(record).is_some();
    for (file, decodes) in [(store.join(current.trim()), is_edit), (wal, is_batch)] {
        let mut reader = LogFileReader::new(File::open(&file).unwrap(), number_of(&file, "log").unwrap_or(0));
        let (mut record, mut refused) = (Vec::new(), 0);
        while reader.read(&mut record).unwrap() {
            assert!(decodes(&record));
            for _ in (0..2_000 * testing::times()).filter(|_| !record.is_empty()) {
                let mut mutated = record[..random.random_range(1..=record.len())].to_vec();
                let at = random.random_range(0..mutated.len());
                mutated[at] = random.random();
                refused += u32::from(!decodes(&mutated));
            }
        }
        assert!(refused > 1_000, "{refused}");
    }
}
