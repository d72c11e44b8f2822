//! SQL over topics, with SQLite.
