//! Encoder for Fetch responses that does not copy large record batches: they are sent as chunks from the store,
//! between chunks that are written here. This is the only message with its own encoder; a test compares it with the
//! codec.

use bytes::{BufMut as _, BytesMut};

use super::{PartitionReadResult, TopicReadResult, UnencodedFetchResponse};
use crate::api::chunk::ResponseChunk;
use crate::api::context::Disconnect;
use crate::api::nodes::AdvertisedBroker;
use crate::api::response::EncodedResponse;
use crate::node::fetch_session::{FetchTopicKey, NoRecordsReason};
use klamm_base::varint;
use klamm_protocol::header::{RequestHeader, encode_response_header};
use klamm_protocol::tags::COMPACTED;

/// Smaller records are copied: a separate chunk would cost more than the copy.
const PIECE_BYTES_MIN: usize = 4096;

const FLEXIBLE_FROM: i16 = 12;

/// Encodes the response with its length and header.
///
/// # Errors
/// The response is too large for a frame.
pub(super) fn response(
    header: &RequestHeader,
    response: &UnencodedFetchResponse,
) -> Result<EncodedResponse, Disconnect> {
    let mut encoder = FetchResponseEncoder::new(header.api_version, response);
    encode_response_header(&mut encoder.bytes, header.api_key, header.api_version, header.correlation_id);
    encoder.body(response);
    encoder.finish().ok_or_else(|| Disconnect::unencodable("Fetch response of more than 2 GiB"))
}

/// Writes a Fetch response, leaving out the large records.
struct FetchResponseEncoder {
    version: i16,
    bytes: BytesMut,
    /// Records that are not copied, each with the position in `bytes` where it belongs.
    records: Vec<(usize, ResponseChunk)>,
}

impl FetchResponseEncoder {
    fn new(version: i16, response: &UnencodedFetchResponse) -> Self {
        // An estimate of the fields, and the records that are copied.
        let mut capacity = 64;
        for topic in &response.topics {
            capacity += 64;
            for partition in &topic.partitions {
                let sizes = partition.records.iter().map(ResponseChunk::len);
                capacity += 128 + sizes.filter(|bytes| *bytes < PIECE_BYTES_MIN).sum::<usize>();
            }
        }

        let mut bytes = BytesMut::with_capacity(capacity);
        // Placeholder for the length.
        bytes.put_i32(0);
        Self { version, bytes, records: Vec::new() }
    }

    fn flexible(&self) -> bool {
        self.version >= FLEXIBLE_FROM
    }

    fn body(&mut self, response: &UnencodedFetchResponse) {
        // Throttle time, which is set later.
        self.bytes.put_i32(0);
        if self.version >= 7 {
            self.bytes.put_i16(response.error_code);
            self.bytes.put_i32(response.session_id);
        }

        self.count(response.topics.len());
        for topic in &response.topics {
            self.topic(topic);
        }

        if self.flexible() {
            self.nodes(&response.nodes);
        }
    }

    fn topic(&mut self, topic: &TopicReadResult) {
        match &topic.topic {
            FetchTopicKey::Id(id) => self.bytes.put_slice(id.as_bytes()),
            FetchTopicKey::Name(name) => self.string(name),
        }
        self.count(topic.partitions.len());
        for partition in &topic.partitions {
            self.partition(partition);
        }
        self.no_tags();
    }

    fn partition(&mut self, partition: &PartitionReadResult) {
        self.bytes.put_i32(partition.index);
        self.bytes.put_i16(partition.error_code);
        self.bytes.put_i64(partition.high_watermark);
        self.bytes.put_i64(partition.last_stable_offset);
        if self.version >= 5 {
            self.bytes.put_i64(partition.log_start_offset);
        }

        match &partition.aborted {
            None => self.null(),
            Some(aborted) => {
                self.count(aborted.len());
                for (producer_id, first_offset) in aborted {
                    self.bytes.put_i64(*producer_id);
                    self.bytes.put_i64(*first_offset);
                    self.no_tags();
                }
            }
        }

        if self.version >= 11 {
            let preferred = match partition.no_records {
                Some(NoRecordsReason::PreferredReplica(id)) => id,
                Some(NoRecordsReason::Diverging(..) | NoRecordsReason::Withheld) | None => -1,
            };
            self.bytes.put_i32(preferred);
        }

        // Never null, which librdkafka cannot decode.
        self.count(partition.records_bytes());
        for records in &partition.records {
            self.records(records);
        }

        if self.flexible() {
            self.partition_tags(partition);
        }
    }

