//! Adds the positions of large extents to the [blob index](super::blob_index) after each flush, and for files of
//! earlier formats.

use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::batch::RocksBatch;
use super::blob_file::{BlobFile, BlobRecord};
use super::database::ReopenableDatabase;
use super::file_marks::FileMarks;
use super::internal_key;
use super::key::StoreKey;
use super::location::{ExtentLocation, INDEXED_BYTES_MIN};
use super::rocks::RocksDatabase;
use super::status::StoreStatus;
use klamm_base::error::StorageError;
use klamm_base::error::explain::is_unreadable;

/// The binding has no flush listener, so the list of files is polled: often while flushes happen, rarely otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Listing the files takes at most this fraction of the time, however many there are.
const LISTING_SHARE: u32 = 50;
/// RocksDB lists only all files at once. So that the cost of a flush does not grow with the store, the next listing waits for
/// one new version of the database per this many files. Meanwhile the new files are read through RocksDB.
const FILES_PER_VERSION: u64 = 4_096;
/// Time after which any new version is listed.
const LISTING_AGE_MAX: Duration = Duration::from_mins(1);

/// Indexes new blob files until the store closes.
pub fn run(database: &ReopenableDatabase, status: &StoreStatus) {
    let mut indexer: Option<(Weak<RocksDatabase>, BlobIndexer)> = None;
    let mut changed_at = Instant::now();
    let mut freed_at = Instant::now();
    let mut interval = BUSY_INTERVAL;
    while status.sleep(interval) {
        interval = IDLE_INTERVAL;
        let Ok(rocks) = database.rocks() else { continue };
        if freed_at.elapsed() >= IDLE_INTERVAL {
            if let Some(index) = rocks.index() {
                index.free();
            }
            freed_at = Instant::now();
        }
        if status.has_failed() {
            continue;
        }

        // A reopened database may have lost marks.
        indexer.take_if(|(owner, _)| owner.as_ptr() != Arc::as_ptr(&rocks));
        let (_, indexer) = indexer.get_or_insert_with(|| (Arc::downgrade(&rocks), BlobIndexer::default()));
        match indexer.index_new_files(&rocks, || status.is_closing()) {
            Ok(true) => changed_at = Instant::now(),
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(%error, "cannot index blob files, retrying");
                continue;
            }
        }

        if changed_at.elapsed() < IDLE_INTERVAL {
            interval = BUSY_INTERVAL.max(indexer.listing_time * LISTING_SHARE);
        }
    }
}

/// Listing of the blob files in which every file is indexed.
struct IndexedListing {
    version: u64,
    files: u64,
    at: Instant,
}

impl IndexedListing {
    /// True if the files should be listed again.
    fn is_outdated(&self, version: u64, now: Instant) -> bool {
        let new_versions = version.saturating_sub(self.version);
        if new_versions == 0 {
            return false;
        }

        new_versions * FILES_PER_VERSION >= self.files || now - self.at >= LISTING_AGE_MAX
    }
}

#[derive(Default)]
pub(crate) struct BlobIndexer {
    indexed: Option<FileMarks>,
    /// `None` while known files await indexing.
    listing: Option<IndexedListing>,
    listing_time: Duration,
    /// Files with a read error, which are left to RocksDB until it is opened again.
    unreadable: HashSet<u64>,
}

impl BlobIndexer {
    /// Indexes files, newest first, until all are done or [`IDLE_INTERVAL`] has passed. Returns false if no
    /// listing was due.
    pub(crate) fn index_new_files(
        &mut self,
        rocks: &RocksDatabase,
        should_stop: impl Fn() -> bool,
    ) -> Result<bool, StorageError> {
        let version = rocks.version();
        let began = Instant::now();
        if self.listing.as_ref().is_some_and(|listing| !listing.is_outdated(version, began)) {
            return Ok(false);
        }

        let files = rocks.blob_files()?;
        self.listing_time = began.elapsed();
        let indexed = match &mut self.indexed {
            Some(indexed) => indexed,
            None => self.indexed.insert(FileMarks::load(rocks, internal_key::INDEXED_FILES)?),
        };

        let mut done = Vec::new();
        let mut is_complete = Ok(true);
        for file in files.iter().rev() {
            if indexed.get(file.number).is_some() || self.unreadable.contains(&file.number) {
                continue;
            }

            match index_file(rocks, file, &should_stop) {
                Ok(true) => done.push(file.number),
                Err(error) if is_unreadable(&error) => {
                    tracing::warn!(file = file.number, %error, "cannot index a blob file, it is read without sendfile");
                    self.unreadable.insert(file.number);
                }
                stopped_or_failed => {
                    is_complete = stopped_or_failed;
                    break;
                }
            }
            if began.elapsed() > IDLE_INTERVAL {
                is_complete = Ok(false);
                break;
            }
        }

        // Keep the progress, even after an error.
        if !done.is_empty() {
            indexed.store_and_prune(rocks, &done, 0, &files)?;
        }
        self.listing =
            is_complete?.then_some(IndexedListing { version, files: files.len() as u64, at: began });
        Ok(true)
    }
}

