//! Makes a leader resign when its disk hangs.
//!
//! A leader answers fetches from memory, so its followers stay with it although it can commit nothing. (Kafka's
//! leader blocks in its write, and they time out.) The resignation needs no write. Each later epoch does, so the node
//! is not elected again before its disk responds, and its broker, which does not learn of the successor, is fenced.

use std::convert::Infallible;

use super::core::message::Event;
use super::handle::Shared;
use klamm_base::clock::MonotonicClock as _;
use klamm_storage::{Durability, Ops, Store};

/// Pause between two probes, in units of `controller.quorum.fetch.timeout.ms`.
const PAUSE_TIMEOUTS: i64 = 2;
/// Time that a probe may take, in the same unit. Kafka allows a write one, so a merely slow disk is far from it.
const PROBE_TIMEOUTS: i64 = 5;

/// Runs for ever; dropping the future stops it.
pub(crate) async fn run(shared: &Shared, store: Store, fetch_timeout_ms: i64) -> Infallible {
    let (clock, mut progress) = (&shared.clock, shared.progress.subscribe());
    let replaceable =
        || shared.with_core(|core| core.is_replaceable_leader().then(|| core.epoch())).flatten();
    loop {
        let Some(epoch) = replaceable() else {
            // The sender lives in `shared`.
            let _ = progress.changed().await;
            continue;
        };
        clock.sleep_for(PAUSE_TIMEOUTS * fetch_timeout_ms).await;
        let waited_ms = PROBE_TIMEOUTS * fetch_timeout_ms;
        tokio::select! {
            biased;
            // An empty write waits for all earlier ones, as an append would. The first real append may come only with an
            // ISR change, half a minute into the outage. A write that fails is left to the executor.
            _ = store.commit(Ops::new(), Durability::Process) => {}
            () = clock.sleep_for(waited_ms) => {
                if replaceable() == Some(epoch) {
                    shared.step(Event::Resign(epoch));
                    klamm_base::error!(epoch, waited_ms, "the disk is not responding, resigned as active controller");
                }
            }
        }
    }
}
