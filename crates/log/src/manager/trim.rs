//! Background task that catches up on [trimming](crate::partition::trim).

use super::LogManager;

impl LogManager {
    /// Trims all logs now, and whenever the store's health changes.
    pub(crate) async fn run_trimming(&self) {
        let mut health = self.store().health();
        loop {
            for log in self.all() {
                if !log.inner.lock().needs_trimming() {
                    continue;
                }

                let trimming =
                    tokio::task::spawn_blocking(move || log.catch_up_trimming(&mut log.inner.lock()));
                if let Err(error) = trimming.await {
                    tracing::error!(%error, "trimming task panicked");
                }
            }

            // The sender lives as long as the store.
            let _ = health.changed().await;
        }
    }
}
