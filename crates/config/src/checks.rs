//! Checks of broker values that depend on each other, and of changes at run time (`KafkaConfig.validateValues`, and
//! `validateReconfiguration` of Kafka's `BrokerReconfigurable` classes).

use super::broker::{
    BrokerConfig, MAX_CONNECTION_CREATION_RATE, MAX_CONNECTIONS, declared_key, listener_limit,
};
use super::key::{ConfigError, ConfigType, ParsedConfigValue, parse_type};
use super::unsupported;

/// Kafka's default of `log.cleaner.dedupe.buffer.size`.
const KAFKAS_DEDUPE_BUFFER: i64 = 134_217_728;

/// Thread pools that Kafka can resize at run time. Each change may at most halve or double the size.
const THREAD_POOLS: [&str; 9] = [
    "background.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.reader.threads",
];

impl BrokerConfig {
    /// Checks values that depend on each other, as Kafka's `KafkaConfig.validateValues` does.
    pub fn check(&self) -> Result<(), ConfigError> {
        let require = |holds: bool, text: &str| {
            if holds { Ok(()) } else { Err(ConfigError(text.to_owned())) }
        };

        // Includes keys without effect and those of single listeners: a file that Kafka rejects is wrong here too.
        for (name, text) in self.layers.effective() {
            if let Some(key) = declared_key(&name) {
                key.parse(&text)?;
            }
        }
        require(
            self.layers.get("broker.id").is_none() || self.broker_id == self.node_id,
            "You must set `node.id` to the same value as `broker.id`.",
        )?;

        require(self.topic_default_ms("segment.ms") >= 1, "log.roll.ms must be greater than or equal to 1")?;
        require(
            self.topic_default_ms("segment.jitter.ms") >= 0,
            "log.roll.jitter.ms must be greater than or equal to 0",
        )?;
        let retention = self.topic_default_ms("retention.ms");
        require(
            retention >= 1 || retention == -1,
            "log.retention.ms must be unlimited (-1) or, greater than or equal to 1",
        )?;

        self.check_connections()?;
        self.check_cleaner()?;
        let queued = self.queued_max_request_bytes;
        require(
            queued <= 0 || queued >= i64::from(self.socket_request_max_bytes),
            "queued.max.request.bytes must be larger or equal to socket.request.max.bytes",
        )?;
        require(
            self.max_connections_per_ip != 0 || !self.max_connections_per_ip_overrides.trim().is_empty(),
            "max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set.",
        )?;

        self.check_cluster()?;
        self.check_groups()
    }

    /// Rejects limits that would block all connections, including that of an administrator who wants to raise them.
    fn check_connections(&self) -> Result<(), ConfigError> {
        let set = self.layers.effective();
        let limits = set.iter().filter_map(|(name, text)| {
            let own = [MAX_CONNECTIONS, MAX_CONNECTION_CREATION_RATE].into_iter().find(|key| key == name);
            Some((own.or_else(|| listener_limit(name))?, text))
        });
        for (key, text) in limits {
            if !text.trim().parse::<i32>().is_ok_and(|limit| limit > 0) {
                return Err(ConfigError(format!("Invalid {key} {text}")));
            }
        }
        let delay = i64::from(self.security()?.connection_failed_authentication_delay_ms);
        let idle = self.connections_max_idle_ms;
        if (0..=delay).contains(&idle) {
            return Err(ConfigError(format!(
                "connection.failed.authentication.delay.ms={delay} should always be less than connections.max.idle.ms={idle} to prevent failed authentication responses from timing out"
            )));
        }
        Ok(())
    }

    fn check_cleaner(&self) -> Result<(), ConfigError> {
        let threads = i64::from(self.log_cleaner_threads);
        if threads == 0 {
            return Err(ConfigError("Log cleaner threads should be at least 1".to_owned()));
        }
        // Without a value, Kafka's default limits the number of threads.
        let set = self.layers.get("log.cleaner.dedupe.buffer.size").is_some();
        let buffer = if set { self.log_cleaner_dedupe_buffer_size } else { KAFKAS_DEDUPE_BUFFER };
        if buffer / threads > 1024 * 1024 {
            return Ok(());
        }
        let text = "log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.";
        Err(ConfigError(text.to_owned()))
    }

