//! Which requests wait for the request memory and for the store, and when they return the memory.

use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, DescribeTransactionsRequest, FetchRequest, FindCoordinatorRequest,
    InitProducerIdRequest, TransactionalId,
};
use klamm_base::clock::Clock;
use klamm_protocol::batch::{BatchBuilder, BatchView, TRANSACTIONAL};
use klamm_protocol::messages::{ProduceRequest, ProduceResponse};
use protocol_tests::groups::text;
use protocol_tests::server::{
    Client, PATIENCE_MS, Server, Topic, batch, decode_response, produce_request, request_frame,
    versions_request,
};

/// One request with a value of this size exhausts the memory of [`limited`].
const LARGE_BYTES: usize = 70_000;

async fn limited() -> Server {
    Server::with(&[("socket.request.max.bytes", "71000"), ("queued.max.request.bytes", "71000")]).await
}

fn large(topic: &Topic) -> ProduceRequest {
    produce_request(12, topic, 0, Some(batch(&[&"x".repeat(LARGE_BYTES)])))
}

/// Waits for a record, and is as large as the fetch of a follower with thousands of partitions.
fn large_fetch(topic: &Topic) -> FetchRequest {
    let wanted = vec![FetchPartition::default().with_partition_max_bytes(1 << 20)];
    let padding = ForgottenTopic::default().with_partitions(vec![0; LARGE_BYTES / 4]);
    FetchRequest::default()
        .with_topics(vec![FetchTopic::default().with_topic(topic.wire_name()).with_partitions(wanted)])
        .with_min_bytes(1)
        .with_max_wait_ms(2 * PATIENCE_MS)
        .with_forgotten_topics_data(vec![padding])
}

fn framed(frame: &[u8]) -> Vec<u8> {
    [&u32::try_from(frame.len()).unwrap().to_be_bytes(), frame].concat()
}

/// Lets the broker, which shares the test's thread, take all steps that it can.
async fn round_trips(client: &mut Client) {
    for _ in 0..50 {
        assert_eq!(client.call(3, &versions_request("test")).await.error_code, 0);
    }
}

async fn produce_error(client: &mut Client) -> i16 {
    let frame = client.receive_frame().await.unwrap().slice(4..);
    let answer: ProduceResponse = decode_response(0, 12, frame);
    answer.responses[0].partition_responses[0].error_code
}

/// Counts the records that have entered the writer's queue.
fn appended(server: &Server, topic: &Topic) -> i64 {
    server.handles().logs.get(topic.id, 0).unwrap().offsets().log_end
}

/// Returns a new transactional producer and its first request, which has to wait for the coordinator.
async fn transactional(server: &Server, topic: &Topic, name: &str) -> (Client, ProduceRequest) {
    let (mut client, id) = (server.connect().await, Some(TransactionalId(text(name))));
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(text(name));
    assert_eq!(client.call(3, &find).await.error_code, 0);
    let init = InitProducerIdRequest::default()
        .with_transactional_id(id.clone())
        .with_transaction_timeout_ms(60_000);
    let mut producer = client.call(5, &init).await;
    while matches!(producer.error_code, 14..=16) {
        producer = client.call(5, &init).await;
    }
    let records: Bytes = BatchBuilder::new()
        .attributes(TRANSACTIONAL)
        .producer(producer.producer_id.0, producer.producer_epoch, 0)
        .record(Clock::system().now_ms(), None, Some(&vec![b'x'; LARGE_BYTES]))
        .build();
    (client, produce_request(12, topic, 0, Some(records)).with_transactional_id(id))
}

#[tokio::test]
async fn requests_above_the_limit_wait_for_earlier_ones() {
    let server = limited().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(1, &[]).await;
    for number in 0..50 {
        client.send(12, number, &large(&topic)).await;
    }
    for number in 0..50_i32 {
        assert_eq!(client.receive_frame().await.unwrap()[..4], number.to_be_bytes());
    }
    server.stop().await;
}

#[tokio::test]
async fn waiting_fetches_leave_the_memory_to_the_append_that_completes_them() {
    let server = limited().await;
    let mut producer = server.connect().await;
    let topic = producer.create_topic(1, &[]).await;
    let wait = large_fetch(&topic);
    let mut consumers = Vec::new();
    for _ in 0..4 {
        let mut consumer = server.connect().await;
        consumer.send(12, 1, &wait).await;
        consumers.push(consumer);
    }
    round_trips(&mut producer).await;
    producer.send(12, 1, &large(&topic)).await;
    for mut consumer in consumers {
        assert!(consumer.receive_frame().await.unwrap().len() > LARGE_BYTES);
    }
    server.stop().await;
}

/// Votes, heartbeats and the fetches of followers can share the listener with such clients.
#[tokio::test]
async fn stalled_uploads_delay_only_large_produce_requests() {
    let server = limited().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(1, &[]).await;
    let upload = framed(&request_frame(12, 1, &large(&topic)));
    let mut stalled = Vec::new();
    for _ in 0..3 {
        let mut uploader = server.connect().await;
        uploader.send_raw(&upload[..100]).await;
        stalled.push(uploader);
    }
    round_trips(&mut client).await;
    assert_eq!(client.produce(12, &topic, 0, Some(batch(&["small"]))).await.error_code, 0);
    assert_eq!(client.call(12, &large_fetch(&topic)).await.responses.len(), 1);
    for uploader in &mut stalled {
        uploader.send_raw(&upload[100..]).await;
    }
    for uploader in &mut stalled {
        assert_eq!(produce_error(uploader).await, 0);
    }
    server.stop().await;
}

