//! A cluster of klamm and Apache Kafka 4.3 under load: its brokers are replaced by those of 4.4 one by one, then its features are
//! raised.

use std::time::Duration;

use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::Shape;
use integration::report;

const TOPIC: &str = "orders";

#[test]
fn a_mixed_cluster_is_upgraded_to_the_next_release() {
    let mut layout = Layout::three(Kind::Kafka, Voters::Initial).quick().with_kind(0, Kind::under_test());
    layout.roles = vec!["broker,controller", "broker", "broker"];
    layout.voters_at_first = 1;
    layout.release = Some("4.3");
    let mut cluster = Cluster::prepare(layout);
    for node in &mut cluster.nodes {
        node.release = Some("4.3.1");
    }
    cluster.launch_all(3);
    assert!(cluster.node(2).log_text().contains("Kafka version: 4.3.1"));
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let shape = Shape { topic: TOPIC.into(), partitions: 3, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(4) };
    let summary = under_load(&mut cluster, &load, |cluster, progress| {
        for id in [2, 3] {
            cluster.await_in_sync(TOPIC);
            progress.await_batches(cluster, 5);
            cluster.terminate(id);
            cluster.nodes.iter_mut().filter(|node| node.id == id).for_each(|node| node.release = None);
            cluster.launch(id);
            cluster.await_brokers();
        }
        let before = cluster.tools().run("kafka-features describe").success();
        before.contains("FinalizedVersionLevel: 4.3-IV0");
        let _ = cluster.tools().run("kafka-features upgrade --release-version 4.4").success();
        let after = cluster.tools().run("kafka-features describe").success();
        after.contains("FinalizedVersionLevel: 4.4-IV2");
        cluster.await_in_sync(TOPIC);
        progress.await_batches(cluster, 5);
    });
    report(&format!("brokers of Kafka 4.3 upgraded to 4.4 beside klamm: {summary:?}"));
}
