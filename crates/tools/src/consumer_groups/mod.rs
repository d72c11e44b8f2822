//! `kafka-consumer-groups.sh`: lists, describes and deletes groups of consumers, and resets their offsets.

mod print;

use std::collections::{BTreeMap, BTreeSet};

use super::options::{OptionalConnect, join};
use super::reset_offsets::{
    OffsetResetPlans, ResetOptions, partitions_of_topics, print_plans, warn_of_missing_group,
};
use super::{Output, Tool};
use klamm_base::error::ErrorCode;
use klamm_base::types::TopicPartition;
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::groups::{
    CommittedPosition, Committer, ConsumerGroupInfo, commit, committed, describe, describe_streams,
    list_consumer_groups, of_type,
};
use klamm_client::offsets::{LATEST, list_offsets};
use klamm_protocol::pattern::{Alphabet, Pattern};

pub(crate) use print::capitalised;

const STATES: [&str; 7] =
    ["Stable", "Empty", "Dead", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"];
const TYPES: [&str; 2] = ["classic", "consumer"];

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true).args(
    ["list", "describe", "delete", "reset_offsets", "delete_offsets", "validate_regex"]
))]
pub(crate) struct Options {
    #[command(flatten)]
    connect: OptionalConnect,
    /// List all consumer groups
    #[arg(long)]
    list: bool,
    /// Describe groups: offsets, lag and members
    #[arg(long, requires = "scope")]
    describe: bool,
    /// Delete groups with their offsets
    #[arg(long, requires = "scope", conflicts_with = "topic")]
    delete: bool,
    /// Reset the offsets of inactive groups. Choose the target with --to-…, --by-…, --shift-by or --from-file, and the
    /// partitions with --topic or --all-topics
    #[arg(long, requires = "scope")]
    reset_offsets: bool,
    /// Delete the offsets of a group for topics
    #[arg(long, requires_all = ["group", "topic"])]
    delete_offsets: bool,
    /// Validate a subscription's regular expression
    #[arg(long, value_name = "REGEX")]
    validate_regex: Option<String>,
    /// The group; repeatable
    #[arg(long, group = "scope", conflicts_with = "list")]
    group: Vec<String>,
    /// All consumer groups
    #[arg(long, group = "scope")]
    all_groups: bool,
    /// The topic, or some of its partitions as in orders:0,1,2; repeatable
    #[arg(long, value_name = "TOPIC[:PARTITION,…]", conflicts_with_all = ["list", "describe"])]
    topic: Vec<String>,
    /// Timeout in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 30_000)]
    timeout: u32,
    /// Show the lag of each partition (the default for --describe)
    #[arg(long, conflicts_with_all = ["members", "state"])]
    offsets: bool,
    /// Show the members of the groups
    #[arg(long, conflicts_with = "state")]
    members: bool,
    /// With --describe show the state of the groups; with --list too, or only groups in these states
    #[arg(long, value_name = "STATE,…", num_args = 0..=1, conflicts_with_all = ["delete", "reset_offsets"])]
    state: Option<Option<String>>,
    /// With --list show the types of the groups, or only groups of these types: classic, consumer
    #[arg(long = "type", value_name = "TYPE,…", num_args = 0..=1, requires = "list")]
    kind: Option<Option<String>>,
    /// Show more columns
    #[arg(long)]
    verbose: bool,
    #[command(flatten)]
    reset: ResetOptions,
}

impl Tool for Options {
    const MODIFIERS: &'static [(&'static str, &'static [&'static str])] = &[
        ("describe", &["members", "offsets", "verbose"]),
        ("reset-offsets", &["all-topics", "dry-run", "execute", "export"]),
    ];

    /// Prints errors to standard output and ends with exit code 0, as Kafka's script does.
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        if let Some(regex) = &self.validate_regex {
            return validate(regex, output);
        }
        match self.act(output).await {
            Err(failure @ (Failure::Io { .. } | Failure::Usage(_))) => Err(failure),
            Err(failure) => {
                let text = format!("Executing consumer group command failed due to {failure}");
                print_error(&text, output)
            }
            Ok(()) => Ok(()),
        }
    }
}

fn validate(regex: &str, output: Output<'_>) -> Result<(), Failure> {
    match Pattern::new(regex, Alphabet::Ascii) {
        Ok(_) => writeln!(output, "The regular expression `{regex}` is valid.")?,
        Err(reason) => writeln!(output, "The regular expression `{regex}` is invalid: {reason}.")?,
    }
    Ok(())
}

