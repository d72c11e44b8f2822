//! Wires the components into a broker, and starts and stops it.
//!
//! Listeners are bound first, so that a second broker on the same port fails before it touches any data. Connections
//! are accepted last, when all components are ready. Many brokers can run in one process.

mod address;
mod admin;
mod backup;
mod console;
mod founding;
mod join;
mod listeners;
mod membership;
mod memory_budget;
mod node;
mod registry;
mod remote;
mod settings;
mod startup;
mod topics;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio_util::task::TaskTracker;

use klamm_base::clock::VirtualClock;
use klamm_base::error::StorageError;
use klamm_base::process::temporary::Temporary;
use klamm_base::types::NodeId;
use klamm_config::ConfigError;
use klamm_metadata::granted::{self, seed::SeedPlan};
use klamm_replication::registration::BrokerLifecycle;
use klamm_security::caller::Caller;
use klamm_seed as seed;
use klamm_server::api::local::OwnController;
use klamm_server::node::BrokerHandles;
use klamm_server::node::cluster::{lifecycle, retirement};
use klamm_server::node::readiness::StartupProgress;
use klamm_server::node::security::grants;
use klamm_storage::Store;

pub use address::bootstrap_address;
pub use admin::lease::Lease;
#[cfg(feature = "test-util")]
pub use admin::paths as admin_paths;
pub use klamm_server::node::{ServiceNotifier, StartError};
pub use membership::was_member;
pub use node::LocalNode;
pub use registry::RegistryListener;
pub use settings::{AdminListen, DataDirectory, Settings};
pub use startup::Startup;

/// Running broker, from [`Startup::start`].
///
/// It runs until [`Broker::shutdown`], even if this value is dropped. Soon after the shutdown
/// another broker can open its data directory.
pub struct Broker {
    handles: Arc<BrokerHandles>,
    node: LocalNode,
    kafka: Vec<SocketAddr>,
    admin: Option<SocketAddr>,
    data: PathBuf,
    temporary: Option<Temporary>,
    tasks: TaskTracker,
    started_in: Duration,
    /// Owned here; the channels to the controller hold weak references to it.
    own_controller: Arc<OwnController>,
    /// Registration with the controller; `None` on a node that is only a controller, and before the metadata is
    /// loaded.
    lifecycle: Option<Arc<BrokerLifecycle>>,
    progress: Arc<StartupProgress>,
}

impl Broker {
    /// Waits until the store has failed permanently and needs a restart, or another directory has replaced it.
    pub fn broken(&self) -> impl Future<Output = StorageError> + Send + use<> {
        let broken = self.handles.logs.store().broken();
        let retired = retirement::retired(&self.handles);
        async move {
            tokio::select! {
                error = broken => error,
                error = retired => error,
            }
        }
    }

    /// Address for Kafka clients: that of the first broker listener, or of the first listener on a node that is
    /// only a controller.
    pub fn kafka_addr(&self) -> SocketAddr {
        self.kafka[0]
    }

    /// Applies a seed file as this node's own principal.
    async fn seed(&self, file: &Path) -> Result<(), ConfigError> {
        topics::wait_for_brokers(&self.handles).await;
        let client = self.node.client(Caller::Node, seed::CLIENT_ID);
        let mut plan = SeedPlan::default();
        let filled = seed::fill(file, client, &mut |users, acls| {
            plan = granted::seed::plan(&self.handles.metadata.image(), users, acls);
        })
        .await;

        let BrokerHandles { access, principal, .. } = &*self.handles;
        let is_restricted = access.as_ref().is_some_and(|access| !access.is_super_user(principal));
        let filled = filled.map_err(|failure| {
            let hint = format!("\nThe seed acts as {principal}, which is not in super.users.");
            ConfigError(format!("--seed: {failure}{}", if is_restricted { &hint } else { "" }))
        })?;
        grants::record_seed(&self.handles, plan).await;
        tracing::info!(file = %file.display(), %filled, "cluster filled");
        Ok(())
    }

    /// Entry point for in-process clients.
    pub fn node(&self) -> LocalNode {
        self.node.clone()
    }

    /// Weak reference to the broker's components, valid while it runs.
    pub fn handles(&self) -> Weak<BrokerHandles> {
        Arc::downgrade(&self.handles)
    }

    /// Virtual clock for timestamps, retention and timeouts.
    pub fn virtual_clock(&self) -> VirtualClock {
        self.handles.logs.clock().clone()
    }

    /// Id of this node.
    pub fn node_id(&self) -> NodeId {
        self.handles.node_id
    }

    /// Data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data
    }

    /// Line for standard output that names the addresses and the data directory.
    pub fn ready_line(&self) -> String {
        let milliseconds = self.started_in.as_millis();
        let kafka = self.kafka_addr();
        let data = self.data.display();
        let admin = self.admin.map(|address| format!(" admin=http://{address}")).unwrap_or_default();
        let registry =
            self.handles.schemas.url().map(|url| format!(" schema-registry={url}")).unwrap_or_default();
        format!("klamm ready: kafka={kafka}{admin}{registry} data={data} in {milliseconds} ms")
    }

    /// Shuts down gracefully: moves leaderships to other brokers, stops accepting connections, finishes in-flight
    /// requests, closes the store, and removes a temporary data directory.
    pub async fn shutdown(self) {
        if let Some(lifecycle) = &self.lifecycle {
            lifecycle::move_leaderships(&self.handles, lifecycle).await;
        }
        // The next controller may need this node's vote, so hand over while it still responds.
        self.handles.metadata.quorum().hand_over_leadership().await;
        let is_kept = self.temporary.is_none();
        self.stop(is_kept).await;
    }

    /// Stops without handing over leadership, for when the whole cluster and its data are being discarded.
    pub async fn end(self) {
        self.handles.metadata.quorum().skip_hand_over();
        self.stop(false).await;
    }

    async fn stop(self, is_kept: bool) {
        self.handles.stopping.cancel();
        self.handles.replicas.stop().await;
        self.handles.transactions.stop();
        self.handles.persister.stop();
        self.handles.share_state.stop();
        self.handles.groups.stop();
        self.tasks.close();
        self.tasks.wait().await;
        self.handles.metadata.shutdown().await;
        self.handles.logs.checkpoint_high_watermarks();
        let store = self.handles.logs.store().clone();
        drop(self.handles);
        if is_kept {
            close(store).await;
        }
        drop(self.temporary);
    }
}

/// Closes the store and flushes its write-ahead log, so that the next startup has nothing to replay.
async fn close(store: Store) {
    let failure = match tokio::task::spawn_blocking(move || store.close()).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    tracing::warn!(error = failure, "cannot flush store, the next startup will replay the WAL");
}

#[cfg(test)]
mod tests;
