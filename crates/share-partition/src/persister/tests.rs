#![expect(clippy::unwrap_used, reason = "a test")]

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::*;
use klamm_base::types::SHARE_GROUP_STATE_TOPIC;
use klamm_config::TopicConfig;
use klamm_config::meta_properties::StoreOptions;
use klamm_coordinator::share_state::coordinator::{ShareContext, ShareTopicLookup};
use klamm_coordinator::share_state::settings::ShareCoordinatorSettings;
use klamm_coordinator::{CoordinatorOptions, CoordinatorTopic};
use klamm_log::{LogManager, LogSettings};
use klamm_storage::{Durability, Store, WriteBatch};

const STATE: Uuid = Uuid::from_u128(1);
const ORDERS: Uuid = Uuid::from_u128(2);

/// Metadata of a cluster with one broker.
struct Cluster {
    coordinator: Mutex<CoordinatorLocation>,
    created: AtomicU64,
}

impl Brokers for Arc<Cluster> {
    fn coordinator(&self, _state_partition: i32) -> CoordinatorLocation {
        *self.coordinator.lock()
    }

    fn connection(&self, _id: NodeId) -> Option<Arc<Peer>> {
        None
    }

    fn create_state_topic(&self) -> BoxFuture<'static, ()> {
        let this = Self::clone(self);
        Box::pin(async move {
            this.created.fetch_add(1, Ordering::SeqCst);
            tokio::task::yield_now().await;
            *this.coordinator.lock() = CoordinatorLocation::Local;
        })
    }

    fn has_topic(&self, topic_id: Uuid) -> bool {
        topic_id == ORDERS
    }
}

struct SingleTopic;

impl ShareTopicLookup for SingleTopic {
    fn partition_count(&self, topic_id: Uuid) -> Option<i32> {
        (topic_id == ORDERS).then_some(3)
    }
}

struct World {
    clock: Clock,
    cluster: Arc<Cluster>,
    own: Arc<ShareCoordinator>,
    persister: Persister,
    store: Store,
    _directory: tempfile::TempDir,
}

impl World {
    fn new(coordinator: CoordinatorLocation) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let clock = Clock::virtual_at(0);
        let store = Store::open(directory.path(), &StoreOptions { node_id: 1, cluster_id: None }).unwrap();
        let logs = LogManager::open(store.clone(), clock.clone(), LogSettings::default()).unwrap();
        logs.create(SHARE_GROUP_STATE_TOPIC, STATE, 0, Arc::new(TopicConfig::default())).unwrap();
        let settings = ShareCoordinatorSettings::default();
        let own = ShareCoordinator::new(
            clock.clone(),
            logs,
            CoordinatorOptions { partitions: 50, write_timeout_ms: 5_000 },
            ShareContext::new(settings, Arc::new(SingleTopic)),
        );
        let cluster = Arc::new(Cluster { coordinator: Mutex::new(coordinator), created: AtomicU64::new(0) });
        let brokers = Arc::new(Arc::clone(&cluster));
        let persister = Persister::new(Arc::clone(&own), brokers, clock.clone(), 30_000);
        Self { clock, cluster, own, persister, store, _directory: directory }
    }

    fn lead(&self) {
        self.own.lead(&CoordinatorTopic { id: STATE, partition_count: 1, led_partitions: vec![(0, 0)] });
    }

    /// Runs a future on virtual time. Returns its result and the time that passed. Disk writes take no virtual time.
    async fn passes<T>(&self, asked: impl Future<Output = T>) -> (T, i64) {
        let began_ms = self.clock.monotonic_ms();
        let passing = async {
            loop {
                tokio::task::yield_now().await;
                self.store.commit_blocking(WriteBatch::new(), Durability::Process).unwrap();
                self.clock.advance(10);
            }
        };
        tokio::select! {
            biased;
            answer = asked => (answer, self.clock.monotonic_ms() - began_ms),
            () = passing => unreachable!("time never ends"),
        }
    }
}

fn orders(partition: i32) -> SharePartition {
    SharePartition { group_id: "g".into(), topic_id: ORDERS, partition }
}

#[tokio::test]
async fn first_request_creates_the_topic() {
    let world = World::new(CoordinatorLocation::NoTopic);
    world.lead();
    let asked = (0..3).map(|partition| world.persister.initialize(orders(partition), 1, 0));
    for initialized in futures_util::future::join_all(asked).await {
        initialized.unwrap();
    }
    assert_eq!(world.cluster.created.load(Ordering::SeqCst), 1);
    world.persister.write(orders(1), 1, 0, 5, 0, Vec::new()).await.unwrap();
    assert_eq!(world.persister.read(orders(1), 0).await.unwrap().start_offset, 5);
    assert_eq!(world.persister.read_summary(orders(1), 0).await.unwrap().start_offset, 5);
    world.persister.delete(orders(1)).await.unwrap();
    assert_eq!(world.persister.read(orders(1), 0).await.unwrap_err().code, ErrorCode::InvalidRequest);
}

#[tokio::test]
async fn request_is_retried_while_the_coordinator_moves() {
    let world = World::new(CoordinatorLocation::Local);
    let (answer, after_ms) = world.passes(world.persister.initialize(orders(0), 1, 0)).await;
    assert_eq!(answer.unwrap_err().code, ErrorCode::NotCoordinator);
    assert!(after_ms >= RETRY_TIMEOUT_MS, "{after_ms}");
    let moves = async {
        world.clock.sleep_for(500).await;
        *world.cluster.coordinator.lock() = CoordinatorLocation::Local;
    };
    // Another broker, which cannot be reached, is the coordinator for now.
    *world.cluster.coordinator.lock() = CoordinatorLocation::Broker(2);
    world.lead();
    while world.own.read_summary(&orders(0)).await.is_err() {}
    let both = futures_util::future::join(world.persister.initialize(orders(0), 1, 0), moves);
    let ((answer, ()), after_ms) = world.passes(both).await;
    answer.unwrap();
    assert!(after_ms >= 500, "{after_ms}");
}

#[tokio::test]
async fn request_for_a_deleted_topic_is_not_retried() {
    let world = World::new(CoordinatorLocation::Local);
    world.lead();
    let gone = SharePartition { topic_id: Uuid::from_u128(3), ..orders(0) };
    let asked = world.persister.delete(gone).await;
    assert_eq!(asked.unwrap_err().code, ErrorCode::UnknownTopicOrPartition);
    let (answer, after_ms) = world.passes(world.persister.delete(orders(3))).await;
    assert_eq!(answer.unwrap_err().code, ErrorCode::UnknownTopicOrPartition);
    assert!(after_ms >= RETRY_TIMEOUT_MS, "{after_ms}");
}

#[tokio::test]
async fn stopping_the_broker_ends_retries() {
    let world = World::new(CoordinatorLocation::Unavailable);
    let asked = world.persister.initialize(orders(0), 1, 0);
    let stops = async { world.persister.stop() };
    let (answer, ()) = futures_util::future::join(asked, stops).await;
    assert_eq!(answer.unwrap_err().code, ErrorCode::CoordinatorNotAvailable);
}
