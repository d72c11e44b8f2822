//! Groups of all four types, with their members and offsets.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use super::nodes::query_each_node;
use super::topics::{self, TopicDetails};
use crate::session::OffsetsTopic;
use crate::visit::Visit;
use klamm_activity::positions::{LogRange, PartitionLag};
use klamm_base::types::{NodeId, Offset, TopicPartition};
use klamm_client::cluster::Coordinator;
use klamm_client::failure::Failure;
use klamm_client::groups::{self, ByGroup};
use klamm_security::acl::{Operation, ResourceType};

/// Groups in one request for offsets.
const BATCH_GROUPS: usize = 500;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct GroupInfo {
    pub(crate) id: String,
    /// `classic`, `consumer`, `share` or `streams`.
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// Of a classic group: `consumer`, `connect`, or empty if it only commits offsets.
    pub(crate) protocol_type: String,
    pub(crate) state: String,
    pub(crate) coordinator: NodeId,
}

impl GroupInfo {
    pub(crate) fn is_share(&self) -> bool {
        self.kind == "share"
    }

    /// False for Connect workers and other users of the classic protocol that are assigned no partitions.
    pub(crate) fn consumes(&self) -> bool {
        self.kind != "classic" || matches!(self.protocol_type.as_str(), "" | "consumer")
    }

    pub(crate) fn resource(&self) -> (ResourceType, &str) {
        (ResourceType::Group, &self.id)
    }
}

/// The groups that the user may describe, by id.
pub(crate) async fn list(visit: &Visit) -> Vec<GroupInfo> {
    if visit.session.offsets_topic() == OffsetsTopic::Offline {
        visit.warn("Cannot get all groups: a partition of __consumer_offsets has no leader.".to_owned());
    }

    let listed = query_each_node(visit, visit.cluster.node_ids(), "the groups", |node| {
        groups::list_at(&visit.cluster, node, &[], &[])
    });

    let mut groups = BTreeMap::new();
    for (coordinator, listed) in listed.await {
        for group in listed {
            let id = group.group_id.to_string();
            let kind = group.group_type.to_lowercase();
            let state = group.group_state.to_string();
            groups.insert(
                id.clone(),
                GroupInfo { id, kind, protocol_type: group.protocol_type.to_string(), state, coordinator },
            );
        }
    }
    groups.into_values().collect()
}

/// Asks only the group's own partition of `__consumer_offsets`. A list fails if any partition of a broker stalls.
pub(crate) async fn find(visit: &Visit, id: &str) -> Result<Option<GroupInfo>, Failure> {
    // Looking for a coordinator would create the topic.
    if visit.session.offsets_topic() == OffsetsTopic::Absent {
        return Ok(None);
    }
    let cluster = &visit.cluster;
    let classic = groups::of_type(groups::describe_any_classic(cluster, id).await)?;
    // Before version 6, a missing group is dead.
    let (kind, protocol_type, state) =
        if let Some(found) = classic.filter(|found| &*found.group_state != "Dead") {
            ("classic", found.protocol_type.to_string(), found.group_state.to_string())
        } else if let Some(found) = groups::of_type(groups::describe_consumer(cluster, id).await)? {
            ("consumer", "consumer".to_owned(), found.group_state.to_string())
        } else if let Some(found) = groups::of_type(groups::share::describe(cluster, id).await)? {
            ("share", "share".to_owned(), found.group_state.to_string())
        } else if let Some(found) = groups::of_type(groups::describe_streams(cluster, id).await)? {
            ("streams", "streams".to_owned(), found.group_state.to_string())
        } else {
            return Ok(None);
        };
    let coordinator = cluster.retry(|| cluster.find_coordinator(Coordinator::Group, id)).await?;
    Ok(Some(GroupInfo { id: id.to_owned(), kind: kind.to_owned(), protocol_type, state, coordinator }))
}

/// Committed offset, or the start offset of a share group with the lag that its leader reports.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConsumedOffset {
    offset: Offset,
    share_lag: Option<i64>,
}

pub(crate) type Commits = BTreeMap<TopicPartition, ConsumedOffset>;

/// Offsets by group id. A group whose offsets cannot be had is missing.
pub(crate) async fn commits(visit: &Visit, groups: &[GroupInfo]) -> HashMap<String, Commits> {
    let mut by_node: BTreeMap<NodeId, Vec<&GroupInfo>> = BTreeMap::new();
    for group in groups.iter().filter(|group| visit.session.may(Operation::Describe, group.resource())) {
        by_node.entry(group.coordinator).or_default().push(group);
    }

    let responses =
        query_each_node(visit, by_node.keys().copied().collect(), "the committed offsets", |node| {
            commits_at(visit, node, by_node.get(&node).map_or(&[], Vec::as_slice))
        })
        .await;

    let mut commits_by_group = HashMap::new();
    for (id, result) in responses.into_iter().flat_map(|(_, results)| results) {
        if let Some(commits) = visit.or_warn("the offsets of some groups", result) {
            commits_by_group.insert(id, commits);
        }
    }
    commits_by_group
}

