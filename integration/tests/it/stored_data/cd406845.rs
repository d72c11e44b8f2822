//! The state that commit cd406845 added to format 3. `data/make-cd406845` makes the archives, and says what each one
//! contains.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use integration::cluster::Cluster;
use integration::http::get;
use klamm_base::clock::Clock;
use klamm_base::meta_properties::StoreOptions;
use klamm_log::{LogManager, LogSettings, ReadUpTo};
use klamm_protocol::batch::BatchView;
use klamm_storage::Store;

use super::Fixture;
use super::format_3::{ADMIN, check_backup, check_revocation, restore, visible_to};
use super::generated::{
    FIRST_TIMESTAMP, REPLICATED, check_cluster, check_records, check_share_group, check_stopped, connect,
    klamm, prepare_cluster, value,
};

const DAY_MS: i64 = 86_400_000;

/// The sorted entries of a directory, which has this many.
pub(super) fn entries<const COUNT: usize>(directory: &Path) -> [PathBuf; COUNT] {
    let found = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut found: Vec<_> = found.collect();
    found.sort_unstable();
    found.try_into().expect("the number of entries")
}

#[test]
fn a_stopped_directory_opens_with_batches_of_all_sizes() {
    check_stopped(&Fixture::unpack("cd406845-stopped"));
}

#[test]
fn a_share_group_gets_only_what_it_has_not_finished() {
    check_share_group(&Fixture::unpack("cd406845-granted"));
}

#[test]
fn users_and_rules_that_are_no_longer_in_the_options_are_revoked() {
    check_revocation(&Fixture::unpack("cd406845-granted"));
}

#[test]
fn a_user_and_a_rule_that_are_still_in_the_options_stay() {
    let fixture = Fixture::unpack("cd406845-granted");
    let broker = fixture.serve(&[ADMIN[0], ADMIN[1], "--user=bob:bob-secret", "--allow=bob: read private"]);
    assert_eq!(visible_to(&broker, "bob").as_deref(), Some("private"));
    assert_eq!(visible_to(&broker, "alice"), None);
    // Shows that the archive has the revoked user.
    let log = broker.stderr();
    assert!(
        log.lines().any(|line| ["WARN", "removed user", "alice", "correct --user"]
            .iter()
            .all(|part| line.contains(part))),
        "{log}"
    );
}

#[test]
fn the_newest_backup_is_restored() {
    check_backup(&Fixture::unpack("cd406845-backups"));
}

#[test]
fn an_older_backup_is_restored_and_the_series_continues() {
    let backups = Fixture::unpack("cd406845-backups");
    let (location, manifests) = (backups.path().display(), backups.path().join("manifests"));
    let [older, newer] =
        entries(&manifests).map(|file| file.file_stem().expect("an id").to_string_lossy().into_owned());
    let restored = restore(&format!("{location} --id {older}"));
    let broker = restored.serve(&[]);
    check_records(&mut connect(broker.bootstrap()), "orders", 0..20);
    // Deleting the older backup must leave the files that the newer one shares.
    klamm(&format!(
        "backup {location} --keep 2 --take-over {newer} --bootstrap-server {}",
        broker.bootstrap()
    ));
    let list = klamm(&format!("backup {location} --list"));
    assert!(list.contains(&newer) && !list.contains(&older), "{list}");
    klamm(&format!("backup {location} --verify --id {newer}"));
}

fn check_batches(batches: Vec<u8>, topic: &str, offsets: Range<u16>) {
    let mut found = Vec::new();
    for batch in BatchView::all(&Bytes::from(batches)) {
        let batch = batch.expect("a whole batch");
        let records = batch.records().expect("records").map(|record| record.expect("a record"));
        found.extend(records.map(|record| (record.offset, record.value.expect("a value").to_vec())));
    }
    assert!(found.into_iter().eq(offsets.map(|offset| (i64::from(offset), value(topic, offset)))), "{topic}");
}

fn await_preserved(cluster: &mut Cluster) {
    cluster.until("the metrics of the stray and of the copy", |cluster| {
        let metrics = get(&format!("{}/metrics", cluster.node(3).admin_url()))?.body;
        let expected = ["kafka_log_stray_partitions 1", "kafka_log_committed_truncations 1"];
        expected.iter().all(|expected| metrics.lines().any(|line| line == *expected)).then_some(())
    });
}

#[test]
fn a_stray_log_and_truncated_records_are_kept_until_they_expire() {
    let mut cluster = prepare_cluster(&Fixture::unpack("cd406845-preserved"));
    // By the real clock, both have expired.
    cluster.node_mut(3).options.push(format!("--override=log.initial.task.delay.ms={DAY_MS}"));
    cluster.launch_all(3);
    check_cluster(&mut cluster, &REPLICATED);
    cluster.await_in_sync("diverged");
    check_records(&mut cluster.routes().leader("diverged", 0).expect("a leader"), "diverged", 0..20);
    await_preserved(&mut cluster);
    cluster.terminate(3);

    // No request reads a stray.
    let data = cluster.node(3).data();
    let store = Store::open(&data, &StoreOptions { node_id: 3, cluster_id: None }).expect("the store");
    let logs = LogManager::open(store.clone(), Clock::system(), LogSettings::default()).expect("the logs");
    logs.set_preserve_ms(3 * DAY_MS);
    logs.apply_retention_at(FIRST_TIMESTAMP + 3 * DAY_MS);
    let strays = logs.strays();
    assert_eq!(strays.iter().map(|stray| stray.name()).collect::<Vec<_>>(), ["gone-0"]);
    let read = strays[0].read(0, usize::MAX, true, ReadUpTo::LogEnd).expect("the stray's batches");
    check_batches(read.batches.concat(), "gone", 0..20);

    let [copy] = entries(&data.join("truncated"));
    let [segment] = entries(&copy.join("diverged-0"));
    check_batches(fs::read(&segment).expect("the segment"), "diverged", 20..25);
    let printed = klamm(&format!("dump-log --print-data-log --files {}", segment.display()));
    assert_eq!(printed.matches("payload: <diverged 2").count(), 5);

    logs.apply_retention_at(FIRST_TIMESTAMP + 4 * DAY_MS);
    assert!(logs.strays().is_empty() && !copy.exists());
    store.close().expect("a closed store");
}
