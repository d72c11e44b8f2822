//! JSON, indented and highlighted. Unlike a parser, this keeps the order of keys, duplicates and the digits of numbers.

use std::borrow::Cow;
use std::sync::LazyLock;

use maud::{Html, html};
use regex::Regex;

/// Deeper levels are not indented further, which bounds the growth of the text.
const DEPTH_MAX: usize = 12;

/// A string, which may be cut off, a punctuation mark, or another literal.
static TOKEN: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r#""(?:[^"\\]|\\.)*"?|[\[\]{},:]|[^\[\]{},:"\t\n\r ]+"#).ok());

/// A string without needless escapes, unless it has invisible characters.
fn unescaped(token: &str) -> Option<String> {
    let text: String = token.contains('\\').then(|| serde_json::from_str(token).ok())??;
    serde_json::to_string(&text).ok().filter(|_| !text.escape_debug().to_string().contains(r"\u{"))
}

/// Tokens of valid JSON, or of its start.
pub(crate) fn tokens(json: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let found = TOKEN.iter().flat_map(|token| token.find_iter(json));
    found.map(|token| unescaped(token.as_str()).map_or(token.as_str().into(), Cow::Owned))
}

/// Each token with the white space before it.
fn spaced(json: &str) -> Vec<(String, Cow<'_, str>)> {
    let mut spaced = Vec::new();
    let mut depth = 0_usize;
    let mut previous = Cow::from("");
    for token in tokens(json) {
        let has_opened = matches!(&*previous, "{" | "[");
        let closes = matches!(&*token, "}" | "]");
        depth = (depth + usize::from(has_opened)).saturating_sub(usize::from(closes));

        // An empty object or array stays on one line.
        let space = if has_opened != closes || previous == "," {
            format!("\n{}", "  ".repeat(depth.min(DEPTH_MAX)))
        } else if previous == ":" {
            " ".to_owned()
        } else {
            String::new()
        };
        previous = token.clone();
        spaced.push((space, token));
    }
    spaced
}

pub(crate) fn compact(json: &str) -> String {
    tokens(json).collect()
}

pub(crate) fn indented(json: &str) -> String {
    spaced(json).iter().flat_map(|(space, token)| [space.as_str(), token]).collect()
}

pub(crate) fn highlighted(json: &str) -> Html {
    let tokens = spaced(json);
    html! {
        @for (index, (space, token)) in tokens.iter().enumerate() {
            (space)
            @if tokens.get(index + 1).is_some_and(|(_, next)| *next == ":") {
                b { (token) }
            } @else if token.starts_with('"') {
                span { (token) }
            } @else if matches!(&**token, "{" | "}" | "[" | "]" | "," | ":") {
                (token)
            } @else {
                i { (token) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_white_space_changes() {
        let json = r#"{"z":1.10,"z" : [{},"a\"{, "],"big":123456789012345678901234567890}"#;
        let expected = "{\n  \"z\": 1.10,\n  \"z\": [\n    {},\n    \"a\\\"{, \"\n  ],\n  \"big\": 123456789012345678901234567890\n}";
        assert_eq!(indented(json), expected);
        assert!(indented(&"[".repeat(1_000)).len() < 1_000 * (2 * DEPTH_MAX + 2));
        assert_eq!(highlighted(r#"["<a>"#).into_string(), "[\n  <span>&quot;&lt;a&gt;</span>");
    }

    #[test]
    fn only_visible_characters_are_unescaped() {
        assert_eq!(
            compact(r#"["M\u00fcller\n", "\\u00fc", "\u202e", "\ud800"]"#),
            r#"["Müller\n","\\u00fc","\u202e","\ud800"]"#
        );
    }
}
