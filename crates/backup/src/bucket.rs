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
use crate::retention::{self, Oldest};
use crate::room;
use crate::target::NewDataDirectory;
use klamm_base::clock::Clock;
use klamm_base::error::StorageError;
use klamm_base::process::shell;
use klamm_base::types::{
    CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, CONSUMER_OFFSETS_TOPIC, LeaderEpoch, Offset,
    coordinator_partition, kafka_id, random_kafka_id,
};
use klamm_client::failure::Failure;
use klamm_config::TopicConfig;
use klamm_config::meta_properties::StoreOptions;
use klamm_coordinator::group::group_record;
use klamm_coordinator::group::offsets::CommittedOffset;
use klamm_log::{LogManager, LogSettings, RemoteStart};
use klamm_metadata::image::may_be_tiered;
use klamm_metadata::{Image, snapshot};
use klamm_protocol::batch::RecordView;
use klamm_quorum::offline::OfflineLog;
use klamm_quorum::{VersionRange, Voter};
use klamm_records::metadata_record::Record;
use klamm_registry::TOPIC as SCHEMAS_TOPIC;
use klamm_remote::bucket::{Bucket, Found, Owner};
use klamm_remote::lineage::{self, History};
use klamm_remote::segment::Segment;
use klamm_remote::snapshot::{HEARTBEAT_MS, Snapshot, State, heartbeat};
use klamm_remote::{DEFAULT_PARTITIONS, TOPIC as REMOTE_TOPIC, plan};
use klamm_storage::{Durability, Ops, Store};
use klamm_tools::{join, print_padded};

const COLUMNS: [(&str, usize); 5] = [("TOPIC", 5), ("PARTITION", 9), ("START", 5), ("END", 3), ("LOST", 0)];
/// Time beyond two intervals after which a cluster that has written no heartbeat counts as stopped.
const GRACE_MS: i64 = 2_000;
const POLL: Duration = Duration::from_millis(250);

/// Restored log of a tiered partition.
#[derive(Debug)]
struct Tiered {
    topic: Arc<str>,
    start: RemoteStart,
    /// Offsets, as text, that are known to be lost.
    lost: Vec<String>,
    oldest: Option<Oldest>,
    /// False if the last segment may be another cluster's.
    is_confirmed: bool,
}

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

/// Logs of the tiered partitions, and the topics of the segments that are left over.
type TieredLogs = (BTreeMap<PartitionKey, Tiered>, BTreeSet<Arc<str>>);

fn find_logs(
    bucket: &Bucket,
    image: &Image,
    state: &State,
    runtime: &Handle,
    pace: Pace<'_>,
) -> Result<TieredLogs> {
    let mut segments = BTreeMap::<PartitionKey, Vec<Found>>::new();
    for found in runtime.block_on(bucket.all_segments())? {
        segments
            .entry((found.segment.partition.topic_id, found.segment.partition.partition))
            .or_default()
            .push(found);
    }
    let mut logs = BTreeMap::new();
    for topic in image.topics.iter().filter(|topic| image.is_tiered(&topic.name)) {
        for (number, partition) in topic.partitions() {
            pace.check()?;
            let id = kafka_id(topic.id);
            let known = state.ranges.get(&id).and_then(|ranges| ranges.get(&number));
            let (log_start, high_watermark) = known.copied().unwrap_or_default();
            let epochs = state.epochs.get(&id).and_then(|epochs| epochs.get(&number));
            let history = History {
                epochs: epochs.map_or(&[], Vec::as_slice),
                leader_epoch: partition.leader_epoch,
                high_watermark,
                taken_ms: state.taken_ms,
            };
            let found = segments.remove(&(topic.id, number)).unwrap_or_default();
            let finding = find_log(bucket, &topic.name, found, log_start, history);
            logs.insert((topic.id, number), runtime.block_on(finding)?);
        }
    }
    Ok((logs, segments.into_values().flatten().map(|found| found.segment.topic).collect()))
}

