//! The broker's checks for the schema registry: the schemas of produced records, and the settings and keys of
//! `_schemas`.

pub(super) mod topic;
pub(super) mod validation;
