//! Replicas of this broker: follows the leaders in the metadata image (`ReplicaManager.applyDelta`,
//! `ReplicaFetcherManager`).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicI16, AtomicI64, Ordering};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use super::directories::DirectoryReporter;
use super::fetcher::{ReplicaFetcher, ReplicationContext, purpose_of};
use super::isr;
use super::recovery_task::RecoveryTask;
use super::repair::RepairTask;
use super::replica_throttle::{QuotaWindows, ReplicationQuota, is_listed};
use klamm_base::clock::Clock;
use klamm_base::types::{LeaderEpoch, NodeId, TopicIdPartition};
use klamm_client::security::PeerSecurity;
use klamm_client::{Address, ControllerChannel};
use klamm_config::BrokerConfig;
use klamm_log::{BrokerStatus, LogManager, Partition, RegisteredBrokers};
use klamm_metadata::image::{MetadataImage, PartitionImage, TopicImage};
use klamm_metadata::{OwnEpoch, ReplicaListener};
use klamm_storage::WritePurpose;

/// Identifies a fetcher.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct FetcherKey {
    leader: NodeId,
    /// Index of the connection to the leader.
    connection: i32,
}

/// Index of the connection for the topics of coordinators.
const COORDINATORS: i32 = -1;
/// Index of the connection for the topic of tiered storage.
const TIERED_STORAGE: i32 = -2;

/// Parameters of [`ReplicaManager`].
pub struct ReplicaOptions {
    pub node_id: NodeId,
    pub logs: Arc<LogManager>,
    pub clock: Clock,
    /// Static configuration.
    pub config: Arc<BrokerConfig>,
    /// Inter-broker listener.
    pub listener: Arc<str>,
    /// Security of connections to other brokers.
    pub security: Arc<PeerSecurity>,
}

/// Replicas of this broker.
pub struct ReplicaManager {
    environment: Arc<ReplicationContext>,
    runtime: tokio::runtime::Handle,
    listener: Arc<str>,
    /// Limit of what this broker sends to throttled replicas.
    send_quota: ReplicationQuota,
    directories: DirectoryReporter,
    recoveries: RecoveryTask,
    repairs: RepairTask,
    state: Mutex<ReplicaManagerState>,
}

#[derive(Default)]
struct ReplicaManagerState {
    fetchers: HashMap<FetcherKey, Arc<ReplicaFetcher>>,
    /// `num.replica.fetchers`.
    fetchers_per_leader: i32,
    followed: HashMap<Uuid, HashMap<i32, FetcherAssignment>>,
    /// Topics with partitions whose leader has no known address, so that they are not fetched yet.
    unreachable: BTreeSet<Uuid>,
    /// Number of those partitions by their leader.
    without_address: BTreeMap<NodeId, usize>,
}

impl ReplicaManagerState {
    /// Sets the number of connections to each leader. A new number reassigns all partitions.
    fn set_fetchers_per_leader(&mut self, fetchers_per_leader: i32) {
        if self.fetchers_per_leader != fetchers_per_leader {
            self.fetchers_per_leader = fetchers_per_leader;
            self.stop_fetchers();
        }
    }

    /// Stops all fetchers. Their partitions get new ones with the next image in which this process is registered.
    fn stop_fetchers(&mut self) {
        for (topic_id, assignments) in self.followed.drain() {
            for (partition, assignment) in assignments {
                if let Some(fetcher) = self.fetchers.get(&assignment.fetcher) {
                    fetcher.remove(TopicIdPartition { topic_id, partition });
                }
            }
            self.unreachable.insert(topic_id);
        }

        for (_, fetcher) in self.fetchers.drain() {
            fetcher.stop();
        }
    }
}

/// Assignment of a partition to a fetcher.
struct FetcherAssignment {
    leader: NodeId,
    leader_epoch: LeaderEpoch,
    fetcher: FetcherKey,
}

/// State of the followers on this broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FollowerStatistics {
    /// Partitions with their lag behind the leader's high watermark; `None` before the first response.
    pub lags: Vec<(Arc<str>, i32, Option<i64>)>,
    /// Number of partitions that wait for a new leader epoch after an error, or that have a lasting error.
    pub failed: usize,
}

impl ReplicaManager {
    /// Starts without replicas. Has to be called on a tokio runtime.
    pub fn new(options: ReplicaOptions) -> Arc<Self> {
        let ReplicaOptions { node_id, logs, clock, config, listener, security } = options;
        let windows = QuotaWindows {
            count: usize::try_from(config.replication_quota_window_num).unwrap_or(1),
            length_ms: i64::from(config.replication_quota_window_size_seconds) * 1_000,
        };
        let imported = klamm_metadata::imported::directories(logs.store());
        let directories = DirectoryReporter::new(logs.store().properties().directory_id, imported);

        let environment = ReplicationContext {
            security,
            fetched: ReplicationQuota::new(windows),
            node_id,
            clock,
            logs,
            config,
            own_epoch: Mutex::default(),
            unfenced_epoch: AtomicI64::new(-1),
            metadata_version: AtomicI16::new(0),
            stopping: CancellationToken::new(),
            tasks: TaskTracker::new(),
        };

        Arc::new(Self {
            environment: Arc::new(environment),
            runtime: tokio::runtime::Handle::current(),
            listener,
            send_quota: ReplicationQuota::new(windows),
            directories,
            recoveries: RecoveryTask::new(node_id),
            repairs: RepairTask::default(),
            state: Mutex::default(),
        })
    }

