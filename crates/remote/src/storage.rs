//! Tiered storage of a broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::bucket::Bucket;
use super::follower::TieredFollower;
use super::journal::{TopicJournal, TopicSettings};
use super::metrics::Counter;
use super::probe::ProbeFailure;
use super::read::{ReadWindows, RemoteLogReader};
use super::snapshot;
use super::tier::Tier;
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::ApiError;
use klamm_base::metrics::{MetricsSnapshot, table};
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TimestampMs};
use klamm_client::Address;
use klamm_client::transport::Transport;
use klamm_log::{FoundOffset, LogManager, LogRead, Partition, RemoteLog, RemoteReply, RemoteStart};
use klamm_metadata::MetadataHandle;

/// Time after which a request without a response is a problem.
const STALLED_MS: i64 = 30_000;
/// Searches by timestamp that download at the same time.
const SEARCHES: usize = 8;

/// The broker services that tiered storage uses.
pub struct TierHost {
    pub metadata: Arc<MetadataHandle>,
    pub logs: Arc<LogManager>,
    pub clock: Clock,
    /// Opens connections as the node's own principal.
    pub transport: Arc<dyn Transport>,
    /// Address under which the metadata lists the node.
    pub address: Address,
    /// Tasks that have to end before the logs are closed.
    pub tasks: TaskTracker,
    pub stopping: CancellationToken,
}

/// Tiered storage of a broker. Until a topic is tiered, it only probes the bucket.
pub struct RemoteStorage {
    pub(crate) host: Arc<TierHost>,
    pub(crate) journal: Arc<TopicJournal>,
    pub(crate) tier: Tier,
    pub(crate) windows: Mutex<ReadWindows>,
    pub(crate) snapshots: Mutex<snapshot::SnapshotStatus>,
    /// What the last probe has found.
    pub(crate) probe_failure: Mutex<Option<ProbeFailure>>,
    /// Held during a probe, as all use one object.
    pub(crate) probing: tokio::sync::Mutex<()>,
    /// Starts the next round early.
    pub(crate) wake: Notify,
    /// Downloads may start on threads of the blocking pool, or of none.
    pub(crate) runtime: Handle,
    pub(crate) started_ms: MonotonicMs,
    searches: tokio::sync::Semaphore,
    is_running: AtomicBool,
}

impl RemoteStorage {
    /// Takes over the retention and the remote reads of tiered topics. Has to be called on a tokio runtime.
    pub fn new(host: TierHost, bucket: Bucket, settings: TopicSettings) -> Arc<Self> {
        let host = Arc::new(host);
        let journal = Arc::new(TopicJournal::new(Arc::clone(&host), settings));
        let tier = Tier::new(bucket, journal.clone(), Arc::clone(&host.logs), &host.metadata.broker_config());
        let storage = Arc::new(Self {
            started_ms: host.clock.monotonic_ms(),
            host,
            journal,
            tier,
            windows: Mutex::default(),
            snapshots: Mutex::default(),
            probe_failure: Mutex::default(),
            probing: tokio::sync::Mutex::default(),
            wake: Notify::new(),
            runtime: Handle::current(),
            searches: tokio::sync::Semaphore::new(SEARCHES),
            is_running: AtomicBool::new(false),
        });
        storage.host.logs.set_remote(Arc::<Self>::downgrade(&storage));
        storage
    }

    /// Copies and deletes until the broker stops. The broker must have caught up with the metadata.
    pub async fn run(self: Arc<Self>) {
        let working = async {
            self.host.metadata.wait_for_listeners().await;
            self.is_running.store(true, Ordering::Release);
            tokio::join!(
                self.journal.follow(),
                self.keep_up(),
                self.keep_snapshot(),
                self.follow_quotas(),
                self.keep_probing()
            )
        };
        self.host.stopping.run_until_cancelled(Box::pin(working)).await;
    }

    async fn follow_quotas(&self) {
        let TierHost { metadata, clock, .. } = &*self.host;
        loop {
            let config = metadata.broker_config();
            self.tier.set_quotas(&config);
            metadata
                .wait_until(clock, i32::MAX.into(), |_| !Arc::ptr_eq(&config, &metadata.broker_config()))
                .await;
        }
    }

