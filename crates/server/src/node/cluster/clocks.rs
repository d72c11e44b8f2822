//! Compares this node's wall clock with those of the other nodes, through a tagged field of ApiVersions.
//!
//! A node that answers without its time, such as Apache Kafka, does not count. One that does not answer counts, and
//! confirms nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use indicatif::HumanDuration;

use crate::node::BrokerHandles;
use klamm_activity::problems::{ClassifiedProblem, ProblemKind};
use klamm_base::clock::{Clock, ClockComparison, ClockStanding};
use klamm_base::types::NodeId;
use klamm_client::security::PeerSecurity;
use klamm_client::{Address, Peer, PeerOptions, versions_request};
use klamm_metadata::MetadataImage;
use klamm_protocol::tags::CLOCK;

/// Time between two comparisons while this node's clock is agreed.
const INTERVAL_MS: i64 = 10_000;
/// Interval in which the verdict is checked. Any other leads to a comparison.
const CHECK_MS: i64 = 1_000;
const TIMEOUT_MS: i64 = 5_000;

type Peers = BTreeMap<NodeId, Arc<Peer>>;

enum ClockAnswer {
    /// The node's wall-clock time at zero of this node's monotonic clock. The network's delay makes it earlier.
    Epoch(i64),
    Abstention,
    Missing,
}

/// Encodes the answer to another node: this node's id and the time of its machine.
pub(crate) fn answer(broker: &BrokerHandles) -> Bytes {
    let mut field = Vec::new();
    field.put_i32(broker.node_id);
    field.put_i64(broker.clock.now_ms());
    field.into()
}

/// Keeps the comparison of the logs' clock up to date. Runs until it is dropped.
pub(crate) async fn run(broker: Arc<BrokerHandles>) {
    let clock = &broker.clock;
    let log_clock = broker.logs.clock();
    broker.metadata.caught_up().await;

    let mut peers = Peers::new();
    let mut is_apart = false;
    loop {
        if let Some(current) = connect(&broker, &peers) {
            peers = current;
            let mut epochs = vec![clock.epoch_ms()];
            let comparison = compare(clock, &peers, &mut epochs).await;
            if let Some(latest_ms) = epochs[1..].iter().max() {
                log_clock.set_latest_epoch(*latest_ms);
            }
            // Without a majority, a conflict among those that have answered still says more than nothing.
            let partial = ClockComparison::of(&epochs, epochs.len());
            let is_news = !partial.is_conclusive() && log_clock.standing() == ClockStanding::Unconfirmed;
            if let Some(comparison) = comparison.or(is_news.then_some(partial)) {
                log_clock.set_comparison(comparison);
            }
        }
        let _ = broker.clocks_compared.set(());

        let was_apart = is_apart;
        is_apart = matches!(log_clock.standing(), ClockStanding::Apart { .. });
        if let Some(found) = problem(&broker).filter(|_| is_apart && !was_apart) {
            tracing::error!("{} {}", found.problem.cause, found.problem.fix);
        } else if was_apart && !is_apart {
            tracing::info!("the clock agrees with those of the other nodes again");
        }

        if peers.is_empty() && broker.metadata.quorum().is_only_voter() {
            let has_others = |image: &MetadataImage| image.brokers.len() > 1 || image.controllers.len() > 1;
            broker.metadata.wait_until(clock, i64::MAX, has_others).await;
        }
        let pause_ms = if peers.is_empty() { CHECK_MS } else { INTERVAL_MS };
        let next_ms = clock.monotonic_ms() + pause_ms;
        loop {
            clock.sleep_for(CHECK_MS).await;
            let is_agreed = matches!(log_clock.standing(), ClockStanding::Agreed { .. });
            if !is_agreed || is_apart || clock.monotonic_ms() >= next_ms {
                break;
            }
        }
    }
}

