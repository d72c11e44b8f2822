//! Error messages in responses: Kafka's text if it sends one, else none.

use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::protocol::StrBytes;
use klamm_protocol::messages::*;
use protocol_tests::server::{PATIENCE_MS, Server, unique};

const UNKNOWN: (i16, Option<&str>) = (3, Some("This server does not host this topic-partition."));

fn said(code: i16, message: Option<&StrBytes>) -> (i16, Option<&str>) {
    (code, message.map(StrBytes::as_str))
}

#[tokio::test]
async fn error_messages_equal_those_of_kafka() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(1, &[]).await;
    let missing = StrBytes::from_string(unique("missing"));

    let state = DeleteTopicState::default().with_name(Some(missing.clone().into()));
    let request = DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(PATIENCE_MS);
    let answer = client.call(6, &request).await.responses.remove(0);
    assert_eq!(said(answer.error_code, answer.error_message.as_ref()), UNKNOWN);

    let asked = TopicRequest::default().with_name(missing.clone().into()).with_partition_indexes(vec![0]);
    let request = DescribeProducersRequest::default().with_topics(vec![asked]);
    let answer = client.call(0, &request).await.topics.remove(0).partitions.remove(0);
    assert_eq!(said(answer.error_code, answer.error_message.as_ref()), UNKNOWN);

    let asked = TopicData::default()
        .with_topic_name(missing.clone().into())
        .with_partitions(vec![PartitionData::default()]);
    let request = DescribeQuorumRequest::default().with_topics(vec![asked]);
    let answer = client.call(2, &request).await.topics.remove(0).partitions.remove(0);
    assert_eq!(said(answer.error_code, answer.error_message.as_ref()), UNKNOWN);

    let asked = TopicPartitions::default().with_topic(topic.wire_name()).with_partitions(vec![0]);
    let request =
        ElectLeadersRequest::default().with_topic_partitions(Some(vec![asked])).with_timeout_ms(PATIENCE_MS);
    let answer = client.call(2, &request).await.replica_election_results.remove(0).partition_result.remove(0);
    let not_needed = (84, Some("Leader election not needed for topic partition."));
    assert_eq!(said(answer.error_code, answer.error_message.as_ref()), not_needed);

    let asked = CreatePartitionsTopic::default().with_name(missing.clone().into()).with_count(5);
    let request = CreatePartitionsRequest::default().with_topics(vec![asked]).with_timeout_ms(PATIENCE_MS);
    let answer = client.call(3, &request).await.results.remove(0);
    assert_eq!(said(answer.error_code, answer.error_message.as_ref()), (3, None));

    let request = FindCoordinatorRequest::default().with_key_type(9).with_coordinator_keys(vec![missing]);
    let answer = client.call(4, &request).await.coordinators.remove(0);
    assert_eq!(answer.error_code, 42);
    assert!(
        answer
            .error_message
            .unwrap()
            .starts_with("This most likely occurs because of a request being malformed")
    );
    server.stop().await;
}

#[tokio::test]
async fn an_empty_group_id_is_refused_by_each_protocol() {
    const INVALID_GROUP_ID: (i16, Option<&str>) = (24, None);
    let server = Server::start().await;
    let mut client = server.connect().await;
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![StrBytes::default().into()]);
    let group = client.call(1, &request).await.groups.remove(0);
    assert_eq!(said(group.error_code, group.error_message.as_ref()), INVALID_GROUP_ID);
    let request = ShareGroupDescribeRequest::default().with_group_ids(vec![StrBytes::default().into()]);
    let group = client.call(1, &request).await.groups.remove(0);
    assert_eq!(said(group.error_code, group.error_message.as_ref()), INVALID_GROUP_ID);
    let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![GroupId(StrBytes::new())]);
    let group = client.call(0, &request).await.groups.remove(0);
    assert_eq!((group.error_code, group.error_message.as_deref()), INVALID_GROUP_ID);
    server.stop().await;
}
