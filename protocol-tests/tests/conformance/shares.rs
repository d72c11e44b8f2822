//! ShareFetch and ShareAcknowledge (KIP-932). The tests also pass against Apache Kafka (`KLAMM_TEST_BOOTSTRAP`).

use std::time::{Duration, Instant};

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::share_acknowledge_request::{self, AcknowledgePartition, AcknowledgeTopic};
use kafka_protocol::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition as ShareFetchPartition, FetchTopic as ShareFetchTopic,
    ForgottenTopic,
};
use kafka_protocol::messages::share_fetch_response::PartitionData;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DeleteRecordsRequest,
    DeleteShareGroupOffsetsRequest, FetchRequest, FindCoordinatorRequest, GroupId,
    IncrementalAlterConfigsRequest, ShareGroupHeartbeatRequest, TopicName,
};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_protocol::batch::{BatchBuilder, BatchView, RecordView};
use klamm_protocol::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
};
use protocol_tests::groups::text;
use protocol_tests::server::{Client, PATIENCE, PATIENCE_MS, Server, Topic, batch, unique};
use uuid::Uuid;

/// Longer than it takes to deliver available records.
const WAIT_MS: i32 = 10_000;

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

/// Share group that starts at the beginning of a topic.
struct Group {
    id: String,
    topic: Topic,
    /// Id of the member that keeps the group from being empty.
    joined: String,
}

impl Group {
    async fn new(client: &mut Client, partitions: i32) -> Self {
        Self::with(client, partitions, None).await
    }

    /// Creates a topic and a group that starts at its beginning. Advances a virtual clock meanwhile.
    async fn with(client: &mut Client, partitions: i32, clock: Option<&Clock>) -> Self {
        let topic = client.create_topic(partitions, &[]).await;
        let group = Self { id: unique("share"), topic, joined: Uuid::new_v4().to_string() };
        group.configure(client, "share.auto.offset.reset", "earliest").await;
        let find = FindCoordinatorRequest::default().with_key(text(&group.id));
        let end = Instant::now() + PATIENCE;
        while client.call(3, &find).await.error_code != 0 {
            assert!(Instant::now() < end, "no group coordinator");
        }
        group.join(client, partitions, clock).await;
        group
    }

