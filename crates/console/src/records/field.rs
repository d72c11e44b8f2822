//! Keys, values and headers as text.

use std::fmt::Write as _;
use std::sync::Arc;

use serde::Serialize;
use serde::de::IgnoredAny;

use klamm_base::types::{Offset, TimestampMs};
use klamm_client::reader::Outcome;
use klamm_protocol::batch::RecordView;
use klamm_registry::{Part, SchemaId, Strategy};
use klamm_registry_client::{Client, Decoded, Decoder, Error, Source};

/// Result of decoding with a schema; `None` for bytes that name none.
pub(crate) type Decoding = Option<Result<Decoded, Error>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Format {
    Null,
    Text,
    Json,
    /// JSON, decoded with a schema.
    Schema,
    Hex,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Field {
    pub(crate) format: Format,
    pub(crate) text: String,
    /// Size of the stored bytes.
    pub(crate) bytes: usize,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) schema_id: Option<String>,
    /// Why bytes that start with a schema id were not decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
}

fn printable(bytes: &[u8]) -> Option<&str> {
    let is_hidden = |character: char| character.is_control() && !matches!(character, '\t' | '\n' | '\r');
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains(is_hidden))
}

impl Field {
    /// The text has at most `limit` bytes.
    pub(crate) fn new(bytes: Option<&[u8]>, decoding: Decoding, limit: usize) -> Self {
        let stored = bytes.unwrap_or_default();
        let mut field = Self {
            format: Format::Null,
            text: String::new(),
            bytes: stored.len(),
            is_truncated: false,
            schema_id: None,
            problem: None,
        };
        match (decoding, bytes.map(printable)) {
            (_, None) => {}
            (Some(Ok(Decoded { id, json })), _) => {
                field.set(Format::Schema, &json, limit);
                field.schema_id = Some(id.to_string());
            }
            (decoding, Some(text)) => {
                field.problem = decoding.and_then(Result::err).map(|error| error.to_string());
                match text {
                    Some(text) if is_structured(text) => field.set(Format::Json, text, limit),
                    Some(text) => field.set(Format::Text, text, limit),
                    None => {
                        (field.format, field.is_truncated) = (Format::Hex, stored.len() > limit / 2);
                        stored.iter().take(limit / 2).for_each(|byte| _ = write!(field.text, "{byte:02x}"));
                    }
                }
            }
        }
        field
    }

    fn set(&mut self, format: Format, text: &str, limit: usize) {
        (self.format, self.is_truncated) = (format, text.len() > limit);
        text[..text.floor_char_boundary(limit)].clone_into(&mut self.text);
    }
}

fn is_structured(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Header {
    pub(crate) name: String,
    pub(crate) value: Field,
}

/// How much of a record a [`Row`] keeps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Detail {
    pub(crate) key_bytes: usize,
    pub(crate) value_bytes: usize,
    pub(crate) headers: usize,
}

impl Detail {
    pub(crate) const LIST: Self = Self { key_bytes: 256, value_bytes: 2_048, headers: 16 };
    pub(crate) const PAGE: Self = Self { key_bytes: 1_024, value_bytes: 16_384, headers: 50 };
    pub(crate) const WHOLE: Self =
        Self { key_bytes: usize::MAX, value_bytes: usize::MAX, headers: usize::MAX };
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Row {
    pub(crate) partition: i32,
    pub(crate) offset: Offset,
    pub(crate) timestamp: TimestampMs,
    pub(crate) transaction: Option<Outcome>,
    pub(crate) key: Field,
    pub(crate) value: Field,
    pub(crate) headers: Vec<Header>,
    /// More than there are in `headers` if some are left out.
    pub(crate) header_count: usize,
}

/// A record with the results of decoding it.
pub(crate) struct Read {
    pub(crate) record: RecordView,
    pub(crate) key: Decoding,
    pub(crate) value: Decoding,
}

impl Read {
    /// True if the record seems to have a schema, but the registry did not respond.
    pub(crate) fn registry_failure(&self) -> Option<&Error> {
        let errors =
            [&self.key, &self.value].into_iter().filter_map(|decoding| decoding.as_ref()?.as_ref().err());
        errors.into_iter().find(|error| matches!(error, Error::Unavailable(_)))
    }

