//! Checks the records of a topic against the cluster, decides which of them to write, and writes those.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::document::TopicSeed;
use super::encoding::Serializers;
use super::limits::{Config, TopicLimits, size_warning, stored_bytes};
use super::progress::{self, SeedProgress};
use super::source::{Records, SeedRecordSource};
use super::topics::{self, Description};
use super::write::{Placer, SeedWriter};
use klamm_base::clock::DATED_CLIENT_ID;
use klamm_base::error::ErrorCode;
use klamm_base::process::shell::ShellCommand;
use klamm_base::types::{Offset, TimestampMs};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::reader::extents;

/// Pause while the records of another seed are appended but not yet committed.
const BACKOFF: Duration = Duration::from_millis(100);

/// The writes to one topic.
pub(super) struct TopicPlan<'a> {
    pub(super) seed: &'a TopicSeed<'a>,
    pub(super) serializers: &'a Serializers,
    pub(super) is_new: bool,
    /// True if the topic already begins with all records of the file.
    pub(super) is_complete: bool,
    /// True if the offsets in the file may be those of other records in the topic.
    pub(super) has_other_records: bool,
    partitions: i32,
    limits: TopicLimits,
    now_ms: TimestampMs,
    /// Number of records that each partition already has; `None` if none are written.
    written: Option<Vec<Offset>>,
    /// Number of records in the file for each partition.
    counts: Vec<i64>,
    /// Hash of the records and their partitions.
    fingerprint: u64,
    /// True if the topic has its `load_config`.
    is_loading: bool,
}

/// Result of a pass over the records of a file.
#[derive(Default)]
struct RecordScan {
    /// First record that the topic would refuse.
    refusal: Option<Failure>,
    has_records: bool,
    lacks_partition: bool,
    has_times: bool,
    /// True if the partitioner places a key, and if the file puts one where the partitioner would not.
    places_keys: bool,
    has_other_partitioner: bool,
    /// Number of records that are older than the topic's retention.
    expired: u64,
    /// Size of the records of each partition.
    bytes: BTreeMap<i32, u64>,
    /// Warnings about the first key and the first value that ignore their schema.
    unused_schemas: [Option<String>; 2],
}

impl<'a> TopicPlan<'a> {
    /// Reads all records of a topic and writes nothing.
    pub(super) async fn new(
        cluster: &Arc<Cluster>,
        seed: &'a TopicSeed<'a>,
        serializers: &'a Serializers,
        description: Description,
        now_ms: TimestampMs,
        warnings: &mut Vec<String>,
    ) -> Result<Self, Failure> {
        let has_load_config =
            |config: &Config| seed.load_config.iter().all(|(key, value)| has(config, key, value));
        let is_loading = !seed.load_config.is_empty()
            && (description.is_new || description.config.as_ref().is_some_and(has_load_config));
        let required_config = if is_loading { topics::loading_config(seed) } else { seed.config.clone() };

        let mut plan = Self {
            seed,
            serializers,
            is_new: description.is_new,
            is_complete: false,
            has_other_records: false,
            partitions: description.partitions,
            limits: TopicLimits::new(description.config.as_ref().unwrap_or(&required_config)),
            now_ms,
            written: None,
            counts: vec![0; usize::try_from(description.partitions).unwrap_or(0).max(1)],
            fingerprint: 0,
            is_loading,
        };

        let name = seed.name;
        let mut survey = RecordScan::default();
        if let Some(source) = &seed.source {
            survey = plan.survey(source)?;
            if matches!(source, SeedRecordSource::File(_)) && !survey.has_records {
                warnings.push(seed.node.at(format!("topic {name}: the file of records is empty")));
            }
            if let Some(reason) = plan.decide(cluster, source, survey.lacks_partition).await? {
                warnings.push(skipped(name, reason));
            }
        }

        // Someone may have chosen these settings after an earlier seed.
        if is_loading && !plan.is_new && plan.written.is_none() {
            plan.is_loading = false;
            warnings.push(seed.node.at(format!(
                "topic {name} has the settings of load_config, and keeps them: if a seed was interrupted, change them with \
                 klamm configs"
            )));
        }

        if let Some(difference) = difference(seed, &description, &required_config) {
            let text = seed.node.at(format!(
                "topic {name} exists with {difference}: change the file, or alter or delete the topic"
            ));
            if plan.written.is_some() {
                return Err(Failure::Failed(text));
            }
            warnings.push(text);
        }

        if plan.written.is_some() {
            if let Some(refusal) = survey.refusal.take() {
                return Err(refusal);
            }
            plan.warn_before_writing(survey, description.config.unwrap_or_default(), warnings);
        }
        Ok(plan)
    }

