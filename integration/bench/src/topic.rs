//! Requests before and after a load: topics, end offsets, producer ids.

use std::collections::BTreeMap;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use integration::wire::Connection;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreateTopicsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, IncrementalAlterConfigsRequest, InitProducerIdRequest, ListOffsetsRequest,
    MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::batch::int;
use crate::wire::{accepted, refused};

const CREATE_TOPICS_VERSION: i16 = 7;
const DELETE_TOPICS_VERSION: i16 = 4;
const DELETE_RECORDS_VERSION: i16 = 2;
const ALTER_CONFIGS_VERSION: i16 = 1;
const METADATA_VERSION: i16 = 12;
const LIST_OFFSETS_VERSION: i16 = 7;
const INIT_PRODUCER_ID_VERSION: i16 = 4;
/// Timestamps with which ListOffsets asks for the end and the start of a log.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// Replica ids with which ListOffsets asks a leader, and any replica.
const CONSUMER: BrokerId = BrokerId(-1);
const DEBUGGER: BrokerId = BrokerId(-2);
/// Resource types of configurations.
const TOPIC_RESOURCE: i8 = 2;
pub(crate) const GROUP_RESOURCE: i8 = 32;
/// Time limit until acknowledged records are visible in the end offsets.
const VISIBLE_PATIENCE: Duration = Duration::from_secs(20);
/// Time limit until a started broker leads its partitions. Apache Kafka takes minutes if it has many.
const PATIENCE: Duration = Duration::from_secs(180);

/// Calls `ask` until it succeeds, or [`PATIENCE`] is over.
pub(crate) fn until<T>(ask: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    within(PATIENCE, ask)
}

fn within<T>(patience: Duration, mut ask: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let end = Instant::now() + patience;
    loop {
        match ask() {
            Err(_) if Instant::now() < end => thread::sleep(Duration::from_millis(2)),
            outcome => return outcome,
        }
    }
}

/// Topic of a load.
#[derive(Clone, Debug)]
pub struct Topic {
    /// Name.
    pub name: String,
    /// Topic id, used by Produce and Fetch.
    pub id: Uuid,
    /// Number of partitions.
    pub partitions: i32,
}

/// Node with the partitions that it leads.
#[derive(Clone, Debug)]
pub struct Leader {
    /// Its address.
    pub address: String,
    /// Indexes of the partitions.
    pub partitions: Vec<i32>,
}

pub(crate) fn name(text: &str) -> TopicName {
    TopicName(StrBytes::from_string(text.to_owned()))
}

impl Topic {
    /// Creates a topic with the default replication factor, and waits until all its partitions have leaders.
    ///
    /// # Errors
    /// If the broker refuses the request, or takes too long.
    pub fn create(
        bootstrap: &str,
        topic: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> io::Result<Self> {
        let mut connection = Connection::open(bootstrap)?;
        let id = create(&mut connection, topic, partitions, configs)?;
        let topic = Self { name: topic.to_owned(), id, partitions };
        topic.wait(bootstrap)?;
        Ok(topic)
    }

    /// Creates a topic with these replicas of each partition, and waits until all have leaders.
    ///
    /// # Errors
    /// If the broker refuses the request, or takes too long.
    pub fn create_on(bootstrap: &str, topic: &str, replicas: &[Vec<BrokerId>]) -> io::Result<Self> {
        let assignments = (0..).zip(replicas).map(|(index, nodes)| {
            CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(nodes.clone())
        });
        let wanted = creatable(topic, -1).with_assignments(assignments.collect());
        let id = request_creation(&mut Connection::open(bootstrap)?, wanted)?;
        let topic = Self { name: topic.to_owned(), id, partitions: int(replicas.len())? };
        topic.wait(bootstrap)?;
        Ok(topic)
    }

    /// Starts to move each partition to these replicas.
    ///
    /// # Errors
    /// If the broker refuses the request.
    pub fn reassign(&self, bootstrap: &str, replicas: &[Vec<BrokerId>]) -> io::Result<()> {
        let partitions = (0..).zip(replicas).map(|(index, nodes)| {
            ReassignablePartition::default().with_partition_index(index).with_replicas(Some(nodes.clone()))
        });
        let topic =
            ReassignableTopic::default().with_name(name(&self.name)).with_partitions(partitions.collect());
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let response = Connection::open(bootstrap)?.call(0, &request)?;
        self.check(Some(response.error_code))?;
        let mut moved = response.responses.iter().flat_map(|topic| &topic.partitions);
        moved.try_for_each(|partition| self.check(Some(partition.error_code)))
    }

    /// Waits until every partition has a leader. Returns the end offsets.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait(&self, bootstrap: &str) -> io::Result<Vec<i64>> {
        until(|| self.offsets(bootstrap, LATEST))
    }

