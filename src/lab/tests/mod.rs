//! Tests and their helpers.

mod streams;
