//! Clients of a cluster that look up partition leaders and coordinators and retry after a failover.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::PartitionData as QuorumDescription;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::{
    CreateTopicsRequest, DescribeClusterRequest, DescribeQuorumRequest, FindCoordinatorRequest, GroupId,
    MetadataRequest, OffsetCommitRequest, OffsetFetchRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::load::{
    Acknowledged, Fetched, Identity, ProducedBatch, Session, Shape, init_producer_id, try_fetch,
};
use crate::wire::{Connection, Handshake, PLAINTEXT};

use super::Kind;

/// Connection timeout. Short, as the nodes are local: no answer means that one is cut off.
const CONNECT: Duration = Duration::from_millis(1000);
/// Response timeout after which another node is asked. Longer than a broker holds back any request.
const ANSWER: Duration = Duration::from_millis(4000);
/// Pause before metadata are requested again.
const BACKOFF: Duration = Duration::from_millis(20);
/// Unacknowledged batches per partition: `max.in.flight.requests.per.connection` of the usual clients.
const IN_FLIGHT: usize = 5;
/// Records after which a producer bumps its epoch, as real producers do after an error.
const EPOCH_RECORDS: i32 = 2_000;

/// A partition as described by a metadata response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub index: i32,
    /// -1 while there is no leader.
    pub leader: i32,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
}

/// Broker addresses, from the bootstrap list and from metadata responses.
#[derive(Clone, Debug)]
pub struct Routes {
    bootstrap: Vec<String>,
    brokers: BTreeMap<i32, String>,
    connect: Duration,
    answer: Duration,
    handshake: Handshake,
}

#[must_use]
pub fn name(text: &str) -> TopicName {
    TopicName(StrBytes::from_string(text.to_owned()))
}

impl Routes {
    /// Starts with these brokers, given as `HOST:PORT`.
    #[must_use]
    pub fn new(bootstrap: Vec<String>) -> Self {
        Self { bootstrap, brokers: BTreeMap::new(), connect: CONNECT, answer: ANSWER, handshake: PLAINTEXT }
    }

    #[must_use]
    pub fn with_handshake(self, handshake: Handshake) -> Self {
        Self { handshake, ..self }
    }

    /// Sets the response timeout.
    #[must_use]
    pub fn with_answer_timeout(mut self, answer: Duration) -> Self {
        self.answer = answer;
        self.connect = answer.min(CONNECT);
        self
    }

    /// One client per bootstrap broker, each of which asks that broker only.
    #[must_use]
    pub fn each_broker(&self) -> Vec<Self> {
        let alone = |address: &String| Self { bootstrap: vec![address.clone()], ..self.clone() };
        self.bootstrap.iter().map(alone).collect()
    }