/// The offsets of groups whose coordinator is this node, by group id.
async fn commits_at(
    visit: &Visit,
    node: NodeId,
    groups: &[&GroupInfo],
) -> Result<Vec<(String, Result<Commits, Failure>)>, Failure> {
    let mut results = Vec::new();
    for batch in groups.chunks(BATCH_GROUPS) {
        let ids = |is_share| {
            batch.iter().filter(move |group| group.is_share() == is_share).map(|group| group.id.clone())
        };

        if ids(false).next().is_some() {
            let offsets = groups::committed_at(&visit.cluster, node, ids(false).collect()).await?;
            results.extend(to_commits(offsets, |(committed, _)| ConsumedOffset {
                offset: committed.offset,
                share_lag: None,
            }));
        }
        if ids(true).next().is_some() {
            let offsets = groups::share::offsets_at(&visit.cluster, node, ids(true).collect()).await?;
            results.extend(to_commits(offsets, |share| ConsumedOffset {
                offset: share.start,
                share_lag: Some(share.lag).filter(|lag| *lag >= 0),
            }));
        }
    }
    Ok(results)
}

fn to_commits<T>(groups: ByGroup<T>, commit: fn(T) -> ConsumedOffset) -> ByGroup<ConsumedOffset> {
    let commits = |offsets: BTreeMap<_, T>| {
        let all = offsets.into_iter().map(|(partition, found)| (partition, commit(found)));
        all.filter(|(_, commit)| commit.offset >= 0).collect()
    };
    groups.into_iter().map(|(id, offsets)| (id, offsets.map(commits))).collect()
}

/// Where a group stands in a partition.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct GroupPosition {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) committed_offset: Option<Offset>,
    pub(crate) start_offset: Option<Offset>,
    pub(crate) end_offset: Option<Offset>,
    pub(crate) lag: Option<i64>,
    /// Time for which a member has left the next record unprocessed.
    pub(crate) waited_ms: Option<i64>,
    /// `None` if the coordinator has no table of positions.
    #[serde(skip)]
    pub(crate) row: Option<PartitionLag>,
}

impl GroupPosition {
    pub(crate) fn from_table(topic: &str, row: &PartitionLag, logs: &Logs) -> Self {
        Self {
            topic: topic.to_owned(),
            partition: row.partition,
            committed_offset: row.committed,
            start_offset: logs.offsets(topic, row.partition).0,
            end_offset: row.end,
            lag: row.lag,
            waited_ms: row.waited_ms,
            row: Some(*row),
        }
    }

    /// From what Kafka's APIs tell. Without a commit it has no lag.
    pub(crate) fn new(key: &TopicPartition, commit: Option<&ConsumedOffset>, logs: &Logs) -> Self {
        let (start_offset, end_offset) = logs.offsets(&key.topic, key.partition);
        let log = start_offset.zip(end_offset).map(|(start, end)| LogRange { start, end });
        let lag = commit
            .zip(log)
            .map(|(commit, log)| commit.share_lag.unwrap_or_else(|| log.offsets_from(commit.offset)));
        Self {
            topic: key.topic.to_string(),
            partition: key.partition,
            committed_offset: commit.map(|commit| commit.offset),
            start_offset,
            end_offset,
            lag,
            ..Self::default()
        }
    }

    fn counts_as_lag(&self) -> bool {
        self.committed_offset.is_some() || self.row.is_some()
    }

    pub(crate) fn key(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.as_str().into(), partition: self.partition }
    }
}

/// Sum over the partitions in which the group has a position; `None` if there is none, or if the lag of one is unknown.
pub(crate) fn total_lag<'a>(positions: impl IntoIterator<Item = &'a GroupPosition>) -> Option<i64> {
    let mut counted = positions.into_iter().filter(|position| position.counts_as_lag()).peekable();
    counted.peek()?;
    counted.map(|position| position.lag).sum()
}

/// Topics with their offsets, sorted by name.
#[derive(Debug, Default)]
pub(crate) struct Logs(pub(crate) Vec<TopicDetails>);

