//! LeaveGroup, and session timeouts.

use std::sync::Arc;

use tracing::info;

use klamm_base::info_if;

use super::group::{ClassicGroup, ClassicGroupState};
use super::rebalance::ClassicUpdate;
use crate::group::any_group::AnyGroup;
use crate::group::core::{GroupCore, GroupCoreEvent, GroupTimer};
use crate::group::group_record::OffsetsTopicRecord;
use crate::group::timeline;
use crate::{Decision, TimerChange};
use klamm_base::error::ErrorCode;
use klamm_base::types::TimestampMs;

/// LeaveGroup request for one or several members.
#[derive(Clone, Debug, Default)]
pub struct LeaveGroup {
    pub group_id: Arc<str>,
    pub members: Vec<LeavingMember>,
}

/// Member to remove, identified by member id, by group instance id (when an administrator removes it), or by both.
#[derive(Clone, Debug, Default)]
pub struct LeavingMember {
    pub member_id: Arc<str>,
    pub group_instance_id: Option<Arc<str>>,
    pub reason: Option<String>,
}

/// Result for a [`LeavingMember`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftMember {
    pub member_id: Arc<str>,
    pub group_instance_id: Option<Arc<str>>,
    pub error: Option<ErrorCode>,
}

impl GroupCore {
    /// LeaveGroup.
    pub fn leave(
        &self,
        now_ms: TimestampMs,
        request: LeaveGroup,
    ) -> Decision<Self, Result<Vec<LeftMember>, ErrorCode>> {
        if request.group_id.is_empty() {
            return Decision::answer(Err(ErrorCode::InvalidGroupId));
        }

        let empty_group = ClassicGroup::simple(request.group_id.clone(), now_ms);
        let group = match self.groups.get(&request.group_id) {
            Some(AnyGroup::Classic(group)) => group,
            Some(AnyGroup::Consumer(group)) => {
                let mut update = self.group_update(now_ms, group);
                let left = update.leave_all(request);
                return update.finish().with_answer(Ok(left));
            }
            Some(AnyGroup::Share(_)) => return Decision::answer(Err(ErrorCode::UnknownMemberId)),
            Some(AnyGroup::Streams(_)) | None => &empty_group,
        };

        let mut update = self.classic_update(now_ms, group);
        let left = update.leave(request.members);
        update.finish().with_answer(Ok(left))
    }
}

impl ClassicUpdate<'_> {
    /// Removes members at their own or an administrator's request.
    fn leave(&mut self, members: Vec<LeavingMember>) -> Vec<LeftMember> {
        let left: Vec<LeftMember> = members.into_iter().map(|member| self.leave_one(member)).collect();
        if left.iter().any(|member| member.error.is_none()) {
            match self.group.state {
                ClassicGroupState::Stable | ClassicGroupState::CompletingRebalance => {
                    self.prepare_rebalance("members left the group")
                }
                ClassicGroupState::PreparingRebalance => self.maybe_complete_join(),
                ClassicGroupState::Empty | ClassicGroupState::Dead => {}
            }
        }
        left
    }

    fn leave_one(&mut self, leaving: LeavingMember) -> LeftMember {
        let error = self.try_leave(&leaving).err();
        LeftMember { member_id: leaving.member_id, group_instance_id: leaving.group_instance_id, error }
    }

    fn try_leave(&mut self, leaving: &LeavingMember) -> Result<(), ErrorCode> {
        let instance = leaving.group_instance_id.as_deref();
        let member_id = if leaving.member_id.is_empty() {
            // Administrators know only the instance id.
            let member_id = instance.and_then(|instance| self.group.static_members.get(instance));
            member_id.cloned().ok_or(ErrorCode::UnknownMemberId)?
        } else {
            if !self.group.pending_members.contains(&leaving.member_id) {
                self.group.validate_member(&leaving.member_id, instance)?;
            }
            leaving.member_id.clone()
        };

        let reason = leaving.reason.as_deref().unwrap_or("not provided");
        info_if!(
            timeline::is_poll_timeout(reason),
            group = %self.group.group_id,
            member = %member_id,
            reason,
            "member left"
        );
        if let Some(member) = self.group.members.get(&member_id) {
            let cause = timeline::leave_reason(leaving.reason.as_deref(), member.rebalance_timeout_ms);
            self.note(Some(&member_id), timeline::LEFT, &cause);
        }

        self.cancel_session(&member_id);
        self.remove_member(member_id);
        Ok(())
    }

    fn remove_member(&mut self, member_id: Arc<str>) {
        self.refuse_waiting_join(&member_id, ErrorCode::UnknownMemberId, Arc::default());
        // Otherwise the waiting SyncGroup of the removed member would never be answered.
        self.respond_to_waiting_sync(&member_id, Err(ErrorCode::UnknownMemberId));
        self.group.remove(&member_id);
    }

    /// Removes a member or pending member whose session timed out.
    pub(super) fn session_expired(&mut self, member_id: &Arc<str>) {
        if self.group.pending_members.contains(member_id) {
            info!(group = %self.group.group_id, member = %member_id, "pending member timed out");
            self.group.remove(member_id);
            if self.group.state == ClassicGroupState::PreparingRebalance && self.group.all_members_joined() {
                self.complete_join();
            }
            return;
        }

        let Some(member) = self.group.members.get(member_id) else { return };
        if member.has_satisfied_heartbeat() {
            return;
        }

        info!(group = %self.group.group_id, member = %member_id, "member session timed out");
        let cause = timeline::session_timeout(member.session_timeout_ms);
        self.note(Some(member_id), timeline::EXPELLED, &cause);
        self.remove_member(member_id.clone());

        match self.group.state {
            ClassicGroupState::Stable | ClassicGroupState::CompletingRebalance => {
                self.prepare_rebalance("member session timed out")
            }
            ClassicGroupState::PreparingRebalance if self.group.all_members_joined() => self.complete_join(),
            ClassicGroupState::PreparingRebalance | ClassicGroupState::Empty | ClassicGroupState::Dead => {}
        }
    }
}

impl ClassicGroup {
    /// Returns the tombstone of the group.
    pub(in crate::group) fn deletion(&self) -> Decision<GroupCore> {
        let mut decision = Decision::default();
        decision.events.push(GroupCoreEvent::Record(OffsetsTopicRecord::Group {
            group_id: self.group_id.clone(),
            value: None,
        }));

        for member_id in self.members.keys().chain(&self.pending_members) {
            let timer = GroupTimer::Session { group_id: self.group_id.clone(), member_id: member_id.clone() };
            decision.timers.push(TimerChange::Cancel { timer });
        }
        decision
    }
}