    fn heartbeat(&self) -> ShareGroupHeartbeatRequest {
        ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.id)))
            .with_member_id(text(&self.joined))
    }

    /// Waits until the partitions are assigned to a member, as they can only be fetched then.
    async fn join(&self, client: &mut Client, partitions: i32, clock: Option<&Clock>) {
        let end = Instant::now() + PATIENCE;
        let mut beat =
            self.heartbeat().with_subscribed_topic_names(Some(vec![TopicName(text(&self.topic.name))]));
        loop {
            let answer = client.call(1, &beat).await;
            assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
            let assignment = answer.assignment.unwrap_or_default();
            let assigned: usize =
                assignment.topic_partitions.iter().map(|topic| topic.partitions.len()).sum();
            if assigned == usize::try_from(partitions).unwrap() {
                return;
            }
            assert!(Instant::now() < end, "the group got no partitions");
            beat = beat.with_member_epoch(answer.member_epoch).with_subscribed_topic_names(None);
            match clock {
                Some(clock) => clock.advance(100),
                None => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }

    async fn configure(&self, client: &mut Client, name: &str, value: &str) {
        let config = AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
        let resource = AlterConfigsResource::default()
            .with_resource_type(32)
            .with_resource_name(text(&self.id))
            .with_configs(vec![config]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        assert_eq!(client.call(1, &request).await.responses[0].error_code, 0);
    }

    fn member(&self) -> Member {
        Member { group: self.id.clone(), id: Uuid::new_v4().to_string(), epoch: 0, topic: self.topic.clone() }
    }
}

/// Member of a share group with its share session.
struct Member {
    group: String,
    id: String,
    epoch: i32,
    topic: Topic,
}

fn acknowledgement(first: i64, last: i64, types: &[i8]) -> AcknowledgementBatch {
    AcknowledgementBatch::default()
        .with_first_offset(first)
        .with_last_offset(last)
        .with_acknowledge_types(types.to_vec())
}

impl Member {
    /// ShareFetch request for these partitions.
    fn fetch(&self, partitions: &[i32]) -> ShareFetchRequest {
        let partitions = partitions
            .iter()
            .map(|partition_index| ShareFetchPartition::default().with_partition_index(*partition_index));
        let topic =
            ShareFetchTopic::default().with_topic_id(self.topic.id).with_partitions(partitions.collect());
        ShareFetchRequest::default()
            .with_group_id(Some(GroupId(text(&self.group))))
            .with_member_id(Some(text(&self.id)))
            .with_share_session_epoch(self.epoch)
            .with_max_wait_ms(WAIT_MS)
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_max_records(500)
            .with_batch_size(500)
            .with_topics(if topic.partitions.is_empty() { Vec::new() } else { vec![topic] })
    }

    /// Sends a request, and increments the session epoch if the session continues.
    async fn call(&mut self, client: &mut Client, request: &ShareFetchRequest) -> ShareFetchResponse {
        let answer = client.call(2, request).await;
        if answer.error_code == 0 {
            self.epoch += 1;
        }
        answer
    }

    /// Waits until the broker has received the member's first fetch, which is sent on another connection. Only then does
    /// the session accept the epoch after it. A later fetch would fail, as its session has moved on.
    async fn await_fetch(&mut self, client: &mut Client) {
        self.epoch += 1;
        let request = self.acknowledge_request(Vec::new()).with_topics(Vec::new());
        let end = Instant::now() + PATIENCE;
        while client.call(2, &request).await.error_code != 0 {
            assert!(Instant::now() < end, "the fetch did not arrive");
        }
        self.epoch += 1;
    }

    /// Fetches until records are returned.
    async fn get(&mut self, client: &mut Client, partitions: &[i32]) -> PartitionData {
        let end = Instant::now() + PATIENCE;
        loop {
            let request = self.fetch(if self.epoch == 0 { partitions } else { &[] });
            let answer = self.call(client, &request).await;
            assert_eq!(answer.error_code, 0);
            let mut data = answer.responses.into_iter().flat_map(|topic| topic.partitions);
            if let Some(data) = data.find(|data| !data.acquired_records.is_empty()) {
                assert_eq!(data.error_code, 0);
                assert!(data.records.as_ref().is_some_and(|records| !records.is_empty()));
                return data;
            }
            assert!(Instant::now() < end, "no records came");
        }
    }

    /// Fetches without waiting. Returns the acquired ranges with their delivery count.
    async fn poll(&mut self, client: &mut Client) -> Vec<(i64, i64, i16)> {
        let request = self.fetch(&[]).with_max_wait_ms(0);
        let answer = self.call(client, &request).await;
        assert_eq!(answer.error_code, 0);
        answer.responses.iter().flat_map(|topic| &topic.partitions).flat_map(ranges).collect()
    }

    fn acknowledge_request(&self, batches: Vec<AcknowledgementBatch>) -> ShareAcknowledgeRequest {
        let batches = batches.into_iter().map(|batch| {
            share_acknowledge_request::AcknowledgementBatch::default()
                .with_first_offset(batch.first_offset)
                .with_last_offset(batch.last_offset)
                .with_acknowledge_types(batch.acknowledge_types)
        });
        let partition = AcknowledgePartition::default().with_acknowledgement_batches(batches.collect());
        let topic = AcknowledgeTopic::default().with_topic_id(self.topic.id).with_partitions(vec![partition]);
        ShareAcknowledgeRequest::default()
            .with_group_id(Some(GroupId(text(&self.group))))
            .with_member_id(Some(text(&self.id)))
            .with_share_session_epoch(self.epoch)
            .with_topics(vec![topic])
    }

    /// Acknowledges records of partition 0. Returns the partition's error code.
    async fn acknowledge(&mut self, client: &mut Client, first: i64, last: i64, types: &[i8]) -> i16 {
        let request = self.acknowledge_request(vec![acknowledgement(first, last, types)]);
        let answer: ShareAcknowledgeResponse = client.call(2, &request).await;
        assert_eq!(answer.error_code, 0);
        assert_eq!(answer.acquisition_lock_timeout_ms, 30_000);
        self.epoch += 1;
        answer.responses[0].partitions[0].error_code
    }
}

fn ranges(data: &PartitionData) -> Vec<(i64, i64, i16)> {
    let ranges = data.acquired_records.iter();
    ranges.map(|range| (range.first_offset, range.last_offset, range.delivery_count)).collect()
}

async fn produce(client: &mut Client, topic: &Topic, values: &[&str]) {
    assert_eq!(client.produce(12, topic, 0, Some(batch(values))).await.error_code, 0);
}

#[tokio::test]
async fn members_share_the_records_of_a_partition() {
    let server = Server::start().await;
    let (mut one, mut other) = (server.connect().await, server.connect().await);
    let group = Group::new(&mut one, 1).await;
    produce(&mut one, &group.topic, &["a", "b", "c"]).await;
    produce(&mut one, &group.topic, &["d", "e"]).await;
    let (mut a, mut b) = (group.member(), group.member());
    let first = a.fetch(&[0]).with_max_records(1);
    let first = a.call(&mut one, &first).await;
    assert_eq!((first.error_code, first.acquisition_lock_timeout_ms), (0, 30_000));
    assert_eq!(ranges(&first.responses[0].partitions[0]), [(0, 2, 1)]);
    assert_eq!(ranges(&b.get(&mut other, &[0]).await), [(3, 4, 1)]);
    assert_eq!(a.poll(&mut one).await, []);
    // Records of other members cannot be acknowledged, nor records that already are.
    let invalid = ErrorCode::InvalidRecordState.code();
    assert_eq!(b.acknowledge(&mut other, 0, 2, &[ACCEPT]).await, invalid);
    assert_eq!(a.acknowledge(&mut one, 0, 2, &[ACCEPT, RELEASE, REJECT]).await, 0);
    assert_eq!(a.acknowledge(&mut one, 2, 2, &[ACCEPT]).await, invalid);
    // Released records are delivered again, to any member. A fetch can carry acknowledgements.
    let mut fetch = b.fetch(&[0]);
    fetch.topics[0].partitions[0].acknowledgement_batches = vec![acknowledgement(3, 4, &[ACCEPT])];
    let answer = b.call(&mut other, &fetch).await;
    let data = &answer.responses[0].partitions[0];
    assert_eq!((data.error_code, data.acknowledge_error_code), (0, 0));
    assert_eq!(ranges(data), [(1, 1, 2)]);
    assert_eq!(b.acknowledge(&mut other, 1, 1, &[ACCEPT]).await, 0);
    assert_eq!(a.poll(&mut one).await, []);
    // The next record is the first new one.
    produce(&mut one, &group.topic, &["f"]).await;
    assert_eq!(ranges(&a.get(&mut one, &[]).await), [(5, 5, 1)]);
    server.stop().await;
}

#[derive(Clone, Copy, Debug)]
enum Operation {
    Reset,
    DeleteOffsets,
    DeleteGroup,
}

/// Makes the group start over at offset 0.
async fn start_over(client: &mut Client, group: &Group, operation: Operation) {
    assert_eq!(client.call(1, &group.heartbeat().with_member_epoch(-1)).await.error_code, 0);
    let (group_id, name) = (GroupId(text(&group.id)), group.topic.wire_name());
    let error_code = match operation {
        Operation::Reset => {
            let partitions = vec![AlterShareGroupOffsetsRequestPartition::default().with_start_offset(0)];
            let topic = AlterShareGroupOffsetsRequestTopic::default()
                .with_topic_name(name)
                .with_partitions(partitions);
            let request =
                AlterShareGroupOffsetsRequest::default().with_group_id(group_id).with_topics(vec![topic]);
            client.call(0, &request).await.responses[0].partitions[0].error_code
        }
        Operation::DeleteOffsets => {
            let topic = DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(name);
            let request =
                DeleteShareGroupOffsetsRequest::default().with_group_id(group_id).with_topics(vec![topic]);
            client.call(0, &request).await.responses[0].error_code
        }
        Operation::DeleteGroup => {
            let request = DeleteGroupsRequest::default().with_groups_names(vec![group_id]);
            client.call(2, &request).await.results[0].error_code
        }
    };
    assert_eq!(error_code, 0, "{operation:?}");
    group.join(client, 1, None).await;
}

#[tokio::test]
async fn the_next_member_sees_that_offsets_were_reset_or_deleted() {
    let server = Server::with(&[("group.share.assignment.interval.ms", "0")]).await;
    for operation in [Operation::Reset, Operation::DeleteOffsets, Operation::DeleteGroup] {
        // Kafka keeps its old state while the session of a hanging member is open.
        for hangs in [false, server.is_klamm()] {
            let (mut one, mut other) = (server.connect().await, server.connect().await);
            let group = Group::new(&mut other, 1).await;
            produce(&mut other, &group.topic, &["a", "b"]).await;
            let mut first = group.member();
            assert_eq!(ranges(&first.get(&mut one, &[0]).await), [(0, 1, 1)]);
            first.epoch = if hangs { first.epoch } else { -1 };
            assert_eq!(first.acknowledge(&mut one, 0, 1, &[ACCEPT]).await, 0);
            start_over(&mut other, &group, operation).await;
            produce(&mut other, &group.topic, &["c"]).await;
            let again = ranges(&group.member().get(&mut other, &[0]).await);
            assert_eq!(again, [(0, 2, 1)], "{operation:?}, hangs: {hangs}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn a_batch_above_the_limit_of_a_response_is_delivered() {
    let server = Server::with(&[("message.max.bytes", "8000000")]).await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 1).await;
    let value = "a".repeat(6_400_000);
    produce(&mut client, &group.topic, &[&value]).await;

    let fetched = group.member().get(&mut client, &[0]).await;
    assert_eq!(ranges(&fetched), [(0, 0, 1)]);
    let records = fetched.records.unwrap();
    assert!(records.len() > value.len() && BatchView::first(&records).unwrap().crc_matches());
    server.stop().await;
}

#[tokio::test]
async fn a_partition_above_its_share_of_the_response_satisfies_min_bytes() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 1).await;
    for _ in 0..4 {
        produce(&mut client, &group.topic, &["a"]).await;
    }
    let limit = 3 * i32::try_from(batch(&["a"]).len()).unwrap() - 1;
    let mut member = group.member();
    let request =
        member.fetch(&[0]).with_min_bytes(limit).with_max_bytes(limit).with_max_wait_ms(2 * PATIENCE_MS);
    assert_eq!(ranges(&member.call(&mut client, &request).await.responses[0].partitions[0]), [(0, 1, 1)]);
    server.stop().await;
}

#[tokio::test]
async fn partitions_take_turns_when_every_other_request_is_an_acknowledgement() {
    // Always klamm: Kafka also rotates by the session epoch, which cancels the turns out.
    let server = Server::with(&[]).await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 2).await;
    for partition in [0, 1].repeat(8) {
        assert_eq!(client.produce(12, &group.topic, partition, Some(batch(&["a"]))).await.error_code, 0);
    }
    let (mut member, mut served) = (group.member(), Vec::new());
    for _ in 0..6 {
        let request = member.fetch(&[0, 1]).with_max_records(1);
        let answer = member.call(&mut client, &request).await;
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        served.extend(partitions.filter(|data| !ranges(data).is_empty()).map(|data| data.partition_index));
        assert_eq!(client.call(2, &member.acknowledge_request(Vec::new())).await.error_code, 0);
        member.epoch += 1;
    }
    assert!(served[2..].windows(2).all(|pair| pair[0] != pair[1]), "{served:?}");
    server.stop().await;
}

/// Reads all records of partition 0.
async fn records(client: &mut Client, topic: &Topic) -> Vec<RecordView> {
    let partition = FetchPartition::default().with_partition(0).with_partition_max_bytes(1 << 20);
    let asked = FetchTopic::default().with_topic(topic.wire_name()).with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_replica_id((-1).into())
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_topics(vec![asked]);
    let fetched = client.call(11, &request).await.responses.remove(0).partitions.remove(0);
    let batches = fetched.records.unwrap_or_default();
    let batches = BatchView::all(&batches).flat_map(|batch| batch.unwrap().records().unwrap());
    batches.collect::<Result<_, _>>().unwrap()
}

#[tokio::test]
async fn a_dead_letter_keeps_the_headers_of_its_record() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let enabled = [("errors.deadletterqueue.group.enable", "true"), ("max.message.bytes", "10000")];
    let queue = client.create_topic_named(unique("dlq."), 1, &enabled).await;
    let group = Group::new(&mut client, 1).await;
    group.configure(&mut client, "errors.deadletterqueue.topic.name", &queue.name).await;
    group.configure(&mut client, "errors.deadletterqueue.copy.record.enable", "true").await;
    // Apache Kafka responds before its broker has applied the change.
    client.create_topic(1, &[]).await;
    let (old, large): (&[u8], &[u8]) = (b"old", &[0; 20_000]);
    let headers = [("trace", Some(old)), ("__dlq.errors.group", Some(old)), ("trace", None)];
    let now_ms = Clock::system().now_ms();
    let sent = BatchBuilder::new().record_with_headers(now_ms, None, Some(old), &headers);
    let sent = sent.record_with_headers(now_ms, None, Some(old), &[("large", Some(large))]);
    assert_eq!(client.produce(12, &group.topic, 0, Some(sent.build())).await.error_code, 0);
    let mut member = group.member();
    assert_eq!(ranges(&member.get(&mut client, &[0]).await), [(0, 1, 1)]);
    assert_eq!(member.acknowledge(&mut client, 0, 1, &[REJECT]).await, 0);
    // Apache Kafka copies headers only after 4.4.0 (KAFKA-21197).
    if server.is_klamm() {
        let found = dead_letters(&mut client, &queue, 2).await;
        let values = |record: &RecordView, name: &str| -> Vec<Option<Vec<u8>>> {
            let named = record.headers().filter(|(other, _)| other == name.as_bytes());
            named.map(|(_, value)| value.map(|value| value.to_vec())).collect()
        };
        assert_eq!(values(&found[0], "trace"), [Some(old.to_vec()), None]);
        assert_eq!(values(&found[0], "__dlq.errors.group"), [Some(group.id.as_bytes().to_vec())]);
        // A record whose headers are too large for the queue is only named.
        assert_eq!((found[1].value.is_none(), found[1].headers().count()), (true, 6));
    }
    server.stop().await;
}

