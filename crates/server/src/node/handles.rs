//! Components of a running node, which handlers, connections and background tasks share.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use tokio::sync::{Semaphore, SetOnce, watch};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::activity::NodeActivity;
use super::backup::BackupService;
use super::cluster::identity::ClusterIdentity;
use super::cluster::peers::BrokerPeers;
use super::cluster::streams_topics::StreamsTopics;
use super::coordinators::producer_ids::ProducerIdManager;
use super::coordinators::verification::TransactionVerifier;
use super::fetch_bounds::FetchBounds;
use super::fetch_session::FetchSessions;
use super::schemas::NodeSchemaRegistry;
use super::security::access::NodeAuthorizer;
use super::security::certificates::NodeCertificates;
use super::security::logins::SharedLoginState;
use super::withdrawal::BrokerWithdrawal;
use crate::faults::FaultInjector;
use crate::logging::LogLevels;
use crate::quota::NodeQuotas;
use crate::telemetry::ClientTelemetry;
use klamm_base::clock::Clock;
use klamm_base::metrics::BrokerMetrics;
use klamm_base::types::NodeId;
use klamm_client::ControllerChannel;
use klamm_client::security::PeerSecurity;
use klamm_config::kafka_version::Release;
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::share_state::coordinator::ShareCoordinator;
use klamm_coordinator::transaction::coordinator::TransactionCoordinator;
use klamm_coordinator::transaction::markers::MarkerSink;
use klamm_log::LogManager;
use klamm_metadata::MetadataHandle;
use klamm_remote::RemoteStorage;
use klamm_replication::manager::ReplicaManager;
use klamm_security::principal::Principal;
use klamm_share_partition::manager::SharePartitionManager;
use klamm_share_partition::persister::Persister;

/// Components of a node.
pub struct BrokerHandles {
    pub node_id: NodeId,
    pub cluster_id: Arc<str>,
    pub(crate) identity: ClusterIdentity,
    pub data_dir: PathBuf,
    pub metadata: Arc<MetadataHandle>,
    /// Channel for forwarding requests to the active controller.
    pub controller: Arc<ControllerChannel>,
    pub logs: Arc<LogManager>,
    pub replicas: Arc<ReplicaManager>,
    /// Set if this broker has tiered storage.
    pub remote: OnceLock<Arc<RemoteStorage>>,
    pub groups: Arc<GroupCoordinator>,
    pub transactions: Arc<TransactionCoordinator>,
    pub share_state: Arc<ShareCoordinator>,
    /// Client of the share coordinators.
    pub persister: Arc<Persister>,
    /// Connections for requesting end offsets from other brokers.
    pub(crate) offset_peers: BrokerPeers,
    /// Share partitions that this broker leads.
    pub(crate) shares: Arc<SharePartitionManager>,
    /// Receiver of transaction markers from other brokers: the partitions of this broker.
    pub(crate) markers: Arc<dyn MarkerSink>,
    /// Client of the transaction coordinators.
    pub(crate) verifier: TransactionVerifier,
    pub metrics: Arc<BrokerMetrics>,
    pub activity: NodeActivity,
    pub levels: LogLevels,
    pub(crate) telemetry: Arc<ClientTelemetry>,
    pub clock: Clock,
    pub(crate) fetch_sessions: FetchSessions,
    pub(crate) fetch_bounds: FetchBounds,
    pub(crate) producer_ids: Arc<ProducerIdManager>,
    pub quotas: Arc<NodeQuotas>,
    /// TLS material of listeners and of connections to other nodes.
    pub certificates: Arc<NodeCertificates>,
    /// Security of connections to controllers.
    pub(crate) controller_security: Arc<PeerSecurity>,
    /// Security of connections to other brokers.
    pub broker_security: Arc<PeerSecurity>,
    /// Principal of this node at controllers.
    pub principal: Principal,
    /// Authorizer; `None` if everybody may do everything.
    pub access: Option<NodeAuthorizer>,
    pub(crate) logins: SharedLoginState,
    /// Internal topics of streams groups that are being created.
    pub(crate) streams_topics: StreamsTopics,
    /// Limits the threads and the memory that decode produced records for schema validation.
    pub(crate) schema_checks: Arc<Semaphore>,
    pub schemas: NodeSchemaRegistry,
    /// True until the seed of the start is applied.
    pub is_seeding: AtomicBool,
    /// Whether the broker leaves its partitions and clients to others, because its metadata is outdated.
    pub(crate) withdrawal: watch::Sender<BrokerWithdrawal>,
    /// Checkpoints of running backups.
    pub(crate) backups: Box<dyn BackupService>,
    /// Release of Apache Kafka to which `--kafka-version` limits clients.
    pub release: Option<&'static Release>,
    /// Fault injection rules; `None` outside of the lab.
    pub faults: Option<Arc<FaultInjector>>,
    /// Set once the broker has loaded the metadata up to its own registration. Clients are not served before: they would
    /// be told that their topics do not exist.
    pub caught_up: SetOnce<()>,
    /// Set after the first attempt to [compare the clocks](super::cluster::clocks), which follows the loading of the metadata.
    pub(crate) clocks_compared: SetOnce<()>,
    /// Cancelled when the broker stops. Requests that wait for an event then respond with what they have.
    pub stopping: CancellationToken,
}

impl BrokerHandles {
    /// True if the transaction coordinator has to verify the first batch of a transaction in a partition, when the
    /// producer adds partitions implicitly.
    pub(crate) fn verifies_transactions(&self) -> bool {
        self.metadata.broker_config().transaction_partition_verification_enable
    }

    /// Brings the TLS material up to date with the published metadata and the files.
    pub(crate) async fn reload_certificates(&self) {
        let certificates = Arc::clone(&self.certificates);
        let image = self.metadata.image();
        let now_seconds = self.clock.now_ms() / 1_000;
        // Fails only when the runtime ends.
        let _ = spawn_blocking(move || certificates.reload(&image, now_seconds)).await;
    }
}
