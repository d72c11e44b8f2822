//! Reading, decoding and searching the records of a topic.

pub(crate) mod field;
pub(crate) mod filter;
pub(crate) mod progress;
pub(crate) mod saved;
pub(crate) mod search;
