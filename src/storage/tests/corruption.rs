//! Starts after corruption: a loss is always noticed, and the files that had the data are kept.

use super::reads::append;
use super::*;
use crate::storage::commits::Tally;

const ONE: PartitionId = PartitionId(1);

/// Contents of all files of a data directory.
fn image(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let read = |(name, _): (String, u64)| Some((name.clone(), fs::read(directory.join(name)).ok()?));
    files(directory).into_iter().filter_map(read).collect()
}

fn restore(image: &BTreeMap<String, Vec<u8>>) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("store")).unwrap();
    image.iter().for_each(|(name, bytes)| fs::write(directory.path().join(name), bytes).unwrap());
    directory
}

/// Files after a kill: two flushed extents, and two in the WAL, of which the first is fsynced.
fn killed() -> BTreeMap<String, Vec<u8>> {
    let directory = tempfile::tempdir().unwrap();
    let store = open_idle(directory.path());
    let mut ops = Ops::new();
    ops.put(&Key::BootId, b"this one".to_vec());
    store.commit_blocking(ops, Durability::Disk).unwrap();
    for offset in [0, 5] {
        append(&store, ONE, offset, 2_000, 1);
        store.shared.database.rocks().unwrap().flush().unwrap();
    }
    append(&store, ONE, 10, 40, 2);
    store.commit_blocking(Ops::new(), Durability::Disk).unwrap();
    append(&store, ONE, 15, 40, 3);
    drop(store);
    image(directory.path())
}

#[test]
fn no_flipped_bit_in_the_wal_or_the_manifest_loses_a_write_silently() {
    let killed = killed();
    let whole = extents(&open_idle(restore(&killed).path()), ONE, 0);
    assert_eq!(whole.len(), 4);
    let (mut losses, mut refusals) = (0, 0);
    for (name, bytes) in killed.iter().filter(|(name, _)| name.ends_with(".log") || name.contains("MANIFEST"))
    {
        // Bit 6 of a length makes a record end after the file, which looks like a torn tail.
        for at in 0..bytes.len() {
            let mut flipped = killed.clone();
            flipped.get_mut(name).unwrap()[at] ^= 0x40;
            let directory = restore(&flipped);
            let store = match open(directory.path()) {
                Ok(store) => store,
                Err(error) => {
                    assert!(matches!(error, StorageError::Damaged(_)), "{name} at {at}: {error}");
                    assert!(image(directory.path()) == flipped, "{name} at {at}: files were changed");
                    refusals += 1;
                    continue;
                }
            };
            let found = extents(&store, ONE, 0);
            assert!(whole.starts_with(&found), "{name} at {at}");
            if found == whole {
                continue;
            }
            losses += 1;
            assert_eq!(store.get(&Key::BootId).unwrap(), None, "{name} at {at}");
            assert!(found.len() == 3 || store.has_lost_synced_writes(), "{name} at {at}");
            let after = image(directory.path());
            for (file, bytes) in flipped.iter().filter(|(file, _)| file.starts_with("store/0")) {
                assert!(after.values().any(|kept| kept == bytes), "{name} at {at}: {file} is gone");
            }
        }
    }
    assert!(losses > 100 && refusals > 100, "{losses} losses, {refusals} refusals");
}

#[tokio::test]
async fn a_loss_of_fsynced_writes_is_remembered_until_it_is_cleared() {
    let mut killed = killed();
    killed.iter_mut().find(|(name, _)| name.ends_with(".log")).unwrap().1.truncate(50);
    let directory = restore(&killed);
    for _ in 0..2 {
        assert!(open_idle(directory.path()).has_lost_synced_writes());
    }
    open_idle(directory.path()).clear_lost_synced_writes().await.unwrap();
    assert!(!open_idle(directory.path()).has_lost_synced_writes());
}

#[test]
fn a_kill_is_no_loss_but_a_missing_commit_file_is_an_unclean_shutdown() {
    let mut killed = killed();
    for is_clean in [true, false] {
        let directory = restore(&killed);
        let store = open_idle(directory.path());
        assert_eq!(store.get(&Key::BootId).unwrap().is_some(), is_clean);
        assert!(!store.has_lost_synced_writes() && !directory.path().join("quarantine").exists());
        assert_eq!(extents(&store, ONE, 0).len(), 4);
        killed.remove("last-commit");
    }
}

#[test]
fn a_gap_between_commits_is_refused() {
    let directory = restore(&killed());
    let db = rocksdb::DB::open(&options::on_disk(true).unwrap(), directory.path().join("store")).unwrap();
    db.merge(internal_key::COMMITS, Tally { last: 100, count: 1 }.encode()).unwrap();
    drop(db);
    let refused = error(open(directory.path())).to_string();
    assert!(refused.contains("of 100 commits"), "{refused}");
}
