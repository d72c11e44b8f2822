//! Adds the positions of large extents to the [`BlobIndex`] after each flush, and for files of earlier formats.

use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::batch::Batch;
use super::blob_file::{BlobFile, Record};
use super::blob_index::BlobIndex;
use super::database::Database;
use super::file_marks::FileMarks;
use super::internal_key;
use super::key::Key;
use super::location::{INDEXED_BYTES_MIN, Location};
use super::rocks::Rocks;
use super::status::Status;
use klamm_base::error::StorageError;
use klamm_base::error::explain::is_unreadable;

/// The binding has no flush listener, so the list of files is polled: often while flushes happen, rarely otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Listing the files takes at most this fraction of the time, however many there are.
const LISTING_SHARE: u32 = 50;

/// Indexes new blob files until the store closes.
pub fn run(database: &Database, status: &Status) {
    let mut indexer: Option<(Weak<Rocks>, Indexer)> = None;
    let (mut changed, mut freed) = (Instant::now(), Instant::now());
    let mut interval = BUSY_INTERVAL;
    while status.pause(interval) {
        interval = IDLE_INTERVAL;
        let Ok(rocks) = database.rocks() else { continue };
        if freed.elapsed() >= IDLE_INTERVAL {
            rocks.index().into_iter().for_each(BlobIndex::free);
            freed = Instant::now();
        }
        if status.has_failed() {
            continue;
        }
        // A reopened database may have lost marks.
        indexer.take_if(|(owner, _)| owner.as_ptr() != Arc::as_ptr(&rocks));
        let (_, indexer) = indexer.get_or_insert_with(|| (Arc::downgrade(&rocks), Indexer::default()));
        match indexer.index_new_files(&rocks, || status.is_closing()) {
            Ok(true) => changed = Instant::now(),
            Ok(false) => {}
            Err(error) => {
                klamm_base::debug!(%error, "cannot index blob files, retrying");
                continue;
            }
        }
        if changed.elapsed() < IDLE_INTERVAL {
            interval = BUSY_INTERVAL.max(indexer.listing_time * LISTING_SHARE);
        }
    }
}

#[derive(Default)]
pub(crate) struct Indexer {
    indexed: Option<FileMarks>,
    /// Version of the database in which every file is indexed.
    complete_version: Option<u64>,
    listing_time: Duration,
    /// Files with a read error, which are left to RocksDB until it is opened again.
    unreadable: HashSet<u64>,
}

impl Indexer {
    /// Indexes files, newest first, until all are done or a flush has created a newer one. Returns true if the set of
    /// files had changed.
    pub(crate) fn index_new_files(
        &mut self,
        rocks: &Rocks,
        stops: impl Fn() -> bool,
    ) -> Result<bool, StorageError> {
        let version = rocks.version();
        if self.complete_version == Some(version) {
            return Ok(false);
        }
        let began = Instant::now();
        let files = rocks.blob_files()?;
        self.listing_time = began.elapsed();
        let indexed = match &mut self.indexed {
            Some(indexed) => indexed,
            None => self.indexed.insert(FileMarks::load(rocks, internal_key::INDEXED_FILES)?),
        };
        let (mut done, mut result) = (Vec::new(), Ok(true));
        for file in files.iter().rev().filter(|file| indexed.get(file.number).is_none()) {
            if self.unreadable.contains(&file.number) {
                continue;
            }
            match index_file(rocks, file, &stops) {
                Err(error) if is_unreadable(&error) => {
                    klamm_base::warn!(file = file.number, %error, "cannot index a blob file, it is read without sendfile");
                    self.unreadable.insert(file.number);
                }
                Ok(true) => done.push(file.number),
                incomplete => result = incomplete,
            }
            if !matches!(result, Ok(true)) || began.elapsed() > IDLE_INTERVAL {
                result = result.map(|_| false);
                break;
            }
        }
        if !done.is_empty() {
            indexed.update(rocks, &done, 0, &files)?;
        }
        self.complete_version = result?.then_some(version);
        Ok(true)
    }
}

/// Indexes the live extents of a file. Returns false if it was stopped.
fn index_file(rocks: &Rocks, file: &BlobFile, stops: impl Fn() -> bool) -> Result<bool, StorageError> {
    // A file that is deleted or corrupt stays unindexed, and reads of it go through RocksDB.
    let skip = |error: io::Error| {
        let is_final = matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
        );
        if is_final { Ok(true) } else { Err(StorageError::Read(error.to_string())) }
    };
    let mut records = match file.records(rocks.path()) {
        Ok(records) => records,
        Err(error) => return skip(error),
    };
    while !stops() {
        let mut chunk = match records.chunk() {
            Ok(chunk) if chunk.is_empty() => return Ok(true),
            Ok(chunk) => chunk,
            Err(error) => return skip(error),
        };
        let mut first_offsets = HashMap::new();
        chunk.retain(|record| {
            match (record.header.value_bytes >= INDEXED_BYTES_MIN).then(|| Key::decode(&record.key)) {
                Some(Some(Key::Extent { partition, base_offset })) => {
                    let first = first_offsets.entry(partition).or_insert(base_offset);
                    *first = base_offset.min(*first);
                    true
                }
                _ => false,
            }
        });
        rocks.update(true, || {
            let mut batch = Batch::default();
            for record in &chunk {
                if let Some(location) = locate(rocks, file.number, record)? {
                    batch.put(internal_key::location(&record.key), location.encode());
                }
            }
            Ok(batch)
        })?;
        for (partition, offset) in first_offsets {
            rocks.index().into_iter().for_each(|index| index.forget(partition, offset));
        }
    }
    Ok(false)
}

/// Returns the index entry for a record, if that is the current value of its key and no newer file has it.
fn locate(rocks: &Rocks, file: u64, record: &Record) -> Result<Option<Location>, StorageError> {
    let current = rocks.get_pinned(&internal_key::location(&record.key)).and_then(|entry| match entry {
        Some(entry) => Ok(Location::decode(&entry)),
        // Formats 1 and 2 have no entries.
        None => Ok(rocks.get_pinned(&record.key)?.and_then(|value| Location::of(&record.key, &value))),
    });
    let current = match current {
        Err(StorageError::Damaged(_)) => None,
        current => current?,
    };
    let is_this_record = |current: &Location| {
        (current.bytes as usize, current.checksum) == (record.header.value_bytes, record.header.checksum)
    };
    let current = current.filter(is_this_record).filter(|current| current.file < file);
    Ok(current.map(|current| Location { file, position: record.position, ..current }))
}
