//! Errors in responses, and problems of the node.

use kafka_protocol::messages::create_topics_request::CreatableTopic;

use super::*;
use klamm_activity::QUERY_BYTES_MAX;
use klamm_base::error::ErrorCode;
use klamm_protocol::messages::{CreateTopicsRequest, DescribeAclsRequest, InitProducerIdRequest};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_records_have_a_cause_and_a_fix() {
    let topics = [
        topic("small", &[("max.message.bytes", "1000")]),
        topic("table", &[("cleanup.policy", "compact")]),
        topic("short", &[("max.message.bytes", "4000000"), ("segment.bytes", "1048576")]),
        topic("strict", &[("message.timestamp.before.max.ms", "1000")]),
    ];
    let node =
        Single::start(&[("message.max.bytes", "2000")], |settings| settings.topics.extend(topics)).await;
    let size = format!("{} bytes", batch(3_000).len());
    for name in ["small", "small", "orders"] {
        node.call(produce(name, batch(3_000)), 12).await;
    }
    let parts = [&size, "value of 1000", "the topic's", "--topic small --add-config max.message.bytes=4096"];
    let refusal = node.refusal("MESSAGE_TOO_LARGE", &parts).await;
    assert_eq!((refusal.count, &*refusal.client_id, &*refusal.host), (2, "app", "127.0.0.1"));
    assert_eq!(
        (&*refusal.api, &*refusal.principal, refusal.topic.as_deref()),
        ("Produce", "User:ANONYMOUS", Some("small"))
    );
    node.refusal("MESSAGE_TOO_LARGE", &["value of 2000", "the broker's `message.max.bytes`"]).await;

    let mut by_id = produce("", batch(1));
    by_id.topic_data[0].topic_id = node.broker.handles.metadata.image().topics.get("table").unwrap().id;
    node.call(by_id, 13).await;
    node.refusal("INVALID_RECORD", &["without key", "not compacted"]).await;
    node.call(produce("strict", BatchBuilder::new().record(5, None, None).build()), 12).await;
    node.refusal("INVALID_TIMESTAMP", &["Timestamp 5 ", "message.timestamp.before.max.ms"]).await;
    node.call(produce("short", batch(1_500_000)), 12).await;
    node.refusal("RECORD_LIST_TOO_LARGE", &["1048576", "segment.bytes=2097152"]).await;
    node.call(fetch("orders", 7), 12).await;
    node.refusal("OFFSET_OUT_OF_RANGE", &["offset 7 of partition 0, which starts at 0 and ends at 0"]).await;

    let is_critical = |report: &Report| report.problems.iter().any(|problem| problem.is_critical);
    assert!(!is_critical(&node.report().await));
    let store = node.broker.handles.logs.store();
    store.set_free_bytes(0);
    store.look_at_space();
    let problem = node.report_with(is_critical).await.problems.remove(0);
    assert!(problem.cause.contains("disk is full") && problem.fix.contains("retention.ms"), "{problem:?}");
    node.call(produce("orders", batch(1)), 12).await;
    node.refusal("KAFKA_STORAGE_ERROR", &["disk is full"]).await;
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn looking_for_schemas_and_acls_is_no_refusal() {
    let node = Single::start(&[], |_| {}).await;
    assert_eq!(node.call(metadata("_schemas", false), 12).await.topics[0].error_code, 3);
    let any = DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1);
    assert_eq!(node.call(any, 3).await.error_code, 54);
    assert_eq!(node.report().await.refusals, []);
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_topics_are_refusals_unless_they_are_created() {
    let node = Single::start(&[], |_| {}).await;
    node.call(metadata("created", true), 12).await;
    node.call(metadata("order", false), 12).await;
    node.call(produce("order", batch(1)), 12).await;
    node.call(fetch("order", 0), 12).await;
    let refusals = node.report().await.refusals;
    let mut apis: Vec<_> = refusals.iter().map(|one| &*one.api).collect();
    apis.sort_unstable();
    assert_eq!(apis, ["Fetch", "Metadata", "Produce"]);
    for one in refusals {
        assert_eq!((&*one.error, one.topic.as_deref()), ("UNKNOWN_TOPIC_OR_PARTITION", Some("order")));
        assert!(one.fix.contains("--create --topic order"), "{one:?}");
    }
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_and_transaction_errors_are_explained() {
    let node = Single::start(&[], |_| {}).await;
    let wide =
        CreatableTopic::default().with_name(text("wide")).with_num_partitions(1).with_replication_factor(3);
    let created =
        node.call(CreateTopicsRequest::default().with_topics(vec![wide]).with_timeout_ms(30_000), 7).await;
    node.refusal("INVALID_REPLICATION_FACTOR", &[&created.topics[0].error_message.as_ref().unwrap()[1..]])
        .await;

    let client = node.broker.node().client(Caller::Node, "test").await.unwrap();
    client.find_coordinator(klamm_client::cluster::Coordinator::Transaction, "pay").await.unwrap();
    let init = InitProducerIdRequest::default().with_transactional_id(Some(text("pay")));
    node.call(init.clone().with_transaction_timeout_ms(3_600_000), 4).await;
    node.refusal("INVALID_TRANSACTION_TIMEOUT", &["3600000 ms", "900000"]).await;
    let init = init.with_transaction_timeout_ms(60_000);
    let first = node.call(init.clone(), 4).await;
    node.call(init.clone(), 4).await;
    node.call(init.with_producer_id(first.producer_id).with_producer_epoch(first.producer_epoch), 4).await;
    node.refusal("PRODUCER_FENCED", &["transactional id pay"]).await;
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_query_is_refused() {
    let node = Single::start(&[], |_| {}).await;
    let many = serde_json::to_vec(&Query { groups: vec![String::new(); 201], ..Query::default() }).unwrap();
    for json in [b"{".to_vec(), [&b"{}"[..], &vec![b' '; QUERY_BYTES_MAX]].concat(), many] {
        let response = node.call(query(json), 1).await;
        assert_eq!(
            (response.error_code, response.unknown_tagged_fields.len()),
            (ErrorCode::InvalidRequest.code(), 0)
        );
    }
    assert!(node.call(DescribeClusterRequest::default(), 1).await.unknown_tagged_fields.is_empty());
    node.broker.end().await;
}
