//! Hand-written encoding of the load's frames, to keep the client's own CPU use low.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use uuid::Uuid;

use crate::batch::{Stamp, Stamper, int, sequence_after, unsigned_varint};
use crate::topic::{Topic, init_producer_id};

/// API keys and versions of Produce and Fetch: the newest ones of Kafka 4 clients, with topic ids.
const PRODUCE: (i16, i16) = (0, 13);
const FETCH: (i16, i16) = (1, 17);
/// Response timeout, after which a run fails.
pub const PATIENCE: Duration = Duration::from_secs(30);
/// Position of the correlation id in a frame.
const CORRELATION_ID: Range<usize> = 8..12;
const CLIENT_ID: &[u8] = b"bench";
/// Maximum size of a response. A larger one indicates a decoding error.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// Milliseconds since 1970.
#[must_use]
pub fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}

/// Converts an error code to an error.
pub(crate) fn refused(what: &str, code: i16) -> io::Error {
    let error = kafka_protocol::ResponseError::try_from_code(code);
    io::Error::other(format!(
        "{what}: {}",
        error.map_or_else(|| code.to_string(), |error| format!("{error:?}"))
    ))
}

/// Fails unless an error code is 0.
pub(crate) fn accepted(what: &str, code: i16) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(refused(what, code)) }
}

fn begin((key, version): (i16, i16)) -> Vec<u8> {
    let mut frame = vec![0; 4];
    frame.extend_from_slice(&key.to_be_bytes());
    frame.extend_from_slice(&version.to_be_bytes());
    frame.extend_from_slice(&[0; 4]);
    frame.extend_from_slice(&[0, 5]);
    frame.extend_from_slice(CLIENT_ID);
    frame.push(0);
    frame
}

