//! Finds the fields of a topic before it is read: in its subject, and in its first and last records.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use crate::columns::{Content, Contents};
use crate::error::Error;
use klamm_client::cluster::Cluster;
use klamm_client::reader::{Chunks, Extent, Scan};
use klamm_protocol::batch::RecordView;
use klamm_registry::Part;
use klamm_registry_client::{Client, Format};
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::{Field, Reading, Shape};

/// Partitions to look at, and offsets at each of their ends.
const PARTITIONS: usize = 4;
const OFFSETS: i64 = 100;
/// Names that are taken from records without a schema.
const NAMES_MAX: usize = 10_000;

pub(crate) struct Sample {
    contents: Contents,
    names: BTreeSet<String>,
    problem: Option<String>,
    /// The latest record whose value carries its own schema.
    newest: Option<RecordView>,
}

fn envelope(record: &RecordView) -> Option<Envelope<'_>> {
    Envelope::of(record.value.as_ref()?)
}

impl Sample {
    pub fn new(registry: Option<Arc<Client>>, topic: &str) -> Self {
        Self {
            contents: Contents::new(registry, topic, Reading::AsNewest),
            names: BTreeSet::new(),
            problem: None,
            newest: None,
        }
    }

    pub async fn add(&mut self, record: &RecordView, bytes_max: usize) -> Result<(), Error> {
        if self.newest.as_ref().is_none_or(|newest| newest.timestamp <= record.timestamp)
            && envelope(record).is_some()
        {
            self.newest = Some(record.clone());
        }
        match self.contents.decode(record, Part::Value, bytes_max).await? {
            Some(text @ Content::Text(_)) => {
                self.names.extend(text.members().take(NAMES_MAX - self.names.len()))
            }
            Some(Content::Undecoded(reason)) => self.problem = Some(reason.into_owned()),
            Some(Content::Decoded(_) | Content::Evolved { .. }) | None => {}
        }
        Ok(())
    }

    pub async fn read(
        &mut self,
        cluster: &Arc<Cluster>,
        extents: &[Extent],
        bytes_max: usize,
    ) -> Result<(), Error> {
        for extent in extents.iter().filter(|extent| extent.start < extent.stable).take(PARTITIONS) {
            for start in BTreeSet::from([extent.start, extent.start.max(extent.stable - OFFSETS)]) {
                let mut scan = Scan::new(cluster, &Extent { start, ..extent.clone() });
                for _ in 0..OFFSETS {
                    let topic = &extent.partition.topic;
                    let Some(record) =
                        scan.next().await.map_err(|failure| crate::read::unreadable(topic, &failure))?
                    else {
                        break;
                    };
                    self.add(&record, bytes_max).await?;
                }
            }
        }
        // The first records of a new schema may be in any partition.
        let others: Vec<_> =
            extents.iter().filter(|extent| extent.start < extent.stable).skip(PARTITIONS).collect();
        if let Some(Extent { partition, topic_id, .. }) = others.first().filter(|_| self.newest.is_some()) {
            let tails = others
                .iter()
                .map(|extent| (extent.partition.partition, extent.start..extent.stable))
                .collect();
            let mut chunks = Chunks::new(cluster, &partition.topic, *topic_id, HashMap::new());
            let newest = chunks.newest(tails, |record| envelope(record).is_some()).await;
            if let Some(record) =
                newest.map_err(|failure| crate::read::unreadable(&partition.topic, &failure))?
            {
                self.add(&record, bytes_max).await?;
            }
        }
        Ok(())
    }

    /// The decoder continues to read the topic, with the types found so far.
    pub async fn finish(mut self) -> Result<(Described, Contents), Error> {
        if let Some(newest) = self.newest.as_ref().and_then(envelope) {
            self.contents.resolve_as(&newest);
        }
        let mut declared = self.contents.shapes().value;
        // The sample may lack some types of an Avro union, or be empty.
        if let Some(schema) = self.contents.latest().await?
            && (schema.format() == Format::Avro || declared == Shape::Any)
        {
            declared = schema.shape(None).into_iter().fold(declared, Shape::merge);
        }
        let fields = if declared.fields().is_empty() {
            Shape::record("", self.names.iter().map(|name| Field::new(name, Shape::Any)))
        } else {
            declared
        };
        let problem = self.problem.filter(|_| fields.fields().is_empty());
        Ok((Described { fields, problem }, self.contents))
    }
}

#[derive(Clone, Default, serde::Deserialize, serde::Serialize)]
pub(crate) struct Described {
    pub fields: Shape,
    /// Why there are no fields.
    pub problem: Option<String>,
}
