//! Tests and their helpers.

mod reader;
mod streams;
