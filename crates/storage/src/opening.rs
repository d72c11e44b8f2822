//! Opening the database: verifies that it has every acknowledged write, and records a loss before anything is served.

use std::collections::HashSet;
use std::path::Path;

use rocksdb::{DB, ErrorKind, Options, WriteOptions};

use super::commits::{self, AcknowledgedCommits, CommitFile, CommitTally, WriteLoss};
use super::directory::was_never_opened;
use super::key::StoreKey;
use super::log_check::{self, LogFileDefect};
use super::rocks::blob_files;
use super::{MemoryFileSystem, blob_file, internal_key, options, quarantine};
use klamm_base::error::StorageError;
use klamm_base::error::explain::{file_error, unusable};
use klamm_base::meta_properties::{RESTORE, store_path};
use klamm_base::process::output;

/// Database that is ready for writes.
pub(crate) struct OpenedDatabase {
    pub(crate) db: DB,
    pub acknowledged: AcknowledgedCommits,
    /// `None` if the database is in memory.
    pub(crate) commit_file: Option<CommitFile>,
}

pub(crate) fn in_memory(
    directory: &Path,
    memory: &MemoryFileSystem,
    compacts: bool,
) -> Result<OpenedDatabase, StorageError> {
    let failed = |error| open_error(directory, &error);
    let mut options = options::in_memory(memory).map_err(failed)?;
    options.set_disable_auto_compactions(!compacts);
    let db = DB::open(&options, store_path(directory)).map_err(failed)?;
    let last = last_commit(directory, &db)?;
    Ok(OpenedDatabase {
        db,
        acknowledged: AcknowledgedCommits { written: last, synced: last, boot: 0 },
        commit_file: None,
    })
}

/// Opens the database with options that `change` adjusts. Reports and records a loss of acknowledged writes.
pub(crate) fn on_disk(
    directory: &Path,
    change: impl FnOnce(&mut Options),
) -> Result<OpenedDatabase, StorageError> {
    if !options::HAS_FAST_CHECKSUMS {
        tracing::warn!(
            "built without CRC32C instructions, checksums are slow: build with RUSTFLAGS=-Ctarget-cpu=native"
        );
    }
    if !klamm_base::platform::FSYNC_FLUSHES_DRIVE && !options::has_full_fsync(&options::CXX_FLAGS) {
        return Err(StorageError::Unusable {
            path: directory.to_owned(),
            error: "klamm was built without F_FULLFSYNC, so a power loss could lose flushed records"
                .to_owned(),
            cure: "build it with CXXFLAGS=-DHAVE_FULLFSYNC".to_owned(),
        });
    }

    let path = store_path(directory);
    let failed = |error| open_error(directory, &error);
    let commit_error = |error| unusable(&commits::path(directory), &error);
    if was_never_opened(&path).map_err(|error| unusable(&path, &error))? {
        create_wal(directory)?;
    }

    let mut options = options::on_disk(true).map_err(failed)?;
    change(&mut options);

    let expected = AcknowledgedCommits::read(directory).map_err(commit_error)?;
    if path.join("CURRENT").try_exists().map_err(|error| unusable(&path, &error))? {
        inspect(directory, &options, expected)?;
    }

    let db = DB::open(&options, &path).map_err(failed)?;
    let recovered = AcknowledgedCommits::recovered(last_commit(directory, &db)?);
    let loss = expected.and_then(|expected| expected.loss(recovered));
    let is_unknown = expected.is_none() && recovered.written > 0;
    if let Some(loss) = loss
        && let Some(expected) = expected
    {
        report_loss(directory, loss, expected.written - recovered.written);
    } else if is_unknown {
        let file = commits::path(directory);
        tracing::warn!(file = %file.display(), "file is missing or corrupt, assuming an unclean shutdown");
    }
    if loss.is_some() || is_unknown {
        // The log is buffered: a kill after the evidence is overwritten would lose the report for good.
        output::flush();
        mark_unclean(&db, loss == Some(WriteLoss::Synced))?;
    }

    // Only now may the evidence of a loss be overwritten.
    let commit_file = CommitFile::open(directory).map_err(commit_error)?;
    commit_file.write(recovered).map_err(commit_error)?;
    if loss.is_some() {
        commit_file.sync().map_err(commit_error)?;
    }
    Ok(OpenedDatabase { db, acknowledged: recovered, commit_file: Some(commit_file) })
}

/// Creates the first WAL file of a database that has none, as WAL verification requires one.
pub(crate) fn create_wal(directory: &Path) -> Result<(), StorageError> {
    let opened = options::on_disk(false).and_then(|mut options| {
        options.set_disable_auto_compactions(true);
        DB::open(&options, store_path(directory))
    });
    opened.map(drop).map_err(|error| open_error(directory, &error))
}

