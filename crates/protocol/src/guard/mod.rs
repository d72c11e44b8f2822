//! Checks that a request is complete before it is decoded.
//!
//! The decoders of the `kafka-protocol` crate reserve memory for every count that they read, up to one element
//! per byte of the frame, which is hundreds of times its size. The guard first walks through the request by its shape. Every count must be
//! followed by that many elements, and every length by that many bytes. The number of elements and of unknown
//! tagged fields is limited, because each needs memory beyond its encoded size. A request that passes needs a
//! small multiple of its size when decoded. Record batches and other opaque data are skipped.
//!
//! Bytes after the body are ignored, as in Kafka.

use bytes::Bytes;
use klamm_base::varint::{self, VarintError};

use super::shape::{FieldShape, RequestShape, ValueKind};
use shapes::shape;

mod shapes;
#[cfg(test)]
mod tests;

/// Limit of all array elements in a request, except numbers in arrays of numbers. It bounds the memory of
/// empty elements: an empty name has one byte on the wire and thirty in memory. It is far above what the
/// largest clusters need.
pub const ELEMENTS_MAX: usize = 1_000_000;

/// Limit of unknown tagged fields in a request. Larger requests may have one more per
/// [`BYTES_PER_UNKNOWN_TAG`] bytes.
pub const UNKNOWN_TAGS_MAX: usize = 64;

/// Request size per additional unknown tagged field. Each has at least three bytes on the wire and about 400
/// in memory.
pub const BYTES_PER_UNKNOWN_TAG: usize = 16;

/// Error in a request. The connection is closed, because an invalid request has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("request {api_key} version {api_version}: {problem} at byte {at}")]
pub struct GuardError {
    pub api_key: i16,
    pub api_version: i16,
    /// Position in the body, in bytes.
    pub at: usize,
    pub problem: GuardProblem,
}

/// Kind of error in a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GuardProblem {
    #[error("unknown API or version")]
    Unsupported,
    /// A length or a count exceeds the rest of the frame.
    #[error("truncated frame")]
    TooShort,
    #[error("negative length")]
    Negative,
    #[error("unexpected null")]
    Null,
    /// A varint has more than five bytes.
    #[error("varint has more than 32 bits")]
    Varint,
    #[error("string is longer than 32767 bytes")]
    StringTooLong,
    /// More than [`ELEMENTS_MAX`].
    #[error("too many array elements")]
    TooManyElements,
    /// More than [`UNKNOWN_TAGS_MAX`].
    #[error("too many unknown tagged fields")]
    TooManyTags,
    /// The byte before a nullable struct is neither 1 nor -1.
    #[error("invalid marker of a nullable struct")]
    Presence,
    /// A tag does not fit into 31 bits.
    #[error("tag has more than 31 bits")]
    Tag,
    /// The size of a known tagged field does not match its content.
    #[error("wrong size of a tagged field")]
    TagSize,
}

/// Checks a request body, without its header.
pub fn check(api_key: i16, api_version: i16, body: &Bytes) -> Result<(), GuardError> {
    length(api_key, api_version, body).map(|_| ())
}

/// Checks a request body and returns its size in bytes.
pub fn length(api_key: i16, api_version: i16, body: &[u8]) -> Result<usize, GuardError> {
    let unknown = GuardError { api_key, api_version, at: 0, problem: GuardProblem::Unsupported };
    walk(shape(api_key).ok_or(unknown)?, api_key, api_version, body)
}

/// Checks a request body against this shape, and returns its size in bytes.
pub(crate) fn walk(
    shape: &RequestShape,
    api_key: i16,
    api_version: i16,
    body: &[u8],
) -> Result<usize, GuardError> {
    let refuse = |at, problem| GuardError { api_key, api_version, at, problem };
    if api_version < shape.versions.0 || shape.versions.1 < api_version {
        return Err(refuse(0, GuardProblem::Unsupported));
    }
    let mut walker = Walker {
        body,
        at: 0,
        version: api_version,
        flexible: api_version >= shape.flexible_since,
        elements_left: ELEMENTS_MAX,
        unknown_tags_left: UNKNOWN_TAGS_MAX + body.len() / BYTES_PER_UNKNOWN_TAG,
    };
    match walker.fields(shape.fields) {
        Ok(()) => Ok(walker.at),
        Err(problem) => Err(refuse(walker.at, problem)),
    }
}

/// Returns the keys of all APIs of Kafka.
pub fn api_keys() -> impl Iterator<Item = i16> {
    (0..i16::from(u8::MAX)).filter(|key| shape(*key).is_some())
}

/// Returns Kafka's name of an API.
pub fn api_name(api_key: i16) -> Option<&'static str> {
    shape(api_key).map(|shape| shape.name)
}

/// Returns the first and the last version of an API in Kafka.
pub fn versions(api_key: i16) -> Option<(i16, i16)> {
    shape(api_key).map(|shape| shape.versions)
}

