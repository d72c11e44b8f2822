//! Avro schemas: canonical text, compatibility, and records.
