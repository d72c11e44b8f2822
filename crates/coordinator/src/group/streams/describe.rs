//! StreamsGroupDescribe.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::configured::{ConfiguredSubtopology, InternalTopic};
use super::group::StreamsGroup;
use super::member::StreamsMember;
use super::streams_record::MemberMetadata;
use super::tasks::{TaskOffsets, Tasks};
use super::topology::{Subtopology, TopicInfo, Topology};
use crate::group::core::GroupCore;
use klamm_base::error::ApiError;

/// Group as returned by StreamsGroupDescribe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsGroupDescription {
    pub state: &'static str,
    pub epoch: i32,
    pub target_epoch: i32,
    pub topology_epoch: i32,
    pub subtopologies: Vec<SubtopologyDescription>,
    pub members: Vec<StreamsMemberDescription>,
    /// Encoded description of the current topology.
    pub topology_description: Option<Bytes>,
}

/// Subtopology as returned by StreamsGroupDescribe. Topics are sorted by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubtopologyDescription {
    pub id: Arc<str>,
    pub source_topics: Vec<Arc<str>>,
    pub repartition_sink_topics: Vec<Arc<str>>,
    pub repartition_source_topics: Vec<InternalTopic>,
    pub changelog_topics: Vec<InternalTopic>,
}

/// Member as returned by StreamsGroupDescribe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsMemberDescription {
    pub member_id: Arc<str>,
    pub member_epoch: i32,
    pub metadata: MemberMetadata,
    pub assignment: Tasks,
    pub target: Arc<Tasks>,
    pub offsets: Arc<TaskOffsets>,
}

impl GroupCore {
    /// StreamsGroupDescribe for one group.
    ///
    /// # Errors
    /// `GROUP_ID_NOT_FOUND`.
    pub fn describe_streams(&self, group_id: &str) -> Result<StreamsGroupDescription, ApiError> {
        self.group_of(group_id).map(StreamsGroup::describe)
    }
}

impl StreamsGroup {
    /// Describes the group. If all topics exist, the topology contains their partition counts.
    fn describe(&self) -> StreamsGroupDescription {
        let describe = |member: &Arc<StreamsMember>| StreamsMemberDescription {
            member_id: member.member_id.clone(),
            member_epoch: member.current.epoch,
            metadata: member.metadata.clone(),
            assignment: member.current.assigned.without_epochs(),
            target: self.target.of(&member.member_id),
            offsets: self.task_offsets.get(&member.member_id).cloned().unwrap_or_default(),
        };
        let ready = self.configured.as_ref().and_then(|topology| topology.ready());
        let subtopologies = match (ready, &self.topology) {
            (Some(ready), _) => ready.iter().map(|(id, subtopology)| configured(id, subtopology)).collect(),
            (None, Some(topology)) => as_sent(topology),
            (None, None) => Vec::new(),
        };
        StreamsGroupDescription {
            state: self.state().name(),
            epoch: self.epoch,
            target_epoch: self.target.epoch,
            topology_epoch: self.topology.as_ref().map_or(0, |topology| topology.epoch),
            subtopologies,
            members: self.members.values().map(describe).collect(),
            topology_description: self.current_description().cloned(),
        }
    }
}

fn configured(id: &Arc<str>, subtopology: &ConfiguredSubtopology) -> SubtopologyDescription {
    SubtopologyDescription {
        id: id.clone(),
        source_topics: subtopology.source_topics.iter().cloned().collect(),
        repartition_sink_topics: subtopology.repartition_sink_topics.iter().cloned().collect(),
        repartition_source_topics: subtopology.repartition_source_topics.values().cloned().collect(),
        changelog_topics: subtopology.changelog_topics.values().cloned().collect(),
    }
}

fn as_sent(topology: &Topology) -> Vec<SubtopologyDescription> {
    let sorted = |names: &[Arc<str>]| {
        let mut names = names.to_vec();
        names.sort();
        names
    };
    let topics = |topics: &[TopicInfo]| {
        let topic = |topic: &TopicInfo| InternalTopic {
            name: topic.name.clone(),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            configs: topic.configs.iter().cloned().collect(),
        };
        let by_name: BTreeMap<Arc<str>, InternalTopic> =
            topics.iter().map(|info| (info.name.clone(), topic(info))).collect();
        by_name.into_values().collect()
    };
    let one = |(id, subtopology): (&Arc<str>, &Subtopology)| SubtopologyDescription {
        id: id.clone(),
        source_topics: sorted(&subtopology.source_topics),
        repartition_sink_topics: sorted(&subtopology.repartition_sink_topics),
        repartition_source_topics: topics(&subtopology.repartition_source_topics),
        changelog_topics: topics(&subtopology.changelog_topics),
    };
    topology.subtopologies.iter().map(one).collect()
}
