//! Records of streams groups (KIP-1071) in `__consumer_offsets`.

use super::epoch_group::{RecordTypes, SharedJson};
use klamm_protocol::json::{self, Decoder};
use klamm_protocol::schema::schema;

/// `StreamsGroupMetadata`, `StreamsGroupMemberMetadata`, `StreamsGroupTargetAssignmentMetadata`,
/// `StreamsGroupTargetAssignmentMember` and `StreamsGroupCurrentMemberAssignment`.
pub const TYPES: RecordTypes =
    RecordTypes { epoch: 17, member: 19, target_epoch: 20, target: 21, current: 22 };

pub const TOPOLOGY: i16 = 23;

schema! {
    pub struct StreamsGroupMetadataValue, versions 0..=0, flexible 0.. {
        epoch: i32,
        metadata_hash: i64,
        validated_topology_epoch: i32 [tag 0] = -1,
        last_assignment_configs: Option<Vec<KeyValue>> [tag 1],
    }
    pub struct KeyValue {
        key: String,
        value: String,
    }
    pub struct StreamsGroupMemberMetadataValue, versions 0..=0, flexible 0.. {
        instance_id: Option<String>,
        rack_id: Option<String>,
        client_id: String,
        client_host: String,
        rebalance_timeout_ms: i32 = -1,
        topology_epoch: i32,
        process_id: String,
        user_endpoint: Option<EndpointValue> = None,
        client_tags: Vec<KeyValue>,
    }
    pub struct EndpointValue {
        host: String,
        port: u16,
    }
    pub struct StreamsGroupTargetAssignmentMemberValue, versions 0..=0, flexible 0.. {
        active_tasks: Vec<TargetTasks>,
        standby_tasks: Vec<TargetTasks>,
        warmup_tasks: Vec<TargetTasks>,
    }
    pub struct TargetTasks {
        subtopology_id: String,
        partitions: Vec<i32>,
    }
    pub struct StreamsGroupCurrentMemberAssignmentValue, versions 0..=0, flexible 0.. {
        member_epoch: i32,
        previous_member_epoch: i32,
        state: i8,
        active_tasks: Vec<CurrentTasks>,
        standby_tasks: Vec<CurrentTasks>,
        warmup_tasks: Vec<CurrentTasks>,
        active_tasks_pending_revocation: Vec<CurrentTasks>,
        standby_tasks_pending_revocation: Vec<CurrentTasks>,
        warmup_tasks_pending_revocation: Vec<CurrentTasks>,
    }
    pub struct CurrentTasks {
        subtopology_id: String,
        partitions: Vec<i32>,
        assignment_epochs: Option<Vec<i32>> [tag 0],
    }
    pub struct StreamsGroupTopologyValue, versions 0..=0, flexible 0.. {
        epoch: i32,
        subtopologies: Vec<SubtopologyValue>,
    }
    pub struct SubtopologyValue {
        subtopology_id: String,
        source_topics: Vec<String>,
        source_topic_regex: Vec<String>,
        state_changelog_topics: Vec<TopicInfoValue>,
        repartition_sink_topics: Vec<String>,
        repartition_source_topics: Vec<TopicInfoValue>,
        copartition_groups: Vec<CopartitionGroupValue>,
    }
    pub struct TopicInfoValue {
        name: String,
        partitions: i32,
        replication_factor: i16,
        topic_configs: Vec<KeyValue>,
    }
    pub struct CopartitionGroupValue {
        source_topics: Vec<i16>,
        source_topic_regex: Vec<i16>,
        repartition_source_topics: Vec<i16>,
    }
}

/// The JSON decoders of the key and the value of a record type.
pub fn json_decoders(kind: i16) -> Option<(Decoder, Decoder)> {
    Some(match kind {
        TOPOLOGY => (SharedJson::GROUP, json::value::<StreamsGroupTopologyValue>),
        _ if kind == TYPES.epoch => (SharedJson::GROUP, json::value::<StreamsGroupMetadataValue>),
        _ if kind == TYPES.member => (SharedJson::MEMBER, json::value::<StreamsGroupMemberMetadataValue>),
        _ if kind == TYPES.target_epoch => (SharedJson::GROUP, SharedJson::TARGET_EPOCH),
        _ if kind == TYPES.target => {
            (SharedJson::MEMBER, json::value::<StreamsGroupTargetAssignmentMemberValue>)
        }
        _ if kind == TYPES.current => {
            (SharedJson::MEMBER, json::value::<StreamsGroupCurrentMemberAssignmentValue>)
        }
        _ => return None,
    })
}
