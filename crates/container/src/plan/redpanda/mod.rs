//! `rpk redpanda start`: its flags, variables and files. They all set properties, which are translated at the end.

mod properties;
mod schemas;

use std::path::Path;

use super::Values;
use super::listeners::{
    self, ADVERTISED, BOOTSTRAP, CONTROLLER_NAMES, INTER_BROKER, KAFKA_PORT, LISTENERS, ListenerEntry, MAP,
};
use super::setup::{Setup, items};
use crate::status;
use klamm_config::ConfigError;
use klamm_config::listener::{host_port, parse_host_port};
use properties::Properties;
pub(crate) use properties::{PropertyTranslation, kafka_value, redpanda_value, translate_property};

const CONFIG_FILE: &str = "/etc/redpanda/redpanda.yaml";
/// Cluster properties for the first start.
const BOOTSTRAP_FILE: &str = "/etc/redpanda/.bootstrap.yaml";
/// `PATH=VALUE` lines that `rpk redpanda config set` has written.
pub(crate) const SETTINGS_FILE: &str = "/etc/redpanda/klamm-settings";
const DATA_DIRECTORY: &str = "/var/lib/redpanda/data";
const RPC_PORT: u16 = 33145;
const CONTROLLER: &str = "CONTROLLER";

const KAFKA_API: &str = "redpanda.kafka_api";
const ADVERTISED_KAFKA_API: &str = "redpanda.advertised_kafka_api";
const RPC_SERVER: &str = "redpanda.rpc_server";
const ADVERTISED_RPC_API: &str = "redpanda.advertised_rpc_api";
const SEEDS: &str = "redpanda.seed_servers";

/// Flags with lists of addresses, their variables, and the properties that they set.
const ADDRESSES: [(&str, &str, &str); 8] = [
    ("--kafka-addr", "REDPANDA_KAFKA_ADDRESS", KAFKA_API),
    ("--advertise-kafka-addr", "REDPANDA_ADVERTISE_KAFKA_ADDRESS", ADVERTISED_KAFKA_API),
    ("--rpc-addr", "REDPANDA_RPC_ADDRESS", RPC_SERVER),
    ("--advertise-rpc-addr", "REDPANDA_ADVERTISE_RPC_ADDRESS", ADVERTISED_RPC_API),
    ("--seeds", "REDPANDA_SEEDS", SEEDS),
    ("--pandaproxy-addr", "REDPANDA_PANDAPROXY_ADDRESS", "pandaproxy.pandaproxy_api"),
    (
        "--advertise-pandaproxy-addr",
        "REDPANDA_ADVERTISE_PANDAPROXY_ADDRESS",
        "pandaproxy.advertised_pandaproxy_api",
    ),
    ("--schema-registry-addr", "REDPANDA_SCHEMA_REGISTRY_ADDRESS", schemas::API),
];

pub(super) fn has_variables(setup: &Setup<'_>) -> bool {
    setup.variable("RP_BOOTSTRAP_USER").is_some()
        || ADDRESSES.iter().any(|(_, variable, _)| setup.variable(variable).is_some())
        || [CONFIG_FILE, BOOTSTRAP_FILE].iter().any(|path| setup.host.exists(path))
}

