//! What the options of the nodes (`--user`, `--users-file` and `--allow`) have granted, in internal keys of the cluster's
//! configuration. Snapshots and backups keep these keys.
//!
//! A password has several writers: the options of each node, and the API. Three rules decide between them:
//!
//! 1. A node acts on a user only if its options have changed since its last start.
//! 2. A password that the user had before may come from a stale file. It applies only as a rollback on which all
//!    nodes agree, and a rollback undoes no change of the API.
//! 3. While options name a user, replacing or deleting one credential through the API removes the other, unless both are
//!    known to have the same password.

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

pub use api::misses_password;
pub use history::{History, Password, users};
pub use start::{Outcome, Start};

/// Number of iterations of the credentials and verifiers of options.
pub const ITERATIONS: NonZeroU32 = NonZeroU32::new(ITERATIONS_MIN).unwrap();
/// Mechanisms for which options store a credential.
pub const HASHES: [Hash; 2] = [Hash::Sha256, Hash::Sha512];

/// True if the node is registered, whether or not it runs.
pub fn is_member(image: &Image, node: NodeId) -> bool {
    image.brokers.contains_key(&node) || image.controllers.contains_key(&node)
}
