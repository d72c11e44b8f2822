//! Ownership of the id of a node that is only a controller. It has no broker registration, so the voters decide.

use std::sync::Arc;

use tokio_util::task::TaskTracker;

use super::retirement;
use crate::node::BrokerHandles;
use klamm_base::clock::MonotonicClock as _;
use klamm_base::error::{ErrorCode, StorageError};
use klamm_client::admin::nodes::{described_quorum, quorum_request};
use klamm_config::listener::host_port;
use klamm_metadata::{Image, Metadata};
use klamm_quorum::Voter;

const POLL_MS: i64 = 250;

/// Joins the voters if that is enabled, and retires the directory once another one takes its vote.
///
/// # Errors
/// The directory has retired, as another one keeps voting under its id.
pub async fn claim(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) -> Result<(), StorageError> {
    if handles.metadata.broker_config().controller_quorum_auto_join_enable {
        await_stop_of_other(handles).await?;
        handles.metadata.quorum().join();
    }
    tasks
        .spawn(handles.stopping.clone().run_until_cancelled_owned(retire_when_replaced(Arc::clone(handles))));
    Ok(())
}

/// Voter with this node's id and another directory.
pub(crate) fn other_voter(metadata: &Metadata) -> Option<Voter> {
    let voter = metadata.quorum().stored_voters()?.0.remove(&metadata.node_id())?;
    (!voter.key.directory_id.is_nil() && voter.key.directory_id != metadata.directory_id()).then_some(voter)
}

/// Without this wait, a replaced node that starts again would evict its successor.
async fn await_stop_of_other(handles: &BrokerHandles) -> Result<(), StorageError> {
    let (config, clock) = (handles.metadata.broker_config(), &handles.clock);
    let timeout_ms = i64::from(config.controller_quorum_fetch_timeout_ms);
    let (mut seen_ms, mut has_warned) = (clock.monotonic_ms(), false);
    let deadline_ms = seen_ms + i64::from(config.initial_broker_registration_timeout_ms).max(2 * timeout_ms);
    while let Some(other) = other_voter(&handles.metadata) {
        let is_running = is_fetching(handles, timeout_ms).await;
        let now_ms = clock.monotonic_ms();
        match is_running {
            Some(true) if now_ms >= deadline_ms => return Err(retire(handles, other).await),
            Some(true) | None => seen_ms = now_ms,
            // One answer is not enough, as a new leader has not heard from every voter yet.
            Some(false) if now_ms >= seen_ms + timeout_ms => break,
            Some(false) => {}
        }
        if is_running == Some(true) && !std::mem::replace(&mut has_warned, true) {
            klamm_base::warn!("another controller votes under this node.id: waiting for it to stop");
        }
        clock.sleep_for(POLL_MS).await;
    }
    Ok(())
}

/// Asks the leader about the voter with this node's id; `None` without an answer. A node that may not ask joins as in Kafka.
async fn is_fetching(handles: &BrokerHandles, timeout_ms: i64) -> Option<bool> {
    let response = handles.controller.call(quorum_request(), 1..=2, timeout_ms).await.ok()?;
    if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        return Some(false);
    }
    let voters = described_quorum(response).ok()?.0.current_voters;
    // The leader reports its own clock as its last fetch.
    let now_ms = voters.iter().map(|one| one.last_fetch_timestamp).max()?;
    Some(
        voters
            .iter()
            .any(|one| one.replica_id.0 == handles.node_id && one.last_fetch_timestamp > now_ms - timeout_ms),
    )
}

async fn retire_when_replaced(handles: Arc<BrokerHandles>) {
    let (metadata, quorum) = (&handles.metadata, handles.metadata.quorum());
    let is_replaced = |_: &Image| {
        quorum.is_replaced() && quorum.status().is_some_and(|status| !status.is_voter_change_uncommitted)
    };
    metadata.wait_until(&handles.clock, i64::MAX, is_replaced).await;
    if let Some(successor) = other_voter(metadata) {
        retire(&handles, successor).await;
    }
}

async fn retire(handles: &BrokerHandles, successor: Voter) -> StorageError {
    let address = successor.endpoints.first().map(|at| host_port(&at.host, at.port));
    retirement::retire_for(handles, &[successor.key.directory_id], address).await
}
