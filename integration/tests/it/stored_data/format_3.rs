//! Data that klamm wrote at commit f31961a7, in format 3. `data/make-format-3` makes all archives but `killed`, and
//! says what each one contains.

use std::fs;
use std::ops::Range;

use integration::cluster::Cluster;
use integration::committed::{FETCH_VERSION, request};
use integration::{Klamm, until};

use super::generated::{
    FIRST_TIMESTAMP, REPLICATED, across_restarts, await_high_watermark, check_append, check_billing,
    check_cluster, check_dump, check_lab_snapshots, check_records, check_share_group, check_stopped, connect,
    klamm, start_cluster, topics_of,
};
use super::{COMMITTED, Examples, Fixture, PATIENCE, check, configured, offset_at, read, schemas, topics};

/// Options that turn logins and ACLs on.
pub(super) const ADMIN: [&str; 2] = ["--user=admin:admin-secret", "--allow=admin: all"];
/// Must match the stored `__remote_log_metadata`.
const METADATA_PARTITIONS: &str = "--override=rlmm.config.remote.log.metadata.topic.num.partitions=2";
pub(super) const CENTURY_MS: &str = "3153600000000";
/// Timestamp that asks ListOffsets for the first local offset.
const EARLIEST_LOCAL: i64 = -4;

/// The same clients wrote this directory as that of format 1. The last 40 records of `kept` are only in the WAL.
#[test]
fn a_killed_directory_opens_with_all_data() {
    let fixture = Fixture::unpack("format-3-killed");
    let examples = Examples {
        list: "format-3-killed.txt",
        kept: 45,
        new_group: &[("plain", 0, 500, ""), ("plain", 1, 160, ""), ("tx", 1, 66, "")],
    };
    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| check(broker.bootstrap(), &examples));
    check_append(&mut connect(broker.bootstrap()), "kept", 45);
}

#[test]
fn a_stopped_directory_opens_with_batches_of_all_sizes() {
    check_stopped(&Fixture::unpack("format-3-stopped"));
}

#[test]
fn a_share_group_gets_only_what_it_has_not_finished() {
    check_share_group(&Fixture::unpack("format-3-granted"));
}

#[test]
fn saved_lab_snapshots_load() {
    check_lab_snapshots(&Fixture::unpack("format-3-snapshots"));
}

#[test]
fn a_dump_can_be_seeded() {
    check_dump(&Fixture::unpack("format-3-dump"));
}

#[test]
fn three_nodes_keep_the_topics_from_before_and_after_their_metadata_snapshot() {
    check_snapshotted_cluster(&Fixture::unpack("format-3-cluster"));
}

/// Checks what `cluster` of the generator wrote, while each node restarts in turn.
pub(super) fn check_snapshotted_cluster(fixture: &Fixture) {
    let replicated = [REPLICATED.as_slice(), &["newer"]].concat();
    let unreplicated = ["only-on-1", "only-on-2", "only-on-3"];
    let all = [replicated.as_slice(), &unreplicated].concat();
    let expected: Vec<_> = all.iter().map(|topic| ((*topic).to_owned(), 1)).collect();
    let check_nodes = |cluster: &mut Cluster| {
        check_cluster(cluster, &replicated);
        for (id, topic) in (1..).zip(unreplicated) {
            let connection = &mut connect(&cluster.node(id).address());
            await_high_watermark(connection, topic);
            check_records(connection, topic, 0..20);
            assert_eq!(topics(connection), expected, "node {id}");
        }
    };
    let mut cluster = start_cluster(fixture);
    check_nodes(&mut cluster);
    for id in 1..=3 {
        assert!(cluster.node(id).log_text().contains("metadata snapshot loaded"), "node {id}");
        cluster.terminate(id);
        cluster.launch(id);
        cluster.await_brokers();
        check_nodes(&mut cluster);
    }
    for topic in all {
        check_append(&mut cluster.routes().leader(topic, 0).expect("a leader"), topic, 20);
    }
}

#[test]
fn the_registry_has_its_schemas_settings_and_deletions() {
    let fixture = Fixture::unpack("format-3-schemas");
    let mut broker = fixture.serve(&[&schemas::option()]);
    across_restarts(&mut broker, schemas::check);
    schemas::check_next_id(&broker, false);
}

