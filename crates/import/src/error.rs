//! Errors of an import, worded for the user.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

use indicatif::HumanBytes;

use crate::Interrupt;
use klamm_base::error::StorageError;
use klamm_base::error::explain::unusable;

/// Fix for damage that Kafka's own recovery repairs.
pub(crate) const RESTORE_OR_RECOVER: &str = "restore it from a backup or another replica, or let Apache Kafka recover it: start Kafka once and stop it";

/// Reason why an import did not complete.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The input is damaged or unsupported, or the data directory is not usable for it.
    #[error("{0}")]
    Refused(String),
    /// The disk is too small. The store's reserve is at most 256 MiB, and its unflushed writes take 128 MB.
    #[error(
        "{directory} has too little space: {} are free for the {} left to import and a reserve of up to 400 MB: free \
         some space and import again, or choose another data directory",
        HumanBytes(*.free), HumanBytes(*.needed)
    )]
    NoSpace { directory: PathBuf, needed: u64, free: u64 },
    /// A stop was requested.
    #[error("the import was stopped: run it again to continue")]
    Stopped,
    /// A file cannot be read or written.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

pub(crate) fn refused(message: impl Into<String>) -> ImportError {
    ImportError::Refused(message.into())
}

pub(crate) fn damaged(path: &Path, problem: impl Display, fix: &str) -> ImportError {
    refused(format!("{} is damaged ({problem}): {fix}", path.display()))
}

/// Explains an error in opening a metadata snapshot, which Kafka makes readable only for its own user.
pub(crate) fn unreadable_snapshot(path: &Path, error: &io::Error) -> ImportError {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return unusable(path, error).into();
    }
    refused(format!(
        "{} is readable only by its owner: import as the user of Apache Kafka or as root",
        path.display()
    ))
}

pub(crate) fn check(interrupt: Interrupt<'_>) -> Result<(), ImportError> {
    if interrupt() { Err(ImportError::Stopped) } else { Ok(()) }
}

/// Adds the path to an error of the operating system.
pub(crate) trait At<T> {
    fn at(self, path: &Path) -> Result<T, ImportError>;
}

impl<T> At<T> for io::Result<T> {
    fn at(self, path: &Path) -> Result<T, ImportError> {
        self.map_err(|error| unusable(path, &error).into())
    }
}
