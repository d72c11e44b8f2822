//! Topics and partitions.

use std::sync::Arc;

use imbl::{HashMap, OrdMap, OrdSet};
use uuid::Uuid;

use super::{ImageError, LOST};
use klamm_base::types::{LeaderEpoch, NodeId};
use klamm_records::metadata_record::{PartitionChangeRecord, PartitionRecord};

/// Leader id of a partition without a leader.
pub const NO_LEADER: NodeId = -1;
/// Leader id in a change record that keeps the leader.
const LEADER_STAYS: NodeId = -2;
/// Recovery state in a change record that keeps the state.
const RECOVERY_STAYS: i8 = -1;

/// Partition (Kafka's `PartitionRegistration`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionImage {
    /// Replicas in the order of preference.
    pub replicas: Vec<NodeId>,
    /// Directory of each replica, in the same order.
    pub directories: Vec<Uuid>,
    /// In-sync replicas.
    pub isr: Vec<NodeId>,
    /// Replicas that a reassignment removes.
    pub removing_replicas: Vec<NodeId>,
    /// Replicas that a reassignment adds.
    pub adding_replicas: Vec<NodeId>,
    /// Eligible leader replicas: outside the ISR, with all committed records (KIP-966).
    pub elr: Vec<NodeId>,
    /// Last known eligible leader replicas.
    pub last_known_elr: Vec<NodeId>,
    /// Leader; [`NO_LEADER`] if there is none.
    pub leader: NodeId,
    /// True if the leader came from an unclean election and has not recovered yet.
    pub recovering: bool,
    /// Leader epoch, which increases when a leader is elected or lost.
    pub leader_epoch: LeaderEpoch,
    /// Partition epoch, which increases with every change.
    pub partition_epoch: i32,
}

impl PartitionImage {
    /// True if a replica is known to be in a directory that is none of these.
    pub fn is_outside(&self, id: NodeId, directories: &[Uuid]) -> bool {
        self.directory(id).is_some_and(|directory| {
            !directories.contains(&directory)
                && ![super::MIGRATING, super::UNASSIGNED, super::LOST].contains(&directory)
        })
    }

    /// Creates a partition from its record.
    pub fn new(record: &PartitionRecord) -> Self {
        Self {
            replicas: record.replicas.clone(),
            directories: record.directories.clone(),
            isr: record.isr.clone(),
            removing_replicas: record.removing_replicas.clone(),
            adding_replicas: record.adding_replicas.clone(),
            elr: record.eligible_leader_replicas.clone().unwrap_or_default(),
            last_known_elr: record.last_known_elr.clone().unwrap_or_default(),
            leader: record.leader,
            recovering: record.leader_recovery_state == 1,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
        }
    }

    /// Converts the partition to its record.
    pub fn to_record(&self, topic_id: Uuid, partition: i32) -> PartitionRecord {
        let unless_empty = |ids: &Vec<NodeId>| (!ids.is_empty()).then(|| ids.clone());
        PartitionRecord {
            partition_id: partition,
            topic_id,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            removing_replicas: self.removing_replicas.clone(),
            adding_replicas: self.adding_replicas.clone(),
            leader: self.leader,
            leader_recovery_state: i8::from(self.recovering),
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            directories: self.directories.clone(),
            eligible_leader_replicas: unless_empty(&self.elr),
            last_known_elr: unless_empty(&self.last_known_elr),
            ..PartitionRecord::default()
        }
    }

    /// Applies a change (`PartitionRegistration.merge`). A record with a leader starts a new leader epoch, even if
    /// the leader is the same.
    pub fn change(&mut self, record: &PartitionChangeRecord) {
        let update = |field: &mut Vec<NodeId>, change: &Option<Vec<NodeId>>| {
            if let Some(ids) = change {
                field.clone_from(ids);
            }
        };
        update(&mut self.isr, &record.isr);
        update(&mut self.replicas, &record.replicas);
        update(&mut self.removing_replicas, &record.removing_replicas);
        update(&mut self.adding_replicas, &record.adding_replicas);
        update(&mut self.elr, &record.eligible_leader_replicas);
        update(&mut self.last_known_elr, &record.last_known_elr);
        if let Some(directories) = &record.directories {
            self.directories.clone_from(directories);
        }

        if record.leader != LEADER_STAYS {
            self.leader = record.leader;
            self.leader_epoch += 1;
        }
        if record.leader_recovery_state != RECOVERY_STAYS {
            self.recovering = record.leader_recovery_state == 1;
        }
        self.partition_epoch += 1;
    }

