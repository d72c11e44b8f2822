//! Lets a node notice a disk that hangs. Nothing here calls RocksDB or the file system, which would hang too.

use super::Store;
use klamm_base::clock::Clock;

/// Checks within one timeout. They are counted instead of the time, as a suspended process has not waited for its disk.
const CHECKS: i64 = 10;

impl Store {
    /// Returns once commits have waited for `timeout_ms`, or up to a tenth more, and none has completed.
    pub async fn until_hung(&self, clock: &Clock, timeout_ms: i64) {
        let mut awaited_round = self.shared.writer.awaited_round();
        let mut checks_without_progress = 0;
        while checks_without_progress < CHECKS {
            clock.sleep_for((timeout_ms / CHECKS).max(1)).await;

            let previous_round = awaited_round;
            awaited_round = self.shared.writer.awaited_round();
            if awaited_round.is_some() && awaited_round == previous_round {
                checks_without_progress += 1;
            } else {
                checks_without_progress = 0;
            }
        }
    }

    /// Stops group commits from writing to a disk on their callers' threads, where a hang would block timers and
    /// connections. A small write then costs two thread switches more.
    pub fn write_only_on_own_thread(&self) {
        if self.shared.database.memory().is_none() {
            self.shared.writer.write_only_on_writer_thread();
        }
    }
}
