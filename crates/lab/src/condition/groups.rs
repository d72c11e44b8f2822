//! Groups of all four types, as far as conditions and events need them.

use std::collections::BTreeSet;

use klamm_base::error::ErrorCode;
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::groups;

/// Protocol of a group's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LabGroupKind {
    /// The classic or the consumer protocol.
    Consumer,
    Share,
    Streams,
}

pub(crate) struct LabGroupMember {
    pub(crate) id: String,
    pub(crate) client_id: String,
}

pub(crate) struct LabGroup {
    pub(crate) kind: LabGroupKind,
    pub(crate) state: String,
    pub(crate) members: Vec<LabGroupMember>,
    /// Topics that the members read.
    pub(crate) topics: BTreeSet<String>,
}

fn is_not_found<T>(result: &Result<T, Failure>) -> bool {
    result.as_ref().is_err_and(|failure| failure.code() == Some(ErrorCode::GroupIdNotFound))
}

impl LabGroup {
    /// Describes a group of any type.
    pub(crate) async fn find(cluster: &Cluster, id: &str) -> Result<Self, Failure> {
        let mut found = Self::of_consumers(cluster, id).await;
        if is_not_found(&found) {
            found = Self::share(cluster, id).await;
        }
        if is_not_found(&found) {
            found = Self::streams(cluster, id).await;
        }
        if is_not_found(&found) { Err(Failure::Failed(format!("unknown group {id}"))) } else { found }
    }

    async fn of_consumers(cluster: &Cluster, id: &str) -> Result<Self, Failure> {
        let group = groups::describe(cluster, id).await?;
        let partitions =
            group.members.iter().flat_map(|member| member.assignment.iter().chain(&member.target));
        let topics = partitions.map(|partition| partition.topic.to_string()).collect();
        let members = group
            .members
            .into_iter()
            .map(|member| LabGroupMember { id: member.id, client_id: member.client_id });
        Ok(Self { kind: LabGroupKind::Consumer, state: group.state, members: members.collect(), topics })
    }

    async fn share(cluster: &Cluster, id: &str) -> Result<Self, Failure> {
        let group = groups::share::describe(cluster, id).await?;
        let topics = group.members.iter().flat_map(|member| &member.subscribed_topic_names);
        let members = group.members.iter().map(|member| LabGroupMember {
            id: member.member_id.to_string(),
            client_id: member.client_id.to_string(),
        });
        Ok(Self {
            kind: LabGroupKind::Share,
            state: group.group_state.to_string(),
            members: members.collect(),
            topics: topics.map(|topic| topic.to_string()).collect(),
        })
    }

    async fn streams(cluster: &Cluster, id: &str) -> Result<Self, Failure> {
        let group = groups::describe_streams(cluster, id).await?;
        let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
        let topics = subtopologies.into_iter().flat_map(|subtopology| {
            let repartitioned = subtopology.repartition_source_topics.into_iter().map(|topic| topic.name);
            subtopology.source_topics.into_iter().chain(repartitioned).map(|name| name.to_string())
        });
        let members = group.members.into_iter().map(|member| LabGroupMember {
            id: member.member_id.to_string(),
            client_id: member.client_id.to_string(),
        });
        Ok(Self {
            kind: LabGroupKind::Streams,
            state: group.group_state.to_string(),
            members: members.collect(),
            topics: topics.collect(),
        })
    }

    /// True while the assignment may lack topics that the members subscribe to.
    pub(super) fn is_rebalancing(&self) -> bool {
        self.kind == LabGroupKind::Consumer
            && !["Stable", "Empty", "Reconciling", "Dead"].contains(&&*self.state)
    }
}
