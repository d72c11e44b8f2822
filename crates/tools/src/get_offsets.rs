//! `kafka-get-offsets.sh`: prints the offsets of partitions at a time.

use std::io::Write as _;

use super::options::{Connect, TopicPattern, is_listed};
use super::{Output, Tool};
use klamm_base::process::streams;
use klamm_base::types::TopicPartition;
use klamm_client::failure::Failure;
use klamm_client::offsets::list_offsets;

/// The special timestamps of ListOffsets.
const TIMES: [(&str, i64); 6] = [
    ("latest", -1),
    ("earliest", -2),
    ("max-timestamp", -3),
    ("earliest-local", -4),
    ("latest-tiered", -5),
    ("earliest-pending-upload", -6),
];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    /// Topics and partitions: orders, orders:1, orders:0-3 (without 3), orders:5-, orders:-3, :0; several are separated
    /// by commas, and topics are regular expressions
    #[arg(long, value_name = "TOPIC:PARTITIONS,…", conflicts_with_all = ["topic", "partitions"])]
    topic_partitions: Option<String>,
    /// The topic, a regular expression [default: all]
    #[arg(long)]
    topic: Option<String>,
    /// The ids of partitions, separated by commas [default: all]
    #[arg(long, value_name = "ID,…")]
    partitions: Option<String>,
    /// latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4), latest-tiered (-5), or a timestamp in
    /// milliseconds
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    time: String,
    /// Exclude internal topics
    #[arg(long)]
    exclude_internal_topics: bool,
}

/// Partitions that the options mean: some of the topics of a pattern.
struct PartitionRule {
    topics: Option<TopicPattern>,
    /// Pairs of the first id and the one behind the last.
    partitions: Vec<(i32, i32)>,
}

impl PartitionRule {
    /// Reads `TOPIC`, `TOPIC:3`, `TOPIC:0-3`, `TOPIC:5-` and `TOPIC:-3`; without a topic, all are meant.
    fn parse(text: &str) -> Result<Self, Failure> {
        let wrong = || Failure::Usage(format!("Invalid rule specification: {text}"));
        let number = |text: &str, empty: i32| {
            if text.is_empty() { Ok(empty) } else { text.parse().map_err(|_| wrong()) }
        };
        let (topic, partitions) = text.split_once(':').unwrap_or((text, ""));
        let range = match partitions.split_once('-') {
            Some((from, to)) => (number(from, 0)?, number(to, i32::MAX)?),
            None if partitions.is_empty() => (0, i32::MAX),
            None => {
                let number: i32 = partitions.parse().map_err(|_| wrong())?;
                (number, number.saturating_add(1))
            }
        };
        let topics = Some(topic).filter(|topic| !topic.is_empty()).map(TopicPattern::new).transpose()?;
        Ok(Self { topics, partitions: vec![range] })
    }

    fn of_topic(topic: Option<&str>, partitions: Option<&str>) -> Result<Self, Failure> {
        let parse_partition = |id: &str| {
            let id: i32 = id.trim().parse().map_err(|_| {
                Failure::Usage(format!("--partitions expects a comma-separated list of numbers, not {id}"))
            })?;
            Ok((id, id.saturating_add(1)))
        };
        let partitions = match partitions {
            Some(list) => list.split(',').map(parse_partition).collect::<Result<_, Failure>>()?,
            None => vec![(0, i32::MAX)],
        };
        Ok(Self { topics: topic.map(TopicPattern::new).transpose()?, partitions })
    }

    fn matches(&self, topic: &str, partition: i32) -> bool {
        self.topics.as_ref().is_none_or(|topics| topics.matches(topic))
            && self.partitions.iter().any(|(from, to)| (*from..*to).contains(&partition))
    }
}

fn timestamp(text: &str) -> Result<i64, Failure> {
    let named = TIMES.iter().find(|(name, _)| *name == text).map(|(_, time)| *time);
    named.or_else(|| text.parse().ok()).ok_or_else(|| {
        Failure::Usage(format!(
            "--time {text}: expected latest, earliest, max-timestamp, earliest-local, latest-tiered or milliseconds"
        ))
    })
}

impl Tool for Options {
    const SYNONYMS: &'static [(&'static str, &'static str)] = &[("--broker-list", "--bootstrap-server")];

    /// Prints topic, partition and offset of each partition.
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        self.print(output).await.map_err(|failure| {
            if matches!(failure, Failure::Io { .. } | Failure::Usage(_)) {
                return failure;
            }
            Failure::Failed(format!("Error occurred: {failure}"))
        })
    }
}

impl Options {
    async fn print(&self, output: Output<'_>) -> Result<(), Failure> {
        let time = timestamp(&self.time)?;
        let rules = match &self.topic_partitions {
            Some(list) => list.split(',').map(PartitionRule::parse).collect::<Result<Vec<_>, _>>()?,
            None => vec![PartitionRule::of_topic(self.topic.as_deref(), self.partitions.as_deref())?],
        };

        let cluster = self.connect.open().await?;
        let mut partitions = Vec::new();
        for topic in cluster.topics(None).await? {
            let name = topic.name.as_ref().map(|name| name.as_str()).unwrap_or_default();
            if !is_listed(name, None, self.exclude_internal_topics) {
                continue;
            }
            let ids = topic.partitions.iter().map(|partition| partition.partition_index);
            let chosen = ids.filter(|id| rules.iter().any(|rule| rule.matches(name, *id)));
            partitions.extend(chosen.map(|partition| TopicPartition { topic: name.into(), partition }));
        }
        if partitions.is_empty() {
            return Err(Failure::Failed(
                "Could not match any topic-partitions with the specified filters".to_owned(),
            ));
        }

        // Kafka sorts by the text, so that partition 10 comes before partition 2.
        partitions.sort_by_cached_key(ToString::to_string);
        let offsets =
            list_offsets(&cluster, partitions.iter().map(|partition| (partition.clone(), time))).await?;
        for partition in partitions {
            match &offsets[&partition] {
                Ok(found) if found.offset >= 0 => {
                    writeln!(output, "{}:{}:{}", partition.topic, partition.partition, found.offset)?;
                }
                Ok(_) => {}
                Err(error) => writeln!(
                    streams::stderr(),
                    "Skip getting offsets for topic-partition {partition} due to error: {error}"
                )?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    #[test]
    fn rules_choose_partitions() {
        for (rule, topic, partition, matches) in [
            ("orders", "orders", 7, true),
            ("orders", "orders2", 0, false),
            ("orders:1", "orders", 1, true),
            ("orders:1", "orders", 2, false),
            ("orders:0-3", "orders", 2, true),
            ("orders:0-3", "orders", 3, false),
            ("orders:5-", "orders", 9, true),
            ("orders:-3", "orders", 3, false),
            (":0", "anything", 0, true),
            ("ord.*:0", "orders", 0, true),
        ] {
            assert_eq!(
                PartitionRule::parse(rule).unwrap().matches(topic, partition),
                matches,
                "{rule} {topic} {partition}"
            );
        }
        assert!(PartitionRule::parse("orders:x").is_err());
    }

    #[test]
    fn times_have_names_and_numbers() {
        assert_eq!(timestamp("earliest").unwrap(), -2);
        assert_eq!(timestamp("-2").unwrap(), -2);
        assert_eq!(timestamp("1700000000000").unwrap(), 1_700_000_000_000);
        assert!(timestamp("yesterday").is_err());
    }
}
