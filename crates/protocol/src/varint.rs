//! Zigzag varints, as Kafka's records use them.

use bytes::{Buf, BufMut, Bytes};

use klamm_base::varint::{decode_i32, decode_i64, encode_i64};

/// Takes an i32 off the front; `None` if it is invalid.
pub fn take_i32(input: &mut Bytes) -> Option<i32> {
    let (value, used) = read_i32(input)?;
    input.advance(used);
    Some(value)
}

/// Takes an i64 off the front; `None` if it is invalid.
pub fn take_i64(input: &mut Bytes) -> Option<i64> {
    let (value, used) = read_i64(input)?;
    input.advance(used);
    Some(value)
}

/// Takes bytes with a length prefix. The inner `None` is null (any negative length), the outer one means
/// truncated input.
pub fn take_bytes(input: &mut Bytes) -> Option<Option<Bytes>> {
    let length = take_i32(input)?;
    let Ok(length) = usize::try_from(length) else { return Some(None) };
    (length <= input.len()).then(|| Some(input.split_to(length)))
}

/// Decodes an i32 and returns it with its encoded size.
#[inline]
pub fn read_i32(input: &[u8]) -> Option<(i32, usize)> {
    let mut rest = input.iter();
    let value = decode_i32(|| rest.next().copied()).ok()?;
    Some((value, input.len() - rest.len()))
}

/// Decodes an i64 and returns it with its encoded size.
#[inline]
pub fn read_i64(input: &[u8]) -> Option<(i64, usize)> {
    let mut rest = input.iter();
    let value = decode_i64(|| rest.next().copied()).ok()?;
    Some((value, input.len() - rest.len()))
}

/// Encodes a number.
pub fn put_i64(out: &mut impl BufMut, value: i64) {
    encode_i64(value, |byte| out.put_u8(byte));
}

/// Encodes a length.
pub fn put_length(out: &mut impl BufMut, length: usize) {
    put_i64(out, i64::try_from(length).unwrap_or(i64::MAX));
}

/// Encodes bytes with a length prefix, or null.
pub fn put_bytes(out: &mut impl BufMut, bytes: Option<&[u8]>) {
    match bytes {
        None => put_i64(out, -1),
        Some(bytes) => {
            put_length(out, bytes.len());
            out.put_slice(bytes);
        }
    }
}
