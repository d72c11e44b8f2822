//! Reads a topic with `isolation.level=read_committed`.

use std::collections::BTreeSet;
use std::io;

use bytes::{Buf as _, Bytes};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{Record, RecordBatchDecoder};

use crate::cluster::client::Routes;
use crate::wire::Connection;

/// Fetch version of [`request`]: the last one with topic names instead of topic ids.
pub const FETCH_VERSION: i16 = 12;
/// Fetches in a row that may return nothing.
const ATTEMPTS: u32 = 10;
const FETCH_BYTES: i32 = 1 << 20;

/// Fetch request for committed records from an offset on, which does not wait for new ones.
#[must_use]
pub fn request(topic: &str, partition: i32, offset: i64, bytes: i32) -> FetchRequest {
    let asked = FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(bytes);
    let name = TopicName(StrBytes::from_string(topic.to_owned()));
    FetchRequest::default()
        .with_replica_id((-1).into())
        .with_max_wait_ms(0)
        .with_min_bytes(0)
        .with_max_bytes(1 << 20)
        .with_isolation_level(1)
        .with_session_epoch(-1)
        .with_topics(vec![FetchTopic::default().with_topic(name).with_partitions(vec![asked])])
}

/// Committed records of a fetch response.
#[derive(Debug)]
pub struct Visible {
    /// Records without control batches and aborted transactions.
    pub records: Vec<Record>,
    /// Next offset to fetch.
    pub next: i64,
    pub last_stable_offset: i64,
    pub high_watermark: i64,
}

/// Extracts the committed records from an offset on, or the partition's error code, from a response to [`request`].
///
/// # Errors
/// If the records cannot be decoded.
pub fn visible(mut response: FetchResponse, from: i64) -> io::Result<Result<Visible, i16>> {
    let mut answer = response.responses.remove(0).partitions.remove(0);
    if answer.error_code != 0 {
        return Ok(Err(answer.error_code));
    }
    // Apache Kafka sends no list when a read from tiered storage times out.
    let is_empty = answer.records.as_ref().is_none_or(Bytes::is_empty);
    let mut aborted: Vec<_> = answer
        .aborted_transactions
        .take()
        .or(is_empty.then(Vec::new))
        .expect("the list of aborted transactions")
        .iter()
        .map(|aborted| (aborted.first_offset, aborted.producer_id.0))
        .collect();
    aborted.sort_unstable();
    let mut aborted = aborted.into_iter().peekable();
    let mut hidden = BTreeSet::new();
    let mut found = Visible {
        records: Vec::new(),
        next: from,
        last_stable_offset: answer.last_stable_offset,
        high_watermark: answer.high_watermark,
    };
    let mut batches = whole_batches(answer.records.take().unwrap_or_default());
    while batches.has_remaining() {
        // From the header, as compaction may have removed the last records, or all.
        let (base_offset, last_offset_delta) = ((&batches[..]).get_i64(), (&batches[23..]).get_i32());
        found.next = found.next.max(base_offset + i64::from(last_offset_delta) + 1);
        let set = RecordBatchDecoder::decode(&mut batches).map_err(io::Error::other)?;
        let Some(last) = set.records.last() else { continue };
        while let Some((_, id)) = aborted.next_if(|(first_offset, _)| *first_offset <= last.offset) {
            hidden.insert(id);
        }

        for record in set.records {
            if record.control {
                hidden.remove(&record.producer_id);
            } else if record.offset >= from && !hidden.contains(&record.producer_id) {
                found.records.push(record);
            }
        }
    }
    Ok(Ok(found))
}

/// Cuts off the incomplete last batch that Apache Kafka returns in a full response.
pub(crate) fn whole_batches(mut records: Bytes) -> Bytes {
    const BASE_OFFSET_AND_LENGTH: usize = 12;
    let mut end = 0;
    while let Some(head) = records.get(end..end + BASE_OFFSET_AND_LENGTH) {
        let length = (&head[8..]).get_u32() as usize;
        let next = end + BASE_OFFSET_AND_LENGTH + length;
        if next > records.len() {
            break;
        }
        end = next;
    }
    records.truncate(end);
    records
}

/// Record with key and value as text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Text {
    pub partition: i32,
    pub offset: i64,
    pub key: String,
    pub value: String,
}

/// Log start offset of a replica. Followers serve the replica id -2 too.
pub fn log_start(connection: &mut Connection, topic: &str, partition: i32) -> Option<i64> {
    let wanted = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(-2);
    let name = TopicName(StrBytes::from_string(topic.to_owned()));
    let wanted = ListOffsetsTopic::default().with_name(name).with_partitions(vec![wanted]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-2)).with_topics(vec![wanted]);
    let found = connection.call(7, &request).ok()?.topics.pop()?.partitions.pop()?;
    (found.error_code == 0).then_some(found.offset)
}

/// All committed records of a topic, ordered by partition and offset; `None` if no broker answers, a fetch makes no
/// progress, or the topic does not exist.
#[must_use]
pub fn read_all(routes: &mut Routes, topic: &str) -> Option<Vec<Text>> {
    let text = |bytes: Option<Bytes>| String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
    let mut all = Vec::new();
    for partition in routes.partitions(topic)? {
        let index = partition.index;
        let mut connection = routes.leader(topic, index).ok()?;
        let start = log_start(&mut connection, topic, index)?;
        let records = read_from(&mut connection, topic, index, start).ok()?.records;
        all.extend(records.into_iter().map(|record| Text {
            partition: index,
            offset: record.offset,
            key: text(record.key),
            value: text(record.value),
        }));
    }
    Some(all)
}

/// Reads one replica up to its last stable offset.
///
/// # Errors
/// If a fetch fails or makes no progress.
pub fn read_from(
    connection: &mut Connection,
    topic: &str,
    partition: i32,
    mut position: i64,
) -> io::Result<Visible> {
    let (mut records, mut attempts) = (Vec::new(), 0);
    while attempts < ATTEMPTS {
        let response = connection.call(FETCH_VERSION, &request(topic, partition, position, FETCH_BYTES))?;
        let mut found = visible(response, position)?
            .map_err(|code| io::Error::other(format!("error {code} at offset {position}")))?;
        records.append(&mut found.records);
        if found.next >= found.last_stable_offset {
            return Ok(Visible { records, ..found });
        }
        // A download from tiered storage may still be in progress.
        attempts = if found.next == position { attempts + 1 } else { 0 };
        position = found.next;
    }
    Err(io::Error::other(format!("no progress at offset {position}")))
}
