//! The versions of a topic's value schema, as one type.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use super::{Client, Decoded, Error, SchemaId, Writer};
use klamm_registry::Part;
use klamm_schema::value::{Evolution, Shape};

/// The newest versions of a subject that are fetched.
const VERSIONS_MAX: usize = 100;

/// Reads the values of one topic as a consumer with its newest schema does.
pub struct History {
    client: Arc<Client>,
    topic: String,
    /// By the name of the record type.
    shapes: HashMap<Option<String>, Shape>,
    evolutions: HashMap<(SchemaId, Option<String>), Option<Evolution>>,
}

/// A topic need not have a subject, and records whose schema cannot be had are reported when they are decoded.
fn optional<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    if let Err(Error::Unavailable(_)) = result { result } else { Ok(result.unwrap_or_default()) }
}

impl History {
    pub fn new(client: Arc<Client>, topic: &str) -> Self {
        Self { client, topic: topic.to_owned(), shapes: HashMap::new(), evolutions: HashMap::new() }
    }

    /// Covers all versions of the writer's type, in the subject that one of the three naming strategies gives it.
    pub async fn shape(&mut self, writer: Option<&Writer<'_>>) -> Result<&Shape, Error> {
        let message = writer.and_then(|writer| writer.message.as_deref());
        let name = writer.and_then(|writer| writer.message.clone().or_else(|| writer.schema.parsed.name()));
        let entry = match self.shapes.entry(name.clone()) {
            Entry::Occupied(known) => return Ok(known.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let by_name = name.into_iter().flat_map(|name| [format!("{}-{name}", self.topic), name]);
        let mut shape = None::<Shape>;
        for subject in [super::encoder::topic_subject(&self.topic, Part::Value)].into_iter().chain(by_name) {
            let versions: Vec<i32> =
                optional(self.client.get(&["subjects", &subject, "versions"], &[]).await)?;
            for version in &versions[versions.len().saturating_sub(VERSIONS_MAX)..] {
                let schema = optional(self.client.schema_in(&subject, *version).await)?;
                shape = shape
                    .into_iter()
                    .chain(schema.and_then(|schema| schema.shape(message)))
                    .reduce(Shape::merge);
            }
            if shape.is_some() {
                break;
            }
        }
        Ok(entry.insert(shape.unwrap_or_default()))
    }

    /// A value in the plain notation, with the fields that were renamed or added since. `None` if it lacks none.
    pub async fn complete(
        &mut self,
        decoded: &Decoded,
        writer: &Writer<'_>,
    ) -> Result<Option<String>, Error> {
        let key = (decoded.id, writer.message.clone());
        if !self.evolutions.contains_key(&key) {
            let written = writer.schema.shape(writer.message.as_deref()).unwrap_or_default();
            let evolution = Evolution::between(&written, Box::pin(self.shape(Some(writer))).await?);
            self.evolutions.insert(key.clone(), evolution);
        }
        let too_deep = || Error::Invalid("it is nested too deeply".to_owned());
        self.evolutions[&key]
            .as_ref()
            .map(|evolution| evolution.apply(&decoded.json).ok_or_else(too_deep))
            .transpose()
    }
}
