//! The steps of a query.

use std::collections::HashMap;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::columns::Contents;
use crate::describe::Sample;
use crate::error::Error;
use crate::load::Loader;
use crate::plan::Source;
use crate::process::Worker;
use crate::read::{Range, Snapshot};
use crate::rewrite::narrow::Area;
use crate::supervisor::Context;
use crate::table::{Cell, Input};
use klamm_client::cluster::Cluster;
use klamm_registry_client::Client;
use klamm_schema::value::Reading;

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
    pub async fn run(self, context: &Context, sink: &mut impl Sink) -> Result<Vec<Input>, Error> {
        let Self { cluster, registry, sql, range } = self;
        context.report("compiling it".to_owned());
        let mut sampled = HashMap::new();
        let describe = async |topic: &str| {
            context.report(format!("looking up the fields of topic {topic}"));
            let (mut sample, all) =
                (Sample::new(registry.clone(), topic), Range { since_ms: None, ..range.clone() });
            sample
                .read(
                    &cluster,
                    &Snapshot::take(&cluster, topic, &all, &[Area::ALL]).await?.extents,
                    context.limits.value_bytes(),
                )
                .await?;
            let (described, contents) = sample.finish().await?;
            sampled.insert(topic.to_owned(), contents);
            Ok(described)
        };
        let (mut worker, sources) = Box::pin(Worker::start(&sql, context.limits, describe)).await?;
        // The ends of all topics are fixed before the first is read.
        let mut snapshots = Vec::new();
        for Source { topic, areas, .. } in &sources {
            context.report(format!("looking up the offsets of topic {topic}"));
            snapshots.push(Snapshot::take(&cluster, topic, &range, areas).await?);
        }
        let mut inputs = Vec::new();
        for (source, snapshot) in sources.iter().zip(snapshots) {
            let contents = sampled
                .remove(&source.topic)
                .unwrap_or_else(|| Contents::new(registry.clone(), &source.topic, Reading::AsWritten));
            let mut loader = Loader::new(&mut worker, source, contents);
            snapshot.read(context, &cluster, &range, &mut loader).await?;
            inputs.push(loader.finish().await?);
        }
        context.report("computing the result".to_owned());
        worker.result(sink, &mut inputs).await?;
        Ok(inputs)
    }
}
