//! Groups and committed offsets of one partition of `__consumer_offsets`: decisions of requests, and replay of events.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::sync::Arc;

use super::any_group::{AnyGroup, GroupFilter, ListedGroup};
use super::classic::{ClassicGroup, GroupDescription};
use super::cluster::ClusterView;
use super::consumer::ConsumerUpdate;
use super::group_record::OffsetsTopicRecord;
use super::offsets::{CommittedOffset, CommittedOffsetStore, DeletedTopic};
use super::settings::GroupSettings;
use super::share::ShareUpdate;
use super::streams::StreamsUpdate;
use super::transactions::{OffsetKey, PendingOffset, TransactionEvent, TransactionalOffsets};
use crate::{CoordinatorCore, Decision, TimerChange, TimerKind};
use klamm_base::error::ErrorCode;
use klamm_base::types::{ProducerId, TimestampMs};

/// State change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupCoreEvent {
    /// Record that is written to the log.
    Record(OffsetsTopicRecord),
    /// Group with state that is not persisted. Applied after the records of the same decision.
    Group(Box<AnyGroup>),
    /// New view of the cluster. Not written; a restart begins with the current one.
    Cluster(Arc<ClusterView>),
    /// Change of transactional offsets. Written to the log, to the view, or not at all, depending on its type.
    Transaction(TransactionEvent),
}

/// Timers of a core.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupTimer {
    /// Session timeout of a member.
    Session { group_id: Arc<str>, member_id: Arc<str> },
    /// Rebalance timeout for joins in a classic group.
    Join { group_id: Arc<str> },
    /// Rebalance timeout for syncs in a classic group.
    Sync { group_id: Arc<str> },
    /// Rebalance timeout of a consumer or streams group member that has to revoke partitions or tasks.
    Revocation { group_id: Arc<str>, member_id: Arc<str> },
    /// Rebalance timeout of a classic member in a consumer group that has to rejoin.
    Rejoin { group_id: Arc<str>, member_id: Arc<str> },
    /// Rebalance timeout of a classic member in a consumer group that has to sync.
    MemberSync { group_id: Arc<str>, member_id: Arc<str> },
    /// Resolves the regular expressions of a consumer group.
    Expressions { group_id: Arc<str> },
    /// Ends the initial rebalance delay of a streams group.
    InitialDelay { group_id: Arc<str> },
    /// Checks for expired offsets.
    Expiration,
}

impl GroupTimer {
    /// Returns the group of the timer; `None` if it is for the whole partition.
    fn group_id(&self) -> Option<&Arc<str>> {
        match self {
            Self::Session { group_id, .. }
            | Self::Join { group_id }
            | Self::Sync { group_id }
            | Self::Revocation { group_id, .. }
            | Self::Rejoin { group_id, .. }
            | Self::MemberSync { group_id, .. }
            | Self::Expressions { group_id }
            | Self::InitialDelay { group_id } => Some(group_id),
            Self::Expiration => None,
        }
    }
}

/// Groups of one partition of `__consumer_offsets` (`GroupCoordinatorShard`).
#[derive(Clone, Debug)]
pub struct GroupCore {
    pub(super) settings: Arc<GroupSettings>,
    pub(super) cluster: Arc<ClusterView>,
    pub(super) groups: BTreeMap<Arc<str>, AnyGroup>,
    pub(super) offsets: CommittedOffsetStore,
    pub(super) transactional: TransactionalOffsets,
    /// Ids of the members that were there when the partition was loaded.
    pub(super) inherited_members: Arc<BTreeSet<Arc<str>>>,
}

impl GroupCore {
    pub fn new(settings: Arc<GroupSettings>, cluster: Arc<ClusterView>) -> Self {
        Self {
            settings,
            cluster,
            groups: BTreeMap::new(),
            offsets: CommittedOffsetStore::default(),
            transactional: TransactionalOffsets::default(),
            inherited_members: Arc::default(),
        }
    }

    /// DescribeGroups for one classic group; `None` if it does not exist.
    pub fn describe(&self, group_id: &str) -> Option<GroupDescription> {
        match self.groups.get(group_id)? {
            AnyGroup::Classic(group) => Some(group.describe()),
            AnyGroup::Consumer(_) | AnyGroup::Share(_) | AnyGroup::Streams(_) => None,
        }
    }

    /// ListGroups.
    pub fn list(&self, filter: &GroupFilter) -> Vec<ListedGroup> {
        self.groups
            .values()
            .map(AnyGroup::listed)
            .filter(|group| {
                matches_filter(&filter.states, group.state) && matches_filter(&filter.types, group.group_type)
            })
            .collect()
    }