    /// Sends ISR changes and the results of recoveries to the controller. Ends when the replicas are stopped.
    pub async fn run_isr_changes(self: Arc<Self>, channel: Arc<ControllerChannel>) {
        let stopping = self.environment.stopping.clone();
        let changes = Box::pin(isr::run(Arc::clone(&self.environment), Arc::clone(&channel)));
        let recoveries = Box::pin(self.recoveries.run(&self.environment, &channel));
        stopping.run_until_cancelled(futures_util::future::join(changes, recoveries)).await;
    }

    /// Repairs damaged and stale logs. Ends when the replicas are stopped.
    pub async fn run_repairs(self: Arc<Self>) {
        let repairs = Box::pin(self.repairs.run(&self.environment, &self.directories, &self.listener));
        self.environment.stopping.run_until_cancelled(repairs).await;
    }

    /// Reports the directories of the replicas to the controller. Ends when the replicas are stopped.
    pub async fn run_directories(self: Arc<Self>, channel: Arc<ControllerChannel>) {
        let stopping = self.environment.stopping.clone();
        stopping.run_until_cancelled(self.directories.run(&self.environment, &channel)).await;
    }

    /// Waits until the controller knows the directory of every replica.
    pub async fn directories_reported(&self) {
        self.directories.wait_until_reported().await;
    }

    /// Stops all fetches and requests, and releases the logs.
    pub async fn stop(&self) {
        self.environment.stopping.cancel();
        self.environment.tasks.close();
        self.environment.tasks.wait().await;
        *self.state.lock() = ReplicaManagerState::default();
    }

    /// True if a fetch of the replica has to wait: it is throttled, it is not in the ISR, and the limit is reached.
    pub fn must_throttle(&self, partition: &Partition, replica: NodeId) -> bool {
        self.is_throttled(partition)
            && self.send_quota.is_exceeded(self.environment.clock.monotonic_ms().get())
            && partition.leading(|leadership, _| !leadership.isr().contains(&replica)).unwrap_or_default()
    }

    /// Records bytes that were sent to a replica.
    pub fn record_sent(&self, partition: &Partition, bytes: u64) {
        if bytes > 0 && self.is_throttled(partition) {
            self.send_quota.record(bytes, self.environment.clock.monotonic_ms().get());
        }
    }

    /// True if this broker limits what it sends of a partition that it leads.
    fn is_throttled(&self, partition: &Partition) -> bool {
        let node_id = self.environment.node_id;
        self.send_quota.is_limited()
            && is_listed(
                &partition.config().leader_replication_throttled_replicas,
                partition.index(),
                node_id,
            )
    }

    /// Returns the state of the followers.
    pub fn followers(&self) -> FollowerStatistics {
        let failed = self.state.lock().without_address.values().sum();
        let mut statistics = FollowerStatistics { failed, ..FollowerStatistics::default() };

        let fetchers: Vec<_> = self.state.lock().fetchers.values().cloned().collect();
        for fetcher in fetchers {
            fetcher.for_each_partition(|log, lag, is_failed| {
                statistics.lags.push((Arc::clone(log.topic()), log.index(), lag));
                statistics.failed += usize::from(is_failed);
            });
        }
        statistics
    }

    /// Passes what the image says about brokers to the logs and the fetchers.
    fn update_brokers(&self, image: &MetadataImage) {
        let brokers = image.brokers.values().map(|broker| {
            let status = BrokerStatus {
                epoch: broker.epoch,
                is_fenced: broker.fenced,
                is_shutting_down: broker.in_controlled_shutdown,
            };
            (broker.id, status)
        });
        self.environment.logs.set_brokers(RegisteredBrokers(brokers.collect()));

        let level = image.metadata_version().unwrap_or_default();
        self.environment.metadata_version.store(level, Ordering::Relaxed);

        let unfenced = image.brokers.get(&self.environment.node_id).filter(|own| !own.fenced);
        self.environment.unfenced_epoch.store(unfenced.map_or(-1, |own| own.epoch), Ordering::Relaxed);
    }

    /// True if this broker is a follower of the partition.
    fn follows(&self, partition: &PartitionImage) -> bool {
        let node_id = self.environment.node_id;
        partition.replicas.contains(&node_id) && partition.leader >= 0 && partition.leader != node_id
    }

    /// Chooses which of the `count` connections to its leader fetches a partition. Internal topics have their own.
    fn fetcher_key(count: i32, topic: &TopicImage, number: i32, leader: NodeId) -> FetcherKey {
        let connection = match purpose_of(&topic.name) {
            WritePurpose::State => COORDINATORS,
            WritePurpose::Metadata => TIERED_STORAGE,
            WritePurpose::Records => {
                let (high, low) = topic.id.as_u64_pair();
                let hash = (high ^ low).wrapping_add(number.unsigned_abs().into()) >> 1;
                let index = i64::try_from(hash).unwrap_or(0) % i64::from(count.max(1));
                i32::try_from(index).unwrap_or(0)
            }
        };
        FetcherKey { leader, connection }
    }

