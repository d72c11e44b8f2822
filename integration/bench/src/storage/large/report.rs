//! Report of the benchmark of a large store: a table for each size of batches.

use std::fmt::Write as _;

use super::{EXPIRING_BYTES_MAX, GB, IDLE, MB, PARTITIONS, RETAINED_PART, Series, Step};
use crate::compare::report::number;
use crate::load::approximate;
use crate::storage::report::size;

const HEADS: [&str; 13] = [
    "stored",
    "blob files",
    "filling, CPU-s/GB",
    "÷ first row",
    "MB/s",
    "with retention, CPU-s/GB",
    "÷ first row",
    "idle, % of a core",
    "idle RSS, MB",
    "peak RSS, MB",
    "stop, s",
    "start, s",
    "start after a kill, s",
];

pub(super) fn row(step: &Step, first: &Step) -> String {
    let cells: [String; HEADS.len()] = [
        size(step.stored_bytes),
        step.blob_files.to_string(),
        number(step.filling.cpu_s_per_gb),
        number(step.filling.cpu_s_per_gb / first.filling.cpu_s_per_gb),
        number(step.filling.mb_per_s),
        number(step.with_retention.cpu_s_per_gb),
        number(step.with_retention.cpu_s_per_gb / first.with_retention.cpu_s_per_gb),
        number(step.idle_cores * 100.0),
        number(approximate(step.memory.resident) / approximate(MB)),
        number(approximate(step.memory.peak) / approximate(MB)),
        number(step.stop.as_secs_f64()),
        number(step.start.as_secs_f64()),
        number(step.start_after_kill.as_secs_f64()),
    ];
    format!("| {} |", cells.join(" | "))
}

fn section(series: &Series) -> String {
    let mut text = format!(
        "## Batches of {} KB\n\n| {} |\n|{}\n",
        series.batch_kb,
        HEADS.join(" | "),
        "---:|".repeat(HEADS.len())
    );
    for step in &series.steps {
        let _ = writeln!(text, "{}", row(step, &series.steps[0]));
    }

    let end = match &series.deletion {
        Ok(deletion) => format!(
            "Deleting both topics took {} s and {} CPU-s, until their files were gone.",
            number(deletion.duration.as_secs_f64()),
            number(deletion.cpu_s)
        ),
        Err(error) => format!("**Failed**: {error}"),
    };
    format!("{text}\n{end}\n\n")
}

pub(super) fn document(circumstances: &str, all: &[Series]) -> String {
    let sections: String = all.iter().map(section).collect();
    format!(
        "# Benchmark of a large store\n\n\
         Written by `make bench-large-store`. `GB=100` chooses another size.\n\n\
         {circumstances}\n{sections}\
         ## Method\n\n\
         - One broker, whose retention runs every second and whose scrub is off. Its store is on a tmpfs.\n\
         - Each step fills a topic of {PARTITIONS} partitions with 1 KB records, from two idempotent producers. The values in its blob files are\n  \
         discarded by punching holes, so the files, keys and metadata are those of a large store. Disk speed and reads are not measured.\n\
         - Each step then writes up to {} GB to a second topic, of which retention keeps 1/{RETAINED_PART}.\n\
         - The figures for filling are averages since the previous row.\n\
         - CPU includes the flushes, compactions and deletions after a load. The idle broker is measured for {} s.\n\
         - A start ends with the first Metadata response. The kill hits an idle broker.\n",
        EXPIRING_BYTES_MAX / GB,
        IDLE.as_secs()
    )
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::time::Duration;

    use super::super::WriteCost;
    use super::*;
    use crate::process::Memory;

    fn step(gigabytes: u64, cpu_s_per_gb: f64) -> Step {
        Step {
            stored_bytes: gigabytes * GB,
            blob_files: 46_209,
            filling: WriteCost { cpu_s_per_gb, mb_per_s: 400.0 },
            with_retention: WriteCost { cpu_s_per_gb: cpu_s_per_gb + 2.0, mb_per_s: 300.0 },
            idle_cores: 0.001,
            memory: Memory { resident: 118 * MB, peak: 269 * MB },
            stop: Duration::from_millis(50),
            start: Duration::from_millis(420),
            start_after_kill: Duration::from_millis(450),
        }
    }

    #[test]
    fn a_failed_series_keeps_its_rows_and_their_growth() {
        let steps = vec![step(50, 2.0), step(800, 3.0)];
        let text = section(&Series { batch_kb: 16, steps, deletion: Err(io::Error::other("no memory")) });

        assert!(text.contains("| 800 GB | 46209 | 3.00 | 1.50 | 400 | 5.00 | 1.25 |"), "{text}");
        assert!(text.ends_with("**Failed**: no memory\n\n"), "{text}");
    }
}
