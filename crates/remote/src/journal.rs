//! `__remote_log_metadata`: every broker follows all of its partitions as a client, and leaders append to it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use tokio::sync::{OnceCell, watch};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::bucket::Bucket;
use super::record::{self, metadata_partition};
use super::segment::{RemoteSegment, SegmentEvent};
use super::snapshot::SavedSchemas;
use super::view::{SegmentView, last_copied};
use super::{RemoteError, TierHost};
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TimestampMs, TopicIdPartition};
use klamm_client::admin::nodes::{described_quorum, quorum_request};
use klamm_client::admin::topics::NewTopic;
use klamm_client::client_config::ClientConfig;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check, refuse, unless};
use klamm_client::offsets::{EARLIEST, LATEST};
use klamm_client::partition::{
    batches, fetch_at, fetch_request, fetched, listed_offset, offset_at, offsets_request, produce_request,
    produced,
};
use klamm_config::{BrokerConfig, ConfigError};
use klamm_metadata::{MetadataImage, TopicImage};
use klamm_protocol::batch::{BatchBuilder, BatchView};
use klamm_protocol::messages::{Body as _, Request};

pub const TOPIC: &str = klamm_log::REMOTE_METADATA_TOPIC;
pub const DEFAULT_PARTITIONS: i32 = 50;
/// Client id of the requests to the topic, whose writes may use the reserve of a full disk.
pub const CLIENT_ID: &str = "klamm-tiered-storage";
const FETCH_WAIT_MS: i32 = 2_000;
const FETCH_BYTES: i32 = 1 << 20;
/// Time for which a broker waits for replicas or for the controller.
const BROKER_TIMEOUT_MS: i32 = 5_000;
const REQUEST_TIMEOUT_MS: i64 = 7_000;
/// Time for which a request is repeated during an election, and for which this broker may lag behind the topic.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which this broker's metadata may lag behind the controller's.
const METADATA_TIMEOUT_MS: i64 = 10_000;
const RETRY: Duration = Duration::from_millis(200);
/// Events in one batch, which then stays below the default `max.message.bytes`.
const BATCH_EVENTS: usize = 200;

pub(crate) type Reply<'a, T> = BoxFuture<'a, Result<T, RemoteError>>;

/// Ordered, durable log of the events of remote segments.
pub(crate) trait SegmentJournal: Send + Sync {
    /// Identifies the journal, and so the cluster; `None` until it exists.
    fn id(&self) -> Option<Uuid>;

    /// Returns what this broker has read; `None` until it has reached the end once.
    fn view(&self, partition: TopicIdPartition) -> Option<SegmentView>;

    /// Returns a view with all events that were committed before this call.
    fn current_view(&self, partition: TopicIdPartition) -> Reply<'_, SegmentView>;

    /// Waits until the logs have the configurations and roles that the controller had committed before this call.
    fn await_metadata(&self) -> Reply<'_, ()>;

    /// Returns the segment of any partition whose copy began last, among those that are copied.
    fn last_copied(&self) -> Reply<'_, Option<Arc<RemoteSegment>>>;

    /// Saves the schemas that are registered by now to a claimed bucket, unless snapshots are off.
    fn save_schemas<'a>(&'a self, bucket: &'a Bucket) -> Reply<'a, ()>;

    /// Appends events of a partition, and returns a view with them. After an error they may be appended, even later.
    fn publish(&self, partition: TopicIdPartition, events: Vec<SegmentEvent>) -> Reply<'_, SegmentView>;
}

/// Settings of the topic, from the keys of Kafka's `TopicBasedRemoteLogMetadataManager`.
#[derive(Clone, Debug)]
pub struct TopicSettings {
    pub partitions: i32,
    replicas: Option<i16>,
    min_in_sync: Option<i16>,
    retention_ms: i64,
    /// Keys that have no effect, without their prefix.
    pub unused: Vec<String>,
}

impl TopicSettings {
    /// # Errors
    /// A value is invalid.
    pub fn of(config: &BrokerConfig) -> Result<Self, ConfigError> {
        fn take<T: TryFrom<i64>>(
            keys: &mut BTreeMap<&str, &str>,
            name: &str,
            least: i64,
        ) -> Result<Option<T>, ConfigError> {
            let key = format!("remote.log.metadata.topic.{name}");
            let Some(text) = keys.remove(key.as_str()) else { return Ok(None) };
            let number = text
                .parse()
                .ok()
                .filter(|number| *number >= least)
                .and_then(|number| T::try_from(number).ok());
            number
                .map(Some)
                .ok_or_else(|| ConfigError::value(&key, text, format!("Value must be at least {least}")))
        }
        let mut keys = config.remote_metadata_keys();
        Ok(Self {
            partitions: take(&mut keys, "num.partitions", 1)?.unwrap_or(DEFAULT_PARTITIONS),
            replicas: take(&mut keys, "replication.factor", 1)?,
            min_in_sync: take(&mut keys, "min.isr", 1)?,
            retention_ms: take(&mut keys, "retention.ms", -1)?.unwrap_or(-1),
            unused: keys.into_keys().map(str::to_owned).collect(),
        })
    }

