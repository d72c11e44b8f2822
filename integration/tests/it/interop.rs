//! Clusters with nodes of both klamm and Apache Kafka. Each can be follower, leader, voter and controller of the other. A
//! cluster of Apache Kafka is migrated to klamm, or imported node by node, while clients are connected.
//! Clients with tuned settings get the same from both.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::process::Command;
use std::time::Duration;

use integration::cluster::client::Routes;
use integration::cluster::work::{Load, Progress, under_load};
use integration::cluster::{Cluster, Kind, Layout, Node, Voters};
use integration::load::Shape;
use integration::{Client, binary, report};

const TOPIC: &str = "orders";
const BOTH: &str = "broker,controller";

fn load() -> Load {
    let shape = Shape { topic: TOPIC.into(), partitions: 3, batch_records: 5, value_bytes: 100 };
    Load { shape, writers: 1, pace: Duration::from_millis(4) }
}

fn leads(cluster: &Cluster, id: i32) -> bool {
    let partitions = cluster.routes().partitions(TOPIC).unwrap_or_default();
    partitions.iter().any(|one| one.leader == id)
}

/// Elects the preferred leaders, so that each node leads one of three partitions.
fn prefer(cluster: &mut Cluster) {
    // The election fails if any preferred replica is not back in its ISR.
    cluster.await_all_in_sync();

    let elected =
        cluster.tools().run("kafka-leader-election --election-type PREFERRED --all-topic-partitions");
    assert_eq!(elected.code, 0, "{}{}", elected.stdout, elected.stderr);
}

/// Stops the node with SIGTERM, then with SIGKILL. Each time the others take over, and the node returns to the ISR.
fn leave_and_return(cluster: &mut Cluster, progress: &Progress<'_>, id: i32) {
    for asked in [true, false] {
        prefer(cluster);
        cluster.until(&format!("node {id} to lead"), |cluster| leads(cluster, id).then_some(()));
        progress.await_batches(cluster, 5);
        if asked {
            cluster.terminate(id);
        } else {
            cluster.kill9(id);
        }
        progress.await_batches(cluster, 5);
        assert!(!leads(cluster, id), "node {id} is gone, and leads");
        cluster.launch(id);
        cluster.await_brokers();
    }
    cluster.await_in_sync(TOPIC);
}

#[test]
fn klamm_is_a_broker_beside_brokers_of_kafka() {
    let mut layout = Layout::three(Kind::Kafka, Voters::Initial).quick().with_kind(2, Kind::under_test());
    layout.roles = vec![BOTH, "broker", "broker"];
    layout.voters_at_first = 1;
    let mut cluster = Cluster::start(layout);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let summary = under_load(&mut cluster, &load(), |cluster, progress| {
        leave_and_return(cluster, progress, 3);
        leave_and_return(cluster, progress, 2);
    });
    report(&format!("a broker of klamm under a controller of Kafka: {summary:?}"));
}

#[test]
fn the_rules_of_a_klamm_broker_are_stored_by_a_controller_of_kafka() {
    let layout = Layout::one(Kind::Kafka)
        .quick()
        .with_extra_nodes(1, Kind::Klamm, "broker")
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:ANONYMOUS");
    let mut cluster = Cluster::prepare(layout);
    cluster.node_mut(2).options = vec!["--allow=*: read kept, read dropped, read revoked".to_owned()];
    cluster.launch_all(2);
    cluster.terminate(2);
    let revoke = "kafka-acls --remove --force --allow-principal User:* --operation Read --topic revoked";
    drop(cluster.tools().run(revoke).success());

    cluster.node_mut(2).options = vec!["--allow=*: read kept, read added, read revoked".to_owned()];
    cluster.launch(2);
    cluster.await_brokers();
    let listed = cluster.tools().run("kafka-acls --list").stdout;
    let topics =
        ["added", "dropped", "kept", "revoked"].map(|topic| listed.contains(&format!("name={topic},")));
    assert_eq!(topics, [true, false, true, false], "{listed}");
}

