//! Configuration keys of a topic and their defaults.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Layers;
use super::broker::{BROKER_KEYS, BrokerConfig, COMPRESSION_TYPES, TIMESTAMP_TYPES, check_gzip_level};
use super::key::{ConfigError, ParsedConfigValue, config_keys, find};
use super::schemas::{STRATEGIES, check_context, check_strategy};
use super::unsupported::reason;

config_keys! {
    /// Configuration of a topic (Kafka's `LogConfig`).
    pub struct TopicConfig, table TOPIC_KEYS;

    "cleanup.policy" cleanup_policy: Vec<String> = "delete", Resource, ListOf(&["compact", "delete"]), "Cleanup policy: delete, compact, or both.";
    "compression.gzip.level" compression_gzip_level: i32 = "-1", Resource, Checked(check_gzip_level, "[1,...,9] or -1"), "Compression level for gzip.";
    "compression.lz4.level" compression_lz4_level: i32 = "9", Resource, Between(1, 17), "Compression level for lz4." idle reason::LZ4_LEVELS;
    "compression.type" compression_type: String = "producer", Resource, OneOf(COMPRESSION_TYPES), "Compression of stored batches; `producer` keeps the producer's codec.";
    "compression.zstd.level" compression_zstd_level: i32 = "3", Resource, Between(-131_072, 22), "Compression level for zstd.";
    "delete.retention.ms" delete_retention_ms: i64 = "86400000", Resource, AtLeast(0), "Time in milliseconds for which tombstones are kept after compaction.";
    "errors.deadletterqueue.group.enable" errors_deadletterqueue_group_enable: bool = "false", Resource, Any, "Lets share groups use the topic as dead-letter queue.";
    "file.delete.delay.ms" file_delete_delay_ms: i64 = "60000", Resource, AtLeast(0), "Delay in milliseconds before the file of a deleted segment is removed." idle reason::SEGMENTS;
    "flush.messages" flush_messages: i64 = "9223372036854775807", Resource, AtLeast(1), "Number of records after which the log is fsynced; with 1, a write is acknowledged only after the fsync.";
    "flush.ms" flush_ms: i64 = "9223372036854775807", Resource, AtLeast(0), "Maximum time in milliseconds until a record is fsynced; one fsync covers all partitions.";
    "follower.replication.throttled.replicas" follower_replication_throttled_replicas: Vec<String> = "", Resource, Checked(check_throttled, THROTTLED), "Replicas whose replication is throttled on the follower.";
    "index.interval.bytes" index_interval_bytes: i32 = "4096", Resource, AtLeast(0), "Bytes between two entries of an index." idle reason::SEGMENTS;
    "internal.segment.bytes" internal_segment_bytes: Option<i32> = null, Resource, AtLeast(1), "Segment size for tests, which may be smaller than segment.bytes allows and takes precedence over it.";
    "leader.replication.throttled.replicas" leader_replication_throttled_replicas: Vec<String> = "", Resource, Checked(check_throttled, THROTTLED), "Replicas whose replication is throttled on the leader.";
    "local.retention.bytes" local_retention_bytes: i64 = "-2", Resource, AtLeast(-2), "Bytes per partition that stay on the broker after their copy to tiered storage; -2 means the total retention.";
    "local.retention.ms" local_retention_ms: i64 = "-2", Resource, AtLeast(-2), "Time in milliseconds for which records stay on the broker after their copy to tiered storage; -2 means the total retention.";
    "max.compaction.lag.ms" max_compaction_lag_ms: i64 = "9223372036854775807", Resource, AtLeast(1), "Maximum age in milliseconds at which a record must be compacted.";
    "max.decompressed.message.bytes" max_decompressed_message_bytes: i32 = "2147483639", Resource, Between(1, 2_147_483_639), "Maximum size in bytes of a record in a compressed batch, after decompression.";
    "max.message.bytes" max_message_bytes: i32 = "1048588", Resource, AtLeast(0), "Maximum size of a record batch in bytes.";
    "message.timestamp.after.max.ms" message_timestamp_after_max_ms: i64 = "3600000", Resource, AtLeast(0), "Maximum time in milliseconds by which a record's timestamp may be after the broker's time.";
    "message.timestamp.before.max.ms" message_timestamp_before_max_ms: i64 = "9223372036854775807", Resource, AtLeast(0), "Maximum time in milliseconds by which a record's timestamp may be before the broker's time.";
    "message.timestamp.type" message_timestamp_type: String = "CreateTime", Resource, OneOf(TIMESTAMP_TYPES), "Timestamp type: CreateTime is set by the producer, LogAppendTime by the broker.";
    "min.cleanable.dirty.ratio" min_cleanable_dirty_ratio: f64 = "0.5", Resource, Between(0, 1), "Minimum dirty ratio (uncompacted fraction) at which a log is compacted.";
    "min.compaction.lag.ms" min_compaction_lag_ms: i64 = "0", Resource, AtLeast(0), "Minimum age in milliseconds at which a record may be compacted.";
    "min.insync.replicas" min_insync_replicas: i32 = "1", Resource, AtLeast(1), "Minimum number of in-sync replicas for a write with acks=all.";
    "preallocate" preallocate: bool = "false", Resource, Any, "Preallocates segment files." idle reason::SEGMENTS;
    "remote.copy.lag.bytes" remote_copy_lag_bytes: i64 = "-1", Resource, AtLeast(-1), "Bytes of newer records after which a segment is copied to tiered storage, unless remote.copy.lag.ms passes first; -1 means the local retention.";
    "remote.copy.lag.ms" remote_copy_lag_ms: i64 = "0", Resource, AtLeast(-1), "Age in milliseconds at which a closed segment is copied to tiered storage; -1 means the local retention.";
    "remote.log.copy.disable" remote_log_copy_disable: bool = "false", Resource, Any, "Stops copying to tiered storage; its records stay readable.";
    "remote.log.delete.on.disable" remote_log_delete_on_disable: bool = "false", Resource, Any, "Allows remote.storage.enable=false, which deletes the records in tiered storage.";
    "remote.storage.enable" remote_storage_enable: bool = "false", Resource, Any, "Copies closed segments to tiered storage, so that the brokers need to keep only recent records.";
    "retention.bytes" retention_bytes: i64 = "-1", Resource, Any, "Maximum bytes of a partition's log; -1 means no limit.";
    "retention.ms" retention_ms: i64 = "604800000", Resource, AtLeast(-1), "Retention time in milliseconds; -1 means no limit.";
    "segment.bytes" segment_bytes: i32 = "1073741824", Resource, AtLeast(1_048_576), "Size of a log segment in bytes. Retention deletes whole segments, and a batch must fit into one.";
    "segment.index.bytes" segment_index_bytes: i32 = "10485760", Resource, AtLeast(4), "Maximum size of an index file in bytes." idle reason::SEGMENTS;
    "segment.jitter.ms" segment_jitter_ms: i64 = "0", Resource, AtLeast(0), "Maximum jitter in milliseconds that is subtracted from segment.ms.";
    "segment.ms" segment_ms: i64 = "604800000", Resource, AtLeast(1), "Time in milliseconds after which a new log segment is rolled.";
    "unclean.leader.election.enable" unclean_leader_election_enable: bool = "false", Resource, Any, "Allows a replica outside the ISR to become leader, which loses the records that it lacks.";
    "confluent.key.schema.validation" confluent_key_schema_validation: bool = "false", Resource, Any, "Rejects records whose key lacks the id of a schema of its subject.";
    "confluent.key.subject.name.strategy" confluent_key_subject_name_strategy: String = "TopicNameStrategy", Resource, Checked(check_strategy, STRATEGIES), "How schema validation names the subject of a key.";
    "confluent.schema.validation.context.name" confluent_schema_validation_context_name: String = "default", Resource, Checked(check_context, "a context name"), "Registry context in which schema validation looks up subjects.";
    "confluent.value.schema.validation" confluent_value_schema_validation: bool = "false", Resource, Any, "Rejects records whose value lacks the id of a schema of its subject.";
    "confluent.value.subject.name.strategy" confluent_value_subject_name_strategy: String = "TopicNameStrategy", Resource, Checked(check_strategy, STRATEGIES), "How schema validation names the subject of a value.";
    "klamm.key.schema.payload.validation" klamm_key_schema_payload_validation: bool = "false", Resource, Any, "Like confluent.key.schema.validation, and also decodes the key with its schema.";
    "klamm.restore.source" klamm_restore_source: String = "", Resource, Any, "Backup and topic from which `klamm restore --topic` is filling the topic. While it is set, other producers are refused, and nothing expires or is compacted.";
    "klamm.value.schema.payload.validation" klamm_value_schema_payload_validation: bool = "false", Resource, Any, "Like confluent.value.schema.validation, and also decodes the value with its schema.";
    "redpanda.key.schema.id.validation" redpanda_key_schema_id_validation: bool = "false", Resource, Any, "Synonym of confluent.key.schema.validation.";
    "redpanda.key.subject.name.strategy" redpanda_key_subject_name_strategy: String = "TopicNameStrategy", Resource, Checked(check_strategy, STRATEGIES), "Synonym of confluent.key.subject.name.strategy.";
    "redpanda.value.schema.id.validation" redpanda_value_schema_id_validation: bool = "false", Resource, Any, "Synonym of confluent.value.schema.validation.";
    "redpanda.value.subject.name.strategy" redpanda_value_subject_name_strategy: String = "TopicNameStrategy", Resource, Checked(check_strategy, STRATEGIES), "Synonym of confluent.value.subject.name.strategy.";
}