/// Waits until the queue has this many records, and returns them.
async fn dead_letters(client: &mut Client, queue: &Topic, count: usize) -> Vec<RecordView> {
    let end = Instant::now() + PATIENCE;
    loop {
        let found = records(client, queue).await;
        if found.len() >= count {
            return found;
        }
        assert!(Instant::now() < end, "{found:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn records_that_cannot_be_processed_go_to_the_dead_letter_queue() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let enabled = [("errors.deadletterqueue.group.enable", "true")];
    let queue = client.create_topic_named(unique("dlq."), 1, &enabled).await;
    let group = Group::new(&mut client, 1).await;
    group.configure(&mut client, "errors.deadletterqueue.topic.name", &queue.name).await;
    group.configure(&mut client, "errors.deadletterqueue.copy.record.enable", "true").await;
    group.configure(&mut client, "share.delivery.count.limit", "2").await;
    // Apache Kafka responds before its broker has applied the change.
    client.create_topic(1, &[]).await;
    produce(&mut client, &group.topic, &["a", "b", "c", "d"]).await;
    let mut member = group.member();
    assert_eq!(ranges(&member.get(&mut client, &[0]).await), [(0, 3, 1)]);
    let types = [REJECT, ACCEPT, REJECT, RELEASE];
    assert_eq!(member.acknowledge(&mut client, 0, 3, &types).await, 0);
    assert_eq!(ranges(&member.get(&mut client, &[]).await), [(3, 3, 2)]);
    assert_eq!(member.acknowledge(&mut client, 3, 3, &[RELEASE]).await, 0);
    let found = dead_letters(&mut client, &queue, 3).await;
    let rejected = "Offset rejected by client.";
    let exceeded = "Offset delivery count exceeded the threshold.";
    let mut shown = Vec::new();
    for record in found {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let headers = record.headers().map(|(name, value)| (text(&name), text(&value.unwrap())));
        shown.push((record.value.clone().unwrap().to_vec(), headers.collect::<Vec<_>>()));
    }
    shown.sort();
    let expected = [("a", "0", "1", rejected), ("c", "2", "1", rejected), ("d", "3", "2", exceeded)];
    let expected = expected.map(|(value, offset, count, cause)| {
        let headers = [
            ("topic", group.topic.name.as_str()),
            ("partition", "0"),
            ("offset", offset),
            ("group", &group.id),
            ("delivery.count", count),
            ("message", cause),
        ];
        let header = |(name, value): (&str, &str)| (format!("__dlq.errors.{name}"), value.to_owned());
        (value.as_bytes().to_vec(), headers.map(header).to_vec())
    });
    assert_eq!(shown, expected);
    assert_eq!(member.poll(&mut client).await, []);
    server.stop().await;
}

/// With a virtual clock, so only against klamm. Apache Kafka returns no records, but still acquires them for the member.
#[tokio::test]
async fn a_member_above_its_quota_gets_its_records_and_is_throttled() {
    let clock = Clock::virtual_at(Clock::system().now_ms());
    let server = Server::with_clock(&[], clock.clone()).await;
    let mut client = server.connect().await;
    let group = Group::with(&mut client, 1, Some(&clock)).await;
    let value = "x".repeat(10_000);
    for _ in 0..4 {
        produce(&mut client, &group.topic, &[&value]).await;
    }
    let id = unique("share-consumer");
    let of_client =
        EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text(&id)));
    let rate = OpData::default().with_key(text("consumer_byte_rate")).with_value(2_000.0);
    let entry = EntryData::default().with_entity(vec![of_client]).with_ops(vec![rate]);
    let set = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(client.call(1, &set).await.entries[0].error_code, 0);
    let mut consumer = server.connect_as(&id).await;
    let mut member = group.member();
    // The quota allows 20,000 bytes at once, in a window of ten seconds. The second fetch exceeds it.
    let request = member.fetch(&[0]);
    let first = member.call(&mut consumer, &request).await;
    assert_eq!((ranges(&first.responses[0].partitions[0]), first.throttle_time_ms), (vec![(0, 0, 1)], 0));
    let request = member.fetch(&[]);
    let second = member.call(&mut consumer, &request).await;
    assert_eq!(ranges(&second.responses[0].partitions[0]), [(1, 1, 1)]);
    assert!(second.throttle_time_ms > 0, "{second:?}");
    server.stop().await;
}

