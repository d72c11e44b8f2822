//! Configuration keys of a broker.
//!
//! Each row declares a key that klamm reads. A key with `idle` is stored, checked and reported as in Kafka, but has
//! no effect for the given reason. Keys of Kafka without a row here are in [`super::unsupported`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Layers;
use super::cluster;
use super::key::{ClassName, ConfigError, ConfigKey, ParsedConfigValue, config_keys, find};
use super::security::SECURITY_KEYS;
use super::unsupported::{self, reason};

config_keys! {
    /// Configuration of a broker: static values overridden by dynamic ones.
    pub struct BrokerConfig, table BROKER_KEYS;

    // Identity and roles.
    "node.id" node_id: i32 = "1", ReadOnly, AtLeast(0), "Id of this node in the cluster." differs "none" "a single node needs no chosen id, and --join chooses a free one";
    "broker.id" broker_id: i32 = "-1", ReadOnly, Any, "Old name of node.id. If both are set, they must be equal.";
    "broker.rack" broker_rack: Option<String> = null, ReadOnly, Any, "Rack of this broker, used for spreading replicas and by replica.selector.class.";
    "config.providers" config_providers: Vec<String> = "", ReadOnly, Distinct, "Names of config providers, which replace ${name:path:key} in other values at startup. config.providers.NAME.class is Kafka's EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider, with the parameters config.providers.NAME.param.*.";
    "process.roles" process_roles: Vec<String> = "broker,controller", ReadOnly, ListOf(&["broker", "controller"]), "Roles of this process: broker, controller, or both." differs "none" "one process is a complete cluster";

    // Listeners.
    "listeners" listeners: Vec<String> = "PLAINTEXT://localhost:9092", ReadOnly, NonEmptyList, "Addresses to listen on, as NAME://host:port. A host name means all its addresses, an empty host every interface." differs "PLAINTEXT://:9092" "klamm is reachable from the network only if configured so";
    "advertised.listeners" advertised_listeners: Option<Vec<String>> = null, ReadOnly, NonEmptyList, "Addresses that clients connect to. By default clients get the address that they used, and on listeners with TLS or SASL the host name of `listeners`.";
    "listener.security.protocol.map" listener_security_protocol_map: String = "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", ReadOnly, Any, "Security protocols of the listeners, as NAME:PROTOCOL pairs.";
    "inter.broker.listener.name" inter_broker_listener_name: Option<String> = null, ReadOnly, Any, "Listener for connections between brokers. By default the listener named PLAINTEXT, or else the first one.";
    "security.inter.broker.protocol" security_inter_broker_protocol: String = "PLAINTEXT", ReadOnly, OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), "Security protocol between brokers, if inter.broker.listener.name is not set.";
    "controller.listener.names" controller_listener_names: Vec<String> = "CONTROLLER", ReadOnly, Distinct, "Names of the controller listeners. If listeners contains none of them, the inter-broker listener also serves the controller." differs "none" "no separate controller listener is required";

    // The quorum of controllers.
    "controller.quorum.voters" controller_quorum_voters: Vec<String> = "", ReadOnly, Checked(cluster::check_voters, "non-empty list"), "Controllers of a cluster with fixed voters, as id@host:port.";
    "controller.quorum.bootstrap.servers" controller_quorum_bootstrap_servers: Vec<String> = "", ReadOnly, Checked(cluster::check_bootstrap_servers, "non-empty list"), "Controllers that a node asks for the current voters, as host:port.";
    "controller.quorum.auto.join.enable" controller_quorum_auto_join_enable: bool = "false", ReadOnly, Any, "Makes a controller that is not a voter join the voters. --join sets it.";
    "controller.quorum.election.timeout.ms" controller_quorum_election_timeout_ms: i32 = "1000", ReadOnly, AtLeast(0), "Time in milliseconds that a candidate waits for votes before it starts another election.";
    "controller.quorum.election.backoff.max.ms" controller_quorum_election_backoff_max_ms: i32 = "1000", ReadOnly, AtLeast(0), "Maximum backoff in milliseconds between elections without a winner.";
    "controller.quorum.fetch.timeout.ms" controller_quorum_fetch_timeout_ms: i32 = "2000", ReadOnly, AtLeast(0), "Time in milliseconds without a response from the active controller after which a voter starts an election, and without fetches from a majority after which the active controller resigns.";
    "controller.quorum.append.linger.ms" controller_quorum_append_linger_ms: i32 = "25", ReadOnly, AtLeast(0), "Time in milliseconds for which the active controller collects records before it writes them." idle reason::LINGER;
    "controller.quorum.request.timeout.ms" controller_quorum_request_timeout_ms: i32 = "2000", ReadOnly, AtLeast(0), "Timeout in milliseconds of requests between controllers.";
    "controller.quorum.retry.backoff.ms" controller_quorum_retry_backoff_ms: i32 = "20", ReadOnly, AtLeast(0), "Backoff in milliseconds before a controller retries a failed request.";
    "controller.quorum.fetch.max.bytes" controller_quorum_fetch_max_bytes: i32 = "1048576", ReadOnly, AtLeast(1), "Maximum bytes of the metadata log in one fetch; one batch is always returned.";
    "controller.quorum.fetch.snapshot.max.bytes" controller_quorum_fetch_snapshot_max_bytes: i32 = "1048576", ReadOnly, AtLeast(1), "Maximum bytes of a metadata snapshot in one fetch.";
    "metadata.log.max.record.bytes.between.snapshots" metadata_log_max_record_bytes_between_snapshots: i64 = "20971520", ReadOnly, AtLeast(1), "Bytes of new metadata records after which a snapshot is written.";
    "metadata.log.max.snapshot.interval.ms" metadata_log_max_snapshot_interval_ms: i64 = "3600000", ReadOnly, AtLeast(0), "Maximum time in milliseconds between snapshots if there are new metadata records; 0 means no limit.";
    "metadata.max.retention.bytes" metadata_max_retention_bytes: i64 = "104857600", ReadOnly, Any, "Bytes of the metadata log and its snapshots that are kept; -1 means no limit." idle reason::METADATA_RETENTION;
    "metadata.max.retention.ms" metadata_max_retention_ms: i64 = "604800000", ReadOnly, Any, "Time in milliseconds for which the metadata log and its snapshots are kept; -1 means no limit." idle reason::METADATA_RETENTION;
    "metadata.max.idle.interval.ms" metadata_max_idle_interval_ms: i32 = "500", ReadOnly, AtLeast(0), "Interval in milliseconds at which the active controller writes a no-op record, so that the high watermark advances; 0 disables it." idle reason::METADATA_IDLE;

    // Brokers and their controllers.
    "broker.heartbeat.interval.ms" broker_heartbeat_interval_ms: i32 = "2000", ReadOnly, Any, "Interval in milliseconds of heartbeats from a broker to the active controller.";
    "broker.session.timeout.ms" broker_session_timeout_ms: i32 = "9000", ReadOnly, Any, "Time in milliseconds without heartbeats after which the controller fences a broker.";
    "initial.broker.registration.timeout.ms" initial_broker_registration_timeout_ms: i32 = "60000", ReadOnly, Any, "Timeout in milliseconds of the registration of a starting broker.";
    "controlled.shutdown.enable" controlled_shutdown_enable: bool = "true", ReadOnly, Any, "Controlled shutdown: transfers partition leadership to other brokers before the broker stops.";
    "controller.socket.timeout.ms" controller_socket_timeout_ms: i32 = "30000", ReadOnly, Any, "Timeout in milliseconds of requests to the controller.";
    "request.timeout.ms" request_timeout_ms: i32 = "30000", ReadOnly, Any, "Timeout in milliseconds of requests from a coordinator to other brokers.";
    "socket.connection.setup.timeout.ms" socket_connection_setup_timeout_ms: i64 = "10000", ReadOnly, Any, "Timeout in milliseconds for connecting to another node.";
    "socket.connection.setup.timeout.max.ms" socket_connection_setup_timeout_max_ms: i64 = "30000", ReadOnly, Any, "Upper limit in milliseconds of socket.connection.setup.timeout.ms, which grows with failed attempts." idle reason::CONNECTING;

    // Replication.
    "num.replica.fetchers" num_replica_fetchers: i32 = "1", ClusterWide, AtLeast(1), "Number of replica fetcher connections to each other broker.";
    "replica.lag.time.max.ms" replica_lag_time_max_ms: i64 = "30000", ReadOnly, Any, "Time in milliseconds after which a follower that has not caught up leaves the ISR.";
    "replica.fetch.wait.max.ms" replica_fetch_wait_max_ms: i32 = "500", ReadOnly, Any, "Maximum time in milliseconds that a leader delays the response to a follower when there are no new records.";
    "replica.fetch.min.bytes" replica_fetch_min_bytes: i32 = "1", ReadOnly, Any, "Minimum bytes in the response to a follower's fetch; the leader waits for them.";
    "replica.fetch.max.bytes" replica_fetch_max_bytes: i32 = "1048576", ReadOnly, AtLeast(0), "Maximum bytes per partition in a follower's fetch; one batch is always returned.";
    "replica.fetch.response.max.bytes" replica_fetch_response_max_bytes: i32 = "10485760", ReadOnly, AtLeast(0), "Maximum bytes in the response to a follower's fetch; one batch is always returned.";
    "replica.fetch.backoff.ms" replica_fetch_backoff_ms: i32 = "1000", ReadOnly, AtLeast(0), "Backoff in milliseconds before a follower fetches a partition again after an error.";
    "replica.socket.timeout.ms" replica_socket_timeout_ms: i32 = "30000", ReadOnly, Any, "Timeout in milliseconds of a follower's requests.";
    "replica.socket.receive.buffer.bytes" replica_socket_receive_buffer_bytes: i32 = "-1", ReadOnly, Any, "Receive buffer (SO_RCVBUF) in bytes of a follower's connection; -1 for the OS default." differs "65536" "a buffer sized by the operating system does not limit replication to 64 KB per round trip";
    "replica.selector.class" replica_selector_class: Option<String> = null, ReadOnly, Any, "Selects the replica that consumers fetch from: with org.apache.kafka.common.replica.RackAwareReplicaSelector one in their rack (KIP-392), otherwise the leader.";
    "replication.quota.window.num" replication_quota_window_num: i32 = "11", ReadOnly, AtLeast(1), "Number of windows over which the rate of throttled replication is measured.";
    "replication.quota.window.size.seconds" replication_quota_window_size_seconds: i32 = "1", ReadOnly, AtLeast(1), "Length in seconds of a window for the rate of throttled replication.";
    "quota.window.num" quota_window_num: i32 = "11", ReadOnly, AtLeast(1), "Number of windows over which the rates of clients and of new connections are measured.";
    "quota.window.size.seconds" quota_window_size_seconds: i32 = "1", ReadOnly, AtLeast(1), "Length in seconds of a window for the rates of clients and of new connections.";
    "controller.quota.window.num" controller_quota_window_num: i32 = "11", ReadOnly, AtLeast(1), "Number of windows whose unused quota of partition changes a client can accumulate.";
    "controller.quota.window.size.seconds" controller_quota_window_size_seconds: i32 = "1", ReadOnly, AtLeast(1), "Length in seconds of a window for the quota of partition changes.";
    "auto.leader.rebalance.enable" auto_leader_rebalance_enable: bool = "true", ReadOnly, Any, "Preferred leader election: transfers leadership back to the preferred replicas automatically.";
    "leader.imbalance.check.interval.seconds" leader_imbalance_check_interval_seconds: i64 = "300", ReadOnly, AtLeast(1), "Interval in seconds at which the controller checks for partitions that are not led by their preferred replica.";
    "unclean.leader.election.interval.ms" unclean_leader_election_interval_ms: i64 = "300000", ReadOnly, AtLeast(1), "Interval in milliseconds at which the controller elects leaders for offline partitions of topics with unclean.leader.election.enable.";

    // Sockets, requests and connections.
    "socket.request.max.bytes" socket_request_max_bytes: i32 = "104857600", ReadOnly, AtLeast(1), "Maximum size of a request in bytes.";
    "socket.receive.buffer.bytes" socket_receive_buffer_bytes: i32 = "-1", ReadOnly, Any, "Receive buffer (SO_RCVBUF) of connections in bytes; -1 for the OS default." differs "102400" "buffers sized by the operating system reduce the broker's CPU time for large requests by about a tenth (the client's increases), and do not limit a round trip to 100 KB";
    "socket.send.buffer.bytes" socket_send_buffer_bytes: i32 = "-1", ReadOnly, Any, "Send buffer (SO_SNDBUF) of connections in bytes; -1 for the OS default." differs "102400" "buffers sized by the operating system reduce the broker's CPU time for large requests by about a tenth (the client's increases), and do not limit a round trip to 100 KB";
    "socket.listen.backlog.size" socket_listen_backlog_size: i32 = "50", ReadOnly, AtLeast(1), "Maximum number of connections that wait to be accepted.";
    "max.connections" max_connections: i32 = "2147483647", ClusterWide, AtLeast(0), "Maximum number of open connections; further ones wait to be accepted.";
    "max.connections.per.ip" max_connections_per_ip: i32 = "2147483647", ClusterWide, AtLeast(0), "Maximum number of open connections from one address; further ones are closed.";
    "max.connections.per.ip.overrides" max_connections_per_ip_overrides: String = "", ClusterWide, Checked(check_address_limits, "address:count,..."), "Per-address connection limits, as address:count pairs.";
    "max.connection.creation.rate" max_connection_creation_rate: i32 = "2147483647", ClusterWide, AtLeast(0), "Maximum number of new connections per second; further ones wait to be accepted.";
    "connections.max.idle.ms" connections_max_idle_ms: i64 = "600000", ReadOnly, Any, "Time in milliseconds after which an idle connection is closed.";
    "queued.max.requests" queued_max_requests: i32 = "500", ReadOnly, AtLeast(1), "Maximum number of requests in progress; above it, no further ones are read." idle reason::QUEUE;
    "queued.max.request.bytes" queued_max_request_bytes: i64 = "-1", ReadOnly, Any, "Maximum bytes of Produce requests above 64 KiB that are being read or wait to be stored; further ones stay in their sockets. Other large requests get as much again. With -1, the limit is a sixteenth of the memory, slow clients get twice as much in addition, and stalled ones are disconnected when others need it.";
    "telemetry.max.bytes" telemetry_max_bytes: i32 = "1048576", ReadOnly, AtLeast(1), "Maximum bytes of one push of client metrics, both compressed and decompressed.";
    "max.request.partition.size.limit" max_request_partition_size_limit: i32 = "2000", ReadOnly, AtLeast(1), "Maximum number of partitions in a DescribeTopicPartitions response.";
    "fetch.max.bytes" fetch_max_bytes: i32 = "57671680", ReadOnly, AtLeast(1024), "Maximum bytes in a fetch response; one batch is always returned.";
    "max.incremental.fetch.session.cache.slots" max_incremental_fetch_session_cache_slots: i32 = "1000", ReadOnly, AtLeast(0), "Maximum number of incremental fetch sessions.";

    // Topics.
    "auto.create.topics.enable" auto_create_topics_enable: bool = "true", ReadOnly, Any, "Creates missing topics when a client requests them.";
    "delete.topic.enable" delete_topic_enable: bool = "true", ReadOnly, Any, "Allows clients to delete topics.";
    "num.partitions" num_partitions: i32 = "1", ReadOnly, AtLeast(1), "Default number of partitions of a new topic.";
    "default.replication.factor" default_replication_factor: i32 = "1", ReadOnly, Any, "Default replication factor of a new topic.";
    "min.insync.replicas" min_insync_replicas: i32 = "1", ClusterWide, AtLeast(1), "Minimum number of in-sync replicas for a write with acks=all.";
    "unclean.leader.election.enable" unclean_leader_election_enable: bool = "false", ClusterWide, Any, "Allows a replica outside the ISR to become leader, which loses the records that it lacks.";
    "max.decompressed.message.bytes" max_decompressed_message_bytes: i32 = "2147483639", ClusterWide, Between(1, 2_147_483_639), "Maximum size in bytes of a record in a compressed batch, after decompression.";
    "message.max.bytes" message_max_bytes: i32 = "1048588", ClusterWide, AtLeast(0), "Maximum size of a record batch in bytes.";
    "compression.type" compression_type: String = "producer", ClusterWide, OneOf(COMPRESSION_TYPES), "Compression of stored batches; `producer` keeps the producer's codec.";
    "compression.gzip.level" compression_gzip_level: i32 = "-1", ClusterWide, Checked(check_gzip_level, "[1,...,9] or -1"), "Compression level for gzip.";
    "compression.lz4.level" compression_lz4_level: i32 = "9", ClusterWide, Between(1, 17), "Compression level for lz4." idle reason::LZ4_LEVELS;
    "compression.zstd.level" compression_zstd_level: i32 = "3", ClusterWide, Between(-131_072, 22), "Compression level for zstd.";

    // Logs.
    "log.dir" log_dir: Option<Vec<String>> = null, ReadOnly, NonEmptyList, "Data directory, if neither log.dirs nor --data-dir is set. Without any of them, a new node uses metadata.log.dir." differs "/tmp/kafka-logs" "the user's data directory survives a restart of the machine";
    "log.dirs" log_dirs: Option<Vec<String>> = null, ReadOnly, NonEmptyList, "Data directory; klamm uses only one.";
    "log.retention.ms" log_retention_ms: Option<i64> = null, ClusterWide, Any, "Retention time in milliseconds; -1 means no limit.";
    "log.retention.minutes" log_retention_minutes: Option<i32> = null, ReadOnly, Any, "Retention time in minutes, if log.retention.ms is not set.";
    "log.retention.hours" log_retention_hours: i32 = "168", ReadOnly, Any, "Retention time in hours, if neither log.retention.ms nor log.retention.minutes is set.";
    "log.retention.bytes" log_retention_bytes: i64 = "-1", ClusterWide, Any, "Maximum bytes of a partition's log; -1 means no limit.";
    "log.retention.check.interval.ms" log_retention_check_interval_ms: i64 = "300000", ReadOnly, AtLeast(1), "Interval in milliseconds at which klamm checks for records to delete.";
    "log.initial.task.delay.ms" log_initial_task_delay_ms: i64 = "30000", ReadOnly, AtLeast(0), "Delay in milliseconds after startup until the first check for records to delete.";
    "log.cleanup.policy" log_cleanup_policy: Vec<String> = "delete", ClusterWide, ListOf(&["compact", "delete"]), "Cleanup policy: delete, compact, or both.";
    "log.message.timestamp.type" log_message_timestamp_type: String = "CreateTime", ClusterWide, OneOf(TIMESTAMP_TYPES), "Timestamp type: CreateTime is set by the producer, LogAppendTime by the broker.";
    "log.message.timestamp.before.max.ms" log_message_timestamp_before_max_ms: i64 = "9223372036854775807", ClusterWide, AtLeast(0), "Maximum time in milliseconds by which a record's timestamp may be before the broker's time.";
    "log.message.timestamp.after.max.ms" log_message_timestamp_after_max_ms: i64 = "3600000", ClusterWide, AtLeast(0), "Maximum time in milliseconds by which a record's timestamp may be after the broker's time.";
    "log.flush.interval.messages" log_flush_interval_messages: i64 = "9223372036854775807", ClusterWide, AtLeast(1), "Number of records after which the log is fsynced; with 1, a write is acknowledged only after the fsync.";
    "log.flush.interval.ms" log_flush_interval_ms: Option<i64> = null, ClusterWide, Any, "Maximum time in milliseconds until a record is fsynced; one fsync covers all partitions.";
    "log.flush.scheduler.interval.ms" log_flush_scheduler_interval_ms: i64 = "9223372036854775807", ReadOnly, Any, "Default of log.flush.interval.ms; klamm needs no separate scheduler for fsyncs.";
    "log.segment.bytes" log_segment_bytes: i32 = "1073741824", ClusterWide, AtLeast(1_048_576), "Size of a log segment in bytes. Retention deletes whole segments, and a batch must fit into one.";
    "log.roll.ms" log_roll_ms: Option<i64> = null, ClusterWide, Any, "Time in milliseconds after which a new log segment is rolled.";
    "log.roll.hours" log_roll_hours: i32 = "168", ReadOnly, AtLeast(1), "Time in hours after which a new log segment is rolled, if log.roll.ms is not set.";
    "log.roll.jitter.ms" log_roll_jitter_ms: Option<i64> = null, ClusterWide, Any, "Maximum jitter in milliseconds that is subtracted from the roll time.";
    "log.roll.jitter.hours" log_roll_jitter_hours: i32 = "0", ReadOnly, AtLeast(0), "Maximum jitter in hours that is subtracted from the roll time, if log.roll.jitter.ms is not set.";
    "log.segment.delete.delay.ms" log_segment_delete_delay_ms: i64 = "60000", ClusterWide, AtLeast(0), "Delay in milliseconds before the file of a deleted segment is removed." idle reason::SEGMENTS;
    "log.index.size.max.bytes" log_index_size_max_bytes: i32 = "10485760", ClusterWide, AtLeast(4), "Maximum size of an index file in bytes." idle reason::SEGMENTS;
    "log.index.interval.bytes" log_index_interval_bytes: i32 = "4096", ClusterWide, AtLeast(0), "Bytes between two entries of an index." idle reason::SEGMENTS;
    "log.preallocate" log_preallocate: bool = "false", ClusterWide, Any, "Preallocates segment files." idle reason::SEGMENTS;
    "log.cleaner.min.compaction.lag.ms" log_cleaner_min_compaction_lag_ms: i64 = "0", ClusterWide, AtLeast(0), "Minimum age in milliseconds at which a record may be compacted.";
    "log.cleaner.max.compaction.lag.ms" log_cleaner_max_compaction_lag_ms: i64 = "9223372036854775807", ClusterWide, AtLeast(1), "Maximum age in milliseconds at which a record must be compacted.";
    "log.cleaner.min.cleanable.ratio" log_cleaner_min_cleanable_ratio: f64 = "0.5", ClusterWide, Between(0, 1), "Minimum dirty ratio (uncompacted fraction) at which a log is compacted.";
    "log.cleaner.delete.retention.ms" log_cleaner_delete_retention_ms: i64 = "86400000", ClusterWide, AtLeast(0), "Time in milliseconds for which tombstones are kept after compaction.";
    "log.cleaner.enable" log_cleaner_enable: bool = "true", ReadOnly, Any, "Enables log compaction.";
    "log.cleaner.threads" log_cleaner_threads: i32 = "1", ClusterWide, AtLeast(0), "Number of logs that are compacted at the same time.";
    "log.cleaner.dedupe.buffer.size" log_cleaner_dedupe_buffer_size: i64 = "33554432", ClusterWide, Any, "Memory limit in bytes, over all threads, for the keys of one compaction. Each key takes 24 bytes, and memory is allocated only as needed." differs "134217728" "the default is enough for 1.2 million new keys at once and keeps the memory use low";
    "log.cleaner.io.buffer.load.factor" log_cleaner_io_buffer_load_factor: f64 = "0.9", ClusterWide, Any, "Fraction of log.cleaner.dedupe.buffer.size that may be used.";
    "log.cleaner.io.buffer.size" log_cleaner_io_buffer_size: i32 = "524288", ClusterWide, AtLeast(0), "Bytes, over all threads, that compaction reads between two checks of log.cleaner.io.max.bytes.per.second.";
    "log.cleaner.io.max.bytes.per.second" log_cleaner_io_max_bytes_per_second: f64 = "1.7976931348623157E308", ClusterWide, Any, "Maximum bytes per second that compaction reads and writes, over all threads.";
    "log.cleaner.backoff.ms" log_cleaner_backoff_ms: i64 = "15000", ClusterWide, AtLeast(0), "Backoff in milliseconds when there is nothing to compact.";
    "log.local.retention.ms" log_local_retention_ms: i64 = "-2", ClusterWide, AtLeast(-2), "Time in milliseconds for which records stay on the broker after their copy to tiered storage; -2 means the total retention.";
    "log.local.retention.bytes" log_local_retention_bytes: i64 = "-2", ClusterWide, AtLeast(-2), "Bytes per partition that stay on the broker after their copy to tiered storage; -2 means the total retention.";

    // Groups and committed offsets.
    "group.min.session.timeout.ms" group_min_session_timeout_ms: i32 = "6000", ReadOnly, Any, "Minimum session timeout in milliseconds that a group member can request.";
    "group.max.session.timeout.ms" group_max_session_timeout_ms: i32 = "1800000", ReadOnly, Any, "Maximum session timeout in milliseconds that a group member can request.";
    "group.initial.rebalance.delay.ms" group_initial_rebalance_delay_ms: i32 = "0", ReadOnly, Any, "Time in milliseconds that an empty group waits for more members before its first rebalance." differs "3000" "a consumer starts reading at once, which suits tests and development";
    "group.max.size" group_max_size: i32 = "2147483647", ReadOnly, AtLeast(1), "Maximum number of members of a classic group.";
    "group.coordinator.rebalance.protocols" group_coordinator_rebalance_protocols: Vec<String> = "classic,consumer,streams", ReadOnly, ListOf(&["classic", "consumer", "share", "streams"]), "Group protocols that clients can use; classic is always enabled.";
    "group.consumer.session.timeout.ms" group_consumer_session_timeout_ms: i32 = "45000", ReadOnly, AtLeast(1), "Default session timeout in milliseconds of members of consumer groups.";
    "group.consumer.min.session.timeout.ms" group_consumer_min_session_timeout_ms: i32 = "45000", ReadOnly, AtLeast(1), "Minimum value of consumer.session.timeout.ms in milliseconds.";
    "group.consumer.max.session.timeout.ms" group_consumer_max_session_timeout_ms: i32 = "60000", ReadOnly, AtLeast(1), "Maximum value of consumer.session.timeout.ms in milliseconds.";
    "group.consumer.heartbeat.interval.ms" group_consumer_heartbeat_interval_ms: i32 = "5000", ReadOnly, AtLeast(1), "Default heartbeat interval in milliseconds of members of consumer groups.";
    "group.consumer.min.heartbeat.interval.ms" group_consumer_min_heartbeat_interval_ms: i32 = "5000", ReadOnly, AtLeast(1), "Minimum value of consumer.heartbeat.interval.ms in milliseconds.";
    "group.consumer.max.heartbeat.interval.ms" group_consumer_max_heartbeat_interval_ms: i32 = "15000", ReadOnly, AtLeast(1), "Maximum value of consumer.heartbeat.interval.ms in milliseconds.";
    "group.consumer.assignment.interval.ms" group_consumer_assignment_interval_ms: i32 = "1000", ClusterWide, AtLeast(0), "Default minimum time in milliseconds between two assignments of a consumer group.";
    "group.consumer.min.assignment.interval.ms" group_consumer_min_assignment_interval_ms: i32 = "0", ReadOnly, AtLeast(0), "Minimum value of consumer.assignment.interval.ms in milliseconds.";
    "group.consumer.max.assignment.interval.ms" group_consumer_max_assignment_interval_ms: i32 = "15000", ReadOnly, AtLeast(0), "Maximum value of consumer.assignment.interval.ms in milliseconds.";
    "group.consumer.max.size" group_consumer_max_size: i32 = "2147483647", ReadOnly, AtLeast(1), "Maximum number of members of a consumer group.";
    "errors.deadletterqueue.auto.create.topics.enable" errors_deadletterqueue_auto_create_topics_enable: bool = "false", ClusterWide, Any, "Creates the dead-letter queue of a share group on first use.";
    "errors.deadletterqueue.topic.name.prefix" errors_deadletterqueue_topic_name_prefix: String = "dlq.", ClusterWide, Any, "Prefix that the name of each dead-letter queue must have; empty for any name.";
    "group.consumer.assignors" group_consumer_assignors: Vec<String> = "uniform,range", ReadOnly, Checked(check_consumer_assignors, "[range, uniform], or Kafka's classes"), "Assignors that members of consumer groups can request; the first one is the default.";
    "group.consumer.migration.policy" group_consumer_migration_policy: String = "bidirectional", ReadOnly, Checked(check_migration_policy, "(case insensitive) [BIDIRECTIONAL, DISABLED, DOWNGRADE, UPGRADE]"), "Conversion of groups between the classic and the consumer protocol: an upgrade with the first member that uses the new protocol, a downgrade when the last one leaves.";
    "group.consumer.regex.refresh.interval.ms" group_consumer_regex_refresh_interval_ms: i32 = "600000", ReadOnly, AtLeast(10_000), "Interval in milliseconds at which the regular expressions of consumer groups are resolved, even without new topics.";
    "group.share.session.timeout.ms" group_share_session_timeout_ms: i32 = "45000", ReadOnly, AtLeast(1), "Default session timeout in milliseconds of members of share groups.";
    "group.share.min.session.timeout.ms" group_share_min_session_timeout_ms: i32 = "45000", ReadOnly, AtLeast(1), "Minimum value of share.session.timeout.ms in milliseconds.";
    "group.share.max.session.timeout.ms" group_share_max_session_timeout_ms: i32 = "60000", ReadOnly, AtLeast(1), "Maximum value of share.session.timeout.ms in milliseconds.";
    "group.share.heartbeat.interval.ms" group_share_heartbeat_interval_ms: i32 = "5000", ReadOnly, AtLeast(1), "Default heartbeat interval in milliseconds of members of share groups.";
    "group.share.min.heartbeat.interval.ms" group_share_min_heartbeat_interval_ms: i32 = "5000", ReadOnly, AtLeast(1), "Minimum value of share.heartbeat.interval.ms in milliseconds.";
    "group.share.max.heartbeat.interval.ms" group_share_max_heartbeat_interval_ms: i32 = "15000", ReadOnly, AtLeast(1), "Maximum value of share.heartbeat.interval.ms in milliseconds.";
    "group.share.assignment.interval.ms" group_share_assignment_interval_ms: i32 = "1000", ClusterWide, AtLeast(0), "Default minimum time in milliseconds between two assignments of a share group.";
    "group.share.min.assignment.interval.ms" group_share_min_assignment_interval_ms: i32 = "0", ReadOnly, AtLeast(0), "Minimum value of share.assignment.interval.ms in milliseconds.";
    "group.share.max.assignment.interval.ms" group_share_max_assignment_interval_ms: i32 = "15000", ReadOnly, AtLeast(0), "Maximum value of share.assignment.interval.ms in milliseconds.";
    "group.share.max.size" group_share_max_size: i32 = "200", ReadOnly, Between(1, 1000), "Maximum number of members of a share group.";
    "group.share.assignors" group_share_assignors: Vec<String> = "simple", ReadOnly, Checked(check_share_assignors, "[simple], or Kafka's class"), "Assignor of share groups; there is only one.";
    "group.share.initialize.retry.interval.ms" group_share_initialize_retry_interval_ms: i32 = "30000", ReadOnly, AtLeast(1), "Time in milliseconds after which the initialization of a share partition is retried.";
    "group.share.record.lock.duration.ms" group_share_record_lock_duration_ms: i32 = "30000", ReadOnly, Between(1000, 3_600_000), "Default time in milliseconds for which a member of a share group locks a record.";
    "group.share.min.record.lock.duration.ms" group_share_min_record_lock_duration_ms: i32 = "15000", ReadOnly, Between(1000, 30_000), "Minimum value of share.record.lock.duration.ms in milliseconds.";
    "group.share.max.record.lock.duration.ms" group_share_max_record_lock_duration_ms: i32 = "60000", ReadOnly, Between(30_000, 3_600_000), "Maximum value of share.record.lock.duration.ms in milliseconds.";
    "group.share.delivery.count.limit" group_share_delivery_count_limit: i32 = "5", ReadOnly, Between(2, 10), "Default maximum number of deliveries of a record to a share group.";
    "group.share.min.delivery.count.limit" group_share_min_delivery_count_limit: i32 = "2", ReadOnly, Between(2, 5), "Minimum value of share.delivery.count.limit.";
    "group.share.max.delivery.count.limit" group_share_max_delivery_count_limit: i32 = "10", ReadOnly, Between(5, 25), "Maximum value of share.delivery.count.limit.";
    "group.share.partition.max.record.locks" group_share_partition_max_record_locks: i32 = "2000", ReadOnly, Between(100, 10_000), "Default maximum number of records of a partition that a share group can have in flight.";
    "group.share.min.partition.max.record.locks" group_share_min_partition_max_record_locks: i32 = "100", ReadOnly, Between(100, 2000), "Minimum value of share.partition.max.record.locks.";
    "group.share.max.partition.max.record.locks" group_share_max_partition_max_record_locks: i32 = "4000", ReadOnly, Between(2000, 10_000), "Maximum value of share.partition.max.record.locks.";
    "group.share.max.share.sessions" group_share_max_share_sessions: i32 = "2000", ReadOnly, AtLeast(1), "Maximum number of share sessions on a broker; a member has one on each broker that it fetches from.";
    "group.streams.session.timeout.ms" group_streams_session_timeout_ms: i32 = "45000", ReadOnly, AtLeast(1), "Default session timeout in milliseconds of members of streams groups.";
    "group.streams.min.session.timeout.ms" group_streams_min_session_timeout_ms: i32 = "45000", ReadOnly, AtLeast(1), "Minimum value of streams.session.timeout.ms in milliseconds.";
    "group.streams.max.session.timeout.ms" group_streams_max_session_timeout_ms: i32 = "60000", ReadOnly, AtLeast(1), "Maximum value of streams.session.timeout.ms in milliseconds.";
    "group.streams.heartbeat.interval.ms" group_streams_heartbeat_interval_ms: i32 = "5000", ReadOnly, AtLeast(1), "Default heartbeat interval in milliseconds of members of streams groups.";
    "group.streams.min.heartbeat.interval.ms" group_streams_min_heartbeat_interval_ms: i32 = "5000", ReadOnly, AtLeast(1), "Minimum value of streams.heartbeat.interval.ms in milliseconds.";
    "group.streams.max.heartbeat.interval.ms" group_streams_max_heartbeat_interval_ms: i32 = "15000", ReadOnly, AtLeast(1), "Maximum value of streams.heartbeat.interval.ms in milliseconds.";
    "group.streams.assignment.interval.ms" group_streams_assignment_interval_ms: i32 = "1000", ClusterWide, AtLeast(0), "Default minimum time in milliseconds between two assignments of a streams group.";
    "group.streams.min.assignment.interval.ms" group_streams_min_assignment_interval_ms: i32 = "0", ReadOnly, AtLeast(0), "Minimum value of streams.assignment.interval.ms in milliseconds.";
    "group.streams.max.assignment.interval.ms" group_streams_max_assignment_interval_ms: i32 = "15000", ReadOnly, AtLeast(0), "Maximum value of streams.assignment.interval.ms in milliseconds.";
    "group.streams.initial.rebalance.delay.ms" group_streams_initial_rebalance_delay_ms: i32 = "3000", ReadOnly, AtLeast(0), "Default time in milliseconds that an empty streams group waits for more members after the first one joined.";
    "group.streams.num.standby.replicas" group_streams_num_standby_replicas: i32 = "0", ReadOnly, AtLeast(0), "Default number of standby replicas of each task of a streams group.";
    "group.streams.max.standby.replicas" group_streams_max_standby_replicas: i32 = "2", ReadOnly, AtLeast(0), "Maximum value of streams.num.standby.replicas.";
    "group.streams.task.offset.interval.ms" group_streams_task_offset_interval_ms: i32 = "60000", ReadOnly, AtLeast(1), "Default interval in milliseconds in which members of streams groups report the offsets of their tasks.";
    "group.streams.min.task.offset.interval.ms" group_streams_min_task_offset_interval_ms: i32 = "15000", ReadOnly, AtLeast(1), "Minimum value of streams.task.offset.interval.ms in milliseconds.";
    "group.streams.acceptable.recovery.lag" group_streams_acceptable_recovery_lag: i64 = "10000", ReadOnly, AtLeast(0), "Default maximum lag in records at which a task's state counts as caught up.";
    "group.streams.rack.aware.assignment.tags" group_streams_rack_aware_assignment_tags: Vec<String> = "", ReadOnly, Distinct, "Client tags that members of streams groups must have. Members without them get a warning. Kafka's assignor does not use the tags yet, and neither does klamm's.";
    "group.streams.assignors" group_streams_assignors: Vec<String> = "sticky", ReadOnly, Checked(check_streams_assignors, "[sticky]"), "Assignors of streams groups; there is only one.";
    "group.streams.topology.description.plugin.class" group_streams_topology_description_plugin_class: Option<ClassName> = null, ReadOnly, Checked(check_topology_store, "Kafka's class"), "Store of the topologies that streams applications describe: org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin keeps them until the broker stops. Without it none is stored.";
    "group.streams.max.size" group_streams_max_size: i32 = "2147483647", ReadOnly, AtLeast(1), "Maximum number of members of a streams group.";
    "offset.metadata.max.bytes" offset_metadata_max_bytes: i32 = "4096", ReadOnly, Any, "Maximum size in bytes of the metadata of a committed offset.";
    "offsets.commit.timeout.ms" offsets_commit_timeout_ms: i32 = "5000", ReadOnly, AtLeast(1), "Time in milliseconds that a change of a group, such as an offset commit, waits for its replicas.";
    "offsets.retention.minutes" offsets_retention_minutes: i32 = "10080", ReadOnly, AtLeast(1), "Time in minutes for which the offsets of a group without members are kept.";
    "offsets.retention.check.interval.ms" offsets_retention_check_interval_ms: i64 = "600000", ReadOnly, AtLeast(1), "Interval in milliseconds at which klamm checks for expired offsets.";
    "offsets.topic.num.partitions" offsets_topic_num_partitions: i32 = "50", ReadOnly, AtLeast(1), "Number of partitions of __consumer_offsets.";
    "offsets.topic.replication.factor" offsets_topic_replication_factor: i16 = "1", ReadOnly, AtLeast(1), "Replication factor of __consumer_offsets. By default three, or as many as there are brokers." differs "3" "a single node can have only one replica";
    "offsets.topic.segment.bytes" offsets_topic_segment_bytes: i32 = "104857600", ReadOnly, AtLeast(1), "segment.bytes of __consumer_offsets.";

    // Producers and transactions.
    "producer.id.expiration.ms" producer_id_expiration_ms: i32 = "86400000", ClusterWide, AtLeast(1), "Time in milliseconds for which the state of an inactive idempotent producer is kept.";
    "producer.id.expiration.check.interval.ms" producer_id_expiration_check_interval_ms: i32 = "600000", ReadOnly, AtLeast(1), "Interval in milliseconds at which klamm checks for expired producers.";
    "transaction.max.timeout.ms" transaction_max_timeout_ms: i32 = "900000", ReadOnly, AtLeast(1), "Maximum transaction timeout in milliseconds that a producer can request.";
    "transactional.id.expiration.ms" transactional_id_expiration_ms: i32 = "604800000", ReadOnly, AtLeast(1), "Time in milliseconds for which an unused transactional id is kept.";
    "transaction.abort.timed.out.transaction.cleanup.interval.ms" transaction_abort_timed_out_transaction_cleanup_interval_ms: i32 = "10000", ReadOnly, AtLeast(1), "Interval in milliseconds at which klamm aborts transactions that timed out.";
    "transaction.remove.expired.transaction.cleanup.interval.ms" transaction_remove_expired_transaction_cleanup_interval_ms: i32 = "3600000", ReadOnly, AtLeast(1), "Interval in milliseconds at which klamm removes expired transactional ids.";
    "transaction.partition.verification.enable" transaction_partition_verification_enable: bool = "true", ClusterWide, Any, "Verifies the first batch of a transaction in a partition with the transaction coordinator, if the producer adds partitions implicitly.";
    "add.partitions.to.txn.retry.backoff.ms" add_partitions_to_txn_retry_backoff_ms: i32 = "20", ReadOnly, AtLeast(1), "Backoff in milliseconds before a request checks again whether the previous transaction is complete, unless it is notified earlier.";
    "add.partitions.to.txn.retry.backoff.max.ms" add_partitions_to_txn_retry_backoff_max_ms: i32 = "100", ReadOnly, AtLeast(0), "Maximum time in milliseconds that a request waits for the previous transaction to complete.";
    "transaction.state.log.num.partitions" transaction_state_log_num_partitions: i32 = "50", ReadOnly, AtLeast(1), "Number of partitions of __transaction_state.";
    "transaction.state.log.replication.factor" transaction_state_log_replication_factor: i16 = "1", ReadOnly, AtLeast(1), "Replication factor of __transaction_state. By default three, or as many as there are brokers." differs "3" "a single node can have only one replica";
    "transaction.state.log.min.isr" transaction_state_log_min_isr: i32 = "1", ReadOnly, AtLeast(1), "min.insync.replicas of __transaction_state. By default 2 with three brokers, or with two and min.insync.replicas above 1." differs "2" "a single node can have only one replica";
    "transaction.state.log.segment.bytes" transaction_state_log_segment_bytes: i32 = "104857600", ReadOnly, AtLeast(1), "segment.bytes of __transaction_state.";

    // Share groups.
    "share.coordinator.state.topic.num.partitions" share_coordinator_state_topic_num_partitions: i32 = "50", ReadOnly, AtLeast(1), "Number of partitions of __share_group_state.";
    "share.coordinator.state.topic.replication.factor" share_coordinator_state_topic_replication_factor: i16 = "1", ReadOnly, AtLeast(1), "Replication factor of __share_group_state. By default three, or as many as there are brokers." differs "3" "a single node can have only one replica";
    "share.coordinator.state.topic.min.isr" share_coordinator_state_topic_min_isr: i16 = "1", ReadOnly, AtLeast(1), "min.insync.replicas of __share_group_state. By default 2 with three brokers, or with two and min.insync.replicas above 1." differs "2" "a single node can have only one replica";
    "share.coordinator.state.topic.segment.bytes" share_coordinator_state_topic_segment_bytes: i32 = "104857600", ReadOnly, AtLeast(1), "segment.bytes of __share_group_state.";
    "share.coordinator.state.topic.prune.interval.ms" share_coordinator_state_topic_prune_interval_ms: i32 = "300000", ReadOnly, AtLeast(1), "Interval in milliseconds at which obsolete records of __share_group_state are deleted.";
    "share.coordinator.cold.partition.snapshot.interval.ms" share_coordinator_cold_partition_snapshot_interval_ms: i32 = "300000", ReadOnly, AtLeast(1), "Time in milliseconds after which an unchanged share partition gets a snapshot, so that older records can be deleted.";
    "share.coordinator.snapshot.update.records.per.snapshot" share_coordinator_snapshot_update_records_per_snapshot: i32 = "500", ReadOnly, Between(0, 500), "Number of updates of a share partition after which a snapshot of its state is written.";
    "share.coordinator.write.timeout.ms" share_coordinator_write_timeout_ms: i32 = "5000", ReadOnly, AtLeast(1), "Time in milliseconds that a state change of a share partition waits for its replicas.";
    "share.coordinator.state.topic.compression.codec" share_coordinator_state_topic_compression_codec: i32 = "0", ReadOnly, Between(0, 4), "Compression of __share_group_state: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.";
    "share.coordinator.load.buffer.size" share_coordinator_load_buffer_size: i32 = "5242880", ReadOnly, AtLeast(1), "Bytes of __share_group_state that are read at a time when a broker loads a partition of it.";

    "cordoned.log.dirs" cordoned_log_dirs: Vec<String> = "", PerBroker, Distinct, "`*` or the data directory: new partitions are not placed on this broker, for instance before it is removed.";
    "replica.high.watermark.checkpoint.interval.ms" replica_high_watermark_checkpoint_interval_ms: i64 = "5000", ReadOnly, Any, "Maximum time in milliseconds until a changed high watermark of a replicated partition is stored. Below 1, only appends and a graceful shutdown store it.";
    "klamm.backup.allow.anonymous" klamm_backup_allow_anonymous: bool = "false", ReadOnly, Any, "Lets unauthenticated clients on other machines run `klamm backup` on a node without an authorizer. A backup can contain deleted records and passwords.";
    "klamm.cluster.auto.create" klamm_cluster_auto_create: bool = "true", ReadOnly, Any, "Lets a node with an empty data directory found a cluster. If unset, a node that was in a cluster of several does not, and static voters do only when all of them run.";
    "klamm.kafka.version" klamm_kafka_version: Option<String> = null, ReadOnly, Checked(crate::kafka_version::check, "3.9, or 4.0 to 4.4"), "Offers clients only the APIs, versions and features of this release of Apache Kafka, as `--kafka-version` does.";
    "klamm.replication.auto" klamm_replication_auto: bool = "false", ClusterWide, Any, "Gives a new topic one replica per broker, up to three, unless default.replication.factor is set. `--join` enables it. A node that starts with true stores that for the cluster, unless it has a value.";
    "klamm.security.lower" klamm_security_lower: Vec<String> = "", ReadOnly, ListOf(&["tls", "logins", "acls"]), "Protections that this start may weaken: tls, logins or acls. Remove the key afterwards.";
    "klamm.http.trust.loopback" klamm_http_trust_loopback: bool = "false", ReadOnly, Any, "Lets clients on the node's machine use the HTTP port without a login, including those of a proxy or tunnel. If unset, it is true on a node without logins.";
    "klamm.http.metrics.allow.anonymous" klamm_http_metrics_allow_anonymous: bool = "false", ReadOnly, Any, "Serves `/metrics` without a login on a node that has logins. Metrics name topics and groups.";
    "klamm.remote.url" klamm_remote_url: Option<String> = null, ReadOnly, Any, "Location of tiered storage, as `--remote` sets it: s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or a directory.";
    "klamm.remote.instance.credentials" klamm_remote_instance_credentials: bool = "false", ReadOnly, Any, "Lets tiered storage get credentials from the cloud's instance metadata service.";
    "klamm.log.preserve.ms" klamm_log_preserve_ms: i64 = "259200000", ClusterWide, Between(0, 518_400_000), "Time in milliseconds for which stray logs and copies of truncated records are kept, and in a cluster with backups also deleted segments in tiered storage.";
    "klamm.retention.hold.topics" klamm_retention_hold_topics: Vec<String> = "", ClusterWide, Any, "Topics whose records, tombstones and committed offsets do not expire, or `*` for all. `klamm restore` lists the topics that it restores.";
    "klamm.log.scrub.interval.ms" klamm_log_scrub_interval_ms: i64 = "86400000", ReadOnly, AtLeast(0), "Pause in milliseconds between two background passes that verify the checksums of all records; 0 disables them.";
    "klamm.log.write.buffer.bytes" klamm_log_write_buffer_bytes: Option<i64> = null, ReadOnly, Between(50_331_648, 2_147_483_648), "Memory that writes to a disk may take while they await a flush, in steps of 16 MiB. The default is an eighth of the memory of the container or machine, between 48 and 128 MiB.";
    "klamm.remote.snapshot.interval.ms" klamm_remote_snapshot_interval_ms: i64 = "60000", ReadOnly, AtLeast(0), "Interval in milliseconds in which topics, configurations, committed offsets and schemas are saved to tiered storage for `klamm restore --remote`; 0 disables it.";
    "remote.log.storage.system.enable" remote_log_storage_system_enable: bool = "false", ReadOnly, Any, "Enables tiered storage; `--remote` implies it.";
    "remote.log.storage.manager.class.name" remote_log_storage_manager_class_name: Option<String> = null, ReadOnly, Any, "Plugin whose layout and keys klamm uses instead of `--remote`: Aiven's RemoteStorageManager, or Kafka's LocalTieredStorage.";
    "remote.log.storage.manager.impl.prefix" remote_log_storage_manager_impl_prefix: Option<String> = "rsm.config.", ReadOnly, Any, "Prefix of that plugin's keys.";
    "remote.log.metadata.manager.class.name" remote_log_metadata_manager_class_name: Option<String> = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager", ReadOnly, Any, "Store of the remote segments' metadata; klamm has only the default.";
    "remote.log.metadata.manager.impl.prefix" remote_log_metadata_manager_impl_prefix: Option<String> = "rlmm.config.", ReadOnly, Any, "Prefix of the keys for the topic __remote_log_metadata.";
    "remote.log.manager.task.interval.ms" remote_log_manager_task_interval_ms: i64 = "30000", ReadOnly, AtLeast(1), "Interval in milliseconds in which segments are copied to tiered storage, and the retention of tiered topics is applied.";
    "remote.log.manager.copy.max.bytes.per.second" remote_log_manager_copy_max_bytes_per_second: i64 = "9223372036854775807", ClusterWide, AtLeast(1), "Limit of a broker's uploads to tiered storage.";
    "remote.log.manager.copy.quota.window.num" remote_log_manager_copy_quota_window_num: i32 = "11", ReadOnly, AtLeast(1), "Number of windows over which the upload rate is measured.";
    "remote.log.manager.copy.quota.window.size.seconds" remote_log_manager_copy_quota_window_size_seconds: i32 = "1", ReadOnly, AtLeast(1), "Length of each of those windows.";
    "remote.log.manager.fetch.max.bytes.per.second" remote_log_manager_fetch_max_bytes_per_second: i64 = "9223372036854775807", ClusterWide, AtLeast(1), "Limit of a broker's downloads from tiered storage; above it, fetches get no remote records.";
    "remote.log.manager.fetch.quota.window.num" remote_log_manager_fetch_quota_window_num: i32 = "11", ReadOnly, AtLeast(1), "Number of windows over which the download rate is measured.";
    "remote.log.manager.fetch.quota.window.size.seconds" remote_log_manager_fetch_quota_window_size_seconds: i32 = "1", ReadOnly, AtLeast(1), "Length of each of those windows.";
    "remote.fetch.max.wait.ms" remote_fetch_max_wait_ms: i32 = "500", ClusterWide, AtLeast(1), "Time in milliseconds for which a fetch waits for records from tiered storage, even if it asks for less. The download continues afterwards.";
    "remote.list.offsets.request.timeout.ms" remote_list_offsets_request_timeout_ms: i64 = "30000", ClusterWide, AtLeast(1), "Time limit in milliseconds for a search by timestamp in tiered storage, unless the request has its own.";
    "follower.fetch.last.tiered.offset.enable" follower_fetch_last_tiered_offset_enable: bool = "false", ClusterWide, Any, "Lets an empty follower start after the last segment in tiered storage, instead of at the leader's first local record.";
    "log.remote.copy.lag.bytes" log_remote_copy_lag_bytes: i64 = "-1", ClusterWide, AtLeast(-1), "Default of remote.copy.lag.bytes.";
    "log.remote.copy.lag.ms" log_remote_copy_lag_ms: i64 = "0", ClusterWide, AtLeast(-1), "Default of remote.copy.lag.ms.";
}

