//! A leader and coordinator whose disk hangs or fails.

use std::time::Duration;

use integration::cluster::work::{Load, Progress, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::faults::{Errno, Fault, Faults};
use integration::http;
use integration::load::Shape;
use kafka_protocol::messages::MetadataRequest;

const TOPIC: &str = "orders";

#[derive(Clone, Copy)]
enum Outage {
    Hang,
    /// A lack of space, which never ends the process.
    Failure,
}

impl Outage {
    fn begin(self, cluster: &mut Cluster, id: i32) -> Faults {
        let mut disk = cluster.node_mut(id).faults.take().expect("an injector");
        let calls = "write,sync";
        let paths = &format!("{}/*", cluster.node(id).data().display());
        match self {
            Self::Hang => disk.hang(calls, paths),
            Self::Failure => {
                disk.inject(&Fault { calls, paths, error: Some(Errno::NoSpace), skip: 0, times: None })
            }
        }
        disk
    }

    /// True once `/readyz` of this node names the outage.
    fn is_reported(self, cluster: &Cluster, id: i32) -> bool {
        let reason = match self {
            Self::Hang => "disk is not responding",
            Self::Failure => "retrying until it succeeds",
        };
        http::call("GET", &format!("{}/readyz", cluster.node(id).admin_url()), None)
            .is_ok_and(|answer| answer.body.contains(reason))
    }
}

fn with_load(layout: Layout, work: impl FnOnce(&mut Cluster, &Progress<'_>)) {
    let mut cluster = Cluster::prepare(layout);
    cluster.nodes.iter_mut().for_each(|node| node.faults = Some(Faults::new()));
    cluster.launch_all(3);
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);

    let shape = Shape { topic: TOPIC.into(), partitions: 3, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(20) };
    under_load(&mut cluster, &load, |cluster, progress| {
        progress.await_batches(cluster, 3);
        work(cluster, progress);
    });
}

fn gives_up_its_roles_and_its_clients(outage: Outage) {
    // With one runtime thread, any write that blocks it would stop the whole node.
    let environment = vec![("TOKIO_WORKER_THREADS", "1".to_owned())];
    with_load(
        Layout { environment, ..Layout::three(Kind::Klamm, Voters::Fixed).quick() },
        |cluster, progress| {
            cluster.until("the offsets topic", |cluster| cluster.routes().coordinator("workers").ok());
            let controller = cluster.controller();
            let victim = controller % 3 + 1;
            let healthy = cluster.routes_to([controller]);
            let mut client = healthy.open(&cluster.node(victim).address()).expect("a connection");
            let mut disk = outage.begin(cluster, victim);

            cluster.until("the fencing", |_| healthy.brokers().filter(|brokers| !brokers.contains(&victim)));
            for topic in [TOPIC, "__consumer_offsets"] {
                let partitions = healthy.partitions(topic).expect("the topic");
                assert!(
                    partitions.iter().all(|one| one.leader >= 0 && !one.in_sync.contains(&victim)),
                    "{topic}"
                );
            }
            cluster.until("the node to name its disk", |cluster| {
                outage.is_reported(cluster, victim).then_some(())
            });
            cluster.until("the disconnection", |_| client.call(12, &MetadataRequest::default()).err());
            assert_eq!(cluster.routes_to([victim]).brokers(), None, "its metadata is stale");
            let liveness = http::call("GET", &format!("{}/healthz", cluster.node(victim).admin_url()), None);
            assert_eq!(liveness.expect("an answer").status, 200, "a restart would not help");
            progress.await_batches(cluster, 3);

            disk.clear();
            cluster.await_in_sync(TOPIC);
            cluster.until("the node to serve again", |cluster| cluster.routes_to([victim]).brokers());
        },
    );
}

#[test]
fn a_broker_whose_disk_hangs_gives_up_its_roles_and_its_clients() {
    gives_up_its_roles_and_its_clients(Outage::Hang);
}

#[test]
fn a_broker_whose_store_fails_gives_up_its_roles_and_its_clients() {
    gives_up_its_roles_and_its_clients(Outage::Failure);
}

fn all_keep_their_clients(outage: Outage) {
    with_load(Layout::three(Kind::Klamm, Voters::Fixed).quick(), |cluster, _| {
        let mut disks = [1, 2, 3].map(|id| outage.begin(cluster, id));

        // Node 1 may have been fenced before the other disks were hit.
        let id = cluster
            .until("a node to name its disk", |cluster| (2..=3).find(|id| outage.is_reported(cluster, *id)));
        cluster.until("its response", |cluster| cluster.routes_to([id]).brokers());

        disks.iter_mut().for_each(Faults::clear);
        cluster.await_in_sync(TOPIC);
    });
}

#[test]
fn brokers_whose_disks_all_hang_keep_their_clients() {
    all_keep_their_clients(Outage::Hang);
}

#[test]
fn brokers_whose_stores_all_fail_keep_their_clients() {
    all_keep_their_clients(Outage::Failure);
}
