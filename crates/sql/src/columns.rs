//! The columns of a topic's table, and how a record's bytes become their values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::Error;
use klamm_protocol::batch::RecordView;
use klamm_registry_client::as_text;
use klamm_schema::value::connect::Envelope;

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
    /// A JSON object with the fields that the statement may mean, in terms of the newest schema.
    Fields,
}

impl Column {
    /// Those that a statement can name.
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

    pub fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Offset => "offset",
            Self::Timestamp => "timestamp",
            Self::Key => "key",
            Self::Value => "value",
            Self::Headers => "headers",
            Self::ValueText => "value_text",
            Self::RawKey => "raw_key",
            Self::RawValue => "raw_value",
            Self::Fields => "fields",
        }
    }

    /// A value that is a number is stored as one. Any other affinity would keep joins from using indexes on expressions.
    pub fn definition(self) -> String {
        format!("\"{}\" {}", self.name(), if self == Self::Value { "NUMERIC" } else { "" })
    }

    /// True for a column that `*` leaves out, so that it does not show a record three times.
    pub fn is_optional(self) -> bool {
        matches!(self, Self::ValueText | Self::RawKey | Self::RawValue)
    }
}

/// The payload of a Connect envelope; any other text as it is.
pub(crate) fn payload(json: &str) -> &str {
    Envelope::split(json).map_or(json, |envelope| envelope.payload())
}

/// The text as valid JSON. Python writes `NaN` and `Infinity`, which become what SQLite reads them as.
pub(crate) fn valid_json(text: &str) -> Option<Cow<'_, str>> {
    static TOKENS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#""(?:[^"\\]|\\.)*"|NaN|Infinity"#).expect("a valid pattern"));
    if is_json(text) {
        return Some(text.into());
    }
    let text = Some(text)
        .filter(|text| text.starts_with(['{', '[']) && (text.contains("NaN") || text.contains("Infinity")))?;
    let standard = TOKENS.replace_all(text, |token: &Captures<'_>| match &token[0] {
        "NaN" => "null".to_owned(),
        "Infinity" => "9e999".to_owned(),
        string => string.to_owned(),
    });
    is_json(&standard).then_some(standard)
}

/// True if SQLite's JSON functions accept the text, and it is standard JSON.
pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
        && (text.len() <= 2 * JSON_DEPTH_MAX || !is_too_deep(text))
}

fn is_too_deep(json: &str) -> bool {
    let mut depth = 0;
    let mut is_in_string = false;

    let mut bytes = json.bytes();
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
        let value = value
            .map(|bytes| as_text(&bytes).map_or_else(|| json!({"hex": hex::encode(&bytes)}), Value::from));
        headers.entry(String::from_utf8_lossy(&name).into_owned()).or_default().push(value.into());
    }
    let entry = |(name, values): (String, Vec<Value>)| {
        (name, <[Value; 1]>::try_from(values).map_or_else(Value::Array, |[value]| value))
    };
    Ok(Value::Object(headers.into_iter().map(entry).collect()).to_string())
}
