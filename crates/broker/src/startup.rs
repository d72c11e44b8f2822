//! Starts a broker: binds its listeners, opens its store, and joins its cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::admin::{self, Admin};
use crate::listeners::{self, Bound};
use crate::membership::MembershipFiles;
use crate::node::HttpSecurity;
use crate::{
    Broker, DataDirectory, RegistryListener, Settings, backup, console, founding, join, memory_budget,
    remote, topics,
};
use klamm_base::clock::{Clock, VirtualClock};
use klamm_base::process::temporary::Temporary;
use klamm_config::BrokerConfig;
use klamm_config::meta_properties::StoreOptions;
use klamm_console::NodeInfo;
use klamm_metadata::command::NewTopic;
use klamm_quorum::other_voters::{self, OtherVoter};
use klamm_server::api::local::OwnController;
use klamm_server::components::{self, NodeEnvironment, tasks};
use klamm_server::exporter::{MetricsExporter, sampler};
use klamm_server::faults::FaultInjector;
use klamm_server::net::sockets::{ListenerSockets, SocketOptions};
use klamm_server::node::cluster::{discovery, lifecycle, other_leader, own_address, retirement, vote};
use klamm_server::node::readiness::StartupProgress;
use klamm_server::node::security::certificates::NodeCertificates;
use klamm_server::node::security::grants::{self, DeclaredGrants};
use klamm_server::node::security::stored_level::LevelCheck;
use klamm_server::node::security::{outbound, reload};
use klamm_server::node::{BrokerHandles, ServiceNotifier, StartError, upkeep};
use klamm_storage::{Durability, MemoryFileSystem, Store};

/// Everything that a broker starts with: `Startup { seed, ..Startup::new(settings) }.start().await`.
pub struct Startup {
    pub settings: Settings,
    pub clock: Clock,
    /// Cancels the startup. It has no effect on a broker that has started.
    pub cancel: CancellationToken,
    /// Reports the progress to the service manager.
    pub service: ServiceNotifier,
    /// Seed file to load into the cluster before the broker is ready.
    pub seed: Option<PathBuf>,
    /// Port on which to serve the schema registry.
    pub registry: Option<RegistryListener>,
    /// Web console to serve on the HTTP port.
    pub console: Option<klamm_console::ConsoleSettings>,
    /// Sockets on which the first listener accepts, instead of binding its own.
    pub sockets: Option<ListenerSockets>,
    /// Fault injection rules.
    pub faults: Option<Arc<FaultInjector>>,
    /// In-memory file system to use instead of the disk.
    pub memory: Option<MemoryFileSystem>,
    /// Additional routes for the HTTP server.
    pub routes: Option<axum::Router>,
    /// True if the data was rewound to an earlier state while the cluster's clients kept running.
    pub is_rewound: bool,
    /// Virtual clock for timestamps, retention and timeouts, if a test controls time.
    pub virtual_clock: Option<VirtualClock>,
    /// Directory on this machine for what has to outlast the volume with the data.
    pub state_directory: Option<PathBuf>,
}

/// Results of the startup steps that precede opening the store. These steps may wait for other nodes.
struct PreparedStartup {
    settings: Settings,
    is_new: bool,
    voters: Vec<OtherVoter>,
    listeners: Vec<Bound>,
    admin: Option<ListenerSockets>,
    certificates: Arc<NodeCertificates>,
    console: Option<console::PreparedConsole>,
    level: LevelCheck,
    membership: Option<MembershipFiles>,
}

/// Steps that remain for a node that has opened its store.
struct PendingSteps {
    topics: Vec<NewTopic>,
    grants: Option<DeclaredGrants>,
    level: LevelCheck,
    membership: Option<MembershipFiles>,
}

impl PendingSteps {
    /// Takes the steps that the active controller can take before it accepts connections.
    async fn take_as_controller(
        &mut self,
        handles: &Arc<BrokerHandles>,
        config: &BrokerConfig,
    ) -> Result<(), StartError> {
        self.level.compare(handles)?;
        if !topics::need_other_brokers(config, &self.topics) {
            topics::create(handles, std::mem::take(&mut self.topics)).await?;
        }
        // Clients may authenticate as soon as they can connect.
        if let Some(grants) = self.grants.take() {
            grants::store(handles, grants).await?;
        }
        Ok(())
    }
}

