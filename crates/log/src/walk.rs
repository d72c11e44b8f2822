//! Iterates over the records of a batch without storing them, for validation. Compressed records are
//! decompressed in small pieces. So a batch that inflates to many times its size takes bounded time and
//! little memory.

use std::fmt;
use std::io::{self, BufRead, Read};

use klamm_base::varint::{decode_i32, decode_i64};
use klamm_protocol::compression::{Compression, MAX_INFLATED_BYTES, client_reader};

/// Properties of a record that validation needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordProperties {
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: i32,
    pub(crate) has_key: bool,
    /// Size without the length before it.
    pub bytes: usize,
}

/// Parses exactly `count` records and passes each to `visit`.
pub(crate) fn walk(
    compression: Compression,
    body: &[u8],
    count: i32,
    mut visit: impl FnMut(i32, RecordProperties),
) -> Result<(), RecordsError> {
    if compression == Compression::None {
        let mut source = UncompressedInput { bytes: body, at: 0 };
        return walk_source(&mut source, count, &mut visit).map_err(RecordsError::Malformed);
    }

    let reader = client_reader(compression, body).map_err(RecordsError::Decompression)?;
    let mut source =
        DecompressedInput { reader, piece: vec![0; PIECE_BYTES], at: 0, end: 0, before: 0, error: None };
    let result = walk_source(&mut source, count, &mut visit);

    // Checked after the last record too, because the end of the compressed data may be missing or invalid.
    match source.error {
        Some(error) => Err(error),
        None => result.map_err(RecordsError::Malformed),
    }
}

/// Reason why the records of a batch cannot be read.
#[derive(Debug)]
pub(crate) enum RecordsError {
    /// The records do not match their format, with Kafka's message for that.
    Malformed(&'static str),
    Decompression(io::Error),
    TooLarge,
}

impl fmt::Display for RecordsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed(message) => f.write_str(message),
            Self::Decompression(error) => write!(f, "the records cannot be decompressed: {error}"),
            Self::TooLarge => write!(f, "the records are larger than {MAX_INFLATED_BYTES} bytes"),
        }
    }
}

/// Input of the record parser.
trait RecordBytesInput {
    fn byte(&mut self) -> Option<u8>;
    fn skip(&mut self, count: usize) -> Option<()>;
    fn position(&self) -> usize;
}

const PIECE_BYTES: usize = 16 << 10;

/// Uncompressed records.
struct UncompressedInput<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl RecordBytesInput for UncompressedInput<'_> {
    fn byte(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    fn skip(&mut self, count: usize) -> Option<()> {
        let at = self.at.checked_add(count)?;
        if at > self.bytes.len() {
            return None;
        }
        self.at = at;
        Some(())
    }

    fn position(&self) -> usize {
        self.at
    }
}

/// Compressed records, of which one decompressed piece is in memory.
struct DecompressedInput<'a> {
    reader: Box<dyn BufRead + 'a>,
    piece: Vec<u8>,
    /// The unread bytes of the piece are `at..end`.
    at: usize,
    end: usize,
    /// Number of bytes before this piece.
    before: usize,
    /// Reason why the stream ended early.
    error: Option<RecordsError>,
}

impl DecompressedInput<'_> {
    /// Decompresses the next piece; `None` at the end of the data or after an error.
    fn refill(&mut self) -> Option<()> {
        self.before += self.end;
        self.at = 0;
        self.end = 0;
        if self.before > MAX_INFLATED_BYTES {
            self.error = Some(RecordsError::TooLarge);
            return None;
        }

        match self.reader.read(&mut self.piece) {
            Ok(0) => None,
            Ok(read) => {
                self.end = read;
                Some(())
            }
            Err(error) => {
                self.error = Some(RecordsError::Decompression(error));
                None
            }
        }
    }
}

impl RecordBytesInput for DecompressedInput<'_> {
    fn byte(&mut self) -> Option<u8> {
        if self.at == self.end {
            self.refill()?;
        }
        let byte = self.piece[self.at];
        self.at += 1;
        Some(byte)
    }

    fn skip(&mut self, mut count: usize) -> Option<()> {
        while count > self.end - self.at {
            count -= self.end - self.at;
            self.at = self.end;
            self.refill()?;
        }
        self.at += count;
        Some(())
    }

    fn position(&self) -> usize {
        self.before + self.at
    }
}

