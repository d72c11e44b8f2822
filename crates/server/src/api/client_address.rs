//! Address for clients if none is configured.
//!
//! Normally it is the address by which the client reached this broker: it worked once, so it works again. An
//! exception are containers whose host reaches them only by published ports, as with Docker Desktop, other virtual
//! machines for containers, and rootless engines. The host connects through the bridge, and gets `localhost` with
//! the port. Other containers connect from their own addresses, and get the address of the container.
//!
//! A machine that runs containers without a virtual machine reaches them directly, whether ports are published or
//! not, and is no exception. But the image's default port is for the host on every engine, also one that is not
//! recognized: there only other containers get another address than `localhost`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};

use klamm_base::platform::{Container, Network};

/// Clients that can reach this process by its own addresses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ContainerReachability {
    /// All clients that have connected to them.
    #[default]
    All,
    /// The host and other containers.
    Host,
    /// The Linux host within Windows, but not Windows itself.
    HostWithinWindows,
    /// Only other containers.
    OtherContainers,
}

/// Network environment of this process.
#[derive(Debug, Default)]
pub struct ContainerNetwork {
    reach: ContainerReachability,
    networks: Vec<Network>,
    gateway: Option<Ipv4Addr>,
    /// Port that the image expects to be published under the same number.
    published_port: Option<u16>,
    /// True after the log has recommended the option for clients whose address cannot be determined.
    is_logged: AtomicBool,
}

/// Origin of a client, as seen from a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientOrigin {
    OtherContainer,
    Bridge,
    Beyond,
}