fn print_error(text: &str, output: Output<'_>) -> Result<(), Failure> {
    writeln!(output, "\nError: {text}")?;
    Ok(())
}

impl Options {
    async fn act(&self, output: Output<'_>) -> Result<(), Failure> {
        if self.describe && matches!(self.state, Some(Some(_))) {
            return Err(Failure::Usage("--describe takes --state without a value".to_owned()));
        }
        let states = chosen(self.state.as_ref(), &STATES)?;
        let types = chosen(self.kind.as_ref(), &TYPES)?;
        if self.reset_offsets {
            self.reset.check(!self.topic.is_empty())?;
        }

        let cluster = self.connect.open(self.timeout).await?;
        if self.list {
            return self.list(&cluster, &states, &types, output).await;
        }

        let ids: BTreeSet<String> = if self.all_groups {
            let listed = list_consumer_groups(&cluster, &[], &[]).await?;
            listed.iter().map(|group| group.group_id.to_string()).collect()
        } else {
            self.group.iter().cloned().collect()
        };
        if self.describe {
            self.describe(&cluster, ids, output).await
        } else if self.delete {
            delete(&cluster, ids, output).await
        } else if self.delete_offsets {
            let [group] = self.group.as_slice() else {
                return Err(Failure::Usage("--delete-offsets takes one --group".to_owned()));
            };
            delete_offsets(&cluster, group, &self.topic, output).await
        } else {
            self.reset(&cluster, ids, output).await
        }
    }

    async fn list(
        &self,
        cluster: &Cluster,
        states: &[String],
        types: &[String],
        output: Output<'_>,
    ) -> Result<(), Failure> {
        let groups = list_consumer_groups(cluster, states, types).await?;
        if self.state.is_none() && self.kind.is_none() {
            for group in groups {
                writeln!(output, "{}", group.group_id.as_str())?;
            }
            return Ok(());
        }
        print::groups(&groups, self.kind.is_some(), self.state.is_some(), output)
    }

    async fn describe(
        &self,
        cluster: &Cluster,
        ids: BTreeSet<String>,
        output: Output<'_>,
    ) -> Result<(), Failure> {
        let mut groups = Vec::new();
        for id in &ids {
            groups.push(describe(cluster, id).await?);
        }
        for group in &groups {
            if self.members {
                print::members(group, self.verbose, output)?;
            } else if self.state.is_some() {
                print::state(group, self.verbose, output)?;
            } else {
                let rows = offsets(cluster, group).await?;
                print::offsets(group, &rows, self.verbose, output)?;
            }
        }
        Ok(())
    }

    async fn reset(
        &self,
        cluster: &Cluster,
        ids: BTreeSet<String>,
        output: Output<'_>,
    ) -> Result<(), Failure> {
        self.reset.warn_of_dry_run()?;
        let mut plans = OffsetResetPlans::new();
        for id in ids {
            let state = state_for_reset(cluster, &id).await?;
            if !matches!(state.as_str(), "Empty" | "Dead") {
                let text = format!(
                    "Assignments can only be reset if the group '{id}' is inactive, but the current state is {state}."
                );
                print_error(&text, output)?;
                plans.insert(id, BTreeMap::new());
                continue;
            }
            if state == "Dead" {
                warn_of_missing_group("consumer", &id);
            }

            let current = committed(cluster, &id).await?;
            let plan = self.reset.plan(cluster, &id, &self.group, &self.topic, &current, output).await?;
            if self.reset.is_executed() {
                commit(cluster, &id, &Committer::without_member(), &plan).await?;
            }
            plans.insert(id, plan);
        }

        if self.reset.is_exported() {
            let has_one_group = self.group.len() == 1;
            writeln!(output, "{}", super::reset_offsets::csv(&plans, has_one_group))?;
            return Ok(());
        }
        print_plans(&plans, output)
    }
}

/// A streams group commits its offsets as a consumer group does, so they are reset in the same way.
async fn state_for_reset(cluster: &Cluster, id: &str) -> Result<String, Failure> {
    match describe(cluster, id).await {
        Ok(group) if group.state != "Dead" => return Ok(group.state),
        Err(failure) if failure.code() != Some(ErrorCode::GroupIdNotFound) => return Err(failure),
        Ok(_) | Err(_) => {}
    }

    let streams_group = of_type(describe_streams(cluster, id).await)?;
    Ok(streams_group.map_or_else(|| "Dead".to_owned(), |group| group.group_state.to_string()))
}