    /// Sum of the end offsets.
    ///
    /// # Errors
    /// If a partition gets no leader.
    pub fn written(&self, bootstrap: &str) -> io::Result<u64> {
        Ok(total(&self.wait(bootstrap)?))
    }

    /// Checks that the sum of the end offsets is `expected`.
    ///
    /// # Errors
    /// If it is not.
    pub fn verify(&self, bootstrap: &str, expected: u64) -> io::Result<()> {
        within(VISIBLE_PATIENCE, || same(total(&self.offsets(bootstrap, LATEST)?), expected))
    }

    /// Checks that the sum of the end offsets of one node, which may be a follower, is `expected`.
    ///
    /// # Errors
    /// If it is not.
    pub fn verify_replica(&self, bootstrap: &str, id: BrokerId, expected: u64) -> io::Result<()> {
        let node = describe(bootstrap, &self.name)?.1.into_iter().find(|node| node.node_id == id);
        let node = node.ok_or_else(|| io::Error::other("the node of the replica is down"))?;
        let node = [Leader {
            address: format!("{}:{}", node.host, node.port),
            partitions: (0..self.partitions).collect(),
        }];
        within(VISIBLE_PATIENCE, || same(total(&self.offsets_of(&node, DEBUGGER, LATEST)?), expected))
    }

    /// Checks that retention has deleted records of every partition.
    ///
    /// # Errors
    /// If it has not.
    pub fn verify_retention(&self, bootstrap: &str) -> io::Result<()> {
        within(VISIBLE_PATIENCE, || match self.offsets(bootstrap, EARLIEST)?.contains(&0) {
            true => Err(io::Error::other("retention has not deleted records of every partition")),
            false => Ok(()),
        })
    }

    /// Size of the smallest ISR.
    ///
    /// # Errors
    /// If the broker does not know the topic.
    pub fn fewest_in_sync(&self, bootstrap: &str) -> io::Result<usize> {
        let (found, _) = describe(bootstrap, &self.name)?;
        Ok(found.partitions.iter().map(|partition| partition.isr_nodes.len()).min().unwrap_or(0))
    }

    /// Leaders of all partitions. A single node is reached at `bootstrap`, whatever it advertises.
    ///
    /// # Errors
    /// If a partition has no leader.
    pub fn leaders(&self, bootstrap: &str) -> io::Result<Vec<Leader>> {
        let (found, nodes) = describe(bootstrap, &self.name)?;
        if int(found.partitions.len())? != self.partitions {
            return Err(io::Error::other("the broker does not know all partitions"));
        }
        let mut led: BTreeMap<BrokerId, Vec<i32>> = BTreeMap::new();
        for partition in &found.partitions {
            led.entry(partition.leader_id).or_default().push(partition.partition_index);
        }
        let leader = |(id, mut partitions): (BrokerId, Vec<i32>)| {
            let node = nodes.iter().find(|node| node.node_id == id);
            let node = node.ok_or_else(|| io::Error::other("a partition has no leader"))?;
            let address =
                if nodes.len() == 1 { bootstrap.to_owned() } else { format!("{}:{}", node.host, node.port) };
            partitions.sort_unstable();
            Ok(Leader { address, partitions })
        };
        led.into_iter().map(leader).collect()
    }

