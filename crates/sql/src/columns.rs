//! The columns of a topic's table, and how a record's bytes become their values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::Error;
use crate::fields::Shapes;
use crate::table::hex;
use klamm_protocol::batch::RecordView;
use klamm_registry::{Part, SchemaId, Strategy};
use klamm_registry_client::{ByWriter, Client, Decoder, History, Notation, Schema, Source};
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::{Envelopes, Reading, Shape};

/// Declared type of the columns that hold JSON. It has numeric affinity, so a number is stored and compared as one.
pub(crate) const JSON_TYPE: &str = "JSON";
/// `SQLITE_JSON_MAX_DEPTH`: SQLite calls deeper JSON malformed.
const JSON_DEPTH_MAX: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(crate) enum Column {
    Partition,
    Offset,
    Timestamp,
    Key,
    Value,
    Headers,
    ValueText,
    RawKey,
    RawValue,
}

impl Column {
    pub const ALL: [Self; 9] = [
        Self::Partition,
        Self::Offset,
        Self::Timestamp,
        Self::Key,
        Self::Value,
        Self::Headers,
        Self::ValueText,
        Self::RawKey,
        Self::RawValue,
    ];

    fn name_and_type(self) -> (&'static str, &'static str) {
        match self {
            Self::Partition => ("partition", "INTEGER"),
            Self::Offset => ("offset", "INTEGER"),
            Self::Timestamp => ("timestamp", "INTEGER"),
            Self::Key => ("key", "TEXT"),
            Self::Value => ("value", JSON_TYPE),
            Self::Headers => ("headers", JSON_TYPE),
            Self::ValueText => ("value_text", "TEXT"),
            Self::RawKey => ("raw_key", "BLOB"),
            Self::RawValue => ("raw_value", "BLOB"),
        }
    }

    pub fn name(self) -> &'static str {
        self.name_and_type().0
    }

    pub fn definition(self) -> String {
        let (name, declared) = self.name_and_type();
        format!("\"{name}\" {declared}")
    }

    /// True for a column that exists only if the query names it, so that `*` does not show a record three times.
    pub fn is_optional(self) -> bool {
        matches!(self, Self::ValueText | Self::RawKey | Self::RawValue)
    }
}

/// A key or value that is not null.
#[derive(Debug)]
pub(crate) enum Content<'a> {
    /// JSON that was decoded with a schema.
    Decoded(String),
    /// The same, and in terms of the newest schema.
    Evolved { written: String, resolved: String },
    /// Text, which may be JSON.
    Text(&'a str),
    /// With the reason.
    Undecoded(Cow<'static, str>),
}

impl Content<'_> {
    /// The text as people write it: a decoded string has no quotes.
    pub fn text(&self) -> Option<Cow<'_, str>> {
        match self {
            Self::Decoded(json) if json.starts_with('"') => {
                Some(serde_json::from_str(json).map_or(Cow::Borrowed(json), Cow::Owned))
            }
            Self::Decoded(json) | Self::Evolved { written: json, .. } => Some(Cow::Borrowed(json)),
            Self::Text(text) => Some(Cow::Borrowed(text)),
            Self::Undecoded(_) => None,
        }
    }

    /// The names in a JSON object.
    pub fn members(&self) -> impl Iterator<Item = String> {
        let members =
            self.text().and_then(|text| serde_json::from_str::<BTreeMap<String, IgnoredAny>>(&text).ok());
        members.unwrap_or_default().into_keys()
    }

    /// Valid JSON: the content itself, or an owned JSON string with any other text.
    pub fn json(&self) -> Option<Cow<'_, str>> {
        let text = match self {
            Self::Decoded(json) | Self::Evolved { resolved: json, .. } => json.as_str(),
            Self::Text(text) => text,
            Self::Undecoded(_) => return None,
        };
        Some(if is_json(text) { Cow::Borrowed(text) } else { Cow::Owned(Value::from(text).to_string()) })
    }
}

/// Decodes the keys and values of a topic, with a registry if there is one.
pub(crate) struct Contents {
    topic: String,
    registry: Option<(Decoder, History)>,
    keys: ByWriter<Option<Shape>>,
    /// Of keys and of values.
    envelopes: [Envelopes; 2],
    has_other_objects: [bool; 2],
}

fn widen(known: &mut Option<Shape>, shape: Option<Shape>) {
    *known = known.take().into_iter().chain(shape).reduce(Shape::merge);
}

impl Contents {
    pub fn new(registry: Option<Arc<Client>>, topic: &str, reading: Reading) -> Self {
        Self {
            topic: topic.to_owned(),
            registry: registry
                .map(|client| (Decoder::guessing(Arc::clone(&client)), History::new(client, topic, reading))),
            keys: ByWriter::default(),
            envelopes: Default::default(),
            has_other_objects: [false; 2],
        }
    }

    pub fn shapes(&self) -> Shapes {
        let [mut key, mut value] = self.envelopes.each_ref().map(|side| side.shape().cloned());
        let mut differing = self.envelopes[1].differing();
        differing.extend(self.registry.iter().flat_map(|(_, history)| history.differing()));
        for shape in self.keys.values() {
            widen(&mut key, shape.clone());
        }
        for evolution in self.registry.iter().flat_map(|(_, history)| history.evolutions()) {
            widen(&mut value, Some(evolution.shape.clone()));
        }
        Shapes {
            key: key.unwrap_or_default(),
            value: value.unwrap_or_default(),
            differing,
            members: Vec::new(),
            is_partly_enveloped: [0, 1]
                .map(|side| self.has_other_objects[side] && self.envelopes[side].shape().is_some()),
        }
    }

