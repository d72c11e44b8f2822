//! Conditions on records. There is no scripting language: a filter is data.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;

use bytes::Bytes;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::value::RawValue;

use super::field::{Decoding, Read};
use crate::error::{Error, Result};
use crate::form::Form;
use klamm_base::types::TimestampMs;

/// Length of each condition.
const TEXT_BYTES_MAX: usize = 1_000;
/// Levels of JSON that a field is looked for in.
const DEPTH_MAX: usize = 32;

#[derive(Clone, Debug)]
pub(crate) struct Filter {
    text: Option<Regex>,
    key: Option<String>,
    /// Name, and the value if one is required.
    header: Option<(String, Option<String>)>,
    field: Option<FieldFilter>,
    pub(crate) times: Range<TimestampMs>,
}

#[derive(Clone, Debug)]
struct FieldFilter {
    path: Vec<String>,
    value: String,
    /// Matches every record that can have the value, which saves parsing most others.
    hint: Option<Regex>,
}

fn regex(pattern: &str, ignores_case: bool) -> Result<Regex> {
    let built = RegexBuilder::new(pattern).case_insensitive(ignores_case).build();
    built.map_err(|error| Error::invalid(format!("The text cannot be searched for: {error}")))
}

/// Finds the text, also where JSON has escaped any of its characters other than ASCII letters and digits.
fn text_pattern(text: &str) -> Result<Regex> {
    let spellings = |character: char| {
        let mut forms = vec![character.to_string()];
        if !character.is_ascii_alphanumeric() && character != ' ' {
            let short = ['"', '\\', '/', '\n', '\r', '\t']
                .into_iter()
                .zip("\"\\/nrt".chars())
                .find(|(plain, _)| *plain == character);
            forms.extend(short.map(|(_, letter)| format!("\\{letter}")));
            let cases = [
                character.to_string(),
                character.to_lowercase().collect(),
                character.to_uppercase().collect(),
            ];
            let escaped = |case: &String| case.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
            forms.extend(cases.iter().map(escaped));
        }
        forms.sort_unstable();
        forms.dedup();
        format!("(?:{})", forms.iter().map(|form| regex::escape(form)).collect::<Vec<_>>().join("|"))
    };
    regex(&text.chars().map(spellings).collect::<String>(), true)
}

/// True if the key of an object may name a branch of an Avro union: a built-in type, or a named one by convention.
fn is_avro_type(key: &str) -> bool {
    ["string", "int", "long", "boolean", "double", "float", "bytes", "array", "map"].contains(&key)
        || key.contains('.')
        || key.starts_with(char::is_uppercase)
}

fn searchable<'a>(stored: Option<&'a Bytes>, decoding: &'a Decoding) -> Option<&'a [u8]> {
    match decoding {
        Some(Ok(decoded)) => Some(decoded.json.as_bytes()),
        Some(Err(_)) | None => stored.map(|bytes| &**bytes),
    }
}

impl Filter {
    pub(crate) const PARAMETERS: [&'static str; 6] = ["q", "key", "header", "field", "since", "until"];

    pub(crate) fn parse(form: &Form, now_ms: TimestampMs) -> Result<Self> {
        if let Some(name) = Self::PARAMETERS.iter().find(|name| form.text(name).len() > TEXT_BYTES_MAX) {
            return Err(Error::invalid(format!("{name}: the limit is {TEXT_BYTES_MAX} bytes.")));
        }
        let header = form.get("header").map(|text| match text.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (text.to_owned(), None),
        });
        let since_ms = form.time("since", now_ms)?.unwrap_or(TimestampMs::MIN);
        let until_ms = form.time("until", now_ms)?.unwrap_or(TimestampMs::MAX);
        if since_ms >= until_ms {
            return Err(Error::invalid("since must be earlier than until."));
        }
        Ok(Self {
            text: form.get("q").map(text_pattern).transpose()?,
            key: form.get("key").map(str::to_owned),
            header,
            field: form.get("field").map(FieldFilter::parse).transpose()?,
            times: since_ms..until_ms,
        })
    }

    /// True if the result depends on decoding.
    pub(crate) fn reads_contents(&self) -> bool {
        self.text.is_some() || self.key.is_some() || self.field.is_some()
    }

