//! `klamm backup` and `klamm restore`.
//!
//! A backup is a directory with a checkpoint of each broker, and a manifest that is written last. A restore turns it into
//! the data directory of a new single-node cluster, which has the most advanced replica of each partition.
//!
//! - on a node: `checkpoints` makes and serves checkpoints; [`wire`] has the requests for them, and `access` a rule
//!   for who may send them;
//! - `backup` downloads and verifies them; `manifest` and `layout` describe the files;
//! - `restore` checks the files and opens them (`source`), and copies partitions between nodes (`merge`);
//! - `coverage` finds incomplete partitions, `retention` expired records, and `room` a lack of disk space;
//! - `bucket` restores from tiered storage instead, whose logs `tiered` finds;
//! - [`repair`] reconciles the coordinators' state with the partitions, also for `klamm recover`;
//! - [`target`]: directories that become valid with their last file; [`report`]: what came back; [`pace`]: throttle,
//!   progress and interruption; `command`: the command lines.

mod access;
mod backup;
mod bucket;
mod checkpoints;
mod command;
mod coverage;
mod error;
mod layout;
mod manifest;
mod merge;
pub mod pace;
pub mod repair;
pub mod report;
mod restore;
mod retention;
mod room;
mod source;
pub mod target;
#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
mod tiered;
pub mod wire;

pub use access::refusal_without_authorizer;
pub use checkpoints::Checkpoints;
pub use command::COMMANDS;
pub use error::BackupError;
