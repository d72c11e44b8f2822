//! Clusters with mutual TLS whose certificates and CAs change while they run, by files and by dynamic configuration.

use std::fs;
use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::{self, Identity, Shape};
use integration::wire::Connection;
use integration::{http, report, until};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::{
    AlterConfigsRequest, ApiVersionsRequest, CreateTopicsRequest, DescribeQuorumRequest,
    IncrementalAlterConfigsRequest, MetadataRequest, TopicName, alter_configs_request,
    incremental_alter_configs_request,
};
use kafka_protocol::protocol::StrBytes;
use klamm_security::tls::TlsSettings;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(120);
const DAY: u64 = 86_400;
const BROKER: i8 = 4;
const TOPIC: i8 = 2;
const INVALID_REQUEST: i16 = 42;
const EXPIRY: &str = "klamm_tls_certificate_expiry_timestamp_seconds";

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970").as_secs()
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

struct Ca {
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn params(name: &str) -> (CertificateParams, KeyPair) {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
        params.distinguished_name.push(DnType::CommonName, name);
        (params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key"))
    }

    fn new(name: &str) -> Self {
        let (mut params, key) = Self::params(name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("a certificate").pem();
        Self { certificate, issuer: Issuer::new(params, key) }
    }

    /// Returns a key and its certificate, which ends at this second.
    fn issue(&self, name: &str, end: u64) -> [String; 2] {
        let (mut params, key) = Self::params(name);
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(end);
        params.not_before = params.not_after - Duration::from_secs(1_000 * DAY);
        [key.serialize_pem(), params.signed_by(&key, &self.issuer).expect("a certificate").pem()]
    }

    /// Client with a certificate of this CA, which trusts these certificates.
    fn client(&self, trusted: &str) -> Arc<ClientConfig> {
        let [key, chain] = self.issue("admin", now() + DAY);
        let settings = TlsSettings::new(|name| match name {
            "ssl.keystore.key" => Some(key.clone()),
            "ssl.keystore.certificate.chain" => Some(chain.clone()),
            "ssl.truststore.certificates" => Some(trusted.to_owned()),
            _ => None,
        });
        Arc::new(settings.and_then(|settings| settings.client()).expect("valid settings"))
    }
}

/// Replaces a file atomically, as Kubernetes does. Returns its path.
fn put(directory: &Path, name: &str, content: &str) -> String {
    let (next, path) = (directory.join("next"), directory.join(name));
    fs::write(&next, content).and_then(|()| fs::rename(&next, &path)).expect("a written file");
    path.display().to_string()
}

fn layout(keystore: &str, truststore: &str) -> Layout {
    Layout { listener: "SSL", ..Layout::three(Kind::Klamm, Voters::Fixed) }
        .with("listener.security.protocol.map", "SSL:SSL,CONTROLLER:SSL")
        .with("inter.broker.listener.name", "SSL")
        .with("ssl.keystore.location", keystore)
        .with("ssl.truststore.location", truststore)
        .with("ssl.client.auth", "required")
        .with("klamm.http.metrics.allow.anonymous", "true")
}

/// Connects, and proves by a request that the server has accepted the client.
fn connect(address: &str, client: &Arc<ClientConfig>) -> io::Result<Connection> {
    let socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(PATIENCE))?;
    let tls = ClientConnection::new(Arc::clone(client), "127.0.0.1".try_into().expect("an address"));
    let mut connection = Connection::over(StreamOwned::new(tls.map_err(io::Error::other)?, socket));
    connection.call(0, &ApiVersionsRequest::default())?;
    Ok(connection)
}

/// Waits until each broker sees all others. Returns their addresses.
fn await_brokers(cluster: &mut Cluster, client: &Arc<ClientConfig>) -> Vec<String> {
    let addresses: Vec<_> = cluster.nodes.iter().map(|node| node.address()).collect();
    for address in &addresses {
        cluster.until("all brokers", |_| {
            let seen = connect(address, client).ok()?.call(1, &MetadataRequest::default()).ok()?.brokers;
            (seen.len() == addresses.len()).then_some(())
        });
    }
    addresses
}

fn metrics(cluster: &Cluster, id: i32) -> String {
    http::get(&format!("{}/metrics", cluster.node(id).admin_url()))
        .map(|answer| answer.body)
        .unwrap_or_default()
}

/// Waits until the series with this text have these values on a node.
fn await_metric(cluster: &mut Cluster, id: i32, series: &str, wanted: impl Fn(&[u64]) -> bool) {
    cluster.until(&format!("{series} on node {id}"), |cluster| {
        let all = metrics(cluster, id);
        let lines = all.lines().filter(|line| line.starts_with(series));
        let values: Vec<_> = lines.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect();
        (!all.is_empty() && wanted(&values)).then_some(())
    });
}

/// Waits until both listeners of a node have certificates of this usage with these ends.
fn await_certificates(cluster: &mut Cluster, id: i32, usage: &str, wanted: impl Fn(&[u64]) -> bool) {
    for listener in ["SSL", "CONTROLLER"] {
        await_metric(cluster, id, &format!("{EXPIRY}{{listener=\"{listener}\",usage=\"{usage}\""), &wanted);
    }
}

fn alter(connection: &mut Connection, kind: i8, name: &str, values: &[(&str, &str)]) -> (i16, String) {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = |(key, value): &(&str, &str)| {
        AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)))
    };
    let resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource.with_configs(values.iter().map(config).collect())]);
    let result = connection.call(1, &request).expect("a response").responses.remove(0);
    (result.error_code, result.error_message.unwrap_or_default().to_string())
}

