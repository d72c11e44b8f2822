//! Withdraws a broker from its clients while its metadata is older than a session, whatever the reason.
//!
//! Such a broker never learns that others lead its partitions and coordinate its groups, and its clients would stay with it
//! for as long as it responds. So it asks the other brokers:
//!
//! | their answers | the broker |
//! |---|---|
//! | one says that it is fenced | refuses clients until its metadata is current |
//! | all still list it, or have exited | serves: nobody has taken over, as when only the quorum is lost |
//! | some are silent | cannot tell isolation from their loss. It serves, but now and then sends its clients to ask elsewhere |
//!
//! If the reason is on this node, its heartbeats still arrive, so it first asks to be fenced.

mod disk;
mod freshness;

use std::convert::Infallible;
use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::MetadataRequest;
use tokio::sync::watch;

use super::BrokerHandles;
use freshness::{MetadataFreshness, MetadataReading};
use klamm_base::clock::MonotonicMs;
use klamm_base::types::NodeId;
use klamm_client::{PeerOptions, is_refused};
use klamm_metadata::MetadataImage;
use klamm_replication::registration::BrokerLifecycle;

/// Pause between two checks.
const CHECK_MS: i64 = 500;
/// Timeout of a request to another broker. One that is only busy must not count as silent.
const ASK_MS: i64 = 2_000;
/// Time for which a broker in doubt refuses clients. It is longer than their default reconnect backoff.
const REFUSAL_MS: i64 = 1_500;
/// Longest time between two such refusals, in sessions.
const REFUSAL_SESSIONS_MAX: i64 = 4;
const OUTDATED: &str = "the node's metadata is outdated";

/// How far a broker has withdrawn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BrokerWithdrawal {
    /// Fault of this node for which it asks to be fenced.
    pub fault: Option<&'static str>,
    /// True while the listeners serve only the other nodes of the quorum.
    pub refuses_clients: bool,
}

impl BrokerWithdrawal {
    pub(crate) fn cause(self) -> Option<&'static str> {
        self.fault.or(self.refuses_clients.then_some(OUTDATED))
    }
}

/// Maintains [`BrokerHandles::withdrawal`]. Runs for ever; dropping the future stops it.
pub async fn run(broker: Arc<BrokerHandles>, lifecycle: Arc<BrokerLifecycle>) {
    let is_cluster = |image: &MetadataImage| image.brokers.len() > 1 || image.controllers.len() > 1;
    broker.metadata.wait_until(&broker.clock, i64::MAX, is_cluster).await;
    broker.logs.store().write_only_on_own_thread();

    let (sender, disk_fault) = watch::channel(None);
    let freshness = MetadataFreshness::new(broker.clock.monotonic_ms());
    let watcher = MetadataWatcher { broker: &broker, lifecycle: &lifecycle, disk_fault, freshness };
    tokio::select! {
        never = disk::watch(&broker, sender) => match never {},
        never = watcher.run() => match never {},
    }
}

/// Why the metadata is outdated, or is about to be.
#[derive(Clone, Copy)]
struct Outage {
    /// Set if the reason is on this node.
    fault: Option<&'static str>,
    is_outdated: bool,
}

struct MetadataWatcher<'a> {
    broker: &'a BrokerHandles,
    lifecycle: &'a BrokerLifecycle,
    disk_fault: watch::Receiver<Option<&'static str>>,
    freshness: MetadataFreshness,
}

