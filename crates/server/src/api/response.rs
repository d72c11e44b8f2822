//! Encoded responses, and the position of the throttle time in them.

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::future::BoxFuture;

use super::chunk::ResponseChunk;
use super::context::Disconnect;
use crate::node::fetch_bounds::UnsentBytes;
use klamm_base::metrics::FetchSender;
use klamm_base::varint;
use klamm_protocol::header::{RequestHeader, encode_response_header, response_header_size};
use klamm_protocol::messages::{Response, ShareFetchResponse};
use klamm_protocol::removed::Translation;

const FETCH: i16 = 1;
const API_VERSIONS: i16 = 18;

/// Future of a response: `None` if the client expects none (Produce with acks=0).
pub(crate) type ResponseFuture = BoxFuture<'static, Result<Option<EncodedResponse>, Disconnect>>;

/// Encoded response with its length.
#[derive(Debug)]
pub(crate) struct EncodedResponse {
    /// First chunk. It is empty if the response was made from pieces.
    head: Bytes,
    rest: Vec<ResponseChunk>,
    /// Memory that counts against the broker's limit for fetches until the response is sent.
    fetch_memory: Option<UnsentBytes>,
    /// Number of bytes after the throttle time, if its position does not follow from the API and version.
    bytes_after_throttle_field: Option<usize>,
    /// Client of a fetch.
    fetch_client: Option<FetchSender>,
    /// Time for which nothing more is read from the client, beside that of its quotas.
    muted_ms: i32,
}

/// Position of the throttle time in an encoded response.
struct ThrottlePosition {
    /// 0 is the head; the rest follows.
    chunk_index: usize,
    offset: usize,
}

impl EncodedResponse {
    /// Encodes a response for the request with this header.
    ///
    /// # Errors
    /// A field is set that the version does not support, or the response is too large for a frame.
    pub(crate) fn response(header: &RequestHeader, response: &impl Response) -> Result<Self, Disconnect> {
        let key = header.api_key;
        let version = header.api_version;
        let failed = |reason: String| Disconnect::unencodable(format!("api key {key}: {reason}"));
        let body_bytes = response.size(version).map_err(|error| failed(error.to_string()))?;
        let bytes = response_header_size(key, version) + body_bytes;
        let length = i32::try_from(bytes).map_err(|_| failed(format!("{bytes} bytes")))?;

        let mut head = BytesMut::with_capacity(bytes + 4);
        head.put_i32(length);
        encode_response_header(&mut head, key, version, header.correlation_id);
        response.encode(&mut head, version).map_err(|error| failed(error.to_string()))?;

        Ok(Self {
            head: head.freeze(),
            rest: Vec::new(),
            fetch_memory: None,
            bytes_after_throttle_field: None,
            fetch_client: None,
            muted_ms: 0,
        })
    }

    /// Like [`Self::response`], but does not copy the records of the partition that has the buffer `shared`.
    pub(super) fn response_around(
        header: &RequestHeader,
        mut response: ShareFetchResponse,
        shared: &Bytes,
    ) -> Result<Self, Disconnect> {
        let is_shared = |records: &Bytes| std::ptr::eq(&records[..], &shared[..]);
        let position = response.responses.iter().enumerate().find_map(|(index, topic)| {
            let mut partitions = topic.partitions.iter();
            Some((index, partitions.position(|partition| partition.records.as_ref().is_some_and(is_shared))?))
        });
        let Some((topic, partition)) = position else { return Self::response(header, &response) };

        // The codec does not tell where it writes a field. Null and empty records differ only in their one byte of length.
        response.responses[topic].partitions[partition].records = None;
        let with_null = Self::response(header, &response)?.head;
        response.responses[topic].partitions[partition].records = Some(Bytes::new());
        let with_empty = Self::response(header, &response)?.head;
        let field_at = with_null.iter().zip(&with_empty).position(|(null, empty)| null != empty);
        let field_at =
            field_at.ok_or_else(|| Disconnect::unencodable("ShareFetch response without records"))?;

        let mut before = BytesMut::from(&with_empty[..field_at]);
        varint::encode(shared.len() as u64 + 1, |byte| before.put_u8(byte));
        let after = with_empty.slice(field_at + 1..);

        let bytes = before.len() - 4 + shared.len() + after.len();
        let length = i32::try_from(bytes)
            .map_err(|_| Disconnect::unencodable(format!("ShareFetch response of {bytes} bytes")))?;
        before[..4].copy_from_slice(&length.to_be_bytes());
        Ok(Self::from_pieces(vec![before.freeze(), shared.clone(), after]))
    }

