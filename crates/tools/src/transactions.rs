//! `kafka-transactions.sh`: lists transactions, and finds and aborts those that hang.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use kafka_protocol::messages::{ListTransactionsRequest, ProducerId};

use super::options::{Connect, join};
use super::{Output, Tool};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, Offset, TopicPartition};
use klamm_client::admin::transactions::{self as admin, describe, producers};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::text;
use klamm_command::table::print_tabbed;

const MS_PER_MINUTE: i64 = 60_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    #[command(subcommand)]
    action: TransactionsSubcommand,
}

#[derive(Debug, clap::Subcommand)]
enum TransactionsSubcommand {
    /// List transactions
    List {
        /// Only transactions that have been open for longer
        #[arg(long, value_name = "MS", default_value_t = -1, hide_default_value = true)]
        duration_filter: i64,
        /// Only transactional ids that match a regular expression
        #[arg(long, value_name = "REGEX")]
        transactional_id_pattern: Option<String>,
    },
    /// Show the state of a transactional id
    Describe {
        #[arg(long, value_name = "ID")]
        transactional_id: String,
    },
    /// Show the producers that write to a partition
    DescribeProducers {
        /// The replica to query [default: the leader]
        #[arg(long, value_name = "ID")]
        broker_id: Option<NodeId>,
        #[arg(long)]
        topic: String,
        #[arg(long, value_name = "ID")]
        partition: i32,
    },
    /// Abort a hanging transaction: by its first offset, as find-hanging shows it, or by its producer
    Abort {
        #[arg(long)]
        topic: String,
        #[arg(long, value_name = "ID")]
        partition: i32,
        /// The first offset of the transaction
        #[arg(long, value_name = "OFFSET", required_unless_present = "producer_id", conflicts_with_all = ["producer_id", "producer_epoch", "coordinator_epoch"])]
        start_offset: Option<Offset>,
        #[arg(long, value_name = "ID", requires_all = ["producer_epoch", "coordinator_epoch"])]
        producer_id: Option<i64>,
        #[arg(long, value_name = "EPOCH")]
        producer_epoch: Option<i16>,
        #[arg(long, value_name = "EPOCH")]
        coordinator_epoch: Option<i32>,
    },
    /// Find hanging transactions: open in a partition, but unknown to their coordinator
    FindHanging {
        /// Search the partitions of a broker
        #[arg(long, value_name = "ID", required_unless_present = "topic")]
        broker_id: Option<NodeId>,
        /// Maximum transaction timeout in minutes
        #[arg(long, value_name = "MINUTES", default_value_t = 15)]
        max_transaction_timeout: i64,
        /// Search a topic
        #[arg(long)]
        topic: Option<String>,
        /// Search one partition of the topic
        #[arg(long, value_name = "ID", requires = "topic")]
        partition: Option<i32>,
    },
    /// Abort the open transaction of a transactional id and fence its producer
    #[command(name = "forceTerminateTransaction")]
    ForceTerminate {
        #[arg(long = "transactionalId", value_name = "ID")]
        transactional_id: String,
    },
}

