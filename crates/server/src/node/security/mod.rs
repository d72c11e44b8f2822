//! Authentication, authorization and TLS with this node's configuration and metadata. The mechanisms are in
//! `klamm_security`.

pub(crate) mod access;
pub mod authenticator;
mod authorization;
pub(crate) mod authorizer;
pub(crate) mod bearer;
pub mod certificates;
pub(crate) mod controller_access;
pub mod grants;
mod level;
pub mod listener;
mod login_pool;
pub(crate) mod logins;
pub mod outbound;
pub mod protection;
pub mod reload;
pub mod schema_writers;
pub mod settings;
pub mod stored_level;
pub mod token_keys;
mod users;