/// Returns connections to the other voters and brokers; `None` while the voters are unknown. A controller need not be able to
/// reach brokers, and a fenced broker without replicas may be gone for good.
fn connect(broker: &BrokerHandles, known: &Peers) -> Option<Peers> {
    let image = broker.metadata.image();
    let quorum = broker.metadata.quorum();
    let mut routes = BTreeMap::<NodeId, (Address, &Arc<PeerSecurity>)>::new();

    if broker.metadata.broker_config().roles().broker {
        for other in image.brokers.values() {
            if (!other.fenced || image.topics.iter().any(|topic| topic.has_replica(other.id)))
                && let Some(endpoint) = broker.offset_peers.endpoint(other)
            {
                let address = Address { host: Arc::clone(&endpoint.host), port: endpoint.port };
                routes.insert(other.id, (address, &broker.broker_security));
            }
        }
    }
    // A controller listener also answers while its broker is starting.
    for (id, voter) in quorum.voters()?.0 {
        let named = voter.endpoints.iter().find(|endpoint| endpoint.listener == quorum.listener());
        if let Some(endpoint) = named.or(voter.endpoints.first()) {
            let address = Address { host: endpoint.host.as_str().into(), port: endpoint.port };
            routes.insert(id, (address, &broker.controller_security));
        }
    }
    routes.remove(&broker.node_id);

    let client_id = format!("broker-{}-clock", broker.node_id);
    let mut peers = Peers::new();
    for (id, (address, security)) in routes {
        let peer = known.get(&id).filter(|peer| *peer.address() == address).cloned().unwrap_or_else(|| {
            Peer::new(address, PeerOptions::new(&client_id, broker.clock.clone()).with_security(security))
        });
        peers.insert(id, peer);
    }
    Some(peers)
}

/// Asks the nodes until most of them agree, and adds their epochs. Returns `None` if that takes nodes which do not answer: the last comparison is
/// then the better one.
async fn compare(clock: &Clock, peers: &Peers, epochs: &mut Vec<i64>) -> Option<ClockComparison> {
    let mut answers: FuturesUnordered<_> = peers.iter().map(|(id, peer)| ask(clock, *id, peer)).collect();
    let mut nodes = peers.len() + 1;

    loop {
        let comparison = ClockComparison::of(epochs, nodes);
        if comparison.is_conclusive() || epochs.len() == nodes {
            return Some(comparison);
        }
        match answers.next().await? {
            ClockAnswer::Epoch(epoch_ms) => epochs.push(epoch_ms),
            ClockAnswer::Abstention => nodes -= 1,
            ClockAnswer::Missing => {}
        }
    }
}

async fn ask(clock: &Clock, id: NodeId, peer: &Peer) -> ClockAnswer {
    let request = versions_request().with_unknown_tagged_field(CLOCK.into(), Bytes::new());
    let Ok(mut reply) = peer.call(request, 3..=4, TIMEOUT_MS).await else { return ClockAnswer::Missing };
    let Some(mut field) = reply.response.unknown_tagged_fields.remove(&CLOCK.into()) else {
        return ClockAnswer::Abstention;
    };

    match (field.try_get_i32(), field.try_get_i64()) {
        // An address on loopback can lead to another node, or to this one.
        (Ok(node), Ok(now_ms @ 0..)) if node == id => ClockAnswer::Epoch(now_ms - clock.monotonic_ms().get()),
        _ => ClockAnswer::Missing,
    }
}

/// Reports a clock by which nothing expires.
pub(crate) fn problem(broker: &BrokerHandles) -> Option<ClassifiedProblem> {
    const EFFECT: &str = "so no records, offsets or tombstones expire on it";

    match broker.logs.clock().standing() {
        ClockStanding::Apart { ahead_ms } => {
            let distance = HumanDuration(Duration::from_millis(ahead_ms.unsigned_abs()));
            let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
            Some(ProblemKind::ClockSkew.found(
                format!("The node's clock is {distance} {direction} those of the other nodes, {EFFECT}."),
                "Synchronize the clocks of all nodes with NTP. No restart is needed.",
            ))
        }
        ClockStanding::Unconfirmed if broker.clocks_compared.initialized() => Some(ProblemKind::ClockSkew.found(
            format!("No majority of the nodes has confirmed the node's clock, {EFFECT}."),
            "Start the other nodes, or remove those that are gone with `klamm decommission`. Check that all clocks are \
             synchronized.",
        )),
        ClockStanding::Unconfirmed | ClockStanding::Agreed { .. } => None,
    }
}