    /// Creates a response from encoded pieces: length, header and body.
    pub(crate) fn from_pieces(pieces: Vec<impl Into<ResponseChunk>>) -> Self {
        Self {
            head: Bytes::new(),
            rest: pieces.into_iter().map(Into::into).collect(),
            fetch_memory: None,
            bytes_after_throttle_field: None,
            fetch_client: None,
            muted_ms: 0,
        }
    }

    /// Converts the response to the version that the client sent, if that is a removed one. The throttle time has to be
    /// written before.
    ///
    /// # Errors
    /// That version cannot represent the response.
    #[cold]
    pub(crate) fn translated(self, key: i16, sent_version: i16) -> Result<Self, Disconnect> {
        let Some(translation) = Translation::of(key, sent_version) else { return Ok(self) };
        let failed = |reason: String| Disconnect::unencodable(format!("api key {key}: {reason}"));

        let muted_ms = self.muted_ms;
        let mut frame = self.into_frame()?;
        let header = frame.split_to(response_header_size(key, sent_version).min(frame.len()));
        let body = translation.response(frame).map_err(failed)?;

        let bytes = header.len() + body.len();
        let length = i32::try_from(bytes).map_err(|_| failed(format!("{bytes} bytes")))?;
        let frame = Bytes::from([&length.to_be_bytes()[..], &header, &body].concat());
        Ok(Self { muted_ms, ..Self::from_pieces(vec![frame]) })
    }

    /// Reads nothing more from the client for this time.
    pub(super) fn mute(&mut self, muted_ms: i32) {
        self.muted_ms = muted_ms;
    }

    /// Time for which nothing more is read from the client.
    pub(crate) fn muted_ms(&self) -> i32 {
        self.muted_ms
    }

    /// Number of bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.head.len() + self.rest.iter().map(ResponseChunk::len).sum::<usize>()
    }

    /// Returns the response without its length.
    ///
    /// # Errors
    /// Records cannot be read.
    pub(crate) fn into_frame(self) -> Result<Bytes, Disconnect> {
        let mut frame = BytesMut::new();
        for chunk in self.into_chunks() {
            let bytes = chunk
                .load()
                .map_err(|error| Disconnect::FailedUnanswered(format!("cannot read from store: {error}")))?;
            frame.put(bytes);
        }
        Ok(frame.freeze().slice(4..))
    }

    /// Attaches memory that the response holds until it is sent.
    pub(crate) fn with_unsent_bytes(self, fetch_memory: UnsentBytes) -> Self {
        Self { fetch_memory: Some(fetch_memory), ..self }
    }

    /// Sets the client of a fetch.
    pub(super) fn with_fetch_client(self, fetch_client: FetchSender) -> Self {
        Self { fetch_client: Some(fetch_client), ..self }
    }

    /// Client of a fetch.
    pub(crate) fn fetch_client(&self) -> Option<FetchSender> {
        self.fetch_client
    }

    /// Sets the number of bytes after the throttle time.
    pub(super) fn with_bytes_after_throttle(self, bytes: usize) -> Self {
        Self { bytes_after_throttle_field: Some(bytes), ..self }
    }

    /// Reads the throttle time in milliseconds; `None` if the response has none.
    pub(super) fn throttle_ms(&self, key: i16, version: i16) -> Option<i32> {
        let ThrottlePosition { chunk_index, offset } = self.throttle_position(key, version)?;
        let bytes = self.chunk(chunk_index)?.get(offset..offset + 4)?;
        bytes.try_into().ok().map(i32::from_be_bytes)
    }

    /// Writes the throttle time. Returns false if the response has none.
    pub(super) fn set_throttle_ms(&mut self, key: i16, version: i16, throttle_ms: i32) -> bool {
        let Some(ThrottlePosition { chunk_index, offset }) = self.throttle_position(key, version) else {
            return false;
        };
        let Some(chunk) = self.chunk_mut(chunk_index) else { return false };
        if offset + 4 > chunk.len() {
            return false;
        }

        let mut bytes = BytesMut::from(&chunk[..]);
        bytes[offset..offset + 4].copy_from_slice(&throttle_ms.to_be_bytes());
        *chunk = bytes.freeze();
        true
    }

    fn throttle_position(&self, key: i16, version: i16) -> Option<ThrottlePosition> {
        if let Some(bytes_after) = self.bytes_after_throttle_field {
            let offset = self.head.len().checked_sub(bytes_after + 4)?;
            return Some(ThrottlePosition { chunk_index: 0, offset });
        }

        // Finds the response header, which follows the four bytes of the length.
        let (chunk_index, header_offset) = if !self.head.is_empty() {
            (0, 4)
        } else if self.is_forwarded() {
            (2, 0)
        } else {
            (1, 4)
        };
        let frame = self.chunk(chunk_index)?.get(header_offset..)?;
        Some(ThrottlePosition { chunk_index, offset: header_offset + throttle_at(key, version, frame)? })
    }

    /// True for a response from another node, whose length is a separate chunk.
    fn is_forwarded(&self) -> bool {
        self.rest.first().is_some_and(|length| length.len() == 4)
    }

    /// Returns a chunk if it is in memory.
    fn chunk(&self, index: usize) -> Option<&Bytes> {
        if index == 0 { Some(&self.head) } else { self.rest.get(index - 1).and_then(ResponseChunk::memory) }
    }

    fn chunk_mut(&mut self, index: usize) -> Option<&mut Bytes> {
        if index == 0 {
            Some(&mut self.head)
        } else {
            self.rest.get_mut(index - 1).and_then(ResponseChunk::memory_mut)
        }
    }

    /// True if the response holds large batches.
    pub(crate) fn has_leases(&self) -> bool {
        self.fetch_memory.as_ref().is_some_and(|fetch_memory| !fetch_memory.leases.is_empty())
    }

    /// Takes the memory that has to be held until the response is sent.
    pub(crate) fn take_fetch_memory(&mut self) -> Option<UnsentBytes> {
        self.fetch_memory.take()
    }

    /// Returns the chunks in order.
    pub(crate) fn into_chunks(self) -> impl Iterator<Item = ResponseChunk> {
        std::iter::once(self.head.into()).chain(self.rest)
    }
}

