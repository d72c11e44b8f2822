//! Dead-letter queues of share groups (KIP-1191): topics for records that members rejected, or that were delivered too
//! often.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tracing::{info, warn};

use crate::node::BrokerHandles;
use crate::node::cluster::auto_create;
use crate::node::cluster::peers::BrokerPeers;
use klamm_base::clock::Backoff;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::Offset;
use klamm_client::partition::{produce_request, produced};
use klamm_config::GroupConfig;
use klamm_log::Partition;
use klamm_metadata::command::NewTopic;
use klamm_metadata::image::ConfigResource;
use klamm_protocol::batch::{BatchBuilder, BatchView, RecordView};
use klamm_share_partition::DeadLetterQueues;
use klamm_share_partition::in_flight::DeadLetters;

/// Number of attempts for each batch, and the pause after the first one, which doubles (`ShareGroupDLQStateManager`).
const ATTEMPTS_MAX: u32 = 5;
const BACKOFF_MS: i64 = 1_000;
const TIMEOUT_MS: i32 = 30_000;
/// Maximum size of the copied records that are read at once. One batch may be larger.
const READ_BYTES_MAX: usize = 1 << 20;
/// Share of a batch for the headers that describe a dead letter.
const HEADER_BYTES_MAX: usize = 4 << 10;
/// Maximum size of the two lengths in a header.
const LENGTHS_BYTES_MAX: usize = 10;

/// Batch for a dead-letter queue.
struct DeadLetterBatch<'a> {
    queue: &'a str,
    /// Partition from which the records come. It decides the partition of the queue.
    source_partition: i32,
    bytes: Bytes,
    records: i64,
}

/// Writes dead letters to their topics, over the same connections as other requests between brokers.
pub(crate) struct DeadLetterTopics {
    peers: BrokerPeers,
    /// This broker, once it is wired.
    handles: OnceLock<Weak<BrokerHandles>>,
}

impl DeadLetterTopics {
    pub(crate) fn new(peers: BrokerPeers) -> Self {
        Self { peers, handles: OnceLock::new() }
    }

    /// Sets the broker that has the metadata and creates topics.
    pub(crate) fn serve(&self, handles: &Arc<BrokerHandles>) {
        let _ = self.handles.set(Arc::downgrade(handles));
    }

    /// Writes a letter for each offset of `letters`, in batches that fit the group's queue.
    async fn try_write(
        &self,
        broker: &BrokerHandles,
        group_id: &Arc<str>,
        source: &Arc<Partition>,
        letters: &DeadLetters,
    ) -> Result<(), ApiError> {
        let config = group_config(broker, group_id)?;
        let queue = &config.errors_deadletterqueue_topic_name;
        let copies_records = config.errors_deadletterqueue_copy_record_enable;
        find_or_create_topic(broker, queue).await?;

        let mut next = letters.first;
        while next <= letters.last {
            let originals = if copies_records {
                read_originals(source, next, letters.last).await
            } else {
                OriginalRecords::none(letters.last)
            };

            while next <= originals.read_to {
                let bytes_max = broker.metadata.topic_config(queue).max_message_bytes;
                let builder = DeadLetterBatchBuilder {
                    group_id,
                    source,
                    letters,
                    originals: &originals.records,
                    bytes_max: usize::try_from(bytes_max).unwrap_or(0),
                    now_ms: broker.clock.now_ms(),
                };
                let (bytes, end) = builder.batch(next, originals.read_to);
                debug_assert!(end > next, "a batch of dead letters is empty");

                let batch =
                    DeadLetterBatch { queue, source_partition: source.index(), bytes, records: end - next };
                self.produce(broker, group_id, &batch).await?;
                next = end;
            }
        }
        Ok(())
    }

    /// Writes a batch. Retries after transient errors.
    async fn produce(
        &self,
        broker: &BrokerHandles,
        group_id: &Arc<str>,
        batch: &DeadLetterBatch<'_>,
    ) -> Result<(), ApiError> {
        let metrics = broker.shares.group_metrics(group_id);
        let mut backoff = Backoff::from_ms(BACKOFF_MS, i64::MAX);
        let mut attempt = 1;

        loop {
            let written = self.produce_once(broker, batch).await;
            metrics.dead_letters(written.is_ok().then_some(batch.records));
            match written {
                Err(error) if attempt < ATTEMPTS_MAX && error.code.is_retriable() => {
                    broker.clock.sleep_for(backoff.next_pause_ms()).await;
                    attempt += 1;
                }
                done => return done,
            }
        }
    }