impl MetadataWatcher<'_> {
    async fn run(mut self) -> Infallible {
        loop {
            if self.outage().is_some() {
                self.withdraw().await;
            }
            self.pause().await;
        }
    }

    async fn pause(&mut self) {
        tokio::select! {
            () = self.broker.clock.sleep_for(CHECK_MS) => {}
            Ok(()) = self.disk_fault.changed() => {}
        }
    }

    fn session_ms(&self) -> i64 {
        self.broker.metadata.broker_config().broker_session_timeout_ms.into()
    }

    fn outage(&mut self) -> Option<Outage> {
        let metadata = &self.broker.metadata;
        let now_ms = self.broker.clock.monotonic_ms();
        if let Some(committed) = metadata.quorum().status().and_then(|status| status.high_watermark) {
            let leaderless_ms = metadata.quorum().leaderless().map_or(0, |leaderless| leaderless.for_ms);
            let applied = metadata.image().offset + 1;
            self.freshness.observe(MetadataReading {
                served_ms: MonotonicMs::new(now_ms.get() - leaderless_ms),
                committed,
                applied,
            });
        }

        let stuck_ms = self.session_ms().max(disk::write_timeout_ms(self.broker));
        let is_stuck = self.freshness.unapplied_ms(now_ms) > stuck_ms;
        let fault = self.disk_fault.borrow().or(is_stuck.then_some("the node does not apply the metadata"));
        let is_outdated = self.freshness.age_ms(now_ms) > self.session_ms();
        (is_outdated || fault.is_some()).then_some(Outage { fault, is_outdated })
    }

    /// Returns when the outage is over.
    async fn withdraw(&mut self) {
        let broker = self.broker;
        let mut state = BrokerWithdrawal::default();
        let mut refusals = RefusalSchedule::new(broker.clock.monotonic_ms(), self.session_ms());

        while let Some(outage) = self.outage() {
            if outage.fault.is_none() {
                state.fault = None;
            } else if let (Some(fault), None) = (outage.fault, state.fault)
                && is_replaceable(broker).await
            {
                tracing::error!("{fault}, leaving all partitions and clients to other nodes");
                state.fault = Some(fault);
            }
            self.publish(state);

            if !state.refuses_clients && (outage.is_outdated || state.fault.is_some()) {
                let views = ask_peers(broker).await;
                if views.contains(&PeerView::Fenced) {
                    tracing::warn!(
                        "other nodes have taken over, serving no clients until the metadata is current"
                    );
                    state.refuses_clients = true;
                    self.publish(state);
                } else if outage.is_outdated
                    && views.contains(&PeerView::Silent)
                    && !broker.metadata.quorum().needs_this_voter()
                    && refusals.take_due(broker.clock.monotonic_ms())
                {
                    tracing::warn!("{OUTDATED} and other brokers do not answer, disconnecting clients");
                    self.publish(BrokerWithdrawal { refuses_clients: true, ..state });
                    broker.clock.sleep_for(REFUSAL_MS).await;
                    self.publish(state);
                }
            }
            self.pause().await;
        }

        if state != BrokerWithdrawal::default() {
            tracing::info!("the node applies the metadata again, accepting clients");
            self.publish(BrokerWithdrawal::default());
        }
    }

    /// Tells the heartbeats and the listeners.
    fn publish(&self, state: BrokerWithdrawal) {
        let previous = self.broker.withdrawal.send_replace(state);
        if previous.fault.is_some() != state.fault.is_some() {
            self.lifecycle.set_can_write(state.fault.is_none());
        }
    }
}

/// Times at which a broker in doubt refuses its clients: first when a majority would have replaced it, then less often.
struct RefusalSchedule {
    next_ms: MonotonicMs,
    pause_ms: i64,
    pause_ms_max: i64,
}

impl RefusalSchedule {
    fn new(now_ms: MonotonicMs, session_ms: i64) -> Self {
        let pause_ms = session_ms.max(REFUSAL_MS * 2);
        Self { next_ms: now_ms + pause_ms / 2, pause_ms, pause_ms_max: pause_ms * REFUSAL_SESSIONS_MAX }
    }

    fn take_due(&mut self, now_ms: MonotonicMs) -> bool {
        let is_due = now_ms >= self.next_ms;
        if is_due {
            self.next_ms = now_ms + self.pause_ms;
            self.pause_ms = (self.pause_ms * 2).min(self.pause_ms_max);
        }
        is_due
    }
}

/// Without another broker, or a quorum that can elect it, this one is still the best place to read from.
async fn is_replaceable(broker: &BrokerHandles) -> bool {
    let metadata = &broker.metadata;
    if metadata.quorum().needs_this_voter() {
        return false;
    }

    let has_other =
        metadata.image().brokers.values().any(|other| other.id != broker.node_id && other.is_active());
    // This node's metadata does not show a broker that has returned during the outage.
    has_other
        || ask_peers(broker).await.iter().any(|view| matches!(view, PeerView::Listed | PeerView::Fenced))
}

/// What another broker says about this one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PeerView {
    Listed,
    Fenced,
    /// Its machine answers, and nothing listens there. So it has taken nothing over.
    Exited,
    /// It does not answer, or does not serve clients itself.
    Silent,
}

async fn ask_peers(broker: &BrokerHandles) -> Vec<PeerView> {
    let image = broker.metadata.image();
    let others = image.brokers.keys().copied().filter(|id| *id != broker.node_id);
    let peers = others.filter_map(|id| Some((id, broker.offset_peers.to(&image, id)?)));

    join_all(peers.map(async |(id, peer)| {
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        let Ok(reply) = peer.call(request, 4..=12, ASK_MS).await else {
            let options = PeerOptions {
                connect_timeout_ms: CHECK_MS,
                ..PeerOptions::new("klamm-withdrawal", broker.clock.clone())
            };
            return if is_refused(peer.address(), &options).await {
                PeerView::Exited
            } else {
                PeerView::Silent
            };
        };
        let lists = |id: NodeId| reply.response.brokers.iter().any(|listed| listed.node_id.0 == id);
        match (lists(id), lists(broker.node_id)) {
            (false, _) => PeerView::Silent,
            (true, true) => PeerView::Listed,
            (true, false) => PeerView::Fenced,
        }
    }))
    .await
}
