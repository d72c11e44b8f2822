//! Nodes that still run and answer, although their disk hangs or another process has replaced them.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use integration::cluster::client::name;
use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, PATIENCE, Voters};
use integration::faults::Faults;
use integration::load::Shape;
use integration::{http, until};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};

const TOPIC: &str = "orders";

fn load(partitions: i32) -> Load {
    let shape = Shape { topic: TOPIC.into(), partitions, batch_records: 5, value_bytes: 100 };
    Load { shape, writers: 1, pace: Duration::from_millis(20) }
}

#[test]
fn a_controller_whose_disk_hangs_is_succeeded() {
    let mut cluster = Cluster::prepare(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    cluster.nodes.iter_mut().for_each(|node| node.faults = Some(Faults::new()));
    cluster.launch_all(3);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    under_load(&mut cluster, &load(3), |cluster, progress| {
        progress.await_batches(cluster, 3);
        let hung = cluster.controller();
        let files = format!("{}/*", cluster.node(hung).data().display());
        let mut disk = cluster.node_mut(hung).faults.take().expect("an injector");
        disk.hang("write,sync", &files);
        cluster.until("the other nodes to take over", |cluster| {
            let partitions = cluster.routes_to([hung % 3 + 1]).partitions(TOPIC)?;
            partitions.iter().all(|one| one.leader >= 0 && !one.in_sync.contains(&hung)).then_some(())
        });
        disk.clear();
        cluster.await_in_sync(TOPIC);
        progress.await_batches(cluster, 3);
    });
}

#[test]
fn a_replaced_process_does_not_act_for_its_successor() {
    // The third process replaces the second. Its first fetch outlasts the test, as if it had much to copy.
    let layout = Layout::one(Kind::Klamm)
        .with_extra_nodes(2, Kind::Klamm, "broker")
        .with("offsets.topic.num.partitions", "1")
        .with("broker.session.timeout.ms", "6000")
        .with("broker.heartbeat.interval.ms", "200")
        .with("replica.fetch.backoff.ms", "50")
        .with_node_config(3, "node.id", "2")
        .with_node_config(3, "replica.fetch.min.bytes", "1000000")
        .with_node_config(3, "replica.fetch.wait.max.ms", "600000")
        .with_node_config(3, "replica.lag.time.max.ms", "600000")
        .with_node_config(3, "replica.socket.timeout.ms", "600000");
    let mut cluster = Cluster::prepare(layout);
    cluster.launch_all(2);
    let leader = cluster.routes_to([1]);
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![1.into(), 2.into()]);
    let topic = CreatableTopic::default().with_name(name(TOPIC)).with_assignments(vec![replicas]);
    let topic = topic.with_num_partitions(-1).with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    let created = leader.ask(|broker| broker.call(7, &request)).expect("a response");
    assert_eq!(created.topics[0].error_code, 0);
    under_load(&mut cluster, &load(1), |cluster, progress| {
        progress.await_batches(cluster, 3);
    });

    cluster.freeze(2);
    cluster.until("the fencing of node 2", |_| (leader.brokers()? == [1]).then_some(()));
    cluster.launch(3);
    cluster.until("its replacement", |_| (leader.brokers()?.len() == 2).then_some(()));
    cluster.thaw(2);
    assert_eq!(exit_code(&mut cluster, 2), Some(3));
    assert_eq!(leader.partitions(TOPIC).expect("the topic")[0].in_sync, [1], "the replacement has no record");

    // The directory stays retired while its successor is down, until the operator chooses it.
    cluster.kill9(3);
    cluster.launch(2);
    assert_eq!(exit_code(&mut cluster, 2), Some(1));
    assert_eq!(cluster.node(2).log_text().matches("node 2 was replaced by").count(), 2);
    fs::remove_file(cluster.node(2).data().join("retired")).expect("the marker");
    cluster.launch(2);
    cluster.until("its return", |_| (leader.partitions(TOPIC)?[0].in_sync.len() == 2).then_some(()));
}

#[test]
fn a_directory_that_starts_beside_its_replacement_retires_with_its_records() {
    let layout = Layout::one(Kind::Klamm)
        .with_extra_nodes(2, Kind::Klamm, "broker")
        .with("offsets.topic.num.partitions", "1")
        .with("offsets.topic.replication.factor", "2")
        .with("broker.heartbeat.interval.ms", "200")
        .with_node_config(3, "node.id", "2");
    let mut cluster = Cluster::prepare(layout);
    cluster.launch_all(2);
    let routes = cluster.routes_to([1]);
    routes.create_topic(TOPIC, 1, 2, &[]);
    under_load(&mut cluster, &load(1), |cluster, progress| {
        progress.await_batches(cluster, 1);
    });
    cluster.terminate(2);
    cluster.launch(3);
    cluster.until("the replacement", |_| (routes.partitions(TOPIC)?[0].in_sync.len() == 2).then_some(()));
    cluster.reconfigure(&[2], |layout| {
        layout
            .with("broker.session.timeout.ms", "2000")
            .with("initial.broker.registration.timeout.ms", "4000")
    });
    cluster.launch(2);
    assert_eq!(exit_code(&mut cluster, 2), Some(1));
    let log = cluster.node(2).log_text();
    assert!(cluster.node(2).data().join("retired").exists() && !log.contains("deleting log"), "{log}");
}

