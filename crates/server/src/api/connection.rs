//! State of a client's connection: its listener, its user and session, and its cached authorizations.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use parking_lot::Mutex;

use super::activity::client::ConnectionActivity;
use super::client_address::ContainerNetwork;
use crate::node::BrokerHandles;
use crate::node::security::listener::ListenerSecurity;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::NodeId;
use klamm_config::listener::ListenerKind;
use klamm_security::acl::{Operation, ResourceType};
use klamm_security::authorizer::Acls;
use klamm_security::denials::NAME_BYTES_MAX;
use klamm_security::principal::Principal;
use klamm_security::sasl::{Login, LoginRefusal, Mechanism};
use klamm_share_partition::sessions::SessionTicket;

/// Number of decisions that a connection remembers.
const CACHED_DECISIONS_MAX: usize = 10_000;

/// Listener with the address that it advertises.
#[derive(Debug)]
pub struct AdvertisedListener {
    /// Kafka's name of the listener, such as `PLAINTEXT`.
    pub name: String,
    /// APIs that it serves.
    pub kind: ListenerKind,
    /// Configured address for clients.
    pub advertised: Option<(String, u16)>,
    /// Network of the container around this process, which affects the address for clients.
    pub container_network: Arc<ContainerNetwork>,
    /// Mechanisms and users of the listener.
    pub security: Arc<ListenerSecurity>,
}

/// Principal of unauthenticated clients.
static ANONYMOUS: LazyLock<Principal> = LazyLock::new(Principal::anonymous);

/// Login of a client.
#[derive(Debug)]
struct LoginSession {
    login: Login,
    /// SASL mechanism; `None` for a client certificate.
    mechanism: Option<Mechanism>,
}

/// Connection of a client.
#[derive(Debug)]
pub(crate) struct ClientConnection {
    pub(crate) listener: Arc<AdvertisedListener>,
    /// Local address, by which the client reached this broker.
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
    /// True if the broker had withdrawn from its clients when it accepted the connection.
    pub(crate) is_only_for_nodes: bool,
    /// Name and version of the client's software, once it has sent them (KIP-511).
    pub(crate) software: OnceLock<(String, String)>,
    /// Dropped with the connection, so that weak references show its end.
    pub(super) alive: Arc<()>,
    /// Shared with each request that waits for the lab.
    pub(super) holds: Arc<()>,
    /// Shared with a Produce request until all its batches are in the writer's queue.
    pub(super) queuing: Arc<()>,
    /// Broker whose heartbeats use this connection, with its epoch.
    heartbeat_broker: Mutex<Option<(NodeId, i64)>>,
    session: OnceLock<LoginSession>,
    /// User and address that replace those of the client in all requests.
    impersonated: OnceLock<(Principal, IpAddr)>,
    /// End of the session on the monotonic clock; `i64::MAX` for no end.
    session_ends_ms: AtomicI64,
    /// True once the client has logged in with a delegation token, also in a re-authentication.
    has_used_token: AtomicBool,
    /// True for requests of this node to itself, which need no authorization.
    is_internal: bool,
    /// True for a pipe from a client in this process.
    is_in_process: bool,
    pub(super) observed: ConnectionActivity,
    allowed: Mutex<AuthorizationCache>,
    /// Time of the last activity on the monotonic clock.
    active_ms: AtomicI64,
    /// Latest share session of this connection, which ends with it.
    share_session: Mutex<Option<SessionTicket>>,
}