    /// Waits until the broker knows a topic and returns it.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn find(bootstrap: &str, topic: &str) -> io::Result<Self> {
        until(|| Self::find_now(bootstrap, topic))
    }

    fn find_now(bootstrap: &str, topic: &str) -> io::Result<Self> {
        let (found, _) = describe(bootstrap, topic)?;
        Ok(Self { name: topic.to_owned(), id: found.topic_id, partitions: int(found.partitions.len())? })
    }

    fn offsets(&self, bootstrap: &str, timestamp: i64) -> io::Result<Vec<i64>> {
        self.offsets_of(&self.leaders(bootstrap)?, CONSUMER, timestamp)
    }

    fn offsets_of(&self, nodes: &[Leader], asker: BrokerId, timestamp: i64) -> io::Result<Vec<i64>> {
        let mut offsets = vec![0; usize::try_from(self.partitions).map_err(io::Error::other)?];
        for node in nodes {
            let partitions = node.partitions.iter().map(|index| {
                ListOffsetsPartition::default().with_partition_index(*index).with_timestamp(timestamp)
            });
            let request = ListOffsetsRequest::default().with_replica_id(asker).with_topics(vec![
                ListOffsetsTopic::default().with_name(name(&self.name)).with_partitions(partitions.collect()),
            ]);
            let response = Connection::open(&node.address)?.call(LIST_OFFSETS_VERSION, &request)?;
            let topic = response.topics.first().ok_or_else(|| io::Error::other("no offsets"))?;
            for partition in &topic.partitions {
                if partition.error_code != 0 {
                    return Err(refused("the offset of a partition", partition.error_code));
                }
                let offset =
                    usize::try_from(partition.partition_index).ok().and_then(|index| offsets.get_mut(index));
                *offset.ok_or_else(|| io::Error::other("a partition that was not asked for"))? =
                    partition.offset;
            }
        }
        Ok(offsets)
    }

    /// True if no partition has a record.
    ///
    /// # Errors
    /// If the broker refuses the request.
    pub fn is_empty(&self, bootstrap: &str) -> io::Result<bool> {
        Ok(self.offsets(bootstrap, EARLIEST)? == self.offsets(bootstrap, LATEST)?)
    }

    /// Sets one key of the topic's configuration.
    ///
    /// # Errors
    /// If the broker refuses the request.
    pub fn configure(&self, bootstrap: &str, key: &str, value: &str) -> io::Result<()> {
        configure(bootstrap, (TOPIC_RESOURCE, &self.name), key, value)
    }

    /// Deletes the records of a partition below an offset.
    ///
    /// # Errors
    /// If the broker refuses the request.
    pub fn delete_records(&self, bootstrap: &str, partition: i32, before: i64) -> io::Result<()> {
        let partition = DeleteRecordsPartition::default().with_partition_index(partition).with_offset(before);
        let topic =
            DeleteRecordsTopic::default().with_name(name(&self.name)).with_partitions(vec![partition]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
        let response = Connection::open(bootstrap)?.call(DELETE_RECORDS_VERSION, &request)?;
        let deleted = response.topics.first().and_then(|topic| topic.partitions.first());
        self.check(deleted.map(|deleted| deleted.error_code))
    }

    /// Deletes the topic.
    ///
    /// # Errors
    /// If the broker refuses the request.
    pub fn delete(&self, bootstrap: &str) -> io::Result<()> {
        let request =
            DeleteTopicsRequest::default().with_topic_names(vec![name(&self.name)]).with_timeout_ms(30_000);
        let response = Connection::open(bootstrap)?.call(DELETE_TOPICS_VERSION, &request)?;
        self.check(response.responses.first().map(|deleted| deleted.error_code))
    }

    fn check(&self, error_code: Option<i16>) -> io::Result<()> {
        match error_code {
            Some(0) => Ok(()),
            Some(code) => Err(refused(&self.name, code)),
            None => Err(io::Error::other("no answer for the topic")),
        }
    }
}