/// Returns whether a version of an API has the flexible encoding; `None` if it does not exist.
pub fn is_flexible(api_key: i16, api_version: i16) -> Option<bool> {
    let shape = shape(api_key)?;
    let is_supported = shape.versions.0 <= api_version && api_version <= shape.versions.1;
    is_supported.then_some(api_version >= shape.flexible_since)
}

struct Walker<'a> {
    body: &'a [u8],
    at: usize,
    version: i16,
    flexible: bool,
    elements_left: usize,
    unknown_tags_left: usize,
}

impl Walker<'_> {
    fn remaining(&self) -> usize {
        self.body.len() - self.at
    }

    fn skip(&mut self, count: usize) -> Result<(), GuardProblem> {
        if count > self.remaining() {
            return Err(GuardProblem::TooShort);
        }
        self.at += count;
        Ok(())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], GuardProblem> {
        let bytes = self.body[self.at..].first_chunk().ok_or(GuardProblem::TooShort)?;
        self.at += N;
        Ok(*bytes)
    }

    fn uvarint(&mut self) -> Result<u32, GuardProblem> {
        varint::decode(|| self.array().ok().map(|[byte]| byte)).map_err(|error| match error {
            VarintError::Truncated => GuardProblem::TooShort,
            VarintError::TooLong => GuardProblem::Varint,
        })
    }

    /// Reads a length or a count; `None` is null. In the classic encoding it has two bytes if `short`,
    /// otherwise four.
    fn length(&mut self, nullable: bool, short: bool) -> Result<Option<usize>, GuardProblem> {
        let length = if self.flexible {
            i64::from(self.uvarint()?) - 1
        } else if short {
            i64::from(i16::from_be_bytes(self.array()?))
        } else {
            i64::from(i32::from_be_bytes(self.array()?))
        };
        match length {
            -1 if nullable => Ok(None),
            -1 => Err(GuardProblem::Null),
            length => match usize::try_from(length) {
                Err(_) => Err(GuardProblem::Negative),
                Ok(length) if length > self.remaining() => Err(GuardProblem::TooShort),
                Ok(length) => Ok(Some(length)),
            },
        }
    }

    /// Skips the fields of a struct, including its tagged fields.
    fn fields(&mut self, fields: &'static [FieldShape]) -> Result<(), GuardProblem> {
        for field in fields {
            if field.tag.is_none() && self.has(field) {
                self.value(&field.kind)?;
            }
        }
        if self.flexible { self.tags(fields) } else { Ok(()) }
    }

    fn has(&self, field: &FieldShape) -> bool {
        field.versions.0 <= self.version && self.version <= field.versions.1
    }

    fn value(&mut self, kind: &'static ValueKind) -> Result<(), GuardProblem> {
        match kind {
            ValueKind::Fixed(size) => self.skip(*size),
            ValueKind::String { nullable } => {
                let length = self.length(*nullable, true)?.unwrap_or(0);
                if i16::try_from(length).is_err() {
                    return Err(GuardProblem::StringTooLong);
                }
                self.skip(length)
            }
            ValueKind::Bytes { nullable } => {
                let length = self.length(*nullable, false)?.unwrap_or(0);
                self.skip(length)
            }
            ValueKind::Array { nullable, element } => {
                let count = self.length(*nullable, false)?.unwrap_or(0);
                self.elements(count, element)
            }
            ValueKind::Struct { nullable: false, fields } => self.fields(fields),
            ValueKind::Struct { nullable: true, fields } => {
                // The decoder treats every value but 1 as null, and Kafka every negative one. Accept only
                // what both agree on.
                let [present] = self.array()?;
                match i8::from_be_bytes([present]) {
                    1 => self.fields(fields),
                    -1 => Ok(()),
                    _ => Err(GuardProblem::Presence),
                }
            }
        }
    }

    fn elements(&mut self, count: usize, element: &'static ValueKind) -> Result<(), GuardProblem> {
        if let ValueKind::Fixed(size) = element {
            return self.skip(count.checked_mul(*size).ok_or(GuardProblem::TooShort)?);
        }
        self.elements_left = self.elements_left.checked_sub(count).ok_or(GuardProblem::TooManyElements)?;
        for _ in 0..count {
            self.value(element)?;
        }
        Ok(())
    }

    fn tags(&mut self, fields: &'static [FieldShape]) -> Result<(), GuardProblem> {
        for _ in 0..self.uvarint()? {
            let tag = self.uvarint()?;
            if i32::try_from(tag).is_err() {
                return Err(GuardProblem::Tag);
            }
            let size = usize::try_from(self.uvarint()?).map_err(|_| GuardProblem::TooShort)?;
            if size > self.remaining() {
                return Err(GuardProblem::TooShort);
            }
            let end = self.at + size;
            match fields.iter().find(|field| field.tag == Some(tag) && self.has(field)) {
                Some(field) => self.value(&field.kind)?,
                None => {
                    self.unknown_tags_left =
                        self.unknown_tags_left.checked_sub(1).ok_or(GuardProblem::TooManyTags)?;
                    self.at = end;
                }
            }
            if self.at != end {
                return Err(GuardProblem::TagSize);
            }
        }
        Ok(())
    }
}
