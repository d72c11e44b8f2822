//! Creation and deletion of topics, and additional partitions.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::configs;
use super::leaders::default_directory;
use super::partition_change::DIRECTORIES;
use super::placement::{place, place_on_stopping_too};
use super::{ControllerDecision, ControllerSettings, DecisionContext, ItemResults, RECORDS_PER_REQUEST_MAX};
use crate::command::{CreatedTopic, NewPartitions, NewTopic, PartitionQuota};
use crate::image::{ConfigResource, MetadataImage, PartitionImage};
use crate::recover::LEADER_EPOCHS_SKIPPED;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{NodeId, random_kafka_id};
use klamm_config::BrokerConfig;
use klamm_config::cluster::{AUTO_REPLICATION, DEFAULT_REPLICATION};
use klamm_records::metadata_record::{ConfigRecord, Record, RemoveTopicRecord, TopicRecord};

/// Limit of the name's length in characters (`Topic.MAX_NAME_LENGTH`).
const NAME_LENGTH_MAX: usize = 249;

/// Checks the name of a topic.
///
/// # Errors
/// INVALID_TOPIC_EXCEPTION with the violated rule.
pub fn check_name(name: &str) -> Result<(), ApiError> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    let problem = match name {
        "" => "it is empty".to_owned(),
        "." | ".." => format!("'{name}' is not allowed"),
        _ if name.chars().count() > NAME_LENGTH_MAX => {
            format!("it is longer than {NAME_LENGTH_MAX} characters")
        }
        _ if !name.bytes().all(is_legal) => {
            format!("'{name}' has a character other than ASCII letters and digits, '.', '_' and '-'")
        }
        _ => return Ok(()),
    };
    Err(ApiError::with(ErrorCode::InvalidTopicException, format!("The topic name is invalid: {problem}")))
}

/// Creates topics; each one succeeds or fails alone. Names have to be unique.
pub fn create(
    context: &mut DecisionContext<'_>,
    topics: &[NewTopic],
    validate_only: bool,
    quota: &PartitionQuota,
) -> ControllerDecision<ItemResults<CreatedTopic>> {
    let default_partitions = context.settings.config.num_partitions;
    let requested: usize = topics.iter().map(|topic| requested_partitions(topic, default_partitions)).sum();
    if requested > RECORDS_PER_REQUEST_MAX {
        let error = ApiError::with(
            ErrorCode::PolicyViolation,
            format!("one request may create at most {RECORDS_PER_REQUEST_MAX} partitions"),
        );
        return ControllerDecision::reply(topics.iter().map(|_| Err(error.clone())).collect());
    }

    let mut records = Vec::new();
    let mut reply = Vec::new();
    for topic in topics {
        match create_one(context, topic, quota) {
            Ok((created, new_records)) => {
                records.extend(new_records);
                reply.push(Ok(created));
            }
            Err(error) => reply.push(Err(error)),
        }
    }
    if validate_only {
        records.clear();
    }
    ControllerDecision { records, reply }
}

fn requested_partitions(topic: &NewTopic, default_partitions: i32) -> usize {
    if !topic.assignments.is_empty() {
        return topic.assignments.len();
    }
    let count = if topic.partitions == -1 { default_partitions } else { topic.partitions };
    usize::try_from(count).unwrap_or(0)
}

