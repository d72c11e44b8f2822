//! Makes a leader resign when its disk hangs.
//!
//! A leader answers fetches from memory, so its followers stay with it although it can commit nothing. (Kafka's
//! leader blocks in its write, and they time out.) The resignation needs no write. Each later epoch does, so the node
//! is not elected again before its disk responds, and its broker, which does not learn of the successor, is fenced.

use std::convert::Infallible;

use super::core::message::Event;
use super::handle::Shared;
use klamm_storage::Store;

/// Time that a write may take, in units of `controller.quorum.fetch.timeout.ms`. Kafka allows it one, so a merely slow
/// disk is far from it.
const WRITE_TIMEOUTS: i64 = 5;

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
        let waited_ms = WRITE_TIMEOUTS * fetch_timeout_ms;
        tokio::select! {
            // Any write counts: the first append may come only with an ISR change, half a minute into the outage.
            () = store.until_hung(clock, waited_ms) => {}
            () = async {
                while replaceable() == Some(epoch) {
                    let _ = progress.changed().await;
                }
            } => continue,
        }
        if replaceable() == Some(epoch) {
            shared.step(Event::Resign(epoch));
            klamm_base::error!(epoch, waited_ms, "the disk is not responding, resigned as active controller");
        }
    }
}
