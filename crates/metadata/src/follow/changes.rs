//! Logs the changes of the metadata that administrators and clients have made.

use tracing::info;

use crate::image::{ConfigValues, MetadataDelta, MetadataImage, ResourceType};
use klamm_base::info_if;
use klamm_base::types::{is_internal_topic, kafka_id};
use klamm_config::broker::declared_key;
use klamm_config::dynamic::is_state;
use klamm_config::key::ConfigKey;

pub(super) fn log(old: &MetadataImage, new: &MetadataImage, delta: &MetadataDelta) {
    for topic in delta.created(old, new) {
        info_if!(
            !is_internal_topic(&topic.name),
            topic = %topic.name,
            id = %kafka_id(topic.id),
            partitions = topic.partition_count(),
            "topic created"
        );
    }
    for topic in delta.deleted(old, new) {
        info!(topic = %topic.name, id = %kafka_id(topic.id), "topic deleted");
    }

    let none = ConfigValues::new();
    for resource in delta.configs() {
        let before = old.config(resource).map_or(&none, |values| &**values);
        let after = new.config(resource).map_or(&none, |values| &**values);
        let changes = describe(resource.kind, before, after);

        let is_topic = resource.kind == ResourceType::Topic;
        let is_deleted = is_topic && new.topics.get(&resource.name).is_none();
        let is_new_and_internal =
            is_topic && is_internal_topic(&resource.name) && old.topics.get(&resource.name).is_none();
        let is_routine = changes.is_empty() || is_deleted || is_new_and_internal;
        info_if!(!is_routine, %resource, ?changes, "configuration changed");
    }

    for (name, level) in new.features().filter(|(name, level)| old.feature(name) != *level) {
        info!(feature = name, level, "feature finalised");
    }
}

/// Names each key that differs, with its new value unless that may be a secret. klamm's own bookkeeping is left out.
fn describe(kind: ResourceType, before: &ConfigValues, after: &ConfigValues) -> Vec<String> {
    let mut changes = Vec::new();
    for (key, value) in after {
        if before.get(key) == Some(value) || is_state(key) {
            continue;
        }
        let is_secret = kind == ResourceType::Broker && declared_key(key).is_none_or(ConfigKey::is_sensitive);
        changes.push(if is_secret { format!("{key} set") } else { format!("{key}={value}") });
    }
    for key in before.keys().filter(|key| !after.contains_key(*key) && !is_state(key)) {
        changes.push(format!("{key} removed"));
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &[(&str, &str)]) -> ConfigValues {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_change_names_its_keys_and_values() {
        let before = values(&[("cleanup.policy", "compact"), ("retention.ms", "1"), ("segment.ms", "9")]);
        let after = values(&[("retention.ms", "2"), ("segment.ms", "9")]);
        assert_eq!(
            describe(ResourceType::Topic, &before, &after),
            ["retention.ms=2", "cleanup.policy removed"]
        );
    }

    #[test]
    fn internal_keys_are_left_out() {
        let before = values(&[("klamm.granted.1.a", "")]);
        let after = values(&[("klamm.granted.1.b", ""), ("log.retention.ms", "2")]);
        assert_eq!(describe(ResourceType::Broker, &before, &after), ["log.retention.ms=2"]);
    }

    #[test]
    fn passwords_and_unknown_keys_of_a_broker_have_no_value() {
        let secrets =
            ["listener.name.a.plain.sasl.jaas.config", "listener.name.a.ssl.key.password", "plugin.token"];
        let after = values(&secrets.map(|key| (key, "secret")));
        assert_eq!(
            describe(ResourceType::Broker, &values(&[]), &after),
            secrets.map(|key| format!("{key} set"))
        );

        let after = values(&[("log.retention.ms", "2")]);
        assert_eq!(describe(ResourceType::Broker, &values(&[]), &after), ["log.retention.ms=2"]);
    }
}
