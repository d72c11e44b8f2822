//! Questions to the cluster. Where a node does not respond, they return the rest and leave a warning.

pub(crate) mod groups;
pub(crate) mod nodes;
pub(crate) mod positions;
pub(crate) mod settings;
pub(crate) mod topics;
pub(crate) mod transactions;

use std::time::Duration;

const WAIT_ATTEMPTS: usize = 100;
const WAIT_PAUSE: Duration = Duration::from_millis(20);

/// Waits briefly until a node has a change that the controller has made, so that the next page shows it.
pub(crate) async fn wait_until<F: Future<Output = bool>>(is_visible: impl Fn() -> F) {
    for _ in 0..WAIT_ATTEMPTS {
        if is_visible().await {
            return;
        }
        tokio::time::sleep(WAIT_PAUSE).await;
    }
}
