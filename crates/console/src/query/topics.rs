//! Topics with their partitions, offsets and sizes.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use serde::Serialize;
use uuid::Uuid;

use super::nodes::query_each_node;
use crate::error::{Error, Result};
use crate::visit::Visit;
use klamm_base::error::ErrorCode;
use klamm_base::text::similar;
use klamm_base::types::{NodeId, Offset, TimestampMs, TopicPartition};
use klamm_client::admin::nodes::log_dirs;
use klamm_client::failure::check;
use klamm_client::offsets::{EARLIEST, LATEST, list_offsets_with};
use klamm_client::reader::Chunks;
use klamm_security::acl::{Operation, ResourceType};

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct PartitionDetails {
    pub(crate) partition: i32,
    pub(crate) leader: Option<NodeId>,
    pub(crate) replicas: Vec<NodeId>,
    pub(crate) isr: Vec<NodeId>,
    pub(crate) start_offset: Option<Offset>,
    /// The high watermark.
    pub(crate) end_offset: Option<Offset>,
    /// Of the largest replica.
    pub(crate) bytes: Option<i64>,
}

impl PartitionDetails {
    pub(crate) fn is_under_replicated(&self) -> bool {
        self.isr.len() < self.replicas.len()
    }

    /// An upper bound: compaction leaves gaps, and transaction markers have offsets too.
    pub(crate) fn records(&self) -> Option<i64> {
        Some((self.end_offset? - self.start_offset?).max(0))
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct TopicDetails {
    pub(crate) name: String,
    #[serde(skip)]
    pub(crate) id: Uuid,
    pub(crate) is_internal: bool,
    pub(crate) partitions: Vec<PartitionDetails>,
}

/// A topic without its partitions.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TopicOverview {
    pub name: String,
    pub is_internal: bool,
    pub partitions: usize,
    pub replication_factor: usize,
    pub offline_partitions: usize,
    pub under_replicated_partitions: usize,
    pub records: Option<i64>,
    pub bytes: Option<i64>,
}

impl TopicOverview {
    pub fn add_partition(&mut self, has_leader: bool, replicas: &[NodeId], isr: &[NodeId]) {
        self.partitions += 1;
        self.replication_factor = self.replication_factor.max(replicas.len());
        self.offline_partitions += usize::from(!has_leader);
        self.under_replicated_partitions += usize::from(isr.len() < replicas.len());
    }
}

impl TopicDetails {
    pub(crate) fn chunks(&self, visit: &Visit) -> Chunks {
        let leaders =
            self.partitions.iter().filter_map(|partition| Some((partition.partition, partition.leader?)));
        Chunks::new(&visit.cluster, &self.name, self.id, leaders.collect())
    }

    fn new(topic: MetadataResponseTopic) -> Self {
        let partitions = topic.partitions.into_iter().map(|partition| PartitionDetails {
            partition: partition.partition_index,
            leader: Some(partition.leader_id.0).filter(|id| *id >= 0),
            replicas: partition.replica_nodes.into_iter().map(|id| id.0).collect(),
            isr: partition.isr_nodes.into_iter().map(|id| id.0).collect(),
            ..PartitionDetails::default()
        });
        let mut partitions: Vec<_> = partitions.collect();
        partitions.sort_by_key(|partition| partition.partition);
        let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
        Self {
            is_internal: topic.is_internal || name == klamm_registry::TOPIC,
            name,
            id: topic.topic_id,
            partitions,
        }
    }

    pub(crate) fn summary(&self) -> TopicOverview {
        let all = || self.partitions.iter();
        let mut summary = TopicOverview {
            name: self.name.clone(),
            is_internal: self.is_internal,
            records: all().map(PartitionDetails::records).sum(),
            bytes: all().map(|partition| partition.bytes).sum(),
            ..TopicOverview::default()
        };
        for partition in all() {
            summary.add_partition(partition.leader.is_some(), &partition.replicas, &partition.isr);
        }
        summary
    }

    pub(crate) fn key(&self, partition: i32) -> TopicPartition {
        TopicPartition { topic: self.name.as_str().into(), partition }
    }

