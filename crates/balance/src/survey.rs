//! Reads the state of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;

use crate::plan::{BalanceSnapshot, BalancedBroker, BalancedPartition, BrokerAvailability, Move, named};
use crate::tiered::TIERED;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TopicPartition};
use klamm_client::ClientError;
use klamm_client::admin::configs::{ConfigResourceKind, DEFAULT_SOURCE, describe_many};
use klamm_client::admin::members::{FETCHES_WITHIN_MS, QuorumMembers};
use klamm_client::admin::nodes::retry_through_failover;
use klamm_client::admin::reassignments::{FOLLOWER_REPLICAS, LEADER_REPLICAS};
use klamm_client::admin::{nodes, reassignments};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};

const MIN_IN_SYNC: &str = "min.insync.replicas";
/// Number of topics in one DescribeConfigs request.
const TOPICS_PER_REQUEST: usize = 1_000;
/// Sources of a value that is set for one topic or one broker (`ConfigSource`).
const OWN_SOURCES: [i8; 2] = [1, 2];
/// Source of a value that is set for all brokers.
const CLUSTER_SOURCE: i8 = 3;

#[derive(Clone, Debug)]
pub struct DescribedSetting {
    pub value: Option<String>,
    /// The value that is set for this very topic or broker, as it was written.
    pub own: Option<String>,
    /// The value that is set for all brokers.
    pub inherited: Option<String>,
    pub is_default: bool,
}

/// Settings by key.
pub type DescribedSettings = BTreeMap<String, DescribedSetting>;

#[derive(Debug)]
pub struct DescribedCluster {
    pub snapshot: BalanceSnapshot,
    /// Reassignments in progress, whoever started them.
    pub ongoing: Vec<Move>,
    pub topics: BTreeMap<String, DescribedSettings>,
}

/// True if a request has a field that the broker's release lacks.
pub fn is_too_new(failure: &Failure) -> bool {
    matches!(failure, Failure::Client(ClientError::Unencodable(_) | ClientError::Unsupported { .. }))
}

/// Says what a refused request was about.
pub fn about(subject: &str, failure: Failure) -> Failure {
    let Some(code) = failure.code() else { return failure };
    Failure::Refused { code, message: format!("{subject}: {failure}") }
}

pub async fn describe_cluster(cluster: &Cluster) -> Result<DescribedCluster, Failure> {
    retry_through_failover(cluster, || Box::pin(read(cluster))).await
}

async fn read(cluster: &Cluster) -> Result<DescribedCluster, Failure> {
    let ongoing = reassignments::ongoing(cluster).await?;
    let mut snapshot =
        BalanceSnapshot { brokers: BTreeMap::new(), partitions: partitions(cluster, None).await? };
    let live = cluster.node_ids();
    let (described, unlisted) = match cluster.describe(true).await {
        // Before Kafka 4.0, fenced brokers cannot be listed.
        Err(failure) if is_too_new(&failure) => (cluster.describe(false).await?, BrokerAvailability::Down),
        described => (described?, BrokerAvailability::Unregistered),
    };

    let mut unknown = BTreeSet::new();
    for node in described.brokers {
        let id = node.broker_id.0;
        let rack = node.rack.map(|rack| rack.to_string());
        let mut broker = BalancedBroker { rack, state: BrokerAvailability::Down, free_bytes: None };
        if !node.is_fenced && live.contains(&id) {
            let directories = nodes::log_dirs(cluster, id, None).await?;
            for (partition, bytes) in sizes(&directories) {
                match snapshot.index(&partition) {
                    Some(index) => {
                        snapshot.partitions[index].bytes = bytes.max(snapshot.partitions[index].bytes)
                    }
                    None => drop(unknown.insert(partition.topic.to_string())),
                }
            }

            let usable =
                || directories.iter().filter(|directory| directory.error_code == 0 && !directory.is_cordoned);
            broker.state = if usable().next().is_some() {
                BrokerAvailability::Open
            } else {
                BrokerAvailability::Cordoned
            };
            broker.free_bytes = usable().map(|directory| u64::try_from(directory.usable_bytes).ok()).sum();
        }
        snapshot.brokers.insert(id, broker);
    }
    for id in snapshot.partitions.iter().flat_map(|partition| &partition.replicas) {
        snapshot.brokers.entry(*id).or_insert(BalancedBroker {
            rack: None,
            state: unlisted,
            free_bytes: None,
        });
    }

    let hidden = hidden_topics(cluster, unknown.into_iter().collect()).await?;
    if !hidden.is_empty() {
        let message = format!("The brokers have topics that this user cannot describe: {}.", named(&hidden));
        return Err(Failure::Refused { code: ErrorCode::TopicAuthorizationFailed, message });
    }

    let mut names: Vec<_> = snapshot.partitions.iter().map(|partition| &*partition.id.topic).collect();
    names.dedup();
    let topics = configs(
        cluster,
        ConfigResourceKind::Topic,
        &names,
        &[MIN_IN_SYNC, LEADER_REPLICAS, FOLLOWER_REPLICAS, TIERED],
    )
    .await?;
    for partition in &mut snapshot.partitions {
        let value =
            topics.get(&*partition.id.topic).and_then(|config| config.get(MIN_IN_SYNC)?.value.as_ref());
        partition.min_in_sync = value.and_then(|value| value.parse().ok()).unwrap_or(1);
    }

    let ongoing = ongoing.into_iter().map(|(id, moving)| {
        let without =
            |ids: &[NodeId]| moving.replicas.iter().copied().filter(|id| !ids.contains(id)).collect();
        let bytes = snapshot.index(&id).map_or(0, |index| snapshot.partitions[index].bytes);
        Move { id, from: without(&moving.adding), to: without(&moving.removing), bytes }
    });
    Ok(DescribedCluster { ongoing: ongoing.collect(), snapshot, topics })
}

