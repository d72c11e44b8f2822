//! Listeners of this node: their sockets, registered endpoints and connection limits.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;

use super::node::{HttpSecurity, LocalNode};
use super::registry;
use super::settings::AdminListen;
use crate::admin::{Hosts, HttpUsers, TlsListeners};
use klamm_base::process::descriptors::Descriptors;
use klamm_client::Address;
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::listener::{Listener as ListenerConfig, ListenerKind, host_port, inter_broker};
use klamm_metadata::image::{AdvertisedEndpoint, MetadataDelta};
use klamm_metadata::{ImageListener, MetadataHandle, MetadataImage};
use klamm_quorum::other_voters::OtherVoter;
use klamm_security::sasl::Mechanism;
use klamm_security::tls::ClientAuth;
use klamm_server::api::{AdvertisedListener, ContainerNetwork};
use klamm_server::components::NodeEndpoints;
use klamm_server::net::admission::ConnectionQuota;
use klamm_server::net::listener::{self, NetOptions};
use klamm_server::net::local::LocalListener;
use klamm_server::net::request_memory::RequestMemory;
use klamm_server::net::sockets::{ListenerSockets, SocketOptions};
use klamm_server::net::tls::ListenerTls;
use klamm_server::node::cluster::own_address::OtherControllers;
use klamm_server::node::security::certificates::NodeCertificates;
use klamm_server::node::security::listener::{ListenerSecurity, invalid};
use klamm_server::node::security::protection::{self, ListenerProtection};
use klamm_server::node::security::{settings, token_keys};
use klamm_server::node::{BrokerHandles, StartError};
use klamm_server::quota::SampleWindows;

/// Time for requests in flight once the broker stops. Clients find another broker meanwhile, or wait for this one
/// to come back.
const DRAIN: Duration = Duration::from_secs(5);
/// First address that [`AdminListen::Default`] tries.
const DEFAULT_ADMIN: (&str, u16) = ("localhost", 9404);

/// Listener with bound sockets that does not accept connections yet.
pub(super) struct Bound {
    sockets: ListenerSockets,
    listener: Arc<AdvertisedListener>,
    tls: Option<Arc<ListenerTls>>,
    config: ListenerConfig,
}

pub(super) async fn bind_one(
    host: &str,
    port: u16,
    options: SocketOptions,
) -> Result<ListenerSockets, StartError> {
    let bound = ListenerSockets::bind(host, port, options).await;
    bound.map_err(|error| StartError::Bind { address: host_port(host, port), error })
}

/// Binds the HTTP server, unless it is off.
pub(super) async fn bind_admin(
    listen: AdminListen,
    options: SocketOptions,
) -> Result<Option<ListenerSockets>, StartError> {
    let (host, port) = DEFAULT_ADMIN;
    match listen {
        AdminListen::Off => Ok(None),
        AdminListen::At(host, port) => bind_one(&host, port, options).await.map(Some),
        AdminListen::Default => match bind_one(host, port, options).await {
            Err(StartError::Bind { address, error }) if error.kind() == ErrorKind::AddrInUse => {
                tracing::warn!("{address} is in use, serving metrics and health on a free port");
                bind_one(host, 0, options).await.map(Some)
            }
            bound => bound.map(Some),
        },
    }
}

/// Binds all listeners, except for the first one if its sockets are given.
pub(super) async fn bind(
    listeners: Vec<ListenerConfig>,
    mut first: Option<ListenerSockets>,
    broker: &BrokerConfig,
    certificates: &NodeCertificates,
) -> Result<Vec<Bound>, StartError> {
    let mut bound = Vec::with_capacity(listeners.len());
    let container_network = Arc::new(ContainerNetwork::read());
    for mut config in listeners {
        let security = settings::of_listener(broker, &config)?;
        let tls = certificates.source(&config.name).map(|source| Arc::new(ListenerTls(source)));
        security.bearer.load().await.map_err(|problem| invalid(&config, problem))?;
        let sockets = match first.take() {
            Some(sockets) => sockets,
            None => bind_one(&config.host, config.port, SocketOptions::of(broker)).await?,
        };
        if let Some((_, port @ 0)) = &mut config.advertised {
            *port = sockets.local().port();
        }
        let listener = AdvertisedListener {
            name: config.name.clone(),
            kind: config.kind,
            advertised: config.advertised.clone(),
            container_network: Arc::clone(&container_network),
            security,
        };
        bound.push(Bound { sockets, listener: Arc::new(listener), tls, config });
    }
    Ok(bound)
}