fn finish(frame: &mut [u8]) -> io::Result<()> {
    let length = int(frame.len() - 4)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

fn compact(frame: &mut Vec<u8>, length: usize) -> io::Result<()> {
    unsigned_varint(frame, int(length + 1)?.cast_unsigned());
    Ok(())
}

/// Produce request that is sent many times.
#[derive(Debug)]
pub struct ProduceFrame {
    bytes: Vec<u8>,
    batches: Vec<Placed>,
}

/// Position of a batch in a frame.
#[derive(Debug)]
struct Placed {
    partition: usize,
    records: i32,
    place: Range<usize>,
    stamper: Stamper,
}

/// State of an idempotent producer: its id, and the next sequence number of each partition.
#[derive(Debug)]
pub struct Idempotence {
    producer_id: i64,
    epoch: i16,
    sequences: Vec<i32>,
}

impl Idempotence {
    /// Requests a producer id for this number of partitions.
    ///
    /// # Errors
    /// If the broker returns no producer id.
    pub fn new(bootstrap: &str, partitions: i32) -> io::Result<Self> {
        let (producer_id, epoch) = init_producer_id(bootstrap)?;
        Ok(Self { producer_id, epoch, sequences: vec![0; usize::try_from(partitions).unwrap_or(0)] })
    }
}

impl ProduceFrame {
    /// Encodes a request with one batch per partition.
    ///
    /// # Errors
    /// If the request is too large.
    pub fn new(topic: Uuid, acks: i16, batches: &[(i32, Vec<u8>)]) -> io::Result<Self> {
        let mut bytes = begin(PRODUCE);
        // No transactional id.
        bytes.push(0);
        bytes.extend_from_slice(&acks.to_be_bytes());
        bytes.extend_from_slice(&30_000_i32.to_be_bytes());
        compact(&mut bytes, 1)?;
        bytes.extend_from_slice(topic.as_bytes());
        compact(&mut bytes, batches.len())?;
        let mut placed = Vec::with_capacity(batches.len());
        for (partition, batch) in batches {
            bytes.extend_from_slice(&partition.to_be_bytes());
            compact(&mut bytes, batch.len())?;
            let seen = crate::batch::front(batch).ok_or_else(|| io::Error::other("not a batch"))?;
            placed.push(Placed {
                partition: usize::try_from(*partition).map_err(io::Error::other)?,
                records: seen.records,
                place: bytes.len()..bytes.len() + batch.len(),
                stamper: Stamper::new(batch),
            });
            bytes.extend_from_slice(batch);
            bytes.push(0);
        }
        bytes.extend_from_slice(&[0, 0]);
        finish(&mut bytes)?;
        Ok(Self { bytes, batches: placed })
    }

    /// Number of records.
    #[must_use]
    pub fn records(&self) -> u64 {
        self.batches.iter().map(|batch| u64::from(batch.records.cast_unsigned())).sum()
    }

    /// Number of batches.
    #[must_use]
    pub fn batches(&self) -> usize {
        self.batches.len()
    }

    /// Size of all batches.
    #[must_use]
    pub fn batch_bytes(&self) -> u64 {
        self.batches.iter().map(|batch| batch.place.len() as u64).sum()
    }

    /// Updates the correlation id and the sequence numbers, and returns the frame.
    pub fn next(&mut self, correlation_id: i32, idempotence: Option<&mut Idempotence>) -> &[u8] {
        self.bytes[CORRELATION_ID].copy_from_slice(&correlation_id.to_be_bytes());
        if let Some(producer) = idempotence {
            for batch in &self.batches {
                let Some(sequence) = producer.sequences.get_mut(batch.partition) else { continue };
                let stamp =
                    Stamp { producer_id: producer.producer_id, epoch: producer.epoch, sequence: *sequence };
                batch.stamper.stamp(&mut self.bytes[batch.place.clone()], stamp);
                *sequence = sequence_after(*sequence, batch.records);
            }
        }
        &self.bytes
    }

    /// Gives every batch this timestamp and a new first value, which `fill` writes, and updates its CRC.
    pub fn renew(&mut self, timestamp: i64, mut fill: impl FnMut(&mut [u8])) {
        for batch in &mut self.batches {
            let bytes = &mut self.bytes[batch.place.clone()];
            if let Some(value) = crate::batch::first_value(bytes) {
                fill(&mut bytes[value]);
            }
            crate::batch::set_timestamp(bytes, timestamp);
            batch.stamper.renew(bytes);
            batch.stamper.stamp(bytes, Stamp::NONE);
        }
    }

    /// Writes a mark into the first value of the only batch, and updates its CRC.
    pub fn mark(&mut self, mark: &[u8]) {
        let Some(batch) = self.batches.first_mut() else { return };
        let bytes = &mut self.bytes[batch.place.clone()];
        if let Some(value) = crate::batch::first_value(bytes)
            && let Some(place) = bytes.get_mut(value).and_then(|value| value.get_mut(..mark.len()))
        {
            place.copy_from_slice(mark);
        }
        crate::batch::seal(bytes);
        batch.stamper = Stamper::new(bytes);
    }
}

/// Connection that sends and receives frames.
#[derive(Debug)]
pub struct Stream {
    socket: TcpStream,
    /// Buffer reused for every response.
    answer: Vec<u8>,
}

impl Stream {
    /// Connects to a broker.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn open(bootstrap: &str) -> io::Result<Self> {
        let socket = TcpStream::connect(bootstrap)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_write_timeout(Some(PATIENCE))?;
        Ok(Self { socket, answer: Vec::new() })
    }

    /// Second handle of the connection, for another thread.
    ///
    /// # Errors
    /// If there are no file descriptors left.
    pub fn second(&self) -> io::Result<Self> {
        Ok(Self { socket: self.socket.try_clone()?, answer: Vec::new() })
    }

    /// Closes the connection, even if another thread is waiting for a response.
    pub fn shut(&self) {
        let _ = self.socket.shutdown(std::net::Shutdown::Both);
    }

    /// Sends a frame.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn send(&mut self, frame: &[u8]) -> io::Result<()> {
        self.socket.write_all(frame)
    }

    /// Receives the next response. Returns its correlation id and the remaining bytes.
    ///
    /// # Errors
    /// If the connection is closed, or no response arrives within [`PATIENCE`].
    pub fn receive(&mut self) -> io::Result<(i32, &[u8])> {
        // Length and correlation id in one read, as every response has both.
        let mut head = [0; 8];
        self.socket.read_exact(&mut head)?;
        let mut head = Reader::new(&head);
        let length = usize::try_from(head.i32()?).map_err(io::Error::other)?;
        let correlation_id = head.i32()?;
        let body = length.checked_sub(4).filter(|length| *length < ANSWER_BYTES_MAX);
        let body = body.ok_or_else(|| io::Error::other(format!("an answer of {length} bytes")))?;
        if self.answer.len() < body {
            self.answer.resize(body, 0);
        }
        self.socket.read_exact(&mut self.answer[..body])?;
        Ok((correlation_id, &self.answer[..body]))
    }
}

