//! The dashboard shows what the Kafka API says, on a healthy cluster and on a degraded one.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use integration::cluster::client::{Routes, commit, committed, name};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::wire::Connection;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use kafka_protocol::messages::{
    BrokerId, DescribeClusterRequest, DescribeGroupsRequest, DescribeLogDirsRequest,
    DescribeProducersRequest, ListGroupsRequest, ListOffsetsRequest, ListTransactionsRequest,
    MetadataRequest,
};

use super::*;

/// Values change only with a scrape, and faster polling would starve the nodes on a small machine.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const GROUP: &str = "stalled";
/// Topics with one partition, and their replicas. Wherever the coordinator is, it has to ask other nodes about two.
const TOPICS: [(&str, &str); 5] =
    [("on-1", "1"), ("on-2", "2"), ("on-3", "3"), ("pair", "2:3"), ("safe", "3:1:2")];

/// Sums over the series of an expression, by the title of its panel and its position among those with that title.
#[derive(Default)]
struct Expected(BTreeMap<(&'static str, usize), i64>);

impl Expected {
    fn add(&mut self, title: &'static str, position: usize, value: impl TryInto<i64>) {
        *self.0.entry((title, position)).or_default() += value.try_into().unwrap_or(i64::MAX);
    }

    fn ask(routes: &Routes) -> Option<Self> {
        let mut all = Self::default();
        let quorum = routes.quorum()?;
        all.add("Active controllers", 0, quorum.leader_id.0 >= 0);
        all.add("Epoch and leader", 0, quorum.leader_epoch);
        all.add("Epoch and leader", 1, quorum.leader_id.0);
        all.add("Metadata log", 0, quorum.current_voters.iter().map(|voter| voter.log_end_offset).max()?);
        all.add("Metadata log", 1, quorum.high_watermark);
        all.add("Voters and observers", 0, quorum.current_voters.len());
        all.add("Voters and observers", 1, quorum.observers.len());
        let request = DescribeClusterRequest::default().with_include_fenced_brokers(true);
        for broker in routes.ask(|connection| connection.call(2, &request))?.brokers {
            all.add("Brokers", 1, !broker.is_fenced);
            all.add("Brokers", 2, broker.is_fenced);
        }
        let metadata =
            routes.ask(|connection| connection.call(12, &MetadataRequest::default().with_topics(None)))?;
        let mut brokers = BTreeMap::new();
        for broker in &metadata.brokers {
            let mut connection = routes.open(&format!("{}:{}", broker.host, broker.port)).ok()?;
            all.add_broker(&mut connection)?;
            brokers.insert(broker.node_id.0, connection);
        }
        all.add("Topics", 0, metadata.topics.len());
        for topic in &metadata.topics {
            let topic_name = topic.name.as_ref()?.as_str();
            for one in &topic.partitions {
                let (is_led, in_sync, replicas) =
                    (one.leader_id.0 >= 0, one.isr_nodes.len(), one.replica_nodes.len());
                all.add("Partitions", 0, 1);
                all.add("Offline partitions", 0, !is_led);
                all.add("Under-replicated", 0, is_led && in_sync < replicas);
                all.add("Missing replicas", 0, is_led && in_sync < replicas);
                all.add("Missing replicas", 1, is_led && in_sync < replicas.min(2));
                all.add("Missing replicas", 2, !is_led);
                all.add("Leaders", 0, is_led);
                all.add("Leaders", 1, one.leader_id != one.replica_nodes[0]);
                all.add("Coordinators", 0, topic_name == "__consumer_offsets");
                all.add("Coordinators", 1, topic_name == "__transaction_state");
                if is_led {
                    all.add_offsets(
                        routes,
                        brokers.get_mut(&one.leader_id.0)?,
                        topic_name,
                        one.partition_index,
                    )?;
                }
            }
        }
        Some(all)
    }

    fn add_broker(&mut self, broker: &mut Connection) -> Option<()> {
        self.add("Brokers", 0, 1);
        self.add("State", 0, 1);
        for group in broker.call(4, &ListGroupsRequest::default()).ok()?.groups {
            self.add("Groups", 0, 1);
            let states = ["Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Dead"];
            for (position, state) in states.into_iter().enumerate() {
                self.add("Groups by state", position, group.group_state.as_str() == state);
            }
            let described =
                broker.call(5, &DescribeGroupsRequest::default().with_groups(vec![group.group_id])).ok()?;
            self.add("Members", 0, described.groups[0].members.len());
        }
        let transactions = broker.call(0, &ListTransactionsRequest::default()).ok()?;
        self.add("Transactional ids by state", 0, transactions.transaction_states.len());
        let directory =
            broker.call(4, &DescribeLogDirsRequest::default().with_topics(None)).ok()?.results.pop()?;
        self.add("Free disk space", 0, directory.usable_bytes);
        for topic in directory.topics {
            for one in topic.partitions {
                self.add("Size", 0, one.partition_size);
                self.add("Follower lag", 0, one.offset_lag);
                let asked = TopicRequest::default()
                    .with_name(topic.name.clone())
                    .with_partition_indexes(vec![one.partition_index]);
                let described =
                    broker.call(0, &DescribeProducersRequest::default().with_topics(vec![asked])).ok()?;
                self.add("Producers", 0, described.topics[0].partitions[0].active_producers.len());
            }
        }
        Some(())
    }

    fn add_offsets(
        &mut self,
        routes: &Routes,
        leader: &mut Connection,
        topic: &str,
        index: i32,
    ) -> Option<()> {
        let mut list = |timestamp, isolation| -> Option<ListOffsetsPartitionResponse> {
            let partition =
                ListOffsetsPartition::default().with_partition_index(index).with_timestamp(timestamp);
            let topics =
                vec![ListOffsetsTopic::default().with_name(name(topic)).with_partitions(vec![partition])];
            let request =
                ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_isolation_level(isolation);
            let found = leader.call(7, &request.with_topics(topics)).ok()?.topics.pop()?.partitions.pop();
            found.filter(|found| found.error_code == 0)
        };
        let end = list(-1, 0)?.offset;
        self.add("Records", 0, end - list(-2, 0)?.offset);
        self.add("Records held back by transactions", 0, end - list(-1, 1)?.offset);
        if TOPICS.iter().any(|(read, _)| *read == topic) {
            let (offset, _) = committed(&mut routes.coordinator(GROUP).ok()?, GROUP, topic).ok()??;
            self.add("Lag", 0, end - offset);
            // The records of a topic were written together.
            let now_ms =
                i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()?;
            self.add("Lag in time", 0, now_ms - list(0, 0)?.timestamp);
        }
        Some(())
    }
}

/// Sum of the series of an expression; `None` without any.
fn sum(prometheus: &str, expression: &str) -> Option<f64> {
    query(prometheus, &format!("sum({expression})"))?["data"]["result"][0]["value"][1].as_str()?.parse().ok()
}

fn await_agreement(cluster: &mut Cluster, prometheus: &str) {
    let panels = expressions(&grafana().join("dashboards/klamm.json"));
    cluster.until_ok("panels that agree with the API", PATIENCE, |cluster| {
        std::thread::park_timeout(POLL_INTERVAL);
        let expected = Expected::ask(&cluster.routes()).ok_or("The API does not answer.")?;
        for ((title, position), value) in expected.0 {
            let (_, expression) = panels.iter().filter(|(of, _)| of == title).nth(position).expect("a panel");
            // As in Kafka, the metadata log has a size in the metrics, but not in DescribeLogDirs.
            let expression = &expression.replace(r#"topic!="""#, r#"topic!~"|__cluster_metadata""#);
            let (shown, value) = (sum(prometheus, expression), value as f64);
            // These change between a scrape and the request.
            let is_moving = ["Lag in time", "Free disk space", "Metadata log"].contains(&title);
            let tolerance = if is_moving { value / 10.0 } else { 0.0 };
            if shown.is_none_or(|shown| (shown - value).abs() > tolerance) {
                return Err(format!("{title} shows {shown:?} instead of {value}: {expression}"));
            }
        }
        Ok(())
    });
}

/// Waits until exactly these alerts are pending or firing, apart from those that depend on the machine's load and disk.
fn await_alerts(cluster: &mut Cluster, prometheus: &str, expected: &str) {
    let alerts =
        r#"ALERTS{alertname!~"KlammBusy|KlammDiskFillsUp|KafkaQuorumUnstable",kind!="low_disk_space"}"#;
    cluster.until_ok(expected, PATIENCE, |_| {
        std::thread::park_timeout(POLL_INTERVAL);
        let answer = query(prometheus, alerts).unwrap_or_default();
        let series = answer["data"]["result"].as_array().into_iter().flatten();
        let names: BTreeSet<_> = series.filter_map(|one| one["metric"]["alertname"].as_str()).collect();
        if names == expected.split_whitespace().collect() { Ok(()) } else { Err(format!("{names:?}")) }
    });
}

fn fill(cluster: &mut Cluster) {
    let (file, bootstrap) = (cluster.scratch().join("records"), cluster.bootstrap());
    fs::write(&file, "a record\n".repeat(30)).expect("the directory is ours");
    for (topic, replicas) in TOPICS {
        let create = format!(
            "topics --bootstrap-server {bootstrap} --create --topic {topic} --replica-assignment {replicas}"
        );
        let created =
            Command::new(integration::binary()).args(create.split(' ')).output().expect("klamm runs");
        assert!(created.status.success(), "{created:?}");
        let setting = if topic == "safe" { "transactional.id=writer" } else { "acks=all" };
        let produce = ["-P", "-b", &bootstrap, "-t", topic, "-X", setting, "-l"];
        let produced = Command::new("kcat").args(produce).arg(&file).output().expect("kcat runs");
        assert!(produced.status.success(), "{produced:?}");
        cluster.until("a commit", |cluster| {
            commit(&mut cluster.routes().coordinator(GROUP).ok()?, GROUP, topic, 10).ok()?.then_some(())
        });
    }
}

#[test]
fn panels_and_alerts_agree_with_the_kafka_api() {
    let cluster = &mut Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed));
    let directory = tempfile::tempdir().expect("a temporary directory");
    write_configuration(directory.path(), &[1, 2, 3].map(|id| cluster.node(id).admin_url()), "5s");
    let (_running, prometheus) = &start_prometheus(directory.path());
    fill(cluster);
    cluster.routes().create_topic("idle", 4, 3, &[]);
    let mut member = Command::new("kcat");
    member.args(["-b", &cluster.bootstrap(), "-E", "-G", "waiting", "idle"]).stderr(Stdio::null());
    let _member = Background(member.spawn().expect("kcat starts"));
    await_agreement(cluster, prometheus);
    await_alerts(cluster, prometheus, "KlammSinglePointOfFailure");
    cluster.until("as many replicated bytes out as in", |_| {
        let bytes =
            |way| sum(prometheus, &format!("kafka_server_brokertopicmetrics_replicationbytes{way}_total"));
        (0.9..1.5).contains(&(bytes("out")? / bytes("in")?)).then_some(())
    });

    cluster.terminate(3);
    let outage = "KlammSinglePointOfFailure KlammDown KafkaFencedBroker KafkaOfflinePartitions KlammPartitionWithoutLeader \
                  KafkaUnderReplicatedPartitions KafkaUnderMinIsrPartitions";
    await_alerts(cluster, prometheus, outage);
    await_agreement(cluster, prometheus);

    cluster.launch(3);
    await_alerts(cluster, prometheus, "KlammSinglePointOfFailure");
    await_agreement(cluster, prometheus);
}
