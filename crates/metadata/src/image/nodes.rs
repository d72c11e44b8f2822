//! Registrations of brokers and controllers.

use std::sync::Arc;

use uuid::Uuid;

use klamm_base::types::NodeId;
use klamm_records::features::FeatureRange;
use klamm_records::metadata_record::{
    BrokerRegistrationChangeRecord, RecordEndpoint, RecordFeature, RegisterBrokerRecord,
    RegisterControllerRecord,
};

/// Directory of a replica that was created before directory ids existed (`DirectoryId.MIGRATING`).
pub const MIGRATING: Uuid = Uuid::nil();
/// Directory of a replica whose broker has not chosen one yet (`DirectoryId.UNASSIGNED`).
pub const UNASSIGNED: Uuid = Uuid::from_u128(1);
/// Directory of a replica that its broker has lost (`DirectoryId.LOST`).
pub const LOST: Uuid = Uuid::from_u128(2);

/// Advertised listener of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvertisedEndpoint {
    /// Name of the listener.
    pub listener: Arc<str>,
    /// Host name or IP address.
    pub host: Arc<str>,
    /// TCP port.
    pub port: u16,
    /// 0 for PLAINTEXT, 1 for SSL, 2 for SASL_PLAINTEXT, 3 for SASL_SSL.
    pub security_protocol: i16,
}

impl From<&RecordEndpoint> for AdvertisedEndpoint {
    fn from(record: &RecordEndpoint) -> Self {
        Self {
            listener: record.name.as_str().into(),
            host: record.host.as_str().into(),
            port: record.port,
            security_protocol: record.security_protocol,
        }
    }
}

impl From<&AdvertisedEndpoint> for RecordEndpoint {
    fn from(endpoint: &AdvertisedEndpoint) -> Self {
        Self {
            name: endpoint.listener.to_string(),
            host: endpoint.host.to_string(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
            ..Self::default()
        }
    }
}

/// Registered broker (Kafka's `BrokerRegistration`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerImage {
    /// `node.id` of the broker.
    pub id: NodeId,
    /// Broker epoch, which fences former processes of the broker.
    pub epoch: i64,
    /// Random id of the process.
    pub incarnation_id: Uuid,
    /// Advertised listeners.
    pub endpoints: Vec<AdvertisedEndpoint>,
    /// Supported feature levels.
    pub features: Vec<FeatureRange>,
    /// `broker.rack`.
    pub rack: Option<Arc<str>>,
    /// True if the broker is fenced: it leads no partition, and clients do not see it.
    pub fenced: bool,
    /// True during a controlled shutdown, in which the broker loses its leaderships.
    pub in_controlled_shutdown: bool,
    /// Ids of the data directories.
    pub log_dirs: Vec<Uuid>,
    /// Ids of the directories that get no new partitions; `None` until the broker has reported them.
    pub cordoned_log_dirs: Option<Vec<Uuid>>,
}

impl BrokerImage {
    pub(super) fn new(record: &RegisterBrokerRecord) -> Self {
        Self {
            id: record.broker_id,
            epoch: record.broker_epoch,
            incarnation_id: record.incarnation_id,
            endpoints: record.end_points.iter().map(AdvertisedEndpoint::from).collect(),
            features: record.features.iter().map(FeatureRange::from).collect(),
            rack: record.rack.as_deref().map(Arc::from),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            log_dirs: record.log_dirs.clone(),
            cordoned_log_dirs: record.cordoned_log_dirs.clone(),
        }
    }

