//! Removal of members from a streams group.

use std::sync::Arc;

use tracing::info;

use super::member::StreamsMemberState;
use super::streams_record::{StreamsExtraRecord, StreamsGroupEpoch, StreamsRecordBody};
use super::update::StreamsUpdate;
use crate::group::epoch_group::EpochGroup as _;
use crate::group::timeline;

impl StreamsUpdate<'_> {
    /// Removes a member and bumps the group epoch.
    pub(super) fn fence(&mut self, member_id: &Arc<str>) {
        self.cancel(self.session_timer(member_id));
        self.cancel(self.revocation_timer(member_id));
        self.remove_member(member_id);

        let epoch = self.group.epoch.saturating_add(1);
        self.record(StreamsRecordBody::Epoch(Some(StreamsGroupEpoch {
            epoch,
            metadata_hash: self.group.metadata_hash,
            validated_topology_epoch: self.group.validated_topology_epoch,
            assignment_configs: (*self.group.assignment_configs).clone(),
        })));
        self.reset_target_if_empty(epoch);
    }

    /// Removes a member after a timeout. `missed_action` is what it did not do in a rebalance; `None` if its session
    /// expired.
    pub(super) fn expire_member(&mut self, member_id: &Arc<str>, reason: &str, missed_action: Option<&str>) {
        let Some(member) = self.group.members.get(member_id) else { return };
        let cause = match missed_action {
            Some(action) => timeline::rebalance_timeout(action, member.metadata.rebalance_timeout_ms),
            None => timeline::session_timeout(self.group.session_timeout_ms(self.cluster)),
        };

        self.note(Some(member_id), timeline::EXPELLED, &cause);
        info!(group = %self.group.group_id, member = %member_id, reason, "streams group member removed");
        self.fence(member_id);
    }

    /// Removes a member that did not revoke its tasks within the rebalance timeout.
    pub(super) fn revocation_expired(&mut self, member_id: &Arc<str>) {
        let state = self.group.members.get(member_id).map(|member| member.current.state);
        if state == Some(StreamsMemberState::UnrevokedTasks) {
            self.expire_member(member_id, "revocation timeout", Some("give up its tasks"));
        }
    }

    /// Writes the tombstones of the group.
    pub(in crate::group) fn delete(&mut self) {
        self.delete_members();
        self.record(StreamsRecordBody::Epoch(None));
        self.record(StreamsRecordBody::Extra(StreamsExtraRecord::Topology(None)));

        if self.group.is_delayed {
            self.group.is_delayed = false;
            self.cancel(self.delay_timer());
        }
    }
}
