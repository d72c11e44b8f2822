//! Finds the corrupt ranges of a log by reading it. An unreadable SST block hides its keys, so a search has to find their
//! bounds.

use std::ops::Range;

use crate::batch_bytes::BatchHeaderFields;
use crate::partition::Partition;
use klamm_base::error::StorageError;
use klamm_base::error::explain::is_unreadable;
use klamm_base::types::{Offset, PartitionId};
use klamm_protocol::batch::batch_length;
use klamm_storage::{ExtentIterator, StoreReader};

/// Reads of a log's stored extents that bypass the caches of records.
pub(super) struct DamageScan {
    pub reader: StoreReader,
    id: PartitionId,
    /// Stored offsets of the log, and its number of truncations, when the scan began.
    pub offsets: Range<Offset>,
    pub truncations: u32,
}

/// True for corruption and for a bad sector.
fn is_damage(error: &StorageError) -> bool {
    matches!(error, StorageError::Damaged(_)) || is_unreadable(error)
}

/// Returns the offsets of the next extent that ends after `offset`.
fn next_after(
    extents: &mut ExtentIterator<'_>,
    offset: Offset,
) -> Result<Option<Range<Offset>>, StorageError> {
    while let Some((base, mut rest)) = extents.next_extent()? {
        let mut end = base;
        while !rest.is_empty() {
            let Ok(Some(length)) = batch_length(rest) else {
                return Err(StorageError::Damaged("invalid batch".to_owned()));
            };
            end = BatchHeaderFields::of(rest).last_offset.saturating_add(1);
            rest = &rest[length..];
        }
        if end > offset {
            return Ok(Some(base..end));
        }
    }
    Ok(None)
}

impl DamageScan {
    pub fn of(log: &Partition) -> Result<Self, StorageError> {
        let reader = log.shared.store.reader()?;
        let inner = log.inner.lock();
        let offsets = inner.local_start..inner.stored_end;
        Ok(Self { reader, id: log.id(), offsets, truncations: inner.truncations })
    }

    pub fn extents(&self, offset: Offset) -> ExtentIterator<'_> {
        self.reader.extents(self.id, offset).unreported()
    }

    /// Returns the offsets of the extent with which a read at `offset` starts.
    pub fn extent_at(&self, offset: Offset) -> Result<Option<Range<Offset>>, StorageError> {
        next_after(&mut self.extents(offset), offset)
    }

    /// True if a read at this offset of the log fails because of damage.
    fn is_corrupt_at(&self, offset: Offset) -> Result<bool, StorageError> {
        if !self.offsets.contains(&offset) {
            return Ok(false);
        }

        match self.extent_at(offset) {
            Ok(_) => Ok(false),
            Err(error) if is_damage(&error) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Returns the last corrupt offset in the direction of `step`, which is 1 or -1, by an exponential and then a binary
    /// search. Corrupt ranges that are close may be taken for one.
    fn find_edge(&self, mut inside: Offset, mut step: i64) -> Result<Offset, StorageError> {
        while self.is_corrupt_at(inside.saturating_add(step))? {
            inside += step;
            step = step.saturating_mul(2);
        }

        while step.abs() > 1 {
            step /= 2;
            if self.is_corrupt_at(inside.saturating_add(step))? {
                inside += step;
            }
        }
        Ok(inside)
    }
}

impl Partition {
    /// Verifies extents from an offset on, for as long as `should_continue` accepts the next offset, and records the
    /// corrupt ranges. Returns that offset; `None` at the end of the log. Blocks.
    pub fn verify(
        &self,
        from: Offset,
        mut should_continue: impl FnMut(Offset) -> bool,
    ) -> Result<Option<Offset>, StorageError> {
        let scan = DamageScan::of(self)?;
        let mut next = from.max(scan.offsets.start);
        // Opened on first use, and again behind each corrupt range.
        let mut extents = None;

        while next < scan.offsets.end {
            let open_extents = extents.get_or_insert_with(|| scan.extents(next));
            next = match next_after(open_extents, next) {
                Ok(None) => break,
                Ok(Some(offsets)) => offsets.end,
                Err(error) if is_damage(&error) => {
                    extents = None;
                    self.record_corrupt_range(&scan, next, &error)?
                }
                Err(error) => return Err(error),
            };
            if !should_continue(next) {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }

    /// Records the corrupt range around an offset, unless a second read succeeds. Returns the offset at which to continue.
    fn record_corrupt_range(
        &self,
        scan: &DamageScan,
        offset: Offset,
        error: &StorageError,
    ) -> Result<Offset, StorageError> {
        if let Some(range) = self.inner.lock().repair.damage.corrupt_range_at(offset) {
            return Ok(range.end);
        }
        if !scan.is_corrupt_at(offset)? {
            return Ok(offset + 1);
        }

        let first = scan.find_edge(offset, -1)?;
        let last = scan.find_edge(offset, 1)?;
        let range = first..last + 1;

        let mut inner = self.inner.lock();
        if inner.truncations == scan.truncations {
            inner.repair.damage.add(range.clone());
            self.report_corrupt_ranges(&inner.repair.damage, &error.to_string());
            self.save_damage(&mut inner);
        }
        Ok(range.end)
    }

    /// Forgets the corrupt ranges that were filled or deleted, or that the disk can read again. Blocks.
    pub fn review_corrupt_ranges(&self) -> Result<(), StorageError> {
        for range in self.damage().corrupt_ranges {
            let scan = DamageScan::of(self)?;
            let is_unchanged = scan.is_corrupt_at(range.start)? && scan.is_corrupt_at(range.end - 1)?;
            drop(scan);
            if is_unchanged {
                continue;
            }

            // The verification records again what is still corrupt.
            self.inner.lock().repair.damage.corrupt_ranges.retain(|other| *other != range);
            let verified = self.verify(range.start, |next| next < range.end);

            let mut inner = self.inner.lock();
            if let Err(error) = verified {
                inner.repair.damage.add(range);
                self.list_as_damaged();
                return Err(error);
            }
            inner.repair.is_unsaved = true;
        }

        let mut inner = self.inner.lock();
        if inner.repair.is_unsaved {
            self.save_damage(&mut inner);
        }
        Ok(())
    }
}
