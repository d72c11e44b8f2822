//! The request log, as the console gets it.

use kafka_protocol::messages::create_acls_request::AclCreation;

use super::connections::{frame, send};
use super::*;
use crate::tests::cluster::{Cluster, eventually};
use klamm_activity::CONSOLE_CLIENT_ID;
use klamm_activity::requests::{LoggedRequest, RequestFilter, RequestKinds, RequestReport};
use klamm_client::admin::nodes::activity;
use klamm_config::listener::{Listener, ListenerKind, SecurityProtocol};
use klamm_protocol::messages::CreateAclsRequest;
use klamm_security::acl::{CLUSTER, Operation, ResourceType};
use klamm_security::principal::Principal;

async fn follow(client: &Client, node: NodeId) -> Option<RequestReport> {
    let filter = RequestFilter { kinds: RequestKinds::All, ..RequestFilter::default() };
    let query = Query { requests: Some(filter), ..Query::default() };
    activity(client, node, &query).await.unwrap().unwrap().requests
}

/// The requests so far, oldest first, without the ApiVersions of new connections.
async fn logged(node: &Single) -> Vec<LoggedRequest> {
    let console = node.broker.node().client(Caller::Node, CONSOLE_CLIENT_ID).await.unwrap();
    let requests = follow(&console, 1).await.unwrap().requests;
    requests.into_iter().rev().filter(|request| request.api != "ApiVersions").collect()
}