/// Topics that a user sees; `None` if the login fails.
pub(super) fn visible_to(broker: &Klamm, user: &str) -> Option<String> {
    topics_of(broker, "SCRAM-SHA-256", user, &format!("{user}-secret"))
}

#[test]
fn users_and_rules_that_are_no_longer_in_the_options_are_revoked() {
    check_revocation(&Fixture::unpack("format-3-granted"));
}

/// Starts without bob, and without the rule for alice.
pub(super) fn check_revocation(fixture: &Fixture) {
    let mut broker = fixture.serve(&[ADMIN.as_slice(), &["--user=alice:alice-secret"]].concat());
    across_restarts(&mut broker, |broker| {
        assert_eq!(visible_to(broker, "bob"), None);
        assert_eq!(topics_of(broker, "SCRAM-SHA-512", "bob", "bob-secret"), None);
        assert_eq!(visible_to(broker, "alice").as_deref(), Some(""));
        assert_eq!(visible_to(broker, "carol").as_deref(), Some("private"));
    });
}

/// Also shows that the users and rules that the previous test misses are in the archive.
#[test]
fn nothing_is_revoked_without_granted_json() {
    let fixture = Fixture::unpack("format-3-granted");
    fs::remove_file(fixture.path().join("granted.json")).expect("granted.json");
    let broker = fixture.serve(&ADMIN);
    assert_eq!(visible_to(&broker, "alice").as_deref(), Some("jobs"));
    assert_eq!(visible_to(&broker, "bob").as_deref(), Some("private"));
    assert_eq!(topics_of(&broker, "SCRAM-SHA-512", "bob", "bob-secret").as_deref(), Some("private"));
}

#[test]
fn users_and_rules_of_granted_json_are_still_revoked_after_a_restore() {
    let (fixture, scratch) = (Fixture::unpack("format-3-granted"), Fixture::empty());
    let broker =
        fixture.serve(&[ADMIN.as_slice(), &["--user=bob:bob-secret", "--allow=bob: read jobs"]].concat());
    assert!(!fixture.path().join("granted.json").exists());
    let (login, backup) = (tempfile::NamedTempFile::new().expect("a file"), scratch.path().join("backup"));
    let properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
        org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" password=\"admin-secret\";";
    fs::write(&login, properties).expect("written properties");
    let options =
        format!("--bootstrap-server {} --command-config {}", broker.bootstrap(), login.path().display());
    klamm(&format!("backup {} {options}", backup.display()));
    assert!(
        !klamm(&format!("configs --describe --entity-type brokers --entity-default {options}"))
            .contains("granted")
    );
    let restored = restore(&backup.display().to_string());
    let mut broker = restored.serve(&[ADMIN.as_slice(), &["--user=bob:bob-secret"]].concat());
    assert_eq!(visible_to(&broker, "bob").as_deref(), Some(""));
    broker.terminate();
    let broker = restored.serve(&ADMIN);
    assert_eq!(visible_to(&broker, "bob"), None);
    assert_eq!(visible_to(&broker, "carol").as_deref(), Some("private"));
}

/// Runs `klamm restore` with these arguments into a new directory.
pub(super) fn restore(source: &str) -> Fixture {
    let restored = Fixture::empty();
    klamm(&format!("restore {source} --data-dir {}", restored.path().display()));
    restored
}

/// Checks what `fill_beside_orders` of the generator wrote, with these offsets in its two topics.
fn check_filled(broker: &Klamm, orders: Range<u16>, plain: Range<u16>) {
    let connection = &mut connect(broker.bootstrap());
    let mut found = topics(connection);
    found.retain(|(topic, _)| topic != "__remote_log_metadata");
    assert_eq!(found, ["_schemas", "orders", "plain"].map(|topic| (topic.to_owned(), 1)));
    check_records(connection, "orders", orders);
    check_records(connection, "plain", plain);
    assert_eq!(offset_at(connection, "orders", 0, FIRST_TIMESTAMP + 12), 12, "by time");
    assert_eq!(configured(connection, "plain"), [("retention.ms".to_owned(), "-1".to_owned())]);
    check_billing(connection, "orders");
    schemas::check(broker);
}

