//! Logs that the metadata neither assigns to this broker nor proves to be deleted. They are set aside: nothing reads,
//! writes or cleans them. They return if they are assigned again, and are deleted after `klamm.log.preserve.ms`.
//!
//! The stored topic name of a stray ends with `@` and the time at which it was set aside.

use std::sync::Arc;

use uuid::Uuid;

use super::LogManager;
use crate::partition::Partition;
use crate::removal::RemovalReason;
use crate::state::encode_name;
use klamm_base::error::StorageError;
use klamm_base::types::{TimestampMs, kafka_id};
use klamm_storage::{Durability, StoreKey, WriteBatch};

/// Log that is set aside.
pub(crate) struct StrayLog {
    pub log: Arc<Partition>,
    pub since_ms: TimestampMs,
}

/// Splits a stored name into the topic and, for a stray, the time.
pub(crate) fn split_name(name: &str) -> (&str, Option<TimestampMs>) {
    match name.split_once('@') {
        Some((topic, time)) => (topic, time.parse().ok()),
        None => (name, None),
    }
}

impl LogManager {
    /// Sets partitions of a topic aside. Blocks for a small write.
    ///
    /// # Errors
    /// When the store cannot be written. They are set aside nevertheless.
    pub fn set_aside(&self, topic_id: Uuid, partitions: &[i32]) -> Result<(), StorageError> {
        let _creating = self.next_id.lock();
        let since_ms = self.clock().now_ms();

        let mut ops = WriteBatch::new();
        for log in self.take_out_of_service(topic_id, partitions) {
            log.offline();
            let offsets = log.offsets();
            tracing::warn!(
                partition = log.name(),
                topic_id = %kafka_id(topic_id),
                offsets = ?(offsets.log_start..offsets.log_end),
                "log is not in the metadata, setting it aside for klamm.log.preserve.ms"
            );

            let partition = log.index();
            let stray_name = format!("{}@{since_ms}", log.topic());
            ops.put(&StoreKey::Partition { topic_id, partition }, encode_name(log.id(), &stray_name));
            self.strays.lock().insert((topic_id, partition), StrayLog { log, since_ms });
        }

        if ops.is_empty() { Ok(()) } else { self.store().commit_blocking(ops, Durability::Process) }
    }

    /// Returns the logs that are set aside.
    pub fn strays(&self) -> Vec<Arc<Partition>> {
        self.strays.lock().values().map(|stray| Arc::clone(&stray.log)).collect()
    }

    /// Returns the logs of a topic, including those that are set aside.
    pub fn stored_logs(&self, topic_id: Uuid) -> Vec<Arc<Partition>> {
        let mut logs: Vec<_> = self
            .partitions_of(topic_id)
            .into_iter()
            .filter_map(|number| self.get(topic_id, number))
            .collect();

        for (_, stray) in self.strays.lock().range((topic_id, 0)..=(topic_id, i32::MAX)) {
            logs.push(Arc::clone(&stray.log));
        }
        logs
    }

    /// Returns a log, even if it is set aside.
    pub(crate) fn stored_log(&self, topic_id: Uuid, partition: i32) -> Option<Arc<Partition>> {
        self.get(topic_id, partition)
            .or_else(|| self.strays.lock().get(&(topic_id, partition)).map(|stray| Arc::clone(&stray.log)))
    }

    /// Deletes the logs that were set aside up to this time.
    pub(crate) fn expire_strays(&self, until_ms: TimestampMs) {
        let _creating = self.next_id.lock();
        let expired: Vec<_> = self
            .strays
            .lock()
            .extract_if(.., |_, stray| stray.since_ms <= until_ms)
            .map(|(_, stray)| stray.log)
            .collect();
        // A failed deletion is retried.
        let _ = self.delete_logs(&expired, RemovalReason::StrayExpired);
    }
}
