//! Finds the address by which other nodes reach a listener that is bound to all interfaces and advertises none.

use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use crate::node::{BrokerHandles, StartError};
use klamm_base::process::network::local_addresses;
use klamm_base::types::NodeId;
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::listener::Listener;
pub use klamm_quorum::other_voters::is_loopback;
use klamm_quorum::other_voters::{self, OtherVoter};
use klamm_quorum::{ReplicaKey, Voters};

/// Reserved address (RFC 5737) that stands for the default route.
const INTERNET: &str = "192.0.2.1";
const POLL: Duration = Duration::from_millis(250);
const WARN_EVERY_MS: i64 = 10_000;

/// True if the configuration does not say at which host the listener is reached.
pub fn lacks_host(listener: &Listener) -> bool {
    let is_any =
        listener.host.is_empty() || listener.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    listener.advertised.is_none() && is_any
}

/// Hosts of the other controllers.
pub struct OtherControllers {
    /// From the configuration. Bootstrap servers may include this node.
    configured: Vec<String>,
    /// Stored voters on other machines.
    remote: Vec<String>,
}

impl OtherControllers {
    pub fn new(controllers: &Controllers, stored: &[OtherVoter], node_id: NodeId) -> Self {
        let configured = match controllers {
            Controllers::ThisNode => Vec::new(),
            Controllers::Fixed(voters) => {
                voters.iter().filter(|voter| voter.id != node_id).map(|voter| voter.host.clone()).collect()
            }
            Controllers::Formatted(controllers) => {
                let addresses = controllers.iter().map(|controller| &controller.address);
                addresses
                    .filter(|address| address.id != node_id)
                    .map(|address| address.host.clone())
                    .collect()
            }
            Controllers::Bootstrap(servers) => servers.iter().map(|(host, _)| host.clone()).collect(),
        };

        let remote = stored.iter().filter(|voter| !voter.is_local && !is_loopback(&voter.address.0));
        Self { configured, remote: remote.map(|voter| voter.address.0.clone()).collect() }
    }

    /// Address by which they reach this machine. Without a route, that is any address other than loopback.
    pub fn own_host(&self) -> Option<String> {
        let host = self.routed_source_address(source_towards).or_else(any_address);
        if host.is_none() {
            tracing::warn!("cannot find the address of this machine, other nodes need --advertise HOST:PORT");
        }
        host.map(|address| address.to_string())
    }

    /// Source address of the route to a configured controller, of the default route, or of that to a stored voter. It is
    /// loopback only if no controller is on another machine: Debian resolves a machine's own name to 127.0.1.1.
    fn routed_source_address(&self, source: impl Fn(&str) -> Option<IpAddr>) -> Option<IpAddr> {
        if self.are_all_local(is_loopback)
            && let Some(address) = source(&self.configured[0])
        {
            return Some(address);
        }

        let hosts = self
            .configured
            .iter()
            .map(String::as_str)
            .chain([INTERNET])
            .chain(self.remote.iter().map(String::as_str));
        if let Some(address) = hosts.filter_map(&source).find(|address| !address.is_loopback()) {
            return Some(address);
        }

        // Only loopback routes are left, so a host that has a route is this machine.
        if self.are_all_local(|host| source(host).is_some()) {
            return source(&self.configured[0]);
        }
        None
    }

    /// True if there are configured controllers, all of which are local, and no stored voter is on another machine.
    fn are_all_local(&self, is_local: impl Fn(&str) -> bool) -> bool {
        !self.configured.is_empty()
            && self.remote.is_empty()
            && self.configured.iter().all(|host| is_local(host))
    }

    /// The default route is tried first, as that needs no name lookup.
    fn have_route(&self) -> bool {
        (self.configured.is_empty() && self.remote.is_empty())
            || source_towards(INTERNET).is_some()
            || self.routed_source_address(source_towards).is_some()
    }
}

/// Looks up a route. Nothing is sent to the host.
fn source_towards(host: &str) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if host.contains(':') { "[::]:0" } else { "0.0.0.0:0" }).ok()?;
    socket.connect((host, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip().to_canonical())
}

fn any_address() -> Option<IpAddr> {
    local_addresses().into_iter().find(|address| !address.is_loopback()).map(IpAddr::V4)
}

/// A node of a cluster that has to find its own address, and has started before its network.
pub struct MissingRoute {
    others: OtherControllers,
    timeout: Duration,
}

