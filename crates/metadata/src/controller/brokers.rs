//! Registration of brokers and controllers, heartbeats, fencing and controlled shutdown.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::leaders::{self, BrokerEvent};
use super::partition_change::DIRECTORIES;
use super::{ControllerDecision, DecisionContext, elections};
use crate::command::{BrokerHeartbeatCommand, BrokerHeartbeatReply, BrokerRegistrationCommand};
use crate::image::{AdvertisedEndpoint, BrokerImage, MetadataImage};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::NodeId;
use klamm_records::features::{FeatureRange, METADATA_VERSION};
use klamm_records::metadata_record::{
    BrokerRegistrationChangeRecord, Record, RegisterBrokerRecord, RegisterControllerRecord,
    UnregisterBrokerRecord, UnregisterControllerRecord,
};

/// Highest reserved directory id (`DirectoryId.reserved`).
const RESERVED_DIRECTORY_MAX: u128 = 100;
/// First `metadata.version` with registrations of controllers (3.7-IV0).
const CONTROLLERS_REGISTER: i16 = 15;
/// First `metadata.version` in which registrations of controllers can be removed (4.4-IV2).
const CONTROLLERS_UNREGISTER: i16 = 33;
/// First `metadata.version` with cordoned directories (4.3-IV0).
pub const CORDONS: i16 = 30;

/// Registers a broker, which starts fenced. A new process loses the leaderships of the former one: its log may lack
/// records that others have seen, and the new leader epoch reveals that. If the only node has lost no record, it
/// keeps the leadership of partitions without other replicas, so that a restart writes no partition records. (Kafka
/// does not do that.) Returns the broker epoch.
pub fn register(
    context: &mut DecisionContext<'_>,
    registration: &BrokerRegistrationCommand,
) -> ControllerDecision<Result<i64, ApiError>> {
    if let Err(error) = check_registration(context, registration) {
        return ControllerDecision::reply(Err(error));
    }

    let id = registration.broker_id;
    let existing = context.image.brokers.get(&id);
    let same_process = existing.filter(|broker| broker.incarnation_id == registration.incarnation_id);

    let mut records = Vec::new();
    if same_process.is_none() {
        let has_all_records = registration.kept_everything
            || match existing {
                Some(broker) => broker.epoch == registration.previous_broker_epoch,
                None => is_restored(context, registration),
            };
        let event = if has_all_records { BrokerEvent::Failed(id) } else { BrokerEvent::LostRecords(id) };
        records = leaders::updates(context, event, |partition| {
            registration.kept_everything && partition.replicas == [id]
        });
    }

    // As in Kafka, this is the offset of the decision's first record, which may be another one than the
    // registration.
    let broker_epoch = same_process.map_or(context.next_offset, |broker| broker.epoch);
    let has_directories = metadata_version(context) >= DIRECTORIES;
    let record = RegisterBrokerRecord {
        broker_id: id,
        incarnation_id: registration.incarnation_id,
        broker_epoch,
        end_points: registration.endpoints.iter().map(Into::into).collect(),
        features: registration.features.iter().map(Into::into).collect(),
        rack: registration.rack.as_deref().map(str::to_owned),
        fenced: same_process.is_none_or(|broker| broker.fenced),
        in_controlled_shutdown: same_process.is_some_and(|broker| broker.in_controlled_shutdown),
        log_dirs: if has_directories { registration.log_dirs.clone() } else { Vec::new() },
        ..RegisterBrokerRecord::default()
    };

    let offset = context.offset_after(records.len());
    context.soft.heartbeats.registered(id, broker_epoch, offset);
    records.push(record.into());
    ControllerDecision { records, reply: Ok(broker_epoch) }
}

/// Only a restore makes an unregistered broker a leader. The directory that it wrote has accepted no record since, so it
/// has all that this cluster ever had.
fn is_restored(context: &DecisionContext<'_>, registration: &BrokerRegistrationCommand) -> bool {
    let id = registration.broker_id;
    context.image.topics.iter().flat_map(|topic| topic.partitions()).any(|(_, partition)| {
        partition.leader == id
            && partition.directory(id).is_some_and(|own| registration.log_dirs.contains(&own))
    })
}