/// Key that marks a topic whose restore is unfinished.
pub const RESTORE_SOURCE: &str = "klamm.restore.source";

/// True if these overrides of a topic have a [`RESTORE_SOURCE`].
pub fn is_restoring(overrides: &BTreeMap<String, String>) -> bool {
    overrides.get(RESTORE_SOURCE).is_some_and(|source| !source.is_empty())
}

const THROTTLED: &str = "[partitionId]:[brokerId],[partitionId]:[brokerId],...";

fn check_throttled(value: &ParsedConfigValue) -> Result<(), String> {
    let ParsedConfigValue::List(items) = value else { return Ok(()) };
    let number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let pair = |item: &String| {
        item.is_empty()
            || item.split_once(':').is_some_and(|(partition, broker)| number(partition) && number(broker))
    };
    if items.iter().all(pair) || items.concat() == "*" {
        return Ok(());
    }
    Err(format!("expected the literal '*' or a list of replicas in the format {THROTTLED}"))
}

/// Conversion of a broker value to the unit of the topic key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conversion {
    Same,
    Minutes,
    Hours,
}

impl Conversion {
    fn apply(self, text: &str) -> String {
        let factor = match self {
            Self::Same => return text.trim().to_owned(),
            Self::Minutes => 60_000,
            Self::Hours => 3_600_000,
        };
        text.trim().parse::<i64>().map_or_else(|_| text.to_owned(), |number| (number * factor).to_string())
    }
}

