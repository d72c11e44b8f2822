//! Kafka's index files of a segment: offsets, timestamps, producer state, leader epochs and aborted transactions.

use std::fmt::Write as _;

use bytes::{Buf as _, BufMut as _, Bytes};

use super::segment::{Epochs, RemoteSegment};
use klamm_base::types::{LeaderEpoch, Offset, TimestampMs};
use klamm_log::AbortedTransaction;
use klamm_protocol::batch::BatchView;
use klamm_protocol::producer_snapshot::{self, ProducerEntry};

const OFFSET_ENTRY_BYTES: usize = 8;
const TIME_ENTRY_BYTES: usize = 12;
const ABORTED_ENTRY_BYTES: usize = 34;
/// Limit of the entries of a sparse index, so that those of a hundred segments fit into the cache.
const ENTRIES_MAX: usize = 4_096;
/// Smallest distance of two entries in the segment.
const INTERVAL_BYTES_MIN: u64 = 16 << 10;

/// Contents of the index files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexFiles {
    pub offsets: Bytes,
    pub times: Bytes,
    /// State of the producers after the segment.
    pub producers: Bytes,
    /// Leader epochs of the log up to the end of the segment.
    pub epochs: Bytes,
    /// Transactions whose abort marker is in the segment.
    pub aborted: Bytes,
}

impl IndexFiles {
    /// # Errors
    /// The snapshot is invalid.
    pub fn producers(&self) -> Result<Vec<ProducerEntry>, String> {
        producer_snapshot::decode(&self.producers).map_err(|why| format!("invalid producer snapshot: {why}"))
    }

    /// # Errors
    /// The checkpoint is invalid.
    pub fn epochs(&self) -> Result<Vec<(LeaderEpoch, Offset)>, String> {
        let parse = || {
            let mut lines = str::from_utf8(&self.epochs).ok()?.lines();
            let count: usize =
                lines.next().filter(|version| *version == "0").and(lines.next())?.parse().ok()?;
            let entry = |line: &str| {
                let (epoch, offset) = line.split_once(' ')?;
                Some((epoch.parse().ok()?, offset.parse().ok()?))
            };
            lines.map(entry).collect::<Option<Vec<_>>>().filter(|entries| entries.len() == count)
        };
        parse().ok_or_else(|| "invalid leader epoch checkpoint".to_owned())
    }
}

/// Builds the index files of a segment from its batches.
#[derive(Debug)]
pub(crate) struct IndexBuilder {
    start: Offset,
    interval_bytes: u64,
    position: u64,
    indexed_position: u64,
    /// Largest timestamp so far, with the last offset of its batch.
    newest: (TimestampMs, Offset),
    indexed_timestamp: TimestampMs,
    offsets: Vec<u8>,
    times: Vec<u8>,
}

impl IndexBuilder {
    pub fn new(segment: &RemoteSegment) -> Self {
        Self {
            start: segment.start,
            interval_bytes: segment.bytes.div_ceil(ENTRIES_MAX as u64 - 1).max(INTERVAL_BYTES_MIN),
            position: 0,
            indexed_position: 0,
            newest: (-1, segment.start),
            indexed_timestamp: -1,
            offsets: Vec::new(),
            times: Vec::new(),
        }
    }

    pub fn add(&mut self, batch: &BatchView) {
        if batch.max_timestamp() > self.newest.0 {
            self.newest = (batch.max_timestamp(), batch.last_offset());
        }
        if self.position - self.indexed_position >= self.interval_bytes
            && let Ok(relative) = i32::try_from(batch.last_offset() - self.start)
            && let Ok(position) = i32::try_from(self.position)
        {
            self.indexed_position = self.position;
            self.offsets.put_i32(relative);
            self.offsets.put_i32(position);
            self.index_timestamp();
        }
        self.position += batch.len() as u64;
    }

    fn index_timestamp(&mut self) {
        let (timestamp, offset) = self.newest;
        if let Some(relative) =
            i32::try_from(offset - self.start).ok().filter(|_| timestamp > self.indexed_timestamp)
        {
            self.indexed_timestamp = timestamp;
            self.times.put_i64(timestamp);
            self.times.put_i32(relative);
        }
    }

    /// Returns the size of the batches so far.
    pub fn bytes(&self) -> u64 {
        self.position
    }

