//! Connection task: reads frames, starts requests, and writes responses in the order of the requests.
//!
//! A *pipelined* request starts as soon as it is read, while earlier ones still run. A *serial* request starts when
//! all earlier ones are complete, so that it sees their effects. While a serial request waits, nothing more is
//! read: the memory that a client can occupy is bounded. The same holds for a Produce request until its batches are
//! queued. So the end of a connection is never read while received records could still be dropped.

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::ApiKey;
use tokio::io::{AsyncRead, AsyncReadExt as _, DuplexStream};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use super::codec::{FrameCodec, FrameError, FrameEvent, FrameReader, other_protocol_hint};
use super::listener::NetOptions;
use super::login;
use super::outbox::{ClientWriter, MeasuredRequest, ResponseQueue};
use super::pace::{self, TransferLag, TransferPace};
use super::request_memory::TakenMemory;
use crate::api::{
    ApiEntry, ClientConnection, Disconnect, EncodedRequest, EncodedResponse, GroupCommit, RequestContext,
    RequestCost, ResponseFuture, dispatch, throttle_client,
};
use crate::node::BrokerHandles;
use crate::node::failure_log::ClientFailureKind;
use klamm_activity::explain::connection::{ConnectionStage, too_large};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::metrics::{LoginEvent, RequestTimes};
use klamm_config::listener::ListenerKind;
use klamm_security::tls::stream::Stream;
use klamm_storage::{AdmissionPermit, RecordOrigin};

/// Maximum number of concurrent requests of one connection. Clients send five
/// (`max.in.flight.requests.per.connection`) or, librdkafka with acks=0, as many as fit. More would use memory and
/// gain nothing.
const REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// No request is started while more response bytes than this wait to be written.
const UNWRITTEN_BYTES_MAX: u64 = 1024 * 1024;

/// Serves a connection until the client disconnects, violates the protocol or idles for too long, or the broker
/// stops.
pub(super) async fn serve(
    stream: TcpStream,
    connection: Arc<ClientConnection>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
) {
    let peer = connection.peer;
    tracing::debug!(%peer, listener = %connection.listener.name, "connected");

    let stopping = options.stopping.clone();
    let identification = login::identify(stream, &connection, &broker, options.tls.as_deref());
    let Some(Some(stream)) = stopping.run_until_cancelled(Box::pin(identification)).await else {
        connection.release(&broker);
        return;
    };

    let _listed = broker.activity.list(Arc::<ClientConnection>::clone(&connection));
    let is_buffered = matches!(stream, Stream::Tls(_));
    let new_session =
        || ConnectionSession::new(Arc::clone(&connection), Arc::clone(&broker), options, is_buffered);
    let outcome = match stream {
        Stream::Plain(stream) => {
            let (reader, writer) = stream.into_split();
            new_session().run(reader, writer).await
        }
        Stream::Tls(stream) => {
            let (reader, writer) = tokio::io::split(stream);
            new_session().run(reader, writer).await
        }
    };

    finish(&connection, &broker, outcome);
}

/// Serves a connection of this process, whose user is known already.
pub(super) async fn serve_pipe(
    pipe: DuplexStream,
    connection: Arc<ClientConnection>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
) {
    let (reader, writer) = tokio::io::split(pipe);
    let session = ConnectionSession::new(Arc::clone(&connection), Arc::clone(&broker), options, false);
    finish(&connection, &broker, session.run(reader, writer).await);
}

/// Releases what the connection held, and logs its end.
fn finish(
    connection: &ClientConnection,
    broker: &BrokerHandles,
    outcome: Result<ConnectionEnd, ConnectionFailure>,
) {
    let peer = connection.peer;
    connection.release(broker);

    let reason = match outcome {
        Ok(end) => return tracing::debug!(%peer, ?end, "disconnected"),
        Err(ConnectionFailure::Io(error)) => return tracing::debug!(%peer, %error, "disconnected"),
        Err(ConnectionFailure::Protocol(reason)) => {
            connection.note_failure(broker, ConnectionStage::Frame, &reason);
            reason
        }
        Err(ConnectionFailure::TooLarge { bytes, bytes_max }) => {
            connection.note_closed(broker, &too_large(bytes, bytes_max));
            FrameError::Length(bytes, bytes_max).to_string()
        }
        Err(ConnectionFailure::Unanswered(reason)) => reason.to_string(),
        Err(ConnectionFailure::Lagging(TransferLag::Slow, transfer)) => {
            format!("the client is too slow while {transfer}, and others need the memory")
        }
        Err(ConnectionFailure::Lagging(TransferLag::Stalled, transfer)) => {
            format!("the client has stalled while {transfer}, and others need the memory")
        }
    };

    let now_ms = broker.clock.monotonic_ms();
    if let Some(more) = broker.logins.failures.count(ClientFailureKind::Request, peer.ip(), now_ms) {
        tracing::info!(%peer, %reason, more, "connection closed");
    }
}