    /// Connects to this address.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn open(&self, address: &str) -> io::Result<Connection> {
        Connection::open_with(address, self.connect, self.answer, self.handshake)
    }

    /// Sends the request to one broker after the other until one answers.
    pub fn ask<T>(&self, mut question: impl FnMut(&mut Connection) -> io::Result<T>) -> Option<T> {
        self.bootstrap.iter().find_map(|address| {
            let mut connection = self.open(address).ok()?;
            question(&mut connection).ok()
        })
    }

    /// The ids of the brokers that serve.
    #[must_use]
    pub fn brokers(&self) -> Option<Vec<i32>> {
        self.ask(|connection| {
            let response = connection.call(12, &MetadataRequest::default().with_topics(Some(Vec::new())))?;
            Ok(response.brokers.iter().map(|broker| broker.node_id.0).collect())
        })
    }

    /// The cluster's id.
    #[must_use]
    pub fn cluster_id(&self) -> Option<String> {
        self.ask(|connection| {
            let response = connection.call(0, &DescribeClusterRequest::default())?;
            Ok(response.cluster_id.to_string())
        })
    }

    /// Node id of the active controller.
    #[must_use]
    pub fn quorum_leader(&self) -> Option<i32> {
        self.quorum_epoch().map(|(_, leader)| leader).filter(|leader| *leader >= 0)
    }

    /// Epoch and leader of the metadata quorum.
    #[must_use]
    pub fn quorum_epoch(&self) -> Option<(i32, i32)> {
        self.quorum().map(|found| (found.leader_epoch, found.leader_id.0))
    }

    /// Node ids of the voters.
    #[must_use]
    pub fn voters(&self) -> Option<Vec<i32>> {
        self.quorum().map(|found| found.current_voters.iter().map(|voter| voter.replica_id.0).collect())
    }

    #[must_use]
    pub fn quorum(&self) -> Option<QuorumDescription> {
        let partition = PartitionData::default().with_partition_index(0);
        let topic =
            TopicData::default().with_topic_name(name("__cluster_metadata")).with_partitions(vec![partition]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        self.ask(|connection| {
            let response = connection.call(1, &request)?;
            let error_code = response.error_code;
            let found =
                response.topics.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
            let found = found.filter(|found| error_code == 0 && found.error_code == 0);
            found.ok_or_else(|| io::Error::other("no answer about the quorum"))
        })
    }

    /// The partitions of a topic by index; `None` if no broker answers or the topic does not exist.
    pub fn partitions(&self, topic: &str) -> Option<Vec<Partition>> {
        self.describe(topic).map(|(partitions, _)| partitions)
    }

    fn describe(&self, topic: &str) -> Option<(Vec<Partition>, BTreeMap<i32, String>)> {
        let asked = MetadataRequestTopic::default().with_name(Some(name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![asked]));
        self.ask(|connection| {
            let response = connection.call(12, &request)?;
            let found = response.topics.into_iter().next().filter(|found| found.error_code == 0);
            let found = found.ok_or_else(|| io::Error::other("no such topic"))?;
            let ids = |list: &[kafka_protocol::messages::BrokerId]| list.iter().map(|id| id.0).collect();
            let mut partitions: Vec<Partition> = found
                .partitions
                .iter()
                .map(|partition| Partition {
                    index: partition.partition_index,
                    leader: partition.leader_id.0,
                    leader_epoch: partition.leader_epoch,
                    replicas: ids(&partition.replica_nodes),
                    in_sync: ids(&partition.isr_nodes),
                })
                .collect();
            partitions.sort_unstable_by_key(|partition| partition.index);
            let address = |host: &str, port: i32| format!("{host}:{port}");
            let brokers = response.brokers.iter();
            let brokers = brokers.map(|broker| (broker.node_id.0, address(&broker.host, broker.port)));
            Ok((partitions, brokers.collect()))
        })
    }

    /// Address of a partition's leader.
    ///
    /// # Errors
    /// If there is no leader, or no broker answers.
    pub fn leader_address(&mut self, topic: &str, partition: i32) -> io::Result<String> {
        let (partitions, brokers) =
            self.describe(topic).ok_or_else(|| io::Error::other("nobody knows the topic"))?;
        self.brokers.extend(brokers);
        let leader = partitions.iter().find(|one| one.index == partition).map(|one| one.leader);
        let address = leader.and_then(|leader| self.brokers.get(&leader));
        address.cloned().ok_or_else(|| io::Error::other("nobody leads the partition"))
    }

    /// Connects to the leader of a partition.
    ///
    /// # Errors
    /// If there is no leader, or the connection to it fails.
    pub fn leader(&mut self, topic: &str, partition: i32) -> io::Result<Connection> {
        let address = self.leader_address(topic, partition)?;
        self.open(&address)
    }

    /// Address of a coordinator. `key_type` 0 is a group, 1 a transactional id.
    ///
    /// # Errors
    /// If no broker knows the coordinator.
    pub fn coordinator_address(&self, key: &str, key_type: i8) -> io::Result<String> {
        let key = StrBytes::from_string(key.to_owned());
        let request =
            FindCoordinatorRequest::default().with_key_type(key_type).with_coordinator_keys(vec![key]);
        let found = self.ask(|connection| {
            let response = connection.call(4, &request)?;
            let found = &response.coordinators[0];
            if found.error_code != 0 {
                return Err(io::Error::other(format!("FindCoordinator answers {}", found.error_code)));
            }
            Ok(format!("{}:{}", found.host.as_str(), found.port))
        });
        found.ok_or_else(|| io::Error::other("nobody knows the coordinator"))
    }

    /// Connects to the coordinator of a group.
    ///
    /// # Errors
    /// If no broker knows the coordinator, or the connection to it fails.
    pub fn coordinator(&self, group: &str) -> io::Result<Connection> {
        self.open(&self.coordinator_address(group, 0)?)
    }

    /// Tries once to create a topic with one partition. Returns the error code, or `None` if no broker answers.
    #[must_use]
    pub fn try_create_topic(&self, topic: &str) -> Option<i16> {
        let wanted = CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(1)
            .with_replication_factor(-1);
        let request = CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(10_000);
        self.ask(|connection| Ok(connection.call(7, &request)?.topics[0].error_code))
    }

    /// Creates a topic and waits until all its partitions have leaders.
    ///
    /// # Panics
    /// If that takes too long.
    pub fn create_topic(&self, topic: &str, partitions: i32, replicas: i16, config: &[(&str, &str)]) {
        let entry = |(key, value): &(&str, &str)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_string((*key).to_owned()))
                .with_value(Some(StrBytes::from_string((*value).to_owned())))
        };
        let wanted = CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(partitions)
            .with_replication_factor(replicas)
            .with_configs(config.iter().map(entry).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(10_000);
        let patient = self.clone().with_answer_timeout(Duration::from_secs(15));
        crate::until(&format!("{topic} to be created"), super::PATIENCE, || {
            let code = patient.ask(|connection| Ok(connection.call(7, &request)?.topics[0].error_code))?;
            // TOPIC_ALREADY_EXISTS: an earlier attempt succeeded, and its response was lost.
            assert!([0, 36, 41, 7, 14, 38].contains(&code), "CreateTopics answers {code}");
            (code == 0 || code == 36).then_some(())
        });
        crate::until(&format!("leaders of {topic}"), super::PATIENCE, || {
            let found = self.partitions(topic)?;
            let expected = usize::try_from(partitions).ok()?;
            (found.len() == expected && found.iter().all(|one| one.leader >= 0)).then_some(())
        });
    }
}

