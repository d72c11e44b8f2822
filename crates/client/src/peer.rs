//! Connection handle of one other node.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use rand::RngExt as _;
use tokio::sync::{mpsc, oneshot};

use super::connection::{EncodeBody, PeerCall, PeerConnection};
use super::security::PeerSecurity;
use super::transport::{Link, Tcp, Transport};
use super::{Address, ClientError};
use klamm_base::clock::{Backoff, Clock, MonotonicMs};
use klamm_protocol::messages::{Body as _, Request};

/// Number of requests that wait for a connection before further callers have to wait.
const QUEUED_CALLS_MAX: usize = 64;
/// Random variation of the reconnect backoff, so that many nodes do not reconnect at once.
const BACKOFF_JITTER: f64 = 0.2;

/// Connection options.
#[derive(Clone, Debug)]
pub struct PeerOptions {
    /// Client id that this node sends.
    pub client_id: Arc<str>,
    /// Clock for all timeouts.
    pub clock: Clock,
    /// Buffer sizes of the socket; `None` for the defaults of the operating system.
    pub send_buffer_bytes: Option<usize>,
    pub receive_buffer_bytes: Option<usize>,
    /// Timeout for opening a connection.
    pub connect_timeout_ms: i64,
    /// Pause after a connection has failed. It doubles each time, up to the maximum.
    pub reconnect_backoff_ms: i64,
    pub reconnect_backoff_max_ms: i64,
    /// Maximum size of a response.
    pub frame_bytes_max: usize,
    /// True to request the API versions of the other node first. Otherwise the caller knows which versions to use.
    pub negotiate: bool,
    /// TLS and the login of the connection.
    pub security: Arc<PeerSecurity>,
    /// Counters of the connection's traffic.
    pub traffic: Option<Arc<Traffic>>,
}

/// Traffic of connections since the start.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Requests sent.
    pub requests: AtomicU64,
    /// Responses received.
    pub responses: AtomicU64,
    /// Bytes sent.
    pub bytes_out: AtomicU64,
    /// Bytes received.
    pub bytes_in: AtomicU64,
}

impl PeerOptions {
    /// Creates options with Kafka's defaults for connections between nodes.
    pub fn new(client_id: &str, clock: Clock) -> Self {
        Self {
            client_id: client_id.into(),
            clock,
            send_buffer_bytes: None,
            receive_buffer_bytes: None,
            connect_timeout_ms: 10_000,
            reconnect_backoff_ms: 50,
            reconnect_backoff_max_ms: 1_000,
            frame_bytes_max: 256 << 20,
            negotiate: true,
            security: Arc::default(),
            traffic: None,
        }
    }

    /// Sets the security of the connection.
    #[must_use]
    pub fn with_security(self, security: &Arc<PeerSecurity>) -> Self {
        Self { security: Arc::clone(security), ..self }
    }

    /// Disables the version request: replica fetchers use the versions that belong to the `metadata.version`.
    #[must_use]
    pub fn fixed_versions(self) -> Self {
        Self { negotiate: false, ..self }
    }
}

/// Response with its version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionedResponse<R: Request> {
    pub response: R::Response,
    pub version: i16,
}

/// Other node, called over one connection. The first request opens it, and the next one reopens it after a failure.
/// It is closed when the last handle is dropped.
#[derive(Debug)]
pub struct Peer {
    address: Address,
    clock: Clock,
    calls: mpsc::Sender<PeerCall>,
}

impl Peer {
    /// Has to be called within a tokio runtime. Connects at the first [`Peer::call`].
    pub fn new(address: Address, options: PeerOptions) -> Arc<Self> {
        Self::over(Arc::new(Tcp), address, options)
    }

