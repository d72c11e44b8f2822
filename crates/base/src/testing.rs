//! Helpers for tests of several modules.

use std::env;
use std::str::FromStr;
use std::sync::OnceLock;
use std::time::Duration;

use proptest::test_runner::{Config, RngSeed};

/// Default seed of random tests.
const SEED: u64 = 4_300_711;
/// Timeout for events on a busy machine; only failing tests wait so long.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// Time limit for shrinking a failing case.
const SHRINK_TIME_MS_MAX: u32 = 120_000;

/// Configuration of a property test with this number of cases.
///
/// `make test` checks whether a change breaks something, so each run uses the same cases: a failure is due to the
/// current change, not to an older one. `make properties` searches for new cases: it sets `KLAMM_PROPERTY_TIMES=N`,
/// and each test plays N times as many cases with a new seed. The seed is printed, and `KLAMM_SEED` repeats it. A
/// failing case is added as a separate test beside the property, so no regression files are written.
pub fn properties(cases: u32) -> Config {
    Config {
        cases: cases.saturating_mul(times()),
        rng_seed: RngSeed::Fixed(seed()),
        failure_persistence: None,
        max_shrink_time: SHRINK_TIME_MS_MAX,
        max_shrink_iters: 100_000,
        ..Config::default()
    }
}

/// Factor by which seeded tests play more cases than in `make test`.
pub fn times() -> u32 {
    variable("KLAMM_PROPERTY_TIMES").unwrap_or(1)
}

/// Seed of random tests, see [`properties`]. Printed, so that a failure can be repeated.
pub fn seed() -> u64 {
    static FRESH: OnceLock<u64> = OnceLock::new();
    let is_long = variable::<u32>("KLAMM_PROPERTY_TIMES").is_some();
    let usual = || if is_long { *FRESH.get_or_init(rand::random) } else { SEED };
    let seed = variable("KLAMM_SEED").unwrap_or_else(usual);
    eprintln!("KLAMM_SEED={seed}");
    seed
}

/// Returns when all other tasks of a current-thread runtime wait and no `spawn_blocking` call runs. It does not wait for
/// sockets or other threads.
pub async fn settle() {
    // A paused runtime advances its timers only when it is idle.
    tokio::time::pause();
    tokio::time::sleep(Duration::from_millis(1)).await;
    tokio::time::resume();
}

fn variable<T: FromStr>(name: &str) -> Option<T> {
    env::var(name).ok()?.parse().ok()
}
