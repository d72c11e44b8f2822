//! `kafka-leader-election.sh`: elects leaders of partitions.

use std::io::Write as _;
use std::path::PathBuf;

use super::options::{Connect, join, read_json};
use super::partition_list::partitions_in;
use super::{Output, Tool};
use klamm_base::error::{ErrorCode, name};
use klamm_base::process::streams;
use klamm_base::types::TopicPartition;
use klamm_client::admin::reassignments::{Election, elect};
use klamm_client::failure::{Failure, check};

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("scope").required(true).args(
    ["topic", "all_topic_partitions", "path_to_json_file"]
))]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    /// preferred elects the first replica; unclean elects an out-of-sync replica if no in-sync one is available, which
    /// may lose records
    #[arg(long, value_name = "TYPE", value_parser = ["preferred", "unclean"], ignore_case = true)]
    election_type: String,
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
        let single = self.topic.as_ref().zip(self.partition);
        Ok(single.map(|(topic, partition)| vec![TopicPartition { topic: topic.as_str().into(), partition }]))
    }
}

impl Tool for Options {
    const SYNONYMS: &'static [(&'static str, &'static str)] = &[("--admin.config", "--command-config")];

    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let partitions = self.partitions()?;
        let cluster = self.connect.open().await?;
        let kind = self.election_type.to_uppercase();
        let election = if kind == "UNCLEAN" { Election::Unclean } else { Election::Preferred };
        let results = elect(&cluster, election, partitions).await?;

        let mut elected = Vec::new();
        let mut unneeded = Vec::new();
        let mut failed = Vec::new();
        for topic in results {
            for result in topic.partition_result {
                let partition = format!("{}-{}", topic.topic.as_str(), result.partition_id);
                match ErrorCode::try_from_code(result.error_code) {
                    None => elected.push(partition),
                    Some(ErrorCode::ElectionNotNeeded) => unneeded.push(partition),
                    Some(code) => {
                        let message = match check(result.error_code, result.error_message.as_deref()) {
                            Err(error) => error.to_string(),
                            Ok(()) => String::new(),
                        };
                        failed.push((partition, format!("{}: {message}", name(code))));
                    }
                }
            }
        }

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
        writeln!(streams::stderr(), "{} replica(s) could not be elected", failed.len())?;
        Err(Failure::Reported(1))
    }
}
