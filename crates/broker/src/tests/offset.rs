//! Committed offsets while the metadata changes or replication stalls.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kafka_protocol::messages::GroupId;
use uuid::Uuid;

use super::cluster::{Cluster, eventually, settings};
use crate::{AdminListen, Broker, Settings, Startup};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::testing::PATIENCE;
use klamm_base::types::CONSUMER_OFFSETS_TOPIC;
use klamm_client::{Address, Peer, PeerOptions};
use klamm_coordinator::group::offsets::{CommitOffsets, CommittedPartition, CommittedTopic};
use klamm_metadata::command::NewTopic;
use klamm_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use klamm_server::node::cluster::auto_create;

const GROUP: &str = "g";
const ONE_PARTITION: (&str, &str) = ("offsets.topic.num.partitions", "1");

async fn fetch_offsets(broker: &Broker) -> Option<ErrorCode> {
    let address = Address { host: "127.0.0.1".into(), port: broker.kafka_addr().port() };
    let peer = Peer::new(address, PeerOptions::new("consumer", Clock::system()));
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(GROUP.to_owned().into()))
        .with_topics(None)
        .with_require_stable(true);
    let timeout_ms = PATIENCE.as_millis().try_into().unwrap();
    let response: OffsetFetchResponse = peer.call(request, 7..=7, timeout_ms).await.unwrap().response;
    ErrorCode::try_from_code(response.error_code)
}

/// Repeats OffsetFetch while the coordinator loads, as all clients do.
async fn fetch_loaded_offsets(broker: &Broker) -> Option<ErrorCode> {
    let end = Instant::now() + PATIENCE;
    loop {
        let error = fetch_offsets(broker).await;
        if error != Some(ErrorCode::CoordinatorLoadInProgress) || Instant::now() >= end {
            return error;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn commit(broker: &Broker, topic: &str, topic_id: Uuid) -> Result<(), ErrorCode> {
    let partitions = vec![CommittedPartition { partition: 0, offset: 5, leader_epoch: -1, metadata: None }];
    let request = CommitOffsets {
        group_id: GROUP.into(),
        generation_id: -1,
        member_id: Arc::default(),
        group_instance_id: None,
        retention_time_ms: None,
        unknown_group: ErrorCode::GroupIdNotFound,
        topics: vec![CommittedTopic { topic: topic.into(), topic_id, partitions }],
    };
    let groups = &broker.handles.groups;
    groups.ask(GROUP, move |core, now_ms| core.commit_offsets(now_ms, request)).await.map(drop)
}

async fn single(data: &Path, topics: &[&str]) -> Broker {
    let settings = Settings {
        topics: topics.iter().map(|name| NewTopic::with_defaults(*name)).collect(),
        admin: AdminListen::At("127.0.0.1".to_owned(), 0),
        ..settings(1, 0, data.to_owned(), &[], &[(ONE_PARTITION.0, ONE_PARTITION.1.to_owned())])
    };
    Startup::new(settings).start().await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_coordinator_that_lacks_the_offsets_topic_waits_for_it() {
    let directory = tempfile::tempdir().unwrap();
    let broker = single(directory.path(), &[]).await;
    assert!(broker.handles.metadata.image().topics.get(CONSUMER_OFFSETS_TOPIC).is_none());
    assert_eq!(fetch_loaded_offsets(&broker).await, None);
    broker.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_coordinator_whose_commits_stall_sends_consumers_to_look_for_another() {
    let config = [ONE_PARTITION, ("offsets.commit.timeout.ms", "200"), ("replica.lag.time.max.ms", "600000")];
    let cluster = Cluster::three(&config).await;
    assert!(
        auto_create::create(&cluster.nodes[&1].broker.handles, vec![CONSUMER_OFFSETS_TOPIC]).await.is_empty()
    );
    let leader = cluster.image().topics.get(CONSUMER_OFFSETS_TOPIC).unwrap().partition(0).unwrap().leader;
    let coordinator = &cluster.nodes[&leader].broker;
    eventually("the coordinator is elected", || coordinator.handles.groups.is_coordinator(GROUP)).await;
    assert_eq!(fetch_loaded_offsets(coordinator).await, None);
    cluster.nodes[&(leader % 3 + 1)].broker.handles.replicas.stop().await;
    assert_eq!(commit(coordinator, "t", Uuid::nil()).await, Err(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(fetch_offsets(coordinator).await, Some(ErrorCode::NotCoordinator));
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_omit_the_offsets_of_a_former_topic_with_the_same_name() {
    let directory = tempfile::tempdir().unwrap();
    let broker = single(directory.path(), &["kept", "recreated"]).await;
    assert_eq!(fetch_loaded_offsets(&broker).await, None);
    let kept = broker.handles.metadata.image().topics.get("kept").unwrap().id;
    commit(&broker, "kept", kept).await.unwrap();
    commit(&broker, "recreated", Uuid::from_u128(7)).await.unwrap();
    let series = |topic: &str| format!("consumergroup=\"{GROUP}\",topic=\"{topic}\"");
    let end = Instant::now() + PATIENCE;
    // A scrape omits coordinators that are slow.
    let text = loop {
        let text = scrape(broker.admin.unwrap()).await;
        if text.contains(&series("kept")) {
            break text;
        }
        assert!(Instant::now() < end, "{text}");
    };
    assert!(!text.contains(&series("recreated")), "{text}");
    broker.shutdown().await;
}

async fn scrape(address: SocketAddr) -> String {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}
