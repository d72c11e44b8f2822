//! Registration of this broker with the controller: made at startup, kept by heartbeats, and given up at
//! shutdown.

use std::sync::{Arc, Weak};

use tokio_util::task::TaskTracker;

use super::vote::NodeIdClaim;
use super::{listener_names, reachability, retirement};
use crate::node::BrokerHandles;
use crate::node::{StartError, withdrawal};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::types::NodeId;
use klamm_client::ControllerChannel;
use klamm_metadata::command::BrokerRegistrationCommand;
use klamm_metadata::controller::brokers::CORDONS;
use klamm_metadata::image::MetadataDelta;
use klamm_metadata::{ImageListener, MetadataHandle, MetadataImage, OwnEpoch};
use klamm_replication::directories::DIRECTORIES_METADATA_VERSION;
use klamm_replication::lifecycle::{BrokerState, LifecycleSettings};
use klamm_replication::registration::{BrokerLifecycle, BrokerRegistration, LifecycleOptions};

/// Time that a starting broker waits until the controller knows the directories of its replicas.
const REPLICA_DIRECTORIES_MS: i64 = 10_000;
/// Time that a stopping broker waits until its leaderships are moved.
const CONTROLLED_SHUTDOWN_MS: i64 = 30_000;
/// Time that it waits for a controller that could move them, in addition to the heartbeat interval.
const NO_CONTROLLER_MS: i64 = 1_000;
/// Time that it then gives share consumers to fetch metadata: several times their default `retry.backoff.ms`.
const SHARE_CONSUMERS_MS: i64 = 500;

/// Starts heartbeats. Registers first, unless this node's own controller has done so already.
pub fn start(
    handles: &Arc<BrokerHandles>,
    channel: Arc<ControllerChannel>,
    tasks: &TaskTracker,
) -> Arc<BrokerLifecycle> {
    let (lifecycle, heartbeats) = BrokerLifecycle::new(lifecycle_options(handles, channel));
    let stopping = &handles.stopping;

    tasks.spawn(stopping.clone().run_until_cancelled_owned(heartbeats));
    tasks.spawn(Arc::clone(&handles.replicas).run_directories(Arc::clone(&handles.controller)));
    let watching = withdrawal::run(Arc::clone(handles), Arc::clone(&lifecycle));
    tasks.spawn(stopping.clone().run_until_cancelled_owned(watching));
    tasks.spawn(stopping.clone().run_until_cancelled_owned(reachability::run(Arc::clone(handles))));

    handles.metadata.listen(Arc::new(DirectoryRegistration {
        node_id: handles.node_id,
        lifecycle: Arc::downgrade(&lifecycle),
    }));

    let retiring = retirement::retire_when_replaced(Arc::clone(handles), Arc::clone(&lifecycle));
    tasks.spawn(stopping.clone().run_until_cancelled_owned(retiring));
    handles.metadata.listen(Arc::new(FreeIdListener {
        own: handles.metadata.registration().clone(),
        lifecycle: Arc::downgrade(&lifecycle),
    }));

    let cordon = Arc::new(CordonListener {
        metadata: Arc::downgrade(&handles.metadata),
        lifecycle: Arc::downgrade(&lifecycle),
    });
    handles.metadata.listen(Arc::clone(&cordon) as Arc<dyn ImageListener>);
    cordon.update(&handles.metadata.image());

    lifecycle
}

fn lifecycle_options(handles: &BrokerHandles, channel: Arc<ControllerChannel>) -> LifecycleOptions {
    let metadata = Arc::clone(&handles.metadata);
    let config = metadata.broker_config();
    let registration = metadata.registration();

    let image = metadata.image();
    let is_unfenced = image.brokers.get(&handles.node_id).is_some_and(|broker| !broker.fenced);
    let joined = if is_unfenced {
        OwnEpoch::in_image(&image, handles.node_id, registration.incarnation_id)
    } else {
        None
    };

    LifecycleOptions {
        channel,
        clock: handles.clock.clone(),
        settings: LifecycleSettings {
            heartbeat_interval_ms: config.broker_heartbeat_interval_ms.into(),
            initial_registration_timeout_ms: config.initial_broker_registration_timeout_ms.into(),
        },
        request_timeout_ms: config.broker_session_timeout_ms.into(),
        joined,
        registration: BrokerRegistration {
            broker_id: registration.broker_id,
            cluster_id: registration.cluster_id.as_str().into(),
            incarnation_id: registration.incarnation_id,
            endpoints: registration.endpoints.clone(),
            features: registration.features.clone(),
            rack: registration.rack.clone(),
            log_dirs: registration.log_dirs.clone(),
            previous_broker_epoch: registration.previous_broker_epoch,
        },
        metadata_offset: Box::new(move || metadata.image().offset),
    }
}

