//! CRC32C, with the widest carry-less multiplication that the processor has.

use crc_fast::{CrcAlgorithm, Digest};

pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Extends the checksum of earlier bytes.
#[expect(clippy::cast_possible_truncation, reason = "the algorithm has 32 bits")]
pub fn crc32c_append(checksum: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, (!checksum).into());
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The library has separate code for short inputs, unaligned starts and remainders.
    #[test]
    fn all_lengths_and_alignments_agree_with_another_implementation() {
        let bytes: Vec<_> =
            (0..20_000_u32).flat_map(|at| at.wrapping_mul(2_654_435_761).to_le_bytes()).collect();
        for (start, length) in (0..2_100)
            .chain([8_191, 65_536, 70_001])
            .flat_map(|length| [0, 1, 21, 63].map(|start| (start, length)))
        {
            let part = &bytes[start..start + length];
            let (head, tail) = part.split_at(length / 3);
            let expected = ::crc32c::crc32c(part);
            assert_eq!([crc32c(part), crc32c_append(crc32c(head), tail)], [expected; 2], "{start}, {length}");
        }
    }
}
