//! Reads of records in the bucket.
//!
//! A fetch never waits for the bucket itself. It takes batches from a downloaded window, or starts a download and is woken
//! by its end. So a download outlives a fetch that times out, and local partitions in the same fetch are not delayed.
//!
//! - `download`: gets batches from the bucket, and searches them by timestamp;
//! - `windows`: the downloads in memory, within one budget.

mod download;
mod windows;

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::RemoteStorage;
use super::metrics::Counter;
use super::tier::key_of;
use klamm_base::error::ApiError;
use klamm_base::types::Offset;
use klamm_log::{LogRead, Partition};

pub(crate) use download::RemoteLogReader;
pub(crate) use windows::{Download, Growth, ReadWindow, ReadWindows, WindowRequest};

/// Shortest time until a failed download is reported, so that consumers do not retry in a busy loop.
const FAILURE_MS: i64 = 250;

impl RemoteStorage {
    pub(crate) fn read_window(
        self: Arc<Self>,
        log: &Partition,
        offset: Offset,
        max_bytes: usize,
        at_least_one_batch: bool,
        kept_bytes: usize,
        read: &mut LogRead,
    ) -> Result<(), ApiError> {
        let request = WindowRequest {
            partition: log.id(),
            generation: log.generation(),
            offset,
            local_start: log.local_start(),
            max_bytes,
            at_least_one_batch,
            kept_bytes,
        };
        let download = self.windows.lock().read(&request, self.host.clock.monotonic_ms(), read)?;
        let Some(download) = download else { return Ok(()) };

        let key = key_of(log);
        let stopping = self.host.stopping.clone();
        let tasks = self.host.tasks.clone();
        let runtime = self.runtime.clone();
        let downloading = async move {
            match self.host.logs.get(key.topic_id, key.partition) {
                Some(log) => Box::pin(self.download(&log, download)).await,
                None => self.windows.lock().finish(download.number, Ok(ReadWindow::default())),
            }
        };
        tasks.spawn_on(stopping.run_until_cancelled_owned(downloading), &runtime);
        Ok(())
    }

    async fn download(&self, log: &Arc<Partition>, download: Download) {
        let tier = &self.tier;
        let began_ms = self.host.clock.monotonic_ms();
        tier.throttle(&tier.fetch_quota).await;

        let cancelled = CancellationToken::new();
        let grow = |bytes| {
            let growth = self.windows.lock().grow(download.number, bytes, self.host.clock.monotonic_ms());
            if growth == Growth::Cancelled {
                cancelled.cancel();
            }
            growth == Growth::Granted
        };
        let window = async {
            RemoteLogReader::new(tier, log)
                .await?
                .with_budget(&grow)
                .window(download.offset, download.bytes, download.is_committed)
                .await
        };
        let Some(window) = cancelled.run_until_cancelled(window).await else {
            // A fetch with a long wait asks again.
            return log.notify_readers();
        };

        let window =
            tier.metrics.attempt(log.topic(), [Counter::FetchRequests, Counter::FetchErrors], window);
        if let Err(error) = &window {
            // Retention may have deleted the segment meanwhile.
            if log.is_remote(download.offset) && tier.metrics.should_log("read", began_ms) {
                let cause = if error.is_not_found { tier.check_before_advice().await.err() } else { None };
                let fix = if error.is_not_found && cause.is_none() {
                    ": put the object back, or skip it with klamm delete-records"
                } else {
                    ""
                };
                let error = cause.as_ref().unwrap_or(error);
                tracing::warn!(partition = log.name(), offset = download.offset, %error, "cannot read from tiered storage{fix}");
            }
            // The next round may find the segment.
            self.wake.notify_one();
            self.host.clock.sleep_until(began_ms + FAILURE_MS).await;
        }

        self.windows.lock().finish(download.number, window.map_err(ApiError::from));
        log.notify_readers();
    }
}
