//! Fetch: size limits, waiting, sessions, errors.

use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::PartitionData;
use klamm_protocol::batch::BatchView;
use klamm_protocol::messages::{DeleteTopicsRequest, FetchRequest, FetchResponse};
use protocol_tests::server::{Client, PATIENCE_MS, Server, Topic, batch, unique};

const OFFSET_OUT_OF_RANGE: i16 = 1;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const FETCH_SESSION_ID_NOT_FOUND: i16 = 70;
const INVALID_FETCH_SESSION_EPOCH: i16 = 71;
const UNKNOWN_LEADER_EPOCH: i16 = 75;
const UNKNOWN_TOPIC_ID: i16 = 100;
const FETCH_SESSION_TOPIC_ID_ERROR: i16 = 106;

/// Longer than [`PATIENCE`], so that a test fails if the broker waits this long.
const LONG_MS: i32 = 2 * PATIENCE_MS;
const UNLIMITED: i32 = 50_000_000;

fn wanted(partition: i32, offset: i64) -> FetchPartition {
    FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_current_leader_epoch(-1)
        .with_partition_max_bytes(UNLIMITED)
}

/// Fetch request for these partitions, without a session and without waiting.
fn request(version: i16, topic: &Topic, partitions: Vec<FetchPartition>) -> FetchRequest {
    let named = FetchTopic::default().with_partitions(partitions);
    let named =
        if version >= 13 { named.with_topic_id(topic.id) } else { named.with_topic(topic.wire_name()) };
    FetchRequest::default()
        .with_replica_id((-1).into())
        .with_max_bytes(UNLIMITED)
        .with_min_bytes(1)
        .with_session_epoch(-1)
        .with_topics(vec![named])
}

fn only(answer: FetchResponse) -> PartitionData {
    assert_eq!((answer.error_code, answer.responses.len()), (0, 1));
    answer.responses.into_iter().next().unwrap().partitions.remove(0)
}

/// Base offsets of the returned batches.
fn base_offsets(partition: &PartitionData) -> Vec<i64> {
    let records = partition.records.clone().expect("never null");
    BatchView::all(&records).map(|batch| batch.unwrap().base_offset()).collect()
}

/// Creates a topic with one partition and one batch per value.
async fn filled(client: &mut Client, values: &[&str]) -> Topic {
    let topic = client.create_topic(1, &[]).await;
    for value in values {
        assert_eq!(client.produce(9, &topic, 0, Some(batch(&[value]))).await.error_code, 0);
    }
    topic
}

#[tokio::test]
async fn every_version_returns_what_was_appended() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(1, &[]).await;
    let sent = batch(&["a", "b"]);
    client.produce(9, &topic, 0, Some(sent.clone())).await;
    for version in 4..=18 {
        let answer = only(client.call(version, &request(version, &topic, vec![wanted(0, 0)])).await);
        assert_eq!((answer.error_code, answer.high_watermark, answer.last_stable_offset), (0, 2, 2));
        assert_eq!(answer.log_start_offset, if version >= 5 { 0 } else { -1 });
        assert_eq!(answer.aborted_transactions, None);
        let records = answer.records.unwrap();
        // The broker sets base offset and leader epoch. All other bytes are unchanged.
        assert_eq!((&records[..12], &records[16..]), (&sent[..12], &sent[16..]), "version {version}");
        assert_eq!(records[12..16], [0; 4]);
    }
    server.stop().await;
}

#[tokio::test]
async fn read_committed_fetches_list_aborted_transactions() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = filled(&mut client, &["a"]).await;
    let request = request(12, &topic, vec![wanted(0, 0)]).with_isolation_level(1);
    let answer = only(client.call(12, &request).await);
    assert_eq!(answer.aborted_transactions, Some(vec![]));
    assert_eq!(base_offsets(&answer), [0]);
    server.stop().await;
}

