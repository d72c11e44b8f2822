//! Decides when the store admits records. Deterministic.
//!
//! All commits share one FIFO queue, on whose order transactions and recovery rely. So that votes, metadata and offset
//! commits do not wait there, records wait in front of it:
//!
//! - The queue holds what the writer has lately written in [`QUEUE_TIME`].
//! - The backlog of memtables that await a flush may grow with the load, up to the memory budget. On a slow disk the load
//!   cannot be high, so the backlog stays short.
//! - RocksDB stalls all writes once its memtables are full, so records never fill the last one. They are slowed down
//!   from half of the limit on, which spreads the wait over all requests.
//! - An fsync has to write all of the WAL that is still in the page cache. On a slow disk, that part is kept small.
//!
//! Up to three flushes run at once. Their backlog holds at most two seconds of the recent load, and a sixteenth of the
//! free disk space. In a cluster it holds half a second, because a vote's fsync writes the WAL of the whole backlog.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::QUEUE_BYTES;
use super::memtable_size::MemtableLimits;
use super::options::{MEMTABLE_BYTES, MEMTABLES};

const QUEUE_TIME: Duration = Duration::from_millis(100);
/// Queue size that is allowed at any write rate, so that producers can share an fsync.
const QUEUE_BYTES_MIN: usize = 1 << 20;
/// Queue size while records are slowed down. More would bypass the pauses.
const QUEUE_BYTES_BEHIND: usize = 2 << 20;
/// Part of the last memtable that is left to other writes.
const RESERVE_BYTES: usize = 4 << 20;
/// Write time after which earlier writes count half for the rate.
const RATE_WINDOW: Duration = Duration::from_millis(500);
/// Flush time of one memtable above which an fsync of the whole WAL could outlast the quorum's fetch timeout.
const SLOW_FLUSH: Duration = Duration::from_millis(500);
/// Flush time of one memtable above which only one is flushed at a time. Sharing the disk would only delay its end, until the
/// disk counts as stalled.
const SERIAL_FLUSH: Duration = Duration::from_secs(4);
const UNSYNCED_BYTES_SLOW: usize = 1 << 20;
/// Time constant of the moving average of the load.
const LOAD_WINDOW: Duration = Duration::from_secs(4);
/// The backlog holds the load of this time. An fsync may have to write as much of the WAL, which in a cluster must take far
/// less than the quorum's fetch timeout.
const BACKLOG_ALONE: Duration = Duration::from_secs(2);
const BACKLOG_IN_CLUSTER: Duration = Duration::from_millis(500);
/// Intervals of checks whether a flush has ended: while records wait for it, and otherwise.
const POLL_BEHIND: Duration = Duration::from_millis(2);
const POLL: Duration = Duration::from_millis(20);

/// Fill level of RocksDB's memtables.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemtableUsage {
    /// Number of those that await a flush.
    pub full: u32,
    pub active_bytes: usize,
    /// Size at which one is full.
    pub bytes_each: usize,
    /// Number of those that records may use, including the active one.
    pub limit: u32,
}

impl Default for MemtableUsage {
    fn default() -> Self {
        Self { full: 0, active_bytes: 0, bytes_each: MEMTABLE_BYTES, limit: MEMTABLES }
    }
}

/// Number of memtables of the usual size that fit into this size, and at least the minimum.
pub(crate) fn memtables_in(bytes: u64) -> u32 {
    u32::try_from(bytes / MEMTABLE_BYTES as u64).unwrap_or(u32::MAX).max(MEMTABLES)
}

/// Number of memtables of `bytes_each` that take the memory of `count` usual ones, and at least the minimum.
pub(crate) fn resized_count(count: u32, bytes_each: usize) -> u32 {
    u32::try_from(count as usize * MEMTABLE_BYTES / bytes_each).unwrap_or(count).max(MEMTABLES)
}

/// Size that a disk flushes in [`SLOW_FLUSH`], if it has taken `flush_time` for `bytes`.
fn quick_flush_bytes(bytes: usize, flush_time: Duration) -> usize {
    let flush_ms = usize::try_from(flush_time.as_millis()).unwrap_or(usize::MAX).max(1);
    let slow_ms = usize::try_from(SLOW_FLUSH.as_millis()).unwrap_or(0);
    bytes / flush_ms * slow_ms
}

impl MemtableUsage {
    /// True if at least half of them await a flush.
    pub fn is_behind(self) -> bool {
        2 * self.full >= self.limit
    }

    /// Bytes that can be written until all allowed memtables are full.
    fn free_bytes(self) -> usize {
        let count = self.limit.saturating_sub(self.full) as usize;
        (count * self.bytes_each).saturating_sub(self.active_bytes.min(self.bytes_each))
    }

