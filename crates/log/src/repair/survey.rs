//! Finds the holes of a log by reading it. An unreadable SST block hides its keys, so a search has to find their bounds.

use std::ops::Range;

use super::Flaws;
use crate::partition::Partition;
use crate::read::Header;
use klamm_base::error::StorageError;
use klamm_base::error::explain::is_unreadable;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, Offset, PartitionId};
use klamm_protocol::batch::batch_length;
use klamm_storage::{Extents, Reader};

/// Reads of a log's stored extents that bypass the caches of records.
pub(super) struct Survey {
    pub reader: Reader,
    id: PartitionId,
    pub offsets: Range<Offset>,
    pub truncations: u32,
}

/// True for corruption and for a bad sector.
fn is_damage(error: &StorageError) -> bool {
    matches!(error, StorageError::Damaged(_)) || is_unreadable(error)
}

/// Returns the offsets of the next extent that ends after `offset`.
fn next_after(extents: &mut Extents<'_>, offset: Offset) -> Result<Option<Range<Offset>>, StorageError> {
    while let Some((base, mut rest)) = extents.next_extent()? {
        let mut end = base;
        while !rest.is_empty() {
            let Ok(Some(length)) = batch_length(rest) else {
                return Err(StorageError::Damaged("invalid batch".to_owned()));
            };
            end = Header::of(rest).last_offset.saturating_add(1);
            rest = &rest[length..];
        }
        if end > offset {
            return Ok(Some(base..end));
        }
    }
    Ok(None)
}

impl Survey {
    pub fn of(log: &Partition) -> Result<Self, StorageError> {
        let reader = log.shared.store.reader()?;
        let inner = log.inner.lock();
        let offsets = inner.local_start..inner.stored_end;
        Ok(Self { reader, id: log.id(), offsets, truncations: inner.truncations })
    }

    pub fn extents(&self, offset: Offset) -> Extents<'_> {
        self.reader.extents(self.id, offset).unreported()
    }

    /// Returns the offsets of the extent with which a read at `offset` starts.
    pub fn extent_at(&self, offset: Offset) -> Result<Option<Range<Offset>>, StorageError> {
        next_after(&mut self.extents(offset), offset)
    }

    fn is_in_hole(&self, offset: Offset) -> Result<bool, StorageError> {
        match self.offsets.contains(&offset).then(|| self.extent_at(offset)) {
            Some(Err(error)) if is_damage(&error) => Ok(true),
            Some(Err(error)) => Err(error),
            Some(Ok(_)) | None => Ok(false),
        }
    }

    /// Returns the last offset of a hole in the direction of `step`. Holes that are close may be taken for one.
    fn edge(&self, mut inside: Offset, mut step: i64) -> Result<Offset, StorageError> {
        while self.is_in_hole(inside.saturating_add(step))? {
            (inside, step) = (inside + step, step.saturating_mul(2));
        }
        while step.abs() > 1 {
            step /= 2;
            if self.is_in_hole(inside.saturating_add(step))? {
                inside += step;
            }
        }
        Ok(inside)
    }
}

impl Partition {
    /// Verifies extents from an offset on, for as long as `goes_on` accepts the next offset, and records the holes.
    /// Returns that offset; `None` at the end of the log. Blocks.
    #[doc(hidden)]
    pub fn verify(
        &self,
        from: Offset,
        mut goes_on: impl FnMut(Offset) -> bool,
    ) -> Result<Option<Offset>, StorageError> {
        let survey = Survey::of(self)?;
        let (mut next, mut extents) = (from.max(survey.offsets.start), None);
        while next < survey.offsets.end {
            next = match next_after(extents.get_or_insert_with(|| survey.extents(next)), next) {
                Ok(None) => break,
                Ok(Some(offsets)) => offsets.end,
                Err(error) if is_damage(&error) => {
                    extents = None;
                    self.record_hole(&survey, next, &error)?
                }
                Err(error) => return Err(error),
            };
            if !goes_on(next) {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }

    /// Records the hole around an offset, unless a second read succeeds. Returns the offset at which to continue.
    fn record_hole(&self, survey: &Survey, at: Offset, error: &StorageError) -> Result<Offset, StorageError> {
        if let Some(known) = self.inner.lock().condition.flaws.hole_at(at) {
            return Ok(known.end);
        }
        if !survey.is_in_hole(at)? {
            return Ok(at + 1);
        }
        let hole = survey.edge(at, -1)?..survey.edge(at, 1)? + 1;
        let mut inner = self.inner.lock();
        if inner.truncations == survey.truncations {
            inner.condition.flaws.add(hole.clone());
            self.report_holes(&inner.condition.flaws, &error.to_string());
            self.save_flaws(&mut inner);
        }
        Ok(hole.end)
    }

    pub(super) fn report_holes(&self, flaws: &Flaws, cause: &str) {
        let (partition, offsets) = (self.name(), flaws.offsets().to_string());
        let effect = if self.topic_id() == CLUSTER_METADATA_TOPIC_ID {
            "a snapshot replaces them once they are applied, and this node leaves the quorum's leadership to others until then"
        } else {
            "they are repaired if another replica has them, and nothing is deleted otherwise"
        };
        klamm_base::error!(partition, offsets, cause, effect, "records are damaged");
    }

    /// Forgets the holes that were filled or deleted, or that the disk can read again. Blocks.
    #[doc(hidden)]
    pub fn review_holes(&self) -> Result<(), StorageError> {
        for hole in self.flaws().holes {
            let survey = Survey::of(self)?;
            let is_whole = survey.is_in_hole(hole.start)? && survey.is_in_hole(hole.end - 1)?;
            drop(survey);
            if !is_whole {
                self.inner.lock().condition.flaws.holes.retain(|other| *other != hole);
                let verified = self.verify(hole.start, |next| next < hole.end);
                let mut inner = self.inner.lock();
                if verified.is_err() {
                    inner.condition.flaws.add(hole);
                    self.list_as_flawed();
                }
                verified?;
                inner.condition.is_unsaved = true;
            }
        }
        let mut inner = self.inner.lock();
        if inner.condition.is_unsaved {
            self.save_flaws(&mut inner);
        }
        Ok(())
    }
}
