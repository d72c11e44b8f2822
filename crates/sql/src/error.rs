//! Reasons why a query has no result.

use std::io;

use rusqlite::ErrorCode;

use klamm_client::failure::Failure;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// With what the query was doing.
    #[error("the query exceeded its time limit while {0}: read fewer records, or simplify the query")]
    Time(String),
    #[error("the query exceeded its memory limit: read fewer records, or compute smaller values")]
    Memory,
    #[error(
        "the query exceeded its limit on temporary files, or their disk is full: read fewer records or columns"
    )]
    Space,
    #[error(
        "a record, value or row exceeds the size limit, which is 1/32 of the memory limit: select less of it"
    )]
    Size,
    #[error("{0}")]
    Failed(String),
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        // The whole error would repeat the statement.
        if let rusqlite::Error::SqlInputError { msg, .. } = error {
            return Self::Failed(msg);
        }
        match error.sqlite_error_code() {
            Some(ErrorCode::OutOfMemory) => Self::Memory,
            Some(ErrorCode::DiskFull) => Self::Space,
            Some(ErrorCode::TooBig) => Self::Size,
            Some(ErrorCode::CannotOpen | ErrorCode::SystemIoFailure) => Self::Failed(format!(
                "cannot use a temporary file ({error}): set TMPDIR to a writable directory"
            )),
            _ => Self::Failed(error.to_string()),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure.to_string())
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}