/// Regular end of a connection.
#[derive(Clone, Copy, Debug)]
enum ConnectionEnd {
    Client,
    Idle,
    Stopped,
    ReauthenticationFailed,
}

/// Reason why a connection was closed.
enum ConnectionFailure {
    Io(io::Error),
    Protocol(String),
    /// A request exceeds `socket.request.max.bytes`.
    TooLarge {
        bytes: i32,
        bytes_max: usize,
    },
    /// A valid request got no response.
    Unanswered(Disconnect),
    /// The client had to give up its memory. The text says what it was doing.
    Lagging(TransferLag, &'static str),
}

impl From<io::Error> for ConnectionFailure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<FrameError> for ConnectionFailure {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(error) => Self::Io(error),
            FrameError::Length(bytes @ 1.., bytes_max) if other_protocol_hint(bytes).is_empty() => {
                Self::TooLarge { bytes, bytes_max }
            }
            FrameError::Length(..) => Self::Protocol(error.to_string()),
        }
    }
}

impl From<Disconnect> for ConnectionFailure {
    fn from(reason: Disconnect) -> Self {
        match reason {
            Disconnect::Malformed(reason) => Self::Protocol(reason),
            Disconnect::FailedUnanswered(_)
            | Disconnect::Unencodable(_)
            | Disconnect::Withheld(_)
            | Disconnect::Injected
            | Disconnect::Withdrawn => Self::Unanswered(reason),
        }
    }
}

/// Request that was read but not started.
struct PendingRequest {
    request: EncodedRequest,
    received: Instant,
}

/// Running request.
struct InFlightRequest {
    running: ResponseFuture,
    api: &'static ApiEntry,
    /// Version that the handler processes.
    version: i16,
    /// Version that the client sent. If it differs, the response is translated to it.
    sent_version: i16,
    frame_bytes: usize,
    received: Instant,
    started: Instant,
    /// Time spent on processing; the rest was spent waiting.
    local: Duration,
    /// Data for client quotas.
    metered: Option<Arc<RequestCost>>,
}

impl InFlightRequest {
    /// Polls the handler, and counts the time spent in it as processing time.
    fn poll(&mut self, task: &mut task::Context<'_>) -> Poll<Result<Option<EncodedResponse>, Disconnect>> {
        let began = Instant::now();
        if let Some(metered) = &self.metered {
            metered.resume(began);
        }

        let polled = Pin::new(&mut self.running).poll(task);

        let ended = Instant::now();
        if let Some(metered) = &self.metered {
            metered.pause(ended);
        }
        self.local += ended.duration_since(began);
        polled
    }

    /// Times of the request until now, when its response is complete.
    fn measured(&self) -> MeasuredRequest {
        let times = RequestTimes {
            request_queue: self.started.duration_since(self.received),
            local: self.local,
            remote: self.started.elapsed().saturating_sub(self.local),
            ..RequestTimes::default()
        };
        MeasuredRequest { api: self.api, version: self.sent_version, times, fetcher: None }
    }
}

/// State of the task that serves one authenticated connection.
struct ConnectionSession {
    connection: Arc<ClientConnection>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
    /// Started requests, oldest first. Responses are written in this order.
    in_flight: VecDeque<InFlightRequest>,
    /// Serial request that waits until `in_flight` is empty.
    waiting: Option<PendingRequest>,
    outbox: ResponseQueue,
    /// Speed at which the client reads, while the outbox has large batches.
    download: Option<TransferPace>,
    /// Memory for the frame that is being read, is in `waiting`, or has batches that are not queued yet.
    memory: TakenMemory,
    /// True if the last large request arrived without delay.
    was_fast: bool,
    /// Pending wait for that memory; nothing is read until it completes.
    memory_wait: Option<BoxFuture<'static, TakenMemory>>,
    /// Pending wait until the store admits the request in `waiting`.
    admission_wait: Option<BoxFuture<'static, AdmissionPermit>>,
    /// Appends that are collected until nothing more can be read.
    group_commit: Option<GroupCommit>,
    /// End of the client's throttling: until then nothing is read or started.
    muted_until_ms: Option<MonotonicMs>,
    /// Set when the client sends nothing more, or nothing more is to be read.
    reading_ended: Option<ConnectionEnd>,
}

