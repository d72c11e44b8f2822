//! Error of tiered storage.

use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_client::failure::Failure;

/// Failure of the object store, the metadata topic or the local log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RemoteError {
    message: String,
    /// True if the object store has no such object.
    pub is_not_found: bool,
    /// True if an object's content is invalid.
    pub is_damage: bool,
}

impl RemoteError {
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), is_not_found: false, is_damage: false }
    }

    pub(crate) fn into_damage(self) -> Self {
        Self { is_damage: true, ..self }
    }

    /// Turns an object that does not exist into `None`.
    ///
    /// # Errors
    /// Any other error.
    pub fn optional<T>(result: Result<T, Self>) -> Result<Option<T>, Self> {
        match result {
            Err(error) if error.is_not_found => Ok(None),
            result => result.map(Some),
        }
    }
}

impl From<object_store::Error> for RemoteError {
    fn from(error: object_store::Error) -> Self {
        let text = error.to_string();
        // A bucket that does not exist has the same status as an object.
        let lacks_bucket = text.contains("<Code>NoSuchBucket<") || text.contains("<Code>ContainerNotFound<");
        let is_not_found = !lacks_bucket && matches!(error, object_store::Error::NotFound { .. });
        Self { message: without_body(&text), is_not_found, is_damage: false }
    }
}

/// Keeps only the code and the message of an XML error. The other elements may repeat a session token.
pub(crate) fn without_body(text: &str) -> String {
    let Some(start) = ["<?xml", "<Error"].into_iter().filter_map(|tag| text.find(tag)).min() else {
        return text.to_owned();
    };
    let element = |tag: &str| text.split_once(tag)?.1.split(['<', '\n']).next();
    let parts: Vec<&str> = ["<Code>", "<Message>"].into_iter().filter_map(element).collect();
    format!("{}{}", &text[..start], parts.join(": "))
}

impl From<Failure> for RemoteError {
    fn from(failure: Failure) -> Self {
        let denials = [ErrorCode::TopicAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed];
        let is_denied = failure.code().is_some_and(|code| denials.contains(&code));
        let fix = if is_denied { " Add the principal of the nodes to super.users." } else { "" };
        Self::new(format!("{failure}{fix}"))
    }
}

impl From<ApiError> for RemoteError {
    fn from(error: ApiError) -> Self {
        Self::new(error.to_string())
    }
}

impl From<StorageError> for RemoteError {
    fn from(error: StorageError) -> Self {
        Self::new(error.to_string())
    }
}

impl From<tokio::task::JoinError> for RemoteError {
    fn from(error: tokio::task::JoinError) -> Self {
        Self::new(error.to_string())
    }
}

impl From<RemoteError> for ApiError {
    /// Clients retry this code. OFFSET_OUT_OF_RANGE would make a consumer skip the records.
    fn from(error: RemoteError) -> Self {
        Self::with(ErrorCode::KafkaStorageError, error.message)
    }
}
