//! Producer of the tools: writes records to one topic, in batches, idempotently, and again where a leader has changed.
//!
//! Each partition has a task with a queue ([`lane`]). It fills batches, keeps up to five requests on their way and sends
//! failed batches again in the same order, so that the broker recognises those that it has.

mod lane;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::messages::{InitProducerIdRequest, ProducerId};
use rand::Rng as _;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::sleep;
use uuid::Uuid;

use super::client_config::{Properties, flag, number};
use super::cluster::Cluster;
use super::failure::{Failure, check};
use crate::config::key::ConfigError;
use crate::log::compression::Compression;
use crate::types::{Offset, ProducerEpoch, TimestampMs};
use lane::{Lane, Message};

/// Pause between two attempts to find a topic.
const TOPIC_BACKOFF: Duration = Duration::from_millis(100);
/// Memory that a record takes beside its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 80;

/// Settings of a producer, with the names and defaults of Kafka's.
#[derive(Clone, Debug)]
pub(super) struct ProducerConfig {
    acks: i16,
    compression: Compression,
    batch_bytes: usize,
    linger: Duration,
    retries: u32,
    retry_backoff: Duration,
    delivery_timeout: Duration,
    request_timeout_ms: i32,
    max_block: Duration,
    buffer_bytes: usize,
    request_bytes_max: usize,
    is_idempotent: bool,
}

impl ProducerConfig {
    pub(super) fn new(properties: &Properties) -> Result<Self, Failure> {
        let ms = |name, default| {
            Ok::<_, Failure>(Duration::from_millis(number(properties, name)?.unwrap_or(default)))
        };
        let acks = match properties.get("acks").map_or("all", |acks| acks.trim()) {
            "all" | "-1" => -1,
            // Requests that the broker does not answer have no place in the client of klamm: one more answer does no harm.
            "0" | "1" => 1,
            other => return Err(ConfigError(format!("acks={other}: write all, 1 or 0")).into()),
        };
        let codec = properties.get("compression.type").map_or("none", String::as_str);
        let compression = Compression::from_name(codec);
        Ok(Self {
            acks,
            compression: compression.ok_or_else(|| {
                ConfigError(format!("{codec} is no compression: write gzip, snappy, lz4, zstd or none"))
            })?,
            batch_bytes: number(properties, "batch.size")?.unwrap_or(16_384),
            linger: ms("linger.ms", 5)?,
            retries: number(properties, "retries")?.unwrap_or(u32::MAX),
            retry_backoff: ms("retry.backoff.ms", 100)?,
            delivery_timeout: ms("delivery.timeout.ms", 120_000)?,
            request_timeout_ms: number(properties, "request.timeout.ms")?.unwrap_or(30_000),
            max_block: ms("max.block.ms", 60_000)?,
            buffer_bytes: number(properties, "buffer.memory")?.unwrap_or(32 << 20),
            request_bytes_max: number(properties, "max.request.size")?.unwrap_or(1 << 20),
            is_idempotent: acks == -1 && flag(properties, "enable.idempotence", true),
        })
    }
}

/// A record to write.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) key: Option<Bytes>,
    pub(super) value: Option<Bytes>,
    pub(super) headers: Vec<(String, Option<Bytes>)>,
    /// The partition; `None` for that of the key, or any.
    pub(super) partition: Option<i32>,
    /// The time of the record; `None` for now.
    pub(super) timestamp: Option<TimestampMs>,
}

impl Record {
    fn size_bytes(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + length(value) + 8).sum();
        length(&self.key) + length(&self.value) + headers
    }
}

/// A record that was sent, and when.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) key: Option<Bytes>,
    pub(super) value: Option<Bytes>,
    pub(super) at: Instant,
}

/// Outcome of the records of a batch.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) records: Vec<Sent>,
    /// The offset of the first record, or -1 where the broker had the batch already.
    pub(super) result: Result<Offset, Failure>,
}

/// Id and epoch of an idempotent producer.
type Identity = (i64, ProducerEpoch);

/// The topic that a producer writes to.
#[derive(Clone, Debug)]
struct Topic {
    name: String,
    id: Uuid,
}

/// A producer for one topic.
pub(super) struct Producer {
    config: ProducerConfig,
    lanes: BTreeMap<i32, mpsc::UnboundedSender<Message>>,
    /// Number of partitions, with and without a leader.
    partitions: i32,
    /// Partition for records without a key, and the bytes that it has got since it was chosen.
    sticky: (i32, usize),
    memory: Arc<Semaphore>,
}

