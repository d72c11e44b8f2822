//! Keys of tiered storage (KIP-405): whether a node has it, and which topic configurations are valid.

use std::collections::BTreeMap;

use super::broker::declared_key;
use super::checks::check_local;
use super::{BrokerConfig, ConfigError, TopicConfig};

/// Key that `--remote` sets.
pub const URL: &str = "klamm.remote.url";
pub const ENABLE: &str = "remote.log.storage.system.enable";
pub const PLUGIN: &str = "remote.log.storage.manager.class.name";
const METADATA_PLUGIN: &str = "remote.log.metadata.manager.class.name";

pub const AIVEN: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";
pub const LOCAL_TIERED_STORAGE: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";

/// Value of a local retention that stands for the total one.
const AS_TOTAL: i64 = -2;

impl BrokerConfig {
    /// Location of tiered storage, as `--remote` sets it.
    pub fn remote_url(&self) -> Option<&str> {
        self.klamm_remote_url.as_deref().filter(|url| !url.is_empty())
    }

    /// Class of the plugin whose layout and keys apply.
    pub fn remote_plugin(&self) -> Option<&str> {
        self.remote_log_storage_manager_class_name.as_deref().filter(|class| !class.is_empty())
    }

    /// True if the keys ask for tiered storage.
    pub fn wants_tiered_storage(&self) -> bool {
        self.remote_url().is_some() || self.remote_log_storage_system_enable
    }

    /// Checks that the keys name a tiered storage that klamm has. A node that is only a controller needs no location.
    ///
    /// # Errors
    /// The reason why topics cannot be tiered.
    pub fn check_tiered_storage(&self) -> Result<(), ConfigError> {
        let refuse = |text: &str| Err(ConfigError(text.to_owned()));
        if !self.wants_tiered_storage() {
            return refuse("Start all nodes with --remote.");
        }
        if declared_key(METADATA_PLUGIN).and_then(|key| key.default)
            != self.remote_log_metadata_manager_class_name.as_deref()
        {
            return refuse(
                "klamm keeps the metadata of remote segments in a topic: remove remote.log.metadata.manager.class.name.",
            );
        }
        match (self.remote_url(), self.remote_plugin()) {
            (Some(_), None) | (None, Some(AIVEN | LOCAL_TIERED_STORAGE)) => Ok(()),
            (Some(_), Some(_)) => refuse("Set either --remote or remote.log.storage.manager.class.name."),
            (None, _) if !self.roles().broker => Ok(()),
            (None, Some(class)) => {
                refuse(&format!("klamm cannot run the Java class {class}: replace it with --remote."))
            }
            (None, None) => refuse("Set its location with --remote."),
        }
    }

    /// Returns the keys of the storage plugin, without their prefix.
    pub fn remote_storage_keys(&self) -> BTreeMap<&str, &str> {
        self.keys_after(self.remote_log_storage_manager_impl_prefix.as_deref())
    }

    /// Returns the keys for `__remote_log_metadata`, without their prefix.
    pub fn remote_metadata_keys(&self) -> BTreeMap<&str, &str> {
        self.keys_after(self.remote_log_metadata_manager_impl_prefix.as_deref())
    }

    fn keys_after(&self, prefix: Option<&str>) -> BTreeMap<&str, &str> {
        let Some(prefix) = prefix.filter(|prefix| !prefix.is_empty()) else { return BTreeMap::new() };
        let keys = self.layers.statics.iter();
        keys.filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, value.trim()))).collect()
    }
}

impl TopicConfig {
    /// `local.retention.ms`, or the total retention that it stands for. Negative means no limit.
    pub fn effective_local_retention_ms(&self) -> i64 {
        if self.local_retention_ms == AS_TOTAL { self.retention_ms } else { self.local_retention_ms }
    }

    /// `local.retention.bytes`, or the total retention that it stands for. Negative means no limit.
    pub fn effective_local_retention_bytes(&self) -> i64 {
        if self.local_retention_bytes == AS_TOTAL { self.retention_bytes } else { self.local_retention_bytes }
    }
}

fn is_true(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("true")
}

