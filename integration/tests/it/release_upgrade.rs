//! A rolling upgrade under load, from the latest release to the binary under test.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use integration::cluster::client::Routes;
use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::Shape;
use integration::report;

const TOPIC: &str = "orders";

/// Builds the release unless it is in the cache.
pub(crate) fn released_binary() -> PathBuf {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/released-binary.sh");
    let output = Command::new(script).stderr(Stdio::inherit()).output().expect("the script can be started");
    assert!(output.status.success(), "scripts/released-binary.sh failed; see above");
    String::from_utf8(output.stdout).expect("a path in UTF-8").trim_end().into()
}

fn upgrade(cluster: &mut Cluster, id: i32) {
    cluster.terminate(id);
    cluster.nodes.iter_mut().filter(|node| node.id == id).for_each(|node| node.binary = None);
    cluster.launch(id);
}

/// Pauses a node until it leads neither the quorum nor a partition of the topic.
fn demote(cluster: &mut Cluster, id: i32) {
    let others = cluster.nodes.iter().filter(|node| node.id != id);
    let routes = Routes::new(others.map(|node| node.address()).collect());
    let is_other = |leader: i32| leader >= 0 && leader != id;
    cluster.freeze(id);
    cluster.until("other leaders", |_| {
        let moved = routes.partitions(TOPIC)?.iter().all(|partition| is_other(partition.leader));
        (moved && is_other(routes.quorum_leader()?)).then_some(())
    });
    cluster.thaw(id);
}

#[test]
fn a_cluster_of_the_latest_release_is_upgraded_node_by_node() {
    let released = released_binary();
    let layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .quick()
        .with("metadata.log.max.record.bytes.between.snapshots", "2048");
    let mut cluster = Cluster::prepare(layout);
    for node in &mut cluster.nodes {
        node.binary = Some(released.clone());
    }
    cluster.launch_all(3);
    cluster.until("a metadata snapshot on every node", |cluster| {
        cluster.nodes.iter().all(|node| node.log_text().contains("metadata snapshot written")).then_some(())
    });
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let shape = Shape { topic: TOPIC.into(), partitions: 3, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(10) };
    let summary = under_load(&mut cluster, &load, |cluster, progress| {
        let settle = |cluster: &mut Cluster| {
            cluster.await_brokers();
            cluster.await_in_sync(TOPIC);
            progress.await_batches(cluster, 20);
        };
        settle(cluster);
        for id in [1, 2] {
            upgrade(cluster, id);
            settle(cluster);
        }
        // Node 1 has followed leaders of the release. Now the release has to follow upgraded ones.
        demote(cluster, 3);
        settle(cluster);
        upgrade(cluster, 3);
        settle(cluster);
    });
    report(&format!("three nodes of the latest release upgraded: {summary:?}"));
}
