//! `klamm restore --remote`: builds the data directory of a new single-node cluster from tiered storage.
//!
//! The records stay in the bucket: each tiered log begins after its last segment, and the node finds the segments by their
//! manifests. The directory is then recovered like one of a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use uuid::Uuid;

use crate::error::{BackupError, Result, failed};
use crate::pace::Pace;
use crate::repair::{PartitionKey, Repairs, Reset, append, logs_of};
use crate::restore::{become_new_cluster, security_warning};
use crate::target::NewDataDirectory;
use crate::tiered::{Tiered, find_logs};
use crate::{retention, room};
use klamm_base::clock::Clock;
use klamm_base::error::StorageError;
use klamm_base::process::shell;
use klamm_base::types::{
    CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, CONSUMER_OFFSETS_TOPIC, coordinator_partition,
    random_kafka_id,
};
use klamm_client::failure::Failure;
use klamm_command::{join, print_padded};
use klamm_config::TopicConfig;
use klamm_config::meta_properties::StoreOptions;
use klamm_coordinator::group::group_record;
use klamm_coordinator::group::offsets::CommittedOffset;
use klamm_log::{LogManager, LogSettings};
use klamm_metadata::image::may_be_tiered;
use klamm_metadata::{Image, snapshot};
use klamm_protocol::batch::RecordView;
use klamm_quorum::offline::OfflineLog;
use klamm_quorum::{VersionRange, Voter};
use klamm_records::metadata_record::Record;
use klamm_registry::TOPIC as SCHEMAS_TOPIC;
use klamm_remote::bucket::{Bucket, Owner};
use klamm_remote::snapshot::{HEARTBEAT_MS, Snapshot, State, heartbeat};
use klamm_remote::{DEFAULT_PARTITIONS, TOPIC as REMOTE_TOPIC};
use klamm_storage::{Durability, Ops, Store};

const COLUMNS: [(&str, usize); 5] = [("TOPIC", 5), ("PARTITION", 9), ("START", 5), ("END", 3), ("LOST", 0)];
/// Time beyond two intervals after which a cluster that has written no heartbeat counts as stopped.
const GRACE_MS: i64 = 2_000;
const POLL: Duration = Duration::from_millis(250);

/// Result of a restore, or of its dry run.
#[derive(Debug)]
pub(crate) struct Outcome {
    taken_ms: i64,
    tiered: BTreeMap<PartitionKey, Tiered>,
    /// Topics that restart empty.
    empty: Vec<Arc<str>>,
    /// Topics with segments that belong to no tiered partition of the snapshot.
    unknown: BTreeSet<Arc<str>>,
    /// Partitions with records beyond their retention.
    expired: Vec<String>,
    groups: usize,
    repairs: Repairs,
    remote_partitions: i32,
    warning: Option<&'static str>,
    /// Id of the new cluster; `None` after a dry run.
    cluster_id: Option<String>,
}

/// Blocks; `runtime` sends the requests.
pub(crate) fn run(
    bucket: &Bucket,
    data: &Path,
    is_dry_run: bool,
    runtime: &Handle,
    pace: Pace<'_>,
) -> Result<Outcome> {
    NewDataDirectory::check(data)?;
    let Some(snapshot) = runtime.block_on(Snapshot::read(bucket))? else {
        return failed(format!(
            "{} does not exist or has no snapshot of a cluster: give the --remote of its brokers. They write one after the first topic is tiered",
            bucket.url()
        ));
    };
    if !is_dry_run {
        await_silence(bucket, runtime, pace)?;
    }
    let remote_id = random_kafka_id(&mut rand::rng());
    let image = image_of(&snapshot, remote_id).map_err(|problem| damaged(bucket, &problem))?;
    let schemas = runtime.block_on(snapshot.schemas(bucket))?;
    let (tiered, unknown) = find_logs(bucket, &image, &snapshot.state, runtime, pace)?;
    let target = if is_dry_run { None } else { Some(NewDataDirectory::begin(data)?) };
    let scratch = room::scratch(&std::env::temp_dir(), std::iter::empty())?;
    let directory = target.as_ref().map_or(scratch.path(), NewDataDirectory::staging);
    let repairs = write_logs(directory, &image, &tiered, &snapshot.state, &schemas)?;
    let mut cluster_id = None;
    if let Some(target) = &target {
        write_metadata(target.staging(), &image)?;
        let id = cluster_id.insert(become_new_cluster(target.staging(), &repairs)?);
        pace.check()?;
        runtime.block_on(bucket.take_over(&Owner { cluster_id: id.clone(), topic_id: remote_id }))?;
    }
    target.map(|target| target.finish(pace)).transpose()?;
    let empty =
        image.topics.iter().filter(|topic| may_be_tiered(&topic.name) && !image.is_tiered(&topic.name));
    Ok(Outcome {
        taken_ms: snapshot.state.taken_ms,
        expired: retention::expired_by(&image, 1, |key| tiered.get(&key)?.oldest, Clock::system().now_ms()),
        tiered,
        empty: empty.map(|topic| Arc::clone(&topic.name)).collect(),
        unknown,
        groups: snapshot.state.groups.values().filter(|topics| !topics.is_empty()).count(),
        repairs,
        warning: security_warning(&image),
        remote_partitions: image
            .topics
            .get(REMOTE_TOPIC)
            .map_or(DEFAULT_PARTITIONS, |topic| topic.partition_count()),
        cluster_id,
    })
}

