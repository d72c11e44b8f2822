//! Requests before and after a load: topics, end offsets, producer ids.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use integration::wire::Connection;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
    InitProducerIdRequest, ListOffsetsRequest, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::batch::int;
use crate::wire::refused;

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
/// Resource type of a topic's configuration.
const TOPIC_RESOURCE: i8 = 2;
/// Time limit until a started broker leads its partitions. Apache Kafka takes minutes if it has many.
const PATIENCE: Duration = Duration::from_secs(180);

/// Calls `ask` until it succeeds, or [`PATIENCE`] is over.
fn until<T>(mut ask: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let end = Instant::now() + PATIENCE;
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

fn name(text: &str) -> TopicName {
    TopicName(StrBytes::from_string(text.to_owned()))
}

impl Topic {
    /// Creates a topic and waits until all its partitions have leaders.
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
        topic.wait(&mut connection)?;
        Ok(topic)
    }

    /// Waits until every partition has a leader. Returns the end offsets.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait(&self, connection: &mut Connection) -> io::Result<Vec<i64>> {
        until(|| self.offsets(connection, LATEST))
    }

    /// Waits until the broker knows a topic and returns it.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn find(bootstrap: &str, topic: &str) -> io::Result<Self> {
        until(|| Self::find_now(bootstrap, topic))
    }

    fn find_now(bootstrap: &str, topic: &str) -> io::Result<Self> {
        let request = MetadataRequest::default()
            .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(name(topic)))]))
            .with_allow_auto_topic_creation(false);
        let response = Connection::open(bootstrap)?.call(METADATA_VERSION, &request)?;
        let found = response.topics.into_iter().next().ok_or_else(|| io::Error::other("no such topic"))?;
        if found.error_code != 0 {
            return Err(refused(topic, found.error_code));
        }
        Ok(Self { name: topic.to_owned(), id: found.topic_id, partitions: int(found.partitions.len())? })
    }

    fn offsets(&self, connection: &mut Connection, timestamp: i64) -> io::Result<Vec<i64>> {
        let partitions = (0..self.partitions)
            .map(|index| {
                ListOffsetsPartition::default().with_partition_index(index).with_timestamp(timestamp)
            })
            .collect();
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![
            ListOffsetsTopic::default().with_name(name(&self.name)).with_partitions(partitions),
        ]);
        let response = connection.call(LIST_OFFSETS_VERSION, &request)?;
        let topic = response.topics.first().ok_or_else(|| io::Error::other("no offsets"))?;
        let mut offsets = vec![0; topic.partitions.len()];
        for partition in &topic.partitions {
            if partition.error_code != 0 {
                return Err(refused("the offset of a partition", partition.error_code));
            }
            let offset =
                usize::try_from(partition.partition_index).ok().and_then(|index| offsets.get_mut(index));
            *offset.ok_or_else(|| io::Error::other("a partition that was not asked for"))? = partition.offset;
        }
        Ok(offsets)
    }

    /// True if no partition has a record.
    ///
    /// # Errors
    /// If the broker refuses the request.
    pub fn is_empty(&self, bootstrap: &str) -> io::Result<bool> {
        let mut connection = Connection::open(bootstrap)?;
        Ok(self.offsets(&mut connection, EARLIEST)? == self.offsets(&mut connection, LATEST)?)
    }

    /// Sets one key of the topic's configuration.
    ///
    /// # Errors
    /// If the broker refuses the request.
    pub fn configure(&self, bootstrap: &str, key: &str, value: &str) -> io::Result<()> {
        let config = AlterableConfig::default()
            .with_name(StrBytes::from_string(key.to_owned()))
            .with_value(Some(StrBytes::from_string(value.to_owned())));
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC_RESOURCE)
            .with_resource_name(name(&self.name).0)
            .with_configs(vec![config]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let response = Connection::open(bootstrap)?.call(ALTER_CONFIGS_VERSION, &request)?;
        self.check(response.responses.first().map(|altered| altered.error_code))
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
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(1)
        .with_configs(configs);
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
