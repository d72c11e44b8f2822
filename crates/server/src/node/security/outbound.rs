//! TLS material and credentials for connections to other nodes.

use std::path::Path;
use std::sync::Arc;

use super::certificates::Certificates;
use klamm_base::clock::Clock;
use klamm_client::security::PeerSecurity;
use klamm_config::listener::{Listener, SecurityProtocol, controller_listener, inter_broker, listeners};
use klamm_config::{BrokerConfig, ConfigError};
use klamm_security::tls::Directions;

/// Listener of other nodes to which this one connects.
struct Target {
    listener: String,
    protocol: SecurityProtocol,
    mechanism: String,
}

/// Targets on other brokers and on controllers.
fn targets(config: &BrokerConfig) -> Result<[Option<Target>; 2], ConfigError> {
    let listeners = listeners(config)?;
    let brokers = match inter_broker(config, &listeners) {
        None => None,
        Some(Listener { name, protocol, .. }) => {
            let mechanism = config.security_of(name)?.sasl_mechanism_inter_broker_protocol;
            Some(Target { listener: name.clone(), protocol: *protocol, mechanism })
        }
    };
    let mechanism = config.security()?.sasl_mechanism_controller_protocol;
    let controllers =
        controller_listener(config)?.map(|(listener, protocol)| Target { listener, protocol, mechanism });
    Ok([brokers, controllers])
}

/// Reads the TLS material of these listeners and of the connections to other nodes.
pub fn open_certificates(
    config: &BrokerConfig,
    listeners: &[Listener],
    directory: Option<&Path>,
    clock: &Clock,
) -> Result<Arc<Certificates>, ConfigError> {
    let targets = targets(config)?;
    let incoming = Directions { incoming: true, outgoing: false };
    let outgoing = Directions { incoming: false, outgoing: true };
    let own = listeners.iter().map(|own| (own.name.as_str(), own.protocol, incoming));
    let others = targets.iter().flatten().map(|target| (target.listener.as_str(), target.protocol, outgoing));
    let uses: Vec<_> = own.chain(others).collect();
    Certificates::open(config, &uses, directory, clock.now_ms() / 1_000).map(Arc::new)
}

/// Security of connections to other brokers and to controllers.
pub(crate) struct Peers {
    pub(crate) brokers: Arc<PeerSecurity>,
    pub(crate) controllers: Arc<PeerSecurity>,
}

impl Peers {
    /// Security of a node that has no data directory yet: that of its configuration file.
    pub(crate) fn new(config: &BrokerConfig) -> Result<Self, ConfigError> {
        Self::following(config, &*open_certificates(config, &[], None, &Clock::system())?)
    }

    /// Connections to a listener have the settings of this node's listener of that name, and follow its reloads.
    pub(crate) fn following(config: &BrokerConfig, certificates: &Certificates) -> Result<Self, ConfigError> {
        let secure = |Target { listener, protocol, mechanism }: Target| {
            let tls = certificates.source(&listener).map(|source| source.client());
            PeerSecurity::with_tls(tls, config, &listener, protocol, &mechanism).map(Arc::new)
        };
        let [brokers, controllers] = targets(config)?;
        let brokers = brokers.map(secure).transpose()?.unwrap_or_default();
        let controllers = controllers.map(secure).transpose()?.unwrap_or_else(|| Arc::clone(&brokers));
        Ok(Self { brokers, controllers })
    }
}
