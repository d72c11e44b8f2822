//! Background search for damage: where reads have failed, and slowly through all records.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use crate::manager::LogManager;
use crate::partition::Partition;
use klamm_base::clock::MonotonicClock as _;
use klamm_base::types::{Offset, PartitionId};
use klamm_storage::{Durability, Ops, Purpose};

/// A step reads for this long, and a multiple of its duration passes before the next. That limits the scrub to half a
/// percent of a core and of the disk's time.
const STEP: Duration = Duration::from_millis(2);
const PAUSE_FACTOR: u32 = 200;
/// A step that was suspended must not stop the scrub for days.
const PAUSE_MAX_MS: i64 = 30_000;
/// Delay of the first pass, and the interval in which the position of a pass is stored for the next process.
const PERIOD_MS: i64 = 600_000;
const START: (PartitionId, Offset) = (PartitionId(0), 0);

/// The logs that a pass has yet to read, last first, each with its next offset.
type Remaining = Vec<(Arc<Partition>, Offset)>;

impl LogManager {
    /// Records the holes that reads meet, and verifies all records with a pause of `interval_ms` between the passes,
    /// unless that is 0. Never returns; drop the future to stop it.
    #[doc(hidden)]
    pub async fn run_scrub(self: Arc<Self>, interval_ms: i64) {
        let passes = async {
            let mut pause_ms = interval_ms.min(PERIOD_MS);
            while pause_ms > 0 {
                self.clock().pace().sleep_for(pause_ms).await;
                if let Err(error) = self.scrub().await {
                    klamm_base::error!(%error, "scrub task panicked");
                }
                pause_ms = interval_ms;
            }
        };
        let suspects = async {
            loop {
                self.examine_suspects().await;
            }
        };
        tokio::join!(passes, suspects);
    }

    /// Waits for failed reads, and records their holes.
    pub(crate) async fn examine_suspects(&self) {
        let suspects = self.store().suspects().await;
        let mut logs = self.all();
        let examined = spawn_blocking(move || {
            logs.retain(|log| log.local_start() < log.stored_end());
            logs.sort_by_cached_key(|log| log.id());
            for (id, offset) in suspects {
                let log = logs.get(logs.partition_point(|log| (log.id(), Offset::MAX) <= (id, offset)));
                if let Some(log) = log {
                    let offset = if log.id() == id { offset } else { 0 };
                    let mut is_first = true;
                    // After an error, the next failed read leads here again.
                    let _ = log.verify(offset, |_| std::mem::take(&mut is_first));
                }
            }
        });
        if let Err(error) = examined.await {
            klamm_base::error!(%error, "scrub task panicked");
        }
    }

    /// Runs one pass, or the rest of an earlier process's.
    async fn scrub(&self) -> Result<(), tokio::task::JoinError> {
        let (clock, store) = (self.clock().pace(), self.store().clone());
        let mut noted = spawn_blocking(move || store.noted_scrub_position()).await?.unwrap_or(START);
        let mut logs = self.all();
        logs.retain(|log| log.id() >= noted.0);
        logs.sort_by_cached_key(|log| std::cmp::Reverse(log.id()));
        let first = |log: &Partition| if log.id() == noted.0 { noted.1 } else { 0 };
        let mut remaining: Remaining = logs.into_iter().map(|log| (Arc::clone(&log), first(&log))).collect();
        // A log may grow faster than it is verified.
        let (mut end, mut note_at_ms) = (None, clock.monotonic_ms() + PERIOD_MS);
        loop {
            let took;
            (took, remaining, end) =
                spawn_blocking(move || (step(&mut remaining, &mut end), remaining, end)).await?;
            let position = remaining.last().map_or(START, |(log, offset)| (log.id(), *offset));
            let is_due = remaining.is_empty() || clock.monotonic_ms() >= note_at_ms;
            if is_due && position != noted && self.store().refusal(Purpose::Metadata).is_none() {
                let mut ops = Ops::new();
                ops.note_scrub_position(position);
                drop(self.store().commit(ops, Durability::Process));
                (noted, note_at_ms) = (position, clock.monotonic_ms() + PERIOD_MS);
            }
            let pause_ms = i64::try_from((took.max(STEP) * PAUSE_FACTOR).as_millis()).unwrap_or(i64::MAX);
            clock.sleep_for(pause_ms.min(PAUSE_MAX_MS)).await;
            if remaining.is_empty() {
                return Ok(());
            }
        }
    }
}

/// Verifies some extents, and returns how long that took. `end` is where the present log ended when its turn came.
fn step(remaining: &mut Remaining, end: &mut Option<Offset>) -> Duration {
    let began = Instant::now();
    while began.elapsed() < STEP
        && let Some((log, offset)) = remaining.last_mut()
    {
        let until = *end.get_or_insert_with(|| log.stored_end());
        match log.verify(*offset, |_| began.elapsed() < STEP) {
            Ok(Some(next)) if next < until => *offset = next,
            Ok(_) => {
                remaining.pop();
                *end = None;
            }
            // The store is being reopened, or lacks descriptors.
            Err(_) => break,
        }
    }
    began.elapsed()
}
