//! Second half of a cleaning: replaces the log's extents by filtered ones, in several commits.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::filter::{BatchRemainder, CompactionFilter, FilteredBatch};
use super::offset_map::OffsetMap;
use super::output::{CleaningOutput, OutputBounds};
use super::range::group_length;
use super::time_index;
use super::transactions::CleanedTransactions;
use crate::cleaner::CleaningStats;
use crate::partition::lease::{MaintenanceLease, WriteReceiver};
use crate::partition::{Partition, PartitionInner};
use crate::removal::{RemovalPermit, RemovalReason};
use crate::state::{Segment, decode_time_index_offset};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, PartitionId, TimestampMs};
use klamm_protocol::batch::BatchView;
use klamm_storage::{KeyPrefix, StoreKey, WriteBatch, WritePurpose};

/// Segment that is rewritten.
struct SegmentRewrite {
    base_offset: Offset,
    end: Offset,
    /// True if the next segment is merged into it, because both fit into one.
    joins_next: bool,
    /// Change in size since the last commit. It can be positive, because a delete horizon may be added to a
    /// batch.
    change_bytes: i64,
    /// Remaining part of the data that was read.
    kept: Segment,
}

/// Result of a commit.
pub(super) enum RewriteCommit {
    /// There was nothing to write.
    Nothing,
    /// The write is queued, with this size.
    Queued { bytes: u64, stored: WriteReceiver },
    /// The lease was revoked or the log is no longer compacted, and nothing was written.
    Obsolete,
}

/// State of the rewrite of one log.
pub(super) struct LogRewrite {
    filter: CompactionFilter,
    _permit: RemovalPermit,
    /// Offset up to which the log will be clean.
    clean_to: Offset,
    /// Local start when the cleaning began, and end of the last segment that is rewritten.
    start: Offset,
    end: Offset,
    segments: Vec<SegmentRewrite>,
    /// Number of segments that were committed completely.
    committed: usize,
    /// Base offset of the last extent that was read, before it was rewritten.
    last_read: Option<Offset>,
    /// Last offset of that extent.
    read_to: Offset,
    /// End of the data that was processed.
    seen_to: Offset,
    /// End of the last batch that lost an expired tombstone or marker.
    purged_to: Offset,
    /// End of the records and markers on which the removals rely.
    replaced_to: Offset,
    is_over: bool,
    /// Timestamp up to which the time index was processed.
    index_from: TimestampMs,
    output: CleaningOutput,
}

impl LogRewrite {
    /// Prepares the rewrite of a range of the log, with the keys that the first half of the cleaning has collected.
    pub(super) fn new(
        partition: &Partition,
        map: OffsetMap,
        replaced_to: Offset,
        Range { start, end: upper_bound }: Range<Offset>,
        bounds: OutputBounds,
    ) -> Result<Self, StorageError> {
        let config = partition.log_config();
        let clean_to = map.latest_offset() + 1;

        let inner = partition.inner.lock();
        let successors = inner.closed.iter().skip(1).chain([&inner.active]);
        let mut segments = Vec::new();
        for (segment, successor) in inner.closed.iter().zip(successors) {
            if segment.base_offset >= clean_to {
                break;
            }
            segments.push((*segment, successor.base_offset));
        }
        let last_records = inner.producers.last_records();
        let drops_tombstones = inner.is_fully_replicated && !partition.is_held();
        drop(inner);

        let end = segments.last().map_or(clean_to, |(_, end)| *end);
        let expiry_ms = partition.shared.expiry_ms();
        let new_horizon_ms = partition.clock().now_ms().saturating_add(config.delete_retention_ms);
        let filter = CompactionFilter {
            map,
            transactions: CleanedTransactions::new(partition.aborted_transactions(start, end)?),
            last_records,
            upper_bound,
            now_ms: expiry_ms.unwrap_or(TimestampMs::MIN),
            new_horizon_ms: expiry_ms.map(|_| new_horizon_ms),
            drops_tombstones,
        };

        Ok(Self {
            filter,
            _permit: partition.permit(start..end, RemovalReason::Compaction),
            clean_to,
            start,
            end,
            segments: group_segments(&segments, config.segment_bytes),
            committed: 0,
            last_read: None,
            read_to: start,
            seen_to: start,
            purged_to: 0,
            replaced_to,
            is_over: false,
            index_from: TimestampMs::MIN,
            output: CleaningOutput::new(partition.id(), bounds),
        })
    }