/// Endpoint that this broker registers for other brokers and for tools that read the metadata. Clients get the
/// address of the listener that they use.
fn endpoint(bound: &Bound, own_host: Option<&str>) -> AdvertisedEndpoint {
    let local = bound.sockets.local();
    let (host, port) = match (&bound.config.advertised, own_host) {
        (Some((host, port)), _) => (host.clone(), *port),
        (None, Some(host)) if local.ip().is_unspecified() => (host.to_owned(), local.port()),
        (None, _) => (local.ip().to_canonical().to_string(), local.port()),
    };
    AdvertisedEndpoint {
        listener: bound.config.name.as_str().into(),
        host: host.into(),
        port,
        security_protocol: bound.config.protocol.wire_id(),
    }
}

/// The listeners that clients can use, for the console's instructions.
pub(super) fn for_clients(bound: &[Bound]) -> Vec<klamm_console::ClientListenerInfo> {
    let describe = |candidate: &Bound| {
        let AdvertisedEndpoint { host, port, .. } = endpoint(candidate, None);
        let has_address =
            candidate.config.advertised.is_some() || !candidate.sockets.local().ip().is_unspecified();
        klamm_console::ClientListenerInfo {
            name: candidate.config.name.clone(),
            host: has_address.then(|| host.to_string()),
            port,
            protocol: candidate.config.protocol.name(),
            mechanisms: candidate
                .listener
                .security
                .mechanisms
                .iter()
                .map(|mechanism| mechanism.name())
                .collect(),
        }
    };
    bound.iter().filter(|candidate| candidate.config.kind.serves_broker()).map(describe).collect()
}

fn inter_broker_listener(bound: &[Bound], config: &BrokerConfig) -> Arc<str> {
    let listeners: Vec<_> = bound.iter().map(|bound| bound.config.clone()).collect();
    inter_broker(config, &listeners).map_or_else(Arc::default, |listener| listener.name.as_str().into())
}

/// The inter-broker listener, or the first one of a node that is only a controller.
fn for_brokers<'a>(bound: &'a [Bound], config: &BrokerConfig) -> &'a Bound {
    let name = inter_broker_listener(bound, config);
    bound.iter().find(|candidate| candidate.config.name == *name).unwrap_or(&bound[0])
}

pub(super) fn endpoints(
    bound: &[Bound],
    controllers: Controllers,
    stored: &[OtherVoter],
    config: &BrokerConfig,
) -> NodeEndpoints {
    let lacks_address = |candidate: &Bound| {
        candidate.config.advertised.is_none() && candidate.sockets.local().ip().is_unspecified()
    };
    let needs_own_host = bound.iter().any(lacks_address);
    let own_host = needs_own_host
        .then(|| OtherControllers::new(&controllers, stored, config.node_id).own_host())
        .flatten();
    let of = |serves: fn(ListenerKind) -> bool| {
        let serving = bound.iter().filter(|bound| serves(bound.config.kind));
        serving.map(|bound| endpoint(bound, own_host.as_deref())).collect()
    };
    let AdvertisedEndpoint { host, port, .. } = endpoint(for_brokers(bound, config), own_host.as_deref());
    NodeEndpoints {
        address: Address { host, port },
        broker: of(ListenerKind::serves_broker),
        controller: of(ListenerKind::serves_controller),
        controllers,
        inter_broker_listener: inter_broker_listener(bound, config),
    }
}

impl Bound {
    fn protection(&self) -> ListenerProtection<'_> {
        ListenerProtection {
            listener: &self.config,
            address: self.sockets.local(),
            mechanisms: &self.listener.security.mechanisms,
            client_auth: self.tls.as_ref().map_or(ClientAuth::None, |tls| tls.0.settings().client_auth),
        }
    }

    fn asks_for_certificates(&self) -> bool {
        self.protection().client_auth != ClientAuth::None
    }

    fn has_login(&self) -> bool {
        self.config.protocol.has_sasl() || self.asks_for_certificates()
    }

    /// True if a login takes both SASL and a client certificate.
    fn needs_both(&self) -> bool {
        self.config.protocol.has_sasl() && self.protection().client_auth == ClientAuth::Required
    }

    fn has_signed_tokens(&self) -> bool {
        let security = &self.listener.security;
        security.mechanisms.contains(&Mechanism::OAuthBearer) && !security.bearer.is_unsecured()
    }

    fn has_passwords(&self) -> bool {
        self.listener.security.mechanisms.iter().any(|mechanism| mechanism.has_passwords())
    }
}

/// True if some listener authenticates its clients.
pub(super) fn have_logins(bound: &[Bound]) -> bool {
    bound.iter().any(Bound::has_login)
}

