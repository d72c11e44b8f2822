//! Context of a request handler: the parts of the broker, and the client's connection.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use parking_lot::Mutex;
use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;

use super::ApiEntry;
use super::access::{Access, Allowed};
use super::authenticator::Logins;
use super::client_address::ContainerNetwork;
use super::fetch_bounds::FetchBounds;
use super::fetch_session::FetchSessions;
use super::login::ListenerSecurity;
use super::peers::Peers;
use super::permissions::Checks;
use super::producer_ids::ProducerIds;
use super::request::Request;
use super::streams_topics::StreamsTopics;
use super::throttle::Metered;
use super::verification::Verifier;
use crate::faults::Faults;
use crate::logging::LogLevels;
use crate::quota::Quotas;
use crate::telemetry::Telemetry;
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::metrics::Metrics;
use klamm_base::types::NodeId;
use klamm_client::ControllerChannel;
use klamm_client::security::PeerSecurity;
use klamm_config::listener::ListenerKind;
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::share_state::coordinator::ShareCoordinator;
use klamm_coordinator::transaction::coordinator::TransactionCoordinator;
use klamm_coordinator::transaction::markers::MarkerSink;
use klamm_log::LogManager;
use klamm_metadata::Metadata;
use klamm_replication::manager::ReplicaManager;
use klamm_security::principal::Principal;
use klamm_security::sasl::{Login, Mechanism, Refusal};
use klamm_share_partition::manager::SharePartitionManager;
use klamm_share_partition::persister::Persister;
use klamm_share_partition::sessions::SessionTicket;

/// Parts of the broker that handlers use.
pub(crate) struct BrokerHandles {
    pub(crate) node_id: NodeId,
    pub(crate) cluster_id: Arc<str>,
    pub(crate) data_dir: PathBuf,
    pub(crate) metadata: Arc<Metadata>,
    /// Channel for forwarding requests to the active controller.
    pub(crate) controller: Arc<ControllerChannel>,
    pub(crate) logs: Arc<LogManager>,
    pub(crate) replicas: Arc<ReplicaManager>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) share_state: Arc<ShareCoordinator>,
    /// Client of the share coordinators.
    pub(crate) persister: Arc<Persister>,
    /// Connections for requesting end offsets from other brokers.
    pub(crate) offset_peers: Peers,
    /// Share partitions that this broker leads.
    pub(crate) shares: Arc<SharePartitionManager>,
    /// Receiver of transaction markers from other brokers: the partitions of this broker.
    pub(crate) markers: Arc<dyn MarkerSink>,
    /// Client of the transaction coordinators.
    pub(crate) verifier: Verifier,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) levels: LogLevels,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) clock: Clock,
    pub(crate) fetch_sessions: FetchSessions,
    pub(crate) fetch_bounds: FetchBounds,
    pub(crate) producer_ids: Arc<ProducerIds>,
    pub(crate) quotas: Arc<Quotas>,
    /// TLS material of listeners and of connections to other nodes.
    pub(crate) certificates: Arc<super::certificates::Certificates>,
    /// Security of connections to controllers.
    pub(crate) controller_security: Arc<PeerSecurity>,
    /// Security of connections to other brokers.
    pub(crate) broker_security: Arc<PeerSecurity>,
    /// Principal of this node at controllers.
    pub(crate) principal: Principal,
    /// Authorizer; `None` if everybody may do everything.
    pub(crate) access: Option<Access>,
    pub(crate) logins: Logins,
    /// Internal topics of streams groups that are being created.
    pub(crate) streams_topics: StreamsTopics,
    /// Rules of a test about requests; `None` outside of the lab.
    pub(crate) faults: Option<Arc<Faults>>,
    /// Set once the broker has loaded the metadata up to its own registration. Clients are not served before: they would
    /// be told that their topics do not exist.
    pub(crate) caught_up: SetOnce<()>,
    /// Cancelled when the broker stops. Requests that wait for an event then respond with what they have.
    pub(crate) stopping: CancellationToken,
}

impl BrokerHandles {
    /// Handles the end of a connection.
    pub(crate) fn disconnected(&self, connection: &Connection) {
        if let Some(software) = connection.software.get() {
            self.metrics.count_software(software, -1);
        }
        if let Some(session) = connection.share_session.lock().take() {
            self.shares.disconnected(&session);
        }
    }

    /// True if a request for this API has to wait until the broker has caught up. Requests of other nodes to the
    /// controller do not wait: without their answers, no broker catches up.
    pub(crate) fn delays(&self, api: &ApiEntry) -> bool {
        api.listeners == ListenerKind::Broker && !self.caught_up.initialized()
    }

    /// True if the transaction coordinator has to verify the first batch of a transaction in a partition, when the
    /// producer adds partitions implicitly.
    pub(crate) fn verifies_transactions(&self) -> bool {
        self.metadata.broker_config().transaction_partition_verification_enable
    }
}