    pub fn finish(
        mut self,
        producers: &[ProducerEntry],
        epochs: &Epochs,
        aborted: &[AbortedTransaction],
    ) -> IndexFiles {
        self.index_timestamp();
        let mut checkpoint = format!("0\n{}\n", epochs.len());
        for (epoch, offset) in epochs {
            // Writing into a string does not fail.
            let _ = writeln!(checkpoint, "{epoch} {offset}");
        }
        let mut entries = Vec::with_capacity(aborted.len() * ABORTED_ENTRY_BYTES);
        for transaction in aborted {
            entries.put_i16(0);
            [
                transaction.producer_id,
                transaction.first_offset,
                transaction.last_offset,
                transaction.last_stable,
            ]
            .into_iter()
            .for_each(|number| entries.put_i64(number));
        }
        IndexFiles {
            offsets: self.offsets.into(),
            times: self.times.into(),
            producers: producer_snapshot::encode(producers).into(),
            epochs: checkpoint.into(),
            aborted: entries.into(),
        }
    }
}

/// The parts of the index files that reads need.
#[derive(Debug, Default)]
pub struct Lookup {
    /// Last offsets of batches, with their positions.
    positions: Vec<(Offset, u64)>,
    /// Largest timestamps so far, with their offsets.
    times: Vec<(TimestampMs, Offset)>,
    pub aborted: Vec<AbortedTransaction>,
    /// Start of the oldest transaction that is open at the end of the segment.
    pub oldest_open: Option<Offset>,
}

impl Lookup {
    pub fn new(segment: &RemoteSegment, files: &IndexFiles) -> Result<Self, String> {
        let absolute = |relative: i32| segment.start.saturating_add(relative.into());
        let positions = sparse(&files.offsets, OFFSET_ENTRY_BYTES, |mut entry| {
            (absolute(entry.get_i32()), u64::from(entry.get_u32()))
        });
        let times =
            sparse(&files.times, TIME_ENTRY_BYTES, |mut entry| (entry.get_i64(), absolute(entry.get_i32())));
        if !files.aborted.len().is_multiple_of(ABORTED_ENTRY_BYTES) {
            return Err("truncated transaction index".to_owned());
        }
        let aborted = files.aborted.as_chunks::<ABORTED_ENTRY_BYTES>().0.iter().map(|entry| {
            let mut entry = entry.as_slice();
            let version = entry.get_i16();
            let aborted = AbortedTransaction {
                producer_id: entry.get_i64(),
                first_offset: entry.get_i64(),
                last_offset: entry.get_i64(),
                last_stable: entry.get_i64(),
            };
            let is_valid = version == 0 && (segment.start..segment.end).contains(&aborted.last_offset);
            is_valid.then_some(aborted).ok_or_else(|| "invalid transaction index".to_owned())
        });
        let oldest_open = files.producers()?.iter().filter_map(|producer| producer.transaction_start).min();
        Ok(Self { positions, times, aborted: aborted.collect::<Result<_, _>>()?, oldest_open })
    }

    /// Returns the position from which to scan for an offset, and that of the next entry.
    pub fn position(&self, offset: Offset) -> (u64, Option<u64>) {
        let after = self.positions.partition_point(|(indexed, _)| *indexed <= offset);
        let at = |index: usize| self.positions.get(index).map(|(_, position)| *position);
        (after.checked_sub(1).and_then(at).unwrap_or(0), at(after))
    }

    /// Returns an offset before which all timestamps are below `target`.
    pub fn older_until(&self, target: TimestampMs) -> Offset {
        let older = &self.times[..self.times.partition_point(|(timestamp, _)| *timestamp < target)];
        older.last().map_or(0, |(_, offset)| *offset)
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + size_of_val(&*self.positions)
            + size_of_val(&*self.times)
            + size_of_val(&*self.aborted)
    }
}

/// Reads evenly spaced entries. Stops where they do not ascend: Kafka fills the unused part of an index with zeros.
fn sparse<A: Ord + Copy, B: Ord + Copy>(
    file: &[u8],
    bytes: usize,
    read: impl Fn(&[u8]) -> (A, B),
) -> Vec<(A, B)> {
    let step = (file.len() / bytes).div_ceil(ENTRIES_MAX).max(1);
    let mut entries: Vec<(A, B)> = Vec::new();
    for (key, value) in file.chunks_exact(bytes).step_by(step).map(read) {
        if entries.last().is_some_and(|last| key <= last.0 || value <= last.1) {
            break;
        }
        entries.push((key, value));
    }
    entries
}
