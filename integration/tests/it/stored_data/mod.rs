//! Data that earlier versions of klamm wrote. Each format stays in this test as long as klamm reads it.
//!
//! `data/format-1.tar.gz` is a data directory written at commit 3289e4a, with an example of everything that users store.
//! `data/format-1.txt` lists the records that the test does not compute.

mod c58673b7;
mod c87f42cc;
mod c87f42cc_script;
mod cd406845;
mod format_2;
mod format_2_crashes;
mod format_3;
mod generated;
mod restored_topics;
mod schemas;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use integration::committed::{FETCH_VERSION, request};
use integration::load::{Identity, Shape, produce};
use integration::wire::Connection;
use integration::{Klamm, binary, until};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    DescribeConfigsRequest, GroupId, ListOffsetsRequest, MetadataRequest, OffsetFetchRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use klamm_protocol::batch::{BatchView, RecordView};
use tempfile::TempDir;

const PATIENCE: std::time::Duration = std::time::Duration::from_secs(120);
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const FETCH_BYTES: i32 = 1 << 20;
const UNCOMMITTED: i8 = 0;
const COMMITTED: i8 = 1;
/// Keeps offsets although the groups have been empty since a fixture was written.
const FOREVER: (&str, &str) = ("offsets.retention.minutes", "2147483647");

fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data").join(name)
}

/// An archive of `data`, unpacked into a temporary directory.
struct Fixture(TempDir);

impl Fixture {
    fn empty() -> Self {
        Self(TempDir::new().expect("a temporary directory"))
    }

    fn unpack(name: &str) -> Self {
        let directory = Self::empty();
        let archive = data(&format!("{name}.tar.gz"));
        let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(directory.path()).status();
        assert!(unpacked.expect("tar runs").success());
        directory
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    /// Starts klamm with this as its data directory.
    fn serve(&self, arguments: &[&str]) -> Klamm {
        let forever = format!("{}={}", FOREVER.0, FOREVER.1);
        // Most fixtures have users and ACLs, and their tests log in nowhere.
        let open = "--override=klamm.security.lower=logins,acls";
        Klamm::spawn_in(self.path(), &[&["--override", &forever, open], arguments].concat())
            .expect("klamm serves")
    }
}

/// Text form of a key or value. A long run of one byte at its end is written as `x*1000`, and a long repetition
/// of one word as `(word )*1000`.
fn text(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return "-".to_owned() };
    // Compares slices, as a loop over megabytes is slow without optimization.
    let repeats = |part: &[u8], period: usize| {
        part.len() > 100 * period
            && part.len().is_multiple_of(period)
            && part[period..] == part[..part.len() - period]
    };
    if let Some(start) = (0..bytes.len()).find(|start| repeats(&bytes[*start..], 1)) {
        format!("{}*{}", String::from_utf8_lossy(&bytes[..=start]), bytes.len() - start)
    } else if let Some(word) = bytes.split_inclusive(|byte| *byte == b' ').next()
        && repeats(bytes, word.len())
    {
        format!("({})*{}", String::from_utf8_lossy(word), bytes.len() / word.len())
    } else {
        String::from_utf8_lossy(bytes).into_owned()
    }
}

/// Text form of a record, on one line.
fn line(record: &RecordView) -> String {
    let headers: String = record
        .headers()
        .map(|(name, value)| format!(" {}={}", text(Some(&name)), text(value.as_deref())))
        .collect();
    let (key, value) = (text(record.key.as_deref()), text(record.value.as_deref()));
    format!("{} {} {key} {value}{headers}", record.offset, record.timestamp)
}

/// Contents of a partition as a consumer sees them.
#[derive(Debug, PartialEq, Eq)]
struct Contents {
    log_start: i64,
    high_watermark: i64,
    last_stable: i64,
    records: Vec<String>,
}

fn read(connection: &mut Connection, topic: &str, partition: i32, isolation: i8) -> Contents {
    let log_start = offset_at(connection, topic, partition, -2);
    let contents = read_from(connection, topic, partition, isolation, log_start);
    assert_eq!(contents.log_start, log_start);
    contents
}

/// Same as [`read`] from a known offset, such as the log start, which a follower does not tell.
fn read_from(
    connection: &mut Connection,
    topic: &str,
    partition: i32,
    isolation: i8,
    mut position: i64,
) -> Contents {
    let mut contents = Contents { log_start: 0, high_watermark: 0, last_stable: 0, records: Vec::new() };
    loop {
        let fetch = request(topic, partition, position, FETCH_BYTES).with_isolation_level(isolation);
        let mut response = connection.call(FETCH_VERSION, &fetch).expect("the broker serves");
        let answer = response.responses.remove(0).partitions.remove(0);
        assert_eq!(answer.error_code, 0, "Fetch of {topic}-{partition}");
        contents.log_start = answer.log_start_offset;
        (contents.high_watermark, contents.last_stable) = (answer.high_watermark, answer.last_stable_offset);
        let mut aborted: Vec<(i64, i64)> = answer
            .aborted_transactions
            .unwrap_or_default()
            .iter()
            .map(|aborted| (aborted.producer_id.0, aborted.first_offset))
            .collect();
        for batch in BatchView::all(&answer.records.unwrap_or_default()) {
            let batch = batch.expect("a whole batch");
            assert!(batch.crc_matches(), "{topic}-{partition} at {}", batch.base_offset());
            let from = position;
            position = batch.last_offset() + 1;
            let ends = |(id, first): &(i64, i64)| *id == batch.producer_id() && *first <= batch.base_offset();
            if batch.is_control() {
                if let Some(at) = aborted.iter().position(ends) {
                    aborted.remove(at);
                }
            } else if !aborted.iter().any(ends) {
                let records = batch.records().expect("records").map(|record| record.expect("a record"));
                let new = records.filter(|record| record.offset >= from);
                contents.records.extend(new.map(|record| line(&record)));
            }
        }
        if position >= contents.high_watermark {
            return contents;
        }
    }
}

