//! Blocking Kafka connection. Several requests can be in flight.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _, Request, StrBytes};

/// Response timeout. Generous, as other tests run at the same time.
const PATIENCE: Duration = Duration::from_secs(120);

/// Socket, with or without TLS.
pub trait Transport: Read + Write + Debug + Send + Sync {}

impl<T: Read + Write + Debug + Send + Sync> Transport for T {}

/// Makes a connection of a socket, with TLS or a login if the broker needs them.
pub type Handshake = fn(TcpStream) -> io::Result<Connection>;

pub const PLAINTEXT: Handshake = |socket| Ok(Connection::over(socket));

/// # Panics
/// Unless real clients send a request again after this error.
pub fn assert_retriable(request: &str, code: i16) {
    let error = ResponseError::try_from_code(code);
    assert!(
        error.is_some_and(|error| error.is_retriable()),
        "{request} got the fatal error {code}, {error:?}"
    );
}

/// Connection to a broker. Responses arrive in the order of the requests.
#[derive(Debug)]
pub struct Connection {
    stream: Box<dyn Transport>,
    next: i32,
    awaited: VecDeque<i32>,
}

impl Connection {
    /// Connects to `HOST:PORT`.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn open(bootstrap: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(bootstrap)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Self::over(stream))
    }

    /// Connects with a timeout, and sets the response timeout.
    ///
    /// # Errors
    /// If the connection fails or times out.
    pub fn open_within(address: &str, connect: Duration, answer: Duration) -> io::Result<Self> {
        Self::open_with(address, connect, answer, PLAINTEXT)
    }

    pub(crate) fn open_with(
        address: &str,
        connect: Duration,
        answer: Duration,
        handshake: Handshake,
    ) -> io::Result<Self> {
        let address = address.to_socket_addrs()?.next().ok_or_else(|| io::Error::other("no address"))?;
        let stream = TcpStream::connect_timeout(&address, connect)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(answer))?;
        stream.set_write_timeout(Some(answer))?;
        handshake(stream)
    }

    /// Uses an open socket.
    pub fn over(stream: impl Transport + 'static) -> Self {
        Self { stream: Box::new(stream), next: 0, awaited: VecDeque::new() }
    }

    /// Sends a request without waiting for its response.
    ///
    /// # Errors
    /// If the connection is closed, or a field is set that this version does not have.
    pub fn send<R: Request>(&mut self, version: i16, request: &R) -> io::Result<()> {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.next)
            .with_client_id(Some(StrBytes::from_static_str("integration")));
        let mut frame = BytesMut::new();
        frame.put_i32(0);
        header.encode(&mut frame, R::header_version(version)).map_err(io::Error::other)?;
        request.encode(&mut frame, version).map_err(io::Error::other)?;
        let length = i32::try_from(frame.len() - 4).map_err(io::Error::other)?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        self.stream.write_all(&frame)?;
        self.awaited.push_back(self.next);
        self.next = self.next.wrapping_add(1);
        Ok(())
    }

    /// Receives the response to the oldest request in flight.
    ///
    /// # Errors
    /// If the connection is closed, or the response cannot be decoded.
    pub fn receive<R: Request>(&mut self, version: i16) -> io::Result<R::Response> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let length = usize::try_from(i32::from_be_bytes(length)).map_err(io::Error::other)?;
        let mut frame = vec![0; length];
        self.stream.read_exact(&mut frame)?;
        let mut frame = Bytes::from(frame);
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version))
            .map_err(io::Error::other)?;
        if self.awaited.pop_front() != Some(header.correlation_id) {
            return Err(io::Error::other("an answer out of order"));
        }
        let response = R::Response::decode(&mut frame, version).map_err(io::Error::other)?;
        if frame.has_remaining() {
            return Err(io::Error::other("bytes behind an answer"));
        }
        Ok(response)
    }

    /// Sends a request and waits for its response. No other request may be in flight.
    ///
    /// # Errors
    /// As those of [`Self::send`] and [`Self::receive`].
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> io::Result<R::Response> {
        self.send(version, request)?;
        self.receive::<R>(version)
    }
}
