//! Wires the components into a broker, and starts and stops it.
//!
//! Listeners are bound first, so that a second broker on the same port fails before it touches any data. Connections
//! are accepted last, when all components are ready. Many brokers can run in one process.

mod components;
mod console;
mod coordinators;
mod join;
mod listeners;
mod node;
mod registry;
mod remote;
mod settings;
mod tasks;
mod topics;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use tokio_util::task::TaskTracker;

use crate::admin::{self, Admin};
use crate::api::local::OwnController;
use crate::exporter::{Exporter, sampler};
use crate::net::sockets::{SocketOptions, Sockets};
use crate::node::cluster::lifecycle;
use crate::node::readiness::Progress;
use crate::node::security::certificates::Certificates;
use crate::node::security::grants::{self, Grants};
use crate::node::security::{outbound, reload};
use crate::node::{BrokerHandles, upkeep};
use components::Environment;
use klamm_base::clock::{Clock, StoryClock};
use klamm_base::error::StorageError;
use klamm_base::process::temporary::Temporary;
use klamm_base::types::NodeId;
use klamm_config::ConfigError;
use klamm_config::meta_properties::StoreOptions;
use klamm_console::NodeInfo;
use klamm_metadata::command::NewTopic;
use klamm_replication::registration::BrokerLifecycle;
use klamm_security::caller::Caller;
use klamm_seed as seed;
use klamm_storage::Store;
use listeners::{Bound, Endpoints};
use node::HttpSecurity;

pub use crate::node::{Service, StartError};
pub(crate) use node::Node;
pub use registry::RegistryListener;
pub use settings::{Additions, AdminListen, DataDirectory, Extension, Settings};

/// Running broker. It runs until [`Broker::shutdown`], even if this value is dropped. Soon after the shutdown
/// another broker can open its data directory.
pub struct Broker {
    handles: Arc<BrokerHandles>,
    node: Node,
    kafka: Vec<SocketAddr>,
    pub(crate) admin: Option<SocketAddr>,
    data: PathBuf,
    temporary: Option<Temporary>,
    tasks: TaskTracker,
    started_in: Duration,
    /// Owned here; the channels to the controller hold weak references to it.
    own_controller: Arc<OwnController>,
    /// Registration with the controller; `None` on a node that is only a controller, and before the metadata is
    /// loaded.
    lifecycle: Option<Arc<BrokerLifecycle>>,
    progress: Arc<Progress>,
}

/// Results of the startup steps that precede opening the store. These steps may wait for other nodes.
struct Prepared {
    settings: Settings,
    is_new: bool,
    listeners: Vec<Bound>,
    admin: Option<Sockets>,
    certificates: Arc<Certificates>,
    console: Option<console::Prepared>,
}

impl Prepared {
    async fn new(settings: Settings, first: Option<Sockets>, clock: &Clock) -> Result<Self, StartError> {
        let owner = match &settings.data {
            DataDirectory::Kept(path) => {
                klamm_backup::check_first_start(path, &settings.controllers)?;
                Store::owner(path)?
            }
            DataDirectory::Temporary(_) => None,
        };
        let settings = join::resolve(settings, owner.as_ref(), clock).await?;
        let sockets = SocketOptions::of(&settings.config);
        let directory = match &settings.data {
            DataDirectory::Kept(path) => Some(path.as_path()),
            DataDirectory::Temporary(_) => None,
        };
        let certificates =
            outbound::open_certificates(&settings.config, &settings.listeners, directory, clock)?;
        let listeners =
            listeners::bind(settings.listeners.clone(), first, &settings.config, &certificates).await?;
        let admin = listeners::bind_admin(settings.admin.clone(), sockets).await?;
        Ok(Self { settings, is_new: owner.is_none(), listeners, admin, certificates, console: None })
    }
}

impl Broker {
    /// Starts a broker. When this returns, it serves clients.
    ///
    /// # Errors
    /// See [`StartError`]. Nothing is left running.
    pub async fn start(settings: Settings, clock: Clock) -> Result<Self, StartError> {
        Self::start_unless(std::future::pending(), settings, clock).await
    }

