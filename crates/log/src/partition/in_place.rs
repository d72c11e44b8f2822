//! Reads that leave record batches in the store's files.
//!
//! They are sent from the page cache to the consumer's socket with sendfile, which costs half as much as a copy in this
//! process. klamm looks at most at their headers. The consumer compares the checksums, as it does with Apache Kafka.

use std::ops::Range;

use super::Partition;
use super::read::ReadStart;
use crate::batch_bytes::BatchHeaderFields;
use crate::budget::ReadBudget;
use crate::types::{LogRead, ReadUpTo};
use klamm_base::error::ApiError;
use klamm_base::types::Offset;
use klamm_protocol::batch::{HEADER_BYTES, stated_length};
use klamm_storage::FilePart;

/// Smaller batches are better read: a look at each header would cost more than the copy.
const BATCH_BYTES_MIN: usize = 8 << 10;
/// Distance at which an extent is checked to be in the page cache.
const PROBE_BYTES: usize = 128 << 10;

impl Partition {
    /// Finds batches as [`Self::read_memory`] does, in files that are in the page cache. The result has none in
    /// [`LogRead::batches`]. Returns `None` if any of the records have to be loaded or read.
    ///
    /// # Errors
    /// Those of [`Self::read`].
    pub fn read_in_place(
        &self,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        upto: ReadUpTo,
    ) -> Result<Option<(LogRead, Vec<FilePart>)>, ApiError> {
        let found = self.find_in_place(offset, max_bytes, at_least_one_batch, upto)?;
        Ok(found.map(|(read, parts, _)| (read, parts)))
    }

    /// Like [`Self::read_in_place`], and also returns the offset after the last batch.
    pub fn find_in_place(
        &self,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        upto: ReadUpTo,
    ) -> Result<Option<(LogRead, Vec<FilePart>, Offset)>, ApiError> {
        self.find_in_place_within(offset, ReadBudget::new(max_bytes, at_least_one_batch), upto)
    }

    /// Like [`Self::find_in_place`], with a limit for the first batch too.
    pub fn find_in_place_within(
        &self,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
    ) -> Result<Option<(LogRead, Vec<FilePart>, Offset)>, ApiError> {
        let ReadStart { mut read, end, version } = self.begin_read(offset, upto)?;

        let mut walk = InPlaceCursor { offset, end, budget };
        let mut parts = Vec::new();
        while !walk.is_over() {
            let Some((offsets, extent)) = self.shared.store.locate_extent(self.id(), walk.offset) else {
                break;
            };
            let chosen =
                if walk.take_whole(offsets, &extent) { 0..extent.len() } else { walk.choose(&extent) };
            if chosen.is_empty() {
                break;
            }
            parts.push(extent.slice(chosen));
        }
        // Short reads would add up: some partitions of a lagging consumer would fall behind the others, and into retention.
        if !walk.is_over() {
            return Ok(None);
        }

        if read.aborted.is_some() {
            read.aborted = Some(self.aborted_between(offset, walk.offset)?);
        }

        // The records may have been deleted, moved or rewritten meanwhile.
        if self.is_remote(offset) || self.check_still_readable(offset)? != version {
            return Ok(None);
        }
        Ok(Some((read, parts, walk.offset)))
    }
}

/// Position of a read that selects batches by their headers.
struct InPlaceCursor {
    /// Offset after the last chosen batch.
    offset: Offset,
    /// Offset from which on nothing is chosen.
    end: Offset,
    budget: ReadBudget,
}

impl InPlaceCursor {
    fn is_over(&self) -> bool {
        self.offset >= self.end || self.budget.is_spent()
    }

    /// Takes an extent without a look at its batches, if all of them are requested, fit and are in the page cache.
    fn take_whole(&mut self, offsets: Range<Offset>, extent: &FilePart) -> bool {
        let is_requested = offsets.start == self.offset && offsets.end <= self.end;
        if !is_requested || !self.budget.has_capacity_for(extent.len()) {
            return false;
        }
        if !(0..extent.len()).rev().step_by(PROBE_BYTES).all(|position| is_cached(extent, position)) {
            return false;
        }

        self.budget.take(extent.len());
        self.offset = offsets.end;
        true
    }

    /// Chooses the batches of an extent that hold or follow the offset and end before the end, as far as they fit.
    fn choose(&mut self, extent: &FilePart) -> Range<usize> {
        let mut chosen = 0..0;
        let mut position = 0;
        let mut header = [0; HEADER_BYTES];

        while !self.is_over() && extent.peek(position, &mut header) {
            // An ordinary read reports the damage.
            let Ok(Some(length)) = stated_length(&header) else { break };
            let last_offset = BatchHeaderFields::of(&header).last_offset;
            // The kernel evicts pages individually.
            if length < BATCH_BYTES_MIN || !is_cached(extent, position + length - 1) {
                break;
            }

            if last_offset >= self.offset {
                if last_offset >= self.end || !self.budget.take(length) {
                    self.end = self.offset;
                    break;
                }

                if chosen.is_empty() {
                    chosen.start = position;
                }
                chosen.end = position + length;
                self.offset = last_offset + 1;
            }
            position += length;
        }
        chosen
    }
}

/// True if this byte of an extent is in the page cache.
fn is_cached(extent: &FilePart, position: usize) -> bool {
    extent.peek(position, &mut [0])
}
