//! Apache Kafka's command-line tools on a cluster of three nodes: quorum and voters, replicas, leaders, features.
//!
//! `KLAMM_TEST_CLUSTER=kafka` runs the test against Apache Kafka, to check the test itself.

use std::fs;
use std::process::Command;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::wire::Connection;
use integration::{Output, binary, http};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, RemoveRaftVoterRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

const TOPIC: &str = "seen";
const NEAR: &str = "near";

/// Runs a tool until its output is as expected.
fn awaited(cluster: &mut Cluster, line: &str, holds: impl Fn(&Output) -> bool) -> Output {
    cluster.until(&format!("the outcome of {line}"), |cluster| {
        Some(cluster.tools().run(line)).filter(|output| output.code == 0 && holds(output))
    })
}

fn lines_with(output: &Output, word: &str) -> usize {
    output.stdout.lines().filter(|line| line.contains(word)).count()
}

fn start() -> Cluster {
    let mut cluster = Cluster::start(Layout::three(Kind::under_test(), Voters::Initial).quick());
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    cluster.await_in_sync(TOPIC);
    cluster
}

fn the_quorum_is_described(cluster: &mut Cluster) {
    let leader = cluster.controller();
    let status = cluster.tools().run("kafka-metadata-quorum describe --status").success();
    for name in ["ClusterId:", "LeaderEpoch:", "HighWatermark:", "MaxFollowerLag:", "MaxFollowerLagTimeMs:"] {
        status.contains(name);
    }
    status.has(&format!("LeaderId: {leader}")).has("CurrentObservers: []");
    for id in 1..=3 {
        status.contains(&format!("\"id\": {id}"));
        let node = cluster.node(id);
        status.contains(node.directory_id()).contains(&node.controller_address());
    }
    let replication = cluster.tools().run("kafka-metadata-quorum describe --replication").success();
    assert_eq!((lines_with(&replication, "Leader"), lines_with(&replication, "Follower")), (1, 2));
}

fn replicas_that_are_missing_are_seen(cluster: &mut Cluster) {
    let under_replicated = format!("kafka-topics --describe --under-replicated-partitions --topic {TOPIC}");
    awaited(cluster, &under_replicated, |output| lines_with(output, "Partition:") == 0);
    let lost = cluster.controller() % 3 + 1;
    cluster.kill9(lost);
    awaited(cluster, &under_replicated, |output| lines_with(output, "Partition:") == 3);
    let min_isr = format!("kafka-topics --describe --at-min-isr-partitions --topic {TOPIC}");
    awaited(cluster, &min_isr, |output| lines_with(output, "Partition:") == 3);
    cluster.launch(lost);
    awaited(cluster, &under_replicated, |output| lines_with(output, "Partition:") == 0);
    // A restarted node leads nothing until preferred leaders are elected.
    let led = format!("Leader: {lost}");
    let describe = format!("kafka-topics --describe --topic {TOPIC}");
    awaited(cluster, &describe, |output| lines_with(output, &led) == 0);
    let election = "kafka-leader-election --election-type preferred --all-topic-partitions";
    cluster.await_all_in_sync();
    let elected = cluster.tools().run(election).success();
    elected.contains("Successfully completed leader election (PREFERRED)").contains(TOPIC);
    awaited(cluster, &describe, |output| lines_with(output, &led) == 1);
    cluster.tools().run(election).success().lacks("Successfully");
}

fn partitions_are_reassigned(cluster: &mut Cluster) {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    let file = scratch.path().join("plan.json");
    let path = file.display().to_string();
    let plan = |replicas: &str| {
        let partition = format!("{{\"topic\":\"{TOPIC}\",\"partition\":0,\"replicas\":{replicas}}}");
        fs::write(&file, format!("{{\"version\":1,\"partitions\":[{partition}]}}")).expect("a file");
    };
    let describe = format!("kafka-topics --describe --topic {TOPIC}");
    for replicas in ["[1]", "[3,1,2]"] {
        plan(replicas);
        let execute = format!(
            "kafka-reassign-partitions --reassignment-json-file {path} --throttle 10000000 --execute"
        );
        let executed = cluster.tools().run(&execute).success();
        executed
            .contains("Successfully started partition reassignment")
            .contains("throttle limit was set to 10000000 B/s");
        let verify = format!("kafka-reassign-partitions --reassignment-json-file {path} --verify");
        let verified = awaited(cluster, &verify, |output| output.stdout.contains("is completed"));
        verified.contains("Clearing broker-level throttles on brokers 1,2,3");
        let expected = format!("Replicas: {}\t", replicas.trim_matches(['[', ']']));
        awaited(cluster, &describe, |output| {
            output.stdout.lines().any(|line| line.contains("Partition: 0") && line.contains(&expected))
        });
    }
    cluster
        .tools()
        .run("kafka-reassign-partitions --list")
        .success()
        .contains("No partition reassignments found.");
    cluster.await_in_sync(TOPIC);
    let config = format!("kafka-configs --describe --entity-type topics --entity-name {TOPIC}");
    cluster.tools().run(&config).success().lacks("throttled");
}