    /// Starts a broker unless `stopped` completes first.
    ///
    /// # Errors
    /// [`StartError::Stopped`] if it does. Nothing is left running after any error.
    pub async fn start_unless(
        stopped: impl Future<Output = ()>,
        settings: Settings,
        clock: Clock,
    ) -> Result<Self, StartError> {
        Box::pin(Self::start_with(stopped, settings, Extension::default(), clock)).await
    }

    /// Starts a broker with test hooks, unless `stopped` completes first.
    ///
    /// # Errors
    /// See [`Self::start_unless`].
    pub async fn start_with(
        stopped: impl Future<Output = ()>,
        settings: Settings,
        extension: Extension,
        clock: Clock,
    ) -> Result<Self, StartError> {
        Self::start_as(&Service::default(), stopped, settings, extension, Additions::default(), clock).await
    }

    /// Starts a broker like [`Self::start_with`], with further steps, and tells the service of its progress.
    ///
    /// # Errors
    /// See [`Self::start_unless`].
    pub async fn start_as(
        service: &Service,
        stopped: impl Future<Output = ()>,
        settings: Settings,
        extension: Extension,
        additions: Additions,
        clock: Clock,
    ) -> Result<Self, StartError> {
        Box::pin(Self::start_on(None, service, stopped, settings, extension, additions, clock)).await
    }

    /// Starts a broker like [`Self::start_as`]. Its first listener accepts on `sockets`, if any, instead of binding.
    pub(crate) async fn start_on(
        sockets: Option<Sockets>,
        service: &Service,
        stopped: impl Future<Output = ()>,
        settings: Settings,
        extension: Extension,
        mut additions: Additions,
        clock: Clock,
    ) -> Result<Self, StartError> {
        let began = Instant::now();
        let mut stopped = pin!(stopped);
        let mut prepared = tokio::select! {
            biased;
            () = &mut stopped => return Err(StartError::Stopped),
            prepared = Prepared::new(settings, sockets, &clock) => prepared?,
        };
        if let Some(settings) = additions.console.take() {
            prepared.console = Some(Box::pin(console::Prepared::new(settings)).await?);
        }
        service.opens_store();
        let (mut broker, topics, grants) =
            Self::open(prepared, extension, additions.seed.is_some(), clock).await?;
        service.opened(&broker.handles, &broker.progress);
        let broken = broker.broken();
        let joined = tokio::select! {
            biased;
            () = &mut stopped => Err(StartError::Stopped),
            error = broken => Err(error.into()),
            joined = broker.join(topics, grants, additions) => joined,
        };
        if let Err(error) = joined {
            broker.shutdown().await;
            return Err(error);
        }
        broker.progress.set_started();
        broker.started_in = began.elapsed();
        Ok(broker)
    }