fn metadata_version(context: &DecisionContext<'_>) -> i16 {
    context.image.metadata_version().unwrap_or_default()
}

/// Checks the cluster id, that no other process has the broker's id, its directories, and its features.
fn check_registration(
    context: &DecisionContext<'_>,
    registration: &BrokerRegistrationCommand,
) -> Result<(), ApiError> {
    let DecisionContext { image, settings, now_ms, soft, .. } = context;
    if *registration.cluster_id != *settings.cluster_id {
        let text = format!("the cluster id is {}, not {}", settings.cluster_id, registration.cluster_id);
        return Err(ApiError::with(ErrorCode::InconsistentClusterId, text));
    }

    if let Some(broker) = image.brokers.get(&registration.broker_id)
        && broker.incarnation_id != registration.incarnation_id
        && (soft.heartbeats.has_session(broker, *now_ms) || replaces_unfenced(context, broker, registration))
    {
        let text = format!(
            "another broker is registered with id {}; after a restart of the same broker, its old session expires soon",
            broker.id
        );
        return Err(ApiError::with(ErrorCode::DuplicateBrokerRegistration, text));
    }

    if metadata_version(context) >= DIRECTORIES {
        check_directories(context, registration)?;
    }
    check_features(context.image, &registration.features)
}

/// Checks that a broker with these ranges supports the cluster's level of every feature.
fn check_features(image: &MetadataImage, supported: &[FeatureRange]) -> Result<(), ApiError> {
    let range_of = |name: &str| supported.iter().find(|range| &*range.name == name);
    let unsupported = |name: &str, level: i16| {
        let text = format!("the cluster uses {name} {level}, which the broker does not support");
        Err(ApiError::with(ErrorCode::UnsupportedVersion, text))
    };

    if range_of(METADATA_VERSION).is_none() {
        let text = format!("the registration lacks the supported levels of {METADATA_VERSION}");
        return Err(ApiError::with(ErrorCode::InvalidRegistration, text));
    }

    for (name, level) in image.features() {
        let is_supported = range_of(name).map_or(level == 0, |range| range.contains(level));
        if !is_supported {
            return unsupported(name, level);
        }
    }
    // A feature that is not finalised has level 0.
    for range in supported {
        if image.feature(&range.name) == 0 && !range.contains(0) {
            return unsupported(&range.name, 0);
        }
    }
    Ok(())
}

/// True if the registration would replace an unfenced broker that has another directory.
///
/// The lock of a directory proves that its former process has ended. With another directory nothing does: the broker may
/// be about to reconnect, as after a change of the controller.
fn replaces_unfenced(
    context: &DecisionContext<'_>,
    broker: &BrokerImage,
    registration: &BrokerRegistrationCommand,
) -> bool {
    let active = context.image.controllers.get(&context.settings.node_id);
    let is_active_controller =
        active.is_some_and(|active| active.incarnation_id == registration.incarnation_id);
    !broker.fenced && broker.has_other_disk(&registration.log_dirs) && !is_active_controller
}

fn check_directories(
    context: &DecisionContext<'_>,
    registration: &BrokerRegistrationCommand,
) -> Result<(), ApiError> {
    let invalid = |text: String| Err(ApiError::with(ErrorCode::InvalidRegistration, text));
    let directories = &registration.log_dirs;
    if directories.is_empty() {
        return invalid("the registration contains no directory".to_owned());
    }

    for (index, directory) in directories.iter().enumerate() {
        if directory.as_u128() <= RESERVED_DIRECTORY_MAX {
            return invalid(format!("the directory id {directory} is reserved"));
        }
        if directories[..index].contains(directory) {
            return invalid(format!("the directory id {directory} is listed twice"));
        }

        let owner = context
            .image
            .brokers
            .values()
            .find(|broker| broker.log_dirs.contains(directory) && broker.id != registration.broker_id);
        if let Some(broker) = owner {
            return invalid(format!("the directory id {directory} belongs to broker {}", broker.id));
        }
    }
    Ok(())
}

