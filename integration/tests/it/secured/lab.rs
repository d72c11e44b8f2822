//! `--lab` and `--seed` with TLS, users and ACLs, and the impersonation that carries a user to other brokers.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use integration::wire::Connection;
use integration::{Klamm, until};
use kafka_protocol::messages::{
    ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use tempfile::TempDir;

use super::{ALICE, login, tool};

const PATIENCE: Duration = Duration::from_secs(60);
/// `bob:bob-secret` for basic authentication.
const BOB: Option<&str> = Some("Ym9iOmJvYi1zZWNyZXQ=");
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const INVALID_REQUEST: i16 = 42;

const SEED: &str = "\
topics:
  open: { partitions: 3, replication_factor: 1, records: [{ partition: 0, value: a }, { partition: 1, value: b }, { partition: 2, value: c }] }
  secret: { partitions: 3, replication_factor: 1, records: [{ partition: 0, value: a }, { partition: 1, value: b }, { partition: 2, value: c }] }
groups:
  bob-0: { open: end }
  bob-1: { open: end }
  bob-2: { open: end }
  eve: { open: end }
users: { bob: bob-secret }
acls: ['bob: read open, write open, group bob-*']
";

fn spawn(home: &Path, node: &str, arguments: &[&str]) -> Klamm {
    let variables = vec![("XDG_DATA_HOME".to_owned(), home.display().to_string())];
    let arguments = [arguments, &["--override=klamm.http.trust.loopback=true"]].concat();
    Klamm::spawn_with(&home.join(node), &arguments, variables)
        .unwrap_or_else(|exit| panic!("{}", exit.stderr))
}

/// Calls a route of the cluster `main`. With credentials the request names a host, so that it counts as remote.
fn call(node: &Klamm, credentials: Option<&str>, request: &str, body: &str) -> (u16, String) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let sender = credentials.map_or_else(
        || "Host: localhost".to_owned(),
        |credentials| format!("Host: broker\r\nAuthorization: Basic {credentials}"),
    );
    let mut stream =
        TcpStream::connect(node.admin_url().trim_start_matches("http://")).expect("the HTTP port");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let head = format!("{method} /lab/clusters/main/{path} HTTP/1.1\r\n{sender}\r\nConnection: close");
    write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).expect("a request");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    (head[9..12].parse().expect("a status"), body.to_owned())
}

#[track_caller]
fn assert_status((status, body): (u16, String), expected: u16) -> String {
    assert_eq!(status, expected, "{body}");
    body
}

#[track_caller]
fn assert_denied((status, body): (u16, String)) {
    assert!(status >= 400 && body.to_lowercase().contains("authoriz"), "{status} {body}");
}

#[test]
fn the_seed_and_the_lab_reach_three_secured_nodes_with_the_permissions_of_their_caller() {
    let home = TempDir::new().expect("a temporary directory");
    let seed = home.path().join("seed.yaml");
    fs::write(&seed, SEED).expect("a seed file");
    let secured =
        ["--tls", "--user", ALICE, "--allow", "alice: all", "--override", "offsets.topic.num.partitions=3"];
    let first = spawn(home.path(), "1", &secured);
    let joining =
        [&secured[..], &["--join", first.bootstrap(), "--override", "process.roles=broker"]].concat();
    let second = spawn(home.path(), "2", &joining);
    let node =
        spawn(home.path(), "3", &[&joining[..], &["--lab", "--seed", &seed.display().to_string()]].concat());
    let alice = login(&home.path().join("klamm-tls/ca.pem"), "PLAIN", "plain.PlainLoginModule");
    let run = |line: &str| {
        let (code, output) = tool(line, first.bootstrap(), &alice, "");
        assert_eq!(code, Some(0), "{line}: {output}");
        output
    };
    for topic in ["open", "__consumer_offsets"] {
        let described = run(&format!("topics --describe --topic {topic}"));
        let leaders = described.split("Leader: ").skip(1).filter_map(|rest| rest.split_whitespace().next());
        assert_eq!(leaders.collect::<std::collections::BTreeSet<_>>().len(), 3, "{described}");
    }

    // Over loopback the lab acts as the node.
    assert_status(call(&node, None, "POST wait", "topic secret has exactly 3 records"), 204);
    assert_status(call(&node, None, "POST wait", "group eve has no lag"), 204);

    let may_use_lab = || Some(call(&node, BOB, "GET faults", "").0);
    until("the login of bob", PATIENCE, || may_use_lab().filter(|status| *status == 403));
    run("acls --add --allow-principal User:bob --cluster --operation All");
    until("the ACL of bob", PATIENCE, || may_use_lab().filter(|status| *status == 200));
    for group in ["bob-0", "bob-1", "bob-2"] {
        assert_status(call(&node, BOB, "POST wait", &format!("group {group} has no lag")), 204);
    }
    assert_eq!(
        assert_status(call(&node, BOB, "GET topics/open/records", ""), 200).matches("offset").count(),
        3
    );
    assert_denied(call(&node, BOB, "GET topics/secret/records", ""));
    assert_denied(call(&node, BOB, "POST wait?timeout=1s", "group eve has no lag"));

    // With DESCRIBE, only the leaders can deny these.
    run("acls --add --allow-principal User:bob --topic secret --operation Describe");
    assert_status(call(&node, BOB, "POST wait", "topic secret has at least 3 records"), 204);
    for partition in 0..3 {
        let event = format!("delete-records topic=secret partition={partition} before=1");
        assert_denied(call(&node, BOB, "POST events", &event));
    }
    for leader in [&first, &second, &node] {
        let denied =
            integration::http::get(&format!("{}/denied", leader.admin_url())).expect("the denials").body;
        assert!(denied.contains("User:bob") && denied.contains("DeleteRecords"), "{denied}");
    }

    // The event of a rule has the permissions of the user who added the rule.
    let rule = "Metadata client=trigger event='delete-records topic=secret before=1'";
    assert_status(call(&node, BOB, "POST faults", rule), 201);
    assert_eq!(tool("topics --list", node.bootstrap(), &format!("{alice}client.id=trigger"), "").0, Some(0));
    assert_denied(call(&node, BOB, "GET faults/1/hits?atleast=1", ""));
    assert_status(call(&node, None, "POST wait", "topic secret has exactly 3 records"), 204);

    let records = r#"{"records": [{"partition": 0}, {"partition": 1}, {"partition": 2}]}"#;
    assert_status(call(&node, BOB, "POST topics/open/records", records), 204);
    assert_status(call(&node, BOB, "POST wait", "topic open has exactly 6 records"), 204);
    assert_status(call(&node, None, "POST events", "recreate-topic topic=secret"), 204);
    assert_status(call(&node, None, "POST wait", "topic secret has exactly 0 records"), 204);
}