fn total(offsets: &[i64]) -> u64 {
    offsets.iter().map(|offset| u64::try_from(*offset).unwrap_or(0)).sum()
}

fn same(found: u64, expected: u64) -> io::Result<()> {
    if found == expected {
        return Ok(());
    }
    Err(io::Error::other(format!("the topic has {found} records, but {expected} were acknowledged")))
}

fn describe(
    bootstrap: &str,
    topic: &str,
) -> io::Result<(MetadataResponseTopic, Vec<MetadataResponseBroker>)> {
    let request = MetadataRequest::default()
        .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(name(topic)))]))
        .with_allow_auto_topic_creation(false);
    let response = Connection::open(bootstrap)?.call(METADATA_VERSION, &request)?;
    let found = response.topics.into_iter().next().ok_or_else(|| io::Error::other("no such topic"))?;
    accepted(topic, found.error_code)?;
    Ok((found, response.brokers))
}

/// Sets one key of the configuration of a resource, given by its type and name.
pub(crate) fn configure(bootstrap: &str, resource: (i8, &str), key: &str, value: &str) -> io::Result<()> {
    let config = AlterableConfig::default()
        .with_name(StrBytes::from_string(key.to_owned()))
        .with_value(Some(StrBytes::from_string(value.to_owned())));
    let altered = AlterConfigsResource::default()
        .with_resource_type(resource.0)
        .with_resource_name(name(resource.1).0)
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![altered]);
    let response = Connection::open(bootstrap)?.call(ALTER_CONFIGS_VERSION, &request)?;
    let answer = response.responses.first().ok_or_else(|| io::Error::other("no answer for the resource"))?;
    accepted(resource.1, answer.error_code)
}

/// Creates a topic without waiting for its partitions. Returns its id.
///
/// # Errors
/// If the broker refuses the request.
pub fn create(
    connection: &mut Connection,
    topic: &str,
    partitions: i32,
    configs: &[(&str, &str)],
) -> io::Result<Uuid> {
    let configs = configs
        .iter()
        .map(|(key, value)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_string((*key).to_owned()))
                .with_value(Some(StrBytes::from_string((*value).to_owned())))
        })
        .collect();
    request_creation(connection, creatable(topic, partitions).with_configs(configs))
}

fn creatable(topic: &str, partitions: i32) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(-1)
}

fn request_creation(connection: &mut Connection, topic: CreatableTopic) -> io::Result<Uuid> {
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000);
    let response = connection.call(CREATE_TOPICS_VERSION, &request)?;
    match response.topics.first() {
        Some(created) if created.error_code == 0 => Ok(created.topic_id),
        Some(created) => Err(refused("a topic", created.error_code)),
        None => Err(io::Error::other("no answer for the topic")),
    }
}

/// Requests a producer id and epoch. Repeats the request while the broker is starting.
///
/// # Errors
/// If the broker refuses the request.
pub fn init_producer_id(bootstrap: &str) -> io::Result<(i64, i16)> {
    let mut connection = Connection::open(bootstrap)?;
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    until(|| {
        let response = connection.call(INIT_PRODUCER_ID_VERSION, &request)?;
        match response.error_code {
            0 => Ok((response.producer_id.0, response.producer_epoch)),
            code => Err(refused("a producer id", code)),
        }
    })
}

/// Requests the metadata of all topics. Returns the number of partitions.
///
/// # Errors
/// If there is no response.
pub fn metadata(bootstrap: &str) -> io::Result<usize> {
    let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
    let response = Connection::open(bootstrap)?.call(METADATA_VERSION, &request)?;
    Ok(response.topics.iter().map(|topic| topic.partitions.len()).sum())
}
