//! Owns the cluster metadata (topics, brokers, configurations, features and producer ids), and the controller that changes it.
//! `klamm_quorum` replicates the records.
//!
//! Start reading at [`image`], then at `active` for how a request becomes records, and at `follow` for how they reach a broker.
//!
//! - [`metadata_record`](klamm_records::metadata_record): records of the metadata log, in Kafka's format;
//! - [`image`]: immutable state that results from the records; [`loader`]: applies records to an image;
//! - [`command`]: requests to the controller; [`controller`]: its decisions;
//! - [`snapshot`]: conversion of an image to records, and the schedule of snapshots;
//! - `start`: registration and first records of a node; [`OwnEpoch`]: its broker epoch;
//! - `follow`: task of every node that applies the committed log and publishes images;
//! - `active`: task of the active controller;
//! - [`unclean_elections`]: those of the last day, as stored state;
//! - [`recover`]: restart of a single node as a cluster of its own;
//! - [`imported`]: state that a node takes over from Apache Kafka's directories;
//! - `publisher`: applies images to the logs of this broker; `rollback`: detects an earlier copy of the directory;
//! - [`MetadataHandle`]: interface for the rest of the broker.

mod active;
pub mod command;
pub mod controller;
mod follow;
pub mod granted;
mod handle;
pub mod image;
pub mod imported;
mod internal_topics;
pub(crate) mod loader;
mod own_epoch;
mod publisher;
pub mod recover;
mod rollback;
pub mod snapshot;
mod start;
mod status;
pub mod unclean_elections;

pub use handle::{MetadataHandle, MetadataOptions};
pub use image::{ConfigResource, MetadataImage, PartitionImage, ResourceType, TopicImage};
pub use internal_topics::BROKERS_TIMEOUT_MS;
pub use own_epoch::OwnEpoch;
pub use publisher::{ImageListener, ReplicaListener};
pub use status::MetadataStatus;

#[cfg(any(test, feature = "test-util"))]
pub mod testing;
#[cfg(test)]
mod tests;