    /// Warns of records that the topic, whose current configuration is given, will not keep as the file has them.
    fn warn_before_writing(&self, survey: RecordScan, mut config: Config, warnings: &mut Vec<String>) {
        let name = self.seed.name;
        warnings.extend(survey.unused_schemas.into_iter().flatten());
        if survey.places_keys && survey.has_other_partitioner {
            warnings.push(format!(
                "topic {name}: the partitioner disagrees with the partitions in the file, so a key may be in two \
                 partitions. If its producers use librdkafka, set partitioner: crc32, delete the topic, and seed again"
            ));
        }

        if survey.expired > 0 {
            warnings.push(format!(
                "topic {name}: {} record(s) are older than its retention.ms, and may be deleted within minutes. To keep \
                 them, raise it in the file, delete the topic, and seed again",
                survey.expired
            ));
        }

        // These settings apply after the load.
        config.extend(self.seed.config.clone());
        let largest = survey.bytes.into_values().max().unwrap_or(0);
        if let Some(text) = size_warning(name, &config, largest) {
            warnings.push(format!(
                "{text}. To keep them, raise it in the file, delete the topic, and seed again"
            ));
        }

        if survey.has_times && self.limits.uses_append_time {
            warnings.push(format!(
                "topic {name} has LogAppendTime, which replaces the times of the file: to keep them, set \
                 message.timestamp.type: CreateTime in load_config"
            ));
        }
    }

    fn placer(&self) -> Placer {
        Placer::new(self.seed.partitioner, self.partitions)
    }

    /// Parses, checks and counts the records. Those that the topic would refuse matter only if it is written to.
    fn survey(&mut self, source: &SeedRecordSource<'_>) -> Result<RecordScan, Failure> {
        let mut survey = RecordScan::default();
        let mut placer = self.placer();
        let mut hasher = DefaultHasher::new();

        for record in source.records(self.now_ms, self.serializers)? {
            let (line, record) = record?;
            let placed = placer.place(&record);
            if let Ok(partition) = placed {
                self.counts[index(partition)] += 1;
                *survey.bytes.entry(partition).or_default() += stored_bytes(&record);
                partition.hash(&mut hasher);
            }
            progress::hash(&record, &mut hasher);

            for (side, warning) in survey.unused_schemas.iter_mut().enumerate() {
                if warning.is_none() {
                    *warning = self
                        .serializers
                        .unused_schema(side, &record)
                        .map(|text| source.at(line, text).to_string());
                }
            }

            let by_key = placer.by_key(&record);
            survey.places_keys |= by_key.is_some() && record.partition.is_none();
            survey.has_other_partitioner |=
                by_key.zip(record.partition).is_some_and(|(by_key, in_file)| by_key != in_file);
            survey.expired += u64::from(self.limits.is_expired(&record, self.now_ms));
            survey.has_records = true;
            survey.lacks_partition |= placed.is_err();
            survey.has_times |= record.timestamp.is_some();

            if survey.refusal.is_none()
                && let Err(problem) = placed.and_then(|_| self.limits.check(&record, self.now_ms))
            {
                survey.refusal = Some(source.at(line, format!("topic {}: {problem}", self.seed.name)));
            }
        }
        self.fingerprint = hasher.finish();
        Ok(survey)
    }

    /// Decides where writing begins. Returns the reason if the topic will lack records of the file.
    async fn decide(
        &mut self,
        cluster: &Arc<Cluster>,
        source: &SeedRecordSource<'_>,
        lacks_partition: bool,
    ) -> Result<Option<&'static str>, Failure> {
        if !lacks_partition && self.counts.iter().all(|count| *count == 0) {
            return Ok(None);
        }