/// Recovers the database read-only. Refuses a corrupt one before any file has changed, and preserves the files that a
/// lossy recovery would delete.
fn inspect(
    directory: &Path,
    options: &Options,
    expected: Option<AcknowledgedCommits>,
) -> Result<(), StorageError> {
    let path = store_path(directory);
    let failed = |error| open_error(directory, &error);
    check_memory(directory, klamm_base::platform::memory_limit())?;
    check_logs(directory, LogFileDefect::RecycledType)?;

    let db = DB::open_for_read_only(options, &path, false).map_err(failed)?;
    let last = match last_commit(directory, &db) {
        Ok(last) => last,
        Err(gap) => {
            // Zeros in the WAL would explain the gap, and their error says how to recover.
            check_logs(directory, LogFileDefect::Zeros)?;
            return Err(gap);
        }
    };

    let recovered = AcknowledgedCommits::recovered(last);
    let Some(expected) = expected else { return Ok(()) };
    if !matches!(expected.loss(recovered), Some(WriteLoss::Unsynced | WriteLoss::Synced)) {
        return Ok(());
    }

    let tables = db.live_files().map_err(failed)?.into_iter();
    let mut live: HashSet<_> = tables.map(|table| path.join(table.name.trim_start_matches('/'))).collect();
    live.extend(blob_files(&db).map_err(failed)?.iter().map(|file| blob_file::path(&path, file.number)));

    let name = format!("commits-{}-to-{}", recovered.written + 1, expected.written);
    quarantine::preserve(directory, &name, &live)
        .map_err(|error| unusable(&quarantine::path(directory), &error))?;
    Ok(())
}

/// A read-only recovery keeps the whole WAL in memory. Refuses one that the kernel would kill without a message.
pub(crate) fn check_memory(directory: &Path, limit: Option<u64>) -> Result<(), StorageError> {
    let files = std::fs::read_dir(store_path(directory)).into_iter().flatten().flatten();
    let wals = files.filter(|file| file.path().extension().is_some_and(|kind| kind == "log"));
    let bytes: u64 = wals.filter_map(|wal| Some(wal.metadata().ok()?.len())).sum();
    let Some(limit) = limit.filter(|limit| bytes > *limit) else { return Ok(()) };

    let problem = format!(
        "has {bytes} bytes of WAL to recover, but this process may use {limit} bytes of memory: start it once with a limit of twice the WAL"
    );
    Err(StorageError::Mismatch { directory: directory.to_owned(), problem })
}

/// Refuses a store with a defect that RocksDB cannot get past, and says how to recover what precedes it.
fn check_logs(directory: &Path, defect: LogFileDefect) -> Result<(), StorageError> {
    let path = store_path(directory);
    let found = log_check::find(&path, defect).map_err(|error| unusable(&path, &error))?;
    let Some((file, position)) = found else { return Ok(()) };

    let is_wal = file.extension().is_some();
    let file = file.display();
    if !is_wal {
        return Err(damaged(directory, &format!("{file} is corrupt at byte {position}")));
    }
    Err(StorageError::Damaged(format!(
        "{file} is corrupt at byte {position}; nothing was changed: restore a backup, or copy that file elsewhere and \
         shorten it (truncate -s {position}) to start without the later writes"
    )))
}

/// Returns the number of the last commit, after checking that no earlier one is missing.
fn last_commit(directory: &Path, db: &DB) -> Result<u64, StorageError> {
    let value = db.get(internal_key::COMMITS).map_err(|error| open_error(directory, &error))?;
    let Some(value) = value else { return Ok(0) };
    let Some(CommitTally { last, count }) = CommitTally::decode(&value) else {
        return Err(damaged(directory, "its commit count is invalid"));
    };

    if last != count {
        return Err(damaged(directory, &format!("it has {count} of {last} commits")));
    }
    Ok(last)
}

fn report_loss(directory: &Path, loss: WriteLoss, commits: u64) {
    if loss == WriteLoss::SystemCrash {
        tracing::warn!(commits, "the system crashed before the last writes were fsynced, they are lost");
        return;
    }
    tracing::error!(
        commits,
        fsynced = loss == WriteLoss::Synced,
        quarantine = %quarantine::path(directory).display(),
        "acknowledged writes are missing because the store's files are corrupt or incomplete: continuing from the last \
         consistent state as after an unclean shutdown; check the disk"
    );
}

/// Makes this and later startups count as following an unclean shutdown, until the node has told the cluster.
pub(crate) fn mark_unclean(db: &DB, lost_synced_writes: bool) -> Result<(), StorageError> {
    let mut batch = rocksdb::WriteBatch::default();
    batch.delete(StoreKey::BootId.encode());
    if lost_synced_writes {
        batch.put(internal_key::LOST_SYNCED_WRITES, []);
    }

    let mut options = WriteOptions::default();
    options.set_sync(true);
    db.write_opt(batch, &options).map_err(|error| open_error(db.path(), &error))
}

pub(crate) fn damaged(directory: &Path, problem: &str) -> StorageError {
    StorageError::Damaged(format!("{problem} ({}); {RESTORE}", directory.display()))
}

/// Classifies an error that RocksDB returned while opening the database.
pub(crate) fn open_error(directory: &Path, error: &rocksdb::Error) -> StorageError {
    let text = error.to_string();
    // The lock is held by another process, unless the file system does not support locks.
    let is_locked = text.contains("While lock file") && !text.contains("No locks available");
    if is_locked || text.contains("lock hold by current process") {
        return StorageError::Locked { directory: directory.to_owned() };
    }
    if let Some(error) = file_error(&text) {
        return error;
    }

    let means_damage = [ErrorKind::Corruption, ErrorKind::InvalidArgument, ErrorKind::NotFound];
    if means_damage.contains(&error.kind()) || text.contains("No such file") {
        damaged(directory, text.trim_end())
    } else {
        StorageError::Read(text)
    }
}
