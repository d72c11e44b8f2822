//! Checks a copy of one of RocksDB's files against the checksums inside it, which are as old as its data.
//!
//! RocksDB can verify only a whole database, which is too much for an incremental backup. This check only selects: a file
//! that fails it, or whose format it does not know, is left to RocksDB. A damaged blob record may be one that nothing uses.

use twox_hash::XxHash3_64;

use crate::blob_file::{BlobRecordHeader, RECORD_HEADER_BYTES, mask};
use crate::legacy::encoding::{blob_footer, take_varint};
use crate::legacy::log_file::LogFileReader;

/// Magic number and version. Zeros follow for the column family, the compression and the expiration.
const BLOB_HEADER: [u8; 30] = *b"\x37\x8f\x24\0\x01\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
const TABLE_FOOTER_BYTES: usize = 53;
/// Compression type and checksum after each block of an SST file.
const TRAILER_BYTES: usize = 5;

/// Check of a file whose bytes arrive in order.
pub struct FileCheck(FileCheckState);

enum FileCheckState {
    Blob(BlobFileCheck),
    /// The bytes so far, and their check. These files are no larger than a few memtables.
    Whole {
        file: Vec<u8>,
        check: fn(&[u8]) -> bool,
    },
}

impl FileCheck {
    /// Returns the check for a file of the store; `None` if it has no checksums.
    pub fn of(name: &str) -> Option<Self> {
        Some(match name.rsplit('.').next()? {
            "blob" => Self(FileCheckState::Blob(BlobFileCheck::default())),
            "sst" => Self::whole(|file| checked_table_bytes(file) == Some(file.len())),
            // A checkpoint may copy the WAL during a write.
            "log" => Self::whole(|file| read_log(file).is_cut_off().unwrap_or(false)),
            _ if name.starts_with("MANIFEST-") => {
                Self::whole(|file| read_log(file).valid_bytes() == file.len() as u64)
            }
            _ => return None,
        })
    }

    /// Returns a check that needs the whole file in memory.
    pub fn whole(passes: fn(&[u8]) -> bool) -> Self {
        Self(FileCheckState::Whole { file: Vec::new(), check: passes })
    }

    pub fn add(&mut self, bytes: &[u8]) {
        match &mut self.0 {
            FileCheckState::Blob(blobs) => blobs.add(bytes),
            FileCheckState::Whole { file, .. } => file.extend_from_slice(bytes),
        }
    }

    pub fn passes(self) -> bool {
        match self.0 {
            FileCheckState::Blob(blobs) => matches!(blobs.next, BlobFilePart::End),
            FileCheckState::Whole { file, check } => check(&file),
        }
    }
}

/// Reads all valid records of a WAL or MANIFEST, and returns the reader at their end.
fn read_log(file: &[u8]) -> LogFileReader<&[u8]> {
    let mut reader = LogFileReader::new(file, 0);
    let mut record = Vec::new();
    while reader.read(&mut record).unwrap_or(false) {}
    reader
}

/// Streaming check of a blob file.
#[derive(Default)]
struct BlobFileCheck {
    next: BlobFilePart,
    /// Start of an incomplete header.
    head: Vec<u8>,
    records: u64,
}

/// Part of a blob file that is expected next.
#[derive(Clone, Copy, Default)]
enum BlobFilePart {
    #[default]
    FileHeader,
    /// The footer has the size of a record's header.
    RecordOrFooter,
    Body {
        bytes_left: usize,
        crc: u32,
        expected_checksum: u32,
    },
    End,
    Invalid,
}

