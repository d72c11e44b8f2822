//! TLS material and logins of connections to other nodes, and the reload of certificates.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio_util::task::TaskTracker;

use crate::api::BrokerHandles;
use crate::api::certificates::Certificates;
use klamm_base::clock::Clock;
use klamm_client::security::PeerSecurity;
use klamm_config::listener::{Listener, SecurityProtocol, controller_listener, inter_broker, listeners};
use klamm_config::{BrokerConfig, ConfigError};
use klamm_metadata::image::Delta;
use klamm_metadata::{Image, ImageListener};
use klamm_security::tls::Directions;

/// Interval in which the files of keystores and truststores are read.
const RELOAD: Duration = Duration::from_secs(5);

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
pub(super) fn open(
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
pub(super) struct Peers {
    pub(super) brokers: Arc<PeerSecurity>,
    pub(super) controllers: Arc<PeerSecurity>,
}

impl Peers {
    /// Security of a node that has no data directory yet: that of its configuration file.
    pub(super) fn new(config: &BrokerConfig) -> Result<Self, ConfigError> {
        Self::following(config, &*open(config, &[], None, &Clock::system())?)
    }

    /// Connections to a listener have the settings of this node's listener of that name, and follow its reloads.
    pub(super) fn following(config: &BrokerConfig, certificates: &Certificates) -> Result<Self, ConfigError> {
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

/// Signals changes of this broker's dynamic configuration.
#[derive(Default)]
struct Changes(Notify);

impl ImageListener for Changes {
    fn on_image(&self, old: &Image, _new: &Arc<Image>, delta: &Delta) {
        if delta.broker_config() || old.offset < 0 {
            self.0.notify_one();
        }
    }
}

/// Applies the stored configuration, and then follows it and the files until the broker stops. Listeners open afterwards.
pub(super) async fn run_reload(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let changes = Arc::new(Changes::default());
    handles.metadata.listen(Arc::<Changes>::clone(&changes));
    handles.reload_certificates().await;
    let handles = Arc::clone(handles);
    tasks.spawn(async move {
        loop {
            tokio::select! {
                () = handles.stopping.cancelled() => return,
                () = changes.0.notified() => {}
                () = tokio::time::sleep(RELOAD), if !handles.certificates.is_empty() => {}
            }
            handles.reload_certificates().await;
        }
    });
}
