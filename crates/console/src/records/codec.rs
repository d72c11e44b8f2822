//! Decodes keys and values: with their schema, or as the user has chosen.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::encoding::{Encoding, PARTS};
use crate::ui::format::count;
use klamm_protocol::batch::RecordView;
use klamm_registry::{Part, SchemaId, Strategy};
use klamm_registry_client::{Client, Decoded, Decoder, Error, Format, History, Notation, Source};
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::{Envelopes, Reading};

/// `None` for bytes that are shown as they are.
pub(crate) type Decoding = Option<Result<Content, Error>>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Content {
    /// What pages show, and the encoding in which it can be typed back.
    pub(crate) text: String,
    pub(crate) encoding: Encoding,
    pub(crate) schema: Option<Written>,
    /// The part of the text that is the payload of a Connect envelope.
    pub(crate) payload: Option<String>,
    /// The value in terms of the newest schema, if that differs.
    pub(crate) resolved: Option<String>,
}

/// The registered type of a key or value.
#[derive(Clone, Debug)]
pub(crate) struct Written {
    pub(crate) id: SchemaId,
    pub(crate) format: Format,
    /// Full name of a Protobuf message.
    pub(crate) message: Option<String>,
    /// The key or value in Confluent's notation.
    pub(crate) confluent: String,
}

impl Content {
    /// Its notations, from the plainest to the one that is closest to the stored bytes.
    pub(crate) fn texts(&self) -> [Option<&str>; 3] {
        [self.payload.as_deref(), Some(&self.text), self.schema.as_ref().map(|schema| &*schema.confluent)]
    }
}

/// A record with the results of decoding it.
pub(crate) struct Read {
    pub(crate) record: RecordView,
    pub(crate) key: Decoding,
    pub(crate) value: Decoding,
}

impl Read {
    /// The error of a registry that did not respond for a record that seems to have a schema.
    pub(crate) fn registry_failure(&self) -> Option<&Error> {
        let errors =
            [&self.key, &self.value].into_iter().filter_map(|decoding| decoding.as_ref()?.as_ref().err());
        errors.into_iter().find(|error| matches!(error, Error::Unavailable(_)))
    }

    pub(crate) fn stored(&self, part: Part) -> Option<&Bytes> {
        if part == Part::Key { self.record.key.as_ref() } else { self.record.value.as_ref() }
    }

    pub(crate) fn content(&self, part: Part) -> Option<&Content> {
        let decoding = if part == Part::Key { &self.key } else { &self.value };
        decoding.as_ref()?.as_ref().ok()
    }

    /// The header with the part's schema id.
    pub(crate) fn schema_header(&self, part: Part) -> Option<Bytes> {
        self.record.headers().filter(|(name, _)| name == part.header()).last()?.1
    }
}

/// Decodes the keys and values of one topic.
#[derive(Default)]
pub(crate) struct Codec {
    topic: String,
    /// Of keys and of values.
    encodings: [Encoding; 2],
    decoder: Option<Decoder>,
    history: Option<History>,
    /// Failure of the registry. It is not asked again, as each record would wait for its timeout.
    outage: Option<Error>,
    envelopes: [Envelopes; 2],
}

#[derive(Deserialize)]
struct Payload<'a> {
    #[serde(borrow)]
    payload: &'a RawValue,
}

fn as_chosen(mut encoding: Encoding, bytes: &[u8], part: Part) -> Result<Content, Error> {
    if encoding == Encoding::Text && Encoding::guess(bytes, part) != Encoding::Text {
        encoding = Encoding::Escaped;
    }
    let text = encoding.show(bytes, part).ok_or_else(|| {
        let (size, name) = (count(bytes.len(), "byte"), encoding.name());
        Error::Invalid(format!("it has {size}, and is not a valid {name}. Choose another encoding"))
    })?;
    Ok(Content { text, encoding, ..Content::default() })
}