    /// DeleteGroups for one group, including its offsets.
    pub fn delete(&self, now_ms: TimestampMs, group_id: &Arc<str>) -> Decision<Self, Result<(), ErrorCode>> {
        match self.groups.get(group_id) {
            Some(group) if group.is_empty() => {
                let mut decision =
                    Decision { events: self.delete_all_offsets(group_id), ..Decision::default() };
                decision.extend(self.deletion(now_ms, group));
                decision.with_answer(Ok(()))
            }
            Some(_) => Decision::answer(Err(ErrorCode::NonEmptyGroup)),
            None => Decision::answer(Err(ErrorCode::GroupIdNotFound)),
        }
    }

    /// Returns the tombstones of a group, without those of its offsets.
    pub(super) fn deletion(&self, now_ms: TimestampMs, group: &AnyGroup) -> Decision<Self> {
        match group {
            AnyGroup::Classic(group) => group.deletion(),
            AnyGroup::Consumer(group) => self.update_group(now_ms, group, ConsumerUpdate::delete),
            AnyGroup::Share(group) => self.update_group(now_ms, group, ShareUpdate::delete),
            AnyGroup::Streams(group) => self.update_group(now_ms, group, StreamsUpdate::delete),
        }
    }

    /// Deletes committed offsets and share partition states of deleted topics, in all groups.
    pub fn topics_deleted(&self, now_ms: TimestampMs, topics: &[DeletedTopic]) -> Decision<Self> {
        let offsets = topics.iter().flat_map(|topic| self.delete_topic_offsets(topic));
        let events = offsets.chain(self.share_topics_deleted(now_ms, topics)).collect();
        Decision { events, ..Decision::default() }
    }

    /// Sets a new view of the cluster. Older views are ignored, because they may arrive out of order.
    pub fn cluster_changed(&self, cluster: Arc<ClusterView>) -> Decision<Self> {
        if cluster.version <= self.cluster.version {
            return Decision::default();
        }
        Decision { events: vec![GroupCoreEvent::Cluster(cluster)], ..Decision::default() }
    }

    /// Deletes expired offsets, and empty groups without offsets (`cleanupGroupMetadata`).
    fn expire_offsets(&self, now_ms: TimestampMs) -> Decision<Self> {
        let mut decision = Decision::default();
        for (group_id, group) in &self.groups {
            let expired = self.expire_group_offsets(now_ms, group_id, group);
            decision.events.extend(expired.tombstones);
            // A share group never expires (`ShareGroup.shouldExpire`): its offsets are with the share coordinator.
            if expired.is_last && group.is_empty() && !matches!(group, AnyGroup::Share(_)) {
                decision.extend(self.deletion(now_ms, group));
            }
        }

        let expiration_ms = self.settings.producer_id_expiration_ms;
        decision
            .events
            .push(GroupCoreEvent::Transaction(TransactionEvent::Expired { now_ms, expiration_ms }));
        decision.timers.push(self.next_expiration(now_ms));
        decision
    }

    /// Creates a simple group for offsets that are committed without a group.
    fn ensure_group(&mut self, group_id: &Arc<str>, now_ms: TimestampMs) {
        self.groups
            .entry(group_id.clone())
            .or_insert_with(|| AnyGroup::Classic(ClassicGroup::simple(group_id.clone(), now_ms)));
    }

    /// Loads an offset whose transaction is open.
    pub(super) fn load_pending(&mut self, producer_id: ProducerId, key: OffsetKey, pending: PendingOffset) {
        let now_ms = pending.value.as_ref().map_or(0, |value| value.commit_timestamp_ms);
        self.ensure_group(&key.group_id, now_ms);
        self.transactional.load(producer_id, key, pending);
    }

    fn put_offset(
        &mut self,
        group_id: &Arc<str>,
        topic: &Arc<str>,
        partition: i32,
        offset: &CommittedOffset,
    ) {
        self.ensure_group(group_id, offset.commit_timestamp_ms);
        self.offsets.put(group_id, topic, partition, offset.clone());
    }

    fn replay_transaction(&mut self, event: &TransactionEvent) {
        if let TransactionEvent::Added { key, pending, .. } = event
            && let Some(value) = &pending.value
        {
            self.ensure_group(&key.group_id, value.commit_timestamp_ms);
        }
        if let TransactionEvent::Ended { committed, .. } = event {
            for (key, value) in committed {
                self.put_offset(&key.group_id, &key.topic, key.partition, value);
            }
        }
        self.transactional.replay(event);
    }

    fn next_expiration(&self, now_ms: TimestampMs) -> TimerChange<GroupTimer> {
        let deadline_ms = now_ms.saturating_add(self.settings.offsets_retention_check_interval_ms);
        TimerChange::Arm { timer: GroupTimer::Expiration, deadline_ms }
    }
}

