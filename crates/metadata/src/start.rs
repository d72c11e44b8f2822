//! Start of a node: its registration, its part in the quorum, and the first records of a new active controller.

use bytes::Bytes;
use rand::rngs::StdRng;
use uuid::Uuid;

use super::active::ControllerTask;
use super::command::BrokerRegistrationCommand;
use super::controller::{
    ControllerSettings, ControllerSoftState, DecisionContext, brokers, credentials, features,
};
use super::follow::LeadershipStart;
use super::handle::MetadataOptions;
use super::image::{AdvertisedEndpoint, MetadataImage};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::platform::page_cache_id;
use klamm_base::types::Offset;
use klamm_config::cluster::{Controllers, InitialController};
use klamm_config::dynamic::MIN_ISR_OF_FILES;
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_quorum::{
    BATCH_BYTES_MAX, InitialVoters, RaftConfig, RaftTiming, ReplicaKey, VersionRange, Voter, VoterEndpoint,
    Voters, local_key,
};
use klamm_records::features::latest;
use klamm_records::metadata_record::{ConfigRecord, Record};
use klamm_storage::{Durability, Store, StoreKey, WriteBatch};

/// Registration data of this node.
#[derive(Clone, Debug)]
pub struct NodeRegistration {
    /// Random id of this process.
    pub incarnation_id: Uuid,
    /// Advertised listeners of the broker.
    pub endpoints: Vec<AdvertisedEndpoint>,
    pub controller_endpoints: Vec<AdvertisedEndpoint>,
}

/// Value that replaces the id of the run after a clean shutdown.
pub(crate) const CLEAN: &[u8] = b"clean";
/// In place of the id of a run, until the first start of a restored node.
const RESTORED: &[u8] = b"restored";

/// Decides whether a start is clean (KIP-966). That needs one of two proofs in the store: the marker of a graceful shutdown,
/// or the id of the present run. A run is one mount of the volume in one boot, within which the page cache keeps every
/// write, however processes end. The broker epoch of that time is stored with either.
#[derive(Clone, Debug)]
pub(crate) struct BootState {
    id: Bytes,
    /// Broker epoch of the last registration, if no write was lost since then.
    kept_epoch: Option<i64>,
    pub is_restored: bool,
}

impl BootState {
    /// Reads the state that the last process left.
    pub async fn open(store: &Store) -> Result<Self, StorageError> {
        let id = Bytes::from(page_cache_id(store.directory()));
        let mut state = Self { id, kept_epoch: None, is_restored: false };
        let Some(stored) = stored_state(store)? else { return Ok(state) };

        let is_clean = stored.id == CLEAN;
        state.is_restored = stored.id == RESTORED;
        if is_clean || stored.id == state.id {
            state.kept_epoch = Some(stored.broker_epoch);
        }

        if is_clean {
            // From here on, a power loss loses records again.
            write_state(store, &state.id, stored.broker_epoch, Durability::Disk).await?;
        }
        Ok(state)
    }

    /// True if no record was lost since the last process of this broker.
    pub(crate) fn kept_everything(&self) -> bool {
        self.kept_epoch.is_some()
    }

    /// Broker epoch of the last registration, if no record was lost since then; otherwise -1.
    pub fn previous_broker_epoch(&self) -> i64 {
        self.kept_epoch.unwrap_or(-1)
    }

    /// Stores this run with the present registration. By then the controller knows if records of the previous run were
    /// lost.
    pub async fn remember(&self, store: &Store, broker_epoch: i64) -> Result<(), StorageError> {
        write_state(store, &self.id, broker_epoch, Durability::Process).await
    }