    pub(crate) fn accepts(&self, read: &Read) -> bool {
        self.matches(read, [false; 2])
    }

    /// True if the record has a key or value that could not be decoded, and meets all conditions that need neither.
    pub(crate) fn might_accept(&self, read: &Read) -> bool {
        let unknown = [&read.key, &read.value].map(|decoding| matches!(decoding, Some(Err(_))));
        unknown.contains(&true) && self.matches(read, unknown)
    }

    /// An unknown key or value meets any condition.
    fn matches(&self, read: &Read, [is_key_unknown, is_value_unknown]: [bool; 2]) -> bool {
        let record = &read.record;
        let (key, value) =
            (searchable(record.key.as_ref(), &read.key), searchable(record.value.as_ref(), &read.value));
        let is_key = |wanted: &String| match &read.key {
            Some(Ok(decoded)) => decoded.json == *wanted || equals(&decoded.json, wanted),
            Some(Err(_)) | None => key == Some(wanted.as_bytes()),
        };
        let has_header = |(name, wanted): &(String, Option<String>)| {
            record.headers().any(|(found, value)| {
                found == name
                    && wanted.as_ref().is_none_or(|wanted| value.is_some_and(|value| value == wanted))
            })
        };
        let has_text = |text: &Regex| {
            [value, key].into_iter().flatten().any(|bytes| text.is_match(bytes))
                || record.headers().any(|(name, value)| {
                    text.is_match(&name) || value.is_some_and(|value| text.is_match(&value))
                })
        };
        let has_schema = matches!(read.value, Some(Ok(_)));
        (self.times.contains(&record.timestamp)
            || self.times.end == TimestampMs::MAX && record.timestamp == self.times.end)
            && (is_key_unknown || self.key.as_ref().is_none_or(is_key))
            && self.header.as_ref().is_none_or(has_header)
            && (is_key_unknown || is_value_unknown || self.text.as_ref().is_none_or(has_text))
            && self.field.as_ref().is_none_or(|field| {
                is_value_unknown || value.is_some_and(|value| field.is_in(value, has_schema))
            })
    }
}

/// Compares a JSON value with what a user typed. Integers are compared digit by digit, as they may exceed a float.
fn equals(json: &str, wanted: &str) -> bool {
    if json.starts_with('"') {
        return serde_json::from_str::<Cow<'_, str>>(json).is_ok_and(|text| text == wanted);
    }
    let is_fraction = |text: &str| text.contains(['.', 'e', 'E']);
    let numbers = json.parse::<f64>().ok().zip(wanted.parse::<f64>().ok());
    json == wanted
        || (is_fraction(json) || is_fraction(wanted)) && numbers.is_some_and(|(one, other)| one == other)
}

impl FieldFilter {
    fn parse(text: &str) -> Result<Self> {
        let expected = || Error::invalid("field: expected PATH=VALUE, such as customer.country=DE.");
        let (path, value) = text.split_once('=').ok_or_else(expected)?;
        let path: Vec<String> = path.trim().split('.').map(str::to_owned).collect();
        if path.iter().any(String::is_empty) || path.len() > DEPTH_MAX / 2 {
            return Err(expected());
        }
        // A number has many spellings, and so has a string with an escape.
        let hint =
            value.parse::<f64>().is_err().then(|| regex(&format!(r"{}|\\", regex::escape(value)), false));
        Ok(Self { path, value: value.to_owned(), hint: hint.transpose()? })
    }

    fn is_in(&self, json: &[u8], has_schema: bool) -> bool {
        self.hint.as_ref().is_none_or(|hint| hint.is_match(json))
            && std::str::from_utf8(json)
                .is_ok_and(|json| self.is_at(json.trim(), &self.path, has_schema, DEPTH_MAX))
    }