fn damaged(bucket: &Bucket, problem: &str) -> BackupError {
    BackupError::Failed(format!("the snapshot in {} cannot be used: {problem}", bucket.url()))
}

/// Watches the heartbeat. Its age proves nothing: clocks differ, and the bucket may just have had an outage.
fn await_silence(bucket: &Bucket, runtime: &Handle, pace: Pace<'_>) -> Result<()> {
    let first = runtime.block_on(heartbeat(bucket))?;
    let interval_ms = first.map_or(HEARTBEAT_MS, |(_, interval_ms)| interval_ms.min(HEARTBEAT_MS));
    let (clock, wait_ms) = (Clock::system(), interval_ms.saturating_mul(2).saturating_add(GRACE_MS));
    if wait_ms > 5_000 {
        // A closed standard error has no reader.
        let _ = writeln!(
            std::io::stderr(),
            "Waiting {} s to be sure that the cluster has stopped.",
            wait_ms / 1_000
        );
    }
    while clock.steady_ms() < wait_ms {
        pace.check()?;
        std::thread::sleep(POLL);
        if runtime.block_on(heartbeat(bucket))? != first {
            return failed(format!(
                "the cluster of {} is still running, and a restore would take its bucket away. Stop all its nodes, or \
                 restore from a copy of the bucket",
                bucket.url()
            ));
        }
    }
    Ok(())
}

/// `__remote_log_metadata` restarts empty, and so gets another id.
fn image_of(snapshot: &Snapshot, remote_id: Uuid) -> std::result::Result<Image, String> {
    let (mut image, mut old_id) = (Image::empty(), None);
    for value in &snapshot.metadata {
        let (mut record, _) = Record::decode(value.clone()).map_err(|error| error.to_string())?;
        if let Record::Topic(topic) = &mut record
            && topic.name == REMOTE_TOPIC
        {
            old_id = Some(std::mem::replace(&mut topic.topic_id, remote_id));
        }
        if let Record::Partition(partition) = &mut record
            && Some(partition.topic_id) == old_id
        {
            partition.topic_id = remote_id;
        }
        image.apply(&record).map_err(|error| error.to_string())?;
    }
    old_id.map(|_| image).ok_or_else(|| format!("it lacks the topic {REMOTE_TOPIC}"))
}

/// Creates the store with the logs that are not empty. Returns their repairs.
fn write_logs(
    directory: &Path,
    image: &Image,
    tiered: &BTreeMap<PartitionKey, Tiered>,
    state: &State,
    schemas: &[RecordView],
) -> Result<Repairs> {
    let store = Store::open(directory, &StoreOptions { node_id: 1, cluster_id: None })?;
    let logs = LogManager::open(store.clone(), Clock::system(), LogSettings::default())?;
    // The original cluster has accepted these records.
    let config = Arc::new(TopicConfig { max_message_bytes: i32::MAX, ..TopicConfig::default() });
    let create = |name: &str, (id, number): PartitionKey| logs.create(name, id, number, Arc::clone(&config));
    create(CLUSTER_METADATA_TOPIC, (CLUSTER_METADATA_TOPIC_ID, 0))?;
    for (key, log) in tiered.iter().filter(|(_, log)| log.start.log_end > 0) {
        create(&log.topic, *key)?.restart_after_remote(&log.start)?;
    }
    if let Some(topic) = image.topics.get(SCHEMAS_TOPIC) {
        let records = schemas.iter().map(|record| (record.key.as_deref(), record.value.as_deref()));
        append(&create(SCHEMAS_TOPIC, (topic.id, 0))?, records)?;
    }
    if let Some(topic) = image.topics.get(CONSUMER_OFFSETS_TOPIC) {
        let mut partitions = BTreeMap::<i32, Vec<_>>::new();
        for (group, record) in commits(image, state, logs.clock().now_ms()) {
            let encoded = record.encode().map_err(|error| StorageError::Write(error.to_string()))?;
            partitions
                .entry(coordinator_partition(group, topic.partition_count()))
                .or_default()
                .push(encoded);
        }
        for (number, records) in partitions {
            let records = records.iter().map(|(key, value)| (Some(&**key), value.as_deref()));
            append(&create(CONSUMER_OFFSETS_TOPIC, (topic.id, number))?, records)?;
        }
    }
    store.commit_blocking(Ops::new(), Durability::Disk)?;
    let repairs = Repairs::plan(image, &logs_of(image, &logs), Reset::All)?;
    logs.checkpoint_high_watermarks();
    drop(logs);
    store.close()?;
    Ok(repairs)
}