    /// Directory of the replica on this broker; `None` if it has none. Partitions from before directory ids return
    /// `DirectoryId.MIGRATING`.
    pub fn directory(&self, replica: NodeId) -> Option<Uuid> {
        let index = self.replicas.iter().position(|id| *id == replica)?;
        Some(self.directories.get(index).copied().unwrap_or_default())
    }

    /// Replicas that their brokers cannot write.
    pub fn lost(&self) -> impl Iterator<Item = NodeId> {
        let replicas = self.replicas.iter().zip(&self.directories);
        replicas.filter(|(_, directory)| **directory == LOST).map(|(id, _)| *id)
    }

    /// True if the broker is the leader, but must not serve before it has compared its log with those of the other
    /// replicas.
    pub fn awaits_recovery(&self, id: NodeId) -> bool {
        self.is_recovering_leader(id) && self.replicas.iter().any(|other| *other != id)
    }

    /// Leader as clients see it: none while it [awaits its recovery](Self::awaits_recovery).
    pub fn serving_leader(&self) -> NodeId {
        if self.awaits_recovery(self.leader) { NO_LEADER } else { self.leader }
    }

    /// True if the broker is the leader and has to report the end of its recovery, with or without other replicas.
    pub fn is_recovering_leader(&self, id: NodeId) -> bool {
        self.leader == id && self.recovering
    }

    /// True during a reassignment.
    pub fn is_reassigning(&self) -> bool {
        !self.removing_replicas.is_empty() || !self.adding_replicas.is_empty()
    }

    /// Removes the eligible leader replicas; returns whether there were any.
    fn clear_elr(&mut self) -> bool {
        let had_any = !self.elr.is_empty() || !self.last_known_elr.is_empty();
        if had_any {
            self.elr.clear();
            self.last_known_elr.clear();
            self.partition_epoch += 1;
        }
        had_any
    }
}

/// Topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicImage {
    /// Name, which a later topic can have again.
    pub name: Arc<str>,
    /// Id, which is unique for ever.
    pub id: Uuid,
    partitions: OrdMap<i32, PartitionImage>,
}

impl TopicImage {
    /// True if a partition has no leader.
    pub fn has_offline_partition(&self) -> bool {
        self.partitions().any(|(_, partition)| partition.leader == NO_LEADER)
    }

    /// Partitions by number, from 0.
    pub fn partitions(&self) -> impl Iterator<Item = (i32, &PartitionImage)> {
        self.partitions.iter().map(|(number, partition)| (*number, partition))
    }

    /// Partition with this number.
    pub fn partition(&self, number: i32) -> Option<&PartitionImage> {
        self.partitions.get(&number)
    }

    /// True if the broker has a replica of any partition.
    pub fn has_replica(&self, id: NodeId) -> bool {
        self.partitions.values().any(|partition| partition.replicas.contains(&id))
    }

    /// Number of partitions.
    pub fn partition_count(&self) -> i32 {
        // Partition numbers are of type i32, so this never overflows.
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }
}

/// Topics by name and by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicsImage {
    by_name: OrdMap<Arc<str>, Arc<TopicImage>>,
    names: HashMap<Uuid, Arc<str>>,
    /// Names with dots or underscores, by their form with underscores only. Metrics cannot distinguish names of the
    /// same form.
    look_alikes: HashMap<String, OrdSet<Arc<str>>>,
}

impl TopicsImage {
    /// Topic with this name.
    pub fn get(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.by_name.get(name)
    }

