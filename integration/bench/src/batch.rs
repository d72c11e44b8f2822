//! Record batches that are encoded once and sent many times. Only the header changes between uses.

use std::io::{self, Write as _};
use std::ops::Range;

use clap::ValueEnum;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// Size of the header of a batch (message format v2).
pub const HEADER_BYTES: usize = 61;
/// Position of the CRC, which covers everything after it.
const CRC: usize = 17;
const CRC_COVERS: usize = 21;
const BASE_TIMESTAMP: usize = 27;
const MAX_TIMESTAMP: usize = 35;
const PRODUCER_ID: usize = 43;
const PRODUCER_EPOCH: usize = 51;
const BASE_SEQUENCE: usize = 53;

/// Compression of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// LZ4 frames.
    Lz4,
    /// Zstandard.
    Zstd,
}

impl Compression {
    fn attributes(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    fn apply(self, records: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(records),
            Self::Lz4 => {
                // As Kafka's clients do: independent blocks of 64 KB.
                let frame = lz4_flex::frame::FrameInfo::new()
                    .block_size(lz4_flex::frame::BlockSize::Max64KB)
                    .block_mode(lz4_flex::frame::BlockMode::Independent);
                let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(frame, Vec::new());
                encoder.write_all(&records)?;
                // Otherwise a frame of one block would state its size, unlike those of Kafka.
                encoder.flush()?;
                encoder.finish().map_err(io::Error::other)
            }
            Self::Zstd => zstd::encode_all(&records[..], 3),
        }
    }
}

/// Generates values that compress like events, to about half their size with LZ4: different words and numbers in each.
#[derive(Debug)]
pub struct Values {
    random: StdRng,
    bytes: usize,
}

const WORDS: [&str; 16] = [
    "customer",
    "order",
    "shipped",
    "amount",
    "currency",
    "EUR",
    "warehouse",
    "status",
    "pending",
    "region",
    "north",
    "created",
    "updated",
    "reference",
    "article",
    "quantity",
];

impl Values {
    /// Generates values of this size. The same seed gives the same values.
    #[must_use]
    pub fn new(seed: u64, bytes: usize) -> Self {
        Self { random: StdRng::seed_from_u64(seed), bytes }
    }

    fn next(&mut self) -> Vec<u8> {
        let mut value = Vec::with_capacity(self.bytes + 32);
        while value.len() < self.bytes {
            let word = WORDS[self.random.random_range(0..WORDS.len())];
            value.extend_from_slice(format!("\"{word}\":\"{:x}\",", self.random.random::<u32>()).as_bytes());
        }
        value.truncate(self.bytes);
        value
    }

    /// Encodes a batch of records without keys, with this timestamp (milliseconds since 1970).
    ///
    /// # Errors
    /// If the compression fails, or the batch is too large.
    pub fn batch(&mut self, records: usize, compression: Compression, timestamp: i64) -> io::Result<Vec<u8>> {
        let mut body = Vec::with_capacity(records * (self.bytes + 16));
        for delta in 0..records {
            let value = self.next();
            record(&mut body, delta, &value)?;
        }
        assemble(records, &compression.apply(body)?, compression, timestamp)
    }
}

fn record(body: &mut Vec<u8>, offset_delta: usize, value: &[u8]) -> io::Result<()> {
    let mut fields = vec![0];
    varint(&mut fields, 0);
    varint(&mut fields, int(offset_delta)?);
    varint(&mut fields, -1);
    varint(&mut fields, int(value.len())?);
    // The value and the number of headers follow.
    varint(body, int(fields.len() + value.len() + 1)?);
    body.extend_from_slice(&fields);
    body.extend_from_slice(value);
    varint(body, 0);
    Ok(())
}