    /// Returns the replication factor and the configuration for a cluster with this many brokers. An event on which a
    /// replica relies must outlast a power failure.
    pub fn for_brokers(&self, brokers: usize) -> (i16, Vec<(&'static str, String)>) {
        let replicas = self.replicas.unwrap_or_else(|| i16::try_from(brokers.clamp(1, 3)).unwrap_or(1));
        // With fewer replicas, it is as durable as the topics whose segments it lists.
        let min_in_sync = self.min_in_sync.or((replicas > 2).then_some(2));

        let configs = [
            ("cleanup.policy", "delete".to_owned()),
            ("retention.ms", self.retention_ms.to_string()),
            ("retention.bytes", "-1".to_owned()),
            ("flush.messages", "1".to_owned()),
        ];
        let min_in_sync = min_in_sync.map(|count| ("min.insync.replicas", count.to_string()));
        (replicas, configs.into_iter().chain(min_in_sync).collect())
    }
}

/// Next record to read in a partition of the topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct JournalPosition {
    offset: Offset,
    /// Leader epoch of the last batch.
    epoch: Option<LeaderEpoch>,
    /// True once the position has reached the high watermark.
    is_loaded: bool,
}

#[derive(Debug, Default)]
struct JournalState {
    topic_id: Uuid,
    positions: HashMap<i32, JournalPosition>,
    views: HashMap<TopicIdPartition, SegmentView>,
    /// Why the last fetch failed.
    failure: Option<RemoteError>,
}

/// [`SegmentJournal`] in the topic.
pub(crate) struct TopicJournal {
    host: Arc<TierHost>,
    settings: TopicSettings,
    /// Clients for requests, and for fetches, which would delay those.
    clients: OnceCell<[Arc<Cluster>; 2]>,
    state: watch::Sender<JournalState>,
    pub schemas: SavedSchemas,
}

impl TopicJournal {
    pub fn new(host: Arc<TierHost>, settings: TopicSettings) -> Self {
        Self {
            host,
            settings,
            clients: OnceCell::new(),
            state: watch::Sender::default(),
            schemas: SavedSchemas::default(),
        }
    }

    async fn clients(&self) -> Result<&[Arc<Cluster>; 2], Failure> {
        let connect = || async {
            let config = ClientConfig::new(&BTreeMap::new(), CLIENT_ID)?;
            let config = ClientConfig { request_timeout_ms: REQUEST_TIMEOUT_MS, ..config };
            let cluster =
                Cluster::over(Arc::clone(&self.host.transport), self.host.address.clone(), config).await?;
            Ok([cluster.with_own_connections(), cluster])
        };
        self.clients.get_or_try_init(connect).await
    }

    /// Returns a client with the principal of this node.
    pub async fn client(&self) -> Result<&Arc<Cluster>, Failure> {
        Ok(&self.clients().await?[0])
    }

    /// Returns metadata with all changes that the controller had committed before this call.
    pub async fn current_image(&self) -> Result<Arc<MetadataImage>, RemoteError> {
        let (quorum, _) = described_quorum(self.client().await?.ask(quorum_request()).await?)?;
        let metadata = &self.host.metadata;
        let end = quorum.high_watermark;
        if end < 0
            || !metadata
                .wait_until(&self.host.clock, METADATA_TIMEOUT_MS, |image| image.offset + 1 >= end)
                .await
        {
            return Err(RemoteError::new("this broker's metadata is behind the controller's"));
        }
        Ok(metadata.image())
    }