impl Producer {
    /// Finds the topic, or lets the broker create it, and starts a task for each partition. What becomes of the records is
    /// sent through the second part.
    pub(super) async fn open(
        cluster: &Arc<Cluster>,
        topic: &str,
        config: ProducerConfig,
    ) -> Result<(Self, mpsc::UnboundedReceiver<Delivery>), Failure> {
        let deadline = Instant::now() + config.max_block;
        let found = loop {
            let metadata = cluster.metadata(Some(vec![topic.to_owned()]), true).await;
            let topic = metadata.and_then(|metadata| {
                let topic = metadata.topics.into_iter().next();
                let topic =
                    topic.ok_or_else(|| Failure::Failed("the response lacks the topic".to_owned()))?;
                check(topic.error_code, None)?;
                Ok(topic)
            });
            match topic {
                Ok(topic) => break topic,
                Err(failure) if failure.is_retriable() && Instant::now() < deadline => {
                    sleep(TOPIC_BACKOFF).await;
                }
                Err(failure) => return Err(failure),
            }
        };
        let identity = if config.is_idempotent { identity(cluster).await? } else { (-1, -1) };
        let topic = Topic { name: topic.to_owned(), id: found.topic_id };
        let memory = Arc::new(Semaphore::new(config.buffer_bytes.min(Semaphore::MAX_PERMITS)));
        let (deliveries, outcome) = mpsc::unbounded_channel();
        let mut lanes = BTreeMap::new();
        for partition in found.partitions.iter().map(|partition| partition.partition_index) {
            let (queue, messages) = mpsc::unbounded_channel();
            let lane = Lane::new(cluster, &config, &topic, partition, identity, deliveries.clone());
            tokio::spawn(lane.run(messages));
            lanes.insert(partition, queue);
        }
        let partitions = i32::try_from(lanes.len()).unwrap_or(i32::MAX);
        let mut producer = Self { config, lanes, partitions, sticky: (0, 0), memory };
        producer.choose_partition();
        Ok((producer, outcome))
    }

    fn choose_partition(&mut self) {
        self.sticky = (rand::rng().random_range(0..self.partitions.max(1)), 0);
    }

    /// Queues a record. Waits while the buffer is full.
    ///
    /// # Errors
    /// The record is too large.
    pub(super) async fn send(&mut self, record: Record) -> Result<(), Failure> {
        let bytes = record.size_bytes() + RECORD_OVERHEAD_BYTES;
        let max = self.config.request_bytes_max;
        if bytes > max {
            return Err(Failure::Failed(format!(
                "The message is {bytes} bytes when serialized which is larger than {max}, which is the value of the max.request.size configuration."
            )));
        }
        let partition = match (&record.partition, &record.key) {
            (Some(partition), _) => *partition,
            (None, Some(key)) => partition_for_key(key, self.partitions),
            (None, None) => {
                if self.sticky.1 >= self.config.batch_bytes {
                    self.choose_partition();
                }
                self.sticky.1 += bytes;
                self.sticky.0
            }
        };
        let permits = u32::try_from(bytes.min(self.config.buffer_bytes)).unwrap_or(u32::MAX);
        let memory = Arc::clone(&self.memory).acquire_many_owned(permits).await;
        let gone = || Failure::Failed("the producer has ended".to_owned());
        let message = Message::Record { record, bytes, memory: memory.map_err(|_| gone())? };
        self.lanes.get(&partition).ok_or_else(gone)?.send(message).map_err(|_| gone())
    }

    /// Sends what is queued and waits for the answers.
    pub(super) async fn flush(&self) {
        let flushed = self.lanes.values().map(|lane| {
            let (done, wait) = oneshot::channel();
            // A lane that has ended has nothing to send.
            let _ = lane.send(Message::Flush(done));
            wait
        });
        for flushed in flushed.collect::<Vec<_>>() {
            let _ = flushed.await;
        }
    }
}

/// Asks for a new producer id.
async fn identity(cluster: &Cluster) -> Result<Identity, Failure> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(i32::MAX)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    cluster
        .retry(|| async {
            let response = cluster.ask(request.clone()).await?;
            check(response.error_code, None)?;
            Ok((response.producer_id.0, response.producer_epoch))
        })
        .await
}

/// The partition of a key, as Kafka's producers choose it.
pub(super) fn partition_for_key(key: &[u8], partitions: i32) -> i32 {
    let hash = murmur2(key) & 0x7fff_ffff;
    i32::try_from(hash).unwrap_or(0) % partitions.max(1)
}

/// `Utils.murmur2` of Kafka's clients.
fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
    let mut hash = SEED ^ length;
    let mut chunks = data.chunks_exact(4);
    for chunk in &mut chunks {
        let word = chunk.iter().rev().fold(0, |word: u32, byte| word << 8 | u32::from(*byte));
        let word = word.wrapping_mul(MULTIPLIER);
        let word = (word ^ word >> 24).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ word;
    }
    let rest = chunks.remainder();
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
