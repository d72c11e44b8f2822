//! Log compaction: keeps only the newest record of each key (`cleanup.policy=compact`; Kafka's `LogCleaner`).
//!
//! The result is the same as with Kafka's cleaner. Of everything below the active segment, and below the
//! first open transaction, it keeps the last record of each key. Tombstones and transaction markers stay
//! until `delete.retention.ms` after the first cleaning that found them, which batches record in their header
//! (KIP-534). Records of aborted transactions are removed. The last batch of each producer, and of the
//! cleaned range, keeps at least its header, so that no offset and no sequence number is reused. Offsets do
//! not change.
//!
//! Unlike Kafka's cleaner, it never waits for an append: it closes an overdue active segment itself.
//!
//! - `range` computes how dirty a log is and up to where it can be cleaned. `filter` decides which records of
//!   a batch stay. Both do no I/O and read no clock.
//! - `offset_map` holds the last offset of each key in the dirty part of a log, within
//!   `log.cleaner.dedupe.buffer.size`. Keys that do not fit are left to the next cleaning.
//! - `pass` is one cleaning in short steps. `rewrite` and `output` create the new extents. Unlike Kafka's
//!   cleaner, it writes only what has changed: extents without removed records stay, unless they are small.
//!   It bypasses all caches, and queues only a few megabytes for the store, so that producers do not wait
//!   behind it.
//! - This file selects the next log to clean, and applies the limits of rate and threads. Their settings and the
//!   metrics are in [`cleaner`](crate::cleaner).

mod filter;
mod forced;
mod offset_map;
mod output;
mod pass;
mod range;
mod rewrite;
#[cfg(test)]
mod tests;
mod time_index;
mod transactions;

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::cleaner::{CleanerMetrics, CleanerSettings, CleaningStats};
use super::manager::LogManager;
use super::partition::context::LogContext;
use super::partition::{Partition, PartitionInner};
use super::settings::LogConfig;
use klamm_base::error::StorageError;
use klamm_base::types::TimestampMs;
use klamm_storage::WritePurpose;
use offset_map::OffsetMapLimit;
use output::OutputBounds;
use pass::{CleaningPass, CleaningProgress, CleaningScope, CleaningSettings};
use range::{CleanableLog, LogDirtiness};

/// Interval at which a throttled cleaning checks whether it is obsolete.
const THROTTLED_CHECK_MS: i64 = 200;

impl CleanerSettings {
    /// Begins a cleaning with one thread's share of the buffers.
    fn begin_pass(&self, partition: &Arc<Partition>, scope: CleaningScope) -> Option<CleaningPass> {
        let threads = self.threads.max(1);
        let map = OffsetMapLimit { bytes: self.dedupe_buffer_bytes / threads, load_factor: self.load_factor };
        let step_bytes = (self.io_buffer_bytes / threads).max(1);
        CleaningPass::begin(
            partition,
            scope,
            CleaningSettings { map, output: OutputBounds::default(), step_bytes },
        )
    }
}

/// State of the broker on which a cleaning depends.
#[derive(Clone, Copy)]
struct CleaningConditions {
    /// 0 while the clock is not to be trusted, so that no record is old enough for `min.compaction.lag.ms`.
    now_ms: TimestampMs,
    is_disk_full: bool,
}

impl CleaningConditions {
    fn of(context: &LogContext) -> Self {
        Self { now_ms: context.expiry_ms().unwrap_or(0), is_disk_full: context.is_disk_full() }
    }
}

impl Partition {
    /// Sets whether every replica is in the ISR. Otherwise tombstones and markers stay beyond `delete.retention.ms`: a
    /// replica that missed them would serve deleted keys and aborted records.
    pub fn set_fully_replicated(&self, is_fully_replicated: bool) {
        self.inner.lock().is_fully_replicated = is_fully_replicated;
    }

    /// Computes how dirty the log is.
    fn dirtiness(&self, conditions: CleaningConditions) -> LogDirtiness {
        self.assess(&self.inner.lock(), conditions, LogDirtiness::of)
    }

