//! Share coordinator (`ShareCoordinatorService`): requests of share partition leaders, and pruning of the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use tracing::{debug, warn};
use uuid::Uuid;

use super::core::{ShareStateCore, ShareStateRequest, ShareStateResponse};
use super::settings::ShareCoordinatorSettings;
use super::types::{PersistedShareState, SharePartition, StateSummary, StateUpdate};
use crate::{CommittedAppend, Coordinator, ID_BYTES_MAX, RecentTimes};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::metrics::{MetricsSnapshot, table};
use klamm_base::types::{LeaderEpoch, Offset, SHARE_GROUP_STATE_TOPIC};

/// Topic lookup of the share coordinator.
pub trait ShareTopicLookup: Send + Sync + 'static {
    /// Returns the partition count of a topic; `None` if the topic does not exist.
    fn partition_count(&self, topic_id: Uuid) -> Option<i32>;
}

/// Share coordinator with one core for each partition of `__share_group_state` that this broker leads.
pub type ShareCoordinator = Coordinator<ShareStateCore>;

/// Settings, topics and metrics of the share coordinator.
pub struct ShareContext {
    pub(super) settings: Arc<ShareCoordinatorSettings>,
    topics: Arc<dyn ShareTopicLookup>,
    writes: AtomicI64,
    write_times: RecentTimes,
    /// Offset up to which the log of each partition of `__share_group_state` was last pruned.
    pruned: Mutex<BTreeMap<i32, Offset>>,
}

impl ShareContext {
    pub fn new(settings: ShareCoordinatorSettings, topics: Arc<dyn ShareTopicLookup>) -> Self {
        Self {
            settings: Arc::new(settings),
            topics,
            writes: AtomicI64::new(0),
            write_times: RecentTimes::default(),
            pruned: Mutex::default(),
        }
    }
}

impl Coordinator<ShareStateCore> {
    /// Adds the coordinator's metrics to a snapshot.
    pub fn put_metrics(&self, samples: &MetricsSnapshot) {
        let context = &self.context;
        let partitions = i64::try_from(self.partition_count()).unwrap_or(i64::MAX);
        samples.put(&table::SHARE_STATE_PARTITIONS, &["active"], partitions);
        samples.put(&table::SHARE_STATE_WRITES_TOTAL, &[], context.writes.load(Ordering::Relaxed));

        let now_ms = self.clock.monotonic_ms().get();
        let loads = [&table::SHARE_STATE_LOAD_TIME_AVG, &table::SHARE_STATE_LOAD_TIME_MAX];
        let writes = [&table::SHARE_STATE_WRITE_LATENCY_AVG, &table::SHARE_STATE_WRITE_LATENCY_MAX];
        for ([average, max], times) in [(loads, &*self.load_times), (writes, &context.write_times)] {
            if let Some((average_ms, max_ms)) = times.recent(now_ms) {
                samples.put_f64(average, &[], average_ms);
                samples.put_f64(max, &[], max_ms);
            }
        }

        let state = self.state.lock();
        for (partition, offset) in &*context.pruned.lock() {
            if state.partitions.contains_key(partition) {
                let labels = [SHARE_GROUP_STATE_TOPIC, &partition.to_string()];
                samples.put(&table::SHARE_STATE_LAST_PRUNED_OFFSET, &labels, *offset);
            }
        }
    }

    /// Runs a request about a share partition.
    ///
    /// # Errors
    /// `NOT_COORDINATOR` if another broker coordinates it, and the errors of the request.
    pub async fn request(
        &self,
        key: &SharePartition,
        request: ShareStateRequest,
    ) -> Result<ShareStateResponse, ApiError> {
        if key.group_id.len() > ID_BYTES_MAX {
            return Err(ErrorCode::InvalidGroupId.into());
        }

        let topic_partitions = self.context.topics.partition_count(key.topic_id).unwrap_or(0);
        let partition = self.partition_for(&key.coordinator_key());
        let key = key.clone();
        let write_began_ms =
            matches!(request, ShareStateRequest::Write(_)).then(|| self.clock.monotonic_ms());
        let decide = move |core: &ShareStateCore, now_ms| core.decide(now_ms, key, topic_partitions, request);
        let response = self.ask_partition(partition, decide).await;

        // Failed writes count too: they show a slow or unavailable log.
        if let Some(began_ms) = write_began_ms {
            let now_ms = self.clock.monotonic_ms();
            self.context.writes.fetch_add(1, Ordering::Relaxed);
            self.context.write_times.add(now_ms.get(), now_ms - began_ms);
        }
        response
    }

    /// Runs a request that changes the state, and whose response has no data.
    async fn change(&self, key: &SharePartition, request: ShareStateRequest) -> Result<(), ApiError> {
        self.request(key, request).await?.done()
    }

    /// InitializeShareGroupState: starts the state of a share partition over.
    ///
    /// # Errors
    /// `FENCED_STATE_EPOCH` for an older state epoch, `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of
    /// [`Self::request`].
    pub async fn initialize(
        &self,
        key: &SharePartition,
        state_epoch: i32,
        start_offset: Offset,
    ) -> Result<(), ApiError> {
        self.change(key, ShareStateRequest::Initialize { state_epoch, start_offset }).await
    }

    /// ReadShareGroupState. Stores the leader epoch if it is higher than the last one.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if the share partition is not initialized, `FENCED_LEADER_EPOCH`,
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of [`Self::request`].
    pub async fn read(
        &self,
        key: &SharePartition,
        leader_epoch: LeaderEpoch,
    ) -> Result<PersistedShareState, ApiError> {
        self.request(key, ShareStateRequest::Read { leader_epoch }).await?.state()
    }

    /// WriteShareGroupState.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if the share partition is not initialized, `FENCED_LEADER_EPOCH`, `FENCED_STATE_EPOCH`,
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of [`Self::request`].
    pub async fn write(&self, key: &SharePartition, update: StateUpdate) -> Result<(), ApiError> {
        self.change(key, ShareStateRequest::Write(update)).await
    }

    /// DeleteShareGroupState. Succeeds if there is no state.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of [`Self::request`].
    pub async fn delete(&self, key: &SharePartition) -> Result<(), ApiError> {
        self.change(key, ShareStateRequest::Delete).await
    }

    /// ReadShareGroupStateSummary. Works for share partitions that are not initialized, too.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of [`Self::request`].
    pub async fn read_summary(&self, key: &SharePartition) -> Result<StateSummary, ApiError> {
        self.request(key, ShareStateRequest::ReadSummary { leader_epoch: -1 }).await?.summary()
    }

    /// Deletes the state of deleted topics.
    pub async fn topics_deleted(&self, topic_ids: Vec<Uuid>) {
        self.update_all(move |core, _| core.topics_deleted(&topic_ids)).await;
    }

    /// Deletes the records that no share partition needs. Called when all later records are committed.
    pub(super) fn prune(self: Arc<Self>, committed: CommittedAppend, needed_from: Offset) {
        let partition = committed.partition;
        if needed_from <= partition.offsets().log_start {
            return;
        }

        tokio::spawn(async move {
            match partition.delete_records(needed_from).await {
                Ok(log_start) => {
                    debug!(partition = partition.name(), log_start, "share state log pruned");
                    self.context.pruned.lock().insert(partition.index(), log_start);
                }
                Err(error) => warn!(partition = partition.name(), %error, "cannot prune share state log"),
            }
        });
    }
}