/// Checks the configuration of a topic, as Kafka's `LogConfig.validateTopicLogConfigValues` does.
pub(crate) fn check_topic(config: &TopicConfig, broker: &BrokerConfig) -> Result<(), ConfigError> {
    if !config.remote_storage_enable {
        return Ok(());
    }
    broker.check_tiered_storage().map_err(|fix| {
        ConfigError(format!(
            "remote.storage.enable cannot be true: tiered storage is disabled in this broker. {fix}"
        ))
    })?;
    if config.compacts() {
        let text = "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.";
        return Err(ConfigError(text.to_owned()));
    }

    let by_size = (config.local_retention_bytes, config.retention_bytes, config.remote_copy_lag_bytes);
    let by_time = (config.local_retention_ms, config.retention_ms, config.remote_copy_lag_ms);
    for (unit, (local, total, lag)) in [("bytes", by_size), ("ms", by_time)] {
        let local_key = format!("local.retention.{unit}");
        let total_key = format!("retention.{unit}");
        check_local(&local_key, local, &total_key, total)?;

        let local = if local == AS_TOTAL { total } else { local };
        if config.remote_log_copy_disable && local != total {
            return Err(ConfigError(format!(
                "When `remote.log.copy.disable` is set to true, the `{local_key}` and `{total_key}` must be set to \
                 the identical value because there will be no more logs copied to the remote storage."
            )));
        }
        if (0..lag).contains(&local) {
            let problem = format!("Value must not exceed {local_key} (effective value: {local})");
            return Err(ConfigError::value(&format!("remote.copy.lag.{unit}"), lag, problem));
        }
    }
    Ok(())
}

/// Checks that a change of a topic's keys disables tiered storage only with the consent to delete its records.
///
/// # Errors
/// That consent is missing.
pub fn check_change(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    let has =
        |values: &BTreeMap<String, String>, key: &str| values.get(key).is_some_and(|text| is_true(text));
    let is_disabled = has(before, "remote.storage.enable") && !has(after, "remote.storage.enable");
    if is_disabled && !has(after, "remote.log.delete.on.disable") {
        let text = "It is invalid to disable remote storage without deleting remote data. To keep the remote data \
                    read-only, set `remote.storage.enable=true,remote.log.copy.disable=true`. To delete it, set \
                    `remote.storage.enable=false,remote.log.delete.on.disable=true`.";
        return Err(ConfigError(text.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> BTreeMap<String, String> {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn broker(keys: &str) -> BrokerConfig {
        BrokerConfig::from_static(values(keys)).expect("valid keys")
    }

    #[test]
    fn tiered_topics_are_checked_as_in_kafka() {
        let broker = broker("klamm.remote.url=/tier");
        for (keys, problem) in [
            ("cleanup.policy=", ""),
            ("local.retention.bytes=1 remote.copy.lag.bytes=1", ""),
            ("remote.log.copy.disable=true retention.ms=5 local.retention.ms=5", ""),
            ("retention.ms=-1 remote.copy.lag.ms=9", ""),
            ("cleanup.policy=compact,delete", "only supports"),
            ("retention.ms=1000 local.retention.ms=2000", "more than retention.ms"),
            ("retention.bytes=1000 local.retention.bytes=-1", "must not be -1"),
            ("local.retention.ms=1000 remote.copy.lag.ms=2000", "must not exceed local.retention.ms"),
            ("remote.log.copy.disable=true local.retention.bytes=1", "identical"),
        ] {
            let config =
                TopicConfig::resolve(&values(&format!("remote.storage.enable=true {keys}")), &broker);
            let error = check_topic(&config, &broker).err().map(|error| error.0).unwrap_or_default();
            assert!(error.contains(problem) && error.is_empty() == problem.is_empty(), "{keys}: {error}");
        }
    }

    #[test]
    fn only_known_plugins_enable_tiered_storage() {
        let enabled = |keys: &str| broker(&format!("{ENABLE}=true {keys}")).check_tiered_storage().is_ok();
        assert!(enabled(&format!("{PLUGIN}={AIVEN}")) && enabled(&format!("{URL}=/tier")));
        assert!(!enabled("") && !enabled(&format!("{PLUGIN}=com.example.Tier")));
        assert!(!enabled(&format!("{PLUGIN}={AIVEN} {URL}=/tier")));
        assert!(!enabled(&format!("{URL}=/tier {METADATA_PLUGIN}=com.example.Metadata")));
        assert!(broker(&format!("{PLUGIN}={AIVEN}")).check_tiered_storage().is_err());
    }

    #[test]
    fn disabling_needs_the_consent_to_delete() {
        let change = |after| check_change(&values("remote.storage.enable=TRUE"), &values(after)).is_ok();
        assert!(!change("") && !change("remote.storage.enable=false"));
        assert!(change("remote.storage.enable=true") && change("remote.log.delete.on.disable=true"));
    }
}