/// Indexes the live extents of a file. Returns false if it was stopped.
fn index_file(
    rocks: &RocksDatabase,
    file: &BlobFile,
    should_stop: impl Fn() -> bool,
) -> Result<bool, StorageError> {
    let mut records = match file.records(rocks.path()) {
        Ok(records) => records,
        Err(error) => return skip_if_permanent(&error),
    };
    while !should_stop() {
        match records.chunk() {
            Ok(chunk) if chunk.is_empty() => return Ok(true),
            Ok(chunk) => index_records(rocks, file.number, &chunk)?,
            Err(error) => return skip_if_permanent(&error),
        }
    }
    Ok(false)
}

/// A file that is deleted or corrupt counts as done. It stays unindexed, and reads of it go through RocksDB.
fn skip_if_permanent(error: &io::Error) -> Result<bool, StorageError> {
    let is_permanent = matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
    );
    if is_permanent { Ok(true) } else { Err(StorageError::Read(error.to_string())) }
}

/// Stores the positions of the large extents among these records of a blob file.
fn index_records(rocks: &RocksDatabase, file: u64, records: &[BlobRecord]) -> Result<(), StorageError> {
    let mut large_extents = Vec::new();
    let mut first_offsets = HashMap::new();
    for record in records {
        if record.header.value_bytes >= INDEXED_BYTES_MIN
            && let Some(StoreKey::Extent { partition, base_offset }) = StoreKey::decode(&record.key)
        {
            let first_offset = first_offsets.entry(partition).or_insert(base_offset);
            *first_offset = base_offset.min(*first_offset);
            large_extents.push(record);
        }
    }

    rocks.update(true, || {
        let mut batch = RocksBatch::default();
        for record in &large_extents {
            if let Some(location) = locate(rocks, file, record)? {
                batch.put(internal_key::location(&record.key), location.encode());
            }
        }
        Ok(batch)
    })?;

    if let Some(index) = rocks.index() {
        for (partition, offset) in first_offsets {
            index.forget(partition, offset);
        }
    }
    Ok(())
}

/// Returns the index entry for a record, if that is the current value of its key and no newer file has it.
fn locate(
    rocks: &RocksDatabase,
    file: u64,
    record: &BlobRecord,
) -> Result<Option<ExtentLocation>, StorageError> {
    let current = match current_location(rocks, &record.key) {
        Ok(Some(current)) => current,
        Ok(None) | Err(StorageError::Damaged(_)) => return Ok(None),
        Err(error) => return Err(error),
    };

    let is_this_record =
        current.bytes as usize == record.header.value_bytes && current.checksum == record.header.checksum;
    if !is_this_record || current.file >= file {
        return Ok(None);
    }
    Ok(Some(ExtentLocation { file, position: record.position, ..current }))
}

/// Returns the index entry of the extent that a key has now.
fn current_location(rocks: &RocksDatabase, key: &[u8]) -> Result<Option<ExtentLocation>, StorageError> {
    match rocks.get_pinned(&internal_key::location(key))? {
        Some(entry) => Ok(ExtentLocation::decode(&entry)),
        // Formats 1 and 2 have no entries.
        None => Ok(rocks.get_pinned(key)?.and_then(|value| ExtentLocation::of(key, &value))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_larger_store_is_listed_after_more_versions_or_a_minute() {
        let at = Instant::now();
        for (files, new_versions, seconds, expected) in [
            (0, 0, 0, false),
            (0, 1, 0, true),
            (4_096, 1, 0, true),
            (4_097, 1, 0, false),
            (110_000, 26, 59, false),
            (110_000, 27, 0, true),
            (110_000, 1, 60, true),
            (110_000, 0, 3_600, false),
        ] {
            let listing = IndexedListing { version: 7, files, at };
            let is_outdated = listing.is_outdated(7 + new_versions, at + Duration::from_secs(seconds));
            assert_eq!(is_outdated, expected, "{files} files, {new_versions} versions, {seconds} s");
        }
    }
}