    /// Assigns a fetcher to each partition of the topic that this broker follows and does not fetch yet.
    fn follow(&self, state: &mut ReplicaManagerState, image: &MetadataImage, topic: &TopicImage) {
        let Some(own_epoch) = self.environment.own_epoch() else { return };

        let mut is_unreachable = false;
        for (number, partition) in topic.partitions().filter(|(_, partition)| self.follows(partition)) {
            if state.followed.get(&topic.id).is_some_and(|assignments| assignments.contains_key(&number)) {
                continue;
            }
            let Some(address) = address(image, partition.leader, &self.listener) else {
                is_unreachable = true;
                *state.without_address.entry(partition.leader).or_default() += 1;
                continue;
            };
            let Some(log) = self.environment.logs.get(topic.id, number) else { continue };

            let key = Self::fetcher_key(state.fetchers_per_leader, topic, number, partition.leader);
            let fetcher = state.fetchers.entry(key).or_insert_with(|| {
                let _entered = self.runtime.enter();
                ReplicaFetcher::start(
                    &self.environment,
                    own_epoch,
                    partition.leader,
                    address,
                    purpose_of(&topic.name),
                )
            });

            let leader_epoch = partition.leader_epoch;
            fetcher.add(TopicIdPartition { topic_id: topic.id, partition: number }, log, leader_epoch);
            let assignment = FetcherAssignment { leader: partition.leader, leader_epoch, fetcher: key };
            state.followed.entry(topic.id).or_default().insert(number, assignment);
        }

        if is_unreachable {
            state.unreachable.insert(topic.id);
        }
    }
}

pub(crate) fn address(image: &MetadataImage, broker: NodeId, listener: &str) -> Option<Address> {
    let endpoint = image.brokers.get(&broker)?.endpoint(listener)?;
    Some(Address { host: Arc::clone(&endpoint.host), port: endpoint.port })
}

impl ReplicaListener for ReplicaManager {
    fn set_own_epoch(&self, epoch: Option<OwnEpoch>) {
        let before = std::mem::replace(&mut *self.environment.own_epoch.lock(), epoch);
        if before != epoch {
            self.state.lock().stop_fetchers();
        }

        if before.is_some() && epoch.is_none() {
            tracing::warn!(
                "replication stopped: this broker was unregistered, or another process has its id"
            );
        }
    }

    /// Stops fetches of partitions that have another leader or leader epoch, or no replica here any more.
    fn before_role_change(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>, config: &BrokerConfig) {
        self.update_brokers(image);
        self.send_quota.set_rate(config.leader_replication_throttled_rate());
        self.environment.fetched.set_rate(config.follower_replication_throttled_rate());

        let mut state = self.state.lock();
        state.set_fetchers_per_leader(config.num_replica_fetchers);
        let ReplicaManagerState { fetchers, followed, .. } = &mut *state;

        for topic_id in topics {
            let Some(assignments) = followed.get_mut(topic_id) else { continue };
            let topic = image.topics.by_id(*topic_id);
            assignments.retain(|number, assignment| {
                let partition = topic.and_then(|topic| topic.partition(*number));
                let stays = partition.is_some_and(|partition| {
                    self.follows(partition)
                        && partition.leader == assignment.leader
                        && partition.leader_epoch == assignment.leader_epoch
                });
                if !stays && let Some(fetcher) = fetchers.get(&assignment.fetcher) {
                    fetcher.remove(TopicIdPartition { topic_id: *topic_id, partition: *number });
                }
                stays
            });
            if assignments.is_empty() {
                followed.remove(topic_id);
            }
        }

        // A restarted leader needs a new connection. A fetch on the old one would block until its timeout if the machine
        // was switched off, or has another address now.
        for (_, fetcher) in fetchers.extract_if(|_, fetcher| fetcher.is_empty()) {
            fetcher.stop();
        }
    }

    /// Starts fetches of partitions that are led elsewhere.
    fn after_role_change(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>) {
        self.repairs.update(self.environment.node_id, image, topics, &self.environment.logs);

        let mut state = self.state.lock();
        for (key, fetcher) in &state.fetchers {
            if let Some(address) = address(image, key.leader, &self.listener) {
                fetcher.set_address(address);
            }
        }

        let unreachable = std::mem::take(&mut state.unreachable);
        let reported = std::mem::take(&mut state.without_address);
        for topic in topics.union(&unreachable).filter_map(|id| image.topics.by_id(*id)) {
            self.follow(&mut state, image, topic);
        }

        for leader in state.without_address.keys().filter(|leader| !reported.contains_key(leader)) {
            let listener = &*self.listener;
            tracing::warn!(
                leader,
                listener,
                "cannot replicate: the leader does not advertise the inter-broker listener"
            );
        }

        drop(state);
        self.directories.update(image, topics);
        self.recoveries.update(image, topics, self.environment.clock.monotonic_ms());
    }
}
