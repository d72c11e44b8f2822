//! All metrics: `kind CONSTANT = "name" [labels] also [other names], "help";`.
//!
//! The names are those that the usual rules of the JMX exporter generate from Apache Kafka's beans (`PerSec` →
//! `_total`), and those of kafka_exporter for topics and groups. Other rules keep `PerSec`; dashboards for these
//! find the metrics by their other names.

/// Kind of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// Only increases while the broker runs.
    Counter,
    /// Can go up and down.
    Gauge,
    /// Quantiles, sum and count of observed values.
    Summary,
}

impl MetricKind {
    /// Prometheus' name of the kind.
    pub fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Summary => "summary",
        }
    }
}

/// Declaration of a metric.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    pub name: &'static str,
    pub kind: MetricKind,
    pub labels: &'static [&'static str],
    /// Other names of the same metric, which dashboards for other exporters of Kafka use.
    pub also: &'static [&'static str],
    pub help: &'static str,
}

macro_rules! metrics {
    ($($kind:ident $constant:ident = $name:literal [$($label:literal),*] $(also [$($also:literal),*])?, $help:literal;)*) => {
        $(
            #[doc = $help]
            pub const $constant: Metric = Metric {
                name: $name,
                kind: MetricKind::$kind,
                labels: &[$($label),*],
                also: &[$($($also),*)?],
                help: $help,
            };
        )*
        /// All metrics in the order of the documentation.
        pub const TABLE: &[&Metric] = &[$(&$constant),*];
    };
}

