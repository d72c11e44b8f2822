//! Encoding of the primitive types, classic and flexible (KIP-482).
//!
//! Decoding reads from [`Bytes`], so that byte fields are slices of the frame. Every count and length is
//! checked against the remaining bytes before memory is allocated.

use bytes::{Buf, Bytes, BytesMut};
use uuid::Uuid;

use super::shape::ValueKind;
use klamm_base::varint::{self, VarintError};

/// Error in the encoding of a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// A field does not fit into the remaining bytes.
    #[error("truncated field: needs {expected} bytes, {remaining} are left")]
    Truncated { expected: usize, remaining: usize },
    /// An array has more elements than there are bytes.
    #[error("truncated array: {count} elements in {remaining} bytes")]
    Count { count: usize, remaining: usize },
    #[error("negative length: {0}")]
    NegativeLength(i64),
    #[error("unexpected null")]
    Null,
    #[error("string is not UTF-8")]
    NotUtf8,
    /// A varint has more than five bytes.
    #[error("varint has more than 32 bits")]
    VarintTooLong,
    /// The size of a tagged field does not match its content.
    #[error("tagged field {tag} has {remaining} unused bytes")]
    TagSize { tag: u32, remaining: usize },
    /// The message has no such version.
    #[error("{message} has no version {version}")]
    Version { message: &'static str, version: i16 },
}

/// Reason why a message cannot be encoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// A field is set that the version does not have.
    #[error("{message}.{field} is set, which version {version} does not have")]
    UnsupportedField { message: &'static str, field: &'static str, version: i16 },
    /// A string, an array or bytes are too long for their length field.
    #[error("length {0} is too large")]
    TooLong(usize),
    /// The message has no such version.
    #[error("{message} has no version {version}")]
    Version { message: &'static str, version: i16 },
}

/// Encoding of a message. Nested structs have the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WireFormat {
    /// Version of the message or record.
    pub version: i16,
    /// True for compact lengths and tagged fields (KIP-482).
    pub flexible: bool,
}

/// Destination of encoded bytes: a buffer or a counter.
pub trait Sink {
    /// Appends bytes.
    fn put(&mut self, bytes: &[u8]);
}

impl Sink for BytesMut {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Counter of encoded bytes.
#[derive(Debug, Default)]
pub struct Size(pub usize);

impl Sink for Size {
    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}

/// Type of a field.
pub trait WireField: Sized {
    /// Encoding of the type, for the [guard](super::guard).
    const KIND: ValueKind;

