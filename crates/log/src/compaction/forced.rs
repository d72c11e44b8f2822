//! Compaction on demand, for tests: it includes the active segment and ignores the dirty ratio.

use std::sync::Arc;
use std::time::Duration;

use super::{LogManager, Partition, Scope};
use klamm_base::types::{Offset, TimestampMs};

/// Pause between two checks for replication, or for the end of another cleaning.
const POLL: Duration = Duration::from_millis(2);
const CHANGED: &str = "the log changed during compaction: try again";

impl Partition {
    /// Closes the active segment if it has records. Returns the start of the active segment.
    pub(super) fn roll(&self, now_ms: TimestampMs) -> Offset {
        let mut inner = self.inner.lock();
        if inner.active.base_offset < inner.log_end && self.accepts_changes(&inner) {
            self.close_active_segment(&mut inner, now_ms);
        }
        inner.active.base_offset
    }
}

impl LogManager {
    /// Compacts a log at least up to `end`. Waits until these records are replicated and their transactions have
    /// ended, so the caller needs a timeout.
    ///
    /// # Errors
    /// The configuration forbids it, or the cleaning fails.
    pub async fn compact(&self, partition: &Arc<Partition>, end: Offset) -> Result<(), String> {
        if !partition.log_config().compacts {
            return Err(
                "its cleanup.policy does not include compact: create the topic as NAME:PARTITIONS:compact"
                    .to_owned(),
            );
        }
        let clock = &self.shared().clock;
        while partition.offsets().last_stable < end {
            tokio::time::sleep(POLL).await;
        }
        let end = partition.roll(clock.now_ms());
        while partition.offsets().last_stable < end {
            tokio::time::sleep(POLL).await;
        }
        let mut scope = Scope::Whole;
        loop {
            let Some(pass) = self.cleaner.settings.load().pass(partition, scope) else {
                if !partition.accepts_changes(&partition.inner.lock()) {
                    return Err(CHANGED.to_owned());
                }
                tokio::time::sleep(POLL).await;
                continue;
            };
            let range = pass.range;
            if range.first_dirty >= end {
                return Ok(());
            }
            if range.first_uncleanable < end {
                return Err("it has records newer than min.compaction.lag.ms: advance the clock".to_owned());
            }
            let stats = self.run_pass(pass).await.map_err(|error| error.to_string())?;
            if stats.is_none() || partition.inner.lock().cleaned_to <= Some(range.first_dirty) {
                return Err(CHANGED.to_owned());
            }
            scope = Scope::Dirty;
        }
    }
}
