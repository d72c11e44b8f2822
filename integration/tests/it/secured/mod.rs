//! Secured brokers: client libraries and the built-in tools that log in over TLS, and a cluster whose nodes authenticate
//! each other.

mod audit;
mod deployments;
mod lab;
pub(crate) mod logins;
mod oauth;
mod options;
mod passwords;
mod rotation;
mod rules;
mod trust;

use std::fs;
use std::io::Write as _;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::{Client, Klamm, binary};
use klamm_security::tls::DevelopmentCertificates;
use tempfile::TempDir;

const ALICE: &str = "alice:alice-secret";

/// Installs the client and runs a scenario.
fn play(client: &Client, scenario: &str, bootstrap: &str, restart: Option<&str>) {
    let outcome = client.set_up().and_then(|()| client.run(scenario, bootstrap, restart));
    outcome.unwrap_or_else(|error| panic!("{error}"));
}

/// Asserts that kcat cannot produce as this user.
fn refused(user: &str, authority: &Path, bootstrap: &str, reason: &str) {
    let error = Client::new("kcat").secured(user, authority).run("idempotent", bootstrap, None);
    let error = error.expect_err("the broker accepted records of a user without rights");
    assert!(error.contains(reason), "{user} was not refused with «{reason}»: {error}");
}

/// Clients, with the prefix of their topics and groups.
const CLIENTS: [(&str, &str); 12] = [
    ("kcat", "kcat"),
    ("java", "java"),
    ("franz-go", "franz-go"),
    ("kafkajs", "kafkajs"),
    ("confluent-kafka-python", "confluent-python"),
    ("aiokafka", "aiokafka"),
    ("kafka-python", "kafka-python"),
    ("platformatic-kafka", "platformatic"),
    ("kafka-go", "kafka-go"),
    ("sarama", "sarama"),
    ("rdkafka-rust", "rdkafka-rust"),
    ("confluent-kafka-javascript", "confluent-javascript"),
];

#[test]
fn clients_log_in_over_tls() {
    let scratch = TempDir::new().expect("a temporary directory");
    let rights =
        CLIENTS.map(|(_, name)| format!("create {name}-*, write {name}-*, read {name}-*, group {name}-*"));
    let rights = format!("alice: {}", rights.join(", "));
    // Without a topic of his own, bob could be refused the producer id before the topic.
    let users =
        ["--user", ALICE, "--user", "bob:bob-secret", "--allow", &rights, "--allow", "bob: write letters"];
    let broker = Klamm::spawn_with(
        &scratch.path().join("data"),
        &[&["--tls"], &users[..]].concat(),
        vec![("XDG_DATA_HOME".to_owned(), scratch.path().display().to_string())],
    );
    let broker = broker.unwrap_or_else(|exit| panic!("klamm ended with {:?}:\n{}", exit.code, exit.stderr));
    let authority = scratch.path().join("klamm-tls").join("ca.pem");
    let bootstrap = broker.bootstrap();
    thread::scope(|scope| {
        for (name, _) in CLIENTS {
            let client = Client::new(name).secured(ALICE, &authority);
            scope.spawn(move || play(&client, "produce-consume", bootstrap, None));
        }
    });
    refused("bob:bob-secret", &authority, bootstrap, "Topic authorization failed");
}

/// Runs a built-in tool with these properties of the client, and returns its exit code and all output.
pub(crate) fn tool(line: &str, bootstrap: &str, properties: &str, input: &str) -> (Option<i32>, String) {
    let mut file = tempfile::NamedTempFile::new().expect("a file for the properties");
    file.write_all(properties.as_bytes()).expect("written properties");
    let mut child = Command::new(binary())
        .args(line.split(' '))
        .args(["--bootstrap-server", bootstrap, "--command-config"])
        .arg(file.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("klamm can be started");
    // A tool that cannot connect reads no input.
    let _ = child.stdin.take().expect("standard input is a pipe").write_all(input.as_bytes());
    let output = child.wait_with_output().expect("klamm ends");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(text).expect("output in UTF-8"))
}

/// Properties of a client over TLS that trusts this authority and logs in as alice.
fn login(authority: &Path, mechanism: &str, class: &str) -> String {
    let authority = authority.display();
    format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={authority}\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config=org.apache.kafka.common.security.{class} required username=\"alice\" password=\"alice-secret\";\n"
    )
}

