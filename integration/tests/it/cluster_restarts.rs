//! Graceful restarts of a cluster lose no record, however old the metadata snapshot is.
//!
//! `KLAMM_RESTARTS=N` sets the number of restarts of all three nodes. Full and rolling ones alternate.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest, ProduceRequest,
    TopicName,
};
use kafka_protocol::protocol::{Request, StrBytes};
use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType};

use integration::cluster::client::Reader;
use integration::cluster::{Cluster, Kind, Layout, Node, Voters};
use integration::load::{Identity, init_producer_id};
use integration::{chance, report};

const RECORDS: i32 = 20;
const DAY_MS: i64 = 86_400_000;
/// Metadata between two snapshots. A starting node reads its log in pieces of 4 MiB.
const SNAPSHOT_BYTES: usize = 8 << 20;
/// Restarts after which the nodes take new snapshots and the topics are created again.
const ROUND: usize = 10;
/// Keys that [`pad`] sets. The padded topic has no records, so their values do not matter.
const PAD_KEYS: [&str; 8] = [
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "file.delete.delay.ms",
    "flush.ms",
    "min.compaction.lag.ms",
    "segment.jitter.ms",
    "index.interval.bytes",
];
/// Length of each of their values.
const PAD_BYTES: usize = 32_000;

pub(crate) fn layout() -> Layout {
    Layout::three(Kind::Klamm, Voters::Fixed)
        .quick()
        .with("controller.quorum.election.timeout.ms", "250")
        .with("broker.heartbeat.interval.ms", "50")
        .with("replica.fetch.backoff.ms", "20")
        .with("replica.fetch.wait.max.ms", "50")
        .with("metadata.log.max.record.bytes.between.snapshots", &SNAPSHOT_BYTES.to_string())
        .with("log.initial.task.delay.ms", "0")
        .with("log.retention.check.interval.ms", "10")
}

fn name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}

/// Repeats a request until it succeeds.
fn request<R: Request>(
    cluster: &mut Cluster,
    version: i16,
    request: &R,
    is_done: impl Fn(&R::Response) -> bool,
) {
    cluster.until(std::any::type_name::<R>(), |cluster| {
        let mut connection = cluster.routes().open(&cluster.node(1).address()).ok()?;
        is_done(&connection.call(version, request).ok()?).then_some(())
    });
}

fn set_retention(cluster: &mut Cluster, topic: &str, ms: &str) {
    configure(cluster, topic, &["retention.ms"], ms);
}

pub(crate) fn configure(cluster: &mut Cluster, topic: &str, keys: &[&'static str], value: &str) {
    let config = |key| {
        AlterableConfig::default()
            .with_name(StrBytes::from_static_str(key))
            .with_value(Some(StrBytes::from_string(value.to_owned())))
    };
    let resource = AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(name(topic).0)
        .with_configs(keys.iter().copied().map(config).collect());
    let alter = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    request(cluster, 1, &alter, |response| response.responses[0].error_code == 0);
}

/// Makes the metadata log longer. `number` has to differ from that of the last call.
fn pad(cluster: &mut Cluster, number: usize) {
    configure(cluster, "padding", &PAD_KEYS, &format!("{number:0PAD_BYTES$}"));
}

/// Writes metadata until every node has taken a snapshot.
fn force_snapshots(cluster: &mut Cluster) {
    let newest = |node: &Node| {
        let files = std::fs::read_dir(node.data().join("__cluster_metadata-0")).ok()?;
        files
            .flatten()
            .map(|file| file.path())
            .filter(|path| path.extension().is_some_and(|end| end == "checkpoint"))
            .max()
    };
    let before: Vec<_> = cluster.nodes.iter().map(newest).collect();
    let mut number = 0;
    cluster.until("new snapshots", |cluster| {
        number += 1;
        pad(cluster, number);
        cluster.nodes.iter().zip(&before).all(|(node, before)| newest(node) > *before).then_some(())
    });
}

/// Waits until all brokers know a topic, or none does. They have then applied all earlier changes too.
fn await_topic(cluster: &mut Cluster, topic: &str, exists: bool) {
    for broker in cluster.routes().each_broker() {
        cluster.until(topic, |_| (broker.partitions(topic).is_some() == exists).then_some(()));
    }
}

fn delete(cluster: &mut Cluster, topic: &str) {
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name(topic)]).with_timeout_ms(10_000);
    // UNKNOWN_TOPIC_OR_PARTITION: an earlier attempt succeeded.
    request(cluster, 5, &delete, |response| [0, 3].contains(&response.responses[0].error_code));
    await_topic(cluster, topic, false);
}

