//! Decides when the store admits records. Deterministic.
//!
//! All commits share one FIFO queue, on whose order transactions and recovery rely. So that votes, metadata and offset
//! commits do not wait there, records wait in front of it:
//!
//! - The queue holds what the writer has lately written in [`QUEUE_TIME`].
//! - RocksDB stalls all writes once its memtables are full, so records never fill the last one. They are slowed down
//!   while it fills, which spreads the wait over all requests, and keeps the flushes short.
//! - An fsync has to write all of the WAL that is still in the page cache. On a slow disk, that part is kept small.

use std::time::{Duration, Instant};

use super::QUEUE_BYTES;
use super::options::{MEMTABLE_BYTES, MEMTABLES};

const QUEUE_TIME: Duration = Duration::from_millis(100);
/// Queue size that is allowed at any write rate, so that producers can share an fsync.
const QUEUE_BYTES_MIN: usize = 1 << 20;
/// Queue size while the last memtable fills. More would bypass the pauses.
const QUEUE_BYTES_BEHIND: usize = 2 << 20;
/// Part of the last memtable that is left to other writes.
const RESERVE_BYTES: usize = 4 << 20;
/// Filling a memtable takes this many times as long as the running flush has taken so far.
const SLOWDOWN: f64 = 2.0;
/// Write time after which earlier writes count half for the rate.
const RATE_WINDOW: Duration = Duration::from_millis(500);
/// Flush time of one memtable above which an fsync of the whole WAL could outlast the quorum's fetch timeout.
const SLOW_FLUSH: Duration = Duration::from_millis(500);
const UNSYNCED_BYTES_SLOW: usize = 1 << 20;
/// Intervals of checks whether a flush has ended: while records wait for it, and otherwise.
const POLL_BEHIND: Duration = Duration::from_millis(2);
const POLL: Duration = Duration::from_millis(20);

/// Fill level of RocksDB's memtables.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Memtables {
    /// Number of those that await a flush.
    pub full: u32,
    pub active_bytes: usize,
}

impl Memtables {
    /// True if writes stall when the active memtable is full.
    pub fn is_behind(self) -> bool {
        self.full + 1 >= MEMTABLES.into()
    }

    /// Bytes after which writes stall.
    fn free_bytes(self) -> usize {
        let count = usize::from(MEMTABLES).saturating_sub(self.full as usize);
        (count * MEMTABLE_BYTES).saturating_sub(self.active_bytes.min(MEMTABLE_BYTES))
    }