    /// True if all extents were processed.
    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// True if enough data for a commit was processed.
    pub(super) fn wants_commit(&self) -> bool {
        self.is_over || self.output.is_large()
    }

    /// Processes the next extents. Returns their size.
    pub(super) fn read(
        &mut self,
        partition: &Partition,
        bytes_max: usize,
        stats: &mut CleaningStats,
    ) -> Result<u64, StorageError> {
        let reader = partition.shared.store.reader()?;
        // A rewritten extent starts at one of its own batches, and so below the end of what was read.
        let mut extents = match self.last_read {
            None => reader.extents(partition.id(), self.start),
            Some(_) => reader.extents_after(partition.id(), self.read_to),
        };

        let mut bytes = 0;
        while bytes < bytes_max && !self.output.is_large() {
            match extents.next_extent()? {
                Some((base_offset, extent)) if base_offset < self.end => {
                    bytes += extent.len();
                    self.filter_extent(base_offset, &Bytes::copy_from_slice(extent), stats)?;
                }
                Some(_) | None => {
                    self.is_over = true;
                    break;
                }
            }
        }
        Ok(bytes as u64)
    }

    /// Filters the batches of an extent, and adds what remains to the output.
    fn filter_extent(
        &mut self,
        base_offset: Offset,
        extent: &Bytes,
        stats: &mut CleaningStats,
    ) -> Result<(), StorageError> {
        let mut pieces = ExtentPieces::default();
        let mut position = 0;
        for batch in BatchView::all(extent) {
            let batch = batch.map_err(damaged)?;
            let byte_range = position..position + batch.len();
            position = byte_range.end;
            self.read_to = batch.last_offset();
            let kept = self.filter_batch(&batch, stats)?;
            pieces.add(extent, byte_range, kept);
        }

        self.last_read = Some(base_offset);
        pieces.flush_unchanged(extent);
        self.output.add_extent(base_offset, extent.len(), pieces.pieces, pieces.is_changed);
        Ok(())
    }

    /// Decides what remains of a batch, and counts that in the statistics and in its segment.
    fn filter_batch(
        &mut self,
        batch: &BatchView,
        stats: &mut CleaningStats,
    ) -> Result<BatchRemainder, StorageError> {
        if batch.base_offset() >= self.end {
            return Ok(BatchRemainder::Same);
        }
        self.seen_to = self.seen_to.max(batch.last_offset() + 1);
        // The first extent may have deleted batches, and the log may start inside a batch.
        if batch.last_offset() < self.start {
            return Ok(BatchRemainder::Nothing);
        }

        // On a full disk, the last segment may end with records that are not stable.
        let filtered = if batch.base_offset() < self.filter.upper_bound {
            self.filter.filter(batch).map_err(damaged)?
        } else {
            FilteredBatch::unchanged(batch)
        };
        if filtered.is_purged {
            self.purged_to = batch.last_offset() + 1;
        }
        stats.read_bytes += batch.len() as u64;
        stats.read_records += filtered.records_read;
        stats.kept_records += filtered.records_kept;

        let remaining = match &filtered.kept {
            BatchRemainder::Same => Some(batch.clone()),
            BatchRemainder::Rebuilt(bytes) => Some(BatchView::first(bytes).map_err(damaged)?),
            BatchRemainder::Nothing => None,
        };
        let kept_bytes = remaining.as_ref().map_or(0, |remaining| remaining.len() as u64);
        stats.kept_bytes += kept_bytes;

        let following = self.segments.partition_point(|segment| segment.base_offset <= batch.last_offset());
        if let Some(segment) = self.segments[..following].last_mut() {
            segment.change_bytes += signed(kept_bytes) - signed(batch.len() as u64);
            if let Some(remaining) = remaining {
                let modified_ms = segment.kept.modified_ms;
                segment.kept.add(remaining.base_offset(), kept_bytes, remaining.max_timestamp(), modified_ms);
            }
        }
        Ok(filtered.kept)
    }

