//! Partitions whose state is kept by the share coordinator (`ShareGroupStatePartitionMetadata`). The state is
//! initialized when a member subscribes to the topic or its offsets are altered, and deleted with the group, the
//! offsets, or the topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::warn;
use uuid::Uuid;

use super::group::ShareGroup;
use super::heartbeat::InitializeState;
use super::share_record::{NamedTopic, NamedTopics, StatePartitions};
use super::update::ShareUpdate;
use crate::Decision;
use crate::group::any_group::AnyGroup;
use crate::group::core::{GroupCore, GroupCoreEvent};
use crate::group::offsets::DeletedTopic;
use crate::timers::age_ms;
use klamm_assignor::Partitions;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{Offset, TimestampMs};

/// AlterShareGroupOffsets request.
#[derive(Clone, Debug, Default)]
pub struct AlterShareOffsets {
    pub group_id: Arc<str>,
    pub topics: Vec<AlterTopic>,
}

/// New start offsets for the partitions of a topic.
#[derive(Clone, Debug)]
pub struct AlterTopic {
    pub topic: Arc<str>,
    pub offsets: Vec<(i32, Offset)>,
}

/// Result of [`AlterShareOffsets`], and the states to initialize.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlteredShareOffsets {
    pub topics: Vec<AlteredTopic>,
    pub initialize: InitializeState,
}

/// Result for the partitions of a topic. The id is nil if the topic does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlteredTopic {
    pub topic: Arc<str>,
    pub topic_id: Uuid,
    pub partitions: Vec<(i32, Option<ErrorCode>)>,
}

/// Result of DeleteShareGroupOffsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletedShareOffsets {
    /// States to delete.
    pub states: Partitions,
    /// Topics without offsets to delete, with their errors.
    pub refused: Vec<(Arc<str>, ApiError)>,
}

/// Name for a topic that no longer exists.
const UNKNOWN_TOPIC: &str = "<UNKNOWN>";

fn add_partitions(topics: &mut NamedTopics, added: &NamedTopics) {
    for (id, topic) in added {
        let entry = topics
            .entry(*id)
            .or_insert_with(|| NamedTopic { name: topic.name.clone(), ..NamedTopic::default() });
        entry.partitions.extend(&topic.partitions);
    }
}

/// Removes partitions, and topics without remaining partitions.
fn remove_partitions(topics: &mut NamedTopics, removed: &Partitions) {
    for (id, partitions) in removed {
        if let Some(topic) = topics.get_mut(id) {
            topic.partitions.retain(|partition| !partitions.contains(partition));
        }
    }
    topics.retain(|_, topic| !topic.partitions.is_empty());
}

impl GroupCore {
    /// Starts an update of a share group, which is created if it does not exist.
    pub(super) fn share_or_new(
        &self,
        now_ms: TimestampMs,
        group_id: &Arc<str>,
        may_be_new: bool,
    ) -> Result<ShareUpdate<'_>, ApiError> {
        match self.groups.get(group_id) {
            None if may_be_new => Ok(self.new_group_update(now_ms, group_id)),
            None => {
                let text = format!("Share group {group_id} not found.");
                Err(ApiError::with(ErrorCode::GroupIdNotFound, text))
            }
            Some(_) => self.group_of(group_id).map(|group| self.group_update(now_ms, group)),
        }
    }

    /// Records that the share coordinator has initialized these partitions.
    pub fn share_initialized(
        &self,
        now_ms: TimestampMs,
        group_id: &str,
        partitions: &Partitions,
    ) -> Decision<Self> {
        self.update_group_by_id(now_ms, group_id, |update: &mut ShareUpdate<'_>| {
            update.initialized(partitions)
        })
    }

    /// Records that the share coordinator could not initialize these partitions. A later heartbeat requests them again.
    pub fn share_not_initialized(
        &self,
        now_ms: TimestampMs,
        group_id: &str,
        partitions: &Partitions,
    ) -> Decision<Self> {
        self.update_group_by_id(now_ms, group_id, |update: &mut ShareUpdate<'_>| {
            update.not_initialized(partitions)
        })
    }

    /// Returns the initialized partitions.
    pub fn share_initialized_partitions(&self, group_id: &str) -> Partitions {
        let Some(AnyGroup::Share(group)) = self.groups.get(group_id) else { return Partitions::new() };
        let initialized = &group.state_partitions.initialized;
        initialized.iter().map(|(id, topic)| (*id, topic.partitions.clone())).collect()
    }

    /// AlterShareGroupOffsets. An error changes nothing.
    pub fn alter_share_offsets(
        &self,
        now_ms: TimestampMs,
        request: &AlterShareOffsets,
    ) -> Decision<Self, Result<AlteredShareOffsets, ApiError>> {
        Decision::or_error(self.share_or_new(now_ms, &request.group_id, true).and_then(|mut update| {
            let altered = update.alter_offsets(request)?;
            Ok(update.finish().with_answer(altered))
        }))
    }

    /// DeleteShareGroupOffsets, first step: returns the states to delete before the offsets of these topics.
    pub fn delete_share_offsets(
        &self,
        now_ms: TimestampMs,
        group_id: &str,
        topics: &[Arc<str>],
    ) -> Decision<Self, Result<DeletedShareOffsets, ApiError>> {
        Decision::or_error(self.group_of::<ShareGroup>(group_id).and_then(|group| {
            let mut update = self.group_update(now_ms, group);
            let deleted = update.delete_offsets(topics)?;
            Ok(update.finish().with_answer(deleted))
        }))
    }

    /// DeleteShareGroupOffsets, second step: the states of these topics are deleted.
    pub fn share_offsets_deleted(
        &self,
        now_ms: TimestampMs,
        group_id: &str,
        topic_ids: &[Uuid],
    ) -> Decision<Self> {
        self.update_group_by_id(now_ms, group_id, |update: &mut ShareUpdate<'_>| {
            update.offsets_deleted(topic_ids)
        })
    }

    /// DeleteGroups for a share group: returns the states to delete before the group. Groups of other types have none.
    pub fn delete_share_state(
        &self,
        now_ms: TimestampMs,
        group_id: &str,
    ) -> Decision<Self, Result<Partitions, ErrorCode>> {
        let Some(AnyGroup::Share(group)) = self.groups.get(group_id) else {
            return Decision::answer(Ok(Partitions::new()));
        };

        let mut update = self.group_update(now_ms, group);
        let states = update.delete_state();
        update.finish().with_answer(states)
    }

    /// Removes deleted topics, whose share partition states are deleted, too.
    pub(in crate::group) fn share_topics_deleted(
        &self,
        now_ms: TimestampMs,
        topics: &[DeletedTopic],
    ) -> Vec<GroupCoreEvent> {
        let topic_ids: Vec<Uuid> = topics.iter().map(|topic| topic.topic_id).collect();
        let mut events = Vec::new();
        for group in self.groups.values() {
            if let AnyGroup::Share(group) = group {
                events.extend(
                    self.update_group(now_ms, group, |update| update.topics_deleted(&topic_ids)).events,
                );
            }
        }
        events
    }
}

