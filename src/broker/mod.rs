//! Wires the components into a broker, and starts and stops it.
//!
//! Listeners are bound first, so that a second broker on the same port fails before it touches any data. Connections
//! are accepted last, when all components are ready. Many brokers can run in one process.

mod authorizer;
mod certificates;
mod controllers;
mod dead_letters;
mod grants;
mod groups;
mod join;
mod lifecycle;
mod listeners;
mod node;
mod protection;
mod quotas;
mod security;
mod shares;
mod token_keys;
mod transactions;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::admin::{self, Admin, Elections, HttpUsers, Progress};
use crate::api::auto_create;
use crate::api::certificates::Certificates;
use crate::api::fetch_session::FetchSessions;
use crate::api::handlers::broker_heartbeat;
use crate::api::local::OwnController;
use crate::api::{BrokerHandles, FetchBounds, Logins, StreamsTopics};
use crate::faults::Faults;
use crate::logging::LogLevels;
use crate::net::sockets::{SocketOptions, Sockets};
use crate::telemetry::Telemetry;
use grants::Grants;
use klamm_base::clock::{Clock, StoryClock};
use klamm_base::error::{ApiError, StorageError};
use klamm_base::metrics::{Metrics, UPKEEP_INTERVAL};
use klamm_base::process::temporary::Temporary;
use klamm_base::types::NodeId;
use klamm_client::{ControllerChannel, PeerOptions};
use klamm_config::cluster::Controllers;
use klamm_config::listener::Listener as ListenerConfig;
use klamm_config::meta_properties::StoreOptions;
use klamm_config::{BrokerConfig, ConfigError};
use klamm_log::{LogManager, LogSettings};
use klamm_metadata::command::NewTopic;
use klamm_metadata::{Metadata, MetadataOptions, ReplicaListener};
use klamm_replication::manager::{ReplicaManager, ReplicaOptions};
use klamm_replication::registration::BrokerLifecycle;
use klamm_security::acl::AclParts;
use klamm_security::caller::Caller;
use klamm_storage::{Memory, Store};
use klamm_tools::seed;
use listeners::{Bound, Endpoints};
pub(crate) use node::Node;
use shares::Shares;
use transactions::Transactions;

/// Settings of a broker.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Static configuration.
    pub config: BrokerConfig,
    /// Listeners; at least one.
    pub listeners: Vec<ListenerConfig>,
    /// Controllers to use if the data directory does not name them.
    pub controllers: Controllers,
    /// Data directory.
    pub data: DataDirectory,
    /// Cluster id of a new data directory; `None` for a random one.
    pub cluster_id: Option<String>,
    /// Topics to create at startup if they do not exist.
    pub topics: Vec<NewTopic>,
    /// Users and passwords for which SCRAM credentials are created at startup. Credentials and ACLs that this node
    /// created on an earlier startup are removed if they are no longer listed.
    pub users: Vec<(String, String)>,
    /// ACLs to create at startup if they do not exist.
    pub acls: Vec<AclParts>,
    /// Address of the HTTP server for metrics and health.
    pub admin: AdminListen,
    /// Log levels of this process.
    pub levels: LogLevels,
}

/// Test hooks for a broker.
#[derive(Clone, Debug, Default)]
pub struct Extension {
    /// Fault injection rules.
    pub faults: Option<Arc<Faults>>,
    /// In-memory file system to use instead of the disk.
    pub memory: Option<Memory>,
    /// Additional routes for the HTTP server.
    pub routes: Option<axum::Router>,
    /// True if the data was rewound to an earlier state while the cluster's clients kept running.
    pub is_rewound: bool,
    /// Virtual clock for timestamps, retention and timeouts, if a test controls time.
    pub story: Option<StoryClock>,
}

/// Address of the HTTP server for metrics and health.
#[derive(Clone, Debug)]
pub enum AdminListen {
    /// No HTTP server.
    Off,
    /// localhost:9404, or a free port if that one is in use, so that a second broker starts.
    Default,
    /// This host and port.
    At(String, u16),
}

/// Data directory of a broker.
#[derive(Clone, Debug)]
pub enum DataDirectory {
    /// Directory that persists after shutdown.
    Kept(PathBuf),
    /// Parent of a temporary directory that is created for this broker and removed on shutdown.
    Temporary(PathBuf),
}

