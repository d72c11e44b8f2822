//! Transactions over several brokers while coordinators and leaders are killed or paused. Producers write to partitions
//! with different leaders and commit offsets of groups with other coordinators, with transactions V1 and V2. Consumers
//! must see each transaction completely or not at all, in accordance with what its producer was told.
//!
//! `KLAMM_TRANSACTION_SECONDS=N` sets the duration. `KLAMM_SEED=N` repeats the random choices of a run, though not their
//! exact timing. `KLAMM_TEST_CLUSTER=kafka` runs the test against Apache Kafka.

use std::time::{Duration, Instant};

use integration::chance::Random;
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::report;
use integration::transactions::{
    PARTITIONS, Progress, TIMEOUT, TOPIC, WRITERS, Work, seconds, seed, under_transactions,
};
use integration::wire::Connection;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{GroupId, ProduceRequest, TopicName, TransactionalId, TxnOffsetCommitRequest};
use klamm_protocol::batch::{BatchBuilder, TRANSACTIONAL};

/// Response timeout, after which the request is sent again.
const ANSWER: Duration = Duration::from_secs(3);
const PACE: Duration = Duration::from_millis(5);
/// Topics whose replicas must all be in sync before the next node fails.
const TOPICS: [&str; 3] = [TOPIC, "__transaction_state", "__consumer_offsets"];

/// Node to stop next: the coordinator of a random producer, or the leader of a random partition.
fn victim(cluster: &mut Cluster, random: &mut Random, of_coordinator: bool) -> i32 {
    let writer = format!("writer-{}", random.below(u64::from(WRITERS)));
    let partition = i32::try_from(random.below(4)).unwrap_or(0) % PARTITIONS;
    cluster.until("a victim", |cluster| {
        let mut routes = cluster.routes();
        let address = match of_coordinator {
            true => routes.coordinator_address(&writer, 1),
            false => routes.leader_address(TOPIC, partition),
        };
        let address = address.ok()?;
        cluster.nodes.iter().find(|node| node.address() == address && node.is_up()).map(|node| node.id)
    })
}

fn more(cluster: &mut Cluster, progress: &Progress<'_>, count: u64) {
    let target = progress.ended() + count;
    cluster.until("transactions", |_| (progress.ended() >= target).then_some(()));
}

/// Kills or pauses coordinators and leaders in turn, and waits for progress without each of them.
fn lose_nodes(mut layout: Layout, freezes: bool) {
    // Producers wait for the whole ISR, so a dead node must leave it soon.
    layout = layout.with("replica.lag.time.max.ms", "2000");
    let has_kafka = layout.kinds.contains(&Kind::Kafka);
    let mut cluster = Cluster::start(layout);
    cluster.routes().create_topic(TOPIC, PARTITIONS, 3, &[]);
    let routes = cluster.routes().with_answer_timeout(ANSWER);
    let work = Work {
        routes,
        resends: true,
        excuses: cluster.excuses.clone(),
        timeout: TIMEOUT,
        has_kafka,
        pace: PACE,
        seed: seed(),
    };
    let (length, seed) = (seconds(8), work.seed);
    let (mut losses, mut longest) = (0, Duration::ZERO);
    let counts = under_transactions(work, |progress, random| {
        let since = Instant::now();
        more(&mut cluster, progress, 20);
        while losses < 3 || since.elapsed() < length {
            for topic in TOPICS {
                cluster.await_in_sync(topic);
            }
            more(&mut cluster, progress, 5 + random.below(40));
            let id = victim(&mut cluster, random, losses % 2 == 0);
            let lost = Instant::now();
            // A resumed node still acts as the leader at first.
            let is_frozen = freezes && losses % 3 == 2;
            if is_frozen {
                cluster.freeze(id);
            } else {
                cluster.kill9(id);
            }
            more(&mut cluster, progress, 20);
            longest = longest.max(lost.elapsed());
            if is_frozen {
                cluster.thaw(id);
            } else {
                cluster.launch(id);
            }
            cluster.await_brokers();
            losses += 1;
        }
    });
    // A closed standard error is no reason to fail.
    report(&format!(
        "{counts:?}, {losses} losses, 20 transactions without a node within {longest:.1?} (seed {seed}): each transaction \
         whole or not there"
    ));
    assert!(counts.committed > 0 && counts.aborted > 0, "{counts:?}");
}