/// Offset for a timestamp, or the earliest offset for -2.
fn offset_at(connection: &mut Connection, topic: &str, partition: i32, timestamp: i64) -> i64 {
    let partition = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
    let response = connection.call(8, &request).expect("the broker serves");
    let found = &response.topics[0].partitions[0];
    assert_eq!(found.error_code, 0, "ListOffsets");
    found.offset
}

fn name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}

/// Topics with their number of partitions, without internal ones.
fn topics(connection: &mut Connection) -> Vec<(String, usize)> {
    let response = connection.call(12, &MetadataRequest::default().with_topics(None)).expect("an answer");
    let mut topics: Vec<_> = response
        .topics
        .iter()
        .filter(|topic| !topic.is_internal)
        .map(|topic| {
            (topic.name.as_ref().map_or_else(String::new, |name| name.to_string()), topic.partitions.len())
        })
        .collect();
    topics.sort_unstable();
    topics
}

/// Configuration of a topic.
fn configured(connection: &mut Connection, topic: &str) -> Vec<(String, String)> {
    const TOPIC: i8 = 2;
    const OF_THE_TOPIC: i8 = 1;
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let response = connection.call(4, &request).expect("the broker serves");
    let mut found: Vec<_> = response.results[0]
        .configs
        .iter()
        .filter(|config| config.config_source == OF_THE_TOPIC)
        .map(|config| (config.name.to_string(), config.value.as_deref().unwrap_or_default().to_owned()))
        .collect();
    found.sort_unstable();
    found
}

/// Committed offsets of a group: topic, partition, offset, metadata.
fn committed(connection: &mut Connection, group: &str) -> Vec<(String, i32, i64, String)> {
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
        .with_topics(None);
    let request = OffsetFetchRequest::default().with_groups(vec![group]);
    let groups = until("the group coordinator", PATIENCE, || {
        let response = connection.call(8, &request).expect("the broker serves");
        (response.groups[0].error_code == 0).then_some(response.groups)
    });
    let mut found = Vec::new();
    for topic in &groups[0].topics {
        found.extend(topic.partitions.iter().map(|partition| {
            let metadata = partition.metadata.as_deref().unwrap_or_default().to_owned();
            (topic.name.to_string(), partition.partition_index, partition.committed_offset, metadata)
        }));
    }
    found.sort_unstable();
    found
}

/// Expected records of `plain`, written by five producers, one per codec.
fn plain(partition: i32) -> Vec<String> {
    let sent = CODECS.iter().flat_map(|codec| (0..300).map(move |number| (codec, number)));
    let here = sent.filter(|(_, number)| number % 3 == partition);
    here.enumerate()
        .map(|(offset, (codec, number))| {
            let timestamp = 1_700_000_000_000_i64 + i64::from(number) * 1_000;
            let value = format!("{codec} value {number} ").repeat(5);
            format!("{offset} {timestamp} {codec}-{number} {value} codec={codec} n=-")
        })
        .collect()
}

/// Expected last value of each key of `compacted`.
fn compacted(partition: i32) -> Vec<(String, String)> {
    let last = |key: i32| if key < 20 { 280 + key } else { 240 + key };
    let mut found: Vec<_> = (0..39)
        .filter(|key| key % 2 == partition)
        .map(|key| (format!("k{key}"), format!("zstd{}", last(key))))
        .collect();
    found.sort_unstable();
    found
}

fn check_compacted(connection: &mut Connection, partition: i32, isolation: i8) {
    let mut last = std::collections::BTreeMap::new();
    for record in read(connection, "compacted", partition, isolation).records {
        let mut words = record.split(' ').skip(2).map(ToOwned::to_owned);
        let (key, value) = (words.next().expect("a key"), words.next().expect("a value"));
        last.insert(key, value);
    }
    last.retain(|_, value| value != "-");
    assert_eq!(last.into_iter().collect::<Vec<_>>(), compacted(partition));
}

/// Differences between the directories that have an example of everything.
struct Examples {
    /// File in `data` with the records that the test does not compute.
    list: &'static str,
    /// Number of records in `kept`.
    kept: i64,
    /// Offsets of `new-group`: topic, partition, offset, metadata.
    new_group: &'static [(&'static str, i32, i64, &'static str)],
}

