//! Records from lines of text (`LineMessageReader`).

use std::collections::VecDeque;

use bytes::Bytes;
use regex::Regex;

use crate::line_splitter::LineSplitter;
use klamm_client::client_config::{Properties, lenient_flag, warn_of_unknown};
use klamm_client::failure::Failure;
use klamm_client::producer::ProducerRecord;

const KEYS: [&str; 8] = [
    "parse.key",
    "key.separator",
    "parse.headers",
    "headers.delimiter",
    "headers.separator",
    "headers.key.separator",
    "null.marker",
    "ignore.error",
];

/// Splits lines into headers, key and value.
#[derive(Debug)]
pub struct LineReader {
    pub parses_key: bool,
    key_separator: String,
    parses_headers: bool,
    headers_delimiter: String,
    headers_separator: Regex,
    headers_key_separator: String,
    null_marker: Option<String>,
    ignores_errors: bool,
    line_number: u64,
    first_non_utf8_line: Option<u64>,
}

fn fail<T>(text: String) -> Result<T, Failure> {
    Err(Failure::Failed(text))
}

impl LineReader {
    pub fn new(properties: &Properties) -> Result<Self, Failure> {
        let unknown: Vec<_> =
            properties.keys().map(String::as_str).filter(|name| !KEYS.contains(name)).collect();
        warn_of_unknown("reader", &unknown)?;

        let get = |name: &str, default: &str| properties.get(name).map_or(default, String::as_str).to_owned();
        let null_marker = properties.get("null.marker").cloned();
        let separators = [
            ("headers.delimiter", get("headers.delimiter", "\t")),
            ("headers.separator", get("headers.separator", ",")),
            ("headers.key.separator", get("headers.key.separator", ":")),
        ];
        for (index, (name, separator)) in separators.iter().enumerate() {
            if let Some((other, _)) = separators[index + 1..].iter().find(|(_, other)| other == separator) {
                return fail(format!("{name} and {other} may not be equal"));
            }
        }

        let key_separator = get("key.separator", "\t");
        let with_key =
            separators.iter().map(|(name, text)| (*name, text)).chain([("key.separator", &key_separator)]);
        for (name, separator) in with_key {
            if null_marker.as_ref() == Some(separator) {
                return fail(format!("null.marker and {name} may not be equal"));
            }
        }

        let [(_, headers_delimiter), (_, headers_separator), (_, headers_key_separator)] = separators;
        let headers_separator = Regex::new(&headers_separator).map_err(|_| {
            Failure::Failed(format!(
                "headers.separator={headers_separator} is not a valid regular expression"
            ))
        })?;
        Ok(Self {
            parses_key: lenient_flag(properties, "parse.key", false)?,
            key_separator,
            parses_headers: lenient_flag(properties, "parse.headers", false)?,
            headers_delimiter,
            headers_separator,
            headers_key_separator,
            null_marker,
            ignores_errors: lenient_flag(properties, "ignore.error", false)?,
            line_number: 0,
            first_non_utf8_line: None,
        })
    }

    /// Number of the line that was parsed last.
    pub fn line_number(&self) -> u64 {
        self.line_number
    }

    /// Number of the first line in which [`Self::parse`] has replaced bytes.
    pub fn first_non_utf8_line(&self) -> Option<u64> {
        self.first_non_utf8_line
    }

    /// Counts a line instead of parsing it, unless it stands for a tombstone.
    pub fn skip(&mut self, line: &[u8]) -> bool {
        let is_skipped = self.null_marker.as_ref().is_none_or(|marker| marker.as_bytes() != line);
        self.line_number += u64::from(is_skipped);
        is_skipped
    }

    /// Appends a record for each complete line, up to the first line that is invalid.
    pub fn parse_all(
        &mut self,
        lines: &mut LineSplitter,
        records: &mut VecDeque<ProducerRecord>,
    ) -> Result<(), Failure> {
        while let Some(line) = lines.pop() {
            records.push_back(self.parse(line)?);
        }
        Ok(())
    }

    /// Like Kafka's reader, this replaces what is not UTF-8. The record's tag is the line number.
    pub fn parse(&mut self, line: &[u8]) -> Result<ProducerRecord, Failure> {
        // The lossy conversion is several times slower, even for valid text.
        match str::from_utf8(line) {
            Ok(text) => self.parse_text(text),
            Err(_) => {
                self.first_non_utf8_line.get_or_insert(self.line_number + 1);
                self.parse_text(&String::from_utf8_lossy(line))
            }
        }
    }

    fn parse_text(&mut self, line: &str) -> Result<ProducerRecord, Failure> {
        self.line_number += 1;
        let (headers, rest) =
            self.part(self.parses_headers, line, line, &self.headers_delimiter, "headers delimiter")?;
        let (key, value) = self.part(self.parses_key, line, rest, &self.key_separator, "key separator")?;
        let headers = headers.filter(|headers| !self.is_null(headers)).map(|headers| self.headers(headers));
        Ok(ProducerRecord {
            key: key.and_then(|key| self.bytes(key)),
            value: self.bytes(value),
            headers: headers.transpose()?.unwrap_or_default(),
            timestamp: None,
            partition: None,
            tag: self.line_number,
        })
    }

