//! Runs a round for every partition that has, or will have, segments in the bucket. Partitions do not wait for each other.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::OnceCell;
use tokio_util::task::AbortOnDropHandle;

use super::copy::CopyAttempt;
use super::journal::SegmentJournal as _;
use super::replica::{TieringRound, abandoned, purge, retire};
use super::snapshot::DELETED_TOPIC;
use super::tier::key_of;
use super::view::SegmentView;
use super::{RemoteError, RemoteStorage};
use klamm_base::types::{TopicIdPartition, parse_kafka_id};
use klamm_log::{Partition, RemovalReason};
use klamm_metadata::{ConfigResource, MetadataImage};

/// Shortest pause between two rounds, however often readers ask for one.
const PAUSE_MS_MIN: i64 = 1_000;
/// Rounds without progress after which any broker cleans up a deleted topic. The responsible one may lack tiered storage.
const TAKEOVER_ROUNDS: usize = 4;

/// Partitions of unknown topics: their number of segments, and for how many rounds they have had it.
type UnknownPartitions = HashMap<TopicIdPartition, (usize, usize)>;

/// Metadata as of some time after the start of a round. The partitions of the round share the request for it.
type CurrentImage = OnceCell<Result<Arc<MetadataImage>, RemoteError>>;

enum TieringJob {
    Tiered(Arc<Partition>),
    /// The topic has records in the bucket, but is no longer tiered.
    Disabled(Arc<Partition>, SegmentView),
    /// The topic does not exist. The leader of its partition of the metadata topic cleans up, as it has no replicas.
    Deleted(Arc<str>, SegmentView),
}

impl RemoteStorage {
    /// Starts rounds at the configured interval. Never returns.
    pub(crate) async fn keep_up(self: &Arc<Self>) {
        let clock = &self.host.clock;
        let mut running = FuturesUnordered::new();
        // `None` while the partition's round runs.
        let mut attempts = HashMap::<TopicIdPartition, Option<CopyAttempt>>::new();
        let mut unknown = UnknownPartitions::new();
        self.track_inherited_deletions();

        loop {
            let config = self.host.metadata.broker_config();
            // The logs must have the configurations of this image, or a later change would not end the pause.
            let image = self.host.metadata.image();
            self.host.metadata.wait_for_listeners().await;
            let preserve_ms = if image.has_backups() { config.klamm_log_preserve_ms } else { 0 };
            self.tier.preserve_ms.store(preserve_ms, Ordering::Relaxed);

            let jobs = self.jobs(&mut unknown);
            attempts.retain(|key, attempt| attempt.is_none() || jobs.contains_key(key));
            self.tier.orphans.retain(|key| jobs.contains_key(key));
            self.tier.metrics.retain(|key| jobs.contains_key(key), |topic| image.topics.get(topic).is_some());
            self.windows.lock().expire(clock.monotonic_ms());
            let created = if jobs.is_empty() { Ok(()) } else { self.journal.create().await };

            let current = Arc::new(CurrentImage::new());
            // Objects of a topic that is disabled are deleted without waiting for the interval.
            let tiered: Vec<_> = image.topics.iter().filter(|topic| image.is_tiered(&topic.name)).collect();
            let is_disabled =
                |image: &MetadataImage| tiered.iter().any(|topic| !image.is_tiered(&topic.name));
            for (key, job) in jobs {
                let Some(mut attempt) =
                    attempts.insert(key, None).unwrap_or_else(|| Some(CopyAttempt::default()))
                else {
                    // The running round may be from before the topic was disabled.
                    if matches!(job, TieringJob::Disabled(..)) {
                        self.wake.notify_one();
                    }
                    continue;
                };

                let storage = Arc::clone(self);
                let current = Arc::clone(&current);
                let created = created.clone();
                let task = self.host.tasks.spawn(async move {
                    let working = async {
                        created?;
                        storage.work(key, &job, &current, &mut attempt).await
                    };
                    storage.report(key, &job, Box::pin(working).await);
                    attempt
                });
                running.push(async move { (key, AbortOnDropHandle::new(task).await.unwrap_or_default()) });
            }

            let interval_ms = config.remote_log_manager_task_interval_ms;
            let began_ms = clock.monotonic_ms();
            let mut pause = std::pin::pin!(async {
                clock.sleep_until(began_ms + interval_ms.min(PAUSE_MS_MIN)).await;
                tokio::select! {
                    () = clock.sleep_until(began_ms + interval_ms) => {}
                    () = self.wake.notified() => {}
                    true = self.host.metadata.wait_until(clock, i32::MAX.into(), is_disabled) => {}
                }
            });
            loop {
                tokio::select! {
                    () = &mut pause => break,
                    Some((key, attempt)) = running.next() => drop(attempts.insert(key, Some(attempt))),
                }
            }
        }
    }