impl Tool for Options {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let cluster = self.connect.open().await?;
        match self.action {
            TransactionsSubcommand::List { duration_filter, transactional_id_pattern } => {
                let request = ListTransactionsRequest::default()
                    .with_duration_filter(duration_filter)
                    .with_transactional_id_pattern(transactional_id_pattern.as_deref().map(text));
                let rows = list(&cluster, &request).await?.into_iter().map(|(broker, transaction)| {
                    vec![
                        transaction.transactional_id.to_string(),
                        broker.to_string(),
                        transaction.producer_id.0.to_string(),
                        transaction.transaction_state.to_string(),
                    ]
                });

                let headers = ["TransactionalId", "Coordinator", "ProducerId", "TransactionState"];
                print_tabbed(output, &headers, &rows.collect::<Vec<_>>())?;
                Ok(())
            }
            TransactionsSubcommand::Describe { transactional_id } => {
                let described = describe(&cluster, &transactional_id).await;
                let (coordinator, state) = described.map_err(|failure| {
                    failed(
                        &format!("describe transaction state of transactional-id `{transactional_id}`"),
                        &failure,
                    )
                })?;
                print_transaction(coordinator, &state, output)
            }
            TransactionsSubcommand::DescribeProducers { broker_id, topic, partition } => {
                let partition = TopicPartition { topic: topic.into(), partition };
                let producers = producers(&cluster, &partition, broker_id).await.map_err(|failure| {
                    let broker = broker_id.map_or_else(|| "leader".to_owned(), |id| format!("broker {id}"));
                    failed(&format!("describe producers for partition {partition} on {broker}"), &failure)
                })?;
                print_producers(&producers, output)
            }
            TransactionsSubcommand::Abort {
                topic,
                partition,
                start_offset,
                producer_id,
                producer_epoch,
                coordinator_epoch,
            } => {
                let partition = TopicPartition { topic: topic.into(), partition };
                let hanging = match start_offset {
                    Some(offset) => find(&cluster, &partition, offset).await?,
                    None => ProducerState::default()
                        .with_producer_id(ProducerId(producer_id.unwrap_or_default()))
                        .with_producer_epoch(producer_epoch.unwrap_or_default().into())
                        .with_coordinator_epoch(coordinator_epoch.unwrap_or_default()),
                };

                abort(&cluster, &partition, &hanging).await.map_err(|failure| {
                    failed(
                        &format!(
                            "abort the transaction of producer {} in {partition}",
                            hanging.producer_id.0
                        ),
                        &failure,
                    )
                })
            }
            TransactionsSubcommand::FindHanging { broker_id, max_transaction_timeout, topic, partition } => {
                let partitions = partitions(&cluster, broker_id, topic, partition).await?;
                let timeout_ms = max_transaction_timeout.saturating_mul(MS_PER_MINUTE);
                print_hanging(&hanging(&cluster, &partitions, broker_id, timeout_ms).await?, output)
            }
            TransactionsSubcommand::ForceTerminate { transactional_id } => {
                admin::fence(&cluster, &transactional_id, 1).await.map_err(|failure| {
                    failed(&format!("force terminate transactionalId `{transactional_id}`"), &failure)
                })
            }
        }
    }
}

fn failed(action: &str, failure: &Failure) -> Failure {
    Failure::Failed(format!("Failed to {action}: {failure}"))
}

type Listed = kafka_protocol::messages::list_transactions_response::TransactionState;

/// The transactions of all coordinators.
async fn list(
    cluster: &Cluster,
    request: &ListTransactionsRequest,
) -> Result<Vec<(NodeId, Listed)>, Failure> {
    let mut transactions = Vec::new();
    for broker in cluster.node_ids() {
        let listed = cluster.retry(|| admin::list(cluster, broker, request.clone()));
        transactions.extend(listed.await?.into_iter().map(|transaction| (broker, transaction)));
    }
    transactions.sort_by(|(_, left), (_, right)| left.transactional_id.cmp(&right.transactional_id));
    Ok(transactions)
}

fn topic_partitions(state: &TransactionState) -> impl Iterator<Item = TopicPartition> {
    state.topics.iter().flat_map(|topic| {
        let partition = |id: &i32| TopicPartition { topic: topic.topic.as_str().into(), partition: *id };
        topic.partitions.iter().map(partition)
    })
}

fn print_transaction(
    coordinator: NodeId,
    state: &TransactionState,
    output: Output<'_>,
) -> Result<(), Failure> {
    let start_ms = Some(state.transaction_start_time_ms).filter(|start_ms| *start_ms >= 0);
    let or_none = |ms: Option<i64>| ms.map_or_else(|| "None".to_owned(), |ms| ms.to_string());
    let row = vec![
        coordinator.to_string(),
        state.transactional_id.to_string(),
        state.producer_id.0.to_string(),
        state.producer_epoch.to_string(),
        state.transaction_state.to_string(),
        state.transaction_timeout_ms.to_string(),
        or_none(start_ms),
        or_none(start_ms.map(|start_ms| Clock::system().now_ms() - start_ms)),
        join(topic_partitions(state), ","),
    ];

    let headers = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    print_tabbed(output, &headers, &[row])?;
    Ok(())
}

fn print_producers(producers: &[ProducerState], output: Output<'_>) -> Result<(), Failure> {
    let rows = producers.iter().map(|producer| {
        let start = producer.current_txn_start_offset;
        vec![
            producer.producer_id.0.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.to_string(),
            producer.last_sequence.to_string(),
            producer.last_timestamp.to_string(),
            if start < 0 { "None".to_owned() } else { start.to_string() },
        ]
    });
    let headers = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    print_tabbed(output, &headers, &rows.collect::<Vec<_>>())?;
    Ok(())
}

/// The producer whose transaction begins at an offset.
async fn find(
    cluster: &Cluster,
    partition: &TopicPartition,
    start: Offset,
) -> Result<ProducerState, Failure> {
    let producers = producers(cluster, partition, None)
        .await
        .map_err(|failure| failed(&format!("validate producer state for partition {partition}"), &failure))?;
    let found = producers.into_iter().find(|producer| producer.current_txn_start_offset == start);
    found.ok_or_else(|| {
        Failure::Failed(format!(
            "Could not find any open transactions starting at offset {start} on partition {partition}"
        ))
    })
}

