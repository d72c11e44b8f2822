//! Counters of the metadata tasks, for metrics.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use klamm_base::types::{Offset, TimestampMs};

/// Counters and times that the metadata tasks update.
#[derive(Debug, Default)]
pub(crate) struct MetadataCounters {
    /// Number of times that this node became the active controller.
    pub activations: AtomicI64,
    /// Committed records that could not be applied.
    pub load_errors: AtomicI64,
    /// Images that could not be applied to the logs.
    pub apply_errors: AtomicI64,
    /// Those of them after which the whole image was applied again.
    pub repaired_apply_errors: AtomicI64,
    /// Offset of the last record that was loaded, published or not.
    pub loaded: AtomicI64,
    /// Timestamp of the last batch that was loaded, on the clock of the node that wrote it.
    pub(crate) last_timestamp_ms: AtomicI64,
    /// Time that the last request waited for the controller.
    pub queue_ms: AtomicI64,
    /// Time of the last snapshot on the wall clock, and its size; 0 before the first one.
    pub(crate) snapshot_at_ms: AtomicI64,
    pub snapshot_bytes: AtomicI64,
}

/// State of a node's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataStatus {
    /// True if this node is the active controller.
    pub is_active: bool,
    /// Number of times that it became the active controller.
    pub activations: i64,
    /// Offset of the last published record.
    pub applied: Offset,
    /// Timestamp of that record; -1 if nothing was read yet.
    pub applied_timestamp_ms: TimestampMs,
    /// Time since the oldest committed record that is not published; 0 if all are.
    pub lag_ms: i64,
    /// Committed records that could not be applied.
    pub load_errors: i64,
    /// Images that could not be applied to the logs.
    pub apply_errors: i64,
    /// Time that the last request waited for the controller.
    pub queue_ms: i64,
    /// Age and size of the last snapshot that this node wrote; `None` before the first one.
    pub snapshot: Option<(i64, i64)>,
}

impl MetadataCounters {
    /// Number of records and images whose changes the node still lacks.
    pub fn unrepaired_errors(&self) -> i64 {
        // Read first, so that it cannot exceed the total.
        let repaired = self.repaired_apply_errors.load(Relaxed);
        self.load_errors.load(Relaxed) + self.apply_errors.load(Relaxed) - repaired
    }

    /// Computes the state for a published offset, at this time of the wall clock.
    pub fn status(&self, is_active: bool, applied: Offset, now_ms: TimestampMs) -> MetadataStatus {
        let applied_timestamp_ms = self.last_timestamp_ms.load(Relaxed);
        let is_behind = applied < self.loaded.load(Relaxed);
        let snapshot_at_ms = self.snapshot_at_ms.load(Relaxed);
        MetadataStatus {
            is_active,
            activations: self.activations.load(Relaxed),
            applied,
            applied_timestamp_ms,
            lag_ms: if is_behind { (now_ms - applied_timestamp_ms).max(0) } else { 0 },
            load_errors: self.load_errors.load(Relaxed),
            apply_errors: self.apply_errors.load(Relaxed),
            queue_ms: self.queue_ms.load(Relaxed),
            snapshot: (snapshot_at_ms > 0)
                .then(|| ((now_ms - snapshot_at_ms).max(0), self.snapshot_bytes.load(Relaxed))),
        }
    }
}

/// Increments a counter.
pub fn count(counter: &AtomicI64) {
    counter.fetch_add(1, Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_zero_once_all_records_are_published() {
        let counters = MetadataCounters::default();
        counters.last_timestamp_ms.store(1_000, Relaxed);
        counters.loaded.store(7, Relaxed);
        assert_eq!(counters.status(false, 6, 1_500).lag_ms, 500);
        assert_eq!(counters.status(false, 7, 9_000).lag_ms, 0);
        assert_eq!(counters.status(true, 7, 9_000).snapshot, None);
        counters.snapshot_at_ms.store(8_000, Relaxed);
        counters.snapshot_bytes.store(12, Relaxed);
        assert_eq!(counters.status(true, 7, 9_000).snapshot, Some((1_000, 12)));
    }
}
