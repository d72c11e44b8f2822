//! The registry's interface to the topic `_schemas`.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use uuid::Uuid;

use klamm_base::clock::Backoff;
use klamm_base::types::{LeaderEpoch, NodeId, Offset};
use klamm_protocol::batch::BatchView;
use klamm_registry::TOPIC;

/// Why `_schemas` cannot be read or written. The text names the cause, and the fix if it is not temporary.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Unavailable {
    message: String,
    /// False if it lasts until an operator acts.
    pub is_temporary: bool,
    /// True if the log is known to have advanced without this node, whose state must then not be served.
    pub(crate) is_behind: bool,
}

impl Unavailable {
    pub(crate) fn temporary(message: impl Into<String>) -> Self {
        Self { message: message.into(), is_temporary: true, is_behind: false }
    }

    pub(crate) fn behind(message: impl Into<String>) -> Self {
        Self { is_behind: true, ..Self::temporary(message) }
    }

    pub(crate) fn lasting(message: impl Into<String>) -> Self {
        Self { message: message.into(), is_temporary: false, is_behind: false }
    }
}

/// The topic, with the leader of its partition.
#[derive(Clone, Copy, Debug)]
pub struct SchemasTopic {
    pub id: Uuid,
    pub leader: NodeId,
    pub leader_epoch: LeaderEpoch,
}

/// A prefix of the log. Logs that have the same position have the same records before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SchemaLogPosition {
    /// Nil if there is no topic.
    pub topic: Uuid,
    /// Offset after the last record.
    pub offset: Offset,
    /// Leader epoch of the last batch; `None` before the first.
    pub epoch: Option<LeaderEpoch>,
}

pub type Reply<'a, T> = BoxFuture<'a, Result<T, Unavailable>>;

/// Requests about `_schemas`. One value serves one of them at a time, and tries it once.
pub trait Log: Send + Sync {
    /// `None` if this node does not know the topic. Fails unless it has one partition.
    fn locate(&self) -> Reply<'_, Option<SchemasTopic>>;

    /// Asks the controller and the other brokers whether the topic exists, as this node's metadata may lag.
    fn exists(&self) -> Reply<'_, bool>;

    /// Creates the topic unless it exists.
    fn create(&self) -> Reply<'_, ()>;

    /// `max.message.bytes`. Fails unless `cleanup.policy` is exactly `compact`.
    fn batch_bytes(&self) -> Reply<'_, usize>;

    /// The `max.message.bytes` that a new topic gets.
    fn default_batch_bytes(&self) -> Reply<'_, usize>;

    fn start(&self, topic: SchemasTopic) -> Reply<'_, Offset>;

    /// Offset after the last committed record, as far as this leader knows.
    fn committed_end(&self, topic: SchemasTopic) -> Reply<'_, Offset>;

    /// Fails unless all in-sync replicas still follow this leader. One that was paused or cut off may not know of its
    /// successor, but that was one of them. Also fails while an eligible leader replica could be the successor.
    fn confirm_leader(&self, topic: SchemasTopic) -> Reply<'_, ()>;

    /// Committed batches from the one that holds `offset`, after a short wait if there are none. `None` if the offset is
    /// outside the log.
    fn read(&self, topic: SchemasTopic, offset: Offset) -> Reply<'_, Option<Vec<BatchView>>>;

    /// Waits for this node's [turn](crate::leader::Turns). Returns the end of the log, which may not be committed yet.
    fn take_turn(&self, topic: SchemasTopic) -> Reply<'_, Offset>;

    fn end_turn(&self, topic: SchemasTopic) -> Reply<'_, ()>;

    /// Appends a batch if the log ends at the position, and ends the turn. True once the batch is committed, false if the
    /// log ends elsewhere. After a temporary error the batch may be appended, even later.
    fn append(&self, topic: SchemasTopic, position: SchemaLogPosition, batch: Bytes) -> Reply<'_, bool>;

    /// A group in which other registries elect their leader, if it has members.
    fn rival_group(&self) -> Reply<'_, Option<String>>;
}

/// Checks the offset at which the log starts. Retention and DeleteRecords move it, and compaction does not.
///
/// # Errors
/// The log has lost records, so it no longer shows which ids were given.
pub fn check_start(start: Offset) -> Result<(), Unavailable> {
    if start == 0 {
        return Ok(());
    }
    Err(Unavailable::lasting(format!(
        "Topic {TOPIC} has lost its records before offset {start} to retention or DeleteRecords, so their ids could \
         be given to other schemas. Do not restart a node that still serves them: save them first. Then delete the \
         topic, and seed a backup or import the schemas."
    )))
}

/// Pauses between attempts, which double up to a limit.
pub struct RegistryBackoff(Backoff);

impl RegistryBackoff {
    pub fn up_to(limit: Duration) -> Self {
        Self(Backoff::new(Duration::from_millis(1), limit))
    }

    pub async fn pause(&mut self) {
        tokio::time::sleep(self.0.next_pause()).await;
    }
}
