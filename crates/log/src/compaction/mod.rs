//! Log compaction: keeps only the newest record of each key (`cleanup.policy=compact`; Kafka's `LogCleaner`).
//!
//! The result is the same as with Kafka's cleaner. Of everything below the active segment, and below the
//! first open transaction, it keeps the last record of each key. Tombstones and transaction markers stay
//! until `delete.retention.ms` after the first cleaning that found them, which batches record in their header
//! (KIP-534). Records of aborted transactions are removed. The last batch of each producer, and of the
//! cleaned range, keeps at least its header, so that no offset and no sequence number is reused. Offsets do
//! not change.
//!
//! - `range` computes how dirty a log is and up to where it can be cleaned. `filter` decides which records of
//!   a batch stay. Both do no I/O and read no clock.
//! - `offset_map` holds the last offset of each key in the dirty part of a log, within
//!   `log.cleaner.dedupe.buffer.size`. Keys that do not fit are left to the next cleaning.
//! - `pass` is one cleaning in short steps. `rewrite` and `output` create the new extents. Unlike Kafka's
//!   cleaner, it writes only what has changed: extents without removed records stay, unless they are small.
//!   It bypasses all caches, and queues only a few megabytes for the store, so that producers do not wait
//!   behind it.
//! - This file selects the next log to clean, and applies the limits of rate and threads.

mod cleaner_throttle;
mod filter;
mod forced;
pub(crate) mod gaps;
mod offset_map;
mod output;
mod pass;
mod range;
mod rewrite;
#[cfg(test)]
mod tests;
mod time_index;
mod transactions;

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use arc_swap::ArcSwap;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;

use super::manager::LogManager;
use super::partition::{Inner, Partition};
use cleaner_throttle::CleanerThrottle;
pub(crate) use filter::LastRecord;
use klamm_base::clock::{MonotonicClock as _, MonotonicMs};
use klamm_base::error::StorageError;
use klamm_base::types::{PartitionId, TimestampMs};
use klamm_config::BrokerConfig;
use klamm_storage::Purpose;
use offset_map::MapBound;
use output::OutputBounds;
use pass::{Pass, PassSettings, PassState, PassStats, Scope};
use range::{Dirtiness, LogView};

/// Interval at which a throttled cleaning checks whether it is obsolete.
const THROTTLED_CHECK_MS: i64 = 200;

