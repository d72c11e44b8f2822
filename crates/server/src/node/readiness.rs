//! Readiness of a node, with the reason if it is not ready.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::cluster::vote;
use super::{BrokerHandles, problems};
use klamm_base::types::NodeId;
use klamm_metadata::image::{MetadataImage, NO_LEADER, PartitionImage};
use klamm_quorum::LeaderlessStatus;
use klamm_replication::lifecycle::BrokerState;
use klamm_replication::registration::BrokerLifecycle;
use klamm_storage::StoreHealth;

/// A node without a controller for this time is not ready: the default of `broker.session.timeout.ms`. Its topics
/// cannot be changed, no replica leaves an ISR, and producers with acks=all may wait forever. When no node has a
/// controller, they still have to find each other, as at the first start of a cluster.
const LEADERLESS_MS: i64 = 9_000;

/// Progress of a node's start, for the readiness check.
#[derive(Default)]
pub struct StartupProgress {
    lifecycle: Mutex<Option<Arc<BrokerLifecycle>>>,
    is_started: AtomicBool,
}

impl StartupProgress {
    /// Marks that the metadata is loaded, and that the node registers if it is a broker.
    pub fn joins(&self, lifecycle: Option<Arc<BrokerLifecycle>>) {
        *self.lifecycle.lock() = lifecycle;
    }

    /// Marks the start as complete.
    pub fn set_started(&self) {
        self.is_started.store(true, Ordering::Relaxed);
    }

    /// Kafka's `BrokerState`: 3 for a running controller, 1 for a node that waits for the metadata.
    pub(crate) fn broker_state(&self, broker: &BrokerHandles) -> i64 {
        if broker.stopping.is_cancelled() {
            return BrokerState::ShuttingDown as i64;
        }

        let state = match self.lifecycle() {
            Some(lifecycle) => *lifecycle.state().borrow(),
            None if self.is_started.load(Ordering::Relaxed) => BrokerState::Running,
            None => BrokerState::Starting,
        };
        state as i64
    }

    /// Reason why clients are not served; `None` if they are.
    pub fn why_not_ready(&self, broker: &BrokerHandles) -> Option<String> {
        self.why_not_ready_for(broker, StoreHealth::accepts_records)
    }

    /// As [`Self::why_not_ready`], for clients to which the store is good enough if `suffices` says so.
    pub fn why_not_ready_for(
        &self,
        broker: &BrokerHandles,
        suffices: fn(&StoreHealth) -> bool,
    ) -> Option<String> {
        if let Some(conflict) = broker.identity_conflict().or_else(|| broker.metadata.quorum().conflict()) {
            return Some(conflict);
        }

        let health = broker.logs.store().health().borrow().clone();
        // The health explains a failure, but knows of a hang only later.
        let withdrawal = *broker.withdrawal.borrow();
        if let Some(cause) = withdrawal.fault
            && !health.has_failed()
        {
            return Some(cause.to_owned());
        }

        let inputs = self.readiness_inputs(broker);
        if !inputs.is_stopping && !suffices(&health) {
            return Some(health.to_string());
        }
        inputs.why_not_ready().or_else(|| withdrawal.cause().map(str::to_owned))
    }

    fn readiness_inputs(&self, broker: &BrokerHandles) -> ReadinessInputs {
        let lifecycle = self.lifecycle();
        ReadinessInputs {
            is_stopping: broker.stopping.is_cancelled(),
            is_started: self.is_started.load(Ordering::Relaxed),
            state: lifecycle.as_ref().map(|lifecycle| *lifecycle.state().borrow()),
            fenced: broker
                .metadata
                .image()
                .brokers
                .get(&broker.metadata.node_id())
                .filter(|registration| registration.incarnation_id == broker.metadata.incarnation_id())
                .map(|registration| registration.fenced),
            leaderless: broker.metadata.quorum().leaderless(),
        }
    }

    fn lifecycle(&self) -> Option<Arc<BrokerLifecycle>> {
        self.lifecycle.lock().clone()
    }
}

/// Reason why the next node of a rolling restart has to wait for this one. It names no topic, as probes need no login.
pub fn why_not_in_sync(image: &MetadataImage, node: NodeId, default_min_isr: i32) -> Option<String> {
    let mut count = 0;
    for topic in image.topics.iter() {
        let min_isr = problems::min_isr(image, topic, default_min_isr);
        count += topic.partitions().filter(|(_, partition)| is_catching_up(partition, node, min_isr)).count();
    }

    (count > 0).then(|| format!("{count} replica(s) of this node are not in sync"))
}

/// Reason why a rolling restart has to wait for this controller: the quorum cannot count on its vote.
pub fn why_not_voting(broker: &BrokerHandles) -> Option<String> {
    let finding = vote::awaited(broker)?;
    Some(format!("this controller does not vote. {} {}", finding.problem.cause, finding.problem.fix))
}

/// A partition relies on a replica that is still being added only if it has too few others, as after a restore.
/// Nothing can be fetched without a leader.
fn is_catching_up(partition: &PartitionImage, node: NodeId, min_isr: usize) -> bool {
    let established = partition.replicas.len().saturating_sub(partition.adding_replicas.len());
    partition.replicas.contains(&node)
        && !partition.isr.contains(&node)
        && (established < min_isr || !partition.adding_replicas.contains(&node))
        && partition.leader != NO_LEADER
}

