//! Share groups (KIP-932): several members may consume the same partition.
//!
//! Heartbeats carry everything, as in the consumer group protocol. A member gets its target assignment at once, because
//! no other member has to revoke anything first. A partition is assigned only after the share coordinator has
//! initialized its state: a heartbeat returns the partitions to initialize, and the caller initializes them and reports
//! the result.
//!
//! - [`share_record`]: record formats;
//! - [`group`]: state, and replay of records;
//! - `update`: update of a group within one decision, on a cheap copy;
//! - [`heartbeat`], [`describe`]: requests and their decisions; [`state`]: partitions with a state, and offsets.

pub mod describe;
pub mod group;
pub mod heartbeat;
pub mod share_record;
pub mod state;
mod update;

pub use group::ShareGroup;
pub(super) use update::ShareUpdate;

#[cfg(test)]
pub(crate) mod tests;
