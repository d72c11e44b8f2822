//! Restarts a node as a cluster of its own after the majority of the controllers is permanently lost.
//!
//! A quorum without a majority cannot change anything, whatever data the remaining nodes have. So an administrator
//! has to confirm that the other nodes will not return. This node then is the only voter, the only broker and the
//! only replica of each partition. Its records are kept, committed or not; records that only other nodes had are
//! lost.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use uuid::Uuid;

use super::follow::load;
use super::image::{BrokerImage, ConfigResource, MetadataImage, PartitionImage, ResourceType};
use super::loader::MetadataLoader;
use super::snapshot;
use klamm_base::error::StorageError;
use klamm_base::types::{LeaderEpoch, NodeId};
use klamm_config::cluster::Controllers;
use klamm_log::LogManager;
use klamm_quorum::core::DurableState;
use klamm_quorum::offline::OfflineLog;
use klamm_quorum::{ReplicaKey, VersionRange, Voter};
use klamm_records::metadata_record::{ConfigRecord, PartitionChangeRecord, Record};

/// Number of producer ids to skip, as other nodes may have got blocks that this one does not know of.
const PRODUCER_IDS_SKIPPED: i64 = 1_000_000;
/// Number of leader epochs to skip, as other nodes may have begun epochs that this one does not know of. Clients,
/// committed offsets, transaction markers and tiered segments remember them, and would take a lower one for stale.
pub const LEADER_EPOCHS_SKIPPED: LeaderEpoch = 1_000;
/// Most epochs that are skipped at random beyond those, so that two restores of one backup get different epochs.
/// Otherwise their tiered segments would pass for the same records.
const RANDOM_EPOCHS_MAX: LeaderEpoch = 1_000_000;
/// Limit of partitions that a report names.
const NAMED_MAX: usize = 20;
const CORDON: &str = "cordoned.log.dirs";

/// Planned recovery of a node.
pub struct SingleNodeRecovery {
    log: OfflineLog,
    durable_state: DurableState,
    voter: Voter,
    original_image: MetadataImage,
    image: MetadataImage,
    report: RecoveryReport,
}

/// Summary for the administrator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    node_id: NodeId,
    cluster_id: String,
    /// Other controllers and brokers, which are removed.
    others: Vec<NodeId>,
    /// Number of partitions whose ISR contains this node, as far as it knows.
    in_sync: usize,
    /// Partitions whose ISR does not contain this node.
    behind: Vec<String>,
    /// Partitions without a replica on this node, which restart empty.
    empty: Vec<String>,
    /// Those of them that are tiered.
    tiered: Vec<String>,
    /// True if the store has lost fsynced writes, and the node has not caught up since.
    lost_writes: bool,
}

impl SingleNodeRecovery {
    /// Reads the data directory of a node that is not running; changes nothing. `controllers` are those of the
    /// node's configuration.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be read or is in use.
    pub fn examine(data: &Path, controllers: &Controllers) -> Result<Self, StorageError> {
        let log = OfflineLog::open(data)?;
        let (snapshot, durable_state) = log.begin()?;
        let mut loader = MetadataLoader::from(match snapshot {
            Some(snapshot) => load(snapshot)?,
            None => MetadataImage::empty(),
        });
        let first_offset = loader.offset() + 1;
        log.for_each_value(first_offset, |offset, epoch, value| {
            let replayed = loader.replay(offset, epoch, value);
            replayed.map_err(|problem| StorageError::Damaged(problem.to_string()))
        })?;

        let local = log.local();
        // The node adds its endpoints when it leads.
        let voter = Voter { key: local, endpoints: Vec::new(), kraft_versions: VersionRange::SUPPORTED };
        let voters = voters(&durable_state, controllers).into_iter();
        let mut report = RecoveryReport {
            node_id: local.id,
            cluster_id: log.cluster_id().to_owned(),
            others: voters.filter(|id| *id != local.id).collect(),
            lost_writes: durable_state.lost_writes,
            ..RecoveryReport::default()
        };

        let original_image = loader.image().clone();
        let image = recovered(&original_image, local, log.logs(), &mut report)?;
        Ok(Self { log, durable_state, voter, original_image, image, report })
    }