    /// An array matches if the path has the index of an element that does, or else if any does.
    fn is_at(&self, json: &str, path: &[String], has_schema: bool, depth: usize) -> bool {
        let inner =
            |value: &RawValue, path| depth > 0 && self.is_at(value.get(), path, has_schema, depth - 1);
        if json.starts_with('[') {
            let elements: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
            return match path
                .split_first()
                .and_then(|(first, rest)| Some((first.parse::<usize>().ok()?, rest)))
            {
                Some((index, rest)) => elements.get(index).is_some_and(|element| inner(element, rest)),
                None => elements.iter().any(|element| inner(element, path)),
            };
        }
        if !json.starts_with('{') {
            return path.is_empty() && equals(json, &self.value);
        }
        let members: HashMap<Cow<'_, str>, &RawValue> = serde_json::from_str(json).unwrap_or_default();
        match path.split_first().and_then(|(first, rest)| Some((members.get(first.as_str())?, rest))) {
            Some((member, rest)) => inner(member, rest),
            // Avro wraps the value of a union in an object that names its type.
            None => {
                has_schema
                    && depth < DEPTH_MAX
                    && members.len() == 1
                    && members.iter().any(|(key, member)| is_avro_type(key) && inner(member, path))
            }
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use klamm_protocol::batch::{BatchBuilder, BatchView};
    use klamm_registry::SchemaId;
    use klamm_registry_client::Decoded;

    fn accepts(query: &str, value: &str, has_schema: bool) -> bool {
        let headers: [(&str, Option<&[u8]>); 1] = [("trace", Some(b"abc=1"))];
        let stored = if has_schema { "\0\0\0\0\x01" } else { value };
        let batch = BatchBuilder::new()
            .record_with_headers(5_000, Some(b"alice"), Some(stored.as_bytes()), &headers)
            .build();
        let record = BatchView::first(&batch).unwrap().records().unwrap().next().unwrap().unwrap();
        let decoded = has_schema.then(|| Ok(Decoded { id: SchemaId::Id(1), json: value.to_owned() }));
        let filter = Filter::parse(&Form::parse(query.as_bytes()).unwrap(), 10_000).unwrap();
        filter.accepts(&Read { record, key: None, value: decoded })
    }

    #[test]
    fn each_condition_selects_and_all_must_hold() {
        let value = r#"{"name": "J\u00f6rg", "n": 1.50, "id": 9007199254740993, "items": [{"sku": "a"}, {"sku": "b"}], "x": null}"#;
        let found = "q=ALICE q=abc q=jörg key=alice header=trace header=trace%3Dabc%3D1 since=5s until=4s field=name%3DJörg \
                     field=n%3D1.5 field=id%3D9007199254740993 field=items.sku%3Db field=items.0.sku%3Da field=x%3Dnull";
        let missed = "q=a.ice key=ali header=trace%3Dabc header=abc since=4s until=5s field=id%3D9007199254740992 \
                      field=items.0.sku%3Db field=sku%3Da field=y%3Dnull q=alice&key=bob";
        for (queries, expected) in [(found, true), (missed, false)] {
            for query in queries.split_whitespace() {
                assert_eq!(accepts(query, value, false), expected, "{query}");
            }
        }
    }

    #[test]
    fn a_record_might_match_if_a_condition_needs_its_undecoded_part() {
        let batch = BatchBuilder::new().record(0, Some(b"k"), Some(b"v")).build();
        let unknown =
            |is_unknown: bool| is_unknown.then(|| Err(klamm_registry_client::Error::NotFound(String::new())));
        for (query, expected) in [
            ("key=a", [true, false]),
            ("field=a%3Db", [false, true]),
            ("q=a", [true, true]),
            ("q=a&header=h", [false, false]),
        ] {
            let filter = Filter::parse(&Form::parse(query.as_bytes()).unwrap(), 0).unwrap();
            let found = [true, false].map(|is_key| {
                let record = BatchView::first(&batch).unwrap().records().unwrap().next().unwrap().unwrap();
                filter.might_accept(&Read { record, key: unknown(is_key), value: unknown(!is_key) })
            });
            assert_eq!(found, expected, "{query}");
        }
    }

    #[test]
    fn decoded_records_are_searched_through_their_unions() {
        let value = r#"{"customer": {"shop.Customer": {"country": {"string": "DE"}}}}"#;
        assert!(accepts("field=customer.country%3DDE&q=country", value, true));
        assert!(!accepts("field=customer.country%3DDE", value, false));
        assert!(!accepts("field=order%3DDE", r#"{"order": {"country": "DE"}}"#, true));
        assert!(accepts("q=r%26d+x/émile", r#""R\u0026D x\/\u00C9mile""#, false));
        assert!(!accepts("field=a%3Db", &format!("{}\"b\"", "[".repeat(100_000)), false));
    }
}
