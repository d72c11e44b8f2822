//! Read-only access to RocksDB's blob files, in the format of its `blob_log_format.h`.
//!
//! Nothing durable depends on this module. If it misreads a file, reads fall back to RocksDB and space is not
//! reclaimed.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use klamm_base::platform::FileExt as _;

const FILE_HEADER_BYTES: u64 = 30;
/// Key length, value length, expiration, a checksum of these, and a checksum of key and value.
pub(crate) const RECORD_HEADER_BYTES: usize = 32;
/// Read sizes for runs of small records and for large records.
const WINDOW_BYTES: usize = 64 << 10;
const HEAD_BYTES: usize = 128;
const SMALL_RECORD_BYTES: u64 = 4 << 10;

/// Masks a CRC32C the way RocksDB stores it.
pub(crate) fn mask(checksum: u32) -> u32 {
    checksum.rotate_right(15).wrapping_add(0xa282_ead8)
}

/// Returns the checksum that a blob record has for this key and value.
pub(crate) fn checksum(key: &[u8], value: &[u8]) -> u32 {
    mask(crc32c::crc32c_append(crc32c::crc32c(key), value))
}

pub fn path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:06}.blob"))
}

/// Blob file that belongs to the database, and is therefore complete and immutable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlobFile {
    pub number: u64,
    /// Size of all records with their headers.
    pub bytes: u64,
    /// Size of the records that no SST file refers to any more.
    pub garbage: u64,
}

impl BlobFile {
    /// Parses a line of the property `rocksdb.sstables`; `None` if it does not describe a blob file.
    pub fn parse(line: &str) -> Option<Self> {
        let mut words = line.strip_prefix("blob_file_number: ")?.split_ascii_whitespace();
        let number = words.next()?.parse().ok()?;

        // One pass over the words, as a large store has 100,000 lines.
        let mut field = |name| {
            words.find(|word| *word == name)?;
            words.next()?.parse().ok()
        };
        let bytes = field("total_blob_bytes:")?;
        let garbage = field("garbage_blob_bytes:")?;
        Some(Self { number, bytes, garbage })
    }

    /// Size of the records that are still in use.
    pub(crate) fn live(&self) -> u64 {
        self.bytes.saturating_sub(self.garbage)
    }

    /// Opens a reader over all records, live or dead, that skips large values.
    pub fn records(&self, directory: &Path) -> io::Result<BlobRecordReader> {
        Ok(BlobRecordReader {
            file: File::open(path(directory, self.number))?,
            position: FILE_HEADER_BYTES,
            end: FILE_HEADER_BYTES + self.bytes,
            window: Vec::new(),
            window_at: 0,
            reads_ahead: false,
        })
    }
}

/// Header of a blob record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlobRecordHeader {
    pub(crate) key_bytes: usize,
    pub(crate) value_bytes: usize,
    pub(crate) checksum: u32,
}

impl BlobRecordHeader {
    /// Decodes the header at the start of these bytes; `None` if it is corrupt.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (fields, rest) = bytes.split_first_chunk::<24>()?;
        let (own_checksum, rest) = rest.split_first_chunk()?;
        let length = |at: usize| u32::try_from(u64::from_le_bytes(*fields[at..].first_chunk()?)).ok();
        let header = Self {
            key_bytes: length(0)? as usize,
            value_bytes: length(8)? as usize,
            checksum: u32::from_le_bytes(*rest.first_chunk()?),
        };
        (u32::from_le_bytes(*own_checksum) == mask(crc32c::crc32c(fields))).then_some(header)
    }
}

/// Record of a blob file, without its value.
#[derive(Clone, Debug)]
pub struct BlobRecord {
    pub key: Vec<u8>,
    pub header: BlobRecordHeader,
    pub position: u64,
}

/// Reader of the records of a blob file. A corrupt header is `InvalidData`.
pub(crate) struct BlobRecordReader {
    file: File,
    position: u64,
    end: u64,
    /// Buffered bytes of the file, and their position in it.
    window: Vec<u8>,
    window_at: u64,
    /// True after a small record, as the next ones are probably small too.
    reads_ahead: bool,
}

