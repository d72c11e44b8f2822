//! State shared by the copies, deletions and reads of all partitions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use uuid::Uuid;

use super::RemoteError;
use super::bucket::{Bucket, PART_BYTES};
use super::claim::Claims;
use super::index::{IndexFiles, Lookup};
use super::journal::SegmentJournal;
use super::metrics::TierMetrics;
use super::orphans::Orphans;
use super::segment::RemoteSegment;
use super::view::SegmentView;
use klamm_base::clock::Clock;
use klamm_base::types::{NodeId, TopicIdPartition, kafka_id};
use klamm_config::BrokerConfig;
use klamm_log::{LogManager, Partition, RemovalPermit, RemovalReason, RemovalTarget};
use klamm_replication::replica_throttle::{QuotaWindows, ReplicationQuota};

/// Memory of all uploads together. A large one holds two parts.
const UPLOAD_BYTES: usize = 4 * PART_BYTES;
/// Memory for the indexes of segments that were read last.
const LOOKUP_BYTES: usize = 8 << 20;
const LOOKUPS_MAX: usize = 1_024;
/// Interval in which an exceeded quota is checked again.
const THROTTLE_MS: i64 = 100;

pub(crate) struct Tier {
    pub bucket: Bucket,
    pub journal: Arc<dyn SegmentJournal>,
    pub logs: Arc<LogManager>,
    pub node: NodeId,
    pub metrics: TierMetrics,
    pub upload_memory: Semaphore,
    pub copy_quota: ReplicationQuota,
    pub fetch_quota: ReplicationQuota,
    /// Most recently used first.
    lookups: Mutex<VecDeque<(Uuid, Arc<Lookup>)>>,
    pub claims: Claims,
    pub orphans: Orphans,
    /// Time for which the objects of a deleted segment stay, as a backup may need them.
    pub preserve_ms: AtomicI64,
}

pub(crate) fn key_of(log: &Partition) -> TopicIdPartition {
    TopicIdPartition { topic_id: log.topic_id(), partition: log.index() }
}

impl Tier {
    /// Passes the deletion of a segment through the gate.
    pub(crate) fn permit(
        &self,
        topic: &str,
        partition: TopicIdPartition,
        id: Uuid,
        reason: RemovalReason,
    ) -> RemovalPermit {
        self.logs.removals().permit(
            &format!("{topic}-{}", partition.partition),
            RemovalTarget::Segment(&kafka_id(id)),
            reason,
        )
    }

    /// True if segments that are removed for this reason are preserved first. Disabling asks for their deletion.
    pub(crate) fn preserves(&self, reason: RemovalReason) -> bool {
        reason != RemovalReason::TieringDisabled && self.preserve_ms.load(Ordering::Relaxed) > 0
    }

    /// True for a segment that is marked as being deleted, and whose objects still have to stay.
    pub(crate) fn is_preserved(
        &self,
        view: &SegmentView,
        segment: &RemoteSegment,
        reason: RemovalReason,
    ) -> bool {
        let preserve_ms = self.preserve_ms.load(Ordering::Relaxed);
        let since_ms = self.logs.clock().expiry_ms().map_or(i64::MIN, |now_ms| now_ms - preserve_ms);
        self.preserves(reason) && view.removed_ms(segment.id).is_some_and(|removed_ms| removed_ms > since_ms)
    }

    pub(crate) async fn delete_segment(
        &self,
        segment: &RemoteSegment,
        reason: RemovalReason,
    ) -> Result<(), RemoteError> {
        self.bucket
            .delete_segment(segment, self.permit(&segment.topic, segment.partition, segment.id, reason))
            .await
    }

    pub fn new(
        bucket: Bucket,
        journal: Arc<dyn SegmentJournal>,
        logs: Arc<LogManager>,
        config: &BrokerConfig,
    ) -> Self {
        let quota = |count: i32, seconds: i32| {
            let count = usize::try_from(count).unwrap_or(1);
            ReplicationQuota::new(QuotaWindows { count, length_ms: i64::from(seconds) * 1_000 })
        };
        let tier = Self {
            bucket,
            journal,
            logs,
            node: config.node_id,
            metrics: TierMetrics::default(),
            upload_memory: Semaphore::new(UPLOAD_BYTES),
            copy_quota: quota(
                config.remote_log_manager_copy_quota_window_num,
                config.remote_log_manager_copy_quota_window_size_seconds,
            ),
            fetch_quota: quota(
                config.remote_log_manager_fetch_quota_window_num,
                config.remote_log_manager_fetch_quota_window_size_seconds,
            ),
            lookups: Mutex::default(),
            claims: Claims::default(),
            orphans: Orphans::default(),
            preserve_ms: AtomicI64::new(0),
        };
        tier.set_quotas(config);
        tier
    }

    pub fn set_quotas(&self, config: &BrokerConfig) {
        let limit = |rate: i64| (rate < i64::MAX).then_some(rate);
        self.copy_quota.set_rate(limit(config.remote_log_manager_copy_max_bytes_per_second));
        self.fetch_quota.set_rate(limit(config.remote_log_manager_fetch_max_bytes_per_second));
    }

    /// Clock for timeouts and rates.
    pub fn clock(&self) -> &Clock {
        self.logs.clock().real_clock()
    }

    /// Waits until a quota allows more bytes.
    pub async fn throttle(&self, quota: &ReplicationQuota) {
        while quota.is_exceeded(self.clock().monotonic_ms().get()) {
            self.clock().sleep_for(THROTTLE_MS).await;
        }
    }

    /// Returns the segments of a partition as far as this broker knows them, once it has loaded them.
    pub async fn view(&self, partition: TopicIdPartition) -> Result<SegmentView, RemoteError> {
        match self.journal.view(partition) {
            Some(view) => Ok(view),
            None => self.journal.current_view(partition).await,
        }
    }

    /// Downloads the index files of a segment, and parses some of them.
    pub async fn parse_indexes<T>(
        &self,
        segment: &RemoteSegment,
        parse: impl FnOnce(&IndexFiles) -> Result<T, String>,
    ) -> Result<T, RemoteError> {
        let files = self.bucket.index_files(segment).await?;
        parse(&files).map_err(|problem| self.bucket.damaged_indexes(segment, problem))
    }

    pub async fn lookup(&self, segment: &RemoteSegment) -> Result<Arc<Lookup>, RemoteError> {
        let cached = self
            .lookups
            .lock()
            .iter()
            .find(|(id, _)| *id == segment.id)
            .map(|(_, lookup)| Arc::clone(lookup));
        let lookup = match cached {
            Some(lookup) => lookup,
            None => Arc::new(self.parse_indexes(segment, |files| Lookup::new(segment, files)).await?),
        };

        let mut lookups = self.lookups.lock();
        let mut bytes = 0;
        lookups.truncate(LOOKUPS_MAX);
        lookups.retain(|(id, other)| {
            bytes += other.bytes();
            *id != segment.id && bytes <= LOOKUP_BYTES
        });
        lookups.push_front((segment.id, Arc::clone(&lookup)));
        Ok(lookup)
    }
}
