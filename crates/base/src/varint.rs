//! Integers of variable length: seven bits in each byte, lowest first, and the top bit set if another byte follows.
//!
//! Kafka, Avro, RocksDB and the state of continuous queries share this encoding. Signed numbers are zigzag-encoded
//! first, so that small negative ones are short too.

use std::ops::{BitOrAssign, Shl};

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VarintError {
    #[error("the data ends within a varint")]
    Truncated,
    #[error("a varint has too many bytes for its type")]
    TooLong,
}

/// Decodes an unsigned number, of at most 5 bytes for `u32` and 10 for `u64`. As in Kafka, the bits of the last byte
/// that do not fit the type are dropped.
#[inline]
pub fn decode<T>(mut next_byte: impl FnMut() -> Option<u8>) -> Result<T, VarintError>
where
    T: From<u8> + Shl<usize, Output = T> + BitOrAssign,
{
    let bytes_max = (8 * size_of::<T>()).div_ceil(7);
    let mut value = T::from(0);
    for index in 0..bytes_max {
        let Some(byte) = next_byte() else { return Err(VarintError::Truncated) };
        value |= T::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(VarintError::TooLong)
}

#[inline]
pub fn decode_i32(next_byte: impl FnMut() -> Option<u8>) -> Result<i32, VarintError> {
    let zigzag: u32 = decode(next_byte)?;
    Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
}

#[inline]
pub fn decode_i64(next_byte: impl FnMut() -> Option<u8>) -> Result<i64, VarintError> {
    decode(next_byte).map(from_zigzag)
}

#[inline]
pub fn from_zigzag(zigzag: u64) -> i64 {
    (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed()
}

/// Encodes an unsigned number.
#[inline]
pub fn encode(value: impl Into<u128>, mut put_byte: impl FnMut(u8)) {
    let mut rest: u128 = value.into();
    while rest >= 0x80 {
        put_byte(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    put_byte(rest.to_le_bytes()[0]);
}

#[inline]
pub fn encode_i64(value: i64, put_byte: impl FnMut(u8)) {
    encode(((value << 1) ^ (value >> 63)).cast_unsigned(), put_byte);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(mut bytes: &[u8]) -> impl FnMut() -> Option<u8> {
        move || bytes.split_off_first().copied()
    }

    #[test]
    fn signed_numbers_have_kafkas_bytes() {
        let cases: [(i64, &[u8]); 5] = [
            (0, &[0]),
            (-1, &[1]),
            (63, &[0x7e]),
            (64, &[0x80, 1]),
            (i64::MIN, &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]),
        ];
        for (value, bytes) in cases {
            let mut encoded = Vec::new();
            encode_i64(value, |byte| encoded.push(byte));
            assert_eq!(encoded, bytes);
            assert_eq!(decode_i64(source(bytes)), Ok(value));
        }
    }

    #[test]
    fn the_type_limits_the_length() {
        assert_eq!(decode_i32(source(&[0xff, 0xff, 0xff, 0xff, 0x7f])), Ok(i32::MIN));
        assert_eq!(decode::<u32>(source(&[0x80; 4])), Err(VarintError::Truncated));
        assert_eq!(decode::<u32>(source(&[0x80; 5])), Err(VarintError::TooLong));
        assert_eq!(decode::<u64>(source(&[0x80; 9])), Err(VarintError::Truncated));
        assert_eq!(decode::<u64>(source(&[0x80; 10])), Err(VarintError::TooLong));
        assert_eq!(decode::<u128>(source(&[0x80; 18])), Err(VarintError::Truncated));
        assert_eq!(decode::<u128>(source(&[0x80; 19])), Err(VarintError::TooLong));
    }
}
