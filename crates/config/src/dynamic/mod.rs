//! Configuration changes at run time: pure functions from the current values of a resource and the requested
//! changes to its new values (Kafka's `ConfigurationControlManager`, `ControllerConfigurationValidator` and
//! `DynamicBrokerConfig`).

use std::collections::{BTreeMap, BTreeSet};

use super::broker::{BrokerConfig, declared_key};
use super::group::{CLIENT_METRICS_KEYS, ClientMetricsConfig, GROUP_KEYS, GroupConfig, client_pattern};
use super::key::{ConfigType, UpdateMode, find, parse_type};
use super::security::{AUTHORIZER_KEYS, SECURITY_KEYS};
use super::topic::{TOPIC_KEYS, TopicConfig};
use super::unsupported;
use klamm_base::error::{ApiError, ErrorCode};

/// Maximum length of a value in a metadata record.
const VALUE_BYTES_MAX: usize = 32_767;

/// Internal key beside the cluster-wide `min.insync.replicas`. It has the last value that came from a configuration
/// file, which distinguishes an administrator's value from one that follows the files. It is not shown to clients.
pub const MIN_ISR_OF_FILES: &str = "klamm.min.insync.replicas.of.files";

/// Prefix of the internal cluster-wide keys that record which node's options name a user or an ACL. They are not shown
/// to clients.
pub const GRANTED: &str = "klamm.granted.";

/// Prefix of the internal cluster-wide keys with the TLS, logins and ACLs that each node has had.
pub const PROTECTION: &str = "klamm.protection.";

/// Internal cluster-wide key with the replication factor to which internal topics have grown.
pub const INTERNAL_REPLICAS: &str = "klamm.internal.replicas";

/// Internal cluster-wide key with the time of the newest complete backup, in milliseconds.
pub const LAST_BACKUP: &str = "klamm.backup.timestamp.ms";

/// Internal cluster-wide key with the time at which a backup was first attempted, in milliseconds.
pub const FIRST_BACKUP_ATTEMPT: &str = "klamm.backup.first.attempt.ms";

/// Internal cluster-wide key with the time at which `klamm backup` last found damage in its location, in milliseconds.
pub const BACKUP_DAMAGE: &str = "klamm.backup.damage.ms";

/// Internal cluster-wide key with the restores from which the cluster descends.
pub const LINEAGE: &str = "klamm.backup.lineage";

/// Internal cluster-wide key with the partitions and times of recent unclean elections.
pub const UNCLEAN_ELECTIONS: &str = "klamm.unclean.elections";

/// Prefix of the internal keys that repeat a cluster-wide default which a restore took from the original's files. Such a
/// default yields to a node's own file.
pub const RESTORED: &str = "klamm.restored.";

/// Broker key with the topics from which retention deletes nothing.
pub const RETENTION_HOLD: &str = "klamm.retention.hold.topics";

/// Command that removes a restore's [`RETENTION_HOLD`].
pub const RELEASE_RETENTION: &str = "klamm configs --alter --entity-type brokers --entity-default --delete-config klamm.retention.hold.topics";

/// True if a cluster-wide value is still the one that a restore has stored.
pub fn is_restored(cluster: &BTreeMap<String, String>, name: &str) -> bool {
    cluster.get(&format!("{RESTORED}{name}")).is_some_and(|value| cluster.get(name) == Some(value))
}

/// True for the cluster-wide keys that are state and not configuration. They are not shown to clients.
pub fn is_state(name: &str) -> bool {
    name.starts_with(GRANTED)
        || name.starts_with(PROTECTION)
        || name.starts_with(RESTORED)
        || [LAST_BACKUP, FIRST_BACKUP_ATTEMPT, BACKUP_DAMAGE, LINEAGE, UNCLEAN_ELECTIONS, INTERNAL_REPLICAS]
            .contains(&name)
}

/// Keys of keystores and truststores, which change only for one listener (`SslConfigs.RECONFIGURABLE_CONFIGS`).
const STORE_KEYS: [&str; 10] = [
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];
/// Other TLS keys that klamm applies to running listeners. Kafka stores them for listeners that are added later.
const TLS_POLICY_KEYS: [&str; 4] = [
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
];

/// Resource that can be configured.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigResource {
    Topic(String),
    /// One broker, or all of them if `None`.
    Broker(Option<i32>),
    ClientMetrics(String),
    Group(String),
}

/// Change of a key (`AlterConfigOp.OpType`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigOp {
    Set(String),
    /// Resets the key to its default.
    Delete,
    /// Adds the items of a comma-separated list.
    Append(String),
    /// Removes the items of a comma-separated list.
    Subtract(String),
}