fn create_one(
    context: &mut DecisionContext<'_>,
    topic: &NewTopic,
    quota: &PartitionQuota,
) -> Result<(CreatedTopic, Vec<Record>), ApiError> {
    check_name(&topic.name)?;
    if context.image.topics.get(&topic.name).is_some() {
        let text = format!("Topic '{}' already exists.", topic.name);
        return Err(ApiError::with(ErrorCode::TopicAlreadyExists, text));
    }
    if let Some(other) = context.image.topics.look_alike(&topic.name) {
        let text = format!(
            "Topic '{}' collides with existing topic '{other}' in metric names, where '.' and '_' are equivalent.",
            topic.name
        );
        return Err(ApiError::with(ErrorCode::InvalidTopicException, text));
    }

    let configs = config_values(topic)?;
    configs::check(context, &ConfigResource::topic(topic.name.as_str()), &configs)?;
    let assignments = if topic.assignments.is_empty() {
        assign_automatically(context, topic.partitions, topic.replication_factor)?
    } else {
        validate_manual_assignment(context.image, topic)?
    };
    quota.take(assignments.len())?;

    let remembered_id = context.soft.client_knowledge.take_id(&topic.name);
    let topic_id = remembered_id.unwrap_or_else(|| random_kafka_id(&mut context.random));
    let replication_factor = assignments.first().map_or(0, Vec::len);
    let created = CreatedTopic {
        topic_id,
        partitions: i32::try_from(assignments.len()).unwrap_or(i32::MAX),
        replication_factor: i16::try_from(replication_factor).unwrap_or(i16::MAX),
    };

    let mut records: Vec<Record> = Vec::with_capacity(1 + configs.len() + assignments.len());
    records.push(TopicRecord { name: topic.name.clone(), topic_id, ..TopicRecord::default() }.into());
    let resource = ConfigResource::topic(topic.name.as_str());
    records
        .extend(configs.into_iter().map(|(name, value)| config_record(&resource, name, Some(value)).into()));
    for (number, replicas) in (0..).zip(assignments) {
        let mut partition = new_partition(context.image, replicas);
        partition.leader_epoch = context.soft.client_knowledge.leader_epoch();
        records.push(partition.to_record(topic_id, number).into());
    }
    Ok((created, records))
}

/// Value of a topic's configuration key: of the topic itself, of the controller's node, or of the cluster.
pub(super) fn topic_value<'a>(
    image: &'a MetadataImage,
    settings: &ControllerSettings,
    topic: &str,
    name: &str,
) -> Option<&'a str> {
    let value_of = |resource| image.config(&resource)?.get(name).map(String::as_str);
    value_of(ConfigResource::topic(topic))
        .or_else(|| value_of(ConfigResource::broker(settings.node_id)))
        .or_else(|| value_of(ConfigResource::cluster()))
}

/// Creates the record that sets or removes a key.
pub(crate) fn config_record(resource: &ConfigResource, name: String, value: Option<String>) -> ConfigRecord {
    ConfigRecord {
        resource_type: resource.kind.id(),
        resource_name: resource.name.to_string(),
        name,
        value,
        ..ConfigRecord::default()
    }
}

/// Returns the configuration of a new topic; refuses null values.
fn config_values(topic: &NewTopic) -> Result<BTreeMap<String, String>, ApiError> {
    let nulls: Vec<&str> =
        topic.configs.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.as_str()).collect();
    if nulls.is_empty() {
        Ok(topic.configs.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect())
    } else {
        let text = format!("Null value not supported for topic configs: {}", nulls.join(","));
        Err(ApiError::with(ErrorCode::InvalidConfig, text))
    }
}

/// The default replication factor under `klamm.replication.auto`; `None` if `default.replication.factor` applies. A topic
/// keeps its replicas for good, so brokers that are down or stopping count.
pub fn spread_replicas(image: &MetadataImage, config: &BrokerConfig) -> Option<usize> {
    let value_of = |resource| image.config(&resource)?.get(AUTO_REPLICATION);
    let stored =
        value_of(ConfigResource::broker(config.node_id)).or_else(|| value_of(ConfigResource::cluster()));
    let is_enabled = match stored {
        Some(text) => text.trim().eq_ignore_ascii_case("true"),
        None => config.klamm_replication_auto,
    };
    if !is_enabled || config.layers.get(DEFAULT_REPLICATION).is_some() {
        return None;
    }

    let brokers = image.brokers.values().filter(|broker| !broker.is_cordoned()).count();
    Some(brokers.clamp(1, 3))
}

