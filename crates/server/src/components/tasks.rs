//! Spawns the background tasks of a node's components.

use std::sync::{Arc, Weak};

use tokio_util::task::TaskTracker;

use crate::api::local::OwnController;
use crate::node::BrokerHandles;
use crate::node::cluster::{broker_checks, controllers, leaderless};
use klamm_client::{ControllerChannel, PeerOptions};
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;

/// Creates a separate channel to the controller, so that other requests do not delay these.
pub fn controller_channel(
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

pub fn run_controller_registration(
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

pub fn run_isr_changes(handles: &BrokerHandles, own_controller: &Arc<OwnController>, tasks: &TaskTracker) {
    let channel = controller_channel(handles, own_controller);
    tasks.spawn(Arc::clone(&handles.replicas).run_isr_changes(channel));
    tasks.spawn(Arc::clone(&handles.replicas).run_repairs());
}

/// Spawns a task that deletes data. It waits for the metadata, without which every log has the default configuration:
/// no compaction, no tiering, and a retention of seven days.
fn spawn_cleanup(
    handles: &BrokerHandles,
    tasks: &TaskTracker,
    cleanup: impl Future<Output = ()> + Send + 'static,
) {
    let metadata = Arc::clone(&handles.metadata);
    tasks.spawn(handles.stopping.clone().run_until_cancelled_owned(async move {
        metadata.caught_up().await;
        cleanup.await;
    }));
}

pub fn run_retention(handles: &Arc<BrokerHandles>, config: &BrokerConfig, tasks: &TaskTracker) {
    let logs = || Arc::clone(&handles.logs);
    let checkpoints = logs().run_checkpoints(config.high_watermark_checkpoint_interval_ms());
    tasks.spawn(handles.stopping.clone().run_until_cancelled_owned(checkpoints));
    tasks.spawn(handles.stopping.clone().run_until_cancelled_owned(logs().run_syncs()));
    tasks.spawn(handles.stopping.clone().run_until_cancelled_owned(logs().run_cache_expiry()));
    let scrub = logs().run_scrub(config.number("klamm.log.scrub.interval.ms").unwrap_or(0));
    tasks.spawn(handles.stopping.clone().run_until_cancelled_owned(scrub));
    let check_ms = config.producer_id_expiration_check_interval_ms.into();
    spawn_cleanup(handles, tasks, logs().run_producer_id_expiration(check_ms));
    let (delay_ms, interval_ms) = (config.log_initial_task_delay_ms, config.log_retention_check_interval_ms);
    spawn_cleanup(handles, tasks, logs().run_retention(delay_ms, interval_ms));
}

/// Checks whether registered brokers are still running, when this node becomes the active controller.
pub fn run_broker_checks(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    let (checks, stopping) = (broker_checks::run(Arc::clone(handles)), handles.stopping.clone());
    tasks.spawn(async move {
        stopping.run_until_cancelled(checks).await;
    });
}

pub fn run_cleaner(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    spawn_cleanup(handles, tasks, Arc::clone(&handles.logs).run_cleaner());
}

pub fn run_leaderless_reports(handles: &BrokerHandles, tasks: &TaskTracker) {
    let reports = leaderless::run(Arc::clone(&handles.metadata), handles.clock.clone());
    tasks.spawn(handles.stopping.clone().run_until_cancelled_owned(reports));
}

pub fn run_join_check(handles: &Arc<BrokerHandles>, controllers: Controllers, tasks: &TaskTracker) {
    if let Controllers::Bootstrap(servers) = controllers {
        tasks.spawn(
            handles.stopping.clone().run_until_cancelled_owned(Arc::clone(handles).check_join(servers)),
        );
    }
}