impl PreparedStartup {
    async fn new(
        settings: Settings,
        first: Option<ListenerSockets>,
        is_on_disk: bool,
        state_directory: Option<&Path>,
        clock: &Clock,
    ) -> Result<Self, StartError> {
        let owner = match &settings.data {
            DataDirectory::Kept(path) => {
                klamm_backup::complete_restore(path, &settings.controllers)?;
                Store::owner(path)?
            }
            DataDirectory::Temporary(_) => None,
        };
        let voters = match &settings.data {
            DataDirectory::Kept(path) if owner.is_some() => {
                retirement::check(path)?;
                other_voters::read(path)
            }
            DataDirectory::Kept(_) | DataDirectory::Temporary(_) => Vec::new(),
        };

        let on_disk = settings.data.kept().filter(|_| is_on_disk);
        let level = LevelCheck::new(&settings.config, &settings.listeners, on_disk)?;
        let membership = state_directory
            .zip(on_disk)
            .map(|(state, data)| MembershipFiles::new(state, data, &settings.listeners));

        let settings = join::resolve(settings, owner.as_ref(), &voters, clock).await?;
        let settings = if owner.is_none() {
            Box::pin(founding::guard(settings, membership.as_ref(), clock)).await?
        } else {
            settings
        };

        let sockets = SocketOptions::of(&settings.config);
        let certificates =
            outbound::open_certificates(&settings.config, &settings.listeners, settings.data.kept(), clock)?;

        // Stored voters outrank the configured ones, and a socket that is already bound would not respond.
        let address_check = if voters.is_empty() && first.is_none() {
            Box::pin(discovery::check_voter_address(&settings.config, clock)).await
        } else {
            Ok(())
        };

        let listeners =
            listeners::bind(settings.listeners.clone(), first, &settings.config, &certificates).await?;
        // A port that is in use on this machine has the clearer error.
        address_check?;
        let admin = listeners::bind_admin(settings.admin.clone(), sockets).await?;
        Ok(Self {
            settings,
            is_new: owner.is_none(),
            voters,
            listeners,
            admin,
            certificates,
            console: None,
            level,
            membership,
        })
    }
}

