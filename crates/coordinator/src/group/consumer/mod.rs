//! Consumer group protocol (KIP-848): the broker computes assignments, and each member moves to its target
//! independently.
//!
//! Heartbeats carry everything: joins, subscriptions, and owned partitions. There are three epochs, each at most as
//! high as the one before: the group epoch, bumped when members or topics change; the epoch of the target assignment;
//! and the epoch of each member. A member moves to the target's epoch after it has revoked the partitions that it must
//! give up. It gets its new partitions as soon as their previous owners have released them.
//!
//! - [`consumer_record`]: record formats;
//! - [`member`], [`group`]: state, and replay of records;
//! - [`update`]: update of a group within one decision, on a cheap copy;
//! - [`heartbeat`], `leave`, [`describe`]: requests and their decisions;
//! - `expression`: subscriptions by regular expression; `target`: target assignment; `reconcile`: next assignment of a
//!   member;
//! - `classic`: members that use the classic protocol; `consumer_protocol`: their subscriptions and assignments;
//! - `migration`: conversion between the protocols while the group has members.

mod classic;
pub(super) mod consumer_protocol;
pub mod consumer_record;
pub mod describe;
pub mod expression;
mod group;
pub mod heartbeat;
mod leave;
pub mod member;
mod migration;
mod reconcile;
mod target;
mod update;

pub use group::{ConsumerGroup, ConsumerGroupState};
pub(super) use update::ConsumerUpdate;

#[cfg(test)]
pub(crate) mod tests;