fn line(request: &LoggedRequest) -> String {
    let errors: Vec<String> = request.errors.iter().map(ToString::to_string).collect();
    let idle = if request.is_idle { "idle" } else { "" };
    format!("{}|{}|{}|{}{idle}", request.api, request.about, request.detail, errors.join(", "))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_recorded_from_the_first_query_on() {
    let node = Single::start(&[("message.max.bytes", "2000")], |_| {}).await;
    node.call(produce("orders", batch(1)), 12).await;
    assert_eq!(logged(&node).await, []);

    let mut by_id = produce("", batch(1));
    by_id.topic_data[0].topic_id = node.broker.handles.metadata.image().topics.get("orders").unwrap().id;
    node.call(by_id, 13).await;
    let mut mixed = produce("orders", batch(1));
    let absent = PartitionProduceData::default().with_index(7).with_records(Some(batch(1)));
    mixed.topic_data[0].partition_data.push(absent);
    node.call(mixed, 12).await;
    node.call(produce("orders", batch(3_000)), 12).await;
    for offset in [0, 3, 9] {
        node.call(fetch("orders", offset), 12).await;
    }
    node.call(MetadataRequest::default().with_topics(None), 12).await;

    let requests = logged(&node).await;
    let expected = [
        "Produce|orders-0|1 record, acks=all|",
        "Produce|orders-0, orders-7|2 records, acks=all|UNKNOWN_TOPIC_OR_PARTITION (orders-7)",
        "Produce|orders-0|1 record, acks=all|MESSAGE_TOO_LARGE (orders-0)",
        "Fetch|orders-0||",
        "Fetch|orders-0||idle",
        "Fetch|orders-0||OFFSET_OUT_OF_RANGE (orders-0)",
        "Metadata|orders|all topics|",
    ];
    assert_eq!(requests.iter().map(line).collect::<Vec<_>>(), expected);
    let large = &requests[2];
    assert_eq!((&*large.client_id, &*large.principal, large.version), ("app", "User:ANONYMOUS", 12));
    assert!(large.cause.contains("2000") && large.request_bytes > 3_000 && large.took_us > 0, "{large:?}");
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_record_of_a_huge_request_is_small() {
    let node = Single::start(&[], |_| {}).await;
    logged(&node).await;

    let topic =
        |number: u32| MetadataRequestTopic::default().with_name(Some(text(&format!("{number:0>300}\n"))));
    let request = metadata("", false).with_topics(Some((0..10_000).map(topic).collect()));
    call(&peer(node.broker.kafka_addr(), &"x\n".repeat(10_000)), request, 12).await;

    let request = logged(&node).await.remove(0);
    assert!(request.about.ends_with(", and 9995 more"), "{request:?}");
    assert!(request.errors[0].about.ends_with(", and 9999 more"), "{request:?}");
    let json = serde_json::to_string(&request).unwrap();
    assert!(json.len() < 4_000 && !json.contains("\\n"), "{json}");
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_connection_has_one_record_and_no_secret() {
    let node = Single::start(&[("sasl.enabled.mechanisms", "PLAIN")], |settings| {
        settings.users = vec![("alice".to_owned(), "hunter2".to_owned())];
        let protocol = SecurityProtocol::SaslPlaintext;
        let name = protocol.name().to_owned();
        let listener =
            Listener { name, kind: ListenerKind::Broker, protocol, ..settings.listeners[0].clone() };
        settings.listeners.push(listener);
    })
    .await;
    let [plain, sasl] = node.broker.kafka[..] else { panic!("two listeners") };
    logged(&node).await;

    let handshake = frame(17, 1, "app", b"\0\x05PLAIN");
    // No transaction, acks=0, a timeout, and partition 0 of the topic `x` without records.
    let unacknowledged = b"\xff\xff\0\0\0\0\0\x01\0\0\0\x01\0\x01x\0\0\0\x01\0\0\0\0\xff\xff\xff\xff";
    send(plain, b"\x16\x03\x01\x02\0").await;
    send(plain, &frame(0, 2, "old", &[])).await;
    send(plain, &frame(3, 1, "app", &[0xff])).await;
    send(plain, &frame(0, 3, "app", unacknowledged)).await;
    send(sasl, &frame(3, 0, "app", &[0; 4])).await;
    send(sasl, &[handshake.clone(), frame(36, 0, "app", b"\0\0\0\x0e\0alice\0hunter3")].concat()).await;
    send(sasl, &[handshake, frame(36, 0, "app", b"\0\0\0\x0e\0alice\0hunter2")].concat()).await;

    // A connection is closed before its failure is noted.
    node.refusal("UNEXPECTED_TLS", &[]).await;
    node.refusal("UNSUPPORTED_VERSION", &[]).await;
    let requests = logged(&node).await;
    let mut lines: Vec<String> = requests.iter().map(line).collect();
    lines.sort();
    let expected = [
        "Metadata|||INVALID_REQUEST",
        "Metadata|||SASL_REQUIRED",
        "Produce|x-0|0 records, acks=0|UNKNOWN_TOPIC_OR_PARTITION (x-0), CONNECTION_CLOSED",
        "SaslAuthenticate|||",
        "SaslAuthenticate|||SASL_AUTHENTICATION_FAILED",
        "SaslHandshake|||",
        "SaslHandshake|||",
        "|||UNEXPECTED_TLS",
        "|||UNSUPPORTED_VERSION",
    ];
    assert_eq!(lines, expected);
    assert_eq!(requests.iter().filter(|request| request.principal == "User:alice").count(), 1);
    assert!(!format!("{requests:?}").contains("hunter"), "{requests:?}");
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn following_needs_describe_and_other_users_need_alter() {
    let config = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
        ("broker.session.timeout.ms", "60000"),
    ];
    let cluster = Cluster::three(&config).await;
    let client = async |user: &str, client_id: &str| {
        let caller = Caller::User { principal: Principal::user(user), host: "192.0.2.1".parse().unwrap() };
        cluster.nodes[&1].broker.node().client(caller, client_id).await.unwrap()
    };
    let admin = client("admin", CONSOLE_CLIENT_ID).await;
    let bob = client("bob", CONSOLE_CLIENT_ID).await;
    let bob_app = client("bob", "of-bob").await;
    let eve_app = client("eve", "of-eve").await;

    assert_eq!(follow(&bob, 2).await, None);
    eve_app.ask_node(2, metadata("unrecorded", false)).await.unwrap();

    let describe = AclCreation::default()
        .with_resource_type(ResourceType::Cluster.code())
        .with_resource_name(text(CLUSTER))
        .with_resource_pattern_type(3)
        .with_principal(text("User:bob"))
        .with_host(text("*"))
        .with_operation(Operation::Describe.code())
        .with_permission_type(3);
    admin.ask_controller(CreateAclsRequest::default().with_creations(vec![describe])).await.unwrap();
    // The topic follows the ACL in the metadata log.
    cluster.create(&[2, 1, 3], &[]).await;
    let handles = &cluster.nodes[&2].broker.handles;
    eventually("node 2 has the topic", || handles.metadata.image().topics.get("t").is_some()).await;
    follow(&bob, 2).await.unwrap();

    let id = cluster.image().topics.get("t").unwrap().id;
    let by_id = MetadataRequestTopic::default().with_name(None).with_topic_id(id);
    bob_app.ask_node(2, metadata("a", false)).await.unwrap();
    bob_app.ask_node(2, MetadataRequest::default().with_topics(Some(vec![by_id]))).await.unwrap();
    eve_app.ask_node(2, metadata("b", false)).await.unwrap();

    let seen = async |viewer: &Client| -> Vec<String> {
        let requests = follow(viewer, 2).await.unwrap().requests.into_iter().rev();
        let failed = requests.filter(|request| !request.errors.is_empty());
        failed.map(|request| format!("{} {}", request.client_id, request.about)).collect()
    };
    assert_eq!(seen(&admin).await, ["of-bob a", "of-bob t", "of-eve b"]);
    assert_eq!(seen(&bob).await, ["of-bob a"], "bob knows only the id of t");
    let all = follow(&admin, 2).await.unwrap().requests;
    assert!(all.iter().all(|request| request.client_id.starts_with("of-")), "{all:?}");
    cluster.stop_all().await;
}
