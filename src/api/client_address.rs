//! Address for clients if none is configured.
//!
//! Normally it is the address by which the client reached this broker: it worked once, so it works again. An
//! exception are containers whose host reaches them only by published ports, as with Docker Desktop, other virtual
//! machines for containers, and rootless engines. The host connects through the bridge, and gets `localhost` with
//! the port. Other containers connect from their own addresses, and get the address of the container.
//!
//! A machine that runs containers without a virtual machine reaches them directly, whether ports are published or
//! not, and is no exception.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

/// DNS servers of containers in virtual machines: Docker Desktop, Lima (Colima, Rancher Desktop), and `podman
/// machine`.
const VIRTUAL_MACHINE_DNS_SERVERS: &[&str] = &["192.168.65.", "192.168.5.3", "192.168.127.1"];

/// Clients that can reach this process by its own addresses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Reach {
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

/// Network of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Network {
    first: u32,
    mask: u32,
}

impl Network {
    fn has(self, address: Ipv4Addr) -> bool {
        u32::from(address) & self.mask == self.first
    }

    /// Address that engines assign to the bridge, from which the host connects.
    fn bridge(self) -> Ipv4Addr {
        Ipv4Addr::from(self.first | 1)
    }
}

/// Network environment of this process.
#[derive(Debug, Default)]
pub(crate) struct ContainerNetwork {
    reach: Reach,
    networks: Vec<Network>,
    gateway: Option<Ipv4Addr>,
    /// True after the log has recommended the option for clients whose address cannot be determined.
    is_logged: AtomicBool,
}

/// Origin of a client, as seen from a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    OtherContainer,
    Bridge,
    Beyond,
}

impl ContainerNetwork {
    /// Detects the environment. Outside of containers, and in Kubernetes, all clients can use the address by which
    /// they connected.
    pub(crate) fn read() -> Self {
        let is_marked = ["/.dockerenv", "/run/.containerenv"].iter().any(|mark| Path::new(mark).exists());
        if !is_marked || std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            return Self::default();
        }
        Self::of_container(|path| fs::read_to_string(path).unwrap_or_default())
    }

    fn of_container(read: impl Fn(&str) -> String) -> Self {
        let (names, kernel) = (read("/etc/resolv.conf"), read("/proc/sys/kernel/osrelease"));
        let is_in_machine = VIRTUAL_MACHINE_DNS_SERVERS.iter().any(|server| names.contains(server));
        let is_apart =
            is_in_machine || kernel.contains("linuxkit") || is_rootless(&read("/proc/self/uid_map"));
        let (networks, gateway) = routes(&read("/proc/net/route"), |interface| {
            let number = |file: &str| read(&format!("/sys/class/net/{interface}/{file}"));
            number("iflink").trim() != number("ifindex").trim()
        });
        if networks.is_empty() {
            return Self::default();
        }
        let reach = match kernel.contains("WSL") {
            _ if is_apart => Reach::OtherContainers,
            true => Reach::HostWithinWindows,
            false => Reach::Host,
        };
        Self { reach, networks, gateway, is_logged: AtomicBool::new(false) }
    }

    fn origin(&self, local: IpAddr, peer: IpAddr) -> Origin {
        let (IpAddr::V4(local), IpAddr::V4(peer)) = (local, peer) else { return Origin::OtherContainer };
        if local.is_loopback() {
            return Origin::OtherContainer;
        }
        match self.networks.iter().find(|network| network.has(peer)) {
            _ if self.gateway == Some(peer) => Origin::Bridge,
            Some(network) if network.bridge() == peer => Origin::Bridge,
            Some(_) => Origin::OtherContainer,
            None => Origin::Beyond,
        }
    }

    /// Returns host and port for a client that connected from `peer` to `local`.
    pub(crate) fn client_address(&self, local: SocketAddr, peer: SocketAddr) -> (String, u16) {
        let (address, port) = (local.ip().to_canonical(), local.port());
        let origin = self.origin(address, peer.ip().to_canonical());
        let (host, option) = match (self.reach, origin) {
            (Reach::All, _) | (_, Origin::OtherContainer) | (Reach::Host, Origin::Bridge) => {
                return (address.to_string(), port);
            }
            (Reach::OtherContainers, Origin::Bridge | Origin::Beyond) => {
                ("localhost".to_owned(), "--advertise localhost:PORT where another port is published")
            }
            (Reach::HostWithinWindows, Origin::Bridge) => {
                (address.to_string(), "--advertise localhost:PORT for clients on Windows")
            }
            (Reach::Host | Reach::HostWithinWindows, Origin::Beyond) => {
                (address.to_string(), "--advertise HOST:PORT for clients on other machines")
            }
        };
        if !self.is_logged.swap(true, Ordering::Relaxed) {
            klamm_base::info!(%peer, host, port, option, "client from outside the container");
        }
        (host, port)
    }
}