impl ConnectionSession {
    fn new(
        connection: Arc<ClientConnection>,
        broker: Arc<BrokerHandles>,
        options: NetOptions,
        is_buffered: bool,
    ) -> Self {
        connection.touch(broker.clock.monotonic_ms());
        Self {
            connection,
            broker,
            options,
            // The default of four would be a tenth of an idle connection's memory.
            in_flight: VecDeque::with_capacity(1),
            waiting: None,
            outbox: ResponseQueue::new(is_buffered),
            download: None,
            memory: TakenMemory::default(),
            was_fast: false,
            memory_wait: None,
            admission_wait: None,
            group_commit: None,
            muted_until_ms: None,
            reading_ended: None,
        }
    }

    /// Reads requests and writes responses until the connection ends.
    async fn run(
        mut self,
        reader: impl AsyncRead + Unpin,
        mut writer: impl ClientWriter,
    ) -> Result<ConnectionEnd, ConnectionFailure> {
        let codec = FrameCodec::new(self.options.request_bytes_max);
        let mut frames = FrameReader::new(reader, codec);
        let clock = self.broker.clock.clone();
        let metrics = Arc::clone(&self.broker.metrics);

        let mut idle_timer =
            pin!(idle_deadline(&clock, self.connection.active_ms(), self.options.idle_ms_max));
        // The end of this connection, requested by the broker or by the connection quota.
        let ending = self.options.stopping.child_token();
        let mut drain_timer = pin!(drain_deadline(ending.clone(), self.options.drain));

        loop {
            if let Some(handshake) = self.take_reauthentication() {
                let login = Box::pin(self.reauthenticate(handshake, &mut frames, &mut writer));
                match ending.run_until_cancelled(login).await {
                    Some(true) => {}
                    Some(false) => return Ok(ConnectionEnd::ReauthenticationFailed),
                    None => return Ok(ConnectionEnd::Stopped),
                }
            }

            self.start_waiting()?;
            if let Some(end) = self.reading_ended
                && !self.has_work_left()
            {
                return Ok(end);
            }

            let may_read = self.may_read();
            let is_queuing = self.connection.is_queuing();
            let is_share_consumer = self.reading_ended.is_none() && self.connection.has_share_session();

            tokio::select! {
                biased;

                // Requests that were read, or whose frame has begun.
                progress = next_progress(&mut self.in_flight, &self.connection) => match progress {
                    RequestProgress::Queued => self.memory.release(),
                    RequestProgress::Completed(outcome) => self.complete_oldest(outcome?)?,
                },
                memory = wait_if_pending(&mut self.memory_wait) => {
                    self.memory_wait = None;
                    self.memory = memory;
                }
                admitted = wait_if_pending(&mut self.admission_wait) => {
                    self.admission_wait = None;
                    if let Some(pending) = self.waiting.take() {
                        self.start(pending, Some(admitted))?;
                    }
                }

                // The socket.
                frame = std::future::poll_fn(|task| frames.poll_next(task)), if may_read => match frame? {
                    None => {
                        self.reading_ended = Some(ConnectionEnd::Client);
                        ending.cancel();
                    }
                    Some(FrameEvent::Announced(bytes)) => self.on_frame_announced(bytes, &frames.buffer),
                    Some(FrameEvent::Frame(frame)) => self.on_frame(frame)?,
                },
                written = self.outbox.write(&mut writer, &metrics), if !self.outbox.is_empty() => {
                    written?;
                    if self.download.is_some() && self.outbox.reservations().next().is_none() {
                        self.download = None;
                    }
                }

                // Nothing more can be read now, so the collected appends go to the store.
                () = write_group_commit(&mut self.group_commit) => self.group_commit = None,

                // Slow clients must not keep memory that others need.
                () = self.memory.tick(), if self.admission_wait.is_none() && !is_queuing => {
                    if let Some(lag) = self.memory.check(frames.buffer.len()) {
                        return Err(ConnectionFailure::Lagging(lag, "sending a large request"));
                    }
                }
                () = pace::tick(self.download.as_mut()) => self.check_download()?,

                // Events after which the request in `waiting` may start.
                () = throttle_deadline(&clock, self.muted_until_ms) => self.muted_until_ms = None,
                _ = self.broker.caught_up.wait(), if !self.broker.caught_up.initialized() => {}

                // The end of the connection.
                () = ending.cancelled(), if self.reading_ended.is_none() => {
                    self.reading_ended = Some(ConnectionEnd::Stopped);
                }
                () = self.broker.shares.handed_over.cancelled(), if is_share_consumer => ending.cancel(),
                () = &mut drain_timer => return Ok(self.reading_ended.unwrap_or(ConnectionEnd::Stopped)),
                () = &mut idle_timer => match self.idle_since(clock.monotonic_ms()) {
                    None => return Ok(ConnectionEnd::Idle),
                    Some(since_ms) => idle_timer.set(idle_deadline(&clock, since_ms, self.options.idle_ms_max)),
                },
            }
        }
    }

