//! Reads and writes the state of share partitions through their share coordinators (`DefaultStatePersister`,
//! `PersisterStateManager`).
//!
//! The share coordinator is the leader of the `__share_group_state` partition to which the share partition hashes. If
//! that is this broker, it is called directly. Requests to other brokers are combined: one request per kind is in
//! flight to each broker, and requests that arrive meanwhile go into the next one. While the coordinator moves,
//! requests are retried for a limited time.
//!
//! - `wire`: requests to other brokers, and their responses.

#[cfg(test)]
mod tests;
mod wire;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use klamm_base::clock::{Backoff, Clock};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{LeaderEpoch, NodeId, Offset};
use klamm_client::{Outbox, Peer};
use klamm_coordinator::share_state::coordinator::ShareCoordinator;
use klamm_coordinator::share_state::core::{ShareStateRequest, ShareStateResponse};
use klamm_coordinator::share_state::types::{
    PersistedShareState, SharePartition, StateBatch, StateSummary, StateUpdate,
};

/// Time for which requests are retried, about as long as Kafka's five attempts.
const RETRY_TIMEOUT_MS: i64 = 15_000;
/// Initial delay between retries. It doubles each time, up to the maximum.
const BACKOFF_MS: i64 = 20;
const BACKOFF_MAX_MS: i64 = 1_000;

/// Location of a share coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorLocation {
    /// This broker.
    Local,
    /// Another broker.
    Broker(NodeId),
    /// Not available at the moment.
    Unavailable,
    /// Not available, because `__share_group_state` does not exist.
    NoTopic,
}

/// Cluster metadata and connections for the persister.
pub trait Brokers: Send + Sync + 'static {
    /// Returns the location of the leader of a `__share_group_state` partition.
    fn coordinator(&self, state_partition: i32) -> CoordinatorLocation;
    /// Returns the connection to a broker; `None` if there is none.
    fn connection(&self, id: NodeId) -> Option<Arc<Peer>>;
    /// Creates `__share_group_state` if it does not exist.
    fn create_state_topic(&self) -> BoxFuture<'static, ()>;
    /// Returns true if the topic exists, according to this broker's metadata.
    fn has_topic(&self, topic_id: Uuid) -> bool;
}

/// Request to another broker.
struct StateQuery {
    key: SharePartition,
    request: ShareStateRequest,
    response_sender: oneshot::Sender<Result<ShareStateResponse, ApiError>>,
}

/// Client for the state of share partitions.
pub struct Persister {
    local: Arc<ShareCoordinator>,
    brokers: Arc<dyn Brokers>,
    clock: Clock,
    /// One per kind of request.
    outboxes: [Arc<Outbox<StateQuery, SharePartition>>; wire::KINDS],
    /// Held while the topic is created, so that only one request creates it.
    creating: tokio::sync::Mutex<()>,
    stopped: CancellationToken,
}

impl Persister {
    pub fn new(
        local: Arc<ShareCoordinator>,
        brokers: Arc<dyn Brokers>,
        clock: Clock,
        request_timeout_ms: i64,
    ) -> Self {
        let outboxes = std::array::from_fn(|_| {
            let brokers = Arc::clone(&brokers);
            let key = |query: &StateQuery| query.key.clone();
            Outbox::new(key, move |id, queries| {
                let connection = brokers.connection(id);
                Box::pin(async move { wire::send_all(connection, queries, request_timeout_ms).await })
            })
        });
        Self {
            local,
            brokers,
            clock,
            outboxes,
            creating: tokio::sync::Mutex::default(),
            stopped: CancellationToken::new(),
        }
    }

    /// Ends all retries because the broker stops.
    pub fn stop(&self) {
        self.stopped.cancel();
    }

    /// Sends a request, with retries until the timeout.
    async fn send(
        &self,
        key: SharePartition,
        request: ShareStateRequest,
    ) -> Result<ShareStateResponse, ApiError> {
        let until_ms = self.clock.monotonic_ms() + RETRY_TIMEOUT_MS;
        let mut backoff = Backoff::from_ms(BACKOFF_MS, BACKOFF_MAX_MS);
        loop {
            let reply = self.send_once(&key, &request).await;
            let Err(error) = &reply else { return reply };
            let now_ms = self.clock.monotonic_ms();
            if now_ms >= until_ms || !self.is_retriable(&key, error.code) {
                return reply;
            }
            let again = self.clock.sleep_until((now_ms + backoff.next_pause_ms()).min(until_ms));
            if self.stopped.run_until_cancelled(again).await.is_none() {
                return reply;
            }
        }
    }