impl ShareUpdate<'_> {
    fn name_of(&self, topic_id: Uuid) -> Arc<str> {
        match self.cluster.topic_by_id(topic_id) {
            Some(topic) => topic.name.clone(),
            None => UNKNOWN_TOPIC.into(),
        }
    }

    /// Returns the topics with their current names.
    fn named(&self, topic_ids: impl Iterator<Item = Uuid>) -> BTreeMap<Uuid, Arc<str>> {
        topic_ids.map(|id| (id, self.name_of(id))).collect()
    }

    /// Returns the partitions of subscribed topics that were not requested yet, or too long ago
    /// (`subscribedTopicsChangeMap`).
    pub(super) fn uninitialized(&self) -> NamedTopics {
        let state = &self.group.state_partitions;
        let mut requested = state.initialized.clone();
        let age_ms = age_ms(self.group.initializing_since_ms, self.now_ms);
        if age_ms < self.settings.share_initialize_retry_interval_ms {
            add_partitions(&mut requested, &state.initializing);
        }

        let mut missing = NamedTopics::new();
        for topic in self.group.subscribed_topics().filter_map(|name| self.cluster.topic(name)) {
            let requested = requested.get(&topic.id).map(|topic| &topic.partitions);
            let is_new = |partition: &i32| requested.is_none_or(|requested| !requested.contains(partition));
            let partitions: BTreeSet<i32> = (0..topic.partitions).filter(is_new).collect();
            if !partitions.is_empty() {
                missing.insert(topic.id, NamedTopic { name: topic.name.clone(), partitions });
            }
        }
        missing
    }

    /// Writes that these partitions are being initialized.
    pub(super) fn start_initialization(&mut self, topics: NamedTopics) {
        let before = Arc::clone(&self.group.state_partitions);
        let mut initializing = before.initializing.clone();
        add_partitions(&mut initializing, &topics);

        let deleting =
            self.named(before.deleting.keys().copied().filter(|id| !initializing.contains_key(id)));
        self.record_state_partitions(StatePartitions {
            initialized: before.initialized.clone(),
            initializing,
            deleting,
        });
    }

    /// Writes that these partitions are initialized.
    fn initialized(&mut self, partitions: &Partitions) {
        let mut named = NamedTopics::new();
        for (id, partitions) in partitions {
            named.insert(*id, NamedTopic { name: self.name_of(*id), partitions: partitions.clone() });
        }

        let mut state = (*self.group.state_partitions).clone();
        add_partitions(&mut state.initialized, &named);
        remove_partitions(&mut state.initializing, partitions);
        state.deleting = self.named(state.deleting.keys().copied());
        self.record_state_partitions(state);
    }

    /// Writes that these partitions are not initialized.
    fn not_initialized(&mut self, partitions: &Partitions) {
        if self.group.state_partitions.initializing.is_empty() || partitions.is_empty() {
            return;
        }

        let mut state = (*self.group.state_partitions).clone();
        remove_partitions(&mut state.initializing, partitions);
        state.deleting = self.named(state.deleting.keys().copied());
        self.record_state_partitions(state);
    }

    /// AlterShareGroupOffsets for a group without members.
    fn alter_offsets(&mut self, request: &AlterShareOffsets) -> Result<AlteredShareOffsets, ApiError> {
        if !self.group.members.is_empty() {
            return Err(ErrorCode::NonEmptyGroup.into());
        }

        let mut initializing = NamedTopics::new();
        let mut initialize = InitializeState { state_epoch: self.group.epoch, ..InitializeState::default() };
        let mut topics = Vec::with_capacity(request.topics.len());
        for AlterTopic { topic: name, offsets } in &request.topics {
            let topic = self.cluster.topic(name);
            let mut partitions = Vec::with_capacity(offsets.len());
            for &(partition, offset) in offsets {
                let Some(topic) = topic.filter(|topic| (0..topic.partitions).contains(&partition)) else {
                    partitions.push((partition, Some(ErrorCode::UnknownTopicOrPartition)));
                    continue;
                };

                let named = initializing.entry(topic.id).or_default();
                named.name = topic.name.clone();
                named.partitions.insert(partition);
                initialize.start_offsets.entry(topic.id).or_default().insert(partition, offset);
                partitions.push((partition, None));
            }

            let topic_id = topic.map(|topic| topic.id).unwrap_or_default();
            topics.push(AlteredTopic { topic: name.clone(), topic_id, partitions });
        }

        if !initializing.is_empty() {
            self.start_initialization(initializing);
        }
        Ok(AlteredShareOffsets { topics, initialize })
    }

    /// DeleteShareGroupOffsets for a group without members. Returns the states to delete first.
    fn delete_offsets(&mut self, topics: &[Arc<str>]) -> Result<DeletedShareOffsets, ApiError> {
        if !self.group.members.is_empty() {
            return Err(ErrorCode::NonEmptyGroup.into());
        }

        let mut state = (*self.group.state_partitions).clone();
        let mut deleted = DeletedShareOffsets::default();
        for name in topics {
            let Some(topic) = self.cluster.topic(name) else {
                deleted.refused.push((name.clone(), ErrorCode::UnknownTopicOrPartition.into()));
                continue;
            };
            if let Some(initialized) = state.initialized.remove(&topic.id) {
                deleted.states.insert(topic.id, initialized.partitions);
                state.deleting.insert(topic.id, topic.name.clone());
            } else if state.deleting.contains_key(&topic.id) {
                deleted.states.insert(topic.id, (0..topic.partitions).collect());
            } else {
                let text = "There is no offset information to delete.";
                let error = ApiError::with(ErrorCode::UnknownTopicOrPartition, text);
                deleted.refused.push((name.clone(), error));
            }
        }

        state.deleting = self.named(state.deleting.keys().copied());
        self.record_state_partitions(state);
        Ok(deleted)
    }

    /// Writes that the states of these topics are deleted.
    fn offsets_deleted(&mut self, topic_ids: &[Uuid]) {
        let mut state = (*self.group.state_partitions).clone();
        let remaining = state.deleting.keys().copied().filter(|id| !topic_ids.contains(id));
        state.deleting = self.named(remaining);
        self.record_state_partitions(state);
    }

    /// DeleteGroups: returns the states to delete before the group.
    fn delete_state(&mut self) -> Result<Partitions, ErrorCode> {
        if !self.group.members.is_empty() {
            return Err(ErrorCode::NonEmptyGroup);
        }

        let before = Arc::clone(&self.group.state_partitions);
        if *before == StatePartitions::default() {
            return Ok(Partitions::new());
        }

        let mut all = before.initialized.clone();
        add_partitions(&mut all, &before.initializing);

        // An earlier deletion may have failed halfway. The states of a deleted topic are deleted, too.
        for id in before.deleting.keys() {
            match self.cluster.topic_by_id(*id) {
                Some(topic) => {
                    let partitions = (0..topic.partitions).collect();
                    add_partitions(
                        &mut all,
                        &[(*id, NamedTopic { name: topic.name.clone(), partitions })].into(),
                    );
                }
                None => {
                    warn!(group = %self.group.group_id, topic_id = %id, "topic to delete is unknown")
                }
            }
        }

        let deleting = all.iter().map(|(id, topic)| (*id, topic.name.clone())).collect();
        self.record_state_partitions(StatePartitions { deleting, ..StatePartitions::default() });
        Ok(all.into_iter().map(|(id, topic)| (id, topic.partitions)).collect())
    }

    /// Removes deleted topics with their states.
    fn topics_deleted(&mut self, topic_ids: &[Uuid]) {
        let before = &self.group.state_partitions;
        let has_state = |id: &Uuid| {
            before.initializing.contains_key(id)
                || before.initialized.contains_key(id)
                || before.deleting.contains_key(id)
        };
        if !topic_ids.iter().any(has_state) {
            return;
        }

        let mut state = StatePartitions::clone(before);
        for id in topic_ids {
            state.initializing.remove(id);
            state.initialized.remove(id);
            state.deleting.remove(id);
        }
        state.deleting = self.named(state.deleting.keys().copied());
        self.record_state_partitions(state);
    }
}
