//! New offsets of groups (`--reset-offsets` of several tools).

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use super::Output;
use super::options::{join, read_text};
use super::time::{parse_date_time, parse_duration};
use klamm_base::clock::Clock;
use klamm_base::process::streams;
use klamm_base::types::{Offset, TimestampMs, TopicPartition};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::groups::CommittedPosition;
use klamm_client::offsets::{EARLIEST, LATEST, list_offsets};
use klamm_command::table::print_padded;
use klamm_command::warn;

/// New offsets of the partitions of a group.
pub(crate) type OffsetResetPlan = BTreeMap<TopicPartition, CommittedPosition>;
/// New offsets by group.
pub(crate) type OffsetResetPlans = BTreeMap<String, OffsetResetPlan>;

/// Offsets to reset to, and what to do with them.
#[derive(Clone, Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("reset_to").requires("reset_offsets"))]
pub(crate) struct ResetOptions {
    /// Reset the partitions of all topics for which the group has offsets
    #[arg(long, conflicts_with_all = ["topic", "delete_offsets"])]
    all_topics: bool,
    /// Only show the new offsets (the default without --execute)
    #[arg(long, conflicts_with_all = ["execute", "delete", "delete_offsets"])]
    dry_run: bool,
    /// Reset the offsets
    #[arg(long)]
    execute: bool,
    /// Print the new offsets as CSV
    #[arg(long)]
    export: bool,
    #[command(flatten)]
    target: ResetTarget,
}

/// The offsets to reset to.
#[derive(Clone, Debug, clap::Args)]
pub struct ResetTarget {
    /// Reset to this offset
    #[arg(long, value_name = "OFFSET", group = "reset_to")]
    pub(crate) to_offset: Option<Offset>,
    /// Reset to the offsets in a CSV file, as --export prints it
    #[arg(long, value_name = "FILE", group = "reset_to")]
    pub from_file: Option<PathBuf>,
    /// Reset to the first offsets at or after a time, such as 2026-01-31T00:00:00.000
    #[arg(long, value_name = "TIME", group = "reset_to")]
    pub(crate) to_datetime: Option<String>,
    /// Reset to a duration before now, such as PT1H30M or P7D
    #[arg(long, value_name = "DURATION", group = "reset_to")]
    pub(crate) by_duration: Option<String>,
    /// Reset to the earliest offsets
    #[arg(long, group = "reset_to")]
    pub(crate) to_earliest: bool,
    /// Reset to the latest offsets
    #[arg(long, group = "reset_to")]
    pub(crate) to_latest: bool,
    /// Reset to the current offsets
    #[arg(long, group = "reset_to")]
    pub(crate) to_current: bool,
    /// Shift the offsets by this number, which may be negative
    #[arg(long, value_name = "N", group = "reset_to")]
    pub(crate) shift_by: Option<i64>,
}

impl ResetOptions {
    /// Checks the options before the cluster is asked.
    pub fn check(&self, has_topics: bool) -> Result<(), Failure> {
        let has_target = self.target.to_offset.is_some()
            || self.target.from_file.is_some()
            || self.target.to_datetime.is_some()
            || self.target.by_duration.is_some()
            || self.target.shift_by.is_some()
            || self.target.to_earliest
            || self.target.to_latest
            || self.target.to_current;
        if !has_topics && !self.all_topics && self.target.from_file.is_none() {
            return Err(Failure::Usage("--reset-offsets needs --topic or --all-topics".to_owned()));
        }
        if !has_target {
            return Err(Failure::Usage(
                "--reset-offsets needs one of --to-offset, --shift-by, --by-duration, --to-datetime, --to-earliest, --to-latest, --to-current and --from-file".to_owned(),
            ));
        }
        Ok(())
    }

    pub(crate) fn is_executed(&self) -> bool {
        self.execute
    }

    pub(crate) fn is_exported(&self) -> bool {
        self.export
    }

    pub(crate) fn warn_of_dry_run(&self) -> Result<(), Failure> {
        if !self.execute && !self.dry_run {
            writeln!(
                streams::stderr(),
                "WARN: No action will be performed as the --execute option is missing."
            )?;
        }
        Ok(())
    }

