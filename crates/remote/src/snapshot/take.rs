//! Writes the snapshot, on the leader of the first partition of the metadata topic. That one may be Apache Kafka, or lack
//! access to the bucket, so the other brokers take over when the snapshot stops changing.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectMeta;

use super::epochs::{self, EpochWalk};
use super::{BucketSnapshot, ByPartition, CLUSTER, Commit, HEARTBEAT_MS, SnapshotBrokerState};
use crate::journal::SegmentJournal as _;
use crate::{RemoteError, RemoteStorage, TOPIC};
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, LeaderEpoch, NodeId, TimestampMs, TopicPartition, kafka_id};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::groups;
use klamm_client::offsets::{self, EARLIEST, LATEST};
use klamm_config::BrokerConfig;
use klamm_metadata::{ConfigResource, MetadataImage, ResourceType, snapshot};
use klamm_records::metadata_record::{ConfigRecord, Record};

/// Groups whose offsets are requested at the same time.
const GROUPS_TOGETHER: usize = 8;
/// Pause after a failure, unless the interval is shorter.
const RETRY_MS: i64 = 10_000;
/// Intervals, and least time, for which the snapshot is unchanged before another broker takes over.
const TAKEOVER_INTERVALS: i64 = 3;
const TAKEOVER_MS_MIN: i64 = 10_000;

/// Outcome of the snapshots, while this broker writes them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SnapshotStatus {
    pub written_ms: Option<TimestampMs>,
    pub has_failed: bool,
}

/// Decides whether a broker writes in place of the leader. Of several that begin together, the last to write continues.
#[derive(Debug, Default)]
pub(crate) struct Standby {
    /// Snapshot that this broker has seen or written last.
    pub seen: Option<ObjectMeta>,
    /// When it last saw that another broker had written.
    since_ms: Option<MonotonicMs>,
}

impl Standby {
    /// `found` is `None` if the bucket did not respond.
    pub fn is_needed(
        &mut self,
        found: Option<Option<ObjectMeta>>,
        now_ms: MonotonicMs,
        timeout_ms: i64,
    ) -> bool {
        if let Some(found) = found.filter(|found| *found != self.seen) {
            *self = Self { seen: found, since_ms: None };
        }
        now_ms - *self.since_ms.get_or_insert(now_ms) >= timeout_ms
    }
}

impl RemoteStorage {
    /// Writes snapshots from when a topic is tiered. Never returns.
    pub(crate) async fn keep_snapshot(&self) {
        let interval_ms = self.host.metadata.broker_config().klamm_remote_snapshot_interval_ms;
        if interval_ms > 0 {
            tokio::join!(
                self.write_snapshots(interval_ms),
                self.write_heartbeats(interval_ms.min(HEARTBEAT_MS))
            );
        } else {
            // The bucket may have an earlier snapshot.
            self.write_heartbeats(HEARTBEAT_MS).await;
        }
    }

    fn is_writer(&self, image: &MetadataImage) -> bool {
        let first = image.topics.get(TOPIC).and_then(|topic| topic.partition(0));
        first.is_some_and(|partition| partition.leader == self.tier.node)
    }

    async fn write_snapshots(&self, interval_ms: i64) {
        let metadata = &self.host.metadata;
        let clock = &self.host.clock;
        let is_writer = |image: &MetadataImage| self.is_writer(image);
        let takeover_timeout_ms = interval_ms.saturating_mul(TAKEOVER_INTERVALS).max(TAKEOVER_MS_MIN);
        let mut standby = Standby::default();

        loop {
            if !metadata.wait_until(clock, i32::MAX.into(), |image| image.topics.get(TOPIC).is_some()).await {
                continue;
            }

            let is_leader = is_writer(&metadata.image());
            if is_leader {
                standby = Standby::default();
            } else if !standby.is_needed(
                self.tier.bucket.head(CLUSTER).await.ok(),
                clock.monotonic_ms(),
                takeover_timeout_ms,
            ) {
                *self.snapshots.lock() = SnapshotStatus::default();
                metadata.wait_until(clock, interval_ms.min(i32::MAX.into()), is_writer).await;
                continue;
            }

            let began_ms = clock.monotonic_ms();
            let written = Box::pin(self.write_snapshot()).await;
            if !is_leader && written.is_ok() {
                standby.seen = self.tier.bucket.head(CLUSTER).await.ok().flatten();
            }
            if let Err(error) = &written
                && self.tier.metrics.should_log("snapshot", began_ms)
            {
                tracing::warn!(%error, "cannot save the snapshot of the cluster to tiered storage");
            }

            let has_failed = written.is_err();
            let previous_ms = self.snapshots.lock().written_ms;
            *self.snapshots.lock() = SnapshotStatus { written_ms: written.ok().or(previous_ms), has_failed };
            let pause_ms = if has_failed { interval_ms.min(RETRY_MS) } else { interval_ms };
            clock.sleep_until(began_ms + pause_ms).await;
        }
    }

