//! Roles, voters and controllers, derived from the keys of a cluster (Kafka's `KRaftConfigs`, `QuorumConfig`, and
//! their checks in `KafkaConfig.validateValues`).

use super::broker::BrokerConfig;
use super::key::{ConfigError, ParsedConfigValue};
use super::listener::{self, Listener};
use klamm_base::types::address::{self, voter};
pub use klamm_base::types::address::{InitialController, VoterAddress};
use klamm_base::types::kafka_id;

/// Class that selects replicas in the consumer's rack.
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Key of the default replication factor.
pub const DEFAULT_REPLICATION: &str = "default.replication.factor";
/// Key that makes that default follow the number of brokers.
pub const AUTO_REPLICATION: &str = "klamm.replication.auto";

/// Roles of a process (`process.roles`); at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    pub broker: bool,
    pub controller: bool,
}

/// Reads `--initial-controllers`.
///
/// # Errors
/// As [`address::initial_controllers`].
pub fn initial_controllers(text: &str) -> Result<Vec<InitialController>, ConfigError> {
    address::initial_controllers(text).map_err(ConfigError)
}

/// Controllers of a node whose metadata log does not contain them yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Controllers {
    /// This node alone.
    ThisNode,
    /// Controllers that the directory was formatted with.
    Formatted(Vec<InitialController>),
    /// Fixed controllers (`controller.quorum.voters`).
    Fixed(Vec<VoterAddress>),
    /// Controllers that have to be requested from one of these nodes (`controller.quorum.bootstrap.servers`).
    Bootstrap(Vec<(String, u16)>),
}

impl Controllers {
    /// Id of a new cluster with fixed voters. It is derived from the voters, so that all nodes determine the same
    /// one.
    pub fn cluster_id(&self) -> Option<String> {
        let Self::Fixed(voters) = self else { return None };
        let mut entries: Vec<String> =
            voters.iter().map(|VoterAddress { id, host, port }| format!("{id}@{host}:{port}")).collect();
        entries.sort_unstable();
        let mut text = entries.join(",");
        loop {
            let id = uuid::Builder::from_random_bytes(fnv1a(text.as_bytes()).to_be_bytes()).into_uuid();
            // An id must not look like an option of a command line.
            match kafka_id(id) {
                id if id.starts_with('-') => text.push(','),
                id => return Some(id),
            }
        }
    }
}

/// 128-bit FNV-1a hash, the same on every machine and in every version.
fn fnv1a(bytes: &[u8]) -> u128 {
    const BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;
    bytes.iter().fold(BASIS, |hash, byte| (hash ^ u128::from(*byte)).wrapping_mul(PRIME))
}

/// True for `localhost` and its two addresses.
pub fn is_localhost(host: &str) -> bool {
    ["localhost", "127.0.0.1", "::1"].contains(&host)
}

impl Listener {
    /// True if it advertises this address, or listens on it.
    pub fn has_address(&self, host: &str, port: u16) -> bool {
        let is_local = is_localhost(&self.host) || ["", "0.0.0.0", "::"].contains(&&*self.host);
        self.advertised == Some((host.to_owned(), port))
            || self.port == port && (self.host == host || is_local && is_localhost(host))
    }
}

fn list(value: &ParsedConfigValue) -> &[String] {
    let ParsedConfigValue::List(items) = value else { return &[] };
    items
}

pub(crate) fn check_voters(value: &ParsedConfigValue) -> Result<(), String> {
    let mut ids = Vec::new();
    for item in list(value) {
        let VoterAddress { id, .. } = voter(item)?;
        if ids.contains(&id) {
            return Err(format!("duplicate voter {id}"));
        }
        ids.push(id);
    }
    Ok(())
}

/// Reads `host:port` of another node.
fn server(item: &str) -> Result<(String, u16), String> {
    let address = listener::parse_host_port(item).ok().filter(|(host, port)| !host.is_empty() && *port > 0);
    address
        .ok_or_else(|| format!("invalid address {item}. Each entry should be in the form {{host}}:{{port}}"))
}

pub(crate) fn check_bootstrap_servers(value: &ParsedConfigValue) -> Result<(), String> {
    list(value).iter().try_for_each(|item| server(item).map(|_| ()))
}

