//! Time-based flushing. RocksDB flushes only full memtables, so the WAL of a quiet broker would cover days, and
//! corruption in it would lose everything written since.

use std::time::{Duration, Instant};

use super::database::Database;
use super::status::Status;

const INTERVAL: Duration = Duration::from_secs(1);
/// A write may go unnoticed for up to one interval, so it is flushed after at most 10 s.
const AGE_MAX: Duration = Duration::from_secs(8);

/// Flushes old writes until the store closes.
pub fn run(database: &Database, status: &Status) {
    let mut age = WalAge::default();
    while status.pause(INTERVAL) {
        let Ok(rocks) = database.rocks() else { continue };
        // A second flush would only compete with a slow one.
        if !status.has_failed()
            && age.is_due(rocks.unflushed_wal(), Instant::now())
            && rocks.memtables().full == 0
        {
            // Without compactions, small SST files would pile up until reads run out of descriptors. Recovery or the
            // next write reports an error.
            let _ = if database.compacts() { rocks.flush() } else { rocks.sync() };
        }
    }
}

/// Oldest WAL file with unflushed writes, and the time at which it was first seen.
#[derive(Default)]
struct WalAge(Option<(u64, Instant)>);

impl WalAge {
    fn is_due(&mut self, wal: Option<u64>, now: Instant) -> bool {
        self.0 = wal.map(|wal| self.0.filter(|(seen, _)| *seen == wal).unwrap_or((wal, now)));
        self.0.is_some_and(|(_, since)| now - since >= AGE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flush_is_due_when_one_wal_stays_unflushed() {
        let (mut age, start) = (WalAge::default(), Instant::now());
        let steps = [
            (0, None),
            (20, Some(4)),
            (27, Some(4)),
            (28, Some(9)),
            (35, Some(9)),
            (36, Some(9)),
            (37, None),
        ];
        let due = steps.map(|(second, wal)| age.is_due(wal, start + Duration::from_secs(second)));
        assert_eq!(due, [false, false, false, false, false, true, false]);
    }
}
