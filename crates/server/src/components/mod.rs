//! Creates the components of a node and connects them.

mod coordinators;
pub mod tasks;

use std::path::Path;
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, SetOnce};
use tokio_util::sync::CancellationToken;

use crate::faults::FaultInjector;
use crate::logging::LogLevels;
use crate::node::activity::NodeActivity;
use crate::node::backup::BackupService;
use crate::node::cluster::identity::ClusterIdentity;
use crate::node::cluster::streams_topics::StreamsTopics;
use crate::node::fetch_bounds::FetchBounds;
use crate::node::fetch_session::FetchSessions;
use crate::node::schemas::NodeSchemaRegistry;
use crate::node::security::certificates::NodeCertificates;
use crate::node::security::logins::SharedLoginState;
use crate::node::security::{authorizer, outbound, token_keys};
use crate::node::{BrokerHandles, StartError, quotas};
use crate::telemetry::ClientTelemetry;
use coordinators::{ShareComponents, TransactionComponents};
use klamm_base::clock::{Clock, ClockComparison, VirtualClock};
use klamm_base::metrics::BrokerMetrics;
use klamm_client::{Address, ControllerChannel, PeerOptions};
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::kafka_version::Release;
use klamm_log::{LogManager, LogSettings};
use klamm_metadata::image::AdvertisedEndpoint;
use klamm_metadata::{MetadataHandle, MetadataOptions, ReplicaListener};
use klamm_replication::manager::{ReplicaManager, ReplicaOptions};
use klamm_storage::Store;

/// Environment that a broker gets from its caller.
pub struct NodeEnvironment<'a> {
    pub data: &'a Path,
    pub clock: Clock,
    pub virtual_clock: VirtualClock,
    pub levels: LogLevels,
    pub faults: Option<Arc<FaultInjector>>,
    pub is_rewound: bool,
    pub certificates: Arc<NodeCertificates>,
    pub start_backups: fn(Arc<LogManager>, Clock) -> Box<dyn BackupService>,
}

/// Registered endpoints of this node, and the controllers of its cluster.
pub struct NodeEndpoints {
    pub broker: Vec<AdvertisedEndpoint>,
    pub controller: Vec<AdvertisedEndpoint>,
    pub controllers: Controllers,
    /// Name of the inter-broker listener.
    pub inter_broker_listener: Arc<str>,
    /// Address at which other brokers reach this node.
    pub address: Address,
}

/// Opens the components. The future is boxed so that it is compiled in this crate, with the tasks that it spawns.
pub fn open<'a>(
    store: Store,
    config: &'a Arc<BrokerConfig>,
    endpoints: NodeEndpoints,
    environment: NodeEnvironment<'a>,
) -> BoxFuture<'a, Result<Arc<BrokerHandles>, StartError>> {
    Box::pin(open_in_order(store, config, endpoints, environment))
}

async fn open_in_order(
    store: Store,
    config: &Arc<BrokerConfig>,
    endpoints: NodeEndpoints,
    environment: NodeEnvironment<'_>,
) -> Result<Arc<BrokerHandles>, StartError> {
    let NodeEnvironment {
        data,
        clock,
        virtual_clock,
        levels,
        faults,
        is_rewound,
        certificates,
        start_backups,
    } = environment;

    let logs = LogManager::open(store.clone(), unconfirmed(virtual_clock), log_settings(config))?;
    let backups = start_backups(Arc::clone(&logs), clock.clone());
    if is_rewound {
        logs.rewind();
    }

    let security = outbound::OutboundSecurity::following(config, &certificates)?;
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

    let metadata = MetadataHandle::open(MetadataOptions {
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

    let groups = coordinators::open_groups(&metadata, Arc::clone(&logs), clock.clone(), config);
    let peers =
        PeerOptions::new(&config.node_id.to_string(), clock.clone()).with_security(&security.controllers);
    let controller = Arc::new(ControllerChannel::new(metadata.active_controller(), peers));
    let transactions =
        TransactionComponents::new(&clock, &logs, &metadata, &groups, &controller, config, &security.brokers);
    let stopping = CancellationToken::new();
    let shares = ShareComponents::new(&clock, &logs, &metadata, config, &stopping, &security.brokers);

    let session_slots = usize::try_from(config.max_incremental_fetch_session_cache_slots).unwrap_or(0);
    let quotas = quotas::open(&metadata, config);
    let release = emulated_release(config);

    let handles = Arc::new(BrokerHandles {
        node_id: config.node_id,
        cluster_id: Arc::clone(metadata.cluster_id()),
        identity: ClusterIdentity::default(),
        data_dir: std::path::absolute(data).unwrap_or_else(|_| data.to_owned()),
        metadata,
        controller,
        logs,
        replicas,
        remote: OnceLock::new(),
        groups,
        transactions: transactions.coordinator,
        share_state: shares.coordinator,
        persister: shares.persister,
        offset_peers: shares.offset_peers,
        shares: shares.partitions,
        markers: transactions.markers,
        verifier: transactions.verifier,
        metrics: BrokerMetrics::new(),
        activity: NodeActivity::new(clock.now_ms()),
        backups,
        release,
        faults,
        levels,
        telemetry: Arc::new(ClientTelemetry::new(usize::try_from(config.telemetry_max_bytes).unwrap_or(0))),
        clock,
        fetch_sessions: FetchSessions::new(session_slots),
        fetch_bounds: FetchBounds::new(klamm_base::platform::memory_limit()),
        producer_ids: transactions.producer_ids,
        quotas,
        certificates,
        controller_security: security.controllers,
        broker_security: security.brokers,
        principal: authorizer::principal(config, principal)?,
        access: authorizer::access(config)?,
        logins: SharedLoginState::default(),
        streams_topics: StreamsTopics::default(),
        schema_checks: Arc::new(Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from))),
        schemas: NodeSchemaRegistry::default(),
        is_seeding: false.into(),
        withdrawal: Default::default(),
        caught_up: SetOnce::new(),
        clocks_compared: SetOnce::new(),
        stopping,
    });

    // These two were created before the handles that they need.
    shares.brokers.create_topics_with(&handles);
    shares.dead_letters.serve(&handles);
    Ok(handles)
}

/// Nothing expires before the first comparison with the other nodes. The nodes of the lab share one clock.
fn unconfirmed(clock: VirtualClock) -> VirtualClock {
    if !clock.is_adjustable() {
        clock.set_comparison(ClockComparison::Unknown);
    }
    clock
}

fn log_settings(config: &BrokerConfig) -> LogSettings {
    LogSettings {
        producer_id_expiration_ms: config.producer_id_expiration_ms.into(),
        replica_lag_time_max_ms: config.replica_lag_time_max_ms,
        ..LogSettings::default()
    }
}

/// Logs the release of Apache Kafka to which the node limits itself, if there is one.
fn emulated_release(config: &BrokerConfig) -> Option<&'static Release> {
    let release = Release::of(config)?;
    tracing::info!(kafka_version = release.name, "clients get only the APIs and features of this release");
    Some(release)
}
