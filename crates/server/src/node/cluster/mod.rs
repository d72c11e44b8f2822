//! This node as a member of its cluster: discovery, registration, and requests to the controller and to other brokers.

pub mod auto_create;
pub(crate) mod broker_checks;
pub(crate) mod client_principal;
pub(crate) mod clocks;
pub(crate) mod controllers;
pub mod discovery;
pub(crate) mod forwarding;
pub(crate) mod growth;
pub(crate) mod identity;
pub(crate) mod leaderless;
pub mod lifecycle;
pub(crate) mod listener_names;
pub mod other_leader;
pub mod own_address;
pub(crate) mod own_requests;
pub(crate) mod peers;
pub(crate) mod reachability;
pub mod retirement;
mod standing;
pub(crate) mod streams_topics;
pub mod vote;
pub(crate) mod voter_watch;
