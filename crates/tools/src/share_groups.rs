//! `kafka-share-groups.sh`: lists, describes and deletes share groups, and resets their offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};

use kafka_protocol::messages::share_group_describe_response::DescribedGroup;

use super::options::{Connect, join};
use super::reset_offsets::{ResetOptions, csv, print_plans, warn_of_missing_group};
use super::{Output, Tool};
use klamm_base::error::ErrorCode;
use klamm_base::process::streams;
use klamm_client::cluster::{Cluster, Coordinator};
use klamm_client::failure::{Failure, check};
use klamm_client::groups::share::{alter_offsets, describe, offsets};
use klamm_client::groups::{CommittedPosition, list};
use klamm_command::table::print_padded;

const STATES: [&str; 3] = ["Stable", "Empty", "Dead"];
/// Cell without a value.
const MISSING: &str = "-";

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true).args(
    ["list", "describe", "delete", "reset_offsets", "delete_offsets"]
))]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
    /// List all share groups
    #[arg(long)]
    list: bool,
    /// Describe groups: the start offset of each partition
    #[arg(long, requires = "scope")]
    describe: bool,
    /// Delete groups without members
    #[arg(long, requires = "scope")]
    delete: bool,
    /// Reset the offsets of a group without members
    #[arg(long, requires_all = ["group", "reset_to"])]
    reset_offsets: bool,
    /// Delete the offsets of a group for topics
    #[arg(long, requires_all = ["group", "topic"])]
    delete_offsets: bool,
    /// The group; repeatable
    #[arg(long, group = "scope", conflicts_with = "list")]
    group: Vec<String>,
    /// All share groups
    #[arg(long, group = "scope")]
    all_groups: bool,
    /// The topic, or some of its partitions as in orders:0,1; repeatable
    #[arg(long, value_name = "TOPIC[:PARTITION,…]", conflicts_with_all = ["list", "describe", "delete"])]
    topic: Vec<String>,
    /// Time to wait for the cluster [default: 60000]
    #[arg(long, value_name = "MS")]
    timeout: Option<u32>,
    /// Show the members of the groups
    #[arg(long, conflicts_with_all = ["offsets", "state"])]
    members: bool,
    /// Show the offsets (the default for --describe)
    #[arg(long, conflicts_with = "state")]
    offsets: bool,
    /// With --describe show the state of the groups; with --list too, or only groups in these states
    #[arg(long, value_name = "STATE,…", num_args = 0..=1)]
    state: Option<Option<String>>,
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
        match self.act(output).await {
            Err(failure @ (Failure::Io { .. } | Failure::Usage(_) | Failure::Reported(_))) => Err(failure),
            Err(failure) => {
                writeln!(output, "\nError: Executing share group command failed due to {failure}")?;
                Ok(())
            }
            Ok(()) => Ok(()),
        }
    }
}

impl Options {
    async fn act(&self, output: Output<'_>) -> Result<(), Failure> {
        let states = match &self.state {
            Some(Some(states)) => states.split(',').map(state).collect::<Result<_, _>>()?,
            _ => Vec::new(),
        };
        let cluster = self.connect.open_within(self.timeout).await?;
        let all = list(&cluster, &states, &["share".to_owned()]).await?;

        if self.list {
            if self.state.is_none() {
                for group in &all {
                    writeln!(output, "{}", group.group_id.as_str())?;
                }
                return Ok(());
            }
            let rows =
                all.iter().map(|group| vec![group.group_id.to_string(), group.group_state.to_string()]);
            print_padded(output, &[("GROUP", 15), ("STATE", 0)], &rows.collect::<Vec<_>>())?;
            return Ok(());
        }

        let ids: BTreeSet<_> = if self.all_groups {
            all.iter().map(|group| group.group_id.to_string()).collect()
        } else {
            self.group.iter().cloned().collect()
        };
        if self.delete {
            let states_by_group =
                all.iter().map(|group| (group.group_id.to_string(), group.group_state.to_string()));
            return delete(&cluster, ids, &states_by_group.collect(), output).await;
        }
        if self.describe {
            for id in ids {
                self.describe(&cluster, &id, output).await?;
            }
            return Ok(());
        }

        let [group] = self.group.as_slice() else {
            return Err(Failure::Usage("name one --group".to_owned()));
        };
        if self.delete_offsets {
            return delete_offsets(&cluster, group, &self.topic, output).await;
        }
        self.reset(&cluster, group, output).await
    }

