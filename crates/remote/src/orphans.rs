//! Deletes orphans: objects of segments that the journal does not have. A restore leaves them behind, from an upload that
//! the disaster interrupted or from copies that were made after a backup.
//!
//! An orphan may be the only copy of records that the cluster has lost. So it stays until retention reaches it, or until
//! its topic is deleted or no longer tiered.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::RemoteError;
use super::bucket::ListedSegment;
use super::segment::{SegmentEvent, SegmentState};
use super::tier::Tier;
use super::view::SegmentView;
use klamm_base::types::{Offset, TimestampMs, TopicIdPartition};
use klamm_log::{RemovalReason, WriteBatch};
use klamm_storage::Durability;

/// Partitions that are swept at the same time.
const SWEEPS: usize = 8;

/// How far retention has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cutoff {
    pub log_start: Offset,
    /// Objects that were written before this time are older than `retention.ms`.
    pub written_ms: TimestampMs,
}

impl Cutoff {
    pub const ALL: Self = Self { log_start: Offset::MAX, written_ms: TimestampMs::MAX };

    /// Without a manifest, the end offset is unknown, so the age decides as well.
    fn expires(self, orphan: &ListedSegment) -> bool {
        let is_old = orphan.start < self.log_start && orphan.written_ms < self.written_ms;
        orphan.manifest.as_ref().map_or(is_old, |segment| segment.end <= self.log_start)
    }
}

struct Tracked {
    topic: Arc<str>,
    /// Orphans that the last sweep has left; `None` until one has succeeded.
    kept: Option<Vec<ListedSegment>>,
}

impl Tracked {
    fn is_due(&self, cutoff: Cutoff) -> bool {
        self.kept.as_ref().is_none_or(|kept| kept.iter().any(|orphan| cutoff.expires(orphan)))
    }
}

/// This process's record of the orphans of the partitions that it has led.
pub(crate) struct Orphans {
    partitions: Mutex<HashMap<TopicIdPartition, Tracked>>,
    sweep_permits: Semaphore,
}

impl Default for Orphans {
    fn default() -> Self {
        Self { partitions: Mutex::default(), sweep_permits: Semaphore::new(SWEEPS) }
    }
}

impl Orphans {
    /// Schedules the first sweep of a partition.
    pub fn track(&self, topic: &Arc<str>, partition: TopicIdPartition) {
        self.partitions
            .lock()
            .entry(partition)
            .or_insert_with(|| Tracked { topic: Arc::clone(topic), kept: None });
    }

    pub fn is_due(&self, partition: TopicIdPartition, cutoff: Cutoff) -> bool {
        self.partitions.lock().get(&partition).is_some_and(|tracked| tracked.is_due(cutoff))
    }

    /// Returns the partitions that may have orphans, with their topics.
    pub fn pending(&self) -> HashMap<TopicIdPartition, Arc<str>> {
        let partitions = self.partitions.lock();
        let pending = partitions.iter().filter(|(_, tracked)| tracked.is_due(Cutoff::ALL));
        pending.map(|(partition, tracked)| (*partition, Arc::clone(&tracked.topic))).collect()
    }

    /// Forgets the partitions without orphans, except for those that `is_kept`.
    pub fn retain(&self, is_kept: impl Fn(&TopicIdPartition) -> bool) {
        self.partitions.lock().retain(|partition, tracked| tracked.is_due(Cutoff::ALL) || is_kept(partition));
    }
}

/// Deletes the expired orphans. The log must have all its records locally or in the segments of `view`.
pub(crate) async fn delete_orphans(
    tier: &Tier,
    topic: &Arc<str>,
    partition: TopicIdPartition,
    view: &SegmentView,
    cutoff: Cutoff,
    reason: RemovalReason,
) -> Result<(), RemoteError> {
    let remember =
        |kept| tier.orphans.partitions.lock().insert(partition, Tracked { topic: Arc::clone(topic), kept });
    remember(None);

    // The semaphore is never closed.
    let _permit = tier.orphans.sweep_permits.acquire().await.ok();
    tier.claim().await?;

    let mut orphans = tier.bucket.list_segments(topic, partition, |id| view.get(id).is_some()).await?;
    if !orphans.is_empty() {
        // A copy is announced before its objects are written, so a view from after the listing has it.
        let current = tier.journal.current_view(partition).await?;
        orphans.retain(|orphan| current.get(orphan.id).is_none());
    }

    let (expired, kept): (Vec<_>, Vec<_>) = orphans.into_iter().partition(|orphan| cutoff.expires(orphan));
    if !expired.is_empty() {
        // After a power failure, the log must not start before these segments again.
        tier.logs.store().commit(WriteBatch::new(), Durability::Disk).await?;
        for orphan in &expired {
            // The journal then has the time from which it is preserved.
            if let Some(segment) = orphan.manifest.clone()
                && tier.preserves(reason)
            {
                let copied = segment.change(SegmentState::Copied, tier.node, tier.logs.clock().now_ms());
                let deleting = segment.change(SegmentState::Deleting, tier.node, tier.logs.clock().now_ms());
                tier.journal.publish(partition, vec![SegmentEvent::Added(segment), copied, deleting]).await?;
                continue;
            }
            tier.bucket
                .delete_listed(orphan, tier.permit(topic, partition, orphan.id, RemovalReason::Unreferenced))
                .await?;
        }
        let partition = format!("{topic}-{}", partition.partition);
        tracing::info!(partition, segments = expired.len(), "deleted orphaned segments in tiered storage");
    }

    // A wrong location lists nothing.
    tier.check_location().await?;
    remember(Some(kept));
    Ok(())
}