/// Outcome of a produce request for an idempotent producer.
enum Verdict {
    Stored(i64),
    /// Stored by an earlier attempt, at an unknown offset.
    StoredBefore,
    /// To be sent again, to the current leader.
    Again(i16),
}

fn verdict(code: i16, base_offset: i64, in_order: bool) -> Verdict {
    match code {
        0 if base_offset >= 0 => Verdict::Stored(base_offset),
        0 | 46 => Verdict::StoredBefore,
        // UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT,
        // NETWORK_EXCEPTION, NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS_AFTER_APPEND, KAFKA_STORAGE_ERROR,
        // FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH.
        3 | 5 | 6 | 7 | 13 | 19 | 20 | 56 | 74 | 75 => Verdict::Again(code),
        // OUT_OF_ORDER_SEQUENCE_NUMBER, as an earlier batch was refused.
        45 if !in_order => Verdict::Again(code),
        code => panic!("a producer is answered {code}"),
    }
}

/// Idempotent producer with `acks=all` for one partition, which follows the leader.
pub struct Writer {
    number: u16,
    partition: i32,
    shape: Shape,
    session: Option<Session>,
    /// True if brokers store no batch whose predecessor was refused, as klamm promises. A leader of Apache Kafka
    /// accepts any first sequence number from a producer that it does not know.
    in_order: bool,
    /// True once this leader has stored a batch of this epoch. Until then only one is in flight, unless brokers are `in_order`.
    is_known: bool,
    count: i32,
    in_flight: VecDeque<ProducedBatch>,
}

