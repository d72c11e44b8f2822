//! RocksDB's encodings of numbers, strings and blob file footers.

use crate::blob_file::mask;
use klamm_base::varint;

/// Consumes a varint.
pub(crate) fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    varint::decode(|| bytes.split_off_first().copied()).ok()
}

/// Consumes a length-prefixed byte string.
pub(super) fn take_string<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_varint(bytes)?).ok()?;
    bytes.split_off(..length)
}

/// Appends a varint.
pub(super) fn put_varint(out: &mut Vec<u8>, number: u64) {
    varint::encode(number, |byte| out.push(byte));
}

/// Returns the footer of a blob file with this many records.
pub(crate) fn blob_footer(count: u64) -> Vec<u8> {
    const MAGIC: u32 = 2_395_959;
    let mut footer = [&MAGIC.to_le_bytes()[..], &count.to_le_bytes(), &[0; 16]].concat();
    footer.extend_from_slice(&mask(crc32c::crc32c(&footer)).to_le_bytes());
    footer
}
