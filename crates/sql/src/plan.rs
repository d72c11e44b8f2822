//! Finds the topics and columns of a statement, creates their tables, and refuses all but reading.
//!
//! SQLite's errors name the missing tables, and its authorizer callback the columns.

use std::collections::BTreeSet;
use std::sync::{Arc, mpsc};

use rusqlite::Connection;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};
use serde::{Deserialize, Serialize};

use crate::columns::Column;
use crate::database::{LATEST, quoted};
use crate::describe::Described;
use crate::error::Error;
use crate::fields::{Topic, mentions};
use crate::rewrite::narrow::Area;
use crate::rewrite::{Rewritten, rewrite};
use klamm_base::types::invalid_topic_name;

const STATEMENT_BYTES_MAX: usize = 64 << 10;
/// As many as SQLite can join.
const TOPICS_MAX: usize = 64;
/// Words that differ from a topic only in case. The statement is compiled once for each.
const SPELLINGS_MAX: usize = 256;
const MISSING: &str = "no such table: ";
pub(crate) const READ_ONLY: &str = "only a single SELECT statement is allowed: topics are read-only here";
const TABLE_FUNCTIONS: [&str; 4] = ["json_each", "json_tree", "jsonb_each", "jsonb_tree"];
const DENIED_FUNCTIONS: [&str; 2] = ["load_extension", "fts3_tokenizer"];

/// A topic that a statement reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Source {
    pub topic: String,
    /// The columns to load. The others stay NULL.
    pub columns: BTreeSet<Column>,
    /// True if the newest record of each key is needed too.
    pub has_latest: bool,
    /// The records that can affect the result.
    pub areas: Vec<Area>,
    /// Number of rows after which the reading can end.
    pub enough: Option<u32>,
}

/// An access reported to the authorizer.
enum Access {
    Column { table: String, column: String },
    Denied(String),
}

/// Creates an empty table for each topic of the statement, and returns the topics.
///
/// Fields become columns only if the statement is invalid without them, so they change the meaning of no other.
pub(crate) fn plan(
    database: &mut Connection,
    sql: &str,
    mut describe: impl FnMut(&str) -> Result<Described, Error>,
) -> Result<Vec<Topic>, Error> {
    if sql.len() > STATEMENT_BYTES_MAX {
        return Err(Error::Failed(format!(
            "the query is longer than {STATEMENT_BYTES_MAX} bytes: shorten it"
        )));
    }
    if sql.contains('\0') {
        return Err(Error::Failed("the query has a NUL character: write it as char(0)".to_owned()));
    }
    let lower = sql.to_ascii_lowercase();
    let declared =
        Column::ALL.into_iter().filter(|column| !column.is_optional() || lower.contains(column.name()));
    let declared: Vec<_> = declared.collect();
    let (mut sources, mut topics) = (Vec::new(), Vec::<Topic>::new());
    let reads = loop {
        topics.resize_with(sources.len(), || Topic { declared: declared.clone(), ..Topic::default() });
        for (topic, source) in topics.iter_mut().zip(&sources) {
            topic.source.clone_from(source);
            topic.add_fields(database)?;
        }
        let error = match compile(database, sql, &sources) {
            Ok(reads) => break reads,
            Err(error) => error,
        };
        topics.iter().try_for_each(|topic| topic.drop_fields(database))?;
        let lacks_column = ["no such column", "cannot join using column"]
            .iter()
            .any(|start| error.to_string().starts_with(start));
        if let Some(name) = missing_table(&error) {
            add_table(database, &mut sources, resolve(sql, name)?, &declared)?;
        } else if !lacks_column || topics.is_empty() {
            return Err(error);
        } else if topics.iter().all(|topic| topic.named.is_some()) {
            let advice = topics.iter().map(Topic::advice).collect::<Vec<_>>().join(". ");
            return Err(Error::Failed(format!(
                "{error}. {advice}. Write a rare field as value->>'name', and a nested one as field->>'name'"
            )));
        } else {
            for topic in topics.iter_mut().filter(|topic| topic.named.is_none()) {
                topic.name_fields(&lower, describe(&topic.source.topic)?);
            }
        }
    };
    check_spellings(database, sql, &sources)?;
    let Rewritten { reads: areas, enough, .. } = rewrite(database, sql, &topics)?;
    // The authorizer is not told the columns of NATURAL and USING.
    let has_natural = lower.contains("natural");
    // USING also takes a name in single quotes.
    let after_using = lower.split_once("using").map(|(_, rest)| rest.replace('\'', " ")).unwrap_or_default();
    for (index, topic) in topics.iter_mut().enumerate() {
        topic.drop_fields(database)?;
        let (source, has_fields) =
            (&mut topic.source, topic.named.as_ref().is_some_and(|names| !names.is_empty()));
        source.areas =
            areas.iter().filter(|(read, _)| *read == index).flat_map(|(_, areas)| areas.clone()).collect();
        source.enough = enough;
        let is_read = |column: &Column| {
            has_natural
                || has_fields && *column == Column::Value
                || mentions(&after_using, column.name())
                || reads.contains(&(source.topic.clone(), column.name().to_owned()))
        };
        source.columns = declared.iter().copied().filter(is_read).collect();
    }
    Ok(topics)
}

