//! Types, error codes, clocks, metrics and process state that all of klamm uses.

pub mod clock;
pub mod directory;
pub mod error;
mod log;
pub mod meta_properties;
pub mod metrics;
pub mod platform;
pub mod process;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
pub mod text;
pub mod types;
pub mod varint;
