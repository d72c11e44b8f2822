//! Exports the metadata log as a file that Kafka's tools read.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::disk::for_each_batch;
use super::offline::OfflineLog;
use klamm_base::error::StorageError;
use klamm_base::process::private;
use klamm_log::Partition;

/// Name of the first segment of a log in Kafka.
const SEGMENT: &str = "00000000000000000000.log";

/// Copies the batches of a log into Kafka's first segment file in this directory; returns its path.
/// `kafka-dump-log --cluster-metadata-decoder --files` and `kafka-metadata-shell --snapshot` read it.
///
/// # Errors
/// Returns an error if the log cannot be read or the file cannot be written.
pub fn export(log: &Partition, directory: &Path) -> Result<PathBuf, StorageError> {
    let path = directory.join(SEGMENT);
    let failed = |error: io::Error| StorageError::Write(format!("{}: {error}", path.display()));
    private::create_directory(directory).map_err(failed)?;
    let mut file = io::BufWriter::new(private::create_file(&path).map_err(failed)?);
    for_each_batch(log, 0, |batch| file.write_all(batch.bytes()).map_err(failed))?;
    file.into_inner().map_err(|error| failed(error.into_error()))?.sync_all().map_err(failed)?;
    Ok(path)
}

/// Exports the metadata log of a broker that is not running.
///
/// # Errors
/// Returns an error if the directory is not a broker's or is in use, and as [`export`].
pub fn export_directory(data: &Path, to: &Path) -> Result<PathBuf, StorageError> {
    export(OfflineLog::open(data)?.log(), to)
}