#[tokio::test]
async fn new_and_released_records_complete_a_waiting_fetch() {
    let server = Server::start().await;
    let (mut one, mut other) = (server.connect().await, server.connect().await);
    let group = Group::new(&mut one, 1).await;
    let (mut a, mut b) = (group.member(), group.member());
    // Apache Kafka checks before the release is persisted, and then only after the timeout.
    let max_wait_ms = if server.is_klamm() { 2 * PATIENCE_MS } else { WAIT_MS };
    let waiting = a.fetch(&[0]).with_max_wait_ms(max_wait_ms);
    let (answer, ()) = tokio::join!(one.call(2, &waiting), async {
        a.await_fetch(&mut other).await;
        produce(&mut other, &group.topic, &["a"]).await;
    });
    assert_eq!(ranges(&answer.responses[0].partitions[0]), [(0, 0, 1)]);
    let waiting = b.fetch(&[0]).with_max_wait_ms(max_wait_ms);
    let (answer, code) = tokio::join!(other.call(2, &waiting), async {
        b.await_fetch(&mut one).await;
        a.acknowledge(&mut one, 0, 0, &[RELEASE]).await
    });
    assert_eq!(code, 0);
    assert_eq!(ranges(&answer.responses[0].partitions[0]), [(0, 0, 2)]);
    server.stop().await;
}

