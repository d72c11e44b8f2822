//! Share groups (KIP-932) on the partition leader: the members of a group share the records of a partition. Each record
//! is delivered to one member until it is acknowledged.
//!
//! The state of a share partition has the group's start offset and the delivery states of the records after it. The
//! leader changes it and stores it with the share coordinator
//! ([`coordinator::share_state`](klamm_coordinator::share_state)), which may be another broker.
//!
//! - [`in_flight`]: delivery states of one share partition;
//! - [`manager`]: share partitions of this broker, each loaded by its first fetch; `leader`: runtime of one share
//!   partition;
//! - [`fetch`]: a share fetch, which may wait for records;
//! - [`sessions`]: partitions that each member fetches from this broker;
//! - [`persister`]: reads and writes the state through the share coordinator.

pub mod fetch;
pub mod in_flight;
mod leader;
pub mod manager;
pub mod persister;
pub mod sessions;
#[cfg(test)]
mod tests;

pub use leader::{DeadLetterQueues, OffsetReset, ShareGroupConfigs, ShareGroupSettings, StateStore};
