//! Whether a group keeps moving past records that it has not processed.
//!
//! A consumer with `auto.offset.reset=latest` does so at each start until its first commit, and a share group whenever a
//! record reaches the delivery limit. Such a group has no lag and no record that waits, although it fails on all of them.
//! The same holds for a consumer that hangs while deletions keep emptying its partition.

use serde::{Deserialize, Serialize};

use super::attendance::{PAUSE_GROWTH_MAX_MS, PAUSE_MAX_MS};
use klamm_base::clock::MonotonicMs;

/// Number of losses without progress from which they are a series, and not single poison records.
const SERIES_LOSSES: u32 = 4;

/// Losses without progress between them. Nodes exchange it, so fields may be added but not changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LossSeries {
    /// Time from the first loss to the last.
    pub duration_ms: i64,
    pub longest_pause_ms: i64,
}

/// The losses of a row since its last progress.
#[derive(Debug, Default)]
pub(super) struct Losses {
    count: u32,
    last_ms: MonotonicMs,
    series: LossSeries,
}

impl Losses {
    /// Continues the series that an earlier coordinator has seen.
    pub(super) fn inherited(series: LossSeries, now_ms: MonotonicMs) -> Self {
        let longest_pause_ms = series.longest_pause_ms.clamp(0, PAUSE_MAX_MS);
        Self { count: SERIES_LOSSES, last_ms: now_ms, series: LossSeries { longest_pause_ms, ..series } }
    }

    pub(super) fn note(&mut self, now_ms: MonotonicMs) {
        if self.is_open(now_ms) {
            let pause_ms = now_ms - self.last_ms;
            self.series.duration_ms = self.series.duration_ms.saturating_add(pause_ms);
            self.series.longest_pause_ms = self.series.longest_pause_ms.max(pause_ms);
        } else {
            *self = Self::default();
        }

        self.count = self.count.saturating_add(1);
        self.last_ms = now_ms;
    }

    /// True if a loss at this time would belong to the earlier ones.
    pub(super) fn is_open(&self, now_ms: MonotonicMs) -> bool {
        self.count > 0 && now_ms - self.last_ms <= PAUSE_MAX_MS
    }

    /// The time after which the next loss of the series is overdue.
    pub(super) fn expected_until_ms(&self) -> MonotonicMs {
        self.last_ms + (self.series.longest_pause_ms + PAUSE_GROWTH_MAX_MS)
    }

    /// `None` if there are too few losses, or the next one is overdue.
    pub(super) fn series(&self, now_ms: MonotonicMs) -> Option<LossSeries> {
        (self.count >= SERIES_LOSSES && now_ms <= self.expected_until_ms()).then_some(self.series)
    }
}
