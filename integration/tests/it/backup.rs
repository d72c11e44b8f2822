//! `klamm backup`, `klamm restore` and the repairs of `klamm recover`, with real processes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use kafka_protocol::messages::{InitProducerIdRequest, TransactionalId};
use kafka_protocol::protocol::StrBytes;

use integration::cluster::client::{Routes, commit, committed};
use integration::cluster::excuses::Excuses;
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::committed::{Text, read_all};
use integration::load::{Identity, ProducedBatch, Session, Shape, produce};
use integration::transactions::{PARTITIONS, TIMEOUT, TOPIC, WRITERS, Work, under_transactions};
use integration::{Klamm, Output, binary, http, until};

const PATIENCE: Duration = Duration::from_secs(120);
const FEW_PARTITIONS: [&str; 4] =
    ["--override", "offsets.topic.num.partitions=2", "--override", "transaction.state.log.num.partitions=2"];

fn command(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(binary());
    command.current_dir(directory).args(line.split(' '));
    command
}

/// Runs klamm in a directory.
fn attempt(directory: &Path, line: &str) -> Output {
    let done = command(directory, line).output().expect("klamm can be started");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let code = done.status.code().expect("an exit code");
    Output { command: line.to_owned(), code, stdout: text(&done.stdout), stderr: text(&done.stderr) }
}

fn run(directory: &Path, line: &str) -> Output {
    attempt(directory, line).success()
}

fn routes(broker: &Klamm) -> Routes {
    Routes::new(vec![broker.bootstrap().to_owned()]).with_answer_timeout(PATIENCE)
}

fn records(routes: &Routes, topic: &str) -> BTreeSet<Text> {
    until("the records", PATIENCE, || read_all(&mut routes.clone(), topic)).into_iter().collect()
}

fn committed_offset(routes: &Routes, group: &str, topic: &str) -> i64 {
    until("an offset", PATIENCE, || committed(&mut routes.coordinator(group).ok()?, group, topic).ok()?).0
}

/// Starts a restored node as the report says.
fn start_restored(data: &Path, report: &Output) -> Klamm {
    let node_id = report.stdout.split_whitespace().last().expect("a command");
    Klamm::spawn_in(data, &["--override", node_id]).expect("the restored node starts")
}

/// End offset of partition 0 in the report of a restore.
fn reported_end(report: &Output, topic: &str) -> i64 {
    let mut rows = report.stdout.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.find(|row| row.starts_with(&[topic, "0"])).expect("a row")[3].parse().expect("an offset")
}

/// Writer and number of a record's transaction.
fn transaction_of(record: &Text) -> (i64, i64) {
    let mut numbers = record.value.split(' ').map(|word| word.parse().expect("a number"));
    (numbers.next().expect("a writer"), numbers.next().expect("a transaction"))
}

fn shape(topic: &str) -> Shape {
    Shape { topic: topic.to_owned(), partitions: 1, batch_records: 10, value_bytes: 2_000 }
}

fn write(routes: &Routes, topic: &str, partition: i32, count: i32) {
    until("a write", PATIENCE, || {
        let mut leader = routes.clone().leader(topic, partition).ok()?;
        let (code, _) =
            produce(&mut leader, &shape(topic), partition, Identity { producer: 1, count }).ok()?;
        (code == 0).then_some(())
    });
}

/// Checks that a restored cluster has the first transactions of each writer, with all their records and offsets.
fn check_whole_transactions(routes: &Routes, all: &BTreeSet<Text>, report: &Output) {
    let restored = records(routes, TOPIC);
    let last: BTreeMap<_, _> =
        restored.iter().map(transaction_of).collect::<BTreeSet<_>>().into_iter().collect();
    let is_restored = |record: &&Text| transaction_of(record).1 <= last[&transaction_of(record).0];
    assert_eq!(restored, all.iter().filter(is_restored).cloned().collect());
    assert!(restored.len() < all.len());
    for writer in 0..i64::from(WRITERS) {
        // A writer commits the number of its transaction as the offset.
        let offset = committed_offset(routes, &format!("group-{writer}"), TOPIC);
        assert_eq!(offset, last[&writer].min(reported_end(report, TOPIC)));
    }
}

