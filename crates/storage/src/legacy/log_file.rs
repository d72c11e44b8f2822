//! Records of RocksDB's WAL and MANIFEST files, in the format of its `log_format.h`.
//!
//! A file consists of blocks. A record that does not fit into the rest of a block is continued in the next one.

use std::io::{self, Read, Write};

use crate::blob_file::mask;

const BLOCK_BYTES: usize = 32 << 10;
/// Checksum, length and kind of a fragment.
const HEADER_BYTES: usize = 7;
/// The same, and the number of the file. A recycled file still has records with its old number.
const NUMBERED_HEADER_BYTES: usize = 11;

const FULL: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;
/// Added to these kinds in recycled files, where each fragment includes the file number.
const NUMBERED: u8 = 4;
/// Kinds from this one on include the file number if they are odd.
const LATER: u8 = 10;
/// Kinds of the record that describes the previous WAL file.
const PREDECESSOR: [u8; 2] = [130, 131];

fn checksum(parts: &[&[u8]]) -> u32 {
    mask(parts.iter().fold(0, |checksum, part| crc32c::crc32c_append(checksum, part)))
}

/// Number and size of a WAL file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WalFileSize {
    pub(super) number: u64,
    pub(super) bytes: u64,
}

struct FragmentHeader {
    kind: u8,
    header_bytes: usize,
    payload_bytes: usize,
}

/// Reader of the records of a log file.
pub(crate) struct LogFileReader<R> {
    file: R,
    number: [u8; 4],
    block: Vec<u8>,
    /// Position in the block.
    at: usize,
    /// Position of the block in the file.
    block_at: u64,
    valid_bytes: u64,
    predecessor: Option<WalFileSize>,
}

impl<R: Read> LogFileReader<R> {
    pub(crate) fn new(file: R, number: u64) -> Self {
        // RocksDB stores the low 32 bits.
        let [a, b, c, d, ..] = number.to_le_bytes();
        Self {
            file,
            number: [a, b, c, d],
            block: Vec::new(),
            at: 0,
            block_at: 0,
            valid_bytes: 0,
            predecessor: None,
        }
    }

    /// Size of the fragments that were read.
    pub(crate) fn valid_bytes(&self) -> u64 {
        self.valid_bytes
    }

    /// The previous WAL file, once the first record was read.
    pub(super) fn predecessor(&self) -> Option<WalFileSize> {
        self.predecessor
    }

    /// Searches the rest of the file for a valid fragment. One after the end of the records means corruption, not a
    /// torn tail.
    pub(super) fn has_later_fragment(&mut self) -> io::Result<bool> {
        loop {
            // Without the file's number in each fragment, only the start of a block can be recognized.
            let is_candidate =
                |at: &usize| *at == 0 || self.block[at + HEADER_BYTES..].starts_with(&self.number);
            let mut candidates =
                (self.at..self.block.len().saturating_sub(HEADER_BYTES)).filter(is_candidate);
            if candidates.any(|at| self.fragment_at(at).is_some()) {
                return Ok(true);
            }
            if !self.read_block()? {
                return Ok(false);
            }
        }
    }

    /// Reads the next record. Returns false at the end of the log or at a corrupt record.
    pub(crate) fn read(&mut self, record: &mut Vec<u8>) -> io::Result<bool> {
        record.clear();
        let mut has_begun = false;
        loop {
            let Some((kind, fragment)) = self.fragment()? else { return Ok(false) };
            match kind {
                FULL | FIRST if !has_begun => {}
                MIDDLE | LAST if has_begun => {}
                FULL..=LAST => return Ok(false),
                _ => {
                    let u64_at =
                        |at: usize| fragment.get(at..)?.first_chunk().copied().map(u64::from_le_bytes);
                    if PREDECESSOR.contains(&kind)
                        && let Some(number) = u64_at(0)
                        && let Some(bytes) = u64_at(8)
                    {
                        self.predecessor = Some(WalFileSize { number, bytes });
                    }
                    continue;
                }
            }

            record.extend_from_slice(fragment);
            if kind == FULL || kind == LAST {
                return Ok(true);
            }
            has_begun = true;
        }
    }

    /// True if the file ends after the last record, or within the next one.
    pub(crate) fn is_cut_off(&mut self) -> io::Result<bool> {
        while self.block[self.at..].iter().all(|byte| *byte == 0) {
            if !self.read_block()? {
                return Ok(true);
            }
        }

        let rest = &self.block[self.at..];
        let needed = match *rest {
            [_, _, _, _, low, high, ..] => HEADER_BYTES + usize::from(u16::from_le_bytes([low, high])),
            _ => HEADER_BYTES,
        };
        Ok(rest.len() < needed && !self.read_block()?)
    }

    /// Returns the next fragment with its kind; `None` at the end.
    fn fragment(&mut self) -> io::Result<Option<(u8, &[u8])>> {
        // Zeros pad a block that has no space for another header. Elsewhere they are preallocated space or a page lost
        // in a power failure, and mark the end of the log.
        while self.block.len() - self.at < NUMBERED_HEADER_BYTES
            && self.block[self.at..].iter().all(|byte| *byte == 0)
        {
            if !self.read_block()? {
                return Ok(None);
            }
        }

        let Some(header) = self.fragment_at(self.at) else { return Ok(None) };
        self.at += header.header_bytes + header.payload_bytes;
        self.valid_bytes = self.block_at + self.at as u64;
        Ok(Some((header.kind, &self.block[self.at - header.payload_bytes..self.at])))
    }