#[test]
fn kafka_is_a_broker_under_the_controller_of_klamm() {
    let mut layout = Layout::three(Kind::Kafka, Voters::Initial).quick().with_kind(0, Kind::under_test());
    layout.roles = vec![BOTH, "broker", "broker"];
    layout.voters_at_first = 1;
    let mut cluster = Cluster::start(layout);
    let tools = cluster.tools();
    let _ = tools.run("kafka-topics --create --topic words --partitions 2 --replication-factor 3").success();
    let _ = tools.run_with_input("kafka-console-producer --topic words", "one\ntwo\nthree\n").success();
    let read =
        tools.run("kafka-console-consumer --topic words --group readers --from-beginning --max-messages 3");
    let mut words: Vec<&str> = read.stdout.lines().collect();
    words.sort_unstable();
    assert_eq!(words, ["one", "three", "two"]);
    tools.run("kafka-consumer-groups --describe --group readers").success().contains("words");
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let summary = under_load(&mut cluster, &load(), |cluster, progress| {
        leave_and_return(cluster, progress, 2);
        leave_and_return(cluster, progress, 3);
    });
    report(&format!("brokers of Kafka under a controller of klamm: {summary:?}"));
}

#[test]
fn klamm_and_kafka_vote_together() {
    let layout = Layout::three(Kind::under_test(), Voters::Initial).quick().with_kind(1, Kind::Kafka);
    let mut cluster = Cluster::start(layout);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let mut led = [false; 2];
    let mut changes = 0;
    let summary = under_load(&mut cluster, &load(), |cluster, progress| {
        // The winner of an election is random. Repeated until each implementation has been the active controller.
        while changes < 12 && (changes < 3 || led != [true; 2]) {
            let controller = cluster.controller();
            led[usize::from(controller == 2)] = true;
            cluster.kill9(controller);
            progress.await_batches(cluster, 5);
            let next = cluster.controller();
            assert_ne!(next, controller, "a killed controller is named");
            led[usize::from(next == 2)] = true;
            cluster.launch(controller);
            cluster.await_brokers();
            cluster.await_in_sync(TOPIC);
            changes += 1;
        }
    });
    assert_eq!(led, [true; 2], "klamm and Kafka were controllers in turn");
    report(&format!("voters of both, {changes} controllers killed: {summary:?}"));
}

/// End offsets of a node's metadata snapshots, or base offsets of the segments of its metadata log.
fn offsets_of(node: &Node, suffix: &str) -> Vec<u64> {
    let files = fs::read_dir(node.data().join("__cluster_metadata-0")).into_iter().flatten().flatten();
    let mut offsets: Vec<u64> = files
        .filter_map(|file| {
            let name = file.file_name().into_string().ok()?;
            name.strip_suffix(suffix)?.split('-').next()?.parse().ok()
        })
        .collect();
    offsets.sort_unstable();
    offsets
}

/// Replaces the only voter `from` by `to`.
fn hand_over(cluster: &mut Cluster, from: i32, to: i32) {
    let properties = cluster.node(to).properties();
    let add = format!("kafka-metadata-quorum --command-config {} add-controller", properties.display());
    let directory_id = cluster.node(from).chosen_directory_id();
    let remove = format!(
        "kafka-metadata-quorum remove-controller --controller-id {from} --controller-directory-id {directory_id}"
    );
    // The command is repeated, as a leader that resigns may not respond. It fails then if the first attempt succeeded.
    for (change, voters) in [(add, BTreeSet::from([from, to])), (remove, BTreeSet::from([to]))] {
        cluster.until(&format!("the voters {voters:?}"), |cluster| {
            drop(cluster.tools().run(&change));
            let found: BTreeSet<i32> = cluster.routes().voters()?.into_iter().collect();
            (found == voters).then_some(())
        });
    }
    cluster.until(&format!("node {to} to lead"), |cluster| (cluster.controller() == to).then_some(()));
}