#[test]
fn a_static_quorum_comes_back_with_whole_transactions_and_its_configuration() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    let (here, address, routes) = (cluster.scratch().to_owned(), cluster.node(1).address(), cluster.routes());
    // No node has all partitions, so the backup needs the checkpoints of several.
    routes.create_topic(TOPIC, PARTITIONS, 1, &[("min.insync.replicas", "1")]);
    routes.create_topic("replicated", 1, 3, &[]);
    write(&routes, "replicated", 0, 0);
    let pace = Duration::from_millis(2);
    let work = Work {
        routes: routes.clone(),
        resends: false,
        excuses: Excuses::default(),
        timeout: TIMEOUT,
        has_kafka: false,
        pace,
        seed: 1,
    };
    under_transactions(work, |progress, _| {
        let await_ended =
            |count| until("transactions", PATIENCE, || (progress.ended() >= count).then_some(()));
        await_ended(60);
        until("a backup that is one point in time", PATIENCE, || {
            let made = attempt(&here, &format!("backup copy --keep 1 --bootstrap-server {address}"));
            (made.code == 0 && !made.stdout.contains("Warning")).then_some(())
        });
        await_ended(progress.ended() + 20);
    });
    let (all, replicated) = (records(&routes, TOPIC), records(&routes, "replicated"));
    until("the time of the backup on another node", PATIENCE, || {
        let page = http::get(&format!("{}/metrics", cluster.node(3).admin_url()))?.body;
        let seconds = page.lines().find_map(|line| line.strip_prefix("klamm_backup_timestamp_seconds "))?;
        seconds.parse::<f64>().ok().filter(|seconds| *seconds > 0.0)
    });
    (1..=3).for_each(|id| cluster.kill9(id));
    (1..=3).for_each(|id| cluster.wipe(id));

    let report = run(&here, &format!("restore copy --config {}", cluster.node(2).properties().display()));
    report.contains("Only then start node(s) 1, 3").lacks("Warning");
    let first = cluster.node(2).controller_address();
    cluster.launch(2);
    cluster.until("the restored node to listen", |_| TcpStream::connect(&first).ok());
    cluster.launch(1);
    cluster.launch(3);
    cluster.await_brokers();
    cluster.await_all_in_sync();
    check_whole_transactions(&cluster.routes(), &all, &report);
    cluster.terminate(2);
    assert_eq!(records(&cluster.routes(), "replicated"), replicated);
    write(&cluster.routes(), "replicated", 0, 10);
}

#[test]
fn a_restore_needs_no_unclean_election_and_readiness_awaits_the_copies() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    let here = cluster.scratch().to_owned();
    cluster.routes().create_topic("orders", 1, 3, &[]);
    write(&cluster.routes(), "orders", 0, 0);
    cluster.await_all_in_sync();
    run(&here, &format!("backup copy -b {}", cluster.node(1).address()));
    (1..=3).for_each(|id| cluster.kill9(id));
    (1..=3).for_each(|id| cluster.wipe(id));
    run(&here, &format!("restore copy --config {}", cluster.node(1).properties().display()));
    cluster.launch(1);
    cluster.until("it to listen", |cluster| TcpStream::connect(cluster.node(1).controller_address()).ok());
    // Its first fetch outlasts the test, as if it had much to copy.
    let slow = ["fetch.min.bytes", "fetch.wait.max.ms", "lag.time.max.ms", "socket.timeout.ms"];
    cluster.node_mut(3).options = slow.map(|key| format!("--override=replica.{key}=900000")).into();
    (2..=3).for_each(|id| cluster.launch(id));
    let get = |cluster: &Cluster, id, path| {
        http::call("GET", &format!("{}/{path}", cluster.node(id).admin_url()), None).ok()
    };
    cluster.until("one copy", |cluster| {
        let is_copied = cluster.routes_to([3]).partitions("orders")?.first()?.in_sync.len() == 2;
        (is_copied && get(cluster, 3, "readyz")?.status == 200).then_some(())
    });
    let is_clean = (1..=3).all(|id| {
        get(&cluster, id, "metrics").expect("metrics").body.contains("uncleanleaderelections_total 0\n")
    });
    let status = get(&cluster, 3, "readyz?include=in-sync").expect("a response").status;
    assert_eq!((is_clean, status), (true, 503));
    cluster
        .until("node 2", |cluster| get(cluster, 2, "readyz?include=in-sync").filter(|one| one.status == 200));
}

