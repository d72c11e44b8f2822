//! One-time crash recovery for directories in format 1 or 2. The only code that moves RocksDB's files.
//!
//! Format 2 used RocksDB's experimental blob direct write. Its WAL refers to values in blob files that the MANIFEST
//! does not list yet, and RocksDB would delete those files. So the WAL and all unlisted files are moved to the
//! quarantine, and the writes are replayed from there as ordinary commits.
//!
//! If format 2's own recovery was interrupted, or listed a blob file twice, RocksDB's garbage accounting is wrong and
//! compaction could delete live files. Then the whole database is moved, and its contents are copied to a new one.
//!
//! No data is deleted. Every step is idempotent, so the next startup completes an interrupted recovery.

pub(crate) mod encoding;
pub(crate) mod log_file;
mod manifest;
#[cfg(test)]
mod tests;
mod wal;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use indicatif::HumanBytes;
use rocksdb::{DB, Direction, IteratorMode};

use super::batch::RocksBatch;
use super::commits::AcknowledgedCommits;
use super::directory;
use super::key::StoreKey;
use super::opening::{self, open_error};
use super::quarantine::{self, sync};
use super::rocks::RocksDatabase;
use super::{Durability, blob_file, internal_key, options};
use klamm_base::error::StorageError;
use klamm_base::error::explain::unusable;
use klamm_base::meta_properties::{MetaProperties, store_path};
use klamm_base::platform::{boot_id, volume};
use manifest::RocksManifest;
use wal::{ReplayEnd, WalReader};

/// Folder in the quarantine during the recovery, and its name afterwards.
const PENDING: &str = "upgrade-in-progress";
const DONE: &str = "upgrade";
/// Marker files in that folder. `REBUILD`: the whole database must be copied. `MOVED`: all files have been moved; it
/// contains the number of the first WAL file to replay.
const REBUILD: &str = "REBUILD";
const MOVED: &str = "MOVED";
/// Files of format 2's recovery: the blob files that it was adding, and the name of its new MANIFEST.
const ADOPTING: &str = "ADOPTING";
const NEXT: &str = "CURRENT.next";
/// File in which format 2 cached the positions of recent extents.
const PLACES: &str = "PLACES";
/// Size of the batches in which a database is copied.
const COPY_BYTES: usize = 2 << 20;

/// True if a recovery was interrupted. The store may lack any of its files then.
pub(crate) fn is_pending(directory: &Path) -> io::Result<bool> {
    quarantine::path(directory).join(PENDING).try_exists()
}

/// Recovers a locked directory if it has an earlier format and was not shut down cleanly.
pub fn recover(directory: &Path, properties: &MetaProperties) -> Result<(), StorageError> {
    let failed = |error| file_error(directory, &error);
    if !is_pending(directory).map_err(failed)? {
        if directory::has_current_format(directory).map_err(failed)? {
            return Ok(());
        }

        // Either file may be the wrong one, and a wrong guess would lose data.
        if AcknowledgedCommits::read(directory).map_err(failed)?.is_some_and(|last| last.written > 0) {
            let problem = "has an earlier format in meta.properties, but the file last-commit of format 3: if you \
                           restored an older backup into it, delete last-commit; otherwise set klamm.format=3";
            return Err(StorageError::Mismatch {
                directory: directory.to_owned(),
                problem: problem.to_owned(),
            });
        }

        let bytes = bytes_to_recover(&store_path(directory)).map_err(failed)?;
        // Only a cache, which the blob index replaces.
        let _ = fs::remove_file(store_path(directory).join(PLACES));
        let Some(bytes) = bytes else { return Ok(()) };
        check_space(directory, bytes + bytes.min(options::WAL_BYTES))?;
    }

    tracing::info!("upgrading a data directory of an earlier format that was not shut down gracefully");
    let folder = quarantine::create(directory, PENDING).map_err(failed)?;
    // An earlier klamm would mistake the half-moved store for a complete one.
    directory::upgrade(directory, properties).map_err(failed)?;
    if !folder.join(MOVED).try_exists().map_err(failed)? {
        move_files(&store_path(directory), &folder).map_err(failed)?;
    }

    opening::create_wal(directory)?;
    // A compaction could delete a blob file that the old WAL refers to.
    let rocks = RocksDatabase::open(directory, false, None)?;
    if folder.join(REBUILD).try_exists().map_err(failed)? {
        repair(&folder).map_err(failed)?;
        copy(directory, &folder, &rocks)?;
    }
    replay(directory, &folder, &rocks)?;
    rocks.finish()?;

    let done = free_name(&quarantine::path(directory)).map_err(failed)?;
    fs::rename(&folder, &done).and_then(|()| sync(&quarantine::path(directory))).map_err(failed)?;

    let mut batch = RocksBatch::default();
    batch.delete(internal_key::UPGRADE_COPIED);
    batch.delete(internal_key::UPGRADE_REPLAYED);
    rocks.write(batch, Durability::Process)?;
    tracing::info!(folder = %done.display(), "recovered; the old files in this directory are no longer used");
    Ok(())
}