    /// True while the connection still owes its client a response.
    fn has_work_left(&self) -> bool {
        if !self.in_flight.is_empty() || !self.outbox.is_empty() {
            return true;
        }

        // A request that waits while its client is throttled or the broker starts is not started any more.
        let Some(pending) = &self.waiting else { return false };
        !dispatch::is_delayed(&pending.request, &self.broker) && self.muted_until_ms.is_none()
    }

    /// Fails if the client reads large batches too slowly while others need their memory.
    fn check_download(&mut self) -> Result<(), ConnectionFailure> {
        let Some(pace) = &mut self.download else { return Ok(()) };
        if let Some(lag) = pace.check(self.outbox.written(), self.outbox.bytes(), self.outbox.reservations())
        {
            return Err(ConnectionFailure::Lagging(lag, "receiving a large batch"));
        }
        Ok(())
    }

    /// Takes the handshake of a re-authentication, once all earlier responses are written.
    fn take_reauthentication(&mut self) -> Option<EncodedRequest> {
        let is_quiet = self.in_flight.is_empty() && self.outbox.is_empty() && self.muted_until_ms.is_none();
        if !is_quiet {
            return None;
        }
        let pending =
            self.waiting.take_if(|pending| self.connection.is_reauthentication(&pending.request))?;

        // Other connections must not wait for this one's appends meanwhile.
        self.group_commit = None;
        self.memory.release();
        Some(pending.request)
    }

    /// Hands the connection to the code of the first login until the re-authentication is over. Returns false if it failed.
    async fn reauthenticate(
        &mut self,
        handshake: EncodedRequest,
        frames: &mut FrameReader<impl AsyncRead + Unpin>,
        writer: &mut impl ClientWriter,
    ) -> bool {
        // The login reads the buffered bytes first. What it leaves of them goes back into the buffer.
        let buffered = frames.buffer.split();
        let mut unread = &buffered[..];
        let mut stream = tokio::io::join((&mut unread).chain(&mut frames.reader), writer);

        let is_renewed = login::log_in(&mut stream, &self.connection, &self.broker, Some(handshake)).await;
        frames.buffer.extend_from_slice(unread);
        is_renewed
    }

    /// False while any limit forbids reading the next request.
    fn may_read(&self) -> bool {
        self.waiting.is_none()
            && !self.connection.is_queuing()
            && self.memory_wait.is_none()
            && self.reading_ended.is_none()
            && self.muted_until_ms.is_none()
            && self.in_flight.len() < REQUESTS_IN_FLIGHT_MAX
            && !self.is_limited_by_quota()
            && self.outbox.bytes() < UNWRITTEN_BYTES_MAX
    }

    /// True if the client has a quota. Its next request is read only after the previous response: until then the
    /// throttle time is not known.
    fn is_limited_by_quota(&self) -> bool {
        let last = self.in_flight.back().and_then(|last| last.metered.as_ref());
        last.is_some_and(|metered| metered.is_limited())
    }

    /// Reserves memory for the next frame. If that takes time, responses are written meanwhile.
    fn on_frame_announced(&mut self, bytes: usize, received_part: &[u8]) {
        self.connection.touch(self.broker.clock.monotonic_ms());
        self.memory_wait = self.options.memory.take(bytes, received_part, self.was_fast);
    }

