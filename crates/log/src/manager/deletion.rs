//! Deletion of whole logs.

use std::sync::Arc;

use uuid::Uuid;

use super::LogManager;
use crate::partition::Partition;
use crate::removal::{RemovalPermit, RemovalReason, RemovalTarget};
use crate::state::delete_log;
use klamm_base::error::StorageError;
use klamm_base::types::PartitionId;
use klamm_storage::{Durability, StoreKey, WriteBatch};

/// Log to delete from the store.
pub(crate) struct LogDeletion {
    pub topic_id: Uuid,
    pub index: i32,
    pub id: PartitionId,
    pub reason: RemovalReason,
    pub permit: RemovalPermit,
}

impl LogManager {
    /// Deletes all logs of a topic whose deletion is committed, like [`Self::delete`].
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn delete_topic(&self, topic_id: Uuid) -> Result<(), StorageError> {
        let partitions: Vec<i32> = self.stored_logs(topic_id).iter().map(|log| log.index()).collect();
        self.delete(topic_id, &partitions, RemovalReason::TopicDeleted)
    }

    /// Deletes partitions that were reassigned to other brokers, like [`Self::delete`].
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn delete_partitions(&self, topic_id: Uuid, partitions: &[i32]) -> Result<(), StorageError> {
        self.delete(topic_id, partitions, RemovalReason::Reassigned)
    }

    /// Deletes logs, also strays. Callers that wait for them are woken with an error. Blocks for a small write.
    ///
    /// # Errors
    /// When the store cannot be written. [`Self::retry_deletions`] then completes the deletion.
    pub fn delete(
        &self,
        topic_id: Uuid,
        partitions: &[i32],
        reason: RemovalReason,
    ) -> Result<(), StorageError> {
        let _creating = self.next_id.lock();
        let mut logs = self.take_out_of_service(topic_id, partitions);
        for index in partitions {
            if let Some(stray) = self.strays.lock().remove(&(topic_id, *index)) {
                logs.push(stray.log);
            }
        }
        self.delete_logs(&logs, reason)
    }

    /// Deletes logs that are out of service. The caller has locked `next_id`.
    pub(crate) fn delete_logs(
        &self,
        logs: &[Arc<Partition>],
        reason: RemovalReason,
    ) -> Result<(), StorageError> {
        let mut deletions = Vec::with_capacity(logs.len());
        for log in logs {
            // It refuses appends from now on, so none is queued behind the deletion.
            log.mark_deleted();

            let offsets = log.offsets();
            let removed = RemovalTarget::Log(offsets.log_start..offsets.log_end);
            let permit = self.removals().permit(log.name(), removed, reason);
            deletions.push(LogDeletion {
                topic_id: log.topic_id(),
                index: log.index(),
                id: log.id(),
                reason,
                permit,
            });
        }
        self.delete_from_store(deletions)
    }

    /// Deletes logs in one write. If that fails, keeps them for [`Self::retry_deletions`].
    fn delete_from_store(&self, deletions: Vec<LogDeletion>) -> Result<(), StorageError> {
        if deletions.is_empty() {
            return Ok(());
        }

        let mut ops = WriteBatch::new();
        for &LogDeletion { topic_id, index, id: partition, reason, ref permit } in &deletions {
            // A partition that was created again since a failed deletion keeps its name.
            if self.stored_log(topic_id, index).is_none() {
                ops.delete(&StoreKey::Partition { topic_id, partition: index });
            }
            delete_log(&mut ops, partition, permit);
            // The time as a stray counts towards the seven days in which deleted records leave the disk.
            if reason == RemovalReason::StrayExpired {
                ops.erase_now(partition);
            }
        }

        let result = self.store().commit_blocking(ops, Durability::Process);
        if result.is_err() {
            self.failed_deletions.lock().extend(deletions);
        }
        result
    }

    /// Repeats the deletions whose write has failed, once the store works again. Blocks.
    ///
    /// # Errors
    /// When the store cannot be written. The deletions are kept for the next call.
    pub fn retry_deletions(&self) -> Result<(), StorageError> {
        if let Some(failure) = self.store().failure() {
            return Err(failure);
        }

        let _creating = self.next_id.lock();
        let failed = std::mem::take(&mut *self.failed_deletions.lock());
        self.delete_from_store(failed)
    }
}
