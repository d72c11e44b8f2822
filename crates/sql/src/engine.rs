//! The steps of a query, on its thread.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use rusqlite::Connection;
use rusqlite::types::ValueRef;

use crate::columns::{Contents, JSON_TYPE, is_json};
use crate::database;
use crate::error::Error;
use crate::load::Loader;
use crate::plan::{Source, plan, restrict};
use crate::read::{Range, Snapshot};
use crate::supervisor::Context;
use crate::table::{Cell, Input};
use klamm_client::cluster::Cluster;
use klamm_tools::registry_client::Client;

/// Receiver of a result.
pub(crate) trait Sink {
    fn begin(&mut self, columns: Vec<String>) -> io::Result<()>;
    /// Breaks if no more rows are wanted.
    fn row(&mut self, row: Vec<Cell>) -> io::Result<ControlFlow<()>>;
}

#[derive(Clone)]
pub(crate) struct Job {
    pub cluster: Arc<Cluster>,
    pub registry: Option<Arc<Client>>,
    pub sql: String,
    pub range: Range,
}

impl Job {
    /// Passes the result to the sink, and returns what was read.
    pub fn run(self, context: &Context, sink: &mut impl Sink) -> Result<Vec<Input>, Error> {
        let Self { cluster, registry, sql, range } = self;
        context.report("compiling it".to_owned());
        let mut database = database::open(context)?;
        let sources = plan(context, &mut database, &sql)?;
        // The ends of all topics are fixed before the first is read.
        let mut snapshots = Vec::new();
        for Source { topic, .. } in &sources {
            context.report(format!("looking up the offsets of topic {topic}"));
            snapshots.push(context.block_on(Snapshot::take(&cluster, topic, &range))?);
        }
        let (mut contents, mut inputs) = (Contents::new(registry), Vec::new());
        for (source, snapshot) in sources.iter().zip(snapshots) {
            let mut loader = Loader::new(&database, source, &mut contents)?;
            context.block_on(snapshot.read(context, &cluster, &range, &mut loader))?;
            inputs.push(loader.finish()?);
        }
        execute(context, &mut database, &sql, &sources, sink)?;
        Ok(inputs)
    }
}

/// Computes the result from the loaded tables.
pub(crate) fn execute(
    context: &Context,
    database: &mut Connection,
    sql: &str,
    sources: &[Source],
    sink: &mut impl Sink,
) -> Result<(), Error> {
    context.report("computing the result".to_owned());
    restrict(database, sources)?;
    let mut statement = database.prepare(sql)?;
    let has_json: Vec<_> = statement.columns().map(|column| column.decl_type() == Some(JSON_TYPE)).collect();
    sink.begin(distinct(statement.column_names()))?;
    let row_bytes_max = usize::try_from(database::value_bytes_max(context.limits)).unwrap_or(usize::MAX);
    let mut rows = statement.raw_query();
    while let Some(row) = rows.next()? {
        let (mut cells, mut bytes) = (Vec::with_capacity(has_json.len()), 0);
        for (index, has_json) in has_json.iter().enumerate() {
            let cell = cell(row.get_ref(index)?, *has_json);
            bytes += cell.size();
            if bytes > row_bytes_max {
                return Err(Error::Size);
            }
            cells.push(cell);
        }
        if sink.row(cells)?.is_break() {
            break;
        }
    }
    Ok(())
}

fn cell(value: ValueRef<'_>, has_json: bool) -> Cell {
    match value {
        ValueRef::Null => Cell::Null,
        ValueRef::Integer(number) => Cell::Integer(number),
        ValueRef::Real(number) => Cell::Real(number),
        ValueRef::Text(bytes) => match str::from_utf8(bytes) {
            // A compound SELECT has the declared types of only one of its parts.
            Ok(text) if has_json && is_json(text) => Cell::Json(text.to_owned()),
            Ok(text) => Cell::Text(text.to_owned()),
            Err(_) => Cell::Blob(bytes.to_vec()),
        },
        ValueRef::Blob(bytes) => Cell::Blob(bytes.to_vec()),
    }
}

/// Numbers repeated names, which would overwrite each other in a JSON object.
fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut taken = BTreeSet::new();
    let unique = |name: &str| {
        let (mut unique, mut number) = (name.to_owned(), 1);
        while !taken.insert(unique.clone()) {
            number += 1;
            unique = format!("{name}_{number}");
        }
        unique
    };
    names.map(unique).collect()
}
