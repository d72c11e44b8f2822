//! Nodes that still run and answer, although their disk hangs or another process has replaced them.

use std::time::Duration;

use integration::cluster::client::name;
use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::faults::Faults;
use integration::load::Shape;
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
    cluster.until("ten attempts of the replaced process to register", |cluster| {
        assert_eq!(leader.partitions(TOPIC)?[0].in_sync, [1], "the replacement has no record");
        let log = cluster.node(2).log_text();
        (log.contains("replication stopped") && log.matches("registration refused").count() >= 10)
            .then_some(())
    });
}
