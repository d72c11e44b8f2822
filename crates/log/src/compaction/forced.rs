//! Compaction on demand, for tests: it includes the active segment and ignores the dirty ratio.

use std::sync::Arc;
use std::time::Duration;

use super::range::Dirtiness;
use super::{InProgress, LogManager, Partition};
use klamm_base::types::{Offset, TimestampMs};
use klamm_storage::{Durability, Key, Ops};

/// Pause between two checks for replication, or for the end of another cleaning.
const POLL: Duration = Duration::from_millis(2);

impl Partition {
    /// Closes the active segment if it has records. Returns the start of the active segment.
    fn roll(&self, now_ms: TimestampMs) -> Offset {
        let mut inner = self.inner.lock();
        if inner.active.base_offset < inner.log_end && !inner.is_truncating && !inner.is_deleted {
            let (partition, mut ops) = (self.id(), Ops::new());
            inner.roll(partition, now_ms, &mut ops);
            ops.put(&Key::PartitionState { partition }, inner.state().encode());
            drop(self.shared.store.commit(ops, Durability::Process));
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
        while partition.offsets().last_stable < end
            || !self.cleaner.state.lock().in_progress.insert(partition.id())
        {
            tokio::time::sleep(POLL).await;
        }
        let _in_progress = InProgress { cleaner: &self.cleaner, id: partition.id() };
        // The clean part is read again, as its tombstones may have expired.
        let mut first_dirty = partition.offsets().log_start;
        while first_dirty < end {
            let range = Dirtiness { first_dirty, ..partition.dirtiness(clock.now_ms()) };
            if range.first_uncleanable < end {
                return Err("it has records newer than min.compaction.lag.ms: advance the clock".to_owned());
            }
            let pass = self.cleaner.settings.load().pass(Arc::clone(partition), range);
            let stats = self.run_pass(pass).await.map_err(|error| error.to_string())?;
            let cleaned_to = partition.inner.lock().cleaned_to;
            first_dirty = stats
                .and(cleaned_to)
                .filter(|offset| *offset > first_dirty)
                .ok_or("the log changed during compaction: try again")?;
        }
        Ok(())
    }
}
