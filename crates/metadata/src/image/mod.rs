//! Metadata image: the state after the record at one offset.
//!
//! Images are immutable, so their users see a consistent state. Clones are cheap, as their maps share equal parts:
//! the controller works on a clone with uncommitted records, while everything else reads the committed one.

mod delta;
mod nodes;
mod quotas;
mod security;
mod topics;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use uuid::Uuid;

use klamm_base::types::{NodeId, Offset, ProducerId, is_internal_topic};
use klamm_records::features::{KRAFT_VERSION, METADATA_VERSION};
use klamm_records::metadata_record::{ConfigRecord, FeatureLevelRecord, Record};

pub use delta::MetadataDelta;
pub use klamm_records::features::FeatureRange;
pub use nodes::{AdvertisedEndpoint, BrokerImage, ControllerImage, LOST, MIGRATING, UNASSIGNED};
pub use quotas::{ClientQuotaEntity, ClientQuotasImage, record_entity};
pub use security::{DelegationTokenImage, ScramCredentialImage, SecurityImage};
pub use topics::{NO_LEADER, PartitionImage, TopicImage, TopicsImage};

/// Error of a record that contradicts the image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// A topic with this name or id exists already.
    #[error("topic {name} ({id}) already exists")]
    TopicTwice {
        /// Name of the topic.
        name: String,
        /// Id of the topic.
        id: Uuid,
    },
    /// No topic has this id.
    #[error("no topic has the id {0}")]
    NoTopic(Uuid),
    /// The topic does not have the partition.
    #[error("topic {topic_id} has no partition {partition}")]
    NoPartition {
        /// Id of the topic.
        topic_id: Uuid,
        /// Number of the partition.
        partition: i32,
    },
    /// The broker is not registered with this epoch.
    #[error("broker {id} is not registered with epoch {epoch}")]
    NoBroker {
        /// Id of the broker.
        id: NodeId,
        /// Broker epoch in the record.
        epoch: i64,
    },
}

/// Type of a resource with a configuration (`ConfigResource.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ResourceType {
    /// Topic.
    Topic,
    /// Broker, or all brokers if the name is empty.
    Broker,
    /// Log levels of a broker.
    BrokerLogger,
    /// Subscription to client metrics.
    ClientMetrics,
    /// Group.
    Group,
}

impl ResourceType {
    /// Number in requests and records.
    pub fn id(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Broker => 4,
            Self::BrokerLogger => 8,
            Self::ClientMetrics => 16,
            Self::Group => 32,
        }
    }

    /// Type with this number.
    pub fn from_id(id: i8) -> Option<Self> {
        let all = [Self::Topic, Self::Broker, Self::BrokerLogger, Self::ClientMetrics, Self::Group];
        all.into_iter().find(|kind| kind.id() == id)
    }
}

/// Resource with a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ConfigResource {
    /// Type of the resource.
    pub kind: ResourceType,
    /// Name of the resource.
    pub name: Arc<str>,
}

impl ConfigResource {
    /// Creates a resource.
    pub fn new(kind: ResourceType, name: impl Into<Arc<str>>) -> Self {
        Self { kind, name: name.into() }
    }

    /// Configuration of a topic.
    pub fn topic(name: impl Into<Arc<str>>) -> Self {
        Self::new(ResourceType::Topic, name)
    }

    /// Configuration of a group.
    pub fn group(name: impl Into<Arc<str>>) -> Self {
        Self::new(ResourceType::Group, name)
    }

    /// Configuration of one broker.
    pub fn broker(id: NodeId) -> Self {
        Self::new(ResourceType::Broker, id.to_string())
    }

    /// Configuration of all brokers.
    pub fn cluster() -> Self {
        Self::new(ResourceType::Broker, "")
    }
}

impl fmt::Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} '{}'", self.kind, self.name)
    }
}

