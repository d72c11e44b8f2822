//! Request versions that Kafka 4 removed (KIP-896). Requests and responses are spelled out by the schemas of Kafka 3.9.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::EnvelopeRequest;
use klamm_base::clock::Clock;
use klamm_protocol::removed::{Translation, has_old_messages};
use klamm_server::api::advertised;
use protocol_tests::server::{Client, SecuredServer, Server, batch};

/// Encodes fields that are separated by spaces: `b1`, `h1`, `i1` and `q1` have 1, 2, 4 and 8 bytes, and `'a` is a string.
fn fields(text: &str) -> Bytes {
    let mut bytes = BytesMut::new();
    for field in text.split_whitespace() {
        match field.split_at(1) {
            ("'", string) => {
                bytes.put_i16(string.len().try_into().unwrap());
                bytes.put_slice(string.as_bytes());
            }
            (kind, number) => bytes.put_int(number.parse().unwrap(), 1 << "bhiq".find(kind).unwrap()),
        }
    }
    bytes.freeze()
}

/// Returns the body of the response; `None` if the connection is closed.
pub(super) async fn call(client: &mut Client, key: i16, version: i16, body: &str) -> Option<Bytes> {
    client.send_frame(&fields(&format!("h{key} h{version} i7 'sarama {body}"))).await;
    let mut frame = client.receive_frame().await?;
    assert_eq!(frame.get_i32(), 7);
    Some(frame)
}

async fn check(client: &mut Client, exchanges: &[(i16, i16, &str, &str)]) {
    for (key, version, request, response) in exchanges {
        let answer = call(client, *key, *version, request).await;
        assert_eq!(answer, Some(fields(response)), "API {key} version {version}: {request}");
    }
}

#[test]
fn exactly_the_advertised_old_versions_are_translated() {
    for api in advertised() {
        for version in (-1..=api.max + 1).filter(|version| !has_old_messages(api.key, *version)) {
            let expected = (api.min..api.served_from).contains(&version).then_some(api.served_from);
            let current = Translation::of(api.key, version).map(|translation| translation.current);
            assert_eq!(current, expected, "{} version {version}", api.name);
        }
    }
}

#[tokio::test]
async fn topics_and_offsets_are_served_in_removed_versions() {
    let server = Server::with(&[("offsets.topic.num.partitions", "1")]).await;
    let mut client = server.connect().await;
    let topic = client.create_topic_named("t".to_owned(), 1, &[("retention.ms", "-1")]).await;
    client.produce(3, &topic, 0, Some(batch(&["a", "b"]))).await;
    let uncommitted = fields("i1 't i1 i0 q-1 ' h0");
    // OffsetFetch creates the coordinator, which then loads.
    while call(&mut client, 9, 1, "'g i1 't i1 i0").await.unwrap() != uncommitted {}
    let exchanges = [
        (2, 0, "i-1 i1 't i2 i0 q-1 i1 i9 q-1 i1", "i1 't i2 i0 h0 i1 q2 i9 h3 i0"),
        (2, 0, "i-1 i1 't i1 i0 q-2 i10", "i1 't i1 i0 h0 i1 q0"),
        (8, 1, "'g i-1 ' i1 't i1 i0 q1 q-1 'note", "i1 't i1 i0 h0"),
        (8, 1, "'g i5 'stranger i1 't i1 i0 q2 q-1 '", "i1 't i1 i0 h25"),
        (9, 0, "'g i1 't i1 i0", "i1 't i1 i0 q1 'note h0"),
        (8, 0, "'g i1 't i1 i0 q2 h-1", "i1 't i1 i0 h0"),
        (9, 1, "'g i1 't i1 i0", "i1 't i1 i0 q2 ' h0"),
        (23, 0, "i1 't i1 i0 i0", "i1 't i1 h0 i0 q2"),
        (23, 1, "i1 't i1 i0 i0", "i1 't i1 h0 i0 i0 q2"),
        // The first request only validates.
        (19, 1, "i1 'u i1 h1 i0 i0 i60000 b1", "i1 'u h0 h-1"),
        (19, 0, "i1 'u i1 h1 i0 i0 i60000", "i1 'u h0"),
        (19, 0, "i1 'u i1 h1 i0 i0 i60000", "i1 'u h36"),
        (20, 0, "i1 'u i60000", "i1 'u h0"),
    ];
    check(&mut client, &exchanges).await;
    let described = call(&mut client, 32, 0, "i1 b2 't i1 'retention.ms").await.unwrap();
    assert!(described.ends_with(&fields("b2 't i1 'retention.ms '-1 b0 b0 b0")), "{described:?}");

    // A broker of Kafka 3 forwards the version that its client sent.
    let envelope = EnvelopeRequest::default()
        .with_request_data(fields("h20 h0 i7 'sarama i1 't i60000"))
        .with_request_principal(Some(Bytes::from_static(b"\0\0\x05User\x0aANONYMOUS\0\0")))
        .with_client_host_address(Bytes::from_static(&[127, 0, 0, 1]));
    assert_eq!(client.call(0, &envelope).await.response_data, Some(fields("i7 i1 't h0")));

    for invalid in ["'g", "'g i-1 ' i2147483647", "'g i-1 ' i-1"] {
        assert_eq!(call(&mut server.connect().await, 8, 1, invalid).await, None, "{invalid}");
    }
    server.stop().await;
}

#[tokio::test]
async fn removed_versions_are_authorized_and_know_only_literal_acls() {
    let secured = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let denied = [
        (8, 1, "'g i-1 ' i1 't i1 i0 q1 q-1 '", "i1 't i1 i0 h30"),
        (2, 0, "i-1 i1 't i1 i0 q-1 i1", "i1 't i1 i0 h29 i0"),
        (20, 0, "i1 't i60000", "i1 't h29"),
    ];
    check(&mut secured.connect_as("alice").await, &denied).await;

    let mut admin = secured.connect_as_admin().await;
    call(&mut admin, 30, 0, "i1 b2 'literal 'User:a '* b3 b3").await.unwrap();
    call(&mut admin, 30, 1, "i1 b2 'prefix b4 'User:a '* b3 b3").await.unwrap();
    for (key, version, any, end) in [
        (29, 0, "b1 h-1 h-1 h-1 b1 b1", "i1 b2 'literal i1 'User:a '* b3 b3"),
        (31, 0, "i1 b1 h-1 h-1 h-1 b1 b1", "b2 'literal 'User:a '* b3 b3"),
        (29, 1, "b1 h-1 b1 h-1 h-1 b1 b1", "i1 b2 'prefix b4 i1 'User:a '* b3 b3"),
    ] {
        let answer = call(&mut admin, key, version, any).await.unwrap();
        assert!(answer.ends_with(&fields(end)), "API {key} version {version}: {answer:?}");
    }
    secured.server.stop().await;
}