#[tokio::test]
async fn records_are_released_when_a_session_or_connection_ends() {
    let server = Server::start().await;
    let (mut one, mut other) = (server.connect().await, server.connect().await);
    let group = Group::new(&mut one, 1).await;
    produce(&mut one, &group.topic, &["a", "b"]).await;
    let (mut a, mut b) = (group.member(), group.member());
    assert_eq!(ranges(&a.get(&mut one, &[0]).await), [(0, 1, 1)]);
    // The connection is closed.
    drop(one);
    assert_eq!(ranges(&b.get(&mut other, &[0]).await), [(0, 1, 2)]);
    // The session is closed by a request that acknowledges some of the records.
    let mut last = b.fetch(&[0]);
    last.share_session_epoch = -1;
    last.topics[0].partitions[0].acknowledgement_batches = vec![acknowledgement(0, 0, &[ACCEPT])];
    let answer: ShareFetchResponse = other.call(2, &last).await;
    assert_eq!(answer.error_code, 0);
    assert_eq!(answer.responses[0].partitions[0].acknowledge_error_code, 0);
    assert_eq!(answer.responses[0].partitions[0].acquired_records, []);
    let mut c = group.member();
    assert_eq!(ranges(&c.get(&mut other, &[0]).await), [(1, 1, 3)]);
    // ShareAcknowledge can close the session too.
    let mut last = c.acknowledge_request(vec![acknowledgement(1, 1, &[RELEASE])]);
    last.share_session_epoch = -1;
    assert_eq!(other.call(2, &last).await.responses[0].partitions[0].error_code, 0);
    last.share_session_epoch = c.epoch;
    assert_eq!(other.call(2, &last).await.error_code, ErrorCode::ShareSessionNotFound.code());
    server.stop().await;
}

