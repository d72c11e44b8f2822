//! Tests and their helpers.

mod parser;