impl Startup {
    /// Returns the startup of a plain broker on the system clock.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            clock: Clock::system(),
            cancel: CancellationToken::new(),
            service: ServiceNotifier::default(),
            seed: None,
            registry: None,
            console: None,
            sockets: None,
            faults: None,
            memory: None,
            routes: None,
            is_rewound: false,
            virtual_clock: None,
            state_directory: None,
        }
    }

    /// Starts the broker, which then serves clients. The future is boxed so that callers do not compile it again.
    ///
    /// # Errors
    /// [`StartError::Stopped`] if the startup is cancelled. Nothing is left running after any error.
    pub fn start(self) -> BoxFuture<'static, Result<Broker, StartError>> {
        Box::pin(self.run())
    }

    async fn run(mut self) -> Result<Broker, StartError> {
        let began = Instant::now();
        let is_on_disk = self.memory.is_none();
        let preparation = PreparedStartup::new(
            self.settings.clone(),
            self.sockets.take(),
            is_on_disk,
            self.state_directory.as_deref(),
            &self.clock,
        );
        let mut prepared = tokio::select! {
            biased;
            () = self.cancel.cancelled() => return Err(StartError::Stopped),
            prepared = preparation => prepared?,
        };
        if let Some(settings) = self.console.take() {
            prepared.console = Some(Box::pin(console::PreparedConsole::new(settings)).await?);
        }

        self.service.report_opening_store();
        let controllers = prepared.settings.controllers.clone();
        let (mut broker, pending) = self.open(prepared).await?;
        if is_on_disk && controllers != self.settings.controllers {
            join::record_controllers(&broker.data, &controllers);
        }
        self.service.report_opened(&broker.handles, &broker.progress);

        let broken = broker.broken();
        let controller_listener =
            self.settings.listeners.iter().find(|listener| listener.kind.serves_controller());
        let guesses_host = controller_listener.is_some_and(own_address::lacks_host);
        let joined = tokio::select! {
            biased;
            () = self.cancel.cancelled() => Err(StartError::Stopped),
            error = broken => Err(error.into()),
            joined = broker.join(pending, self.seed, self.registry, guesses_host) => joined,
        };
        if let Err(error) = joined {
            broker.shutdown().await;
            return Err(error);
        }

        Box::pin(backup::review_hold(&broker.handles, &broker.data)).await;
        broker.progress.set_started();
        broker.started_in = began.elapsed();
        Ok(broker)
    }

    /// Opens the store and accepts connections, as other nodes may have to reach this one before it can join them.
    async fn open(&mut self, prepared: PreparedStartup) -> Result<(Broker, PendingSteps), StartError> {
        let PreparedStartup {
            settings,
            is_new,
            voters,
            listeners,
            admin,
            certificates,
            console,
            level,
            membership,
        } = prepared;
        let remote = remote::PreparedRemoteStorage::new(&settings.config, self.faults.is_some())?;
        let config = Arc::new(settings.config);
        let buffer_bytes = memory_budget::write_buffer(&config, self.memory.is_some())?;

        let (data, temporary) = data_directory(settings.data)?;
        let endpoints = listeners::endpoints(&listeners, settings.controllers.clone(), &voters, &config);
        let cluster_id =
            settings.cluster_id.or_else(|| endpoints.controllers.cluster_id().filter(|_| is_new));
        let options = StoreOptions { node_id: config.node_id, cluster_id };
        let environment = NodeEnvironment {
            data: &data,
            virtual_clock: self.virtual_clock.take().unwrap_or_else(|| self.clock.clone().into()),
            clock: self.clock.clone(),
            levels: settings.levels,
            faults: self.faults.take(),
            is_rewound: self.is_rewound,
            certificates,
            start_backups: backup::start,
        };

        let durability = if temporary.is_some() { Durability::Process } else { Durability::Disk };
        let is_persistent = temporary.is_none() && self.memory.is_none();
        let store = Store::open_buffered(&data, &options, self.memory.take(), durability, buffer_bytes)?;
        let remote = remote.map(|remote| remote.open(&environment.clock)).transpose()?;

        let address = endpoints.address.clone();
        let handles = components::open(store, &config, endpoints, environment).await?;
        handles.is_seeding.store(self.seed.is_some(), Ordering::Relaxed);
        handles.note_start(is_new);

        let grants = Some(DeclaredGrants { users: settings.users, acls: settings.acls });
        let mut pending = PendingSteps { topics: settings.topics, grants, level, membership };
        // With other controllers, these steps wait until this node is serving: only then is the active controller known.
        if handles.metadata.is_active()
            && let Err(error) = Box::pin(pending.take_as_controller(&handles, &config)).await
        {
            handles.metadata.shutdown().await;
            return Err(error);
        }

        let own_controller = Arc::new(OwnController::new(&handles));
        let weak = Arc::downgrade(&own_controller);
        handles.controller.serve_locally(weak);
        let tasks = TaskTracker::new();
        tasks::run_isr_changes(&handles, &own_controller, &tasks);
        reload::run(&handles, &tasks).await;
        if is_persistent {
            tasks.spawn(join::record_voters(Arc::clone(&handles), Arc::clone(&address.host), voters));
        }

        let info = NodeInfo { id: config.node_id, listeners: listeners::for_clients(&listeners) };
        let hosts = console::hosts(console.as_ref(), &info, &config, listeners::have_logins(&listeners));
        let (kafka, node) =
            listeners::serve(listeners, address, Arc::clone(&hosts), &handles, &config, &tasks);

        let progress = Arc::new(StartupProgress::default());
        handles.activity.watch(&progress);
        let admin = admin.map(|sockets| {
            let local = sockets.local();
            let broker = Arc::clone(&handles);
            let progress = Arc::clone(&progress);
            let HttpSecurity { users, tls } = node.admin.clone();
            let exporter = MetricsExporter::new(&broker, &progress);
            let console = console.filter(|console| console.is_served(&info)).map(|console| {
                sampler::start(&broker, &tasks);
                Arc::new(console.serve(&node, info, local))
            });
            tasks.spawn(admin::run(
                sockets,
                Admin { broker, users, hosts, routes: self.routes.take(), tls, progress, exporter, console },
            ));
            local
        });

        if let Some(remote) = remote {
            remote.run(&handles, &node, &tasks);
        }
        run_upkeep(&handles, &config, &tasks);
        tasks::run_join_check(&handles, settings.controllers, &tasks);

        let broker = Broker {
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
        Ok((broker, pending))
    }
}