    /// Topic with this id.
    pub fn by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.by_name.get(self.names.get(&id)?)
    }

    /// Topics, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.values()
    }

    /// Topics from this name on, sorted by name.
    pub fn starting_at(&self, name: &str) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.range(Arc::<str>::from(name)..).map(|(_, topic)| topic)
    }

    /// Topic with this name, or all topics if the name is empty, as in a `ClearElrRecord`.
    pub(crate) fn one_or_all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Arc<TopicImage>> {
        self.starting_at(name).take_while(move |topic| name.is_empty() || *topic.name == *name)
    }

    /// Number of topics.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// True if there are no topics.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Number of partitions of all topics.
    pub fn partition_count(&self) -> usize {
        self.iter().map(|topic| topic.partitions.len()).sum()
    }

    /// Topic whose metric names collide with those of `name`, as they differ in dots and underscores only
    /// (`Topic.hasCollision`).
    pub fn look_alike(&self, name: &str) -> Option<&Arc<str>> {
        self.look_alikes.get(&look_alike_key(name)?)?.iter().next()
    }

    pub(super) fn add(&mut self, name: &str, id: Uuid) -> Result<(), ImageError> {
        let name: Arc<str> = name.into();
        if self.by_name.contains_key(&name) || self.names.contains_key(&id) {
            return Err(ImageError::TopicTwice { name: name.to_string(), id });
        }

        if let Some(key) = look_alike_key(&name) {
            self.look_alikes.entry(key).or_default().insert(Arc::clone(&name));
        }
        self.names.insert(id, Arc::clone(&name));
        let topic = TopicImage { name: Arc::clone(&name), id, partitions: OrdMap::new() };
        self.by_name.insert(name, Arc::new(topic));
        Ok(())
    }

    pub(super) fn remove(&mut self, id: Uuid) -> Result<Arc<str>, ImageError> {
        let name = self.names.remove(&id).ok_or(ImageError::NoTopic(id))?;
        self.by_name.remove(&name);
        if let Some(key) = look_alike_key(&name)
            && let Some(names) = self.look_alikes.get_mut(&key)
        {
            names.remove(&name);
            if names.is_empty() {
                self.look_alikes.remove(&key);
            }
        }
        Ok(name)
    }

    pub(super) fn add_partition(&mut self, record: &PartitionRecord) -> Result<(), ImageError> {
        let topic = self.topic_mut(record.topic_id)?;
        topic.partitions.insert(record.partition_id, PartitionImage::new(record));
        Ok(())
    }

    pub(super) fn change_partition(&mut self, record: &PartitionChangeRecord) -> Result<(), ImageError> {
        let missing = ImageError::NoPartition { topic_id: record.topic_id, partition: record.partition_id };
        let topic = self.topic_mut(record.topic_id)?;
        topic.partitions.get_mut(&record.partition_id).ok_or(missing)?.change(record);
        Ok(())
    }

    /// Removes the eligible leader replicas of one topic, or of all if the name is empty.
    pub(super) fn clear_elr(&mut self, name: &str) {
        let names: Vec<_> = self.one_or_all(name).map(|topic| topic.name.clone()).collect();
        for name in names {
            let Some(topic) = self.by_name.get_mut(&name) else { continue };

            let numbers: Vec<i32> = topic.partitions.keys().copied().collect();
            let mut changed = TopicImage::clone(topic);
            let mut has_changed = false;
            for number in numbers {
                has_changed |= changed.partitions.get_mut(&number).is_some_and(PartitionImage::clear_elr);
            }
            if has_changed {
                *topic = Arc::new(changed);
            }
        }
    }

    fn topic_mut(&mut self, id: Uuid) -> Result<&mut TopicImage, ImageError> {
        let name = self.names.get(&id).ok_or(ImageError::NoTopic(id))?;
        let topic = self.by_name.get_mut(name).ok_or(ImageError::NoTopic(id))?;
        Ok(Arc::make_mut(topic))
    }
}

fn look_alike_key(name: &str) -> Option<String> {
    name.contains(['.', '_']).then(|| name.replace('.', "_"))
}
