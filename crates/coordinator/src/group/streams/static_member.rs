//! Static members of a streams group (KIP-345): a member that restarts with its instance id gets its tasks back.

use std::sync::Arc;

use tracing::info;

use super::member::StreamsMember;
use super::streams_record::{StreamsCurrentAssignment, StreamsRecordBody};
use super::update::StreamsUpdate;
use crate::group::epoch_group::LEAVE_STATIC_EPOCH;
use crate::group::epoch_group::update::refused;
use crate::group::timeline;
use klamm_base::error::{ApiError, ErrorCode};

impl StreamsUpdate<'_> {
    /// Replaces the member that had left with this instance id by the one that returns.
    pub(super) fn return_member(
        &mut self,
        before: &Arc<StreamsMember>,
        member_id: &Arc<str>,
    ) -> Result<Arc<StreamsMember>, ApiError> {
        if before.current.epoch != LEAVE_STATIC_EPOCH {
            // The member itself joins again, because it has lost the response or was fenced.
            if before.member_id == *member_id {
                return Ok(Arc::clone(before));
            }
            let text = format!(
                "The instance id of member {member_id} is used by member {}, which has not left the group.",
                before.member_id
            );
            return refused(ErrorCode::UnreleasedInstanceId, text);
        }

        let mut member = (**before).clone();
        member.member_id = member_id.clone();
        member.current.epoch = 0;
        member.current.previous_epoch = 0;

        info!(group = %self.group.group_id, member = %member_id, "static member rejoined");
        self.note(Some(member_id), timeline::REJOINED, timeline::STATIC_RETURNED);
        self.cancel(self.session_timer(&before.member_id));
        self.replace_member(&before.member_id, &member);
        Ok(Arc::new(member))
    }

    /// Lets a static member leave temporarily. It keeps its tasks until its session expires. Their assignment epochs
    /// are reset, so that they are valid for the member that returns.
    pub(super) fn leave_temporarily(&mut self, member: &StreamsMember) {
        info!(group = %self.group.group_id, member = %member.member_id, "static member left temporarily");
        self.note(Some(&member.member_id), timeline::LEFT, timeline::STATIC_LEFT);

        let mut assigned = (*member.current.assigned).clone();
        for epoch in assigned.active.values_mut().flat_map(|tasks| tasks.values_mut()) {
            *epoch = 0;
        }
        let value = StreamsCurrentAssignment {
            epoch: LEAVE_STATIC_EPOCH,
            assigned: Arc::new(assigned),
            revoking: Arc::default(),
            ..member.current.clone()
        };
        self.record(StreamsRecordBody::Current { member_id: member.member_id.clone(), value: Some(value) });

        // The member no longer has to revoke tasks.
        self.cancel(self.revocation_timer(&member.member_id));
    }
}
