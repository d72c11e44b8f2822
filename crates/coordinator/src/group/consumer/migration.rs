//! Conversion between the protocols while the group has members (`group.consumer.migration.policy`).
//!
//! Upgrade: when the first member with the consumer protocol joins, the existing assignments become the target and
//! current assignments, and the existing members stay as classic members. Downgrade: when only classic members are
//! left, the target assignments become their assignments, and they have to rejoin.

use std::collections::BTreeSet;
use std::sync::Arc;

use tracing::info;

use super::consumer_protocol;
use super::consumer_record::{
    ConsumerCurrentAssignment, ConsumerMemberMetadata, ConsumerRecordBody, GroupEpoch, TargetEpoch,
};
use super::member::{ClassicMetadata, ConsumerMember, ConsumerMemberState, with_epoch};
use super::update::ConsumerUpdate;
use crate::group::classic::rebalance::ClassicUpdate;
use crate::group::classic::{ClassicGroup, ClassicGroupMember};
use crate::group::epoch_group::update::refused;
use klamm_assignor::Partitions;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_records::consumer_protocol::ConsumerProtocolError;

impl ConsumerUpdate<'_> {
    /// Converts a classic group. `self.group` is a new group, and the classic one is already deleted.
    ///
    /// # Errors
    /// `GROUP_ID_NOT_FOUND`, as for every group that is not a consumer group.
    pub(super) fn upgrade(&mut self, classic: &ClassicGroup) -> Result<(), ApiError> {
        let not_possible = |reason: &str| {
            let text = format!("Group {} cannot become a consumer group: {reason}.", classic.group_id);
            refused(ErrorCode::GroupIdNotFound, text)
        };
        if !self.settings.migration.upgrade {
            return not_possible("group.consumer.migration.policy does not allow it");
        }
        if !classic.uses_consumer_protocol() {
            return not_possible("its members are not consumers");
        }
        if classic.members.len() > self.settings.consumer_max_size {
            return not_possible("it has more members than group.consumer.max.size allows");
        }

        let members: Result<Vec<_>, ConsumerProtocolError> =
            classic.members.values().map(|member| self.upgrade_member(classic, member)).collect();
        match members {
            Ok(members) => self.record_upgrade(classic, members),
            Err(error) => return not_possible(&error.to_string()),
        }
        info!(group = %classic.group_id, "classic group upgraded");
        Ok(())
    }

    /// Converts a classic member. Returns it with its assignment, which also becomes its target.
    fn upgrade_member(
        &self,
        classic: &ClassicGroup,
        member: &ClassicGroupMember,
    ) -> Result<(ConsumerMember, Partitions), ConsumerProtocolError> {
        // The group has no common protocol yet while its first members join.
        let mut subscription =
            classic.protocol_name.as_ref().map(|name| member.metadata(name)).unwrap_or_default();
        if subscription.is_empty()
            && let Some(preferred) = member.protocols.first()
        {
            subscription = preferred.metadata.clone();
        }
        let subscription = consumer_protocol::read_subscription(subscription)?;
        let partitions = consumer_protocol::read_assignment(member.assignment.clone(), self.cluster)?;

        let metadata = ConsumerMemberMetadata {
            instance_id: member.group_instance_id.clone(),
            rack_id: subscription.rack_id,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            topics: Arc::new(subscription.topics),
            expression: Some(Arc::default()),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            assignor: None,
            classic: Some(Arc::new(ClassicMetadata {
                session_timeout_ms: member.session_timeout_ms,
                protocols: member.protocols.clone(),
            })),
        };

        let current = ConsumerCurrentAssignment {
            epoch: classic.generation_id,
            previous_epoch: classic.generation_id,
            state: ConsumerMemberState::Stable,
            assigned: Arc::new(with_epoch(&partitions, classic.generation_id)),
            revoking: Arc::default(),
        };
        Ok((ConsumerMember { member_id: member.member_id.clone(), current, metadata }, partitions))
    }

    /// Writes the records of the converted group. All its epochs are the classic group's generation.
    fn record_upgrade(&mut self, classic: &ClassicGroup, members: Vec<(ConsumerMember, Partitions)>) {
        for (member, _) in &members {
            let value = Some(member.metadata.clone());
            self.record(ConsumerRecordBody::Member { member_id: member.member_id.clone(), value });
        }

        let metadata_hash = self.cluster.hash_of(self.group.subscribed_topics());
        self.record(ConsumerRecordBody::Epoch(Some(GroupEpoch {
            epoch: classic.generation_id,
            metadata_hash,
        })));

        for (member, partitions) in &members {
            let value = Some(Arc::new(partitions.clone()));
            self.record(ConsumerRecordBody::Target { member_id: member.member_id.clone(), value });
        }
        let target_epoch = TargetEpoch { epoch: classic.generation_id, assigned_at_ms: 0 };
        self.record(ConsumerRecordBody::TargetEpoch(Some(target_epoch)));

        for (member, _) in members {
            let timeout_ms = member.metadata.classic.as_ref().map_or(0, |classic| classic.session_timeout_ms);
            self.restart_session_with_timeout(&member.member_id, timeout_ms);
            self.record(ConsumerRecordBody::Current {
                member_id: member.member_id,
                value: Some(member.current),
            });
        }
    }

    /// Returns true if the group must be converted to the classic protocol when these members are removed.
    pub(super) fn can_downgrade_without(&self, removed: &BTreeSet<Arc<str>>) -> bool {
        let mut remaining =
            self.group.members.values().filter(|member| !removed.contains(&member.member_id)).peekable();
        remaining.peek().is_some() && self.can_be_classic(remaining)
    }

    /// Returns true if the group must be converted to the classic protocol when a classic member replaces this one.
    pub(super) fn can_downgrade_replacing(&self, replaced: &ConsumerMember) -> bool {
        let others = self.group.members.values().filter(|member| member.member_id != replaced.member_id);
        !replaced.is_classic() && self.can_be_classic(others)
    }

    fn can_be_classic<'a>(&self, members: impl Iterator<Item = &'a Arc<ConsumerMember>>) -> bool {
        let mut count = 0;
        for member in members {
            if !member.is_classic() {
                return false;
            }
            count += 1;
        }
        self.settings.migration.downgrade && count <= self.settings.max_size
    }

    /// Converts the remaining members to a classic group with this generation. If `rebalance` has a reason, the members
    /// have to rejoin.
    pub(super) fn downgrade(
        &mut self,
        removed: &BTreeSet<Arc<str>>,
        generation_id: i32,
        rebalance: Option<&str>,
    ) {
        let remaining = self.group.members.values().filter(|member| !removed.contains(&member.member_id));
        let members: Vec<ClassicGroupMember> =
            remaining.filter_map(|member| self.downgrade_member(member)).collect();
        let group_id = self.group.group_id.clone();

        let members_before: Vec<Arc<str>> = self.group.members.keys().cloned().collect();
        for member_id in &members_before {
            self.cancel_timers(member_id);
        }
        self.delete();

        let classic = ClassicGroup::of_consumers(group_id.clone(), generation_id, self.now_ms, members);
        info!(group = %group_id, "consumer group downgraded");

        let mut update = ClassicUpdate::new(self.settings, self.now_ms, classic);
        update.record_group();
        if let Some(reason) = rebalance {
            update.prepare_rebalance(reason);
        }
        self.decision.extend(update.finish());
    }

    /// Converts a member. Its target becomes its assignment.
    fn downgrade_member(&self, member: &ConsumerMember) -> Option<ClassicGroupMember> {
        let classic = member.metadata.classic.as_ref()?;
        let subscription = classic.protocols.first().map(|protocol| protocol.metadata.clone());
        let target = self.group.target.of(&member.member_id);
        let assignment =
            consumer_protocol::write_assignment(&target, subscription.unwrap_or_default(), self.cluster).ok();
        Some(ClassicGroupMember {
            member_id: member.member_id.clone(),
            group_instance_id: member.metadata.instance_id.clone(),
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            rebalance_timeout_ms: member.metadata.rebalance_timeout_ms,
            session_timeout_ms: classic.session_timeout_ms,
            protocols: classic.protocols.clone(),
            assignment: assignment.unwrap_or_default(),
            is_new: false,
            awaiting_join: None,
            awaiting_sync: None,
        })
    }
}