fn voters_leave_and_come(cluster: &mut Cluster) {
    let leader = cluster.controller();
    let other = leader % 3 + 1;
    let directory = cluster.node(other).chosen_directory_id();
    let remove = "kafka-metadata-quorum remove-controller --controller-id";
    let wrong = cluster.tools().run(&format!("{remove} 9 --controller-directory-id {directory}"));
    assert_ne!(wrong.code, 0, "{wrong:?}");
    let removed =
        cluster.tools().run(&format!("{remove} {other} --controller-directory-id {directory}")).success();
    removed.has(&format!("Removed KRaft controller {other} with directory id {directory}"));
    let describe = "kafka-metadata-quorum describe --replication";
    awaited(cluster, describe, |output| {
        (lines_with(output, "Follower"), lines_with(output, "Observer")) == (1, 1)
    });
    let properties = cluster.node(other).properties();
    let add = format!("kafka-metadata-quorum --command-config {} add-controller", properties.display());
    let added = cluster.tools().run(&add).success();
    added.contains(&format!("Added controller {other} with directory id {directory}"));
    awaited(cluster, describe, |output| lines_with(output, "Follower") == 2);
    let again = cluster.tools().run(&add);
    assert_ne!(again.code, 0, "{again:?}");
    // klamm's own tool reaches the quorum, too, which refuses the voter.
    let bootstrap = cluster.bootstrap();
    let ours = add.replace("--command-config", &format!("--bootstrap-server {bootstrap} --command-config"));
    let ours = Command::new(binary()).args(ours.split(' ')).output().expect("klamm can be started");
    assert!(String::from_utf8_lossy(&ours.stderr).contains("already"), "{ours:?}");
    // The new voter takes part in elections, so the leader may fail.
    cluster.kill9(leader);
    cluster.routes().create_topic("without-the-leader", 1, 2, &[]);
    cluster.launch(leader);
    cluster.await_brokers();
}

fn brokers_come_and_are_unregistered(cluster: &mut Cluster) {
    cluster.tools().run("kafka-cluster cluster-id").success().contains("Cluster ID: ");
    let added = cluster.add_broker();
    cluster.await_brokers();
    let endpoints = cluster.tools().run("kafka-cluster list-endpoints").success();
    endpoints.contains(&cluster.node(added).address().replace("127.0.0.1:", ""));
    let refused = cluster.tools().run("kafka-cluster unregister --id 99");
    assert_ne!(refused.code, 0, "{refused:?}");
    cluster.terminate(added);
    let unregistered = cluster.tools().run(&format!("kafka-cluster unregister --id {added}")).success();
    unregistered.contains(&format!("Broker {added} is no longer registered."));
    let fenced = "kafka-cluster list-endpoints --include-fenced-brokers";
    awaited(cluster, fenced, |output| {
        lines_with(output, "PLAINTEXT") == 0 && lines_with(output, "unfenced") == 3
    });
}

fn features_are_described_and_changed(cluster: &mut Cluster) {
    let described = cluster.tools().run("kafka-features describe").success();
    for feature in ["metadata.version", "kraft.version", "group.version", "eligible.leader.replicas.version"]
    {
        described.contains(&format!("Feature: {feature}"));
    }
    let change = |direction: &str, level: i32| {
        format!("kafka-features {direction} --feature eligible.leader.replicas.version={level}")
    };
    cluster.tools().run(&change("downgrade", 0)).success().contains("was downgraded to 0");
    cluster.tools().run(&change("upgrade", 1)).success().contains("was upgraded to 1");
    let refused = cluster.tools().run(&change("upgrade", 99));
    assert_ne!(refused.code, 0, "{refused:?}");
}

/// Fetches from a node as a consumer in this rack. Returns the error code, the preferred read replica, and whether there
/// were records.
fn fetched(cluster: &Cluster, node: i32, rack: &str, offset: i64, version: i16) -> (i16, i32, bool) {
    let partition = FetchPartition::default()
        .with_partition(0)
        .with_fetch_offset(offset)
        .with_current_leader_epoch(-1)
        .with_partition_max_bytes(1 << 20);
    let topic = TopicName(StrBytes::from_static_str(NEAR));
    let request = FetchRequest::default()
        .with_replica_id((-1).into())
        .with_max_wait_ms(0)
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_rack_id(StrBytes::from_string(rack.to_owned()))
        .with_topics(vec![FetchTopic::default().with_topic(topic).with_partitions(vec![partition])]);
    let mut connection = Connection::open(&cluster.node(node).address()).expect("the node serves");
    let mut answer = connection.call(version, &request).expect("the node answers");
    let partition = answer.responses.remove(0).partitions.remove(0);
    let has_records = partition.records.is_some_and(|records| !records.is_empty());
    (partition.error_code, partition.preferred_read_replica.0, has_records)
}

