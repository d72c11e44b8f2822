//! Checkpoints of high watermarks (Kafka's `ReplicaManager.checkpointHighWatermarks`). The high watermark of a
//! replicated partition passes a batch only after the write of that batch, so it needs a write of its own.

use std::sync::Arc;

use super::LogManager;

impl LogManager {
    /// Stores a high watermark at most `interval_ms` after it moved. Sleeps while none moves. Drop the future to
    /// stop it. As in Kafka, an interval below 1 disables periodic checkpoints.
    pub async fn run_checkpoints(self: Arc<Self>, interval_ms: i64) {
        if interval_ms < 1 {
            return;
        }

        let clock = self.clock().real_clock().clone();
        loop {
            self.shared().checkpoints.added.notified().await;
            clock.sleep_for(interval_ms).await;
            self.checkpoint_high_watermarks();
        }
    }

    /// Queues a write for each high watermark that moved since the last call.
    pub fn checkpoint_high_watermarks(&self) {
        let due = std::mem::take(&mut *self.shared().checkpoints.due.lock());
        for (topic_id, index) in due {
            if let Some(partition) = self.get(topic_id, index) {
                partition.checkpoint();
            }
        }
    }
}