    /// Finds the new offsets of a group: of all partitions for which it has some if `topics` is empty.
    pub(crate) async fn plan(
        &self,
        cluster: &Cluster,
        group: &str,
        groups: &[String],
        topics: &[String],
        current: &OffsetResetPlan,
        output: Output<'_>,
    ) -> Result<OffsetResetPlan, Failure> {
        if let Some(file) = &self.target.from_file {
            let plans = read_csv(file, groups)?;
            let others: Vec<_> = plans.keys().filter(|planned| !groups.contains(planned)).collect();
            if !others.is_empty() && groups.first().is_some_and(|first| first == group) {
                writeln!(
                    streams::stderr(),
                    "Skipping the lines of groups that were not named: {}",
                    join(others, ", ")
                )?;
            }

            let Some(plan) = plans.get(group) else {
                writeln!(output, "\nError: No reset plan for group {group} found")?;
                return Ok(OffsetResetPlan::new());
            };
            if !topics.is_empty() {
                writeln!(
                    streams::stderr(),
                    "Warning: --topic has no effect with --from-file, which names the partitions"
                )?;
            }
            check_existence(cluster, &plan.keys().cloned().collect::<Vec<_>>()).await?;
            return within_log(cluster, plan.clone()).await;
        }

        let partitions: Vec<_> = if topics.is_empty() {
            current.keys().cloned().collect()
        } else {
            partitions_of_topics(cluster, topics).await?
        };
        check_existence(cluster, &partitions).await?;

        if let Some(offset) = self.target.to_offset {
            let requested = partitions.into_iter().map(|partition| (partition, offset)).collect();
            return within_log(cluster, requested).await;
        }

        if let Some(shift) = self.target.shift_by {
            let mut shifted = BTreeMap::new();
            for partition in partitions {
                let Some(committed) = current.get(&partition) else {
                    let text = format!("{partition} has no committed offset that could be shifted");
                    return Err(Failure::Failed(text));
                };
                shifted.insert(partition, committed.offset.saturating_add(shift));
            }
            return within_log(cluster, shifted).await;
        }

        if self.target.to_earliest || self.target.to_latest {
            let time = if self.target.to_earliest { EARLIEST } else { LATEST };
            return offsets_at(cluster, &partitions, time, output).await;
        }

        if self.target.to_current {
            let (committed, uncommitted): (Vec<_>, Vec<_>) =
                partitions.into_iter().partition(|partition| current.contains_key(partition));
            let mut plan = offsets_at(cluster, &uncommitted, LATEST, output).await?;
            for partition in committed {
                let offset = current[&partition].offset;
                plan.insert(partition, CommittedPosition { offset, leader_epoch: None });
            }
            return Ok(plan);
        }

        // The note about an empty partition would make the CSV invalid.
        let notes: Output<'_> = if self.export { &mut streams::stderr() } else { output };
        offsets_at(cluster, &partitions, self.target.time()?, notes).await
    }
}

impl ResetTarget {
    /// The time of `--to-datetime` or `--by-duration`.
    pub fn time(&self) -> Result<TimestampMs, Failure> {
        if let Some(text) = &self.to_datetime {
            return parse_date_time(text).ok_or_else(|| {
                Failure::Usage(format!(
                    "--to-datetime {text}: expected a time such as 2026-01-31T00:00:00.000"
                ))
            });
        }
        let text = self.by_duration.as_deref().unwrap_or_default();
        let duration_ms = parse_duration(text).ok_or_else(|| {
            Failure::Usage(format!("--by-duration {text}: expected a duration such as PT1H30M or P7D"))
        })?;
        Ok(Clock::system().now_ms() - duration_ms)
    }
}

/// Warns that a reset is about a group that does not exist, which is valid before its first consumer starts.
pub(crate) fn warn_of_missing_group(kind: &str, group: &str) {
    warn(&format!(
        "there is no {kind} group {group:?}. If you meant an existing group, check its name and type with klamm groups --list."
    ));
}

/// Explains Kafka's message about an empty partition, which it also prints for one that has only older records.
pub(crate) fn warn_of_skipped_records(partition: &TopicPartition) {
    warn(&format!("{partition} has records, but none at or after that time. The group would skip them all."));
}

/// Offsets at a timestamp. Where no record is as new, the end of the log.
pub(crate) async fn offsets_at(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    time: TimestampMs,
    output: Output<'_>,
) -> Result<OffsetResetPlan, Failure> {
    let found = list_offsets(cluster, partitions.iter().map(|partition| (partition.clone(), time))).await?;
    let mut plan = OffsetResetPlan::new();
    let mut without_records = Vec::new();
    for (partition, found) in found {
        let offset = found?.offset;
        if offset >= 0 {
            plan.insert(partition, CommittedPosition { offset, leader_epoch: None });
        } else {
            without_records.push(partition);
        }
    }

    without_records.sort();
    for partition in &without_records {
        let TopicPartition { topic, partition: id } = partition;
        writeln!(
            output,
            "\nWarn: Partition {id} from topic {topic} is empty. Falling back to latest known offset."
        )?;
    }

    let all_at =
        |time| list_offsets(cluster, without_records.iter().map(move |partition| (partition.clone(), time)));
    let starts = all_at(EARLIEST).await?;
    let ends = all_at(LATEST).await?;
    for partition in without_records {
        let end = ends[&partition].clone()?.offset;
        if starts[&partition].clone()?.offset < end {
            warn_of_skipped_records(&partition);
        }
        plan.insert(partition, CommittedPosition { offset: end, leader_epoch: None });
    }
    Ok(plan)
}

