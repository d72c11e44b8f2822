//! The panels of rates, quotas, share groups and security show what a client did, on a healthy cluster and on a degraded one.
//! A rate is compared by the growth of its counter, and a latency only with the bounds that the client has seen.

use std::ops::RangeInclusive;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use integration::cluster::client::{commit, name};
use integration::cluster::{Cluster, Kind, Layout};
use integration::load::{Identity, ProducedBatch, Shape, try_fetch};
use integration::ports::free_port;
use integration::wire::Connection;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use kafka_protocol::messages::{
    FetchRequest, GroupId, MetadataRequest, ProduceRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
    ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupHeartbeatRequest, fetch_request,
    share_fetch_request,
};

use super::*;

const RECORDS: i32 = 10;
/// So long that a quota's rate is the usage of the whole test, divided by it.
const QUOTA_SECONDS: f64 = 10_000.0;
/// 1 January 2100.
const EXPIRY_SECONDS: f64 = 4_102_444_800.0;

/// Title of a panel, position of its expression, and label matchers that narrow it.
type Series<'a> = (&'static str, usize, &'a str);

struct Expectation {
    expression: String,
    is_growth: bool,
    range: RangeInclusive<f64>,
}

struct Watched {
    cluster: Cluster,
    prometheus: String,
    panels: Vec<(String, String)>,
    sasl_address: String,
    /// Time of the last comparison, from which growth counts.
    since: f64,
    expected: Vec<Expectation>,
    throttles_ms: Vec<f64>,
    slowest_produce_ms: f64,
}

fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970").as_secs_f64()
}

fn exactly(value: impl Into<f64>) -> RangeInclusive<f64> {
    let value = value.into();
    value..=value
}

fn about(value: f64) -> RangeInclusive<f64> {
    value * 0.9..=value * 1.1
}

fn sum_at(prometheus: &str, expression: &str, time: f64) -> Option<f64> {
    let request = ureq::get(format!("{prometheus}/api/v1/query")).query("time", time.to_string());
    let text =
        request.query("query", format!("sum({expression})")).call().ok()?.body_mut().read_to_string().ok()?;
    serde_json::from_str::<Value>(&text).ok()?["data"]["result"][0]["value"][1].as_str()?.parse().ok()
}

impl Watched {
    fn expect(&mut self, (title, position, labels): Series<'_>, is_growth: bool, range: RangeInclusive<f64>) {
        let (_, shown) = self.panels.iter().filter(|(of, _)| of == title).nth(position).expect("a panel");
        let expression = shown.replace("rate(", "(").replace(&format!("[{RATE_INTERVAL}]"), "");
        let expression = expression.replace('}', &format!(",{labels}}}"));
        self.expected.push(Expectation { expression, is_growth, range });
    }

    fn grows(&mut self, series: Series<'_>, range: RangeInclusive<f64>) {
        self.expect(series, true, range);
    }

    fn shows(&mut self, series: Series<'_>, range: RangeInclusive<f64>) {
        self.expect(series, false, range);
    }

    /// Waits for new scrapes of all nodes that meet the expectations.
    fn compare(&mut self) {
        let running = self.cluster.nodes.iter().filter(|node| node.is_up()).count();
        let scraped = format!("sum(up) == {running} and min(timestamp(up)) > {}", now());
        let (prometheus, expected, since) =
            (&self.prometheus, std::mem::take(&mut self.expected), self.since);
        self.since = self.cluster.until_ok("panels that agree with the client", PATIENCE, |_| {
            std::thread::park_timeout(Duration::from_secs(1));
            let time = now();
            sum_at(prometheus, &scraped, time).ok_or("Not all nodes are scraped.")?;
            let wrong = expected.iter().filter_map(|Expectation { expression, is_growth, range }| {
                let before =
                    is_growth.then(|| sum_at(prometheus, expression, since)).flatten().unwrap_or(0.0);
                let shown = sum_at(prometheus, expression, time).map(|value| value - before);
                shown
                    .is_none_or(|shown| !range.contains(&shown))
                    .then(|| format!("\n{shown:?} instead of {range:?}: {expression}"))
            });
            let wrong: String = wrong.collect();
            if wrong.is_empty() { Ok(time) } else { Err(wrong) }
        });
    }