/// Moves the only replica of a topic to the next broker.
fn reassign(cluster: &mut Cluster, topic: &str) {
    let replicas = |cluster: &mut Cluster| Some(cluster.routes().partitions(topic)?.remove(0).replicas);
    let target = cluster.until("the replicas", replicas)[0] % 3 + 1;
    let partition = ReassignablePartition::default().with_replicas(Some(vec![target.into()]));
    let moved = ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let alter = AlterPartitionReassignmentsRequest::default().with_topics(vec![moved]);
    request(cluster, 0, &alter, |response| {
        response.error_code == 0 && response.responses[0].partitions[0].error_code == 0
    });
    cluster.until("the reassignment", |cluster| (replicas(cluster)? == [target]).then_some(()));
}

/// Writes the records of a partition with `acks=all`. The producer is idempotent, so that it can retry.
pub(crate) fn fill(cluster: &mut Cluster, topic: &str, partition: i32, age_ms: i64) {
    let session = cluster.until("a producer id", |cluster| {
        init_producer_id(&mut cluster.routes().leader(topic, partition).ok()?).ok()
    });
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970");
    let record = |count: i32| Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: session.id,
        producer_epoch: session.epoch,
        timestamp_type: TimestampType::Creation,
        offset: count.into(),
        sequence: count,
        timestamp: i64::try_from(now.as_millis()).expect("a timestamp") - age_ms,
        key: Some(Bytes::from(count.to_string())),
        value: Some(Bytes::from(format!("producer=0 count={count}"))),
        headers: Default::default(),
    };
    let (records, mut batch) = ((0..RECORDS).map(record).collect::<Vec<_>>(), BytesMut::new());
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut batch, &records, &options).expect("valid records");
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch.freeze()));
    let data = TopicProduceData::default().with_name(name(topic)).with_partition_data(vec![data]);
    let produce = ProduceRequest::default().with_acks(-1).with_timeout_ms(3_000).with_topic_data(vec![data]);
    cluster.until("an acknowledgement", |cluster| {
        let response = cluster.routes().leader(topic, partition).ok()?.call(11, &produce).ok()?;
        (response.responses[0].partition_responses[0].error_code == 0).then_some(())
    });
}

/// Checks that every replica of a topic has the records of [`fill`].
pub(crate) fn verify(cluster: &mut Cluster, topic: &str) {
    cluster.await_in_sync(topic);
    let written: Vec<_> =
        (0..RECORDS).map(|count| (i64::from(count), Identity { producer: 0, count })).collect();
    for partition in cluster.until(topic, |cluster| cluster.routes().partitions(topic)) {
        for id in partition.replicas {
            let what = format!("the records of {topic}-{} on node {id}", partition.index);
            let mut reader = Reader::of_replica(topic, partition.index, cluster.node(id).address());
            let fetched = cluster.until(&what, |cluster| {
                // Panics at once if the log is shorter, whereas its high watermark may lag.
                reader.read(&mut cluster.routes(), RECORDS.into())?;
                reader.read(&mut cluster.routes(), 0).filter(|fetched| fetched.high_watermark > 0)
            });
            assert_eq!(fetched.records, written, "{what}");
        }
    }
}

fn restart_all(cluster: &mut Cluster) {
    cluster.terminate_all();
    cluster.launch_all(3);
}

