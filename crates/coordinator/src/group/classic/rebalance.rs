//! Update of a classic group within one decision, and the phases of a rebalance.
//!
//! A decision about a group is often a chain: a join adds a member, which starts a rebalance, which may complete at
//! once. The update works on a copy of the group, so each step sees the result of the previous one.

use std::sync::Arc;

use tracing::debug;

use bytes::Bytes;
use klamm_base::info_if;
use klamm_base::text::counted;

use super::group::{ClassicGroup, ClassicGroupState, InitialRebalanceDelay};
use super::join::{JoinGroupError, JoinToken, JoinedGroup};
use super::sync::SyncedGroup;
use crate::group::any_group::{AnyGroup, GroupCopy};
use crate::group::core::{GroupCore, GroupCoreEvent, GroupTimer};
use crate::group::group_record::{GroupMetadata, OffsetsTopicRecord};
use crate::group::settings::GroupSettings;
use crate::group::timeline::{self, TimelineStep};
use crate::{Decision, ResponseToken, TimerChange};
use klamm_base::error::ErrorCode;
use klamm_base::types::TimestampMs;

/// Changes to one classic group within a decision.
pub(in crate::group) struct ClassicUpdate<'a> {
    pub settings: &'a GroupSettings,
    pub now_ms: TimestampMs,
    pub group: GroupCopy<ClassicGroup>,
    pub(super) decision: Decision<GroupCore>,
}

impl GroupCore {
    pub(super) fn classic_update(&self, now_ms: TimestampMs, group: &ClassicGroup) -> ClassicUpdate<'_> {
        ClassicUpdate::new(&self.settings, now_ms, group.clone())
    }

    /// Makes all members join again, for tests. Fails with `UNSUPPORTED_VERSION` for a group of another protocol.
    pub fn rebalance(
        &self,
        now_ms: TimestampMs,
        group_id: &Arc<str>,
    ) -> Decision<Self, Result<(), ErrorCode>> {
        let group = match self.groups.get(group_id) {
            Some(AnyGroup::Classic(group)) => group,
            Some(_) => return Decision::answer(Err(ErrorCode::UnsupportedVersion)),
            None => return Decision::answer(Err(ErrorCode::GroupIdNotFound)),
        };

        let mut update = self.classic_update(now_ms, group);
        if matches!(update.group.state, ClassicGroupState::Stable | ClassicGroupState::CompletingRebalance) {
            update.prepare_rebalance("wanted by a test");
        }
        update.finish().with_answer(Ok(()))
    }

    /// Restarts all sessions, because heartbeats to the previous coordinator are not known.
    pub(in crate::group) fn start_classic(
        &self,
        now_ms: TimestampMs,
        group: &ClassicGroup,
    ) -> Decision<Self> {
        let mut update = self.classic_update(now_ms, group);
        if !group.members.is_empty() {
            update.group.mark_loaded();
        }
        for member_id in group.members.keys() {
            update.restart_session(member_id);
        }
        if group.members.len() > self.settings.max_size {
            update.prepare_rebalance("group is larger than group.max.size");
        }
        update.finish()
    }

    /// Responds to all waiting requests of a group with an error.
    pub(in crate::group) fn refuse_waiting(
        &self,
        now_ms: TimestampMs,
        group: &ClassicGroup,
        code: ErrorCode,
    ) -> Decision<Self> {
        let mut update = self.classic_update(now_ms, group);
        for member_id in group.members.keys() {
            update.refuse_waiting_join(member_id, code, member_id.clone());
            update.respond_to_waiting_sync(member_id, Err(code));
        }
        update.cancel_join();
        update.cancel_sync();
        update.finish()
    }

    /// Runs `decide` on a group.
    pub(in crate::group) fn update_classic(
        &self,
        now_ms: TimestampMs,
        group: &ClassicGroup,
        decide: impl FnOnce(&mut ClassicUpdate<'_>),
    ) -> Decision<Self> {
        let mut update = self.classic_update(now_ms, group);
        decide(&mut update);
        update.finish()
    }
}

impl<'a> ClassicUpdate<'a> {
    pub(in crate::group) fn new(
        settings: &'a GroupSettings,
        now_ms: TimestampMs,
        group: ClassicGroup,
    ) -> Self {
        Self { settings, now_ms, group: GroupCopy::of(group), decision: Decision::default() }
    }

    pub(in crate::group) fn finish(mut self) -> Decision<GroupCore> {
        self.decision.events.extend(self.group.into_event());
        self.decision
    }

