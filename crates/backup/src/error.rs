//! Errors of backup and restore.

use std::io;
use std::path::Path;

use klamm_base::error::StorageError;
use klamm_client::failure::Failure;

/// Error with its cause and its fix.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("Interrupted. Run the same command again.")]
    Interrupted,
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Client(#[from] Failure),
    #[error(transparent)]
    Remote(#[from] klamm_remote::RemoteError),
}

pub(crate) type Result<T> = std::result::Result<T, BackupError>;

pub(crate) fn failed<T>(message: String) -> Result<T> {
    Err(BackupError::Failed(message))
}

/// Adds the path to an error of the file system.
pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |error| BackupError::Failed(format!("{}: {error}", path.display()))
}

/// Error for a backup that cannot be trusted.
pub(crate) fn damaged(what: &str, problem: &str) -> BackupError {
    BackupError::Failed(format!(
        "the backup is damaged: {what} {problem}. To restore, use another copy, or another backup with --id"
    ))
}
