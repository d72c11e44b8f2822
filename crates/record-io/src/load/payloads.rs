//! Keys and values of generated records.

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{Rng as _, RngExt as _};

/// Keys of the records: numbers below a bound, as text.
#[derive(Clone, Copy, Debug)]
pub enum KeyGenerator {
    None,
    RoundRobin(u64),
    Random(u64),
}

impl KeyGenerator {
    pub(super) fn get(self, number: u64, random: &mut SmallRng) -> Option<Bytes> {
        let key = match self {
            Self::None => return None,
            Self::RoundRobin(range) => number % range,
            Self::Random(range) => random.random_range(0..range),
        };
        Some(key.to_string().into())
    }
}

/// Values of the records.
#[derive(Debug)]
pub enum Payloads {
    /// So many capital letters.
    Random(u32),
    Chosen(Vec<Bytes>),
    Numbers,
}

impl Payloads {
    pub(super) fn get(&self, number: u64, random: &mut SmallRng) -> Bytes {
        match self {
            Self::Random(length) => random_letters(*length as usize, random),
            Self::Chosen(records) => records[random.random_range(0..records.len())].clone(),
            Self::Numbers => number.to_string().into(),
        }
    }
}

/// Scales random bytes to letters. Four letters are a tenth rarer than the others, which does not help compression.
fn random_letters(length: usize, random: &mut SmallRng) -> Bytes {
    let mut letters = vec![0; length];
    random.fill_bytes(&mut letters);
    for letter in &mut letters {
        *letter = b'A' + (u16::from(*letter) * 26).to_be_bytes()[0];
    }
    letters.into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng as _;

    use super::*;

    #[test]
    fn random_payloads_differ_and_have_all_capital_letters() {
        let mut random = SmallRng::seed_from_u64(0);
        let first = Payloads::Random(1_001).get(0, &mut random);
        let second = Payloads::Random(1_001).get(1, &mut random);

        assert_eq!(first.len(), 1_001);
        assert_ne!(first, second);
        assert_eq!(first.into_iter().collect::<BTreeSet<_>>(), (b'A'..=b'Z').collect());
    }
}
