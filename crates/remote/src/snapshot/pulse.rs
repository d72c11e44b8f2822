//! Shows in the bucket that the cluster is running, so that no restore takes the bucket away from it.

use bytes::Bytes;
use klamm_base::clock::MonotonicMs;

use super::HEARTBEAT;
use crate::tier::Tier;
use crate::{RemoteError, RemoteStorage, TOPIC};

/// Looks at the heartbeat in each interval.
const LOOKS: i64 = 4;

/// A broker's part in the heartbeat. One broker writes it, as a versioned bucket keeps every write. Another one takes over
/// within one and a half intervals, and a restore waits for two.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    /// Heartbeat that this broker has seen or written last.
    seen: Option<Bytes>,
    /// `None` before the first write, which does not wait for other brokers.
    due_ms: Option<MonotonicMs>,
    /// True if another cluster owned the bucket when it last responded.
    is_taken: bool,
}

impl Pulse {
    /// Writes a heartbeat if one is due. It needs no claim, which may fail while the cluster runs.
    pub async fn beat(&mut self, tier: &Tier, interval_ms: i64) {
        let clock = tier.clock();
        let bucket = &tier.bucket;
        let found = RemoteError::optional(bucket.get(HEARTBEAT).await).ok().flatten();
        let now_ms = clock.monotonic_ms();
        // Deadlines are between two checks, so that the timer's jitter does not move them by one.
        let margin_ms = interval_ms / LOOKS / 2;

        if found.is_some() && found != self.seen && self.due_ms.is_some() {
            self.seen = found;
            self.due_ms = Some(now_ms + interval_ms + margin_ms);
        }
        if self.due_ms.is_some_and(|due_ms| now_ms < due_ms) {
            return;
        }

        self.is_taken = tier.is_taken().await.unwrap_or(self.is_taken || self.due_ms.is_none());
        let text = Bytes::from(format!("[{}, {interval_ms}]", clock.now_ms()));
        // The snapshot fails for the same reasons, and reports them.
        if !self.is_taken && bucket.put(HEARTBEAT, text.clone()).await.is_ok() {
            self.seen = Some(text);
            self.due_ms = Some(now_ms + (interval_ms - margin_ms));
        }
    }
}

impl RemoteStorage {
    /// Writes heartbeats, and keeps the objects of the claim, from when a topic is tiered. Never returns.
    pub(super) async fn write_heartbeats(&self, interval_ms: i64) {
        let beating = async {
            let mut pulse = Pulse::default();
            loop {
                let began_ms = self.await_journal().await;
                pulse.beat(&self.tier, interval_ms).await;
                self.host.clock.sleep_until(began_ms + (interval_ms / LOOKS).max(1)).await;
            }
        };
        let renewing = async {
            loop {
                let began_ms = self.await_journal().await;
                if let Err(error) = Box::pin(self.tier.renew(self.host.clock.now_ms())).await {
                    tracing::debug!(%error, "cannot renew the claim of tiered storage");
                }
                self.host.clock.sleep_until(began_ms + interval_ms).await;
            }
        };
        tokio::join!(beating, renewing);
    }

    /// Returns the monotonic time once the metadata topic exists.
    async fn await_journal(&self) -> MonotonicMs {
        let metadata = &self.host.metadata;
        let clock = &self.host.clock;
        while !metadata.wait_until(clock, i32::MAX.into(), |image| image.topics.get(TOPIC).is_some()).await {}
        clock.monotonic_ms()
    }
}
