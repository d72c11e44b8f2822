//! What the logs need to find and repair damage: where reads of extents have failed, and notes that survive a restart.
//!
//! Notes have internal keys, which earlier releases and snapshots ignore.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::write_batch::WriteOp;
use super::{Store, WriteBatch, internal_key};
use klamm_base::error::StorageError;
use klamm_base::types::{Offset, PartitionId};

/// Failed reads: each has an offset in the unreadable extent, or in the one before it. The largest offset stands
/// for the first extent of the next log.
pub(crate) type SuspectOffsets = BTreeSet<(PartitionId, Offset)>;

impl WriteBatch {
    /// Sets or removes the note about the damage of a log.
    pub fn note_damage(&mut self, partition: PartitionId, note: Option<Bytes>) {
        self.note(internal_key::LOG_DAMAGE, partition, note);
    }

    /// Sets or removes the note about what compaction has removed from a log.
    pub fn note_gaps(&mut self, partition: PartitionId, note: Option<Bytes>) {
        self.note(internal_key::GAPS, partition, note);
    }

    fn note(&mut self, prefix: &[u8], partition: PartitionId, note: Option<Bytes>) {
        let key = [prefix, &partition.0.to_be_bytes()].concat();
        match note {
            Some(value) => self.push(value.len(), WriteOp::Put { key, value }),
            None => self.push(0, WriteOp::Delete { key }),
        }
    }

    pub fn note_scrub_position(&mut self, (partition, offset): (PartitionId, Offset)) {
        let value = [&partition.0.to_be_bytes()[..], &offset.to_be_bytes()].concat().into();
        self.push(0, WriteOp::Put { key: internal_key::SCRUB_POSITION.to_vec(), value });
    }
}

impl Store {
    /// Reads the notes of [`WriteBatch::note_damage`].
    pub fn noted_damage(&self) -> Result<Vec<(PartitionId, Bytes)>, StorageError> {
        self.notes(internal_key::LOG_DAMAGE)
    }

    /// Reads the notes of [`WriteBatch::note_gaps`].
    pub fn noted_gaps(&self) -> Result<Vec<(PartitionId, Bytes)>, StorageError> {
        self.notes(internal_key::GAPS)
    }

    fn notes(&self, prefix: &[u8]) -> Result<Vec<(PartitionId, Bytes)>, StorageError> {
        let rocks = self.shared.database.rocks()?;
        let mut notes = Vec::new();
        for entry in rocks.scan(prefix.to_vec(), internal_key::end(prefix)) {
            let (key, note) = entry?;
            let Ok(id) = key[prefix.len()..].try_into() else {
                return Err(StorageError::Damaged(format!("unknown key {key:02x?}")));
            };
            notes.push((PartitionId(u32::from_be_bytes(id)), note));
        }
        Ok(notes)
    }

    /// Reads the note of [`WriteBatch::note_scrub_position`], if there is a readable one.
    pub fn noted_scrub_position(&self) -> Option<(PartitionId, Offset)> {
        let note = self.shared.database.rocks().ok()?.get(internal_key::SCRUB_POSITION).ok()??;
        let (id, offset) = note.split_first_chunk()?;
        Some((PartitionId(u32::from_be_bytes(*id)), Offset::from_be_bytes(offset.try_into().ok()?)))
    }

    /// Waits until reads of extents have failed, and returns where. Only one task may wait.
    pub async fn suspects(&self) -> BTreeSet<(PartitionId, Offset)> {
        loop {
            let rocks = self.shared.database.rocks();
            let suspects = rocks.map(|rocks| std::mem::take(&mut *rocks.suspects.lock())).unwrap_or_default();
            if !suspects.is_empty() {
                return suspects;
            }
            self.shared.status.suspected.notified().await;
        }
    }
}
