//! JSON Schemas: canonical text, compatibility, and records.
