//! `klamm restore --topic` with one real broker.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use integration::cluster::client::{Routes, commit, committed};
use integration::committed::read_all;
use integration::load::{Identity, Shape, produce};
use integration::{Klamm, Output, binary, until};

const PATIENCE: Duration = Duration::from_secs(120);

/// A broker with tiered storage, and a directory for its backups.
struct Site {
    broker: Klamm,
    routes: Routes,
    scratch: TempDir,
}

impl Site {
    fn new() -> Self {
        Self::with_options(&[])
    }

    fn with_options(options: &[&str]) -> Self {
        let scratch = tempfile::tempdir().expect("a directory");
        let bucket = scratch.path().join("bucket");
        fs::create_dir(&bucket).expect("a directory");
        let remote = format!("--remote={}", bucket.display());
        let common = [
            remote.as_str(),
            "--override=offsets.topic.num.partitions=1",
            "--override=rlmm.config.remote.log.metadata.topic.num.partitions=1",
            "--override=remote.log.manager.task.interval.ms=200",
            "--override=log.initial.task.delay.ms=0",
            "--override=log.retention.check.interval.ms=200",
        ];
        let broker = Klamm::spawn(&[&common[..], options].concat());
        let routes = Routes::new(vec![broker.bootstrap().to_owned()]).with_answer_timeout(PATIENCE);
        Self { broker, routes, scratch }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary());
        command.current_dir(self.scratch.path()).env("TMPDIR", self.scratch.path());
        command.args(line.split(' ')).args(["-b", self.broker.bootstrap()]);
        command
    }

    fn attempt(&self, line: &str) -> Output {
        let done = self.command(line).output().expect("klamm can be started");
        Output {
            command: line.to_owned(),
            code: done.status.code().expect("an exit code"),
            stdout: String::from_utf8_lossy(&done.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&done.stderr).into_owned(),
        }
    }

    fn run(&self, line: &str) -> Output {
        self.attempt(line).success()
    }

    /// Returns the error code for a batch of ten records.
    fn offer(&self, topic: &str, partition: i32, count: i32) -> Option<i16> {
        let shape = Shape { topic: topic.to_owned(), partitions: 2, batch_records: 10, value_bytes: 100 };
        let mut leader = self.routes.clone().leader(topic, partition).ok()?;
        Some(produce(&mut leader, &shape, partition, Identity { producer: 1, count }).ok()?.0)
    }

    fn write(&self, topic: &str, partition: i32, count: i32) {
        until("a write", PATIENCE, || self.offer(topic, partition, count).filter(|code| *code == 0));
    }

    /// Partitions and values, in the order of their offsets.
    fn records(&self, topic: &str) -> Vec<(i32, String)> {
        let records = until("the records", PATIENCE, || read_all(&mut self.routes.clone(), topic));
        records.into_iter().map(|record| (record.partition, record.value)).collect()
    }

    fn commit(&self, group: &str, topic: &str, offset: i64) {
        until("a commit", PATIENCE, || {
            commit(&mut self.routes.coordinator(group).ok()?, group, topic, offset).ok()?.then_some(())
        });
    }

    fn committed(&self, group: &str, topic: &str) -> (i64, String) {
        until("an offset", PATIENCE, || {
            committed(&mut self.routes.coordinator(group).ok()?, group, topic).ok()?
        })
    }
}

