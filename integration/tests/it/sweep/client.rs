//! Single attempts of the requests that the sweep needs, to one node or to a cluster.

use std::collections::HashMap;
use std::fmt;

use bytes::Bytes;
use integration::committed::{FETCH_VERSION, request};
use integration::wire::Connection;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, FindCoordinatorRequest, GroupId,
    ListOffsetsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest, TopicName,
};
use kafka_protocol::protocol::{Request, StrBytes};

const TIMEOUT_MS: i32 = 30_000;
const FETCH_BYTES: i32 = 1 << 20;
const EARLIEST: i64 = -2;
const LEADER_NOT_AVAILABLE: i16 = 5;

/// Topic and index of a partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition(pub String, pub i32);

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.1)
    }
}

/// Reason why a request did not succeed. It may have had its effect all the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Disconnected,
    Code(i16),
}

pub type Answer<T> = Result<T, Refusal>;

fn unless_error<T>(code: i16, value: T) -> Answer<T> {
    if code == 0 { Ok(value) } else { Err(Refusal::Code(code)) }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn name(topic: &str) -> TopicName {
    TopicName(text(topic))
}

pub struct Client {
    bootstrap: String,
    connections: HashMap<String, Connection>,
    /// Addresses of the leaders, as of the last [`Self::partitions`].
    leaders: HashMap<Partition, String>,
}

impl Client {
    pub fn new(bootstrap: &str) -> Self {
        Self { bootstrap: bootstrap.to_owned(), connections: HashMap::new(), leaders: HashMap::new() }
    }

    fn call_at<R: Request>(&mut self, address: String, version: i16, request: &R) -> Answer<R::Response> {
        let mut connection = match self.connections.remove(&address) {
            Some(connection) => connection,
            None => Connection::open(&address).map_err(|_| Refusal::Disconnected)?,
        };
        let response = connection.call(version, request).map_err(|_| Refusal::Disconnected)?;
        self.connections.insert(address, connection);
        Ok(response)
    }

    fn call<R: Request>(&mut self, version: i16, request: &R) -> Answer<R::Response> {
        self.call_at(self.bootstrap.clone(), version, request)
    }

    fn leader(&mut self, partition: &Partition) -> Answer<String> {
        if !self.leaders.contains_key(partition) {
            self.partitions()?;
        }
        self.leaders.get(partition).cloned().ok_or(Refusal::Code(LEADER_NOT_AVAILABLE))
    }

    fn coordinator(&mut self, group: &str) -> Answer<String> {
        let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]);
        let found = self.call(4, &request)?.coordinators.remove(0);
        unless_error(found.error_code, format!("{}:{}", found.host.as_str(), found.port))
    }

    /// Lists the partitions of all topics but the internal ones, and notes their leaders.
    pub fn partitions(&mut self) -> Answer<Vec<Partition>> {
        let response = self.call(12, &MetadataRequest::default().with_topics(None))?;
        self.leaders.clear();
        let mut partitions = Vec::new();
        for topic in response.topics.iter().filter(|topic| !topic.is_internal) {
            for found in &topic.partitions {
                let name = topic.name.as_ref().expect("a topic has a name");
                let partition = Partition(name.to_string(), found.partition_index);
                if let Some(leader) = response.brokers.iter().find(|broker| broker.node_id == found.leader_id)
                {
                    self.leaders
                        .insert(partition.clone(), format!("{}:{}", leader.host.as_str(), leader.port));
                }
                partitions.push(partition);
            }
        }
        Ok(partitions)
    }

    pub fn create_topic(&mut self, topic: &str, partitions: i32, is_synced: bool) -> Answer<()> {
        let synced =
            CreatableTopicConfig::default().with_name(text("flush.messages")).with_value(Some(text("1")));
        let wanted = CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(partitions)
            .with_replication_factor(-1)
            .with_configs(is_synced.then_some(synced).into_iter().collect());
        let request = CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(TIMEOUT_MS);
        unless_error(self.call(7, &request)?.topics[0].error_code, ())
    }

    pub fn delete_topic(&mut self, topic: &str) -> Answer<()> {
        let request =
            DeleteTopicsRequest::default().with_topic_names(vec![name(topic)]).with_timeout_ms(TIMEOUT_MS);
        unless_error(self.call(5, &request)?.responses[0].error_code, ())
    }

    pub fn delete_records(&mut self, partition: &Partition, before: i64) -> Answer<()> {
        let wanted = DeleteRecordsPartition::default().with_partition_index(partition.1).with_offset(before);
        let topic = DeleteRecordsTopic::default().with_name(name(&partition.0)).with_partitions(vec![wanted]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let leader = self.leader(partition)?;
        unless_error(self.call_at(leader, 2, &request)?.topics[0].partitions[0].error_code, ())
    }

    /// Produces with `acks=all`. Returns the base offset.
    pub fn produce(&mut self, partition: &Partition, batch: Bytes) -> Answer<i64> {
        let data = PartitionProduceData::default().with_index(partition.1).with_records(Some(batch));
        let topic = TopicProduceData::default().with_name(name(&partition.0)).with_partition_data(vec![data]);
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![topic]);
        let leader = self.leader(partition)?;
        let answer = self.call_at(leader, 11, &request)?.responses.remove(0).partition_responses.remove(0);
        unless_error(answer.error_code, answer.base_offset)
    }

    pub fn log_start(&mut self, partition: &Partition) -> Answer<i64> {
        let wanted =
            ListOffsetsPartition::default().with_partition_index(partition.1).with_timestamp(EARLIEST);
        let topic = ListOffsetsTopic::default().with_name(name(&partition.0)).with_partitions(vec![wanted]);
        let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        let leader = self.leader(partition)?;
        let found = self.call_at(leader, 7, &request)?.topics.remove(0).partitions.remove(0);
        unless_error(found.error_code, found.offset)
    }

    /// Returns batches from an offset on, and the high watermark.
    pub fn fetch(&mut self, partition: &Partition, offset: i64) -> Answer<(Bytes, i64)> {
        let request = request(&partition.0, partition.1, offset, FETCH_BYTES).with_isolation_level(0);
        let leader = self.leader(partition)?;
        let mut response = self.call_at(leader, FETCH_VERSION, &request)?;
        unless_error(response.error_code, ())?;
        let found = response.responses.remove(0).partitions.remove(0);
        unless_error(found.error_code, (found.records.unwrap_or_default(), found.high_watermark))
    }

    pub fn commit(&mut self, group: &str, partition: &Partition, offset: i64, metadata: &str) -> Answer<()> {
        let wanted = OffsetCommitRequestPartition::default()
            .with_partition_index(partition.1)
            .with_committed_offset(offset)
            .with_committed_metadata(Some(text(metadata)));
        let topic =
            OffsetCommitRequestTopic::default().with_name(name(&partition.0)).with_partitions(vec![wanted]);
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        let coordinator = self.coordinator(group)?;
        unless_error(self.call_at(coordinator, 9, &request)?.topics[0].partitions[0].error_code, ())
    }

    /// Returns the committed offsets of a group with their metadata.
    pub fn committed(&mut self, group: &str) -> Answer<HashMap<Partition, (i64, String)>> {
        let wanted = OffsetFetchRequestGroup::default().with_group_id(GroupId(text(group))).with_topics(None);
        let coordinator = self.coordinator(group)?;
        let request = OffsetFetchRequest::default().with_groups(vec![wanted]);
        let found = self.call_at(coordinator, 8, &request)?.groups.remove(0);
        let mut offsets = HashMap::new();
        for topic in &found.topics {
            for one in &topic.partitions {
                let value = (one.committed_offset, one.metadata.as_deref().unwrap_or_default().to_owned());
                let partition = Partition(topic.name.to_string(), one.partition_index);
                offsets.insert(partition, unless_error(one.error_code, value)?);
            }
        }
        unless_error(found.error_code, offsets)
    }
}