impl MissingRoute {
    /// `None` if the node need not wait: all its listeners have a host, or there is a route.
    pub fn find(
        config: &BrokerConfig,
        listeners: &[Listener],
        controllers: &Controllers,
        directory: Option<&Path>,
    ) -> Option<Self> {
        if !listeners.iter().any(lacks_host) {
            return None;
        }

        let stored = directory.map(other_voters::read).unwrap_or_default();
        let others = OtherControllers::new(controllers, &stored, config.node_id);
        if others.have_route() {
            return None;
        }

        let timeout =
            Duration::from_millis(config.initial_broker_registration_timeout_ms.unsigned_abs().into());
        Some(Self { others, timeout })
    }

    /// Blocks until there is a route, or the startup is cancelled. After the timeout any address will do, as all nodes may
    /// have moved to another network.
    ///
    /// # Errors
    /// The machine has no address by then.
    pub fn wait(&self, cancel: &CancellationToken) -> Result<(), StartError> {
        let began = Instant::now();
        let hosts = [&self.others.configured[..], &self.others.remote].concat().join(", ");
        tracing::warn!(hosts, "waiting for a route to the other nodes");

        while !cancel.is_cancelled() && !self.others.have_route() {
            if began.elapsed() >= self.timeout {
                let problem = format!(
                    "this machine has no route to {hosts}: check its network, or set --advertise HOST:PORT"
                );
                let Some(address) = any_address() else { return Err(StartError::Join(problem)) };
                tracing::warn!(advertised = %address, "{problem}");
                break;
            }
            std::thread::sleep(POLL);
        }
        Ok(())
    }
}

/// Waits until the quorum has stored this voter's new host, which its leader does once it can connect. The broker must not
/// register a guess before that. The node votes meanwhile, so an exit would only endanger the majority.
pub async fn wait_until_confirmed(handles: &BrokerHandles) {
    let metadata = &handles.metadata;
    let Some(endpoint) = metadata.controller_endpoints().first() else { return };
    let key = ReplicaKey { id: handles.node_id, directory_id: metadata.directory_id() };

    let former = || former_host(&metadata.quorum().stored_voters()?, key, &endpoint.host);
    while !metadata.wait_until(&handles.clock, WARN_EVERY_MS, |_| former().is_none()).await {
        tracing::warn!(
            new = %endpoint.host,
            former = former().unwrap_or_default(),
            "not serving until the active controller reaches this node's new address: check the network, or set --advertise HOST:PORT"
        );
    }
}

/// Stored host of this voter, if it is another one.
fn former_host(voters: &Voters, key: ReplicaKey, host: &str) -> Option<String> {
    if !voters.contains(key) {
        return None;
    }
    let stored = voters.endpoints(key.id).first()?;
    (stored.host != host).then(|| stored.host.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_advertised_only_if_no_controller_is_on_another_machine() {
        let [local, lan, default] =
            ["127.0.0.1", "10.0.0.1", "10.1.0.1"].map(|text| text.parse::<IpAddr>().ok());
        for (configured, remote, default_route, expected) in [
            ("localhost", "", default, local),
            ("own", "", None, local),
            ("own", "", default, default),
            ("own second", "", default, lan),
            ("localhost", "second", None, lan),
            ("", "second", None, lan),
            ("own unrouted", "", None, None),
            ("own", "unrouted", None, None),
        ] {
            let hosts = |text: &str| text.split_whitespace().map(str::to_owned).collect();
            let found = OtherControllers { configured: hosts(configured), remote: hosts(remote) }
                .routed_source_address(|host| match host {
                    "localhost" | "own" => local,
                    "second" => lan,
                    INTERNET => default_route,
                    _ => None,
                });
            assert_eq!(found, expected, "{configured}; {remote}");
        }
    }

    #[test]
    fn only_a_voter_with_a_new_host_waits_for_its_confirmation() {
        let key = |id, directory| ReplicaKey { id, directory_id: uuid::Uuid::from_u128(directory) };
        let mut voters = Voters::fixed("C", [(1, "old".to_owned(), 1)]);
        voters.0.values_mut().for_each(|voter| voter.key = key(1, 7));
        assert_eq!(former_host(&voters, key(1, 7), "new").as_deref(), Some("old"));
        for (own, host) in [(key(1, 7), "old"), (key(1, 8), "new"), (key(2, 8), "new")] {
            assert_eq!(former_host(&voters, own, host), None);
        }
    }

    #[test]
    fn own_host_is_the_source_address_of_the_route_to_the_cluster() {
        let near = Controllers::Bootstrap(vec![("127.0.0.1".to_owned(), 9)]);
        assert_eq!(OtherControllers::new(&near, &[], 1).own_host().as_deref(), Some("127.0.0.1"));
    }
}