/// Context of a request.
pub(crate) struct Context {
    pub(crate) broker: Arc<BrokerHandles>,
    pub(crate) connection: Arc<Connection>,
    /// Name of the API.
    pub(crate) api: &'static str,
    /// Client id in the header of this request.
    pub(crate) client_id: Option<String>,
    /// Size of this request.
    pub(crate) request_bytes: usize,
    /// Data for client quotas; `None` without quotas.
    pub(crate) metered: Option<Arc<Metered>>,
    /// True if a broker forwarded the request to this node as the active controller.
    pub(crate) forwarded: bool,
    /// Authorization checks that the handler owes; `None` if no ACLs apply.
    pub(crate) checks: Option<Arc<Checks>>,
}

impl Context {
    /// Creates the context of a client's request without quotas.
    pub(crate) fn new(broker: &Arc<BrokerHandles>, connection: &Arc<Connection>, request: &Request) -> Self {
        Self {
            broker: Arc::clone(broker),
            connection: Arc::clone(connection),
            api: request.api.name,
            client_id: request.header.client_id.clone(),
            request_bytes: request.body_bytes(),
            metered: None,
            forwarded: false,
            checks: None,
        }
    }

    /// Copy with what authorization needs.
    pub(super) fn for_checks(&self) -> Self {
        Self {
            broker: Arc::clone(&self.broker),
            connection: Arc::clone(&self.connection),
            client_id: None,
            metered: None,
            checks: self.checks.clone(),
            ..*self
        }
    }

    /// Client id; empty if there is none.
    pub(crate) fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or_default()
    }

    /// Error for a member of a group. A cluster that was put back may lack the group: members join again after `UNKNOWN_MEMBER_ID`, while
    /// `GROUP_ID_NOT_FOUND` ends them.
    pub(crate) fn to_member(&self, code: ErrorCode) -> ErrorCode {
        let is_lost = code == ErrorCode::GroupIdNotFound && self.broker.logs.is_rewound();
        if is_lost { ErrorCode::UnknownMemberId } else { code }
    }

    /// Address of the client without its port, in Kafka's format: `/127.0.0.1`.
    pub(crate) fn client_host(&self) -> String {
        format!("/{}", self.connection.host())
    }
}

/// Listener with the address that it advertises.
#[derive(Debug)]
pub(crate) struct Listener {
    /// Kafka's name of the listener, such as `PLAINTEXT`.
    pub(crate) name: String,
    /// APIs that it serves.
    pub(crate) kind: ListenerKind,
    /// Configured address for clients.
    pub(crate) advertised: Option<(String, u16)>,
    /// Network of the container around this process, which affects the address for clients.
    pub(crate) container_network: Arc<ContainerNetwork>,
    /// Mechanisms and users of the listener.
    pub(crate) security: Arc<ListenerSecurity>,
}

/// Principal of unauthenticated clients.
static ANONYMOUS: LazyLock<Principal> = LazyLock::new(Principal::anonymous);

/// Login of a client, and the end of its session.
#[derive(Debug)]
struct Session {
    login: Login,
    /// SASL mechanism; `None` for a client certificate.
    mechanism: Option<Mechanism>,
}

/// Connection of a client.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) listener: Arc<Listener>,
    /// Local address, by which the client reached this broker.
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
    /// Name and version of the client's software, once it has sent them (KIP-511).
    pub(crate) software: OnceLock<(String, String)>,
    /// Dropped with the connection, so that weak references show its end.
    pub(super) alive: Arc<()>,
    /// Broker whose heartbeats use this connection, with its epoch.
    heartbeat_broker: Mutex<Option<(NodeId, i64)>>,
    session: OnceLock<Session>,
    /// User and address that replace those of the client in all requests.
    impersonated: OnceLock<(Principal, IpAddr)>,
    /// End of the session on the monotonic clock; `i64::MAX` for no end.
    session_ends_ms: AtomicI64,
    /// True once the client has logged in with a delegation token, also in a re-authentication.
    has_used_token: AtomicBool,
    /// True for requests of this node to itself, which need no authorization.
    is_internal: bool,
    allowed: Mutex<Allowed>,
    /// Time of the last activity on the monotonic clock.
    active_ms: AtomicI64,
    /// Latest share session of this connection, which ends with it.
    share_session: Mutex<Option<SessionTicket>>,
}

impl Connection {
    /// Creates a connection over `listener` from the client at `peer` to the local address.
    pub(crate) fn new(listener: Arc<Listener>, local: SocketAddr, peer: SocketAddr) -> Self {
        Self {
            listener,
            local,
            peer,
            software: OnceLock::new(),
            alive: Arc::default(),
            heartbeat_broker: Mutex::new(None),
            session: OnceLock::new(),
            impersonated: OnceLock::new(),
            session_ends_ms: AtomicI64::new(i64::MAX),
            has_used_token: AtomicBool::new(false),
            is_internal: false,
            allowed: Mutex::default(),
            active_ms: AtomicI64::new(0),
            share_session: Mutex::new(None),
        }
    }

