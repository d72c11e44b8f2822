//! StreamsGroupHeartbeat (88), which the crate lacks.

use crate::schema::schema;

schema! {
    /// Heartbeat of a member. Null means unchanged.
    pub struct StreamsGroupHeartbeatRequest, versions 0..=1, flexible 0.. {
        group_id: String,
        /// Id that the member generated.
        member_id: String,
        /// 0 joins the group, and -1 leaves it.
        member_epoch: i32,
        /// Last epoch of the endpoints that the member knows.
        endpoint_information_epoch: i32,
        /// Id of a static member.
        instance_id: Option<String> = None,
        rack_id: Option<String> = None,
        /// Time limit for revoking tasks; -1 means unchanged.
        rebalance_timeout_ms: i32 = -1,
        /// Topology of the application, set when joining.
        topology: Option<Topology> = None,
        /// Current active tasks.
        active_tasks: Option<Vec<TaskIds>> = None,
        /// Current standby tasks.
        standby_tasks: Option<Vec<TaskIds>> = None,
        /// Current warmup tasks.
        warmup_tasks: Option<Vec<TaskIds>> = None,
        /// Id of the client process, which can have several members.
        process_id: Option<String> = None,
        /// Endpoint for interactive queries.
        user_endpoint: Option<Endpoint> = None,
        client_tags: Option<Vec<KeyValue>> = None,
        /// Restored changelog offsets.
        task_offsets: Option<Vec<TaskOffset>> = None,
        /// End offsets of the changelogs.
        task_end_offsets: Option<Vec<TaskOffset>> = None,
        /// True to shut down the whole application.
        shutdown_application: bool,
    }

    pub struct Topology {
        /// Version of the topology.
        epoch: i32,
        subtopologies: Vec<Subtopology>,
    }

    pub struct Subtopology {
        subtopology_id: String,
        source_topics: Vec<String>,
        /// Regular expressions for further source topics.
        source_topic_regex: Vec<String>,
        state_changelog_topics: Vec<TopicInfo>,
        /// Repartition topics that it writes.
        repartition_sink_topics: Vec<String>,
        /// Repartition topics that it reads.
        repartition_source_topics: Vec<TopicInfo>,
        /// Groups of source topics that need equal numbers of partitions.
        copartition_groups: Vec<CopartitionGroup>,
    }

    /// Topics by their indexes in the lists of the subtopology.
    pub struct CopartitionGroup {
        source_topics: Vec<i16>,
        source_topic_regex: Vec<i16>,
        repartition_source_topics: Vec<i16>,
    }

    /// Internal topic.
    pub struct TopicInfo {
        name: String,
        /// 0 if the broker decides.
        partitions: i32,
        /// 0 for the broker's default.
        replication_factor: i16,
        topic_configs: Vec<KeyValue>,
    }

    pub struct KeyValue {
        key: String,
        value: String,
    }

    pub struct Endpoint {
        host: String,
        port: u16,
    }

    /// Changelog offset of a task.
    pub struct TaskOffset {
        subtopology_id: String,
        partition: i32,
        /// Sum of the offsets of all changelog partitions.
        offset: i64,
    }

    /// Tasks of one subtopology.
    pub struct TaskIds {
        subtopology_id: String,
        partitions: Vec<i32>,
    }

    /// Response to a heartbeat. Null means unchanged.
    pub struct StreamsGroupHeartbeatResponse, versions 0..=1, flexible 0.. {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> = None,
        member_id: String,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        acceptable_recovery_lag_legacy: i32 [0..=0],
        /// Interval in which members report the offsets of their tasks.
        task_offset_interval_ms: i32,
        /// Largest lag at which a task counts as restored.
        acceptable_recovery_lag: i64 [1.., ignorable] = -1,
        /// Problems of the group that the member should know.
        status: Option<Vec<Status>>,
        /// Assigned active tasks.
        active_tasks: Option<Vec<TaskIds>> = None,
        /// Assigned standby tasks.
        standby_tasks: Option<Vec<TaskIds>> = None,
        /// Assigned warmup tasks.
        warmup_tasks: Option<Vec<TaskIds>> = None,
        /// True if the member should describe the topology (KIP-1331).
        topology_description_required: bool [1..],
        /// Epoch of the endpoints.
        endpoint_information_epoch: i32,
        /// Partitions of each endpoint, for interactive queries.
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>> = None,
    }

    /// Partitions whose state a process serves.
    pub struct EndpointToPartitions {
        user_endpoint: Endpoint,
        active_partitions: Vec<TopicPartition>,
        standby_partitions: Vec<TopicPartition>,
    }

    pub struct TopicPartition {
        topic: String,
        partitions: Vec<i32>,
    }

    /// Problem of a group.
    pub struct Status {
        /// Code of `StreamsGroupHeartbeatResponse.Status`.
        status_code: i8,
        status_detail: String,
    }
}