    /// True if a write behind `queued` bytes leaves the reserve. A write of any size fills one memtable at most.
    pub fn has_room(self, queued: usize, bytes: usize) -> bool {
        queued + bytes.min(MEMTABLE_BYTES) + RESERVE_BYTES <= self.free_bytes()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Pacer {
    memtables: Memtables,
    /// Start of the running flush.
    flushing_since: Option<Instant>,
    paused_until: Option<Instant>,
    is_slow: bool,
    /// Size and duration of the recent writes.
    written: (usize, Duration),
    unsynced_bytes: usize,
}

impl Pacer {
    /// True if records of this size may enter a queue of `queued` bytes.
    pub fn admits(&self, queued: usize, bytes: usize) -> bool {
        let (written, time) = self.written;
        let is_quick = queued < QUEUE_BYTES_MIN
            || queued as u128 * time.as_nanos() < written as u128 * QUEUE_TIME.as_nanos();
        let unpaced =
            self.memtables.free_bytes().saturating_sub(MEMTABLE_BYTES).clamp(QUEUE_BYTES_BEHIND, QUEUE_BYTES);
        self.paused_until.is_none() && is_quick && queued < unpaced && self.memtables.has_room(queued, bytes)
    }

    /// True if a write of this size has to fsync the WAL, although no commit asks for it.
    pub fn needs_sync(&self, bytes: usize) -> bool {
        self.is_slow && self.unsynced_bytes + bytes >= UNSYNCED_BYTES_SLOW
    }

    pub fn wrote(&mut self, bytes: usize, time: Duration, is_synced: bool) {
        let divisor: u8 = if self.written.1 >= RATE_WINDOW { 2 } else { 1 };
        self.written =
            (self.written.0 / usize::from(divisor) + bytes, self.written.1 / u32::from(divisor) + time);
        self.unsynced_bytes = if is_synced { 0 } else { self.unsynced_bytes.saturating_add(bytes) };
    }

    /// Takes the state of the memtables, to which `bytes` were written since the last call.
    pub fn observe(&mut self, bytes: usize, memtables: Memtables, now: Instant) {
        let flushed = self.memtables.full.saturating_sub(memtables.full);
        let mut began = self.flushing_since.unwrap_or(now);
        if flushed > 0 {
            self.is_slow = (now - began) / flushed > SLOW_FLUSH;
            began = now;
        }
        self.is_slow |= now - began > SLOW_FLUSH * memtables.full.max(1);
        (self.memtables, self.flushing_since) = (memtables, (memtables.full > 0).then_some(began));
        let pause = (now - began).mul_f64(SLOWDOWN * bytes as f64 / MEMTABLE_BYTES as f64);
        let until = self.paused_until.map_or(now, |until| until.max(now)) + pause;
        self.paused_until = (memtables.is_behind() && until > now).then_some(until);
    }

    /// Time of the next [`Self::observe`] if nothing is written; `None` unless a flush runs.
    pub fn next_check(&self, now: Instant) -> Option<Instant> {
        let poll = now + if self.memtables.is_behind() { POLL_BEHIND } else { POLL };
        self.flushing_since.map(|_| self.paused_until.map_or(poll, |until| until.min(poll)))
    }

    /// Start of the flush that holds records back, if one does.
    pub fn behind_since(&self) -> Option<Instant> {
        self.flushing_since.filter(|_| self.memtables.is_behind())
    }

    pub fn is_flushing(&self) -> bool {
        self.flushing_since.is_some()
    }

    pub fn is_slow(&self) -> bool {
        self.is_slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    /// Returns the pauses after writes of a quarter of a memtable, given their times and backlogs. All in milliseconds.
    fn pauses<const N: usize>(writes: [(u64, u32); N]) -> [u128; N] {
        let (mut pacer, start) = (Pacer::default(), Instant::now());
        writes.map(|(at_ms, full)| {
            let now = start + Duration::from_millis(at_ms);
            pacer.observe(MEMTABLE_BYTES / 4, Memtables { full, active_bytes: 0 }, now);
            assert_eq!(pacer.admits(0, 1), pacer.paused_until.is_none());
            pacer.paused_until.map_or(0, |until| (until - now).as_millis())
        })
    }

    #[test]
    fn there_is_no_pause_while_a_memtable_is_spare() {
        assert_eq!(pauses([(0, 0), (10, 1), (5_000, 1), (5_010, 0)]), [0; 4]);
    }

    #[test]
    fn pauses_grow_with_the_running_flush() {
        assert_eq!(pauses([(0, 1), (20, 2), (40, 2), (9_000, 2)]), [0, 10, 20, 4_500]);
    }

    #[test]
    fn the_end_of_a_flush_resets_the_pauses() {
        assert_eq!(pauses([(0, 1), (100, 2), (150, 1), (170, 2)]), [0, 50, 0, 10]);
        assert_eq!(pauses([(0, 2), (900, 0), (1_000, 1), (1_020, 2)]), [0, 0, 0, 10]);
    }

    #[test]
    fn the_queue_follows_the_write_rate() {
        let mut pacer = Pacer::default();
        for (rate, expected) in [(195, 20), (1, 1), (45, 5), (5_000, 32)] {
            (0..30).for_each(|_| pacer.wrote(rate * MB, Duration::from_secs(1), false));
            assert_eq!((0..99).find(|queued| !pacer.admits(queued * MB, MB)), Some(expected), "{rate} MB/s");
        }
    }

    #[test]
    fn records_never_fill_the_last_memtable_however_long_a_flush_takes() {
        for bytes in [10_000, MB, 5 * MB, 13 * MB, 100 * MB] {
            let (mut pacer, mut memtables, now) = (Pacer::default(), Memtables::default(), Instant::now());
            while pacer.admits(0, bytes) {
                memtables.active_bytes += bytes;
                if memtables.active_bytes >= MEMTABLE_BYTES {
                    memtables = Memtables { full: memtables.full + 1, active_bytes: 0 };
                }
                pacer.observe(bytes, memtables, now);
            }
            assert!(memtables.full > 0 && memtables.free_bytes() >= 4 * MB, "{bytes}: {memtables:?}");
        }
    }

    #[test]
    fn only_a_slow_disk_gets_extra_fsyncs() {
        let (mut pacer, start) = (Pacer::default(), Instant::now());
        for (at_ms, full, expected) in [
            (0, 1, false),
            (400, 0, false),
            (500, 1, false),
            (1_100, 1, true),
            (2_000, 0, true),
            (3_000, 2, true),
            (3_900, 0, false),
        ] {
            pacer.observe(0, Memtables { full, active_bytes: 0 }, start + Duration::from_millis(at_ms));
            assert_eq!((pacer.needs_sync(MB), pacer.needs_sync(100)), (expected, false), "at {at_ms} ms");
        }
    }
}
