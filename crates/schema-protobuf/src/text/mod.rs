//! The text of a `.proto` file, in the dialect that Confluent's registry reads and writes.
//!
//! A descriptor, which is what `protox-parse` returns, lacks what the canonical text keeps, such as the spelling of
//! numbers and the structure of aggregate options. Confluent also stores texts that `protoc` rejects.

mod options;
mod parse;
mod print;
mod reader;

pub use parse::parse;
pub use print::{Style, print};
