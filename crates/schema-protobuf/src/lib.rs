//! Protobuf schemas: canonical text, compatibility, and records.
