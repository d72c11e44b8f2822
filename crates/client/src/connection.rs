//! Connection to another node. Responses arrive in the order of the requests.

use std::collections::VecDeque;
use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

use super::peer::{PeerOptions, Traffic};
use super::security::{PeerStream, invalid, invalid_length, tls_failure};
use super::versions::{self, Reply, Versions};
use super::{Address, ClientError, is_denial};
use klamm_base::clock::MonotonicMs;
use klamm_protocol::header::{API_VERSIONS, decode_response_header, encode_request_header};
use klamm_protocol::messages::{ApiVersionsRequest, Body as _};

/// Minimum free space of the read buffer, and the space that is added when there is less.
const READ_BYTES_MIN: usize = 1024;
const READ_BYTES: usize = 8 * 1024;
/// Maximum space reserved for a response before its bytes arrive. A follower's response fits, as growing means copying.
const RESERVE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// No further requests are taken while more than this waits to be written.
const UNWRITTEN_BYTES_MAX: usize = 1024 * 1024;

/// Appends the body of a request, encoded in the given version.
pub(crate) type EncodeBody = Box<dyn FnOnce(&mut BytesMut, i16) -> Result<(), String> + Send>;

/// Request with its deadline and the channel for its response.
pub struct PeerCall {
    pub api_key: i16,
    pub versions: RangeInclusive<i16>,
    /// Deadline on the monotonic clock.
    pub deadline_ms: MonotonicMs,
    pub encode: EncodeBody,
    /// Receives the version and the body of the response.
    pub responder: oneshot::Sender<Result<(i16, Bytes), ClientError>>,
}

/// Request that was sent and has no response yet.
struct InFlightCall {
    api_key: i16,
    version: i16,
    correlation_id: i32,
    deadline_ms: MonotonicMs,
    responder: oneshot::Sender<Result<(i16, Bytes), ClientError>>,
}

/// True if the operating system of the other machine refuses the connection, that is, no process listens there. A
/// missing response does not prove that.
pub async fn is_refused(address: &Address, options: &PeerOptions) -> bool {
    dial(address, options).await.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

/// Opens a connection with its security. Also returns the time after which another one has to replace it.
pub(crate) async fn connect(
    address: &Address,
    options: &PeerOptions,
) -> io::Result<(PeerStream, Option<i64>)> {
    // The identity provider has timeouts of its own.
    options.security.token(&options.clock).await?;
    let stream = dial(address, options).await?;
    let deadline_ms = options.clock.monotonic_ms() + options.connect_timeout_ms;
    tokio::select! {
        secured = options.security.secure(stream, address, options) => secured,
        () = options.clock.sleep_until(deadline_ms) => {
            Err(io::Error::new(io::ErrorKind::TimedOut, "handshake or authentication timed out"))
        }
    }
}

/// Opens a socket.
async fn dial(address: &Address, options: &PeerOptions) -> io::Result<TcpStream> {
    let deadline_ms = options.clock.monotonic_ms() + options.connect_timeout_ms;
    let stream = tokio::select! {
        stream = TcpStream::connect((&*address.host, address.port)) => stream?,
        () = options.clock.sleep_until(deadline_ms) => {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "connection timed out"));
        }
    };
    stream.set_nodelay(true)?;
    let socket = socket2::SockRef::from(&stream);
    socket.set_keepalive(true)?;
    if let Some(bytes) = options.receive_buffer_bytes {
        socket.set_recv_buffer_size(bytes)?;
    }
    if let Some(bytes) = options.send_buffer_bytes {
        socket.set_send_buffer_size(bytes)?;
    }
    Ok(stream)
}

/// Open connection.
pub(crate) struct PeerConnection<'a, S> {
    reader: ReadHalf<S>,
    writer: WriteHalf<S>,
    address: &'a Address,
    options: &'a PeerOptions,
    /// API versions of the other node; `None` if they were not requested.
    served: Option<Versions>,
    correlation_id: i32,
    in_flight: VecDeque<InFlightCall>,
    unread: BytesMut,
    unwritten: BytesMut,
    /// True if written bytes have to be flushed.
    unflushed: bool,
    /// Time on the monotonic clock after which no further request is sent.
    replaced_ms: MonotonicMs,
}

