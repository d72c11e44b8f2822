//! Assigns records to partitions and writes them, so that a failure leaves a prefix in each partition.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use tokio::sync::mpsc::UnboundedReceiver;

use super::limits::{Limits, size_bound};
use super::read::{Extent, Reader};
use super::record::Record;
use super::topics::describe;
use crate::clock::Clock;
use crate::log::batch::HEADER_BYTES;
use crate::tools::cluster::Cluster;
use crate::tools::failure::Failure;
use crate::tools::producer::{self, Delivery, Producer, ProducerConfig, partition_for_key};
use crate::types::{Offset, TopicPartition};

/// Maximum size of the records between two flushes.
const WINDOW_BYTES: usize = 16 << 20;
/// Long enough that only a flush ends a batch.
const LINGER_MS: u128 = 2_000;

/// Hash function for keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Partitioner {
    /// Default of the Java client.
    Murmur2,
    /// Default of librdkafka.
    Crc32,
}

/// Chooses partitions. The same records always get the same ones.
pub(super) struct Placer {
    partitioner: Partitioner,
    partitions: i32,
    /// Partition of the next record without a key.
    next: i32,
}

impl Placer {
    pub(super) fn new(partitioner: Partitioner, partitions: i32) -> Self {
        Self { partitioner, partitions: partitions.max(1), next: 0 }
    }

    pub(super) fn place(&mut self, record: &Record) -> Result<i32, String> {
        let count = self.partitions;
        Ok(match (record.partition, record.key.as_deref(), self.partitioner) {
            (Some(partition), ..) if (0..count).contains(&partition) => partition,
            (Some(partition), ..) => {
                return Err(format!("the topic has no partition {partition}: write 0 to {}", count - 1));
            }
            (None, Some(key), Partitioner::Murmur2) => partition_for_key(key, count),
            // librdkafka treats an empty key as none.
            (None, Some(key), Partitioner::Crc32) if !key.is_empty() => {
                let mut crc = flate2::Crc::new();
                crc.update(key);
                (crc.sum() % count.unsigned_abs()).cast_signed()
            }
            (None, ..) => {
                let partition = self.next;
                self.next = (partition + 1) % count;
                partition
            }
        })
    }
}

/// Writer of one topic. Each partition has at most one batch in flight, because the producer would continue after a failed batch
/// and leave a gap.
pub(super) struct Writer {
    cluster: Arc<Cluster>,
    topic: String,
    /// Offset that the next batch of each partition gets if nobody else writes; empty if that does not matter.
    expected: HashMap<i32, Offset>,
    is_interleaved: bool,
    producer: Producer,
    deliveries: UnboundedReceiver<Delivery>,
    batch_bytes: usize,
    /// Size of the open batch of each partition, and of all.
    batches: HashMap<i32, usize>,
    window_bytes: usize,
    unacknowledged: usize,
}

impl Writer {
    pub(super) async fn open(cluster: &Arc<Cluster>, topic: &str, limits: &Limits) -> Result<Self, Failure> {
        let batch_bytes = limits.batch_bytes();
        let request_ms = u128::from(cluster.config().request_timeout_ms.unsigned_abs());
        let properties = [
            ("batch.size", batch_bytes.to_string()),
            ("buffer.memory", (2 * WINDOW_BYTES).to_string()),
            ("linger.ms", LINGER_MS.to_string()),
            // The limit of the topic was checked.
            ("max.request.size", i32::MAX.to_string()),
            ("request.timeout.ms", request_ms.to_string()),
            (
                "delivery.timeout.ms",
                cluster.config().api_timeout.as_millis().max(request_ms + LINGER_MS).to_string(),
            ),
        ];
        let properties = BTreeMap::from(properties.map(|(name, value)| (name.to_owned(), value)));
        let (producer, deliveries) =
            Producer::open(cluster, topic, ProducerConfig::new(&properties)?).await?;
        Ok(Self {
            cluster: Arc::clone(cluster),
            topic: topic.to_owned(),
            expected: HashMap::new(),
            is_interleaved: false,
            producer,
            deliveries,
            batch_bytes,
            batches: HashMap::new(),
            window_bytes: 0,
            unacknowledged: 0,
        })
    }

