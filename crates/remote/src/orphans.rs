//! Deletes orphans: objects of segments that the journal does not have. A restore leaves them behind, from an upload that
//! the disaster interrupted or from copies that were made after a backup.
//!
//! An orphan may be the only copy of records that the cluster has lost. So it stays until retention reaches its offsets,
//! or until its topic is deleted or no longer tiered.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::RemoteError;
use super::tier::Tier;
use super::view::View;
use klamm_base::types::{Offset, TopicIdPartition};
use klamm_log::Ops;
use klamm_storage::Durability;

/// Partitions that are swept at the same time.
const SWEEPS: usize = 8;

/// What this process knows about the orphans of the partitions that it has led.
pub(crate) struct Orphans {
    /// Topic, and the log start offset at which the next sweep is due; `None` if the last one left no orphans.
    due: Mutex<HashMap<TopicIdPartition, (Arc<str>, Option<Offset>)>>,
    turns: Semaphore,
}

impl Default for Orphans {
    fn default() -> Self {
        Self { due: Mutex::default(), turns: Semaphore::new(SWEEPS) }
    }
}

impl Orphans {
    /// Schedules the first sweep of a partition.
    pub fn track(&self, topic: &Arc<str>, partition: TopicIdPartition) {
        self.due.lock().entry(partition).or_insert_with(|| (Arc::clone(topic), Some(0)));
    }

    pub fn is_due(&self, partition: TopicIdPartition, log_start: Offset) -> bool {
        self.due.lock().get(&partition).and_then(|(_, due)| *due).is_some_and(|due| due <= log_start)
    }

    /// Returns the partitions that may have orphans, with their topics.
    pub fn pending(&self) -> HashMap<TopicIdPartition, Arc<str>> {
        let due = self.due.lock();
        let pending = due.iter().filter(|(_, (_, due))| due.is_some());
        pending.map(|(partition, (topic, _))| (*partition, Arc::clone(topic))).collect()
    }

    /// Forgets the partitions without orphans, except for those that `is_kept`.
    pub fn retain(&self, is_kept: impl Fn(&TopicIdPartition) -> bool) {
        self.due.lock().retain(|partition, (_, due)| due.is_some() || is_kept(partition));
    }
}

/// Deletes the orphans below an offset. The log must have all records from there on, locally or in the segments of `view`.
pub(crate) async fn sweep(
    tier: &Tier,
    topic: &Arc<str>,
    partition: TopicIdPartition,
    view: &View,
    before: Offset,
) -> Result<(), RemoteError> {
    let schedule = |due| tier.orphans.due.lock().insert(partition, (Arc::clone(topic), due));
    schedule(Some(0));
    // The semaphore is never closed.
    let _turn = tier.orphans.turns.acquire().await.ok();
    tier.claim().await?;
    let mut orphans = tier.bucket.list_segments(topic, partition, |id| view.get(id).is_some()).await?;
    if !orphans.is_empty() {
        // A copy is announced before its objects are written, so a view from after the listing has it.
        let current = tier.journal.current_view(partition).await?;
        orphans.retain(|orphan| current.get(orphan.id).is_none());
    }
    let (expired, kept): (Vec<_>, Vec<_>) = orphans.into_iter().partition(|orphan| orphan.end <= before);
    if !expired.is_empty() {
        // After a power failure, the log must not start before these segments again.
        tier.logs.store().commit(Ops::new(), Durability::Disk).await?;
        for orphan in &expired {
            tier.bucket.delete_objects(&orphan.stem).await?;
        }
        let partition = format!("{topic}-{}", partition.partition);
        klamm_base::info!(partition, segments = expired.len(), "deleted orphaned segments in tiered storage");
    }
    // A wrong location lists nothing.
    tier.check_location().await?;
    schedule(kept.iter().map(|orphan| orphan.end).min());
    Ok(())
}
