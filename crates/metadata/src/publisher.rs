//! Applies metadata images to the logs of this broker.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use uuid::Uuid;

use super::image::{
    ConfigResource, MetadataDelta, MetadataImage, PartitionImage, ResourceType, TopicImage, may_be_tiered,
};
use super::own_epoch::OwnEpoch;
use super::recover::ShortList;
use super::rollback::RollbackCheck;
use klamm_base::error::StorageError;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, NodeId};
use klamm_config::dynamic::{is_restored, is_state};
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_log::{CleanerSettings, FollowerAssignment, LeaderAssignment, LogManager, Partition, WriteBatch};
use klamm_storage::Durability;

/// Listener for published images, in their order, after they were applied to the logs. It runs on the task that
/// follows the metadata log, and must not block.
pub trait ImageListener: Send + Sync {
    /// Handles the change from `old` to `new`; `delta` lists what changed.
    fn on_image(&self, old: &MetadataImage, new: &Arc<MetadataImage>, delta: &MetadataDelta);
}

/// Listener for role changes of this node's replicas, before clients see the image. Its calls may block on the disk.
pub trait ReplicaListener: Send + Sync {
    /// Called first for each image, with the epoch that this process has in it.
    fn set_own_epoch(&self, _epoch: Option<OwnEpoch>) {}

    /// Called before the partitions of these topics get new leaders. After the return, no record of a former leader
    /// is appended to them.
    fn before_role_change(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>, config: &BrokerConfig);

    /// Called after the partitions have their new roles.
    fn after_role_change(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>);
}

/// Applies images to the logs of one broker. Its calls block on the store.
#[derive(Clone)]
pub(crate) struct LogPublisher {
    pub node_id: NodeId,
    /// Random id of this process, with which it registers as a broker.
    pub incarnation_id: Uuid,
    pub logs: Arc<LogManager>,
    /// Fetchers of this broker's followers; `None` if the node is only a controller.
    pub replicas: Option<Arc<dyn ReplicaListener>>,
    /// The pending check for a rollback. The only voter has none, as its metadata is as old as its replicas.
    pub rollback: Arc<Mutex<Option<RollbackCheck>>>,
    /// True once the logs were checked against an image with the registration of this process.
    pub has_registered: Arc<AtomicBool>,
}

impl LogPublisher {
    /// Brings all logs in line with the image, for example after a crash.
    pub fn reconcile(&self, image: &MetadataImage, config: &BrokerConfig) -> Result<(), StorageError> {
        self.configure_logs(config);
        let mut all_topics: BTreeSet<Uuid> = self.logs.all().iter().map(|log| log.topic_id()).collect();
        all_topics.remove(&CLUSTER_METADATA_TOPIC_ID);

        let image_topics: BTreeSet<Uuid> = image.topics.iter().map(|topic| topic.id).collect();
        self.assign_all(image, &image_topics, config)?;

        let configs = TopicConfigResolver::new(image, config);
        for topic in image.topics.iter() {
            self.logs.set_config(topic.id, configs.of(&topic.name));
        }

        all_topics.extend(image_topics);
        self.retire_unassigned(image, &all_topics)
    }

    fn configure_logs(&self, config: &BrokerConfig) {
        self.logs.set_cleaner_settings(CleanerSettings::from(config));
        self.logs.set_producer_id_expiration(config.producer_id_expiration_ms.into());
        self.logs.set_held_topics(config.held_topics().map(str::to_owned).collect());
        self.logs.set_preserve_ms(config.klamm_log_preserve_ms);
    }

    /// Applies changes that must precede the publication: creates logs, and assigns their roles.
    pub fn prepare(
        &self,
        new: &MetadataImage,
        delta: &MetadataDelta,
        config: &BrokerConfig,
    ) -> Result<(), StorageError> {
        self.assign_all(new, delta.topics(), config)
    }

    /// True if the image contains the registration of this process, or the node is only a controller. Roles of a
    /// former process do not apply, as this one's log may lack records: before its registration, the broker neither
    /// leads nor follows.
    pub fn is_registered(&self, image: &MetadataImage) -> bool {
        self.replicas.is_none() || self.own_epoch(image).is_some()
    }

    fn own_epoch(&self, image: &MetadataImage) -> Option<OwnEpoch> {
        OwnEpoch::in_image(image, self.node_id, self.incarnation_id)
    }