metrics! {
    Counter MESSAGES_IN_TOTAL = "kafka_server_brokertopicmetrics_messagesin_total" ["topic"] also ["kafka_server_brokertopicmetrics_messagesinpersec", "kafka_server_brokertopicmetrics_messagesinpersec_total"], "Records appended by producers.";
    Counter BYTES_IN_TOTAL = "kafka_server_brokertopicmetrics_bytesin_total" ["topic"] also ["kafka_server_brokertopicmetrics_bytesinpersec", "kafka_server_brokertopicmetrics_bytesinpersec_total"], "Bytes of record batches appended by producers.";
    Counter BYTES_OUT_TOTAL = "kafka_server_brokertopicmetrics_bytesout_total" ["topic"] also ["kafka_server_brokertopicmetrics_bytesoutpersec", "kafka_server_brokertopicmetrics_bytesoutpersec_total"], "Bytes of record batches sent to consumers.";
    Counter REPLICATION_BYTES_IN_TOTAL = "kafka_server_brokertopicmetrics_replicationbytesin_total" ["topic"], "Bytes of record batches fetched from leaders.";
    Counter REPLICATION_BYTES_OUT_TOTAL = "kafka_server_brokertopicmetrics_replicationbytesout_total" ["topic"], "Bytes of record batches sent to followers.";
    Counter TOTAL_PRODUCE_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_totalproducerequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_totalproducerequestspersec", "kafka_server_brokertopicmetrics_totalproducerequestspersec_total"], "Produce requests, once per partition in them.";
    Counter TOTAL_FETCH_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_totalfetchrequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_totalfetchrequestspersec", "kafka_server_brokertopicmetrics_totalfetchrequestspersec_total"], "Fetch requests, once per partition in them; partitions of a session without new records are not counted.";
    Counter FAILED_PRODUCE_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_failedproducerequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_failedproducerequestspersec_total"], "Produce requests that failed, once per partition.";
    Counter FAILED_FETCH_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_failedfetchrequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_failedfetchrequestspersec_total"], "Fetch requests that failed, once per partition.";

    Counter TOTAL_SHARE_FETCH_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_totalsharefetchrequests_total" ["topic"], "Fetches of share groups, once per partition.";
    Counter FAILED_SHARE_FETCH_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_failedsharefetchrequests_total" ["topic"], "Fetches of share groups that failed, once per partition.";
    Counter TOTAL_SHARE_ACKNOWLEDGEMENT_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_totalshareacknowledgementrequests_total" ["topic"], "Acknowledgements of share groups, once per partition.";
    Counter FAILED_SHARE_ACKNOWLEDGEMENT_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_failedshareacknowledgementrequests_total" ["topic"], "Acknowledgements of share groups that failed, once per partition.";

    Counter REQUESTS_TOTAL = "kafka_network_requestmetrics_requests_total" ["request", "version"] also ["kafka_network_requestmetrics_requestspersec"], "Requests by API and version.";
    Summary TOTAL_TIME_MS = "kafka_network_requestmetrics_totaltimems" ["request"], "Milliseconds from the arrival of a request until its response is sent.";
    Summary REQUEST_QUEUE_TIME_MS = "kafka_network_requestmetrics_requestqueuetimems" ["request"], "Milliseconds that a request waited until its handling began.";
    Summary LOCAL_TIME_MS = "kafka_network_requestmetrics_localtimems" ["request"], "Milliseconds spent on handling a request.";
    Summary REMOTE_TIME_MS = "kafka_network_requestmetrics_remotetimems" ["request"], "Milliseconds that a request waited for other events, such as new records.";
    Summary RESPONSE_QUEUE_TIME_MS = "kafka_network_requestmetrics_responsequeuetimems" ["request"], "Milliseconds that a response waited until earlier ones were sent.";
    Summary RESPONSE_SEND_TIME_MS = "kafka_network_requestmetrics_responsesendtimems" ["request"], "Milliseconds spent on sending a response.";
    Gauge CLIENT_METRICS_INSTANCES = "kafka_server_client_metrics_instance_count" [], "Clients that push their metrics to this broker.";
    Counter CLIENT_METRICS_UNKNOWN_SUBSCRIPTION_TOTAL = "kafka_server_client_metrics_unknown_subscription_request_total" [], "Pushed client metrics with an outdated subscription.";
    Counter CLIENT_METRICS_THROTTLE_TOTAL = "kafka_server_client_metrics_throttle_total" [], "Client metrics requests before the end of the push interval.";
    Counter CLIENT_METRICS_EXPORT_TOTAL = "kafka_server_client_metrics_plugin_export_total" [], "Accepted pushes of client metrics.";
    Counter CLIENT_METRICS_ERROR_TOTAL = "kafka_server_client_metrics_plugin_error_total" [], "Pushed client metrics that could not be decoded.";
    Counter CLIENT_METRICS_DROPPED_TOTAL = "kafka_server_client_metrics_dropped_total" [], "Pushed values that were dropped for lack of space.";
    Gauge CONNECTION_COUNT = "kafka_server_socket_server_metrics_connection_count" ["listener"] also ["kafka_server_socketservermetrics_connection_count"], "Open connections.";
    Counter CONNECTION_CREATION_TOTAL = "kafka_server_socket_server_metrics_connection_creation_total" ["listener"], "Connections accepted since startup.";
    Gauge TLS_CERTIFICATE_EXPIRY = "klamm_tls_certificate_expiry_timestamp_seconds" ["listener", "usage", "subject"], "Expiry of a certificate in use, as Unix time in seconds. The usage is server or client (towards other nodes) for the chains of the keystore, and trusted for the truststore.";
    Gauge TLS_CERTIFICATE_NOT_BEFORE = "klamm_tls_certificate_not_before_timestamp_seconds" ["listener", "usage", "subject"], "Start of that certificate's validity, as Unix time in seconds.";
    Counter TLS_RELOAD_FAILURES_TOTAL = "klamm_tls_reload_failures_total" ["listener"], "Reloads that rejected a keystore or truststore. It increases every five seconds until the store is corrected.";
    Counter AUTHENTICATION_SUCCESSES = "kafka_server_socket_server_metrics_successful_authentication_total" ["listener"] also ["kafka_server_socketservermetrics_successful_authentication_total"], "TLS handshakes and SASL authentications that succeeded since startup.";
    Counter AUTHENTICATION_FAILURES = "kafka_server_socket_server_metrics_failed_authentication_total" ["listener"] also ["kafka_server_socketservermetrics_failed_authentication_total"], "TLS handshakes and SASL authentications that failed since startup. The HTTP port is the listener `http`.";
    Counter REAUTHENTICATION_SUCCESSES = "kafka_server_socket_server_metrics_successful_reauthentication_total" ["listener"] also ["kafka_server_socketservermetrics_successful_reauthentication_total"], "Re-authentications that succeeded since startup.";
    Counter REAUTHENTICATION_FAILURES = "kafka_server_socket_server_metrics_failed_reauthentication_total" ["listener"] also ["kafka_server_socketservermetrics_failed_reauthentication_total"], "Re-authentications that failed since startup.";
    Counter EXPIRED_CONNECTIONS_KILLED = "kafka_server_socket_server_metrics_expired_connections_killed_count" ["listener"] also ["kafka_server_socketservermetrics_expired_connections_killed_count"], "Connections closed for a request after the end of their session.";
    Counter AUTHENTICATION_UNAVAILABLE = "klamm_authentication_unavailable_total" ["listener"], "Authentication attempts dropped before verification, as too many were waiting or the credentials were not loaded yet.";
    Gauge CONNECTION_CREATION_RATE = "kafka_server_socket_server_metrics_connection_creation_rate" ["listener"] also ["kafka_server_socketservermetrics_connection_creation_rate"], "Connections accepted per second, over the last minute.";
    Gauge CONNECTION_CLOSE_RATE = "kafka_server_socket_server_metrics_connection_close_rate" ["listener"] also ["kafka_server_socketservermetrics_connection_close_rate"], "Connections closed per second, over the last minute.";
    Gauge CONNECTIONS = "kafka_server_socket_server_metrics_connections" ["client_software_name", "client_software_version"] also ["kafka_server_socketservermetrics_connections"], "Open connections by client software, for up to a hundred names and versions.";
    Counter AUTHORIZATION_DENIED = "kafka_server_authorizer_authorization_denied_total" [], "Actions that the authorizer denied since startup, also in a dry run; only with an authorizer.";
    Gauge AUTHORIZER_DRY_RUN = "kafka_server_authorizer_dry_run" [], "1 if `klamm.acl.dry.run` lets denied requests through; only with an authorizer.";
    Gauge FETCH_SESSIONS = "kafka_server_fetchsessioncache_numincrementalfetchsessions" [], "Fetch sessions.";
    Gauge FETCH_SESSION_PARTITIONS = "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached" [], "Partitions in all fetch sessions.";
    Counter FETCH_SESSION_EVICTIONS_TOTAL = "kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total" [] also ["kafka_server_fetchsessioncache_incrementalfetchsessionevictionspersec"], "Fetch sessions that were evicted to make room for others.";
    Gauge QUOTA_BYTE_RATE = "kafka_server_quota_byte_rate" ["resource", "user", "clientId"], "Bytes per second of Produce or Fetch; only while there are quotas for them.";
    Gauge QUOTA_REQUEST_TIME = "kafka_server_quota_request_time" ["resource", "user", "clientId"], "Time spent on requests, in percent of one thread; only while there are quotas for it.";
    Gauge QUOTA_EXEMPT_REQUEST_TIME = "kafka_server_quota_exempt_request_time" ["resource"], "Time spent on requests that are exempt from quotas, in percent of one thread.";
    Gauge QUOTA_MUTATION_RATE = "kafka_server_quota_mutation_rate" ["resource", "user", "clientId"], "Partitions created and deleted per second; only while there are quotas for it.";
    Gauge QUOTA_TOKENS = "kafka_server_quota_tokens" ["resource", "user", "clientId"], "Partitions that can be created or deleted before throttling begins.";
    Gauge QUOTA_THROTTLE_TIME = "kafka_server_quota_throttle_time" ["resource", "user", "clientId"], "Average throttle time in milliseconds; absent without throttling in the last minute.";
    Gauge PRODUCE_BYTE_RATE = "kafka_server_produce_byte_rate" ["user", "client_id"], "The byte rate of Produce, with the name from other exporter rules.";
    Gauge PRODUCE_THROTTLE_TIME = "kafka_server_produce_throttle_time" ["user", "client_id"], "The throttle time of Produce, with the name from other exporter rules.";
    Gauge FETCH_BYTE_RATE = "kafka_server_fetch_byte_rate" ["user", "client_id"], "The byte rate of Fetch, with the name from other exporter rules.";
    Gauge FETCH_THROTTLE_TIME = "kafka_server_fetch_throttle_time" ["user", "client_id"], "The throttle time of Fetch, with the name from other exporter rules.";
    Gauge REQUEST_REQUEST_TIME = "kafka_server_request_request_time" ["user", "client_id"], "The request time, with the name from other exporter rules.";
    Gauge REQUEST_THROTTLE_TIME = "kafka_server_request_throttle_time" ["user", "client_id"], "The throttle time of requests, with the name from other exporter rules.";
    Gauge NETWORK_PROCESSOR_IDLE = "kafka_network_socketserver_networkprocessoravgidle_percent" [] also ["kafka_network_socketserver_networkprocessoravgidlepercent"], "Fraction of time, 0 to 1, that the worker threads were idle since the last scrape.";
    Gauge REQUEST_HANDLER_IDLE = "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent" [] also ["kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_oneminuterate"], "The same value: klamm has one thread pool where Kafka has two.";
    Counter REQUEST_HANDLER_IDLE_TOTAL = "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_total" [], "Average idle time of the worker threads since startup, in nanoseconds.";

    Gauge PROBLEMS = "klamm_problems" ["kind", "severity"], "Problems that this node finds, as `klamm doctor` and the console describe them; 0 for each other kind.";
    Gauge CLOCK_OFFSET = "klamm_clock_offset_seconds" [], "Time by which this node's clock is ahead of that of most nodes. Beyond 300 in either direction, nothing expires on it.";
    Gauge BROKER_STATE = "kafka_server_kafkaserver_brokerstate" [], "Kafka's BrokerState: 1 starting, 2 waiting to be unfenced, 3 running, 6 in controlled shutdown, 7 stopping.";
    Counter DISK_READ_BYTES = "kafka_server_kafkaserver_linux_disk_read_bytes" [], "Bytes that this process read from disks.";
    Counter DISK_WRITE_BYTES = "kafka_server_kafkaserver_linux_disk_write_bytes" [], "Bytes that this process wrote to disks.";
    Counter DISK_RCHAR = "kafka_server_kafkaserver_linux_disk_rchar" [], "Bytes that this process read from files and sockets, including page cache hits.";
    Counter DISK_WCHAR = "kafka_server_kafkaserver_linux_disk_wchar" [], "Bytes that this process wrote to files and sockets, including writes to the page cache.";
    Counter DISK_SYSCR = "kafka_server_kafkaserver_linux_disk_syscr" [], "Read system calls of this process.";
    Counter DISK_SYSCW = "kafka_server_kafkaserver_linux_disk_syscw" [], "Write system calls of this process.";
    Counter DISK_CANCELLED_WRITE_BYTES = "kafka_server_kafkaserver_linux_disk_cancelled_write_bytes" [], "Bytes that this process wrote to the page cache and deleted before they reached a disk.";
    Gauge PARTITION_COUNT = "kafka_server_replicamanager_partitioncount" [], "Partitions on this broker.";
    Gauge LEADER_COUNT = "kafka_server_replicamanager_leadercount" [], "Partitions that this broker leads.";
    Gauge UNDER_REPLICATED_PARTITIONS = "kafka_server_replicamanager_underreplicatedpartitions" [], "Leader partitions with fewer in-sync replicas than replicas.";
    Gauge UNDER_MIN_ISR_PARTITION_COUNT = "kafka_server_replicamanager_underminisrpartitioncount" [], "Leader partitions with fewer in-sync replicas than min.insync.replicas.";
    Gauge AT_MIN_ISR_PARTITION_COUNT = "kafka_server_replicamanager_atminisrpartitioncount" [], "Leader partitions with exactly min.insync.replicas in sync.";
    Gauge PRODUCER_ID_COUNT = "kafka_server_replicamanager_produceridcount" [], "Producers with stored state, over all partitions on this broker.";
    Gauge OFFLINE_REPLICA_COUNT = "kafka_server_replicamanager_offlinereplicacount" [], "Replicas in an offline log directory: always 0; see kafka_log_logmanager_offlinelogdirectorycount.";
    Gauge FETCHER_LAG = "kafka_server_fetcherlagmetrics_consumerlag" ["topic", "partition"], "Committed records that a follower on this broker has not fetched.";
    Gauge FETCHER_MAX_LAG = "kafka_server_replicafetchermanager_maxlag" [], "Largest lag of all followers on this broker.";
    Gauge FETCHER_FAILED_PARTITIONS = "kafka_server_replicafetchermanager_failedpartitionscount" [], "Followers on this broker that wait for a new leader after an error, or have had errors for 10 s. The log names the partitions and the error.";
    Counter ISR_SHRINKS_TOTAL = "kafka_server_replicamanager_isrshrinks_total" [] also ["kafka_server_replicamanager_isrshrinkspersec"], "Replicas that left the ISR of a partition led by this broker.";
    Counter ISR_EXPANDS_TOTAL = "kafka_server_replicamanager_isrexpands_total" [] also ["kafka_server_replicamanager_isrexpandspersec"], "Replicas that rejoined the ISR of a partition led by this broker.";
    Counter FAILED_ISR_UPDATES_TOTAL = "kafka_server_replicamanager_failedisrupdates_total" [], "ISR changes that the controller rejected.";
    Gauge ACTIVE_CONTROLLER_COUNT = "kafka_controller_kafkacontroller_activecontrollercount" [], "1 if this node is the active controller.";
    Gauge OFFLINE_PARTITIONS_COUNT = "kafka_controller_kafkacontroller_offlinepartitionscount" [], "Partitions without a leader, or whose leader is recovering until it has compared its log with the other replicas.";
    Counter LEADER_ELECTIONS = "kafka_controller_controllerstats_leaderelectionrateandtimems_count" [], "Leader elections while this node was the active controller.";
    Counter UNCLEAN_LEADER_ELECTIONS_TOTAL = "kafka_controller_controllerstats_uncleanleaderelections_total" [] also ["kafka_controller_controllerstats_uncleanleaderelectionspersec", "kafka_controller_controllerstats_uncleanleaderelectionspersec_total"], "Unclean leader elections among them.";
    Gauge PREFERRED_REPLICA_IMBALANCE_COUNT = "kafka_controller_kafkacontroller_preferredreplicaimbalancecount" [], "Partitions that are not led by their preferred replica.";
    Gauge GLOBAL_TOPIC_COUNT = "kafka_controller_kafkacontroller_globaltopiccount" [], "Topics of the cluster.";
    Gauge GLOBAL_PARTITION_COUNT = "kafka_controller_kafkacontroller_globalpartitioncount" [], "Partitions of the cluster.";
    Gauge ACTIVE_BROKER_COUNT = "kafka_controller_kafkacontroller_activebrokercount" [], "Registered brokers that are not fenced.";
    Gauge FENCED_BROKER_COUNT = "kafka_controller_kafkacontroller_fencedbrokercount" [], "Registered brokers that are fenced.";
    Counter NEW_ACTIVE_CONTROLLERS_COUNT = "kafka_controller_kafkacontroller_newactivecontrollerscount" [], "How often this node became the active controller.";
    Counter METADATA_ERROR_COUNT = "kafka_controller_kafkacontroller_metadataerrorcount" [], "Committed metadata records and metadata images that could not be applied.";
    Gauge LAST_APPLIED_RECORD_OFFSET = "kafka_controller_kafkacontroller_lastappliedrecordoffset" [], "Last offset of the metadata log that this node has applied.";
    Gauge LAST_APPLIED_RECORD_TIMESTAMP = "kafka_controller_kafkacontroller_lastappliedrecordtimestamp" [], "Timestamp of the last batch of the metadata log that this node has applied.";
    Gauge LAST_APPLIED_RECORD_LAG_MS = "kafka_controller_kafkacontroller_lastappliedrecordlagms" [], "Milliseconds that the oldest committed metadata record has waited to be applied; 0 if none waits.";
    Gauge EVENT_QUEUE_TIME_MS = "kafka_controller_kafkacontroller_eventqueuetimems" [] also ["kafka_controller_controllereventmanager_eventqueuetimems"], "Milliseconds that the last request waited in the controller's queue.";
    Gauge BROKER_LAST_APPLIED_RECORD_OFFSET = "kafka_server_broker_metadata_metrics_last_applied_record_offset" [], "The same offset, as Kafka's brokers name it.";
    Gauge BROKER_LAST_APPLIED_RECORD_LAG_MS = "kafka_server_broker_metadata_metrics_last_applied_record_lag_ms" [], "The same lag, as Kafka's brokers name it.";
    Counter BROKER_METADATA_LOAD_ERRORS = "kafka_server_broker_metadata_metrics_metadata_load_error_count" [], "Committed metadata records that could not be applied.";
    Counter BROKER_METADATA_APPLY_ERRORS = "kafka_server_broker_metadata_metrics_metadata_apply_error_count" [], "Metadata images that could not be applied to the logs.";
    Gauge SNAPSHOT_AGE_MS = "kafka_server_snapshotemitter_latestsnapshotgeneratedagems" [], "Age of the last metadata snapshot that this node wrote, in milliseconds; absent before the first.";
    Gauge SNAPSHOT_BYTES = "kafka_server_snapshotemitter_latestsnapshotgeneratedbytes" [], "Size of the last metadata snapshot that this node wrote.";
    Gauge UNDER_MIN_ISR = "kafka_cluster_partition_underminisr" ["topic", "partition"], "1 if a leader partition has fewer in-sync replicas than min.insync.replicas.";
    Gauge AT_MIN_ISR = "kafka_cluster_partition_atminisr" ["topic", "partition"], "1 if a leader partition has exactly min.insync.replicas in sync.";
    Gauge UNDER_REPLICATED = "kafka_cluster_partition_underreplicated" ["topic", "partition"], "1 if a leader partition has fewer in-sync replicas than replicas.";
    Gauge REPLICAS_COUNT = "kafka_cluster_partition_replicascount" ["topic", "partition"], "Replicas of a leader partition; 0 if another broker leads it.";
    Gauge IN_SYNC_REPLICAS_COUNT = "kafka_cluster_partition_insyncreplicascount" ["topic", "partition"], "In-sync replicas of a leader partition; 0 if another broker leads it.";
    Gauge LAST_STABLE_OFFSET_LAG = "kafka_cluster_partition_laststableoffsetlag" ["topic", "partition"], "Records between the last stable offset and the high watermark.";
    Gauge LOG_SIZE = "kafka_log_log_size" ["topic", "partition"], "Size of a partition's log in bytes.";
    Gauge LOG_START_OFFSET = "kafka_log_log_logstartoffset" ["topic", "partition"], "Log start offset of a partition.";
    Gauge LOG_END_OFFSET = "kafka_log_log_logendoffset" ["topic", "partition"], "Log end offset of a partition.";
    Gauge CLEANER_MAX_DIRTY_PERCENT = "kafka_log_logcleanermanager_max_dirty_percent" [], "Highest dirty ratio of all compacted logs, in percent.";
    Gauge CLEANER_TIME_SINCE_LAST_RUN_MS = "kafka_log_logcleanermanager_time_since_last_run_ms" [], "Milliseconds since the last search for logs to compact.";
    Gauge CLEANER_UNCLEANABLE_PARTITIONS = "kafka_log_logcleanermanager_uncleanable_partitions_count" ["logDirectory"], "Logs that could not be compacted.";
    Gauge CLEANER_UNCLEANABLE_BYTES = "kafka_log_logcleanermanager_uncleanable_bytes" ["logDirectory"], "Uncompacted bytes in these logs.";
    Gauge CLEANER_MAX_BUFFER_UTILIZATION_PERCENT = "kafka_log_logcleaner_max_buffer_utilization_percent" [], "Maximum use of log.cleaner.dedupe.buffer.size by the last compactions, in percent.";
    Gauge CLEANER_RECOPY_PERCENT = "kafka_log_logcleaner_cleaner_recopy_percent" [], "Size of the logs after the last compactions, in percent of their size before.";
    Gauge CLEANER_MAX_CLEAN_TIME_SECS = "kafka_log_logcleaner_max_clean_time_secs" [], "Duration of the longest of the last compactions, in seconds.";
    Gauge CLEANER_MAX_COMPACTION_DELAY_SECS = "kafka_log_logcleaner_max_compaction_delay_secs" [], "Seconds by which compaction is behind max.compaction.lag.ms.";
    Gauge CLEANER_DEAD_THREAD_COUNT = "kafka_log_logcleaner_deadthreadcount" [], "Failed compaction threads: always 0, as each compaction is a separate task.";
    Gauge OFFLINE_LOG_DIRECTORY_COUNT = "kafka_log_logmanager_offlinelogdirectorycount" [], "Data directories that cannot be written.";
    Gauge DISK_FREE_BYTES = "klamm_disk_free_bytes" [], "Free space on the volume of the data directory.";
    Gauge DISK_SIZE_BYTES = "klamm_disk_size_bytes" [], "Size of that volume.";
    Gauge STORE_LIVE_BYTES = "kafka_log_store_live_bytes" [], "Bytes of the store's SST files and of the live records in its blob files.";
    Gauge STORE_GARBAGE_BYTES = "kafka_log_store_garbage_bytes" [], "Bytes of deleted records that are still in blob files, counted once their keys are compacted.";
    Gauge STORE_UNFLUSHED_BYTES = "kafka_log_store_unflushed_bytes" [], "Bytes in memtables, which crash recovery replays from the WAL.";
    Counter STORE_REWRITTEN_BYTES_TOTAL = "kafka_log_store_rewritten_bytes_total" [], "Bytes of live data that were rewritten to reclaim disk space.";
    Counter STORE_WRITE_STALL_SECONDS_TOTAL = "kafka_log_store_write_stall_seconds_total" [], "Seconds that writes stalled for flushes or compactions.";
    Gauge STORE_WRITE_STALLED = "kafka_log_store_write_stalled" [], "1 while writes wait for a flush or a compaction.";
    Gauge STORE_LOST_SYNCED_WRITES = "kafka_log_store_lost_synced_writes" [], "1 from a startup that found fsynced writes missing, until the node has recovered from the loss.";
    Counter LOG_REMOVALS_TOTAL = "kafka_log_removals_total" ["tier", "reason"], "Deletions and truncations of local logs, and deletions of remote segments.";
    Gauge LOG_STRAY_PARTITIONS = "kafka_log_stray_partitions" [], "Logs that are set aside, as the metadata neither assigns nor deletes them.";
    Gauge LOG_COMMITTED_TRUNCATIONS = "kafka_log_committed_truncations" [], "Preserved copies of committed records that a leader lacked.";

    Gauge TRANSACTION_PARTITIONS = "kafka_server_transaction_coordinator_metrics_num_partitions" ["state"], "Partitions of __transaction_state that this broker coordinates.";
    Gauge TRANSACTION_LOAD_TIME_AVG = "kafka_server_transaction_coordinator_metrics_partition_load_time_avg" [], "Average time to load a partition of __transaction_state in the last minute, in milliseconds; absent if none was loaded.";
    Gauge TRANSACTION_LOAD_TIME_MAX = "kafka_server_transaction_coordinator_metrics_partition_load_time_max" [], "Maximum of these load times.";
    Gauge TRANSACTIONAL_IDS = "kafka_coordinator_transaction_transactionstatemanager_transactionalidcount" ["state"], "Transactional ids by the state of their transaction.";
    Gauge ALL_TRANSACTIONAL_IDS = "kafka_server_transaction_coordinator_metrics_transactional_id_count" [], "Transactional ids that this broker coordinates.";
    Gauge GROUP_LOAD_TIME_AVG = "kafka_server_group_coordinator_metrics_partition_load_time_avg" [], "Average time to load a partition of __consumer_offsets in the last minute, in milliseconds; absent if none was loaded.";
    Gauge GROUP_LOAD_TIME_MAX = "kafka_server_group_coordinator_metrics_partition_load_time_max" [], "Maximum of these load times.";
    Gauge COORDINATED_PARTITIONS = "kafka_server_group_coordinator_metrics_num_partitions" ["state"], "Partitions of __consumer_offsets that this broker coordinates.";
    Gauge NUM_OFFSETS = "kafka_coordinator_group_groupmetadatamanager_numoffsets" [], "Committed offsets of all groups; the name before Kafka 4.4.";
    Gauge OFFSET_COUNT = "kafka_server_group_coordinator_metrics_offset_count" [], "Committed offsets of all groups.";
    Gauge NUM_GROUPS = "kafka_coordinator_group_groupmetadatamanager_numgroups" [], "Consumer groups.";
    Gauge GROUP_COUNT = "kafka_server_group_coordinator_metrics_group_count" ["protocol"], "Groups by protocol.";
    Gauge CLASSIC_GROUP_COUNT = "kafka_server_group_coordinator_metrics_classic_group_count" ["state"], "Groups of the classic protocol by their state.";
    Gauge CONSUMER_GROUP_COUNT = "kafka_server_group_coordinator_metrics_consumer_group_count" ["state"], "Groups of the consumer protocol by their state.";
    Gauge SHARE_GROUP_COUNT = "kafka_server_group_coordinator_metrics_share_group_count" ["state"], "Share groups by their state.";
    Gauge STREAMS_GROUP_COUNT = "kafka_server_group_coordinator_metrics_streams_group_count" ["state"], "Groups of the streams protocol by their state.";
    Gauge NUM_GROUPS_STABLE = "kafka_coordinator_group_groupmetadatamanager_numgroupsstable" [], "Groups in the state Stable.";
    Gauge NUM_GROUPS_EMPTY = "kafka_coordinator_group_groupmetadatamanager_numgroupsempty" [], "Groups in the state Empty.";
    Gauge NUM_GROUPS_DEAD = "kafka_coordinator_group_groupmetadatamanager_numgroupsdead" [], "Groups in the state Dead.";
    Gauge NUM_GROUPS_PREPARING_REBALANCE = "kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance" [], "Groups in the state PreparingRebalance.";
    Gauge NUM_GROUPS_COMPLETING_REBALANCE = "kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance" [], "Groups in the state CompletingRebalance.";

    Counter SHARE_ACKNOWLEDGEMENTS_TOTAL = "kafka_server_sharegroupmetrics_recordacknowledgements_total" ["ackType"], "Records acknowledged by members of share groups, by type of acknowledgement.";
    Counter SHARE_PARTITION_LOADS = "kafka_server_sharegroupmetrics_partitionloadtimems_count" [], "Share partitions that were loaded.";
    Counter SHARE_PARTITION_LOAD_TIME_MS = "kafka_server_sharegroupmetrics_partitionloadtimems_sum" [], "Total time of these loads, in milliseconds.";
    Counter SHARE_FETCHES = "kafka_server_sharegroupmetrics_requesttopicpartitionsfetchratio_count" ["group"], "Completed fetches of a share group.";
    Counter SHARE_FETCH_RATIO_PERCENT = "kafka_server_sharegroupmetrics_requesttopicpartitionsfetchratio_sum" ["group"], "Sum over these fetches of the percentage of requested partitions that could be read.";
    Counter SHARE_ACQUISITIONS = "kafka_server_sharegroupmetrics_topicpartitionsacquiretimems_count" ["group"], "Fetches of a share group that acquired partitions or timed out.";
    Counter SHARE_ACQUISITION_TIME_MS = "kafka_server_sharegroupmetrics_topicpartitionsacquiretimems_sum" ["group"], "Total time until they did, in milliseconds.";
    Counter SHARE_DEAD_LETTERS = "kafka_server_sharegroupmetrics_deadletterqueuerecordcount_total" ["group"], "Records that went to the dead-letter queue of a share group.";
    Counter SHARE_DEAD_LETTER_REQUESTS = "kafka_server_sharegroupmetrics_deadletterqueuetotalproducerequests_total" ["group"], "Produce requests to the dead-letter queue of a share group.";
    Counter SHARE_DEAD_LETTER_FAILURES = "kafka_server_sharegroupmetrics_deadletterqueuefailedproducerequests_total" ["group"], "Failed Produce requests to the dead-letter queue of a share group.";
    Gauge SHARE_IN_FLIGHT_RECORDS = "kafka_server_sharepartitionmetrics_inflightmessagecount" ["group", "topic", "partition"], "Records of a share partition from its start offset to its end offset.";
    Gauge SHARE_IN_FLIGHT_BATCHES = "kafka_server_sharepartitionmetrics_inflightbatchcount" ["group", "topic", "partition"], "Batches in which these records were acquired.";
    Counter SHARE_BATCHES = "kafka_server_sharepartitionmetrics_inflightbatchmessagecount_count" ["group", "topic", "partition"], "Batches of a share partition that were ever in flight on this broker.";
    Counter SHARE_BATCH_RECORDS = "kafka_server_sharepartitionmetrics_inflightbatchmessagecount_sum" ["group", "topic", "partition"], "Records in these batches.";
    Counter SHARE_FETCH_LOCKS = "kafka_server_sharepartitionmetrics_fetchlocktimems_count" ["group", "topic", "partition"], "Fetches that read a share partition, one at a time.";
    Counter SHARE_FETCH_LOCK_TIME_MS = "kafka_server_sharepartitionmetrics_fetchlocktimems_sum" ["group", "topic", "partition"], "Total time for which these fetches locked the share partition, in milliseconds.";
    Counter SHARE_FETCH_LOCK_RATIOS = "kafka_server_sharepartitionmetrics_fetchlockratio_count" ["group", "topic", "partition"], "Fetches that read a share partition, the same number as above.";
    Counter SHARE_FETCH_LOCK_RATIO_PERCENT = "kafka_server_sharepartitionmetrics_fetchlockratio_sum" ["group", "topic", "partition"], "Sum over these fetches of the percentage of time, since the previous one ended, for which they held the lock.";
    Counter SHARE_LOCK_TIMEOUTS_TOTAL = "kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total" ["group", "topic", "partition"], "Records whose acquisition lock timed out.";
    Gauge SHARE_SESSIONS = "kafka_server_sharesessioncache_sharesessionscount" [], "Share sessions.";
    Gauge SHARE_SESSION_PARTITIONS = "kafka_server_sharesessioncache_sharepartitionscount" [], "Partitions in all share sessions.";
    Counter SHARE_SESSION_EVICTIONS_TOTAL = "kafka_server_sharesessioncache_sharesessionevictions_total" [], "Share sessions that ended with their connection.";
    Counter SHARE_FETCH_EXPIRES_TOTAL = "kafka_server_delayedsharefetchmetrics_expires_total" [], "Fetches of share groups that timed out without records.";

    Gauge SHARE_STATE_PARTITIONS = "kafka_server_share_coordinator_metrics_num_partitions" ["state"], "Partitions of __share_group_state that this broker coordinates.";
    Gauge SHARE_STATE_LOAD_TIME_AVG = "kafka_server_share_coordinator_metrics_partition_load_time_avg" [], "Average time to load a partition of __share_group_state in the last minute, in milliseconds; absent if none was loaded.";
    Gauge SHARE_STATE_LOAD_TIME_MAX = "kafka_server_share_coordinator_metrics_partition_load_time_max" [], "Maximum of these load times.";
    Counter SHARE_STATE_WRITES_TOTAL = "kafka_server_share_coordinator_metrics_write_total" [], "State changes of share partitions that this broker wrote.";
    Gauge SHARE_STATE_WRITE_LATENCY_AVG = "kafka_server_share_coordinator_metrics_write_latency_avg" [], "Average time to write a change to __share_group_state in the last minute, in milliseconds; absent if there was none.";
    Gauge SHARE_STATE_WRITE_LATENCY_MAX = "kafka_server_share_coordinator_metrics_write_latency_max" [], "Maximum of these write times.";
    Gauge SHARE_STATE_LAST_PRUNED_OFFSET = "kafka_server_share_coordinator_metrics_last_pruned_offset" ["topic", "partition"], "Offset below which obsolete records of a partition of __share_group_state were deleted.";

    Gauge RAFT_CURRENT_STATE = "kafka_server_raftmetrics_current_state" ["current_state"] also ["kafka_server_raft_metrics_current_state_info"], "1 for the current state of this node in the metadata quorum.";
    Gauge RAFT_CURRENT_LEADER = "kafka_server_raftmetrics_current_leader" [] also ["kafka_server_raft_metrics_current_leader"], "Node id of the quorum's leader, -1 if it is unknown or does not respond.";
    Gauge RAFT_CURRENT_EPOCH = "kafka_server_raftmetrics_current_epoch" [] also ["kafka_server_raft_metrics_current_epoch"], "Epoch of the quorum's leader.";
    Gauge RAFT_CURRENT_VOTE = "kafka_server_raftmetrics_current_vote" [] also ["kafka_server_raft_metrics_current_vote"], "Node id that this node voted for, -1 if it did not vote.";
    Gauge RAFT_HIGH_WATERMARK = "kafka_server_raftmetrics_high_watermark" [] also ["kafka_server_raft_metrics_high_watermark"], "High watermark of the metadata log.";
    Gauge RAFT_APPEND_RECORDS_RATE = "kafka_server_raftmetrics_append_records_rate" [] also ["kafka_server_raft_metrics_append_records_rate"], "Metadata records per second that this node wrote as the leader, over the last minute.";
    Gauge RAFT_FETCH_RECORDS_RATE = "kafka_server_raftmetrics_fetch_records_rate" [] also ["kafka_server_raft_metrics_fetch_records_rate"], "Metadata records per second that this node fetched, over the last minute.";
    Gauge RAFT_COMMIT_LATENCY_AVG = "kafka_server_raftmetrics_commit_latency_avg" [] also ["kafka_server_raft_metrics_commit_latency_avg"], "Average time from a metadata record's append to its commit in the last minute, in milliseconds; absent if there was none.";
    Gauge RAFT_COMMIT_LATENCY_MAX = "kafka_server_raftmetrics_commit_latency_max" [], "Maximum of these times.";
    Gauge RAFT_ELECTION_LATENCY_AVG = "kafka_server_raftmetrics_election_latency_avg" [], "Average time without a known leader in the last minute, in milliseconds; absent if there was no election.";
    Gauge RAFT_ELECTION_LATENCY_MAX = "kafka_server_raftmetrics_election_latency_max" [] also ["kafka_server_raft_metrics_election_latency_max"], "Maximum of these times.";
    Gauge RAFT_NUMBER_OF_VOTERS = "kafka_server_raftmetrics_number_of_voters" [], "Voters of the metadata quorum.";
    Gauge RAFT_LOG_END_OFFSET = "kafka_server_raftmetrics_log_end_offset" [] also ["kafka_server_raft_metrics_log_end_offset"], "Log end offset of the metadata log.";
    Gauge RAFT_LOG_END_EPOCH = "kafka_server_raftmetrics_log_end_epoch" [], "Epoch of the last metadata record.";
    Gauge RAFT_NUMBER_OF_OBSERVERS = "kafka_server_raftmetrics_number_of_observers" [], "Nodes that fetch the metadata log and do not vote; only on the quorum's leader.";
    Gauge RAFT_UNCOMMITTED_VOTER_CHANGE = "kafka_server_raftmetrics_uncommitted_voter_change" [], "1 while a change of the voters is not committed; only on the quorum's leader.";
    Counter RAFT_CHANNEL_INCOMING_BYTES = "kafka_server_raftchannelmetrics_incoming_byte_total" [] also ["kafka_server_raft_channel_metrics_incoming_byte"], "Bytes of responses from other nodes to requests of the quorum.";
    Counter RAFT_CHANNEL_OUTGOING_BYTES = "kafka_server_raftchannelmetrics_outgoing_byte_total" [] also ["kafka_server_raft_channel_metrics_outgoing_byte"], "Bytes of requests of the quorum to other nodes.";
    Counter RAFT_CHANNEL_REQUESTS = "kafka_server_raftchannelmetrics_request_total" [] also ["kafka_server_raft_channel_metrics_request"], "Requests of the quorum to other nodes.";
    Counter RAFT_CHANNEL_RESPONSES = "kafka_server_raftchannelmetrics_response_total" [] also ["kafka_server_raft_channel_metrics_response"], "Responses from other nodes to requests of the quorum.";

    Counter REMOTE_COPY_BYTES_TOTAL = "kafka_server_brokertopicmetrics_remotecopybytes_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotecopybytespersec_total"], "Bytes of segments copied to tiered storage.";
    Counter REMOTE_COPY_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_remotecopyrequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotecopyrequestspersec_total"], "Attempts to copy a segment to tiered storage.";
    Counter REMOTE_COPY_ERRORS_TOTAL = "kafka_server_brokertopicmetrics_remotecopyerrors_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotecopyerrorspersec_total"], "Failed attempts to copy a segment to tiered storage.";
    Counter REMOTE_FETCH_BYTES_TOTAL = "kafka_server_brokertopicmetrics_remotefetchbytes_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotefetchbytespersec_total"], "Bytes of record batches downloaded from tiered storage.";
    Counter REMOTE_FETCH_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_remotefetchrequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotefetchrequestspersec_total"], "Downloads of records from tiered storage.";
    Counter REMOTE_FETCH_ERRORS_TOTAL = "kafka_server_brokertopicmetrics_remotefetcherrors_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotefetcherrorspersec_total"], "Failed downloads of records from tiered storage.";
    Counter REMOTE_DELETE_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_remotedeleterequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotedeleterequestspersec_total"], "Attempts to delete a segment from tiered storage.";
    Counter REMOTE_DELETE_ERRORS_TOTAL = "kafka_server_brokertopicmetrics_remotedeleteerrors_total" ["topic"] also ["kafka_server_brokertopicmetrics_remotedeleteerrorspersec_total"], "Failed attempts to delete a segment from tiered storage.";
    Counter REMOTE_AUX_STATE_REQUESTS_TOTAL = "kafka_server_brokertopicmetrics_buildremotelogauxstaterequests_total" ["topic"] also ["kafka_server_brokertopicmetrics_buildremotelogauxstaterequestspersec_total"], "Attempts of followers to load leader epochs and producer state from tiered storage.";
    Counter REMOTE_AUX_STATE_ERRORS_TOTAL = "kafka_server_brokertopicmetrics_buildremotelogauxstateerrors_total" ["topic"] also ["kafka_server_brokertopicmetrics_buildremotelogauxstateerrorspersec_total"], "Failed attempts of followers to load leader epochs and producer state from tiered storage.";
    Gauge REMOTE_COPY_LAG_BYTES = "kafka_server_brokertopicmetrics_remotecopylagbytes" ["topic"], "Bytes of closed segments that are not in tiered storage yet, in the partitions that this broker leads.";
    Gauge REMOTE_COPY_LAG_SEGMENTS = "kafka_server_brokertopicmetrics_remotecopylagsegments" ["topic"], "Closed segments that are not in tiered storage yet.";
    Gauge REMOTE_DELETE_LAG_BYTES = "kafka_server_brokertopicmetrics_remotedeletelagbytes" ["topic"], "Bytes of expired segments that are still in tiered storage.";
    Gauge REMOTE_DELETE_LAG_SEGMENTS = "kafka_server_brokertopicmetrics_remotedeletelagsegments" ["topic"], "Expired segments that are still in tiered storage.";
    Gauge REMOTE_LOG_SIZE_BYTES = "kafka_server_brokertopicmetrics_remotelogsizebytes" ["topic"], "Bytes of segments in tiered storage, in the partitions that this broker leads.";
    Gauge REMOTE_LOG_METADATA_COUNT = "kafka_server_brokertopicmetrics_remotelogmetadatacount" ["topic"], "Segments in tiered storage, including incomplete ones.";
    Gauge REMOTE_READER_QUEUE = "org_apache_kafka_storage_internals_log_remotestoragethreadpool_remotelogreadertaskqueuesize" [], "Downloads from tiered storage that are in progress or wait.";
    Gauge REMOTE_FAILING = "klamm_remote_failing_partitions" [], "Partitions whose last copy to or deletion from tiered storage failed.";
    Gauge REMOTE_UNCOPIED_AGE = "klamm_remote_uncopied_age_seconds" ["topic"], "Age of the oldest record that is not in tiered storage, including the active segment, in the partitions that this broker leads and copies; 0 without one.";
    Gauge REMOTE_PROBE_FAILED = "klamm_remote_probe_failed" [], "1 if the last check that this broker can write, read, list and delete in tiered storage failed.";
    Gauge REMOTE_STALLED_SECONDS = "klamm_remote_stalled_seconds" [], "Longest time for which a request to tiered storage has been unanswered.";
    Gauge BACKUP_ATTEMPT_TIME = "klamm_backup_first_attempt_timestamp_seconds" [], "The time of the first run of `klamm backup`, until one makes a complete backup.";
    Gauge BACKUP_TIME = "klamm_backup_timestamp_seconds" [], "The point in time of the cluster's newest complete backup, once `klamm backup` has made one.";
    Gauge REMOTE_SNAPSHOT_TIME = "klamm_remote_snapshot_timestamp_seconds" [], "When this broker last confirmed that tiered storage has a current snapshot of the cluster, if it is the one that writes them.";

    Counter REGISTRY_REQUESTS_TOTAL = "klamm_schema_registry_requests_total" ["status"], "Requests to the schema registry, by HTTP status.";
    Gauge REGISTRY_FOLLOWING = "klamm_schema_registry_following" [], "1 while this node has loaded _schemas and can read its new records.";
    Gauge REGISTRY_OFFSET = "klamm_schema_registry_offset" [], "Offset of _schemas up to which this node has applied the records.";
    Gauge REGISTRY_SUBJECTS = "klamm_schema_registry_subjects" [], "Subjects, including soft-deleted ones.";
    Gauge REGISTRY_SCHEMAS = "klamm_schema_registry_schemas" [], "Distinct schemas, including soft-deleted ones.";
    Gauge REGISTRY_UNREADABLE_RECORDS = "klamm_schema_registry_unreadable_records" [], "Records of _schemas that this node skipped.";
    Counter REGISTRY_CONFLICTS_TOTAL = "klamm_schema_registry_write_conflicts_total" [], "Writes that were decided again because _schemas had changed.";

    Gauge BROKERS = "kafka_brokers" [], "Brokers that Metadata lists: those that are not fenced.";
    Gauge BROKER_INFO = "kafka_broker_info" ["id", "address"], "1 on each of these brokers, for itself.";
    Gauge TOPIC_PARTITIONS = "kafka_topic_partitions" ["topic"], "Partitions of a topic; reported by the leader of the first one.";
    Gauge TOPIC_CURRENT_OFFSET = "kafka_topic_partition_current_offset" ["topic", "partition"], "High watermark of a partition.";
    Gauge TOPIC_OLDEST_OFFSET = "kafka_topic_partition_oldest_offset" ["topic", "partition"], "Log start offset of a partition.";
    Gauge TOPIC_IN_SYNC_REPLICA = "kafka_topic_partition_in_sync_replica" ["topic", "partition"], "In-sync replicas of a partition.";
    Gauge TOPIC_LEADER = "kafka_topic_partition_leader" ["topic", "partition"], "Node id of a partition's leader, -1 if it has none.";
    Gauge TOPIC_LEADER_IS_PREFERRED = "kafka_topic_partition_leader_is_preferred" ["topic", "partition"], "1 if a partition is led by its preferred replica.";
    Gauge TOPIC_REPLICAS = "kafka_topic_partition_replicas" ["topic", "partition"], "Replicas of a partition.";
    Gauge TOPIC_UNDER_REPLICATED = "kafka_topic_partition_under_replicated_partition" ["topic", "partition"], "1 if a partition has fewer in-sync replicas than replicas.";
    Gauge GROUP_CURRENT_OFFSET = "kafka_consumergroup_current_offset" ["consumergroup", "topic", "partition"], "Committed offset of a group.";
    Gauge GROUP_CURRENT_OFFSET_SUM = "kafka_consumergroup_current_offset_sum" ["consumergroup", "topic"], "Sum of the offsets that a group committed in a topic.";
    Gauge GROUP_LAG = "kafka_consumergroup_lag" ["consumergroup", "topic", "partition"] also ["kafka_consumergroup_uncommitted_offsets"], "Offsets from the next record that a group can read to the end, in each partition that it is assigned or has committed.";
    Gauge GROUP_LAG_SUM = "kafka_consumergroup_lag_sum" ["consumergroup", "topic"], "Consumer lag of a group in a topic, in records.";
    Gauge GROUP_LAG_MS = "kafka_consumer_lag_millis" ["consumergroup", "topic", "partition"], "Age of the next record that a group reads, in milliseconds, by the record's timestamp; 0 if it has read all records.";
    Gauge GROUP_MEMBERS = "kafka_consumergroup_members" ["consumergroup"], "Members of a group.";

    Gauge PROCESS_CPU_SECONDS = "process_cpu_seconds_total" [], "CPU time of this process in seconds.";
    Gauge PROCESS_OPEN_FDS = "process_open_fds" [], "Open file descriptors.";
    Gauge PROCESS_MAX_FDS = "process_max_fds" [], "Limit of open file descriptors.";
    Gauge PROCESS_VIRTUAL_MEMORY = "process_virtual_memory_bytes" [], "Virtual memory of this process.";
    Gauge PROCESS_RESIDENT_MEMORY = "process_resident_memory_bytes" [], "Resident set size (RSS) of this process.";
    Gauge PROCESS_START_TIME = "process_start_time_seconds" [], "Start time of this process in seconds since the Unix epoch.";
    Gauge PROCESS_THREADS = "process_threads" [], "Threads of this process.";
    Gauge JVM_MEMORY_USED = "jvm_memory_used_bytes" ["area"], "Resident set size (RSS) of this process: there is no JVM, but dashboards ask for it.";
    Gauge JVM_THREADS = "jvm_threads_current" [], "Threads of this process: there is no JVM, but dashboards ask for them.";
}

/// Renders the table for the manual.
#[cfg(any(test, feature = "test-util"))]
pub fn table_markdown() -> String {
    let mut text = String::from("| metric | kind | labels | what |\n|---|---|---|---|\n");
    for metric in TABLE {
        let labels = metric.labels.join(", ");
        let kind = metric.kind.name();
        let also: Vec<String> = metric.also.iter().map(|name| format!("`{name}`")).collect();
        let also = if also.is_empty() { String::new() } else { format!(" Also as {}.", also.join(", ")) };
        text.push_str(&format!("| `{}` | {kind} | {labels} | {}{also} |\n", metric.name, metric.help));
    }
    text
}
