//! Reads the committed records of a partition up to a fixed offset. Of `_schemas` it reads all, as registries do.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use super::gaps::has_gap;
use crate::resources::{self, Kind};
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, Offset, TimestampMs, TopicPartition};
use klamm_client::cluster::Cluster;
use klamm_client::consumer::{Consumer, ConsumerConfig, StartAt};
use klamm_client::failure::{Failure, check};
use klamm_client::offsets::{EARLIEST, LATEST, ends, list_offsets_with};
use klamm_protocol::batch::RecordView;

/// Interval of checks for the end: the consumer skips transaction markers without returning.
const POLL: Duration = Duration::from_millis(5);
const DELETED: &str = "records were deleted before they were read: try again, or raise the topic's retention";
const TRUNCATED: &str = "the log was truncated while it was read: try again";
/// Times that a [`Scan`] moves its end. A partition may grow faster than it is read.
const EXTENSIONS_MAX: u32 = 4;

/// Offsets of a partition.
#[derive(Clone, Debug)]
pub struct Extent {
    pub partition: TopicPartition,
    /// From before the offsets were looked up.
    pub topic_id: Uuid,
    /// From the same time; `None` if the broker has not named it.
    pub leader_epoch: Option<LeaderEpoch>,
    pub start: Offset,
    /// Last stable offset. It is below `end` while a transaction is open.
    pub stable: Offset,
    /// High watermark.
    pub end: Offset,
}

impl Extent {
    /// Offsets that cannot be read because a transaction is open.
    pub fn pending(&self) -> Range<Offset> {
        self.stable.max(self.start).min(self.end)..self.end
    }
}

/// False for a topic whose aborted records count too.
fn has_transactions(topic: &str) -> bool {
    topic != klamm_registry::TOPIC
}

/// Current id of a topic, and the leader epochs of its partitions. The id is nil for all topics before Kafka 2.8.
pub async fn identify(cluster: &Cluster, topic: &str) -> Result<(Uuid, BTreeMap<i32, LeaderEpoch>), Failure> {
    let id = cluster.retry(|| async {
        let found =
            cluster.topics(Some(vec![topic.to_owned()])).await?.into_iter().next().unwrap_or_default();
        let known = found.partitions.iter().filter(|one| one.leader_epoch >= 0);
        let epochs = known.map(|one| (one.partition_index, one.leader_epoch));
        check(found.error_code, None).map(|()| (found.topic_id, epochs.collect()))
    });
    id.await
}

/// Fails unless the topic still has this id. Offsets and records are requested by name, so they may otherwise be
/// those of its successor.
pub async fn check_topic(cluster: &Cluster, topic: &str, id: Uuid) -> Result<(), Failure> {
    let change = match identify(cluster, topic).await {
        Ok((current, _)) if current == id => return Ok(()),
        Ok(_) => "deleted and created again",
        Err(failure) if failure.code() == Some(ErrorCode::UnknownTopicOrPartition) => "deleted",
        Err(failure) => return Err(failure),
    };
    Err(Failure::Failed(format!("topic {topic} was {change} while it was read: try again")))
}

/// Offsets of all partitions of a topic, in their order.
pub async fn extents(cluster: &Cluster, topic: &str) -> Result<Vec<Extent>, Failure> {
    let (topic_id, epochs) = identify(cluster, topic).await?;
    let ends = cluster.retry(|| ends(cluster, vec![topic.to_owned()])).await?;
    let wanted: Vec<_> = ends.keys().map(|partition| (partition.clone(), LATEST)).collect();
    let mut stable = list_offsets_with(cluster, wanted, has_transactions(topic)).await?;
    let extent = |(partition, (start, end)): (TopicPartition, (Offset, Offset))| {
        let stable = stable.remove(&partition).ok_or_else(missing)??.offset.min(end);
        let leader_epoch = epochs.get(&partition.partition).copied();
        Ok(Extent { partition, topic_id, leader_epoch, start, stable, end })
    };
    ends.into_iter().map(extent).collect()
}

