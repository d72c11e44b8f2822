//! Derives the CRC32C of an extent from the CRCs that its record batches carry, without reading their records again.
//!
//! The result therefore describes the bytes that were validated. If they change on their way to a blob file, it differs from
//! the checksum in that file, and the extent is never indexed.

/// Layout of a record batch of format v2. Its CRC covers everything after the CRC.
const LENGTH_AT: usize = 8;
const LENGTH_PREFIX_BYTES: usize = 12;
const MAGIC_AT: usize = 16;
const MAGIC_V2: u8 = 2;
const CRC_AT: usize = 17;
const COVERED_AT: usize = 21;

/// Reading a smaller batch costs less than combining its CRC.
const COMBINED_BYTES_MIN: usize = 2 << 10;

/// The polynomial of CRC32C. Like all polynomials here, it has the coefficient of x⁰ in its highest bit.
const POLYNOMIAL: u32 = 0x82f6_3b78;
const ONE: u32 = 1 << 31;
const X_TO_THE_8: u32 = ONE >> 8;

/// `POWERS[place][digit]` appends `digit × 256^place` bytes to a CRC.
static POWERS: [[u32; 256]; 4] = powers();

/// Continues `crc` over record batches whose own CRCs are correct. Bytes that are not such batches are read.
pub(crate) fn over_batches(mut crc: u32, batches: &[u8]) -> u32 {
    let mut unread_from = 0;
    let mut position = 0;
    while let Some(batch) = first_batch(&batches[position..]) {
        if batch.len() >= COMBINED_BYTES_MIN {
            let stated = [batch[CRC_AT], batch[CRC_AT + 1], batch[CRC_AT + 2], batch[CRC_AT + 3]];
            crc = crc32c::crc32c_append(crc, &batches[unread_from..position + COVERED_AT]);
            crc = combine(crc, u32::from_be_bytes(stated), batch.len() - COVERED_AT);
            unread_from = position + batch.len();
        }
        position += batch.len();
    }

    crc32c::crc32c_append(crc, &batches[unread_from..])
}

fn first_batch(bytes: &[u8]) -> Option<&[u8]> {
    let length = u32::from_be_bytes(*bytes.get(LENGTH_AT..)?.first_chunk()?);
    let batch = bytes.get(..LENGTH_PREFIX_BYTES + length as usize)?;
    (batch.get(MAGIC_AT) == Some(&MAGIC_V2)).then_some(batch)
}

/// Returns the CRC of two adjacent pieces. `crc32c::crc32c_combine` takes longer than reading a megabyte.
fn combine(first: u32, second: u32, second_bytes: usize) -> u32 {
    debug_assert!(u32::try_from(second_bytes).is_ok(), "the length of a batch has four bytes");

    let mut shifted = first;
    for (powers, digit) in POWERS.iter().zip(second_bytes.to_le_bytes()) {
        if digit != 0 {
            shifted = multiply(shifted, powers[usize::from(digit)]);
        }
    }
    shifted ^ second
}

/// Multiplies two polynomials modulo [`POLYNOMIAL`].
const fn multiply(mut left: u32, mut right: u32) -> u32 {
    let mut product = 0;
    while left != 0 {
        product ^= right * (left >> 31);
        left <<= 1;
        right = (right >> 1) ^ (POLYNOMIAL * (right & 1));
    }
    product
}

const fn powers() -> [[u32; 256]; 4] {
    let mut table = [[ONE; 256]; 4];
    let mut step = X_TO_THE_8;
    let mut place = 0;
    while place < table.len() {
        let mut digit = 1;
        while digit < 256 {
            table[place][digit] = multiply(table[place][digit - 1], step);
            digit += 1;
        }
        step = multiply(table[place][255], step);
        place += 1;
    }
    table
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn batch(random: &mut StdRng, bytes: usize) -> Vec<u8> {
        let mut batch = vec![0; bytes];
        random.fill(&mut batch[..bytes.min(100_000)]);

        let length = u32::try_from(bytes - LENGTH_PREFIX_BYTES).expect("a small batch");
        batch[LENGTH_AT..LENGTH_PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
        batch[MAGIC_AT] = MAGIC_V2;
        let crc = crc32c::crc32c(&batch[COVERED_AT..]);
        batch[CRC_AT..COVERED_AT].copy_from_slice(&crc.to_be_bytes());
        batch
    }

    #[test]
    fn the_result_is_the_crc_of_all_bytes() {
        let mut random = StdRng::seed_from_u64(1);
        let layouts: [&[usize]; 6] = [
            &[],
            &[61],
            &[2_047, 2_048, 2_049],
            &[16_384, 170, 170, 65_536 + COVERED_AT, 170],
            &[1_048_588],
            &[17_000_000, 3_000],
        ];
        for sizes in layouts {
            let batches: Vec<u8> = sizes.iter().flat_map(|bytes| batch(&mut random, *bytes)).collect();
            let start = random.random();
            assert_eq!(over_batches(start, &batches), crc32c::crc32c_append(start, &batches), "{sizes:?}");
        }
    }

    #[test]
    fn truncated_batches_and_other_bytes_are_read() {
        let mut random = StdRng::seed_from_u64(2);
        let batches = [batch(&mut random, 2_100), batch(&mut random, 2_200)].concat();
        for at in 0..batches.len() {
            for bytes in [&batches[..at], &batches[at..]] {
                assert_eq!(over_batches(0, bytes), crc32c::crc32c(bytes), "{at}");
            }
        }
    }

    #[test]
    fn records_that_changed_after_their_validation_do_not_match() {
        let mut bytes = batch(&mut StdRng::seed_from_u64(3), 16_384);
        let validated = crc32c::crc32c(&bytes);

        bytes[9_000] ^= 1;
        assert_eq!(over_batches(0, &bytes), validated);
    }
}