fn missing_table(error: &Error) -> Option<&str> {
    if let Error::Failed(text) = error { text.strip_prefix(MISSING) } else { None }
}

/// Returns the tables and columns that the statement reads.
fn compile(
    database: &mut Connection,
    sql: &str,
    sources: &[Source],
) -> Result<BTreeSet<(String, String)>, Error> {
    let (sender, accesses) = mpsc::channel();
    guard(database, sources, move |access| drop(sender.send(access)))?;
    let shape = database.prepare(sql).map(|statement| {
        // The authorizer is not asked about VACUUM.
        (statement.readonly() && statement.column_count() > 0, statement.parameter_count())
    });
    database.authorizer(None::<fn(AuthContext<'_>) -> Authorization>)?;
    let mut reads = BTreeSet::new();
    for access in accesses.try_iter() {
        match access {
            Access::Column { table, column } => reads.insert((table, column)),
            Access::Denied(reason) => return Err(Error::Failed(reason)),
        };
    }
    match shape {
        Ok((true, 0)) => Ok(reads),
        Ok((true, _)) => Err(Error::Failed("parameters are not supported: write their values".to_owned())),
        Ok((false, _)) | Err(rusqlite::Error::MultipleStatement | rusqlite::Error::Empty) => {
            Err(Error::Failed(READ_ONLY.to_owned()))
        }
        Err(rusqlite::Error::SqlInputError { msg, .. }) if msg.ends_with("syntax error") => {
            Err(Error::Failed(format!(
                "{msg}. The dialect is SQLite's; a topic name with dots or hyphens, or one that is a keyword, needs \
                 double quotes"
            )))
        }
        Err(error) => Err(error.into()),
    }
}

/// From now on the connection can only read the topics.
pub(crate) fn restrict(database: &mut Connection, sources: &[Source]) -> Result<(), Error> {
    database.execute_batch("PRAGMA query_only = ON")?;
    guard(database, sources, drop)
}

fn guard(
    database: &mut Connection,
    sources: &[Source],
    observe: impl Fn(Access) + Send + 'static,
) -> Result<(), Error> {
    let topics: Arc<[String]> = sources.iter().map(|source| source.topic.clone()).collect();
    let authorize = move |request: AuthContext<'_>| {
        let Some(access) = classify(request.action, &topics) else { return Authorization::Allow };
        let verdict =
            if matches!(access, Access::Denied(_)) { Authorization::Deny } else { Authorization::Allow };
        observe(access);
        verdict
    };
    Ok(database.authorizer(Some(authorize))?)
}

/// `None` for an allowed action that reads no topic.
fn classify(action: AuthAction<'_>, topics: &[String]) -> Option<Access> {
    if let AuthAction::Read { table_name, column_name } = action {
        if let Some(topic) = topics.iter().find(|topic| topic.eq_ignore_ascii_case(table_name)) {
            return Some(Access::Column { table: topic.clone(), column: column_name.to_owned() });
        }
        let name = table_name.to_ascii_lowercase();
        let is_of_sqlite = name.starts_with("sqlite_") || name.starts_with("pragma_") || name == "dbstat";
        // Without a column, the name may be that of a common table expression.
        let is_allowed = TABLE_FUNCTIONS.contains(&name.as_str()) || column_name.is_empty() && !is_of_sqlite;
        return (!is_allowed)
            .then(|| Access::Denied(format!("{table_name} is a table of SQLite: name a topic")));
    }
    if let AuthAction::Function { function_name } = action {
        let is_denied = DENIED_FUNCTIONS.contains(&function_name);
        return is_denied.then(|| Access::Denied(format!("the function {function_name} is not available")));
    }
    (!matches!(action, AuthAction::Select | AuthAction::Recursive))
        .then(|| Access::Denied(READ_ONLY.to_owned()))
}

/// The topic behind a missing table, and whether its newest records are meant. SQLite's message is the same for
/// `a.b` and `"a.b"`.
fn resolve<'a>(sql: &str, name: &'a str) -> Result<(&'a str, bool), Error> {
    let is_quoted = ["\"\"", "``", "[]"].iter().any(|quotes| {
        let (open, close) = quotes.split_at(1);
        sql.contains(&format!("{open}{name}{close}"))
    });
    match name.split_once('.').filter(|_| !is_quoted) {
        None => Ok((name, false)),
        Some((schema, topic)) if schema.eq_ignore_ascii_case(LATEST) => Ok((topic, true)),
        Some(_) => {
            Err(Error::Failed(format!("a topic name with dots needs double quotes: {}", quoted(name))))
        }
    }
}

