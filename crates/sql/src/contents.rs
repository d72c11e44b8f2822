//! Decodes the keys or the values of a topic, with a registry if there is one.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::de::IgnoredAny;

use crate::columns::{as_text, payload};
use crate::error::Error;
use klamm_protocol::batch::RecordView;
use klamm_registry::{Part, SchemaId, Strategy};
use klamm_registry_client::{ByWriter, Client, Decoder, Format, History, Notation, Source};
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::{Envelopes, Reading, Shape};

/// A key or value that is not null.
#[derive(Debug)]
pub(crate) enum Content<'a> {
    /// JSON that was decoded with a schema, and the same in the wanted reading if that differs.
    Decoded(String, Option<String>),
    /// Text, which may be JSON.
    Text(&'a str),
    Undecoded {
        bytes: &'a [u8],
        reason: Cow<'static, str>,
        may_have_schema: bool,
    },
}

impl Content<'_> {
    /// The text as people write it: a decoded string has no quotes.
    pub fn text(&self) -> Option<Cow<'_, str>> {
        match self {
            Self::Decoded(json, _) if json.starts_with('"') => {
                Some(serde_json::from_str(json).map_or(Cow::Borrowed(json), Cow::Owned))
            }
            Self::Decoded(json, _) => Some(Cow::Borrowed(json)),
            Self::Text(text) => Some(Cow::Borrowed(text)),
            Self::Undecoded { .. } => None,
        }
    }

    /// The text in the wanted reading, which need not be valid JSON.
    pub fn json(&self) -> Option<&str> {
        match self {
            Self::Decoded(_, Some(json)) | Self::Decoded(json, None) => Some(json),
            Self::Text(text) => Some(text),
            Self::Undecoded { .. } => None,
        }
    }

    /// The names of its fields.
    pub fn members(&self) -> impl Iterator<Item = String> {
        let members = self
            .json()
            .and_then(|text| serde_json::from_str::<BTreeMap<String, IgnoredAny>>(payload(text)).ok());
        members.unwrap_or_default().into_keys()
    }
}

pub(crate) struct Contents {
    topic: String,
    part: Part,
    reading: Reading,
    registry: Option<(Decoder, History)>,
    keys: ByWriter<Option<Shape>>,
    envelopes: Envelopes,
    has_text: bool,
}

fn unavailable(error: klamm_registry_client::Error) -> Error {
    Error::Unavailable(error.to_string())
}

impl Contents {
    pub fn new(registry: Option<Arc<Client>>, topic: &str, part: Part, reading: Reading) -> Self {
        Self {
            topic: topic.to_owned(),
            part,
            reading,
            registry: registry
                .map(|client| (Decoder::guessing(Arc::clone(&client)), History::new(client, topic, reading))),
            keys: ByWriter::default(),
            envelopes: Envelopes::default(),
            has_text: false,
        }
    }

    /// See [`Types::shapes`](crate::plan::Types::shapes). The newest reading has the payload of envelopes.
    pub async fn shapes(&mut self) -> Result<Vec<Shape>, Error> {
        let is_newest = self.reading == Reading::AsNewest;
        let mut registered: Vec<_> = self.keys.values().iter().flatten().cloned().collect();
        if let Some((_, history)) = &mut self.registry {
            registered.extend(history.evolutions().iter().map(|evolution| evolution.shape.clone()));
            // The records may lack some types of an Avro union, or be none.
            if is_newest
                && let Some(schema) = history.latest().await.map_err(unavailable)?
                && (schema.format() == Format::Avro || registered.is_empty())
            {
                registered.extend(schema.shape(None));
            }
        }
        let embedded = self
            .envelopes
            .shape()
            .and_then(|shape| if is_newest { Envelope::payload_in(shape) } else { Some(shape) });
        let all = [
            registered.into_iter().reduce(Shape::merge),
            embedded.cloned(),
            self.has_text.then_some(Shape::Any),
        ];
        Ok(all.into_iter().flatten().collect())
    }

    /// Fields and enum constants whose meaning depends on the schema version.
    pub fn differing(&self) -> BTreeSet<String> {
        self.registry
            .iter()
            .flat_map(|(_, history)| history.differing())
            .chain(self.envelopes.differing())
            .collect()
    }

    /// Text may carry its own schema.
    fn text<'a>(&mut self, text: &'a str) -> Content<'a> {
        match Envelope::split(text).map(|envelope| self.envelopes.read(&envelope)) {
            Some(Ok((written, resolved))) => Content::Decoded(written, resolved),
            Some(Err(reason)) => {
                Content::Undecoded { bytes: text.as_bytes(), reason: reason.into(), may_have_schema: true }
            }
            None => {
                self.has_text = true;
                Content::Text(text)
            }
        }
    }

    /// Reads later values that carry their own schema in terms of this one.
    pub fn resolve_as(&mut self, newest: &Envelope<'_>) {
        self.envelopes.resolve_as(newest);
    }

    /// # Errors
    /// The registry is unavailable, or the bytes are too many.
    pub async fn decode<'a>(
        &mut self,
        record: &'a RecordView,
        bytes_max: usize,
    ) -> Result<Option<Content<'a>>, Error> {
        let part = self.part;
        let Some(bytes) = (if part == Part::Key { &record.key } else { &record.value }) else {
            return Ok(None);
        };
        if bytes.len() > bytes_max {
            return Err(Error::Size);
        }
        let header = record.headers().filter(|(name, _)| name == part.header()).last().and_then(|(_, id)| id);
        let (text, may_have_schema) = (as_text(bytes), header.is_some() || SchemaId::is_at_start(bytes));
        let undecoded = |reason| Content::Undecoded { bytes, reason, may_have_schema };
        // The magic byte of a GUID is a character too.
        if !may_have_schema || header.is_none() && text.is_some() && self.registry.is_none() {
            return Ok(Some(text.map_or(undecoded("it is binary".into()), |text| self.text(text))));
        }
        let Some((decoder, history)) = &mut self.registry else {
            return Ok(Some(undecoded("it is binary or needs a schema registry".into())));
        };
        let source =
            Source { topic: &self.topic, part, strategy: Strategy::TopicName, header: header.as_deref() };
        Ok(Some(match (decoder.decode_as(source, bytes, Notation::Plain).await, text) {
            (Ok((decoded, writer)), _) if part == Part::Key => {
                if self.keys.position(decoded.id, &writer).is_none() {
                    self.keys.push(decoded.id, &writer, writer.schema.shape(writer.name()));
                }
                Content::Decoded(decoded.json, None)
            }
            (Ok((decoded, writer)), _) => {
                match history.evolution(decoded.id, &writer).await.map_err(unavailable)?.apply(&decoded.json)
                {
                    Ok(resolved) => Content::Decoded(decoded.json, resolved),
                    Err(reason) => undecoded(reason.into()),
                }
            }
            (Err(klamm_registry_client::Error::Unavailable(reason)), _) => {
                return Err(Error::Unavailable(reason));
            }
            (Err(_), Some(text)) if header.is_none() => self.text(text),
            (Err(error), _) => undecoded(error.to_string().into()),
        }))
    }
}