/// Values of `compression.type`.
pub(crate) const COMPRESSION_TYPES: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
/// Values of `message.timestamp.type`.
pub(crate) const TIMESTAMP_TYPES: &[&str] = &["CreateTime", "LogAppendTime"];

/// Checks the level of gzip: 1 to 9, or -1 for the library's default.
pub(crate) fn check_gzip_level(value: &ParsedConfigValue) -> Result<(), String> {
    let valid = matches!(value, ParsedConfigValue::Integer(-1 | 1..=9));
    valid.then_some(()).ok_or_else(|| "Value must be between 1 and 9 or equal to -1".to_owned())
}

fn check_address_limits(value: &ParsedConfigValue) -> Result<(), String> {
    let ParsedConfigValue::Text(text) = value else { return Ok(()) };
    address_limits(text).map(|_| ())
}

fn check_migration_policy(value: &ParsedConfigValue) -> Result<(), String> {
    let ParsedConfigValue::Text(text) = value else { return Ok(()) };
    let is_valid = ["bidirectional", "disabled", "downgrade", "upgrade"]
        .iter()
        .any(|word| text.eq_ignore_ascii_case(word));
    is_valid.then_some(()).ok_or_else(|| {
        "String must be one of (case insensitive): DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL".to_owned()
    })
}