/// True if root in the container is an unprivileged user on the host.
fn is_rootless(uid_map: &str) -> bool {
    let root: Vec<&str> = uid_map.lines().next().unwrap_or_default().split_whitespace().collect();
    matches!(root[..], ["0", outside, "1"] if outside != "0")
}

/// Reads networks and gateway from `/proc/net/route`, which has addresses in the processor's byte order. Interfaces
/// that are not part of a pair belong to the host: their addresses are valid there too.
fn routes(table: &str, is_paired: impl Fn(&str) -> bool) -> (Vec<Network>, Option<Ipv4Addr>) {
    let number =
        |word: &str| u32::from_str_radix(word, 16).ok().map(|raw| u32::from_be_bytes(raw.to_ne_bytes()));
    let (mut networks, mut default) = (Vec::new(), None);
    for line in table.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [interface, first, gateway, _, _, _, _, mask, ..] = words[..] else { continue };
        let (Some(first), Some(gateway), Some(mask)) = (number(first), number(gateway), number(mask)) else {
            continue;
        };
        if !is_paired(interface) {
            continue;
        }
        match (gateway, mask) {
            (0, 0) => {}
            (0, mask) => networks.push(Network { first, mask }),
            (gateway, 0) => default = Some(Ipv4Addr::from(gateway)),
            _ => {}
        }
    }
    (networks, default)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Routes of a container with the address 172.18.0.2 in the network 172.18.0.0/16.
    const ROUTES: &str = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
        eth0\t00000000\t010012AC\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
        eth0\t000012AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n";
    const ROOT: &str = "         0          0 4294967295\n";

    fn container(names: &str, kernel: &str, uid_map: &str) -> ContainerNetwork {
        container_by(names, kernel, uid_map, "15\n")
    }

    fn container_by(names: &str, kernel: &str, uid_map: &str, link: &str) -> ContainerNetwork {
        ContainerNetwork::of_container(|path| {
            let text = match path {
                "/etc/resolv.conf" => names,
                "/proc/sys/kernel/osrelease" => kernel,
                "/proc/self/uid_map" => uid_map,
                "/proc/net/route" => ROUTES,
                "/sys/class/net/eth0/ifindex" => "2\n",
                "/sys/class/net/eth0/iflink" => link,
                other => panic!("{other} is not known"),
            };
            text.to_owned()
        })
    }

    fn address_for(container_network: &ContainerNetwork, peer: &str) -> String {
        let local = "[::ffff:172.18.0.2]:9092".parse().expect("an address");
        let peer = SocketAddr::new(peer.parse().expect("an address"), 40_000);
        let (host, port) = container_network.client_address(local, peer);
        assert_eq!(port, 9_092);
        host
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn clients_without_a_route_to_the_container_get_localhost() {
        let desktop = "nameserver 127.0.0.11\n# ExtServers: [host(192.168.65.7)]\n";
        let of_engine = "nameserver 127.0.0.11\n# ExtServers: [10.0.0.1]\n";
        let rootless = "         0       1000          1\n         1     100000      65536\n";
        let (debian, windows) = ("6.1.0-41-amd64", "6.6.87.2-microsoft-standard-WSL2");
        let (own, localhost) = ("172.18.0.2", "localhost");
        // Clients from the bridge, from another container, and from another network.
        for (container, expected) in [
            (container(desktop, "6.10.14-linuxkit", ROOT), [localhost, own, localhost]),
            (container(desktop, windows, ROOT), [localhost, own, localhost]),
            (container("nameserver 192.168.5.3\n", debian, ROOT), [localhost, own, localhost]),
            (container(of_engine, debian, rootless), [localhost, own, localhost]),
            (container(of_engine, debian, ROOT), [own, own, own]),
            (container(of_engine, windows, ROOT), [own, own, own]),
            // In the host's own network.
            (container_by(of_engine, debian, rootless, "2\n"), [own, own, own]),
            (ContainerNetwork::default(), [own, own, own]),
        ] {
            let found = ["172.18.0.1", "172.18.0.3", "192.0.2.7"].map(|peer| address_for(&container, peer));
            assert_eq!(found, expected, "{container:?}");
        }
    }

    #[test]
    fn clients_in_the_container_get_the_address_that_they_used() {
        let container = container("nameserver 192.168.65.7\n", "6.10.14-linuxkit", ROOT);
        let local: SocketAddr = "127.0.0.1:9092".parse().expect("an address");
        assert_eq!(container.client_address(local, local), ("127.0.0.1".to_owned(), 9_092));
    }
}