    /// Sends a request to a broker.
    pub async fn ask<R: Request + Send + 'static>(
        &self,
        node: NodeId,
        request: R,
    ) -> Result<R::Response, Failure> {
        call(self.client().await?, node, request, R::VERSIONS).await
    }

    fn topic(&self, image: &MetadataImage) -> Result<Arc<TopicImage>, Failure> {
        let Some(topic) = image.topics.get(TOPIC) else { return refuse(ErrorCode::UnknownTopicOrPartition) };
        let count = topic.partition_count();
        let expected = self.settings.partitions;
        if count != expected {
            return Err(Failure::Failed(format!(
                "it has {count} partitions instead of {expected}: set rlmm.config.remote.log.metadata.topic.num.partitions"
            )));
        }
        Ok(Arc::clone(topic))
    }

    /// Creates the topic unless it exists.
    pub async fn create(&self) -> Result<(), RemoteError> {
        let image = self.host.metadata.image();
        if image.topics.get(TOPIC).is_some() {
            return Ok(());
        }
        let (replicas, configs) = self.settings.for_brokers(self.host.metadata.expected_brokers());
        let unclean = ("unclean.leader.election.enable", "false".to_owned());
        let topic = NewTopic::new(TOPIC, self.settings.partitions, replicas)
            .with_configs(configs)
            .with_configs([unclean]);
        let created = async { topic.create(self.client().await?).await };
        unless(ErrorCode::TopicAlreadyExists, created.await)
            .map(drop)
            .map_err(|failure| failed("create", failure))
    }

    /// Returns the partitions that have segments, with their topics.
    pub fn partitions(&self) -> Vec<(TopicIdPartition, Arc<str>)> {
        let state = self.state.borrow();
        state
            .views
            .iter()
            .filter_map(|(key, view)| Some((*key, Arc::clone(&view.all().next()?.topic))))
            .collect()
    }

    /// True if this broker leads the partition of the topic that has a partition's events.
    pub fn is_led_here(&self, image: &MetadataImage, partition: TopicIdPartition) -> bool {
        let leader =
            image.topics.get(TOPIC).and_then(|topic| Some(topic.partition(self.index(partition))?.leader));
        leader == Some(self.host.metadata.node_id())
    }

    fn index(&self, partition: TopicIdPartition) -> i32 {
        metadata_partition(partition, self.settings.partitions)
    }

    /// Follows the topic from when it exists. Never returns.
    pub async fn follow(&self) {
        let mut followed = BTreeSet::new();
        let mut fetches = FuturesUnordered::new();
        loop {
            let new_leader = |image: &MetadataImage| {
                let topic = self.topic(image).ok()?;
                let mut leaders = topic.partitions().map(|(_, partition)| partition.leader);
                leaders.find(|leader| *leader >= 0 && !followed.contains(leader))
            };
            let TierHost { metadata, clock, .. } = &*self.host;
            if let Some(leader) = new_leader(&metadata.image()) {
                followed.insert(leader);
                fetches.push(self.follow_leader(leader));
                continue;
            }

            let ended = tokio::select! {
                Some(leader) = fetches.next() => Some(leader),
                _ = metadata.wait_until(clock, i64::from(i32::MAX), |image| new_leader(image).is_some()) => None,
            };
            if let Some(leader) = ended {
                followed.remove(&leader);
            }
        }
    }

    /// Fetches from a broker for as long as it leads partitions of the topic.
    async fn follow_leader(&self, leader: NodeId) -> NodeId {
        while let Ok(topic) = self.topic(&self.host.metadata.image()) {
            let led = topic.partitions().filter(|(_, partition)| partition.leader == leader);
            let led: Vec<_> = led.map(|(index, partition)| (index, partition.leader_epoch)).collect();
            if led.is_empty() {
                break;
            }
            if let Err(failure) = self.fetch(topic.id, leader, &led).await {
                self.state.send_modify(|state| state.failure = Some(failed("read", failure)));
                sleep(RETRY).await;
            }
        }
        leader
    }

    async fn fetch(&self, topic_id: Uuid, leader: NodeId, led: &[(i32, LeaderEpoch)]) -> Result<(), Failure> {
        self.state.send_if_modified(|state| {
            let is_new = state.topic_id != topic_id;
            if is_new {
                *state = JournalState { topic_id, ..JournalState::default() };
            }
            is_new
        });

        let positions = self.state.borrow().positions.clone();
        let position = |index: i32| positions.get(&index).copied().unwrap_or_default();
        let partitions = led.iter().map(|(index, leader_epoch)| {
            let JournalPosition { offset, epoch, .. } = position(*index);
            let partition = fetch_at(*index, offset)
                .with_current_leader_epoch(*leader_epoch)
                .with_last_fetched_epoch(epoch.unwrap_or(-1));
            (TOPIC, topic_id, partition)
        });
        let is_loaded = led.iter().all(|(index, _)| position(*index).is_loaded);
        let request = fetch_request(partitions, FETCH_BYTES, if is_loaded { FETCH_WAIT_MS } else { 0 });
        let response = call(&self.clients().await?[1], leader, request, FetchRequest::VERSIONS).await?;

        let mut result = Ok(());
        for data in fetched(response)? {
            let requested = position(data.partition_index);
            result = self.apply(topic_id, leader, requested, data).await.and(result);
        }
        result
    }

    async fn apply(
        &self,
        topic_id: Uuid,
        leader: NodeId,
        requested: JournalPosition,
        data: PartitionData,
    ) -> Result<(), Failure> {
        let index = data.partition_index;
        let is_lost =
            data.error_code == ErrorCode::OffsetOutOfRange.code() || data.diverging_epoch.epoch >= 0;
        let (events, position) = if is_lost {
            let offset = self.offset(leader, index, EARLIEST).await?;
            tracing::warn!(partition = index, offset, "{TOPIC} has lost records, reading it from its start");
            (Vec::new(), JournalPosition { offset, ..JournalPosition::default() })
        } else {
            check(data.error_code, None)?;
            let (events, position) = parse(data.records.unwrap_or_default(), requested)?;
            let is_loaded = requested.is_loaded || position.offset >= data.high_watermark;
            (events, JournalPosition { is_loaded, ..position })
        };

        self.state.send_if_modified(|state| {
            // During an election, two brokers are asked.
            let is_current = state.topic_id == topic_id
                && state.positions.get(&index).copied().unwrap_or_default() == requested;
            if !is_current {
                return false;
            }

            if is_lost {
                state.views.retain(|key, _| self.index(*key) != index);
            }
            for event in events {
                state.views.entry(event.partition()).or_default().apply(event);
            }
            state.positions.insert(index, position);
            position != requested
        });
        Ok(())
    }

    async fn offset(&self, leader: NodeId, index: i32, timestamp: TimestampMs) -> Result<Offset, Failure> {
        self.list_offset(leader, TOPIC, offset_at(index, timestamp)).await
    }

    /// Asks the leader of any partition for an offset.
    pub async fn list_offset(
        &self,
        leader: NodeId,
        topic: &str,
        query: ListOffsetsPartition,
    ) -> Result<Offset, Failure> {
        listed_offset(self.ask(leader, offsets_request([(topic, query)])).await?)
    }

    /// Returns the offset after the batch.
    async fn append(
        &self,
        topic_id: Uuid,
        leader: NodeId,
        index: i32,
        batch: Bytes,
    ) -> Result<Offset, Failure> {
        let count = BatchView::trusted(batch.clone()).record_count();
        let request = produce_request((TOPIC, topic_id), index, Some(batch), BROKER_TIMEOUT_MS);
        Ok(produced(self.ask(leader, request).await?)? + i64::from(count))
    }

    /// Repeats a request to the leader of a partition of the topic, and then reads up to the offset that it returns.
    async fn up_to<F: Future<Output = Result<Offset, Failure>>>(
        &self,
        purpose: &str,
        partition: TopicIdPartition,
        request: impl Fn(Uuid, NodeId, i32) -> F,
    ) -> Result<SegmentView, RemoteError> {
        let index = self.index(partition);
        let began = tokio::time::Instant::now();
        let (topic_id, end) = loop {
            let attempt = async {
                let topic = self.topic(&self.host.metadata.image())?;
                let leader = topic.partition(index).map_or(-1, |partition| partition.leader);
                Ok::<_, Failure>((topic.id, request(topic.id, leader, index).await?))
            };
            match attempt.await {
                Err(failure) if failure.is_retriable() && began.elapsed() < JOURNAL_TIMEOUT => {
                    sleep(RETRY).await
                }
                result => break result.map_err(|failure| failed(purpose, failure))?,
            }
        };

        let has_read = |state: &JournalState| {
            let position = state.positions.get(&index).filter(|_| state.topic_id == topic_id);
            position.is_some_and(|position| position.is_loaded && position.offset >= end)
        };
        let mut state = self.state.subscribe();
        if let Ok(Ok(state)) = timeout(JOURNAL_TIMEOUT, state.wait_for(has_read)).await {
            return Ok(state.views.get(&partition).cloned().unwrap_or_default());
        }
        let failure = self.state.borrow().failure.clone();
        Err(failure.unwrap_or_else(|| RemoteError::new(format!("this broker is still loading {TOPIC}"))))
    }
}