impl ClientConnection {
    /// Creates a connection over `listener` from the client at `peer` to the local address.
    pub(crate) fn new(listener: Arc<AdvertisedListener>, local: SocketAddr, peer: SocketAddr) -> Self {
        Self {
            listener,
            local,
            peer,
            is_only_for_nodes: false,
            software: OnceLock::new(),
            alive: Arc::default(),
            holds: Arc::default(),
            queuing: Arc::default(),
            heartbeat_broker: Mutex::new(None),
            session: OnceLock::new(),
            impersonated: OnceLock::new(),
            session_ends_ms: AtomicI64::new(i64::MAX),
            has_used_token: AtomicBool::new(false),
            is_internal: false,
            is_in_process: false,
            observed: ConnectionActivity::default(),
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

    /// Marks the connection as a pipe from a client in this process.
    pub(crate) fn in_process(self) -> Self {
        Self { is_in_process: true, ..self }
    }

    pub(super) fn is_in_process(&self) -> bool {
        self.is_in_process
    }

    /// True after a login, by SASL or by a certificate.
    pub(super) fn is_authenticated(&self) -> bool {
        self.session.get().is_some()
    }

    pub(super) fn is_impersonating(&self) -> bool {
        self.impersonated.get().is_some()
    }

    /// True while a request waits for the lab. Later ones must not overtake it.
    pub(crate) fn is_held(&self) -> bool {
        Arc::strong_count(&self.holds) > 1
    }

    /// True while the latest request has batches that wait to enter the writer's queue.
    pub(crate) fn is_queuing(&self) -> bool {
        Arc::strong_count(&self.queuing) > 1
    }

    /// Sets the user of a client that is authenticated otherwise than by SASL.
    pub(crate) fn identify(&self, login: Login) {
        self.has_used_token.fetch_or(login.by_token, Ordering::Relaxed);
        let _ = self.session.set(LoginSession { login, mechanism: None });
    }

    /// Authorizes all further requests as this user from this address. Returns false if a user is impersonated already.
    #[must_use]
    pub(crate) fn impersonate(&self, principal: Principal, host: IpAddr) -> bool {
        let is_first = self.impersonated.set((principal, host)).is_ok();
        *self.allowed.lock() = AuthorizationCache::default();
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
        ends_ms: Option<MonotonicMs>,
    ) -> Result<(), LoginRefusal> {
        let session =
            self.session.get_or_init(|| LoginSession { login: login.clone(), mechanism: Some(mechanism) });
        if session.mechanism != Some(mechanism) || session.login.principal != login.principal {
            return Err(LoginRefusal::changed(&login));
        }

        self.has_used_token.fetch_or(login.by_token, Ordering::Relaxed);
        self.session_ends_ms.store(ends_ms.unwrap_or(MonotonicMs::MAX).get(), Ordering::Relaxed);
        Ok(())
    }

    /// End of the session on the monotonic clock; `None` if it has none.
    pub(crate) fn session_ends_ms(&self) -> Option<MonotonicMs> {
        let ends_ms = MonotonicMs::new(self.session_ends_ms.load(Ordering::Relaxed));
        (ends_ms < MonotonicMs::MAX).then_some(ends_ms)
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
    pub(super) fn allowed(&self) -> &Mutex<AuthorizationCache> {
        &self.allowed
    }

    /// Records activity at this time of the monotonic clock.
    pub(crate) fn touch(&self, now_ms: MonotonicMs) {
        self.active_ms.store(now_ms.get(), Ordering::Relaxed);
    }

    /// Time of the last activity on the monotonic clock.
    pub(crate) fn active_ms(&self) -> MonotonicMs {
        MonotonicMs::new(self.active_ms.load(Ordering::Relaxed))
    }

    /// Sets the share session that ends with the connection.
    pub(super) fn set_share_session(&self, session: SessionTicket) {
        *self.share_session.lock() = Some(session);
    }

    /// True if a share session has started on this connection.
    pub(crate) fn has_share_session(&self) -> bool {
        self.share_session.lock().is_some()
    }

    /// Sets the broker whose heartbeats use this connection.
    pub(super) fn set_heartbeat_broker(&self, id: NodeId, broker_epoch: i64) {
        *self.heartbeat_broker.lock() = Some((id, broker_epoch));
    }

    /// Broker whose heartbeats use this connection, with its epoch.
    pub(crate) fn heartbeat_broker(&self) -> Option<(NodeId, i64)> {
        *self.heartbeat_broker.lock()
    }

    /// Releases what the connection holds in the broker, after it has closed.
    pub(crate) fn release(&self, broker: &BrokerHandles) {
        self.note_end(broker);
        if let Some(software) = self.software.get() {
            broker.metrics.count_software(software, -1);
        }
        if let Some(session) = self.share_session.lock().take() {
            broker.shares.disconnected(&session);
        }
    }

    /// Host and port that the client has to connect to.
    pub(crate) fn advertised(&self) -> (String, u16) {
        match &self.listener.advertised {
            Some((host, port)) => (host.clone(), *port),
            None => self.listener.container_network.client_address(self.local, self.peer),
        }
    }
}

/// Allowed actions of a connection, which hold until an ACL changes.
#[derive(Debug, Default)]
pub(super) struct AuthorizationCache {
    acls: Acls,
    names: HashMap<(Operation, ResourceType), HashSet<Box<str>>>,
    count: usize,
}

impl AuthorizationCache {
    /// True if the action is known to be allowed. Empties the cache if the ACLs have changed.
    pub(super) fn has(&mut self, acls: &Acls, operation: Operation, resource: (ResourceType, &str)) -> bool {
        if !self.acls.is_same(acls) {
            *self = Self { acls: acls.clone(), ..Self::default() };
        }

        let (kind, name) = resource;
        self.names.get(&(operation, kind)).is_some_and(|names| names.contains(name))
    }

    pub(super) fn add(&mut self, operation: Operation, resource: (ResourceType, &str)) {
        let (kind, name) = resource;
        if self.count < CACHED_DECISIONS_MAX && name.len() <= NAME_BYTES_MAX {
            self.count += 1;
            self.names.entry((operation, kind)).or_default().insert(name.into());
        }
    }
}
