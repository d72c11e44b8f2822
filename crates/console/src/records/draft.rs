//! A record as the fields of a form, and those fields as a record.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;

use super::codec::{DecodedRecordView, WriterSchemaInfo};
use super::encoding::{Encoding, EncodingChoice, PARAMETERS, PARTS, escape};
use crate::error::{Error, Result};
use crate::form::{FormData, pairs};
use crate::ui::json;
use klamm_client::cluster::Cluster;
use klamm_client::producer::ProducerRecord;
use klamm_registry::{RecordPart, SchemaId, Strategy};
use klamm_registry_client::{
    self as registry, DecodeSource, Decoder, EncodeTarget, Encoder, Notation, Recent, RegistryClient,
    RequestedType, SchemaFormat, SchemaSelection, part_name, topic_subject,
};
use klamm_schema::value::connect::{Envelope, from_plain, to_base64};

pub(crate) const FIELDS: [&str; 9] = [
    "key",
    "key_encoding",
    "value",
    "value_encoding",
    "headers",
    "headers_encoding",
    "partition",
    "key_type",
    "value_type",
];

type Headers = Vec<(String, Option<Bytes>)>;

/// A stored record that is copied.
pub(crate) struct Original {
    pub(crate) topic: String,
    pub(crate) read: DecodedRecordView,
}

/// Sets a text with its encoding, unless the form has that encoding. A text in the form stays.
pub(crate) fn propose(form: &mut FormData, name: &str, (text, encoding): (String, Encoding)) {
    if form.set_default(&format!("{name}_encoding"), encoding.name().to_owned()) {
        form.set_default(name, text);
    }
}

/// JSON for the field of a part. That of the key has one line.
pub(crate) fn editable(text: &str, part: RecordPart) -> String {
    if part == RecordPart::Key { json::compact(text) } else { json::indented(text) }
}

fn parse_headers(text: &str, encoding: Encoding) -> Result<Headers> {
    let headers = pairs(text).map(|(name, value)| {
        let name = String::from_utf8(encoding.read(name)?).or(Err("a name is not UTF-8"))?;
        Ok((name, value.map(|value| encoding.read(value)).transpose()?.map(Bytes::from)))
    });
    let headers: std::result::Result<_, &str> = headers.collect();
    headers.map_err(|reason| Error::invalid(format!("Cannot encode the headers: {reason}.")))
}

impl Original {
    /// Completes a form, so that it writes the same record.
    pub(crate) fn fill(&self, form: &mut FormData) {
        for part in PARTS {
            propose(form, part_name(part), self.text(part));
        }
        propose(form, "headers", self.header_lines());
    }

    pub(crate) fn schema(&self, part: RecordPart) -> Option<&WriterSchemaInfo> {
        self.read.content(part)?.schema.as_ref()
    }

    fn text(&self, part: RecordPart) -> (String, Encoding) {
        match (self.read.stored(part), self.read.content(part)) {
            (None, _) => {
                (String::new(), if part == RecordPart::Key { Encoding::TEXT } else { Encoding::Null })
            }
            // An empty text is no key.
            (Some(bytes), _)
                if bytes.is_empty() && part == RecordPart::Key && self.schema(part).is_none() =>
            {
                (String::new(), Encoding::HEX)
            }
            (_, Some(content)) if content.schema.is_some() || content.payload.is_some() => {
                (editable(&content.text, part), content.encoding)
            }
            (_, Some(content)) => (content.text.clone(), content.encoding),
            (Some(bytes), None) => {
                let encoding = Encoding::guess(bytes, part);
                (encoding.show(bytes, part).unwrap_or_default(), encoding)
            }
        }
    }

    fn header_lines(&self) -> (String, Encoding) {
        let lines = self.read.record.headers().map(|(name, value)| {
            let name = escape(&name, |character| {
                character == '=' || character.is_control() || character.is_whitespace()
            });
            match value {
                Some(value) => format!("{name}={}\n", escape(&value, char::is_control)),
                None => name + "\n",
            }
        });
        let lines: String = lines.collect();
        let encoding = if lines.contains('\\') { Encoding::Escaped } else { Encoding::TEXT };
        (lines, encoding)
    }

    pub(crate) fn headers(&self) -> Result<Headers> {
        let headers = self
            .read
            .record
            .headers()
            .map(|(name, value)| Some((String::from_utf8(name.into()).ok()?, value)));
        headers.collect::<Option<_>>().ok_or_else(|| Error::invalid("The name of a header is not UTF-8."))
    }
}

#[derive(Deserialize)]
struct Numbered {
    id: i32,
}

/// The numeric id of a schema.
pub(crate) async fn number_of(client: &RegistryClient, id: SchemaId) -> Result<i32> {
    if let SchemaId::Id(id) = id {
        return Ok(id);
    }
    let found: Vec<Numbered> = client.get(&["schemas", "guids", &id.to_string(), "ids"], &[]).await?;
    found
        .first()
        .map(|numbered| numbered.id)
        .ok_or_else(|| Error::not_found(format!("No subject has the schema {id}.")))
}