/// Package of Kafka's assignor classes.
const ASSIGNORS: &str = "org.apache.kafka.coordinator.group.assignor.";

/// Returns the name of an assignor that is given by name or by class.
fn assignor(text: &str) -> String {
    let class = text.strip_prefix(ASSIGNORS).and_then(|class| class.strip_suffix("Assignor"));
    class.map_or_else(|| text.to_owned(), str::to_lowercase)
}

fn check_assignors(value: &ParsedConfigValue, built_in: &[&str]) -> Result<(), String> {
    let ParsedConfigValue::List(names) = value else { return Ok(()) };
    match names.iter().find(|name| !built_in.contains(&assignor(name).as_str())) {
        Some(name) => {
            Err(format!("klamm cannot run the Java class {name}: use one of {}", built_in.join(", ")))
        }
        None if names.is_empty() => {
            Err(format!("at least one assignor is required: {}", built_in.join(", ")))
        }
        None => Ok(()),
    }
}

fn check_consumer_assignors(value: &ParsedConfigValue) -> Result<(), String> {
    check_assignors(value, &["range", "uniform"])
}

fn check_share_assignors(value: &ParsedConfigValue) -> Result<(), String> {
    check_assignors(value, &["simple"])?;
    let ParsedConfigValue::List(names) = value else { return Ok(()) };
    let count = names.iter().collect::<BTreeSet<_>>().len();
    let text = || format!("group.share.assignors must contain exactly one assignor, but found {count}");
    if count == 1 { Ok(()) } else { Err(text()) }
}

