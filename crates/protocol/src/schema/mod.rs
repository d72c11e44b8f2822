//! The macro `schema!`, which declares message bodies and log records.
//!
//! ```text
//! schema! {
//!     /// Partition (PartitionRecord).
//!     pub struct PartitionRecord, versions 0..=2, flexible 0.. {
//!         /// Number of the partition.
//!         partition_id: i32 = -1,
//!         replicas: Vec<i32>,
//!         directories: Vec<Uuid> [1..],
//!         eligible_leader_replicas: Option<Vec<i32>> [2.., tag 1] = None,
//!         listeners: Vec<Listener>,
//!     }
//!     /// Nested structs have no versions.
//!     pub struct Listener { name: String, port: u16 }
//! }
//! ```
//!
//! - The types are those that implement [`WireField`]: `bool`, numbers, `Uuid`, `String`, `Bytes`, `Vec<T>`,
//!   other structs, and `Option` of a string, bytes, an array or a struct that can be null.
//! - Brackets hold properties, separated by commas: the versions that have the field (`1..` or `0..=2`, by
//!   default all), `tag N` for a tagged field, and
//!   `ignorable` if a value is dropped in a version without the field, where it otherwise is an error.
//! - A default follows after `=`, if it is not zero or empty. As in Kafka's schemas, a nullable field without
//!   `= None` is empty by default, not null.
//!
//! Every struct implements `Debug`, `Clone`, `PartialEq` and `Default`. Its last field,
//! `unknown_tagged_fields`, keeps unknown tagged fields so that they are encoded again. A struct with
//! versions implements [`Schema`].

use std::ops::RangeInclusive;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use super::shape::{FieldShape, ValueKind};
use super::wire::{
    DecodeError, EncodeError, Sink, Size, WireField, WireFormat, read_uvarint, take, write_uvarint,
};

/// Message body or log record, which has versions.
pub trait Schema: WireField {
    /// Kafka's name.
    const NAME: &'static str;
    const VERSIONS: RangeInclusive<i16>;
    /// First version with the flexible encoding, or `i16::MAX`.
    const FLEXIBLE_SINCE: i16;

    /// Decodes the body at the front of `buf` and leaves the rest.
    fn decode(buf: &mut Bytes, version: i16) -> Result<Self, DecodeError> {
        let form = form_of::<Self>(version).ok_or(DecodeError::Version { message: Self::NAME, version })?;
        Self::read(buf, form)
    }

    /// Appends the encoded body to `buf`.
    fn encode(&self, buf: &mut BytesMut, version: i16) -> Result<(), EncodeError> {
        let form = form_of::<Self>(version).ok_or(EncodeError::Version { message: Self::NAME, version })?;
        self.write(buf, form)
    }

    /// Returns the encoded size in bytes.
    fn size(&self, version: i16) -> Result<usize, EncodeError> {
        let form = form_of::<Self>(version).ok_or(EncodeError::Version { message: Self::NAME, version })?;
        let mut size = Size::default();
        self.write(&mut size, form)?;
        Ok(size.0)
    }
}

fn form_of<T: Schema>(version: i16) -> Option<WireFormat> {
    T::VERSIONS.contains(&version).then_some(WireFormat { version, flexible: version >= T::FLEXIBLE_SINCE })
}

/// Encodes the key or the value of a log record: the body after a number, which is the record type in a key
/// and the version in a value.
///
/// # Errors
/// When the version does not exist or cannot represent the body.
pub fn prefixed(prefix: i16, body: &impl Schema, version: i16) -> Result<Bytes, EncodeError> {
    let mut bytes = BytesMut::with_capacity(2 + body.size(version)?);
    bytes.put_i16(prefix);
    body.encode(&mut bytes, version)?;
    Ok(bytes.freeze())
}

/// Decodes the value of a log record: the body after its version.
///
/// # Errors
/// When the bytes are not a valid body.
pub fn versioned<T: Schema>(mut bytes: Bytes) -> Result<T, DecodeError> {
    let version = take(&mut bytes, 2)?.get_i16();
    T::decode(&mut bytes, version)
}

