//! Adds replicas to internal topics as brokers join, up to three, unless their replication factor is set.
//!
//! The keys are in the brokers' files, which a dedicated controller does not know. So the active broker with the lowest id decides.
//! The cluster records the factor that the topics have reached, so that replicas which an operator removes stay removed.

use std::sync::Arc;

use super::auto_create::{self, DEFAULT_REPLICAS};
use super::own_requests;
use crate::node::BrokerHandles;
use klamm_base::error::ApiError;
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, NodeId, SHARE_GROUP_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use klamm_config::BrokerConfig;
use klamm_config::dynamic::{ConfigOp, INTERNAL_REPLICAS};
use klamm_metadata::{ConfigResource, MetadataImage};

/// Internal topics, each with the end of the key that sets its replication factor.
pub(crate) const INTERNAL_TOPICS: [(&str, &str); 5] = [
    (CONSUMER_OFFSETS_TOPIC, "offsets.topic.replication.factor"),
    (TRANSACTION_STATE_TOPIC, "transaction.state.log.replication.factor"),
    (SHARE_GROUP_STATE_TOPIC, "share.coordinator.state.topic.replication.factor"),
    (klamm_registry::TOPIC, "offsets.topic.replication.factor"),
    (klamm_log::REMOTE_METADATA_TOPIC, "remote.log.metadata.topic.replication.factor"),
];
const MIN_ISR: &str = "min.insync.replicas";
const TIMEOUT_MS: i64 = 10_000;
/// Pause after a change, in which it reaches this node's metadata.
const PAUSE_MS: i64 = 1_000;
const RETRY_MS: i64 = 30_000;

/// Broker that can take a replica.
struct Candidate {
    id: NodeId,
    rack: Option<Arc<str>>,
}

