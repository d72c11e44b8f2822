//! `--kafka-version`: what clients are offered under an earlier release of Apache Kafka, and what nodes keep.

use klamm_base::clock::Clock;
use klamm_config::kafka_version::KEY;
use klamm_protocol::messages::{
    ApiVersionsResponse, ConsumerGroupHeartbeatRequest, FetchRequest, ShareGroupHeartbeatRequest,
};
use protocol_tests::server::{Client, SecuredServer, Server, versions_request};

use crate::removed::call;

const UNSUPPORTED_VERSION: i16 = 35;

fn range(answer: &ApiVersionsResponse, key: i16) -> Option<(i16, i16)> {
    answer.api_keys.iter().find(|api| api.api_key == key).map(|api| (api.min_version, api.max_version))
}

fn level(answer: &ApiVersionsResponse, name: &str) -> Option<i16> {
    answer
        .finalized_features
        .iter()
        .find(|feature| *feature.name == *name)
        .map(|feature| feature.max_version_level)
}

#[tokio::test]
async fn clients_get_only_what_kafka_3_9_has() {
    let server = Server::with(&[(KEY, "3.9")]).await;
    let mut client = server.connect().await;
    let answer = client.call(4, &versions_request("test")).await;
    assert_eq!(
        [0, 1, 8, 76].map(|key| range(&answer, key)),
        [Some((0, 11)), Some((4, 17)), Some((0, 9)), None]
    );
    assert_eq!(
        ["metadata.version", "transaction.version"].map(|name| level(&answer, name)),
        [Some(21), None]
    );
    assert_eq!(
        client.call(0, &ConsumerGroupHeartbeatRequest::default()).await.error_code,
        UNSUPPORTED_VERSION
    );
    assert!(call(&mut client, 2, 0, "i-1 i0").await.is_some());
    client.send(18, 1, &FetchRequest::default()).await;
    assert!(client.is_closed().await);
    let mut client = server.connect().await;
    client.send(1, 1, &ShareGroupHeartbeatRequest::default()).await;
    assert!(client.is_closed().await);

    let mut namesake = server.connect_as("broker-1-app").await;
    assert_eq!(range(&namesake.call(4, &versions_request("test")).await, 76), None);

    // Replica fetchers do not negotiate versions.
    server.connect_as("broker-2-fetcher-0").await.call(18, &FetchRequest::default()).await;
    let mut command = server.connect().await;
    assert_eq!(level(&command.call(4, &versions_request("klamm")).await, "transaction.version"), Some(2));
    command.call(18, &FetchRequest::default()).await;
    server.stop().await;
}

#[tokio::test]
async fn kafka_4_1_refuses_removed_versions_and_has_share_groups_disabled() {
    let secured = SecuredServer::start(&["alice"], &[(KEY, "4.1")], Clock::system()).await;
    // A newer client has to repeat ApiVersions before its login.
    let mut client = Client::connect(&secured.sasl).await;
    client.send(5, 1, &versions_request("test")).await;
    assert_eq!(&client.receive_frame().await.unwrap()[..], b"\0\0\0\x01\0\x23\0\0\0\x01\0\x12\0\0\0\x04");
    assert_eq!(range(&client.call(4, &versions_request("test")).await, 8), Some((2, 9)));
    client.log_in("alice").await;
    assert_eq!(client.call(1, &ShareGroupHeartbeatRequest::default()).await.error_code, UNSUPPORTED_VERSION);
    assert_eq!(call(&mut client, 8, 1, "'g i-1 ' i0").await, None);
    secured.server.stop().await;
}
