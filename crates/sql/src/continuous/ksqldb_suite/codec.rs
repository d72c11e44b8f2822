//! Converts between the suite's JSON and the bytes of records.
//!
//! JSON, DELIMITED and KAFKA are converted here, without klamm's code. Formats with a schema are converted from and to
//! JSON by klamm's own encoder and decoder, so the suite does not check their bytes.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use klamm_registry::RecordPart;
use klamm_registry_client::{RegistryClient, part_name};

use super::Outcome;
use super::json::ExactJson;
use crate::continuous::formats::{
    EncodedRecord, RawRecord, RecordDecoder, RecordEncoder, registered_columns,
};
use crate::continuous::plan::{KeyWindow, PartFormat, PartLayout, Relation};
use crate::continuous::types::{SqlType, WindowBounds};

/// A record as the suite writes it.
pub struct SuiteRecord {
    pub key: ExactJson,
    pub value: ExactJson,
    pub window: Option<WindowBounds>,
    pub timestamp_ms: Option<i64>,
}

impl SuiteRecord {
    pub fn from_json(json: &ExactJson) -> Self {
        let window = json.member("window");
        let bounds = window.member("start").integer().zip(window.member("end").integer());
        Self {
            key: json.member("key").clone(),
            value: json.member("value").clone(),
            window: bounds.map(|(start_ms, end_ms)| WindowBounds { start_ms, end_ms }),
            timestamp_ms: json.member("timestamp").integer(),
        }
    }
}

pub struct SuiteCodec<'a> {
    pub relation: &'a Relation,
    pub registry: &'a Arc<RegistryClient>,
    /// The subjects whose schemas the case has registered.
    pub given_subjects: &'a [String],
}

impl SuiteCodec<'_> {
    pub async fn encode(&self, record: &SuiteRecord) -> Outcome<EncodedRecord> {
        let mut key = self.encode_part(RecordPart::Key, &record.key).await?;
        if let (Some(key), Some(window)) = (&mut key, record.window) {
            if self.relation.key_window == Some(KeyWindow::Session) {
                key.extend(window.end_ms.to_be_bytes());
            }
            key.extend(window.start_ms.to_be_bytes());
        }

        let value = self.encode_part(RecordPart::Value, &record.value).await?;
        Ok(EncodedRecord { key, value, timestamp_ms: record.timestamp_ms.unwrap_or(0) })
    }

    pub async fn decode(&self, record: &EncodedRecord) -> Outcome<SuiteRecord> {
        let mut key = record.key.clone();
        let mut window = None;
        if let (Some(key), Some(kind)) = (&mut key, self.relation.key_window) {
            let start_ms = pop_window_bound(key)?;
            let end_ms = match kind {
                KeyWindow::Fixed { size_ms } => start_ms + size_ms,
                KeyWindow::Session => pop_window_bound(key)?,
            };
            window = Some(WindowBounds { start_ms, end_ms });
        }

        Ok(SuiteRecord {
            key: self.decode_part(RecordPart::Key, key.as_deref()).await?,
            value: self.decode_part(RecordPart::Value, record.value.as_deref()).await?,
            window,
            timestamp_ms: Some(record.timestamp_ms),
        })
    }

    fn layout(&self, part: RecordPart) -> &PartLayout {
        if part == RecordPart::Key { &self.relation.key } else { &self.relation.value }
    }

    async fn encode_part(&self, part: RecordPart, json: &ExactJson) -> Outcome<Option<Vec<u8>>> {
        let layout = self.layout(part);
        if json.is_null() || (part == RecordPart::Key && layout.columns.is_empty()) {
            return Ok(None);
        }

        match layout.format {
            PartFormat::None => Ok(None),
            PartFormat::Kafka => encode_primitive(&json.text(), &layout.columns[0].sql_type).map(Some),
            PartFormat::Delimited { .. } => Ok(Some(json.text().into_bytes())),
            PartFormat::Json => Ok(Some(json.to_string().into_bytes())),
            PartFormat::Avro | PartFormat::Protobuf | PartFormat::JsonSchema => {
                // A schema that the case gives may have other types than the statement declares.
                let topic = &self.relation.topic;
                let columns =
                    registered_columns(self.registry, topic, part, layout.format, layout.is_wrapped).await?;
                let mut written = layout.clone();
                if let Some(columns) = columns.filter(|_| self.has_given_schema(part)) {
                    written.columns = columns;
                }

                let as_json = PartLayout { format: PartFormat::Json, ..written.clone() };
                self.convert(part, json.to_string().as_bytes(), as_json, written).await
            }
        }
    }

    fn has_given_schema(&self, part: RecordPart) -> bool {
        self.given_subjects.contains(&format!("{}-{}", self.relation.topic, part_name(part)))
    }

    async fn decode_part(&self, part: RecordPart, bytes: Option<&[u8]>) -> Outcome<ExactJson> {
        let Some(bytes) = bytes else { return Ok(ExactJson::Null) };
        let layout = self.layout(part);
        if layout.columns.is_empty() {
            return Err(format!("a {} without columns is not null", part_name(part)).into());
        }

        match layout.format {
            PartFormat::None => Err("the format NONE has bytes".into()),
            PartFormat::Kafka => decode_primitive(bytes, &layout.columns[0].sql_type),
            PartFormat::Delimited { .. } => Ok(ExactJson::Text(str::from_utf8(bytes)?.to_owned())),
            PartFormat::Json => Ok(ExactJson::parse(str::from_utf8(bytes)?)?),
            PartFormat::Avro | PartFormat::Protobuf | PartFormat::JsonSchema => {
                let as_json = PartLayout { format: PartFormat::Json, ..layout.clone() };
                match self.convert(part, bytes, layout.clone(), as_json).await? {
                    Some(json) => Ok(ExactJson::parse(str::from_utf8(&json)?)?),
                    None => Ok(ExactJson::Null),
                }
            }
        }
    }

    async fn convert(
        &self,
        part: RecordPart,
        bytes: &[u8],
        from: PartLayout,
        to: PartLayout,
    ) -> Outcome<Option<Vec<u8>>> {
        let registry = Some(Arc::clone(self.registry));
        let mut decoder = RecordDecoder::new(&self.with_only(part, from), registry.clone())?;
        let encoder = RecordEncoder::prepare(&self.with_only(part, to), registry).await?;

        let key = (part == RecordPart::Key).then_some(bytes);
        let value = (part == RecordPart::Value).then_some(bytes);
        let converted = encoder.encode(&decoder.decode(RawRecord::new(key, value, 0)).await?)?;
        Ok(converted.key.or(converted.value))
    }

    /// A relation on the same topic, whose other part is empty.
    fn with_only(&self, part: RecordPart, layout: PartLayout) -> Relation {
        let empty = PartLayout { columns: Vec::new(), format: PartFormat::None, is_wrapped: true };
        let mut relation = Relation {
            key: empty.clone(),
            value: empty,
            key_window: None,
            timestamp: None,
            ..self.relation.clone()
        };
        match part {
            RecordPart::Key => relation.key = layout,
            RecordPart::Value => relation.value = layout,
        }
        relation
    }
}

