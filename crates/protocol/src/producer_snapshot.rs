//! Kafka's `.snapshot` files, with the state of a partition's producers at an offset (`ProducerStateManager`).

use bytes::{Buf as _, BufMut as _};

use klamm_base::types::{Offset, ProducerEpoch, ProducerId, TimestampMs};

const VERSION: i16 = 1;
/// Version, checksum and number of entries.
const HEADER_BYTES: usize = 10;
const ENTRY_BYTES: usize = 46;

/// State of a producer, with its last batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerEntry {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub last_sequence: i32,
    /// Negative if the producer has written no records in this epoch.
    pub last_offset: Offset,
    pub offset_delta: i32,
    pub timestamp: TimestampMs,
    pub coordinator_epoch: i32,
    /// First offset of the open transaction.
    pub transaction_start: Option<Offset>,
}

/// Encodes the contents of a file.
pub fn encode(entries: &[ProducerEntry]) -> Vec<u8> {
    let mut checked = Vec::with_capacity(4 + entries.len() * ENTRY_BYTES);
    checked.put_u32(u32::try_from(entries.len()).unwrap_or(u32::MAX));
    for entry in entries {
        checked.put_i64(entry.producer_id);
        checked.put_i16(entry.producer_epoch);
        checked.put_i32(entry.last_sequence);
        checked.put_i64(entry.last_offset);
        checked.put_i32(entry.offset_delta);
        checked.put_i64(entry.timestamp);
        checked.put_i32(entry.coordinator_epoch);
        checked.put_i64(entry.transaction_start.unwrap_or(-1));
    }
    [&VERSION.to_be_bytes()[..], &crc32c::crc32c(&checked).to_be_bytes(), &checked].concat()
}

/// Decodes the contents of a file.
///
/// # Errors
/// The reason why they are invalid.
pub fn decode(bytes: &[u8]) -> Result<Vec<ProducerEntry>, String> {
    let parts = bytes.split_at_checked(HEADER_BYTES);
    let Some((mut header, entries)) = parts.filter(|(_, entries)| entries.len().is_multiple_of(ENTRY_BYTES))
    else {
        return Err(format!("its {} bytes are not whole entries of {ENTRY_BYTES}", bytes.len()));
    };

    let version = header.get_i16();
    let crc = header.get_u32();
    if version != VERSION || crc != crc32c::crc32c_append(crc32c::crc32c(header), entries) {
        return Err("its version is unknown, or its checksum does not match".to_owned());
    }

    let decode_entry = |mut entry: &[u8]| ProducerEntry {
        producer_id: entry.get_i64(),
        producer_epoch: entry.get_i16(),
        last_sequence: entry.get_i32(),
        last_offset: entry.get_i64(),
        offset_delta: entry.get_i32(),
        timestamp: entry.get_i64(),
        coordinator_epoch: entry.get_i32(),
        transaction_start: Some(entry.get_i64()).filter(|offset| *offset >= 0),
    };
    Ok(entries.as_chunks::<ENTRY_BYTES>().0.iter().map(|entry| decode_entry(entry)).collect())
}
