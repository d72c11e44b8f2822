//! Reads the committed records of a partition up to a fixed offset. Of `_schemas` it reads all, as registries do.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use klamm_base::types::{Offset, TopicPartition};
use klamm_client::cluster::Cluster;
use klamm_client::consumer::{Consumer, ConsumerConfig, StartAt};
use klamm_client::failure::Failure;
use klamm_client::offsets::{LATEST, ends, list_offsets_with};
use klamm_protocol::batch::RecordView;

/// Interval of checks for the end: the consumer skips transaction markers without returning.
const POLL: Duration = Duration::from_millis(5);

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

/// Reader of one partition, from its start to its last stable offset.
pub struct Reader {
    /// `None` at the end.
    consumer: Option<Consumer>,
    extent: Extent,
    /// Offset after the last record that was returned.
    position: Offset,
    timeout: Duration,
}

impl Reader {
    pub async fn open(cluster: &Arc<Cluster>, extent: &Extent) -> Result<Self, Failure> {
        let mut consumer = None;
        if extent.start < extent.stable {
            let is_committed = has_transactions(&extent.partition.topic);
            let properties = [
                ("isolation.level", if is_committed { "read_committed" } else { "read_uncommitted" }),
                // Retention may delete the first records meanwhile.
                ("auto.offset.reset", "earliest"),
                // A fetch that waits at the end of the log delays the next request on its connection.
                ("fetch.max.wait.ms", "5"),
            ];
            let properties =
                BTreeMap::from(properties.map(|(name, value)| (name.to_owned(), value.to_owned())));
            let start = vec![(extent.partition.clone(), StartAt::Offset(extent.start))];
            consumer = Some(Consumer::assign(cluster, ConsumerConfig::new(&properties)?, start).await?);
        }
        Ok(Self {
            consumer,
            extent: extent.clone(),
            position: extent.start,
            timeout: cluster.config().api_timeout,
        })
    }

    /// Returns the next record, or `None` when all were read.
    ///
    /// # Errors
    /// No record arrives within `default.api.timeout.ms`, or the log was truncated.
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
        let deadline = Instant::now() + self.timeout;
        while !consumer.has_consumed(partition, *stable) {
            if Instant::now() > deadline {
                let ms = self.timeout.as_millis();
                return Err(failed(&format!(
                    "timeout after {ms} ms: check the broker, or raise default.api.timeout.ms"
                )));
            }
            let Some(consumed) = consumer.next(Some(Instant::now() + POLL)).await? else { continue };
            if consumed.record.offset < position {
                return Err(failed("the log was truncated while it was read: try again"));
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