fn check_streams_assignors(value: &ParsedConfigValue) -> Result<(), String> {
    check_assignors(value, &["sticky"])
}

/// Kafka's store of topology descriptions in memory.
const TOPOLOGY_STORE: &str = "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin";

fn check_topology_store(value: &ParsedConfigValue) -> Result<(), String> {
    let ParsedConfigValue::Text(class) = value else { return Ok(()) };
    if class.is_empty() || class == TOPOLOGY_STORE {
        return Ok(());
    }
    Err(format!("klamm cannot run the Java class {class}: use {TOPOLOGY_STORE}"))
}

/// Reads `address:count,…`. The count follows the last colon, as IPv6 addresses contain colons.
fn address_limits(text: &str) -> Result<Vec<(String, i32)>, String> {
    let pairs = text.split(',').map(str::trim).filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| {
            let (address, count) = pair.rsplit_once(':').ok_or("expected address:count pairs")?;
            let count = count.trim().parse::<i32>().map_err(|_| "expected a number after the address")?;
            let address = address.trim().trim_start_matches('[').trim_end_matches(']');
            Ok((address.to_owned(), count))
        })
        .collect()
}

/// Prefix of keys for a single listener.
const LISTENER_PREFIX: &str = "listener.name.";
pub(crate) const MAX_CONNECTIONS: &str = "max.connections";
pub(crate) const MAX_CONNECTION_CREATION_RATE: &str = "max.connection.creation.rate";

