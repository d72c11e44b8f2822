//! ConsumerGroupHeartbeat (KIP-848): joins a member, keeps its session alive, and returns its assignment.

use std::collections::BTreeSet;
use std::sync::Arc;

use tracing::{debug, info};

use super::consumer_record::{ConsumerMemberMetadata, ConsumerRecordBody};
use super::expression::VisibleTopics;
use super::group::ConsumerGroup;
use super::member::{ConsumerMember, PartitionEpochs, without_epochs};
use super::update::ConsumerUpdate;
use crate::group::any_group::AnyGroup;
use crate::group::classic::ClassicGroup;
use crate::group::core::GroupCore;
use crate::group::epoch_group::requests::no_group;
use crate::group::epoch_group::update::{check_static_member, fenced, refused, unknown_member};
use crate::group::epoch_group::{LEAVE_EPOCH, LEAVE_STATIC_EPOCH};
use crate::group::timeline;
use crate::{Decision, ID_BYTES_MAX};
use klamm_assignor::Partitions;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::TimestampMs;

/// ConsumerGroupHeartbeat request (KIP-848). `None` means unchanged since the last heartbeat.
#[derive(Clone, Debug, Default)]
pub struct ConsumerHeartbeat {
    pub group_id: Arc<str>,
    /// Empty for a new member in version 0; the coordinator generates an id.
    pub member_id: Arc<str>,
    /// 0 to join, -1 to leave, -2 for a static member that leaves temporarily.
    pub member_epoch: i32,
    pub instance_id: Option<Arc<str>>,
    pub rack_id: Option<Arc<str>>,
    /// -1 if unchanged.
    pub rebalance_timeout_ms: i32,
    pub topics: Option<BTreeSet<Arc<str>>>,
    /// Regular expression; empty for none.
    pub expression: Option<Arc<str>>,
    pub assignor: Option<Arc<str>>,
    /// Partitions that the member owns.
    pub owned: Option<Partitions>,
    pub client_id: Arc<str>,
    /// Address of the client as Java prints it: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// Id for a member that joins without one.
    pub new_member_id: Arc<str>,
    pub visible: VisibleTopics,
}

/// Response to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatResult {
    pub member_id: Arc<str>,
    pub member_epoch: i32,
    pub heartbeat_interval_ms: i32,
    /// `None` if unchanged.
    pub assignment: Option<Partitions>,
}

impl ConsumerHeartbeat {
    /// Returns true if the member does not fit into a record.
    fn is_too_large(&self) -> bool {
        let optional = [&self.instance_id, &self.rack_id, &self.expression];
        let mut texts = optional.into_iter().flatten().chain([&self.member_id, &self.client_id]);
        texts.any(|text| text.len() > ID_BYTES_MAX)
    }

    /// Returns a member's metadata after this heartbeat, which leaves out what has not changed.
    fn merged_metadata(&self, previous: &ConsumerMemberMetadata) -> ConsumerMemberMetadata {
        ConsumerMemberMetadata {
            instance_id: self.instance_id.clone().or_else(|| previous.instance_id.clone()),
            rack_id: self.rack_id.clone().or_else(|| previous.rack_id.clone()),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            topics: match &self.topics {
                Some(topics) => Arc::new(topics.clone()),
                None => previous.topics.clone(),
            },
            expression: self.expression.clone().or_else(|| previous.expression.clone()),
            rebalance_timeout_ms: match self.rebalance_timeout_ms {
                -1 => previous.rebalance_timeout_ms,
                timeout_ms => timeout_ms,
            },
            assignor: self.assignor.clone().or_else(|| previous.assignor.clone()),
            classic: None,
        }
    }
}

impl GroupCore {
    /// ConsumerGroupHeartbeat. An error changes nothing.
    pub fn consumer_heartbeat(
        &self,
        now_ms: TimestampMs,
        request: &ConsumerHeartbeat,
    ) -> Decision<Self, Result<HeartbeatResult, ApiError>> {
        Decision::or_error(self.try_consumer_heartbeat(now_ms, request))
    }

