//! Removal of members from a consumer group.

use std::collections::BTreeSet;
use std::sync::Arc;

use tracing::{debug, info};

use super::consumer_record::{ConsumerCurrentAssignment, ConsumerExtraRecord, ConsumerRecordBody};
use super::heartbeat::{ConsumerHeartbeat, HeartbeatResult};
use super::member::{ConsumerMember, ConsumerMemberState};
use super::update::ConsumerUpdate;
use crate::group::epoch_group::update::unknown_member;
use crate::group::epoch_group::{EpochGroup as _, LEAVE_STATIC_EPOCH};
use crate::group::timeline;
use klamm_base::error::ApiError;

impl ConsumerUpdate<'_> {
    /// Handles the heartbeat of a member that leaves, permanently or temporarily.
    pub(super) fn leave(&mut self, request: &ConsumerHeartbeat) -> Result<HeartbeatResult, ApiError> {
        let member = match &request.instance_id {
            None => match self.group.members.get(&request.member_id) {
                Some(member) => member.clone(),
                None => return unknown_member(&self.group.group_id, &request.member_id),
            },
            Some(instance_id) => self.checked_static_member(&request.member_id, instance_id)?,
        };

        if request.instance_id.is_some() && request.member_epoch == LEAVE_STATIC_EPOCH {
            self.leave_temporarily(&member);
        } else {
            debug!(group = %self.group.group_id, member = %member.member_id, "consumer group member left");
            self.note(Some(&member.member_id), timeline::LEFT, timeline::CLOSED);
            self.fence([member.member_id.clone()].into());
        }

        Ok(HeartbeatResult {
            member_id: member.member_id.clone(),
            member_epoch: request.member_epoch,
            heartbeat_interval_ms: 0,
            assignment: None,
        })
    }

    /// Lets a static member leave temporarily. It keeps its partitions until its session expires. Their assignment
    /// epochs are reset, so that they are valid for the member that returns.
    fn leave_temporarily(&mut self, member: &ConsumerMember) {
        info!(group = %self.group.group_id, member = %member.member_id, "static member left temporarily");
        self.note(Some(&member.member_id), timeline::LEFT, timeline::STATIC_LEFT);

        let mut assigned = (*member.current.assigned).clone();
        for epoch in assigned.values_mut().flat_map(|partitions| partitions.values_mut()) {
            *epoch = 0;
        }
        let value = ConsumerCurrentAssignment {
            epoch: LEAVE_STATIC_EPOCH,
            assigned: Arc::new(assigned),
            revoking: Arc::default(),
            ..member.current.clone()
        };
        self.record(ConsumerRecordBody::Current { member_id: member.member_id.clone(), value: Some(value) });

        // The member no longer has to revoke partitions.
        let timer = self.revocation_timer(&member.member_id);
        self.cancel(timer);
    }

    /// Removes members. If only classic members remain, the group is converted to the classic protocol.
    pub(super) fn fence(&mut self, members: BTreeSet<Arc<str>>) {
        if members.is_empty() {
            return;
        }

        for member_id in &members {
            self.cancel_timers(member_id);
        }
        if self.can_downgrade_without(&members) {
            return self.downgrade(
                &members,
                self.group.epoch,
                Some("last member of the consumer protocol left"),
            );
        }

        let removed: Vec<Arc<ConsumerMember>> =
            members.iter().filter_map(|member_id| self.group.members.get(member_id)).cloned().collect();
        for member in &removed {
            self.remove_member(&member.member_id);
        }

        let expressions: BTreeSet<&Arc<str>> =
            removed.iter().filter_map(|member| member.expression()).collect();
        for expression in expressions {
            if self.group.subscribers_of(expression) == 0 {
                self.record(ConsumerRecordBody::Extra(ConsumerExtraRecord::Expression {
                    expression: expression.clone(),
                    value: None,
                }));
            }
        }

        self.refresh_topics(true);
        self.reset_target_if_empty(self.group.epoch);
    }

    /// Removes a member after a timeout. `missed_action` is what it did not do in a rebalance; `None` if its session
    /// expired.
    pub(super) fn expire_member(&mut self, member_id: &Arc<str>, reason: &str, missed_action: Option<&str>) {
        let Some(member) = self.group.members.get(member_id) else { return };
        let cause = if let Some(action) = missed_action {
            timeline::rebalance_timeout(action, member.metadata.rebalance_timeout_ms)
        } else if let Some(classic) = &member.metadata.classic {
            timeline::session_timeout(classic.session_timeout_ms)
        } else {
            timeline::session_timeout(self.group.session_timeout_ms(self.cluster))
        };

        self.note(Some(member_id), timeline::EXPELLED, &cause);
        info!(group = %self.group.group_id, member = %member_id, reason, "consumer group member removed");
        self.fence([member_id.clone()].into());
    }

    /// Removes a member that did not revoke its partitions within the rebalance timeout.
    pub(super) fn revocation_expired(&mut self, member_id: &Arc<str>) {
        let state = self.group.members.get(member_id).map(|member| member.current.state);
        if state == Some(ConsumerMemberState::UnrevokedPartitions) {
            self.expire_member(member_id, "revocation timeout", Some("give up its partitions"));
        }
    }

    /// Writes the tombstones of the group.
    pub(in crate::group) fn delete(&mut self) {
        self.delete_members();
        let expressions: Vec<Arc<str>> = self.group.expressions.keys().cloned().collect();
        for expression in expressions {
            self.record(ConsumerRecordBody::Extra(ConsumerExtraRecord::Expression {
                expression,
                value: None,
            }));
        }
        self.record(ConsumerRecordBody::Extra(ConsumerExtraRecord::PartitionMetadata(None)));
        self.record(ConsumerRecordBody::Epoch(None));
    }
}