#[test]
fn built_in_tools_log_in_or_say_at_once_what_is_wrong() {
    let scratch = TempDir::new().expect("a temporary directory");
    let spawn = |name: &str, arguments: &[&str]| {
        let variables = vec![("XDG_DATA_HOME".to_owned(), scratch.path().display().to_string())];
        let broker = Klamm::spawn_with(&scratch.path().join(name), arguments, variables);
        broker.unwrap_or_else(|exit| panic!("klamm ended with {:?}:\n{}", exit.code, exit.stderr))
    };
    let secured = spawn("secured", &["--tls", "--user", ALICE, "--topic", "orders"]);
    let plaintext = spawn("plaintext", &[]);
    let authority = scratch.path().join("klamm-tls").join("ca.pem");
    let plain = login(&authority, "PLAIN", "plain.PlainLoginModule");
    let run = |line: &str, properties: &str, input: &str| {
        let (code, text) = tool(line, secured.bootstrap(), properties, input);
        assert_eq!(code, Some(0), "{line}: {text}");
        text
    };
    run("console-producer --topic orders", &plain, "apples\n");
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let scram = login(&authority, mechanism, "scram.ScramLoginModule");
        assert_eq!(run("get-offsets --topic orders", &scram, ""), "orders:0:1\n");
    }
    let consumed = run("console-consumer --topic orders --from-beginning --max-messages 1", &plain, "");
    assert!(consumed.starts_with("apples\n"), "{consumed}");

    let ports = [&secured, &plaintext].map(|broker| broker.bootstrap().to_owned());
    let [secured, plaintext] = &ports;
    // Leads to this machine, and stands in no certificate.
    let other_name = &secured.replace("127.0.0.1", "0.0.0.0");
    let wrong = [
        (
            secured,
            plain.replace("alice-secret", "other"),
            "Authentication failed: Invalid username or password",
        ),
        (secured, plain.replace("ssl.truststore", "#"), "the truststore does not contain the issuer"),
        (other_name, plain.clone(), "the certificate is for another host name"),
        (secured, plain.replace("SASL_SSL", "SASL_PLAINTEXT"), "speaks TLS: set security.protocol"),
        (secured, String::new(), "speaks TLS: set security.protocol"),
        (
            secured,
            plain.replace("SASL_SSL", "SSL"),
            "requires authentication: set security.protocol=SASL_SSL",
        ),
        (plaintext, plain.clone(), "does not speak TLS: set security.protocol"),
        (plaintext, plain.replace("SASL_SSL", "SASL_PLAINTEXT"), "does not use SASL: set security.protocol"),
    ];
    for (bootstrap, properties, reason) in wrong {
        let began = Instant::now();
        let (code, text) = tool("topics --list", bootstrap, &properties, "");
        assert_eq!(code, Some(1), "{text}");
        assert!(text.contains(reason) && text.lines().count() == 1, "expected «{reason}»: {text}");
        assert!(began.elapsed() < Duration::from_secs(30), "slow answer: {text}");
    }
    let unchecked = plain.clone() + "ssl.endpoint.identification.algorithm=\n";
    assert_eq!(
        tool("topics --list --exclude-internal", other_name, &unchecked, ""),
        (Some(0), "orders\n".to_owned())
    );
}

#[test]
fn the_http_port_speaks_https_with_the_certificates_of_a_listener() {
    let scratch = TempDir::new().expect("a temporary directory");
    let users = ["--tls", "--user", ALICE, "--allow", "alice: all"];
    let broker = Klamm::spawn_with(
        &scratch.path().join("data"),
        &users,
        vec![("XDG_DATA_HOME".to_owned(), scratch.path().display().to_string())],
    );
    let broker = broker.unwrap_or_else(|exit| panic!("klamm ended with {:?}:\n{}", exit.code, exit.stderr));
    let authority = scratch.path().join("klamm-tls").join("ca.pem");
    let denied = |address: &str, ca: Option<&Path>| {
        let mut command = Command::new(binary());
        command.args(["denied", address]);
        let output = command.args(ca.into_iter().flat_map(|ca| [Path::new("--ca"), ca])).output();
        let output = output.expect("klamm can be started");
        String::from_utf8([output.stdout, output.stderr].concat()).expect("output in UTF-8")
    };
    assert!(denied(broker.admin_url(), None).contains("log in with"));
    let http = &broker.admin_url().replace("http://", &format!("http://{ALICE}@"));
    let https = http.replace("http://", "https://");
    assert_eq!(denied(&https, Some(&authority)), "No request was refused since the start.\n");
    assert_eq!(denied(http, None), "No request was refused since the start.\n");
    let untrusted = denied(&https, None);
    assert!(
        untrusted.ends_with("pass the CA that signed it with --ca FILE\n") && untrusted.lines().count() == 1,
        "{untrusted}"
    );
}

/// Year of the clock, for the dates of certificates.
fn year() -> i32 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970").as_secs();
    1970 + i32::try_from(now / 31_556_952).expect("a year")
}