#[tokio::test]
async fn batches_that_await_the_transaction_coordinator_keep_their_memory() {
    let server = limited().await;
    let (mut client, mut late) = (server.connect().await, server.connect().await);
    let (topic, other) = (client.create_topic(1, &[]).await, client.create_topic(1, &[]).await);
    let mut producers =
        [transactional(&server, &topic, "a").await, transactional(&server, &topic, "b").await];
    let pause = server.handles().logs.store().pause_writes();
    for (producer, request) in &mut producers {
        producer.send(12, 1, request).await;
    }
    round_trips(&mut client).await;
    late.send(12, 1, &large(&other)).await;
    round_trips(&mut client).await;
    let read = appended(&server, &other);
    drop(pause);
    assert_eq!(read, 0, "a third large request was read");
    for client in producers.iter_mut().map(|(producer, _)| producer).chain([&mut late]) {
        assert_eq!(produce_error(client).await, 0);
    }
    server.stop().await;
}

/// Otherwise such batches could fill the writer's queue without a limit, in front of votes and heartbeats.
#[tokio::test]
async fn batches_wait_for_the_store_after_the_transaction_coordinator() {
    let server = limited().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(1, &[]).await;
    let (mut producer, request) = transactional(&server, &topic, "a").await;
    let store = server.handles().logs.store().clone();
    let pause = store.pause_writes();
    producer.send(12, 1, &request).await;
    round_trips(&mut client).await;
    let room: Vec<_> = std::iter::from_fn(|| store.try_admit(1 << 20)).collect();
    drop(pause);
    let describe = DescribeTransactionsRequest::default().with_transactional_ids(vec![text("a").into()]);
    while client.call(0, &describe).await.transaction_states[0].topics.is_empty() {}
    round_trips(&mut client).await;
    assert_eq!(appended(&server, &topic), 0);
    drop((room, store));
    assert_eq!(produce_error(&mut producer).await, 0);
    assert_eq!(appended(&server, &topic), 1);
    server.stop().await;
}

#[tokio::test]
async fn a_connection_holds_the_memory_of_one_request() {
    let server = limited().await;
    let (mut client, mut bystander) = (server.connect().await, server.connect().await);
    let (topic, other) = (client.create_topic(1, &[]).await, client.create_topic(1, &[]).await);
    let (mut producer, request) = transactional(&server, &topic, "a").await;
    let pause = server.handles().logs.store().pause_writes();
    for number in 0..2 {
        producer.send(12, number, &request).await;
        round_trips(&mut client).await;
    }
    bystander.send(12, 1, &large(&other)).await;
    round_trips(&mut client).await;
    let read = appended(&server, &other);
    drop(pause);
    assert_eq!(read, 1, "the bystander waits for the coordinator of another client");
    for _ in 0..2 {
        assert_eq!(produce_error(&mut producer).await, 0);
    }
    server.stop().await;
}

/// If the broker read the end of the connection meanwhile, it could drop batches that were sent with acks=0.
#[tokio::test]
async fn nothing_is_read_until_waiting_batches_are_queued() {
    let server = limited().await;
    let mut client = server.connect().await;
    let (topic, other) = (client.create_topic(1, &[]).await, client.create_topic(1, &[]).await);
    let (mut producer, request) = transactional(&server, &topic, "a").await;
    let pause = server.handles().logs.store().pause_writes();
    producer.send(12, 1, &request).await;
    producer.send(12, 2, &produce_request(12, &other, 0, Some(batch(&["next"])))).await;
    round_trips(&mut client).await;
    let read = appended(&server, &other);
    drop(pause);
    assert_eq!(read, 0);
    for _ in 0..2 {
        assert_eq!(produce_error(&mut producer).await, 0);
    }
    server.stop().await;
}

#[tokio::test]
async fn waiting_batches_are_queued_before_earlier_requests_are_answered() {
    let server = limited().await;
    let mut client = server.connect().await;
    let (topic, other) = (client.create_topic(1, &[]).await, client.create_topic(1, &[]).await);
    let (mut producer, request) = transactional(&server, &topic, "a").await;
    let records = request.topic_data[0].partition_data[0].records.as_ref().unwrap();
    let header = BatchView::header(records).unwrap();
    let added = AddPartitionsToTxnTopic::default().with_name(topic.wire_name()).with_partitions(vec![0]);
    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(text("a").into())
        .with_v3_and_below_producer_id(header.producer_id().into())
        .with_v3_and_below_producer_epoch(header.producer_epoch())
        .with_v3_and_below_topics(vec![added]);
    producer.call(3, &add).await;
    let pause = server.handles().logs.store().pause_writes();
    producer.send(12, 1, &produce_request(12, &other, 0, Some(batch(&["earlier"])))).await;
    // In this version the coordinator only verifies the partition, and writes nothing.
    producer.send(11, 2, &request).await;
    round_trips(&mut client).await;
    let queued = appended(&server, &topic);
    drop(pause);
    assert_eq!(queued, 1);
    for number in 1..=2_i32 {
        assert_eq!(producer.receive_frame().await.unwrap()[..4], number.to_be_bytes());
    }
    server.stop().await;
}