    async fn write_snapshot(&self) -> Result<TimestampMs, RemoteError> {
        self.tier.claim().await?;

        let taken_ms = self.host.clock.now_ms();
        let client = self.journal.client().await?;
        // Fails on a broker that is cut off, which could otherwise replace a newer snapshot.
        let image = self.journal.current_image().await?;
        let mut state = SnapshotBrokerState { taken_ms, ..self.logs(client, &image).await? };
        state.groups = committed(client).await?;
        self.tier.claim().await?;
        state.has_schemas =
            self.journal.schemas.save(client, &image, &self.tier.bucket, &self.host.clock).await?;

        let later = self.journal.current_image().await?;
        // A broker lists only the groups that it coordinates at that moment.
        let coordinators = coordinators(&image);
        if coordinators.iter().any(|(leader, _)| *leader < 0) || coordinators != self::coordinators(&later) {
            return Err(RemoteError::new("a group coordinator is offline or has changed"));
        }

        // The offsets must not be those of a topic that was deleted and created again meanwhile.
        let id = |image: &MetadataImage, name: &str| image.topics.get(name).map(|topic| topic.id);
        for topics in state.groups.values_mut() {
            topics.retain(|name, _| id(&image, name) == id(&later, name));
        }

        for (key, name) in self.journal.partitions() {
            let view = self.journal.view(key).filter(|_| later.topics.by_id(key.topic_id).is_none());
            if view.is_some_and(|view| view.all().any(|segment| view.removed_ms(segment.id).is_some())) {
                let (_, count) = state.deleted.entry(kafka_id(key.topic_id)).or_insert((name.to_string(), 0));
                *count = key.partition.saturating_add(1).max(*count);
            }
        }

        let config = self.host.metadata.broker_config();
        let encoding = move || BucketSnapshot { state, metadata: metadata(&later, &config)? }.encode();
        let object = tokio::task::spawn_blocking(encoding).await??;
        self.tier.claim().await?;
        self.tier.bucket.put_whole(CLUSTER, object).await.map(|()| taken_ms)
    }

    /// Returns the ranges and epochs. A partition without a leader keeps those of the previous snapshot, or its deleted
    /// records would come back.
    async fn logs(
        &self,
        client: &Cluster,
        image: &MetadataImage,
    ) -> Result<SnapshotBrokerState, RemoteError> {
        let mut partitions = Vec::new();
        for topic in image.topics.iter().filter(|topic| image.is_tiered(&topic.name)) {
            for (number, partition) in topic.partitions() {
                partitions.push((
                    topic.id,
                    TopicPartition { topic: Arc::clone(&topic.name), partition: number },
                    partition,
                ));
            }
        }

        let at = |time| partitions.iter().map(|(_, key, _)| (key.clone(), time)).collect::<Vec<_>>();
        let starts = offsets::list_offsets(client, at(EARLIEST)).await?;
        let ends = offsets::list_offsets(client, at(LATEST)).await?;
        let offset = |found: &offsets::Offsets, key| Some(found.get(key)?.as_ref().ok()?.offset);

        let mut walks = BTreeMap::<NodeId, HashMap<_, _>>::new();
        for (_, key, partition) in &partitions {
            if partition.leader >= 0
                && let Some(start) = offset(&starts, key)
            {
                let walk = EpochWalk::new(partition.leader_epoch, start);
                walks.entry(partition.leader).or_default().insert(key.clone(), walk);
            }
        }

        let mut histories = HashMap::new();
        for (leader, walks) in walks {
            histories.extend(epochs::ask(client, leader, walks).await);
        }

        let is_incomplete = histories.len() < partitions.len() || ends.values().any(Result::is_err);
        let previous = if is_incomplete {
            BucketSnapshot::read(&self.tier.bucket).await?.unwrap_or_default().state
        } else {
            SnapshotBrokerState::default()
        };

        let mut state = SnapshotBrokerState::default();
        for (id, key, _) in &partitions {
            let id = kafka_id(*id);
            let previous_range = || previous.ranges.get(&id)?.get(&key.partition).copied();
            if let Some(range) = offset(&starts, key).zip(offset(&ends, key)).or_else(previous_range) {
                state.ranges.entry(id.clone()).or_default().insert(key.partition, range);
            }
            let previous_history = || previous.epochs.get(&id)?.get(&key.partition).cloned();
            if let Some(history) = histories.remove(key).or_else(previous_history) {
                state.epochs.entry(id).or_default().insert(key.partition, history);
            }
        }
        Ok(state)
    }
}