fn pop_window_bound(key: &mut Vec<u8>) -> Outcome<i64> {
    let bound = *key.last_chunk::<8>().ok_or("the key is too short for its window")?;
    key.truncate(key.len() - bound.len());
    Ok(i64::from_be_bytes(bound))
}

fn encode_primitive(text: &str, sql_type: &SqlType) -> Outcome<Vec<u8>> {
    Ok(match sql_type {
        SqlType::Int => text.parse::<i32>()?.to_be_bytes().to_vec(),
        SqlType::BigInt => text.parse::<i64>()?.to_be_bytes().to_vec(),
        SqlType::Double => text.parse::<f64>()?.to_be_bytes().to_vec(),
        SqlType::Bytes => STANDARD.decode(text)?,
        SqlType::String => text.as_bytes().to_vec(),
        SqlType::Boolean
        | SqlType::Decimal { .. }
        | SqlType::Date
        | SqlType::Time
        | SqlType::Timestamp
        | SqlType::Array(_)
        | SqlType::Map { .. }
        | SqlType::Struct(_) => {
            return Err(format!("the format KAFKA has no {sql_type}").into());
        }
    })
}

fn decode_primitive(bytes: &[u8], sql_type: &SqlType) -> Outcome<ExactJson> {
    Ok(match sql_type {
        SqlType::Int => ExactJson::Number(i32::from_be_bytes(bytes.try_into()?).to_string()),
        SqlType::BigInt => ExactJson::Number(i64::from_be_bytes(bytes.try_into()?).to_string()),
        SqlType::Double => ExactJson::Number(f64::from_be_bytes(bytes.try_into()?).to_string()),
        SqlType::Bytes => ExactJson::Text(STANDARD.encode(bytes)),
        SqlType::String => ExactJson::Text(str::from_utf8(bytes)?.to_owned()),
        SqlType::Boolean
        | SqlType::Decimal { .. }
        | SqlType::Date
        | SqlType::Time
        | SqlType::Timestamp
        | SqlType::Array(_)
        | SqlType::Map { .. }
        | SqlType::Struct(_) => {
            return Err(format!("the format KAFKA has no {sql_type}").into());
        }
    })
}
