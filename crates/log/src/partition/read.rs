//! Reads of a partition's records by offset: from the tail, the store's cache, the disk or tiered storage.

use std::ops::Range;

use bytes::Bytes;

use super::Partition;
use crate::batch_bytes::BatchHeaderFields;
use crate::budget::ReadBudget;
use crate::owner::StructureVersion;
use crate::types::{LogOffsets, LogRead, ReadUpTo};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::Offset;
use klamm_protocol::batch::batch_length;
use klamm_storage::StoreReader;

/// A slice keeps its whole extent in memory. If it is smaller than this fraction of the extent, it is copied
/// instead.
const SLICE_PART_MIN: usize = 4;

impl Partition {
    /// Reads whole batches, starting with the one that holds `offset`, up to `max_bytes`. With
    /// `at_least_one_batch` the first one may be larger. Ignores batches that are not stored yet, whatever
    /// `upto` is. May block for the disk. Records in tiered storage are left out until they are downloaded, which the
    /// partition's watches learn of.
    ///
    /// # Errors
    /// `OFFSET_OUT_OF_RANGE`, `KAFKA_STORAGE_ERROR` when the store cannot be read, and for replicas
    /// `OFFSET_MOVED_TO_TIERED_STORAGE`.
    pub fn read(
        &self,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        upto: ReadUpTo,
    ) -> Result<LogRead, ApiError> {
        self.read_within(offset, ReadBudget::new(max_bytes, at_least_one_batch), upto)
    }

    /// Like [`Self::read`], with a limit for the first batch too. A large batch that does not fit is not loaded.
    pub fn read_within(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
    ) -> Result<LogRead, ApiError> {
        let read = self.read_from(offset, budget, upto, ReadSources::All)?;
        read.ok_or_else(|| damaged("read ended without a result"))
    }

    /// Reads from memory without blocking; `None` if the disk has to be read.
    ///
    /// # Errors
    /// Those of [`Self::read`].
    pub fn read_memory(
        &self,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        upto: ReadUpTo,
    ) -> Result<Option<LogRead>, ApiError> {
        self.read_memory_within(offset, ReadBudget::new(max_bytes, at_least_one_batch), upto)
    }

    /// Like [`Self::read_memory`], with a limit for the first batch too.
    pub fn read_memory_within(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
    ) -> Result<Option<LogRead>, ApiError> {
        self.read_from(offset, budget, upto, ReadSources::Memory)
    }

    /// Begins a read: checks its offset, and finds the end of what `upto` allows to read.
    pub(crate) fn begin_read(&self, offset: Offset, upto: ReadUpTo) -> Result<ReadStart, ApiError> {
        let inner = self.inner.lock();
        if inner.is_deleted {
            return Err(ErrorCode::UnknownTopicOrPartition.into());
        }
        let offsets = inner.offsets();
        let stored_end = inner.stored_end;
        let version = inner.version();
        drop(inner);

        if offset < offsets.log_start || offset > offsets.log_end {
            let LogOffsets { log_start, log_end, .. } = offsets;
            let message = format!(
                "Received request for offset {offset} for partition {}, but the log holds \
                 {log_start} to {log_end}.",
                self.name()
            );
            return Err(ApiError::with(ErrorCode::OffsetOutOfRange, message));
        }

        let end = match upto {
            ReadUpTo::HighWatermark => offsets.high_watermark,
            ReadUpTo::LastStable => offsets.last_stable,
            ReadUpTo::LogEnd => stored_end,
        };
        let aborted = (upto == ReadUpTo::LastStable).then(Vec::new);
        Ok(ReadStart { read: LogRead { batches: Vec::new(), offsets, stored_end, aborted }, end, version })
    }

    /// Reads from the local log, or for a consumer from tiered storage if the records have moved there.
    fn read_from(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
        sources: ReadSources,
    ) -> Result<Option<LogRead>, ApiError> {
        match self.read_local(offset, budget, upto, sources) {
            Err(error) if error.code == ErrorCode::OffsetMovedToTieredStorage && upto != ReadUpTo::LogEnd => {
                self.read_remote(offset, budget, upto).map(Some)
            }
            result => result,
        }
    }