#[test]
fn a_backup_under_load_has_whole_transactions_with_their_offsets() {
    let scratch = tempfile::tempdir().expect("a directory");
    let here = scratch.path();
    let broker =
        Klamm::spawn(&[&FEW_PARTITIONS[..], &["--topic", &format!("{TOPIC}:{PARTITIONS}")]].concat());
    let (original, address) = (routes(&broker), broker.bootstrap().to_owned());
    let pace = Duration::from_millis(2);
    let work = Work {
        routes: original.clone(),
        resends: false,
        excuses: Excuses::default(),
        timeout: TIMEOUT,
        has_kafka: false,
        pace,
        seed: 1,
    };
    let mut before = BTreeSet::new();
    under_transactions(work, |progress, _| {
        let await_ended =
            |count| until("transactions", PATIENCE, || (progress.ended() >= count).then_some(()));
        await_ended(60);
        before = records(&original, TOPIC);
        run(here, &format!("backup copy --bootstrap-server {address}")).contains("complete and verified");
        await_ended(progress.ended() + 20);
    });
    let (all, cluster_id) = (records(&original, TOPIC), original.cluster_id());
    drop(broker);

    let report = run(here, "restore copy --data-dir data");
    report.contains("4 transactional id(s)").lacks("Warning");
    let node = start_restored(&here.join("data"), &report);
    let restored = records(&routes(&node), TOPIC);
    assert_ne!(routes(&node).cluster_id(), cluster_id);
    assert!(!before.is_empty() && before.is_subset(&restored) && restored.len() < all.len());
    check_whole_transactions(&routes(&node), &all, &report);
    (0..PARTITIONS).for_each(|partition| write(&routes(&node), TOPIC, partition, 0));
    let afterwards = records(&routes(&node), TOPIC);
    assert_eq!(afterwards.len(), restored.len() + 40, "no open transaction hides new records");

    // This node has a metadata snapshot.
    run(here, &format!("backup second --bootstrap-server {}", node.bootstrap()));
    let node = start_restored(&here.join("again"), &run(here, "restore second --data-dir again"));
    assert_eq!(records(&routes(&node), TOPIC), afterwards);
}

#[test]
fn a_cluster_comes_back_as_one_node_that_can_grow() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    let (here, address, original) =
        (cluster.scratch().to_owned(), cluster.node(1).address(), cluster.routes());
    let topics = [("single", 1), ("double", 2)];
    for (topic, replicas) in topics {
        original.create_topic(topic, 3, replicas, &[]);
        (0..6).for_each(|batch| write(&original, topic, batch % 3, batch * 10));
    }
    until("a commit", PATIENCE, || {
        commit(&mut original.coordinator("g").ok()?, "g", "single", 15).ok()?.then_some(())
    });
    let expected = topics.map(|(topic, _)| records(&original, topic));
    run(&here, &format!("backup all --bootstrap-server {address}")).contains("Node 3 of cluster");
    cluster.terminate(3);
    let backup = format!("backup part --bootstrap-server {address}");
    until("node 3 to be fenced", PATIENCE, || {
        attempt(&here, &format!("{backup} --node 3")).stderr.contains("with --node 1,2").then_some(())
    });
    assert_eq!(
        attempt(&here, &backup).contains("are missing: single-").contains("No backup was made").code,
        1
    );
    run(&here, &format!("{backup} --allow-incomplete")).contains("INCOMPLETE");
    run(&here, "restore part --data-dir data --dry-run").contains("MISSING").contains("1 are missing");
    cluster.kill9(1);
    cluster.kill9(2);

    let report = run(&here, "restore all --data-dir data");
    let voters = "--override=controller.quorum.voters=1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3";
    let listeners = "--override=listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0";
    let id = report.stdout.split_whitespace().last().expect("a command");
    let static_start =
        format!("--data-dir data --override {id} {voters} {listeners} --admin-listen 127.0.0.1:0");
    assert_eq!(
        attempt(&here, &static_start).contains("run klamm restore again with this node's --config").code,
        1
    );
    report.contains("9 partition(s) are complete, 0 lack their latest records, 0 are missing");
    let node = start_restored(&here.join("data"), &report);
    assert_eq!(topics.map(|(topic, _)| records(&routes(&node), topic)), expected);
    assert_eq!(committed_offset(&routes(&node), "g", "single"), 15);
    let _second = Klamm::spawn(&["--join", node.bootstrap()]);
    run(
        &here,
        &format!(
            "rebalance --replication-factor 2 --allow-write-pause --bootstrap-server {}",
            node.bootstrap()
        ),
    );
    assert_eq!(topics.map(|(topic, _)| records(&routes(&node), topic)), expected);
}