        let extents = if self.is_new { Vec::new() } else { extents(cluster, self.seed.name).await? };
        let mut ends: Vec<_> = extents.iter().map(|extent| extent.end).collect();
        // A new topic has no extents.
        ends.resize(self.counts.len(), 0);

        let progress = if ends.iter().all(|end| *end == 0) {
            SeedProgress::Partial
        } else if lacks_partition {
            SeedProgress::Different
        } else {
            match progress::compare(cluster, &extents, &self.counts, self.placed(source)?).await {
                Err(failure) if failure.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
                    self.written = None;
                    self.has_other_records = true;
                    return Ok(Some(
                        "has records that this user may not read and compare with those of the file",
                    ));
                }
                progress => progress?,
            }
        };

        self.is_complete = progress == SeedProgress::Complete;
        self.has_other_records = matches!(progress, SeedProgress::Different | SeedProgress::Unknown);
        self.written = (progress == SeedProgress::Partial).then_some(ends);
        Ok(match progress {
            SeedProgress::Complete | SeedProgress::Partial => None,
            SeedProgress::Different => Some("has records that differ from those of the file"),
            SeedProgress::Unknown => {
                Some("begins with deleted or uncommitted records, which may be those of the file")
            }
        })
    }

    /// The records of the file, each with the index of its partition.
    fn placed<'s>(&self, source: &'s SeedRecordSource<'s>) -> Result<Records<'s, usize>, Failure>
    where
        'a: 's,
    {
        let mut placer = self.placer();
        Ok(Box::new(source.records(self.now_ms, self.serializers)?.map(move |record| {
            let (line, record) = record?;
            let partition = placer.place(&record).map_err(|problem| source.at(line, problem))?;
            Ok((index(partition), record))
        })))
    }

    /// True if the topic will have exactly the records of the file.
    pub(super) fn has_writes(&self) -> bool {
        self.written.is_some()
    }

    /// True if this run writes the topic's first records.
    pub(super) fn fills_empty_topic(&self) -> bool {
        self.written.as_ref().is_some_and(|ends| ends.iter().all(|end| *end == 0))
    }

    /// Number of records of the file in each partition, if the seed writes records or creates the topic.
    pub(super) fn counts(&self) -> Option<&[i64]> {
        (self.is_new || self.written.is_some()).then_some(&self.counts[..])
    }

    /// Writes the missing records and sets the final configuration. Returns the number of records.
    ///
    /// Whenever another client gets ahead, the topic is compared with the file again.
    pub(super) async fn write(
        &mut self,
        cluster: &Arc<Cluster>,
        warnings: &mut Vec<String>,
    ) -> Result<usize, Failure> {
        let seed = self.seed;
        let mut count = 0;
        let mut progress_at = Instant::now();
        let default_ms = (cluster.config().client_id == DATED_CLIENT_ID).then_some(self.now_ms);
        self.is_new = false;

        while let (Some(source), Some(ends)) = (&seed.source, self.written.clone()) {
            let mut result = Ok(());
            if self.ends(cluster).await?.iter().sum::<Offset>() == ends.iter().sum::<Offset>() {
                let position = Some((self.fingerprint, &ends[..]));
                let timeout = cluster.config().api_timeout;
                let mut writer =
                    SeedWriter::open(cluster, seed.name, &self.limits, position, timeout).await?;
                result = self.append(source, ends.clone(), default_ms, &mut writer).await;
                count += writer.stored();
                if result.is_ok() && self.is_full(cluster).await? {
                    if writer.is_interleaved() {
                        self.has_other_records = true;
                        warnings.push(format!(
                            "another client wrote to topic {} during the seed, so its offsets differ from those of the file",
                            seed.name
                        ));
                    }
                    break;
                }
            }

            match result {
                Err(failure) if failure.code() == Some(ErrorCode::OutOfOrderSequenceNumber) => {}
                // A seed that has finished has removed the settings that let these records in.
                Err(_) if self.is_loading && self.is_full(cluster).await.unwrap_or(false) => {}
                result => result?,
            }

            let reason = self.decide(cluster, source, false).await?;
            if reason.is_some() && count > 0 && !self.is_full(cluster).await? {
                return Err(Failure::Failed(
                    "its records were changed during the seed, and some are missing: delete the topic"
                        .to_owned(),
                ));
            }
            warnings.extend(reason.map(|reason| skipped(seed.name, reason)));

            let new_total = self.written.as_ref().map(|new_ends| new_ends.iter().sum::<Offset>());
            if new_total != Some(ends.iter().sum::<Offset>()) {
                progress_at = Instant::now();
            } else if progress_at.elapsed() < cluster.config().api_timeout {
                sleep(BACKOFF).await;
            } else {
                return Err(Failure::Failed(
                    "the broker refuses to continue an earlier seed: delete the topic".to_owned(),
                ));
            }
        }

        if self.is_loading {
            topics::finish_loading(cluster, seed).await?;
        }
        Ok(count)
    }

    /// Writes the records of each partition but the first `skipped`. Those without a time get `default_ms`.
    async fn append(
        &self,
        source: &SeedRecordSource<'_>,
        mut skipped: Vec<Offset>,
        default_ms: Option<TimestampMs>,
        writer: &mut SeedWriter,
    ) -> Result<(), Failure> {
        for record in self.placed(source)? {
            let (partition, mut record) = record?;
            record.timestamp = record.timestamp.or(default_ms);
            match skipped.get_mut(partition).filter(|left| **left > 0) {
                Some(left) => *left -= 1,
                None => writer.send(i32::try_from(partition).unwrap_or(i32::MAX), record).await?,
            }
        }
        writer.flush().await
    }

    async fn ends(&self, cluster: &Cluster) -> Result<Vec<Offset>, Failure> {
        Ok(extents(cluster, self.seed.name).await?.iter().map(|extent| extent.end).collect())
    }

    /// True if no partition has fewer records than the file has for it.
    async fn is_full(&self, cluster: &Cluster) -> Result<bool, Failure> {
        Ok(self.ends(cluster).await?.iter().zip(&self.counts).all(|(end, count)| end >= count))
    }
}

