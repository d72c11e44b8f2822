//! The per-partition report of a restore.

use std::io::{self, Write};
use std::ops::Range;

use klamm_base::types::{Offset, TopicPartition, is_internal_topic};
use klamm_command::print_aligned;

const COLUMNS: [(&str, usize); 5] = [("TOPIC", 5), ("PARTITION", 9), ("START", 5), ("END", 3), ("SOURCE", 0)];

/// Result for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredPartition {
    pub partition: TopicPartition,
    /// Offsets of the records that came back; `None` if the partition restarts empty.
    pub offsets: Option<Range<Offset>>,
    /// Where they came from.
    pub source: String,
    /// True if newer records are known to be missing.
    pub is_behind: bool,
}

/// Prints a table, without the complete partitions of the coordinators, and a summary.
///
/// # Errors
/// Those of the output.
pub fn print(output: &mut (dyn Write + Send), partitions: &[RestoredPartition]) -> io::Result<()> {
    let mut rows = Vec::new();
    for RestoredPartition { partition: TopicPartition { topic, partition }, offsets, source, is_behind } in
        partitions
    {
        let is_internal = is_internal_topic(topic) || **topic == *klamm_remote::TOPIC;
        if is_internal && offsets.is_some() && !is_behind {
            continue;
        }

        let mut row = vec![topic.to_string(), partition.to_string()];
        match offsets {
            None => row.extend(["-", "-", "MISSING"].map(str::to_owned)),
            Some(offsets) => {
                let source = if *is_behind { format!("{source}, NOT IN SYNC") } else { source.clone() };
                row.extend([offsets.start.to_string(), offsets.end.to_string(), source]);
            }
        }
        rows.push(row);
    }
    if !rows.is_empty() {
        print_aligned(output, &COLUMNS, &rows)?;
    }

    let missing = partitions.iter().filter(|restored| restored.offsets.is_none()).count();
    let behind =
        partitions.iter().filter(|restored| restored.offsets.is_some() && restored.is_behind).count();
    writeln!(
        output,
        "With the internal topics: {} partition(s) are complete, {behind} lack their latest records, {missing} are missing \
         and restart empty.",
        partitions.len() - missing - behind
    )
}
