//! Crashed directories of format 2 that klamm at commit 94646cf could not open, or damaged when it did. Each has the
//! topic `flushed` from an earlier run.

use std::fs;
use std::path::{Path, PathBuf};

use integration::{Klamm, until};

use super::generated::{across_restarts, check_append, check_records, connect, klamm, value};
use super::{COMMITTED, Fixture, PATIENCE, read, topics};

/// Size of the footer of a blob file.
const FOOTER_BYTES: usize = 32;

/// Files with this extension in a directory and below it, sorted: for RocksDB's files, the oldest first.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display())) {
        let path = entry.expect("a directory entry").path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|found| found == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// True if a file with this extension in the directory or below it has these contents.
fn is_kept(directory: &Path, extension: &str, contents: &[u8]) -> bool {
    files(directory, extension).iter().any(|file| fs::read(file).is_ok_and(|found| found == contents))
}

/// Flips a bit in the byte that `at` finds, and returns the new contents of the file.
fn flip(file: &Path, at: impl FnOnce(&[u8]) -> usize) -> Vec<u8> {
    let mut contents = fs::read(file).expect("a readable file");
    let at = at(&contents);
    contents[at] ^= 1;
    fs::write(file, &contents).expect("a writable file");
    contents
}

fn reports_lost_writes(broker: &Klamm) -> bool {
    broker.stderr().lines().any(|line| line.contains("ERROR") && line.contains("writes are missing"))
}

/// `orders` and `other` share a blob file. If the MANIFEST counts its references wrongly, the file is deleted with
/// one of them.
fn recovers_from_a_kill_in_a_flush(name: &str) {
    let fixture = Fixture::unpack(name);
    let mut broker = fixture.serve(&[]);
    let check = |broker: &Klamm| {
        let connection = &mut connect(broker.bootstrap());
        check_records(connection, "flushed", 0..20);
        check_records(connection, "orders", 0..424);
        check_records(connection, "size-900000", 0..1);
    };
    check(&broker);
    let connection = &mut connect(broker.bootstrap());
    check_records(connection, "other", 0..424);
    klamm(&format!("topics --delete --topic other --bootstrap-server {}", broker.bootstrap()));
    until("the deletion", PATIENCE, || {
        topics(connection).iter().all(|(name, _)| name != "other").then_some(())
    });
    check(&broker);
    assert!(broker.terminate().success());
    broker.restart();
    across_restarts(&mut broker, check);
    check_append(&mut connect(broker.bootstrap()), "orders", 424);
    assert!(!reports_lost_writes(&broker));
}

#[test]
fn a_kill_between_the_manifest_writes_of_a_flush_loses_nothing() {
    recovers_from_a_kill_in_a_flush("format-2-killed-in-flush");
}

#[test]
fn a_manifest_that_adds_a_blob_file_twice_loses_nothing() {
    recovers_from_a_kill_in_a_flush("format-2-unopenable");
}

#[test]
fn a_last_batch_that_ends_like_a_blob_footer_loses_nothing() {
    let fixture = Fixture::unpack("format-2-like-a-footer");
    let blob = fs::read(files(fixture.path(), "blob").pop().expect("a blob file")).expect("a readable file");
    // The last byte of the footer is the record's number of headers.
    let sent = [&[b'x'; 5_000], &blob[blob.len() - FOOTER_BYTES..blob.len() - 1]].concat();
    let expected = format!("0 1700000000000 k {}", String::from_utf8_lossy(&sent));
    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| {
        let connection = &mut connect(broker.bootstrap());
        check_records(connection, "flushed", 0..20);
        check_records(connection, "orders", 0..20);
        assert_eq!(read(connection, "files", 0, COMMITTED).records, [expected.as_str()]);
    });
    assert!(!reports_lost_writes(&broker));
}

#[test]
fn unflushed_values_without_damage_are_recovered() {
    let fixture = Fixture::unpack("format-2-unflushed");
    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| {
        for topic in ["flushed", "orders", "other"] {
            check_records(&mut connect(broker.bootstrap()), topic, 0..20);
        }
    });
    assert!(!reports_lost_writes(&broker));
}

#[test]
fn a_flipped_bit_in_an_unflushed_value_is_reported_and_quarantined() {
    let fixture = Fixture::unpack("format-2-unflushed");
    let damaged = value("orders", 10);
    let blob = flip(&files(fixture.path(), "blob").pop().expect("a blob file"), |contents| {
        contents.windows(damaged.len()).position(|bytes| bytes == damaged).expect("the value") + 100
    });
    let wal = fs::read(files(fixture.path(), "log").pop().expect("a WAL file")).expect("a readable file");
    let mut broker = fixture.serve(&[]);
    until("an ERROR about lost writes", PATIENCE, || reports_lost_writes(&broker).then_some(()));
    across_restarts(&mut broker, |broker| {
        let connection = &mut connect(broker.bootstrap());
        check_records(connection, "flushed", 0..20);
        // The two topics were written in turn, `orders` first.
        check_records(connection, "orders", 0..10);
        check_records(connection, "other", 0..10);
        let quarantine = fixture.path().join("quarantine");
        assert!(is_kept(&quarantine, "log", &wal), "the WAL is in quarantine, unchanged");
        assert!(is_kept(&quarantine, "blob", &blob), "the blob file is in quarantine, unchanged");
    });
    check_append(&mut connect(broker.bootstrap()), "orders", 10);
}

#[test]
fn a_live_blob_file_with_a_damaged_footer_is_not_deleted() {
    let fixture = Fixture::unpack("format-2-unflushed");
    let blob = flip(&files(fixture.path(), "blob")[0], |contents| contents.len() - 10);
    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| {
        assert!(is_kept(fixture.path(), "blob", &blob), "the blob file is kept, unchanged");
        for topic in ["orders", "other"] {
            check_records(&mut connect(broker.bootstrap()), topic, 0..20);
        }
    });
}
