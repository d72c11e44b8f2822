//! `kafka-topics.sh`: creates, deletes, describes and changes topics.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::describe_topic_partitions_response::DescribeTopicPartitionsResponsePartition;
use kafka_protocol::messages::{BrokerId, DescribeTopicPartitionsRequest, TopicName};
use uuid::Uuid;

use super::options::{Connect, TopicPattern, is_listed, join, unintended_matches};
use super::{Output, Tool};
use klamm_base::error::ErrorCode;
use klamm_base::process::streams;
use klamm_base::types::{NodeId, kafka_id, parse_kafka_id};
use klamm_client::admin::configs::{ConfigResourceKind, describe_many};
use klamm_client::admin::reassignments::{OngoingReassignment, ongoing};
use klamm_client::admin::topics::{self, NewTopic};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check, unless};
use klamm_client::text;

/// The source of a value that nobody has set (`DescribeConfigsResponse.ConfigSource.DEFAULT_CONFIG`).
const DEFAULT_SOURCE: i8 = 5;
/// Partitions in one response, unless it is asked for otherwise.
const PARTITIONS_PER_RESPONSE: i32 = 2_000;

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true).args(["list", "create", "delete", "alter", "describe"]))]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    /// List all topics
    #[arg(long)]
    list: bool,
    /// Create a topic
    #[arg(long, requires = "topic")]
    create: bool,
    /// Delete topics
    #[arg(long, requires = "topic")]
    delete: bool,
    /// Add partitions; configurations are altered by kafka-configs
    #[arg(long, requires_all = ["topic", "partitions"], conflicts_with = "config")]
    alter: bool,
    /// Show partitions, leaders, replicas and configurations
    #[arg(long)]
    describe: bool,
    /// The topic; a regular expression, except with --create
    #[arg(long)]
    topic: Option<String>,
    /// The id of the topic to describe
    #[arg(long, requires = "describe")]
    topic_id: Option<String>,
    /// A configuration of the topic to create; repeatable
    #[arg(long, value_name = "NAME=VALUE", conflicts_with_all = ["list", "delete", "describe"])]
    config: Vec<String>,
    /// No effect, as in Kafka; kafka-configs.sh removes configurations
    #[arg(long, value_name = "NAME", hide = true)]
    delete_config: Option<String>,
    /// The number of partitions [default: num.partitions of the cluster]
    #[arg(long, conflicts_with_all = ["list", "delete", "describe"])]
    partitions: Option<i32>,
    /// The replication factor [default: default.replication.factor of the cluster]
    #[arg(long, conflicts_with_all = ["list", "delete", "describe", "alter"])]
    replication_factor: Option<i32>,
    /// The brokers of each partition: 1:2,2:3 are two partitions with two replicas each
    #[arg(
        long,
        value_name = "BROKER:BROKER,…",
        conflicts_with_all = ["list", "delete", "describe", "replication_factor"]
    )]
    replica_assignment: Option<String>,
    /// Describe only under-replicated partitions
    #[arg(long, requires = "describe")]
    under_replicated_partitions: bool,
    /// Describe only partitions without an available leader
    #[arg(long, requires = "describe")]
    unavailable_partitions: bool,
    /// Describe only partitions with fewer in-sync replicas than min.insync.replicas
    #[arg(long, requires = "describe")]
    under_min_isr_partitions: bool,
    /// Describe only partitions with as many in-sync replicas as min.insync.replicas
    #[arg(long, requires = "describe")]
    at_min_isr_partitions: bool,
    /// Describe only topics with configuration overrides
    #[arg(long, requires = "describe")]
    topics_with_overrides: bool,
    /// Do nothing if the topic does not exist
    #[arg(long, conflicts_with_all = ["create", "list"])]
    if_exists: bool,
    /// Do nothing if the topic exists
    #[arg(long)]
    if_not_exists: bool,
    /// Exclude internal topics
    #[arg(long, conflicts_with_all = ["create", "alter", "delete"])]
    exclude_internal: bool,
    /// Maximum number of partitions per response
    #[arg(long, value_name = "N")]
    partition_size_limit_per_response: Option<i32>,
}

impl Tool for Options {
    const MODIFIERS: &'static [(&'static str, &'static [&'static str])] =
        &[("create", &["if-not-exists"]), ("describe", &["partition-size-limit-per-response"])];

    /// Prints errors to standard output, as Kafka's script does.
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        match self.act(output).await {
            Ok(()) => Ok(()),
            Err(failure @ Failure::Io { .. }) => Err(failure),
            Err(failure) => {
                writeln!(output, "Error while executing topic command : {failure}")?;
                Err(Failure::Reported(1))
            }
        }
    }
}

