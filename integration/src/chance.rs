//! Random choices of the tests, and their seeds.

use std::time::{SystemTime, UNIX_EPOCH};

/// Seed in `make test`. It is fixed, so that a new failure is caused by the tested change.
const SEED: u64 = 20_430;

/// Xorshift generator.
#[derive(Debug)]
pub struct Random(u64);

impl Random {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15).max(1))
    }

    /// Returns a number below `bound`.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    pub fn one_in(&mut self, odds: u64) -> bool {
        self.below(odds) == 0
    }

    /// Returns one of the items; `None` if there are none.
    pub fn choose<T>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        self.shuffled(items).pop()
    }

    /// # Panics
    /// If there are no items.
    pub fn pick<T>(&mut self, items: impl IntoIterator<Item = T>) -> T {
        self.choose(items).expect("something to choose from")
    }

    pub fn shuffled<T>(&mut self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut items: Vec<T> = items.into_iter().collect();
        items.sort_by_cached_key(|_| self.below(u64::MAX));
        items
    }
}

/// Reads a number from an environment variable.
#[must_use]
pub fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Returns `KLAMM_SEED` if it is set, else the fixed seed of `make test`, or a new one if the environment variable `more`
/// is set, which asks for a longer run. Prints the seed to stderr directly, as the test runner hides the output of
/// passing tests.
#[must_use]
pub fn seed(more: &str) -> u64 {
    let clock = || SystemTime::now().duration_since(UNIX_EPOCH).map_or(SEED, |now| now.as_secs());
    let usual = || if variable(more).is_some() { clock() } else { SEED };
    let seed = variable("KLAMM_SEED").unwrap_or_else(usual).max(1);
    crate::report(&format!("KLAMM_SEED={seed}"));
    seed
}