    /// Marks the connection as one of this node to itself.
    pub(super) fn internal(self) -> Self {
        Self { is_internal: true, ..self }
    }

    /// True for requests of this node to itself.
    pub(super) fn is_internal(&self) -> bool {
        self.is_internal
    }

    /// Sets the user of a client that is authenticated otherwise than by SASL.
    pub(crate) fn identify(&self, login: Login) {
        self.has_used_token.fetch_or(login.by_token, Ordering::Relaxed);
        let _ = self.session.set(Session { login, mechanism: None });
    }

    /// Authorizes all further requests as this user from this address. Returns false if a user is impersonated already.
    #[must_use]
    pub(crate) fn impersonate(&self, principal: Principal, host: IpAddr) -> bool {
        let is_first = self.impersonated.set((principal, host)).is_ok();
        *self.allowed.lock() = Allowed::default();
        is_first
    }

    /// Sets the user after a login by SASL. A later login may only extend the session.
    ///
    /// # Errors
    /// Refusal of another mechanism or user.
    pub(super) fn logged_in(
        &self,
        login: Login,
        mechanism: Mechanism,
        ends_ms: Option<i64>,
    ) -> Result<(), Refusal> {
        let session =
            self.session.get_or_init(|| Session { login: login.clone(), mechanism: Some(mechanism) });
        if session.mechanism != Some(mechanism) || session.login.principal != login.principal {
            return Err(Refusal::changed(&login));
        }
        self.has_used_token.fetch_or(login.by_token, Ordering::Relaxed);
        self.session_ends_ms.store(ends_ms.unwrap_or(i64::MAX), Ordering::Relaxed);
        Ok(())
    }

    /// End of the session on the monotonic clock; `None` if it has none.
    pub(crate) fn session_ends_ms(&self) -> Option<i64> {
        Some(self.session_ends_ms.load(Ordering::Relaxed)).filter(|ends_ms| *ends_ms < i64::MAX)
    }

    /// Mechanism of the login.
    pub(super) fn mechanism(&self) -> Option<Mechanism> {
        self.session.get().and_then(|session| session.mechanism)
    }

    /// User of the connection.
    pub(crate) fn principal(&self) -> &Principal {
        match self.impersonated.get() {
            Some((principal, _)) => principal,
            None => self.session.get().map_or(&ANONYMOUS, |session| &session.login.principal),
        }
    }

    /// Address of the user, which ACLs are matched against.
    pub(super) fn host(&self) -> IpAddr {
        self.impersonated.get().map_or(self.peer.ip(), |(_, host)| *host).to_canonical()
    }

    /// True for a login with a delegation token. An impersonation counts as one, so that it cannot obtain credentials.
    pub(super) fn is_by_token(&self) -> bool {
        self.has_used_token.load(Ordering::Relaxed) || self.impersonated.get().is_some()
    }

    /// Name of the user.
    pub(crate) fn user(&self) -> &str {
        self.principal().name()
    }

    /// Actions that are known to be allowed.
    pub(super) fn allowed(&self) -> &Mutex<Allowed> {
        &self.allowed
    }

    /// Records activity at this time of the monotonic clock.
    pub(crate) fn touch(&self, now_ms: i64) {
        self.active_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Time of the last activity on the monotonic clock.
    pub(crate) fn active_ms(&self) -> i64 {
        self.active_ms.load(Ordering::Relaxed)
    }

    /// Sets the share session that ends with the connection.
    pub(super) fn set_share_session(&self, session: SessionTicket) {
        *self.share_session.lock() = Some(session);
    }

    /// Sets the broker whose heartbeats use this connection.
    pub(super) fn set_heartbeat_broker(&self, id: NodeId, broker_epoch: i64) {
        *self.heartbeat_broker.lock() = Some((id, broker_epoch));
    }

    /// Broker whose heartbeats use this connection, with its epoch.
    pub(super) fn heartbeat_broker(&self) -> Option<(NodeId, i64)> {
        *self.heartbeat_broker.lock()
    }

    /// Host and port that the client has to connect to.
    pub(crate) fn advertised(&self) -> (String, u16) {
        match &self.listener.advertised {
            Some((host, port)) => (host.clone(), *port),
            None => self.listener.container_network.client_address(self.local, self.peer),
        }
    }
}

/// Reason for closing a connection without a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Disconnect {
    /// Invalid request, or unsupported API or version.
    Malformed(String),
    /// Failure of a request without a response: closing the connection is the only way to report it.
    FailedUnanswered(String),
    /// The response cannot be encoded in the requested version: a bug in klamm.
    Unencodable(String),
    /// A test wanted it.
    Injected,
}

impl fmt::Display for Disconnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed(reason) => write!(f, "{reason}"),
            Self::FailedUnanswered(reason) => write!(f, "request without response failed: {reason}"),
            Self::Unencodable(reason) => write!(f, "cannot encode response: {reason}"),
            Self::Injected => f.write_str("cut by a rule of the lab"),
        }
    }
}