impl BlobFileCheck {
    fn add(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let missing_bytes = match self.next {
                BlobFilePart::FileHeader => BLOB_HEADER.len() - self.head.len(),
                BlobFilePart::RecordOrFooter => RECORD_HEADER_BYTES - self.head.len(),
                BlobFilePart::Body { bytes_left, .. } => bytes_left,
                BlobFilePart::End | BlobFilePart::Invalid => {
                    self.next = BlobFilePart::Invalid;
                    return;
                }
            };

            let (piece, rest) = bytes.split_at(missing_bytes.min(bytes.len()));
            bytes = rest;
            if let BlobFilePart::Body { bytes_left, crc, .. } = &mut self.next {
                *bytes_left -= piece.len();
                *crc = crc32c::crc32c_append(*crc, piece);
            } else {
                self.head.extend_from_slice(piece);
            }

            if piece.len() == missing_bytes {
                self.next = self.after_part();
                self.head.clear();
            }
        }
    }

    /// Checks the part that is now complete, and returns the one that follows it.
    fn after_part(&mut self) -> BlobFilePart {
        match self.next {
            BlobFilePart::FileHeader if self.head == BLOB_HEADER => BlobFilePart::RecordOrFooter,
            BlobFilePart::Body { crc, expected_checksum, .. } if mask(crc) == expected_checksum => {
                BlobFilePart::RecordOrFooter
            }
            BlobFilePart::RecordOrFooter => match BlobRecordHeader::decode(&self.head) {
                Some(BlobRecordHeader { key_bytes, value_bytes, checksum }) => {
                    self.records += 1;
                    BlobFilePart::Body {
                        bytes_left: key_bytes + value_bytes,
                        crc: 0,
                        expected_checksum: checksum,
                    }
                }
                None if self.head == blob_footer(self.records) => BlobFilePart::End,
                None => BlobFilePart::Invalid,
            },
            BlobFilePart::FileHeader
            | BlobFilePart::Body { .. }
            | BlobFilePart::End
            | BlobFilePart::Invalid => BlobFilePart::Invalid,
        }
    }
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// Consumes a varint that is a size or a position.
fn take_size(bytes: &mut &[u8]) -> Option<usize> {
    take_varint(bytes)?.try_into().ok()
}

/// Returns the number of bytes of an SST file that matching checksums cover. The format is that of RocksDB's
/// `table/format.cc`, from version 6 on, with XXH3.
fn checked_table_bytes(file: &[u8]) -> Option<usize> {
    let (blocks, footer) = file.split_last_chunk::<TABLE_FOOTER_BYTES>()?;
    let footer_checksum = u32_at(footer, 5)?;
    let salt = u32_at(footer, 9)?;
    let meta_index_bytes = u32_at(footer, 13)? as usize;

    let mut footer_without_checksum = *footer;
    footer_without_checksum[5..9].fill(0);
    if block_checksum(&footer_without_checksum, blocks.len(), salt)? != footer_checksum {
        return None;
    }

    // The meta index lists the other metadata blocks. One of them is the index of the data blocks.
    let mut table = SstBlockCheck { blocks, salt, checked_bytes: 0 };
    let meta_index_at = blocks.len().checked_sub(meta_index_bytes + TRAILER_BYTES)?;
    let meta_index = table.check_block(meta_index_at, meta_index_bytes)?;
    for meta_handle in block_handles(meta_index, true)? {
        let block = table.check_block(meta_handle.position, meta_handle.bytes)?;
        if meta_handle.key == b"rocksdb.index" {
            for handle in block_handles(block, false)? {
                table.check_block(handle.position, handle.bytes)?;
            }
        }
    }
    Some(table.checked_bytes + footer.len())
}

/// Checks the blocks of an SST file, and sums up their sizes.
struct SstBlockCheck<'a> {
    /// The file without its footer.
    blocks: &'a [u8],
    salt: u32,
    checked_bytes: usize,
}

impl<'a> SstBlockCheck<'a> {
    /// Returns a block; `None` if it is corrupt, or if the checked blocks are now larger than the file.
    fn check_block(&mut self, position: usize, bytes: usize) -> Option<&'a [u8]> {
        let rest = self.blocks.get(position..)?;
        // The checksum also covers the compression type, which follows the block.
        let is_intact = block_checksum(rest.get(..=bytes)?, position, self.salt)? == u32_at(rest, bytes + 1)?;
        self.checked_bytes += bytes + TRAILER_BYTES;
        (is_intact && self.checked_bytes <= self.blocks.len()).then(|| &rest[..bytes])
    }
}

