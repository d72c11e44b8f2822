//! Parameters of a request, and addresses of pages.

use std::borrow::Cow;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::Value;

use crate::error::{Error, Result};
use crate::ui::format;
use klamm_base::types::TimestampMs;
use klamm_base::types::datetime::{parse_date_time, parse_duration_ms};

/// Parameters that a request may have.
const PARAMETERS_MAX: usize = 32;
/// Length of a string in Kafka's protocol.
pub(crate) const STRING_BYTES_MAX: usize = 32_767;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Named texts from a query, a form or a JSON object. An empty one counts as absent, as browsers send every field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FormData(Vec<(String, String)>);

impl FormData {
    /// Parses a query.
    pub(crate) fn parse(encoded: &[u8]) -> Result<Self> {
        if encoded.iter().filter(|byte| **byte == b'&').count() >= PARAMETERS_MAX {
            return Err(Error::invalid(format!("The request has more than {PARAMETERS_MAX} parameters.")));
        }
        if percent_encoding::percent_decode(encoded).decode_utf8().is_err() {
            return Err(Error::invalid("The parameters are not UTF-8."));
        }
        let pairs: Vec<(String, String)> = serde_urlencoded::from_bytes(encoded)
            .map_err(|error| Error::invalid(format!("Invalid parameters: {error}.")))?;
        Ok(Self(pairs))
    }

    /// Parses the body of a form, in which browsers send each line break as CRLF.
    pub(crate) fn from_body(body: &[u8]) -> Result<Self> {
        Ok(Self(
            Self::parse(body)?
                .0
                .into_iter()
                .map(|(name, value)| (name, value.replace("\r\n", "\n")))
                .collect(),
        ))
    }

    /// Refuses values that do not fit into a string of Kafka's protocol.
    pub(crate) fn require_short(&self) -> Result<()> {
        match self.0.iter().find(|(_, value)| value.len() > STRING_BYTES_MAX) {
            Some((name, _)) => Err(Error::invalid(format!("{name}: the limit is {STRING_BYTES_MAX} bytes."))),
            None => Ok(()),
        }
    }

    /// Parses an object of strings, integers and booleans.
    pub(crate) fn from_json(body: &[u8]) -> Result<Self> {
        let invalid = |reason: String| {
            Error::invalid(format!("Expected a JSON object of strings, integers and booleans: {reason}."))
        };
        let object: serde_json::Map<String, Value> =
            serde_json::from_slice(body).map_err(|error| invalid(error.to_string()))?;
        let pairs = object.into_iter().map(|(name, value)| match value {
            Value::String(text) => Ok((name, text)),
            Value::Number(number) if !number.is_f64() => Ok((name, number.to_string())),
            Value::Bool(flag) => Ok((name, flag.to_string())),
            Value::Null | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
                Err(invalid(format!("{name:?} is none of these")))
            }
        });
        pairs.collect::<Result<_>>().map(Self)
    }

    /// Refuses parameters that are not among these, or that are given twice.
    pub(crate) fn only(&self, names: &[&str]) -> Result<()> {
        for (index, (name, _)) in self.0.iter().enumerate() {
            if !names.contains(&name.as_str()) {
                let accepted = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
                return Err(Error::invalid(format!(
                    "Unknown parameter {name:?}. This request takes: {accepted}."
                )));
            }
            if self.0[..index].iter().any(|(earlier, _)| earlier == name) {
                return Err(Error::invalid(format!("The parameter {name:?} is given twice.")));
            }
        }
        Ok(())
    }

    /// The text of a parameter; empty if it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.iter().find(|(found, _)| found == name).map_or("", |(_, value)| value)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        let index = self.0.iter().position(|(found, _)| found == name)?;
        Some(self.0.remove(index).1)
    }

    /// Adds a parameter. Returns false if the form has it already, even empty.
    pub(crate) fn set_default(&mut self, name: &str, value: String) -> bool {
        let is_new = self.0.iter().all(|(found, _)| found != name);
        self.0.extend(is_new.then(|| (name.to_owned(), value)));
        is_new
    }

    /// An integer, which may have the thousands separators that pages show.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &str| {
            let digits = text.trim().replace(',', "");
            let number = if format::number(&digits) == text.trim() { &digits } else { text.trim() };
            number.parse().map_err(|_| Error::invalid(format!("{name}: {text:?} is not a valid number.")))
        };
        self.get(name).map(parse).transpose()
    }

    /// One of these words; the first is the default.
    pub(crate) fn choice<'a>(&self, name: &str, words: &[&'a str]) -> Result<&'a str> {
        let found = self.get(name).map_or(words.first(), |text| words.iter().find(|word| **word == text));
        found.copied().ok_or_else(|| {
            Error::invalid(format!("{name}: expected one of {}.", words.join(", ").trim_start_matches(", ")))
        })
    }

    /// A date and time, milliseconds since 1970, or a duration before now.
    pub(crate) fn time(&self, name: &str, now_ms: TimestampMs) -> Result<Option<TimestampMs>> {
        let parse = |text: &str| {
            let ago = || parse_duration_ms(text.trim()).ok().map(|ago_ms| now_ms.saturating_sub(ago_ms));
            // A shorter number is more likely a year, seconds, or an age without its unit.
            let in_ms = || text.trim().parse().ok().filter(|at_ms| *at_ms >= 100_000_000_000);
            // ListOffsets gives negative timestamps other meanings.
            parse_date_time(&text.replace(" UTC", "Z")).or_else(in_ms).or_else(ago).map(|at_ms| at_ms.max(0)).ok_or_else(|| {
                Error::invalid(format!(
                    "{name}: {text:?} is neither a time such as 2026-01-31 23:59 (UTC unless it ends in an offset) \
                     nor an age such as 15m."
                ))
            })
        };
        self.get(name).map(parse).transpose()
    }

    /// The address of a page with these parameters, some of them changed. An empty value removes one.
    pub(crate) fn url(&self, path: &str, changes: &[(&str, &str)]) -> String {
        let kept = self.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        url(path, &kept.chain(changes.iter().copied()).collect::<Vec<_>>())
    }
}

