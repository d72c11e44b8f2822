//! Update of a consumer group within one decision: timers and topics.

use std::sync::Arc;

use tracing::debug;

use super::consumer_record::{ConsumerExtraRecord, ConsumerRecordBody, GroupEpoch};
use super::group::ConsumerGroup;
use super::member::ConsumerMemberState;
use crate::group::core::GroupTimer;
use crate::group::epoch_group::update;
use crate::group::timeline;

/// Changes to one consumer group within a decision.
pub(in crate::group) type ConsumerUpdate<'a> = update::GroupUpdate<'a, ConsumerGroup>;

impl ConsumerUpdate<'_> {
    /// Restarts all session and revocation timers after the state was loaded.
    pub(in crate::group) fn start(&mut self) {
        for (member_id, member) in &self.group.members.clone() {
            self.restart_session(member_id);
            if member.current.state == ConsumerMemberState::UnrevokedPartitions {
                self.arm(self.revocation_timer(member_id), member.metadata.rebalance_timeout_ms);
            }
        }
    }

    /// Handles an expired timer.
    pub(in crate::group) fn expire(&mut self, timer: &GroupTimer) {
        if let GroupTimer::Session { member_id, .. } = timer {
            self.expire_member(member_id, "session timeout", None);
        } else if let GroupTimer::Revocation { member_id, .. } = timer {
            self.revocation_expired(member_id);
        } else if let GroupTimer::Rejoin { member_id, .. } = timer {
            self.expire_member(member_id, "rejoin timeout", Some("rejoin"));
        } else if let GroupTimer::MemberSync { member_id, .. } = timer {
            self.expire_member(member_id, "sync timeout", Some("sync"));
        } else if let GroupTimer::Expressions { .. } = timer {
            self.resolve_expressions();
        }
    }

    /// Restarts the session of a classic member, which has its own session timeout.
    pub(super) fn restart_session_with_timeout(&mut self, member_id: &Arc<str>, timeout_ms: i32) {
        self.arm(self.session_timer(member_id), timeout_ms);
    }

    /// Returns the timer for a classic member's next join.
    pub(super) fn rejoin_timer(&self, member_id: &Arc<str>) -> GroupTimer {
        GroupTimer::Rejoin { group_id: self.group.group_id.clone(), member_id: member_id.clone() }
    }

    /// Returns the timer for a classic member's next sync.
    pub(super) fn member_sync_timer(&self, member_id: &Arc<str>) -> GroupTimer {
        GroupTimer::MemberSync { group_id: self.group.group_id.clone(), member_id: member_id.clone() }
    }

    /// Cancels all timers of a member.
    pub(super) fn cancel_timers(&mut self, member_id: &Arc<str>) {
        self.cancel(self.session_timer(member_id));
        self.cancel(self.revocation_timer(member_id));
        self.cancel(self.rejoin_timer(member_id));
        self.cancel(self.member_sync_timer(member_id));
    }

    /// Checks the subscribed topics. Bumps the group epoch if they changed, or if `members_changed`.
    pub(super) fn refresh_topics(&mut self, members_changed: bool) {
        let metadata_hash = self.cluster.hash_of(self.group.subscribed_topics());
        if members_changed || metadata_hash != self.group.metadata_hash {
            let epoch = self.group.epoch.saturating_add(1);
            debug!(group = %self.group.group_id, epoch, "consumer group epoch bumped");
            if !members_changed {
                self.note(None, timeline::TOPICS_CHANGED, timeline::OTHER_PARTITIONS);
            }
            self.record(ConsumerRecordBody::Epoch(Some(GroupEpoch { epoch, metadata_hash })));
        }

        self.group.seen_topics_version = self.cluster.topics_version;
        if self.group.has_partition_metadata {
            self.record(ConsumerRecordBody::Extra(ConsumerExtraRecord::PartitionMetadata(None)));
        }
    }

    /// Returns true if the cluster's topics changed since the group's last check.
    pub(super) fn has_stale_topics(&self) -> bool {
        self.group.seen_topics_version < self.cluster.topics_version
    }
}