#[tokio::test]
async fn complete_batches_are_returned_and_at_least_one() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(3, &[]).await;
    for partition in 0..3 {
        for _ in 0..3 {
            client.produce(9, &topic, partition, Some(batch(&["a", "b", "c"]))).await;
        }
    }
    // An offset within a batch returns the whole batch.
    let answer = only(client.call(12, &request(12, &topic, vec![wanted(0, 4)])).await);
    assert_eq!(base_offsets(&answer), [3, 6]);
    // Limits smaller than any batch.
    for limited in [
        request(12, &topic, vec![wanted(0, 0).with_partition_max_bytes(1)]),
        request(12, &topic, vec![wanted(0, 0)]).with_max_bytes(1),
    ] {
        let answer = only(client.call(12, &limited).await);
        assert_eq!(base_offsets(&answer), [0]);
    }
    // Only the first partition may exceed the limit.
    let size = i32::try_from(batch(&["a", "b", "c"]).len()).unwrap();
    for (bytes_max, second) in [(1, vec![]), (size * 3, vec![]), (size * 5, vec![0, 3])] {
        let both = request(12, &topic, vec![wanted(0, 0), wanted(1, 0)]).with_max_bytes(bytes_max);
        let answer = client.call(12, &both).await;
        let partitions = &answer.responses[0].partitions;
        assert!(!base_offsets(&partitions[0]).is_empty());
        assert_eq!(base_offsets(&partitions[1]), second, "max_bytes {bytes_max}");
        assert_eq!(partitions[1].high_watermark, 9);
    }
    // The limit of one partition does not concern those behind it.
    for bytes_max in [0, 1, -1] {
        let limited = wanted(1, 0).with_partition_max_bytes(bytes_max);
        let all = request(12, &topic, vec![wanted(0, 0), limited, wanted(2, 0)]);
        let answer = client.call(12, &all).await;
        assert_eq!(base_offsets(&answer.responses[0].partitions[2]), [0, 3, 6], "after {bytes_max} bytes");
    }
    server.stop().await;
}

#[tokio::test]
async fn records_on_disk_are_returned_like_those_in_memory() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(5, &[]).await;
    let large = "a".repeat(300);
    for partition in 0..5 {
        let first = if partition == 1 { &large } else { "a" };
        for _ in 0..3 {
            client.produce(9, &topic, partition, Some(batch(&[first, "b", "c"]))).await;
        }
    }
    let size = i32::try_from(batch(&["a", "b", "c"]).len()).unwrap();
    // The first partition is read at its end.
    let fetch = |bytes_max: i32, partition_bytes_max: i32| {
        let offsets = [9, 0, 3, 6, 0].into_iter().zip(0..);
        let each = offsets
            .map(|(offset, index)| wanted(index, offset).with_partition_max_bytes(partition_bytes_max));
        request(12, &topic, each.collect()).with_max_bytes(bytes_max)
    };
    let expected: [(FetchRequest, [&[i64]; 5]); 5] = [
        (fetch(UNLIMITED, 1 << 20), [&[], &[0, 3, 6], &[3, 6], &[6], &[0, 3, 6]]),
        (fetch(UNLIMITED, UNLIMITED), [&[], &[0, 3, 6], &[3, 6], &[6], &[0, 3, 6]]),
        (fetch(UNLIMITED, size), [&[], &[0], &[3], &[6], &[0]]),
        (fetch(UNLIMITED, 1), [&[], &[0], &[], &[], &[]]),
        (fetch(size * 7, size * 2), [&[], &[0], &[3, 6], &[], &[]]),
    ];
    for place in ["memory", "disk"] {
        for (request, expected) in &expected {
            let answer = client.call(12, request).await;
            let partitions = &answer.responses[0].partitions;
            let found: Vec<_> = partitions.iter().map(base_offsets).collect();
            assert_eq!(found, expected, "in {place}, {} bytes", request.max_bytes);
        }
        // More than the broker keeps in memory.
        let other = client.create_topic(1, &[]).await;
        for _ in 0..if place == "memory" { 40 } else { 0 } {
            client.produce(9, &other, 0, Some(batch(&[&"x".repeat(1_000_000)]))).await;
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn offsets_outside_the_log_are_errors_and_its_end_is_not() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = filled(&mut client, &["a", "b"]).await;
    let answer = only(client.call(12, &request(12, &topic, vec![wanted(0, 2)])).await);
    assert_eq!((answer.error_code, answer.high_watermark), (0, 2));
    assert_eq!(answer.records, Some(Bytes::new()));
    for offset in [3, -1] {
        // Errors are returned immediately.
        let wait = request(12, &topic, vec![wanted(0, offset)]).with_max_wait_ms(LONG_MS);
        let answer = only(client.call(12, &wait).await);
        assert_eq!(answer.error_code, OFFSET_OUT_OF_RANGE);
        assert_eq!((answer.high_watermark, answer.last_stable_offset, answer.log_start_offset), (-1, -1, -1));
        assert_eq!(answer.records, Some(Bytes::new()));
    }
    server.stop().await;
}

#[tokio::test]
async fn unknown_topics_and_partitions_are_reported_immediately() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = filled(&mut client, &[]).await;
    let nobody = Topic { name: unique("missing"), id: uuid::Uuid::new_v4() };
    for (version, topic, partition, code) in [
        (12, &nobody, wanted(0, 0), UNKNOWN_TOPIC_OR_PARTITION),
        (13, &nobody, wanted(0, 0), UNKNOWN_TOPIC_ID),
        (13, &topic, wanted(5, 0), UNKNOWN_TOPIC_OR_PARTITION),
        (12, &topic, wanted(0, 0).with_current_leader_epoch(9), UNKNOWN_LEADER_EPOCH),
    ] {
        let wait = request(version, topic, vec![partition]).with_max_wait_ms(LONG_MS);
        let answer = only(client.call(version, &wait).await);
        assert_eq!(answer.error_code, code, "version {version}");
    }
    server.stop().await;
}