    /// Queues the changes since the last commit.
    pub(super) fn commit(
        &mut self,
        lease: &Arc<MaintenanceLease>,
        stats: &mut CleaningStats,
    ) -> Result<RewriteCommit, StorageError> {
        let partition = lease.partition();
        self.output.flush();
        let next_output = CleaningOutput::new(partition.id(), self.output.bounds);
        let mut output = std::mem::replace(&mut self.output, next_output);
        self.merge_time_index(partition, &mut output)?;
        let bytes = output.written_bytes;
        stats.written_bytes += output.written_bytes;
        stats.deleted_bytes += output.deleted_bytes;

        let mut ops = output.ops;
        for emptied in self.filter.transactions.take_emptied() {
            ops.delete(&StoreKey::AbortedTransaction {
                partition: partition.id(),
                last_offset: emptied.last_offset,
            });
        }
        if ops.is_empty() && !self.is_over {
            return Ok(RewriteCommit::Nothing);
        }

        let Some(mut inner) = lease.lock() else { return Ok(RewriteCommit::Obsolete) };
        if !partition.log_config().compacts {
            return Ok(RewriteCommit::Obsolete);
        }
        if let Some(refusal) = partition.shared.store.refusal(WritePurpose::State) {
            return Err(refusal);
        }

        self.update_segments(&mut inner, partition.id(), &mut ops);
        partition.put_gaps(inner.gaps.cleaned(self.purged_to, self.replaced_to), &mut inner, &mut ops);
        if self.is_over {
            inner.cleaned_to = Some(self.clean_to);
            let key = StoreKey::CleanerCheckpoint { partition: partition.id() };
            ops.put(&key, self.clean_to.to_be_bytes().to_vec());
        }

        // Consumers see the compacted batches, as with Kafka.
        partition.tail.remove_below(self.end);
        Ok(RewriteCommit::Queued { bytes, stored: lease.commit(&mut inner, ops) })
    }