    /// Applies a rule of [`range`] to the log.
    fn assess<T>(
        &self,
        inner: &PartitionInner,
        conditions: CleaningConditions,
        rule: fn(&CleanableLog<'_>, &LogConfig, TimestampMs) -> T,
    ) -> T {
        let offsets = inner.offsets();
        let segments: Vec<_> = inner.segments().map(|(segment, _)| *segment).collect();
        let log = CleanableLog {
            log_start: inner.local_start,
            log_end: offsets.log_end,
            last_stable: offsets.last_stable,
            segments: &segments,
            checkpoint: inner.cleaned_to,
            is_disk_full: conditions.is_disk_full,
        };
        rule(&log, &self.log_config(), conditions.now_ms)
    }
}

impl LogManager {
    /// Changes the settings, from the next cleaning on.
    pub fn set_cleaner_settings(&self, settings: CleanerSettings) {
        self.cleaner.settings.store(Arc::new(settings));
    }

    /// Cleans compacted logs, dirtiest first, whenever one needs it. Never returns; drop the future to stop
    /// it between two steps of a cleaning.
    pub async fn run_cleaner(self: Arc<Self>) {
        let clock = self.shared().clock.clone();
        let mut running = FuturesUnordered::new();
        loop {
            let settings = self.cleaner.settings.load_full();
            let next_ms = clock.monotonic_ms() + settings.backoff_ms;
            while settings.enabled && running.len() < settings.threads {
                let Some(pass) = self.dirtiest_log(&settings) else { break };
                running.push(self.clean(pass));
            }

            // A jump of the clock waits for the cleanings.
            let _working = (!running.is_empty()).then(|| clock.worker());
            tokio::select! {
                Some(()) = running.next() => {}
                () = clock.sleep_until_round(next_ms) => {}
            }
        }
    }

    /// Cleans all logs that need it now.
    #[cfg(test)]
    pub(crate) async fn clean_now(self: &Arc<Self>) {
        let settings = self.cleaner.settings.load_full();
        while let Some(pass) = self.dirtiest_log(&settings) {
            self.clean(pass).await;
        }
    }

    /// Returns the metrics of the cleaner.
    pub fn cleaner_metrics(&self) -> CleanerMetrics {
        let conditions = CleaningConditions::of(self.shared());
        let uncleanable: Vec<_> = {
            let state = self.cleaner.state.lock();
            self.all().into_iter().filter(|log| state.uncleanable.contains(&log.id())).collect()
        };
        let uncleanable_bytes: u64 =
            uncleanable.iter().map(|log| log.dirtiness(conditions).cleanable_bytes).sum();

        let monotonic_ms = self.shared().clock.monotonic_ms();
        let state = self.cleaner.state.lock();
        let passes = &state.last_passes;
        let kept_bytes: u64 = passes.iter().map(|pass| pass.stats.kept_bytes).sum();
        let read_bytes: u64 = passes.iter().map(|pass| pass.stats.read_bytes).sum();
        let utilization = passes.iter().map(|pass| pass.stats.utilization).fold(0.0, f64::max);

        CleanerMetrics {
            max_dirty_percent: percent(state.max_dirty_ratio),
            since_last_run_ms: monotonic_ms - state.last_run_ms.unwrap_or(monotonic_ms),
            uncleanable_partitions: i64::try_from(uncleanable.len()).unwrap_or(i64::MAX),
            uncleanable_bytes: i64::try_from(uncleanable_bytes).unwrap_or(i64::MAX),
            max_buffer_utilization_percent: percent(utilization),
            recopy_percent: i64::try_from(kept_bytes * 100 / read_bytes.max(1)).unwrap_or(i64::MAX),
            max_clean_time_secs: passes.iter().map(|pass| pass.took_ms / 1_000).max().unwrap_or(0),
            max_compaction_delay_secs: state.max_delay_ms / 1_000,
            deleted_bytes: state.deleted_bytes,
            written_bytes: state.written_bytes,
        }
    }