/// Returns the size of the files that must be rewritten; `None` if the store was shut down gracefully.
fn bytes_to_recover(store: &Path) -> io::Result<Option<u64>> {
    if !store.join(manifest::CURRENT).try_exists()? {
        return Ok(None);
    }

    let manifest = RocksManifest::read(store)?;
    let is_recovering = store.join(ADOPTING).try_exists()? || store.join(NEXT).try_exists()?;
    let files = if is_recovering || manifest.has_duplicates() {
        entries(store)?
    } else {
        unlisted(store, &manifest)?
    };

    let mut bytes = None;
    for file in files {
        if let Some(number) = number_of(&file, "log")
            && wal::is_empty(&file, number)?
        {
            continue;
        }
        *bytes.get_or_insert(0) += fs::metadata(file)?.len();
    }
    Ok(bytes)
}

/// Refuses to begin a recovery that cannot finish, while the earlier klamm can still open the directory.
fn check_space(directory: &Path, needed: u64) -> Result<(), StorageError> {
    let free = volume(directory).map_err(|error| unusable(directory, &error))?.free_bytes;
    if free >= needed {
        return Ok(());
    }
    Err(StorageError::Unusable {
        path: directory.to_owned(),
        error: format!(
            "its upgrade after a crash needs {}, and {} are free",
            HumanBytes(needed),
            HumanBytes(free)
        ),
        cure: "free space on the disk; nothing was changed".to_owned(),
    })
}

/// Lists the WAL files that are not flushed, and the data files that the MANIFEST does not have.
fn unlisted(store: &Path, manifest: &RocksManifest) -> io::Result<Vec<PathBuf>> {
    let is_unlisted = |file: &PathBuf| {
        number_of(file, "log").is_some_and(|number| number >= manifest.first_wal)
            || ["blob", "sst"]
                .iter()
                .any(|kind| number_of(file, kind).is_some_and(|number| !manifest.has(number)))
            || wal::COPIES.iter().chain(&["incomplete"]).any(|kind| number_of(file, kind).is_some())
    };
    Ok(entries(store)?.into_iter().filter(is_unlisted).collect())
}

/// Moves the files that RocksDB must not see from the store to the folder, and then writes the marker [`MOVED`].
fn move_files(store: &Path, folder: &Path) -> io::Result<()> {
    let mut files = Vec::new();
    if !folder.join(REBUILD).try_exists()? {
        let is_adopting = store.join(ADOPTING).try_exists()?;
        if !is_adopting && store.join(NEXT).try_exists()? {
            // Format 2 committed its new MANIFEST by removing the list, and only this step was left.
            fs::rename(store.join(NEXT), store.join(manifest::CURRENT))?;
            sync(store)?;
        }
        let manifest = RocksManifest::read(store)?;
        if is_adopting || manifest.has_duplicates() {
            replace(folder, REBUILD, &[])?;
        }
        files = unlisted(store, &manifest)?;
    }

    if folder.join(REBUILD).try_exists()? {
        files = entries(store)?;
    }
    for file in files {
        fs::rename(&file, folder.join(file.file_name().unwrap_or_default()))?;
    }

    sync(folder)?;
    sync(store)?;
    let manifest = RocksManifest::read(if folder.join(REBUILD).try_exists()? { folder } else { store })?;
    replace(folder, MOVED, format!("{}\n", manifest.first_wal).as_bytes())
}

/// Makes the moved database readable: finishes the blob files that were being added, and lists each file once.
fn repair(folder: &Path) -> io::Result<()> {
    let list = match fs::read_to_string(folder.join(ADOPTING)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        list => list?,
    };

    let mut adopted = Vec::new();
    // A line is incomplete only if the kill came before any SST file referred to its file.
    for line in list.lines() {
        let numbers: Vec<u64> = line.split(' ').filter_map(|word| word.parse().ok()).collect();
        let [number, count, bytes, _end] = numbers[..] else { continue };
        match File::options().append(true).open(blob_file::path(folder, number)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            // RocksDB looks for the footer at the end of the file, so a second one is harmless.
            file => file?.write_all(&encoding::blob_footer(count))?,
        }
        adopted.push([number, count, bytes]);
    }
    RocksManifest::read(folder)?.write_repaired(folder, &adopted)
}