    fn partition_tags(&mut self, partition: &PartitionReadResult) {
        let diverging = match partition.no_records {
            Some(NoRecordsReason::Diverging(epoch, end)) => Some((epoch, end)),
            Some(NoRecordsReason::PreferredReplica(_) | NoRecordsReason::Withheld) | None => None,
        };
        let tags = [diverging.is_some(), partition.leader.is_some(), partition.compacted.is_some()];
        self.uvarint(tags.into_iter().map(usize::from).sum());

        if let Some((epoch, end)) = diverging {
            // Tag 0 (`DivergingEpoch`), with 13 bytes.
            self.bytes.put_slice(&[0, 13]);
            self.bytes.put_i32(epoch);
            self.bytes.put_i64(end);
            self.bytes.put_u8(0);
        }
        if let Some(leader) = partition.leader {
            // Tag 1 (`CurrentLeader`), with 9 bytes.
            self.bytes.put_slice(&[1, 9]);
            self.bytes.put_i32(leader.id);
            self.bytes.put_i32(leader.epoch);
            self.bytes.put_u8(0);
        }
        if let Some(compacted) = &partition.compacted {
            self.uvarint(COMPACTED.into());
            self.uvarint(compacted.len());
            self.bytes.put_slice(compacted);
        }
    }

    fn records(&mut self, records: &ResponseChunk) {
        match records {
            ResponseChunk::Memory(records) if records.len() < PIECE_BYTES_MIN => {
                self.bytes.put_slice(records)
            }
            ResponseChunk::Memory(_) | ResponseChunk::File(_) => {
                self.records.push((self.bytes.len(), records.clone()))
            }
        }
    }

    /// Writes tag 0 of the response, since version 16.
    fn nodes(&mut self, nodes: &[AdvertisedBroker]) {
        if self.version < 16 || nodes.is_empty() {
            self.no_tags();
            return;
        }

        let mut tag = Self { version: self.version, bytes: BytesMut::new(), records: Vec::new() };
        tag.count(nodes.len());
        for node in nodes {
            tag.bytes.put_i32(node.id);
            tag.string(&node.host);
            tag.bytes.put_i32(node.port.into());
            match &node.rack {
                Some(rack) => tag.string(rack),
                None => tag.null(),
            }
            tag.no_tags();
        }

        // One tagged field, with tag 0.
        self.bytes.put_slice(&[1, 0]);
        self.uvarint(tag.bytes.len());
        self.bytes.put_slice(&tag.bytes);
    }

    fn string(&mut self, text: &str) {
        if self.flexible() {
            self.uvarint(text.len() + 1);
        } else {
            // Texts are short: topic names have at most 249 characters.
            self.bytes.put_i16(i16::try_from(text.len()).unwrap_or(i16::MAX));
        }
        self.bytes.put_slice(text.as_bytes());
    }

    /// Writes the length of an array or of bytes.
    fn count(&mut self, count: usize) {
        if self.flexible() {
            self.uvarint(count + 1);
        } else {
            self.bytes.put_i32(i32::try_from(count).unwrap_or(i32::MAX));
        }
    }

    /// Writes a null array or string.
    fn null(&mut self) {
        if self.flexible() { self.bytes.put_u8(0) } else { self.bytes.put_i32(-1) }
    }

    fn no_tags(&mut self) {
        if self.flexible() {
            self.bytes.put_u8(0);
        }
    }

