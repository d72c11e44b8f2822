//! Connection task: reads frames, starts requests, and writes responses in the order of the requests.
//!
//! A *pipelined* request starts as soon as it is read, while earlier ones still run. A *serial* request starts when
//! all earlier ones are answered, so that it sees their effects. While a serial request waits, nothing more is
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

use super::codec::{FrameCodec, FrameError, Frames, Inbound, other_protocol};
use super::listener::NetOptions;
use super::login;
use super::outbox::{ClientWriter, MeasuredRequest, Outbox};
use super::pace::{self, Lag, Pace};
use super::request_memory::TakenMemory;
use crate::api::{
    ApiEntry, Connection, Context, Disconnect, Encoded, GroupCommit, Metered, Request, Running, dispatch,
    throttle_client,
};
use crate::node::BrokerHandles;
use crate::node::failure_log::FailureKind;
use klamm_activity::explain::connection::{Stage, too_large};
use klamm_base::clock::{Clock, MonotonicClock as _, MonotonicMs};
use klamm_base::metrics::{LoginEvent, RequestTimes};
use klamm_config::listener::ListenerKind;
use klamm_security::tls::stream::Stream;
use klamm_storage::{Admitted, Source};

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
    connection: Arc<Connection>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
) {
    let peer = connection.peer;
    klamm_base::debug!(%peer, listener = %connection.listener.name, "connected");
    let stopping = options.stopping.clone();
    let identified = login::identify(stream, &connection, &broker, options.tls.as_deref());
    let Some(stream) = stopping.run_until_cancelled(Box::pin(identified)).await.flatten() else {
        connection.release(&broker);
        return;
    };
    let _listed = broker.activity.list(Arc::<Connection>::clone(&connection));
    let session =
        |is_buffered| Session::new(Arc::clone(&connection), Arc::clone(&broker), options, is_buffered);
    let ended = match stream {
        Stream::Plain(stream) => {
            let (reader, writer) = stream.into_split();
            session(false).run(reader, writer).await
        }
        Stream::Tls(stream) => {
            let (reader, writer) = tokio::io::split(stream);
            session(true).run(reader, writer).await
        }
    };
    finish(&connection, &broker, ended);
}

/// Serves a connection of this process, whose user is known already.
pub(super) async fn serve_pipe(
    pipe: DuplexStream,
    connection: Arc<Connection>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
) {
    let (reader, writer) = tokio::io::split(pipe);
    let session = Session::new(Arc::clone(&connection), Arc::clone(&broker), options, false);
    finish(&connection, &broker, session.run(reader, writer).await);
}

/// Releases what the connection held, and logs its end.
fn finish(connection: &Connection, broker: &BrokerHandles, ended: Result<End, Failure>) {
    let peer = connection.peer;
    connection.release(broker);
    let reason = match ended {
        Ok(end) => return klamm_base::debug!(%peer, ?end, "disconnected"),
        Err(Failure::Io(error)) => return klamm_base::debug!(%peer, %error, "disconnected"),
        Err(Failure::Protocol(reason)) => {
            connection.note_failure(broker, Stage::Frame, &reason);
            reason
        }
        Err(Failure::TooLarge(bytes, bytes_max)) => {
            connection.note_closed(broker, &too_large(bytes, bytes_max));
            FrameError::Length(bytes, bytes_max).to_string()
        }
        Err(Failure::Unanswered(reason)) => reason.to_string(),
        Err(Failure::Lagging(Lag::Slow, transfer)) => {
            format!("the client is too slow while {transfer}, and others need the memory")
        }
        Err(Failure::Lagging(Lag::Stalled, transfer)) => {
            format!("the client has stalled while {transfer}, and others need the memory")
        }
    };
    let now_ms = broker.clock.monotonic_ms();
    if let Some(more) = broker.logins.failures.count(FailureKind::Request, peer.ip(), now_ms) {
        klamm_base::info!(%peer, %reason, more, "connection closed");
    }
}

/// Regular end of a connection.
#[derive(Clone, Copy, Debug)]
enum End {
    Client,
    Idle,
    Stopped,
    ReauthenticationFailed,
}