    /// Starts the request in a frame, or keeps it until earlier ones are complete.
    fn on_frame(&mut self, frame: Bytes) -> Result<(), ConnectionFailure> {
        self.connection.touch(self.broker.clock.monotonic_ms());
        if let Some(was_fast) = self.memory.complete() {
            self.was_fast = was_fast;
        }
        let request = dispatch::parse(frame, self.connection.listener.kind)?;

        let session_ends_ms = self.connection.session_ends_ms();
        let has_expired = session_ends_ms.is_some_and(|ends_ms| ends_ms <= self.connection.active_ms());
        if has_expired && !request.is_login() {
            self.broker.metrics.listener(&self.connection.listener.name).count(LoginEvent::SessionExpired);
            return Err(ConnectionFailure::Protocol("session has expired".to_owned()));
        }
        if request.api.listeners == ListenerKind::Broker
            && let Some(conflict) = self.broker.identity_conflict()
        {
            return Err(ConnectionFailure::Protocol(conflict));
        }

        debug_assert!(self.waiting.is_none(), "a frame was read while another request waits");
        self.start_or_keep(PendingRequest { request, received: Instant::now() })
    }

    /// Starts a request if its turn has come, or else keeps it in `waiting`.
    fn start_or_keep(&mut self, pending: PendingRequest) -> Result<(), ConnectionFailure> {
        if self.may_start(&pending.request) {
            return self.admit(pending);
        }
        self.waiting = Some(pending);
        Ok(())
    }

    /// True if the request need not wait for earlier requests, for the broker's start, or for a re-authentication.
    fn may_start(&self, request: &EncodedRequest) -> bool {
        if let Some(previous) = self.in_flight.back() {
            // With fault injection rules, one request follows the other, as in Apache Kafka.
            let is_serial = self.connection.is_held()
                || self.connection.is_queuing()
                || self.broker.faults.as_ref().is_some_and(|faults| faults.has_rules());
            if is_serial || !previous.api.pipelined || !request.api.pipelined {
                return false;
            }
        }

        !dispatch::is_delayed(request, &self.broker) && !self.connection.is_reauthentication(request)
    }

    /// Starts the request in `waiting`, if there is one and nothing holds it back any more.
    fn start_waiting(&mut self) -> Result<(), ConnectionFailure> {
        if self.outbox.bytes() >= UNWRITTEN_BYTES_MAX
            || self.muted_until_ms.is_some()
            || self.admission_wait.is_some()
        {
            return Ok(());
        }

        match self.waiting.take() {
            Some(pending) => self.start_or_keep(pending),
            None => Ok(()),
        }
    }

    /// Starts a request. Appends never block, so Produce requests wait here while the store is behind.
    fn admit(&mut self, pending: PendingRequest) -> Result<(), ConnectionFailure> {
        if pending.request.api.key != ApiKey::Produce as i16 {
            return self.start(pending, None);
        }

        let store = self.broker.logs.store();
        let bytes = pending.request.frame_bytes;
        if let Some(admitted) = store.try_admit(bytes) {
            return self.start(pending, Some(admitted));
        }

        let store = store.clone();
        self.admission_wait =
            Some(Box::pin(async move { store.admit_records(RecordOrigin::Producer, bytes).await }));
        self.waiting = Some(pending);
        Ok(())
    }

    /// Hands a request to its handler. `_admitted` holds its place in the store's queue until then.
    fn start(
        &mut self,
        pending: PendingRequest,
        _admitted: Option<AdmissionPermit>,
    ) -> Result<(), ConnectionFailure> {
        let PendingRequest { request, received } = pending;
        let metered = RequestCost::start(&self.broker, &self.connection, &request);
        let context =
            RequestContext { metered: metered.clone(), ..request.context(&self.broker, &self.connection) };
        let api = request.api;
        let version = request.header.api_version;
        let sent_version = request.sent_version;
        let frame_bytes = request.frame_bytes;

        self.connection.note_request(&self.broker, &request);
        if api.pipelined && self.group_commit.is_none() {
            self.group_commit = Some(self.broker.logs.group_commit());
        }

        let started = Instant::now();
        if let Some(metered) = &metered {
            metered.resume(started);
        }
        let running = dispatch::start(request, context)?;
        if !self.connection.is_queuing() {
            self.memory.release();
        }
        let ended = Instant::now();
        if let Some(metered) = &metered {
            metered.pause(ended);
        }
        let local = ended.duration_since(started);

        // Before more is read, the store can start to write a large batch.
        if self.group_commit.as_ref().is_some_and(|gathering| gathering.is_large()) {
            self.group_commit = None;
        }

        self.in_flight.push_back(InFlightRequest {
            running,
            api,
            version,
            sent_version,
            frame_bytes,
            received,
            started,
            local,
            metered,
        });
        Ok(())
    }

