//! Trimming: the physical removal of the extents, segments and index entries below the local start.
//!
//! It is a small write of range deletions, after which the store frees the space in the background. Usually it is part
//! of the write that moves the log start. If other work has the [lease](crate::owner), it follows when that ends. It
//! catches up after a restart or a failed write, and at the next retention check after a read error.

use super::Partition;
use super::inner::PartitionInner;
use crate::batch_bytes::ends_below;
use crate::state::decode_time_index_offset;
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, TimestampMs};
use klamm_storage::{Durability, KeyPrefix, StoreKey, WriteBatch};

impl Partition {
    /// Trims the log in a write of its own, if that is needed and possible.
    pub(crate) fn catch_up_trimming(&self, inner: &mut PartitionInner) {
        let mut ops = WriteBatch::new();
        self.trim(inner, &mut ops);
        if !ops.is_empty() {
            drop(self.shared.store.commit(ops, Durability::Process));
        }
    }

    /// Trims the log unless other work has the lease. The caller queues `ops` before it releases the lock.
    pub(crate) fn trim(&self, inner: &mut PartitionInner, ops: &mut WriteBatch) {
        if inner.lease_holder.work().is_some() || !inner.needs_trimming() || !self.accepts_changes(inner) {
            return;
        }

        let partition = self.id();
        let start = inner.local_start;
        match self.trim_extents(inner, ops) {
            Ok(()) => inner.trimmed_to = start,
            Err(error) => {
                tracing::error!(partition = self.name(), %error, "cannot free the space of deleted records yet");
            }
        }

        for segment in inner.closed.drain(..inner.deleted_segments()) {
            ops.delete(&StoreKey::Segment { partition, base_offset: segment.base_offset });
        }
        inner.producers.transactions.trim_aborted(partition, start, ops);
    }

    /// Deletes the extents below the local start, and their entries in the time index.
    fn trim_extents(&self, inner: &PartitionInner, ops: &mut WriteBatch) -> Result<(), StorageError> {
        let Some(first_kept) = self.first_kept_key(inner)? else { return Ok(()) };
        let extent = |base_offset| StoreKey::Extent { partition: self.id(), base_offset };
        ops.delete_range(&extent(0), &extent(first_kept));
        self.trim_time_index(first_kept, ops)
    }

    /// Returns the base offset below which extents have only deleted records; `None` if there are no such extents. Only
    /// the extents themselves can tell, because the writer joins appends.
    fn first_kept_key(&self, inner: &PartitionInner) -> Result<Option<Offset>, StorageError> {
        let start = inner.local_start;
        // Avoids a search that would pass the deleted extents of all earlier partitions.
        if start >= inner.log_end {
            return Ok(Some(start));
        }

        Ok(match self.shared.store.reader()?.extents(self.id(), start).next_extent()? {
            Some((base, batches)) if base < start && ends_below(batches, start) => Some(base + 1),
            Some((base, _)) if base <= start => Some(base),
            Some(_) | None => None,
        })
    }

    /// Deletes the entries of deleted extents except the last one, which records the largest timestamp before
    /// the remaining records.
    fn trim_time_index(&self, first_kept: Offset, ops: &mut WriteBatch) -> Result<(), StorageError> {
        let partition = self.id();
        let prefix = KeyPrefix::TimeIndexOf { partition };

        let mut last_below = None;
        for entry in self.shared.store.reader()?.scan(&prefix) {
            let (key, value) = entry?;
            if decode_time_index_offset(&value)? >= first_kept {
                break;
            }
            last_below = Some(key);
        }

        if let Some(last) = last_below {
            ops.delete_range(&StoreKey::TimeIndex { partition, timestamp: TimestampMs::MIN }, &last);
        }
        Ok(())
    }
}
