//! Compression of record batches, and decompression within a size limit.
//!
//! The formats allow more than Kafka's clients can read. So records of producers are read as strictly as the
//! strictest client does ([`client_reader`]), while stored records are read with all features of the formats.

use std::io::{self, BufRead, BufReader, Cursor, Read, Write};

/// Size limit of the decompressed records of a batch. Kafka has no limit. This one is far above what fits
/// into a batch of the default size, and prevents a malicious batch from taking more time or memory than a
/// large legitimate one.
pub const MAX_INFLATED_BYTES: usize = 256 << 20;

/// Compression of the records of a batch (`CompressionType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Compression {
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// Returns its number in the attributes of a batch.
    pub fn id(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// Returns the compression with this number.
    pub fn from_id(id: i16) -> Option<Self> {
        Self::ALL.into_iter().find(|compression| compression.id() == id)
    }

    /// Returns the compression with this name in a configuration.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "uncompressed" | "none" => Self::None,
            "gzip" => Self::Gzip,
            "snappy" => Self::Snappy,
            "lz4" => Self::Lz4,
            "zstd" => Self::Zstd,
            _ => return None,
        })
    }

    /// Compresses records as Kafka's clients do.
    pub fn compress(self, records: &[u8]) -> Vec<u8> {
        self.compress_at(None, records)
    }

    /// Compresses records with a level of gzip or zstd; `None` is the library's default. The other
    /// compressions have no levels here.
    pub fn compress_at(self, level: Option<i32>, records: &[u8]) -> Vec<u8> {
        // Writing to memory does not fail. An empty result would be refused by every reader.
        self.try_compress(level, records).unwrap_or_default()
    }

    fn try_compress(self, level: Option<i32>, records: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(records.to_vec()),
            Self::Gzip => {
                let level = level.and_then(|level| u32::try_from(level).ok()).map(flate2::Compression::new);
                let level = level.unwrap_or_default();
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), level);
                encoder.write_all(records)?;
                encoder.finish()
            }
            Self::Snappy => xerial_compress(records),
            Self::Lz4 => {
                let info = lz4_flex::frame::FrameInfo::new()
                    .block_size(lz4_flex::frame::BlockSize::Max64KB)
                    .block_mode(lz4_flex::frame::BlockMode::Independent);
                let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(info, Vec::new());
                encoder.write_all(records)?;
                // Otherwise a frame of one block would state its size, unlike those of Kafka.
                encoder.flush()?;
                encoder.finish().map_err(io::Error::other)
            }
            Self::Zstd => zstd::stream::encode_all(records, level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL)),
        }
    }
}

/// Returns a reader of the decompressed records, which needs little memory for any size.
fn reader<'a>(compression: Compression, body: &'a [u8]) -> io::Result<Box<dyn BufRead + 'a>> {
    Ok(match compression {
        Compression::None => Box::new(body),
        Compression::Gzip => Box::new(BufReader::new(flate2::bufread::MultiGzDecoder::new(body))),
        Compression::Snappy => Box::new(snappy_reader(body)?),
        Compression::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(body)),
        Compression::Zstd => Box::new(BufReader::new(zstd::stream::read::Decoder::with_buffer(body)?)),
    })
}

/// Returns a reader of records that clients must be able to read. It fails where Java's, librdkafka's or Go's
/// decoder would fail or stop early.
pub fn client_reader<'a>(compression: Compression, body: &'a [u8]) -> io::Result<Box<dyn BufRead + 'a>> {
    match compression {
        Compression::Gzip => {
            let member = flate2::bufread::GzDecoder::new(body);
            Ok(Box::new(BufReader::new(OnlyMember(member))))
        }
        Compression::Lz4 => {
            check_lz4_frame(body)?;
            reader(compression, body)
        }
        Compression::None | Compression::Snappy | Compression::Zstd => reader(compression, body),
    }
}

/// Reads a single gzip member, because librdkafka ignores the records of a second one. Go's clients accept
/// only further members after it.
struct OnlyMember<'a>(flate2::bufread::GzDecoder<&'a [u8]>);

impl Read for OnlyMember<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(out)?;
        let behind = *self.0.get_ref();
        if read > 0 || out.is_empty() || behind.is_empty() {
            return Ok(read);
        }
        match flate2::bufread::MultiGzDecoder::new(behind).read(&mut [0])? {
            0 => Ok(0),
            _ => Err(io::Error::other("the gzip data has several members")),
        }
    }
}