    /// Stores that all records are on disk. Has to be the last write before the store is closed. `broker_epoch` is that
    /// of this process, if it was registered.
    pub async fn close(&self, store: &Store, broker_epoch: Option<i64>) -> Result<(), StorageError> {
        // Without this state, the controller does not know yet that records were lost.
        match stored_state(store)? {
            Some(stored) if stored.id == self.id => {
                write_state(store, CLEAN, broker_epoch.unwrap_or(stored.broker_epoch), Durability::Disk).await
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Marks a store as restored. It has lost records, even if the operating system has kept running.
pub fn mark_restored(ops: &mut WriteBatch) {
    ops.put(&StoreKey::BootId, [RESTORED, b" -1"].concat());
}

/// What the last process has stored about its run.
struct StoredBootState {
    /// Id of the run, or [`CLEAN`] or [`RESTORED`].
    id: Bytes,
    broker_epoch: i64,
}

fn stored_state(store: &Store) -> Result<Option<StoredBootState>, StorageError> {
    let Some(stored) = store.get(&StoreKey::BootId)? else { return Ok(None) };
    let (id, epoch_text) = stored.split_at(stored.iter().position(|b| *b == b' ').unwrap_or(stored.len()));
    let broker_epoch = std::str::from_utf8(epoch_text).ok().and_then(|text| text.trim().parse().ok());
    Ok(Some(StoredBootState { id: Bytes::copy_from_slice(id), broker_epoch: broker_epoch.unwrap_or(-1) }))
}

async fn write_state(
    store: &Store,
    id: &[u8],
    epoch: i64,
    durability: Durability,
) -> Result<(), StorageError> {
    let mut ops = WriteBatch::new();
    put_state(&mut ops, id, epoch);
    store.commit(ops, durability).await
}

pub(crate) fn put_state(ops: &mut WriteBatch, id: &[u8], epoch: i64) {
    ops.put(&StoreKey::BootId, [id, format!(" {epoch}").as_bytes()].concat());
}

/// Configuration of the metadata log: unlimited retention, and a sync after every append.
pub(crate) fn log_config() -> Result<TopicConfig, StorageError> {
    let fixed = [
        ("cleanup.policy", "delete".to_owned()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", "-1".to_owned()),
        ("flush.messages", "1".to_owned()),
        ("max.message.bytes", BATCH_BYTES_MAX.to_string()),
    ];
    let overrides = fixed.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    TopicConfig::try_resolve(&overrides, &BrokerConfig::default())
        .map_err(|error| StorageError::Damaged(error.to_string()))
}

/// Describes this node as a voter.
fn voter(options: &MetadataOptions) -> Voter {
    let endpoints = options.controller_endpoints.iter().map(|endpoint| VoterEndpoint {
        listener: endpoint.listener.to_string(),
        host: endpoint.host.to_string(),
        port: endpoint.port,
    });
    Voter {
        key: local_key(&options.store),
        endpoints: endpoints.collect(),
        kraft_versions: VersionRange::SUPPORTED,
    }
}

/// Converts a controller of `--initial-controllers`.
fn initial_voter(controller: &InitialController, listener: &str) -> Voter {
    let InitialController { address, directory_id } = controller;
    let endpoint =
        VoterEndpoint { listener: listener.to_owned(), host: address.host.clone(), port: address.port };
    Voter {
        key: ReplicaKey { id: address.id, directory_id: *directory_id },
        endpoints: vec![endpoint],
        kraft_versions: VersionRange::SUPPORTED,
    }
}

/// Configuration of this node in the quorum.
pub(crate) fn quorum_config(options: &MetadataOptions) -> RaftConfig {
    let config = &options.config;
    let local = voter(options);
    let listener = match local.endpoints.first() {
        Some(endpoint) => endpoint.listener.clone(),
        None => config.controller_listener_names.first().cloned().unwrap_or_default(),
    };

    let initial_voters = match &options.controllers {
        Controllers::Fixed(voters) => {
            let addresses = voters.iter().map(|voter| (voter.id, voter.host.clone(), voter.port));
            InitialVoters::Fixed(Voters::fixed(&listener, addresses))
        }
        Controllers::Formatted(controllers) => {
            let voters = controllers
                .iter()
                .map(|controller| (controller.address.id, initial_voter(controller, &listener)));
            InitialVoters::Formatted(Voters(voters.collect()))
        }
        Controllers::ThisNode => InitialVoters::Formatted(Voters::only(local.clone())),
        Controllers::Bootstrap(_) => InitialVoters::Unknown,
    };
    let bootstrap = match &options.controllers {
        Controllers::Fixed(_) => Vec::new(),
        Controllers::Formatted(_) | Controllers::ThisNode => config.quorum_bootstrap_servers(),
        Controllers::Bootstrap(servers) => servers.clone(),
    };

    let bytes = |configured: i32| usize::try_from(configured).unwrap_or_default();
    RaftConfig {
        local,
        can_vote: config.roles().controller,
        // A node calls `QuorumHandle::join` once it knows that no other running process has its id.
        auto_join: false,
        listener,
        bootstrap,
        initial_voters,
        founds_by_majority: config.may_found_cluster() == Some(true),
        timing: RaftTiming {
            election_timeout_ms: config.controller_quorum_election_timeout_ms.into(),
            fetch_timeout_ms: config.controller_quorum_fetch_timeout_ms.into(),
            election_backoff_max_ms: config.controller_quorum_election_backoff_max_ms.into(),
            request_timeout_ms: config.controller_quorum_request_timeout_ms.into(),
            retry_backoff_ms: config.controller_quorum_retry_backoff_ms.into(),
            fetch_bytes_max: bytes(config.controller_quorum_fetch_max_bytes),
            fetch_snapshot_bytes_max: bytes(config.controller_quorum_fetch_snapshot_max_bytes),
            ..RaftTiming::default()
        },
        seed: options.seed,
    }
}

/// Sequence of decisions that are written together.
struct ActivationRecords {
    image: MetadataImage,
    next_offset: Offset,
    records: Vec<Record>,
}

impl ActivationRecords {
    fn context<'a>(
        &'a self,
        settings: &'a ControllerSettings,
        random: &'a mut StdRng,
        soft: &'a mut ControllerSoftState,
        now_ms: i64,
    ) -> DecisionContext<'a> {
        DecisionContext { image: &self.image, next_offset: self.next_offset, settings, random, now_ms, soft }
    }

    /// Adds the records of a decision, so that the next decision sees their effect.
    fn add(&mut self, records: Vec<Record>) -> Result<(), ApiError> {
        for record in records {
            self.image
                .apply(&record)
                .map_err(|error| ApiError::with(ErrorCode::UnknownServerError, error.to_string()))?;
            self.records.push(record);
            self.next_offset += 1;
        }
        Ok(())
    }
}

/// Returns the first records of a new active controller: those of a new cluster, and the registration of this
/// controller if it is missing. If the node is the only voter, they include the registration of its broker, which
/// saves a second write.
pub fn activate(
    active: &mut ControllerTask,
    lead: &LeadershipStart,
    soft: &mut ControllerSoftState,
    broker: Option<&BrokerRegistrationCommand>,
) -> Result<Vec<Record>, ApiError> {
    let ControllerTask { settings, random, node, clock, store, .. } = active;
    let levels = store.properties().features.clone().unwrap_or_else(latest);
    let settings = &*settings;
    let now_ms = clock.monotonic_ms().get();
    let mut activation =
        ActivationRecords { image: lead.image.clone(), next_offset: lead.next_offset, records: Vec::new() };

    let min_isr = settings.config.min_isr_of_file();
    let missing = features::activate(&lead.image, lead.in_transaction, &levels, min_isr);
    // Logged, as the value now applies to the whole cluster without a request of an administrator.
    for record in &missing {
        if let Record::Config(ConfigRecord { name, value, .. }) = record
            && name != MIN_ISR_OF_FILES
        {
            tracing::info!(
                key = name,
                value,
                "stored a value from the configuration file as the cluster default"
            );
        }
    }
    activation.add(missing)?;

    if lead.image.metadata_version().is_none() {
        for text in &store.properties().users {
            let Ok(credential) = text.parse() else {
                tracing::error!("cannot read SCRAM credential in meta.properties, its user cannot log in");
                continue;
            };
            activation.add(vec![credentials::record(credential)])?;
        }
    }

    let registered = lead.image.controllers.get(&settings.node_id);
    if registered.is_none_or(|controller| controller.incarnation_id != node.incarnation_id) {
        let controller = brokers::register_controller(
            &activation.context(settings, random, soft, now_ms),
            settings.node_id,
            node.incarnation_id,
            &node.controller_endpoints,
            &settings.features,
        );
        // An old metadata.version has no records for controllers.
        activation.add(controller.records)?;
    }

    if let Some(registration) = broker {
        let id = registration.broker_id;
        let registered =
            brokers::register(&mut activation.context(settings, random, soft, now_ms), registration);
        activation.add(registered.records)?;
        let epoch = registered.reply?;
        let unfenced = brokers::unfence(&activation.context(settings, random, soft, now_ms), id, epoch);
        activation.add(unfenced.records)?;
        unfenced.reply?;
        soft.heartbeats.in_process(id, epoch);
    }
    Ok(activation.records)
}