#[test]
fn transactions_over_three_brokers_are_atomic() {
    lose_nodes(Layout::three(Kind::under_test(), Voters::Fixed).quick(), true);
}

#[test]
fn klamm_and_kafka_complete_each_others_transactions() {
    let layout = Layout::three(Kind::under_test(), Voters::Initial).quick().with_kind(1, Kind::Kafka);
    // Nodes are not paused, as a mixed cluster took up to twenty seconds to continue without one: too long for this test.
    lose_nodes(layout, false);
}

#[test]
fn a_batch_waits_for_a_hung_coordinator_only_until_it_is_fenced() {
    const NOT_ENOUGH_REPLICAS: i16 = 19;
    const INVALID_PRODUCER_ID_MAPPING: i16 = 49;
    let layout = Layout::three(Kind::Klamm, Voters::Fixed).quick().with("request.timeout.ms", "600000");
    let mut cluster = Cluster::start(layout);
    let mut routes = cluster.routes().with_answer_timeout(Duration::from_mins(1));
    routes.create_topic(TOPIC, 3, 3, &[]);
    let coordinator = cluster.until("a coordinator", |_| routes.coordinator_address("hung", 1).ok());
    let hung = cluster.nodes.iter().find(|node| node.address() == coordinator).expect("its node").id;
    let partitions = routes.partitions(TOPIC).expect("the partitions");
    let partition = partitions.iter().find(|one| one.leader != hung).expect("another leader").index;
    // The coordinator does not know this producer, so its refusal shows that it was asked.
    let batch = BatchBuilder::new().attributes(TRANSACTIONAL).producer(7, 0, 0).record(0, None, None).build();
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch));
    let topic =
        TopicProduceData::default().with_name(TopicName(TOPIC.into())).with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_transactional_id(Some(TransactionalId("hung".into())))
        .with_acks(-1)
        .with_topic_data(vec![topic]);
    let mut leader = routes.leader(TOPIC, partition).expect("a connection");
    let mut produce =
        || leader.call(9, &request).expect("a response").responses[0].partition_responses[0].error_code;
    cluster.until("the coordinator's answer", |_| (produce() == INVALID_PRODUCER_ID_MAPPING).then_some(()));
    cluster.freeze(hung);
    // On a slow machine, the next coordinator may answer already.
    let code = produce();
    assert!([NOT_ENOUGH_REPLICAS, INVALID_PRODUCER_ID_MAPPING].contains(&code), "{code}");
    cluster.thaw(hung);
}

#[test]
fn an_offset_commit_gets_a_retriable_error_while_the_transaction_coordinator_hangs() {
    const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
    const INVALID_PRODUCER_ID_MAPPING: i16 = 49;
    // The request to the coordinator times out long before that node is fenced.
    let layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .with("request.timeout.ms", "2000")
        .with("broker.session.timeout.ms", "600000");
    let mut cluster = Cluster::start(layout);
    let routes = cluster.routes();
    routes.create_topic(TOPIC, 1, 3, &[]);
    let of_group = cluster.until("a group coordinator", |_| routes.coordinator_address("group", 0).ok());
    let mut ids = (0..).map(|number| format!("hung-{number}"));
    let (id, coordinator) = cluster.until("a transaction coordinator on another node", |_| {
        let id = ids.next()?;
        let address = routes.coordinator_address(&id, 1).ok()?;
        (address != of_group).then_some((id, address))
    });
    let hung = cluster.nodes.iter().find(|node| node.address() == coordinator).expect("its node").id;
    let offsets = TxnOffsetCommitRequestTopic::default()
        .with_name(TopicName(TOPIC.into()))
        .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]);
    // The coordinator does not know this producer, so its refusal shows that it was asked.
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(TransactionalId(id.into()))
        .with_group_id(GroupId("group".into()))
        .with_producer_id(7.into())
        .with_topics(vec![offsets]);
    let mut group = Connection::open(&of_group).expect("the node serves");
    let mut commit = || group.call(4, &request).expect("a response").topics[0].partitions[0].error_code;
    cluster.until("the coordinator's answer", |_| (commit() == INVALID_PRODUCER_ID_MAPPING).then_some(()));
    cluster.freeze(hung);
    assert_eq!(commit(), COORDINATOR_LOAD_IN_PROGRESS);
    cluster.thaw(hung);
}
