//! The child process in which SQLite runs one query.
//!
//! SQLite looks for an interrupt only at jumps, and one call of `trim`, `instr` or `json_patch` can take hours. Only a
//! process can be stopped at any time.

use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Stdin, Stdout, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rusqlite::Connection;

use crate::columns::JSON_TYPE;
use crate::database::{self, Tables};
use crate::error::Error;
use crate::plan::{plan, restrict};
use crate::supervisor::Limits;
use crate::wire::{self, BUFFER_BYTES, Frame, GREETING, Json, Reply, Request};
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
    let mut waiting = await_input(input)?;
    let mut database = database::open(limits)?;
    let sources = plan(&mut database, &sql)?;
    output.reply(&Reply::Sources(sources.clone()))?;
    for source in &sources {
        let mut input = waiting.join().unwrap_or_else(|_| end(PANICKED));
        let mut tables = Tables::new(&database, source)?;
        loop {
            receive(&mut input, &mut body)?;
            if body.is_empty() {
                break;
            }
            tables.insert(wire::values(&body))?;
        }
        waiting = await_input(input)?;
        tables.finish()?;
    }
    restrict(&mut database, &sources)?;
    execute(&database, &sql, limits, output)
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

fn execute(database: &Connection, sql: &str, limits: Limits, output: &Output) -> Result<(), Error> {
    let mut statement = database.prepare(sql)?;
    let has_json = statement.columns().any(|column| column.decl_type() == Some(JSON_TYPE));
    let json = if has_json && has_compound(database, sql)? { Json::Structures } else { Json::All };
    let columns = statement
        .columns()
        .map(|column| (column.name().to_owned(), (column.decl_type() == Some(JSON_TYPE)).then_some(json)));
    let columns: Vec<_> = columns.collect();
    let count = columns.len();
    output.reply(&Reply::Columns(columns))?;
    let (mut rows, mut frame) = (statement.raw_query(), Frame::default());
    while let Some(row) = rows.next()? {
        for index in 0..count {
            frame.push(row.get_ref(index)?);
            if frame.size() > limits.value_bytes() {
                return Err(Error::Size);
            }
        }
        frame.move_to(&mut *output.lock())?;
    }
    Ok(())
}