/// State of a node on which its readiness depends.
#[derive(Clone, Debug)]
struct ReadinessInputs {
    is_stopping: bool,
    is_started: bool,
    /// `None` before the metadata is loaded, and on a node that is only a controller.
    state: Option<BrokerState>,
    /// `None` if the node is not registered as a broker.
    fenced: Option<bool>,
    leaderless: Option<LeaderlessStatus>,
}

impl ReadinessInputs {
    fn why_not_ready(&self) -> Option<String> {
        let why = self.why_not_serving();

        // A missing controller is named too, as it is the reason why a broker is fenced.
        if let Some(leaderless) = &self.leaderless
            && leaderless.for_ms >= LEADERLESS_MS
            && !self.is_stopping
        {
            return Some(match why {
                Some(why) => format!("{why}; {leaderless}"),
                None => leaderless.to_string(),
            });
        }
        why.map(str::to_owned)
    }

    fn why_not_serving(&self) -> Option<&'static str> {
        let why = match self.state {
            _ if self.is_stopping => "the node is stopping",
            Some(BrokerState::ShuttingDown) => "the broker is stopping",
            Some(BrokerState::PendingControlledShutdown) => {
                "the broker is transferring leadership before shutdown"
            }
            Some(BrokerState::Starting) => "the broker is starting: registering and loading metadata",
            Some(BrokerState::Recovery) => {
                "the broker has loaded the metadata and is waiting for a controller to unfence it"
            }
            Some(BrokerState::Running) if self.fenced == Some(true) => {
                "the broker is fenced: the controller received no heartbeat in time"
            }
            Some(BrokerState::Running) if self.fenced.is_none() => "the broker is not registered",
            Some(BrokerState::Running) if self.is_started => return None,
            Some(BrokerState::Running) => {
                "the broker is creating its initial topics, or loading schemas, or becoming a voter"
            }
            None if self.is_started => return None,
            None => "the node is starting: waiting for metadata",
        };
        Some(why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READY: ReadinessInputs = ReadinessInputs {
        is_stopping: false,
        is_started: true,
        state: Some(BrokerState::Running),
        fenced: Some(false),
        leaderless: None,
    };

    #[test]
    fn a_node_waits_only_for_needed_replicas_that_have_a_leader() {
        let mut model = klamm_metadata::controller::testing::Model::with_brokers(&[1]);
        let id = model.create(klamm_metadata::command::NewTopic::with_defaults("t")).expect("a topic");
        assert_eq!(why_not_in_sync(&model.image, 1, 1), None);
        let created = model.image.topics.by_id(id).and_then(|topic| topic.partition(0)).expect("a partition");
        let partition =
            PartitionImage { replicas: vec![1, 2, 3], adding_replicas: vec![3], ..created.clone() };
        assert_eq!([1, 2, 3, 4].map(|node| is_catching_up(&partition, node, 2)), [false, true, false, false]);
        assert!(is_catching_up(&partition, 3, 3));
        assert!(!is_catching_up(&PartitionImage { leader: NO_LEADER, ..partition }, 2, 2));
    }

    #[test]
    fn a_broker_is_ready_when_it_is_unfenced_and_has_started() {
        assert_eq!(READY.why_not_ready(), None);
        let controller = ReadinessInputs { state: None, fenced: None, ..READY };
        assert_eq!(controller.why_not_ready(), None);
        let leaderless = |for_ms| {
            let unreachable = vec![(1, "one:9".to_owned())];
            ReadinessInputs { leaderless: Some(LeaderlessStatus { for_ms, unreachable }), ..READY }
        };
        assert_eq!(leaderless(LEADERLESS_MS - 1).why_not_ready(), None, "a new leader may be elected");
        let in_state = |state| ReadinessInputs { state: Some(state), ..READY };
        for (facts, why) in [
            (ReadinessInputs { state: None, is_started: false, ..READY }, "waiting for metadata"),
            (in_state(BrokerState::Starting), "registering"),
            (in_state(BrokerState::Recovery), "waiting for a controller to unfence it"),
            (ReadinessInputs { is_started: false, ..READY }, "creating its initial topics"),
            (ReadinessInputs { fenced: Some(true), ..READY }, "is fenced: the controller"),
            (ReadinessInputs { fenced: None, ..READY }, "is not registered"),
            (in_state(BrokerState::PendingControlledShutdown), "transferring leadership"),
            (in_state(BrokerState::ShuttingDown), "the broker is stopping"),
            (ReadinessInputs { is_stopping: true, ..READY }, "the node is stopping"),
            (leaderless(LEADERLESS_MS), "unreachable voters: 1 at one:9"),
            (
                ReadinessInputs { state: None, is_started: false, ..leaderless(99_000) },
                "metadata; no controller has been active for 99 s",
            ),
        ] {
            let found = facts.why_not_ready();
            assert!(found.as_deref().is_some_and(|found| found.contains(why)), "{facts:?}: {found:?}");
        }
    }
}