/// True for a string such as `"12"`, `"12,50"` or `"5 EUR"`, with its quotes.
fn may_be_number(token: &str) -> bool {
    let Ok(text) = serde_json::from_str::<String>(token) else { return false };
    let is_typed = |character: char| {
        character.is_ascii_digit()
            || " .,'_+-$£¥%".contains(character)
            || text.len() > 2 && character.is_ascii_alphabetic()
    };
    text.contains(|character: char| character.is_ascii_digit()) && text.chars().all(is_typed)
}

/// Counts the strings that may be meant as numbers.
fn quoted_numbers(text: &str) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    for token in json::tokens(text).filter(|token| may_be_number(token)) {
        *counts.entry(token.into_owned()).or_default() += 1;
    }
    counts
}

/// True for a Connect envelope in which no decimal is a number.
fn has_default_decimal_format(bytes: &Bytes) -> bool {
    str::from_utf8(bytes).ok().and_then(Envelope::split).is_some_and(|envelope| {
        let shape = envelope.shape();
        envelope.convert(&shape, to_base64).ok()
            == envelope.convert(&shape, |_, value| Ok(value.clone())).ok()
    })
}

/// Converts the logical types in a Connect envelope, with decimals as in the original. Text that has none stays as it is.
fn stored_text(text: &str, original: Option<&Bytes>) -> Result<String> {
    let Some(envelope) = Envelope::split(text) else { return Ok(text.to_owned()) };
    let stored = if original.is_some_and(has_default_decimal_format) {
        envelope.convert(&envelope.shape(), |shape, value| to_base64(shape, &from_plain(shape, value)?))
    } else {
        envelope.convert(&envelope.shape(), from_plain)
    };
    let stored = stored.map_err(|error| {
        Error::invalid(format!("the payload does not match the schema beside it: {error}"))
    })?;
    Ok(if json::compact(&stored) == json::compact(text) { text.to_owned() } else { json::compact(&stored) })
}

/// The field with the full name of a part's Protobuf message or record type.
pub(crate) fn type_field(part: RecordPart) -> &'static str {
    if part == RecordPart::Key { "key_type" } else { "value_type" }
}

/// The topic's last records, if there is a cluster in which the user may read them.
pub(crate) fn recent<'a>(cluster: Option<&'a Arc<Cluster>>, topic: &'a str) -> Recent<'a> {
    match cluster {
        Some(cluster) => registry::recent(cluster, topic),
        None => Box::pin(async { None }),
    }
}

/// A record that a user wants to write.
pub(crate) struct RecordDraft {
    pub(crate) topic: String,
    pub(crate) form: FormData,
    pub(crate) registry: Option<Arc<RegistryClient>>,
    /// `None` unless the user may read the topic.
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) original: Option<Arc<Original>>,
    /// True for a program's new record, whose texts do not come from a page.
    pub(crate) is_scripted: bool,
}

impl RecordDraft {
    pub(crate) async fn record(self, warnings: &mut Vec<String>) -> Result<ProducerRecord> {
        let Self { form, original, .. } = &self;
        let lines =
            (form.text("headers").to_owned(), EncodingChoice::HEADERS.parse(form, "headers_encoding")?);
        let mut headers = match original {
            // A header with neither a name nor a value has no line.
            Some(original) if original.header_lines() == lines => original.headers()?,
            Some(_) | None => parse_headers(&lines.0, lines.1)?,
        };
        let mut parts = [None, None];
        for (side, part) in PARTS.into_iter().enumerate() {
            let copied = original.as_ref().filter(|original| original.schema(part).is_some());
            let encoding = if copied.is_some() { EncodingChoice::COPY } else { EncodingChoice::WRITE }
                .parse(form, PARAMETERS[side])?;
            parts[side] = self.encode(part, encoding, warnings).await.map_err(|error| Error {
                message: format!("Cannot encode the {}: {}", part_name(part), error.message),
                ..error
            })?;
            // Consumers would decode the new bytes with the schema that the old header names.
            if let Some(copied) = copied.filter(|_| encoding == Encoding::Schema || parts[side].is_none()) {
                let stale = (part.header().to_owned(), copied.read.schema_header(part));
                headers.retain(|header| *header != stale);
            }
        }
        let [key, value] = parts;
        Ok(ProducerRecord {
            key,
            value,
            headers,
            partition: form.number("partition")?,
            ..ProducerRecord::default()
        })
    }

