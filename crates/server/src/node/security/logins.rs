//! State that the logins of a node share.

use std::sync::atomic::AtomicBool;

use super::login_pool::LoginPool;
use crate::node::failure_log::FailureLog;

/// State that all logins of a broker share.
#[derive(Default)]
pub(crate) struct Logins {
    pub(super) pool: LoginPool,
    pub(crate) failures: FailureLog,
    /// False while the metadata may have a password that this node's options change or remove.
    pub(super) has_grants: AtomicBool,
}
