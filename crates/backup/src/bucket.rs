//! Tiered storage as a source of a restore: the snapshot of the lost cluster, and the takeover of its bucket.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

use crate::error::{BackupError, Result, failed};
use crate::pace::Pace;
use crate::repair::append;
use klamm_base::clock::Clock;
use klamm_base::error::StorageError;
use klamm_base::types::{
    CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, CONSUMER_OFFSETS_TOPIC, TimestampMs,
    coordinator_partition,
};
use klamm_config::cluster::Controllers;
use klamm_config::dynamic::RESTORED;
use klamm_config::meta_properties::StoreOptions;
use klamm_config::topic::{TOPIC_KEYS, broker_synonyms};
use klamm_coordinator::group::group_record;
use klamm_coordinator::group::offsets::CommittedOffset;
use klamm_log::{LogManager, LogSettings};
use klamm_metadata::recover::SingleNodeRecovery;
use klamm_metadata::{ConfigResource, MetadataImage, ResourceType};
use klamm_protocol::batch::RecordView;
use klamm_records::metadata_record::Record;
use klamm_remote::TOPIC as REMOTE_TOPIC;
use klamm_remote::bucket::{Bucket, BucketOwner};
use klamm_remote::snapshot::{BucketSnapshot, HEARTBEAT_MS, SnapshotBrokerState, heartbeat};
use klamm_storage::{Durability, Store, WriteBatch};

/// Time beyond two intervals after which a cluster that has written no heartbeat counts as stopped.
const GRACE_MS: i64 = 2_000;
const POLL: Duration = Duration::from_millis(250);

/// A lost cluster as its bucket has it. The calls block.
pub(crate) struct RemoteCluster<'a> {
    pub bucket: &'a Bucket,
    pub runtime: &'a Handle,
    pub state: SnapshotBrokerState,
    pub image: MetadataImage,
    /// Defaults for topics, including those of configuration files.
    pub defaults: BTreeMap<String, String>,
    /// Records of `_schemas`.
    pub schemas: Vec<RecordView>,
    /// The cluster's last heartbeat, and the interval of them.
    heartbeat: Option<(TimestampMs, i64)>,
}

impl<'a> RemoteCluster<'a> {
    /// Reads the snapshot. Except in a dry run, it waits until the cluster has certainly stopped.
    pub fn read(bucket: &'a Bucket, is_dry_run: bool, runtime: &'a Handle, pace: Pace<'_>) -> Result<Self> {
        let heartbeat = runtime.block_on(heartbeat(bucket))?;
        let Some(snapshot) = runtime.block_on(BucketSnapshot::read(bucket))? else {
            return failed(format!(
                "{} does not exist or has no snapshot of a cluster: give the --remote of its brokers. They write one after the first topic is tiered",
                bucket.url()
            ));
        };
        let (image, defaults) = image_of(&snapshot).map_err(|problem| {
            BackupError::Failed(format!("the snapshot in {} cannot be used: {problem}", bucket.url()))
        })?;
        let schemas = runtime.block_on(snapshot.schemas(bucket))?;
        let mut remote = Self { bucket, runtime, state: snapshot.state, image, defaults, schemas, heartbeat };
        if !is_dry_run {
            remote.await_silence(pace)?;
        }
        Ok(remote)
    }

    /// Watches the heartbeat. Its age proves nothing: clocks differ, and the bucket may just have had an outage.
    fn await_silence(&mut self, pace: Pace<'_>) -> Result<()> {
        let clock = Clock::system();
        let wait_ms = self.silence_ms();
        if wait_ms > 5_000 {
            // A closed standard error has no reader.
            let _ = writeln!(
                std::io::stderr(),
                "Waiting {} s to be sure that the cluster has stopped.",
                wait_ms / 1_000
            );
        }

        let mut deadline_ms = wait_ms;
        let mut has_changed = false;
        while clock.monotonic_ms().get() < deadline_ms {
            pace.check()?;
            std::thread::sleep(POLL);
            if has_changed {
                self.check_silence()?;
                continue;
            }

            // A store may complete a write after its writer has died, so only a second change proves life.
            let current = self.runtime.block_on(heartbeat(self.bucket))?;
            if current != self.heartbeat {
                self.heartbeat = current;
                has_changed = true;
                deadline_ms = clock.monotonic_ms().get() + self.silence_ms();
            }
        }
        Ok(())
    }

    /// Time without a heartbeat after which the cluster counts as stopped.
    fn silence_ms(&self) -> i64 {
        2 * self.heartbeat.map_or(HEARTBEAT_MS, |(_, interval_ms)| interval_ms.clamp(0, HEARTBEAT_MS))
            + GRACE_MS
    }

    fn check_silence(&self) -> Result<()> {
        if self.runtime.block_on(heartbeat(self.bucket))? == self.heartbeat {
            return Ok(());
        }
        failed(format!(
            "the cluster of {} is still running, and a restore would take its bucket away. Stop all its nodes, or restore \
             from a copy of the bucket",
            self.bucket.url()
        ))
    }

    /// Makes the cluster with this id and metadata the owner of the bucket.
    pub fn take_over(&self, cluster_id: &str, image: &MetadataImage) -> Result<()> {
        self.check_silence()?;
        let topic_id = image.topics.get(REMOTE_TOPIC).map(|topic| topic.id).unwrap_or_default();
        Ok(self
            .runtime
            .block_on(self.bucket.take_over(&BucketOwner { cluster_id: cluster_id.to_owned(), topic_id }))?)
    }

