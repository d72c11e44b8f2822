//! klamm: a Kafka-compatible broker.
//!
//! To run a broker inside a Rust test, see [`embedded`].
//!
//! Everything else in this crate is internal. `docs/internals/architecture.md` describes it.

#[doc(hidden)]
pub mod cli;
#[cfg(test)]
mod docs;
pub mod embedded;
mod released;

#[doc(hidden)]
pub use released::*;