impl Logs {
    pub(crate) async fn of(visit: &Visit, names: BTreeSet<&str>) -> Self {
        let mut topics =
            visit.or_warn("the topics", topics::named(visit, names.into_iter()).await).unwrap_or_default();
        topics::add_offsets(visit, &mut topics).await;
        Self(topics)
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&TopicDetails> {
        self.0.get(self.0.binary_search_by(|topic| topic.name.as_str().cmp(name)).ok()?)
    }

    /// True if the topics of these positions have records in a partition that [`total_lag`] leaves out.
    pub(crate) fn is_lag_partial(&self, positions: &[GroupPosition]) -> bool {
        positions.chunk_by(|left, right| left.topic == right.topic).any(|positions| {
            let counted = positions.iter().filter(|position| position.counts_as_lag());
            let counted: BTreeSet<_> = counted.map(|position| position.partition).collect();
            let mut all = self.topic(&positions[0].topic).into_iter().flat_map(|topic| &topic.partitions);
            all.any(|partition| partition.records() > Some(0) && !counted.contains(&partition.partition))
        })
    }

    fn offsets(&self, topic: &str, partition: i32) -> (Option<Offset>, Option<Offset>) {
        let partition =
            self.topic(topic).and_then(|topic| topic.partitions.get(usize::try_from(partition).ok()?));
        partition.map_or((None, None), |partition| (partition.start_offset, partition.end_offset))
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct MemberRow {
    pub(crate) id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    /// IP address.
    pub(crate) host: String,
    /// Partitions by topic.
    pub(crate) assignment: BTreeMap<String, Vec<i32>>,
}

impl MemberRow {
    fn new<'a>(
        (id, instance_id): (&str, Option<&str>),
        (client_id, host): (&str, &str),
        partitions: impl Iterator<Item = (&'a str, i32)>,
    ) -> Self {
        let mut assignment: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        partitions
            .for_each(|(topic, partition)| assignment.entry(topic.to_owned()).or_default().push(partition));
        assignment.values_mut().for_each(|partitions| partitions.sort_unstable());
        Self {
            id: id.to_owned(),
            instance_id: instance_id.filter(|id| !id.is_empty()).map(str::to_owned),
            client_id: client_id.to_owned(),
            host: host.trim_start_matches('/').to_owned(),
            assignment,
        }
    }

    pub(crate) fn is_assigned(&self, position: &GroupPosition) -> bool {
        let partitions = self.assignment.get(&position.topic);
        partitions.is_some_and(|partitions| partitions.binary_search(&position.partition).is_ok())
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.assignment.iter().flat_map(|(topic, partitions)| {
            partitions
                .iter()
                .map(|partition| TopicPartition { topic: topic.as_str().into(), partition: *partition })
        })
    }
}

/// The members of a group, and the name of its assignor.
pub(crate) async fn members(visit: &Visit, group: &GroupInfo) -> Result<(Vec<MemberRow>, String), Failure> {
    if group.is_share() {
        let description = groups::share::describe(&visit.cluster, &group.id).await?;
        let members = description.members.iter().map(|member| {
            let topics = member.assignment.topic_partitions.iter();
            let partitions =
                topics.flat_map(|topic| topic.partitions.iter().map(|id| (topic.topic_name.as_str(), *id)));
            MemberRow::new((&member.member_id, None), (&member.client_id, &member.client_host), partitions)
        });
        return Ok((members.collect(), description.assignor_name.to_string()));
    }

    if group.kind == "streams" {
        return streams_members(visit, group).await;
    }

    if group.consumes() {
        let description = groups::describe(&visit.cluster, &group.id).await?;
        let members = description.members.iter().map(|member| {
            let partitions = member.assignment.iter().map(|key| (&*key.topic, key.partition));
            MemberRow::new(
                (&member.id, Some(&member.instance_id)),
                (&member.client_id, &member.host),
                partitions,
            )
        });
        return Ok((members.collect(), description.assignor));
    }

    let description = groups::describe_any_classic(&visit.cluster, &group.id).await?;
    let members = description.members.iter().map(|member| {
        let ids = (&*member.member_id, member.group_instance_id.as_deref());
        MemberRow::new(ids, (&member.client_id, &member.client_host), std::iter::empty())
    });
    Ok((members.collect(), description.protocol_data.to_string()))
}

/// A member's partitions are the inputs of its active tasks.
async fn streams_members(visit: &Visit, group: &GroupInfo) -> Result<(Vec<MemberRow>, String), Failure> {
    let found = groups::describe_streams(&visit.cluster, &group.id).await?;
    let subtopologies = found.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    let inputs = subtopologies.map(|subtopology| {
        let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
        (&subtopology.subtopology_id, subtopology.source_topics.iter().chain(repartitioned).collect())
    });
    let inputs: HashMap<_, Vec<_>> = inputs.collect();
    let members = found.members.iter().map(|member| {
        let partitions = member.assignment.active_tasks.iter().flat_map(|tasks| {
            let topics = inputs.get(&tasks.subtopology_id).into_iter().flatten();
            topics.flat_map(|topic| tasks.partitions.iter().map(|partition| (topic.as_str(), *partition)))
        });
        MemberRow::new(
            (&member.member_id, member.instance_id.as_deref()),
            (&member.client_id, &member.client_host),
            partitions,
        )
    });
    Ok((members.collect(), found.assignor_name.clone().unwrap_or_default().to_string()))
}
