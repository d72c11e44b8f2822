//! `kafka-leader-election.sh`: elects leaders of partitions.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::PathBuf;

use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::elect_leaders_response::ReplicaElectionResult;
use kafka_protocol::messages::{ElectLeadersRequest, TopicName};

use super::options::{Connect, join, read_json};
use super::partition_list::partitions_in;
use super::{Output, Tool};
use klamm_base::error::{ErrorCode, name};
use klamm_base::types::TopicPartition;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::text;

/// Timeout of the controller, as in Kafka's tool.
const TIMEOUT_MS: i32 = 30_000;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Election {
    Preferred = 0,
    Unclean = 1,
}

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("scope").required(true).args(
    ["topic", "all_topic_partitions", "path_to_json_file"]
))]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    /// preferred elects the first replica; unclean elects an out-of-sync replica if no in-sync one is available, which
    /// may lose records
    #[arg(long, value_name = "TYPE", value_enum, ignore_case = true)]
    election_type: Election,
    /// The topic of one partition
    #[arg(long, requires = "partition")]
    topic: Option<String>,
    /// The partition number
    #[arg(long, value_name = "ID", requires = "topic")]
    partition: Option<i32>,
    /// All partitions that need an election
    #[arg(long)]
    all_topic_partitions: bool,
    /// JSON file with partitions: {"partitions": [{"topic": "orders", "partition": 0}]}
    #[arg(long, value_name = "FILE")]
    path_to_json_file: Option<PathBuf>,
}

impl Options {
    /// The partitions, or none for all.
    fn partitions(&self) -> Result<Option<Vec<TopicPartition>>, Failure> {
        if let Some(path) = &self.path_to_json_file {
            let json = read_json(path)?;
            return Ok(Some(partitions_in(&json)?.into_iter().map(|(partition, _)| partition).collect()));
        }
        let one = self.topic.as_ref().zip(self.partition);
        Ok(one.map(|(topic, partition)| vec![TopicPartition { topic: topic.as_str().into(), partition }]))
    }
}

/// Elects the leaders of these partitions, or of all.
pub async fn elect(
    cluster: &Cluster,
    election: Election,
    partitions: Option<Vec<TopicPartition>>,
) -> Result<Vec<ReplicaElectionResult>, Failure> {
    let topics = partitions.map(|partitions| {
        let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for partition in partitions {
            topics.entry(partition.topic).or_default().push(partition.partition);
        }
        let topic = |(name, ids): (std::sync::Arc<str>, _)| {
            TopicPartitions::default().with_topic(TopicName(text(&name))).with_partitions(ids)
        };
        topics.into_iter().map(topic).collect()
    });
    let request = ElectLeadersRequest::default()
        .with_election_type(election as i8)
        .with_topic_partitions(topics)
        .with_timeout_ms(TIMEOUT_MS);
    let response = cluster.ask_controller(request).await?;
    check(response.error_code, None)?;
    Ok(response.replica_election_results)
}

impl Tool for Options {
    const SYNONYMS: &'static [(&'static str, &'static str)] = &[("--admin.config", "--command-config")];

    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let partitions = self.partitions()?;
        let cluster = self.connect.open().await?;
        let results = elect(&cluster, self.election_type, partitions).await?;
        let (mut elected, mut unneeded, mut failed) = (Vec::new(), Vec::new(), Vec::new());
        for topic in results {
            for result in topic.partition_result {
                let partition = format!("{}-{}", topic.topic.as_str(), result.partition_id);
                match ErrorCode::try_from_code(result.error_code) {
                    None => elected.push(partition),
                    Some(ErrorCode::ElectionNotNeeded) => unneeded.push(partition),
                    Some(code) => {
                        let message = check(result.error_code, result.error_message.as_deref());
                        let message = message.map_or_else(|error| error.to_string(), |()| String::new());
                        failed.push((partition, format!("{}: {message}", name(code))));
                    }
                }
            }
        }
        let kind = format!("{:?}", self.election_type).to_uppercase();
        if !elected.is_empty() {
            let partitions = join(elected, ", ");
            writeln!(output, "Successfully completed leader election ({kind}) for partitions {partitions}")?;
        }
        if !unneeded.is_empty() {
            writeln!(output, "Valid replica already elected for partitions {}", join(unneeded, ", "))?;
        }
        if failed.is_empty() {
            return Ok(());
        }
        for (partition, error) in &failed {
            writeln!(
                output,
                "Error completing leader election ({kind}) for partition: {partition}: {error}"
            )?;
        }
        writeln!(io::stderr(), "{} replica(s) could not be elected", failed.len())?;
        Err(Failure::Reported(1))
    }
}
