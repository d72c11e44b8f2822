//! What the options of the nodes (`--user`, `--users-file` and `--allow`) have granted, in internal keys of the cluster's
//! configuration. Snapshots and backups keep these keys, and a node's disk plays no part.
//!
//! A password has several writers: the options of each node, and the API. So options count as edits, not as a state to
//! restore. The [`History`] of a user numbers the edits, and has the one that each node's options have reached. From
//! that, a [`Start`] tells a new edit from options that are unchanged or merely catch up. A change through the API
//! overrides all edits so far, and revokes the password that it replaces. Where options may be stale, they can take
//! access away, but not give it back.

pub(crate) mod api;
pub mod claims;
mod history;
mod start;
#[cfg(test)]
mod tests;

use std::num::NonZeroU32;

use crate::Image;
use klamm_base::types::NodeId;
use klamm_security::sasl::scram::{Hash, ITERATIONS_MIN};

pub use history::{History, users};
pub use start::{Outcome, Password, Start, Step};

/// Number of iterations of the credentials and verifiers of options.
pub const ITERATIONS: NonZeroU32 = NonZeroU32::new(ITERATIONS_MIN).unwrap();
/// Mechanisms for which options store a credential.
pub const HASHES: [Hash; 2] = [Hash::Sha256, Hash::Sha512];

/// True if the node is registered, whether or not it runs.
pub fn is_member(image: &Image, node: NodeId) -> bool {
    image.brokers.contains_key(&node) || image.controllers.contains_key(&node)
}