    /// Returns the metadata as the node has it.
    pub fn original_image(&self) -> &MetadataImage {
        &self.original_image
    }

    /// Returns the metadata of the new cluster.
    pub fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Returns the node's logs.
    pub fn logs(&self) -> &Arc<LogManager> {
        self.log.logs()
    }

    /// Returns the summary of what is kept and lost.
    pub fn report(&self) -> &RecoveryReport {
        &self.report
    }

    /// Applies [`add_defaults`] to the new cluster.
    ///
    /// # Errors
    /// Returns an error if the metadata rejects them.
    pub fn add_defaults(
        &mut self,
        defaults: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, StorageError> {
        add_defaults(&mut self.image, defaults)
    }

    /// Writes the new cluster.
    ///
    /// # Errors
    /// Returns an error if the snapshot cannot be written; then nothing has changed.
    pub fn apply(self) -> Result<(), StorageError> {
        let values =
            snapshot::values(&self.image).map_err(|problem| StorageError::Write(problem.to_string()))?;
        self.log.restart_as_only_voter(&self.durable_state, self.voter, values.into_iter())
    }
}

pub use crate::start::mark_restored;

/// Sets those of these broker keys for the whole cluster that it does not set yet, and returns them.
///
/// # Errors
/// Returns an error if the metadata rejects them.
pub fn add_defaults(
    image: &mut MetadataImage,
    defaults: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, StorageError> {
    let cluster = ConfigResource::cluster();
    let mut added = defaults.clone();
    added.retain(|name, _| image.config(&cluster).is_none_or(|values| !values.contains_key(name)));

    for (name, value) in &added {
        let applied = image.apply(&setting(&cluster, name, Some(value)));
        applied.map_err(|problem| StorageError::Damaged(problem.to_string()))?;
    }
    Ok(added)
}

/// Returns the metadata in which a node with these logs is the only one, and leads in unused epochs.
///
/// # Errors
/// Returns an error if the image contradicts itself.
pub fn only_node(
    image: &MetadataImage,
    local: ReplicaKey,
    logs: &LogManager,
) -> Result<MetadataImage, StorageError> {
    recovered(image, local, logs, &mut RecoveryReport::default())
}

fn recovered(
    image: &MetadataImage,
    local: ReplicaKey,
    logs: &LogManager,
    report: &mut RecoveryReport,
) -> Result<MetadataImage, StorageError> {
    without_other_nodes(image, local, report)
        .and_then(|image| with_later_epochs(&image, logs))
        .map_err(|problem| StorageError::Damaged(problem.to_string()))
}

/// Voters in the log, or in the configuration if the log names none.
fn voters(durable_state: &DurableState, controllers: &Controllers) -> Vec<NodeId> {
    if let Some(voters) = durable_state.voters() {
        return voters.ids().into_iter().collect();
    }
    match controllers {
        Controllers::Fixed(fixed) => fixed.iter().map(|voter| voter.id).collect(),
        Controllers::ThisNode | Controllers::Formatted(_) | Controllers::Bootstrap(_) => Vec::new(),
    }
}

/// Removes all other nodes from an image.
fn without_other_nodes(
    image: &MetadataImage,
    local: ReplicaKey,
    report: &mut RecoveryReport,
) -> Result<MetadataImage, super::image::ImageError> {
    let mut restored = image.clone();
    let registered = image.brokers.keys().chain(image.controllers.keys());
    report.others.extend(registered.copied().filter(|id| *id != local.id));
    report.others.sort_unstable();
    report.others.dedup();
    for id in &report.others {
        restored.brokers.remove(id);
        restored.controllers.remove(id);
    }

    // A new node with a removed id must not inherit its settings, and the only broker must take new partitions.
    let own = ConfigResource::broker(local.id);
    let cluster = ConfigResource::cluster();
    let broker_configs = image
        .configs()
        .filter(|(resource, _)| resource.kind == ResourceType::Broker && **resource != cluster);
    for (resource, values) in broker_configs {
        for name in values.keys().filter(|name| *resource != own || *name == CORDON) {
            restored.apply(&setting(resource, name, None))?;
        }
    }
    if let Some(broker) = restored.brokers.get_mut(&local.id) {
        *broker = Arc::new(BrokerImage { cordoned_log_dirs: None, ..BrokerImage::clone(broker) });
    }

    restored.next_producer_id += PRODUCER_IDS_SKIPPED;

    for topic in image.topics.iter() {
        for (number, partition) in topic.partitions() {
            let name = format!("{}-{number}", topic.name);
            let was_in_sync = partition.isr.contains(&local.id) || partition.elr.contains(&local.id);
            if !partition.replicas.contains(&local.id) {
                if image.is_tiered(&topic.name) {
                    report.tiered.push(name.clone());
                }
                report.empty.push(name);
            } else if was_in_sync {
                report.in_sync += 1;
            } else {
                report.behind.push(name);
            }

            if !is_only_replica(partition, local) {
                restored.apply(&Record::from(change(topic.id, number, local)))?;
            }
        }
    }
    Ok(restored)
}

/// Returns the record that sets or deletes a key.
pub fn setting(resource: &ConfigResource, name: &str, value: Option<&str>) -> Record {
    Record::from(ConfigRecord {
        resource_type: resource.kind.id(),
        resource_name: resource.name.to_string(),
        name: name.to_owned(),
        value: value.map(str::to_owned),
        ..ConfigRecord::default()
    })
}

/// Raises the leader epoch of each partition above all that were in use.
fn with_later_epochs(
    image: &MetadataImage,
    logs: &LogManager,
) -> Result<MetadataImage, super::image::ImageError> {
    let mut raised = image.clone();
    let skipped = LEADER_EPOCHS_SKIPPED + rand::random_range(0..=RANDOM_EPOCHS_MAX);
    for topic in image.topics.iter() {
        for (number, partition) in topic.partitions() {
            let mut record = partition.to_record(topic.id, number);
            let log_epoch = logs.get(topic.id, number).map_or(0, |log| log.leader_epoch());
            record.leader_epoch = record.leader_epoch.max(log_epoch).saturating_add(skipped);
            raised.apply(&Record::from(record))?;
        }
    }
    Ok(raised)
}

fn is_only_replica(partition: &PartitionImage, local: ReplicaKey) -> bool {
    let id = local.id;
    partition.replicas == [id]
        && partition.isr == [id]
        && partition.leader == id
        && partition.directories.iter().all(|directory| *directory == local.directory_id)
}

/// Makes this node the leader and only replica of a partition.
fn change(topic_id: Uuid, partition_id: i32, local: ReplicaKey) -> PartitionChangeRecord {
    PartitionChangeRecord {
        partition_id,
        topic_id,
        isr: Some(vec![local.id]),
        leader: local.id,
        replicas: Some(vec![local.id]),
        removing_replicas: Some(Vec::new()),
        adding_replicas: Some(Vec::new()),
        leader_recovery_state: 0,
        directories: Some(vec![local.directory_id]),
        eligible_leader_replicas: Some(Vec::new()),
        last_known_elr: Some(Vec::new()),
        ..PartitionChangeRecord::default()
    }
}

impl fmt::Display for RecoveryReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node_id, cluster_id, others, in_sync, behind, empty, tiered, lost_writes } = self;
        let others: Vec<String> = others.iter().map(ToString::to_string).collect();
        writeln!(f, "Node {node_id} of cluster {cluster_id}; the other nodes: {}.", others.join(", "))?;
        writeln!(f, "As a single-node cluster it is the only controller, broker and replica:")?;
        writeln!(f, "- {in_sync} partition(s) are complete, as far as this node knows;")?;

