//! Detects that this node is in a cluster of its own by mistake: it has restarted with an empty disk and without `--join` at
//! the address of another cluster's voter, or with `--join` and the directory of an earlier run.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use tokio::sync::SetOnce;

use super::discovery;
use crate::node::BrokerHandles;
use klamm_base::clock::MonotonicMs;
use klamm_base::error::StorageError;
use klamm_base::process::shell::ShellCommand;

/// Time for which a call of the other cluster counts. Its leader repeats it every second or so.
const CALLED_MS: i64 = 10_000;
/// Time after a start on an empty directory in which the cluster that misses this node has called it.
const NEW_MS: i64 = 30_000;
const ASK_EVERY_MS: i64 = 2_000;
const NEVER: MonotonicMs = MonotonicMs::MIN;

/// Evidence that this node is in the wrong cluster, or has been replaced.
pub(crate) struct ClusterIdentity {
    /// End of the conflict on the monotonic clock.
    until_ms: AtomicI64,
    /// Why clients are refused until then.
    conflict: Mutex<String>,
    /// End of the time in which this node counts as new.
    new_until_ms: AtomicI64,
    /// Set once the data directory has [retired](super::retirement).
    pub(super) retired: Arc<SetOnce<StorageError>>,
}

impl Default for ClusterIdentity {
    fn default() -> Self {
        Self {
            until_ms: AtomicI64::new(NEVER.get()),
            conflict: Mutex::default(),
            retired: Arc::default(),
            new_until_ms: AtomicI64::new(NEVER.get()),
        }
    }
}

impl BrokerHandles {
    /// Lets a node that has started on an empty directory count as new for [`NEW_MS`].
    pub fn note_start(&self, is_new: bool) {
        if is_new {
            self.identity.new_until_ms.store((self.clock.monotonic_ms() + NEW_MS).get(), Ordering::Relaxed);
        }
    }

    /// True if this node has just started empty, or has refused clients since.
    fn is_new(&self) -> bool {
        self.clock.monotonic_ms() < MonotonicMs::new(self.identity.new_until_ms.load(Ordering::Relaxed))
    }

    /// An established cluster with several nodes is no accident, and keeps serving.
    fn is_single(&self) -> bool {
        self.metadata.quorum().is_only_voter() && self.metadata.image().brokers.len() <= 1
    }

    /// Notes that a controller of another cluster, at the address `caller`, takes this node for one of its voters.
    pub(crate) fn note_foreign_call(&self, cluster_id: Option<&str>, voter: i32, caller: Option<String>) {
        let cluster_id = cluster_id.unwrap_or_default().escape_debug();
        let join = ShellCommand::new("klamm")
            .option("--join", caller.as_deref().unwrap_or("HOST:PORT"))
            .literal("--override node.id=ID");

        // The id may not be this node's: the caller tries every bootstrap server for a voter that is down.
        if voter >= 0 && (self.is_single() || self.is_new()) {
            self.refuse_clients(&format!(
                "the running cluster {cluster_id} expects one of its nodes at this address. To serve this node's data, use \
                 another address, or stop that cluster, which may be empty. To rejoin it, keep this directory, and start with another, empty data directory: \
                 {join}, with the id that this node had"
));
        }
    }

    /// Notes that a controller has failed to log in. Anybody can claim that, and without the secret nothing can prove it. So it
    /// counts only for a node that has just started empty, which would otherwise acknowledge records into the wrong cluster.
    pub(crate) fn note_foreign_login(&self, caller: IpAddr) {
        if self.is_new() && self.is_single() {
            self.refuse_clients(&format!("a controller at {caller} with another node secret expects its node at this address. To rejoin that \
                 cluster, start with a copy of its secrets directory, an empty data directory and --join. If that is no node of yours, \
                 restart this one"));
        }
    }

    /// Notes that the cluster from which this node was recovered still has a leader.
    pub(crate) fn note_forked_leader(&self, leader: i32) {
        if self.is_single() {
            self.refuse_clients(&format!("`klamm recover` has separated it from a running cluster with node {leader} as its controller, which may be empty. \
                 Keep this data directory. To serve it, stop the other nodes; new ones need --join in place of controller.quorum.voters"));
        }
    }

    /// Compares cluster ids with the nodes that this one was told to join. If they respond only later, this node has served
    /// clients, as after `klamm recover`, and keeps doing so.
    pub(crate) async fn check_join(self: Arc<Self>, servers: Vec<(String, u16)>) {
        let mut is_first = true;
        while self.is_single() {
            let found =
                Box::pin(discovery::cluster_id(&servers, &self.metadata.broker_config(), &self.clock)).await;
            if let Some((address, id)) = found {
                if id == *self.cluster_id {
                    break;
                }

                let cause = format!(
                    "it is told to join the cluster {} at {address}. To serve this node's data, start it without --join and \
                     controller.quorum.bootstrap.servers. To join that cluster, give it another, empty data directory",
                    id.escape_debug()
                );
                if !is_first && self.identity_conflict().is_none() {
                    tracing::error!(reason = cause, "this node stays a cluster of its own");
                    break;
                }
                self.refuse_clients(&cause);
            }

            is_first = false;
            self.clock.sleep_for(ASK_EVERY_MS).await;
        }
    }

    /// Refuses clients for the next [`CALLED_MS`].
    fn refuse_clients(&self, cause: &str) {
        let conflict = format!("this node is in the cluster {}, but {cause}", self.cluster_id);
        let is_first = self.identity_conflict().is_none();

        // A new node stays new for as long as it refuses clients.
        self.note_start(self.is_new());
        self.identity.conflict.lock().clone_from(&conflict);
        self.identity.until_ms.store((self.clock.monotonic_ms() + CALLED_MS).get(), Ordering::Release);

        if is_first {
            tracing::error!(reason = conflict, "refusing clients");
        }
    }

    /// Why clients are refused, with the fix. They expect the other cluster, and find it at their next bootstrap server.
    pub(crate) fn identity_conflict(&self) -> Option<String> {
        if let Some(reason) = self.identity.retired.get() {
            return Some(reason.to_string());
        }

        let until_ms = MonotonicMs::new(self.identity.until_ms.load(Ordering::Acquire));
        if until_ms == NEVER || self.clock.monotonic_ms() >= until_ms {
            return None;
        }
        Some(self.identity.conflict.lock().clone())
    }
}