/// Returns the broker if the request comes from its registered process.
///
/// # Errors
/// STALE_BROKER_EPOCH.
pub(super) fn check_epoch<'a>(
    context: &DecisionContext<'a>,
    id: NodeId,
    broker_epoch: i64,
) -> Result<&'a BrokerImage, ApiError> {
    match context.image.brokers.get(&id) {
        Some(broker) if broker.epoch == broker_epoch => Ok(broker),
        Some(broker) => {
            let text = format!("the epoch of broker {id} is {}, not {broker_epoch}", broker.epoch);
            Err(ApiError::with(ErrorCode::StaleBrokerEpoch, text))
        }
        None => Err(ApiError::with(ErrorCode::StaleBrokerEpoch, format!("broker {id} is not registered"))),
    }
}

/// Unfences a broker. It becomes the leader of partitions without one if it is in their ISR.
pub fn unfence(
    context: &DecisionContext<'_>,
    id: NodeId,
    broker_epoch: i64,
) -> ControllerDecision<Result<(), ApiError>> {
    if let Err(error) = check_epoch(context, id, broker_epoch) {
        return ControllerDecision::reply(Err(error));
    }
    ControllerDecision { records: unfence_records(context, id, broker_epoch), reply: Ok(()) }
}

fn unfence_records(context: &DecisionContext<'_>, broker_id: NodeId, broker_epoch: i64) -> Vec<Record> {
    let change = BrokerRegistrationChangeRecord { broker_id, broker_epoch, fenced: -1, ..Default::default() };
    let mut records = vec![change.into()];
    records.extend(leaders::updates(context, BrokerEvent::Returned(broker_id), |_| false));
    records
}

/// Handles the end of the connection with a broker's heartbeats; returns whether the broker has to be probed.
pub fn disconnected(
    context: &mut DecisionContext<'_>,
    id: NodeId,
    broker_epoch: i64,
) -> ControllerDecision<bool> {
    context.soft.heartbeats.disconnected(id, broker_epoch);
    let broker = context.image.brokers.get(&id).filter(|broker| broker.epoch == broker_epoch);
    ControllerDecision::reply(broker.is_some_and(|broker| !broker.fenced))
}

/// Fences a broker whose listener is closed, as its process has ended. That is sooner than the end of its session.
/// Does nothing if a heartbeat has arrived meanwhile.
pub fn listener_closed(
    context: &mut DecisionContext<'_>,
    id: NodeId,
    broker_epoch: i64,
) -> ControllerDecision<()> {
    let broker = context.image.brokers.get(&id).filter(|broker| broker.epoch == broker_epoch);
    match broker {
        Some(broker) if !broker.fenced && context.soft.heartbeats.may_have_stopped(id, broker_epoch) => {
            fence(context, id)
        }
        Some(_) | None => ControllerDecision::reply(()),
    }
}

/// Fences a broker and moves its leaderships.
pub(super) fn fence(context: &DecisionContext<'_>, id: NodeId) -> ControllerDecision<()> {
    let Some(broker) = context.image.brokers.get(&id) else { return ControllerDecision::reply(()) };
    ControllerDecision { records: fence_records(context, broker), reply: () }
}

fn fence_records(context: &DecisionContext<'_>, broker: &BrokerImage) -> Vec<Record> {
    let mut records = leaders::updates(context, BrokerEvent::Failed(broker.id), |_| false);
    if !broker.fenced {
        let change = BrokerRegistrationChangeRecord {
            broker_id: broker.id,
            broker_epoch: broker.epoch,
            fenced: 1,
            ..Default::default()
        };
        records.push(change.into());
    }
    records
}

/// State of a broker (`BrokerControlState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BrokerControlState {
    Fenced,
    Unfenced,
    ShuttingDown,
    ShutDown,
}