#[tokio::test]
async fn session_epochs_are_checked() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 2).await;
    let mut a = group.member();
    let quick = |request: ShareFetchRequest| request.with_max_wait_ms(0);
    for (epoch, code) in [(1, ErrorCode::ShareSessionNotFound), (-1, ErrorCode::ShareSessionNotFound)] {
        let request = quick(a.fetch(&[0])).with_share_session_epoch(epoch);
        let answer: ShareFetchResponse = client.call(2, &request).await;
        assert_eq!(answer.error_code, code.code(), "epoch {epoch}");
    }
    let mut request = quick(a.fetch(&[0]));
    request.topics[0].partitions[0].acknowledgement_batches = vec![acknowledgement(0, 0, &[ACCEPT])];
    let answer: ShareFetchResponse = client.call(2, &request).await;
    assert_eq!(answer.error_code, ErrorCode::InvalidRequest.code());
    let request = quick(a.fetch(&[0, 1]));
    let answer = a.call(&mut client, &request).await;
    assert_eq!(answer.error_code, 0);
    let wrong = quick(a.fetch(&[])).with_share_session_epoch(7);
    let answer: ShareFetchResponse = client.call(2, &wrong).await;
    assert_eq!(answer.error_code, ErrorCode::InvalidShareSessionEpoch.code());
    let acknowledge = a.acknowledge_request(Vec::new()).with_share_session_epoch(0);
    assert_eq!(client.call(2, &acknowledge).await.error_code, ErrorCode::InvalidShareSessionEpoch.code());
    // Only partitions of the session are fetched.
    let forgotten = ForgottenTopic::default().with_topic_id(group.topic.id).with_partitions(vec![0]);
    let request = quick(a.fetch(&[])).with_forgotten_topics_data(vec![forgotten]);
    assert_eq!(a.call(&mut client, &request).await.error_code, 0);
    produce(&mut client, &group.topic, &["a"]).await;
    assert_eq!(a.poll(&mut client).await, []);
    assert_eq!(
        ranges(&{
            let request = a.fetch(&[0]);
            let answer = a.call(&mut client, &request).await;
            answer.responses[0].partitions[0].clone()
        }),
        [(0, 0, 1)]
    );
    server.stop().await;
}