    /// Creates a store with the committed offsets, in place of a backup's checkpoint.
    pub fn open_store(&self, directory: &Path) -> Result<SingleNodeRecovery> {
        let store = Store::open(directory, &StoreOptions { node_id: 1, cluster_id: None })?;
        let logs = LogManager::open(store.clone(), Clock::system(), LogSettings::default())?;
        logs.create(CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, 0, Arc::default())?;
        if let Some(topic) = self.image.topics.get(CONSUMER_OFFSETS_TOPIC) {
            let mut partitions = BTreeMap::<i32, Vec<_>>::new();
            for (group, record) in commits(&self.image, &self.state, logs.clock().now_ms()) {
                let encoded = record.encode().map_err(|error| StorageError::Write(error.to_string()))?;
                partitions
                    .entry(coordinator_partition(group, topic.partition_count()))
                    .or_default()
                    .push(encoded);
            }
            for (number, records) in partitions {
                let records = records.iter().map(|(key, value)| (Some(&**key), value.as_deref()));
                append(&logs.create(CONSUMER_OFFSETS_TOPIC, topic.id, number, Arc::default())?, records)?;
            }
        }
        store.commit_blocking(WriteBatch::new(), Durability::Disk)?;
        logs.checkpoint_high_watermarks();
        drop(logs);
        store.close()?;
        drop(store);
        Ok(SingleNodeRecovery::examine(directory, &Controllers::ThisNode)?)
    }
}

/// Returns the metadata, and the defaults for topics that follow it. They repeat those that the metadata has.
fn image_of(
    snapshot: &BucketSnapshot,
) -> std::result::Result<(MetadataImage, BTreeMap<String, String>), String> {
    let is_topic_default = |name: &str| {
        TOPIC_KEYS
            .iter()
            .any(|key| broker_synonyms(key.name).first().is_some_and(|(synonym, _)| *synonym == name))
    };

    let mut image = MetadataImage::empty();
    let mut defaults = BTreeMap::new();
    for value in &snapshot.metadata {
        let (record, _) = Record::decode(value.clone()).map_err(|error| error.to_string())?;
        if let Record::Config(config) = &record
            && config.resource_type == ResourceType::Broker.id()
            && is_topic_default(&config.name)
        {
            let previous = defaults.insert(config.name.clone(), config.value.clone().unwrap_or_default());
            let restored_key = format!("{RESTORED}{}", config.name);
            let cluster = image.config(&ConfigResource::cluster());
            if previous.is_none() || cluster.and_then(|values| values.get(&restored_key)) == previous.as_ref()
            {
                continue;
            }
        }
        image.apply(&record).map_err(|error| error.to_string())?;
    }

    if image.topics.get(REMOTE_TOPIC).is_none() {
        return Err(format!("it lacks the topic {REMOTE_TOPIC}"));
    }
    Ok((image, defaults))
}

/// The offsets count as committed now, so that they do not expire before their consumers return.
fn commits<'a>(
    image: &'a MetadataImage,
    state: &'a SnapshotBrokerState,
    now_ms: i64,
) -> impl Iterator<Item = (&'a str, group_record::OffsetsTopicRecord)> {
    let topics =
        state.groups.iter().flat_map(|(group, topics)| topics.iter().map(move |topic| (group, topic)));
    let existing =
        topics.filter_map(|(group, (name, offsets))| Some((group, image.topics.get(name)?, offsets)));

    existing.flat_map(move |(group, topic, offsets)| {
        offsets.iter().map(move |(partition, (offset, metadata))| {
            let value = Some(CommittedOffset {
                offset: *offset,
                leader_epoch: -1,
                metadata: metadata.as_str().into(),
                commit_timestamp_ms: now_ms,
                expire_timestamp_ms: -1,
                topic_id: topic.id,
            });
            let record = group_record::OffsetsTopicRecord::Offset {
                group_id: group.as_str().into(),
                topic: Arc::clone(&topic.name),
                partition: *partition,
                value,
            };
            (group.as_str(), record)
        })
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use klamm_remote::bucket::BucketLocation;

    #[test]
    fn one_late_heartbeat_is_no_sign_of_life_but_two_are() {
        let (directory, runtime) = (tempfile::tempdir().unwrap(), tokio::runtime::Runtime::new().unwrap());
        let bucket =
            &crate::repository::open_bucket(&BucketLocation::of_directory(directory.path())).unwrap();
        for (beats, is_stopped) in [(1, true), (2, false)] {
            let (state, image, defaults, schemas, heartbeat) = Default::default();
            let mut remote = RemoteCluster {
                bucket,
                runtime: runtime.handle(),
                state,
                image,
                defaults,
                schemas,
                heartbeat,
            };
            let polls = AtomicUsize::new(1);
            let beat = || {
                let text = format!("[{}, 1]", polls.fetch_add(1, Ordering::Relaxed).min(beats));
                runtime.block_on(bucket.put("klamm/heartbeat", text)).is_err()
            };
            assert_eq!(
                remote.await_silence(Pace { throttle: None, is_interrupted: &beat }).is_ok(),
                is_stopped
            );
        }
    }
}
