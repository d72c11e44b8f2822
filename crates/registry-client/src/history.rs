//! The versions of a topic's value schema, as one type.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use super::{Client, Error, SchemaId, Writer};
use klamm_registry::Part;
use klamm_schema::value::{Evolution, Reading, Shape};

/// The newest versions of a subject that are fetched.
const VERSIONS_MAX: usize = 100;

/// Resolves the values of one topic against the newest version of their type.
pub struct History {
    client: Arc<Client>,
    topic: String,
    reading: Reading,
    /// By the name of the record type.
    newest: HashMap<Option<String>, Option<Shape>>,
    evolutions: HashMap<(SchemaId, Option<String>), Evolution>,
}

/// A topic need not have a subject, and records whose schema cannot be had are reported when they are decoded.
fn optional<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    if let Err(Error::Unavailable(_)) = result { result } else { Ok(result.unwrap_or_default()) }
}

/// Follows a type through the subject that one of the three naming strategies gives it.
async fn newest(client: &Client, topic: &str, name: Option<&str>) -> Result<Option<Shape>, Error> {
    let mut subjects = vec![super::encoder::topic_subject(topic, Part::Value)];
    subjects.extend(name.iter().flat_map(|name| [format!("{topic}-{name}"), (*name).to_owned()]));
    let mut shape = None::<Shape>;
    for subject in subjects {
        let versions: Vec<i32> = optional(client.get(&["subjects", &subject, "versions"], &[]).await)?;
        for version in &versions[versions.len().saturating_sub(VERSIONS_MAX)..] {
            let schema = optional(client.schema_in(&subject, *version).await)?;
            // The type may have been renamed.
            let next = schema.and_then(|schema| schema.shape(shape.as_ref().and_then(Shape::name).or(name)));
            shape = shape
                .into_iter()
                .chain(next)
                .reduce(|old, new| Evolution::between(&old, &new, Reading::AsNewest).shape);
        }
        if shape.is_some() {
            break;
        }
    }
    Ok(shape)
}

impl History {
    pub fn new(client: Arc<Client>, topic: &str, reading: Reading) -> Self {
        Self { client, topic: topic.to_owned(), reading, newest: HashMap::new(), evolutions: HashMap::new() }
    }