/// Unknown tagged field: its tag and its bytes.
pub type UnknownTag = (u32, Bytes);

/// Properties of a field from the brackets in its declaration.
#[derive(Debug, Clone, Copy)]
pub struct FieldSpec {
    versions: (i16, i16),
    tag: Option<u32>,
    ignorable: bool,
}

const fn within(range: (i16, i16), version: i16) -> bool {
    range.0 <= version && version <= range.1
}

impl FieldSpec {
    /// Untagged field of all versions.
    pub const PLAIN: Self = Self { versions: (0, i16::MAX), tag: None, ignorable: false };

    /// Limits the field to these versions.
    pub const fn versions(self, first: i16, last: i16) -> Self {
        Self { versions: (first, last), ..self }
    }

    /// Makes it a tagged field.
    pub const fn tagged(self, tag: u32) -> Self {
        Self { tag: Some(tag), ..self }
    }

    /// Drops the value in versions without the field.
    pub const fn ignorable(self) -> Self {
        Self { ignorable: true, ..self }
    }

    /// Returns the shape of the field, for the [guard](super::guard).
    pub const fn shape(self, kind: ValueKind) -> FieldShape {
        FieldShape { kind, versions: self.versions, tag: self.tag }
    }

    /// True if the field is encoded in the body, not as a tagged field.
    pub const fn in_body(self, form: WireFormat) -> bool {
        self.tag.is_none() && within(self.versions, form.version)
    }

    /// Returns the tag, if this version has the field as a tagged one.
    pub const fn tag(self, form: WireFormat) -> Option<u32> {
        if form.flexible && within(self.versions, form.version) { self.tag } else { None }
    }

    /// True if a value other than the default is an error, because this version does not have the field.
    pub const fn refuses(self, form: WireFormat) -> bool {
        !self.ignorable && !within(self.versions, form.version)
    }
}

/// Name of a field, for errors.
#[derive(Debug, Clone, Copy)]
pub struct FieldName {
    pub message: &'static str,
    pub field: &'static str,
}

/// Encodes a field of the body. If this version does not have it, the field must have its default.
pub fn write_field<T: WireField + PartialEq>(
    value: &T,
    default: &T,
    spec: FieldSpec,
    field_name: FieldName,
    sink: &mut dyn Sink,
    form: WireFormat,
) -> Result<(), EncodeError> {
    let FieldName { message, field } = field_name;
    let version = form.version;

    if spec.in_body(form) {
        value.write(sink, form)
    } else if spec.refuses(form) && value != default {
        Err(EncodeError::UnsupportedField { message, field, version })
    } else {
        Ok(())
    }
}

/// Decodes the tagged fields at the end of a struct.
pub fn read_tags(buf: &mut Bytes) -> Result<Vec<UnknownTag>, DecodeError> {
    let mut tags = Vec::new();
    for _ in 0..read_uvarint(buf)? {
        let tag = read_uvarint(buf)?;
        let size = read_uvarint(buf)?;
        let size = usize::try_from(size).map_err(|_| DecodeError::NegativeLength(size.into()))?;
        tags.push((tag, take(buf, size)?));
    }
    Ok(tags)
}

/// Removes a known field from the tagged fields and decodes it; `None` if it is missing. The last of several
/// counts.
pub fn take_tag<T: WireField>(
    tags: &mut Vec<UnknownTag>,
    spec: FieldSpec,
    form: WireFormat,
) -> Result<Option<T>, DecodeError> {
    let Some(tag) = spec.tag(form) else { return Ok(None) };
    let Some(at) = tags.iter().rposition(|(other, _)| *other == tag) else { return Ok(None) };
    let (_, mut bytes) = tags.remove(at);
    tags.retain(|(other, _)| *other != tag);
    // In a tagged field Kafka marks a null struct with 0, elsewhere with -1.
    if matches!(T::KIND, ValueKind::Struct { nullable: true, .. }) && bytes[..] == [0] {
        bytes = Bytes::from_static(&[0xff]);
    }
    let value = T::read(&mut bytes, form)?;
    if bytes.is_empty() { Ok(Some(value)) } else { Err(DecodeError::TagSize { tag, remaining: bytes.len() }) }
}

