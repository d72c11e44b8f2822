//! The disks of all nodes are full. Each remedy of the manual deletes records on every replica, without replication.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use integration::cluster::client::name;
use integration::cluster::{Cluster, Kind, Layout, Node, PATIENCE, Voters};
use integration::committed;
use integration::disk::{Disk, NO_MOUNT};
use integration::load::try_fetch;
use integration::wire::Connection;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    DeleteRecordsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest, ListOffsetsRequest,
    MetadataRequest, ProduceRequest, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use klamm_protocol::batch::{BatchBuilder, TRANSACTIONAL};

const DISK_BYTES: u64 = 1 << 30;
/// Topic that takes up the disks.
const LARGE: &str = "large";
const LARGE_RECORD_BYTES: usize = 512 << 10;
const LARGE_BYTES: u64 = 64 << 20;

/// Topics with one record at each of the offsets 0 to 3, and one remedy each.
const SMALL: [&str; 6] = ["time", "size", "records", "topic", "tiered-local", "tiered-time"];
/// Offset of their record that belongs to an open transaction. Node 3 has only the record at offset 0.
const LAST_STABLE: i64 = 2;
/// Offset of their record that only node 1 has.
const HIGH_WATERMARK: i64 = 3;

/// Special timestamps of ListOffsets. DeleteRecords takes the first for the high watermark.
const LATEST: i64 = -1;
const EARLIEST_LOCAL: i64 = -4;
/// Replica id for which any replica answers ListOffsets.
const DEBUGGER: i32 = -2;
const CONSUMER: i32 = -1;
const TOPIC_RESOURCE: i8 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Write {
    AcksAll,
    AcksOne,
    OpenTransaction,
}

fn produce(cluster: &mut Cluster, topic: &str, value: &[u8], write: Write) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970");
    let mut batch =
        BatchBuilder::new().record(i64::try_from(now.as_millis()).expect("a time"), None, Some(value));
    let mut request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000);
    match write {
        Write::AcksAll => {}
        Write::AcksOne => request.acks = 1,
        Write::OpenTransaction => {
            batch = batch.attributes(TRANSACTIONAL).producer(7, 0, 0);
            request.transactional_id = Some(TransactionalId(StrBytes::from_static_str("open")));
        }
    }
    let partition = PartitionProduceData::default().with_records(Some(batch.build()));
    request.topic_data =
        vec![TopicProduceData::default().with_name(name(topic)).with_partition_data(vec![partition])];

    cluster.until_ok(&format!("a write to {topic}"), PATIENCE, |cluster| {
        let mut routes = cluster.routes().with_answer_timeout(PATIENCE);
        let response = routes.leader(topic, 0).and_then(|mut leader| leader.call(11, &request));
        match response.map_err(|error| error.to_string())?.responses[0].partition_responses[0].error_code {
            0 => Ok(()),
            code => Err(format!("error {code}")),
        }
    });
}