    /// Completes the oldest request: applies the client's quotas, and queues the response if it has one.
    fn complete_oldest(&mut self, mut response: Option<EncodedResponse>) -> Result<(), Disconnect> {
        self.connection.touch(self.broker.clock.monotonic_ms());
        let Some(request) = self.in_flight.pop_front() else { return Ok(()) };
        self.connection
            .count_request(request.frame_bytes, response.as_ref().map_or(0, EncodedResponse::bytes));

        if let Some(metered) = &request.metered {
            let api = (request.api, request.version);
            let throttle_ms =
                throttle_client(&self.broker, &self.connection, metered, api, response.as_mut());
            self.mute(throttle_ms);
        }

        let Some(mut response) = response else {
            request.measured().observe(&self.broker.metrics);
            return Ok(());
        };
        if request.sent_version != request.version {
            response = response.translated(request.api.key, request.sent_version)?;
        }

        self.mute(response.muted_ms());
        if response.has_leases() && self.download.is_none() {
            self.download = Some(TransferPace::of_download(self.outbox.written()));
        }
        self.outbox.push(response, request.measured());
        Ok(())
    }

    /// Throttles the client: nothing is read from it for this time.
    fn mute(&mut self, throttle_ms: i32) {
        if throttle_ms > 0 {
            let until_ms = self.connection.active_ms() + i64::from(throttle_ms);
            self.muted_until_ms = self.muted_until_ms.max(Some(until_ms));
        }
    }

    /// Time of the last activity; `None` if the connection has been idle for too long.
    fn idle_since(&self, now_ms: MonotonicMs) -> Option<MonotonicMs> {
        if !self.in_flight.is_empty() || self.admission_wait.is_some() {
            return Some(now_ms);
        }
        let since_ms = self.connection.active_ms();
        (now_ms < since_ms + self.options.idle_ms_max).then_some(since_ms)
    }
}

enum RequestProgress {
    /// The batches of the latest request are in the writer's queue.
    Queued,
    /// The oldest request is complete.
    Completed(Result<Option<EncodedResponse>, Disconnect>),
}

/// Waits for progress of the requests; forever if there is none. Cancel safe.
async fn next_progress(
    in_flight: &mut VecDeque<InFlightRequest>,
    connection: &ClientConnection,
) -> RequestProgress {
    std::future::poll_fn(|task| {
        // These batches must not hold their memory until earlier requests are replicated.
        if connection.is_queuing()
            && let Some(last) = in_flight.back_mut()
        {
            if let Poll::Ready(outcome) = last.poll(task) {
                // Keeps the outcome until the earlier requests are complete.
                last.running = Box::pin(std::future::ready(outcome));
            }
            if !connection.is_queuing() {
                return Poll::Ready(RequestProgress::Queued);
            }
            if in_flight.len() == 1 {
                return Poll::Pending;
            }
        }

        match in_flight.front_mut() {
            Some(first) => first.poll(task).map(RequestProgress::Completed),
            None => Poll::Pending,
        }
    })
    .await
}

/// Waits until a connection that was last active at `since_ms` has been idle for too long; forever without a limit.
async fn idle_deadline(clock: &Clock, since_ms: MonotonicMs, idle_ms_max: i64) {
    if idle_ms_max < 0 {
        std::future::pending::<()>().await;
    }
    clock.sleep_until(since_ms + idle_ms_max).await;
}

/// Waits until the client is no longer throttled; forever if it is not.
async fn throttle_deadline(clock: &Clock, muted_until_ms: Option<MonotonicMs>) {
    match muted_until_ms {
        Some(until_ms) => clock.sleep_until(until_ms).await,
        None => std::future::pending().await,
    }
}

/// Waits until other connections have added their appends, then writes the batch.
async fn write_group_commit(gathering: &mut Option<GroupCommit>) {
    let Some(gathering) = gathering else { return std::future::pending().await };
    std::future::poll_fn(|task| gathering.poll_write(task)).await;
}

/// Waits for the pending memory or admission; forever if there is none.
async fn wait_if_pending<T>(pending: &mut Option<BoxFuture<'static, T>>) -> T {
    match pending {
        Some(pending) => pending.await,
        None => std::future::pending().await,
    }
}

/// Waits until the connection has to end, and then for the time that requests in flight get.
async fn drain_deadline(ending: CancellationToken, timeout: Duration) {
    ending.cancelled().await;
    tokio::time::sleep(timeout).await;
}
