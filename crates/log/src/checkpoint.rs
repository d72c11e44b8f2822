//! Checkpoints of high watermarks (Kafka's `ReplicaManager.checkpointHighWatermarks`). The high watermark of a
//! replicated partition passes a batch only after the write of that batch, so it needs a write of its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::manager::LogManager;
use super::partition::{Inner, Partition};
use super::role::Role;
use klamm_base::clock::MonotonicClock as _;
use klamm_storage::{Durability, Key, Ops, Purpose};

/// Partitions whose high watermark moved since the last checkpoint.
#[derive(Default)]
pub(crate) struct Checkpoints {
    pub due: Mutex<BTreeSet<(Uuid, i32)>>,
    /// Notified when `due` gets its first entry.
    added: Notify,
}

impl LogManager {
    /// Stores a high watermark at most `interval_ms` after it moved. Sleeps while none moves. Drop the future to
    /// stop it. As in Kafka, an interval below 1 disables periodic checkpoints.
    pub async fn run_checkpoints(self: Arc<Self>, interval_ms: i64) {
        if interval_ms < 1 {
            return;
        }
        let clock = self.clock().pace().clone();
        loop {
            self.shared().checkpoints.added.notified().await;
            clock.sleep_for(interval_ms).await;
            self.checkpoint_high_watermarks();
        }
    }

    /// Queues a write for each high watermark that moved since the last call.
    pub fn checkpoint_high_watermarks(&self) {
        let due = std::mem::take(&mut *self.shared().checkpoints.due.lock());
        for partition in due.into_iter().filter_map(|(topic_id, index)| self.get(topic_id, index)) {
            partition.checkpoint();
        }
    }
}

impl Partition {
    /// Includes this partition in the next checkpoint. A single replica needs none, as it stores its log end as
    /// the high watermark. Nor does the quorum, which determines its own after a start.
    pub(crate) fn request_checkpoint(&self, inner: &mut Inner) {
        if inner.is_checkpoint_due || inner.role.is_alone() || matches!(inner.role, Role::Quorum { .. }) {
            return;
        }
        inner.is_checkpoint_due = true;
        let checkpoints = &self.shared.checkpoints;
        let mut due = checkpoints.due.lock();
        if due.insert((self.topic_id(), self.index())) && due.len() == 1 {
            checkpoints.added.notify_one();
        }
    }

    /// Queues a write of the high watermark. It holds the lock, so that it is ordered with appends, truncations and the
    /// deletion.
    pub fn checkpoint(&self) {
        let mut inner = self.inner.lock();
        inner.is_checkpoint_due = false;
        if inner.is_deleted {
            return;
        }
        // After a failed write the state in memory may be ahead of the store.
        if self.shared.store.refusal(Purpose::Metadata).is_some() {
            self.request_checkpoint(&mut inner);
            return;
        }
        let mut ops = Ops::new();
        ops.put(&Key::PartitionState { partition: self.id() }, inner.state().encode());
        // If this write fails, `restore` requests another checkpoint.
        drop(self.shared.store.commit(ops, Durability::Process));
    }
}