/// [`EARLIEST`] or [`LATEST`] offset of a partition.
async fn offset_at(
    cluster: &Cluster,
    partition: &TopicPartition,
    time: TimestampMs,
    reads_committed: bool,
) -> Result<Offset, Failure> {
    let mut found = list_offsets_with(cluster, [(partition.clone(), time)], reads_committed).await?;
    Ok(found.remove(partition).ok_or_else(missing)??.offset)
}

fn missing() -> Failure {
    Failure::Failed("a response is missing partitions".to_owned())
}

/// Says why the partition no longer has these offsets; `None` if it has them, or does not respond.
async fn change(
    cluster: &Cluster,
    partition: &TopicPartition,
    unread: Range<Offset>,
) -> Option<&'static str> {
    let offset = |time| async move { offset_at(cluster, partition, time, false).await.ok() };
    if offset(EARLIEST).await? > unread.start {
        return Some(DELETED);
    }
    (offset(LATEST).await? < unread.end).then_some(TRUNCATED)
}

/// Reader of one partition, from its start to its last stable offset.
pub struct Reader {
    /// `None` at the end.
    consumer: Option<Consumer>,
    extent: Extent,
    /// Offset after the last record that was returned.
    position: Offset,
    cluster: Arc<Cluster>,
}

impl Reader {
    pub async fn open(cluster: &Arc<Cluster>, extent: &Extent) -> Result<Self, Failure> {
        let mut consumer = None;
        if extent.start < extent.stable {
            let is_committed = has_transactions(&extent.partition.topic);
            let properties = [
                ("isolation.level", if is_committed { "read_committed" } else { "read_uncommitted" }),
                // Records that are deleted meanwhile must not be skipped.
                ("auto.offset.reset", "none"),
                // A fetch that waits at the end of the log delays the next request on its connection.
                ("fetch.max.wait.ms", "5"),
            ];
            let properties =
                BTreeMap::from(properties.map(|(name, value)| (name.to_owned(), value.to_owned())));
            let start = vec![(extent.partition.clone(), StartAt::Offset(extent.start))];
            consumer = Some(Consumer::assign(cluster, ConsumerConfig::new(&properties)?, start).await?);
        }
        Ok(Self { consumer, extent: extent.clone(), position: extent.start, cluster: Arc::clone(cluster) })
    }

    /// Returns the next record, or `None` when all were read.
    ///
    /// # Errors
    /// No record arrives within `default.api.timeout.ms`, the log was truncated, records were deleted
    /// before they were read, or the topic was deleted. Only the end shows that all records were of the same topic.
    pub async fn next(&mut self) -> Result<Option<RecordView>, Failure> {
        let Some(consumer) = &mut self.consumer else { return Ok(None) };
        let Extent { partition, topic_id, stable, .. } = &self.extent;
        let check_topic = || check_topic(&self.cluster, &partition.topic, *topic_id);
        let position = self.position;
        let failed = |problem: &str| {
            let TopicPartition { topic, partition } = partition;
            Failure::Failed(format!(
                "topic {topic}, partition {partition}, at offset {position} of {stable}: {problem}"
            ))
        };
        let timeout = self.cluster.config().api_timeout;
        let deadline = Instant::now() + timeout;
        while !consumer.has_consumed(partition, *stable) {
            if Instant::now() > deadline {
                let ms = timeout.as_millis();
                return Err(failed(&format!(
                    "timeout after {ms} ms: check the broker, or raise default.api.timeout.ms"
                )));
            }
            let consumed = match consumer.next(Some(Instant::now() + POLL)).await {
                Ok(Some(consumed)) => consumed,
                Ok(None) => continue,
                Err(failure) => {
                    check_topic().await?;
                    let change = change(&self.cluster, partition, position..*stable).await;
                    return Err(change.map_or(failure, failed));
                }
            };
            if consumed.record.offset < position {
                return Err(failed(TRUNCATED));
            }
            if consumed.record.offset < *stable {
                self.position = consumed.record.offset + 1;
                return Ok(Some(consumed.record));
            }
        }
        check_topic().await?;
        if let Some(consumer) = self.consumer.take() {
            consumer.close().await;
        }
        Ok(None)
    }
}