/// Three nodes with the configuration of a secured Apache Kafka: passwords between brokers, certificates between
/// controllers. `third` is the third node.
fn secured_cluster(certificates: &DevelopmentCertificates, third: Kind) -> Cluster {
    let server = certificates.server.display().to_string();
    let authority = certificates.authority.display().to_string();
    let module = "org.apache.kafka.common.security";
    let layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .quick()
        .with_kind(2, third)
        .with("auto.create.topics.enable", "true")
        .with("listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SSL")
        .with("inter.broker.listener.name", "SASL_SSL")
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:node;User:CN=klamm")
        .with("ssl.keystore.type", "PEM")
        .with("ssl.keystore.location", &server)
        .with("ssl.truststore.type", "PEM")
        .with("ssl.truststore.location", &authority)
        .with("listener.name.controller.ssl.client.auth", "required")
        .with("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512")
        .with("sasl.mechanism.inter.broker.protocol", "PLAIN")
        .with(
            "listener.name.sasl_ssl.plain.sasl.jaas.config",
            &format!(
                "{module}.plain.PlainLoginModule required username=\"node\" password=\"node-secret\" user_node=\"node-secret\";"
            ),
        )
        .with(
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config",
            &format!("{module}.scram.ScramLoginModule required;"),
        );
    let mut cluster = Cluster::prepare(Layout { listener: "SASL_SSL", ..layout });
    (1..=3).for_each(|id| cluster.launch(id));
    cluster
}

/// Kills and restarts each node in turn, when all replicas are in sync.
fn lose_each_node(cluster: &mut Cluster, login: &str) {
    for id in 1..=3 {
        cluster.kill9(id);
        cluster.launch(id);
        cluster.until("all replicas in sync", |cluster| {
            let lagging = format!("kafka-topics {login} --describe --under-replicated-partitions");
            let lagging = cluster.tools().run(&lagging);
            (lagging.code == 0 && lagging.stdout.trim().is_empty()).then_some(())
        });
    }
}

#[test]
fn a_secured_cluster_survives_the_loss_of_each_node() {
    survive_the_loss_of_each_node(Kind::Klamm, CLIENTS[0]);
}

#[test]
fn a_secured_cluster_with_apache_kafka_survives_the_loss_of_each_node() {
    // Apache Kafka 4 refuses the SCRAM of older librdkafkas, such as that of Debian's kcat.
    survive_the_loss_of_each_node(Kind::Kafka, CLIENTS[4]);
}

fn survive_the_loss_of_each_node(third: Kind, (name, prefix): (&str, &str)) {
    let scratch = TempDir::new().expect("a temporary directory");
    let names = ["127.0.0.1".to_owned()];
    let certificates = DevelopmentCertificates::make(scratch.path(), &names, year()).expect("certificates");
    let mut cluster = secured_cluster(&certificates, third);
    let file = scratch.path().join("admin.properties");
    let text = format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
         sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"node-secret\";\n",
        certificates.authority.display()
    );
    fs::write(&file, &text).expect("a file for the tools");
    // Connects to each broker by its advertised address.
    cluster.until("three brokers", |cluster| {
        let (_, directories) = tool("log-dirs --describe", &cluster.bootstrap(), &text, "");
        directories.contains("directory information from brokers 1,2,3").then_some(())
    });
    let login = format!("--command-config {}", file.display());
    let tools = cluster.tools();
    let credential =
        "--alter --entity-type users --entity-name alice --add-config SCRAM-SHA-512=[password=alice-secret]";
    let _ = tools.run(&format!("kafka-configs {login} {credential}")).success();
    let rights = format!(
        "--allow-principal User:alice --topic {prefix}- --group {prefix}- --resource-pattern-type prefixed"
    );
    let _ = tools.run(&format!("kafka-acls {login} --add {rights} --operation All")).success();
    tools
        .run(&format!("kafka-acls {login} --list"))
        .success()
        .has("(principal=User:alice, host=*, operation=ALL, permissionType=ALLOW)");

    let bootstrap = cluster.bootstrap();
    let cluster = Arc::new(Mutex::new(cluster));
    let restart = restart_command(Arc::downgrade(&cluster), login);
    let client = Client::new(name).secured(ALICE, &certificates.authority);
    play(&client, "broker-restart", &bootstrap, Some(&restart));
}

/// Returns a shell command that ends when each node was lost and all replicas are in sync again.
fn restart_command(cluster: Weak<Mutex<Cluster>>, login: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port on the loopback interface");
    let port = listener.local_addr().expect("the address of a listener").port();
    thread::spawn(move || {
        let (Ok((mut connection, _)), Some(cluster)) = (listener.accept(), cluster.upgrade()) else { return };
        lose_each_node(&mut cluster.lock().unwrap_or_else(PoisonError::into_inner), &login);
        // Fails if the client has exited, which its test reports.
        let _ = connection.write_all(b"up\n");
    });
    format!("exec 3<>/dev/tcp/127.0.0.1/{port} && read -r answer <&3 && [ \"$answer\" = up ]")
}
