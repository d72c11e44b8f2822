//! Errors of the REST API.

use klamm_base::text::clipped_to_bytes;
use klamm_schema::SchemaError;

/// Bytes of a message, which may quote the request.
const MESSAGE_BYTES: usize = 32 << 10;

/// The `error_code` of a response. Its first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum Code {
    BadRequest = 400,
    Unauthenticated = 401,
    UnknownPath = 404,
    MethodNotAllowed = 405,
    NotAcceptable = 406,
    BodyTooLarge = 413,
    TargetTooLong = 414,
    UnsupportedMediaType = 415,
    /// A missing body, or a feature that klamm does not have.
    Unprocessable = 422,
    /// The server is overloaded or stopping.
    Unavailable = 503,
    Forbidden = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    ConfigNotFound = 40408,
    ModeNotFound = 40409,
    Incompatible = 40901,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    ReferenceExists = 42206,
    InvalidSubject = 42208,
    TooLarge = 42209,
    InvalidRuleSet = 42210,
    ContextNotEmpty = 42211,
    StoreFailed = 50001,
    TimedOut = 50002,
    ForwardingFailed = 50003,
    LeaderUnknown = 50004,
}

impl Code {
    pub(crate) fn status(self) -> u16 {
        let code = self as u16;
        if code < 1_000 { code } else { code / 100 }
    }

    pub(crate) fn because(self, message: impl Into<String>) -> Error {
        Error { code: self, message: clipped_to_bytes(&message.into(), MESSAGE_BYTES) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    pub message: String,
}

impl From<SchemaError> for Error {
    fn from(error: SchemaError) -> Self {
        match error {
            SchemaError::Invalid(cause) => Code::InvalidSchema.because(format!("schema: {cause}")),
            SchemaError::TooLarge(cause) => Code::TooLarge.because(format!("schema: {cause}")),
        }
    }
}

pub type Result<T> = std::result::Result<T, Error>;
