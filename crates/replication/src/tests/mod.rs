//! Tests and their helpers.

mod follower;
mod manager;
mod recovery;