    pub(crate) fn resource(&self) -> (ResourceType, &str) {
        (ResourceType::Topic, &self.name)
    }
}

/// The topics that the user may describe, by name.
pub(crate) async fn all(visit: &Visit) -> Result<Vec<TopicDetails>> {
    Ok(visit.cluster.topics(None).await?.into_iter().map(TopicDetails::new).collect())
}

/// Those of the named topics that exist and that the user may describe.
pub(crate) async fn named<'a>(
    visit: &Visit,
    names: impl Iterator<Item = &'a str>,
) -> Result<Vec<TopicDetails>> {
    let names = names.filter(|name| visit.session.may(Operation::Describe, (ResourceType::Topic, name)));
    let names: Vec<String> = names.map(str::to_owned).collect();
    let found = visit.cluster.topics(Some(names)).await?;
    let absent = [ErrorCode::UnknownTopicOrPartition.code(), ErrorCode::InvalidTopicException.code()];
    let found = found.into_iter().filter(|topic| !absent.contains(&topic.error_code));
    found.map(|topic| Ok(check(topic.error_code, None).map(|()| TopicDetails::new(topic))?)).collect()
}

pub(crate) async fn by_name(visit: &Visit, name: &str) -> Result<TopicDetails> {
    visit.require(Operation::Describe, (ResourceType::Topic, name))?;
    if let Some(topic) = named(visit, [name].into_iter()).await?.pop() {
        return Ok(topic);
    }
    let existing = visit.session.topics();
    let hint = similar(name, existing.iter().map(|topic| &*topic.name))
        .map(|meant| format!(" Did you mean {meant:?}?"));
    Err(Error::not_found(format!("There is no topic {name:?}.{}", hint.unwrap_or_default())))
}

/// Offsets of these topics' partitions at a timestamp of ListOffsets. Those that cannot be asked are missing.
pub(crate) async fn offsets_at(
    visit: &Visit,
    topics: &[TopicDetails],
    at_ms: TimestampMs,
    reads_committed: bool,
) -> HashMap<TopicPartition, Offset> {
    let mut by_leader: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
    for topic in topics {
        let name: Arc<str> = topic.name.as_str().into();
        for PartitionDetails { partition, leader, .. } in &topic.partitions {
            let key = TopicPartition { topic: Arc::clone(&name), partition: *partition };
            leader.iter().for_each(|leader| by_leader.entry(*leader).or_default().push((key.clone(), at_ms)));
        }
    }
    let found = query_each_node(visit, by_leader.keys().copied().collect(), "the offsets", |leader| {
        list_offsets_with(
            &visit.cluster,
            by_leader.get(&leader).cloned().unwrap_or_default(),
            reads_committed,
        )
    });
    let found = found.await.into_iter().flat_map(|(_, offsets)| offsets);
    found.filter_map(|(key, found)| Some((key, visit.or_warn("some offsets", found)?.offset))).collect()
}

/// Fills in the start and end offsets.
pub(crate) async fn add_offsets(visit: &Visit, topics: &mut [TopicDetails]) {
    let (starts, ends) =
        tokio::join!(offsets_at(visit, topics, EARLIEST, false), offsets_at(visit, topics, LATEST, false));
    for topic in topics {
        let mut key = topic.key(0);
        for partition in &mut topic.partitions {
            key.partition = partition.partition;
            partition.start_offset = starts.get(&key).copied();
            partition.end_offset = ends.get(&key).copied();
        }
    }
}

/// Fills in the sizes, if the user may see them.
pub(crate) async fn add_sizes(visit: &Visit, topics: &mut [TopicDetails]) {
    if topics.is_empty() || !visit.may_on_cluster(Operation::Describe) {
        return;
    }

    let requested: Vec<_> = topics
        .iter()
        .map(|topic| {
            DescribableLogDirTopic::default()
                .with_topic(TopicName(topic.name.clone().into()))
                .with_partitions(topic.partitions.iter().map(|partition| partition.partition).collect())
        })
        .collect();
    let responses = query_each_node(visit, visit.cluster.node_ids(), "the log sizes", |node| {
        log_dirs(&visit.cluster, node, Some(requested.clone()))
    })
    .await;

    // The largest replica counts.
    let mut sizes: HashMap<(&str, i32), i64> = HashMap::new();
    for topic in responses.iter().flat_map(|(_, results)| results).flat_map(|result| &result.topics) {
        for partition in &topic.partitions {
            let size = sizes.entry((&topic.name, partition.partition_index)).or_default();
            *size = partition.partition_size.max(*size);
        }
    }

    for topic in topics {
        for partition in &mut topic.partitions {
            partition.bytes = sizes.get(&(&topic.name, partition.partition)).copied();
        }
    }
}