#[test]
fn a_backup_waits_until_a_frozen_broker_is_fenced() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    cluster.await_all_in_sync();
    cluster.freeze(3);
    let backup = format!("backup copy --bootstrap-server {}", cluster.node(1).address());
    run(cluster.scratch(), &backup).contains("is complete").lacks("Node 3");
}

#[test]
fn a_node_without_its_quorum_is_not_backed_up_as_complete() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    let (here, address) = (cluster.scratch().to_owned(), cluster.node(1).address());
    cluster.routes().create_topic(TOPIC, 1, 3, &[]);
    let backup = format!("backup alone --node 1 --dry-run --bootstrap-server {address}");
    until("node 1 to be up to date", PATIENCE, || (attempt(&here, &backup).code == 0).then_some(()));
    cluster.kill9(2);
    cluster.kill9(3);
    until("a refusal", PATIENCE, || {
        attempt(&here, &backup).stderr.contains("does not confirm").then_some(())
    });
    run(&here, &format!("backup alone --node 1 --allow-incomplete --bootstrap-server {address}"))
        .contains("INCOMPLETE");
}

#[test]
fn an_interrupted_backup_releases_its_checkpoint_and_can_be_run_again() {
    let scratch = tempfile::tempdir().expect("a directory");
    let (here, mut broker) = (scratch.path(), Klamm::spawn(&[]));
    let backup = format!("backup copy --bootstrap-server {}", broker.bootstrap());
    let directory = broker.data_dir().join("checkpoints");
    let checkpoints = || fs::read_dir(&directory).map_or(0, Iterator::count);
    for (signal, code, left) in [("INT", Some(130), 0), ("KILL", None, 1)] {
        let slow = command(here, &format!("{backup} --throttle 10")).stderr(Stdio::null()).spawn();
        let mut slow = slow.expect("klamm can be started");
        until("a download", PATIENCE, || {
            (checkpoints() == 1 && here.join("copy/backup.unfinished").exists()).then_some(())
        });
        assert!(integration::signal(signal, slow.id()));
        assert_eq!((slow.wait().expect("it runs").code(), checkpoints()), (code, left));
        assert_eq!(attempt(here, "restore copy --data-dir data").contains("is unfinished").code, 1);
    }
    run(here, &backup);
    fs::create_dir_all(here.join("data/restore.unfinished")).expect("a directory");
    let start = attempt(here, "--data-dir data --listen 127.0.0.1:0 --admin-listen 127.0.0.1:0");
    assert_eq!(start.contains("run klamm restore again").code, 1);
    run(here, "restore copy --data-dir data");
    broker.kill9();
    broker.restart();
    assert_eq!(checkpoints(), 0);
}

#[test]
fn damage_that_a_dry_run_finds_is_repaired_and_reported_by_the_cluster() {
    let scratch = tempfile::tempdir().expect("a directory");
    let here = scratch.path();
    let broker = Klamm::spawn(&["--topic", "orders:1"]);
    let address = broker.bootstrap();
    write(&routes(&broker), "orders", 0, 0);
    run(here, &format!("backup copy -b {address}"));

    let mut files = fs::read_dir(here.join("copy/files")).expect("files").flatten().map(|entry| entry.path());
    let blob = files.find(|path| path.extension().is_some_and(|end| end == "blob")).expect("a blob file");
    let mut bytes = fs::read(&blob).expect("its content");
    bytes[1_000] ^= 1;
    fs::write(&blob, bytes).expect("a write");
    assert_eq!(attempt(here, "restore copy --data-dir data --dry-run").code, 1);
    run(here, "backup copy --list").contains("DAMAGED").contains("OLDEST-CHECK");

    run(here, &format!("backup copy -b {address}")).contains("have been uploaded again");
    run(here, "backup copy --list").lacks("DAMAGED");
    let await_problem = |count: u8| {
        until("the problem's metric", PATIENCE, || {
            let page = http::get(&format!("{}/metrics", broker.admin_url()))?.body;
            let line = page.lines().find(|line| line.contains("kind=\"damaged_backup\""))?;
            line.ends_with(&format!(" {count}")).then_some(())
        });
    };
    await_problem(1);
    run(
        here,
        &format!("configs --alter --broker-defaults --delete-config klamm.backup.damage.ms -b {address}"),
    );
    await_problem(0);
}