    fn check_groups(&self) -> Result<(), ConfigError> {
        self.check_timeouts("consumer")?;
        self.check_timeouts("share")?;
        self.check_timeouts("streams")?;
        if self.group_streams_task_offset_interval_ms < self.group_streams_min_task_offset_interval_ms {
            let text = "group.streams.task.offset.interval.ms must be greater than or equal to group.streams.min.task.offset.interval.ms";
            return Err(ConfigError(text.to_owned()));
        }
        if self.group_streams_num_standby_replicas > self.group_streams_max_standby_replicas {
            let text = "group.streams.num.standby.replicas must be less than or equal to group.streams.max.standby.replicas";
            return Err(ConfigError(text.to_owned()));
        }
        if self.group_share_max_share_sessions < self.group_share_max_size {
            let text = "group.share.max.share.sessions must be greater than or equal to group.share.max.size";
            return Err(ConfigError(text.to_owned()));
        }
        for name in ["record.lock.duration.ms", "delivery.count.limit", "partition.max.record.locks"] {
            self.check_bounds("share", name)?;
        }
        let classic = self.group_coordinator_rebalance_protocols.iter().any(|name| name == "classic");
        let text = "Disabling the 'classic' protocol is not supported.";
        if classic { Ok(()) } else { Err(ConfigError(text.to_owned())) }
    }

    fn check_timeouts(&self, kind: &str) -> Result<(), ConfigError> {
        for name in ["heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms"] {
            self.check_bounds(kind, name)?;
        }

        let heartbeat = format!("group.{kind}.heartbeat.interval.ms");
        let session = format!("group.{kind}.session.timeout.ms");
        if self.number(&heartbeat) < self.number(&session) {
            return Ok(());
        }
        Err(ConfigError(format!("{heartbeat} must be less than {session}")))
    }

    /// Checks that `group.x.…` is between `group.x.min.…` and `group.x.max.…`.
    fn check_bounds(&self, kind: &str, name: &str) -> Result<(), ConfigError> {
        let min_key = format!("group.{kind}.min.{name}");
        let key = format!("group.{kind}.{name}");
        let max_key = format!("group.{kind}.max.{name}");

        if self.number(&max_key) < self.number(&min_key) {
            return Err(ConfigError(format!("{max_key} must be greater than or equal to {min_key}")));
        }
        if self.number(&key) < self.number(&min_key) {
            return Err(ConfigError(format!("{key} must be greater than or equal to {min_key}")));
        }
        if self.number(&key) > self.number(&max_key) {
            return Err(ConfigError(format!("{key} must be less than or equal to {max_key}")));
        }
        Ok(())
    }

    /// Checks whether a running broker may change to the new values.
    pub fn check_change(&self, new: &Self) -> Result<(), ConfigError> {
        let refuse = |text: String| Err(ConfigError(text));

        let effective = new.layers.effective();
        let in_listeners = effective.keys().map(String::as_str).filter(|name| !THREAD_POOLS.contains(name));
        for name in THREAD_POOLS.into_iter().chain(in_listeners) {
            let Some(pool) =
                declared_key(name).map(|key| key.name).filter(|pool| THREAD_POOLS.contains(pool))
            else {
                continue;
            };
            let (Some(old), Some(value)) = (self.number(name), new.number(name)) else { continue };

            let failed = format!("Dynamic thread count update validation failed for {pool}={value}");
            if value < old / 2 {
                return refuse(format!("{failed}, value should be at least half the current value {old}"));
            }
            if value > old * 2 {
                return refuse(format!(
                    "{failed}, value should not be greater than double the current value {old}"
                ));
            }
        }

        let old = self.log_cleaner_threads;
        let threads = new.log_cleaner_threads;
        if threads < old / 2 {
            return refuse(format!(
                "Log cleaner threads cannot be reduced to less than half the current value {old}"
            ));
        }
        if threads > old.saturating_mul(2) {
            return refuse(format!(
                "Log cleaner threads cannot be increased to more than double the current value {old}"
            ));
        }

        // Only changed values are checked, so that an existing static value does not block other changes.
        let changes = |names: &[&str]| names.iter().any(|name| self.layers.get(name) != new.layers.get(name));
        if changes(&["log.local.retention.ms", "log.retention.ms"]) {
            let retention_ms = new.topic_default_ms("retention.ms");
            check_local(
                "log.local.retention.ms",
                new.log_local_retention_ms,
                "log.retention.ms",
                retention_ms,
            )?;
        }
        if changes(&["log.local.retention.bytes", "log.retention.bytes"]) {
            let local_bytes = new.log_local_retention_bytes;
            check_local(
                "log.local.retention.bytes",
                local_bytes,
                "log.retention.bytes",
                new.log_retention_bytes,
            )?;
        }

        if changes(&["cordoned.log.dirs"]) {
            // A controller validates for another broker with its own file, which has other directories.
            let text = new.layers.get("cordoned.log.dirs").unwrap_or_default();
            if self.node_id == new.node_id || !Self::cordons_by_path(text) {
                new.check_cordon(text)?;
            }
        }
        if changes(&["metric.reporters"]) { new.check_reporters() } else { Ok(()) }
    }