impl ContainerNetwork {
    /// Detects the environment. Outside of containers, and in Kubernetes, all clients can use the address by which
    /// they connected.
    pub fn read() -> Self {
        if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            return Self::default();
        }
        let published_port = std::env::var("KLAMM_PUBLISHED_PORT").ok().and_then(|port| port.parse().ok());
        Self { published_port, ..Container::detect().map(Self::of_container).unwrap_or_default() }
    }

    fn of_container(Container { is_isolated, is_in_wsl, networks, gateway }: Container) -> Self {
        let reach = if is_isolated {
            ContainerReachability::OtherContainers
        } else if is_in_wsl {
            ContainerReachability::HostWithinWindows
        } else {
            ContainerReachability::Host
        };
        Self { reach, networks, gateway, ..Self::default() }
    }

    fn origin(&self, local: IpAddr, peer: IpAddr) -> ClientOrigin {
        let IpAddr::V4(local) = local else { return ClientOrigin::OtherContainer };
        let IpAddr::V4(peer) = peer else { return ClientOrigin::OtherContainer };
        if local.is_loopback() {
            return ClientOrigin::OtherContainer;
        }
        if self.gateway == Some(peer) {
            return ClientOrigin::Bridge;
        }

        match self.networks.iter().find(|network| network.has(peer)) {
            Some(network) if network.bridge() == peer => ClientOrigin::Bridge,
            Some(_) => ClientOrigin::OtherContainer,
            None => ClientOrigin::Beyond,
        }
    }

    /// True if the client is known to be on another machine or in another container, with no port mapping in between.
    pub(super) fn is_remote(&self, local: SocketAddr, peer: SocketAddr) -> bool {
        let local = local.ip().to_canonical();
        let peer = peer.ip().to_canonical();
        let is_direct = if self.networks.is_empty() {
            self.published_port.is_none()
        } else {
            peer.is_ipv4() && self.origin(local, peer) == ClientOrigin::OtherContainer
        };
        is_direct && !peer.is_loopback() && peer != local
    }

    /// Returns host and port for a client that connected from `peer` to `local`.
    pub(crate) fn client_address(&self, local: SocketAddr, peer: SocketAddr) -> (String, u16) {
        let address = local.ip().to_canonical();
        let port = local.port();
        let origin = self.origin(address, peer.ip().to_canonical());

        // Rootless engines forward published ports from the container's own address.
        let is_neighbor = origin == ClientOrigin::OtherContainer
            && address.is_ipv4()
            && peer.ip().to_canonical() != address;
        if self.published_port == Some(port) && !is_neighbor {
            return ("localhost".to_owned(), port);
        }

        // `option` is the advice for the case that the guessed address is wrong.
        let (host, option) = match (self.reach, origin) {
            (ContainerReachability::All, _)
            | (_, ClientOrigin::OtherContainer)
            | (ContainerReachability::Host, ClientOrigin::Bridge) => {
                return (address.to_string(), port);
            }
            (ContainerReachability::OtherContainers, ClientOrigin::Bridge | ClientOrigin::Beyond) => {
                ("localhost".to_owned(), "--advertise localhost:PORT where another port is published")
            }
            (ContainerReachability::HostWithinWindows, ClientOrigin::Bridge) => {
                (address.to_string(), "--advertise localhost:PORT for clients on Windows")
            }
            (
                ContainerReachability::Host | ContainerReachability::HostWithinWindows,
                ClientOrigin::Beyond,
            ) => (address.to_string(), "--advertise HOST:PORT for clients on other machines"),
        };

        if !self.is_logged.swap(true, Ordering::Relaxed) {
            tracing::info!(%peer, host, port, option, "client from outside the container");
        }
        (host, port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Container with the address 172.18.0.2 in the network 172.18.0.0/16.
    fn container(is_isolated: bool, is_in_wsl: bool) -> ContainerNetwork {
        let networks = vec![Network { first: 0xAC12_0000, mask: 0xFFFF_0000 }];
        let gateway = Some(Ipv4Addr::new(172, 18, 0, 1));
        ContainerNetwork::of_container(Container { is_isolated, is_in_wsl, networks, gateway })
    }

    fn address_for(container_network: &ContainerNetwork, peer: &str) -> String {
        let local = "[::ffff:172.18.0.2]:9092".parse().expect("an address");
        let peer = SocketAddr::new(peer.parse().expect("an address"), 40_000);
        let (host, port) = container_network.client_address(local, peer);
        assert_eq!(port, 9_092);
        host
    }

    #[test]
    fn clients_without_a_route_to_the_container_get_localhost() {
        let (own, localhost) = ("172.18.0.2", "localhost");
        // Clients from the bridge, from another container, and from another network.
        for (container, expected) in [
            (container(true, false), [localhost, own, localhost]),
            (container(true, true), [localhost, own, localhost]),
            (container(false, false), [own, own, own]),
            (container(false, true), [own, own, own]),
            (ContainerNetwork::default(), [own, own, own]),
        ] {
            let found = ["172.18.0.1", "172.18.0.3", "192.0.2.7"].map(|peer| address_for(&container, peer));
            assert_eq!(found, expected, "{container:?}");
        }
    }

    #[test]
    fn on_the_published_port_of_the_image_only_other_containers_get_its_address() {
        let (own, localhost) = ("172.18.0.2", "localhost");
        for (container, expected) in [
            (container(false, false), [localhost, localhost, own, localhost]),
            (container(false, true), [localhost, localhost, own, localhost]),
            (ContainerNetwork::default(), [localhost; 4]),
        ] {
            let container = ContainerNetwork { published_port: Some(9_092), ..container };
            let found =
                ["172.18.0.1", own, "172.18.0.3", "192.0.2.7"].map(|peer| address_for(&container, peer));
            assert_eq!(found, expected, "{container:?}");
        }
    }

    #[test]
    fn a_client_behind_a_port_mapping_is_not_remote() {
        let address = |ip: &str| SocketAddr::new(ip.parse().expect("an address"), 9_092);
        let remote = |network: &ContainerNetwork| {
            ["172.18.0.1", "172.18.0.2", "172.18.0.3", "127.0.0.1"]
                .map(|peer| network.is_remote(address("172.18.0.2"), address(peer)))
        };
        assert_eq!(remote(&container(false, false)), [false, false, true, false]);
        assert_eq!(remote(&ContainerNetwork::default()), [true, false, true, false]);
    }

    #[test]
    fn clients_in_the_container_get_the_address_that_they_used() {
        let container = container(true, false);
        let local: SocketAddr = "127.0.0.1:9092".parse().expect("an address");
        assert_eq!(container.client_address(local, local), ("127.0.0.1".to_owned(), 9_092));
    }
}