    async fn describe(&self, cluster: &Cluster, id: &str, output: Output<'_>) -> Result<(), Failure> {
        let group = describe(cluster, id).await?;
        if self.members {
            return print_members(&group, self.verbose, output);
        }
        if self.state.is_some() {
            return print_state(cluster, &group, self.verbose, output).await;
        }

        let offsets = offsets(cluster, id).await?;
        if offsets.is_empty() {
            writeln!(output, "\nShare group '{id}' has no offset information.")?;
            return Ok(());
        }

        let mut columns = vec![("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10)];
        if self.verbose {
            columns.push(("LEADER-EPOCH", 13));
        }
        columns.extend([("START-OFFSET", 13), ("LAG", 0)]);

        let cell = |value: i64| if value < 0 { MISSING.to_owned() } else { value.to_string() };
        let mut rows = Vec::new();
        for (partition, offset) in &offsets {
            let mut row = vec![id.to_owned(), partition.topic.to_string(), partition.partition.to_string()];
            if self.verbose {
                row.push(cell(offset.leader_epoch.into()));
            }
            row.extend([cell(offset.start), cell(offset.lag)]);
            rows.push(row);
        }

        writeln!(output)?;
        print_padded(output, &columns, &rows)?;
        Ok(())
    }

    async fn reset(&self, cluster: &Cluster, group: &str, output: Output<'_>) -> Result<(), Failure> {
        match describe(cluster, group).await {
            Ok(described) if !matches!(described.group_state.as_str(), "Empty" | "Dead") => {
                writeln!(streams::stderr(), "Share group '{group}' is not empty.")?;
                return Err(Failure::Reported(1));
            }
            Err(failure) if failure.code() != Some(ErrorCode::GroupIdNotFound) => return Err(failure),
            Err(_) => warn_of_missing_group("share", group),
            Ok(_) => {}
        }

        let offsets = match offsets(cluster, group).await {
            // Setting offsets creates the group.
            Err(failure) if failure.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
            result => result?,
        };
        let current = offsets
            .into_iter()
            .filter(|(_, offset)| offset.start >= 0)
            .map(|(partition, offset)| {
                (partition, CommittedPosition { offset: offset.start, leader_epoch: None })
            })
            .collect();

        let plan = self.reset.plan(cluster, group, &self.group, &self.topic, &current, output).await?;
        if self.reset.is_executed() {
            alter_offsets(cluster, group, &plan).await?;
        }

        let plans = BTreeMap::from([(group.to_owned(), plan)]);
        if self.reset.is_exported() {
            writeln!(output, "{}", csv(&plans, true))?;
            return Ok(());
        }
        print_plans(&plans, output)
    }
}

fn state(name: &str) -> Result<String, Failure> {
    let state = STATES.iter().find(|state| state.eq_ignore_ascii_case(name.trim()));
    state
        .map(|state| (*state).to_owned())
        .ok_or_else(|| Failure::Usage(format!("\"{}\" is not one of: {}", name.trim(), join(STATES, ", "))))
}

fn warn_of_empty_group(group: &DescribedGroup) -> io::Result<()> {
    if group.group_state.as_str() == "Empty" {
        let id = group.group_id.as_str();
        writeln!(streams::stderr(), "\nShare group '{id}' has no active members.")?;
    }
    Ok(())
}

fn print_members(group: &DescribedGroup, verbose: bool, output: Output<'_>) -> Result<(), Failure> {
    warn_of_empty_group(group)?;
    if group.members.is_empty() {
        return Ok(());
    }

    let mut members: Vec<_> = group.members.iter().collect();
    members.sort_by(|left, right| left.member_id.cmp(&right.member_id));

    let mut rows = Vec::new();
    for member in members {
        let topics = &member.assignment.topic_partitions;
        let count: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
        let mut assignment: Vec<_> = topics
            .iter()
            .map(|topic| format!("{}:{}", topic.topic_name.as_str(), join(&topic.partitions, ",")))
            .collect();
        assignment.sort_unstable();

        let mut row = vec![
            group.group_id.to_string(),
            member.member_id.to_string(),
            member.client_host.to_string(),
            member.client_id.to_string(),
            count.to_string(),
        ];
        if verbose {
            row.push(member.member_epoch.to_string());
        }
        row.push(assignment.join(";"));
        rows.push(row);
    }

    let mut columns =
        vec![("GROUP", 15), ("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 15), ("#PARTITIONS", 12)];
    if verbose {
        columns.push(("MEMBER-EPOCH", 13));
    }
    columns.push(("ASSIGNMENT", 0));
    writeln!(output)?;
    print_padded(output, &columns, &rows)?;
    Ok(())
}

async fn print_state(
    cluster: &Cluster,
    group: &DescribedGroup,
    verbose: bool,
    output: Output<'_>,
) -> Result<(), Failure> {
    warn_of_empty_group(group)?;
    let id = group.group_id.to_string();
    let node = cluster.find_coordinator(Coordinator::Group, &id).await?;
    let address = cluster.address(node).map(|address| address.to_string()).unwrap_or_default();
    let mut columns = vec![("GROUP", 15), ("COORDINATOR (ID)", 25), ("STATE", 15)];
    let mut row = vec![id, format!("{address}  ({node})"), group.group_state.to_string()];
    if verbose {
        columns.extend([("GROUP-EPOCH", 12), ("ASSIGNMENT-EPOCH", 17)]);
        row.extend([group.group_epoch.to_string(), group.assignment_epoch.to_string()]);
    }
    columns.push(("#MEMBERS", 0));
    row.push(group.members.len().to_string());
    writeln!(output)?;
    print_padded(output, &columns, &vec![row])?;
    Ok(())
}

async fn delete(
    cluster: &Cluster,
    ids: BTreeSet<String>,
    states_by_group: &BTreeMap<String, String>,
    output: Output<'_>,
) -> Result<(), Failure> {
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for id in ids {
        let result = match states_by_group.get(&id).map(String::as_str) {
            None => Err(Failure::Failed(format!("Group '{id}' is not a share group."))),
            Some("Empty") => klamm_client::groups::delete(cluster, &id).await,
            Some(_) => Err(Failure::Failed(format!("Share group '{id}' is not EMPTY."))),
        };
        match result {
            Ok(()) => deleted.push(format!("'{id}'")),
            Err(failure) => failed.push((id, failure)),
        }
    }

    let deleted = deleted.join(", ");
    if failed.is_empty() {
        writeln!(output, "Deletion of requested share groups ({deleted}) was successful.")?;
        return Ok(());
    }
    writeln!(output, "\nError: Deletion of some share groups failed:")?;
    for (id, failure) in failed {
        writeln!(output, "* Group '{id}' could not be deleted due to: {failure}")?;
    }
    if !deleted.is_empty() {
        writeln!(output, "\nThese share groups were deleted successfully: {deleted}")?;
    }
    Ok(())
}

async fn delete_offsets(
    cluster: &Cluster,
    group: &str,
    topics: &[String],
    output: Output<'_>,
) -> Result<(), Failure> {
    let results = match klamm_client::groups::share::delete_offsets(cluster, group, topics).await {
        Ok(results) => results,
        Err(failure) => {
            writeln!(output, "\nError: {failure}")?;
            return Ok(());
        }
    };
    let rows = results.iter().map(|result| {
        let status = match check(result.error_code, result.error_message.as_deref()) {
            Ok(()) => "Successful".to_owned(),
            Err(failure) => format!("Error: {failure}"),
        };
        vec![result.topic_name.to_string(), status]
    });
    writeln!(output)?;
    print_padded(output, &[("TOPIC", 15), ("STATUS", 0)], &rows.collect::<Vec<_>>())?;
    Ok(())
}