/// Reads the operations of a resource in IncrementalAlterConfigs: name, operation, value.
///
/// # Errors
/// INVALID_REQUEST for a duplicate key, a missing value, or an unknown operation.
pub fn read_ops(
    configs: impl IntoIterator<Item = (String, i8, Option<String>)>,
) -> Result<Vec<(String, ConfigOp)>, ApiError> {
    let mut seen = BTreeSet::new();
    let mut missing = Vec::new();
    let mut ops = Vec::new();
    for (name, operation, value) in configs {
        if !seen.insert(name.clone()) {
            return Err(invalid_request("Error due to duplicate config keys"));
        }
        let op = match (operation, value) {
            (1, _) => ConfigOp::Delete,
            (_, None) => {
                missing.push(name);
                continue;
            }
            (0, Some(value)) => ConfigOp::Set(value),
            (2, Some(value)) => ConfigOp::Append(value),
            (3, Some(value)) => ConfigOp::Subtract(value),
            (other, Some(_)) => return Err(invalid_request(format!("Unknown operations type {other}"))),
        };
        ops.push((name, op));
    }
    if missing.is_empty() {
        return Ok(ops);
    }
    Err(invalid_request(format!("Null value not supported for : {}", missing.join(", "))))
}

/// Applies single changes (IncrementalAlterConfigs) to the values of a resource.
///
/// # Errors
/// INVALID_CONFIG or INVALID_REQUEST; then nothing changes.
pub fn incremental(
    resource: &ConfigResource,
    current: &BTreeMap<String, String>,
    ops: &[(String, ConfigOp)],
    broker: &BrokerConfig,
) -> Result<BTreeMap<String, String>, ApiError> {
    let mut new = current.clone();
    for (name, op) in ops {
        let value = match op {
            ConfigOp::Set(value) => Some(value.clone()),
            ConfigOp::Delete => None,
            ConfigOp::Append(items) => {
                let mut list = list_to_change(resource, current, name, "APPEND")?;
                // Java's `split` drops empty items at the end.
                for item in items.trim_end_matches(',').split(',') {
                    if !list.iter().any(|existing| existing == item) {
                        list.push(item.to_owned());
                    }
                }
                Some(list.join(","))
            }
            ConfigOp::Subtract(items) => {
                let mut list = list_to_change(resource, current, name, "SUBTRACT")?;
                for item in items.split(',') {
                    if let Some(index) = list.iter().position(|existing| existing == item) {
                        list.remove(index);
                    }
                }
                Some(list.join(","))
            }
        };

        match value {
            Some(value) => new.insert(name.clone(), value),
            None => new.remove(name),
        };
    }

    // Kafka checks the changed keys before the complete configuration.
    let changed_keys = ops.iter().filter(|(name, _)| new.contains_key(name)).map(|(name, _)| name.as_str());
    check_sizes(changed_keys, &new)?;

    match resource {
        // A stored value that became invalid must not block other changes.
        ConfigResource::Broker(id) => {
            let applied = if id.is_some() { &broker.layers.broker } else { &broker.layers.cluster };
            let mut checked = new.clone();
            checked.retain(|name, _| {
                applied.contains_key(name) || ops.iter().any(|(changed, _)| changed == name)
            });
            validate(resource, &checked, broker)?;
        }
        ConfigResource::Topic(_) | ConfigResource::ClientMetrics(_) | ConfigResource::Group(_) => {
            validate(resource, &new, broker)?;
        }
    }
    Ok(new)
}

/// Checks a complete set of values for a resource (AlterConfigs), or for a new topic.
///
/// # Errors
/// INVALID_CONFIG or INVALID_REQUEST.
pub fn validate(
    resource: &ConfigResource,
    values: &BTreeMap<String, String>,
    broker: &BrokerConfig,
) -> Result<(), ApiError> {
    check_sizes(values.keys().map(String::as_str), values)?;
    match resource {
        ConfigResource::Topic(name) if name.is_empty() => {
            Err(invalid_request("Default topic resources are not allowed."))
        }
        ConfigResource::Topic(_) => validate_topic(values, broker),
        ConfigResource::Broker(id) => validate_broker(*id, values, broker),
        ConfigResource::ClientMetrics(name) if name.is_empty() => {
            Err(invalid_request("Subscription name can't be empty"))
        }
        ConfigResource::ClientMetrics(_) => validate_client_metrics(values),
        ConfigResource::Group(name) if name.is_empty() => {
            Err(invalid_request("Default group resources are not allowed."))
        }
        ConfigResource::Group(_) => validate_group(values, broker),
    }
}

