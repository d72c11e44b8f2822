//! klamm: a Kafka-compatible broker.
//!
//! To run a broker inside a Rust test, see [`embedded`].
//!
//! Everything else in this crate is internal. `docs/internals/architecture.md` describes it.

mod admin;
#[doc(hidden)]
pub mod api;
#[doc(hidden)]
pub mod broker;
#[doc(hidden)]
pub mod cli;
mod deprecated;
pub mod embedded;
mod exporter;
#[doc(hidden)]
pub mod faults;
#[doc(hidden)]
pub mod lab;
#[doc(hidden)]
pub mod logging;
mod net;
mod node;
mod quota;
mod released;
mod telemetry;

#[doc(hidden)]
pub use released::*;

#[cfg(test)]
#[path = "../checks/docs/mod.rs"]
mod docs;
#[cfg(test)]
#[path = "../checks/tidy.rs"]
mod tidy;