    async fn produce_once(
        &self,
        broker: &BrokerHandles,
        batch: &DeadLetterBatch<'_>,
    ) -> Result<(), ApiError> {
        let DeadLetterBatch { queue, source_partition, bytes, .. } = batch;
        let image = broker.metadata.image();
        let topic = image.topics.get(queue).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let partition = source_partition % topic.partition_count().max(1);
        let leader = topic.partition(partition).map_or(-1, |partition| partition.leader);
        let peer = self.peers.to(&image, leader).ok_or(ErrorCode::LeaderNotAvailable)?;

        let request = produce_request((queue, topic.id), partition, Some(bytes.clone()), TIMEOUT_MS);
        let reply = peer
            .call(request, 9..=12, i64::from(TIMEOUT_MS))
            .await
            .map_err(|error| ApiError::with(ErrorCode::NetworkException, error.to_string()))?;
        produced(reply.response)?;
        Ok(())
    }
}

impl DeadLetterQueues for DeadLetterTopics {
    fn write<'a>(
        &'a self,
        group_id: &'a Arc<str>,
        source: &'a Arc<Partition>,
        letters: &'a DeadLetters,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(broker) = self.handles.get().and_then(Weak::upgrade) else { return };
            let DeadLetters { first, last, .. } = *letters;
            let partition = source.name();
            match self.try_write(&broker, group_id, source, letters).await {
                Ok(()) => info!(group = %group_id, partition, first, last, "dead letters written"),
                Err(error) => {
                    warn!(group = %group_id, partition, first, last, %error, "cannot write dead letters");
                }
            }
        })
    }
}

fn group_config(broker: &BrokerHandles, group_id: &str) -> Result<GroupConfig, ApiError> {
    let image = broker.metadata.image();
    let values = image.config(&ConfigResource::group(group_id)).cloned().unwrap_or_default();
    let broker_config = broker.metadata.broker_config();
    let (values, _) = GroupConfig::adapt(&values, &broker_config);
    GroupConfig::resolve(&values, &broker_config)
        .map_err(|error| ApiError::with(ErrorCode::InvalidConfig, error.to_string()))
}