/// Reason why a connection was closed.
enum Failure {
    Io(io::Error),
    Protocol(String),
    /// Size of a request, and its limit.
    TooLarge(i32, usize),
    /// A valid request got no response.
    Unanswered(Disconnect),
    /// What a client was doing when it had to give up its memory.
    Lagging(Lag, &'static str),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<FrameError> for Failure {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(error) => Self::Io(error),
            FrameError::Length(bytes @ 1.., bytes_max) if other_protocol(bytes).is_empty() => {
                Self::TooLarge(bytes, bytes_max)
            }
            FrameError::Length(..) => Self::Protocol(error.to_string()),
        }
    }
}

impl From<Disconnect> for Failure {
    fn from(reason: Disconnect) -> Self {
        match reason {
            Disconnect::Malformed(reason) => Self::Protocol(reason),
            Disconnect::FailedUnanswered(_)
            | Disconnect::Unencodable(_)
            | Disconnect::Withheld(_)
            | Disconnect::Injected => Self::Unanswered(reason),
        }
    }
}

/// Request that was read but not started.
struct PendingRequest {
    request: Request,
    received: Instant,
}

/// Running request.
struct InFlight {
    running: Running,
    api: &'static ApiEntry,
    version: i16,
    sent_version: i16,
    frame_bytes: usize,
    received: Instant,
    started: Instant,
    /// Time spent on processing; the rest was spent waiting.
    local: Duration,
    /// Data for client quotas.
    metered: Option<Arc<Metered>>,
}

