//! Text for users: counts, shortened texts, wildcards, suggestions for misspelt names, and numbers as Java prints them.

use std::fmt::{Display, LowerExp};

use wildmatch::WildMatchPattern;

/// Formats a count with a regular noun: `1 record`, `2 records`.
pub fn counted<N: Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    format!("{count} {noun}{}", if count == N::from(1) { "" } else { "s" })
}

/// Returns the first characters of a text, with an ellipsis if there are more.
pub fn clipped(text: &str, characters_max: usize) -> String {
    let end = text.char_indices().nth(characters_max).map_or(text.len(), |(at, _)| at);
    clipped_to_bytes(text, end)
}

/// Like [`clipped`], with a limit in bytes. The ellipsis takes three more.
pub fn clipped_to_bytes(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    [&text[..text.floor_char_boundary(bytes_max)], "…"].concat()
}

/// Escapes what could move a terminal's cursor, change its state or reorder a line.
pub fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());
    for character in text.chars() {
        let is_directional = matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if character.is_control() || is_directional {
            printable.extend(character.escape_default());
        } else {
            printable.push(character);
        }
    }
    printable
}

/// Shows a URL or an address without its user, password and query. It need not be valid, as errors quote it.
pub struct RedactedUrl<'a>(pub &'a str);

impl Display for RedactedUrl<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let is_scheme =
            |text: &str| text.chars().all(|letter| letter.is_ascii_alphanumeric() || "+-._".contains(letter));
        let start = self
            .0
            .split_once("://")
            .filter(|(scheme, _)| is_scheme(scheme))
            .map_or(0, |(scheme, _)| scheme.len() + 3);
        let (scheme, rest) = self.0.split_at(start);
        // A password that is not percent-encoded may contain any delimiter.
        let (credentials, rest) = rest.rsplit_once('@').map_or(("", rest), |(_, rest)| ("***@", rest));
        let (rest, query) = rest.split_once('?').map_or((rest, ""), |(rest, _)| (rest, "?***"));
        write!(f, "{scheme}{credentials}{}{query}", printable(rest))
    }
}

/// True if a text matches a pattern in which `*` stands for any text. Nothing else is special, and case counts.
pub fn matches_wildcard(pattern: &str, text: &str) -> bool {
    // The library needs a wildcard for one character, and gets NUL. A pattern with NUL, as in a forged certificate,
    // must not match more because of that.
    if pattern.contains('\0') {
        return pattern == text;
    }
    WildMatchPattern::<'*', '\0'>::new(pattern).matches(text)
}

/// Returns the letters and digits of a name in lower case.
pub fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// Rules for counting the edits between two words.
#[derive(Clone, Copy, Debug)]
pub enum Spelling {
    /// Two swapped letters are one edit, and case only breaks a tie.
    Name,
    /// Case and separators do not count. Two swapped letters are two edits: a key that resembles one about security is
    /// refused, so a wider match would refuse configurations that work.
    Key,
}

impl Spelling {
    /// Returns the first of the known words with the fewest edits, unless it needs more than `edits_max`.
    pub fn closest<'a>(
        self,
        word: &str,
        valid_names: impl IntoIterator<Item = &'a str>,
        edits_max: usize,
    ) -> Option<&'a str> {
        let normalize = |word: &str| match self {
            Self::Name => word.to_lowercase(),
            Self::Key => letters(word),
        };
        let normalized = normalize(word);
        let candidates = valid_names.into_iter().filter_map(|candidate| {
            let other = normalize(candidate);
            // The comparison is quadratic, so the lengths are checked first.
            let edits = (other.len().abs_diff(normalized.len()) <= edits_max).then(|| match self {
                Self::Name => {
                    (strsim::osa_distance(&normalized, &other), strsim::osa_distance(word, candidate))
                }
                Self::Key => (strsim::levenshtein(&normalized, &other), 0),
            })?;
            (edits.0 <= edits_max).then_some((edits, candidate))
        });
        candidates.min_by_key(|(edits, _)| *edits).map(|(_, candidate)| candidate)
    }
}

/// Returns the name that a misspelt one most likely means, by the rules of [`Spelling::Name`].
pub fn closest<'a>(
    name: &str,
    valid_names: impl IntoIterator<Item = &'a str>,
    edits_max: usize,
) -> Option<&'a str> {
    Spelling::Name.closest(name, valid_names, edits_max)
}

