//! The child process in which SQLite runs one query.
//!
//! SQLite looks for an interrupt only at jumps, and one call of `trim`, `instr` or `json_patch` can take hours. Only a
//! process can be stopped at any time.

use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Stdin, Stdout, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rusqlite::Connection;
use rusqlite::types::Value;

use crate::columns::JSON_TYPE;
use crate::database::{self, Tables};
use crate::error::Error;
use crate::fields::Topic;
use crate::functions::exact::{show_decimal, unpack_decimal};
use crate::functions::{SKIPPED, show_time};
use crate::plan::{plan, restrict};
use crate::rewrite::{Rewritten, rewrite};
use crate::supervisor::Limits;
use crate::wire::{self, BUFFER_BYTES, Frame, GREETING, Json, Loaded, Reply, Request};
use klamm_base::process::end::{FAILED, PANICKED, end};

/// Command that starts a worker.
pub(crate) const COMMAND: &str = "sql-worker";
/// SQLite compiles statements recursively. Only the pages that it touches take memory.
const STACK_BYTES: usize = 64 << 20;
/// Interval at which the temporary files are measured, and the rows so far are sent.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone)]
struct Output(Arc<Mutex<BufWriter<Stdout>>>);

impl Output {
    fn lock(&self) -> MutexGuard<'_, BufWriter<Stdout>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reply(&self, reply: &Reply) -> Result<(), Error> {
        let mut output = self.lock();
        Frame::json(reply)?.move_to(&mut *output)?;
        Ok(output.flush()?)
    }

    fn finish(&self, result: Result<(), Error>) -> ! {
        let sent = self.reply(&result.map_or_else(Reply::Failed, |()| Reply::Done));
        end(if sent.is_ok() { 0 } else { FAILED })
    }
}

/// Serves the query on standard input, and exits.
pub(crate) fn run() -> ! {
    let output = Output(Arc::new(Mutex::new(BufWriter::with_capacity(BUFFER_BYTES, io::stdout()))));
    let own = output.clone();
    match thread::Builder::new().stack_size(STACK_BYTES).spawn(move || serve(&own)) {
        Ok(thread) => output.finish(thread.join().unwrap_or_else(|_| end(PANICKED))),
        Err(_) => end(FAILED),
    }
}

fn receive(input: &mut impl Read, body: &mut Vec<u8>) -> io::Result<()> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    body.resize(u32::from_le_bytes(length) as usize, 0);
    input.read_exact(body)
}

fn serve(output: &Output) -> Result<(), Error> {
    output.lock().write_all(GREETING.as_bytes())?;
    output.lock().flush()?;
    let (mut input, mut body) = (BufReader::with_capacity(BUFFER_BYTES, io::stdin()), Vec::new());
    receive(&mut input, &mut body)?;
    let Request { sql, limits } = serde_json::from_slice(&body).map_err(io::Error::from)?;
    let watched = output.clone();
    thread::Builder::new().spawn(move || watch(&watched, limits))?;
    let mut waiting = Some(await_input(input)?);
    let mut database = database::open(limits)?;
    let mut topics = plan(&mut database, &sql, |topic| {
        output.reply(&Reply::Describe(topic.to_owned()))?;
        next_message(&mut waiting, |_| Ok(()))
    })?;
    let sources: Vec<_> = topics.iter().map(|topic| topic.source.clone()).collect();
    output.reply(&Reply::Sources(sources.clone()))?;
    for (source, topic) in sources.iter().zip(&mut topics) {
        let mut tables = Tables::new(&database, source)?;
        loop {
            let Loaded { shapes, is_last } =
                next_message(&mut waiting, |row| tables.insert(wire::values(row)))?;
            topic.shapes = shapes;
            if is_last {
                break;
            }
            output.reply(&Reply::Enough(has_enough(&database, &sql, topic)?))?;
        }
        tables.finish()?;
        topic.add_fields(&database)?;
    }
    let rewritten = rewrite(&database, &sql, &topics)?;
    database::index(&database, &topics, &rewritten.joined)?;
    restrict(&mut database, &sources)?;
    execute(&database, &sql, rewritten, limits, output)
}

