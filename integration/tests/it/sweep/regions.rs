//! Finds the regions of the files in a data directory, and a bit in each.
//!
//! The layouts are those of RocksDB's `db/log_format.h`, `db/blob/blob_log_format.h` and `table/format.cc`.

use std::fs;
use std::ops::Range;
use std::path::Path;

use super::node::files;

/// Name of a flip in the middle of what the WAL holds.
pub const WAL_VALUE: &str = "WAL, middle record, value, bit 0";

/// A bit to flip.
#[derive(Clone, Debug)]
pub struct Flip {
    /// Path within the data directory.
    pub file: String,
    /// Type of the file.
    pub kind: String,
    /// Record or block within the file.
    pub part: String,
    /// Field of that part.
    pub field: String,
    at: usize,
    bit: u8,
}

impl Flip {
    /// Flips the bit. A second call undoes that.
    pub fn apply(&self, data: &Path) {
        let path = data.join(&self.file);
        let mut bytes = fs::read(&path).expect("the file exists");
        bytes[self.at] ^= 1 << self.bit;
        fs::write(path, bytes).expect("the file can be written");
    }

    pub fn name(&self) -> String {
        format!("{}, {}, {}, bit {}", self.kind, self.part, self.field, self.bit)
    }
}

/// Collects the flips of one file.
struct Regions<'a> {
    file: &'a str,
    kind: String,
    bytes: &'a [u8],
    flips: &'a mut Vec<Flip>,
}

const WAL_BLOCK_BYTES: usize = 32 << 10;
const WAL_HEADER_BYTES: usize = 7;
/// Types of WAL records whose header also has the number of the log.
const RECYCLABLE: [u8; 6] = [5, 6, 7, 8, 11, 131];
/// Types of the last fragment of a record.
const LAST_FRAGMENT: [u8; 2] = [4, 8];
const BLOB_HEADER_BYTES: usize = 30;
const BLOB_RECORD_HEADER_BYTES: usize = 32;
const BLOB_FOOTER_BYTES: usize = 32;
const SST_FOOTER_BYTES: usize = 53;
/// Compression type and checksum behind each block of an SST file.
const SST_TRAILER_BYTES: usize = 5;

/// The first, a middle and the last item.
fn spread<T: Clone>(items: &[T]) -> Vec<(&'static str, T)> {
    let mut places = vec![("first record", 0), ("middle record", items.len() / 2)];
    places.push(("last record", items.len().saturating_sub(1)));
    places.dedup_by_key(|place| place.1);
    places.into_iter().filter_map(|(name, at)| Some((name, items.get(at)?.clone()))).collect()
}