fn authenticated(broker: &Klamm, user: &str, password: &str) -> Connection {
    let mut connection = Connection::open(broker.bootstrap()).expect("a connection");
    connection.call(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into())).expect("a handshake");
    let login = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{user}\0{password}").into());
    assert_eq!(connection.call(1, &login).expect("a login").error_code, 0);
    connection
}

/// Asks to act as a user. Returns the error code, and whether the response confirms it.
fn impersonate(connection: &mut Connection, field: &'static str) -> (i16, bool) {
    const TAG: i32 = 0x6b6c;
    let text = StrBytes::from_static_str;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(text("test"))
        .with_client_software_version(text("1"))
        .with_unknown_tagged_field(TAG, field.into());
    let response = connection.call(3, &request).expect("a response");
    (response.error_code, response.unknown_tagged_fields.contains_key(&TAG))
}

#[test]
fn only_an_authenticated_super_user_can_impersonate_and_only_once() {
    let home = TempDir::new().expect("a temporary directory");
    let arguments = [
        ["--user", ALICE],
        ["--user", "root:root-secret"],
        ["--allow", "alice: all"],
        ["--allow", "bob: read open"],
        ["--override", "super.users=User:root;User:ANONYMOUS"],
        ["--topic", "open"],
        ["--topic", "secret"],
    ];
    let broker = spawn(home.path(), "1", arguments.as_flattened());
    let connect = || Connection::open(broker.bootstrap()).expect("a connection");
    let log_in = |user: &str| authenticated(&broker, user, &format!("{user}-secret"));
    let topics = |connection: &mut Connection| {
        connection.call(12, &MetadataRequest::default().with_topics(None)).expect("the metadata").topics.len()
    };
    let refused = (CLUSTER_AUTHORIZATION_FAILED, false);
    assert_eq!(impersonate(&mut connect(), "127.0.0.1 User:root"), refused);
    // ALL on the cluster includes CLUSTER_ACTION, which is not enough.
    assert_eq!(impersonate(&mut log_in("alice"), "127.0.0.1 User:root"), refused);

    let mut root = log_in("root");
    assert_eq!(impersonate(&mut root, "bob"), (INVALID_REQUEST, false));
    assert_eq!(topics(&mut root), 2);
    assert_eq!(impersonate(&mut root, "127.0.0.1 User:bob"), (0, true));
    assert_eq!(topics(&mut root), 1, "the decisions for root must not be reused");
    assert_eq!(impersonate(&mut root, "127.0.0.1 User:root"), refused);
    assert_eq!(topics(&mut root), 1);
}

/// During a rolling restart that turns ACLs on, the controller would authorize forwarded requests as the claimed user.
#[test]
fn without_an_authorizer_only_nodes_can_impersonate() {
    let home = TempDir::new().expect("a temporary directory");
    let broker = spawn(home.path(), "1", &["--user", ALICE]);
    let mut alice = authenticated(&broker, "alice", "alice-secret");
    assert_eq!(impersonate(&mut alice, "127.0.0.1 User:__klamm_node"), (CLUSTER_AUTHORIZATION_FAILED, false));

    let secret = fs::read_to_string(home.path().join("klamm-tls/node-secret")).expect("the node secret");
    let mut node = authenticated(&broker, "__klamm_node", secret.trim());
    assert_eq!(impersonate(&mut node, "127.0.0.1 User:alice"), (0, true));
}
