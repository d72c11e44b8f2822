//! Logins by tickets of a real KDC: clients at klamm, and nodes of klamm and Apache Kafka at each other.

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::kerberos::Kdc;
use integration::{binary, report};

const LISTENER: &str = "listener.name.sasl_plaintext.gssapi.sasl.jaas.config";
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Runs a program with this input. Returns its exit code and all output.
fn run(command: &mut Command, input: &str) -> (Option<i32>, String) {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("a program that can be started");
    // A program that cannot connect reads no input.
    let _ = child.stdin.take().expect("standard input is a pipe").write_all(input.as_bytes());
    let output = child.wait_with_output().expect("the program ends");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Properties with which Java clients and klamm's tools log in.
fn properties(kdc: &Kdc, user: &str) -> String {
    let login = kdc.login(user);
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\nsasl.jaas.config={login}\n"
    )
}

/// klamm's own tool, logged in as this user.
fn tool(kdc: &Kdc, user: &str, bootstrap: &str, line: &str, input: &str) -> (Option<i32>, String) {
    let file = kdc.file(&format!("{user}.properties"));
    fs::write(&file, properties(kdc, user)).expect("a file");
    let mut command = Command::new(binary());
    command.args(line.split(' ')).args(["--bootstrap-server", bootstrap, "--command-config", &file]);
    run(command.envs(kdc.environment(user)), input)
}

fn log_in_with(encryption: &str) {
    let kdc = Kdc::start(&["kafka/localhost", "alice", "bob"], encryption);
    let layout = Layout::one(Kind::Klamm)
        .with("listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT")
        .with("sasl.mechanism.inter.broker.protocol", "GSSAPI")
        .with("inter.broker.listener.name", "SASL_PLAINTEXT")
        .with("sasl.kerberos.service.name", "kafka")
        .with(LISTENER, &kdc.login("kafka/localhost"))
        .with("authorizer.class.name", AUTHORIZER)
        .with("super.users", "User:alice;User:kafka");
    let environment = kdc.environment("alice");
    let mut cluster =
        Cluster::prepare(Layout { listener: "SASL_PLAINTEXT", host: "localhost", environment, ..layout });
    cluster.launch(1);
    let bootstrap = cluster.bootstrap();
    cluster.until("the broker to serve", |_| {
        let create = "topics --create --if-not-exists --topic orders";
        (tool(&kdc, "alice", &bootstrap, create, "").0 == Some(0)).then_some(())
    });

    let produced = tool(&kdc, "alice", &bootstrap, "console-producer --topic orders", "apples\n");
    assert_eq!(produced.0, Some(0), "{}", produced.1);
    // Known, but without rights: he sees no topic.
    let (code, refused) = tool(&kdc, "bob", &bootstrap, "get-offsets --topic orders", "");
    assert!(code == Some(1) && refused.contains("Could not match any topic"), "bob has no rights: {refused}");

    let mut kcat = Command::new("kcat");
    kcat.args(["-b", &bootstrap, "-C", "-t", "orders", "-e", "-q", "-X", "security.protocol=SASL_PLAINTEXT"]);
    kcat.args([
        "-X",
        "sasl.mechanism=GSSAPI",
        "-X",
        "sasl.kerberos.service.name=kafka",
        "-X",
        "sasl.kerberos.kinit.cmd=true",
    ]);
    let (code, consumed) = run(kcat.envs(kdc.environment("alice")), "");
    assert_eq!((code, &*consumed), (Some(0), "apples\n"));

    let java = kdc.file("java.properties");
    fs::write(&java, properties(&kdc, "alice")).expect("a file");
    let mut consumer = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("peer").join("tool"));
    consumer.args([
        "kafka-get-offsets",
        "--topic",
        "orders",
        "--bootstrap-server",
        &bootstrap,
        "--command-config",
        &java,
    ]);
    let (code, offsets) = run(consumer.envs(kdc.environment("alice")), "");
    assert!(code == Some(0) && offsets.contains("orders:0:1"), "{offsets}");
    report(&format!("GSSAPI with {encryption}: klamm's tools, kcat and Java log in"));
}

#[test]
fn clients_log_in_with_tickets() {
    // The first has been usual for long, the second is that of current distributions.
    log_in_with("aes256-cts-hmac-sha1-96");
    log_in_with("aes256-cts-hmac-sha384-192");
}

#[test]
fn nodes_of_klamm_and_apache_kafka_log_in_at_each_other() {
    let kdc = Kdc::start(&["kafka/localhost", "alice"], "aes256-cts-hmac-sha1-96");
    let layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .quick()
        .with_kind(2, Kind::Kafka)
        .with("listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT")
        .with("inter.broker.listener.name", "SASL_PLAINTEXT")
        .with("sasl.kerberos.service.name", "kafka")
        .with(LISTENER, &kdc.login("kafka/localhost"))
        .with("listener.name.controller.gssapi.sasl.jaas.config", &kdc.login("kafka/localhost"))
        .with("authorizer.class.name", AUTHORIZER)
        .with("super.users", "User:kafka;User:alice");
    let environment = kdc.environment("alice");
    let layout = Layout { listener: "SASL_PLAINTEXT", host: "localhost", environment, ..layout };
    let mut cluster = Cluster::prepare(layout);
    (1..=3).for_each(|id| cluster.launch(id));
    // Connects to each broker by its advertised address.
    cluster.until("three brokers", |cluster| {
        let (_, directories) = tool(&kdc, "alice", &cluster.bootstrap(), "log-dirs --describe", "");
        directories.contains("directory information from brokers 1,2,3").then_some(())
    });
    let bootstrap = cluster.bootstrap();
    let create = "topics --create --topic orders --partitions 3 --replication-factor 3";
    let (code, created) = tool(&kdc, "alice", &bootstrap, create, "");
    assert_eq!(code, Some(0), "{created}");
    let records = (0..100).fold(String::new(), |mut text, number| {
        let _ = writeln!(text, "{number}");
        text
    });
    // Acknowledged by all replicas.
    let (code, produced) = tool(
        &kdc,
        "alice",
        &bootstrap,
        "console-producer --topic orders --request-required-acks all",
        &records,
    );
    assert_eq!(code, Some(0), "{produced}");
    cluster.until("all replicas in sync", |cluster| {
        let (code, lagging) =
            tool(&kdc, "alice", &cluster.bootstrap(), "topics --describe --under-replicated-partitions", "");
        (code == Some(0) && lagging.trim().is_empty()).then_some(())
    });
}