/// Chooses the segments of a partition. Damaged ones stay part of its log: reading them fails until their objects are
/// put back.
async fn find_log(
    bucket: &Bucket,
    topic: &Arc<str>,
    mut found: Vec<Found>,
    known_start: Offset,
    history: History<'_>,
) -> Result<Tiered> {
    let continued = continuation(bucket, &segments(&found, |one| one.has_indexes), history).await?;
    let admits = |one: &Segment| history.admits(one) || one.matches(&continued, Offset::MAX);
    let candidates = segments(&found, |one| one.has_indexes && admits(&one.segment));
    let newest = lineage::newest(&candidates);
    let (mut epochs, mut producers) = Default::default();
    if let Some(newest) = newest {
        let files = bucket.index_files(newest).await?;
        let invalid = |problem| BackupError::from(bucket.damaged_segment(newest, problem));
        epochs = history.epochs_until(newest, &files.epochs().map_err(invalid)?);
        producers = files.producers().map_err(invalid)?;
    }
    let is_superseded = history.is_superseded(&epochs, known_start);
    let (log_start, known_end) = if is_superseded { (0, 0) } else { (known_start, history.high_watermark) };
    let newest = newest.filter(|newest| newest.end > log_start);
    found.retain(|one| one.segment.end > log_start);
    let mut start = RemoteStart { log_start, log_end: log_start, ..RemoteStart::default() };
    let mut missing = Vec::new();
    if let Some(newest) = newest {
        let extent = lineage::extent(&segments(&found, |_| true), newest, &epochs, log_start);
        start =
            RemoteStart { log_start: extent.offsets.start, log_end: extent.offsets.end, epochs, producers };
        missing = extent.gaps;
    }
    // Such a segment continues the log, but lacks its index files.
    let place = |one: &Segment| (one.last_epoch(), one.end);
    let is_later = |one: &Segment| admits(one) && Some(place(one)) > newest.map(place);
    let (mut found, left_out): (Vec<_>, Vec<_>) = found
        .into_iter()
        .partition(|one| one.segment.matches(&start.epochs, start.log_end) || is_later(&one.segment));
    Found::drop_redundant(&mut found, std::iter::empty());
    for (one, other, offset) in lineage::overlaps(&segments(&found, Found::is_intact)) {
        bucket.compare(one, other, offset).await?;
    }
    let damaged = segments(&found, |one| !one.is_intact()).into_iter();
    missing.extend(damaged.map(|one| one.start..one.end));
    missing.sort_unstable_by_key(|range| range.start);
    let before = (log_start < start.log_start)
        .then(|| format!("{log_start} to {} (expired or missing)", start.log_start - 1));
    let missing =
        missing.iter().map(|range| format!("{} to {} (OBJECTS ARE MISSING)", range.start, range.end - 1));
    let after =
        (start.log_end < known_end).then(|| format!("{} to at least {}", start.log_end, known_end - 1));
    let left_out = segments(&left_out, |one| one.segment.end > start.log_start);
    let replaced = left_out.iter().map(|one| one.start).min().zip(left_out.iter().map(|one| one.end).max());
    let replaced = replaced.map(|(first, end)| {
        format!("segments from {first} to {} of another cluster or replaced by an unclean election", end - 1)
    });
    let mut kept = segments(&found, |one| one.segment.end > start.log_start);
    kept.sort_by_key(|one| one.end);
    Ok(Tiered {
        topic: Arc::clone(topic),
        lost: before.into_iter().chain(missing).chain(after).chain(replaced).collect(),
        oldest: plan::sized(kept.iter()).split_first().map(|(first, later)| Oldest {
            timestamp_ms: first.largest_timestamp,
            later_bytes: Some(later.iter().map(|one| one.bytes).sum()),
        }),
        is_confirmed: newest.is_none_or(|newest| history.confirms(newest)),
        start,
    })
}

/// Returns the epochs of the latest leader that was elected cleanly after the snapshot, and whose clock is behind.
async fn continuation(
    bucket: &Bucket,
    segments: &[Segment],
    history: History<'_>,
) -> Result<Vec<(LeaderEpoch, Offset)>> {
    for segment in history.backdated(segments) {
        let epochs = bucket.index_files(segment).await?.epochs();
        let epochs = epochs.map_err(|problem| bucket.damaged_segment(segment, problem))?;
        if history.is_continued_by(&epochs) {
            return Ok(epochs);
        }
    }
    Ok(Vec::new())
}

fn segments(found: &[Found], is_taken: impl Fn(&Found) -> bool) -> Vec<Segment> {
    found.iter().filter(|one| is_taken(one)).map(|one| one.segment.clone()).collect()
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
                "Warning: the snapshot does not confirm the last segment of these partitions, as their leader was offline or \
                 its clock was behind. If the lost cluster was itself restored, or had an unclean election, check \
                 their last records: {}.",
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
