//! The state that commit c58673b7 added to format 3 and to backup format 2. `data/make-c58673b7` makes the archives, and
//! says what each one contains.

use std::path::Path;
use std::sync::Arc;
use std::thread;

use integration::cluster::network::{Network, run_isolated};
use integration::{Klamm, until};
use klamm_base::clock::Clock;
use klamm_base::meta_properties::StoreOptions;
use klamm_log::{LogManager, LogSettings, Partition};
use klamm_storage::Store;

use super::cd406845::entries;
use super::format_3::{ADMIN, check_tiered, restore, visible_to};
use super::generated::{
    across_restarts, await_high_watermark, check_records, check_stopped, connect, klamm, topics_of,
    try_klamm, value,
};
use super::{COMMITTED, Fixture, PATIENCE, read_from, text};

/// The addresses that the directories of a cluster have stored. They are free in a test's network namespace.
const ADDRESSES: [&str; 3] = ["127.0.0.1:19091", "127.0.0.1:19092", "127.0.0.1:19093"];
const BOBS_RULES: &str = "--allow=bob: read jobs, read private";

/// Opens a stopped node's store, for state that no request shows.
fn inspect(directory: &Path, node_id: i32, topic: &str, check: impl FnOnce(&Store, &Arc<Partition>)) {
    let store = Store::open(directory, &StoreOptions { node_id, cluster_id: None }).expect("the store");
    let logs = LogManager::open(store.clone(), Clock::system(), LogSettings::default()).expect("the logs");
    let log = logs.all().into_iter().find(|log| &**log.topic() == topic).expect("the topic");

    check(&store, &log);
    store.close().expect("a closed store");
}

