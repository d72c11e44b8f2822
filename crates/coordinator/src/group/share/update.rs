//! Update of a share group within one decision: topics, target assignment, and removal of members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::{debug, info};

use klamm_base::info_if;
use uuid::Uuid;

use super::group::ShareGroup;
use super::share_record::{ShareExtraRecord, ShareRecordBody, StatePartitions};
use crate::group::core::GroupTimer;
use crate::group::epoch_group::epoch_group_record::GroupEpoch;
use crate::group::epoch_group::{EpochGroup as _, update};
use crate::group::timeline;
use klamm_assignor::{GroupSpec, MemberSpec, Partitions, simple};

/// Changes to one share group within a decision.
pub(in crate::group) type ShareUpdate<'a> = update::GroupUpdate<'a, ShareGroup>;

impl ShareUpdate<'_> {
    /// Restarts all sessions and the initialization timeout after the state was loaded.
    pub(in crate::group) fn start(&mut self) {
        for member_id in self.group.members.clone().keys() {
            self.restart_session(member_id);
        }
        if !self.group.state_partitions.initializing.is_empty() {
            self.group.initializing_since_ms = self.now_ms;
        }
    }

    /// Handles an expired timer.
    pub(in crate::group) fn expire(&mut self, timer: &GroupTimer) {
        if let GroupTimer::Session { member_id, .. } = timer {
            self.session_expired(member_id);
        }
    }

    /// Writes the partitions that have a state, and restarts the initialization timeout.
    pub(super) fn record_state_partitions(&mut self, partitions: StatePartitions) {
        self.record(ShareRecordBody::Extra(ShareExtraRecord::StatePartitions(Some(Arc::new(partitions)))));
        self.group.initializing_since_ms = self.now_ms;
    }

    /// Checks the subscribed topics. Bumps the group epoch and returns true if they changed, or if `changed`.
    pub(super) fn refresh_topics(&mut self, changed: bool) -> bool {
        let metadata_hash = self.cluster.hash_of(self.group.subscribed_topics());
        if !changed && metadata_hash != self.group.metadata_hash {
            self.note(None, timeline::TOPICS_CHANGED, timeline::OTHER_PARTITIONS);
        }

        let changed = changed || metadata_hash != self.group.metadata_hash;
        if changed {
            let epoch = self.group.epoch.saturating_add(1);
            debug!(group = %self.group.group_id, epoch, "share group epoch bumped");
            self.record(ShareRecordBody::Epoch(Some(GroupEpoch { epoch, metadata_hash })));
        }

        self.group.seen_topics_version = self.cluster.topics_version;
        changed
    }

    /// Computes the target assignment of the group epoch. Postpones it to a later heartbeat if the last assignment is
    /// too recent (`share.assignment.interval.ms`, KIP-1263).
    pub(super) fn assign_if_due(&mut self) {
        if self.group.target.epoch >= self.group.epoch {
            return;
        }
        let interval_ms = self.cluster.share_times_of(&self.group.group_id).assignment_interval_ms;
        if self.is_target_recent(interval_ms) {
            return;
        }

        let assignment = simple::assign(&self.group_spec(), &self.assignable());
        let epoch = self.group.epoch;
        let members = self.record_target(epoch, assignment);

        info_if!(
            self.group.members.len() > 1,
            group = %self.group.group_id,
            epoch,
            members,
            "share group target assignment computed"
        );
        self.note_target("partition assignment", |target| target.values().map(BTreeSet::len).sum());
    }

    /// Returns the partitions that can be assigned, because their state is initialized.
    fn assignable(&self) -> Partitions {
        let initialized = &self.group.state_partitions.initialized;
        initialized.iter().map(|(id, topic)| (*id, topic.partitions.clone())).collect()
    }

    fn group_spec(&self) -> GroupSpec {
        let mut spec = GroupSpec { homogeneous: self.group.is_homogeneous(), ..GroupSpec::default() };
        // Most members have the same subscription, so the topic set is shared.
        let mut topic_sets: BTreeMap<&BTreeSet<Arc<str>>, Arc<BTreeSet<Uuid>>> = BTreeMap::new();
        for (member_id, member) in &self.group.members {
            let topics = topic_sets
                .entry(&*member.metadata.topics)
                .or_insert_with(|| Arc::new(self.topic_ids(&member.metadata.topics)))
                .clone();
            for topic in topics.iter().filter_map(|id| self.cluster.topic_by_id(*id)) {
                spec.partitions.insert(topic.id, topic.partitions);
            }

            let assignment = self.group.target.of(member_id);
            spec.members.insert(member_id.clone(), MemberSpec { instance_id: None, topics, assignment });
        }
        spec
    }

    /// Returns the existing topics with these names.
    pub(super) fn topic_ids(&self, names: &BTreeSet<Arc<str>>) -> BTreeSet<Uuid> {
        names.iter().filter_map(|name| self.cluster.topic(name)).map(|topic| topic.id).collect()
    }

    /// Removes a member.
    pub(super) fn fence(&mut self, member_id: &Arc<str>) {
        self.remove_member(member_id);
        self.refresh_topics(true);
        self.reset_target_if_empty(self.group.epoch);
        self.cancel(self.session_timer(member_id));
    }

    /// Removes a member whose session timed out.
    fn session_expired(&mut self, member_id: &Arc<str>) {
        if self.group.members.contains_key(member_id) {
            info!(group = %self.group.group_id, member = %member_id, "share group member timed out");
            let cause = timeline::session_timeout(self.group.session_timeout_ms(self.cluster));
            self.note(Some(member_id), timeline::EXPELLED, &cause);
            self.fence(member_id);
        }
    }

    /// Writes the tombstones of the group.
    pub(in crate::group) fn delete(&mut self) {
        self.delete_members();
        self.record(ShareRecordBody::Extra(ShareExtraRecord::StatePartitions(None)));
        self.record(ShareRecordBody::Epoch(None));
    }
}
