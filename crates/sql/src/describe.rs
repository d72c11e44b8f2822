//! Finds the fields of a topic before it is read: in its subject, and in its first and last records.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::columns::{Content, Contents};
use crate::error::Error;
use klamm_client::cluster::Cluster;
use klamm_client::reader::{Extent, Scan};
use klamm_protocol::batch::RecordView;
use klamm_registry::Part;
use klamm_registry_client::{Client, Error as RegistryError};
use klamm_schema::value::{Field, Shape};

/// Partitions to look at, and offsets at each of their ends.
const PARTITIONS: usize = 4;
const OFFSETS: i64 = 100;
/// The newest versions of a subject that are fetched.
const VERSIONS_MAX: usize = 100;
/// Names that are taken from records without a schema.
const NAMES_MAX: usize = 10_000;

pub(crate) struct Sample {
    contents: Contents,
    names: BTreeSet<String>,
    problem: Option<String>,
}

impl Sample {
    pub fn new(registry: Option<Arc<Client>>) -> Self {
        Self { contents: Contents::new(registry, Shape::Any), names: BTreeSet::new(), problem: None }
    }

    pub async fn add(&mut self, topic: &str, record: &RecordView, bytes_max: usize) -> Result<(), Error> {
        match self.contents.decode(topic, record, Part::Value, bytes_max).await? {
            Some(Content::Text(text)) => {
                let members: std::collections::BTreeMap<String, serde::de::IgnoredAny> =
                    serde_json::from_str(text).unwrap_or_default();
                self.names.extend(members.into_keys().take(NAMES_MAX - self.names.len()));
            }
            Some(Content::Undecoded(reason)) => self.problem = Some(reason.into_owned()),
            Some(Content::Decoded(_)) | None => {}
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
                    self.add(topic, &record, bytes_max).await?;
                }
            }
        }
        Ok(())
    }

    pub async fn finish(self, registry: Option<&Client>, topic: &str) -> Result<Described, Error> {
        let (mut declared, messages) = (self.contents.shapes().value, self.contents.messages());
        if let Some(registry) = registry {
            let versions: Vec<i32> =
                usable(registry.get(&["subjects", &format!("{topic}-value"), "versions"], &[]).await)?;
            for version in &versions[versions.len().saturating_sub(VERSIONS_MAX)..] {
                let Some(schema) = usable(registry.schema_of(topic, Part::Value, *version).await)? else {
                    continue;
                };
                declared = messages
                    .iter()
                    .filter_map(|message| schema.shape(message.as_deref()))
                    .fold(declared, Shape::merge);
            }
        }
        let fields = if declared.fields().is_empty() {
            Shape::record("", self.names.iter().map(|name| Field::new(name, Shape::Any)))
        } else {
            declared.clone()
        };
        let problem = self.problem.filter(|_| fields.fields().is_empty());
        Ok(Described { fields, declared, problem })
    }
}

#[derive(Clone, Default, serde::Deserialize, serde::Serialize)]
pub(crate) struct Described {
    pub fields: Shape,
    /// What the schemas say, which is nothing for plain JSON.
    #[serde(skip)]
    pub declared: Shape,
    /// Why there are no fields.
    pub problem: Option<String>,
}

/// Records whose schema cannot be had are reported when they are read.
fn usable<T: Default>(result: Result<T, RegistryError>) -> Result<T, Error> {
    if let Err(RegistryError::Unavailable(reason)) = result {
        Err(Error::Unavailable(reason))
    } else {
        Ok(result.unwrap_or_default())
    }
}