/// The partitions of these topics, or of all, sorted and without their sizes and settings.
pub async fn partitions(
    cluster: &Cluster,
    topics: Option<Vec<String>>,
) -> Result<Vec<BalancedPartition>, Failure> {
    let mut partitions = Vec::new();
    for topic in cluster.topics(topics).await? {
        let name: std::sync::Arc<str> = topic.name.as_ref().map_or("", |name| name.as_str()).into();
        if topic.error_code != ErrorCode::UnknownTopicOrPartition.code() {
            check(topic.error_code, None).map_err(|failure| about(&format!("Topic {name}"), failure))?;
        }
        partitions.extend(topic.partitions.iter().map(|partition| BalancedPartition {
            id: TopicPartition { topic: name.clone(), partition: partition.partition_index },
            replicas: partition.replica_nodes.iter().map(|id| id.0).collect(),
            in_sync: partition.isr_nodes.iter().map(|id| id.0).collect(),
            leader: Some(partition.leader_id.0).filter(|id| *id >= 0),
            bytes: 0,
            min_in_sync: 1,
        }));
    }
    partitions.sort_by(|left, right| left.id.cmp(&right.id));
    Ok(partitions)
}

/// Those of these topics that the user may not describe. A list of all topics omits them without an error.
pub async fn hidden_topics(cluster: &Cluster, names: Vec<String>) -> Result<Vec<String>, Failure> {
    let topics = cluster.topics(Some(names)).await?.into_iter();
    let denied = topics.filter(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code());
    Ok(denied.filter_map(|topic| Some(topic.name?.to_string())).collect())
}

/// The local bytes of each replica.
pub fn sizes(directories: &[DescribeLogDirsResult]) -> impl Iterator<Item = (TopicPartition, u64)> {
    directories.iter().flat_map(|directory| &directory.topics).flat_map(|topic| {
        topic.partitions.iter().filter(|partition| !partition.is_future_key).map(|partition| {
            let id =
                TopicPartition { topic: topic.name.as_str().into(), partition: partition.partition_index };
            (id, u64::try_from(partition.partition_size).unwrap_or(0))
        })
    })
}

/// These settings of topics, without the deleted ones, or of one running broker.
pub async fn configs(
    cluster: &Cluster,
    kind: ConfigResourceKind,
    names: &[&str],
    keys: &[&str],
) -> Result<BTreeMap<String, DescribedSettings>, Failure> {
    let mut configs = BTreeMap::new();
    for names in names.chunks(TOPICS_PER_REQUEST) {
        for result in describe_many(cluster, kind, names, Some(keys)).await? {
            if result.error_code == ErrorCode::UnknownTopicOrPartition.code() {
                continue;
            }
            let name = result.resource_name.to_string();
            check(result.error_code, result.error_message.as_deref())
                .map_err(|failure| about(&format!("Cannot read the settings of {kind:?} {name}"), failure))?;

            let settings = result.configs.iter().map(|config| {
                let from = |sources: &[i8]| {
                    let synonym = config.synonyms.iter().find(|synonym| sources.contains(&synonym.source))?;
                    Some(synonym.value.as_deref().unwrap_or_default().to_owned())
                };
                let setting = DescribedSetting {
                    value: config.value.as_deref().map(str::to_owned),
                    own: from(&OWN_SOURCES),
                    inherited: from(&[CLUSTER_SOURCE]),
                    is_default: config.config_source == DEFAULT_SOURCE,
                };
                (config.name.to_string(), setting)
            });
            configs.insert(name, settings.collect());
        }
    }
    Ok(configs)
}

pub async fn broker_config(
    cluster: &Cluster,
    id: NodeId,
    keys: &[&str],
) -> Result<DescribedSettings, Failure> {
    let name = id.to_string();
    let mut found = retry_through_failover(cluster, || async {
        configs(cluster, ConfigResourceKind::Broker, &[&name], keys).await
    })
    .await?;
    Ok(found.remove(&name).unwrap_or_default())
}

/// The metadata quorum, and the directory id of each voter.
pub async fn quorum(cluster: &Cluster) -> Result<(QuorumMembers, BTreeMap<NodeId, uuid::Uuid>), Failure> {
    let (state, _) = retry_through_failover(cluster, || nodes::quorum(cluster)).await?;
    let directories: BTreeMap<_, _> =
        state.current_voters.iter().map(|voter| (voter.replica_id.0, voter.replica_directory_id)).collect();
    Ok((QuorumMembers::of(&state, FETCHES_WITHIN_MS.into()), directories))
}

/// Those of these nodes that are cordoned brokers without replicas, as one is whose decommission waits for its stop.
pub async fn drained(cluster: &Cluster, nodes: &BTreeSet<NodeId>) -> Result<BTreeSet<NodeId>, Failure> {
    cluster.metadata(Some(Vec::new()), false).await?;
    let mut drained = BTreeSet::new();
    for id in cluster.node_ids().into_iter().filter(|id| nodes.contains(id)) {
        let directories = nodes::log_dirs(cluster, id, Some(Vec::new())).await?;
        if !directories.is_empty() && directories.iter().all(|directory| directory.is_cordoned) {
            drained.insert(id);
        }
    }
    if !drained.is_empty() {
        let partitions = partitions(cluster, None).await?;
        drained.retain(|id| !partitions.iter().any(|partition| partition.replicas.contains(id)));
    }
    Ok(drained)
}