/// Sets one key by the older AlterConfigs.
fn replace(connection: &mut Connection, id: i32, key: &str, value: &str) -> i16 {
    use alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource =
        AlterConfigsResource::default().with_resource_type(BROKER).with_resource_name(text(&id.to_string()));
    let request = AlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
    connection.call(1, &request).expect("a response").responses[0].error_code
}

fn active_controller(connection: &mut Connection) -> i32 {
    let topic = TopicData::default().with_topic_name(TopicName(text("__cluster_metadata")));
    let request = DescribeQuorumRequest::default()
        .with_topics(vec![topic.with_partitions(vec![PartitionData::default()])]);
    let response = connection.call(0, &request).expect("a response");
    response.topics.first().map_or(-1, |topic| topic.partitions[0].leader_id.0)
}

/// Clients that never retry: any error fails the test.
struct Load {
    addresses: Vec<String>,
    client: Mutex<Arc<ClientConfig>>,
    is_finished: AtomicBool,
    /// Completed rounds on each node.
    rounds: [AtomicI32; 3],
}

impl Load {
    fn connect(&self, id: i32) -> Connection {
        // The lock makes a change of the client wait for handshakes with the former one.
        let client = self.client.lock().expect("no panic");
        connect(&self.addresses[id.unsigned_abs() as usize - 1], &client).expect("a connection")
    }

    /// Creates a topic that this node leads. Then it produces, consumes and alters it, each time on a new connection.
    fn run(&self, id: i32) {
        let shape = Shape { topic: format!("t{id}"), partitions: 1, batch_records: 1, value_bytes: 100 };
        let replicas = [id, id % 3 + 1, (id + 1) % 3 + 1].map(Into::into).to_vec();
        let assignment = CreatableReplicaAssignment::default().with_broker_ids(replicas);
        let topic = CreatableTopic::default()
            .with_name(TopicName(text(&shape.topic)))
            .with_assignments(vec![assignment]);
        let request = CreateTopicsRequest::default()
            .with_topics(vec![topic.with_num_partitions(-1).with_replication_factor(-1)]);
        let mut connection = self.connect(id);
        assert_eq!(
            connection.call(4, &request.with_timeout_ms(60_000)).expect("a response").topics[0].error_code,
            0
        );
        until("the leader", PATIENCE, || {
            load::try_fetch(&mut connection, &shape.topic, 0, 0).expect("a response").ok()
        });
        for count in (0..).take_while(|_| !self.is_finished.load(Ordering::SeqCst)) {
            let (mut connection, identity) = (self.connect(id), Identity { producer: 0, count });
            let offset = i64::from(count);
            assert_eq!(load::produce(&mut connection, &shape, 0, identity).expect("a response"), (0, offset));
            let fetched = load::fetch(&mut connection, &shape.topic, 0, offset).expect("a response");
            assert_eq!(fetched.records, [(offset, identity)]);
            let retention = (1_000_000 + count).to_string();
            assert_eq!(
                alter(&mut connection, TOPIC, &shape.topic, &[("retention.ms", &retention)]),
                (0, String::new())
            );
            self.rounds[id.unsigned_abs() as usize - 1].store(count + 1, Ordering::SeqCst);
        }
    }