impl Writer {
    /// Creates a writer. Its number must be unique within the test.
    #[must_use]
    pub fn new(number: u16, partition: i32, shape: Shape) -> Self {
        Self {
            number,
            partition,
            shape,
            session: None,
            in_order: Kind::under_test() == Kind::Klamm,
            is_known: false,
            count: 0,
            in_flight: VecDeque::new(),
        }
    }

    /// Adapts the writer to clusters with nodes of Apache Kafka; see `in_order`.
    #[must_use]
    pub fn with_kafka_leaders(self) -> Self {
        Self { in_order: false, ..self }
    }

    /// Number of records created so far.
    #[must_use]
    pub fn record_count(&self) -> i32 {
        self.count
    }

    /// Produces until `stop` returns true, then waits until every record is acknowledged. `note` receives each
    /// acknowledgement; its offset is -1 if an earlier attempt had stored the batch.
    ///
    /// # Panics
    /// If the oldest unacknowledged batch is refused for longer than [`super::PATIENCE`].
    pub fn run(
        &mut self,
        routes: &mut Routes,
        mut acknowledged: impl FnMut(Acknowledged),
        stop: impl Fn() -> bool,
        pace: Duration,
    ) {
        let mut progress = Instant::now();
        let mut complaint = String::new();
        while !(stop() && self.in_flight.is_empty()) {
            let result = self.play(routes, &mut progress, &mut acknowledged, &stop, pace);
            if let Err(error) = result {
                complaint = error.to_string();
                thread::sleep(BACKOFF);
            }
            assert!(
                progress.elapsed() < super::PATIENCE,
                "producer {} has no acknowledgement for {:?}: {complaint}",
                self.number,
                super::PATIENCE
            );
        }
    }

    fn is_epoch_over(&self) -> bool {
        self.session.is_some_and(|session| self.count - session.since >= EPOCH_RECORDS)
    }

    /// Bumps the epoch once every record of the last one is acknowledged. Sequence numbers restart at 0.
    fn begin_epoch_if_due(&mut self) {
        if self.in_flight.is_empty() && self.is_epoch_over() {
            let next = |session: Session| Session { epoch: session.epoch + 1, since: self.count, ..session };
            self.session = self.session.map(next);
            self.is_known = false;
        }
    }

    fn play(
        &mut self,
        routes: &mut Routes,
        progress: &mut Instant,
        acknowledged: &mut impl FnMut(Acknowledged),
        stop: &impl Fn() -> bool,
        pace: Duration,
    ) -> io::Result<()> {
        let mut connection = routes.leader(&self.shape.topic, self.partition)?;
        if self.session.is_none() {
            self.session = Some(init_producer_id(&mut connection)?);
        }
        // A replica of Apache Kafka that starts after a tiered segment discards that segment's producer state.
        self.is_known = false;
        let mut sent = 0;
        loop {
            self.begin_epoch_if_due();
            let in_flight_max = if self.in_order || self.is_known { IN_FLIGHT } else { 1 };
            for batch in self.in_flight.iter().take(in_flight_max).skip(sent) {
                batch.send(&mut connection, &self.shape)?;
            }
            while self.in_flight.len() < in_flight_max && !self.is_epoch_over() && !stop() {
                let first = Identity { producer: self.number, count: self.count };
                let batch = ProducedBatch::new(first, self.partition, &self.shape, self.session);
                self.count += self.shape.batch_records;
                let result = batch.send(&mut connection, &self.shape);
                self.in_flight.push_back(batch);
                result?;
                thread::sleep(pace);
            }
            if self.in_flight.is_empty() {
                return Ok(());
            }
            sent = self.in_flight.len().min(in_flight_max) - 1;
            let (code, base_offset) = ProducedBatch::receive(&mut connection)?;
            let base_offset = match verdict(code, base_offset, self.in_order) {
                Verdict::Stored(base_offset) => base_offset,
                Verdict::StoredBefore => -1,
                Verdict::Again(code) => return Err(io::Error::other(format!("Produce answers {code}"))),
            };
            self.is_known = true;
            if let Some(batch) = self.in_flight.pop_front() {
                acknowledged(batch.acknowledged(base_offset));
            }
            *progress = Instant::now();
        }
    }
}