#[test]
fn a_replaced_controller_retires_and_does_not_evict_its_successor() {
    // The fourth process replaces the third.
    let layout = Layout { voters: Voters::Joining, ..Layout::one(Kind::Klamm) }
        .with_extra_nodes(3, Kind::Klamm, "controller")
        .with_node_config(3, "initial.broker.registration.timeout.ms", "4000")
        .with_node_config(4, "node.id", "3");
    let mut cluster = Cluster::prepare(layout);
    let votes = |cluster: &Cluster, id| is_in(cluster, id, "follower").then_some(());
    cluster.launch_all(3);
    cluster.until("three voters", |cluster| votes(cluster, 2).and(votes(cluster, 3)));
    cluster.freeze(3);
    cluster.launch(4);
    cluster.until("the replacement", |cluster| votes(cluster, 4));
    cluster.thaw(3);
    assert_ne!(exit_code(&mut cluster, 3), Some(0));

    let marker = cluster.node(3).data().join("retired");
    fs::remove_file(&marker).expect("the marker");
    cluster.launch(3);
    assert_eq!(exit_code(&mut cluster, 3), Some(1));
    cluster.until("the vote of the replacement", |cluster| votes(cluster, 4));

    cluster.kill9(4);
    fs::remove_file(&marker).expect("the marker");
    cluster.launch(3);
    cluster.until("its return", |cluster| votes(cluster, 3));
}

#[test]
fn a_replaced_controller_retires_while_its_successor_is_the_active_one() {
    // The fourth process replaces the third.
    let layout = Layout { voters: Voters::Joining, ..Layout::one(Kind::Klamm) }
        .with_extra_nodes(3, Kind::Klamm, "controller")
        .with_node_config(3, "initial.broker.registration.timeout.ms", "4000")
        .with_node_config(4, "node.id", "3");
    let mut cluster = Cluster::prepare(layout);
    let state =
        |cluster: &Cluster, id| ["follower", "leader"].into_iter().find(|state| is_in(cluster, id, state));
    cluster.launch_all(3);
    cluster.until("three voters", |cluster| state(cluster, 2).and(state(cluster, 3)));
    cluster.kill9(3);
    cluster.launch(4);
    cluster.until("the replacement", |cluster| state(cluster, 4));
    // Node 2 misses a record, so that it cannot win the election.
    cluster.kill9(2);
    cluster.routes_to([1]).create_topic(TOPIC, 1, 1, &[]);
    cluster.kill9(1);
    cluster.launch(2);
    cluster.until("its election", |cluster| is_in(cluster, 4, "leader").then_some(()));

    cluster.launch(3);
    assert_eq!(exit_code(&mut cluster, 3), Some(1));
    assert!(cluster.node(3).data().join("retired").exists() && is_in(&cluster, 4, "leader"));
}

#[test]
fn a_copy_of_a_running_static_voter_does_not_start() {
    let mut cluster = Cluster::prepare(
        Layout::three(Kind::Klamm, Voters::Fixed)
            .with("klamm.cluster.auto.create", "true")
            .with_node_config(3, "node.id", "2"),
    );
    cluster.launch_all(2);
    cluster.launch(3);
    assert_eq!(exit_code(&mut cluster, 3), Some(1));
    assert!(cluster.node(3).log_text().contains("where another node is running"));
}

#[test]
fn a_static_cluster_forms_although_its_first_leader_is_unreachable() {
    let mut cluster = Cluster::prepare(Layout::three(Kind::Klamm, Voters::Fixed));
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (right, wrong) = (cluster.node(3).address(), silent.local_addr().expect("its address"));
    cluster.reconfigure(&[1, 2, 3], |layout| {
        layout
            .with("klamm.cluster.auto.create", "true")
            .with("controller.quorum.election.timeout.ms", "3000")
            .with_node_config(3, "controller.quorum.election.timeout.ms", "500")
            .with_node_config(3, "advertised.listeners", &format!("PLAINTEXT://{right},CONTROLLER://{wrong}"))
    });
    cluster.launch(3);
    (1..=2).for_each(|id| cluster.launch(id));
    cluster.until("its second candidacy", |cluster| {
        let is_led = is_in(cluster, 1, "leader") || is_in(cluster, 2, "leader");
        let log = cluster.node(3).log_text() + &cluster.node(1).log_text();
        (is_led || log.contains("epoch=3") || log.contains("the disk is new")).then_some(())
    });
    cluster.kill9(3);
    cluster.until("a cluster of the others", |cluster| {
        cluster.routes_to([1]).brokers().filter(|ids| ids.contains(&2))
    });
}

fn is_in(cluster: &Cluster, id: i32, state: &str) -> bool {
    let series = format!(r#"raftmetrics_current_state{{current_state="{state}"}} 1"#);
    http::get(&format!("{}/metrics", cluster.node(id).admin_url()))
        .is_some_and(|page| page.body.contains(&series))
}

fn exit_code(cluster: &mut Cluster, id: i32) -> Option<i32> {
    let status = until("the exit of the node", PATIENCE, || cluster.node_mut(id).ended());
    cluster.kill9(id);
    status.code()
}