#[test]
fn restarts_keep_what_is_newer_than_the_metadata_snapshot() {
    let restarts = chance::variable("KLAMM_RESTARTS").unwrap_or(2);
    let mut cluster = Cluster::start(layout());
    let (routes, cluster) = (cluster.routes(), &mut cluster);
    routes.create_topic("padding", 1, 1, &[]);
    routes.create_topic("moved", 1, 1, &[]);
    fill(cluster, "moved", 0, 0);
    for first in (0..restarts).step_by(ROUND) {
        routes.create_topic("lengthened", 1, 3, &[("retention.ms", "3600000")]);
        force_snapshots(cluster);
        // The log after the snapshot then takes longer to read than the snapshot.
        (0..SNAPSHOT_BYTES / (PAD_BYTES * PAD_KEYS.len()) * 3 / 4).for_each(|number| pad(cluster, number));
        set_retention(cluster, "lengthened", "-1");
        reassign(cluster, "moved");
        routes.create_topic("replicated", 1, 3, &[]);
        routes.create_topic("single", 3, 1, &[]);
        await_topic(cluster, "single", true);
        fill(cluster, "replicated", 0, 0);
        (0..3).for_each(|partition| fill(cluster, "single", partition, 0));
        fill(cluster, "lengthened", 0, DAY_MS / 2);
        for restart in (first..restarts).take(ROUND) {
            if restart % 2 == 0 {
                restart_all(cluster);
            } else {
                for id in 1..=3 {
                    cluster.terminate(id);
                    cluster.launch(id);
                    cluster.await_brokers();
                    cluster.await_in_sync("replicated");
                }
            }
            for topic in ["single", "moved", "replicated", "lengthened"] {
                verify(cluster, topic);
            }
        }
        for topic in ["single", "replicated", "lengthened"] {
            delete(cluster, topic);
        }
    }
    // Replication hides the deletion of one replica among three, but the node's log does not.
    let is_deletion = |line: &&str| line.contains("deleting log") && line.contains("replicated-0");
    let expected = (0..restarts).step_by(ROUND).count();
    for id in 1..=3 {
        let logged = cluster.until("the deletions in the log", |cluster| {
            Some(cluster.node(id).log_text().lines().filter(is_deletion).count())
                .filter(|count| *count >= expected)
        });
        assert_eq!(logged, expected, "deletions on node {id}");
    }
    report(&format!("{restarts} restarts of three nodes lost no record"));
}

/// The first round of retention is due before the nodes have elected a controller.
#[test]
fn a_node_without_metadata_does_not_apply_the_default_retention() {
    let mut cluster = Cluster::start(layout());
    let topics = [("unlimited", ("retention.ms", "-1")), ("compacted", ("cleanup.policy", "compact"))];
    for (topic, config) in topics {
        cluster.routes().create_topic(topic, 1, 3, &[config]);
        fill(&mut cluster, topic, 0, 30 * DAY_MS);
        verify(&mut cluster, topic);
    }
    restart_all(&mut cluster);
    for (topic, _) in topics {
        verify(&mut cluster, topic);
    }
}

/// The node fetches one batch at a time, so its own high watermark stays below the leader's for a while.
#[test]
fn a_returning_node_does_not_apply_a_retention_that_was_reverted() {
    let cluster = &mut Cluster::start(layout().with_node_config(3, "controller.quorum.fetch.max.bytes", "1"));
    cluster.routes().create_topic("single", 1, 1, &[]);
    while cluster.until("the topic", |cluster| cluster.routes().partitions("single"))[0].replicas != [3] {
        reassign(cluster, "single");
    }
    fill(cluster, "single", 0, DAY_MS);
    cluster.terminate(3);
    (1..50).for_each(|ms| set_retention(cluster, "single", &ms.to_string()));
    set_retention(cluster, "single", "-1");
    cluster.launch(3);
    verify(cluster, "single");
}
