//! Reports the [faults of the disk](super::core::disk_faults) that no operation of the quorum returns: a write that
//! hangs, and damage that any reader of the log has found.
//!
//! A leader serves fetches from memory, so its followers stay with it although it can commit nothing. (Kafka's
//! leader blocks in its write, and they time out.) The resignation needs no write. Each later epoch does, so the node
//! is not elected again before its disk responds, and its broker, which does not learn of the successor, is fenced.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use super::core::disk_faults::DiskReport;
use super::disk::QuorumDisk;
use super::driver::blocking;
use super::handle::QuorumContext;
use klamm_base::types::LeaderEpoch;
use klamm_log::Partition;
use klamm_storage::Store;

/// Time that a write may take, in units of `controller.quorum.fetch.timeout.ms`. Kafka allows it one, so a merely slow
/// disk is far from it.
const WRITE_TIMEOUTS: i64 = 5;
/// Interval of checks whether damage is still there. It is below the election timeout, so that a core which has
/// replaced another one learns of the damage in time.
const REVIEW: Duration = Duration::from_millis(250);

/// Runs for ever; dropping the future stops it.
pub(crate) async fn run(shared: &QuorumContext, disk: QuorumDisk, fetch_timeout_ms: i64) -> Infallible {
    tokio::select! {
        never = watch_writes(shared, &disk.store, fetch_timeout_ms) => never,
        never = watch_damage(shared, &disk.log) => never,
    }
}

/// Reports where the corrupt ranges of the log end, whenever that may have changed.
async fn watch_damage(shared: &QuorumContext, log: &Arc<Partition>) -> Infallible {
    loop {
        let end = log.damage().corrupt_ranges.last().map(|range| range.end);
        shared.report_disk(DiskReport::LogDamage(end));
        if end.is_none() {
            log.until_damaged().await;
            continue;
        }

        tokio::time::sleep(REVIEW).await;
        let reviewed = Arc::clone(log);
        // After an error the corrupt ranges stay, and are reviewed again.
        let _ = blocking(move || reviewed.review_corrupt_ranges()).await;
    }
}

/// Makes a leader resign when a write hangs, if the other voters can replace it.
async fn watch_writes(shared: &QuorumContext, store: &Store, fetch_timeout_ms: i64) -> Infallible {
    let clock = &shared.clock;
    let mut progress = shared.progress.subscribe();
    loop {
        let Some(epoch) = replaceable_epoch(shared) else {
            // The sender lives in `shared`.
            let _ = progress.changed().await;
            continue;
        };

        let waited_ms = WRITE_TIMEOUTS * fetch_timeout_ms;
        tokio::select! {
            // Any write counts: the first append may come only with an ISR change, half a minute into the outage.
            () = store.until_hung(clock, waited_ms) => {}
            () = async {
                while replaceable_epoch(shared) == Some(epoch) {
                    let _ = progress.changed().await;
                }
            } => continue,
        }

        if replaceable_epoch(shared) == Some(epoch) {
            shared.report_disk(DiskReport::Unwritable);
            tracing::error!(epoch, waited_ms, "the disk is not responding, resigned as active controller");
        }
    }
}

/// Returns the epoch that this node leads, if the other voters are enough to elect a successor.
fn replaceable_epoch(shared: &QuorumContext) -> Option<LeaderEpoch> {
    shared.with_core(|core| core.is_replaceable_leader().then(|| core.epoch()))?
}
