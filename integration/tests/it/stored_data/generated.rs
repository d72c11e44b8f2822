//! Checks of the contents that `data/fixtures.py` writes for several formats.

use std::fs;
use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Output};

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::{Identity, Shape, produce};
use integration::wire::Connection;
use integration::{Klamm, binary, until};
use kafka_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{GroupId, MetadataRequest, ShareFetchRequest, ShareGroupHeartbeatRequest};
use kafka_protocol::protocol::StrBytes;

use super::{
    COMMITTED, Contents, FOREVER, Fixture, PATIENCE, committed, name, offset_at, read, text, topics,
};

/// Topics of every cluster, with three replicas.
pub(super) const REPLICATED: [&str; 3] = ["led-by-1", "led-by-2", "led-by-3"];
pub(super) const FIRST_TIMESTAMP: i64 = 1_700_000_000_000;
const SIZES: [usize; 4] = [100, 2_000, 16_000, 100_000];

/// Value of a record, as in `data/fixtures.py`.
pub(super) fn value(topic: &str, offset: u16) -> Vec<u8> {
    let named = topic.strip_prefix("size-").map(|size| size.parse().expect("a size"));
    let mut value = format!("<{topic} {offset}>").into_bytes();
    let letter = b'a' + u8::try_from(offset % 26).expect("a letter");
    value.resize(named.unwrap_or(SIZES[usize::from(offset) % SIZES.len()]), letter);
    value
}

pub(super) fn connect(address: &str) -> Connection {
    Connection::open(address).expect("the broker serves")
}

/// Checks that the only partition of a topic has exactly these records.
pub(super) fn check_records(connection: &mut Connection, topic: &str, offsets: Range<u16>) {
    let line = |offset| {
        let timestamp = FIRST_TIMESTAMP + i64::from(offset);
        format!("{offset} {timestamp} k {}", text(Some(&value(topic, offset))))
    };
    let (log_start, end) = (offsets.start.into(), offsets.end.into());
    let records = offsets.map(line).collect();
    let expected = Contents { log_start, high_watermark: end, last_stable: end, records };
    assert_eq!(read(connection, topic, 0, COMMITTED), expected, "{topic}");
}

/// Checks that the next record of a topic gets this offset.
pub(super) fn check_append(connection: &mut Connection, topic: &str, offset: i64) {
    let shape = Shape { topic: topic.into(), partitions: 1, batch_records: 1, value_bytes: 10_000 };
    let first = Identity { producer: 0, count: 0 };
    assert_eq!(produce(connection, &shape, 0, first).expect("an answer"), (0, offset), "{topic}");
}

/// Runs `check` now, after `kill -9` and a restart, and after SIGTERM and a restart.
pub(super) fn across_restarts(broker: &mut Klamm, check: impl Fn(&Klamm)) {
    check(broker);
    broker.kill9();
    broker.restart();
    check(broker);
    assert!(broker.terminate().success());
    broker.restart();
    check(broker);
}

pub(super) fn try_klamm(line: &str) -> Output {
    Command::new(binary()).args(line.split(' ')).output().expect("klamm can be started")
}

/// Runs klamm with these arguments, separated by spaces, and returns its standard output.
pub(super) fn klamm(line: &str) -> String {
    let output = try_klamm(line);
    assert!(output.status.success(), "klamm {line}: {output:?}");
    String::from_utf8(output.stdout).expect("output in UTF-8")
}

pub(super) fn check_billing(connection: &mut Connection, topic: &str) {
    assert_eq!(committed(connection, "billing"), [(topic.to_owned(), 0, 15, String::new())]);
}

pub(super) fn check_stopped(fixture: &Fixture) {
    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| {
        let connection = &mut connect(broker.bootstrap());
        let expected = ["cut", "size-100", "size-100000", "size-16000", "size-2000"];
        assert_eq!(topics(connection), expected.map(|topic| (topic.to_owned(), 1)));
        for size in SIZES {
            let topic = format!("size-{size}");
            check_records(connection, &topic, 0..40);
            assert_eq!(offset_at(connection, &topic, 0, FIRST_TIMESTAMP + 25), 25, "{topic} by time");
        }
        check_records(connection, "cut", 10..40);
        check_billing(connection, "cut");
    });
    check_append(&mut connect(broker.bootstrap()), "size-16000", 40);
    let properties = fs::read_to_string(fixture.path().join("meta.properties")).expect("meta.properties");
    assert!(properties.contains("klamm.format=3\n"), "an older klamm must not open it: {properties}");
}