    /// True if a write behind `queued` bytes leaves the reserve. A write of any size fills one memtable at most.
    pub fn has_space(self, queued: usize, bytes: usize) -> bool {
        queued + bytes.min(self.bytes_each) + RESERVE_BYTES <= self.free_bytes()
    }
}

/// Memtable that awaits a flush.
#[derive(Clone, Copy, Debug)]
struct FullMemtable {
    full_since: Instant,
    /// Its size, which later memtables need not have.
    bytes: usize,
    /// Largest number of full memtables since then.
    longest_backlog: u32,
    /// False if it is flushed early, because of its age.
    is_filled: bool,
}

/// Total size and duration of the recent writes, whose ratio is the write rate.
#[derive(Debug, Default)]
struct RecentWrites {
    bytes: usize,
    duration: Duration,
}

/// Holds records back while the writer or the flushes are behind.
#[derive(Debug, Default)]
pub(crate) struct WriteThrottle {
    memtables: MemtableUsage,
    /// Size of the active memtable: the present one, or more if it was filled further before that was lowered.
    active_size: usize,
    /// Start of the running flush.
    flushing_since: Option<Instant>,
    paused_until: Option<Instant>,
    /// Memtables that await a flush, oldest first.
    waiting: VecDeque<FullMemtable>,
    /// Time that the disk has lately taken for one memtable.
    flush_time: Duration,
    /// Size that the disk flushes without counting as slow, judged by the last memtable that was filled.
    quick_flush_bytes: Option<usize>,
    is_slow: bool,
    recent_writes: RecentWrites,
    unsynced_bytes: usize,
    /// Upper bound of [`Self::limit`], in memtables of the usual size.
    budget: u32,
    /// Its lower bound. It falls only as flushes end, since a pause of the disk also lowers the load.
    floor: u32,
    /// Written bytes, decayed exponentially with [`LOAD_WINDOW`] until `observed_at`.
    load: f64,
    /// Time of the last [`Self::observe`].
    observed_at: Option<Instant>,
}

impl WriteThrottle {
    /// True if records of this size may enter a queue of `queued` bytes.
    pub fn admits(&self, queued: usize, bytes: usize) -> bool {
        let RecentWrites { bytes: written, duration } = self.recent_writes;
        let drains_in_time = queued < QUEUE_BYTES_MIN
            || queued as u128 * duration.as_nanos() < written as u128 * QUEUE_TIME.as_nanos();

        // The second half of the memtables is filled with pauses, which a long queue would bypass.
        let throttled_bytes = (self.memtables.limit / 2) as usize * self.memtables.bytes_each;
        let queue_bytes_max = self
            .memtables
            .free_bytes()
            .saturating_sub(throttled_bytes)
            .clamp(QUEUE_BYTES_BEHIND, QUEUE_BYTES);

        self.paused_until.is_none()
            && drains_in_time
            && queued < queue_bytes_max
            && self.memtables.has_space(queued, bytes)
    }

    /// True if a write of this size has to fsync the WAL, although no commit asks for it.
    pub fn needs_sync(&self, bytes: usize) -> bool {
        self.is_slow && self.unsynced_bytes + bytes >= UNSYNCED_BYTES_SLOW
    }

    pub fn record_write(&mut self, bytes: usize, duration: Duration, is_synced: bool) {
        // Halving both sums keeps the rate, and gives older writes less weight.
        if self.recent_writes.duration >= RATE_WINDOW {
            self.recent_writes.bytes /= 2;
            self.recent_writes.duration /= 2;
        }
        self.recent_writes.bytes += bytes;
        self.recent_writes.duration += duration;

        self.unsynced_bytes = if is_synced { 0 } else { self.unsynced_bytes.saturating_add(bytes) };
    }

    /// Takes the state of the memtables, to which `bytes` were written since the last call.
    pub fn observe(&mut self, bytes: usize, memtables: MemtableUsage, now: Instant) {
        let flush_began = self.track_flushes(bytes, memtables, now);

        let last_observed_at = self.observed_at.unwrap_or(now);
        let decay = (-(now - last_observed_at).div_duration_f64(LOAD_WINDOW)).exp();
        self.load = self.load * decay + bytes as f64;
        self.observed_at = Some(now);

        // At this pace, filling the free space takes as long as the running flush has taken so far.
        let pause =
            (now - flush_began).mul_f64(bytes as f64 / memtables.free_bytes().max(RESERVE_BYTES) as f64);
        let until = self.paused_until.unwrap_or(last_observed_at) + pause;
        self.paused_until = (memtables.is_behind() && until > now).then_some(until);
    }

