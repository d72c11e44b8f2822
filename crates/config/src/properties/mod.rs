//! Parser for the syntax of `java.util.Properties`, which `server.properties` uses.
//!
//! Existing crates reject or misread valid input, such as a comment with `\users`, or a last line that ends with a
//! backslash. The tests compare with recorded results of the JDK.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// White space within a line.
const BLANK: [char; 3] = [' ', '\t', '\u{c}'];
const LINE_END: [char; 2] = ['\r', '\n'];

/// Parses keys and values (`Properties.load`). The last value of a duplicate key is used.
///
/// # Errors
/// `\u` is not followed by four digits.
pub fn parse(text: &str) -> Result<BTreeMap<String, String>, String> {
    let lines = Lines { rest: text.chars().peekable() };
    lines
        .map(|line| {
            let (key, value) = split(&line);
            Ok((unescape(key)?, unescape(value)?))
        })
        .collect()
}

/// Parses a value like one that follows a key: leading blanks are skipped, escapes are replaced, and a backslash at
/// the end of a line continues it. Other line ends are part of the value.
///
/// # Errors
/// `\u` is not followed by four digits.
pub fn parse_value(text: &str) -> Result<String, String> {
    let mut joined = String::new();
    let mut is_escaped = false;
    let mut rest = text.trim_start_matches(BLANK).chars().peekable();
    while let Some(letter) = rest.next() {
        if is_escaped && LINE_END.contains(&letter) {
            joined.pop();
            if letter == '\r' {
                rest.next_if_eq(&'\n');
            }
            while rest.next_if(|letter| BLANK.contains(letter)).is_some() {}
            is_escaped = false;
            continue;
        }
        is_escaped = letter == '\\' && !is_escaped;
        joined.push(letter);
    }
    if is_escaped {
        joined.pop();
    }
    unescape(&joined)
}

/// Decodes the bytes of a file. Properties are ISO-8859-1, unless the file has a byte-order mark.
pub fn decode(bytes: &[u8]) -> String {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = bytes.as_chunks().0.iter().copied().map(unit);
        String::from_utf16_lossy(&units.collect::<Vec<u16>>())
    };
    match bytes {
        [0xef, 0xbb, 0xbf, text @ ..] => String::from_utf8_lossy(text).into_owned(),
        [0xff, 0xfe, text @ ..] => wide(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => wide(text, u16::from_be_bytes),
        text => text.iter().copied().map(char::from).collect(),
    }
}

/// Iterator over logical lines: continued lines are joined, and empty ones and comments skipped.
struct Lines<'a> {
    rest: Peekable<Chars<'a>>,
}

impl Iterator for Lines<'_> {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let mut line = String::new();
        // True if the next character follows an odd number of backslashes.
        let mut is_escaped = false;
        let mut is_indent = true;
        let mut is_continued = false;

        while let Some(letter) = self.rest.next() {
            let is_line_end = LINE_END.contains(&letter);
            if is_indent {
                if BLANK.contains(&letter) || is_line_end && !is_continued {
                    continue;
                }
                is_indent = false;
                is_continued = false;
            }

            if line.is_empty() && ['#', '!'].contains(&letter) {
                while self.rest.next().is_some_and(|letter| !LINE_END.contains(&letter)) {}
                is_indent = true;
            } else if !is_line_end {
                line.push(letter);
                is_escaped = letter == '\\' && !is_escaped;
            } else if line.is_empty() {
                is_indent = true;
            } else if is_escaped && self.rest.peek().is_some() {
                line.pop();
                if letter == '\r' {
                    self.rest.next_if_eq(&'\n');
                }
                is_escaped = false;
                is_indent = true;
                is_continued = true;
            } else {
                break;
            }
        }

        if is_escaped {
            line.pop();
            return Some(line);
        }
        Some(line).filter(|line| !line.is_empty())
    }
}

/// Splits a line at the first blank, `=` or `:` without a backslash.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|letter: char| {
        let ends = !is_escaped && (BLANK.contains(&letter) || ['=', ':'].contains(&letter));
        is_escaped = letter == '\\' && !is_escaped;
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANK);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANK))
}

/// Replaces escapes. A character that needs no escape stands for itself.
fn unescape(text: &str) -> Result<String, String> {
    // Java strings are UTF-16: one character may be written as two escapes.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut letters = text.chars();

    while let Some(letter) = letters.next() {
        let plain = match letter {
            '\\' => match letters.next() {
                Some('u') => {
                    let digits: String = letters.by_ref().take(4).collect();
                    let is_number = digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
                    let unit = u16::from_str_radix(&digits, 16).ok().filter(|_| is_number);
                    units.push(unit.ok_or_else(|| {
                        format!("invalid escape \"\\u{digits}\": expected \\u and four digits, or \\\\ for a backslash")
                    })?);
                    continue;
                }
                Some('t') => '\t',
                Some('r') => '\r',
                Some('n') => '\n',
                Some('f') => '\u{c}',
                Some(letter) => letter,
                None => break,
            },
            letter => letter,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    Ok(String::from_utf16_lossy(&units))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
