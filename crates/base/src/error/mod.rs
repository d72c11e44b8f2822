//! Errors. Kafka's error codes are the vocabulary: an internal error is converted to one where it is known
//! how the client should react.

pub mod explain;
mod permissions;

use std::fmt;
use std::path::PathBuf;

/// Kafka's error codes (`org.apache.kafka.common.protocol.Errors`). Success is `Ok`, and 0 on the wire.
pub use kafka_protocol::error::ResponseError as ErrorCode;

/// Names and messages of Kafka's error codes, one per line from code -1 on. Both are part of the protocol:
/// clients show them, and some responses carry them.
const CODES: &str = include_str!("codes.txt");

fn name_and_sentence(code: ErrorCode) -> Option<(&'static str, &'static str)> {
    let line = usize::try_from(i32::from(code.code()) + 1).ok()?;
    CODES.lines().nth(line)?.split_once('\t')
}

/// Returns Kafka's name of an error code.
pub fn name(code: ErrorCode) -> &'static str {
    name_and_sentence(code).map_or("UNKNOWN", |(name, _)| name)
}

/// Returns Kafka's message for an error code.
pub fn sentence(code: ErrorCode) -> &'static str {
    name_and_sentence(code).map_or("Unknown error code.", |(_, sentence)| sentence)
}

/// Error of a request or of one of its items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    pub code: ErrorCode,
    /// Explanation for users, sent if the response has a field for it.
    pub message: Option<String>,
}

impl ApiError {
    /// Creates an error without an explanation.
    pub fn new(code: ErrorCode) -> Self {
        Self { code, message: None }
    }

    /// Creates an error with an explanation.
    pub fn with(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: Some(message.into()) }
    }
}

impl From<ErrorCode> for ApiError {
    fn from(code: ErrorCode) -> Self {
        // Kafka explains these wherever a response has a field for it.
        let is_refusal = name(code).ends_with("_AUTHORIZATION_FAILED");
        Self { code, message: is_refusal.then(|| sentence(code).to_owned()) }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.message {
            Some(message) => f.write_str(message),
            None => f.write_str(sentence(self.code)),
        }
    }
}

impl std::error::Error for ApiError {}

/// Returns the error code for the wire, 0 for success.
pub fn wire_code<T>(result: &Result<T, ApiError>) -> i16 {
    result.as_ref().err().map_or(0, |error| error.code.code())
}

/// Error of the store, with a text for the operator.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    #[error(
        "the data directory {directory} is in use by another process: stop it, or choose another directory"
    )]
    Locked { directory: PathBuf },
    #[error(
        "the directory {directory} holds files that do not belong to klamm ({found}): choose an empty or missing one"
    )]
    Foreign { directory: PathBuf, found: String },
    #[error("the data directory {directory} {problem}")]
    Mismatch { directory: PathBuf, problem: String },
    #[error("{path} cannot be used ({error}): {cure}")]
    Unusable { path: PathBuf, error: String, cure: String },
    #[error("the store is damaged: {0}")]
    Damaged(String),
    #[error("cannot write to the store: {0}")]
    Write(String),
    #[error("cannot read from the store: {0}")]
    Read(String),
}

impl From<StorageError> for ApiError {
    fn from(error: StorageError) -> Self {
        Self::with(ErrorCode::KafkaStorageError, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_has_a_name_and_a_message() {
        let mut known = 0;
        while let Some(code) =
            ErrorCode::try_from_code(known + 1).filter(|code| !matches!(code, ErrorCode::Unknown(_)))
        {
            assert_eq!(name(code).replace('_', ""), code.to_string().to_uppercase());
            assert!(sentence(code).ends_with('.'), "{code}");
            known += 1;
        }
        assert_eq!(usize::try_from(known), Ok(CODES.lines().count() - 2));
        assert_eq!(name(ErrorCode::ControllerIdNotRegistered), "CONTROLLER_ID_NOT_REGISTERED");
        assert_eq!(name(ErrorCode::UnknownServerError), "UNKNOWN_SERVER_ERROR");
        assert_eq!(name(ErrorCode::Unknown(i16::MAX)), "UNKNOWN");
        let error = ApiError::new(ErrorCode::UnknownTopicOrPartition);
        assert_eq!(error.to_string(), "This server does not host this topic-partition.");
        assert_eq!(ApiError::with(ErrorCode::InvalidRequest, "why").to_string(), "why");
    }
}
