//! Connects the web console to a node.

use std::net::SocketAddr;
use std::sync::Arc;

use super::LocalNode;
use crate::admin::Hosts;
use crate::admin::console::{ConsolePolicy, ServedConsole};
use klamm_client::cluster::Cluster;
use klamm_config::{BrokerConfig, ConfigError};
use klamm_console::{ClientListenerInfo, Console, ConsoleMode, ConsoleSettings, NodeInfo};
use klamm_registry_client::RegistryClient;
use klamm_server::node::StartError;

/// The console's settings, with a client of the external registry.
pub(super) struct PreparedConsole(ConsoleSettings, Option<Arc<RegistryClient>>);

/// Names under which browsers may open the node's HTTP ports.
pub(super) fn hosts(
    console: Option<&PreparedConsole>,
    info: &NodeInfo,
    config: &BrokerConfig,
    has_logins: bool,
) -> Arc<Hosts> {
    let mut hosts = console.map(|console| console.0.hosts.clone()).unwrap_or_default();
    hosts.extend(info.listeners.iter().filter_map(|ClientListenerInfo { host, .. }| host.clone()));
    hosts.extend(klamm_base::platform::host_name());
    let is_set = config.layers.statics.contains_key("klamm.http.trust.loopback");
    let trusts_loopback = if is_set { config.klamm_http_trust_loopback } else { !has_logins };
    Arc::new(Hosts { names: hosts, trusts_loopback })
}

impl PreparedConsole {
    pub(super) async fn new(mut settings: ConsoleSettings) -> Result<Self, StartError> {
        let Some(registry) = settings.registry.take() else { return Ok(Self(settings, None)) };
        let client = RegistryClient::new(registry)
            .await
            .map_err(|error| ConfigError(format!("--console-schema-registry: {error}")))?;
        Ok(Self(settings, Some(Arc::new(client))))
    }

    /// False for a dedicated controller, which has no listener that the console could be a client of.
    pub(super) fn is_served(&self, info: &NodeInfo) -> bool {
        let Self(ConsoleSettings { mode, .. }, registry) = self;
        let is_configured = mode.is_some() || registry.is_some();
        if info.listeners.is_empty() && is_configured {
            tracing::warn!(
                "a dedicated controller has no console, so the --console options have no effect: open it on a broker"
            );
        }
        !info.listeners.is_empty()
    }

    /// The console of a broker whose HTTP port has this address.
    pub(super) fn serve(self, node: &LocalNode, info: NodeInfo, address: SocketAddr) -> ServedConsole {
        let Self(ConsoleSettings { mode, .. }, registry) = self;

        // The console shows what applications see, so it has their listener's logins, as the registry does.
        let applications = &node.registry;
        let trusts_certificates = match (&node.admin.tls, &applications.tls) {
            (Some(admin_tls), Some(application_tls)) => Arc::ptr_eq(admin_tls, application_tls),
            _ => false,
        };

        let entry = node.clone();
        ServedConsole {
            console: Arc::new(Console::new(info, mode == Some(ConsoleMode::ReadOnly), registry)),
            policy: ConsolePolicy {
                needs_login: applications.users.is_secured,
                needs_encryption: node.admin.tls.is_some(),
                is_explicit: mode.is_some(),
                is_on_loopback: address.ip().to_canonical().is_loopback(),
            },
            users: Arc::clone(&applications.users),
            trusts_certificates,
            connect: Box::new(move |caller, config| {
                Box::pin(Cluster::over(entry.transport(caller), entry.address.clone(), config))
            }),
        }
    }
}