    /// Assigns the roles of all replicas of these topics.
    fn assign_all(
        &self,
        image: &MetadataImage,
        topics: &BTreeSet<Uuid>,
        config: &BrokerConfig,
    ) -> Result<(), StorageError> {
        if let Some(replicas) = &self.replicas {
            replicas.set_own_epoch(self.own_epoch(image));
            replicas.before_role_change(image, topics, config);
        }

        let configs = TopicConfigResolver::new(image, config);
        self.check_stored_logs(image, &configs);

        let is_registered = self.is_registered(image);
        for topic in topics.iter().filter_map(|id| image.topics.by_id(*id)) {
            self.create_missing(topic, &configs)?;
            for (number, partition) in self.own_partitions(topic) {
                let Some(log) = self.logs.get(topic.id, number) else { continue };
                log.set_fully_replicated(
                    is_registered && partition.replicas.iter().all(|id| partition.isr.contains(id)),
                );
                if is_registered {
                    self.assign_role(&log, partition);
                } else {
                    log.offline();
                }
            }
        }

        if is_registered && let Some(replicas) = &self.replicas {
            replicas.after_role_change(image, topics);
        }
        Ok(())
    }

    /// Marks the logs from before this start as stale if they are former replicas, or if the directory was rolled back. Each
    /// of these checks runs once.
    fn check_stored_logs(&self, image: &MetadataImage, configs: &TopicConfigResolver<'_>) {
        // Not before the registration, which a directory that was replaced does not get.
        if self.own_epoch(image).is_some() && !self.has_registered.load(Ordering::Relaxed) {
            let store = self.logs.store();
            let mut directories = vec![store.properties().directory_id];
            directories.extend(super::imported::directories(store));
            self.mark_stale(image, configs, |log, partition| {
                self.is_former_replica(log, partition, &directories)
            });
            self.has_registered.store(true, Ordering::Relaxed);
        }

        if let Some(rollback) = self.rollback.lock().take() {
            rollback.check(self, image, configs);
        }
    }

    /// True for a log from before this broker's start that was not the replica all along: it has been reassigned away and
    /// back, or the replica was on another disk than these `directories`.
    fn is_former_replica(&self, log: &Partition, partition: &PartitionImage, directories: &[Uuid]) -> bool {
        let is_added_again =
            partition.adding_replicas.contains(&self.node_id) && log.leader_epoch() < partition.leader_epoch;
        !partition.isr.contains(&self.node_id)
            && (is_added_again || partition.is_outside(self.node_id, directories))
    }

    /// Marks the compacted ones of some logs as stale, as no tombstone has waited for them. They stay until a leader has
    /// served their replacement. Returns false if the marks are not durable yet.
    pub(crate) fn mark_stale(
        &self,
        image: &MetadataImage,
        configs: &TopicConfigResolver<'_>,
        applies: impl Fn(&Partition, &PartitionImage) -> bool,
    ) -> bool {
        let mut names = Vec::new();
        for topic in image.topics.iter() {
            for log in self.logs.stored_logs(topic.id).iter().filter(|log| log.offsets().log_end > 0) {
                let Some(partition) = topic.partition(log.index()) else { continue };
                let is_replicated_here =
                    partition.replicas.len() > 1 && partition.replicas.contains(&self.node_id);
                if is_replicated_here && applies(log, partition) && configs.of(&topic.name).compacts() {
                    log.set_stale(true);
                    names.push(log.name().to_owned());
                }
            }
        }
        if names.is_empty() {
            return true;
        }

        let effect = "they are copied again before they rejoin the ISR";
        tracing::warn!(partitions = %ShortList(&names), effect, "replicas may have missed tombstones");
        self.logs.store().commit_blocking(WriteBatch::new(), Durability::Disk).is_ok()
    }

    /// Deletes the logs that have moved away, and sets those aside that the image merely lacks.
    fn retire_unassigned(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>) -> Result<(), StorageError> {
        for id in topics {
            let topic = image.topics.by_id(*id);
            let mut moved = Vec::new();
            let mut strays = Vec::new();
            for log in self.logs.stored_logs(*id) {
                match topic.and_then(|topic| topic.partition(log.index())) {
                    Some(partition) if partition.replicas.contains(&self.node_id) => {}
                    // The removal of a replica starts a leader epoch. An assignment that is older than the log has no later one.
                    Some(partition) if partition.leader_epoch > log.leader_epoch() => moved.push(log.index()),
                    Some(_) | None => strays.push(log.index()),
                }
            }

            self.logs.delete_partitions(*id, &moved)?;
            self.logs.set_aside(*id, &strays)?;
        }
        Ok(())
    }

    /// Deletes the logs of deleted topics. It continues after an error, as no later image has the evidence.
    pub fn delete_removed(&self, delta: &MetadataDelta) -> Result<(), StorageError> {
        let mut first_error = None;
        for id in delta.removed() {
            if let Err(error) = self.logs.delete_topic(*id) {
                first_error.get_or_insert(error);
            }
        }
        first_error.map_or(Ok(()), Err)
    }

