//! rpk's record formats, such as `%k %v\n`.

use std::collections::BTreeMap;
use std::io::{self, BufRead, ErrorKind, Write};

use klamm_base::types::{Offset, TimestampMs, datetime};

/// A record as the formats see it.
#[derive(Debug, Default)]
pub(super) struct PrintedFields<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: Offset,
    pub timestamp: TimestampMs,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: Vec<(Vec<u8>, Vec<u8>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum FormatPiece {
    Text(Vec<u8>),
    /// The letter after `%`, and the text in the braces that follow.
    Field(char, String),
    /// Format of each header.
    Headers(Vec<Self>),
}

/// Splits a format. `allows` tells the supported letters with their modifiers.
fn parse(mut rest: &str, allows: fn(char, &str) -> bool) -> Result<Vec<FormatPiece>, String> {
    let mut pieces = Vec::new();
    while let Some(first) = rest.chars().next() {
        let second = rest.chars().nth(1);
        let (text, length) = match (first, second) {
            ('\\', Some('n')) => (vec![b'\n'], 2),
            ('\\', Some('t')) => (vec![b'\t'], 2),
            ('\\', Some('r')) => (vec![b'\r'], 2),
            ('\\', Some('\\')) | ('%', Some('%' | '{' | '}')) => (vec![rest.as_bytes()[1]], 2),
            ('\\', _) => {
                let digits = rest.get(2..4).filter(|_| second == Some('x'));
                let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
                (vec![byte.ok_or(r"expected \n, \t, \r, \\ or \xNN after a backslash")?], 4)
            }
            ('%', _) => {
                let letter = second.ok_or("expected a letter after %")?;
                let (modifier, after) = braced(&rest[1 + letter.len_utf8()..])?;
                if !allows(letter, modifier) {
                    return Err(format!("{} is not supported", &rest[..rest.len() - after.len()]));
                }

                pieces.push(if letter == 'h' {
                    FormatPiece::Headers(parse(modifier, |letter, modifier| {
                        "kKvV".contains(letter) && prints(letter, modifier)
                    })?)
                } else {
                    FormatPiece::Field(letter, modifier.to_owned())
                });
                rest = after;
                continue;
            }
            _ => (first.to_string().into_bytes(), first.len_utf8()),
        };

        match pieces.last_mut() {
            Some(FormatPiece::Text(last)) => last.extend(text),
            _ => pieces.push(FormatPiece::Text(text)),
        }
        rest = &rest[length..];
    }
    Ok(pieces)
}

/// Splits `{inside}after`. Without a brace, nothing is inside.
fn braced(text: &str) -> Result<(&str, &str), String> {
    if !text.starts_with('{') {
        return Ok(("", text));
    }
    let mut depth = 0;
    for (at, brace) in text.match_indices(['{', '}']).filter(|(at, _)| !text[..*at].ends_with('%')) {
        depth += if brace == "{" { 1 } else { -1 };
        if depth == 0 {
            return Ok((&text[1..at], &text[at + 1..]));
        }
    }
    Err("a brace is not closed".to_owned())
}

/// The pattern in `strftime[%F]`, whose brackets may be doubled, or be braces or `#`.
fn time_pattern(modifier: &str) -> Option<&str> {
    let enclosed = modifier.strip_prefix("strftime")?;
    let (open, close) =
        [('[', ']'), ('{', '}'), ('#', '#')].into_iter().find(|(open, _)| enclosed.starts_with(*open))?;
    let pattern = enclosed.trim_start_matches(open);
    pattern.strip_suffix(&close.to_string().repeat(enclosed.len() - pattern.len()))
}

fn prints(letter: char, modifier: &str) -> bool {
    match letter {
        't' | 'k' | 'v' => ["", "hex"].contains(&modifier),
        'h' => !modifier.is_empty(),
        'd' if time_pattern(modifier).is_some() => true,
        _ => "TKVHpodi".contains(letter) && ["", "ascii", "number"].contains(&modifier),
    }
}

/// Format in which records are printed.
#[derive(Clone, Debug)]
pub(super) struct OutputLayout(Vec<FormatPiece>);

impl OutputLayout {
    pub fn parse(text: &str) -> Result<Self, String> {
        parse(text, prints).map(Self)
    }

    /// `count` is the number of the record, from 1.
    pub fn write(&self, record: &PrintedFields<'_>, count: u64, output: &mut impl Write) -> io::Result<()> {
        write(&self.0, record, count, output)
    }
}

fn write(
    pieces: &[FormatPiece],
    record: &PrintedFields<'_>,
    count: u64,
    output: &mut impl Write,
) -> io::Result<()> {
    for piece in pieces {
        let (letter, modifier) = match piece {
            FormatPiece::Text(text) => {
                output.write_all(text)?;
                continue;
            }
            FormatPiece::Headers(inner) => {
                for (key, value) in &record.headers {
                    let header =
                        PrintedFields { key: Some(key), value: Some(value), ..PrintedFields::default() };
                    write(inner, &header, count, output)?;
                }
                continue;
            }
            FormatPiece::Field(letter, modifier) => (*letter, modifier.as_str()),
        };

        let bytes = match letter.to_ascii_lowercase() {
            't' => record.topic.as_bytes(),
            'k' => record.key.unwrap_or_default(),
            _ => record.value.unwrap_or_default(),
        };
        match (letter, time_pattern(modifier)) {
            ('T' | 'K' | 'V', _) => write!(output, "{}", bytes.len()),
            ('H', _) => write!(output, "{}", record.headers.len()),
            ('p', _) => write!(output, "{}", record.partition),
            ('o', _) => write!(output, "{}", record.offset),
            ('i', _) => write!(output, "{count}"),
            ('d', Some(pattern)) => write!(output, "{}", datetime::format(record.timestamp, pattern)),
            ('d', None) => write!(output, "{}", record.timestamp),
            _ if modifier == "hex" => output.write_all(hex::encode(bytes).as_bytes()),
            _ => output.write_all(bytes),
        }?;
    }
    Ok(())
}

/// Format in which records are read.
#[derive(Clone, Debug)]
pub(super) struct Grammar(Vec<FormatPiece>);

/// The parts of a record that were read, by the letters of the format.
pub(super) type Parts = BTreeMap<char, Vec<u8>>;

fn mismatch(problem: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("the input does not match --format: {problem}"))
}

