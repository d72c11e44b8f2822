//! Backpressure before a write stall.
//!
//! RocksDB accepts writes at full speed until all memtables are full, and then none until a flush has ended. That flush
//! has two memtables to write, so it takes twice as long. Pauses while the last memtable fills spread the wait over all
//! requests, and keep the flushes short.

use std::time::{Duration, Instant};

use super::options::{MEMTABLE_BYTES, MEMTABLES};

/// Filling a memtable takes this many times as long as the running flush has taken so far.
const SLOWDOWN: f64 = 2.0;
/// Longest pause, so that the writer soon notices a failed flush.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Computes the pauses of the writer.
#[derive(Debug, Default)]
pub(crate) struct Pacer {
    /// Memtables that awaited a flush after the last write, and the start of the running flush.
    backlog: Option<(u64, Instant)>,
}

/// True if writes stall when the active memtable is full, given the number of those that await a flush.
pub(crate) fn is_behind(full_memtables: u64) -> bool {
    full_memtables + 1 >= MEMTABLES.into()
}

impl Pacer {
    /// Returns the pause after a write of `bytes`.
    pub fn pause(&mut self, bytes: usize, full_memtables: u64, now: Instant) -> Duration {
        let running = self.backlog.filter(|(before, _)| *before <= full_memtables);
        let began = running.map_or(now, |(_, began)| began);
        self.backlog = (full_memtables > 0).then_some((full_memtables, began));
        if !is_behind(full_memtables) {
            return Duration::ZERO;
        }
        (now - began).mul_f64(SLOWDOWN * bytes as f64 / MEMTABLE_BYTES as f64).min(PAUSE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pauses after writes of a quarter of a memtable, given their times and backlogs. All in milliseconds.
    fn pauses<const N: usize>(writes: [(u64, u64); N]) -> [u128; N] {
        let (mut pacer, start) = (Pacer::default(), Instant::now());
        writes.map(|(at_ms, full_memtables)| {
            pacer.pause(MEMTABLE_BYTES / 4, full_memtables, start + Duration::from_millis(at_ms)).as_millis()
        })
    }

    #[test]
    fn there_is_no_pause_while_a_memtable_is_spare() {
        assert_eq!(pauses([(0, 0), (10, 1), (5_000, 1), (5_010, 0)]), [0; 4]);
    }

    #[test]
    fn pauses_grow_with_the_running_flush_up_to_a_limit() {
        assert_eq!(pauses([(0, 1), (20, 2), (40, 2), (9_000, 2)]), [0, 10, 20, 100]);
    }

    #[test]
    fn the_end_of_a_flush_resets_the_pauses() {
        assert_eq!(pauses([(0, 1), (100, 2), (150, 1), (170, 2)]), [0, 50, 0, 10]);
        assert_eq!(pauses([(0, 2), (900, 0), (1_000, 1), (1_020, 2)]), [0, 0, 0, 10]);
    }
}
