//! Metrics of a cluster: each partition is reported by exactly one node, also while another node hangs.

use std::fs;
use std::process::{Child, Command, Stdio};

use integration::cluster::client::commit;
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::http;
use kafka_protocol::messages::{DeleteTopicsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

const RECORDS: usize = 30;
const COMMITTED: i64 = 10;
const GROUPS: &str = "kafka_coordinator_group_groupmetadatamanager_numgroups ";

/// Lines of a node's metrics.
fn scrape(cluster: &Cluster, id: i32) -> Vec<String> {
    let answer = http::get(&format!("{}/metrics", cluster.node(id).admin_url())).expect("the node answers");
    answer.body.lines().map(str::to_owned).collect()
}

/// Values of a metric over all nodes, for series whose labels contain this text.
fn values(cluster: &Cluster, metric: &str, label: &str) -> Vec<i64> {
    let lines = (1..=3).flat_map(|id| scrape(cluster, id));
    let ours = lines.filter(|line| line.starts_with(&format!("{metric}{{")) && line.contains(label));
    ours.map(|line| line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect("a number")).collect()
}

fn produce(cluster: &Cluster, topic: &str) {
    let file = cluster.scratch().join("records");
    fs::write(&file, "a record\n".repeat(RECORDS)).expect("the directory is ours");
    let arguments = format!("-P -b {} -t {topic} -l", cluster.bootstrap());
    let produced = Command::new("kcat").args(arguments.split(' ')).arg(file).status();
    assert!(produced.is_ok_and(|status| status.success()), "{topic}");
}

#[test]
fn lag_and_log_size_are_reported_once_per_partition() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    let topics: Vec<String> =
        (0..6).map(|number| format!("of-one-{number}")).chain(["safe".to_owned()]).collect();
    for topic in &topics {
        cluster.routes().create_topic(topic, 1, if topic == "safe" { 3 } else { 1 }, &[]);
        produce(&cluster, topic);
        cluster.until("a commit", |cluster| {
            let mut coordinator = cluster.routes().coordinator("readers").ok()?;
            commit(&mut coordinator, "readers", topic, COMMITTED).ok().filter(|done| *done).map(drop)
        });
    }

    let records = i64::try_from(RECORDS).expect("a small number");
    let lag = |cluster: &mut Cluster| {
        let lags = values(cluster, "kafka_consumergroup_lag", "consumergroup=\"readers\"");
        (lags == [records - COMMITTED; 7]).then_some(())
    };
    cluster.until("the lag of each partition", lag);
    cluster.until("the lag in time of each partition", |cluster| {
        let ages = values(cluster, "kafka_consumer_lag_millis", "consumergroup=\"readers\"");
        (ages.len() == 7 && ages.iter().all(|age| *age > 0)).then_some(())
    });
    for (metric, expected) in [
        ("kafka_topic_partition_current_offset", records),
        ("kafka_topic_partition_replicas", 3),
        ("kafka_topic_partitions", 1),
    ] {
        assert_eq!(values(&cluster, metric, "topic=\"safe\""), [expected], "{metric}");
    }
    for id in 1..=3 {
        assert_eq!(values(&cluster, "kafka_broker_info", &format!("id=\"{id}\"")), [1], "{id}");
    }
}

#[test]
fn neither_dead_nodes_nor_controllers_count_as_brokers() {
    let mut layout = Layout::three(Kind::Klamm, Voters::Fixed).quick();
    layout.roles[0] = "controller";
    let mut cluster = Cluster::start(layout);
    let has =
        |cluster: &Cluster, id, start: &str| scrape(cluster, id).iter().any(|line| line.starts_with(start));
    for metric in ["kafka_server_replicamanager_leadercount", "kafka_server_kafkaserver_brokerstate"] {
        assert_eq!([1, 2].map(|id| has(&cluster, id, metric)), [false, true], "{metric}");
    }
    cluster.kill9(3);
    for line in ["kafka_brokers 1", r#"klamm_problems{kind="node_down",severity="warning"} 1"#] {
        cluster.until(line, |cluster| has(cluster, 2, line).then_some(()));
    }
    let leader = cluster.controller();
    cluster.kill9(leader);
    let survivor = if leader == 1 { 2 } else { 1 };
    cluster.until("no leader", |cluster| {
        has(cluster, survivor, "kafka_server_raftmetrics_current_leader -1").then_some(())
    });
}

#[test]
fn a_deleted_topic_has_no_metrics() {
    let mut cluster = Cluster::start(Layout::one(Kind::Klamm));
    let is_told = |cluster: &Cluster| scrape(cluster, 1).iter().any(|line| line.contains("\"passing\""));
    cluster.routes().create_topic("passing", 3, 1, &[]);
    produce(&cluster, "passing");
    cluster.until("metrics of the topic", |cluster| is_told(cluster).then_some(()));
    let names = vec![TopicName(StrBytes::from_static_str("passing"))];
    let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(30_000);
    let mut connection = cluster.routes().open(&cluster.node(1).address()).expect("the node answers");
    let deleted = connection.call(5, &request).expect("an answer");
    assert_eq!(deleted.responses[0].error_code, 0);
    cluster.until("no metrics of the topic", |cluster| (!is_told(cluster)).then_some(()));
}

/// Consumer that is a member of a group until dropped.
struct Consumer(Child);