    /// Decodes a value from the front of `buf`.
    fn read(buf: &mut Bytes, form: WireFormat) -> Result<Self, DecodeError>;
    /// Encodes the value.
    fn write(&self, sink: &mut dyn Sink, form: WireFormat) -> Result<(), EncodeError>;
    /// Returns the default of a field without a declared one: zero or empty, also for a nullable type, as in
    /// Kafka.
    fn initial() -> Self;
    /// True for the null of a nullable type.
    fn is_null(&self) -> bool {
        false
    }
}

/// Type whose encoding has a null, so that `Option` of it is a [`WireField`] too.
pub trait Nullable: Sized {
    /// Decodes a value or null.
    fn read_nullable(buf: &mut Bytes, form: WireFormat) -> Result<Option<Self>, DecodeError>;
    /// Encodes a value, or null for `None`.
    fn write_nullable(value: Option<&Self>, sink: &mut dyn Sink, form: WireFormat)
    -> Result<(), EncodeError>;
}

/// Takes `count` bytes off the front, without copying them.
pub fn take(buf: &mut Bytes, count: usize) -> Result<Bytes, DecodeError> {
    need(buf, count)?;
    Ok(buf.split_to(count))
}

fn need(buf: &Bytes, expected: usize) -> Result<(), DecodeError> {
    let remaining = buf.remaining();
    if remaining < expected { Err(DecodeError::Truncated { expected, remaining }) } else { Ok(()) }
}

/// Reads an unsigned varint of at most 32 bits.
pub fn read_uvarint(buf: &mut Bytes) -> Result<u32, DecodeError> {
    varint::decode(|| buf.try_get_u8().ok()).map_err(|error| match error {
        VarintError::Truncated => DecodeError::Truncated { expected: 1, remaining: 0 },
        VarintError::TooLong => DecodeError::VarintTooLong,
    })
}

/// Writes an unsigned varint.
pub fn write_uvarint(value: u32, sink: &mut dyn Sink) {
    varint::encode(value, |byte| sink.put(&[byte]));
}

/// Reads a length. In the classic encoding it has two bytes for strings and four for arrays and bytes.
fn read_length(buf: &mut Bytes, form: WireFormat, short: bool) -> Result<Option<usize>, DecodeError> {
    let length = if form.flexible {
        i64::from(read_uvarint(buf)?) - 1
    } else if short {
        i64::from(i16::read(buf, form)?)
    } else {
        i64::from(i32::read(buf, form)?)
    };
    match length {
        -1 => Ok(None),
        length => usize::try_from(length).map(Some).map_err(|_| DecodeError::NegativeLength(length)),
    }
}

fn write_length(
    length: Option<usize>,
    sink: &mut dyn Sink,
    form: WireFormat,
    short: bool,
) -> Result<(), EncodeError> {
    let too_long = || EncodeError::TooLong(length.unwrap_or_default());
    if form.flexible {
        let next = length.map_or(Some(0), |length| u32::try_from(length).ok()?.checked_add(1));
        write_uvarint(next.ok_or_else(too_long)?, sink);
    } else if short {
        let length = length.map_or(Ok(-1), i16::try_from).map_err(|_| too_long())?;
        sink.put(&length.to_be_bytes());
    } else {
        let length = length.map_or(Ok(-1), i32::try_from).map_err(|_| too_long())?;
        sink.put(&length.to_be_bytes());
    }
    Ok(())
}

macro_rules! numbers {
    ($($type:ty, $get:ident);* $(;)?) => {$(
        impl WireField for $type {
            const KIND: ValueKind = ValueKind::Fixed(size_of::<Self>());

            fn read(buf: &mut Bytes, _: WireFormat) -> Result<Self, DecodeError> {
                need(buf, size_of::<Self>())?;
                Ok(buf.$get())
            }
            fn write(&self, sink: &mut dyn Sink, _: WireFormat) -> Result<(), EncodeError> {
                sink.put(&self.to_be_bytes());
                Ok(())
            }
            fn initial() -> Self {
                Self::default()
            }
        }
    )*};
}

numbers! {
    i8, get_i8;
    i16, get_i16;
    u16, get_u16;
    i32, get_i32;
    u32, get_u32;
    i64, get_i64;
    f64, get_f64;
}

impl WireField for bool {
    const KIND: ValueKind = ValueKind::Fixed(1);

    fn read(buf: &mut Bytes, form: WireFormat) -> Result<Self, DecodeError> {
        Ok(i8::read(buf, form)? != 0)
    }
    fn write(&self, sink: &mut dyn Sink, _: WireFormat) -> Result<(), EncodeError> {
        sink.put(&[u8::from(*self)]);
        Ok(())
    }
    fn initial() -> Self {
        false
    }
}

impl WireField for Uuid {
    const KIND: ValueKind = ValueKind::Fixed(16);