/// Checks that share groups may write to the topic. Creates it if it is missing and the configuration allows that.
async fn find_or_create_topic(broker: &BrokerHandles, queue: &str) -> Result<(), ApiError> {
    let refuse = |text: String| Err(ApiError::with(ErrorCode::InvalidConfig, text));
    let config = broker.metadata.broker_config();
    let prefix = &config.errors_deadletterqueue_topic_name_prefix;

    if queue.is_empty() {
        return refuse("errors.deadletterqueue.topic.name is no longer set for the group".to_owned());
    }
    if !queue.starts_with(prefix.as_str()) {
        return refuse(format!(
            "{queue} does not start with {prefix} (errors.deadletterqueue.topic.name.prefix)"
        ));
    }

    if broker.metadata.image().topics.get(queue).is_some() {
        if !broker.metadata.topic_config(queue).errors_deadletterqueue_group_enable {
            return refuse(format!("set errors.deadletterqueue.group.enable=true for the topic {queue}"));
        }
        return Ok(());
    }

    if !config.errors_deadletterqueue_auto_create_topics_enable {
        return refuse(format!(
            "create the topic {queue}, or set errors.deadletterqueue.auto.create.topics.enable=true"
        ));
    }
    let set = |name: &str, value: &str| (name.to_owned(), Some(value.to_owned()));
    let configs =
        vec![set("errors.deadletterqueue.group.enable", "true"), set("message.timestamp.type", "CreateTime")];
    let topic = NewTopic { configs, ..NewTopic::with_defaults(queue) };
    match auto_create::create_topics(broker, vec![topic]).await.pop() {
        Some(Err(error)) if error.code != ErrorCode::TopicAlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Records of the source partition that are copied into their dead letters.
struct OriginalRecords {
    records: BTreeMap<Offset, RecordView>,
    /// Last offset that was read. Up to it, a letter without a record here gets no copy.
    read_to: Offset,
}

impl OriginalRecords {
    /// No copies for the letters up to `last`.
    fn none(last: Offset) -> Self {
        Self { records: BTreeMap::new(), read_to: last }
    }
}

/// Reads records by offset, up to a size. Records that cannot be read are left out, as are those that retention has
/// deleted.
async fn read_originals(source: &Arc<Partition>, first: Offset, last: Offset) -> OriginalRecords {
    let Ok(read) = source.read_any_tier(first, READ_BYTES_MAX).await else {
        return OriginalRecords::none(last);
    };

    let decoding = tokio::task::spawn_blocking(move || {
        let mut originals = OriginalRecords::none(last);
        let batches = read.batches.iter().flat_map(BatchView::all).map_while(Result::ok);
        for batch in batches.take_while(|batch| batch.base_offset() <= last) {
            originals.read_to = batch.last_offset().min(last);
            for record in batch.records().into_iter().flatten().map_while(Result::ok) {
                if (first..=last).contains(&record.offset) {
                    originals.records.insert(record.offset, record);
                }
            }
        }
        originals
    });
    decoding.await.unwrap_or_else(|_| OriginalRecords::none(last))
}

/// Returns the size that a copy of the record adds to a dead letter, at most.
fn copied_bytes(record: &RecordView) -> usize {
    let size = |part: Option<&Bytes>| part.map_or(0, Bytes::len);
    let headers = record.headers().map(|(name, value)| LENGTHS_BYTES_MAX + name.len() + size(value.as_ref()));
    size(record.key.as_ref()) + size(record.value.as_ref()) + headers.sum::<usize>()
}

/// Builder of batches for a dead-letter queue.
struct DeadLetterBatchBuilder<'a> {
    group_id: &'a str,
    source: &'a Partition,
    letters: &'a DeadLetters,
    /// Records to copy.
    originals: &'a BTreeMap<Offset, RecordView>,
    bytes_max: usize,
    now_ms: i64,
}

impl DeadLetterBatchBuilder<'_> {
    /// Builds a batch with the letters from `next` to `last`, or as many as fit. Also returns the offset after them.
    fn batch(&self, next: Offset, last: Offset) -> (Bytes, Offset) {
        let mut batch = BatchBuilder::new();
        for offset in next..=last {
            let original = self.originals.get(&offset);
            let copied = original.map_or(0, copied_bytes);
            let is_full = batch.size_bytes() + copied + HEADER_BYTES_MAX > self.bytes_max;
            if is_full && batch.record_count() > 0 {
                return (batch.build(), offset);
            }

            // A record that is too large for the queue is not copied.
            let original = if is_full { None } else { original };
            batch = self.append_letter(batch, offset, original);
        }
        (batch.build(), last + 1)
    }

    /// Appends the dead letter for one offset.
    fn append_letter(
        &self,
        batch: BatchBuilder,
        offset: Offset,
        original: Option<&RecordView>,
    ) -> BatchBuilder {
        let Self { group_id, source, letters, .. } = self;
        let partition = source.index().to_string();
        let offset = offset.to_string();
        let count = letters.delivery_count.to_string();
        let cause = if letters.is_rejected {
            "Offset rejected by client."
        } else {
            "Offset delivery count exceeded the threshold."
        };
        let error_headers = [
            ("__dlq.errors.topic", &**source.topic()),
            ("__dlq.errors.partition", &partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", group_id),
            ("__dlq.errors.delivery.count", &count),
            ("__dlq.errors.message", cause),
        ]
        .map(|(name, value)| (name, Some(value.as_bytes())));

        let original_headers: Vec<_> = original.into_iter().flat_map(RecordView::headers).collect();
        let names: Vec<_> = original_headers.iter().map(|(name, _)| String::from_utf8_lossy(name)).collect();
        let mut headers = Vec::new();
        for (name, (_, value)) in names.iter().zip(&original_headers) {
            // A record that was a dead letter before describes only its last failure.
            if error_headers.iter().all(|(error_header, _)| *error_header != &**name) {
                headers.push((&**name, value.as_deref()));
            }
        }
        headers.extend(error_headers);

        let key = original.and_then(|original| original.key.as_deref());
        let value = original.and_then(|original| original.value.as_deref());
        batch.record_with_headers(self.now_ms, key, value, &headers)
    }
}
