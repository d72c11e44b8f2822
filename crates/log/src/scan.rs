//! Fast path for the validation of a batch's records, in one loop and without an allocation. It handles what
//! producers usually send. [`walk`](super::walk) reads everything else, and says what is wrong.

use std::cell::RefCell;

use klamm_base::varint::from_zigzag;
use klamm_protocol::compression::Compression;
use klamm_protocol::varint::{read_i32, read_i64};

/// Size limit of decompressed records.
const INFLATED_BYTES: usize = 1 << 20;

/// Properties of all records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScannedRecords {
    pub(crate) min_timestamp_delta: i64,
    pub(crate) max_timestamp_delta: i64,
    pub(crate) have_keys: bool,
    /// True if the offsets are consecutive, starting with the batch's.
    pub(crate) is_sequential: bool,
    /// Size of the largest record, without the length before it.
    pub max_bytes: usize,
}

thread_local! {
    static INFLATED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static ZSTD: RefCell<Option<zstd::bulk::Decompressor<'static>>> = const { RefCell::new(None) };
}

/// Parses exactly `count` records. Returns `None` for anything unusual, which may be valid.
pub(crate) fn scan(compression: Compression, body: &[u8], count: i32) -> Option<ScannedRecords> {
    match compression {
        Compression::None => scan_records(body, count),
        Compression::Lz4 => scan_compressed(count, |out| decompress_lz4(body, out)),
        Compression::Zstd => scan_compressed(count, |out| decompress_zstd(body, out)),
        Compression::Gzip | Compression::Snappy => None,
    }
}

/// Scans the records that `inflate` writes to this thread's buffer. `inflate` returns their size.
fn scan_compressed(count: i32, inflate: impl FnOnce(&mut [u8]) -> Option<usize>) -> Option<ScannedRecords> {
    INFLATED.with_borrow_mut(|out| {
        out.resize(INFLATED_BYTES, 0);
        let length = inflate(out)?;
        scan_records(out.get(..length)?, count)
    })
}

/// Beginning of a frame of independent blocks without checksums, for each size of blocks.
const LZ4_FRAMES: [([u8; 7], usize); 4] = [
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82], 64 << 10),
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x50, 0xfb], 256 << 10),
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x60, 0x51], 1 << 20),
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x70, 0x73], 4 << 20),
];

/// Decompresses one of [`LZ4_FRAMES`] into `out`, and returns the size; `None` for anything else.
fn decompress_lz4(body: &[u8], out: &mut [u8]) -> Option<usize> {
    const IS_UNCOMPRESSED: u32 = 1 << 31;

    let (start, mut rest) = body.split_first_chunk()?;
    let (_, block_bytes) = LZ4_FRAMES.iter().find(|(frame, _)| frame == start)?;

    let mut written = 0;
    loop {
        let (length, following) = rest.split_first_chunk()?;
        let length = u32::from_le_bytes(*length);
        if length == 0 {
            return following.is_empty().then_some(written);
        }

        let (block, following) = following.split_at_checked((length & !IS_UNCOMPRESSED) as usize)?;
        let end = out.len().min(written + block_bytes);
        let free_space = out.get_mut(written..end)?;
        let block_length = if length & IS_UNCOMPRESSED == 0 {
            lz4_flex::block::decompress_into(block, free_space).ok()?
        } else {
            free_space.get_mut(..block.len())?.copy_from_slice(block);
            block.len()
        };

        // Some clients stop at an empty block.
        if block_length == 0 {
            return None;
        }
        written += block_length;
        rest = following;
    }
}

/// Decompresses a single frame that all clients can read into `out`, and returns the size. Returns `None` for anything
/// else, which does not mean that it is invalid: this is only the fast path.
fn decompress_zstd(body: &[u8], out: &mut [u8]) -> Option<usize> {
    /// Largest window that clients accept, as an exponent above 1 KB.
    const WINDOW_MAX: u8 = 17;
    const IS_ONE_SEGMENT: u8 = 1 << 5;

    let is_readable = body.get(4)? & IS_ONE_SEGMENT != 0 || body.get(5)? >> 3 <= WINDOW_MAX;
    let is_one_frame = zstd::zstd_safe::find_frame_compressed_size(body) == Ok(body.len());
    if !is_readable || !is_one_frame {
        return None;
    }

    ZSTD.with_borrow_mut(|decompressor| {
        if decompressor.is_none() {
            *decompressor = zstd::bulk::Decompressor::new().ok();
        }
        decompressor.as_mut()?.decompress_to_buffer(body, out).ok()
    })
}

/// Takes a zigzag-encoded number off the front. Nearly all have one or two bytes.
#[inline]
fn take_varlong(bytes: &mut &[u8]) -> Option<i64> {
    let (value, rest) = match **bytes {
        [first @ 0..0x80, ref rest @ ..] => (u64::from(first), rest),
        [first, second @ 0..0x80, ref rest @ ..] => (u64::from(first & 0x7f) | u64::from(second) << 7, rest),
        _ => {
            let (value, used) = read_i64(bytes)?;
            *bytes = bytes.get(used..)?;
            return Some(value);
        }
    };
    *bytes = rest;
    Some(from_zigzag(value))
}

/// Takes a number of at most 32 bits off the front.
#[inline]
fn take_varint(bytes: &mut &[u8]) -> Option<i32> {
    if let [0..0x80, ..] | [_, 0..0x80, ..] = **bytes {
        return i32::try_from(take_varlong(bytes)?).ok();
    }
    let (value, used) = read_i32(bytes)?;
    *bytes = bytes.get(used..)?;
    Some(value)
}