/// Consumer of one partition, from its leader or from a given broker.
pub struct Reader {
    topic: String,
    partition: i32,
    /// Broker to fetch from; `None` for the current leader.
    from: Option<String>,
    connection: Option<Connection>,
}

impl Reader {
    #[must_use]
    pub fn of_leader(topic: &str, partition: i32) -> Self {
        Self { topic: topic.to_owned(), partition, from: None, connection: None }
    }

    /// Fetches from this broker, also while it is a follower.
    #[must_use]
    pub fn of_replica(topic: &str, partition: i32, address: String) -> Self {
        Self { topic: topic.to_owned(), partition, from: Some(address), connection: None }
    }

    /// Fetches from this offset on; `None` if the broker does not answer or is not the leader.
    ///
    /// # Panics
    /// If the offset is out of range: records that were read before are lost.
    pub fn read(&mut self, routes: &mut Routes, offset: i64) -> Option<Fetched> {
        let Self { topic, partition, from, .. } = self;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => match from {
                Some(address) => routes.open(address).ok()?,
                None => routes.leader(topic, *partition).ok()?,
            },
        };
        match try_fetch(&mut connection, topic, *partition, offset).ok()? {
            Ok(found) => {
                self.connection = Some(connection);
                Some(found)
            }
            Err(1) => panic!("offset {offset} of {topic}-{partition} is out of range: what was read is lost"),
            // UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, REPLICA_NOT_AVAILABLE,
            // KAFKA_STORAGE_ERROR, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, OFFSET_NOT_AVAILABLE.
            Err(3 | 5 | 6 | 9 | 56 | 74 | 75 | 78) => None,
            Err(code) => panic!("Fetch of {topic}-{partition} answers {code}"),
        }
    }
}

/// Commits an offset of partition 0. Returns `false` if the coordinator is moving or loading.
///
/// # Errors
/// If the connection fails. The offset may have been stored.
///
/// # Panics
/// If the broker answers with an error that is not retriable.
pub fn commit(connection: &mut Connection, group: &str, topic: &str, offset: i64) -> io::Result<bool> {
    let partition = OffsetCommitRequestPartition::default()
        .with_partition_index(0)
        .with_committed_offset(offset)
        .with_committed_metadata(Some(StrBytes::from_string(offset.to_string())));
    let topic = OffsetCommitRequestTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    let response = connection.call(9, &request)?;
    match response.topics[0].partitions[0].error_code {
        0 => Ok(true),
        // Retriable: the coordinator is loading, has moved or lacks replicas, the request timed out, or the topic is
        // not known there yet.
        3 | 7 | 14..=16 => Ok(false),
        code => panic!("OffsetCommit answers {code}"),
    }
}

/// Committed offset and metadata of partition 0; `None` if the coordinator is moving or loading.
///
/// # Errors
/// If the connection fails.
///
/// # Panics
/// If the broker answers with an error that is not retriable.
pub fn committed(connection: &mut Connection, group: &str, topic: &str) -> io::Result<Option<(i64, String)>> {
    let topic = OffsetFetchRequestTopics::default().with_name(name(topic)).with_partition_indexes(vec![0]);
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
        .with_topics(Some(vec![topic]));
    let request = OffsetFetchRequest::default().with_groups(vec![group]);
    let response = connection.call(8, &request)?;
    match response.groups[0].error_code {
        0 => {
            let found = &response.groups[0].topics[0].partitions[0];
            assert_eq!(found.error_code, 0, "OffsetFetch");
            Ok(Some((found.committed_offset, found.metadata.as_deref().unwrap_or_default().to_owned())))
        }
        7 | 14..=16 => Ok(None),
        code => panic!("OffsetFetch answers {code}"),
    }
}
