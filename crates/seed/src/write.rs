//! Assigns records to partitions and writes them, so that a failure leaves a prefix in each partition.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;

use super::limits::{TopicLimits, size_bound};
use super::record::SeedRecord;
use super::topics::describe;
use klamm_base::types::{Offset, TimestampMs, TopicPartition};
use klamm_client::admin::transactions::producers;
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::producer::{self, Delivery, Producer, ProducerConfig, SharedIdentity, partition_for_key};
use klamm_protocol::batch::HEADER_BYTES;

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

    /// Returns the partition that the partitioner gives the record's key, if it has one.
    pub(super) fn by_key(&self, record: &SeedRecord) -> Option<i32> {
        let key = record.key.as_deref()?;
        match self.partitioner {
            Partitioner::Murmur2 => Some(partition_for_key(key, self.partitions)),
            // librdkafka treats an empty key as none.
            Partitioner::Crc32 => (!key.is_empty()).then(|| {
                let mut crc = flate2::Crc::new();
                crc.update(key);
                (crc.sum() % self.partitions.unsigned_abs()).cast_signed()
            }),
        }
    }

    pub(super) fn place(&mut self, record: &SeedRecord) -> Result<i32, String> {
        let count = self.partitions;
        match record.partition.or_else(|| self.by_key(record)) {
            Some(partition) if (0..count).contains(&partition) => Ok(partition),
            Some(partition) => {
                Err(format!("the topic has no partition {partition}: expected 0 to {}", count - 1))
            }
            None => {
                let partition = self.next;
                self.next = (partition + 1) % count;
                Ok(partition)
            }
        }
    }
}

/// Identity under which all seeds of the same records continue at `ends`. If a seed of another file has continued an
/// interrupted one, the broker refuses the earlier identity, and they take the next of a fixed series.
async fn identity(
    cluster: &Cluster,
    topic: &str,
    mut fingerprint: u64,
    ends: &[Offset],
) -> Result<SharedIdentity, Failure> {
    let mut producer_states = Vec::new();
    for (partition, _) in (0..).zip(ends).filter(|(_, end)| **end > 0) {
        let states = producers(cluster, &TopicPartition { topic: topic.into(), partition }, None).await?;
        producer_states
            .extend(states.iter().map(|state| (partition, state.producer_id.0, state.last_sequence)));
    }
    loop {
        let identity = SharedIdentity::new(fingerprint, ends);
        if !producer_states.iter().any(|&(partition, id, last)| identity.is_superseded(partition, id, last)) {
            return Ok(identity);
        }
        fingerprint = BuildHasherDefault::<DefaultHasher>::default().hash_one(fingerprint);
    }
}

/// Writer of one topic. Each partition has at most one batch in flight, because the producer would continue after a failed batch
/// and leave a gap.
pub(super) struct SeedWriter {
    /// Offset that the next batch of each partition gets if nobody else writes; empty if that does not matter.
    expected: HashMap<i32, Offset>,
    is_interleaved: bool,
    producer: Producer,
    deliveries: UnboundedReceiver<Delivery>,
    batch_bytes: usize,
    /// Size of the open batch of each partition, and of all.
    batches: BTreeMap<i32, usize>,
    /// Records since the last flush.
    window: VecDeque<producer::ProducerRecord>,
    window_bytes: usize,
    unacknowledged: usize,
    stored: usize,
}

impl SeedWriter {
    /// `position` has the fingerprint of a seed's records and the end offset of each partition. With it, the broker keeps
    /// simultaneous seeds from storing a record twice.
    pub(super) async fn open(
        cluster: &Arc<Cluster>,
        topic: &str,
        limits: &TopicLimits,
        position: Option<(u64, &[Offset])>,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let batch_bytes = limits.batch_bytes();
        let request_ms =
            u128::from(cluster.config().request_timeout_ms.unsigned_abs()).min(timeout.as_millis());
        let properties = [
            ("batch.size", batch_bytes.to_string()),
            ("buffer.memory", (2 * WINDOW_BYTES).to_string()),
            ("linger.ms", LINGER_MS.to_string()),
            // The limit of the topic was checked.
            ("max.request.size", i32::MAX.to_string()),
            ("request.timeout.ms", request_ms.to_string()),
            ("delivery.timeout.ms", timeout.as_millis().max(request_ms + LINGER_MS).to_string()),
        ];
        let properties = BTreeMap::from(properties.map(|(name, value)| (name.to_owned(), value)));

        let mut config = ProducerConfig::new(&properties)?;
        // The broker's defaults are not the settings that the records were checked against.
        config.creates_topic = false;
        if let Some((fingerprint, ends)) = position {
            config.shared = Some(identity(cluster, topic, fingerprint, ends).await?);
        }

        let (producer, deliveries) = Producer::open(cluster, topic, config).await?;
        Ok(Self {
            expected: (0..).zip(position.into_iter().flat_map(|(_, ends)| ends).copied()).collect(),
            is_interleaved: false,
            producer,
            deliveries,
            batch_bytes,
            batches: BTreeMap::new(),
            window: VecDeque::new(),
            window_bytes: 0,
            unacknowledged: 0,
            stored: 0,
        })
    }