/// Bytes of the topic that a node of klamm has sent to consumers; `None` for a node of Kafka.
fn given(cluster: &Cluster, node: i32) -> Option<u64> {
    if Kind::under_test() == Kind::Kafka {
        return None;
    }
    let metrics = http::get(&format!("{}/metrics", cluster.node(node).admin_url())).expect("metrics");
    let name = format!("kafka_server_brokertopicmetrics_bytesout_total{{topic=\"{NEAR}\"}} ");
    let value = metrics.body.lines().find_map(|line| line.strip_prefix(&name));
    Some(value.map_or(0, |value| value.parse().expect("a number")))
}

#[test]
fn the_forwarded_removal_of_the_active_controller_reports_its_success() {
    let mut cluster = Cluster::start(Layout::three(Kind::under_test(), Voters::Initial).quick());
    for round in 0..2 {
        // A new leader changes no voter before its first commit.
        cluster.routes().create_topic(&format!("round-{round}"), 1, 1, &[]);
        let leader = cluster.controller();
        let directory =
            BASE64_URL_SAFE_NO_PAD.decode(cluster.node(leader).chosen_directory_id()).expect("base64");
        let request = RemoveRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(leader)
            .with_voter_directory_id(directory.try_into().expect("a UUID"));
        let mut other = Connection::open(&cluster.node(leader % 3 + 1).address()).expect("the node serves");
        let response = other.call(0, &request).expect("the node answers");
        assert_eq!(response.error_code, 0, "{response:?}");
        cluster.until("another controller", |cluster| (cluster.controller() != leader).then_some(()));
    }
}

/// Runs klamm's `remove-controller` at node 1. Returns whether it succeeded, and its standard error.
fn remove_controller(cluster: &Cluster, id: i32) -> (bool, String) {
    let line = format!(
        "metadata-quorum --bootstrap-server {} remove-controller --controller-id {id} --controller-directory-id={}",
        cluster.node(1).address(),
        cluster.node(id).chosen_directory_id()
    );
    let output = Command::new(binary()).args(line.split(' ')).output().expect("klamm can be started");
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn await_running_voters(cluster: &mut Cluster, ids: &[i32]) {
    cluster.until("the leader to know which voters run", |cluster| {
        let mut voters = cluster.routes().quorum()?.current_voters;
        let now_ms = voters.iter().map(|voter| voter.last_fetch_timestamp).max()?;
        voters.retain(|voter| now_ms - voter.last_fetch_timestamp <= 3_000);
        (voters.len() == ids.len() && voters.iter().all(|voter| ids.contains(&voter.replica_id.0)))
            .then_some(())
    });
}

#[test]
fn the_removal_of_a_voter_warns_if_it_will_rejoin() {
    let layout = Layout::three(Kind::Klamm, Voters::Initial).quick();
    let mut cluster =
        Cluster::start(layout.with_node_config(3, "controller.quorum.auto.join.enable", "true"));
    for (id, rejoins, voters) in [(2, false, &[1, 2, 3][..]), (3, true, &[1, 3])] {
        await_running_voters(&mut cluster, voters);
        let (is_removed, stderr) = remove_controller(&cluster, id);
        let has_warned = stderr.contains("will add itself to the voters again because");
        assert_eq!((is_removed, has_warned), (true, rejoins), "{stderr}");
    }
}

#[test]
fn the_removal_of_a_voter_is_refused_if_it_would_stop_the_quorum() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Initial).quick());
    await_running_voters(&mut cluster, &[1, 2, 3]);
    // Its last fetch is still recent.
    cluster.kill9(3);
    let (is_removed, stderr) = remove_controller(&cluster, 2);
    assert!(!is_removed && stderr.contains("these voters are not running: 3."), "{stderr}");
    await_running_voters(&mut cluster, &[1, 2]);
    assert_eq!(remove_controller(&cluster, 3), (true, String::new()));
}

