//! The files beside a segment: indexes of offsets, times and aborted transactions, and snapshots of producers.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use bytes::Buf as _;

use super::segment::SegmentFile;
use super::{base_offset, optional};
use crate::Output;
use crate::options::unreadable;
use klamm_base::process::streams;
use klamm_base::types::{Offset, TimestampMs};
use klamm_client::failure::Failure;
use klamm_protocol::producer_snapshot::{self, ProducerEntry};

const OFFSET_ENTRY_BYTES: usize = 8;
const TIME_ENTRY_BYTES: usize = 12;
const TRANSACTION_ENTRY_BYTES: usize = 34;

#[derive(Clone, Copy, Debug)]
pub(super) struct IndexDumpMode {
    pub(super) is_sanity_check: bool,
    /// True to print only mismatches with the log.
    pub(super) is_silent: bool,
}

fn corrupt(file: &Path, reason: &str) -> Failure {
    Failure::Failed(format!("{} is corrupt: {reason}", file.display()))
}

/// The contents of a file: entries of one size.
fn read(file: &Path, entry_bytes: usize) -> Result<Vec<u8>, Failure> {
    let bytes = fs::read(file).map_err(|error| unreadable(file, &error))?;
    if !bytes.len().is_multiple_of(entry_bytes) {
        return Err(corrupt(
            file,
            &format!("its {} bytes are not whole entries of {entry_bytes}", bytes.len()),
        ));
    }
    Ok(bytes)
}

/// Position, last offset and maximum timestamp of each batch in the log of an index.
fn batches(index: &Path) -> Result<Vec<(u64, Offset, TimestampMs)>, Failure> {
    let mut segment = SegmentFile::open(&index.with_extension("log"), None)?;
    let mut batches = Vec::new();
    while let Some((position, batch)) = segment.next_batch()? {
        batches.push((position, batch.last_offset(), batch.max_timestamp()));
    }
    Ok(batches)
}

/// The entries before the zeros with which Kafka preallocates the index of an active segment.
fn used<T>(entries: impl Iterator<Item = (i32, T)>) -> Vec<(i32, T)> {
    entries
        .enumerate()
        .take_while(|(index, (relative, _))| *index == 0 || *relative != 0)
        .map(|(_, entry)| entry)
        .collect()
}

fn report_sanity(file: &Path, is_sane: bool, output: Output<'_>) -> Result<(), Failure> {
    if !is_sane {
        return Err(corrupt(file, "its last entry is before its first"));
    }
    Ok(writeln!(output, "{} passed sanity check.", file.display())?)
}

pub(super) fn offsets(file: &Path, mode: IndexDumpMode, output: Output<'_>) -> Result<(), Failure> {
    let base = base_offset(file)?;
    let bytes = read(file, OFFSET_ENTRY_BYTES)?;
    let entries = used(bytes.as_chunks::<OFFSET_ENTRY_BYTES>().0.iter().map(|entry| {
        let mut entry = entry.as_slice();
        (entry.get_i32(), entry.get_u32())
    }));
    let Some((last, _)) = entries.last() else {
        return Ok(writeln!(output, "{} is empty.", file.display())?);
    };
    if mode.is_sanity_check {
        return report_sanity(file, *last >= 0, output);
    }

    let batches = batches(file)?;
    for (relative, position) in entries {
        let offset = base.saturating_add(relative.into());
        let found = batches.binary_search_by_key(&u64::from(position), |(position, ..)| *position);
        let in_log = found.map_or(-1, |index| batches[index].1);
        if in_log != offset {
            writeln!(
                streams::stderr(),
                "Mismatch in {}: Index offset: {offset}, log offset: {in_log}",
                file.display()
            )?;
        }
        if !mode.is_silent {
            writeln!(output, "offset: {offset} position: {position}")?;
        }
    }
    Ok(())
}