    /// Opens the store and accepts connections, as other nodes may have to reach this one before it can join them.
    /// Also returns the topics and grants that still have to be stored.
    async fn open(
        prepared: Prepared,
        extension: Extension,
        has_seed: bool,
        clock: Clock,
    ) -> Result<(Self, Vec<NewTopic>, Option<Grants>), StartError> {
        let Prepared { settings, is_new, listeners, admin, certificates, console } = prepared;
        let remote = remote::Prepared::new(&settings.config, extension.faults.is_some())?;
        let config = Arc::new(settings.config);
        let (data, temporary) = match settings.data {
            DataDirectory::Kept(path) => (path, None),
            DataDirectory::Temporary(parent) => {
                let made = Temporary::create(&parent).map_err(StartError::Temporary)?;
                (made.path().to_owned(), Some(made))
            }
        };
        let endpoints = Endpoints::new(&listeners, settings.controllers.clone(), &config);
        let cluster_id =
            settings.cluster_id.or_else(|| endpoints.controllers.cluster_id().filter(|_| is_new));
        let options = StoreOptions { node_id: config.node_id, cluster_id };
        let Extension { faults, memory, routes, is_rewound, story } = extension;
        let environment = Environment {
            data: &data,
            story: story.unwrap_or_else(|| clock.clone().into()),
            clock,
            levels: settings.levels,
            faults,
            is_rewound,
            certificates,
        };
        let open = if temporary.is_some() { Store::open_temporary } else { Store::open_in };
        let store = open(&data, &options, memory)?;
        let remote = remote.map(|remote| remote.open(&environment.clock)).transpose()?;
        let address = endpoints.address.clone();
        let handles = components::open(store, &config, endpoints, environment).await?;
        handles.is_seeding.store(has_seed, Ordering::Relaxed);
        handles.note_start(is_new);
        let leads_alone = handles.metadata.is_active();
        let mut topics = settings.topics;
        // With other controllers, topics are created once this node is serving: only then is the active controller
        // known.
        if leads_alone
            && !topics::need_other_brokers(&config, &topics)
            && let Err(error) = topics::create(&handles, std::mem::take(&mut topics)).await
        {
            handles.metadata.shutdown().await;
            return Err(error);
        }
        // Clients may authenticate as soon as they can connect.
        let mut grants = Some(Grants { users: settings.users, acls: settings.acls });
        if let Some(grants) = grants.take_if(|_| leads_alone)
            && let Err(error) = Box::pin(grants::store(&handles, grants)).await
        {
            handles.metadata.shutdown().await;
            return Err(error.into());
        }
        let own_controller = Arc::new(OwnController::new(&handles));
        let weak = Arc::downgrade(&own_controller);
        handles.controller.serve_locally(weak);
        let tasks = TaskTracker::new();
        tasks::run_isr_changes(&handles, &own_controller, &tasks);
        reload::run(&handles, &tasks).await;
        let info = NodeInfo { id: config.node_id, listeners: listeners::for_clients(&listeners) };
        let hosts = console::hosts(console.as_ref(), &info, &config);
        let (kafka, node) =
            listeners::serve(listeners, address, Arc::clone(&hosts), &handles, &config, &tasks);
        let progress = Arc::new(Progress::default());
        handles.activity.watch(&progress);
        let admin = admin.map(|sockets| {
            let local = sockets.local();
            let (broker, progress) = (Arc::clone(&handles), Arc::clone(&progress));
            let HttpSecurity { users, tls } = node.admin.clone();
            let exporter = Exporter::new(&broker, &progress);
            let console = console.filter(|console| console.is_served(&info)).map(|console| {
                sampler::start(&broker, &tasks);
                Arc::new(console.serve(&node, info, local))
            });
            tasks.spawn(admin::run(
                sockets,
                Admin { broker, users, hosts, routes, tls, progress, exporter, console },
            ));
            local
        });
        if let Some(remote) = remote {
            remote.run(&handles, &node, &tasks);
        }
        tasks::run_retention(&handles, &config, &tasks);
        tasks::run_cleaner(&handles, &tasks);
        upkeep::run_token_expiry(&handles, &config, &tasks);
        upkeep::run_metrics_upkeep(&handles, &tasks);
        tasks::run_broker_checks(&handles, &tasks);
        tasks::run_leaderless_reports(&handles, &tasks);
        tasks::run_join_check(&handles, settings.controllers, &tasks);
        let broker = Self {
            handles,
            node,
            kafka,
            admin,
            data,
            temporary,
            tasks,
            started_in: Duration::ZERO,
            own_controller,
            lifecycle: None,
            progress,
        };
        Ok((broker, topics, grants))
    }

