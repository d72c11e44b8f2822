//! Producer of the tools: writes records to one topic, in batches, idempotently, and again where a leader has changed.
//!
//! Each partition has a task with a queue ([`lane`]). It fills batches, keeps up to five requests in flight and sends
//! failed batches again in the same order, so that the broker recognises those that it has.

mod config;
mod lane;
mod transactional;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{InitProducerIdRequest, ProducerId};
use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::sleep;
use uuid::Uuid;

use super::cluster::Cluster;
use super::failure::{Failure, check};
use config::Partitioner;
pub use config::{ProducerConfig, SharedIdentity};
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, ProducerEpoch, TimestampMs};
use lane::{LaneMessage, PartitionLane, QueuedRecord};
pub use transactional::{TopicRecords, TransactionError, TransactionalProducer};

/// Pause between two attempts to find a topic.
const TOPIC_BACKOFF: Duration = Duration::from_millis(100);
/// Memory that a record takes beside its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 80;

/// A record to write.
#[derive(Clone, Debug, Default)]
pub struct ProducerRecord {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(String, Option<Bytes>)>,
    /// The partition; `None` for that of the key, or any.
    pub partition: Option<i32>,
    /// The time of the record; `None` for now.
    pub timestamp: Option<TimestampMs>,
    /// The caller's number for the record, which is not sent but returned in [`SentRecord`].
    pub tag: u64,
}

impl ProducerRecord {
    /// Size in the producer's buffer.
    fn buffered_bytes(&self) -> usize {
        self.size_bytes() + RECORD_OVERHEAD_BYTES
    }

    fn size_bytes(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + length(value) + 8).sum();
        length(&self.key) + length(&self.value) + headers
    }
}

/// A record that was sent, and when.
#[derive(Clone, Debug)]
pub struct SentRecord {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub tag: u64,
    pub at: Instant,
}

/// Outcome of the records of a batch.
#[derive(Debug)]
pub struct Delivery {
    pub partition: i32,
    pub records: Vec<SentRecord>,
    /// The offset of the first record, or -1 where the broker had the batch already.
    pub result: Result<Offset, Failure>,
    /// True if the batch has failed and the broker certainly does not have it.
    pub is_rejected: bool,
    /// Index of the first record for which the broker has rejected the batch, if it has named one.
    pub invalid_index: Option<usize>,
}

/// Id and epoch of an idempotent producer.
type Identity = (i64, ProducerEpoch);

/// The topic that a producer writes to.
#[derive(Clone, Debug)]
struct ProducerTopic {
    name: String,
    id: Uuid,
    /// Metadata with a new id, which a lane has found and the producer has not seen yet.
    recreated: Arc<Mutex<Option<MetadataResponseTopic>>>,
}

/// A producer for one topic.
pub struct Producer {
    cluster: Arc<Cluster>,
    config: ProducerConfig,
    topic: ProducerTopic,
    identity: Identity,
    deliveries: mpsc::UnboundedSender<Delivery>,
    /// The queues of all partitions, also of those that only a deleted topic with this name had.
    lanes: BTreeMap<i32, mpsc::UnboundedSender<LaneMessage>>,
    partitions: i32,
    /// The partitions with a leader, or all if none has one.
    available: Vec<i32>,
    metadata_at: Instant,
    /// Partition for records without a key, and the bytes that it has got since it was chosen.
    sticky: (i32, usize),
    /// Records that the round-robin partitioner has placed.
    round_robin_count: usize,
    memory: Arc<Semaphore>,
}

impl Producer {
    /// Finds the topic, or lets the broker create it, and starts a task for each partition. What becomes of the records is
    /// sent through the second part.
    pub async fn open(
        cluster: &Arc<Cluster>,
        topic: &str,
        config: ProducerConfig,
    ) -> Result<(Self, mpsc::UnboundedReceiver<Delivery>), Failure> {
        Self::open_boxed(cluster, topic, config).await
    }