/// Processes a heartbeat, with which a broker stays alive, changes its state and reports failed directories.
pub fn heartbeat(
    context: &mut DecisionContext<'_>,
    heartbeat: &BrokerHeartbeatCommand,
) -> ControllerDecision<Result<BrokerHeartbeatReply, ApiError>> {
    let id = heartbeat.broker_id;
    let epoch = heartbeat.broker_epoch;
    let broker = match check_epoch(context, id, epoch) {
        Ok(broker) => broker,
        Err(error) => return ControllerDecision::reply(Err(error)),
    };

    let DecisionContext { image, now_ms, .. } = *context;
    context.soft.heartbeats.received(image, id, epoch, now_ms);
    let registered_at = context.soft.heartbeats.registered_at(image, id, epoch);
    let is_caught_up = heartbeat.metadata_offset >= registered_at;

    let current = if broker.fenced {
        BrokerControlState::Fenced
    } else if broker.in_controlled_shutdown {
        BrokerControlState::ShuttingDown
    } else {
        BrokerControlState::Unfenced
    };
    let next = next_state(context, heartbeat, current, is_caught_up);
    let mut records = match next {
        _ if next == current => Vec::new(),
        BrokerControlState::Fenced | BrokerControlState::ShutDown => fence_records(context, broker),
        BrokerControlState::Unfenced => unfence_records(context, id, epoch),
        BrokerControlState::ShuttingDown => shutdown_records(context, broker),
    };
    records.extend(directory_records(context, broker, heartbeat));

    context.soft.heartbeats.set_metadata_offset(image, id, epoch, heartbeat.metadata_offset);
    if next == BrokerControlState::ShuttingDown {
        let last_offset = context.offset_after(records.len()) - 1;
        context.soft.heartbeats.set_shutdown_offset(image, id, epoch, last_offset);
    }

    let reply = BrokerHeartbeatReply {
        is_caught_up,
        is_fenced: matches!(next, BrokerControlState::Fenced | BrokerControlState::ShutDown),
        should_shut_down: next == BrokerControlState::ShutDown,
    };
    ControllerDecision { records, reply: Ok(reply) }
}

/// Returns the state of a broker after a heartbeat (`BrokerHeartbeatManager.calculateNextBrokerState`).
fn next_state(
    context: &DecisionContext<'_>,
    heartbeat: &BrokerHeartbeatCommand,
    current: BrokerControlState,
    is_caught_up: bool,
) -> BrokerControlState {
    let id = heartbeat.broker_id;
    let leads = || {
        let mut partitions = context.image.topics.iter().flat_map(|topic| topic.partitions());
        partitions.any(|(_, partition)| partition.leader == id)
    };

    match current {
        BrokerControlState::Fenced if heartbeat.want_shut_down => BrokerControlState::ShutDown,
        // A delayed heartbeat from before the shutdown would make it a leader that can neither grow its ISR nor stop.
        BrokerControlState::Fenced
            if context.image.brokers.get(&id).is_some_and(|broker| broker.in_controlled_shutdown) =>
        {
            BrokerControlState::Fenced
        }
        BrokerControlState::Fenced if !heartbeat.want_fence && is_caught_up => BrokerControlState::Unfenced,
        BrokerControlState::Fenced => BrokerControlState::Fenced,
        BrokerControlState::Unfenced if heartbeat.want_shut_down => {
            // Only a broker with leaderships to move has to wait.
            if !heartbeat.want_fence && leads() {
                BrokerControlState::ShuttingDown
            } else {
                BrokerControlState::ShutDown
            }
        }
        BrokerControlState::Unfenced if heartbeat.want_fence => BrokerControlState::Fenced,
        BrokerControlState::Unfenced => BrokerControlState::Unfenced,
        BrokerControlState::ShuttingDown
            if leads() || !context.soft.heartbeats.may_stop(context.image, id) =>
        {
            BrokerControlState::ShuttingDown
        }
        BrokerControlState::ShuttingDown | BrokerControlState::ShutDown => BrokerControlState::ShutDown,
    }
}

fn shutdown_records(context: &DecisionContext<'_>, broker: &BrokerImage) -> Vec<Record> {
    let change = BrokerRegistrationChangeRecord {
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        in_controlled_shutdown: 1,
        ..Default::default()
    };
    let mut records = vec![change.into()];
    records.extend(leaders::updates(context, BrokerEvent::Failed(broker.id), |_| false));
    records
}

