//! Moves of replicas between the log directories of their brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, TopicName};
use tokio::time::sleep;

use super::plan::{Directories, Replicas};
use crate::Output;
use crate::options::join;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TopicPartition};
use klamm_client::admin::nodes;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::text;

const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Directory of a replica, and the one that it moves to.
#[derive(Clone, Debug, Default)]
struct ReplicaLocation {
    current: Option<String>,
    future: Option<String>,
}

type Replica = (TopicPartition, NodeId);

async fn locate(
    cluster: &Cluster,
    replicas: impl Iterator<Item = Replica>,
) -> Result<BTreeMap<Replica, ReplicaLocation>, Failure> {
    let mut locations: BTreeMap<_, _> =
        replicas.map(|replica| (replica, ReplicaLocation::default())).collect();
    let brokers: BTreeSet<_> = locations.keys().map(|(_, broker)| *broker).collect();
    let live = cluster.node_ids();
    for broker in brokers.into_iter().filter(|broker| live.contains(broker)) {
        for directory in nodes::log_dirs(cluster, broker, None).await? {
            for topic in directory.topics {
                for partition in topic.partitions {
                    let id = partition.partition_index;
                    let replica = TopicPartition { topic: topic.name.as_str().into(), partition: id };
                    if let Some(location) = locations.get_mut(&(replica, broker)) {
                        let path = Some(directory.log_dir.clone());
                        if partition.is_future_key {
                            location.future = path.as_deref().map(str::to_owned)
                        } else {
                            location.current = path.as_deref().map(str::to_owned)
                        }
                    }
                }
            }
        }
    }
    Ok(locations)
}

/// The directories of the replicas of partitions.
pub(super) async fn current(cluster: &Cluster, replicas: &Replicas) -> Result<Directories, Failure> {
    let replicas = replicas
        .iter()
        .flat_map(|(partition, brokers)| brokers.iter().map(move |broker| (partition.clone(), *broker)));
    let located = locate(cluster, replicas).await?;
    Ok(located.into_iter().filter_map(|(replica, location)| Some((replica, location.current?))).collect())
}

/// Starts moves, and again those whose replica is not there yet.
pub(super) async fn start_moves(
    cluster: &Cluster,
    targets: &Directories,
    timeout_ms: u64,
    output: Output<'_>,
) -> Result<(), Failure> {
    let deadline = Instant::now() + Duration::from_millis(timeout_ms);
    let mut pending = targets.clone();
    while !pending.is_empty() {
        let mut started = Vec::new();
        for ((partition, broker), directory) in &pending {
            let topic = AlterReplicaLogDirTopic::default()
                .with_name(TopicName(text(&partition.topic)))
                .with_partitions(vec![partition.partition]);
            let target = AlterReplicaLogDir::default().with_path(text(directory)).with_topics(vec![topic]);
            let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![target]);

            let response = cluster.ask_node(*broker, request).await?;
            let mut results = response.results.iter().flat_map(|topic| &topic.partitions);
            match results.try_for_each(|result| check(result.error_code, None)) {
                Ok(()) => started.push((partition.clone(), *broker)),
                Err(failure) if failure.code() == Some(ErrorCode::ReplicaNotAvailable) => {}
                Err(failure) => {
                    return Err(Failure::Failed(format!(
                        "Failed to alter dir for {partition}-{broker}: {failure}"
                    )));
                }
            }
        }

        for replica in started {
            let directory = pending.remove(&replica).unwrap_or_default();
            let (partition, broker) = replica;
            writeln!(
                output,
                "Successfully started moving log directory to {directory} for replica {partition} with broker {broker} "
            )?;
        }

        if !pending.is_empty() && Instant::now() >= deadline {
            let replicas =
                join(pending.keys().map(|(partition, broker)| format!("{partition}-{broker}")), ",");
            let plural = if pending.len() == 1 { "" } else { "s" };
            writeln!(output, "Timed out before log directory move{plural} could be started for: {replicas}")?;
            return Err(Failure::Reported(1));
        }
        if !pending.is_empty() {
            sleep(RETRY_BACKOFF).await;
        }
    }
    Ok(())
}

/// Prints the state of moves. Returns true where some have not ended.
pub(super) async fn verify(
    cluster: &Cluster,
    targets: &Directories,
    output: Output<'_>,
) -> Result<bool, Failure> {
    let mut is_moving = false;
    let mut lines = Vec::new();
    for ((partition, broker), location) in locate(cluster, targets.keys().cloned()).await? {
        let target = &targets[&(partition.clone(), broker)];
        lines.push(match (&location.current, &location.future) {
            (None, None) => {
                format!("Partition {partition} is not found in any live log dir on broker {broker}.")
            }
            (Some(current), None) if current == target => {
                format!("Reassignment of replica {partition}-{broker} completed successfully.")
            }
            (Some(current), None) => {
                format!("Partition {partition} on broker {broker} is not being moved from log dir {current} to {target}.")
            }
            (_, Some(future)) if future == target => {
                is_moving = true;
                format!("Reassignment of replica {partition}-{broker} is still in progress.")
            }
            (_, Some(future)) => {
                is_moving = true;
                format!("Partition {partition} on broker {broker} is being moved to log dir {future} instead of {target}.")
            }
        });
    }

    // Kafka prints an empty line where there are no moves.
    writeln!(output, "{}", lines.join("\n"))?;
    Ok(is_moving)
}

/// Moves replicas back that have not arrived.
pub(super) async fn cancel(
    cluster: &Cluster,
    targets: &Directories,
    timeout_ms: u64,
    output: Output<'_>,
) -> Result<(), Failure> {
    let located = locate(cluster, targets.keys().cloned()).await?;
    let moving: Directories = located
        .into_iter()
        .filter_map(|(replica, location)| {
            Some((replica, location.current.filter(|_| location.future.is_some())?))
        })
        .collect();
    if moving.is_empty() {
        // Without a line break, as Kafka prints it.
        write!(output, "None of the specified partition moves are active.")?;
        return Ok(());
    }
    start_moves(cluster, &moving, timeout_ms, output).await
}
