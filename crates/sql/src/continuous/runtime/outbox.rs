//! Collects the encoded records of the next transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;

use super::committer::{CommitRound, GroupOffsets};
use super::halt::Halt;
use super::settings::{TopicSettings, alter_command};
use super::state_topic::ScriptName;
use super::status::{RecordCounts, StatusReporter};
use crate::continuous::formats::{FormatError, RecordEncoder};
use crate::continuous::operators::StateRecord;
use crate::continuous::types::TypedRecord;
use klamm_base::clock::Clock;
use klamm_base::text::clipped;
use klamm_base::types::{Offset, TimestampMs};
use klamm_client::producer::{ProducerRecord, TopicRecords, partition_for_key};

/// Memory of a record beside its key and value.
const RECORD_OVERHEAD_BYTES: usize = 200;
/// A message may quote a record.
const MESSAGE_CHARACTERS_MAX: usize = 1_000;

/// A stream or table that the script writes.
pub struct SinkTopic {
    pub topic: Arc<str>,
    /// The number over which keys are spread. Partitions may have been added since.
    pub partitions: i32,
    pub settings: TopicSettings,
    pub encoder: RecordEncoder,
}

impl SinkTopic {
    /// Records without a key follow their source's partition, and so keep their order.
    pub fn encode(&self, record: &TypedRecord, source_partition: i32) -> Result<ProducerRecord, FormatError> {
        let encoded = self.encoder.encode(record)?;
        let partition = match &encoded.key {
            Some(key) => partition_for_key(self.encoder.partition_key(key), self.partitions),
            None => source_partition % self.partitions,
        };

        Ok(ProducerRecord {
            key: encoded.key.map(Bytes::from),
            value: encoded.value.map(Bytes::from),
            headers: Vec::new(),
            partition: Some(partition),
            timestamp: Some(encoded.timestamp_ms),
            tag: 0,
        })
    }
}

/// The value of a record in `NAME.skipped`.
#[derive(Serialize)]
pub struct SkippedEntry<'a> {
    /// The name of a query, or of a joined table.
    pub query: &'a str,
    pub topic: &'a str,
    /// `None` for the result of a window that has closed.
    pub partition: Option<i32>,
    pub offset: Option<Offset>,
    pub reason: &'static str,
    pub message: String,
    pub window_start: Option<TimestampMs>,
    pub window_end: Option<TimestampMs>,
}

pub struct ScriptOutbox {
    state_topic: Arc<str>,
    pub skipped_topic: Arc<str>,
    records: BTreeMap<Arc<str>, Vec<ProducerRecord>>,
    bytes: usize,
    counts: RecordCounts,
    /// True if a position or the state has changed, even without output.
    has_changes: bool,
    /// See [`CommitRound::timestamp_advice`].
    timestamp_advice: Option<String>,
    /// The topics that got a record whose retention time had passed.
    expiring_topics: BTreeSet<Arc<str>>,
    status: StatusReporter,
}

impl ScriptOutbox {
    pub fn new(name: &ScriptName, status: &StatusReporter) -> Self {
        Self {
            state_topic: name.state_topic().into(),
            skipped_topic: name.skipped_topic().into(),
            records: BTreeMap::new(),
            bytes: 0,
            counts: RecordCounts::default(),
            has_changes: false,
            timestamp_advice: None,
            expiring_topics: BTreeSet::new(),
            status: status.clone(),
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn has_changes(&self) -> bool {
        self.has_changes
    }

    pub fn note_change(&mut self) {
        self.has_changes = true;
    }

    pub fn count_read(&mut self) {
        self.has_changes = true;
        self.counts.read += 1;
    }

    /// `origin` names the statement and the record that this one comes from.
    pub fn write(&mut self, sink: &SinkTopic, record: ProducerRecord, origin: impl Fn() -> String) {
        let topic = &sink.topic;
        let now_ms = Clock::system().now_ms();
        let timestamp_ms = record.timestamp.unwrap_or(now_ms);

        if self.timestamp_advice.is_none()
            && let Some(key) = sink.settings.exceeded_limit(timestamp_ms, now_ms)
        {
            self.timestamp_advice = Some(format!(
                "{} gives the timestamp {timestamp_ms}, which is beyond the topic's limit: run {}, and start again",
                origin(),
                alter_command(topic, key, i64::MAX)
            ));
        }
        if sink.settings.is_expired(timestamp_ms, now_ms) && !self.expiring_topics.contains(topic) {
            self.expiring_topics.insert(Arc::clone(topic));
            self.status.warn_once(&format!("expired {topic}"), || {
                format!(
                    "{} gives the timestamp {timestamp_ms}, which is older than the retention of topic {topic}, so \
                     such records may be deleted at once: run {}",
                    origin(),
                    alter_command(topic, "retention.ms", -1)
                )
            });
        }

        self.counts.written += 1;
        self.push(topic, record);
    }

    pub fn list_skipped(&mut self, mut entry: SkippedEntry<'_>) -> Result<(), Halt> {
        entry.message = clipped(&entry.message, MESSAGE_CHARACTERS_MAX);
        let value = serde_json::to_vec(&entry).map_err(std::io::Error::from)?;

        *self.counts.skipped.entry(entry.reason).or_default() += 1;
        let record =
            ProducerRecord { value: Some(value.into()), partition: Some(0), ..ProducerRecord::default() };
        self.push(&Arc::clone(&self.skipped_topic), record);
        Ok(())
    }

    fn push(&mut self, topic: &Arc<str>, record: ProducerRecord) {
        let payload: usize = [&record.key, &record.value].into_iter().flatten().map(Bytes::len).sum();
        self.bytes += payload + RECORD_OVERHEAD_BYTES;
        self.has_changes = true;

        match self.records.get_mut(topic) {
            Some(records) => records.push(record),
            None => {
                self.records.insert(Arc::clone(topic), vec![record]);
            }
        }
    }

    /// Ends the round with these records of the state topic.
    pub fn take_round(&mut self, state: Vec<StateRecord>, offsets: GroupOffsets) -> CommitRound {
        let now_ms = Clock::system().now_ms();
        let state = state.into_iter().map(|StateRecord { key, value }| ProducerRecord {
            key: Some(key.into()),
            value: value.map(Bytes::from),
            headers: Vec::new(),
            partition: Some(0),
            timestamp: Some(now_ms),
            tag: 0,
        });

        let mut records: Vec<_> = mem::take(&mut self.records)
            .into_iter()
            .map(|(topic, records)| TopicRecords { topic, records })
            .collect();
        records.push(TopicRecords { topic: Arc::clone(&self.state_topic), records: state.collect() });
        self.bytes = 0;
        self.has_changes = false;
        CommitRound {
            records,
            offsets,
            counts: mem::take(&mut self.counts),
            timestamp_advice: self.timestamp_advice.take(),
        }
    }
}