    /// # Errors
    /// The registry is unavailable.
    pub async fn evolution(&mut self, id: SchemaId, writer: &Writer<'_>) -> Result<&Evolution, Error> {
        let entry = match self.evolutions.entry((id, writer.name().map(str::to_owned))) {
            Entry::Occupied(known) => return Ok(known.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let name = entry.key().1.clone().or_else(|| writer.schema.parsed.name());
        if let Entry::Vacant(unknown) = self.newest.entry(name.clone()) {
            unknown.insert(Box::pin(newest(&self.client, &self.topic, name.as_deref())).await?);
        }
        let written = writer.schema.shape(writer.name()).unwrap_or_default();
        Ok(entry.insert(Evolution::between(
            &written,
            self.newest[&name].as_ref().unwrap_or(&written),
            self.reading,
        )))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::Mock;
    use crate::{Decoder, Notation, Source};
    use klamm_registry::Strategy;

    /// Reads a payload of the first version, as it was written and as the newest version does. The unresolved names follow.
    async fn read(kind: &str, versions: impl Iterator<Item = String>, payload: &[u8]) -> Value {
        let mock = Mock::start().await;
        for schema in versions {
            mock.register("t-value", &json!({"schemaType": kind, "schema": schema}));
        }
        let client = mock.client(&[]).await;
        let source = Source { topic: "t", part: Part::Value, strategy: Strategy::TopicName, header: None };
        let mut decoder = Decoder::new(Arc::clone(&client), false);
        let (decoded, writer) = decoder
            .decode_as(source, &SchemaId::Id(1).prefix(payload), Notation::Plain)
            .await
            .expect("a record");
        let mut values = Vec::new();
        for reading in [Reading::AsWritten, Reading::AsNewest] {
            let mut history = History::new(Arc::clone(&client), "t", reading);
            let evolution = history.evolution(decoded.id, &writer).await.expect("a registry");
            let json = evolution.apply(&decoded.json).expect("JSON");
            values.push(serde_json::from_str(json.as_ref().unwrap_or(&decoded.json)).expect("JSON"));
            values.extend(
                evolution.differing.iter().filter(|_| reading == Reading::AsNewest).map(|name| json!(name)),
            );
        }
        Value::Array(values)
    }

    #[tokio::test]
    async fn avro_is_resolved_by_names_and_aliases() {
        let record =
            |name: &str, fields: &[&Value]| json!({"type": "record", "name": name, "fields": fields});
        let with = |kind: Value| record("A", &[&json!({"name": "n", "type": kind})]);
        let (n, added) =
            (json!({"name": "n", "type": "int"}), json!({"name": "c", "type": "int", "default": 9}));
        let (a, b, grown) = (record("A", &[&n]), record("B", &[&n]), record("A", &[&n, &added]));
        let renamed = json!({"type": "record", "name": "B", "aliases": ["A"], "fields": [n]});
        let m = json!({"name": "m", "aliases": ["n"], "type": "int"});
        let (plain, defaulted, labelled) =
            (json!({"n": 1}), json!({"n": 1, "c": 9}), json!({"n": {"int": 1}}));
        for (versions, payload, expected) in [
            (vec![a.clone(), record("A", &[&m])], &[2][..], json!([plain, {"m": 1}])),
            (vec![a.clone(), record("A", &[&added])], &[2], json!([plain, defaulted])),
            (vec![a.clone(), renamed, record("B", &[&n, &added])], &[2], json!([plain, defaulted])),
            (vec![json!([a, b]), json!([b, grown])], &[0, 2], json!([plain, defaulted])),
            (vec![json!([a, b]), json!([b, grown])], &[2, 2], json!([plain, plain])),
            (
                vec![with(json!(["null", "int"])), with(json!(["null", "int", "string"]))],
                &[2, 2],
                json!([labelled, labelled]),
            ),
            (vec![a.clone(), with(json!(["string", "int"]))], &[2], json!([plain, labelled])),
            (
                vec![a.clone(), with(json!({"type": "int", "logicalType": "date"}))],
                &[2],
                json!([plain, {"n": "1970-01-02"}]),
            ),
        ] {
            assert_eq!(
                read("AVRO", versions.iter().map(Value::to_string), payload).await,
                expected,
                "{versions:?}"
            );
        }
    }

    #[tokio::test]
    async fn protobuf_is_resolved_by_numbers() {
        for (versions, expected) in [
            (["int32 a = 1;", "int32 b = 1; int32 a = 2;"], json!([{"a": 1}, {"b": 1, "a": 0}])),
            (
                ["E e = 1; enum E { U = 0; }", "E e = 1; enum E { U = 0; Y = 1; }"],
                json!([{"e": 1}, {"e": "Y"}]),
            ),
            (
                ["optional int32 a = 1; optional int32 b = 2;", "int32 a = 1; int32 b = 2;"],
                json!([{"a": 1}, {"a": 1, "b": 0}]),
            ),
            (["int32 a = 1;", "repeated int32 a = 1;"], json!([{"a": 1}, {"a": 1}, "a"])),
            (["int32 a = 1; M m = 2;", "int32 b = 1; M m = 2;"], json!([{"a": 1}, {"b": 1}, "b"])),
            (["int32 a = 1;", "optional int32 a = 2;"], json!([{"a": 1}, {}, "a"])),
            (
                ["E e = 1; enum E { U = 0; X = 1; }", "E e = 1; enum E { U = 0; Y = 1; }"],
                json!([{"e": "X"}, {"e": "Y"}, "X"]),
            ),
        ] {
            let files =
                versions.iter().map(|fields| format!(r#"syntax = "proto3"; message M {{ {fields} }}"#));
            assert_eq!(read("PROTOBUF", files, &[0, 8, 1]).await, expected, "{versions:?}");
        }
    }
}