/// Logins of an HTTP port: of each kind, those of the first listener that has it. A certificate alone counts if
/// `by_certificate` asks for one.
fn http_users(listeners: &[&Bound], by_certificate: Option<&Bound>) -> HttpUsers {
    let security = |candidate: &Bound| Arc::clone(&candidate.listener.security);
    let first = |has: fn(&Bound) -> bool| listeners.iter().copied().find(|candidate| has(candidate));
    HttpUsers {
        passwords: first(Bound::has_passwords).map(security),
        tokens: first(Bound::has_signed_tokens).map(security),
        certificates: by_certificate.filter(|candidate| candidate.asks_for_certificates()).map(security),
        passwords_need_certificate: false,
        tokens_need_certificate: false,
        is_secured: first(Bound::has_login).is_some(),
        tls: TlsListeners(listeners.iter().filter_map(|listener| listener.tls.clone()).collect()),
        has_open_metrics: false,
    }
}

/// On the admin port, a SASL_SSL listener's certificate or SASL credentials suffice alone.
fn admin_security(bound: &[Bound], config: &BrokerConfig) -> HttpSecurity {
    let listeners: Vec<_> = bound.iter().collect();
    let with_tls = || bound.iter().filter(|candidate| candidate.tls.is_some());
    let https = with_tls().find(|candidate| candidate.has_passwords()).or_else(|| with_tls().next());
    HttpSecurity {
        users: Arc::new(HttpUsers {
            has_open_metrics: config.klamm_http_metrics_allow_anonymous,
            ..http_users(&listeners, https)
        }),
        tls: https.and_then(|candidate| candidate.tls.clone()),
    }
}

/// The registry serves applications, so it follows the listener that they are most likely to use.
///
/// It prefers, in this order, a listener that is not for controllers, on loopback or for other brokers; one that needs
/// both SASL and a certificate; one with passwords or tokens; and one with TLS. What that listener lacks comes from the
/// next one that has it, except that a listener with only required certificates gets no passwords or tokens.
fn registry_security(bound: &[Bound], inter_broker: &str) -> HttpSecurity {
    let has_secrets = |listener: &Bound| listener.has_passwords() || listener.has_signed_tokens();
    let admits_certificates =
        |listener: &Bound| listener.asks_for_certificates() && !listener.config.protocol.has_sasl();

    let mut listeners: Vec<_> = bound.iter().collect();
    listeners.sort_by_key(|listener| {
        let is_private = (listener.sockets.local().ip().is_loopback(), listener.config.name == inter_broker);
        (
            !listener.config.kind.serves_broker(),
            is_private,
            !listener.needs_both(),
            !has_secrets(listener),
            listener.tls.is_none(),
        )
    });

    let find_first =
        |predicate: &dyn Fn(&Bound) -> bool| listeners.iter().copied().find(|listener| predicate(listener));
    let main = find_first(&|listener| has_secrets(listener) || admits_certificates(listener));
    // The handshake of another listener must not lock out the users of the main one.
    let https = main.filter(|listener| listener.tls.is_some()).or_else(|| {
        find_first(&|listener| {
            listener.tls.is_some() && listener.protection().client_auth != ClientAuth::Required
        })
    });

    let needs_both = |predicate: fn(&Bound) -> bool| find_first(&predicate).is_some_and(Bound::needs_both);
    let is_strict = needs_both(Bound::has_login);
    let mut users = HttpUsers {
        passwords_need_certificate: is_strict || needs_both(Bound::has_passwords),
        tokens_need_certificate: is_strict || needs_both(Bound::has_signed_tokens),
        ..http_users(&listeners, https.filter(|listener| admits_certificates(listener)))
    };
    if main.is_some_and(|listener| {
        !has_secrets(listener) && listener.protection().client_auth == ClientAuth::Required
    }) {
        users.passwords = None;
        users.tokens = None;
    }
    HttpSecurity { users: Arc::new(users), tls: https.and_then(|listener| listener.tls.clone()) }
}

/// Creates the entry for in-process clients. It has the name of the inter-broker listener, so the metadata lists the
/// addresses at which this node's credentials are valid.
fn node(
    all: &[Bound],
    address: Address,
    hosts: Arc<Hosts>,
    handles: &Arc<BrokerHandles>,
    config: &BrokerConfig,
    options: NetOptions,
) -> LocalNode {
    let bound = for_brokers(all, config);
    let listener = AdvertisedListener {
        name: bound.listener.name.clone(),
        kind: bound.listener.kind,
        advertised: Some((address.host.to_string(), address.port)),
        container_network: Arc::default(),
        security: Arc::new(ListenerSecurity::open()),
    };

    let ip = Some(bound.sockets.local().ip()).filter(|ip| !ip.is_unspecified());
    let local = LocalListener {
        listener: Arc::new(listener),
        address: SocketAddr::new(ip.unwrap_or(Ipv4Addr::LOCALHOST.into()), 0),
        broker: Arc::downgrade(handles),
        options,
    };

    let admin = admin_security(all, config);
    let registry = registry_security(all, &bound.config.name);
    LocalNode {
        local: Arc::new(local),
        address,
        security: Arc::clone(&handles.broker_security),
        admin,
        registry,
        hosts,
    }
}