fn check_sizes<'a>(
    names: impl Iterator<Item = &'a str>,
    values: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let mut names = names;
    let long = names.find(|name| values.get(*name).is_some_and(|value| value.len() > VALUE_BYTES_MAX));
    match long {
        None => Ok(()),
        Some(name) => {
            Err(invalid_config(format!("The value of {name} is longer than {VALUE_BYTES_MAX} bytes.")))
        }
    }
}

/// Returns the items of a list before APPEND or SUBTRACT; those of the default if it is not set.
fn list_to_change(
    resource: &ConfigResource,
    current: &BTreeMap<String, String>,
    name: &str,
    operation: &str,
) -> Result<Vec<String>, ApiError> {
    let known = match resource {
        ConfigResource::Topic(_) => find(TOPIC_KEYS, name).map(|key| (key.kind, key.default)),
        ConfigResource::Group(_) => find(GROUP_KEYS, name).map(|key| (key.kind, key.default)),
        ConfigResource::ClientMetrics(_) => {
            find(CLIENT_METRICS_KEYS, name).map(|key| (key.kind, key.default))
        }
        ConfigResource::Broker(_) => declared_key(name).map(|key| (key.kind, key.default)),
    };
    match known {
        Some((ConfigType::List, default)) => {
            let text = current.get(name).map(String::as_str).or(default).unwrap_or_default();
            Ok(text.split(',').filter(|item| !item.is_empty()).map(str::to_owned).collect())
        }
        _ => Err(invalid_config(match (resource, known) {
            (ConfigResource::Broker(_), None) => format!("Unknown config name: {name}"),
            (ConfigResource::Broker(_), Some(_)) => {
                let operation = operation.to_lowercase();
                format!("Config value {operation} is not allowed for config key: {name}")
            }
            _ => format!("Can't {operation} to key {name} because its type is not LIST."),
        })),
    }
}

fn validate_topic(values: &BTreeMap<String, String>, broker: &BrokerConfig) -> Result<(), ApiError> {
    if let Some(name) = values.keys().find(|name| find(TOPIC_KEYS, name).is_none()) {
        return Err(invalid_config(format!("Unknown topic config name: {name}")));
    }
    let config = TopicConfig::try_resolve(values, broker).map_err(|error| invalid_config(error.0))?;
    super::schemas::check(values).map_err(|error| invalid_config(error.0))?;

    let min_lag = config.min_compaction_lag_ms;
    let max_lag = config.max_compaction_lag_ms;
    if min_lag > max_lag {
        return Err(invalid_config(format!(
            "conflict topic config setting min.compaction.lag.ms ({min_lag}) > max.compaction.lag.ms ({max_lag})"
        )));
    }
    super::remote::check_topic(&config, broker).map_err(|error| invalid_config(error.0))
}

fn validate_group(values: &BTreeMap<String, String>, broker: &BrokerConfig) -> Result<(), ApiError> {
    if let Some(name) = values.keys().find(|name| find(GROUP_KEYS, name).is_none()) {
        return Err(invalid_config(format!("Unknown group config name: {name}")));
    }
    GroupConfig::resolve(values, broker).map(|_| ()).map_err(|error| invalid_config(error.0))
}

fn validate_client_metrics(values: &BTreeMap<String, String>) -> Result<(), ApiError> {
    for (name, text) in values {
        let Some(key) = find(CLIENT_METRICS_KEYS, name) else {
            return Err(invalid_request(format!("Unknown client metrics configuration: {name}")));
        };
        parse_type(key.name, key.kind, text).map_err(|error| invalid_config(error.0))?;
    }
    let interval = values.get("interval.ms").and_then(|text| text.trim().parse::<i32>().ok());
    if let Some(interval_ms) = interval.filter(|interval_ms| !(100..=3_600_000).contains(interval_ms)) {
        return Err(invalid_request(format!(
            "Invalid value {interval_ms} for interval.ms, interval must be between 100 and 3600000 (1 hour)"
        )));
    }
    let config = ClientMetricsConfig::resolve(values).map_err(|error| invalid_config(error.0))?;
    let wrong = config.matching.iter().find(|pattern| client_pattern(pattern).is_none());
    match wrong {
        None => Ok(()),
        Some(pattern) => Err(invalid_config(format!("Illegal client matching pattern: {pattern}"))),
    }
}