    async fn encode(
        &self,
        part: RecordPart,
        encoding: Encoding,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Bytes>> {
        let text = self.form.text(part_name(part));
        // The form for a new record proposes a type, which stays in it when the user chooses another encoding.
        let is_latest =
            encoding == Encoding::Schema || encoding == Encoding::Confluent && self.original.is_none();
        if self.form.get(type_field(part)).is_some()
            && !is_latest
            && (self.is_scripted || self.original.is_some())
        {
            return Err(Error::invalid("a type needs the encoding with the latest schema"));
        }

        // The same value may have other bytes, and a key with other bytes is another key.
        if let Some(original) = &self.original
            && original.text(part) == (text.to_owned(), encoding)
        {
            return Ok(original.read.stored(part).cloned());
        }

        let stored = self.original.as_ref().and_then(|original| original.read.stored(part));
        let is_as_stored = stored.is_some_and(|bytes| bytes == text);

        // Hex gives an empty key.
        let bytes = if text.is_empty()
            && (encoding == Encoding::Null || part == RecordPart::Key && encoding != Encoding::HEX)
        {
            None
        } else if encoding == Encoding::Null {
            return Err(Error::invalid("it is not empty, but its encoding is null"));
        } else if matches!(encoding, Encoding::Schema | Encoding::Original | Encoding::Confluent) {
            Box::pin(self.with_schema(part, encoding, text, warnings)).await?
        } else if encoding == Encoding::TEXT && !self.is_scripted && !is_as_stored {
            Some(stored_text(text, stored)?.into_bytes())
        } else {
            Some(encoding.read(text).map_err(Error::invalid)?)
        };
        Ok(bytes.map(Bytes::from))
    }

    async fn with_schema(
        &self,
        part: RecordPart,
        encoding: Encoding,
        text: &str,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Vec<u8>>> {
        let client = self
            .registry
            .as_ref()
            .ok_or_else(|| Error::invalid("there is no schema registry with schemas"))?;
        let notation = if encoding == Encoding::Confluent { Notation::Confluent } else { Notation::Plain };

        let copied = self.original.as_ref().and_then(|original| Some((original, original.schema(part)?)));
        let message = copied.and_then(|(_, schema)| schema.message.clone());
        if encoding != Encoding::Schema
            && let Some((original, schema)) = copied
        {
            let has_header = original.read.schema_header(part).is_some();
            let target = EncodeTarget {
                message,
                notation,
                ..EncodeTarget::latest(&original.topic, part, schema.format)
            };
            return with_id(client, target, schema.id, has_header, text).await;
        }

        let requested =
            RequestedType { name: self.form.get(type_field(part)).map(str::to_owned), strategy: None };
        let recent = match copied {
            Some((original, _)) => Box::pin(std::future::ready(Some(vec![original.read.record.clone()]))),
            None => recent(self.cluster.as_ref(), &self.topic),
        };
        let SchemaSelection { found, warning: type_warning } =
            client.select(&self.topic, part, &requested, recent).await?;
        let Some((target, _)) = found else {
            let subject = topic_subject(&self.topic, part);
            return Err(Error::not_found(format!(
                "there is no subject {subject:?}. Register a schema, name a type, or choose another encoding"
            )));
        };

        // A copy becomes another message only on request.
        let kept = message.filter(|_| requested.name.is_none() && target.format == SchemaFormat::Protobuf);
        if kept.is_none()
            && let Some(warning) = type_warning
        {
            warnings.push(format!("Name the {} type: {warning}.", part_name(part)));
        }
        let target = EncodeTarget { notation, message: kept.or(target.message), ..target };

        match Encoder::new(Arc::clone(client), target.clone(), None)?.encode(text).await {
            Err(error @ registry::Error::Invalid(_))
                if self.is_scripted && target.format == SchemaFormat::Avro =>
            {
                Ok(Some(with_decimals_as_bytes(client, target, text).await.ok_or(error)?))
            }
            encoded => Ok(encoded?.bytes),
        }
    }
}

/// Encodes with this schema. The bytes start with its id, unless a header has that.
async fn with_id(
    client: &Arc<RegistryClient>,
    target: EncodeTarget,
    id: SchemaId,
    has_header: bool,
    text: &str,
) -> Result<Option<Vec<u8>>> {
    let has_guid = matches!(id, SchemaId::Guid(_));
    let choice = registry::SchemaChoice::Id { id: number_of(client, id).await?, is_strict: false };
    let target = EncodeTarget { choice, uses_header: has_header || has_guid, ..target };
    let encoded = Encoder::new(Arc::clone(client), target, None)?.encode(text).await?;
    let Some(bytes) = encoded.bytes else { return Ok(None) };
    let header = encoded.header.unwrap_or_default();
    if has_guid && !header.starts_with(&id.prefix(&[])) {
        return Err(Error::invalid(format!("schema {id} is in another context. Choose the latest schema")));
    }
    Ok(Some(if has_header { bytes } else { [header, bytes].concat() }))
}

/// Encodes Confluent's notation, unless a string that may be meant as a number would be taken as a decimal's bytes.
async fn with_decimals_as_bytes(
    client: &Arc<RegistryClient>,
    target: EncodeTarget,
    text: &str,
) -> Option<Vec<u8>> {
    let confluent = EncodeTarget { notation: Notation::Confluent, ..target.clone() };
    let bytes = Encoder::new(Arc::clone(client), confluent, None).ok()?.encode(text).await.ok()?.bytes?;
    let source =
        DecodeSource { topic: &target.topic, part: target.part, strategy: Strategy::TopicName, header: None };
    let plain =
        Decoder::new(Arc::clone(client), false).decode_as(source, &bytes, Notation::Plain).await.ok()?.0;
    let kept = quoted_numbers(&plain.json);
    quoted_numbers(text).iter().all(|(string, times)| kept.get(string) >= Some(times)).then_some(bytes)
}
