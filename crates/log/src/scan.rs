//! A quick look at the records of a batch, in one loop and without an allocation. It knows what producers
//! usually send. [`walk`](super::walk) reads everything else, and says what is wrong.

use std::cell::RefCell;

use klamm_protocol::compression::Compression;
use klamm_protocol::varint::{read_i32, read_i64};

/// Size limit of decompressed records.
const INFLATED_BYTES: usize = 1 << 20;

/// Properties of all records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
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
pub(crate) fn scan(compression: Compression, body: &[u8], count: i32) -> Option<Summary> {
    match compression {
        Compression::None => records(body, count),
        Compression::Lz4 => inflated(count, |out| lz4(body, out)),
        Compression::Zstd => inflated(count, |out| zstd(body, out)),
        Compression::Gzip | Compression::Snappy => None,
    }
}

fn inflated(count: i32, inflate: impl FnOnce(&mut [u8]) -> Option<usize>) -> Option<Summary> {
    INFLATED.with_borrow_mut(|out| {
        out.resize(INFLATED_BYTES, 0);
        let length = inflate(out)?;
        records(out.get(..length)?, count)
    })
}

/// Beginning of a frame of independent blocks without checksums, for each size of blocks.
const LZ4_FRAMES: [([u8; 7], usize); 4] = [
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82], 64 << 10),
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x50, 0xfb], 256 << 10),
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x60, 0x51], 1 << 20),
    ([0x04, 0x22, 0x4d, 0x18, 0x60, 0x70, 0x73], 4 << 20),
];

fn lz4(body: &[u8], out: &mut [u8]) -> Option<usize> {
    const IS_UNCOMPRESSED: u32 = 1 << 31;
    let (start, mut rest) = body.split_first_chunk()?;
    let (_, block_bytes) = LZ4_FRAMES.iter().find(|(frame, _)| frame == start)?;
    let mut at = 0;
    loop {
        let (length, behind) = rest.split_first_chunk()?;
        let length = u32::from_le_bytes(*length);
        if length == 0 {
            return behind.is_empty().then_some(at);
        }
        let (block, behind) = behind.split_at_checked((length & !IS_UNCOMPRESSED) as usize)?;
        let end = out.len().min(at + block_bytes);
        let room = out.get_mut(at..end)?;
        let inflated = if length & IS_UNCOMPRESSED == 0 {
            lz4_flex::block::decompress_into(block, room).ok()?
        } else {
            room.get_mut(..block.len())?.copy_from_slice(block);
            block.len()
        };
        // Some clients stop at an empty block.
        at += (inflated > 0).then_some(inflated)?;
        rest = behind;
    }
}

fn zstd(body: &[u8], out: &mut [u8]) -> Option<usize> {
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

/// Takes a number off the front. Nearly all have one or two bytes.
#[inline]
fn number(bytes: &mut &[u8]) -> Option<i64> {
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
    Some((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
}

/// Takes a number of at most 32 bits off the front.
#[inline]
fn small(bytes: &mut &[u8]) -> Option<i32> {
    if let [0..0x80, ..] | [_, 0..0x80, ..] = **bytes {
        return i32::try_from(number(bytes)?).ok();
    }
    let (value, used) = read_i32(bytes)?;
    *bytes = bytes.get(used..)?;
    Some(value)
}

/// Skips bytes with a length prefix. Returns true unless they are null.
#[inline]
fn skip(bytes: &mut &[u8]) -> Option<bool> {
    let length = small(bytes)?;
    if length == -1 {
        return Some(false);
    }
    *bytes = bytes.get(usize::try_from(length).ok()?..)?;
    Some(true)
}

fn records(mut rest: &[u8], count: i32) -> Option<Summary> {
    let mut summary = Summary {
        min_timestamp_delta: i64::MAX,
        max_timestamp_delta: i64::MIN,
        have_keys: true,
        is_sequential: true,
        max_bytes: 0,
    };
    for index in 0..count {
        let length = usize::try_from(small(&mut rest)?).ok()?;
        let (mut record, next) = rest.split_at_checked(length)?;
        rest = next;
        record.split_off_first()?;
        let timestamp_delta = number(&mut record)?;
        let offset_delta = small(&mut record)?;
        summary.have_keys &= skip(&mut record)?;
        skip(&mut record)?;
        if *record != [0] {
            headers(record)?;
        }
        summary.min_timestamp_delta = summary.min_timestamp_delta.min(timestamp_delta);
        summary.max_timestamp_delta = summary.max_timestamp_delta.max(timestamp_delta);
        summary.is_sequential &= offset_delta == index;
        summary.max_bytes = summary.max_bytes.max(length);
    }
    rest.is_empty().then_some(summary)
}

fn headers(mut record: &[u8]) -> Option<()> {
    let count = small(&mut record)?;
    for _ in 0..usize::try_from(count).ok()? {
        skip(&mut record)?.then_some(())?;
        skip(&mut record)?;
    }
    record.is_empty().then_some(())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng as _, SeedableRng as _};

    use super::super::walk::walk;
    use super::*;
    use klamm_base::testing;
    use klamm_protocol::batch::{BatchBuilder, BatchView};

    /// Summary of what [`walk`] says of each record.
    fn walked(compression: Compression, body: &[u8], count: i32) -> Option<Summary> {
        let mut summary = records(&[], 0)?;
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