/// Checks that each node knows these topics with their partitions and configuration.
fn all_know(cluster: &mut Cluster, topics: &[String]) {
    let nodes: Vec<String> = cluster.nodes.iter().filter(|node| node.is_up()).map(Node::address).collect();
    for address in nodes {
        let alone = Routes::new(vec![address.clone()]);
        for topic in topics {
            let known = format!("{topic} at {address}");
            cluster.until(&known, |_| alone.partitions(topic).filter(|all| all.len() == 5).map(drop));
        }
    }
    let output = cluster.tools().run("kafka-configs --describe --entity-type topics").success();
    assert_eq!(output.stdout.matches("retention.ms=7654321 ").count(), topics.len(), "{output:?}");
}

#[test]
fn klamm_and_kafka_fetch_metadata_snapshots_from_each_other() {
    let layout = Layout::three(Kind::under_test(), Voters::Initial).quick().with_kind(1, Kind::Kafka);
    let mut layout = layout.with("metadata.log.max.record.bytes.between.snapshots", "1500");
    layout.voters_at_first = 1;
    let mut cluster = Cluster::prepare(layout);
    cluster.launch_all(1);
    let mut topics = Vec::new();
    // Until node 1 has two snapshots, and its log starts after the older one.
    while offsets_of(cluster.node(1), ".checkpoint").len() < 2 || topics.len() < 5 {
        assert!(topics.len() < 1_000, "node 1 takes no snapshots");
        let topic = format!("early-{}", topics.len());
        cluster.routes().create_topic(&topic, 5, 1, &[("retention.ms", "7654321")]);
        topics.push(topic);
    }
    cluster.launch(2);
    cluster.await_brokers();
    let begins = offsets_of(cluster.node(2), ".log")[0];
    assert!(begins > 0, "the log of Kafka begins behind a snapshot of klamm");
    all_know(&mut cluster, &topics);
    let checkpoint = fs::read_dir(cluster.node(2).data().join("__cluster_metadata-0")).expect("a log");
    let checkpoint = checkpoint.flatten().map(|file| file.path());
    let checkpoint = checkpoint.filter(|path| path.extension().is_some_and(|suffix| suffix == "checkpoint"));
    let checkpoint = checkpoint.min().expect("the snapshot that was fetched");
    let dump = format!("kafka-dump-log --cluster-metadata-decoder --files {}", checkpoint.display());
    cluster.tools().run(&dump).success().contains("SnapshotHeader").contains("TOPIC_RECORD");

    hand_over(&mut cluster, 1, 2);
    let late = format!("late-{}", topics.len());
    cluster.routes().create_topic(&late, 5, 2, &[("retention.ms", "7654321")]);
    topics.push(late);
    cluster.launch(3);
    cluster.await_brokers();
    assert!(
        cluster.node(3).log_text().contains("fetched metadata snapshot"),
        "klamm fetched a snapshot of Kafka"
    );
    all_know(&mut cluster, &topics);

    hand_over(&mut cluster, 2, 3);
    cluster.routes().create_topic("last", 5, 3, &[("retention.ms", "7654321")]);
    topics.push("last".to_owned());
    all_know(&mut cluster, &topics);
    report(&format!("Kafka's log begins at {begins}, behind a snapshot of klamm; {} topics", topics.len()));
}

