//! ShareGroupHeartbeat (KIP-932): joins a member, keeps its session alive, returns its assignment, and removes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::debug;
use uuid::Uuid;

use super::group::{ShareGroup, ShareMember};
use super::share_record::{ShareCurrentAssignment, ShareMemberMetadata, ShareRecordBody};
use super::update::ShareUpdate;
use crate::group::consumer::heartbeat::HeartbeatResult;
use crate::group::consumer::member::ConsumerMemberState;
use crate::group::core::GroupCore;
use crate::group::epoch_group::LEAVE_EPOCH;
use crate::group::epoch_group::update::{fenced, refused, unknown_member};
use crate::group::timeline;
use crate::{Decision, ID_BYTES_MAX};
use klamm_assignor::Partitions;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{Offset, TimestampMs};

/// ShareGroupHeartbeat request. `None` means unchanged since the last heartbeat.
#[derive(Clone, Debug, Default)]
pub struct ShareHeartbeat {
    pub group_id: Arc<str>,
    pub member_id: Arc<str>,
    /// 0 to join, -1 to leave.
    pub member_epoch: i32,
    pub rack_id: Option<Arc<str>>,
    pub topics: Option<BTreeSet<Arc<str>>>,
    pub client_id: Arc<str>,
    /// Address of the client as Java prints it: `/127.0.0.1`.
    pub client_host: Arc<str>,
}

/// Response to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareHeartbeatResult {
    pub answer: HeartbeatResult,
    /// Share partitions that the caller has to initialize now.
    pub initialize: Option<InitializeState>,
}

/// Share partitions to initialize with the share coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitializeState {
    /// Group epoch, used as state epoch.
    pub state_epoch: i32,
    /// Start offset of each partition; -1 if the group's configuration decides.
    pub start_offsets: BTreeMap<Uuid, BTreeMap<i32, Offset>>,
}

impl InitializeState {
    /// Returns the partitions without offsets.
    pub fn partitions(&self) -> Partitions {
        self.start_offsets.iter().map(|(id, offsets)| (*id, offsets.keys().copied().collect())).collect()
    }
}

impl ShareHeartbeat {
    /// Returns true if the member does not fit into a record.
    fn has_overlong_name(&self) -> bool {
        let texts = self.topics.iter().flatten().chain(&self.rack_id);
        texts.chain([&self.member_id, &self.client_id]).any(|text| text.len() > ID_BYTES_MAX)
    }
}

impl GroupCore {
    /// ShareGroupHeartbeat. An error changes nothing.
    pub fn share_heartbeat(
        &self,
        now_ms: TimestampMs,
        request: &ShareHeartbeat,
    ) -> Decision<Self, Result<ShareHeartbeatResult, ApiError>> {
        Decision::or_error(self.try_share_heartbeat(now_ms, request))
    }

    fn try_share_heartbeat(
        &self,
        now_ms: TimestampMs,
        request: &ShareHeartbeat,
    ) -> Result<Decision<Self, ShareHeartbeatResult>, ApiError> {
        if request.has_overlong_name() {
            return Err(ErrorCode::InvalidRequest.into());
        }

        if request.member_epoch == LEAVE_EPOCH {
            let mut update = self.group_update(now_ms, self.group_of::<ShareGroup>(&request.group_id)?);
            let response = update.leave(request)?;
            return Ok(update.finish().with_answer(response));
        }

        let mut update = self.share_or_new(now_ms, &request.group_id, request.member_epoch == 0)?;
        let response = update.heartbeat(request)?;
        Ok(update.finish().with_answer(response))
    }
}

