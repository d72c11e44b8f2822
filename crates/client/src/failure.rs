//! Errors of the tools.

use std::io;

use crate::ClientError;
use klamm_base::error::{ApiError, ErrorCode, sentence};
use klamm_config::key::ConfigError;

/// Error that ends a tool. The texts are for its user.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Failure {
    /// Standard output cannot be written, or a file cannot be read.
    #[error("{text}")]
    Io { kind: io::ErrorKind, text: String },
    #[error(transparent)]
    Client(ClientError),
    /// Wrong settings of the client.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Error code of a broker, with its message.
    #[error("{message}")]
    Refused { code: ErrorCode, message: String },
    /// Wrong arguments. The message is followed by a hint at `--help`.
    #[error("{0}")]
    Usage(String),
    #[error("{0}")]
    Failed(String),
    /// The tool has reported the error itself; the process exits with this code.
    #[error("exit code {0}")]
    Reported(i32),
}

impl Failure {
    /// True for errors that go away when the cluster has elected a leader, a controller or a coordinator.
    pub fn is_temporary(&self) -> bool {
        if let Self::Client(error) = self {
            return matches!(
                error,
                ClientError::Unreachable { .. } | ClientError::Disconnected { .. } | ClientError::TimedOut(_)
            );
        }
        let temporary = [
            ErrorCode::NotLeaderOrFollower,
            ErrorCode::LeaderNotAvailable,
            ErrorCode::OffsetNotAvailable,
            ErrorCode::FencedLeaderEpoch,
            ErrorCode::UnknownLeaderEpoch,
            ErrorCode::NotController,
            ErrorCode::CoordinatorLoadInProgress,
            ErrorCode::CoordinatorNotAvailable,
            ErrorCode::NotCoordinator,
            ErrorCode::NetworkException,
            ErrorCode::KafkaStorageError,
        ];
        self.code().is_some_and(|code| temporary.contains(&code))
    }

    /// True for errors after which a producer or consumer tries again: transient ones, and Kafka's retriable codes.
    pub fn is_retriable(&self) -> bool {
        self.is_temporary() || self.code().is_some_and(|code| code.is_retriable())
    }

    /// True if the reader of a pipe has ended.
    pub fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Io { kind: io::ErrorKind::BrokenPipe, .. })
    }

    /// Names what a broker has refused, which the standard messages do not.
    #[must_use]
    pub fn about(self, subject: &str) -> Self {
        let Self::Refused { code, message } = self else { return self };
        Self::Refused { code, message: format!("{subject}: {message}") }
    }

    /// The error code of the broker that refused the request.
    pub fn code(&self) -> Option<ErrorCode> {
        if let Self::Refused { code, .. } = self { Some(*code) } else { None }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        // The tools try again after the errors of connections, and this one does not go away.
        let is_denied = matches!(error, ClientError::Unreachable { is_denied: true, .. });
        if is_denied { Self::Failed(error.to_string()) } else { Self::Client(error) }
    }
}

impl From<Failure> for ApiError {
    fn from(failure: Failure) -> Self {
        let other = if matches!(failure, Failure::Client(_)) {
            ErrorCode::NetworkException
        } else {
            ErrorCode::UnknownServerError
        };
        Self::with(failure.code().unwrap_or(other), failure.to_string())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Io { kind: error.kind(), text: error.to_string() }
    }
}

/// Turns the error code of a response into a failure, with the broker's own message where it sent one.
pub fn check(code: i16, message: Option<&str>) -> Result<(), Failure> {
    let Some(code) = ErrorCode::try_from_code(code) else { return Ok(()) };
    let message = message.filter(|text| !text.is_empty()).unwrap_or_else(|| sentence(code)).to_owned();
    Err(Failure::Refused { code, message })
}

/// The failure that a broker reports with this code.
pub fn refuse<T>(code: ErrorCode) -> Result<T, Failure> {
    Err(Failure::Refused { code, message: sentence(code).to_owned() })
}

/// The only item of a list in a response. `what` names it in the error.
pub fn only<T>(items: impl IntoIterator<Item = T>, what: impl std::fmt::Display) -> Result<T, Failure> {
    items.into_iter().next().ok_or_else(|| Failure::Failed(format!("the response does not contain {what}")))
}

/// Turns one error code into `None`.
pub fn unless<T>(code: ErrorCode, result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.code() == Some(code) => Ok(None),
        result => result.map(Some),
    }
}
