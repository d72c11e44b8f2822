//! Checks once for each registration of another broker that its inter-broker address leads to it. As in Kafka, the controller
//! stores that address unchecked, as it need not be able to connect to brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;

use super::discovery;
use crate::node::BrokerHandles;
use klamm_activity::Query;
use klamm_activity::problems::{ClassifiedProblem, Names, ProblemKind};
use klamm_base::types::NodeId;
use klamm_client::ClientError;
use klamm_client::admin::nodes::{activity_request, reported};
use klamm_metadata::MetadataImage;

/// Pause before each attempt.
const INTERVAL_MS: i64 = 3_000;
const TIMEOUT_MS: i64 = 5_000;

/// Repeats each check until it succeeds or the broker is fenced.
pub(super) async fn run(handles: Arc<BrokerHandles>) {
    let metadata = &handles.metadata;
    let clock = &handles.clock;
    // Epoch in which each broker was reached, and the ids and epochs that failed in the last round.
    let mut reached = BTreeMap::new();
    let mut failed = BTreeSet::new();

    loop {
        let has_work = |image: &MetadataImage| {
            !failed.is_empty() || !unchecked(image, handles.node_id, &reached).is_empty()
        };
        metadata.wait_until(clock, i64::MAX, has_work).await;
        clock.sleep_for(INTERVAL_MS).await;

        let image = metadata.image();
        let registrations = unchecked(&image, handles.node_id, &reached);
        let faults =
            join_all(registrations.iter().map(|(id, _)| describe_unreachable(&handles, &image, *id))).await;

        let failed_before = std::mem::take(&mut failed);
        let mut names = Names::default();
        for ((id, epoch), fault) in registrations.into_iter().zip(faults) {
            let Some(fault) = fault else {
                reached.insert(id, epoch);
                continue;
            };
            failed.insert((id, epoch));
            // A single failure may come from a broker that has just stopped.
            if failed_before.contains(&(id, epoch)) {
                names.add(fault);
            }
        }

        let current = if names.is_empty() { None } else { Some(finding(&names)) };
        let previous = std::mem::replace(&mut *handles.activity.unreachable.lock(), current.clone());
        if previous.is_none()
            && let Some(ClassifiedProblem { problem, .. }) = current
        {
            tracing::warn!("{} {}", problem.cause, problem.fix);
        }
    }
}

/// Ids and epochs of the other unfenced brokers that were not reached in their current epoch.
fn unchecked(image: &MetadataImage, node_id: NodeId, reached: &BTreeMap<NodeId, i64>) -> Vec<(NodeId, i64)> {
    let others = image.brokers.values().filter(|other| !other.fenced && other.id != node_id);
    others
        .filter(|other| reached.get(&other.id) != Some(&other.epoch))
        .map(|other| (other.id, other.epoch))
        .collect()
}

/// Describes the broker unless it responds. An address on loopback or on Docker's bridge can lead to another node.
async fn describe_unreachable(handles: &BrokerHandles, image: &MetadataImage, id: NodeId) -> Option<String> {
    if let Some(own) = image.brokers.get(&handles.node_id).and_then(|own| handles.offset_peers.endpoint(own))
        && image.brokers.get(&id)?.endpoint(&own.listener).is_none()
    {
        return Some(format!("{id} (it needs a listener named {} for replication)", own.listener));
    }

    // A static voter fetches from anywhere, but is asked for its vote only at its configured address.
    if handles.metadata.quorum().stored_voters().is_none()
        && let Some((address, Err(error @ ClientError::Unreachable { is_denied: false, .. }))) =
            discovery::probe_static_voter(id, &handles.metadata.broker_config(), &handles.clock).await
    {
        return Some(format!("{id} at {address} (its address in controller.quorum.voters: {error})"));
    }

    let peer = handles.offset_peers.to(image, id)?;
    let why = match peer.call(activity_request(&Query::default()), 0..=2, TIMEOUT_MS).await {
        Ok(reply) => {
            let other = reported(&reply.response).ok().flatten().filter(|report| report.node != id)?;
            format!("node {} answers there", other.node)
        }
        Err(error) => error.to_string(),
    };
    Some(format!("{id} at {} ({why})", peer.address()))
}

fn finding(names: &Names) -> ClassifiedProblem {
    ProblemKind::UnreachableBroker.found(
        format!("This node cannot reach brokers at the addresses that they advertise: {names}."),
        "Check the network, or restart them with the right --advertise or advertised.listeners.",
    )
}