#[test]
fn a_backup_is_restored() {
    check_backup(&Fixture::unpack("format-3-backup"));
}

/// Restores the newest backup of a location.
pub(super) fn check_backup(backup: &Fixture) {
    let restored = restore(&backup.path().display().to_string());
    let mut broker = restored.serve(&[&schemas::option()]);
    across_restarts(&mut broker, |broker| check_filled(broker, 3..25, 0..20));
    check_append(&mut connect(broker.bootstrap()), "orders", 25);
    schemas::check_next_id(&broker, true);
    drop(broker);
    assert_eq!(visible_to(&restored.serve(&ADMIN), "carol").as_deref(), Some("orders"));
}

/// Returns the data directory and the bucket.
pub(super) fn unpack_tiered(name: &str) -> (Fixture, Fixture) {
    let (directory, bucket) = (Fixture::unpack(name), Fixture::empty());
    fs::rename(directory.path().join("bucket"), bucket.path()).expect("the bucket");
    (directory, bucket)
}

/// Checks a node whose topics have these offsets, and that it continues to copy to the bucket.
pub(super) fn check_tiered(
    directory: &Fixture,
    bucket: &Fixture,
    orders: Range<u16>,
    plain: Range<u16>,
    is_restored: bool,
) {
    let remote = format!("--remote={}", bucket.path().display());
    let mut broker = directory.serve(&[
        &remote,
        METADATA_PARTITIONS,
        &schemas::option(),
        "--override=remote.log.manager.task.interval.ms=100",
        "--override=log.retention.check.interval.ms=100",
        "--override=log.initial.task.delay.ms=0",
    ]);
    let settings = [
        ("local.retention.ms", CENTURY_MS),
        ("remote.storage.enable", "true"),
        ("retention.ms", "-1"),
        ("segment.ms", CENTURY_MS),
    ];
    across_restarts(&mut broker, |broker| {
        let connection = &mut connect(broker.bootstrap());
        // A restored node responds with a retriable error until it has listed the bucket.
        until("the last remote segment", PATIENCE, || {
            let answer = connection.call(FETCH_VERSION, &request("orders", 0, 19, 1)).expect("an answer");
            (answer.responses[0].partitions[0].error_code == 0).then_some(())
        });
        check_filled(broker, orders.clone(), plain.clone());
        assert_eq!(offset_at(connection, "orders", 0, EARLIEST_LOCAL), 20);
        assert_eq!(
            configured(connection, "orders"),
            settings.map(|(key, value)| (key.to_owned(), value.to_owned()))
        );
    });
    schemas::check_next_id(&broker, is_restored);

    let (connection, end) = (&mut connect(broker.bootstrap()), i64::from(orders.end));
    check_append(connection, "orders", end);
    let before = read(connection, "orders", 0, COMMITTED);
    let alter = "configs --alter --topic orders --add-config segment.ms=100,local.retention.bytes=0,local.retention.ms=1";
    klamm(&format!("{alter} --bootstrap-server {}", broker.bootstrap()));
    until("the new record to leave the disk", PATIENCE, || {
        (offset_at(connection, "orders", 0, EARLIEST_LOCAL) > end).then_some(())
    });
    assert_eq!(read(connection, "orders", 0, COMMITTED), before);
    drop(broker);
    let secured = directory.serve(&[ADMIN[0], ADMIN[1], &remote, METADATA_PARTITIONS]);
    assert_eq!(visible_to(&secured, "carol").as_deref(), Some("orders"));
}

#[test]
fn a_tiered_directory_opens_with_its_local_and_remote_records() {
    let (directory, bucket) = unpack_tiered("format-3-tiered");
    check_tiered(&directory, &bucket, 3..25, 0..20, false);
}

#[test]
fn a_cluster_is_restored_from_its_bucket_alone() {
    let (_, bucket) = unpack_tiered("format-3-tiered");
    let restored = restore(&format!("--remote {}", bucket.path().display()));
    check_tiered(&restored, &bucket, 3..20, 0..0, true);
}