    fn try_consumer_heartbeat(
        &self,
        now_ms: TimestampMs,
        request: &ConsumerHeartbeat,
    ) -> Result<Decision<Self, HeartbeatResult>, ApiError> {
        if request.is_too_large() {
            return Err(ErrorCode::InvalidRequest.into());
        }
        if let Some(assignor) = &request.assignor {
            self.check_assignor(assignor)?;
        }

        let is_leaving = matches!(request.member_epoch, LEAVE_EPOCH | LEAVE_STATIC_EPOCH);
        let is_joining = request.member_epoch == 0;
        let new_group = || self.new_group_update::<ConsumerGroup>(now_ms, &request.group_id);
        let mut update = match self.groups.get(&request.group_id) {
            Some(AnyGroup::Consumer(group)) => self.group_update(now_ms, group),
            Some(group @ AnyGroup::Classic(_)) if is_joining && group.is_empty() => {
                // The committed offsets stay.
                let mut update = new_group();
                update.decision = self.deletion(now_ms, group);
                update
            }
            Some(AnyGroup::Classic(classic)) if is_joining => {
                let mut update = new_group();
                update.decision = self.close_classic(now_ms, classic);
                update.upgrade(classic)?;
                update
            }
            None if is_joining => new_group(),
            other => return Err(no_group::<ConsumerGroup>(&request.group_id, other.is_some())),
        };

        update.group.visible = request.visible.clone();
        let response = if is_leaving { update.leave(request)? } else { update.heartbeat(request)? };
        Ok(update.finish().with_answer(response))
    }

    fn check_assignor(&self, name: &str) -> Result<(), ApiError> {
        let assignors = &self.settings.assignors;
        if assignors.iter().any(|assignor| assignor.name() == name) {
            return Ok(());
        }

        let names: Vec<_> = assignors.iter().map(|assignor| assignor.name()).collect();
        let text =
            format!("ServerAssignor {name} is not supported. Supported assignors: {}.", names.join(", "));
        refused(ErrorCode::UnsupportedAssignor, text)
    }

    /// Deletes a classic group that is converted to a consumer group. Waiting requests are answered with
    /// `REBALANCE_IN_PROGRESS`.
    fn close_classic(&self, now_ms: TimestampMs, classic: &ClassicGroup) -> Decision<Self> {
        let mut decision = self.refuse_waiting(now_ms, classic, ErrorCode::RebalanceInProgress);
        decision.extend(classic.deletion());
        decision
    }
}

/// Effect of a subscription change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SubscriptionChange {
    /// The member's assignment must be reconciled, even if it has its target.
    pub changed: bool,
    /// The group epoch must be bumped.
    pub new_epoch: bool,
}

