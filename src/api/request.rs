//! Requests before decoding, and responses after encoding.

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::future::BoxFuture;

use super::chunk::Chunk;
use super::context::{Context, Disconnect};
use super::fetch_bounds::UnsentBytes;
use super::handlers::{alter_configs, api_versions, incremental_alter_configs};
use super::throttle::throttle_at;
use super::{ApiEntry, dispatch, entry, faults, forward, login};
use klamm_base::metrics::Fetcher;
use klamm_config::listener::ListenerKind;
use klamm_protocol::guard;
use klamm_protocol::header::{RequestHeader, encode_response_header, response_header_size};
use klamm_protocol::messages::Response;

/// Future of a response: `None` if the client expects none (Produce with acks=0).
pub(crate) type Running = BoxFuture<'static, Result<Option<Encoded>, Disconnect>>;

/// Request with a decoded header and a supported version.
pub(crate) struct Request {
    pub(crate) header: RequestHeader,
    pub(crate) api: &'static ApiEntry,
    /// Size of header and body.
    pub(crate) frame_bytes: usize,
    body: Bytes,
}

impl Request {
    /// Decodes the header of a frame from a listener of this kind.
    ///
    /// # Errors
    /// The frame is too short, or the API or version is not supported. As in Kafka, this closes the connection.
    pub(crate) fn parse(mut frame: Bytes, listener: ListenerKind) -> Result<Self, Disconnect> {
        let frame_bytes = frame.len();
        let header =
            RequestHeader::decode(&mut frame).map_err(|error| Disconnect::Malformed(error.to_string()))?;
        let (key, version) = (header.api_key, header.api_version);
        let Some(api) = entry(key).filter(|api| listener.serves(api.listeners)) else {
            return Err(Disconnect::Malformed(format!("unsupported api key {key}")));
        };
        // Only ApiVersions responds to unknown versions, so that a newer client learns the supported ones.
        if !api.serves(version) && key != api_versions::KEY {
            return Err(Disconnect::Malformed(format!("unsupported version {version} of {}", api.name)));
        }
        Ok(Self { header, api, frame_bytes, body: frame })
    }

    /// True for the requests of a SASL login, which an expired session can still send.
    pub(crate) fn is_login(&self) -> bool {
        [login::HANDSHAKE, login::AUTHENTICATE].contains(&self.header.api_key)
    }

    /// Header and encoded body.
    pub(super) fn into_parts(self) -> (RequestHeader, Bytes) {
        (self.header, self.body)
    }

    /// Encoded body.
    pub(super) fn body(&self) -> Bytes {
        self.body.clone()
    }

    /// Size of the request after its header.
    pub(crate) fn body_bytes(&self) -> usize {
        self.body.len()
    }

    /// Creates a request from a decoded header.
    ///
    /// # Errors
    /// The API or version is not supported.
    pub(crate) fn of(header: RequestHeader, body: Bytes) -> Result<Self, Disconnect> {
        let (key, version) = (header.api_key, header.api_version);
        match entry(key).filter(|api| api.serves(version)) {
            Some(api) => Ok(Self { header, api, frame_bytes: body.len(), body }),
            None => Err(Disconnect::Malformed(format!("unsupported api key {key} version {version}"))),
        }
    }

    /// Starts the request, with what the rules of a test do to it.
    ///
    /// # Errors
    /// The body is invalid.
    pub(crate) fn start(self, context: Context) -> Result<Running, Disconnect> {
        match context.broker.faults.clone() {
            Some(faults) => faults::start(self, context, faults),
            None => self.serve(context),
        }
    }

    /// Decodes the request and starts it. The ordered stage of a pipelined request is complete when this returns.
    ///
    /// # Errors
    /// The body is invalid.
    pub(super) fn serve(self, context: Context) -> Result<Running, Disconnect> {
        let (key, version) = (self.header.api_key, self.header.api_version);
        if !self.api.serves(version) {
            return api_versions::refuse(&self.header);
        }
        guard::check(key, version, &self.body).map_err(|error| Disconnect::Malformed(error.to_string()))?;
        if self.api.forwarded && forward::is_needed(&context) {
            let is_own = match key {
                alter_configs::KEY => alter_configs::is_for_this_broker(version, &self.body),
                incremental_alter_configs::KEY => {
                    incremental_alter_configs::is_for_this_broker(version, &self.body)
                }
                _ => false,
            };
            if !is_own {
                return Ok(forward::start(context, self.header, self.body));
            }
        }
        dispatch(context, self.api, self.header, self.body)
    }
}

/// Encoded response with its length.
#[derive(Debug)]
pub(crate) struct Encoded {
    head: Bytes,
    rest: Vec<Chunk>,
    held: Option<UnsentBytes>,
    /// Number of bytes after the throttle time, if its position does not follow from the API and version.
    bytes_after_throttle: Option<usize>,
    /// Client of a fetch.
    fetcher: Option<Fetcher>,
    /// Time for which nothing more is read from the client, beside that of its quotas.
    muted_ms: i32,
}

