//! Tests and their helpers.

mod activity;
mod address;
pub(crate) mod cluster;
mod directory;
mod grants;
mod node;
mod offset;
mod protection;
mod registry;
mod replica;
mod share;
mod validation;