/// Connection limits of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenerLimits {
    /// Maximum number of open connections.
    pub connections_max: i32,
    /// Maximum number of new connections per second.
    pub creation_rate: i32,
}

/// Returns the limit that a key sets for a single listener; `None` for other keys.
pub fn listener_limit(name: &str) -> Option<&'static str> {
    let key = key_in_listener(name)?;
    [MAX_CONNECTIONS, MAX_CONNECTION_CREATION_RATE].into_iter().find(|limit_key| *limit_key == key)
}

/// Returns the key in `listener.name.<name>.[<mechanism>.]<key>`.
fn key_in_listener(name: &str) -> Option<&str> {
    name.strip_prefix(LISTENER_PREFIX)?.split_once('.').map(|(_, key)| key)
}

/// Finds the declaration of a broker key, even if it is set for a single listener (`KafkaConfig.configType`).
pub fn declared_key(name: &str) -> Option<&'static ConfigKey> {
    let exact = |name: &str| {
        find(BROKER_KEYS, name).or_else(|| find(SECURITY_KEYS, name)).or_else(|| unsupported::find(name))
    };
    exact(name).or_else(|| {
        let key = key_in_listener(name)?;
        exact(key).or_else(|| exact(unsupported::listener_key(name)?))
    })
}

/// True for keys that can lock out clients. For these, the command line overrides stored values, so that an
/// administrator can always regain access.
pub fn can_lock_out(name: &str) -> bool {
    let families = ["max.connection", "ssl.", "sasl.", LISTENER_PREFIX];
    let single = ["authorizer.class.name", "connections.max.reauth.ms", "principal.builder.class"];
    families.iter().any(|family| name.starts_with(family)) || single.contains(&name)
}