fn set_config(admin: &mut Connection, topic: &str, key: &'static str, value: &'static str) {
    let config = AlterableConfig::default()
        .with_name(StrBytes::from_static_str(key))
        .with_value(Some(StrBytes::from_static_str(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configs(vec![config]);
    let response = admin.call(1, &IncrementalAlterConfigsRequest::default().with_resources(vec![resource]));
    assert_eq!(response.expect("a response").responses[0].error_code, 0, "{key} of {topic}");
}

/// Returns the low watermark.
fn delete_records(leader: &mut Connection, topic: &str, before: i64) -> i64 {
    let partition = DeleteRecordsPartition::default().with_offset(before);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(25_000);
    let response = leader.call(2, &request).expect("a response");
    let deleted = &response.topics[0].partitions[0];
    assert_eq!(deleted.error_code, 0);
    deleted.low_watermark
}

fn offset_at(node: &mut Connection, topic: &str, replica_id: i32, timestamp: i64) -> Option<i64> {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id(replica_id.into()).with_topics(vec![topic]);
    Some(node.call(8, &request).ok()?.topics[0].partitions[0].offset)
}

/// Returns an offset of the replica on this node.
fn offset(cluster: &Cluster, id: i32, topic: &str, timestamp: i64) -> Option<i64> {
    offset_at(&mut cluster.routes().open(&cluster.node(id).address()).ok()?, topic, DEBUGGER, timestamp)
}

/// Waits until all replicas of a topic start at this offset. The leader is still alone, and has its uncommitted record.
fn await_local_start(cluster: &mut Cluster, topic: &str, start: i64) {
    cluster.until_ok(&format!("the deletion in {topic}"), PATIENCE, |cluster| {
        let starts = [1, 2, 3].map(|id| offset(cluster, id, topic, EARLIEST_LOCAL));
        if starts == [Some(start); 3] { Ok(()) } else { Err(format!("the replicas start at {starts:?}")) }
    });
    assert_eq!(cluster.until("the log end", |cluster| offset(cluster, 1, topic, LATEST)), HIGH_WATERMARK + 1);
    assert_eq!(
        cluster.until("the ISR", |cluster| cluster.routes().partitions(topic))[0].in_sync,
        [1],
        "{topic}"
    );
}

fn await_isr(cluster: &mut Cluster, in_sync: &[i32]) {
    for topic in SMALL.into_iter().chain([LARGE]) {
        cluster.until(&format!("the ISR {in_sync:?} of {topic}"), |cluster| {
            let mut found = cluster.routes_to([1]).partitions(topic)?.pop()?.in_sync;
            found.sort_unstable();
            (found == in_sync).then_some(())
        });
    }
}

/// Size of the records that have left the write-ahead log.
fn flushed_bytes(disk: &Disk) -> u64 {
    let files = std::fs::read_dir(disk.path().join("data/store")).expect("a store").flatten();
    let blobs = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "blob"));
    blobs.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

/// Leaves less than half of the reserve, which is a quarter of so small a disk. Coordinators then stop writing too.
fn fill(cluster: &mut Cluster, disk: &mut Disk) {
    let used_bytes = cluster.until("the flush of the write-ahead log", |_| {
        if flushed_bytes(disk) < LARGE_BYTES {
            return None;
        }
        Some(DISK_BYTES - disk.free_bytes()).filter(|used| *used < LARGE_BYTES / 8 * 9)
    });
    disk.resize(used_bytes / 8 * 9);
}

fn keep_data_on(disk: &Disk, node: &Node) {
    let data = disk.path().join("data");
    // The directory is formatted already in a cluster with Apache Kafka.
    std::fs::create_dir_all(node.data()).expect("a directory");
    let moved = Command::new("mv").arg(node.data()).arg(&data).status();
    assert!(moved.is_ok_and(|status| status.success()), "cannot move the directory to the disk");
    symlink(data, node.data()).expect("the node keeps its data there");
}

/// Fills the disks of nodes 3, 2 and 1, and writes records in between.
fn fill_one_by_one(cluster: &mut Cluster, disks: &mut [Disk; 3]) {
    for _ in 0..LARGE_BYTES / LARGE_RECORD_BYTES as u64 {
        produce(cluster, LARGE, &vec![0; LARGE_RECORD_BYTES], Write::AcksAll);
    }
    for topic in SMALL {
        produce(cluster, topic, b"on all nodes", Write::AcksAll);
    }
    await_isr(cluster, &[1, 2, 3]);

    fill(cluster, &mut disks[2]);
    await_isr(cluster, &[1, 2]);
    for topic in SMALL {
        produce(cluster, topic, b"on two nodes", Write::AcksAll);
        produce(cluster, topic, b"unstable", Write::OpenTransaction);
    }

    // Node 1 leads next, and cannot raise the high watermark alone.
    for topic in SMALL {
        cluster.until("the high watermark on node 1", |cluster| {
            let mut node = Connection::open(&cluster.node(1).address()).ok()?;
            let fetched = try_fetch(&mut node, topic, 0, HIGH_WATERMARK).ok()?.ok()?;
            (fetched.high_watermark == HIGH_WATERMARK).then_some(())
        });
    }

    fill(cluster, &mut disks[1]);
    await_isr(cluster, &[1]);
    for topic in SMALL.into_iter().chain([LARGE]) {
        produce(cluster, topic, b"uncommitted", Write::AcksOne);
    }

    fill(cluster, &mut disks[0]);
    cluster.until("the last full disk", |cluster| {
        cluster.node(1).log_text().contains("disk nearly full").then_some(())
    });
}

#[test]
fn every_remedy_frees_space_while_all_disks_are_full() {
    let bucket = tempfile::tempdir().expect("a temporary directory");
    // With the default timeouts, only a full disk changes an ISR.
    let layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .with("min.insync.replicas", "2")
        .with("log.initial.task.delay.ms", "0")
        .with("log.retention.check.interval.ms", "200")
        .with("transaction.partition.verification.enable", "false")
        .with("klamm.remote.url", &bucket.path().display().to_string())
        .with("remote.log.manager.task.interval.ms", "200")
        .with("rlmm.config.remote.log.metadata.topic.num.partitions", "2");
    let mut disks = [(); 3].map(|()| Disk::mount(DISK_BYTES).expect(NO_MOUNT));
    let mut cluster = Cluster::prepare(layout);
    for (disk, node) in disks.iter().zip(&cluster.nodes) {
        keep_data_on(disk, node);
    }
    cluster.launch_all(3);
    for topic in SMALL.into_iter().chain([LARGE]) {
        let is_tiered = topic.starts_with("tiered").to_string();
        cluster.routes().create_topic(topic, 1, 3, &[("remote.storage.enable", &is_tiered)]);
    }
    let mut clients =
        [1, 2, 3].map(|id| Connection::open(&cluster.node(id).address()).expect("a connection"));
    fill_one_by_one(&mut cluster, &mut disks);

    let admin = &mut clients[0];
    set_config(admin, "time", "retention.ms", "1");
    set_config(admin, "size", "retention.bytes", "0");
    set_config(admin, "tiered-time", "retention.ms", "1");
    set_config(admin, "tiered-local", "local.retention.ms", "1");

    assert_eq!(delete_records(admin, "records", LATEST), HIGH_WATERMARK);

    let request =
        DeleteTopicsRequest::default().with_topic_names(vec![name("topic")]).with_timeout_ms(30_000);
    assert_eq!(admin.call(5, &request).expect("a response").responses[0].error_code, 0);

    for topic in ["time", "size", "records", "tiered-time"] {
        await_local_start(&mut cluster, topic, HIGH_WATERMARK);
    }
    await_local_start(&mut cluster, "tiered-local", LAST_STABLE);
    cluster.until("the deletion of the topic", |cluster| {
        cluster.nodes.iter().all(|node| node.log_text().contains("topic_deleted")).then_some(())
    });

    set_config(&mut clients[0], LARGE, "retention.ms", "1");
    cluster.await_in_sync(LARGE);
    produce(&mut cluster, LARGE, b"again", Write::AcksAll);
    for client in &mut clients {
        client.call(12, &MetadataRequest::default()).expect("a node below its reserve keeps its clients");
    }
}

#[test]
fn a_full_follower_of_kafka_deletes_records_and_stays_out_of_the_isr() {
    const TOPIC: &str = "orders";
    let mut disk = Disk::mount(DISK_BYTES).expect(NO_MOUNT);
    let mut cluster = Cluster::prepare(Layout::one(Kind::Kafka).with_extra_nodes(1, Kind::Klamm, "broker"));
    keep_data_on(&disk, cluster.node(2));
    cluster.launch_all(2);
    cluster.routes().create_topic(TOPIC, 1, 2, &[]);
    for _ in 0..3 {
        produce(&mut cluster, TOPIC, b"on both nodes", Write::AcksAll);
    }
    cluster.await_in_sync(TOPIC);

    // Leaves a fifth of the disk, whose reserve is a quarter.
    std::fs::write(disk.path().join("ballast"), vec![0; 64 << 20]).expect("a file");
    disk.resize((DISK_BYTES - disk.free_bytes()) / 4 * 5);
    let in_sync = |cluster: &mut Cluster| Some(cluster.routes_to([1]).partitions(TOPIC)?.pop()?.in_sync);
    cluster.until("the follower to leave the ISR", |cluster| in_sync(cluster).filter(|ids| *ids == [1]));
    let mut leader = cluster.until("the leader", |cluster| {
        let mut leader = Connection::open(&cluster.node(1).address()).ok()?;
        offset_at(&mut leader, TOPIC, CONSUMER, LATEST).filter(|end| *end == 3).map(|_| leader)
    });

    // Each deletion waits for a fetch of the follower, which has all records.
    for before in 1..=3 {
        assert_eq!(delete_records(&mut leader, TOPIC, before), before);
        assert_eq!(offset(&cluster, 2, TOPIC, EARLIEST_LOCAL), Some(before));
        assert_eq!(in_sync(&mut cluster), Some(vec![1]));
    }

    disk.resize(DISK_BYTES);
    cluster.await_in_sync(TOPIC);
}

#[test]
fn a_leader_sends_no_batch_to_a_follower_that_asks_only_for_offsets() {
    const OFFSETS_ONLY_TAG: i32 = 27_503;
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed));
    cluster.routes().create_topic(LARGE, 1, 3, &[]);
    produce(&mut cluster, LARGE, b"value", Write::AcksAll);

    let leader_id =
        cluster.until("the leader", |cluster| Some(cluster.routes().partitions(LARGE)?[0].leader));
    let mut leader = Connection::open(&cluster.node(leader_id).address()).expect("a connection");
    let follower_id = leader_id % 3 + 1;
    let ordinary = committed::request(LARGE, 0, 0, 1).with_replica_id(follower_id.into());
    let only_offsets = ordinary.clone().with_unknown_tagged_field(OFFSETS_ONLY_TAG, Bytes::new());

    for (fetch, has_records) in [(ordinary, true), (only_offsets, false)] {
        let response = leader.call(committed::FETCH_VERSION, &fetch).expect("an answer");
        let answer = &response.responses[0].partitions[0];
        assert_eq!((answer.error_code, answer.log_start_offset), (0, 0));
        assert!(answer.high_watermark > 0);
        assert_eq!(answer.records.as_ref().is_some_and(|records| !records.is_empty()), has_records);
    }
}