    /// Waits for some more rounds on these nodes.
    fn await_rounds(&self, ids: &[i32]) {
        for rounds in ids.iter().map(|id| &self.rounds[id.unsigned_abs() as usize - 1]) {
            let before = rounds.load(Ordering::SeqCst);
            until("progress of the load", PATIENCE, || {
                assert!(!self.is_finished.load(Ordering::SeqCst), "a request failed");
                (rounds.load(Ordering::SeqCst) > before + 3).then_some(())
            });
        }
    }
}

/// Ends the load when a thread ends, also by a panic.
struct Finish<'a>(&'a Load);

impl Drop for Finish<'_> {
    fn drop(&mut self) {
        self.0.is_finished.store(true, Ordering::SeqCst);
    }
}

/// Nodes connect to a broker when it first leads a partition, and to the controller when they first forward a request.
/// So each phase begins the load on another node, whose connections are new. With three replicas required, a follower
/// that cannot connect fails the producer.
#[test]
fn a_cluster_under_load_survives_renewal_expiry_and_a_change_of_ca() {
    let scratch = TempDir::new().expect("a temporary directory");
    let (files, old, new) = (scratch.path(), Ca::new("old"), Ca::new("new"));
    let both = format!("{}{}", old.certificate, new.certificate);
    let [first_end, second_end, third_end] = [40, 300 * DAY, 600 * DAY].map(|seconds| now() + seconds);
    let layout = layout(
        &put(files, "keys", &old.issue("node", first_end).concat()),
        &put(files, "trust", &old.certificate),
    );
    let mut cluster = Cluster::prepare(layout.with("min.insync.replicas", "3"));
    (1..=3).for_each(|id| cluster.launch(id));
    let client = old.client(&both);
    let addresses = await_brokers(&mut cluster, &client);
    let load = &Load {
        addresses,
        client: Mutex::new(client),
        is_finished: AtomicBool::new(false),
        rounds: Default::default(),
    };
    thread::scope(|scope| {
        let _finish = Finish(load);
        let begin = |id| {
            scope.spawn(move || {
                let _finish = Finish(load);
                load.run(id);
            });
            load.await_rounds(&(1..=id).collect::<Vec<_>>());
        };
        begin(1);
        put(files, "keys", &old.issue("node", second_end).concat());
        (1..=3).for_each(|id| await_certificates(&mut cluster, id, "client", |ends| ends == [second_end]));
        cluster.until("the end of the first certificate", |_| (now() > first_end).then_some(()));
        begin(2);

        put(files, "trust", &both);
        (1..=3).for_each(|id| await_certificates(&mut cluster, id, "trusted", |ends| ends.len() == 2));
        *load.client.lock().expect("no panic") = new.client(&both);
        put(files, "keys", &new.issue("node", third_end).concat());
        (1..=3).for_each(|id| await_certificates(&mut cluster, id, "server", |ends| ends == [third_end]));
        put(files, "trust", &new.certificate);
        (1..=3).for_each(|id| await_certificates(&mut cluster, id, "trusted", |ends| ends.len() == 1));
        begin(3);
    });
    report(&format!("rounds of produce, fetch and forwarded request during the rotation: {:?}", load.rounds));
    for id in 1..=3 {
        for failures in [
            "kafka_server_socket_server_metrics_failed_authentication_total",
            "klamm_tls_reload_failures_total",
        ] {
            await_metric(&mut cluster, id, failures, |counts| {
                !counts.is_empty() && counts.iter().all(|count| *count == 0)
            });
        }
        assert!(cluster.node(id).log_text().contains("certificate expires soon"));
        assert!(connect(&cluster.node(id).address(), &old.client(&both)).is_err(), "the old CA is withdrawn");
    }

    // The other controllers have to elect a leader and to reach it.
    let leader = active_controller(&mut load.connect(1));
    cluster.kill9(leader);
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.until("a new controller", |_| {
            (alter(&mut load.connect(id), TOPIC, "t1", &[("retention.ms", "-1")]).0 == 0).then_some(())
        });
    }

    // A broken file is counted, and changes nothing.
    let id = leader % 3 + 1;
    put(files, "keys", &new.issue("node", third_end)[0]);
    await_metric(&mut cluster, id, "klamm_tls_reload_failures_total", |counts| {
        counts.iter().any(|count| *count > 0)
    });
    load.connect(id);
}