impl BrokerConfig {
    /// Creates a configuration from static values (file, environment, command line).
    ///
    /// # Errors
    /// The first invalid value, or conflicting values.
    pub fn from_static(values: BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut values = values;
        match (values.get("broker.id").cloned(), values.get("node.id").cloned()) {
            (Some(id), None) => drop(values.insert("node.id".to_owned(), id)),
            (None, Some(id)) => drop(values.insert("broker.id".to_owned(), id)),
            (None, None) | (Some(_), Some(_)) => {}
        }
        Self::from_layers(Layers { statics: Arc::new(values), ..Layers::default() })
    }

    /// Replaces the node id by one that was chosen automatically.
    ///
    /// # Errors
    /// Values that conflict with this id.
    pub fn with_node_id(&self, id: i32) -> Result<Self, ConfigError> {
        let mut values = self.layers.statics.as_ref().clone();
        values.insert("node.id".to_owned(), id.to_string());
        Ok(Self::from_static(values)?.pinned(self.layers.pinned.iter()))
    }

    /// Marks keys that are set on the command line.
    #[must_use]
    pub fn pinned<'a>(self, names: impl Iterator<Item = &'a String>) -> Self {
        let pinned = names.filter(|name| can_lock_out(name)).cloned().collect();
        Self { layers: Arc::new(Layers { pinned: Arc::new(pinned), ..Layers::clone(&self.layers) }), ..self }
    }

    /// Applies stored dynamic values. Invalid ones are ignored and returned as errors: this version may be stricter
    /// than the one that accepted them, and the static values may have changed.
    pub fn with_stored(
        &self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> (Self, Vec<ConfigError>) {
        if let Ok(config) = self.with_dynamic(cluster, broker) {
            return (config, Vec::new());
        }

        let mut config = self.clone();
        let mut valid_cluster = BTreeMap::new();
        let mut valid_broker = BTreeMap::new();
        let all = cluster.iter().map(|pair| (true, pair)).chain(broker.iter().map(|pair| (false, pair)));
        let mut remaining: Vec<_> = all.collect();

        // Some values are valid only together with others that come later, so the rejected ones are tried again.
        loop {
            let mut rejected = Vec::new();
            let mut errors = Vec::new();
            for &(is_cluster_value, (name, value)) in &remaining {
                let mut new_cluster = valid_cluster.clone();
                let mut new_broker = valid_broker.clone();
                let values = if is_cluster_value { &mut new_cluster } else { &mut new_broker };
                values.insert(name.clone(), value.clone());

                match self.with_dynamic(&new_cluster, &new_broker) {
                    Ok(new_config) => {
                        config = new_config;
                        valid_cluster = new_cluster;
                        valid_broker = new_broker;
                    }
                    Err(error) => {
                        errors.push(error);
                        rejected.push((is_cluster_value, (name, value)));
                    }
                }
            }

            if rejected.is_empty() || rejected.len() == remaining.len() {
                return (config, errors);
            }
            remaining = rejected;
        }
    }

    /// Replaces the dynamic values: those of the whole cluster, and those of this broker, which take precedence.
    /// Read-only and invalid values were rejected when they were set.
    ///
    /// # Errors
    /// The first invalid value, or conflicting values.
    pub fn with_dynamic(
        &self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> Result<Self, ConfigError> {
        Self::from_layers(Layers {
            statics: Arc::clone(&self.layers.statics),
            cluster: Arc::new(cluster.clone()),
            broker: Arc::new(broker.clone()),
            resource: BTreeMap::new(),
            pinned: Arc::clone(&self.layers.pinned),
        })
    }

    fn from_layers(layers: Layers) -> Result<Self, ConfigError> {
        let values = layers.effective();
        super::oauth::check(&values)?;
        let config = Self::read(&values, Arc::new(layers))?;
        config.check()?;
        Ok(config)
    }

    /// True if the file, the environment or the command line sets this default for topics, in any unit.
    pub fn has_static_default(&self, name: &str) -> bool {
        let all = crate::topic::TOPIC_KEYS.iter().map(|key| crate::topic::broker_synonyms(key.name));
        let mut synonyms =
            all.filter(|synonyms| synonyms.iter().any(|(synonym, _)| *synonym == name)).flatten();
        synonyms.any(|(synonym, _)| self.layers.statics.contains_key(*synonym))
    }

    /// Entries of `klamm.retention.hold.topics`.
    pub fn held_topics(&self) -> impl Iterator<Item = &str> {
        self.klamm_retention_hold_topics.iter().map(String::as_str)
    }

    /// Static value of `min.insync.replicas`, if it is set.
    pub fn min_isr_of_file(&self) -> Option<i32> {
        let text = self.layers.statics.get("min.insync.replicas")?;
        text.trim().parse().ok()
    }

    /// True if the broker keeps the topologies that streams applications describe.
    pub fn keeps_topologies(&self) -> bool {
        let class = self.group_streams_topology_description_plugin_class.as_ref();
        class.is_some_and(|class| !class.0.is_empty())
    }

    /// Names of the assignors that members of consumer groups can request.
    pub fn consumer_assignors(&self) -> impl Iterator<Item = String> {
        self.group_consumer_assignors.iter().map(|name| assignor(name))
    }

    /// Connection limits of single addresses (`max.connections.per.ip.overrides`).
    pub fn connection_limits_by_address(&self) -> Vec<(String, i32)> {
        address_limits(&self.max_connections_per_ip_overrides).unwrap_or_default()
    }

    /// Limits of one listener: its own, or those of the broker (`ListenerConnectionQuota`).
    pub fn listener_limits(&self, listener: &str) -> ListenerLimits {
        let own = |key: &str, otherwise: i32| {
            let name = format!("{LISTENER_PREFIX}{}.{key}", listener.to_lowercase());
            self.layers.get(&name).and_then(|text| text.trim().parse().ok()).unwrap_or(otherwise)
        };
        ListenerLimits {
            connections_max: own(MAX_CONNECTIONS, self.max_connections),
            creation_rate: own(MAX_CONNECTION_CREATION_RATE, self.max_connection_creation_rate),
        }
    }

    /// Numeric value of a key, for checks that apply to a family of keys; `None` for an unknown key.
    pub(crate) fn number(&self, name: &str) -> Option<i64> {
        let text = self.layers.get(name).or_else(|| declared_key(name)?.default)?;
        text.trim().parse().ok()
    }

    pub(crate) fn topic_default_ms(&self, name: &str) -> i64 {
        self.topic_default(name).and_then(|text| text.parse().ok()).unwrap_or(0)
    }
}

impl Default for BrokerConfig {
    #[expect(clippy::expect_used, reason = "the defaults are constants, covered by a test")]
    fn default() -> Self {
        Self::from_static(BTreeMap::new()).expect("the defaults are valid")
    }
}