/// The values of `--state` and `--type`, in the notation of the protocol.
fn chosen(option: Option<&Option<String>>, valid: &[&str]) -> Result<Vec<String>, Failure> {
    let Some(Some(list)) = option else { return Ok(Vec::new()) };
    let parse_value = |value: &str| {
        let choice = valid.iter().find(|choice| choice.eq_ignore_ascii_case(value.trim()));
        choice.map(|choice| (*choice).to_owned()).ok_or_else(|| {
            Failure::Usage(format!("\"{}\" is not one of: {}", value.trim(), join(valid, ", ")))
        })
    };
    list.split(',').map(parse_value).collect()
}

/// A line of `--describe`.
#[derive(Clone, Debug)]
struct GroupOffsetRow {
    partition: TopicPartition,
    committed: Option<CommittedPosition>,
    log_end: Option<i64>,
    /// Id, host and client id.
    member: Option<(String, String, String)>,
}

/// The partitions that the members of a group have, those with the most first, and then the other ones with offsets.
async fn offsets(cluster: &Cluster, group: &ConsumerGroupInfo) -> Result<Vec<GroupOffsetRow>, Failure> {
    let committed = committed(cluster, &group.id).await?;
    let mut members: Vec<_> = group.members.iter().filter(|member| !member.assignment.is_empty()).collect();
    members.sort_by_key(|member| std::cmp::Reverse(member.assignment.len()));
    let mut rows = Vec::new();
    for member in members {
        let mut partitions = member.assignment.clone();
        partitions.sort();
        let member = Some((member.id.clone(), member.host.clone(), member.client_id.clone()));
        rows.extend(partitions.into_iter().map(|partition| (partition, member.clone())));
    }
    let assigned: BTreeSet<_> = rows.iter().map(|(partition, _)| partition.clone()).collect();
    let others = committed.keys().filter(|partition| !assigned.contains(partition));
    rows.extend(others.map(|partition| (partition.clone(), None)));
    let ends = list_offsets(cluster, rows.iter().map(|(partition, _)| (partition.clone(), LATEST))).await?;
    let row = |(partition, member)| {
        let log_end = ends.get(&partition).and_then(|end| end.as_ref().ok()).map(|end| end.offset);
        GroupOffsetRow { committed: committed.get(&partition).copied(), log_end, partition, member }
    };
    Ok(rows.into_iter().map(row).collect())
}

async fn delete(cluster: &Cluster, ids: BTreeSet<String>, output: Output<'_>) -> Result<(), Failure> {
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for id in ids {
        match klamm_client::groups::delete(cluster, &id).await {
            Ok(()) => deleted.push(format!("'{id}'")),
            Err(failure) => failed.push((id, failure)),
        }
    }

    let deleted = deleted.join(", ");
    if failed.is_empty() {
        writeln!(output, "Deletion of requested consumer groups ({deleted}) was successful.")?;
        return Ok(());
    }
    print_error("Deletion of some consumer groups failed:", output)?;
    for (id, failure) in failed {
        writeln!(output, "* Group '{id}' could not be deleted due to: {failure}")?;
    }
    if !deleted.is_empty() {
        writeln!(output, "\nThese consumer groups were deleted successfully: {deleted}")?;
    }
    Ok(())
}

async fn delete_offsets(
    cluster: &Cluster,
    group: &str,
    topics: &[String],
    output: Output<'_>,
) -> Result<(), Failure> {
    let partitions = partitions_of_topics(cluster, topics).await?;
    let results = match klamm_client::groups::delete_offsets(cluster, group, &partitions).await {
        Ok(results) => {
            if results.values().all(Result::is_ok) {
                writeln!(output, "Request succeeded for deleting offsets from group {group}.")?;
            } else {
                print_error("Encountered some partition-level error, see the follow-up details.", output)?;
            }
            results
        }
        Err(failure) => {
            print_error(&failure.to_string(), output)?;
            partitions.iter().map(|partition| (partition.clone(), Err(failure.clone()))).collect()
        }
    };

    let mut rows = Vec::new();
    for (key, result) in results {
        let status = match result {
            Ok(()) => "Successful".to_owned(),
            Err(failure) => format!("Error: {failure}"),
        };
        rows.push(vec![key.topic.to_string(), key.partition.to_string(), status]);
    }
    writeln!(output)?;
    klamm_command::print_padded(output, &[("TOPIC", 15), ("PARTITION", 10), ("STATUS", 15)], &rows)?;
    Ok(())
}