/// Appends a known field to the tagged fields, if this version has it as one and it differs from its default.
pub fn add_tag<T: WireField + PartialEq>(
    tags: &mut Vec<UnknownTag>,
    value: &T,
    default: &T,
    spec: FieldSpec,
    form: WireFormat,
) -> Result<(), EncodeError> {
    if let Some(tag) = spec.tag(form)
        && value != default
    {
        let mut bytes = BytesMut::new();
        // In a tagged field, 0 marks every kind of null, also a struct.
        if value.is_null() {
            bytes.put_u8(0);
        } else {
            value.write(&mut bytes, form)?;
        }
        tags.push((tag, bytes.freeze()));
    }
    Ok(())
}

/// Encodes the tagged fields at the end of a struct, ordered by tag.
pub fn write_tags(
    mut tags: Vec<UnknownTag>,
    field_name: FieldName,
    sink: &mut dyn Sink,
    form: WireFormat,
) -> Result<(), EncodeError> {
    if !form.flexible {
        let FieldName { message, field } = field_name;
        let refused = EncodeError::UnsupportedField { message, field, version: form.version };
        return if tags.is_empty() { Ok(()) } else { Err(refused) };
    }
    tags.sort_by_key(|(tag, _)| *tag);
    write_uvarint(u32::try_from(tags.len()).map_err(|_| EncodeError::TooLong(tags.len()))?, sink);
    for (tag, value) in tags {
        write_uvarint(tag, sink);
        write_uvarint(u32::try_from(value.len()).map_err(|_| EncodeError::TooLong(value.len()))?, sink);
        sink.put(&value);
    }
    Ok(())
}

/// Decodes a nullable struct, which follows a marker byte: -1 for null and 1 for a value.
pub fn read_nullable_struct<T: WireField>(
    buf: &mut Bytes,
    form: WireFormat,
) -> Result<Option<T>, DecodeError> {
    if i8::read(buf, form)? < 0 { Ok(None) } else { T::read(buf, form).map(Some) }
}

/// Encodes a nullable struct.
pub fn write_nullable_struct<T: WireField>(
    value: Option<&T>,
    sink: &mut dyn Sink,
    form: WireFormat,
) -> Result<(), EncodeError> {
    match value {
        None => (-1i8).write(sink, form),
        Some(value) => {
            1i8.write(sink, form)?;
            value.write(sink, form)
        }
    }
}

