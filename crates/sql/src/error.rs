//! Reasons why a query has no result.

use std::io;

use rusqlite::ErrorCode;
use serde::{Deserialize, Serialize};

use klamm_client::failure::Failure;

/// The text may quote records.
#[derive(Debug, thiserror::Error, Deserialize, Serialize)]
pub enum Error {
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
    /// With the exit status of the worker, or another cause.
    #[error("the query ended unexpectedly ({0}): check that the machine has enough memory")]
    Ended(String),
    /// An ACL denies a topic.
    #[error("{0}")]
    Denied(String),
    /// A broker, the registry or something else that the statement needs has failed.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// An error of the same kind as a client's failure.
    pub(crate) fn like(failure: &Failure, text: String) -> Self {
        if failure.code() == Some(klamm_base::error::ErrorCode::TopicAuthorizationFailed) {
            Self::Denied(text)
        } else {
            Self::Unavailable(text)
        }
    }
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        // The whole error would repeat the statement.
        if let rusqlite::Error::SqlInputError { msg, .. } = error {
            return Self::Failed(msg.replace("klamm_", ""));
        }
        match error.sqlite_error_code() {
            Some(ErrorCode::OutOfMemory) => Self::Memory,
            Some(ErrorCode::DiskFull) => Self::Space,
            Some(ErrorCode::TooBig) => Self::Size,
            Some(ErrorCode::CannotOpen | ErrorCode::SystemIoFailure) => Self::Unavailable(format!(
                "cannot use a temporary file ({error}): start klamm with TMPDIR set to a writable directory. In a \
                 read-only container, mount one at /var/tmp or /tmp"
            )),
            _ if error.to_string() == "malformed JSON" => Self::Failed(
                "malformed JSON: exclude such values with json_valid(…). After ||, a path needs parentheses"
                    .to_owned(),
            ),
            _ => Self::Failed(error.to_string()),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::like(&failure, failure.to_string())
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}
