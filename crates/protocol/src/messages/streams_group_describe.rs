//! StreamsGroupDescribe (89), which the crate lacks.

use super::streams_group_heartbeat::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};
use super::streams_group_topology_description_update::TopologyDescription;
use crate::schema::schema;

schema! {
    /// Requests streams groups with their members.
    pub struct StreamsGroupDescribeRequest, versions 0..=1, flexible 0.. {
        group_ids: Vec<String>,
        include_authorized_operations: bool,
        include_topology_description: bool [1..],
    }

    pub struct StreamsGroupDescribeResponse, versions 0..=1, flexible 0.. {
        throttle_time_ms: i32,
        groups: Vec<DescribedGroup>,
    }

    pub struct DescribedGroup {
        error_code: i16,
        error_message: Option<String> = None,
        group_id: String,
        group_state: String,
        group_epoch: i32,
        /// Epoch of the target assignment.
        assignment_epoch: i32,
        topology: Option<DescribedTopology> = None,
        members: Vec<DescribedMember>,
        /// Bit field of the caller's allowed operations.
        authorized_operations: i32 = i32::MIN,
        /// Description of the topology for people (KIP-1331).
        topology_description: Option<TopologyDescription> [1..] = None,
        /// 0 if no description was asked for, 1 if there is none, and 3 if it is here.
        topology_description_status: i8 [1..],
        /// Assignor of the next assignment.
        assignor_name: Option<String> [1.., ignorable] = None,
    }

    pub struct DescribedTopology {
        /// Version of the topology.
        epoch: i32,
        subtopologies: Option<Vec<DescribedSubtopology>> = None,
    }

    pub struct DescribedSubtopology {
        subtopology_id: String,
        source_topics: Vec<String>,
        /// Repartition topics that it writes.
        repartition_sink_topics: Vec<String>,
        state_changelog_topics: Vec<TopicInfo>,
        /// Repartition topics that it reads.
        repartition_source_topics: Vec<TopicInfo>,
    }

    pub struct DescribedMember {
        member_id: String,
        member_epoch: i32,
        /// Id of a static member.
        instance_id: Option<String> = None,
        rack_id: Option<String> = None,
        client_id: String,
        client_host: String,
        topology_epoch: i32,
        /// Id of the client process, which can have several members.
        process_id: String,
        /// Endpoint for interactive queries.
        user_endpoint: Option<Endpoint> = None,
        client_tags: Vec<KeyValue>,
        /// Restored changelog offsets.
        task_offsets: Vec<TaskOffset>,
        /// End offsets of the changelogs.
        task_end_offsets: Vec<TaskOffset>,
        assignment: Assignment,
        target_assignment: Assignment,
        /// True if the member uses the classic protocol.
        is_classic: bool,
    }

    /// Tasks of a member, by role.
    pub struct Assignment {
        /// Tasks that process records.
        active_tasks: Vec<TaskIds>,
        /// Tasks that replicate the state of active ones.
        standby_tasks: Vec<TaskIds>,
        /// Tasks that restore their state before they move to the member.
        warmup_tasks: Vec<TaskIds>,
    }
}