#[tokio::test]
async fn invalid_requests_are_refused() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 1).await;
    produce(&mut client, &group.topic, &["a", "b", "c"]).await;
    let mut a = group.member();
    let invalid = ErrorCode::InvalidRequest.code();
    for (group_id, member_id) in [
        (None, Some(a.id.clone())),
        (Some("g".to_owned()), None),
        (Some("g".to_owned()), Some(String::new())),
        (Some("g".to_owned()), Some("x".repeat(37))),
    ] {
        let request = a
            .fetch(&[0])
            .with_group_id(group_id.map(|id| GroupId(id.into())))
            .with_member_id(member_id.map(Into::into));
        let answer: ShareFetchResponse = client.call(2, &request).await;
        assert_eq!(answer.error_code, invalid);
    }
    assert_eq!(ranges(&a.get(&mut client, &[0]).await), [(0, 2, 1)]);
    for batches in [
        vec![acknowledgement(2, 1, &[ACCEPT])],
        vec![acknowledgement(0, 2, &[ACCEPT, ACCEPT])],
        vec![acknowledgement(0, 2, &[])],
        vec![acknowledgement(0, 2, &[5])],
        vec![acknowledgement(0, 2, &[-1])],
        vec![acknowledgement(0, 2, &[RENEW])],
        vec![acknowledgement(1, 2, &[ACCEPT]), acknowledgement(0, 0, &[ACCEPT])],
        vec![acknowledgement(1, 7, &[ACCEPT])],
    ] {
        let request = a.acknowledge_request(batches.clone());
        let answer = client.call(2, &request).await;
        a.epoch += 1;
        assert_eq!(answer.responses[0].partitions[0].error_code, invalid, "{batches:?}");
    }
    // Unknown topic.
    let mut request = a.acknowledge_request(vec![acknowledgement(0, 0, &[ACCEPT])]);
    request.topics[0].topic_id = Uuid::new_v4();
    let answer = client.call(2, &request).await;
    a.epoch += 1;
    assert_eq!(answer.responses[0].partitions[0].error_code, ErrorCode::UnknownTopicId.code());
    server.stop().await;
}

#[tokio::test]
async fn partitions_without_acknowledgements_are_answered_only_beside_valid_ones() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 2).await;
    produce(&mut client, &group.topic, &["a"]).await;
    let mut member = group.member();
    assert_eq!(ranges(&member.get(&mut client, &[0, 1]).await), [(0, 0, 1)]);

    let invalid = ErrorCode::InvalidRequest.code();
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    for (kind, expected) in
        [(9, vec![(0, invalid), (7, unknown)]), (ACCEPT, vec![(0, 0), (1, 0), (7, unknown)])]
    {
        let mut request = member.fetch(&[0, 1, 7]).with_max_wait_ms(0);
        request.topics[0].partitions[0].acknowledgement_batches = vec![acknowledgement(0, 0, &[kind])];

        let answer = member.call(&mut client, &request).await;
        let mut codes: Vec<_> = answer.responses[0]
            .partitions
            .iter()
            .map(|partition| (partition.partition_index, partition.acknowledge_error_code))
            .collect();
        codes.sort_unstable();
        assert_eq!(codes, expected);
    }
    server.stop().await;
}