    /// Stores the fill level, and estimates the speed of the disk from the flushes that have ended. Returns the start of
    /// the running flush.
    fn track_flushes(&mut self, written_bytes: usize, memtables: MemtableUsage, now: Instant) -> Instant {
        debug_assert_eq!(self.waiting.len(), self.memtables.full as usize, "a full memtable is not tracked");
        let flushed = self.memtables.full.saturating_sub(memtables.full);
        let mut flush_began = self.flushing_since.unwrap_or(now);

        // Concurrent flushes end close together, so the time between two ends says nothing about the disk.
        if let Some(last_flushed) = self.waiting.drain(..flushed as usize).next_back() {
            self.flush_time = (now - last_flushed.full_since) / last_flushed.longest_backlog;
            self.is_slow = self.flush_time > SLOW_FLUSH;
            if last_flushed.is_filled {
                self.quick_flush_bytes = Some(quick_flush_bytes(last_flushed.bytes, self.flush_time));
            }
            flush_began = now;
        }
        self.is_slow |= now - flush_began > SLOW_FLUSH * memtables.full.max(1);

        let bytes = self.active_size.max(memtables.bytes_each);
        let is_filled = self.memtables.active_bytes + written_bytes >= bytes / 4 * 3;
        let newly_full = FullMemtable { full_since: now, bytes, longest_backlog: 1, is_filled };
        self.waiting.resize(memtables.full as usize, newly_full);
        self.active_size = memtables.active_bytes.clamp(memtables.bytes_each, bytes);
        for memtable in &mut self.waiting {
            memtable.longest_backlog = memtable.longest_backlog.max(memtables.full);
        }

        self.floor = memtables.limit.saturating_sub(flushed.div_ceil(2));
        self.memtables = memtables;
        self.flushing_since = (memtables.full > 0).then_some(flush_began);
        flush_began
    }

    pub fn set_budget(&mut self, memtables: u32) {
        self.budget = memtables;
    }

    /// Number of memtables that the recent load justifies.
    pub fn limit(&self, is_clustered: bool) -> u32 {
        if self.flush_time > SERIAL_FLUSH {
            return 2;
        }

        let backlog_time = if is_clustered { BACKLOG_IN_CLUSTER } else { BACKLOG_ALONE };
        let bytes_each = self.memtables.bytes_each;
        let count_for_load = self.load * backlog_time.div_duration_f64(LOAD_WINDOW) / bytes_each as f64;

        // Memtables of an earlier, larger size take their memory until they are flushed.
        let sizes = self.waiting.iter().map(|memtable| memtable.bytes);
        let largest = sizes.fold(self.active_size.max(bytes_each), usize::max);
        (MEMTABLES..=resized_count(self.budget, largest))
            .rfind(|count| *count <= self.floor || f64::from(*count) <= count_for_load)
            .unwrap_or(MEMTABLES)
    }

    pub fn memtable_limits(&self) -> MemtableLimits {
        let quick_flush_bytes = if self.is_slow { Some(0) } else { self.quick_flush_bytes };
        MemtableLimits { budget_bytes: self.budget as usize * MEMTABLE_BYTES, quick_flush_bytes }
    }

    /// Time of the next [`Self::observe`] if nothing is written; `None` unless a flush runs.
    pub fn next_check(&self, now: Instant) -> Option<Instant> {
        if !self.is_flushing() {
            return None;
        }

        let next_poll = now + if self.memtables.is_behind() { POLL_BEHIND } else { POLL };
        Some(self.paused_until.map_or(next_poll, |until| until.min(next_poll)))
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
        let (mut throttle, start) = (WriteThrottle::default(), Instant::now());
        writes.map(|(at_ms, full)| {
            let now = start + Duration::from_millis(at_ms);
            throttle.observe(MEMTABLE_BYTES / 4, MemtableUsage { full, ..MemtableUsage::default() }, now);
            assert_eq!(throttle.admits(0, 1), throttle.paused_until.is_none());
            throttle.paused_until.map_or(0, |until| (until - now).as_millis())
        })
    }

    #[test]
    fn there_is_no_pause_while_a_memtable_is_spare() {
        assert_eq!(pauses([(0, 0), (10, 1), (5_000, 1), (5_010, 0)]), [0; 4]);
    }

    #[test]
    fn pauses_grow_with_the_running_flush() {
        assert_eq!(
            pauses([(0, 1), (40, 1), (40, 2), (48, 2), (8_000, 2), (8_000, 2)]),
            [0, 0, 10, 14, 0, 2_000]
        );
    }