/// Reads the fields of a response.
#[derive(Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Starts at the first byte.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    fn bytes(&mut self, length: usize) -> io::Result<&'a [u8]> {
        let (bytes, rest) =
            self.rest.split_at_checked(length).ok_or_else(|| io::Error::other("a cut answer"))?;
        self.rest = rest;
        Ok(bytes)
    }

    fn fixed<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        self.bytes(N)?.try_into().map_err(io::Error::other)
    }

    fn i16(&mut self) -> io::Result<i16> {
        Ok(i16::from_be_bytes(self.fixed()?))
    }

    fn i32(&mut self) -> io::Result<i32> {
        Ok(i32::from_be_bytes(self.fixed()?))
    }

    fn varint(&mut self) -> io::Result<usize> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let [byte] = self.fixed()?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(io::Error::other("a varint without an end"))
    }

    /// Reads the length of a compact array or of compact bytes; 0 for null.
    fn compact(&mut self) -> io::Result<usize> {
        Ok(self.varint()?.saturating_sub(1))
    }

    fn tags(&mut self) -> io::Result<()> {
        for _ in 0..self.varint()? {
            self.varint()?;
            let length = self.varint()?;
            self.bytes(length)?;
        }
        Ok(())
    }
}

/// Checks a Produce response, given without its correlation id.
///
/// # Errors
/// If a partition returned an error.
pub fn check_produced(answer: &[u8]) -> io::Result<()> {
    let mut reader = Reader::new(answer);
    reader.tags()?;
    for _ in 0..reader.compact()? {
        reader.bytes(16)?;
        for _ in 0..reader.compact()? {
            let _partition = reader.i32()?;
            let code = reader.i16()?;
            if code != 0 {
                return Err(refused("a batch", code));
            }
            // Base offset, log append time and log start offset. Record errors and a message follow.
            reader.bytes(24)?;
            for _ in 0..reader.compact()? {
                reader.bytes(4)?;
                let length = reader.compact()?;
                reader.bytes(length)?;
                reader.tags()?;
            }
            let length = reader.compact()?;
            reader.bytes(length)?;
            reader.tags()?;
        }
        reader.tags()?;
    }
    Ok(())
}

/// Fetch configuration. The defaults are those of Kafka's consumer.
#[derive(Clone, Copy, Debug)]
pub struct FetchShape {
    /// `fetch.max.wait.ms`.
    pub max_wait_ms: i32,
    /// `fetch.min.bytes`.
    pub min_bytes: i32,
    /// `fetch.max.bytes`.
    pub max_bytes: i32,
    /// `max.partition.fetch.bytes`.
    pub partition_max_bytes: i32,
}

impl Default for FetchShape {
    fn default() -> Self {
        Self { max_wait_ms: 500, min_bytes: 1, max_bytes: 50 << 20, partition_max_bytes: 1 << 20 }
    }
}

/// Consumer with its offsets and fetch session.
#[derive(Debug)]
pub struct Fetcher {
    topic: Uuid,
    shape: FetchShape,
    offsets: Vec<i64>,
    /// Partitions whose offset has changed since the last request.
    moved: Vec<bool>,
    /// Partitions that it reads.
    wanted: Vec<bool>,
    session_id: i32,
    session_epoch: i32,
    frame: Vec<u8>,
}

