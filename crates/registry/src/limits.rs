//! Limits on requests. Those on a schema's text and dependencies are in [`klamm_schema::limits`].

/// Bytes of a request's body.
pub const BODY_BYTES: usize = 8 << 20;
/// Bytes of a request's path and query.
pub const TARGET_BYTES: usize = 16 << 10;
/// Bytes of a new subject's name, with its context.
pub const SUBJECT_BYTES: usize = 1 << 10;
/// Bytes of the metadata, the rule set or the configuration in one request.
pub const CONTRACT_BYTES: usize = 256 << 10;
/// Length of a chain of references.
pub const REFERENCE_DEPTH: usize = 100;
/// Names in `confluent:reserved`, with `validateFields`.
pub const RESERVED_FIELDS: usize = 1_000;
/// Entries in one page of `/schemas` or `referencedby`, as in Confluent's registry. Other lists have no limit.
pub const SCHEMAS_PER_PAGE: usize = 1_000;
/// Estimated bytes of the parsed schemas that are kept, and of the schemas and records that are being parsed.
pub const MEMORY_BYTES: usize = if cfg!(test) { 2 << 20 } else { 64 << 20 };