pub(super) fn apply(setup: &mut Setup<'_>, words: &[String]) -> Result<status::StatusSettings, ConfigError> {
    let mut properties = read(setup, &flags(words)?)?;
    let kafka_api = properties.take_objects(KAFKA_API);
    secure(setup, &mut properties, &kafka_api)?;
    let kafka = open_listeners(setup, &mut properties, &kafka_api)?;
    let admin = endpoints(&properties.take_objects("redpanda.admin"), status::PORT)?.into_iter().next();

    if let Some(directory) = properties.take("redpanda.data_directory").filter(|path| path != DATA_DIRECTORY)
    {
        setup.fill("log.dirs", &directory, "data_directory");
    }
    if !properties.take_all("pandaproxy").is_empty() {
        setup.warn_unused(
            &["pandaproxy"],
            "klamm has no HTTP proxy; run confluentinc/cp-kafka-rest next to it",
        );
    }
    schemas::apply(setup, &mut properties)?;

    let mut idle: Vec<String> = Vec::new();
    for (path, value) in properties.0 {
        let own = path.strip_prefix("redpanda.");
        let name = own.unwrap_or(&path).split(['.', '[']).next().unwrap_or_default();
        let translation =
            if own.is_some() { translate_property(name, &value) } else { PropertyTranslation::Idle };
        match translation {
            PropertyTranslation::Key(key) => setup.fill(key, &kafka_value(name, &value), name),
            PropertyTranslation::Security => return Err(unsupported_security(name)),
            PropertyTranslation::Idle if idle.iter().any(|other| other == name) => {}
            PropertyTranslation::Idle => idle.push(name.to_owned()),
        }
    }
    setup.warn_unused(&idle, "klamm has no such setting");
    // Retention deletes whole segments, so Redpanda's limits rely on its smaller ones.
    if setup.key("log.segment.bytes").is_none() {
        setup.set("log.segment.bytes", "134217728");
    }

    let address =
        admin.map_or(("0.0.0.0".to_owned(), status::PORT), |endpoint| (endpoint.host, endpoint.port));
    Ok(status::StatusSettings { address, kafka })
}

fn unsupported_security(name: &str) -> ConfigError {
    ConfigError(format!(
        "klamm cannot apply Redpanda's {name}, and does not start without its protection. Remove it, and secure the \
         broker with KLAMM_TLS, KLAMM_USERS and KLAMM_ALLOW, or with Kafka's KAFKA_SSL_… and KAFKA_SASL_… variables"
    ))
}

/// Splits the command line into flags and their values.
fn flags(words: &[String]) -> Result<Vec<(String, String)>, ConfigError> {
    let mut flags: Vec<(String, String)> = Vec::new();
    for word in words {
        let is_flag = word
            .strip_prefix('-')
            .is_some_and(|rest| !rest.starts_with(|letter: char| letter.is_ascii_digit()));
        match flags.last_mut() {
            _ if is_flag => {
                let (name, value) = word.split_once(['=', ' ']).unwrap_or((word, ""));
                flags.push((if name == "-s" { "--seeds" } else { name }.to_owned(), value.to_owned()));
            }
            Some((_, value)) => *value = format!("{value} {word}").trim().to_owned(),
            None => return Err(ConfigError(format!("redpanda start: expected a flag, not {word}"))),
        }
    }
    Ok(flags)
}