/// Expected records of a topic from a list in `data`.
fn listed(list: &str, topic: &str, partition: i32, isolation: i8) -> Vec<String> {
    let text = fs::read_to_string(data(list)).expect("the list");
    let place = format!("{topic}-{partition} ");
    let lines = text.lines().filter_map(|line| line.strip_prefix(&place));
    let lines = lines.filter_map(|line| match line.strip_prefix("aborted ") {
        Some(aborted) => (isolation == UNCOMMITTED).then(|| aborted.to_owned()),
        None => Some(line.to_owned()),
    });
    lines.collect()
}

fn check(bootstrap: &str, examples: &Examples) {
    let mut connection = Connection::open(bootstrap).expect("the broker serves");
    let connection = &mut connection;
    let expected =
        [("compacted", 2), ("cut", 1), ("empty", 4), ("kept", 1), ("logappend", 1), ("plain", 3), ("tx", 2)];
    assert_eq!(topics(connection), expected.map(|(name, partitions)| (name.to_owned(), partitions)));
    for isolation in [UNCOMMITTED, COMMITTED] {
        let contents =
            |log_start, end, records| Contents { log_start, high_watermark: end, last_stable: end, records };
        for partition in 0..3 {
            let found = read(connection, "plain", partition, isolation);
            assert_eq!(found, contents(0, 500, plain(partition)));
        }
        for partition in 0..4 {
            assert_eq!(read(connection, "empty", partition, isolation), contents(0, 0, Vec::new()));
        }
        for partition in 0..2 {
            check_compacted(connection, partition, isolation);
        }
        for (topic, partition, log_start, end) in [
            ("cut", 0, 20, 50),
            ("kept", 0, 0, examples.kept),
            ("logappend", 0, 0, 5),
            ("tx", 0, 0, 66),
            ("tx", 1, 0, 66),
        ] {
            let found = read(connection, topic, partition, isolation);
            assert_eq!(
                found,
                contents(log_start, end, listed(examples.list, topic, partition, isolation)),
                "{topic}-{partition}"
            );
        }
    }
    assert_eq!(offset_at(connection, "plain", 1, 1_700_000_100_000), 33, "by time");
    let kept = ("retention.ms", "-1");
    for (topic, configs) in [
        (
            "compacted",
            vec![
                ("cleanup.policy", "compact"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("segment.bytes", "1048576"),
            ],
        ),
        ("empty", vec![("retention.ms", "999999999999")]),
        ("kept", vec![("max.message.bytes", "2000000"), kept]),
        ("logappend", vec![("message.timestamp.type", "LogAppendTime"), kept]),
        ("plain", vec![kept]),
    ] {
        let configs: Vec<_> =
            configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        assert_eq!(configured(connection, topic), configs, "{topic}");
    }
    for (group, offsets) in [
        ("classic-group", vec![("plain", 0, 500, ""), ("plain", 1, 160, ""), ("tx", 1, 66, "")]),
        ("new-group", examples.new_group.to_vec()),
        // confluent-kafka-python sent the metadata with their terminating NUL.
        ("manual", vec![("kept", 0, 3, ""), ("plain", 0, 42, "note\0")]),
    ] {
        let offsets = offsets.iter().map(|(topic, partition, offset, metadata)| {
            ((*topic).to_owned(), *partition, *offset, (*metadata).to_owned())
        });
        assert_eq!(committed(connection, group), offsets.collect::<Vec<_>>(), "{group}");
    }
}

#[test]
fn a_data_directory_of_format_1_opens_with_all_data() {
    let fixture = Fixture::unpack("format-1");
    let directory = fixture.path();
    let examples = Examples {
        list: "format-1.txt",
        kept: 5,
        new_group: &[("plain", 0, 500, ""), ("plain", 1, 200, "")],
    };
    let mut broker = fixture.serve(&[]);
    check(broker.bootstrap(), &examples);
    broker.kill9();
    broker.restart();
    check(broker.bootstrap(), &examples);
    let upgrade =
        ["features", "--bootstrap-server", broker.bootstrap(), "upgrade", "--release-version", "4.4"];
    let upgraded = Command::new(binary()).args(upgrade).output().expect("klamm can be started");
    assert!(upgraded.status.success(), "{upgraded:?}");
    assert!(broker.terminate().success());
    let properties = fs::read_to_string(directory.join("meta.properties")).expect("meta.properties");
    assert!(properties.contains("klamm.format=3\n"), "an older klamm must not open it: {properties}");
    assert!(properties.contains("cluster.id=SsH7R-UiSWmpBJqHbP6Ltg\n"), "{properties}");
    broker.restart();
    check(broker.bootstrap(), &examples);
    let mut connection = Connection::open(broker.bootstrap()).expect("the broker serves");
    let shape = Shape { topic: "plain".into(), partitions: 3, batch_records: 1, value_bytes: 10 };
    let first = Identity { producer: 0, count: 0 };
    assert_eq!(produce(&mut connection, &shape, 0, first).expect("an answer"), (0, 500), "it goes on");
}
