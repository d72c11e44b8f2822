//! Causes and fixes of refusals. Commands and configuration keys are between backticks.

pub mod connection;
pub mod request;

/// Why a client was refused, and what helps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    pub error: &'static str,
    /// Has only what the client sent, was told, or may ask for.
    pub cause: String,
    /// Empty if the cause says it all.
    pub fix: String,
    /// True if the fix shows ACLs or configuration values, which the client's user may not be allowed to see.
    pub is_fix_private: bool,
}