impl InFlight {
    fn poll(&mut self, task: &mut task::Context<'_>) -> Poll<Result<Option<Encoded>, Disconnect>> {
        let began = Instant::now();
        self.metered.iter().for_each(|metered| metered.resume(began));
        let polled = Pin::new(&mut self.running).poll(task);
        let ended = Instant::now();
        self.metered.iter().for_each(|metered| metered.pause(ended));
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

struct Session {
    connection: Arc<Connection>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
    in_flight: VecDeque<InFlight>,
    /// Serial request that waits until `in_flight` is empty.
    waiting: Option<PendingRequest>,
    outbox: Outbox,
    /// Speed at which the client reads, while the outbox has large batches.
    download: Option<Pace>,
    /// Memory for the frame that is being read, is in `waiting`, or has batches that are not queued yet.
    memory: TakenMemory,
    /// True if the last large request arrived without delay.
    was_fast: bool,
    /// Pending wait for that memory; nothing is read until it completes.
    taking: Option<BoxFuture<'static, TakenMemory>>,
    /// Pending wait until the store admits the request in `waiting`.
    admitting: Option<BoxFuture<'static, Admitted>>,
    /// Appends that are collected until nothing more can be read.
    gathering: Option<GroupCommit>,
    /// End of the client's throttling: until then nothing is read or started.
    muted_until_ms: Option<MonotonicMs>,
    /// Set when the client sends nothing more, or nothing more is to be read.
    reading_ended: Option<End>,
}

impl Session {
    fn new(
        connection: Arc<Connection>,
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
            outbox: Outbox::new(is_buffered),
            download: None,
            memory: TakenMemory::default(),
            was_fast: false,
            taking: None,
            admitting: None,
            gathering: None,
            muted_until_ms: None,
            reading_ended: None,
        }
    }

    async fn run(
        mut self,
        reader: impl AsyncRead + Unpin,
        mut writer: impl ClientWriter,
    ) -> Result<End, Failure> {
        let codec = FrameCodec::new(self.options.request_bytes_max);
        let mut frames = Frames::new(reader, codec);
        let (clock, metrics) = (self.broker.clock.clone(), Arc::clone(&self.broker.metrics));
        let mut silence = pin!(idle_deadline(&clock, self.connection.active_ms(), self.options.idle_ms_max));
        // The end of this connection, requested by the broker or by the connection quota.
        let ending = self.options.stopping.child_token();
        let mut lingered = pin!(drained(ending.clone(), self.options.drain));
        loop {
            if let Some(handshake) = self.take_reauthentication() {
                let login = Box::pin(self.reauthenticate(handshake, &mut frames, &mut writer));
                match ending.run_until_cancelled(login).await {
                    Some(true) => {}
                    Some(false) => return Ok(End::ReauthenticationFailed),
                    None => return Ok(End::Stopped),
                }
            }
            self.start_waiting()?;
            // A request that waits while its client is throttled or the broker starts is not started any more.
            let waits =
                self.waiting.as_ref().is_some_and(|read| !dispatch::is_delayed(&read.request, &self.broker))
                    && self.muted_until_ms.is_none();
            let is_done = self.in_flight.is_empty() && !waits && self.outbox.is_empty();
            if is_done && let Some(end) = self.reading_ended {
                return Ok(end);
            }
            let (may_read, is_queuing) = (self.may_read(), self.connection.is_queuing());
            let is_share_consumer = self.reading_ended.is_none() && self.connection.has_share_session();
            tokio::select! {
                biased;
                progress = progress(&mut self.in_flight, &self.connection) => match progress {
                    Progress::Queued => self.memory.release(),
                    Progress::Answered(outcome) => self.answered(outcome?)?,
                },
                memory = taken(&mut self.taking) => {
                    self.taking = None;
                    self.memory = memory;
                }
                admitted = taken(&mut self.admitting) => {
                    self.admitting = None;
                    if let Some(read) = self.waiting.take() {
                        self.start(read, Some(admitted))?;
                    }
                }
                frame = std::future::poll_fn(|task| frames.poll_next(task)), if may_read => match frame? {
                    None => {
                        self.reading_ended = Some(End::Client);
                        ending.cancel();
                    }
                    Some(Inbound::Announced(bytes)) => self.announced(bytes, &frames.buffer),
                    Some(Inbound::Frame(frame)) => self.received(frame)?,
                },
                written = self.outbox.write(&mut writer, &metrics), if !self.outbox.is_empty() => {
                    written?;
                    self.download.take_if(|_| self.outbox.reservations().next().is_none());
                }
                () = gathered(&mut self.gathering) => self.gathering = None,
                () = self.memory.tick(), if self.admitting.is_none() && !is_queuing => {
                    if let Some(lag) = self.memory.check(frames.buffer.len()) {
                        return Err(Failure::Lagging(lag, "sending a large request"));
                    }
                }
                () = pace::tick(self.download.as_mut()) => self.check_download()?,
                () = unmuted(&clock, self.muted_until_ms) => self.muted_until_ms = None,
                _ = self.broker.caught_up.wait(), if !self.broker.caught_up.initialized() => {}
                () = ending.cancelled(), if self.reading_ended.is_none() => {
                    self.reading_ended = Some(End::Stopped);
                }
                () = self.broker.shares.handed_over.cancelled(), if is_share_consumer => ending.cancel(),
                () = &mut lingered => return Ok(self.reading_ended.unwrap_or(End::Stopped)),
                () = &mut silence => match self.idle_since(clock.monotonic_ms()) {
                    None => return Ok(End::Idle),
                    Some(since_ms) => silence.set(idle_deadline(&clock, since_ms, self.options.idle_ms_max)),
                },
            }
        }
    }

    fn check_download(&mut self) -> Result<(), Failure> {
        let Some(pace) = &mut self.download else { return Ok(()) };
        if let Some(lag) = pace.check(self.outbox.written(), self.outbox.bytes(), self.outbox.reservations())
        {
            return Err(Failure::Lagging(lag, "receiving a large batch"));
        }
        Ok(())
    }

    /// Takes the handshake of a re-authentication, once all earlier responses are written.
    fn take_reauthentication(&mut self) -> Option<Request> {
        let is_quiet = self.in_flight.is_empty() && self.outbox.is_empty() && self.muted_until_ms.is_none();
        let read =
            self.waiting.take_if(|read| is_quiet && self.connection.is_reauthentication(&read.request))?;
        // Other connections must not wait for this one's appends meanwhile.
        self.gathering = None;
        self.memory.release();
        Some(read.request)
    }

    /// Hands the connection to the code of the first login until the re-authentication is over. Returns false if it failed.
    async fn reauthenticate(
        &mut self,
        handshake: Request,
        frames: &mut Frames<impl AsyncRead + Unpin>,
        writer: &mut impl ClientWriter,
    ) -> bool {
        let buffered = frames.buffer.split();
        let mut unread = &buffered[..];
        let mut stream = tokio::io::join((&mut unread).chain(&mut frames.reader), writer);
        let is_renewed = login::log_in(&mut stream, &self.connection, &self.broker, Some(handshake)).await;
        frames.buffer.extend_from_slice(unread);
        is_renewed
    }

    fn may_read(&self) -> bool {
        self.waiting.is_none()
            && !self.connection.is_queuing()
            && self.taking.is_none()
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
    fn announced(&mut self, bytes: usize, read: &[u8]) {
        self.connection.touch(self.broker.clock.monotonic_ms());
        self.taking = self.options.memory.take(bytes, read, self.was_fast);
    }

    /// Starts the request in a frame, or keeps it until earlier ones are answered.
    fn received(&mut self, frame: Bytes) -> Result<(), Failure> {
        self.connection.touch(self.broker.clock.monotonic_ms());
        self.was_fast = self.memory.complete().unwrap_or(self.was_fast);
        let request = dispatch::parse(frame, self.connection.listener.kind)?;
        let ends_ms = self.connection.session_ends_ms();
        if ends_ms.is_some_and(|ends_ms| ends_ms <= self.connection.active_ms()) && !request.is_login() {
            self.broker.metrics.listener(&self.connection.listener.name).count(LoginEvent::SessionExpired);
            return Err(Failure::Protocol("session has expired".to_owned()));
        }
        if request.api.listeners == ListenerKind::Broker
            && let Some(conflict) = self.broker.identity_conflict()
        {
            return Err(Failure::Protocol(conflict));
        }
        let read = PendingRequest { request, received: Instant::now() };
        if self.may_start(&read.request) {
            self.admit(read)
        } else {
            self.waiting = Some(read);
            Ok(())
        }
    }

    fn may_start(&self, request: &Request) -> bool {
        let before = self.in_flight.back();
        // With rules of a test, one request follows the other, as in Apache Kafka.
        let is_ordered = self.connection.is_held()
            || self.connection.is_queuing()
            || self.broker.faults.as_ref().is_some_and(|faults| faults.has_rules());
        before.is_none_or(|before| before.api.pipelined && request.api.pipelined && !is_ordered)
            && !dispatch::is_delayed(request, &self.broker)
            && !self.connection.is_reauthentication(request)
    }

    fn start_waiting(&mut self) -> Result<(), Failure> {
        if self.outbox.bytes() >= UNWRITTEN_BYTES_MAX
            || self.muted_until_ms.is_some()
            || self.admitting.is_some()
        {
            return Ok(());
        }
        match self.waiting.take() {
            Some(read) if self.may_start(&read.request) => self.admit(read),
            read => {
                self.waiting = read;
                Ok(())
            }
        }
    }

    /// Starts a request. Appends never wait by themselves, so their requests wait here while the store is behind.
    fn admit(&mut self, read: PendingRequest) -> Result<(), Failure> {
        if read.request.api.key != ApiKey::Produce as i16 {
            return self.start(read, None);
        }
        let (store, bytes) = (self.broker.logs.store(), read.request.frame_bytes);
        if let Some(admitted) = store.try_admit(bytes) {
            return self.start(read, Some(admitted));
        }
        let store = store.clone();
        self.admitting = Some(Box::pin(async move { store.admit_records(Source::Producer, bytes).await }));
        self.waiting = Some(read);
        Ok(())
    }

    fn start(&mut self, read: PendingRequest, _admitted: Option<Admitted>) -> Result<(), Failure> {
        let PendingRequest { request, received } = read;
        let metered = Metered::start(&self.broker, &self.connection, &request);
        let context = Context { metered: metered.clone(), ..request.context(&self.broker, &self.connection) };
        let (api, version, frame_bytes) = (request.api, request.header.api_version, request.frame_bytes);
        let sent_version = request.sent_version;
        self.connection.note_request(&self.broker, &request);
        if api.pipelined {
            self.gathering.get_or_insert_with(|| self.broker.logs.group_commit());
        }
        let started = Instant::now();
        metered.iter().for_each(|metered| metered.resume(started));
        let running = dispatch::start(request, context)?;
        if !self.connection.is_queuing() {
            self.memory.release();
        }
        let ended = Instant::now();
        metered.iter().for_each(|metered| metered.pause(ended));
        let local = ended.duration_since(started);
        // Before more is read, the store can start to write a large batch.
        self.gathering.take_if(|gathering| gathering.is_large());
        self.in_flight.push_back(InFlight {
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

    fn answered(&mut self, mut response: Option<Encoded>) -> Result<(), Disconnect> {
        self.connection.touch(self.broker.clock.monotonic_ms());
        let Some(answered) = self.in_flight.pop_front() else { return Ok(()) };
        self.connection.count_request(answered.frame_bytes, response.as_ref().map_or(0, Encoded::bytes));
        if let Some(metered) = &answered.metered {
            let api = (answered.api, answered.version);
            let throttle_ms =
                throttle_client(&self.broker, &self.connection, metered, api, response.as_mut());
            self.mute(throttle_ms);
        }
        match response {
            Some(mut response) => {
                if answered.sent_version != answered.version {
                    response = response.translated(answered.api.key, answered.sent_version)?;
                }
                self.mute(response.muted_ms());
                if response.has_leases() {
                    self.download.get_or_insert_with(|| Pace::of_download(self.outbox.written()));
                }
                self.outbox.push(response, answered.measured());
            }
            None => answered.measured().observe(&self.broker.metrics),
        }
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
        if !self.in_flight.is_empty() || self.admitting.is_some() {
            return Some(now_ms);
        }
        let since_ms = self.connection.active_ms();
        (now_ms < since_ms + self.options.idle_ms_max).then_some(since_ms)
    }
}

enum Progress {
    /// The batches of the latest request are in the writer's queue.
    Queued,
    /// The oldest request is complete.
    Answered(Result<Option<Encoded>, Disconnect>),
}

/// Waits for progress of the requests; forever if there is none. Cancel safe.
async fn progress(in_flight: &mut VecDeque<InFlight>, connection: &Connection) -> Progress {
    std::future::poll_fn(|task| {
        // These batches must not hold their memory until earlier requests are replicated.
        if let Some(last) = in_flight.back_mut().filter(|_| connection.is_queuing()) {
            if let Poll::Ready(outcome) = last.poll(task) {
                last.running = Box::pin(std::future::ready(outcome));
            }
            if !connection.is_queuing() {
                return Poll::Ready(Progress::Queued);
            }
            if in_flight.len() == 1 {
                return Poll::Pending;
            }
        }
        in_flight.front_mut().map_or(Poll::Pending, |first| first.poll(task).map(Progress::Answered))
    })
    .await
}

async fn idle_deadline(clock: &Clock, since_ms: MonotonicMs, idle_ms_max: i64) {
    if idle_ms_max < 0 {
        std::future::pending::<()>().await;
    }
    clock.sleep_to(since_ms + idle_ms_max).await;
}

/// Waits until the client is no longer throttled; forever if it is not.
async fn unmuted(clock: &Clock, muted_until_ms: Option<MonotonicMs>) {
    match muted_until_ms {
        Some(until_ms) => clock.sleep_to(until_ms).await,
        None => std::future::pending().await,
    }
}

/// Waits until other connections have added their appends, then writes the batch.
async fn gathered(gathering: &mut Option<GroupCommit>) {
    let Some(gathering) = gathering else { return std::future::pending().await };
    std::future::poll_fn(|task| gathering.poll_write(task)).await;
}

/// Waits for the pending memory or admission; forever if there is none.
async fn taken<T>(taking: &mut Option<BoxFuture<'static, T>>) -> T {
    match taking {
        Some(taking) => taking.await,
        None => std::future::pending().await,
    }
}

/// Waits until the connection has to end, and then for the time that requests in flight get.
async fn drained(ending: CancellationToken, at_most: Duration) {
    ending.cancelled().await;
    tokio::time::sleep(at_most).await;
}
