//! What all partitions of a broker share: the store, the clock, and the queues of the background tasks.

use std::collections::{BTreeSet, HashSet};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::Partition;
use super::remote_log::RemoteLog;
use crate::damage::DamagedLogs;
use crate::leadership::RegisteredBrokers;
use crate::pause::AcknowledgementGate;
use crate::removal::RemovalGate;
use crate::role::IsrChanges;
use crate::tail::TailCache;
use klamm_base::clock::VirtualClock;
use klamm_base::types::TimestampMs;
use klamm_storage::{Store, WritePurpose};

/// State shared by all partitions of a broker.
pub struct LogContext {
    pub store: Store,
    pub clock: VirtualClock,
    pub(crate) tails: Arc<TailCache>,
    /// Time of the next sync on the monotonic clock, `i64::MAX` when none is needed.
    pub(crate) sync_at_ms: AtomicI64,
    /// Notifies the sync task that the next sync is due earlier.
    pub(crate) sync_sooner: Notify,
    /// Registered brokers.
    pub brokers: ArcSwap<RegisteredBrokers>,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max_ms: i64,
    /// Partitions with a follower that can join the ISR.
    pub isr_candidates: IsrCandidates,
    pub isr_changes: Mutex<IsrChanges>,
    /// Partitions whose high watermark has to be stored.
    pub(crate) checkpoints: CheckpointQueue,
    pub(crate) removals: RemovalGate,
    /// Logs that may be damaged.
    pub(crate) damaged_logs: DamagedLogs,
    pub(crate) preservation: PreservationState,
    /// Holds back acknowledgements during an [`AcknowledgementPause`](crate::AcknowledgementPause).
    pub(crate) ack_gate: Arc<AcknowledgementGate>,
    /// Set if this broker has tiered storage.
    pub(crate) remote: OnceLock<Weak<dyn RemoteLog>>,
}

impl LogContext {
    /// Time up to which data may expire; `None` if this node's clock is not to be trusted. A full disk must be freed even
    /// then.
    pub(crate) fn expiry_ms(&self) -> Option<TimestampMs> {
        self.clock.expiry_ms().or_else(|| self.is_disk_full().then(|| self.clock.urgent_expiry_ms()))
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        self.store.refusal(WritePurpose::Records).is_some()
    }

    /// Requests a sync of everything that is queued, within this time.
    pub(super) fn sync_within(&self, flush_ms: i64) {
        let at_ms = self.clock.real_clock().monotonic_ms().get().saturating_add(flush_ms);
        // The plain load spares most appends a write to the shared value.
        if at_ms >= self.sync_at_ms.load(Ordering::Relaxed) {
            return;
        }

        let previous_ms = self.sync_at_ms.fetch_min(at_ms, Ordering::Relaxed);
        if at_ms < previous_ms {
            self.sync_sooner.notify_one();
        }
    }
}

/// Partitions whose high watermark moved since the last checkpoint.
#[derive(Default)]
pub(crate) struct CheckpointQueue {
    /// Topic ids and partition numbers.
    pub due: Mutex<BTreeSet<(Uuid, i32)>>,
    /// Notified when `due` gets its first entry.
    pub added: Notify,
}

/// A broker's settings for keeping records beyond their deletion, and its count of the copies.
pub(crate) struct PreservationState {
    /// `klamm.log.preserve.ms`; unlimited until the metadata is loaded.
    pub keep_ms: AtomicI64,
    /// `klamm.retention.hold.topics`.
    pub held_topics: Mutex<HashSet<String>>,
    /// Number of copies with committed records. Locked while folders are named, counted or removed.
    pub committed: Mutex<usize>,
}

impl Default for PreservationState {
    fn default() -> Self {
        Self { keep_ms: AtomicI64::new(i64::MAX), held_topics: Mutex::default(), committed: Mutex::new(0) }
    }
}

/// Partitions that this node leads and that have a follower which can join the ISR.
#[derive(Default)]
pub struct IsrCandidates {
    partitions: Mutex<Vec<Arc<Partition>>>,
    added: Notify,
}

impl IsrCandidates {
    pub(crate) fn add(&self, partition: Arc<Partition>) {
        self.partitions.lock().push(partition);
        self.added.notify_one();
    }

    /// Waits until there are any, and takes them.
    pub(crate) async fn take(&self) -> Vec<Arc<Partition>> {
        loop {
            let partitions = std::mem::take(&mut *self.partitions.lock());
            if !partitions.is_empty() {
                return partitions;
            }
            self.added.notified().await;
        }
    }
}
