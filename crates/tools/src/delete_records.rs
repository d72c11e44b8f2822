//! `kafka-delete-records.sh`: deletes the records of partitions up to an offset.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::options::{Connect, join, parse_json, read_text};
use super::partition_list::{partitions_in, whole_number};
use super::{Output, Tool};
use klamm_base::types::{Offset, TopicPartition};
use klamm_client::admin::topics::delete_records;
use klamm_client::failure::Failure;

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
        let results = delete_records(&cluster, offsets.into_iter().collect()).await;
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