/// Collects the properties from all sources, in rpk's order.
fn read(setup: &mut Setup<'_>, flags: &[(String, String)]) -> Result<Properties, ConfigError> {
    let host = setup.host;
    let values = |name: &str| -> Vec<&str> {
        flags.iter().filter(|flag| flag.0 == name).map(|flag| flag.1.as_str()).collect()
    };

    let mut properties = Properties::default();
    let named = values("--config").pop();
    // Redpanda looks for the first file next to the second.
    let beside = named.map(|path| Path::new(path).with_file_name(".bootstrap.yaml").display().to_string());
    let bootstrap = beside.as_deref().filter(|path| host.exists(path)).unwrap_or(BOOTSTRAP_FILE);
    for (path, root) in [(bootstrap, "redpanda"), (named.unwrap_or(CONFIG_FILE), "")] {
        if host.exists(path) || named == Some(path) {
            let added = properties.set_yaml(root, &host.read(path)?);
            added.map_err(|error| ConfigError(format!("{path}: {error}")))?;
        }
    }
    // It is in the file that Redpanda's image has.
    if named.is_none() && !host.exists(CONFIG_FILE) {
        properties.set_yaml(schemas::SECTION, "{}")?;
    }

    let saved = if host.exists(SETTINGS_FILE) { host.read(SETTINGS_FILE)? } else { String::new() };
    for pair in saved.lines().chain(values("--set")) {
        let (path, value) = unquoted(pair).split_once(['=', ' ']).unwrap_or((pair, ""));
        // Redpanda takes cluster properties with and without the prefix.
        let full = if path.contains('.') { path.to_owned() } else { format!("redpanda.{path}") };
        let added = properties.set_yaml(&full, unquoted(value));
        added.map_err(|error| ConfigError(format!("--set {path}: {error}")))?;
    }

    for (flag, variable, path) in ADDRESSES {
        let of_variable = setup.take_variable(variable);
        let list = Some(values(flag).join(",")).filter(|list| !list.is_empty()).or(of_variable);
        if let Some(list) = list {
            // The flag replaces the addresses, but must not remove their authentication.
            let replaced = properties.take_all(path).into_iter();
            properties.0.extend(replaced.filter(|(path, _)| path.ends_with(".authentication_method")));
            for (index, item) in items(&list.replace(['"', '\''], "")).enumerate() {
                properties
                    .0
                    .extend(fields(item).map(|(field, value)| (format!("{path}[{index}].{field}"), value)));
            }
        }
    }

    if let Some(id) = values("--node-id").pop() {
        properties.0.insert("redpanda.node_id".to_owned(), unquoted(id).to_owned());
    }

    // klamm starts as `--mode dev-container` does, and checks no hardware.
    let known_flags = ["--config", "--set", "--node-id", "--mode", "--check", "--overprovisioned"];
    let is_known = |name: &str| known_flags.contains(&name) || ADDRESSES.iter().any(|row| row.0 == name);
    let idle: Vec<&str> = flags.iter().map(|flag| flag.0.as_str()).filter(|name| !is_known(name)).collect();
    setup.warn_unused(&idle, "klamm has no such flag");
    Ok(properties)
}