/// Moves a topic with one partition to this node, as its only replica.
fn move_to(cluster: &mut Cluster, topic: &str, to: i32) {
    let plan = cluster.scratch().join("move.json");
    let text =
        format!(r#"{{"version":1,"partitions":[{{"topic":"{topic}","partition":0,"replicas":[{to}]}}]}}"#);
    fs::write(&plan, text).expect("a file for the plan");
    let execute = format!("kafka-reassign-partitions --reassignment-json-file {} --execute", plan.display());
    let _ = cluster.tools().run(&execute).success();
    cluster.until(&format!("{topic} on node {to}"), |cluster| {
        let partitions = cluster.routes().partitions(topic)?;
        (partitions[0].leader == to && partitions[0].replicas == [to]).then_some(())
    });
}

/// Produces to both partitions of the topic. The share group must consume exactly these records.
fn share(cluster: &mut Cluster, round: &str) {
    const RECORDS: usize = 40;
    let mut sent: Vec<String> = (0..RECORDS).map(|number| format!("{round}-{number}")).collect();
    let lines: String =
        sent.iter().fold(String::new(), |lines, record| lines + &format!("{record}:{record}\n"));
    let produce = "kafka-console-producer --topic jobs --message-send-max-retries 1000 --reader-property parse.key=true --reader-property key.separator=:";
    let _ = cluster.tools().run_with_input(produce, &lines).success();
    let consume = "kafka-console-share-consumer --topic jobs --group crew --timeout-ms 120000 --max-messages";
    let consumed = cluster.tools().run(&format!("{consume} {RECORDS}")).success();
    let mut received: Vec<&str> = consumed.stdout.lines().collect();
    sent.sort_unstable();
    received.sort_unstable();
    assert_eq!(received, sent, "round {round}");
    let described = cluster.tools().run("kafka-share-groups --describe --group crew").success();
    let lags: Vec<&str> =
        described.stdout.lines().filter_map(|line| line.split_whitespace().nth(4)).collect();
    assert_eq!(lags, ["LAG", "0", "0"], "{}", described.stdout);
}

#[test]
fn klamm_and_kafka_keep_each_others_share_group_state() {
    const KLAMM: i32 = 1;
    const KAFKA: i32 = 2;
    let mut layout = Layout::three(Kind::under_test(), Voters::Initial).quick();
    layout.kinds = vec![Kind::under_test(), Kind::Kafka];
    layout.roles = vec![BOTH, "broker"];
    layout.voters_at_first = 1;
    for (name, value) in [
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("offsets.topic.num.partitions", "1"),
        ("offsets.topic.replication.factor", "1"),
        ("min.insync.replicas", "1"),
    ] {
        layout = layout.with(name, value);
    }
    let mut cluster = Cluster::start(layout);
    let create = |topic: &str, nodes: &str| {
        format!("kafka-topics --create --topic {topic} --replica-assignment {nodes}")
    };
    // Each node leads a partition. klamm has the state of both and the group coordinator.
    for (topic, nodes) in [
        ("jobs", "1,2"),
        ("__share_group_state", "1"),
        ("__consumer_offsets", "1 --config cleanup.policy=compact"),
    ] {
        let _ = cluster.tools().run(&create(topic, nodes)).success();
    }
    let configure = "kafka-configs --alter --entity-type groups --entity-name crew --add-config";
    let _ = cluster.tools().run(&format!("{configure} share.auto.offset.reset=earliest")).success();
    share(&mut cluster, "with-klamm");
    move_to(&mut cluster, "__share_group_state", KAFKA);
    share(&mut cluster, "with-kafka");
    // The state survives: klamm reads from Kafka what klamm had written.
    cluster.kill9(KLAMM);
    cluster.launch(KLAMM);
    cluster.await_brokers();
    share(&mut cluster, "killed");
    move_to(&mut cluster, "__share_group_state", KLAMM);
    move_to(&mut cluster, "__consumer_offsets", KAFKA);
    let all = "kafka-share-groups --reset-offsets --to-earliest --topic jobs --group crew --execute";
    let _ = cluster.tools().run(all).success();
    let described = cluster.tools().run("kafka-share-groups --describe --group crew").success();
    let lags =
        described.stdout.lines().filter_map(|line| line.split_whitespace().nth(4)?.parse::<u32>().ok());
    assert_eq!(lags.sum::<u32>(), 120, "{}", described.stdout);
    let delete = "kafka-share-groups --delete-offsets --topic jobs --group crew";
    cluster.tools().run(delete).success().contains("Successful");
    let described = cluster.tools().run("kafka-share-groups --describe --group crew").success();
    described.contains("has no offset information");
    let _ = cluster.tools().run("kafka-share-groups --delete --group crew").success();
}

/// Commands and their output, as an administrator sees them.
struct Transcript(String);

impl Transcript {
    fn step(&mut self, text: &str) {
        report(text);
        let _ = writeln!(self.0, "\n## {text}\n");
    }

    /// Runs a tool and adds its command and output to the transcript.
    fn run(&mut self, cluster: &mut Cluster, line: &str) -> String {
        let output = cluster.tools().run(line);
        let shown: String = output.stdout.lines().fold(String::new(), |mut text, line| {
            let _ = writeln!(text, "    {line}");
            text
        });
        let directory = cluster.scratch().display().to_string();
        let text = format!("    $ {line}\n{shown}").replace(&directory, "/var/kafka");
        let _ = writeln!(self.0, "{text}");
        assert_eq!(output.code, 0, "{line}: {}{}", output.stdout, output.stderr);
        output.stdout
    }
}

/// Reassignment of all partitions of these topics to nodes 4, 5 and 6, each of which is preferred leader in turn.
fn reassignment(cluster: &Cluster, topics: &[&str]) -> String {
    let mut entries = Vec::new();
    for topic in topics {
        for partition in cluster.routes().partitions(topic).expect("the topic is there") {
            let replicas: Vec<String> =
                (0..3).map(|place| (4 + (partition.index + place) % 3).to_string()).collect();
            entries.push(format!(
                r#"{{"topic":"{topic}","partition":{},"replicas":[{}]}}"#,
                partition.index,
                replicas.join(",")
            ));
        }
    }
    format!(r#"{{"version":1,"partitions":[{}]}}"#, entries.join(","))
}

/// Configurations, ACLs, users, transactions and deleted records, as Kafka's tools show them.
fn stored_state(cluster: &mut Cluster) -> Vec<String> {
    let questions = [
        ("kafka-configs --describe --topic old", "retention.ms=-1"),
        ("kafka-acls --list", "User:alice"),
        ("kafka-configs --describe --entity-type users", "SCRAM-SHA-256"),
        ("kafka-transactions list", "payments"),
        ("kafka-get-offsets --topic old --time earliest", "old:0:4"),
        (
            "kafka-console-consumer --topic old --partition 0 --offset earliest --max-messages 6 --isolation-level read_committed",
            "",
        ),
    ];
    let ask = |(command, expected): (&str, &str)| {
        let output = cluster.tools().run(command).success();
        output.contains(expected);
        // The coordinator of a transaction may move.
        if expected == "payments" { String::new() } else { output.stdout }
    };
    questions.into_iter().map(ask).collect()
}

#[test]
fn a_cluster_of_kafka_is_imported_node_by_node() {
    let disks = tempfile::tempdir().expect("a temporary directory");
    let disk = |name: &str| disks.path().join(name).display().to_string();
    let layout = Layout::three(Kind::Kafka, Voters::Initial)
        .quick()
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:ANONYMOUS")
        .with("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT")
        .with("offsets.topic.num.partitions", "2")
        .with("transaction.state.log.num.partitions", "2")
        .with("metadata.log.max.record.bytes.between.snapshots", "2000")
        .with_node_config(2, "log.dirs", &format!("{},{}", disk("a"), disk("b")))
        .with_node_config(2, "metadata.log.dir", &disk("metadata"));
    let mut cluster = Cluster::start(layout);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    cluster.routes().create_topic("old", 1, 3, &[("retention.ms", "-1")]);
    fs::write(
        disk("delete.json"),
        r#"{"partitions":[{"topic":"old","partition":0,"offset":4}],"version":1}"#,
    )
    .expect("a file");
    let produce = "kafka-producer-perf-test --topic old --num-records 10 --record-size 20 --throughput -1";
    for command in [
        &format!("{produce} --transactional-id payments --transaction-duration-ms 60000"),
        &format!("kafka-delete-records --offset-json-file {}", disk("delete.json")),
        "kafka-acls --add --allow-principal User:alice --operation Read --topic old",
        "kafka-configs --alter --user alice --add-config SCRAM-SHA-256=[password=secret]",
    ] {
        drop(cluster.tools().run(command).success());
    }
    let before = stored_state(&mut cluster);
    let mut import = Command::new(binary());
    let refused =
        import.arg("import").arg(cluster.node(1).data()).args(["--data-dir", &disk("early")]).output();
    let refused = refused.expect("klamm can be started");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("Apache Kafka is running"), "{refused:?}");
    let summary = under_load(&mut cluster, &load(), |cluster, progress| {
        for id in 1..=3 {
            progress.await_batches(cluster, 5);
            if id == 2 {
                cluster.kill9(id);
            } else {
                cluster.terminate(id);
            }
            cluster.launch_imported(id);
            cluster.await_brokers();
            cluster.await_in_sync(TOPIC);
            cluster.await_in_sync("old");
            let log = cluster.node(id).log_text();
            assert!(log.contains(&format!("imported node {id} of cluster")), "{log}");
        }
        progress.await_batches(cluster, 5);
    });
    assert_eq!(stored_state(&mut cluster), before);
    report(&format!("a cluster of Kafka imported node by node: {summary:?}"));
}

#[test]
fn a_cluster_of_kafka_migrates_to_klamm() {
    let layout =
        Layout::three(Kind::Kafka, Voters::Initial).quick().with_extra_nodes(3, Kind::under_test(), BOTH);
    let mut cluster = Cluster::prepare(layout);
    cluster.launch_all(3);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let mut transcript =
        Transcript("# From Apache Kafka 4.3.1 to klamm: the transcript of `make migration`\n".to_owned());
    let summary = under_load(&mut cluster, &load(), |cluster, progress| {
        migrate(cluster, progress, &mut transcript);
    });
    transcript.step("What the producers, the consumers and the group saw");
    let _ = writeln!(
        transcript.0,
        "{} records were acknowledged while all of this went on; each of them was found once, in order and at its \
         offset at every replica ({} comparisons), and {} commits of offsets never went back.",
        summary.records, summary.compared, summary.commits
    );
    if let Some(path) = std::env::var_os("KLAMM_TRANSCRIPT") {
        fs::write(path, &transcript.0).expect("the transcript can be written");
    }
    report(&format!("the migration: {summary:?}"));
}

fn migrate(cluster: &mut Cluster, progress: &Progress<'_>, transcript: &mut Transcript) {
    let status = "kafka-metadata-quorum describe --status";
    transcript.step("Three nodes of Apache Kafka 4.3.1 with data, producers and a group");
    progress.await_batches(cluster, 50);
    transcript.run(cluster, status);
    transcript.run(cluster, &format!("kafka-topics --describe --topic {TOPIC}"));

    transcript.step(
        "Three nodes of klamm are started beside them: they register as brokers and follow the metadata",
    );
    for id in 4..=6 {
        cluster.launch(id);
    }
    cluster.await_brokers();
    progress.await_batches(cluster, 20);
    transcript.run(cluster, "kafka-metadata-quorum describe --replication");

    transcript.step("Every partition moves to them");
    let plan = cluster.scratch().join("plan.json");
    fs::write(&plan, reassignment(cluster, &[TOPIC, "__consumer_offsets"])).expect("a file for the plan");
    let file = format!("--reassignment-json-file {}", plan.display());
    transcript.run(cluster, &format!("kafka-reassign-partitions {file} --execute"));
    cluster.until("the reassignment to be complete", |cluster| {
        let moved = |topic: &str| {
            let partitions = cluster.routes().partitions(topic)?;
            partitions
                .iter()
                .all(|one| one.in_sync.len() == 3 && one.in_sync.iter().all(|id| *id > 3))
                .then_some(())
        };
        moved(TOPIC).and_then(|()| moved("__consumer_offsets"))
    });
    transcript.run(cluster, &format!("kafka-reassign-partitions {file} --verify"));
    progress.await_batches(cluster, 20);

    transcript.step("They become voters, one after the other");
    for id in 4..=6 {
        let properties = cluster.node(id).properties();
        transcript.run(
            cluster,
            &format!("kafka-metadata-quorum --command-config {} add-controller", properties.display()),
        );
    }
    transcript.run(cluster, status);

    transcript.step("Kafka's nodes leave the quorum and stop, one after the other");
    for id in 1..=3 {
        let directory_id = cluster.node(id).directory_id().to_owned();
        transcript.run(
            cluster,
            &format!(
                "kafka-metadata-quorum remove-controller --controller-id {id} --controller-directory-id {directory_id}"
            ),
        );
        cluster.terminate(id);
        progress.await_batches(cluster, 10);
        transcript.run(cluster, &format!("kafka-cluster unregister --id {id}"));
    }

    transcript.step("A cluster of klamm");
    cluster.await_brokers();
    progress.await_batches(cluster, 50);
    transcript.run(cluster, status);
    transcript.run(cluster, &format!("kafka-topics --describe --topic {TOPIC}"));
    assert!((4..=6).contains(&cluster.controller()));
}

/// Result of a client's workload.
#[derive(Debug)]
struct Workload {
    name: String,
    /// Number and checksum of the records.
    records: (u64, u64),
    requests: u64,
}

fn tuned_workloads(client: &Client, bootstrap: &str) -> Vec<Workload> {
    let output = client.tuned(bootstrap).unwrap_or_else(|error| panic!("{error}"));
    let workload = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let number = |index: usize| words[index].parse().expect("a number");
        Workload { name: words[0].to_owned(), records: (number(1), number(2)), requests: number(3) }
    };
    output.lines().filter_map(|line| line.strip_prefix("result ")).map(workload).collect()
}