    /// Waits until this node has loaded the metadata and is registered, then creates the missing topics, applies the
    /// seed and serves the schema registry.
    async fn join(
        &mut self,
        topics: Vec<NewTopic>,
        grants: Option<Grants>,
        additions: Additions,
    ) -> Result<(), StartError> {
        let handles = &self.handles;
        handles.metadata.loaded().await?;
        join::warn_of_other_voters(handles);
        // Must precede registration, after which clients are served.
        if let Some(grants) = grants {
            Box::pin(grants::store(handles, grants)).await?;
        }
        let roles = handles.metadata.broker_config().roles();
        if roles.controller {
            tasks::run_controller_registration(handles, &self.own_controller, &self.tasks);
        }
        self.lifecycle = roles.broker.then(|| {
            let channel = tasks::controller_channel(handles, &self.own_controller);
            lifecycle::start(handles, channel, &self.tasks)
        });
        self.progress.joins(self.lifecycle.clone());
        if let Some(lifecycle) = &self.lifecycle {
            lifecycle::unfenced(handles, lifecycle).await?;
            handles.metadata.remember_registration(lifecycle.broker_epoch()).await?;
        }
        remote::warn_if_missing(handles);
        lifecycle::voting(handles).await;
        topics::create_in_cluster(handles, topics).await?;
        // A registration during the seed could take one of its schema ids.
        if let Some(file) = additions.seed {
            Box::pin(self.seed(&file)).await?;
            handles.is_seeding.store(false, Ordering::Relaxed);
        }
        if let Some(listener) = additions.registry {
            self.node.serve_schema_registry(listener).await?;
        }
        Ok(())
    }

    /// Waits until the store has failed permanently and needs a restart.
    pub fn broken(&self) -> impl Future<Output = StorageError> + Send + use<> {
        self.handles.logs.store().broken()
    }

    /// Address for Kafka clients: that of the first broker listener, or of the first listener on a node that is
    /// only a controller.
    pub fn kafka_addr(&self) -> SocketAddr {
        self.kafka[0]
    }

    /// Applies a seed file as this node's own principal.
    async fn seed(&self, file: &Path) -> Result<(), ConfigError> {
        topics::wait_for_brokers(&self.handles).await;
        let filled = seed::fill(file, self.node.client(Caller::Node, seed::CLIENT_ID)).await;
        let BrokerHandles { access, principal, .. } = &*self.handles;
        let is_restricted = access.as_ref().is_some_and(|access| !access.is_super_user(principal));
        let filled = filled.map_err(|failure| {
            let hint = format!("\nThe seed acts as {principal}, which is not in super.users.");
            ConfigError(format!("--seed: {failure}{}", if is_restricted { &hint } else { "" }))
        })?;
        klamm_base::info!(file = %file.display(), %filled, "cluster filled");
        Ok(())
    }

    /// Entry point for in-process clients.
    pub(crate) fn node(&self) -> Node {
        self.node.clone()
    }

    /// Weak reference to the broker's components, valid while it runs.
    pub(crate) fn handles(&self) -> Weak<BrokerHandles> {
        Arc::downgrade(&self.handles)
    }

    /// Virtual clock for timestamps, retention and timeouts.
    pub(crate) fn story(&self) -> StoryClock {
        self.handles.logs.clock().clone()
    }

    /// Id of this node.
    pub(crate) fn node_id(&self) -> NodeId {
        self.handles.node_id
    }

    /// Data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data
    }

    /// Line for standard output that names the addresses and the data directory.
    pub fn ready_line(&self) -> String {
        self.ready_line_with(&self.registry_field())
    }

    /// Ready line for a schema registry that only `--lab` implies. Its field comes last, as scripts that did not ask for
    /// it read the others by position.
    pub fn ready_line_with_implied_registry(&self) -> String {
        [self.ready_line_with(""), self.registry_field()].concat()
    }

    fn registry_field(&self) -> String {
        self.handles.schemas.url().map(|url| format!(" schema-registry={url}")).unwrap_or_default()
    }

    fn ready_line_with(&self, registry: &str) -> String {
        let milliseconds = self.started_in.as_millis();
        let (kafka, data) = (self.kafka_addr(), self.data.display());
        let admin = self.admin.map(|address| format!(" admin=http://{address}")).unwrap_or_default();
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
    pub(crate) async fn end(self) {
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
    klamm_base::warn!(error = failure, "cannot flush store, the next startup will replay the WAL");
}

#[cfg(test)]
pub(crate) mod tests;