impl BlobRecordReader {
    /// Returns the next `bytes` bytes without consuming them.
    fn peek(&mut self, bytes: usize) -> io::Result<&[u8]> {
        let left = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        if bytes > left {
            return Err(self.corrupt());
        }

        let mut at = usize::try_from(self.position - self.window_at).unwrap_or(usize::MAX);
        if at.saturating_add(bytes) > self.window.len() {
            let read_bytes = if self.reads_ahead { WINDOW_BYTES } else { HEAD_BYTES };
            self.window.resize(read_bytes.max(bytes).min(left), 0);
            self.file.read_exact_at(&mut self.window, self.position)?;
            self.window_at = self.position;
            at = 0;
        }
        Ok(&self.window[at..at + bytes])
    }

    fn corrupt(&self) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, format!("corrupt blob record at byte {}", self.position))
    }

    fn read_record(&mut self) -> io::Result<BlobRecord> {
        let header =
            BlobRecordHeader::decode(self.peek(RECORD_HEADER_BYTES)?).ok_or_else(|| self.corrupt())?;
        let key = self.peek(RECORD_HEADER_BYTES + header.key_bytes)?[RECORD_HEADER_BYTES..].to_vec();

        let bytes = (RECORD_HEADER_BYTES + header.key_bytes) as u64 + header.value_bytes as u64;
        let position = self.position;
        self.position += bytes;
        self.reads_ahead = bytes < SMALL_RECORD_BYTES;
        Ok(BlobRecord { key, header, position })
    }

    /// Returns the next records, as many as one maintenance write should cover; none at the end.
    pub fn chunk(&mut self) -> io::Result<Vec<BlobRecord>> {
        const RECORDS_MAX: usize = 256;
        const BYTES_MAX: u64 = 2 << 20;

        let start = self.position;
        let mut chunk = Vec::new();
        while self.position < self.end && self.position - start < BYTES_MAX && chunk.len() < RECORDS_MAX {
            chunk.push(self.read_record()?);
        }
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::Durability;
    use crate::batch::RocksBatch;
    use crate::rocks::RocksDatabase;
    use klamm_base::meta_properties::store_path;

    fn records(file: &BlobFile, store: &Path) -> io::Result<Vec<BlobRecord>> {
        let (mut records, mut all) = (file.records(store)?, Vec::new());
        loop {
            match records.chunk()? {
                chunk if chunk.is_empty() => return Ok(all),
                chunk => all.extend(chunk),
            }
        }
    }

    /// Fails when an upgrade of RocksDB changes the file format or the property.
    #[test]
    fn files_of_rocksdb_are_listed_and_read() {
        let directory = tempfile::tempdir().expect("the disk works");
        let store = store_path(directory.path());
        let rocks = RocksDatabase::open(directory.path(), true, None).expect("a database");
        let sizes = [1_100, 70_000, 1_100, 1_100, 3_000, 9_000];
        let entry =
            |number: u8| (vec![b'g'; 1 + 60 * usize::from(number)], vec![number; sizes[usize::from(number)]]);
        let mut batch = RocksBatch::default();
        (0..6).map(entry).for_each(|(key, value)| batch.put(key, value));
        rocks.write(batch, Durability::Process).and_then(|()| rocks.flush()).expect("the disk works");
        let [file] = rocks.blob_files().expect("a list")[..] else { panic!("one flush makes one file") };
        assert_eq!(file.garbage, 0);
        let found = records(&file, &store).expect("a valid file");
        assert_eq!(found.len(), sizes.len());
        for (record, (key, value)) in found.iter().zip((0..6).map(entry)) {
            let header = BlobRecordHeader {
                key_bytes: key.len(),
                value_bytes: value.len(),
                checksum: checksum(&key, &value),
            };
            assert_eq!((&record.key, record.header), (&key, header));
        }

        let bytes = fs::read(path(&store, file.number)).expect("the file");
        let starts = found.iter().map(|record| usize::try_from(record.position).expect("a small file"));
        for at in starts.flat_map(|start| start..start + 28) {
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x10;
            fs::write(path(&store, file.number), flipped).expect("the disk works");
            let error = records(&file, &store).expect_err("a corrupt header");
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "at {at}");
        }
    }
}