    /// Schedules the cleanup of the topics that were deleted shortly before a restore. The new journal lacks their segments.
    fn track_inherited_deletions(&self) {
        let image = self.host.metadata.image();
        let values = image.config(&ConfigResource::cluster()).into_iter().flat_map(|values| values.iter());
        let topics = values.filter_map(|(key, value)| {
            let (name, count) = value.split_once(' ')?;
            Some((
                parse_kafka_id(key.strip_prefix(DELETED_TOPIC)?)?,
                Arc::from(name),
                count.parse::<i32>().ok()?,
            ))
        });
        for (topic_id, name, count) in topics {
            (0..count).for_each(|partition| {
                self.tier.orphans.track(&name, TopicIdPartition { topic_id, partition })
            });
        }
    }

    /// Lists the work of a round. A topic counts as deleted once it has been `unknown` in two rounds.
    fn jobs(&self, unknown: &mut UnknownPartitions) -> HashMap<TopicIdPartition, TieringJob> {
        let orphaned = self.tier.orphans.pending();
        let mut jobs = HashMap::new();
        for log in self.host.logs.all() {
            let key = key_of(&log);
            if log.config().remote_storage_enable {
                jobs.insert(key, TieringJob::Tiered(log));
                continue;
            }
            let view = self.journal.view(key).filter(|_| log.is_leader()).unwrap_or_default();
            if !view.is_empty() || log.is_remote(log.local_start() - 1) || orphaned.contains_key(&key) {
                jobs.insert(key, TieringJob::Disabled(log, view));
            }
        }

        let image = self.host.metadata.image();
        let previous_round = std::mem::take(unknown);
        let stored = self.journal.partitions().into_iter().chain(orphaned.clone());
        // A stray log keeps its segments.
        let strays: HashSet<_> = self.host.logs.strays().iter().map(|log| log.topic_id()).collect();
        for (key, topic) in stored {
            if image.topics.by_id(key.topic_id).is_some() || strays.contains(&key.topic_id) {
                continue;
            }

            let view = self.journal.view(key).unwrap_or_default();
            let segments = view
                .all()
                .filter(|segment| !self.tier.is_preserved(&view, segment, RemovalReason::TopicDeleted))
                .count();
            if segments == 0 && !view.is_empty() && !orphaned.contains_key(&key) {
                continue;
            }

            let seen = previous_round.get(&key);
            let rounds = match seen {
                Some((count, rounds)) if *count == segments => rounds + 1,
                _ => 0,
            };
            unknown.insert(key, (segments, rounds));
            let is_responsible = self.journal.is_led_here(&image, key) || orphaned.contains_key(&key);
            if (is_responsible && seen.is_some()) || rounds >= TAKEOVER_ROUNDS {
                jobs.insert(key, TieringJob::Deleted(topic, view));
            }
        }
        jobs
    }

    async fn work(
        &self,
        key: TopicIdPartition,
        job: &TieringJob,
        current: &CurrentImage,
        attempt: &mut CopyAttempt,
    ) -> Result<(), RemoteError> {
        let tier = &self.tier;
        // This broker may not have learned yet of a new topic, or that one is tiered again.
        let current_image = || async { current.get_or_init(|| self.journal.current_image()).await.clone() };

        match job {
            TieringJob::Tiered(log) => {
                let config = self.host.metadata.broker_config();
                let producer_expiration_ms = config.producer_id_expiration_ms.into();
                let uptime_ms = self.host.clock.monotonic_ms() - self.started_ms;
                let expiry_ms = tier.logs.expiry_ms();
                let now_ms = expiry_ms.unwrap_or_else(|| tier.logs.clock().now_ms());
                let expires = expiry_ms.is_some() && uptime_ms >= config.log_initial_task_delay_ms;
                TieringRound { tier, log, now_ms, expires, producer_expiration_ms }.run(attempt).await
            }
            TieringJob::Disabled(log, view) => {
                current_image().await?;
                if self.host.metadata.topic_config(log.topic()).remote_storage_enable {
                    return Ok(());
                }

                tier.metrics.observe(log.topic(), key, None);
                let shared = Arc::clone(log);
                tokio::task::spawn_blocking(move || shared.drop_remote_records()).await?;
                purge(tier, log.topic(), key, retire(tier, log, view).await?, RemovalReason::TieringDisabled)
                    .await
            }
            TieringJob::Deleted(topic, view)
                if current_image().await?.topics.by_id(key.topic_id).is_none() =>
            {
                purge(tier, topic, key, abandoned(tier, view), RemovalReason::TopicDeleted).await
            }
            TieringJob::Deleted(..) => Ok(()),
        }
    }

    fn report(&self, key: TopicIdPartition, job: &TieringJob, result: Result<(), RemoteError>) {
        let partition = match job {
            // A reassignment has removed the replica during its round.
            TieringJob::Tiered(log) | TieringJob::Disabled(log, _) if log.is_deleted() => return,
            TieringJob::Tiered(log) | TieringJob::Disabled(log, _) => log.name().to_owned(),
            TieringJob::Deleted(topic, _) => format!("{topic}-{}", key.partition),
        };
        let metrics = &self.tier.metrics;
        if let Err(error) = &result
            && metrics.should_log("upkeep", self.host.clock.monotonic_ms())
        {
            tracing::warn!(partition, %error, "tiered storage fails, so records stay on the local disk");
        }
        if metrics.set_failed(key, result.is_err()) {
            tracing::info!("tiered storage works again");
        }
    }
}