impl Options {
    async fn act(&self, output: Output<'_>) -> Result<(), Failure> {
        if self.delete_config.is_some() {
            writeln!(
                streams::stderr(),
                "Warning: --delete-config has no effect: use kafka-configs.sh --alter --delete-config"
            )?;
        }
        let cluster = self.connect.open().await?;
        if self.create {
            create(&cluster, self, output).await
        } else if self.list {
            writeln!(output, "{}", chosen(&cluster, self).await?.join("\n"))?;
            Ok(())
        } else if self.describe {
            describe(&cluster, self, output).await
        } else if self.alter {
            alter(&cluster, self).await
        } else {
            delete(&cluster, self).await
        }
    }
}

async fn create(cluster: &Cluster, options: &Options, output: Output<'_>) -> Result<(), Failure> {
    let name = options.topic.clone().unwrap_or_default();
    if name.contains(['.', '_']) {
        writeln!(
            output,
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could \
             collide. To avoid issues it is best to use either, but not both."
        )?;
    }

    let assignment = options.replica_assignment.as_deref().map(assignment).transpose()?.unwrap_or_default();
    let factor = match options.replication_factor {
        Some(factor) => i16::try_from(factor).ok().filter(|factor| *factor > 0).ok_or_else(|| {
            Failure::Usage(format!("--replication-factor {factor}: expected a number from 1 to {}", i16::MAX))
        })?,
        None => -1,
    };
    if let Some(partitions) = options.partitions.filter(|partitions| *partitions < 1) {
        return Err(Failure::Usage(format!("--partitions {partitions}: expected a positive integer")));
    }
    let assigned = !assignment.is_empty();
    if assigned && options.partitions.is_some_and(|count| usize::try_from(count) != Ok(assignment.len())) {
        let text = "--replica-assignment has a different number of partitions: remove --partitions";
        return Err(Failure::Usage(text.to_owned()));
    }

    let topic = if assigned {
        NewTopic::assigned(&name, &assignment)
    } else {
        NewTopic::new(&name, options.partitions.unwrap_or(-1), factor)
    };
    let configs: Vec<_> = options.config.iter().map(|text| config(text)).collect::<Result<_, _>>()?;
    match topic.with_configs(configs).create(cluster).await {
        Err(failure) if options.if_not_exists && failure.code() == Some(ErrorCode::TopicAlreadyExists) => {}
        Err(failure) => return Err(failure),
        Ok(()) => writeln!(output, "Created topic {name}.")?,
    }
    Ok(())
}

fn config(option: &str) -> Result<(&str, &str), Failure> {
    let pair = option.split_once('=').filter(|(_, value)| !value.is_empty() && !value.contains('='));
    let (name, value) =
        pair.ok_or_else(|| Failure::Usage(format!("--config {option}: expected NAME=VALUE")))?;
    Ok((name.trim(), value.trim()))
}

/// The brokers of each partition.
fn assignment(text: &str) -> Result<Vec<Vec<NodeId>>, Failure> {
    let wrong =
        || Failure::Usage(format!("--replica-assignment {text}: expected broker ids, for example 1:2,2:3"));
    let brokers = |partition: &str| {
        let ids: Result<Vec<NodeId>, _> = partition.split(':').map(|id| id.trim().parse()).collect();
        ids.map_err(|_| wrong())
    };
    let partitions: Vec<_> = text.split(',').map(brokers).collect::<Result<_, _>>()?;
    for (index, brokers) in partitions.iter().enumerate() {
        if brokers.iter().collect::<BTreeSet<_>>().len() < brokers.len() {
            return Err(Failure::Usage(format!("partition {index} has a broker twice: {text}")));
        }
        if brokers.len() != partitions[0].len() {
            return Err(Failure::Usage(format!(
                "partition {index} has a different number of replicas: {text}"
            )));
        }
    }
    Ok(partitions)
}

/// The names of the topics that `--topic` matches.
async fn chosen(cluster: &Cluster, options: &Options) -> Result<Vec<String>, Failure> {
    let pattern = options.topic.as_deref().map(TopicPattern::new).transpose()?;
    let topics = cluster.topics(None).await?;
    let names = topics.iter().filter_map(|topic| topic.name.as_ref()).map(|name| name.to_string());
    let selected = names.filter(|name| is_listed(name, pattern.as_ref(), options.exclude_internal));
    let selected: Vec<_> = selected.collect();
    match &options.topic {
        Some(topic) if selected.is_empty() && !options.list && !options.if_exists => {
            Err(Failure::Usage(format!("Topic '{topic}' does not exist as expected")))
        }
        _ => Ok(selected),
    }
}

