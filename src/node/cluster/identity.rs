//! Detects that this node has founded a cluster at the address of another cluster's voter, as the first node of a cluster
//! does when it restarts with an empty disk and without `--join`.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use crate::node::BrokerHandles;

/// Time for which a call of the other cluster counts. Its leader repeats it every second or so.
const CALLED_MS: i64 = 10_000;
const NEVER: i64 = i64::MIN;

pub(crate) struct Identity {
    /// End of the conflict on the monotonic clock.
    until_ms: AtomicI64,
    conflict: Mutex<String>,
}

impl Default for Identity {
    fn default() -> Self {
        Self { until_ms: AtomicI64::new(NEVER), conflict: Mutex::default() }
    }
}

impl BrokerHandles {
    /// Notes that the leader of another cluster, at the address `leader`, takes this node for its voter. A cluster with
    /// several nodes is no accident, and keeps serving.
    pub(crate) fn note_foreign_leader(&self, cluster_id: &str, leader: &str) {
        if !self.metadata.quorum().is_only_voter() || self.metadata.image().brokers.len() > 1 {
            return;
        }
        let conflict = format!(
            "this node is the single-node cluster {}, but the running cluster {} expects its node {} at this address. To \
             rejoin that one, start with an empty data directory and --join {} --override node.id={2}. To keep this one, \
             use another address",
            self.cluster_id,
            cluster_id.escape_debug(),
            self.node_id,
            leader.escape_debug()
        );
        if self.identity_conflict().is_none() {
            klamm_base::error!(reason = conflict, "refusing clients");
        }
        *self.identity.conflict.lock() = conflict;
        self.identity.until_ms.store(self.clock.steady_ms() + CALLED_MS, Ordering::Release);
    }

    /// Why clients are refused, with the fix. They expect the other cluster, and find it at their next bootstrap server.
    pub(crate) fn identity_conflict(&self) -> Option<String> {
        let until_ms = self.identity.until_ms.load(Ordering::Acquire);
        (until_ms != NEVER && self.clock.steady_ms() < until_ms)
            .then(|| self.identity.conflict.lock().clone())
    }
}