impl Fetcher {
    /// Creates a consumer of all partitions that starts at these offsets.
    #[must_use]
    pub fn new(topic: &Topic, shape: FetchShape, offsets: Vec<i64>) -> Self {
        let moved = vec![true; offsets.len()];
        let wanted = moved.clone();
        Self {
            topic: topic.id,
            shape,
            offsets,
            moved,
            wanted,
            session_id: 0,
            session_epoch: 0,
            frame: Vec::new(),
        }
    }

    /// Reads only these partitions. Call it before the first request.
    #[must_use]
    pub fn only(mut self, partitions: &[i32]) -> Self {
        self.wanted = (0..).take(self.offsets.len()).map(|index| partitions.contains(&index)).collect();
        self.moved.clone_from(&self.wanted);
        self
    }

    /// Encodes the next request. Within a session it has only partitions whose offset has changed.
    ///
    /// # Errors
    /// If the request is too large.
    pub fn request(&mut self, correlation_id: i32) -> io::Result<&[u8]> {
        let mut frame = begin(FETCH);
        frame[CORRELATION_ID].copy_from_slice(&correlation_id.to_be_bytes());
        for value in [self.shape.max_wait_ms, self.shape.min_bytes, self.shape.max_bytes] {
            frame.extend_from_slice(&value.to_be_bytes());
        }
        // `isolation.level=read_uncommitted`.
        frame.push(0);
        frame.extend_from_slice(&self.session_id.to_be_bytes());
        frame.extend_from_slice(&self.session_epoch.to_be_bytes());
        let moved = self.moved.iter().filter(|moved| **moved).count();
        compact(&mut frame, usize::from(moved > 0))?;
        if moved > 0 {
            frame.extend_from_slice(self.topic.as_bytes());
            compact(&mut frame, moved)?;
            for (partition, offset) in self.offsets.iter().enumerate().filter(|(at, _)| self.moved[*at]) {
                frame.extend_from_slice(&int(partition)?.to_be_bytes());
                frame.extend_from_slice(&(-1_i32).to_be_bytes());
                frame.extend_from_slice(&offset.to_be_bytes());
                frame.extend_from_slice(&(-1_i32).to_be_bytes());
                frame.extend_from_slice(&(-1_i64).to_be_bytes());
                frame.extend_from_slice(&self.shape.partition_max_bytes.to_be_bytes());
                frame.push(0);
            }
            frame.push(0);
        }
        // No forgotten topics, no rack, no tagged fields.
        frame.extend_from_slice(&[1, 1, 0]);
        finish(&mut frame)?;
        self.moved.fill(false);
        self.frame = frame;
        Ok(&self.frame)
    }

    /// Decodes a response, passes on every complete batch, and advances the offsets.
    ///
    /// # Errors
    /// If the broker returns an error.
    pub fn answer(&mut self, answer: &[u8], mut batch: impl FnMut(usize, &[u8])) -> io::Result<()> {
        let mut reader = Reader::new(answer);
        reader.tags()?;
        let _throttle_ms = reader.i32()?;
        let code = reader.i16()?;
        if code != 0 {
            return Err(refused("a fetch", code));
        }
        self.session_id = reader.i32()?;
        self.session_epoch = if self.session_id == 0 { 0 } else { self.session_epoch % i32::MAX + 1 };
        if self.session_id == 0 {
            self.moved.clone_from(&self.wanted);
        }
        for _ in 0..reader.compact()? {
            reader.bytes(16)?;
            for _ in 0..reader.compact()? {
                self.partition(&mut reader, &mut batch)?;
            }
            reader.tags()?;
        }
        Ok(())
    }

    fn partition(&mut self, reader: &mut Reader<'_>, batch: &mut impl FnMut(usize, &[u8])) -> io::Result<()> {
        let partition = usize::try_from(reader.i32()?).map_err(io::Error::other)?;
        let code = reader.i16()?;
        if code != 0 {
            return Err(refused(
                &format!("partition {partition}, with the offsets {:?}", self.offsets),
                code,
            ));
        }
        // High watermark, last stable offset and log start offset.
        reader.bytes(24)?;
        for _ in 0..reader.compact()? {
            reader.bytes(16)?;
            reader.tags()?;
        }
        let _preferred_replica = reader.i32()?;
        let length = reader.compact()?;
        let mut records = reader.bytes(length)?;
        reader.tags()?;
        let Some(offset) = self.offsets.get_mut(partition) else {
            return Err(io::Error::other("a partition that was not asked for"));
        };
        while let Some(seen) = crate::batch::front(records) {
            let (whole, rest) = records.split_at(seen.bytes);
            batch(partition, whole);
            *offset = seen.next_offset;
            self.moved[partition] = true;
            records = rest;
        }
        Ok(())
    }

