//! A leader and coordinator whose disk hangs.

use std::time::Duration;

use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::faults::Faults;
use integration::http;
use integration::load::Shape;
use kafka_protocol::messages::MetadataRequest;

const TOPIC: &str = "orders";

#[test]
fn a_broker_whose_disk_hangs_gives_up_its_roles_and_its_clients() {
    // With one runtime thread, any write that blocks it would stop the whole node.
    let environment = vec![("TOKIO_WORKER_THREADS", "1".to_owned())];
    let mut cluster =
        Cluster::prepare(Layout { environment, ..Layout::three(Kind::Klamm, Voters::Fixed).quick() });
    cluster.nodes.iter_mut().for_each(|node| node.faults = Some(Faults::new()));
    cluster.launch_all(3);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let shape = Shape { topic: TOPIC.into(), partitions: 3, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(20) };
    under_load(&mut cluster, &load, |cluster, progress| {
        progress.await_batches(cluster, 3);
        cluster.until("the offsets topic", |cluster| cluster.routes().coordinator("workers").ok());
        let controller = cluster.controller();
        let (hung, healthy) = (controller % 3 + 1, cluster.routes_to([controller]));
        let mut client = healthy.open(&cluster.node(hung).address()).expect("a connection");
        let mut disk = cluster.node_mut(hung).faults.take().expect("an injector");
        disk.hang("write,sync", &format!("{}/*", cluster.node(hung).data().display()));

        cluster.until("the fencing", |_| healthy.brokers().filter(|brokers| !brokers.contains(&hung)));
        for topic in [TOPIC, "__consumer_offsets"] {
            let partitions = healthy.partitions(topic).expect("the topic");
            assert!(partitions.iter().all(|one| one.leader >= 0 && !one.in_sync.contains(&hung)), "{topic}");
        }
        let readiness = format!("{}/readyz", cluster.node(hung).admin_url());
        cluster.until("the node to name its disk", |_| {
            http::call("GET", &readiness, None)
                .ok()
                .filter(|answer| answer.body.contains("disk is not responding"))
        });
        cluster.until("the disconnection", |_| client.call(12, &MetadataRequest::default()).err());
        assert_eq!(cluster.routes_to([hung]).brokers(), None, "its metadata is stale");
        progress.await_batches(cluster, 3);

        disk.clear();
        cluster.await_in_sync(TOPIC);
        assert!(cluster.routes_to([hung]).brokers().is_some());
    });
}

#[test]
fn brokers_whose_disks_all_hang_keep_their_clients() {
    let mut cluster = Cluster::prepare(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    cluster.nodes.iter_mut().for_each(|node| node.faults = Some(Faults::new()));
    cluster.launch_all(3);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let shape = Shape { topic: TOPIC.into(), partitions: 3, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(20) };
    under_load(&mut cluster, &load, |cluster, progress| {
        progress.await_batches(cluster, 3);
        let mut disks = [1, 2, 3].map(|id| {
            let mut disk = cluster.node_mut(id).faults.take().expect("an injector");
            disk.hang("write,sync", &format!("{}/*", cluster.node(id).data().display()));
            disk
        });
        let hung = cluster.until("a node to name its disk", |cluster| {
            (1..=3).find(|id| {
                http::call("GET", &format!("{}/readyz", cluster.node(*id).admin_url()), None)
                    .is_ok_and(|answer| answer.body.contains("disk is not responding"))
            })
        });
        cluster.until("its response", |cluster| cluster.routes_to([hung]).brokers());
        disks.iter_mut().for_each(Faults::clear);
        cluster.await_in_sync(TOPIC);
    });
}
