//! Jackson's compact output.

use super::{Dialect, Json};

impl Json {
    /// The text without white space, with keys in their order.
    pub fn to_text(&self, dialect: Dialect) -> String {
        let mut out = String::new();
        self.write(dialect, false, &mut out);
        out
    }

    /// Like [`Json::to_text`], with the keys of all objects in [`java_order`](super::java_order).
    pub fn to_sorted_text(&self, dialect: Dialect) -> String {
        let mut out = String::new();
        self.write(dialect, true, &mut out);
        out
    }

    fn write(&self, dialect: Dialect, sorted: bool, out: &mut String) {
        match self {
            Self::Null => out.push_str("null"),
            Self::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Self::Number(number) => number.write(dialect, out),
            Self::String(text) => write_string(text, out),
            Self::Array(items) => {
                out.push('[');
                for (at, item) in items.iter().enumerate() {
                    if at > 0 {
                        out.push(',');
                    }
                    item.write(dialect, sorted, out);
                }
                out.push(']');
            }
            Self::Object(object) => {
                out.push('{');
                for at in 0..object.len() {
                    if at > 0 {
                        out.push(',');
                    }
                    let (key, value) = &object.members[if sorted { object.index[at] } else { at }];
                    write_string(key, out);
                    out.push(':');
                    value.write(dialect, sorted, out);
                }
                out.push('}');
            }
        }
    }
}

/// Appends `text` in quotes. Unlike `serde_json`, Jackson writes the digits of an escape in upper case.
pub fn write_string(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\u{8}' => out.push_str("\\b"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\u{c}' => out.push_str("\\f"),
            '\r' => out.push_str("\\r"),
            '\0'..' ' => out.push_str(&format!("\\u{:04X}", u32::from(character))),
            _ => out.push(character),
        }
    }
    out.push('"');
}