    /// Reads from tiered storage without blocking. The result is empty until the records are downloaded.
    fn read_remote(&self, offset: Offset, budget: ReadBudget, upto: ReadUpTo) -> Result<LogRead, ApiError> {
        let ReadStart { mut read, end, .. } = self.begin_read(offset, upto)?;

        if offset < end && !budget.is_spent() {
            let at_least_one_batch = budget.first_batch_bytes > budget.left;
            let kept_bytes = budget.kept_bytes.min(budget.next_batch_bytes());
            self.remote()?.read_tentatively(
                self,
                offset,
                budget.left,
                at_least_one_batch,
                kept_bytes,
                &mut read,
            )?;
        }

        // Tiered storage knows no limit for the first batch.
        if read.len() > budget.next_batch_bytes() {
            read.batches.clear();
            if let Some(aborted) = &mut read.aborted {
                aborted.clear();
            }
        }
        Ok(read)
    }

    /// Reads this broker's records, again if a cleaning or truncation intervenes; `None` if `sources` are not enough.
    fn read_local(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
        sources: ReadSources,
    ) -> Result<Option<LogRead>, ApiError> {
        loop {
            let ReadStart { mut read, end, version } = self.begin_read(offset, upto)?;
            self.check_still_readable(offset)?;
            if offset >= end || budget.is_spent() {
                return Ok(Some(read));
            }

            let Some(batches) = self.read_batches(offset..end, budget, sources)? else { return Ok(None) };
            read.batches = batches;
            if self.complete_read(offset, &mut read, version)? {
                return Ok(Some(read));
            }
        }
    }

    /// Reads the batches of a range of offsets; `None` if these sources are not enough.
    pub(crate) fn read_batches(
        &self,
        Range { start: offset, end }: Range<Offset>,
        mut budget: ReadBudget,
        sources: ReadSources,
    ) -> Result<Option<Vec<Bytes>>, ApiError> {
        let mut pieces = Vec::new();
        let mut progress = ReadProgress { offset, end, budget: &mut budget, pieces: &mut pieces };
        if !self.read_tail_or_cache(&mut progress) {
            if sources == ReadSources::Memory {
                return Ok(None);
            }
            self.read_stored(&mut progress)?;
        }
        Ok(Some(pieces))
    }

    /// Adds the aborted transactions. Returns false if the read has to be repeated.
    pub(crate) fn complete_read(
        &self,
        offset: Offset,
        read: &mut LogRead,
        version_at_start: StructureVersion,
    ) -> Result<bool, ApiError> {
        if read.aborted.is_some() {
            read.aborted = Some(self.aborted_within(offset, &read.batches)?);
        }
        Ok(self.check_still_readable(offset)? == version_at_start)
    }

    /// Repeats the checks after a read, and returns the present version. If a start offset moved or the topic was
    /// deleted meanwhile, records or the index of aborted transactions may have been missing.
    pub(crate) fn check_still_readable(&self, offset: Offset) -> Result<StructureVersion, ApiError> {
        let inner = self.inner.lock();
        if inner.is_deleted {
            return Err(ErrorCode::UnknownTopicOrPartition.into());
        }
        if offset < inner.log_start {
            return Err(ErrorCode::OffsetOutOfRange.into());
        }
        if offset < inner.local_start {
            Err(ErrorCode::OffsetMovedToTieredStorage.into())
        } else {
            Ok(inner.version())
        }
    }

    /// Reads from the tail and the store's cache. Returns false if the disk may have more.
    fn read_tail_or_cache(&self, progress: &mut ReadProgress<'_>) -> bool {
        loop {
            if self.finish_from_tail(progress) {
                return true;
            }

            let Some(extent) = self.shared.store.cached_extent(self.id(), progress.offset) else {
                return false;
            };
            match progress.take_batches(&extent) {
                Ok(ExtentOutcome::Last) => return true,
                // The cached extent ends before the offset, or is damaged: read the disk.
                Ok(ExtentOutcome::Nothing) | Err(_) => return false,
                Ok(ExtentOutcome::Batches) => {}
            }
        }
    }

    /// Returns true if the read is complete, either already or with the batches that the tail adds.
    fn finish_from_tail(&self, progress: &mut ReadProgress<'_>) -> bool {
        progress.is_over() || self.tail.read(progress.offset, progress.end, progress.budget, progress.pieces)
    }

    /// Continues a read in the store: first in the extents whose place it remembers, then by a search. May block.
    fn read_stored(&self, progress: &mut ReadProgress<'_>) -> Result<(), ApiError> {
        let reader = self.shared.store.reader()?;
        while let Some(extent) =
            reader.recent_extent_within(self.id(), progress.offset, progress.budget.next_batch_bytes())
        {
            match progress.take_batches(&extent) {
                Ok(ExtentOutcome::Last) => return Ok(()),
                // Only a search finds the extent that holds the offset, or why this one is damaged.
                Ok(ExtentOutcome::Nothing) | Err(_) => break,
                Ok(ExtentOutcome::Batches) => {}
            }
            if self.finish_from_tail(progress) {
                return Ok(());
            }
        }

        self.scan_extents(&reader, progress)
    }