#[test]
fn a_tiered_topic_returns_from_the_last_backup_before_its_deletion() {
    let site = Site::new();
    let settings = [("remote.storage.enable", "true"), ("segment.ms", "500"), ("local.retention.ms", "1")];
    site.routes.create_topic("orders", 2, 1, &settings);
    site.write("orders", 0, 0);
    site.write("orders", 0, 1);
    site.write("orders", 1, 2);
    until("tiered records", PATIENCE, || {
        site.run("get-offsets --topic orders --time earliest-local")
            .stdout
            .contains("orders:0:20")
            .then_some(())
    });
    site.write("orders", 0, 3);
    let deletion = r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"offset":3}]}"#;
    fs::write(site.scratch.path().join("deletion"), deletion).expect("a file");
    site.run("delete-records --offset-json-file deletion");
    site.commit("billing", "orders", 15);
    let records = site.records("orders");
    let description = site.run("configs --describe --topic orders").stdout;
    site.routes.create_topic("empty", 1, 1, &[("min.cleanable.dirty.ratio", "0")]);

    site.run("backup backups");
    site.run("topics --delete --topic orders|empty");
    site.run("backup backups");
    site.run("restore backups --topic orders --dry-run").contains("37 record(s)");
    site.run("topics --list").lacks("orders");
    assert_eq!(site.attempt("restore backups --topic order.").contains("has no topic").code, 1);
    assert_eq!(site.attempt("restore backups --data-dir data").contains("--bootstrap-server").code, 2);

    site.run("restore backups --topic orders,empty").contains("They match the backup");
    assert_eq!(site.records("orders"), records);
    assert_eq!(site.committed("billing", "orders"), (12, "15".to_owned()));
    assert_eq!(site.run("configs --describe --topic orders").stdout, description);

    site.run("restore backups --topic orders,empty").contains("orders is restored already").lacks("billing");
    assert_eq!(site.records("orders"), records);

    site.run("consumer-groups --delete --group billing");
    let report = site.run("restore backups --topic orders");
    report.contains("group billing lacks its saved position in 1 partition(s) of orders").contains(
        "printf '%s\\n' orders,0,12 | klamm consumer-groups --reset-offsets --group billing --from-file /dev/stdin --execute",
    );

    site.run("share-groups --reset-offsets --group billing --topic empty --to-earliest --execute");
    let report = site.run("restore backups --topic orders --as copy");
    report
        .contains("group billing is of another type")
        .contains("copy,0,12 | klamm share-groups --reset-offsets");

    site.run("delete-records --offset-json-file deletion");
    assert_eq!(site.attempt("restore backups --topic orders").contains("differ from this backup").code, 1);
}

#[test]
fn a_running_group_stops_a_restore_although_the_backup_has_no_position_of_it() {
    let site = Site::new();
    site.routes.create_topic("orders", 1, 1, &[]);
    site.write("orders", 0, 0);
    site.run("backup backups");
    site.run("topics --delete --topic orders");

    let mut consumers = Vec::new();
    for protocol in ["classic", "consumer"] {
        let mut consumer = site.command(&format!(
            "console-consumer --topic orders --group late-{protocol} --consumer-property group.protocol={protocol} \
             --consumer-property allow.auto.create.topics=false"
        ));
        consumers.push(
            consumer.stderr(Stdio::null()).stdout(Stdio::null()).spawn().expect("klamm can be started"),
        );
    }
    until("two stable groups", PATIENCE, || {
        let groups = site.run("consumer-groups --list --state").stdout;
        (groups.matches("Stable").count() == 2).then_some(())
    });

    let refusal = site.attempt("restore backups --topic orders");
    let report = site.attempt("restore backups --topic orders --skip-active-groups");
    for mut consumer in consumers {
        consumer.kill().expect("a running process");
        consumer.wait().expect("an exit status");
    }
    assert_eq!(refusal.contains("late-classic, late-consumer. Stop their consumers").code, 1);
    assert_eq!(report.contains("skip records of orders").contains("late-classic, late-consumer").code, 0);
}

#[test]
fn a_killed_restore_continues_behind_the_newer_records() {
    let site = Site::new();
    site.routes.create_topic("orders", 2, 1, &[("retention.bytes", "1000")]);
    site.write("orders", 0, 0);
    site.write("orders", 1, 1);
    site.commit("billing", "orders", 4);
    site.commit("audit", "orders", 4);
    let saved = site.records("orders");
    site.run("backup backups");

    site.run("topics --delete --topic orders");
    site.routes.create_topic("orders", 1, 1, &[]);
    site.write("orders", 0, 2);
    site.commit("billing", "orders", 10);
    // As a consumer of the deleted topic does when it closes.
    site.commit("stale", "orders", 16);
    let newer = site.records("orders");
    site.run("backup backups");
    let refusal = site.attempt("restore backups --topic orders");
    assert_eq!(refusal.contains("--append").code, 1);
    let advice =
        refusal.stderr.lines().find_map(|line| line.split_once("--as NAME")).expect("advice").0.trim();
    assert_eq!(site.attempt("restore backups --topic orders --as earlier").contains(advice).code, 1);
    site.run(&format!("restore backups --topic orders {advice} --as earlier"));
    assert_eq!(site.records("earlier"), saved);

    // The quota delays the responses, so that the restore is still running when it is killed.
    let quota = "configs --alter --entity-type clients --entity-name klamm-tools";
    site.run(&format!("{quota} --add-config producer_byte_rate=1"));
    let mut restore = site.command("restore backups --topic orders --append");
    let mut restore = restore.stdout(Stdio::null()).spawn().expect("klamm can be started");
    until("restored records", PATIENCE, || {
        site.run("get-offsets --topic orders").stdout.contains("orders:0:20").then_some(())
    });
    restore.kill().expect("a running process");
    restore.wait().expect("an exit status");
    assert_eq!(site.offer("orders", 0, 3), Some(19), "NOT_ENOUGH_REPLICAS");
    site.attempt("doctor").contains("has finished: orders");
    site.run(&format!("{quota} --delete-config producer_byte_rate"));

    let report = site.run("restore backups --topic orders");
    report.contains("group audit was not moved").contains("is on the retention hold");
    assert_eq!(site.records("orders"), [newer, saved].concat());
    assert_eq!(site.committed("billing", "orders").0, 10);
    assert_eq!(site.committed("audit", "orders").0, 0);
    assert_eq!(site.committed("stale", "orders").0, 0);
    site.attempt("doctor").contains("restored records stay: earlier, orders");
    site.write("orders", 0, 3);
}

