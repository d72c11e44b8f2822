//! Configurations with ZooKeeper. A single broker needs none, but several would each become a cluster of their own.

use super::listeners::{self, ADVERTISED, BOOTSTRAP, Endpoint, INTER_BROKER, KAFKA_PORT, LISTENERS, VOTERS};
use super::setup::{Setup, items};
use super::{Host, Values};
use klamm_config::ConfigError;
use klamm_config::listener::{SecurityProtocol, host_port};

const CONNECT: &str = "zookeeper.connect";
/// Keys with which a single broker cannot serve groups or producers, if they are above 1.
const REPLICAS: [&str; 3] =
    ["offsets.topic.replication.factor", "default.replication.factor", "min.insync.replicas"];

pub(super) fn apply(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let Some(connect) = setup.key(CONNECT) else { return Ok(()) };
    if setup.key(VOTERS).or(setup.key(BOOTSTRAP)).or(setup.option("--join", "KLAMM_JOIN")).is_some() {
        return Ok(());
    }
    setup.remove_variables(CONNECT);
    let (id, own) = (setup.node_id(), inter_broker(setup));
    let replicas = REPLICAS.iter().filter_map(|key| Some((setup.key(key)?.parse::<u16>().ok()?, *key))).max();
    let replicas = replicas.filter(|(count, _)| *count > 1);
    let number = id.parse::<u16>().unwrap_or(1);
    // `kafka2` with `zookeeper2` is the only broker of a second cluster.
    let has_own_zookeeper = items(&connect).count() == 1
        && (connect.contains('/') || connect.split(':').next().is_some_and(|host| host.ends_with(&id)));
    let is_numbered = own
        .host
        .strip_suffix(&id)
        .is_some_and(|stem| !stem.ends_with(|letter: char| letter.is_ascii_digit() || letter == '.'));
    let evidence = match replicas {
        Some((count, key)) => Some(format!("{key} is {count}")),
        None if (2..10).contains(&number) && is_numbered && !has_own_zookeeper => {
            Some(format!("{} is broker {id}", own.host))
        }
        None => None,
    };
    let first = if number < 10 { number.min(1) } else { number };
    let count = replicas.map_or(0, |(count, _)| count).max(3).max(number - first + 1).min(9);
    let stem = own.host.strip_suffix(&id).filter(|_| is_numbered);
    let voter = |voter: u16| match stem {
        _ if voter == number && !own.is_loopback() => format!("{voter}@{}", host_port(&own.host, own.port)),
        Some(stem) => format!("{voter}@{stem}{voter}:{}", own.port),
        None => format!("{voter}@HOST{voter}:PORT{voter}"),
    };
    let voters: Vec<String> = (first..first.saturating_add(count)).map(voter).collect();
    let line = format!("KAFKA_CONTROLLER_QUORUM_VOTERS: {}", voters.join(","));
    let Some(evidence) = evidence else {
        setup.warnings.push(format!(
            "{CONNECT} has no effect: this node is a cluster of its own. If there are several brokers, give each \
             the ids and addresses of all, such as {line}"
        ));
        return Ok(());
    };
    Err(ConfigError(format!(
        "this is one of several brokers ({evidence}), but only ZooKeeper joins them, which klamm does not use.\n\
         Replace KAFKA_ZOOKEEPER_CONNECT in every broker by\n\n  {line}\n\n\
         with one entry for each broker: its id, and the address that its listener {} advertises. Only this \
         broker's entry is certain.\n\
         If this is the only broker, remove KAFKA_ZOOKEEPER_CONNECT and set the replication factors to 1.",
        own.name
    )))
}

/// Address at which other brokers reach this one.
fn inter_broker(setup: &Setup<'_>) -> Endpoint {
    let advertised = listeners::endpoints(setup, ADVERTISED).unwrap_or_default();
    let all = [advertised, listeners::for_clients(setup)].concat();
    let name = setup.key(INTER_BROKER).unwrap_or_else(|| "PLAINTEXT".to_owned());
    let found = all.iter().find(|one| one.name.eq_ignore_ascii_case(&name)).or(all.first()).cloned();
    let mut own = found.unwrap_or_else(|| Endpoint::new("HOST", "", KAFKA_PORT));
    if ["", "0.0.0.0"].contains(&own.host.as_str()) {
        let default = setup
            .variable("KLAMM_ADVERTISE")
            .and_then(|list| list.strip_prefix("HOST://")?.split(':').next());
        own.host = default.map_or_else(|| setup.host.name(), str::to_owned);
    }
    own
}

/// Returns the address of the broker in this container, if its variables name this ZooKeeper: a tool that is called
/// with `--zookeeper` means that broker's cluster.
pub(crate) fn broker_behind(zookeeper: &str, variables: Values, host: &dyn Host) -> Option<String> {
    let mut setup = Setup::new(Vec::new(), variables, host).ok()?;
    let connect = setup.key(CONNECT)?;
    let server = |item: &str| item.trim_end_matches(":2181").to_owned();
    let is_same = items(zookeeper).all(|named| items(&connect).any(|own| server(own) == server(named)));
    let is_broker =
        [LISTENERS, ADVERTISED, "advertised.host.name"].iter().any(|key| setup.key(key).is_some())
            || setup.variable(super::dialects::ALLOW_PLAINTEXT).is_some();
    if !is_same || !is_broker {
        return None;
    }
    listeners::apply(&mut setup).ok()?;
    let (open, name) = (listeners::for_clients(&setup), inter_broker(&setup).name);
    let plain =
        || open.iter().filter(|one| listeners::protocol(&setup, &one.name) == SecurityProtocol::Plaintext);
    let own = plain().find(|one| one.name == name).or_else(|| plain().next()).or(open.first());
    let (host, port) = own.map_or(("", KAFKA_PORT), |one| (one.host.as_str(), one.port));
    Some(host_port(if ["", "0.0.0.0"].contains(&host) { "localhost" } else { host }, port))
}
