//! Authentication, authorization and TLS with this node's configuration and metadata. The mechanisms are in
//! `klamm_security`.

pub(crate) mod access;
pub(crate) mod authenticator;
mod authorization;
pub(crate) mod authorizer;
pub(crate) mod bearer;
pub(crate) mod certificates;
pub(crate) mod grants;
pub(crate) mod listener;
mod login_pool;
pub(crate) mod logins;
pub(crate) mod outbound;
pub(crate) mod protection;
pub(crate) mod reload;
pub(crate) mod settings;
pub(crate) mod token_keys;
mod users;
