//! SQL over topics, with SQLite: `klamm sql` ([`run`]) and queries inside a server ([`query`]).
//!
//! A query runs on a thread of its own ([`supervisor`]) and in three steps ([`engine`]): [`plan`] finds the topics and
//! columns that it uses, [`load`] copies those into a temporary [`database`], and SQLite computes the rows. Virtual
//! tables would avoid the copy, but need unsafe code.

mod columns;
mod command;
mod database;
mod engine;
mod error;
mod load;
mod output;
mod plan;
mod read;
mod supervisor;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

pub use command::{command, run};
use engine::Job;
use klamm_base::types::TimestampMs;
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_tools::registry_client::Client;
pub use output::{write_csv, write_json_lines};
use read::Range;
use table::Collector;
pub use table::{Cell, Cut, Input, Table};

/// What a query reads and returns at most.
#[derive(Clone, Debug)]
pub struct Bounds {
    /// Only records with this timestamp or a later one are read.
    pub since_ms: Option<TimestampMs>,
    /// Partitions to read of each topic; all if empty.
    pub partitions: Vec<i32>,
    /// Bytes of keys, values and headers to read of each topic. More sets [`Input::cut`].
    pub input_bytes: u64,
    /// Time for reading and computing. More is an error.
    pub time: Duration,
    /// Rows of the result. More sets [`Table::is_cut`].
    pub rows: usize,
    /// Bytes of the result's cells. More sets [`Table::is_cut`].
    pub result_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            since_ms: None,
            partitions: Vec::new(),
            input_bytes: 256 << 20,
            time: Duration::from_secs(30),
            rows: 1_000,
            result_bytes: 4 << 20,
        }
    }
}

/// Runs one `SELECT` statement. Dropping the future stops it and frees its temporary files.
///
/// The queries of a process share 256 MiB of memory and 2 GiB of temporary files, and four run at a time. One that
/// runs out of either is repeated alone, so that no query fails because of another.
///
/// SQLite stops only between rows. A row that takes long, as with `instr` on megabytes of repetitive text, keeps its
/// thread and its place among the four until it is computed; the time limit's error is returned on time.
///
/// # Errors
/// The statement is invalid or exceeds a limit, or a topic, a partition or the registry cannot be read. The text may
/// quote records.
pub async fn query(
    cluster: Arc<Cluster>,
    registry: Option<Arc<Client>>,
    sql: &str,
    bounds: &Bounds,
) -> Result<Table, Failure> {
    let Bounds { since_ms, partitions, input_bytes, time, rows, result_bytes } = bounds.clone();
    let range = Range { since_ms, partitions, bytes: input_bytes };
    let job = Job { cluster, registry, sql: sql.to_owned(), range };
    let table = supervisor::shared(time, move |context| {
        let mut collector = Collector::new(rows, result_bytes);
        let inputs = job.run(context, &mut collector)?;
        Ok(collector.into_table(inputs))
    });
    table.await.map_err(|error| Failure::Failed(error.to_string()))
}
