//! Gives a statement the types that SQLite lacks, by writing it again with conversions.
//!
//! SQLite has compiled the statement before, so it is valid. Decimals and times travel as [blobs](crate::functions::exact) through
//! the operations that are known to keep their meaning. Any other gets a number or a text from [`Term::native`].

mod calls;
mod compare;
mod expression;
mod from;
pub mod narrow;
mod path;
mod select;
mod term;
mod unify;

use std::collections::BTreeSet;
use std::fmt;

use rusqlite::Connection;
use sqlite3_parser::ast::fmt::ToTokens;
use sqlite3_parser::ast::{Cmd, Stmt};
use sqlite3_parser::lexer::Scanner;
use sqlite3_parser::lexer::sql::{Parser, TokenType, Tokenizer};
use sqlite3_parser::{Bump, FallibleIterator as _};

use crate::error::Error;
use crate::fields::{Topic, named_in};
use from::{Common, Scope};
use narrow::Area;
pub use term::{Origin, Term, Type};

type Result<T> = std::result::Result<T, Error>;

#[derive(Default)]
pub struct Rewritten<'a> {
    pub sql: String,
    /// Of the result's columns.
    pub types: Vec<Type<'a>>,
    /// The operands of joins.
    pub joined: BTreeSet<Origin>,
    /// For each use of a topic, its index and the records that can affect the result.
    pub reads: Vec<(usize, Vec<Area>)>,
    /// Number of rows that complete the result, if further records can only append rows.
    pub enough: Option<u32>,
    /// With the index of their topic.
    pub warnings: BTreeSet<(usize, String)>,
}

struct Rewriter<'a, 'd> {
    database: &'d Connection,
    topics: &'a [Topic],
    /// The innermost is last.
    scopes: Vec<Scope<'a>>,
    commons: Vec<Common<'a>>,
    /// True once the outermost `SELECT` has begun.
    has_begun: bool,
    has_aggregate: bool,
    has_packed_window: bool,
    /// True within the modifier of a date function, where a time can only mean its number.
    is_in_modifier: bool,
    /// Fields that have different types in values that were combined.
    conflicts: BTreeSet<String>,
    /// The constants among the results of `CASE`, `coalesce` and the like so far.
    alternatives: BTreeSet<String>,
    done: Rewritten<'a>,
}

/// The database tells the types of fields without a schema.
pub fn rewrite<'a>(database: &Connection, sql: &str, topics: &'a [Topic]) -> Result<Rewritten<'a>> {
    let arena = Bump::new();
    let sql = std::iter::successors(Some(sql.to_owned()), |sql| spell_offset(sql)).last().unwrap_or_default();
    let command = Parser::new(&arena, sql.as_bytes())
        .next()
        .map_err(|error| Error::Failed(format!("this syntax is not supported: {error}")))?;
    let (prefix, select) = match command {
        Some(Cmd::Stmt(Stmt::Select(select))) => ("", select),
        Some(Cmd::Explain(Stmt::Select(select))) => ("EXPLAIN ", select),
        Some(Cmd::ExplainQueryPlan(Stmt::Select(select))) => ("EXPLAIN QUERY PLAN ", select),
        _ => return refuse(crate::plan::READ_ONLY),
    };
    let mut rewriter = Rewriter {
        database,
        topics,
        scopes: Vec::new(),
        commons: Vec::new(),
        has_begun: false,
        has_aggregate: false,
        has_packed_window: false,
        is_in_modifier: false,
        conflicts: BTreeSet::new(),
        alternatives: BTreeSet::new(),
        done: Rewritten::default(),
    };
    let query = rewriter.select(select)?;
    let mut done = Rewritten { sql: format!("{prefix}{query}"), ..rewriter.done };
    for (index, topic) in topics.iter().enumerate() {
        done.warnings.extend(topic.version_warnings(&sql).into_iter().map(|warning| (index, warning)));
    }
    for name in named_in(&sql, &rewriter.conflicts) {
        let warning = format!(
            "'{name}' has different types in the combined topics: select it from each, instead of the whole value"
        );
        done.warnings.insert((0, warning));
    }
    if prefix.is_empty() {
        done.types = query.columns().into_iter().map(|(_, term)| term.kind).collect();
        done.enough =
            narrow::enough(select, topics).filter(|_| done.reads.len() == 1 && !rewriter.has_aggregate);
    }
    Ok(done)
}

/// Writes one `LIMIT a, b` as `LIMIT b OFFSET a`. The parser would take `b` for the offset.
fn spell_offset(sql: &str) -> Option<String> {
    // For each open parenthesis, the ends of its `LIMIT` and of the comma after that.
    let (mut scanner, mut levels, mut last) =
        (Scanner::new(Tokenizer::new()), vec![(None::<usize>, None::<usize>)], 0);
    loop {
        let (_, token, end) = scanner.scan(sql.as_bytes()).ok()?;
        match (token.map(|(_, kind)| kind), levels.last_mut()?) {
            (None | Some(TokenType::TK_RP | TokenType::TK_SEMI), &mut (Some(limit), Some(comma))) => {
                return Some(format!(
                    "{} {} OFFSET {} {}",
                    &sql[..limit],
                    &sql[comma..last],
                    &sql[limit..comma - 1],
                    &sql[last..]
                ));
            }
            (None, _) => return None,
            (Some(TokenType::TK_LIMIT), (limit, _)) => *limit = Some(end),
            (Some(TokenType::TK_COMMA), (Some(_), comma)) => *comma = Some(end),
            (Some(TokenType::TK_LP), _) => levels.push((None, None)),
            (Some(TokenType::TK_RP), _) => drop(levels.pop()),
            _ => {}
        }
        last = end;
    }
}

fn refuse<T>(reason: impl Into<String>) -> Result<T> {
    Err(Error::Failed(reason.into()))
}

/// The text of a node that needs no change.
fn verbatim(node: &impl ToTokens) -> String {
    fmt::from_fn(|f| node.to_fmt(f)).to_string()
}

/// The same after a space, or nothing.
fn optional(node: Option<&impl ToTokens>) -> String {
    node.map(|node| format!(" {}", verbatim(node))).unwrap_or_default()
}

/// The content of a name or a string.
fn unquoted(token: &str) -> String {
    match token.get(..1) {
        Some("[") => token[1..token.len() - 1].to_owned(),
        Some(quote @ ("\"" | "'" | "`")) => token[1..token.len() - 1].replace(&quote.repeat(2), quote),
        _ => token.to_owned(),
    }
}

/// A name as SQLite compares it.
fn folded(token: &str) -> String {
    unquoted(token).to_ascii_lowercase()
}

fn listed(terms: &[Term<'_>]) -> String {
    terms.iter().map(|term| term.sql.as_str()).collect::<Vec<_>>().join(", ")
}
