//! Splits the wire format into fields, without a schema and without recursion.

use prost::encoding::{WireType, decode_key, decode_varint};

use crate::limits::RECORD_DEPTH;

const TRUNCATED: &str = "the data ends within this value";

/// The numbers of the fields before the first error.
pub fn numbers(mut bytes: &[u8]) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let (number, wire_type) = key(&mut bytes).ok()?;
        body(&mut bytes, number, wire_type).ok().map(|_| number)
    })
}

pub fn key(bytes: &mut &[u8]) -> Result<(u32, WireType), &'static str> {
    decode_key(bytes).map_err(|_| "expected the key of a field; this is not Protobuf, or not this message")
}

pub fn varint(bytes: &mut &[u8]) -> Result<u64, &'static str> {
    decode_varint(bytes).map_err(|_| "a varint is cut off, or has more than 64 bits")
}

/// Takes the value that follows a key, and returns it without its length or the end of its group.
pub fn body<'a>(bytes: &mut &'a [u8], number: u32, wire_type: WireType) -> Result<&'a [u8], &'static str> {
    let length = match wire_type {
        WireType::Varint => {
            let mut rest = *bytes;
            varint(&mut rest)?;
            bytes.len() - rest.len()
        }
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => usize::try_from(varint(bytes)?).map_err(|_| TRUNCATED)?,
        WireType::StartGroup => return group(bytes, number),
        WireType::EndGroup => return Err("a group ends that did not start"),
    };
    bytes.split_off(..length).ok_or(TRUNCATED)
}

fn group<'a>(bytes: &mut &'a [u8], number: u32) -> Result<&'a [u8], &'static str> {
    let all = *bytes;
    let mut open = vec![number];
    while open.len() <= RECORD_DEPTH {
        if bytes.is_empty() {
            return Err(TRUNCATED);
        }
        let length = all.len() - bytes.len();
        match key(bytes)? {
            (number, WireType::StartGroup) => open.push(number),
            (number, WireType::EndGroup) if open.last() == Some(&number) => {
                open.pop();
                if open.is_empty() {
                    return Ok(&all[..length]);
                }
            }
            (number, wire_type) => {
                body(bytes, number, wire_type)?;
            }
        }
    }
    Err("groups are nested too deeply")
}
