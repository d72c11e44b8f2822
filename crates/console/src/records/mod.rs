//! Reading, decoding, searching and encoding the records of a topic.

pub(crate) mod codec;
mod condition;
pub(crate) mod draft;
pub(crate) mod encoding;
pub(crate) mod field;
pub(crate) mod filter;
mod grammar;
pub(crate) mod progress;
pub(crate) mod saved;
pub(crate) mod search;
#[cfg(test)]
mod tests;
