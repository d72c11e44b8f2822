//! The paths of commit 3289e4a that `src/released/deprecated.rs` restores, as another crate sees them.
//!
//! A missing path is a compile error. One that stops warning fails `make lint`, as an unfulfilled expectation.

#![expect(clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;

use klamm::broker::{AdminListen, Broker, DataDirectory, Settings};
use klamm::clock::Clock;
use klamm::config::BrokerConfig;
use klamm::config::listener::listeners;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

#[tokio::test]
async fn a_program_for_3289e4a_starts_a_broker_with_two_more_fields() {
    let values = BTreeMap::from([("listeners".to_owned(), "PLAINTEXT://127.0.0.1:0".to_owned())]);
    let config = BrokerConfig::from_static(values).unwrap();
    let listeners = listeners(&config).unwrap();
    #[expect(deprecated)]
    let controllers: klamm::config::cluster::Controllers = config.controllers(&listeners);
    let levels = klamm::logging::LogLevels::default();
    #[expect(deprecated)]
    let levels = levels.followed_by(drop);
    let settings = Settings {
        config,
        listeners,
        controllers,
        data: DataDirectory::Temporary(std::env::temp_dir()),
        cluster_id: None,
        topics: Vec::new(),
        admin: AdminListen::At("127.0.0.1".to_owned(), 0),
        levels,
        users: Vec::new(),
        acls: Vec::new(),
    };
    let broker = Box::pin(Broker::start(settings, Clock::system())).await.unwrap();

    #[expect(deprecated)]
    let address = broker.admin_addr().unwrap();
    let mut http = TcpStream::connect(address).await.unwrap();
    http.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await.unwrap();
    let mut response = String::new();
    http.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    broker.shutdown().await;
}

macro_rules! import {
    ([$($module:ident)::+] $name:ident $($lint:ident)?) => {
        #[expect(unused_imports $(, $lint)?)]
        use klamm::$($module)::+::$name as _;
    };
}

macro_rules! warning {
    ($($module:tt $($name:ident)+;)+) => { $($(import!($module $name deprecated);)+)+ };
}

macro_rules! exist {
    ($($module:tt $($name:ident)+;)+) => { $($(import!($module $name);)+)+ };
}