fn add_table(
    database: &Connection,
    sources: &mut Vec<Source>,
    (topic, is_latest): (&str, bool),
    columns: &[Column],
) -> Result<(), Error> {
    if let Some(problem) = invalid_topic_name(topic) {
        return Err(Error::Failed(problem));
    }
    let definitions: Vec<_> = columns.iter().map(|column| column.definition()).collect();
    let create = |schema: &str| {
        database.execute_batch(&format!(
            "CREATE TABLE {schema}.{} ({})",
            quoted(topic),
            definitions.join(", ")
        ))
    };
    match sources.iter_mut().find(|source| source.topic.eq_ignore_ascii_case(topic)) {
        Some(source) if source.topic != topic => return Err(same_but_for_case(&source.topic, topic)),
        Some(source) if is_latest && !source.has_latest => source.has_latest = true,
        Some(_) => {
            return Err(Error::Failed(format!(
                "{topic} is quoted in one place and not in another: use one form"
            )));
        }
        None => {
            if sources.len() == TOPICS_MAX {
                return Err(Error::Failed(format!("the query has more than {TOPICS_MAX} topics: split it")));
            }
            // Also for `latest` alone: SQLite would look there for a name that `main` lacks.
            create("main")?;
            sources.push(Source { topic: topic.to_owned(), has_latest: is_latest, ..Source::default() });
        }
    }
    if is_latest {
        create(LATEST)?;
    }
    Ok(())
}

fn same_but_for_case(one: &str, other: &str) -> Error {
    Error::Failed(format!(
        "{one} and {other} are different topics, but the same table to SQLite: use only one of them in a query"
    ))
}

/// Refuses a second spelling of a topic, for which SQLite would read the table of the first. To tell it from an alias
/// or a string, each occurrence is replaced in turn: only a table is then reported as missing.
fn check_spellings(database: &mut Connection, sql: &str, sources: &[Source]) -> Result<(), Error> {
    const PROBE: &str = "klamm$probe";
    let is_of_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let (bytes, mut count) = (sql.as_bytes(), 0);
    for Source { topic, .. } in sources {
        for (start, window) in bytes.windows(topic.len()).enumerate() {
            let end = start + topic.len();
            let is_other = window.eq_ignore_ascii_case(topic.as_bytes()) && window != topic.as_bytes();
            if !is_other
                || bytes[..start].last().is_some_and(is_of_word)
                || bytes.get(end).is_some_and(is_of_word)
            {
                continue;
            }
            count += 1;
            if count > SPELLINGS_MAX {
                return Err(Error::Failed(format!(
                    "more than {SPELLINGS_MAX} words of the query differ from a topic only in case, such as {}: use fewer",
                    &sql[start..end]
                )));
            }
            // Topic names are ASCII, so the window is on character boundaries.
            let probe = format!("{}{PROBE}{}", &sql[..start], &sql[end..]);
            let Err(error) = compile(database, &probe, sources) else { continue };
            if matches!(error, Error::Memory) {
                return Err(error);
            }
            let name = missing_table(&error).unwrap_or_default().to_ascii_lowercase();
            if name == PROBE || name == format!("{LATEST}.{PROBE}") || name == format!("main.{PROBE}") {
                return Err(same_but_for_case(topic, &sql[start..end]));
            }
        }
    }
    Ok(())
}