    /// Applies a record and adds it to the decision.
    pub(super) fn record(&mut self, value: GroupMetadata) {
        debug_assert!(value.generation_id >= self.group.generation_id, "the generation of a group decreases");
        let group_id = self.group.group_id.clone();
        *self.group = ClassicGroup::from_record(&group_id, Some(&self.group), &value);
        self.decision
            .events
            .push(GroupCoreEvent::Record(OffsetsTopicRecord::Group { group_id, value: Some(value) }));
    }

    /// Writes the last record again if a static member has got another id since. The next assignment would record the
    /// id too late: a reload before it would fence the member, and admit the process that it has replaced.
    pub(super) fn record_member_id(&mut self, group_instance_id: &str) {
        let Some(value) = self.group.amend_record(group_instance_id) else { return };

        // The record is not applied, because the group is ahead of it.
        let group_id = self.group.group_id.clone();
        self.decision
            .events
            .push(GroupCoreEvent::Record(OffsetsTopicRecord::Group { group_id, value: Some(value) }));
    }

    /// Writes a group that was converted from a consumer group, and starts the sessions of its members.
    pub(in crate::group) fn record_group(&mut self) {
        let record = self.group.to_record(self.now_ms, |member| member.assignment.clone());
        let members: Vec<_> = self.group.members.values().cloned().collect();
        self.record(record);
        for member in members {
            // The record holds only one protocol.
            self.group.update(&member.member_id, |written| written.protocols.clone_from(&member.protocols));
            self.restart_session(&member.member_id);
        }
    }

    /// Adds a step to the group's timeline.
    pub(super) fn note(&mut self, member_id: Option<&str>, event: &'static str, cause: &str) {
        self.decision.notes.push(TimelineStep::new(&self.group.group_id, member_id, event, cause));
    }

    pub(super) fn reply<T: Send + 'static>(&mut self, token: ResponseToken<T>, response: T) {
        self.decision.reply(token, response);
    }

    pub(super) fn refuse_join(&mut self, token: JoinToken, code: ErrorCode, member_id: Arc<str>) {
        self.reply(token, Err(JoinGroupError { code, member_id }));
    }

    /// Responds to a member's waiting JoinGroup with an error, if there is one.
    pub(super) fn refuse_waiting_join(
        &mut self,
        member_id: &Arc<str>,
        code: ErrorCode,
        reply_member_id: Arc<str>,
    ) {
        if let Some(token) = self.group.members.get(member_id).and_then(|member| member.awaiting_join) {
            self.refuse_join(token, code, reply_member_id);
            self.group.update(member_id, |member| member.awaiting_join = None);
        }
    }

    /// Responds to a member's waiting SyncGroup. Returns false if there is none.
    pub(super) fn respond_to_waiting_sync(
        &mut self,
        member_id: &Arc<str>,
        result: Result<SyncedGroup, ErrorCode>,
    ) -> bool {
        let Some(token) = self.group.members.get(member_id).and_then(|member| member.awaiting_sync) else {
            return false;
        };
        self.reply(token, result);
        self.group.update(member_id, |member| member.awaiting_sync = None);
        true
    }

    /// Restarts the session of a member.
    pub(in crate::group) fn restart_session(&mut self, member_id: &Arc<str>) {
        if let Some(member) = self.group.members.get(member_id) {
            self.arm_session(member_id.clone(), member.session_timeout_ms);
        }
    }

    /// Starts the session of a member or pending member.
    pub(super) fn arm_session(&mut self, member_id: Arc<str>, timeout_ms: i32) {
        let group_id = self.group.group_id.clone();
        self.arm(GroupTimer::Session { group_id, member_id }, timeout_ms);
    }

    pub(super) fn cancel_session(&mut self, member_id: &Arc<str>) {
        let group_id = self.group.group_id.clone();
        self.cancel(GroupTimer::Session { group_id, member_id: member_id.clone() });
    }

    pub(super) fn arm_join(&mut self, timeout_ms: i32) {
        self.arm(GroupTimer::Join { group_id: self.group.group_id.clone() }, timeout_ms);
    }

    pub(super) fn cancel_join(&mut self) {
        self.cancel(GroupTimer::Join { group_id: self.group.group_id.clone() });
    }

    pub(super) fn arm_sync(&mut self, timeout_ms: i32) {
        self.arm(GroupTimer::Sync { group_id: self.group.group_id.clone() }, timeout_ms);
    }

    pub(super) fn cancel_sync(&mut self) {
        self.cancel(GroupTimer::Sync { group_id: self.group.group_id.clone() });
    }

    fn arm(&mut self, timer: GroupTimer, timeout_ms: i32) {
        let deadline_ms = self.now_ms.saturating_add(i64::from(timeout_ms));
        self.decision.timers.push(TimerChange::Arm { timer, deadline_ms });
    }

    fn cancel(&mut self, timer: GroupTimer) {
        self.decision.timers.push(TimerChange::Cancel { timer });
    }
}

