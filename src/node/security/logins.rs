//! State that the logins of a node share.

use super::login_pool::LoginPool;
use crate::node::failure_log::FailureLog;

/// State that all logins of a broker share.
#[derive(Default)]
pub(crate) struct Logins {
    pub(super) pool: LoginPool,
    pub(crate) failures: FailureLog,
}