    #[test]
    fn the_end_of_a_flush_resets_the_pauses() {
        assert_eq!(pauses([(0, 1), (200, 1), (200, 2), (210, 1), (250, 1), (250, 2)]), [0, 0, 50, 0, 0, 10]);
        assert_eq!(pauses([(0, 2), (900, 0), (1_000, 1), (1_040, 1), (1_040, 2)]), [0, 0, 0, 0, 10]);
    }

    #[test]
    fn the_queue_follows_the_write_rate() {
        let mut throttle = WriteThrottle::default();
        for (rate, expected) in [(195, 20), (1, 1), (45, 5), (5_000, 32)] {
            (0..30).for_each(|_| throttle.record_write(rate * MB, Duration::from_secs(1), false));
            assert_eq!(
                (0..99).find(|queued| !throttle.admits(queued * MB, MB)),
                Some(expected),
                "{rate} MB/s"
            );
        }
    }

    #[test]
    fn records_never_fill_the_last_memtable_however_long_a_flush_takes() {
        let sizes = [10_000, MB, 5 * MB, 13 * MB, 100 * MB];
        let shapes = [(3, MEMTABLE_BYTES), (4, MEMTABLE_BYTES), (8, MEMTABLE_BYTES), (3, 42 * MB)];
        for (bytes, (limit, bytes_each)) in
            shapes.into_iter().flat_map(|shape| sizes.map(|bytes| (bytes, shape)))
        {
            let mut throttle = WriteThrottle::default();
            let mut memtables = MemtableUsage { bytes_each, ..MemtableUsage::default() };
            let now = Instant::now();
            while throttle.admits(0, bytes) {
                memtables.active_bytes += bytes;
                if memtables.active_bytes >= bytes_each {
                    memtables =
                        MemtableUsage { full: memtables.full + 1, active_bytes: 0, bytes_each, limit };
                }
                throttle.observe(bytes, memtables, now);
            }
            assert!(memtables.full > 0 && memtables.free_bytes() >= 4 * MB, "{bytes}: {memtables:?}");
        }
    }

    #[test]
    fn the_backlog_follows_the_load_within_the_budget() {
        let (mut throttle, mut now) = (WriteThrottle::default(), Instant::now());
        throttle.set_budget(memtables_in(128 << 20));
        for (rate, expected) in [(10, [3, 3]), (50, [6, 3]), (170, [8, 5]), (2_000, [8, 8]), (0, [3, 3])] {
            for _ in 0..300 {
                now += Duration::from_millis(100);
                throttle.observe(rate * MB / 10, MemtableUsage::default(), now);
            }
            assert_eq!(
                [false, true].map(|is_clustered| throttle.limit(is_clustered)),
                expected,
                "{rate} MB/s"
            );
        }
    }

    #[test]
    fn larger_memtables_stay_within_the_budget() {
        for (budget_mb, each_mb, expected) in [(128, 42, 3), (128, 32, 4), (1_024, 64, 16)] {
            let mut throttle = WriteThrottle::default();
            throttle.set_budget(memtables_in(budget_mb << 20));
            let memtables = MemtableUsage { bytes_each: each_mb * MB, ..MemtableUsage::default() };
            throttle.observe(8_000 * MB, memtables, Instant::now());
            assert_eq!(throttle.limit(false), expected, "{each_mb} of {budget_mb} MB");
        }
    }

    #[test]
    fn large_memtables_count_against_the_budget_until_they_are_flushed() {
        let mut throttle = WriteThrottle::default();
        throttle.set_budget(8);
        let now = Instant::now();
        for (full, active_mb, each_mb, expected) in [
            (0, 40, 42, 3),
            (1, 40, 42, 3),
            // The size shrinks, and the next write ends the active memtable.
            (1, 40, 16, 3),
            (2, 1, 16, 3),
            (1, 2, 16, 3),
            (0, 3, 16, 8),
            // The last write to a memtable may exceed its size.
            (0, 30, 16, 8),
            (1, 1, 16, 8),
        ] {
            let memtables =
                MemtableUsage { full, active_bytes: active_mb * MB, bytes_each: each_mb * MB, limit: 3 };
            throttle.observe(8_000 * MB, memtables, now);
            assert_eq!(throttle.limit(false), expected, "{full} full, {active_mb} of {each_mb} MB");
        }
    }