impl ClassicUpdate<'_> {
    /// Handles an expired timer.
    pub(in crate::group) fn expire(&mut self, timer: &GroupTimer) {
        if let GroupTimer::Session { member_id, .. } = timer {
            self.session_expired(member_id);
        } else if let GroupTimer::Join { .. } = timer {
            self.join_deadline_passed();
        } else if let GroupTimer::Sync { .. } = timer {
            self.sync_deadline_passed();
        }
    }

    /// Starts a rebalance if the state allows it. Otherwise completes the current one if all members have joined.
    pub(super) fn rebalance_or_complete_join(&mut self, reason: &str) {
        match self.group.state {
            ClassicGroupState::Empty | ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                self.prepare_rebalance(reason);
            }
            ClassicGroupState::PreparingRebalance | ClassicGroupState::Dead => self.maybe_complete_join(),
        }
    }

    /// Starts a rebalance: all members have to rejoin.
    pub(in crate::group) fn prepare_rebalance(&mut self, reason: &str) {
        if self.group.state == ClassicGroupState::CompletingRebalance {
            self.refuse_waiting_syncs(ErrorCode::RebalanceInProgress);
        }
        self.cancel_sync();

        let initial_delay = (self.group.state == ClassicGroupState::Empty).then(|| self.initial_delay());
        let interrupts_members = initial_delay.is_none() && !self.group.members.is_empty();
        info_if!(
            interrupts_members,
            group = %self.group.group_id,
            generation = self.group.generation_id,
            reason,
            "preparing rebalance"
        );

        // What follows the colon is the client's reason, which the timeline already has in the member's own step.
        let cause = reason.split_once(':').map_or(reason, |(cause, _)| cause);
        self.note(None, timeline::REBALANCE_STARTED, cause);

        self.group.prepare_rebalance(self.now_ms, initial_delay);
        match initial_delay {
            Some(initial) => self.arm_join(initial.delay_ms),
            None if self.group.all_members_joined() => self.complete_join(),
            None => self.arm_join(self.group.rebalance_timeout_ms()),
        }
    }

    fn initial_delay(&self) -> InitialRebalanceDelay {
        let delay_ms = self.settings.initial_rebalance_delay_ms;
        let remaining_ms = self.group.rebalance_timeout_ms().saturating_sub(delay_ms).max(0);
        InitialRebalanceDelay { delay_ms, remaining_ms, new_member_added: false }
    }

    pub(super) fn refuse_waiting_syncs(&mut self, code: ErrorCode) {
        let members: Vec<Arc<str>> = self.group.members.keys().cloned().collect();
        for member_id in members {
            if self.respond_to_waiting_sync(&member_id, Err(code)) {
                self.restart_session(&member_id);
            }
        }
    }

    /// Completes the join phase if all members have joined. The first rebalance of a group always waits for the initial
    /// delay.
    pub(super) fn maybe_complete_join(&mut self) {
        if self.group.state == ClassicGroupState::PreparingRebalance
            && self.group.previous_state != ClassicGroupState::Empty
            && self.group.all_members_joined()
        {
            self.complete_join();
        }
    }

    /// Ends the join phase after its timeout. The initial delay may be extended.
    fn join_deadline_passed(&mut self) {
        if self.group.state != ClassicGroupState::PreparingRebalance {
            return;
        }

        let extendable =
            self.group.initial_delay.filter(|delay| delay.new_member_added && delay.remaining_ms != 0);
        let Some(waited) = extendable else { return self.complete_join() };

        let initial_delay = InitialRebalanceDelay {
            delay_ms: self.settings.initial_rebalance_delay_ms.min(waited.remaining_ms),
            remaining_ms: waited.remaining_ms.saturating_sub(waited.delay_ms).max(0),
            new_member_added: false,
        };
        self.group.initial_delay = Some(initial_delay);
        self.arm_join(initial_delay.delay_ms);
    }

    /// Completes the join phase: removes members that have not rejoined, and starts the next generation.
    pub(super) fn complete_join(&mut self) {
        self.cancel_join();
        self.remove_absent_members();
        if !self.elect_joined_leader() && !self.group.members.is_empty() {
            // Only static members are left and none has rejoined. Waits until one does, or its session expires.
            self.group.initial_delay = None;
            return self.arm_join(self.group.rebalance_timeout_ms());
        }

        match self.group.select_protocol() {
            Some(protocol_name) if !self.group.members.is_empty() => self.start_generation(protocol_name),
            _ => self.become_empty(),
        }
    }

    /// Removes the dynamic members that have not rejoined.
    fn remove_absent_members(&mut self) {
        let absent: Vec<_> = self
            .group
            .members
            .values()
            .filter(|member| member.awaiting_join.is_none() && member.group_instance_id.is_none())
            .map(|member| member.member_id.clone())
            .collect();

        let timeout_ms = self.group.rebalance_timeout_ms();
        for member_id in absent {
            let cause = timeline::rebalance_timeout("rejoin", timeout_ms);
            self.note(Some(&member_id), timeline::EXPELLED, &cause);
            self.cancel_session(&member_id);
            self.group.remove(&member_id);
        }
    }

    /// Makes a joined member the leader. Returns false if none has joined.
    fn elect_joined_leader(&mut self) -> bool {
        let Some(leader) = self.group.leader.as_ref().and_then(|leader| self.group.members.get(leader))
        else {
            return false;
        };
        if leader.awaiting_join.is_some() {
            return true;
        }

        let Some(joined) = self.group.members.values().find(|member| member.awaiting_join.is_some()) else {
            return false;
        };
        let member_id = joined.member_id.clone();
        self.group.leader = Some(member_id);
        true
    }

    /// Starts the next generation, and responds to all waiting joins.
    fn start_generation(&mut self, protocol_name: Arc<str>) {
        let joins: Vec<_> = self
            .group
            .members
            .values()
            .map(|member| (member.member_id.clone(), member.awaiting_join))
            .collect();
        self.group.start_generation(self.now_ms, Arc::clone(&protocol_name));

        let generation = self.group.generation_id;
        let members = counted(joins.len(), "member");
        let cause = format!("generation {generation} with {members} and the assignor {protocol_name}");
        self.note(None, timeline::GENERATION_STARTED, &cause);
        info_if!(
            joins.len() > 1,
            group = %self.group.group_id,
            generation = self.group.generation_id,
            members = joins.len(),
            "generation started"
        );

        for (member_id, awaiting_join) in joins {
            if let Some(token) = awaiting_join {
                let joined = self.joined_group(&member_id);
                self.reply(token, Ok(joined));
            }
            self.restart_session(&member_id);
        }
        self.arm_sync(self.group.rebalance_timeout_ms());
    }

    /// Returns the response to a JoinGroup in the current generation. Only the leader gets the list of members.
    pub(super) fn joined_group(&self, member_id: &Arc<str>) -> JoinedGroup {
        let is_leader = self.group.is_leader(member_id);
        JoinedGroup {
            member_id: member_id.clone(),
            generation_id: self.group.generation_id,
            protocol_type: self.group.protocol_type.clone(),
            protocol_name: self.group.protocol_name.clone(),
            leader: self.group.leader_or_empty(),
            skip_assignment: false,
            members: if is_leader { self.group.joined_members() } else { Vec::new() },
        }
    }

    /// Writes the next generation, which has no protocol and no leader.
    fn become_empty(&mut self) {
        let mut record = self.group.to_record(self.now_ms, |_| Bytes::new());
        record.generation_id += 1;
        record.protocol_name = None;
        record.leader = None;

        debug!(group = %self.group.group_id, generation = record.generation_id, "group is empty");
        self.note(None, timeline::EMPTY, "");
        self.record(record);
    }

    /// Removes members that have not synced in time.
    fn sync_deadline_passed(&mut self) {
        if !matches!(self.group.state, ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable) {
            return;
        }
        let missing: Vec<Arc<str>> = self.group.pending_sync.iter().cloned().collect();
        if missing.is_empty() {
            return;
        }

        let timeout_ms = self.group.rebalance_timeout_ms();
        for member_id in missing {
            let cause = timeline::rebalance_timeout("sync", timeout_ms);
            self.note(Some(&member_id), timeline::EXPELLED, &cause);
            self.cancel_session(&member_id);
            self.group.remove(&member_id);
        }
        self.prepare_rebalance("sync timeout");
    }
}
