//! The pauses in which a node acknowledges no write, while the nodes of a cluster make their checkpoints.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use klamm_base::clock::Clock;
use klamm_base::types::CLUSTER_METADATA_TOPIC_ID;
use klamm_log::{AcknowledgementPause, LogManager};

/// Time after which a pause ends automatically: a third of the clients' default request timeout.
pub(crate) const PAUSE_MS_MAX: i64 = 10_000;
/// Time that followers get to fetch the acknowledged records.
const REPLICATION_MS: i64 = 1_000;
const POLL_MS: i64 = 2;

#[derive(Default)]
pub(crate) struct Pauses(Arc<Mutex<HashMap<u64, AcknowledgementPause>>>);

impl Pauses {
    /// Returns true once the in-sync replicas have all that this node has acknowledged as leader, also with `acks=1`.
    pub async fn begin(&self, id: u64, logs: &LogManager, clock: &Clock) -> bool {
        self.0.lock().insert(id, logs.pause_acknowledgements());

        let pauses = Arc::downgrade(&self.0);
        let timer = clock.clone();
        let began_ms = clock.monotonic_ms();
        tokio::spawn(async move {
            timer.sleep_until(began_ms + PAUSE_MS_MAX).await;
            let Some(pauses) = pauses.upgrade() else { return };
            if pauses.lock().remove(&id).is_some() {
                tracing::warn!("a backup did not end its pause of acknowledgements in time");
            }
        });

        let led = logs
            .all()
            .into_iter()
            .filter(|log| log.is_leader() && log.topic_id() != CLUSTER_METADATA_TOPIC_ID);
        let mut awaited: Vec<_> = led.map(|log| (log.stored_end(), log)).collect();
        loop {
            awaited.retain(|(end, log)| log.offsets().high_watermark < *end);
            if awaited.is_empty() || clock.monotonic_ms() - began_ms >= REPLICATION_MS {
                return awaited.is_empty();
            }
            clock.sleep_for(POLL_MS).await;
        }
    }

    /// Returns false if there is no such pause.
    pub fn end(&self, id: u64) -> bool {
        self.0.lock().remove(&id).is_some()
    }
}