impl BrokerConfig {
    /// Value of `klamm.cluster.auto.create`, if the operator has set it.
    pub fn may_found_cluster(&self) -> Option<bool> {
        self.layers.get("klamm.cluster.auto.create").map(|_| self.klamm_cluster_auto_create)
    }

    /// Roles of this process.
    pub fn roles(&self) -> Roles {
        let has = |role: &str| self.process_roles.iter().any(|configured| configured == role);
        Roles { broker: has("broker"), controller: has("controller") }
    }

    /// Voters of `controller.quorum.voters`; empty for dynamic voters.
    pub fn quorum_voters(&self) -> Vec<VoterAddress> {
        self.controller_quorum_voters.iter().filter_map(|item| voter(item).ok()).collect()
    }

    /// Nodes to ask for the controllers: `controller.quorum.bootstrap.servers`, or else the fixed voters.
    pub fn quorum_bootstrap_servers(&self) -> Vec<(String, u16)> {
        let servers = self.controller_quorum_bootstrap_servers.iter();
        let servers: Vec<_> = servers.filter_map(|item| server(item).ok()).collect();
        if !servers.is_empty() {
            return servers;
        }
        self.quorum_voters().into_iter().map(|voter| (voter.host, voter.port)).collect()
    }

    /// Determines the controllers for a node with an empty directory. If the only bootstrap server is a listener of
    /// the node itself, it is a cluster of its own, as in the `server.properties` of Apache Kafka.
    pub fn controllers(&self, listeners: &[Listener]) -> Controllers {
        let voters = self.quorum_voters();
        if !voters.is_empty() {
            return Controllers::Fixed(voters);
        }
        let servers = self.quorum_bootstrap_servers();
        let own = |(host, port): &(String, u16)| {
            let mut controllers = listeners.iter().filter(|listener| listener.kind.serves_controller());

            // Kafka's default file names localhost whatever the listener is, but 127.0.0.2 is a second node on this machine.
            controllers.any(|own| {
                own.has_address(host, *port)
                    || own.port == *port && is_localhost(host) && !own.host.starts_with("127.")
            })
        };
        if self.roles().controller && servers.iter().all(own) {
            Controllers::ThisNode
        } else {
            Controllers::Bootstrap(servers)
        }
    }

    /// True if consumers read from a replica in their rack (KIP-392).
    pub fn selects_replicas_by_rack(&self) -> bool {
        self.replica_selector_class.as_deref() == Some(RACK_AWARE)
    }

    /// Rate limit in bytes per second of throttled replicas on the leader; `None` for no limit.
    pub fn leader_replication_throttled_rate(&self) -> Option<i64> {
        self.rate("leader.replication.throttled.rate")
    }

    /// Rate limit in bytes per second of throttled replicas on the follower; `None` for no limit.
    pub fn follower_replication_throttled_rate(&self) -> Option<i64> {
        self.rate("follower.replication.throttled.rate")
    }

    fn rate(&self, name: &str) -> Option<i64> {
        self.layers.get(name).and_then(|text| text.trim().parse().ok())
    }

    /// Checks keys of a cluster that depend on each other, except listeners.
    pub fn check_cluster(&self) -> Result<(), ConfigError> {
        let refuse = |text: &str| Err(ConfigError(text.to_owned()));

        let Roles { broker, controller } = self.roles();
        if !broker && !controller {
            return refuse(
                "Configuration 'process.roles' must not be empty: expected broker, controller, or both",
            );
        }

        let voters = self.quorum_voters();
        let node = self.node_id;
        let is_voter = voters.iter().any(|voter| voter.id == node);
        if controller && !voters.is_empty() && !is_voter {
            return refuse(&format!(
                "process.roles has controller, so node.id {node} must be one of controller.quorum.voters"
            ));
        }
        if !controller && is_voter {
            return refuse(&format!(
                "process.roles is broker, so node.id {node} must not be one of controller.quorum.voters"
            ));
        }
        if !controller && self.quorum_bootstrap_servers().is_empty() {
            return refuse(
                "process.roles is broker, so controller.quorum.bootstrap.servers must name controllers (or use --join)",
            );
        }
        if !controller && self.controller_quorum_auto_join_enable {
            return refuse("controller.quorum.auto.join.enable needs the role controller in process.roles");
        }

        let is_set = |name: &str| self.layers.statics.contains_key(name);
        if is_set("inter.broker.listener.name") && is_set("security.inter.broker.protocol") {
            return refuse(
                "Only one of inter.broker.listener.name and security.inter.broker.protocol should be set.",
            );
        }

        if self.replica_fetch_wait_max_ms > self.replica_socket_timeout_ms {
            return refuse("replica.socket.timeout.ms should always be at least replica.fetch.wait.max.ms");
        }
        if i64::from(self.replica_fetch_wait_max_ms) > self.replica_lag_time_max_ms {
            return refuse(
                "replica.fetch.wait.max.ms should always be less than or equal to replica.lag.time.max.ms",
            );
        }
        Ok(())
    }