#[tokio::test]
async fn record_locks_are_renewed_and_limited() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 1).await;
    produce(&mut client, &group.topic, &["a", "b", "c", "d"]).await;
    let mut a = group.member();
    let request = a.fetch(&[0]).with_max_records(3).with_share_acquire_mode(1);
    let answer = a.call(&mut client, &request).await;
    assert_eq!(ranges(&answer.responses[0].partitions[0]), [(0, 2, 1)]);
    // Renewal needs version 2, and cannot be combined with a fetch of records.
    let mut renew = a.acknowledge_request(vec![acknowledgement(0, 2, &[RENEW])]);
    renew.is_renew_ack = true;
    let answer = client.call(2, &renew).await;
    a.epoch += 1;
    assert_eq!((answer.error_code, answer.responses[0].partitions[0].error_code), (0, 0));
    let mut fetch = a.fetch(&[0]).with_is_renew_ack(true);
    fetch.topics[0].partitions[0].acknowledgement_batches = vec![acknowledgement(0, 2, &[RENEW])];
    let answer: ShareFetchResponse = client.call(2, &fetch).await;
    assert_eq!(answer.error_code, ErrorCode::InvalidRequest.code());
    (fetch.max_wait_ms, fetch.min_bytes, fetch.max_bytes, fetch.max_records) = (0, 0, 0, 0);
    let answer = a.call(&mut client, &fetch).await;
    let data = &answer.responses[0].partitions[0];
    assert_eq!((answer.error_code, data.acknowledge_error_code), (0, 0));
    assert_eq!(ranges(data), []);
    assert_eq!(a.acknowledge(&mut client, 0, 2, &[ACCEPT]).await, 0);
    assert_eq!(ranges(&a.get(&mut client, &[]).await), [(3, 3, 1)]);
    server.stop().await;
}

#[tokio::test]
async fn deleted_records_are_not_delivered() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 1).await;
    for value in ["a", "b", "c"] {
        produce(&mut client, &group.topic, &[value]).await;
    }
    let delete = DeleteRecordsPartition::default().with_partition_index(0).with_offset(2);
    let topic = DeleteRecordsTopic::default()
        .with_name(TopicName(text(&group.topic.name)))
        .with_partitions(vec![delete]);
    let request = DeleteRecordsRequest::default().with_timeout_ms(PATIENCE_MS).with_topics(vec![topic]);
    assert_eq!(client.call(2, &request).await.topics[0].partitions[0].error_code, 0);
    let mut a = group.member();
    assert_eq!(ranges(&a.get(&mut client, &[0]).await), [(2, 2, 1)]);
    server.stop().await;
}

#[tokio::test]
async fn the_delivery_limit_of_a_group_applies() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let group = Group::new(&mut client, 1).await;
    group.configure(&mut client, "share.delivery.count.limit", "2").await;
    produce(&mut client, &group.topic, &["a"]).await;
    let mut a = group.member();
    assert_eq!(ranges(&a.get(&mut client, &[0]).await), [(0, 0, 1)]);
    assert_eq!(a.acknowledge(&mut client, 0, 0, &[RELEASE]).await, 0);
    assert_eq!(ranges(&a.get(&mut client, &[]).await), [(0, 0, 2)]);
    assert_eq!(a.acknowledge(&mut client, 0, 0, &[RELEASE]).await, 0);
    assert_eq!(a.poll(&mut client).await, []);
    server.stop().await;
}

/// The lock on a record expires. With a virtual clock, so only against klamm.
#[tokio::test]
async fn expired_record_locks_release_the_records() {
    let clock = Clock::virtual_at(Clock::system().now_ms());
    let server = Server::with_clock(&[], clock.clone()).await;
    let (mut one, mut other) = (server.connect().await, server.connect().await);
    let group = Group::with(&mut one, 1, Some(&clock)).await;
    produce(&mut one, &group.topic, &["a", "b"]).await;
    let (mut a, mut b) = (group.member(), group.member());
    assert_eq!(ranges(&a.get(&mut one, &[0]).await), [(0, 1, 1)]);
    let waiting = b.fetch(&[0]).with_max_wait_ms(60_000);
    let (answer, ()) = tokio::join!(other.call(2, &waiting), async {
        b.await_fetch(&mut one).await;
        clock.advance(29_999);
        assert_eq!(a.acknowledge(&mut one, 0, 0, &[ACCEPT]).await, 0);
        clock.advance(1);
    });
    assert_eq!(ranges(&answer.responses[0].partitions[0]), [(1, 1, 2)]);
    assert_eq!(a.acknowledge(&mut one, 1, 1, &[ACCEPT]).await, ErrorCode::InvalidRecordState.code());
    server.stop().await;
}