    /// Selects the dirtiest log that needs a cleaning, and begins that.
    fn dirtiest_log(&self, settings: &CleanerSettings) -> Option<CleaningPass> {
        let clock = &self.shared().clock;
        let conditions = CleaningConditions::of(self.shared());

        let mut state = self.cleaner.state.lock();
        state.last_run_ms = Some(clock.monotonic_ms());
        state.max_dirty_ratio = 0.0;
        state.max_delay_ms = 0;
        if self.store().refusal(WritePurpose::State).is_some() {
            return None;
        }

        let mut chosen: Option<(Arc<Partition>, LogDirtiness)> = None;
        for partition in self.all() {
            let id = partition.id();
            let config = partition.log_config();
            if !config.compacts
                || state.uncleanable.contains(&id)
                || !partition.damage().is_empty()
                || partition.inner.lock().lease_holder.work().is_some()
            {
                continue;
            }

            let needs_roll = partition.assess(&partition.inner.lock(), conditions, LogDirtiness::needs_roll);
            if needs_roll {
                partition.roll(clock.now_ms());
            }
            let dirtiness = partition.dirtiness(conditions);
            state.max_dirty_ratio = state.max_dirty_ratio.max(dirtiness.ratio());
            state.max_delay_ms = state.max_delay_ms.max(dirtiness.delay_ms);

            let is_dirtier = chosen.as_ref().is_none_or(|(_, other)| dirtiness.ratio() > other.ratio());
            if is_dirtier && dirtiness.is_due(config.min_cleanable_dirty_ratio) && !partition.is_deleted() {
                chosen = Some((partition, dirtiness));
            }
        }
        drop(state);

        let (dirtiest, _) = chosen?;
        settings.begin_pass(&dirtiest, CleaningScope::Dirty)
    }

    /// Runs a cleaning, and logs and counts its outcome.
    async fn clean(&self, pass: CleaningPass) {
        let partition = Arc::clone(pass.partition());
        let clock = self.shared().clock.real_clock();
        let began_ms = clock.monotonic_ms();

        match self.run_pass(pass).await {
            Ok(Some(stats)) => {
                let took_ms = clock.monotonic_ms() - began_ms;
                log_cleaning(&partition, &stats, took_ms);
                self.cleaner.record_pass(stats, took_ms);
            }
            Ok(None) => tracing::debug!(partition = partition.name(), "cleaning cancelled"),
            // The writer has logged the error. The cleaning restarts when the store has recovered.
            Err(StorageError::Write(_)) => {}
            // A read error is retried, unless the data is damaged.
            Err(StorageError::Read(error)) => {
                tracing::warn!(partition = partition.name(), error, "cleaning failed");
            }
            Err(error) => {
                self.cleaner.state.lock().uncleanable.insert(partition.id());
                tracing::error!(
                    partition = partition.name(),
                    %error,
                    "cannot clean log, skipping it until restart or repair"
                );
            }
        }
    }

    /// Runs all steps of a cleaning; `None` if it was cancelled.
    async fn run_pass(&self, mut pass: CleaningPass) -> Result<Option<CleaningStats>, StorageError> {
        let clock = self.shared().clock.real_clock();
        loop {
            self.admit().await;
            // A step blocks, so the cleaning moves to another thread and back.
            let (returned_pass, step) = tokio::task::spawn_blocking(move || {
                let step = pass.step();
                (pass, step)
            })
            .await
            .map_err(|error| StorageError::Read(format!("the log cleaner panicked: {error}")))?;
            pass = returned_pass;
            let step = step?;

            if let Some(stored) = step.committed {
                stored.await.unwrap_or_else(|_| Err(StorageError::Write("it is closed".to_owned())))?;
            }
            match step.state {
                CleaningProgress::Running => {}
                CleaningProgress::Finished => return Ok(Some(pass.stats)),
                CleaningProgress::Obsolete => return Ok(None),
            }

            let rate = self.cleaner.settings.load().io_bytes_per_second_max;
            let free_at_ms = self.cleaner.throttle.lock().record_io(step.bytes, rate, clock.monotonic_ms());
            while clock.monotonic_ms() < free_at_ms && !pass.is_obsolete() {
                clock.sleep_until(free_at_ms.min(clock.monotonic_ms() + THROTTLED_CHECK_MS)).await;
            }
        }
    }
}

fn log_cleaning(partition: &Partition, stats: &CleaningStats, took_ms: i64) {
    tracing::info!(
        partition = partition.name(),
        took_ms,
        indexed_bytes = stats.indexed_bytes,
        read_bytes = stats.read_bytes,
        kept_bytes = stats.kept_bytes,
        written_bytes = stats.written_bytes,
        read_records = stats.read_records,
        kept_records = stats.kept_records,
        "log cleaned"
    );
}

#[expect(clippy::cast_possible_truncation, reason = "a percentage")]
fn percent(ratio: f64) -> i64 {
    (ratio * 100.0) as i64
}