    fn run(&self, line: &str) {
        let mut command = Command::new(integration::binary());
        command.args(line.split(' ')).args(["--bootstrap-server", &self.cluster.node(1).address()]);
        let output = command.output().expect("klamm runs");
        assert!(output.status.success(), "{line}: {output:?}");
    }

    fn connect(&self) -> Connection {
        Connection::open(&self.cluster.node(1).address()).expect("node 1 serves")
    }

    fn topics(&self) -> Vec<MetadataResponseTopic> {
        self.connect().call(12, &MetadataRequest::default().with_topics(None)).expect("metadata").topics
    }

    fn count_partitions(&self, counts: fn(&MetadataResponsePartition) -> bool) -> f64 {
        self.topics().iter().flat_map(|topic| &topic.partitions).filter(|one| counts(one)).count() as f64
    }

    /// Returns the error code. Each request has its own connection, which the quota then mutes.
    fn produce(&mut self, topic: &str, value_bytes: usize) -> i16 {
        let shape = Shape { topic: topic.to_owned(), partitions: 1, batch_records: RECORDS, value_bytes };
        let (mut leader, began) = (self.connect(), Instant::now());
        ProducedBatch::new(Identity { producer: 0, count: 0 }, 0, &shape, None)
            .send(&mut leader, &shape)
            .expect("sent");
        let response = leader.receive::<ProduceRequest>(11).expect("a response");
        self.slowest_produce_ms = self.slowest_produce_ms.max(began.elapsed().as_secs_f64() * 1e3);
        self.throttles_ms.push(response.throttle_time_ms.into());
        response.responses[0].partition_responses[0].error_code
    }

    /// Returns the size of the topic's batches.
    fn fetch(&self, topic: &str) -> f64 {
        let partition = fetch_request::FetchPartition::default().with_partition_max_bytes(1 << 20);
        let asked =
            fetch_request::FetchTopic::default().with_topic(name(topic)).with_partitions(vec![partition]);
        let response =
            self.connect().call(12, &FetchRequest::default().with_topics(vec![asked])).expect("a response");
        response.responses[0].partitions[0].records.as_ref().expect("records").len() as f64
    }