fn varint<S: RecordBytesInput>(source: &mut S) -> Option<i32> {
    decode_i32(|| source.byte()).ok()
}

fn varlong<S: RecordBytesInput>(source: &mut S) -> Option<i64> {
    decode_i64(|| source.byte()).ok()
}

/// Skips bytes with a length prefix. Returns true unless they are null. Only -1 means null, because some
/// clients do not accept other negative lengths.
fn skip_bytes<S: RecordBytesInput>(source: &mut S) -> Option<bool> {
    let length = varint(source)?;
    if length == -1 {
        return Some(false);
    }
    source.skip(usize::try_from(length).ok()?)?;
    Some(true)
}

const TRUNCATED: &str = "Incorrect declared batch size, premature EOF reached";

fn walk_source<S: RecordBytesInput>(
    source: &mut S,
    count: i32,
    visit: &mut impl FnMut(i32, RecordProperties),
) -> Result<(), &'static str> {
    for index in 0..count {
        let length = varint(source).ok_or(TRUNCATED)?;
        let length = usize::try_from(length).map_err(|_| "Invalid negative record size")?;

        let start = source.position();
        let record = walk_record(source, length)?;
        if source.position() - start != length {
            return Err("Invalid record size: the record does not match its declared size");
        }
        visit(index, record);
    }

    match source.byte() {
        None => Ok(()),
        Some(_) => Err("Incorrect declared batch size, records still remaining in file"),
    }
}

fn walk_record<S: RecordBytesInput>(source: &mut S, bytes: usize) -> Result<RecordProperties, &'static str> {
    let _attributes = source.byte().ok_or(TRUNCATED)?;
    let timestamp_delta = varlong(source).ok_or(TRUNCATED)?;
    let offset_delta = varint(source).ok_or(TRUNCATED)?;
    let has_key = skip_bytes(source).ok_or(TRUNCATED)?;
    let _has_value = skip_bytes(source).ok_or(TRUNCATED)?;

    let headers = varint(source).ok_or(TRUNCATED)?;
    if headers < 0 {
        return Err("Found invalid number of record headers");
    }
    for _ in 0..headers {
        let has_name = skip_bytes(source).ok_or(TRUNCATED)?;
        if !has_name {
            return Err("Invalid negative header key size");
        }
        skip_bytes(source).ok_or(TRUNCATED)?;
    }
    Ok(RecordProperties { timestamp_delta, offset_delta, has_key, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_protocol::batch::{BatchBuilder, BatchView};

    #[test]
    fn compressed_records_are_parsed_like_uncompressed_ones() {
        for compression in Compression::ALL {
            let mut builder = BatchBuilder::new().compression(compression);
            for i in 0..1_000_i64 {
                let key = (i % 3 == 0).then_some(b"key".as_slice());
                builder = builder.record_with_headers(5 + i, key, Some(&[7; 100]), &[("h", None)]);
            }
            let batch = BatchView::first(&builder.build()).expect("a batch");
            let mut seen = Vec::new();
            walk(compression, batch.body(), 1_000, |_, facts| seen.push(facts)).expect("valid");
            assert_eq!(seen.len(), 1_000, "{compression:?}");
            let last =
                RecordProperties { timestamp_delta: 999, offset_delta: 999, has_key: true, bytes: 115 };
            assert_eq!(seen.last(), Some(&last), "{compression:?}");
            for wrong in [999, 1_001] {
                assert!(walk(compression, batch.body(), wrong, |_, _| {}).is_err(), "{compression:?}");
            }
        }
    }

    #[test]
    fn a_decompression_bomb_is_stopped_at_the_size_limit() {
        // One record with a value of 300 MiB of zeros.
        let mut body = vec![0_u8; 300 << 20];
        let mut head = Vec::new();
        let value_bytes = (300_i64 << 20) - 64;
        klamm_protocol::varint::put_i64(&mut head, value_bytes + 10);
        head.extend_from_slice(&[0, 0, 0, 1]);
        klamm_protocol::varint::put_i64(&mut head, value_bytes);
        body[..head.len()].copy_from_slice(&head);
        let bomb = Compression::Zstd.compress(&body);
        let problem = walk(Compression::Zstd, &bomb, 1, |_, _| {}).expect_err("too large");
        assert!(problem.to_string().contains("larger than"), "{problem}");
    }
}