    /// Describes what an operator should act on. It names no topic.
    pub fn problem(&self) -> Option<String> {
        let stalled_ms = self.tier.bucket.stalled_ms();
        if stalled_ms >= STALLED_MS {
            return Some(format!("Tiered storage has not answered a request for {} s.", stalled_ms / 1_000));
        }
        let failing = self.tier.metrics.failing();
        if failing > 0 {
            return Some(format!("Tiered storage fails for {failing} of this node's partitions."));
        }
        if self.snapshots.lock().has_failed {
            return Some("The snapshot of the cluster cannot be saved to tiered storage.".to_owned());
        }
        self.probe_failure
            .lock()
            .as_ref()
            .map(|failure| format!("The check of tiered storage fails: {}.", failure.summary))
    }

    /// Returns the age of each topic's oldest record that is not in the bucket, or 0, among the partitions that this broker
    /// leads and copies. It is read from the logs, so it grows also while a round hangs.
    pub fn uncopied_ms(&self) -> BTreeMap<Arc<str>, i64> {
        let now_ms = self.host.logs.clock().now_ms();
        let mut ages = BTreeMap::<Arc<str>, i64>::new();
        for log in self.host.logs.all() {
            let config = log.config();
            if config.remote_storage_enable && !config.remote_log_copy_disable && log.is_leader() {
                let oldest = ages.entry(Arc::clone(log.topic())).or_default();
                *oldest = log.uncopied_since_ms().map_or(0, |since_ms| now_ms - since_ms).max(*oldest);
            }
        }
        ages
    }

    pub fn put_metrics(&self, samples: &MetricsSnapshot) {
        self.tier.metrics.put_on(samples);
        samples.put(
            &table::REMOTE_READER_QUEUE,
            &[],
            i64::try_from(self.windows.lock().downloading()).unwrap_or(0),
        );
        let snapshot::SnapshotStatus { written_ms, has_failed } = *self.snapshots.lock();
        if let Some(written_ms) = written_ms.or(has_failed.then_some(0)) {
            samples.put(&table::REMOTE_SNAPSHOT_TIME, &[], written_ms / 1_000);
        }
        for (topic, age_ms) in self.uncopied_ms() {
            samples.put(&table::REMOTE_UNCOPIED_AGE, &[&topic], age_ms / 1_000);
        }
        samples.put(&table::REMOTE_PROBE_FAILED, &[], self.probe_failure.lock().is_some().into());
        samples.put(&table::REMOTE_STALLED_SECONDS, &[], self.tier.bucket.stalled_ms() / 1_000);
    }
}

impl RemoteLog for RemoteStorage {
    fn is_running(&self) -> bool {
        self.is_running.load(Ordering::Acquire)
    }

    fn read(
        self: Arc<Self>,
        log: &Partition,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        read: &mut LogRead,
    ) -> Result<(), ApiError> {
        self.read_window(log, offset, max_bytes, at_least_one_batch, usize::MAX, read)
    }

    fn read_tentatively(
        self: Arc<Self>,
        log: &Partition,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        kept_bytes: usize,
        read: &mut LogRead,
    ) -> Result<(), ApiError> {
        self.read_window(log, offset, max_bytes, at_least_one_batch, kept_bytes, read)
    }

    fn search(
        self: Arc<Self>,
        log: Arc<Partition>,
        target: TimestampMs,
        end: Offset,
    ) -> RemoteReply<Option<FoundOffset>> {
        Box::pin(async move {
            // The semaphore is never closed.
            let _permit = self.searches.acquire().await.ok();
            let found =
                async { RemoteLogReader::new(&self.tier, &log).await?.search(target, end).await }.await;
            if let Err(error) = &found
                && self.tier.metrics.should_log("search", self.host.clock.monotonic_ms())
            {
                tracing::warn!(partition = log.name(), %error, "cannot search tiered storage");
            }
            Ok(found?)
        })
    }

    fn follower_start(
        self: Arc<Self>,
        log: Arc<Partition>,
        leader: NodeId,
        leader_epoch: LeaderEpoch,
    ) -> RemoteReply<RemoteStart> {
        Box::pin(async move {
            let start = TieredFollower { storage: &self, log: &log, leader, leader_epoch }.start().await;
            Ok(self.tier.metrics.attempt(
                log.topic(),
                [Counter::FollowerRequests, Counter::FollowerErrors],
                start,
            )?)
        })
    }
}