    async fn send_once(
        &self,
        key: &SharePartition,
        request: &ShareStateRequest,
    ) -> Result<ShareStateResponse, ApiError> {
        let state_partition = self.local.partition_for(&key.coordinator_key());
        let mut coordinator = self.brokers.coordinator(state_partition);
        if coordinator == CoordinatorLocation::NoTopic {
            coordinator = self.create_topic(state_partition).await;
        }
        match coordinator {
            CoordinatorLocation::Local => self.local.request(key, request.clone()).await,
            CoordinatorLocation::Broker(id) => {
                let (sender, receiver) = oneshot::channel();
                let query =
                    StateQuery { key: key.clone(), request: request.clone(), response_sender: sender };
                self.outboxes[wire::kind(request)].push(id, query);
                receiver.await.unwrap_or_else(|_| Err(ErrorCode::NetworkException.into()))
            }
            CoordinatorLocation::Unavailable | CoordinatorLocation::NoTopic => {
                Err(ErrorCode::CoordinatorNotAvailable.into())
            }
        }
    }

    async fn create_topic(&self, state_partition: i32) -> CoordinatorLocation {
        let _alone = self.creating.lock().await;
        let coordinator = self.brokers.coordinator(state_partition);
        if coordinator != CoordinatorLocation::NoTopic {
            return coordinator;
        }
        self.brokers.create_state_topic().await;
        self.brokers.coordinator(state_partition)
    }

    /// Returns true if the request should be retried after this error.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other codes are not retriable")]
    fn is_retriable(&self, key: &SharePartition, code: ErrorCode) -> bool {
        match code {
            ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotCoordinator
            | ErrorCode::NetworkException
            | ErrorCode::RequestTimedOut => true,
            // The coordinator's metadata may be older than this broker's.
            ErrorCode::UnknownTopicOrPartition => self.brokers.has_topic(key.topic_id),
            _ => false,
        }
    }

    /// Initializes the state of a share partition with this start offset; -1 if the group's configuration decides.
    ///
    /// # Errors
    /// `FENCED_STATE_EPOCH` for an older state epoch, `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of the coordinator
    /// lookup.
    pub async fn initialize(
        &self,
        key: SharePartition,
        state_epoch: i32,
        start_offset: Offset,
    ) -> Result<(), ApiError> {
        self.send(key, ShareStateRequest::Initialize { state_epoch, start_offset })
            .await
            .and_then(ShareStateResponse::done)
    }

    /// Reads the state of a share partition for a leader in this epoch.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if it is not initialized, `FENCED_LEADER_EPOCH`, `UNKNOWN_TOPIC_OR_PARTITION`, and the errors
    /// of the coordinator lookup.
    pub async fn read(
        &self,
        key: SharePartition,
        leader_epoch: LeaderEpoch,
    ) -> Result<PersistedShareState, ApiError> {
        self.send(key, ShareStateRequest::Read { leader_epoch }).await.and_then(ShareStateResponse::state)
    }

    /// Updates the state of a share partition.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if it is not initialized, `FENCED_LEADER_EPOCH`, `FENCED_STATE_EPOCH`,
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of the coordinator lookup.
    pub async fn write(
        &self,
        key: SharePartition,
        state_epoch: i32,
        leader_epoch: LeaderEpoch,
        start_offset: Offset,
        delivery_complete_count: i32,
        batches: Vec<StateBatch>,
    ) -> Result<(), ApiError> {
        let update =
            StateUpdate { state_epoch, leader_epoch, start_offset, delivery_complete_count, batches };
        self.send(key, ShareStateRequest::Write(update)).await.and_then(ShareStateResponse::done)
    }

    /// Deletes the state of a share partition.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of the coordinator lookup.
    pub async fn delete(&self, key: SharePartition) -> Result<(), ApiError> {
        self.send(key, ShareStateRequest::Delete).await.and_then(ShareStateResponse::done)
    }

    /// Reads the summary of a share partition, which need not be initialized.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and the errors of the coordinator lookup.
    pub async fn read_summary(
        &self,
        key: SharePartition,
        leader_epoch: LeaderEpoch,
    ) -> Result<StateSummary, ApiError> {
        self.send(key, ShareStateRequest::ReadSummary { leader_epoch })
            .await
            .and_then(ShareStateResponse::summary)
    }
}
