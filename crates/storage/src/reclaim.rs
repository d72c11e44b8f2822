//! Frees the space of deleted records, through RocksDB's public API only.
//!
//! 1. A commit that deletes or replaces extents records their key ranges. Compacting these ranges drops the references
//!    to blob records, and RocksDB deletes each blob file that has none left.
//! 2. Live values of files with much garbage are rewritten as ordinary puts. Compacting their keys frees the files.
//!
//! Neither step changes what a read returns, so a crash at any point only delays them.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use super::batch::{KeyRange, RocksBatch, is_extent};
use super::blob_file::{BlobFile, BlobRecord};
use super::database::ReopenableDatabase;
use super::disk_space::DiskSpace;
use super::file_marks::FileMarks;
use super::rocks::RocksDatabase;
use super::status::StoreStatus;
use super::{Durability, closed_error, internal_key, reclaim_plan};
use klamm_base::error::StorageError;
use klamm_base::error::explain::is_unreadable;

const TICK: Duration = Duration::from_secs(1);
/// Pause after a pass that compacted, so that frequent deletions are handled together. It grows with the time that the
/// compactions took, which limits them to a tenth of a core. There is no pause while the disk is nearly full.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_FACTOR: u32 = 10;
/// Interval of passes without a deletion, for garbage that automatic compactions found and for small files.
const PASS_INTERVAL: Duration = Duration::from_mins(1);
/// Pause before another attempt to rewrite the same file.
const RETRY_INTERVAL: Duration = Duration::from_hours(1);

pub(crate) struct SpaceReclaimer {
    database: Arc<ReopenableDatabase>,
    disk_space: Arc<DiskSpace>,
    status: Arc<StoreStatus>,
    /// Locked during a pass.
    state: Mutex<ReclaimState>,
    rewritten_bytes: AtomicU64,
}

#[derive(Default)]
struct ReclaimState {
    /// Time of the last attempt to rewrite a file. A file that still exists contains an unreadable value.
    attempts: HashMap<u64, Instant>,
    /// Duration of the compactions of the last round; `None` if the last pass had none.
    compaction_time: Option<Duration>,
}

impl SpaceReclaimer {
    pub fn new(
        database: Arc<ReopenableDatabase>,
        disk_space: Arc<DiskSpace>,
        status: Arc<StoreStatus>,
    ) -> Self {
        Self { database, disk_space, status, state: Mutex::default(), rewritten_bytes: AtomicU64::new(0) }
    }

    /// Size of the live values that were rewritten.
    pub fn rewritten_bytes(&self) -> u64 {
        self.rewritten_bytes.load(Ordering::Relaxed)
    }