    /// Converts the registration to its record.
    pub fn to_record(&self) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            broker_id: self.id,
            incarnation_id: self.incarnation_id,
            broker_epoch: self.epoch,
            end_points: self.endpoints.iter().map(RecordEndpoint::from).collect(),
            features: self.features.iter().map(RecordFeature::from).collect(),
            rack: self.rack.as_deref().map(str::to_owned),
            fenced: self.fenced,
            in_controlled_shutdown: self.in_controlled_shutdown,
            log_dirs: self.log_dirs.clone(),
            cordoned_log_dirs: self.cordoned_log_dirs.clone(),
            ..RegisterBrokerRecord::default()
        }
    }

    pub(super) fn change(&mut self, record: &BrokerRegistrationChangeRecord) {
        match record.fenced {
            1 => self.fenced = true,
            -1 => self.fenced = false,
            _ => {}
        }
        if record.in_controlled_shutdown == 1 {
            self.in_controlled_shutdown = true;
        }
        if !record.log_dirs.is_empty() {
            self.log_dirs.clone_from(&record.log_dirs);
        }
        if record.cordoned_log_dirs.is_some() {
            self.cordoned_log_dirs.clone_from(&record.cordoned_log_dirs);
        }
    }

    /// True if the broker can lead partitions.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// True if the broker has registered directories, and none of these.
    pub fn has_other_disk(&self, directories: &[Uuid]) -> bool {
        !self.log_dirs.is_empty() && !self.log_dirs.iter().any(|directory| directories.contains(directory))
    }

    /// Advertised address of a listener.
    pub fn endpoint(&self, listener: &str) -> Option<&AdvertisedEndpoint> {
        self.endpoints.iter().find(|endpoint| &*endpoint.listener == listener)
    }

    /// Directory for new replicas, if the broker has only one (`ClusterControlManager.defaultDir`).
    pub fn default_directory(&self) -> Uuid {
        match self.log_dirs.as_slice() {
            [] => MIGRATING,
            [only] => *only,
            _ => UNASSIGNED,
        }
    }

    /// True if the directory is online. That is assumed if the directory is unknown, or if the broker has reported
    /// none (`DirectoryId.isOnline`).
    pub fn has_online_directory(&self, directory: Uuid) -> bool {
        match directory {
            MIGRATING | UNASSIGNED => true,
            LOST => false,
            other => self.log_dirs.is_empty() || self.log_dirs.contains(&other),
        }
    }

    /// True if the broker can get new replicas (`BrokerHeartbeatManager.usableBrokers`). A fenced broker can, also
    /// after its controlled shutdown, and replicates them when it is back. A broker that is shutting down cannot,
    /// nor can one whose directories are all cordoned (KIP-1066).
    pub fn takes_replicas(&self) -> bool {
        (self.fenced || !self.in_controlled_shutdown) && !self.is_cordoned()
    }

    /// True if none of the directories takes new replicas.
    pub fn is_cordoned(&self) -> bool {
        let Some(cordoned) = &self.cordoned_log_dirs else { return false };
        !self.log_dirs.is_empty() && self.log_dirs.iter().all(|directory| cordoned.contains(directory))
    }
}

/// Registered controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerImage {
    /// `node.id` of the controller.
    pub id: NodeId,
    /// Random id of the process.
    pub incarnation_id: Uuid,
    /// Advertised listeners.
    pub endpoints: Vec<AdvertisedEndpoint>,
    /// Supported feature levels.
    pub features: Vec<FeatureRange>,
}

impl ControllerImage {
    pub(super) fn new(record: &RegisterControllerRecord) -> Self {
        Self {
            id: record.controller_id,
            incarnation_id: record.incarnation_id,
            endpoints: record.end_points.iter().map(AdvertisedEndpoint::from).collect(),
            features: record.features.iter().map(FeatureRange::from).collect(),
        }
    }

    /// Converts the registration to its record.
    pub fn to_record(&self) -> RegisterControllerRecord {
        RegisterControllerRecord {
            controller_id: self.id,
            incarnation_id: self.incarnation_id,
            end_points: self.endpoints.iter().map(RecordEndpoint::from).collect(),
            features: self.features.iter().map(RecordFeature::from).collect(),
            ..RegisterControllerRecord::default()
        }
    }
}