/// Returns the broker keys that are the default of a topic key, in order of precedence (Kafka's
/// `ServerTopicConfigSynonyms`).
pub fn broker_synonyms(name: &str) -> &'static [(&'static str, Conversion)] {
    use Conversion::{Hours, Minutes, Same};
    match name {
        "segment.bytes" => &[("log.segment.bytes", Same)],
        "segment.ms" => &[("log.roll.ms", Same), ("log.roll.hours", Hours)],
        "segment.jitter.ms" => &[("log.roll.jitter.ms", Same), ("log.roll.jitter.hours", Hours)],
        "segment.index.bytes" => &[("log.index.size.max.bytes", Same)],
        "flush.messages" => &[("log.flush.interval.messages", Same)],
        "flush.ms" => &[("log.flush.interval.ms", Same), ("log.flush.scheduler.interval.ms", Same)],
        "retention.bytes" => &[("log.retention.bytes", Same)],
        "retention.ms" => {
            &[("log.retention.ms", Same), ("log.retention.minutes", Minutes), ("log.retention.hours", Hours)]
        }
        "max.message.bytes" => &[("message.max.bytes", Same)],
        "max.decompressed.message.bytes" => &[("max.decompressed.message.bytes", Same)],
        "remote.copy.lag.ms" => &[("log.remote.copy.lag.ms", Same)],
        "remote.copy.lag.bytes" => &[("log.remote.copy.lag.bytes", Same)],
        "index.interval.bytes" => &[("log.index.interval.bytes", Same)],
        "delete.retention.ms" => &[("log.cleaner.delete.retention.ms", Same)],
        "min.compaction.lag.ms" => &[("log.cleaner.min.compaction.lag.ms", Same)],
        "max.compaction.lag.ms" => &[("log.cleaner.max.compaction.lag.ms", Same)],
        "file.delete.delay.ms" => &[("log.segment.delete.delay.ms", Same)],
        "min.cleanable.dirty.ratio" => &[("log.cleaner.min.cleanable.ratio", Same)],
        "cleanup.policy" => &[("log.cleanup.policy", Same)],
        "unclean.leader.election.enable" => &[("unclean.leader.election.enable", Same)],
        "min.insync.replicas" => &[("min.insync.replicas", Same)],
        "compression.type" => &[("compression.type", Same)],
        "compression.gzip.level" => &[("compression.gzip.level", Same)],
        "compression.lz4.level" => &[("compression.lz4.level", Same)],
        "compression.zstd.level" => &[("compression.zstd.level", Same)],
        "preallocate" => &[("log.preallocate", Same)],
        "message.timestamp.type" => &[("log.message.timestamp.type", Same)],
        "message.timestamp.before.max.ms" => &[("log.message.timestamp.before.max.ms", Same)],
        "message.timestamp.after.max.ms" => &[("log.message.timestamp.after.max.ms", Same)],
        "local.retention.ms" => &[("log.local.retention.ms", Same)],
        "local.retention.bytes" => &[("log.local.retention.bytes", Same)],
        _ => &[],
    }
}