/// Tells the lifecycle whether it may register again: the broker was unregistered, or a delayed request from this directory
/// and address has taken the id.
struct FreeIdListener {
    own: BrokerRegistrationCommand,
    lifecycle: Weak<BrokerLifecycle>,
}

impl ImageListener for FreeIdListener {
    fn on_image(&self, _: &MetadataImage, new: &Arc<MetadataImage>, _: &MetadataDelta) {
        let Some(lifecycle) = self.lifecycle.upgrade() else { return };

        let is_free = new.brokers.get(&self.own.broker_id).is_none_or(|registered| {
            registered.epoch > lifecycle.broker_epoch()
                && registered.endpoints == self.own.endpoints
                && !registered.has_other_disk(&self.own.log_dirs)
        });
        lifecycle.set_id_free(is_free);
    }
}

/// Reports `cordoned.log.dirs` to the controller whenever the broker's registration differs from it (KIP-1066).
struct CordonListener {
    metadata: Weak<MetadataHandle>,
    lifecycle: Weak<BrokerLifecycle>,
}

impl CordonListener {
    fn update(&self, image: &MetadataImage) {
        let Some(metadata) = self.metadata.upgrade() else { return };
        let Some(lifecycle) = self.lifecycle.upgrade() else { return };

        let is_cordoned = metadata.broker_config().is_cordoned();
        let mut cordoned_dirs = None;
        if let Some(registered) = image.brokers.get(&metadata.node_id())
            && image.metadata_version() >= Some(CORDONS)
            && registered.is_cordoned() != is_cordoned
        {
            cordoned_dirs = Some(if is_cordoned { registered.log_dirs.clone() } else { Vec::new() });
        }
        lifecycle.report_cordoned(cordoned_dirs);
    }
}

impl ImageListener for CordonListener {
    fn on_image(&self, _: &MetadataImage, new: &Arc<MetadataImage>, _: &MetadataDelta) {
        self.update(new);
    }
}

/// Registers the broker again after an upgrade to the first `metadata.version` with directories: until then, the
/// controller drops them from registrations (`BrokerRegistrationTracker`).
struct DirectoryRegistration {
    node_id: NodeId,
    lifecycle: Weak<BrokerLifecycle>,
}

impl ImageListener for DirectoryRegistration {
    fn on_image(&self, old: &MetadataImage, new: &Arc<MetadataImage>, _: &MetadataDelta) {
        let has_directories =
            |image: &MetadataImage| image.metadata_version() >= Some(DIRECTORIES_METADATA_VERSION);
        if !has_directories(old)
            && has_directories(new)
            && new.brokers.get(&self.node_id).is_some_and(|broker| broker.log_dirs.is_empty())
            && let Some(lifecycle) = self.lifecycle.upgrade()
        {
            lifecycle.register_again();
        }
    }
}

/// Waits until the controller has unfenced this broker.
///
/// # Errors
/// The controller rejected the registration, or did not accept it in time.
pub async fn wait_until_unfenced(
    handles: &BrokerHandles,
    lifecycle: &BrokerLifecycle,
    claim: NodeIdClaim,
) -> Result<(), StartError> {
    if lifecycle.wait_for_state(BrokerState::Recovery).await == BrokerState::ShuttingDown {
        return match retirement::retire_if_refused(handles, lifecycle).await {
            Some(reason) => Err(reason.into()),
            None => Err(registration_error(lifecycle)),
        };
    }

    // Broker listeners open now, so the stored TLS keys have to be applied.
    handles.reload_certificates().await;
    let _ = handles.caught_up.set(());

    let endpoints = &handles.metadata.registration().endpoints;
    if let Some(finding) = listener_names::missing(&handles.metadata.image(), handles.node_id, endpoints) {
        tracing::warn!("{} {}", finding.problem.cause, finding.problem.fix);
    }

    claim.take_vote(&handles.metadata);

    // A replica can be elected leader only if the controller knows its directory, and the controller elects leaders
    // when it unfences the broker.
    let clock = &handles.clock;
    tokio::select! {
        () = handles.replicas.directories_reported() => {}
        () = clock.sleep_for(REPLICA_DIRECTORIES_MS) => {
            tracing::warn!("controller does not know all replica directories yet");
        }
    }

    // A leader or coordinator dates what it writes.
    handles.clocks_compared.wait().await;

    lifecycle.set_ready_to_unfence();
    let serves = lifecycle.wait_for_state(BrokerState::Running).await == BrokerState::Running;
    if serves { Ok(()) } else { Err(registration_error(lifecycle)) }
}