fn assemble(records: usize, body: &[u8], compression: Compression, timestamp: i64) -> io::Result<Vec<u8>> {
    let count: i32 = int(records)?;
    let mut batch = Vec::with_capacity(HEADER_BYTES + body.len());
    batch.extend_from_slice(&0_i64.to_be_bytes());
    batch.extend_from_slice(&int(HEADER_BYTES - 12 + body.len())?.to_be_bytes());
    batch.extend_from_slice(&(-1_i32).to_be_bytes());
    batch.push(2);
    batch.extend_from_slice(&[0; 4]);
    batch.extend_from_slice(&compression.attributes().to_be_bytes());
    batch.extend_from_slice(&(count - 1).to_be_bytes());
    batch.extend_from_slice(&timestamp.to_be_bytes());
    batch.extend_from_slice(&timestamp.to_be_bytes());
    batch.extend_from_slice(&(-1_i64).to_be_bytes());
    batch.extend_from_slice(&(-1_i16).to_be_bytes());
    batch.extend_from_slice(&(-1_i32).to_be_bytes());
    batch.extend_from_slice(&count.to_be_bytes());
    batch.extend_from_slice(body);
    let crc = crc32c::crc32c(&batch[CRC_COVERS..]);
    batch[CRC..CRC_COVERS].copy_from_slice(&crc.to_be_bytes());
    Ok(batch)
}

/// Converts a length or count to the type of the wire format.
///
/// # Errors
/// If it does not fit.
pub fn int(value: usize) -> io::Result<i32> {
    i32::try_from(value).map_err(io::Error::other)
}

/// Writes a zigzag varint.
fn varint(buffer: &mut Vec<u8>, value: i32) {
    unsigned_varint(buffer, ((value << 1) ^ (value >> 31)).cast_unsigned());
}

/// Writes an unsigned varint, the encoding of compact lengths.
pub fn unsigned_varint(buffer: &mut Vec<u8>, mut value: u32) {
    while value >= 0x80 {
        buffer.push(u8::try_from(value & 0x7f).unwrap_or(0) | 0x80);
        value >>= 7;
    }
    buffer.push(u8::try_from(value).unwrap_or(0));
}

/// Fields of an idempotent producer in the header of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Stamp {
    /// Producer id.
    pub producer_id: i64,
    /// Producer epoch.
    pub epoch: i16,
    /// Sequence number of the first record.
    pub sequence: i32,
}

impl Stamp {
    /// Fields of a producer without idempotence.
    pub const NONE: Self = Self { producer_id: -1, epoch: -1, sequence: -1 };
}

/// Changes the producer fields of a batch without computing the CRC of all its records again: the CRC of the records is
/// constant, and the effect of the header on the total CRC is linear.
#[derive(Debug)]
pub struct Stamper {
    records_crc: u32,
    /// Effect of each bit of the header's CRC on the CRC of the whole batch.
    shifted: [u32; 32],
}

impl Stamper {
    /// Prepares the CRC of this batch.
    #[must_use]
    pub fn new(batch: &[u8]) -> Self {
        let records = &batch[HEADER_BYTES..];
        let shifted = std::array::from_fn(|bit| crc32c::crc32c_combine(1 << bit, 0, records.len()));
        Self { records_crc: crc32c::crc32c(records), shifted }
    }

    /// Takes account of new records of the same size.
    pub fn renew(&mut self, batch: &[u8]) {
        self.records_crc = crc32c::crc32c(&batch[HEADER_BYTES..]);
    }

    /// Writes the producer fields and the CRC.
    pub fn stamp(&self, batch: &mut [u8], stamp: Stamp) {
        batch[PRODUCER_ID..PRODUCER_EPOCH].copy_from_slice(&stamp.producer_id.to_be_bytes());
        batch[PRODUCER_EPOCH..BASE_SEQUENCE].copy_from_slice(&stamp.epoch.to_be_bytes());
        batch[BASE_SEQUENCE..BASE_SEQUENCE + 4].copy_from_slice(&stamp.sequence.to_be_bytes());
        let header = crc32c::crc32c(&batch[CRC_COVERS..HEADER_BYTES]);
        let crc = (0..32)
            .filter(|bit| header >> bit & 1 == 1)
            .fold(self.records_crc, |crc, bit: usize| crc ^ self.shifted[bit]);
        batch[CRC..CRC_COVERS].copy_from_slice(&crc.to_be_bytes());
    }
}