    fn open_boxed<'a>(
        cluster: &'a Arc<Cluster>,
        topic: &'a str,
        config: ProducerConfig,
    ) -> BoxFuture<'a, Result<(Self, mpsc::UnboundedReceiver<Delivery>), Failure>> {
        Box::pin(async move {
            let start = Instant::now();
            let metadata = loop {
                match describe(cluster, topic, &config).await {
                    Err(failure) if failure.is_retriable() && start.elapsed() < config.max_block => {
                        sleep(TOPIC_BACKOFF).await;
                    }
                    result => break result?,
                }
            };

            let (deliveries, outcome) = mpsc::unbounded_channel();
            let identity = match (&config.transaction, &config.shared) {
                (Some(transaction), _) => (transaction.producer_id, transaction.epoch),
                (None, Some(shared)) => (shared.id, 0),
                (None, None) if config.is_idempotent => {
                    identity(cluster, cluster.config().api_timeout).await?
                }
                (None, None) => (-1, -1),
            };

            let mut producer = Self {
                cluster: Arc::clone(cluster),
                topic: ProducerTopic {
                    name: topic.to_owned(),
                    id: metadata.topic_id,
                    recreated: Arc::default(),
                },
                identity,
                deliveries,
                lanes: BTreeMap::new(),
                partitions: 0,
                available: Vec::new(),
                metadata_at: Instant::now(),
                sticky: (0, 0),
                round_robin_count: 0,
                memory: Arc::new(Semaphore::new(config.buffer_bytes.min(Semaphore::MAX_PERMITS))),
                config,
            };
            producer.learn(&metadata);
            producer.choose_sticky();
            Ok((producer, outcome))
        })
    }

    /// Starts a task for each partition that has none.
    fn learn(&mut self, topic: &MetadataResponseTopic) {
        self.topic.id = topic.topic_id;
        self.partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        for partition in topic.partitions.iter().map(|partition| partition.partition_index) {
            self.lanes.entry(partition).or_insert_with(|| {
                let (queue, messages) = mpsc::unbounded_channel();
                let deliveries = self.deliveries.clone();
                let lane = PartitionLane::new(
                    &self.cluster,
                    &self.config,
                    &self.topic,
                    partition,
                    self.identity,
                    deliveries,
                );
                tokio::spawn(lane.run(messages));
                queue
            });
        }
        let led = topic.partitions.iter().filter(|partition| partition.leader_id.0 >= 0);
        self.available = led.map(|partition| partition.partition_index).collect();
        self.available.sort_unstable();
        if self.available.is_empty() {
            self.available = (0..self.partitions).collect();
        }
        if self.sticky.0 >= self.partitions {
            self.choose_sticky();
        }
    }

    fn choose_sticky(&mut self) {
        self.sticky = (self.available.choose(&mut rand::rng()).copied().unwrap_or(0), 0);
    }

    fn partition_of(&mut self, record: &ProducerRecord, bytes: usize) -> i32 {
        match (record.partition, &record.key, self.config.partitioner) {
            (Some(partition), ..) => partition,
            (None, Some(key), Partitioner::Keyed) => partition_for_key(key, self.partitions),
            (None, _, Partitioner::RoundRobin) => {
                let index = self.round_robin_count % self.available.len().max(1);
                self.round_robin_count += 1;
                self.available.get(index).copied().unwrap_or(0)
            }
            (None, _, Partitioner::Keyed | Partitioner::Sticky) => {
                if self.sticky.1 >= self.config.batch_bytes {
                    self.choose_sticky();
                }
                self.sticky.1 += bytes;
                self.sticky.0
            }
        }
    }

    /// Queues a record. Waits while the buffer is full.
    ///
    /// # Errors
    /// The record is too large, or its partition does not exist.
    pub async fn send(&mut self, record: ProducerRecord) -> Result<(), Failure> {
        self.send_all(&mut VecDeque::from([record])).await
    }

    /// Takes records from the front and queues them, which is much cheaper than one at a time. Waits while the buffer is full.
    ///
    /// # Errors
    /// As for [`Self::send`]. That record and the later ones stay in `records`.
    pub fn send_all<'a>(
        &'a mut self,
        records: &'a mut VecDeque<ProducerRecord>,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            while let Some(first) = records.front() {
                self.check_size(first)?;
                self.refresh_metadata().await;

                // Waiting for more than one record's memory could last until the open batches have lingered.
                let memory = Arc::clone(&self.memory).acquire_many_owned(self.reserved_bytes(first)).await;
                self.queue(records, memory.map_err(|_| closed())?)?;
            }
            Ok(())
        })
    }

    fn check_size(&self, record: &ProducerRecord) -> Result<(), Failure> {
        let bytes = record.buffered_bytes();
        let max = self.config.request_bytes_max;
        if bytes > max {
            let message = format!(
                "The message is {bytes} bytes when serialized which is larger than {max}, which is the value of the max.request.size configuration."
            );
            return Err(Failure::Refused { code: ErrorCode::MessageTooLarge, message });
        }
        Ok(())
    }

    async fn refresh_metadata(&mut self) {
        let recreated = self.topic.recreated.lock().take();
        if let Some(found) = recreated {
            self.learn(&found);
        }
        if self.metadata_at.elapsed() >= self.config.metadata_max_age {
            // After a failure the known partitions serve until the next refresh.
            if let Ok(found) = describe(&self.cluster, &self.topic.name, &self.config).await {
                self.learn(&found);
            }
            self.metadata_at = Instant::now();
        }
    }

    /// Hands the lanes the first record, for which `memory` is reserved, and the next ones as far as the buffer has space.
    /// Each lane gets one message, as waking it costs more than a record.
    fn queue(
        &mut self,
        records: &mut VecDeque<ProducerRecord>,
        mut memory: OwnedSemaphorePermit,
    ) -> Result<(), Failure> {
        if let Ok(free) =
            Arc::clone(&self.memory).try_acquire_many_owned(permits(self.memory.available_permits()))
        {
            memory.merge(free);
        }

        let mut by_partition: BTreeMap<i32, Vec<QueuedRecord>> = BTreeMap::new();
        let mut result = Ok(());
        while let Some(record) = records.front() {
            let bytes = record.buffered_bytes();
            let Some(reserved) = memory.split(self.reserved_bytes(record) as usize) else { break };
            result = self.check_size(record);
            if result.is_err() {
                break;
            }
            let partition = self.partition_of(record, bytes);
            if !self.lanes.contains_key(&partition) {
                result =
                    Err(Failure::Failed(format!("topic {} has no partition {partition}", self.topic.name)));
                break;
            }
            let queued = records.pop_front().map(|record| QueuedRecord { record, bytes, memory: reserved });
            by_partition.entry(partition).or_default().extend(queued);
        }

        let at = Instant::now();
        for (partition, records) in by_partition {
            self.lanes[&partition].send(LaneMessage::Records { records, at }).map_err(|_| closed())?;
        }
        result
    }

    /// A record that exceeds the buffer takes all of it.
    fn reserved_bytes(&self, record: &ProducerRecord) -> u32 {
        permits(record.buffered_bytes().min(self.config.buffer_bytes))
    }

    /// Sends what is queued and waits for the responses.
    pub async fn flush(&self) {
        let flushed = self.lanes.values().map(|lane| {
            let (done, wait) = oneshot::channel();
            // A lane that has ended has nothing to send.
            let _ = lane.send(LaneMessage::Flush(done));
            wait
        });
        for flushed in flushed.collect::<Vec<_>>() {
            let _ = flushed.await;
        }
    }
}

