//! Errors of requests, with their HTTP status.

use axum::http::StatusCode;

use klamm_base::error::ErrorCode;
use klamm_client::failure::Failure;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The message names the cause and, where there is one, the fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl Error {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        use ErrorCode::*;
        let is = |codes: &[ErrorCode]| failure.code().is_some_and(|code| codes.contains(&code));
        let status = if is(&[
            TopicAuthorizationFailed,
            GroupAuthorizationFailed,
            ClusterAuthorizationFailed,
            TransactionalIdAuthorizationFailed,
        ]) {
            StatusCode::FORBIDDEN
        } else if is(&[UnknownTopicOrPartition, UnknownTopicId, GroupIdNotFound]) {
            StatusCode::NOT_FOUND
        } else if is(&[TopicAlreadyExists, NonEmptyGroup]) {
            StatusCode::CONFLICT
        } else if failure.is_retriable() || matches!(failure, Failure::Client(_) | Failure::Io { .. }) {
            StatusCode::SERVICE_UNAVAILABLE
        } else {
            StatusCode::BAD_REQUEST
        };
        Self::new(status, failure.to_string())
    }
}

impl From<klamm_sql::Error> for Error {
    fn from(error: klamm_sql::Error) -> Self {
        use klamm_sql::Error::*;
        let status = match error {
            Denied(_) => StatusCode::FORBIDDEN,
            Unavailable(_) | Ended(_) => StatusCode::SERVICE_UNAVAILABLE,
            Time(_) | Memory | Space | Size | Failed(_) => StatusCode::BAD_REQUEST,
        };
        Self::new(status, error.to_string())
    }
}

impl From<klamm_registry_client::Error> for Error {
    fn from(error: klamm_registry_client::Error) -> Self {
        match error {
            klamm_registry_client::Error::NotFound(text) => Self::not_found(text),
            klamm_registry_client::Error::Invalid(text) => Self::invalid(text),
            klamm_registry_client::Error::Unavailable(text) => Self::unavailable(text),
            klamm_registry_client::Error::Denied(text) => Self::forbidden(text),
        }
    }
}