/// A consumer that sends the leader epoch of its last record is told the offset at which the log diverges.
#[tokio::test]
async fn the_last_fetched_epoch_is_compared_with_the_log() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = filled(&mut client, &["a", "b"]).await;
    for version in [12, 18] {
        for (offset, epoch, code, diverging) in [
            (0, -1, 0, (-1, -1)),
            (2, 0, 0, (-1, -1)),
            // Beyond the end of the epoch.
            (3, 0, 0, (0, 2)),
            (1_000, 0, 0, (0, 2)),
            (0, 1, OFFSET_OUT_OF_RANGE, (-1, -1)),
            (1, i32::MAX, OFFSET_OUT_OF_RANGE, (-1, -1)),
            (-1, 0, OFFSET_OUT_OF_RANGE, (-1, -1)),
        ] {
            let from = wanted(0, offset).with_last_fetched_epoch(epoch);
            // Only a fetch at the end of the log waits.
            let wait_ms = if offset == 2 { 0 } else { LONG_MS };
            let asked = request(version, &topic, vec![from]).with_max_wait_ms(wait_ms);
            let answer = only(client.call(version, &asked).await);
            let told = (answer.diverging_epoch.epoch, answer.diverging_epoch.end_offset);
            assert_eq!((answer.error_code, told), (code, diverging), "offset {offset} after epoch {epoch}");
            let has_records = answer.records.is_some_and(|records| !records.is_empty());
            assert_eq!(has_records, epoch == -1);
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn a_fetch_at_the_log_end_waits_for_max_wait_ms() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = filled(&mut client, &["a"]).await;
    let began = Instant::now();
    let wait = request(12, &topic, vec![wanted(0, 1)]).with_max_wait_ms(200);
    let answer = only(client.call(12, &wait).await);
    assert_eq!((answer.error_code, answer.records), (0, Some(Bytes::new())));
    assert!(began.elapsed() >= Duration::from_millis(195), "{:?}", began.elapsed());
    // `min_bytes=0` never waits.
    let nothing = request(12, &topic, vec![wanted(0, 1)]).with_max_wait_ms(LONG_MS).with_min_bytes(0);
    only(client.call(12, &nothing).await);
    server.stop().await;
}

#[tokio::test]
async fn an_append_completes_a_waiting_fetch() {
    let server = Server::start().await;
    let (mut consumer, mut producer) = (server.connect().await, server.connect().await);
    let topic = filled(&mut producer, &[]).await;
    let wait = request(12, &topic, vec![wanted(0, 0)]).with_max_wait_ms(LONG_MS);
    let (fetched, _) =
        tokio::join!(consumer.call(12, &wait), producer.produce(9, &topic, 0, Some(batch(&["a"]))));
    assert_eq!(base_offsets(&only(fetched)), [0]);
    server.stop().await;
}

#[tokio::test]
async fn a_waiting_fetch_waits_for_min_bytes() {
    let server = Server::start().await;
    let (mut consumer, mut producer) = (server.connect().await, server.connect().await);
    let topic = filled(&mut producer, &[]).await;
    let size = i32::try_from(batch(&["a"]).len()).unwrap();
    let wait = request(12, &topic, vec![wanted(0, 0)]).with_max_wait_ms(LONG_MS).with_min_bytes(3 * size);
    let (fetched, ()) = tokio::join!(consumer.call(12, &wait), async {
        for _ in 0..3 {
            producer.produce(9, &topic, 0, Some(batch(&["a"]))).await;
        }
    });
    assert_eq!(base_offsets(&only(fetched)), [0, 1, 2]);
    server.stop().await;
}

#[tokio::test]
async fn a_partition_above_its_limit_counts_with_the_limit_for_min_bytes() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for value in ["a".to_owned(), "a".repeat(20_000)] {
        let topic = filled(&mut client, &[value.as_str(); 4]).await;
        let limit = 3 * i32::try_from(batch(&[&value]).len()).unwrap() - 1;
        for (partition_max, response_max) in [(limit, UNLIMITED), (UNLIMITED, limit)] {
            let partitions = vec![wanted(0, 0).with_partition_max_bytes(partition_max)];
            let wait = request(12, &topic, partitions).with_max_bytes(response_max).with_max_wait_ms(LONG_MS);
            assert_eq!(base_offsets(&only(client.call(12, &wait.with_min_bytes(limit)).await)), [0, 1]);
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn fetches_in_a_fixed_order_serve_all_partitions() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    // The partitions hold more than the 6 MB of a response, in batches below and above an equal share of it.
    for (value_bytes, batches, fetches) in [(100_000, 10, 1), (700_000, 4, 3)] {
        let topic = client.create_topic(12, &[]).await;
        let records = batch(&[&"a".repeat(value_bytes)]);
        for partition in (0..12).cycle().take(12 * batches) {
            assert_eq!(client.produce(9, &topic, partition, Some(records.clone())).await.error_code, 0);
        }
        let mut offsets = [0; 12];
        for _ in 0..fetches {
            let limited = |(index, offset)| wanted(index, offset).with_partition_max_bytes(1 << 20);
            let answer =
                client.call(12, &request(12, &topic, (0..).zip(offsets).map(limited).collect())).await;
            for (partition, offset) in answer.responses[0].partitions.iter().zip(&mut offsets) {
                *offset = base_offsets(partition).last().map_or(*offset, |last| last + 1);
            }
        }
        assert!(!offsets.contains(&0), "{offsets:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn no_partition_starves_behind_a_batch_above_the_limit_of_a_response() {
    const LARGE: usize = 6_400_000;
    const FETCHES: i64 = 20;
    let server = Server::start().await;
    let mut client = server.connect().await;
    for (sizes, partition_max) in
        [([10, LARGE, LARGE], UNLIMITED), ([LARGE, 10, 10], UNLIMITED), ([LARGE, 10, 10], 1 << 20)]
    {
        let topic = client.create_topic(3, &[("max.message.bytes", "8000000")]).await;
        let batches = sizes.map(|bytes| batch(&[&"a".repeat(bytes)]));
        for (partition, records) in (0..).zip(&batches) {
            assert_eq!(client.produce(9, &topic, partition, Some(records.clone())).await.error_code, 0);
        }

        let mut offsets = [0; 3];
        while offsets.contains(&0) {
            assert!(offsets[0] < FETCHES, "{sizes:?}: {offsets:?}");
            let limited = |(index, offset)| wanted(index, offset).with_partition_max_bytes(partition_max);
            let answer =
                client.call(12, &request(12, &topic, (0..).zip(offsets).map(limited).collect())).await;
            assert!(!base_offsets(&answer.responses[0].partitions[0]).is_empty());
            for (partition, offset) in answer.responses[0].partitions.iter().zip(&mut offsets) {
                *offset = base_offsets(partition).last().map_or(*offset, |last| last + 1);
            }
            // The first partition has a record for every fetch.
            assert_eq!(client.produce(9, &topic, 0, Some(batches[0].clone())).await.error_code, 0);
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn only_the_first_batch_exceeds_the_limits_of_the_client() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = client.create_topic(2, &[("max.message.bytes", "8000000")]).await;
    let records = batch(&[&"a".repeat(6_400_000)]);
    for partition in 0..2 {
        assert_eq!(client.produce(9, &topic, partition, Some(records.clone())).await.error_code, 0);
    }

    let size = i32::try_from(records.len()).unwrap();
    for (partition_max, response_max, expected) in [
        (size, 2 * size, [1, 1]),
        (size - 1, UNLIMITED, [1, 0]),
        (size, 2 * size - 1, [1, 0]),
        (1, 1, [1, 0]),
    ] {
        let partitions = [0, 1].map(|index| wanted(index, 0).with_partition_max_bytes(partition_max));
        let answer =
            client.call(12, &request(12, &topic, partitions.into()).with_max_bytes(response_max)).await;
        let counts: Vec<_> =
            answer.responses[0].partitions.iter().map(|partition| base_offsets(partition).len()).collect();
        assert_eq!(counts, expected, "{partition_max} {response_max}");
    }
    server.stop().await;
}

/// Next request of a session, without changes.
fn next(session_id: i32, epoch: i32) -> FetchRequest {
    FetchRequest::default()
        .with_replica_id((-1).into())
        .with_max_bytes(UNLIMITED)
        .with_min_bytes(1)
        .with_session_id(session_id)
        .with_session_epoch(epoch)
}

#[tokio::test]
async fn a_session_returns_changed_partitions() {
    let server = Server::start().await;
    for version in [7, 12, 13, 18] {
        let mut client = server.connect().await;
        let topic = client.create_topic(3, &[]).await;
        let all = (0..3).map(|partition| wanted(partition, 0)).collect();
        let opened = client.call(version, &request(version, &topic, all).with_session_epoch(0)).await;
        assert_ne!(opened.session_id, 0);
        assert_eq!(opened.responses[0].partitions.len(), 3);
        let session = opened.session_id;
        // Nothing has changed, so the response is empty.
        let quiet = client.call(version, &next(session, 1)).await;
        assert_eq!((quiet.error_code, quiet.session_id, quiet.responses.len()), (0, session, 0));
        client.produce(9, &topic, 1, Some(batch(&["a"]))).await;
        let told = only(client.call(version, &next(session, 2)).await);
        assert_eq!((told.partition_index, base_offsets(&told)), (1, vec![0]));
        // Continues with partition 1 and removes partition 2.
        let mut changed = request(version, &topic, vec![wanted(1, 1)]);
        (changed.session_id, changed.session_epoch) = (session, 3);
        let forgotten = ForgottenTopic::default().with_partitions(vec![2]);
        changed.forgotten_topics_data = vec![if version >= 13 {
            forgotten.with_topic_id(topic.id)
        } else {
            forgotten.with_topic(topic.wire_name())
        }];
        assert!(client.call(version, &changed).await.responses.is_empty());
        client.produce(9, &topic, 2, Some(batch(&["a"]))).await;
        assert!(client.call(version, &next(session, 4)).await.responses.is_empty());
    }
    server.stop().await;
}

/// A waiting fetch session returns when one of its partitions changes, with that partition only.
#[tokio::test]
async fn a_waiting_session_returns_changed_partitions() {
    let server = Server::start().await;
    let (mut consumer, mut other) = (server.connect().await, server.connect().await);
    let topic = other.create_topic(20, &[]).await;
    let all = (0..20).map(|partition| wanted(partition, 0)).collect();
    let opened = consumer.call(12, &request(12, &topic, all).with_session_epoch(0)).await;
    let session = opened.session_id;
    assert!(consumer.call(12, &next(session, 1)).await.responses.is_empty());
    let wait = next(session, 2).with_max_wait_ms(LONG_MS);
    let (fetched, _) =
        tokio::join!(consumer.call(12, &wait), other.produce(9, &topic, 7, Some(batch(&["a"]))));
    let told = only(fetched);
    assert_eq!((told.partition_index, base_offsets(&told)), (7, vec![0]));
    // The records are returned again until the fetch offset moves.
    let again = only(consumer.call(12, &next(session, 3)).await);
    assert_eq!((again.partition_index, base_offsets(&again)), (7, vec![0]));
    // `min_bytes` is the sum over all partitions.
    let size = i32::try_from(batch(&["a"]).len()).unwrap();
    let mut wait = request(12, &topic, vec![wanted(7, 1)]).with_max_wait_ms(LONG_MS).with_min_bytes(3 * size);
    (wait.session_id, wait.session_epoch) = (session, 4);
    let (fetched, ()) = tokio::join!(consumer.call(12, &wait), async {
        for partition in [3, 19, 7] {
            other.produce(9, &topic, partition, Some(batch(&["a"]))).await;
        }
    });
    let mut told: Vec<_> = fetched.responses.iter().flat_map(|topic| &topic.partitions).collect();
    told.sort_by_key(|partition| partition.partition_index);
    let told: Vec<_> = told.into_iter().map(|p| (p.partition_index, base_offsets(p))).collect();
    assert_eq!(told, [(3, vec![0]), (7, vec![1]), (19, vec![0])]);
    // Deletion of the topic also ends the wait.
    let mut wait = request(12, &topic, [3, 7, 19].map(|p| wanted(p, if p == 7 { 2 } else { 1 })).to_vec());
    (wait.session_id, wait.session_epoch, wait.max_wait_ms) = (session, 5, LONG_MS);
    let delete =
        DeleteTopicsRequest::default().with_topic_names(vec![topic.wire_name()]).with_timeout_ms(LONG_MS);
    let (fetched, _) = tokio::join!(consumer.call(12, &wait), other.call(5, &delete));
    let codes = fetched.responses.iter().flat_map(|topic| &topic.partitions).map(|p| p.error_code);
    assert!(codes.clone().count() > 0 && codes.clone().all(|code| code == UNKNOWN_TOPIC_OR_PARTITION));
    server.stop().await;
}

#[tokio::test]
async fn session_errors_apply_to_the_whole_response() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = filled(&mut client, &["a"]).await;
    let open = request(12, &topic, vec![wanted(0, 0)]).with_session_epoch(0);
    let session = client.call(12, &open).await.session_id;
    for (version, request, code) in [
        (12, next(session ^ 0x55, 1), FETCH_SESSION_ID_NOT_FOUND),
        (12, next(session, 5), INVALID_FETCH_SESSION_EPOCH),
        (13, next(session, 1), FETCH_SESSION_TOPIC_ID_ERROR),
        // Closing an unknown session is no error.
        (12, next(session, -1), 0),
        (12, next(session, 1), FETCH_SESSION_ID_NOT_FOUND),
    ] {
        let answer = client.call(version, &request).await;
        assert_eq!((answer.error_code, answer.responses.len()), (code, 0), "{request:?}");
        assert_eq!(answer.session_id, 0);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_fetch_from_an_unknown_replica_is_refused_without_a_session() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let topic = filled(&mut client, &["a"]).await;
    for version in [4, 12, 13, 14, 15, 16, 17, 18] {
        for (epoch, code) in
            [(-1, NOT_LEADER_OR_FOLLOWER), (0, UNKNOWN_LEADER_EPOCH), (9, UNKNOWN_LEADER_EPOCH)]
        {
            // Versions below 9 have no leader epoch.
            let code = if version < 9 { NOT_LEADER_OR_FOLLOWER } else { code };
            let epoch = if version < 9 { -1 } else { epoch };
            let partition = wanted(0, 0).with_current_leader_epoch(epoch);
            let request = request(version, &topic, vec![partition]).with_max_wait_ms(LONG_MS);
            let request = if version >= 15 {
                let state = ReplicaState::default().with_replica_id(7.into()).with_replica_epoch(5);
                request.with_replica_id((-1).into()).with_replica_state(state)
            } else {
                request.with_replica_id(7.into())
            };
            let request = if version >= 7 { request.with_session_epoch(0) } else { request };
            let answer: FetchResponse = client.call(version, &request).await;
            assert_eq!(answer.session_id, 0, "version {version}");
            let partition = only(answer);
            assert_eq!((partition.error_code, partition.high_watermark), (code, -1), "version {version}");
        }
    }
}