impl SegmentJournal for TopicJournal {
    fn save_schemas<'a>(&'a self, bucket: &'a Bucket) -> Reply<'a, ()> {
        Box::pin(async move {
            let TierHost { metadata, clock, .. } = &*self.host;
            if metadata.broker_config().klamm_remote_snapshot_interval_ms == 0 {
                return Ok(());
            }
            self.schemas.save(self.client().await?, &metadata.image(), bucket, clock).await.map(drop)
        })
    }

    fn id(&self) -> Option<Uuid> {
        self.host.metadata.image().topics.get(TOPIC).map(|topic| topic.id)
    }

    fn view(&self, partition: TopicIdPartition) -> Option<SegmentView> {
        let id = self.id()?;
        let state = self.state.borrow();
        let is_loaded = state.topic_id == id && state.positions.get(&self.index(partition))?.is_loaded;
        is_loaded.then(|| state.views.get(&partition).cloned().unwrap_or_default())
    }

    fn current_view(&self, partition: TopicIdPartition) -> Reply<'_, SegmentView> {
        Box::pin(self.up_to("read", partition, |_, leader, index| self.offset(leader, index, LATEST)))
    }

    fn await_metadata(&self) -> Reply<'_, ()> {
        Box::pin(async {
            let unknown =
                |error| RemoteError::new(format!("cannot confirm that the metadata is current: {error}"));
            self.current_image().await.map_err(unknown)?;
            self.host.metadata.wait_for_listeners().await;
            Ok(())
        })
    }

    fn last_copied(&self) -> Reply<'_, Option<Arc<RemoteSegment>>> {
        Box::pin(async move {
            let is_loaded = |state: &JournalState| {
                let has = |index| state.positions.get(&index).is_some_and(|position| position.is_loaded);
                Some(state.topic_id) == self.id() && (0..self.settings.partitions).all(has)
            };
            match timeout(JOURNAL_TIMEOUT, self.state.subscribe().wait_for(is_loaded)).await {
                Ok(Ok(state)) => Ok(last_copied(state.views.values())),
                Ok(Err(_)) | Err(_) => Err(RemoteError::new(format!(
                    "this broker is still loading {TOPIC}: all its partitions must have a leader"
                ))),
            }
        })
    }

    fn publish(&self, partition: TopicIdPartition, events: Vec<SegmentEvent>) -> Reply<'_, SegmentView> {
        Box::pin(async move {
            let mut view = None;
            for events in events.chunks(BATCH_EVENTS) {
                let mut batch = BatchBuilder::new();
                for event in events {
                    let value = record::encode(event).map_err(|error| RemoteError::new(error.to_string()))?;
                    batch = batch.record(self.host.logs.clock().now_ms(), None, Some(&value));
                }
                let batch = batch.build();
                let append = |topic_id, leader, index| self.append(topic_id, leader, index, batch.clone());
                view = Some(self.up_to("write to", partition, append).await?);
            }
            match view {
                Some(view) => Ok(view),
                None => self.current_view(partition).await,
            }
        })
    }
}

