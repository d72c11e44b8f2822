//! Redpanda's properties, as paths such as `redpanda.kafka_api[0].port` with their values.

use saphyr::{LoadableYamlNode as _, Scalar, Yaml};

use crate::plan::Values;
use klamm_config::ConfigError;

/// The only property whose key has another unit.
const OFFSET_RETENTION: &str = "group_offset_retention_sec";

/// Properties that have a Kafka key with the same meaning.
const KEYS: [(&str, &str); 28] = [
    ("node_id", "node.id"),
    ("rack", "broker.rack"),
    ("auto_create_topics_enabled", "auto.create.topics.enable"),
    ("default_topic_partitions", "num.partitions"),
    ("default_topic_replications", "default.replication.factor"),
    ("kafka_batch_max_bytes", "message.max.bytes"),
    ("kafka_request_max_bytes", "socket.request.max.bytes"),
    ("kafka_connections_max", "max.connections"),
    ("kafka_connections_max_per_ip", "max.connections.per.ip"),
    ("log_retention_ms", "log.retention.ms"),
    ("delete_retention_ms", "log.retention.ms"),
    ("retention_bytes", "log.retention.bytes"),
    ("log_segment_size", "log.segment.bytes"),
    ("log_segment_ms", "log.roll.ms"),
    ("tombstone_retention_ms", "log.cleaner.delete.retention.ms"),
    ("min_compaction_lag_ms", "log.cleaner.min.compaction.lag.ms"),
    ("max_compaction_lag_ms", "log.cleaner.max.compaction.lag.ms"),
    ("min_cleanable_dirty_ratio", "log.cleaner.min.cleanable.ratio"),
    ("log_compaction_interval_ms", "log.cleaner.backoff.ms"),
    ("transactional_id_expiration_ms", "transactional.id.expiration.ms"),
    (OFFSET_RETENTION, "offsets.retention.minutes"),
    ("log_cleanup_policy", "log.cleanup.policy"),
    ("log_message_timestamp_type", "log.message.timestamp.type"),
    ("group_initial_rebalance_delay", "group.initial.rebalance.delay.ms"),
    ("group_min_session_timeout_ms", "group.min.session.timeout.ms"),
    ("group_max_session_timeout_ms", "group.max.session.timeout.ms"),
    ("group_topic_partitions", "offsets.topic.num.partitions"),
    ("transaction_max_timeout_ms", "transaction.max.timeout.ms"),
];

/// Parts of the names of properties that protect a cluster.
const SECURITY_WORDS: [&str; 8] =
    ["tls", "sasl", "auth", "oidc", "kerberos", "superusers", "nodelete", "noproduce"];
/// Prefixes of the properties of connections that klamm never opens.
const OUTGOING: [&str; 2] = ["cloud_storage_", "iceberg_"];

/// Meaning of a cluster or node property in klamm.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PropertyTranslation {
    Key(&'static str),
    /// It asks for protection, so it must not be ignored.
    Security,
    Idle,
}

/// Value of a property for its Kafka key. Redpanda's `null` turns a limit off.
pub(crate) fn kafka_value(name: &str, value: &str) -> String {
    match (name, value) {
        (OFFSET_RETENTION, "null") => i32::MAX.to_string(),
        (OFFSET_RETENTION, _) => {
            value.parse::<u64>().map_or_else(|_| value.to_owned(), |seconds| seconds.div_ceil(60).to_string())
        }
        // Half of the range, so that it can be added to a timestamp.
        ("log_segment_ms" | "tombstone_retention_ms", "null") => (i64::MAX / 2).to_string(),
        ("log_retention_ms" | "delete_retention_ms" | "retention_bytes", "null") => "-1".to_owned(),
        _ => value.to_owned(),
    }
}

/// Value of a Kafka key in the unit of its property.
pub(crate) fn redpanda_value(name: &str, value: String) -> String {
    match value.parse::<u64>() {
        Ok(minutes) if name == OFFSET_RETENTION => minutes.saturating_mul(60).to_string(),
        Ok(_) | Err(_) => value,
    }
}

pub(crate) fn translate_property(name: &str, value: &str) -> PropertyTranslation {
    if let Some((_, key)) = KEYS.iter().find(|(property, _)| *property == name) {
        return PropertyTranslation::Key(key);
    }
    let is_on = !["", "false", "null", "[]"].contains(&value);
    let is_security = name
        .split('_')
        .any(|part| SECURITY_WORDS.iter().any(|word| part.ends_with(word) || part.starts_with(word)));
    let is_outgoing = OUTGOING.iter().any(|prefix| name.starts_with(prefix));
    if is_on && is_security && !is_outgoing {
        PropertyTranslation::Security
    } else {
        PropertyTranslation::Idle
    }
}

#[derive(Default)]
pub(super) struct Properties(pub Values);

/// True if `path` is `parent`, or a field or item of it.
fn is_within(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

impl Properties {
    /// Adds a YAML document below a path, and replaces what was there.
    pub fn set_yaml(&mut self, path: &str, text: &str) -> Result<(), ConfigError> {
        let documents =
            Yaml::load_from_str(text).map_err(|error| ConfigError(format!("invalid YAML: {error}")))?;
        self.take_all(path);
        documents.iter().for_each(|document| self.add(path, document));
        Ok(())
    }

    fn add(&mut self, path: &str, node: &Yaml<'_>) {
        let text = match node {
            // `schema_registry: {}` turns it on.
            Yaml::Mapping(fields) if fields.is_empty() && path == super::schemas::SECTION => String::new(),
            Yaml::Mapping(fields) => {
                for (name, field) in fields {
                    let child = format!("{path}.{}", name.as_str().unwrap_or_default());
                    self.add(child.trim_start_matches('.'), field);
                }
                return;
            }
            Yaml::Sequence(all) => {
                return all
                    .iter()
                    .enumerate()
                    .for_each(|(index, item)| self.add(&format!("{path}[{index}]"), item));
            }
            Yaml::Tagged(_, inner) => return self.add(path, inner),
            Yaml::Value(Scalar::String(text)) | Yaml::Representation(text, ..) => text.to_string(),
            Yaml::Value(Scalar::Boolean(value)) => value.to_string(),
            Yaml::Value(Scalar::Integer(value)) => value.to_string(),
            Yaml::Value(Scalar::FloatingPoint(value)) => value.to_string(),
            Yaml::Value(Scalar::Null) | Yaml::Alias(_) | Yaml::BadValue => return,
        };
        self.0.insert(path.to_owned(), text);
    }

    pub fn take(&mut self, path: &str) -> Option<String> {
        self.0.remove(path)
    }

    /// Removes the values at and below a path.
    pub fn take_all(&mut self, path: &str) -> Values {
        self.0.extract_if(.., |other, _| is_within(other, path)).collect()
    }

    /// Removes a list of objects, and returns the fields of each. A single object counts as the first item.
    pub fn take_objects(&mut self, path: &str) -> Vec<Values> {
        let mut objects = std::collections::BTreeMap::<usize, Values>::new();
        for (full, value) in self.take_all(path) {
            let rest = &full[path.len()..];
            let (index, field) =
                rest.strip_prefix('[').and_then(|rest| rest.split_once(']')).unwrap_or(("0", rest));
            let field = field.trim_start_matches('.').trim_start_matches("host.");
            objects.entry(index.parse().unwrap_or_default()).or_default().insert(field.to_owned(), value);
        }
        objects.into_values().collect()
    }
}