/// Assigns replicas automatically.
fn assign_automatically(
    context: &mut DecisionContext<'_>,
    partitions: i32,
    replication_factor: i16,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let config = &context.settings.config;
    if replication_factor < -1 || replication_factor == 0 {
        let text = "Replication factor must be larger than 0, or -1 to use the default value.";
        return Err(ApiError::with(ErrorCode::InvalidReplicationFactor, text));
    }
    let partitions = if partitions == -1 { config.num_partitions } else { partitions };
    let Ok(partitions @ 1..) = usize::try_from(partitions) else {
        let text = "Number of partitions must be larger than 0, or -1 to use the default value.";
        return Err(ApiError::with(ErrorCode::InvalidPartitions, text));
    };

    let auto_replicas = if replication_factor == -1 { spread_replicas(context.image, config) } else { None };
    let replicas = match auto_replicas {
        Some(replicas) => replicas,
        None if replication_factor == -1 => usize::try_from(config.default_replication_factor).unwrap_or(1),
        None => usize::from(replication_factor.unsigned_abs()),
    };

    let placed = if auto_replicas.is_some() {
        place_on_stopping_too(context.image, partitions, replicas, context.random)
    } else {
        place(context.image, partitions, replicas, context.random)
    };
    placed.map_err(|why| {
        let text = format!("Unable to replicate the partition {replicas} time(s): {why}");
        ApiError::with(ErrorCode::InvalidReplicationFactor, text)
    })
}

/// Validates a manual assignment.
fn validate_manual_assignment(image: &MetadataImage, topic: &NewTopic) -> Result<Vec<Vec<NodeId>>, ApiError> {
    if topic.replication_factor != -1 || topic.partitions != -1 {
        let text = "With a manual assignment the replication factor and the number of partitions must be -1.";
        return Err(ApiError::with(ErrorCode::InvalidRequest, text));
    }

    let mut by_number = BTreeMap::new();
    // All partitions must have as many replicas as the first.
    let mut expected = None;
    for (number, replicas) in &topic.assignments {
        if by_number.insert(*number, replicas.clone()).is_some() {
            return Err(bad_assignment(format!("Partition {number} is assigned more than once.")));
        }
        check_replicas(image, *number, replicas, expected)?;
        expected.get_or_insert(replicas.len());
    }

    if !by_number.keys().copied().eq(0..i32::try_from(by_number.len()).unwrap_or(i32::MAX)) {
        return Err(bad_assignment("Partitions must be a consecutive 0-based integer sequence.".to_owned()));
    }
    Ok(by_number.into_values().collect())
}

/// Validates the replicas of a new partition, one of which has to be active.
fn check_replicas(
    image: &MetadataImage,
    number: i32,
    replicas: &[NodeId],
    expected: Option<usize>,
) -> Result<(), ApiError> {
    check_assignment(image, number, replicas, expected)?;
    if replicas.iter().any(|id| image.active_broker(*id).is_some()) {
        return Ok(());
    }
    Err(bad_assignment(format!("All brokers of partition {number} are fenced or in controlled shutdown.")))
}

/// Validates the replicas of one partition (`ReplicationControlManager.validateManualPartitionAssignment`).
pub(super) fn check_assignment(
    image: &MetadataImage,
    number: i32,
    replicas: &[NodeId],
    expected: Option<usize>,
) -> Result<(), ApiError> {
    if replicas.is_empty() {
        return Err(bad_assignment(format!("Partition {number} has no replica.")));
    }

    for (index, id) in replicas.iter().enumerate() {
        let Some(broker) = image.brokers.get(id) else {
            return Err(bad_assignment(format!(
                "The manual partition assignment includes broker {id}, which is not registered."
            )));
        };
        if broker.is_cordoned() {
            return Err(bad_assignment(format!(
                "The manual partition assignment includes broker {id}, but all its log directories are cordoned."
            )));
        }
        if replicas[..index].contains(id) {
            return Err(bad_assignment(format!(
                "Partition {number} has more than one replica on broker {id}."
            )));
        }
    }

    if let Some(expected) = expected.filter(|expected| *expected != replicas.len()) {
        let count = replicas.len();
        return Err(bad_assignment(format!(
            "Partition {number} has {count} replica(s), others have {expected}."
        )));
    }
    Ok(())
}

fn bad_assignment(text: String) -> ApiError {
    ApiError::with(ErrorCode::InvalidReplicaAssignment, text)
}

