//! The 27 record types of Kafka 4.4's metadata log with their fields.

use bytes::Bytes;
use uuid::Uuid;

use klamm_base::types::NodeId;
use klamm_protocol::schema::schema;

schema! {
    /// Registration of a broker (type 0).
    pub struct RegisterBrokerRecord, versions 0..=4, flexible 0.. {
        broker_id: i32,
        /// Remnant of the migration from ZooKeeper.
        is_migrating_zk_broker: bool [2..],
        /// Random id of the process.
        incarnation_id: Uuid,
        /// Offset at which the registration was decided.
        broker_epoch: i64,
        end_points: Vec<RecordEndpoint>,
        features: Vec<RecordFeature>,
        rack: Option<String>,
        fenced: bool = true,
        in_controlled_shutdown: bool [1..],
        log_dirs: Vec<Uuid> [3.., tag 0],
        /// `None` until the broker has reported them.
        cordoned_log_dirs: Option<Vec<Uuid>> [4.., tag 1] = None,
    }

    /// Advertised listener of a broker or controller.
    pub struct RecordEndpoint {
        /// Name of the listener.
        name: String,
        host: String,
        port: u16,
        /// 0 for PLAINTEXT, 1 for SSL, 2 for SASL_PLAINTEXT, 3 for SASL_SSL.
        security_protocol: i16,
    }

    /// Supported levels of a feature.
    pub struct RecordFeature {
        name: String,
        min_supported_version: i16,
        max_supported_version: i16,
    }

    /// Removal of a broker (type 1).
    pub struct UnregisterBrokerRecord, versions 0..=0, flexible 0.. {
        broker_id: i32,
        broker_epoch: i64,
    }

    /// Creation of a topic (type 2).
    pub struct TopicRecord, versions 0..=0, flexible 0.. {
        name: String,
        topic_id: Uuid,
    }

    /// Creation of a partition (type 3).
    pub struct PartitionRecord, versions 0..=2, flexible 0.. {
        partition_id: i32 = -1,
        topic_id: Uuid,
        /// Replicas in the order of preference.
        replicas: Vec<NodeId>,
        isr: Vec<NodeId>,
        removing_replicas: Vec<NodeId>,
        adding_replicas: Vec<NodeId>,
        /// Leader, or -1.
        leader: i32 = -1,
        /// 1 while recovering from an unclean election.
        leader_recovery_state: i8 [tag 0],
        leader_epoch: i32 = -1,
        /// Increases with every change of the partition.
        partition_epoch: i32 = -1,
        /// Directory of each replica, in the same order.
        directories: Vec<Uuid> [1..],
        eligible_leader_replicas: Option<Vec<NodeId>> [2.., tag 1] = None,
        last_known_elr: Option<Vec<NodeId>> [2.., tag 2] = None,
    }

    /// Change of one configuration value (type 4).
    pub struct ConfigRecord, versions 0..=0, flexible 0.. {
        resource_type: i8,
        resource_name: String,
        name: String,
        /// New value; `None` removes it.
        value: Option<String>,
    }

    /// Change of a partition (type 5). Unchanged fields are `None`, -2 for the leader and -1 for the recovery state.
    pub struct PartitionChangeRecord, versions 0..=2, flexible 0.. {
        partition_id: i32 = -1,
        topic_id: Uuid,
        isr: Option<Vec<NodeId>> [tag 0] = None,
        leader: i32 [tag 1] = -2,
        replicas: Option<Vec<NodeId>> [tag 2] = None,
        removing_replicas: Option<Vec<NodeId>> [tag 3] = None,
        adding_replicas: Option<Vec<NodeId>> [tag 4] = None,
        leader_recovery_state: i8 [tag 5] = -1,
        directories: Option<Vec<Uuid>> [1.., tag 8] = None,
        eligible_leader_replicas: Option<Vec<NodeId>> [2.., tag 6] = None,
        last_known_elr: Option<Vec<NodeId>> [2.., tag 7] = None,
    }

    /// Fences a broker; written by old controllers (type 7).
    pub struct FenceBrokerRecord, versions 0..=0, flexible 0.. {
        id: i32,
        epoch: i64,
    }

    /// Unfences a broker; written by old controllers (type 8).
    pub struct UnfenceBrokerRecord, versions 0..=0, flexible 0.. {
        id: i32,
        epoch: i64,
    }

    /// Deletion of a topic with its partitions (type 9).
    pub struct RemoveTopicRecord, versions 0..=0, flexible 0.. {
        topic_id: Uuid,
    }

    /// Delegation token (type 10).
    pub struct DelegationTokenRecord, versions 0..=0, flexible 0.. {
        owner: String,
        requester: String,
        renewers: Vec<String>,
        issue_timestamp: i64,
        max_timestamp: i64,
        expiration_timestamp: i64,
        token_id: String,
    }

    /// SCRAM credential of a user (type 11).
    pub struct UserScramCredentialRecord, versions 0..=0, flexible 0.. {
        name: String,
        mechanism: i8,
        salt: Bytes,
        stored_key: Bytes,
        server_key: Bytes,
        iterations: i32,
    }

    /// Finalised level of a feature; 0 removes it (type 12).
    pub struct FeatureLevelRecord, versions 0..=0, flexible 0.. {
        name: String,
        feature_level: i16,
    }

    /// Client quota (type 14).
    pub struct ClientQuotaRecord, versions 0..=0, flexible 0.. {
        entity: Vec<QuotaEntity>,
        key: String,
        value: f64,
        remove: bool,
    }

    /// Part of a quota's entity.
    pub struct QuotaEntity {
        entity_type: String,
        /// `None` for the default of the type.
        entity_name: Option<String>,
    }

    /// Allocation of all producer ids below this one (type 15).
    pub struct ProducerIdsRecord, versions 0..=0, flexible 0.. {
        broker_id: i32,
        broker_epoch: i64 = -1,
        next_producer_id: i64,
    }

    /// Change of a broker's registration (type 17).
    pub struct BrokerRegistrationChangeRecord, versions 0..=3, flexible 0.. {
        broker_id: i32,
        broker_epoch: i64,
        /// 1 for fenced, -1 for unfenced, 0 for no change.
        fenced: i8 [tag 0],
        /// 1 for the start of a controlled shutdown, 0 for no change.
        in_controlled_shutdown: i8 [1.., tag 1],
        /// Empty for no change.
        log_dirs: Vec<Uuid> [2.., tag 2],
        /// `None` for no change.
        cordoned_log_dirs: Option<Vec<Uuid>> [3.., tag 3] = None,
    }

    /// ACL (type 18).
    pub struct AccessControlEntryRecord, versions 0..=0, flexible 0.. {
        id: Uuid,
        resource_type: i8,
        resource_name: String,
        pattern_type: i8,
        principal: String,
        host: String,
        operation: i8,
        permission_type: i8,
    }

    /// Removal of an ACL (type 19).
    pub struct RemoveAccessControlEntryRecord, versions 0..=0, flexible 0.. {
        id: Uuid,
    }

    /// Empty record with which followers measure their lag (type 20).
    pub struct NoOpRecord, versions 0..=0, flexible 0.. {}

    /// State of the migration from ZooKeeper (type 21).
    pub struct ZkMigrationStateRecord, versions 0..=0, flexible 0.. {
        zk_migration_state: i8,
    }

    /// Removal of a SCRAM credential (type 22).
    pub struct RemoveUserScramCredentialRecord, versions 0..=0, flexible 0.. {
        name: String,
        mechanism: i8,
    }

    /// Start of a transaction, whose records take effect together or not at all (type 23, KIP-868).
    pub struct BeginTransactionRecord, versions 0..=0, flexible 0.. {
        name: Option<String> [tag 0] = None,
    }

    /// End of a transaction, whose records take effect (type 24).
    pub struct EndTransactionRecord, versions 0..=0, flexible 0.. {}

    /// Abort of a transaction, whose records have no effect (type 25).
    pub struct AbortTransactionRecord, versions 0..=0, flexible 0.. {
        reason: Option<String> [tag 0] = None,
    }

    /// Removal of a delegation token (type 26).
    pub struct RemoveDelegationTokenRecord, versions 0..=0, flexible 0.. {
        token_id: String,
    }

    /// Registration of a controller (type 27).
    pub struct RegisterControllerRecord, versions 0..=0, flexible 0.. {
        controller_id: i32,
        incarnation_id: Uuid,
        zk_migration_ready: bool,
        end_points: Vec<RecordEndpoint>,
        features: Vec<RecordFeature>,
    }

    /// Removal of the eligible leader replicas of one or all topics (type 28).
    pub struct ClearElrRecord, versions 0..=0, flexible 0.. {
        /// Empty for all topics.
        topic_name: String,
    }

    /// Removal of a controller (type 29).
    pub struct UnregisterControllerRecord, versions 0..=0, flexible 0.. {
        controller_id: i32,
    }
}
