//! Reads the committed records of a partition up to a fixed offset. Of `_schemas` it reads all, as registries do.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use klamm_base::types::{Offset, TopicPartition};
use klamm_client::cluster::Cluster;
use klamm_client::consumer::{Consumer, ConsumerConfig, StartAt};
use klamm_client::failure::Failure;
use klamm_client::offsets::{EARLIEST, LATEST, ends, list_offsets_with};
use klamm_protocol::batch::RecordView;

/// Interval of checks for the end: the consumer skips transaction markers without returning.
const POLL: Duration = Duration::from_millis(5);
const DELETED: &str = "records were deleted before they were read: try again, or raise the topic's retention";
const TRUNCATED: &str = "the log was truncated while it was read: try again";

/// Offsets of a partition.
#[derive(Clone, Debug)]
pub struct Extent {
    pub partition: TopicPartition,
    pub start: Offset,
    /// Last stable offset. It is below `end` while a transaction is open.
    pub stable: Offset,
    /// High watermark.
    pub end: Offset,
}

/// False for a topic whose aborted records count too.
fn has_transactions(topic: &str) -> bool {
    topic != klamm_registry::TOPIC
}

/// Offsets of all partitions of a topic, in their order.
pub async fn extents(cluster: &Cluster, topic: &str) -> Result<Vec<Extent>, Failure> {
    let ends = cluster.retry(|| ends(cluster, vec![topic.to_owned()])).await?;
    let wanted: Vec<_> = ends.keys().map(|partition| (partition.clone(), LATEST)).collect();
    let mut stable = list_offsets_with(cluster, wanted, has_transactions(topic)).await?;
    let extent = |(partition, (start, end)): (TopicPartition, (Offset, Offset))| {
        let missing = || Failure::Failed("a response is missing partitions".to_owned());
        let stable = stable.remove(&partition).ok_or_else(missing)??.offset.min(end);
        Ok(Extent { partition, start, stable, end })
    };
    ends.into_iter().map(extent).collect()
}

/// Says why the partition no longer has these offsets; `None` if it has them, or does not respond.
async fn change(
    cluster: &Cluster,
    partition: &TopicPartition,
    unread: Range<Offset>,
) -> Option<&'static str> {
    let offset = |time| async move {
        let mut found = list_offsets_with(cluster, [(partition.clone(), time)], false).await.ok()?;
        Some(found.remove(partition)?.ok()?.offset)
    };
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
    /// No record arrives within `default.api.timeout.ms`, the log was truncated, or records were deleted
    /// before they were read.
    pub async fn next(&mut self) -> Result<Option<RecordView>, Failure> {
        let Some(consumer) = &mut self.consumer else { return Ok(None) };
        let Extent { partition, stable, .. } = &self.extent;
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
        if let Some(consumer) = self.consumer.take() {
            consumer.close().await;
        }
        Ok(None)
    }
}