impl ConsumerUpdate<'_> {
    /// Handles the heartbeat of a member that joins or stays.
    pub(super) fn heartbeat(&mut self, request: &ConsumerHeartbeat) -> Result<HeartbeatResult, ApiError> {
        let is_joining = request.member_epoch == 0;
        self.check_capacity(&request.member_id)?;
        let member_id =
            if request.member_id.is_empty() { &request.new_member_id } else { &request.member_id };
        let member = match &request.instance_id {
            None => self.dynamic_member(member_id, request)?,
            Some(instance_id) => self.static_member(member_id, instance_id, request)?,
        };

        let assignor_before = self.assignor();
        let subscription = self.subscribe(&member, request.merged_metadata(&member.metadata))?;
        let new_epoch = subscription.new_epoch || self.assignor() != assignor_before;
        if new_epoch || self.has_stale_topics() {
            self.refresh_topics(new_epoch);
        }

        self.assign_if_due();
        let after = self.reconcile(member_id, subscription.changed, request.owned.as_ref())?;
        self.restart_session(member_id);

        // A member sends all fields after an error, and then needs its assignment again.
        let is_full_request = request.rebalance_timeout_ms != -1
            && (request.topics.is_some() || request.expression.is_some())
            && request.owned.is_some();
        let sends_assignment =
            is_joining || is_full_request || member.current.assigned != after.current.assigned;
        Ok(HeartbeatResult {
            member_id: member_id.clone(),
            member_epoch: after.current.epoch,
            heartbeat_interval_ms: self.cluster.times_of(&self.group.group_id).heartbeat_interval_ms,
            assignment: sends_assignment.then(|| without_epochs(&after.current.assigned)),
        })
    }

    /// Fails if the group is full and this is not one of its members.
    pub(super) fn check_capacity(&self, member_id: &str) -> Result<(), ApiError> {
        let max_size = self.settings.consumer_max_size;
        if self.group.members.len() >= max_size && !self.group.members.contains_key(member_id) {
            let text = format!("The consumer group has reached its maximum size of {max_size} members.");
            return refused(ErrorCode::GroupMaxSizeReached, text);
        }
        Ok(())
    }

    /// Returns the member of a heartbeat without an instance id, after checking its epoch.
    fn dynamic_member(
        &mut self,
        member_id: &Arc<str>,
        request: &ConsumerHeartbeat,
    ) -> Result<Arc<ConsumerMember>, ApiError> {
        let member = self.member_or_new(member_id, request.member_epoch == 0)?;
        check_epoch(&member, request.member_epoch, request.owned.as_ref())?;
        Ok(member)
    }

    pub(super) fn member_or_new(
        &mut self,
        member_id: &Arc<str>,
        may_be_new: bool,
    ) -> Result<Arc<ConsumerMember>, ApiError> {
        match self.group.members.get(member_id) {
            Some(member) => Ok(member.clone()),
            None if may_be_new => {
                debug!(group = %self.group.group_id, member = %member_id, "consumer group member joined");
                self.note(Some(member_id), timeline::JOINED, "");
                Ok(Arc::new(ConsumerMember::new(member_id.clone())))
            }
            None => unknown_member(&self.group.group_id, member_id),
        }
    }

    /// Returns the member of a heartbeat with an instance id, after checking its epoch.
    fn static_member(
        &mut self,
        member_id: &Arc<str>,
        instance_id: &Arc<str>,
        request: &ConsumerHeartbeat,
    ) -> Result<Arc<ConsumerMember>, ApiError> {
        if request.member_epoch == 0 {
            return self.static_member_or_new(member_id, instance_id, false);
        }
        let member = self.checked_static_member(member_id, instance_id)?;
        check_epoch(&member, request.member_epoch, request.owned.as_ref())?;
        Ok(member)
    }

    /// Joins a static member: a new one, or one that replaces the previous member with the same instance id.
    pub(super) fn static_member_or_new(
        &mut self,
        member_id: &Arc<str>,
        instance_id: &Arc<str>,
        is_classic: bool,
    ) -> Result<Arc<ConsumerMember>, ApiError> {
        let Some(before) = self.group.static_member(instance_id).cloned() else {
            return self.member_or_new(member_id, true);
        };

        let has_left = before.current.epoch == LEAVE_STATIC_EPOCH;
        if !is_classic && !before.is_classic() && !has_left {
            // The member itself joins again, because it has lost the response or was fenced.
            if before.member_id == *member_id {
                return Ok(before);
            }
            let text = format!(
                "Instance id {instance_id} is used by member {}, which has not left the group.",
                before.member_id
            );
            return refused(ErrorCode::UnreleasedInstanceId, text);
        }

        let mut member = (*before).clone();
        member.member_id = member_id.clone();
        member.current.epoch = 0;
        member.current.previous_epoch = 0;

        info!(group = %self.group.group_id, member = %member_id, instance = %instance_id, "static member rejoined");
        self.note(Some(member_id), timeline::REJOINED, timeline::STATIC_RETURNED);
        self.cancel_timers(&before.member_id);
        self.replace_member(&before.member_id, &member);
        Ok(Arc::new(member))
    }

    /// Returns the member with this instance id. Fails if its member id is another one.
    pub(super) fn checked_static_member(
        &self,
        member_id: &str,
        instance_id: &str,
    ) -> Result<Arc<ConsumerMember>, ApiError> {
        check_static_member(self.group.static_member(instance_id), member_id, instance_id)
    }

    /// Writes the member's metadata if it changed.
    pub(super) fn subscribe(
        &mut self,
        before: &ConsumerMember,
        metadata: ConsumerMemberMetadata,
    ) -> Result<SubscriptionChange, ApiError> {
        let names_changed = metadata.topics != before.metadata.topics;
        let old_expression = before.metadata.expression.clone();
        let new_expression = metadata.expression.clone();
        if (names_changed || old_expression != new_expression)
            && self.group.members.contains_key(&before.member_id)
        {
            self.note(Some(&before.member_id), timeline::SUBSCRIPTION_CHANGED, "");
        }

        if metadata != before.metadata {
            self.record(ConsumerRecordBody::Member {
                member_id: before.member_id.clone(),
                value: Some(metadata),
            });
        }
        let expression = self.subscribe_to_expression(old_expression, new_expression)?;
        Ok(SubscriptionChange {
            changed: names_changed || expression.changed,
            new_epoch: names_changed || expression.new_epoch,
        })
    }
}

/// Checks the epoch that a member sends. It must be the member's current epoch. The previous one is valid if the last
/// response was lost; the member can then own only partitions that are assigned to it.
fn check_epoch(member: &ConsumerMember, epoch: i32, owned: Option<&Partitions>) -> Result<(), ApiError> {
    let current = &member.current;
    if epoch == 0 || epoch == current.epoch {
        return Ok(());
    }

    let is_previous_epoch = epoch < current.epoch && epoch == current.previous_epoch;
    if is_previous_epoch && owned.is_some_and(|owned| are_all_assigned(owned, &current.assigned)) {
        return Ok(());
    }
    fenced(epoch, current.epoch)
}

fn are_all_assigned(partitions: &Partitions, assigned: &PartitionEpochs) -> bool {
    partitions.iter().all(|(topic, partitions)| {
        assigned
            .get(topic)
            .is_some_and(|assigned| partitions.iter().all(|partition| assigned.contains_key(partition)))
    })
}
