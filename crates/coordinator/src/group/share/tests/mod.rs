//! Tests and their helpers.

pub(crate) mod invariants;
