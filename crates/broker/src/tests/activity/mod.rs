//! A node's report, provoked through real requests.
#![expect(clippy::unwrap_used, reason = "tests")]

mod connections;
mod groups;
mod lag;
mod positions;
mod request_log;
mod requests;
mod users;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::protocol::StrBytes;
use tempfile::TempDir;

use super::cluster::settings;
use crate::{Broker, Settings, Startup};
use klamm_activity::{Query, Refusal, Report, TAG};
use klamm_base::clock::Clock;
use klamm_base::testing::PATIENCE;
use klamm_base::types::NodeId;
use klamm_client::cluster::Cluster as Client;
use klamm_client::{Address, Peer, PeerOptions};
use klamm_metadata::command::NewTopic;
use klamm_protocol::batch::BatchBuilder;
use klamm_protocol::messages::{
    DescribeClusterRequest, FetchRequest, MetadataRequest, ProduceRequest, Request,
};
use klamm_security::caller::Caller;

const GROUP: &str = "g";

fn text<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from_string(text.to_owned()).into()
}

fn topic(name: &str, configs: &[(&str, &str)]) -> NewTopic {
    let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned()))).collect();
    NewTopic { configs, ..NewTopic::with_defaults(name) }
}

/// Broker with the topic `orders`, and a client `app` on a socket.
struct Single {
    broker: Broker,
    app: Arc<Peer>,
    _directory: TempDir,
}

impl Single {
    async fn start(config: &[(&str, &str)], change: impl FnOnce(&mut Settings)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let defaults = [
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1"),
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
        ];
        let config: Vec<_> =
            defaults.iter().chain(config).map(|(key, value)| (*key, (*value).to_owned())).collect();
        let mut settings = settings(1, 0, directory.path().to_owned(), &[], &config);
        settings.topics = vec![topic("orders", &[])];
        change(&mut settings);
        let broker = Startup::new(settings).start().await.unwrap();
        Self { app: peer(broker.kafka_addr(), "app"), broker, _directory: directory }
    }

    async fn call<R: Request + Send + 'static>(&self, request: R, version: i16) -> R::Response {
        call(&self.app, request, version).await
    }

    async fn report(&self) -> Report {
        report(&self.broker.node().client(Caller::Node, "test").await.unwrap(), 1).await
    }

    /// Waits for a report that meets the condition.
    async fn report_with(&self, is_met: impl Fn(&Report) -> bool) -> Report {
        let end = Instant::now() + PATIENCE;
        loop {
            let report = self.report().await;
            if is_met(&report) {
                return report;
            }
            assert!(Instant::now() < end, "{report:#?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits for a refusal with this error, whose cause and fix together have these parts.
    async fn refusal(&self, error: &str, parts: &[&str]) -> Refusal {
        let is_it = |one: &Refusal| {
            one.error == error && parts.iter().all(|part| one.cause.contains(part) || one.fix.contains(part))
        };
        let report = self.report_with(|report| report.refusals.iter().any(is_it)).await;
        report.refusals.into_iter().find(is_it).unwrap()
    }
}

fn peer(address: SocketAddr, client_id: &str) -> Arc<Peer> {
    let address = Address { host: "127.0.0.1".into(), port: address.port() };
    Peer::new(address, PeerOptions::new(client_id, Clock::system()))
}

async fn call<R: Request + Send + 'static>(peer: &Peer, request: R, version: i16) -> R::Response {
    peer.call(request, version..=version, 60_000).await.unwrap().response
}

fn query(json: Vec<u8>) -> DescribeClusterRequest {
    DescribeClusterRequest::default().with_unknown_tagged_field(TAG.into(), json.into())
}

async fn report(client: &Client, node: NodeId) -> Report {
    let groups = [GROUP, "share", "streams"].map(str::to_owned).into();
    let all = Query { clients: true, refusals: true, history: true, groups, ..Query::default() };
    let response = client.ask_node(node, query(serde_json::to_vec(&all).unwrap())).await.unwrap();
    serde_json::from_slice(&response.unknown_tagged_fields[&TAG.into()]).unwrap()
}

fn batch(bytes: usize) -> Bytes {
    BatchBuilder::new().record(Clock::system().now_ms(), None, Some(&vec![7; bytes])).build()
}

fn produce(topic: &str, records: Bytes) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_records(Some(records));
    let topic = TopicProduceData::default().with_name(text(topic)).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![topic])
}

fn fetch(topic: &str, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    FetchRequest::default()
        .with_topics(vec![FetchTopic::default().with_topic(text(topic)).with_partitions(vec![partition])])
}

fn metadata(topic: &str, creates: bool) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(text(topic)));
    MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(creates)
}
