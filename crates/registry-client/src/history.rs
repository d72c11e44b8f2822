//! The versions of a topic's value schema, as one type.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::{Client, Error, Format, SchemaId, Writer};
use klamm_registry::Part;
use klamm_schema::value::{Evolution, Reading, Shape};

/// The newest versions of a subject that are fetched.
const VERSIONS_MAX: usize = 100;

/// Resolves the values of one topic against the newest version of their type.
pub struct History {
    client: Arc<Client>,
    topic: String,
    reading: Reading,
    /// By subject, and by the name of the record type.
    versions: HashMap<(String, Option<String>), Vec<Version>>,
    /// The first resolved shape of each record type.
    firsts: HashMap<Option<String>, Shape>,
    evolutions: HashMap<(SchemaId, Option<String>), Evolution>,
}

struct Version {
    format: Format,
    text: String,
    shape: Shape,
}

/// A topic need not have a subject, and records whose schema cannot be had are reported when they are decoded.
fn optional<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    if let Err(Error::Unavailable(_)) = result { result } else { Ok(result.unwrap_or_default()) }
}

/// The versions that have a type, oldest first.
async fn versions(client: &Client, subject: &str, name: Option<&str>) -> Result<Vec<Version>, Error> {
    let numbers: Vec<i32> = optional(client.get(&["subjects", subject, "versions"], &[]).await)?;
    let mut versions = Vec::<Version>::new();
    for number in &numbers[numbers.len().saturating_sub(VERSIONS_MAX)..] {
        let Some(schema) = optional(client.schema_in(subject, *number).await)? else { continue };
        // The type may have been renamed.
        let renamed = || schema.shape(Some(versions.last()?.shape.name()?));
        let shape = schema.shape(name).or_else(renamed);
        versions.extend(shape.map(|shape| Version {
            format: schema.format(),
            text: schema.definition.text.clone(),
            shape,
        }));
    }
    Ok(versions)
}

impl History {
    pub fn new(client: Arc<Client>, topic: &str, reading: Reading) -> Self {
        Self {
            client,
            topic: topic.to_owned(),
            reading,
            versions: HashMap::new(),
            firsts: HashMap::new(),
            evolutions: HashMap::new(),
        }
    }

    /// # Errors
    /// The registry is unavailable.
    pub async fn evolution(&mut self, id: SchemaId, writer: &Writer<'_>) -> Result<&Evolution, Error> {
        let key = (id, writer.name().map(str::to_owned));
        if !self.evolutions.contains_key(&key) {
            let written = writer.schema.shape(writer.name()).unwrap_or_default();
            let mut differing = BTreeSet::new();
            let mut step = |old: &Shape, new: &Shape, reading| {
                let mut evolution = Evolution::between(old, new, reading);
                differing.append(&mut evolution.differing);
                evolution
            };
            let later = Box::pin(self.later(id, writer)).await?;
            let newest = later.into_iter().reduce(|old, new| step(&old, &new, Reading::AsNewest).shape);
            let mut evolution = step(&written, newest.as_ref().unwrap_or(&written), self.reading);
            // Writers now agree, unless their subject is deleted or denied, or they have several.
            let first = self.firsts.entry(key.1.clone()).or_insert_with(|| evolution.shape.clone());
            step(first, &evolution.shape, Reading::AsWritten);
            step(&evolution.shape, first, Reading::AsWritten);
            evolution.differing = differing;
            self.evolutions.insert(key.clone(), evolution);
        }
        Ok(&self.evolutions[&key])
    }

    /// The writer's type from its own version on. Copied records have their subject under another topic's name.
    async fn later(&mut self, id: SchemaId, writer: &Writer<'_>) -> Result<Vec<Shape>, Error> {
        let own = super::encoder::topic_subject(&self.topic, Part::Value);
        let name = writer.name().map(str::to_owned).or_else(|| writer.schema.parsed.name());
        let mut subjects = vec![own.clone()];
        subjects.extend(name.iter().flat_map(|name| [format!("{}-{name}", self.topic), name.clone()]));
        if let SchemaId::Id(id) = id {
            let users: Vec<String> =
                optional(self.client.get(&["schemas", "ids", &id.to_string(), "subjects"], &[]).await)?;
            subjects.extend(users.into_iter().next());
        }
        for subject in subjects {
            let all = match self.versions.entry((subject.clone(), name.clone())) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(entry) => {
                    entry.insert(versions(&self.client, &subject, name.as_deref()).await?)
                }
            };
            let start = all.iter().position(|version| version.text == writer.schema.definition.text);
            // The writer's version may be deleted, or too old to be fetched.
            let Some(start) = start.or((subject == own && !all.is_empty()).then_some(0)) else { continue };
            let later = all[start..].iter().filter(|version| version.format == writer.schema.format());
            return Ok(later.map(|version| version.shape.clone()).collect());
        }
        Ok(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::Mock;
    use crate::{Decoder, Notation, Source};
    use klamm_registry::Strategy;

    #[tokio::test]
    async fn a_copied_record_follows_its_own_subject_or_is_reported() {
        let mock = Mock::start().await;
        for field in ["a", "b"] {
            mock.register("source-value", &json!({"schemaType": "PROTOBUF", "schema": format!("message M {{ optional int32 {field} = 1; }}")}));
        }
        let client = mock.client(&[]).await;
        let source = Source { topic: "copy", part: Part::Value, strategy: Strategy::TopicName, header: None };
        let mut decoder = Decoder::new(Arc::clone(&client), false);
        for (name, differing) in [("b", 0), ("a", 2)] {
            let (mut history, mut last) =
                (History::new(Arc::clone(&client), "copy", Reading::AsNewest), None);
            for id in [2, 1].map(SchemaId::Id) {
                let (_, writer) =
                    decoder.decode_as(source, &id.prefix(&[0]), Notation::Plain).await.expect("a record");
                let evolution = history.evolution(id, &writer).await.expect("a registry");
                last = Some((evolution.shape.fields()[0].name.clone(), evolution.differing.len()));
            }
            assert_eq!(last, Some((name.to_owned(), differing)));
            if differing == 0 {
                mock.call("DELETE /subjects/source-value", &Value::Null);
            }
        }
    }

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