/// Lines of the form `NAME=VALUE`. A line without `=` has no value.
pub(crate) fn pairs(text: &str) -> impl Iterator<Item = (&str, Option<&str>)> {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    lines.map(|line| line.split_once('=').map_or((line, None), |(name, value)| (name, Some(value))))
}

/// The address of a page, without the empty parameters.
pub(crate) fn url(path: &str, parameters: &[(&str, &str)]) -> String {
    let given: Vec<_> = parameters.iter().filter(|(_, value)| !value.is_empty()).collect();
    match serde_urlencoded::to_string(given) {
        Ok(query) if !query.is_empty() => format!("{path}?{query}"),
        Ok(_) | Err(_) => path.to_owned(),
    }
}

/// Browsers remove the segments `.` and `..`, even percent-encoded, so such names get a `~` in front.
fn needs_tilde(name: &str) -> bool {
    matches!(name.trim_start_matches('~'), "" | "." | "..")
}

/// A name as a segment of a path.
pub(crate) fn segment(name: &str) -> String {
    format!("{}{}", if needs_tilde(name) { "~" } else { "" }, utf8_percent_encode(name, ESCAPED))
}

/// The name in a segment of a path.
pub(crate) fn name_in(segment: &str) -> Result<Cow<'_, str>> {
    let segment = segment.strip_prefix('~').filter(|rest| needs_tilde(rest)).unwrap_or(segment);
    percent_decode_str(segment).decode_utf8().map_err(|_| Error::invalid("The address is not UTF-8."))
}

pub(crate) fn topic_path(topic: &str) -> String {
    format!("/topics/{}", segment(topic))
}

pub(crate) fn group_path(group: &str) -> String {
    format!("/groups/{}", segment(group))
}

pub(crate) fn subject_path(subject: &str) -> String {
    format!("/schemas/{}", segment(subject))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn every_name_survives_a_path() {
        for name in ["orders", "", ".", "..", "~", "~.", "~a", "a/b?c#d%2F", "ü <x>", "..."] {
            let written = segment(name);
            assert!(!matches!(written.as_str(), "" | "." | "..") && !written.contains(['/', '?', '#']));
            assert_eq!(name_in(&written).unwrap(), name);
        }
    }

    #[test]
    fn unknown_and_repeated_parameters_are_refused() {
        let form = |text: &str| FormData::parse(text.as_bytes()).unwrap();
        assert!(form("a=1&b=").only(&["a", "b"]).is_ok());
        assert!(form("a=1&c=2").only(&["a", "b"]).unwrap_err().message.contains("\"c\""));
        assert!(form("a=1&a=2").only(&["a"]).unwrap_err().message.contains("twice"));
        assert!(FormData::parse(b"a=%ff").is_err());
        assert!(FormData::parse("a=1&".repeat(PARAMETERS_MAX).as_bytes()).is_err());
    }

    #[test]
    fn only_forms_get_their_line_breaks_normalized() {
        assert_eq!(FormData::from_body(b"a=1%0D%0A2").unwrap().text("a"), "1\n2");
        assert_eq!(FormData::parse(b"a=1%0D%0A2").unwrap().text("a"), "1\r\n2");
        let json = FormData::from_json(br#"{"a": "1\r\n2", "b": 3}"#).unwrap();
        assert_eq!((json.text("a"), json.text("b")), ("1\r\n2", "3"));
        assert!(FormData::from_json(br#"{"a": {"b": 1}}"#).is_err());
    }

    #[test]
    fn a_boolean_in_json_is_its_word() {
        let json = FormData::from_json(br#"{"preview": true, "permanent": false}"#).unwrap();
        assert_eq!(json.text("preview"), "true");
        assert_eq!(json.text("permanent"), "false");
    }

    #[test]
    fn times_are_dates_or_ages() {
        let time = |text: &str| FormData(vec![("t".to_owned(), text.to_owned())]).time("t", 100_000);
        assert_eq!(time("1m"), Ok(Some(40_000)));
        assert_eq!(time("1970-01-01 00:01"), Ok(Some(60_000)));
        assert_eq!(time("1h"), Ok(Some(0)));
        assert!(time("yesterday").is_err());
    }
}