/// Reader of a partition that retention and compaction may have changed since its offsets were looked up.
///
/// It begins at the first record that still exists. Compaction may have removed a record for a newer one of its key
/// beyond the end, so after missing offsets a compacted partition is read on to its current end.
pub struct Scan {
    reader: Reader,
    /// First offset that the reader has passed without a record.
    skipped: Option<Offset>,
    extensions: u32,
    /// Offsets that were deleted before the first record was read.
    pub expired: Range<Offset>,
    /// True if keys may be missing, as the end was moved too often.
    pub may_lack_keys: bool,
}

impl Scan {
    pub async fn open(cluster: &Arc<Cluster>, extent: &Extent) -> Result<Self, Failure> {
        let (reader, expired) = (Reader::open(cluster, extent).await?, extent.start..extent.start);
        Ok(Self { reader, skipped: None, extensions: 0, expired, may_lack_keys: false })
    }

    /// Offsets that were not read because a transaction is open.
    pub fn pending(&self) -> Range<Offset> {
        self.reader.extent.pending()
    }

    /// Like [`Reader::next`].
    pub async fn next(&mut self) -> Result<Option<RecordView>, Failure> {
        loop {
            let position = self.reader.position;
            let extent = match self.reader.next().await {
                Ok(Some(record)) => {
                    self.skipped = self.skipped.or((record.offset > position).then_some(position));
                    return Ok(Some(record));
                }
                Ok(None) => match self.extended().await? {
                    Some(extent) => extent,
                    None => return Ok(None),
                },
                Err(failure) => self.shortened().await.ok_or(failure)?,
            };
            self.reader = Reader::open(&self.reader.cluster, &extent).await?;
        }
    }

    /// The extent left to read, if the start was deleted before any record was read.
    async fn shortened(&mut self) -> Option<Extent> {
        let Reader { cluster, extent, position, .. } = &self.reader;
        if self.extensions > 0 || *position > extent.start {
            return None;
        }
        let first = offset_at(cluster, &extent.partition, EARLIEST, false).await.ok();
        let start = first.filter(|first| *first > extent.start)?.min(extent.stable);
        check_topic(cluster, &extent.partition.topic, extent.topic_id).await.ok()?;
        (self.expired.end, self.skipped) = (start, self.skipped.or(Some(extent.start)));
        Some(Extent { start, ..extent.clone() })
    }

    /// The offsets after the end, if they may replace records that were missing.
    async fn extended(&mut self) -> Result<Option<Extent>, Failure> {
        let Reader { cluster, extent, position, .. } = &self.reader;
        let skipped = self.skipped.take().unwrap_or(*position);
        if skipped >= extent.stable {
            return Ok(None);
        }
        let topic = &extent.partition.topic;
        // Compaction ignores the records after the last stable offset.
        let stable = offset_at(cluster, &extent.partition, LATEST, has_transactions(topic)).await?;
        if stable <= extent.stable {
            return check_topic(cluster, topic, extent.topic_id).await.map(|()| None);
        }
        if !may_be_compacted(cluster, topic).await? {
            return Ok(None);
        }
        if !has_gap(cluster, extent, skipped).await? {
            return check_topic(cluster, topic, extent.topic_id).await.map(|()| None);
        }
        if self.extensions == EXTENSIONS_MAX {
            self.may_lack_keys = true;
            return Ok(None);
        }
        self.extensions += 1;
        let leader_epoch = identify(cluster, topic).await?.1.remove(&extent.partition.partition);
        let end = extent.end.max(stable);
        Ok(Some(Extent { leader_epoch, start: extent.stable, stable, end, ..extent.clone() }))
    }
}

/// Also true if the user may not see the topic's configuration.
async fn may_be_compacted(cluster: &Cluster, topic: &str) -> Result<bool, Failure> {
    match resources::describe(cluster, Kind::Topic, topic).await {
        Ok(configs) => Ok(configs.iter().any(|config| {
            config.name.as_str() == "cleanup.policy"
                && config.value.as_ref().is_some_and(|policy| policy.contains("compact"))
        })),
        Err(failure) if failure.code() == Some(ErrorCode::TopicAuthorizationFailed) => Ok(true),
        Err(failure) => Err(failure),
    }
}