enum Step {
    AddReplicas(&'static str, Vec<(i32, Vec<NodeId>)>),
    /// Records the factor that fits the cluster's size.
    Finish(usize),
}

pub(crate) async fn run(handles: Arc<BrokerHandles>) {
    handles.caught_up.wait().await;
    let config = handles.metadata.broker_config();
    let is_set = |suffix: &str| config.layers.statics.keys().any(|key| key.ends_with(suffix));
    let topics: Vec<_> =
        INTERNAL_TOPICS.into_iter().filter(|(_, key)| !is_set(key)).map(|(name, _)| name).collect();

    if topics.is_empty() {
        return;
    }

    loop {
        let next = |image: &MetadataImage| next_step(image, handles.node_id, &topics);
        handles.metadata.wait_until(&handles.clock, i64::MAX, |image| next(image).is_some()).await;
        let result = match next(&handles.metadata.image()) {
            Some(Step::AddReplicas(topic, replicas)) => {
                let count = replicas.iter().map(|(_, ids)| ids.len()).max();
                own_requests::reassign(&handles, topic, replicas).await.map(|()| {
                    tracing::info!(topic, replicas = count, "adding replicas to internal topic");
                })
            }
            Some(Step::Finish(factor)) => finish(&handles, &config, &topics, factor).await,
            None => Ok(()),
        };

        // The node's problems report a topic that stays too small.
        if let Err(error) = &result {
            tracing::debug!(%error, "cannot add replicas to internal topics yet, retrying");
        }
        handles.clock.sleep_for(if result.is_ok() { PAUSE_MS } else { RETRY_MS }).await;
    }
}

fn next_step(image: &MetadataImage, node: NodeId, topics: &[&'static str]) -> Option<Step> {
    let active: Vec<_> = image.brokers.keys().filter_map(|id| image.active_broker(*id)).collect();
    if active.iter().map(|broker| broker.id).min() != Some(node) {
        return None;
    }
    let stored =
        image.config(&ConfigResource::cluster()).and_then(|keys| keys.get(INTERNAL_REPLICAS)?.parse().ok());
    let reached = stored.unwrap_or(1);
    if image.brokers.len() < reached {
        return Some(Step::Finish(image.brokers.len()));
    }

    let open = active.iter().filter(|broker| broker.cordoned_log_dirs.as_ref().is_none_or(Vec::is_empty));
    let candidates: Vec<_> =
        open.map(|broker| Candidate { id: broker.id, rack: broker.rack.clone() }).collect();
    let factor = candidates.len().min(DEFAULT_REPLICAS);
    if factor <= reached {
        return None;
    }

    let mut is_settled = true;
    for name in topics {
        let mut grown = Vec::new();
        for (number, partition) in image.topics.get(name).into_iter().flat_map(|topic| topic.partitions()) {
            if partition.is_reassigning() {
                is_settled = false;
            } else if let Some(replicas) = grow(&partition.replicas, number, &candidates) {
                grown.push((number, replicas));
            }
        }
        if !grown.is_empty() {
            return Some(Step::AddReplicas(name, grown));
        }
    }
    is_settled.then_some(Step::Finish(factor))
}

async fn finish(
    handles: &BrokerHandles,
    config: &BrokerConfig,
    topics: &[&str],
    factor: usize,
) -> Result<(), ApiError> {
    for topic in topics.iter().filter(|_| factor == DEFAULT_REPLICAS) {
        raise_min_isr(handles, config, topic).await?;
    }
    let change = [(INTERNAL_REPLICAS.to_owned(), ConfigOp::Set(factor.to_string()))];
    own_requests::alter_configs(handles, ConfigResource::cluster(), &change, TIMEOUT_MS).await?;
    tracing::debug!(replicas = factor, "internal topics fit the size of the cluster");
    Ok(())
}

/// The replicas of a partition with more brokers, preferably of other racks. `None` if it has enough, or there are no more.
fn grow(replicas: &[NodeId], partition: i32, candidates: &[Candidate]) -> Option<Vec<NodeId>> {
    let mut grown = replicas.to_vec();
    while grown.len() < DEFAULT_REPLICAS {
        let (used, mut free): (Vec<_>, Vec<_>) =
            candidates.iter().partition(|broker| grown.contains(&broker.id));
        // Each partition starts at another broker, which spreads them.
        let Some(start) = usize::try_from(partition).ok()?.checked_rem(free.len()) else { break };
        free.rotate_left(start);
        let next = free.iter().min_by_key(|broker| used.iter().any(|other| other.rack == broker.rack))?;
        grown.push(next.id);
    }
    (grown.len() > replicas.len()).then_some(grown)
}

/// Gives a topic that has grown the `min.insync.replicas` of a new one.
async fn raise_min_isr(handles: &BrokerHandles, config: &BrokerConfig, topic: &str) -> Result<(), ApiError> {
    let configs = auto_create::topic(config, DEFAULT_REPLICAS, topic).configs;
    let Some(value) = configs.into_iter().find(|(key, _)| key == MIN_ISR).and_then(|(_, value)| value) else {
        return Ok(());
    };
    let resource = ConfigResource::topic(topic);
    let image = handles.metadata.image();
    if image.config(&resource).and_then(|keys| keys.get(MIN_ISR)).is_none_or(|stored| stored != "1") {
        return Ok(());
    }
    own_requests::alter_configs(handles, resource, &[(MIN_ISR.to_owned(), ConfigOp::Set(value))], TIMEOUT_MS)
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brokers(racks: &[&str]) -> Vec<Candidate> {
        (1..).zip(racks).map(|(id, rack)| Candidate { id, rack: Some((*rack).into()) }).collect()
    }

    #[test]
    fn a_partition_keeps_its_replicas_and_grows_to_three() {
        assert_eq!(grow(&[2], 0, &brokers(&["a", "a"])), Some(vec![2, 1]));
        assert_eq!(grow(&[2, 1], 0, &brokers(&["a", "a"])), None);
        assert_eq!(grow(&[9], 0, &brokers(&["a"; 5])), Some(vec![9, 1, 2]));
        assert_eq!(grow(&[3, 2, 1], 0, &brokers(&["a"; 5])), None);
    }

    #[test]
    fn new_replicas_spread_over_racks_and_brokers() {
        let brokers = brokers(&["a", "a", "b", "b", "c"]);
        let grown: Vec<_> = (0..12).filter_map(|partition| grow(&[1], partition, &brokers)).collect();
        assert!(grown.iter().all(|replicas| replicas.contains(&5) && !replicas.contains(&2)), "{grown:?}");
        assert!([3, 4].iter().all(|id| grown.iter().any(|replicas| replicas.contains(id))), "{grown:?}");
    }
}
