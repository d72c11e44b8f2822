//! klamm: a Kafka-compatible broker.
//!
//! To run a broker inside a Rust test, see [`embedded`].
//!
//! # Idea
//!
//! All of klamm's state is in **logs of Kafka record batches**, kept in RocksDB: partitions, `__consumer_offsets`,
//! `__transaction_state`, and the metadata log `__cluster_metadata`. The state of groups, transactions and metadata
//! is a **deterministic fold** over such a log. It is kept in memory and materialised in RocksDB, so that the start
//! does not replay all history. A request is **decided** against the state, its records are **appended** in one
//! atomic write, the state **replays** them, and only then the request is **answered**.
//!
//! # Path of a request
//!
//! ```text
//! net::codec (frame) → net::connection → api (validate, decode, dispatch) → api::<handler>
//!     → coordinator | log | metadata (decide) → storage (one atomic write) → handler → encode → net::outbox
//! ```
//!
//! A new API needs a line in the table of [`api`] and a file with its handler. Handlers translate between the wire
//! format and the cores; the cores decide.
//!
//! *Serial* APIs start when everything before them on the connection is answered. *Pipelined* APIs, above all
//! Produce, run their first stage (validate, assign offsets, enqueue) in the order of the requests and finish in the
//! background. Responses are sent in the order of the requests in both cases.
//!
//! # Modules, from the bottom up
//!
//! | module | contents |
//! |---|---|
//! | [`process`] | state that all brokers of a process share: output, signals, descriptors, exit |
//! | [`types`], [`error`], [`clock`] | basic types of all modules; Kafka's error codes; time, which is always passed in |
//! | [`protocol`] | additions to the `kafka-protocol` crate: validation before decoding, a macro for messages and records, and messages that the crate lacks |
//! | [`config`] | all configuration keys with type, default, range, documentation, and update mode |
//! | `faults` | rules of tests about requests, and a journal of them |
//! | [`metrics`] | all metrics |
//! | [`quota`] | client quotas and throttle times |
//! | [`storage`] | RocksDB, hidden from all other modules: keys, group commit, free disk space |
//! | [`log`] | log of a partition: record batches as producers sent them, validation, idempotence, transactions, leader epochs, time index, cache, retention, compaction |
//! | [`logging`] | log levels by module, and their changes at run time |
//! | [`telemetry`] | metrics that clients push (KIP-714) |
//! | [`client`] | requests to other nodes and to the active controller |
//! | [`http_client`] | HTTP requests, with TLS, proxies, redirects and retries |
//! | [`coordinator`] | coordinators of groups, transactions and share groups: deterministic cores in a common runtime |
//! | [`share_partition`] | share groups on partition leaders: delivery and acknowledgement of records |
//! | [`quorum`] | KRaft: leader election and replication of the metadata log |
//! | [`metadata`] | Kafka's metadata records, the image built from them, and the controller |
//! | [`replication`] | replica fetchers, ISR changes, and the registration of this broker |
//! | [`api`] | one file for each API |
//! | [`net`] | listeners and connections: framing, order, limits, drain |
//! | [`admin`] | metrics and health over HTTP |
//! | [`broker`], [`cli`] | wiring of a broker, and the command line |
//! | [`tools`] | Kafka's command-line tools |
//! | [`embedded`] | a broker for tests in Rust |
//! | [`lab`] | clusters for tests in this process |
//!
//! A module may use modules above it in this table. `src/tidy.rs` has the exact list and checks it. Where a cycle would
//! arise, the lower module defines a small trait that the upper one implements.
//!
//! # Invariants
//!
//! - Cores (those of [`coordinator`], `metadata::controller`, `quorum::core`, `replication::{follower, lifecycle}`,
//!   `log::compaction::filter`) are synchronous code without clock, randomness, IO or globals. Decisions take `&Core`;
//!   only `replay` takes `&mut Core`.
//! - No response is sent before the records it depends on are as durable as requested.
//! - A failed append discards the state that was ahead of the log and loads it again, so no client gets a response
//!   based on lost records.
//! - Record batches cross modules as `Bytes`, as the producer sent them. Only the offset and leader epoch in their
//!   header are changed, which the checksum does not cover.
//! - Every queue, frame, cache and wait has a limit: a named constant or a configuration key.
//! - [`broker::Broker`] is a value: many can run in one process, each with its own directory, clock and listeners.
//! - No client can stop the process, or make it allocate more than a small multiple of the bytes that it sent.

mod admin;
pub mod api;
pub mod broker;
pub mod cli;
mod client;
pub mod clock;
pub mod config;
pub mod coordinator;
pub mod embedded;
pub mod error;
pub mod faults;
mod http_client;
pub mod lab;
pub mod log;
pub mod logging;
pub mod metadata;
mod metrics;
mod net;
pub mod process;
pub mod protocol;
pub mod quorum;
mod quota;
mod replication;
pub mod security;
mod share_partition;
pub mod storage;
mod telemetry;
pub mod tools;
pub mod types;

#[cfg(test)]
mod docs;
#[cfg(test)]
mod sim;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tidy;