    /// Watches for other writers, given the end offset of each partition.
    pub(super) fn expect_offsets(&mut self, ends: &[Offset]) {
        self.expected = (0..).zip(ends.iter().copied()).collect();
    }

    /// True if another client's records came before some of this writer's.
    pub(super) fn is_interleaved(&self) -> bool {
        self.is_interleaved
    }

    /// Fails if another client has written the first record of a batch at the offset that it was to get.
    async fn check_offset(&mut self, delivery: &Delivery, offset: Offset) -> Result<(), Failure> {
        let Some(next) = self.expected.get_mut(&delivery.partition) else { return Ok(()) };
        let expected = *next;
        // The offset of a batch that was sent twice can be -1.
        *next = offset.max(expected) + Offset::try_from(delivery.records.len()).unwrap_or(0);
        if offset <= expected || self.is_interleaved {
            return Ok(());
        }
        self.is_interleaved = true;
        let partition = TopicPartition { topic: self.topic.as_str().into(), partition: delivery.partition };
        let extent = Extent { partition, start: expected, stable: offset, end: offset };
        let theirs = Reader::open(&self.cluster, &extent).await?.next().await;
        // A user who may not read the topic gets only the warning.
        match theirs.ok().flatten().zip(delivery.records.first()) {
            Some((theirs, ours)) if theirs.key == ours.key && theirs.value == ours.value => Err(Failure::Failed(
                "another seed has written the same records at the same time, so some are duplicated: delete the topic"
                    .to_owned(),
            )),
            _ => Ok(()),
        }
    }

    pub(super) async fn send(&mut self, partition: i32, record: Record) -> Result<(), Failure> {
        let bytes = size_bound(&record);
        let is_full = self.batches.get(&partition).is_some_and(|batch| batch + bytes > self.batch_bytes);
        if is_full || self.window_bytes + bytes > WINDOW_BYTES {
            self.flush().await?;
        }
        *self.batches.entry(partition).or_insert(HEADER_BYTES) += bytes;
        self.window_bytes += bytes;
        self.unacknowledged += 1;
        let Record { key, value, headers, timestamp, partition: _ } = record;
        self.producer
            .send(producer::Record { key, value, headers, partition: Some(partition), timestamp })
            .await
    }

    /// Waits until all records are acknowledged.
    pub(super) async fn flush(&mut self) -> Result<(), Failure> {
        self.producer.flush().await;
        self.batches.clear();
        self.window_bytes = 0;
        while let Ok(delivery) = self.deliveries.try_recv() {
            self.check_offset(&delivery, delivery.result.clone()?).await?;
            self.unacknowledged -= delivery.records.len();
        }
        match self.unacknowledged {
            0 => Ok(()),
            count => Err(Failure::Failed(format!("{count} records were not acknowledged"))),
        }
    }
}

/// Appends records to an existing topic, after checking all of them against its configuration.
pub(crate) async fn produce(
    cluster: &Arc<Cluster>,
    topic: &str,
    records: Vec<Record>,
) -> Result<(), Failure> {
    let found = describe(cluster, topic).await?;
    let found =
        found.ok_or_else(|| Failure::Failed(format!("topic {topic} does not exist: create it first")))?;
    let limits = Limits::new(&found.config.unwrap_or_default());
    let (mut placer, now_ms) =
        (Placer::new(Partitioner::Murmur2, found.partitions), Clock::system().now_ms());
    let mut partitions = Vec::new();
    for (index, record) in records.iter().enumerate() {
        // The clock of a lab cluster differs from this one, so the broker checks the times.
        let timeless = Record { timestamp: None, ..record.clone() };
        let partition = limits.check(&timeless, now_ms).and_then(|()| placer.place(record));
        partitions
            .push(partition.map_err(|problem| Failure::Failed(format!("record {}: {problem}", index + 1)))?);
    }
    let mut writer = Writer::open(cluster, topic, &limits).await?;
    for (partition, record) in partitions.into_iter().zip(records) {
        writer.send(partition, record).await?;
    }
    writer.flush().await
}