/// Creates a partition with these replicas, at least one of which is active.
fn new_partition(image: &MetadataImage, replicas: Vec<NodeId>) -> PartitionImage {
    let isr: Vec<NodeId> = replicas.iter().copied().filter(|id| image.active_broker(*id).is_some()).collect();
    let has_directories = image.metadata_version().is_some_and(|version| version >= DIRECTORIES);
    let directories = if has_directories {
        replicas.iter().map(|id| default_directory(image, *id)).collect()
    } else {
        Vec::new()
    };
    PartitionImage {
        directories,
        leader: isr[0],
        replicas,
        isr,
        removing_replicas: Vec::new(),
        adding_replicas: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        recovering: false,
        leader_epoch: 0,
        partition_epoch: 0,
    }
}

/// Deletes topics by id; each one succeeds or fails alone.
pub fn delete(
    context: &DecisionContext<'_>,
    ids: &[Uuid],
    quota: &PartitionQuota,
) -> ControllerDecision<ItemResults<()>> {
    let mut decision = ControllerDecision::reply(Vec::new());
    for id in ids {
        decision.push_item(delete_one(context.image, *id, quota).map(|record| [record]));
    }
    decision
}

fn delete_one(
    image: &MetadataImage,
    topic_id: Uuid,
    quota: &PartitionQuota,
) -> Result<RemoveTopicRecord, ApiError> {
    let topic = image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    quota.take(usize::try_from(topic.partition_count()).unwrap_or(0))?;
    Ok(RemoveTopicRecord { topic_id, ..RemoveTopicRecord::default() })
}

/// Adds partitions to topics; each topic succeeds or fails alone.
pub fn create_partitions(
    context: &mut DecisionContext<'_>,
    topics: &[NewPartitions],
    validate_only: bool,
    quota: &PartitionQuota,
) -> ControllerDecision<ItemResults<()>> {
    let mut decision = ControllerDecision::reply(Vec::new());
    for topic in topics {
        decision.push_item(create_partitions_of(context, topic, quota));
    }
    if validate_only {
        decision.records.clear();
    }
    decision
}

fn create_partitions_of(
    context: &mut DecisionContext<'_>,
    topic: &NewPartitions,
    quota: &PartitionQuota,
) -> Result<Vec<Record>, ApiError> {
    let image = context.image;
    let current = image.topics.get(&topic.topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let count = current.partition_count();
    let invalid = |text| Err(ApiError::with(ErrorCode::InvalidPartitions, text));
    if topic.count == count {
        return invalid(format!("Topic already has {count} partition(s)."));
    }
    if topic.count < count {
        return invalid(format!(
            "Topic {} has {count} partition(s), which cannot be reduced to {}.",
            topic.topic, topic.count
        ));
    }

    let additional = usize::try_from(topic.count - count).unwrap_or(0);
    if additional > RECORDS_PER_REQUEST_MAX {
        let text = format!("one request may create at most {RECORDS_PER_REQUEST_MAX} partitions");
        return Err(ApiError::with(ErrorCode::PolicyViolation, text));
    }

    let replicas = current.partition(0).map_or(1, |partition| partition.replicas.len());
    let assignments = match &topic.assignments {
        Some(chosen) if chosen.len() != additional => {
            let text = format!(
                "The assignment must contain {additional} new partition(s), but contains {}.",
                chosen.len()
            );
            return Err(bad_assignment(text));
        }
        Some(chosen) => {
            for (number, brokers) in (count..).zip(chosen) {
                check_replicas(image, number, brokers, Some(replicas))?;
            }
            chosen.clone()
        }
        None => place(image, additional, replicas, context.random)
            .map_err(|why| ApiError::with(ErrorCode::InvalidReplicationFactor, why))?,
    };
    quota.take(additional)?;

    // After a restore, tiered storage may have segments that another cluster wrote for these partitions from epoch 0.
    let highest_epoch = current.partitions().map(|(_, partition)| partition.leader_epoch).max().unwrap_or(0);
    let leader_epoch = if highest_epoch >= LEADER_EPOCHS_SKIPPED { highest_epoch } else { 0 };

    let mut records = Vec::new();
    for (number, replicas) in (count..).zip(assignments) {
        let partition = PartitionImage { leader_epoch, ..new_partition(image, replicas) };
        records.push(partition.to_record(current.id, number).into());
    }
    Ok(records)
}
