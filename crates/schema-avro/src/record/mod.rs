//! Records, between Avro's binary encoding and its JSON encoding.
//!
//! As in Confluent's serializers and console tools, a top-level `bytes` value has no length, the value of a
//! top-level union is printed without the name of its branch, and logical types appear as their underlying types.

mod read;
mod write;

pub use read::read;
pub use write::write;