#[test]
fn schema_ids_are_skipped_even_if_the_backup_has_no_schema() {
    let scratch = tempfile::tempdir().expect("a directory");
    let (here, registry) = (scratch.path(), ["--schema-registry=127.0.0.1:0"]);
    let broker = Klamm::spawn(&registry);
    run(here, &format!("backup copy --bootstrap-server {}", broker.bootstrap()));
    run(here, "restore copy --data-dir data").contains("New schemas get ids above");
    let node = Klamm::spawn_in(&here.join("data"), &registry).expect("the restored node starts");
    let (url, schema) =
        (format!("{}/subjects/s/versions", node.registry_url()), serde_json::json!({"schema": "\"int\""}));
    let answer = until("a schema id", PATIENCE, || {
        http::call("POST", &url, Some(&schema)).ok()?.json()["id"].as_i64()
    });
    assert!(answer > 100_000);
}

#[test]
fn a_backup_needs_full_permission() {
    let scratch = tempfile::tempdir().expect("a directory");
    let here = scratch.path();
    let mut secured = vec![format!("--secrets-dir={}", here.join("secrets").display())];
    for user in ["root", "admin", "operator"] {
        let login = format!(
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" password=\"secret\";"
        );
        let properties =
            format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n");
        fs::write(here.join(user), properties).expect("a file");
        secured.push(format!("--user={user}:secret"));
    }
    let spawn = |more: &[&str]| {
        Klamm::spawn(&secured.iter().map(String::as_str).chain(more.iter().copied()).collect::<Vec<_>>())
    };
    let backup = |broker: &Klamm, login: &str| {
        attempt(here, &format!("backup copy --dry-run --bootstrap-server {}{login}", broker.bootstrap()))
    };
    let of = |broker: &Klamm, user: &str| backup(broker, &format!(" --command-config {user}"));

    let broker = spawn(&[]);
    assert_eq!(of(&broker, "admin").contains("needs an authorizer").code, 1);

    let lenient = ["--override=klamm.acl.dry.run=true", "--override=allow.everyone.if.no.acl.found=true"];
    let broker = spawn(
        &[
            &lenient[..],
            &["--override=super.users=User:root", "--allow=admin: all", "--allow=operator: alter cluster"],
        ]
        .concat(),
    );
    assert_eq!([of(&broker, "root").code, of(&broker, "admin").code], [0, 0]);
    assert_eq!(of(&broker, "operator").contains("it needs ALL on the cluster").code, 1);
    let deny =
        "acls --add --deny-principal User:admin --operation Read --topic salaries --command-config root";
    run(here, &format!("{deny} --bootstrap-server {}", broker.bootstrap()));
    until("the denial", PATIENCE, || {
        of(&broker, "admin").stderr.contains("a DENY ACL applies").then_some(())
    });

    let broker = Klamm::spawn(&[
        lenient[1],
        "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ]);
    assert_eq!(backup(&broker, "").contains("it needs ALL on the cluster").code, 1);
}

#[test]
fn after_a_recovery_no_producer_gets_an_epoch_that_a_partition_has_seen() {
    let mut broker = Klamm::spawn(&[&FEW_PARTITIONS[..], &["--topic", "orders:1"]].concat());
    let routes = routes(&broker);
    let begin = || {
        let id = Some(TransactionalId(StrBytes::from_static_str("app")));
        let request =
            InitProducerIdRequest::default().with_transactional_id(id).with_transaction_timeout_ms(60_000);
        let answer = until("a producer id", PATIENCE, || {
            let mut coordinator = routes.open(&routes.coordinator_address("app", 1).ok()?).ok()?;
            coordinator.call(5, &request).ok().filter(|answer| answer.error_code == 0)
        });
        Session { id: answer.producer_id.0, epoch: answer.producer_epoch, since: 0 }
    };
    let send = |producer, session| {
        let mut leader = routes.clone().leader("orders", 0).expect("a leader");
        let batch = ProducedBatch::new(Identity { producer, count: 0 }, 0, &shape("orders"), Some(session));
        batch
            .send(&mut leader, &shape("orders"))
            .and_then(|()| ProducedBatch::receive(&mut leader))
            .expect("an answer")
    };
    // The state of a node whose replica of `__transaction_state` lacks the producer's last start.
    let known = begin();
    assert_eq!(send(1, Session { epoch: known.epoch + 1, ..known }), (0, 0));
    broker.kill9();
    run(broker.data_dir(), "recover --data-dir . --accept-data-loss");
    broker.restart();
    assert_eq!(send(2, begin()), (0, 10), "the batch is appended, and not taken for a duplicate");
}
