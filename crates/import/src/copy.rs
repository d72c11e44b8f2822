//! Copies the logs into the store.
//!
//! Logs are created in a fixed order, each when the one before is complete, and the store keeps writes in order. So
//! after a kill the store itself tells where to continue.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::info;

use crate::error::{At as _, ImportError, check};
use crate::log_files::LogFile;
use crate::metadata::KafkaMetadata;
use crate::plan::{ImportPlan, LogPlan};
use crate::scan::{LogExpectations, ScanItem, TornTail, scan};
use crate::segment::is_preallocated;
use crate::source::{KafkaNode, metadata_end};
use crate::target::{ImportOrigin, ImportTarget};
use crate::warnings::Warnings;
use crate::{Interrupt, first_start};
use indicatif::HumanBytes;
use klamm_base::clock::Clock;
use klamm_base::error::StorageError;
use klamm_base::platform;
use klamm_base::types::Offset;
use klamm_config::TopicConfig;
use klamm_log::{LogHistory, LogImport, LogManager, LogSettings};
use klamm_metadata::imported;
use klamm_quorum::SnapshotFiles;
use klamm_storage::{Durability, Store, StoreKey, WriteBatch, WritePurpose};

/// Size of a write, which bounds the memory. Tests use every batch boundary as a kill point.
const WRITE_BYTES: usize = if cfg!(test) { 1 } else { 2 << 20 };
const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

struct Copier<'a> {
    logs: Arc<LogManager>,
    config: Arc<TopicConfig>,
    interrupt: Interrupt<'a>,
    total_bytes: u64,
    /// Size of the logs that are complete.
    done_bytes: u64,
    reported: Instant,
    warnings: Warnings,
}

/// Copies what is not in the store yet. Returns the size of all logs, and the warnings.
pub(crate) fn run(
    source: &KafkaNode,
    plan: &ImportPlan,
    target: &ImportTarget,
    interrupt: Interrupt<'_>,
) -> Result<(u64, Vec<String>), ImportError> {
    let origin = ImportOrigin {
        fingerprint: source.fingerprint(),
        metadata_end: metadata_end(&source.metadata),
        static_quorum: plan.metadata.static_quorum,
    };
    let sizes: Vec<u64> = plan.logs().map(estimated_size).collect::<Result<_, _>>()?;
    let store = target.open_store(source, &origin, interrupt)?;
    let mut copier = Copier {
        logs: LogManager::open(store.clone(), Clock::system(), LogSettings::default())?,
        config: Arc::default(),
        interrupt,
        total_bytes: sizes.iter().sum(),
        done_bytes: 0,
        reported: Instant::now(),
        warnings: Warnings::open(store.directory())?,
    };
    let copied = copier
        .copy_all(plan, &sizes)
        .and_then(|()| first_start::record(plan, &copier.logs))
        .and_then(|()| copy_node_state(source, &plan.metadata, &store));
    let closed = store.close();
    copied?;
    closed?;
    Ok((copier.logs.all().iter().map(|log| log.size_bytes()).sum(), copier.warnings.finish()?))
}

/// Size of a log's files. A preallocated segment counts as empty, as most of it may be.
fn estimated_size(log: &LogPlan) -> Result<u64, ImportError> {
    let segments = log.files.segments_from(log.expected.from);
    let unused = match segments.last() {
        Some(last) if !log.expected.is_clean && is_preallocated(last)? => last.bytes,
        Some(_) | None => 0,
    };
    Ok(segments.iter().map(|segment| segment.bytes).sum::<u64>() - unused)
}

/// Returns the largest offset at which a producer snapshot describes the log: one may outlast records that were not
/// fsynced. Only then is the end of the log read twice.
fn snapshot_limit(log: &LogPlan, interrupt: Interrupt<'_>) -> Result<Offset, ImportError> {
    let from = log.expected.from.max(log.expected.recovery_point);
    let mut end = from;
    if log.files.last_snapshot().is_some_and(|snapshot| snapshot.offset > from) {
        let mut reported = Instant::now();
        scan(&log.files, LogExpectations { from, ..log.expected }, |item| {
            if reported.elapsed() >= PROGRESS_INTERVAL {
                check(interrupt)?;
                reported = Instant::now();
                info!(directory = %log.files.directory.display(), offset = end, "checking records that Kafka had not fsynced");
            }
            end = match item {
                ScanItem::Segment(segment) => end.max(segment.offset),
                ScanItem::Batch(batch) => batch.last_offset() + 1,
            };
            Ok(())
        })?;
    }
    Ok(end)
}