    /// Number of acknowledged records, except those that the broker reported as duplicates.
    pub(super) fn stored(&self) -> usize {
        self.stored
    }

    /// True if another client's records came before some of this writer's.
    pub(super) fn is_interleaved(&self) -> bool {
        self.is_interleaved
    }

    fn acknowledge(&mut self, Delivery { partition, records, result, .. }: Delivery) -> Result<(), Failure> {
        // The offset of a batch that was sent twice can be -1.
        let offset = result?;
        self.unacknowledged -= records.len();
        self.stored += if offset < 0 { 0 } else { records.len() };
        if let Some(next) = self.expected.get_mut(&partition) {
            self.is_interleaved |= offset > *next;
            *next = offset.max(*next) + Offset::try_from(records.len()).unwrap_or(0);
        }
        Ok(())
    }

    pub(super) async fn send(&mut self, partition: i32, record: SeedRecord) -> Result<(), Failure> {
        let bytes = size_bound(&record);
        let is_full = self.batches.get(&partition).is_some_and(|batch| batch + bytes > self.batch_bytes);
        if is_full || self.window_bytes + bytes > WINDOW_BYTES {
            self.flush().await?;
        }
        *self.batches.entry(partition).or_insert(HEADER_BYTES) += bytes;
        self.window_bytes += bytes;
        self.unacknowledged += 1;
        let SeedRecord { key, value, headers, timestamp, partition: _ } = record;
        self.window.push_back(producer::ProducerRecord {
            key,
            value,
            headers,
            partition: Some(partition),
            timestamp,
            tag: 0,
        });
        Ok(())
    }

    /// Waits until all records are acknowledged.
    pub(super) async fn flush(&mut self) -> Result<(), Failure> {
        self.producer.send_all(&mut self.window).await?;
        self.producer.flush().await;
        self.batches.clear();
        self.window_bytes = 0;
        let mut result = Ok(());
        while let Ok(delivery) = self.deliveries.try_recv() {
            result = result.and(self.acknowledge(delivery));
        }
        result?;
        match self.unacknowledged {
            0 => Ok(()),
            count => Err(Failure::Failed(format!("{count} records were not acknowledged"))),
        }
    }
}

/// Appends records to an existing topic, after checking all of them against its configuration and the cluster's time.
/// A batch that the broker does not accept within about `timeout` fails.
pub async fn produce(
    cluster: &Arc<Cluster>,
    topic: &str,
    records: Vec<SeedRecord>,
    now_ms: TimestampMs,
    timeout: Duration,
) -> Result<(), Failure> {
    let found = describe(cluster, topic).await?;
    let found =
        found.ok_or_else(|| Failure::Failed(format!("topic {topic} does not exist: create it first")))?;
    let limits = TopicLimits::new(&found.config.unwrap_or_default());
    let mut placer = Placer::new(Partitioner::Murmur2, found.partitions);
    let mut partitions = Vec::new();
    for (index, record) in records.iter().enumerate() {
        let partition = limits.check(record, now_ms).and_then(|()| placer.place(record));
        partitions
            .push(partition.map_err(|problem| Failure::Failed(format!("record {}: {problem}", index + 1)))?);
    }
    let mut writer = SeedWriter::open(cluster, topic, &limits, None, timeout).await?;
    for (partition, record) in partitions.into_iter().zip(records) {
        writer.send(partition, record).await?;
    }
    writer.flush().await
}
