//! Reads of a partition's log: records by offset, and offsets by timestamp.

use std::ops::Range;

use bytes::Bytes;

use super::owner::Version;
use super::partition::Partition;
use super::types::{FoundOffset, OffsetQuery, Offsets, Read, ReadUpTo};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, Offset, TimestampMs};
use klamm_protocol::batch::{BatchView, batch_length};
use klamm_storage::{Key, KeyPrefix};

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
    ) -> Result<Read, ApiError> {
        self.read_within(offset, ReadBudget::new(max_bytes, at_least_one_batch), upto)
    }

    /// Like [`Self::read`], with a limit for the first batch too. A large batch that does not fit is not loaded.
    #[doc(hidden)]
    pub fn read_within(&self, offset: Offset, budget: ReadBudget, upto: ReadUpTo) -> Result<Read, ApiError> {
        let read = self.read_from(offset, budget, upto, Sources::All)?;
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
    ) -> Result<Option<Read>, ApiError> {
        self.read_memory_within(offset, ReadBudget::new(max_bytes, at_least_one_batch), upto)
    }

    /// Like [`Self::read_memory`], with a limit for the first batch too.
    #[doc(hidden)]
    pub fn read_memory_within(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
    ) -> Result<Option<Read>, ApiError> {
        self.read_from(offset, budget, upto, Sources::Memory)
    }

    /// Returns a result without batches, the end of what `upto` allows to read, and the version that both belong to.
    pub(crate) fn readable(
        &self,
        offset: Offset,
        upto: ReadUpTo,
    ) -> Result<(Read, Offset, Version), ApiError> {
        let (offsets, stored_end, version) = {
            let inner = self.inner.lock();
            if inner.is_deleted {
                return Err(ErrorCode::UnknownTopicOrPartition.into());
            }
            (inner.offsets(), inner.stored_end, inner.version())
        };
        if offset < offsets.log_start || offset > offsets.log_end {
            let Offsets { log_start, log_end, .. } = offsets;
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
        Ok((Read { batches: Vec::new(), offsets, stored_end, aborted }, end, version))
    }

    fn read_from(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
        sources: Sources,
    ) -> Result<Option<Read>, ApiError> {
        match self.read_local(offset, budget, upto, sources) {
            Err(error) if error.code == ErrorCode::OffsetMovedToTieredStorage && upto != ReadUpTo::LogEnd => {
                let (mut read, end, _) = self.readable(offset, upto)?;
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
                if read.len() > budget.next_batch_bytes() {
                    read.batches.clear();
                    read.aborted.iter_mut().for_each(Vec::clear);
                }
                Ok(Some(read))
            }
            read => read,
        }
    }

    fn read_local(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
        sources: Sources,
    ) -> Result<Option<Read>, ApiError> {
        loop {
            let (mut read, end, version) = self.readable(offset, upto)?;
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

    /// Returns `None` if these sources are not enough.
    pub(crate) fn read_batches(
        &self,
        Range { start: offset, end }: Range<Offset>,
        mut budget: ReadBudget,
        sources: Sources,
    ) -> Result<Option<Vec<Bytes>>, ApiError> {
        let mut pieces = Vec::new();
        let mut progress = ReadProgress { offset, end, budget: &mut budget, pieces: &mut pieces };
        if !self.read_tail_or_cache(&mut progress) {
            if sources == Sources::Memory {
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
        read: &mut Read,
        began: Version,
    ) -> Result<bool, ApiError> {
        if read.aborted.is_some() {
            read.aborted = Some(self.aborted_within(offset, &read.batches)?);
        }
        Ok(self.check_still_readable(offset)? == began)
    }

    /// Repeats the checks after a read, and returns the present version. If a start offset moved or the topic was
    /// deleted meanwhile, records or the index of aborted transactions may have been missing.
    pub(crate) fn check_still_readable(&self, offset: Offset) -> Result<Version, ApiError> {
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
            if progress.is_over()
                || self.tail.read(progress.offset, progress.end, progress.budget, progress.pieces)
            {
                return true;
            }
            let Some(extent) = self.shared.store.cached_extent(self.id(), progress.offset) else {
                return false;
            };
            match progress.take_batches(&extent) {
                // The cached extent ends before the offset, or is damaged: read the disk.
                Ok(Taken { nothing: true, more: true }) | Err(_) => return false,
                Ok(Taken { more, .. }) if !more => return true,
                Ok(_) => {}
            }
        }
    }

    fn read_stored(&self, progress: &mut ReadProgress<'_>) -> Result<(), ApiError> {
        let reader = self.shared.store.reader()?;
        while let Some(extent) =
            reader.recent_extent_within(self.id(), progress.offset, progress.budget.next_batch_bytes())
        {
            match progress.take_batches(&extent) {
                Ok(Taken { more: false, .. }) => return Ok(()),
                // Only the store knows the extent that holds the offset, or why this one is damaged.
                Ok(Taken { nothing: true, .. }) | Err(_) => break,
                Ok(_) => {}
            }
            if progress.is_over()
                || self.tail.read(progress.offset, progress.end, progress.budget, progress.pieces)
            {
                return Ok(());
            }
        }
        let mut large = reader.next_large_extent(self.id(), progress.offset, progress.budget.left);
        let mut extents = None;
        while !progress.is_over() {
            let reached = large.take_if(|large| large.base_offset <= progress.offset);
            if reached.as_ref().is_some_and(|large| large.bytes > progress.budget.next_batch_bytes()) {
                break;
            }

            let next = extents
                .get_or_insert_with(|| reader.extents(self.id(), progress.offset))
                .next_cached()
                .and_then(|extent| extent.map(|extent| progress.take_batches(&extent)).transpose());
            match next {
                Ok(Some(Taken { more: true, .. })) => {}
                Ok(Some(_) | None) => break,
                // Batches before the damaged bytes are returned, and the next read gets the error.
                Err(_) if !progress.pieces.is_empty() => break,
                Err(error) => {
                    let offset = progress.offset;
                    klamm_base::error!(partition = self.name(), offset, %error, "cannot read records");
                    return Err(error.into());
                }
            }
            if self.tail.read(progress.offset, progress.end, progress.budget, progress.pieces) {
                break;
            }
            if reached.is_some() {
                large = reader.next_large_extent(self.id(), progress.offset, progress.budget.left);
            }
        }
        Ok(())
    }

    /// Finds an offset; `None` if no record matches. Searches only the records on this broker's disk.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn offset_for(&self, query: OffsetQuery) -> Result<Option<FoundOffset>, ApiError> {
        let inner = self.inner.lock();
        let (offsets, leader_epoch) = (inner.offsets(), inner.leader_epoch);
        let special = |offset, leader_epoch| Ok(Some(FoundOffset { offset, timestamp: -1, leader_epoch }));
        let with_epoch = |offset| special(offset, inner.epochs.at(offset).unwrap_or(-1));
        let is_tiered = self.config_now().1.is_tiered;
        match query {
            OffsetQuery::Latest(super::Isolation::ReadUncommitted) => {
                special(offsets.high_watermark, leader_epoch)
            }
            OffsetQuery::Latest(super::Isolation::ReadCommitted) => {
                special(offsets.last_stable, leader_epoch)
            }
            OffsetQuery::LogEnd => special(offsets.log_end, leader_epoch),
            OffsetQuery::Earliest => with_epoch(offsets.log_start),
            OffsetQuery::EarliestLocal => with_epoch(inner.local_start),
            OffsetQuery::LatestTiered | OffsetQuery::EarliestPendingUpload if !is_tiered => special(-1, -1),
            OffsetQuery::LatestTiered => with_epoch(inner.copied_end.map_or(-1, |end| end - 1)),
            OffsetQuery::EarliestPendingUpload => match inner.copied_end {
                // The metadata of the remote segments is not loaded yet.
                None if inner.local_start > offsets.log_start => special(-1, -1),
                end => with_epoch(end.unwrap_or(0).max(offsets.log_start)),
            },
            OffsetQuery::MaxTimestamp => {
                drop(inner);
                self.max_timestamp()
            }
            OffsetQuery::Timestamp(target) => {
                drop(inner);
                self.first_at_least(target)
            }
        }
    }

    /// Finds the first record with the largest timestamp.
    fn max_timestamp(&self) -> Result<Option<FoundOffset>, ApiError> {
        let (segment, local_start, high_watermark) = {
            let inner = self.inner.lock();
            let segments = inner.segments().map(|(segment, _)| segment);
            // The first of equal ones.
            let latest = segments.copied().reduce(|latest, segment| {
                if segment.max_timestamp > latest.max_timestamp { segment } else { latest }
            });
            let Some(latest) = latest else { return Ok(None) };
            (latest, inner.local_start, inner.high_watermark)
        };
        if segment.max_timestamp < 0 {
            return Ok(None);
        }
        let from = segment.max_timestamp_offset.max(local_start);
        if segment.max_timestamp_offset < local_start {
            // The record was deleted, but its segment remains: search what is left.
            return self.largest_from(local_start);
        }
        match self.walk_from(from, segment.max_timestamp)? {
            Some(found) => Ok(Some(found)),
            None if from >= high_watermark => Ok(None),
            // Compaction removed the record, and the segment's value was not updated.
            None => self.largest_from(local_start),
        }
    }

    /// Finds the first record with the largest timestamp from `offset` on.
    fn largest_from(&self, offset: Offset) -> Result<Option<FoundOffset>, ApiError> {
        let mut largest: TimestampMs = -1;
        let end = self.offsets().high_watermark;
        let reader = self.shared.store.reader()?;
        let mut extents = reader.extents(self.id(), offset);
        while let Some((_, extent)) = extents.next_extent()? {
            for batch in BatchView::all(&Bytes::copy_from_slice(extent)) {
                let batch = batch.map_err(damaged)?;
                // Compaction may have left an empty batch.
                if batch.last_offset() < offset || batch.last_offset() >= end || batch.record_count() == 0 {
                    continue;
                }
                if batch.base_offset() >= offset {
                    largest = largest.max(batch.max_timestamp());
                } else {
                    for record in batch.records().map_err(damaged)? {
                        let record = record.map_err(damaged)?;
                        if record.offset >= offset {
                            largest = largest.max(record.timestamp);
                        }
                    }
                }
            }
        }
        if largest < 0 { Ok(None) } else { self.walk_from(offset, largest) }
    }

    /// Finds the first record whose timestamp is at least `target`.
    fn first_at_least(&self, target: TimestampMs) -> Result<Option<FoundOffset>, ApiError> {
        let segment = {
            let inner = self.inner.lock();
            let mut segments = inner.segments().map(|(segment, _)| segment);
            let found = segments.find(|segment| segment.max_timestamp >= target);
            found.map(|segment| segment.base_offset.max(inner.local_start))
        };
        let Some(from) = segment else { return Ok(None) };
        // All records before the extent that first raised the largest timestamp to the target are older. If
        // that extent was deleted, the index does not help.
        let key = Key::TimeIndex { partition: self.id(), timestamp: target };
        let prefix = KeyPrefix::TimeIndexOf { partition: self.id() };
        let indexed = self.shared.store.reader()?.scan_from(&key, &prefix).next().transpose()?;
        let indexed = indexed.map(|(_, value)| <[u8; 8]>::try_from(&value[..]).map(Offset::from_be_bytes));
        let indexed = indexed.transpose().map_err(|_| damaged("truncated entry of the time index"))?;
        self.walk_from(indexed.map_or(from, |offset| offset.max(from)), target)
    }

    /// Finds the first record from `from` on, and below the high watermark, whose timestamp is at least
    /// `target`.
    fn walk_from(&self, from: Offset, target: TimestampMs) -> Result<Option<FoundOffset>, ApiError> {
        let (from, high_watermark) = (from.max(self.local_start()), self.offsets().high_watermark);
        let reader = self.shared.store.reader()?;
        let mut extents = reader.extents(self.id(), from);
        while let Some((_, extent)) = extents.next_extent()? {
            let mut rest = extent;
            while !rest.is_empty() {
                let length = batch_length(rest).map_err(damaged)?;
                let length = length.ok_or_else(|| damaged("truncated batch"))?;
                let (head, tail) = rest.split_at(length);
                rest = tail;
                let header = Header::of(head);
                if header.base_offset >= high_watermark {
                    return Ok(None);
                }
                if header.last_offset < from || header.max_timestamp < target {
                    continue;
                }
                let batch = BatchView::first(&Bytes::copy_from_slice(head)).map_err(damaged)?;
                if let Some(found) = record_at_least(&batch, from, target)? {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }
}

/// Finds the first record of a batch from `from` on whose timestamp is at least `target`.
///
/// # Errors
/// The batch is damaged.
pub fn record_at_least(
    batch: &BatchView,
    from: Offset,
    target: TimestampMs,
) -> Result<Option<FoundOffset>, ApiError> {
    let leader_epoch: LeaderEpoch = batch.leader_epoch();
    for record in batch.records().map_err(damaged)? {
        let record = record.map_err(damaged)?;
        if record.offset >= from && record.timestamp >= target {
            let (offset, timestamp) = (record.offset, record.timestamp);
            return Ok(Some(FoundOffset { offset, timestamp, leader_epoch }));
        }
    }
    Ok(None)
}

/// Sources that a read may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sources {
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
struct Taken {
    nothing: bool,
    /// True if the next extent may have more.
    more: bool,
}

impl ReadProgress<'_> {
    fn is_over(&self) -> bool {
        self.offset >= self.end || self.budget.is_spent()
    }

    /// Takes the batches of an extent that hold or follow the offset and end before the end, as far as they
    /// fit. Stops at invalid bytes, which are an error if nothing was read before.
    fn take_batches(&mut self, extent: &Bytes) -> Result<Taken, StorageError> {
        let mut start = None;
        let mut at = 0;
        let mut more = true;
        while at < extent.len() {
            let batch = &extent[at..];
            let length = match batch_length(batch) {
                Ok(Some(length)) => length,
                Ok(None) | Err(_) if start.is_some() => {
                    more = false;
                    break;
                }
                Ok(None) => return Err(StorageError::Damaged("truncated batch".to_owned())),
                Err(error) => return Err(StorageError::Damaged(error.to_string())),
            };
            let header = Header::of(batch);
            if header.last_offset >= self.offset {
                if header.last_offset >= self.end || self.budget.is_spent() || !self.budget.take(length) {
                    more = false;
                    break;
                }
                start.get_or_insert(at);
                self.offset = header.last_offset + 1;
            }
            at += length;
        }
        let chosen = start.unwrap_or(at)..at;
        let nothing = chosen.is_empty();
        if chosen.len() < extent.len() / SLICE_PART_MIN && !nothing {
            self.pieces.push(Bytes::copy_from_slice(&extent[chosen]));
        } else if !nothing {
            self.pieces.push(extent.slice(chosen));
        }
        Ok(Taken { nothing, more })
    }
}

/// Remaining size of a read.
#[derive(Clone, Copy, Debug)]
pub struct ReadBudget {
    left: usize,
    /// Size up to which the first batch may exceed `left`; 0 once a batch is taken.
    first_batch_bytes: usize,
    /// Size above which the caller may discard the result.
    kept_bytes: usize,
}

impl ReadBudget {
    /// Creates a budget of `bytes_max` bytes. With `at_least_one` the first batch may exceed it.
    pub(crate) fn new(bytes_max: usize, at_least_one: bool) -> Self {
        Self::with_first_batch(bytes_max, if at_least_one { usize::MAX } else { 0 })
    }

    /// Creates a budget of `bytes_max` bytes, which a first batch of up to `first_batch_bytes` may exceed.
    pub fn with_first_batch(bytes_max: usize, first_batch_bytes: usize) -> Self {
        Self { left: bytes_max, first_batch_bytes, kept_bytes: usize::MAX }
    }

    /// Declares that a result above `kept_bytes` may be discarded, so that tiered storage keeps it for the next read.
    pub(crate) fn tentative_above(self, kept_bytes: usize) -> Self {
        Self { kept_bytes, ..self }
    }

    /// Size of the largest batch that fits.
    fn next_batch_bytes(&self) -> usize {
        self.left.max(self.first_batch_bytes)
    }

    /// True if no further batch fits.
    pub(crate) fn is_spent(&self) -> bool {
        self.next_batch_bytes() == 0
    }

    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        bytes <= self.left
    }

    /// Takes a batch from the budget if it fits.
    pub(crate) fn take(&mut self, bytes: usize) -> bool {
        let fits = bytes <= self.next_batch_bytes();
        if fits {
            self.left = self.left.saturating_sub(bytes);
            self.first_batch_bytes = 0;
        }
        fits
    }
}

/// Header fields that a read uses. The length was checked before.
pub struct Header {
    base_offset: Offset,
    pub last_offset: Offset,
    max_timestamp: TimestampMs,
}

impl Header {
    pub fn of(batch: &[u8]) -> Self {
        let i64_at = |at: usize| {
            let mut bytes = [0; 8];
            bytes.copy_from_slice(&batch[at..at + 8]);
            i64::from_be_bytes(bytes)
        };
        let base_offset = i64_at(0);
        let last_offset_delta = i32::from_be_bytes([batch[23], batch[24], batch[25], batch[26]]);
        Self {
            base_offset,
            last_offset: base_offset.saturating_add(i64::from(last_offset_delta)),
            max_timestamp: i64_at(klamm_protocol::batch::MAX_TIMESTAMP_AT),
        }
    }
}

fn damaged(problem: impl std::fmt::Display) -> ApiError {
    StorageError::Damaged(problem.to_string()).into()
}