    /// Removes entries of the time index that are no longer needed.
    fn merge_time_index(
        &mut self,
        partition: &Partition,
        output: &mut CleaningOutput,
    ) -> Result<(), StorageError> {
        let Some(last_read) = self.last_read else { return Ok(()) };
        let id = partition.id();
        let key = |timestamp| StoreKey::TimeIndex { partition: id, timestamp };
        let prefix = KeyPrefix::TimeIndexOf { partition: id };

        let mut entries = Vec::new();
        for entry in partition.shared.store.reader()?.scan_from(&key(self.index_from), &prefix) {
            let (StoreKey::TimeIndex { timestamp, .. }, value) = entry? else { break };
            let offset = decode_time_index_offset(&value)?;
            if offset > last_read {
                break;
            }
            entries.push((timestamp, offset));
        }

        let Some((last, _)) = entries.last() else { return Ok(()) };
        self.index_from = last.saturating_add(1);
        let mut merged = time_index::merge(&entries, &output.extents).into_iter().peekable();
        for (timestamp, offset) in entries {
            match merged.next_if(|merged| merged.timestamp == timestamp) {
                None => output.ops.delete(&key(timestamp)),
                Some(merged) if merged.extent != offset => {
                    output.ops.put(&key(timestamp), merged.extent.to_be_bytes().to_vec());
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Updates the log's segments for the data that was processed, and merges each group that is complete.
    fn update_segments(&mut self, inner: &mut PartitionInner, partition: PartitionId, ops: &mut WriteBatch) {
        let mut group_start = self.committed;
        while group_start > 0 && self.segments[group_start - 1].joins_next {
            group_start -= 1;
        }

        for index in self.committed..self.segments.len() {
            let rewritten = &mut self.segments[index];
            let is_complete = self.is_over || self.seen_to >= rewritten.end;
            if !is_complete && rewritten.change_bytes == 0 {
                break;
            }

            let position = inner.closed.partition_point(|other| other.base_offset < rewritten.base_offset);
            let segment = &mut inner.closed[position];
            debug_assert_eq!(
                segment.base_offset, rewritten.base_offset,
                "a segment is gone despite the lease"
            );
            if is_complete {
                *segment = Segment {
                    created_ms: segment.created_ms,
                    modified_ms: segment.modified_ms,
                    ..rewritten.kept
                };
            } else {
                segment.size_bytes = segment.size_bytes.saturating_add_signed(rewritten.change_bytes);
            }
            rewritten.change_bytes = 0;
            ops.put(&StoreKey::Segment { partition, base_offset: segment.base_offset }, segment.encode());
            if !is_complete {
                break;
            }

            self.committed = index + 1;
            if !self.segments[index].joins_next {
                let first = self.segments[group_start].base_offset;
                merge_segments(inner, first, self.segments[index].end, partition, ops);
                group_start = index + 1;
            }
        }
    }
}

/// Merges the closed segments from `first` to `end`. Deleted ones are left out, as their timestamps would delay retention.
fn merge_segments(
    inner: &mut PartitionInner,
    first: Offset,
    end: Offset,
    partition: PartitionId,
    ops: &mut WriteBatch,
) {
    let from =
        inner.closed.partition_point(|segment| segment.base_offset < first).max(inner.deleted_segments());
    let to = inner.closed.partition_point(|segment| segment.base_offset < end);
    if to < from + 2 {
        return;
    }

    let others: Vec<Segment> = inner.closed.drain(from + 1..to).collect();
    let merged = &mut inner.closed[from];
    for other in others {
        ops.delete(&StoreKey::Segment { partition, base_offset: other.base_offset });
        if merged.size_bytes == 0 {
            merged.first_timestamp = other.first_timestamp;
        }
        if other.max_timestamp > merged.max_timestamp {
            merged.max_timestamp = other.max_timestamp;
            merged.max_timestamp_offset = other.max_timestamp_offset;
        }
        merged.size_bytes += other.size_bytes;
        merged.modified_ms = other.modified_ms;
    }
    ops.put(&StoreKey::Segment { partition, base_offset: merged.base_offset }, merged.encode());
}

/// Divides segments, each with its end offset, into the groups that will be merged.
fn group_segments(segments: &[(Segment, Offset)], segment_bytes: u64) -> Vec<SegmentRewrite> {
    let mut grouped = Vec::with_capacity(segments.len());
    let mut rest = segments;
    while !rest.is_empty() {
        let (group, others) = rest.split_at(group_length(rest, segment_bytes));
        for (index, (segment, end)) in group.iter().enumerate() {
            grouped.push(SegmentRewrite {
                base_offset: segment.base_offset,
                end: *end,
                joins_next: index + 1 < group.len(),
                change_bytes: 0,
                kept: Segment::new(segment.base_offset, segment.created_ms),
            });
        }
        rest = others;
    }
    grouped
}

/// Makes an error for damaged data.
pub(super) fn damaged(problem: impl std::fmt::Display) -> StorageError {
    StorageError::Damaged(problem.to_string())
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Remaining parts of an extent, in as few pieces as possible.
#[derive(Default)]
struct ExtentPieces {
    pieces: Vec<Bytes>,
    /// Unchanged range of the extent that is not in `pieces` yet.
    unchanged: Option<Range<usize>>,
    /// True if a batch was removed or rebuilt.
    is_changed: bool,
}

impl ExtentPieces {
    /// Adds what remains of the batch at these bytes of the extent.
    fn add(&mut self, extent: &Bytes, byte_range: Range<usize>, kept: BatchRemainder) {
        match kept {
            BatchRemainder::Same => {
                let start = self.unchanged.take().map_or(byte_range.start, |unchanged| unchanged.start);
                self.unchanged = Some(start..byte_range.end);
            }
            BatchRemainder::Rebuilt(bytes) => {
                self.flush_unchanged(extent);
                self.pieces.push(bytes);
                self.is_changed = true;
            }
            BatchRemainder::Nothing => {
                self.flush_unchanged(extent);
                self.is_changed = true;
            }
        }
    }

    fn flush_unchanged(&mut self, extent: &Bytes) {
        if let Some(unchanged) = self.unchanged.take() {
            self.pieces.push(extent.slice(unchanged));
        }
    }
}
