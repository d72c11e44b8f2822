//! TLS material and logins of connections to other nodes, and the reload of certificates.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::TaskTracker;

use super::security::invalid;
use crate::api::BrokerHandles;
use crate::client::security::PeerSecurity;
use crate::config::listener::{Listener, controller_listener, inter_broker, listeners};
use crate::config::{BrokerConfig, ConfigError};
use crate::net::tls::ListenerTls;

/// Interval in which changed certificates are looked for.
const RELOAD: Duration = Duration::from_secs(5);

/// Security of connections to other brokers and to controllers.
pub(super) struct Peers {
    pub(super) brokers: Arc<PeerSecurity>,
    pub(super) controllers: Arc<PeerSecurity>,
}

impl Peers {
    /// Reads the settings. Connections to a listener have the settings of this node's listener of that name.
    pub(super) fn new(config: &BrokerConfig) -> Result<Self, ConfigError> {
        let listeners = listeners(config)?;
        let own = config.security()?;
        let brokers = match inter_broker(config, &listeners) {
            None => PeerSecurity::default(),
            Some(listener) => {
                let mechanism = &config.security_of(&listener.name)?.sasl_mechanism_inter_broker_protocol;
                PeerSecurity::new(config, &listener.name, listener.protocol, mechanism)?
            }
        };
        let brokers = Arc::new(brokers);
        let controllers = match controller_listener(config)? {
            None => Arc::clone(&brokers),
            Some((name, protocol)) => {
                Arc::new(PeerSecurity::new(config, &name, protocol, &own.sasl_mechanism_controller_protocol)?)
            }
        };
        Ok(Self { brokers, controllers })
    }
}

/// Looks for changed certificates until the broker stops: in their files and in the dynamic configuration.
pub(super) fn run_reload(
    tls: Vec<(Listener, Arc<ListenerTls>)>,
    handles: &BrokerHandles,
    tasks: &TaskTracker,
) {
    if tls.is_empty() {
        return;
    }
    let (metadata, stopping) = (Arc::clone(&handles.metadata), handles.stopping.clone());
    tasks.spawn(async move {
        while stopping.run_until_cancelled(tokio::time::sleep(RELOAD)).await.is_some() {
            for (listener, tls) in &tls {
                let (config, tls, own) = (metadata.broker_config(), Arc::clone(tls), listener.clone());
                let reloaded = tokio::task::spawn_blocking(move || reload(&config, &own, &tls)).await;
                let name = &listener.name;
                match reloaded {
                    Ok(Ok(true)) => tracing::info!(listener = %name, "certificates reloaded"),
                    Ok(Err(error)) => {
                        tracing::error!(listener = %name, %error, "cannot reload certificates, keeping the present ones");
                    }
                    Ok(Ok(false)) | Err(_) => {}
                }
            }
        }
    });
}

fn reload(config: &BrokerConfig, listener: &Listener, tls: &ListenerTls) -> Result<bool, ConfigError> {
    let settings = config.security_of(&listener.name)?.tls(&listener.name, listener.protocol.has_sasl())?;
    tls.reload(settings).map_err(|error| invalid(listener, error))
}
