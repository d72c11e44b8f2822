//! `--tls`, `--user` and `--allow` on running nodes.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use integration::wire::Connection;
use integration::{Klamm, until};
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    FindCoordinatorRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
    ShareFetchRequest, ShareGroupHeartbeatRequest,
};
use kafka_protocol::protocol::StrBytes;
use klamm_security::tls::DevelopmentCertificates;
use tempfile::TempDir;

use super::{ALICE, login, tool, year};

const SECURED: [&str; 5] = ["--tls", "--user", ALICE, "--allow", "alice: all"];

/// Starts a node with this home directory, or returns what it logged.
fn spawn(home: &Path, node: &str, arguments: &[&str]) -> Result<Klamm, String> {
    let variables = vec![("XDG_DATA_HOME".to_owned(), home.display().to_string())];
    Klamm::spawn_with(&home.join(node), arguments, variables).map_err(|exit| exit.stderr)
}

fn scratch() -> TempDir {
    TempDir::new().expect("a temporary directory")
}

fn alice(home: &Path) -> String {
    login(&home.join("klamm-tls/ca.pem"), "PLAIN", "plain.PlainLoginModule")
}

#[test]
fn a_node_joins_with_the_secrets_of_the_cluster_and_stores_its_users_there() {
    let (home, other) = (scratch(), scratch());
    let first = spawn(home.path(), "1", &SECURED).expect("the first node");
    let join = ["--join", first.bootstrap(), "--override", "process.roles=broker"];
    let secrets = home.path().join("klamm-tls").display().to_string();
    let shared = ["--secrets-dir", secrets.as_str()];
    for (arguments, cause) in [
        (SECURED.to_vec(), "TLS"),
        ([&["--tls"], &shared[..]].concat(), "closed"),
        ([&SECURED[..3], &shared].concat(), "enforces ACLs, but this node would not"),
    ] {
        let log = spawn(other.path(), "2", &[&arguments[..], &join].concat()).expect_err("a refusal");
        assert!(log.contains(cause) && log.contains("a copy of its secrets directory"), "{log}");
    }

    let bob = alice(home.path()).replace("alice", "bob");
    let own = [&SECURED[..], &shared, &join].concat();
    let more = ["--user", "bob:bob-secret", "--allow", "bob: create t"];
    let mut second = spawn(other.path(), "2", &[&own[..], &more].concat()).expect("the second node");
    let (code, text) = tool("topics --create --topic t", first.bootstrap(), &bob, "");
    assert_eq!(code, Some(0), "{text}");
    second.terminate();
    let file = Path::new(&secrets).join("node-secret");
    let secret = fs::read_to_string(&file).expect("the node secret");
    fs::write(&file, "the secret of another cluster").expect("another secret");
    let log = spawn(other.path(), "2", &own).expect_err("a refusal");
    assert!(
        log.contains("Authentication failed") && log.contains("a copy of its secrets directory"),
        "{log}"
    );
    fs::write(&file, &secret).expect("the node secret again");
    let second = spawn(other.path(), "2", &own).expect("the second node again");
    assert!(tool("topics --list", first.bootstrap(), &bob, "").1.contains("Authentication failed"));
    let (_, acls) = tool("acls --list", first.bootstrap(), &alice(home.path()), "");
    assert!(acls.contains("User:alice") && !acls.contains("User:bob"), "{acls}");
    assert!(!(first.stderr() + &second.stderr()).contains(secret.trim()));
}

#[test]
fn a_new_broker_reaches_bootstrap_servers_with_the_security_of_controllers() {
    let home = scratch();
    let certificates =
        DevelopmentCertificates::make(home.path(), &["127.0.0.1".to_owned()], year()).expect("certificates");
    let keys = format!(
        "ssl.keystore.location={}\nssl.truststore.location={}\n",
        certificates.server.display(),
        certificates.authority.display()
    );
    let start = |node: &str, more: &str| {
        let file = home.path().join(format!("{node}.properties"));
        fs::write(&file, format!("{keys}{more}")).expect("a configuration file");
        spawn(home.path(), node, &["--config", &file.display().to_string()]).expect(node)
    };
    let controller = start(
        "controller",
        "process.roles=controller\ncontroller.listener.names=PLAINTEXT\nlistener.security.protocol.map=PLAINTEXT:SSL",
    );
    let more = format!(
        "process.roles=broker\nnode.id=2\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL\ncontroller.quorum.bootstrap.servers={}",
        controller.bootstrap()
    );
    assert!(start("broker", &more).stderr().contains("joining cluster"));
}