/// Waits until a node that joins is a voter: before that, the cluster does not survive the loss of another one.
pub async fn wait_until_voter(handles: &BrokerHandles) {
    const TIMEOUT_MS: i64 = 10_000;
    const POLL_MS: i64 = 5;

    let clock = &handles.clock;
    let deadline_ms = clock.monotonic_ms() + TIMEOUT_MS;
    while handles.metadata.quorum().is_joining() {
        if clock.monotonic_ms() >= deadline_ms {
            return tracing::warn!(
                "this node is not a voter yet: check that the active controller can reach it"
            );
        }
        clock.sleep_for(POLL_MS).await;
    }
}

fn registration_error(lifecycle: &BrokerLifecycle) -> StartError {
    match lifecycle.unsupported() {
        Some(features) => StartError::Unsupported(features.to_owned()),
        None => StartError::Registration,
    }
}

/// Moves the leaderships of this broker to other brokers, if there are any (controlled shutdown).
pub async fn move_leaderships(handles: &BrokerHandles, lifecycle: &BrokerLifecycle) {
    let config = handles.metadata.broker_config();
    let is_gone = *lifecycle.state().borrow() == BrokerState::ShuttingDown;
    if is_gone
        || !config.controlled_shutdown_enable
        || !has_others(&handles.metadata.image(), handles.node_id)
    {
        return;
    }

    let clock = &handles.clock;
    // When all brokers stop together, none is left to take over.
    let is_last = |image: &MetadataImage| !has_others(image, handles.node_id);
    tokio::select! {
        () = lifecycle.controlled_shutdown() => tracing::info!("transferred leadership to other brokers"),
        is_last = handles.metadata.wait_until(clock, CONTROLLED_SHUTDOWN_MS, is_last) => {
            if is_last {
                tracing::info!("no other broker can take over");
            } else {
                tracing::warn!("leadership transfer timed out");
            }
        }
        () = controller_lost(clock, lifecycle, config.broker_heartbeat_interval_ms.into()) => {
            tracing::warn!("no controller available to transfer leadership");
        }
    }

    disconnect_share_consumers(handles).await;
}

/// Makes share consumers fetch metadata while this broker still responds.
///
/// A consumer that holds records sends nothing until it acknowledges them, so only a closed connection tells it of the
/// handover. If its acknowledgement finds the broker gone, the Java client reports an `UnknownServerException`.
async fn disconnect_share_consumers(handles: &BrokerHandles) {
    let has_sessions = handles.shares.sessions().counts().sessions > 0;
    handles.shares.handed_over.cancel();
    if has_sessions {
        handles.clock.sleep_for(SHARE_CONSUMERS_MS).await;
    }
}

fn has_others(image: &MetadataImage, node_id: NodeId) -> bool {
    image.brokers.values().any(|broker| broker.id != node_id && broker.is_active())
}

/// Waits until no controller has responded for some time.
async fn controller_lost(clock: &Clock, lifecycle: &BrokerLifecycle, interval_ms: i64) {
    let timeout_ms = interval_ms + NO_CONTROLLER_MS;
    let began_ms = clock.monotonic_ms();
    loop {
        let since_ms = MonotonicMs::new(lifecycle.answered_ms()).max(began_ms);
        if clock.monotonic_ms() >= since_ms + timeout_ms {
            return;
        }
        clock.sleep_until(since_ms + timeout_ms).await;
    }
}
