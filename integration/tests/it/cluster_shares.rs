//! A share group over three brokers, whose partition leaders, share coordinators and group coordinator are killed. Every
//! acknowledged record is delivered, and no record is delivered again after its acceptance was acknowledged.
//!
//! `KLAMM_TEST_CLUSTER=kafka` runs the test against Apache Kafka.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::client::{Routes, Writer};
use integration::cluster::work::Finish;
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::{Acknowledged, Shape};
use integration::report;
use integration::wire::Connection;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use kafka_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    GroupId, IncrementalAlterConfigsRequest, MetadataRequest, ShareAcknowledgeRequest, ShareFetchRequest,
    ShareGroupHeartbeatRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

const TOPIC: &str = "jobs";
const GROUP: &str = "crew";
/// Topic with the state of share groups.
const STATE: &str = "__share_group_state";
const PARTITIONS: i32 = 3;
/// Four members per partition.
const MEMBERS: u8 = 12;
const LOSSES: usize = 3;
/// Lock timeout of a record: the shortest that brokers allow here.
const LOCK_MS: &str = "1000";
/// More attempts than a record needs. Each loss of a leader may cost one.
const ATTEMPTS: &str = "10";
const PACE: Duration = Duration::from_millis(20);
const ACCEPT: i8 = 1;

/// Partition and offset of a record.
type Place = (i32, i64);

/// Delivered and accepted records.
#[derive(Default)]
struct Seen {
    delivered: HashSet<Place>,
    /// Records whose acceptance was acknowledged.
    accepted: HashSet<Place>,
    /// Number of repeated deliveries.
    again: u64,
    /// Records delivered again after they were accepted. Must stay empty.
    wrong: Vec<Place>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Metadata of the topic.
fn described(connection: &mut Connection) -> io::Result<MetadataResponseTopic> {
    let asked = MetadataRequestTopic::default().with_name(Some(TopicName(text(TOPIC))));
    let answer = connection.call(12, &MetadataRequest::default().with_topics(Some(vec![asked])))?;
    answer.topics.into_iter().next().ok_or_else(|| io::Error::other("no such topic"))
}

/// Member of the group, which fetches from one partition. With few partitions every member is assigned all of them.
struct Member<'a> {
    id: String,
    partition: i32,
    routes: Routes,
    seen: &'a Mutex<Seen>,
    stop: &'a AtomicBool,
}