/// A fetch that waits needlessly fails its workload, as `fetch.max.wait.ms` is longer than the workload's deadline.
#[test]
fn tuned_clients_get_the_same_records_with_about_as_many_requests_as_from_kafka() {
    let start = |kind| {
        let layout = Layout::one(kind)
            .with("offsets.topic.num.partitions", "1")
            .with("share.coordinator.state.topic.num.partitions", "1")
            .with("group.share.min.heartbeat.interval.ms", "500")
            .with("group.share.heartbeat.interval.ms", "500")
            .with("group.consumer.min.heartbeat.interval.ms", "500")
            .with("group.consumer.heartbeat.interval.ms", "500");
        Cluster::start(layout)
    };
    let clusters = [start(Kind::under_test()), start(Kind::Kafka)];
    let addresses = clusters.each_ref().map(Cluster::bootstrap);
    for (name, count) in [("java", 8), ("confluent-kafka-python", 6)] {
        let client = &Client::new(name);
        client.set_up().unwrap_or_else(|error| panic!("{error}"));
        let [ours, theirs] = std::thread::scope(|scope| {
            let runs =
                addresses.each_ref().map(|address| scope.spawn(move || tuned_workloads(client, address)));
            runs.map(|run| run.join().expect("the workloads pass"))
        });
        assert_eq!((ours.len(), theirs.len()), (count, count), "{name}");
        for (ours, theirs) in ours.iter().zip(&theirs) {
            report(&format!(
                "{name} {}: {} requests, {} to Kafka",
                ours.name, ours.requests, theirs.requests
            ));
            assert_eq!(ours.records, theirs.records, "{name} {}", ours.name);
            // Prefetching and retries vary, and klamm's responses have at most 6 MB.
            assert!(ours.requests <= 2 * theirs.requests + 10, "{name}: {ours:?}, but with Kafka {theirs:?}");
        }
    }
}
