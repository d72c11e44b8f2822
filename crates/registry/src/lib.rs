//! Schema registry: subjects, ids, the records of `_schemas` and the REST API.