/// Declares log records and the bodies of removed versions. See the [module](self).
#[macro_export]
macro_rules! schema {
    // Properties in brackets, one by one.
    (@munch ($spec:expr)) => { $spec };
    (@munch ($spec:expr) , $($rest:tt)*) => { schema!(@munch ($spec) $($rest)*) };
    (@munch ($spec:expr) tag $tag:literal $($rest:tt)*) => { schema!(@munch ($spec.tagged($tag)) $($rest)*) };
    (@munch ($spec:expr) ignorable $($rest:tt)*) => { schema!(@munch ($spec.ignorable()) $($rest)*) };
    (@munch ($spec:expr) $first:literal ..= $last:literal $($rest:tt)*) => {
        schema!(@munch ($spec.versions($first, $last)) $($rest)*)
    };
    (@munch ($spec:expr) $first:literal .. $($rest:tt)*) => {
        schema!(@munch ($spec.versions($first, i16::MAX)) $($rest)*)
    };

    (@spec $($spec:tt)*) => {
        const { schema!(@munch ($crate::schema::FieldSpec::PLAIN) $($spec)*) }
    };
    (@field_name $message:ident $field:ident) => {
        $crate::schema::FieldName { message: stringify!($message), field: stringify!($field) }
    };

    (@default) => { $crate::wire::WireField::initial() };
    (@default $default:expr) => { $default };

    (@flexible) => { i16::MAX };
    (@flexible $first:literal) => { $first };

    (@schema $name:ident) => {};
    (@schema $name:ident $first:literal $last:literal $($flexible:literal)?) => {
        impl $crate::schema::Schema for $name {
            const NAME: &'static str = stringify!($name);
            const VERSIONS: ::std::ops::RangeInclusive<i16> = $first..=$last;
            const FLEXIBLE_SINCE: i16 = schema!(@flexible $($flexible)?);
        }
    };

    ($(
        $(#[$meta:meta])*
        $vis:vis struct $name:ident $(, versions $first:literal ..= $last:literal $(, flexible $flexible:literal ..)?)? {
            $(
                $(#[$field_meta:meta])*
                $field:ident : $type:ty $([ $($spec:tt)* ])? $(= $default:expr)?
            ),* $(,)?
        }
    )*) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq)]
        $vis struct $name {
            $(
                $(#[$field_meta])*
                pub $field: $type,
            )*
            /// Unknown tagged fields, in the order of the message.
            pub unknown_tagged_fields: Vec<$crate::schema::UnknownTag>,
        }

        schema!(@schema $name $($first $last $($flexible)?)?);

        const _: () = {
            use $crate::schema as rt;
            use $crate::shape::ValueKind;
            use $crate::wire::{DecodeError, EncodeError, WireField, WireFormat, Nullable, Sink};

            impl Default for $name {
                fn default() -> Self {
                    Self {
                        $($field: schema!(@default $($default)?),)*
                        unknown_tagged_fields: Vec::new(),
                    }
                }
            }

            impl WireField for $name {
                const KIND: ValueKind = ValueKind::Struct {
                    nullable: false,
                    fields: &[$(schema!(@spec $($($spec)*)?).shape(<$type as WireField>::KIND)),*],
                };

                fn read(buf: &mut ::bytes::Bytes, form: WireFormat) -> Result<Self, DecodeError> {
                    let mut value = Self::default();
                    $(if schema!(@spec $($($spec)*)?).in_body(form) {
                        value.$field = WireField::read(buf, form)?;
                    })*
                    if form.flexible {
                        value.unknown_tagged_fields = rt::read_tags(buf)?;
                        $(if let Some(tagged) =
                            rt::take_tag(&mut value.unknown_tagged_fields, schema!(@spec $($($spec)*)?), form)?
                        {
                            value.$field = tagged;
                        })*
                    }
                    Ok(value)
                }

                fn write(&self, sink: &mut dyn Sink, form: WireFormat) -> Result<(), EncodeError> {
                    let default = Self::default();
                    $(
                        let spec = schema!(@spec $($($spec)*)?);
                        let field_name = schema!(@field_name $name $field);
                        rt::write_field(&self.$field, &default.$field, spec, field_name, sink, form)?;
                    )*
                    let mut tags = default.unknown_tagged_fields;
                    $(rt::add_tag(&mut tags, &self.$field, &default.$field, schema!(@spec $($($spec)*)?), form)?;)*
                    tags.extend_from_slice(&self.unknown_tagged_fields);
                    let field_name = schema!(@field_name $name unknown_tagged_fields);
                    rt::write_tags(tags, field_name, sink, form)
                }

                fn initial() -> Self {
                    Self::default()
                }
            }

            impl $crate::json::ToJson for $name {
                // Only the few structs that are printed get code.
                #[inline]
                #[allow(unused_variables, clippy::allow_attributes, reason = "some structs have no fields")]
                fn json(&self, form: WireFormat) -> String {
                    let default = Self::default();
                    $crate::json::object(&[$($crate::json::member(
                        stringify!($field),
                        (&self.$field, &default.$field),
                        schema!(@spec $($($spec)*)?),
                        form,
                    )),*])
                }
            }

            impl Nullable for $name {
                fn read_nullable(buf: &mut ::bytes::Bytes, form: WireFormat) -> Result<Option<Self>, DecodeError> {
                    rt::read_nullable_struct(buf, form)
                }
                fn write_nullable(
                    value: Option<&Self>,
                    sink: &mut dyn Sink,
                    form: WireFormat,
                ) -> Result<(), EncodeError> {
                    rt::write_nullable_struct(value, sink, form)
                }
            }
        };
    )*};
}

pub use schema;

#[cfg(test)]
mod tests;