#[test]
fn users_of_a_file_authenticate_and_leftovers_are_named() {
    let home = scratch();
    let file = home.path().join("users");
    fs::write(&file, "alice:alice-secret\r\n\"jörg@example.com:1\":\" a,b;c \"\r\n").expect("a users file");
    let arguments =
        ["--tls", "--users-file", &file.display().to_string(), "--allow", "alice: all"].map(str::to_owned);
    let mut broker = spawn(home.path(), "1", &arguments.each_ref().map(String::as_str)).expect("a broker");
    let run = |line: &str, properties: &str| tool(line, broker.bootstrap(), properties, "");
    let (alice, done) = (alice(home.path()), Some(0));
    let other = alice.replace("alice-secret", " a,b;c ").replace("alice", "j\\u00f6rg@example.com:1");
    assert_eq!(run("topics --list", &other).0, done);
    let add =
        "configs --alter --entity-type users --entity-name carol --add-config SCRAM-SHA-512=[password=p]";
    assert_eq!(run(add, &alice).0, done);
    assert_eq!(run("acls --add --allow-principal User:carol --topic t --operation Read", &alice).0, done);
    broker.kill9();
    broker.restart();
    let log = broker.stderr();
    assert!(log.contains("[\"carol\"]") && log.contains("ALLOW User:carol READ TOPIC:LITERAL:t"), "{log}");
}

#[test]
fn dead_letters_are_written_although_the_first_user_may_not_write() {
    const REJECT: i8 = 3;
    let (home, text, patience) = (scratch(), StrBytes::from_static_str, Duration::from_secs(60));
    let arguments = [
        ["--user", "bob:b"],
        ["--user", ALICE],
        ["--allow", "alice: all"],
        ["--allow", "bob: read orders, group app"],
        ["--topic", "orders"],
        ["--topic", "dlq.orders:1:errors.deadletterqueue.group.enable=true"],
    ];
    let broker = spawn(home.path(), "1", arguments.as_flattened()).expect("a broker");
    let alice = alice(home.path()).replace("SASL_SSL", "SASL_PLAINTEXT").replace("ssl.truststore", "#");
    let run = |line: &str, input: &str| {
        let (code, output) = tool(line, broker.bootstrap(), &alice, input);
        assert_eq!(code, Some(0), "{line}: {output}");
        output
    };
    let keys = "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.orders";
    run(&format!("configs --alter --entity-type groups --entity-name app --add-config {keys}"), "");
    run("console-producer --topic orders", "unreadable\n");

    let mut bob = Connection::open(broker.bootstrap()).expect("a connection");
    bob.call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).expect("a handshake");
    bob.call(1, &SaslAuthenticateRequest::default().with_auth_bytes("\0bob\0b".into())).expect("a login");
    let topics = bob.call(12, &MetadataRequest::default().with_topics(None)).expect("metadata").topics;
    let heartbeat = ShareGroupHeartbeatRequest::default()
        .with_group_id(text("app").into())
        .with_member_id(text("AAAAAAAAAAAAAAAAAAAAAQ"))
        .with_subscribed_topic_names(Some(vec![text("orders").into()]));
    let mut epochs = 0..;
    let mut fetch = |bob: &mut Connection, acknowledged: Vec<AcknowledgementBatch>| {
        let partition = FetchPartition::default().with_acknowledgement_batches(acknowledged);
        let request = ShareFetchRequest::default()
            .with_group_id(Some(heartbeat.group_id.clone()))
            .with_member_id(Some(heartbeat.member_id.clone()))
            .with_share_session_epoch(epochs.next().expect("an epoch"))
            .with_max_wait_ms(100)
            .with_min_bytes(1)
            .with_max_records(1)
            .with_batch_size(1)
            .with_topics(vec![
                FetchTopic::default().with_topic_id(topics[0].topic_id).with_partitions(vec![partition]),
            ]);
        let topics = bob.call(1, &request).expect("a response").responses;
        topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|partition| !partition.acquired_records.is_empty())
    };
    until("the record", patience, || {
        bob.call(1, &FindCoordinatorRequest::default().with_key(text("app"))).expect("a response");
        bob.call(1, &heartbeat).expect("a response");
        fetch(&mut bob, Vec::new()).then_some(())
    });
    fetch(&mut bob, vec![AcknowledgementBatch::default().with_acknowledge_types(vec![REJECT])]);
    until("the dead letter", patience, || {
        (run("get-offsets --topic dlq.orders", "") == "dlq.orders:0:1\n").then_some(())
    });
}

