//! `kafka-delete-records.sh`: deletes the records of partitions up to an offset.

use std::collections::BTreeMap;
use std::path::PathBuf;

use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, TopicName};

use super::options::{Connect, join, parse_json, read_text};
use super::partition_list::{partitions_in, whole_number};
use super::{Output, Tool};
use klamm_base::types::{Offset, TopicPartition};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::text;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    /// JSON file with an offset for each partition:
    /// {"partitions": [{"topic": "orders", "partition": 0, "offset": 10}], "version": 1}
    #[arg(long, value_name = "FILE")]
    offset_json_file: PathBuf,
}

impl Tool for Options {
    /// Prints the new start of each log, or an error.
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let cluster = self.connect.open().await?;
        let offsets = parse(&read_text(&self.offset_json_file)?)?;
        writeln!(output, "Executing records delete operation")?;
        let results = delete(&cluster, &offsets).await?;
        writeln!(output, "Records delete operation completed:")?;
        for (partition, result) in results {
            match result {
                Ok(start) => writeln!(output, "partition: {partition}\tlow_watermark: {start}")?,
                Err(failure) => writeln!(output, "partition: {partition}\terror: {failure}")?,
            }
        }
        Ok(())
    }
}

fn parse(json: &str) -> Result<BTreeMap<TopicPartition, Offset>, Failure> {
    let json = parse_json(json, "the file of --offset-json-file")?;
    let mut offsets = BTreeMap::new();
    let mut duplicates = Vec::new();
    for (partition, item) in partitions_in(&json)? {
        if offsets.insert(partition.clone(), whole_number(item, "offset")?).is_some() {
            duplicates.push(partition);
        }
    }
    if duplicates.is_empty() {
        return Ok(offsets);
    }
    let text = format!("Offset json file contains duplicate topic partitions: {}", join(duplicates, ","));
    Err(Failure::Failed(text))
}

type Results = BTreeMap<TopicPartition, Result<Offset, Failure>>;

/// Asks the leaders to delete. Those that have changed are found again.
async fn delete(cluster: &Cluster, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<Results, Failure> {
    let mut results = Results::new();
    for (partition, offset) in offsets {
        let request = DeleteRecordsRequest::default()
            .with_timeout_ms(i32::try_from(cluster.config().request_timeout_ms).unwrap_or(i32::MAX))
            .with_topics(vec![
                DeleteRecordsTopic::default().with_name(TopicName(text(&partition.topic))).with_partitions(
                    vec![
                        DeleteRecordsPartition::default()
                            .with_partition_index(partition.partition)
                            .with_offset(*offset),
                    ],
                ),
            ]);
        let start = cluster.retry(|| async {
            let leader = cluster.leader(partition).await?;
            let response = cluster.ask_node(leader, request.clone()).await?;
            let result = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
            let result = result
                .ok_or_else(|| Failure::Failed("the response does not contain the partition".to_owned()))?;
            check(result.error_code, None)?;
            Ok(result.low_watermark)
        });
        results.insert(partition.clone(), start.await);
    }
    Ok(results)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    #[test]
    fn offsets_are_read_from_json() {
        let one = r#"{"partitions":[{"topic":"a","partition":1,"offset":5}],"version":1}"#;
        let partition = TopicPartition { topic: "a".into(), partition: 1 };
        assert_eq!(parse(one).unwrap(), BTreeMap::from([(partition, 5)]));
        for wrong in [
            "[",
            "{}",
            r#"{"partitions":[{"topic":"a","partition":1}]}"#,
            r#"{"partitions":[{"topic":"a","partition":1,"offset":5},{"topic":"a","partition":1,"offset":6}]}"#,
            r#"{"partitions":[],"version":2}"#,
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
