//! Interface through which logs use tiered storage.

use std::pin::Pin;
use std::sync::Arc;

use super::Partition;
use crate::types::{FoundOffset, LogRead};
use klamm_base::error::ApiError;
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TimestampMs};
use klamm_protocol::producer_snapshot::ProducerEntry;

/// Topic with the states of the remote segments.
pub const REMOTE_METADATA_TOPIC: &str = "__remote_log_metadata";

pub type RemoteReply<T> = Pin<Box<dyn Future<Output = Result<T, ApiError>> + Send>>;

/// Tiered storage, as logs and their readers use it.
pub trait RemoteLog: Send + Sync {
    /// False while the broker replays metadata at its start, in which a topic may be disabled that is tiered again now.
    fn is_running(&self) -> bool;

    /// Fills `read` with batches as [`Partition::read`] does, without blocking. If they have to be downloaded, it stays
    /// empty, and [`Partition::notify_readers`] follows.
    ///
    /// # Errors
    /// The last download failed.
    fn read(
        self: Arc<Self>,
        log: &Partition,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        read: &mut LogRead,
    ) -> Result<(), ApiError>;

    /// Like [`Self::read`], for a caller that may discard a result above `kept_bytes` and ask for it again.
    fn read_tentatively(
        self: Arc<Self>,
        log: &Partition,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        _kept_bytes: usize,
        read: &mut LogRead,
    ) -> Result<(), ApiError> {
        self.read(log, offset, max_bytes, at_least_one_batch, read)
    }

    /// Finds the first record below `end` whose timestamp is at least `target`.
    fn search(
        self: Arc<Self>,
        log: Arc<Partition>,
        target: TimestampMs,
        end: Offset,
    ) -> RemoteReply<Option<FoundOffset>>;

    /// Returns the state with which a follower continues whose leader has moved its next records to tiered storage.
    fn follower_start(
        self: Arc<Self>,
        log: Arc<Partition>,
        leader: NodeId,
        leader_epoch: LeaderEpoch,
    ) -> RemoteReply<RemoteStart>;
}

/// State of a log whose records are all in tiered storage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteStart {
    pub log_start: Offset,
    pub log_end: Offset,
    /// Start offsets of the leader epochs.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    pub producers: Vec<ProducerEntry>,
}