/// Writes the marker of an aborted transaction into a partition.
async fn abort(
    cluster: &Cluster,
    partition: &TopicPartition,
    producer: &ProducerState,
) -> Result<(), Failure> {
    let topic = WritableTxnMarkerTopic::default()
        .with_name(TopicName(text(&partition.topic)))
        .with_partition_indexes(vec![partition.partition]);
    let marker = WritableTxnMarker::default()
        .with_producer_id(producer.producer_id.0.into())
        .with_producer_epoch(i16::try_from(producer.producer_epoch).unwrap_or(i16::MAX))
        .with_transaction_result(false)
        .with_topics(vec![topic])
        .with_coordinator_epoch(producer.coordinator_epoch.max(0));
    let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
    cluster
        .retry(|| async {
            let leader = cluster.leader(partition).await?;
            let response = cluster.ask_node(leader, request.clone()).await?;
            let topics = response.markers.iter().flat_map(|marker| &marker.topics);
            let mut partitions = topics.flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|partition| check(partition.error_code, None))
        })
        .await
}

/// The partitions to search.
async fn partitions(
    cluster: &Cluster,
    broker: Option<NodeId>,
    topic: Option<String>,
    partition: Option<i32>,
) -> Result<Vec<TopicPartition>, Failure> {
    let mut partitions = Vec::new();
    for topic in cluster.topics(topic.map(|topic| vec![topic])).await? {
        let name = topic.name.as_ref().map(|name| name.as_str()).unwrap_or_default();
        check(topic.error_code, None)?;
        let chosen = topic.partitions.iter().filter(|found| {
            partition.is_none_or(|id| found.partition_index == id)
                && broker.is_none_or(|broker| found.replica_nodes.iter().any(|id| id.0 == broker))
        });
        let ids = chosen.map(|found| found.partition_index);
        partitions.extend(ids.map(|partition| TopicPartition { topic: name.into(), partition }));
    }
    Ok(partitions)
}

type Hanging = (TopicPartition, ProducerState);

/// Transactions that are open for longer than the timeout, and of which their coordinators do not know.
async fn hanging(
    cluster: &Cluster,
    searched: &[TopicPartition],
    broker: Option<NodeId>,
    timeout_ms: i64,
) -> Result<Vec<Hanging>, Failure> {
    let now_ms = Clock::system().now_ms();
    let mut overdue: Vec<Hanging> = Vec::new();
    for partition in searched {
        let producers = producers(cluster, partition, broker).await?.into_iter();
        let producers = producers.filter(|producer| {
            producer.current_txn_start_offset >= 0 && now_ms - producer.last_timestamp > timeout_ms
        });
        overdue.extend(producers.map(|producer| (partition.clone(), producer)));
    }

    let ids: BTreeSet<_> = overdue.iter().map(|(_, producer)| producer.producer_id.0).collect();
    if ids.is_empty() {
        return Ok(overdue);
    }
    let request = ListTransactionsRequest::default()
        .with_producer_id_filters(ids.into_iter().map(ProducerId).collect());
    let mut partitions_by_producer: BTreeMap<i64, BTreeSet<TopicPartition>> = BTreeMap::new();
    for (_, transaction) in list(cluster, &request).await? {
        match describe(cluster, &transaction.transactional_id).await {
            Ok((_, state)) => {
                partitions_by_producer.insert(transaction.producer_id.0, topic_partitions(&state).collect());
            }
            Err(failure) if failure.code() == Some(ErrorCode::TransactionalIdNotFound) => {}
            Err(failure) => return Err(failure),
        }
    }

    overdue.retain(|(partition, producer)| {
        partitions_by_producer
            .get(&producer.producer_id.0)
            .is_none_or(|partitions| !partitions.contains(partition))
    });
    Ok(overdue)
}

fn print_hanging(hanging: &[Hanging], output: Output<'_>) -> Result<(), Failure> {
    let now_ms = Clock::system().now_ms();
    let rows = hanging.iter().map(|(partition, producer)| {
        vec![
            partition.topic.to_string(),
            partition.partition.to_string(),
            producer.producer_id.0.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.to_string(),
            producer.current_txn_start_offset.to_string(),
            producer.last_timestamp.to_string(),
            ((now_ms - producer.last_timestamp) / MS_PER_MINUTE).to_string(),
        ]
    });

    let headers = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    print_tabbed(output, &headers, &rows.collect::<Vec<_>>())?;
    Ok(())
}
