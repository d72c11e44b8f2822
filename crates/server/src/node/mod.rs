//! State of a node, and its services other than request handling.
//!
//! [`BrokerHandles`] holds the components. `components` creates it; handlers, connections and the HTTP server read it.
//! Nothing here knows of a client's connection or of the request that is being served.

pub(crate) mod activity;
pub mod backup;
pub mod cluster;
pub(crate) mod coordinators;
pub(crate) mod end_offsets;
pub(crate) mod failure_log;
pub(crate) mod fetch_bounds;
pub(crate) mod fetch_session;
mod handles;
pub(crate) mod lag;
pub mod problems;
pub(crate) mod quotas;
pub mod readiness;
pub mod replication_default;
pub(crate) mod request_log;
pub(crate) mod resolve;
pub mod schemas;
pub mod security;
mod service;
pub(crate) mod share_offsets;
mod start_error;
pub mod upkeep;
pub(crate) mod wire_text;
pub mod withdrawal;

pub use handles::BrokerHandles;
pub use service::ServiceNotifier;
pub use start_error::StartError;
