//! Turns what the group coordinator and the share coordinators know of groups into observations for the table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use tokio::time::sleep;
use uuid::Uuid;

use super::acknowledgements;
use crate::node::BrokerHandles;
use crate::node::activity::ConnectedMembers;
use crate::node::share_offsets::{self, ShareStateSummaries};
use klamm_activity::positions::{
    AssignedMember, DetachedMembers, GroupObservation, MemberExit, Observation, PositionCommit, ReaderId,
    StartRule,
};
use klamm_coordinator::group::claims::{ClaimingMember, GroupClaims};
use klamm_coordinator::share_state::types::{StateSummary, UNINITIALIZED_START_OFFSET};
use klamm_metadata::{MetadataImage, TopicImage};
use klamm_share_partition::OffsetReset;

/// The default of `max.poll.interval.ms`, which share consumers do not send.
pub(super) const DEFAULT_POLL_TIMEOUT_MS: i64 = 300_000;
/// Number of share groups that are read at once.
const CONCURRENT_SHARE_GROUPS: usize = 64;

#[derive(Default)]
pub(super) struct Observed {
    /// They lack the ranges of the logs.
    pub(super) groups: Vec<GroupObservation>,
    /// Share groups whose state could not be read in time.
    pub(super) silent: BTreeSet<Arc<str>>,
}

pub(super) async fn groups(
    broker: &BrokerHandles,
    image: &MetadataImage,
    groups: Vec<GroupClaims>,
    deleted_groups: Vec<Arc<str>>,
    limit: Duration,
) -> Observed {
    let connected = broker.activity.connected_members();

    let mut observed = Observed::default();
    for group_id in deleted_groups {
        let detached_members = detached_members(&group_id, &[], &connected);
        observed.groups.push(GroupObservation { detached_members, ..GroupObservation::deleted(group_id) });
    }

    let mut share_groups = Vec::new();
    for claims in groups {
        let group = observation(broker, image, &claims, &connected);
        if claims.is_share {
            share_groups.push(group);
        } else {
            observed.groups.push(group);
        }
    }

    let states = read_share_states(broker, &share_groups, limit).await;
    let mut read_groups = Vec::new();
    for mut group in share_groups {
        let Some(states) = states.get(&group.group_id).filter(|read| read.len() == group.partitions.len())
        else {
            observed.silent.insert(group.group_id);
            continue;
        };
        for row in &mut group.partitions {
            row.commit =
                states.get(&(row.partition.topic_id, row.partition.partition)).and_then(share_commit);
        }
        group.partitions.retain(|row| row.commit.is_some() || row.owner.is_some());
        read_groups.push(group);
    }

    acknowledgements::add(broker, image, &mut read_groups, &states).await;
    observed.groups.append(&mut read_groups);
    observed
}

fn observation(
    broker: &BrokerHandles,
    image: &MetadataImage,
    claims: &GroupClaims,
    connected: &ConnectedMembers,
) -> GroupObservation {
    let connections = connected.get(&claims.listed.group_id).into_iter().flatten();
    let connected_ids: BTreeSet<&Arc<str>> = connections.map(|connection| &connection.member_id).collect();

    let mut owners = Vec::new();
    for member in &claims.members {
        let has_stopped = member.is_static && !connected_ids.contains(&member.member_id);
        owners.push((!has_stopped).then(|| owner(broker, claims, member)));
    }

    let mut partitions = Vec::with_capacity(claims.partitions.len());
    let mut topic: Option<&Arc<TopicImage>> = None;
    for (partition, claim) in &claims.partitions {
        if topic.is_none_or(|topic| topic.id != partition.topic_id) {
            topic = image.topics.by_id(partition.topic_id);
        }
        let Some(topic) = topic.filter(|topic| topic.partition(partition.partition).is_some()) else {
            continue;
        };
        partitions.push(Observation {
            partition: *partition,
            topic: Arc::clone(&topic.name),
            commit: claim.committed.map(|offset| PositionCommit { offset, done_after: 0 }),
            owner: claim.member.and_then(|index| owners.get(index)?.clone()),
            log: None,
            committed_end: None,
        });
    }

    GroupObservation {
        group_id: Arc::clone(&claims.listed.group_id),
        is_deleted: false,
        member_ids: claims.members.iter().map(|member| Arc::clone(&member.member_id)).collect(),
        detached_members: detached_members(&claims.listed.group_id, &claims.members, connected),
        partitions,
        share_activity: BTreeMap::new(),
    }
}

fn detached_members(
    group_id: &str,
    members: &[ClaimingMember],
    connected: &ConnectedMembers,
) -> DetachedMembers {
    let mut detached = DetachedMembers::new();
    for connection in connected.get(group_id).into_iter().flatten() {
        let exit = if connection.has_left { MemberExit::Left } else { MemberExit::Expired };
        detached.insert(Arc::clone(&connection.member_id), exit);
    }

    for member in members {
        detached.remove(&member.member_id);
    }
    detached
}

fn owner(broker: &BrokerHandles, claims: &GroupClaims, member: &ClaimingMember) -> AssignedMember {
    let start_rule = if claims.is_share {
        share_start_rule(broker, &claims.listed.group_id)
    } else {
        StartRule::FirstFetchOf(ReaderId::of(&member.client_id, &member.client_host))
    };
    AssignedMember {
        member_id: Arc::clone(&member.member_id),
        start_rule,
        is_inherited: member.is_inherited,
        poll_timeout_ms: member.rebalance_timeout_ms.map_or(DEFAULT_POLL_TIMEOUT_MS, i64::from),
        has_departed: false,
    }
}

/// The start offset is stored only with the first acknowledgement or lock timeout.
pub(super) fn share_start_rule(broker: &BrokerHandles, group_id: &str) -> StartRule {
    match broker.shares.settings(group_id).reset {
        OffsetReset::Earliest => StartRule::LogStart,
        OffsetReset::Latest | OffsetReset::ByDuration(_) => StartRule::LogEnd,
    }
}

async fn read_share_states(
    broker: &BrokerHandles,
    groups: &[GroupObservation],
    limit: Duration,
) -> BTreeMap<Arc<str>, ShareStateSummaries> {
    let mut requests = Vec::new();
    for group in groups {
        let group_id = Arc::clone(&group.group_id);
        let partitions: Vec<(Uuid, i32)> =
            group.partitions.iter().map(|row| (row.partition.topic_id, row.partition.partition)).collect();
        requests.push(async move {
            let states = share_offsets::summaries(broker, &group_id, partitions).await;
            (group_id, states)
        });
    }
    stream::iter(requests).buffer_unordered(CONCURRENT_SHARE_GROUPS).take_until(sleep(limit)).collect().await
}

/// `None` if the group has not begun to read.
fn share_commit(state: &StateSummary) -> Option<PositionCommit> {
    let done_after = i64::from(state.delivery_complete_count.max(0));
    (state.start_offset != UNINITIALIZED_START_OFFSET)
        .then_some(PositionCommit { offset: state.start_offset, done_after })
}
