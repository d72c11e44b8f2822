//! Configuration of the group coordinator (`GroupCoordinatorConfig`).

use klamm_assignor::Assignor;

/// Values of the `group.*` and `offsets.*` keys.
#[derive(Clone, Debug)]
pub struct GroupSettings {
    /// `group.initial.rebalance.delay.ms`: time that an empty group waits for more members.
    pub initial_rebalance_delay_ms: i32,
    /// `group.min.session.timeout.ms`
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`
    pub max_session_timeout_ms: i32,
    /// `group.max.size`: maximum number of members of a classic group.
    pub max_size: usize,
    /// `offset.metadata.max.bytes`
    pub offset_metadata_max_bytes: usize,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`
    pub offsets_retention_check_interval_ms: i64,
    /// `producer.id.expiration.ms`
    pub producer_id_expiration_ms: i64,
    /// `group.consumer.max.size`: maximum number of members of a consumer group.
    pub consumer_max_size: usize,
    /// `group.streams.max.size`: maximum number of members of a streams group.
    pub streams_max_size: usize,
    /// True if members of streams groups are asked to describe their topology
    /// (`group.streams.topology.description.plugin.class`).
    pub keeps_topologies: bool,
    /// `group.consumer.assignors`: available assignors. The first one is the default.
    pub assignors: Vec<Assignor>,
    /// `group.consumer.migration.policy`
    pub migration: MigrationPolicy,
    /// `group.consumer.regex.refresh.interval.ms`
    pub expression_refresh_interval_ms: i64,
    /// `group.share.max.size`: maximum number of members of a share group.
    pub share_max_size: usize,
    /// `group.share.initialize.retry.interval.ms`: time after which the initialization of a share partition is retried.
    pub share_initialize_retry_interval_ms: i64,
}

/// Allowed conversions between group protocols while a group has members (`ConsumerGroupMigrationPolicy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MigrationPolicy {
    /// Allows conversion from the classic to the consumer protocol.
    pub upgrade: bool,
    /// Allows conversion from the consumer to the classic protocol.
    pub downgrade: bool,
}

impl MigrationPolicy {
    /// Returns the policy with this name; `None` if unknown.
    pub fn by_name(name: &str) -> Option<Self> {
        Some(match name.to_ascii_lowercase().as_str() {
            "bidirectional" => Self { upgrade: true, downgrade: true },
            "upgrade" => Self { upgrade: true, downgrade: false },
            "downgrade" => Self { upgrade: false, downgrade: true },
            "disabled" => Self { upgrade: false, downgrade: false },
            _ => return None,
        })
    }
}

impl GroupSettings {
    /// Returns the assignor for groups whose members request none.
    pub fn default_assignor(&self) -> Assignor {
        self.assignors.first().copied().unwrap_or(Assignor::Uniform)
    }
}

/// Timeout of a new member's first join. The member does not know its id yet, so it cannot send heartbeats
/// (`CLASSIC_GROUP_NEW_MEMBER_JOIN_TIMEOUT_MS`).
pub const NEW_MEMBER_JOIN_TIMEOUT_MS: i32 = 5 * 60 * 1000;

/// Maximum size of a classic group's record, with the subscriptions and assignments of all members. Kafka's limit is
/// `max.message.bytes` of the topic, 1 MB; this one only prevents a client from filling the log with a few requests.
pub const GROUP_RECORD_BYTES_MAX: usize = 8 * 1024 * 1024;

impl Default for GroupSettings {
    fn default() -> Self {
        Self {
            initial_rebalance_delay_ms: 3_000,
            min_session_timeout_ms: 6_000,
            max_session_timeout_ms: 1_800_000,
            max_size: usize::MAX,
            offset_metadata_max_bytes: 4_096,
            producer_id_expiration_ms: 24 * 60 * 60 * 1000,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1000,
            offsets_retention_check_interval_ms: 600_000,
            consumer_max_size: usize::MAX,
            streams_max_size: usize::MAX,
            keeps_topologies: false,
            assignors: vec![Assignor::Uniform, Assignor::Range],
            migration: MigrationPolicy { upgrade: true, downgrade: true },
            expression_refresh_interval_ms: 600_000,
            share_max_size: 200,
            share_initialize_retry_interval_ms: 30_000,
        }
    }
}