/// Runs `klamm topics --list` as a SCRAM user; `None` if it fails.
pub(super) fn topics_of(broker: &Klamm, mechanism: &str, user: &str, password: &str) -> Option<String> {
    let mut file = tempfile::NamedTempFile::new().expect("a file for the properties");
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    writeln!(
        file,
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config={module} required username=\"{user}\" password=\"{password}\";"
    )
    .expect("written properties");
    let (bootstrap, file) = (broker.bootstrap(), file.path().display());
    let output = try_klamm(&format!("topics --list --bootstrap-server {bootstrap} --command-config {file}"));
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Joins the share group and fetches from `jobs`. Returns each acquired offset with its delivery count.
fn acquire(connection: &mut Connection) -> Vec<(i64, i16)> {
    let (group, member) = (GroupId(StrBytes::from_static_str("workers")), StrBytes::from_static_str("next"));
    let heartbeat = ShareGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(member.clone())
        .with_subscribed_topic_names(Some(vec![name("jobs")]));
    until("the group coordinator", PATIENCE, || {
        (connection.call(1, &heartbeat).expect("the broker serves").error_code == 0).then_some(())
    });
    let all = connection.call(12, &MetadataRequest::default().with_topics(None)).expect("the broker serves");
    let jobs = all.topics.iter().find(|topic| topic.name == Some(name("jobs"))).expect("the topic");
    let topic =
        FetchTopic::default().with_topic_id(jobs.topic_id).with_partitions(vec![FetchPartition::default()]);
    let fetch = ShareFetchRequest::default()
        .with_group_id(Some(group))
        .with_member_id(Some(member))
        .with_max_wait_ms(500)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_max_records(100)
        .with_batch_size(100)
        .with_topics(vec![topic]);
    until("records of the share group", PATIENCE, || {
        let answer = connection.call(1, &fetch).expect("the broker serves");
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        let acquired: Vec<_> = partitions
            .flat_map(|partition| &partition.acquired_records)
            .flat_map(|range| {
                (range.first_offset..=range.last_offset).map(|offset| (offset, range.delivery_count))
            })
            .collect();
        (!acquired.is_empty()).then_some(acquired)
    })
}

pub(super) fn check_share_group(fixture: &Fixture) {
    let mut broker = fixture.serve(&[]);
    across_restarts(&mut broker, |broker| check_records(&mut connect(broker.bootstrap()), "jobs", 0..20));
    let released = [(5, 2), (6, 2)];
    let expected: Vec<_> = released.into_iter().chain((10..20).map(|offset| (offset, 1))).collect();
    assert_eq!(acquire(&mut connect(broker.bootstrap())), expected);
}

pub(super) fn start_cluster(fixture: &Fixture) -> Cluster {
    let mut cluster = prepare_cluster(fixture);
    cluster.launch_all(3);
    cluster
}

pub(super) fn prepare_cluster(fixture: &Fixture) -> Cluster {
    let layout = Layout::three(Kind::Klamm, Voters::Fixed).with(FOREVER.0, FOREVER.1);
    let cluster = Cluster::prepare(layout);
    for node in &cluster.nodes {
        fs::rename(fixture.path().join(node.id.to_string()), node.data()).expect("a data directory");
    }
    cluster
}

/// Waits until a node of a cluster serves all 20 records of a topic.
pub(super) fn await_high_watermark(connection: &mut Connection, topic: &str) {
    let fetch = integration::committed::request(topic, 0, 0, 1);
    until(&format!("the high watermark of {topic}"), PATIENCE, || {
        let answer = connection.call(integration::committed::FETCH_VERSION, &fetch).ok()?;
        (answer.responses[0].partitions[0].high_watermark == 20).then_some(())
    });
}

/// Checks that each node has all records of these topics, and the committed offset.
pub(super) fn check_cluster(cluster: &mut Cluster, topics: &[&str]) {
    assert_eq!(cluster.routes().cluster_id().as_deref(), Some("MkU3OEVBNTcwNTJENDM2Qg"));
    for topic in topics {
        cluster.await_in_sync(topic);
    }
    for node in &cluster.nodes {
        let connection = &mut connect(&node.address());
        for topic in topics {
            // Followers serve consumers too, up to the high watermark that they know.
            await_high_watermark(connection, topic);
            let expected: Vec<_> = (0..20).map(|offset| text(Some(&value(topic, offset)))).collect();
            let records = super::read_from(connection, topic, 0, COMMITTED, 0).records;
            let values: Vec<_> = records.iter().filter_map(|line| line.splitn(4, ' ').last()).collect();
            assert_eq!(values, expected, "{topic} on node {}", node.id);
        }
    }
    let offset = cluster.until("the committed offset", |cluster| {
        let mut coordinator = cluster.routes().coordinator("billing").ok()?;
        integration::cluster::client::committed(&mut coordinator, "billing", "led-by-1").ok()?
    });
    assert_eq!(offset.0, 15);
}

fn check_orders(address: &str) {
    let connection = &mut connect(address);
    assert_eq!(topics(connection), [("orders".to_owned(), 1)]);
    check_records(connection, "orders", 0..20);
    check_billing(connection, "orders");
    check_append(connection, "orders", 20);
}

pub(super) fn check_lab_snapshots(fixture: &Fixture) {
    let broker = Klamm::spawn(&["--lab"]);
    let lab = format!("lab --at {}", broker.admin_url().trim_start_matches("http://"));
    for snapshot in ["memory", "main"] {
        let file = fixture.path().join(Path::new(snapshot).with_extension("snapshot"));
        klamm(&format!("{lab} load of-{snapshot} {}", file.display()));
        let forever = format!("--set {}={}", FOREVER.0, FOREVER.1);
        let created = klamm(&format!("{lab} create --from of-{snapshot} {forever}"));
        check_orders(created.split_whitespace().nth(1).expect("the name and the address"));
    }
}

pub(super) fn check_dump(fixture: &Fixture) {
    let broker = Klamm::spawn(&[]);
    let file = fixture.path().join("seed.yaml");
    klamm(&format!("seed {} --bootstrap-server {}", file.display(), broker.bootstrap()));
    check_orders(broker.bootstrap());
}