    /// Reads extents in order until the read is complete. Stops before a large extent (one too large for the cache)
    /// that does not fit the budget, without loading it.
    fn scan_extents(&self, reader: &StoreReader, progress: &mut ReadProgress<'_>) -> Result<(), ApiError> {
        let mut next_large = reader.next_large_extent(self.id(), progress.offset, progress.budget.left);
        // Opened on first use, as that may load an extent.
        let mut extents = None;

        while !progress.is_over() {
            let reached_large = next_large.take_if(|large| large.base_offset <= progress.offset);
            if reached_large.as_ref().is_some_and(|large| large.bytes > progress.budget.next_batch_bytes()) {
                break;
            }

            let extents = extents.get_or_insert_with(|| reader.extents(self.id(), progress.offset));
            // This also fills the cache.
            let taken = match extents.next_cached() {
                Ok(Some(extent)) => progress.take_batches(&extent),
                Ok(None) => break,
                Err(error) => Err(error),
            };
            match taken {
                Ok(ExtentOutcome::Nothing | ExtentOutcome::Batches) => {}
                Ok(ExtentOutcome::Last) => break,
                // Batches before the damaged bytes are returned, and the next read gets the error.
                Err(_) if !progress.pieces.is_empty() => break,
                Err(error) => {
                    let offset = progress.offset;
                    tracing::error!(partition = self.name(), offset, %error, "cannot read records");
                    return Err(error.into());
                }
            }

            let is_in_tail = self.tail.read(progress.offset, progress.end, progress.budget, progress.pieces);
            if is_in_tail {
                break;
            }
            if reached_large.is_some() {
                next_large = reader.next_large_extent(self.id(), progress.offset, progress.budget.left);
            }
        }
        Ok(())
    }
}

/// State of the log at the beginning of a read.
pub(crate) struct ReadStart {
    /// The result, still without batches.
    pub read: LogRead,
    /// End of what may be read.
    pub end: Offset,
    /// The result is valid only if the log still has this version afterwards.
    pub version: StructureVersion,
}

/// Sources that a read may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadSources {
    Memory,
    All,
}

/// Progress of a read through the log.
struct ReadProgress<'a> {
    /// Offset of the next batch.
    offset: Offset,
    end: Offset,
    budget: &'a mut ReadBudget,
    pieces: &'a mut Vec<Bytes>,
}

/// Result of taking batches from an extent.
enum ExtentOutcome {
    /// The extent ends before the offset of the read.
    Nothing,
    /// The read took batches up to the end of the extent, and the next extent may have more.
    Batches,
    /// The read ends in this extent: at its end offset, at its size limit, or at invalid bytes.
    Last,
}

impl ReadProgress<'_> {
    fn is_over(&self) -> bool {
        self.offset >= self.end || self.budget.is_spent()
    }

    /// Takes the batches of an extent that hold or follow the offset and end before the end, as far as they
    /// fit. Stops at invalid bytes, which are an error if nothing was read before.
    fn take_batches(&mut self, extent: &Bytes) -> Result<ExtentOutcome, StorageError> {
        let mut first_taken = None;
        let mut position = 0;
        let mut is_last = false;
        while position < extent.len() {
            let batch = &extent[position..];
            let length = match batch_length(batch) {
                Ok(Some(length)) => length,
                Ok(None) | Err(_) if first_taken.is_some() => {
                    is_last = true;
                    break;
                }
                Ok(None) => return Err(StorageError::Damaged("truncated batch".to_owned())),
                Err(error) => return Err(StorageError::Damaged(error.to_string())),
            };

            let last_offset = BatchHeaderFields::of(batch).last_offset;
            if last_offset >= self.offset {
                if last_offset >= self.end || self.budget.is_spent() || !self.budget.take(length) {
                    is_last = true;
                    break;
                }
                first_taken.get_or_insert(position);
                self.offset = last_offset + 1;
            }
            position += length;
        }

        let Some(start) = first_taken else {
            return Ok(if is_last { ExtentOutcome::Last } else { ExtentOutcome::Nothing });
        };
        let taken = start..position;
        if taken.len() < extent.len() / SLICE_PART_MIN {
            self.pieces.push(Bytes::copy_from_slice(&extent[taken]));
        } else {
            self.pieces.push(extent.slice(taken));
        }
        Ok(if is_last { ExtentOutcome::Last } else { ExtentOutcome::Batches })
    }
}

pub(super) fn damaged(problem: impl std::fmt::Display) -> ApiError {
    StorageError::Damaged(problem.to_string()).into()
}
