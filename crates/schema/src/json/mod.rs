//! A JSON tree that keeps the order of keys and the form of numbers, read and written as by Jackson.
//!
//! A schema's stored text is its identity, and Confluent's registry produces that text with Jackson.

mod number;
mod read;
#[cfg(test)]
mod tests;
mod write;

use std::cmp::Ordering;

pub use klamm_base::text::{java_double, java_float};
pub use number::Number;
pub use read::JsonError;
pub use write::write_string;

/// Which of Jackson's configurations to follow. None accepts a byte order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Avro schemas: comments within and before the value, and nothing after it. Fractions are doubles, so
    /// `1.50` is written as `1.5` and `1e2` as `100.0`.
    Avro,
    /// JSON Schemas: `NaN` and `Infinity`, no comments, and text after the value is ignored. Fractions are
    /// exact, so `1.50` stays and `1e2` is written as `1E+2`.
    JsonSchema,
    /// Records: RFC 8259, with at most [`RECORD_VALUES`](crate::limits::RECORD_VALUES) values. Numbers are written
    /// as they were read.
    Standard,
}

/// A JSON value. Equality is literal: the order of keys and the form of numbers count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Json {
    Null,
    Bool(bool),
    Number(Number),
    String(String),
    Array(Vec<Self>),
    Object(Object),
}

impl Json {
    /// The member `key`, if this is an object that has it.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.as_object()?.get(key)
    }

    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    pub fn as_number(&self) -> Option<&Number> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    pub fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    pub fn as_object(&self) -> Option<&Object> {
        if let Self::Object(object) = self { Some(object) } else { None }
    }

    /// The type of this value with its article, for messages.
    pub fn describe(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::String(_) => "a string",
            Self::Array(_) => "an array",
            Self::Object(_) => "an object",
        }
    }
}

/// The members of an object. A repeated key keeps its first position and its last value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Object {
    members: Vec<(String, Json)>,
    /// Positions in `members`, in the [`java_order`] of their keys.
    index: Vec<usize>,
}

impl Object {
    /// Takes logarithmic time.
    pub fn get(&self, key: &str) -> Option<&Json> {
        let found = self.index.binary_search_by(|&at| java_order(&self.members[at].0, key)).ok()?;
        Some(&self.members[self.index[found]].1)
    }

    pub fn len(&self) -> usize {
        self.members.len()
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The members in the order of the text.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &Json)> {
        self.members.iter().map(|(key, value)| (key.as_str(), value))
    }

    /// The members in the [`java_order`] of their keys.
    pub fn sorted(&self) -> impl ExactSizeIterator<Item = (&str, &Json)> {
        self.index.iter().map(|&at| (self.members[at].0.as_str(), &self.members[at].1))
    }
}

impl FromIterator<(String, Json)> for Object {
    fn from_iter<I: IntoIterator<Item = (String, Json)>>(members: I) -> Self {
        let mut members: Vec<_> = members.into_iter().collect();
        let mut index: Vec<_> = (0..members.len()).collect();
        // The sort is stable, so the occurrences of one key stay in order.
        index.sort_by(|&a, &b| java_order(&members[a].0, &members[b].0));
        let mut repeated = Vec::new();
        index.dedup_by(|later, first| {
            let same = members[*later].0 == members[*first].0;
            if same {
                members.swap(*later, *first);
                repeated.push(*later);
            }
            same
        });
        if repeated.is_empty() {
            return Self { members, index };
        }
        repeated.sort_unstable();
        for at in &mut index {
            *at -= repeated.partition_point(|gone| *gone < *at);
        }
        let kept = members.into_iter().enumerate().filter(|(at, _)| repeated.binary_search(at).is_err());
        Self { members: kept.map(|(_, member)| member).collect(), index }
    }
}

/// Estimated bytes of the tree of a text, without parsing it.
pub fn tree_bytes(text: &[u8]) -> usize {
    const VALUE_BYTES: usize = 112;
    2 * text.len() + VALUE_BYTES * text.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count()
}

/// The order of Java's `String.compareTo`: by UTF-16 code units.
pub fn java_order(a: &str, b: &str) -> Ordering {
    // U+E000 to U+FFFF, which start with 0xEE or 0xEF, sort after the surrogates of all higher characters.
    let rank = |byte: u8| if matches!(byte, 0xEE | 0xEF) { byte + 0x10 } else { byte };
    match a.bytes().zip(b.bytes()).find(|(a, b)| a != b) {
        Some((a, b)) => rank(a).cmp(&rank(b)),
        None => a.len().cmp(&b.len()),
    }
}