/// Returns RocksDB's checksum of these bytes, which depends on their position and on the file's salt.
fn block_checksum(bytes: &[u8], position: usize, salt: u32) -> Option<u32> {
    let (last, rest) = bytes.split_last()?;
    let hash = u32_at(&XxHash3_64::oneshot(rest).to_le_bytes(), 0)?;
    let hash = hash ^ u32::from(*last).wrapping_mul(0x6b90_83d9);
    Some(hash.wrapping_add(salt ^ u32::try_from(position).ok()?))
}

/// Entry of an index in an SST file.
struct BlockHandle<'a> {
    key: &'a [u8],
    position: usize,
    bytes: usize,
}

/// Reads an index whose entries are all restart points.
fn block_handles(block: &[u8], has_value_sizes: bool) -> Option<Vec<BlockHandle<'_>>> {
    let (rest, footer) = block.split_last_chunk()?;
    let restarts = (u32::from_le_bytes(*footer) & 0x0fff_ffff) as usize;
    let entries = &mut rest.get(..rest.len().checked_sub(4 * restarts)?)?;

    let mut handles = Vec::new();
    while !entries.is_empty() {
        let _shared_key_bytes = take_size(entries)?;
        let key_bytes = take_size(entries)?;
        if has_value_sizes {
            take_size(entries)?;
        }

        let key = entries.split_off(..key_bytes)?;
        let position = take_size(entries)?;
        let bytes = take_size(entries)?;
        handles.push(BlockHandle { key, position, bytes });
    }
    Some(handles)
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::Durability;
    use crate::batch::RocksBatch;
    use crate::rocks::RocksDatabase;

    fn passes(name: &str, file: &[u8], chunk_bytes: usize) -> Option<bool> {
        let mut check = FileCheck::of(name)?;
        file.chunks(chunk_bytes).for_each(|chunk| check.add(chunk));
        Some(check.passes())
    }

    /// Fails when an upgrade of RocksDB changes a format.
    #[test]
    fn files_of_rocksdb_pass_unless_any_byte_is_changed_or_cut_off() {
        let directory = tempfile::tempdir().expect("the disk works");
        let rocks = RocksDatabase::open(directory.path(), true, None).expect("a database");
        let mut batch = RocksBatch::default();
        (0..9).for_each(|number| batch.put(vec![b'g', number], vec![number; 700 + 50 * usize::from(number)]));
        batch.delete_range(b"h", b"i");
        rocks.write(batch, Durability::Process).and_then(|()| rocks.flush()).expect("the disk works");
        let copy = directory.path().join("copy");
        rocks.checkpoint(&copy).expect("a checkpoint");
        let mut checked = 0;
        for entry in std::fs::read_dir(copy).expect("a directory").flatten() {
            let name = &entry.file_name().into_string().expect("a name");
            let mut file = std::fs::read(entry.path()).expect("a file");
            assert!(
                [1, 31, 1 << 20].iter().all(|chunk| passes(name, &file, *chunk) != Some(false)),
                "{name}"
            );
            if FileCheck::of(name).is_none() || name.ends_with("log") {
                continue;
            }
            checked += 1;
            for at in 0..file.len() {
                file[at] ^= 1 << (at % 8);
                assert_eq!(passes(name, &file, 1_000), Some(false), "{name} at {at}");
                file[at] ^= 1 << (at % 8);
                assert!(
                    name.starts_with('M') || passes(name, &file[..at], 1_000) == Some(false),
                    "{name} {at}"
                );
            }
        }
        assert!(checked >= 3, "a blob file, an SST file and the MANIFEST");
    }

    #[test]
    fn a_random_index_has_no_more_entries_than_fit() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        for length in (0..40).cycle().take(20_000) {
            let block: Vec<u8> =
                (0..length).map(|_| [0, 0, 0, 1, 2, 0xff][random.random_range(0..6)]).collect();
            assert!(block_handles(&block, random.random()).unwrap_or_default().len() * 4 <= block.len());
        }
    }
}
