//! Spawns the background tasks of a node's components.

use std::sync::{Arc, Weak};

use tokio_util::task::TaskTracker;

use crate::api::local::OwnController;
use crate::node::BrokerHandles;
use crate::node::cluster::{broker_checks, controllers};
use klamm_client::{ControllerChannel, PeerOptions};
use klamm_config::BrokerConfig;

/// Creates a separate channel to the controller, so that other requests do not delay these.
pub(super) fn controller_channel(
    handles: &BrokerHandles,
    own_controller: &Arc<OwnController>,
) -> Arc<ControllerChannel> {
    let peers = PeerOptions::new(&handles.node_id.to_string(), handles.clock.clone());
    let peers = peers.with_security(&handles.controller_security);
    let channel = ControllerChannel::new(handles.metadata.active_controller(), peers);
    let own: Weak<OwnController> = Arc::downgrade(own_controller);
    channel.serve_locally(own);
    Arc::new(channel)
}

pub(super) fn run_controller_registration(
    handles: &BrokerHandles,
    own_controller: &Arc<OwnController>,
    tasks: &TaskTracker,
) {
    let (metadata, stopping) = (Arc::clone(&handles.metadata), handles.stopping.clone());
    let registering = controllers::keep_registered(
        metadata,
        controller_channel(handles, own_controller),
        handles.clock.clone(),
    );
    tasks.spawn(async move { stopping.run_until_cancelled(registering).await });
}

pub(super) fn run_isr_changes(
    handles: &BrokerHandles,
    own_controller: &Arc<OwnController>,
    tasks: &TaskTracker,
) {
    let channel = controller_channel(handles, own_controller);
    tasks.spawn(Arc::clone(&handles.replicas).run_isr_changes(channel));
}

pub(super) fn run_retention(handles: &Arc<BrokerHandles>, config: &BrokerConfig, tasks: &TaskTracker) {
    let (logs, stopping) = (Arc::clone(&handles.logs), handles.stopping.clone());
    let (delay_ms, interval_ms) = (config.log_initial_task_delay_ms, config.log_retention_check_interval_ms);
    let (syncs, syncing) = (Arc::clone(&logs), stopping.clone());
    let (producers, expiring) = (Arc::clone(&logs), stopping.clone());
    let checkpoints = Arc::clone(&logs).run_checkpoints(config.high_watermark_checkpoint_interval_ms());
    tasks.spawn(stopping.clone().run_until_cancelled_owned(checkpoints));
    let check_ms = config.producer_id_expiration_check_interval_ms.into();
    tasks.spawn(async move {
        expiring.run_until_cancelled(producers.run_producer_id_expiration(check_ms)).await;
    });
    tasks.spawn(async move {
        stopping.run_until_cancelled(logs.run_retention(delay_ms, interval_ms)).await;
    });
    tasks.spawn(async move {
        syncing.run_until_cancelled(syncs.run_syncs()).await;
    });
}

/// Checks whether registered brokers are still running, when this node becomes the active controller.
pub(super) fn run_broker_checks(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let (checks, stopping) = (broker_checks::run(Arc::clone(handles)), handles.stopping.clone());
    tasks.spawn(async move {
        stopping.run_until_cancelled(checks).await;
    });
}

pub(super) fn run_cleaner(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let (logs, stopping) = (Arc::clone(&handles.logs), handles.stopping.clone());
    tasks.spawn(async move {
        stopping.run_until_cancelled(logs.run_cleaner()).await;
    });
}
