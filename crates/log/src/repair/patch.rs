//! Fills a hole in place. Any replica can contribute, even one that is out of sync or damaged elsewhere: batches with
//! the same offset and leader epoch are the same. Nothing that is derived from the records changes.
//!
//! Replicas compact independently, and a mix of their results can revive a deleted key or an aborted record. So a patch
//! must have a record at every offset, and so must the rest of a compacted log.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::survey::Survey;
use crate::epochs::Epochs;
use crate::manager::LogManager;
use crate::owner::{Version, Work};
use crate::partition::Partition;
use crate::removal::Reason;
use crate::transactions::Marker;
use klamm_base::error::StorageError;
use klamm_base::types::Offset;
use klamm_protocol::batch::BatchView;
use klamm_storage::{Key, Ops, Purpose};

/// A patch is one write. This is the size of two blob files.
const PATCH_BYTES_MAX: usize = 64 << 20;
const EXTENT_BYTES: usize = 1 << 20;

/// The batches for a hole, as far as they are collected.
pub struct Patch {
    log: Arc<Partition>,
    hole: Range<Offset>,
    /// True if the hole is at the start of the log, which may be inside a batch.
    is_at_start: bool,
    version: Version,
    epochs: Epochs,
    batches: Vec<BatchView>,
    bytes: usize,
}

fn is_whole(batch: &BatchView) -> bool {
    batch.record_count() > 0 && batch.record_count() - 1 == batch.last_offset_delta()
}

impl Patch {
    /// Returns `None` if the cleaner has been at the hole.
    pub fn begin(log: &Arc<Partition>, hole: Range<Offset>) -> Option<Self> {
        let inner = log.inner.lock();
        (inner.cleaned_to <= Some(hole.start)).then(|| Self {
            log: Arc::clone(log),
            is_at_start: hole.start <= inner.local_start,
            hole,
            version: inner.version(),
            epochs: inner.epochs.clone(),
            batches: Vec::new(),
            bytes: 0,
        })
    }

    /// Returns the next offset that it needs; `None` if it is complete.
    pub fn wanted(&self) -> Option<Offset> {
        let next = self.batches.last().map_or(self.hole.start, |last| last.last_offset() + 1);
        (next < self.hole.end).then_some(next)
    }

    /// Takes those of a replica's batches that continue it. Returns true if there was one.
    pub fn add(&mut self, batches: &Bytes) -> bool {
        let before = self.batches.len();
        for batch in BatchView::all(batches).map_while(Result::ok) {
            let Some(next) = self.wanted().filter(|_| self.bytes < PATCH_BYTES_MAX) else { break };
            let may_overlap = self.is_at_start && self.batches.is_empty();
            let fits = (batch.base_offset() == next
                || may_overlap && (0..next).contains(&batch.base_offset()))
                && (next..self.hole.end).contains(&batch.last_offset())
                && self.epochs.at(next) == Some(batch.leader_epoch());
            if fits && is_whole(&batch) && batch.crc_matches() {
                self.bytes += batch.len();
                self.batches.push(batch);
            }
        }
        self.batches.len() > before
    }

    /// Takes the log's own batches, as a hole may enclose readable ones. Blocks.
    pub fn add_own(&mut self) -> Result<(), StorageError> {
        let survey = Survey::of(&self.log)?;
        while let Some(next) = self.wanted()
            && let Ok(Some((_, extent))) = survey.extents(next).next_extent()
            && self.add(&Bytes::copy_from_slice(extent))
        {}
        Ok(())
    }

    /// Writes a complete patch. Returns false if it cannot heal the log, which then needs a replacement. Blocks.
    pub fn apply(self, logs: &LogManager) -> Result<bool, StorageError> {
        let log = &self.log;
        let changed = || StorageError::Write("the log has changed during its repair".to_owned());
        log.shared.store.refusal(Purpose::State).map_or(Ok(()), Err)?;
        let (turn, is_compacted) = {
            let mut inner = log.inner.lock();
            let is_same = inner.version() == self.version && inner.local_start <= self.hole.start;
            let turn = is_same.then(|| log.take_turn(&mut inner, Work::Cleaning)).flatten();
            (turn, inner.cleaned_to.is_some() || log.config_now().1.compacts)
        };
        let turn = Arc::new(turn.ok_or_else(changed)?);
        log.flush()?;
        let survey = Survey::of(log)?;
        if self.wanted().is_some()
            || !self.is_aligned(&survey)
            || is_compacted && !self.is_rest_whole(&survey)?
        {
            return Ok(false);
        }
        drop(survey);
        let ops = self.changes();
        let stored = turn.lock().map(|mut inner| turn.commit(&mut inner, ops)).ok_or_else(changed)?;
        stored.blocking_recv().map_err(|_| changed())??;
        logs.cleaner.retry(log.id());
        // New values do not hide an SST block from every read.
        let survey = Survey::of(log)?;
        Ok([self.hole.start, self.hole.end - 1].iter().all(|offset| survey.extent_at(*offset).is_ok()))
    }

    /// True if the hole consists of whole extents.
    fn is_aligned(&self, survey: &Survey) -> bool {
        let Range { start, end } = self.hole;
        let at = |offset| survey.extent_at(offset).ok().flatten();
        (self.is_at_start || at(start - 1).is_some_and(|before| before.end == start))
            && (end == survey.offsets.end || at(end).is_some_and(|after| after.start == end))
    }

    /// True if the log lacks no record after the hole, and no aborted transaction from the hole on. A replica that has
    /// copied a compacted log lacks them without a cleaning of its own.
    fn is_rest_whole(&self, survey: &Survey) -> Result<bool, StorageError> {
        let is_indexed = |batch: &BatchView| {
            let key = Key::AbortedTransaction { partition: self.log.id(), last_offset: batch.last_offset() };
            let aborts = batch.is_control() && Marker::of(batch).is_some_and(|marker| !marker.is_commit);
            !aborts || matches!(survey.reader.get(&key), Ok(Some(_)))
        };
        // The other holes have to be known.
        self.log.verify(self.hole.end, |next| next < survey.offsets.end)?;
        let (flaws, mut next) = (self.log.flaws(), self.hole.end);
        let mut extents = survey.extents(next);
        while next < survey.offsets.end {
            if let Some(other) = flaws.hole_at(next) {
                (next, extents) = (other.end, survey.extents(other.end));
                continue;
            }
            let Some((_, extent)) = extents.next_extent()? else { return Ok(false) };
            for batch in BatchView::all(&Bytes::copy_from_slice(extent)).map_while(Result::ok) {
                if batch.base_offset() != next || !is_whole(&batch) || !is_indexed(&batch) {
                    return Ok(false);
                }
                next = batch.last_offset() + 1;
            }
        }
        Ok(self.batches.iter().all(is_indexed))
    }

    fn changes(&self) -> Ops {
        let mut extents: Vec<(Offset, Vec<u8>)> = Vec::new();
        for batch in &self.batches {
            match extents.last_mut() {
                Some((_, last)) if last.len() + batch.len() <= EXTENT_BYTES => {
                    last.extend_from_slice(batch.bytes())
                }
                _ => extents.push((batch.base_offset(), batch.bytes().to_vec())),
            }
        }
        let _permit = self.log.permit(self.hole.clone(), Reason::Repaired);
        let (key, mut ops) =
            (|base_offset| Key::Extent { partition: self.log.id(), base_offset }, Ops::new());
        ops.delete_range(&key(if self.is_at_start { 0 } else { self.hole.start }), &key(self.hole.end));
        extents.into_iter().for_each(|(base_offset, extent)| ops.put(&key(base_offset), extent));
        ops
    }
}