    pub(crate) fn into_row(self, partition: i32, transaction: Option<Outcome>, detail: Detail) -> Row {
        let Self { record, key, value } = self;
        let headers = record.headers().take(detail.headers).map(|(name, value)| Header {
            name: String::from_utf8_lossy(&name[..name.len().min(detail.key_bytes)]).into_owned(),
            value: Field::new(value.as_deref(), None, detail.key_bytes),
        });
        Row {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            transaction,
            key: Field::new(record.key.as_deref(), key, detail.key_bytes),
            value: Field::new(record.value.as_deref(), value, detail.value_bytes),
            headers: headers.collect(),
            header_count: record.headers().count(),
        }
    }
}

/// Decodes the keys and values of one topic that name a schema.
pub(crate) struct Codec {
    topic: Arc<str>,
    decoder: Option<Decoder>,
    /// Failure of the registry. It is not asked again, as each record would wait for its timeout.
    outage: Option<Error>,
}

impl Codec {
    pub(crate) fn new(topic: &str, registry: Option<Arc<Client>>) -> Self {
        Self { topic: topic.into(), decoder: registry.map(Decoder::guessing), outage: None }
    }

    pub(crate) async fn read(&mut self, record: RecordView) -> Read {
        let (mut key, mut value) = (None, None);
        if self.decoder.is_some() {
            for (part, bytes, decoding) in
                [(Part::Key, &record.key, &mut key), (Part::Value, &record.value, &mut value)]
            {
                let Some(bytes) = bytes else { continue };
                let header = record
                    .headers()
                    .filter(|(name, _)| name == part.header())
                    .last()
                    .and_then(|(_, value)| value);
                // No registry gives out the id 0, and small binary numbers start like it.
                if let Some((id, _)) = SchemaId::split(header.as_ref().unwrap_or(bytes))
                    && !matches!(id, SchemaId::Id(..=0))
                {
                    *decoding = Box::pin(self.decode(part, header.as_deref(), bytes)).await;
                }
            }
        }
        Read { record, key, value }
    }

    async fn decode(&mut self, part: Part, header: Option<&[u8]>, bytes: &[u8]) -> Decoding {
        if let Some(outage) = &self.outage {
            return Some(Err(outage.clone()));
        }
        let source = Source { topic: &self.topic, part, strategy: Strategy::TopicName, header };
        let decoded = self.decoder.as_mut()?.decode(source, bytes).await;
        self.outage = decoded.as_ref().err().filter(|error| matches!(error, Error::Unavailable(_))).cloned();
        Some(decoded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_always_shown_in_some_form() {
        let shown = |bytes: Option<&[u8]>| {
            let field = Field::new(bytes, None, 8);
            (field.format, field.text, field.is_truncated)
        };
        assert_eq!(shown(None), (Format::Null, String::new(), false));
        assert_eq!(shown(Some(b"")), (Format::Text, String::new(), false));
        assert_eq!(shown(Some(b"{\"a\": 1}")), (Format::Json, "{\"a\": 1}".to_owned(), false));
        assert_eq!(shown(Some(b"{\"a\": ")), (Format::Text, "{\"a\": ".to_owned(), false));
        assert_eq!(shown(Some("aääää".as_bytes())), (Format::Text, "aäää".to_owned(), true));
        assert_eq!(shown(Some(b"\x1b[0m!")), (Format::Hex, "1b5b306d".to_owned(), true));
        let unknown =
            Field::new(Some(b"\0\0\0\0\x07"), Some(Err(Error::NotFound("no schema 7".to_owned()))), 16);
        assert_eq!((&*unknown.text, unknown.problem.as_deref()), ("0000000007", Some("no schema 7")));
    }
}