impl Member<'_> {
    fn stops(&self) -> bool {
        self.stop.load(Ordering::SeqCst)
    }

    /// Sends heartbeats to the current coordinator.
    fn stay(&self) {
        let mut epoch = 0;
        while !self.stops() {
            // An error means that the coordinator has moved.
            let _ = self
                .routes
                .coordinator(GROUP)
                .and_then(|mut coordinator| self.beat(&mut coordinator, &mut epoch));
            thread::sleep(PACE);
        }
    }

    fn beat(&self, coordinator: &mut Connection, epoch: &mut i32) -> io::Result<()> {
        while !self.stops() {
            let topics = (*epoch == 0).then(|| vec![TopicName(text(TOPIC))]);
            let beat = ShareGroupHeartbeatRequest::default()
                .with_group_id(GroupId(text(GROUP)))
                .with_member_id(text(&self.id))
                .with_member_epoch(*epoch)
                .with_subscribed_topic_names(topics);
            let answer = coordinator.call(1, &beat)?;
            match answer.error_code {
                0 => *epoch = answer.member_epoch,
                // The coordinator is loading or has moved.
                14..=16 => return Ok(()),
                // UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH: join again.
                25 | 110 => *epoch = 0,
                code => panic!("ShareGroupHeartbeat error {code}: {:?}", answer.error_message),
            }
            thread::sleep(Duration::from_millis(200));
        }
        Ok(())
    }

    fn work(&mut self) {
        while !self.stops() {
            // An error means that the leader has moved.
            let _ =
                self.routes.leader(TOPIC, self.partition).and_then(|mut leader| self.consume(&mut leader));
            thread::sleep(PACE);
        }
    }

    /// Fetches and accepts records in a new share session until the connection or the session ends.
    fn consume(&self, leader: &mut Connection) -> io::Result<()> {
        let topic_id = described(leader)?.topic_id;
        let mut epoch = 0;
        while !self.stops() {
            let partition = FetchPartition::default().with_partition_index(self.partition);
            let topic = FetchTopic::default().with_topic_id(topic_id).with_partitions(vec![partition]);
            let fetch = ShareFetchRequest::default()
                .with_group_id(Some(GroupId(text(GROUP))))
                .with_member_id(Some(text(&self.id)))
                .with_share_session_epoch(epoch)
                .with_max_wait_ms(200)
                .with_min_bytes(1)
                .with_max_bytes(1 << 20)
                .with_max_records(50)
                .with_batch_size(50)
                .with_topics(if epoch == 0 { vec![topic] } else { Vec::new() });
            let answer = leader.call(1, &fetch)?;
            if answer.error_code != 0 {
                return Err(io::Error::other(format!("ShareFetch answers {}", answer.error_code)));
            }
            epoch += 1;
            let mut acquired = Vec::new();
            for data in answer.responses.iter().flat_map(|topic| &topic.partitions) {
                if data.error_code != 0 {
                    return Err(io::Error::other(format!("the partition answers {}", data.error_code)));
                }
                acquired.extend(
                    data.acquired_records.iter().map(|range| (range.first_offset, range.last_offset)),
                );
            }
            if !acquired.is_empty() {
                self.deliver(&acquired);
                self.accept(leader, AcknowledgeTopic::default().with_topic_id(topic_id), epoch, &acquired)?;
                epoch += 1;
            }
        }
        Ok(())
    }

    fn accept(
        &self,
        leader: &mut Connection,
        topic: AcknowledgeTopic,
        epoch: i32,
        acquired: &[(i64, i64)],
    ) -> io::Result<()> {
        let batches = acquired.iter().map(|(first, last)| {
            AcknowledgementBatch::default()
                .with_first_offset(*first)
                .with_last_offset(*last)
                .with_acknowledge_types(vec![ACCEPT])
        });
        let partition = AcknowledgePartition::default()
            .with_partition_index(self.partition)
            .with_acknowledgement_batches(batches.collect());
        let topic = topic.with_partitions(vec![partition]);
        let accept = ShareAcknowledgeRequest::default()
            .with_group_id(Some(GroupId(text(GROUP))))
            .with_member_id(Some(text(&self.id)))
            .with_share_session_epoch(epoch)
            .with_topics(vec![topic]);
        let answer = leader.call(1, &accept)?;
        let code =
            answer.responses.iter().flat_map(|topic| &topic.partitions).map(|data| data.error_code).next();
        if answer.error_code != 0 || code != Some(0) {
            return Err(io::Error::other(format!("ShareAcknowledge answers {code:?}")));
        }
        let places = acquired.iter().flat_map(|(first, last)| *first..=*last);
        lock(self.seen).accepted.extend(places.map(|offset| (self.partition, offset)));
        Ok(())
    }

    fn deliver(&self, acquired: &[(i64, i64)]) {
        let mut seen = lock(self.seen);
        for offset in acquired.iter().flat_map(|(first, last)| *first..=*last) {
            let place = (self.partition, offset);
            if seen.accepted.contains(&place) {
                seen.wrong.push(place);
            }
            if !seen.delivered.insert(place) {
                seen.again += 1;
            }
        }
    }
}

/// Sets the group's configuration.
fn configure(cluster: &mut Cluster) {
    let entries = [
        ("share.auto.offset.reset", "earliest"),
        ("share.record.lock.duration.ms", LOCK_MS),
        ("share.delivery.count.limit", ATTEMPTS),
    ];
    let entry = |(name, value): (&str, &str)| {
        AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)))
    };
    let resource = AlterConfigsResource::default()
        .with_resource_type(32)
        .with_resource_name(text(GROUP))
        .with_configs(entries.into_iter().map(entry).collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let address = cluster.node(1).address();
    let mut connection = cluster.routes().open(&address).expect("node 1 serves");
    let answer = connection.call(1, &request).expect("node 1 answers");
    assert_eq!(answer.responses[0].error_code, 0, "{:?}", answer.responses[0].error_message);
}

/// Node to kill next: a leader of the topic, a leader of the state topic, or the group coordinator.
fn victim(cluster: &mut Cluster, loss: usize) -> i32 {
    cluster.until("a victim", |cluster| {
        let mut routes = cluster.routes();
        let address = match loss % 3 {
            0 => routes.leader_address(TOPIC, 0),
            1 => routes.leader_address(STATE, 0),
            _ => routes.coordinator_address(GROUP, 0),
        };
        let address = address.ok()?;
        cluster.nodes.iter().find(|node| node.address() == address && node.is_up()).map(|node| node.id)
    })
}

