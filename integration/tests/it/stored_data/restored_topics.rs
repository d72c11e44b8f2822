//! The backups of earlier commits as sources of `klamm restore --topic`.

use std::ops::Range;

use integration::Klamm;

use super::cd406845::entries;
use super::generated::{FIRST_TIMESTAMP, connect, klamm, try_klamm, value};
use super::{COMMITTED, Fixture, committed, configured, read, text};

/// Checks that `target` has the records that `saved` had at these offsets, numbered from 0.
fn check_records(broker: &Klamm, saved: &str, target: &str, offsets: Range<u16>) {
    let mut expected = Vec::new();
    for (index, offset) in offsets.enumerate() {
        let timestamp = FIRST_TIMESTAMP + i64::from(offset);
        expected.push(format!("{index} {timestamp} k {}", text(Some(&value(saved, offset)))));
    }
    assert_eq!(read(&mut connect(broker.bootstrap()), target, 0, COMMITTED).records, expected, "{target}");
}

fn check_position(broker: &Klamm, topic: &str, offset: i64) {
    let found = committed(&mut connect(broker.bootstrap()), "billing");
    assert_eq!(found, [(topic.to_owned(), 0, offset, String::new())]);
}

fn ids<const COUNT: usize>(backups: &Fixture) -> [String; COUNT] {
    let manifests = entries(&backups.path().join("manifests"));
    manifests.map(|file| file.file_stem().expect("an id").to_string_lossy().into_owned())
}

#[test]
fn topics_come_back_from_the_backups_of_cd406845() {
    let backups = Fixture::unpack("cd406845-backups");
    let broker = Klamm::spawn(&[]);
    let restore = format!("restore {} -b {}", backups.path().display(), broker.bootstrap());

    let [older, newer] = ids(&backups);
    klamm(&format!("{restore} --id {newer} --topic orders --topic plain"));
    check_records(&broker, "orders", "orders", 3..25);
    check_records(&broker, "plain", "plain", 0..20);
    check_position(&broker, "orders", 12);
    let settings = configured(&mut connect(broker.bootstrap()), "plain");
    assert_eq!(settings, [("retention.ms".to_owned(), "-1".to_owned())]);

    klamm(&format!("{restore} --id {older} --topic orders --as older"));
    check_records(&broker, "orders", "older", 0..20);
}

#[test]
fn topics_come_back_from_a_backup_of_c87f42cc() {
    let backup = Fixture::unpack("c87f42cc-backup");
    let broker = Klamm::spawn(&[]);

    let [id] = ids(&backup);
    let source = format!("{} --id {id}", backup.path().display());
    klamm(&format!("restore {source} --topic orders --topic plain -b {}", broker.bootstrap()));
    check_records(&broker, "orders", "orders", 3..25);
    check_records(&broker, "plain", "plain", 0..20);
    check_position(&broker, "orders", 12);
}

#[test]
fn a_topic_comes_back_from_the_named_side_of_a_fork_of_c58673b7() {
    let backups = Fixture::unpack("c58673b7-forked-backups");
    let broker = Klamm::spawn(&[]);
    let restore = format!("restore {} -b {} --topic orders", backups.path().display(), broker.bootstrap());

    let undecided = try_klamm(&restore);
    assert!(String::from_utf8_lossy(&undecided.stderr).contains("--id"), "{undecided:?}");
    assert!(!undecided.status.success());

    let [_, of_copy, _] = ids(&backups);
    klamm(&format!("{restore} --id {of_copy}"));
    check_records(&broker, "orders", "orders", 0..22);
    check_position(&broker, "orders", 15);
}

#[test]
fn a_tiered_topic_comes_back_from_a_backup_of_c58673b7_and_its_bucket() {
    let fixture = Fixture::unpack("c58673b7-tiered-backup");
    let own_bucket = Fixture::empty();
    let broker = Klamm::spawn(&[&format!("--remote={}", own_bucket.path().display())]);

    let root = fixture.path().display();
    let [manifest] = entries(&fixture.path().join("backup/manifests"));
    let id = manifest.file_stem().expect("an id").to_string_lossy();
    let source = format!("{root}/backup --id {id} --remote {root}/bucket");
    klamm(&format!("restore {source} --topic orders -b {}", broker.bootstrap()));
    check_records(&broker, "orders", "orders", 3..25);
    check_position(&broker, "orders", 12);
}