impl Consumer {
    fn start(bootstrap: &str, group: &str) -> Self {
        let mut command = Command::new("kcat");
        command.args(["-b", bootstrap, "-G", group, "any"]).stdin(Stdio::null());
        Self(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("kcat starts"))
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        // Fails if the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn metrics_are_served_while_another_node_hangs() {
    // Longer than this test: the other nodes never notice that the node hangs.
    let forever = "600000";
    let layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .with("broker.session.timeout.ms", forever)
        .with("replica.lag.time.max.ms", forever)
        .with("offsets.topic.num.partitions", "1");
    let mut cluster = Cluster::start(layout);
    cluster.routes().create_topic("any", 1, 3, &[]);
    let _first = Consumer::start(&cluster.bootstrap(), "first");
    cluster.await_in_sync("__consumer_offsets");
    let coordinator = cluster.routes().partitions("__consumer_offsets").expect("the topic")[0].leader;
    let has_groups = |cluster: &Cluster| {
        let lines = scrape(cluster, coordinator);
        assert!(lines.iter().any(|line| line == "kafka_brokers 3"), "{lines:?}");
        lines.iter().any(|line| line.starts_with(GROUPS))
    };
    cluster.until("the group", |cluster| has_groups(cluster).then_some(()));

    let other = (1..=3).find(|id| *id != coordinator).expect("another node");
    cluster.freeze(other);
    let _second = Consumer::start(&cluster.node(coordinator).address(), "second");
    cluster.until("an unavailable coordinator", |cluster| (!has_groups(cluster)).then_some(()));
    cluster.thaw(other);
    cluster.until("the groups again", |cluster| has_groups(cluster).then_some(()));
}

#[test]
fn a_stalled_coordinator_partition_hides_only_its_own_groups() {
    // The paused follower stays in the ISR, so nothing more is committed.
    let forever = "600000";
    let layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .with("broker.session.timeout.ms", forever)
        .with("replica.lag.time.max.ms", forever)
        .with("offsets.topic.num.partitions", "4");
    let mut cluster = Cluster::start(layout);
    let routes = cluster.routes();
    routes.create_topic("any", 1, 3, &[]);
    // A letter's hash code is its code point, so these are in the partitions 0 to 3.
    let groups = ["d", "e", "f", "g"];
    for group in groups {
        cluster.until("a commit", |_| {
            commit(&mut routes.coordinator(group).ok()?, group, "any", COMMITTED).ok().filter(|done| *done)
        });
    }
    cluster.await_in_sync("__consumer_offsets");
    let partitions = routes.partitions("__consumer_offsets").expect("the topic");
    let led_by = |id| Vec::from_iter(partitions.iter().filter(|one| one.leader == id).map(|one| one.index));
    let node = (1..=3).find(|id| led_by(*id).len() > 1).expect("a node that leads two of four");
    let [stalled, idle] = [0, 1].map(|at| groups[usize::try_from(led_by(node)[at]).expect("an index")]);
    let reported = |cluster: &Cluster| {
        let lines = scrape(cluster, node);
        let offset = |group| format!("kafka_consumergroup_current_offset{{consumergroup=\"{group}\"");
        [&offset(stalled), &offset(idle), GROUPS]
            .map(|start| lines.iter().any(|line| line.starts_with(start)))
    };

    let controller = cluster.controller();
    let follower = (1..=3).find(|id| ![node, controller].contains(id)).expect("a third node");
    let mut coordinator = routes.coordinator(stalled).expect("a connection");
    cluster.freeze(follower);
    assert!(!commit(&mut coordinator, stalled, "any", COMMITTED + 1).unwrap_or(false));
    // The number of groups would be too low.
    cluster
        .until("the idle group alone", |cluster| (reported(cluster) == [false, true, false]).then_some(()));
    let console = cluster.node(node).admin_url();
    let get = |path: &str| http::call("GET", &format!("{console}{path}"), None).expect("the node answers");
    let page = cluster.until("the page of the idle group", |_| {
        Some(get(&format!("/groups/{idle}?format=json"))).filter(|page| page.status == 200)
    });
    assert_eq!(page.json()["group"]["coordinator"], node);
    assert_eq!(get(&format!("/groups/{stalled}")).status, 503);
    cluster.until("only the paused broker to be unconfirmed", |_| {
        (get("/?format=json").json()["unconfirmed_brokers"] == serde_json::json!([follower])).then_some(())
    });
    cluster.thaw(follower);
    cluster.until("all groups", |cluster| (reported(cluster) == [true; 3]).then_some(()));
}

#[test]
fn the_console_does_not_take_a_group_without_a_coordinator_for_absent() {
    let layout =
        Layout::three(Kind::Klamm, Voters::Fixed).quick().with("offsets.topic.replication.factor", "1");
    let mut cluster = Cluster::start(layout);
    let address = cluster.until("a coordinator", |cluster| cluster.routes().coordinator_address("g", 0).ok());
    let lost = cluster.nodes.iter().find(|node| node.address() == address).expect("its node").id;
    let survivor = lost % 3 + 1;
    let console = cluster.node(survivor).admin_url();
    let get =
        |path| http::call("GET", &format!("{console}{path}?format=json"), None).expect("the node answers");
    assert_eq!(get("/groups/g").status, 404);
    cluster.kill9(lost);
    cluster.until("a complete sample of two brokers, without a total lag", |_| {
        let overview = get("/").json();
        let last = overview["history"].as_array()?.last()?;
        (last["brokers"] == 2 && last["is_partial"] == false && last["lag"].is_null()).then_some(())
    });
    assert!(get("/groups").body.contains("__consumer_offsets has no leader"));
    assert_eq!(get("/groups/g").status, 503);
}
