//! Clusters with a directory as their object store.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::{INTERVAL, METADATA_PARTITIONS, is_all_remote, klamm, offsets, tool};
use integration::cluster::client::Routes;
use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, PATIENCE, Voters};
use integration::committed::Text;
use integration::frameworks::Framework;
use integration::load::Shape;
use integration::transactions::{self, Work, under_transactions};
use integration::{Klamm, committed, http, until};

const TOPIC: &str = "orders";
/// Closes a segment every second, and deletes it locally as soon as it is copied. A loaded machine cannot copy more.
const TIERED: [(&str, &str); 3] =
    [("remote.storage.enable", "true"), ("segment.ms", "1000"), ("local.retention.ms", "500")];

fn tiered(layout: Layout) -> Layout {
    layout.quick().with(INTERVAL.0, INTERVAL.1).with(METADATA_PARTITIONS.0, METADATA_PARTITIONS.1)
}

fn load() -> Load {
    let shape = Shape { topic: TOPIC.into(), partitions: 2, batch_records: 5, value_bytes: 100 };
    Load { shape, writers: 1, pace: Duration::from_millis(10) }
}

/// Waits until the leaders have deleted the local records that they have now.
fn await_release(cluster: &mut Cluster) {
    let ends = cluster.until("the ends", |cluster| {
        Some(offsets(&cluster.bootstrap(), TOPIC, "latest")).filter(|ends| ends.len() == 2)
    });
    cluster.until("local retention", |cluster| {
        let starts = offsets(&cluster.bootstrap(), TOPIC, "earliest-local");
        (starts.len() == 2 && starts.iter().zip(&ends).all(|(start, end)| start >= end)).then_some(())
    });
}

/// The replica cannot fetch its first records from the leader, and then has to serve them itself.
fn replace_disk(cluster: &mut Cluster, id: i32) {
    cluster.await_in_sync(TOPIC);
    cluster.kill9(id);
    cluster.wipe(id);
    await_release(cluster);
    cluster.launch(id);
    cluster.await_brokers();
    cluster.await_in_sync(TOPIC);
}

/// Waits for a snapshot that began after this call.
fn await_snapshot(bucket: &Path) {
    let read = || fs::read(bucket.join("klamm/snapshot")).ok();
    for _ in 0..2 {
        let before = read();
        until("a snapshot", PATIENCE, || (read() != before).then_some(()));
    }
}

