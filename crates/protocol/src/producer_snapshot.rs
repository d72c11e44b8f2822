//! Kafka's `.snapshot` files, with the state of a partition's producers at an offset (`ProducerStateManager`).

use bytes::Buf as _;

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
    let (version, crc) = (header.get_i16(), header.get_u32());
    if version != VERSION || crc != crc32c::crc32c_append(crc32c::crc32c(header), entries) {
        return Err("its version is unknown, or its checksum does not match".to_owned());
    }
    let entry = |mut entry: &[u8]| ProducerEntry {
        producer_id: entry.get_i64(),
        producer_epoch: entry.get_i16(),
        last_sequence: entry.get_i32(),
        last_offset: entry.get_i64(),
        offset_delta: entry.get_i32(),
        timestamp: entry.get_i64(),
        coordinator_epoch: entry.get_i32(),
        transaction_start: Some(entry.get_i64()).filter(|offset| *offset >= 0),
    };
    Ok(entries.chunks_exact(ENTRY_BYTES).map(entry).collect())
}