/// Position of the throttle time in a response after its length; `None` if there is none. The position in a Produce
/// response depends on its content, so its handler provides it.
fn throttle_at(key: i16, version: i16, frame: &[u8]) -> Option<usize> {
    let first_version = match key {
        FETCH | 10 | 12..=16 | API_VERSIONS | 20 => 1,
        2 | 11 | 19 | 23 => 2,
        3 | 8 | 9 => 3,
        // In delegation token APIs it is the last field, followed by tags since version 2.
        38..=41 => return frame.len().checked_sub(4 + usize::from(version >= 2)),
        21 | 22 | 24..=26 | 28..=35 | 37 | 42..=51 | 56..=57 | 59..=82 | 88..=94 => 0,
        _ => return None,
    };

    let body_offset = response_header_size(key, version);
    let offset_in_body = match key {
        API_VERSIONS => after_api_versions(version, frame.get(body_offset..)?)?,
        // After the error code.
        47 => 2,
        _ => 0,
    };
    (version >= first_version).then_some(body_offset + offset_in_body)
}

/// Returns the size of the error code and the list of APIs at the start of an ApiVersions response.
fn after_api_versions(version: i16, mut body: &[u8]) -> Option<usize> {
    if version >= 3 {
        let length = body.len();
        body = body.get(2..)?;

        // A varint with the number of APIs plus one. Each has three `i16` and empty tags.
        let count = varint::decode::<u32>(|| body.split_off_first().copied()).ok()? as usize;
        return Some(length - body.len() + count.saturating_sub(1) * 7);
    }

    let count = body.get(2..6)?.try_into().ok().map(i32::from_be_bytes)?;
    Some(6 + usize::try_from(count).ok()? * 6)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{advertised, throttled_default};
    use kafka_protocol::messages::share_fetch_response::{PartitionData, ShareFetchableTopicResponse};

    #[test]
    fn a_shared_buffer_is_not_copied() {
        let shared = Bytes::from(vec![7; 1_000]);
        let partition = |records| PartitionData::default().with_records(Some(records));
        let partitions =
            vec![partition(shared.slice(..10)), partition(shared.clone()), partition(Bytes::new())];
        let topic = ShareFetchableTopicResponse::default().with_partitions(partitions);
        let response = ShareFetchResponse::default().with_responses(vec![topic]);
        let header = RequestHeader { api_key: 78, api_version: 2, correlation_id: 9, client_id: None };

        let mut split =
            EncodedResponse::response_around(&header, response.clone(), &shared).expect("it is valid");
        let mut whole = EncodedResponse::response(&header, &response).expect("it is valid");
        assert_eq!(split.chunk(2).map(|chunk| chunk.as_ptr()), Some(shared.as_ptr()));
        assert!(split.set_throttle_ms(78, 2, 5) && whole.set_throttle_ms(78, 2, 5));
        assert_eq!(split.into_frame(), whole.into_frame());
    }

    #[test]
    fn finds_the_throttle_time_in_all_responses() {
        for api in advertised() {
            for version in api.served_from..=api.max {
                let (has_field, text) = throttled_default(api.key, version, 123_456);
                let is_written = text.contains("throttle_time_ms: 123456");
                assert_eq!(is_written, has_field, "{} {version}: {text}", api.name);
                let has_text = text.contains("throttle_time_ms");
                assert!(version < api.max || has_field == has_text, "{} {version}: {text}", api.name);
            }
        }
    }
}
