//! Background tasks that apply retention and expire producers.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::LogManager;
use klamm_base::types::TimestampMs;

impl LogManager {
    /// Time up to which data may expire; `None` if this node's clock is not to be trusted.
    pub fn expiry_ms(&self) -> Option<TimestampMs> {
        self.shared.expiry_ms()
    }

    /// Applies retention every `interval_ms`, first after `initial_delay_ms`. Never returns; drop the future to stop it.
    pub async fn run_retention(self: Arc<Self>, initial_delay_ms: i64, interval_ms: i64) {
        tokio::join!(self.run_retention_checks(initial_delay_ms, interval_ms), self.run_trimming());
    }

    async fn run_retention_checks(self: &Arc<Self>, initial_delay_ms: i64, interval_ms: i64) {
        let clock = self.shared.clock.clone();
        clock.set_jump_delay(interval_ms);
        clock.sleep_until_round(clock.monotonic_ms() + initial_delay_ms).await;

        loop {
            let logs = Arc::clone(self);
            // Blocking, because it may read keys from the disk.
            let round = tokio::task::spawn_blocking(move || {
                logs.apply_retention_until(logs.expiry_ms());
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
        loop {
            clock.sleep_until_round(clock.monotonic_ms() + interval_ms).await;
            if let Some(now_ms) = clock.expiry_ms() {
                self.expire_producers(now_ms);
            }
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
        self.apply_retention_until(Some(now_ms));
    }

    /// Without a time, only the limits by size apply.
    fn apply_retention_until(&self, expiry_ms: Option<TimestampMs>) {
        for partition in self.all() {
            partition.apply_retention(expiry_ms);
        }

        let keep_ms = self.shared.preservation.keep_ms.load(Ordering::Relaxed);
        let until_ms = expiry_ms.map_or(TimestampMs::MIN, |now_ms| now_ms.saturating_sub(keep_ms));
        self.expire_strays(until_ms);
        self.expire_copies(until_ms);
    }
}