    /// The latest version of the values' subject.
    pub async fn latest(&mut self) -> Result<Option<&Schema>, Error> {
        let Some((_, history)) = &mut self.registry else { return Ok(None) };
        history.latest().await.map_err(|error| Error::Unavailable(error.to_string()))
    }

    /// Text may carry its own schema.
    fn text<'a>(&mut self, side: usize, text: &'a str) -> Content<'a> {
        let Some(envelope) = Envelope::split(text) else {
            self.has_other_objects[side] |= text.trim_start().starts_with('{');
            return Content::Text(text);
        };
        match self.envelopes[side].read(&envelope) {
            Ok((plain, None)) => Content::Decoded(plain),
            Ok((written, Some(resolved))) => Content::Evolved { written, resolved },
            Err(reason) => Content::Undecoded(reason.into()),
        }
    }

    /// Reads later values that carry their own schema in terms of this one.
    pub fn resolve_as(&mut self, newest: &Envelope<'_>) {
        self.envelopes[1].resolve_as(newest);
    }

    /// # Errors
    /// The registry is unavailable, or the bytes are too many.
    pub async fn decode<'a>(
        &mut self,
        record: &'a RecordView,
        part: Part,
        bytes_max: usize,
    ) -> Result<Option<Content<'a>>, Error> {
        let bytes = match part {
            Part::Key => &record.key,
            Part::Value => &record.value,
        };
        let Some(bytes) = bytes else { return Ok(None) };
        if bytes.len() > bytes_max {
            return Err(Error::Size);
        }
        let header = record.headers().filter(|(name, _)| name == part.header()).last().and_then(|(_, id)| id);
        let (text, side) = (as_text(bytes), usize::from(part == Part::Value));
        // The magic byte of a GUID is a character too.
        if header.is_none() && (!SchemaId::is_at_start(bytes) || text.is_some() && self.registry.is_none()) {
            return Ok(Some(
                text.map_or(Content::Undecoded("it is binary".into()), |text| self.text(side, text)),
            ));
        }
        let Some((decoder, history)) = &mut self.registry else {
            return Ok(Some(Content::Undecoded("it is binary or needs a schema registry".into())));
        };
        let source =
            Source { topic: &self.topic, part, strategy: Strategy::TopicName, header: header.as_deref() };
        Ok(Some(match (decoder.decode_as(source, bytes, Notation::Plain).await, text) {
            (Ok((decoded, writer)), _) => {
                self.has_other_objects[side] = true;
                if part == Part::Key {
                    if self.keys.position(decoded.id, &writer).is_none() {
                        self.keys.push(decoded.id, &writer, writer.schema.shape(writer.name()));
                    }
                    return Ok(Some(Content::Decoded(decoded.json)));
                }
                let evolution = history
                    .evolution(decoded.id, &writer)
                    .await
                    .map_err(|error| Error::Unavailable(error.to_string()))?;
                match evolution.apply(&decoded.json) {
                    Ok(None) => Content::Decoded(decoded.json),
                    Ok(Some(resolved)) => Content::Evolved { written: decoded.json, resolved },
                    Err(reason) => Content::Undecoded(reason.into()),
                }
            }
            (Err(klamm_registry_client::Error::Unavailable(reason)), _) => {
                return Err(Error::Unavailable(reason));
            }
            (Err(_), Some(text)) if header.is_none() => Content::Text(text),
            (Err(error), _) => Content::Undecoded(error.to_string().into()),
        }))
    }
}

/// SQLite's functions take NUL for the end of a text, and serialized integers are often valid UTF-8.
fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|_| !bytes.contains(&0))
}

/// True if SQLite's JSON functions accept the text, and it is standard JSON.
pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
        && (text.len() <= 2 * JSON_DEPTH_MAX || !is_too_deep(text))
}

fn is_too_deep(json: &str) -> bool {
    let (mut depth, mut is_in_string, mut bytes) = (0, false, json.bytes());
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => drop(bytes.next()),
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth -= 1,
            _ => {}
        }
        if depth > JSON_DEPTH_MAX {
            return true;
        }
    }
    false
}

/// The headers as a JSON object. A repeated name has an array of its values.
pub(crate) fn headers(record: &RecordView, bytes_max: usize) -> Result<String, Error> {
    let sizes = record
        .headers()
        .map(|(name, value)| size_of::<Value>() + name.len() + value.unwrap_or_default().len());
    if sizes.sum::<usize>() > bytes_max {
        return Err(Error::Size);
    }
    let mut headers: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (name, value) in record.headers() {
        let value =
            value.map(|bytes| as_text(&bytes).map_or_else(|| json!({"hex": hex(&bytes)}), Value::from));
        headers.entry(String::from_utf8_lossy(&name).into_owned()).or_default().push(value.into());
    }
    let entry = |(name, values): (String, Vec<Value>)| {
        (name, <[Value; 1]>::try_from(values).map_or_else(Value::Array, |[value]| value))
    };
    Ok(Value::Object(headers.into_iter().map(entry).collect()).to_string())
}
