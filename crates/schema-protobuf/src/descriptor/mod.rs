//! A schema as a `FileDescriptorProto`: what some clients register, and what `format=serialized` returns.
//!
//! Both directions use dynamic messages, as `prost_types` lacks the newer options and drops extensions.

mod definition;
mod options;
mod read;
mod write;

pub use read::read;
pub use write::write;