    /// Applies changes that follow the publication: configurations, and the deletion of logs.
    pub fn finish(
        &self,
        new: &MetadataImage,
        delta: &MetadataDelta,
        config: &BrokerConfig,
    ) -> Result<(), StorageError> {
        let configs = TopicConfigResolver::new(new, config);
        if delta.broker_config() {
            self.configure_logs(config);
            // Topics without a value of their own use the broker's.
            for topic in new.topics.iter() {
                self.logs.set_config(topic.id, configs.of(&topic.name));
            }
        } else {
            let topics = delta.configs().filter(|resource| resource.kind == ResourceType::Topic);
            for topic in topics.filter_map(|resource| new.topics.get(&resource.name)) {
                self.logs.set_config(topic.id, configs.of(&topic.name));
            }
        }

        self.delete_removed(delta)?;
        self.retire_unassigned(new, delta.topics())
    }

    /// Creates the logs of this broker's replicas that do not exist yet.
    fn create_missing(
        &self,
        topic: &TopicImage,
        configs: &TopicConfigResolver<'_>,
    ) -> Result<(), StorageError> {
        let own = self.own_partitions(topic).map(|(number, _)| number);
        let missing: Vec<i32> = own.filter(|number| self.logs.get(topic.id, *number).is_none()).collect();
        if !missing.is_empty() {
            self.logs.create_many(&topic.name, topic.id, &missing, configs.of(&topic.name))?;
        }
        Ok(())
    }

    /// Partitions with a replica on this broker.
    fn own_partitions<'a>(&self, topic: &'a TopicImage) -> impl Iterator<Item = (i32, &'a PartitionImage)> {
        let node_id = self.node_id;
        topic.partitions().filter(move |(_, partition)| partition.replicas.contains(&node_id))
    }

    /// Assigns the role of a replica.
    fn assign_role(&self, log: &Partition, partition: &PartitionImage) {
        let PartitionImage { leader, leader_epoch, partition_epoch, .. } = *partition;
        if partition.awaits_recovery(self.node_id) {
            log.await_recovery(leader_epoch, partition_epoch, &partition.replicas);
        } else if leader == self.node_id {
            log.lead(LeaderAssignment {
                node_id: self.node_id,
                leader_epoch,
                partition_epoch,
                replicas: partition.replicas.clone(),
                isr: partition.isr.clone(),
                adding: partition.adding_replicas.clone(),
                offline: partition.lost().collect(),
            });
        } else {
            let leader = (leader >= 0).then_some(leader);
            log.follow(FollowerAssignment { leader, leader_epoch, partition_epoch });
        }
    }
}

/// Configurations of topics. Those without values of their own share one, as to make it costs more than all else about a topic.
pub(crate) struct TopicConfigResolver<'a> {
    image: &'a MetadataImage,
    config: &'a BrokerConfig,
    plain: OnceCell<Arc<TopicConfig>>,
}

impl<'a> TopicConfigResolver<'a> {
    pub fn new(image: &'a MetadataImage, config: &'a BrokerConfig) -> Self {
        Self { image, config, plain: OnceCell::new() }
    }

    /// Configuration of a topic, which need not exist.
    pub fn of(&self, topic: &str) -> Arc<TopicConfig> {
        match self.image.config(&ConfigResource::topic(topic)) {
            Some(overrides) => {
                let mut config = TopicConfig::resolve(overrides, self.config);
                // A controller of Apache Kafka accepts the key for any topic.
                config.remote_storage_enable &= may_be_tiered(topic);
                Arc::new(config)
            }
            None => Arc::clone(
                self.plain.get_or_init(|| Arc::new(TopicConfig::resolve(&BTreeMap::new(), self.config))),
            ),
        }
    }
}

/// Configuration of a broker: its own dynamic values, then the cluster's, then the static ones. A restored default comes last.
pub(crate) fn broker_config(image: &MetadataImage, fixed: &BrokerConfig, node_id: NodeId) -> BrokerConfig {
    let cluster_values = dynamic_values(image, &ConfigResource::cluster(), fixed);
    let own_values = dynamic_values(image, &ConfigResource::broker(node_id), fixed);
    let (config, errors) = fixed.with_stored(&cluster_values, &own_values);
    for error in errors {
        tracing::warn!(%error, "invalid stored configuration ignored");
    }
    config
}

/// Returns the stored values of a resource, without internal state, and without restored defaults that `fixed` overrides.
fn dynamic_values(
    image: &MetadataImage,
    resource: &ConfigResource,
    fixed: &BrokerConfig,
) -> BTreeMap<String, String> {
    let Some(stored) = image.config(resource) else { return BTreeMap::new() };

    let mut values = BTreeMap::new();
    for (name, value) in stored.iter() {
        let is_hidden = is_state(name) || (is_restored(stored, name) && fixed.has_static_default(name));
        if !is_hidden {
            values.insert(name.clone(), value.clone());
        }
    }
    values
}