/// Acknowledged records that were not delivered. A record whose acceptance got no response may count as accepted.
fn missing(acknowledged: &Mutex<Vec<Acknowledged>>, seen: &Mutex<Seen>) -> Vec<Place> {
    let seen = lock(seen);
    let known = lock(acknowledged);
    let places = known
        .iter()
        .filter(|one| one.base_offset >= 0)
        .flat_map(|one| (0..i64::from(one.records)).map(|at| (one.partition, one.base_offset + at)));
    places.filter(|place| !seen.delivered.contains(place)).collect()
}

fn more(cluster: &mut Cluster, seen: &Mutex<Seen>, count: usize) {
    let by_partition = |partition| lock(seen).accepted.iter().filter(|place| place.0 == partition).count();
    for partition in 0..PARTITIONS {
        let goal = by_partition(partition) + count;
        cluster.until(&format!("accepted records of partition {partition}"), |_| {
            (by_partition(partition) >= goal).then_some(())
        });
    }
}

#[test]
fn a_share_group_survives_the_loss_of_leaders_and_coordinators() {
    let layout = Layout::three(Kind::under_test(), Voters::Fixed).quick();
    let layout = layout
        .with("replica.lag.time.max.ms", "2000")
        .with("group.share.min.record.lock.duration.ms", LOCK_MS);
    let mut cluster = Cluster::start(layout);
    cluster.routes().create_topic(TOPIC, PARTITIONS, 3, &[]);
    configure(&mut cluster);
    let (seen, acknowledged) = (Mutex::<Seen>::default(), Mutex::<Vec<Acknowledged>>::default());
    let (written, stop) = (AtomicBool::new(false), AtomicBool::new(false));
    let mut longest = Duration::ZERO;
    thread::scope(|scope| {
        let (_written, _stop) = (Finish(&written), Finish(&stop));
        let (seen, acknowledged, written, stop) = (&seen, &acknowledged, &written, &stop);
        let shape = Shape { topic: TOPIC.into(), partitions: PARTITIONS, batch_records: 5, value_bytes: 100 };
        let mut writers = Vec::new();
        for partition in 0..PARTITIONS {
            let (mut routes, shape) = (cluster.routes(), shape.clone());
            writers.push(scope.spawn(move || {
                let mut writer = Writer::new(u16::try_from(partition).unwrap_or(0), partition, shape);
                let note = |one| lock(acknowledged).push(one);
                writer.run(&mut routes, note, || written.load(Ordering::SeqCst), PACE);
            }));
        }
        for number in 0..MEMBERS {
            let (partition, routes) = (i32::from(number) % PARTITIONS, cluster.routes());
            // Members choose their own ids, which real clients generate at random.
            let id = format!("AAAAAAAAAAAAAAAAAAAA{}A", char::from(b'A' + number));
            let mut member = Member { id: id.clone(), partition, routes: routes.clone(), seen, stop };
            scope.spawn(move || Member { id, partition, routes, seen, stop }.stay());
            scope.spawn(move || member.work());
        }
        more(&mut cluster, seen, 20);
        for loss in 0..LOSSES {
            for topic in [TOPIC, "__consumer_offsets", STATE] {
                cluster.await_in_sync(topic);
            }
            more(&mut cluster, seen, 50);
            let id = victim(&mut cluster, loss);
            let lost = Instant::now();
            cluster.kill9(id);
            more(&mut cluster, seen, 50);
            longest = longest.max(lost.elapsed());
            cluster.launch(id);
            cluster.await_brokers();
        }
        written.store(true, Ordering::SeqCst);
        for writer in writers {
            assert!(writer.join().is_ok(), "a writer failed; see above");
        }
        cluster
            .until("every record to be accepted", |_| missing(acknowledged, seen).is_empty().then_some(()));
    });
    let seen = lock(&seen);
    let by_partition = seen.accepted.iter().fold(BTreeMap::<i32, u64>::new(), |mut counts, place| {
        *counts.entry(place.0).or_default() += 1;
        counts
    });
    // A closed standard error is no reason to fail.
    report(&format!(
        "accepted by partition: {by_partition:?}, {} delivered, {} times again, {LOSSES} losses, 50 accepted in each \
         partition without a node within {longest:.1?}",
        seen.delivered.len(),
        seen.again
    ));
    assert!(seen.wrong.is_empty(), "accepted records came again: {:?}", seen.wrong);
}