impl Regions<'_> {
    fn add(&mut self, part: &str, field: &str, at: usize, bit: u8) {
        assert!(at < self.bytes.len(), "{} has no {field} of {part} at {at}", self.file);
        let (file, kind) = (self.file.to_owned(), self.kind.clone());
        self.flips.push(Flip { file, kind, part: part.to_owned(), field: field.to_owned(), at, bit });
    }

    /// Adds the lowest bit of fields at these distances from `start`.
    fn fields(&mut self, part: &str, start: usize, fields: &[(&str, usize)]) {
        fields.iter().for_each(|(field, at)| self.add(part, field, start + at, 0));
    }

    /// Reads a little-endian number.
    fn number(&self, at: usize, bytes: usize) -> usize {
        self.bytes[at..at + bytes].iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte))
    }

    fn varint(&self, at: &mut usize) -> usize {
        let length = self.bytes[*at..].iter().position(|byte| *byte < 0x80).expect("a varint ends") + 1;
        *at += length;
        self.bytes[*at - length..*at]
            .iter()
            .rev()
            .fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f))
    }

    /// Start and payload of each physical record of a WAL or MANIFEST.
    fn log_records(&self) -> Vec<(usize, Range<usize>)> {
        let number: String = self.file.chars().filter(char::is_ascii_digit).collect();
        let (mut records, mut at) = (Vec::new(), 0);
        let mut header = WAL_HEADER_BYTES;
        while at + header <= self.bytes.len() && self.bytes[at + 6] != 0 {
            if RECYCLABLE.contains(&self.bytes[at + 6]) {
                header = WAL_HEADER_BYTES + 4;
            }
            if header > WAL_HEADER_BYTES && number.parse() != Ok(self.number(at + WAL_HEADER_BYTES, 4)) {
                break;
            }
            let payload = at + header..at + header + self.number(at + 4, 2);
            records.push((at, payload.clone()));
            at = payload.end;
            if WAL_BLOCK_BYTES - at % WAL_BLOCK_BYTES < header {
                at = at.next_multiple_of(WAL_BLOCK_BYTES);
            }
        }
        records
    }

    fn log(&mut self) {
        let records = self.log_records();
        let mut chosen = spread(&records);
        let fragment = records.iter().find(|(at, _)| LAST_FRAGMENT.contains(&self.bytes[at + 6]));
        chosen.extend(fragment.map(|record| ("last fragment of a record", record.clone())));
        chosen.extend(records.iter().rev().nth(1).map(|record| ("last record but one", record.clone())));
        for (part, (at, payload)) in chosen {
            self.fields(part, at, &[("checksum", 0), ("length", 4)]);
            // A length beyond the end of the file looks like a torn write.
            [6, 7].into_iter().for_each(|bit| self.add(part, "high byte of the length", at + 5, bit));
            [0, 1, 2, 3, 7].into_iter().for_each(|bit| self.add(part, "type", at + 6, bit));
            if payload.start - at > WAL_HEADER_BYTES {
                self.add(part, "log number", at + WAL_HEADER_BYTES, 0);
            }
            // A write batch has a sequence number, a count, a tag and the length of the key before its first key.
            let fields = [("start of the payload", 0), ("key", 14), ("value", payload.len() / 2)];
            let fields: Vec<_> = fields.into_iter().filter(|(_, at)| *at < payload.len()).collect();
            self.fields(part, payload.start, &fields);
        }
    }

    fn blob(&mut self) {
        let header = [("magic", 0), ("version", 4), ("column family", 8), ("flags", 12), ("compression", 13)];
        self.fields("header", 0, &header);
        let footer = self.bytes.len() - BLOB_FOOTER_BYTES;
        self.fields("footer", footer, &[("footer magic", 0), ("count", 4), ("footer checksum", 28)]);
        let (mut records, mut at) = (Vec::new(), BLOB_HEADER_BYTES);
        while at + BLOB_RECORD_HEADER_BYTES <= footer {
            let value = at + BLOB_RECORD_HEADER_BYTES + self.number(at, 8);
            let end = value + self.number(at + 8, 8);
            records.push((at, value..end));
            at = end;
        }
        for (part, (at, value)) in spread(&records) {
            let lengths = [("key length", 0), ("value length", 8), ("high byte of the value length", 15)];
            self.fields(part, at, &lengths);
            self.fields(
                part,
                at,
                &[("header checksum", 24), ("checksum", 28), ("key", value.start - at - 1)],
            );
            // The checksum of a Kafka batch does not cover its first three fields.
            let batch =
                [("base offset", 7), ("batch length", 11), ("leader epoch", 15), ("value", value.len() / 2)];
            self.fields(part, value.start, &batch);
        }
    }

    /// Names and places of the blocks that the metaindex block lists.
    fn meta_blocks(&self, metaindex: &Range<usize>) -> Vec<(String, Range<usize>)> {
        let restarts = self.number(metaindex.end - 4, 2);
        let (mut blocks, mut name, mut at) = (Vec::new(), Vec::new(), metaindex.start);
        while at < metaindex.end - 4 * (restarts + 1) {
            let [shared, unshared, _] = [(); 3].map(|()| self.varint(&mut at));
            name.truncate(shared);
            name.extend(&self.bytes[at..at + unshared]);
            at += unshared;
            let [start, length] = [(); 2].map(|()| self.varint(&mut at));
            blocks.push((String::from_utf8_lossy(&name).into_owned(), start..start + length));
        }
        blocks
    }

    fn sst(&mut self) {
        let footer = self.bytes.len() - SST_FOOTER_BYTES;
        let fields =
            [("checksum type", 0), ("checksum", 5), ("metaindex size", 13), ("version", 41), ("magic", 45)];
        self.fields("footer", footer, &fields);
        let end = footer - SST_TRAILER_BYTES;
        let metaindex = end - self.number(footer + 13, 4)..end;
        let mut blocks = self.meta_blocks(&metaindex);
        assert!(blocks.iter().any(|(name, _)| name == "rocksdb.index"), "{}: {blocks:?}", self.file);
        let data_end = blocks.iter().map(|(_, block)| block.start).min().unwrap_or(0);
        blocks.push(("metaindex".to_owned(), metaindex));
        for (name, block) in blocks {
            self.add("meta block", &name, block.start + block.len() / 2, 0);
            self.add("meta block", &format!("checksum of {name}"), block.end + 1, 0);
        }
        if data_end > 0 {
            self.fields("first data block", 0, &[("key length", 1), ("key", 3)]);
            (1..8).for_each(|eighth| {
                self.add(&format!("{eighth}/8 of the data"), "entry", data_end * eighth / 8, 0)
            });
            let trailer = [("restart count", 0), ("compression", 4), ("block checksum", 5)];
            self.fields("last data block", data_end - SST_TRAILER_BYTES - 4, &trailer);
        }
    }

    fn properties(&mut self) {
        let mut at = 0;
        for line in String::from_utf8_lossy(self.bytes).into_owned().lines() {
            let (key, _) = line.split_once('=').expect("a property");
            self.fields(key, at, &[("key", 0), ("value", key.len() + 1), ("line end", line.len())]);
            self.add(key, "value", at + key.len() + 1, 1);
            at += line.len() + 1;
        }
    }

    /// Every other byte of a small file, and some of a larger one.
    fn unstructured(&mut self) {
        let length = self.bytes.len();
        let step = if length <= 64 { 2 } else { length / 4 };
        for at in (0..length - 1).step_by(step) {
            self.add(&format!("byte {at}"), "content", at, 0);
        }
        self.add("last byte", "end", length - 1, 0);
    }
}