    /// Returns warnings about values that Kafka only warns about, too.
    pub fn cluster_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();

        let interval = self.broker_heartbeat_interval_ms;
        let session = self.broker_session_timeout_ms;
        if i64::from(interval) * 2 > i64::from(session) {
            warnings.push(format!(
                "broker.heartbeat.interval.ms ({interval}) is more than half of broker.session.timeout.ms ({session}): one late heartbeat can fence a broker"
            ));
        }

        if let Some(class) = self.replica_selector_class.as_deref().filter(|class| *class != RACK_AWARE) {
            warnings.push(format!("replica.selector.class: klamm cannot run Java classes, consumers read from leaders instead of using {class}"));
        }
        warnings
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    type Pairs<'a> = &'a [(&'a str, &'a str)];

    fn read(pairs: Pairs<'_>) -> Result<BrokerConfig, String> {
        let values = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        BrokerConfig::from_static(values).map_err(|error| error.0)
    }

    fn controllers(pairs: Pairs<'_>) -> Controllers {
        let config = read(pairs).unwrap();
        config.controllers(&listener::listeners(&config).unwrap())
    }

    #[test]
    fn determines_the_controllers_from_the_configuration() {
        assert_eq!(controllers(&[]), Controllers::ThisNode);
        let stock: Pairs<'_> = &[
            ("controller.quorum.bootstrap.servers", "localhost:9093"),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("controller.listener.names", "CONTROLLER"),
        ];
        assert_eq!(controllers(stock), Controllers::ThisNode);
        let named = [
            ("listeners", "PLAINTEXT://h:9092,CONTROLLER://h:9093"),
            ("controller.quorum.auto.join.enable", "true"),
        ];
        assert_eq!(controllers(&[stock, &named].concat()), Controllers::ThisNode);
        let other = Controllers::Bootstrap(vec![("h".to_owned(), 9)]);
        assert_eq!(controllers(&[("controller.quorum.bootstrap.servers", "h:9")]), other);
        let broker = [("controller.quorum.bootstrap.servers", "h:9"), ("process.roles", "broker")];
        assert_eq!(controllers(&broker), other);
        let fixed = controllers(&[("controller.quorum.voters", "1@a:1, 2@[::1]:2"), ("node.id", "2")]);
        let voter = |id, host: &str, port| VoterAddress { id, host: host.to_owned(), port };
        assert_eq!(fixed, Controllers::Fixed(vec![voter(1, "a", 1), voter(2, "::1", 2)]));
    }

    #[test]
    fn the_cluster_id_of_fixed_voters_does_not_depend_on_their_order() {
        let id = |voters: &str| controllers(&[("controller.quorum.voters", voters)]).cluster_id().unwrap();
        assert_eq!(id("1@a:1,2@b:2,3@c:3"), id("3@c:3,1@a:1, 2@b:2"));
        assert_ne!(id("1@a:1,2@b:2"), id("1@a:1,2@b:3"));
        // Nodes of several versions form one cluster, so the id must never change.
        assert_eq!(id("1@a:1"), "DSwH89iDSU-wgL1okgh9og");
        assert_eq!(Controllers::ThisNode.cluster_id(), None);
    }

    #[test]
    fn rejects_conflicting_keys() {
        let cases: &[(Pairs<'_>, &str)] = &[
            (&[("process.roles", "")], "'process.roles' must not be empty"),
            (&[("process.roles", "zookeeper")], "String must be one of: broker, controller"),
            (&[("process.roles", "broker")], "controller.quorum.bootstrap.servers must name controllers"),
            (&[("controller.quorum.voters", "2@h:1")], "node.id 1 must be one of controller.quorum.voters"),
            (
                &[("controller.quorum.voters", "1@h:1"), ("process.roles", "broker")],
                "node.id 1 must not be one of controller.quorum.voters",
            ),
            (&[("controller.quorum.voters", "1:h:1")], "`{id}@{host}:{port}`"),
            (&[("controller.quorum.voters", "x@h:1")], "invalid voter id in x@h:1"),
            (&[("controller.quorum.voters", "1@h")], "invalid address in 1@h"),
            (&[("controller.quorum.voters", "1@h:1,1@i:1")], "duplicate voter 1"),
            (&[("controller.quorum.bootstrap.servers", "h")], "in the form {host}:{port}"),
            (
                &[
                    ("controller.quorum.auto.join.enable", "true"),
                    ("process.roles", "broker"),
                    ("controller.quorum.bootstrap.servers", "h:1"),
                ],
                "controller.quorum.auto.join.enable needs the role controller",
            ),
            (&[("security.inter.broker.protocol", "TLS")], "String must be one of: PLAINTEXT"),
            (
                &[("security.inter.broker.protocol", "PLAINTEXT"), ("inter.broker.listener.name", "A")],
                "Only one of inter.broker.listener.name and security.inter.broker.protocol should be set.",
            ),
            (
                &[("replica.fetch.wait.max.ms", "30001")],
                "replica.socket.timeout.ms should always be at least",
            ),
            (&[("replica.lag.time.max.ms", "499")], "less than or equal to replica.lag.time.max.ms"),
        ];
        for (values, expected) in cases {
            let error = read(values).unwrap_err();
            assert!(error.contains(expected), "{values:?}: {error}");
            assert!(!error.contains('\n'), "{error}");
        }
    }

    #[test]
    fn parses_initial_controllers_like_kafkas_tool() {
        let text = "1@h:1:AAAAAAAAAAAAAAAAAAAAAQ,2@[::1]:2:AAAAAAAAAAAAAAAAAAAAAg";
        let found = initial_controllers(text).unwrap();
        assert_eq!(found.iter().map(ToString::to_string).collect::<Vec<_>>().join(","), text);
        for wrong in ["1@h:1", "1@h:1:x", "h:1:AAAAAAAAAAAAAAAAAAAAAQ"] {
            assert!(initial_controllers(wrong).unwrap_err().0.contains("invalid controller"), "{wrong}");
        }
        let twice = initial_controllers(&format!("{text},1@h:3:AAAAAAAAAAAAAAAAAAAAAw")).unwrap_err();
        assert_eq!(twice.0, "duplicate controller 1");
    }

    #[test]
    fn warns_about_risky_values() {
        assert!(read(&[]).unwrap().cluster_warnings().is_empty());
        let late = read(&[("broker.session.timeout.ms", "3999")]).unwrap().cluster_warnings();
        assert!(late[0].contains("more than half"), "{late:?}");
        let selector = read(&[("replica.selector.class", "a.B")]).unwrap();
        assert!(!selector.selects_replicas_by_rack() && selector.cluster_warnings()[0].contains("a.B"));
        let rack = read(&[("replica.selector.class", RACK_AWARE)]).unwrap();
        assert!(rack.selects_replicas_by_rack() && rack.cluster_warnings().is_empty());
    }

    #[test]
    fn rates_of_throttled_replication_are_dynamic() {
        let dynamic = [("leader.replication.throttled.rate".to_owned(), "1000".to_owned())].into();
        let config = read(&[]).unwrap().with_dynamic(&dynamic, &Default::default()).unwrap();
        assert_eq!(config.leader_replication_throttled_rate(), Some(1000));
        assert_eq!(config.follower_replication_throttled_rate(), None);
    }
}