    /// Like [`Peer::new`], with the connections of this transport.
    pub fn over(transport: Arc<dyn Transport>, address: Address, options: PeerOptions) -> Arc<Self> {
        let (calls, receiver) = mpsc::channel(QUEUED_CALLS_MAX);
        let clock = options.clock.clone();
        tokio::spawn(run(transport, address.clone(), options, receiver));
        Arc::new(Self { address, clock, calls })
    }

    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Sends a request and waits for its response. `versions` are those that the caller supports. The highest one
    /// that the other node supports too is used, or simply the highest one if versions are fixed. Calls are sent in
    /// the order in which they are first polled. Safe to cancel, but the request may have been carried out.
    ///
    /// # Errors
    /// No connection, no response in time, or an invalid response. Nothing is sent twice.
    pub async fn call<R>(
        &self,
        request: R,
        versions: RangeInclusive<i16>,
        timeout_ms: i64,
    ) -> Result<VersionedResponse<R>, ClientError>
    where
        R: Request + Send + 'static,
    {
        let encode: EncodeBody =
            Box::new(move |body, version| request.encode(body, version).map_err(|error| error.to_string()));
        let (version, mut body) = self.exchange(R::KEY, versions, encode, timeout_ms).await?;
        let response = R::Response::decode(&mut body, version)
            .map_err(|error| ClientError::Malformed(error.to_string()))?;
        Ok(VersionedResponse { response, version })
    }

    /// Does the part of a call that is the same for all requests, and returns the version and the body of the response.
    fn exchange(
        &self,
        api_key: i16,
        versions: RangeInclusive<i16>,
        encode: EncodeBody,
        timeout_ms: i64,
    ) -> BoxFuture<'_, Result<(i16, Bytes), ClientError>> {
        Box::pin(async move {
            let deadline_ms = self.clock.monotonic_ms() + timeout_ms;
            let (responder, response) = oneshot::channel();
            let call = PeerCall { api_key, versions, deadline_ms, encode, responder };
            let exchange = async {
                // The task ends when all senders are dropped.
                let closed = || ClientError::TimedOut(timeout_ms);
                self.calls.send(call).await.map_err(|_| closed())?;
                response.await.unwrap_or_else(|_| Err(closed()))
            };
            tokio::select! {
                result = exchange => result,
                () = self.clock.sleep_until(deadline_ms) => Err(ClientError::TimedOut(timeout_ms)),
            }
        })
    }
}

/// Opens a connection whenever there are calls.
async fn run(
    transport: Arc<dyn Transport>,
    address: Address,
    options: PeerOptions,
    mut calls: mpsc::Receiver<PeerCall>,
) {
    let limit_ms = options.reconnect_backoff_max_ms.max(options.reconnect_backoff_ms);
    let mut backoff = Backoff::from_ms(options.reconnect_backoff_ms, limit_ms);
    let mut not_before_ms = MonotonicMs::MIN;
    while let Some(call) = calls.recv().await {
        options.clock.sleep_until(not_before_ms).await;
        // Its caller has given up, and may be a node that has stopped since.
        if call.responder.is_closed() {
            continue;
        }

        let error = match transport.connect(&address, &options).await {
            Err(error) => ClientError::unreachable(&address, &error),
            Ok(Link { stream, renewal_ms }) => {
                let mut connection = PeerConnection::new(stream, &address, &options);
                connection.replace_after(renewal_ms);
                let ready = if options.negotiate { connection.negotiate().await } else { Ok(()) };
                match ready {
                    Ok(()) => {
                        backoff.reset();
                        connection.run(call, &mut calls).await;
                        not_before_ms = options.clock.monotonic_ms() + options.reconnect_backoff_ms;
                        continue;
                    }
                    Err(error) => error,
                }
            }
        };

        not_before_ms = options.clock.monotonic_ms() + with_jitter(backoff.next_pause_ms());
        let _ = call.responder.send(Err(error.clone()));
        while let Ok(call) = calls.try_recv() {
            let _ = call.responder.send(Err(error.clone()));
        }
    }
}

/// As in Kafka's clients, the jitter can also shorten a pause.
fn with_jitter(backoff_ms: i64) -> i64 {
    let jitter = 1.0 + rand::rng().random_range(-BACKOFF_JITTER..=BACKOFF_JITTER);
    #[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "milliseconds")]
    let jittered_ms = (backoff_ms as f64 * jitter) as i64;
    jittered_ms
}
