//! StreamsGroupTopologyDescriptionUpdate (93), which the crate lacks.

use crate::schema::schema;

schema! {
    /// Describes the topology of a streams group for people (KIP-1331).
    pub struct StreamsGroupTopologyDescriptionUpdateRequest, versions 0..=0, flexible 0.. {
        group_id: String,
        member_id: String,
        /// Version of the described topology.
        topology_epoch: i32,
        topology_description: TopologyDescription,
    }

    pub struct TopologyDescription {
        subtopologies: Vec<TopologyDescriptionSubtopology>,
        global_stores: Vec<TopologyDescriptionGlobalStore>,
    }

    pub struct TopologyDescriptionSubtopology {
        subtopology_id: String,
        nodes: Vec<TopologyDescriptionNode>,
    }

    pub struct TopologyDescriptionNode {
        name: String,
        /// 1 for a source, 2 for a processor, and 3 for a sink.
        node_type: i8,
        /// Topics of a source.
        source_topics: Vec<String>,
        /// Topic of a sink; null if each record has its own.
        sink_topic: Option<String> = None,
        /// State stores of a processor.
        stores: Vec<String>,
        /// Names of the next nodes.
        successors: Vec<String>,
    }

    /// State store that each instance has whole.
    pub struct TopologyDescriptionGlobalStore {
        source: TopologyDescriptionNode,
        processor: TopologyDescriptionNode,
    }

    pub struct StreamsGroupTopologyDescriptionUpdateResponse, versions 0..=0, flexible 0.. {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> = None,
    }
}