impl Copier<'_> {
    fn copy_all(&mut self, plan: &ImportPlan, sizes: &[u64]) -> Result<(), ImportError> {
        for warning in &plan.warnings {
            self.warnings.add(warning)?;
        }

        let existing: Vec<_> = plan.logs().map_while(|log| self.logs.get(log.topic_id, log.name.1)).collect();
        let complete = existing.len().saturating_sub(1);
        self.done_bytes = sizes[..complete].iter().sum();
        let begun = existing.last().map_or(0, |log| log.size_bytes());
        let (needed, free) = self.space(begun)?;
        if needed > free {
            return Err(self.no_space(needed, free));
        }

        let partitions = plan.partitions.len();
        let size = HumanBytes(self.total_bytes);
        let verb = if existing.is_empty() { "importing" } else { "continuing the import of" };
        info!("{verb} {partitions} partition(s) of Apache Kafka, {size}");

        for (log, size) in plan.logs().zip(sizes).skip(complete) {
            self.copy(log)?;
            self.done_bytes += size;
        }
        Ok(())
    }

    fn copy(&mut self, plan: &LogPlan) -> Result<(), ImportError> {
        let LogPlan { name: (topic, number), files, expected, .. } = plan;
        let history = LogHistory {
            log_start: expected.from,
            high_watermark: plan.high_watermark,
            epochs: files.epochs()?,
            producers: files.producers(expected.from, snapshot_limit(plan, self.interrupt)?)?,
        };
        let partition = self.logs.create(topic, plan.topic_id, *number, Arc::clone(&self.config))?;
        let mut log = LogImport::begin(Arc::clone(&partition), history);
        self.step(partition.name(), partition.size_bytes())?;

        let mut end = log.log_end();
        let mut reports_gap = !plan.may_have_gaps;
        // Rereads the last batch, as a torn tail may follow it in its segment.
        let torn = scan(files, LogExpectations { from: expected.from.max(end - 1), ..*expected }, |item| {
            let start = match &item {
                ScanItem::Segment(segment) => segment.offset,
                ScanItem::Batch(batch) => batch.base_offset(),
            };
            // Only the first gap: a topic that was compacted earlier has any number.
            if start > end && reports_gap {
                reports_gap = false;
                self.warnings.add(&format!(
                    "{} lacks offsets {end} to {}: unless the topic was compacted, a segment file is lost",
                    files.directory.display(),
                    start - 1
                ))?;
            }

            match item {
                ScanItem::Segment(LogFile { offset, modified_ms, .. }) => log.roll(*offset, *modified_ms),
                ScanItem::Batch(batch) if batch.last_offset() < end => {}
                ScanItem::Batch(batch) => {
                    end = batch.last_offset() + 1;
                    log.append(batch);
                }
            }

            if log.queued_bytes() >= WRITE_BYTES {
                log.write()?;
                self.step(partition.name(), partition.size_bytes())?;
            }
            Ok(())
        })?;
        log.finish()?;

        if let Some(TornTail { segment, position, problem, offset, later_bytes }) = torn {
            self.warnings.add(&format!(
                "{} has {problem} at position {position}, which Kafka had not fsynced: as in Kafka's recovery, the log \
                 ends at offset {offset}, without the last {} bytes",
                segment.path.display(),
                segment.bytes - position + later_bytes
            ))?;
        }

        let log_end = partition.offsets().log_end;
        if log_end < plan.committed {
            self.warnings.add(&format!(
                "{} ends at offset {log_end}, below Kafka's high watermark {}: unless the topic was just recreated or \
                 another replica has them, committed records are lost",
                files.directory.display(),
                plan.committed
            ))?;
        }
        self.step(partition.name(), partition.size_bytes())
    }

    /// Follows every write. `log_bytes` of the current log are copied.
    fn step(&mut self, partition: &str, log_bytes: u64) -> Result<(), ImportError> {
        check(self.interrupt)?;
        if self.logs.store().refusal(WritePurpose::Records).is_some() {
            if let Some(failure) = self.logs.store().failure() {
                return Err(failure.into());
            }
            let (needed, free) = self.space(log_bytes)?;
            return Err(self.no_space(needed, free));
        }
        if self.reported.elapsed() >= PROGRESS_INTERVAL {
            self.reported = Instant::now();
            let done = (self.done_bytes + log_bytes).min(self.total_bytes);
            let percent = done * 100 / self.total_bytes.max(1);
            info!(
                partition,
                "imported {percent} %: {} of {}",
                HumanBytes(done),
                HumanBytes(self.total_bytes)
            );
        }
        Ok(())
    }

    /// Returns the bytes that are left to copy, and those that are free.
    fn space(&self, log_bytes: u64) -> Result<(u64, u64), ImportError> {
        let directory = self.logs.store().directory();
        let free = platform::volume(directory).at(directory)?.free_bytes;
        Ok((self.total_bytes.saturating_sub(self.done_bytes + log_bytes), free))
    }

    fn no_space(&self, needed: u64, free: u64) -> ImportError {
        let directory = self.logs.store().directory();
        ImportError::NoSpace { directory: directory.parent().unwrap_or(directory).to_owned(), needed, free }
    }
}

/// Copies everything but the logs, and fsyncs the store.
fn copy_node_state(source: &KafkaNode, metadata: &KafkaMetadata, store: &Store) -> Result<(), ImportError> {
    if let Some(id) = metadata.snapshot {
        let files = SnapshotFiles::of(store.directory());
        let mut position = 0;
        while let Some((_, bytes)) = metadata.snapshots.read_chunk(id, position, SNAPSHOT_CHUNK_BYTES)?
            && !bytes.is_empty()
        {
            files.write_bytes(id, position, &bytes)?;
            position += bytes.len() as u64;
        }
        files.finish(id)?.ok_or_else(|| {
            StorageError::Read("the metadata snapshot changed during the import".to_owned())
        })?;
    }

    let directories: Vec<_> = source.directories.iter().filter_map(|directory| directory.id).collect();
    imported::save_directories(store, &directories)?;

    let mut ops = WriteBatch::new();
    ops.put(&StoreKey::QuorumState, metadata.election.to_json());
    if let Some(broker_epoch) = source.clean_epoch() {
        imported::mark_clean_shutdown(&mut ops, broker_epoch);
    }
    Ok(store.commit_blocking(ops, Durability::Disk)?)
}