/// Skips bytes with a length prefix. Returns true unless they are null.
#[inline]
fn skip_bytes(bytes: &mut &[u8]) -> Option<bool> {
    let length = take_varint(bytes)?;
    if length == -1 {
        return Some(false);
    }
    *bytes = bytes.get(usize::try_from(length).ok()?..)?;
    Some(true)
}

/// Parses exactly `count` uncompressed records.
fn scan_records(mut rest: &[u8], count: i32) -> Option<ScannedRecords> {
    let mut summary = ScannedRecords {
        min_timestamp_delta: i64::MAX,
        max_timestamp_delta: i64::MIN,
        have_keys: true,
        is_sequential: true,
        max_bytes: 0,
    };

    for index in 0..count {
        let length = usize::try_from(take_varint(&mut rest)?).ok()?;
        let (mut record, next) = rest.split_at_checked(length)?;
        rest = next;

        let _attributes = record.split_off_first()?;
        let timestamp_delta = take_varlong(&mut record)?;
        let offset_delta = take_varint(&mut record)?;
        let has_key = skip_bytes(&mut record)?;
        let _has_value = skip_bytes(&mut record)?;
        let has_headers = *record != [0];
        if has_headers {
            check_headers(record)?;
        }

        summary.have_keys &= has_key;
        summary.min_timestamp_delta = summary.min_timestamp_delta.min(timestamp_delta);
        summary.max_timestamp_delta = summary.max_timestamp_delta.max(timestamp_delta);
        summary.is_sequential &= offset_delta == index;
        summary.max_bytes = summary.max_bytes.max(length);
    }
    rest.is_empty().then_some(summary)
}

/// Checks that the rest of a record consists of valid headers.
fn check_headers(mut record: &[u8]) -> Option<()> {
    let count = take_varint(&mut record)?;
    for _ in 0..usize::try_from(count).ok()? {
        let has_name = skip_bytes(&mut record)?;
        if !has_name {
            return None;
        }
        let _has_value = skip_bytes(&mut record)?;
    }
    record.is_empty().then_some(())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::super::walk::walk;
    use super::*;
    use klamm_base::testing;
    use klamm_protocol::batch::{BatchBuilder, BatchView};

    /// Summary of what [`walk`] says of each record.
    fn walked(compression: Compression, body: &[u8], count: i32) -> Option<ScannedRecords> {
        let mut summary = scan_records(&[], 0)?;
        walk(compression, body, count, |index, facts| {
            summary.min_timestamp_delta = summary.min_timestamp_delta.min(facts.timestamp_delta);
            summary.max_timestamp_delta = summary.max_timestamp_delta.max(facts.timestamp_delta);
            summary.have_keys &= facts.has_key;
            summary.is_sequential &= facts.offset_delta == index;
            summary.max_bytes = summary.max_bytes.max(facts.bytes);
        })
        .ok()?;
        Some(summary)
    }

    fn body(compression: Compression, count: i64, random: &mut StdRng) -> Vec<u8> {
        let mut builder = BatchBuilder::new().compression(compression);
        for at in 0..count {
            let value = vec![7; random.random_range(0..2_000)];
            let key = random.random_bool(0.8).then_some(&value[..value.len() / 9]);
            let headers: &[(&str, Option<&[u8]>)] =
                if random.random_bool(0.2) { &[("h", None), ("i", Some(b"x"))] } else { &[] };
            let time = at * random.random_range(0..3_i64).pow(18);
            builder = builder.record_with_headers(time, key, Some(&value), headers);
        }
        let batch = BatchView::first(&builder.build()).expect("a batch");
        batch.body().to_vec()
    }

    #[test]
    fn usual_batches_are_recognised() {
        let random = &mut StdRng::seed_from_u64(testing::seed());
        for compression in [Compression::None, Compression::Lz4, Compression::Zstd] {
            for count in [1, 2, 300] {
                let body = body(compression, count.into(), random);
                let found = scan(compression, &body, count);
                assert!(found.is_some(), "{compression:?}, {count} records");
                assert_eq!(found, walked(compression, &body, count));
            }
        }
        for (frame, _) in LZ4_FRAMES {
            let empty = [&frame[..], &[0; 4]].concat();
            assert!(walked(Compression::Lz4, &empty, 0).is_some(), "{frame:02x?}");
        }
    }

    /// A changed byte may leave a batch valid, so that only what both find can be compared.
    #[test]
    fn corrupt_batches_are_never_taken_for_valid_ones() {
        let random = &mut StdRng::seed_from_u64(testing::seed());
        for _ in 0..300 * testing::times() {
            let compression = Compression::ALL[random.random_range(0..Compression::ALL.len())];
            let count = random.random_range(1..20);
            let mut body = body(compression, count.into(), random);
            for _ in 0..10 {
                let at = random.random_range(0..body.len().min(300));
                body[at] = if random.random_bool(0.5) { random.random() } else { body[at].wrapping_add(1) };
                let found = scan(compression, &body, count);
                assert!(found.is_none() || found == walked(compression, &body, count), "{compression:?}");
                let cut = &body[..random.random_range(0..body.len())];
                let found = scan(compression, cut, count);
                assert!(found.is_none() || found == walked(compression, cut, count), "{compression:?}");
            }
        }
    }
}
