//! Members that have begun to read partitions since their group's last update.
//!
//! A consumer that crashes on its first record may be gone before any update sees its assignment. But it has asked for its
//! committed offsets, or got its share of partitions in a heartbeat.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{AssignedMember, GroupObservation, Observation, UpdateNumber};
use klamm_base::types::TopicIdPartition;

/// Number of starts that are kept. Nothing removes them on a node that nobody monitors.
const STARTS_MAX: usize = 100_000;

/// A member has begun to read an existing partition.
#[derive(Clone, Debug)]
pub struct MemberStart {
    pub partition: TopicIdPartition,
    pub topic: Arc<str>,
    pub member: AssignedMember,
}

impl MemberStart {
    fn departed_member(&self) -> AssignedMember {
        AssignedMember { has_departed: true, ..self.member.clone() }
    }
}

#[derive(Debug, Default)]
struct GroupStarts {
    /// The last update that had begun before the newest start.
    update: UpdateNumber,
    by_partition: BTreeMap<TopicIdPartition, MemberStart>,
}

#[derive(Debug, Default)]
pub(super) struct MemberStarts {
    groups: BTreeMap<Arc<str>, GroupStarts>,
    count: usize,
}

impl MemberStarts {
    pub(super) fn add(&mut self, group_id: &Arc<str>, start: MemberStart, update: UpdateNumber) {
        if self.count >= STARTS_MAX {
            return;
        }

        let group = self.groups.entry(Arc::clone(group_id)).or_default();
        group.update = update;
        if group.by_partition.insert(start.partition, start).is_none() {
            self.count += 1;
        }
    }

    pub(super) fn group_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.keys()
    }

    /// Gives each partition without a member to the one that has begun to read it, if that is gone again.
    pub(super) fn add_departed_members(&self, group: &mut GroupObservation) {
        let Some(starts) = self.groups.get(&group.group_id) else { return };
        let members = BTreeSet::from_iter(&group.member_ids);

        let mut departed = BTreeMap::new();
        for (partition, start) in &starts.by_partition {
            if !members.contains(&start.member.member_id) {
                departed.insert(*partition, start);
            }
        }

        for row in &mut group.partitions {
            if let Some(start) = departed.remove(&row.partition) {
                row.owner.get_or_insert_with(|| start.departed_member());
            }
        }
        for (partition, start) in departed {
            let topic = Arc::clone(&start.topic);
            let owner = Some(start.departed_member());
            group.partitions.push(Observation::uncommitted(partition, topic, owner));
        }
    }

    pub(super) fn remove(&mut self, group_id: &str) {
        if let Some(starts) = self.groups.remove(group_id) {
            self.count -= starts.by_partition.len();
        }
    }

    /// Drops the starts that this update should have taken, unless their group may still exist.
    pub(super) fn drop_unobserved(&mut self, update: UpdateNumber, may_exist: impl Fn(&str) -> bool) {
        self.groups.retain(|group_id, starts| starts.update >= update || may_exist(group_id));
        self.count = self.groups.values().map(|starts| starts.by_partition.len()).sum();
    }
}