warning! {
    [client] ActiveController Address ClientError ControllerChannel Outbox Peer PeerOptions Traffic
        is_refused;
    [config::broker] BROKER_KEYS BrokerConfig ListenerLimits listener_limit;
    [config::cluster] Controllers InitialController Roles VoterAddress initial_controllers;
    [config::describe] ConfigSource Described Synonym broker client_metrics cluster group loggers topic;
    [config::dynamic] ConfigOp ConfigResource incremental read_ops validate;
    [config::group] CLIENT_METRICS_KEYS ClientMetricsConfig GROUP_KEYS GroupConfig broker_synonym
        client_pattern duration_ms;
    [config::key] Check ConfigKey ConfigType Scope Valid Value parse_type;
    [config::topic] Conversion TOPIC_KEYS TopicConfig broker_synonyms;
    [config::unsupported] is_refused listener_key;
    [config::unsupported::reason] BATCHES CONNECTING COORDINATOR DIRECTORIES JAVA LINGER LISTENERS LZ4_LEVELS
        METADATA_IDLE METADATA_RETENTION METRICS POLICY PURGATORY QUEUE SECURITY SEGMENTS STARTUP THREADS
        TIERED UNSTABLE;
    [group::assignor] Assignor GroupSpec MemberSpec Partitions;
    [group::assignor::range] assign;
    [group::assignor::simple] NAME assign;
    [group::assignor::uniform] assign;
    [group::classic] ClassicGroup GroupState Member;
    [group::cluster] ClusterView GroupTimes StreamsTimes Topic;
    [group::command] CommitOffsets CommitTransactionalOffsets CommittedOffset CommittedPartition
        CommittedTopic ConsumerGroupDescription ConsumerHeartbeat ConsumerMemberDescription DeleteOffsets
        DeletedTopic FetchOffsets FetchTopic FetchedPartition FetchedTopic GroupDescription GroupFilter
        Heartbeat HeartbeatAnswer JoinGroup JoinedGroup JoinedMember LeaveGroup LeavingMember LeftMember
        ListedGroup MemberDescription NamedPartitions Protocol RefusedJoin SyncGroup SyncedGroup TopicOutcome
        TransactionalCommit;
    [group::consumer] ConsumerGroup ConsumerGroupState;
    [group::consumer::member] ClassicMetadata ConsumerMember Epochs MemberState with_epoch without_epochs;
    [group::consumer::record] Body ClassicMemberMetadata ClassicProtocol
        ConsumerGroupCurrentMemberAssignmentValue ConsumerGroupMemberMetadataValue ConsumerGroupMetadataValue
        ConsumerGroupRegularExpressionValue ConsumerRecord CurrentAssignment CurrentTopic GroupEpoch
        MemberMetadata Own ResolvedExpression TargetEpoch;
    [group::coordinator] GroupCoordinator;
    [group::core] ClassicCounts ConsumerCounts Event GroupCore GroupCounts ShareCounts StreamsCounts Timer;
    [group::modern::record] GroupEpoch GroupKey ItemKey RecordTypes TargetEpoch TargetEpochValue
        TargetPartitionsValue;
    [group::offsets] Offsets;
    [group::record] GroupMetadata GroupMetadataKey GroupMetadataValue MemberMetadata MemberMetadataValue
        OffsetCommitKey OffsetCommitValue Record RecordError decode_group decode_offset group_value
        offset_value;
    [group::settings] GROUP_RECORD_BYTES_MAX GroupSettings MigrationPolicy NEW_MEMBER_JOIN_TIMEOUT_MS;
    [group::share] ShareGroup;
    [group::share::command] AlterShareOffsets AlterTopic AlteredShareOffsets AlteredTopic DeletedShareOffsets
        InitializeState ShareGroupDescription ShareHeartbeat ShareHeartbeatAnswer ShareMemberDescription;
    [group::share::group] ShareGroup ShareGroupState ShareMember;
    [group::share::record] Body CurrentAssignment MemberMetadata NamedTopic NamedTopics Own
        ShareGroupCurrentMemberAssignmentValue ShareGroupMemberMetadataValue ShareGroupMetadataValue
        ShareGroupStatePartitionMetadataValue ShareRecord StatePartitions TopicInfo TopicPartitionsInfo;
    [group::streams] StreamsGroup StreamsGroupState;
    [group::streams::command] EndpointPartitions StreamsGroupDescription StreamsHeartbeat
        StreamsHeartbeatAnswer StreamsMemberDescription SubtopologyDescription TopicPartitions;
    [group::streams::configured] ConfiguredSubtopology ConfiguredTopology InternalTopic Status StatusCode;
    [group::streams::member] MemberState StreamsMember;
    [group::streams::record] Body CopartitionGroupValue CurrentAssignment CurrentTasks Endpoint EndpointValue
        GroupEpoch KeyValue MemberMetadata Own StreamsGroupCurrentMemberAssignmentValue
        StreamsGroupMemberMetadataValue StreamsGroupMetadataValue StreamsGroupTargetAssignmentMemberValue
        StreamsGroupTopologyValue StreamsRecord SubtopologyValue TargetTasks TopicInfoValue;
    [group::streams::sticky] MemberSpec SubtopologySpec assign;
    [group::streams::tasks] AssignedTasks TaskEpochs TaskIds Tasks;
    [group::streams::topology] CopartitionGroup Subtopology TopicInfo Topology;
    [group::transactions] OffsetKey PendingOffset TransactionEvent TransactionalOffsets;
    [levels] Levels;
    [log] BrokerStanding Following FromLeader Gathering Leading Terms;
    [metadata::command] Placed;
    [metadata::controller] Context Decision Heartbeats RECORDS_PER_REQUEST_MAX Results Settings SoftState
        next_deadline_ms tick;
    [metadata::controller::bootstrap] FeatureLevels Wishes latest levels release_of;
    [metadata::controller::brokers] disconnected gone heartbeat register register_controller unfence
        unregister;
    [metadata::controller::configs] alter_incrementally replace;
    [metadata::controller::elections] elect;
    [metadata::controller::features] ELR_VERSION ELR_VERSION_LATEST GROUP_VERSION GROUP_VERSION_LATEST
        KRAFT_VERSION_LATEST METADATA_VERSION_LATEST METADATA_VERSION_MIN SHARE_VERSION SHARE_VERSION_LATEST
        STREAMS_VERSION STREAMS_VERSION_LATEST TRANSACTION_VERSION_LATEST supported;
    [metadata::controller::heartbeats] Heartbeats;
    [metadata::controller::partitions] alter assign_directories;
    [metadata::controller::periodic] SoftState next_deadline_ms tick;
    [metadata::controller::placement] place;
    [metadata::controller::producer_ids] BLOCK_SIZE;
    [metadata::controller::quotas] alter;
    [metadata::controller::reassignments] alter;
    [metadata::controller::topics] check_name create create_partitions delete;
    [metadata::image] BrokerImage ClientQuotaEntity ClientQuotas ConfigResource ConfigValues ControllerImage
        Delta Endpoint FeatureRange Image ImageError KRAFT_VERSION Kept LOST METADATA_VERSION MIGRATING
        NO_LEADER PartitionImage ResourceType TRANSACTION_VERSION TopicImage Topics UNASSIGNED record_entity;
    [metadata::loader] Loader;
    [metadata::record] AbortTransactionRecord AccessControlEntryRecord BeginTransactionRecord
        BrokerRegistrationChangeRecord ClearElrRecord ClientQuotaRecord ConfigRecord DelegationTokenRecord
        EndTransactionRecord FeatureLevelRecord FenceBrokerRecord NoOpRecord PartitionChangeRecord
        PartitionRecord ProducerIdsRecord QuotaEntity Record RecordEndpoint RecordError RecordFeature
        RegisterBrokerRecord RegisterControllerRecord RemoveAccessControlEntryRecord
        RemoveDelegationTokenRecord RemoveTopicRecord RemoveUserScramCredentialRecord TopicRecord
        UnfenceBrokerRecord UnregisterBrokerRecord UserScramCredentialRecord ZkMigrationStateRecord;
    [metrics] InFlightCounts Kind Metric Metrics RequestMetrics RequestTimes ShareGroupCounts ShareMetrics
        SharePartitionCounts Sheet TopicMetrics UPKEEP_INTERVAL;
    [metrics::table] ACTIVE_BROKER_COUNT ACTIVE_CONTROLLER_COUNT AT_MIN_ISR AT_MIN_ISR_PARTITION_COUNT BROKERS
        BROKER_INFO BROKER_LAST_APPLIED_RECORD_LAG_MS BROKER_LAST_APPLIED_RECORD_OFFSET
        BROKER_METADATA_APPLY_ERRORS BROKER_METADATA_LOAD_ERRORS BROKER_STATE BYTES_IN_TOTAL BYTES_OUT_TOTAL
        CLEANER_DEAD_THREAD_COUNT CLEANER_MAX_BUFFER_UTILIZATION_PERCENT CLEANER_MAX_CLEAN_TIME_SECS
        CLEANER_MAX_COMPACTION_DELAY_SECS CLEANER_MAX_DIRTY_PERCENT CLEANER_RECOPY_PERCENT
        CLEANER_TIME_SINCE_LAST_RUN_MS CLEANER_UNCLEANABLE_BYTES CLEANER_UNCLEANABLE_PARTITIONS
        CLIENT_METRICS_DROPPED_TOTAL CLIENT_METRICS_ERROR_TOTAL CLIENT_METRICS_EXPORT_TOTAL
        CLIENT_METRICS_INSTANCES CLIENT_METRICS_THROTTLE_TOTAL CLIENT_METRICS_UNKNOWN_SUBSCRIPTION_TOTAL
        CONNECTION_COUNT CONNECTION_CREATION_TOTAL CONSUMER_GROUP_COUNT COORDINATED_PARTITIONS DISK_READ_BYTES
        DISK_WRITE_BYTES EVENT_QUEUE_TIME_MS FAILED_FETCH_REQUESTS_TOTAL FAILED_ISR_UPDATES_TOTAL
        FAILED_PRODUCE_REQUESTS_TOTAL FAILED_SHARE_ACKNOWLEDGEMENT_REQUESTS_TOTAL
        FAILED_SHARE_FETCH_REQUESTS_TOTAL FENCED_BROKER_COUNT FETCHER_FAILED_PARTITIONS FETCHER_LAG
        FETCHER_MAX_LAG GLOBAL_PARTITION_COUNT GLOBAL_TOPIC_COUNT GROUP_COUNT GROUP_CURRENT_OFFSET
        GROUP_CURRENT_OFFSET_SUM GROUP_LAG GROUP_LAG_SUM GROUP_LOAD_TIME_AVG GROUP_LOAD_TIME_MAX GROUP_MEMBERS
        ISR_EXPANDS_TOTAL ISR_SHRINKS_TOTAL JVM_MEMORY_USED JVM_THREADS Kind LAST_APPLIED_RECORD_LAG_MS
        LAST_APPLIED_RECORD_OFFSET LAST_APPLIED_RECORD_TIMESTAMP LAST_STABLE_OFFSET_LAG LEADER_COUNT
        LEADER_ELECTIONS LOCAL_TIME_MS LOG_END_OFFSET LOG_SIZE LOG_START_OFFSET MESSAGES_IN_TOTAL
        METADATA_ERROR_COUNT Metric NETWORK_PROCESSOR_IDLE NEW_ACTIVE_CONTROLLERS_COUNT NUM_GROUPS
        NUM_GROUPS_COMPLETING_REBALANCE NUM_GROUPS_DEAD NUM_GROUPS_EMPTY NUM_GROUPS_PREPARING_REBALANCE
        NUM_GROUPS_STABLE OFFLINE_LOG_DIRECTORY_COUNT OFFLINE_PARTITIONS_COUNT OFFLINE_REPLICA_COUNT
        PARTITION_COUNT PREFERRED_REPLICA_IMBALANCE_COUNT PROCESS_CPU_SECONDS PROCESS_MAX_FDS PROCESS_OPEN_FDS
        PROCESS_RESIDENT_MEMORY PROCESS_START_TIME PROCESS_THREADS PROCESS_VIRTUAL_MEMORY PRODUCER_ID_COUNT
        QUOTA_BYTE_RATE QUOTA_EXEMPT_REQUEST_TIME QUOTA_MUTATION_RATE QUOTA_REQUEST_TIME QUOTA_THROTTLE_TIME
        QUOTA_TOKENS RAFT_APPEND_RECORDS_RATE RAFT_CHANNEL_INCOMING_BYTES RAFT_CHANNEL_OUTGOING_BYTES
        RAFT_CHANNEL_REQUESTS RAFT_CHANNEL_RESPONSES RAFT_COMMIT_LATENCY_AVG RAFT_COMMIT_LATENCY_MAX
        RAFT_CURRENT_EPOCH RAFT_CURRENT_LEADER RAFT_CURRENT_STATE RAFT_CURRENT_VOTE RAFT_ELECTION_LATENCY_AVG
        RAFT_ELECTION_LATENCY_MAX RAFT_FETCH_RECORDS_RATE RAFT_HIGH_WATERMARK RAFT_LOG_END_EPOCH
        RAFT_LOG_END_OFFSET RAFT_NUMBER_OF_OBSERVERS RAFT_NUMBER_OF_VOTERS RAFT_UNCOMMITTED_VOTER_CHANGE
        REMOTE_TIME_MS REPLICATION_BYTES_IN_TOTAL REPLICATION_BYTES_OUT_TOTAL REQUESTS_TOTAL
        REQUEST_HANDLER_IDLE REQUEST_QUEUE_TIME_MS RESPONSE_QUEUE_TIME_MS RESPONSE_SEND_TIME_MS
        SHARE_ACKNOWLEDGEMENTS_TOTAL SHARE_ACQUISITIONS SHARE_ACQUISITION_TIME_MS SHARE_BATCHES
        SHARE_BATCH_RECORDS SHARE_FETCHES SHARE_FETCH_EXPIRES_TOTAL SHARE_FETCH_LOCKS SHARE_FETCH_LOCK_RATIOS
        SHARE_FETCH_LOCK_RATIO_PERCENT SHARE_FETCH_LOCK_TIME_MS SHARE_FETCH_RATIO_PERCENT SHARE_GROUP_COUNT
        SHARE_IN_FLIGHT_BATCHES SHARE_IN_FLIGHT_RECORDS SHARE_LOCK_TIMEOUTS_TOTAL SHARE_PARTITION_LOADS
        SHARE_PARTITION_LOAD_TIME_MS SHARE_SESSIONS SHARE_SESSION_EVICTIONS_TOTAL SHARE_SESSION_PARTITIONS
        SHARE_STATE_LAST_PRUNED_OFFSET SHARE_STATE_LOAD_TIME_AVG SHARE_STATE_LOAD_TIME_MAX
        SHARE_STATE_PARTITIONS SHARE_STATE_WRITES_TOTAL SHARE_STATE_WRITE_LATENCY_AVG
        SHARE_STATE_WRITE_LATENCY_MAX SNAPSHOT_AGE_MS SNAPSHOT_BYTES STREAMS_GROUP_COUNT TABLE
        TOPIC_CURRENT_OFFSET TOPIC_IN_SYNC_REPLICA TOPIC_LEADER TOPIC_LEADER_IS_PREFERRED TOPIC_OLDEST_OFFSET
        TOPIC_PARTITIONS TOPIC_REPLICAS TOPIC_UNDER_REPLICATED TOTAL_FETCH_REQUESTS_TOTAL
        TOTAL_PRODUCE_REQUESTS_TOTAL TOTAL_SHARE_ACKNOWLEDGEMENT_REQUESTS_TOTAL
        TOTAL_SHARE_FETCH_REQUESTS_TOTAL TOTAL_TIME_MS TRANSACTIONAL_IDS TRANSACTION_LOAD_TIME_AVG
        TRANSACTION_LOAD_TIME_MAX TRANSACTION_PARTITIONS UNCLEAN_LEADER_ELECTIONS_TOTAL UNDER_MIN_ISR
        UNDER_MIN_ISR_PARTITION_COUNT UNDER_REPLICATED UNDER_REPLICATED_PARTITIONS;
    [protocol::schema] Place;
    [protocol::wire] DecodeError EncodeError Form read_uvarint take write_uvarint;
    [quorum::control] ControlRecord KRaftVersionFeature KRaftVersionRecord LeaderChangeMessage
        LeaderChangeVoter RecordVoter RecordVoterEndpoint SnapshotFooterRecord SnapshotHeaderRecord
        VotersRecord;
    [quorum::core] Config InitialVoters QuorumCore Remembered Timing;
    [quorum::core::history] LogView Membership;
    [quorum::core::message] Action AddVoterRequest Batch BeginRequest Correlation Destination EndRequest Event
        FetchRequest FetchSnapshotRequest Fetched FetchedSnapshot Header Leadership NewRecords Outcome
        Progress QuorumState ReplicaState Request Response RoleName SnapshotContents SnapshotId Token
        Unreachable UpgradeRequest VoteRequest;
    [quorum::election] ElectionState ReplicaKey;
    [quorum::files] SnapshotFiles SnapshotReader;
    [quorum::message] Unreachable;
    [quorum::voters] VersionRange Voter VoterEndpoint;
    [replication::follower] Do FetchFrom Fetched Follower Want;
    [replication::lifecycle] BrokerState Communication Heartbeat HeartbeatReply Lifecycle LifecycleSettings
        Refusal;
    [replication::manager] FollowerState ReplicaManager ReplicaOptions;
    [replication::registration] BrokerLifecycle BrokerRegistration LifecycleOptions;
    [replication::session] FetchSession SessionFetch SessionPartition;
    [replication::throttle] ReplicationQuota Windows names;
    [shard] CoordinatorTopic Decision RecentTimes TimerChange Token;
    [share] OffsetReset ShareGroupSettings;
    [share::fetch] ShareFetch ShareFetched ShareTarget;
    [share::manager] PendingAcknowledgement ShareOptions SharePartitionManager;
    [share::partition] AbortedProducer Acknowledgement AcquireMode Acquired AcquiredRange Ask FetchedBatch
        Limits RecordState SharePartitionState Write WriteId;
    [share::persister] Coordinator Persister;
    [share::sessions] BegunFetch FINAL_EPOCH INITIAL_EPOCH SessionCounts SessionTicket ShareContext
        ShareMember ShareSessions Told TopicIdPartition;
    [share::state::command] Answer Ask;
    [share::state::coordinator] ShareCoordinator;
    [share::state::core] Event ShareStateCore Timer;
    [share::state::record] BatchSchema Record RecordError ShareSnapshotValue ShareStateKey ShareUpdateValue
        Snapshot Update Value;
    [share::state::settings] ShareCoordinatorSettings;
    [share::types] PartitionState SharePartition StateBatch StateSummary StateUpdate
        UNINITIALIZED_DELIVERY_COMPLETE_COUNT UNINITIALIZED_START_OFFSET;
    [storage] Gathering;
    [storage::key] Key KeyPrefix;
    [transaction::command] EndTransaction EndedTransaction InTransaction InitProducerId ListedTransaction
        Producer Refused TransactionFilter;
    [transaction::coordinator] TransactionCoordinator;
    [transaction::core] Event Timer TransactionCore;
    [transaction::markers] WrittenMarker;
    [transaction::record] PartitionsSchema RecordError TransactionLogKey TransactionLogValue;
    [transaction::settings] TransactionSettings;
    [transaction::state] EPOCH_BUMP_FROM NO_EPOCH NO_PRODUCER_ID Transaction TransactionState is_exhausted;
}

// Traits and tuple structs are re-exports, on which Rust ignores `#[deprecated]`.
exist! {
    [client] ControllerAnswer LocalController;
    [config::key] ConfigError FieldType;
    [protocol::wire] Field Nullable Sink Size;
    [quorum::voters] Voters;
    [replication::follower] FollowerLog;
    [shard] Core Materialised;
    [share] ShareGroupConfigs StateKeeper;
    [share::persister] Brokers;
    [share::state::coordinator] Topics;
    [transaction::coordinator] ProducerIdSource;
    [transaction::markers] MarkerSink;
}