impl Encoded {
    /// Encodes a response for the request with this header.
    ///
    /// # Errors
    /// A field is set that the version does not support, or the response is too large for a frame.
    pub(crate) fn response(header: &RequestHeader, response: &impl Response) -> Result<Self, Disconnect> {
        let (key, version) = (header.api_key, header.api_version);
        let failed = |reason: String| Disconnect::Unencodable(format!("api key {key}: {reason}"));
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
            held: None,
            bytes_after_throttle: None,
            fetcher: None,
            muted_ms: 0,
        })
    }

    /// Creates a response from encoded pieces: length, header and body.
    pub(crate) fn from_pieces(pieces: Vec<impl Into<Chunk>>) -> Self {
        Self {
            head: Bytes::new(),
            rest: pieces.into_iter().map(Into::into).collect(),
            held: None,
            bytes_after_throttle: None,
            fetcher: None,
            muted_ms: 0,
        }
    }

    /// Reads nothing more from the client for this time.
    pub(super) fn mute(&mut self, muted_ms: i32) {
        self.muted_ms = muted_ms;
    }

    /// Time for which nothing more is read from the client.
    pub(crate) fn muted_ms(&self) -> i32 {
        self.muted_ms
    }

    /// Copy of the response without its length, unless it is large.
    pub(super) fn frame_if_small(&self) -> Option<Bytes> {
        const BYTES_MAX: usize = 1 << 20;
        if self.bytes() > BYTES_MAX {
            return None;
        }
        let mut frame = BytesMut::from(&self.head[..]);
        for chunk in &self.rest {
            frame.put(chunk.clone().load().ok()?);
        }
        (frame.len() > 4).then(|| frame.freeze().slice(4..))
    }

    /// Number of bytes.
    pub(super) fn bytes(&self) -> usize {
        self.head.len() + self.rest.iter().map(Chunk::len).sum::<usize>()
    }

    /// Returns the response without its length.
    ///
    /// # Errors
    /// Records cannot be read.
    pub(crate) fn into_frame(self) -> Result<Bytes, Disconnect> {
        let mut frame = BytesMut::new();
        for chunk in self.into_chunks() {
            let unread = |error| Disconnect::FailedUnanswered(format!("cannot read from store: {error}"));
            frame.put(chunk.load().map_err(unread)?);
        }
        Ok(frame.freeze().slice(4..))
    }

    /// Attaches memory that the response holds until it is sent.
    pub(crate) fn holding(self, held: UnsentBytes) -> Self {
        Self { held: Some(held), ..self }
    }

    /// Sets the client of a fetch.
    pub(super) fn answering(self, fetcher: Fetcher) -> Self {
        Self { fetcher: Some(fetcher), ..self }
    }

    /// Client of a fetch.
    pub(crate) fn fetcher(&self) -> Option<Fetcher> {
        self.fetcher
    }

    /// Sets the number of bytes after the throttle time.
    pub(super) fn with_bytes_after_throttle(self, bytes: usize) -> Self {
        Self { bytes_after_throttle: Some(bytes), ..self }
    }

    /// Reads the throttle time in milliseconds; `None` if the response has none.
    pub(super) fn throttle_ms(&self, key: i16, version: i16) -> Option<i32> {
        let (position, at) = self.throttle_position(key, version)?;
        let bytes = self.chunk(position)?.get(at..at + 4)?;
        bytes.try_into().ok().map(i32::from_be_bytes)
    }

    /// Writes the throttle time. Returns false if the response has none.
    pub(super) fn set_throttle_ms(&mut self, key: i16, version: i16, throttle_ms: i32) -> bool {
        let Some((position, at)) = self.throttle_position(key, version) else { return false };
        let chunk = if position == 0 {
            Some(&mut self.head)
        } else {
            self.rest.get_mut(position - 1).and_then(Chunk::memory_mut)
        };
        let Some(chunk) = chunk.filter(|chunk| at + 4 <= chunk.len()) else { return false };
        let mut bytes = BytesMut::from(&chunk[..]);
        bytes[at..at + 4].copy_from_slice(&throttle_ms.to_be_bytes());
        *chunk = bytes.freeze();
        true
    }

    /// Returns the chunk with the throttle time, and its position there.
    fn throttle_position(&self, key: i16, version: i16) -> Option<(usize, usize)> {
        if let Some(behind) = self.bytes_after_throttle {
            return Some((0, self.head.len().checked_sub(behind + 4)?));
        }
        // In a response from another node, the length is a separate chunk.
        let position = usize::from(self.head.is_empty()) * (1 + usize::from(self.is_forwarded()));
        let length = if position == 2 { 0 } else { 4 };
        let at = throttle_at(key, version, self.chunk(position)?.get(length..)?)?;
        Some((position, at + length))
    }

    fn is_forwarded(&self) -> bool {
        self.rest.first().is_some_and(|length| length.len() == 4)
    }

    fn chunk(&self, position: usize) -> Option<&Bytes> {
        if position == 0 { Some(&self.head) } else { self.rest.get(position - 1).and_then(Chunk::memory) }
    }

    /// Takes the memory that has to be held until the response is sent.
    pub(crate) fn take_held(&mut self) -> Option<UnsentBytes> {
        self.held.take()
    }

    /// Returns the chunks in order.
    pub(crate) fn into_chunks(self) -> impl Iterator<Item = Chunk> {
        std::iter::once(self.head.into()).chain(self.rest)
    }
}