    /// Returns the header of the fragment at this position of the block, if that is valid.
    fn fragment_at(&self, at: usize) -> Option<FragmentHeader> {
        let rest = &self.block[at..];
        let [a, b, c, d, low, high, kind] = *rest.first_chunk()?;
        let stored_checksum = u32::from_le_bytes([a, b, c, d]);
        let payload_bytes = usize::from(u16::from_le_bytes([low, high]));

        let is_numbered_data = (NUMBERED + FULL..=NUMBERED + LAST).contains(&kind);
        let is_numbered = is_numbered_data || (kind >= LATER && kind & 1 == 1);
        let header_bytes = if is_numbered { NUMBERED_HEADER_BYTES } else { HEADER_BYTES };
        let number = rest.get(HEADER_BYTES..header_bytes)?;
        let payload = rest.get(header_bytes..header_bytes + payload_bytes)?;

        let is_of_this_file = !is_numbered || *number == self.number;
        if !is_of_this_file || stored_checksum != checksum(&[&[kind], number, payload]) {
            return None;
        }
        let kind = if is_numbered_data { kind - NUMBERED } else { kind };
        Some(FragmentHeader { kind, header_bytes, payload_bytes })
    }

    fn read_block(&mut self) -> io::Result<bool> {
        self.block_at += self.block.len() as u64;
        self.block.clear();
        self.at = 0;
        let mut block = (&mut self.file).take(BLOCK_BYTES as u64);
        block.read_to_end(&mut self.block)?;
        Ok(!self.block.is_empty())
    }
}

/// Writer of a log file.
pub(super) struct LogFileWriter<W> {
    file: W,
    /// Position in the current block.
    at: usize,
}

impl<W: Write> LogFileWriter<W> {
    pub(super) fn new(file: W) -> Self {
        Self { file, at: 0 }
    }

    pub(super) fn write(&mut self, record: &[u8]) -> io::Result<()> {
        let mut rest = record;
        let mut is_first = true;
        loop {
            if BLOCK_BYTES - self.at < HEADER_BYTES {
                self.file.write_all(&[0; HEADER_BYTES][..BLOCK_BYTES - self.at])?;
                self.at = 0;
            }

            let (fragment, later) = rest.split_at(rest.len().min(BLOCK_BYTES - self.at - HEADER_BYTES));
            let kind = match (is_first, later.is_empty()) {
                (true, true) => FULL,
                (true, false) => FIRST,
                (false, false) => MIDDLE,
                (false, true) => LAST,
            };

            let length = u16::try_from(fragment.len()).map_err(io::Error::other)?;
            self.file.write_all(&checksum(&[&[kind], fragment]).to_le_bytes())?;
            self.file.write_all(&length.to_le_bytes())?;
            self.file.write_all(&[kind])?;
            self.file.write_all(fragment)?;
            self.at += HEADER_BYTES + fragment.len();

            if later.is_empty() {
                return Ok(());
            }
            rest = later;
            is_first = false;
        }
    }

    pub(super) fn into_inner(self) -> W {
        self.file
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use klamm_base::testing;

    const PAGE_BYTES: usize = 4 << 10;

    fn write(records: &[Vec<u8>]) -> Vec<u8> {
        let mut writer = LogFileWriter::new(Vec::new());
        for record in records {
            writer.write(record).expect("a record");
        }
        writer.into_inner()
    }

    fn read(file: &[u8]) -> Vec<Vec<u8>> {
        read_to_end(file).0
    }

    /// Returns the records, and whether the file is truncated after them.
    fn read_to_end(file: &[u8]) -> (Vec<Vec<u8>>, bool) {
        let (mut reader, mut record, mut records) = (LogFileReader::new(file, 7), Vec::new(), Vec::new());
        while reader.read(&mut record).expect("a file in memory") {
            records.push(record.clone());
        }
        (records, reader.is_cut_off().expect("a file in memory"))
    }

    #[test]
    fn records_of_all_sizes_are_read_back() {
        let mut records = vec![Vec::new(), vec![1], vec![2; 200_000]];
        // The rest of a block has room for less than a header, for one, or for a little more.
        records.extend((0..=2 * HEADER_BYTES).map(|less| vec![3; BLOCK_BYTES - HEADER_BYTES - less]));
        assert_eq!(read(&write(&records)), records);
    }

    #[test]
    fn a_shortened_file_is_told_from_a_damaged_one() {
        let records: Vec<Vec<u8>> = (1..5).map(|at| vec![at; 15_000 * usize::from(at)]).collect();
        let file = write(&records);
        assert_eq!(read_to_end(&file), (records, true));
        for end in (0..file.len()).step_by(997) {
            assert!(read_to_end(&file[..end]).1, "ends at {end}");
            let mut damaged = file.clone();
            damaged[end] ^= 1;
            assert!(!read_to_end(&damaged).1, "damaged at {end}");
        }
        let reserved = [&file[..], &[0; 50_000]].concat();
        assert!(read_to_end(&reserved).1);
    }

    #[test]
    fn a_corrupt_file_ends_at_the_corruption() {
        let random = &mut StdRng::seed_from_u64(testing::seed());
        for _ in 0..200 * testing::times() {
            let records: Vec<Vec<u8>> = (1..9).map(|at| vec![at; random.random_range(0..150_000)]).collect();
            let mut file = write(&records);
            let at = random.random_range(0..file.len());
            match random.random_range(0..3) {
                0 => file.truncate(at),
                1 => file[at] ^= 1 << random.random_range(0..8),
                // A page that never reached the disk.
                _ => file.chunks_mut(PAGE_BYTES).nth(at / PAGE_BYTES).expect("a page").fill(0),
            }
            let found = read(&file);
            assert!(records.starts_with(&found), "changed at {at}");
        }
    }
}
