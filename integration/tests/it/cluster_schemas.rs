//! Schema validation while the leader of `_schemas` fails.

use std::time::Duration;

use integration::cluster::client::name;
use integration::cluster::{Cluster, Kind, Layout, Voters};
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use klamm_protocol::batch::BatchBuilder;

const LEADER_NOT_AVAILABLE: i16 = 5;

/// Pauses the only replica of `_schemas`, and sends an unknown schema id to eight partitions in one request, until each batch is refused
/// for this reason. Fails if a response takes longer than the clients' request timeout.
fn is_refused(layout: Layout, reason: &str) {
    let mut cluster = Cluster::start(layout);
    let mut routes = cluster.routes().with_answer_timeout(Duration::from_secs(30));
    routes.create_topic("_schemas", 1, 1, &[("cleanup.policy", "compact")]);
    routes.create_topic("orders", 24, 1, &[("confluent.value.schema.validation", "true")]);
    let hung = cluster.until("_schemas", |_| routes.partitions("_schemas"))[0].leader;
    let partitions = cluster.until("the topic", |_| routes.partitions("orders"));
    let batch = BatchBuilder::new().record(0, None, Some(b"\0\0\0\0\x07")).build();
    let data: Vec<_> = (partitions.iter().filter(|one| one.leader == hung % 3 + 1))
        .map(|one| PartitionProduceData::default().with_index(one.index).with_records(Some(batch.clone())))
        .collect();
    assert_eq!(data.len(), 8);
    let mut leader = routes.leader("orders", data[0].index).expect("a connection");
    let topic = TopicProduceData::default().with_name(name("orders")).with_partition_data(data);
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
    cluster.freeze(hung);
    cluster.until(reason, |_| {
        let response = leader.call(9, &request).expect("a response");
        let mut batches = response.responses[0].partition_responses.iter();
        batches
            .all(|one| {
                one.error_code == LEADER_NOT_AVAILABLE
                    && one.error_message.as_ref().is_some_and(|text| text.contains(reason))
            })
            .then_some(())
    });
    cluster.thaw(hung);
}

#[test]
fn a_request_waits_only_once_for_a_hung_leader() {
    let never_fenced = Layout::three(Kind::Klamm, Voters::Fixed).with("broker.session.timeout.ms", "600000");
    is_refused(never_fenced, "Cannot validate the schemas of topic orders");
}

#[test]
fn a_request_does_not_wait_while_there_is_no_leader() {
    is_refused(Layout::three(Kind::Klamm, Voters::Fixed).quick(), "topic _schemas has no leader");
}
