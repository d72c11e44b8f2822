//! Clients, connections that are closed without a response, and wrong advertised addresses.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;
use crate::tests::cluster::eventually;
use klamm_activity::CONSOLE_CLIENT_ID;
use klamm_config::listener::{Listener, ListenerKind, SecurityProtocol};
use klamm_protocol::messages::AlterClientQuotasRequest;
use klamm_security::tls::DevelopmentCertificates;

/// Request with a header of version 1.
pub(super) fn frame(key: i16, version: i16, client_id: &str, body: &[u8]) -> Vec<u8> {
    let length = i16::try_from(client_id.len()).unwrap();
    let header = [key, version, 0, 1, length].map(i16::to_be_bytes).concat();
    let request = [&header, client_id.as_bytes(), body].concat();
    [&u32::try_from(request.len()).unwrap().to_be_bytes(), &request[..]].concat()
}

/// Sends bytes, and waits until the broker has closed the connection.
pub(super) async fn send(address: SocketAddr, bytes: &[u8]) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    stream.shutdown().await.unwrap();
    let _ = stream.read_to_end(&mut Vec::new()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_that_get_no_response_are_explained() {
    let directory = tempfile::tempdir().unwrap();
    let year = 1970 + i32::try_from(Clock::system().now_ms() / 31_557_600_000).unwrap();
    let files = DevelopmentCertificates::make(directory.path(), &["localhost".to_owned()], year).unwrap();
    let config = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", files.server.to_str().unwrap()),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("socket.request.max.bytes", "100000"),
    ];
    let node = Single::start(&config, |settings| {
        settings.users = vec![("alice".to_owned(), "secret".to_owned())];
        for protocol in [SecurityProtocol::SaslPlaintext, SecurityProtocol::Ssl] {
            let (name, kind) = (protocol.name().to_owned(), ListenerKind::Broker);
            settings.listeners.push(Listener { name, kind, protocol, ..settings.listeners[0].clone() });
        }
    })
    .await;
    let [plain, sasl, tls] = node.broker.kafka[..] else { panic!("three listeners") };
    let all_topics = frame(3, 0, "app", &[0; 4]);
    let login =
        [frame(17, 1, "app", b"\0\x05PLAIN"), frame(36, 0, "app", b"\0\0\0\x0e\0alice\0hunter2")].concat();
    let cases: [(_, &[u8], _, _); 11] = [
        (plain, b"\x16\x03\x01\x02\0", "UNEXPECTED_TLS", "security.protocol=PLAINTEXT"),
        (plain, b"GET / HTTP/1.1\r\n\r\n", "UNEXPECTED_HTTP", "--admin-listen"),
        (plain, &200_000_i32.to_be_bytes(), "REQUEST_TOO_LARGE", "is 100000"),
        (plain, &frame(1, 0, "old", &[]), "UNSUPPORTED_VERSION", "version 0 of Fetch"),
        (plain, &frame(0, 2, "old", &[]), "UNSUPPORTED_VERSION", "api_version in kafka-python"),
        (plain, &frame(3, 1, "app", &[0xff]), "INVALID_REQUEST", "Kafka client"),
        (plain, &frame(17, 1, "app", b"\0\x05PLAIN"), "ILLEGAL_SASL_STATE", "expects no login"),
        (tls, &all_topics, "TLS_REQUIRED", "security.protocol=SSL"),
        (sasl, &all_topics, "SASL_REQUIRED", "security.protocol=SASL_PLAINTEXT"),
        (sasl, &frame(17, 1, "app", b"\0\x04NONE"), "UNSUPPORTED_SASL_MECHANISM", "(PLAIN)"),
        (sasl, &login, "SASL_AUTHENTICATION_FAILED", "PLAIN as alice"),
    ];
    for (address, bytes, error, part) in cases {
        send(address, bytes).await;
        let refusal = node.refusal(error, &[part]).await;
        assert_eq!(refusal.principal.is_empty(), refusal.api.is_empty(), "{refusal:?}");
        assert!(!refusal.cause.contains("hunter2"), "{refusal:?}");
    }
    assert_eq!(node.refusal("SASL_REQUIRED", &[]).await.client_id, "app");

    let unknown_topic = frame(3, 4, CONSOLE_CLIENT_ID, b"\0\0\0\x01\0\x01x\0");
    send(plain, &unknown_topic).await;
    assert_eq!(node.refusal("UNKNOWN_TOPIC_OR_PARTITION", &[]).await.client_id, CONSOLE_CLIENT_ID);
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_above_the_limit_is_a_refusal() {
    let node = Single::start(&[("max.connections.per.ip", "1")], |_| {}).await;
    node.call(metadata("orders", false), 12).await;
    let _second = TcpStream::connect(node.broker.kafka_addr()).await.unwrap();
    node.refusal("TOO_MANY_CONNECTIONS", &["max.connections.per.ip"]).await;
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_are_listed_with_their_rates_and_throttling_while_they_are_connected() {
    let node = Single::start(&[], |_| {}).await;
    let entity =
        EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text("app")));
    let rate = OpData::default().with_key(text("producer_byte_rate")).with_value(100.0);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![rate]);
    let console = peer(node.broker.kafka_addr(), CONSOLE_CLIENT_ID);
    call(&console, AlterClientQuotasRequest::default().with_entries(vec![entry]), 1).await;
    eventually("the quota applies", || node.broker.handles.quotas.clients.is_active()).await;
    let second = peer(node.broker.kafka_addr(), "app");
    call(&second, metadata("orders", false), 12).await;
    let throttle_ms = node.call(produce("orders", batch(20_000)), 12).await.throttle_time_ms;

    let report = node.report().await;
    let [client] = &report.clients[..] else { panic!("{report:?}") };
    assert_eq!(
        (&*client.client_id, &*client.software, &*client.listener, client.connections),
        ("app", "klamm", "PLAINTEXT", 2)
    );
    assert!(
        client.bytes_in_per_second > client.bytes_out_per_second && client.requests_per_second > 0.0,
        "{client:?}"
    );
    let throttle = client.throttle.as_ref().unwrap();
    assert_eq!((&*throttle.quota, throttle.time_ms), ("producer_byte_rate", throttle_ms));
    drop(second);
    node.report_with(|report| report.clients[0].connections == 1).await;
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_never_arrives_at_the_advertised_address_is_reported() {
    let node = Single::start(&[], |settings| {
        let advertised = Some(("kafka.invalid".to_owned(), 29_092));
        let (name, kind) = ("OUT".to_owned(), ListenerKind::Broker);
        settings.listeners.push(Listener { name, kind, advertised, ..settings.listeners[0].clone() });
    })
    .await;
    let (outside, addresses) = (node.broker.kafka[1], &node.broker.handles.activity.addresses);
    let later = || addresses.lock().entries(Clock::system().now_ms() + 60_000).len();
    let (stuck, lister) = (peer(outside, "stuck"), peer(outside, "lister"));
    node.call(metadata("orders", false), 12).await;
    call(&lister, MetadataRequest::default().with_topics(None), 12).await;
    assert_eq!(later(), 0);
    call(&lister, metadata("orders", false), 12).await;
    drop(lister);
    eventually("the client that left is not waited for", || later() == 0).await;
    call(&stuck, metadata("orders", false), 12).await;
    let parts = [&outside.to_string(), "kafka.invalid:29092", "probably", "listener OUT"];
    let refusal = node.refusal("UNREACHABLE_ADVERTISED_ADDRESS", &parts).await;
    assert_eq!((&*refusal.client_id, refusal.topic.as_deref()), ("stuck", Some("orders")));
    call(&peer(outside, "stuck"), fetch("orders", 0), 12).await;
    assert_eq!(node.report().await.refusals, []);
    node.broker.end().await;
}