    fn write_and_read(&mut self, topic: &str, followers: f64) {
        assert_eq!(self.produce(topic, 2_000), 0);
        assert_eq!(self.produce(topic, 4_000), 10, "MESSAGE_TOO_LARGE");
        let (bytes, own) = (self.fetch(topic), &format!("topic={topic:?}"));
        // Followers would add their own fetches, so these go to a topic with one replica.
        for (offset, error) in [(0, None), (99, Some(1))] {
            assert_eq!(try_fetch(&mut self.connect(), "single", 0, offset).expect("a response").err(), error);
        }
        self.cluster.until("a commit", |cluster| {
            commit(&mut cluster.routes().coordinator("readers").ok()?, "readers", topic, 7)
                .ok()?
                .then_some(())
        });
        for (series, growth) in [
            (("Records in", 0, own.as_str()), RECORDS.into()),
            (("Bytes in", 0, own), bytes),
            (("Bytes out", 0, own), bytes),
            (("Replicated bytes", 0, own), bytes * followers),
            (("Replicated bytes", 1, &format!(r#"topic=~"{topic}|""#)), bytes * followers),
            (("Requests", 0, r#"request="Produce""#), 2.0),
            (("Produce and fetch requests by partition", 0, ""), 2.0),
            (("Produce and fetch requests by partition", 1, r#"topic="single""#), 2.0),
            (("Refused requests", 0, ""), 1.0),
            (("Refused requests", 1, r#"topic="single""#), 1.0),
            (("Commit progress", 0, own), 7.0),
        ] {
            self.grows(series, exactly(growth));
        }
        // The broker may read its clock after the client has the response.
        let latency = 0.0..=self.slowest_produce_ms + 1_000.0;
        self.shows(("Total time, p99", 0, r#"request="Produce""#), latency.clone());
        (0..5).for_each(|phase| self.shows(("Phases of Produce, p99", phase, ""), latency.clone()));
        // Followers wait for `replica.fetch.wait.max.ms`.
        self.shows(("Fetch, p99", 1, ""), 450.0..=30_000.0);

        let quota = r#"resource="Produce",clientId="integration""#;
        self.grows(("Bytes under quotas", 0, quota), about(3.0 * bytes / QUOTA_SECONDS));
        self.cluster.routes_to([1]).create_topic(&format!("{topic}-new"), 4, 2, &[]);
        // These two cover the last 30 to 90 seconds, which may include the earlier round.
        self.shows(("Mutations under quotas", 0, ""), 4.0 / 90.0..=8.0 / 30.0);
        self.shows(
            ("Throttle time", 0, quota),
            self.throttles_ms[0]..=self.throttles_ms[self.throttles_ms.len() - 1],
        );
    }

    /// Acquires all records in a new share group. Unless it accepts them, their locks expire.
    fn share(&mut self, topic: &str, accepts: bool) -> Connection {
        let (group, lock_ms) = (format!("{topic}-{accepts}"), if accepts { 60_000 } else { 1_000 });
        self.run(&format!(
            "configs --alter --group {group} --add-config share.auto.offset.reset=earliest,share.record.lock.duration.ms={lock_ms}"
        ));
        let topic_id =
            self.topics().iter().find(|one| one.name == Some(name(topic))).expect("the topic").topic_id;
        let id = GroupId(group.clone().into());
        let join = ShareGroupHeartbeatRequest::default()
            .with_group_id(id.clone())
            .with_member_id("member".into())
            .with_subscribed_topic_names(Some(vec![name(topic)]));
        let asked = share_fetch_request::FetchTopic::default().with_topic_id(topic_id);
        let fetch = ShareFetchRequest::default()
            .with_group_id(Some(id.clone()))
            .with_member_id(Some("member".into()))
            .with_max_wait_ms(500)
            .with_max_records(RECORDS)
            .with_batch_size(RECORDS)
            .with_topics(vec![asked.with_partitions(vec![share_fetch_request::FetchPartition::default()])]);
        let mut leader = self.connect();
        self.cluster.until("acquired records", |cluster| {
            cluster.routes().coordinator(&group).ok()?.call(1, &join).ok()?;
            leader.call(1, &fetch).ok()?.responses.pop()?.partitions.pop()?.acquired_records.pop()
        });
        if accepts {
            let all = AcknowledgementBatch::default()
                .with_last_offset((RECORDS - 1).into())
                .with_acknowledge_types(vec![1]);
            let partition = AcknowledgePartition::default().with_acknowledgement_batches(vec![all]);
            let accept = ShareAcknowledgeRequest::default()
                .with_group_id(Some(id))
                .with_member_id(Some("member".into()))
                .with_share_session_epoch(1)
                .with_topics(vec![
                    AcknowledgeTopic::default().with_topic_id(topic_id).with_partitions(vec![partition]),
                ]);
            assert_eq!(leader.call(1, &accept).expect("a response").responses[0].partitions[0].error_code, 0);
        }
        for title in ["Records in flight", "Expired record locks"] {
            self.shows((title, 0, &format!("group={group:?}")), exactly(if accepts { 0 } else { RECORDS }));
        }
        leader
    }

    fn log_in(&self, password: &str) -> Option<Connection> {
        let mut connection = Connection::open(&self.sasl_address).expect("node 1 serves");
        connection
            .call(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()))
            .expect("a response");
        let login = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0app\0{password}").into());
        (connection.call(2, &login).expect("a response").error_code == 0).then_some(connection)
    }

    fn work(&mut self, topic: &str, followers: f64) {
        self.write_and_read(topic, followers);
        let mut users: Vec<_> =
            ["right", "wrong", "right"].iter().filter_map(|password| self.log_in(password)).collect();
        let denied = try_fetch(&mut users[0], topic, 0, 0).expect("a response").err();
        assert_eq!(denied, Some(29), "TOPIC_AUTHORIZATION_FAILED");
        self.shows(("Connections", 0, r#"listener="SASL_PLAINTEXT""#), exactly(2));
        self.grows(("Failed logins", 0, ""), exactly(1));
        self.grows(("Denials", 0, ""), exactly(1));
        let left = EXPIRY_SECONDS - now();
        self.shows(("Time until certificates expire", 0, ""), left - PATIENCE.as_secs_f64()..=left);
        self.compare();

        let sessions = [true, false].map(|accepts| self.share(topic, accepts));
        self.grows(("Acknowledged records", 0, ""), exactly(RECORDS));
        self.grows(("Share state writes", 0, ""), exactly(2));
        self.shows(("Share sessions", 0, ""), exactly(2));
        self.compare();
        drop(sessions);
        self.shows(("Share sessions", 0, ""), exactly(0));
        self.grows(("Share sessions", 1, ""), exactly(2));
        self.compare();
    }
}

/// Three brokers. The first is the controller, and also has listeners with SASL and with TLS.
fn start(sasl_address: &str) -> Cluster {
    let layout = Layout::one(Kind::Klamm)
        .with_extra_nodes(2, Kind::Klamm, "broker")
        .with("offsets.topic.num.partitions", "1")
        .with("offsets.topic.replication.factor", "3")
        .with("share.coordinator.state.topic.num.partitions", "1")
        .with("share.coordinator.state.topic.replication.factor", "3")
        .with("group.share.min.record.lock.duration.ms", "1000")
        .with("auto.leader.rebalance.enable", "false")
        .with("message.max.bytes", "30000")
        .with("klamm.http.metrics.allow.anonymous", "true")
        .with("quota.window.num", "2")
        .with("quota.window.size.seconds", &QUOTA_SECONDS.to_string())
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:ANONYMOUS");
    let mut cluster = Cluster::prepare(layout);
    let (mut params, key) = (rcgen::CertificateParams::default(), rcgen::KeyPair::generate().expect("a key"));
    params.not_after = rcgen::date_time_ymd(2100, 1, 1);
    let (keystore, first) = (cluster.scratch().join("keystore.pem"), cluster.node(1));
    fs::write(&keystore, key.serialize_pem() + &params.self_signed(&key).expect("a certificate").pem())
        .expect("the directory is ours");
    let listeners = format!(
        "PLAINTEXT://{},CONTROLLER://{},SASL_PLAINTEXT://{sasl_address},SSL://127.0.0.1:0",
        first.address(),
        first.controller_address()
    );
    let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL";
    let users = r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_app="right";"#;
    cluster.reconfigure(&[1], |layout| {
        layout
            .with("listeners", &listeners)
            .with("listener.security.protocol.map", protocols)
            .with("sasl.enabled.mechanisms", "PLAIN")
            .with("listener.name.sasl_plaintext.plain.sasl.jaas.config", users)
            .with("ssl.keystore.type", "PEM")
            .with("ssl.keystore.location", &keystore.display().to_string())
    });
    cluster.launch_all(3);
    cluster
}

#[test]
fn panels_agree_with_what_a_client_did() {
    let sasl_address = format!("127.0.0.1:{}", free_port());
    let cluster = start(&sasl_address);
    let directory = tempfile::tempdir().expect("a temporary directory");
    write_configuration(directory.path(), &[1, 2, 3].map(|id| cluster.node(id).admin_url()), "5s");
    let (_running, prometheus) = start_prometheus(directory.path());
    let panels = expressions(&grafana().join("dashboards/klamm.json"));
    let mut watched = Watched {
        cluster,
        prometheus,
        panels,
        sasl_address,
        since: 0.0,
        expected: Vec::new(),
        throttles_ms: Vec::new(),
        slowest_produce_ms: 0.0,
    };
    for (topic, replicas) in [("healthy", "1:2:3"), ("degraded", "1:2:3"), ("single", "1"), ("moved", "3:2")]
    {
        watched.run(&format!("topics --create --topic {topic} --replica-assignment {replicas}"));
    }
    watched.run(
        "configs --alter --client integration --add-config producer_byte_rate=1,controller_mutation_rate=9",
    );
    let outage = ("Problems", 0, r#"kind=~"node_down|under_replicated|offline_partitions""#);
    watched.shows(outage, exactly(0));
    watched.compare();
    watched.work("healthy", 2.0);

    let led = watched.count_partitions(|one| one.leader_id.0 == 3);
    watched.cluster.terminate(3);
    watched.grows(("Elections", 0, ""), exactly(led));
    watched.grows(("Elections", 1, ""), exactly(0));
    // As in Kafka, only the changes that a leader has asked for count.
    watched.grows(("ISR changes", 0, ""), exactly(0));
    watched.shows(outage, exactly(2));
    watched.compare();
    watched.work("degraded", 1.0);

    let missing = watched.count_partitions(|one| one.isr_nodes.len() < one.replica_nodes.len());
    watched.cluster.launch(3);
    watched.grows(("ISR changes", 1, ""), exactly(missing));
    watched.shows(outage, exactly(0));
    watched.compare();
}
