//! Helpers of the integration tests: klamm processes, clusters, real clients and tools.

pub mod chance;
mod clients;
pub mod cluster;
pub mod committed;
pub mod connect;
pub mod disk;
pub mod faults;
pub mod frameworks;
pub mod http;
pub mod journal;
pub mod kerberos;
pub mod load;
pub mod ports;
mod process;
mod tools;
pub mod transactions;
pub mod wire;
pub mod words;

use std::io::{self, Write as _};

pub use clients::{Client, RunningProducer, SCENARIOS};
pub use process::{Exit, Klamm, Target, binary, signal, until};
pub use tools::{Output, Tools};

/// Prints a line to stderr directly, as the test runner hides the output of passing tests.
pub fn report(line: &str) {
    // A closed stderr must not fail the test.
    let _ = writeln!(io::stderr(), "{line}");
}