/// Runs a command that has to fail, and returns all that it prints.
fn refusal(line: &str) -> String {
    let output = try_klamm(line);
    assert_eq!(output.status.code(), Some(1), "klamm {line}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("output in UTF-8")
}

#[test]
fn a_stopped_directory_opens_with_batches_of_all_sizes() {
    check_stopped(&Fixture::unpack("c58673b7-stopped"));
}

#[test]
fn unreadable_offsets_and_the_position_of_the_scrub_are_known_at_the_start() {
    let fixture = Fixture::unpack("c58673b7-damaged");
    let data = fixture.path().join("node");
    inspect(&data, 1, "orders", |_, log| assert_eq!(log.damage().offsets().to_string(), "3 to 3"));
    inspect(&data, 1, "size-100000", |store, log| {
        let (id, offset) = store.noted_scrub_position().expect("a position");
        assert_eq!(id, log.id());
        assert!((1..1000).contains(&offset), "{offset}");
    });

    let broker = Klamm::spawn_in(&data, &[]).expect("klamm serves");
    assert!(broker.stderr().contains("found before this start"), "{}", broker.stderr());
    let connection = &mut connect(broker.bootstrap());
    let records = read_from(connection, "orders", 0, COMMITTED, 4).records;
    let values: Vec<_> = records.iter().filter_map(|line| line.splitn(4, ' ').last()).collect();
    let expected: Vec<_> = (4..20).map(|offset| text(Some(&value("orders", offset)))).collect();
    assert_eq!(values, expected);
}

#[test]
fn an_incomplete_backup_names_what_it_lacks() {
    let fixture = Fixture::unpack("c58673b7-damaged");
    let report = refusal(&format!("backup {} --verify", fixture.path().join("backup").display()));
    assert!(report.contains("lacks orders-0 at the offsets 3 to 3"), "{report}");
}

#[test]
fn a_retired_directory_is_refused() {
    let fixture = Fixture::unpack("c58673b7-quorum");
    let refused = Klamm::spawn_in(&fixture.path().join("retired"), &[]).expect_err("it has retired");
    assert!(refused.stderr.contains("has retired") && refused.stderr.contains(ADDRESSES[2]), "{refused:?}");
}

#[test]
fn a_dynamic_quorum_starts_and_copies_its_stale_replica_again() {
    if run_isolated() {
        start_dynamic_quorum();
    }
}

fn start_dynamic_quorum() {
    let _network = Network::create();
    let fixture = Fixture::unpack("c58673b7-quorum");
    let directories = ["1", "2", "3"].map(|id| fixture.path().join(id));

    inspect(&directories[1], 2, "prices", |_, log| assert!(log.damage().is_stale));
    inspect(&directories[0], 1, "prices", |_, log| {
        // Followers get this field, which begins with the end of the batch that had the tombstone.
        let field = log.compacted(0, || None).expect("a compacted part").encode();
        assert_eq!(field[..8], 4_i64.to_be_bytes());
    });

    // Without --join, a node has only its directory to find the others.
    let nodes = thread::scope(|scope| {
        let mut starts = Vec::new();
        for (directory, address) in directories.iter().zip(ADDRESSES) {
            starts.push(scope.spawn(move || Klamm::spawn_at(directory, address, &[]).expect("klamm serves")));
        }
        starts.into_iter().map(|start| start.join().expect("a node")).collect::<Vec<_>>()
    });

    for node in &nodes {
        let connection = &mut connect(node.bootstrap());
        await_high_watermark(connection, "orders");
        assert_eq!(read_from(connection, "orders", 0, COMMITTED, 0).records.len(), 20);
        assert!(!node.stderr().contains("rolled back"), "{}", node.stderr());
    }

    until("the new copy", PATIENCE, || nodes[1].stderr().find("replica repaired"));
    until("both replicas in the ISR", PATIENCE, || {
        klamm(&format!("topics --describe --under-replicated-partitions -b {}", ADDRESSES[0]))
            .is_empty()
            .then_some(())
    });
    let records = until("the copy's high watermark", PATIENCE, || {
        let records = read_from(&mut connect(ADDRESSES[1]), "prices", 0, COMMITTED, 0).records;
        records.iter().any(|line| line.ends_with(" kept 2")).then_some(records)
    });
    assert!(!records.iter().any(|line| line.contains(" gone ")), "{records:?}");
}

#[test]
fn a_node_finds_the_static_quorum_that_it_has_joined() {
    if run_isolated() {
        start_joined_node();
    }
}

fn start_joined_node() {
    let _network = Network::create();
    let fixture = Fixture::unpack("c58673b7-joined");
    let [first, second, controller] = ADDRESSES;

    let listeners = format!("PLAINTEXT://{first},CONTROLLER://{controller}");
    let voters = format!("--override=controller.quorum.voters=1@{controller}");
    let options = [voters.as_str(), "--override=controller.listener.names=CONTROLLER"];
    let _first = Klamm::spawn_at(&fixture.path().join("1"), &listeners, &options).expect("klamm serves");

    // Nothing listens at this address, so only the file names the controller.
    let joined = Klamm::spawn_at(&fixture.path().join("2"), second, &["--join=127.0.0.1:19094"]);
    let joined = joined.expect("klamm serves");
    let connection = &mut connect(joined.bootstrap());
    await_high_watermark(connection, "orders");
    check_records(connection, "orders", 0..20);
}

/// Starts with this password for bob, and checks that the changes of the administrator hold.
fn check_administrators_changes(password: &str) {
    let fixture = Fixture::unpack("c58673b7-passwords");
    let user = format!("--user=bob:{password}");
    let mut broker = fixture.serve(&[ADMIN[0], ADMIN[1], BOBS_RULES, &user]);

    across_restarts(&mut broker, |broker| {
        assert_eq!(visible_to(broker, "bob").as_deref(), Some("jobs"));
        assert_eq!(topics_of(broker, "SCRAM-SHA-256", "bob", password), None);
        assert_eq!(visible_to(broker, "alice"), None);
    });
}

#[test]
fn unchanged_options_undo_no_change_of_an_administrator() {
    check_administrators_changes("bob-second");
}

#[test]
fn an_earlier_password_undoes_no_change_of_an_administrator() {
    check_administrators_changes("bob-first");
}

#[test]
fn a_new_password_applies() {
    let fixture = Fixture::unpack("c58673b7-passwords");
    let broker = fixture.serve(&[ADMIN[0], ADMIN[1], BOBS_RULES, "--user=bob:bob-third"]);

    assert_eq!(topics_of(&broker, "SCRAM-SHA-256", "bob", "bob-third").as_deref(), Some("jobs"));
    assert_eq!(visible_to(&broker, "bob"), None);
}

#[test]
fn a_forked_series_of_backups_stays_forked_until_one_side_takes_it_over() {
    let backups = Fixture::unpack("c58673b7-forked-backups");
    let location = backups.path().display();
    let manifests: [_; 3] = entries(&backups.path().join("manifests"));
    let ids = manifests.map(|file| file.file_stem().expect("an id").to_string_lossy().into_owned());

    let target = Fixture::empty();
    let undecided = refusal(&format!("restore {location} --data-dir {}", target.path().display()));
    assert!(undecided.contains("--id"), "{undecided}");

    for (id, end) in ids.iter().zip([20, 22, 25]) {
        let restored = restore(&format!("{location} --id {id}"));
        let broker = restored.serve(&[]);
        check_records(&mut connect(broker.bootstrap()), "orders", 0..end);
    }

    let [_, of_copy, of_original] = ids;
    let restored = restore(&format!("{location} --id {of_copy}"));
    let broker = restored.serve(&[]);
    let backup = format!("backup {location} --bootstrap-server {}", broker.bootstrap());
    let diverged = refusal(&backup);
    assert!(diverged.contains(&of_original), "{diverged}");
    klamm(&format!("{backup} --take-over {of_original}"));
}

#[test]
fn a_backup_is_restored_with_the_records_that_only_its_bucket_has() {
    let fixture = Fixture::unpack("c58673b7-tiered-backup");
    let backup = fixture.path().join("backup");
    let bucket = Fixture::empty();

    let missing =
        refusal(&format!("backup {} --verify --remote {}", backup.display(), bucket.path().display()));
    assert!(missing.contains("orders-0") && missing.contains("3 to 19"), "{missing}");

    std::fs::rename(fixture.path().join("bucket"), bucket.path()).expect("the bucket");
    let restored = restore(&format!("{} --remote {}", backup.display(), bucket.path().display()));
    check_tiered(&restored, &bucket, 3..25, 0..20, true);
}

#[test]
fn the_first_start_after_an_import_is_checked_once() {
    let fixture = Fixture::unpack("c58673b7-imported");
    let retention = "--override=log.retention.hours=-1";
    for (arguments, fix) in [(&[][..], "log.retention.hours"), (&[retention], "klamm.security.lower=acls")] {
        let refused =
            integration::Klamm::spawn_in(fixture.path(), arguments).expect_err("a setting is missing");
        assert!(refused.stderr.contains(fix), "{refused:?}");
    }
    fixture.serve(&[retention]).terminate();

    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| check_records(&mut connect(broker.bootstrap()), "orders", 0..20));
}