#[test]
fn dynamic_stores_are_checked_by_their_broker_and_apply_from_the_first_connection() {
    let scratch = TempDir::new().expect("a temporary directory");
    let (files, old, new) = (scratch.path(), Ca::new("old"), Ca::new("new"));
    let both = format!("{}{}", old.certificate, new.certificate);
    let end = now() + 600 * DAY;
    let layout = layout(
        &put(files, "old", &old.issue("node", end - 1).concat()),
        &put(files, "old-ca", &old.certificate),
    );
    let mut cluster = Cluster::prepare(
        layout.with_extra_nodes(1, Kind::Klamm, "broker").with("broker.session.timeout.ms", "5000"),
    );
    (1..=4).for_each(|id| cluster.launch(id));
    let (old_client, new_client) = (old.client(&both), new.client(&new.certificate));
    let addresses = await_brokers(&mut cluster, &old_client);
    let mut connections: Vec<_> =
        addresses.iter().map(|address| connect(address, &old_client).expect("a connection")).collect();
    let (keys, new_ca) =
        (put(files, "new", &new.issue("node", end).concat()), put(files, "new-ca", &new.certificate));
    let renamed = put(files, "renamed", &old.issue("other", end).concat());

    // Node 4 is no controller, and forwards what it accepts.
    let keystore = "listener.name.ssl.ssl.keystore.location";
    let refused = [
        ("4", keystore, "/missing", "cannot read /missing"),
        ("4", keystore, &new_ca, "contains no private key"),
        ("4", keystore, &renamed, "DistinguishedName does not match"),
        ("4", "listener.name.controller.ssl.keystore.location", &keys, "would not trust each other"),
        ("4", "listener.name.SSL.ssl.truststore.location", &new_ca, "matches no TLS listener"),
        ("4", "ssl.truststore.location", &new_ca, "only per-listener"),
        ("4", "listener.name.ssl.ssl.cipher.suites", "TLS_RSA_WITH_AES_128_CBC_SHA", "no listed suite"),
        ("4", "listener.name.ssl.plain.sasl.jaas.config", "a.B required;", "cannot be updated dynamically"),
        ("1", keystore, &keys, "Unexpected broker id"),
    ];
    for (id, key, value, reason) in refused {
        let (code, message) = alter(&mut connections[3], BROKER, id, &[(key, value)]);
        assert!(code == INVALID_REQUEST && message.contains(reason), "{key}={value}: {code} {message}");
    }
    assert_eq!(replace(&mut connections[3], 4, keystore, "/missing"), INVALID_REQUEST);
    assert_eq!(
        replace(
            &mut connections[3],
            4,
            keystore,
            &put(files, "renewed", &old.issue("node", end - 2).concat())
        ),
        0
    );
    await_metric(&mut cluster, 4, &format!("{EXPIRY}{{listener=\"SSL\",usage=\"server\""), |ends| {
        ends == [end - 2]
    });

    let steps = [
        ("truststore", put(files, "both", &both), "trusted", 2),
        ("keystore", keys, "client", 1),
        ("truststore", new_ca, "trusted", 1),
    ];
    for (store, path, usage, count) in &steps {
        let [one, other] =
            ["ssl", "controller"].map(|listener| format!("listener.name.{listener}.ssl.{store}.location"));
        for (id, connection) in (1..).zip(&mut connections) {
            assert_eq!(
                alter(connection, BROKER, &format!("{id}"), &[(&one, path), (&other, path)]),
                (0, String::new())
            );
            await_certificates(&mut cluster, id, usage, |ends| {
                ends.len() == *count && ends.iter().all(|other| *other >= end)
            });
        }
    }

    // The files still name the old CA. A node without a leader has no metadata.
    (1..=4).for_each(|id| cluster.kill9(id));
    cluster.launch(1);
    let controller = cluster.node(1).controller_address();
    cluster.until("the controller's socket", |_| TcpStream::connect(&controller).ok());
    assert!(connect(&controller, &old_client).is_err(), "the first connection has the stored truststore");
    assert!(connect(&controller, &new_client).is_ok());
    // Node 4 has to reach the controllers, which no longer trust the keystore of its file.
    (2..=4).for_each(|id| cluster.launch(id));
    for address in &addresses {
        cluster.until("the broker's socket", |_| TcpStream::connect(address).ok());
        assert!(connect(address, &old_client).is_err());
    }
    await_brokers(&mut cluster, &new_client);
}