    /// Reclaims space in the background until the store closes.
    pub fn run(&self) {
        let mut due_at = Instant::now() + TICK;
        let mut paused_until = Instant::now();
        let mut seen_rewrites = 0;
        let mut last_error = String::new();
        while self.status.sleep(TICK) {
            let Ok(rocks) = self.database.rocks() else { continue };
            let now = Instant::now();
            if self.status.has_failed() {
                due_at = now;
                continue;
            }

            let is_due = now >= due_at || rocks.rewrites() != seen_rewrites;
            let should_run = (is_due && now >= paused_until) || self.disk_space.reclaim_space().is_low;
            if !should_run {
                continue;
            }

            seen_rewrites = rocks.rewrites();
            due_at = now + PASS_INTERVAL;
            match self.pass(&rocks, SystemTime::now()) {
                Ok(()) => last_error.clear(),
                // Recovery reports a failed flush, compaction or write.
                Err(_) if self.status.is_closing() || rocks.check_running().is_err() => due_at = now,
                Err(error) if error.to_string() == last_error => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot reclaim the space of deleted records, retrying");
                    last_error = error.to_string();
                }
            }

            if let Some(time) = self.state.lock().compaction_time {
                paused_until = Instant::now() + PAUSE_MIN.max(time * PAUSE_FACTOR);
            }
        }
    }

    /// Compacts and rewrites until no worthwhile work remains. Blocks.
    pub fn pass(&self, rocks: &RocksDatabase, now: SystemTime) -> Result<(), StorageError> {
        let mut state = self.state.lock();
        let result = self.reclaim_in_rounds(&mut state, rocks, now);
        self.disk_space.reset_borrowed_and_check();
        result
    }

    fn reclaim_in_rounds(
        &self,
        state: &mut ReclaimState,
        rocks: &RocksDatabase,
        now: SystemTime,
    ) -> Result<(), StorageError> {
        state.compaction_time = None;
        // Compacting corrupt SST files would only fail again.
        if !self.database.compacts() {
            return Ok(());
        }

        let mut garbage_since = FileMarks::load(rocks, internal_key::GARBAGE_SINCE)?;
        let now_s = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        loop {
            // Read first, so that the compaction covers their deletions.
            let mut erasures = RocksBatch::default();
            for entry in
                rocks.scan(internal_key::ERASURES.to_vec(), internal_key::end(internal_key::ERASURES))
            {
                erasures.delete(entry?.0);
            }

            let began = Instant::now();
            if self.compact_dead_ranges(rocks)? {
                state.compaction_time = Some(began.elapsed());
            }

            let files = rocks.blob_files()?;
            if !erasures.is_empty() {
                // After a request to erase, all garbage counts as overdue.
                let overdue: Vec<u64> =
                    files.iter().filter(|file| file.garbage > 0).map(|file| file.number).collect();
                garbage_since.store_and_prune(rocks, &overdue, 0, &files)?;
                rocks.write(erasures, Durability::Process)?;
            }

            let is_new = |file: &&BlobFile| file.garbage > 0 && garbage_since.get(file.number).is_none();
            let with_new_garbage: Vec<u64> = files.iter().filter(is_new).map(|file| file.number).collect();
            garbage_since.store_and_prune(rocks, &with_new_garbage, now_s, &files)?;

            state.attempts.retain(|_, attempt| attempt.elapsed() < RETRY_INTERVAL);
            let mut candidates = Vec::new();
            for file in files.iter().filter(|file| !state.attempts.contains_key(&file.number)) {
                let since_s = garbage_since.get(file.number).unwrap_or(now_s);
                candidates.push((*file, Duration::from_secs(now_s.saturating_sub(since_s))));
            }

            self.disk_space.reset_borrowed_and_check();
            let chosen = reclaim_plan::choose(candidates, self.disk_space.reclaim_space());
            if chosen.is_empty() {
                return Ok(());
            }

            for file in &chosen {
                match self.rewrite(rocks, file) {
                    Err(error) if is_unreadable(&error) => {
                        tracing::warn!(file = file.number, %error, "cannot rewrite a blob file, retrying in an hour")
                    }
                    result => result?,
                }
                state.attempts.insert(file.number, Instant::now());
            }
        }
    }

    /// Compacts the recorded key ranges. Returns false if there were none.
    fn compact_dead_ranges(&self, rocks: &RocksDatabase) -> Result<bool, StorageError> {
        let mut ranges = Vec::new();
        // Deletes the records of the ranges once they are compacted.
        let mut done = RocksBatch::default();
        for entry in
            rocks.scan(internal_key::DEAD_RANGES.to_vec(), internal_key::end(internal_key::DEAD_RANGES))
        {
            let (key, value) = entry?;
            done.delete(key);
            let Some(range) = KeyRange::decode(&value) else { continue };
            if is_extent(&range.from) {
                ranges.push(KeyRange {
                    from: internal_key::location(&range.from),
                    to: internal_key::location(&range.to),
                });
            }
            ranges.push(range);
        }
        if done.is_empty() {
            return Ok(false);
        }

        rocks.flush()?;
        let tables = rocks.tables()?;
        // A compaction that runs out of space would stop all writes.
        if reclaim_plan::compaction_space(&tables, rocks.base_level()) > self.disk_space.free_bytes() {
            return Err(StorageError::Write(
                "the disk has too little free space for a compaction".to_owned(),
            ));
        }

        for range in reclaim_plan::join(ranges, tables) {
            self.check_open()?;
            rocks.compact(&range)?;
        }
        rocks.write(done, Durability::Process)?;
        Ok(true)
    }

    /// Rewrites the live values of a file, and marks all its keys for compaction.
    fn rewrite(&self, rocks: &RocksDatabase, file: &BlobFile) -> Result<(), StorageError> {
        let mut dead = RocksBatch::default();
        let read_error = |error: io::Error| StorageError::Read(format!("blob file {}: {error}", file.number));
        let mut records = match file.records(rocks.path()) {
            // A compaction has freed it meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            records => records.map_err(read_error)?,
        };

        loop {
            self.check_open()?;
            let chunk = match records.chunk() {
                Ok(chunk) if chunk.is_empty() => break,
                Ok(chunk) => chunk,
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) =>
                {
                    self.status.set_damage(&read_error(error).to_string());
                    break;
                }
                Err(error) => return Err(read_error(error)),
            };

            self.rewrite_records(rocks, &chunk)?;
            for record in &chunk {
                dead.mark_dead(&record.key);
            }
        }
        rocks.write(dead, Durability::Process)
    }

    /// Writes the values of these blob records again, unless they are deleted or corrupt.
    fn rewrite_records(&self, rocks: &RocksDatabase, records: &[BlobRecord]) -> Result<(), StorageError> {
        let has_only_extents = records.iter().all(|record| is_extent(&record.key));
        let mut rewritten_bytes = 0;
        rocks.update(has_only_extents, || {
            let mut batch = RocksBatch::default();
            let mut bytes = 0;
            for record in records {
                match rocks.get_pinned(&record.key) {
                    // A different value of the same size is rewritten needlessly, which is harmless.
                    Ok(Some(value)) if value.len() == record.header.value_bytes => {
                        batch.insert(&record.key, &value);
                        bytes += value.len();
                    }
                    Ok(_) | Err(StorageError::Damaged(_)) => {}
                    Err(error) => return Err(error),
                }
            }

            // This closure may run twice, and then borrows only the difference.
            self.disk_space.borrow(bytes.saturating_sub(rewritten_bytes));
            rewritten_bytes = bytes;
            Ok(batch)
        })?;

        self.rewritten_bytes.fetch_add(rewritten_bytes as u64, Ordering::Relaxed);
        Ok(())
    }

    fn check_open(&self) -> Result<(), StorageError> {
        if self.status.is_closing() { Err(closed_error()) } else { Ok(()) }
    }
}