    /// Writes an unsigned varint.
    fn uvarint(&mut self, value: usize) {
        varint::encode(value as u64, |byte| self.bytes.put_u8(byte));
    }

    /// Writes the length, and splits the written bytes at the positions of records. `None` if the length overflows.
    fn finish(mut self) -> Option<EncodedResponse> {
        let records: usize = self.records.iter().map(|(_, records)| records.len()).sum();
        let length = i32::try_from(self.bytes.len() - 4 + records).ok()?;
        self.bytes[..4].copy_from_slice(&length.to_be_bytes());

        let mut written = self.bytes.freeze();
        let mut pieces = Vec::with_capacity(2 * self.records.len() + 1);
        let mut split_bytes = 0;
        for (position, records) in self.records {
            pieces.push(written.split_to(position - split_bytes).into());
            pieces.push(records);
            split_bytes = position;
        }
        pieces.push(written.into());
        Some(EncodedResponse::from_pieces(pieces))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use bytes::Bytes;
    use kafka_protocol::messages::TopicName;
    use kafka_protocol::messages::fetch_response::{
        AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint,
        PartitionData,
    };
    use kafka_protocol::protocol::StrBytes;
    use uuid::Uuid;

    use super::*;
    use crate::node::resolve::CurrentLeader;
    use klamm_protocol::messages::FetchResponse;

    fn text(text: &str) -> StrBytes {
        StrBytes::from_string(text.to_owned())
    }

    fn concat(chunks: impl IntoIterator<Item = ResponseChunk>) -> Bytes {
        let chunks: Vec<Bytes> = chunks.into_iter().map(|chunk| chunk.load().unwrap()).collect();
        chunks.concat().into()
    }

    fn answers() -> Vec<UnencodedFetchResponse> {
        let partition = |index: i32, records: &[usize]| PartitionReadResult {
            index,
            error_code: 0,
            high_watermark: 9,
            last_stable_offset: 8,
            log_start_offset: 7,
            aborted: (index > 0).then(|| (0..i64::from(index) - 1).map(|i| (i, 100 + i)).collect()),
            records: records.iter().map(|bytes| Bytes::from(vec![0x55; *bytes]).into()).collect(),
            is_at_end: false,
            leader: (index == 2).then_some(CurrentLeader { id: 5, epoch: 6 }),
            no_records: match index {
                1 => Some(NoRecordsReason::PreferredReplica(4)),
                2 | 3 => Some(NoRecordsReason::Diverging(3, 1_234)),
                _ => None,
            },
            stored_end: 10,
            cut_at: None,
            compacted: None,
            is_oversized: false,
        };
        let rack = [None, Some("a".into())];
        let node = |id: i32| AdvertisedBroker {
            id,
            host: "h".repeat(200),
            port: 9092,
            rack: rack[usize::try_from(id).unwrap() % 2].clone(),
            fenced: false,
        };
        let topic = |partitions| TopicReadResult { topic: FetchTopicKey::Name("topic".into()), partitions };
        vec![
            UnencodedFetchResponse::default(),
            UnencodedFetchResponse {
                error_code: 71,
                session_id: 1234,
                topics: vec![topic(vec![])],
                nodes: vec![],
            },
            UnencodedFetchResponse {
                error_code: 0,
                session_id: 77,
                topics: vec![
                    topic(vec![
                        partition(0, &[]),
                        partition(1, &[100, 70_000, 5]),
                        partition(2, &[4096, 4096]),
                    ]),
                    topic(vec![partition(3, &[3, 4095]), partition(4, &[1_000_000])]),
                ],
                nodes: vec![node(1), node(2)],
            },
        ]
    }

    /// Builds the same response with the codec's type.
    fn reference(answer: &UnencodedFetchResponse, version: i16) -> FetchResponse {
        let partition = |partition: &PartitionReadResult| {
            let aborted = partition.aborted.as_ref().map(|aborted| {
                let one = |(producer_id, first_offset): &(i64, i64)| {
                    AbortedTransaction::default()
                        .with_producer_id((*producer_id).into())
                        .with_first_offset(*first_offset)
                };
                aborted.iter().map(one).collect()
            });
            let data = PartitionData::default()
                .with_partition_index(partition.index)
                .with_error_code(partition.error_code)
                .with_high_watermark(partition.high_watermark)
                .with_last_stable_offset(partition.last_stable_offset)
                .with_log_start_offset(partition.log_start_offset)
                .with_aborted_transactions(aborted)
                .with_records(Some(concat(partition.records.clone())));
            let data = match partition.no_records {
                Some(NoRecordsReason::PreferredReplica(id)) if version >= 11 => {
                    data.with_preferred_read_replica(id.into())
                }
                Some(NoRecordsReason::Diverging(epoch, end)) if version >= FLEXIBLE_FROM => data
                    .with_diverging_epoch(EpochEndOffset::default().with_epoch(epoch).with_end_offset(end)),
                Some(_) | None => data,
            };
            match partition.leader.filter(|_| version >= FLEXIBLE_FROM) {
                Some(leader) => data.with_current_leader(
                    LeaderIdAndEpoch::default()
                        .with_leader_id(leader.id.into())
                        .with_leader_epoch(leader.epoch),
                ),
                None => data,
            }
        };
        let topic = |topic: &TopicReadResult| {
            let name = match &topic.topic {
                FetchTopicKey::Name(name) => text(name),
                FetchTopicKey::Id(_) => StrBytes::default(),
            };
            let id = match &topic.topic {
                FetchTopicKey::Id(id) => *id,
                FetchTopicKey::Name(_) => Uuid::nil(),
            };
            FetchableTopicResponse::default()
                .with_topic(TopicName(name))
                .with_topic_id(id)
                .with_partitions(topic.partitions.iter().map(partition).collect())
        };
        let node = |node: &AdvertisedBroker| {
            NodeEndpoint::default()
                .with_node_id(node.id.into())
                .with_host(text(&node.host))
                .with_port(node.port.into())
                .with_rack(node.rack.as_deref().map(text))
        };
        let nodes = answer.nodes.iter().filter(|_| version >= 16).map(node).collect();
        FetchResponse::default()
            .with_error_code(if version >= 7 { answer.error_code } else { 0 })
            .with_session_id(if version >= 7 { answer.session_id } else { 0 })
            .with_responses(answer.topics.iter().map(topic).collect())
            .with_node_endpoints(nodes)
    }

    #[test]
    fn encodes_all_versions_like_the_codec() {
        for version in 4..=18 {
            for mut answer in answers() {
                if version >= 13 {
                    for topic in &mut answer.topics {
                        topic.topic = FetchTopicKey::Id(Uuid::from_u128(0x1234_5678));
                    }
                }
                let header =
                    RequestHeader { api_key: 1, api_version: version, correlation_id: 99, client_id: None };
                let ours = response(&header, &answer).unwrap();
                let theirs = EncodedResponse::response(&header, &reference(&answer, version)).unwrap();
                assert!(concat(ours.into_chunks()) == concat(theirs.into_chunks()), "version {version}");
            }
        }
    }

    #[test]
    fn does_not_copy_large_records() {
        let records = Bytes::from(vec![1; 100_000]);
        let partition = PartitionReadResult {
            records: vec![records.clone().into()],
            ..PartitionReadResult::error(0, klamm_base::error::ErrorCode::UnknownServerError)
        };
        let topics =
            vec![TopicReadResult { topic: FetchTopicKey::Name("t".into()), partitions: vec![partition] }];
        let header = RequestHeader { api_key: 1, api_version: 12, correlation_id: 1, client_id: None };
        let encoded =
            response(&header, &UnencodedFetchResponse { topics, ..UnencodedFetchResponse::default() })
                .unwrap();
        let mut chunks = encoded.into_chunks().map(|chunk| chunk.load().unwrap());
        assert!(chunks.any(|chunk| chunk.as_ptr() == records.as_ptr()));
    }
}