/// Next sequence number after this many records. Wraps to 0 after the largest.
#[must_use]
pub fn sequence_after(sequence: i32, records: i32) -> i32 {
    sequence.wrapping_add(records) & i32::MAX
}

/// Fields of a fetched batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Offset after the last record.
    pub next_offset: i64,
    /// Number of records.
    pub records: i32,
    /// Size in bytes.
    pub bytes: usize,
}

/// Reads the header of the first batch; `None` if the batch is incomplete, as the last one of a response may be.
#[must_use]
pub fn front(records: &[u8]) -> Option<Seen> {
    let header = records.get(..HEADER_BYTES)?;
    let base_offset = i64::from_be_bytes(header[..8].try_into().ok()?);
    let bytes = 12 + usize::try_from(i32::from_be_bytes(header[8..12].try_into().ok()?)).ok()?;
    let last_delta = i32::from_be_bytes(header[23..27].try_into().ok()?);
    let count = i32::from_be_bytes(header[57..61].try_into().ok()?);
    (records.len() >= bytes).then_some(Seen {
        next_offset: base_offset + i64::from(last_delta) + 1,
        records: count,
        bytes,
    })
}

/// Position of the first record's value in an uncompressed batch, for marks.
#[must_use]
pub fn first_value(batch: &[u8]) -> Option<Range<usize>> {
    let mut at = HEADER_BYTES;
    let mut next = || {
        let mut value = 0_u64;
        for shift in (0..35).step_by(7) {
            let byte = *batch.get(at)?;
            at += 1;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    };
    next()?;
    // Skips attributes (a byte below 128, which reads as a varint), timestamp delta, offset delta and null key.
    for _ in 0..4 {
        next()?;
    }
    let length = usize::try_from(next()? >> 1).ok()?;
    (batch.len() >= at + length).then_some(at..at + length)
}

/// Sets the timestamp of all records of a batch. Does not update the CRC.
pub fn set_timestamp(batch: &mut [u8], timestamp: i64) {
    batch[BASE_TIMESTAMP..MAX_TIMESTAMP].copy_from_slice(&timestamp.to_be_bytes());
    batch[MAX_TIMESTAMP..PRODUCER_ID].copy_from_slice(&timestamp.to_be_bytes());
}

/// Marks a batch as part of a transaction. Does not update the CRC.
pub fn set_transactional(batch: &mut [u8]) {
    // Bit 4 of the attributes, which follow the CRC.
    batch[CRC_COVERS + 1] |= 1 << 4;
}

/// True if a batch has the right CRC.
#[must_use]
pub fn is_intact(batch: &[u8]) -> bool {
    batch[CRC..CRC_COVERS] == crc32c::crc32c(&batch[CRC_COVERS..]).to_be_bytes()
}

/// Computes and writes the CRC of a batch.
pub fn seal(batch: &mut [u8]) {
    let crc = crc32c::crc32c(&batch[CRC_COVERS..]);
    batch[CRC..CRC_COVERS].copy_from_slice(&crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kafka_protocol::records::{Compression as Codec, RecordBatchDecoder};

    use super::*;

    fn decode(batch: &[u8], compression: Compression) -> Vec<kafka_protocol::records::Record> {
        let mut wire = Bytes::copy_from_slice(batch);
        let set = RecordBatchDecoder::decode_with_custom_compression(
            &mut wire,
            Some(|compressed: &mut Bytes, codec: Codec| {
                Ok(match (codec, compression) {
                    (Codec::None, Compression::None) => compressed.clone(),
                    (Codec::Lz4, Compression::Lz4) => {
                        let mut plain = Vec::new();
                        io::copy(&mut lz4_flex::frame::FrameDecoder::new(&compressed[..]), &mut plain)?;
                        plain.into()
                    }
                    (Codec::Zstd, Compression::Zstd) => zstd::decode_all(&compressed[..])?.into(),
                    (codec, _) => panic!("encoded as {codec:?}, wanted {compression:?}"),
                })
            }),
        );
        set.expect("a batch that kafka-protocol accepts, CRC included").records
    }

    #[test]
    fn batches_have_the_given_records() {
        for compression in [Compression::None, Compression::Lz4, Compression::Zstd] {
            let batch = Values::new(1, 1_000).batch(200, compression, 1_234).expect("a batch");
            let records = decode(&batch, compression);
            assert_eq!(records.len(), 200);
            let mut values = Values::new(1, 1_000);
            for (at, record) in records.iter().enumerate() {
                assert_eq!(record.value.as_deref(), Some(&values.next()[..]));
                assert_eq!(record.offset, i64::try_from(at).expect("a small number"));
                assert_eq!(record.timestamp, 1_234);
                assert!(record.key.is_none() && record.headers.is_empty());
            }
        }
    }

    #[test]
    fn values_compress_to_about_half() {
        let plain = Values::new(3, 1_024).batch(64, Compression::None, 0).expect("a batch").len();
        let lz4 = Values::new(3, 1_024).batch(64, Compression::Lz4, 0).expect("a batch").len();
        let zstd = Values::new(3, 1_024).batch(64, Compression::Zstd, 0).expect("a batch").len();
        assert!(plain * 4 / 10 < lz4 && lz4 < plain * 8 / 10, "{lz4} of {plain}");
        assert!(plain * 2 / 10 < zstd && zstd < lz4, "{zstd} of {plain}");
    }

    #[test]
    fn a_stamped_batch_has_a_valid_crc_and_the_producer() {
        for compression in [Compression::None, Compression::Lz4] {
            for records in [1, 7, 300] {
                let mut batch = Values::new(2, 99).batch(records, compression, 5).expect("a batch");
                let stamper = Stamper::new(&batch);
                for sequence in [0, 1, 77, i32::MAX] {
                    let stamp = Stamp { producer_id: 4_711_000_000_007, epoch: 3, sequence };
                    stamper.stamp(&mut batch, stamp);
                    let decoded = decode(&batch, compression);
                    assert_eq!(decoded.len(), records);
                    assert_eq!(decoded[0].producer_id, stamp.producer_id);
                    assert_eq!(decoded[0].producer_epoch, stamp.epoch);
                    assert_eq!(decoded[0].sequence, sequence);
                }
            }
        }
    }

    #[test]
    fn sequence_numbers_wrap_as_in_kafka() {
        assert_eq!(sequence_after(0, 10), 10);
        assert_eq!(sequence_after(i32::MAX, 1), 0);
        assert_eq!(sequence_after(i32::MAX - 1, 3), 1);
    }

    #[test]
    fn a_mark_can_be_read_back_from_a_valid_batch() {
        let mut batch = Values::new(4, 100).batch(130, Compression::None, 0).expect("a batch");
        let place = first_value(&batch).expect("a value");
        assert_eq!(place.len(), 100);
        batch[place.start..place.start + 8].copy_from_slice(b"12345678");
        assert!(!is_intact(&batch));
        seal(&mut batch);
        assert!(is_intact(&batch));
        let records = decode(&batch, Compression::None);
        assert!(records[0].value.as_deref().is_some_and(|value| value.starts_with(b"12345678")));
    }

    #[test]
    fn an_incomplete_batch_is_not_read() {
        let batch = Values::new(5, 10).batch(3, Compression::None, 0).expect("a batch");
        assert_eq!(front(&batch), Some(Seen { next_offset: 3, records: 3, bytes: batch.len() }));
        assert_eq!(front(&batch[..batch.len() - 1]), None);
        assert_eq!(front(&batch[..30]), None);
    }
}