impl BrokerConfig {
    /// Default that topics get from this broker; `None` for topic keys without a broker key.
    pub fn topic_default(&self, name: &str) -> Option<String> {
        let synonyms = broker_synonyms(name);
        let set = synonyms
            .iter()
            .find_map(|(broker_name, conversion)| Some(conversion.apply(self.layers.get(broker_name)?)));
        let text = set.or_else(|| {
            synonyms.iter().find_map(|(broker_name, conversion)| {
                Some(conversion.apply(find(BROKER_KEYS, broker_name)?.default?))
            })
        })?;
        // In Kafka, every negative retention means "unlimited".
        let unlimited = name == "retention.ms" && text.starts_with('-');
        Some(if unlimited { "-1".to_owned() } else { text })
    }
}

impl TopicConfig {
    /// Configuration of a topic with these overrides. Invalid overrides are ignored. They were checked when they
    /// were set (see [`super::dynamic`]), but a broker must still serve topics whose overrides a later version
    /// rejects.
    pub fn resolve(overrides: &BTreeMap<String, String>, broker: &BrokerConfig) -> Self {
        Self::try_resolve(overrides, broker).unwrap_or_else(|_| {
            let valid =
                |name: &str, text: &str| find(TOPIC_KEYS, name).is_some_and(|key| key.parse(text).is_ok());
            let kept = overrides.iter().filter(|(name, text)| valid(name, text));
            let kept = kept.map(|(name, text)| (name.clone(), text.clone())).collect();
            Self::try_resolve(&kept, broker).unwrap_or_default()
        })
    }

    /// Same as [`Self::resolve`], but an invalid override is an error.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn try_resolve(
        overrides: &BTreeMap<String, String>,
        broker: &BrokerConfig,
    ) -> Result<Self, ConfigError> {
        let mut values: BTreeMap<String, String> = TOPIC_KEYS
            .iter()
            .filter_map(|key| Some((key.name.to_owned(), broker.topic_default(key.name)?)))
            .collect();
        values.extend(overrides.iter().map(|(name, text)| (name.clone(), text.clone())));
        let config = Self::read(&values, Arc::new(broker.layers.for_resource(overrides)))?;
        let segment_bytes = config.internal_segment_bytes.unwrap_or(config.segment_bytes);
        Ok(Self { segment_bytes, ..config })
    }

    /// True if old records are deleted by time and size.
    pub fn deletes(&self) -> bool {
        self.cleanup_policy.iter().any(|policy| policy == "delete")
    }

    /// True if only the latest record of each key has to be kept.
    pub fn compacts(&self) -> bool {
        self.cleanup_policy.iter().any(|policy| policy == "compact")
    }

    /// True if records get the broker's timestamp (`message.timestamp.type=LogAppendTime`).
    pub fn uses_log_append_time(&self) -> bool {
        self.message_timestamp_type == "LogAppendTime"
    }
}

impl Default for TopicConfig {
    #[expect(clippy::expect_used, reason = "the defaults are constants, covered by a test")]
    fn default() -> Self {
        Self::read(&BTreeMap::new(), Arc::new(Layers::default())).expect("the defaults are valid")
    }
}