/// Copies the flushed contents of the moved database.
fn copy(directory: &Path, folder: &Path, rocks: &RocksDatabase) -> Result<(), StorageError> {
    let failed = |error| open_error(directory, &error);
    let no_wal = folder.join("no-wal");
    fs::create_dir_all(&no_wal).map_err(|error| unusable(&no_wal, &error))?;
    let mut options = options::on_disk(false).map_err(failed)?;
    options.set_wal_dir(no_wal);
    let old = DB::open_for_read_only(&options, folder, false).map_err(failed)?;

    let mut batch = RocksBatch::default();
    let resume_at = match rocks.get(internal_key::UPGRADE_COPIED)? {
        Some(last_copied) => [&last_copied[..], &[0]].concat(),
        None => Vec::new(),
    };
    for entry in old.iterator(IteratorMode::From(&resume_at, Direction::Forward)) {
        let (key, value) = entry.map_err(failed)?;
        batch.insert(&key, &value);
        batch.insert(internal_key::UPGRADE_COPIED, &key);
        if batch.bytes() >= COPY_BYTES {
            rocks.write(std::mem::take(&mut batch), Durability::Process)?;
        }
    }
    rocks.write(batch, Durability::Process)
}

/// Replays the old WAL up to the first write that is incomplete or corrupt.
fn replay(directory: &Path, folder: &Path, rocks: &RocksDatabase) -> Result<(), StorageError> {
    let failed = |error| file_error(directory, &error);
    let first_wal = fs::read_to_string(folder.join(MOVED)).map_err(failed)?.trim().parse();
    let first_wal = first_wal.map_err(|_| failed(invalid(format!("{MOVED} is corrupt"))))?;
    let mut wal = WalReader::open(folder, &store_path(directory), first_wal).map_err(failed)?;

    // Replaying a batch twice would be correct, but each attempt would use more disk space.
    let replayed = rocks.get(internal_key::UPGRADE_REPLAYED)?;
    let replayed = replayed.and_then(|count| count.first_chunk().copied()).map_or(0, u64::from_be_bytes);
    let mut count = 0_u64;
    let end = loop {
        count += 1;
        match wal.next().map_err(failed)? {
            Ok(_) if count <= replayed => {}
            Ok(mut batch) => {
                batch.insert(internal_key::UPGRADE_REPLAYED, &count.to_be_bytes());
                rocks.write(batch, Durability::Process)?;
            }
            Err(end) => break end,
        }
    };

    let stored_boot_id = rocks.get(&StoreKey::BootId.encode())?;
    let is_same_boot = stored_boot_id.is_some_and(|stored| stored.starts_with(&boot_id()));
    if let ReplayEnd::Corrupt(cause) = &end {
        tracing::error!(
            cause,
            quarantine = %quarantine::path(directory).display(),
            "acknowledged writes are missing because of corruption or a power loss: continuing from the last \
             consistent state as after an unclean shutdown"
        );
        // The log is buffered, and a finished upgrade does not report again.
        klamm_base::process::output::flush();
    }
    // These formats do not record the last acknowledged write, so a corrupt one at the very end would go unnoticed.
    rocks.mark_unclean(is_same_boot && end != ReplayEnd::Reached)
}

/// Writes a file atomically and durably.
fn replace(directory: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = directory.join("incomplete-file");
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(temporary, directory.join(name))?;
    sync(directory)
}

/// Returns a name for the finished folder that an earlier upgrade has not used.
fn free_name(quarantine: &Path) -> io::Result<PathBuf> {
    let name = |count: u32| quarantine.join(format!("{DONE}-{count}"));
    let mut count = 1;
    while name(count).try_exists()? {
        count += 1;
    }
    Ok(name(count))
}

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
}

/// Returns the number in the name of a file with this extension.
fn number_of(file: &Path, extension: &str) -> Option<u64> {
    if file.extension()? != extension {
        return None;
    }
    file.file_stem()?.to_str()?.parse().ok()
}

/// Finds the files with this extension by their numbers.
fn numbered(directory: &Path, extension: &str) -> io::Result<BTreeMap<u64, PathBuf>> {
    Ok(entries(directory)?
        .into_iter()
        .filter_map(|file| Some((number_of(&file, extension)?, file)))
        .collect())
}

fn invalid(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}

fn file_error(directory: &Path, error: &io::Error) -> StorageError {
    if [io::ErrorKind::InvalidData, io::ErrorKind::NotFound].contains(&error.kind()) {
        return opening::damaged(directory, &error.to_string());
    }
    unusable(directory, error)
}