        if *lost_writes {
            writeln!(
                f,
                "- this node has lost its latest writes to disk corruption: prefer a node that has not;"
            )?;
        }
        if !behind.is_empty() {
            let count = behind.len();
            let names = ShortList(behind);
            writeln!(
                f,
                "- {count} partition(s) lack any records that were written after this node stopped or left the ISR: {names};"
            )?;
        }

        if !empty.is_empty() {
            let count = empty.len();
            let names = ShortList(empty);
            writeln!(f, "- {count} partition(s) have no replica on this node and restart empty: {names};")?;
        }
        if !tiered.is_empty() {
            writeln!(
                f,
                "- that also gives up the records of {} in tiered storage: klamm restore --remote keeps those instead;",
                ShortList(tiered)
            )?;
        }

        writeln!(
            f,
            "- records, topics and configurations that only the other nodes had are lost.\n\
             The other nodes must be stopped, and must never restart with their current data."
        )
    }
}

/// List that is shortened to its first names.
pub struct ShortList<'a>(pub &'a [String]);

impl fmt::Display for ShortList<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0[..self.0.len().min(NAMED_MAX)].join(", "))?;
        match self.0.len().checked_sub(NAMED_MAX) {
            Some(more @ 1..) => write!(f, " and {more} more"),
            Some(0) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;
    use crate::command::{BrokerHeartbeatCommand, NewTopic, PartitionQuota};
    use crate::controller::testing::Model;
    use crate::controller::{brokers, topics};

    #[test]
    fn the_remaining_node_becomes_the_only_replica() {
        let mut model = Model::with_brokers(&[1, 2, 3]);
        let topic = NewTopic {
            assignments: vec![(0, vec![1, 2]), (1, vec![3, 1]), (2, vec![2, 3])],
            ..NewTopic::with_defaults("t")
        };
        model
            .run(|context| topics::create(context, &[topic], false, &PartitionQuota::NONE))
            .remove(0)
            .unwrap();
        let fenced = BrokerHeartbeatCommand {
            broker_id: 3,
            broker_epoch: model.image.brokers[&3].epoch,
            metadata_offset: 0,
            want_fence: true,
            want_shut_down: false,
            offline_log_dirs: Vec::new(),
            cordoned_log_dirs: None,
        };
        model.run(|context| brokers::heartbeat(context, &fenced)).unwrap();
        let local = ReplicaKey { id: 3, directory_id: Uuid::from_u128(5) };
        let mut report = RecoveryReport::default();
        let image = without_other_nodes(&model.image, local, &mut report).unwrap();
        assert_eq!(image.brokers.keys().copied().collect::<Vec<_>>(), [3]);
        let before = model.image.topics.get("t").unwrap();
        for (number, partition) in image.topics.get("t").unwrap().partitions() {
            assert!(
                is_only_replica(partition, local) && partition.directories == [local.directory_id],
                "{partition:?}"
            );
            assert!(partition.leader_epoch > before.partition(number).unwrap().leader_epoch);
        }
        assert!(image.next_producer_id > model.image.next_producer_id);
        assert_eq!((report.others.as_slice(), report.in_sync), (&[1, 2][..], 0));
        assert_eq!(
            (report.behind, report.empty),
            (vec!["t-1".to_owned(), "t-2".to_owned()], vec!["t-0".to_owned()])
        );
        assert_eq!(
            without_other_nodes(&image, local, &mut RecoveryReport::default()).unwrap().topics,
            image.topics,
            "a second run changes nothing"
        );
    }

    #[test]
    fn the_cordon_and_the_settings_of_other_brokers_are_removed() {
        let mut image = Model::with_brokers(&[1, 2]).image;
        let resources = [ConfigResource::cluster(), ConfigResource::broker(1), ConfigResource::broker(2)];
        for resource in &resources {
            image.apply(&setting(resource, "log.retention.ms", Some("5"))).unwrap();
        }
        image.apply(&setting(&resources[1], CORDON, Some("*"))).unwrap();
        let local = ReplicaKey { id: 1, directory_id: Uuid::from_u128(5) };
        let broker = Arc::make_mut(image.brokers.get_mut(&1).unwrap());
        broker.log_dirs = vec![local.directory_id];
        broker.cordoned_log_dirs = Some(vec![local.directory_id]);
        assert!(broker.is_cordoned());
        let image = without_other_nodes(&image, local, &mut RecoveryReport::default()).unwrap();
        assert!(
            !image.brokers[&1].is_cordoned() && !image.config(&resources[1]).unwrap().contains_key(CORDON)
        );
        let has_retention = |one| image.config(&one).is_some_and(|set| set.contains_key("log.retention.ms"));
        assert_eq!(resources.map(has_retention), [true, true, false]);
    }

    #[test]
    fn long_lists_are_shortened() {
        let names: Vec<String> = (0..NAMED_MAX + 3).map(|number| number.to_string()).collect();
        assert!(ShortList(&names).to_string().ends_with("19 and 3 more"));
        assert_eq!(ShortList(&names[..2]).to_string(), "0, 1");
    }
}