/// Returns the path of the data. A temporary directory is created, and comes with the guard that removes it.
fn data_directory(data: DataDirectory) -> Result<(PathBuf, Option<Temporary>), StartError> {
    match data {
        DataDirectory::Kept(path) => Ok((path, None)),
        DataDirectory::Temporary(parent) => {
            let temporary = Temporary::create(&parent).map_err(StartError::Temporary)?;
            Ok((temporary.path().to_owned(), Some(temporary)))
        }
    }
}

fn run_upkeep(handles: &Arc<BrokerHandles>, config: &BrokerConfig, tasks: &TaskTracker) {
    tasks::run_clock_comparison(handles, tasks);
    tasks::run_retention(handles, config, tasks);
    tasks::run_cleaner(handles, tasks);
    upkeep::run_token_expiry(handles, config, tasks);
    upkeep::run_metrics_upkeep(handles, tasks);
    tasks::run_broker_checks(handles, tasks);
    tasks::run_leaderless_reports(handles, tasks);
    tasks::run_topic_growth(handles, tasks);
}

impl Broker {
    /// Waits until this node has loaded the metadata and is registered, then creates the missing topics, applies the
    /// seed and serves the schema registry.
    async fn join(
        &mut self,
        PendingSteps { topics, grants, mut level, membership }: PendingSteps,
        seed: Option<PathBuf>,
        registry: Option<RegistryListener>,
        guesses_host: bool,
    ) -> Result<(), StartError> {
        let handles = &self.handles;
        join::warn_without_voters(handles);
        tokio::select! {
            loaded = handles.metadata.loaded() => loaded?,
            error = Box::pin(other_leader::displaced(handles)) => return Err(error),
        }
        join::warn_of_other_voters(handles);

        // Must precede registration, after which clients are served.
        if let Some(grants) = grants {
            level.compare(handles)?;
            Box::pin(grants::store(handles, grants)).await?;
        }
        Box::pin(level.store(handles)).await;
        if let Some(file) = membership {
            self.tasks.spawn(file.maintain(Arc::clone(handles)));
        }

        let roles = handles.metadata.broker_config().roles();
        let claim = Box::pin(vote::claim(handles, &self.tasks)).await?;
        if roles.broker && guesses_host {
            own_address::wait_until_confirmed(handles).await;
        }
        if roles.controller {
            tasks::run_controller_registration(handles, &self.own_controller, &self.tasks);
        }

        self.lifecycle = roles.broker.then(|| {
            let channel = tasks::controller_channel(handles, &self.own_controller);
            lifecycle::start(handles, channel, &self.tasks)
        });
        self.progress.joins(self.lifecycle.clone());
        if let Some(lifecycle) = &self.lifecycle {
            lifecycle::wait_until_unfenced(handles, lifecycle, claim).await?;
            handles.metadata.remember_registration(lifecycle.broker_epoch()).await?;
        } else {
            claim.take_vote(&handles.metadata);
        }

        remote::warn_if_missing(handles);
        lifecycle::wait_until_voter(handles).await;
        topics::create_in_cluster(handles, topics).await?;

        // A registration during the seed could take one of its schema ids.
        if let Some(file) = seed {
            Box::pin(self.seed(&file)).await?;
            handles.is_seeding.store(false, Ordering::Relaxed);
        }
        if let Some(listener) = registry {
            self.node.serve_schema_registry(listener).await?;
        }
        Ok(())
    }
}
