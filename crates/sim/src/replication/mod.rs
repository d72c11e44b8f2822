//! Replicated partitions: brokers that fail and restart, their controller, producers and consumers.
//!
//! The lifecycle, the controller, leaders, followers and the producer state are the real code; the producers behave
//! like the usual client libraries. Simulated are the metadata log, the logs of partitions, and the network. (The
//! quorum has a simulation of its own.)

mod broker;
mod connection;
mod controller;
mod history;
pub(crate) mod mutants;
mod producers;
pub(crate) mod run;
mod store;