impl Grammar {
    pub fn parse(text: &str) -> Result<Self, String> {
        let reads = |letter, modifier: &str| {
            matches!((letter, modifier), ('t' | 'k' | 'v' | 'p', "") | ('k' | 'v', "json"))
        };
        let pieces = parse(text, reads)?;
        if !pieces.iter().any(|piece| matches!(piece, FormatPiece::Field(..))) {
            return Err("expected %v or %k".to_owned());
        }
        if pieces
            .windows(2)
            .any(|pair| matches!(pair, [FormatPiece::Field(_, modifier), FormatPiece::Field(..)] if modifier.is_empty()))
        {
            return Err("expected text between two fields".to_owned());
        }
        Ok(Self(pieces))
    }

    /// Returns the next record, or `None` at the end of the input. The text after the last field may be missing there.
    pub fn read(&self, input: &mut impl BufRead) -> io::Result<Option<Parts>> {
        if matches!(self.0.first(), Some(FormatPiece::Field(_, modifier)) if !modifier.is_empty()) {
            while peek(input)?.is_some_and(|byte| byte.is_ascii_whitespace()) {
                input.consume(1);
            }
        }
        if peek(input)?.is_none() {
            return Ok(None);
        }

        let mut parts = Parts::new();
        let mut pieces = self.0.iter().peekable();
        while let Some(piece) = pieces.next() {
            match piece {
                FormatPiece::Field(letter, modifier) if modifier.is_empty() => {
                    let end =
                        if let Some(FormatPiece::Text(end)) = pieces.next() { end.as_slice() } else { &[] };
                    let (text, is_complete) = read_until(input, end)?;
                    if !is_complete && pieces.peek().is_some() {
                        return Err(mismatch("it ends within a record"));
                    }
                    parts.insert(*letter, text);
                }
                FormatPiece::Field(letter, _) => drop(parts.insert(*letter, read_json(input)?)),
                FormatPiece::Text(_) if pieces.peek().is_none() && peek(input)?.is_none() => {}
                FormatPiece::Text(text) => {
                    let mut actual = vec![0; text.len()];
                    if input.read_exact(&mut actual).is_err() || actual != *text {
                        return Err(mismatch(&format!("expected {:?}", String::from_utf8_lossy(text))));
                    }
                }
                FormatPiece::Headers(_) => return Err(mismatch("headers cannot be read")),
            }
        }
        Ok(Some(parts))
    }
}

fn peek(input: &mut impl BufRead) -> io::Result<Option<u8>> {
    Ok(input.fill_buf()?.first().copied())
}