async fn call<R: Request + Send + 'static>(
    cluster: &Cluster,
    node: NodeId,
    request: R,
    versions: RangeInclusive<i16>,
) -> Result<R::Response, Failure> {
    let result = match cluster.peer(node) {
        Ok(peer) => cluster.call_in(&peer, request, versions).await,
        Err(_) => refuse(ErrorCode::LeaderNotAvailable),
    };
    if result.is_err() {
        // Refreshes the addresses of the brokers for the next attempt.
        let _ = cluster.metadata(Some(Vec::new()), false).await;
    }
    result
}

fn failed(purpose: &str, failure: Failure) -> RemoteError {
    RemoteError::new(format!("cannot {purpose} topic {TOPIC}: {}", RemoteError::from(failure)))
}

/// Returns the events from a position on, and the position after them.
fn parse(
    records: Bytes,
    mut position: JournalPosition,
) -> Result<(Vec<SegmentEvent>, JournalPosition), Failure> {
    let corrupt = |error: klamm_protocol::batch::BatchError| Failure::Failed(error.to_string());
    let mut events = Vec::new();
    for batch in batches(records)? {
        if !batch.crc_matches() {
            return refuse(ErrorCode::CorruptMessage);
        }
        for found in batch.records().map_err(corrupt)?.filter(|_| !batch.is_control()) {
            let found = found.map_err(corrupt)?;
            let Some(value) = found.value.filter(|_| found.offset >= position.offset) else { continue };
            // A copy, so that a segment's custom metadata does not keep the response in memory.
            match record::decode(Bytes::copy_from_slice(&value)) {
                Ok(event) => events.extend(event),
                Err(error) => {
                    tracing::warn!(offset = found.offset, error, "skipping an invalid record of {TOPIC}")
                }
            }
        }
        position.offset = batch.last_offset() + 1;
        position.epoch = Some(batch.leader_epoch());
    }
    Ok((events, position))
}