/// Like [`chosen`], for a change that cannot be undone.
async fn chosen_for_change(cluster: &Cluster, options: &Options) -> Result<Vec<String>, Failure> {
    let names = chosen(cluster, options).await?;
    if let Some(warning) = options.topic.as_deref().and_then(|text| unintended_matches(text, &names)) {
        klamm_command::warn(&warning);
    }
    Ok(names)
}

async fn delete(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    topics::delete(cluster, &chosen_for_change(cluster, options).await?).await
}

async fn alter(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let names = chosen_for_change(cluster, options).await?;
    if names.is_empty() {
        return Ok(());
    }
    let assignment = options.replica_assignment.as_deref().map(assignment).transpose()?;
    let sizes = cluster.topics(Some(names)).await?;
    let topics = sizes.iter().map(|topic| {
        let added = assignment.as_ref().map(|all| all.get(topic.partitions.len()..).unwrap_or_default());
        (topic.name.as_ref().map_or("", |name| name.as_str()), added)
    });
    topics::add_partitions(cluster, options.partitions.unwrap_or_default(), topics).await
}

/// A topic as `--describe` prints it.
struct Described {
    name: String,
    id: Uuid,
    partitions: Vec<DescribeTopicPartitionsResponsePartition>,
    configs: Vec<TopicSetting>,
}

/// A configuration of a topic.
#[derive(Clone)]
struct TopicSetting {
    name: String,
    value: String,
    is_default: bool,
}

async fn describe(cluster: &Cluster, options: &Options, output: Output<'_>) -> Result<(), Failure> {
    let names = match options.topic_id.as_deref().map(|id| parse_kafka_id(id).ok_or(id)) {
        Some(Ok(id)) if !id.is_nil() => {
            let topics = cluster.topics(None).await?;
            let named =
                topics.iter().filter(|topic| topic.topic_id == id).filter_map(|topic| topic.name.as_ref());
            let named: Vec<_> = named.map(|name| name.to_string()).collect();
            if named.is_empty() && !options.if_exists {
                let id = options.topic_id.as_deref().unwrap_or_default();
                return Err(Failure::Usage(format!("TopicId '{id}' does not exist as expected")));
            }
            named
        }
        Some(Err(id)) => return Err(Failure::Usage(format!("--topic-id {id} is not a topic id"))),
        Some(Ok(_)) | None => chosen(cluster, options).await?,
    };
    if names.is_empty() {
        return Ok(());
    }

    let configs = configurations(cluster, &names).await?;
    let reassignments = reassignments(cluster).await?;
    let running: BTreeSet<NodeId> = cluster.node_ids().into_iter().collect();
    for mut topic in partitions(cluster, &names, options.partition_size_limit_per_response).await? {
        topic.configs = configs.get(&topic.name).cloned().unwrap_or_default();
        let moving = |partition: i32| reassignments.get(&(topic.name.clone(), partition));

        let filtered = options.under_replicated_partitions
            || options.unavailable_partitions
            || options.under_min_isr_partitions
            || options.at_min_isr_partitions;
        let overridden = topic.configs.iter().any(|config| !config.is_default);
        if !filtered && (overridden || !options.topics_with_overrides) {
            write_topic(&topic, moving(0), output)?;
        }
        if options.topics_with_overrides {
            continue;
        }

        let min_in_sync = topic.configs.iter().find(|config| config.name == "min.insync.replicas");
        let min_in_sync: usize = min_in_sync.and_then(|config| config.value.parse().ok()).unwrap_or(1);
        for partition in &topic.partitions {
            let leader = partition.leader_id.0;
            let in_sync = partition.isr_nodes.len();
            let moving = moving(partition.partition_index);
            let is_selected = !filtered
                || options.under_replicated_partitions && replicas(partition, moving) > in_sync
                || options.unavailable_partitions && (leader < 0 || !running.contains(&leader))
                || options.under_min_isr_partitions && (leader < 0 || in_sync < min_in_sync)
                || options.at_min_isr_partitions && in_sync == min_in_sync;
            if is_selected {
                write_partition(&topic.name, partition, moving, output)?;
            }
        }
    }
    Ok(())
}