    /// Rejects classes of reporters: Kafka rejects those that it does not find, and klamm has none.
    fn check_reporters(&self) -> Result<(), ConfigError> {
        let key = "metric.reporters";
        let text = self.layers.get(key).unwrap_or_default();
        let mut classes = text.split(',').map(str::trim).filter(|class| !class.is_empty());
        match classes.find(|class| *class != "org.apache.kafka.common.metrics.JmxReporter") {
            Some(class) => Err(ConfigError::value(key, class, unsupported::reason::JAVA)),
            None => Ok(()),
        }
    }

    /// True if this broker takes no new partitions: all of its directories are cordoned.
    pub fn is_cordoned(&self) -> bool {
        let is_listed = |directory: &str| self.cordoned_log_dirs.iter().any(|item| item == directory);
        let own = self.log_dirs.as_ref().or(self.log_dir.as_ref());
        is_listed("*") || own.is_some_and(|own| own.iter().all(|directory| is_listed(directory)))
    }

    /// True if a value of `cordoned.log.dirs` is a list of paths, which only their broker can check.
    pub fn cordons_by_path(text: &str) -> bool {
        !text.trim().is_empty() && text.split(',').all(|directory| directory.trim() != "*")
    }

    /// Checks a value of `cordoned.log.dirs` against the directories of this broker.
    ///
    /// # Errors
    /// Another directory, or `*` beside a directory.
    pub fn check_cordon(&self, text: &str) -> Result<(), ConfigError> {
        let key = "cordoned.log.dirs";
        let ParsedConfigValue::List(cordoned) = parse_type(key, ConfigType::List, text)? else {
            return Ok(());
        };
        if cordoned.iter().any(|directory| directory == "*") {
            let text = format!("When {key} is set to *, it must not contain other values");
            return if cordoned.len() == 1 { Ok(()) } else { Err(ConfigError(text)) };
        }
        let own = self.log_dirs.as_ref().or(self.log_dir.as_ref());
        let is_known = |directory: &&String| own.is_some_and(|own| own.contains(directory));
        let unknown: Vec<&str> =
            cordoned.iter().filter(|directory| !is_known(directory)).map(String::as_str).collect();
        if unknown.is_empty() {
            return Ok(());
        }
        let text = format!(
            "All entries in {key} must be present in log.dirs or log.dir. Missing entries : {}",
            unknown.join(", ")
        );
        Err(ConfigError(text))
    }
}

/// Checks that local retention is not larger than the total retention.
pub(crate) fn check_local(key: &str, local: i64, whole: &str, kept: i64) -> Result<(), ConfigError> {
    match local {
        -2 => Ok(()),
        _ if kept < 0 => Ok(()),
        -1 => Err(ConfigError::value(
            key,
            local,
            format!("Value must not be -1 as {whole} value is set as {kept}."),
        )),
        _ if local > kept => Err(ConfigError::value(
            key,
            local,
            format!("Value must not be more than {whole} property value: {kept}"),
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_data_directory_cordons_a_broker() {
        let cordoned = |value: &str| {
            let values = [("log.dirs", "/data"), ("cordoned.log.dirs", value)];
            let values = values.map(|(key, value)| (key.to_owned(), value.to_owned()));
            BrokerConfig::from_static(values.into()).ok().map(|config| config.is_cordoned())
        };
        assert_eq!(
            ["", "*", "/data", "/other"].map(cordoned),
            [Some(false), Some(true), Some(true), Some(false)]
        );
    }

    #[test]
    fn a_controller_leaves_the_paths_of_another_broker_to_it() {
        use crate::dynamic::{ConfigResource, validate};

        let one = |key: &str, value: &str| [(key.to_owned(), value.to_owned())].into();
        let own = BrokerConfig::from_static(one("log.dirs", "/data")).unwrap_or_default();
        let is_valid = |node_id, value| {
            let config = BrokerConfig { node_id, ..own.clone() };
            validate(&ConfigResource::Broker(Some(node_id)), &one("cordoned.log.dirs", value), &config)
                .is_ok()
        };
        let values = ["/data", "/other", "*", "*,/other"];
        assert_eq!(values.map(|value| is_valid(own.node_id, value)), [true, false, true, false]);
        assert_eq!(values.map(|value| is_valid(own.node_id + 1, value)), [true, true, true, false]);
    }
}
