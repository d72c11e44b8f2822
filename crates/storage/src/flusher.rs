//! Time-based flushing. RocksDB flushes only full memtables, so the WAL of a quiet broker would cover days, and
//! corruption in it would lose everything written since. The same thread applies the [size of the memtables](super::memtable_size).
//!
//! After a compaction has found a corrupt SST file, compactions stop, and small SST files would pile up. So the
//! timer then fsyncs the WAL instead of flushing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::database::ReopenableDatabase;
use super::memtable_size::MemtableSizer;
use super::rocks::RocksDatabase;
use super::status::StoreStatus;
use super::throttle;
use super::writer::StoreWriter;

const INTERVAL: Duration = Duration::from_secs(1);
/// A write may go unnoticed for up to one interval, so it is flushed after at most 10 s.
const AGE_MAX: Duration = Duration::from_secs(8);

pub(crate) struct MemtableFlusher {
    database: Arc<ReopenableDatabase>,
    writer: Arc<StoreWriter>,
    status: Arc<StoreStatus>,
    sizer: MemtableSizer,
    /// True after a change of the size has failed. It is repeated, as RocksDB may have applied only a part of it.
    is_size_unknown: bool,
}

impl MemtableFlusher {
    pub fn new(
        database: Arc<ReopenableDatabase>,
        writer: Arc<StoreWriter>,
        status: Arc<StoreStatus>,
    ) -> Self {
        Self { database, writer, status, sizer: MemtableSizer::default(), is_size_unknown: false }
    }

    /// Flushes old writes and sizes the memtables until the store closes.
    pub fn run(mut self) {
        let mut age = WalAge::default();
        while self.status.sleep(INTERVAL) {
            let Ok(rocks) = self.database.rocks() else { continue };
            if self.status.has_failed() {
                continue;
            }

            // A second flush would only compete with a slow one.
            if age.is_due(rocks.unflushed_wal(), Instant::now()) && rocks.memtables().full == 0 {
                // Without compactions, small SST files would pile up until reads run out of descriptors. Recovery or the
                // next write reports an error.
                let _ = if self.database.compacts() { rocks.flush() } else { rocks.sync() };
            }
            self.resize_memtables(&rocks);
        }
    }

    fn resize_memtables(&mut self, rocks: &RocksDatabase) {
        let Some(memtables_max) = self.database.memtables_max else { return };
        let memtables = rocks.memtables();
        let limits = self.writer.memtable_limits();
        let bytes = self.sizer.choose(memtables.bytes_each, rocks.blob_file_count(), limits, Instant::now());
        if bytes == memtables.bytes_each && !self.is_size_unknown {
            return;
        }

        // RocksDB would stall all writes if more await a flush than it then allows.
        let count = throttle::resized_count(memtables_max, bytes);
        if bytes > memtables.bytes_each && memtables.full >= count {
            return;
        }

        let resized = rocks.resize_memtables(bytes, count);
        match &resized {
            Ok(()) => tracing::debug!(bytes, count, "memtables resized"),
            Err(_) if self.is_size_unknown => {}
            Err(error) => tracing::warn!(%error, "cannot resize the memtables, retrying"),
        }
        self.is_size_unknown = resized.is_err();
    }
}

#[derive(Default)]
struct WalAge {
    /// Number of the oldest WAL file with unflushed writes.
    oldest_wal: Option<u64>,
    /// Time at which that file was first seen.
    seen_at: Option<Instant>,
}

impl WalAge {
    /// Records the oldest unflushed WAL file. Returns true if it has been the same for [`AGE_MAX`].
    fn is_due(&mut self, oldest_wal: Option<u64>, now: Instant) -> bool {
        if oldest_wal != self.oldest_wal {
            self.oldest_wal = oldest_wal;
            self.seen_at = oldest_wal.map(|_| now);
        }
        self.seen_at.is_some_and(|seen_at| now - seen_at >= AGE_MAX)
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