/// Reason why a broker did not start, worded for the user who started it.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Shutdown was requested during startup.
    #[error("stopped while starting")]
    Stopped,
    /// The store in the data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The configuration of a listener or of the authorizer cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A listener cannot be bound.
    #[error("cannot listen on {address}: {error}")]
    Bind { address: String, error: std::io::Error },
    /// The cluster to join was not found, or did not respond.
    #[error("cannot join the cluster: {0}")]
    Join(String),
    /// No controller accepted the registration in time.
    #[error("no controller registered this broker within initial.broker.registration.timeout.ms")]
    Registration,
    /// The cluster has finalized a feature level that this broker does not support.
    #[error("the cluster has {0}: use a newer klamm, or a cluster that was formatted for an older release")]
    Unsupported(String),
    /// No temporary directory can be created.
    #[error("cannot create a temporary directory: {0}")]
    Temporary(std::io::Error),
    /// A topic in [`Settings::topics`] cannot be created.
    #[error("cannot create topic {name}: {error}")]
    Topic { name: String, error: ApiError },
}

/// Running broker. It runs until [`Broker::shutdown`], even if this value is dropped. Soon after the shutdown
/// another broker can open its data directory.
pub struct Broker {
    handles: Arc<BrokerHandles>,
    node: Node,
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
    progress: Arc<Progress>,
}

/// Results of the startup steps that precede opening the store. These steps may wait for other nodes.
struct Prepared {
    settings: Settings,
    is_new: bool,
    listeners: Vec<Bound>,
    admin: Option<Sockets>,
    certificates: Arc<Certificates>,
}

impl Prepared {
    async fn new(settings: Settings, clock: &Clock) -> Result<Self, StartError> {
        let owner = match &settings.data {
            DataDirectory::Kept(path) => Store::owner(path)?,
            DataDirectory::Temporary(_) => None,
        };
        let settings = join::resolve(settings, owner.as_ref(), clock).await?;
        let sockets = SocketOptions {
            backlog: settings.config.socket_listen_backlog_size,
            receive_buffer_bytes: settings.config.socket_receive_buffer_bytes,
            send_buffer_bytes: settings.config.socket_send_buffer_bytes,
        };
        let directory = match &settings.data {
            DataDirectory::Kept(path) => Some(path.as_path()),
            DataDirectory::Temporary(_) => None,
        };
        let certificates = certificates::open(&settings.config, &settings.listeners, directory, clock)?;
        let listeners =
            listeners::bind(settings.listeners.clone(), sockets, &settings.config, &certificates).await?;
        let admin = listeners::bind_admin(settings.admin.clone(), sockets).await?;
        Ok(Self { settings, is_new: owner.is_none(), listeners, admin, certificates })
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
        let began = Instant::now();
        let mut stopped = pin!(stopped);
        let prepared = tokio::select! {
            biased;
            () = &mut stopped => return Err(StartError::Stopped),
            prepared = Prepared::new(settings, &clock) => prepared?,
        };
        let (mut broker, topics, grants) = Self::open(prepared, extension, clock).await?;
        let broken = broker.broken();
        let joined = tokio::select! {
            biased;
            () = &mut stopped => Err(StartError::Stopped),
            error = broken => Err(error.into()),
            joined = broker.join(topics, grants) => joined,
        };
        if let Err(error) = joined {
            broker.shutdown().await;
            return Err(error);
        }
        broker.progress.started();
        broker.started_in = began.elapsed();
        Ok(broker)
    }

