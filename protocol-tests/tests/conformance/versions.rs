//! Sends a request to every advertised version of every API. Kafka's own classes have encoded them with all fields set. Each
//! must get a response that can be decoded in that version.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use klamm_protocol::header::response_header_size;
use protocol_tests::golden::{self, Kind};
use protocol_tests::served::SERVED;
use protocol_tests::server::{Client, Server};

const PRODUCE: i16 = 0;

fn frame(key: i16, version: i16, header_version: i16, body: &[u8]) -> BytesMut {
    let mut frame = BytesMut::new();
    frame.put_i16(key);
    frame.put_i16(version);
    frame.put_i32(42);
    frame.put_i16(-1);
    if header_version >= 2 {
        frame.put_u8(0);
    }
    frame.put_slice(body);
    frame
}

/// True for a Produce request with `acks=0`, which has no response. An error closes the connection.
fn wants_no_answer(key: i16, version: i16, body: &Bytes) -> bool {
    let mut body = body.clone();
    key == PRODUCE && {
        let request = <klamm_protocol::messages::ProduceRequest as klamm_protocol::messages::Body>::decode(
            &mut body, version,
        );
        request.unwrap().acks == 0
    }
}

async fn ask(client: &mut Client, key: i16, version: i16, request: &golden::Sample) {
    let name = klamm_protocol::guard::api_name(key).unwrap();
    client.send_frame(&frame(key, version, request.number, &request.bytes)).await;
    let Some(mut answer) = client.receive_frame().await else {
        panic!("{name} version {version}: connection closed without a response: {:?}", request.bytes)
    };
    assert_eq!(answer.get_i32(), 42, "{name} version {version}");
    answer.advance(response_header_size(key, version) - 4);
    let served = SERVED.iter().find(|served| served.key == key).unwrap();
    let decoded = (served.recode_response)(&mut answer, version);
    assert!(decoded.is_ok(), "{name} version {version}: {decoded:?}");
    assert!(answer.is_empty(), "{name} version {version}: {} bytes too many", answer.len());
}

#[tokio::test]
async fn every_version_of_every_api_is_answered() {
    let server = Server::start().await;
    let (mut versions, mut requests) = (0, 0);
    for api in klamm_server::api::advertised() {
        let mut client = server.connect().await;
        let samples = golden::load("messages", api.name);
        for version in api.served_from..=api.max {
            let of_version = |sample: &&golden::Sample| {
                sample.kind == Kind::Request
                    && sample.version == version
                    && !wants_no_answer(api.key, version, &sample.bytes)
            };
            let mut asked = 0;
            for request in samples.iter().filter(of_version) {
                ask(&mut client, api.key, version, request).await;
                asked += 1;
            }
            assert!(asked > 0, "no sample of {} version {version}", api.name);
            versions += 1;
            requests += asked;
        }
    }
    println!("{requests} requests in {versions} versions were answered");
    server.stop().await;
}

#[tokio::test]
async fn advertised_versions_equal_those_of_apache_kafka() {
    let server = Server::with(&[("klamm.kafka.version", "4.4")]).await;
    let mut client = server.connect().await;
    let request = klamm_protocol::messages::ApiVersionsRequest::default();
    let answer = client.call(0, &request).await;
    let shown: Vec<_> =
        answer.api_keys.iter().map(|api| (api.api_key, api.min_version, api.max_version)).collect();
    // Versions of the APIs that klamm serves: those of Apache Kafka's brokers, or of its controllers for APIs that only
    // these have, as klamm serves both on one listener.
    let mut kafka: Vec<_> = include_str!("../../golden/advertised.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            let range = if fields[2] == "-" { fields[3] } else { fields[2] };
            let (min, max) = range.split_once('-').unwrap();
            (fields[0].parse().unwrap(), min.parse().unwrap(), max.parse().unwrap())
        })
        .filter(|(key, _, _): &(i16, i16, i16)| shown.iter().any(|(served, _, _)| served == key))
        .collect();
    // Apache Kafka serves these only with a plugin for client metrics (KIP-714).
    kafka.extend([(71, 0, 0), (72, 0, 0)]);
    kafka.sort_unstable();
    assert_eq!(shown, kafka);
    server.stop().await;
}
