//! The settings of a topic that decide which records it takes, and how long it keeps them.

use std::collections::BTreeMap;

use klamm_base::process::shell::ShellCommand;
use klamm_base::types::TimestampMs;
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;

pub const AHEAD_KEY: &str = "message.timestamp.after.max.ms";
pub const BEHIND_KEY: &str = "message.timestamp.before.max.ms";
/// The default of Apache Kafka 4.
const DEFAULT_AHEAD_MS: i64 = 3_600_000;

/// A property that is not known is false or `None`.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicSettings {
    pub is_compacted: bool,
    has_delete_policy: bool,
    /// -1 for no limit.
    pub retention_ms: Option<i64>,
    retention_bytes: Option<i64>,
    /// The time for which compaction keeps a tombstone.
    pub delete_retention_ms: Option<i64>,
    ahead_ms: Option<i64>,
    behind_ms: Option<i64>,
}

impl TopicSettings {
    /// Reading and writing a topic do not need the permission to see its settings, which then stay unknown.
    pub async fn read(cluster: &Cluster, topic: &str) -> Result<Self, Failure> {
        match configs::values(cluster, ConfigResourceKind::Topic, topic).await {
            Ok(values) => Ok(Self::parse(&values)),
            Err(failure) if failure.is_retriable() => Err(failure),
            Err(_) => Ok(Self::default()),
        }
    }

    fn parse(values: &BTreeMap<String, String>) -> Self {
        let policy = values.get("cleanup.policy").map_or("", String::as_str);
        let number = |key: &str| values.get(key)?.parse().ok();
        Self {
            is_compacted: policy.contains("compact"),
            has_delete_policy: policy.contains("delete"),
            retention_ms: number("retention.ms"),
            retention_bytes: number("retention.bytes"),
            delete_retention_ms: number("delete.retention.ms"),
            ahead_ms: number(AHEAD_KEY),
            behind_ms: number(BEHIND_KEY),
        }
    }

    /// True if neither retention nor a request can delete records.
    pub fn is_only_compacted(&self) -> bool {
        self.is_compacted && !self.has_delete_policy
    }

    pub fn has_retention(&self) -> bool {
        self.has_delete_policy && (self.retention_ms >= Some(0) || self.retention_bytes >= Some(0))
    }

    /// True if the retention time of a record with this timestamp has passed.
    pub fn is_expired(&self, timestamp_ms: TimestampMs, now_ms: TimestampMs) -> bool {
        let age_ms = now_ms.saturating_sub(timestamp_ms);
        self.has_delete_policy && self.retention_ms.is_some_and(|limit_ms| (0..age_ms).contains(&limit_ms))
    }

    /// The setting for which the broker is likely to reject this timestamp. Only its own clock decides.
    pub fn exceeded_limit(&self, timestamp_ms: TimestampMs, now_ms: TimestampMs) -> Option<&'static str> {
        if timestamp_ms.saturating_sub(now_ms) > self.ahead_ms.unwrap_or(DEFAULT_AHEAD_MS) {
            return Some(AHEAD_KEY);
        }
        (now_ms.saturating_sub(timestamp_ms) > self.behind_ms?).then_some(BEHIND_KEY)
    }
}

/// The command that changes a setting.
pub fn alter_command(topic: &str, key: &str, value: impl std::fmt::Display) -> String {
    ShellCommand::new("klamm configs --alter")
        .option("--topic", topic)
        .option("--add-config", format!("{key}={value}"))
        .to_string()
}