impl ShareUpdate<'_> {
    /// Handles the heartbeat of a member that joins or stays.
    fn heartbeat(&mut self, request: &ShareHeartbeat) -> Result<ShareHeartbeatResult, ApiError> {
        let is_joining = request.member_epoch == 0;
        let member_id = &request.member_id;
        let member = self.member_or_new(member_id, is_joining)?;
        check_epoch(&member, request.member_epoch)?;

        let subscription_changed = self.subscribe(&member, request);
        // If the target assignment is older than the group epoch, it is computed anyway.
        let newly_assignable = self.group.target.epoch >= self.group.epoch && self.is_assignment_pending();
        let mut changed = subscription_changed || newly_assignable;
        if changed || self.group.seen_topics_version < self.cluster.topics_version {
            changed = self.refresh_topics(changed);
        }

        self.assign_if_due();
        let current = self.reconcile(&member, changed);
        self.restart_session(member_id);

        let sends_assignment =
            is_joining || request.topics.is_some() || member.current.assigned != current.assigned;
        let heartbeat = HeartbeatResult {
            member_id: member_id.clone(),
            member_epoch: current.epoch,
            heartbeat_interval_ms: self.cluster.share_times_of(&self.group.group_id).heartbeat_interval_ms,
            assignment: sends_assignment.then(|| (*current.assigned).clone()),
        };
        Ok(ShareHeartbeatResult { answer: heartbeat, initialize: self.initialize() })
    }

    /// Removes a member at its own request.
    fn leave(&mut self, request: &ShareHeartbeat) -> Result<ShareHeartbeatResult, ApiError> {
        let Some(member) = self.group.members.get(&request.member_id).cloned() else {
            return unknown_member(&self.group.group_id, &request.member_id);
        };

        debug!(group = %self.group.group_id, member = %member.member_id, "share group member left");
        self.note(Some(&member.member_id), timeline::LEFT, timeline::CLOSED);
        self.fence(&member.member_id);

        let heartbeat = HeartbeatResult {
            member_id: member.member_id.clone(),
            member_epoch: request.member_epoch,
            heartbeat_interval_ms: 0,
            assignment: None,
        };
        Ok(ShareHeartbeatResult { answer: heartbeat, initialize: None })
    }

    fn member_or_new(
        &mut self,
        member_id: &Arc<str>,
        may_be_new: bool,
    ) -> Result<Arc<ShareMember>, ApiError> {
        let max_size = self.settings.share_max_size;
        match self.group.members.get(member_id) {
            Some(member) => Ok(member.clone()),
            None if self.group.members.len() >= max_size => {
                let text = format!("The share group has reached its maximum size of {max_size} members.");
                refused(ErrorCode::GroupMaxSizeReached, text)
            }
            None if may_be_new => {
                debug!(group = %self.group.group_id, member = %member_id, "share group member joined");
                self.note(Some(member_id), timeline::JOINED, "");
                Ok(Arc::new(ShareMember::new(member_id.clone())))
            }
            None => unknown_member(&self.group.group_id, member_id),
        }
    }

    /// Writes the member's metadata if it changed. Returns true if its topics changed.
    fn subscribe(&mut self, before: &ShareMember, request: &ShareHeartbeat) -> bool {
        let previous = &before.metadata;
        let metadata = ShareMemberMetadata {
            rack_id: request.rack_id.clone().or_else(|| previous.rack_id.clone()),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            topics: match &request.topics {
                Some(topics) => Arc::new(topics.clone()),
                None => previous.topics.clone(),
            },
        };

        let topics_changed = metadata.topics != previous.topics;
        if topics_changed && self.group.members.contains_key(&before.member_id) {
            self.note(Some(&before.member_id), timeline::SUBSCRIPTION_CHANGED, "");
        }
        if metadata != *previous {
            self.record(ShareRecordBody::Member {
                member_id: before.member_id.clone(),
                value: Some(metadata),
            });
        }
        topics_changed
    }

    /// Returns true if an initialized partition of a subscribed topic is not assigned to any member
    /// (`initializedAssignmentPending`).
    fn is_assignment_pending(&self) -> bool {
        let initialized = &self.group.state_partitions.initialized;
        let mut assigned = Partitions::new();
        for (topic, partitions) in self.group.target.members.values().flat_map(|target| target.iter()) {
            assigned.entry(*topic).or_default().extend(partitions);
        }

        initialized.iter().any(|(topic_id, topic)| {
            self.group.is_subscribed_to(&topic.name) && assigned.get(topic_id) != Some(&topic.partitions)
        })
    }

    /// Moves a member to its target assignment at once. Returns the new assignment.
    fn reconcile(&mut self, before: &ShareMember, changed: bool) -> ShareCurrentAssignment {
        let Some(member) = self.group.members.get(&before.member_id).cloned() else {
            return before.current.clone();
        };
        let current = &member.current;
        let target_epoch = self.group.target.epoch;
        let is_in_target_epoch = current.epoch == target_epoch;
        if is_in_target_epoch && !changed {
            return current.clone();
        }

        let topic_ids = self.topic_ids(&member.metadata.topics);
        let target = self.group.target.of(&member.member_id);
        let assigned = if target.keys().all(|topic| topic_ids.contains(topic)) {
            target
        } else {
            let subscribed = target.iter().filter(|(topic, _)| topic_ids.contains(*topic));
            Arc::new(subscribed.map(|(topic, partitions)| (*topic, partitions.clone())).collect())
        };

        let next = if is_in_target_epoch {
            ShareCurrentAssignment { assigned, ..current.clone() }
        } else {
            ShareCurrentAssignment {
                epoch: target_epoch,
                previous_epoch: current.epoch,
                state: ConsumerMemberState::Stable,
                assigned,
            }
        };

        if next != *current {
            self.record(ShareRecordBody::Current {
                member_id: member.member_id.clone(),
                value: Some(next.clone()),
            });
        }
        next
    }

    /// Returns the subscribed partitions to initialize: those that were not requested yet, or too long ago.
    fn initialize(&mut self) -> Option<InitializeState> {
        let missing = self.uninitialized();
        if missing.is_empty() {
            return None;
        }

        let mut start_offsets = BTreeMap::new();
        for (topic_id, topic) in &missing {
            // In a partition that was added to the topic, `latest` would skip the first records.
            let start_offset =
                if self.group.state_partitions.initialized.contains_key(topic_id) { 0 } else { -1 };
            start_offsets.insert(
                *topic_id,
                topic.partitions.iter().map(|partition| (*partition, start_offset)).collect(),
            );
        }

        self.start_initialization(missing);
        Some(InitializeState { state_epoch: self.group.epoch, start_offsets })
    }
}

/// Checks the epoch that a member sends. It must be the member's current epoch, or the previous one if the last response
/// was lost.
fn check_epoch(member: &ShareMember, epoch: i32) -> Result<(), ApiError> {
    let current = &member.current;
    if epoch == 0 || epoch == current.epoch || (epoch < current.epoch && epoch == current.previous_epoch) {
        return Ok(());
    }
    fenced(epoch, current.epoch)
}
