//! Topic configuration as a log uses it (Kafka's `LogConfig`).

use std::sync::Arc;

use klamm_base::types::{Offset, PartitionId};
use klamm_config::TopicConfig;
use klamm_config::schemas::SchemaValidation;
use klamm_protocol::compression::Compression;

/// Settings of a topic that its logs use.
#[derive(Clone, Debug)]
pub struct LogConfig {
    pub max_message_bytes: usize,
    /// Maximum size of a record in a compressed batch.
    pub(crate) max_decompressed_message_bytes: usize,
    pub compacts: bool,
    pub deletes: bool,
    /// `remote.storage.enable`.
    pub(crate) is_tiered: bool,
    pub(crate) log_append_time: bool,
    pub(crate) timestamp_before_max_ms: i64,
    pub(crate) timestamp_after_max_ms: i64,
    /// Compression of stored batches; `None` keeps the producer's.
    pub compression: Option<Compression>,
    /// Level of that compression; `None` is the default of its library.
    pub(crate) compression_level: Option<i32>,
    pub retention_ms: i64,
    pub(crate) retention_bytes: i64,
    pub(crate) segment_bytes: u64,
    pub(crate) segment_ms: i64,
    /// Upper bound of the random reduction of `segment_ms`.
    pub(crate) segment_jitter_ms: i64,
    pub(crate) delete_retention_ms: i64,
    pub(crate) min_compaction_lag_ms: i64,
    pub(crate) max_compaction_lag_ms: i64,
    pub(crate) min_cleanable_dirty_ratio: f64,
    pub min_insync_replicas: i32,
    pub(crate) flush_messages: i64,
    /// `i64::MAX` when disabled.
    pub(crate) flush_ms: i64,
    pub(crate) schema_validation: Option<Arc<SchemaValidation>>,
    /// See [`restoring`](super::restoring).
    pub(crate) is_restoring: bool,
}

impl From<&TopicConfig> for LogConfig {
    fn from(config: &TopicConfig) -> Self {
        let log = Self {
            max_message_bytes: usize::try_from(config.max_message_bytes).unwrap_or(0),
            max_decompressed_message_bytes: usize::try_from(config.max_decompressed_message_bytes)
                .unwrap_or(0),
            // A tiered topic can only get this policy from a changed default of the broker.
            compacts: config.compacts() && !config.remote_storage_enable,
            is_tiered: config.remote_storage_enable,
            deletes: config.deletes(),
            log_append_time: config.uses_log_append_time(),
            timestamp_before_max_ms: config.message_timestamp_before_max_ms,
            timestamp_after_max_ms: config.message_timestamp_after_max_ms,
            compression: Compression::from_name(&config.compression_type),
            compression_level: match Compression::from_name(&config.compression_type) {
                // -1 selects the default of the library.
                Some(Compression::Gzip) => Some(config.compression_gzip_level).filter(|level| *level >= 0),
                Some(Compression::Zstd) => Some(config.compression_zstd_level),
                Some(Compression::None | Compression::Snappy | Compression::Lz4) | None => None,
            },
            retention_ms: config.retention_ms,
            retention_bytes: config.retention_bytes,
            segment_bytes: u64::try_from(config.segment_bytes).unwrap_or(0),
            // The active segment cannot be compacted, so it is limited in time (`LogConfig.maxSegmentMs`).
            segment_ms: if config.compacts() {
                config.segment_ms.min(config.max_compaction_lag_ms)
            } else {
                config.segment_ms
            },
            segment_jitter_ms: config.segment_jitter_ms.min(config.segment_ms),
            delete_retention_ms: config.delete_retention_ms,
            min_compaction_lag_ms: config.min_compaction_lag_ms,
            max_compaction_lag_ms: config.max_compaction_lag_ms,
            min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
            min_insync_replicas: config.min_insync_replicas,
            flush_messages: config.flush_messages,
            flush_ms: config.flush_ms,
            schema_validation: SchemaValidation::of(config).map(Arc::new),
            is_restoring: false,
        };

        if config.klamm_restore_source.is_empty() { log } else { log.for_restore() }
    }
}

impl LogConfig {
    /// The original topic has accepted the restored records, maybe under other settings.
    fn for_restore(self) -> Self {
        Self {
            is_restoring: true,
            max_message_bytes: usize::MAX,
            max_decompressed_message_bytes: usize::MAX,
            compacts: false,
            log_append_time: false,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: i64::MAX,
            compression: None,
            schema_validation: None,
            ..self
        }
    }

    /// Returns the maximum age of an active segment: `segment.ms` less a pseudo-random part of the jitter, so
    /// that the segments of many partitions do not roll together (`LogConfig.randomSegmentJitter`).
    pub(crate) fn roll_ms(&self, partition: PartitionId, base_offset: Offset) -> i64 {
        if self.segment_jitter_ms <= 0 {
            return self.segment_ms;
        }

        let seed = u64::from(partition.0).wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ base_offset.unsigned_abs();
        let mixed = (seed ^ (seed >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let part = (mixed ^ (mixed >> 32)) % self.segment_jitter_ms.unsigned_abs();
        self.segment_ms.saturating_sub_unsigned(part)
    }
}