/// Moves offsets that lie outside of the log to its start or end.
async fn within_log(
    cluster: &Cluster,
    requested: BTreeMap<TopicPartition, Offset>,
) -> Result<OffsetResetPlan, Failure> {
    let starts =
        list_offsets(cluster, requested.keys().map(|partition| (partition.clone(), EARLIEST))).await?;
    let ends = list_offsets(cluster, requested.keys().map(|partition| (partition.clone(), LATEST))).await?;
    let mut plan = OffsetResetPlan::new();
    for (partition, offset) in requested {
        let start = starts[&partition].clone()?.offset;
        let end = ends[&partition].clone()?.offset;
        let (bound, relation, name) =
            if offset > end { (end, "higher", "latest") } else { (start, "lower", "earliest") };
        let new = offset.clamp(start, end);
        if new != offset {
            writeln!(
                streams::stderr(),
                "New offset ({offset}) is {relation} than {name} offset for topic partition {partition}. Value will be set to {bound}"
            )?;
        }
        plan.insert(partition, CommittedPosition { offset: new, leader_epoch: None });
    }
    Ok(plan)
}

/// The partitions in `orders` and `orders:0,1`.
pub(crate) async fn partitions_of_topics(
    cluster: &Cluster,
    topics: &[String],
) -> Result<Vec<TopicPartition>, Failure> {
    let mut partitions = Vec::new();
    let mut whole = Vec::new();
    for topic in topics {
        let Some((name, ids)) = topic.split_once(':') else {
            whole.push(topic.clone());
            continue;
        };
        for id in ids.split(',') {
            let partition = id.trim().parse().map_err(|_| {
                Failure::Usage(format!("--topic {topic}: \"{id}\" is not a partition number"))
            })?;
            partitions.push(TopicPartition { topic: name.into(), partition });
        }
    }

    if !whole.is_empty() {
        for topic in cluster.topics(Some(whole)).await? {
            let name = topic.name.as_ref().map(|name| name.as_str()).unwrap_or_default();
            check(topic.error_code, None)?;
            let ids = topic.partitions.iter().map(|partition| partition.partition_index);
            partitions.extend(ids.map(|partition| TopicPartition { topic: name.into(), partition }));
        }
    }

    partitions.sort();
    partitions.dedup();
    Ok(partitions)
}

pub(crate) async fn check_existence(cluster: &Cluster, partitions: &[TopicPartition]) -> Result<(), Failure> {
    let mut names: Vec<_> = partitions.iter().map(|partition| partition.topic.to_string()).collect();
    names.dedup();
    if names.is_empty() {
        return Ok(());
    }
    let topics = cluster.topics(Some(names)).await?;

    let mut missing = Vec::new();
    let mut leaderless = Vec::new();
    for partition in partitions {
        let topic =
            topics.iter().find(|topic| topic.name.as_ref().is_some_and(|name| **name == *partition.topic));
        let metadata = topic.and_then(|topic| {
            topic.partitions.iter().find(|metadata| metadata.partition_index == partition.partition)
        });
        match metadata {
            None => missing.push(partition),
            Some(metadata) if metadata.leader_id.0 < 0 => leaderless.push(partition),
            Some(_) => {}
        }
    }

    for (partitions, problem) in [(missing, "do not exist"), (leaderless, "have no leader")] {
        if !partitions.is_empty() {
            return Err(Failure::Failed(format!("The partitions \"{}\" {problem}", join(partitions, ","))));
        }
    }
    Ok(())
}

/// Offsets of a file by group.
type PlannedOffsets = BTreeMap<String, BTreeMap<TopicPartition, Offset>>;

pub(crate) fn read_csv(file: &Path, groups: &[String]) -> Result<PlannedOffsets, Failure> {
    parse_csv(&read_text(file)?, groups)
        .map_err(|reason| Failure::Failed(format!("{}: {reason}", file.display())))
}