#[test]
fn tiered_damage_stops_a_restore_before_it_begins_and_later_segments_are_named() {
    let site = Site::new();
    let settings = [("remote.storage.enable", "true"), ("segment.ms", "500"), ("local.retention.ms", "1")];
    site.routes.create_topic("orders", 1, 1, &settings);
    let write_and_offload = |count: i32| {
        site.write("orders", 0, count);
        until("tiered records", PATIENCE, || {
            let offsets = site.run("get-offsets --topic orders --time earliest-local").stdout;
            offsets.contains(&format!("orders:0:{}", 10 * (count + 1))).then_some(())
        });
    };
    write_and_offload(0);
    write_and_offload(1);
    site.run("backup backups");
    write_and_offload(2);
    site.run("topics --delete --topic orders");

    let entries =
        |path: PathBuf| fs::read_dir(path).expect("a directory").map(|entry| entry.expect("an entry").path());
    let topic =
        entries(site.scratch.path().join("bucket")).find(|path| path.to_string_lossy().contains("/orders-"));
    let mut objects: Vec<_> = entries(topic.expect("the topic's directory").join("0")).collect();
    objects.retain(|path| path.to_string_lossy().contains("/00000000000000000010-"));
    let segment = objects
        .iter()
        .find(|path| path.extension().is_some_and(|suffix| suffix == "log"))
        .expect("a segment");
    let mut bytes = fs::read(segment).expect("a file");
    bytes[100] ^= 1;
    fs::write(segment, bytes).expect("a file");

    assert_eq!(site.attempt("restore backups --topic orders").contains("move them out").code, 1);
    site.run("topics --list").lacks("orders");

    for object in objects {
        fs::remove_file(object).expect("a file");
    }
    let report = site.run("restore backups --topic orders --allow-incomplete");
    report
        .contains("10 record(s)")
        .contains("orders-0 at the offsets 20 to 29")
        .contains("at the earliest at");
}

#[test]
fn missing_permissions_stop_a_restore_before_it_begins() {
    let site = Site::with_options(&["--user=admin:secret", "--user=op:secret", "--allow=admin: all"]);
    for user in ["admin", "op"] {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
             org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" password=\"secret\";\n"
        );
        fs::write(site.scratch.path().join(user), login).expect("a file");
    }
    let admin = |line: &str| site.run(&format!("{line} --command-config admin"));
    let allow = |what: &str| admin(&format!("acls --add --allow-principal User:op {what}"));
    let restore = || site.attempt("restore backups --topic orders --command-config op");

    admin("topics --create --topic orders");
    admin("consumer-groups --reset-offsets --to-earliest --execute --group billing --topic orders");
    admin("configs --alter --broker-defaults --add-config klamm.retention.hold.topics=orders");
    admin("backup backups");
    admin("topics --delete --topic orders");

    allow("--operation Create --operation Read --operation AlterConfigs --topic orders");
    restore().contains("Write on topic orders, Read on group billing");
    allow("--operation Write --topic orders");
    allow("--operation Read --group billing");
    restore().contains("AlterConfigs on the cluster");
    admin("topics --list").lacks("orders");

    allow("--operation AlterConfigs --cluster");
    restore().success().contains("Restored orders");

    // The user can list a group that it may not describe.
    admin("topics --delete --topic orders");
    admin("topics --create --topic orders --partitions 2");
    admin("consumer-groups --reset-offsets --to-earliest --execute --group unrelated --topic orders");
    allow("--operation Describe --cluster");
    site.run("restore backups --topic orders --append --command-config op").contains("Restored orders");
}