    #[test]
    fn a_flush_is_judged_by_the_size_of_its_own_memtable() {
        let mut throttle = WriteThrottle::default();
        let start = Instant::now();
        let flushing = MemtableUsage { full: 1, ..MemtableUsage::default() };
        let enlarged = MemtableUsage { bytes_each: 42 * MB, ..flushing };

        throttle.observe(MEMTABLE_BYTES, flushing, start);
        throttle.observe(0, enlarged, start);
        throttle.observe(0, MemtableUsage { full: 0, ..enlarged }, start + Duration::from_millis(400));

        assert_eq!(throttle.memtable_limits().quick_flush_bytes.map(|bytes| bytes / MB), Some(19));
    }

    #[test]
    fn a_memtable_that_is_enlarged_and_flushed_early_says_nothing_about_the_disk() {
        let mut throttle = WriteThrottle::default();
        let start = Instant::now();
        let active = MemtableUsage { active_bytes: 13 * MB, ..MemtableUsage::default() };
        let enlarged = MemtableUsage { bytes_each: 42 * MB, ..MemtableUsage::default() };

        throttle.observe(13 * MB, active, start);
        throttle.observe(0, MemtableUsage { full: 1, ..enlarged }, start);
        throttle.observe(0, enlarged, start + Duration::from_millis(400));

        assert_eq!(throttle.memtable_limits().quick_flush_bytes, None);
    }

    #[test]
    fn the_time_of_a_flush_limits_the_size_of_memtables() {
        for (flush_ms, expected_mb) in [(100, 79), (400, 19), (600, 0)] {
            let mut throttle = WriteThrottle::default();
            let start = Instant::now();
            let flushing = MemtableUsage { full: 1, ..MemtableUsage::default() };
            assert_eq!(throttle.memtable_limits().quick_flush_bytes, None);

            throttle.observe(MEMTABLE_BYTES, flushing, start);
            throttle.observe(0, MemtableUsage::default(), start + Duration::from_millis(flush_ms));
            let quick_mb = |throttle: &WriteThrottle| {
                throttle.memtable_limits().quick_flush_bytes.map(|bytes| bytes / MB)
            };
            assert_eq!(quick_mb(&throttle), Some(expected_mb), "{flush_ms} ms");

            // The quick flush of a nearly empty memtable says nothing about the disk.
            let later = start + Duration::from_secs(10);
            throttle.observe(MB, flushing, later);
            throttle.observe(0, MemtableUsage::default(), later + Duration::from_millis(10));
            assert!(quick_mb(&throttle) <= Some(expected_mb.max(13)), "{flush_ms} ms");
        }
    }

    #[test]
    fn a_burst_does_not_grow_the_backlog_of_a_disk_that_flushes_nothing() {
        let mut throttle = WriteThrottle::default();
        throttle.set_budget(100);
        throttle.observe(48 * MB, MemtableUsage { full: 2, ..MemtableUsage::default() }, Instant::now());
        assert_eq!(throttle.limit(false), 3);
    }

    #[test]
    fn the_limit_outlasts_a_pause_and_falls_as_flushes_end() {
        let (mut throttle, start) = (WriteThrottle::default(), Instant::now());
        throttle.set_budget(8);
        throttle.observe(300 * MB, MemtableUsage::default(), start);
        for (at_s, full, expected) in [(0, 7, 8), (9, 7, 8), (10, 3, 6), (11, 2, 5)] {
            let memtables = MemtableUsage { full, limit: throttle.limit(false), ..MemtableUsage::default() };
            throttle.observe(0, memtables, start + Duration::from_secs(at_s));
            assert_eq!(throttle.limit(false), expected, "at {at_s} s");
        }
    }

    #[test]
    fn slow_flushes_that_end_together_are_still_slow_and_become_serial() {
        let (mut throttle, start) = (WriteThrottle::default(), Instant::now());
        for (at_ms, full) in [(0, 2), (16_000, 1), (16_100, 0)] {
            throttle.observe(
                0,
                MemtableUsage { full, ..MemtableUsage::default() },
                start + Duration::from_millis(at_ms),
            );
        }
        assert_eq!((throttle.is_slow(), throttle.limit(true)), (true, 2));
    }

    #[test]
    fn only_a_slow_disk_gets_extra_fsyncs() {
        let (mut throttle, start) = (WriteThrottle::default(), Instant::now());
        for (at_ms, full, expected) in [
            (0, 1, false),
            (400, 0, false),
            (500, 1, false),
            (1_100, 1, true),
            (2_000, 0, true),
            (3_000, 2, true),
            (3_900, 0, false),
        ] {
            throttle.observe(
                0,
                MemtableUsage { full, ..MemtableUsage::default() },
                start + Duration::from_millis(at_ms),
            );
            assert_eq!(
                (throttle.needs_sync(MB), throttle.needs_sync(100)),
                (expected, false),
                "at {at_ms} ms"
            );
        }
    }
}
