//! Chooses the size of a memtable, and so of a blob file. Deterministic.
//!
//! Each flush and compaction takes RocksDB time in proportion to the number of files. Memtables of n times the size leave 1/n of
//! the files and of the flushes, so a large store divides the same memory budget into fewer of them.

use std::time::{Duration, Instant};

use super::options::{MEMTABLE_BYTES, MEMTABLES};

/// Number of blob files from which a store counts as large: about 70 GB.
const LARGE_STORE_FILES: u64 = 4_096;
/// Rewriting a blob file of this size still fits into the reserve of the disk.
const MEMTABLE_BYTES_MAX: usize = 64 << 20;
/// The size grows only if there was no reason for a smaller one for this long, as each change fsyncs a file.
const GROWTH_DELAY: Duration = Duration::from_mins(1);

/// What the memory, the free space and the speed of the disk allow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemtableLimits {
    /// Size of all memtables together.
    pub budget_bytes: usize,
    /// Size that the disk flushes without counting as slow; `None` until it has flushed a memtable that was filled.
    pub quick_flush_bytes: Option<usize>,
}

#[derive(Debug, Default)]
pub(crate) struct MemtableSizer {
    /// Last time at which the size could not grow.
    limited_at: Option<Instant>,
}

impl MemtableSizer {
    /// Returns the size that memtables should have, given their present size.
    pub fn choose(&mut self, bytes: usize, blob_files: u64, limits: MemtableLimits, now: Instant) -> usize {
        if blob_files < LARGE_STORE_FILES && bytes == MEMTABLE_BYTES {
            return bytes;
        }

        let Some(quick_flush_bytes) = limits.quick_flush_bytes else { return bytes };

        let allowed_bytes = if blob_files < LARGE_STORE_FILES {
            MEMTABLE_BYTES
        } else {
            largest_size(limits.budget_bytes, quick_flush_bytes)
        };
        if allowed_bytes <= bytes {
            self.limited_at = Some(now);
            return allowed_bytes;
        }

        let has_settled = self.limited_at.is_none_or(|limited_at| now - limited_at >= GROWTH_DELAY);
        if has_settled { allowed_bytes } else { bytes }
    }
}

/// Largest size that fits into the budget, and that the disk flushes quickly.
fn largest_size(budget_bytes: usize, quick_flush_bytes: usize) -> usize {
    let affordable_bytes = (budget_bytes / MEMTABLES as usize).clamp(MEMTABLE_BYTES, MEMTABLE_BYTES_MAX);
    if affordable_bytes <= quick_flush_bytes {
        return affordable_bytes;
    }

    // Rounded, so that the size does not follow every change of the disk's speed.
    (quick_flush_bytes / MEMTABLE_BYTES).max(1) * MEMTABLE_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    fn limits(budget_mb: usize, quick_flush_mb: usize) -> MemtableLimits {
        MemtableLimits { budget_bytes: budget_mb * MB, quick_flush_bytes: Some(quick_flush_mb * MB) }
    }

    #[test]
    fn only_a_large_store_with_memory_and_a_fast_disk_gets_large_memtables() {
        for (blob_files, budget_mb, quick_flush_mb, expected_mb) in [
            (4_095, 2_048, 500, 16),
            (50_000, 0, 500, 16),
            (50_000, 48, 500, 16),
            (50_000, 128, 31, 16),
            (50_000, 128, 40, 32),
            (50_000, 192, 50, 48),
            (4_096, 128, 500, 42),
            (50_000, 96, 500, 32),
            (50_000, 2_048, 500, 64),
        ] {
            let limits = limits(budget_mb, quick_flush_mb);
            let bytes = MemtableSizer::default().choose(MEMTABLE_BYTES, blob_files, limits, Instant::now());
            assert_eq!(bytes / MB, expected_mb, "{blob_files} files, {limits:?}");
        }
    }

    #[test]
    fn memtables_do_not_grow_before_the_disk_is_measured() {
        let limits = MemtableLimits { quick_flush_bytes: None, ..limits(128, 0) };
        assert_eq!(
            MemtableSizer::default().choose(MEMTABLE_BYTES, 9_000, limits, Instant::now()),
            MEMTABLE_BYTES
        );
    }

    #[test]
    fn memtables_shrink_at_once_and_grow_after_a_delay() {
        let mut sizer = MemtableSizer::default();
        let mut bytes = MEMTABLE_BYTES;
        let start = Instant::now();
        for (second, blob_files, budget_mb, quick_flush_mb, expected_mb) in [
            (0, 9_000, 192, 500, 64),
            // The disk is slow.
            (1, 9_000, 192, 10, 16),
            (60, 9_000, 192, 500, 16),
            (61, 9_000, 192, 500, 64),
            // The disk fills up, which lowers the budget.
            (62, 9_000, 96, 500, 32),
            (121, 9_000, 192, 500, 32),
            (122, 9_000, 192, 500, 64),
            // Most records are deleted.
            (123, 100, 192, 500, 16),
        ] {
            let now = start + Duration::from_secs(second);
            bytes = sizer.choose(bytes, blob_files, limits(budget_mb, quick_flush_mb), now);
            assert_eq!(bytes / MB, expected_mb, "at {second} s");
        }
    }
}
