//! Settings and expiry of the [copies of truncated records](crate::partition::preserve).

use std::collections::HashSet;
use std::fs;
use std::sync::atomic::Ordering;

use super::LogManager;
use crate::partition::preserve::COMMITTED_SUFFIX;
use klamm_base::types::TimestampMs;
use klamm_storage::TRUNCATED_DIRECTORY;

impl LogManager {
    /// Sets `klamm.log.preserve.ms`.
    pub fn set_preserve_ms(&self, keep_ms: i64) {
        self.shared().preservation.keep_ms.store(keep_ms, Ordering::Relaxed);
    }

    /// Sets `klamm.retention.hold.topics`.
    pub fn set_held_topics(&self, topics: HashSet<String>) {
        *self.shared().preservation.held_topics.lock() = topics;
    }

    /// Number of copies with committed records. Those that an operator removes count until the next retention check.
    pub fn committed_truncations(&self) -> usize {
        *self.shared().preservation.committed.lock()
    }

    /// Removes the copies that were made up to this time, and counts the others.
    pub(crate) fn expire_copies(&self, until_ms: TimestampMs) {
        let mut committed = self.shared().preservation.committed.lock();
        *committed = 0;

        let Ok(entries) = fs::read_dir(self.store().directory().join(TRUNCATED_DIRECTORY)) else { return };
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some((time, _)) = name.split_once('-') else { continue };
            let Ok(created_ms) = time.parse::<TimestampMs>() else { continue };

            if created_ms > until_ms {
                *committed += usize::from(name.ends_with(COMMITTED_SUFFIX));
            } else if let Err(error) = fs::remove_dir_all(entry.path()) {
                tracing::warn!(name, %error, "cannot remove expired copy of truncated records");
            } else {
                tracing::info!(name, "removed expired copy of truncated records");
            }
        }
    }
}
