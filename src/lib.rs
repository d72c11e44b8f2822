//! klamm: a Kafka-compatible broker.
//!
//! The public API is [`embedded`], which runs a broker inside a Rust test. Everything else is internal.
//!
//! # Where the broker is
//!
//! This package has only the command line. It starts a [`klamm_broker::Broker`], which assembles a node from the crates in
//! `crates/`. A request passes these stations:
//!
//! 1. [`klamm_server::net`] accepts the connection, and reads a frame.
//! 2. [`klamm_protocol`] checks the frame against the shape of its message, and decodes it.
//! 3. [`klamm_server::api`] has the table of all APIs, and a handler for each, which checks permissions and translates.
//! 4. A core decides: [`klamm_log`] about records, [`klamm_coordinator`] about groups and transactions, and
//!    [`klamm_metadata`] about topics and brokers. Each appends the result to a log.
//! 5. [`klamm_storage`] writes the logs to RocksDB.
//! 6. [`klamm_replication`] copies partitions to the other nodes, and [`klamm_quorum`] the metadata. The response is sent
//!    once enough replicas have the result.
//!
//! `docs/internals/architecture.md` follows a Produce and a JoinGroup request through the source files.
//!
//! [`klamm_coordinator`]: ../klamm_coordinator/index.html
//! [`klamm_log`]: ../klamm_log/index.html
//! [`klamm_replication`]: ../klamm_replication/index.html

#[doc(hidden)]
pub mod cli;
#[cfg(test)]
mod docs;
pub mod embedded;
