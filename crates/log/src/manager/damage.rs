//! The [damaged](crate::damage) logs of a broker.

use std::collections::HashMap;
use std::sync::Arc;

use uuid::Uuid;

use super::LogManager;
use super::deletion::LogDeletion;
use crate::damage::{LogDamage, RepairState};
use crate::partition::Partition;
use crate::removal::{RemovalReason, RemovalTarget};
use klamm_base::error::StorageError;

impl LogManager {
    /// Returns the logs that are damaged or still excluded from the ISR, without strays.
    pub fn damaged_logs(&self) -> Vec<Arc<Partition>> {
        let listed = &self.shared().damaged_logs.logs;
        let keys = listed.lock().clone();

        let mut damaged_logs = Vec::new();
        for (topic_id, index) in keys {
            let Some(log) = self.get(topic_id, index) else { continue };

            // Locked until the log is off the list, so that new damage is not missed.
            let inner = log.inner.lock();
            if inner.repair.damage.is_empty() && !inner.repair.is_excluded_from_isr {
                listed.lock().remove(&(topic_id, index));
                continue;
            }
            drop(inner);
            damaged_logs.push(log);
        }
        damaged_logs
    }

    /// Waits until the damage of any log has changed. Only one task may wait.
    pub async fn damage_changed(&self) {
        self.shared().damaged_logs.changed.notified().await;
    }

    /// Reads the damage of all logs at startup. A note without a log belongs to a replacement that was not completed.
    pub(crate) fn load_damage(&self) -> Result<(), StorageError> {
        let mut notes: HashMap<_, _> = self.store().noted_damage()?.into_iter().collect();
        if notes.is_empty() {
            return Ok(());
        }

        for log in self.all().into_iter().chain(self.strays()) {
            let Some(note) = notes.remove(&log.id()) else { continue };
            let stored = LogDamage::decode(&note);
            if !stored.corrupt_ranges.is_empty() {
                log.report_corrupt_ranges(&stored, "found before this start");
            }
            log.inner.lock().repair =
                RepairState { damage: stored, is_excluded_from_isr: true, ..RepairState::default() };
            log.list_as_damaged();
        }

        for id in notes.into_keys() {
            let reason = RemovalReason::Unused;
            let permit = self.removals().permit("an incomplete copy", RemovalTarget::Log(0..0), reason);
            self.failed_deletions.lock().push(LogDeletion {
                topic_id: Uuid::nil(),
                index: 0,
                id,
                reason,
                permit,
            });
        }
        Ok(())
    }
}