fn committed_offsets(bootstrap: &str) -> String {
    let described = tool(bootstrap, "consumer-groups --describe --group readers", "").success().stdout;
    described.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_cluster_survives_the_loss_of_one_disk_and_is_restored_after_the_loss_of_all() {
    let bucket = tempfile::tempdir().expect("a temporary directory");
    let url = bucket.path().display().to_string();
    let layout = tiered(Layout::three(Kind::Klamm, Voters::Fixed))
        .with("klamm.remote.url", &url)
        .with("log.retention.hours", "1000")
        .with("klamm.remote.snapshot.interval.ms", "300");
    let mut cluster = Cluster::start(layout);
    let address = cluster.bootstrap();
    cluster.routes().create_topic(TOPIC, 2, 3, &TIERED);
    cluster.routes().create_topic(transactions::TOPIC, transactions::PARTITIONS, 3, &TIERED);
    let pace = Duration::from_millis(20);
    let work = Work {
        routes: cluster.routes(),
        resends: true,
        excuses: cluster.excuses.clone(),
        timeout: transactions::TIMEOUT,
        has_kafka: false,
        pace,
        seed: transactions::seed(),
    };
    under_transactions(work, |transactions, _| {
        under_load(&mut cluster, &load(), |cluster, progress| {
            cluster.until("transactions", |_| (transactions.ended() >= 20).then_some(()));
            await_release(cluster);
            replace_disk(cluster, 2);
            progress.await_batches(cluster, 20);
        });
    });

    let seed = cluster.scratch().join("seed.yaml");
    let contents = "schemas: { orders-value: { schema: { type: string } } }\n\
                    topics: { plain: { records: [{ value: lost }] } }\ngroups: { readers: { orders: { 0: 7, 1: end } } }";
    fs::write(&seed, contents).expect("a file");
    let deletion = cluster.scratch().join("deletion.json");
    let before = json!({"version": 1, "partitions": [{"topic": TOPIC, "partition": 0, "offset": 3}]});
    fs::write(&deletion, before.to_string()).expect("a file");
    for line in [
        &format!("seed {}", seed.display()),
        &format!("delete-records --offset-json-file {}", deletion.display()),
        "configs --alter --topic orders --add-config max.message.bytes=4321000",
    ] {
        let _ = tool(&address, line, "").success();
    }
    let internal = "configs --alter --topic __remote_log_metadata --add-config remote.storage.enable=true";
    tool(&address, internal, "").contains("brokers need all of __remote_log_metadata");
    let topics = [TOPIC, transactions::TOPIC];
    cluster.until("all copies", |_| topics.iter().all(|topic| is_all_remote(&address, topic)).then_some(()));
    let read = |mut routes: Routes| {
        topics.map(|topic| until(topic, PATIENCE, || committed::read_all(&mut routes, topic)))
    };
    let (records, offsets_before) = (read(cluster.routes()), committed_offsets(&address));
    let restored = cluster.scratch().join("restored");
    let restore = |options: &str| {
        klamm(&format!("restore --remote {url} --data-dir {}{options}", restored.display()), "", &[])
    };
    assert_eq!(restore("").contains("is still running").code, 1);
    await_snapshot(bucket.path());

    for id in 1..=3 {
        cluster.kill9(id);
        cluster.wipe(id);
    }
    let _ = restore(" --dry-run").success();
    assert!(!restored.exists());
    restore("").success().contains("restart empty: plain.").lacks("to at least");
    let node = start_restored(&url, &restored);
    let address = node.bootstrap();
    assert!(
        read(Routes::new(vec![address.to_owned()])) == records && records.iter().all(|all| all.len() > 20)
    );
    assert_eq!(committed_offsets(address), offsets_before);
    tool(address, "configs --describe --all --topic orders", "")
        .contains("max.message.bytes=4321000")
        .contains(" retention.ms=3600000000 ");
    tool(address, "console-consumer --topic _schemas --from-beginning --max-messages 1", "")
        .contains("orders-value");
    assert_eq!(offsets(address, "plain", "latest"), [0]);
    let _ = tool(address, "console-producer --topic orders", "new").success();
    await_snapshot(bucket.path());
    drop(node);
    restore_without_some_objects(bucket.path(), &cluster.scratch().join("again"), &records[1]);
}

fn start_restored(url: &str, data: &Path) -> Klamm {
    start_on(url, data, &[&format!("--override={}={}", METADATA_PARTITIONS.0, METADATA_PARTITIONS.1)])
}

/// Returns the manifests of a partition, in the order of their offsets.
fn manifests(bucket: &Path, topic: &str, partition: i32) -> Vec<PathBuf> {
    let entries =
        |directory: &Path| fs::read_dir(directory).expect("a directory").flatten().map(|entry| entry.path());
    let directory = entries(bucket).find(|path| path.to_string_lossy().contains(&format!("/{topic}-")));
    let objects = entries(&directory.expect("the topic").join(partition.to_string()));
    let mut found: Vec<_> =
        objects.filter(|path| path.extension().is_some_and(|suffix| suffix == "rsm-manifest")).collect();
    found.sort();
    found
}

/// The logs then end within transactions, and one has a gap.
fn restore_without_some_objects(bucket: &Path, data: &Path, committed_before: &[Text]) {
    let later = (0..transactions::PARTITIONS).flat_map(|index| {
        let mut all = manifests(bucket, transactions::TOPIC, index);
        all.split_off(all.len() * 2 / 3)
    });
    let mut of_orders = manifests(bucket, TOPIC, 1);
    of_orders.truncate(of_orders.len() - 1);
    later.chain(of_orders.split_off(1)).for_each(|path| fs::remove_file(path).expect("a manifest"));
    let url = bucket.display().to_string();
    let line = format!("restore --remote {url} --data-dir {}", data.display());
    let indexes = manifests(bucket, TOPIC, 1).pop().expect("a segment").with_extension("indexes");
    let intact = fs::read(&indexes).expect("its indexes");
    for length in [0, intact.len() - 1] {
        fs::write(&indexes, &intact[..length]).expect("truncated indexes");
        let refusal = klamm(&format!("{line} --dry-run"), "", &[]);
        assert_ne!(refusal.contains("is missing or incomplete").contains("Put back intact copies").code, 0);
    }
    fs::write(&indexes, intact).expect("the indexes");
    klamm(&line, "", &[]).success().contains("OBJECTS ARE MISSING").contains("to at least");
    let node = start_restored(&url, data);
    let mut routes = Routes::new(vec![node.bootstrap().to_owned()]);
    let found = until("the records", PATIENCE, || committed::read_all(&mut routes, transactions::TOPIC));
    let aborted: Vec<_> = found.iter().filter(|record| !committed_before.contains(record)).collect();
    assert!(
        !found.is_empty() && aborted.is_empty(),
        "of {} records, these were aborted: {aborted:?}",
        found.len()
    );
    let line = format!(
        "transactions --bootstrap-server {} describe-producers --topic ledger --partition 0",
        node.bootstrap()
    );
    let producers = klamm(&line, "", &[]).success().stdout;
    assert!(producers.lines().skip(1).all(|line| line.trim_end().ends_with("None")), "{producers}");
}

#[test]
fn other_brokers_take_over_from_a_leader_of_the_metadata_topic_without_tiered_storage() {
    let bucket = tempfile::tempdir().expect("a bucket");
    let url = bucket.path().display().to_string();
    let layout =
        tiered(Layout::three(Kind::Klamm, Voters::Initial)).with("klamm.remote.snapshot.interval.ms", "300");
    let mut layout =
        [1, 2].into_iter().fold(layout, |all, id| all.with_node_config(id, "klamm.remote.url", &url));
    (layout.roles, layout.voters_at_first) = (vec!["broker,controller", "broker", "broker"], 1);
    let mut cluster = Cluster::start(layout);
    let address = cluster.node(1).address();
    let _ = tool(&address, "topics --create --topic __remote_log_metadata --replica-assignment 3,3", "")
        .success();
    create_tiered(&address, " --replica-assignment 1");
    tier(&address, "a");
    for id in [1, 2] {
        let line = format!("configs --alter --broker {id} --add-config log.retention.ms=123456789");
        let _ = tool(&address, &line, "").success();
    }
    await_snapshot(bucket.path());
    let snapshot = fs::read(bucket.path().join("klamm/snapshot")).expect("the snapshot");
    assert!(
        !String::from_utf8_lossy(&snapshot).contains("123456789"),
        "a broker's own value is the cluster's"
    );
    let _ = tool(&address, &format!("topics --delete --topic {TOPIC}"), "").success();
    let entries = || fs::read_dir(bucket.path()).expect("the bucket").count();
    cluster.until("the deletion of all but klamm/", |_| (entries() == 1).then_some(()));
}

#[test]
fn a_tiered_partition_moves_between_kafka_and_klamm() {
    let stores = Framework::new("object-stores");
    let plugin = stores.complete("plugin", "plugin", PATIENCE);
    let mut layout = tiered(Layout::three(Kind::Klamm, Voters::Initial))
        .with_kind(1, Kind::Kafka)
        .with("remote.log.storage.system.enable", "true")
        .with(
            "remote.log.storage.manager.class.name",
            "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
        )
        .with("remote.log.storage.manager.class.path", plugin.trim())
        .with("rsm.config.transferer.class", "StrictTransferer")
        .with("rsm.config.dir", &stores.scratch().join("bucket").display().to_string())
        .with("remote.log.metadata.manager.listener.name", "PLAINTEXT")
        .with("log.retention.check.interval.ms", "200")
        .with("log.initial.task.delay.ms", "100");
    (layout.roles, layout.voters_at_first) = (vec!["broker,controller", "broker", "broker"], 1);
    let mut cluster = Cluster::start(layout);
    let (address, plan) = (cluster.bootstrap(), cluster.scratch().join("plan.json"));
    cluster.routes().create_topic(TOPIC, 2, 1, &TIERED);
    under_load(&mut cluster, &load(), |cluster, progress| {
        // Each new leader starts from the segments of the other implementation, and has to read them.
        for id in [1, 2, 3, 2] {
            let partitions =
                [0, 1].map(|index| json!({"topic": TOPIC, "partition": index, "replicas": [id]}));
            fs::write(&plan, json!({"version": 1, "partitions": partitions}).to_string()).expect("a file");
            let line = format!("reassign-partitions --execute --reassignment-json-file {}", plan.display());
            let _ = tool(&address, &line, "").success();
            cluster.until("the move", |cluster| {
                cluster.routes().partitions(TOPIC)?.iter().all(|one| one.replicas == [id]).then_some(())
            });
            progress.await_batches(cluster, 10);
            await_release(cluster);
            let all =
                cluster.until("all records", |cluster| committed::read_all(&mut cluster.routes(), TOPIC));
            let first = all.iter().filter(|record| record.partition == 0);
            assert!(
                first.zip(0..).all(|(record, offset)| record.offset == offset) && all.len() >= 100,
                "at {id}"
            );
            assert_eq!(offsets(&address, TOPIC, "1"), [0, 0], "search by timestamp at {id}");
        }
    });
    let metrics = http::get(&format!("{}/metrics", cluster.node(3).admin_url())).expect("metrics").body;
    assert!(metrics.contains("buildremotelogauxstaterequests_total{topic=\"orders\"}"), "{metrics}");
}

pub(super) fn start_on(url: &str, data: &Path, more: &[&str]) -> Klamm {
    let interval = format!("--override={}={}", INTERVAL.0, INTERVAL.1);
    let arguments = ["--remote", url, &interval, "--override=klamm.remote.snapshot.interval.ms=300"];
    Klamm::spawn_in(data, &[&arguments, more].concat()).expect("the node starts")
}

pub(super) fn create_tiered(address: &str, options: &str) {
    let keys = TIERED.map(|(key, value)| format!(" --config {key}={value}")).concat();
    let _ = tool(address, &format!("topics --create --topic {TOPIC}{options}{keys}"), "").success();
}

pub(super) fn tier(address: &str, lines: &str) {
    let _ = tool(address, &format!("console-producer --topic {TOPIC}"), lines).success();
    until("the copy", PATIENCE, || is_all_remote(address, TOPIC).then_some(()));
}

#[test]
fn a_restore_leaves_out_segments_that_were_given_up_for_a_backup() {
    let scratch = tempfile::tempdir().expect("a directory");
    let path = |name: &str| scratch.path().join(name);
    let (url, backup) = (path("bucket").display().to_string(), path("backup").display().to_string());
    let start = |name: &str| start_on(&url, &path(name), &[]);
    let restore = |from: &str, name: &str| {
        klamm(&format!("restore {from} --data-dir {}", path(name).display()), "", &[]).success()
    };
    let original = start("original");
    create_tiered(original.bootstrap(), "");
    tier(original.bootstrap(), "a\nb");
    let _ = tool(original.bootstrap(), &format!("backup {backup}"), "").success();
    tier(original.bootstrap(), "c\nd\ne");
    drop(original);

    let _ = restore(&backup, "second");
    fs::remove_file(path("bucket/klamm/owner")).expect("the owner");
    let second = start("second");
    await_snapshot(&path("bucket"));
    drop(second);

    restore(&format!("--remote {url}"), "third").contains("segments from 2 to 4 of another cluster");
    let third = start("third");
    let ends = until("the end", PATIENCE, || offsets(third.bootstrap(), TOPIC, "latest").pop());
    assert_eq!(ends, 2);
}

#[test]
fn a_restore_keeps_the_segments_of_a_later_leader_whose_clock_is_behind() {
    let scratch = tempfile::tempdir().expect("a directory");
    let bucket = scratch.path().join("bucket");
    let (url, snapshot) = (bucket.display().to_string(), bucket.join("klamm/snapshot"));
    let layout = tiered(Layout::three(Kind::Klamm, Voters::Initial)).with("klamm.remote.url", &url);
    let mut cluster = Cluster::start(layout.with("klamm.remote.snapshot.interval.ms", "300"));
    let address = cluster.node(1).address();
    create_tiered(&address, " --replica-assignment 2:3:1");
    tier(&address, "a\nb");
    await_snapshot(&bucket);
    let (before, earlier) = (fs::read(&snapshot).expect("the snapshot"), manifests(&bucket, TOPIC, 0));
    cluster.terminate(2);
    tier(&address, "c");
    drop(cluster);
    fs::write(&snapshot, before).expect("the earlier snapshot");
    let later: Vec<_> =
        manifests(&bucket, TOPIC, 0).into_iter().filter(|path| !earlier.contains(path)).collect();
    for path in &later {
        let mut manifest: serde_json::Value =
            serde_json::from_slice(&fs::read(path).expect("a manifest")).expect("JSON");
        let metadata = manifest["remoteLogSegmentMetadata"].as_object_mut().expect("its metadata");
        metadata.remove("crc32c");
        metadata["eventTimestampMs"] = json!(1);
        fs::write(path, manifest.to_string()).expect("an earlier time");
    }

    let restore =
        format!("restore --remote {url} --dry-run --data-dir {}", scratch.path().join("new").display());
    let printed = klamm(&restore, "", &[]).success();
    printed.contains("0     3   none known");
    printed.contains("check their last records: orders-0.");

    for path in &later {
        fs::remove_file(path.with_extension("indexes")).expect("its indexes");
    }
    assert_ne!(klamm(&restore, "", &[]).contains(".indexes: it is missing or incomplete").code, 0);
}

#[test]
fn records_that_only_the_original_of_a_restored_cluster_deleted_survive_a_restore_and_a_move() {
    let scratch = tempfile::tempdir().expect("a directory");
    let path = |name: &str| scratch.path().join(name).display().to_string();
    let (url, bucket) = (path("bucket"), scratch.path().join("bucket"));
    let start = |name: &str, more: &[&str]| start_on(&url, &scratch.path().join(name), more);
    let run = |node: &Klamm, line: &str| drop(tool(node.bootstrap(), line, "").success());
    let produce = |node: &Klamm, lines| {
        let _ = tool(node.bootstrap(), &format!("console-producer --topic {TOPIC}"), lines).success();
    };
    let restore = |from: &str, name: &str| {
        let _ = klamm(&format!("restore {from} --data-dir {}", path(name)), "", &[]).success();
    };
    let copy_all = |node: &Klamm| {
        let keys = TIERED.map(|(key, value)| format!("{key}={value}")).join(",");
        run(node, &format!("configs --alter --topic {TOPIC} --add-config {keys}"));
        until("the copy", PATIENCE, || is_all_remote(node.bootstrap(), TOPIC).then_some(()));
    };
    // The first restore begins another leader epoch at offset 2.
    let first = start("first", &[]);
    run(&first, &format!("topics --create --topic {TOPIC} --config segment.ms=1"));
    produce(&first, "a\nb");
    run(&first, &format!("backup {}", path("early")));
    drop(first);
    restore(&path("early"), "original");
    let original = start("original", &[]);
    produce(&original, "c");
    produce(&original, "d");
    run(&original, &format!("backup {}", path("late")));
    let deletion = json!({"version": 1, "partitions": [{"topic": TOPIC, "partition": 0, "offset": 3}]});
    fs::write(path("plan"), deletion.to_string()).expect("a file");
    run(&original, &format!("delete-records --offset-json-file {}", path("plan")));
    copy_all(&original);
    drop(original);
    let of_original = manifests(&bucket, TOPIC, 0);
    restore(&path("late"), "lost");
    fs::remove_file(bucket.join("klamm/owner")).expect("the owner");
    let lost = start("lost", &[]);
    copy_all(&lost);
    await_snapshot(&bucket);
    drop(lost);
    // Leaves only the original's copy of the last record.
    let last = manifests(&bucket, TOPIC, 0).into_iter().rfind(|one| !of_original.contains(one));
    fs::remove_file(last.expect("a segment of the lost cluster")).expect("its manifest");

    restore(&format!("--remote {url}"), "restored");
    let restored = start("restored", &[]);
    let added = start("added", &["--join", restored.bootstrap(), "--override=node.id=2"]);
    let plan = json!({"version": 1, "partitions": [{"topic": TOPIC, "partition": 0, "replicas": [2]}]});
    fs::write(path("plan"), plan.to_string()).expect("a file");
    run(&added, &format!("reassign-partitions --execute --reassignment-json-file {}", path("plan")));
    until("the move", PATIENCE, || {
        let described = tool(added.bootstrap(), &format!("topics --describe --topic {TOPIC}"), "").success();
        described.stdout.contains("\tReplicas: 2\t").then_some(())
    });
    let read = format!("console-consumer --topic {TOPIC} --partition 0 --offset earliest --max-messages 4");
    tool(added.bootstrap(), &format!("{read} --timeout-ms 30000"), "").success().contains("a\nb\nc\nd");
}
