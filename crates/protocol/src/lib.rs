//! Kafka's wire format, around the `kafka-protocol` crate.
//!
//! A frame is decoded in this order:
//! - [`header`]: the headers of requests and responses.
//! - [`removed`]: translates the versions that Kafka 4 removed.
//! - [`guard`]: checks the body against the [shape] of its message, and refuses incomplete ones. The
//!   decoders allocate memory for every count that they read, so nothing is decoded without this check.
//! - [`messages`]: the bodies.
//!
//! Log records and the removed versions are declared with [`schema!`](mod@crate::schema): fields, types, versions and
//! tags. The macro creates the struct, its decoder, its encoder and its shape. [`wire`] encodes the primitive
//! types.
//!
//! This module does no I/O and reads no clock.

pub mod batch;
pub mod compression;
pub mod guard;
pub mod header;
pub mod json;
pub mod messages;
pub mod pattern;
pub mod producer_snapshot;
pub mod removed;
pub mod schema;
pub mod shape;
pub mod tags;
pub mod varint;
pub mod wire;
