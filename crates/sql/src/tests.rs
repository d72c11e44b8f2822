//! Queries on records in memory.