async fn decode(
    decoder: &mut Decoder,
    history: Option<&mut History>,
    source: Source<'_>,
    bytes: &[u8],
    encoding: Encoding,
) -> Result<Content, Error> {
    let (Decoded { id, json }, writer) = decoder.decode_as(source, bytes, Notation::Confluent).await?;
    let schema = Written { id, format: writer.schema.format(), message: writer.message, confluent: json };
    let (text, encoding, resolved) = if encoding == Encoding::Automatic
        && let Ok((plain, writer)) = decoder.decode_as(source, bytes, Notation::Plain).await
    {
        let resolved = match history {
            Some(history) => {
                history.evolution(id, &writer).await?.apply(&plain.json).map_err(Error::Invalid)?
            }
            None => None,
        };
        (plain.json, Encoding::Original, resolved)
    } else {
        (schema.confluent.clone(), Encoding::Confluent, None)
    };
    Ok(Content { text, encoding, schema: Some(schema), payload: None, resolved })
}

impl Codec {
    pub(crate) fn new(topic: &str, registry: Option<Arc<Client>>, encodings: [Encoding; 2]) -> Self {
        Self {
            topic: topic.to_owned(),
            encodings,
            decoder: registry.map(Decoder::guessing),
            ..Self::default()
        }
    }

    /// Also reads values as a consumer with the newest schema does.
    pub(crate) fn resolving(self, registry: Option<Arc<Client>>) -> Self {
        Self { history: registry.map(|client| History::new(client, &self.topic, Reading::AsNewest)), ..self }
    }

    /// Names whose meaning depends on the schema version, in the values so far.
    pub(crate) fn differing(&self) -> Vec<String> {
        let evolutions = self.history.iter().flat_map(History::evolutions);
        let names = evolutions.flat_map(|evolution| evolution.differing.iter().chain(&evolution.former));
        Vec::from_iter(names.cloned().chain(self.envelopes[1].differing()).collect::<BTreeSet<_>>())
    }

    /// True if a known schema of the values has this path.
    pub(crate) fn declares(&self, path: &[String]) -> bool {
        let envelope = self.envelopes[1].shape();
        let registered = self.history.iter().flat_map(History::shapes);
        registered
            .chain(envelope)
            .chain(envelope.and_then(Envelope::payload_in))
            .any(|shape| shape.declares(path))
    }

    pub(crate) async fn read(&mut self, record: RecordView) -> Read {
        let (read, mut found) = (Read { record, key: None, value: None }, [None, None]);
        for (side, part) in PARTS.into_iter().enumerate() {
            let (Some(bytes), encoding) = (read.stored(part), self.encodings[side]) else { continue };
            let header = self.decoder.as_ref().and_then(|_| read.schema_header(part));
            found[side] = if !matches!(encoding, Encoding::Automatic | Encoding::Confluent) {
                Some(as_chosen(encoding, bytes, part))
            } else if SchemaId::is_at_start(header.as_ref().unwrap_or(bytes)) {
                Box::pin(self.with_schema(side, header.as_deref(), bytes)).await
            } else {
                self.envelope(side, bytes).map(Ok)
            };
        }
        let [key, value] = found;
        Read { key, value, ..read }
    }

    async fn with_schema(&mut self, side: usize, header: Option<&[u8]>, bytes: &[u8]) -> Decoding {
        if let Some(outage) = &self.outage {
            return Some(Err(outage.clone()));
        }
        let source = Source { topic: &self.topic, part: PARTS[side], strategy: Strategy::TopicName, header };
        let (decoder, history) =
            (self.decoder.as_mut()?, self.history.as_mut().filter(|_| source.part == Part::Value));
        let content = decode(decoder, history, source, bytes, self.encodings[side]).await;
        self.outage = content.as_ref().err().filter(|error| matches!(error, Error::Unavailable(_))).cloned();
        Some(content)
    }

    fn envelope(&mut self, side: usize, bytes: &[u8]) -> Option<Content> {
        let envelope = Envelope::of(bytes).filter(|_| self.encodings[side] == Encoding::Automatic)?;
        let (text, resolved) = self.envelopes[side].read(&envelope).ok()?;
        let payload =
            |text: &str| Some(serde_json::from_str::<Payload<'_>>(text).ok()?.payload.get().to_owned());
        let (payload, resolved) = (Some(payload(&text)?), resolved.as_deref().and_then(payload));
        Some(Content { text, encoding: Encoding::Text, schema: None, payload, resolved })
    }

    /// Also reads values that carry their own schema in terms of this one.
    pub(crate) fn resolve_as(&mut self, newest: &Envelope<'_>) {
        self.envelopes[1].resolve_as(newest);
    }
}
