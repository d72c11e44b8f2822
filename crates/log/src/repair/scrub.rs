//! Background search for damage: where reads have failed, and slowly through all records.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use crate::manager::LogManager;
use crate::partition::Partition;
use klamm_base::types::{Offset, PartitionId};
use klamm_storage::{Durability, WriteBatch, WritePurpose};

/// A step reads for this long, and a multiple of its duration passes before the next. That limits the scrub to half a
/// percent of a core and of the disk's time.
const STEP: Duration = Duration::from_millis(2);
const PAUSE_FACTOR: u32 = 200;
/// A step that was suspended must not stop the scrub for days.
const PAUSE_MAX_MS: i64 = 30_000;
/// Delay of the first pass, and the interval in which the position of a pass is stored for the next process.
const PERIOD_MS: i64 = 600_000;
const START: (PartitionId, Offset) = (PartitionId(0), 0);

/// The logs that a pass has yet to read.
struct ScrubQueue {
    /// In reverse order, so the last one is read now. Each comes with its next offset.
    logs: Vec<(Arc<Partition>, Offset)>,
    /// Where the present log ended when the pass reached it. A log may grow faster than it is verified.
    current_end: Option<Offset>,
}

impl ScrubQueue {
    /// Queues the logs from a position on, in the order of their ids.
    fn new(mut logs: Vec<Arc<Partition>>, (start_id, start_offset): (PartitionId, Offset)) -> Self {
        logs.retain(|log| log.id() >= start_id);
        logs.sort_by_cached_key(|log| std::cmp::Reverse(log.id()));

        let mut queued = Vec::with_capacity(logs.len());
        for log in logs {
            let offset = if log.id() == start_id { start_offset } else { 0 };
            queued.push((log, offset));
        }
        Self { logs: queued, current_end: None }
    }

    /// Returns where the pass continues, or where the next one starts.
    fn position(&self) -> (PartitionId, Offset) {
        self.logs.last().map_or(START, |(log, offset)| (log.id(), *offset))
    }

    /// Verifies some extents, and returns how long that took.
    fn step(&mut self) -> Duration {
        let began = Instant::now();
        while began.elapsed() < STEP
            && let Some((log, offset)) = self.logs.last_mut()
        {
            let end = *self.current_end.get_or_insert_with(|| log.stored_end());
            match log.verify(*offset, |_| began.elapsed() < STEP) {
                Ok(Some(next)) if next < end => *offset = next,
                Ok(_) => {
                    self.logs.pop();
                    self.current_end = None;
                }
                // The store is being reopened, or lacks descriptors.
                Err(_) => break,
            }
        }
        began.elapsed()
    }
}

impl LogManager {
    /// Records the corrupt ranges that reads meet, and verifies all records with a pause of `interval_ms` between the
    /// passes, unless that is 0. Never returns; drop the future to stop it.
    pub async fn run_scrub(self: Arc<Self>, interval_ms: i64) {
        let failed_reads = async {
            loop {
                self.examine_suspects().await;
            }
        };
        tokio::join!(self.run_scrub_passes(interval_ms), failed_reads);
    }

    async fn run_scrub_passes(&self, interval_ms: i64) {
        let mut pause_ms = interval_ms.min(PERIOD_MS);
        while pause_ms > 0 {
            self.clock().real_clock().sleep_for(pause_ms).await;
            if let Err(error) = self.scrub().await {
                tracing::error!(%error, "scrub task panicked");
            }
            pause_ms = interval_ms;
        }
    }

    /// Waits for failed reads, and records their corrupt ranges.
    pub(crate) async fn examine_suspects(&self) {
        let suspects = self.store().suspects().await;
        let mut logs = self.all();

        let examined = spawn_blocking(move || {
            logs.retain(|log| log.local_start() < log.stored_end());
            logs.sort_by_cached_key(|log| log.id());
            for (id, offset) in suspects {
                // The damage may have been in the keys of the next log.
                let position = logs.partition_point(|log| (log.id(), Offset::MAX) <= (id, offset));
                let Some(log) = logs.get(position) else { continue };
                let from = if log.id() == id { offset } else { 0 };

                // Verifies two extents. After an error, the next failed read leads here again.
                let mut is_first = true;
                let _ = log.verify(from, |_| std::mem::take(&mut is_first));
            }
        });

        if let Err(error) = examined.await {
            tracing::error!(%error, "scrub task panicked");
        }
    }

    /// Runs one pass, or the rest of an earlier process's.
    async fn scrub(&self) -> Result<(), tokio::task::JoinError> {
        let clock = self.clock().real_clock();
        let store = self.store().clone();
        let mut saved_position = spawn_blocking(move || store.noted_scrub_position()).await?.unwrap_or(START);
        let mut queue = ScrubQueue::new(self.all(), saved_position);
        let mut save_at_ms = clock.monotonic_ms() + PERIOD_MS;

        loop {
            // A step blocks, so the queue moves to another thread and back.
            let (returned_queue, took) = spawn_blocking(move || {
                let took = queue.step();
                (queue, took)
            })
            .await?;
            queue = returned_queue;

            let position = queue.position();
            let is_due = queue.logs.is_empty() || clock.monotonic_ms() >= save_at_ms;
            if is_due && position != saved_position && self.store().refusal(WritePurpose::Metadata).is_none()
            {
                let mut ops = WriteBatch::new();
                ops.note_scrub_position(position);
                drop(self.store().commit(ops, Durability::Process));
                saved_position = position;
                save_at_ms = clock.monotonic_ms() + PERIOD_MS;
            }

            let pause_ms = i64::try_from((took.max(STEP) * PAUSE_FACTOR).as_millis()).unwrap_or(i64::MAX);
            clock.sleep_for(pause_ms.min(PAUSE_MAX_MS)).await;
            if queue.logs.is_empty() {
                return Ok(());
            }
        }
    }
}