    /// Next offset of each partition.
    #[must_use]
    pub fn offsets(&self) -> &[i64] {
        &self.offsets
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::produce_response::{
        BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
    };
    use kafka_protocol::messages::{
        FetchRequest, FetchResponse, ProduceRequest, ProduceResponse, RequestHeader,
    };
    use kafka_protocol::protocol::{Decodable, Encodable as _, HeaderVersion, StrBytes};

    use super::*;
    use crate::batch::{Compression, Values};

    fn body<R: Decodable + HeaderVersion>(frame: &[u8], version: i16) -> (RequestHeader, R) {
        let mut wire = Bytes::copy_from_slice(&frame[4..]);
        assert_eq!(frame[..4], int(wire.len()).expect("a length").to_be_bytes());
        let header = RequestHeader::decode(&mut wire, R::header_version(version)).expect("a header");
        let request = R::decode(&mut wire, version).expect("a request");
        assert!(wire.is_empty());
        (header, request)
    }

    fn produce_frame() -> ProduceFrame {
        let mut values = Values::new(1, 100);
        let mut batch = |records| values.batch(records, Compression::None, 7).expect("a batch");
        let batches = [(3, batch(5)), (1, batch(2))];
        ProduceFrame::new(Uuid::from_u128(9), -1, &batches).expect("a frame")
    }

    #[test]
    fn produce_frames_are_requests_with_the_next_sequences() {
        let mut frame = produce_frame();
        assert_eq!((frame.records(), frame.batches()), (7, 2));
        let mut producer = Idempotence { producer_id: 77, epoch: 2, sequences: vec![0; 4] };
        for round in 0..3 {
            let (header, request) =
                body::<ProduceRequest>(frame.next(40 + round, Some(&mut producer)), PRODUCE.1);
            assert_eq!((header.correlation_id, header.request_api_key), (40 + round, 0));
            assert_eq!((request.acks, request.timeout_ms), (-1, 30_000));
            let topic = &request.topic_data[0];
            assert_eq!(topic.topic_id, Uuid::from_u128(9));
            for (partition, records) in [(0, 5), (1, 2)] {
                let data = &topic.partition_data[partition];
                let mut batch = data.records.clone().expect("records");
                let set = kafka_protocol::records::RecordBatchDecoder::decode(&mut batch).expect("a batch");
                assert_eq!(set.records.len(), usize::try_from(records).expect("a count"));
                assert_eq!(set.records[0].sequence, round * records);
                assert_eq!((set.records[0].producer_id, set.records[0].producer_epoch), (77, 2));
            }
        }
    }

    #[test]
    fn a_refused_batch_is_an_error() {
        let answer = |code: i16| {
            let partitions = vec![
                PartitionProduceResponse::default().with_index(0).with_base_offset(5),
                PartitionProduceResponse::default()
                    .with_index(1)
                    .with_error_code(code)
                    .with_record_errors(vec![BatchIndexAndErrorMessage::default().with_batch_index(3)])
                    .with_error_message(Some(StrBytes::from_static_str("no"))),
            ];
            let response = ProduceResponse::default()
                .with_responses(vec![TopicProduceResponse::default().with_partition_responses(partitions)]);
            // Tagged fields of the header, then the body.
            let mut wire = vec![0];
            response.encode(&mut wire, PRODUCE.1).expect("an answer");
            wire
        };
        assert!(check_produced(&answer(0)).is_ok());
        let error = check_produced(&answer(3)).expect_err("a refusal").to_string();
        assert!(error.contains("UnknownTopicOrPartition"), "{error}");
        assert!(check_produced(&answer(0)[..20]).is_err());
    }

    #[test]
    fn a_fetcher_advances_within_its_session() {
        let topic = Topic { name: "t".to_owned(), id: Uuid::from_u128(8), partitions: 2 };
        let mut fetcher = Fetcher::new(&topic, FetchShape::default(), vec![0, 0]);
        let (_, first) = body::<FetchRequest>(fetcher.request(1).expect("a request"), FETCH.1);
        assert_eq!((first.session_id, first.session_epoch, first.topics[0].partitions.len()), (0, 0, 2));

        let mut records = Vec::new();
        let mut batch = Values::new(2, 10).batch(4, Compression::None, 0).expect("a batch");
        records.extend_from_slice(&batch);
        batch[..8].copy_from_slice(&4_i64.to_be_bytes());
        records.extend_from_slice(&batch);
        // The last batch is incomplete.
        records.extend_from_slice(&batch[..batch.len() - 1]);
        let partitions = vec![
            PartitionData::default().with_partition_index(1).with_records(Some(records.into())),
            PartitionData::default().with_partition_index(0),
        ];
        let response = FetchResponse::default()
            .with_session_id(55)
            .with_responses(vec![FetchableTopicResponse::default().with_partitions(partitions)]);
        let mut wire = vec![0];
        response.encode(&mut wire, FETCH.1).expect("an answer");
        let mut seen = Vec::new();
        fetcher.answer(&wire, |partition, batch| seen.push((partition, batch.len()))).expect("batches");
        assert_eq!(seen, vec![(1, batch.len()); 2]);
        assert_eq!(fetcher.offsets(), [0, 8]);

        let (_, next) = body::<FetchRequest>(fetcher.request(2).expect("a request"), FETCH.1);
        assert_eq!((next.session_id, next.session_epoch), (55, 1));
        assert_eq!(next.topics[0].partitions.len(), 1);
        assert_eq!(
            (next.topics[0].partitions[0].partition, next.topics[0].partitions[0].fetch_offset),
            (1, 8)
        );
        let (_, empty) = body::<FetchRequest>(fetcher.request(3).expect("a request"), FETCH.1);
        assert!(empty.topics.is_empty());
    }

    #[test]
    fn a_fetcher_asks_a_leader_for_its_partitions_only() {
        let topic = Topic { name: "t".to_owned(), id: Uuid::from_u128(8), partitions: 3 };
        let mut fetcher = Fetcher::new(&topic, FetchShape::default(), vec![5, 6, 7]).only(&[0, 2]);
        let (_, first) = body::<FetchRequest>(fetcher.request(1).expect("a request"), FETCH.1);
        let asked = first.topics[0].partitions.iter().map(|one| (one.partition, one.fetch_offset));
        assert_eq!(asked.collect::<Vec<_>>(), [(0, 5), (2, 7)]);
    }

    #[test]
    fn renewed_frames_have_new_values_and_timestamps() {
        let mut frame = produce_frame();
        frame.renew(1_234, |value| value.fill(b'x'));
        let (_, request) = body::<ProduceRequest>(frame.next(1, None), PRODUCE.1);
        for partition in &request.topic_data[0].partition_data {
            let mut batch = partition.records.clone().expect("records");
            let set = kafka_protocol::records::RecordBatchDecoder::decode(&mut batch).expect("a batch");
            assert_eq!(set.records[0].value.as_deref(), Some(&[b'x'; 100][..]));
            assert!(set.records.iter().all(|record| record.timestamp == 1_234));
        }
    }

    #[test]
    fn marked_frames_have_a_valid_crc() {
        let mut frame = produce_frame();
        frame.mark(b"mark");
        let (_, request) = body::<ProduceRequest>(frame.next(1, None), PRODUCE.1);
        let mut batch = request.topic_data[0].partition_data[0].records.clone().expect("records");
        let set = kafka_protocol::records::RecordBatchDecoder::decode(&mut batch).expect("a batch");
        assert!(set.records[0].value.as_deref().is_some_and(|value| value.starts_with(b"mark")));
    }
}