#[test]
fn the_start_logs_the_protection_of_each_listener() {
    let home = scratch();
    let secured = spawn(home.path(), "1", &SECURED).expect("a broker").stderr();
    let line = "protocol=SASL_SSL mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512 client_certificates=none acls=enforced";
    assert!(secured.contains(line) && !secured.contains("unauthenticated"), "{secured}");
    let jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
                org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"b\";";
    let arguments = [
        ["--listen", "SASL_PLAINTEXT://127.0.0.1:0"],
        ["--listen", "0.0.0.0:0"],
        [
            "--override",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PLAINTEXT2:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        ],
        ["--override", "sasl.enabled.mechanisms=PLAIN"],
        ["--override", jaas],
    ];
    let mixed = spawn(home.path(), "2", arguments.as_flattened()).expect("a broker").stderr();
    let warnings: Vec<&str> = mixed.lines().filter(|line| line.contains("unauthenticated")).collect();
    assert!(
        warnings.len() == 1 && warnings[0].contains("WARN") && warnings[0].contains("PLAINTEXT2"),
        "{mixed}"
    );
}

#[test]
fn stored_client_certificates_are_logged_and_not_lost_by_renaming() {
    let home = scratch();
    let start = |more: &[&str]| spawn(home.path(), "1", &[&["--tls"], more].concat());
    let mut broker = start(&[]).expect("a broker");
    let authority = home.path().join("klamm-tls/ca.pem");
    let client = format!("security.protocol=SSL\nssl.truststore.location={}", authority.display());
    let line = "configs --alter --entity-type brokers --entity-name 1 --add-config listener.name.ssl.ssl.client.auth=required,\
                listener.name.ssl.ssl.cipher.suites=TLS_AES_256_GCM_SHA384";
    let (code, text) = tool(line, broker.bootstrap(), &client, "");
    assert_eq!(code, Some(0), "{text}");
    until("the change", Duration::from_secs(60), || {
        broker.stderr().contains("client_certificates=required").then_some(())
    });
    broker.terminate();

    let log = start(&["--override", "ssl.enabled.protocols=TLSv1.2"]).expect("a broker").stderr();
    assert!(
        log.contains("no listed suite") && log.contains("client_certificates=required acls=off"),
        "{log}"
    );
    let log = start(&["--user", ALICE]).expect_err("a refusal");
    assert!(log.contains("clients of listener SASL_SSL would need no certificate"), "{log}");
    start(&["--user", ALICE, "--override", "listener.name.ssl.ssl.client.auth=none"]).expect("a broker");
    let log = start(&["--user", ALICE]).expect("a broker").stderr();
    assert!(log.contains("stored TLS key has no effect"), "{log}");
}

#[test]
fn data_is_private_in_a_new_directory_and_in_a_volume() {
    let home = scratch();
    let mode = |path: &Path| fs::metadata(path).expect("an entry").permissions().mode() & 0o777;
    assert_eq!(mode(spawn(home.path(), "new", &[]).expect("a broker").data_dir()), 0o700);
    let volume = home.path().join("volume");
    fs::create_dir(&volume)
        .and_then(|()| fs::set_permissions(&volume, fs::Permissions::from_mode(0o775)))
        .expect("a volume");
    let secrets = volume.join("klamm-tls");
    let arguments = [&SECURED[..], &["--secrets-dir", secrets.to_str().expect("a path in UTF-8")]].concat();
    spawn(home.path(), "volume", &arguments).expect("a broker").terminate();
    assert_eq!(mode(&volume), 0o775);
    let entries =
        [&volume, &secrets].into_iter().flat_map(|directory| fs::read_dir(directory).expect("a directory"));
    for path in entries.map(|entry| entry.expect("an entry").path()) {
        let is_public = path == secrets || path.ends_with("ca.pem") || path.ends_with("last-commit");
        assert!(is_public || mode(&path) & 0o077 == 0, "{} has mode {:o}", path.display(), mode(&path));
    }
}