pub(super) fn times(file: &Path, mode: IndexDumpMode, output: Output<'_>) -> Result<(), Failure> {
    let base = base_offset(file)?;
    let bytes = read(file, TIME_ENTRY_BYTES)?;
    let entries = used(bytes.as_chunks::<TIME_ENTRY_BYTES>().0.iter().map(|entry| {
        let mut entry = entry.as_slice();
        let time_ms = entry.get_i64();
        (entry.get_i32(), time_ms)
    }));
    if mode.is_sanity_check {
        let ends = entries.first().zip(entries.last());
        return report_sanity(
            file,
            ends.is_none_or(|(first, last)| last.0 >= 0 && last.1 >= first.1),
            output,
        );
    }

    let batches = batches(file)?;
    let mut previous_ms = -1;
    for (relative, time_ms) in entries {
        let offset = base.saturating_add(relative.into());
        let mismatch =
            match batches.binary_search_by_key(&offset, |(_, last, _)| *last).map(|index| batches[index].2) {
                Err(_) => Some(format!("no batch ends at the indexed offset {offset}")),
                Ok(log_ms) if log_ms != time_ms => {
                    Some(format!("Index timestamp: {time_ms}, log timestamp: {log_ms}"))
                }
                Ok(_) if previous_ms >= time_ms => {
                    Some(format!("Index timestamp: {time_ms}, Previously indexed timestamp: {previous_ms}"))
                }
                Ok(_) => None,
            };

        if let Some(mismatch) = mismatch {
            writeln!(streams::stderr(), "Mismatch in {}: {mismatch}", file.display())?;
        }
        if !mode.is_silent {
            writeln!(output, "timestamp: {time_ms} offset: {offset}")?;
        }
        previous_ms = time_ms;
    }
    Ok(())
}

pub(super) fn transactions(file: &Path, output: Output<'_>) -> Result<(), Failure> {
    for entry in read(file, TRANSACTION_ENTRY_BYTES)?.as_chunks::<TRANSACTION_ENTRY_BYTES>().0 {
        let mut entry = entry.as_slice();
        let version = entry.get_i16();
        let producer = entry.get_i64();
        let first = entry.get_i64();
        let last = entry.get_i64();
        let stable = entry.get_i64();
        writeln!(
            output,
            "version: {version} producerId: {producer} firstOffset: {first} lastOffset: {last} lastStableOffset: {stable}"
        )?;
    }
    Ok(())
}

pub(super) fn producers(file: &Path, output: Output<'_>) -> Result<(), Failure> {
    let bytes = fs::read(file).map_err(|error| unreadable(file, &error))?;
    for entry in producer_snapshot::decode(&bytes).map_err(|reason| corrupt(file, &reason))? {
        let ProducerEntry {
            producer_id: id,
            producer_epoch: epoch,
            coordinator_epoch,
            timestamp: time_ms,
            last_sequence: sequence,
            last_offset: offset,
            offset_delta: delta,
            transaction_start,
        } = entry;
        let transaction = optional(transaction_start);

        write!(
            output,
            "producerId: {id} producerEpoch: {epoch} coordinatorEpoch: {coordinator_epoch} currentTxnFirstOffset: {transaction} \
             lastTimestamp: {time_ms}"
        )?;
        if offset >= 0 {
            // Sequences wrap from the largest number to 0.
            let first = sequence.wrapping_sub(delta) & i32::MAX;
            write!(
                output,
                " firstSequence: {first} lastSequence: {sequence} lastOffset: {offset} offsetDelta: {delta} timestamp: {time_ms}"
            )?;
        }
        writeln!(output)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;
    use klamm_protocol::batch::BatchBuilder;

    #[test]
    fn indexes_end_at_their_preallocated_zeros() {
        let directory = tempfile::tempdir().unwrap();
        let file = |extension| directory.path().join("00000000000000000010").with_extension(extension);
        let batch =
            |offset, time_ms| BatchBuilder::new().base_offset(offset).record(time_ms, None, None).build();
        fs::write(file("log"), [batch(10, 5), batch(11, 7)].concat()).unwrap();
        let position = u32::try_from(batch(10, 5).len()).unwrap();
        fs::write(file("index"), [1, position, 0, 0].map(u32::to_be_bytes).concat()).unwrap();
        fs::write(file("timeindex"), [0, 7, 1, 0, 0, 0].map(u32::to_be_bytes).concat()).unwrap();
        let (mode, mut output) = (IndexDumpMode { is_sanity_check: false, is_silent: false }, Vec::new());
        offsets(&file("index"), mode, &mut output).unwrap();
        times(&file("timeindex"), mode, &mut output).unwrap();
        let expected = format!("offset: 11 position: {position}\ntimestamp: 7 offset: 11\n");
        assert_eq!(String::from_utf8(output).unwrap(), expected);
        fs::write(file("index"), [0; 9]).unwrap();
        let error = offsets(&file("index"), mode, &mut Vec::new()).unwrap_err().to_string();
        assert!(error.contains("is corrupt"), "{error}");
    }
}