/// Removes the quotes that were meant for a shell, and that Compose's list form keeps.
fn unquoted(text: &str) -> &str {
    ['\'', '"'].iter().find_map(|quote| text.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(text)
}

/// Fields of `[NAME://]HOST[:PORT][|AUTHENTICATION]`.
fn fields(item: &str) -> impl Iterator<Item = (&'static str, String)> {
    let (item, method) = item.split_once('|').unwrap_or((item, ""));
    let (name, address) = item.split_once("://").unwrap_or(("", item));
    let (host, port) = address.rsplit_once(':').filter(|_| !address.ends_with(']')).unwrap_or((address, ""));
    let all = [("name", name), ("address", host), ("port", port), ("authentication_method", method)];
    all.into_iter().filter(|(_, value)| !value.is_empty()).map(|(field, value)| (field, value.to_owned()))
}

fn endpoints(objects: &[Values], default_port: u16) -> Result<Vec<ListenerEntry>, ConfigError> {
    let endpoint = |object: &Values| {
        let field =
            |name: &str, default: &str| object.get(name).cloned().unwrap_or_else(|| default.to_owned());
        let address = format!("{}:{}", field("address", "0.0.0.0"), field("port", &default_port.to_string()));
        let (host, port) = parse_host_port(&address)?;
        Ok(ListenerEntry::new(&field("name", "PLAINTEXT"), &host, port))
    };
    objects.iter().map(endpoint).collect()
}

/// Sets the listeners and the controllers. Returns the address of the first listener.
fn open_listeners(
    setup: &mut Setup<'_>,
    properties: &mut Properties,
    kafka_api: &[Values],
) -> Result<(String, u16), ConfigError> {
    let mut open = endpoints(kafka_api, KAFKA_PORT)?;
    let mut advertised = endpoints(&properties.take_objects(ADVERTISED_KAFKA_API), KAFKA_PORT)?;
    let rpc = endpoints(&properties.take_objects(RPC_SERVER), RPC_PORT)?.pop();
    let advertised_rpc = endpoints(&properties.take_objects(ADVERTISED_RPC_API), RPC_PORT)?.pop();
    let seeds = endpoints(&properties.take_objects(SEEDS), RPC_PORT)?;

    // Other nodes can only join one that has an address for them.
    let own_rpc = advertised_rpc
        .or(rpc.clone())
        .filter(|endpoint| endpoint.host != "0.0.0.0" && !endpoint.is_loopback());
    let is_member = own_rpc.is_some() || !seeds.is_empty();
    if open.is_empty() && (is_member || !advertised.is_empty()) {
        open.push(ListenerEntry::new("PLAINTEXT", "0.0.0.0", KAFKA_PORT));
    }
    let Some(first) = open.first().cloned() else { return Ok(("0.0.0.0".to_owned(), KAFKA_PORT)) };

    if let ([_], [only]) = (&open[..], &mut advertised[..]) {
        only.name.clone_from(&first.name);
    }
    let strays = advertised.extract_if(.., |endpoint| open.iter().all(|other| other.name != endpoint.name));
    let strays: Vec<String> = strays.map(|endpoint| endpoint.to_string()).collect();
    setup.warn_unused(&strays, "--kafka-addr has no listener of that name");
    // Clients are then told the address that they used.
    advertised.retain(|endpoint| endpoint.host != "0.0.0.0");

    let is_internal = |endpoint: &&ListenerEntry| {
        !advertised.iter().any(|other| other.name == endpoint.name && other.is_loopback())
    };
    let inter_broker = open.iter().find(is_internal).unwrap_or(&first).name.clone();
    setup.fill(INTER_BROKER, &inter_broker, "--kafka-addr");

    if is_member {
        let port = rpc.map_or(RPC_PORT, |endpoint| endpoint.port);
        let own = own_rpc.unwrap_or_else(|| ListenerEntry::new("", &setup.host.name(), port));
        join(setup, &own, &seeds);
        setup.fill(CONTROLLER_NAMES, CONTROLLER, "--rpc-addr");
        open.push(ListenerEntry::new(CONTROLLER, "", port));
        advertised.push(ListenerEntry::new(CONTROLLER, &own.host, own.port));
    }

    if setup.key(LISTENERS).is_some() {
        return Err(ConfigError(
            "listeners is set next to Redpanda's addresses: remove one of them".to_owned(),
        ));
    }
    listeners::set_endpoints(setup, LISTENERS, &open);
    if !advertised.is_empty() {
        listeners::set_endpoints(setup, ADVERTISED, &advertised);
    }
    // In Redpanda a name says nothing about the protocol.
    if setup.key(MAP).is_none() {
        setup.set(
            MAP,
            &open.iter().map(|endpoint| format!("{}:PLAINTEXT", endpoint.name)).collect::<Vec<_>>().join(","),
        );
    }
    Ok((first.host, first.port))
}

/// The first seed creates the cluster, and the other nodes join it as controllers.
fn join(setup: &mut Setup<'_>, own: &ListenerEntry, seeds: &[ListenerEntry]) {
    let is_own = |seed: &ListenerEntry| {
        seed.port == own.port && (seed.host == own.host || setup.host.is_own(&seed.host))
    };
    let Some(first) = seeds.first() else { return };
    let others: Vec<&ListenerEntry> = seeds.iter().filter(|seed| !is_own(seed)).collect();
    let is_first = is_own(first);
    // A node opens this port only as a member, so the first seed has been replaced, and must not create a second cluster.
    if is_first && !others.iter().any(|seed| setup.host.is_listening(&seed.host, seed.port)) {
        return;
    }
    let others: Vec<String> = others.iter().map(|seed| host_port(&seed.host, seed.port)).collect();
    setup.fill(BOOTSTRAP, &others.join(","), "--seeds");
    setup.fill("controller.quorum.auto.join.enable", "true", "--seeds");
    setup.default_node_id = Some(if is_first { 1 } else { id_of_address(own, first) });
}

/// Derives a node's id from its address: with a random one, each new container without a volume would leave a dead voter.
/// Numbered host names count on from the first seed, which is node 1. Other addresses are hashed.
fn id_of_address(own: &ListenerEntry, first: &ListenerEntry) -> u32 {
    const FIRST_HASHED: u32 = 1_000;
    let numbered = |host: &str| {
        let stem = host.trim_end_matches(|letter: char| letter.is_ascii_digit());
        Some((stem.to_owned(), host[stem.len()..].parse::<u32>().ok()?))
    };
    let distance = numbered(&own.host)
        .zip(numbered(&first.host))
        .filter(|((stem, _), (other, _))| stem == other && own.port == first.port)
        .and_then(|((_, number), (_, start))| number.checked_sub(start));
    if let Some(distance) = distance.filter(|distance| (1..FIRST_HASHED - 1).contains(distance)) {
        return 1 + distance;
    }
    let address = host_port(&own.host, own.port);
    FIRST_HASHED + address.bytes().fold(0, |hash, byte| (hash * 257 + u32::from(byte)) % 999_983)
}

fn has_users(setup: &Setup<'_>) -> bool {
    ["KLAMM_USERS", "KLAMM_USERS_FILE"].iter().any(|name| setup.variable(name).is_some())
}

/// Translates SASL on all listeners to klamm's users, and refuses other protection.
fn secure(
    setup: &mut Setup<'_>,
    properties: &mut Properties,
    kafka_api: &[Values],
) -> Result<(), ConfigError> {
    for name in ["kafka_api_tls", "rpc_server_tls", "admin_api_tls"] {
        let objects = properties.take_objects(&format!("redpanda.{name}"));
        if objects.iter().any(|object| object.get("enabled").is_some_and(|value| value != "false")) {
            return Err(unsupported_security(name));
        }
    }

    let mut flag = |name: &str| properties.take(&format!("redpanda.{name}")).map(|value| value != "false");
    let has_sasl = flag("enable_sasl").unwrap_or(false);
    let authorizes = flag("kafka_enable_authorization");
    // The endpoints that klamm has of that API change nothing.
    flag("admin_api_require_auth");
    let mechanisms = properties.take_all("redpanda.sasl_mechanisms");
    let superusers = properties.take_all("redpanda.superusers");
    let user = setup.take_variable("RP_BOOTSTRAP_USER");

    let methods: Vec<&str> =
        kafka_api.iter().map(|api| api.get("authentication_method").map_or("none", String::as_str)).collect();
    if !has_sasl && authorizes != Some(true) && methods.iter().all(|method| *method == "none") {
        setup.warn_unused(&Vec::from_iter(user.map(|_| "RP_BOOTSTRAP_USER")), "enable_sasl is not set");
        return Ok(());
    }
    if methods.contains(&"mtls_identity")
        || !has_sasl && (methods.is_empty() || methods.iter().any(|method| *method != "sasl"))
    {
        return Err(unsupported_security("authentication for only some listeners, or by certificates"));
    }
    if mechanisms.values().any(|name| !["SCRAM", "PLAIN"].contains(&name.as_str())) {
        return Err(unsupported_security("sasl_mechanisms"));
    }

    match user
        .as_deref()
        .map(|user| user.trim_end_matches(":SCRAM-SHA-256").trim_end_matches(":SCRAM-SHA-512"))
    {
        Some(user) if user.contains(':') && !user.contains(',') => {
            let all: Vec<&str> = setup.variable("KLAMM_USERS").into_iter().chain([user]).collect();
            setup.set_variable("KLAMM_USERS", all.join(","));
        }
        None if has_users(setup) => {}
        Some(_) | None => {
            return Err(ConfigError(
                "SASL needs a first user, as klamm creates no users for anonymous clients: set \
                 RP_BOOTSTRAP_USER=NAME:PASSWORD (without commas), and add NAME to superusers"
                    .to_owned(),
            ));
        }
    }

    if authorizes.unwrap_or(has_sasl) {
        let rules = superusers.values().map(|name| format!("{name}: all"));
        let rules: Vec<String> =
            setup.variable("KLAMM_ALLOW").map(str::to_owned).into_iter().chain(rules).collect();
        if rules.is_empty() {
            return Err(ConfigError(
                "nobody could use this broker: add --set redpanda.superusers=[NAME]".to_owned(),
            ));
        }
        setup.set_variable("KLAMM_ALLOW", rules.join(";"));
    }
    Ok(())
}