/// Returns the existing topic, user or other resource that a name most likely misspells. Names that differ only in digits
/// are a series, not a typo.
pub fn similar<'a>(name: &str, valid_names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    /// Longer names get no suggestion, as the comparison is quadratic.
    const NAME_BYTES_MAX: usize = 249;
    let edits_max = if name.len() < 6 { 1 } else { 2 };
    let is_series = |other: &str| {
        let is_kept = |character: &char| !character.is_ascii_digit();
        name.chars().filter(is_kept).eq(other.chars().filter(is_kept))
    };
    let mut candidates: Vec<_> =
        valid_names.into_iter().filter(|other| name.len() <= NAME_BYTES_MAX && !is_series(other)).collect();
    // The suggestion must not depend on the order of a response.
    candidates.sort_unstable();
    closest(name, candidates, edits_max)
}

/// A double as Jackson writes it on Java 19 or later: `1.0`, `1.0E7`, and with quotes `"NaN"` and `"Infinity"`.
pub fn java_double(value: f64) -> String {
    java_binary(value)
}

/// Like [`java_double`], with the digits that identify a float.
pub fn java_float(value: f32) -> String {
    java_binary(value)
}

fn java_binary(value: impl LowerExp) -> String {
    let mut text = format!("{value:e}");
    if !text.contains('.') {
        // Java prints at least two digits, and the nearest ones: `4.9E-324`, not `5.0E-324`.
        text = format!("{value:.1e}");
    }
    let Some((mantissa, exponent)) = text.split_once('e') else {
        return format!("\"{}\"", text.replace("inf", "Infinity"));
    };
    let (sign, mantissa) = mantissa.split_at(usize::from(mantissa.starts_with('-')));
    let digits = mantissa.replace('.', "");
    let digits = digits.trim_end_matches('0');
    match exponent.parse::<isize>() {
        Ok(exponent @ 0..7) => {
            let whole = exponent.unsigned_abs() + 1;
            let padded = format!("{digits:0<width$}", width = whole + 1);
            format!("{sign}{}.{}", &padded[..whole], &padded[whole..])
        }
        Ok(exponent @ -3..0) => format!("{sign}0.{}{digits}", "0".repeat(exponent.unsigned_abs() - 1)),
        _ => format!("{sign}{mantissa}E{exponent}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_shown_without_credentials() {
        for (url, shown) in [
            ("https://ann:p@ss/w?rd@host:1/path", "https://***@host:1/path"),
            ("ann:a://b@host:1", "***@host:1"),
            ("az://container/prefix?sig=secret", "az://container/prefix?***"),
            ("host:9092", "host:9092"),
        ] {
            assert_eq!(RedactedUrl(url).to_string(), shown);
        }
    }

    #[test]
    fn typos_get_a_suggestion_and_other_names_none() {
        let known = ["orders", "payments", "events-1"];
        let meant =
            ["order", "odrers", "Orders", "orders", "events-2", "users"].map(|name| similar(name, known));
        assert_eq!(meant, [Some("orders"), Some("orders"), Some("orders"), None, None, None]);
    }

    #[test]
    fn a_text_is_clipped_between_characters() {
        assert_eq!([3, 2, 0].map(|limit| clipped("äöü", limit)), ["äöü", "äö…", "…"]);
        assert_eq!([6, 5, 4].map(|limit| clipped_to_bytes("äöü", limit)), ["äöü", "äö…", "äö…"]);
    }

    #[test]
    fn only_the_asterisk_is_a_wildcard() {
        for (pattern, text) in [("a*c*", "abbc"), ("*", ""), ("a?*", "a?c"), ("a\0c", "a\0c")] {
            assert!(matches_wildcard(pattern, text), "{pattern:?}");
        }
        for pattern in ["a?c", "a\0c", "*\0*", "a.c", "A*", "ab", ""] {
            assert!(!matches_wildcard(pattern, "abc"), "{pattern:?}");
        }
    }

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 2].map(|count: i64| counted(count, "byte")), ["0 bytes", "1 byte", "2 bytes"]);
    }

    #[test]
    fn a_swap_is_one_edit_in_a_name_and_two_in_a_key() {
        assert_eq!(closest("odrers", ["ORDERS", "orders"], 1), Some("orders"));
        assert_eq!(Spelling::Key.closest("NODE_DI", ["node.id"], 1), None);
        assert_eq!(Spelling::Key.closest("NODE_DI", ["node.id"], 2), Some("node.id"));
    }
}