/// Returns the bytes before a delimiter, or all, and whether the delimiter was found.
fn read_until(input: &mut impl BufRead, end: &[u8]) -> io::Result<(Vec<u8>, bool)> {
    let mut text = Vec::new();
    let Some(last) = end.last() else { return input.read_to_end(&mut text).map(|_| (text, true)) };
    while input.read_until(*last, &mut text)? > 0 {
        if text.ends_with(end) {
            text.truncate(text.len() - end.len());
            return Ok((text, true));
        }
    }
    Ok((text, false))
}

/// Reads one JSON value, and nothing after it. Only white space is removed, so fields keep their order and numbers their digits.
fn read_json(input: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut compact = Vec::new();
    let mut depth = 0_u32;
    let mut is_quoted = false;
    let mut is_escaped = false;

    while let Some(byte) = peek(input)? {
        let is_nested = depth > 0 || is_quoted;
        if !is_nested && !compact.is_empty() && !byte.is_ascii_alphanumeric() && !b"+-.".contains(&byte) {
            break;
        }

        input.consume(1);
        text.push(byte);
        if is_quoted || !byte.is_ascii_whitespace() {
            compact.push(byte);
        }

        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if is_quoted => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            b'{' | b'[' if !is_quoted => depth += 1,
            b'}' | b']' if !is_quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
        if is_nested && depth == 0 && !is_quoted {
            break;
        }
    }

    serde_json::from_slice::<serde::de::IgnoredAny>(&text)
        .map_err(|error| mismatch(&format!("invalid JSON: {error}")))?;
    Ok(compact)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_printed_in_a_format() {
        let headers = vec![(b"a".to_vec(), b"1".to_vec()), (b"b".to_vec(), Vec::new())];
        let record = PrintedFields {
            topic: "t",
            partition: 2,
            offset: 7,
            timestamp: 86_400_000,
            key: None,
            value: Some(b"hi"),
            headers,
        };
        for (format, expected) in [
            (r"%t[%p]@%o %k=%v\n", "t[2]@7 =hi\n"),
            (r"%i %K %V{ascii} %v{hex}\x21 é", "3 0 2 6869! é"),
            ("%H%h{ %k=%v{hex}} %%%{%}", "2 a=31 b= %{}"),
            ("%d %d{strftime[[%F]]}", "86400000 1970-01-02"),
        ] {
            let mut output = Vec::new();
            OutputLayout::parse(format).expect(format).write(&record, 3, &mut output).expect("memory");
            assert_eq!(String::from_utf8_lossy(&output), expected);
        }
        for format in
            ["%a{compression}", "%v{unpack[i]}", "%o{big64}", "%h", "%h{%o}", "%v{hex", "%", r"\q", "%é"]
        {
            assert!(OutputLayout::parse(format).is_err(), "{format}");
        }
    }

    fn read(format: &str, mut input: &[u8]) -> io::Result<String> {
        let (grammar, mut records) = (Grammar::parse(format).expect(format), Vec::new());
        while let Some(parts) = grammar.read(&mut input)? {
            records
                .push(parts.values().map(|part| String::from_utf8_lossy(part)).collect::<Vec<_>>().join("|"));
        }
        Ok(records.join(";"))
    }

    #[test]
    fn records_are_read_in_a_format() {
        for (format, input, expected) in [
            (r"%v\n", "a\n\nb", "a;;b"),
            (r"%k %v\n", "a b c\nd e\n", "a|b c;d|e"),
            (r"<%k::%v>\n", "<a:b::c>\n", "a:b|c"),
            ("%v", "a\nb\n", "a\nb\n"),
            (
                "%v{json}",
                "{\"z\": \"} \\\"\",\n \"a\": [1.0]}\n 2 null\n",
                r#"{"z":"} \"","a":[1.0]};2;null"#,
            ),
            (r"%k{json} %v{json}\n", "1 {}\n\"k\" []", "1|{};\"k\"|[]"),
        ] {
            assert_eq!(read(format, input.as_bytes()).expect(format), expected);
        }
        for (format, input) in [
            (r"%k %v\n", "a\n"),
            ("%v{json}", "[1 2]"),
            ("%v{json}", "{"),
            (r"%v{json}\n", "{}x"),
            ("<%v", "a"),
        ] {
            assert!(read(format, input.as_bytes()).is_err(), "{format} {input}");
        }
        for format in ["", "%k%v", "%K{4}%k", "%v{base64}", "%H{1}%h{%k=%v }"] {
            assert!(Grammar::parse(format).is_err(), "{format}");
        }
    }
}