/// Passes on the rows before the next message.
fn next_message<T: serde::de::DeserializeOwned>(
    waiting: &mut Option<JoinHandle<BufReader<Stdin>>>,
    mut row: impl FnMut(&[u8]) -> Result<(), Error>,
) -> Result<T, Error> {
    let mut input = waiting.take().and_then(|thread| thread.join().ok()).unwrap_or_else(|| end(PANICKED));
    let mut body = Vec::new();
    while receive(&mut input, &mut body).map(|()| wire::is_row(&body))? {
        row(&body)?;
    }
    *waiting = Some(await_input(input)?);
    Ok(serde_json::from_slice(&body).map_err(io::Error::from)?)
}

fn has_enough(database: &Connection, sql: &str, topic: &Topic) -> Result<bool, Error> {
    topic.add_fields(database)?;
    let sql = rewrite(database, sql, std::slice::from_ref(topic))?.sql;
    let rows: u32 = database.query_row(&format!("SELECT count(*) FROM ({sql})"), [], |row| row.get(0))?;
    topic.drop_fields(database).map(|()| Some(rows) == topic.source.enough)
}

/// Gives the input back when it has more, and exits at its end: a parent that is killed cannot kill its worker, but
/// its pipe closes.
fn await_input(mut input: BufReader<Stdin>) -> io::Result<JoinHandle<BufReader<Stdin>>> {
    thread::Builder::new().spawn(move || {
        if input.fill_buf().is_ok_and(|bytes| !bytes.is_empty()) { input } else { end(FAILED) }
    })
}

fn watch(output: &Output, limits: Limits) {
    loop {
        thread::sleep(WATCH_INTERVAL);
        if database::temporary_bytes() > Some(limits.space) {
            output.finish(Err(Error::Space));
        }
        if output.lock().flush().is_err() {
            end(FAILED);
        }
    }
}

/// True if the statement has a compound SELECT, whose columns have the declared types of only one of its parts.
fn has_compound(database: &Connection, sql: &str) -> Result<bool, Error> {
    const DETAIL: usize = 3;
    // A statement may follow empty ones, and then cannot be explained.
    let Ok(mut plan) = database.prepare(&format!("EXPLAIN QUERY PLAN {sql}")) else { return Ok(true) };
    let mut steps = plan.raw_query();
    while let Some(step) = steps.next()? {
        let detail = step.get_ref(DETAIL)?.as_str().unwrap_or_default();
        if ["COMPOUND QUERY", "MERGE (", "RECURSIVE STEP"].iter().any(|start| detail.starts_with(start)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn execute(
    database: &Connection,
    sql: &str,
    rewritten: Rewritten<'_>,
    limits: Limits,
    output: &Output,
) -> Result<(), Error> {
    // The user's statement names the columns.
    let statement = database.prepare(sql)?;
    let has_json = statement.columns().any(|column| column.decl_type() == Some(JSON_TYPE));
    let json = if has_json && has_compound(database, sql)? { Json::Structures } else { Json::All };
    let columns = statement
        .columns()
        .map(|column| (column.name().to_owned(), (column.decl_type() == Some(JSON_TYPE)).then_some(json)));
    let (mut columns, mut types): (Vec<_>, _) = (columns.collect(), rewritten.types);
    types.resize(columns.len(), Default::default());
    for ((_, json), _) in columns.iter_mut().zip(&types).filter(|(_, kind)| kind.scale().is_some()) {
        *json = Some(Json::Decimals);
    }
    let mut statement = database.prepare(&rewritten.sql)?;
    output.reply(&Reply::Columns(columns))?;
    let warn = |(topic, warning): &(usize, String)| output.reply(&Reply::Warning(*topic, warning.clone()));
    rewritten.warnings.iter().try_for_each(warn)?;
    let (mut rows, mut frame, mut skipped) = (statement.raw_query(), Frame::default(), None);
    loop {
        let row = rows.next()?;
        if skipped.is_none() {
            skipped = SKIPPED.get();
            skipped.map(warn).transpose()?;
        }
        let Some(row) = row else { return Ok(()) };
        for (index, kind) in types.iter().enumerate() {
            let value = row.get_ref(index)?;
            let shown = value.as_blob().ok().and_then(|packed| match kind.scale() {
                Some(scale) => Some(Value::Text(show_decimal(&unpack_decimal(packed)?, scale))),
                None => show_time(packed, kind.time()?),
            });
            frame.push(shown.as_ref().map_or(value, Into::into));
            if frame.size() > limits.value_bytes() {
                return Err(Error::Size);
            }
        }
        frame.move_to(&mut *output.lock())?;
    }
}
