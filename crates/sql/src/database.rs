//! The temporary SQLite database of one query, with its limits.

use rusqlite::Connection;
use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;

use crate::error::Error;
use crate::supervisor::{Context, Limits, temporary_bytes};

/// Schema with the newest record of each key. `main` has all records.
pub(crate) const LATEST: &str = "latest";
const PAGE_BYTES: u64 = 16 << 10;
/// Instructions of SQLite between checks whether the query was stopped.
const STEPS_PER_CHECK: i32 = 100;
/// Matching takes the time of the pattern's length times the text's, and cannot be interrupted.
const PATTERN_BYTES_MAX: i32 = 256;

/// Size of the largest value or row, and of each page cache.
pub(crate) fn value_bytes_max(limits: Limits) -> i32 {
    i32::try_from(limits.memory / 32).unwrap_or(i32::MAX)
}

/// Opens a database whose files have no names, and so vanish with the connection or the process.
pub(crate) fn open(context: &Context) -> Result<Connection, Error> {
    let Limits { memory, space } = context.limits;
    let value_bytes = value_bytes_max(context.limits);
    let mut database = Connection::open("")?;
    database.execute_batch(&format!("ATTACH '' AS {LATEST}; PRAGMA hard_heap_limit = {memory}"))?;
    let (pages, cache_kib) = (space.div_ceil(PAGE_BYTES), value_bytes >> 10);
    for schema in ["main", LATEST] {
        database.execute_batch(&format!(
            "PRAGMA {schema}.page_size = {PAGE_BYTES}; PRAGMA {schema}.journal_mode = OFF;
             PRAGMA {schema}.cache_size = -{cache_kib}; PRAGMA {schema}.max_page_count = {pages}"
        ))?;
    }
    if temporary_bytes().is_none() {
        // SQLite has no limit for the files of sorts and subqueries, but one for memory.
        database.execute_batch("PRAGMA temp_store = MEMORY")?;
    }
    // Otherwise a misspelled column in double quotes would be a string.
    database.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DML, false)?;
    database.set_limit(Limit::SQLITE_LIMIT_LENGTH, value_bytes)?;
    database.set_limit(Limit::SQLITE_LIMIT_LIKE_PATTERN_LENGTH, PATTERN_BYTES_MAX)?;
    database.set_limit(Limit::SQLITE_LIMIT_ATTACHED, 0)?;
    let stop = context.stop.clone();
    database.progress_handler(STEPS_PER_CHECK, Some(move || stop.is_cancelled()))?;
    Ok(database)
}

/// A name as an SQL identifier.
pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
