//! `kafka-log-dirs.sh`: prints the log directories of brokers and the partitions in them.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;

use super::options::{Connect, join, json_string};
use super::{Output, Tool};
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;
use klamm_client::admin::nodes::log_dirs;
use klamm_client::failure::Failure;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    /// Describe the directories; the only action
    #[arg(long, required = true)]
    describe: bool,
    /// The topics, separated by commas [default: all]
    #[arg(long, value_name = "TOPIC,…", default_value = "", hide_default_value = true)]
    topic_list: String,
    /// The ids of the brokers, separated by commas [default: all]
    #[arg(long, value_name = "ID,…", default_value = "", hide_default_value = true)]
    broker_list: String,
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').filter(|item| !item.is_empty())
}

impl Tool for Options {
    /// Prints one line of JSON, and two lines for people before it.
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let requested = items(&self.broker_list).map(|id| {
            id.parse().map_err(|_| Failure::Usage(format!("--broker-list: {id} is not a broker id")))
        });
        let requested = requested.collect::<Result<BTreeSet<NodeId>, _>>()?;
        let topics: BTreeSet<_> = items(&self.topic_list).collect();
        let cluster = self.connect.open().await?;
        let live: BTreeSet<_> = cluster.node_ids().into_iter().collect();
        let missing: Vec<_> = requested.difference(&live).collect();
        if !missing.is_empty() {
            return Err(Failure::Failed(format!(
                "ERROR: The given brokers do not exist from --broker-list: {}. Current existent brokers: {}",
                join(missing, ","),
                join(live, ",")
            )));
        }
        let brokers = if requested.is_empty() { live } else { requested };
        writeln!(output, "Querying brokers for log directories information")?;
        let mut described = Vec::new();
        for broker in &brokers {
            described.push((*broker, log_dirs(&cluster, *broker, None).await?));
        }
        writeln!(output, "Received log directory information from brokers {}", join(&brokers, ","))?;
        writeln!(output, "{}", json(&described, &topics))?;
        Ok(())
    }
}

/// The directories as JSON, with the fields in Kafka's order.
fn json(brokers: &[(NodeId, Vec<DescribeLogDirsResult>)], topics: &BTreeSet<&str>) -> String {
    let brokers = brokers.iter().map(|(id, directories)| {
        let directories = join(directories.iter().map(|directory| directory_json(directory, topics)), ",");
        format!(r#"{{"broker":{id},"logDirs":[{directories}]}}"#)
    });
    format!(r#"{{"brokers":[{}],"version":1}}"#, join(brokers, ","))
}

fn directory_json(directory: &DescribeLogDirsResult, topics: &BTreeSet<&str>) -> String {
    let mut partitions = String::new();
    for topic in &directory.topics {
        if !topics.is_empty() && !topics.contains(topic.name.as_str()) {
            continue;
        }
        for partition in &topic.partitions {
            let name = json_string(&format!("{}-{}", topic.name.0, partition.partition_index));
            let separator = if partitions.is_empty() { "" } else { "," };
            // Writing to a string does not fail.
            let _ = write!(
                partitions,
                r#"{separator}{{"partition":{name},"size":{},"offsetLag":{},"isFuture":{}}}"#,
                partition.partition_size, partition.offset_lag, partition.is_future_key
            );
        }
    }
    let error = ErrorCode::try_from_code(directory.error_code)
        .map_or_else(|| "null".to_owned(), |code| json_string(klamm_base::error::name(code)));
    let path = json_string(&directory.log_dir);
    format!(r#"{{"partitions":[{partitions}],"error":{error},"logDir":{path}}}"#)
}