    /// Takes a part off the front of the rest of a line, where the options ask for it.
    fn part<'a>(
        &self,
        is_expected: bool,
        line: &str,
        rest: &'a str,
        separator: &str,
        name: &str,
    ) -> Result<(Option<&'a str>, &'a str), Failure> {
        if !is_expected {
            return Ok((None, rest));
        }
        match rest.split_once(separator) {
            Some((part, rest)) => Ok((Some(part), rest)),
            None if self.ignores_errors => Ok((None, rest)),
            None => fail(format!("No {name} found on line number {}: '{line}'", self.line_number)),
        }
    }

    fn is_null(&self, text: &str) -> bool {
        self.null_marker.as_deref() == Some(text)
    }

    fn bytes(&self, text: &str) -> Option<Bytes> {
        (!self.is_null(text)).then(|| Bytes::copy_from_slice(text.as_bytes()))
    }

    fn headers(&self, headers: &str) -> Result<Vec<(String, Option<Bytes>)>, Failure> {
        let mut pairs: Vec<_> = self.headers_separator.split(headers).collect();
        // Java drops empty strings at the end.
        while pairs.len() > 1 && pairs.last() == Some(&"") {
            pairs.pop();
        }
        let pair = |pair: &str| match pair.split_once(&self.headers_key_separator) {
            Some((key, _)) if self.is_null(key) => fail(format!(
                "Header keys should not be equal to the null marker '{key}' as they can't be null (line number {})",
                self.line_number
            )),
            Some((key, value)) => Ok((key.to_owned(), self.bytes(value))),
            None if self.ignores_errors => Ok((pair.to_owned(), None)),
            None => fail(format!(
                "No header key separator found in pair '{pair}' on line number {}",
                self.line_number
            )),
        };
        pairs.into_iter().map(pair).collect()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    fn reader(properties: &[(&str, &str)]) -> LineReader {
        LineReader::new(&klamm_client::client_config::from_pairs(properties)).unwrap()
    }

    /// Headers, key and value as text; `-` for null.
    fn parsed(properties: &[(&str, &str)], line: &str) -> Result<String, String> {
        let record = reader(properties).parse(line.as_bytes()).map_err(|failure| failure.to_string())?;
        let text = |bytes: Option<Bytes>| {
            bytes.map_or_else(|| "-".to_owned(), |bytes| String::from_utf8(bytes.into()).unwrap())
        };
        let headers = record.headers.into_iter().map(|(name, value)| format!("{name}={}", text(value)));
        Ok(format!("{}|{}|{}", headers.collect::<Vec<_>>().join(","), text(record.key), text(record.value)))
    }

    #[test]
    fn lines_are_split_as_by_kafka() {
        let key = ("parse.key", "true");
        let headers = ("parse.headers", "true");
        let null = ("null.marker", "NULL");
        for (properties, line, record) in [
            (vec![], "a\tb", "|-|a\tb"),
            (vec![key], "a\tb\tc", "|a|b\tc"),
            (vec![key, ("key.separator", "::")], "a::b", "|a|b"),
            (vec![headers], "x:1,y:2\tv", "x=1,y=2|-|v"),
            (vec![headers, key], "x:1\tk\tv", "x=1|k|v"),
            (vec![headers, key, null], "NULL\tNULL\tNULL", "|-|-"),
            (vec![headers, null], "x:NULL\tv", "x=-|-|v"),
            (vec![key, ("ignore.error", "true")], "no key", "|-|no key"),
            (vec![headers, ("ignore.error", "true")], "x\tv", "x=-|-|v"),
        ] {
            assert_eq!(parsed(&properties, line).as_deref(), Ok(record), "{properties:?} {line}");
        }
    }

    #[test]
    fn the_records_before_a_wrong_line_are_kept() {
        let mut lines = LineSplitter::default();
        lines.push(b"a\t1\nb\t\xff\nwrong\nc\t3\n");
        let mut records = VecDeque::new();

        let failure = reader(&[("parse.key", "true")]).parse_all(&mut lines, &mut records).unwrap_err();

        assert!(failure.to_string().contains("line number 3"), "{failure}");
        let values: Vec<_> = records.into_iter().map(|record| record.value.unwrap()).collect();
        assert_eq!(values, ["1", "\u{fffd}"]);
    }

    #[test]
    fn wrong_lines_are_named() {
        let no_key = parsed(&[("parse.key", "true")], "novalue");
        assert_eq!(no_key.unwrap_err(), "No key separator found on line number 1: 'novalue'");
        assert!(parsed(&[("parse.headers", "true")], "x\tv").is_err());
        let equal = Properties::from([("headers.separator".to_owned(), ":".to_owned())]);
        assert!(LineReader::new(&equal).is_err());
    }
}
