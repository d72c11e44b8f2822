//! Lets a node notice a disk that hangs. Nothing here calls RocksDB or the file system, which would hang too.

use super::Store;
use klamm_base::clock::{Clock, MonotonicClock as _};

/// Checks within one timeout. They are counted instead of the time, as a suspended process has not waited for its disk.
const CHECKS: i64 = 10;

impl Store {
    /// Returns once commits have waited for `timeout_ms`, or up to a tenth more, and none has completed.
    pub async fn until_hung(&self, clock: &Clock, timeout_ms: i64) {
        let (mut awaited, mut checks) = (self.shared.writer.awaited_round(), 0);
        while checks < CHECKS {
            clock.sleep_for((timeout_ms / CHECKS).max(1)).await;
            let before = std::mem::replace(&mut awaited, self.shared.writer.awaited_round());
            checks = if awaited.is_some() && awaited == before { checks + 1 } else { 0 };
        }
    }

    /// Stops group commits from writing to a disk on their callers' threads, where a hang would block timers and
    /// connections. A small write then costs two thread switches more.
    pub fn write_only_on_own_thread(&self) {
        if self.shared.database.memory().is_none() {
            self.shared.writer.spare_callers();
        }
    }
}