/// Number of replicas that a partition should have. During a reassignment the added ones do not count yet.
fn replicas(
    partition: &DescribeTopicPartitionsResponsePartition,
    moving: Option<&OngoingReassignment>,
) -> usize {
    let all = partition.replica_nodes.len();
    moving.map_or(all, |moving| moving.replicas.len().saturating_sub(moving.adding.len()))
}

fn write_topic(
    topic: &Described,
    moving: Option<&OngoingReassignment>,
    output: Output<'_>,
) -> Result<(), Failure> {
    let own = topic.configs.iter().filter(|config| !config.is_default);
    let own = own.map(|config| format!("{}={}", config.name, config.value));
    writeln!(
        output,
        "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}",
        topic.name,
        kafka_id(topic.id),
        topic.partitions.len(),
        topic.partitions.first().map_or(0, |first| replicas(first, moving)),
        join(own, ",")
    )?;
    Ok(())
}

fn write_partition(
    topic: &str,
    partition: &DescribeTopicPartitionsResponsePartition,
    moving: Option<&OngoingReassignment>,
    output: Output<'_>,
) -> Result<(), Failure> {
    let leader = partition.leader_id.0;
    let leader = if leader < 0 { "none".to_owned() } else { leader.to_string() };
    write!(
        output,
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}",
        partition.partition_index,
        ids(&partition.replica_nodes),
        ids(&partition.isr_nodes)
    )?;
    if let Some(moving) = moving {
        let adding = join(&moving.adding, ",");
        let removing = join(&moving.removing, ",");
        write!(output, "\tAdding Replicas: {adding}\tRemoving Replicas: {removing}")?;
    }

    let eligible =
        |nodes: &Option<Vec<BrokerId>>| nodes.as_ref().map_or_else(|| "N/A".to_owned(), |nodes| ids(nodes));
    let elr = eligible(&partition.eligible_leader_replicas);
    let last = eligible(&partition.last_known_elr);
    writeln!(output, "\tElr: {elr}\tLastKnownElr: {last}")?;
    Ok(())
}

fn ids(brokers: &[BrokerId]) -> String {
    join(brokers.iter().map(|id| id.0), ",")
}

/// The partitions of these topics, response by response.
async fn partitions(
    cluster: &Cluster,
    names: &[String],
    limit: Option<i32>,
) -> Result<Vec<Described>, Failure> {
    let mut described: BTreeMap<String, Described> = BTreeMap::new();
    let mut cursor = None;
    loop {
        let topics = names.iter().map(|name| TopicRequest::default().with_name(topic_name(name)));
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(topics.collect())
            .with_response_partition_limit(limit.unwrap_or(PARTITIONS_PER_RESPONSE))
            .with_cursor(cursor.take());
        let response = cluster.ask(request).await?;

        for topic in response.topics {
            check(topic.error_code, None)?;
            let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
            let entry = described.entry(name.clone()).or_insert_with(|| Described {
                name,
                id: topic.topic_id,
                partitions: Vec::new(),
                configs: Vec::new(),
            });
            entry.partitions.extend(topic.partitions);
        }

        let Some(next) = response.next_cursor else { return Ok(described.into_values().collect()) };
        cursor = Some(
            Cursor::default().with_topic_name(next.topic_name).with_partition_index(next.partition_index),
        );
    }
}

/// The configurations of topics, in the order of the response.
async fn configurations(
    cluster: &Cluster,
    names: &[String],
) -> Result<BTreeMap<String, Vec<TopicSetting>>, Failure> {
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let mut topics = BTreeMap::new();
    for result in describe_many(cluster, ConfigResourceKind::Topic, &names, None).await? {
        check(result.error_code, result.error_message.as_deref())?;
        let values = result.configs.into_iter().map(|config| TopicSetting {
            name: config.name.to_string(),
            value: config.value.map(|value| value.to_string()).unwrap_or_default(),
            is_default: config.config_source == DEFAULT_SOURCE,
        });
        topics.insert(result.resource_name.to_string(), values.collect());
    }
    Ok(topics)
}

/// Ongoing reassignments; none where the tool may not see them.
async fn reassignments(cluster: &Cluster) -> Result<BTreeMap<(String, i32), OngoingReassignment>, Failure> {
    let all = unless(ErrorCode::ClusterAuthorizationFailed, ongoing(cluster).await)?.unwrap_or_default();
    Ok(all.into_iter().map(|(key, moving)| ((key.topic.to_string(), key.partition), moving)).collect())
}

fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}
