//! The steps of a query.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::contents::Deserializers;
use crate::error::Error;
use crate::load::Loader;
use crate::plan::Source;
use crate::process::Worker;
use crate::read::{Range, Snapshot};
use crate::supervisor::Context;
use crate::table::{Cell, Input};
use klamm_client::cluster::Cluster;
use klamm_registry_client::Client;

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
    pub deserializers: Deserializers,
    pub sql: String,
    pub range: Range,
}

impl Job {
    /// Passes the result to the sink, and returns what was read.
    pub async fn run(self, context: &Context, sink: &mut impl Sink) -> Result<Vec<Input>, Error> {
        let Self { cluster, registry, deserializers, sql, range } = self;
        context.report("compiling it".to_owned());
        let (mut worker, sources) = Worker::start(&sql, context.limits).await?;
        deserializers.check(|topic| sources.iter().any(|source| source.topic == topic))?;
        // The ends of all topics are fixed before the first is read.
        let mut snapshots = Vec::new();
        for Source { topic, areas, .. } in &sources {
            context.report(format!("looking up the offsets of topic {topic}"));
            snapshots.push(Snapshot::take(&cluster, topic, &range, areas).await?);
        }
        let mut inputs = Vec::new();
        for (source, snapshot) in sources.iter().zip(snapshots) {
            let mut loader =
                Loader::new(&mut worker, source, registry.as_ref(), deserializers.of(&source.topic));
            snapshot.read(context, &cluster, &range, &mut loader).await?;
            inputs.push(loader.finish().await?);
        }
        context.report("computing the result".to_owned());
        worker.result(sink, inputs).await
    }
}