/// The offsets count as committed now, so that they do not expire before their consumers return.
fn commits<'a>(
    image: &'a Image,
    state: &'a State,
    now_ms: i64,
) -> impl Iterator<Item = (&'a str, group_record::Record)> {
    let topics =
        state.groups.iter().flat_map(|(group, topics)| topics.iter().map(move |topic| (group, topic)));
    let known = topics.filter_map(|(group, (name, offsets))| Some((group, image.topics.get(name)?, offsets)));
    known.flat_map(move |(group, topic, offsets)| {
        offsets.iter().map(move |(partition, (offset, metadata))| {
            let value = Some(CommittedOffset {
                offset: *offset,
                leader_epoch: -1,
                metadata: metadata.as_str().into(),
                commit_timestamp_ms: now_ms,
                expire_timestamp_ms: -1,
                topic_id: topic.id,
            });
            let (group_id, topic) = (group.as_str().into(), Arc::clone(&topic.name));
            (group.as_str(), group_record::Record::Offset { group_id, topic, partition: *partition, value })
        })
    })
}

fn write_metadata(directory: &Path, image: &Image) -> Result<()> {
    let log = OfflineLog::open(directory)?;
    let voter = Voter { key: log.local(), endpoints: Vec::new(), kraft_versions: VersionRange::SUPPORTED };
    let values = snapshot::values(image).map_err(|problem| StorageError::Write(problem.to_string()))?;
    Ok(log.restart_as_only_voter(&log.begin()?.1, voter, values.into_iter())?)
}

impl Outcome {
    pub fn print(
        &self,
        output: &mut (dyn Write + Send),
        url: &str,
        data: &Path,
    ) -> std::result::Result<(), Failure> {
        let taken = jiff::Timestamp::from_second(self.taken_ms / 1_000).unwrap_or_default();
        writeln!(
            output,
            "Configurations, ACLs, users, schemas and the offsets of {} group(s) are as of {taken}.",
            self.groups
        )?;
        let mut logs: Vec<_> = self.tiered.iter().collect();
        logs.sort_by_key(|((_, number), log)| (&log.topic, *number));
        let row = |((_, number), Tiered { topic, start, lost, .. }): (&PartitionKey, &Tiered)| {
            let lost = if lost.is_empty() { "none known".to_owned() } else { lost.join(", ") };
            vec![
                topic.to_string(),
                number.to_string(),
                start.log_start.to_string(),
                start.log_end.to_string(),
                lost,
            ]
        };
        print_padded(output, &COLUMNS, &logs.iter().copied().map(row).collect::<Vec<_>>())?;
        let unconfirmed = logs.iter().filter(|(_, log)| !log.is_confirmed);
        let unconfirmed: Vec<_> =
            unconfirmed.map(|((_, number), log)| format!("{}-{number}", log.topic)).collect();
        if !unconfirmed.is_empty() {
            writeln!(
                output,
                "Warning: the snapshot does not confirm the last segment of these partitions: their leader was offline, its \
                 clock was behind, or a node was started from an older copy of its directory. After the latter, an earlier \
                 restore or an unclean election, check their last records: {}.",
                join(&unconfirmed, ", ")
            )?;
        }
        if !self.empty.is_empty() {
            writeln!(output, "These topics are not tiered, and restart empty: {}.", join(&self.empty, ", "))?;
        }
        if !self.unknown.is_empty() {
            writeln!(
                output,
                "Warning: the bucket has segments of partitions that were deleted, or not yet tiered at the time of the \
                 snapshot. They are neither restored nor deleted: {}.",
                join(&self.unknown, ", ")
            )?;
        }
        write!(output, "{}", self.repairs)?;
        let options = retention::warn(output, &self.expired)?;
        self.warning.iter().try_for_each(|warning| writeln!(output, "{warning}"))?;
        let Some(id) = &self.cluster_id else {
            return Ok(writeln!(output, "Dry run: nothing was changed.")?);
        };
        let (url, data) = (shell::word(url), shell::word(&data.display().to_string()));
        let count = Some(self.remote_partitions).filter(|count| *count != DEFAULT_PARTITIONS);
        let setting = count
            .map(|count| format!(" --override rlmm.config.remote.log.metadata.topic.num.partitions={count}"));
        Ok(writeln!(
            output,
            "Restored as node 1 of the new single-node cluster {id}. Restart all clients after you start it:\n  \
             klamm --remote {url} --data-dir {data}{options}{}",
            setting.unwrap_or_default()
        )?)
    }
}
