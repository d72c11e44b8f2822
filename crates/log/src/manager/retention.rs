//! Background tasks that apply retention and expire producers.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::LogManager;
use klamm_base::clock::{MonotonicMs, VirtualClock};
use klamm_base::types::TimestampMs;

/// Smallest forward jump of the clock that delays retention.
const CLOCK_JUMP_MS: i64 = 60_000;

/// Clock of retention, protected against a clock that is set forward by mistake, which must not delete all
/// records. A forward jump takes effect one interval later, unless the clock was corrected by then.
pub struct RetentionClock {
    wall_ms: TimestampMs,
    steady_ms: MonotonicMs,
}

impl RetentionClock {
    pub fn new(clock: &VirtualClock) -> Self {
        Self { wall_ms: clock.now_ms(), steady_ms: clock.monotonic_ms() }
    }

    /// Returns the time for one round of retention.
    pub fn now_ms(&mut self, clock: &VirtualClock) -> TimestampMs {
        let now = Self::new(clock);
        let before = std::mem::replace(self, now);
        let jump_ms = (self.wall_ms - before.wall_ms) - (self.steady_ms - before.steady_ms);
        if jump_ms < CLOCK_JUMP_MS {
            return self.wall_ms;
        }

        tracing::warn!(jump_ms, "clock jumped forward, retention ignores the jump for one interval");
        self.wall_ms - jump_ms
    }
}

impl LogManager {
    /// Applies retention every `interval_ms`, first after `initial_delay_ms`. Never returns; drop the future to stop it.
    pub async fn run_retention(self: Arc<Self>, initial_delay_ms: i64, interval_ms: i64) {
        tokio::join!(self.run_retention_checks(initial_delay_ms, interval_ms), self.run_trimming());
    }

    async fn run_retention_checks(self: &Arc<Self>, initial_delay_ms: i64, interval_ms: i64) {
        let clock = self.shared.clock.clone();
        let mut retention_clock = RetentionClock::new(&clock);
        clock.sleep_until_round(clock.monotonic_ms() + initial_delay_ms).await;

        loop {
            let logs = Arc::clone(self);
            let now_ms = retention_clock.now_ms(&clock);
            // Blocking, because it may read keys from the disk.
            let round = tokio::task::spawn_blocking(move || {
                logs.apply_retention_at(now_ms);
                // The store reports its failure, and the next round tries again.
                let _ = logs.retry_deletions();
            });
            if let Err(error) = round.await {
                tracing::error!(%error, "retention task panicked");
            }

            clock.sleep_until_round(clock.monotonic_ms() + interval_ms).await;
        }
    }

    /// Sets `producer.id.expiration.ms`.
    pub fn set_producer_id_expiration(&self, expiration_ms: i64) {
        self.producer_id_expiration_ms.store(expiration_ms, Ordering::Relaxed);
    }

    /// Removes the state of inactive producers every `interval_ms`. Never returns; drop the future to stop
    /// it.
    pub async fn run_producer_id_expiration(self: Arc<Self>, interval_ms: i64) {
        let clock = self.shared.clock.clone();
        let mut retention_clock = RetentionClock::new(&clock);
        loop {
            clock.sleep_until_round(clock.monotonic_ms() + interval_ms).await;
            self.expire_producers(retention_clock.now_ms(&clock));
        }
    }

    fn expire_producers(&self, now_ms: TimestampMs) {
        let expiration_ms = self.producer_id_expiration_ms.load(Ordering::Relaxed);
        for partition in self.all() {
            partition.expire_producers(now_ms, expiration_ms);
        }
    }

    /// Applies retention and expires producers once, for tests.
    #[cfg(test)]
    pub(crate) fn apply_retention(&self) {
        self.apply_retention_at(self.shared.clock.now_ms());
        self.expire_producers(self.shared.clock.now_ms());
    }

    /// Applies retention to all partitions at this time.
    pub fn apply_retention_at(&self, now_ms: TimestampMs) {
        for partition in self.all() {
            partition.apply_retention(now_ms);
        }

        let until_ms = now_ms.saturating_sub(self.shared.preservation.keep_ms.load(Ordering::Relaxed));
        self.expire_strays(until_ms);
        self.expire_copies(until_ms);
    }
}
