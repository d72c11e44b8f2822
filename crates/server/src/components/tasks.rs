//! Spawns the background tasks of a node's components.

use std::sync::{Arc, Weak};

use tokio_util::task::TaskTracker;

use crate::api::local::OwnController;
use crate::node::BrokerHandles;
use crate::node::cluster::{broker_checks, clocks, controllers, leaderless};
use klamm_client::{ControllerChannel, PeerOptions};
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;

/// Creates a separate channel to the controller, so that other requests do not delay these.
pub fn controller_channel(
    handles: &BrokerHandles,
    own_controller: &Arc<OwnController>,
) -> Arc<ControllerChannel> {
    let options = PeerOptions::new(&handles.node_id.to_string(), handles.clock.clone())
        .with_security(&handles.controller_security);
    let channel = ControllerChannel::new(handles.metadata.active_controller(), options);
    let own_controller: Weak<OwnController> = Arc::downgrade(own_controller);
    channel.serve_locally(own_controller);
    Arc::new(channel)
}

pub fn run_controller_registration(
    handles: &BrokerHandles,
    own_controller: &Arc<OwnController>,
    tasks: &TaskTracker,
) {
    let registering = controllers::keep_registered(
        Arc::clone(&handles.metadata),
        controller_channel(handles, own_controller),
        handles.clock.clone(),
    );
    spawn_until_stopping(handles, tasks, registering);
}

pub fn run_isr_changes(handles: &BrokerHandles, own_controller: &Arc<OwnController>, tasks: &TaskTracker) {
    let channel = controller_channel(handles, own_controller);
    tasks.spawn(Arc::clone(&handles.replicas).run_isr_changes(channel));
    tasks.spawn(Arc::clone(&handles.replicas).run_repairs());
}

/// Spawns a task that is dropped when the broker stops.
fn spawn_until_stopping(
    handles: &BrokerHandles,
    tasks: &TaskTracker,
    task: impl Future<Output = ()> + Send + 'static,
) {
    tasks.spawn(handles.stopping.clone().run_until_cancelled_owned(task));
}

/// Spawns a task that deletes data. It waits for the metadata, without which every log has the default configuration:
/// no compaction, no tiering, and a retention of seven days. It also waits for the comparison of the clocks.
fn spawn_cleanup(
    handles: &Arc<BrokerHandles>,
    tasks: &TaskTracker,
    cleanup: impl Future<Output = ()> + Send + 'static,
) {
    let broker = Arc::clone(handles);
    spawn_until_stopping(handles, tasks, async move {
        broker.metadata.caught_up().await;
        broker.clocks_compared.wait().await;
        cleanup.await;
    });
}

/// Spawns the periodic work on logs: checkpoints, syncs, scrubbing, and the expiry of caches, producers and records.
pub fn run_retention(handles: &Arc<BrokerHandles>, config: &BrokerConfig, tasks: &TaskTracker) {
    let logs = || Arc::clone(&handles.logs);

    let checkpoint_interval_ms = config.replica_high_watermark_checkpoint_interval_ms;
    spawn_until_stopping(handles, tasks, logs().run_checkpoints(checkpoint_interval_ms));
    spawn_until_stopping(handles, tasks, logs().run_syncs());
    spawn_until_stopping(handles, tasks, logs().run_cache_expiry());
    let scrub_interval_ms = config.klamm_log_scrub_interval_ms;
    spawn_until_stopping(handles, tasks, logs().run_scrub(scrub_interval_ms));

    let check_ms = config.producer_id_expiration_check_interval_ms.into();
    spawn_cleanup(handles, tasks, logs().run_producer_id_expiration(check_ms));
    let delay_ms = config.log_initial_task_delay_ms;
    let interval_ms = config.log_retention_check_interval_ms;
    spawn_cleanup(handles, tasks, logs().run_retention(delay_ms, interval_ms));
}

/// Checks whether registered brokers are still running, when this node becomes the active controller.
pub fn run_broker_checks(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    spawn_until_stopping(handles, tasks, broker_checks::run(Arc::clone(handles)));
}

/// Adds replicas to internal topics as brokers join.
pub fn run_topic_growth(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    spawn_until_stopping(handles, tasks, crate::node::cluster::growth::run(Arc::clone(handles)));
}

/// Compares this node's clock with those of the others. The nodes of the lab share one.
pub fn run_clock_comparison(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    if handles.logs.clock().is_adjustable() {
        let _ = handles.clocks_compared.set(());
    } else {
        spawn_until_stopping(handles, tasks, clocks::run(Arc::clone(handles)));
    }
}

pub fn run_cleaner(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    spawn_cleanup(handles, tasks, Arc::clone(&handles.logs).run_cleaner());
}

pub fn run_leaderless_reports(handles: &BrokerHandles, tasks: &TaskTracker) {
    let reports = leaderless::run(Arc::clone(&handles.metadata), handles.clock.clone());
    spawn_until_stopping(handles, tasks, reports);
}

/// Checks that a node which was told to join a cluster is in that cluster.
pub fn run_join_check(handles: &Arc<BrokerHandles>, controllers: Controllers, tasks: &TaskTracker) {
    if let Controllers::Bootstrap(servers) = controllers {
        spawn_until_stopping(handles, tasks, Arc::clone(handles).check_join(servers));
    }
}