/// Settings of the cleaner (Kafka's `CleanerConfig`).
#[derive(Clone, Debug, PartialEq)]
pub struct CleanerSettings {
    /// `log.cleaner.enable`.
    pub enabled: bool,
    /// `log.cleaner.threads`: number of logs that are cleaned at the same time.
    pub threads: usize,
    /// `log.cleaner.dedupe.buffer.size`, for all threads.
    pub dedupe_buffer_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`.
    pub load_factor: f64,
    /// `log.cleaner.io.buffer.size`, for all threads.
    pub io_buffer_bytes: usize,
    /// `log.cleaner.io.max.bytes.per.second`, for all threads.
    pub io_bytes_per_second_max: f64,
    /// `log.cleaner.backoff.ms`.
    pub backoff_ms: i64,
}

impl From<&BrokerConfig> for CleanerSettings {
    fn from(config: &BrokerConfig) -> Self {
        Self {
            enabled: config.log_cleaner_enable,
            threads: usize::try_from(config.log_cleaner_threads).unwrap_or(0),
            dedupe_buffer_bytes: usize::try_from(config.log_cleaner_dedupe_buffer_size).unwrap_or(0),
            load_factor: config.log_cleaner_io_buffer_load_factor,
            io_buffer_bytes: usize::try_from(config.log_cleaner_io_buffer_size).unwrap_or(0),
            io_bytes_per_second_max: config.log_cleaner_io_max_bytes_per_second,
            backoff_ms: config.log_cleaner_backoff_ms,
        }
    }
}

impl CleanerSettings {
    /// Begins a cleaning with one thread's share of the buffers.
    fn pass(&self, partition: &Arc<Partition>, scope: Scope) -> Option<Pass> {
        let threads = self.threads.max(1);
        let map = MapBound { bytes: self.dedupe_buffer_bytes / threads, load_factor: self.load_factor };
        let step_bytes = (self.io_buffer_bytes / threads).max(1);
        Pass::begin(partition, scope, PassSettings { map, output: OutputBounds::default(), step_bytes })
    }
}

impl Default for CleanerSettings {
    fn default() -> Self {
        Self {
            enabled: true,
            threads: 1,
            dedupe_buffer_bytes: 32 << 20,
            load_factor: 0.9,
            io_buffer_bytes: 512 << 10,
            io_bytes_per_second_max: f64::MAX,
            backoff_ms: 15_000,
        }
    }
}

/// Metrics of the cleaner (Kafka's `LogCleaner` and `LogCleanerManager`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanerMetrics {
    /// Dirty part of the dirtiest log, in percent.
    pub max_dirty_percent: i64,
    /// Time since the cleaner last looked for work.
    pub since_last_run_ms: i64,
    /// Number of logs that cannot be cleaned, and their dirty bytes.
    pub uncleanable_partitions: i64,
    pub uncleanable_bytes: i64,
    /// Largest use of the offset map in the last cleanings.
    pub max_buffer_utilization_percent: i64,
    /// Remaining part of the data that the last cleanings read.
    pub recopy_percent: i64,
    pub max_clean_time_secs: i64,
    /// Delay of a cleaning beyond `max.compaction.lag.ms`.
    pub max_compaction_delay_secs: i64,
    /// Size of the extents that were removed and written since the start.
    pub deleted_bytes: u64,
    pub written_bytes: u64,
}

/// Log cleaner of a broker.
#[derive(Default)]
pub struct Cleaner {
    settings: ArcSwap<CleanerSettings>,
    state: Mutex<State>,
    throttle: Mutex<CleanerThrottle>,
}

impl Cleaner {
    /// Makes a log cleanable again after its repair.
    pub(crate) fn retry(&self, id: PartitionId) {
        self.state.lock().uncleanable.remove(&id);
    }
}

#[derive(Default)]
struct State {
    /// Logs that cannot be cleaned. They are skipped until their repair or the next start.
    uncleanable: HashSet<PartitionId>,
    dirtiest: f64,
    delay_ms: i64,
    last_run_ms: Option<MonotonicMs>,
    /// Latest cleanings, one per thread.
    last: VecDeque<LastPass>,
    deleted_bytes: u64,
    written_bytes: u64,
}

struct LastPass {
    stats: PassStats,
    took_ms: i64,
}

impl Partition {
    /// Sets whether every replica is in the ISR. Otherwise tombstones and markers stay beyond `delete.retention.ms`: a
    /// replica that missed them would serve deleted keys and aborted records.
    pub fn set_fully_replicated(&self, is_fully_replicated: bool) {
        self.inner.lock().is_fully_replicated = is_fully_replicated;
    }

    /// Computes how dirty the log is.
    fn dirtiness(&self, now_ms: TimestampMs) -> Dirtiness {
        self.dirtiness_of(&self.inner.lock(), now_ms)
    }

    fn dirtiness_of(&self, inner: &Inner, now_ms: TimestampMs) -> Dirtiness {
        let offsets = inner.offsets();
        let segments: Vec<_> = inner.segments().map(|(segment, _)| *segment).collect();
        let log = LogView {
            log_start: inner.local_start,
            log_end: offsets.log_end,
            last_stable: offsets.last_stable,
            segments: &segments,
            checkpoint: inner.cleaned_to,
        };
        Dirtiness::of(&log, &self.log_config(), now_ms)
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
                () = clock.sleep_until_round(next_ms.get()) => {}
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
        let now_ms = self.shared().clock.now_ms();
        let uncleanable: Vec<_> = {
            let state = self.cleaner.state.lock();
            self.all().into_iter().filter(|log| state.uncleanable.contains(&log.id())).collect()
        };
        let bytes: u64 = uncleanable.iter().map(|log| log.dirtiness(now_ms).cleanable_bytes).sum();
        let steady_ms = self.shared().clock.monotonic_ms();
        let state = self.cleaner.state.lock();
        let sum = |of: fn(&PassStats) -> u64| state.last.iter().map(|last| of(&last.stats)).sum::<u64>();
        let utilization = state.last.iter().map(|last| last.stats.utilization).fold(0.0, f64::max);
        CleanerMetrics {
            max_dirty_percent: percent(state.dirtiest),
            since_last_run_ms: steady_ms - state.last_run_ms.unwrap_or(steady_ms),
            uncleanable_partitions: i64::try_from(uncleanable.len()).unwrap_or(i64::MAX),
            uncleanable_bytes: i64::try_from(bytes).unwrap_or(i64::MAX),
            max_buffer_utilization_percent: percent(utilization),
            recopy_percent: i64::try_from(
                sum(|stats| stats.kept_bytes) * 100 / sum(|stats| stats.read_bytes).max(1),
            )
            .unwrap_or(i64::MAX),
            max_clean_time_secs: state.last.iter().map(|last| last.took_ms / 1_000).max().unwrap_or(0),
            max_compaction_delay_secs: state.delay_ms / 1_000,
            deleted_bytes: state.deleted_bytes,
            written_bytes: state.written_bytes,
        }
    }

    /// Selects the dirtiest log that needs a cleaning, and begins that.
    fn dirtiest_log(&self, settings: &CleanerSettings) -> Option<Pass> {
        let clock = &self.shared().clock;
        let now_ms = clock.now_ms();
        let mut state = self.cleaner.state.lock();
        state.last_run_ms = Some(clock.monotonic_ms());
        (state.dirtiest, state.delay_ms) = (0.0, 0);
        if self.store().refusal(Purpose::State).is_some() {
            return None;
        }
        let mut chosen: Option<(Arc<Partition>, Dirtiness)> = None;
        for partition in self.all() {
            let id = partition.id();
            let config = partition.log_config();
            if !config.compacts
                || state.uncleanable.contains(&id)
                || !partition.flaws().is_empty()
                || partition.inner.lock().owner.work().is_some()
            {
                continue;
            }
            let dirtiness = partition.dirtiness(now_ms);
            state.dirtiest = state.dirtiest.max(dirtiness.ratio());
            state.delay_ms = state.delay_ms.max(dirtiness.delay_ms);
            let is_dirtier = chosen.as_ref().is_none_or(|(_, other)| dirtiness.ratio() > other.ratio());
            if is_dirtier && dirtiness.is_due(config.min_cleanable_dirty_ratio) && !partition.is_deleted() {
                chosen = Some((partition, dirtiness));
            }
        }
        drop(state);
        settings.pass(&chosen?.0, Scope::Dirty)
    }

    async fn clean(&self, pass: Pass) {
        let partition = Arc::clone(pass.partition());
        let clock = self.shared().clock.pace();
        let began_ms = clock.monotonic_ms();
        match self.run_pass(pass).await {
            Ok(Some(stats)) => {
                let took_ms = clock.monotonic_ms() - began_ms;
                report(&partition, &stats, took_ms);
                self.count(stats, took_ms);
            }
            Ok(None) => klamm_base::debug!(partition = partition.name(), "cleaning cancelled"),
            // The writer has logged the error. The cleaning restarts when the store has recovered.
            Err(StorageError::Write(_)) => {}
            // A read error is retried, unless the data is damaged.
            Err(StorageError::Read(error)) => {
                klamm_base::warn!(partition = partition.name(), error, "cleaning failed");
            }
            Err(error) => {
                self.cleaner.state.lock().uncleanable.insert(partition.id());
                klamm_base::error!(
                    partition = partition.name(),
                    %error,
                    "cannot clean log, skipping it until restart or repair"
                );
            }
        }
    }

    /// Runs all steps of a cleaning; `None` if it was cancelled.
    async fn run_pass(&self, mut pass: Pass) -> Result<Option<PassStats>, StorageError> {
        let clock = self.shared().clock.pace();
        loop {
            self.admit().await;
            let (stepped, step) = tokio::task::spawn_blocking(move || {
                let step = pass.step();
                (pass, step)
            })
            .await
            .map_err(|error| StorageError::Read(format!("the log cleaner panicked: {error}")))?;
            pass = stepped;
            let step = step?;
            if let Some(stored) = step.committed {
                stored.await.unwrap_or_else(|_| Err(StorageError::Write("it is closed".to_owned())))?;
            }
            match step.state {
                PassState::GoesOn => {}
                PassState::Finished => return Ok(Some(pass.stats)),
                PassState::Obsolete => return Ok(None),
            }
            let rate = self.cleaner.settings.load().io_bytes_per_second_max;
            let free_at_ms = self.cleaner.throttle.lock().pass(step.bytes, rate, clock.monotonic_ms());
            while clock.monotonic_ms() < free_at_ms && !pass.is_obsolete() {
                clock.sleep_to(free_at_ms.min(clock.monotonic_ms() + THROTTLED_CHECK_MS)).await;
            }
        }
    }

    fn count(&self, stats: PassStats, took_ms: i64) {
        let threads = self.cleaner.settings.load().threads.max(1);
        let mut state = self.cleaner.state.lock();
        state.last.push_back(LastPass { stats, took_ms });
        while state.last.len() > threads {
            state.last.pop_front();
        }
        state.deleted_bytes += stats.deleted_bytes;
        state.written_bytes += stats.written_bytes;
    }
}

fn report(partition: &Partition, stats: &PassStats, took_ms: i64) {
    klamm_base::info!(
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