fn validate_broker(
    id: Option<i32>,
    values: &BTreeMap<String, String>,
    broker: &BrokerConfig,
) -> Result<(), ApiError> {
    if let Some(id) = id
        && id != broker.node_id
    {
        let expected = broker.node_id;
        return Err(invalid_request(format!("Unexpected broker id, expected {expected}, but received {id}")));
    }

    let names_with = |predicate: &dyn Fn(&str) -> bool| {
        let names: Vec<&str> = values.keys().map(String::as_str).filter(|name| predicate(name)).collect();
        Some(names.join(", ")).filter(|names| !names.is_empty())
    };
    if let Some(names) = names_with(&|name| scope(name) == Some(UpdateMode::ReadOnly)) {
        return Err(invalid_request(format!("Cannot update these configs dynamically: [{names}]")));
    }

    // Values that an earlier version has stored must not block other changes.
    let applied = if id.is_some() { &broker.layers.broker } else { &broker.layers.cluster };
    let is_new = |name: &str| values.get(name) != applied.get(name);
    if let Some(names) = names_with(&|name| is_new(name) && STORE_KEYS.contains(&name)) {
        return Err(invalid_request(format!(
            "These security configs can be dynamically updated only per-listener using the listener prefix: [{names}]"
        )));
    }

    // A stored value that is not applied would feign a protection.
    let is_refused = |name: &str| is_read_at_startup(name) && why_ignored(name).is_none();
    if let Some(names) = names_with(&|name| is_new(name) && is_refused(name)) {
        return Err(invalid_request(format!(
            "Configs cannot be updated dynamically for existing listeners, set them in the broker's file and restart it: [{names}]"
        )));
    }

    for (name, text) in values {
        // Kafka stores unknown keys, as plug-ins may read them, and so does klamm.
        if let Some(key) = declared_key(name) {
            key.parse(text).map_err(|error| invalid_request(error.0))?;
        }
    }
    if id.is_none()
        && let Some(names) = names_with(&|name| scope(name) == Some(UpdateMode::PerBroker))
    {
        return Err(invalid_request(format!(
            "Cannot update these configs at default cluster level, broker id must be specified: [{names}]"
        )));
    }

    let new = match id {
        Some(_) => broker.with_dynamic(&broker.layers.cluster, values),
        None => broker.with_dynamic(values, &broker.layers.broker),
    };
    new.and_then(|new| broker.check_change(&new)).map_err(|error| invalid_request(error.0))
}

/// Key without the prefix of a listener.
fn in_listener(name: &str) -> &str {
    name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.')).map_or(name, |(_, key)| key)
}

/// The keys that a name may set: without the prefix of a listener, and also without that of a mechanism.
fn unprefixed(name: &str) -> impl Iterator<Item = &str> {
    let key = in_listener(name);
    let of_mechanism = key.split_once('.').filter(|_| key != name).map(|(_, key)| key);
    [key].into_iter().chain(of_mechanism)
}

/// True for a key about TLS, SASL, principals or the authorizer, also with the prefix of a listener and a mechanism.
pub fn is_security(name: &str) -> bool {
    unprefixed(name).any(|key| {
        key.starts_with("ssl.")
            || key.starts_with("sasl.")
            || AUTHORIZER_KEYS.contains(&key)
            || SECURITY_KEYS.iter().chain(unsupported::refused()).any(|declared| declared.name == key)
    })
}

/// True for the security keys that a running node applies. All others are read at startup.
pub fn is_dynamic_tls(name: &str) -> bool {
    STORE_KEYS.iter().chain(&TLS_POLICY_KEYS).any(|key| *key == in_listener(name))
}

/// True for the security keys whose dynamic values are never applied, whatever their update mode in Kafka.
pub fn is_read_at_startup(name: &str) -> bool {
    is_security(name) && !is_dynamic_tls(name)
}

/// For a security key that protects nothing, the reason why its dynamic value has no effect. Such a value is stored, as
/// in Kafka.
pub fn why_ignored(name: &str) -> Option<&'static str> {
    unprefixed(name).find_map(|key| {
        if key.starts_with("sasl.login.refresh.") && find(SECURITY_KEYS, key).is_some() {
            return Some("klamm reads it from the broker's file at startup");
        }
        find(unsupported::without_effect(), key).filter(|key| is_security(key.name))?.idle
    })
}

/// Update mode of a broker key; `None` for an unknown key.
fn scope(name: &str) -> Option<UpdateMode> {
    declared_key(name).map(|key| key.scope)
}

fn invalid_config(text: impl Into<String>) -> ApiError {
    ApiError::with(ErrorCode::InvalidConfig, text)
}

fn invalid_request(text: impl Into<String>) -> ApiError {
    ApiError::with(ErrorCode::InvalidRequest, text)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