    fn read(buf: &mut Bytes, _: WireFormat) -> Result<Self, DecodeError> {
        need(buf, 16)?;
        Ok(Self::from_u128(buf.get_u128()))
    }
    fn write(&self, sink: &mut dyn Sink, _: WireFormat) -> Result<(), EncodeError> {
        sink.put(self.as_bytes());
        Ok(())
    }
    fn initial() -> Self {
        Self::nil()
    }
}

impl Nullable for String {
    fn read_nullable(buf: &mut Bytes, form: WireFormat) -> Result<Option<Self>, DecodeError> {
        let Some(length) = read_length(buf, form, true)? else { return Ok(None) };
        let bytes = take(buf, length)?;
        let text = str::from_utf8(&bytes).map_err(|_| DecodeError::NotUtf8)?;
        Ok(Some(text.to_owned()))
    }
    fn write_nullable(
        value: Option<&Self>,
        sink: &mut dyn Sink,
        form: WireFormat,
    ) -> Result<(), EncodeError> {
        // The limit of 32,767 bytes applies to both encodings.
        let length = value.map(Self::len);
        if length.is_some_and(|length| i16::try_from(length).is_err()) {
            return Err(EncodeError::TooLong(length.unwrap_or_default()));
        }
        write_length(length, sink, form, true)?;
        sink.put(value.map_or(&[], |text| text.as_bytes()));
        Ok(())
    }
}

impl Nullable for Bytes {
    fn read_nullable(buf: &mut Bytes, form: WireFormat) -> Result<Option<Self>, DecodeError> {
        read_length(buf, form, false)?.map(|length| take(buf, length)).transpose()
    }
    fn write_nullable(
        value: Option<&Self>,
        sink: &mut dyn Sink,
        form: WireFormat,
    ) -> Result<(), EncodeError> {
        write_length(value.map(Self::len), sink, form, false)?;
        sink.put(value.map_or(&[], |bytes| bytes));
        Ok(())
    }
}

impl<T: WireField> Nullable for Vec<T> {
    fn read_nullable(buf: &mut Bytes, form: WireFormat) -> Result<Option<Self>, DecodeError> {
        let Some(count) = read_length(buf, form, false)? else { return Ok(None) };
        let remaining = buf.remaining();
        if count > remaining {
            return Err(DecodeError::Count { count, remaining });
        }
        // The first allocation is at most as large as the message. The vector then grows with the decoded
        // elements.
        let mut elements = Self::with_capacity(count.min(remaining / size_of::<T>().max(1) + 1));
        for _ in 0..count {
            elements.push(T::read(buf, form)?);
        }
        Ok(Some(elements))
    }
    fn write_nullable(
        value: Option<&Self>,
        sink: &mut dyn Sink,
        form: WireFormat,
    ) -> Result<(), EncodeError> {
        write_length(value.map(Self::len), sink, form, false)?;
        value.into_iter().flatten().try_for_each(|element| element.write(sink, form))
    }
}

macro_rules! never_null {
    ($([$($generics:tt)*] $type:ty: $kind:expr),*) => {$(
        impl<$($generics)*> WireField for $type {
            const KIND: ValueKind = $kind;

            fn read(buf: &mut Bytes, form: WireFormat) -> Result<Self, DecodeError> {
                Self::read_nullable(buf, form)?.ok_or(DecodeError::Null)
            }
            fn write(&self, sink: &mut dyn Sink, form: WireFormat) -> Result<(), EncodeError> {
                Self::write_nullable(Some(self), sink, form)
            }
            fn initial() -> Self {
                Self::new()
            }
        }
    )*};
}

never_null!(
    [] String: ValueKind::String { nullable: false },
    [] Bytes: ValueKind::Bytes { nullable: false },
    [T: WireField] Vec<T>: ValueKind::Array { nullable: false, element: &T::KIND }
);

impl<T: Nullable + WireField> WireField for Option<T> {
    const KIND: ValueKind = T::KIND.nullable();

    fn read(buf: &mut Bytes, form: WireFormat) -> Result<Self, DecodeError> {
        T::read_nullable(buf, form)
    }
    fn write(&self, sink: &mut dyn Sink, form: WireFormat) -> Result<(), EncodeError> {
        T::write_nullable(self.as_ref(), sink, form)
    }
    fn initial() -> Self {
        Some(T::initial())
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}
