//! Limits that only Protobuf needs, beside [`klamm_schema::limits`].

/// Declarations, ranges, options and option values of a schema with all its dependencies.
pub const ELEMENTS: usize = 200_000;
/// Bytes of a name, also with its package and the messages around it.
pub const NAME_BYTES: usize = 512;
/// Nesting of the messages of a record. Protobuf's own libraries have the same limit.
pub const RECORD_DEPTH: usize = 100;
/// Estimated bytes that decoding one record takes. Its size says little, as the JSON also has the fields that
/// are absent.
pub const DECODED_BYTES: usize = 256 << 20;