/// Reads offsets as `--export` writes them: topic, partition and offset for one group, the group before them for several.
fn parse_csv(text: &str, groups: &[String]) -> Result<PlannedOffsets, String> {
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .trim(csv::Trim::All)
        .from_reader(text.as_bytes());
    let mut plans = PlannedOffsets::new();
    let mut width = None;
    for row in reader.records() {
        let row = row.map_err(|error| error.to_string())?;
        let cells: Vec<_> = row.iter().collect();
        if cells.iter().all(|cell| cell.is_empty()) {
            continue;
        }

        let line = row.position().map_or(0, csv::Position::line);
        let wrong = |reason: &str| format!("line {line} ({}): {reason}", cells.join(",").escape_debug());
        let (group, topic, partition, offset) = match (cells.as_slice(), groups) {
            ([topic, partition, offset], [group]) => (group.as_str(), topic, partition, offset),
            ([group, topic, partition, offset], _) => (*group, topic, partition, offset),
            _ => {
                return Err(wrong(
                    "expected GROUP,TOPIC,PARTITION,OFFSET, or TOPIC,PARTITION,OFFSET for one group",
                ));
            }
        };

        // Otherwise an offset such as 1,200 would make its line one of another group.
        if *width.get_or_insert(cells.len()) != cells.len() {
            return Err(wrong(
                "the lines differ in their number of fields; write offsets without separators",
            ));
        }

        let number = partition
            .parse()
            .map_err(|_| wrong("the partition is not an integer; remove any header line"))?;
        let offset = offset.parse().map_err(|_| wrong("the offset is not an integer; use only digits"))?;
        let partition = TopicPartition { topic: (*topic).into(), partition: number };
        let earlier = plans.entry(group.to_owned()).or_default().insert(partition, offset);
        if earlier.is_some_and(|earlier| earlier != offset) {
            return Err(wrong("an earlier line has another offset for this partition; remove one"));
        }
    }
    Ok(plans)
}

/// Writes new offsets as CSV, with the group only where there may be several.
pub(crate) fn csv(plans: &OffsetResetPlans, has_one_group: bool) -> String {
    let mut text = String::new();
    for (group, plan) in plans {
        for (partition, committed) in plan {
            let group = if has_one_group { String::new() } else { format!("{},", csv_cell(group)) };
            let topic = csv_cell(&partition.topic);
            text += &format!("{group}{topic},{},{}\n", partition.partition, committed.offset);
        }
    }
    text
}

/// A text in quotes where it has a character that Jackson's CSV writer puts into them.
fn csv_cell(text: &str) -> String {
    if text.contains([',', '"', ' ', '\n', '\r']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}

/// Prints new offsets as a table.
pub(crate) fn print_plans(plans: &OffsetResetPlans, output: Output<'_>) -> Result<(), Failure> {
    let mut rows = Vec::new();
    for (group, plan) in plans {
        for (TopicPartition { topic, partition }, committed) in plan {
            rows.push(vec![
                group.clone(),
                topic.to_string(),
                partition.to_string(),
                committed.offset.to_string(),
            ]);
        }
    }

    let columns = [("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10), ("NEW-OFFSET", 0)];
    writeln!(output)?;
    if !plans.is_empty() {
        print_padded(output, &columns, &rows)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    fn partition(topic: &str, partition: i32) -> TopicPartition {
        TopicPartition { topic: topic.into(), partition }
    }

    fn plans() -> OffsetResetPlans {
        let offset = |offset| CommittedPosition { offset, leader_epoch: None };
        let orders =
            OffsetResetPlan::from([(partition("orders", 0), offset(5)), (partition("orders", 1), offset(0))]);
        OffsetResetPlans::from([("g".to_owned(), orders)])
    }

    #[test]
    fn csv_is_read_as_it_is_written() {
        let groups = ["g".to_owned()];
        assert_eq!(csv(&plans(), true), "orders,0,5\norders,1,0\n");
        assert_eq!(csv(&plans(), false), "g,orders,0,5\ng,orders,1,0\n");
        for has_one_group in [true, false] {
            let read = parse_csv(&csv(&plans(), has_one_group), &groups).unwrap();
            assert_eq!(read["g"], BTreeMap::from([(partition("orders", 0), 5), (partition("orders", 1), 0)]));
        }
        assert!(parse_csv("orders,0\n", &groups).is_err());
        assert!(parse_csv("orders,0,5\n", &[]).is_err());
    }

    #[test]
    fn no_line_of_csv_is_dropped() {
        let parse = |text| parse_csv(text, &["g".to_owned()]);
        for (text, expected) in [
            ("orders,1,7\norders,0,\"1,200\"\n", "line 2 (orders,0,1,200): the offset is not an integer"),
            ("orders,1,7\norders,0,1,200\n", "line 2 (orders,0,1,200): the lines differ"),
            ("orders,0,7\norders,0,8\n", "another offset for this partition"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        let read = parse("\u{feff}\"a,\"\"b\",orders,0, 5\r\n,,,\r\n").unwrap();
        assert_eq!(read["a,\"b"], BTreeMap::from([(partition("orders", 0), 5)]));
    }

    #[test]
    fn plans_are_printed_as_by_kafka() {
        let mut output = Vec::new();
        print_plans(&plans(), &mut output).unwrap();
        let expected = "\nGROUP           TOPIC           PARTITION  NEW-OFFSET\n\
                        g               orders          0          5\n\
                        g               orders          1          0\n";
        assert_eq!(String::from_utf8(output).unwrap(), expected);
    }
}
