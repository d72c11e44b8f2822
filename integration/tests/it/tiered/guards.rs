//! Mistakes that are refused or reported before they cost records.

use std::fs;

use super::clusters::{create_tiered, start_on, tier};
use super::{klamm, offsets, tool};
use integration::cluster::PATIENCE;
use integration::{Klamm, http, until};
use serde_json::json;

fn metric(node: &Klamm, name: &str) -> Option<i64> {
    let page = http::get(&format!("{}/metrics", node.admin_url()))?.body;
    page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

#[test]
fn no_tiered_replica_moves_to_a_broker_that_cannot_use_the_bucket() {
    let scratch = tempfile::tempdir().expect("a directory");
    let (url, other) = (scratch.path().join("bucket"), scratch.path().join("other"));
    let (url, other) = (url.display().to_string(), other.display().to_string());
    let first = start_on(&url, &scratch.path().join("first"), &[]);
    create_tiered(first.bootstrap(), "");
    tier(first.bootstrap(), "a");
    let join = |more: &[&str]| {
        let alone = "--override=controller.quorum.auto.join.enable=false";
        let arguments = [&["--join", first.bootstrap(), "--override=node.id=2", alone], more].concat();
        let node = Klamm::spawn_in(&scratch.path().join("second"), &arguments).expect("the node starts");
        until("its registration", PATIENCE, || {
            tool(first.bootstrap(), "rebalance --topic __remote_log_metadata --dry-run", "")
                .stdout
                .lines()
                .any(|line| line.starts_with("2 ") && line.contains(" up "))
                .then_some(())
        });
        node
    };
    let grow = "rebalance --topic orders --replication-factor 2 --allow-write-pause";
    let refuses = |cause: &str| {
        for line in [grow, &format!("{grow} --dry-run")] {
            assert_eq!(tool(first.bootstrap(), line, "").contains(cause).contains("--remote").code, 1);
        }
        tool(first.bootstrap(), "topics --describe --topic orders", "").contains("\tReplicas: 1\t");
    };

    let mut second = join(&[]);
    refuses("Broker 2 cannot take replicas of the tiered topic(s) orders. It has no tiered storage.");
    second.terminate();
    assert!(second.stderr().contains("restart it with the --remote"));

    let mut second = join(&["--remote", &other]);
    until("the probe", PATIENCE, || metric(&second, "klamm_remote_probe_failed").filter(|value| *value == 1));
    refuses("is not this cluster's tiered storage");
    second.terminate();

    let _second = join(&["--remote", &url]);
    tool(first.bootstrap(), grow, "").success().contains("Rebalanced.");
}

#[test]
fn the_recovery_point_is_shown_and_the_bucket_stays_guarded_after_its_claim_has_expired() {
    let scratch = tempfile::tempdir().expect("a directory");
    let bucket = scratch.path().join("bucket");
    let url = bucket.display().to_string();
    let node = start_on(&url, &scratch.path().join("data"), &[]);
    let run = |line: &str, input: &str| drop(tool(node.bootstrap(), line, input).success());
    let await_age = |is_reached: fn(&i64) -> bool| {
        let name = "klamm_remote_uncopied_age_seconds{topic=\"orders\"}";
        until("the age", PATIENCE, || metric(&node, name).filter(is_reached));
    };
    let overview = || {
        let page = ureq::get(format!("{}/", node.admin_url())).header("Accept", "text/html").call();
        page.expect("the console").body_mut().read_to_string().expect("its overview")
    };
    run("topics --create --topic orders --config remote.storage.enable=true", "");
    run("console-producer --topic orders", "a");
    await_age(|seconds| *seconds > 0);
    assert!(overview().contains("The oldest record that is not in the bucket is"));
    run("configs --alter --topic orders --add-config segment.ms=100,local.retention.ms=100", "");
    await_age(|seconds| *seconds == 0);
    assert!(overview().contains("The bucket has all records"));

    until("a snapshot", PATIENCE, || bucket.join("klamm/snapshot").exists().then_some(()));
    for name in ["klamm/location", "klamm/owner"] {
        fs::remove_file(bucket.join(name)).expect("an object of the claim");
    }
    let restore = format!("restore --remote {url} --data-dir {}", scratch.path().join("new").display());
    assert_eq!(klamm(&restore, "", &[]).contains("is still running").code, 1);
    tier(node.bootstrap(), "b");
}

#[test]
fn a_backup_gets_the_newer_segments_and_schemas_of_the_bucket() {
    let scratch = tempfile::tempdir().expect("a directory");
    let path = |name: &str| scratch.path().join(name).display().to_string();
    let (url, backup) = (path("bucket"), path("backup"));
    let start = |name: &str| start_on(&url, &scratch.path().join(name), &["--schema-registry=127.0.0.1:0"]);
    let register = |node: &Klamm, subject: &str| {
        let schema = json!({ "schema": format!(r#"{{"type":"fixed","name":"{subject}","size":1}}"#) });
        let url = format!("{}/subjects/{subject}/versions", node.registry_url());
        until("a schema id", PATIENCE, || {
            http::call("POST", &url, Some(&schema)).ok().filter(|one| one.status == 200)?.json()["id"]
                .as_i64()
        })
    };
    let read = |node: &Klamm, options: &str| {
        tool(node.bootstrap(), &format!("console-consumer --from-beginning {options}"), "").success().stdout
    };
    let original = start("original");
    create_tiered(original.bootstrap(), "");
    tier(original.bootstrap(), "a\nb");
    tool(original.bootstrap(), "console-producer --topic plain", "x").success().lacks("Error");
    assert_eq!(read(&original, "--topic orders --group billing --max-messages 2"), "a\nb\n");
    tool(original.bootstrap(), &format!("backup {backup}"), "").success().contains("complete");
    let later = register(&original, "later");
    tier(original.bootstrap(), "c\nd");
    drop(original);

    let report = klamm(&format!("restore {backup} --remote {url} --data-dir {}", path("new")), "", &[]);
    report.success().contains("process the later records again: billing.");
    let node = start("new");
    assert_eq!(read(&node, "--topic orders --max-messages 4"), "a\nb\nc\nd\n");
    assert_eq!(read(&node, "--topic orders --group billing --max-messages 2"), "c\nd\n");
    assert_eq!(read(&node, "--topic plain --max-messages 1"), "x\n");
    assert_eq!(register(&node, "later"), later);
    assert!(register(&node, "new") > later + 100_000);
    tier(node.bootstrap(), "e");

    // The topic is replaced after the next backup, and that is restored twice.
    tool(node.bootstrap(), &format!("backup {backup}"), "").success().contains("complete");
    tool(node.bootstrap(), "topics --delete --topic orders", "").success().lacks("Error");
    create_tiered(node.bootstrap(), "");
    tier(node.bootstrap(), "1\n2\n3\n4\n5\n6");
    let restore = format!("restore {backup} --remote {url} --data-dir {}", path("third"));
    let plan = || klamm(&format!("{restore} --dry-run"), "", &[]);
    let reserved =
        |report: &str| report.lines().find(|line| line.starts_with("New schemas")).map(str::to_owned);
    until("a snapshot", PATIENCE, || plan().stdout.contains("the backup's instead: orders.").then_some(()));
    let earlier = reserved(&plan().stdout);
    drop(node);
    assert_ne!(reserved(&klamm(&restore, "", &[]).success().stdout), earlier);
    assert_eq!(read(&start("third"), "--topic orders --group billing --max-messages 2"), "1\n2\n");
}

#[test]
fn a_backup_outlasts_a_mistaken_deletion_for_the_preservation_time_and_then_names_the_lost_offsets() {
    for mistake in [
        "topics --delete --topic orders",
        "configs --alter --topic orders --add-config retention.ms=1,local.retention.ms=1",
    ] {
        let scratch = tempfile::tempdir().expect("a directory");
        let path = |name: &str| scratch.path().join(name).display().to_string();
        let (url, backup) = (path("bucket"), path("backup"));
        let start = |name: &str| {
            start_on(&url, &scratch.path().join(name), &["--override=log.initial.task.delay.ms=0"])
        };
        let run = |node: &Klamm, line: &str| tool(node.bootstrap(), line, "").success();
        let events =
            |node: &Klamm| offsets(node.bootstrap(), "__remote_log_metadata", "latest").iter().sum::<i64>();
        let verify = || klamm(&format!("backup {backup} --verify"), "", &[]);
        let original = start("original");
        run(&original, "topics --create --topic plain").lacks("Error");
        create_tiered(original.bootstrap(), "");
        tier(original.bootstrap(), "a\nb");
        run(&original, &format!("backup {backup}"))
            .contains("only in tiered storage: orders-0 at the offsets 0 to 1.");
        tier(original.bootstrap(), "c");
        let before = events(&original);
        run(&original, mistake).lacks("Error");
        until("the deletion", PATIENCE, || (events(&original) > before).then_some(()));
        for _ in 0..2 {
            let snapshot = || fs::read(path("bucket/klamm/snapshot")).ok();
            let last = snapshot();
            until("a snapshot", PATIENCE, || (snapshot() != last).then_some(()));
        }
        verify().success().contains("complete and verified");
        drop(original);

        let restore = |options: &str| {
            klamm(&format!("restore {backup} --data-dir {}", path(options)), "", &[]).success()
        };
        restore(&format!("new --remote {url}")).lacks("LOST,");
        let node = start("new");
        assert_eq!(
            run(&node, "console-consumer --topic orders --from-beginning --max-messages 3").stdout,
            "a\nb\nc\n"
        );
        run(&node, "configs --alter --broker-defaults --add-config klamm.log.preserve.ms=0").lacks("Error");
        run(&node, "topics --delete --topic orders").lacks("Error");
        let lost = "nor in tiered storage: orders-0 at the offsets 0 to 1.";
        until("the loss", PATIENCE, || verify().stderr.contains(lost).then_some(()));
        klamm(&format!("backup {backup} --list"), "", &[]).success().contains("INCOMPLETE");
        restore("late --dry-run").contains(lost);
        restore(&format!("late --dry-run --remote {url}")).contains("MISSING from offset 0 to 1.");
    }
}

#[test]
fn a_restored_cluster_erases_the_preserved_segments_of_a_topic_that_was_deleted_before_its_backup() {
    let scratch = tempfile::tempdir().expect("a directory");
    let path = |name: &str| scratch.path().join(name).display().to_string();
    let (url, backup) = (path("bucket"), format!("backup {}", path("backup")));
    let has_segments =
        || fs::read_dir(&url).expect("a bucket").flatten().any(|entry| entry.file_name() != "klamm");
    let original = start_on(&url, path("original").as_ref(), &[]);
    create_tiered(original.bootstrap(), "");
    tier(original.bootstrap(), "a");
    for line in [&backup, "topics --delete --topic orders", &backup] {
        tool(original.bootstrap(), line, "").success().lacks("Error");
    }
    let restore = format!("restore {} --remote {url} --data-dir {}", path("backup"), path("new"));
    let plan = || klamm(&format!("{restore} --dry-run"), "", &[]);
    until("a snapshot", PATIENCE, || {
        Some(plan()).filter(|plan| plan.code == 0 && !plan.stdout.contains("orders"))
    });
    drop(original);
    klamm(&restore, "", &[]).success().lacks("orders");
    assert!(has_segments());
    let _node = start_on(&url, path("new").as_ref(), &["--override=klamm.log.preserve.ms=1"]);
    until("the erasure", PATIENCE, || (!has_segments()).then_some(()));
}

/// Returns a directory with `bucket`, and with a `backup` whose records are only there.
fn backup_of_tiered_records() -> tempfile::TempDir {
    let scratch = tempfile::tempdir().expect("a directory");
    let root = scratch.path().display();
    let node = start_on(&format!("{root}/bucket"), &scratch.path().join("original"), &[]);
    create_tiered(node.bootstrap(), "");
    tier(node.bootstrap(), "a");
    tool(node.bootstrap(), &format!("backup {root}/backup"), "").success().contains("only in tiered storage");
    scratch
}

fn only_segment(bucket: &std::path::Path) -> std::path::PathBuf {
    let children = |path| fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut objects = children(bucket.to_owned()).flat_map(children).flat_map(children);
    objects.find(|path| path.extension().is_some_and(|end| end == "log")).expect("a segment")
}

#[test]
fn a_backup_with_a_lost_segment_displaces_no_intact_one_until_the_segment_verifies() {
    let scratch = tempfile::tempdir().expect("a directory");
    let root = scratch.path().display();
    let node = start_on(&format!("{root}/bucket"), &scratch.path().join("original"), &[]);
    let backup = |options: &str| tool(node.bootstrap(), &format!("backup {root}/backup {options}"), "");
    let inspect = |option: &str| klamm(&format!("backup {root}/backup {option}"), "", &[]);
    let states = || {
        let list = inspect("--list").success().stdout;
        list.lines().skip(1).filter_map(|row| row.split_whitespace().nth(2)).collect::<Vec<_>>().join(" ")
    };
    create_tiered(node.bootstrap(), "");
    backup("--keep 2").success().contains("complete");
    tier(node.bootstrap(), "a");
    backup("--keep 2").success().contains("only in tiered storage");
    let segment = only_segment(&scratch.path().join("bucket"));
    let intact = fs::read(&segment).expect("its batches");
    let check = |expected: &str| {
        assert_eq!((inspect("--verify").code, backup("--keep 1").code), (1, 1));
        backup("--keep 1 --allow-incomplete").success().contains("1 older backup(s) were deleted");
        assert_eq!(states(), expected);
        let refusal = klamm(&format!("restore {root}/backup --data-dir {root}/copy"), "", &[]).stderr;
        assert!(refusal.contains("orders-0 at the offsets 0 to 0") && refusal.contains("--id"), "{refusal}");
    };
    let mut bytes = intact.clone();
    *bytes.last_mut().expect("a record") ^= 1;
    fs::write(&segment, bytes).expect("a write");
    check("complete DAMAGED");
    fs::remove_file(&segment).expect("a removal");
    check("complete INCOMPLETE");
    fs::write(&segment, intact).expect("a write");
    inspect("--verify").success().contains("complete and verified");
    backup("--keep 1").success().contains("2 older backup(s) were deleted");
    assert_eq!(states(), "complete");
}

#[test]
fn a_backup_that_records_no_tiered_location_passes_with_a_warning() {
    let scratch = backup_of_tiered_records();
    let root = scratch.path().display();
    for entry in fs::read_dir(scratch.path().join("backup/manifests")).expect("manifests").flatten() {
        let text = fs::read_to_string(entry.path()).expect("a manifest");
        fs::write(entry.path(), text.replace("\"remote\":", "\"unknown\":")).expect("a write");
    }
    let report = klamm(&format!("backup {root}/backup --verify"), "", &[]).success().stdout;
    assert!(report.contains("Pass --remote") && !report.contains("verified"), "{report}");
    klamm(&format!("backup {root}/backup --verify --remote {root}/bucket"), "", &[])
        .success()
        .contains("complete and verified");
}

#[test]
fn a_backup_is_verified_only_if_its_tiered_records_are_readable() {
    let scratch = backup_of_tiered_records();
    let (root, bucket) = (scratch.path().display(), scratch.path().join("bucket"));
    let verify = || klamm(&format!("backup {root}/backup --verify"), "", &[]);
    verify().success().contains("complete and verified");
    let segment = only_segment(&bucket);
    let mut bytes = fs::read(&segment).expect("its batches");
    *bytes.last_mut().expect("a record") ^= 1;
    fs::write(segment, bytes).expect("a write");
    let moved = scratch.path().join("moved");
    fs::rename(&bucket, &moved).expect("a move");
    let unreadable = verify();
    fs::rename(moved, bucket).expect("a move");
    let damaged = verify();
    assert_eq!((damaged.code, unreadable.code), (1, 1));
    assert!(damaged.stderr.contains("all of orders-0 at the offsets 0 to 0"), "{}", damaged.stderr);
    assert!(unreadable.stderr.contains("NOT VERIFIED"), "{}", unreadable.stderr);
}

#[test]
fn the_export_of_a_tiered_topic_asks_for_its_bucket() {
    let scratch = backup_of_tiered_records();
    let (root, copy) = (scratch.path().display(), scratch.path().join("copy"));
    let report = klamm(&format!("restore {root}/backup --data-dir {root}/copy"), "", &[]).success().stdout;
    let url =
        report.split_once("  klamm --remote ").and_then(|(_, rest)| rest.split(' ').next()).expect("a URL");
    let dump = |node: Klamm| tool(node.bootstrap(), &format!("dump {root}/saved --topic orders"), "");
    let refusal = dump(Klamm::spawn_in(&copy, &[]).expect("the node starts")).stderr;
    assert!(refusal.contains("Start the broker with --remote"), "{refusal}");
    dump(start_on(url, &copy, &[])).success().contains("1 records");
}