/// Returns the records for the failed and the cordoned directories in a heartbeat.
fn directory_records(
    context: &DecisionContext<'_>,
    broker: &BrokerImage,
    heartbeat: &BrokerHeartbeatCommand,
) -> Vec<Record> {
    let mut records = Vec::new();
    let change = BrokerRegistrationChangeRecord {
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        ..Default::default()
    };

    let (offline, online): (Vec<Uuid>, Vec<Uuid>) =
        broker.log_dirs.iter().partition(|directory| heartbeat.offline_log_dirs.contains(directory));
    if metadata_version(context) >= DIRECTORIES && !offline.is_empty() {
        // The broker fails only for the partitions in those directories.
        records.extend(leaders::updates(context, BrokerEvent::Failed(broker.id), |partition| {
            partition.directory(broker.id).is_none_or(|directory| !offline.contains(&directory))
        }));
        records.push(BrokerRegistrationChangeRecord { log_dirs: online, ..change.clone() }.into());
    }

    if metadata_version(context) >= CORDONS
        && let Some(cordoned) = &heartbeat.cordoned_log_dirs
    {
        let recorded = broker.cordoned_log_dirs.as_ref().map(BTreeSet::from_iter);
        if recorded != Some(BTreeSet::from_iter(cordoned)) {
            let cordoned_log_dirs = Some(cordoned.clone());
            records.push(BrokerRegistrationChangeRecord { cordoned_log_dirs, ..change }.into());
        }
    }
    records
}

/// Removes the registration of a broker (`kafka-cluster.sh unregister`). As in Kafka, it leaves every ELR too.
pub fn unregister(context: &DecisionContext<'_>, id: NodeId) -> ControllerDecision<Result<(), ApiError>> {
    let Some(broker) = context.image.brokers.get(&id) else {
        let text = format!("Broker {id} is not registered.");
        return ControllerDecision::reply(Err(ApiError::with(ErrorCode::BrokerIdNotRegistered, text)));
    };

    let mut records = leaders::updates(context, BrokerEvent::LostRecords(id), |_| false);
    let record = UnregisterBrokerRecord { broker_id: id, broker_epoch: broker.epoch, ..Default::default() };
    records.push(record.into());

    // Without this broker's log, unclean elections may have become possible.
    let mut image_after = context.image.clone();
    let applied = records.iter().try_for_each(|record| image_after.apply(record));
    if applied.is_ok() {
        records.extend(elections::elect_uncleanly(&image_after, context.settings, usize::MAX).records);
    }
    ControllerDecision { records, reply: Ok(()) }
}

/// Registers a controller.
pub fn register_controller(
    context: &DecisionContext<'_>,
    controller_id: NodeId,
    incarnation_id: Uuid,
    endpoints: &[AdvertisedEndpoint],
    features: &[FeatureRange],
) -> ControllerDecision<Result<(), ApiError>> {
    if metadata_version(context) < CONTROLLERS_REGISTER {
        let text = "the metadata.version is too old to register controllers";
        return ControllerDecision::reply(Err(ApiError::with(ErrorCode::UnsupportedVersion, text)));
    }

    let record = RegisterControllerRecord {
        controller_id,
        incarnation_id,
        zk_migration_ready: false,
        end_points: endpoints.iter().map(Into::into).collect(),
        features: features.iter().map(Into::into).collect(),
        ..RegisterControllerRecord::default()
    };
    ControllerDecision { records: vec![record.into()], reply: Ok(()) }
}

/// Removes the registration of a controller that is gone (`kafka-cluster.sh unregister-controller`).
pub fn unregister_controller(
    context: &DecisionContext<'_>,
    id: NodeId,
) -> ControllerDecision<Result<(), ApiError>> {
    let refuse = |code, text: String| ControllerDecision::reply(Err(ApiError::with(code, text)));
    if id == context.settings.node_id {
        let text = "Controller cannot unregister itself while it is active.";
        return refuse(ErrorCode::InvalidRequest, text.to_owned());
    }
    if metadata_version(context) < CONTROLLERS_UNREGISTER {
        let text = "The current MetadataVersion is too old to support controller unregistration.";
        return refuse(ErrorCode::UnsupportedVersion, text.to_owned());
    }
    if !context.image.controllers.contains_key(&id) {
        return refuse(
            ErrorCode::ControllerIdNotRegistered,
            format!("Controller ID {id} is not currently registered."),
        );
    }

    let record = UnregisterControllerRecord { controller_id: id, ..UnregisterControllerRecord::default() };
    ControllerDecision { records: vec![record.into()], reply: Ok(()) }
}