/// Event on a connection.
enum ConnectionEvent {
    Call(Option<PeerCall>),
    Read(io::Result<usize>),
    Written(io::Result<usize>),
    Flushed(io::Result<()>),
    TimedOut,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> PeerConnection<'a, S> {
    pub fn new(stream: S, address: &'a Address, options: &'a PeerOptions) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        Self {
            reader,
            writer,
            address,
            options,
            served: None,
            correlation_id: 0,
            in_flight: VecDeque::new(),
            unread: BytesMut::new(),
            unwritten: BytesMut::new(),
            unflushed: false,
            replaced_ms: MonotonicMs::MAX,
        }
    }

    /// Sets the time after which another connection has to replace this one; `None` for no end.
    pub(crate) fn replace_after(&mut self, time_ms: Option<i64>) {
        let now_ms = self.options.clock.monotonic_ms();
        self.replaced_ms = time_ms.map_or(MonotonicMs::MAX, |time_ms| now_ms + time_ms);
    }

    /// Requests the API versions of the other node.
    pub(crate) async fn negotiate(&mut self) -> Result<(), ClientError> {
        let mut version = *ApiVersionsRequest::VERSIONS.end();
        let deadline_ms = self.options.clock.monotonic_ms() + self.options.connect_timeout_ms;
        loop {
            let (sender, mut receiver) = oneshot::channel();
            self.send(PeerCall {
                api_key: API_VERSIONS,
                versions: version..=version,
                deadline_ms,
                encode: Box::new(|body, version| {
                    versions::versions_request().encode(body, version).map_err(|error| error.to_string())
                }),
                responder: sender,
            });

            let body = loop {
                if let Ok(response) = receiver.try_recv() {
                    break response?.1;
                }
                self.handle_next_event(None).await.map_err(|error| {
                    if is_denial(&error) {
                        ClientError::unreachable(self.address, &error)
                    } else {
                        self.disconnected(&error.to_string())
                    }
                })?;
            };

            match versions::read(body, version).map_err(ClientError::Malformed)? {
                Reply::Older(older) => version = older,
                Reply::Versions(served) => {
                    self.served = Some(served);
                    return Ok(());
                }
            }
        }
    }

    /// Sends `first` and the requests from `calls` until the connection or the channel is closed. Then all
    /// requests in flight fail.
    pub async fn run(mut self, first: PeerCall, calls: &mut mpsc::Receiver<PeerCall>) {
        self.send(first);
        let reason = loop {
            if self.is_replaced() && self.in_flight.is_empty() {
                break "session ends".to_owned();
            }
            match self.handle_next_event(Some(&mut *calls)).await {
                Ok(true) => {}
                Ok(false) => break "no more requests".to_owned(),
                Err(error) => break error.to_string(),
            }
        };
        let error = self.disconnected(&reason);
        for call in self.in_flight {
            let _ = call.responder.send(Err(error.clone()));
        }
    }

    fn is_replaced(&self) -> bool {
        self.options.clock.monotonic_ms() >= self.replaced_ms
    }

    pub fn disconnected(&self, reason: &str) -> ClientError {
        ClientError::Disconnected { address: self.address.clone(), reason: reason.to_owned() }
    }

    /// Waits for one event. Returns `false` when the channel is closed, and an error when the connection has to be
    /// closed.
    async fn handle_next_event(&mut self, calls: Option<&mut mpsc::Receiver<PeerCall>>) -> io::Result<bool> {
        let deadline_ms = self.in_flight.iter().map(|call| call.deadline_ms).min();
        let takes_calls = self.unwritten.len() < UNWRITTEN_BYTES_MAX && !self.is_replaced();
        if self.unread.capacity() - self.unread.len() < READ_BYTES_MIN {
            self.unread.reserve(READ_BYTES);
        }

        let event = tokio::select! {
            read = self.reader.read_buf(&mut self.unread) => ConnectionEvent::Read(read),
            event = written(&mut self.writer, &mut self.unwritten), if self.unflushed => event,
            call = next(calls), if takes_calls => ConnectionEvent::Call(call),
            () = expired(&self.options.clock, deadline_ms) => ConnectionEvent::TimedOut,
        };

        match event {
            ConnectionEvent::Call(Some(call)) => self.send(call),
            ConnectionEvent::Call(None) => return Ok(false),
            ConnectionEvent::Written(written) => {
                let bytes = written?;
                self.count(|traffic| &traffic.bytes_out, bytes);
            }
            ConnectionEvent::Flushed(flushed) => {
                flushed?;
                self.unflushed = false;
            }
            ConnectionEvent::Read(read) => match read.map_err(tls_failure)? {
                0 => return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "by the other node")),
                bytes => {
                    self.count(|traffic| &traffic.bytes_in, bytes);
                    self.dispatch_responses()?;
                }
            },
            ConnectionEvent::TimedOut => {
                self.drop_expired();
                return Err(io::Error::new(io::ErrorKind::TimedOut, "request timed out"));
            }
        }
        Ok(true)
    }

    fn count(&self, of: fn(&Traffic) -> &AtomicU64, number: usize) {
        if let Some(traffic) = &self.options.traffic {
            of(traffic).fetch_add(u64::try_from(number).unwrap_or(0), Ordering::Relaxed);
        }
    }

    /// Encodes a request into the write buffer.
    fn send(&mut self, call: PeerCall) {
        let PeerCall { api_key, versions, deadline_ms, encode, responder } = call;
        if responder.is_closed() {
            return;
        }

        let version = match &self.served {
            Some(served) => served.highest(api_key, &versions),
            None => Some(*versions.end()),
        };
        let Some(version) = version else {
            let address = self.address.clone();
            let _ = responder.send(Err(ClientError::Unsupported { address, api_key }));
            return;
        };

        let correlation_id = self.correlation_id;
        self.correlation_id = self.correlation_id.wrapping_add(1) & i32::MAX;
        let start = self.unwritten.len();
        match self.frame(api_key, version, correlation_id, encode) {
            Ok(()) => {
                self.count(|traffic| &traffic.requests, 1);
                self.unflushed = true;
                self.in_flight.push_back(InFlightCall {
                    api_key,
                    version,
                    correlation_id,
                    deadline_ms,
                    responder,
                });
            }
            Err(reason) => {
                self.unwritten.truncate(start);
                let _ = responder.send(Err(ClientError::Unencodable(reason)));
            }
        }
    }

    fn frame(
        &mut self,
        key: i16,
        version: i16,
        correlation_id: i32,
        encode: EncodeBody,
    ) -> Result<(), String> {
        let start = self.unwritten.len();
        self.unwritten.extend_from_slice(&[0; 4]);
        encode_request_header(&mut self.unwritten, key, version, correlation_id, &self.options.client_id);
        encode(&mut self.unwritten, version)?;
        let bytes = self.unwritten.len() - start - 4;
        let length = i32::try_from(bytes).map_err(|_| format!("request of {bytes} bytes is too large"))?;
        self.unwritten[start..start + 4].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    /// Passes each complete response to its caller.
    fn dispatch_responses(&mut self) -> io::Result<()> {
        while let Some(mut frame) = self.next_frame()? {
            let Some(call) = self.in_flight.pop_front() else {
                return Err(invalid("response without a request"));
            };
            self.count(|traffic| &traffic.responses, 1);
            let correlation_id = decode_response_header(&mut frame, call.api_key, call.version);
            match correlation_id {
                Ok(id) if id == call.correlation_id => {
                    let _ = call.responder.send(Ok((call.version, frame)));
                }
                Ok(id) => {
                    let reason =
                        format!("response with correlation id {id}, expected {}", call.correlation_id);
                    let _ = call.responder.send(Err(self.disconnected(&reason)));
                    return Err(invalid(reason));
                }
                Err(error) => {
                    let reason = format!("cannot read response header: {error}");
                    let _ = call.responder.send(Err(ClientError::Malformed(reason.clone())));
                    return Err(invalid(reason));
                }
            }
        }
        Ok(())
    }

    fn next_frame(&mut self) -> io::Result<Option<Bytes>> {
        let Some(length) = self.unread.first_chunk() else { return Ok(None) };
        let length = i32::from_be_bytes(*length);
        let max = self.options.frame_bytes_max;
        let Some(bytes) = usize::try_from(length).ok().filter(|bytes| (4..=max).contains(bytes)) else {
            return Err(invalid_length(length, max));
        };
        if self.unread.len() < bytes + 4 {
            let missing = bytes + 4 - self.unread.len();
            // The buffer grows with the received bytes, not with the announced length.
            self.unread.reserve(missing.min(self.unread.len().max(RESERVE_BYTES_MAX)));
            return Ok(None);
        }
        self.unread.advance(4);
        Ok(Some(self.unread.split_to(bytes).freeze()))
    }

    /// Drops the requests whose deadline has passed. Their callers have their own timeouts.
    fn drop_expired(&mut self) {
        let now_ms = self.options.clock.monotonic_ms();
        self.in_flight.retain(|call| call.deadline_ms > now_ms);
    }
}

/// Writes what waits, and flushes when nothing does.
async fn written(writer: &mut (impl AsyncWrite + Unpin), unwritten: &mut BytesMut) -> ConnectionEvent {
    if unwritten.is_empty() {
        ConnectionEvent::Flushed(writer.flush().await)
    } else {
        ConnectionEvent::Written(writer.write_buf(unwritten).await)
    }
}

async fn next(calls: Option<&mut mpsc::Receiver<PeerCall>>) -> Option<PeerCall> {
    match calls {
        Some(calls) => calls.recv().await,
        None => std::future::pending().await,
    }
}

async fn expired(clock: &klamm_base::clock::Clock, at_ms: Option<MonotonicMs>) {
    match at_ms {
        Some(at_ms) => clock.sleep_until(at_ms).await,
        None => std::future::pending().await,
    }
}