/// True for the files that RocksDB writes and nobody reads.
pub fn is_disposable(file: &str) -> bool {
    file.starts_with("store/LOG") || file == "store/LOCK"
}

/// Flips for the newest file of each type in a data directory. A type that is not known here counts as unstructured.
pub fn flips(data: &Path) -> Vec<Flip> {
    let mut flips: Vec<Flip> = Vec::new();
    for file in files(data).iter().rev().filter(|file| !is_disposable(file)) {
        let name = file.rsplit('/').next().unwrap_or(file);
        let kind = match name.trim_matches(|letter: char| letter.is_ascii_digit() || letter == '-') {
            ".log" => "WAL",
            ".sst" => "SST",
            ".blob" => "blob",
            other => other,
        };
        let bytes = fs::read(data.join(file)).expect("the file exists");
        if bytes.is_empty() || flips.iter().any(|flip| flip.kind == kind) {
            continue;
        }
        let mut regions = Regions { file, kind: kind.to_owned(), bytes: &bytes, flips: &mut flips };
        match kind {
            "WAL" | "MANIFEST" => regions.log(),
            "SST" => regions.sst(),
            "blob" => regions.blob(),
            "meta.properties" => regions.properties(),
            _ => regions.unstructured(),
        }
    }
    for kind in ["WAL", "SST", "blob", "MANIFEST", "CURRENT", "OPTIONS", "meta.properties"] {
        assert!(flips.iter().any(|flip| flip.kind == kind), "there is no {kind} file: {:?}", files(data));
    }
    flips
}
