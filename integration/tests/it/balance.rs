//! `klamm rebalance` and `klamm decommission` on clusters of real processes.
//!
//! `KLAMM_TEST_CLUSTER=kafka` runs the commands against Apache Kafka.

use std::fs;
use std::io::{BufRead as _, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::Shape;
use integration::{Klamm, Output, binary};

const TOPIC: &str = "orders";
const OWN_LIST: &str = "leader.replication.throttled.replicas=0:9";
const OWN_RATE: &str = "follower.replication.throttled.rate=1000";

fn command(address: &str, line: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).args(["--bootstrap-server", address]);
    command
}

fn attempt(address: &str, line: &str) -> Output {
    let done = command(address, line).output().expect("klamm can be started");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let code = done.status.code().expect("an exit code");
    Output { command: line.to_owned(), code, stdout: text(&done.stdout), stderr: text(&done.stderr) }
}

fn run(address: &str, line: &str) -> Output {
    attempt(address, line).success()
}

fn assert_refused(address: &str, line: &str, reason: &str) {
    assert_eq!(attempt(address, line).contains(reason).code, 1, "{line}");
}

/// A command in the background. Dropping it is `kill -9`.
struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    /// Starts a command, and waits until it has printed this text.
    fn until(address: &str, line: &str, text: &str) -> Self {
        let mut child = command(address, line).stdout(Stdio::piped()).spawn().expect("klamm can be started");
        let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        let mut running = Self { child, lines };
        running.await_line(text);
        running
    }

    fn await_line(&mut self, text: &str) {
        let mut lines = self.lines.by_ref().map_while(Result::ok).inspect(|line| eprintln!("{line}"));
        assert!(lines.any(|line| line.contains(text)), "the command ended without «{text}»");
    }

    fn exit_code(mut self) -> Option<i32> {
        self.child.wait().expect("the command runs").code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Both fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The throttles that are set on topics and brokers.
fn throttles(address: &str) -> Vec<String> {
    let describe = |kind| run(address, &format!("configs --describe --entity-type {kind}")).stdout;
    let described = describe("topics") + &describe("brokers");
    let settings = described.lines().filter_map(|line| line.split_whitespace().next());
    settings.filter(|setting| setting.contains(".throttled.")).map(str::to_owned).collect()
}

fn await_voters(cluster: &mut Cluster, ids: &[i32]) {
    cluster.await_brokers();
    cluster.until("the voters", |cluster| {
        let mut voters = cluster.routes().voters()?;
        voters.sort_unstable();
        (voters == ids).then_some(())
    });
}

/// Starts moves that their throttle keeps from finishing, and kills the command.
fn kill_a_rebalance(cluster: &mut Cluster, address: &str) {
    let running = Running::until(address, "rebalance --replication-factor 3 --throttle 1K", "Plan: ");
    cluster.until("the move of the large partition", |_| {
        run(address, "reassign-partitions --list").stdout.contains("bulk-0").then_some(())
    });
    drop(running);
    let left = throttles(address);
    assert!(left.contains(&format!("{OWN_LIST},00:1")) && left.contains(&OWN_RATE.to_owned()), "{left:?}");
    assert!(left.contains(&"leader.replication.throttled.rate=01024".to_owned()), "{left:?}");
}

fn grow_to_three_replicas(cluster: &mut Cluster, address: &str) {
    let await_own_throttles = |cluster: &mut Cluster| {
        cluster.until("the operator's throttles alone", |_| {
            (throttles(address) == [OWN_LIST, OWN_RATE]).then_some(())
        });
    };
    run(address, &format!("configs --alter --topic bulk --add-config {OWN_LIST}"));
    run(address, &format!("configs --alter --broker 2 --add-config {OWN_RATE}"));
    await_own_throttles(cluster);
    assert_refused(address, "rebalance --throttle 999", "Broker 2 has its own");
    assert_refused(address, "rebalance --replication-factor 4", "cannot be reached with 3 broker(s)");
    run(address, "rebalance --replication-factor 3 --dry-run").contains("  bulk-0: 1 -> ");
    run(address, "reassign-partitions --list").contains("No partition reassignments");

    kill_a_rebalance(cluster, address);
    run(address, "rebalance --cancel").contains("  bulk-0: 1 -> ");
    assert_eq!(cluster.routes().partitions("bulk").expect("the topic")[0].replicas, [1]);
    await_own_throttles(cluster);

    kill_a_rebalance(cluster, address);
    let rerun = Running::until(address, "rebalance --replication-factor 3 --throttle 1K", "in progress");
    assert!(integration::signal("TERM", rerun.child.id()));
    assert_eq!(rerun.exit_code(), Some(143));
    run(address, "rebalance --replication-factor 3")
        .contains("in progress")
        .contains("min.insync.replicas is 1 for __consumer_offsets, bulk, orders")
        .contains("default.replication.factor=1")
        .has("Rebalanced.");
    await_own_throttles(cluster);
}

/// Asserts that these brokers share the replicas and the leaders evenly, and that all replicas are in sync.
fn assert_even(cluster: &mut Cluster, brokers: &[i32]) {
    let topics = ["__consumer_offsets", "bulk", TOPIC];
    topics.iter().for_each(|topic| cluster.await_in_sync(topic));
    let routes = cluster.routes();
    let partitions: Vec<_> =
        topics.iter().flat_map(|topic| routes.partitions(topic).expect("a topic")).collect();
    assert!(partitions.iter().all(|one| one.replicas.len() == 3), "{partitions:?}");
    for id in brokers {
        let replicas = partitions.iter().filter(|one| one.replicas.contains(id)).count();
        let leaders = partitions.iter().filter(|one| one.leader == *id).count();
        assert_eq!((replicas, leaders), (36 / brokers.len(), 12 / brokers.len()), "{id} in {partitions:?}");
    }
}

#[test]
fn a_cluster_grows_from_one_node_to_four_and_shrinks_to_three_under_load() {
    let kind = Kind::under_test();
    let layout = Layout { voters: Voters::Joining, ..Layout::one(kind) }
        .with_extra_nodes(3, kind, "broker,controller")
        .with("default.replication.factor", "1")
        .with("offsets.topic.num.partitions", "7");
    let mut cluster = Cluster::prepare(layout);
    cluster.launch_all(1);
    let (first, second) = (cluster.node(1).address(), cluster.node(2).address());
    cluster.routes().create_topic(TOPIC, 4, 1, &[]);
    cluster.routes().create_topic("bulk", 1, 1, &[]);
    let payload = cluster.scratch().join("payload");
    fs::write(&payload, "x".repeat(100_000)).expect("a file");
    let fill = "producer-perf-test --topic bulk --num-records 80 --throughput -1 --payload-file";
    run(&first, &format!("{fill} {}", payload.display()));
    assert_refused(&first, "decommission 1", "the only voter");
    let shape = Shape { topic: TOPIC.into(), partitions: 4, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(20) };
    let summary = under_load(&mut cluster, &load, |cluster, progress| {
        progress.await_batches(cluster, 10);
        cluster.until("the offsets topic", |cluster| cluster.routes().coordinator("workers").ok());
        cluster.join(2, 1);
        await_voters(cluster, &[1, 2]);
        assert_refused(&first, "decommission 2", "auto.join.enable=false");
        cluster.join(3, 1);
        await_voters(cluster, &[1, 2, 3]);
        grow_to_three_replicas(cluster, &first);
        assert_even(cluster, &[1, 2, 3]);
        assert_refused(&first, "decommission 1", "Add a broker to replace node 1");
        run(
            &first,
            "configs --alter --entity-type brokers --entity-default --add-config min.insync.replicas=2",
        );

        cluster.join(4, 1);
        await_voters(cluster, &[1, 2, 3, 4]);
        run(&first, "rebalance").contains("copying 9 replica(s)");
        assert_even(cluster, &[1, 2, 3, 4]);
        progress.await_batches(cluster, 5);
        run(&first, "rebalance").has("Already balanced: nothing to move.");

        // Node 1 is the bootstrap server and, unless there was an election, the active controller.
        run(&first, "decommission 1 --dry-run")
            .has("Plan: cordon node 1, move its replicas, wait until you stop it, remove its voter, unregister node 1.");
        assert_refused(&first, "decommission 1 --dry-run --require-empty", "still has replicas");
        run(&first, "decommission 1 --no-wait")
            .contains("Cordoned node 1.")
            .contains("Stop no other voter")
            .contains("Stop it, then");
        run(&first, "decommission 1 --dry-run --require-empty");
        let mut leaving = Running::until(&first, "decommission 1", "Stop it now");
        cluster.terminate(1);
        leaving.await_line("Node 1 is decommissioned");
        assert_eq!(leaving.exit_code(), Some(0));
        await_voters(cluster, &[2, 3, 4]);
        run(&second, "decommission 1").has("Node 1 is not in the cluster, whose nodes are 2, 3, 4.");
        run(&second, "rebalance");
        assert_even(cluster, &[2, 3, 4]);
        progress.await_batches(cluster, 5);
    });
    assert!(summary.records > 0 && summary.commits > 0);
    run(&second, "get-offsets --topic bulk").has("bulk:0:80");
}

#[test]
fn a_dead_broker_is_removed_unless_it_has_the_only_replica_and_static_voters_stay() {
    let kind = Kind::under_test();
    let mut cluster = Cluster::start(Layout::three(kind, Voters::Fixed).with_extra_nodes(1, kind, "broker"));
    let address = cluster.node(1).address();
    assert_refused(&address, "decommission 3", "static quorum");
    run(&address, "topics --create --topic shared --replica-assignment 4:1:2");
    run(&address, "topics --create --topic lonely --replica-assignment 4");
    cluster.await_in_sync("lonely");
    cluster.kill9(4);
    cluster.await_brokers();
    assert_refused(&address, "decommission 4", "lonely-0: no in-sync replica is running");
    run(&address, "topics --delete --topic lonely");
    cluster
        .until("the deletion", |_| (!run(&address, "topics --list").stdout.contains("lonely")).then_some(()));
    run(&address, "decommission 4").contains("Node 4 is decommissioned");
    let mut in_sync = cluster.routes().partitions("shared").expect("the topic").remove(0).in_sync;
    in_sync.sort_unstable();
    assert_eq!(in_sync, [1, 2, 3]);
}

#[test]
fn a_dedicated_controller_leaves_and_a_voter_whose_disk_was_replaced_counts_as_stopped() {
    let kind = Kind::under_test();
    let layout = Layout::three(kind, Voters::Initial).with_extra_nodes(1, kind, "controller");
    let mut cluster = Cluster::start(Layout { voters_at_first: 4, ..layout });
    let address = cluster.node(1).address();
    let mut leaving = Running::until(&address, "decommission 4", "Stop it now");
    cluster.terminate(4);
    leaving.await_line("Node 4 is decommissioned");
    await_voters(&mut cluster, &[1, 2, 3]);

    cluster.terminate(3);
    cluster.replace_disk(3);
    cluster.launch(3);
    cluster.await_brokers();
    cluster.until("the refusal", |_| {
        let refusal = attempt(&address, "decommission 2 --dry-run").stderr;
        refusal.contains("these voters are not running: 3.").then_some(())
    });
    assert_refused(&address, "decommission 2", "would lose its majority");
}

#[test]
fn a_missing_permission_is_named() {
    let users =
        "--user admin:secret --user guest:secret --user partial:secret --topic orders --topic payments";
    let arguments: Vec<_> = users.split(' ').chain(["--allow", "admin: all"]).collect();
    let klamm = Klamm::spawn(&arguments);
    let directory = tempfile::tempdir().expect("a temporary directory");
    let login = |user: &str| {
        let file = directory.path().join(user);
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={module} required username=\"{user}\" password=\"secret\";\n"
        );
        fs::write(&file, text).expect("a file");
        format!("--command-config {}", file.display())
    };
    let (address, admin) = (klamm.bootstrap(), login("admin"));
    run(
        address,
        &format!(
            "acls --add --allow-principal User:partial --operation All --cluster --topic orders {admin}"
        ),
    );
    for line in ["rebalance", "decommission 1"] {
        assert_refused(address, &format!("{line} {}", login("guest")), "ALTER_CONFIGS on the cluster");
        assert_refused(address, &format!("{line} {}", login("partial")), "cannot describe: payments.");
    }
    for resource in ["--operation Alter --cluster", "--topic *"] {
        let operations = "--operation Describe --operation DescribeConfigs --operation AlterConfigs";
        run(address, &format!("acls --add --allow-principal User:guest {operations} {resource} {admin}"));
    }
    run(address, &format!("rebalance --throttle 1M {}", login("guest")))
        .has("Already balanced: nothing to move.");
}