/// Starts accepting connections. Returns the local addresses, the first one that of a broker listener, and the entry
/// for in-process clients.
pub(super) fn serve(
    bound: Vec<Bound>,
    address: Address,
    hosts: Arc<Hosts>,
    handles: &Arc<BrokerHandles>,
    config: &BrokerConfig,
    tasks: &TaskTracker,
) -> (Vec<SocketAddr>, LocalNode) {
    let broker_listeners = bound.iter().filter(|bound| bound.config.kind.serves_broker()).count();
    let protected = (broker_listeners > 1).then(|| inter_broker_listener(&bound, config).to_string());

    let descriptors = Descriptors::now();
    let connections = usize::try_from(descriptors.connections).unwrap_or(usize::MAX);
    // Controller listeners have connections and request memory of their own, so that clients cannot use them up.
    let (controller_connections, broker_connections) = match bound.len() - broker_listeners {
        0 => (0, connections),
        count if count == bound.len() => (connections, 0),
        _ => (connections / 8, connections - connections / 8),
    };
    tracing::debug!(open_files = descriptors.limit, connections, "connection limit");

    let options = NetOptions {
        request_bytes_max: usize::try_from(config.socket_request_max_bytes).unwrap_or(0),
        idle_ms_max: config.connections_max_idle_ms,
        drain: DRAIN,
        quota: connection_quota(handles, config, protected, broker_connections),
        throttled: Arc::new(Semaphore::new(usize::try_from(descriptors.throttled).unwrap_or(0))),
        memory: crate::memory_budget::requests(config),
        tls: None,
        stopping: handles.stopping.clone(),
        tasks: tasks.clone(),
    };

    let quota = connection_quota(handles, config, None, controller_connections);
    let memory = RequestMemory::new(config.queued_max_request_bytes);
    let controller_options = NetOptions { quota, memory, ..options.clone() };

    let node = node(&bound, address, hosts, handles, config, options.clone());
    registry::prepare(handles, &node, tasks);

    protection::log(handles.access.as_ref(), &bound.iter().map(Bound::protection).collect::<Vec<_>>());

    let mut addresses = Vec::with_capacity(bound.len());
    let mut found_broker = false;
    for Bound { sockets, listener, tls, .. } in bound {
        token_keys::run_keys(&listener.security, handles, tasks);
        let local = sockets.local();
        if listener.kind.serves_broker() && !found_broker {
            found_broker = true;
            addresses.insert(0, local);
        } else {
            addresses.push(local);
        }
        let options = if listener.kind.serves_broker() { &options } else { &controller_options };
        listener::serve(sockets, listener, Arc::clone(handles), NetOptions { tls, ..options.clone() });
    }
    (addresses, node)
}

/// Creates the connection limits and keeps them up to date with the configuration.
fn connection_quota(
    handles: &Arc<BrokerHandles>,
    config: &BrokerConfig,
    protected: Option<String>,
    connections_max: usize,
) -> Arc<ConnectionQuota> {
    let windows = SampleWindows::new(config.quota_window_num, config.quota_window_size_seconds);
    let quota = ConnectionQuota::new(protected, connections_max, windows, handles.clock.clone());
    handles.metadata.listen(Arc::new(ConnectionLimitListener::new(&handles.metadata, Arc::clone(&quota))));
    quota
}

/// Closes connections when the configuration lowers their limit.
struct ConnectionLimitListener {
    metadata: Weak<MetadataHandle>,
    quota: Arc<ConnectionQuota>,
}

impl ConnectionLimitListener {
    /// Follows the configuration of the listeners that share this quota.
    fn new(metadata: &Arc<MetadataHandle>, quota: Arc<ConnectionQuota>) -> Self {
        Self { metadata: Arc::downgrade(metadata), quota }
    }
}

impl ImageListener for ConnectionLimitListener {
    fn on_image(&self, _: &MetadataImage, _: &Arc<MetadataImage>, delta: &MetadataDelta) {
        if let Some(metadata) = self.metadata.upgrade().filter(|_| delta.broker_config()) {
            let connections_max = metadata.broker_config().max_connections;
            self.quota.close_excess(usize::try_from(connections_max).unwrap_or(0));
        }
    }
}
