//! Tables of `kafka-consumer-groups.sh`.

use std::collections::BTreeMap;
use std::io::Write as _;

use kafka_protocol::messages::list_groups_response::ListedGroup;

use super::{ConsumerGroupInfo, GroupOffsetRow};
use crate::Output;
use crate::options::join;
use klamm_base::process::streams;
use klamm_base::types::TopicPartition;
use klamm_client::failure::Failure;
use klamm_command::table::print_padded;

/// Cell without a value.
const MISSING: &str = "-";

fn or_missing<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| MISSING.to_owned(), |value| value.to_string())
}

/// Prints `--list` with `--type` or `--state`.
pub(super) fn groups(
    groups: &[ListedGroup],
    with_type: bool,
    with_state: bool,
    output: Output<'_>,
) -> Result<(), Failure> {
    let longest = groups.iter().map(|group| group.group_id.chars().count()).max().unwrap_or(0);
    // Kafka makes the first column ten characters wider than the longest id.
    let mut columns = vec![("GROUP", longest.max(15) + 10)];
    columns.extend(with_type.then_some(("TYPE", 20)));
    columns.extend(with_state.then_some(("STATE", 20)));
    let row = |group: &ListedGroup| {
        let mut row = vec![group.group_id.to_string()];
        row.extend(with_type.then(|| capitalised(&group.group_type)));
        row.extend(with_state.then(|| group.group_state.to_string()));
        row
    };
    print_padded(output, &columns, &groups.iter().map(row).collect::<Vec<_>>())?;
    Ok(())
}

/// `Classic` for `classic`.
pub(crate) fn capitalised(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map(|first| first.to_uppercase().chain(chars).collect()).unwrap_or_default()
}

/// Reports the states in which a group has no rows, or other ones soon. False where there is nothing to print.
fn is_printed(group: &ConsumerGroupInfo, rows: usize) -> Result<bool, Failure> {
    let id = &group.id;
    match group.state.as_str() {
        "Dead" => writeln!(streams::stderr(), "\nError: Consumer group '{id}' does not exist.")?,
        "Empty" => writeln!(streams::stderr(), "\nConsumer group '{id}' has no active members.")?,
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            writeln!(streams::stderr(), "\nWarning: Consumer group '{id}' is rebalancing.")?;
        }
        _ => {}
    }
    Ok(group.state != "Dead" && rows > 0)
}

/// Prints the lag of each partition.
pub(super) fn offsets(
    group: &ConsumerGroupInfo,
    rows: &[GroupOffsetRow],
    verbose: bool,
    output: Output<'_>,
) -> Result<(), Failure> {
    if !is_printed(group, rows.len())? {
        return Ok(());
    }

    let mut columns = vec![("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10)];
    if verbose {
        columns.push(("LEADER-EPOCH", 15));
    }
    columns.extend([("CURRENT-OFFSET", 15), ("LOG-END-OFFSET", 15), ("LAG", 15)]);
    columns.extend([("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 0)]);

    let mut table = Vec::new();
    for row in rows {
        let committed = row.committed.map(|committed| committed.offset);
        let mut cells =
            vec![group.id.clone(), row.partition.topic.to_string(), row.partition.partition.to_string()];
        if verbose {
            cells.push(or_missing(row.committed.and_then(|committed| committed.leader_epoch)));
        }
        cells.extend([
            or_missing(committed),
            or_missing(row.log_end),
            or_missing(committed.zip(row.log_end).map(|(committed, end)| end - committed)),
        ]);
        let (id, host, client_id) = row
            .member
            .clone()
            .unwrap_or_else(|| (MISSING.to_owned(), MISSING.to_owned(), MISSING.to_owned()));
        cells.extend([id, host, client_id]);
        table.push(cells);
    }

    writeln!(output)?;
    print_padded(output, &columns, &table)?;
    Ok(())
}

/// Prints the members of a group.
pub(super) fn members(group: &ConsumerGroupInfo, verbose: bool, output: Output<'_>) -> Result<(), Failure> {
    // Kafka prints the headers in any case.
    is_printed(group, group.members.len())?;
    let with_instance_id = group.members.iter().any(|member| !member.instance_id.is_empty());
    let has = |upgraded| group.members.iter().any(|member| member.is_upgraded == Some(upgraded));
    let is_mixed = has(true) && has(false);

    let mut columns = vec![("GROUP", 15), ("CONSUMER-ID", 15)];
    if with_instance_id {
        columns.push(("GROUP-INSTANCE-ID", 17));
    }
    columns.extend([("HOST", 15), ("CLIENT-ID", 15), ("#PARTITIONS", 15)]);
    if verbose {
        columns.extend([("CURRENT-EPOCH", 15), ("CURRENT-ASSIGNMENT", 20)]);
        columns.extend([("TARGET-EPOCH", 15), ("TARGET-ASSIGNMENT", 20)]);
        if is_mixed {
            columns.push(("UPGRADED", 0));
        }
    } else {
        // Kafka ends these lines with a space.
        columns.push(("", 0));
    }

    let mut rows = Vec::new();
    for member in &group.members {
        let mut cells = vec![group.id.clone(), member.id.clone()];
        if with_instance_id {
            cells.push(member.instance_id.clone());
        }
        cells.extend([member.host.clone(), member.client_id.clone(), member.assignment.len().to_string()]);
        if verbose {
            cells.extend([or_missing(member.epoch), assignment(&member.assignment)]);
            let target_epoch = group.epochs.map(|(_, target)| target);
            cells.extend([or_missing(target_epoch), assignment(&member.target)]);
            if is_mixed {
                cells.push(or_missing(member.is_upgraded));
            }
        } else {
            cells.push(String::new());
        }
        rows.push(cells);
    }

    writeln!(output)?;
    print_padded(output, &columns, &rows)?;
    Ok(())
}

/// Partitions as `orders:0,1;payments:0`.
fn assignment(partitions: &[TopicPartition]) -> String {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(&partition.topic).or_default().push(partition.partition);
    }
    if topics.is_empty() {
        return MISSING.to_owned();
    }
    let topics = topics.into_iter().map(|(topic, mut ids)| {
        ids.sort_unstable();
        format!("{topic}:{}", join(ids, ","))
    });
    join(topics, ";")
}

/// Prints the state of a group.
pub(super) fn state(group: &ConsumerGroupInfo, verbose: bool, output: Output<'_>) -> Result<(), Failure> {
    if !is_printed(group, 1)? {
        return Ok(());
    }
    let (node, address) = &group.coordinator;
    let address = address.as_ref().map(ToString::to_string).unwrap_or_default();
    let mut columns =
        vec![("GROUP", 15), ("COORDINATOR (ID)", 25), ("ASSIGNMENT-STRATEGY", 20), ("STATE", 20)];
    let assignor = Some(&group.assignor).filter(|assignor| !assignor.is_empty());
    let mut cells =
        vec![group.id.clone(), format!("{address}  ({node})"), or_missing(assignor), group.state.clone()];
    if verbose {
        columns.extend([("GROUP-EPOCH", 15), ("TARGET-ASSIGNMENT-EPOCH", 25)]);
        let epochs = group.epochs;
        cells.extend([
            or_missing(epochs.map(|(group, _)| group)),
            or_missing(epochs.map(|(_, target)| target)),
        ]);
    }
    columns.push(("#MEMBERS", 0));
    cells.push(group.members.len().to_string());
    writeln!(output)?;
    print_padded(output, &columns, &vec![cells])?;
    Ok(())
}
