//! What copies, deletions and reads of all partitions share.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use uuid::Uuid;

use super::RemoteError;
use super::bucket::{Bucket, Owner, PART_BYTES};
use super::index::{IndexFiles, Lookup};
use super::journal::{Journal, TOPIC};
use super::metrics::Metrics;
use super::segment::Segment;
use super::view::View;
use klamm_base::clock::Clock;
use klamm_base::types::{NodeId, TopicIdPartition};
use klamm_config::BrokerConfig;
use klamm_log::{LogManager, Partition};
use klamm_replication::replica_throttle::{ReplicationQuota, Windows};

/// Memory of all uploads together. A large one holds two parts.
const UPLOAD_BYTES: usize = 4 * PART_BYTES;
/// Memory for the indexes of segments that were read last.
const LOOKUP_BYTES: usize = 8 << 20;
const LOOKUPS_MAX: usize = 1_024;
/// Time for which the ownership of the bucket is not checked again.
const CLAIM_MS: i64 = 5_000;
/// Interval in which an exceeded quota is checked again.
const THROTTLE_MS: i64 = 100;

/// Last check of the ownership: its time, the journal's id, and the result.
type Claim = (i64, Uuid, Result<(), RemoteError>);

pub(crate) struct Tier {
    pub bucket: Bucket,
    pub journal: Arc<dyn Journal>,
    pub logs: Arc<LogManager>,
    pub node: NodeId,
    pub metrics: Metrics,
    pub upload_memory: Semaphore,
    pub copy_quota: ReplicationQuota,
    pub fetch_quota: ReplicationQuota,
    /// Most recently used first.
    lookups: Mutex<VecDeque<(Uuid, Arc<Lookup>)>>,
    claim: tokio::sync::Mutex<Option<Claim>>,
}

pub(crate) fn key_of(log: &Partition) -> TopicIdPartition {
    TopicIdPartition { topic_id: log.topic_id(), partition: log.index() }
}

impl Tier {
    pub fn new(
        bucket: Bucket,
        journal: Arc<dyn Journal>,
        logs: Arc<LogManager>,
        config: &BrokerConfig,
    ) -> Self {
        let quota = |kind: &str| {
            let number =
                |name| config.number(&format!("remote.log.manager.{kind}.quota.window.{name}")).unwrap_or(1);
            let count = usize::try_from(number("num")).unwrap_or(1);
            ReplicationQuota::new(Windows { count, length_ms: number("size.seconds") * 1_000 })
        };
        let tier = Self {
            bucket,
            journal,
            logs,
            node: config.node_id,
            metrics: Metrics::default(),
            upload_memory: Semaphore::new(UPLOAD_BYTES),
            copy_quota: quota("copy"),
            fetch_quota: quota("fetch"),
            lookups: Mutex::default(),
            claim: tokio::sync::Mutex::default(),
        };
        tier.set_quotas(config);
        tier
    }

    pub fn set_quotas(&self, config: &BrokerConfig) {
        for (kind, quota) in [("copy", &self.copy_quota), ("fetch", &self.fetch_quota)] {
            let rate = config.number(&format!("remote.log.manager.{kind}.max.bytes.per.second"));
            quota.set_rate(rate.filter(|rate| *rate < i64::MAX));
        }
    }

    /// Clock for timeouts and rates.
    pub fn clock(&self) -> &Clock {
        self.logs.clock().pace()
    }

    /// Waits until a quota allows more bytes.
    pub async fn throttle(&self, quota: &ReplicationQuota) {
        while quota.is_exceeded(self.clock().steady_ms()) {
            self.clock().sleep_until(self.clock().steady_ms() + THROTTLE_MS).await;
        }
    }

    /// Returns the segments of a partition as far as this broker knows them, once it has loaded them.
    pub async fn view(&self, partition: TopicIdPartition) -> Result<View, RemoteError> {
        match self.journal.view(partition) {
            Some(view) => Ok(view),
            None => self.journal.current_view(partition).await,
        }
    }

    pub fn owner(&self, topic_id: Uuid) -> Owner {
        Owner { cluster_id: self.logs.store().properties().cluster_id.clone(), topic_id }
    }

    /// True if this cluster is known to own the bucket. Unlike [`Self::claim`], it changes nothing.
    pub async fn is_owner(&self) -> bool {
        let Some(id) = self.journal.id() else { return false };
        self.bucket.is_owned_by(&self.owner(id)).await
    }

    /// Checks that this cluster may change the bucket. Partitions share one check, and its failure.
    pub async fn claim(&self) -> Result<(), RemoteError> {
        let id =
            self.journal.id().ok_or_else(|| RemoteError::new(format!("topic {TOPIC} does not exist")))?;
        let mut last = self.claim.lock().await;
        match &*last {
            Some((at_ms, owner, result)) if *owner == id && self.clock().steady_ms() - at_ms < CLAIM_MS => {
                result.clone()
            }
            Some(_) | None => {
                let result = self.bucket.claim(&self.owner(id), self.last_copied()).await;
                *last = Some((self.clock().steady_ms(), id, result.clone()));
                result
            }
        }
    }

    /// Fails while the journal lacks the segments of remote records, as it does after a restore.
    async fn last_copied(&self) -> Result<Option<Arc<Segment>>, RemoteError> {
        let last = self.journal.last_copied().await?;
        if last.is_none() && self.logs.all().iter().any(|log| log.is_remote(log.local_start() - 1)) {
            let url = self.bucket.url();
            return Err(RemoteError::new(format!(
                "{url} has no owner, and no segment of this cluster was found there yet: check --remote"
            )));
        }
        Ok(last)
    }

    /// Downloads the index files of a segment, and parses some of them.
    pub async fn parse_indexes<T>(
        &self,
        segment: &Segment,
        parse: impl FnOnce(&IndexFiles) -> Result<T, String>,
    ) -> Result<T, RemoteError> {
        let files = self.bucket.index_files(segment).await?;
        parse(&files).map_err(|problem| self.bucket.damaged_segment(segment, problem))
    }

    pub async fn lookup(&self, segment: &Segment) -> Result<Arc<Lookup>, RemoteError> {
        let cached =
            self.lookups.lock().iter().find(|(id, _)| *id == segment.id).map(|(_, one)| Arc::clone(one));
        let lookup = match cached {
            Some(lookup) => lookup,
            None => Arc::new(self.parse_indexes(segment, |files| Lookup::new(segment, files)).await?),
        };
        let (mut lookups, mut bytes) = (self.lookups.lock(), 0);
        lookups.truncate(LOOKUPS_MAX);
        lookups.retain(|(id, other)| {
            bytes += other.bytes();
            *id != segment.id && bytes <= LOOKUP_BYTES
        });
        lookups.push_front((segment.id, Arc::clone(&lookup)));
        Ok(lookup)
    }
}