fn skipped(topic: &str, reason: &str) -> String {
    let text = format!("topic {topic} {reason}, so none were written");
    // The records of other topics may need the schemas that are there.
    if topic == klamm_registry::TOPIC {
        return text;
    }
    let dump = ShellCommand::new("klamm dump DIR --strict").option("--topic", topic);
    format!(
        "{text}. To load them: (1) stop its producers and consumers; \
         (2) to keep its present records, save them with {dump}, and append the lines of that \
         .jsonl file to the seed's records, without \"partition\" if the number of partitions differs; \
         (3) delete the topic; (4) seed again"
    )
}

fn index(partition: i32) -> usize {
    partition.unsigned_abs() as usize
}

/// True if a configuration has this value, which the broker may spell differently.
fn has(config: &Config, key: &str, value: &str) -> bool {
    let normal = |text: &str| text.replace(' ', "").to_ascii_lowercase();
    let number = |text: &str| text.parse::<f64>().ok().map(f64::to_bits);
    config.get(key).is_some_and(|actual| {
        normal(actual) == normal(value)
            || (actual.contains('.') && number(actual).is_some_and(|parsed| number(value) == Some(parsed)))
    })
}

/// First difference between an existing topic and the file.
fn difference(seed: &TopicSeed<'_>, found: &Description, required: &Config) -> Option<String> {
    if found.is_new {
        return None;
    }
    if let Some(partitions) = seed.partitions.filter(|count| *count != found.partitions) {
        return Some(format!("partitions={}, not {partitions}", found.partitions));
    }
    if let Some(factor) = seed
        .replication_factor
        .filter(|factor| usize::from(factor.unsigned_abs()) != found.replication_factor)
    {
        return Some(format!("replication_factor={}, not {factor}", found.replication_factor));
    }
    let config = found.config.as_ref()?;
    let (key, value) = required.iter().find(|(key, value)| !has(config, key, value))?;
    Some(config.get(key).map_or_else(|| format!("no {key}"), |actual| format!("{key}={actual}, not {value}")))
}