fn permits(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

fn closed() -> Failure {
    Failure::Failed("the producer is closed".to_owned())
}

/// The metadata of a topic, which the broker creates if it may.
async fn describe(
    cluster: &Cluster,
    topic: &str,
    config: &ProducerConfig,
) -> Result<MetadataResponseTopic, Failure> {
    let found =
        cluster.metadata(Some(vec![topic.to_owned()]), config.creates_topic).await?.topics.into_iter().next();
    let found = found.ok_or_else(|| Failure::Failed("the response does not contain the topic".to_owned()))?;
    check(found.error_code, None)?;
    Ok(found)
}

/// Asks for a new producer id, and again after temporary errors until `timeout` is over.
async fn identity(cluster: &Cluster, timeout: Duration) -> Result<Identity, Failure> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(i32::MAX)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    cluster
        .retry_within(timeout, || async {
            let response = cluster.ask(request.clone()).await?;
            check(response.error_code, None)?;
            Ok((response.producer_id.0, response.producer_epoch))
        })
        .await
}

/// The partition of a key, as Kafka's producers choose it.
pub fn partition_for_key(key: &[u8], partitions: i32) -> i32 {
    let hash = murmur2(key) & 0x7fff_ffff;
    i32::try_from(hash).unwrap_or(0) % partitions.max(1)
}

/// `Utils.murmur2` of Kafka's clients.
fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
    let mut hash = SEED ^ length;
    let (chunks, rest) = data.as_chunks();
    for chunk in chunks {
        let word = u32::from_le_bytes(*chunk).wrapping_mul(MULTIPLIER);
        let word = (word ^ word >> 24).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ word;
    }

    if !rest.is_empty() {
        let word = rest.iter().rev().fold(0, |word: u32, byte| word << 8 | u32::from(*byte));
        hash = (hash ^ word).wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ hash >> 13).wrapping_mul(MULTIPLIER);
    hash ^ hash >> 15
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of `UtilsTest.testMurmur2` of Kafka.
    #[test]
    fn keys_have_the_hash_of_kafkas_clients() {
        for (key, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), hash, "{key}");
        }
    }
}