/// Returns true if a ListGroups filter is empty or has this state or type.
fn matches_filter(filter: &[String], name: &str) -> bool {
    filter.is_empty()
        || filter.iter().any(|entry| {
            let entry = entry.trim();
            // Kafka uses another name for `NotReady` here (`StreamsGroupState.toLowerCaseString`).
            entry.eq_ignore_ascii_case(name)
                || (name == "NotReady" && entry.eq_ignore_ascii_case("not_ready"))
        })
}

impl CoordinatorCore for GroupCore {
    type Event = GroupCoreEvent;
    type Timer = GroupTimer;

    /// Restarts all sessions, because heartbeats to the previous coordinator are not known.
    fn start(&self, now_ms: TimestampMs) -> Decision<Self> {
        let mut decision = Decision { timers: vec![self.next_expiration(now_ms)], ..Decision::default() };
        for group in self.groups.values() {
            let started = match group {
                AnyGroup::Classic(group) => self.start_classic(now_ms, group),
                AnyGroup::Consumer(group) => self.update_group(now_ms, group, ConsumerUpdate::start),
                AnyGroup::Share(group) => self.update_group(now_ms, group, ShareUpdate::start),
                AnyGroup::Streams(group) => self.update_group(now_ms, group, StreamsUpdate::start),
            };
            decision.extend(started);
        }
        decision
    }

    fn kind(timer: &GroupTimer) -> TimerKind {
        match timer {
            GroupTimer::Expiration => TimerKind::Expiry,
            GroupTimer::Expressions { .. } | GroupTimer::InitialDelay { .. } => TimerKind::Deadline,
            GroupTimer::Session { .. }
            | GroupTimer::Join { .. }
            | GroupTimer::Sync { .. }
            | GroupTimer::Revocation { .. }
            | GroupTimer::Rejoin { .. }
            | GroupTimer::MemberSync { .. } => TimerKind::Client,
        }
    }

    fn expire(&self, now_ms: TimestampMs, timer: &GroupTimer) -> Decision<Self> {
        let Some(group_id) = timer.group_id() else { return self.expire_offsets(now_ms) };
        match self.groups.get(group_id) {
            Some(AnyGroup::Classic(group)) => {
                self.update_classic(now_ms, group, |update| update.expire(timer))
            }
            Some(AnyGroup::Consumer(group)) => {
                self.update_group(now_ms, group, |update| update.expire(timer))
            }
            Some(AnyGroup::Share(group)) => self.update_group(now_ms, group, |update| update.expire(timer)),
            Some(AnyGroup::Streams(group)) => self.update_group(now_ms, group, |update| update.expire(timer)),
            None => Decision::default(),
        }
    }

    fn replay(&mut self, event: &GroupCoreEvent) {
        match event {
            GroupCoreEvent::Record(OffsetsTopicRecord::Group { group_id, value: Some(value) }) => {
                let before = match self.groups.get(group_id) {
                    Some(AnyGroup::Classic(group)) => Some(group),
                    Some(AnyGroup::Consumer(_) | AnyGroup::Share(_) | AnyGroup::Streams(_)) | None => None,
                };
                let group = ClassicGroup::from_record(group_id, before, value);
                self.groups.insert(group_id.clone(), AnyGroup::Classic(group));
            }
            GroupCoreEvent::Record(OffsetsTopicRecord::Group { group_id, value: None }) => {
                if let Some(AnyGroup::Classic(_)) = self.groups.get(group_id) {
                    self.groups.remove(group_id);
                }
            }
            GroupCoreEvent::Record(OffsetsTopicRecord::Consumer(record)) => self.replay_record(record),
            GroupCoreEvent::Record(OffsetsTopicRecord::Share(record)) => self.replay_record(record),
            GroupCoreEvent::Record(OffsetsTopicRecord::Streams(record)) => self.replay_record(record),
            GroupCoreEvent::Record(OffsetsTopicRecord::Offset {
                group_id,
                topic,
                partition,
                value: Some(offset),
            }) => {
                self.put_offset(group_id, topic, *partition, offset);
            }
            GroupCoreEvent::Record(OffsetsTopicRecord::Offset {
                group_id,
                topic,
                partition,
                value: None,
            }) => {
                self.offsets.remove(group_id, topic, *partition);
            }
            GroupCoreEvent::Transaction(event) => self.replay_transaction(event),
            GroupCoreEvent::Group(changed) => {
                // The records of the decision may have deleted the group, or replaced it by one of another type.
                if let Some(group) = self.groups.get_mut(changed.group_id())
                    && discriminant(group) == discriminant(&**changed)
                {
                    group.clone_from(changed);
                }
            }
            GroupCoreEvent::Cluster(cluster) => self.cluster = cluster.clone(),
        }
    }
}