#[test]
fn static_voters_can_change_after_the_upgrade() {
    let mut cluster = Cluster::start(Layout::three(Kind::under_test(), Voters::Fixed).quick());
    let leader = cluster.controller();
    let directory = cluster.node(leader).chosen_directory_id();
    let remove = format!(
        "kafka-metadata-quorum remove-controller --controller-id {leader} --controller-directory-id {directory}"
    );
    let refused = cluster.tools().run(&remove);
    assert_ne!(refused.code, 0, "{refused:?}");
    refused.contains("UnsupportedVersionException");
    // Refused until the voters have registered their directory ids with the leader.
    awaited(&mut cluster, "kafka-features upgrade --feature kraft.version=1", |_| true)
        .contains("kraft.version was upgraded to 1.");
    let back = cluster.tools().run("kafka-features downgrade --feature kraft.version=0");
    assert_ne!(back.code, 0, "{back:?}");
    let too_high = cluster.tools().run("kafka-features upgrade --feature kraft.version=2");
    assert_ne!(too_high.code, 0, "{too_high:?}");
    voters_leave_and_come(&mut cluster);
}

#[test]
fn consumers_read_from_the_replica_in_their_rack() {
    const FOLLOWER: i32 = 2;
    const CONSUME: &str = "kafka-console-consumer --topic near --from-beginning --max-messages 100 --command-property client.rack=b";
    let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let layout = Layout::three(Kind::under_test(), Voters::Initial).quick();
    let layout = layout.with("replica.selector.class", selector);
    let layout = layout
        .with_node_config(1, "broker.rack", "a")
        .with_node_config(FOLLOWER, "broker.rack", "b")
        .with_node_config(3, "broker.rack", "c");
    let mut cluster = Cluster::start(layout);
    let create = format!("kafka-topics --create --topic {NEAR} --replica-assignment 1:2:3");
    let _ = cluster.tools().run(&create).success();
    let lines: String = (0..100).fold(String::new(), |lines, number| lines + &format!("line {number}\n"));
    let _ =
        cluster.tools().run_with_input(&format!("kafka-console-producer --topic {NEAR}"), &lines).success();
    // A follower serves records below the high watermark that it knows.
    cluster.until("the follower to have all", |cluster| {
        (fetched(cluster, FOLLOWER, "b", 99, 12) == (0, -1, true)).then_some(())
    });
    let (none, sent, records) = ((0, -1, false), (0, FOLLOWER, false), (0, -1, true));
    let (out_of_range, not_leader) = ((1, -1, false), (6, -1, false));
    let expected = [
        (1, "b", 0, 12, sent),
        (1, "b", 100, 12, sent),
        (1, "b", 101, 12, out_of_range),
        (1, "a", 0, 12, records),
        (1, "elsewhere", 0, 12, records),
        (1, "", 0, 12, records),
        (FOLLOWER, "b", 0, 12, records),
        (FOLLOWER, "c", 0, 12, records),
        (FOLLOWER, "b", 100, 12, none),
        (FOLLOWER, "b", 101, 12, out_of_range),
        // Versions without a rack read from the leader.
        (FOLLOWER, "", 0, 10, not_leader),
    ];
    for (node, rack, offset, version, expected) in expected {
        let found = fetched(&cluster, node, rack, offset, version);
        assert_eq!(found, expected, "node {node}, rack {rack}, offset {offset}, version {version}");
    }
    let before = [given(&cluster, 1), given(&cluster, FOLLOWER)];
    let read = cluster.tools().run(CONSUME).success();
    assert_eq!(read.stdout, lines);
    let after = [given(&cluster, 1), given(&cluster, FOLLOWER)];
    assert_eq!(after[0], before[0], "the leader gave nothing");
    assert!(after[1] > before[1] || before[1].is_none(), "the follower gave all");
    // The leader refers consumers to a dead follower until its session expires. They return to the leader then.
    cluster.kill9(FOLLOWER);
    let read = cluster.tools().run(CONSUME).success();
    assert_eq!(read.stdout, lines);
}

#[test]
fn kafka_tools_manage_a_cluster() {
    let mut cluster = start();
    the_quorum_is_described(&mut cluster);
    features_are_described_and_changed(&mut cluster);
    replicas_that_are_missing_are_seen(&mut cluster);
    partitions_are_reassigned(&mut cluster);
    voters_leave_and_come(&mut cluster);
    brokers_come_and_are_unregistered(&mut cluster);
}

#[test]
fn connection_options_may_follow_a_subcommand() {
    let broker = integration::Klamm::spawn(&[]);
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, format!("bootstrap.servers={}", broker.bootstrap())).expect("the file is writable");
    let file = file.path().display();
    for line in [
        format!("transactions list --command-config {file}"),
        format!("metadata-quorum describe --command-config={file} --status"),
        format!("features describe --bootstrap-server {} --command-config {file}", broker.bootstrap()),
    ] {
        let done = std::process::Command::new(integration::binary()).args(line.split(' ')).output();
        assert!(done.as_ref().is_ok_and(|done| done.status.success()), "{line}: {done:?}");
    }
}