/// Checks that there is exactly one complete lz4 frame with independent blocks, because Java reads no others.
/// The decoder checks the rest.
fn check_lz4_frame(body: &[u8]) -> io::Result<()> {
    const MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();
    const INDEPENDENT_BLOCKS: u8 = 1 << 5;
    const BLOCK_CHECKSUMS: u8 = 1 << 4;
    const CONTENT_SIZE: u8 = 1 << 3;
    const CONTENT_CHECKSUM: u8 = 1 << 2;
    /// Size of the flags, the block size and the header's checksum.
    const HEADER_BYTES: usize = 3;
    const CHECKSUM_BYTES: usize = 4;
    const IS_UNCOMPRESSED: u32 = 1 << 31;

    let Some(frame) = body.strip_prefix(&MAGIC) else {
        return Err(io::Error::other("not an lz4 frame"));
    };
    let truncated = || io::Error::other("the lz4 frame is truncated");
    let flags = *frame.first().ok_or_else(truncated)?;
    if flags & INDEPENDENT_BLOCKS == 0 {
        return Err(io::Error::other(
            "the lz4 frame has linked blocks, but Kafka's clients need independent ones",
        ));
    }

    let size_of = |flag: u8, bytes: usize| if flags & flag == 0 { 0 } else { bytes };
    let mut rest = frame.get(HEADER_BYTES + size_of(CONTENT_SIZE, 8)..).ok_or_else(truncated)?;
    loop {
        let (length, after_length) = rest.split_first_chunk().ok_or_else(truncated)?;
        let length = u32::from_le_bytes(*length);
        rest = after_length;
        if length == 0 {
            break;
        }
        let length = usize::try_from(length & !IS_UNCOMPRESSED).map_err(io::Error::other)?;
        rest = rest.get(length + size_of(BLOCK_CHECKSUMS, CHECKSUM_BYTES)..).ok_or_else(truncated)?;
    }

    if rest.len() == size_of(CONTENT_CHECKSUM, CHECKSUM_BYTES) {
        return Ok(());
    }
    Err(io::Error::other("the lz4 frame does not end with the data"))
}

/// Decompresses into memory, up to `limit` bytes.
///
/// # Errors
/// When the data is invalid or too large.
pub fn decompress(compression: Compression, body: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    let bound = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
    reader(compression, body)?.take(bound).read_to_end(&mut out)?;
    if out.len() > limit {
        return Err(io::Error::other(format!("larger than {limit} bytes")));
    }
    Ok(out)
}

/// Header of snappy-java's framing: a magic number and two versions.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;
/// Block size of snappy-java.
const XERIAL_BLOCK_BYTES: usize = 32 << 10;
/// Upper bound of snappy's compression ratio is 32; a block that claims more than this is invalid.
const SNAPPY_MAX_RATIO: usize = 64;

fn xerial_compress(records: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = Vec::with_capacity(XERIAL_HEADER_BYTES + records.len() / 2);
    out.extend_from_slice(XERIAL_MAGIC);
    out.extend_from_slice(&1_u32.to_be_bytes());
    out.extend_from_slice(&1_u32.to_be_bytes());
    let mut encoder = snap::raw::Encoder::new();
    for block in records.chunks(XERIAL_BLOCK_BYTES) {
        let block = encoder.compress_vec(block).map_err(io::Error::other)?;
        let length = u32::try_from(block.len()).map_err(io::Error::other)?;
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(&block);
    }
    Ok(out)
}

/// Reads snappy data in snappy-java's framing, or as one plain block from clients without framing.
fn snappy_reader(body: &[u8]) -> io::Result<BufReader<XerialReader<'_>>> {
    let mut reader = XerialReader { rest: body, block: Cursor::default() };
    if body.starts_with(XERIAL_MAGIC) && body.len() >= XERIAL_HEADER_BYTES {
        reader.rest = &body[XERIAL_HEADER_BYTES..];
    } else {
        reader.rest = &[];
        reader.block = Cursor::new(snappy_block(body)?);
    }
    Ok(BufReader::new(reader))
}

fn snappy_block(block: &[u8]) -> io::Result<Vec<u8>> {
    let claimed = snap::raw::decompress_len(block).map_err(io::Error::other)?;
    if claimed > block.len().saturating_mul(SNAPPY_MAX_RATIO) {
        return Err(io::Error::other("invalid size of a snappy block"));
    }
    snap::raw::Decoder::new().decompress_vec(block).map_err(io::Error::other)
}

struct XerialReader<'a> {
    rest: &'a [u8],
    block: Cursor<Vec<u8>>,
}

impl Read for XerialReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.block.read(out)?;
            if read > 0 || out.is_empty() || self.rest.is_empty() {
                return Ok(read);
            }
            let (length, rest) = self
                .rest
                .split_first_chunk()
                .ok_or_else(|| io::Error::other("missing length of a snappy block"))?;
            let length = usize::try_from(u32::from_be_bytes(*length)).map_err(io::Error::other)?;
            let (block, rest) =
                rest.split_at_checked(length).ok_or_else(|| io::Error::other("truncated snappy block"))?;
            self.rest = rest;
            self.block = Cursor::new(snappy_block(block)?);
        }
    }
}