pub(crate) fn enables_tiering(values: &ConfigValues) -> bool {
    values.get("remote.storage.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// False for the topics that a broker has to read without tiered storage.
pub fn may_be_tiered(topic: &str) -> bool {
    !is_internal_topic(topic) && ![klamm_log::REMOTE_METADATA_TOPIC, "_schemas"].contains(&topic)
}

/// Configuration values that are set for a resource.
pub type ConfigValues = BTreeMap<String, String>;

/// State of the cluster's metadata after one record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataImage {
    /// Offset of the last applied record; -1 before the first one.
    pub offset: Offset,
    /// Leader epoch of that record.
    pub epoch: i32,
    /// Topics.
    pub topics: TopicsImage,
    /// Registered brokers.
    pub brokers: OrdMap<NodeId, Arc<BrokerImage>>,
    /// Registered controllers.
    pub controllers: OrdMap<NodeId, Arc<ControllerImage>>,
    /// Lowest producer id that was never allocated.
    pub next_producer_id: ProducerId,
    /// Client quotas.
    pub quotas: ClientQuotasImage,
    /// Records that klamm only stores.
    pub security: SecurityImage,
    features: OrdMap<Arc<str>, i16>,
    configs: OrdMap<ConfigResource, Arc<ConfigValues>>,
}

impl MetadataImage {
    /// Image before the first record.
    pub fn empty() -> Self {
        Self { offset: -1, ..Self::default() }
    }

    /// Finalised `metadata.version`; `None` before the cluster is created.
    pub fn metadata_version(&self) -> Option<i16> {
        self.features.get(METADATA_VERSION).copied()
    }

    /// Finalised level of a feature; 0 if there is none.
    pub fn feature(&self, name: &str) -> i16 {
        self.features.get(name).copied().unwrap_or(0)
    }

    /// Finalised features with `metadata.version`, sorted by name.
    pub fn features(&self) -> impl Iterator<Item = (&str, i16)> {
        self.features.iter().map(|(name, level)| (&**name, *level))
    }

    /// Values that are set for a resource; `None` if there are none.
    pub fn config(&self, resource: &ConfigResource) -> Option<&Arc<ConfigValues>> {
        self.configs.get(resource)
    }

    /// True if a topic has `remote.storage.enable`, for which brokers have no default.
    pub fn is_tiered(&self, topic: &str) -> bool {
        let values = self.config(&ConfigResource::topic(topic));
        may_be_tiered(topic) && values.is_some_and(|values| enables_tiering(values))
    }

    /// Time of the newest complete backup, if there is one.
    pub fn last_backup_ms(&self) -> Option<i64> {
        self.config(&ConfigResource::cluster())?.get(klamm_config::dynamic::LAST_BACKUP)?.parse().ok()
    }

    /// Time at which a backup was first attempted.
    pub fn first_backup_attempt_ms(&self) -> Option<i64> {
        self.config(&ConfigResource::cluster())?
            .get(klamm_config::dynamic::FIRST_BACKUP_ATTEMPT)?
            .parse()
            .ok()
    }

    /// True if `klamm backup` has ever run.
    pub fn has_backups(&self) -> bool {
        self.last_backup_ms().or(self.first_backup_attempt_ms()).is_some()
    }

    /// Resources with values.
    pub fn configs(&self) -> impl Iterator<Item = (&ConfigResource, &Arc<ConfigValues>)> {
        self.configs.iter()
    }

    /// Broker, if it can lead partitions.
    pub fn active_broker(&self, id: NodeId) -> Option<&Arc<BrokerImage>> {
        self.brokers.get(&id).filter(|broker| broker.is_active())
    }

    /// True if the broker can lead the partition: it is active, and the directory of its replica is online.
    pub fn can_lead(&self, partition: &PartitionImage, id: NodeId) -> bool {
        let directory = partition.directory(id).unwrap_or_default();
        self.active_broker(id).is_some_and(|broker| broker.has_online_directory(directory))
    }

    /// True unless the log of a replica is gone: its broker is unregistered, or has registered with another disk.
    pub fn may_have_log(&self, partition: &PartitionImage, id: NodeId) -> bool {
        let Some(directory) = partition.directory(id) else { return false };
        let Some(broker) = self.brokers.get(&id) else { return false };
        directory == LOST || broker.has_online_directory(directory)
    }

    /// Applies the next record.
    ///
    /// # Errors
    /// Returns an error if the record contradicts the image: the log is damaged, or belongs to another image.
    pub fn apply(&mut self, record: &Record) -> Result<(), ImageError> {
        match record {
            Record::RegisterBroker(record) => {
                self.brokers.insert(record.broker_id, Arc::new(BrokerImage::new(record)));
            }
            Record::UnregisterBroker(record) => {
                self.broker_mut(record.broker_id, record.broker_epoch)?;
                self.brokers.remove(&record.broker_id);
            }
            Record::BrokerRegistrationChange(record) => {
                self.broker_mut(record.broker_id, record.broker_epoch)?.change(record);
            }
            Record::FenceBroker(record) => self.broker_mut(record.id, record.epoch)?.fenced = true,
            Record::UnfenceBroker(record) => self.broker_mut(record.id, record.epoch)?.fenced = false,
            Record::RegisterController(record) => {
                self.controllers.insert(record.controller_id, Arc::new(ControllerImage::new(record)));
            }
            Record::UnregisterController(record) => {
                self.controllers.remove(&record.controller_id);
            }
            Record::Topic(record) => self.topics.add(&record.name, record.topic_id)?,
            Record::Partition(record) => self.topics.add_partition(record)?,
            Record::PartitionChange(record) => self.topics.change_partition(record)?,
            Record::RemoveTopic(record) => {
                let name = self.topics.remove(record.topic_id)?;
                self.configs.remove(&ConfigResource::topic(name));
            }
            Record::ClearElr(record) => self.topics.clear_elr(&record.topic_name),
            Record::Config(record) => self.apply_config(record),
            Record::FeatureLevel(record) => self.apply_feature(record),
            Record::ProducerIds(record) => self.next_producer_id = record.next_producer_id,
            Record::ClientQuota(record) => self.quotas.apply(record),
            Record::AccessControlEntry(record) => self.security.add_acl(record),
            Record::RemoveAccessControlEntry(record) => self.security.remove_acl(record.id),
            Record::UserScramCredential(record) => self.security.set_credential(record),
            Record::RemoveUserScramCredential(record) => {
                self.security.remove_credential(record.mechanism, &record.name);
            }
            Record::DelegationToken(record) => self.security.set_token(record),
            Record::RemoveDelegationToken(record) => self.security.remove_token(&record.token_id),
            Record::NoOp(_)
            | Record::ZkMigrationState(_)
            | Record::BeginTransaction(_)
            | Record::EndTransaction(_)
            | Record::AbortTransaction(_) => {}
        }
        Ok(())
    }

    fn broker_mut(&mut self, id: NodeId, epoch: i64) -> Result<&mut BrokerImage, ImageError> {
        match self.brokers.get_mut(&id) {
            Some(broker) if broker.epoch == epoch => Ok(Arc::make_mut(broker)),
            Some(_) | None => Err(ImageError::NoBroker { id, epoch }),
        }
    }

    fn apply_config(&mut self, record: &ConfigRecord) {
        // Later versions of Kafka may have more resource types.
        let Some(kind) = ResourceType::from_id(record.resource_type) else { return };
        let resource = ConfigResource::new(kind, record.resource_name.as_str());
        let values = Arc::make_mut(self.configs.entry(resource.clone()).or_default());
        match &record.value {
            Some(value) => values.insert(record.name.clone(), value.clone()),
            None => values.remove(&record.name),
        };
        if values.is_empty() {
            self.configs.remove(&resource);
        }
    }

    fn apply_feature(&mut self, record: &FeatureLevelRecord) {
        // `kraft.version` is a control record, but some logs have feature records for it (KAFKA-18979).
        if record.name == KRAFT_VERSION {
            return;
        }
        if record.feature_level == 0 {
            self.features.remove(record.name.as_str());
        } else {
            self.features.insert(record.name.as_str().into(), record.feature_level);
        }
    }
}

#[cfg(test)]
mod tests;