/// Encodes the metadata that a restored cluster keeps. A broker's own configuration may have passwords.
fn metadata(image: &MetadataImage, config: &BrokerConfig) -> Result<Vec<Bytes>, RemoteError> {
    let is_kept = |record: &Record| {
        let is_of_node = matches!(record, Record::RegisterBroker(_) | Record::RegisterController(_))
            || matches!(record, Record::Config(config)
                if config.resource_type == ResourceType::Broker.id() && !config.resource_name.is_empty());
        !is_of_node && !matches!(record, Record::DelegationToken(_))
    };
    let level = image.metadata_version().unwrap_or(0);
    let defaults =
        snapshot::static_topic_defaults(&shared_config(image, config)).into_iter().map(|(name, value)| {
            let resource_type = ResourceType::Broker.id();
            ConfigRecord { resource_type, name, value: Some(value), ..ConfigRecord::default() }.into()
        });
    let records = snapshot::records(image).filter(is_kept).chain(defaults);
    let values = records.map(|record| record.encode(record.version_at(level)));
    values.collect::<Result<_, _>>().map_err(|error| RemoteError::new(error.to_string()))
}

/// Returns a broker's configuration without its dynamic values that other brokers do not have.
fn shared_config(image: &MetadataImage, config: &BrokerConfig) -> BrokerConfig {
    let stored = |resource| image.config(&resource).map(|values| BTreeMap::clone(values)).unwrap_or_default();
    let of_brokers = image.brokers.keys().map(|id| stored(ConfigResource::broker(*id)));
    let shared = of_brokers.reduce(|mut shared, values| {
        shared.retain(|name, value| values.get(name) == Some(value));
        shared
    });
    config.with_stored(&stored(ConfigResource::cluster()), &shared.unwrap_or_default()).0
}

fn coordinators(image: &MetadataImage) -> Vec<(NodeId, LeaderEpoch)> {
    let partitions =
        image.topics.get(CONSUMER_OFFSETS_TOPIC).into_iter().flat_map(|topic| topic.partitions());
    partitions.map(|(_, partition)| (partition.leader, partition.leader_epoch)).collect()
}

/// Returns the offsets of all groups, or fails.
async fn committed(client: &Arc<Cluster>) -> Result<BTreeMap<String, ByPartition<Commit>>, Failure> {
    // Refreshes the list of brokers.
    client.metadata(Some(Vec::new()), false).await?;
    let kinds = ["classic", "consumer", "streams"].map(str::to_owned);
    let names: Vec<String> =
        groups::list(client, &[], &kinds).await?.iter().map(|group| group.group_id.to_string()).collect();
    let of_group = |name: String| {
        let client = Arc::clone(client);
        async move {
            let mut offsets = ByPartition::new();
            for (key, (committed, metadata)) in groups::committed_with_metadata(&client, &name).await? {
                offsets
                    .entry(key.topic.to_string())
                    .or_default()
                    .insert(key.partition, (committed.offset, metadata));
            }
            Ok((name, offsets))
        }
    };
    stream::iter(names).map(of_group).buffer_unordered(GROUPS_TOGETHER).try_collect().await
}