    /// Opens the store and accepts connections, as other nodes may have to reach this one before it can join them.
    /// Also returns the topics and grants that still have to be stored.
    async fn open(
        prepared: Prepared,
        extension: Extension,
        clock: Clock,
    ) -> Result<(Self, Vec<NewTopic>, Option<Grants>), StartError> {
        let Prepared { settings, is_new, listeners, admin, certificates } = prepared;
        let config = Arc::new(settings.config);
        let (data, temporary) = match settings.data {
            DataDirectory::Kept(path) => (path, None),
            DataDirectory::Temporary(parent) => {
                let made = Temporary::create(&parent).map_err(StartError::Temporary)?;
                (made.path().to_owned(), Some(made))
            }
        };
        let endpoints = Endpoints::new(&listeners, settings.controllers, &config);
        let cluster_id =
            settings.cluster_id.or_else(|| endpoints.controllers.cluster_id().filter(|_| is_new));
        let options = StoreOptions { node_id: config.node_id, cluster_id };
        let Extension { faults, memory, routes, is_rewound, story } = extension;
        let story = story.unwrap_or_else(|| clock.clone().into());
        let environment = Environment {
            data: &data,
            clock,
            story,
            levels: settings.levels,
            faults,
            is_rewound,
            certificates,
        };
        let store = Store::open_in(&data, &options, memory)?;
        let address = endpoints.address.clone();
        let handles = open(store, &config, endpoints, environment).await?;
        let leads_alone = handles.metadata.is_active();
        let mut topics = settings.topics;
        // With other controllers, topics are created once this node is serving: only then is the active controller
        // known.
        if leads_alone && let Err(error) = create_topics(&handles, std::mem::take(&mut topics)).await {
            handles.metadata.shutdown().await;
            return Err(error);
        }
        // Clients may authenticate as soon as they can connect.
        let mut grants = Some(Grants { users: settings.users, acls: settings.acls });
        if let Some(grants) = grants.take_if(|_| leads_alone)
            && let Err(error) = Box::pin(grants::store(&handles, grants)).await
        {
            handles.metadata.shutdown().await;
            return Err(error);
        }
        let own_controller = Arc::new(OwnController::new(&handles));
        let weak = Arc::downgrade(&own_controller);
        handles.controller.serve_locally(weak);
        let tasks = TaskTracker::new();
        run_isr_changes(&handles, &own_controller, &tasks);
        certificates::run_reload(&handles, &tasks).await;
        let (users, tls) = (listeners::http_users(&listeners), listeners::certificates(&listeners));
        let (kafka, node) = listeners::serve(listeners, address, &handles, &config, &tasks);
        let progress = Arc::new(Progress::default());
        let admin = admin.map(|sockets| {
            let local = sockets.local();
            tasks
                .spawn(admin::run(sockets, Admin { users, tls, routes, ..admin_state(&handles, &progress) }));
            local
        });
        run_retention(&handles, &config, &tasks);
        run_cleaner(&handles, &tasks);
        security::run_token_expiry(&handles, &config, &tasks);
        run_metrics_upkeep(&handles, &tasks);
        spawn_broker_checks(&handles, &tasks);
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

    /// Waits until this node has loaded the metadata and is registered, then creates the missing topics.
    async fn join(&mut self, topics: Vec<NewTopic>, grants: Option<Grants>) -> Result<(), StartError> {
        let handles = &self.handles;
        handles.metadata.loaded().await?;
        // Must precede registration, after which clients are served.
        if let Some(grants) = grants {
            Box::pin(grants::store(handles, grants)).await?;
        }
        let roles = handles.metadata.broker_config().roles();
        if roles.controller {
            run_controller_registration(handles, &self.own_controller, &self.tasks);
        }
        self.lifecycle = roles.broker.then(|| {
            let channel = controller_channel(handles, &self.own_controller);
            lifecycle::start(handles, channel, &self.tasks)
        });
        self.progress.joins(self.lifecycle.clone());
        if let Some(lifecycle) = &self.lifecycle {
            lifecycle::unfenced(handles, lifecycle).await?;
            handles.metadata.remember_registration(lifecycle.broker_epoch()).await?;
        }
        create_topics(handles, topics).await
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

    /// Applies a seed file as this node's own principal, and returns a summary. Warnings are logged.
    ///
    /// # Errors
    /// A message with the line of the file, or the error of a broker.
    pub async fn seed(&self, file: &Path) -> Result<String, Box<dyn std::error::Error>> {
        let filled = seed::fill(file, self.node.client(Caller::Node, seed::CLIENT_ID)).await;
        let BrokerHandles { access, principal, .. } = &*self.handles;
        let is_restricted = access.as_ref().is_some_and(|access| !access.is_super_user(principal));
        filled.map_err(|failure| {
            if is_restricted {
                format!("{failure}\nThe seed acts as {principal}, which is not in super.users.").into()
            } else {
                failure.into()
            }
        })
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
        let milliseconds = self.started_in.as_millis();
        let (kafka, data) = (self.kafka_addr(), self.data.display());
        let admin = self.admin.map(|address| format!(" admin=http://{address}")).unwrap_or_default();
        format!("klamm ready: kafka={kafka}{admin} data={data} in {milliseconds} ms")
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

/// Environment that a broker gets from its caller.
struct Environment<'a> {
    data: &'a Path,
    clock: Clock,
    story: StoryClock,
    levels: LogLevels,
    faults: Option<Arc<Faults>>,
    is_rewound: bool,
    certificates: Arc<Certificates>,
}

/// Opens the components in dependency order.
async fn open(
    store: Store,
    config: &Arc<BrokerConfig>,
    endpoints: Endpoints,
    environment: Environment<'_>,
) -> Result<Arc<BrokerHandles>, StartError> {
    let Environment { data, clock, story, levels, faults, is_rewound, certificates } = environment;
    let settings = LogSettings {
        producer_id_expiration_ms: config.producer_id_expiration_ms.into(),
        replica_lag_time_max_ms: config.replica_lag_time_max_ms,
        ..LogSettings::default()
    };
    let logs = LogManager::open(store.clone(), story, settings)?;
    if is_rewound {
        logs.rewind();
    }
    let security = certificates::Peers::following(config, &certificates)?;
    let principal =
        token_keys::first_tokens(config, &security.brokers, &security.controllers, &clock).await?;
    let replicas = ReplicaManager::new(ReplicaOptions {
        node_id: config.node_id,
        logs: Arc::clone(&logs),
        clock: clock.clone(),
        config: Arc::clone(config),
        listener: endpoints.inter_broker_listener,
        security: Arc::clone(&security.brokers),
    });
    let metadata = Metadata::open(MetadataOptions {
        store,
        logs: Arc::clone(&logs),
        clock: clock.clone(),
        config: Arc::clone(config),
        endpoints: endpoints.broker,
        controller_endpoints: endpoints.controller,
        controllers: endpoints.controllers,
        replicas: Some(Arc::clone(&replicas) as Arc<dyn ReplicaListener>),
        seed: rand::random(),
        security: Arc::clone(&security.controllers),
    })
    .await?;
    let groups = groups::open(&metadata, Arc::clone(&logs), clock.clone(), config);
    let peers =
        PeerOptions::new(&config.node_id.to_string(), clock.clone()).with_security(&security.controllers);
    let controller = Arc::new(ControllerChannel::new(metadata.active_controller(), peers));
    let transactions =
        Transactions::new(&clock, &logs, &metadata, &groups, &controller, config, &security.brokers);
    let stopping = CancellationToken::new();
    let shares = Shares::new(&clock, &logs, &metadata, config, &stopping, &security.brokers);
    let sessions = usize::try_from(config.max_incremental_fetch_session_cache_slots).unwrap_or(0);
    let quotas = quotas::open(&metadata, config);
    let handles = Arc::new(BrokerHandles {
        node_id: config.node_id,
        cluster_id: Arc::clone(metadata.cluster_id()),
        data_dir: std::path::absolute(data).unwrap_or_else(|_| data.to_owned()),
        metadata,
        controller,
        logs,
        replicas,
        groups,
        transactions: transactions.coordinator,
        share_state: shares.coordinator,
        persister: shares.persister,
        offset_peers: shares.offset_peers,
        shares: shares.partitions,
        markers: transactions.markers,
        verifier: transactions.verifier,
        metrics: Metrics::new(),
        faults,
        levels,
        telemetry: Arc::new(Telemetry::new(usize::try_from(config.telemetry_max_bytes).unwrap_or(0))),
        clock,
        fetch_sessions: FetchSessions::new(sessions),
        fetch_bounds: FetchBounds::default(),
        producer_ids: transactions.producer_ids,
        quotas,
        certificates,
        controller_security: security.controllers,
        broker_security: security.brokers,
        principal: authorizer::principal(config, principal)?,
        access: authorizer::access(config)?,
        logins: Logins::default(),
        streams_topics: StreamsTopics::default(),
        caught_up: SetOnce::new(),
        stopping,
    });
    shares.brokers.create_topics_with(&handles);
    shares.dead_letters.serve(&handles);
    Ok(handles)
}

async fn create_topics(handles: &BrokerHandles, mut topics: Vec<NewTopic>) -> Result<(), StartError> {
    let image = handles.metadata.image();
    topics.retain(|topic| image.topics.get(&topic.name).is_none());
    if topics.is_empty() {
        return Ok(());
    }
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    for (name, created) in names.into_iter().zip(auto_create::create_topics(handles, topics).await) {
        created.map_err(|error| StartError::Topic { name, error })?;
    }
    Ok(())
}

/// Creates a separate channel to the controller, so that other requests do not delay these.
fn controller_channel(
    handles: &BrokerHandles,
    own_controller: &Arc<OwnController>,
) -> Arc<ControllerChannel> {
    let peers = PeerOptions::new(&handles.node_id.to_string(), handles.clock.clone());
    let peers = peers.with_security(&handles.controller_security);
    let channel = ControllerChannel::new(handles.metadata.active_controller(), peers);
    let own: Weak<OwnController> = Arc::downgrade(own_controller);
    channel.serve_locally(own);
    Arc::new(channel)
}

fn run_controller_registration(
    handles: &BrokerHandles,
    own_controller: &Arc<OwnController>,
    tasks: &TaskTracker,
) {
    let (metadata, stopping) = (Arc::clone(&handles.metadata), handles.stopping.clone());
    let registering = controllers::keep_registered(
        metadata,
        controller_channel(handles, own_controller),
        handles.clock.clone(),
    );
    tasks.spawn(async move { stopping.run_until_cancelled(registering).await });
}

fn run_isr_changes(handles: &BrokerHandles, own_controller: &Arc<OwnController>, tasks: &TaskTracker) {
    let channel = controller_channel(handles, own_controller);
    tasks.spawn(Arc::clone(&handles.replicas).run_isr_changes(channel));
}

fn run_retention(handles: &Arc<BrokerHandles>, config: &BrokerConfig, tasks: &TaskTracker) {
    let (logs, stopping) = (Arc::clone(&handles.logs), handles.stopping.clone());
    let (delay_ms, interval_ms) = (config.log_initial_task_delay_ms, config.log_retention_check_interval_ms);
    let (syncs, syncing) = (Arc::clone(&logs), stopping.clone());
    let (producers, expiring) = (Arc::clone(&logs), stopping.clone());
    let checkpoints = Arc::clone(&logs).run_checkpoints(config.high_watermark_checkpoint_interval_ms());
    tasks.spawn(stopping.clone().run_until_cancelled_owned(checkpoints));
    let check_ms = config.producer_id_expiration_check_interval_ms.into();
    tasks.spawn(async move {
        expiring.run_until_cancelled(producers.run_producer_id_expiration(check_ms)).await;
    });
    tasks.spawn(async move {
        stopping.run_until_cancelled(logs.run_retention(delay_ms, interval_ms)).await;
    });
    tasks.spawn(async move {
        syncing.run_until_cancelled(syncs.run_syncs()).await;
    });
}

/// Checks whether registered brokers are still running, when this node becomes the active controller.
fn spawn_broker_checks(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let (checks, stopping) =
        (broker_heartbeat::run_broker_checks(Arc::clone(handles)), handles.stopping.clone());
    tasks.spawn(async move {
        stopping.run_until_cancelled(checks).await;
    });
}

fn run_cleaner(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let (logs, stopping) = (Arc::clone(&handles.logs), handles.stopping.clone());
    tasks.spawn(async move {
        stopping.run_until_cancelled(logs.run_cleaner()).await;
    });
}

fn admin_state(handles: &Arc<BrokerHandles>, progress: &Arc<Progress>) -> Admin {
    Admin {
        broker: Arc::clone(handles),
        users: HttpUsers::default(),
        tls: None,
        routes: None,
        metrics: Arc::clone(&handles.metrics),
        metadata: Arc::clone(&handles.metadata),
        logs: Arc::clone(&handles.logs),
        replicas: Arc::clone(&handles.replicas),
        elections: Elections::watch(&handles.metadata),
        groups: Arc::clone(&handles.groups),
        transactions: Arc::clone(&handles.transactions),
        telemetry: Arc::clone(&handles.telemetry),
        quotas: Arc::clone(&handles.quotas),
        clock: handles.clock.clone(),
        shares: Arc::clone(&handles.shares),
        share_state: Arc::clone(&handles.share_state),
        progress: Arc::clone(progress),
        stopping: handles.stopping.clone(),
    }
}

/// Bounds the memory of metrics: drops recorded times that nobody scrapes, expired client metrics, and the counters
/// of topics and share partitions that are no longer on this broker.
fn run_metrics_upkeep(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let (metrics, stopping) = (Arc::clone(&handles.metrics), handles.stopping.clone());
    let (shares, telemetry) = (Arc::clone(&handles.shares), Arc::clone(&handles.telemetry));
    let (clock, metadata, node_id) = (handles.clock.clone(), Arc::clone(&handles.metadata), handles.node_id);
    tasks.spawn(async move {
        let mut interval = tokio::time::interval(UPKEEP_INTERVAL);
        while stopping.run_until_cancelled(interval.tick()).await.is_some() {
            metrics.run_upkeep();
            let image = metadata.image();
            metrics
                .keep_topics(|name| image.topics.get(name).is_some_and(|topic| topic.has_replica(node_id)));
            shares.remove_unused();
            telemetry.expire(clock.steady_ms());
        }
    });
}

#[cfg(test)]
pub(crate) mod tests;
